/* Trial rules (pure): generates the tables that count the test packets, and reads their counters.
 */
#include "agentd/network/network.h"
#include "lib/base/address.h"

#define STRING(x) #x
#define NUMBER(x) STRING(x)
#define SYN_TO(port) "ip6 hoplimit " NUMBER(TRIAL_HOPS) " tcp flags syn tcp dport " port
#define QUERY "ip ttl " NUMBER(TRIAL_HOPS) " udp dport 53"
#define DISCARD "ip ttl < " NUMBER(TRIAL_HOPS) " udp dport " NUMBER(TRIAL_PORT)
#define SEEN_MIN 2 /* one packet may be on its way while the counters are read */

enum hook { PREROUTING, INPUT, FORWARD };
static const char *const hooks[] = { "prerouting", "input", "forward" };

/* A packet is a test packet only if it has the trial's hop limit; forwarding has lowered it by one.
 * Each hook is judged by itself, because routing may drop a packet too. */
static const struct kind {
	enum firewall_path path;
	enum hook hook;
	const char *match;
	bool from_mesh, to_mesh;
} kinds[] = {
	{ FIREWALL_LOOKUP, INPUT, .match = QUERY },
	{ FIREWALL_LOOKUP, PREROUTING, .match = QUERY },
	{ FIREWALL_FROM_BRIDGE, FORWARD, .match = DISCARD },
	{ FIREWALL_FROM_BRIDGE, FORWARD, DISCARD, .to_mesh = true },
	{ FIREWALL_TO_BRIDGE, FORWARD, DISCARD, .from_mesh = true },
	{ FIREWALL_MESH, PREROUTING, SYN_TO("7422"), .from_mesh = true },
	{ FIREWALL_MESH, INPUT, SYN_TO("7421"), .from_mesh = true },
	{ FIREWALL_MESH, INPUT, SYN_TO("7422"), .from_mesh = true },
	{ FIREWALL_MESH, INPUT, SYN_TO("65535"), .from_mesh = true },
};

char *trial_link_name(const char *address, enum trial_end end)
{
	return xasprintf("ployz-%c%06x", (char)end, ipv4_parse(address) >> 8);
}

/* The counters of the ports follow those of the kinds. */
static void put_ports(const struct trial_model *model, const char *side, struct strbuf *rules)
{
	_cleanup_free_ char *visitor = ipv4_format(model->visitor);

	for (size_t i = 0; i < model->ports.count; i++) {
		const struct trial_port *port = &model->ports.items[i];
		_cleanup_free_ char *address = ipv4_format(port->address);

		strbuf_printf(rules, "\t\tip saddr %s ip daddr %s %s dport %d counter name %s%zu\n",
			      visitor, address, port->udp ? "udp" : "tcp", (int)port->port, side,
			      ARRAY_SIZE(kinds) + i);
	}
}

static void put_chain(const struct trial_model *model, enum hook hook, bool late,
		      struct strbuf *rules)
{
	const struct firewall_links *links = &model->links;
	const char *side = late ? "late" : "early";

	strbuf_printf(rules, "\tchain %s-%s {\n\t\ttype filter hook %s priority %d\n", hooks[hook],
		      side, hooks[hook], late ? INT32_MAX - 1 : -INT32_MAX);
	for (size_t i = 0; i < ARRAY_SIZE(kinds); i++) {
		const struct kind *kind = &kinds[i];

		if (kind->hook != hook || (!links->mesh && (kind->from_mesh || kind->to_mesh)))
			continue;
		strbuf_printf(rules, "\t\tiifname \"%s\" ",
			      kind->from_mesh ? links->mesh : links->bridge);
		if (hook == FORWARD)
			strbuf_printf(rules, "oifname \"%s\" ",
				      kind->to_mesh ? links->mesh : links->bridge);
		strbuf_printf(rules, "%s counter name %s%zu%s\n", kind->match, side, i,
			      late && hook != PREROUTING ? " drop" : "");
	}
	if (hook == INPUT)
		put_ports(model, side, rules);
	if (late && hook != PREROUTING && model->ports.count) {
		_cleanup_free_ char *visitor = ipv4_format(model->visitor);

		strbuf_printf(rules, "\t\tip saddr %s drop\n", visitor);
	}
	strbuf_puts(rules, "\t}\n");
}

/* The link uses no ARP, so its frames are addressed to the bridge here. Connection tracking must
 * not see them leave the host, or the engine would translate their address. */
