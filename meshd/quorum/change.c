/* The list of steps for each kind of quorum change, and the dispatcher that executes them. */
#include "meshd/integrity/integrity.h"
#include "meshd/quorum/change.h"

#include <unistd.h>

#define ELECTION_USEC (10 * 1000000ULL)
#define REPEAT_USEC 100000ull /* interval between attempts at a step */
/* Longer interval, used once the step has run for STEP_USEC. */
#define REPEAT_SLOW_USEC 1000000ull
#define ELECTION_ASK_USEC 250000ull

/* clang-format off */
static const struct step *const migration[] = {
	&step_lease, &step_announce, &step_start, &step_idle, &step_inspect, &step_pause,
	&step_settle, &step_save, &step_switch, &step_join, &step_load, &step_scale, &step_replicas,
	&step_lead, &step_restart, &step_verify, &step_vacate, &step_reopen, &step_recheck,
	&step_restart_single, &step_flush,
	&step_decide, &step_spread, &step_attach, &step_record, &step_release, NULL,
};
static const struct step *const recovery[] = {
	&step_announce, &step_save, &step_switch, &step_load, &step_restart_single, &step_flush,
	&step_decide, &step_spread, &step_attach, &step_record, NULL,
};
static const struct step *const restore[] = {
	&step_uploads, &step_announce, &step_switch, &step_load, &step_restart_single, &step_amend,
	&step_flush, &step_decide, &step_spread, &step_attach, &step_record, NULL,
};
static const struct step *const seats[] = {
	&step_lease, &step_transition, &step_add, &step_join, &step_down, &step_remove,
	&step_scale, &step_replicas, &step_prune,
	&step_decide, &step_spread, &step_attach, &step_confirm, &step_record, &step_release, NULL,
};
static const struct step *const leaders[] = {
	&step_lease, &step_down, &step_record, &step_release, NULL,
};
static const struct step *const undo_migration[] = {
	&step_revert, &step_resume,
	&step_spread, &step_attach, &step_record, &step_release, NULL,
};
static const struct step *const undo_recovery[] = { &step_revert, NULL };
static const struct step *const closing[] = {
	&step_spread, &step_record, &step_release, NULL,
};
static const struct step *const nothing[] = { NULL };
/* clang-format on */

static const struct {
	const struct step *const *steps, *const *undo;
	const char *hint; /* next step shown to the operator after a failure */
} methods[] = {
	[METHOD_MIGRATION] = { migration, undo_migration,
			       "the store is unchanged; fix the cause and repeat the command" },
	[METHOD_SEATS] = { seats, closing,
			   "run `ployzctl quorum show` to see what was done, then repeat the "
			   "command to finish the change" },
	[METHOD_STEP_DOWN] = { leaders, closing, "run `ployzctl quorum show`" },
	[METHOD_RECOVERY] = { recovery, undo_recovery,
			      "nothing has changed; repeat the command, or for a damaged mirror, "
			      "name another machine with --from" },
};

static bool is_skipped(const struct change *change, const struct step *step)
{
	unsigned holding = change->order->next->n_seats == 1 ? STEP_IF_SINGLE : STEP_IF_REPLICATED;

	if (change->unsynced)
		holding |= STEP_IF_UNSYNCED;
	if (change->reopens)
		holding |= STEP_IF_REOPENING;
	return (step->conditions & ~holding) != 0;
}

static void enter(struct change *change, const struct step *const *step)
{
	while (*step && is_skipped(change, *step))
		step++;
	batch_free(steal(change->batch));
	bus_free(steal(change->admin));
	bus_free(steal(change->system));
	lease_watch_free(steal(change->leases));
	change->step = step;
	change->began = 0;
	change->stopped = false;
	timer_arm(change->timer, 0);
}

static void change_free(struct change *change)
{
	if (!change)
		return;
	enter(change, nothing);
	timer_free(change->timer);
	held_lease_free(change->lease);
	for (size_t i = 0; i < STREAMS_COUNT; i++) {
		json_decref(change->streams[i].info);
		saved_stream_free(change->streams[i].saved);
	}
	json_decref(change->meta);
	free(change->deposed);
	strv_free(change->newcomers);
	strv_free(change->attached);
	failure_clear(&change->why);
	quorum_order_free(change->order);
	quorum_change_free(change->record);
	free(change);
}

void change_free_all(struct tracker *tracker)
{
	change_free(steal(tracker->change));
}

/* --- the dispatcher */

/* Whether the failure's own hint must be shown, because repeating the command would not help. */
static bool has_own_hint(const struct failure *why)
{
	return why->hint && (why->code == FAILURE_LEASE_HELD || why->code == FAILURE_INVALID);
}

