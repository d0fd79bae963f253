/* `ployzctl machine add`: installs Ployz on other machines and makes them members. */
#include "ployzctl/context.h"
#include "ployzctl/setup/remote.h"
#include "ployzctl/setup/setup.h"

static const struct config_row rows[] = {
	{ "package", CONFIG_STRV, offsetof(struct remote_options, packages), NULL, "FILE",
	  "install this package instead of a copy of the local one; may be repeated", 0, 0 },
	{ "engine", CONFIG_STRING, offsetof(struct remote_options, engine), NULL, "ENGINE",
	  "container engine of the new machines: docker, podman or unix://PATH", 0, 0 },
	{ "gateway", CONFIG_STRING, offsetof(struct remote_options, gateway), NULL, "ADDR",
	  "ADDRESS[:PORT] on which the new machines' gateways accept HTTP", 0, 0 },
	{ "region", CONFIG_STRING, offsetof(struct remote_options, region), NULL, "REGION",
	  "region of the new machines", 0, 0 },
	{ "keep-store", CONFIG_BOOL, offsetof(struct remote_options, keep_store), NULL, NULL,
	  "keep a single store, even with three or more machines", 0, 0 },
	{ "no-operator", CONFIG_BOOL, offsetof(struct remote_options, no_operator), NULL, NULL,
	  "do not give root on the new machines your scopes", 0, 0 },
	REMOTE_SSH_ROW,
	CONFIG_END,
};
const struct verb_options options_machine_add = { rows, sizeof(struct remote_options), NULL };

/* --- stages; each stage finishes on all hosts of a batch before the next begins */

static void check(struct remote *remote, struct host *host)
{
	const struct probed_machine *member =
		quorum_plan_machine(remote->plan, host->facts.machine);

	for (const struct host *other = remote->hosts; other < host; other++)
		if (other->facts.root && streq(other->facts.boot, host->facts.boot)) {
			host->result = "skipped: listed twice";
			return;
		}
	if (!member || member->life_cycle == MACHINE_REMOVED)
		host_check_new(host,
			       remote->ctl->tunnel ? remote->ctl->tunnel->version : PLOYZ_VERSION,
			       &host->failure);
	else if (member->life_cycle != MACHINE_JOINING)
		host->result = "already a member";
	else
		failure_set(&host->failure, FAILURE_CLEANUP_PENDING,
			    "run `ployzctl doctor` on that machine",
			    "cannot add %s: it was admitted, but has not connected to the cluster",
			    host->label);
}

/* This step precedes the installation, so that a machine that the cluster cannot admit is left
 * untouched. */
static void invite(struct remote *remote, struct host *host)
{
	const struct invite_request request = { .region = remote->options.region,
						.keep_store = remote->options.keep_store,
						.no_operator = remote->options.no_operator,
						.lifetime = REMOTE_WORK_USEC + SETUP_STEP_USEC };

	host->stage = "invite";
	if (invite_issue(remote->ctl, &request, &host->token, &host->failure) == -EINTR)
		failure_set(&host->failure, FAILURE_UNREACHABLE, "run `ployzctl status`",
			    "cannot invite %s: the connection to the bus was closed", host->label);
}

/* Installs Ployz on the host. The package pulls in Docker unless another engine is installed at the
 * same time. */
static void install(struct remote *remote, struct host *host)
{
	const struct engine_kind *engine = engine_kind_find(remote->options.engine);
	const char *package = engine && engine != engine_kinds ? engine->package : NULL;

	if (host->facts.version)
		return;
	host->stage = "install";
	if (remote_archive(remote, &host->failure) < 0)
		return;
	remote_start(remote, host,
		     &(struct remote_action){ "install", "install Ployz on",
					      ARGV("install", package), remote->archive->output,
					      remote->archive->output_size, 0 });
}

static void join(struct remote *remote, struct host *host)
{
	_cleanup_(strv_freep) char **words = NULL;

	strv_push(&words, xstrdup("join"));
	if (remote->options.engine)
		strv_push(&words, xasprintf("--engine=%s", remote->options.engine));
	if (remote->options.gateway)
		strv_push(&words, xasprintf("--gateway=%s", remote->options.gateway));
	remote_start(remote, host,
		     &(struct remote_action){ "join", "add", (const char *const *)words,
					      host->token, strlen(host->token), 0 });
}

/* Preserves host->stage, so that the report shows the stage that failed. */
static void uninstall(struct remote *remote, struct host *host)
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

/* Determines the final result for a host that was invited. */
static void conclude(struct remote *remote, struct host *host)
{
	if (host->facts.machine && !host->status) {
		host->result = host->facts.version ? "joined" : "installed, joined";
	} else if (host->facts.machine || host->status == EXIT_CLEANUP_PENDING) {
		host->result = host->facts.machine ? "joined, not ready" : "failed, changes remain";
		host->failure.code = FAILURE_CLEANUP_PENDING;
	} else if (host->failure.code == FAILURE_UNREACHABLE) {
		host->result = "unknown: repeat the command";
		host->failure.code = FAILURE_UNKNOWN;
	} else if (host->facts.undo) {
		uninstall(remote, host);
	}
}

/* The hosts of a batch join concurrently, so the store is migrated only once, after all have
 * joined. */
static void add_batch(struct remote *remote, struct host *hosts, size_t count)
{
	static void (*const stages[])(struct remote *, struct host *) = { check, invite, install,
									  join };

	for (size_t i = 0; i < ARRAY_SIZE(stages); i++) {
		for (struct host *host = hosts; host < hosts + count; host++)
			if (!host->result && !failure_is_set(&host->failure) &&
			    !remote->ctl->signalled)
				stages[i](remote, host);
		remote_wait(remote);
	}
	for (struct host *host = hosts; host < hosts + count; host++)
		if (host->token)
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
	custody_print_summary(ctl, ctl->options.json ? stderr : stdout, plan->current, summary);
}

static int add(struct remote *remote, char *const *destinations)
{
	const struct setup_options passed = { .engine = remote->options.engine,
					      .gateway = remote->options.gateway };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	int code, r = plan_check_options(&passed, &failure);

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
	remote->ctl->machine = choose_issuer(remote->ctl, remote->plan);
	remote_probe(remote);
	for (size_t i = 0; i < remote->n_hosts; i += REMOTE_PARALLEL)
		add_batch(remote, remote->hosts + i, MIN2(remote->n_hosts - i, REMOTE_PARALLEL));
	code = remote_report(remote);
	print_store(remote);
	return code;
}

int verb_machine_add(struct ployzctl *ctl, const struct command *command)
{
	_cleanup_(remote_clear) struct remote remote = {
		.ctl = ctl, .options = *(const struct remote_options *)command->options
	};

	return add(&remote, command->words);
}
