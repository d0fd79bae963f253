/* Tests to which machines the volumes of a branch go. */
#define BLOCKS_GUARDED
#include "tests/lib/blocks.h"

#include "ployzctl/data/redeploy/redeploy.h"
#include "tests/lib/parsed.h"
#include "tests/lib/words.h"

#define MIB (1LL << 20)
#define MACHINES 3

static char *const ids[MACHINES] = { "m1", "m2", "m3" };

/* The inputs describe m1, m2 and m3, whose disks have 1,000 MiB. Volume a is on m1, and b is there
 * too unless `b` names another. One copy needs 269 MiB with the free tenth, and two need 374. */
static void choose(const struct words *options, const char *const *input, struct strbuf *result)
{
	const char *b_from = word(options, "b") ?: "m1";
	_cleanup_(manifest_freep) struct manifest *manifest = parsed(
		&manifest_schema,
		"{'namespace':'test','volumes':{'a':{},'b':{}},'services':{'cache':{'image':'x',"
		"'placement':{'machines':['m1']}},'db':{'image':'x','mounts':[{'volume':'a','"
		"target':"
		"'/a'}]},'web':{'image':'x','mounts':[{'volume':'b','target':'/b'}],'placement':{"
		"'machines':[%s]}}}}",
		word(options, "pinned") ?: "'m1','m2','m3'");
	_cleanup_(lineage_freep) struct lineage *lineage = parsed(
		&lineage_schema,
		"{'source':'shop','revision':1,'volumes':[{'volume':'a','from':'m1','machine':"
		"'%s','generation':1},{'volume':'b','from':'%s','machine':'%s','generation':1}]}",
		word(options, "on") ?: "m1", b_from, word(options, "on") ?: b_from);
	struct volume_copy copies[] = {
		{ .ns = "shop", .volume = "a", .generation = 1, .bytes = 100 * MIB },
		{ .ns = "shop", .volume = "b", .generation = 1, .bytes = 100 * MIB },
	};
	_cleanup_(strv_freep) char **lacking = strv_split(word(options, "lack") ?: "", ",");
	struct member members[MACHINES], *pointers[MACHINES];
	struct volume_listed listed[MACHINES];
	struct inventory_machine machines[MACHINES];
	const struct snapshot snapshot = { .members = pointers, .n_members = MACHINES };
	const struct inventory inventory = { .snapshot = &snapshot,
					     .machines = machines,
					     .n_machines = MACHINES };

	copies[0].reflink = copies[1].reflink = word(options, "clones");
	for (size_t i = 0; i < MACHINES; i++) {
		struct words words;

		words_parse(&words, input[i]);
		members[i] =
			(struct member){ .id = ids[i],
					 .life_cycle = word(&words, "draining") ? MACHINE_DRAINING
										: MACHINE_ACTIVE };
		pointers[i] = &members[i];
		listed[i] =
			(struct volume_listed){ .copies = copies,
						.n_copies = ARRAY_SIZE(copies),
						.free_bytes = word_number(&words, "free", 0) * MIB,
						.disk_bytes = 1000 * MIB };
		machines[i] = (struct inventory_machine){ .id = ids[i] };
		machines[i].listed = word(&words, "silent") ? NULL : &listed[i];
	}
	branch_choose_sites(&inventory, manifest, lineage);
	if (lacking && !branch_leave_site(&inventory, manifest, lineage, lacking[0], lacking))
		put(result, "stays");
	for (size_t i = 0; i < lineage->n_volumes; i++)
		put(result, lineage->volumes[i].machine);
}

#define ROOM "free=500 "
#define MOST "free=900 "

static const struct row rows[] = {
	{ "with room, the copies stay with their volumes", { "free=374", MOST, MOST }, "m1 m1" },
	{ "without a free tenth, both go to the most room", { "free=373", ROOM, MOST }, "m3 m3" },
	{ "in either order", { "free=373", MOST, ROOM }, "m2 m2" },
	{ "or to the first of equal machines", { "", ROOM, ROOM }, "m2 m2" },
	{ "which must keep its tenth too", { "", "free=373", "free=373" }, "m1 m1" },
	{ "clones need no tenth", { "free=64 clones", MOST, MOST }, "m1 m1" },
	{ "a draining machine gets none", { "", ROOM, MOST "draining" }, "m2 m2" },
	{ "nor does a silent one", { "", ROOM, MOST "silent" }, "m2 m2" },
	{ "nor one on which a service of them may not run",
	  { "pinned='m1','m2'", ROOM, MOST },
	  "m2 m2" },
	{ "a silent source changes nothing", { "silent", ROOM, MOST }, "m1 m1" },
	{ "the operator's choice stays", { "on=m2", "", MOST }, "m2 m2" },

	{ "the volume of another machine stays", { "b=m2", ROOM, MOST }, "m3 m2" },
	{ "and its service does not matter", { "b=m2 pinned='m2'", ROOM, MOST }, "m3 m2" },
	{ "or it moves alone", { "b=m2 free=269", "", MOST }, "m1 m3" },
	{ "its copy takes room there", { "b=m2", "free=373", "free=269" }, "m3 m2" },
	{ "beside which another may fit", { "b=m2", "free=374", "free=269" }, "m2 m2" },
	{ "a copy that has moved takes room too", { "b=m2", "", "free=373" }, "m3 m2" },
	{ "two machines' copies can go to one", { "b=m2", "", "free=374" }, "m3 m3" },
	{ "another silent source does not matter", { "b=m2", "silent", MOST }, "m3 m2" },
	{ "unless its copy comes to the same machine",
	  { "b=m2 on=m1 " ROOM, "silent", "" },
	  "m1 m1" },

	{ "the copies leave a machine without memory", { "lack=m1 " MOST, ROOM, MOST }, "m3 m3" },
	{ "for one that has it", { "lack=m1,m3 " MOST, ROOM, MOST }, "m2 m2" },
	{ "and room", { "lack=m1,m3 " MOST, "", MOST }, "stays m1 m1" },
	{ "also after a move for room", { "lack=m3", ROOM, MOST }, "m2 m2" },
	{ "a smaller part stays where it is", { "b=m2 lack=m1,m2 " MOST, MOST, MOST }, "m3 m2" },
};

int main(void)
{
	long blocks = 0;

	unsetenv("PLOYZ_DISK_AMPLE");
	blocks_begin();
	blocks = blocks_live;
	ROWS_CHECK(rows, choose);
	is_int(blocks_live, blocks, "no memory is leaked");
	return tap_done();
}
