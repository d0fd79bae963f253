/* Tests which standbys a due run of `protect` leaves out, and how pauses are reported. */
#include "ployzctl/client/workload/pacing.h"
#include "tests/lib/inventory.h"
#include "tests/lib/parsed.h"
#include "tests/lib/timetable.h"

#define NOW_S 360000
#define ALL " runs=volume,standby,--all"
#define PROTECT PROTECT_STANDBY ALL

/* Returns the pause that the word `KEY=MS` describes, or NULL. `refused=KEY` makes it a refusal. It
 * lies `ago` seconds back. */
static struct volume_pause *pause_of(const struct words *options, const char *key)
{
	struct volume_pause *pause = word(options, key) ? codec_new(&volume_pause_schema) : NULL;

	if (!pause)
		return NULL;
	pause->took = (uint64_t)word_number(options, key, 0) * 1000;
	pause->refused = streq(word(options, "refused"), key) || streq(key, "backup");
	pause->overran = word(options, "overran");
	if (!word(options, "undated"))
		pause->at =
			time_format((uint64_t)(NOW_S - word_number(options, "ago", 900)) * 1000000);
	return pause;
}

static struct head *head_of(const struct words *options)
{
	struct head *head =
		parsed(&head_schema,
		       "{'namespace':'shop',%s'volumes':[{'name':'data','machine':'a'},"
		       "{'name':'logs','machine':'a'}]}",
		       word(options, "branch") ? "'lineage':{'source':'main','revision':1}," : "");

	for (size_t i = 0; i < head->n_volumes; i++)
		head->volumes[i].standby_pause = pause_of(options, head->volumes[i].name);
	head->volumes[0].backup_pause = pause_of(options, "backup");
	head->volumes[0].pause_budget = (uint64_t)word_number(options, "budget", 0) * 1000;
	return head;
}

/* --- one volume; the second input is the schedule */

static void pace(const struct words *options, const char *const *input, struct strbuf *result)
{
	_cleanup_(timetable_clear) struct timetable timetable =
		timetable_parse(input[1] ?: PROTECT);
	const struct timetable_row *row = map_next(&timetable.rows, NULL)->value;
	_cleanup_(head_freep) struct head *head = head_of(options);
	_cleanup_free_ char *text = pacing_text(row, head, head->volumes);

	put(result, pacing_waits(row, head, head->volumes, NOW_S * 1000000ULL) ? "waits:" : "due:");
	put(result, text);
}

#define SLOW "every 45m instead of every 15m, with a pause of 8.8 s"

static const struct row paces[] = {
	{ "a volume without a known pause", { "" }, "due: every 15m" },
	{ "a volume that is not paused", { "data=0" }, "due: every 15m" },
	{ "a short pause never waits",
	  { "data=3600 ago=1" },
	  "due: every 15m, with a pause of 3.6 s" },
	{ "a long one does", { "data=8800" }, "waits: " SLOW },
	{ "from its beginning", { "data=8800 ago=0" }, "waits: " SLOW },
	{ "until half an interval before its time", { "data=8800 ago=2249" }, "waits: " SLOW },
	{ "and no longer", { "data=8800 ago=2250" }, "due: " SLOW },
	{ "a refresh in the future delays nothing", { "data=8800 ago=-1" }, "due: " SLOW },
	{ "nor does one without a date", { "data=8800 undated" }, "due: " SLOW },
	{ "a larger budget", { "data=8800 budget=9000" }, "due: every 15m, with a pause of 8.8 s" },
	{ "a refusal waits, and was no pause", { "data=40000 refused=data" }, "waits: every 15m" },
	{ "for an hour", { "data=40000 refused=data ago=3149" }, "waits: every 15m" },
	{ "and is then tried again", { "data=40000 refused=data ago=3150" }, "due: every 15m" },
	{ "a long estimate waits 30 times as long",
	  { "data=240000 refused=data ago=6749" },
	  "waits: every 15m" },
	{ "but no longer", { "data=240000 refused=data ago=6750" }, "due: every 15m" },
	{ "a short one no longer than a pause would",
	  { "data=8800 refused=data ago=2250" },
	  "due: every 15m" },
	{ "a refusal after a freeze keeps the budget",
	  { "data=40000 refused=data overran ago=7200" },
	  "waits: every 15m" },
	{ "a refusal does not delay a rare schedule",
	  { "data=40000 refused=data ago=0", PROTECT " every=240" },
	  "due: every 4h" },
	{ "an operator's schedule is never delayed",
	  { "data=8800", "mine" ALL },
	  "due: every 15m, with a pause of 8.8 s" },
};

