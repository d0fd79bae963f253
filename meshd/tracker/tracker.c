/* Tracks the quorum by exchanging quorum notes with other machines, and configures this machine's
 * servers and packet filter to match. */
#include "meshd/meshd.h"
#include "meshd/tracker/tracker.h"
#include "meshd/tracker/uplink.h"

#include "lib/store/lease.h"
#include "meshd/leaves/leaves.h"

#define TICK_USEC 1000000ull
/* Interval between note exchanges while the store is usable. Otherwise notes are exchanged at every
 * tick. */
#define SYNC_USEC 30000000ull
/* The minimum interval between exchanges is this value times the number of machines, which limits
 * the load when a store is lost and all machines ask at once. */
#define SYNC_PER_MACHINE_USEC 100000ull
/* An announced migration is forgotten if its coordinator has not confirmed it for this long. This
 * is safe, because only the coordinator decides the outcome. */
#define ANNOUNCEMENT_USEC 15000000ull
/* The local bus discovers new stores through the store that it is connected to. If the bus cannot
 * reach any store within this time, it is restarted with the current list. */
#define REATTACH_USEC 10000000ull
#define ISOLATED_USEC 30000000ull
#define RESTART_AGAIN_USEC 5000000ull

static bool coordinates(const struct tracker *tracker)
{
	return streq(tracker->note->coordinator, tracker->meshd->machine);
}

const struct quorum *tracker_served(const struct tracker *tracker)
{
	return note_served(tracker->note, tracker->meshd->machine, tracker->switched);
}

/* --- the servers */

/* Returns the name of the store server running on this machine, or NULL. The caller frees it. */
static char *running_server(const struct tracker *tracker)
{
	_cleanup_free_ char *url = xasprintf("nats://%s", tracker->meshd->config->store_listen);
	_cleanup_free_ char *version = NULL;
	char *name = NULL;

	return bus_server_version(url, ADMIN_CONNECT_USEC, &version, &name) < 0 ? NULL : name;
}

/* A reload cannot change a server's name or directory, so a restart is needed. The restart is
 * requested repeatedly while the wrong server is running, so that the request is not lost if meshd
 * crashes. */
bool tracker_server_runs(struct tracker *tracker)
{
	_cleanup_free_ char *running = NULL;
	uint64_t now = boot_now_usec();

	if (tracker->server_runs)
		return true;
	running = running_server(tracker);
	tracker->server_runs = streq(running, tracker->server);
	if (running && !tracker->server_runs && now - tracker->restarted >= RESTART_AGAIN_USEC) {
		tracker->restarted = now;
		servers_restart(tracker->meshd->config, "store");
	}
	return tracker->server_runs;
}

static void apply_filter(struct tracker *tracker, struct failure *failure)
{
	const struct quorum *served = tracker_served(tracker);
	const struct mesh *mesh = tracker->meshd->mesh;
	bool routes = served && served->n_seats > 1;
	_cleanup_free_ char *rules = NULL;

	if (!mesh || (!routes && !tracker->rules))
		return;
	rules = note_rules(mesh->device.name, mesh->overlay, routes ? served : NULL);
	if ((streq(rules, tracker->rules) && filter_has(mesh->device.name, "stores")) ||
	    filter_apply(rules, "the store links", failure) < 0)
		return;
	free(tracker->rules);
	tracker->rules = routes ? steal(rules) : NULL;
}

/* Another program may flush the packet filter. */
static bool lacks_filter(const struct tracker *tracker)
{
	const struct mesh *mesh = tracker->meshd->mesh;

	return mesh && (!filter_has(mesh->device.name, "ports") ||
			(tracker->rules && !filter_has(mesh->device.name, "stores")));
}

static void fail_with_log(struct failure *failure, const char *message)
{
	_cleanup_free_ char *journal = next_journal("meshd");
	_cleanup_free_ char *hint = xasprintf("see the log: %s", journal);

	failure_set(failure, FAILURE_FAILED, hint, "%s", message);
}

