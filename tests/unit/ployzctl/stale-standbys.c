/* Tests which standbys are reported because their schedule does not refresh them. */
#include "ployzctl/client/diagnosis/diagnosis.h"
#include "ployzctl/client/workload/coverage.h"
#include "tests/tap.h"

#define NOW_S 36000
#define FRESH_S (NOW_S - 700)
#define OLD_S (NOW_S - 1300)
#define STANDBY(words) "'command':['volume','standby'," words "]"
#define ALL STANDBY("'shop'")
#define PAUSED ",'paused':true"
#define LATE "should have refreshed it"

/* Service db mounts volumes data and logs on m1, and their standbys are on m2. The schedules are
 * due every 10 minutes. */
static const struct row {
	const char *name, *schedules[2];
	int64_t taken_s[2]; /* 0: the volume has no standby */
	/* LONG_PAUSE: volume data needs three intervals; DELAYED: and the schedule is `protect`'s.
	 */
	enum { PLAIN, SILENT, DOWN, LONG_PAUSE, DELAYED } state;
	const char *objects, *reason;
} rows[] = {
	{ "a late run still has time", { ALL }, { FRESH_S, FRESH_S }, PLAIN, "", NULL },
	{ "no schedule", { NULL }, { OLD_S, OLD_S }, PLAIN, "", NULL },
	{ "a volume is not refreshed", { ALL }, { FRESH_S, OLD_S }, PLAIN, "shop/logs", LATE },
	{ "or has never got a standby", { ALL }, { FRESH_S, 0 }, PLAIN, "shop/logs", "is missing" },
	{ "a new schedule",
	  { ALL ",'at':'1970-01-01T09:59:00.000Z'" },
	  { OLD_S, 0 },
	  PLAIN,
	  "",
	  NULL },
	{ "a pause", { ALL PAUSED }, { NOW_S, NOW_S }, PLAIN, "shop/data shop/logs", "is paused" },
	{ "beside a schedule that runs", { ALL PAUSED, ALL }, { NOW_S, NOW_S }, PLAIN, "", NULL },
	{ "without services", { ALL PAUSED }, { OLD_S, OLD_S }, DOWN, "", NULL },
	{ "a silent machine", { ALL }, { 0, 0 }, SILENT, "", NULL },
	{ "a delayed refresh has as much time after its longer interval",
	  { ALL },
	  { FRESH_S - 1200, FRESH_S },
	  DELAYED,
	  "",
	  NULL },
	{ "and no more", { ALL }, { OLD_S - 1200, FRESH_S }, DELAYED, "shop/data", LATE },
	{ "a missing standby has no delay",
	  { ALL },
	  { 0, FRESH_S },
	  DELAYED,
	  "shop/data",
	  "is missing" },
	{ "nor has an operator's schedule",
	  { ALL },
	  { OLD_S, FRESH_S },
	  LONG_PAUSE,
	  "shop/data",
	  LATE },
	{ "a part of the group",
	  { STANDBY("'shop/data'") },
	  { NOW_S, NOW_S },
	  PLAIN,
	  "shop/logs",
	  "leaves it out" },
	{ "a schedule for each",
	  { STANDBY("'shop/data'"), STANDBY("'--on=m2','shop/logs'") },
	  { NOW_S, NOW_S },
	  PLAIN,
	  "",
	  NULL },
	{ "another machine",
	  { STANDBY("'shop','--on','m3'") },
	  { NOW_S, NOW_S },
	  PLAIN,
	  "shop/data shop/logs",
	  LATE },
};

/* Takes ownership of `text`, in which ' stands for ". */
static void *parse(const struct codec_schema *schema, char *text)
{
	_cleanup_free_ char *json = text;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	void *object = NULL;

	for (char *quote = json; (quote = strchr(quote, '\''));)
		*quote = '"';
	if (codec_parse(schema, json, strlen(json), CODEC_LENIENT, &object, &failure) < 0)
		tap_show(failure.message, json);
	assert(object);
	return object;
}

