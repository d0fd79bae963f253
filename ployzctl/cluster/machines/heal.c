/* `ployzctl heal`: replaces the replicas of machines that have been unreachable for some time, or
 * have announced a shutdown. For machines that are back, it finishes the clean-ups and starts the
 * global services. It also makes the missing second copies of images. */
#include "lib/store/yield.h"
#include "ployzctl/client/deploy/spares.h"
#include "ployzctl/client/diagnosis/diagnosis.h"
#include "ployzctl/client/diagnosis/witnesses.h"
#include "ployzctl/cluster/machines/drain.h"

#define SCHEDULES_USEC (2 * 1000000ULL) /* a shutdown waits this long for a silent store */

struct heal_options {
	uint64_t unreachable_for;
	bool await_schedule;
};
static const struct config_row rows[] = {
	{ "unreachable-for", CONFIG_DURATION, offsetof(struct heal_options, unreachable_for), "1m",
	  "DURATION", "how long a machine must have been unreachable", 0, 0 },
	{ "await-schedule", CONFIG_BOOL, offsetof(struct heal_options, await_schedule), NULL, NULL,
	  "in a shutdown: only wait until a schedule has moved this machine's replicas\n"
	  "The command returns at once unless a schedule runs `heal` with `--on-outage`.",
	  0, 0 },
	OPTION_DRY_RUN("show what would be replaced, and change nothing"),
	OPTION_DEPLOY_WHY,
	OPTION_WAIT,
	OPTION_VERBOSE("print the progress of each deploy"),
	CONFIG_END,
};
const struct verb_options options_heal = { rows, sizeof(struct heal_options), NULL };

struct heal {
	struct ployzctl *ctl;
	uint64_t limit_usec;
	bool leaves;	    /* --await-schedule: the session's machine counts as shutting down */
	struct drain drain; /* `relocation.from`: those that have reached the limit or shut down */
	struct drain globals; /* starts the missing instances of global services */
	struct map heads;
	char **up, **down; /* the members, as the session's machine finds them */
	char **unreached;  /* those of `down` that no member is known to reach */
	char **unknown;	   /* those of `unreached` that are not lost */
	char **notes;	   /* one line for each machine that is down or shuts down */
	char **copied;	   /* the services whose image has got another copy */
	bool postponed;	   /* a namespace waits for its lease */
};

static void forget_observation(struct heal *heal)
{
	strv_free(steal(heal->up));
	strv_free(steal(heal->down));
	strv_free(steal(heal->unreached));
	strv_free(steal(heal->unknown));
	strv_free(steal(heal->notes));
	strv_free(steal(heal->drain.relocation.from));
	strv_free(steal(heal->drain.relocation.finished));
	heal->drain.relocation.shutdown = false;
	drain_heads_clear(&heal->heads);
	heal->postponed = false;
}

static void heal_clear(struct heal *heal)
{
	forget_observation(heal);
	drain_clear(&heal->drain);
	drain_clear(&heal->globals);
	strv_free(heal->copied);
}

/* --- the observation */

static void judge(struct heal *heal, const struct witnesses *witnesses, const char *machine)
{
	_cleanup_free_ char *limit = duration_human(heal->limit_usec);
	_cleanup_(liveness_clear) struct liveness liveness = liveness_judge(witnesses, machine);
	char *note = NULL;

	if (liveness.state != LIVENESS_ALIVE)
		strv_push(&heal->unreached, xstrdup(machine));
	if (liveness.state == LIVENESS_UNKNOWN)
		strv_push(&heal->unknown, xstrdup(machine));
	if (liveness.state != LIVENESS_LOST) {
		note = xasprintf("machine %s is unreachable from here, but may still run: %s; run "
				 "`ployzctl doctor`",
				 machine, liveness.reason);
	} else if ((uint64_t)liveness.silent_usec >= heal->limit_usec) {
		strv_push(&heal->drain.relocation.from, xstrdup(machine));
		note = xasprintf("machine %s has been unreachable for at least %s", machine, limit);
	} else {
		note = xasprintf("machine %s has been unreachable for less than %s; to replace its "
				 "replicas now, run `ployzctl heal --unreachable-for 0s`",
				 machine, limit);
	}
	strv_push(&heal->notes, note);
}

/* Adds all machines that shut down, also those without replicas, so that none becomes a target. */
static void find_stopping(struct heal *heal, const struct snapshot *snapshot)
{
	struct relocation *relocation = &heal->drain.relocation;

	for (char **machine = heal->up; *machine; machine++) {
		const struct machine_facts *facts = snapshot_machine_facts(snapshot, *machine);

		if (!(reboot_is_recent(facts, time_now_usec()) && facts->stopping) &&
		    !(heal->leaves && streq(*machine, heal->ctl->machine)))
			continue;
		relocation->shutdown = true;
		strv_push(&relocation->from, xstrdup(*machine));
		strv_push(&heal->notes, xasprintf("machine %s is shutting down", *machine));
	}
}

