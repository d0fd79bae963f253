/* Builds the images of a Compose project with the operator's docker or podman.
 *
 * An image is named after its id. A plain tag would mean the newest build in the cluster, so that a
 * reverted change, which the builder's cache answers with an older image, would not be deployed. */
#include "ployzctl/app/images/images.h"
#include "ployzctl/app/project/build-args.h"
#include "ployzctl/client/attach/attach.h"

#include <sys/utsname.h>

#define IMAGE_UNBUILT "localhost/not-yet-built" /* in a plan that is only shown */

struct building {
	const struct project *project;
	struct builder *builder; /* borrowed */
	const char *platform;	 /* that of the session's machine, or NULL if it is this host's */
	struct map images;	 /* result of build_key() → the name of its image (borrowed) */
	char **published, **unpublished; /* the names for which a registry was asked */
	char **sent;
	char **visited; /* names of services */
	bool always;	/* --build */
};

static void building_clear(struct building *building)
{
	map_clear_borrowed(&building->images);
	strv_free(building->published);
	strv_free(building->unpublished);
	strv_free(building->sent);
	strv_free(building->visited);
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
	if (str_starts(image, IMAGE_BUILT))
		service->pull = PULL_MISSING;
}

/* Returns the image of the committed service if a deploy has built it, or NULL. */
static const char *committed_image(const struct project *project, const char *name)
{
	const struct service *service =
		project->release ? manifest_service(project->release->manifest, name) : NULL;

	return service && str_starts(service->image, IMAGE_BUILT) ? service->image : NULL;
}

static void explain_build(struct service *service, const struct node *build, const char *committed)
{
	if (committed && build_args_changed(build, committed)) {
		set_image(service, IMAGE_UNBUILT);
		terminal_line(stderr,
			      "note: the build of service %s has other arguments or another "
			      "target; the deploy replaces the service if that gives a new image",
			      service->name);
		return;
	}
	terminal_line(stderr,
		      "note: a plan does not build; if the build of service %s gives a new "
		      "image, the deploy also replaces it",
		      service->name);
}

void builds_assume(const struct project *project, bool explain)
{
	for (size_t i = 0; i < project->manifest->n_services; i++) {
		struct service *service = &project->manifest->services[i];
		const struct node *build = build_of(project, service);
		const char *image = committed_image(project, service->name);

		if (!build)
			continue;
		if (service->pull == PULL_NEVER)
			service->pull = PULL_MISSING;
		if (image)
			set_image(service, image);
		if (explain)
			explain_build(service, build, image);
	}
}

/* --- deploy --pull */

static bool has_registry(const struct service *service)
{
	return service->pull != PULL_NEVER && !str_starts(service->image, "localhost/") &&
	       !str_starts(service->image, "sha256:");
}

static bool choose_pull(struct project *project, const struct service *service)
{
	const struct node *build = build_of(project, service);

	if (build)
		compose_put((struct node *)build, "pull", build, "true");
	else if (!has_registry(service))
		return false;
	strv_push_unique(&project->pull, xstrdup(service->name));
	return true;
}

int builds_choose_pulls(struct project *project, char *const *names)
{
	for (size_t i = 0; !*names && i < project->manifest->n_services; i++)
		choose_pull(project, &project->manifest->services[i]);
	for (; *names; names++) {
		const char *name =
			project->compose.project ? compose_name(&project->compose, *names) : *names;
		const struct service *service = manifest_service(project->manifest, name);

		if (!service)
			return session_refuse(
				FAILURE_INVALID,
				"write its name as in the file, or only --pull for all services",
				"cannot pull the image of service '%.80s': the file "
				"has no such service",
				*names);
		if (!choose_pull(project, service))
			return session_refuse(FAILURE_INVALID, "leave out that service",
					      "cannot pull the image of service %s: %s is local, "
					      "or must never be pulled",
					      name, service->image);
	}
	return 0;
}

char **builds_pulled(struct project *project)
{
	_cleanup_(strv_freep) char **chosen = steal(project->pull);

	for (char **name = chosen; name && *name; name++)
		if (has_registry(manifest_service(project->manifest, *name)))
			strv_push(&project->pull, xstrdup(*name));
	return project->pull;
}

