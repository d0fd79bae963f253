/* Updates this machine's WireGuard device from the member records and facts in the log, and saves
 * the peer list for use at the next boot, when the bus is not yet running. */
#include "meshd/mesh/mesh.h"
#include "meshd/meshd.h"

#include <libmnl/libmnl.h>
#include <linux/rtnetlink.h>

static int mode_of(const struct meshd_config *config)
{
	return wireguard_mode_parse(config->wireguard);
}

static void overlay_prefix(const struct mesh *mesh, struct prefix *ret)
{
	struct wireguard_key key;

	wireguard_key_public(&mesh->private_key, &key);
	overlay_of(&key, ret);
}

/* --- the device */

static void report(struct mesh *mesh, struct failure *failure)
{
	if (failure_is_set(failure) && !streq(failure->message, mesh->error.message))
		log_failure(failure);
	else if (!failure_is_set(failure) && failure_is_set(&mesh->error))
		log_notice("%s is working again", mesh->device.name);
	failure_clear(&mesh->error);
	failure_move(&mesh->error, failure);
}

static int apply(struct mesh *mesh, struct links *links, struct wireguard_device *actual)
{
	_cleanup_(wireguard_device_clear) struct wireguard_device device = { .port = 0 };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const struct guests *guests = mesh->meshd->guests;
	_cleanup_(mesh_peers_freep) struct mesh_peers *all =
		mesh->peers && guests && guests->n_list ? guest_peers(mesh->peers, guests) : NULL;
	const struct mesh_peers *peers = all ? all : mesh->peers;
	struct prefix overlay;
	const struct device_wanted wanted = {
		.device = &device,
		.peers = peers,
		.overlay = &overlay,
		.mtu = (int)mesh->meshd->config->mtu,
	};
	int r;

	overlay_prefix(mesh, &overlay);
	mesh_device(peers, &mesh->private_key, (int)mesh->meshd->config->wireguard_port, &device);
	observe_endpoints(mesh, &device);
	if (mesh->clone.listens)
		array_add(device.peers, device.n_peers)->key = mesh->clone.key;
	r = device_apply(&mesh->device, &wanted, links, actual, &failure);
	report(mesh, &failure);
	return r;
}

/* Writes peers.json if its content has changed. */
static void save(struct mesh *mesh)
{
	_cleanup_free_ char *text = codec_print(&mesh_peers_schema, mesh->peers);
	int r;

	if (streq(text, mesh->written))
		return;
	r = mesh_peers_write(mesh->meshd->config->daemon.state, mesh->peers);
	if (r < 0) {
		log_errno(LOG_WARNING, r, "cannot write %s/peers.json; retrying in 5 s",
			  mesh->meshd->config->daemon.state);
		return;
	}
	free(mesh->written);
	mesh->written = steal(text);
}

static void find_endpoints(struct mesh *mesh, const struct links *links)
{
	const int port = (int)mesh->meshd->config->wireguard_port;
	char **endpoints = endpoints_find(links, port, mesh->reflexive);
	char **published = endpoints_with_secondary(endpoints, links, port);
	_cleanup_free_ char *was = strv_join(mesh->published, " ");
	_cleanup_free_ char *is = strv_join(published, " ");

	strv_free(mesh->published);
	mesh->published = published;
	strv_free(mesh->endpoints);
	mesh->endpoints = endpoints;
	if (streq(was, is))
		return;
	clone_save_endpoints(mesh);
	records_changed(mesh->meshd);
	timer_arm_within(mesh->reflexive_timer, MESH_REFLEXIVE_FIRST_USEC);
}

