/* `ployzctl upgrade run`: upgrades one machine at a time, and stops at the first failure. */
#include "lib/model/cluster/nats-version.h"
#include "ployzctl/client/quorum/quorum.h"
#include "ployzctl/client/quorum/upgrade-path.h"
#include "ployzctl/cluster/setup/remote.h"
#include "ployzctl/cluster/setup/setup.h"
#include "ployzctl/core/context.h"

#define LAG_ATTEMPTS 5
#define LAG_PAUSE_USEC 500000ull

static const struct config_row rows[] = {
	{ "package", CONFIG_STRV, offsetof(struct remote_options, packages), NULL, "FILE",
	  "install this package instead of the newest version available from apt; may be repeated\n"
	  "Each machine takes the files for its architecture. By default, packages beside "
	  "the client take precedence over apt.",
	  0, 0 },
	REMOTE_DIST_ROW(struct remote_options),
	{ "nats-server", CONFIG_BOOL, offsetof(struct remote_options, nats_server), NULL, NULL,
	  "also change to the newest nats-server that the package carries\n"
	  "A machine with a store is refused while an unnamed machine without one runs "
	  "2.10. Version 2.10 cannot read the backups of the store that are made "
	  "afterwards. See \"A change of series\" in ployz(8).",
	  0, 0 },
	REMOTE_SSH_ROW,
	OPTION_YES(""),
	CONFIG_END,
};
const struct verb_options options_upgrade_run = { rows, sizeof(struct remote_options), NULL };

static bool replica_lags(const struct quorum_plan *plan)
{
	for (size_t i = 0; i < plan->n_streams; i++) {
		_cleanup_free_ char *problem =
			stream_view_problem(&plan->streams[i], plan->current);

		if (problem)
			return true;
	}
	return false;
}

/* Every write leaves the replicas behind for a moment, so a plan with a lagging replica is read
 * again before it is judged. */
static int await_replicas(struct ployzctl *ctl, struct quorum_plan **plan, struct failure *failure)
{
	int r = 0;

	for (int i = 0; r >= 0 && i < LAG_ATTEMPTS && replica_lags(*plan); i++) {
		/* remote_quorum() reports an interruption of the pause. */
		await_pause(ctl, LAG_PAUSE_USEC);
		quorum_plan_free(steal(*plan));
		r = remote_quorum(ctl, plan, failure);
	}
	return r;
}

/* --- conditions for health_await */

/* Describes a replica that has not answered its leader within `usec`, or returns NULL. The caller
 * frees the result. */
static char *find_silent(const struct quorum_plan *plan, int64_t usec)
{
	for (size_t i = 0; i < plan->n_streams; i++)
		for (size_t k = 0; k < plan->streams[i].n_replicas; k++) {
			const struct replica_view *replica = &plan->streams[i].replicas[k];

			if (replica->silent_usec > usec &&
			    quorum_seat(plan->current, replica->machine))
				return xasprintf("the replica of %s on machine %s does not answer",
						 plan->streams[i].stream, replica->machine);
		}
	return NULL;
}

/* A restarted store may never answer, and yet be `current` from an answer before its restart.
 * Around the upgrade of a store, each replica must therefore have answered during this wait. */
static int quorum_is_whole(struct ployzctl *ctl, const struct health_target *target,
			   struct failure *failure)
{
	const int64_t waited_usec = (int64_t)(boot_now_usec() - target->since_usec);
	_cleanup_(quorum_plan_freep) struct quorum_plan *plan = NULL;
	_cleanup_free_ char *problem = NULL;
	int r = remote_quorum(ctl, &plan, failure);

	if (r >= 0)
		r = await_replicas(ctl, &plan, failure);
	if (r < 0)
		return r;
	problem = quorum_problem(plan);
	if (!problem && plan->current->n_seats > 1 && quorum_seat(plan->current, target->machine))
		problem = find_silent(plan, waited_usec);
	if (!problem)
		return 0;
	return failure_set(failure, FAILURE_NO_QUORUM, "run `ployzctl quorum show`",
			   "cannot continue the upgrade: %s", problem);
}

