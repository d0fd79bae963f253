/* Tracks the quorum by exchanging quorum notes with other machines, and configures this machine's
 * servers and packet filter to match. */
#include "meshd/meshd.h"

#include "lib/lease.h"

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

bool seating_reaches(const struct seating *seating, const char *machine)
{
	const struct mesh *mesh = seating->meshd->mesh;
	const struct contact *contact = mesh ? map_get(&mesh->contacts, machine) : NULL;

	return streq(machine, seating->meshd->machine) ||
	       (contact && (contact->reach.reachable || !contact->reach.known));
}

static bool coordinates(const struct seating *seating)
{
	return streq(seating->note->coordinator, seating->meshd->machine);
}

const struct quorum *seating_served(const struct seating *seating)
{
	return note_served(seating->note, seating->meshd->machine, seating->switched);
}

/* --- the servers */

int seating_ask_server(const struct seating *seating, char **ret_version, char **ret_name)
{
	_cleanup_free_ char *url = xasprintf("nats://%s", seating->meshd->config->store_listen);

	return bus_server_version(url, ADMIN_CONNECT_USEC, ret_version, ret_name);
}

/* Returns the name of the store server running on this machine, or NULL. The caller frees it. */
static char *running_server(const struct seating *seating)
{
	_cleanup_free_ char *version = NULL;
	char *name = NULL;

	return seating_ask_server(seating, &version, &name) < 0 ? NULL : name;
}

/* A reload cannot change a server's name or directory, so a restart is needed. The restart is
 * requested repeatedly while the wrong server is running, so that the request is not lost if meshd
 * crashes. */
bool seating_server_runs(struct seating *seating)
{
	_cleanup_free_ char *running = NULL;
	uint64_t now = boot_now_usec();

	if (seating->server_runs)
		return true;
	running = running_server(seating);
	seating->server_runs = streq(running, seating->server);
	if (running && !seating->server_runs && now - seating->restarted >= RESTART_AGAIN_USEC) {
		seating->restarted = now;
		servers_restart(seating->meshd->config, "store");
	}
	return seating->server_runs;
}

static void apply_filter(struct seating *seating, struct failure *failure)
{
	const struct quorum *served = seating_served(seating);
	const struct mesh *mesh = seating->meshd->mesh;
	bool routes = served && served->n_seats > 1;
	_cleanup_free_ char *rules = NULL;

	if (!mesh || (!routes && !seating->rules))
		return;
	rules = note_rules(mesh->device.name, mesh->overlay, routes ? served : NULL);
	if ((streq(rules, seating->rules) && filter_has(mesh->device.name, "stores")) ||
	    filter_apply(rules, "the routes between the stores", failure) < 0)
		return;
	free(seating->rules);
	seating->rules = routes ? steal(rules) : NULL;
}

/* Another program may flush the packet filter. */
static bool lacks_filter(const struct seating *seating)
{
	const struct mesh *mesh = seating->meshd->mesh;

	return mesh && (!filter_has(mesh->device.name, "ports") ||
			(seating->rules && !filter_has(mesh->device.name, "stores")));
}

static void apply_server(struct seating *seating, struct failure *failure)
{
	struct meshd *meshd = seating->meshd;
	const struct seat *seat = quorum_seat(seating_served(seating), meshd->machine);
	char *server = seat ? replicas_server(seat) : NULL;
	bool unsynced = seating->note->unsynced &&
			(!coordinates(seating) || seating->loads_unsynced) &&
			seating_served(seating) == seating->note->next;
	bool other = !streq(server, seating->server) || (seating->unsynced && !unsynced);

	seating->unsynced = unsynced;
	if (store_users_apply(meshd) < 0)
		failure_set(failure, FAILURE_FAILED, "read the log of meshd",
			    "cannot configure the store of this machine");
	/* Request the restart now, because seating_server_runs() cannot detect an old server that
	 * is still starting. */
	if (other && seating->server) {
		seating->restarted = boot_now_usec();
		servers_restart(meshd->config, "store");
	}
	seating->server_runs &= !other;
	free(seating->server);
	seating->server = server;
}

static void report(struct seating *seating, struct failure *failure)
{
	if (failure_is_set(failure) && !streq(failure->message, seating->error.message))
		log_failure(failure);
	failure_clear(&seating->error);
	failure_move(&seating->error, failure);
}

