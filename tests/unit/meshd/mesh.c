/* Tests the decisions of the mesh: endpoints, peers, routes and reachability. */
#include "meshd/meshd.h"
#include "tests/tap.h"

/* --- endpoints. Links in text: `name[/kind][<master][:mtu][-]=address[?],address …`; `-`: it is
 * down; `?`: the address is temporary; `+` in its place: it is secondary. */

static void read_addresses(struct links *links, int index, char *text)
{
	_cleanup_(strv_freep) char **list = strv_split(text, ",");

	for (char **at = list; at && *at; at++) {
		struct local_address *address = array_add(links->addresses, links->n_addresses);
		char *mark = strpbrk(*at, "?+");

		address->secondary = mark && *mark == '+';
		if (mark)
			*mark = '\0';
		address->link = index;
		address->network = strchr(*at, ':') ? 64 : 24;
		address->stable = !mark || address->secondary;
		if (prefix_parse(*at, &address->prefix) < 0)
			abort();
	}
}

static int index_of(const struct links *links, const char *name)
{
	for (size_t i = 0; i < links->n_links; i++)
		if (strncmp(links->links[i].name, name, strlen(links->links[i].name)) == 0)
			return links->links[i].index;
	abort();
}

static struct links read_links(const char *text)
{
	_cleanup_(strv_freep) char **words = strv_split(text, " ");
	struct links links = { .device = NULL };

	for (char **word = words; word && *word; word++) {
		struct local_link *link = array_add(links.links, links.n_links);
		char *addresses = strchr(*word, '='), *kind, *master, *mtu;

		if (addresses)
			*addresses++ = '\0';
		kind = strchr(*word, '/');
		master = strchr(*word, '<');
		mtu = strchr(*word, ':');
		link->up = !strchr(*word, '-');
		link->index = (int)links.n_links;
		link->mtu = mtu ? atoi(mtu + 1) : 1500;
		snprintf(link->name, sizeof(link->name), "%.*s", (int)strcspn(*word, "/<:-"),
			 *word);
		link->loopback = streq(link->name, "lo");
		if (kind)
			snprintf(link->kind, sizeof(link->kind), "%.*s",
				 (int)strcspn(kind + 1, "<:-"), kind + 1);
		if (master)
			link->master = index_of(&links, master + 1);
		if (addresses)
			read_addresses(&links, link->index, addresses);
	}
	for (size_t i = 0; i < links.n_links; i++)
		if (streq(links.links[i].name, "mesh"))
			links.device = &links.links[i];
	return links;
}

static const struct {
	const char *name, *links, *reflexive, *endpoints;
	int mtu;
} discovered[] = {
	{ "a server", "lo=127.0.0.1,::1 eth0=198.51.100.7,2001:db8::7,fe80::1", NULL,
	  "198.51.100.7:51820 [2001:db8::7]:51820", 1420 },
	{ "private before CGNAT before public",
	  "eth0=198.51.100.7 eth1=100.64.3.4 eth2=192.168.1.2,172.16.0.1,10.3.0.1", NULL,
	  "192.168.1.2:51820 172.16.0.1:51820 10.3.0.1:51820 100.64.3.4:51820 198.51.100.7:51820",
	  1420 },
	{ "the edges of these networks",
	  "eth0=172.32.0.1,172.31.255.255,100.128.0.1,100.127.255.255,11.0.0.1", NULL,
	  "172.31.255.255:51820 100.127.255.255:51820 172.32.0.1:51820 100.128.0.1:51820 "
	  "11.0.0.1:51820",
	  1420 },
	{ "no link-local address, ULA or multicast",
	  "eth0=169.254.1.1,fe80::2,fd00::2,fc00::1,ff02::1", NULL, "", 1420 },
	{ "no temporary address", "eth0=2001:db8::7,2001:db8::1234?", NULL, "[2001:db8::7]:51820",
	  1420 },
	{ "no bridge for containers",
	  "eth0=192.168.1.2 docker0/bridge=172.17.0.1 ployz0/bridge=10.101.7.1 v1/veth<ployz0",
	  NULL, "192.168.1.2:51820", 1420 },
	{ "but one with the machine's network card", "br0/bridge=192.168.1.2 eth0<br0 v1/veth<br0",
	  NULL, "192.168.1.2:51820", 1420 },
	{ "also behind VLANs", "br0/bridge=192.168.1.2 eth0.5/vlan<br0", NULL, "192.168.1.2:51820",
	  1420 },
	{ "a namespace's end of a link", "eth0/veth=10.9.0.2", NULL, "10.9.0.2:51820", 1420 },
	{ "no link that is down", "eth0-=198.51.100.7", NULL, "", 1420 },
	{ "nor the mesh itself", "eth0=192.168.1.2 mesh/wireguard:1420=10.101.7.9", NULL,
	  "192.168.1.2:51820", 1420 },
	{ "what others see comes last", "eth0=192.168.1.2", "203.0.113.5:4711",
	  "192.168.1.2:51820 203.0.113.5:4711", 1420 },
	{ "once", "eth0=203.0.113.5", "203.0.113.5:51820", "203.0.113.5:51820", 1420 },
	{ "unless it cannot be", "eth0=192.168.1.2", "127.0.0.1:4711", "192.168.1.2:51820", 1420 },
	{ "a cloud with small packets", "eth0:1460=10.128.0.2 docker0/bridge:1280=172.17.0.1", NULL,
	  "10.128.0.2:51820", 1380 },
	{ "very small ones", "eth0:1300=10.128.0.2", NULL, "10.128.0.2:51820", 1280 },
	{ "large ones are for one site only", "eth0:9001=10.128.0.2", NULL, "10.128.0.2:51820",
	  1420 },
};

