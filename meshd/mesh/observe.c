/* Tracks which machines of the mesh answer, and tries the other endpoints of those that do not.
 *
 * The result is published on this machine's bus and is not stored. */
#include "meshd/mesh/mesh.h"
#include "meshd/meshd.h"

#include <arpa/inet.h>

#define REFLEXIVE_ASKED 3 /* number of machines asked at the same time */
#define REFLEXIVE_ANSWER_USEC 2000000ull
/* An endpoint that an operator has given is tried for several of WireGuard's handshakes. */
#define HOLD_USEC 20000000ull

/* --- contacts */

static void contact_free(void *p)
{
	struct contact *contact = p;

	free(contact->machine);
	free(contact->name);
	free(contact->trying);
	free(contact->introduced);
	free(contact);
}

static struct contact *contact_new(const struct mesh *mesh, const struct mesh_peer *peer,
				   const struct wireguard_key *key)
{
	struct contact *contact = xcalloc(1, sizeof(*contact));
	struct prefix overlay;

	contact->machine = xstrdup(peer->machine);
	contact->key = *key;
	overlay_of(key, &overlay);
	memcpy(&contact->overlay, overlay.bytes, sizeof(contact->overlay));
	/* Stagger the echo requests to different machines over one second. */
	contact->reach.asked =
		boot_now_usec() - REACH_ECHO_USEC +
		mesh->contacts.count % (REACH_ECHO_USEC / REACH_TICK_USEC) * REACH_TICK_USEC;
	return contact;
}

static void take_peer(struct mesh *mesh, const struct mesh_peer *peer)
{
	struct contact *contact = map_get(&mesh->contacts, peer->machine);
	struct wireguard_key key;

	if (wireguard_key_parse(peer->public_key, &key) < 0)
		return;
	if (contact && !wireguard_key_equal(&contact->key, &key)) {
		contact_free(map_remove(&mesh->contacts, peer->machine));
		contact = NULL;
	}
	if (!contact) {
		contact = contact_new(mesh, peer, &key);
		map_put(&mesh->contacts, peer->machine, contact);
	}
	free(contact->name);
	contact->name = xstrdup(peer->name ? peer->name : peer->machine);
	contact->is_peer = true;
}

void observe_peers(struct mesh *mesh)
{
	for (struct map_item *i = NULL; (i = map_next(&mesh->contacts, i));)
		((struct contact *)i->value)->is_peer = false;
	for (size_t i = 0; mesh->peers && i < mesh->peers->n_peers; i++)
		take_peer(mesh, &mesh->peers->peers[i]);
	for (struct map_item *i = NULL; (i = map_next(&mesh->contacts, i));)
		if (!((struct contact *)i->value)->is_peer)
			contact_free(map_remove(&mesh->contacts, i->key));
	timer_arm_within(mesh->announce, 0);
	if (mesh->contacts.count)
		timer_arm_within(mesh->tick, 0);
}

/* --- events on this machine's bus */

static void announce(void *userdata)
{
	struct mesh *mesh = userdata;
	struct reachability event = { .n_machines = 0 };

	for (struct map_item *i = NULL; (i = map_next(&mesh->contacts, i));) {
		const struct contact *contact = i->value;
		const struct machine_facts *facts = map_get(&mesh->facts, contact->machine);
		struct reachable_machine *machine;

		/* After meshd starts, a machine is not reported until it has had time to answer. */
		if (!contact->reach.known)
			continue;
		machine = array_add(event.machines, event.n_machines);
		machine->machine = contact->machine;
		machine->reachable = contact->reach.reachable;
		machine->stopping = facts && facts->stopping;
		machine->rtt_usec = (int64_t)contact->reach.rtt_usec;
	}
	bus_event(mesh->meshd->bus, SUBJECT_REACH, mesh->meshd->machine, NULL, &event);
	free(event.machines);
	timer_arm(mesh->announce, MESH_ANNOUNCE_USEC);
}

/* --- echoes */

