/* Finds the operator's docker or podman, and the builders that it has.
 *
 * Docker 20.10 has BuildKit, but uses it only with DOCKER_BUILDKIT=1. Since Docker 23 it is the
 * plugin buildx, and that variable fails without the plugin. */
#include "ployzctl/app/project/project.h"
#include "ployzctl/client/attach/attach.h"

#include <fcntl.h>

#define BUILDKIT "DOCKER_BUILDKIT"
#define NEXT_BUILDX                                                                           \
	"install Docker 23 or newer with the package docker-buildx (docker-buildx-plugin in " \
	"Docker's own repository)"

#define ARGUMENTS(...) ((const char *const[]){ __VA_ARGS__, NULL })
#define ASK_VERSION(builder) ARGUMENTS((builder)->engine, "version")
#define ASK_BRIDGE(builder) ARGUMENTS((builder)->engine, "network", "inspect", "bridge")
#define ASK_OPTIONS(builder) ARGUMENTS((builder)->engine, "build", "--help")
#define ASK_IMAGE(builder, image) ARGUMENTS((builder)->engine, "image", "inspect", image)

void builder_free(struct builder *builder)
{
	if (!builder)
		return;
	queries_clear(&builder->queries);
	strv_free(builder->environment);
	free(builder);
}

bool builder_succeeds(const struct builder *builder, const char *const *argv)
{
	_cleanup_close_ int null = open("/dev/null", O_RDWR | O_CLOEXEC);

	return tool_run(argv, builder->environment, (int[]){ null, null, null }) == 0;
}

void builder_seek_image(struct builder *builder, const char *image)
{
	queries_begin(&builder->queries, NULL, ASK_IMAGE(builder, image));
}

bool builder_has_image(struct builder *builder, const char *image)
{
	return queries_output(&builder->queries, NULL, ASK_IMAGE(builder, image)) != NULL;
}

static bool add_mode(struct builder *builder, const char *setting)
{
	const char *help = queries_output(&builder->queries, setting, ASK_OPTIONS(builder));

	if (help)
		builder->modes[builder->n_modes++] = (struct builder_mode){ setting, help };
	return help;
}

/* Docker's client may use Podman's socket, which has no BuildKit. */
static void find_modes(struct builder *builder, const char *version)
{
	if (streq(builder->engine, "podman")) {
		add_mode(builder, NULL);
		return;
	}
	builder->lacks_bridge = !queries_output(&builder->queries, NULL, ASK_BRIDGE(builder));
	if (!builder->is_classic && !strstr(version, "Podman"))
		builder->lacks_buildkit = !add_mode(builder, BUILDKIT "=1");
	add_mode(builder, builder->lacks_buildkit ? NULL : BUILDKIT "=0");
}

/* `ployzctl dev` may have started the only engine of this host. */
struct builder *builder_new(const struct ployzctl *ctl)
{
	struct builder *builder = xcalloc(1, sizeof(*builder));
	const char *logs = ctl->context.logs;
	_cleanup_free_ char *socket = logs ? xasprintf("%s/../run/docker.sock", logs) : NULL;

	builder->engine = "docker";
	builder->is_classic = boolean_parse(getenv(BUILDKIT)) == 0;
	unsetenv(BUILDKIT);
	builder->environment = strv_copy(environ);
	/* An attestation has the time of the build, and so would change the id. */
	strv_push(&builder->environment, xstrdup("BUILDX_NO_DEFAULT_ATTESTATIONS=1"));
	if (socket && !getenv("DOCKER_HOST") && access(socket, W_OK) == 0 &&
	    !builder_succeeds(builder, ASK_VERSION(builder))) {
		char *setting = xasprintf("DOCKER_HOST=unix://%s", socket);

		setenv("DOCKER_HOST", strchr(setting, '=') + 1, true);
		strv_push(&builder->environment, setting);
	}
	builder->queries.environment = builder->environment;
	if (!builder->is_classic)
		queries_begin(&builder->queries, BUILDKIT "=1", ASK_OPTIONS(builder));
	queries_begin(&builder->queries, BUILDKIT "=0", ASK_OPTIONS(builder));
	queries_begin(&builder->queries, NULL, ASK_VERSION(builder));
	queries_begin(&builder->queries, NULL, ASK_BRIDGE(builder));
	return builder;
}

static void note_podman(void)
{
	_cleanup_free_ char *docker = programs_find("docker");

	if (docker)
		terminal_line(stderr,
			      "warning: `docker version` fails, so podman builds the images");
}

int builder_open(struct builder *builder, struct ployzctl *ctl)
{
	static const char *const engines[] = { "docker", "podman" };

	for (size_t i = 0; !builder->n_modes && i < ARRAY_SIZE(engines); i++) {
		const char *version = NULL;

		builder->engine = engines[i];
		version = queries_output(&builder->queries, NULL, ASK_VERSION(builder));
		if (version)
			find_modes(builder, version);
		if (await_pause(ctl, SIGNAL_USEC) < 0)
			return await_report(ctl, NULL);
	}
	if (builder->n_modes && streq(builder->engine, "podman"))
		note_podman();
	if (builder->n_modes)
		return 0;
	return session_refuse(FAILURE_FAILED, "install or start one of them, or set DOCKER_HOST",
			      "cannot build the images: neither `docker version` nor `podman "
			      "version` succeeds on this host");
}

bool builder_has(const struct builder_mode *mode, const char *option)
{
	_cleanup_free_ char *listed = xasprintf(" --%s ", option);

	return strstr(mode->help, listed);
}

/* Returns the first key of the build for which the mode has no option, or NULL. */
static const struct node *find_lacking(const struct builder_mode *mode, const struct node *build)
{
	static const char *const options[][2] = {
		{ "secrets", "secret" },
		{ "ssh", "ssh" },
		{ "additional_contexts", "build-context" },
		{ "no_cache_filter", "no-cache-filter" },
		{ "shm_size", "shm-size" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(options); i++) {
		const struct node *value = compose_at(build, options[i][0]);

		if (value && (value->count || *value->text) && !builder_has(mode, options[i][1]))
			return value;
	}
	return NULL;
}

const struct builder_mode *builder_choose(const struct builder *builder, const struct node *build)
{
	const struct node *key = find_lacking(&builder->modes[0], build);

	for (size_t i = 0; i < builder->n_modes; i++)
		if (!find_lacking(&builder->modes[i], build))
			return &builder->modes[i];
	session_refuse(
		FAILURE_FAILED, NEXT_BUILDX ", and do not set " BUILDKIT "=0",
		"cannot build service %s (%s:%d): this %s has no option for `%s`, so nothing "
		"was deployed",
		build->key, key->file, key->line, builder->engine, key->key);
	return NULL;
}

const char *builder_hint(const struct builder *builder)
{
	if (builder->lacks_buildkit)
		return "if the Dockerfile needs BuildKit, " NEXT_BUILDX
		       "; otherwise correct what it reports";
	return "correct what it reports, then " NEXT_REPEAT;
}