/* A scheduled refresh of standbys gets this long to end. Its next run continues the copy. */
#define REFRESH_USEC (30 * 1000000ULL)

static bool delays_restart(const struct lease_view *view, const struct health_target *target)
{
	return view->lease.state == LEASE_HELD && view->free_in_ms > 0 &&
	       (!view->lease.yields || boot_now_usec() - target->since_usec < REFRESH_USEC);
}

static int may_restart(struct ployzctl *ctl, const struct health_target *target,
		       struct failure *failure)
{
	_cleanup_(lease_list_freep) struct lease_list *list = NULL;
	int r = quorum_is_whole(ctl, target, failure);

	if (r >= 0)
		r = await_answer(ctl, SUBJECT_LEASE_LIST, NULL, REQUEST_USEC, &list, failure);
	for (size_t i = 0; r >= 0 && i < list->n_leases; i++)
		if (delays_restart(&list->leases[i], target))
			r = failure_set(failure, FAILURE_LEASE_HELD, "run `ployzctl lease ls`",
					"cannot continue the upgrade: a deploy is running");
	return r;
}

static int check_health(struct ployzctl *ctl, const struct health_target *target,
			struct failure *failure)
{
	_cleanup_(failure_clear) struct failure why = FAILURE_INIT;

	if (health_of_daemons(ctl, target, &why) < 0)
		return failure_set(failure, FAILURE_FAILED, why.hint,
				   "cannot continue the upgrade: on machine %s, %s",
				   target->machine, why.message);
	return quorum_is_whole(ctl, target, failure);
}

/* Fails if a nats-server of the machine reports an error. check_health() finds a silent store. */
static int check_servers(struct ployzctl *ctl, const struct health_target *target,
			 struct failure *failure)
{
	const char *machine = target->machine;
	_cleanup_json_ json_t *status = NULL;
	const json_t *problem = NULL;
	size_t i = 0;

	await_status(ctl, machine, "meshd", REQUEST_USEC, &status);
	json_array_foreach (json_object_get(status, "problems"), i, problem)
		if (streq(json_string_value(json_object_get(problem, "kind")),
			  problem_kind_name(PROBLEM_SERVER_ERROR)))
			return failure_set(failure, FAILURE_FAILED, "run `ployzctl doctor`",
					   "cannot continue the upgrade: on machine %s, %s",
					   machine,
					   json_string_value(json_object_get(problem, "what")));
	return 0;
}

/* --- the stages of one machine; each sets host->failure if it fails */

static void start_action(struct remote *remote, struct host *host, const char *stage,
			 const char *action)
{
	const bool sends = remote->archive || remote->dist.directory;
	const char *source = sends ? "archive" : "sources";
	const char *nats = remote->options.nats_server ? "nats-server" : NULL;
	struct remote_action started = { stage, "upgrade", .words = ARGV(action, source, nats) };

	if (!sends || remote_packages(remote, host, &started) == 0)
		remote_start(remote, host, &started);
}

static void await_quorum(struct remote *remote, struct host *host)
{
	remote_stage(host, "quorum");
	health_await(remote->ctl, may_restart, host->machine, REMOTE_QUORUM_USEC, &host->failure);
}

/* If the step-down fails, the quorum task prints the error. */
static void step_down(struct remote *remote, struct host *host)
{
	const struct quorum_task task = {
		.ctl = remote->ctl,
		.request = { .verb = QUORUM_STEP_DOWN, .machine = host->machine },
		.quiet = true,
	};

	if (quorum_size(remote->plan->current) == 1 ||
	    !quorum_seat(remote->plan->current, host->machine))
		return;
	remote_stage(host, "step-down");
	if (quorum_task_run(&task))
		failure_set(&host->failure, FAILURE_FAILED, "repeat the command",
			    "cannot upgrade %s: its store did not step down", host->label);
}

