/* `ployzctl logs`: streams the output of services from all machines. */
#include <inttypes.h>
#include <sodium.h>
#include <unistd.h>

#include "ployzctl/inspect/inspect.h"
#include "ployzctl/inspect/past.h"

#define RENEW_USEC (10 * 1000000ull) /* a stream expires 30 s after the last renewal */
#define FLUSH_USEC (1000000ull)
/* After this many renewals without output, assume that the end event was lost. */
#define IDLE_RENEWALS_MAX 3

struct logs_options {
	bool follow;
	char *since;
	int64_t tail;
	bool raw;
	bool previous;
	char *deploy;
};
static const struct config_row logs_rows[] = {
	{ "follow", CONFIG_BOOL, offsetof(struct logs_options, follow), NULL, NULL,
	  "print new lines as they arrive (-f)", 0, 0 },
	{ "since", CONFIG_STRING, offsetof(struct logs_options, since), NULL, "WHEN",
	  "show only lines newer than WHEN, a duration or a time such as 10m, 2d or "
	  "2026-01-31T14:30",
	  0, 0 },
	{ "tail", CONFIG_INT, offsetof(struct logs_options, tail), "-1", "N",
	  "show only the last N lines of each instance; -1 shows all", -1, 1000000 },
	{ "raw", CONFIG_BOOL, offsetof(struct logs_options, raw), NULL, NULL,
	  "print the output unescaped, even on a terminal", 0, 0 },
	{ "previous", CONFIG_BOOL, offsetof(struct logs_options, previous), NULL, NULL,
	  "show the last lines of the instances that were last replaced (-p)", 0, 0 },
	{ "deploy", CONFIG_STRING, offsetof(struct logs_options, deploy), NULL, "ID",
	  "show the last lines of the containers that this failed deploy removed", 0, 0 },
	CONFIG_END,
};
static const struct short_option shorts[] = { { 'f', "follow" }, { 'p', "previous" }, { 0, NULL } };
const struct verb_options options_logs = { logs_rows, sizeof(struct logs_options), shorts };

struct logs;

/* One service's output on one machine. */
struct source {
	struct logs *logs;
	struct output *output;
	char *machine;
	bool answered; /* the machine has answered at least once */
	bool failing;  /* the last request failed, and the error was printed */
	bool ended;
	unsigned quiet;		/* number of renewals since the last line */
	uint64_t answered_usec; /* CLOCK_BOOTTIME of the last answer */
};
/* The output stream of one requested service or namespace. */
struct output {
	struct logs *logs;
	struct target target; /* borrowed from logs->targets */
	const char *deploy;   /* failed deploy (borrowed); NULL: show current containers */
	int64_t instances;    /* number of instances that the machines have reported */
	char *id;
	struct source *sources;
	size_t n_sources;
};
struct logs {
	struct ployzctl *ctl;
	struct logs_options options;
	char **names; /* targets as given on the command line */
	struct output *outputs;
	size_t n_outputs;
	struct targets known; /* services that have instances */
	struct targets targets;
	struct replaced replaced; /* empty without --previous */
	uint64_t since_usec;	  /* value of --since, as CLOCK_REALTIME */
	char **machines;
	struct records records; /* read only if the output of a failed deploy is wanted */
	struct timer *renew;
	size_t width; /* width of the longest line prefix so far */
	bool colours;
	bool namespaces; /* the targets span namespaces, so each line names its namespace */
	int code;
};

/* Chooses a colour for an instance; the choice is the same in every run. */
static int colour(const char *instance)
{
	static const int colours[] = { 31, 32, 33, 34, 35, 36, 91, 92, 93, 94, 95, 96 };
	uint32_t hash = 2166136261u;

	for (const unsigned char *p = (const unsigned char *)instance; p && *p; p++)
		hash = (hash ^ *p) * 16777619u;
	return colours[hash % ARRAY_SIZE(colours)];
}

