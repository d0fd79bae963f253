/* `ployzctl join`: makes this machine a member of the cluster that issued the token. */
#include <unistd.h>

#include "ployzctl/cluster/setup/setup.h"

#define TOKEN_MAX 4096

static const struct config_row rows[] = { SETUP_ROWS, CONFIG_END };
const struct verb_options options_join = { rows, sizeof(struct setup_options), NULL };

/* Erases the token from argv, because other users can read the arguments of every process. */
static void hide(char **argv, const char *token)
{
	for (; *argv; argv++)
		if (streq(*argv, token))
			explicit_bzero(*argv, strlen(*argv));
}

/* Returns the token, which the caller owns, or NULL after printing an error. */
static char *read_token(const char *word, char **argv)
{
	char *token = NULL;
	int r;

	if (!streq(word, "-")) {
		hide(argv, word);
		return xstrdup(word);
	}
	r = fd_read(STDIN_FILENO, TOKEN_MAX, &token, NULL);
	if (r < 0)
		session_refuse(FAILURE_INVALID, "write the token to stdin",
			       "cannot read the token: %s", strerror(-r));
	return token;
}

static int finish(const struct setup *setup)
{
	const char *name, *issuer, *cluster = "?", *subnet = NULL;
	json_int_t machines;

	if (json_unpack(setup->admission, "{s:s, s:s, s:I, s?s, s?s}", "name", &name, "issuer",
			&issuer, "machines", &machines, "cluster", &cluster, "subnet", &subnet) < 0)
		return session_refuse(FAILURE_UNKNOWN, "run `ployzctl machine ls`",
				      "cannot confirm the join: meshd printed no result");
	if (setup->ctl->options.json) {
		setup_print_json(setup, json_incref(setup->admission));
	} else {
		terminal_line(stdout, "machine %s: joined cluster %s%s%s", name, cluster,
			      subnet ? ", containers in " : "", subnet ? subnet : "");
		setup_print_result(setup);
	}
	fflush(stdout);
	return plan_starts(setup) ? growth_await(setup->ctl, issuer, (size_t)machines) : EXIT_DONE;
}

static int join(struct setup *setup, char *text)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(token_freep) struct token *token = NULL;
	int code;

	text[strcspn(text, " \t\r\n")] = '\0';
	if (token_parse(text, &token, &failure) < 0)
		return session_report(&failure);
	setup->token = text;
	code = setup_run(setup);
	return code ? code : finish(setup);
}

int verb_join(struct ployzctl *ctl, const struct command *command)
{
	_cleanup_(secret_text_freep) char *token = read_token(command->words[0], command->argv);
	_cleanup_(setup_clear) struct setup setup = {
		.ctl = ctl, .options = *(const struct setup_options *)command->options, .lock = -1
	};
	const int code = token ? join(&setup, token) : EXIT_USAGE;

	return code < 0 ? EXIT_DONE : code;
}
