/* `ployzctl machine drain` and `region set NAME draining`: mark machines, and move their slots and
 * volumes to other machines. */
#include "ployzctl/client/deploy/spares.h"
#include "ployzctl/client/gateway/gateway.h"
#include "ployzctl/cluster/machines/drain.h"

static const struct config_row drain_rows[] = {
	{ "all", CONFIG_BOOL, offsetof(struct drain_options, all), NULL, NULL,
	  "also move volumes, which pauses their services; exit with 1 if anything stays\n"
	  "Snapshots and standbys count, and so does a machine that does not list its "
	  "copies.",
	  0, 0 },
	OPTION_YES(" before moving volumes"),
	{ "no-move", CONFIG_BOOL, offsetof(struct drain_options, no_move), NULL, NULL,
	  "only set the mark\n"
	  "The next deploy of each namespace then moves the slots that have no volume.",
	  0, 0 },
	{ "rate", CONFIG_SIZE, offsetof(struct drain_options, rate), NULL, "R",
	  "bytes per second for copying a volume while its services run, such as 20M", 0, 0 },
	OPTION_WHY("recorded in the log"),
	OPTION_WAIT,
	CONFIG_END,
};
const struct verb_options options_drain = { drain_rows, sizeof(struct drain_options), NULL };

int drain_options_check(const struct drain_options *options)
{
	if (options->all && options->no_move)
		return session_refuse(FAILURE_INVALID, "leave out one of them",
				      "cannot drain: --all and --no-move contradict each other");
	return 0;
}

/* --- volumes */

/* Returns 0 or -EINTR. */
static int measure(struct drain_job *job)
{
	_cleanup_(moves_freep) struct moves *moves = NULL;
	const int r = moves_measure(job->drain->ctl, job->plan, NULL, CLAIM_ORDINARY, &moves,
				    &job->refusal);

	if (r < 0)
		return r == -EINTR ? r : 0;
	moves_print(moves, stderr);
	drain_job_approve(job);
	if (job->approved.count)
		drain_job_warn(job);
	return 0;
}

/* Plans and shows the moves of volumes, and sets job->approved. A namespace whose volumes cannot
 * move gets job->refusal. Returns the number of volumes, or -EINTR. */
static int show_volumes(struct drain *drain)
{
	int count = 0;

	drain->relocation.volumes = true;
	for (struct map_item *i = NULL; (i = map_next(&drain->jobs, i));) {
		struct drain_job *job = i->value;

		if (drain_has_volumes(job->first, drain->relocation.from))
			job->state = DRAIN_QUEUED;
	}
	if (drain_jobs_plan(drain) < 0)
		return -EINTR;
	for (struct map_item *i = NULL; (i = map_next(&drain->jobs, i));) {
		struct drain_job *job = i->value;

		failure_move(&job->refusal, &job->failure);
		if (job->plan && measure(job) < 0)
			return -EINTR;
		count += (int)job->approved.count;
	}
	return count;
}

/* Returns 0, or the exit code if nothing may move. */
static int approve_volumes(struct drain *drain, const char *subject, bool yes)
{
	int count = show_volumes(drain), code = EXIT_DONE;
	_cleanup_free_ char *what = xasprintf("move the volumes of %s", subject);
	_cleanup_free_ char *question =
		xasprintf("Move %d volume%s off %s, and pause the services that mount %s?", count,
			  count == 1 ? "" : "s", subject, count == 1 ? "it" : "them");

	if (count < 0)
		return EXIT_INTERRUPTED;
	session_ask(yes || !count, question, what, "the mark is set, and nothing has moved", &code);
	return code;
}

/* Volumes move one namespace at a time, so that the rate, the estimated pauses and the checks of
 * free space hold. A namespace whose other slots have just failed to move is left out: they would
 * fail again, after the pause. */
