/* Filter outside (pure): the rules for containers that must not connect to the outside, because of
 * `network: internal` or as part of an internal branch. */
#include "agentd/network/network.h"
#include "agentd/network/elements.h"

/* Refuses the connections of internal containers that would leave the cluster. They may still
 * answer through a published port. */
static void put_internal(const struct filter_model *model, struct strbuf *rules)
{
	struct elements internal = { 0 };

	for (char *const *address = model->internal; address && *address; address++)
		elements_add(&internal, "%s", *address);
	if (!internal.count)
		return;
	elements_write(rules, "set", "internal", "ipv4_addr", &internal);
	strbuf_printf(rules,
		      "\tchain outside {\n"
		      "\t\ttype filter hook forward priority -7; policy accept;\n"
		      "\t\tip saddr != @internal accept\n"
		      "\t\toifname { \"%s\", \"%s\" } accept\n"
		      "\t\tct direction reply accept\n"
		      "\t\tiifname \"%s\" reject with icmp type net-unreachable\n"
		      "\t}\n",
		      model->bridge, model->mesh ? model->mesh : "lo", model->bridge);
}

/* Writes the set of an internal branch, and adds its rule and its local containers. */
static void put_enclosure(const struct filter_model *model, const char *ns, struct elements *local,
			  struct strbuf *accepted, struct strbuf *rules)
{
	_cleanup_free_ char *set = xasprintf("in-%s", ns);
	struct elements all = { 0 };
	bool is_here = false;

	for (size_t i = 0; i < model->n_containers; i++)
		is_here |= model->containers[i].local && streq(model->containers[i].ns, ns);
	for (size_t i = 0; is_here && i < model->n_containers; i++) {
		const struct filter_container *container = &model->containers[i];

		if (!streq(container->ns, ns))
			continue;
		elements_add(&all, "%s", container->address);
		if (container->local)
			elements_add(local, "%s", container->address);
	}
	if (!is_here)
		return;
	elements_write(rules, "set", set, "ipv4_addr", &all);
	strbuf_printf(accepted, "\t\tip saddr @%s ip daddr @%s accept\n", set, set);
}

/* The containers of an internal branch may answer, connect to each other, and ask this machine's
 * resolver. The hook precedes the engine's translation of published ports. A packet for an unknown
 * container is dropped, so that it is sent again when the tables have that container. */
static void put_enclosed(const struct filter_model *model, struct strbuf *rules)
{
	_cleanup_(strbuf_clear) struct strbuf accepted = STRBUF_INIT;
	struct elements local = { 0 };

	for (char *const *ns = model->enclosed; ns && *ns; ns++)
		put_enclosure(model, *ns, &local, &accepted, rules);
	if (!local.count)
		return;
	elements_write(rules, "set", "enclosed", "ipv4_addr", &local);
	strbuf_printf(rules,
		      "\tchain enclosure {\n"
		      "\t\tct direction reply accept\n"
		      "%s"
		      "\t\tip daddr %s meta l4proto { 6, 17 } th dport 53 accept\n"
		      "\t\tip daddr %s ip daddr & 0.0.0.255 != 0.0.0.1 drop\n"
		      "\t\tmeta l4proto tcp reject with tcp reset\n"
		      "\t\treject with icmp type net-unreachable\n"
		      "\t}\n"
		      "\tchain enclosures {\n"
		      "\t\ttype filter hook prerouting priority -155; policy accept;\n"
		      "\t\tiifname \"%s\" ip saddr @enclosed goto enclosure\n"
		      "\t}\n",
		      accepted.text, model->address, model->pool, model->bridge);
}

void filter_outside_rules(const struct filter_model *model, struct strbuf *rules)
{
	put_internal(model, rules);
	put_enclosed(model, rules);
}
