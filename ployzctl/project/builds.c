/* Builds the images of a Compose project with the operator's docker or podman.
 *
 * An image is named after its id. A plain tag would mean the newest build in the cluster, so that a
 * reverted change, which the builder's cache answers with an older image, would not be deployed. */
#include "ployzctl/project/project.h"

#include <fcntl.h>
#include <sys/mman.h>
#include <sys/utsname.h>

#define REPOSITORY "localhost/ployz/"
#define ID_DIGITS 16

struct builder {
	const struct project *project;
	const char *engine;
	const char *platform; /* that of the session's machine, or NULL if it is this host's */
	char **environment;
};

static void builder_clear(const struct builder *builder)
{
	strv_free(builder->environment);
}

/* Returns the build whose result the service runs: its own, or that of a service with its image. */
static const struct node *build_of(const struct project *project, const struct service *service)
{
	const struct compose *c = &project->compose;
	const char *image =
		compose_text(node_get(node_get(c->manifest, "services"), service->name), "image");
	const struct node *found = node_get(c->builds, service->name);

	NODE_EACH (build, c->builds) {
		_cleanup_free_ char *a = found ? NULL : image_tagged(image);
		_cleanup_free_ char *b = found ? NULL : image_tagged(compose_text(build, "image"));

		if (!found && streq(a, b))
			found = build;
	}
	return found;
}

static void set_image(struct service *service, const char *image)
{
	free(service->image);
	service->image = xstrdup(image);
	if (str_starts(image, REPOSITORY))
		service->pull = PULL_MISSING;
}

void builds_assume(const struct project *project, bool explain)
{
	for (size_t i = 0; i < project->manifest->n_services; i++) {
		struct service *service = &project->manifest->services[i];
		const struct service *running =
			project->release
				? manifest_service(project->release->manifest, service->name)
				: NULL;

		if (!build_of(project, service))
			continue;
		if (service->pull == PULL_NEVER)
			service->pull = PULL_MISSING;
		if (running && str_starts(running->image, REPOSITORY))
			set_image(service, running->image);
		if (explain)
			terminal_line(stderr,
				      "note: a plan does not build; if the build of service %s "
				      "gives a new "
				      "image, the deploy also replaces it",
				      service->name);
	}
}

/* --- the builder's command */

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

/* Returns the command without its tag and context. */
static char **command_of(const struct builder *builder, const struct node *build,
			 char ***environment)
{
	static const char *const options[][2] = {
		{ "target", "target" },
		{ "network", "network" },
		{ "shm_size", "shm-size" },
		{ "cache_from", "cache-from" },
		{ "cache_to", "cache-to" },
		{ "extra_hosts", "add-host" },
		{ "labels", "label" },
		{ "ssh", "ssh" },
		{ "no_cache_filter", "no-cache-filter" },
		{ "additional_contexts", "build-context" },
	};
	const struct compose *c = &builder->project->compose;
	const char *context = compose_text(build, "context"),
		   *file = compose_text(build, "dockerfile");
	char **argv = strv_copy((char *[]){ (char *)builder->engine, "build", NULL });

	for (size_t i = 0; i < ARRAY_SIZE(options); i++) {
		add_option(&argv, options[i][1], compose_text(build, options[i][0]));
		NODE_EACH (item, node_get(build, options[i][0]))
			add_option(&argv, options[i][1],
				   item->key && node_text(item) ? compose_print(c, "%s=%s", item->key, item->text)
								: item->key ?: item->text);
	}
	NODE_EACH (arg, node_get(build, "args"))
		if (node_text(arg))
			add_argument(&argv, environment, arg);
	NODE_EACH (secret, node_get(build, "secrets"))
		add_secret(&argv, environment, secret);
	add_option(&argv, "no-cache", compose_is(build, "no_cache") ? "true" : NULL);
	add_option(&argv, "pull", compose_is(build, "pull") ? "true" : NULL);
	add_option(&argv, "platform", compose_text(build, "platform") ?: builder->platform);
	/* Podman's own format has no HEALTHCHECK. */
	add_option(&argv, "format", streq(builder->engine, "podman") ? "docker" : NULL);
	add_option(&argv, "file",
		   compose_at(build, "dockerfile_inline") ? "-"
		   : file && *context == '/'		  ? compose_path(c, context, file)
							  : file);
	return argv;
}

/* --- building */

static bool succeeds(const struct builder *builder, const char *const *argv)
{
	_cleanup_close_ int null = open("/dev/null", O_RDWR | O_CLOEXEC);

	return tool_run(argv, builder->environment, (int[]){ null, null, null }) == 0;
}

/* `ployzctl dev` may have started the only engine of this host. */
static int find_engine(struct builder *builder)
{
	const char *logs = builder->project->ctl->context.logs;
	_cleanup_free_ char *socket = logs ? xasprintf("%s/../run/docker.sock", logs) : NULL;
	static const char *const engines[] = { "docker", "podman" };

	builder->environment = strv_copy(environ);
	/* An attestation has the time of the build, and so would change the id. */
	strv_push(&builder->environment, xstrdup("BUILDX_NO_DEFAULT_ATTESTATIONS=1"));
	if (socket && !getenv("DOCKER_HOST") && access(socket, W_OK) == 0 &&
	    !succeeds(builder, (const char *[]){ "docker", "version", NULL })) {
		char *setting = xasprintf("DOCKER_HOST=unix://%s", socket);

		setenv("DOCKER_HOST", strchr(setting, '=') + 1, true);
		strv_push(&builder->environment, setting);
	}
	for (size_t i = 0; !builder->engine && i < ARRAY_SIZE(engines); i++)
		if (succeeds(builder, (const char *[]){ engines[i], "version", NULL }))
			builder->engine = engines[i];
	return builder->engine
		       ? 0
		       : session_refuse(
				 FAILURE_FAILED, "install or start one of them, or set DOCKER_HOST",
				 "cannot build the images: neither `docker version` nor `podman "
				 "version` succeeds on this host");
}

