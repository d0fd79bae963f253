/* Implements `meshd --prepare`, which writes the configuration of both nats-servers and records the
 * `init` request, and `meshd --logins`, which writes that of the local bus again. */
#include "meshd/meshd.h"
#include "meshd/leaves/leaves.h"

#include <grp.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#define RENDERED_MAX (1u << 20) /* a longer file is rewritten without being compared */

/* Clients may connect on the loopback interface only. */
static bool is_loopback(const char *text)
{
	_cleanup_free_ char *host = NULL;
	int64_t port;

	return address_split(text, ADDRESS_PORT_REQUIRED, &host, &port) == 0 &&
	       (ipv4_parse(host) >> 24 == IN_LOOPBACKNET || str_starts(text, "[::1]") ||
		streq(host, "localhost"));
}

/* Returns the address part of the URL (borrowed), such as `127.0.0.1:422`, or NULL if it is not a
 * loopback address. */
static const char *bus_listen(const char *url)
{
	const char *at = strstr(url, "://");

	at = at ? at + 3 : url;
	return is_loopback(at) ? at : NULL;
}

/* Returns the group of the server's user, or 0 if there is none, as with `ployzctl dev`. On an
 * installed system, root writes the file and the server reads it through this group. */
static gid_t server_group(const char *name)
{
	_cleanup_free_ char *user = xasprintf("ployz-%s", name);
	const struct group *group = geteuid() == 0 ? getgrnam(user) : NULL;

	return group ? group->gr_gid : 0;
}

static bool is_written(const char *path, const char *text, gid_t group)
{
	_cleanup_free_ char *last = NULL;
	struct stat st;

	return stat(path, &st) == 0 && (!group || st.st_gid == group) &&
	       file_read(path, RENDERED_MAX, &last, NULL) == 0 && streq(last, text);
}

/* The file contains passwords. Its group is set first, because the rename triggers the server's
 * reload. */
static int write_rendered(const char *directory, const char *name, char *text)
{
	_cleanup_free_ char *path = xasprintf("%s/%s.conf", directory, name);
	_cleanup_free_ char *beside = xasprintf("%s.new", path);
	_cleanup_free_ char *owned = text;
	gid_t group = server_group(name);
	int r;

	if (is_written(path, text, group))
		return 0;
	r = file_write_atomic(beside, text, strlen(text), group ? 0640 : 0600);
	if (r == 0 && ((group && chown(beside, 0, group) < 0) || rename(beside, path) < 0))
		r = -errno;
	if (r < 0) {
		unlink(beside);
		return log_errno(LOG_ERR, r, "cannot write %s", path);
	}
	return 0;
}

/* The local bus is a leaf of every store, including the one on this machine. */
static int render_local(const struct meshd_config *config, const struct identity *identity,
			const char *listen, const struct login_list *logins)
{
	const bool mesh = wireguard_mode_parse(config->wireguard) != WIREGUARD_NONE;
	_cleanup_free_ char *tag = login_list_tag(logins);
	char *const own[] = { config->leaf_listen, NULL };
	const struct render_bus bus = {
		.machine = identity->machine,
		.listen = listen,
		.data = config->bus_data,
		.users = identity->users,
		.n_users = identity->n_users,
		.stores = own,
		.remotes = mesh ? REMOTES_FILE : NULL,
		.seed = identity->bus_seed,
		.keys = logins ? logins->keys : NULL,
		.restricted = logins ? logins->restricted : NULL,
		.tag = tag,
	};

	return write_rendered(config->daemon.run, "nats", render_bus(&bus));
}

/* Returns NULL if there is no such list. meshd requests one again that is lost. */
static struct login_list *read_logins(const char *directory, const char *file)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	void *list = NULL;

	if (read_object(directory, file, &login_list_schema, "meshd replaces it", &list, &failure) <
	    0)
		log_failure(&failure);
	return list;
}

/* systemd reads this file as root, so it must not be in a directory that a daemon can change. */
static int write_environment(const struct meshd_config *config, size_t machines)
{
	_cleanup_free_ char *path = xasprintf("%s/store.env", config->daemon.run);
	const char *text = render_store_environment(machines);
	const int r = file_write_atomic(path, text, strlen(text), 0644);

	return r < 0 ? log_errno(LOG_ERR, r, "cannot write %s", path) : 0;
}

static int render(const struct meshd_config *config, const struct identity *identity,
		  const char *listen)
{
	bool mesh = wireguard_mode_parse(config->wireguard) != WIREGUARD_NONE;
	const struct leaf self = { .machine = identity->machine, .key = identity->bus_key };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(mesh_peers_freep) struct mesh_peers *peers = NULL;
	_cleanup_(leaves_clear) struct leaves leaves = { NULL, 0 };
	_cleanup_(quorum_note_freep) struct quorum_note *note = NULL;
	_cleanup_(login_list_freep) struct login_list *logins =
		read_logins(config->daemon.credentials, LOGINS_FILE);
	struct store_config store = {
		.machine = identity->machine,
		.admin_password = identity->admin_password,
		.overlay = mesh ? identity->overlay : NULL,
		.leaves = &leaves,
	};
	int r = mesh_peers_read(config->daemon.state, &peers, &failure);

	if (r >= 0)
		r = quorum_note_read(config->daemon.state, identity->machine, identity->public_key,
				     &note, &failure);
	if (r < 0) {
		log_failure(&failure);
		return r;
	}
	store.quorum = note->current;
	store.directory = note->directory;
	leaves_of_peers(peers, &self, &leaves);
	r = store_config_directory(config);
	if (r >= 0 && peers)
		r = write_environment(config, peers->n_peers + 1);
	if (r >= 0 && note_serves(note->current, identity->machine))
		r = store_config_write(config, &store);
	else if (r >= 0)
		store_config_remove(config);
	if (r >= 0 && mesh)
		r = store_config_remotes(config, note, identity->machine);
	return r < 0 ? r : render_local(config, identity, listen, logins);
}

