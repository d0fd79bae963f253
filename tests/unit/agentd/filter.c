/* Tests the packet filter: the tables that it derives from containers, heads and published ports,
 * its use of the log, and its reports.
 *
 * `filter rules BRIDGE ADDRESS MAC [CONTAINER…] [-- NAMESPACES]` prints the tables for nft
 * instead: tests/program/agentd/firewall.t loads them. A container is
 * NAMESPACE/SERVICE/ADDRESS[/INDEX] (of its link) or, of another machine,
 * NAMESPACE/SERVICE/@ADDRESS; NAMESPACE/SERVICE+OTHER makes the service reachable from OTHER,
 * NAMESPACE/SERVICE:PORT publishes a port of the machine. NAMESPACES further namespaces have one
 * remote container each and may connect to the first container. With the MAC `boot`, the
 * tables are those that are saved for a boot, with the mesh device mesh0. */
#include <stdio.h>

#include "agentd/agentd.h"
#include "tests/tap.h"

/* --- a model built from arguments */

struct words {
	struct filter_container containers[8192];
	struct filter_service services[64];
	struct filter_publish publishes[64];
	struct filter_link links[256];
	struct reach reaches[64];
	struct filter_model model;
	char **owned[8192];
	size_t n_owned;
};

static void add_reach(struct words *words, char *ns, char *service, const char *from)
{
	struct filter_model *model = &words->model;
	struct reach *reach = &words->reaches[model->n_services];

	*reach = (struct reach){ .set = true, .all = streq(from, "all") };
	if (!reach->all)
		reach->namespaces = strv_split(from, ",");
	words->services[model->n_services++] = (struct filter_service){ ns, service, reach };
}

static void add_container(struct words *words, char **parts)
{
	struct filter_model *model = &words->model;
	bool local = *parts[2] != '@';
	const char *address = local ? parts[2] : parts[2] + 1;

	words->containers[model->n_containers++] =
		(struct filter_container){ parts[0], parts[1], address, local, false };
	if (parts[3])
		words->links[model->n_links++] =
			(struct filter_link){ atoi(parts[3]), address, NULL };
}

static void add_word(struct words *words, const char *word)
{
	struct filter_model *model = &words->model;
	char **parts = words->owned[words->n_owned++] = strv_split(word, "/");
	char *sign = parts[1] + strcspn(parts[1], "+:"), kind = *sign;
	int64_t port = 0;

	*sign = 0;
	if (kind == '+') {
		add_reach(words, parts[0], parts[1], sign + 1);
	} else if (kind == ':') {
		int_parse(sign + 1, 1, UINT16_MAX, &port);
		words->publishes[model->n_publishes++] = (struct filter_publish){
			.ns = parts[0], .service = parts[1], .address = parts[2], .port = port
		};
	} else {
		add_container(words, parts);
	}
}

static const struct filter_port machine_ports[] = { { false, 53 }, { true, 53 }, { false, 80 } };

static struct words *words_new(const char *bridge, const char *address, const char *mac)
{
	struct words *words = xcalloc(1, sizeof(*words));

	words->model = (struct filter_model){
		.bridge = bridge,
		.address = address,
		.mac = mac,
		.pool = "10.101.0.0/16",
		.group = 7,
		.containers = words->containers,
		.services = words->services,
		.publishes = words->publishes,
		.links = words->links,
		.ports = machine_ports,
		.n_ports = ARRAY_SIZE(machine_ports),
	};
	return words;
}

static void words_free(struct words *words)
{
	for (size_t i = 0; i < words->n_owned; i++)
		strv_free(words->owned[i]);
	for (size_t i = 0; i < words->model.n_services; i++)
		strv_free(words->reaches[i].namespaces);
	free(words);
}

/* Adds that many namespaces with a container on another machine; the first service admits all of
 * them. */
static void add_namespaces(struct words *words, int64_t count)
{
	const struct filter_container *first = &words->containers[0];

	for (int64_t i = 0; i < count; i++) {
		_cleanup_free_ char *word = xasprintf("many%d/web/@10.101.%d.%d", (int)i,
						      100 + (int)i / 200, 2 + (int)i % 200);

		add_word(words, word);
	}
	if (count)
		add_reach(words, (char *)(uintptr_t)first->ns, (char *)(uintptr_t)first->service,
			  "all");
}