static void put_link(const struct trial_model *model, struct strbuf *rules)
{
	_cleanup_free_ char *port = trial_link_name(model->address, TRIAL_BRIDGED);
	_cleanup_free_ char *sender = trial_link_name(model->address, TRIAL_SENDER);

	strbuf_printf(rules,
		      "table inet %s-trial {\n\tflags owner\n"
		      "\tchain sent {\n\t\ttype filter hook output priority -400\n"
		      "\t\toifname \"%s\" notrack\n\t}\n"
		      "\tchain flooded {\n\t\ttype filter hook prerouting priority -400\n"
		      "\t\tiifname \"%s\" drop\n\t}\n}\n"
		      "table bridge %s-trial {\n\tflags owner\n"
		      "\tchain sent {\n\t\ttype filter hook prerouting priority -400\n"
		      "\t\tiifname \"%s\" ether type != ip drop\n"
		      "\t\tiifname \"%s\" meta pkttype set host ether daddr set %s\n\t}\n}\n",
		      model->links.bridge, sender, sender, model->links.bridge, port, port,
		      model->mac);
}

/* Only the first translation applies to a connection, so the one here keeps the engine from
 * forwarding a port that a container still publishes. Neither the visitor's packets nor a filter's
 * refusals leave the machine. */
static void put_visitor(const struct trial_model *model, struct strbuf *rules)
{
	_cleanup_free_ char *link = trial_link_name(model->address, TRIAL_VISITOR);
	_cleanup_free_ char *visitor = ipv4_format(model->visitor);

	strbuf_printf(rules,
		      "\tchain visitor-sent {\n\t\ttype filter hook output priority -400\n"
		      "\t\toifname \"%s\" notrack\n\t\tip daddr %s drop\n\t}\n"
		      "\tchain visitor-kept {\n\t\ttype nat hook prerouting priority -199\n"
		      "\t\tip saddr %s dnat ip to ip daddr\n\t}\n",
		      link, visitor, visitor);
}

char *trial_rules(const struct trial_model *model)
{
	struct strbuf rules = STRBUF_INIT;

	strbuf_printf(&rules, "table inet %s-trial {\n\tflags owner\n", model->links.bridge);
	for (size_t i = 0; i < ARRAY_SIZE(kinds) + model->ports.count; i++)
		strbuf_printf(&rules, "\tcounter early%zu {\n\t}\n\tcounter late%zu {\n\t}\n", i,
			      i);
	for (enum hook hook = PREROUTING; hook <= FORWARD; hook++) {
		put_chain(model, hook, false, &rules);
		put_chain(model, hook, true, &rules);
	}
	if (model->ports.count)
		put_visitor(model, &rules);
	strbuf_puts(&rules, "}\n");
	if (model->mac)
		put_link(model, &rules);
	return strbuf_steal(&rules);
}

char *trial_list(const struct trial_model *model)
{
	return xasprintf("list counters table inet %s-trial", model->links.bridge);
}

static json_int_t count_of(const json_t *counters, const char *side, size_t kind)
{
	_cleanup_free_ char *name = xasprintf("%s%zu", side, kind);
	const json_t *item;
	size_t i;

	json_array_foreach (json_object_get(counters, "nftables"), i, item) {
		const json_t *counter = json_object_get(item, "counter");

		if (streq(json_string_value(json_object_get(counter, "name")), name))
			return json_integer_value(json_object_get(counter, "packets"));
	}
	return 0;
}

bool trial_has_seen(const json_t *counters, enum firewall_path path)
{
	for (size_t i = 0; i < ARRAY_SIZE(kinds); i++)
		if (kinds[i].path == path && count_of(counters, "early", i) >= SEEN_MIN)
			return true;
	return false;
}

bool trial_is_dropped(const json_t *counters, enum firewall_path path)
{
	for (size_t i = 0; i < ARRAY_SIZE(kinds); i++)
		if (kinds[i].path == path && count_of(counters, "early", i) >= SEEN_MIN &&
		    !count_of(counters, "late", i))
			return true;
	return false;
}

enum trial_verdict trial_port_verdict(const json_t *counters, size_t index)
{
	if (count_of(counters, "late", ARRAY_SIZE(kinds) + index))
		return TRIAL_PASSED;
	return count_of(counters, "early", ARRAY_SIZE(kinds) + index) >= SEEN_MIN ? TRIAL_DROPPED
										  : TRIAL_UNSEEN;
}
