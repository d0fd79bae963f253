/* Tests which schedules `protect` adds, replaces and runs, and which standbys --off deletes. */
#include "ployzctl/automation/protect/protect.h"
#include "tests/lib/inventory.h"
#include "tests/lib/parsed.h"
#include "tests/lib/timetable.h"

#define HEAL "protect-heal runs=heal on-outage"
#define STANDBY "protect-standby runs=volume,standby,--all"
#define CHOSEN STANDBY " chosen"
#define NIGHTLY "nightly runs=volume,standby,--all every=1440"

/* --- the schedules */

static const struct row healer_rows[] = {
	{ "an empty timetable has no healer", { "" }, "" },
	{ "a healer may have any name", { "mine runs=heal" }, "mine" },
	{ "another command is none", { "protect-heal runs=image,prune" }, "" },
	{ "nor a dry run", { "a runs=heal,--dry-run on-outage" }, "" },
	{ "nor a removed schedule", { "protect-heal" }, "" },
	{ "a paused one counts", { "a runs=heal paused" }, "a" },
	{ "one that runs is better", { "a runs=heal paused on-outage; b runs=heal" }, "b" },
	{ "in either order", { "a runs=heal; b runs=heal paused on-outage" }, "a" },
	{ "one that reacts to an outage is best", { "a runs=heal; b runs=heal on-outage" }, "b" },
	{ "also in the other order", { "a runs=heal on-outage; b runs=heal" }, "a" },
};

static void decide_healer(_unused_ const struct words *options, const char *const *input,
			  struct strbuf *result)
{
	_cleanup_(timetable_clear) struct timetable timetable = timetable_parse(input[0]);
	const struct timetable_row *row = schedule_choice_healer(&timetable);

	put(result, row ? row->name : NULL);
}

/* The inputs are --every in minutes, the timetable, and a letter for each volume: `n` needs its
 * first standby, `s` has one, and `x` cannot get one. */
static const struct row choice_rows[] = {
	{ "a new cluster gets both schedules", { "", "", "" }, "add-heal add-standby=30s routine" },
	{ "and its volumes get standbys at once",
	  { "", "", "n" },
	  "add-heal add-standby=30s routine run=protect-standby" },
	{ "also those with a standby that nothing refreshes",
	  { "", HEAL, "s" },
	  "add-standby=30s routine run=protect-standby" },
	{ "--every sets the interval", { "every=60", HEAL, "" }, "add-standby=1h chosen" },
	{ "a repeated command does nothing", { "", HEAL ";" CHOSEN, "s" }, "" },
	{ "it keeps an earlier interval", { "", HEAL ";" STANDBY " every=60", "s" }, "" },
	{ "also if --every repeats that", { "every=60", HEAL ";" STANDBY " every=60", "s" }, "" },
	{ "another interval replaces the schedule",
	  { "every=5", HEAL ";" STANDBY, "s" },
	  "remove-standby add-standby=5m chosen" },
	{ "a short one makes its runs quiet",
	  { "every=4", HEAL, "" },
	  "add-standby=4m chosen routine" },
	{ "the default of an earlier version is replaced",
	  { "", HEAL ";" STANDBY, "s" },
	  "remove-standby add-standby=30s routine" },
	{ "unless --every repeats it",
	  { "every=15", HEAL ";" STANDBY, "s" },
	  "remove-standby add-standby=15m chosen" },
	{ "or a member is older", { "older", HEAL ";" STANDBY, "s" }, "" },
	{ "which also keeps that default", { "older", HEAL, "" }, "add-standby=15m" },
	{ "and has no quiet runs", { "older every=1", HEAL, "" }, "add-standby=1m chosen" },
	{ "the operator's own schedule keeps that interval",
	  { "", HEAL "; mine runs=volume,standby,--all", "s" },
	  "" },
	{ "only the missing schedule is added", { "", CHOSEN, "s" }, "add-heal" },
	{ "the operator's own schedules are enough", { "", "mine runs=heal;" NIGHTLY, "s" }, "" },
	{ "such a schedule is never replaced", { "every=5", NIGHTLY, "n" }, "conflict=nightly" },
	{ "its own interval is no conflict", { "every=1440", HEAL ";" NIGHTLY, "s" }, "" },
	{ "it makes a missing standby", { "", HEAL ";" NIGHTLY, "n" }, "run=nightly" },
	{ "a schedule for one namespace is not enough",
	  { "", HEAL "; a runs=volume,standby,shop in=shop", "" },
	  "add-standby=30s routine" },
	{ "a removed schedule is added again",
	  { "", "protect-heal; protect-standby", "" },
	  "add-heal add-standby=30s routine" },
	{ "a new volume gets its standby at once",
	  { "", HEAL ";" CHOSEN " last=succeeded", "sxn" },
	  "run=protect-standby" },
	{ "not while a refresh is running", { "", HEAL ";" CHOSEN " last=running", "n" }, "" },
	{ "paused schedules stay paused", { "", HEAL " paused;" STANDBY " paused", "n" }, "" },
	{ "nothing is run for a volume that cannot get a standby",
	  { "", HEAL, "x" },
	  "add-standby=30s routine" },
};

