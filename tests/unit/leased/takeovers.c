/* Tests simulated takeovers of a Compose project: with a fault in each phase, with a project that
 * cannot be stopped, copied or started, and with random faults.
 * tests/lib/rollouts/checks-takeover.c has the invariants.
 *
 *   takeovers [RUNS [SEED]]     RUNS random takeovers; SEED alone, with a trace, when RUNS is 0 */
#include <stdio.h>

#include "tests/lib/rollouts/world.h"
#include "tests/tap.h"

#define RANDOM_RUNS 300
#define DEPLOY_USEC (400 * S) /* every deploy ends within this time */
#define SETTLE_USEC (65 * S)  /* the longest delay of a request or an append */

static struct holder *first_of(struct world *w)
{
	return &w->holders[1];
}

static bool is_running(const struct holder *h)
{
	return h->started && !h->dead && !h->record;
}

static void await_holders(struct world *w)
{
	const uint64_t until = w->now + DEPLOY_USEC;

	for (int i = 0; i < HOLDERS; i++)
		while (is_running(&w->holders[i]) && w->now < until && !w->violation[0])
			world_run(w, w->now + MS * 100);
}

static struct world *begin(uint64_t seed, struct options options)
{
	struct world *w = NULL;

	options.takeover = true;
	options.replicas = 1 + (int)(seed % 2);
	options.adopts |= options.faults && seed % 3 == 0;
	w = world_new(seed * 0x9e3779b97f4a7c15ull + 1, &options);
	gateways_follow(w);
	holder_begin(w, 1, "shop", "d2", "v1", false);
	return w;
}

/* Ends all faults, closes an open deploy as leased does for agentd, and checks the final state. */
static void finish(struct world *w)
{
	await_holders(w);
	w->calm = true;
	if (w->options.faults || w->leases[0].held)
		world_run(w, w->now + SETTLE_USEC);
	w->holders[0].final = true;
	holder_begin(w, 0, "shop", "d9", NULL, true);
	await_holders(w);
	world_run(w, w->now + 4 * S);
	if (!w->violation[0])
		check_end(w);
}

static bool has_committed(const struct world *w)
{
	const struct log_entry *entry = store_head(w, "shop");

	return entry && entry->head->n_services;
}

static bool has_note(const struct holder *h, const char *part)
{
	for (char **note = h->notes; note && *note; note++)
		if (strstr(*note, part))
			return true;
	return false;
}

/* --- faults of the project */

#define RUNS_AGAIN "the Compose project runs again on machine m1"
#define ALL_AT_ONCE "is copied while the project is stopped"
#define STAYS_DOWN "cannot start the Compose project again on machine m1"

static const struct {
	const char *what;
	struct options options;
	const char *failure; /* part of its message; NULL: the deploy commits */
	const char *note, *absent_note;
	bool runs; /* the originals, at the moment when the deploy ends */
} rows[] = {
	{ "without a fault", { 0 }, NULL, "stopping the Compose", ALL_AT_ONCE, false },
	{ "on an older machine", { .adopts = true }, NULL, ALL_AT_ONCE, RUNS_AGAIN, false },
	{ "with a route", { .routes = true }, NULL, "stopping the Compose", RUNS_AGAIN, false },
	{ "a candidate fails", { .fails = true }, "service web", RUNS_AGAIN, STAYS_DOWN, true },
	{ "an original does not stop",
	  { .project_fault = PROJECT_CANNOT_STOP },
	  "cannot stop the container",
	  RUNS_AGAIN,
	  STAYS_DOWN,
	  true },
	{ "the second copy fails",
	  { .project_fault = PROJECT_CANNOT_COPY },
	  "no space left",
	  RUNS_AGAIN,
	  STAYS_DOWN,
	  true },
	{ "also on an older machine",
	  { .adopts = true, .project_fault = PROJECT_CANNOT_COPY },
	  "no space left",
	  RUNS_AGAIN,
	  STAYS_DOWN,
	  true },
	{ "an original does not start again",
	  { .fails = true, .project_fault = PROJECT_CANNOT_START },
	  "service web",
	  STAYS_DOWN ": cannot start the container",
	  RUNS_AGAIN,
	  false },
};