static void apply_server(struct tracker *tracker, struct failure *failure)
{
	struct meshd *meshd = tracker->meshd;
	const struct seat *seat = quorum_seat(tracker_served(tracker), meshd->machine);
	char *server = seat ? replicas_server(seat) : NULL;
	bool unsynced =
		(coordinates(tracker) ? tracker->loads_unsynced : tracker->note->unsynced) &&
		tracker_served(tracker) == tracker->note->next;
	bool other = !streq(server, tracker->server) || (tracker->unsynced && !unsynced);

	tracker->unsynced = unsynced;
	if (store_users_apply(meshd) < 0)
		fail_with_log(failure, "cannot configure the store of this machine");
	/* Request the restart now, because tracker_server_runs() cannot detect an old server that
	 * is still starting. */
	if (other && tracker->server) {
		tracker->restarted = boot_now_usec();
		servers_restart(meshd->config, "store");
	}
	tracker->server_runs &= !other;
	free(tracker->server);
	tracker->server = server;
}

static void report(struct tracker *tracker, struct failure *failure)
{
	if (failure_is_set(failure) && !streq(failure->message, tracker->error.message))
		log_failure(failure);
	failure_clear(&tracker->error);
	failure_move(&tracker->error, failure);
}

void tracker_apply(struct tracker *tracker)
{
	struct meshd *meshd = tracker->meshd;
	const struct quorum *current = tracker->note->current;
	struct failure failure = FAILURE_INIT;
	bool seated = quorum_seat(current, meshd->machine);
	int r = direct_listen(tracker->direct);

	if (r < 0)
		failure_set(&failure, FAILURE_FAILED, "stop the program that uses this port",
			    "cannot listen on port %d in the mesh: %s", DIRECT_PORT, strerror(-r));
	if (meshd->mesh && !filter_has(meshd->mesh->device.name, "ports"))
		ports_reserve(meshd->mesh, &failure);
	if (seated != meshd->has_store) {
		meshd->has_store = seated;
		servers_free(meshd);
		servers_start(meshd);
		records_changed(meshd);
	}
	/* Before the first quorum change, the configuration written by --prepare is still
	 * correct. */
	if (current->revision || tracker->note->announced) {
		mesh_seats(meshd->mesh, current);
		apply_filter(tracker, &failure);
		apply_server(tracker, &failure);
		if (meshd->mesh &&
		    store_config_remotes(meshd->config, tracker->note, meshd->machine) < 0)
			fail_with_log(&failure,
				      "cannot write the list of stores for the local bus");
	}
	report(tracker, &failure);
}

/* --- the note */

/* Returns `near` for a quorum; the caller owns it. */
static char **find_near(const struct tracker *tracker, const struct quorum *quorum)
{
	const struct mesh *mesh = tracker->meshd->mesh;

	if (!mesh || !projection_applied(mesh->projection)->intent)
		return strv_copy(tracker->note->near);
	return ranking_near(quorum, tracker->meshd->machine, &mesh->members);
}

static bool is_near_outdated(const struct tracker *tracker)
{
	_cleanup_(strv_freep) char **near = find_near(tracker, tracker->note->current);
	_cleanup_free_ char *found = strv_join(near, " ");
	_cleanup_free_ char *saved = strv_join(tracker->note->near, " ");

	return !streq(found, saved);
}

