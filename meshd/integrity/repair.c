/* Keeps a damaged store from answering for the others, reports it, and serves store.repair.
 *
 * Only the leader of a stream answers reads, so its machine gives up the leadership when any
 * machine contradicts it. A repair restarts the store with an empty directory, and nats-server
 * fills that from the leaders. */
#include "meshd/integrity/integrity.h"
#include "meshd/integrity/repair-guard.h"
#include "meshd/meshd.h"
#include "meshd/tracker/tracker.h"

/* How long a leader may be behind before it counts as damaged; a new leader can lag briefly. */
#define BEHIND_USEC 10000000ull
#define STEP_DOWN_USEC 3000000ull /* between two requests to step down */
/* Limits the requests to step down, so that the elections end if all stores are contradicted. */
#define STEP_DOWNS_MAX 4

bool repair_has_stable_seat(const struct meshd *meshd)
{
	const struct quorum_note *note = meshd->tracker->note;

	return meshd->has_store && !note->next && !note->current->unfinished;
}

bool repair_is_replicated(const struct meshd *meshd)
{
	return repair_has_stable_seat(meshd) && meshd->tracker->note->current->n_seats > 1;
}

static const char *own_seat(const struct meshd *meshd)
{
	const struct seat *seat = quorum_seat(meshd->tracker->note->current, meshd->machine);

	return seat ? seat->id : NULL;
}

/* Returns the damage mark, or NULL. A mark expires when the seat or generation changes, or when the
 * witness, whose mirror may have been wrong, is no longer a member. */
static const struct damage_mark *current_mark(const struct meshd *meshd)
{
	const struct damage_mark *mark = meshd->tracker->note->damage;

	return mark && meshd->marker && streq(mark->seat, own_seat(meshd)) &&
			       mark->generation == meshd->marker->generation &&
			       objections_is_member(meshd, mark->witness)
		       ? mark
		       : NULL;
}

void repair_mark(struct meshd *meshd, const char *stream, const char *witness)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const struct damage_mark *mark = current_mark(meshd);
	struct quorum_note *note;

	if (mark && strv_contains(mark->streams, stream))
		return;
	log_error("the store on this machine has lost entries of %s; moving its leader", stream);
	note = codec_copy(&quorum_note_schema, meshd->tracker->note);
	if (!mark) {
		damage_mark_free(note->damage);
		note->damage = codec_new(&damage_mark_schema);
		note->damage->seat = xstrdup(own_seat(meshd));
		note->damage->generation = meshd->marker->generation;
		note->damage->witness = xstrdup(witness);
	}
	strv_push(&note->damage->streams, xstrdup(stream));
	if (tracker_update(meshd->tracker, note, &failure) < 0)
		log_failure(&failure);
	poll_within(meshd, 0);
}

void repair_note_recount(struct meshd *meshd, enum streams_id id, bool damaged)
{
	const int64_t generation = damaged ? meshd->marker->generation : 0;

	if (damaged && meshd->tracker->unreadable[id] != generation)
		log_error("the store cannot read some entries of %s", streams_rows[id].name);
	meshd->tracker->unreadable[id] = generation;
}

const char *repair_unreadable(const struct meshd *meshd)
{
	for (enum streams_id id = 0; meshd->marker && id < STREAMS_COUNT; id++)
		if (meshd->tracker->unreadable[id] == meshd->marker->generation)
			return streams_rows[id].name;
	return NULL;
}

/* --- the leaders */

static void on_stepped_down(void *userdata)
{
	struct meshd *meshd = userdata;
	struct repair *repair = &meshd->tracker->repair;
	const struct failure *failure = batch_failure(repair->batch);

	if (failure)
		log_warning("cannot move a leader off the damaged store: %s; retrying",
			    failure->message);
	batch_free(steal(repair->batch));
	bus_free(steal(repair->admin));
	poll_within(meshd, STORE_CONFIRM_USEC);
}

static bool leads(const struct meshd *meshd, const struct damage_mark *mark, enum streams_id id)
{
	return mark && strv_contains(mark->streams, streams_rows[id].name) &&
	       streq(meshd->poll->store[id].leader, meshd->machine);
}

/* Asks this machine's store to give up the leadership of its damaged streams. Blocks for at most 1
 * s. */
