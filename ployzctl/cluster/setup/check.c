/* Preconditions of init and join, checked before the first change. */
#include <ifaddrs.h>
#include <net/if.h>
#include <netinet/in.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "ployzctl/cluster/setup/setup.h"

#define FREE_MIN_BYTES (256ull << 20)
/* The bridge does not exist yet, so this unused address stands in for the bridge's address. Binding
 * to either address conflicts only with a listener on the wildcard address. */
#define RESOLVER_PROBE "127.53.53.53:53"

static int check_membership(struct setup *setup, struct failure *failure)
{
	static const char hint[] = "run `ployzctl uninit` to remove that cluster from this machine";
	const char *cluster = setup->survey.cluster;

	if (!cluster || streq(cluster, setup->cluster))
		return 0;
	if (!setup->cluster)
		return failure_set(failure, FAILURE_REFUSED, hint,
				   "cannot join a cluster: this machine belongs to cluster %s",
				   cluster);
	return failure_set(failure, FAILURE_NOT_READY, hint,
			   "cannot initialise cluster %s: this machine belongs to cluster %s",
			   setup->cluster, cluster);
}

static int check_units(struct setup *setup, struct failure *failure)
{
	if (!setup->survey.systemd)
		return failure_set(failure, FAILURE_REFUSED,
				   "add --no-start, or run a cluster with `ployzctl dev`",
				   "cannot start " SETUP_TARGET
				   ": this machine does not run systemd");
	if (!strv_contains(setup->survey.loaded, SETUP_TARGET))
		return failure_set(failure, FAILURE_REFUSED,
				   "install the ployz package, or unmask the unit",
				   "cannot start " SETUP_TARGET ": it is masked or not installed");
	return 0;
}

static int check_servers(_unused_ struct setup *setup, struct failure *failure)
{
	int r = servers_check_haproxy(failure);

	return r < 0 ? r : servers_check_nats(failure);
}

/* meshd refuses such a value too, but that has another exit code. */
static int check_subnet_form(struct setup *setup, struct failure *failure)
{
	const char *text = setup->survey.settings.subnet;
	struct subnet_pool pool;

	if (!setup->cluster || subnet_pool_parse(text, &pool) >= 0)
		return 0;
	return failure_set(failure, FAILURE_INVALID, "correct `subnet` in " SETUP_CONFIG,
			   "cannot use subnet '%s': it is not " SUBNET_FORMS, text);
}

static int check_daemons(struct setup *setup, struct failure *failure)
{
	_cleanup_free_ char *directory = programs_directory();

	for (const char *const *daemon = ARGV(DAEMON_NAMES, "certd", "timerd"); *daemon; daemon++) {
		_cleanup_free_ char *program = xasprintf("%s/%s", directory, *daemon);
		const struct process_options options = { .argv = ARGV(program, "--check"),
							 .timeout_usec = SETUP_STEP_USEC };
		_cleanup_(process_freep) struct process *check = process_run(setup->ctl, &options);

		if (check->status)
			return failure_set(failure, FAILURE_REFUSED,
					   check->status < 0 ? "reinstall the ployz package"
							     : "correct " SETUP_CONFIG,
					   "cannot run %s: %s", *daemon, check->errors);
	}
	return 0;
}

static int check_snap(struct setup *setup, struct failure *failure)
{
	if (!streq(setup->survey.settings.engine, ENGINE_DEFAULT) ||
	    access(SETUP_SNAP_UNIT, F_OK) < 0)
		return 0;
	return failure_set(failure, FAILURE_REFUSED,
			   "run `snap remove docker`, which deletes its containers and volumes, or "
			   "use `--engine podman`",
			   "cannot use the container engine: " SETUP_SNAP_REASON);
}

