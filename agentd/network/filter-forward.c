/* Filter forward: makes the engine's firewall accept packets between the containers' bridge and the
 * mesh.
 *
 * Docker drops forwarded packets that match none of its rules, and no other table can override a
 * drop. Two accept rules therefore go into DOCKER-USER, the chain of iptables' table `filter` that
 * Docker reserves for user rules. Without that chain they go into FORWARD, whose policy may be
 * DROP. With its nftables back end, Docker drops in a table of its own, which gets the same rules.
 * The tables of filter-rules.c have already enforced isolation at that point.
 *
 * Docker 28 also drops packets for a container before they are routed, unless its network trusts
 * their link. A network in use cannot get that option, so that chain gets a rule too. */
#include "agentd/network/network.h"
#include "lib/base/nftables.h"

/* Each is a table of the family `ip`, and a chain in it. */
#define CHAIN_USER "filter DOCKER-USER"
#define CHAIN_NATIVE "docker-bridges filter-FORWARD"
static const char *const chains[] = { CHAIN_USER,
				      "filter FORWARD",
				      CHAIN_NATIVE,
				      "raw PREROUTING",
				      "docker-bridges raw-PREROUTING",
				      NULL };

bool forward_is_chain(const char *table, const char *chain)
{
	_cleanup_free_ char *name = table && chain ? xasprintf("%s %s", table, chain) : NULL;

	return name && strv_contains((char *const *)chains, name);
}

/* --- pure: derives nft commands from nft's listing of the chain */

/* The comment distinguishes these rules from those of other programs, including another agentd. */
static char *comment_of(const char *from, const char *to)
{
	return xasprintf("ployz: %s to %s", from, to);
}

static const json_t *find_rule(const json_t *list, const char *comment)
{
	const json_t *item;
	size_t i;

	json_array_foreach (json_object_get(list, "nftables"), i, item) {
		const json_t *rule = json_object_get(item, "rule");

		if (streq(json_string_value(json_object_get(rule, "comment")), comment))
			return rule;
	}
	return NULL;
}

/* `to` is a link or a subnet. The rule uses only features that iptables can parse. */
static void add_rule(struct strbuf *commands, const json_t *list, const char *chain,
		     const char *from, const char *to)
{
	_cleanup_free_ char *comment = comment_of(from, to);
	_cleanup_free_ char *target =
		strchr(to, '/') ? xasprintf("ip daddr %s", to) : xasprintf("oifname \"%s\"", to);

	if (!find_rule(list, comment))
		strbuf_printf(commands,
			      "insert rule ip %s iifname \"%s\" %s counter accept comment \"%s\"\n",
			      chain, from, target, comment);
}

static void delete_rule(struct strbuf *commands, const json_t *list, const char *chain,
			const char *from, const char *to)
{
	_cleanup_free_ char *comment = comment_of(from, to);
	const json_t *rule = find_rule(list, comment);

	if (rule)
		strbuf_printf(commands, "delete rule ip %s handle %lld\n", chain,
			      (long long)json_integer_value(json_object_get(rule, "handle")));
}

char *forward_commands(const json_t *list, const char *chain, const struct forward_links *links,
		       bool permit)
{
	struct strbuf commands = STRBUF_INIT;
	void (*change)(struct strbuf *, const json_t *, const char *, const char *, const char *) =
		permit ? add_rule : delete_rule;

	if (!strstr(chain, "PREROUTING")) {
		change(&commands, list, chain, links->bridge, links->mesh);
		change(&commands, list, chain, links->mesh, links->bridge);
	} else if (links->subnet) {
		change(&commands, list, chain, links->mesh, links->subnet);
	}
	return commands.size ? strbuf_steal(&commands) : NULL;
}

/* --- changes in the kernel */

/* Returns nft's JSON listing of the chain, or NULL if the chain does not exist. */
static json_t *list_chain(struct nft_ctx *nft, const char *chain)
{
	_cleanup_free_ char *list = xasprintf("list chain ip %s", chain);

	return nft_run_cmd_from_buffer(nft, list) == 0
		       ? json_loads(nft_ctx_get_output_buffer(nft), 0, NULL)
		       : NULL;
}

static int change(struct nft_ctx *nft, const char *chain, const json_t *list,
		  const struct forward_links *links, bool permit)
{
	_cleanup_free_ char *commands = forward_commands(list, chain, links, permit);

	if (!commands)
		return 0;
	if (nft_run_cmd_from_buffer(nft, commands) == 0) {
		if (permit)
			log_info("added rules that accept packets between %s and %s to chain ip %s",
				 links->bridge, links->mesh, chain);
		return 0;
	}
	log_warning("cannot change chain ip %s: %s; retrying in 1 s", chain,
		    nft_ctx_get_error_buffer(nft));
	return -EIO;
}

int forward_set(const struct forward_links *links, bool permit)
{
	_cleanup_(nft_ctx_freep) struct nft_ctx *nft = nftables_new();
	bool added = false;
	int r = 0;

	nft_ctx_output_set_flags(nft, NFT_CTX_OUTPUT_JSON | NFT_CTX_OUTPUT_HANDLE);
	for (const char *const *chain = chains; r >= 0 && *chain; chain++) {
		/* In iptables' table, rules are added to the first chain that exists, but removed
		 * from both. */
		bool skip = added && str_starts(*chain, "filter ");
		_cleanup_json_ json_t *list = skip ? NULL : list_chain(nft, *chain);

		if (!list)
			continue;
		r = change(nft, *chain, list, links, permit);
		added = permit;
	}
	return r;
}

bool forward_reaches_engine(void)
{
	_cleanup_(nft_ctx_freep) struct nft_ctx *nft = nftables_new();

	return nft_run_cmd_from_buffer(nft, "list chain ip " CHAIN_USER) == 0 ||
	       nft_run_cmd_from_buffer(nft, "list chain ip " CHAIN_NATIVE) == 0;
}
