/* `ployzctl machine add`: installs Ployz on other machines and makes them members. */
#include "lib/model/cluster/invite.h"
#include "lib/model/cluster/nats-version.h"
#include "ployzctl/client/quorum/quorum.h"
#include "ployzctl/cluster/setup/remote.h"
#include "ployzctl/cluster/setup/setup.h"
#include "ployzctl/cluster/store/store.h"
#include "ployzctl/core/context.h"

static const struct config_row rows[] = {
	{ "package", CONFIG_STRV, offsetof(struct remote_options, packages), NULL, "FILE",
	  "install this package instead of that beside the client or the installed one; may be "
	  "repeated\n"
	  "Each machine takes the files for its architecture.",
	  0, 0 },
	REMOTE_DIST_ROW(struct remote_options),
	{ "engine", CONFIG_STRING, offsetof(struct remote_options, engine), NULL, "ENGINE",
	  "container engine of the new machines: docker, podman or unix://PATH", 0, 0 },
	{ "gateway", CONFIG_STRING, offsetof(struct remote_options, gateway), NULL, "ADDR",
	  "ADDRESS[:PORT] on which the new machines' gateways accept HTTP", 0, 0 },
	{ "region", CONFIG_STRING, offsetof(struct remote_options, region), NULL, "REGION",
	  "region of the new machines", 0, 0 },
	{ "zone", CONFIG_STRING, offsetof(struct remote_options, zone), NULL, "ZONE",
	  "zone of the new machines", 0, 0 },
	{ "keep-store", CONFIG_BOOL, offsetof(struct remote_options, keep_store), NULL, NULL,
	  "keep a single store, even with three or more machines", 0, 0 },
	{ "no-operator", CONFIG_BOOL, offsetof(struct remote_options, no_operator), NULL, NULL,
	  "do not give root on the new machines your scopes", 0, 0 },
	INVITE_ENDPOINT_ROW(struct remote_options),
	REMOTE_SSH_ROW,
	CONFIG_END,
};
const struct verb_options options_machine_add = { rows, sizeof(struct remote_options), NULL };

/* --- stages; each stage finishes on all hosts of a batch before the next begins */

static void check_package(struct remote *remote, struct host *host, const char *version)
{
	const struct dist_package *package = dist_package(&remote->dist, host, &host->failure);

	if (package && strverscmp(package->version, version) < 0)
		failure_set(&host->failure, FAILURE_REFUSED, "name a newer release with --dist",
			    "cannot add %s: %s is too old for this cluster, which runs %s",
			    host->label, package->file, version);
}

static void check(struct remote *remote, struct host *host)
{
	const char *version = remote->ctl->tunnel ? remote->ctl->tunnel->version : PLOYZ_VERSION;
	const struct probed_machine *member =
		quorum_plan_machine(remote->plan, host->facts.machine);

	for (const struct host *other = remote->hosts; other < host; other++)
		if (other->facts.root && streq(other->facts.boot, host->facts.boot)) {
			host->result = "skipped: listed twice";
			return;
		}
	if (!member || member->life_cycle == MACHINE_REMOVED) {
		if (host_check_new(host, version, &host->failure) == 0 &&
		    host_check_engine(host, remote->options.engine, &host->failure) == 0 &&
		    !host->facts.version && remote->dist.directory)
			check_package(remote, host, version);
	} else if (member->life_cycle != MACHINE_JOINING) {
		host->result = "already a member";
	} else {
		failure_set(&host->failure, FAILURE_CLEANUP_PENDING,
			    "run `ployzctl doctor` on that machine",
			    "cannot add %s: it was admitted, but has not connected to the cluster",
			    host->label);
	}
}

/* This step precedes the installation, so that a machine that the cluster cannot admit is left
 * untouched. */
static void invite(struct remote *remote, struct host *host)
{
	const struct invite_request request = { .region = remote->options.region,
						.zone = remote->options.zone,
						.keep_store = remote->options.keep_store,
						.no_operator = remote->options.no_operator,
						.lifetime = REMOTE_WORK_USEC + SETUP_STEP_USEC };

	host->stage = "invite";
	if (invite_issue(remote->ctl, &request, remote->options.endpoint, &host->token,
			 &host->failure) == -EINTR)
		failure_set(&host->failure, FAILURE_UNREACHABLE, "run `ployzctl status`",
			    "cannot invite %s: the connection to the bus was closed", host->label);
}