static int print_rules(int argc, char **argv)
{
	struct words *words = words_new(argv[2], argv[3], argv[4]);
	_cleanup_free_ char *rules = NULL;
	int64_t count = 0;

	if (streq(argv[4], "boot")) {
		words->model.mac = NULL;
		words->model.mesh = "mesh0";
		words->model.booting = true;
	}
	for (int i = 5; i < argc; i++)
		if (!streq(argv[i], "--"))
			add_word(words, argv[i]);
		else if (argv[++i])
			int_parse(argv[i], 0, 5000, &count);
	add_namespaces(words, count);
	rules = filter_rules(&words->model);
	fputs(rules, stdout);
	words_free(words);
	return 0;
}

/* --- tables */

static void test_permits(void)
{
	static const struct {
		const char *reach; /* NULL: not set */
		bool open;
		const char *from;
		bool expected;
	} rows[] = {
		{ NULL, false, "shop", true },	{ NULL, false, "blog", false },
		{ NULL, true, "blog", true },	{ "", true, "blog", false },
		{ "", true, "shop", true },	{ "blog", false, "blog", true },
		{ "blog", false, "x", false },	{ "blog,x", false, "x", true },
		{ "all", false, "blog", true },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		const char *text = rows[i].reach;
		struct reach reach = { .set = text != NULL, .all = streq(text, "all") };

		reach.namespaces = text ? strv_split(text, ",") : NULL;
		ok(filter_permits(&reach, rows[i].open, "shop", rows[i].from) == rows[i].expected,
		   "reachable_from %s, default %s: %s %s connect to shop", text ? text : "not set",
		   rows[i].open ? "open" : "closed", rows[i].from,
		   rows[i].expected ? "may" : "may not");
		strv_free(reach.namespaces);
	}
}

