/* `ployzctl protect`: shows the costs, adds the schedules, and runs them once. */
#include "ployzctl/automation/protect/protect.h"

#include "lib/model/recovery/offsite.h"
#include "lib/model/rules/protection.h"
#include "ployzctl/core/screen.h"

#define EVERY_MIN_USEC 60000000ULL
#define RUN_LIMIT_USEC (6 * 3600000000ULL)
/* meshd reports an outage after 2.5 s, so every witness has missed the machine for this long. */
#define OUTAGE_USEC 5000000ULL

struct protect_options {
	bool off;
	uint64_t every;
	char *offsite, *env_file, *ssh_key, *recovery_file;
	char *webhook, *format;
};
#define OPTION(key, type, member, argument, note) \
	{ key, type, offsetof(struct protect_options, member), NULL, argument, note, 0, 0 }
static const struct config_row rows[] = {
	OPTION_DRY_RUN("only list what is protected and what is not"),
	OPTION("off", CONFIG_BOOL, off, NULL,
	       "remove the two schedules, and delete their standbys\n"
	       "The standbys' earlier states are deleted too. A standby stays if its volume is "
	       "lost, lacks its writes, or has just lost most of its data. Off-site backups and "
	       "alerts stay."),
	OPTION_YES(""),
	OPTION("every", CONFIG_DURATION, every, "DURATION",
	       "interval of the standbys' refresh; by default, 30s\n"
	       "The interval is 30s or whole minutes, and holds for later commands too. While a "
	       "member runs an older version, the default is 15m."),
	OPTION("offsite", CONFIG_STRING, offsite, "REPOSITORY",
	       "also back up the cluster there, now and every night"),
	OPTION("env-file", CONFIG_STRING, env_file, "FILE", "with --offsite: as for `offsite set`"),
	OPTION("ssh-key", CONFIG_STRING, ssh_key, "FILE", "with --offsite: as for `offsite set`"),
	OPTION("recovery-file", CONFIG_STRING, recovery_file, "FILE",
	       "with --offsite: as for `offsite set`"),
	OPTION("webhook", CONFIG_STRING, webhook, "URL",
	       "also post problems there; - reads it from standard input\n"
	       "This adds or replaces the alert `protect`."),
	OPTION("format", CONFIG_STRING, format, "FORMAT", "with --webhook: json, slack or ntfy"),
	OPTION_VERBOSE("list each volume and each step"),
	CONFIG_END,
};
const struct verb_options options_protect = { rows, sizeof(struct protect_options), NULL };

static int check_options(const struct protect_options *options)
{
	const char *error = NULL;

	if (options->off && (options->every || options->offsite || options->webhook))
		error = "--off cannot be combined with --every, --offsite or --webhook";
	else if (!options->offsite &&
		 (options->env_file || options->ssh_key || options->recovery_file))
		error = "--env-file, --ssh-key and --recovery-file need --offsite";
	else if (options->format && !options->webhook)
		error = "--format needs --webhook";
	else if ((options->every % EVERY_MIN_USEC && options->every != PROTECT_STANDBY_USEC) ||
		 options->every > 7 * 24 * 60 * EVERY_MIN_USEC)
		error = "--every needs 30s or whole minutes, and at most 7d";
	if (!error)
		return 0;
	return session_refuse(FAILURE_INVALID, "run `ployzctl protect --help`",
			      "cannot protect the cluster: %s", error);
}

/* --- the schedules */

/* `terms` has the name and the flags of the schedule. */
static int add_schedule(struct ployzctl *ctl, struct schedule_record terms, const char *command,
			uint64_t every_usec)
{
	_cleanup_(schedule_record_freep) struct schedule_record *wanted =
		codec_copy(&schedule_record_schema, &terms);
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	int code = 0;

	wanted->times = codec_copy(&times_schema, &(struct times){ .every = every_usec });
	wanted->timeout = RUN_LIMIT_USEC;
	wanted->command = strv_split(command, " ");
	code = schedulable_resolve(ctl, wanted, &(struct schedulable_names){ .targets = NULL });
	if (!code &&
	    await_answer(ctl, SUBJECT_SCHEDULE_ADD, wanted, CHANGE_USEC, NULL, &failure) < 0)
		return await_report(ctl, &failure);
	return code;
}

static int confirm(const struct protect_state *state, const struct schedule_choice *choice)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	int code = 0;

	if (choice->conflict)
		return session_refuse(FAILURE_REFUSED, "leave out --every, or remove that schedule",
				      "cannot set the interval: schedule %s refreshes the standbys",
				      choice->conflict);
	if (choice->is_chosen && choice->standby_usec == PROTECT_STANDBY_USEC &&
	    novelty_check_members(state->status.ctl, "refresh the standbys every 30 s", &failure) <
		    0)
		return await_report(state->status.ctl, &failure);
	if (!choice->adds_heal && !choice->standby_usec)
		return 0;
	costs_print(state, choice);
	if (session_confirm(state->status.ctl->options.yes, "Protect the cluster?",
			    "protect the cluster", &code))
		return 0;
	return code ?: EXIT_NO;
}