static void install(struct remote *remote, struct host *host)
{
	start_action(remote, host, "install", "upgrade");
	remote_wait(remote);
	host->result = host->status ? "failed, may be partly upgraded" : "upgraded, not verified";
}

static void verify(struct remote *remote, struct host *host)
{
	const struct quorum *quorum = remote->plan->current;
	int r = 0;

	remote_stage(host, "verify");
	r = health_await(remote->ctl, check_health, host->machine, REMOTE_QUORUM_USEC,
			 &host->failure);
	/* The restart of one store can make another one catch up. */
	for (size_t i = 0; r >= 0 && quorum_seat(quorum, host->machine) && i < quorum->n_seats; i++)
		r = health_await(remote->ctl, check_servers, quorum->seats[i].machine,
				 REMOTE_QUORUM_USEC, &host->failure);
	if (r >= 0)
		host->result = "upgraded";
}

/* Upgrades one machine. Returns whether the upgrade may continue with the next machine. */
static bool upgrade_host(struct remote *remote, struct host *host)
{
	static void (*const stages[])(struct remote *, struct host *) = { await_quorum, step_down,
									  install, verify };

	for (size_t i = 0; i < ARRAY_SIZE(stages); i++) {
		stages[i](remote, host);
		if (failure_is_set(&host->failure) && host->result)
			host->failure.code = FAILURE_CLEANUP_PENDING;
		if (failure_is_set(&host->failure) || remote->ctl->signalled)
			return false;
	}
	return true;
}

static void upgrade_hosts(struct remote *remote)
{
	struct host *unfinished = NULL;

	for (struct host *host = remote->hosts; host < remote->hosts + remote->n_hosts; host++) {
		if (host->facts.changes && !upgrade_host(remote, host))
			return;
		if (host->facts.store_stays)
			unfinished = host;
	}
	if (unfinished && store_series_change(remote, &unfinished->failure) < 0) {
		unfinished->result = "partly upgraded";
		unfinished->failure.code = FAILURE_CLEANUP_PENDING;
	}
}

/* --- the machines, and the checks before the first change */

/* Finds the machine named by a MACHINE[=DESTINATION] argument, or returns NULL. */
static const struct probed_machine *named_machine(const struct remote *remote, const char *word)
{
	_cleanup_free_ char *name = xstrndup(word, strcspn(word, "="));

	return quorum_plan_machine(remote->plan, name);
}

static int check_words(const struct remote *remote, char *const *words, struct failure *failure)
{
	for (; words && *words; words++) {
		const char *destination = strchr(*words, '=');

		if (!named_machine(remote, *words))
			return failure_set(failure, FAILURE_NOT_FOUND, "run `ployzctl machine ls`",
					   "cannot upgrade '%s': no such machine", *words);
		if (destination && host_check_destination(destination + 1, failure) < 0)
			return -EINVAL;
	}
	return 0;
}

/* `own` is the id of this machine, or NULL. */
static void add_if_selected(struct remote *remote, const struct probed_machine *view,
			    const char *own, char *const *words)
{
	/* Validate the name: any member can write it to the store, and ssh may pass it to a
	 * shell. */
	const char *name = name_valid(view->name) ? view->name : view->machine;
	const char *destination = streq(own, view->machine) ? NULL : name;

	if (remote->ctl->tunnel && streq(remote->ctl->local, view->machine))
		destination = remote->ctl->tunnel->host;
	while (words && *words && named_machine(remote, *words) != view)
		words++;
	if (words && !*words)
		return;
	if (words && strchr(*words, '='))
		destination = strchr(*words, '=') + 1;
	*array_add(remote->hosts, remote->n_hosts) = (struct host){
		.label = xstrdup(name),
		.destination = xstrdup(destination),
		.machine = xstrdup(view->machine),
	};
}