static const struct {
	const char *endpoints, *current, *next;
} rotations[] = {
	{ "10.0.0.1:1 10.0.0.2:1 10.0.0.3:1", "10.0.0.1:1", "10.0.0.2:1" },
	{ "10.0.0.1:1 10.0.0.2:1 10.0.0.3:1", "10.0.0.3:1", "10.0.0.1:1" },
	{ "10.0.0.1:1 10.0.0.2:1", "192.0.2.1:9", "10.0.0.1:1" },
	{ "10.0.0.1:1 10.0.0.2:1", NULL, "10.0.0.1:1" },
	{ "10.0.0.1:1", "10.0.0.1:1", NULL },
	{ "127.0.0.1:1 [fe80::1]:1 [fd00::1]:1 web:1 10.0.0.1:1", NULL, "10.0.0.1:1" },
	{ "10.0.0.1:1 127.0.0.1:1 10.0.0.3:1", "10.0.0.1:1", "10.0.0.3:1" },
	{ "", "10.0.0.1:1", NULL },
	{ "", NULL, NULL },
};

static void test_secondary(void)
{
	_cleanup_(links_clear) struct links links = read_links(
		"eth0=10.0.0.2,10.0.0.9+,198.51.100.7 docker0/bridge=172.17.0.1,172.17.0.2+");
	_cleanup_(strv_freep) char **own = endpoints_find(&links, 1, "203.0.113.5:2");
	_cleanup_(strv_freep) char **all = endpoints_with_secondary(own, &links, 1);
	_cleanup_free_ char *own_text = strv_join(own, " "), *all_text = strv_join(all, " ");

	is(own_text, "10.0.0.2:1 198.51.100.7:1 203.0.113.5:2", "a token has no secondary address");
	is(all_text, "10.0.0.2:1 198.51.100.7:1 203.0.113.5:2 10.0.0.9:1",
	   "the facts have it last");
}

static void test_endpoints(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(discovered); i++) {
		struct links links = read_links(discovered[i].links);
		char **endpoints = endpoints_find(&links, 51820, discovered[i].reflexive);
		_cleanup_free_ char *text = strv_join(endpoints, " ");

		is(text, discovered[i].endpoints, discovered[i].name);
		is_int(endpoints_mtu(&links), discovered[i].mtu, "  largest packet");
		strv_free(endpoints);
		links_clear(&links);
	}
	for (size_t i = 0; i < ARRAY_SIZE(rotations); i++) {
		_cleanup_(strv_freep) char **endpoints = strv_split(rotations[i].endpoints, " ");
		_cleanup_free_ char *name = xasprintf(
			"after %s of %s", rotations[i].current ? rotations[i].current : "none",
			rotations[i].endpoints);

		is(endpoint_next(endpoints, rotations[i].current), rotations[i].next, name);
	}
}

