/* Decides which commands may be scheduled, and which scopes they need. */
#include "ployzctl/automation/schedules/schedules.h"
#include "ployzctl/client/attach/attach.h"
#include "ployzctl/client/compose/shorthand.h"
#include "ployzctl/client/copies/copies.h"

/* The scopes that a command needs beyond the namespace that it names. */
enum needs { NEEDS_NO_MORE, NEEDS_CLUSTER, NEEDS_EVERYTHING };
static const struct schedulable {
	const char *verb;
	unsigned forms; /* never TARGET_INSTANCE, because a deploy replaces the instance */
	enum needs needs;
	const char *refused; /* an option with which it cannot run unattended, or twice */
	const char *why;
} schedulables[] = {
	{ "run", TARGET_SERVICE | TARGET_SLOT, NEEDS_NO_MORE, "interactive", "a run has no input" },
	{ "exec", TARGET_SERVICE | TARGET_SLOT, NEEDS_NO_MORE, "interactive",
	  "a run has no input" },
	{ "restart", TARGET_NAMESPACE | TARGET_SERVICE, NEEDS_NO_MORE, NULL, NULL },
	{ "scale", TARGET_COUNT, NEEDS_NO_MORE, NULL, NULL },
	{ "volume snapshot", TARGET_NAMESPACE | TARGET_VOLUME, NEEDS_NO_MORE, "name",
	  "each snapshot needs another name" },
	{ "volume standby", TARGET_NAMESPACE | TARGET_VOLUME, NEEDS_NO_MORE, NULL, NULL },
	{ "volume prune", TARGET_NAMESPACE, NEEDS_NO_MORE, NULL, NULL },
	{ "image prune", 0, NEEDS_CLUSTER, NULL, NULL },
	{ "heal", 0, NEEDS_NO_MORE, NULL, NULL },
	{ "offsite backup", TARGET_NAMESPACE, NEEDS_EVERYTHING, NULL, NULL },
	{ "offsite verify", TARGET_NAMESPACE, NEEDS_EVERYTHING, "from",
	  "each machine has its own files" },
};

static const struct schedulable *find(const struct verb *verb)
{
	for (size_t i = 0; verb && i < ARRAY_SIZE(schedulables); i++)
		if (streq(schedulables[i].verb, verb->name))
			return &schedulables[i];
	return NULL;
}

static int refuse_verb(const char *name)
{
	_cleanup_(strbuf_clear) struct strbuf hint = STRBUF_INIT;

	for (size_t i = 0; i < ARRAY_SIZE(schedulables); i++)
		strbuf_printf(&hint, "%s%s", i ? ", " : "use one of: ", schedulables[i].verb);
	return session_refuse(FAILURE_INVALID, hint.text,
			      "cannot schedule '%s': not a verb that can run unattended", name);
}

int schedulable_admit(const struct ployzctl *ctl)
{
	const bool job = schedule_is_job(ctl->schedule);

	if (job ? !streq(ctl->verb->name, "schedule job") : !find(ctl->verb))
		return refuse_verb(ctl->verb->name);
	return 0;
}

/* --- the command by itself */

static int check_options(const struct ployzctl *trial, const struct command *command)
{
	const struct schedulable *row = find(trial->verb);
	const struct global_options *given = &trial->options;

	if (given->context || given->bus || given->dir || given->machine)
		return session_refuse(FAILURE_INVALID, "put such options before `--`",
				      "cannot schedule `%s` with --context, --bus, --dir or "
				      "--machine: it runs in this cluster, on any machine",
				      row->verb);
	if (row->refused && arguments_value(command, row->refused))
		return session_refuse(FAILURE_INVALID, "leave out that option",
				      "cannot schedule `%s` with --%s: %s", row->verb, row->refused,
				      row->why);
	if (arguments_value(command, "no-tty"))
		return session_refuse(FAILURE_INVALID, "leave out that option",
				      "cannot schedule `%s` with -T: %s", row->verb, row->why);
	if (arguments_value(command, "no-volumes") && arguments_value(command, "write-volumes"))
		return session_refuse(
			FAILURE_INVALID, "specify only one of them",
			"cannot schedule `run` with --no-volumes and --write-volumes");
	if (arguments_has(trial->verb, "older-than") && !arguments_value(command, "older-than"))
		return session_refuse(
			FAILURE_INVALID,
			"add an age to the scheduled command, such as --older-than 7d",
			"cannot schedule `%s`: it would also delete the newest copies", row->verb);
	if (arguments_has(trial->verb, "yes") && !given->yes && !given->dry_run)
		return session_refuse(FAILURE_INVALID, "add --yes to the scheduled command",
				      "cannot schedule `%s`: it would ask for confirmation",
				      row->verb);
	return streq(row->verb, "volume standby") ? standby_check_arguments(command) : 0;
}