static void test_rows(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		struct world *w = begin(i, rows[i].options);
		const struct holder *h = first_of(w);
		const struct failure *failure = &h->rollout->failure;

		while (is_running(h) && h->rollout->phase < PHASE_CLOSE && w->now < 2000 * S)
			world_run(w, w->n_events && !w->violation[0] ? w->events[0].at : 2000 * S);
		ok((w->project.state == PROJECT_RUNS) == rows[i].runs, "%s: the originals %s",
		   rows[i].what, rows[i].runs ? "run before the deploy is closed" : "are stopped");
		finish(w);
		is(w->violation, "", "the invariants hold");
		is_int(w->project.early_passes, rows[i].options.adopts ? 0 : 2,
		       "each volume has a pass before the stop, except on an older machine");
		ok(has_committed(w) == !rows[i].failure, "it commits only without a failure");
		if (!ok(rows[i].failure ? strstr(failure->message ?: "", rows[i].failure) != NULL
					: !failure_is_set(failure),
			"it reports its first failure"))
			tap_show("failure", failure->message);
		ok(has_note(h, rows[i].note) && !has_note(h, rows[i].absent_note),
		   "its notes have `%s`, and not `%s`", rows[i].note, rows[i].absent_note);
		world_free(w);
	}
}

/* --- one fault at the beginning of each phase */

enum fault { FAULT_FAILURE, FAULT_CANCEL, FAULT_CRASH, FAULT_LEASE, FAULT_SILENCE, FAULT_INTRUDER };
static const char *const fault_names[] = {
	"a failure",	  "a cancellation",	    "a crash of leased",
	"a broken lease", "an agentd that is away", "a start of the originals by another program",
};

static struct {
	enum fault fault;
	bool adopts, has_happened;
} injection;

static void on_back(_unused_ struct world *w, void *userdata)
{
	*(bool *)userdata = false;
}

static void take_away(struct world *w, uint64_t usec)
{
	w->agents[0].away = true;
	world_at(w, usec, on_back, &w->agents[0].away, NULL);
}

static enum phase_result start_with_fault(struct rollout *r)
{
	struct holder *h = holder_of(r);
	struct world *w = h->world;

	injection.has_happened = true;
	switch (injection.fault) {
	case FAULT_FAILURE:
		return rollout_failf(r, FAILURE_FAILED, NULL, "the phase has failed");
	case FAULT_CANCEL:
		rollout_cancel(r, "an operator");
		break;
	case FAULT_CRASH:
		h->dead = true;
		phases[r->phase].start(r); /* its first request is sent */
		return PHASE_WAIT;
	case FAULT_LEASE:
		holder_break(w, h->ns);
		break;
	case FAULT_SILENCE:
		take_away(w, 60 * S);
		break;
	case FAULT_INTRUDER:
		w->project.has_intruder = true;
		project_start(w);
		break;
	}
	return phases[r->phase].start(r);
}

/* Returns false if the rollout does not pass the phase. With `fails`, its candidates fail. */
static bool run_with_fault(enum phase phase, bool fails, struct strbuf *wrong)
{
	struct phase_row table[PHASE_COUNT];
	struct world *w = NULL;
	const bool must_fail = fails ||
			       (injection.fault == FAULT_FAILURE && phase <= PHASE_COMMIT) ||
			       (injection.fault == FAULT_CRASH && phase < PHASE_COMMIT) ||
			       (injection.fault == FAULT_INTRUDER && phase > PHASE_TAKEOVER);

	memcpy(table, phases, sizeof(table));
	table[phase].start = start_with_fault;
	injection.has_happened = false;
	w = begin(phase,
		  (struct options){ .fails = fails, .table = table, .adopts = injection.adopts });
	await_holders(w);
	while (w->agents[0].away && !w->violation[0])
		world_run(w, w->now + S);
	finish(w);
	if (must_fail && has_committed(w))
		world_violation(w, "it has committed");
	if (!fails && phase > PHASE_COMMIT && !has_committed(w))
		world_violation(w, "its commit is gone");
	if (w->violation[0])
		strbuf_printf(wrong, "%s: %s; ", phases[phase].name, w->violation);
	world_free(w);
	return injection.has_happened;
}

