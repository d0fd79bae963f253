/* Steps shared by all kinds of quorum change. */
#include "meshd/quorum/change.h"

/* Time limit for notifying the other machines; any that are missed catch up later. */
#define SPREAD_USEC 5000000ull
#define ATTACH_USEC 20000000ull /* long enough to restart a local bus that cannot reach a store */

struct bus *step_admin(struct change *change)
{
	if (!change->admin)
		operations_connect(change->meshd, USER_ADMIN, &change->admin, &change->why);
	return change->admin;
}

struct bus *step_system(struct change *change)
{
	if (!change->system)
		operations_connect(change->meshd, USER_SYSTEM, &change->system, &change->why);
	return change->system;
}

enum step_result step_wait(struct change *change, const char *format, ...)
{
	va_list args;

	va_start(args, format);
	failure_vset(&change->why, FAILURE_FAILED, NULL, format, args);
	va_end(args);
	return STEP_REPEAT;
}

enum step_result step_answered(struct change *change)
{
	const struct failure *failure = batch_failure(change->batch);

	return failure ? step_wait(change, "%s", failure->message) : STEP_DONE;
}

enum step_result step_update(struct change *change, struct quorum_note *note)
{
	return tracker_update(change->tracker, note, &change->why) < 0 ? STEP_REPEAT : STEP_DONE;
}

void step_sync_all(struct change *change)
{
	batch_others(change->batch, batch_sync);
}

bool step_awaits(const struct change *change, const char *machine)
{
	return change->order->method != METHOD_SEATS || strv_contains(change->newcomers, machine) ||
	       tracker_reaches(change->tracker, machine);
}

bool step_may_order(struct change *change)
{
	uint64_t now = boot_now_usec();
	uint64_t pause = (*change->step)->urgent ? ORDER_USEC / 4 : ORDER_USEC;

	if (!change->meta || !change->streams[STREAMS_COUNT - 1].info ||
	    (change->ordered > change->began && now - change->ordered < pause))
		return false;
	change->ordered = now;
	return true;
}

enum step_result step_servers_run(struct change *change)
{
	const struct quorum *next = change->order->next;

	for (size_t i = 0; i < next->n_seats; i++) {
		const char *machine = next->seats[i].machine;
		const struct quorum_sync *sync = batch_answer(change->batch, machine, DIRECT_SYNC);
		_cleanup_free_ char *server = replicas_server(&next->seats[i]);

		if (streq(machine, change->meshd->machine) || !step_awaits(change, machine))
			continue;
		if (!sync)
			return step_wait(change, "machine %s does not answer", machine);
		if (!streq(sync->server, server))
			return step_wait(change, "the store on machine %s has not started",
					 machine);
	}
	return STEP_DONE;
}

/* --- the lease */

static void on_lease(_unused_ void *userdata)
{
	/* Nothing to do: the dispatcher polls the lease. */
}

static bool executes(const char *id, void *userdata)
{
	return streq(((struct change *)userdata)->order->id, id);
}

static void take_lease(struct change *change)
{
	static const struct held_lease_ops ops = { .changed = on_lease, .executes = executes };
	struct tracker *tracker = change->tracker;
	_cleanup_free_ char *now = time_format(time_now_usec());
	const struct lease holder = {
		.ns = (char *)LEASE_CLUSTER,
		.machine = (char *)change->meshd->machine,
		.incarnation = tracker->incarnation,
		.operator_ = change->order->operator_,
		.deploy = change->order->id,
		.verb = (char *)"quorum",
		.since = now,
	};

	if (!tracker->leases)
		tracker->leases = lease_watch_new(change->meshd->bus, NULL, NULL);
	if (!change->lease)
		change->lease =
			held_lease_new(change->meshd->bus, tracker->leases, &holder, &ops, change);
}

static enum step_result judge_lease(struct change *change)
{
	enum held_state state = held_lease_state(change->lease);

	if (state == HELD_TAKING)
		return step_wait(change, "the store does not answer");
	if (state != HELD_HELD) {
		failure_copy(&change->why, held_lease_failure(change->lease));
		return STEP_FAILED;
	}
	change->needs_lease = true;
	return STEP_DONE;
}

/* After a restart, or a pause long enough for the lease to expire, the lease must be acquired again
 * before it can be released. */
static void retake_lease(struct change *change)
{
	if (change->lease && held_lease_state(change->lease) == HELD_LOST) {
		held_lease_free(steal(change->lease));
		free(change->tracker->incarnation);
		change->tracker->incarnation = id_new();
	}
	take_lease(change);
}

static enum step_result release_lease(struct change *change)
{
	change->needs_lease = false;
	retake_lease(change);
	if (held_lease_state(change->lease) == HELD_HELD)
		held_lease_release(change->lease);
	if (held_lease_state(change->lease) == HELD_TAKING ||
	    held_lease_state(change->lease) == HELD_RELEASING)
		return step_wait(change, "the store does not answer");
	failure_copy(&change->why, held_lease_failure(change->lease));
	return failure_is_set(&change->why) ? STEP_FAILED : STEP_DONE;
}