/* A cluster in which the session's machine reaches all others needs no witnesses. */
static int observe(struct heal *heal, struct failure *failure)
{
	struct ployzctl *ctl = heal->ctl;
	const struct peers_request request = { 0 };
	_cleanup_(peer_list_freep) struct peer_list *own = NULL;
	_cleanup_(snapshot_freep) struct snapshot *snapshot = NULL;
	_cleanup_(witnesses_clear) struct witnesses witnesses = { .self = NULL };
	int r = await_answer(ctl, SUBJECT_PEERS, &request, REQUEST_USEC, &own, failure);

	if (r < 0)
		return r;
	for (size_t i = 0; i < own->n_peers; i++)
		strv_push(own->peers[i].reachable ? &heal->up : &heal->down,
			  xstrdup(own->peers[i].machine));
	strv_push(&heal->up, xstrdup(ctl->machine));
	r = snapshot_read(ctl, &snapshot, failure);
	if (r < 0)
		return r;
	find_stopping(heal, snapshot);
	if (heal->down) {
		witnesses_begin(&witnesses, ctl->machine, snapshot);
		witnesses_take(&witnesses, ctl->machine, own);
		r = witnesses_ask(ctl, &witnesses);
	}
	for (char **machine = heal->down; r == 0 && machine && *machine; machine++)
		judge(heal, &witnesses, *machine);
	heal->drain.relocation.finished = snapshot_finished(snapshot, heal->drain.relocation.from);
	return r;
}

static bool has_slots(const struct heal *heal, char *const *machines)
{
	for (struct map_item *i = NULL; (i = map_next(&heal->heads, i));)
		if (drain_has_slots(i->value, machines))
			return true;
	return false;
}

static int check_share(const struct heal *heal)
{
	const size_t all = strv_count(heal->up) + strv_count(heal->down);
	const size_t unreached = strv_count(heal->unreached);

	if (liveness_may_heal(unreached, all))
		return 0;
	return session_refuse(FAILURE_REFUSED,
			      "check the network with `ployzctl machine rtt`; if a machine is off, "
			      "run `ployzctl machine drain MACHINE`",
			      "cannot heal the cluster: %zu of its %zu machines are unreachable, "
			      "which is more than a third",
			      unreached, all);
}

/* --- replicas */

/* Whether the job must wait for another change. A scheduled heal also leaves a free lease alone
 * while the command that has held it may need it for a further deploy. */
static bool must_wait(struct ployzctl *ctl, struct drain_job *job, const struct head *head)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(lease_view_freep) struct lease_view *view = NULL;

	if (head->open && head->open->yields)
		return false;
	if (waiting_postpones(ctl, &job->waiting, head->ns)) {
		job->displaced = true;
		return true;
	}
	if (!job->drain->relocation.yields || waiting_is_over(ctl, &job->waiting) ||
	    !(job->displaced || operation_has(head->verb, TRAIT_LEAVES_LOST)) ||
	    await_answer(ctl, SUBJECT_LEASE_SHOW, &(struct lease_ref){ .ns = head->ns },
			 REQUEST_USEC, &view, &failure) < 0)
		return false;
	return (uint64_t)view->quiet_ms < YIELD_PAUSE_USEC / 1000;
}

/* Returns 0, or an exit code after printing an error. */
static int replace(struct heal *heal)
{
	struct ployzctl *ctl = heal->ctl;
	struct drain *drain = &heal->drain;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const bool first = !drain->jobs.count;
	int code, r;

	for (struct map_item *i = NULL; (i = map_next(&heal->heads, i));)
		if (!map_get(&drain->jobs, i->key) &&
		    drain_has_slots(i->value, drain->relocation.from))
			drain_job_add(drain, i->value);
	if (!drain->jobs.count)
		return has_slots(heal, heal->unknown) ? check_share(heal) : 0;
	code = check_share(heal);
	if (code)
		return code;
	if (first && await_keyring(ctl, KEYRING_ALL, &drain->keyring, &failure) < 0)
		return await_report(ctl, &failure);
	for (struct map_item *i = NULL; (i = map_next(&drain->jobs, i));) {
		struct drain_job *job = i->value;
		const struct head *head = map_get(&heal->heads, i->key);

		if (!ctl->options.dry_run && head &&
		    drain_has_slots(head, drain->relocation.from) && must_wait(ctl, job, head))
			heal->postponed = true;
		else if (job->exit_code != EXIT_FAILED) /* the next `heal` tries again */
			job->state = DRAIN_QUEUED;
	}
	r = ctl->options.dry_run ? drain_jobs_plan(drain) : drain_jobs_move(drain, DRAIN_AT_ONCE);
	if (r < 0)
		return ctl->signalled ? ctl->exit_code : EXIT_UNKNOWN;
	for (struct map_item *i = NULL;
	     drain->relocation.yields && (i = map_next(&drain->jobs, i));) {
		const struct drain_job *job = i->value;

		heal->postponed |=
			job->exit_code == EXIT_LEASE_HELD && !waiting_is_over(ctl, &job->waiting);
	}
	return 0;
}