static void step_down(struct meshd *meshd)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const struct damage_mark *mark = current_mark(meshd);
	struct repair *repair = &meshd->tracker->repair;
	bool any = false;

	for (enum streams_id id = 0; id < STREAMS_COUNT; id++)
		any |= leads(meshd, mark, id);
	if (!any && meshd->verdict.state == STORE_GOOD && !objections_next(meshd, NULL))
		repair->step_downs = 0;
	if (!any || repair->batch || repair->step_downs >= STEP_DOWNS_MAX ||
	    boot_now_usec() - repair->stepped_down < STEP_DOWN_USEC)
		return;
	repair->step_downs++;
	repair->stepped_down = boot_now_usec();
	if (operations_connect(meshd, USER_ADMIN, &repair->admin, &failure) < 0)
		log_failure(&failure);
	repair->batch = batch_new(meshd, on_stepped_down, meshd);
	for (enum streams_id id = 0; id < STREAMS_COUNT; id++)
		if (leads(meshd, mark, id))
			batch_stream(repair->batch, repair->admin, "LEADER.STEPDOWN", id, NULL);
	batch_run(repair->batch);
}

static void on_announced(void *userdata)
{
	struct repair *repair = userdata;
	const struct failure *failure = batch_failure(repair->batch);

	if (failure) {
		log_warning("cannot have the daemons read the store again: %s; retrying",
			    failure->message);
		memset(repair->announced, 0, sizeof(repair->announced));
	}
	batch_free(steal(repair->batch));
	bus_free(steal(repair->admin));
}

static bool needs_announcement(const struct meshd *meshd, const struct damage_mark *mark,
			       enum streams_id id)
{
	return mark && strv_contains(mark->streams, streams_rows[id].name) &&
	       !leads(meshd, mark, id) && !meshd->tracker->repair.announced[id];
}

/* Has the daemons read a stream again once an intact store leads it. Blocks for at most 1 s. */
static void announce(struct meshd *meshd)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const struct damage_mark *mark = current_mark(meshd);
	struct repair *repair = &meshd->tracker->repair;
	_cleanup_free_ char *value = NULL;
	bool any = false;

	for (enum streams_id id = 0; id < STREAMS_COUNT; id++) {
		repair->announced[id] &= mark && !leads(meshd, mark, id);
		any |= needs_announcement(meshd, mark, id);
	}
	if (!any || repair->batch || meshd->verdict.state != STORE_GOOD)
		return;
	if (operations_connect(meshd, USER_ADMIN, &repair->admin, &failure) < 0)
		log_failure(&failure);
	value = id_new();
	repair->batch = batch_new(meshd, on_announced, repair);
	for (enum streams_id id = 0; id < STREAMS_COUNT; id++) {
		json_t *config = NULL, *metadata = NULL;

		if (!needs_announcement(meshd, mark, id))
			continue;
		config = json_deep_copy(meshd->poll->store[id].config);
		metadata = json_object_get(config, "metadata");
		json_object_set_new(metadata, STREAMS_UPDATED, json_string("yes"));
		json_object_set_new(metadata, STREAMS_REREAD, json_string(value));
		batch_stream(repair->batch, repair->admin, "UPDATE", id, config);
		repair->announced[id] = true;
	}
	batch_run(repair->batch);
}

/* Returns whether the objection is to this machine's store. */
static bool take_objection(struct meshd *meshd, const char *witness,
			   const struct objection *objection)
{
	const struct repair *repair = &meshd->tracker->repair;

	if (!objection || !objection->replica || !streq(objection->leader, meshd->machine) ||
	    !streams_find(objection->stream))
		return false;
	if (objection->damaged ||
	    (repair->accused && boot_now_usec() - repair->accused >= BEHIND_USEC))
		repair_mark(meshd, objection->stream, witness);
	return true;
}

/* Restarts the store, and only then clears `store_outdated` in the note, so that a meshd that is
 * killed in between repeats the restart. Returns 0, or a negative errno with `failure` set. */
static int restart_store(struct meshd *meshd, struct failure *failure)
{
	struct quorum_note *note = NULL;

	log_notice("restarting the store with the empty directory %s/%s", meshd->config->store_data,
		   meshd->tracker->note->directory);
	if (servers_restart(meshd->config, "store") < 0)
		return failure_set(failure, FAILURE_FAILED,
				   "run `systemctl restart ployz-store` there",
				   "cannot restart the store on machine %s", meshd->machine);
	note = codec_copy(&quorum_note_schema, meshd->tracker->note);
	note->store_outdated = false;
	return tracker_update(meshd->tracker, note, failure);
}

