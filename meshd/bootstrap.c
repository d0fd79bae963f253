/* Polls the store, evaluates its state, and acts on the verdict.
 *
 * The store's streams are created once, on request. The marker records what this machine has seen
 * of them; a store that contradicts the marker is reported and left unchanged. After start-up, the
 * same poll monitors the store. */
#include "meshd/integrity/integrity.h"
#include "meshd/meshd.h"
#include "meshd/quorum/quorum.h"
#include "meshd/tracker/tracker.h"

#define POLLING_MACHINES 64 /* up to this many machines poll at the full rate */

static void set_step(struct meshd *meshd, enum bootstrap_step step)
{
	if (meshd->step == step)
		return;
	meshd->step = step;
	daemon_status(meshd->daemon, "%s", watch_step_text(meshd));
}

/* --- steps that failed and are retried */

static void pause_then_poll(struct meshd *meshd)
{
	timer_arm(meshd->timer, meshd->retry_usec);
	meshd->retry_usec = MIN2(meshd->retry_usec * 2, STORE_RETRY_MAX_USEC);
}

/* The store starts at the same time as meshd, so an unanswered request is reported only after a
 * delay; a refusal is reported at once. */
static void report_failing(struct meshd *meshd, struct failing *failing, const char *what,
			   const struct failure *failure)
{
	uint64_t now = boot_now_usec(), unanswered;

	if (!failing->since)
		failing->since = now;
	unanswered = failure_is_transient(failure) ? now - failing->since : UINT64_MAX;
	if (unanswered >= (meshd->creating ? STORE_CREATE_USEC : STORE_UNREACHABLE_USEC))
		meshd->settled = true;
	if (failure_is_set(&failing->reported) || unanswered < STORE_UNREACHABLE_USEC)
		return;
	failure_set(&failing->reported, FAILURE_FAILED, failure->hint, "cannot %s: %s", what,
		    failure->message);
	log_warning("cannot %s: %s; retrying (running containers are not affected)%s%s", what,
		    failure->message, failure->hint ? "; " : "",
		    failure->hint ? failure->hint : "");
}

static void recovered(struct failing *failing, const char *report)
{
	if (failure_is_set(&failing->reported))
		log_notice("%s", report);
	failure_clear(&failing->reported);
	failing->since = 0;
}

static void retry(struct meshd *meshd, const char *what, const struct failure *failure)
{
	report_failing(meshd, &meshd->failing, what, failure);
	pause_then_poll(meshd);
}

static void succeeded(struct meshd *meshd)
{
	recovered(&meshd->failing, "this machine's streams and records are up to date");
	meshd->retry_usec = STORE_RETRY_USEC;
}

/* --- the marker */

int bootstrap_mark(struct meshd *meshd, const struct poll *poll)
{
	const char *state = meshd->config->daemon.state;
	_cleanup_(marker_freep) struct marker *known = store_known(meshd->marker, poll);
	_cleanup_(marker_freep) struct marker *marker = NULL;
	_cleanup_free_ char *now = time_format(time_now_usec());
	bool changed = false, taken;
	int r;

	marker = store_mark(meshd->marker, known, meshd->init, poll, now, &changed);
	if (!changed)
		return 0;
	taken = !meshd->marker || meshd->marker->generation != marker->generation;
	/* Reset the saved nonces: facts from another generation must not be taken as evidence that
	 * another machine uses this id. */
	if (taken && meshd->note && meshd->marker) {
		facts_note_free(meshd->note);
		meshd->note = codec_new(&facts_note_schema);
		r = facts_note_write(state, meshd->note);
		if (r < 0)
			return r;
	}
	r = marker_write(state, marker);
	if (r < 0)
		return r;
	if (taken)
		log_notice("this machine belongs to %s%s%sstore %s, generation %lld",
			   marker->cluster ? "cluster " : "",
			   marker->cluster ? marker->cluster : "", marker->cluster ? ", " : "",
			   marker->store, (long long)marker->generation);
	marker_free(meshd->marker);
	meshd->marker = steal(marker);
	if (meshd->init) {
		init_request_remove(state);
		init_request_free(steal(meshd->init));
	}
	if (taken)
		meshd->record_step = RECORD_FACTS;
	return 0;
}

static void report_marker(struct meshd *meshd, int r)
{
	if (r < 0 && !meshd->marker_failed)
		log_errno(LOG_ERR, r, "cannot write %s/store.json; retrying",
			  meshd->config->daemon.state);
	meshd->marker_failed = r < 0;
}

/* --- streams and mirrors */

static void on_operations(const struct failure *failure, void *userdata)
{
	struct meshd *meshd = userdata;

	operations_free(steal(meshd->operations));
	if (failure) {
		retry(meshd,
		      meshd->step == BOOTSTRAP_CREATE ? "create the streams of the store"
						      : "update the local mirrors",
		      failure);
		return;
	}
	timer_arm(meshd->timer, 0);
}

