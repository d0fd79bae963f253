/* Tests when a site is down or has too many errors, and which problems are folded under which. */
#include "ployzctl/client/diagnosis/diagnosis.h"
#include "ployzctl/client/diagnosis/traffic.h"

#include "tests/lib/timetable.h"

#define NOW "2026-01-01T00:10:00.000Z"

static char *with_double_quotes(const char *text)
{
	char *copy = xstrdup(text);

	for (char *c = copy; (c = strchr(c, '\''));)
		*c = '"';
	return copy;
}

static void *decode(const struct codec_schema *schema, const char *text)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *json = with_double_quotes(text);
	void *object = NULL;

	if (codec_parse(schema, json, strlen(json), CODEC_LENIENT, &object, &failure) < 0) {
		printf("Bail out! %s: %s %s\n", text, failure.path, failure.message);
		exit(1);
	}
	return object;
}

/* --- sites and causes */

#define FULL(user, device) \
	"{'kind':'disk-full','object':'" user "','what':'" user "','device':'" device "'}"
#define FILLING "{'kind':'disk-full','object':'a','what':'a','device':'1','advisory':true}"

/* m1 is the gateway. On m2, `web` has the route a.test, and `db` has a port and a volume. */
static const struct site {
	const char *name;
	const char *expected; /* the kinds; `*` marks the cause of a group, and `|` its end */
	const char *reported; /* the problems of agentd on m2 */
	const char *since;    /* of web's state; NULL: long ago */
	int64_t error_age_ms; /* 45 of 45 requests have failed; 0: none */
	bool web_down, db_down, dead, held, paused, no_replicas, redirect, proxy_down, loops;
	bool overloaded, falls_back; /* its probe times out; the gateway uses it */
	int64_t response_ms;	     /* of 45 requests that were answered; 0: none */
	const char *next; /* the beginning of the last problem's step; NULL: not checked */
	bool is_expected; /* the last problem sends no alert */
} rows[] = {
	{ .name = "a healthy site", .expected = "" },
	{ "an instance that is not ready", "site-down *instance-not-ready |", .web_down = true },
	{ "the gateway falls back to it", "*instance-not-ready |", .web_down = true,
	  .overloaded = true, .falls_back = true, .response_ms = 4000,
	  .next = "the service answers, but too slowly; run `ployzctl scale shop/web=2`" },
	{ "quick answers show no overload", "*instance-not-ready |", .web_down = true,
	  .overloaded = true, .falls_back = true, .response_ms = 5, .next = "run `ployzctl logs" },
	{ "it fails the requests", "site-errors *instance-not-ready |", .web_down = true,
	  .overloaded = true, .falls_back = true, .error_age_ms = 1, .next = "run `ployzctl logs" },
	{ "an older gateway does not fall back", "site-down *instance-not-ready |",
	  .web_down = true, .overloaded = true },
	{ "a dead machine",
	  "site-down site-errors *machine-unreachable instance-not-ready instance-not-ready |",
	  .dead = true, .error_age_ms = 1 },
	{ "a redirect needs no instance", "*instance-not-ready |", .web_down = true,
	  .redirect = true },
	{ "a maintenance page", "*routes-paused | *instance-not-ready |", .web_down = true,
	  .paused = true, .error_age_ms = 1 },
	{ "a deploy holds requests", "*instance-not-ready |", .held = true,
	  .since = "2026-01-01T00:09:50.000Z", .is_expected = true },
	{ "but not for ever", "site-down *instance-not-ready |", .held = true },
	{ "no replicas, and no visitors", "", .no_replicas = true },
	{ "no replicas for visitors", "*site-down site-errors |", .no_replicas = true,
	  .error_age_ms = 1 },
	{ "a silent HAProxy", "*site-down |", .proxy_down = true },
	{ "errors of ready instances", "*site-errors |", .error_age_ms = 9000 },
	{ "errors before a restart", "", .error_age_ms = 9000,
	  .since = "2026-01-01T00:09:55.000Z" },
	{ "errors before the gateway has applied it", "", .error_age_ms = 3001,
	  .since = "2026-01-01T00:09:55.000Z" },
	{ "errors as soon as it has", "*site-errors |", .error_age_ms = 3000,
	  .since = "2026-01-01T00:09:55.000Z" },
	{ "errors after it", "*site-errors |", .error_age_ms = 1000,
	  .since = "2026-01-01T00:09:55.000Z" },
	{ "a crash loop repairs nothing", "site-errors *instance-restarting |",
	  .error_age_ms = 9000, .since = "2026-01-01T00:09:55.000Z", .loops = true },
	{ "errors without the database", "site-errors *instance-not-ready |", .error_age_ms = 1,
	  .db_down = true },
	{ "one disk with two users", "*disk-full disk-full |",
	  .reported = FULL("a", "1") "," FULL("b", "1") },
	{ "two disks are two causes with one step", "*disk-full *disk-full |",
	  .reported = FULL("a", "1") "," FULL("b", "2") },
	{ "a full disk stops the database", "site-errors *disk-full instance-not-ready |",
	  FULL("a", "1"), .db_down = true, .error_age_ms = 1 },
	{ "one with room is no cause", "site-down *instance-not-ready | *disk-full |", FILLING,
	  .web_down = true },
	{ "nor is one that has filled later", "site-down *instance-not-ready | *disk-full |",
	  "{'kind':'disk-full','what':'a','since':'" NOW "'}", .web_down = true },
	{ "a damaged store has the first command",
	  "*site-down | *store-damaged | *instance-not-ready |",
	  "{'kind':'store-damaged','what':'a'}", .web_down = true },
};

