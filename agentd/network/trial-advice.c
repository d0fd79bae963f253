/* Trial advice (pure): finds the packet filter that may drop a path, and the rule that permits it.
 */
#include "agentd/network/network.h"

static const struct {
	const char *name, *what;
	bool forward, from_mesh;
} paths[FIREWALL_PATHS] = {
	[FIREWALL_LOOKUP] = { "lookup", "the name lookups of containers", false, false },
	[FIREWALL_MESH] = { "mesh", "connections from other machines", false, true },
	[FIREWALL_FROM_BRIDGE] = { "from-bridge", "connections between containers", true, false },
	[FIREWALL_TO_BRIDGE] = { "to-bridge", "connections from other machines to containers", true,
				 true },
};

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

/* Whether the policy of the chain, or one of its rules, drops, rejects or leads to another chain.
 */
static bool may_drop(const json_t *items, const json_t *chain)
{
	for (size_t i = 0; i < json_array_size(items); i++) {
		const json_t *rule = json_object_get(json_array_get(items, i), "rule"), *part;
		size_t j;

		if (!streq(text_of(rule, "table"), text_of(chain, "table")) ||
		    !streq(text_of(rule, "chain"), text_of(chain, "name")) ||
		    !streq(text_of(rule, "family"), text_of(chain, "family")))
			continue;
		json_array_foreach (json_object_get(rule, "expr"), j, part)
			if (json_object_get(part, "drop") || json_object_get(part, "reject") ||
			    json_object_get(part, "jump") || json_object_get(part, "goto") ||
			    json_object_get(part, "vmap"))
				return true;
	}
	return streq(text_of(chain, "policy"), "drop");
}

/* The tables of Ployz and of the engines permit the paths, and iptables cannot read nft's rules. */
static bool is_foreign(const json_t *chain, const struct firewall_links *links)
{
	const char *table = text_of(chain, "table"), *name = text_of(chain, "name");
	bool iptables =
		!streq(text_of(chain, "family"), "inet") &&
		(streq(name, "INPUT") || streq(name, "FORWARD") || streq(name, "PREROUTING"));

	return table && !str_starts(table, links->bridge) &&
	       !(links->mesh && str_starts(table, links->mesh)) &&
	       !streq(table, "docker-bridges") && !streq(table, "netavark") &&
	       !streq(table, "firewalld") && !iptables && !streq(text_of(chain, "type"), "nat");
}

/* A chain that drops what containers send usually drops the replies from outside too. */
static char *nft_command(const json_t *chain, enum firewall_path path,
			 const struct firewall_links *links)
{
	_cleanup_free_ char *insert =
		xasprintf("nft insert rule %s %s %s", text_of(chain, "family"),
			  text_of(chain, "table"), text_of(chain, "name"));

	if (path == FIREWALL_FROM_BRIDGE)
		return xasprintf(
			"%s iifname %s accept && %s oifname %s ct state established,related accept",
			insert, links->bridge, insert, links->bridge);
	return xasprintf("%s iifname %s accept", insert,
			 paths[path].from_mesh ? links->mesh : links->bridge);
}

static void add_nft(const json_t *items, enum firewall_path path,
		    const struct firewall_links *links, char ***commands)
{
	for (size_t i = 0; i < json_array_size(items); i++) {
		const json_t *chain = json_object_get(json_array_get(items, i), "chain");
		const char *family = text_of(chain, "family"), *hook = text_of(chain, "hook");

		if ((streq(hook, paths[path].forward ? "forward" : "input") ||
		     (!paths[path].forward && streq(hook, "prerouting"))) &&
		    (streq(family, "inet") ||
		     streq(family, path == FIREWALL_MESH ? "ip6" : "ip")) &&
		    is_foreign(chain, links) && may_drop(items, chain))
			strv_push_unique(commands, nft_command(chain, path, links));
	}
}

static char *next_step(const json_t *items, enum firewall_path path,
		       const struct firewall_links *links)
{
	_cleanup_(strv_freep) char **commands = NULL;
	_cleanup_free_ char *rule = NULL, *list = NULL, *step = NULL;
	bool ufw = has_chain(items, "name", "ufw-user-input");
	_cleanup_free_ char *iptables = xasprintf(
		"%s -I %s -i %s -j ACCEPT", path == FIREWALL_MESH ? "ip6tables" : "iptables",
		paths[path].forward ? "FORWARD" : "INPUT",
		paths[path].from_mesh ? links->mesh : links->bridge);

	add_nft(items, path, links, &commands);
	list = strv_join(commands, "` and `");
	step = xasprintf("run `%s`, and add that to the firewall's configuration",
			 commands ? list : iptables);
	if (!ufw && !has_chain(items, "table", "firewalld"))
		return steal(step);
	/* Docker puts its bridges into its own zone at its start, and fails on any other zone. */
	if (!ufw && links->docker && !paths[path].from_mesh)
		return commands ? steal(step) : xstrdup("run `systemctl restart docker`");
	rule = firewall_rule(ufw ? FIREWALL_UFW : FIREWALL_FIREWALLD, path, links);
	/* ufw uses the first rule that matches, and does not move one that exists. */
	if (ufw) {
		const char *allow = strstr(rule, "allow ");
		int tool = (int)(allow - rule);

		return xasprintf("run `%.*sdelete %s && %.*sprepend %s`%s%s", tool, rule, allow,
				 tool, rule, allow, commands ? "; if that is not enough, " : "",
				 commands ? step : "");
	}
	return xasprintf("run `%s`, and again with --permanent%s%s", rule,
			 commands ? "; if that is not enough, " : "", commands ? step : "");
}

void trial_advice(const json_t *ruleset, enum firewall_path path,
		  const struct firewall_links *links, struct problem_list *list)
{
	_cleanup_free_ char *next = next_step(json_object_get(ruleset, "nftables"), path, links);

	problem_add(list, PROBLEM_FIREWALL_DROPS, OBJECT_OF(paths[path].name),
		    next_local("%s", next), "a firewall drops %s", paths[path].what);
}