static void now_reachable(struct mesh *mesh, struct contact *contact)
{
	_cleanup_free_ char *rtt = duration_human(contact->reach.rtt_usec);

	log_notice("machine %s is reachable (%s)", contact->name, rtt);
	free(steal(contact->trying));
	timer_arm_within(mesh->announce, 0);
	timer_arm_within(mesh->check, MESH_ADDRESSES_USEC);
	timer_arm_within(mesh->reflexive_timer, MESH_REFLEXIVE_FIRST_USEC);
}

static void now_unreachable(struct mesh *mesh, const struct contact *contact)
{
	log_warning("machine %s does not answer", contact->name);
	timer_arm_within(mesh->announce, 0);
	if (boot_now_usec() < contact->held)
		timer_arm_within(mesh->check, 0);
}

static void on_answer(const struct in6_addr *from, uint64_t asked, int size, void *userdata)
{
	struct mesh *mesh = userdata;
	uint64_t now = boot_now_usec();

	for (struct map_item *i = NULL; (i = map_next(&mesh->contacts, i));) {
		struct contact *contact = i->value;

		if (!IN6_ARE_ADDR_EQUAL(&contact->overlay, from))
			continue;
		if (size)
			path_answered(&contact->path, size, mesh->device.mtu);
		else if (asked <= now && reach_answered(&contact->reach, asked, now))
			now_reachable(mesh, contact);
		break;
	}
}

/* Only a machine that answers small echoes can show that large ones are dropped. */
static void probe_path(struct mesh *mesh, struct contact *contact, uint64_t now)
{
	struct path_state *path = &contact->path;
	const struct path_state before = *path;
	int mtu = mesh->device.mtu;
	enum path_round round;

	if (!contact->reach.reachable || !mtu) {
		*path = (struct path_state){ .asked = 0 };
		return;
	}
	round = path_next(path, now, MAX2(PATH_USEC, mesh->contacts.count * REACH_TICK_USEC));
	if (path->narrow && (!before.narrow || before.passes != path->passes))
		log_warning(
			"the path to machine %s drops packets of %d bytes; run `ployzctl doctor`",
			contact->name, mtu);
	if (round != PATH_WAIT)
		echo_send(mesh->echo, &contact->overlay, now, mtu);
	for (int size = MESH_MTU_MIN; round == PATH_LADDER && size < mtu; size += PATH_STEP)
		echo_send(mesh->echo, &contact->overlay, now, size);
}

bool contact_has_endpoint(const struct mesh *mesh, const struct contact *contact)
{
	const struct mesh_peer *peer = NULL;

	if (contact->endpoint.length || contact->trying)
		return true;
	peer = mesh_peers_find(mesh->peers, contact->machine);
	return peer && peer->endpoint;
}

static void tick(void *userdata)
{
	struct mesh *mesh = userdata;
	uint64_t now = boot_now_usec(), since = mesh->ticked ? now - mesh->ticked : 0;
	uint64_t late = since > 2 * REACH_TICK_USEC ? since : 0;

	for (struct map_item *i = NULL; (i = map_next(&mesh->contacts, i));) {
		struct contact *contact = i->value;

		if (reach_lost(&contact->reach, now, late))
			now_unreachable(mesh, contact);
		probe_path(mesh, contact, now);
		if (!reach_due(&contact->reach, now) || !contact_has_endpoint(mesh, contact))
			continue;
		contact->reach.asked = now;
		echo_send(mesh->echo, &contact->overlay, now, 0);
	}
	mesh->ticked = mesh->contacts.count ? now : 0;
	if (mesh->contacts.count)
		timer_arm(mesh->tick, REACH_TICK_USEC);
}

/* --- endpoints of other machines */

/* Saves the working endpoint, so that it is tried first after a boot, even if the machine has
 * roamed. */
static void keep_endpoint(struct mesh *mesh, const struct contact *contact)
{
	struct mesh_peer *peer = mesh_peers_find(mesh->peers, contact->machine);

	if (!peer || !contact->endpoint.length)
		return;
	free(peer->endpoint);
	peer->endpoint = address_format(&contact->endpoint);
}