static struct head *head_of(const struct site *row)
{
	_cleanup_free_ char *text = xasprintf(
		"{'namespace':'shop','revision':1,%s'volumes':[{'name':'data','machine':'m2'}],"
		"'routes':[{'key':'a.test/','host':'a.test','service':'web','port':'http'%s}],"
		"'services':[{'name':'web','ports':{'http':{'port':1}},'slots':[%s]},"
		"{'name':'db','ports':{'sql':{'port':1}},'slots':[{'slot':0,'instance':'d','"
		"machine':'m2'}]}]}",
		row->held ? "'open':{'deploy':'d2','epoch':1,'machine':'m1'}," : "",
		row->redirect ? ",'options':{'redirect':'https://b.test'}" : "",
		row->no_replicas ? "" : "{'slot':0,'instance':'w','machine':'m2'}");

	return decode(&head_schema, text);
}

static struct route_list *routes_of(const struct site *row)
{
	struct route_list *list = codec_new(&route_list_schema);
	struct route_view *view = array_add(list->routes, list->n_routes);

	list->proxy_error = row->proxy_down ? xstrdup("silent") : NULL;
	*view = (struct route_view){ .key = xstrdup("a.test/"),
				     .ns = xstrdup("shop"),
				     .paused = row->paused,
				     .recent_errors = row->error_age_ms > 0 };
	if ((!row->web_down || row->falls_back) && !row->dead && !row->no_replicas)
		array_add(view->servers, view->n_servers)->state =
			row->held ? ROUTE_SERVER_HELD : ROUTE_SERVER_READY;
	return list;
}

static json_t *answer_of(const struct site *row)
{
	_cleanup_free_ char *text = xasprintf("{'problems':[%s]}", row->reported ?: "");
	_cleanup_free_ char *json = with_double_quotes(text);

	return row->dead ? NULL : json_loads(json, 0, NULL);
}

static void check(const struct site *row, struct status *status)
{
	_cleanup_(problem_list_freep) struct problem_list *problems = NULL;
	_cleanup_(strbuf_clear) struct strbuf text = STRBUF_INIT;
	_cleanup_(groups_clear) struct problem_groups groups = {};
	const struct problem errors = { .kind = (char *)"site-errors",
					.object = (char *)"shop/a.test/" };

	time_parse(NOW, &status->now_usec);
	problems = status_problems(status);
	groups = groups_make(problems, NULL);
	for (const struct problem_group *group = groups.items; group < groups.items + groups.count;
	     group++) {
		for (size_t i = 0; i < group->count; i++)
			strbuf_printf(&text, "%s%s%s", text.size ? " " : "",
				      group->members[i].problem->cause ? "" : "*",
				      group->members[i].problem->kind);
		strbuf_puts(&text, " |");
	}
	is(text.text ?: "", row->expected, row->name);
	ok(status_hides(&errors, status) == (row->error_age_ms || row->proxy_down),
	   "%s: errors end only with good answers", row->name);
	if (row->next)
		ok(problems->n_problems &&
			   str_starts(problems->problems[problems->n_problems - 1].next, row->next),
		   "%s: the next step", row->name);
	if (problems->n_problems)
		ok(status_expects(status, &problems->problems[problems->n_problems - 1]) ==
			   row->is_expected,
		   "%s: alert", row->name);
}

