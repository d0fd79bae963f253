/* Keeps a copy of a machine's disk from taking the place of that machine.
 *
 * A copy cannot ask the peers, because its first handshake would turn their traffic to it. It calls
 * the original instead, with a second key that both derive from their WireGuard key. That peer has
 * no allowed address, so only its handshake has an effect. */
#include "meshd/mesh/mesh.h"
#include "meshd/meshd.h"

#include <ctype.h>
#include <poll.h>
#include <sodium.h>
#include <unistd.h>

#include "lib/model/cluster/clone.h"

#define HARDWARE_FILE "hardware"
#define ENDPOINTS_FILE "endpoints"
#define FILE_MAX_BYTES 4096
#define CALL_KEEPALIVE_S 5
#define CALL_USEC (2 * 1000000ULL)     /* for one handshake */
#define SEARCH_USEC (10 * 1000000ULL)  /* the least time for all of them */
#define NETWORK_USEC (60 * 1000000ULL) /* for the first address after a boot */
/* A copy counts as running this long after its last packet. */
#define SEEN_USEC (20 * 1000000ULL)
#define STEP_MS 100

static char *path_of(const struct meshd_config *config, const char *file)
{
	return xasprintf("%s/%s", config->daemon.state, file);
}

/* Returns the first line in lower case, or NULL if it is missing or empty. */
static char *read_line(const char *path)
{
	_cleanup_free_ char *text = NULL;
	const int r = file_read(path, FILE_MAX_BYTES, &text, NULL);

	if (r < 0 && r != -ENOENT)
		log_errno(LOG_WARNING, r, "cannot read %s", path);
	if (r < 0)
		return NULL;
	text[strcspn(text, "\r\n")] = '\0';
	for (char *at = text; *at; at++)
		*at = (char)tolower((unsigned char)*at);
	return *text ? steal(text) : NULL;
}

static char *read_state(const struct meshd_config *config, const char *file)
{
	_cleanup_free_ char *path = path_of(config, file);

	return read_line(path);
}

static int write_state(const struct meshd_config *config, const char *file, const char *text)
{
	_cleanup_free_ char *path = path_of(config, file), *before = read_line(path);
	const int r = streq(before, text) ? 0 : file_write_atomic(path, text, strlen(text), 0600);

	return r < 0 ? log_errno(LOG_ERR, r, "cannot write %s", path) : 0;
}

/* WireGuard clamps a private key (RFC 7748), and reports it so. */
static void caller_key(const struct wireguard_key *own, struct wireguard_key *ret)
{
	crypto_kdf_derive_from_key(ret->bytes, sizeof(ret->bytes), 1, "ployzcln", own->bytes);
	ret->bytes[0] &= 0xf8;
	ret->bytes[WIREGUARD_KEY_BYTES - 1] = (ret->bytes[WIREGUARD_KEY_BYTES - 1] & 0x7f) | 0x40;
}

/* --- the original */

void clone_begin(struct mesh *mesh)
{
	_cleanup_free_ char *hardware = read_state(mesh->meshd->config, HARDWARE_FILE);
	_cleanup_(wireguard_key_clear) struct wireguard_key key = { { 0 } };

	caller_key(&mesh->private_key, &key);
	wireguard_key_public(&key, &mesh->clone.key);
	mesh->clone.listens = hardware;
}

/* A boot without a network must not erase the endpoints. */
void clone_save_endpoints(const struct mesh *mesh)
{
	_cleanup_free_ char *text = strv_join(mesh->published, " ");

	if (mesh->clone.listens && mesh->published)
		write_state(mesh->meshd->config, ENDPOINTS_FILE, text);
}

/* The counter may have grown before meshd started. */
void clone_observe(struct mesh *mesh, const struct wireguard_device *actual)
{
	struct clone_watch *watch = &mesh->clone;
	const struct wireguard_peer *peer = wireguard_find(actual, &watch->key);
	const bool was_seen = watch->seen_until;

	if (peer && watch->observed && peer->received > watch->received) {
		watch->seen_until = boot_now_usec() + SEEN_USEC;
		watch->endpoint = peer->endpoint;
	} else if (boot_now_usec() > watch->seen_until) {
		watch->seen_until = 0;
	}
	watch->received = peer ? peer->received : 0;
	watch->observed = true;
	if (was_seen != (watch->seen_until != 0))
		health_changed(mesh->meshd->daemon->health);
}

void clone_check(const struct mesh *mesh, struct problem_list *list)
{
	_cleanup_free_ char *endpoint = NULL;

	if (!mesh->clone.seen_until)
		return;
	endpoint = address_format(&mesh->clone.endpoint);
	problem_add(list, PROBLEM_MACHINE_CLONED, NULL,
		    next_step_new("delete that server, or follow `ployzctl doctor` there"),
		    "a copy of this machine's disk runs at %s; it has the machine's keys, but "
		    "stays out of the mesh and starts no container",
		    endpoint);
}

/* --- the copy; these functions block, and run before the daemon */

