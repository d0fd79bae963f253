/* Watches the leaf link of the local bus, closes it if it is dead, and moves it to a better store.
 *
 * nats-server has no request that moves a link, and a restart would disconnect every client. meshd
 * therefore closes the connection, while the packet filter refuses new ones to the other stores. */
#include "meshd/leaves/leaves.h"
#include "meshd/meshd.h"
#include "meshd/tracker/uplink.h"

#include <arpa/inet.h>
#include <sodium.h>
#include <unistd.h>

#define STEER_USEC 2000000ULL /* how long the other stores are refused */
#define FRESH_USEC 4000000ULL /* how long after its poll a move may begin */
#define IDLE_BYTES 64	      /* a link that sends less between two ticks carries only pings */
#define DELAY_PER_MACHINE_USEC 500000ULL
/* The limits within which a follower counts as current. A follower answers its leader every second,
 * and lags briefly after each write. */
#define FOLLOWER_SILENT_USEC 3000000
#define FOLLOWER_LAG_MAX 100

struct uplink {
	struct meshd *meshd;
	struct quorum *quorum; /* owns the seats of `state` */
	struct uplink_state state;
	struct connection link;		  /* valid if `state.used` is set */
	const struct uplink_store *tried; /* the store to which `trial` connects, or NULL */
	int trial;
	bool missed;	/* the link has not changed its store since a move during this failure */
	bool restarted; /* the bus was restarted during this failure */
	const struct uplink_store *left; /* the store before that move, or NULL */
	int64_t lease_sequence;
	uint64_t answered; /* CLOCK_BOOTTIME when the last poll ended */
	uint64_t steered;  /* when the table was added to the packet filter; 0: there is none */
	unsigned percent;  /* this machine's random share of the longest delay */
	int error;	   /* the last error of the kernel that was logged */
};

static void report(struct uplink *uplink, int r)
{
	if (r >= 0 || r == uplink->error)
		return;
	uplink->error = r;
	log_errno(LOG_WARNING, r, "cannot list or close the connections to the stores");
}

static const char *name_of(const struct uplink *uplink, const struct uplink_store *store)
{
	const char *machine = store->ranked.seat->machine;
	const struct member *member = map_get(&uplink->meshd->mesh->members, machine);

	return member ? member->name : machine;
}

static struct uplink_store *store_on(const struct uplink *uplink, const char *machine)
{
	for (size_t i = 0; i < uplink->state.n_stores; i++)
		if (streq(uplink->state.stores[i].ranked.seat->machine, machine))
			return &uplink->state.stores[i];
	return NULL;
}

static void find_link(struct uplink *uplink)
{
	_cleanup_(connections_clear) struct connections found = { 0 };
	struct uplink_state *state = &uplink->state;

	if (state->used && connection_refresh(&uplink->link))
		return;
	state->used = NULL;
	report(uplink, connections_add(&found, 0, STORE_PORT));
	for (size_t i = 0; i < found.count; i++)
		for (size_t k = 0; k < state->n_stores; k++)
			if (connection_is_with(&found.all[i],
					       state->stores[k].ranked.seat->public_key)) {
				state->used = &state->stores[k];
				state->linked = boot_now_usec();
				uplink->link = found.all[i];
			}
}

/* Refuses new links to all stores but `to`, or removes the table if that is NULL. The refusal
 * expires in the kernel, so it also ends if meshd does. */
static bool steer(struct uplink *uplink, const struct uplink_store *to)
{
	const struct mesh *mesh = uplink->meshd->mesh;
	const char *device = mesh->device.name;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *overlay = to ? overlay_of_key(to->ranked.seat->public_key) : NULL;
	_cleanup_free_ char *rules = NULL;
	struct strbuf out = STRBUF_INIT;

	strbuf_printf(&out, "table inet %s-uplink\ndelete table inet %s-uplink\n", device, device);
	if (to)
		strbuf_printf(
			&out,
			"table inet %s-uplink {\n"
			"\tset ports { type inet_service; timeout %llums; elements = { %d }; }\n"
			"\tchain output {\n"
			"\t\ttype filter hook output priority -10\n"
			"\t\tip6 saddr %s ip6 daddr != %s tcp flags & (syn | ack) == syn "
			"tcp dport @ports reject with tcp reset\n"
			"\t}\n"
			"}\n",
			device, STEER_USEC / 1000, STORE_PORT, mesh->overlay, overlay);
	rules = strbuf_steal(&out);
	if (filter_apply(rules, "the leaf link", &failure) < 0)
		log_failure(&failure);
	uplink->steered = to ? boot_now_usec() : 0;
	return !failure_is_set(&failure);
}

static void move(struct uplink *uplink, const struct uplink_store *to, const char *why)
{
	if (!steer(uplink, to))
		return;
	find_link(uplink);
	if (!uplink->state.used || uplink->state.used == to)
		return;
	log_notice("moving the leaf link from the store on %s to the one on %s, which %s",
		   name_of(uplink, uplink->state.used), name_of(uplink, to), why);
	report(uplink, connection_close(&uplink->link));
}