/* --- building */

static int find_platform(struct building *b, struct answers *answers)
{
	const struct project *project = b->project;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const struct agent_listed *listed = NULL;
	struct utsname host;

	if (await_only_answer(project->ctl, answers, &failure) < 0)
		return await_report(project->ctl, &failure);
	listed = answers->items[0].value;
	if (listed->arch && uname(&host) == 0 &&
	    !streq(arch_name(host.machine), arch_name(listed->arch)))
		b->platform = compose_print(&project->compose, "linux/%s", arch_name(listed->arch));
	return 0;
}

/* A name without a slash would be looked up among the registry's official images. */
static bool is_published(struct building *b, const struct node *build)
{
	const char *image = compose_text(build, "image"),
		   *policy = compose_text(build, "pull_policy");

	if (!strchr(image, '/') || streq(policy, "build") || streq(policy, "never") ||
	    strv_contains(b->unpublished, image))
		return false;
	if (strv_contains(b->published, image))
		return true;
	if (!builder_succeeds(b->builder, (const char *[]){ b->builder->engine, "manifest",
							    "inspect", image, NULL })) {
		terminal_line(stderr, "service %s: the registry does not provide %s", build->key,
			      image);
		strv_push(&b->unpublished, xstrdup(image));
		return false;
	}
	strv_push(&b->published, xstrdup(image));
	terminal_line(stderr,
		      "warning: service %s runs the published image %s, and is not built; to build "
		      "it, add "
		      "--build, or write `pull_policy: build`",
		      build->key, image);
	return true;
}

/* As under Compose, another build or a `docker push` may use that name. */
static int add_tag(const struct building *b, const struct node *build, const char *name)
{
	const char *tag = compose_text(build, "tag") ?: "";

	if (!*tag || builder_succeeds(b->builder, (const char *[]){ b->builder->engine, "tag", "--",
								    name, tag, NULL }))
		return 0;
	return session_refuse(FAILURE_INVALID, "write `image` as NAME:TAG, or remove it",
			      "cannot name the image of service %s '%s': `%s tag` has failed",
			      build->key, tag, b->builder->engine);
}

/* Names the image `draft` after its id, and after `sources` unless that is NULL. */
static int name_draft(const struct building *b, const struct node *build, const char *draft,
		      const char *sources, const char **ret)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *id = NULL;
	char *name = NULL;
	int r = image_find_in(b->builder->engine, draft, &id, &failure);

	if (r < 0)
		return session_report(&failure);
	if (id) {
		_cleanup_free_ char *tag = xasprintf("%.*s", IMAGE_BUILT_DIGITS,
						     strchr(id, ':') ? strchr(id, ':') + 1 : id);
		_cleanup_free_ char *suffix = build_args_suffix(sources, tag);
		_cleanup_free_ char *mark = build_args_mark(build);
		_cleanup_free_ char *plain = xasprintf("%.*s%s%s:%s", (int)strcspn(draft, ":"),
						       draft, suffix, mark, tag);
		_cleanup_free_ char *hashed = build_args_name(build, plain);

		name = compose_print(&b->project->compose, "%s", hashed);
	}
	if (!id ||
	    !builder_succeeds(b->builder,
			      (const char *[]){ b->builder->engine, "tag", draft, name, NULL }) ||
	    !builder_succeeds(b->builder,
			      (const char *[]){ b->builder->engine, "rmi", draft, NULL }))
		return session_refuse(FAILURE_FAILED,
				      "use a builder that loads its result into the engine",
				      "cannot name image %s: %s does not have it after the build",
				      draft, b->builder->engine);
	*ret = name;
	return 0;
}

/* Services with one build share its name. But a service keeps the name under which it runs this
 * image, because another name would replace its containers. */
static const char *name_for(const struct building *b, const struct service *service,
			    const char *image)
{
	const char *committed = committed_image(b->project, service->name);
	_cleanup_free_ char *own = xasprintf(IMAGE_BUILT "%s/", b->project->manifest->ns);

	if (committed && !streq(committed, image) && str_starts(committed, own) &&
	    streq(strchr(committed, ':'), strchr(image, ':')) &&
	    builder_succeeds(b->builder,
			     (const char *[]){ b->builder->engine, "tag", image, committed, NULL }))
		return committed;
	return image;
}