static int take_targets(const struct verb *verb, char *const *words,
			struct schedule_record *schedule, char ***ret_targets)
{
	_cleanup_free_ char *hint = xasprintf("write `%s %s`", verb->name, verb->arguments);

	for (char *const *word = words; *word; word++) {
		_cleanup_(target_clear) struct target parts = { 0 };

		if (target_parse(*word, find(verb)->forms, &parts, NULL) < 0)
			return session_refuse(FAILURE_INVALID, hint,
					      "cannot schedule `%s`: '%s' is not a valid argument",
					      verb->name, *word);
		strv_push_unique(&schedule->namespaces, xstrdup(parts.ns));
		strv_push(ret_targets, xstrdup(*word));
		if (verb->flags & VERB_COMMAND)
			break;
	}
	if (strv_count(schedule->namespaces) > 1)
		return session_refuse(FAILURE_INVALID, "add one schedule for each namespace",
				      "cannot schedule `%s`: it changes only one namespace",
				      verb->name);
	schedule->cluster = find(verb)->needs != NEEDS_NO_MORE;
	return 0;
}

/* Returns a valid value of the option in the spelling that the stored schedules have, so that
 * adding one of them again changes nothing. */
static char *stored_value(const struct config_row *row, const char *value)
{
	/* --at has always accepted whole days. */
	const bool age = streq(row->key, "at") && value[strspn(value, "0123456789")] != 'd';
	uint64_t usec = 0;

	if (row->type == CONFIG_BOOL)
		return xstrdup(boolean_parse(value) > 0 ? "yes" : "no");
	if ((age || row->type == CONFIG_DURATION) && strpbrk(value, "dw") &&
	    duration_parse(value, &usec) == 0)
		return duration_format(usec);
	return xstrdup(value);
}

/* Returns the command with whole targets and with the options as they are stored. A command for a
 * container stays as it is. */
static char **stored_command(const struct verb *verb, const struct command *command)
{
	char **line = strv_split(verb->name, " ");
	size_t arguments = 0, plain = 0;
	bool options = true;

	for (char **word = command->argv + 1; *word; word++) {
		_cleanup_free_ char *stored = NULL;
		const char *value = NULL;
		const struct config_row *row = arguments_option(verb->options, *word, &value);

		if (!options || **word != '-' || !(*word)[1]) {
			strv_push(&line, xstrdup(command->words[arguments++]));
			if (verb->flags & VERB_COMMAND && **word != '-' && ++plain > 1)
				options = false;
			continue;
		}
		if (arguments_is_yes(*word) && !row)
			continue;
		options = !streq(*word, "--");
		if (row && row->type != CONFIG_BOOL && !value && word[1]) {
			strv_push(&line, xstrdup(*word));
			value = *++word;
		}
		stored = row && value ? stored_value(row, value) : NULL;
		if (row && streq(row->key, "yes"))
			strv_push(&line, stored ? xasprintf("--yes=%s", stored) : xstrdup("--yes"));
		else if (stored)
			strv_push(&line, xasprintf("%.*s%s", (int)(value - *word), *word, stored));
		else
			strv_push(&line, xstrdup(*word));
	}
	return line;
}

static void trial_clear(struct ployzctl *trial)
{
	config_clear(global_rows, &trial->options);
	free(trial->options.why);
}

void schedulable_names_clear(struct schedulable_names *names)
{
	strv_free(names->targets);
	free(names->machine);
}

int schedulable_parse(struct ployzctl *ctl, struct schedule_record *schedule,
		      struct schedulable_names *ret)
{
	const int count = (int)strv_count(schedule->command);
	_cleanup_free_ char *invalid = strv_find_invalid(schedule->command);
	_cleanup_(strv_freep) char **typed = NULL;
	char *const *on = NULL;
	int used = 0, code = 0;
	_cleanup_(trial_clear) struct ployzctl trial = { .verb = verb_match(
								 count, schedule->command, &used) };
	_cleanup_(arguments_clear) struct command command = { .argc = count - used + 1 };

	config_init(global_rows, &trial.options);
	if (invalid)
		return session_refuse(FAILURE_INVALID, "put it into a script",
				      "cannot schedule argument '%s': it is not UTF-8", invalid);
	if (!find(trial.verb))
		return refuse_verb(trial.verb ? trial.verb->name : schedule->command[0]);
	command.argv = schedule->command + used - 1;
	code = arguments_take(&trial, &command);
	if (code < 0)
		return session_refuse(FAILURE_INVALID, "leave out --help and --version",
				      "cannot schedule `%s`: it would do nothing",
				      trial.verb->name);
	if (!code)
		code = check_options(&trial, &command)
			       ?: shorthand_expand(ctl, trial.verb, &command);
	if (code)
		return code;
	typed = schedule->command;
	schedule->command = stored_command(trial.verb, &command);
	ctl->novelty = ctl->novelty ?: trial.novelty; /* any member may run the command */
	on = arguments_value(&command, "on");
	ret->machine = on ? xstrdup(*on) : NULL;
	return take_targets(trial.verb, command.words, schedule, &ret->targets);
}