/* A machine may return or fail during a wait for a lease, so each round observes again. */
static int run_round(struct heal *heal, struct failure *undecodable)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	forget_observation(heal);
	failure_clear(undecodable);
	if (observe(heal, &failure) < 0)
		return await_report(heal->ctl, &failure);
	if (drain_heads_read(heal->ctl, &heal->heads, undecodable) < 0 && !heal->heads.count)
		return await_report(heal->ctl, undecodable);
	return replace(heal);
}

/* Whether the slot stays although heal replaces the replicas of such a service. */
static bool is_unhealed(const struct drain_job *job, const struct plan_slot *slot)
{
	const struct service *service = manifest_service(job->release->manifest, slot->service);

	return slot->stays && service &&
	       strv_contains(job->drain->relocation.from, slot->machine) &&
	       !strv_contains(job->drain->relocation.finished, slot->instance) &&
	       readiness_is_healable(service);
}

/* The old instances cannot be removed until their machine is back, so that is no failure. */
static int exit_code(const struct drain_job *job)
{
	if (drain_job_is_foreign(job))
		return EXIT_DONE;
	if (job->exit_code && job->exit_code != EXIT_CLEANUP_PENDING)
		return job->exit_code;
	for (size_t i = 0; job->plan && i < job->plan->n_slots; i++)
		if (is_unhealed(job, &job->plan->slots[i]))
			return EXIT_NO;
	return job->restart_failed ? EXIT_NO : EXIT_DONE;
}

/* --- clean-ups */

/* Whether a sweep can finish the clean-up now; any other would only add entries to the log. leased
 * needs every machine if the record may not list all instances. */
static bool is_sweepable(const struct heal *heal, const struct deploy *record)
{
	const struct agent_list request = { .command.ns = record->ns };
	_cleanup_(strv_freep) char **machines = NULL;
	_cleanup_(answers_clear) struct answers answers = { 0 };

	if (record->phase != DEPLOY_CLEANUP_PENDING ||
	    (heal->down && (record->supersedes || !record->n_left)))
		return false;
	for (size_t i = 0; i < record->n_left; i++) {
		if (strv_contains(heal->down, record->left[i].machine))
			return false;
		if (strv_contains(heal->up, record->left[i].machine))
			strv_push_unique(&machines, xstrdup(record->left[i].machine));
	}
	if (await_machines(heal->ctl, SUBJECT_AGENT_LIST, machines, &request, WITNESS_USEC,
			   &answers) < 0)
		return false;
	for (size_t i = 0; i < answers.count; i++) {
		const struct agent_listed *listed = answers.items[i].value;

		if (!listed || !listed->engine)
			return false;
	}
	return true;
}

/* A commit takes over the clean-ups before it, so only its own record is read. An open deploy
 * cleans up by itself. Returns the exit code. */
static int clean_up(struct heal *heal, const struct head *head, json_t *swept)
{
	struct ployzctl *ctl = heal->ctl;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(deploy_freep) struct deploy *record = NULL;
	_cleanup_free_ char *subject = NULL;
	const struct drain_job *job = map_get(&heal->drain.jobs, head->ns);
	int code = EXIT_DONE;

	if (!head->deploy || head->open || (job && job->pending))
		return EXIT_DONE;
	subject = subject_make(SUBJECT_DEPLOY_STATUS, head->ns, head->deploy);
	if (await_entry(ctl, STREAM_STATUS, subject, 0, &deploy_schema, &record, &failure) < 0)
		return await_report(ctl, &failure);
	if (!record || !is_sweepable(heal, record))
		return EXIT_DONE;
	if (!ctl->options.dry_run)
		code = sweep_run(ctl, head->ns, true);
	else if (!ctl->options.json)
		terminal_line(stdout, "%s: finish the clean-up of deploy %s", head->ns,
			      head->deploy);
	if (!code)
		json_array_append_new(swept, json_string(head->ns));
	return code;
}