int tracker_update(struct tracker *tracker, struct quorum_note *note, struct failure *failure)
{
	struct meshd *meshd = tracker->meshd;
	bool adopted = quorum_compare(note->current, tracker->note->current) != 0;
	bool restart = adopted && note_needs_restart(tracker->note->current, note->current);
	const bool announced = note->next && !tracker->note->next;
	_cleanup_free_ char *machines = quorum_machines(note->current);
	const bool reranked = is_near_outdated(tracker);
	int r = 0;

	strv_free(note->near);
	note->near = find_near(tracker, note->current);
	r = quorum_note_write(meshd->config->daemon.state, note);
	if (r < 0) {
		quorum_note_free(note);
		return failure_set(failure, FAILURE_FAILED, failure_write_hint(r),
				   "cannot write %s/quorum.json: %s", meshd->config->daemon.state,
				   strerror(-r));
	}
	if (announced)
		log_notice("machine %s is migrating the store to generation %lld",
			   note->coordinator, (long long)note->next->generation);
	quorum_note_free(tracker->note);
	tracker->note = note;
	if (note->next)
		store_config_mark_migration(meshd->config);
	tracker->switched &= coordinates(tracker);
	if (adopted || reranked)
		uplink_noted(tracker->uplink);
	tracker_apply(tracker);
	if (adopted || announced)
		tracker->changed = boot_now_usec();
	if (adopted) {
		log_notice("the store %s %s",
			   note->current->unfinished ? "is moving to" : "runs on", machines);
		tracker->reattached = false;
		tracker->adopted = boot_now_usec();
		poll_within(meshd, 0);
	}
	if (restart)
		servers_restart(meshd->config, "nats");
	return 0;
}

static void update_or_report(struct tracker *tracker, struct quorum_note *note)
{
	struct failure failure = FAILURE_INIT;

	if (tracker_update(tracker, note, &failure) < 0)
		report(tracker, &failure);
}

struct quorum_sync *tracker_offer(struct tracker *tracker, const char *to)
{
	struct quorum_sync *sync = codec_new(&quorum_sync_schema);
	const struct quorum_note *note = tracker->note;

	sync->current = note_share(note->current, to);
	sync->last_signed = note_share(note->last_signed, to);
	sync->next = coordinates(tracker) ? note_share(note->next, to) : NULL;
	sync->unsynced = note->unsynced;
	sync->joins_late = note->joins_late;
	sync->change = note->order ? xstrdup(note->order->id) : NULL;
	sync->server = tracker->server_runs ? xstrdup(tracker->server) : NULL;
	uplink_offer(tracker->uplink, sync);
	objections_offer(tracker->meshd, sync);
	return sync;
}

static bool has_rival(const struct tracker *tracker)
{
	return tracker->rival && tracker_reaches(tracker, tracker->rival);
}

void tracker_take(struct tracker *tracker, const char *from, const struct quorum_sync *sync)
{
	const struct meshd *meshd = tracker->meshd;
	_cleanup_(quorum_note_freep) struct quorum_note *note = NULL;

	if (!meshd->marker || streq(from, meshd->machine))
		return;
	note = codec_copy(&quorum_note_schema, tracker->note);
	if (note_merge(note, meshd->marker->store, &meshd->mesh->operators, from, sync))
		update_or_report(tracker, steal(note));
	if (!has_rival(tracker) || streq(from, tracker->rival)) {
		free(tracker->rival);
		tracker->rival =
			note_is_rival(tracker->note->current, sync->current) ? xstrdup(from) : NULL;
	}
	uplink_take(tracker->uplink, from, sync);
	objections_take(tracker->meshd, from, sync);
	if (streq(from, tracker->note->coordinator))
		tracker->announced = boot_now_usec();
}

void tracker_serve(struct meshd *meshd, struct direct_call *call, const void *request)
{
	_cleanup_(quorum_sync_freep) struct quorum_sync *sync = NULL;

	tracker_take(meshd->tracker, direct_call_machine(call), request);
	tracker_server_runs(meshd->tracker);
	sync = tracker_offer(meshd->tracker, direct_call_machine(call));
	direct_call_end(call, NULL, sync);
}

void tracker_serve_restart(struct meshd *meshd, struct direct_call *call,
			   _unused_ const void *request)
{
	const struct quorum_note *note = meshd->tracker->note;

	if (!quorum_seat(note->current, direct_call_machine(call)) ||
	    (!note->next && !note->current->unfinished)) {
		direct_call_refuse(call, "the sender is not changing the quorum");
		return;
	}
	log_warning("the new store on this machine has not joined the others; restarting it");
	servers_restart(meshd->config, "store");
	direct_call_end(call, NULL, NULL);
}

/* --- once a second */

static void on_synced(void *userdata)
{
	struct tracker *tracker = userdata;

	batch_free(steal(tracker->syncing));
}