static bool try_next(struct mesh *mesh, struct contact *contact)
{
	const struct mesh_peer *peer = mesh_peers_find(mesh->peers, contact->machine);
	_cleanup_free_ char *current =
		contact->endpoint.length ? address_format(&contact->endpoint) : NULL;
	bool held = boot_now_usec() < contact->held;
	_cleanup_(strv_freep) char **endpoints = peer && !held ? strv_copy(peer->endpoints) : NULL;
	const char *next;

	if (contact->introduced)
		strv_push_unique(&endpoints, xstrdup(contact->introduced));
	next = endpoint_next(endpoints, current);
	if (!next)
		return false;
	log_debug("trying machine %s at %s", contact->name, next);
	free(contact->trying);
	contact->trying = xstrdup(next);
	contact->moved = true;
	return true;
}

bool observe_device(struct mesh *mesh, const struct wireguard_device *actual)
{
	bool moved = false;

	for (struct map_item *i = NULL; (i = map_next(&mesh->contacts, i));) {
		struct contact *contact = i->value;
		const struct wireguard_peer *peer = wireguard_find(actual, &contact->key);
		bool was_moved = contact->moved, silent;

		contact->moved = false;
		if (!peer || was_moved)
			continue;
		silent = peer->received == contact->received;
		contact->endpoint = peer->endpoint;
		contact->handshake = peer->handshake;
		contact->received = peer->received;
		contact->sent = peer->sent;
		if (contact->reach.reachable)
			keep_endpoint(mesh, contact);
		else if (silent || boot_now_usec() < contact->held)
			moved |= try_next(mesh, contact);
	}
	return moved;
}

void observe_endpoints(struct mesh *mesh, struct wireguard_device *wanted)
{
	for (struct map_item *i = NULL; (i = map_next(&mesh->contacts, i));) {
		const struct contact *contact = i->value;
		struct wireguard_peer *peer =
			contact->trying ? wireguard_find(wanted, &contact->key) : NULL;

		if (peer && address_parse(contact->trying, 0, &peer->endpoint) == 0)
			peer->moved = contact->moved;
	}
}

/* --- this machine's address as others see it, which differs behind a NAT */

static void on_reflexive(_unused_ const char *machine, _unused_ const struct failure *failure,
			 void *answer, void *userdata)
{
	struct mesh *mesh = userdata;
	const struct peer_list *list = answer;
	const char *endpoint = list && list->n_peers ? list->peers[0].endpoint : NULL;
	struct address address;

	if (!machine) {
		mesh->asking = NULL;
		return;
	}
	if (!endpoint || strv_contains(mesh->published, endpoint) ||
	    address_parse(endpoint, 0, &address) < 0 || !endpoint_is_usable(&address))
		return;
	log_info("machine %s sees this machine's address as %s", machine, endpoint);
	free(mesh->reflexive);
	mesh->reflexive = xstrdup(endpoint);
	timer_arm_within(mesh->check, 0);
}

static void ask_reflexive(void *userdata)
{
	struct mesh *mesh = userdata;
	const struct peers_request request = { .machine = (char *)mesh->meshd->machine };
	_cleanup_(strv_freep) char **machines = NULL;

	for (struct map_item *i = NULL; (i = map_next(&mesh->contacts, i));)
		if (((const struct contact *)i->value)->reach.reachable &&
		    strv_count(machines) < REFLEXIVE_ASKED)
			strv_push(&machines, xstrdup(i->key));
	timer_arm(mesh->reflexive_timer, MESH_REFLEXIVE_USEC);
	if (machines && !mesh->asking)
		bus_scatter(mesh->meshd->bus, SUBJECT_PEERS, machines, &request,
			    REFLEXIVE_ANSWER_USEC, on_reflexive, mesh, &mesh->asking);
}

/* --- meshd.peers */

static void add_view(struct peer_list *list, const struct contact *contact)
{
	struct peer_view *view = array_add(list->peers, list->n_peers);
	char host[INET6_ADDRSTRLEN];

	view->machine = xstrdup(contact->machine);
	view->name = xstrdup(contact->name);
	view->overlay = xstrdup(inet_ntop(AF_INET6, &contact->overlay, host, sizeof(host)));
	view->endpoint = contact->endpoint.length ? address_format(&contact->endpoint) : NULL;
	view->handshake = contact->handshake ? time_format(contact->handshake) : NULL;
	view->reachable = contact->reach.reachable;
	view->rtt_usec = (int64_t)contact->reach.rtt_usec;
	view->silent_usec = (int64_t)reach_silent(&contact->reach, boot_now_usec());
	view->received = contact->received;
	view->sent = contact->sent;
}