static void create_streams(struct meshd *meshd)
{
	set_step(meshd, BOOTSTRAP_CREATE);
	meshd->operations = operations_new(meshd, on_operations, meshd);
	for (size_t i = 0; i < STREAMS_COUNT; i++)
		if (meshd->poll->store[i].result == POLL_ABSENT)
			operations_add(
				meshd->operations, STREAM_CREATE, (enum streams_id)i, false,
				streams_config((enum streams_id)i, 1, 1, meshd->init->store));
	operations_run(meshd->operations);
}

static void add_limit(struct meshd *meshd, enum streams_id id, bool mirror)
{
	json_t *config = json_copy((mirror ? meshd->poll->mirrors : meshd->poll->store)[id].config);

	json_object_set_new(config, "max_msgs_per_subject",
			    json_integer(streams_rows[id].per_subject));
	operations_add(meshd->operations, STREAM_UPDATE, id, mirror, config);
}

static bool has_stalled(struct meshd *meshd, enum streams_id id)
{
	const struct polled_stream *stream = &meshd->poll->store[id];
	struct stall *stall = &meshd->stalls[id];
	const uint64_t now = boot_now_usec();

	if (mirror_stalled(stall, &meshd->poll->mirrors[id], stream, now))
		return true;
	return stall->since && now - stall->since >= STORE_CONFIRM_USEC &&
	       stream->bytes <= MIRROR_SMALL_BYTES && attach_was_missed(meshd, id);
}

/* A mirror of the store's generation may have the only copy of an entry. */
static bool may_replace(struct meshd *meshd, const struct polled_stream *mirror)
{
	return !mirror->messages || mirror_outdated(mirror, meshd->marker) || audits_permit(meshd);
}

static void add_mirror(struct meshd *meshd, enum streams_id id)
{
	const struct polled_stream *mirror = &meshd->poll->mirrors[id];
	const struct polled_stream *stream = &meshd->poll->store[id];
	struct operations *operations = meshd->operations;
	bool stalled = has_stalled(meshd, id);

	if (rebuild_is_of(meshd, id) || !lost_is_settled(meshd, id))
		return;
	switch (mirror_decide(mirror, stream, meshd->marker, streams_rows[id].per_subject,
			      stalled || meshd->audits.holes[id])) {
	case MIRROR_LEAVE:
		break;
	case MIRROR_CREATE:
		operations_add(operations, STREAM_CREATE, id, true,
			       operations_mirror_config(meshd, id));
		break;
	case MIRROR_DELETE:
		if (may_replace(meshd, mirror))
			operations_add(operations, STREAM_DELETE, id, true, NULL);
		break;
	case MIRROR_UPDATE:
		if (!meshd->compaction)
			add_limit(meshd, id, true);
		break;
	case MIRROR_REBUILD:
		if (meshd->rebuilding || meshd->compaction)
			break;
		/* Replace the old mirror only if there is disk space for the new one. */
		if (mirror->result == POLL_PRESENT &&
		    !server_has_room(&meshd->servers[1], stream->bytes))
			break;
		if (!may_replace(meshd, mirror))
			break;
		if (stalled)
			log_notice("the local mirror of %s has stalled at entry %lld of %lld; "
				   "rebuilding it",
				   streams_rows[id].name, (long long)mirror->last_sequence,
				   (long long)stream->last_sequence);
		meshd->stalls[id] = (struct stall){ .since = 0 };
		rebuild_start(meshd, id);
		break;
	}
}

static bool is_lowered(const struct polled_stream *stream, enum streams_id id)
{
	int64_t limit = streams_rows[id].per_subject;

	return limit > 0 && stream->per_subject > 0 && stream->per_subject < limit;
}

/* An interrupted compaction leaves limits that are too low. Another machine's compaction may still
 * be running, so the limits are raised only after a delay. */
static bool may_raise_limits(struct meshd *meshd)
{
	uint64_t now = boot_now_usec();
	bool lowered = false;

	for (size_t i = 0; i < STREAMS_COUNT; i++)
		lowered |= is_lowered(&meshd->poll->store[i], (enum streams_id)i);
	if (!lowered || meshd->compaction || !meshd->has_store || meshd->tracker->note->next) {
		meshd->lowered_since = 0;
		return false;
	}
	if (!meshd->lowered_since)
		meshd->lowered_since = now;
	return !meshd->started || now - meshd->lowered_since >= LIMIT_REPAIR_USEC;
}

