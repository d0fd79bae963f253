/* Steps that add servers to a running quorum and remove others. Each attempt acts on the server
 * state read by the previous attempt and reads it again, so any store machine can finish an
 * interrupted change. */
#include "meshd/quorum/change.h"

#define META_GROUP "the JetStream meta group"
#define REASSIGN_USEC 4000000ull /* time for nats-server to move a removed server's replicas */
#define PREFER_USEC 2000000ull	 /* how long step-down requests name the next leader */
#define JOIN_USEC 8000000ull	 /* time limit for the leader to list a new server */

static enum step_result begin_transition(struct change *change)
{
	const struct quorum *current = change->tracker->note->current, *next = change->order->next;
	_cleanup_(quorum_freep) struct quorum *both = note_transition(current, next);
	struct quorum_note *note;

	if (both->n_seats > (size_t)2 * QUORUM_MAX) {
		step_wait(change, "too many earlier changes are unfinished");
		return STEP_FAILED;
	}
	for (size_t i = 0; i < next->n_seats; i++)
		if (!quorum_seat(current, next->seats[i].machine))
			strv_push(&change->newcomers, xstrdup(next->seats[i].machine));
	note = codec_copy(&quorum_note_schema, change->tracker->note);
	note_adopt(note, both);
	return step_update(change, note);
}

const struct step step_transition = {
	.name = "transition",
	.what = "announce the new set of stores",
	.judge = begin_transition,
	.limit_usec = ORDER_USEC,
};
const struct step step_add = {
	.name = "add",
	.what = "start the new stores",
	.ask = step_sync_all,
	.judge = step_servers_run,
	.limit_usec = STEP_USEC,
};

/* --- the JetStream meta group */

static void ask_meta(struct change *change)
{
	batch_request(change->batch, step_system(change), SYSTEM_JSZ, NULL,
		      json_pack("{s:b}", "leader_only", 1));
}

static enum step_result take_meta(struct change *change, size_t index)
{
	const json_t *data = json_object_get(change->batch->items[index]->json, "data");

	json_decref(change->meta);
	change->meta = json_incref(json_object_get(data, "meta_cluster"));
	return change->meta ? STEP_DONE : step_wait(change, META_GROUP " has no leader");
}

/* Restarts any new server that the leader has not listed in time, because it may be sending no Raft
 * messages (see restart_isolated). */
static void ask_joined(struct change *change)
{
	_cleanup_(stream_view_freep) struct stream_view *view = codec_new(&stream_view_schema);
	const struct quorum *next = change->order->next;
	uint64_t now = boot_now_usec();

	ask_meta(change);
	if (!change->meta || now - MAX2(change->began, change->ordered) < JOIN_USEC)
		return;
	change->ordered = now;
	replicas_read(change->meta, next, view);
	for (size_t i = 0; i < next->n_seats; i++)
		if (view->leader && !stream_view_replica(view, next->seats[i].machine))
			batch_ask(change->batch, next->seats[i].machine, DIRECT_RESTART, NULL,
				  DIRECT_USEC);
}

static enum step_result judge_joined(struct change *change)
{
	return take_meta(change, 0) == STEP_DONE ? step_current(change, META_GROUP, change->meta)
						 : STEP_REPEAT;
}

const struct step step_join = {
	.name = "join",
	.what = "connect the stores to each other",
	.ask = ask_joined,
	.judge = judge_joined,
	.limit_usec = 2 * STEP_USEC,
	.conditions = STEP_IF_REPLICATED,
};

static void ask_all(struct change *change)
{
	batch_streams(change->batch, step_admin(change));
	ask_meta(change);
}

/* Whether the batch has requests besides those of ask_all(). */
static bool has_orders(const struct change *change)
{
	return change->batch->count > STREAMS_COUNT + 1;
}

/* Checks only the reconfiguration requests: reads in the same batch may fail because of the
 * elections that those requests trigger. */
static bool orders_succeeded(const struct change *change)
{
	for (size_t i = STREAMS_COUNT + 1; i < change->batch->count; i++)
		if (failure_is_set(&change->batch->items[i]->failure))
			return false;
	return has_orders(change);
}

static enum step_result take_all(struct change *change)
{
	enum step_result meta = take_meta(change, STREAMS_COUNT);