static void test_fault(enum fault fault, bool adopts)
{
	/* Nothing can notice a start of the originals after the last check. */
	const enum phase last = fault == FAULT_INTRUDER ? PHASE_STOPPED : PHASE_RELEASE;
	_cleanup_(strbuf_clear) struct strbuf wrong = STRBUF_INIT;

	injection.fault = fault;
	injection.adopts = adopts;
	for (enum phase phase = PHASE_LEASE; phase <= last; phase++)
		if (!run_with_fault(phase, phase >= PHASE_ABORT && phase <= PHASE_DISCARD, &wrong))
			strbuf_printf(&wrong, "%s is not reached; ", phases[phase].name);
	if (!ok(!wrong.size, "the invariants hold after %s in each phase%s", fault_names[fault],
		adopts ? " of an older machine" : ""))
		tap_show("violations", wrong.text);
}

/* --- random faults */

static void on_misfortune(struct world *w, _unused_ void *userdata)
{
	struct holder *h = first_of(w);

	switch (world_random(w, 5)) {
	case 0:
		h->dead = true;
		break;
	case 1:
		h->frozen = true;
		world_at(w, world_random(w, 60 * S), on_back, &h->frozen, NULL);
		break;
	case 2:
		holder_break(w, h->ns);
		break;
	case 3:
		w->store_away_until = w->now + world_random(w, 45 * S);
		break;
	default:
		take_away(w, world_random(w, 40 * S));
		break;
	}
}

/* A second takeover begins while the first runs, or after it. */
static struct world *run_random(uint64_t seed, bool trace)
{
	struct world *w = begin(seed, (struct options){ .faults = true });
	const uint64_t misfortune_usec = world_random(w, 15 * S);

	w->trace = trace;
	if (world_chance(w, 50))
		world_at(w, misfortune_usec, on_misfortune, NULL, NULL);
	world_run(w, w->now + misfortune_usec + world_random(w, 40 * S));
	if (world_chance(w, 60))
		holder_begin(w, 2, "shop", "d3", "v1", false);
	finish(w);
	return w;
}

static void test_random(uint64_t runs, uint64_t first)
{
	uint64_t violations = 0, commits = 0, returns = 0, retries = 0;

	for (uint64_t seed = first; seed < first + runs; seed++) {
		struct world *w = run_random(seed, false);

		if (w->violation[0] && ++violations <= 10)
			printf("# seed %llu: %s\n", (unsigned long long)seed, w->violation);
		commits += has_committed(w);
		returns += !has_committed(w) && w->project.runs;
		retries += has_committed(w) && w->project.runs;
		world_free(w);
	}
	ok(!violations, "%llu random takeovers, %llu violations", (unsigned long long)runs,
	   (unsigned long long)violations);
	ok(commits && returns && retries,
	   "%llu commit, %llu are undone, %llu commit at the second attempt",
	   (unsigned long long)commits, (unsigned long long)returns, (unsigned long long)retries);
}

int main(int argc, char **argv)
{
	const uint64_t runs = argc > 1 ? strtoull(argv[1], NULL, 10) : RANDOM_RUNS;
	const uint64_t seed = argc > 2 ? strtoull(argv[2], NULL, 10) : 1;

	if (!runs) {
		struct world *w = run_random(seed, true);

		printf("# %s\n", w->violation[0] ? w->violation : "no violation");
		world_free(w);
		return 0;
	}
	test_rows();
	for (enum fault fault = FAULT_FAILURE; fault <= FAULT_INTRUDER; fault++) {
		test_fault(fault, false);
		test_fault(fault, true);
	}
	test_random(runs, seed);
	return tap_done();
}