static int move_volumes(struct drain *drain)
{
	drain->relocation.volumes = true;
	for (struct map_item *i = NULL; (i = map_next(&drain->jobs, i));) {
		struct drain_job *job = i->value;

		if (!drain_has_volumes(job->first, drain->relocation.from))
			continue;
		if (!failure_is_set(&job->failure))
			failure_move(&job->failure, &job->refusal);
		if (failure_is_set(&job->failure))
			plan_free(steal(job->plan)); /* it would advise --all */
		else
			job->state = DRAIN_QUEUED;
	}
	return drain_jobs_move(drain, 1);
}

/* --- slots */

/* The slots without a volume have a deploy of their own, so that they do not depend on a copy. */
static int move_slots(struct drain *drain)
{
	drain->relocation.volumes = false;
	for (struct map_item *i = NULL; (i = map_next(&drain->jobs, i));) {
		struct drain_job *job = i->value;

		job->state = DRAIN_QUEUED;
	}
	return drain_jobs_move(drain, DRAIN_AT_ONCE);
}

/* Returns 0, or the exit code if the command ends without a report. */
static int move(struct drain *drain, const char *subject, const struct drain_options *options)
{
	int code = 0;

	if (options->all)
		code = approve_volumes(drain, subject, drain->ctl->options.yes);
	if (!code && (move_slots(drain) < 0 || (options->all && move_volumes(drain) < 0)))
		code = drain->ctl->signalled ? drain->ctl->exit_code : EXIT_UNKNOWN;
	return code;
}

/* --- after the mark */

static void print_kept(const struct drain *drain, const char *machine)
{
	for (struct map_item *i = NULL; (i = map_next(&drain->jobs, i));) {
		const struct drain_job *job = i->value;
		_cleanup_(volume_loss_clear) struct volume_loss loss = { 0 };
		_cleanup_free_ char *volumes = NULL;
		size_t count = head_instances_on(job->first, machine);

		volume_loss_add(&loss, job->first, machine);
		volumes = loss.binding ? volume_loss_text(&loss) : NULL;
		if (count)
			terminal_line(stdout,
				      "  the machine keeps %zu instance%s of namespace %s until a "
				      "deploy moves %s",
				      count, count == 1 ? "" : "s", i->key,
				      count == 1 ? "it" : "them");
		if (volumes)
			terminal_line(stdout,
				      "  no deploy moves %s, or a service that mounts %s; run `%s "
				      "--all`",
				      volumes, loss.volumes[1] ? "one" : "it", drain->command);
	}
}

static void warn_if_none_active(const struct keyring *keyring)
{
	for (struct map_item *i = NULL; (i = map_next(&keyring->members, i));)
		if (((const struct member *)i->value)->life_cycle == MACHINE_ACTIVE)
			return;
	terminal_line(stdout, "  no machine is active: deploys are refused until you run "
			      "`ployzctl machine activate MACHINE`");
}

static void name_stores(const struct drain *drain)
{
	fflush(stdout);
	for (char **id = drain->relocation.from; id && *id; id++) {
		const struct member *member = map_get(&drain->keyring.members, *id);

		if (member->seat)
			terminal_line(
				stderr,
				"warning: machine %s keeps its store until its removal; if another "
				"machine can take it, move it with `ployzctl quorum replace %s`",
				*id, *id);
	}
}

/* Finds the machines of `region`, unless it is NULL, and the namespaces that use the machines. */
static int find_work(struct drain *drain, const char *region, enum keyring_part part,
		     struct failure *failure)
{
	_cleanup_(drain_heads_clear) struct map heads = MAP_INIT;
	char ***from = &drain->relocation.from;
	int r = await_keyring(drain->ctl, part, &drain->keyring, failure);

	if (r >= 0)
		r = drain_heads_read(drain->ctl, &heads, failure);
	for (struct map_item *i = NULL; region && (i = map_next(&drain->keyring.members, i));)
		if (streq(((const struct member *)i->value)->region, region))
			strv_push(from, xstrdup(i->key));
	for (struct map_item *i = NULL; (i = map_next(&heads, i));)
		if (drain_has_slots(i->value, *from) || drain_has_volumes(i->value, *from))
			drain_job_add(drain, i->value);
	/* The report names a head that cannot be decoded. */
	return heads.count ? 0 : r;
}

