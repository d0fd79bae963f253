/* Trial advice (pure): finds the packet filter that may drop a path, and the rule that permits it.
 */
#include "agentd/network/network.h"

#include "lib/model/rules/address-rules.h"

static const struct {
	const char *name, *what;
	bool forward, from_mesh;
} paths[FIREWALL_PATHS] = {
	[FIREWALL_LOOKUP] = { "lookup", "the name lookups of containers", false, false },
	[FIREWALL_MESH] = { FIREWALL_MESH_OBJECT, "connections from other machines", false, true },
	[FIREWALL_FROM_BRIDGE] = { "from-bridge", "connections between containers", true, false },
	[FIREWALL_TO_BRIDGE] = { FIREWALL_TO_BRIDGE_OBJECT,
				 "connections from other machines to containers", true, true },
};

#define BYPASSED_MAX 20

/* The packets to permit, in the words of each tool. */
struct permit {
	bool forward, ipv6;
	const char *iptables, *nft;
	const char *replies; /* for nft: further packets, or NULL */
	const char *ufw;
	const char *firewalld; /* NULL: Docker manages the link's zone */
};

/* How a chain treats the packets that no rule accepts. */
enum strictness { ACCEPTS, MAY_DROP, DROPS };

static const char *text_of(const json_t *object, const char *key)
{
	return json_string_value(json_object_get(object, key));
}

static bool has_chain(const json_t *items, const char *key, const char *value)
{
	for (size_t i = 0; i < json_array_size(items); i++)
		if (streq(text_of(json_object_get(json_array_get(items, i), "chain"), key), value))
			return true;
	return false;
}

/* nft shows a target of iptables, such as REJECT, only as `xt`. */
static enum strictness strictness_of_rule(const json_t *rule)
{
	const json_t *parts = json_object_get(rule, "expr");
	const size_t count = json_array_size(parts);
	const json_t *last = count ? json_array_get(parts, count - 1) : NULL;

	if (json_object_get(last, "jump") || json_object_get(last, "goto") ||
	    json_object_get(last, "vmap"))
		return MAY_DROP;
	if (!json_object_get(last, "drop") && !json_object_get(last, "reject") &&
	    !json_object_get(last, "xt"))
		return ACCEPTS;
	for (size_t i = 0; i + 1 < count; i++)
		if (!json_object_get(json_array_get(parts, i), "counter") &&
		    !json_object_get(json_array_get(parts, i), "log"))
			return MAY_DROP;
	return DROPS;
}

static enum strictness strictness_of(const json_t *items, const json_t *chain)
{
	enum strictness most = streq(text_of(chain, "policy"), "drop") ? DROPS : ACCEPTS;

	for (size_t i = 0; i < json_array_size(items); i++) {
		const json_t *rule = json_object_get(json_array_get(items, i), "rule");

		if (streq(text_of(rule, "table"), text_of(chain, "table")) &&
		    streq(text_of(rule, "chain"), text_of(chain, "name")) &&
		    streq(text_of(rule, "family"), text_of(chain, "family")))
			most = MAX2(most, strictness_of_rule(rule));
	}
	return most;
}

static bool is_iptables(const json_t *chain)
{
	const char *name = text_of(chain, "name");

	return !streq(text_of(chain, "family"), "inet") &&
	       (streq(name, "INPUT") || streq(name, "FORWARD") || streq(name, "PREROUTING"));
}

/* Whether the packets pass the chain. The tables of Ployz and of the engines permit them, and
 * Docker gives iptables' chain FORWARD the policy `drop`, which shows nothing about them. */
static bool is_suspect(const json_t *chain, const struct permit *permit,
		       const struct firewall_links *links)
{
	const char *table = text_of(chain, "table"), *family = text_of(chain, "family");
	const char *hook = text_of(chain, "hook");

	if (!streq(family, "inet") && !streq(family, permit->ipv6 ? "ip6" : "ip"))
		return false;
	if (is_iptables(chain))
		return !permit->forward && streq(table, "filter") && streq(hook, "input");
	if (permit->forward ? !streq(hook, "forward")
			    : !streq(hook, "input") && !streq(hook, "prerouting"))
		return false;
	return table && !str_starts(table, links->bridge) &&
	       !(links->mesh && str_starts(table, links->mesh)) &&
	       !streq(table, "docker-bridges") && !streq(table, "netavark") &&
	       !streq(table, "firewalld") && !streq(text_of(chain, "type"), "nat");
}

