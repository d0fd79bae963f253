/* `ployzctl logs`: checks the options, and finds the services whose output is shown. */
#include <unistd.h>

#include "ployzctl/client/compose/shorthand.h"
#include "ployzctl/report/inspect/logs.h"
#include "ployzctl/report/inspect/past.h"

#define TAIL_MAX 1000000

static const struct config_row logs_rows[] = {
	{ "follow", CONFIG_BOOL, offsetof(struct logs_options, follow), NULL, NULL,
	  "print new lines as they arrive (-f)\n"
	  "Instances that start later are included. An interrupt ends the command with 0.",
	  0, 0 },
	{ "since", CONFIG_STRING, offsetof(struct logs_options, since), NULL, "WHEN",
	  "show only lines newer than WHEN, a duration or a time such as 10m, 2d or "
	  "2026-01-31T14:30\n"
	  "WHEN may also be a time of today, such as 14:30, or a date. A time is local unless it "
	  "ends in Z or an offset. A time in the future is refused.",
	  0, 0 },
	{ "until", CONFIG_STRING, offsetof(struct logs_options, until), NULL, "WHEN",
	  "show only lines older than WHEN\n"
	  "A time includes its whole second.",
	  0, 0 },
	{ "grep", CONFIG_STRV, offsetof(struct logs_options, grep), NULL, "TEXT",
	  "show only lines that contain TEXT, which is not a pattern; repeat it for alternatives\n"
	  "Case matters. At most 16 texts may be given.",
	  0, 0 },
	{ "tail", CONFIG_STRING, offsetof(struct logs_options, tail), "all", "N",
	  "show only the last N lines of each replica (-n)\n"
	  "The count covers all instances that the slot has had.",
	  0, 0 },
	{ "timestamps", CONFIG_BOOL, offsetof(struct logs_options, timestamps), NULL, NULL,
	  "begin each line with the time at which it was written (-t)\n"
	  "The time is in UTC.",
	  0, 0 },
	{ "raw", CONFIG_BOOL, offsetof(struct logs_options, raw), NULL, NULL,
	  "print the output unescaped, even on a terminal\n"
	  "A container can then send escape sequences to the terminal.",
	  0, 0 },
	{ "previous", CONFIG_BOOL, offsetof(struct logs_options, previous), NULL, NULL,
	  "show only the instances that were last replaced (-p)", 0, 0 },
	{ "deploy", CONFIG_STRING, offsetof(struct logs_options, deploy), NULL, "ID",
	  "show only the containers that this failed deploy removed\n"
	  "That includes a failed `pre_deploy` command. No TARGET is needed.",
	  0, 0 },
	{ "gateway", CONFIG_BOOL, offsetof(struct logs_options, gateway), NULL, NULL,
	  "show the recent failed requests of all gateways instead\n"
	  "Slow requests are included. The option takes one TARGET, and --tail counts the "
	  "requests of all gateways together. The gateways keep them in memory; see routed(8).",
	  0, 0 },
	CONFIG_END,
};
static const struct short_option shorts[] = {
	{ 'f', "follow" }, { 'n', "tail" }, { 'p', "previous" }, { 't', "timestamps" }, { 0, NULL }
};
const struct verb_options options_logs = { logs_rows, sizeof(struct logs_options), shorts };

struct logs {
	struct logs_query query;
	char **names;	      /* targets as given on the command line */
	char *project;	      /* the namespace that is shown without `names`, or NULL */
	struct targets known; /* services that have or had instances */
	struct targets targets;
	struct replaced replaced; /* read only for --previous, or for a service that was removed */
	struct records records;	  /* read only if the output of a failed deploy is wanted */
};

static int refuse_previous(const struct target *target, const char *why)
{
	return session_refuse(FAILURE_NOT_FOUND,
			      "omit --previous for the current instances, including their restarts",
			      "cannot show the previous output of %s%s%s: %s", target->ns,
			      target->name ? "/" : "", target->name ? target->name : "", why);
}