/* If the engine is not running yet and has to be started, a later step checks it. */
static int check_engine(struct setup *setup, struct failure *failure)
{
	const struct survey *survey = &setup->survey;
	const struct engine_kind *kind = engine_kind_find(survey->settings.engine);
	_cleanup_(failure_clear) struct failure why = FAILURE_INIT;

	if (kind && plan_starts(setup) && !strv_contains(survey->engines, kind->name)) {
		_cleanup_free_ char *hint = xasprintf(
			"run `apt-get install %s`, or choose another engine with --engine",
			kind->package);

		return failure_set(failure, FAILURE_REFUSED, hint,
				   "cannot use the container engine %s: it is not installed",
				   kind->name);
	}
	if (plan_stopped_engine(survey) || engine_check(setup, &why) >= 0 ||
	    (why.code == FAILURE_ENGINE && !plan_starts(setup)))
		return 0;
	return failure_set(failure, FAILURE_REFUSED, why.hint,
			   "cannot use the container engine at %s: %s", survey->settings.engine,
			   why.message);
}

static int check_disks(_unused_ struct setup *setup, struct failure *failure)
{
	const char *state = access(SETUP_STATE, F_OK) == 0 ? SETUP_STATE : "/var/lib";
	_cleanup_free_ char *available = NULL, *needed = size_human(FREE_MIN_BYTES);
	struct statvfs disk;

	if (access(state, W_OK) < 0 || statvfs(state, &disk) < 0)
		return failure_set(failure, FAILURE_REFUSED, "mount a writable file system there",
				   "cannot write to %s: %s", state, strerror(errno));
	if ((uint64_t)disk.f_bavail * disk.f_frsize >= FREE_MIN_BYTES)
		return 0;
	available = size_human((uint64_t)disk.f_bavail * disk.f_frsize);
	return failure_set(failure, FAILURE_REFUSED, "free up space on that disk",
			   "cannot keep the store in %s: %s is free, but %s is needed", state,
			   available, needed);
}

/* --- the network */

#define GATEWAY "the gateway"

/* An address with a host name is not checked; name resolution is left to the server. */
static int check_port(const char *text, int type, const char *user, const char *alternative,
		      struct failure *failure)
{
	const char *port = strrchr(text, ':');
	_cleanup_free_ char *hint = NULL;
	struct address address;
	int r = port && address_parse_listen(text, 0, &address) >= 0
			? address_try_bind(&address, type)
			: 0;

	if (r >= 0)
		return 0;
	if (r != -EADDRINUSE)
		return failure_set(failure, FAILURE_REFUSED, alternative,
				   "cannot listen on %s for %s: %s", text, user, strerror(-r));
	hint = xasprintf("stop that program (find it with `ss -lntup sport %s`), or %s%s", port,
			 alternative, streq(user, GATEWAY) ? "; " NEXT_KEEP_PROXY : "");
	return failure_set(failure, FAILURE_REFUSED, hint,
			   "cannot listen on %s port %s for %s: another program is using the port",
			   type == SOCK_DGRAM ? "UDP" : "TCP", port + 1, user);
}

/* routed leaves IPv6 out if the kernel lacks it. */
static int check_ipv6_port(const struct site_config *settings, struct failure *failure)
{
	_cleanup_free_ char *address = xasprintf("[%s]%s", settings->gateway_ipv6,
						 strrchr(settings->gateway_http[0], ':') ?: "");

	if (access("/proc/sys/net/ipv6", F_OK) < 0)
		return 0;
	return check_port(address, SOCK_STREAM, GATEWAY, "choose another address with --gateway",
			  failure);
}

/* A container keeps its port until a deploy takes its project over. */
static int check_gateway(struct setup *setup, struct failure *failure)
{
	const struct site_config *settings = &setup->survey.settings;
	int r = 0;

	if (boolean_parse(settings->gateway_wait) > 0)
		return 0;
	for (char **address = settings->gateway_http; r >= 0 && *address; address++) {
		r = check_port(*address, SOCK_STREAM, GATEWAY,
			       "choose another address with --gateway", failure);
		if (r >= 0 || settings->gateway_wait || !engine_publishes(setup, *address))
			continue;
		failure_clear(failure);
		terminal_line(stderr,
			      "note: a container has port %s, and keeps it; the gateway waits "
			      "until `ployzctl deploy` takes its Compose project over; if it is a "
			      "proxy for other projects, "
			      "`ployzctl plan` prints the steps that keep it",
			      strrchr(*address, ':') + 1);
		*array_add(setup->changes.list, setup->changes.count) =
			(struct step){ STEP_SET, "gateway-wait", "yes" };
		return 0;
	}
	return r >= 0 && settings->gateway_ipv6 ? check_ipv6_port(settings, failure) : r;
}