/* Moves the link away from a failing store. Restarts the bus once if an earlier move had no effect,
 * because the bus may not know the target: the bus knows only the stores with which it was started
 * and those that its store advertises, and a store that is cut off advertises none. */
static void escape(struct uplink *uplink, const struct uplink_store *to)
{
	if (uplink->missed && !uplink->restarted) {
		log_warning("the local bus does not connect to the store on %s; restarting the bus",
			    name_of(uplink, to));
		uplink->restarted = servers_restart(uplink->meshd->config, "nats") == 0;
	}
	uplink->missed = true;
	uplink->left = uplink->state.used;
	move(uplink, to, "has a quorum");
}

/* Closes the local store's dead connections, so that requests to a lost machine fail at once. Lists
 * the connections only while a machine does not answer, because a listing searches all connections
 * of the kernel. */
static void close_dead_peers(struct uplink *uplink)
{
	_cleanup_(connections_clear) struct connections found = { 0 };
	_cleanup_(strv_freep) char **silent = mesh_unreached(uplink->meshd->mesh, REACH_LOST_USEC);

	if (!strv_count(silent))
		return;
	report(uplink, connections_add(&found, STORE_PORT, 0));
	report(uplink, connections_add(&found, ROUTE_PORT, 0));
	report(uplink, connections_add(&found, 0, ROUTE_PORT));
	for (size_t i = 0; i < found.count; i++)
		if (found.all[i].dead &&
		    connection_is_at(&found.all[i], uplink->meshd->mesh->public_key))
			report(uplink, connection_close(&found.all[i]));
}

/* Opens a test connection to the store, because the link moves only to a store that has just
 * accepted a connection from this machine. */
