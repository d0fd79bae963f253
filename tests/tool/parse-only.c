/* Parses command lines of ployzctl and manifests, and runs no verb. Each line of the input is a
 * JSON array: "manifest" and a text, or "command" and its words, or "mention" and the words of a
 * command that may lack arguments. The answer is the parser's output, and a line `accepted` or
 * `refused`. */
#include "lib/model/manifest/policy.h"
#include "ployzctl/app/namespaces/namespaces.h"
#include "ployzctl/automation/schedules/schedules.h"
#include "ployzctl/data/offsite/offsite.h"
#include "ployzctl/dev/dev.h"

static constexpr uint64_t LAST_MIDNIGHT_USEC = 4'294'944'000'000'000; /* in 2106 */

static char *option(const struct command *command, const char *key)
{
	char *const *value = arguments_value(command, key);

	return value ? *value : NULL;
}

static int parse_schedule(struct ployzctl *ctl, const struct command *command, bool whole)
{
	_cleanup_(schedule_record_freep) struct schedule_record *schedule =
		codec_new(&schedule_record_schema);
	_cleanup_(schedulable_names_clear) struct schedulable_names names = { 0 };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const uint64_t *every = arguments_value(command, "every");
	const struct times times = { .cron = option(command, "cron"),
				     .zone = option(command, "zone"),
				     .every = every ? *every : 0 };

	if ((whole || times.cron || every) &&
	    times_check(&times, (int64_t)(time_now_usec() / 1000000), &failure) < 0)
		return session_report(&failure);
	if (strv_count(command->words) < 2)
		return 0;
	schedule->command = strv_copy(command->words + 1);
	return schedulable_parse(ctl, schedule, &names);
}

/* Parses values that the table of verbs treats as plain text. */
static int parse_values(const char *verb, const struct command *command)
{
	_cleanup_(policy_freep) struct policy *policy = codec_new(&policy_schema);
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const char *when = streq(verb, "logs") ? option(command, "since") : option(command, "at");
	struct keep keep = { 0 };
	uint64_t usec = 0;

	policy->ns = xstrdup(command->words[0]);
	if (when)
		since_parse(when, LAST_MIDNIGHT_USEC - 1, &usec, &failure);
	else if (streq(verb, "ns policy") && policy->ns)
		policy_apply(&policy, command->words + 1, &failure);
	else if (streq(verb, "offsite set") && option(command, "keep"))
		retention_parse(option(command, "keep"), &keep, &failure);
	else if (streq(verb, "dev"))
		dev_check_options(command->options, &failure);
	return failure_is_set(&failure) ? session_report(&failure) : 0;
}

static int parse_command(int argc, char **argv, bool whole)
{
	_cleanup_(arguments_clear) struct command command = { 0 };
	const struct verb *found = NULL;
	struct verb verb = { 0 };
	struct ployzctl ctl = { .verb = &verb };
	int used = 0, code = 0;

	arguments_verb_first(argc, argv);
	found = verb_match(argc, argv, &used);
	config_init(global_rows, &ctl.options);
	if (found) {
		verb = *found;
		verb.min = whole ? verb.min : 0;
		command = (struct command){ .argc = argc - used + 1, .argv = argv + used - 1 };
		code = arguments_take(&ctl, &command);
	} else {
		code = verbs_run(&ctl, argc, argv); /* prints the help, the version or an error */
	}
	if (found && !code)
		code = streq(verb.name, "schedule add") ? parse_schedule(&ctl, &command, whole)
							: parse_values(verb.name, &command);
	config_clear(global_rows, &ctl.options);
	free(ctl.options.why);
	return MAX2(code, 0);
}

static int parse_manifest(const char *text)
{
	_cleanup_(manifest_freep) struct manifest *manifest = NULL;
	_cleanup_(strv_freep) char **errors = NULL;
	const int r = manifest_parse("example", text, strlen(text), &manifest, &errors);

	for (char **error = errors; error && *error; error++)
		terminal_line(stdout, "%s", *error);
	return r;
}

static int parse_request(const char *line)
{
	_cleanup_json_ json_t *request = json_loads(line, 0, NULL);
	_cleanup_(strv_freep) char **words = NULL;
	const char *kind = json_string_value(json_array_get(request, 0));

	for (size_t i = 1; i < json_array_size(request); i++)
		strv_push(&words, xstrdup(json_string_value(json_array_get(request, i)) ?: ""));
	if (!words)
		return -EINVAL;
	if (streq(kind, "manifest"))
		return parse_manifest(words[0]);
	return parse_command((int)strv_count(words), words, streq(kind, "command"));
}

int main(void)
{
	_cleanup_free_ char *line = NULL;
	size_t size = 0;

	if (dup2(STDOUT_FILENO, STDERR_FILENO) < 0)
		return 1;
	while (getline(&line, &size, stdin) > 0)
		if (puts(parse_request(line) ? "refused" : "accepted") < 0 || fflush(stdout) != 0)
			return 1;
	return 0;
}