void repair_polled(struct meshd *meshd)
{
	_cleanup_(objection_freep) struct objection *own = objections_own(meshd);
	struct repair *repair = &meshd->tracker->repair;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	bool accused;

	if (meshd->tracker->note->store_outdated && restart_store(meshd, &failure) < 0)
		log_failure(&failure);
	if (!repair_is_replicated(meshd) || !meshd->marker)
		return;
	accused = take_objection(meshd, meshd->machine, own);
	for (const struct map_item *i = NULL; (i = objections_next(meshd, i));)
		accused |= take_objection(meshd, i->key, i->value);
	if (!accused || !repair->accused)
		repair->accused = accused ? boot_now_usec() : 0;
	step_down(meshd);
	announce(meshd);
}

/* Reports the store's damage, unless meshd already reports an error with its own next step. Reports
 * another machine's objection instead of advising a repair, because the objection can remain here
 * after that machine has stopped reporting it. */
void repair_check(const struct meshd *meshd, struct problem_list *list)
{
	_cleanup_(failure_clear) struct failure objection = FAILURE_INIT;
	const char *unreadable = repair_unreadable(meshd);
	const struct damage_mark *mark = current_mark(meshd);
	_cleanup_free_ char *streams = mark ? strv_join(mark->streams, ", ") : NULL;

	if (failure_is_set(&meshd->error))
		return;
	if (unreadable)
		problem_add(list, PROBLEM_STORE_DAMAGED, NULL, next_local(NEXT_RECOVER),
			    "the store is damaged: it cannot read some entries of %s, so it cannot "
			    "be backed up or moved",
			    unreadable);
	if (!mark)
		return;
	if (objections_refuse(meshd, &objection) < 0)
		problem_add_failure(list, PROBLEM_STORE_DAMAGED, NULL, &objection);
	else
		problem_add(list, PROBLEM_STORE_DAMAGED, NULL,
			    next_step_new("run `ployzctl store repair %s`", meshd->machine),
			    "the store on this machine is damaged: its replica of %s has lost "
			    "entries that the other stores have",
			    streams);
}

/* --- store.repair */

static int restart_empty(struct meshd *meshd, struct failure *failure)
{
	struct quorum_note *note = codec_copy(&quorum_note_schema, meshd->tracker->note);
	_cleanup_free_ char *id = id_new();
	int r;

	damage_mark_free(steal(note->damage));
	free(note->directory);
	note->directory = xasprintf("%s-%s", own_seat(meshd), id);
	note->store_outdated = true;
	r = tracker_update(meshd->tracker, note, failure);
	return r < 0 ? r : restart_store(meshd, failure);
}

static void on_polled(struct poll *result, void *userdata)
{
	_cleanup_(poll_freep) struct poll *poll = result;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct meshd *meshd = userdata;
	struct repair *repair = &meshd->tracker->repair;

	repair->polling = NULL;
	if (failure_is_set(&poll->unanswered))
		bus_call_fail(steal(repair->call), &poll->unanswered);
	else if (!repair_is_replicated(meshd))
		bus_call_failf(
			steal(repair->call), FAILURE_REFUSED,
			"run `ployzctl quorum show`; `ployzctl recover` rebuilds a single store",
			"cannot repair the store on machine %s: it is not one of several "
			"stores, or the quorum is changing",
			meshd->machine);
	else if (repair_guard(meshd->tracker->note->current, meshd->machine, poll, &failure) < 0 ||
		 restart_empty(meshd, &failure) < 0)
		bus_call_fail(steal(repair->call), &failure);
	else
		bus_call_ok(steal(repair->call), NULL);
}

static void on_verified(struct bus_call *call, _unused_ void *request, void *userdata)
{
	struct meshd *meshd = userdata;
	struct repair *repair = &meshd->tracker->repair;

	if (repair->call) {
		bus_call_failf(call, FAILURE_REFUSED, "run `ployzctl quorum show`",
			       "cannot repair the store on machine %s: another repair is starting",
			       meshd->machine);
		return;
	}
	repair->call = call;
	repair->polling = poll_start(meshd, on_polled, meshd);
}

/* The leaders are checked first, because the damaged store may have entries that they lack. */
void repair_serve(struct bus_call *call, _unused_ void *request, void *userdata)
{
	verify_then(userdata, VERIFY_ALL_ENTRIES, call, on_verified);
}

void repair_free(struct tracker *tracker)
{
	batch_free(tracker->repair.batch);
	bus_free(tracker->repair.admin);
	poll_cancel(tracker->repair.polling);
	if (tracker->repair.call)
		bus_call_drop(tracker->repair.call);
}