struct search {
	const struct meshd_config *config;
	struct device device;
	struct wireguard_key caller, original;
	char **own; /* the endpoints that this machine has now */
};

static void search_clear(struct search *search)
{
	device_clear(&search->device);
	wireguard_key_clear(&search->caller);
	strv_free(search->own);
}

/* Makes the original at `endpoint` the only peer, or removes it if that is NULL. Returns 1 after a
 * handshake, 0 before it, or a negative errno. */
static int call(struct search *search, const char *endpoint)
{
	static const struct mesh_peers no_routes;
	struct wireguard_peer peer = { .key = search->original, .keepalive = CALL_KEEPALIVE_S };
	struct wireguard_device device = { .private_key = search->caller,
					   .port = (int)search->config->wireguard_port,
					   .peers = &peer };
	struct prefix overlay;
	const struct device_wanted wanted = { .device = &device,
					      .peers = &no_routes,
					      .overlay = &overlay };
	_cleanup_(wireguard_device_clear) struct wireguard_device actual = { .port = 0 };
	_cleanup_(links_clear) struct links links = { .device = NULL };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const struct wireguard_peer *seen = NULL;
	int r = 0;

	overlay_of(&search->original, &overlay);
	device.n_peers = endpoint && address_parse(endpoint, 0, &peer.endpoint) == 0;
	r = device_apply(&search->device, &wanted, &links, &actual, &failure);
	wireguard_key_clear(&device.private_key);
	if (r < 0) {
		log_failure(&failure);
		return r;
	}
	strv_free(search->own);
	search->own = endpoints_find(&links, device.port, NULL);
	seen = endpoint ? wireguard_find(&actual, &search->original) : NULL;
	return seen && seen->handshake;
}

/* A new peer sends its handshake at once. Returns like call(). */
static int try_endpoint(struct search *search, const char *endpoint)
{
	const uint64_t until_usec = boot_now_usec() + CALL_USEC;
	int r = call(search, NULL);

	while (r == 0 && boot_now_usec() < until_usec) {
		poll(NULL, 0, STEP_MS);
		r = call(search, endpoint);
	}
	return r;
}

static int search_begin(struct search *search)
{
	const uint64_t until_usec = boot_now_usec() + NETWORK_USEC;
	_cleanup_(wireguard_key_clear) struct wireguard_key key = { { 0 } };
	int r = identity_mesh_key(search->config->daemon.credentials, &key);

	if (r < 0)
		return r;
	wireguard_key_public(&key, &search->original);
	caller_key(&key, &search->caller);
	if (device_needs_userspace(search->device.mode, search->device.name))
		wireguard_userspace_wait(search->device.name, NETWORK_USEC);
	while ((r = call(search, NULL)) == 0 && !search->own && boot_now_usec() < until_usec)
		poll(NULL, 0, STEP_MS);
	return r;
}

/* Returns 1 if the original runs; the device then keeps calling it, so that it can report the copy.
 */
static int find_original(struct search *search)
{
	_cleanup_free_ char *saved = read_state(search->config, ENDPOINTS_FILE);
	_cleanup_(strv_freep) char **endpoints = strv_split(saved ?: "", " ");
	int r = endpoints ? search_begin(search) : 0;
	const uint64_t until_usec = boot_now_usec() + SEARCH_USEC;

	for (bool tried = endpoints; r == 0 && tried && boot_now_usec() < until_usec;) {
		tried = false;
		for (char **endpoint = endpoints; r == 0 && *endpoint; endpoint++) {
			if (strv_contains(search->own, *endpoint))
				continue;
			tried = true;
			r = try_endpoint(search, *endpoint);
			if (r > 0)
				return write_state(search->config, CLONE_FILE, *endpoint) ?: 1;
		}
	}
	return r;
}

/* A known copy stays one while its original is off, because the original has the newer data. */
int clone_check_hardware(const struct meshd_config *config)
{
	_cleanup_free_ char *present = read_line(config->hardware),
			    *saved = read_state(config, HARDWARE_FILE);
	_cleanup_free_ char *verdict = path_of(config, CLONE_FILE);
	_cleanup_(search_clear) struct search search = {
		.config = config,
		.device = { .name = config->wireguard_device,
			    .mode = (enum wireguard_mode)wireguard_mode_parse(config->wireguard) },
	};
	int r = 0;

	if (!present)
		return 0;
	if (streq(present, saved) && unlink(verdict) < 0 && errno != ENOENT)
		return log_errno(LOG_ERR, errno, "cannot remove %s", verdict);
	if (saved && !streq(present, saved) && search.device.mode != WIREGUARD_NONE) {
		log_notice("the hardware's identity has changed; looking for the original machine");
		r = find_original(&search);
	}
	if (access(verdict, F_OK) == 0) {
		log_error("cannot start: this machine is a copy of another one; run `ployzctl "
			  "doctor` here");
		return 0;
	}
	if (r == 0 && !saved)
		r = private_directory(config->daemon.state, 0700);
	return r < 0 ? r : write_state(config, HARDWARE_FILE, present);
}