/* Exchanges notes with the seats and with one other machine, because after a recovery the store may
 * be on any machine. A machine that objects to the store is asked until it stops. */
static void exchange(struct tracker *tracker)
{
	const struct mesh_peers *peers = tracker->meshd->mesh->peers;
	size_t turn = tracker->turn++;

	tracker->synced = boot_now_usec();
	tracker->syncing = batch_new(tracker->meshd, on_synced, tracker);
	for (size_t i = 0; peers && i < peers->n_peers; i++) {
		const struct mesh_peer *peer = &peers->peers[i];
		const bool is_next = i == turn % peers->n_peers;

		if ((peer->seat || is_next || map_get(&tracker->objections, peer->machine)) &&
		    tracker_reaches(tracker, peer->machine))
			batch_sync(tracker->syncing, peer->machine);
	}
	batch_run(tracker->syncing);
}

/* After a partition, either side may have missed a recovery. */
static bool machines_returned(struct tracker *tracker)
{
	size_t before = tracker->reachable;

	tracker->reachable = 0;
	for (struct map_item *i = NULL; (i = map_next(&tracker->meshd->mesh->contacts, i));)
		tracker->reachable += ((const struct contact *)i->value)->reach.reachable;
	return tracker->reachable > before;
}

static bool is_attached(const struct meshd *meshd)
{
	return meshd->verdict.state == STORE_GOOD && meshd->marker &&
	       meshd->marker->generation >= meshd->tracker->note->current->generation;
}

/* The poll after a change may have passed through a store that has left since. A store that leaves
 * advertises no others, so the bus may then know none of the remaining ones. */
static bool is_bus_stranded(const struct tracker *tracker)
{
	if (!tracker->reattached)
		return true;
	return !tracker->note->current->unfinished && uplink_is_missing(tracker->uplink);
}

static void expire(struct tracker *tracker, uint64_t now)
{
	const struct quorum_note *old = tracker->note;
	bool withdraw =
		old->next && !coordinates(tracker) && now - tracker->announced >= ANNOUNCEMENT_USEC;
	bool reattach = old->bus_outdated && !old->next && now - tracker->adopted >= REATTACH_USEC;
	struct quorum_note *note;

	if (!withdraw && !reattach)
		return;
	note = codec_copy(&quorum_note_schema, old);
	if (withdraw)
		note_withdraw(note);
	if (reattach && is_bus_stranded(tracker))
		servers_restart(tracker->meshd->config, "nats");
	note->bus_outdated &= !reattach;
	tracker->adopted = now;
	update_or_report(tracker, note);
}

static void on_tick(void *userdata)
{
	struct tracker *tracker = userdata;
	const struct meshd *meshd = tracker->meshd;
	uint64_t now = boot_now_usec();

	timer_arm(tracker->tick, meshd->mesh ? TICK_USEC : SYNC_USEC);
	if (failure_is_set(&tracker->error) || lacks_filter(tracker))
		tracker_apply(tracker);
	tracker_server_runs(tracker);
	expire(tracker, now);
	if (tracker->note->next)
		store_config_mark_migration(meshd->config);
	uplink_tick(tracker->uplink);
	if (!meshd->mesh || tracker->syncing || failure_is_set(&meshd->excluded))
		return;
	if (!tracker->note->next && !meshd->has_store &&
	    now - tracker->synced < meshd->mesh->contacts.count * SYNC_PER_MACHINE_USEC)
		return;
	if (machines_returned(tracker) || tracker->note->next ||
	    tracker->note->current->unfinished || !is_attached(meshd) ||
	    objections_next(meshd, NULL) || poll_is_paused(meshd->poll) ||
	    now - tracker->synced >= SYNC_USEC)
		exchange(tracker);
}

/* --- reports */