/* --- the command in this cluster */

static int check_target(const struct schedulable *row, const struct head *head, const char *target)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(target_clear) struct target parts = { 0 };

	if (target_parse(target, row->forms, &parts, &failure) < 0)
		return session_report(&failure);
	if (!head || head_is_empty(head))
		return namespace_report(parts.ns);
	if (row->forms & TARGET_VOLUME) {
		if (parts.name ? head_volume(head, parts.name, NULL) != NULL : head->n_volumes > 0)
			return 0;
		return session_refuse(FAILURE_NOT_FOUND, "run `ployzctl volume ls`",
				      "cannot schedule `%s %s`: no such volume", row->verb, target);
	}
	if (!parts.name || head_service(head, parts.name))
		return 0;
	target_check(&parts, head, &failure);
	return session_report(&failure);
}

/* Only the manifest shows which services are global. */
static int check_counts(struct ployzctl *ctl, const struct head *head, char *const *targets)
{
	_cleanup_(release_freep) struct release *release = NULL;
	int code = filling_release(ctl, head, "schedule `scale`", &release);

	for (char *const *target = targets; !code && *target; target++) {
		_cleanup_(target_clear) struct target parts = { 0 };
		const struct service *service = NULL;

		code = target_argument(*target, TARGET_COUNT, &parts);
		if (!code)
			service = manifest_service(release->manifest, parts.name);
		if (service)
			code = scale_check(service, *target);
	}
	return code ?: assignment_arguments(targets);
}

static int check_machine(const struct ployzctl *ctl, const char *machine)
{
	for (size_t i = 0; i < ctl->names.n_members; i++) {
		const struct member *member = ctl->names.members[i];

		if (member->life_cycle != MACHINE_REMOVED &&
		    (streq(member->id, machine) || streq(member->name, machine)))
			return 0;
	}
	return machine_unknown(machine);
}

/* A command for all namespaces gets what its operator has beyond them. */
static int take_own_scopes(struct ployzctl *ctl, struct schedule_record *schedule)
{
	_cleanup_(keyring_clear) struct keyring keyring = { .members = MAP_INIT };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const struct operator_record *own = NULL;

	if (await_keyring(ctl, KEYRING_MACHINES, &keyring, &failure) < 0)
		return await_report(ctl, &failure);
	if (ctl->context.operator_)
		own = keyring_operator(&keyring, ctl->context.operator_);
	strv_push(&schedule->namespaces, xstrdup(EVERY_NAMESPACE));
	if (own && own->system)
		strv_push(&schedule->namespaces, xstrdup(SYSTEM_NAMESPACE));
	/* Without this scope, `heal` makes no spare copies of images. */
	schedule->cluster = own && own->cluster && streq(schedule->command[0], "heal");
	return 0;
}

/* Any member may run the command, and an older one would leave the volumes out. */
static int choose_volumes(struct ployzctl *ctl, struct schedule_record *schedule)
{
	_cleanup_(keyring_clear) struct keyring keyring = { .members = MAP_INIT };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(strv_freep) char **older = nullptr;

	if (await_keyring(ctl, KEYRING_MACHINES, &keyring, &failure) < 0)
		return await_report(ctl, &failure);
	older = keyring_older_members(&keyring);
	schedule->with_volumes = !older;
	return 0;
}

int schedulable_resolve(struct ployzctl *ctl, struct schedule_record *schedule,
			const struct schedulable_names *names)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(head_freep) struct head *head = NULL;
	_cleanup_free_ char *subject = NULL;
	int used = 0, code = 0;
	const struct schedulable *row =
		find(verb_match((int)strv_count(schedule->command), schedule->command, &used));

	if (row->needs == NEEDS_EVERYTHING) {
		strv_push_unique(&schedule->namespaces, xstrdup(EVERY_NAMESPACE));
		strv_push_unique(&schedule->namespaces, xstrdup(SYSTEM_NAMESPACE));
	}
	if (!names->targets)
		return schedule->cluster ? 0 : take_own_scopes(ctl, schedule);
	subject = subject_make(SUBJECT_NAMESPACE, schedule->namespaces[0], NULL);
	if (await_entry(ctl, STREAM_INTENT, subject, 0, &head_schema, (void *)&head, &failure) < 0)
		return await_report(ctl, &failure);
	for (char *const *target = names->targets; !code && *target; target++)
		code = check_target(row, head, *target);
	if (!code && row->forms & TARGET_COUNT)
		code = check_counts(ctl, head, names->targets);
	if (!code && streq(row->verb, "run"))
		code = choose_volumes(ctl, schedule);
	if (!code && names->machine)
		code = check_machine(ctl, names->machine);
	return code;
}