static int run(struct drain *drain, const char *region, const char *subject,
	       const struct drain_options *options, json_t *document)
{
	struct ployzctl *ctl = drain->ctl;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	int unfinished = options->all ? EXIT_NO : EXIT_DONE, code = EXIT_DONE, stays;

	if (find_work(drain, region, options->no_move ? KEYRING_MACHINES : KEYRING_ALL, &failure) <
	    0) {
		if (!failure_is_set(&failure))
			return EXIT_INTERRUPTED;
		session_refuse((enum failure_code)failure.code, failure.hint,
			       "cannot find the slots of %s: %s", subject, failure.message);
		return unfinished;
	}
	if (!ctl->options.json && !region && options->no_move)
		print_kept(drain, drain->relocation.from[0]);
	if (!ctl->options.json && !region)
		warn_if_none_active(&drain->keyring);
	if (!ctl->options.json && !drain->relocation.from)
		terminal_line(
			stdout,
			"  the region has no machines; `ployzctl region ls` lists the regions");
	if (region)
		name_stores(drain);
	if (drain->relocation.from)
		confirm_leaving(ctl, drain->relocation.from);
	if (options->no_move || !drain->relocation.from)
		return EXIT_DONE;
	fflush(stdout);
	if (drain->jobs.count)
		code = move(drain, subject, options);
	if (code)
		return code;
	stays = drain_report(drain, subject, document);
	if (stays >= 0)
		spares_replace(ctl);
	if (!stays)
		return EXIT_DONE;
	return ctl->signalled ? EXIT_INTERRUPTED : unfinished;
}

/* Exactly one of `member` and `region` is set. */
static int after_mark(struct ployzctl *ctl, const char *name, const struct member *member,
		      const struct region *region, const struct drain_options *options)
{
	_cleanup_free_ char *subject = xasprintf("%s %s", member ? "machine" : "region", name);
	_cleanup_(drain_clear) struct drain drain = {
		.ctl = ctl,
		.verb = VERB_DRAIN,
		.why = ctl->options.why,
		.command = xasprintf("ployzctl %s %s%s%s", member ? "machine drain" : "region set",
				     name, member ? "" : " draining", options->all ? " --all" : ""),
		.relocation = { .slot = -1,
				.rate = (int64_t)MIN2(options->rate, (uint64_t)INT64_MAX) },
	};
	_cleanup_json_ json_t *document = member ? codec_encode(&member_schema, member)
						 : codec_encode(&region_schema, region);
	int code;

	if (member)
		strv_push(&drain.relocation.from, xstrdup(member->id));
	if (!ctl->options.json)
		terminal_line(stdout, "%s: draining", subject);
	code = run(&drain, member ? NULL : name, subject, options, document);
	if (ctl->options.json)
		session_json_value(steal(document));
	return code;
}

/* --- the verbs */

int drain_region(struct ployzctl *ctl, const struct region_set *request,
		 const struct drain_options *options)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(region_freep) struct region *region = NULL;

	if (await_answer(ctl, SUBJECT_REGION_SET, request, CHANGE_USEC, &region, &failure) < 0)
		return await_report(ctl, &failure);
	return after_mark(ctl, request->name, NULL, region, options);
}

int verb_machine_drain(struct ployzctl *ctl, const struct command *command)
{
	const struct drain_options *options = command->options;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(member_freep) struct member *member = NULL;
	struct machine_state request = { .life_cycle = MACHINE_DRAINING };
	int code = machine_argument(command->words[0]);

	if (!code)
		code = drain_options_check(options);
	if (!code)
		code = session_open(ctl);
	if (code)
		return code;
	request.machine = command->words[0];
	request.why = ctl->options.why;
	if (await_answer(ctl, SUBJECT_MACHINE_STATE, &request, CHANGE_USEC, &member, &failure) < 0)
		return await_report(ctl, &failure);
	return after_mark(ctl, member_name(member), member, NULL, options);
}