/* --- peers */

static const struct {
	const char *machine, *key, *subnet, *endpoints;
	int life_cycle;
} machines[] = {
	{ "m1", "a", "10.101.1.0/24", "192.0.2.1:1", MACHINE_ACTIVE },
	{ "m4", "d", "10.101.4.0/24", "10.0.0.4:1 192.0.2.4:1", MACHINE_ACTIVE },
	{ "m2", "b", "10.101.2.0/24", "192.0.2.2:1", MACHINE_STANDBY },
	{ "m3", "c", "10.101.3.0/24", "192.0.2.3:1", MACHINE_REMOVED },
	{ "m5", "b", "10.101.5.0/24", "192.0.2.5:1", MACHINE_ACTIVE },
	{ "m6", "f", "10.101.4.0/24", "192.0.2.6:1", MACHINE_ACTIVE },
	{ "m7", "a", "10.101.7.0/24", "192.0.2.7:1", MACHINE_ACTIVE },
	{ "m8", NULL, "10.101.8.0/24", NULL, MACHINE_ACTIVE },
	{ "m9", "g", "0.0.0.0/0", NULL, MACHINE_JOINING },
	{ "n1", "d2", "10.101.11.0/24", NULL, MACHINE_ACTIVE },
	{ "n2", "h", "10.101.4.0/024", NULL, MACHINE_ACTIVE },
};

#define BUS_KEY "UDXU4RCSJNZOIQHZNWXHXORDPRTGNJAHAHFRGZNEEJCPQTT2M7NLCNF4"

/* The overlay address depends only on the first character. */
static char *key_text(const char *name)
{
	const struct wireguard_key key = {
		{ [0] = (unsigned char)name[0], [20] = (unsigned char)name[1] }
	};

	return wireguard_key_text(&key);
}

static struct member *make_member(size_t i)
{
	struct member *member = codec_new(&member_schema);

	member->id = xstrdup(machines[i].machine);
	member->name = xasprintf("web-%s", machines[i].machine + 1);
	member->public_key = machines[i].key ? key_text(machines[i].key) : NULL;
	member->subnet = xstrdup(machines[i].subnet);
	member->life_cycle = machines[i].life_cycle;
	member->bus_key = xstrdup(streq(member->id, "m2") ? BUS_KEY : "no key");
	member->seat = streq(member->id, "m4");
	return member;
}

static void free_member(void *p)
{
	member_free(p);
}

static void free_facts(void *p)
{
	machine_facts_free(p);
}

static void fill(struct map *members, struct map *facts)
{
	for (size_t i = 0; i < ARRAY_SIZE(machines); i++) {
		struct machine_facts *reported;

		map_put(members, machines[i].machine, make_member(i));
		if (!machines[i].endpoints)
			continue;
		reported = codec_new(&machine_facts_schema);
		reported->endpoints = strv_split(machines[i].endpoints, " ");
		map_put(facts, machines[i].machine, reported);
	}
}

static char *describe(const struct mesh_peers *peers)
{
	struct strbuf text = STRBUF_INIT;

	for (size_t i = 0; i < peers->n_peers; i++)
		strbuf_printf(&text, "%s%s %s %s", i ? "; " : "", peers->peers[i].machine,
			      peers->peers[i].subnet ? peers->peers[i].subnet : "-",
			      peers->peers[i].endpoint ? peers->peers[i].endpoint : "-");
	return strbuf_steal(&text);
}

static char *allowed(const struct wireguard_peer *peer)
{
	struct strbuf text = STRBUF_INIT;

	for (size_t i = 0; i < peer->n_allowed; i++) {
		_cleanup_free_ char *prefix = prefix_text(&peer->allowed[i]);

		strbuf_printf(&text, "%s%s", i ? " " : "", prefix);
	}
	return strbuf_steal(&text);
}

static char *routes_text(const struct mesh_peers *peers, const char *text_of_links)
{
	struct links links = read_links(text_of_links);
	struct mesh_route *routes;
	size_t count = mesh_routes(peers, &links, &routes);
	struct strbuf text = STRBUF_INIT;

	for (size_t i = 0; i < count; i++) {
		_cleanup_free_ char *to = prefix_text(&routes[i].to);
		_cleanup_free_ char *source =
			routes[i].source.family ? prefix_text(&routes[i].source) : NULL;

		strbuf_printf(&text, "%s%s%s%s", i ? "; " : "", to, source ? " from " : "",
			      source ? source : "");
	}
	free(routes);
	links_clear(&links);
	return strbuf_steal(&text);
}