/* Prints the line unmodified. A line that is not valid text arrives in `bytes`, as base64. */
static void print_raw(const char *name, const struct progress *line)
{
	size_t length = line->bytes ? strlen(line->bytes) : 0, size = 0;
	_cleanup_free_ unsigned char *bytes = xmalloc(length + 1);

	terminal_print(stdout, "%s | ", name);
	if (line->bytes && sodium_base642bin(bytes, length, line->bytes, length, NULL, &size, NULL,
					     sodium_base64_VARIANT_ORIGINAL) == 0)
		terminal_raw(stdout, bytes, size);
	else if (line->message)
		terminal_raw(stdout, line->message, strlen(line->message));
	terminal_newline(stdout);
}

static void print_line(struct logs *logs, const struct progress *line)
{
	_cleanup_free_ char *slot = line->slot == INSTANCE_RUN_SLOT
					    ? xstrdup("pre_deploy")
					    : xasprintf("%" PRId64, line->slot);
	_cleanup_free_ char *name =
		xasprintf("%s%s%s/%s", logs->namespaces ? line->ns : "",
			  logs->namespaces ? "/" : "", line->service ? line->service : "?", slot);
	_cleanup_free_ char *padded = NULL, *before = NULL;

	logs->width = MAX2(logs->width, strlen(name));
	padded = xasprintf("%-*s", (int)logs->width, name);
	before = xasprintf("%s |", padded);
	if (logs->options.raw)
		print_raw(padded, line);
	else
		terminal_coloured(stdout, logs->colours ? colour(line->instance) : 0, before,
				  line->message);
}

static int refuse_previous(const struct target *target, const char *why)
{
	return session_refuse(FAILURE_NOT_FOUND,
			      "omit --previous for the current instances, including their restarts",
			      "cannot show the previous output of %s%s%s: %s", target->ns,
			      target->service ? "/" : "", target->service ? target->service : "",
			      why);
}

static char **replaced_of(const struct output *output)
{
	return past_replaced(&output->logs->replaced, output->target.ns, output->target.service);
}

static void end_when_all_ended(struct logs *logs)
{
	for (size_t i = 0; i < logs->n_outputs; i++)
		for (size_t j = 0; j < logs->outputs[i].n_sources; j++)
			if (!logs->outputs[i].sources[j].ended)
				return;
	/* Report missing output only if every machine answered, because an unreachable machine may
	 * have the output. */
	for (size_t i = 0; !logs->code && i < logs->n_outputs; i++)
		if (logs->outputs[i].deploy && !logs->outputs[i].instances)
			logs->code = session_refuse(
				FAILURE_NOT_FOUND, NULL,
				"cannot show the output of deploy %s: its containers wrote "
				"nothing, or no machine kept their output",
				logs->outputs[i].deploy);
	for (size_t i = 0; logs->options.previous && !logs->code && i < logs->n_outputs; i++)
		if (!logs->outputs[i].instances)
			logs->code = refuse_previous(&logs->outputs[i].target,
						     "the replaced instances wrote nothing, or no "
						     "machine kept their output");
	session_end(logs->ctl, logs->code);
}

static struct source *source_of(struct output *output, const char *machine)
{
	for (size_t i = 0; i < output->n_sources; i++)
		if (streq(output->sources[i].machine, machine))
			return &output->sources[i];
	return NULL;
}

static void on_progress(const struct bus_message *message, void *userdata)
{
	struct output *output = userdata;
	struct logs *logs = output->logs;
	_cleanup_(progress_freep) struct progress *progress = NULL;
	struct source *source;

	if (!bus_is_event(message))
		return;
	if (codec_parse(&progress_schema, message->data, message->size, CODEC_LENIENT,
			(void **)&progress, NULL) < 0)
		return;
	/* Ignore output from other namespaces; any client can request such output under this
	 * stream's id. */
	if (progress->ns && !streq(progress->ns, output->target.ns))
		return;
	source = source_of(output, progress->machine);
	if (source)
		source->quiet = 0;
	if (progress->kind == PROGRESS_LINE) {
		if (logs->ctl->options.json)
			session_json(&progress_schema, progress);
		else
			print_line(logs, progress);
		/* main() reports a write error, unless the reader of the output has exited. */
		if (logs->options.follow && fflush(stdout) != 0)
			session_end(logs->ctl, EXIT_DONE);
	} else if (progress->kind == PROGRESS_END && source) {
		source->ended = true;
		end_when_all_ended(logs);
	}
}