static int find_platform(struct builder *builder)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(agent_listed_freep) struct agent_listed *listed = NULL;
	const struct project *project = builder->project;
	struct utsname host;

	if (await_answer(project->ctl, SUBJECT_AGENT_LIST,
			 &(struct agent_list){ .command.ns = project->manifest->ns }, CHANGE_USEC,
			 &listed, &failure) < 0)
		return await_report(project->ctl, &failure);
	if (listed->arch && uname(&host) == 0 &&
	    !streq(arch_name(host.machine), arch_name(listed->arch)))
		builder->platform =
			compose_print(&project->compose, "linux/%s", arch_name(listed->arch));
	return 0;
}

/* A name without a slash would be looked up among the registry's official images. */
static bool is_published(const struct builder *builder, const struct node *build)
{
	const char *image = compose_text(build, "image"),
		   *policy = compose_text(build, "pull_policy");

	if (!strchr(image, '/') || streq(policy, "build") || streq(policy, "never"))
		return false;
	if (!succeeds(builder,
		      (const char *[]){ builder->engine, "manifest", "inspect", image, NULL })) {
		terminal_line(stderr, "service %s: the registry does not provide %s", build->key,
			      image);
		return false;
	}
	terminal_line(stderr,
		      "warning: service %s runs the published image %s, and is not built; to build "
		      "it, add "
		      "--build, or write `pull_policy: build`",
		      build->key, image);
	return true;
}

/* Names the image `draft` after its id, and sends it. */
static int deliver(const struct builder *builder, const char *draft, const char **ret)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct ployzctl *ctl = builder->project->ctl;
	_cleanup_free_ char *id = NULL;
	char *name = NULL;
	int r = image_find_in(builder->engine, draft, &id, &failure);

	if (r < 0)
		return session_report(&failure);
	if (id)
		name = compose_print(&builder->project->compose, "%.*s:%.*s",
				     (int)strcspn(draft, ":"), draft, ID_DIGITS,
				     strchr(id, ':') ? strchr(id, ':') + 1 : id);
	if (!id ||
	    !succeeds(builder, (const char *[]){ builder->engine, "tag", draft, name, NULL }) ||
	    !succeeds(builder, (const char *[]){ builder->engine, "rmi", draft, NULL }))
		return session_refuse(FAILURE_FAILED,
				      "use a builder that loads its result into the engine",
				      "cannot name image %s: %s does not have it after the build",
				      draft, builder->engine);
	r = image_send(ctl, builder->engine, name, NULL, &failure);
	*ret = name;
	return r < 0 ? await_report(ctl, &failure) : r;
}

static int build_image(const struct builder *builder, const struct node *build, const char **ret)
{
	const char *text = compose_text(build, "dockerfile_inline") ?: "";
	_cleanup_free_ char *nonce = id_new();
	_cleanup_free_ char *draft = xasprintf(REPOSITORY "%s/%s:new-%s",
					       builder->project->manifest->ns, build->key, nonce);
	_cleanup_(strv_freep) char **environment = strv_copy(builder->environment);
	_cleanup_(strv_freep) char **argv = command_of(builder, build, &environment);
	_cleanup_close_ int input = memfd_create("Dockerfile", MFD_CLOEXEC);

	add_option(&argv, "tag", draft);
	strv_push(&argv, xstrdup("--"));
	strv_push(&argv, xstrdup(compose_text(build, "context")));
	terminal_line(stderr, "building service %s with %s", build->key, builder->engine);
	if (pwrite(input, text, strlen(text), 0) != (ssize_t)strlen(text) ||
	    tool_run((const char *const *)argv, environment,
		     (int[]){ input, STDERR_FILENO, STDERR_FILENO }) != 0)
		return session_refuse(
			FAILURE_FAILED, "correct what it reports, then " NEXT_REPEAT,
			"cannot build service %s (%s:%d): %s has failed, so nothing was deployed",
			build->key, build->file, build->line, builder->engine);
	return deliver(builder, draft, ret);
}

int builds_run(const struct project *project, bool always)
{
	_cleanup_(builder_clear) struct builder builder = { .project = project };
	_cleanup_(map_clear_borrowed) struct map images =
		MAP_INIT; /* a build as JSON → its image */
	int code = node_item(project->compose.builds, 0)
			   ? find_engine(&builder) ?: find_platform(&builder)
			   : 0;

	for (size_t i = 0; !code && i < project->manifest->n_services; i++) {
		struct service *service = &project->manifest->services[i];
		const struct node *build = build_of(project, service);
		_cleanup_(secret_text_freep) char *key = NULL;
		_cleanup_json_ json_t *json = NULL;
		const char *image = NULL;

		if (!build)
			continue;
		key = node_to_json(build, &json, NULL) == 0 ? json_sorted(json)
							    : xstrdup(build->key);
		image = map_get(&images, key);
		if (!image && !always && is_published(&builder, build))
			image = compose_text(build, "image");
		if (!image)
			code = build_image(&builder, build, &image);
		if (image) {
			map_put(&images, key, (char *)image);
			set_image(service, image);
		}
	}
	return code;
}