static int deliver(struct building *b, struct service *service, const char *image)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	int r = 0;

	set_image(service, name_for(b, service, image));
	if (strv_contains(b->sent, service->image))
		return 0;
	strv_push(&b->sent, xstrdup(service->image));
	r = image_send(b->project->ctl, b->builder->engine, service->image, NULL, &failure);
	return r < 0 ? await_report(b->project->ctl, &failure) : r;
}

static int build_image(const struct building *b, const struct node *build, const char *sources,
		       const char **ret)
{
	const struct builder_mode *mode = builder_choose(b->builder, build);
	_cleanup_free_ char *nonce = id_new();
	_cleanup_free_ char *draft =
		xasprintf(IMAGE_BUILT "%s/%s:new-%s", b->project->manifest->ns, build->key, nonce);
	_cleanup_(build_contexts_clear) struct build_contexts contexts = {
		.compose = &b->project->compose
	};
	const struct build_command command = { .builder = b->builder,
					       .mode = mode,
					       .build = build,
					       .contexts = &contexts,
					       .platform = b->platform,
					       .tag = draft,
					       .is_quiet = b->project->ctl->options.brief };
	bool caches = false, built = false;
	int code = 0;

	if (!mode)
		return failure_exit(FAILURE_FAILED);
	code = build_contexts_add(&contexts, build, compose_text(build, "context"));
	NODE_EACH (item, node_get(build, "additional_contexts"))
		if (!code)
			code = build_contexts_add(&contexts, build, node_text(item));
	if (code)
		return code;
	terminal_line(stderr, "building service %s with %s", build->key, b->builder->engine);
	built = build_command_run(&command, &caches);
	if (!built && await_pause(b->project->ctl, SIGNAL_USEC) < 0)
		return await_report(b->project->ctl, NULL);
	/* Which kinds of cache a builder supports shows only when it uses them. */
	if (!built && caches) {
		terminal_line(stderr, "building service %s again, without its caches", build->key);
		built = build_command_run(&command, NULL);
	}
	if (!built)
		return session_refuse(
			FAILURE_FAILED, builder_hint(b->builder),
			"cannot build service %s (%s:%d): %s has failed, so nothing was deployed",
			build->key, build->file, build->line, b->builder->engine);
	return name_draft(b, build, draft, sources, ret);
}

/* Returns a text that is the same for builds that differ only in the name of their result. */
static char *build_key(const struct node *build)
{
	_cleanup_json_ json_t *json = NULL;

	if (node_to_json(build, &json, NULL) < 0)
		return xstrdup(build->key);
	json_object_del(json, "image");
	json_object_del(json, "tag");
	json_object_del(json, "pull_policy");
	return json_sorted(json);
}

/* --- unchanged sources
 *
 * Without its cache, a builder makes a new image of the same sources. That matters only for a
 * service that has to stop before its replacement starts, such as a database. */

static bool stops_first(const struct project *project, const struct service *service)
{
	return !service->once && !service->schedule &&
	       service_update(project->manifest, service, NULL) == UPDATE_STOP_FIRST;
}

/* Whether such a service runs the build with this key. */
static bool interrupts(const struct project *project, const char *key)
{
	for (size_t i = 0; i < project->manifest->n_services; i++) {
		const struct service *service = &project->manifest->services[i];
		const struct node *build = build_of(project, service);
		_cleanup_(secret_text_freep) char *other = build ? build_key(build) : NULL;

		if (streq(key, other) && stops_first(project, service))
			return true;
	}
	return false;
}

/* A deploy is also the way to replace an image that was lost with its machines. */
static bool is_on_its_machine(const struct project *project, const char *name, const char *image)
{
	const struct head_service *service = head_service(project->head, name);
	const struct agent_list list = { .command.ns = project->manifest->ns,
					 .images = (char *[]){ (char *)image, NULL } };

	for (size_t i = 0; service && i < service->n_slots; i++) {
		_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
		_cleanup_(agent_listed_freep) struct agent_listed *listed = NULL;

		if (await_machine(project->ctl, SUBJECT_AGENT_LIST, service->slots[i].machine,
				  &list, CHANGE_USEC, &listed, &failure) >= 0 &&
		    listed->n_images && listed->images[0].digest)
			return true;
	}
	return false;
}