/* Only the first failure is reported. */
static void fail(struct change *change, const char *what, const struct step *const *undo)
{
	struct quorum_change *record = change->record;

	if (!record->error) {
		record->error = what ? xasprintf("cannot %s: %s", what, change->why.message)
				     : xstrdup(change->why.message);
		record->code = change->why.code == FAILURE_LEASE_HELD ? FAILURE_LEASE_HELD
								      : FAILURE_FAILED;
		record->hint = xstrdup(has_own_hint(&change->why) ? change->why.hint
								  : methods[record->method].hint);
		log_warning("%s", record->error);
	}
	change->needs_lease = false;
	enter(change, undo);
}

static void finish(struct change *change)
{
	struct quorum_note *note = codec_copy(&quorum_note_schema, change->tracker->note);

	quorum_order_free(steal(note->order));
	if (step_update(change, note) != STEP_DONE) {
		timer_arm(change->timer, REPEAT_SLOW_USEC);
		return;
	}
	held_lease_free(steal(change->lease));
	change->record->ended = true;
	log_notice("quorum change %s %s", change->order->id,
		   change->record->error ? "failed" : "succeeded");
}

static bool is_superseded(const struct change *change)
{
	return note_supersedes(change->tracker->note->current, change->order, change->generation);
}

static void on_answered(void *userdata)
{
	struct change *change = userdata;
	const struct step *step = *change->step;
	uint64_t elapsed = boot_now_usec() - change->began;
	uint64_t stalled = boot_now_usec() - MAX2(change->began, change->advanced);
	enum step_result result = STEP_REPEAT;

	if (is_superseded(change))
		step_wait(change, "another quorum change has superseded this one");
	else
		result = step->judge ? step->judge(change) : step_answered(change);
	if (result == STEP_REPEAT && (!step->limit_usec || stalled < step->limit_usec)) {
		log_debug("step %s: %s", step->name, change->why.message);
		batch_free(steal(change->batch));
		timer_arm(change->timer, elapsed < STEP_USEC ? REPEAT_USEC : REPEAT_SLOW_USEC);
	} else if (result == STEP_DONE) {
		log_debug("step %s: done after %llu ms", step->name,
			  (unsigned long long)elapsed / 1000);
		enter(change, change->step + 1);
	} else if (step->optional) {
		log_warning("cannot %s: %s; continuing", step->what, change->why.message);
		strv_push(&change->record->steps,
			  xasprintf("cannot %s: %s; continuing", step->what, change->why.message));
		enter(change, change->step + 1);
	} else if (step == &step_lease) {
		fail(change, NULL, nothing);
	} else {
		fail(change, step->what, methods[change->order->method].undo);
	}
}

/* A change pauses before STEP as long as the file $PLOYZ_FAILPOINT/_cluster.STEP exists. */
static bool is_stopped(struct change *change)
{
	const char *directory = getenv("PLOYZ_FAILPOINT"), *name = (*change->step)->name;
	_cleanup_free_ char *path =
		directory ? xasprintf("%s/" LEASE_CLUSTER ".%s", directory, name) : NULL;

	if (!path || change->began || access(path, F_OK) < 0)
		return false;
	if (!change->stopped)
		strv_push(&change->record->steps, xasprintf("stopped at failpoint %s", name));
	change->stopped = true;
	return true;
}

/* A Raft group drops requests during an election, so a step that blocks writers starts with a short
 * time limit. After the time of an election, the servers are slow, and repetitions would only add
 * to their work. */
static uint64_t request_usec(const struct change *change)
{
	const uint64_t elapsed = boot_now_usec() - change->began;

	if (elapsed > ELECTION_USEC)
		return MIN2(elapsed, STEP_DEADLINE_USEC) / 3;
	if (change->paused && ((*change->step)->conditions & STEP_IF_REPLICATED))
		return ELECTION_ASK_USEC + elapsed / 8;
	return STORE_ASK_USEC;
}

static void attempt(struct change *change)
{
	const struct step *step = *change->step;

	if (!change->began) {
		change->began = boot_now_usec();
		strv_push(&change->record->steps, xstrdup(step->what));
	}
	change->batch = batch_new(change->meshd, on_answered, change);
	change->batch->server_usec = request_usec(change);
	if (step->ask)
		step->ask(change);
	batch_run(change->batch);
}

static void dispatch(void *userdata)
{
	struct change *change = userdata;

	if (!*change->step) {
		finish(change);
	} else if (is_superseded(change)) {
		step_wait(change, "another quorum change has superseded this one");
		fail(change, "finish the quorum change", nothing);
	} else if (change->needs_lease && boot_now_usec() >= held_lease_deadline(change->lease)) {
		step_wait(change, "the cluster lease was lost");
		fail(change, (*change->step)->what, methods[change->order->method].undo);
	} else if (is_stopped(change)) {
		timer_arm(change->timer, REPEAT_USEC);
	} else {
		attempt(change);
	}
}

/* --- starting a change */

