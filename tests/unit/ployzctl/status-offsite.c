/* Tests when `status` reports an off-site backup as overdue. */
#include "lib/model/recovery/offsite.h"
#include "ployzctl/client/diagnosis/diagnosis.h"
#include "tests/lib/parsed.h"

/* All times are minutes since 2026-12-28T00:00:00Z, when the settings were stored. */
#define ORIGIN_S 1798416000LL
#define HOUR 60
#define DAY (24 * HOUR)
#define NIGHTLY "'times':{'cron':'0 2 * * *'}"
#define RUN "run `ployzctl schedule run offsite`"
#define MISSING(due) "the off-site backup that was due at 2026-12-" due ":00Z is missing; "
#define NONE "this cluster has no complete one"
#define LAST "the last complete one is of 2026-12-28T02:00:00Z"

static const struct row {
	const char *name;
	const char *schedule; /* NULL: it was removed */
	int now;
	const char *what, *next; /* the problem, and the start of its step; NULL: none */
	int completed, running;	 /* the last complete backup, and when a run was due; 0: none */
	int since;		 /* when the repository was chosen; negative: there is no record */
} rows[] = {
	/* clang-format off */
	{ .name = "before the first run", NIGHTLY, HOUR },
	{ .name = "a run may start an hour late", NIGHTLY, 3 * HOUR },
	{ .name = "then the first backup is missing", NIGHTLY, 3 * HOUR + 1, MISSING("28T02:00") NONE, RUN },
	{ .name = "a complete backup lasts until the next is late", NIGHTLY, DAY + 3 * HOUR, .completed = 2 * HOUR },
	{ .name = "and no longer", NIGHTLY, DAY + 3 * HOUR + 1, MISSING("29T02:00") LAST, RUN, .completed = 2 * HOUR },
	{ .name = "a typed backup makes up for it", NIGHTLY, DAY + 9 * HOUR, .completed = DAY + 8 * HOUR },
	{ .name = "a long run is no problem", NIGHTLY, 15 * HOUR, .running = 2 * HOUR },
	{ .name = "a later run does not hide a missing one", NIGHTLY, DAY + 2 * HOUR + 5, MISSING("28T02:00") NONE, RUN,
	  .running = DAY + 2 * HOUR },
	{ .name = "a short interval may pass once more", "'times':{'every':'10m'}", 20 },
	{ .name = "but not twice", "'times':{'every':'10m'}", 21, MISSING("28T00:10") NONE, RUN },
	{ .name = "a weekly schedule has a week", "'times':{'cron':'0 2 * * 1'}", 7 * DAY, .completed = 2 * HOUR },
	{ .name = "a paused schedule", NIGHTLY ",'paused':true", DAY, MISSING("28T02:00") NONE,
	  "unless this is a drill, run `ployzctl schedule resume offsite`" },
	{ .name = "without a schedule, a backup lasts a day", NULL, DAY + 3 * HOUR, .completed = 2 * HOUR },
	{ .name = "and must then be typed", NULL, DAY + 3 * HOUR + 1, MISSING("29T02:00") LAST,
	  "run `ployzctl offsite backup`", .completed = 2 * HOUR },
	{ .name = "a new repository waits for its first run", NIGHTLY, 4 * DAY, .since = 3 * DAY + 5 * HOUR },
	{ .name = "a record that has expired hides nothing", NIGHTLY, 100 * DAY, MISSING("28T02:00") NONE, RUN, .since = -1 },
	/* clang-format on */
};

static int64_t seconds(int minutes)
{
	return ORIGIN_S + (int64_t)minutes * 60;
}