static bool runs_oldest_nats(const struct probed_machine *view)
{
	return view->probe && nats_same_series(view->probe->nats_version, NATS_OLDEST_SERIES);
}

static bool is_selected(const struct remote *remote, const char *machine)
{
	for (size_t i = 0; i < remote->n_hosts; i++)
		if (streq(remote->hosts[i].machine, machine))
			return true;
	return false;
}

/* A local bus with the oldest series cannot copy a stream from a newer store. */
static int check_stores_are_last(const struct remote *remote, struct failure *failure)
{
	const struct quorum_plan *plan = remote->plan;
	const struct probed_machine *store = NULL, *omitted = NULL;

	for (size_t i = 0; i < plan->n_machines; i++) {
		const struct probed_machine *view = &plan->machines[i];
		const bool has_store = quorum_seat(plan->current, view->machine);

		if (!runs_oldest_nats(view))
			continue;
		if (has_store && is_selected(remote, view->machine))
			store = view;
		if (!has_store && !is_selected(remote, view->machine))
			omitted = view;
	}
	if (!store || !omitted)
		return 0;
	return failure_set(
		failure, FAILURE_REFUSED,
		"name the machines without a store too, or change them first",
		"cannot change the nats-server of machine %s: it runs a store, and machine "
		"%s still runs nats-server %s",
		store->name, omitted->name, omitted->probe->nats_version);
}

static void warn_of_backups(const struct remote *remote)
{
	const struct quorum_plan *plan = remote->plan;
	bool changes_series = false;

	for (size_t i = 0; i < plan->n_machines; i++)
		changes_series |= runs_oldest_nats(&plan->machines[i]) ||
				  store_probe_is_mixed(plan->machines[i].probe);
	if (changes_series)
		terminal_line(stderr, "warning: nats-server " NATS_OLDEST_SERIES
				      " cannot read later backups of the store, and the cluster "
				      "cannot return to that version");
	if (changes_series && plan->current->n_seats > 1)
		terminal_line(stderr, "when all machines have changed, the store is migrated to "
				      "one machine and back; changes wait for that");
}

static bool has_only_name(const struct host *host)
{
	return streq(host->destination, host->label);
}

/* A workstation rarely resolves the names of the machines, but its context lists their hosts. */
static void find_destinations(struct remote *remote)
{
	const struct ployzctl *ctl = remote->ctl;
	_cleanup_(remote_clear) struct remote known = { .ctl = remote->ctl,
							.options.ssh = remote->options.ssh };
	bool needed = false;

	for (size_t i = 0; i < remote->n_hosts; i++)
		needed |= ctl->tunnel && has_only_name(&remote->hosts[i]);
	for (char **url = ctl->context.hosts; needed && *url; url++)
		if (!streq(*url, ctl->tunnel->host))
			*array_add(known.hosts, known.n_hosts) =
				(struct host){ .label = xstrdup(*url),
					       .destination = xstrdup(*url) };
	remote_probe(&known);
	for (struct host *host = remote->hosts; host < remote->hosts + remote->n_hosts; host++)
		for (size_t i = 0; i < known.n_hosts && has_only_name(host); i++)
			if (streq(known.hosts[i].facts.machine, host->machine)) {
				free(host->destination);
				host->destination = xstrdup(known.hosts[i].destination);
			}
}

/* Only apt knows the version in a machine's sources, and it refuses a downgrade itself. */
static void check_version(struct remote *remote, struct host *host)
{
	_cleanup_(host_facts_clear) struct host_facts archived = { 0 };
	const struct dist_package *package = nullptr;

	if (remote->dist.directory)
		package = dist_package(&remote->dist, host, &host->failure);
	else if (remote->archive)
		host_facts_read(&archived, remote->archive->errors);
	upgrade_path_check_package(host->label, host->facts.version,
				   package ? package->version : archived.version, &host->failure);
}