static struct change *change_new(struct meshd *meshd)
{
	struct change *change = xcalloc(1, sizeof(*change));
	struct quorum_change *record = codec_new(&quorum_change_schema);

	change_free_all(meshd->tracker);
	meshd->tracker->change = change;
	change->meshd = meshd;
	change->tracker = meshd->tracker;
	change->order = codec_copy(&quorum_order_schema, meshd->tracker->note->order);
	change->timer = timer_new(meshd->loop, dispatch, change);
	change->generation = meshd->tracker->note->current->generation;
	change->record = record;
	record->id = xstrdup(change->order->id);
	record->method = change->order->method;
	record->coordinator = xstrdup(meshd->machine);
	record->operator_ = xstrdup(change->order->operator_);
	record->since = time_format(time_now_usec());
	return change;
}

static bool replaces_empty_store(const struct meshd *meshd, const struct quorum_order *order)
{
	return order->backup && !streq(order->backup->store, meshd->marker->store) &&
	       !meshd->marker->seen[STREAMS_MANIFESTS].sequence;
}

/* A failed change may wait forever for a store that never comes back, so a recovery may supersede
 * the change. */
static int check_order(const struct meshd *meshd, const struct quorum_order *order,
		       struct failure *failure)
{
	const struct tracker *tracker = meshd->tracker;

	if (tracker->note->order &&
	    !(order->method == METHOD_RECOVERY && tracker->change->record->error))
		return failure_set(failure, FAILURE_STALE,
				   "wait for it to finish, then repeat the command",
				   "cannot change the quorum: another change is running");
	if (meshd->compaction || meshd->accepting)
		return failure_set(failure, FAILURE_STALE,
				   "wait for it to finish, then repeat the command",
				   "cannot change the quorum: `store %s` is running",
				   meshd->accepting ? "accept" : "compact");
	if (!meshd->marker || !streq(order->next->store, meshd->marker->store))
		return failure_set(
			failure, FAILURE_REFUSED, "repeat the command",
			"cannot change the quorum: the plan was made for a different store");
	if (order->method == METHOD_RECOVERY && meshd->verdict.state == STORE_GOOD &&
	    !meshd->verdict_outdated && !objections_next(meshd, NULL) &&
	    !repair_unreadable(meshd) && !poll_is_paused(meshd->poll) &&
	    !replaces_empty_store(meshd, order))
		return failure_set(failure, FAILURE_REFUSED, "run `ployzctl status`",
				   "cannot recover the store: it has a quorum again");
	return choose_check(tracker->note->current, order, meshd->machine, failure);
}

int change_begin(struct meshd *meshd, const struct quorum_order *order, struct failure *failure)
{
	_cleanup_free_ char *machines = quorum_machines(order->next), *random = hex_random(24);
	struct quorum_note *note;
	struct quorum *next;
	int r = check_order(meshd, order, failure);

	if (r < 0)
		return r;
	note = codec_copy(&quorum_note_schema, meshd->tracker->note);
	quorum_order_free(note->order);
	note->order = codec_copy(&quorum_order_schema, order);
	next = note->order->next;
	free(next->password);
	next->password = streq(next->cluster, note->current->cluster)
				 ? xstrdup(note->current->password)
				 : xasprintf("p%s", random);
	r = tracker_update(meshd->tracker, note, failure);
	if (r < 0)
		return r;
	log_notice("starting quorum change %s (%s) at the request of operator %s; stores: %s",
		   order->id, quorum_method_names[order->method],
		   order->operator_ ? order->operator_ : "(unknown)", machines);
	if (replaces_empty_store(meshd, order))
		lost_accept(meshd, next->generation);
	enter(change_new(meshd), order->backup ? restore : methods[order->method].steps);
	return 0;
}

void change_resume(struct meshd *meshd)
{
	const struct quorum_note *note = meshd->tracker->note;
	struct change *change;

	if (!note->order)
		return;
	change = change_new(meshd);
	if (quorum_compare(note->current, note->order->next) == 0) {
		enter(change, closing);
		return;
	}
	step_wait(change, "meshd on machine %s was restarted", meshd->machine);
	fail(change, "finish the quorum change", methods[note->order->method].undo);
}

void change_serve(struct bus_call *call, void *request, void *userdata)
{
	struct meshd *meshd = userdata;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (change_begin(meshd, request, &failure) < 0)
		bus_call_fail(call, &failure);
	else
		bus_call_ok(call, meshd->tracker->change->record);
}

void change_serve_progress(struct meshd *meshd, struct direct_call *call, const void *request)
{
	const struct change *change = meshd->tracker->change;
	const struct change_ref *ref = request;

	if (change && streq(change->record->id, ref->id))
		direct_call_end(call, NULL, change->record);
	else
		direct_call_refuse(call, "meshd is not executing change %s", ref->id);
}