int tracker_require_writable(const struct meshd *meshd, struct failure *failure)
{
	const struct quorum_note *note = meshd->tracker->note;

	if (note->next)
		return failure_set(
			failure, FAILURE_REFUSED, "repeat the command in 10 s",
			"cannot use the store: machine %s is migrating it to generation %lld",
			note->coordinator, (long long)note->next->generation);
	if (poll_is_paused(meshd->poll))
		return failure_set(failure, FAILURE_REFUSED,
				   "start the machine that began the migration; if it is lost, run "
				   "`ployzctl recover`",
				   "cannot use the store: an unfinished migration has paused it");
	if (meshd->verdict.state == STORE_GOOD && !is_attached(meshd))
		return failure_set(
			failure, FAILURE_REFUSED, "repeat the command in 10 s",
			"cannot use the store: this machine has not reached generation %lld yet",
			(long long)note->current->generation);
	return 0;
}

/* Whether this machine's store runs and reports an error, while enough machines for a majority
 * answer and no change of the quorum is in progress. */
static bool awaits_election(const struct tracker *tracker)
{
	const struct quorum *current = tracker->note->current;
	size_t reachable = 0;

	if (!tracker->meshd->servers[0].error || tracker->note->next || current->unfinished)
		return false;
	for (size_t i = 0; i < current->n_seats; i++)
		reachable += tracker_reaches(tracker, current->seats[i].machine);
	return current->n_seats > 1 && reachable > current->n_seats / 2;
}

/* A start-up race can leave nats-server 2.10.27 sending no Raft messages until it is restarted. The
 * symptom is that none of its replicas is current although every stream has a leader. If the other
 * stores need its vote, no stream has a leader. Nothing then shows which store is silent, so each
 * machine restarts its own. */
static void restart_isolated(struct tracker *tracker, size_t led, size_t silent)
{
	const bool isolated = (led ? silent == STREAMS_COUNT : awaits_election(tracker)) &&
			      !tracker->meshd->servers[0].full;
	uint64_t now = boot_now_usec();

	if (!isolated || !tracker->isolated_since)
		tracker->isolated_since = isolated ? now : 0;
	if (!isolated || now - tracker->isolated_since < ISOLATED_USEC ||
	    tracker->isolated_restarts >= SERVER_RESTARTS_MAX)
		return;
	tracker->isolated_since = 0;
	tracker->isolated_restarts++;
	log_warning("the store on this machine %s; restarting it (attempt %u of %d)",
		    led ? "does not answer the other stores" : "has no leader",
		    tracker->isolated_restarts, SERVER_RESTARTS_MAX);
	servers_restart(tracker->meshd->config, "store");
}

/* Each store machine reports on its own replicas. A follower lags briefly after every write, so a
 * problem is reported only if two consecutive polls find a lagging replica. */
void tracker_polled(struct tracker *tracker)
{
	const struct meshd *meshd = tracker->meshd;
	const struct quorum *current = tracker->note->current;
	const char *behind = NULL;
	size_t led = 0, silent = 0, following = 0;

	for (size_t i = 0; meshd->has_store && current->n_seats > 1 && i < STREAMS_COUNT; i++) {
		_cleanup_(stream_view_freep) struct stream_view *view =
			codec_new(&stream_view_schema);
		const struct replica_view *own;

		replicas_read(meshd->poll->store[i].cluster, current, view);
		own = stream_view_replica(view, meshd->machine);
		if (view->leader && (!own || !own->current))
			behind = streams_rows[i].name;
		led += !!view->leader;
		silent += view->leader && own && !own->current;
		following += own && own->current;
	}
	if (following)
		tracker->isolated_restarts = 0;
	restart_isolated(tracker, led, silent);
	/* Reattach now instead of waiting for a missed heartbeat: a machine may be removed right
	 * after its store was moved, and that removal must take effect promptly. */
	if (tracker->note->bus_outdated && !tracker->reattached && is_attached(meshd) &&
	    meshd->mesh) {
		projection_reattach(meshd->mesh->projection);
		store_users_reattach(meshd->store_users);
	}
	tracker->reattached |= is_attached(meshd);
	tracker->behind_confirmed = behind && tracker->behind;
	tracker->behind = behind;
	if (is_attached(meshd) && current->revision && is_near_outdated(tracker))
		update_or_report(tracker, codec_copy(&quorum_note_schema, tracker->note));
	uplink_polled(tracker->uplink);
}