static void check(void *userdata)
{
	struct mesh *mesh = userdata;

	/* The second pass applies the endpoints that observe_device() has chosen. */
	for (int i = 0; i < 2; i++) {
		_cleanup_(wireguard_device_clear) struct wireguard_device actual = { .port = 0 };
		_cleanup_(links_clear) struct links links = { .device = NULL };
		int r = apply(mesh, &links, &actual);

		if (links.n_links) {
			find_endpoints(mesh, &links);
			free(mesh->overlaps);
			mesh->overlaps = mesh_overlaps(mesh->peers, &links);
		}
		if (r >= 0)
			clone_observe(mesh, &actual);
		if (r < 0 || !observe_device(mesh, &actual))
			break;
	}
	if (mesh->peers)
		save(mesh);
	timer_arm(mesh->check, MESH_CHECK_USEC);
}

void mesh_check_within(struct mesh *mesh, uint64_t usec)
{
	if (mesh)
		timer_arm_within(mesh->check, usec);
}

/* --- the log */

static void judge(void *userdata)
{
	struct mesh *mesh = userdata;

	mesh->judge_after = boot_now_usec() + mesh->contacts.count * MESH_JUDGE_USEC;
	poll_within(mesh->meshd, 0);
}

static void report_refused(struct mesh *mesh, char **refused)
{
	_cleanup_free_ char *text = strv_join(refused, "; ");

	strv_free(refused);
	if (streq(text, mesh->refused))
		return;
	if (*text)
		log_warning(
			"cannot use member records for the mesh: %s; run `ployzctl events` to see "
			"who wrote them. If a new machine has a duplicate key or subnet, remove "
			"its wireguard.key or change its `subnet`, then restart ployz.target there",
			text);
	free(mesh->refused);
	mesh->refused = steal(text);
}

/* Rebuilds the peers from the log. Returns true if they were replaced. */
static bool take_log(struct mesh *mesh)
{
	struct mesh_peers *peers;
	char **refused = NULL;

	if (!mesh->changed || mesh->meshd->verdict.state != STORE_GOOD)
		return false;
	mesh->changed = false;
	/* Check all removals again: a removal is ignored while the machine runs a store. */
	for (struct map_item *i = NULL; (i = map_next(&mesh->members, i));)
		revoked_learn(mesh->meshd->revoked, i->value);
	peers = mesh_peers_make(&mesh->members, &mesh->facts, mesh->meshd->machine, mesh->peers,
				&refused);
	if (peers)
		mesh_peers_check(peers, &mesh->claims, mesh->peers, &refused);
	report_refused(mesh, refused);
	if (!peers)
		return false;
	mesh_peers_free(mesh->peers);
	mesh->peers = peers;
	return true;
}

void mesh_judged(struct mesh *mesh)
{
	bool changed;

	if (!mesh)
		return;
	changed = take_log(mesh);
	/* Drop revoked peers even if the store failed its check: a damaged store must not prevent a
	 * removal. */
	for (size_t i = mesh->peers ? mesh->peers->n_peers : 0; i-- > 0;) {
		const struct mesh_peer *peer = &mesh->peers->peers[i];

		if (!revoked_has(mesh->meshd->revoked, peer->machine, peer->public_key))
			continue;
		mesh_peers_remove(mesh->peers, i);
		changed = true;
	}
	if (!changed)
		return;
	observe_peers(mesh);
	check(mesh);
}

void mesh_seats(struct mesh *mesh, const struct quorum *quorum)
{
	if (!mesh || !mesh->peers)
		return;
	note_mark_peers(quorum, mesh->meshd->machine, mesh->peers);
	/* A removed machine remains a peer for as long as it runs a store. */
	mesh->changed |= projection_is_live(mesh->projection);
	observe_peers(mesh);
	mesh_check_within(mesh, 0);
}

/* --- changed addresses */

static int on_addresses(_unused_ sd_event_source *source, int fd, _unused_ uint32_t revents,
			void *userdata)
{
	struct mesh *mesh = userdata;
	char part[4096];

	/* Discard the notifications; all addresses are read again anyway. */
	while (recv(fd, part, sizeof(part), MSG_DONTWAIT) > 0)
		;
	mesh_check_within(mesh, MESH_ADDRESSES_USEC);
	return 0;
}

