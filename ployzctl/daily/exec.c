/* `ployzctl exec` and `run`: a command in an instance, or in a new container like it. */
#include "ployzctl/daily/daily.h"

#define EXIT_OWN_FAILURE 125 /* every other code may be the command's */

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

/* Returns the arguments with `-it` as two options, and with `--` before the command, so that none
 * of its options passes for one of ployzctl. */
static char **separate(char *const *argv)
{
	const struct verb_syntax syntax = { .rows = rows, .shorts = shorts };
	size_t words = 0; /* the verb, the service and the program */
	char **line = NULL;

	for (; *argv && !streq(*argv, "--"); argv++) {
		const bool both = streq(*argv, "-it") || streq(*argv, "-ti");
		const char *value = NULL;
		const struct config_row *row = arguments_option(&syntax, *argv, &value);

		if (**argv != '-' && ++words == 3) {
			strv_push(&line, xstrdup("--"));
			break;
		}
		strv_push(&line, xstrdup(both ? "-i" : *argv));
		if (both)
			strv_push(&line, xstrdup("-t"));
		else if (row && row->type != CONFIG_BOOL && !value && argv[1])
			strv_push(&line, xstrdup(*++argv));
	}
	for (; *argv; argv++)
		strv_push(&line, xstrdup(*argv));
	return line;
}

static int check(char *const *line, const struct attach_command *command, struct failure *failure)
{
	for (char *const *word = line; *word; word++) {
		_cleanup_free_ char *valid = str_valid(*word, strlen(*word));

		if (!streq(valid, *word))
			return failure_set(failure, FAILURE_INVALID,
					   "pass such bytes as input, with -i",
					   "cannot pass argument '%s': it is not UTF-8", valid);
	}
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

int verb_exec(struct ployzctl *ctl, _unused_ int argc, char **argv)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(strv_freep) char **line = separate(argv), **words = NULL;
	_cleanup_(replica_clear) struct replica replica = { 0 };
	struct attach_command command = { 0 };
	CLEANUP_OPTIONS(rows, &command);
	int r = arguments_take(ctl, ctl->verb->name, rows, shorts, &command, (int)strv_count(line),
			       line, 2, SIZE_MAX, &words);

	if (r)
		return r < 0 ? EXIT_DONE : EXIT_OWN_FAILURE;
	command.command = words + 1;
	r = replica_parse(words[0], &replica, &failure) ?: check(line, &command, &failure);
	if (r == 0)
		r = attach(ctl, &replica, &command, &failure);
	if (failure_is_set(&failure))
		session_report(&failure);
	if (r >= 0)
		return r;
	return ctl->signalled ? EXIT_INTERRUPTED : EXIT_OWN_FAILURE;
}
