/* Checks the store against the local mirrors and the other machines, before a change or a backup.
 *
 * One check runs at a time, and serves the calls that arrived before it began. A store or a machine
 * that does not answer is no reason for a refusal. */
#include "meshd/integrity/integrity.h"
#include "meshd/meshd.h"
#include "meshd/tracker/tracker.h"

#define ASK_USEC 1000000ull    /* time limit for the other machines */
#define POLLS_USEC 2000000ull  /* time limit for the polls that follow */
#define WHOLE_USEC 30000000ull /* time limit for an audit of all entries */
#define POLLS_MAX 3	       /* a new leader may be behind for a moment */

struct check_call {
	struct bus_call *call;
	bus_endpoint_fn then;
};
struct check {
	struct meshd *meshd;
	bool whole;
	struct check_call *calls;
	size_t count;
	size_t serves; /* how many of `calls` the running check serves; 0: none runs */
	struct batch *batch;
	bool asked; /* `batch` is complete */
	struct audit *audit;
	struct polling *polling;
	unsigned polls;
	struct timer *repeat, *limit;
	struct failure failure; /* the result of the last poll that the store has answered */
};

static void begin(struct check *check);

static void stop(struct check *check)
{
	batch_free(steal(check->batch));
	audit_free(steal(check->audit));
	poll_cancel(steal(check->polling));
	timer_disarm(check->repeat);
	timer_disarm(check->limit);
}

static void finish(void *userdata)
{
	struct check *check = userdata;
	struct meshd *meshd = check->meshd;

	stop(check);
	if (failure_is_set(&check->failure))
		poll_within(meshd, 0);
	else
		objections_refuse(meshd, &check->failure);
	for (size_t i = 0; i < check->serves; i++) {
		const struct check_call *one = &check->calls[i];

		if (failure_is_set(&check->failure))
			bus_call_fail(one->call, &check->failure);
		else
			one->then(one->call, bus_call_request(one->call), meshd);
	}
	check->count -= check->serves;
	memmove(check->calls, check->calls + check->serves, check->count * sizeof(*check->calls));
	begin(check);
}

/* Fails the check if the store contradicts what another machine has seen, because that machine may
 * not have polled the store and objected yet. */
static void judge_others(struct check *check, const struct poll *poll)
{
	for (size_t i = 0; i < check->batch->count && !failure_is_set(&check->failure); i++) {
		const struct batch_item *item = check->batch->items[i];
		const struct quorum_sync *sync = item->answer;
		_cleanup_free_ char *reason = NULL, *hint = NULL;
		struct store_verdict verdict;

		if (!sync || !objections_note_applies(check->meshd, item->key, sync))
			continue;
		verdict = store_judge(NULL, sync->known, NULL, poll);
		if (verdict.state != STORE_BEHIND && verdict.state != STORE_DIVERGED)
			continue;
		reason = store_reason(&verdict, sync->known, poll, item->key);
		hint = store_hint(poll, NULL);
		failure_set(&check->failure, FAILURE_REFUSED, hint, "cannot use the store: %s",
			    reason);
	}
}

static void on_polled(struct poll *result, void *userdata)
{
	_cleanup_(poll_freep) struct poll *poll = result;
	struct check *check = userdata;
	const struct meshd *meshd = check->meshd;
	_cleanup_(marker_freep) struct marker *known = store_known(meshd->marker, poll);
	const struct store_verdict verdict = store_judge(meshd->marker, known, meshd->init, poll);

	check->polling = NULL;
	if (verdict.state != STORE_UNREACHABLE)
		failure_clear(&check->failure);
	if (store_is_error(verdict.state))
		store_failure(&verdict, known, meshd->init, poll, &check->failure);
	else
		judge_others(check, poll);
	/* Does not poll again after damage, because the caller may already have read from the
	 * damaged leader. */
	if (!failure_is_set(&check->failure) || verdict.state == STORE_DAMAGED ||
	    failure_is_set(&meshd->error) || ++check->polls == POLLS_MAX)
		finish(check);
	else
		timer_arm(check->repeat, STORE_CONFIRM_USEC);
}