static void preview(struct remote *remote, struct host *host)
{
	if (host->failure.code == FAILURE_UNREACHABLE && has_only_name(host)) {
		_cleanup_free_ char *hint = steal(host->failure.hint);

		host->failure.hint = xasprintf(
			"%s, or name every machine, this one as %s=USER@HOST", hint, host->label);
	}
	if (!failure_is_set(&host->failure))
		check_version(remote, host);
	if (failure_is_set(&host->failure) || remote->ctl->signalled)
		return;
	if (streq(host->facts.machine, host->machine))
		start_action(remote, host, "check", "preview");
	else
		failure_set(&host->failure, FAILURE_REFUSED,
			    "specify the machine as MACHINE=USER@HOST",
			    "cannot upgrade %s: ssh connected to a different machine", host->label);
}

/* A machine that is already up to date must also be healthy, because an earlier run may have failed
 * on it. */
static bool check_hosts(struct remote *remote)
{
	bool good = true;

	remote_probe(remote);
	for (size_t i = 0; i < remote->n_hosts; i++)
		preview(remote, &remote->hosts[i]);
	remote_wait(remote);
	for (size_t i = 0; i < remote->n_hosts && !remote->ctl->signalled; i++) {
		struct host *host = &remote->hosts[i];
		const struct health_target target = { .machine = host->machine };

		if (!failure_is_set(&host->failure) && !host->facts.changes &&
		    check_health(remote->ctl, &target, &host->failure) >= 0)
			host->result = "up to date";
		good &= !failure_is_set(&host->failure);
	}
	return good && !remote->ctl->signalled;
}

/* Prints the plan, and returns the number of machines that will be upgraded. */
static size_t print_plan(const struct remote *remote)
{
	FILE *to = remote->ctl->options.json ? stderr : stdout;
	size_t count = 0;

	for (size_t i = 0; i < remote->n_hosts; i++) {
		const struct host *host = &remote->hosts[i];
		_cleanup_free_ char *changes = strv_join(host->facts.changes, ", ");

		if (!host->facts.changes)
			continue;
		if (!count)
			terminal_line(to, "plan:");
		terminal_line(to, "%3zu. %s: %s", ++count, host->label, changes);
	}
	fflush(to);
	return count;
}

static int upgrade(struct remote *remote, char *const *words)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ const struct probed_machine **order = upgrade_order(remote->plan);
	_cleanup_free_ char *problem = quorum_problem(remote->plan), *own = survey_machine();
	int code;

	if (check_words(remote, words, &failure) < 0 ||
	    upgrade_path_check_cluster(remote->plan, &failure) < 0)
		return session_report(&failure);
	if (problem)
		return session_refuse(FAILURE_NO_QUORUM, "run `ployzctl quorum show`",
				      "cannot begin the upgrade: %s", problem);
	for (size_t i = 0; order[i]; i++)
		add_if_selected(remote, order[i], own, words);
	if (remote->options.nats_server && check_stores_are_last(remote, &failure) < 0)
		return session_report(&failure);
	find_destinations(remote);
	if (!check_hosts(remote) || !print_plan(remote))
		return remote_report(remote);
	if (remote->options.nats_server)
		warn_of_backups(remote);
	if (!process_confirm(remote->ctl->options.yes, "upgrade the machines", &code))
		return code;
	upgrade_hosts(remote);
	return remote_report(remote);
}

int verb_upgrade_run(struct ployzctl *ctl, const struct command *command)
{
	_cleanup_(remote_clear) struct remote remote = {
		.ctl = ctl, .options = *(const struct remote_options *)command->options
	};
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	char **machines = command->words[0] ? command->words : NULL;
	const int code = remote_open(&remote);

	if (code)
		return code;
	if (await_replicas(ctl, &remote.plan, &failure) < 0)
		return await_report(ctl, &failure);
	return upgrade(&remote, machines);
}