/* Collects the committed services and the services that have uncommitted instances. */
static void gather_known(const struct snapshot *snapshot, struct targets *known)
{
	for (size_t i = 0; i < snapshot->n_heads; i++) {
		const struct head *head = snapshot->heads[i].head;

		for (size_t j = 0; j < head->n_services; j++)
			targets_add(known, head->ns, head->services[j].name);
	}
	for (size_t i = 0; i < snapshot->n_instances; i++)
		for (size_t j = 0; j < snapshot->instances[i].list->n_instances; j++) {
			const struct instance *instance =
				&snapshot->instances[i].list->instances[j];

			if (instance->state != INSTANCE_GONE)
				targets_add(known, instance->ns, instance->service);
		}
}

/* Adds an output for each target that does not have one yet. `deploy` is borrowed. */
static void add_outputs(struct logs *logs, const char *deploy)
{
	while (logs->query.n_outputs < logs->targets.count) {
		const struct target *target = &logs->targets.items[logs->query.n_outputs];

		logs->query.namespaces |= !streq(target->ns, logs->targets.items[0].ns);
		*array_add(logs->query.outputs, logs->query.n_outputs) =
			(struct logs_output){ .target = *target, .deploy = deploy };
	}
}

static void gather_aborted(const struct deploy *record, struct targets *known)
{
	for (char **service = record->aborted; service && *service; service++)
		targets_add(known, record->ns, *service);
}

/* Returns the last deploy that failed after starting the target, or NULL. */
static const char *last_aborted(const struct records *records, const struct target *target)
{
	const char *deploy = NULL;

	for (size_t i = 0; i < records->count; i++) {
		const struct deploy *record = records->items[i];

		if (record->aborted && streq(record->ns, target->ns) &&
		    (!target->name || strv_contains(record->aborted, target->name)))
			deploy = record->deploy;
	}
	return deploy;
}

/* Prefers the service of the current directory's project to those of other namespaces. */
static int find_target(const struct targets *known, const char *name, struct targets *to,
		       struct failure *failure)
{
	_cleanup_free_ char *whole = shorthand_service(name);

	if (whole && targets_find(known, whole, to, NULL) == 0)
		return 0;
	return targets_find(known, name, to, failure);
}

static int choose_aborted(struct logs *logs, const struct records *records, const char *name,
			  struct failure *failure)
{
	_cleanup_(targets_clear) struct targets known = { NULL, 0 };
	const char *deploy;
	int r;

	/* None of the running services matches, but include them so that the error message can
	 * suggest a similar name. */
	for (size_t i = 0; i < logs->known.count; i++)
		targets_add(&known, logs->known.items[i].ns, logs->known.items[i].name);
	for (size_t i = 0; i < records->count; i++)
		gather_aborted(records->items[i], &known);
	r = find_target(&known, name, &logs->targets, failure);
	if (r < 0 || logs->query.n_outputs == logs->targets.count)
		return r;
	if (logs_is_search(&logs->query.options)) {
		add_outputs(logs, NULL);
		return 0;
	}
	deploy = last_aborted(records, &logs->targets.items[logs->query.n_outputs]);
	terminal_line(stderr,
		      "ployzctl: %s has no instances; showing the output of failed deploy %s", name,
		      deploy);
	add_outputs(logs, deploy);
	return 0;
}

/* Resolves the requested names to targets. A name that has no instances is looked up among the
 * failed deploys in `records`, which may be NULL. */
static int choose(struct logs *logs, const struct records *records, struct failure *failure)
{
	int r = 0;

	if (logs->project) {
		targets_add(&logs->targets, logs->project, NULL);
		add_outputs(logs, NULL);
	}
	for (char **name = logs->names; name && *name && r >= 0; name++) {
		r = find_target(&logs->known, *name, &logs->targets, failure);
		add_outputs(logs, logs->query.options.deploy);
		if (r < 0 && failure->code == FAILURE_NOT_FOUND && records)
			r = choose_aborted(logs, records, *name, failure);
	}
	return r;
}