/* --- problems and notes */

/* Prints each object and text, and the last command of the next step. */
static void report(const struct words *options, const char *const *input, struct strbuf *result)
{
	_cleanup_(timetable_clear) struct timetable timetable = timetable_parse(input[1]);
	_cleanup_(head_freep) struct head *head = head_of(options);
	struct snapshot_head heads[] = { { .head = &(struct head){ .ns = "blog" } },
					 { .head = head } };
	const struct snapshot snapshot = { .heads = heads, .n_heads = ARRAY_SIZE(heads) };
	_cleanup_(problem_list_clear) struct problem_list list = { NULL, 0 };

	pacing_problems(&snapshot, &list);
	pacing_notes(&snapshot, &timetable, &list);
	for (const struct problem *at = list.problems; at < list.problems + list.n_problems; at++) {
		put(result, at->kind);
		put(result, at->object);
		put(result, at->what);
		put(result, strstr(at->next, "`pause_budget") ?: strstr(at->next, "`ployzctl"));
	}
}

#define NOTE(schedule, text, budget)                                                           \
	"pause-long shop schedule " schedule " refreshes the standbys of namespace shop " text \
	" `pause_budget: " budget "`"
#define REFUSAL(volume, copy, took, verb, limit)                                            \
	"pause-refused shop/" volume " volume shop/" volume " gets no new " copy            \
	": its writers would be frozen for about " took ", which is longer than permitted " \
	"`ployzctl " verb " shop` with `--max-pause " limit "`"
#define SLOW_NOTE NOTE(PROTECT_STANDBY, SLOW, "9s")

static const struct row reports[] = {
	{ "no pause is known", { "", PROTECT }, "" },
	{ "a short pause", { "data=3600", PROTECT }, "" },
	{ "a delay is noted", { "data=8800", PROTECT }, SLOW_NOTE },
	{ "once, with the longest pause", { "data=4000 logs=8800", PROTECT }, SLOW_NOTE },
	{ "in either order", { "data=8800 logs=4000", PROTECT }, SLOW_NOTE },
	{ "the proposed budget ends it", { "data=8800 budget=9000", PROTECT }, "" },
	{ "a short interval needs a larger one",
	  { "data=1000", PROTECT " every=1" },
	  NOTE(PROTECT_STANDBY, "every 5m instead of every 1m, with a pause of 1.0 s", "16s") },
	{ "but none that a manifest refuses",
	  { "data=72000 budget=600000", PROTECT " every=1" },
	  NOTE(PROTECT_STANDBY, "every 2m instead of every 1m, with a pause of 72 s", "15m") },
	{ "a long pause is noted without a delay",
	  { "data=8800", PROTECT " every=60" },
	  NOTE(PROTECT_STANDBY, "every 1h, with a pause of 8.8 s", "9s") },
	{ "the namespace's own schedule is named",
	  { "data=8800", PROTECT ";mine runs=volume,standby,shop in=shop" },
	  NOTE("mine", "every 15m, with a pause of 8.8 s", "9s") },
	{ "nothing is noted without a schedule", { "data=8800", "" }, "" },
	{ "or while it is paused", { "data=8800", PROTECT " paused" }, "" },
	{ "or for a branch", { "data=8800 branch", PROTECT }, "" },
	{ "a refused standby is a problem, and no note",
	  { "logs=40000 refused=logs", PROTECT },
	  REFUSAL("logs", "standby", "40 s", "volume standby", "2m") },
	{ "so is a refused backup, also without a schedule",
	  { "data=100 backup=35000", "" },
	  REFUSAL("data", "backup", "35 s", "offsite backup", "1m") },
	{ "of both, the standby is named",
	  { "data=40000 refused=data backup=35000", "" },
	  REFUSAL("data", "standby", "40 s", "volume standby", "2m") },
};

