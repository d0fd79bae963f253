/* Tests which old instances the plan of a restore stops first, and its warnings about them. */
#include "placerd/placerd.h"
#include "tests/lib/plan-rows.h"

#define DB "'db':{'image':'db:1','mounts':[{'volume':'data','target':'/data'}]}"
#define VOLUMES "'volumes':{'data':{}}}"
#define SHOP(others) NS "{" DB others "}," VOLUMES
#define API(image) NS "{'api':{'image':'" image "'}," DB "}," VOLUMES
#define WORKER(image) ",'worker':{'image':'" image "'}"
#define JOB(image) ",'worker':{'image':'" image "','schedule':{'every':'1h'}}"
#define BOTH "db.0@m1=ready worker.0@m2=ready"
#define MACHINES "m1; m2"
#define KILLED "old-instances-killed shop: "

/* What a row changes in the rollback with data, or in the worker's instance. */
enum variant { PLAIN, FAILOVER, BRANCH, NO_FILL, IDLE, RUNNING, LEFT_OVER, OTHER_NAMESPACE };

/* `expected` has the rows that stop first, and then the warnings. */
static const struct {
	struct row row;
	enum variant variant;
} rows[] = {
	{ { ROW("a replaced worker stops first", MACHINES, SHOP(WORKER("w:2")), BOTH,
		SHOP(WORKER("w:1")), "db worker " KILLED "db, worker; ") },
	  PLAIN },
	{ { ROW("also as the first service", MACHINES, API("a:2"), "api.0@m2=ready db.0@m1=ready",
		API("a:1"), "api db " KILLED "db, api; ") },
	  PLAIN },
	{ { ROW("so does a service that the revision lacks", MACHINES, SHOP(WORKER("w:2")), BOTH,
		SHOP(""), "db worker " KILLED "db, worker; ") },
	  PLAIN },
	{ { ROW("an unchanged one keeps running", MACHINES, SHOP(WORKER("w:1")), BOTH,
		SHOP(WORKER("w:1")), "db " KILLED "db; ") },
	  PLAIN },
	{ { ROW("a new one has nothing to stop", MACHINES, SHOP(""), "db.0@m1=ready",
		SHOP(WORKER("w:1")), "db " KILLED "db; ") },
	  PLAIN },
	{ { ROW("a failed one is not named", MACHINES, SHOP(WORKER("w:2")),
		"db.0@m1=ready worker.0@m2=failed", SHOP(""), "db worker " KILLED "db; ") },
	  PLAIN },
	{ { ROW("without a process there is no warning", MACHINES, SHOP(""), "db.0@m1=failed",
		SHOP(""), "db ") },
	  PLAIN },
	{ { ROW("the run of a job is stopped", MACHINES, SHOP(JOB("w:2")), BOTH, SHOP(JOB("w:1")),
		"db worker " KILLED "db, worker; run-stopped worker; ") },
	  RUNNING },
	{ { ROW("an idle job is not named", MACHINES, SHOP(JOB("w:2")), BOTH, SHOP(JOB("w:1")),
		"db worker " KILLED "db; ") },
	  IDLE },
	{ { ROW("an instance that an earlier deploy has left is named", MACHINES, SHOP(""),
		"db.0@m1=ready", SHOP(""), "db " KILLED "db, left; ") },
	  LEFT_OVER },
	{ { ROW("other namespaces are not concerned", MACHINES, SHOP(""), "db.0@m1=ready", SHOP(""),
		"db " KILLED "db; ") },
	  OTHER_NAMESPACE },
	{ { ROW("silent machines and engines are named", "m1; m2 unreachable; m3 engine=down",
		SHOP(""), "db.0@m1=ready", SHOP(""),
		"db " KILLED "db; old-instances-silent m2,m3; ") },
	  PLAIN },
	{ { ROW("a new namespace has no old instances", "m1; m2 unreachable", NULL, NULL, SHOP(""),
		"") },
	  PLAIN },
	{ { ROW("a failover stops no more than it must", MACHINES, SHOP(WORKER("w:2")), BOTH,
		SHOP(WORKER("w:1")), "db ") },
	  FAILOVER },
	{ { ROW("nor does a copy of live data", MACHINES, SHOP(WORKER("w:2")), BOTH,
		SHOP(WORKER("w:1")), "db ") },
	  BRANCH },
	{ { ROW("nor a rollback without data", MACHINES, SHOP(WORKER("w:2")), BOTH,
		SHOP(WORKER("w:1")), "") },
	  NO_FILL },
};

static void vary(struct probe *m2, enum variant variant)
{
	if (m2->instances && (variant == IDLE || variant == RUNNING)) {
		m2->instances->job = m2->instances->finished = true;
		m2->instances->running = variant == RUNNING;
	}
	if (variant == LEFT_OVER || variant == OTHER_NAMESPACE)
		*array_add(m2->instances, m2->n_instances) = (struct instance){
			.id = xstrdup("shop.left.0.older"),
			.ns = xstrdup(variant == LEFT_OVER ? "shop" : "blog"),
			.service = xstrdup("left"),
			.state = INSTANCE_DRAINING,
		};
}

static void add_between(struct strbuf *text, const char *before, const char *whole,
			const char *from, const char *to)
{
	const char *begin = strstr(whole, from);

	if (!begin)
		return;
	begin += strlen(from);
	strbuf_printf(text, "%s%.*s", before, (int)(strstr(begin, to) - begin), begin);
}

static char *summary(const struct plan *plan)
{
	struct strbuf text = STRBUF_INIT;

	strbuf_puts(&text, plan->n_refusals ? plan->refusals->message : "");
	for (size_t i = 0; i < plan->n_slots; i++)
		if (plan->slots[i].update == UPDATE_STOP_FIRST)
			strbuf_printf(&text, "%s ", plan->slots[i].service);
	for (size_t i = 0; i < plan->n_warning_details; i++) {
		const struct warning *warning = &plan->warning_details[i];

		if (!str_starts(warning->kind, "old-") && !warning_is(warning, WARNING_RUN_STOPPED))
			continue;
		strbuf_printf(&text, "%s %s", warning->kind, warning->object);
		add_between(&text, ": ", warning->what, "old instances of ", " get at most 10 s");
		strbuf_puts(&text, "; ");
	}
	return strbuf_steal(&text);
}

static void try_restore(const struct row *row, enum variant variant)
{
	const struct fill fill = { .volume = (char *)"data",
				   .machine = (char *)"m1",
				   .from = (char *)"m1",
				   .generation = 7,
				   .snapshot = variant == BRANCH ? NULL : (char *)"before" };
	const struct failover_terms terms = { 0 };
	_cleanup_(manifest_freep) struct manifest *manifest =
		from_text(&manifest_schema, row->manifest);
	struct world world = { .n_machines = 0 };
	_cleanup_(plan_freep) struct plan *plan = NULL;
	_cleanup_free_ char *text = NULL;
	struct plan_input input;

	make_world(&world, row->world);
	if (row->before)
		commit(&world, row->before, row->running);
	if (world.probes[1])
		vary(world.probes[1], variant);
	input = input_of(&world, manifest);
	input.fills = &fill;
	input.n_fills = variant != NO_FILL;
	input.failover = variant == FAILOVER ? &terms : NULL;
	plan = plan_make(&input);
	text = summary(plan);
	is(text, row->expected, row->name);
	end_world(&world);
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		try_restore(&rows[i].row, rows[i].variant);
	return tap_done();
}
