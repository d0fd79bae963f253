/* `ployzctl exec` and `run`: a command in an instance, or in a new container like it. */
#include "ployzctl/app/containers/containers.h"
#include "ployzctl/client/attach/attach.h"

#include <sys/stat.h>

struct exec_options {
	struct attach_command request;
	bool no_terminal, no_volumes, write_volumes, remove;
};
static constexpr size_t RUN_ROWS = 4; /* the first rows, which `exec` lacks */
static const struct config_row rows[] = {
	{ "no-volumes", CONFIG_BOOL, offsetof(struct exec_options, no_volumes), NULL, NULL,
	  "leave out the volumes of the service\n"
	  "Writes at their paths are discarded, and host paths stay mounted. The option is "
	  "required if the instance has written to a VOLUME of its image.",
	  0, 0 },
	{ "rm", CONFIG_BOOL, offsetof(struct exec_options, remove), NULL, NULL,
	  "no effect; the container is always removed", 0, 0 },
	{ "write-volumes", CONFIG_BOOL, offsetof(struct exec_options, write_volumes), NULL, NULL,
	  "allow writes to the volumes of a running database\n"
	  "The option covers its host paths too. Its server is still refused.",
	  0, 0 },
	{ "with-entrypoint", CONFIG_BOOL, offsetof(struct exec_options, request.with_entrypoint),
	  NULL, NULL, "pass the command to the entry point, as Compose does", 0, 0 },
	{ "interactive", CONFIG_BOOL, offsetof(struct exec_options, request.input), NULL, NULL,
	  "pass standard input (-i); the default, which =false turns off", 0, 0 },
	{ "tty", CONFIG_BOOL, offsetof(struct exec_options, request.terminal), NULL, NULL,
	  "give the command a terminal (-t); -it sets both\n"
	  "That is the default if standard input and output are a terminal. Input from a pipe or "
	  "a file is refused.",
	  0, 0 },
	{ "no-tty", CONFIG_BOOL, offsetof(struct exec_options, no_terminal), NULL, NULL,
	  "give the command no terminal, as in Compose (-T)", 0, 0 },
	{ "env", CONFIG_STRV, offsetof(struct exec_options, request.env), NULL, "KEY=VALUE",
	  "set a variable (-e); may be repeated", 0, 0 },
	{ "user", CONFIG_STRING, offsetof(struct exec_options, request.user), NULL, "USER",
	  "run as this user instead of the service's (-u)", 0, 0 },
	{ "workdir", CONFIG_STRING, offsetof(struct exec_options, request.directory), NULL, "DIR",
	  "run in this directory (-w)", 0, 0 },
	CONFIG_END,
};
static const struct short_option shorts[] = {
	{ 'i', "interactive" }, { 't', "tty" },	   { 'e', "env" }, { 'u', "user" },
	{ 'w', "workdir" },	{ 'T', "no-tty" }, { 0, NULL },
};
const struct verb_options options_exec = { rows + RUN_ROWS, sizeof(struct exec_options), shorts };
const struct verb_options options_run = { rows, sizeof(struct exec_options), shorts };

/* --- standard input */

/* Whether the flag is written with a false value, as in `--interactive=false`. */
static bool is_turned_off(const struct command *command, const char *key)
{
	for (size_t i = 0; i + strv_count(command->words + 1) < (size_t)command->argc; i++) {
		const char *value = NULL;
		const struct config_row *row =
			arguments_option(&options_run, command->argv[i], &value);

		if (row && streq(row->key, key) && boolean_parse(value) == 0)
			return true;
	}
	return false;
}

/* A job in the background would be stopped when it reads the terminal. */
static bool is_in_foreground(void)
{
	return tcgetpgrp(STDIN_FILENO) == getpgrp();
}

/* Reads nothing and does not wait, because a pipe may stay open and silent. */
static bool has_input(void)
{
	struct stat input, null;

	if (isatty(STDIN_FILENO))
		return is_in_foreground();
	return fstat(STDIN_FILENO, &input) == 0 &&
	       !(S_ISCHR(input.st_mode) && stat("/dev/null", &null) == 0 &&
		 input.st_rdev == null.st_rdev);
}