static int choose_of_deploy(struct logs *logs, const struct records *records,
			    struct failure *failure)
{
	if (!records->count)
		return failure_set(failure, FAILURE_NOT_FOUND, "run `ployzctl deploy ls`",
				   "cannot show the output of deploy %s: there is no record of it",
				   logs->query.options.deploy);
	if (logs->names) {
		gather_aborted(records->items[0], &logs->known);
		return choose(logs, NULL, failure);
	}
	targets_add(&logs->targets, records->items[0]->ns, NULL);
	add_outputs(logs, logs->query.options.deploy);
	return 0;
}

/* Adds the services that had instances. Returns 0, or an exit code after printing an error. */
static int gather_replaced(struct logs *logs)
{
	uint64_t sequence = 0;
	const int code = past_read(logs->query.ctl, &sequence, past_note_replaced, &logs->replaced);

	for (struct map_item *i = NULL; (i = map_next(&logs->replaced.services, i));) {
		_cleanup_(strv_freep) char **names = strv_split(i->key, "/");

		targets_add(&logs->known, names[0], names[1]);
	}
	return code;
}

/* The functions from here on return 0, or an exit code after printing an error. */

static int find_previous(struct logs *logs)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const int code = gather_replaced(logs);

	if (code)
		return code;
	if (choose(logs, NULL, &failure) < 0)
		return session_report(&failure);
	for (size_t i = 0; i < logs->query.n_outputs; i++) {
		struct logs_output *output = &logs->query.outputs[i];

		output->replaced =
			past_replaced(&logs->replaced, output->target.ns, output->target.name);
		if (!output->replaced)
			return refuse_previous(&output->target,
					       "its history has no replaced instance");
	}
	return 0;
}

/* Earlier heads and deploy records need the store, so they are read only for an unknown name. */
static int find_named(struct logs *logs)
{
	struct ployzctl *ctl = logs->query.ctl;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	int code = 0;

	if (choose(logs, NULL, &failure) >= 0)
		return 0;
	if (failure.code != FAILURE_NOT_FOUND)
		return session_report(&failure);
	failure_clear(&failure);
	code = gather_replaced(logs);
	if (code)
		return code;
	if ((!logs->query.options.gateway &&
	     records_read(ctl, NULL, NULL, &logs->records, &failure) < 0) ||
	    choose(logs, &logs->records, &failure) < 0)
		return await_report(ctl, &failure);
	return 0;
}

static int find_outputs(struct logs *logs)
{
	struct logs_query *query = &logs->query;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (snapshot_read(query->ctl, &query->snapshot, &failure) < 0)
		return await_report(query->ctl, &failure);
	if (logs->project && !snapshot_head(query->snapshot, logs->project))
		return namespace_report_missing(query->snapshot, logs->project);
	if (!query->options.deploy) {
		gather_known(query->snapshot, &logs->known);
		return query->options.previous ? find_previous(logs) : find_named(logs);
	}
	if (records_read(query->ctl, NULL, query->options.deploy, &logs->records, &failure) < 0 ||
	    choose_of_deploy(logs, &logs->records, &failure) < 0)
		return await_report(query->ctl, &failure);
	return 0;
}

/* A replica that no longer exists may have left output, so it is looked up only without any. */
static int check_replica(const struct snapshot *snapshot, const struct logs_output *output,
			 struct failure *failure)
{
	const struct snapshot_head *at = snapshot_head(snapshot, output->target.ns);

	if (output->printed || !target_has_slot(&output->target))
		return 0;
	if (strv_contains(snapshot->undecodable, output->target.ns))
		return namespace_undecodable(output->target.ns, failure);
	return target_check(&output->target, at ? at->head : NULL, failure);
}

/* Called only if every machine has answered, because any of them may have the output. */
static int explain_absence(const struct logs_query *query)
{
	for (size_t i = 0; i < query->n_outputs; i++) {
		const struct logs_output *output = &query->outputs[i];
		_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

		if (check_replica(query->snapshot, output, &failure) < 0)
			return session_report(&failure);
		if (output->deploy && !output->instances)
			return session_refuse(
				FAILURE_NOT_FOUND, NULL,
				"cannot show the output of deploy %s: its containers wrote "
				"nothing, or no machine kept their output",
				output->deploy);
		if (output->replaced && !output->instances)
			return refuse_previous(&output->target,
					       "the replaced instances wrote nothing, or no "
					       "machine kept their output");
	}
	for (char **text = query->options.grep; !query->printed && text && *text; text++)
		if (strpbrk(*text, "|*^$[\\"))
			terminal_verbatim(stderr,
					  "ployzctl: no line contains '%s'; --grep takes text and "
					  "not a pattern, and may be repeated",
					  *text);
	return 0;
}