static void decide_choice(const struct words *options, const char *const *input,
			  struct strbuf *result)
{
	_cleanup_(timetable_clear) struct timetable timetable = timetable_parse(input[1]);
	struct standby_site sites[4] = { [0 ... 3] = { .machine = "b" } };
	struct machine_facts facts = { .version = "0.1.0" };
	_cleanup_free_ char *every = NULL;
	struct protect_state state = { .sites = { .items = sites, .count = strlen(input[2]) },
				       .heal = schedule_choice_healer(&timetable),
				       .standby = coverage_schedule(&timetable, NULL, NULL) };
	struct schedule_choice choice;

	for (size_t i = 0; i < state.sites.count; i++) {
		sites[i].machine = input[2][i] == 'x' ? NULL : "b";
		sites[i].taken = input[2][i] == 's' ? "earlier" : NULL;
	}
	map_put(&state.status.keyring.members, "b", &facts);
	if (word(options, "older"))
		map_put(&state.status.keyring.facts, "b", &facts);
	choice = schedule_choice_make(&state,
				      (uint64_t)word_number(options, "every", 0) * MINUTE_USEC);
	if (choice.conflict)
		strbuf_printf(result, "conflict=%s", choice.conflict);
	put(result, choice.adds_heal ? "add-heal" : NULL);
	put(result, choice.removes_standby ? "remove-standby" : NULL);
	every = choice.standby_usec ? duration_format(choice.standby_usec) : NULL;
	put_list(result, "add-standby=", (char *[]){ every, NULL });
	put(result, every && choice.is_chosen ? "chosen" : NULL);
	put(result, choice.is_routine ? "routine" : NULL);
	map_clear(&state.status.keyring.members, NULL);
	map_clear(&state.status.keyring.facts, NULL);
	put_list(result, "run=", (char *[]){ (char *)choice.refresh, NULL });
}

/* --- the volumes that PROTECT_STANDBY covers, and their fate */

#define DB(volumes)                                                                          \
	"{'namespace':'shop','volumes':{" volumes "},'services':{"                           \
	"'cache':{'image':'c'},'db':{'image':'d','mounts':[{'volume':'data','target':'/d'}," \
	"{'volume':'logs','target':'/"                                                       \
	"l'}]},'web':{'image':'w','mounts':[{'volume':'other','target':'/o'}]}}}"
#define VOLUMES(data, logs, other) \
	DB("'data':{" data "},'logs':{" logs "},'other':{" other "},'idle':{}")
#define PLAIN VOLUMES("", "", "")
#define NO_STANDBY "'standby':false"

/* The inputs describe the volume, which is `data` unless it is named, the timetable, and the
 * manifest. The cluster has PROTECT_STANDBY unless the row has `unprotected`. */