static void find_problem(const struct tracker *tracker, struct failure *failure)
{
	const struct quorum *current = tracker->note->current;

	if (failure_is_set(&tracker->error)) {
		failure_copy(failure, &tracker->error);
	} else if (current->unfinished) {
		_cleanup_free_ char *hint =
			xasprintf("run `ployzctl quorum set %zu`", quorum_size(current));

		failure_set(failure, FAILURE_FAILED, hint,
			    "a change of the quorum is not finished");
	} else if (has_rival(tracker)) {
		failure_set(failure, FAILURE_FAILED,
			    "choose one store, remove the machines that use the other, then have "
			    "them rejoin",
			    "the store was recovered twice: machine %s uses a different store",
			    tracker->rival);
	} else if (tracker->meshd->bus_too_old) {
		failure_set(failure, FAILURE_FAILED,
			    "upgrade the local nats-server to the same version",
			    "cannot rebuild the local mirrors: the store runs a newer nats-server");
	} else if (tracker->behind_confirmed) {
		_cleanup_(next_step_clear) struct next_step restart = next_restart("store");

		failure_set(failure, FAILURE_FAILED, restart.text,
			    "the replica of %s on this machine is not current", tracker->behind);
		failure->local = restart.local;
	}
}

void tracker_check(const struct tracker *tracker, struct problem_list *list)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (tracker_require_writable(tracker->meshd, &failure) >= 0)
		find_problem(tracker, &failure);
	problem_add_failure(list, PROBLEM_QUORUM_UNHEALTHY, NULL, &failure);
}

json_t *tracker_status(const struct tracker *tracker)
{
	_cleanup_(quorum_freep) struct quorum *current = note_share(tracker->note->current, NULL);
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	json_t *json = codec_encode(&quorum_schema, current);

	if (tracker_require_writable(tracker->meshd, &failure) < 0)
		json_object_set_new(json, "paused", json_true());
	else
		find_problem(tracker, &failure);
	watch_add_error(json, &failure);
	return json;
}

/* --- start and shutdown */

int tracker_start(struct meshd *meshd, const struct direct_endpoint *endpoints)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct quorum_note *note;
	struct tracker *tracker;
	const struct seat *seat;
	int r = quorum_note_read(meshd->config->daemon.state, meshd->machine,
				 meshd->mesh ? meshd->mesh->public_key : NULL, &note, &failure);

	if (r < 0) {
		log_failure(&failure);
		return r;
	}
	tracker = meshd->tracker = xcalloc(1, sizeof(*tracker));
	tracker->meshd = meshd;
	tracker->note = note;
	tracker->direct = direct_new(meshd, endpoints);
	tracker->uplink = uplink_new(meshd);
	tracker->inherited = note->announced;
	tracker->incarnation = id_new();
	tracker->adopted = tracker->announced = boot_now_usec();
	seat = quorum_seat(tracker_served(tracker), meshd->machine);
	tracker->server = seat ? replicas_server(seat) : NULL;
	tracker->server_runs = !note->current->revision && !note->announced;
	tracker->tick = timer_new(meshd->loop, on_tick, tracker);
	timer_arm(tracker->tick, 0);
	meshd->has_store = quorum_seat(note->current, meshd->machine);
	tracker_apply(tracker);
	return 0;
}

void tracker_stop(struct tracker *tracker)
{
	batch_free(tracker->syncing);
	direct_free(tracker->direct);
	uplink_free(tracker->uplink);
}

void tracker_free(struct meshd *meshd)
{
	struct tracker *tracker = meshd->tracker;

	if (!tracker)
		return;
	objections_free(tracker);
	lease_watch_free(tracker->leases);
	timer_free(tracker->tick);
	quorum_note_free(tracker->note);
	failure_clear(&tracker->error);
	free(tracker->incarnation);
	free(tracker->rival);
	free(tracker->grow_for);
	free(tracker->not_grown);
	free(tracker->server);
	free(tracker->rules);
	free(steal(meshd->tracker));
}
