/* `ployzctl init NAME ssh://HOST…`: creates a cluster from a workstation.
 *
 * Nothing is installed until every host has passed its checks, and no cluster is created until
 * Ployz has passed its own checks on every host. A repeated command continues with the hosts that
 * are not members yet. */
#include "ployzctl/cluster/access/access.h"
#include "ployzctl/cluster/setup/remote.h"
#include "ployzctl/cluster/setup/setup.h"
#include "ployzctl/core/context.h"

#define HTTP_PORT 80
#define MESH_PORT_HEX "CA6C"
/* In place of a version: the package's newest nats-server, or the host's if that is newer. */
#define NATS_OF_PACKAGE "package"
#define NATS_NEWEST "newest"

struct bootstrap {
	struct remote remote;
	const char *cluster, *wireguard;
	struct host *first; /* the first member, or the host that will become it */
};

/* --- checks */

static int check_options(const struct ployzctl *ctl, const struct setup_options *options,
			 const char *cluster, struct failure *failure)
{
	const struct global_options *global = &ctl->options;

	if (options->name || options->no_start || !streq(options->config, SETUP_CONFIG) ||
	    global->machine || global->context || global->dir || global->bus)
		return failure_set(failure, FAILURE_INVALID, "omit that option",
				   "cannot use --name, --config, --no-start, --machine, --context, "
				   "--dir or --bus: the command acts on the hosts that it names");
	if (streq(cluster, CONTEXT_DEFAULT))
		return failure_set(failure, FAILURE_INVALID, "choose another name",
				   "cannot create cluster %s: its context would hide that of this "
				   "computer",
				   cluster);
	return contexts_check_ssh_options(options->ssh, failure)
		       ?: plan_check_options(options, failure);
}

static bool is_member(const struct bootstrap *bootstrap, const struct host *host)
{
	return host->facts.machine && streq(host->facts.cluster, bootstrap->cluster);
}

/* A gateway with an address of its own may share its port, which Ployz checks later. */
static void check_gateway_port(const struct remote *remote, struct host *host)
{
	const char *gateway = remote->options.gateway ?: "*";
	_cleanup_free_ char *hint = NULL, *hex = NULL;
	int64_t port = HTTP_PORT;

	if (!strchr("*:", *gateway) || (*gateway == ':' && gateway[1] == ':'))
		return;
	if (strchr(gateway, ':'))
		int_parse(strchr(gateway, ':') + 1, 1, UINT16_MAX, &port);
	hex = xasprintf("%04X", (unsigned)port);
	if (!strv_contains(host->facts.ports, hex) ||
	    strv_contains(host->facts.container_ports, hex))
		return;
	hint = xasprintf("stop that program (find it there with `ss -lntp sport :%d`), or choose "
			 "another port with --gateway; " NEXT_KEEP_PROXY,
			 (int)port);
	failure_set(&host->failure, FAILURE_REFUSED, hint,
		    "cannot add %s: another program is using port %d", host->label, (int)port);
}

static void check_mesh(struct host *host)
{
	if (host->facts.lacks_ipv6)
		failure_set(
			&host->failure, FAILURE_REFUSED,
			"remove disable_ipv6 from its sysctl settings and ipv6.disable from its "
			"kernel's options; it needs no IPv6 address",
			"cannot add %s: the mesh needs IPv6, which is disabled", host->label);
	else if (strv_contains(host->facts.udp_ports, MESH_PORT_HEX))
		failure_set(
			&host->failure, FAILURE_REFUSED,
			"stop that program, or install the package there and set `wireguard-port` "
			"in " SETUP_CONFIG,
			"cannot add %s: another program is using UDP port 51820", host->label);
}