void peers_serve(struct bus_call *call, void *request, void *userdata)
{
	const struct meshd *meshd = userdata;
	const struct peers_request *wanted = request;
	_cleanup_(peer_list_freep) struct peer_list *list = codec_new(&peer_list_schema);

	for (struct map_item *i = NULL; meshd->mesh && (i = map_next(&meshd->mesh->contacts, i));)
		if ((!wanted->machine || streq(wanted->machine, i->key)) &&
		    (!wanted->machines || strv_contains(wanted->machines, i->key)))
			add_view(list, i->value);
	bus_call_ok(call, list);
}

/* --- meshd.endpoint */

static struct contact *find_contact(const struct mesh *mesh, const char *machine)
{
	struct contact *found = mesh ? map_get(&mesh->contacts, machine) : NULL;

	for (struct map_item *i = NULL; mesh && !found && (i = map_next(&mesh->contacts, i));)
		if (streq(((struct contact *)i->value)->name, machine))
			found = i->value;
	return found;
}

/* The port that the machine reports; the last endpoint may have that of a NAT. */
static int usual_port(const struct mesh *mesh, const struct contact *contact)
{
	const struct mesh_peer *peer = mesh_peers_find(mesh->peers, contact->machine);
	int64_t port = mesh->meshd->config->wireguard_port;
	_cleanup_free_ char *host = NULL;

	if (peer && peer->endpoints && *peer->endpoints)
		address_split(*peer->endpoints, (int)port, &host, &port);
	return (int)port;
}

void endpoint_serve(struct bus_call *call, void *request, void *userdata)
{
	const struct meshd *meshd = userdata;
	const struct peer_endpoint *wanted = request;
	struct contact *contact = find_contact(meshd->mesh, wanted->machine);
	struct address address;

	if (streq(wanted->machine, meshd->machine) || streq(wanted->machine, meshd->name)) {
		bus_call_failf(call, FAILURE_INVALID, "run the command on another machine",
			       "cannot set the endpoint of machine %s: it is this machine",
			       wanted->machine);
	} else if (!contact) {
		bus_call_failf(call, FAILURE_NOT_FOUND, "run `ployzctl machine ls`",
			       "cannot set the endpoint of machine %s: no machine of the mesh has "
			       "this name or id",
			       wanted->machine);
	} else if (address_parse(wanted->endpoint, usual_port(meshd->mesh, contact), &address) <
			   0 ||
		   !endpoint_is_usable(&address)) {
		bus_call_failf(call, FAILURE_INVALID,
			       "use a value such as 192.0.2.7 or [2001:db8::7]:51820",
			       "cannot use endpoint '%s': it is not ADDRESS or ADDRESS:PORT of "
			       "another machine",
			       wanted->endpoint);
	} else {
		free(contact->introduced);
		contact->introduced = address_format(&address);
		contact->held = boot_now_usec() + HOLD_USEC;
		log_notice("looking for machine %s at %s", contact->name, contact->introduced);
		timer_arm_within(meshd->mesh->check, 0);
		bus_call_ok(call, &(struct peer_endpoint){ contact->machine, contact->introduced });
	}
}

/* --- start and shutdown */

int observe_start(struct mesh *mesh)
{
	sd_event *loop = mesh->meshd->loop;

	mesh->tick = timer_new(loop, tick, mesh);
	mesh->announce = timer_new(loop, announce, mesh);
	mesh->reflexive_timer = timer_new(loop, ask_reflexive, mesh);
	observe_peers(mesh);
	return echo_new(loop, on_answer, mesh, &mesh->echo);
}

void observe_free(struct mesh *mesh)
{
	bus_scatter_cancel(mesh->asking);
	echo_free(mesh->echo);
	timer_free(mesh->tick);
	timer_free(mesh->announce);
	timer_free(mesh->reflexive_timer);
	map_clear(&mesh->contacts, contact_free);
}