/* The package pulls in Docker unless another engine is installed at the same time. */
void add_install(struct remote *remote, struct host *host)
{
	const struct engine_kind *engine = engine_kind_find(remote->options.engine);
	const char *package = engine && engine != engine_kinds ? engine->package : NULL;
	struct remote_action action = { "install", "install Ployz on",
					.words = ARGV("install", package) };

	if (host->facts.version || host->installed)
		return;
	host->stage = "install";
	if (remote_packages(remote, host, &action) < 0)
		return;
	if (host->facts.apt_wait_s)
		terminal_line(stderr, "%s: another program is using apt; waiting for up to %lld s",
			      host->label, (long long)host->facts.apt_wait_s);
	host->installed = true;
	remote_start(remote, host, &action);
}

char **add_words(const struct remote *remote, const char *action)
{
	char **words = NULL;

	strv_push(&words, xstrdup(action));
	if (remote->nats_server)
		strv_push(&words, xasprintf("--nats-server=%s", remote->nats_server));
	if (remote->admits)
		strv_push(&words, xstrdup("--admit"));
	if (remote->options.engine)
		strv_push(&words, xasprintf("--engine=%s", remote->options.engine));
	if (remote->options.gateway)
		strv_push(&words, xasprintf("--gateway=%s", remote->options.gateway));
	return words;
}

static void join(struct remote *remote, struct host *host)
{
	_cleanup_(strv_freep) char **words = add_words(remote, "join");

	remote_start(remote, host,
		     &(struct remote_action){ "join", "add", (const char *const *)words,
					      host->token, strlen(host->token), 0 });
}

/* Preserves host->stage, so that the report shows the stage that failed. */
void add_uninstall(struct remote *remote, struct host *host)
{
	_cleanup_(strv_freep) char **words = NULL;
	const char *stage = host->stage;

	strv_push(&words, xstrdup("uninstall"));
	for (char **package = host->facts.undo; *package; package++)
		strv_push(&words, xstrdup(*package));
	remote_start(remote, host,
		     &(struct remote_action){ "undo", "remove the new packages from",
					      .words = (const char *const *)words });
	remote_wait(remote);
	host->stage = stage;
	if (!host->status)
		return;
	host->result = "failed, packages remain";
	host->failure.code = FAILURE_CLEANUP_PENDING;
}

/* Determines the final result for a host that was invited or changed. */
static void conclude(struct remote *remote, struct host *host)
{
	if (host->facts.machine && host->facts.nats_server && remote->nats_server &&
	    !nats_same_series(host->facts.nats_server, remote->nats_server))
		terminal_line(stderr,
			      "warning: %s runs nats-server %s, and the store %s, so it gets no "
			      "store; see \"The choice of nats-server\" in ployz(8)",
			      host->label, host->facts.nats_server, remote->nats_server);
	if (host->facts.machine && !host->status) {
		host->result = host->facts.version ? "joined" : "installed, joined";
	} else if (host->facts.machine || host->status == EXIT_CLEANUP_PENDING) {
		host->result = host->facts.machine ? "joined, not ready" : "failed, changes remain";
		host->failure.code = FAILURE_CLEANUP_PENDING;
	} else if (host->token && host->failure.code == FAILURE_UNREACHABLE) {
		host->result = "unknown: repeat the command";
		host->failure.code = FAILURE_UNKNOWN;
	} else if (host->facts.undo) {
		add_uninstall(remote, host);
	}
}

/* The hosts of a batch join concurrently, so the store is migrated only once, after all have
 * joined. */
static void add_batch(struct remote *remote, struct host *hosts, size_t count)
{
	static void (*const stages[])(struct remote *, struct host *) = { check, invite,
									  add_install, join };

	for (size_t i = 0; i < ARRAY_SIZE(stages); i++) {
		for (struct host *host = hosts; host < hosts + count; host++)
			if (!host->result && !failure_is_set(&host->failure) &&
			    !remote->ctl->signalled)
				stages[i](remote, host);
		remote_wait(remote);
	}
	for (struct host *host = hosts; host < hosts + count; host++)
		if (host->token || (host->installed && !host->result))
			conclude(remote, host);
}

/* --- the verb */

/* Only a machine with a store can issue invites. The result is borrowed from the session or the
 * plan. */
static const char *choose_issuer(const struct ployzctl *ctl, const struct quorum_plan *plan)
{
	if (ctl->options.machine || quorum_seat(plan->current, ctl->machine))
		return ctl->machine;
	for (size_t i = 0; i < plan->n_machines; i++)
		if (plan->machines[i].probe &&
		    quorum_seat(plan->current, plan->machines[i].machine))
			return plan->machines[i].machine;
	return ctl->machine;
}

/* Whether a host has joined with an invite that permits a migration of the store. */
static bool may_have_grown(const struct remote *remote)
{
	for (size_t i = 0; i < remote->n_hosts; i++)
		if (remote->hosts[i].token && remote->hosts[i].facts.machine)
			return !remote->options.keep_store;
	return false;
}