static const struct row fate_rows[] = {
	{ "the standby of a covered volume is deleted", { "taken", "", PLAIN }, "wanted deleted" },
	{ "also one that appears after the question", { "", "", PLAIN }, "wanted deleted" },
	{ "not if protect has not refreshed it",
	  { "taken unprotected", "", PLAIN },
	  "wanted kept" },
	{ "a volume without a standby is then not named",
	  { "unprotected", "", PLAIN },
	  "wanted unaffected" },
	{ "that of a branch stays", { "taken branch", "", PLAIN }, "branch kept" },
	{ "so does that of an unused volume", { "taken name=idle", "", PLAIN }, "unused kept" },
	{ "also in a namespace without a manifest", { "taken", "", NULL }, "unused kept" },
	{ "a shared volume is not covered", { "shared", "", PLAIN }, "shared unaffected" },
	{ "nor one that declines a standby",
	  { "taken", "", VOLUMES(NO_STANDBY, "", "") },
	  "declined kept" },
	{ "or a backup",
	  { "taken unsaved", "", VOLUMES("'backup':false", "", "") },
	  "declined kept" },
	{ "or whose service has such a volume",
	  { "taken", "", VOLUMES("", NO_STANDBY, "") },
	  "declined kept" },
	{ "unless that one can start empty",
	  { "taken", "", VOLUMES("", "'backup':false," NO_STANDBY, "") },
	  "wanted deleted" },
	{ "a volume of another service does not matter",
	  { "taken", "", VOLUMES("", "", NO_STANDBY) },
	  "wanted deleted" },
	{ "another schedule keeps the standbys of its namespace",
	  { "taken", "a runs=volume,standby,shop in=shop", PLAIN },
	  "scheduled unaffected" },
	{ "or of its volume",
	  { "taken", "a runs=volume,standby,shop/data in=shop", PLAIN },
	  "scheduled unaffected" },
	{ "also while it is paused",
	  { "taken", "a runs=volume,standby,shop in=shop paused", PLAIN },
	  "scheduled unaffected" },
	{ "not those of other volumes",
	  { "taken", "a runs=volume,standby,shop/logs in=shop", PLAIN },
	  "wanted deleted" },
	{ "or namespaces",
	  { "taken", "a runs=volume,standby,blog in=blog", PLAIN },
	  "wanted deleted" },
	{ "other commands keep no standby",
	  { "taken", "a runs=volume,snapshot,shop in=shop; b runs=exec,standby in=shop", PLAIN },
	  "wanted deleted" },
};

static void decide_fate(const struct words *options, const char *const *input,
			struct strbuf *result)
{
	static const char *const coverages[] = {
		[COVERAGE_WANTED] = "wanted",	    [COVERAGE_BRANCH] = "branch",
		[COVERAGE_UNUSED] = "unused",	    [COVERAGE_SHARED] = "shared",
		[COVERAGE_SCHEDULED] = "scheduled", [COVERAGE_DECLINED] = "declined",
	};
	static const char *const fates[] = { [OFF_UNAFFECTED] = "unaffected",
					     [OFF_KEPT] = "kept",
					     [OFF_DELETED] = "deleted" };
	_cleanup_(timetable_clear) struct timetable timetable = timetable_parse(input[1]);
	_cleanup_(manifest_freep) struct manifest *manifest =
		input[2] ? parsed(&manifest_schema, "%s", input[2]) : NULL;
	struct lineage lineage = { .source = "main" };
	const struct head head = { .ns = "shop",
				   .lineage = word(options, "branch") ? &lineage : NULL };
	const struct release release = { .manifest = manifest };
	const struct head_volume volume = {
		.name = word(options, "name") ?: "data",
		.mode = word(options, "shared") ? VOLUME_SHARED : VOLUME_EXCLUSIVE,
		.unsaved = word(options, "unsaved"),
	};
	const struct standby_site site = {
		.coverage = coverage_of(&timetable, &head, manifest ? &release : NULL, &volume),
		.taken = word(options, "taken"),
	};

	put(result, coverages[site.coverage]);
	put(result, fates[off_fate_of(&site, !word(options, "unprotected"))]);
}

static const struct row refresher_rows[] = {
	{ "a schedule that runs is preferred", { NIGHTLY " paused;" STANDBY }, "protect-standby" },
	{ "in either order", { NIGHTLY ";" STANDBY " paused" }, "nightly" },
};

static void decide_refresher(_unused_ const struct words *options, const char *const *input,
			     struct strbuf *result)
{
	_cleanup_(timetable_clear) struct timetable timetable = timetable_parse(input[0]);

	put(result, coverage_schedule(&timetable, NULL, NULL)->name);
}

/* --- the deletion */

static const struct row cancel_rows[] = {
	{ "an open refresh is cancelled", { "open yields" }, "cancelled" },
	{ "an operator's deploy is not", { "open" }, "" },
	{ "a namespace may have no open deploy", { "" }, "" },
	{ "or no head", { "removed" }, "" },
};

static void decide_cancel(const struct words *options, _unused_ const char *const *input,
			  struct strbuf *result)
{
	struct open_deploy open = { .yields = word(options, "yields") };
	const struct head head = { .open = word(options, "open") ? &open : NULL };