static int check_ports(struct setup *setup, struct failure *failure)
{
	const struct site_config *settings = &setup->survey.settings;
	const char *kind = settings->wireguard ? settings->wireguard : setup->options.wireguard;
	const char *bus = strrchr(settings->bus, '/');
	_cleanup_free_ char *mesh = xasprintf("*:%d", (int)settings->wireguard_port);
	const struct {
		const char *address; /* NULL: not used */
		int type;
		const char *user, *alternative;
	} ports[] = {
		{ bus ? bus + 1 : settings->bus, SOCK_STREAM, "the bus",
		  "set `bus` in " SETUP_CONFIG },
		{ settings->store_listen, SOCK_STREAM, "the store",
		  "set `store-listen` in " SETUP_CONFIG },
		{ RESOLVER_PROBE, SOCK_DGRAM, "the resolver", "bind it to specific addresses" },
		{ RESOLVER_PROBE, SOCK_STREAM, "the resolver", "bind it to specific addresses" },
		{ streq(kind, "none") ? NULL : mesh, SOCK_DGRAM, "the mesh",
		  "set `wireguard-port` in " SETUP_CONFIG },
	};
	int r = check_gateway(setup, failure);

	for (size_t i = 0; r >= 0 && i < ARRAY_SIZE(ports); i++)
		if (ports[i].address)
			r = check_port(ports[i].address, ports[i].type, ports[i].user,
				       ports[i].alternative, failure);
	return r;
}

static int check_links(struct setup *setup, struct failure *failure)
{
	const struct site_config *settings = &setup->survey.settings;

	for (const char *const *name = ARGV(settings->bridge, settings->wireguard_device); *name;
	     name++)
		if (if_nametoindex(*name))
			return failure_set(failure, FAILURE_REFUSED,
					   "stop `ployzctl dev`, or remove the containers and the "
					   "network of the earlier cluster",
					   "cannot create the link %s: it already exists", *name);
	return 0;
}

DEFINE_CLEANUP(struct ifaddrs, freeifaddrs);

static uint32_t ipv4_of(const struct sockaddr *address)
{
	struct sockaddr_in in;

	if (!address || address->sa_family != AF_INET)
		return 0;
	memcpy(&in, address, sizeof(in));
	return ntohl(in.sin_addr.s_addr);
}

/* Returns a link (borrowed) with an address in the subnet or, if `wide` is set, in a network that
 * contains the subnet. */
static const char *link_in(const struct ifaddrs *addresses, const char *text, bool wide)
{
	struct subnet subnet = { 0, 0 };

	subnet_parse(text, &subnet);
	for (const struct ifaddrs *i = addresses; i; i = i->ifa_next) {
		uint32_t address = ipv4_of(i->ifa_addr);
		uint32_t mask = subnet.mask & (wide ? ipv4_of(i->ifa_netmask) : UINT32_MAX);

		if (address && mask && (address & mask) == (subnet.network & mask))
			return i->ifa_name;
	}
	return NULL;
}

static char *subnet_hint(const struct ifaddrs *addresses)
{
	for (const char *const *text =
		     ARGV("10.101.0.0/16", "10.202.0.0/16", "172.30.0.0/16", "100.101.0.0/16");
	     *text; text++)
		if (!link_in(addresses, *text, true))
			return xasprintf("set `subnet = %s` in " SETUP_CONFIG, *text);
	return xstrdup("set `subnet` in " SETUP_CONFIG " to a private /16 that is not in use");
}