static void test_row(const struct site *row)
{
	char m1[] = "m1", m2[] = "m2", long_ago[] = "2026-01-01T00:00:00.000Z";
	_cleanup_(head_freep) struct head *head = head_of(row);
	_cleanup_(route_list_freep) struct route_list *routes = routes_of(row);
	_cleanup_(traffic_freep) struct traffic *traffic = decode(
		&traffic_schema,
		"{'recorded_ms':300000,'step_ms':30000,'ports':[{'namespace':'shop','service':'web'"
		",'port':'http','steps':[{'age_ms':0,'requests':45,'errors':45}]}]}");
	_cleanup_(manifest_freep) struct manifest *manifest = decode(
		&manifest_schema, "{'namespace':'shop','volumes':{'data':{}},'services':{'db':{'"
				  "image':'db','mounts':[{'volume':'data','target':'/data'}]}}}");
	struct release release = { .manifest = manifest };
	_cleanup_json_ json_t *agentd = answer_of(row);
	_cleanup_json_ json_t *dnsd = answer_of(&(struct site){ .dead = row->dead });
	struct instance both[] = {
		{ .id = (char *)"w",
		  .state = row->web_down ? INSTANCE_UNREADY : INSTANCE_READY,
		  .unhealthy = row->overloaded,
		  .reason = row->overloaded ? (char *)"no answer within 3 s" : NULL,
		  .cause = row->overloaded ? (char *)INSTANCE_TIMED_OUT : NULL,
		  .since = (char *)row->since ?: long_ago,
		  .recent_exits = row->loops ? INSTANCE_LOOP_EXITS : 0 },
		{ .id = (char *)"d",
		  .state = row->db_down ? INSTANCE_UNREADY : INSTANCE_READY,
		  .since = long_ago },
	};
	struct instances facts = { .machine = m2, .instances = both, .n_instances = 2 };
	struct member *member = &(struct member){ .id = m2, .life_cycle = MACHINE_ACTIVE };
	const struct snapshot snapshot = { .heads = &(struct snapshot_head){ .head = head },
					   .n_heads = 1,
					   .members = &member,
					   .n_members = 1,
					   .instances = &(struct snapshot_facts){ .list = &facts },
					   .n_instances = 1 };
	struct response response = { .machine = m2,
				     .contact = row->dead ? CONTACT_SILENT : CONTACT_FACTS };
	struct observed observed[] = {
		{ .machine = m2, .daemon = (char *)"agentd", .answer = agentd },
		{ .machine = m2, .daemon = (char *)"dnsd", .answer = dnsd },
	};
	struct status status = {
		.ctl = &(struct ployzctl){ .machine = m1, .local = m1 },
		.snapshot = &snapshot,
		.observed = observed,
		.n_observed = ARRAY_SIZE(observed),
		.routes = &(struct observed_routes){ m1, routes },
		.n_routes = 1,
		.traffic = { .items = &(struct machine_answer){ .value = traffic },
			     .count = row->error_age_ms || row->response_ms },
		.workload = { .snapshot = &snapshot, .responses = &response, .n_responses = 1 },
	};

	traffic->ports[0].error_age_ms = row->error_age_ms;
	if (row->response_ms)
		traffic->ports[0].steps[0] =
			(struct traffic_step){ .requests = 45, .total_ms = 45 * row->response_ms };
	if (row->held)
		both[0].state = INSTANCE_STOPPED;
	map_put(&status.workload.releases, "shop", &release);
	check(row, &status);
	map_clear(&status.workload.releases, NULL);
}

/* --- a refused pause */