void seating_apply(struct seating *seating)
{
	struct meshd *meshd = seating->meshd;
	const struct quorum *current = seating->note->current;
	struct failure failure = FAILURE_INIT;
	bool seated = quorum_seat(current, meshd->machine);
	int r = direct_listen(seating->direct);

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
	if (current->revision || seating->note->announced) {
		mesh_seats(meshd->mesh, current);
		apply_filter(seating, &failure);
		apply_server(seating, &failure);
		if (meshd->mesh && store_config_remotes(meshd->config, current) < 0)
			failure_set(&failure, FAILURE_FAILED, "read the log of meshd",
				    "cannot write the list of stores for the local bus");
	}
	report(seating, &failure);
}

/* --- the note */

int seating_update(struct seating *seating, struct quorum_note *note, struct failure *failure)
{
	struct meshd *meshd = seating->meshd;
	bool adopted = quorum_compare(note->current, seating->note->current) != 0;
	bool restart = adopted && note_needs_restart(seating->note->current, note->current);
	_cleanup_free_ char *machines = quorum_machines(note->current);
	int r = quorum_note_write(meshd->config->daemon.state, note);

	if (r < 0) {
		quorum_note_free(note);
		return failure_set(failure, FAILURE_FAILED, failure_write_hint(r),
				   "cannot write %s/quorum.json: %s", meshd->config->daemon.state,
				   strerror(-r));
	}
	if (note->next && !seating->note->next)
		log_notice("machine %s is migrating the store to generation %lld",
			   note->coordinator, (long long)note->next->generation);
	quorum_note_free(seating->note);
	seating->note = note;
	seating->switched &= coordinates(seating);
	seating_apply(seating);
	if (adopted) {
		log_notice("the store %s %s",
			   note->current->unfinished ? "is moving to" : "runs on", machines);
		seating->reattached = false;
		seating->adopted = boot_now_usec();
		poll_within(meshd, 0);
	}
	if (restart)
		servers_restart(meshd->config, "nats");
	return 0;
}

static void update_or_report(struct seating *seating, struct quorum_note *note)
{
	struct failure failure = FAILURE_INIT;

	if (seating_update(seating, note, &failure) < 0)
		report(seating, &failure);
}

struct quorum_sync *seating_offer(struct seating *seating, const char *to)
{
	struct quorum_sync *sync = codec_new(&quorum_sync_schema);
	const struct quorum_note *note = seating->note;

	sync->current = note_share(note->current, to);
	sync->last_signed = note_share(note->last_signed, to);
	sync->next = coordinates(seating) ? note_share(note->next, to) : NULL;
	sync->unsynced = note->unsynced;
	sync->change = note->order ? xstrdup(note->order->id) : NULL;
	sync->server = seating->server_runs ? xstrdup(seating->server) : NULL;
	return sync;
}

static bool has_rival(const struct seating *seating)
{
	return seating->rival && seating_reaches(seating, seating->rival);
}

void seating_take(struct seating *seating, const char *from, const struct quorum_sync *sync)
{
	const struct meshd *meshd = seating->meshd;
	_cleanup_(quorum_note_freep) struct quorum_note *note = NULL;

	if (!meshd->marker || streq(from, meshd->machine))
		return;
	note = codec_copy(&quorum_note_schema, seating->note);
	if (note_merge(note, meshd->marker->store, &meshd->mesh->operators, from, sync))
		update_or_report(seating, steal(note));
	if (!has_rival(seating) || streq(from, seating->rival)) {
		free(seating->rival);
		seating->rival =
			note_is_rival(seating->note->current, sync->current) ? xstrdup(from) : NULL;
	}
	if (streq(from, seating->note->coordinator))
		seating->announced = boot_now_usec();
}

void seating_serve(struct meshd *meshd, struct direct_call *call, const void *request)
{
	_cleanup_(quorum_sync_freep) struct quorum_sync *sync = NULL;

	seating_take(meshd->seating, direct_call_machine(call), request);
	seating_server_runs(meshd->seating);
	sync = seating_offer(meshd->seating, direct_call_machine(call));
	direct_call_end(call, NULL, sync);
}

void seating_serve_restart(struct meshd *meshd, struct direct_call *call,
			   _unused_ const void *request)
{
	const struct quorum_note *note = meshd->seating->note;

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
	struct seating *seating = userdata;

	batch_free(steal(seating->syncing));
}

/* Exchanges notes with the seats and with one other machine, because after a recovery the store may
 * be on any machine. */