/* A machine that joins assumes that the cluster has its own `subnet`. Podman creates no network
 * within a network of the host. */
static int check_subnet(struct setup *setup, struct failure *failure)
{
	const char *text = setup->survey.settings.subnet, *link;
	bool podman = strstr(setup->survey.settings.engine, "podman");
	_cleanup_(freeifaddrsp) struct ifaddrs *addresses = NULL;
	_cleanup_free_ char *hint = NULL;

	if (!setup->cluster && !setup->token)
		return 0;
	if (getifaddrs(&addresses) < 0)
		return failure_set(failure, FAILURE_FAILED, NULL,
				   "cannot list the addresses of this machine: %s",
				   strerror(errno));
	link = link_in(addresses, text, podman);
	if (!link)
		return 0;
	hint = setup->cluster ? subnet_hint(addresses)
			      : xstrdup("if the cluster has another range, set `subnet` to it "
					"in " SETUP_CONFIG "; otherwise change that address");
	return failure_set(failure, FAILURE_REFUSED, hint,
			   "cannot use %s for containers: %s has an address in %s", text, link,
			   link_in(addresses, text, false)
				   ? "that range"
				   : "a wider network, which Podman refuses");
}

/* Devices that are created later inherit the setting `default`. */
static int check_ipv6(struct setup *setup, struct failure *failure)
{
	const char *kind = setup->survey.settings.wireguard;
	_cleanup_free_ char *disabled = NULL;
	int r = file_read("/proc/sys/net/ipv6/conf/default/disable_ipv6", 16, &disabled, NULL);

	if (streq(kind ? kind : setup->options.wireguard, "none"))
		return 0;
	if (r == -ENOENT)
		return failure_set(failure, FAILURE_REFUSED, NEXT_IPV6_KERNEL,
				   "cannot create the mesh: it needs IPv6, which the kernel lacks");
	if (r >= 0 && *disabled != '0')
		return failure_set(
			failure, FAILURE_REFUSED,
			"run `sysctl -w net.ipv6.conf.default.disable_ipv6=0`, and remove "
			"disable_ipv6 from /etc/sysctl.conf and /etc/sysctl.d",
			"cannot create the mesh: it needs IPv6, which is disabled");
	return 0;
}

/* --- all checks */

/* Each scope includes the checks of the preceding scopes. */
enum check_scope {
	CHECK_FILES, /* no unit is started */
	CHECK_START, /* units are started, but Ployz may already hold its ports and interfaces */
	CHECK_FIRST_START,
};

static enum check_scope checked_scope(const struct setup *setup)
{
	if (!plan_starts(setup))
		return CHECK_FILES;
	if (setup->survey.cluster || strv_contains(setup->survey.active, SETUP_TARGET))
		return CHECK_START;
	return CHECK_FIRST_START;
}

int check_machine(struct setup *setup, struct failure *failure)
{
	static const struct {
		enum check_scope scope;
		int (*check)(struct setup *setup, struct failure *failure);
	} checks[] = {
		{ CHECK_FILES, check_membership },
		{ CHECK_FILES, plan_settings },
		{ CHECK_START, check_units },
		{ CHECK_START, check_servers },
		{ CHECK_FIRST_START, check_subnet_form },
		{ CHECK_START, check_daemons },
		{ CHECK_FIRST_START, check_snap },
		{ CHECK_FILES, check_engine },
		{ CHECK_FIRST_START, check_disks },
		{ CHECK_FIRST_START, check_ports },
		{ CHECK_FIRST_START, check_links },
		{ CHECK_FIRST_START, check_subnet },
		{ CHECK_FIRST_START, check_ipv6 },
		{ CHECK_START, firewall_survey },
	};
	int r = 0;

	for (size_t i = 0; r >= 0 && i < ARRAY_SIZE(checks); i++)
		if (checks[i].scope <= checked_scope(setup))
			r = checks[i].check(setup, failure);
	return r;
}