/* --- commands */

struct commands {
	char **list;
	bool has_nft;
	bool unsaved; /* a rule ends with the next boot */
};

/* Saving all rules would also save those of the engine, so the file gets only this one. */
static void add_iptables(const struct trial_host *host, const struct permit *permit,
			 struct commands *commands)
{
	_cleanup_free_ char *rule = xasprintf(
		"-I %s %s -j ACCEPT", permit->forward ? "FORWARD" : "INPUT", permit->iptables);

	strv_push(&commands->list,
		  xasprintf("%s %s", permit->ipv6 ? "ip6tables" : "iptables", rule));
	if (permit->ipv6 ? host->has_ip6tables_file : host->has_iptables_file)
		strv_push(&commands->list,
			  xasprintf("sed -i '/^[*]filter/,/^COMMIT/s/^COMMIT/%s\\n&/' %s", rule,
				    permit->ipv6 ? TRIAL_IP6TABLES_FILE : TRIAL_IPTABLES_FILE));
	else
		commands->unsaved = true;
}

/* The file would fail to load with a rule for a table that it does not define. */
static void add_nft(const struct trial_host *host, const json_t *chain, const char *match,
		    struct commands *commands)
{
	const char *family = text_of(chain, "family"), *table = text_of(chain, "table");
	_cleanup_free_ char *definition = xasprintf("\ntable %s %s {", family, table);
	_cleanup_free_ char *rule = xasprintf("insert rule %s %s %s %s accept", family, table,
					      text_of(chain, "name"), match);

	commands->has_nft = true;
	strv_push_unique(&commands->list, xasprintf("nft %s", rule));
	if (host->nft_file && strstr(host->nft_file, definition))
		strv_push_unique(&commands->list,
				 xasprintf("sed -i '$a %s' " TRIAL_NFT_FILE, rule));
	else
		commands->unsaved = true;
}

/* Only the strictest chains get a rule, so that a list of banned addresses stays in effect. */
static void add_chains(const struct trial_host *host, const struct permit *permit,
		       struct commands *commands)
{
	const json_t *items = json_object_get(host->ruleset, "nftables");
	bool iptables = false;

	for (enum strictness level = DROPS; level > ACCEPTS && !iptables && !commands->list;
	     level--)
		for (size_t i = 0; i < json_array_size(items); i++) {
			const json_t *chain = json_object_get(json_array_get(items, i), "chain");

			if (!is_suspect(chain, permit, &host->links) ||
			    strictness_of(items, chain) != level)
				continue;
			if (is_iptables(chain)) {
				iptables = true;
				continue;
			}
			add_nft(host, chain, permit->nft, commands);
			if (permit->replies)
				add_nft(host, chain, permit->replies, commands);
		}
	if (iptables || !commands->list)
		add_iptables(host, permit, commands);
}

/* ufw uses the first rule that matches, and does not move one that exists. */
static char *ufw_command(const char *rule)
{
	const char *allow = strstr(rule, "allow ");
	const int tool = (int)(allow - rule);

	return xasprintf("%.*sdelete %s && %.*sprepend %s", tool, rule, allow, tool, rule, allow);
}

static char *next_step(const struct trial_host *host, const struct permit *permit)
{
	const json_t *items = json_object_get(host->ruleset, "nftables");
	_cleanup_free_ char *list = NULL, *step = NULL, *tool = NULL;
	struct commands commands = { .list = NULL };

	add_chains(host, permit, &commands);
	list = strv_join(commands.list, " && ");
	strv_free(commands.list);
	step = xasprintf("run `%s`%s", list,
			 commands.unsaved ? ", and add that to the firewall's configuration" : "");
	if (has_chain(items, "name", "ufw-user-input"))
		tool = ufw_command(permit->ufw);
	else if (!has_chain(items, "table", "firewalld"))
		return steal(step);
	else if (permit->firewalld)
		tool = xasprintf("%s && %s --permanent", permit->firewalld, permit->firewalld);
	else
		return commands.has_nft ? steal(step) : xstrdup("run `systemctl restart docker`");
	return commands.has_nft ? xasprintf("run `%s`; if that is not enough, %s", tool, step)
				: xasprintf("run `%s`", tool);
}

