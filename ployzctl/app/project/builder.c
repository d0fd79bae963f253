/* Finds the operator's docker or podman, and the builders that it has.
 *
 * Docker 20.10 has BuildKit, but uses it only with DOCKER_BUILDKIT=1. Since Docker 23 it is the
 * plugin buildx, and that variable fails without the plugin. */
#include "ployzctl/app/project/project.h"
#include "ployzctl/client/attach/attach.h"

#include <fcntl.h>
#include <sys/mman.h>

#define OUTPUT_MAX ((size_t)1 << 20) /* bytes */
#define BUILDKIT "DOCKER_BUILDKIT"
#define NEXT_BUILDX                                                                           \
	"install Docker 23 or newer with the package docker-buildx (docker-buildx-plugin in " \
	"Docker's own repository)"

void builder_clear(struct builder *builder)
{
	strv_free(builder->environment);
	for (size_t i = 0; i < builder->n_modes; i++)
		free(builder->modes[i].help);
}

bool builder_succeeds(const struct builder *builder, const char *const *argv)
{
	_cleanup_close_ int null = open("/dev/null", O_RDWR | O_CLOEXEC);

	return tool_run(argv, builder->environment, (int[]){ null, null, null }) == 0;
}

char *builder_output(char *const *environment, const char *const *argv)
{
	_cleanup_close_ int null = open("/dev/null", O_RDWR | O_CLOEXEC);
	_cleanup_close_ int output = memfd_create("output", MFD_CLOEXEC);
	char *text = NULL;

	if (output < 0 || tool_run(argv, environment, (int[]){ null, output, null }) != 0 ||
	    lseek(output, 0, SEEK_SET) < 0 || fd_read(output, OUTPUT_MAX, &text, NULL) < 0)
		return NULL;
	return text;
}

/* `setting` may be NULL. */
static char *output_of(const struct builder *builder, const char *setting, const char *const *argv)
{
	_cleanup_(strv_freep) char **environment = strv_copy(builder->environment);

	if (setting)
		strv_push(&environment, xstrdup(setting));
	return builder_output(environment, argv);
}

static bool add_mode(struct builder *builder, const char *setting)
{
	char *help = output_of(builder, setting,
			       (const char *[]){ builder->engine, "build", "--help", NULL });

	if (help)
		builder->modes[builder->n_modes++] = (struct builder_mode){ setting, help };
	return help;
}

/* Docker's client may use Podman's socket, which has no BuildKit. */
static void find_modes(struct builder *builder, const char *version, bool classic)
{
	if (streq(builder->engine, "podman")) {
		add_mode(builder, NULL);
		return;
	}
	builder->lacks_bridge = !builder_succeeds(
		builder, (const char *[]){ builder->engine, "network", "inspect", "bridge", NULL });
	if (!classic && !strstr(version, "Podman"))
		builder->lacks_buildkit = !add_mode(builder, BUILDKIT "=1");
	add_mode(builder, builder->lacks_buildkit ? NULL : BUILDKIT "=0");
}

/* `ployzctl dev` may have started the only engine of this host. */
int builder_open(struct builder *builder, const struct ployzctl *ctl)
{
	static const char *const engines[] = { "docker", "podman" };
	const char *logs = ctl->context.logs;
	const bool classic = boolean_parse(getenv(BUILDKIT)) == 0;
	_cleanup_free_ char *socket = logs ? xasprintf("%s/../run/docker.sock", logs) : NULL;

	unsetenv(BUILDKIT);
	builder->environment = strv_copy(environ);
	/* An attestation has the time of the build, and so would change the id. */
	strv_push(&builder->environment, xstrdup("BUILDX_NO_DEFAULT_ATTESTATIONS=1"));
	if (socket && !getenv("DOCKER_HOST") && access(socket, W_OK) == 0 &&
	    !builder_succeeds(builder, (const char *[]){ "docker", "version", NULL })) {
		char *setting = xasprintf("DOCKER_HOST=unix://%s", socket);

		setenv("DOCKER_HOST", strchr(setting, '=') + 1, true);
		strv_push(&builder->environment, setting);
	}
	for (size_t i = 0; !builder->n_modes && i < ARRAY_SIZE(engines); i++) {
		_cleanup_free_ char *version =
			output_of(builder, NULL, (const char *[]){ engines[i], "version", NULL });

		builder->engine = engines[i];
		if (version)
			find_modes(builder, version, classic);
	}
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
