/* Tests which servers the gateway uses when their machines are unreachable. */
#include "tests/unit/routed/view.h"

/* Facts of the instances on m1 and m2; whether these answer: `+`, `-`, or `b` (answers again, but
 * the view has not been compared with the store since). `use`: the servers that get connections, by
 * machine, and `h`: requests are held. */
static const struct {
	const char *name, *facts[2], *reach, *use;
} rows[] = {
	{ "both answer", { "ready", "ready" }, "++", "12" },
	{ "one does not", { "ready", "ready" }, "+-", "1" },
	{ "the other one", { "ready", "ready" }, "-+", "2" },
	{ "no one: the gateway has nothing left", { "ready", "ready" }, "--", "" },
	{ "one is back, and others are left", { "ready", "ready" }, "+b", "1" },
	{ "one is back, and nothing else is left", { "ready", "ready" }, "-b", "2" },
	{ "both are", { "ready", "ready" }, "bb", "12" },
	{ "one is back, the other one is not ready", { "unready", "ready" }, "+b", "2" },
	{ "only what is ready counts", { "ready", "unready" }, "-+", "" },
	{ "an instance is replaced, the other one is ready", { "draining", "ready" }, "++", "2" },
	{ "but not reached: requests are held", { "draining", "ready" }, "+-", "h" },
	{ "neither is reached", { "stopped", "ready" }, "--", "h" },
	{ "both are replaced", { "draining", "draining" }, "+-", "h" },
	{ "a failing probe beside a ready instance", { UNHEALTHY, "ready" }, "++", "2" },
	{ "all probes fail", { UNHEALTHY, UNHEALTHY }, "++", "12" },
	{ "one of those is not reached", { UNHEALTHY, UNHEALTHY }, "+-", "1" },
	{ "the ready instance is not reached", { UNHEALTHY, "ready" }, "+-", "1" },
	{ "it is back", { UNHEALTHY, "ready" }, "+b", "2" },
	{ "a new process has not been ready", { UNHEALTHY, "unready" }, "++", "1" },
	{ "holding comes first", { UNHEALTHY, "draining" }, "++", "h" },
};

/* `back`: whether the returning machines have returned. */
static void observe(struct observation *observation, const char *reach, bool back, uint64_t now)
{
	struct reachable_machine machines[2] = { { .machine = (char *)"m1" },
						 { .machine = (char *)"m2" } };
	const struct reachability report = { machines, 2 };

	for (int i = 0; i < 2; i++)
		machines[i].reachable = reach[i] == '+' || (back && reach[i] == 'b');
	observation_take(observation, "m0", &report, now);
	observation_judge(observation, 1, now);
}

static char *used(const struct table_backend *backend)
{
	struct strbuf text = STRBUF_INIT;

	strbuf_puts(&text, "");
	for (size_t i = 0; i < backend->n_servers; i++)
		if (server_is_open(&backend->servers[i]))
			strbuf_puts(&text, backend->servers[i].machine + 1);
	if (table_backend_holds(backend))
		strbuf_puts(&text, "h");
	return strbuf_steal(&text);
}

static size_t count_open(const struct table_backend *backend)
{
	size_t count = 0;

	for (size_t i = 0; i < backend->n_servers; i++)
		count += server_is_open(&backend->servers[i]);
	return count;
}

static int count_usable(const char *const *facts)
{
	const int ready = streq(facts[0], "ready") + streq(facts[1], "ready");

	if (ready || streq(facts[1], "draining"))
		return ready;
	return streq(facts[0], UNHEALTHY) + streq(facts[1], UNHEALTHY);
}

static char *config(const struct table *table)
{
	const struct render render = { .address = "*",
				       .socket = "s",
				       .relay = "r",
				       .log = "/run/l",
				       .map = "m",
				       .head = 65536,
				       .pool = 8,
				       .connections = 100 };

	return render_config(table, &render);
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(table_freep) struct table *table = NULL;
		_cleanup_free_ char *before = NULL, *after = NULL, *use = NULL, *file = NULL,
				    *same = NULL;
		struct observation observation = { .machines = MAP_INIT };
		struct view view = { 0 };

		put_head(&view, "shop", "", HTTP("shop.example/", "shop.example", "/"));
		put_fact(&view, "m1", "shop", "a", rows[i].facts[0], NULL);
		put_fact(&view, "m2", "shop", "b", rows[i].facts[1], NULL);
		table = build(&view);
		diff_assign(table, &(struct actual){ 0 }, NULL);
		before = codec_print(&table_schema, table);
		file = config(table);
		observe(&observation, rows[i].reach, false, OBSERVATION_BRIEF_USEC);
		observe(&observation, rows[i].reach, true, 2 * OBSERVATION_BRIEF_USEC);
		table_observe(table, &observation);
		use = used(table_backend(table, "shop/web/http"));
		is(use, rows[i].use, rows[i].name);
		ok(!table_observe(table, &observation), "  which is no change the next time");
		after = codec_print(&table_schema, table);
		same = config(table);
		ok(streq(after, before) && streq(same, file), "  and in no file");
		observe(&observation, rows[i].reach, true,
			2 * OBSERVATION_BRIEF_USEC + OBSERVATION_LOST_USEC);
		ok(table_observe(table, &observation) == (strchr(rows[i].reach, '-') != NULL),
		   "  a machine that is lost for long is a change, for its connections are closed");
		table_observe(table, NULL);
		is_int((long long)count_open(table_backend(table, "shop/web/http")),
		       count_usable(rows[i].facts), "  without an observation all are reachable");
		observation_clear(&observation);
		view_clear(&view);
	}
	return tap_done();
}
