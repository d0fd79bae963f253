/* Tests the verdicts of `deploy --watch` on timelines of a namespace with one route and replica. */
#include "ployzctl/app/project/watch.h"

#include "tests/tap.h"

#define SAMPLE_S (TRAFFIC_SAMPLE_MS / 1000)

/* A timeline has one character for each 5 s, and its last one is repeated.
 *
 *   errors   .  none      e  one error      1 to 9  tenths of the requests      X  all
 *            -  there are no requests
 *   events   .  none      r  the replica restarts      u  it is unready      g  it has failed
 *            ?  its machine is silent      s  one gateway is silent      S  both are
 *            o  a deploy is open      c  one has committed      n  the store is unreadable */
struct timeline {
	const char *errors, *events;
	int64_t delay_s; /* nothing happens before this time */
};
static const struct row {
	const char *name;
	enum watch_verdict verdict;
	int64_t end_s;
	struct timeline after, before; /* `before` ends at 300 s */
	int64_t watch_s;	       /* 0: 60 */
	int64_t rate;		       /* requests in 5 s; 0: 100 */
	int64_t age_s;		       /* of the replaced revision; 0: an hour */
	int64_t counted;	       /* the expected requests; 0: not checked */
	int max_errors, usual_permille;
	bool first, worker, tcp;
	bool abandoned; /* the errors are abandoned requests */
	bool repairs;	/* a rollback would bring back a failure */
} rows[] = {
	/* clang-format off */
	{ "no errors", WATCH_GOOD, 60, .counted = 1200 },
	{ "a stray error", WATCH_GOOD, 60, .after = { .errors = "..e." } },
	{ "errors at the limit", WATCH_GOOD, 60, .after = { .errors = "1" } },
	{ "errors above it", WATCH_REGRESSED, 25, .after = { .errors = "2" } },
	{ "errors in a short watch", WATCH_REGRESSED, 20, .after = { .errors = "X" }, .watch_s = 10 },
	{ "a burst at the start", WATCH_GOOD, 120, .after = { .errors = "XX." }, .watch_s = 120 },
	{ "a later burst", WATCH_GOOD, 120, .after = { .errors = "....XX." }, .watch_s = 120 },
	{ "a burst that exceeds the limit", WATCH_GOOD, 60, .after = { .errors = "XX." } },
	{ "a burst at the end", WATCH_GOOD, 80, .after = { .errors = "X.", .delay_s = 55 } },
	{ "errors that begin at the end", WATCH_REGRESSED, 80, .after = { .errors = "X", .delay_s = 55 } },
	{ "errors, and then no requests", WATCH_REGRESSED, 90, .after = { .errors = "X-" } },
	{ "the pages hang", WATCH_REGRESSED, 30, .after = { .errors = "9" }, .abandoned = true },
	{ "the only visitors close their tabs", WATCH_TOO_FEW, 90, .after = { .errors = "X-" }, .abandoned = true },
	{ "the usual long polls", WATCH_GOOD, 60, .after = { .errors = "4" }, .before = { .errors = "3" }, .abandoned = true,
	  .usual_permille = 300 },
	{ "long polls in a first deploy", WATCH_GOOD, 60, .after = { .errors = "3" }, .first = true, .abandoned = true, .usual_permille = 250 },
	{ "the pages hang in a short watch", WATCH_REGRESSED, 30, .after = { .errors = "X" }, .abandoned = true, .watch_s = 10 },
	{ "most visitors leave, as before", WATCH_NO_WORSE, 60, .after = { .errors = "8" }, .before = { .errors = "7" }, .abandoned = true,
	  .usual_permille = 700 },
	{ "bursts that return", WATCH_REGRESSED, 55, .after = { .errors = "X....X....X." } },
	{ "a tcp route", WATCH_UNMEASURED, 60, .tcp = true },
	{ "a higher limit", WATCH_GOOD, 60, .after = { .errors = "4" }, .max_errors = 50 },
	{ "a lower limit", WATCH_REGRESSED, 25, .after = { .errors = "1" }, .max_errors = 2 },
	{ "no limit", WATCH_GOOD, 60, .after = { .errors = "X" }, .max_errors = ROUTE_ERRORS_OFF },

	{ "few requests", WATCH_TOO_FEW, 60, .rate = 1 },
	{ "few requests that all fail", WATCH_REGRESSED, 50, .after = { .errors = "X" }, .rate = 1 },
	{ "few errors above the limit", WATCH_TOO_FEW, 60, .after = { .errors = "e.e.e.e." }, .rate = 2 },

	{ "it failed before", WATCH_NO_WORSE, 60, .after = { .errors = "X" }, .before = { .errors = "X" } },
	{ "it fails a little more", WATCH_NO_WORSE, 60, .after = { .errors = "4" }, .before = { .errors = "3" } },
	{ "it fails much more", WATCH_REGRESSED, 25, .after = { .errors = "X" }, .before = { .errors = "6" } },
	{ "a rise that may be chance", WATCH_TOO_FEW, 10, .after = { .errors = "6" }, .before = { .errors = "3" },
	  .rate = 10, .watch_s = 10 },
	{ "it is repaired", WATCH_GOOD, 60, .before = { .errors = "X" } },
	{ "it had just begun to fail", WATCH_NO_WORSE, 60, .after = { .errors = "X" },
	  .before = { .errors = "X", .delay_s = 285 } },
	{ "an older revision failed", WATCH_REGRESSED, 25, .after = { .errors = "2" },
	  .before = { .errors = "XXXXXXXXXX.", .delay_s = 220 }, .age_s = 30 },
	{ "a good first deploy", WATCH_GOOD, 60, .first = true },
	{ "a bad first deploy", WATCH_REGRESSED, 25, .after = { .errors = "X" }, .first = true },

	{ "a watch longer than the history", WATCH_GOOD, 3600, .watch_s = 3600, .counted = 72000 },
	{ "a failure late in it", WATCH_REGRESSED, 3025, .after = { .errors = "X", .delay_s = 3000 }, .watch_s = 3600 },

	{ "a silent gateway", WATCH_UNKNOWN, 60, .after = { .events = "s" } },
	{ "it answers again", WATCH_GOOD, 60, .after = { .events = "SSS." }, .counted = 1200 },
	{ "the other one has errors", WATCH_REGRESSED, 25, .after = { .errors = "X", .events = "s" } },
	{ "both are silent", WATCH_UNKNOWN, 60, .after = { .errors = "X", .events = "S" } },
	{ "both were silent before", WATCH_UNKNOWN, 60, .after = { .errors = "X" }, .before = { .events = "S" } },
	{ "a machine dies", WATCH_UNKNOWN, 25, .after = { .errors = "X", .events = "....?" } },
	{ "it misses one sample", WATCH_GOOD, 60, .after = { .events = "..?." } },
	{ "with a burst of errors", WATCH_UNKNOWN, 60, .after = { .errors = "..XX.", .events = "..?." } },
	{ "a dead site is back, with errors", WATCH_REGRESSED, 25, .after = { .errors = "X" }, .before = { .events = "g" }, .repairs = true },
	{ "the errors end, and a replica fails", WATCH_REGRESSED, 10, .after = { .events = "..g" }, .before = { .errors = "X" }, .repairs = true },
	{ "it was silent before", WATCH_UNKNOWN, 60, .after = { .events = "?" }, .before = { .events = "?" } },
	{ "no store", WATCH_UNKNOWN, 60, .after = { .errors = "X", .events = ".n" } },

	{ "a worker runs", WATCH_GOOD, 60, .worker = true },
	{ "it restarts once", WATCH_GOOD, 60, .after = { .events = ".ru." }, .worker = true },
	{ "it has restarted in the switch", WATCH_GOOD, 60, .after = { .events = "r.r." }, .worker = true },
	{ "it crashes", WATCH_REGRESSED, 15, .after = { .events = ".r.r." }, .worker = true },
	{ "it crashed before", WATCH_NO_WORSE, 60, .after = { .events = "r" }, .before = { .events = "r" }, .worker = true },
	{ "it was unknown before", WATCH_UNKNOWN, 60, .after = { .events = "r" }, .before = { .events = "?" }, .worker = true },
	{ "it stays unready", WATCH_REGRESSED, 35, .after = { .events = "..u" }, .worker = true },
	{ "it is unready at the end", WATCH_UNKNOWN, 60, .after = { .events = "u", .delay_s = 55 }, .worker = true },
	{ "it fails", WATCH_REGRESSED, 5, .after = { .events = ".g" }, .worker = true },

	{ "another commit", WATCH_SUPERSEDED, 25, .after = { .errors = "X", .events = ".....c" } },
	{ "errors of another deploy", WATCH_GOOD, 60, .after = { .errors = "..XXXXXX.", .events = "..ooooooo." } },
	{ "it is open at the end", WATCH_UNKNOWN, 60, .after = { .events = "..o" } },
	/* clang-format on */
};