	return step_take_streams(change) == STEP_DONE ? meta : STEP_REPEAT;
}

static const json_t *cluster_of(const struct change *change, size_t id)
{
	return json_object_get(change->streams[id].info, "cluster");
}

/* --- leaders */

static bool has_wrong_leader(const struct change *change, const json_t *cluster)
{
	_cleanup_(stream_view_freep) struct stream_view *view = codec_new(&stream_view_schema);

	replicas_read(cluster, change->order->next, view);
	/* Move the leaders off the stores that will restart, to avoid a 4 to 9 s election. */
	if (*change->step == &step_lead)
		return !streq(view->leader, change->meshd->machine);
	if (*change->step == &step_vacate)
		return !view->leader || streq(view->leader, change->meshd->machine);
	return !quorum_seat(change->order->next, view->leader) ||
	       streq(view->leader, change->order->machine);
}

/* Returns the body of a step-down request, or NULL if any server may become the leader. nats-server
 * 2.10 refuses a preferred server, and may still run on the other stores, so later requests omit
 * it. */
static json_t *successor(const struct change *change)
{
	_cleanup_free_ char *server = NULL;

	if (*change->step != &step_lead || !change->reopens ||
	    boot_now_usec() - change->began >= PREFER_USEC)
		return NULL;
	server = replicas_server(quorum_seat(change->order->next, change->meshd->machine));
	return json_pack("{s:{s:s}}", "placement", "preferred", server);
}

/* Returns whether a request was sent. */
static bool order_step_down(struct change *change)
{
	for (size_t i = 0; i < STREAMS_COUNT; i++)
		if (has_wrong_leader(change, cluster_of(change, i)))
			batch_stream(change->batch, step_admin(change), "LEADER.STEPDOWN",
				     (enum streams_id)i, successor(change));
	/* Stream requests fail while the meta group is electing a leader, so its leader steps down
	 * last. */
	if (!has_orders(change) && has_wrong_leader(change, change->meta))
		batch_request(change->batch, step_system(change), SYSTEM_STEP_DOWN, NULL,
			      successor(change));
	return has_orders(change);
}

static void ask_down(struct change *change)
{
	ask_all(change);
	if (step_may_order(change))
		order_step_down(change);
}

static enum step_result judge_down(struct change *change)
{
	if (take_all(change) != STEP_DONE)
		return STEP_REPEAT;
	for (size_t i = 0; i < STREAMS_COUNT; i++)
		if (has_wrong_leader(change, cluster_of(change, i)))
			return step_wait(change, "%s has not elected a new leader yet",
					 streams_rows[i].name);
	return has_wrong_leader(change, change->meta)
		       ? step_wait(change, META_GROUP " has not elected a new leader yet")
		       : STEP_DONE;
}

const struct step step_down = {
	.name = "step-down",
	.what = "move the leaders",
	.ask = ask_down,
	.judge = judge_down,
	.limit_usec = STEP_USEC,
};

/* Like step_down, but for a migration, where all leaders move to the coordinator. */
const struct step step_lead = {
	.name = "step-down",
	.urgent = true,
	.what = "move the leaders",
	.ask = ask_down,
	.judge = judge_down,
	.limit_usec = STEP_USEC,
	.conditions = STEP_IF_REPLICATED | STEP_IF_UNSYNCED,
};

/* Moves the leaders off the coordinator's store before that store is restarted. */
const struct step step_vacate = {
	.name = "vacate",
	.urgent = true,
	.what = "move the leaders to the restarted stores",
	.ask = ask_down,
	.judge = judge_down,
	.limit_usec = STEP_USEC,
	.conditions = STEP_IF_REPLICATED | STEP_IF_REOPENING,
};

/* --- membership; nats-server moves a removed server's replicas to a server that has none */

static void order_removal(struct change *change, const char *peer)
{
	batch_request(change->batch, step_system(change), SYSTEM_REMOVE, NULL,
		      json_pack("{s:s}", "peer_id", peer));
}

static void ask_remove(struct change *change)
{
	const char *peer = replicas_unseated(change->meta, change->order->next);

	ask_all(change);
	if (step_may_order(change) && !order_step_down(change) && peer)
		order_removal(change, peer);
}