static void check_new(struct remote *remote, struct host *host)
{
	struct remote_action install = { 0 };

	if (host->facts.cluster) {
		failure_set(&host->failure, FAILURE_REFUSED,
			    "repeat the command with that name to use that cluster, or leave the "
			    "host out",
			    "cannot add %s: it belongs to cluster %s", host->label,
			    host->facts.cluster);
		return;
	}
	if (host_check_new(host, PLOYZ_VERSION, &host->failure) < 0 ||
	    host_check_engine(host, remote->options.engine, &host->failure) < 0)
		return;
	if (!host->facts.version && !remote->dist.directory && !remote->archive)
		failure_set(&host->failure, FAILURE_INVALID,
			    "name the output of `make dist` with --dist, or a file with --package",
			    "cannot install Ployz on %s: no package is beside ployzctl",
			    host->label);
	else if (host->facts.version || remote_packages(remote, host, &install) == 0)
		check_gateway_port(remote, host);
	if (!failure_is_set(&host->failure) && !host->facts.version && remote->n_hosts > 1)
		check_mesh(host);
}

static void check_host(struct bootstrap *bootstrap, struct host *host)
{
	const struct host *first = bootstrap->first;

	for (const struct host *other = bootstrap->remote.hosts; other < host; other++)
		if (streq(other->facts.boot, host->facts.boot)) {
			failure_set(&host->failure, FAILURE_INVALID, "name each machine once",
				    "cannot add %s: it is the same machine as %s", host->label,
				    other->label);
			return;
		}
	if (!is_member(bootstrap, host))
		check_new(&bootstrap->remote, host);
	else if (!streq(host->facts.store, first->facts.store))
		failure_set(&host->failure, FAILURE_REFUSED, "run `ployzctl uninit` on one of them",
			    "cannot add %s: it belongs to another cluster %s than %s", host->label,
			    bootstrap->cluster, first->label);
}

/* A saved context is used only if an earlier run of this command has saved it. */
static int read_context(struct bootstrap *bootstrap, struct failure *failure)
{
	struct context *context = &bootstrap->remote.ctl->context;
	_cleanup_free_ char *path = context_path(bootstrap->cluster), *hint = NULL;
	int r = context_make_directory(failure);

	if (r < 0 || !context_exists(bootstrap->cluster))
		return r;
	r = context_read(context, path, failure);
	for (size_t i = 0; r == 0 && i < bootstrap->remote.n_hosts; i++)
		if (is_member(bootstrap, &bootstrap->remote.hosts[i]) &&
		    strv_contains(context->hosts, bootstrap->remote.hosts[i].destination))
			return 0;
	hint = xasprintf("choose another name, or run `ployzctl context rm %s` if that cluster is "
			 "gone",
			 bootstrap->cluster);
	return r
		       ?: failure_set(
				  failure, FAILURE_INVALID, hint,
				  "cannot save context %s: it exists, and none of these hosts is a "
				  "member that it names",
				  bootstrap->cluster);
}

static bool all_are_good(const struct remote *remote)
{
	for (size_t i = 0; i < remote->n_hosts; i++)
		if (failure_is_set(&remote->hosts[i].failure))
			return false;
	return !remote->ctl->signalled;
}

/* Returns 0, or an exit code after printing the report. */
static int check_hosts(struct bootstrap *bootstrap)
{
	struct remote *remote = &bootstrap->remote;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	remote_probe(remote);
	bootstrap->first = remote->hosts;
	for (size_t i = remote->n_hosts; i-- > 0;)
		if (is_member(bootstrap, &remote->hosts[i]))
			bootstrap->first = &remote->hosts[i];
	for (size_t i = 0; i < remote->n_hosts && !remote->ctl->signalled; i++)
		if (!failure_is_set(&remote->hosts[i].failure))
			check_host(bootstrap, &remote->hosts[i]);
	if (!all_are_good(remote))
		return remote_report(remote);
	return read_context(bootstrap, &failure) < 0 ? session_report(&failure) : 0;
}

static int report_dry_run(struct bootstrap *bootstrap)
{
	struct remote *remote = &bootstrap->remote;

	for (struct host *host = remote->hosts; host < remote->hosts + remote->n_hosts; host++)
		if (is_member(bootstrap, host))
			host->result = "already a member";
		else
			host->result =
				host->facts.version ? "would join" : "would install and join";
	return remote_report(remote);
}

/* --- changes */

/* All machines must run one version, so theirs is considered only if they all have the same. */
static const char *common_nats_server(const struct remote *remote)
{
	const char *version = remote->hosts[0].facts.nats_server;

	for (size_t i = 0; i < remote->n_hosts; i++)
		if (!version || !streq(remote->hosts[i].facts.nats_server, version))
			return NATS_OF_PACKAGE;
	return NATS_NEWEST;
}

