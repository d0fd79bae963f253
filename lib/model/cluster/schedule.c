/* Schemas of schedules and their runs. */
#include "lib/model/cluster/schedule.h"

#include "lib/base/str.h"
#include "lib/model/manifest/privileges.h"

#define SCHEDULE_NAME_MAX (2 * NAME_LENGTH_MAX + 1)
#define TIME_MAX_S (1ll << 40) /* leaves room for microseconds and for sums */
#define NAME_FIELD(type)                                                                   \
	FIELD(type, name, CODEC_STRING, .flags = CODEC_REQUIRED, .max = SCHEDULE_NAME_MAX, \
	      .note = "NAME, or NAMESPACE/SERVICE for a job")

const char *const schedule_action_names[] = { "add", "pause", "resume", "remove", NULL };
const char *const run_outcome_names[] = { "running", "succeeded", "failed",
					  "missed",  "unknown",	  NULL };

bool schedule_name_valid(const char *name)
{
	const char *slash = strchrnul(name, '/');
	_cleanup_free_ char *first = xstrndup(name, (size_t)(slash - name));

	return name_valid(first) && (!*slash || name_valid(slash + 1));
}

char **schedule_command(const struct schedule_record *schedule)
{
	char **words = nullptr;

	for (char **word = schedule->command; word && *word; word++) {
		strv_push(&words, xstrdup(*word));
		if (word == schedule->command && streq(*word, "run") && !schedule->with_volumes)
			strv_push(&words, xstrdup("--no-volumes"));
	}
	return words;
}

/* The name is the first member of each object that has this check. */
static int check_name(const void *object, struct failure *failure)
{
	const char *name = *(char *const *)object;

	if (schedule_name_valid(name))
		return 0;
	return failure_set(failure, FAILURE_INVALID, NULL, "'%s' is not the name of a schedule",
			   name);
}

static const struct codec_field schedule_record_fields[] = {
	NAME_FIELD(struct schedule_record),
	FIELD(struct schedule_record, times, CODEC_POINTER, .schema = &times_schema),
	FIELD(struct schedule_record, timeout, CODEC_DURATION, .flags = CODEC_OMIT),
	FIELD(struct schedule_record, on_outage, CODEC_DURATION, .flags = CODEC_OMIT,
	      .min = SCHEDULE_OUTAGE_MIN_USEC, .max = SCHEDULE_OUTAGE_MAX_USEC,
	      .note = "it also runs this long after the loss or the return of a machine"),
	FIELD(struct schedule_record, command, CODEC_STRV,
	      .note = "the arguments of ployzctl; absent: removed, or the entry of a job"),
	FIELD(struct schedule_record, namespaces, CODEC_STRV,
	      .note = "with `cluster`, the scopes that the command needs"),
	FIELD(struct schedule_record, cluster, CODEC_BOOL, .flags = CODEC_OMIT),
	FIELD(struct schedule_record, creator, CODEC_STRING, .max = TEXT_MAX_OPERATOR,
	      .note = "the operator whose scopes the runs have"),
	FIELD(struct schedule_record, id, CODEC_NAME,
	      .note = "differs from that of an earlier schedule with this name"),
	FIELD(struct schedule_record, paused, CODEC_BOOL),
	FIELD(struct schedule_record, with_volumes, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "without it, the verb `run` gets --no-volumes"),
	FIELD(struct schedule_record, chosen, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "for `protect`: an operator has given the interval"),
	FIELD(struct schedule_record, routine, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "for `protect`: its due runs only submit the refreshes"),
	FIELD(struct schedule_record, branch, CODEC_STRING,
	      .note = "for a job, the deploy that has made its namespace a branch"),
	FIELD(struct schedule_record, first_revision, CODEC_INT, .flags = CODEC_OMIT,
	      .note = "for a job, as in the head of its namespace"),
	FIELD(struct schedule_record, action, CODEC_ENUM, .names = schedule_action_names,
	      .note = "what this entry has done"),
	FIELD_KEY(struct schedule_record, operator_, "operator", CODEC_STRING,
		  .max = TEXT_MAX_OPERATOR),
	FIELD(struct schedule_record, at, CODEC_STRING),
	FIELD(struct schedule_record, nonce, CODEC_STRING, .note = "identifies this write"),
	FIELD_END,
};
const struct codec_schema schedule_record_schema = SCHEMA(schedule_record, .check = check_name);

