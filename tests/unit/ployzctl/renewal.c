/* Tests which standbys are refreshed after a restore. */
#include "ployzctl/data/volumes/renewal.h"

#include "tests/lib/inventory.h"
#include "tests/lib/parsed.h"

#define LIVE "data live; files live; logs live; "
#define OLD "data standby on=b epoch=7"

/* Volume `data` has returned to epoch 5 at epoch 10. One service mounts it and `files`. The result
 * is for machine b. */
static const struct row rows[] = {
	{ "a standby with the discarded writes", { "", LIVE OLD }, "data" },
	{ "and an older one", { "", LIVE "data standby on=b epoch=3" }, "data" },
	{ "not the source of the restore", { "", LIVE "data standby on=b epoch=5" }, "" },
	{ "unless a newer one is beside it",
	  { "", LIVE "data standby on=b epoch=5 gen=6; " OLD },
	  "data" },
	{ "not one from after the restore", { "", LIVE "data standby on=b epoch=11" }, "" },
	{ "but one with the restore's own epoch",
	  { "", LIVE "data standby on=b epoch=10" },
	  "data" },
	{ "a machine without a standby gets none", { "", LIVE "data snapshot on=b" }, "" },
	{ "nor does that of the volume", { "", "data live on=b; " OLD }, "" },
	{ "a volume that is gone has none", { "", OLD }, "" },
	{ "the standby of another volume stays", { "", LIVE "files standby on=b epoch=7" }, "" },
	{ "unless they fail over together",
	  { "", LIVE OLD "; files standby on=b; logs standby on=b" },
	  "data,files" },
	{ "which only the manifest shows",
	  { "no-manifest", LIVE OLD "; files standby on=b" },
	  "data" },
	{ "an import leaves the standby of an earlier volume",
	  { "imported", "data live created=10; " OLD },
	  "data" },
	{ "until the refresh", { "imported", "data live created=6; " OLD }, "" },
	{ "the record names a silent machine", { "silent recorded", "data live" }, "data" },
	{ "or does not", { "silent", "data live" }, "" },
	{ "a machine that answers knows better", { "recorded", "data live" }, "" },
};

static void decide(const struct words *options, const char *const *input, struct strbuf *result)
{
	_cleanup_(manifest_freep) struct manifest *manifest = parsed(
		&manifest_schema,
		"{'namespace':'shop','volumes':{'data':{},'files':{}},'services':{'db':{'image':'"
		"db',"
		"'mounts':[{'volume':'data','target':'/a'},{'volume':'files','target':'/b'}]}}}");
	_cleanup_(strv_freep) char **chosen = nullptr;
	struct gap rewound = { .after = 5, .before = 10 };
	char *standbys[] = { word(options, "recorded") ? "b" : nullptr, nullptr };
	struct scene scene;

	scene_parse(&scene, input[1]);
	scene.records[0].rewound = word(options, "imported") ? nullptr : &rewound;
	scene.records[0].standbys = standbys;
	if (word(options, "silent"))
		scene.machines[1].listed = nullptr;
	chosen = renewal_choose(&scene.inventory, word(options, "no-manifest") ? nullptr : manifest,
				(char *[]){ "data", nullptr }, "b");
	put_list(result, "", chosen);
}

int main(void)
{
	ROWS_CHECK(rows, decide);
	return tap_done();
}
