/* Tests which machines may connect to the store, and where a machine finds the store. */
#include "meshd/meshd.h"
#include "meshd/leaves/leaves.h"
#include "tests/tap.h"

#define KEY_A "UDXU4RCSJNZOIQHZNWXHXORDPRTGNJAHAHFRGZNEEJCPQTT2M7NLCNF4"
#define KEY_B "UCL37VAO77SVMVVHIHNKV3XER7QFF7GHSH6F3J5H4RM7BEGMPEGPET75"

static const struct leaf self = { .machine = "m5", .key = KEY_A };

static char *keys[4]; /* public */

/* A key by its number, or the text itself. */
static const char *key_of(const char *text)
{
	return text[0] >= '0' && text[0] <= '3' && !text[1] ? keys[text[0] - '0'] : text;
}

static const struct {
	const char *name;
	const char *records; /* machine:key[:life cycle], separated by blanks */
	const char *leaves;
} rows[] = {
	{ "alone", "", "m5" },
	{ "a machine without a record is one", "m1:0", "m1 m5" },
	{ "by id", "m9:0 m1:1 m7:2", "m1 m5 m7 m9" },
	{ "in every state but removed", "m1:0:joining m2:1:standby m3:2:draining m4:3:removed",
	  "m1 m2 m3 m5" },
	{ "its own record counts once", "m5:0 m1:1", "m1 m5" },
	{ "another machine with its key is left out", "m1:" KEY_A, "m5" },
	{ "the second one with a key too", "m3:0 m2:0", "m2 m5" },
	{ "a removed machine does not return under another id", "m1:0:removed m2:0 m3:1", "m3 m5" },
	{ "a text that is not a key", "m1:U\" m2:SUA m3:1", "m3 m5" },
	{ "an id that stands for all machines", "all:0", "m5" },
	{ "an id that is not one", "M1:0 *:1", "m5" },
};

static void free_member(void *member)
{
	member_free(member);
}

static int life_cycle_of(const char *text)
{
	for (int i = 0; text && life_cycle_names[i]; i++)
		if (streq(life_cycle_names[i], text))
			return i;
	return MACHINE_ACTIVE;
}

static char *names(const struct leaves *leaves)
{
	struct strbuf text = STRBUF_INIT;

	for (size_t i = 0; i < leaves->count; i++)
		strbuf_printf(&text, "%s%s", i ? " " : "", leaves->all[i].machine);
	return strbuf_steal(&text);
}

static void test_members(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(strv_freep) char **records = strv_split(rows[i].records, " ");
		struct map members = MAP_INIT;
		struct leaves leaves;
		char *text;

		for (char **record = records; record && *record; record++) {
			_cleanup_(strv_freep) char **parts = strv_split(*record, ":");
			struct member *member = codec_new(&member_schema);

			member->bus_key = xstrdup(key_of(parts[1]));
			member->life_cycle = life_cycle_of(parts[2]);
			map_put(&members, parts[0], member);
		}
		leaves_of_members(&members, &self, &leaves);
		text = names(&leaves);
		is(text, rows[i].leaves, rows[i].name);
		free(text);
		leaves_clear(&leaves);
		map_clear(&members, free_member);
	}
}

static void test_peers(void)
{
	const struct wireguard_key key = { { 1, 2, 3 } };
	_cleanup_free_ char *public_key = wireguard_key_text(&key);
	struct mesh_peer all[] = {
		{ .machine = (char *)"m1", .public_key = public_key, .seat = true },
		{ .machine = (char *)"m7", .public_key = public_key, .bus_key = (char *)KEY_B },
	};
	struct mesh_peers peers = { .peers = all, .n_peers = ARRAY_SIZE(all) };
	_cleanup_(strv_freep) char **stores = mesh_stores(&peers);
	_cleanup_free_ char *text = NULL;
	struct leaves leaves;

	leaves_of_peers(&peers, &self, &leaves);
	text = names(&leaves);
	is(text, "m5 m7", "the machines of the file that have a key");
	leaves_clear(&leaves);
	ok(strv_count(stores) == 1, "one of them has a store");
	is(stores ? stores[0] : NULL, "[fd01:203::]:7422", "which listens in the mesh");
	ok(mesh_has_store(NULL), "a machine that has joined no other one has a store");
	ok(!mesh_has_store(&peers), "one that has joined has none");
	peers.seat = true;
	ok(mesh_has_store(&peers), "unless its record has a seat");
}

/* nats-server refuses a configuration that has a key twice. */
static void test_guests(void)
{
	struct guest list[] = { { .invite = (char *)"i1", .bus_key = (char *)KEY_B },
				{ .invite = (char *)"i2", .bus_key = (char *)KEY_A } };
	const struct guests guests = { .list = list, .n_list = ARRAY_SIZE(list) };
	_cleanup_free_ char *text = NULL;
	struct leaves leaves;

	leaves_of_peers(NULL, &self, &leaves);
	leaves_add_guests(&leaves, &guests);
	text = names(&leaves);
	is(text, "m5 i1", "a guest is added, but not one with the key of a machine");
	ok(!leaves.all[0].guest && leaves.all[1].guest, "and marked as a guest");
	leaves_add_guests(&leaves, NULL);
	is_int((long long)leaves.count, 2, "there may be none");
	leaves_clear(&leaves);
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(keys); i++) {
		char *seed = nkey_seed_new();

		keys[i] = nkey_public(seed);
		free_wiped(seed);
	}
	test_members();
	test_peers();
	test_guests();
	for (size_t i = 0; i < ARRAY_SIZE(keys); i++)
		free(keys[i]);
	return tap_done();
}