/* A chain that drops what containers send usually drops the replies from outside too. Docker puts
 * its bridges into its own zone of firewalld at its start, and fails on any other zone. */
void trial_advice(const struct trial_host *host, enum firewall_path path, struct problem_list *list)
{
	const struct firewall_links *links = &host->links;
	const char *link = paths[path].from_mesh ? links->mesh : links->bridge;
	_cleanup_free_ char *iptables = xasprintf("-i %s", link);
	_cleanup_free_ char *nft = xasprintf("iifname %s", link);
	_cleanup_free_ char *replies = xasprintf("oifname %s ct state established,related", link);
	_cleanup_free_ char *ufw = firewall_rule(FIREWALL_UFW, path, links);
	_cleanup_free_ char *firewalld = firewall_rule(FIREWALL_FIREWALLD, path, links);
	const struct permit permit = {
		.forward = paths[path].forward,
		.ipv6 = path == FIREWALL_MESH,
		.iptables = iptables,
		.nft = nft,
		.replies = path == FIREWALL_FROM_BRIDGE ? replies : NULL,
		.ufw = ufw,
		.firewalld = links->docker && !paths[path].from_mesh ? NULL : firewalld,
	};
	_cleanup_free_ char *next = next_step(host, &permit);

	problem_add(list, PROBLEM_FIREWALL_DROPS, OBJECT_OF(paths[path].name),
		    next_local("%s", next), "a firewall drops %s", paths[path].what);
}

void trial_advice_port(const struct trial_host *host, const struct trial_port *port,
		       struct problem_list *list)
{
	const char *protocol = port->udp ? "udp" : "tcp";
	const int number = (int)port->port;
	_cleanup_free_ char *iptables = xasprintf("-p %s --dport %d", protocol, number);
	_cleanup_free_ char *nft = xasprintf("%s dport %d", protocol, number);
	_cleanup_free_ char *ufw = firewall_port_rule(FIREWALL_UFW, number, protocol);
	_cleanup_free_ char *firewalld = firewall_port_rule(FIREWALL_FIREWALLD, number, protocol);
	_cleanup_free_ char *object = xasprintf("%s-%d", protocol, number);
	_cleanup_free_ char *next = next_step(host, &(struct permit){ .iptables = iptables,
								      .nft = nft,
								      .ufw = ufw,
								      .firewalld = firewalld });

	problem_add(list, PROBLEM_FIREWALL_DROPS, OBJECT_OF(object),
		    next_local("%s; if the port is closed to strangers on purpose, instead add the "
			       "line \"restricted-port = %d%s\" to /etc/ployz/ployz.conf, and "
			       "restart ployz-agentd",
			       next, number, port->udp ? "/udp" : ""),
		    "a firewall drops %s port %d",
		    port->udp ? "the packets of other machines for the mesh's UDP"
			      : "the connections of visitors to the gateway's",
		    number);
}

/* --- DOCKER-USER */

static bool only_passes(const char *rule)
{
	_cleanup_(strv_freep) char **words = address_rules_filter_words(rule);

	return !words;
}

char **trial_advice_bypassed(const char *listing)
{
	_cleanup_(strv_freep) char **lines = strv_split(listing, "\n"), **rules = NULL;
	bool refuses = false;

	for (char **line = lines; line && *line; line++) {
		if (!str_starts(*line, "\t\t") || strstr(*line, "comment \"ployz: ") ||
		    streq(*line, "\t\tcounter return"))
			continue;
		refuses |= !only_passes(*line + 2);
		if (strv_count(rules) <= BYPASSED_MAX)
			strv_push(&rules,
				  xstrdup(strv_count(rules) < BYPASSED_MAX ? *line + 2 : "..."));
	}
	return refuses ? steal(rules) : NULL;
}