static char symbol_at(const struct timeline *timeline, const char *symbols, int64_t time_s)
{
	if (!symbols || time_s < timeline->delay_s)
		return '.';
	return symbols[MIN2((size_t)(time_s - timeline->delay_s) / SAMPLE_S, strlen(symbols) - 1)];
}

static int64_t errors_of(char symbol, int64_t requests)
{
	if (symbol == '.' || symbol == '-' || symbol == 'e')
		return symbol == 'e';
	return symbol == 'X' ? requests : requests * (symbol - '0') / 10;
}

/* All that a sample points to. */
struct world {
	struct slot slot;
	struct head_service service;
	struct head_route route;
	struct open_deploy open;
	struct head head;
	struct instance instance;
	struct agent_listed listed;
	struct response response;
	struct snapshot snapshot;
	struct workload workload;
	struct traffic_step steps[TRAFFIC_HISTORY_MS / TRAFFIC_SAMPLE_MS];
	struct port_traffic port;
	struct traffic busy, idle;
	struct machine_answer gateways[2];
	struct answers answers;
};

static void make_head(struct world *w, const struct row *row, char event)
{
	w->slot = (struct slot){ .instance = (char *)"w0", .machine = (char *)"m1" };
	w->service =
		(struct head_service){ .name = (char *)"web", .slots = &w->slot, .n_slots = 1 };
	w->route = (struct head_route){ .key = (char *)"shop.test/",
					.host = row->tcp ? NULL : (char *)"shop.test",
					.service = w->service.name,
					.port = (char *)"http",
					.options.max_errors = row->max_errors };
	w->open.deploy = (char *)"other";
	w->head = (struct head){ .ns = (char *)"shop",
				 .revision = event == 'c' ? 3 : 2,
				 .services = &w->service,
				 .n_services = 1,
				 .routes = &w->route,
				 .n_routes = !row->worker,
				 .open = event == 'o' ? &w->open : NULL };
}

