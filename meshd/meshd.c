/* Options, start-up and shutdown of meshd. */
#include "lib/base/address.h"
#include "meshd/join/join.h"
#include "meshd/meshd.h"

#include <signal.h>
#include <sys/sysinfo.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "lib/base/program.h"
#include "meshd/integrity/integrity.h"
#include "meshd/tracker/tracker.h"

#define SUMMARY "manages the mesh, the members and the quorum of the store"

static const struct config_row rows[] = {
	DAEMON_ROWS(struct meshd_config, daemon, "meshd"),
	{ "prepare", CONFIG_BOOL, offsetof(struct meshd_config, prepare), NULL, NULL,
	  "write the identity, credentials and server configuration, and exit\n"
	  "Existing identities and credentials are kept, even damaged ones.",
	  0, 0 },
	{ "mesh", CONFIG_BOOL, offsetof(struct meshd_config, mesh), NULL, NULL,
	  "bring up the mesh device (as --prepare does), and exit", 0, 0 },
	{ "hardware", CONFIG_STRING, offsetof(struct meshd_config, hardware), NULL, "FILE",
	  "if the hardware's identity in this file has changed, look for the original; then exit",
	  0, 0 },
	{ "join", CONFIG_BOOL, offsetof(struct meshd_config, join), NULL, NULL,
	  "read a token from stdin, join its cluster, and exit\n"
	  "ployzctl `join` runs this. A machine that is not admitted is left as it was.",
	  0, 0 },
	{ "logins", CONFIG_STRING, offsetof(struct meshd_config, logins), NULL, "FILE",
	  "give the local bus the operators in this file of the runtime directory, and exit", 0,
	  0 },
	{ "init", CONFIG_STRING, offsetof(struct meshd_config, init), NULL, "NAME",
	  "with --prepare: request that the store for cluster NAME be created\n"
	  "This changes nothing if the machine belongs to that cluster, and fails if it belongs "
	  "to another one.",
	  0, 0 },
	{ "operator", CONFIG_STRING, offsetof(struct meshd_config, operator_), NULL, "NAME",
	  "with --init: name of the first operator\n"
	  "Without this option, the name is `operator`.",
	  0, 0 },
	{ "name", CONFIG_STRING, offsetof(struct meshd_config, name), NULL, "NAME",
	  "name of this machine, if it has no member record yet (default: the host name)\n"
	  "The name is converted to a valid one, and gets a number if it is taken. ployzctl "
	  "`machine rename` changes the name of a member.",
	  0, 0 },
	{ "region", CONFIG_STRING, offsetof(struct meshd_config, region), "default", "REGION",
	  "region of this machine, if it has no member record yet", 0, 0 },
	{ "zone", CONFIG_STRING, offsetof(struct meshd_config, zone), NULL, "ZONE",
	  "zone of this machine, if it has no member record yet", 0, 0 },
	{ "leaf-listen", CONFIG_STRING, offsetof(struct meshd_config, leaf_listen), "127.0.0.1:423",
	  "ADDRESS:PORT",
	  "address on which the store accepts leaf links if this machine has no mesh", 0, 0 },
	{ "store-listen", CONFIG_STRING, offsetof(struct meshd_config, store_listen),
	  "127.0.0.1:424", "ADDRESS:PORT",
	  "loopback address for administrative connections to the store", 0, 0 },
	{ "bus-data", CONFIG_STRING, offsetof(struct meshd_config, bus_data), "/var/lib/ployz/bus",
	  "DIR",
	  "data directory of the local bus\n"
	  "It holds the local mirrors.",
	  0, 0 },
	{ "store-data", CONFIG_STRING, offsetof(struct meshd_config, store_data),
	  "/var/lib/ployz/store", "DIR", "data directory of the store", 0, 0 },
	{ "nats-server", CONFIG_STRING, offsetof(struct meshd_config, nats_server), "nats-server",
	  "PROGRAM", "the nats-server binary whose version --prepare checks", 0, 0 },
	{ "subnet", CONFIG_STRING, offsetof(struct meshd_config, subnet), "10.101.0.0/16",
	  "NETWORK",
	  "private network for containers: A.B.0.0/16 to claim any free /24, or A.B.N.0/24\n"
	  "It must be in 10.0.0.0/8, 172.16.0.0/12, 192.168.0.0/16 or 100.64.0.0/10. A join "
	  "saves the /16 of the inviting machine, unless the configuration sets one.",
	  0, 0 },
	{ "wireguard", CONFIG_STRING, offsetof(struct meshd_config, wireguard), "none", "KIND",
	  "kind of mesh device: auto, kernel, userspace or none\n"
	  "`userspace` is wireguard-go, `auto` prefers the kernel, and `none` is for a cluster "
	  "of one machine. ployzctl `init` and ployzctl `join` write this key if it is missing.",
	  0, 0 },
	{ "choose", CONFIG_STRING, offsetof(struct meshd_config, choose), NULL, "KIND",
	  "with --init or --join: `wireguard` value to use and save if none is configured\n"
	  "With --init, `auto` becomes `none` if no device can be created, and another kind is "
	  "refused.",
	  0, 0 },
	{ "no-device", CONFIG_BOOL, offsetof(struct meshd_config, no_device), NULL, NULL,
	  "with --prepare: do not bring up the mesh device", 0, 0 },
	{ "wireguard-device", CONFIG_STRING, offsetof(struct meshd_config, wireguard_device),
	  "ployz-mesh", "NAME", "name of the mesh device", 0, 0 },
	{ "wireguard-port", CONFIG_INT, offsetof(struct meshd_config, wireguard_port), "51820",
	  "PORT", "UDP port on which other machines reach this one", 1, 65535 },
	{ "mtu", CONFIG_INT, offsetof(struct meshd_config, mtu), NULL, "BYTES",
	  "largest packet that the mesh carries (default: derived from this machine's links)\n"
	  "Set it, from 1280 to 1420, for a network that drops large packets. The mesh also "
	  "stays 80 bytes below the MTU of each link to another machine, down to 1280.",
	  MESH_MTU_MIN, MESH_MTU },
	{ "needs-userspace", CONFIG_BOOL, offsetof(struct meshd_config, needs_userspace), NULL,
	  NULL, "exit with status 0 if the mesh device needs a userspace program, otherwise 1", 0,
	  0 },
	{ "run-userspace", CONFIG_BOOL, offsetof(struct meshd_config, run_userspace), NULL, NULL,
	  "run wireguard-go for the mesh device; do not start the daemon", 0, 0 },
	CONFIG_END,
};