/* A machine that is in no cluster yet gets no key, because `init` chooses the operator's name.
 * On a machine that has joined, `init` must not make the machine's key a first operator. */
static int make_operator(const struct meshd_config *config, const struct identity *identity)
{
	const struct daemon_config *daemon = &config->daemon;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(mesh_peers_freep) struct mesh_peers *peers = NULL;
	int r = mesh_peers_read(daemon->state, &peers, &failure);

	if (r < 0)
		log_failure(&failure);
	else if (config->init && !(peers && peers->n_peers &&
				   operator_key_is_named(daemon->credentials, identity->machine)))
		r = operator_key_make(daemon->credentials, daemon->state, config->operator_);
	else if (peers && peers->n_peers)
		r = operator_key_make_joined(daemon->credentials, identity->machine);
	return r < 0 ? r : identity_publish(daemon->credentials, identity);
}

int prepare_check_values(const struct meshd_config *config)
{
	if (!bus_listen(config->daemon.bus)) {
		log_error("cannot listen on %s: the local bus listens on loopback only; set --bus "
			  "to an address such as nats://127.0.0.1:422",
			  config->daemon.bus);
		return -EINVAL;
	}
	if (!is_loopback(config->store_listen)) {
		log_error("cannot listen on %s: administrative connections to the store must use "
			  "loopback; set --store-listen to an address such as 127.0.0.1:424",
			  config->store_listen);
		return -EINVAL;
	}
	return 0;
}

int meshd_prepare(const struct meshd_config *config)
{
	const char *listen = bus_listen(config->daemon.bus);
	_cleanup_(identity_clear) struct identity identity = { 0 };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	int r = prepare_check_values(config);

	if (r < 0)
		return r;
	/* Files without secrets must be readable by every daemon; secret files get an explicit
	 * mode. */
	umask(022);
	r = bus_program_check(config->nats_server, &failure);
	if (r < 0)
		log_failure(&failure);
	if (r >= 0)
		r = identity_open(config->daemon.credentials, &identity);
	if (r >= 0)
		r = directory_make(config->daemon.run, 0755);
	if (r >= 0)
		r = render(config, &identity, listen);
	if (r >= 0 && config->init)
		r = init_request_make(config->daemon.state, config->init);
	if (r >= 0)
		r = make_operator(config, &identity);
	if (r >= 0)
		r = identity_share(config->daemon.credentials);
	/* Bring up the device now, because nats-server starts next and may listen on the overlay
	 * address. */
	if (r >= 0 && !config->no_device)
		r = mesh_prepare(config);
	if (r < 0)
		return r;
	log_info("prepared machine %s: the configuration of its nats-servers is in %s",
		 identity.machine, config->daemon.run);
	return 0;
}

/* --- the operators of the local bus */

/* timerd has a copy of the operators' password, and gets the new one because it exits when its own
 * is refused. A full disk must not keep a removed operator connected. */
static int apply_logins(const struct meshd_config *config, struct login_list *wanted)
{
	const char *credentials = config->daemon.credentials;
	_cleanup_(login_list_freep) struct login_list *saved =
		read_logins(credentials, LOGINS_FILE);
	_cleanup_(identity_clear) struct identity identity = { 0 };
	int r = prepare_check_values(config);

	if (r < 0)
		return r;
	if (wanted->password && !(saved && streq(saved->password, wanted->password)) &&
	    (identity_replace_password(credentials, USER_OPERATOR) < 0 ||
	     identity_replace_password(credentials, "timerd") < 0))
		free(steal(wanted->password));
	r = write_object(credentials, LOGINS_FILE, &login_list_schema, wanted);
	if (r < 0)
		log_errno(LOG_WARNING, r, "cannot write %s/" LOGINS_FILE, credentials);
	r = identity_open(credentials, &identity);
	return r < 0 ? r : render_local(config, &identity, bus_listen(config->daemon.bus), wanted);
}

int prepare_logins(const struct meshd_config *config)
{
	_cleanup_(login_list_freep) struct login_list *wanted =
		read_logins(config->daemon.run, config->logins);

	if (wanted)
		return apply_logins(config, wanted);
	log_error("cannot change the operators of the local bus: %s/%s has no list",
		  config->daemon.run, config->logins);
	return -ENOENT;
}

static char *request_path(const struct meshd_config *config)
{
	return xasprintf("%s/" REMOTES_DIRECTORY "/" LOGINS_FILE, config->daemon.run);
}

/* Under `ployzctl dev`, one user runs everything. */
void prepare_request_logins(const struct meshd_config *config, const struct login_list *list)
{
	_cleanup_free_ char *rendered = xasprintf("%s/nats.conf", config->daemon.run);
	_cleanup_free_ char *path = request_path(config),
			    *text = codec_print(&login_list_schema, list);
	_cleanup_(login_list_freep) struct login_list *wanted =
		codec_copy(&login_list_schema, list);
	int r = 0;

	if (access(rendered, W_OK) == 0) {
		apply_logins(config, wanted);
		return;
	}
	r = file_write_atomic(path, text, strlen(text), 0644);
	if (r < 0)
		log_errno(LOG_ERR, r, "cannot write %s", path);
}

bool prepare_is_requested(const struct meshd_config *config)
{
	_cleanup_free_ char *path = request_path(config);

	return access(path, F_OK) == 0;
}