static void make_workload(struct world *w, const struct timeline *timeline, int64_t time_s)
{
	const char event = symbol_at(timeline, timeline->events, time_s);

	w->instance = (struct instance){ .id = w->slot.instance, .state = INSTANCE_READY };
	if (event == 'u' || event == 'g')
		w->instance.state = event == 'u' ? INSTANCE_UNREADY : INSTANCE_FAILED;
	for (int64_t at_s = 0; at_s <= time_s; at_s += SAMPLE_S)
		w->instance.restarts += symbol_at(timeline, timeline->events, at_s) == 'r';
	w->instance.recent_exits = w->instance.restarts;
	w->listed = (struct agent_listed){ .instances = &w->instance, .n_instances = 1 };
	w->response.machine = w->slot.machine;
	if (event != '?') {
		w->response.contact = CONTACT_LISTED;
		w->response.listed = &w->listed;
	}
	w->workload = (struct workload){ .snapshot = &w->snapshot,
					 .responses = &w->response,
					 .n_responses = 1 };
}

/* Every request before the timeline has failed, as it may during the switch. */
static void make_traffic(struct world *w, const struct row *row, const struct timeline *timeline,
			 int64_t time_s)
{
	const char event = symbol_at(timeline, timeline->events, time_s);
	const int64_t requests = row->rate ? row->rate : 100;

	for (size_t i = 0; i < ARRAY_SIZE(w->steps); i++) {
		const int64_t age_s = (int64_t)(i + 1) * SAMPLE_S;
		const char symbol = symbol_at(timeline, timeline->errors, time_s - age_s);

		w->steps[i] = (struct traffic_step){
			.age_ms = age_s * 1000 - WATCH_STEP_MS,
			.requests = symbol == '-' ? 0 : requests,
			.errors = age_s > time_s ? requests : errors_of(symbol, requests)
		};
		w->steps[i].abandoned = row->abandoned ? w->steps[i].errors : 0;
	}
	w->port = (struct port_traffic){ .ns = w->head.ns,
					 .service = w->route.service,
					 .port = w->route.port,
					 .usual_permille = row->usual_permille,
					 .steps = w->steps,
					 .n_steps = ARRAY_SIZE(w->steps) };
	w->idle = (struct traffic){ .recorded_ms = TRAFFIC_HISTORY_MS, .step_ms = WATCH_STEP_MS };
	w->busy = w->idle;
	w->busy.ports = &w->port;
	w->busy.n_ports = 1;
	w->gateways[0] = (struct machine_answer){ .machine = (char *)"m1",
						  .value = event == 'S' ? NULL : &w->busy };
	w->gateways[1] = (struct machine_answer){ .machine = (char *)"m2",
						  .value = strchr("sS", event) ? NULL : &w->idle };
	w->answers = (struct answers){ .items = w->gateways, .count = ARRAY_SIZE(w->gateways) };
}