static void config_freep(struct meshd_config *config)
{
	config_clear(rows, config);
}

static int check_mode(const char *mode)
{
	if (wireguard_mode_parse(mode) >= 0)
		return 0;
	log_error("cannot use `wireguard = %s`: the value must be auto, kernel, userspace or none",
		  mode);
	return -EINVAL;
}

static int check_values(const void *values)
{
	const struct meshd_config *config = values;
	_cleanup_free_ char *host = NULL;
	struct subnet_pool pool;
	int64_t port;

	if (address_split(config->leaf_listen, ADDRESS_PORT_REQUIRED, &host, &port) < 0) {
		log_error("cannot use leaf-listen '%s': it is not of the form ADDRESS:PORT",
			  config->leaf_listen);
		return -EINVAL;
	}
	if (subnet_pool_parse(config->subnet, &pool) < 0) {
		log_error("cannot use subnet '%s': it must be " SUBNET_FORMS "; change `subnet`",
			  config->subnet);
		return -EINVAL;
	}
	/* A machine that has a member record starts with any value. */
	if (config->daemon.check && !name_valid(config->region)) {
		log_error("cannot use region '%s': a name has only a-z, 0-9 and hyphens",
			  config->region);
		return -EINVAL;
	}
	if (config->daemon.check && config->zone && !name_valid(config->zone)) {
		log_error("cannot use zone '%s': a name has only a-z, 0-9 and hyphens",
			  config->zone);
		return -EINVAL;
	}
	if (check_mode(config->wireguard) < 0)
		return -EINVAL;
	return config->daemon.check ? prepare_check_values(config) : 0;
}