static int add_schedules(struct ployzctl *ctl, const struct schedule_choice *choice)
{
	int code = 0;

	if (choice->adds_heal)
		code = add_schedule(ctl,
				    (struct schedule_record){ .name = (char *)PROTECT_HEAL,
							      .on_outage = OUTAGE_USEC },
				    PROTECT_HEAL_COMMAND, PROTECT_EVERY_USEC);
	if (!code && choice->removes_standby)
		code = protect_remove_schedule(ctl, PROTECT_STANDBY);
	if (code || !choice->standby_usec)
		return code;
	return add_schedule(ctl,
			    (struct schedule_record){ .name = (char *)PROTECT_STANDBY,
						      .chosen = choice->is_chosen,
						      .routine = choice->is_routine },
			    PROTECT_STANDBY_COMMAND, choice->standby_usec);
}

/* --- the backup and the alert, through their own verbs */

static void push_option(char ***line, const char *key, const char *value)
{
	if (value)
		strv_push(line, xasprintf("--%s=%s", key, value));
}

/* Each step checks its options, and calls the next one before it changes anything. The last step is
 * the question. */
struct steps {
	const struct protect_state *state;
	const struct protect_options *options;
	const struct schedule_choice *choice;
};

static int run_line(struct steps *steps, char **line, int (*next_step)(void *steps))
{
	const int count = (int)strv_count(line);
	int used = 0, code = 0;
	struct ployzctl parser = { .verb = verb_match(count, line, &used) };
	_cleanup_(arguments_clear) struct command command = { .argc = count - used + 1,
							      .argv = line + used - 1,
							      .proceed = next_step,
							      .userdata = steps };

	config_init(global_rows, &parser.options);
	code = arguments_take(&parser, &command);
	config_clear(global_rows, &parser.options);
	return code ?: parser.verb->run(steps->state->status.ctl, &command);
}

static int ask(void *userdata)
{
	const struct steps *steps = userdata;

	return confirm(steps->state, steps->choice);
}

static int add_alert(void *userdata)
{
	struct steps *steps = userdata;
	_cleanup_(strv_freep) char **line = strv_split("alert add protect", " ");

	push_option(&line, "webhook", steps->options->webhook);
	push_option(&line, "format", steps->options->format);
	return steps->options->webhook ? run_line(steps, line, ask) : ask(steps);
}

static int set_offsite(struct steps *steps)
{
	const struct protect_options *options = steps->options;
	_cleanup_(strv_freep) char **line = strv_split("offsite set", " ");

	if (!options->offsite)
		return add_alert(steps);
	push_option(&line, "env-file", options->env_file);
	push_option(&line, "ssh-key", options->ssh_key);
	push_option(&line, "recovery-file", options->recovery_file);
	strv_push(&line, xstrdup("--"));
	strv_push(&line, xstrdup(options->offsite));
	return run_line(steps, line, add_alert);
}

/* --- the verb */

/* Runs a schedule whatever `code` is, which is the exit code so far. */
static int run_once(struct ployzctl *ctl, const char *name, int code)
{
	const int result = ctl->ended ? 0 : schedule_run_now(ctl, (char *)name, true);

	return code ?: result;
}

/* The first `heal` makes the second copies of the images. */
static int complete(struct ployzctl *ctl, const struct protect_options *options,
		    const struct schedule_choice *choice)
{
	int code = 0;

	if (choice->adds_heal)
		code = run_once(ctl, PROTECT_HEAL, code);
	if (choice->refresh)
		code = run_once(ctl, choice->refresh, code);
	if (options->offsite)
		code = run_once(ctl, OFFSITE_SCHEDULE, code);
	return code;
}

static int print_list(struct ployzctl *ctl)
{
	_cleanup_(protect_state_clear) struct protect_state state = { .heal = NULL };
	_cleanup_(problem_list_freep) struct problem_list *problems = NULL;
	_cleanup_(protect_list_freep) struct protect_list *list = NULL;
	const int code = protect_state_read(ctl, &state);

	if (code)
		return code;
	problems = status_problems(&state.status);
	list = protect_list_make(&state, problems, time_now_usec());
	if (ctl->options.json)
		session_json(&protect_list_schema, list);
	else
		summary_print(list, screen_is_brief(ctl));
	return 0;
}

int verb_protect(struct ployzctl *ctl, const struct command *command)
{
	const struct protect_options *options = command->options;
	_cleanup_(protect_state_clear) struct protect_state before = { .heal = NULL };
	struct schedule_choice choice = { .conflict = NULL };
	int code = check_options(options) ?: session_open(ctl), list_code = 0;

	if (!code && ctl->options.dry_run && !options->off)
		return print_list(ctl);
	if (!code)
		code = protect_state_read(ctl, &before);
	if (code)
		return code;
	ctl->in_steps = !options->off;
	choice = schedule_choice_make(&before, options->every);
	if (options->off)
		code = protect_off(&before);
	else
		code = set_offsite(&(struct steps){ &before, options, &choice })
			       ?: add_schedules(ctl, &choice);
	if (code || ctl->options.dry_run)
		return code;
	if (!options->off)
		code = complete(ctl, options, &choice);
	list_code = ctl->ended ? ctl->exit_code : print_list(ctl);
	return code ?: list_code;
}