/* An engine that has the image is left to decide by its cache, which also knows the base images. */
static bool keep_image(const struct building *b, struct service *service, const struct node *build,
		       const char *sources)
{
	const char *image = committed_image(b->project, service->name);

	if (!image || b->always || compose_is(build, "pull") || compose_is(build, "no_cache") ||
	    compose_at(build, "no_cache_filter") ||
	    streq(compose_text(build, "pull_policy"), "build"))
		return false;
	if (!sources || builder_has_image(b->builder, image) ||
	    !build_args_match(build, sources, image) ||
	    !is_on_its_machine(b->project, service->name, image))
		return false;
	terminal_line(stderr,
		      "service %s keeps its image, because its sources are unchanged; to replace "
		      "it, add --build",
		      service->name);
	set_image(service, image);
	return true;
}

/* --- all services */

/* A service that keeps its image is still built if it has a tag, which another build may use. */
static int build_service(struct building *b, struct service *service, const struct node *build)
{
	_cleanup_(secret_text_freep) char *key = build_key(build);
	_cleanup_free_ char *sources = interrupts(b->project, key)
					       ? build_context_hash(&b->project->compose, build)
					       : NULL;
	const bool kept = keep_image(b, service, build, sources);
	const char *image = map_get(&b->images, key);
	int code = 0;

	if (!image && (!kept || compose_at(build, "tag")))
		code = build_image(b, build, sources, &image);
	if (!image)
		return code;
	map_put(&b->images, key, (char *)image);
	code = add_tag(b, build, image);
	return code || kept ? code : deliver(b, service, image);
}

static int visit(struct building *b, const char *name);

static int visit_dependencies(struct building *b, const char *name)
{
	const struct service *service = manifest_service(b->project->manifest, name);
	int code = 0;

	for (char **other = service ? service->depends_on : NULL; !code && other && *other; other++)
		code = visit(b, *other);
	return code;
}

/* Builds the dependencies first, because a Dockerfile may use their images. A service that only
 * shares an image also has those of the one that builds it. */
static int visit(struct building *b, const char *name)
{
	struct service *service = (struct service *)manifest_service(b->project->manifest, name);
	const struct node *build = service ? build_of(b->project, service) : NULL;
	int code = 0;

	if (!service || strv_contains(b->visited, name))
		return 0;
	strv_push(&b->visited, xstrdup(name));
	code = visit_dependencies(b, name);
	if (!code && build)
		code = visit_dependencies(b, build->key);
	if (code || !build)
		return code;
	if (b->always || !is_published(b, build))
		return build_service(b, service, build);
	set_image(service, compose_text(build, "image"));
	return 0;
}

static bool has_builds(const struct project *project)
{
	return node_item(project->compose.builds, 0) != NULL;
}

void builds_begin(struct project *project)
{
	if (project->builder || !has_builds(project))
		return;
	answers_ask(project->ctl, &project->platform, SUBJECT_AGENT_LIST, project->ctl->machine,
		    &(struct agent_list){ .command.ns = project->manifest->ns }, CHANGE_USEC);
	project->builder = builder_new(project->ctl);
	for (size_t i = 0; i < project->manifest->n_services; i++) {
		const struct service *service = &project->manifest->services[i];
		const char *image = committed_image(project, service->name);

		if (image && stops_first(project, service))
			builder_seek_image(project->builder, image);
	}
}

int builds_run(struct project *project, bool always)
{
	_cleanup_(building_clear) struct building b = { .project = project,
							.images = MAP_INIT,
							.always = always };
	int code = 0;

	/* A takeover may have removed every build since builds_begin(). */
	if (!has_builds(project))
		return 0;
	builds_begin(project);
	b.builder = project->builder;
	code = builder_open(b.builder, project->ctl) ?: find_platform(&b, &project->platform);
	for (size_t i = 0; !code && i < project->manifest->n_services; i++)
		code = visit(&b, project->manifest->services[i].name);
	return code;
}