static struct watch_sample sample_at(struct world *w, const struct row *row,
				     const struct timeline *timeline, int64_t time_s)
{
	const char event = symbol_at(timeline, timeline->events, time_s);

	*w = (struct world){ 0 };
	make_head(w, row, event);
	make_workload(w, timeline, time_s);
	make_traffic(w, row, timeline, time_s);
	return (struct watch_sample){ event == 'n' ? NULL : &w->head, &w->workload, &w->answers,
				      time_s * 1000 };
}

static void check(const struct row *row)
{
	struct world before, after;
	_cleanup_(watch_result_freep) struct watch_result *result = codec_new(&watch_result_schema);
	_cleanup_(watch_judge_clear) struct watch_judge judge = {
		.result = result,
		.before = sample_at(&before, row, &row->before, WATCH_BEFORE_MS / 1000),
		.head_revision = 2,
		.duration_ms = (row->watch_s ? row->watch_s : 60) * 1000,
		.instances = MAP_INIT,
	};

	judge.before.elapsed_ms = (row->age_s ? row->age_s : 3600) * 1000;
	if (row->first)
		judge.before.head = NULL;
	for (int64_t time_s = 0;; time_s += SAMPLE_S) {
		const struct watch_sample sample = sample_at(&after, row, &row->after, time_s);

		if (watch_judge(&judge, &sample))
			break;
	}
	is_int(result->verdict, row->verdict, row->name);
	is_int(result->watched_ms / 1000, row->end_s, "the time of that verdict");
	if (row->verdict == WATCH_REGRESSED)
		is_int(watch_has_repaired(result), row->repairs,
		       "whether its rollback is withheld");
	if (row->counted)
		is_int(result->routes[0].after.requests, row->counted, "its requests");
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		check(&rows[i]);
	return tap_done();
}