static void exchange(struct seating *seating)
{
	const struct mesh_peers *peers = seating->meshd->mesh->peers;
	size_t turn = seating->turn++;

	seating->synced = boot_now_usec();
	seating->syncing = batch_new(seating->meshd, on_synced, seating);
	for (size_t i = 0; peers && i < peers->n_peers; i++)
		if ((peers->peers[i].seat || i == turn % peers->n_peers) &&
		    seating_reaches(seating, peers->peers[i].machine))
			batch_sync(seating->syncing, peers->peers[i].machine);
	batch_run(seating->syncing);
}

/* After a partition, either side may have missed a recovery. */
static bool machines_returned(struct seating *seating)
{
	size_t before = seating->reachable;

	seating->reachable = 0;
	for (struct map_item *i = NULL; (i = map_next(&seating->meshd->mesh->contacts, i));)
		seating->reachable += ((const struct contact *)i->value)->reach.reachable;
	return seating->reachable > before;
}

static bool is_attached(const struct meshd *meshd)
{
	return meshd->verdict.state == STORE_GOOD && meshd->marker &&
	       meshd->marker->generation >= meshd->seating->note->current->generation;
}

static void expire(struct seating *seating, uint64_t now)
{
	const struct quorum_note *old = seating->note;
	bool withdraw =
		old->next && !coordinates(seating) && now - seating->announced >= ANNOUNCEMENT_USEC;
	bool reattach = old->bus_outdated && !old->next && now - seating->adopted >= REATTACH_USEC;
	struct quorum_note *note;

	if (!withdraw && !reattach)
		return;
	note = codec_copy(&quorum_note_schema, old);
	if (withdraw)
		note_withdraw(note);
	if (reattach && !seating->reattached)
		servers_restart(seating->meshd->config, "nats");
	note->bus_outdated &= !reattach;
	seating->adopted = now;
	update_or_report(seating, note);
}

static void on_tick(void *userdata)
{
	struct seating *seating = userdata;
	const struct meshd *meshd = seating->meshd;
	uint64_t now = boot_now_usec();

	timer_arm(seating->tick, meshd->mesh ? TICK_USEC : SYNC_USEC);
	if (failure_is_set(&seating->error) || lacks_filter(seating))
		seating_apply(seating);
	seating_server_runs(seating);
	expire(seating, now);
	if (!meshd->mesh || seating->syncing || failure_is_set(&meshd->excluded))
		return;
	if (!seating->note->next && !meshd->has_store &&
	    now - seating->synced < meshd->mesh->contacts.count * SYNC_PER_MACHINE_USEC)
		return;
	if (machines_returned(seating) || seating->note->next ||
	    seating->note->current->unfinished || !is_attached(meshd) ||
	    poll_is_paused(meshd->poll) || now - seating->synced >= SYNC_USEC)
		exchange(seating);
}

/* --- reports */