static int follow_addresses(struct mesh *mesh)
{
	int r = netlink_open(NETLINK_ROUTE, RTMGRP_IPV4_IFADDR | RTMGRP_IPV6_IFADDR, &mesh->events);

	return r < 0 ? r
		     : sd_event_add_io(mesh->meshd->loop, &mesh->events_source,
				       mnl_socket_get_fd(mesh->events), EPOLLIN, on_addresses,
				       mesh);
}

/* --- start and shutdown */

static int read_files(struct mesh *mesh, const struct meshd_config *config)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct wireguard_key key;
	int r = identity_mesh_key(config->daemon.credentials, &mesh->private_key);

	if (r < 0)
		return r;
	wireguard_key_public(&mesh->private_key, &key);
	mesh->public_key = wireguard_key_text(&key);
	mesh->overlay = overlay_text(&key);
	clone_begin(mesh);
	mesh->device.name = config->wireguard_device;
	mesh->device.mode = (enum wireguard_mode)mode_of(config);
	r = mesh_peers_read(config->daemon.state, &mesh->peers, &failure);
	if (r < 0)
		log_failure(&failure);
	else if (mesh->peers)
		mesh->written = codec_print(&mesh_peers_schema, mesh->peers);
	return 0;
}

int mesh_prepare(const struct meshd_config *config)
{
	struct meshd meshd = { .config = config };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(wireguard_device_clear) struct wireguard_device actual = { .port = 0 };
	_cleanup_(links_clear) struct links links = { .device = NULL };
	struct mesh *mesh;
	int r;

	if (mode_of(config) == WIREGUARD_NONE)
		return 0;
	mesh = xcalloc(1, sizeof(*mesh));
	mesh->meshd = &meshd;
	r = read_files(mesh, config);
	/* Continue after a failure, because the containers need the mesh. meshd retries later and
	 * reports the problem in its status. */
	if (r >= 0 && ports_prepare(mesh, &failure) < 0)
		log_failure(&failure);
	if (r >= 0 && device_needs_userspace(mesh->device.mode, mesh->device.name))
		wireguard_userspace_wait(mesh->device.name, MESH_PROGRAM_USEC);
	if (r >= 0)
		r = apply(mesh, &links, &actual);
	if (r >= 0)
		log_info("device %s (%s) has address %s and %zu peer%s", mesh->device.name,
			 mesh->device.ops->label, mesh->overlay,
			 mesh->peers ? mesh->peers->n_peers : 0,
			 mesh->peers && mesh->peers->n_peers == 1 ? "" : "s");
	mesh_free(mesh);
	return r;
}

int mesh_new(struct meshd *meshd, struct mesh **ret)
{
	struct mesh *mesh;
	int r;

	if (mode_of(meshd->config) == WIREGUARD_NONE)
		return 0;
	mesh = xcalloc(1, sizeof(*mesh));
	mesh->meshd = meshd;
	mesh->judge = timer_new(meshd->loop, judge, mesh);
	mesh->check = timer_new(meshd->loop, check, mesh);
	r = read_files(mesh, meshd->config);
	if (r >= 0) {
		r = follow_addresses(mesh);
		if (r >= 0)
			r = observe_start(mesh);
		if (r == -EAFNOSUPPORT)
			log_error("cannot create the mesh: it needs IPv6, which the kernel "
				  "lacks; " NEXT_IPV6_KERNEL);
		else if (r < 0)
			log_errno(LOG_ERR, r,
				  "cannot monitor the mesh; give meshd CAP_NET_RAW, or set "
				  "`wireguard = none`");
	}
	if (r < 0) {
		mesh_free(mesh);
		return r;
	}
	/* Run the first check now, so that this machine's first facts include its endpoints. */
	check(mesh);
	mesh_follow(mesh);
	*ret = mesh;
	return 0;
}