static void on_answered(const struct failure *failure, void *answer, void *userdata)
{
	struct source *source = userdata;
	struct logs *logs = source->logs;

	if (!failure) {
		if (source->failing)
			terminal_line(stderr, "ployzctl: machine %s is reachable again",
				      source->machine);
		source->output->instances += ((const struct agent_streaming *)answer)->instances;
		source->answered = true;
		source->failing = false;
		source->answered_usec = boot_now_usec();
		return;
	}
	if (!source->failing)
		session_report(failure);
	source->failing = true;
	logs->code = EXIT_NO;
	if (logs->options.follow)
		return;
	source->ended = true;
	end_when_all_ended(logs);
}

static void request_lines(struct source *source)
{
	const struct logs *logs = source->logs;
	const struct output *output = source->output;
	_cleanup_(strv_freep) char **replaced = replaced_of(output);
	uint64_t now = time_now_usec();
	struct agent_logs request = {
		.stream = output->id,
		.ns = output->target.ns,
		.service = output->target.service,
		.deploy = (char *)output->deploy,
		.replaced = replaced,
		.follow = logs->options.follow,
		.tail = logs->options.tail,
		.since_ms = logs->options.since
				    ? (int64_t)((now - MIN2(now, logs->since_usec)) / 1000)
				    : -1,
	};

	/* If agentd has restarted, the renewal creates a new stream, so request only the lines
	 * written since the last answer. */
	if (source->answered) {
		request.tail = -1;
		request.since_ms = (int64_t)((boot_now_usec() - source->answered_usec) / 1000);
	}
	bus_ask(logs->ctl->bus, SUBJECT_AGENT_LOGS, source->machine, &request, REQUEST_USEC,
		on_answered, source, NULL);
}

static void renew_source(struct source *source)
{
	if (source->ended)
		return;
	if (!source->logs->options.follow && ++source->quiet >= IDLE_RENEWALS_MAX) {
		session_refuse(FAILURE_TIMEOUT, "repeat the command",
			       "cannot show all output from machine %s: the stream was interrupted",
			       source->machine);
		source->logs->code = EXIT_NO;
		source->ended = true;
		return;
	}
	request_lines(source);
}

static void renew(void *userdata)
{
	struct logs *logs = userdata;

	for (size_t i = 0; i < logs->n_outputs; i++)
		for (size_t j = 0; j < logs->outputs[i].n_sources; j++)
			renew_source(&logs->outputs[i].sources[j]);
	timer_arm(logs->renew, RENEW_USEC);
	end_when_all_ended(logs);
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
	while (logs->n_outputs < logs->targets.count) {
		const struct target *target = &logs->targets.items[logs->n_outputs];

		logs->namespaces |= !streq(target->ns, logs->targets.items[0].ns);
		*array_add(logs->outputs, logs->n_outputs) =
			(struct output){ .logs = logs, .target = *target, .deploy = deploy };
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
		    (!target->service || strv_contains(record->aborted, target->service)))
			deploy = record->deploy;
	}
	return deploy;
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
		targets_add(&known, logs->known.items[i].ns, logs->known.items[i].service);
	for (size_t i = 0; i < records->count; i++)
		gather_aborted(records->items[i], &known);
	r = targets_find(&known, name, &logs->targets, failure);
	if (r < 0 || logs->n_outputs == logs->targets.count)
		return r;
	deploy = last_aborted(records, &logs->targets.items[logs->n_outputs]);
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

	for (char **name = logs->names; name && *name && r >= 0; name++) {
		r = targets_find(&logs->known, *name, &logs->targets, failure);
		add_outputs(logs, logs->options.deploy);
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
				   logs->options.deploy);
	if (logs->names) {
		gather_aborted(records->items[0], &logs->known);
		return choose(logs, NULL, failure);
	}
	targets_add(&logs->targets, records->items[0]->ns, NULL);
	add_outputs(logs, logs->options.deploy);
	return 0;
}