/* Runs `ployzctl init` on the host. */
static void start_init(struct bootstrap *bootstrap, struct host *host, bool dry_run)
{
	_cleanup_(strv_freep) char **words = add_words(&bootstrap->remote, "init");

	strv_push(&words, xasprintf("--wireguard=%s", bootstrap->wireguard));
	if (bootstrap->remote.options.region)
		strv_push(&words, xasprintf("--region=%s", bootstrap->remote.options.region));
	if (bootstrap->remote.options.zone)
		strv_push(&words, xasprintf("--zone=%s", bootstrap->remote.options.zone));
	strv_push(&words, xstrdup(bootstrap->cluster));
	if (dry_run)
		strv_push(&words, xstrdup("--dry-run"));
	remote_start(&bootstrap->remote, host,
		     &(struct remote_action){ dry_run ? "test" : "create",
					      dry_run ? "add" : "create the cluster on",
					      .words = (const char *const *)words });
}

static void test(struct bootstrap *bootstrap, struct host *host)
{
	if (!is_member(bootstrap, host))
		start_init(bootstrap, host, true);
}

static void install(struct bootstrap *bootstrap, struct host *host)
{
	add_install(&bootstrap->remote, host);
}

/* On a member, the command completes a set-up that was interrupted. */
static void create(struct bootstrap *bootstrap, struct host *host)
{
	if (host == bootstrap->first || is_member(bootstrap, host))
		start_init(bootstrap, host, false);
}

/* Removes the new packages from the hosts that are not members, and returns the exit code. */
static int give_up(struct remote *remote)
{
	for (struct host *host = remote->hosts; host < remote->hosts + remote->n_hosts; host++) {
		const bool lost = host->failure.code == FAILURE_UNREACHABLE &&
				  (host->installed || streq(host->stage, "create"));

		if (lost) {
			host->result = "unknown: repeat the command";
			host->failure.code = FAILURE_UNKNOWN;
		} else if (host->status == EXIT_CLEANUP_PENDING) {
			host->result = "failed, changes remain";
			host->failure.code = FAILURE_CLEANUP_PENDING;
		} else if (host->facts.machine) {
			host->result = "member: repeat the command";
		} else if (host->facts.undo) {
			add_uninstall(remote, host);
		}
	}
	if (remote->ctl->signalled)
		terminal_line(stderr, "interrupted; repeat the command to create the cluster");
	return remote_report(remote);
}

/* Returns 0, or an exit code after printing the report. */
static int prepare_hosts(struct bootstrap *bootstrap)
{
	static void (*const stages[])(struct bootstrap *, struct host *) = { install, test,
									     create };
	struct remote *remote = &bootstrap->remote;

	remote->nats_server = common_nats_server(remote);
	for (size_t i = 0; i < ARRAY_SIZE(stages); i++) {
		for (size_t j = 0; j < remote->n_hosts; j++)
			stages[i](bootstrap, &remote->hosts[j]);
		remote_wait(remote);
		if (!all_are_good(remote))
			return give_up(remote);
	}
	return 0;
}

/* The first member comes first, so that the session does not try the others. */
static int save_context(struct bootstrap *bootstrap, struct failure *failure)
{
	const struct remote *remote = &bootstrap->remote;
	struct context *context = &remote->ctl->context;
	_cleanup_(strv_freep) char **before = steal(context->hosts);

	strv_push(&context->hosts, xstrdup(bootstrap->first->destination));
	for (size_t i = 0; i < remote->n_hosts; i++)
		strv_push_unique(&context->hosts, xstrdup(remote->hosts[i].destination));
	for (char **host = before; host && *host; host++)
		strv_push_unique(&context->hosts, xstrdup(*host));
	for (char **option = remote->options.ssh; option && *option; option++)
		strv_push_unique(&context->ssh_options, xstrdup(*option));
	context->ssh_sharing = remote->sharing;
	context->ssh_as_root = true;
	if (context->signing_key)
		return context_save(bootstrap->cluster, context, failure);
	return tunnel_enrol(bootstrap->cluster, context, NULL, failure);
}