static void trial_begin(struct uplink *uplink, const struct uplink_store *store)
{
	_cleanup_free_ char *overlay = overlay_of_key(store->ranked.seat->public_key);
	struct sockaddr_in6 to = { .sin6_family = AF_INET6, .sin6_port = htons(STORE_PORT) };

	inet_pton(AF_INET6, overlay, &to.sin6_addr);
	uplink->trial = socket(AF_INET6, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	if (uplink->trial >= 0)
		uplink->tried = store;
	if (uplink->trial < 0 || (connect(uplink->trial, (struct sockaddr *)&to, sizeof(to)) < 0 &&
				  errno != EINPROGRESS))
		log_errno(LOG_DEBUG, errno, "cannot connect to the store on %s",
			  name_of(uplink, store));
}

/* Returns the store if it has sent its greeting, otherwise NULL. */
static const struct uplink_store *trial_end(struct uplink *uplink)
{
	const struct uplink_store *store = steal(uplink->tried);
	bool greeted = false;
	char byte = 0;

	if (!store)
		return NULL;
	greeted = read(uplink->trial, &byte, 1) == 1;
	close(uplink->trial);
	return greeted ? store : NULL;
}

static void consider_move(struct uplink *uplink, const struct uplink_store *accepting, bool idle)
{
	const struct quorum_note *note = uplink->meshd->tracker->note;
	struct uplink_state *state = &uplink->state;
	const uint64_t now = boot_now_usec();
	const struct uplink_store *to = uplink_choose_working(state);

	if (!to && now - uplink->answered < FRESH_USEC)
		to = uplink_choose_better(state);
	if (!to || state->n_stores < 2 || note->next || note->order || note->current->unfinished)
		return;
	if (to != accepting || (!idle && !uplink_may_interrupt(state, to))) {
		trial_begin(uplink, to);
		return;
	}
	if (state->failing_since)
		escape(uplink, to);
	else
		move(uplink, to, "this machine prefers");
	uplink_count_move(state, now);
}

void uplink_tick(struct uplink *uplink)
{
	struct uplink_state *state = NULL;
	const struct uplink_store *accepting = NULL;
	uint64_t sent_bytes = 0;

	if (!uplink || !uplink->meshd->mesh->contacts.count)
		return;
	state = &uplink->state;
	accepting = trial_end(uplink);
	sent_bytes = uplink->link.sent_bytes;
	if (uplink->steered && boot_now_usec() - uplink->steered >= STEER_USEC)
		steer(uplink, NULL);
	if (uplink->meshd->has_store)
		close_dead_peers(uplink);
	for (size_t i = 0; i < state->n_stores; i++) {
		struct uplink_store *store = &state->stores[i];

		store->reachable =
			tracker_reaches(uplink->meshd->tracker, store->ranked.seat->machine);
		if (!store->reachable)
			store->current_since = 0;
	}
	find_link(uplink);
	if (state->used && state->used != uplink->left)
		uplink->missed = false;
	if (state->used && uplink->link.dead) {
		log_warning(
			"machine %s acknowledges no packets; closing the leaf link to its store",
			name_of(uplink, state->used));
		report(uplink, connection_close(&uplink->link));
		return;
	}
	consider_move(uplink, accepting, uplink->link.sent_bytes - sent_bytes < IDLE_BYTES);
}

bool uplink_is_missing(const struct uplink *uplink)
{
	return uplink && uplink->state.n_stores > 1 && !uplink->state.used;
}

static bool is_current(const struct uplink *uplink, const struct uplink_store *store)
{
	for (size_t i = 0; i < STREAMS_COUNT; i++) {
		_cleanup_(stream_view_freep) struct stream_view *view =
			codec_new(&stream_view_schema);
		const struct replica_view *replica = NULL;

		replicas_read(uplink->meshd->poll->store[i].cluster, uplink->quorum, view);
		replica = stream_view_replica(view, store->ranked.seat->machine);
		if (!replica || replica->silent_usec > FOLLOWER_SILENT_USEC ||
		    replica->lag > FOLLOWER_LAG_MAX || (!replica->current && !replica->silent_usec))
			return false;
	}
	return true;
}

void uplink_polled(struct uplink *uplink)
{
	const struct meshd *meshd = NULL;
	struct uplink_state *state = NULL;
	const uint64_t now = boot_now_usec();

	if (!uplink)
		return;
	meshd = uplink->meshd;
	state = &uplink->state;
	uplink->answered = now;
	state->polled = meshd->poll->began;
	state->delay_usec =
		meshd->mesh->contacts.count * DELAY_PER_MACHINE_USEC * uplink->percent / 100;
	if (meshd->verdict.state != STORE_UNREACHABLE)
		state->failing_since = 0;
	else if (!state->failing_since)
		state->failing_since = now;
	if (!state->failing_since)
		uplink->missed = uplink->restarted = false;
	if (uplink->lease_sequence != meshd->poll->store[STREAMS_LEASES].last_sequence)
		state->leases_changed = now;
	uplink->lease_sequence = meshd->poll->store[STREAMS_LEASES].last_sequence;
	for (size_t i = 0; i < state->n_stores; i++) {
		struct uplink_store *store = &state->stores[i];

		if (!state->failing_since)
			store->served = 0;
		if (meshd->verdict.state != STORE_GOOD || !is_current(uplink, store))
			store->current_since = 0;
		else if (!store->current_since)
			store->current_since = now;
	}
}

void uplink_offer(const struct uplink *uplink, struct quorum_sync *sync)
{
	const struct uplink_store *own = uplink ? store_on(uplink, uplink->meshd->machine) : NULL;

	if (own && own->current_since)
		sync->served_usec = (int64_t)(boot_now_usec() - uplink->state.polled);
}

void uplink_take(struct uplink *uplink, const char *from, const struct quorum_sync *sync)
{
	struct uplink_store *store = uplink ? store_on(uplink, from) : NULL;
	const uint64_t now = boot_now_usec(), age_usec = (uint64_t)sync->served_usec;

	if (!store || !uplink->state.failing_since)
		return;
	if (!age_usec || age_usec >= now - uplink->state.failing_since ||
	    quorum_compare(sync->current, uplink->quorum) != 0)
		store->served = 0;
	else if (!store->served)
		store->served = now - age_usec;
}

static void rank_stores(struct uplink *uplink)
{
	const struct quorum_note *note = uplink->meshd->tracker->note;
	struct uplink_state *state = &uplink->state;
	_cleanup_free_ struct ranked_seat *ranked = NULL;

	trial_end(uplink);
	quorum_free(uplink->quorum);
	uplink->quorum = note_share(note->current, NULL);
	ranked = ranking_of_seats(uplink->quorum, uplink->meshd->machine, note->near);
	free(state->stores);
	state->used = uplink->left = NULL;
	state->n_stores = uplink->quorum->n_seats;
	state->stores = xcalloc(state->n_stores, sizeof(*state->stores));
	for (size_t i = 0; i < state->n_stores; i++)
		state->stores[i].ranked = ranked[i];
}

/* Moves the link to the preferred store at once when one store has become several. The move
 * interrupts nothing, because the migration has closed every link. */
void uplink_noted(struct uplink *uplink)
{
	const struct uplink_store *best = NULL;
	bool was_single = false;

	if (!uplink)
		return;
	was_single = uplink->quorum->n_seats == 1;
	rank_stores(uplink);
	best = uplink->state.stores;
	if (was_single && uplink->state.n_stores > 1 &&
	    tracker_reaches(uplink->meshd->tracker, best->ranked.seat->machine))
		move(uplink, best, "this machine prefers");
}

struct uplink *uplink_new(struct meshd *meshd)
{
	struct uplink *uplink = NULL;

	if (!meshd->mesh)
		return NULL;
	uplink = xcalloc(1, sizeof(*uplink));
	uplink->meshd = meshd;
	uplink->lease_sequence = -1;
	uplink->percent = randombytes_uniform(100);
	rank_stores(uplink);
	return uplink;
}

void uplink_free(struct uplink *uplink)
{
	if (!uplink)
		return;
	trial_end(uplink);
	quorum_free(uplink->quorum);
	free(uplink->state.stores);
	free(uplink);
}
