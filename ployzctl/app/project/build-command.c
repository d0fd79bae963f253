/* Translates the `build` of a Compose service into the builder's command line, and runs it. */
#include "ployzctl/app/project/project.h"
#include "ployzctl/client/attach/attach.h"

#include <sys/mman.h>

static void add_option(char ***argv, const char *option, const char *value)
{
	if (value)
		strv_push(argv, xasprintf("--%s=%s", option, value));
}

/* Other users can read a process's arguments, but not its environment. */
static void add_argument(char ***argv, char ***environment, const struct node *arg)
{
	_cleanup_free_ char *pair = xasprintf("%s=%s", arg->key, arg->text);
	const char *set = getenv(arg->key);
	const bool hidden = arg->written && (set ? streq(set, arg->text)
						 : !str_starts(arg->key, "DOCKER_") &&
							     !str_starts(arg->key, "LD_"));

	add_option(argv, "build-arg", hidden ? arg->key : pair);
	if (hidden && !set)
		strv_push(environment, steal(pair));
}

static void add_secret(char ***argv, char ***environment, const struct node *secret)
{
	const char *id = compose_text(secret, "target") ?: compose_text(secret, "source");
	const size_t number = strv_count(*argv);

	if (compose_at(secret, "file")) {
		strv_push(argv,
			  xasprintf("--secret=id=%s,src=%s", id, compose_text(secret, "file")));
		return;
	}
	strv_push(argv, xasprintf("--secret=id=%s,env=PLOYZ_SECRET_%zu", id, number));
	strv_push(environment,
		  xasprintf("PLOYZ_SECRET_%zu=%s", number, compose_text(secret, "content")));
}

/* Returns an item of a list, or one of a mapping as KEY=VALUE or KEY. */
static const char *item_text(const struct compose *c, const struct node *item)
{
	if (!item->key)
		return item->text;
	return node_text(item) ? compose_print(c, "%s=%s", item->key, item->text) : item->key;
}

/* Returns the value of --file, or NULL for the builder's default. */
static const char *dockerfile_of(const struct compose *c, const struct node *build)
{
	const char *context = compose_text(build, "context");
	const char *file = compose_text(build, "dockerfile");

	if (compose_at(build, "dockerfile_inline"))
		return "-";
	return file && *context == '/' ? compose_path(c, context, file) : file;
}

/* Returns the command without its tag and context. */
static char **command_of(const struct build_command *command, char ***environment)
{
	static const char *const options[][2] = {
		{ "target", "target" },
		{ "network", "network" },
		{ "shm_size", "shm-size" },
		{ "extra_hosts", "add-host" },
		{ "labels", "label" },
		{ "ssh", "ssh" },
		{ "no_cache_filter", "no-cache-filter" },
	};
	const struct builder *builder = command->builder;
	const struct node *build = command->build;
	const struct compose *c = command->contexts->compose;
	char **argv = strv_copy((char *[]){ (char *)builder->engine, "build", NULL });

	for (size_t i = 0; i < ARRAY_SIZE(options); i++) {
		add_option(&argv, options[i][1], compose_text(build, options[i][0]));
		NODE_EACH (item, node_get(build, options[i][0]))
			add_option(&argv, options[i][1], item_text(c, item));
	}
	NODE_EACH (item, node_get(build, "additional_contexts"))
		strv_push(&argv,
			  xasprintf("--build-context=%s=%s", item->key,
				    build_contexts_get(command->contexts, node_text(item) ?: "")));
	NODE_EACH (arg, node_get(build, "args"))
		if (node_text(arg))
			add_argument(&argv, environment, arg);
	NODE_EACH (secret, node_get(build, "secrets"))
		add_secret(&argv, environment, secret);
	if (builder->lacks_bridge && !compose_at(build, "network"))
		add_option(&argv, "network", "host");
	add_option(&argv, "no-cache", compose_is(build, "no_cache") ? "true" : NULL);
	add_option(&argv, "pull", compose_is(build, "pull") ? "true" : NULL);
	add_option(&argv, "platform", compose_text(build, "platform") ?: command->platform);
	/* Podman's own format has no HEALTHCHECK. */
	add_option(&argv, "format", streq(builder->engine, "podman") ? "docker" : NULL);
	add_option(&argv, "file", dockerfile_of(c, build));
	return argv;
}

/* Returns whether it has added any. */
static bool add_caches(char ***argv, const struct builder_mode *mode, const struct node *build)
{
	static const char *const options[][2] = { { "cache_from", "cache-from" },
						  { "cache_to", "cache-to" } };
	const size_t before = strv_count(*argv);

	for (size_t i = 0; i < ARRAY_SIZE(options); i++) {
		const struct node *caches = node_get(build, options[i][0]);

		if (caches && !builder_has(mode, options[i][1])) {
			terminal_line(stderr, "note: the builder ignores `%s` of service %s",
				      options[i][0], build->key);
			continue;
		}
		NODE_EACH (cache, caches)
			add_option(argv, options[i][1], cache->text);
	}
	return strv_count(*argv) > before;
}

static void print_log(int log)
{
	_cleanup_free_ char *text = nullptr;
	_cleanup_(strv_freep) char **lines = nullptr;
	const int r =
		lseek(log, 0, SEEK_SET) < 0 ? -errno : fd_read(log, INT32_MAX, &text, nullptr);

	lines = strv_split(r < 0 ? "" : text, "\r\n");
	for (char **line = lines; line && *line; line++)
		terminal_line(stderr, "%s", *line);
	if (r < 0)
		terminal_line(stderr, "warning: cannot read the builder's output: %s",
			      strerror(-r));
}

bool build_command_run(const struct build_command *command, bool *caches)
{
	const struct node *build = command->build;
	const char *text = compose_text(build, "dockerfile_inline") ?: "";
	const char *context = build_contexts_get(command->contexts, compose_text(build, "context"));
	_cleanup_(strv_freep) char **environment = strv_copy(command->builder->environment);
	_cleanup_(strv_freep) char **argv = command_of(command, &environment);
	_cleanup_close_ int input = memfd_create("Dockerfile", MFD_CLOEXEC);
	_cleanup_close_ int log = command->is_quiet ? memfd_create("log", MFD_CLOEXEC) : -1;
	const int output = log < 0 ? STDERR_FILENO : log;

	if (command->mode->setting)
		strv_push(&environment, xstrdup(command->mode->setting));
	if (caches)
		*caches = add_caches(&argv, command->mode, build);
	add_option(&argv, "tag", command->tag);
	strv_push(&argv, xstrdup("--"));
	strv_push(&argv, xstrdup(context));
	if (pwrite(input, text, strlen(text), 0) == (ssize_t)strlen(text) &&
	    tool_run((const char *const *)argv, environment, (int[]){ input, output, output }) == 0)
		return true;
	if (log >= 0)
		print_log(log);
	return false;
}