/* --- the turns of volumes data and logs, whose standbys go to machine b */

/* The second input has the copies. Prints the volume because of which each one waits. */
static void take_turns(const struct words *options, const char *const *input, struct strbuf *result)
{
	_cleanup_(timetable_clear) struct timetable timetable = timetable_parse(PROTECT);
	_cleanup_(release_freep) struct release *release = parsed(
		&release_schema,
		"{'namespace':'shop','revision':1,'manifest':{'namespace':'shop','volumes':{"
		"'data':{},'logs':{}},'services':{'db':{'image':'db','mounts':[{'volume':'data',"
		"'target':'/a'}%s{'volume':'logs','target':'/b'}]}}}}",
		word(options, "apart") ? "]},'web':{'image':'web','mounts':[" : ",");
	_cleanup_free_ char *items = xasprintf("data live;logs live;%s", input[1]);
	struct standby_site both[] = {
		{ .ns = "shop", .volume = "data", .machine = "b" },
		{ .ns = "shop",
		  .volume = "logs",
		  .machine = word(options, "unplaced") ? NULL : "b" },
	};
	const struct standby_sites sites = { .items = both, .count = ARRAY_SIZE(both) };
	struct gap rewound = { .after = 1, .before = word_number(options, "rewound", 0) };
	struct scene scene;
	struct inventory *inventory = scene_parse(&scene, items);

	map_put(&inventory->releases, "shop", release);
	for (size_t i = 0; i < sites.count; i++)
		scene.records[i].standby_pause = pause_of(options, both[i].volume);
	scene.records[1].rewound = rewound.before ? &rewound : NULL;
	scene.storage[1].gap =
		(struct gap){ .after = 1, .before = word_number(options, "lost", 0) };
	for (size_t i = 0; i < sites.count && both[i].machine; i++) {
		const struct head_volume *cause =
			standbys_waiting(map_get(&timetable.rows, PROTECT_STANDBY), inventory,
					 &sites, &both[i], NOW_S * 1000000ULL);

		put(result, cause ? cause->name : "due");
	}
	for (size_t i = 0; i < sites.count; i++)
		volume_pause_free(scene.records[i].standby_pause);
	map_clear(&inventory->releases, NULL);
}

#define DATA "data standby on=b gen=9 epoch=8"
#define BOTH DATA ";logs standby on=b gen=9 epoch=8"
#define LONG "data=8800 logs=8800"

static const struct row turns[] = {
	{ "a group waits for its time", { LONG, BOTH }, "data logs" },
	{ "and is then refreshed", { LONG " ago=2700", BOTH }, "due due" },
	{ "one due volume takes the other with it", { "data=8800 logs=100", BOTH }, "due due" },
	{ "so does a new one", { "logs=8800", BOTH }, "due due" },
	{ "but not that of another service", { "data=8800 logs=100 apart", BOTH }, "data due" },
	{ "a missing standby does not wait", { LONG, DATA }, "due due" },
	{ "nor one that goes to another machine",
	  { LONG, DATA ";logs standby on=c gen=9 epoch=8" },
	  "due due" },
	{ "nor one with lost writes", { LONG " lost=9", BOTH }, "due due" },
	{ "nor one from before a restore", { LONG " rewound=9", BOTH }, "due due" },
	{ "one from after it does", { LONG " rewound=8", BOTH }, "data logs" },
	{ "a volume without a machine is left out", { "data=8800 unplaced", DATA }, "data" },
	{ "a refusal delays the group, also without standbys",
	  { "logs=40000 refused=logs", "" },
	  "logs logs" },
	{ "but no other service", { "logs=40000 refused=logs apart", "" }, "due logs" },
	{ "and is tried again", { "logs=40000 refused=logs ago=10800", "" }, "due due" },
};

int main(void)
{
	ROWS_CHECK(paces, pace);
	ROWS_CHECK(reports, report);
	ROWS_CHECK(turns, take_turns);
	return tap_done();
}
