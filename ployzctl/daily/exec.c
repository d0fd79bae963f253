/* `ployzctl exec` and `run`: a command in an instance, or in a new container like it. */
#include "ployzctl/daily/daily.h"

static const struct config_row rows[] = {
	{ "interactive", CONFIG_BOOL, offsetof(struct attach_command, input), NULL, NULL,
	  "pass standard input to the command (-i)", 0, 0 },
	{ "tty", CONFIG_BOOL, offsetof(struct attach_command, terminal), NULL, NULL,
	  "give the command a terminal (-t); -it sets both", 0, 0 },
	{ "env", CONFIG_STRV, offsetof(struct attach_command, env), NULL, "KEY=VALUE",
	  "set a variable (-e); may be repeated", 0, 0 },
	{ "user", CONFIG_STRING, offsetof(struct attach_command, user), NULL, "USER",
	  "run as this user instead of the service's (-u)", 0, 0 },
	{ "workdir", CONFIG_STRING, offsetof(struct attach_command, directory), NULL, "DIR",
	  "run in this directory (-w)", 0, 0 },
	CONFIG_END,
};
static const struct short_option shorts[] = {
	{ 'i', "interactive" }, { 't', "tty" },	    { 'e', "env" },
	{ 'u', "user" },	{ 'w', "workdir" }, { 0, NULL },
};
const struct verb_options options_exec = { rows, sizeof(struct attach_command), shorts };

static int check(char *const *line, const struct attach_command *command, struct failure *failure)
{
	_cleanup_free_ char *invalid = strv_find_invalid(line);

	if (invalid)
		return failure_set(failure, FAILURE_INVALID, "pass such bytes as input, with -i",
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
	struct attach_command request = *(const struct attach_command *)command->options;
	int r = target_parse(command->words[0], TARGET_REPLICA, &replica.target, &failure);

	request.command = command->words + 1;
	if (r == 0)
		r = check(command->argv, &request, &failure);
	if (r == 0)
		r = attach(ctl, &replica, &request, &failure);
	if (failure_is_set(&failure))
		session_report(&failure);
	if (r >= 0)
		return r;
	return ctl->signalled ? EXIT_INTERRUPTED : EXIT_OWN_FAILURE;
}