/* Returns 0, or an exit code after printing an error. */
static int connect_to_cluster(struct bootstrap *bootstrap)
{
	struct remote *remote = &bootstrap->remote;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	int code = EXIT_DONE;

	if (save_context(bootstrap, &failure) < 0 || context_use(bootstrap->cluster, &failure) < 0)
		code = session_report(&failure);
	if (!code)
		code = session_connect(remote->ctl);
	if (!code && remote_quorum(remote->ctl, &remote->plan, &failure) < 0)
		code = session_report(&failure);
	if (code)
		terminal_line(stderr, "cluster %s exists on %s; repeat the command to complete it",
			      bootstrap->cluster, bootstrap->first->label);
	return code;
}

static void name_machines(const struct bootstrap *bootstrap)
{
	_cleanup_free_ char *path = context_path(bootstrap->cluster);

	for (size_t i = 0; i < bootstrap->remote.n_hosts; i++) {
		const struct host *host = &bootstrap->remote.hosts[i];

		if (host->facts.machine)
			context_add_machine(path, host->destination, host->facts.machine);
	}
}

static void print_next_steps(const struct bootstrap *bootstrap)
{
	FILE *to = bootstrap->remote.ctl->options.json ? stderr : stdout;

	terminal_line(to, "cluster %s is ready, and is now the context of this account",
		      bootstrap->cluster);
	terminal_line(to, "  https    ployzctl acme set --email ADDRESS");
	terminal_line(to, "  deploy   ployzctl deploy -f FILE");
	terminal_line(to, "  protect  ployzctl protect");
	contexts_warn_overridden();
}

static int run(struct bootstrap *bootstrap)
{
	struct remote *remote = &bootstrap->remote;
	bool creates = false;
	int code = process_prepare(remote->ctl) ?: remote_find_packages(remote);

	if (!code)
		code = connections_open(remote) ?: check_hosts(bootstrap);
	if (code)
		return code;
	if (remote->ctl->options.dry_run)
		return report_dry_run(bootstrap);
	creates = !is_member(bootstrap, bootstrap->first);
	code = prepare_hosts(bootstrap) ?: connect_to_cluster(bootstrap);
	if (code)
		return code;
	if (creates)
		bootstrap->first->result = bootstrap->first->installed
						   ? "installed, created the cluster"
						   : "created the cluster";
	code = add_hosts(remote);
	name_machines(bootstrap);
	if (!code)
		print_next_steps(bootstrap);
	return code;
}

static void bootstrap_clear(struct bootstrap *bootstrap)
{
	bootstrap->remote.ctl->context.ssh_sharing = NULL;
	remote_clear(&bootstrap->remote);
}

int init_hosts(struct ployzctl *ctl, const struct setup_options *options, const char *cluster,
	       char *const *hosts)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(bootstrap_clear) struct bootstrap bootstrap = {
		.remote = { .ctl = ctl,
			    .admits = true,
			    .options = { .packages = options->packages,
					 .ssh = options->ssh,
					 .dist = options->dist,
					 .engine = options->engine,
					 .region = options->region,
					 .zone = options->zone,
					 .gateway = options->gateway } },
		.cluster = cluster,
		.wireguard = options->wireguard,
	};
	struct remote *remote = &bootstrap.remote;

	if (check_options(ctl, options, cluster, &failure) < 0)
		return session_report(&failure);
	if (hosts[1] && !streq(options->wireguard, "auto"))
		return session_refuse(FAILURE_INVALID, "omit that option",
				      "cannot use --wireguard with several hosts: a machine that "
				      "joins chooses its device itself");
	for (; *hosts; hosts++) {
		const bool bare = strchr(*hosts, '@') && !strstr(*hosts, "://");
		struct host *host = array_add(remote->hosts, remote->n_hosts);

		host->destination = xasprintf("%s%s", bare ? CONTEXT_SCHEME : "", *hosts);
		if (context_check_host(host->destination, &failure) < 0)
			return session_report(&failure);
		host->label = xstrdup(host->destination + strlen(CONTEXT_SCHEME));
	}
	return run(&bootstrap);
}