static int open_output(struct logs *logs, struct output *output, char *const *machines)
{
	_cleanup_free_ char *subject = NULL;

	output->id = id_new();
	output->n_sources = strv_count(machines);
	output->sources = xcalloc(output->n_sources + 1, sizeof(*output->sources));
	for (size_t i = 0; i < output->n_sources; i++)
		output->sources[i] = (struct source){ .logs = logs,
						      .output = output,
						      .machine = xstrdup(machines[i]) };
	subject = subject_make(SUBJECT_PROGRESS, logs->ctl->local, output->id);
	return bus_subscribe(logs->ctl->bus, subject, on_progress, output, NULL);
}

/* Finds the targets among the instances that were replaced. */
static int choose_previous(struct logs *logs, struct failure *failure)
{
	for (struct map_item *i = NULL; (i = map_next(&logs->replaced.services, i));) {
		_cleanup_(strv_freep) char **names = strv_split(i->key, "/");

		targets_add(&logs->known, names[0], names[1]);
	}
	return choose(logs, NULL, failure);
}

/* Deploy records have no local mirror, so they are read only when needed. */
static int find_outputs(struct logs *logs, struct failure *failure)
{
	struct ployzctl *ctl = logs->ctl;
	_cleanup_(snapshot_freep) struct snapshot *snapshot = NULL;
	int r = snapshot_read(ctl, &snapshot, failure);

	if (r < 0)
		return r;
	logs->machines = snapshot_machines(snapshot);
	if (logs->options.deploy)
		return records_read(ctl, NULL, logs->options.deploy, &logs->records, failure)
			       ?: choose_of_deploy(logs, &logs->records, failure);
	gather_known(snapshot, &logs->known);
	if (logs->options.previous)
		return choose_previous(logs, failure);
	r = choose(logs, NULL, failure);
	if (r >= 0 || failure->code != FAILURE_NOT_FOUND)
		return r;
	failure_clear(failure);
	return records_read(ctl, NULL, NULL, &logs->records, failure)
		       ?: choose(logs, &logs->records, failure);
}

/* Requests the streams; callbacks print them from here on. Returns the exit code. */
static int follow_outputs(struct logs *logs)
{
	for (size_t i = 0; logs->options.previous && i < logs->n_outputs; i++) {
		_cleanup_(strv_freep) char **replaced = replaced_of(&logs->outputs[i]);

		if (!replaced)
			return refuse_previous(&logs->outputs[i].target,
					       "its history has no replaced instance");
	}
	for (size_t i = 0; i < logs->n_outputs; i++) {
		struct output *output = &logs->outputs[i];

		if (open_output(logs, output, logs->machines) < 0)
			return session_refuse(FAILURE_UNREACHABLE, "run `ployzctl status`",
					      "cannot subscribe to container output: the local bus "
					      "is not connected");
		for (size_t j = 0; j < output->n_sources; j++)
			request_lines(&output->sources[j]);
	}
	timer_arm(logs->renew, RENEW_USEC);
	end_when_all_ended(logs);
	return await_end(logs->ctl);
}