/* --- global services */

/* Queues the namespaces with a global service that a reachable machine lacks. Returns 0, or an exit
 * code after printing an error. */
static int find_incomplete(const struct workload *workload, struct drain *drain)
{
	struct ployzctl *ctl = workload->ctl;
	const struct snapshot *snapshot = workload->snapshot;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	for (size_t i = 0; i < snapshot->n_heads; i++)
		if (readiness_lacks_global(workload, snapshot->heads[i].head))
			drain_job_add(drain, snapshot->heads[i].head)->state = DRAIN_QUEUED;
	if (drain->jobs.count && await_keyring(ctl, KEYRING_ALL, &drain->keyring, &failure) < 0)
		return await_report(ctl, &failure);
	return 0;
}

static bool skips_machine(const struct plan *plan)
{
	for (size_t i = 0; i < plan->n_warning_details; i++)
		if (warning_is(&plan->warning_details[i], WARNING_SERVICE_SKIPS_MACHINE))
			return true;
	return false;
}

/* Adds the namespace to `completed` if it has got instances. Returns the exit code. */
static int report_completion(const struct drain_job *job, json_t *completed)
{
	const struct ployzctl *ctl = job->drain->ctl;

	/* The schedule's next run starts the instances for which this one has yielded. */
	if (drain_job_is_foreign(job) || job->displaced)
		return EXIT_DONE;
	if (failure_is_set(&job->failure))
		return session_report(&job->failure);
	if (!job->plan)
		return EXIT_DONE;
	if (!job->plan->changes) {
		drain_job_warn(job);
		terminal_line(stderr, "%s: no missing instance of a global service can start",
			      job->first->ns);
		return EXIT_NO;
	}
	if (ctl->options.dry_run && !ctl->options.json)
		drain_job_print(job, stdout);
	json_array_append_new(completed, json_string(job->first->ns));
	if (exit_code(job))
		return exit_code(job);
	return skips_machine(job->plan) ? EXIT_NO : EXIT_DONE;
}

/* These deploys are separate, so that their failure keeps no replica from being replaced. Returns
 * the exit code. */
static int complete_globals(struct heal *heal, const struct workload *workload, json_t *completed)
{
	struct ployzctl *ctl = heal->ctl;
	struct drain *drain = &heal->globals;
	int code = find_incomplete(workload, drain);

	if (code)
		return code;
	if ((ctl->options.dry_run ? drain_jobs_plan(drain) : drain_jobs_move(drain, 1)) < 0)
		return ctl->signalled ? ctl->exit_code : EXIT_UNKNOWN;
	for (struct map_item *i = NULL; (i = map_next(&drain->jobs, i));) {
		const int result = report_completion(i->value, completed);

		code = code ?: result;
	}
	return code;
}

/* --- the verb */

/* Adds the global instances and the copies of images that the manifests need. Returns the exit
 * code. */
static int complete(struct heal *heal, json_t *completed)
{
	struct ployzctl *ctl = heal->ctl;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(snapshot_freep) struct snapshot *snapshot = NULL;
	_cleanup_(workload_clear) struct workload workload = { .ctl = ctl,
							       .wait_usec = REQUEST_USEC };
	int code;

	if (snapshot_read(ctl, &snapshot, &failure) < 0)
		return await_report(ctl, &failure);
	workload.snapshot = snapshot;
	workload_assume(&workload, heal->up);
	if (workload_read_manifests(&workload) < 0)
		return await_report(ctl, NULL);
	for (size_t i = 0; i < workload.unread.n_problems; i++)
		session_refuse(FAILURE_NOT_READY, workload.unread.problems[i].next, "%s",
			       workload.unread.problems[i].what);
	code = complete_globals(heal, &workload, completed);
	if (!ctl->ended) {
		const int result = spares_make(&workload, &heal->copied);

		code = code ?: result;
	}
	return !code && workload.unread.n_problems ? EXIT_NO : code;
}