struct meshd *meshd_new(struct daemon *daemon, const struct meshd_config *config)
{
	struct meshd *meshd = xcalloc(1, sizeof(*meshd));
	struct utsname host;
	struct sysinfo system = { 0 };

	uname(&host);
	sysinfo(&system);
	meshd->config = config;
	meshd->daemon = daemon;
	meshd->loop = daemon->loop;
	meshd->bus = daemon->bus;
	meshd->machine = config->daemon.machine;
	meshd->name = plan_name(config->name ? config->name : host.nodename);
	meshd->arch = xstrdup(host.machine);
	identity_public_keys(config->daemon.credentials, &meshd->keys);
	meshd->cpus = sysconf(_SC_NPROCESSORS_ONLN);
	meshd->memory = (uint64_t)system.totalram * system.mem_unit;
	meshd->subnet = -1;
	meshd->logins = logins_new(
		meshd, (struct logins_writer){ prepare_request_logins, prepare_is_requested });
	return meshd;
}

void meshd_free(struct meshd *meshd)
{
	if (!meshd)
		return;
	if (meshd->tracker) {
		change_free_all(meshd->tracker);
		planning_free_all(meshd->tracker);
		verify_free_all(meshd->tracker);
		tracker_stop(meshd->tracker);
		saved_free_all(meshd->tracker);
		repair_free(meshd->tracker);
		scrub_free(meshd->tracker);
	}
	tracker_free(meshd);
	store_users_free(meshd->store_users);
	mesh_free(meshd->mesh);
	revoked_free(meshd->revoked);
	usage_free(meshd);
	manifests_free(meshd);
	compact_free(meshd);
	accept_free(meshd);
	lost_free(meshd);
	operators_free(meshd);
	machines_free(meshd);
	invites_free(meshd);
	map_clear(&meshd->claims_seen, free);
	bootstrap_free(meshd);
	withdrawals_free(meshd);
	logins_free(meshd->logins);
	free(meshd->name);
	free(meshd->arch);
	identity_public_keys_clear(&meshd->keys);
	free(meshd);
}

/* Reads the state directory. Returns 0, or a negative errno after logging the reason. */
static int read_state(struct meshd *meshd)
{
	const char *state = meshd->config->daemon.state;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	int r = marker_read(state, &meshd->marker, &failure);

	if (r >= 0)
		r = facts_note_read(state, &meshd->note, &failure);
	if (r >= 0)
		r = lost_load(meshd, &failure);
	if (r >= 0)
		r = revoked_new(meshd, &meshd->revoked, &failure);
	if (r < 0)
		log_failure(&failure);
	return r;
}

/* READY=1 means that the streams exist. However, a store that does not answer or needs an operator
 * must not block the machine's start-up; in that case the other daemons use the local mirrors. */
static int bootstrap(struct meshd *meshd)
{
	int r = 0;

	bootstrap_start(meshd);
	change_resume(meshd);
	while (r >= 0 && !meshd->settled && sd_event_get_state(meshd->loop) < SD_EVENT_EXITING)
		r = sd_event_run(meshd->loop, UINT64_MAX);
	return r;
}

static bool needs_userspace(const struct meshd_config *config)
{
	return device_needs_userspace((enum wireguard_mode)wireguard_mode_parse(config->wireguard),
				      config->wireguard_device);
}