int seating_require_writable(const struct meshd *meshd, struct failure *failure)
{
	const struct quorum_note *note = meshd->seating->note;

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

/* A start-up race can leave nats-server 2.10.27 sending no Raft messages until it is restarted. The
 * symptom is that none of its replicas is current although every stream has a leader. */
static void restart_isolated(struct seating *seating, bool isolated)
{
	uint64_t now = boot_now_usec();

	if (!isolated || !seating->isolated_since)
		seating->isolated_since = isolated ? now : 0;
	if (!isolated || now - seating->isolated_since < ISOLATED_USEC ||
	    seating->isolated_restarts >= SERVER_RESTARTS_MAX)
		return;
	seating->isolated_since = 0;
	seating->isolated_restarts++;
	log_warning("the store on this machine does not answer the other stores; restarting it "
		    "(attempt %u of %d)",
		    seating->isolated_restarts, SERVER_RESTARTS_MAX);
	servers_restart(seating->meshd->config, "store");
}

/* Each store machine reports on its own replicas. A follower lags briefly after every write, so a
 * problem is reported only if two consecutive polls find a lagging replica. */
void seating_polled(struct seating *seating)
{
	const struct meshd *meshd = seating->meshd;
	const struct quorum *current = seating->note->current;
	const char *behind = NULL;
	size_t silent = 0, following = 0;

	for (size_t i = 0; meshd->has_store && current->n_seats > 1 && i < STREAMS_COUNT; i++) {
		_cleanup_(stream_view_freep) struct stream_view *view =
			codec_new(&stream_view_schema);
		const struct replica_view *own;

		replicas_read(meshd->poll->store[i].cluster, current, view);
		own = stream_view_replica(view, meshd->machine);
		if (view->leader && (!own || !own->current))
			behind = streams_rows[i].name;
		silent += view->leader && own && !own->current;
		following += own && own->current;
	}
	if (following)
		seating->isolated_restarts = 0;
	restart_isolated(seating, silent == STREAMS_COUNT && !meshd->servers[0].full);
	/* Reattach now instead of waiting for a missed heartbeat: a machine may be removed right
	 * after its store was moved, and that removal must take effect promptly. */
	if (seating->note->bus_outdated && !seating->reattached && is_attached(meshd) &&
	    meshd->mesh) {
		projection_reattach(meshd->mesh->projection);
		store_users_reattach(meshd->store_users);
	}
	seating->reattached |= is_attached(meshd);
	seating->behind_confirmed = behind && seating->behind;
	seating->behind = behind;
}

static void find_problem(const struct seating *seating, struct failure *failure)
{
	const struct quorum *current = seating->note->current;

	if (failure_is_set(&seating->error)) {
		failure_copy(failure, &seating->error);
	} else if (current->unfinished) {
		_cleanup_free_ char *hint =
			xasprintf("run `ployzctl quorum set %zu`", quorum_size(current));

		failure_set(failure, FAILURE_FAILED, hint,
			    "a change of the quorum is not finished");
	} else if (has_rival(seating)) {
		failure_set(failure, FAILURE_FAILED,
			    "keep one store: remove the machines that use the other store, then "
			    "have them rejoin",
			    "the store was recovered twice: machine %s uses another one",
			    seating->rival);
	} else if (seating->meshd->bus_too_old) {
		failure_set(failure, FAILURE_FAILED, "upgrade nats-server on that machine",
			    "cannot rebuild the local mirrors: the store runs a newer nats-server");
	} else if (seating->behind_confirmed) {
		failure_set(failure, FAILURE_FAILED,
			    "read the log of its store, or move the store with `ployzctl quorum "
			    "replace`",
			    "the replica of %s on this machine is not current", seating->behind);
	}
}

void seating_check(const struct seating *seating, struct problem_list *list)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (seating_require_writable(seating->meshd, &failure) >= 0)
		find_problem(seating, &failure);
	problem_add_failure(list, &failure);
}

json_t *seating_status(const struct seating *seating)
{
	_cleanup_(quorum_freep) struct quorum *current = note_share(seating->note->current, NULL);
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	json_t *json = codec_encode(&quorum_schema, current);

	if (seating_require_writable(seating->meshd, &failure) < 0)
		json_object_set_new(json, "paused", json_true());
	else
		find_problem(seating, &failure);
	watch_add_error(json, &failure);
	return json;
}

/* --- start and shutdown */

int seating_start(struct meshd *meshd, const struct direct_endpoint *endpoints)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct quorum_note *note;
	struct seating *seating;
	const struct seat *seat;
	int r = quorum_note_read(meshd->config->daemon.state, meshd->machine,
				 meshd->mesh ? meshd->mesh->public_key : NULL, &note, &failure);

	if (r < 0) {
		log_failure(&failure);
		return r;
	}
	seating = meshd->seating = xcalloc(1, sizeof(*seating));
	seating->meshd = meshd;
	seating->note = note;
	seating->direct = direct_new(meshd, endpoints);
	seating->inherited = note->announced;
	seating->incarnation = id_new();
	seating->adopted = seating->announced = boot_now_usec();
	seat = quorum_seat(seating_served(seating), meshd->machine);
	seating->server = seat ? replicas_server(seat) : NULL;
	seating->server_runs = !note->current->revision && !note->announced;
	seating->tick = timer_new(meshd->loop, on_tick, seating);
	timer_arm(seating->tick, 0);
	meshd->has_store = quorum_seat(note->current, meshd->machine);
	seating_apply(seating);
	return 0;
}

void seating_free(struct meshd *meshd)
{
	struct seating *seating = meshd->seating;

	if (!seating)
		return;
	batch_free(seating->syncing);
	direct_free(seating->direct);
	saved_free_all(seating);
	lease_watch_free(seating->leases);
	timer_free(seating->tick);
	quorum_note_free(seating->note);
	failure_clear(&seating->error);
	free(seating->incarnation);
	free(seating->rival);
	free(seating->not_grown);
	free(seating->server);
	free(seating->rules);
	free(steal(meshd->seating));
}