const struct step step_lease = {
	.name = "lease",
	.what = "take the cluster lease",
	.ask = take_lease,
	.judge = judge_lease,
};
const struct step step_release = {
	.name = "release",
	.what = "release the cluster lease",
	.judge = release_lease,
	.limit_usec = STEP_USEC,
	.optional = true,
};

/* --- the streams */

static void ask_streams(struct change *change)
{
	batch_streams(change->batch, step_admin(change));
}

enum step_result step_take_streams(struct change *change)
{
	for (size_t i = 0; i < STREAMS_COUNT; i++)
		json_decref(steal(change->streams[i].info));
	for (size_t i = 0; i < STREAMS_COUNT; i++) {
		const struct batch_item *item = change->batch->items[i];

		if (failure_is_set(&item->failure))
			return step_wait(change, "%s: %s", streams_rows[i].name,
					 item->failure.message);
		if (!json_is_object(json_object_get(item->json, "config")) ||
		    stream_is_leaderless(item->json))
			return step_wait(change, "%s has no leader", streams_rows[i].name);
		change->streams[i].info = json_incref(item->json);
	}
	return STEP_DONE;
}

enum step_result step_current(struct change *change, const char *what, const json_t *cluster)
{
	_cleanup_(stream_view_freep) struct stream_view *view = codec_new(&stream_view_schema);
	const struct quorum *next = change->order->next;

	replicas_read(cluster, next, view);
	if (!view->leader)
		return step_wait(change, "%s has no leader", what);
	for (size_t i = 0; i < next->n_seats; i++) {
		const char *machine = next->seats[i].machine;
		const struct replica_view *replica = stream_view_replica(view, machine);

		if (!step_awaits(change, machine))
			continue;
		if (!replica)
			return step_wait(change, "%s has no replica on machine %s", what, machine);
		if (!replica->current)
			return step_wait(change,
					 "%s is not current on machine %s (%lld operations behind)",
					 what, machine, (long long)replica->lag);
	}
	return STEP_DONE;
}

static int64_t leader_sequence(const struct change_stream *stream)
{
	return json_integer_value(
		json_object_get(json_object_get(stream->info, "state"), "last_seq"));
}

/* When a stream grows from one replica to several, nats-server 2.10 may elect an empty replica as
 * leader. The new replicas receive the entries only once the original replica is the leader. */
static void replace_empty_leaders(struct change *change)
{
	for (size_t i = 0; i < STREAMS_COUNT; i++)
		if (change->streams[i].info &&
		    leader_sequence(&change->streams[i]) < change->streams[i].last)
			batch_stream(change->batch, step_admin(change), "LEADER.STEPDOWN",
				     (enum streams_id)i, NULL);
}

void step_ask_each(struct change *change, const char *subject, const json_t *body)
{
	const struct quorum *next = change->order->next;

	for (size_t i = 0; i < next->n_seats; i++) {
		_cleanup_free_ char *server = replicas_server(&next->seats[i]);
		json_t *request;

		if (!step_awaits(change, next->seats[i].machine))
			continue;
		request = json_deep_copy(body);
		json_object_set_new(request, "server_name", json_string(server));
		batch_request(change->batch, step_system(change), subject, NULL, request);
	}
}

void step_ask_servers(struct change *change)
{
	_cleanup_json_ json_t *body = replicas_request();

	step_ask_each(change, SYSTEM_JSZ, body);
}

/* The leader reports a follower as current once the follower has the Raft log, even while it is
 * still fetching the stream's entries. Each server is therefore also asked for the state of its own
 * replicas. */
static void ask_replicas(struct change *change)
{
	ask_streams(change);
	step_ask_servers(change);
	if (step_may_order(change))
		replace_empty_leaders(change);
}

/* Extends the time limit whenever a replica makes progress. A new replica fsyncs each entry that it
 * fetches, so no fixed limit is enough for a long stream. */
static void note_progress(struct change *change)
{
	int64_t copied = 0;

	for (size_t i = 0; i < STREAMS_COUNT; i++)
		for (size_t k = STREAMS_COUNT; k < change->batch->count; k++) {
			int64_t sequence = replicas_sequence(change->batch->items[k]->json,
							     streams_rows[i].name);

			copied += MIN2(sequence, change->streams[i].last);
		}
	if (copied <= change->copied)
		return;
	change->copied = copied;
	change->advanced = boot_now_usec();
}

static enum step_result judge_replicas(struct change *change)
{
	const struct batch *batch = change->batch;

	note_progress(change);
	if (step_take_streams(change) != STEP_DONE || step_answered(change) != STEP_DONE)
		return STEP_REPEAT;
	for (size_t i = 0; i < STREAMS_COUNT; i++) {
		struct change_stream *stream = &change->streams[i];
		const char *name = streams_rows[i].name;

		if (!stream->last)
			stream->last = leader_sequence(stream);
		if (step_current(change, name, json_object_get(stream->info, "cluster")) !=
		    STEP_DONE)
			return STEP_REPEAT;
		for (size_t k = STREAMS_COUNT; k < batch->count; k++)
			if (replicas_sequence(batch->items[k]->json, name) < stream->last)
				return step_wait(change,
						 "a replica of %s has not reached entry %lld", name,
						 (long long)stream->last);
	}
	return STEP_DONE;
}