/* Returns only after a failure. Unblocks the signals that loop_new blocked. */
static int run_userspace(const struct meshd_config *config)
{
	char *const argv[] = { (char *)"wireguard-go", (char *)"-f", config->wireguard_device,
			       NULL };
	const struct program_options options = {
		.argv = argv,
		.search = true,
		.reset = PROGRAM_RESET_SIGPIPE,
	};

	/* Suppresses wireguard-go's banner, which claims that the kernel supports WireGuard. */
	setenv("WG_PROCESS_FOREGROUND", "1", 1);
	return log_errno(LOG_ERR, program_replace(&options),
			 "cannot run wireguard-go for %s; check that it is installed",
			 config->wireguard_device);
}

/* With --init, the configuration file is changed only after everything else has been prepared. */
static int prepare(struct meshd_config *config)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	int r = config->init ? choice_make(config) : 0;

	if (r >= 0)
		r = meshd_prepare(config);
	if (r >= 0 && config->init)
		r = choice_record(config, &failure);
	if (failure_is_set(&failure))
		log_failure(&failure);
	return r;
}

static int on_shutdown(_unused_ sd_event_source *source,
		       _unused_ const struct signalfd_siginfo *info, void *userdata)
{
	struct meshd *meshd = userdata;

	meshd->stopping = true;
	records_changed(meshd);
	return 0;
}

/* The threads of the bus inherit the mask. */
static int block_shutdown_signal(void)
{
	sigset_t set;

	sigemptyset(&set);
	sigaddset(&set, SIGUSR1);
	if (sigprocmask(SIG_BLOCK, &set, NULL) < 0)
		return log_errno(LOG_ERR, -errno, "cannot block SIGUSR1");
	return 0;
}

static int run(int argc, char **argv)
{
	_cleanup_(config_freep) struct meshd_config config = { 0 };
	_cleanup_(daemon_freep) struct daemon *daemon = NULL;
	_cleanup_(meshd_freep) struct meshd *meshd = NULL;
	int r;

	r = daemon_new("meshd", SUMMARY, rows, check_values, &config, argc, argv, &daemon);
	if (r <= 0)
		return r;
	choice_begin(&config);
	if (check_mode(config.wireguard) < 0)
		return -EINVAL;
	if (config.needs_userspace)
		return needs_userspace(&config) ? 0 : -ENOTSUP;
	if (config.run_userspace)
		return run_userspace(&config);
	if (config.init && !config.prepare) {
		log_error("cannot initialise cluster %s: --init needs --prepare; run `ployzctl "
			  "init %s`",
			  config.init, config.init);
		return -EINVAL;
	}
	if (config.prepare || config.mesh)
		return config.prepare ? prepare(&config) : mesh_prepare(&config);
	if (config.hardware)
		return clone_check_hardware(&config);
	if (config.logins)
		return prepare_logins(&config);
	if (config.join)
		return meshd_join(daemon, &config);
	r = block_shutdown_signal() ?: daemon_open_bus(daemon);
	if (r <= 0)
		return r;
	meshd = meshd_new(daemon, &config);
	subnet_pool_parse(config.subnet, &meshd->pool);
	r = read_state(meshd);
	if (r >= 0)
		r = attach_start(meshd);
	if (r >= 0)
		r = invites_start(meshd);
	if (r >= 0)
		r = mesh_new(meshd, &meshd->mesh);
	if (r >= 0)
		r = tracker_start(meshd, direct_endpoints);
	if (r >= 0)
		r = store_users_start(meshd);
	if (r >= 0)
		r = meshd_serve(meshd);
	if (r >= 0)
		r = bootstrap(meshd);
	if (r < 0 || sd_event_get_state(daemon->loop) >= SD_EVENT_EXITING)
		return MIN2(r, 0);
	r = sd_event_add_signal(daemon->loop, NULL, SIGUSR1, on_shutdown, meshd);
	return r < 0 ? log_errno(LOG_ERR, r, "cannot handle SIGUSR1") : daemon_loop(daemon);
}

int main(int argc, char **argv)
{
	int r = run(argc, argv);

	return r < 0 ? EXIT_FAILURE : r;
}