static void print_store(const struct remote *remote)
{
	struct ployzctl *ctl = remote->ctl;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(quorum_plan_freep) struct quorum_plan *plan = NULL;
	_cleanup_free_ char *summary = NULL;

	if (remote_quorum(ctl, &plan, &failure) < 0) {
		session_report(&failure);
		return;
	}
	/* Only the inviting machine knows why the store was not migrated. */
	if (plan->current->n_seats == 1 && plan->n_machines >= 3 && may_have_grown(remote) &&
	    !ctl->signalled)
		growth_explain(ctl, ctl->machine);
	summary = quorum_plan_summary(plan, NULL);
	dependence_print_summary(ctl, ctl->options.json ? stderr : stdout, plan->current, summary,
				 quorum_plan_stores(plan) == quorum_size(plan->current));
}

/* Returns the version of nats-server that a store runs (borrowed), or NULL. */
static const char *store_version(const struct quorum_plan *plan)
{
	for (size_t i = 0; i < plan->n_machines; i++) {
		const struct probed_machine *view = &plan->machines[i];
		const char *version = view->probe ? view->probe->nats_version : NULL;

		/* The version becomes a line of the script's input. */
		if (nats_version_is_plain(version) && quorum_seat(plan->current, view->machine))
			return version;
	}
	return NULL;
}

/* With `init`, the hosts include the first member, whose firewall may be why a join has failed. */
static void try_firewalls(const struct remote *remote)
{
	_cleanup_(strv_freep) char **machines = NULL;

	for (size_t i = 0; i < remote->n_hosts; i++)
		if (remote->hosts[i].facts.machine && !failure_is_set(&remote->hosts[i].failure))
			strv_push_unique(&machines, xstrdup(remote->hosts[i].facts.machine));
	if (!remote->ctl->signalled)
		firewall_try(remote->ctl, machines);
}

int add_hosts(struct remote *remote)
{
	int code;

	remote->ctl->machine = choose_issuer(remote->ctl, remote->plan);
	remote->nats_server = store_version(remote->plan);
	for (size_t i = 0; i < remote->n_hosts; i += REMOTE_PARALLEL)
		add_batch(remote, remote->hosts + i, MIN2(remote->n_hosts - i, REMOTE_PARALLEL));
	code = remote_report(remote);
	print_store(remote);
	try_firewalls(remote);
	return code;
}

/* The context then works without its first hosts, and `upgrade run` finds the machine. A host that
 * needs further options of ssh is left out. */
static void remember(const struct remote *remote, const struct host *host)
{
	const char *path = remote->ctl->context_file;
	_cleanup_free_ char *url = xasprintf(
		"%s%s", str_starts(host->destination, CONTEXT_SCHEME) ? "" : CONTEXT_SCHEME,
		host->destination);

	if (!host->token || !host->facts.machine || context_check_host(url, NULL) < 0)
		return;
	if (remote->admits)
		context_add_machine(path, url, host->facts.machine);
	else
		terminal_line(
			stderr,
			"note: the context does not get %s, because it lacks these options of ssh; "
			"put them into ~/.ssh/config, and add the line `ssh = %s` to %s",
			url, url, path);
}

static bool context_has_options(const struct remote *remote)
{
	for (char **option = remote->options.ssh; option && *option; option++)
		if (!strv_contains(remote->ctl->context.ssh_options, *option))
			return false;
	return true;
}

static int add(struct remote *remote, char *const *destinations)
{
	const struct setup_options passed = { .engine = remote->options.engine,
					      .region = remote->options.region,
					      .zone = remote->options.zone,
					      .gateway = remote->options.gateway };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	int code, r = plan_check_options(&passed, &failure);

	if (r >= 0)
		r = invite_check_endpoint(remote->options.endpoint, &failure);
	for (; r >= 0 && *destinations; destinations++) {
		r = host_check_destination(*destinations, &failure);
		*array_add(remote->hosts, remote->n_hosts) = (struct host){
			.label = xstrdup(*destinations),
			.destination = xstrdup(*destinations),
		};
	}
	if (r < 0)
		return session_report(&failure);
	code = remote_open(remote);
	if (code)
		return code;
	remote->admits =
		remote->ctl->tunnel && remote->ctl->context_file && context_has_options(remote);
	connections_accept_keys(remote);
	remote_probe(remote);
	code = add_hosts(remote);
	for (size_t i = 0; remote->ctl->tunnel && remote->ctl->context_file && i < remote->n_hosts;
	     i++)
		remember(remote, &remote->hosts[i]);
	return code;
}

int verb_machine_add(struct ployzctl *ctl, const struct command *command)
{
	_cleanup_(remote_clear) struct remote remote = {
		.ctl = ctl, .options = *(const struct remote_options *)command->options
	};

	return add(&remote, command->words);
}