static const struct codec_field schedule_run_fields[] = {
	FIELD(struct schedule_run, number, CODEC_INT, .max = EPOCH_MAX),
	FIELD(struct schedule_run, outcome, CODEC_ENUM, .names = run_outcome_names),
	FIELD(struct schedule_run, due_s, CODEC_INT, .max = TIME_MAX_S,
	      .note = "seconds since the epoch"),
	FIELD(struct schedule_run, last_due_s, CODEC_INT, .max = TIME_MAX_S, .flags = CODEC_OMIT,
	      .note = "the last of several due times in a row without a run"),
	FIELD_KEY(struct schedule_run, operator_, "operator", CODEC_STRING,
		  .note = "who has used `schedule run`"),
	FIELD(struct schedule_run, machine, CODEC_NAME, .note = "absent: it was not started"),
	FIELD(struct schedule_run, started, CODEC_STRING),
	FIELD(struct schedule_run, took, CODEC_DURATION, .flags = CODEC_OMIT),
	FIELD(struct schedule_run, exit_code, CODEC_INT, .flags = CODEC_OMIT, .min = -1, .max = 255,
	      .initial = -1),
	FIELD(struct schedule_run, reason, CODEC_STRING),
	FIELD(struct schedule_run, has_output, CODEC_BOOL, .flags = CODEC_OMIT),
	FIELD_END,
};
const struct codec_schema schedule_run_schema = SCHEMA(schedule_run);

static const struct codec_field schedule_state_fields[] = {
	FIELD(struct schedule_state, id, CODEC_STRING,
	      .note = "of the schedule; absent: it no longer exists"),
	FIELD(struct schedule_state, basis, CODEC_STRING,
	      .note = "identifies the times for which `through_s` holds"),
	FIELD(struct schedule_state, generation, CODEC_INT, .max = EPOCH_MAX),
	FIELD(struct schedule_state, through_s, CODEC_INT, .max = TIME_MAX_S,
	      .note = "every due time up to this one has its record"),
	FIELD(struct schedule_state, written_s, CODEC_INT, .max = TIME_MAX_S),
	FIELD_LIST(struct schedule_state, runs, n_runs, CODEC_LIST, &schedule_run_schema,
		   .note = "oldest first"),
	FIELD(struct schedule_state, nonce, CODEC_STRING, .note = "identifies this write"),
	FIELD_END,
};
const struct codec_schema schedule_state_schema = SCHEMA(schedule_state);

static const struct codec_field schedule_ref_fields[] = {
	NAME_FIELD(struct schedule_ref),
	FIELD(struct schedule_ref, action, CODEC_ENUM, .flags = CODEC_OMIT,
	      .names = schedule_action_names),
	FIELD(struct schedule_ref, number, CODEC_INT, .flags = CODEC_OMIT, .note = "of a run"),
	FIELD_KEY(struct schedule_ref, operator_, "operator", CODEC_STRING,
		  .max = TEXT_MAX_OPERATOR),
	FIELD_END,
};
const struct codec_schema schedule_ref_schema = SCHEMA(schedule_ref, .check = check_name);

static const struct codec_field schedule_output_fields[] = {
	FIELD(struct schedule_output, text, CODEC_STRING, .note = "absent: it is no longer kept"),
	FIELD_END,
};
const struct codec_schema schedule_output_schema = SCHEMA(schedule_output);

static const struct codec_field clock_reading_fields[] = {
	FIELD(struct clock_reading, now_ms, CODEC_INT, .note = "since the epoch"),
	FIELD_END,
};
const struct codec_schema clock_reading_schema = SCHEMA(clock_reading);

static char *replaced(const char *text, char from, char to)
{
	char *copy = xstrdup(text), *at = strchr(copy, from);

	if (at)
		*at = to;
	return copy;
}

char *schedule_key(const char *name)
{
	return replaced(name, '/', '_');
}

char *schedule_name(const char *key)
{
	return replaced(key, '_', '/');
}

struct operator_record *schedule_scopes(char *const *namespaces, bool cluster)
{
	struct operator_record *scopes = codec_new(&operator_record_schema);

	scopes->cluster = cluster;
	for (; namespaces && *namespaces; namespaces++)
		if (streq(*namespaces, SYSTEM_NAMESPACE))
			scopes->system = true;
		else
			strv_push(&scopes->namespaces, xstrdup(*namespaces));
	return scopes;
}

struct schedule_run *schedule_last_run(const struct schedule_state *state)
{
	return state && state->n_runs ? &state->runs[state->n_runs - 1] : NULL;
}

struct schedule_run *schedule_find_run(const struct schedule_state *state, int64_t number)
{
	for (size_t i = 0; state && i < state->n_runs; i++)
		if (state->runs[i].number == number)
			return &state->runs[i];
	return NULL;
}

/* The first target of `run` and `exec` is the only one; the container's command follows it. */
bool schedule_needs_service(const struct schedule_record *schedule, const char *ns,
			    const char *service)
{
	static char *const verbs[] = { "run", "exec", "restart", "scale", NULL };
	_cleanup_free_ char *prefix = xasprintf("%s/", ns);

	if (!schedule || !schedule->command || !strv_contains(verbs, schedule->command[0]))
		return false;
	for (char **word = schedule->command + 1; *word; word++) {
		_cleanup_free_ char *name = NULL;

		if (!str_starts(*word, prefix))
			continue;
		name = xstrndup(*word + strlen(prefix), strcspn(*word + strlen(prefix), "/="));
		if (streq(name, service))
			return true;
		if (streq(schedule->command[0], "run") || streq(schedule->command[0], "exec"))
			break;
	}
	return false;
}