	put(result, off_cancels(word(options, "removed") ? NULL : &head) ? "cancelled" : NULL);
}

#define LIVE "data live"
#define COPY "; data standby on=b gen=7 epoch=6"

/* The record names a standby on machine b, or on `recorded`. The second input is the inventory. */
static const struct row verdict_rows[] = {
	{ "a standby of an intact volume is deleted", { "", LIVE COPY }, "redundant" },
	{ "so are two", { "", LIVE COPY "; data standby gen=8 epoch=7" }, "redundant" },
	{ "a volume may have none", { "", LIVE }, "no standby" },
	{ "the standby of a missing volume stays", { "", "data missing" COPY }, "only copy" },
	{ "so does that of an unreachable one",
	  { "silent=a", "data unreachable" COPY },
	  "only copy" },
	{ "of one on a removed machine", { "", "data lost" COPY }, "only copy" },
	{ "of one that is being moved", { "", "data sealed" COPY }, "only copy" },
	{ "and of one without a record", { "", COPY }, "only copy" },
	{ "also in a namespace without a head", { "headless", COPY }, "only copy" },
	{ "a mirror may not know of a failover", { "mirror", LIVE COPY }, "only copy" },
	{ "an open deploy may be one", { "open", LIVE COPY }, "only copy" },
	{ "a volume that has gone back in time lacks its writes",
	  { "", LIVE COPY " mark=b" },
	  "only copy" },
	{ "so does a later volume of that name", { "", LIVE " created=9" COPY }, "only copy" },
	{ "a standby of a newer copy than the recorded one stays",
	  { "ahead", LIVE COPY },
	  "only copy" },
	{ "so does one on which a service has run", { "written", LIVE COPY }, "only copy" },
	{ "one such standby keeps all",
	  { "written", LIVE COPY "; data standby gen=8 epoch=7" },
	  "only copy" },
	{ "a silent machine may have a standby", { "silent=b", LIVE }, "silent b" },
	{ "which keeps the others too",
	  { "silent=a recorded=a", "data live on=b" COPY },
	  "silent a" },
	{ "a machine without a standby may be silent",
	  { "silent=a", "data live on=b" COPY },
	  "redundant" },
};

static void decide_verdict(const struct words *options, const char *const *input,
			   struct strbuf *result)
{
	static const char *const verdicts[] = { [OFF_MACHINE_SILENT] = "silent",
						[OFF_NO_STANDBY] = "no standby",
						[OFF_ONLY_COPY] = "only copy",
						[OFF_REDUNDANT] = "redundant" };
	char *standbys[] = { word(options, "recorded") ?: "b", NULL };
	const struct inventory_item *targets[SCENE_ITEMS_MAX] = { NULL };
	struct deletion deletion = { .ns = "shop", .volume = "data", .targets = targets };
	struct open_deploy open = { .deploy = "d1" };
	struct scene scene;
	struct capture *last = NULL;
	const char *silent = NULL;

	deletion.inventory = *scene_parse(&scene, input[1]);
	last = &scene.storage[scene.inventory.n_items - 1].capture;
	last->written = word(options, "written");
	last->source = word(options, "ahead") ? 6 : 5;
	scene.records[0].standbys = standbys;
	scene.snapshot.mirror = word(options, "mirror");
	scene.snapshot.n_heads = !word(options, "headless");
	scene.head.open = word(options, "open") ? &open : NULL;
	for (size_t i = 0; i < ARRAY_SIZE(scene.machines); i++)
		if (streq(scene.machines[i].id, word(options, "silent")))
			scene.machines[i].listed = NULL;
	for (size_t i = 0; i < scene.inventory.n_items; i++)
		if (scene.items[i].state == ITEM_STANDBY)
			targets[deletion.n_targets++] = &scene.items[i];
	put(result, verdicts[off_judge(&deletion, &silent)]);
	put(result, silent);
}

int main(void)
{
	ROWS_CHECK(healer_rows, decide_healer);
	ROWS_CHECK(choice_rows, decide_choice);
	ROWS_CHECK(fate_rows, decide_fate);
	ROWS_CHECK(refresher_rows, decide_refresher);
	ROWS_CHECK(cancel_rows, decide_cancel);
	ROWS_CHECK(verdict_rows, decide_verdict);
	return tap_done();
}