static void check(const struct row *row, struct status *status)
{
	_cleanup_(problem_list_clear) struct problem_list problems = { NULL, 0 };
	_cleanup_(schedule_record_freep) struct schedule_record *schedule =
		row->schedule ? parsed(&schedule_record_schema,
				       "{'name':'offsite','id':'s','command':['offsite'],%s}",
				       row->schedule)
			      : NULL;
	struct schedule_run run = { .outcome = RUN_RUNNING, .due_s = seconds(row->running) };
	struct schedule_state runs = { .id = "s", .runs = &run, .n_runs = row->running != 0 };
	struct timetable_row entry = { .name = OFFSITE_SCHEDULE,
				       .stored = schedule,
				       .state = &runs };
	struct offsite_state state = { .since_s = seconds(row->since),
				       .completed_s =
					       row->completed ? seconds(row->completed) : 0 };

	status->offsite = row->since < 0 ? NULL : &state;
	status->now_usec = (uint64_t)seconds(row->now) * 1000000;
	map_put(&status->timetable.rows, OFFSITE_SCHEDULE, &entry);
	status_offsite_problems(status, &problems);
	map_clear_borrowed(&status->timetable.rows);
	status->offsite = NULL;
	if (is(problems.n_problems ? problems.problems[0].what : NULL, row->what, row->name) &&
	    row->next)
		ok(str_starts(problems.problems[0].next, row->next), "%s", row->next);
}

/* No backup is complete while a service writes to a host path. `saved` is the last one of the rest.
 */
static void check_outside(struct status *status, int saved, const char *expected, const char *name)
{
	_cleanup_(problem_list_clear) struct problem_list problems = {};
	_cleanup_(strbuf_clear) struct strbuf kinds = STRBUF_INIT;
	_cleanup_(head_freep) struct head *head = codec_new(&head_schema);
	_cleanup_(manifest_freep) struct manifest *manifest =
		parsed(&manifest_schema, "{'namespace':'shop','services':{'db':{'image':'x',"
					 "'mounts':[{'bind':'/srv/db','target':'/v'}]}}}");
	struct offsite_saved parts[] = { { .ns = "shop", .at_s = seconds(saved) },
					 { .ns = "removed", .at_s = seconds(0) } };
	struct offsite_state state = { .since_s = seconds(0), .saved = parts, .n_saved = 2 };
	struct snapshot snapshot = { .heads = &(struct snapshot_head){ .head = head },
				     .n_heads = 1 };
	struct release release = { .manifest = manifest };
	struct status with = *status;

	head->ns = xstrdup("shop");
	*array_add(head->services, head->n_services) =
		(struct head_service){ .name = xstrdup("db") };
	with.snapshot = &snapshot;
	with.offsite = &state;
	with.now_usec = (uint64_t)seconds(5 * DAY) * 1000000;
	map_put(&with.workload.releases, "shop", &release);
	status_offsite_problems(&with, &problems);
	map_clear_borrowed(&with.workload.releases);
	for (size_t i = 0; i < problems.n_problems; i++)
		strbuf_printf(&kinds, "%s%s", i ? " " : "", problems.problems[i].kind);
	is(kinds.text, expected, name);
}

int main(void)
{
	_cleanup_(secret_freep) struct secret *settings =
		parsed(&secret_schema, "{'namespace':'system','name':'" OFFSITE_SECRET "','last':1,"
				       "'versions':[{'version':1,'sealed':'a','since':"
				       "'2026-12-28T00:00:00.000Z'}]}");
	_cleanup_free_ char *subject = secret_subject(SYSTEM_NAMESPACE, OFFSITE_SECRET);
	struct records records = { 0 };
	struct status status = { .records = &records, .snapshot = &(struct snapshot){} };

	check(&(struct row){ .name = "without settings, nothing is due", NIGHTLY, DAY }, &status);
	map_put(&status.keyring.secrets, subject, settings);
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		check(&rows[i], &status);
	check_outside(&status, 4 * DAY + 2 * HOUR, "offsite-lacks-data",
		      "a backup without a host path is not overdue");
	check_outside(&status, 2 * HOUR, "offsite-lacks-data offsite-overdue",
		      "  unless the rest is missing too");
	status.offsite_error = "no answer";
	check(&(struct row){ .name = "a record that cannot be read",
			     NIGHTLY,
			     DAY,
			     "cannot check the off-site backups: no answer" },
	      &status);
	map_clear_borrowed(&status.keyring.secrets);
	return tap_done();
}