#define REFUSED "{'took':'40s','refused':true}"
#define ALL "all runs=volume,standby,--all"
#define OWN "own runs=volume,standby,shop/data in=shop"
#define BACKUP OFFSITE_SCHEDULE " runs=offsite,backup"

/* Volume shop/data has the problem pause-refused, and these further members. */
static const struct refusal {
	const char *name, *members, *schedules, *kind, *object;
	bool follows;
} refusals[] = {
	{ "the volume's stale standby", "'standby_pause':" REFUSED, "", "standby-stale",
	  "shop/data", true },
	{ "not that of another volume", "'standby_pause':" REFUSED, "", "standby-stale",
	  "shop/logs", false },
	{ "or namespace", "'standby_pause':" REFUSED, "", "standby-stale", "blog/data", false },
	{ "the schedule of all standbys", "'standby_pause':" REFUSED, ALL, "schedule-failed", "all",
	  true },
	{ "the volume's own schedule", "'standby_pause':" REFUSED, OWN, "schedule-failed", "own",
	  true },
	{ "not that of another volume", "'standby_pause':" REFUSED,
	  "other runs=volume,standby,shop/logs in=shop", "schedule-failed", "other", false },
	{ "nor an unknown one", "'standby_pause':" REFUSED, "", "schedule-failed", "all", false },
	{ "nor that of the backups", "'standby_pause':" REFUSED, BACKUP, "schedule-failed",
	  OFFSITE_SCHEDULE, false },
	{ "unless a backup was refused", "'backup_pause':" REFUSED, BACKUP, "schedule-failed",
	  OFFSITE_SCHEDULE, true },
	{ "which fails no refresh", "'standby_pause':{'took':'1s'},'backup_pause':" REFUSED, ALL,
	  "schedule-failed", "all", false },
};

static void test_refusal(const struct refusal *row)
{
	_cleanup_free_ char *text = xasprintf(
		"{'namespace':'shop','volumes':[{'name':'data','machine':'m1',%s}]}", row->members);
	_cleanup_free_ char *found =
		xasprintf("{'problems':[{'kind':'%s','object':'%s','what':'effect'},"
			  "{'kind':'pause-refused','object':'shop/data','what':'cause'}]}",
			  row->kind, row->object);
	_cleanup_(head_freep) struct head *head = decode(&head_schema, text);
	_cleanup_(problem_list_freep) struct problem_list *list =
		decode(&problem_list_schema, found);
	struct snapshot_head heads[] = { { .head = &(struct head){ .ns = "blog" } },
					 { .head = head } };
	const struct snapshot snapshot = { .heads = heads, .n_heads = ARRAY_SIZE(heads) };
	struct status status = { .ctl = &(struct ployzctl){ .machine = "m1", .local = "m1" },
				 .snapshot = &snapshot,
				 .timetable = timetable_parse(row->schedules) };
	const struct problem *effect = NULL, *cause = NULL;

	causes_find(&status, list);
	effect = &list->problems[!streq(list->problems[0].what, "effect")];
	cause = &list->problems[effect == list->problems];
	ok((effect->cause && streq(effect->cause->kind, cause->kind)) == row->follows,
	   "a refused pause explains: %s", row->name);
	timetable_clear(&status.timetable);
}

/* --- a dead machine */

static void test_failed_schedule(const char *schedule, bool follows)
{
	_cleanup_free_ char *found =
		xasprintf("{'problems':[{'kind':'schedule-failed','object':'%s','what':'effect'},"
			  "{'kind':'machine-unreachable','object':'m2','what':'cause'}]}",
			  schedule);
	_cleanup_(problem_list_freep) struct problem_list *list =
		decode(&problem_list_schema, found);
	const struct status status = { .ctl = &(struct ployzctl){ .machine = "m1", .local = "m1" },
				       .snapshot = &(struct snapshot){} };

	causes_find(&status, list);
	ok((list->problems[0].cause != nullptr) == follows, "a dead machine %s the failure of %s",
	   follows ? "explains" : "does not explain", schedule);
}

int main(void)
{
	test_failed_schedule(PROTECT_HEAL, true);
	test_failed_schedule("report", false);
	for (size_t i = 0; i < ARRAY_SIZE(refusals); i++)
		test_refusal(&refusals[i]);
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		test_row(&rows[i]);
	return tap_done();
}