/* A restarted meshd reads the records in the order of their last changes. */
static void test_changed_records(const struct map *facts, const struct mesh_peers *last)
{
	struct map members = MAP_INIT;
	struct mesh_peers *peers;
	char **refused = NULL, *text;

	for (size_t i = ARRAY_SIZE(machines); i-- > 0;)
		map_put(&members, machines[i].machine, make_member(i));
	peers = mesh_peers_make(&members, facts, "m1", last, &refused);
	text = describe(peers);
	is(text, "m2 10.101.2.0/24 192.0.2.2:1; m4 10.101.4.0/24 10.0.0.4:1; m9 - -; n2 - -",
	   "a machine of the mesh stays, though another one's record precedes its own");
	free(text);
	strv_free(refused);
	mesh_peers_free(peers);
	map_clear(&members, free_member);
}

/* Another machine has written these records. */
static void test_stores(const struct map *facts, const struct mesh_peers *last)
{
	static const struct {
		const char *key;
		int life_cycle;
		const char *name;
	} rows[] = {
		{ "x", MACHINE_ACTIVE, "another key" },
		{ "d", MACHINE_REMOVED, "a removal" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		struct map members = MAP_INIT, none = MAP_INIT;
		struct mesh_peers *peers;
		struct member *store, *other;
		char **refused = NULL;

		fill(&members, &none);
		store = map_get(&members, "m4");
		free(store->public_key);
		store->public_key = key_text(rows[i].key);
		store->life_cycle = rows[i].life_cycle;
		other = map_get(&members, "m2");
		other->seat = true;
		peers = mesh_peers_make(&members, facts, "m1", last, &refused);
		ok(mesh_peers_find(peers, "m4") && streq(mesh_peers_find(peers, "m4")->public_key,
							 mesh_peers_find(last, "m4")->public_key),
		   "the machine with the store keeps its key: %s", rows[i].name);
		ok(mesh_peers_find(peers, "m4")->seat && !mesh_peers_find(peers, "m2")->seat,
		   "and alone has it");
		ok(strv_count(refused) && strstr(refused[0], "machine m4 runs a store"),
		   "with a report");
		strv_free(refused);
		mesh_peers_free(peers);
		map_clear(&members, free_member);
		map_clear(&none, free_facts);
	}
}

/* One record is changed to duplicate a value of another machine in the mesh. */
static void test_conflicts(const struct map *facts, const struct mesh_peers *last)
{
	static const struct {
		const char *machine, *key, *subnet, *name;
	} rows[] = {
		{ "m2", "b", "10.101.4.0/24", "a peer does not take the subnet of a later one" },
		{ "m4", "d", "10.101.2.0/24", "nor that of an earlier one" },
		{ "m4", "d", "10.101.1.0/24", "nor that of this machine" },
		{ "m1", "a", "10.101.4.0/24",
		  "a peer stays if this machine's record has its subnet" },
		{ "m1", "d", "10.101.1.0/24", "or its key" },
	};
	_cleanup_free_ char *before = describe(last);

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		struct map members = MAP_INIT, none = MAP_INIT;
		_cleanup_(mesh_peers_freep) struct mesh_peers *peers = NULL;
		_cleanup_(strv_freep) char **refused = NULL;
		_cleanup_free_ char *after = NULL;
		struct member *member;

		fill(&members, &none);
		member_free(map_remove(&members, "m7")); /* it has the key of m1 */
		member = map_get(&members, rows[i].machine);
		free(member->public_key);
		member->public_key = key_text(rows[i].key);
		free(member->subnet);
		member->subnet = xstrdup(rows[i].subnet);
		peers = mesh_peers_make(&members, facts, "m1", last, &refused);
		after = describe(peers);
		is(after, before, rows[i].name);
		map_clear(&members, free_member);
		map_clear(&none, free_facts);
	}
}