static enum step_result judge_removed(struct change *change)
{
	if (judge_down(change) != STEP_DONE)
		return STEP_REPEAT;
	if (replicas_unseated(change->meta, change->order->next))
		return step_answered(change) == STEP_DONE
			       ? step_wait(change, "an old store is still a member")
			       : STEP_REPEAT;
	return STEP_DONE;
}

static bool has_wrong_size(const struct change *change, size_t id)
{
	const json_t *config = json_object_get(change->streams[id].info, "config");

	return json_integer_value(json_object_get(config, "num_replicas")) !=
	       (json_int_t)change->order->next->n_seats;
}

static size_t count_replicas(const struct change *change, size_t id)
{
	return 1 + json_array_size(json_object_get(cluster_of(change, id), "replicas"));
}

/* nats-server 2.10 makes only one attempt to move the replicas of a removed server. That attempt
 * fails if the meta leader changes at that moment or has not received the new server's statistics
 * yet. */
static bool lacks_replica(const struct change *change, size_t id)
{
	const struct quorum *next = change->order->next;
	size_t seated =
		count_replicas(change, id) - !!replicas_unseated(cluster_of(change, id), next);

	return change->order->method == METHOD_SEATS && seated < next->n_seats;
}

static void order_size(struct change *change, size_t id, size_t size)
{
	json_t *config = json_deep_copy(json_object_get(change->streams[id].info, "config"));

	json_object_del(config, "placement");
	json_object_set_new(config, "num_replicas", json_integer((json_int_t)size));
	batch_stream(change->batch, step_admin(change), "UPDATE", (enum streams_id)id, config);
}

/* nats-server chooses a new peer only when a peer is removed or the configured replica count
 * increases. The count is therefore lowered to the actual number of replicas, and the next attempt
 * raises it again. */
static void order_replica(struct change *change, size_t id)
{
	const char *peer = replicas_unseated(cluster_of(change, id), change->order->next);
	_cleanup_free_ char *server = replicas_peer_server(change->tracker->note->current, peer);

	log_notice("%s lacks a replica; requesting one", streams_rows[id].name);
	if (server)
		batch_stream(change->batch, step_admin(change), "PEER.REMOVE", (enum streams_id)id,
			     json_pack("{s:s}", "peer", server));
	else if (!peer && count_replicas(change, id) > 1)
		order_size(change, id, count_replicas(change, id));
}

static void ask_scale(struct change *change)
{
	uint64_t now = boot_now_usec();
	bool overdue = now - MAX2(change->began, change->scaled) >= REASSIGN_USEC;

	ask_all(change);
	if (!step_may_order(change))
		return;
	for (size_t i = 0; i < STREAMS_COUNT; i++) {
		if (has_wrong_size(change, i) || change->needs_update)
			order_size(change, i, change->order->next->n_seats);
		else if (overdue && lacks_replica(change, i))
			order_replica(change, i);
	}
	if (has_orders(change))
		change->scaled = now;
}

static enum step_result judge_scaled(struct change *change)
{
	if (orders_succeeded(change))
		change->needs_update = false;
	else if (has_orders(change))
		log_notice("cannot change the replicas: %s; retrying",
			   batch_failure(change->batch)->message);
	if (take_all(change) != STEP_DONE || step_answered(change) != STEP_DONE)
		return STEP_REPEAT;
	if (change->needs_update)
		return step_wait(change, "the restored streams have not been updated yet");
	if (has_orders(change))
		return step_wait(change, "the last reconfiguration has not taken effect yet");
	for (size_t i = 0; i < STREAMS_COUNT; i++) {
		const char *name = streams_rows[i].name;

		if (has_wrong_size(change, i))
			return step_wait(change, "%s has the wrong number of replicas", name);
		if (lacks_replica(change, i))
			return step_wait(change, "one of the stores has no replica of %s", name);
	}
	return STEP_DONE;
}

const struct step step_remove = {
	.name = "remove",
	.what = "remove the old stores",
	.ask = ask_remove,
	.judge = judge_removed,
	.limit_usec = STEP_USEC,
};
const struct step step_scale = {
	.name = "scale",
	.what = "set the number of replicas",
	.ask = ask_scale,
	.judge = judge_scaled,
	.limit_usec = 2 * STEP_USEC,
	.conditions = STEP_IF_REPLICATED,
};

/* --- Raft members */