/* Starts the necessary updates of streams and mirrors. Returns false if there are none. */
static bool update_streams(struct meshd *meshd)
{
	bool raise = may_raise_limits(meshd);

	meshd->operations = operations_new(meshd, on_operations, meshd);
	for (size_t i = 0; i < STREAMS_COUNT; i++) {
		if (streams_rows[i].mirrored)
			add_mirror(meshd, (enum streams_id)i);
		if (raise && is_lowered(&meshd->poll->store[i], (enum streams_id)i))
			add_limit(meshd, (enum streams_id)i, false);
	}
	if (!operations_count(meshd->operations)) {
		operations_free(steal(meshd->operations));
		return false;
	}
	if (!meshd->started)
		set_step(meshd, BOOTSTRAP_MIRRORS);
	operations_run(meshd->operations);
	return true;
}

/* --- acting on the verdict */

/* In a large cluster, machines without a store poll less often, to limit the load on the stores. */
static uint64_t poll_usec(const struct meshd *meshd, uint64_t usec)
{
	size_t machines = meshd->mesh && !meshd->has_store ? meshd->mesh->contacts.count : 0;

	return MAX2(usec, usec * machines / POLLING_MACHINES);
}

static bool awaits_rebuild(const struct meshd *meshd)
{
	for (enum streams_id id = 0; id < STREAMS_COUNT; id++)
		if (meshd->stalls[id].since && attach_was_missed(meshd, id))
			return true;
	return false;
}

static void watch_on(struct meshd *meshd)
{
	timer_arm(meshd->timer,
		  servers_error(meshd) || awaits_rebuild(meshd) || poll_is_paused(meshd->poll) ||
				  meshd->tracker->behind || objections_next(meshd, NULL) ||
				  failure_is_set(&meshd->excluded)
			  ? WATCH_ERROR_USEC
			  : poll_usec(meshd, WATCH_USEC));
}

static void on_records_done(struct meshd *meshd)
{
	_cleanup_free_ char *subnet = plan_subnet_text(&meshd->pool, meshd->subnet);

	meshd->record_step = RECORD_DONE;
	succeeded(meshd);
	set_step(meshd, BOOTSTRAP_DONE);
	if (!meshd->started)
		log_info("machine %s (%s), subnet %s", meshd->machine, meshd->name, subnet);
	meshd->started = true;
	meshd->settled = true;
	watch_on(meshd);
}

static const struct records_ops records_ops = { .done = on_records_done, .retry = retry };

static void act_good(struct meshd *meshd)
{
	report_marker(meshd, bootstrap_mark(meshd, meshd->poll));
	if (update_streams(meshd))
		return;
	if (failure_is_set(&meshd->excluded)) {
		meshd->settled = true;
		watch_on(meshd);
	} else if (meshd->record_step != RECORD_DONE || meshd->facts_changed) {
		set_step(meshd, BOOTSTRAP_RECORDS);
		records_run(meshd, &records_ops);
	} else {
		succeeded(meshd);
		set_step(meshd, BOOTSTRAP_DONE);
		records_check(meshd);
		lease_copy_update(meshd);
		if (!meshd->rebuilding)
			compact_mirrors(meshd);
		watch_on(meshd);
	}
}

static void act_take(struct meshd *meshd)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	int r;

	records_stop(meshd);
	r = bootstrap_mark(meshd, meshd->poll);
	if (r == 0) {
		timer_arm(meshd->timer, 0);
		return;
	}
	failure_set(&failure, FAILURE_FAILED, NULL, "%s", strerror(-r));
	retry(meshd, "write the store marker to the state directory", &failure);
}

static void act_unreachable(struct meshd *meshd)
{
	records_stop(meshd);
	memset(meshd->stalls, 0, sizeof(meshd->stalls));
	if (!meshd->started)
		set_step(meshd, BOOTSTRAP_POLL);
	report_failing(meshd, &meshd->unreachable, "reach the store", &meshd->poll->unanswered);
	if (meshd->started)
		timer_arm(meshd->timer, poll_usec(meshd, WATCH_ERROR_USEC));
	else
		pause_then_poll(meshd);
}

static void act_uninitialised(struct meshd *meshd)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (meshd->step != BOOTSTRAP_WAIT) {
		store_failure(&meshd->verdict, meshd->known, meshd->init, meshd->poll, &failure);
		log_notice("%s; %s", failure.message, failure.hint);
	}
	set_step(meshd, BOOTSTRAP_WAIT);
	meshd->settled = true;
	timer_arm(meshd->timer, STORE_RETRY_MAX_USEC);
}

static void note_damaged_leader(struct meshd *meshd)
{
	const char *leader = meshd->poll->store[meshd->verdict.stream].leader;

	if (!meshd->damaged_leader)
		meshd->damaged_leader = xstrdup(leader);
	meshd->stores_agree |= !streq(leader, meshd->damaged_leader);
}