static void test_peers(void)
{
	struct map members = MAP_INIT, facts = MAP_INIT;
	struct mesh_peers *peers, *again;
	struct wireguard_device device;
	const struct wireguard_key key = { { 1 } };
	char **refused = NULL, *text;

	ok(!mesh_peers_make(&members, &facts, "m1", NULL, &refused),
	   "without a record of this machine nothing is known");
	fill(&members, &facts);
	peers = mesh_peers_make(&members, &facts, "m1", NULL, &refused);
	text = describe(peers);
	is(text, "m2 10.101.2.0/24 192.0.2.2:1; m4 10.101.4.0/24 10.0.0.4:1; m9 - -; n2 - -",
	   "the other machines that are members, without those that take another one's place");
	free(text);
	text = strv_join(refused, "; ");
	is(text,
	   "machine m5 has the key of another machine; machine m6 has the subnet of another "
	   "machine; machine m7 has the key of another machine; machine n1 has the key of another "
	   "machine",
	   "which are named");
	free(text);
	strv_free(refused);
	is(peers->subnet, "10.101.1.0/24", "this machine's subnet");
	is(peers->peers[0].bus_key, BUS_KEY, "the key of a machine's local bus");
	ok(!peers->peers[1].bus_key, "a text that is not such a key is left out");
	ok(peers->peers[1].seat && !peers->peers[0].seat, "which machine has a store seat");
	test_changed_records(&facts, peers);
	test_stores(&facts, peers);
	test_conflicts(&facts, peers);

	struct map claims = MAP_INIT;
	map_put(&claims, "10-101-2", (void *)"m2");
	map_put(&claims, "10-101-4", (void *)"m2");
	mesh_peers_check(peers, &claims, peers, &refused);
	is_int((long long)peers->n_peers, 4, "a claim does not put a machine out of the mesh");
	again = mesh_peers_make(&members, &facts, "m1", NULL, &refused);
	strv_free(steal(refused));
	mesh_peers_check(again, &claims, NULL, &refused);
	text = describe(again);
	is(text, "m2 10.101.2.0/24 192.0.2.2:1; m9 - -; n2 - -",
	   "a new machine with a subnet that another one has claimed is left out");
	free(text);
	text = strv_join(refused, "; ");
	is(text, "machine m4 uses a subnet that another machine has claimed", "and named");
	free(text);
	strv_free(steal(refused));
	mesh_peers_free(again);
	map_clear(&claims, NULL);

	again = codec_copy(&mesh_peers_schema, peers);
	free(again->peers[0].subnet);
	again->peers[0].subnet = xstrdup("10.101.77.0/24");
	mesh_peers_check(again, &claims, peers, &refused);
	is(again->peers[0].subnet, "10.101.2.0/24", "without a claim a peer keeps its subnet");
	is(refused[0], "machine m2 uses a subnet that no machine has claimed", "and is named");
	mesh_peers_check(again, &claims, NULL, &refused);
	ok(!again->peers[0].subnet, "without a claim a new machine gets no subnet");
	strv_free(steal(refused));
	mesh_peers_free(again);

	free(peers->peers[1].endpoint);
	peers->peers[1].endpoint = xstrdup("203.0.113.4:99");
	again = mesh_peers_make(&members, &facts, "m1", peers, &refused);
	strv_free(refused);
	text = describe(again);
	is(text, "m2 10.101.2.0/24 192.0.2.2:1; m4 10.101.4.0/24 203.0.113.4:99; m9 - -; n2 - -",
	   "an endpoint that works is kept");
	free(text);
	mesh_peers_free(again);

	mesh_device(peers, &key, 7, &device);
	is_int((long long)device.n_peers, 4, "a peer for each");
	text = allowed(&device.peers[0]);
	is(text, "fd62::/128 10.101.2.0/24", "its overlay address and its containers");
	free(text);
	text = allowed(&device.peers[2]);
	is(text, "fd67::/128", "never more than a network for containers");
	free(text);
	wireguard_device_clear(&device);

	text = routes_text(peers, "eth0=192.0.2.1");
	is(text,
	   "fd62::/128; 10.101.2.0/24 from 10.101.1.1/32; fd64::/128; 10.101.4.0/24 from "
	   "10.101.1.1/32; fd67::/128; fd68::/128",
	   "routes to the machines and their containers, without the engine's bridge");
	free(text);
	text = routes_text(peers, "eth0=192.0.2.1 ployz0/bridge=10.101.1.1");
	is(text,
	   "fd62::/128; 10.101.2.0/24 from 10.101.1.1/32; fd64::/128; 10.101.4.0/24 from "
	   "10.101.1.1/32; fd67::/128; fd68::/128",
	   "and the same with the bridge");
	free(text);
	text = routes_text(peers, "eth0=10.101.2.9 ployz0/bridge=10.101.1.1");
	is(text, "fd62::/128; fd64::/128; 10.101.4.0/24 from 10.101.1.1/32; fd67::/128; fd68::/128",
	   "but not to a network that this machine is in itself");
	free(text);
	mesh_peers_free(peers);
	map_clear(&members, free_member);
	map_clear(&facts, free_facts);
}