static void add_schedule(struct timetable *timetable, const char *name, const char *text)
{
	struct timetable_row *row = xcalloc(1, sizeof(*row));

	row->name = xstrdup(name);
	row->stored =
		parse(&schedule_record_schema,
		      xasprintf("{'name':'%s','times':{'every':'10m'},'namespaces':['shop'],%s}",
				row->name, text));
	map_put(&timetable->rows, row->name, row);
}

static void add_standby(struct workload *workload, const char *volume, int64_t taken_s)
{
	_cleanup_free_ char *taken = time_format((uint64_t)taken_s * 1000000);
	struct standby *standby = array_add(workload->standbys, workload->n_standbys);

	standby->machine = xstrdup("m2");
	standby->copy =
		parse(&volume_copy_schema,
		      xasprintf("{'namespace':'shop','volume':'%s','generation':3,'state':'kept',"
				"'capture':{'kind':'standby','name':'standby','taken':'%s'}}",
				volume, taken));
}

static void check(const struct row *row)
{
	static const char volumes[] = "{'name':'data','machine':'m1','standbys':['m2']},"
				      "{'name':'logs','machine':'m1','standbys':['m2']}";
	static const char release[] =
		"{'namespace':'shop','revision':1,'manifest':{'namespace':'shop',"
		"'volumes':{'data':{},'logs':{}},'services':{'db':{'image':'db','mounts':["
		"{'volume':'data','target':'/a'},{'volume':'logs','target':'/b'}]}}}}";
	_cleanup_(head_freep) struct head *head =
		parse(&head_schema, xasprintf("{'namespace':'shop','services':[%s],'volumes':[%s]}",
					      row->state == DOWN ? "" : "{'name':'db'}", volumes));
	struct member records[] = { { .id = (char *)"m1" },
				    { .id = (char *)"m2" },
				    { .id = (char *)"m3" } };
	struct member *members[] = { &records[0], &records[1], &records[2] };
	const char *names[] = { row->state == DELAYED ? PROTECT_STANDBY : "s0", "s1" };
	struct snapshot_head at = { .head = head };
	const struct snapshot snapshot = {
		.heads = &at, .n_heads = 1, .members = members, .n_members = ARRAY_SIZE(members)
	};
	_cleanup_(status_clear) struct status status = { .snapshot = &snapshot,
							 .now_usec = NOW_S * 1000000ULL };
	_cleanup_(problem_list_clear) struct problem_list problems = { NULL, 0 };
	_cleanup_(strbuf_clear) struct strbuf objects = STRBUF_INIT;

	if (row->state >= LONG_PAUSE)
		head->volumes[0].standby_pause =
			parse(&volume_pause_schema, xstrdup("{'took':'7s'}"));
	map_put(&status.workload.releases, "shop", parse(&release_schema, xstrdup(release)));
	for (size_t i = 0; i < 2; i++) {
		*array_add(status.workload.responses,
			   status.workload.n_responses) = (struct response){
			.machine = xstrdup(records[i].id),
			.contact = i && row->state == SILENT ? CONTACT_SILENT : CONTACT_FACTS,
		};
		if (row->schedules[i])
			add_schedule(&status.timetable, names[i], row->schedules[i]);
		if (row->taken_s[i])
			add_standby(&status.workload, head->volumes[i].name, row->taken_s[i]);
	}
	status_schedule_problems(&status, &problems);
	for (size_t i = 0; i < problems.n_problems; i++) {
		const struct problem *problem = &problems.problems[i];

		if (problem_kind_of(problem) != PROBLEM_STANDBY_STALE)
			continue;
		strbuf_printf(&objects, "%s%s", objects.size ? " " : "", problem->object);
		ok(row->reason && strstr(problem->what, row->reason), "%s", problem->what);
	}
	is(objects.text ?: "", row->objects, row->name);
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		check(&rows[i]);
	return tap_done();
}