/* A restarted store that does not know a leader yet may miss the transfer of leadership in
 * step_vacate, which would cost a full election. */
static enum step_result judge_verified(struct change *change)
{
	if (judge_replicas(change) != STEP_DONE)
		return STEP_REPEAT;
	for (size_t k = STREAMS_COUNT; change->reopens && k < change->batch->count; k++)
		if (!replicas_know_leaders(change->batch->items[k]->json))
			return step_wait(change,
					 "a restarted store does not know every leader yet");
	return STEP_DONE;
}

const struct step step_inspect = {
	.name = "inspect",
	.what = "read the configuration of the streams",
	.ask = ask_streams,
	.judge = step_take_streams,
	.limit_usec = STEP_USEC,
};
const struct step step_replicas = {
	.name = "replicas",
	.what = "bring every replica up to date",
	.ask = ask_replicas,
	.judge = judge_replicas,
	.limit_usec = 2 * STEP_USEC,
	.conditions = STEP_IF_REPLICATED,
};

const struct step step_verify = {
	.name = "verify",
	.what = "verify the replicas",
	.ask = ask_replicas,
	.judge = judge_verified,
	.limit_usec = 2 * STEP_USEC,
	.conditions = STEP_IF_REPLICATED | STEP_IF_UNSYNCED,
};
const struct step step_recheck = {
	.name = "recheck",
	.what = "verify the replicas again",
	.ask = ask_replicas,
	.judge = judge_replicas,
	.limit_usec = 2 * STEP_USEC,
	.conditions = STEP_IF_REPLICATED | STEP_IF_REOPENING,
};

/* --- committing to the new quorum, and the steps after that */

static enum step_result decide(struct change *change)
{
	struct quorum_note *note = codec_copy(&quorum_note_schema, change->tracker->note);

	note_adopt(note, change->order->next);
	if (step_update(change, note) != STEP_DONE)
		return STEP_REPEAT;
	change->needs_lease = false;
	return STEP_DONE;
}

static enum step_result judge_spread(struct change *change)
{
	for (size_t i = 0; i < change->batch->count; i++) {
		const struct batch_item *item = change->batch->items[i];
		const struct quorum_sync *sync = item->answer;

		if (!sync)
			return step_wait(change, "%s", item->failure.message);
		if (quorum_compare(sync->current, change->tracker->note->current) < 0)
			return step_wait(change, "machine %s has not accepted the new quorum",
					 item->key);
	}
	return STEP_DONE;
}

static void probe_machine(struct batch *batch, const char *machine)
{
	if (!strv_contains(batch->meshd->tracker->change->attached, machine))
		batch_ask(batch, machine, DIRECT_PROBE, NULL, PROBE_USEC);
}

static void ask_attached(struct change *change)
{
	probe_machine(change->batch, change->meshd->machine);
	batch_others(change->batch, probe_machine);
}

static enum step_result judge_attached(struct change *change)
{
	enum step_result result = STEP_DONE;

	for (size_t i = 0; i < change->batch->count; i++) {
		const struct batch_item *item = change->batch->items[i];
		const struct store_probe *probe = item->answer;

		if (probe && probe->usable)
			strv_push(&change->attached, xstrdup(item->key));
		else if (item->failure.code != FAILURE_UNREACHABLE)
			result =
				step_wait(change, "machine %s cannot use the store yet", item->key);
	}
	if (change->paused)
		change->record->paused_ms = (int64_t)(boot_now_usec() - change->paused) / 1000;
	return result;
}

static void append_record(struct change *change)
{
	_cleanup_free_ char *subject = subject_make(SUBJECT_QUORUM_STATUS, change->order->id, NULL);
	_cleanup_free_ char *stored = subject_to_store(subject);
	struct quorum_change record = *change->record;

	record.ended = true;
	batch_request(change->batch, change->meshd->bus, stored, NULL,
		      codec_encode(&quorum_change_schema, &record));
}

const struct step step_decide = {
	.name = "decide",
	.what = "activate the new quorum",
	.judge = decide,
	.limit_usec = SPREAD_USEC,
};
const struct step step_spread = {
	.name = "spread",
	.what = "inform the other machines",
	.ask = step_sync_all,
	.judge = judge_spread,
	.limit_usec = SPREAD_USEC,
	.optional = true,
};
const struct step step_attach = {
	.name = "attach",
	.what = "connect the machines to the store",
	.ask = ask_attached,
	.judge = judge_attached,
	.limit_usec = ATTACH_USEC,
	.optional = true,
};
const struct step step_record = {
	.name = "record",
	.what = "record the change",
	.ask = append_record,
	.limit_usec = STEP_USEC,
	.optional = true,
};