static int choose_input(const struct command *command, struct attach_command *request,
			struct failure *failure)
{
	const bool no_terminal = ((const struct exec_options *)command->options)->no_terminal;

	if (no_terminal && request->terminal)
		return failure_set(failure, FAILURE_INVALID, "specify only one of them",
				   "cannot use option -T: it conflicts with -t");
	if (request->input || is_turned_off(command, "interactive"))
		return 0;
	request->input = has_input();
	if (!no_terminal && !is_turned_off(command, "tty"))
		request->terminal |= isatty(STDOUT_FILENO) && is_in_foreground();
	return 0;
}

/* --- the verbs */

static int check(char *const *line, const struct attach_command *command, struct failure *failure)
{
	_cleanup_free_ char *invalid = strv_find_invalid(line);

	if (invalid)
		return failure_set(failure, FAILURE_INVALID, "pass such bytes as input",
				   "cannot pass argument '%s': it is not UTF-8", invalid);
	for (char **variable = command->env; variable && *variable; variable++)
		if (**variable == '=' || !strchr(*variable, '='))
			return failure_set(failure, FAILURE_INVALID, "write KEY=VALUE",
					   "cannot set variable '%s': it lacks a name or a value",
					   *variable);
	if (command->terminal && command->input && !isatty(STDIN_FILENO))
		return failure_set(
			failure, FAILURE_INVALID, "leave out -t",
			"cannot run `%s` in a terminal: standard input is not a terminal",
			command->command[0]);
	return 0;
}

/* An older agentd never mounts a volume, so only a schedule needs newer members for --no-volumes.
 */
static int choose_volumes(struct ployzctl *ctl, const struct exec_options *options,
			  struct attach_command *request, struct failure *failure)
{
	if (options->no_volumes && options->write_volumes)
		return failure_set(failure, FAILURE_INVALID, "specify only one of them",
				   "cannot use option --no-volumes: it conflicts with "
				   "--write-volumes");
	if (options->no_volumes)
		ctl->novelty = nullptr;
	request->volumes = options->no_volumes	    ? ATTACH_VOLUMES_NONE
			   : options->write_volumes ? ATTACH_VOLUMES_WRITABLE
						    : ATTACH_VOLUMES_GUARDED;
	return 0;
}

static int attach(struct ployzctl *ctl, struct replica *replica, struct attach_command *command,
		  struct failure *failure)
{
	const bool spawns = streq(ctl->verb->name, "run");
	const struct channel_options options = { .input = command->input ? STDIN_FILENO : -1,
						 .output = STDOUT_FILENO,
						 .command = true,
						 .terminal = command->terminal };
	_cleanup_close_ int stream = -1;

	channel_prepare();
	if (session_open(ctl))
		return -ENOTCONN;
	if (command->terminal)
		channel_measure(command);
	stream = replica_open(ctl, replica, spawns ? SUBJECT_AGENT_SPAWN : SUBJECT_AGENT_EXEC,
			      &command->target, NULL, failure);
	return stream < 0 ? stream : channel_run(stream, &options, failure);
}

int verb_exec(struct ployzctl *ctl, const struct command *command)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(replica_clear) struct replica replica = { 0 };
	struct attach_command request = ((const struct exec_options *)command->options)->request;
	int r = target_parse(command->words[0], TARGET_REPLICA, &replica.target, &failure);

	request.command = command->words + 1;
	if (r == 0)
		r = choose_input(command, &request, &failure)
			    ?: check(command->argv, &request, &failure);
	if (r == 0 && streq(ctl->verb->name, "run"))
		r = choose_volumes(ctl, command->options, &request, &failure);
	if (r == 0)
		r = attach(ctl, &replica, &request, &failure);
	if (failure_is_set(&failure))
		session_report(&failure);
	if (r >= 0)
		return r;
	return ctl->signalled ? EXIT_INTERRUPTED : EXIT_OWN_FAILURE;
}