/* In nats-server 2.10, a new replica reads the members of its group from old log entries, and a
 * leader does not persist the removal of a member. A majority could then require servers that no
 * longer exist. */

static const struct {
	const char *name;
	size_t groups;
} accounts[] = { { "SYS", 1 }, { "PLOYZ", STREAMS_COUNT } };

static void ask_members(struct change *change)
{
	for (size_t i = 0; i < ARRAY_SIZE(accounts); i++) {
		_cleanup_json_ json_t *body = json_pack("{s:s}", "account", accounts[i].name);

		step_ask_each(change, SYSTEM_RAFTZ, body);
	}
}

static const char *meta_leader(const struct change *change)
{
	return json_string_value(json_object_get(change->meta, "leader"));
}

/* Evaluates the answers to ask_members(), all of which have arrived. */
static bool has_outdated_members(const struct change *change)
{
	struct batch_item *const *answers = change->batch->items + STREAMS_COUNT + 1;
	size_t count = change->batch->count - (STREAMS_COUNT + 1);

	for (size_t i = 0; i < count; i++) {
		if (replicas_count_seated(answers[i]->json, change->order->next) <
		    accounts[i * ARRAY_SIZE(accounts) / count].groups) {
			log_notice("a Raft group has outdated members; resetting them");
			return true;
		}
	}
	return false;
}

static bool is_verifying(const struct change *change)
{
	return change->pruning == PRUNE_VERIFY || change->pruning == PRUNE_CONFIRM;
}

/* The first action that the current step does not perform. */
static enum prune_order pruning_end(const struct change *change)
{
	return *change->step == &step_prune ? PRUNE_CONFIRM : PRUNE_DONE;
}

static void order_pruning(struct change *change)
{
	const struct quorum *next = change->order->next;
	const char *peer = replicas_unseated(change->meta, next);

	if (peer) {
		log_notice("a removed store has reappeared as a member; removing it again");
		order_removal(change, peer);
	} else if (change->pruning == PRUNE_UPDATE) {
		for (size_t i = 0; i < STREAMS_COUNT; i++)
			order_size(change, i, next->n_seats);
	} else if (is_verifying(change)) {
		ask_members(change);
	} else if (change->pruning == PRUNE_ELECT_STREAMS) {
		for (size_t i = 0; i < STREAMS_COUNT; i++)
			batch_stream(change->batch, step_admin(change), "LEADER.STEPDOWN",
				     (enum streams_id)i, NULL);
	} else {
		free(change->deposed);
		change->deposed = xstrdup(meta_leader(change));
		batch_request(change->batch, step_system(change), SYSTEM_STEP_DOWN, NULL, NULL);
	}
}

static void ask_prune(struct change *change)
{
	ask_all(change);
	if (change->pruning != pruning_end(change) && step_may_order(change))
		order_pruning(change);
}

static enum prune_order pruning_next(const struct change *change)
{
	if (replicas_unseated(change->meta, change->order->next))
		return PRUNE_UPDATE;
	if (!orders_succeeded(change))
		return change->pruning;
	if (is_verifying(change) && has_outdated_members(change))
		return PRUNE_UPDATE;
	/* The former leader saves the members only when it receives them from another leader. */
	if (change->pruning == PRUNE_VERIFY && streq(meta_leader(change), change->deposed))
		return PRUNE_ELECT_META;
	return change->pruning + 1;
}

static enum step_result judge_pruned(struct change *change)
{
	const struct quorum *next = change->order->next;

	change->pruning = pruning_next(change);
	if (take_all(change) != STEP_DONE || step_answered(change) != STEP_DONE)
		return STEP_REPEAT;
	if (replicas_unseated(change->meta, next))
		return step_wait(change, "an old store is still a member");
	if (change->pruning != pruning_end(change) || has_orders(change))
		return step_wait(change, "the stores have not saved the new membership yet");
	return STEP_DONE;
}

const struct step step_prune = {
	.name = "prune",
	.what = "save the members of the quorum on every store",
	.ask = ask_prune,
	.judge = judge_pruned,
	.limit_usec = 2 * STEP_USEC,
};
const struct step step_confirm = {
	.name = "confirm",
	.what = "confirm the members of the quorum on every store",
	.ask = ask_prune,
	.judge = judge_pruned,
	.limit_usec = STEP_USEC,
	.optional = true,
};