static void free_member(void *member)
{
	member_free(member);
}

static void free_facts(void *facts)
{
	machine_facts_free(facts);
}

static void free_operator(void *record)
{
	operator_record_free(record);
}

void mesh_free(struct mesh *mesh)
{
	if (!mesh)
		return;
	observe_free(mesh);
	projection_free(mesh->projection);
	sd_event_source_disable_unref(mesh->events_source);
	netlink_close(mesh->events);
	timer_free(mesh->judge);
	timer_free(mesh->check);
	map_clear(&mesh->members, free_member);
	map_clear(&mesh->facts, free_facts);
	map_clear(&mesh->claims, free);
	map_clear(&mesh->closed, NULL);
	map_clear(&mesh->operators, free_operator);
	device_clear(&mesh->device);
	mesh_peers_free(mesh->peers);
	wireguard_key_clear(&mesh->private_key);
	failure_clear(&mesh->error);
	strv_free(mesh->endpoints);
	strv_free(mesh->published);
	free(mesh->reflexive);
	free(mesh->public_key);
	free(mesh->overlay);
	free(mesh->written);
	free(mesh->refused);
	free(mesh->overlaps);
	free(mesh);
}

/* Maps each machine whose path drops full-size packets to the size that passes. */
static json_t *narrow_paths(const struct mesh *mesh)
{
	json_t *paths = json_object();

	for (struct map_item *i = NULL; (i = map_next(&mesh->contacts, i));) {
		const struct contact *contact = i->value;

		if (contact->reach.reachable && contact->path.narrow)
			json_object_set_new(paths, i->key, json_integer(contact->path.passes));
	}
	return paths;
}

char **mesh_unreached(const struct mesh *mesh, uint64_t usec)
{
	const uint64_t now = boot_now_usec();
	char **machines = NULL;

	for (struct map_item *i = NULL; (i = map_next(&mesh->contacts, i));) {
		const struct reach_state *reach = &((const struct contact *)i->value)->reach;

		if (!reach->reachable && reach_silent(reach, now) >= usec)
			strv_push(&machines, xstrdup(i->key));
	}
	return machines;
}

/* Returns the machines whose echoes have stopped, each with the microseconds since the last one. */
static json_t *unreachable_peers(const struct mesh *mesh)
{
	const uint64_t now = boot_now_usec();
	_cleanup_(strv_freep) char **machines = mesh_unreached(mesh, 0);
	json_t *peers = json_object();

	for (char **machine = machines; machine && *machine; machine++) {
		const struct contact *contact = map_get(&mesh->contacts, *machine);

		json_object_set_new(peers, *machine,
				    json_integer((json_int_t)reach_silent(&contact->reach, now)));
	}
	return peers;
}

json_t *mesh_status(const struct mesh *mesh)
{
	json_t *json = json_pack("{s:s, s:s, s:s, s:[]}", "device", mesh->device.name, "public_key",
				 mesh->public_key, "overlay", mesh->overlay, "endpoints");
	size_t reachable = 0;

	if (mesh->device.ops)
		json_object_set_new(json, "kind", json_string(mesh->device.ops->label));
	for (char **at = mesh->endpoints; at && *at; at++)
		json_array_append_new(json_object_get(json, "endpoints"), json_string(*at));
	for (struct map_item *i = NULL; (i = map_next(&mesh->contacts, i));)
		reachable += ((const struct contact *)i->value)->reach.reachable;
	json_object_set_new(json, "machines", json_integer((json_int_t)mesh->contacts.count));
	json_object_set_new(json, "reachable", json_integer((json_int_t)reachable));
	json_object_set_new(json, "unreachable", unreachable_peers(mesh));
	json_object_set_new(json, "mtu", json_integer(mesh->device.mtu));
	json_object_set_new(json, "narrow", narrow_paths(mesh));
	return json;
}