/* Reports the error only after another poll has confirmed it. Nothing is written to the store until
 * an operator intervenes. */
static void act_error(struct meshd *meshd)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	enum store_state suspected = meshd->suspected;

	records_stop(meshd);
	meshd->suspected = meshd->verdict.state;
	if (suspected != meshd->verdict.state) {
		timer_arm(meshd->timer, STORE_CONFIRM_USEC);
		return;
	}
	if (meshd->verdict.state == STORE_DAMAGED)
		note_damaged_leader(meshd);
	store_failure(&meshd->verdict, meshd->known, meshd->init, meshd->poll, &failure);
	if (!streq(failure.message, meshd->error.message))
		log_error("%s; meshd will not write to the store; %s", failure.message,
			  failure.hint);
	failure_move(&meshd->error, &failure);
	set_step(meshd, BOOTSTRAP_ERROR);
	meshd->settled = true;
	timer_arm(meshd->timer, WATCH_ERROR_USEC);
}

static void act(struct meshd *meshd)
{
	enum store_state state = meshd->verdict.state;

	if (state != STORE_UNREACHABLE)
		recovered(&meshd->unreachable, "the store is reachable again");
	if (!store_is_error(state) && state != STORE_UNREACHABLE) {
		meshd->suspected = STORE_UNKNOWN;
		meshd->stores_agree = false;
		free(steal(meshd->damaged_leader));
		if (failure_is_set(&meshd->error))
			log_notice("the store is usable again");
		failure_clear(&meshd->error);
	}
	switch (state) {
	case STORE_UNKNOWN:
		break;
	case STORE_UNREACHABLE:
		act_unreachable(meshd);
		break;
	case STORE_UNINITIALISED:
		act_uninitialised(meshd);
		break;
	case STORE_CREATE:
		create_streams(meshd);
		break;
	case STORE_TAKE:
		act_take(meshd);
		break;
	case STORE_GOOD:
		act_good(meshd);
		break;
	default:
		act_error(meshd);
	}
}

static void on_polled(struct poll *poll, void *userdata)
{
	struct meshd *meshd = userdata;
	_cleanup_(poll_freep) struct poll *previous = meshd->poll;
	enum store_state before = meshd->verdict.state;

	meshd->polling = NULL;
	meshd->poll = poll;
	lost_polled(meshd);
	marker_free(meshd->known);
	meshd->known = store_known(meshd->marker, poll);
	meshd->verdict = store_judge(meshd->marker, meshd->known, meshd->init, poll);
	meshd->verdict_outdated = false;
	if (before != meshd->verdict.state)
		meshd->since = time_now_usec();
	audits_polled(meshd, previous);
	watch_report(meshd);
	tracker_polled(meshd->tracker);
	mesh_judged(meshd->mesh);
	store_users_judged(meshd->store_users);
	logins_judged(meshd->logins);
	revoked_polled(meshd->revoked);
	act(meshd);
	attach_polled(meshd);
	repair_polled(meshd);
	scrub_polled(meshd->tracker);
	/* An audit has ended during this poll. */
	if (meshd->audits.suspects.count && meshd->audits.ended > poll->began)
		poll_within(meshd, 0);
}

/* Reads the `init` request. It may appear at any time, because `init` can run while meshd is
 * already running. */
static void read_request(struct meshd *meshd)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (meshd->marker)
		return;
	init_request_free(steal(meshd->init));
	if (init_request_read(meshd->config->daemon.state, &meshd->init, &failure) < 0)
		log_failure(&failure);
	meshd->creating |= !!meshd->init;
}

static void poll_now(void *userdata)
{
	struct meshd *meshd = userdata;

	servers_poll(meshd);
	if (meshd->polling || meshd->operations)
		return;
	read_request(meshd);
	meshd->polling = poll_start(meshd, on_polled, meshd);
}

void bootstrap_start(struct meshd *meshd)
{
	meshd->timer = timer_new(meshd->loop, poll_now, meshd);
	meshd->retry_usec = STORE_RETRY_USEC;
	servers_start(meshd);
	timer_arm(meshd->timer, 0);
}

void bootstrap_free(struct meshd *meshd)
{
	failure_clear(&meshd->unreachable.reported);
	failure_clear(&meshd->failing.reported);
	poll_cancel(meshd->polling);
	operations_free(meshd->operations);
	rebuild_free(meshd);
	audits_free(meshd);
	free(meshd->damaged_leader);
	attach_free(meshd);
	bus_request_cancelp(&meshd->lease_copy.request);
	records_free(meshd);
	servers_free(meshd);
	timer_free(meshd->timer);
	poll_free(meshd->poll);
	marker_free(meshd->known);
	marker_free(meshd->marker);
	init_request_free(meshd->init);
	failure_clear(&meshd->error);
}