static void stop(const struct source *source)
{
	struct agent_logs request = { .stream = source->output->id,
				      .ns = source->output->target.ns,
				      .stop = true };
	_cleanup_free_ char *subject = subject_make(SUBJECT_AGENT_LOGS, source->machine, NULL);
	_cleanup_free_ char *text = codec_print(&agent_logs_schema, &request);
	/* The answer is ignored, but agentd rejects requests without a permitted reply subject. */
	_cleanup_free_ char *inbox = bus_inbox(source->logs->ctl->bus);

	bus_publish(source->logs->ctl->bus, subject, inbox, NULL, text, strlen(text));
}

/* Stops the streams now instead of letting them expire after 30 s. Does not wait for answers,
 * because the loop is about to end. */
static void stop_all(const struct logs *logs)
{
	for (size_t i = 0; i < logs->n_outputs; i++)
		for (size_t j = 0; j < logs->outputs[i].n_sources; j++)
			if (!logs->outputs[i].sources[j].ended)
				stop(&logs->outputs[i].sources[j]);
	bus_flush(logs->ctl->bus, FLUSH_USEC);
}

static void on_interrupt(void *userdata)
{
	struct logs *logs = userdata;

	stop_all(logs);
	session_end(logs->ctl, logs->options.follow ? EXIT_DONE : EXIT_NO);
}

static int stream(struct logs *logs)
{
	struct ployzctl *ctl = logs->ctl;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	int code = session_open(ctl);

	if (!code && logs->options.previous)
		code = features_require(ctl, FEATURE_DAILY, "logs --previous");
	if (!code && logs->options.previous)
		code = past_read(ctl, &(uint64_t){ 0 }, past_note_replaced, &logs->replaced);
	if (code)
		return code;
	ctl->interrupted = on_interrupt;
	ctl->interrupted_data = logs;
	logs->colours = isatty(STDOUT_FILENO) && !getenv("NO_COLOR");
	logs->renew = timer_new(ctl->loop, renew, logs);
	if (find_outputs(logs, &failure) < 0)
		return await_report(ctl, &failure);
	return follow_outputs(logs);
}

/* Pending subscriptions and requests may still refer to `logs`. That is safe: the loop does not run
 * again, and session_close cancels them without invoking their callbacks. */
static void logs_clear(struct logs *logs)
{
	for (size_t i = 0; i < logs->n_outputs; i++) {
		for (size_t j = 0; j < logs->outputs[i].n_sources; j++)
			free(logs->outputs[i].sources[j].machine);
		free(logs->outputs[i].sources);
		free(logs->outputs[i].id);
	}
	free(logs->outputs);
	timer_free(logs->renew);
	targets_clear(&logs->targets);
	targets_clear(&logs->known);
	strv_free(logs->machines);
	past_clear(&logs->replaced);
	records_clear(&logs->records);
}

/* Returns 0, or an exit code after printing an error. */
static int check_arguments(struct logs *logs)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const struct logs_options *options = &logs->options;

	if (!options->deploy && !logs->names)
		return session_refuse(FAILURE_INVALID, "run `ployzctl logs --help`",
				      "cannot run `logs`: it needs a TARGET or --deploy");
	if (options->previous && (options->deploy || options->follow || options->since))
		return session_refuse(FAILURE_INVALID, "use --tail",
				      "cannot use --deploy, --follow or --since with --previous: "
				      "the saved output is final and has no timestamps");
	if (options->deploy && (options->follow || options->since))
		return session_refuse(FAILURE_INVALID, "use --tail",
				      "cannot use --follow or --since with --deploy: a deploy's "
				      "saved output is final and has no timestamps");
	if (options->since &&
	    since_parse(options->since, time_now_usec(), &logs->since_usec, &failure) < 0)
		return session_report(&failure);
	return options->deploy ? deploy_argument(options->deploy) : 0;
}

int verb_logs(struct ployzctl *ctl, const struct command *command)
{
	_cleanup_(logs_clear) struct logs logs = {
		.ctl = ctl,
		.options = *(const struct logs_options *)command->options,
		.names = command->words[0] ? command->words : NULL,
	};

	return check_arguments(&logs) ?: stream(&logs);
}