/* --- reach: a machine in ticks of 0.25 s. `until` and `from`: when its link is cut, in ms. */

struct run {
	const char *name;
	uint64_t cut, heal, rtt; /* ms */
	unsigned loss;		 /* every n-th echo; 0: none */
	uint64_t pause, resume;	 /* when this process does not run, ms */
	uint64_t lost, found;	 /* expected at most, ms after the cut or heal; 0: never */
};
static const struct run runs[] = {
	{ "a good link", 0, 0, 1, 0, 0, 0, 0, 0 },
	{ "a slow one", 0, 0, 900, 0, 0, 0, 0, 0 },
	{ "every third echo is lost", 0, 0, 20, 3, 0, 0, 0, 0 },
	{ "a cut", 10100, 20000, 1, 0, 0, 0, 2900, 2000 },
	{ "a cut just after an answer", 10002, 20000, 1, 0, 0, 0, 2900, 2000 },
	{ "a cut just before an echo", 10990, 20000, 1, 0, 0, 0, 2900, 2000 },
	{ "a machine that is off", 1, 20000, 1, 0, 0, 0, 2900, 2000 },
	{ "a short cut", 10100, 11200, 1, 0, 0, 0, 0, 0 },
	{ "this process is stopped", 0, 0, 1, 0, 10100, 30000, 0, 0 },
	{ "the same, and the machine has gone meanwhile", 20000, 60000, 1, 0, 10100, 30000, 13000,
	  2000 },
};

#define START_USEC 1000000ull
#define RUN_MS 70000

static void test_run(const struct run *run)
{
	struct reach_state state = { .asked = 0 };
	uint64_t lost = 0, found = 0, first = 0, last = 0, pending[64] = { 0 };
	unsigned sent = 0;

	for (uint64_t ms = 0; ms < RUN_MS; ms++) {
		uint64_t now = START_USEC + ms * 1000, late;
		bool cut = run->cut && ms >= run->cut && ms < run->heal;

		if (run->pause && ms >= run->pause && ms < run->resume)
			continue;
		for (size_t i = 0; i < ARRAY_SIZE(pending); i++)
			if (pending[i] && now - pending[i] >= run->rtt * 1000) {
				if (!cut && reach_answered(&state, pending[i], now)) {
					if (!first && run->cut != 1)
						first = ms;
					else
						found = ms;
				}
				pending[i] = 0;
			}
		if (ms % 250 && !(run->pause && ms == run->resume))
			continue;
		late = last && now - last > 2 * REACH_TICK_USEC ? now - last : 0;
		last = now;
		if (reach_lost(&state, now, late))
			lost = ms;
		if (!reach_due(&state, now))
			continue;
		state.asked = now;
		sent++;
		if (!cut && (!run->loss || sent % run->loss))
			pending[sent % ARRAY_SIZE(pending)] = now;
	}
	if (run->cut != 1)
		ok(first > 0 && first <= 2500, "%s: reachable at first", run->name);
	if (!run->lost)
		ok(!lost, "  and always (lost at %llu ms)", (unsigned long long)lost);
	else
		ok(lost > run->cut && lost <= run->cut + run->lost && found >= run->heal &&
			   found <= run->heal + run->found,
		   "  lost after %lld ms, found after %lld ms", (long long)(lost - run->cut),
		   (long long)(found - run->heal));
}

int main(void)
{
	test_endpoints();
	test_secondary();
	test_peers();
	for (size_t i = 0; i < ARRAY_SIZE(runs); i++)
		test_run(&runs[i]);
	return tap_done();
}
