/* `ployzctl join`: makes this machine a member of the cluster that the token names. meshd does it,
 * and reads the token from its stdin. */
#include <fcntl.h>
#include <signal.h>
#include <spawn.h>
#include <sys/wait.h>
#include <systemd/sd-daemon.h>
#include <unistd.h>

#include "ployzctl/ployzctl.h"

#define TOKEN_MAX 4096
#define ANSWER_MAX 65536
#define UNITS_CONFIG "/etc/ployz/ployz.conf" /* the only one that the units read */

struct join_options {
	char *config;
	char *name;
	bool no_start;
};
static const struct config_row rows[] = {
	{ "config", CONFIG_STRING, offsetof(struct join_options, config), UNITS_CONFIG, "FILE",
	  "the configuration of the daemons", 0, 0 },
	{ "name", CONFIG_STRING, offsetof(struct join_options, name), NULL, "NAME",
	  "name of this machine; the host name when not given", 0, 0 },
	{ "no-start", CONFIG_BOOL, offsetof(struct join_options, no_start), NULL, NULL,
	  "do not enable and start ployz.target", 0, 0 },
	CONFIG_END,
};

/* Other users can read the arguments of every process. */
static void hide(char **argv, const char *token)
{
	for (; *argv; argv++)
		if (streq(*argv, token))
			explicit_bzero(*argv, strlen(*argv));
}

/* Owned by the caller; NULL after a message. */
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

struct meshd_run {
	pid_t pid;
	int input, output; /* its stdin and stdout */
};

/* ^C reaches meshd too, which removes what it has made; this process waits for it. 0 or negative
 * errno. */
static int start_meshd(char *const *argv, struct meshd_run *ret)
{
	posix_spawn_file_actions_t files;
	posix_spawnattr_t attributes;
	int in[2], out[2], r;
	sigset_t signals;

	if (pipe2(in, O_CLOEXEC) < 0)
		return -errno;
	if (pipe2(out, O_CLOEXEC) < 0) {
		r = -errno;
		close(in[0]);
		close(in[1]);
		return r;
	}
	signal(SIGINT, SIG_IGN);
	signal(SIGPIPE, SIG_IGN);
	sigemptyset(&signals);
	sigaddset(&signals, SIGINT);
	sigaddset(&signals, SIGPIPE);
	posix_spawn_file_actions_init(&files);
	posix_spawn_file_actions_adddup2(&files, in[0], STDIN_FILENO);
	posix_spawn_file_actions_adddup2(&files, out[1], STDOUT_FILENO);
	posix_spawnattr_init(&attributes);
	posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGDEF);
	posix_spawnattr_setsigdefault(&attributes, &signals);
	r = -posix_spawn(&ret->pid, argv[0], &files, &attributes, argv, environ);
	posix_spawnattr_destroy(&attributes);
	posix_spawn_file_actions_destroy(&files);
	close(in[0]);
	close(out[1]);
	ret->input = in[1];
	ret->output = out[0];
	if (r < 0) {
		close(in[1]);
		close(out[0]);
	}
	return r;
}

/* The exit status; *ret_answer is what it has printed, owned by the caller. */
static int finish_meshd(const struct meshd_run *meshd, const char *token, char **ret_answer)
{
	int status;

	/* A meshd that has ended before it reads has printed the reason. */
	fd_write(meshd->input, token, strlen(token));
	close(meshd->input);
	if (fd_read(meshd->output, ANSWER_MAX, ret_answer, NULL) < 0)
		*ret_answer = xstrdup("");
	close(meshd->output);
	while (waitpid(meshd->pid, &status, 0) < 0)
		if (errno != EINTR)
			return EXIT_BUG;
	return WIFEXITED(status) ? WEXITSTATUS(status) : EXIT_BUG;
}

static int finish_join(struct ployzctl *ctl, const struct join_options *options, const char *answer)
{
	_cleanup_json_ json_t *json = json_bounded(answer, strlen(answer), 0, NULL);
	const char *name = json_string_value(json_object_get(json, "name"));
	const char *cluster = json_string_value(json_object_get(json, "cluster"));
	const char *subnet = json_string_value(json_object_get(json, "subnet"));
	const char *issuer = json_string_value(json_object_get(json, "issuer"));
	size_t machines = (size_t)json_integer_value(json_object_get(json, "machines"));

	if (ctl->options.json)
		session_json_value(json_incref(json));
	else
		terminal_line(stdout, "machine %s: joined cluster %s%s%s", name ? name : "?",
			      cluster ? cluster : "?", subnet ? ", containers in " : "",
			      subnet ? subnet : "");
	fflush(stdout);
	if (issuer && !options->no_start && streq(options->config, UNITS_CONFIG) && sd_booted() > 0)
		return join_start(ctl, issuer, machines);
	if (!ctl->options.json)
		puts("  start    systemctl enable --now ployz.target\n"
		     "  check    ployzctl machine ls");
	return EXIT_DONE;
}

static int join(struct ployzctl *ctl, const struct join_options *options, const char *token)
{
	_cleanup_free_ char *directory = programs_directory(), *answer = NULL;
	_cleanup_free_ char *program = xasprintf("%s/meshd", directory);
	/* Its messages about normal steps are for the journal. A configuration is not needed. */
	char *const argv[] = { program,
			       (char *)"--join",
			       (char *)"--log-level",
			       (char *)"4",
			       (char *)"--config",
			       options->config,
			       (char *)"--choose",
			       (char *)"auto",
			       options->name ? (char *)"--name" : NULL,
			       options->name,
			       NULL };
	struct meshd_run meshd = { .input = -1, .output = -1 };
	int code, r = start_meshd(argv, &meshd);

	if (r < 0)
		return session_refuse(FAILURE_NOT_FOUND, "install all of ployz",
				      "cannot run %s: %s", program, strerror(-r));
	code = finish_meshd(&meshd, token, &answer);
	signal(SIGINT, SIG_DFL);
	return code ? code : finish_join(ctl, options, answer);
}

int verb_join(struct ployzctl *ctl, int argc, char **argv)
{
	_cleanup_(strv_freep) char **words = NULL;
	_cleanup_(secret_text_freep) char *token = NULL;
	struct join_options options;
	int code = arguments_take(ctl, "join", rows, NULL, &options, argc, argv, 1, 1, &words);

	if (!code) {
		token = read_token(words[0], argv);
		code = token ? engine_version_check(options.config) : EXIT_USAGE;
	}
	if (!code)
		code = join(ctl, &options, token);
	config_clear(rows, &options);
	return MAX2(code, 0);
}