static void test_rules(void)
{
	static const struct {
		const char *words; /* separated by spaces */
		bool open;
		const char *expected; /* expected in the rules; after `!`: must be absent */
		const char *name;
	} rows[] = {
		{ "", false, "!elements = {  }", "nft refuses an empty list of elements" },
		{ "shop/web/10.101.1.2", false,
		  "elements = { 02:42:0a:65:01:02 . 10.101.1.2 : goto from-shop }",
		  "a container's MAC and IP address belong together" },
		{ "shop/web/10.101.1.2/7", false,
		  "elements = { 7 . 02:42:0a:65:01:02 . 10.101.1.2 : goto from-shop }",
		  "so does its port of the bridge" },
		{ "shop/web/10.101.1.2 blog/web/10.101.1.3 shop/db/10.101.1.4", false,
		  "set of-shop {\n\t\ttype ipv4_addr\n\t\tsize 3\n\t\telements = { 10.101.1.1, "
		  "10.101.1.2, 10.101.1.4 }",
		  "packets stay on the bridge within a namespace" },
		{ "shop/web/10.101.1.2 shop/db/10.101.1.3", false,
		  "set to-shop {\n\t\ttype ipv4_addr\n\t\tsize 2\n\t\telements = { 10.101.1.2, "
		  "10.101.1.3 }",
		  "containers of one namespace connect to each other" },
		{ "shop/web/10.101.1.2 blog/web/10.101.1.3", false,
		  "set to-blog {\n\t\ttype ipv4_addr\n\t\tsize 1\n\t\telements = { 10.101.1.3 }",
		  "those of two do not" },
		{ "shop/web/10.101.1.2 blog/web/10.101.1.3", true,
		  "set to-blog {\n\t\ttype ipv4_addr\n\t\tsize 2\n\t\telements = { 10.101.1.2, "
		  "10.101.1.3 }",
		  "with the open policy they do" },
		{ "shop/web/10.101.1.2 shop/db/10.101.1.4 blog/web/10.101.1.3 shop/db+blog", false,
		  "set to-blog {\n\t\ttype ipv4_addr\n\t\tsize 2\n\t\telements = { 10.101.1.4, "
		  "10.101.1.3 }",
		  "reachable_from opens one service" },
		{ "shop/web/10.101.1.2 blog/web/@10.101.2.3", false, "!10.101.2.3",
		  "another machine's container that may connect to none is not listed" },
		{ "shop/web/10.101.1.2 shop/web/@10.101.2.3", false,
		  "elements = { 10.101.1.2 : goto from-shop, 10.101.2.3 : goto from-shop }",
		  "one of the same namespace is" },
		{ "shop/web/10.101.1.2 blog/web/10.101.1.3 shop/web:8080", false,
		  "elements = { 10.101.1.2 . tcp . 8080 }\n",
		  "a published port is reachable like its service" },
		{ "shop/web/10.101.1.2 blog/web/10.101.1.3 shop/web:8080/192.0.2.1 shop/web+blog",
		  false,
		  "elements = { 10.101.1.2 . 192.0.2.1 . tcp . 8080, 10.101.1.3 . 192.0.2.1 . tcp "
		  ". 8080 }\n",
		  "a port that is published at one address is permitted there only" },
		{ "", false, "elements = { tcp . 53, udp . 53, tcp . 80 }",
		  "every container reaches the resolver and the gateway" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		struct words *words = words_new("ployz0", "10.101.1.1", "02:00:00:00:00:01");
		_cleanup_(strv_freep) char **list = strv_split(rows[i].words, " ");
		const char *expected = rows[i].expected;
		_cleanup_free_ char *rules = NULL;
		bool not = *expected == '!';

		for (char **word = list; word && *word; word++)
			add_word(words, *word);
		words->model.open = rows[i].open;
		rules = filter_rules(&words->model);
		if (!ok((strstr(rules, expected + not) != NULL) != not, "%s", rows[i].name))
			tap_show("rules", rules);
		words_free(words);
	}
}

/* Parts of the rules that depend on the mesh; a part after `!` must be absent. */
static void test_mesh(void)
{
	static const struct {
		const char *mesh;
		bool off;
		const char *expected;
	} rows[] = {
		{ NULL, false, "!type nat" },
		{ NULL, false, "daddr 10.101.1.1 meta l4proto { 6, 17 } th dport 53 notrack" },
		{ NULL, false, "iifname != \"ployz0\" ip saddr 10.101.0.0/16 goto refuse-source" },
		{ NULL, false,
		  "iifname \"ployz0\" ip saddr & 0.0.0.255 != 0.0.0.1 goto container" },
		{ "wg", false, "oifname \"wg\" ip saddr 10.101.1.0/24 snat ip to ip saddr" },
		{ "wg", false, "iifname != { \"ployz0\", \"wg\" } ip saddr 10.101.0.0/16 goto" },
		{ "wg", false,
		  "iifname { \"ployz0\", \"wg\" } ip saddr & 0.0.0.255 != 0.0.0.1 goto" },
		{ "wg", false, "iifname \"wg\" goto refuse-machine" },
		{ "wg", false, "iifname \"wg\" goto other-machine" },
		{ "wg", false, "!iifname \"ployz0\" goto other-machine" },
		{ "wg", false, "\"wg\" ip daddr 10.101.1.0/24 ip daddr != 10.101.1.1 tcp " },
		{ NULL, false, "!other-machine" },
		{ NULL, false,
		  "iifname != \"ployz0\" iifname != \"lo\" ip saddr 10.101.0.0/16 udp dport 53 "
		  "goto" },
		{ "wg", true, "oifname \"wg\" ip saddr 10.101.1.0/24 snat ip to ip saddr" },
		{ "wg", true, "!refuse" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		struct words *words = words_new("ployz0", "10.101.1.1", "02:00:00:00:00:01");
		const char *expected = rows[i].expected;
		_cleanup_free_ char *rules = NULL;
		bool not = *expected == '!';

		words->model.mesh = rows[i].mesh;
		words->model.off = rows[i].off;
		rules = filter_rules(&words->model);
		if (!ok((strstr(rules, expected + not) != NULL) != not, "%s a mesh%s: %s",
			rows[i].mesh ? "with" : "without", rows[i].off ? ", filter off" : "",
			expected))
			tap_show("rules", rules);
		words_free(words);
	}
}

#define RULE(comment, handle) "{\"rule\":{\"comment\":\"" comment "\",\"handle\":" handle "}}"
#define IN RULE("ployz: wg to ployz0", "7")
#define OUT RULE("ployz: ployz0 to wg", "8")
#define ADD_IN                                                                            \
	"insert rule ip filter FORWARD iifname \"wg\" oifname \"ployz0\" counter accept " \
	"comment \"ployz: wg to ployz0\"\n"
#define ADD_OUT                                                                           \
	"insert rule ip filter FORWARD iifname \"ployz0\" oifname \"wg\" counter accept " \
	"comment \"ployz: ployz0 to wg\"\n"

static const struct forward_links forwarded = { "ployz0", "wg", "10.101.1.0/24" };

/* The rules in the chain of the engine's firewall. */
static void test_forward(void)
{
	static const struct {
		const char *rules;
		bool permit;
		const char *commands;
	} rows[] = {
		{ "{\"chain\":{\"name\":\"FORWARD\"}}", true, ADD_OUT ADD_IN },
		{ RULE("ployz: wg to other", "1") "," IN, true, ADD_OUT },
		{ OUT "," RULE("mine", "1") "," IN, true, NULL },
		{ OUT "," RULE("mine", "1") "," IN, false,
		  "delete rule ip filter FORWARD handle 8\ndelete rule ip filter FORWARD handle "
		  "7\n" },
		{ RULE("mine", "1"), false, NULL },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_free_ char *text = xasprintf("{\"nftables\":[%s]}", rows[i].rules);
		_cleanup_json_ json_t *list = json_loads(text, 0, NULL);
		_cleanup_free_ char *commands =
			forward_commands(list, "filter FORWARD", &forwarded, rows[i].permit);

		is(commands, rows[i].commands, rows[i].rules);
	}
}

static void test_before_routing(void)
{
	_cleanup_free_ char *known = forward_commands(NULL, "raw PREROUTING", &forwarded, true);
	_cleanup_free_ char *early = forward_commands(
		NULL, "raw PREROUTING", &(struct forward_links){ "ployz0", "wg", NULL }, true);

	is(known,
	   "insert rule ip raw PREROUTING iifname \"wg\" ip daddr 10.101.1.0/24 counter accept "
	   "comment \"ployz: wg to 10.101.1.0/24\"\n",
	   "before routing, the mesh is admitted only to the containers' subnet");
	is(early, NULL, "so there is no rule until the subnet is known");
}

static void test_names(void)
{
	static const struct {
		const char *name;
		bool valid;
	} rows[] = {
		{ "ployz0", true }, { "br-1.5_x", true }, { "0br", false }, { "", false },
		{ "a b", false },   { "a;drop", false },  { "a\"", false }, { "br\n", false }
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		ok(filter_name_valid(rows[i].name) == rows[i].valid,
		   "a bridge %zu %s a table's name", i, rows[i].valid ? "can be" : "cannot be");
}

static void test_machine_ports(void)
{
	static const struct {
		const char *text;
		int64_t port; /* 0: refused */
		bool udp;
	} rows[] = { { "5432", 5432, false }, { "5432/tcp", 5432, false }, { "123/udp", 123, true },
		     { "0", 0, false },	      { "65536", 0, false },	   { "1/sctp", 0, false },
		     { "", 0, false },	      { "/udp", 0, false } };

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		int64_t port = 0;
		bool udp = false;
		int r = filter_port_parse(rows[i].text, &udp, &port);

		ok(rows[i].port ? r == 0 && port == rows[i].port && udp == rows[i].udp : r < 0,
		   "machine-port '%s'%s", rows[i].text, rows[i].port ? "" : " is refused");
	}
}

/* --- the log */

static int take(struct filter_view *view, const char *subject, const char *data)
{
	return filter_view_take(view, subject, data, data ? strlen(data) : 0);
}

static void test_view(void)
{
	static const char head[] = "ployz.v1.intent.namespace.shop",
			  facts[] = "ployz.v1.facts.m2.shop",
			  member[] = "ployz.v1.intent.member.m2";
	struct filter_view view = { 0 };
	const struct filter_entry *entry = NULL;

	ok(take(&view, head,
		"{\"namespace\":\"shop\",\"services\":[{\"name\":\"db\",\"reachable_from\":["
		"\"blog\"]"
		"}]}") == 0 &&
		   (entry = map_get(&view.entries, head)) && !entry->machine &&
		   strv_contains(entry->items[0].reach.namespaces, "blog"),
	   "a head says who may connect to a service");
	ok(take(&view, head, "{") == -EBADMSG && map_get(&view.entries, head),
	   "one that cannot be decoded changes nothing");
	ok(take(&view, facts,
		"{\"machine\":\"m2\",\"namespace\":\"shop\",\"instances\":[{\"id\":\"a\","
		"\"namespace\":"
		"\"shop\",\"service\":\"db\",\"state\":\"ready\",\"address\":\"10.101.2.2\"},{"
		"\"id\":"
		"\"b\",\"namespace\":\"shop\",\"service\":\"db\",\"state\":\"gone\",\"address\":"
		"\"10.101.2.3\"}]}") == 0 &&
		   (entry = map_get(&view.entries, facts)) && entry->n_items == 1 &&
		   streq(entry->items[0].address, "10.101.2.2"),
	   "facts say where containers of other machines are; one that is gone has no address");
	ok(filter_view_is_current(&view, entry), "they count");
	take(&view, member, "{\"id\":\"m2\",\"life_cycle\":\"removed\"}");
	ok(!filter_view_is_current(&view, entry), "those of a removed machine do not");
	take(&view, member, "{\"id\":\"m2\",\"life_cycle\":\"active\"}");
	ok(filter_view_is_current(&view, entry), "until it is back");
	take(&view, member,
	     "{\"id\":\"m2\",\"life_cycle\":\"active\",\"subnet\":\"10.101.2.0/24\"}");
	ok(filter_view_has(&view, "m2", "10.101.2.2"), "its subnet has its containers");
	ok(!filter_view_has(&view, "m2", "10.101.3.2"),
	   "refused: a machine gives another one's container to a namespace (subnet of a machine)");
	take(&view, facts, NULL);
	ok(!map_get(&view.entries, facts), "a subject without an entry is forgotten");
	filter_view_clear(&view);
}

/* --- reports */

static void test_packets(void)
{
	static const struct {
		const char *bytes;
		size_t size;
		const char *expected; /* NULL: it cannot be read */
	} rows[] = {
		{ "\x45\0\0\x28\0\0\0\0\x40\x06\0\0\x0a\x65\x01\x02\x0a\x65\x01\x01\x80\0\x10\x7e",
		  24,
		  "refused tcp port 4222 to the machine (10.101.1.1) from shop/web (10.101.1.2)" },
		{ "\x45\0\0\x28\0\0\0\x05\x40\x11\0\0\x0a\x65\x01\x02\x0a\x65\x01\x01\x80\0\x10"
		  "\x7e",
		  24, "refused udp to the machine (10.101.1.1)" },
		{ "\x45\0\0\x28\0\0\0\0\x40\x01\0\0\x0a\x65\x01\x02\x0a\x65\x01\x01", 20,
		  "refused icmp to the machine" },
		{ "\0\x01\x08\0\x06\x04\0\x01\x02\x42\0\0\0\0\x0a\x65\x01\x02\0\0\0\0\0\0\x0a\x65"
		  "\x01\x03",
		  28, "refused arp to the machine (10.101.1.3) from shop/web (10.101.1.2)" },
		{ "\x45\0\0\x28\0\0\0\0\x40\x06\0\0\x0a\x65\x01\x02\x0a\x65\x01", 19, NULL },
		{ "\x4f\0\0\x28\0\0\0\0\x40\x06\0\0\x0a\x65\x01\x02\x0a\x65\x01\x01", 20, NULL },
		{ "\x41\0\0\x28\0\0\0\0\x40\x06\0\0\x0a\x65\x01\x02\x0a\x65\x01\x01", 20, NULL },
		{ "\x60\0\0\0", 4, NULL },
		{ "", 0, NULL },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		/* Allocated in exactly this size, so that sanitizers detect a read beyond it. */
		_cleanup_free_ char *copy = xmalloc(rows[i].size + !rows[i].size);
		_cleanup_free_ char *text = NULL;
		struct filter_packet packet;

		memcpy(copy, rows[i].bytes, rows[i].size);
		if (filter_packet_parse(copy, rows[i].size, &packet))
			text = filter_packet_refusal(&packet, FILTER_MACHINE, "shop/web", NULL);
		if (!ok(rows[i].expected ? text && str_starts(text, rows[i].expected) : !text,
			"packet %zu: %s", i,
			rows[i].expected ? rows[i].expected : "cannot be read"))
			tap_show("text", text);
	}
}

#define IPV6(next)                           \
	"\x60\0\0\0\0\0" next "\x40"         \
	"\xfd\0\0\0\0\0\0\0\0\0\0\0\0\0\0\1" \
	"\xfd\0\0\0\0\0\0\0\0\0\0\0\0\0\0\2"
#define IPV4(first, protocol) first "\0\0\0\0\0\0\0\x40" protocol "\0\0\1\2\3\4\5\6\7\x08"
#define ARP(header)           \
	header "\0\1"         \
	       "\0\0\0\0\0\0" \
	       "\1\2\3\4"     \
	       "\0\0\0\0\0\0" \
	       "\5\6\7\x08"

static void test_packet_fields(void)
{
	static const struct {
		const char *bytes;
		size_t size;
		const char *fields, *service; /* NULL: the packet cannot be parsed */
	} rows[] = {
		{ IPV6("\x11") "\0\0\1\2", 44, "fd00::1 fd00::2 17 258", " udp port 258 " },
		{ IPV6("\x06") "\0\0\1\2", 43, "fd00::1 fd00::2 6 -1", " tcp to " },
		{ IPV6("\x3a"), 40, "fd00::1 fd00::2 58 -1", " icmp6 to " },
		{ IPV6("\x3a"), 39, NULL, NULL },
		{ IPV4("\x45", "\x2f") "\0\0\1\2", 24, "1.2.3.4 5.6.7.8 47 -1", " protocol 47 " },
		{ IPV4("\x46", "\x06") "\1\1\1\1\1\1\0\0", 28, "1.2.3.4 5.6.7.8 6 0",
		  " tcp port 0 " },
		{ IPV4("\x44", "\x06"), 20, NULL, NULL },
		{ ARP("\0\1\x08\0\6\4"), 28, "1.2.3.4 5.6.7.8 256 -1", " arp to " },
		{ ARP("\0\1\x08\0\6\4"), 27, NULL, NULL },
		{ ARP("\0\1\x08\0\6\5"), 28, NULL, NULL },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_free_ char *fields = NULL, *text = NULL;
		struct filter_packet packet;

		if (filter_packet_parse(rows[i].bytes, rows[i].size, &packet)) {
			fields = xasprintf("%s %s %d %d", packet.from, packet.to, packet.protocol,
					   packet.port);
			text = filter_packet_refusal(&packet, "new protection", NULL, "blog/db");
		}
		is(fields, rows[i].fields, "the addresses, protocol and port of a packet");
		if (rows[i].service)
			ok(text && strstr(text, rows[i].service) && strstr(text, "blog/db") &&
				   strstr(text, ": new protection"),
			   "  %s", text);
	}
}

static void test_variants(void)
{
	static const struct filter_link stale = { 9, "10.101.1.9", NULL };
	struct words *words = words_new("ployz0", "10.101.1.1", NULL);
	_cleanup_free_ char *rules = NULL;

	add_word(words, "shop/web/10.101.1.2/7");
	add_word(words, "shop/db/@10.101.2.2");
	add_word(words, "blog/db/@10.101.2.3");
	add_word(words, "shop/web:8080");
	add_word(words, "shop/web:8080/192.0.2.1");
	words->links[words->model.n_links++] = stale;
	words->model.mesh = "wg";
	words->model.group = 0;
	rules = filter_rules(&words->model);
	ok(strstr(rules, "size 1\n\t\telements = { 7 }"),
	   "a port without a container is not bound");
	ok(strstr(rules, "elements = { tcp . 8080 }"), "a port on two addresses is opened once");
	ok(!strstr(rules, " log "), "nothing is logged without a group");
	ok(!strstr(rules, "02:42:0a:65:02:02") && !strstr(rules, "of-blog") &&
		   strstr(rules, "elements = { 10.101.1.1, 10.101.1.2 }"),
	   "the bridge table has only local containers");
	ok(strstr(rules, "{ broadcast, multicast } drop"),
	   "broadcasts are dropped without the bridge");
	ok(strstr(rules, "== 02:42:0a:65:01:00 ether type ip6 drop"), "the subnet's MAC addresses");
	words_free(words);
}

int main(int argc, char **argv)
{
	if (argc > 4 && streq(argv[1], "rules"))
		return print_rules(argc, argv);
	test_permits();
	test_rules();
	test_mesh();
	test_forward();
	test_before_routing();
	test_names();
	test_machine_ports();
	test_view();
	test_packets();
	test_packet_fields();
	test_variants();
	return tap_done();
}
