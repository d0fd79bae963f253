/* Tests which data a rehearsal copies. */
#include "ployzctl/data/redeploy/rehearsal.h"

#include "tests/lib/parsed.h"
#include "tests/lib/words.h"

#define STANDBYS 3

/* Each input is a standby of volume a or b, by default on m2, at epoch 6. The last operation has
 * epoch 5. Each volume has its own service, and with `shared` one service has both. */
static void choose(const struct words *options, const char *const *input, struct strbuf *result)
{
	_cleanup_(lineage_freep) struct lineage *lineage = parsed(
		&lineage_schema,
		"{'source':'shop','volumes':[{'volume':'a','from':'m1','machine':'m1',"
		"'generation':1},{'volume':'b','from':'m1','machine':'m1','generation':1}]}");
	struct mount mounts[] = { { .volume = "a" }, { .volume = "b" } };
	struct service services[] = {
		{ .mounts = mounts, .n_mounts = word(options, "shared") ? 2 : 1 },
		{ .mounts = mounts + 1,
		  .n_mounts = 1,
		  .placement.machines =
			  word(options, "pinned") ? (char *[]){ "m1", nullptr } : nullptr },
	};
	const struct manifest manifest = { .services = services, .n_services = 2 };
	struct member m2 = { .id = "m2", .life_cycle = MACHINE_ACTIVE };
	struct member m3 = { .id = "m3", .life_cycle = MACHINE_ACTIVE }, *members[] = { &m2, &m3 };
	const struct snapshot snapshot = { .members = members, .n_members = 2 };
	struct words words[STANDBYS];
	struct capture captures[STANDBYS];
	struct volume_copy copies[STANDBYS];
	struct inventory_item items[STANDBYS];
	struct inventory inventory = { .snapshot = &snapshot, .items = items };
	const struct inventory_item *oldest = NULL;

	if (word(options, "draining"))
		m2.life_cycle = MACHINE_DRAINING;
	for (size_t i = 0; i < STANDBYS && input[i]; i++, inventory.n_items++) {
		words_parse(&words[i], input[i]);
		captures[i] = (struct capture){ .kind = CAPTURE_STANDBY,
						.taken = "then",
						.epoch = word_number(&words[i], "epoch", 6),
						.written = word(&words[i], "written"),
						.held = (char *)word(&words[i], "held") };
		copies[i] = (struct volume_copy){ .capture = &captures[i] };
		items[i] = (struct inventory_item){
			.volume = word(&words[i], "a") ? "a" : "b",
			.machine = word(&words[i], "on") ?: "m2",
			.generation = 7,
			.state = word(&words[i], "snapshot") ? ITEM_SNAPSHOT : ITEM_STANDBY,
			.copy = &copies[i],
		};
	}
	oldest = rehearsal_choose_standbys(&inventory, &manifest, 5, lineage);
	put(result, oldest ? oldest->volume : "live");
	for (size_t i = 0; i < lineage->n_volumes; i++)
		strbuf_printf(result, " %s/%lld>%s", lineage->volumes[i].from,
			      (long long)lineage->volumes[i].generation,
			      lineage->volumes[i].machine);
}

#define LIVE "live m1/1>m1 m1/1>m1"
static const struct row rows[] = {
	{ "both standbys are copied, and the older dates them",
	  { "a epoch=7", "b" },
	  "b m2/7>m2 m2/7>m2" },
	{ "one is missing", { "a" }, LIVE },
	{ "they are on two machines", { "a", "b on=m3" }, "a m2/7>m2 m3/7>m3" },
	{ "  and one service needs both", { "a shared", "b on=m3" }, "a m2/7>m2 m3/7>m2" },
	{ "the newer of two is taken", { "a", "b", "b on=m3 epoch=7" }, "a m2/7>m2 m3/7>m3" },
	{ "  in either order", { "a", "b epoch=7", "b on=m3" }, "a m2/7>m2 m2/7>m2" },
	{ "one precedes the last operation", { "a", "b epoch=5" }, LIVE },
	{ "a service may not run on its machine", { "a pinned", "b" }, LIVE },
	{ "a container has written to one", { "a", "b written" }, LIVE },
	{ "one is held after a loss of data", { "a", "b held=then" }, LIVE },
	{ "a snapshot is no standby", { "a", "b snapshot" }, LIVE },
	{ "their machine drains", { "a draining", "b" }, LIVE },
};

static void test_operations(void)
{
	static const struct {
		const char *name;
		int64_t before;
		char *writer, *open;
		int64_t after;
	} entries[] = {
		{ "anything may precede the first entry", -1, "other", "snapshot", 9 },
		{ "a copy does not count", 5, "other", "snapshot", 5 },
		{ "  nor does its end", 5, "other", nullptr, 5 },
		{ "a deploy counts before it commits or fails", 5, "other", "deploy", 9 },
		{ "so does a restore", 5, "other", "restore", 9 },
		{ "so does a commit", 5, "committer", nullptr, 9 },
		{ "an unknown entry is not forgotten", INT64_MAX, "committer", nullptr, INT64_MAX },
	};

	for (size_t i = 0; i < ARRAY_SIZE(entries); i++) {
		struct open_deploy open = { .verb = entries[i].open };
		const struct head head = { .epoch = 9,
					   .deploy = "committer",
					   .writer = entries[i].writer,
					   .open = entries[i].open ? &open : nullptr };

		is_int(rehearsal_last_operation(entries[i].before, &head), entries[i].after,
		       entries[i].name);
	}
	is_int(rehearsal_last_operation(5, nullptr), INT64_MAX, "an entry cannot be decoded");
}

int main(void)
{
	ROWS_CHECK(rows, choose);
	test_operations();
	return tap_done();
}