static int check_arguments(struct logs *logs)
{
	const struct logs_options *options = &logs->query.options;
	const bool timed = options->follow || options->since || options->until;

	if (options->gateway && (options->deploy || options->previous || options->raw))
		return session_refuse(FAILURE_INVALID, "omit them",
				      "cannot use --deploy, --previous or --raw with --gateway: "
				      "they apply to the output of containers");
	if (options->gateway && !logs->project && strv_count(logs->names) != 1)
		return session_refuse(FAILURE_INVALID, "name one namespace or service",
				      "cannot run `logs --gateway`: it needs exactly one TARGET");
	if (!options->deploy && !logs->names && !logs->project)
		return session_refuse(FAILURE_INVALID, "run `ployzctl logs --help`",
				      "cannot run `logs`: it needs a TARGET or --deploy");
	if (options->previous && (options->deploy || timed))
		return session_refuse(FAILURE_INVALID, "omit --previous",
				      "cannot use --deploy, --follow, --since or --until with "
				      "--previous: they select the instances themselves");
	if (options->deploy && timed)
		return session_refuse(FAILURE_INVALID, "name the namespace instead of --deploy",
				      "cannot use --follow, --since or --until with --deploy: they "
				      "select the instances themselves");
	if (options->follow && options->until)
		return session_refuse(FAILURE_INVALID, "omit one of them",
				      "cannot use --until with --follow: new lines have no end");
	return options->deploy ? deploy_argument(options->deploy) : 0;
}

static int read_tail(struct logs_query *query)
{
	const char *tail = query->options.tail;

	if (int_parse(streq(tail, "all") ? "-1" : tail, -1, TAIL_MAX, &query->tail) == 0)
		return 0;
	return session_refuse(FAILURE_INVALID, "write a number of lines, or `all`",
			      "cannot use --tail '%s': not a number from 0 to %d", tail, TAIL_MAX);
}

static int read_times(struct logs_query *query)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const struct logs_options *options = &query->options;
	const uint64_t now = time_now_usec();

	query->until_usec = INT64_MAX;
	if ((options->since &&
	     since_parse(options->since, now, &query->since_usec, &failure) < 0) ||
	    (options->until &&
	     since_parse_until(options->until, now, &query->until_usec, &failure) < 0))
		return session_report(&failure);
	if (query->until_usec < query->since_usec)
		return session_refuse(FAILURE_INVALID, "exchange the two values",
				      "cannot use --until '%s': it is before --since '%s'",
				      options->until, options->since);
	return 0;
}

static void logs_clear(struct logs *logs)
{
	for (size_t i = 0; i < logs->query.n_outputs; i++)
		strv_free(logs->query.outputs[i].replaced);
	free(logs->query.outputs);
	free(logs->project);
	snapshot_free(logs->query.snapshot);
	targets_clear(&logs->targets);
	targets_clear(&logs->known);
	past_clear(&logs->replaced);
	records_clear(&logs->records);
}

int verb_logs(struct ployzctl *ctl, const struct command *command)
{
	const struct logs_options *options = command->options;
	_cleanup_(logs_clear) struct logs logs = {
		.query = { .ctl = ctl,
			   .options = *options,
			   .colours = isatty(STDOUT_FILENO) && !getenv("NO_COLOR") },
		.names = command->words[0] ? command->words : NULL,
		.project = command->words[0] || options->deploy ? NULL : shorthand_namespace(),
	};
	int code = check_arguments(&logs);

	if (!code)
		code = read_tail(&logs.query) ?: read_times(&logs.query);
	if (!code)
		code = session_open(ctl);
	if (!code)
		code = find_outputs(&logs);
	if (!code)
		code = options->gateway ? logs_gateway(&logs.query) : logs_containers(&logs.query);
	return code ? code : explain_absence(&logs.query);
}