/* Returns the first exit code that is not 0. */
static int conclude(struct heal *heal)
{
	struct ployzctl *ctl = heal->ctl;
	struct drain *drain = &heal->drain;
	_cleanup_json_ json_t *document =
		json_pack("{s:[], s:[], s:[], s:[], s:[], s:[]}", "unreachable", "moved", "stays",
			  "cleanup_pending", "swept", "completed");
	json_t *swept = json_object_get(document, "swept");
	int code = EXIT_DONE;

	for (char **note = heal->notes; note && *note; note++)
		terminal_line(ctl->options.json ? stderr : stdout, "%s", *note);
	for (char **machine = drain->relocation.from; machine && *machine; machine++)
		if (strv_contains(heal->down, *machine))
			json_array_append_new(json_object_get(document, "unreachable"),
					      json_string(*machine));
	if (ctl->options.dry_run)
		drain_show_plans(drain, document);
	if (drain->jobs.count &&
	    drain_report(drain, ctl->options.dry_run ? "dry run" : "heal", document) < 0)
		code = EXIT_NO;
	for (struct map_item *i = NULL; !code && (i = map_next(&drain->jobs, i));)
		code = exit_code(i->value);
	if (!code && has_slots(heal, heal->unknown))
		code = EXIT_NO;
	for (struct map_item *i = NULL; !ctl->ended && (i = map_next(&heal->heads, i));) {
		const int result = clean_up(heal, i->value, swept);

		code = code ?: result;
	}
	/* A machine that shuts down gets no global instance and no image. */
	if (!ctl->ended && !drain->relocation.shutdown) {
		const int result = complete(heal, json_object_get(document, "completed"));

		code = code ?: result;
	}
	if (ctl->ended)
		return ctl->exit_code;
	if (heal->copied)
		json_object_set_new(document, "copied", json_strv(heal->copied));
	if (ctl->options.json)
		session_json_value(steal(document));
	else if (!code && !drain->jobs.count && !heal->globals.jobs.count &&
		 !json_array_size(swept) && !heal->copied)
		terminal_line(stdout, "nothing to heal");
	return code;
}

/* --- the wait in a shutdown */

static void take_schedule(const struct stream_entry *entry, void *timetable)
{
	timetable_take(timetable, entry);
}

static bool has_healer(struct ployzctl *ctl)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(snapshot_freep) struct snapshot *snapshot = NULL;
	_cleanup_(timetable_clear) struct timetable timetable = { .rows = MAP_INIT };
	const struct snapshot_tap tap = { .take = take_schedule,
					  .target = &timetable,
					  .quiet = true };

	snapshot_read_tapped(ctl, SCHEDULES_USEC, &tap, &snapshot, &failure);
	for (struct map_item *i = NULL; (i = map_next(&timetable.rows, i));)
		if (timetable_heals_at_shutdown(i->value))
			return true;
	return false;
}

static bool moves_from(const struct drain *drain, const char *machine)
{
	for (struct map_item *i = NULL; (i = map_next(&drain->jobs, i));) {
		const struct plan *plan = ((const struct drain_job *)i->value)->plan;

		for (size_t j = 0; plan && j < plan->n_slots; j++)
			if (streq(plan->slots[j].from, machine))
				return true;
	}
	return false;
}

/* Repeats a dry run until that would move nothing from the session's machine. */
static int await_schedule(struct heal *heal, struct failure *undecodable)
{
	struct ployzctl *ctl = heal->ctl;

	if (!has_healer(ctl))
		return EXIT_DONE;
	ctl->options.dry_run = heal->leaves = true;
	do {
		const int code = run_round(heal, undecodable);

		if (code || !moves_from(&heal->drain, ctl->machine))
			return code;
	} while (await_pause(ctl, WAITING_POLL_USEC) == 0);
	return await_report(ctl, NULL);
}

int verb_heal(struct ployzctl *ctl, const struct command *command)
{
	const struct heal_options *options = command->options;
	_cleanup_(failure_clear) struct failure undecodable = FAILURE_INIT;
	_cleanup_free_ char *limit = duration_format(options->unreachable_for);
	_cleanup_(heal_clear) struct heal heal = {
		.ctl = ctl,
		.limit_usec = options->unreachable_for,
		.drain = { .ctl = ctl,
			   .verb = VERB_HEAL,
			   .why = ctl->options.why,
			   .command = xasprintf("ployzctl heal --unreachable-for %s", limit),
			   .relocation = { .slot = -1, .heal = true, .yields = ctl->schedule } },
		.globals = { .ctl = ctl,
			     .verb = VERB_HEAL,
			     .why = ctl->options.why,
			     .command = xstrdup("ployzctl heal"),
			     .relocation = { .slot = -1,
					     .heal = true,
					     .spread = true,
					     .yields = ctl->schedule } },
	};
	int code = session_open(ctl);

	if (code || options->await_schedule)
		return code ?: await_schedule(&heal, &undecodable);
	code = run_round(&heal, &undecodable);
	while (!code && heal.postponed)
		code = await_pause(ctl, POLL_USEC) < 0 ? await_report(ctl, NULL)
						       : run_round(&heal, &undecodable);
	if (!code)
		code = conclude(&heal);
	return !code && failure_is_set(&undecodable) ? session_report(&undecodable) : code;
}