static void poll_store(void *userdata)
{
	struct check *check = userdata;

	check->polling = poll_start(check->meshd, on_polled, check);
}

/* The poll comes last, so that it includes every entry that another machine has reported. */
static void proceed(struct check *check)
{
	if (!check->asked || check->audit)
		return;
	timer_arm(check->limit, POLLS_USEC);
	poll_store(check);
}

static void on_asked(void *userdata)
{
	struct check *check = userdata;

	check->asked = true;
	proceed(check);
}

static void on_audited(_unused_ bool complete, void *userdata)
{
	struct check *check = userdata;

	audit_free(steal(check->audit));
	proceed(check);
}

static void ask_machine(struct batch *batch, const char *machine)
{
	_cleanup_(quorum_sync_freep) struct quorum_sync *sync =
		tracker_offer(batch->meshd->tracker, machine);

	batch_ask(batch, machine, DIRECT_SYNC, sync, ASK_USEC);
}

static void begin(struct check *check)
{
	struct meshd *meshd = check->meshd;

	check->serves = check->count;
	check->asked = false;
	check->polls = 0;
	failure_clear(&check->failure);
	if (!check->serves)
		return;
	if (store_is_error(meshd->verdict.state))
		store_failure(&meshd->verdict, meshd->known, meshd->init, meshd->poll,
			      &check->failure);
	check->batch = batch_new(meshd, on_asked, check);
	batch_others(check->batch, ask_machine);
	batch_run(check->batch);
	check->audit = audit_start(meshd, check->whole, NULL,
				   check->whole ? WHOLE_USEC : AUDIT_SHORT_USEC, on_audited, check);
}

static bool is_contradicted(const struct meshd *meshd, struct failure *failure)
{
	if (!store_is_error(meshd->verdict.state))
		return objections_refuse(meshd, failure) < 0;
	store_failure(&meshd->verdict, meshd->known, meshd->init, meshd->poll, failure);
	return true;
}

void verify_then(struct meshd *meshd, enum verify_depth depth, struct bus_call *call,
		 bus_endpoint_fn then)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct check *check = meshd->tracker->checks[depth];

	if (!check) {
		check = meshd->tracker->checks[depth] = xcalloc(1, sizeof(*check));
		check->meshd = meshd;
		check->whole = depth == VERIFY_ALL_ENTRIES;
		check->repeat = timer_new(meshd->loop, poll_store, check);
		check->limit = timer_new(meshd->loop, finish, check);
	}
	/* Refuses at once while a check runs, because the caller would time out during a second
	 * check and then proceed. */
	if (check->serves && !check->whole && is_contradicted(meshd, &failure)) {
		bus_call_fail(call, &failure);
		return;
	}
	*array_add(check->calls, check->count) = (struct check_call){ call, then };
	if (!check->serves)
		begin(check);
}

/* Answers store.check. A migration is reported as FAILURE_NOT_READY, so that callers can recognise
 * the migration and wait for its end. */
static void answer(struct bus_call *call, _unused_ void *request, void *userdata)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (tracker_require_writable(userdata, &failure) < 0)
		bus_call_failf(call, FAILURE_NOT_READY, failure.hint, "%s", failure.message);
	else
		bus_call_ok(call, NULL);
}

/* Skips the check and reports a migration at once, because the migration waits for the deploys that
 * hold a lease. */
void verify_serve(struct bus_call *call, void *request, void *userdata)
{
	struct meshd *meshd = userdata;

	if (meshd->tracker->note->next)
		answer(call, request, meshd);
	else
		verify_then(meshd, VERIFY_LAST_ENTRIES, call, answer);
}

void verify_free_all(struct tracker *tracker)
{
	for (size_t i = 0; i < ARRAY_SIZE(tracker->checks); i++) {
		struct check *check = steal(tracker->checks[i]);

		if (!check)
			continue;
		stop(check);
		for (size_t k = 0; k < check->count; k++)
			bus_call_drop(check->calls[k].call);
		timer_free(check->repeat);
		timer_free(check->limit);
		failure_clear(&check->failure);
		free(check->calls);
		free(check);
	}
}
