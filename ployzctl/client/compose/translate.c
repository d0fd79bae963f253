/* Makes a manifest of a project: runs the other stages, applies `x-ployz`, and decides what depends
 * on the complete services. */
#include "ployzctl/client/compose/ports.h"
#include "ployzctl/client/compose/compose.h"

#include "lib/model/rules/mounts.h"
#include "ployzctl/client/compose/remark.h"

#include <ctype.h>

#define SERVICES_MAX 1000

/* --- one service */

static void take_build(const struct compose_service *s, const char *image)
{
	struct compose *c = s->compose;
	struct node *build = node_set(c->builds, s->to->key, node_copy(node_get(s->from, "build")));

	compose_put(build, "image", build, image);
	compose_copy(build, "tag", compose_at(s->from, "image"));
	compose_copy(build, "platform", compose_at(s->from, "platform"));
	compose_copy(build, "pull_policy", compose_at(s->from, "pull_policy"));
	NODE_EACH (context, node_get(build, "additional_contexts"))
		if (str_starts(context->text, "service:"))
			compose_error(c, context,
				      "cannot use a service as a context; make it a stage of the "
				      "Dockerfile");
	NODE_EACH (grant, node_get(build, "secrets")) {
		const struct node *secret =
			node_get(node_get(c->project, "secrets"), compose_text(grant, "source"));

		compose_copy(grant, "file", compose_at(secret, "file"));
		compose_copy(grant, "content", compose_at(secret, "content"));
		if (!compose_at(secret, "file") && !compose_at(secret, "content"))
			compose_error(c, grant,
				      "the build's secret has no value; give it a `file`, or set "
				      "its variable");
	}
}

/* Finds what an unset variable or a capital makes of a name; the engine judges the rest. */
static bool is_malformed(const char *image)
{
	const char *last = basename(image);

	return *image == '/' || strstr(image, "//") || strstr(image, ":-") || strchr(":@", *last) ||
	       strchr(":@", last[strlen(last) - 1]) ||
	       strcspn(last, "ABCDEFGHIJKLMNOPQRSTUVWXYZ") < strcspn(last, ":@");
}

static void take_image(const struct compose_service *s)
{
	static char *const usual[] = { "", "missing", "if_not_present", "build", NULL };
	struct compose *c = s->compose;
	const struct node *image = compose_at(s->from, "image"),
			  *pull = compose_at(s->from, "pull_policy");
	const bool own = compose_at(s->from, COMPOSE_OWN "/image"),
		   builds = !own && compose_at(s->from, "build");
	const char *name =
		image && *image->text ? image->text : compose_print(c, "%s-%s", c->ns, s->to->key);

	compose_put(s->to, "image", image ?: s->from, name);
	if (builds)
		take_build(s, name);
	else if (!own && name != node_text(image))
		compose_error(c, image ?: s->from,
			      "service %s has no image; write `image: NAME` or `build: .`",
			      s->from->key);
	else if (!own && is_malformed(name))
		compose_error(c, image,
			      "'%s' is not the name of an image; write NAME:TAG, with the name in "
			      "lower case",
			      name);
	else if (compose_at(s->from, "platform"))
		compose_warn(c, node_get(s->from, "platform"),
			     "`platform` has no effect: a machine runs only its own architecture");
	if (!pull || strv_contains(usual, pull->text) || (builds && streq(pull->text, "never")))
		return;
	if (streq(pull->text, "daily") || streq(pull->text, "weekly") ||
	    streq(pull->text, "refresh") || str_starts(pull->text, "every_")) {
		compose_note(c, pull, "the image is pulled by every deploy");
		compose_put(s->to, "pull", pull, "always");
	} else {
		compose_copy(s->to, "pull", pull);
	}
}

/* The env file of a CI job need not have the variables that the branch has itself. */
static void keep_own_variables(const struct compose_service *s)
{
	struct compose *c = s->compose;
	const struct head *head =
		c->get_head && compose_at(s->from, "env_file") ? c->get_head(c->userdata) : NULL;
	const struct service *committed =
		head && head->lineage ? compose_committed(c, s->to) : NULL;

	for (size_t i = 0; committed && i < committed->env.count; i++) {
		const char *name = committed->env.items[i].key;

		if (c->get_own(c->userdata, name) && !node_get(node_get(s->to, "env"), name))
			node_set(node_make(s->to, "env", NODE_MAP), compose_print(c, "%s", name),
				 node_string(s->from, ""));
	}
}

static void take_service(struct compose *c, const struct node *from, struct node *services)
{
	const struct compose_service s = { c, from, node_new(from, NODE_MAP) };
	const char *name = compose_name(c, from->key);

	if (node_get(services, name))
		compose_error(c, from, "two services would be called %s; rename one of them", name);
	else if (!streq(name, from->key))
		compose_note(c, from, "service %s is called %s; both names resolve", from->key,
			     name);
	node_set(services, name, s.to);
	take_image(&s);
	keys_copy(&s);
	/* The engine takes an empty command for none, and an empty entry point also clears it. */
	if (node_get(s.to, "command") && !node_item(node_get(s.to, "command"), 0))
		node_get(s.to, "command")->tag = NODE_RESET;
	NODE_EACH (word, node_get(s.to, "entrypoint"))
		if (!*word->text && node_get(s.to, "entrypoint")->count == 1)
			word->tag = NODE_RESET;
	NODE_EACH (value, node_get(from, "environment"))
		if (!node_is_null(value))
			node_set(node_make(s.to, "env", NODE_MAP), value->key, node_copy(value));
	NODE_EACH (value, node_get(s.to, "env"))
		if (strstr(value->text, "{{.Task.") || strstr(value->text, "{{.Node.") ||
		    strstr(value->text, "{{.Service."))
			compose_warn(c, value, "the templates of Swarm are not expanded");
	keep_own_variables(&s);
	runtime_translate(&s);
	devices_translate(&s);
	networks_translate(&s);
	ports_translate(&s);
}

/* --- x-ployz */

/* Maps are merged, and mounts are added. `routes` and `publish` precede those of the ports that
 * they have not replaced. Null removes a key, and any other value replaces it. */
static void overlay(struct node *to, const struct node *own)
{
	NODE_EACH (item, own) {
		struct node *old = node_get(to, item->key);
		const bool alike = old && old->type == item->type && !streq(own->key, "files");

		if (alike && item->type == NODE_MAP) {
			overlay(old, item);
		} else if (alike && item->type == NODE_LIST && streq(item->key, "mounts")) {
			NODE_EACH (mount, item)
				node_add(old, node_copy(mount));
		} else if (alike && item->type == NODE_LIST &&
			   (streq(item->key, "routes") || streq(item->key, "publish"))) {
			struct node *all = node_copy(item);

			NODE_EACH (kept, old)
				node_add(all, node_copy(kept));
			node_set(to, item->key, all);
		} else {
			node_set(to, item->key, node_copy(item))->tag =
				old && node_is_null(item) ? NODE_RESET : NODE_UNTAGGED;
		}
	}
}

/* Where the manifest needs the name of a port, `x-ployz` may have its number. */
static void name_ports(const struct compose_service *s, const struct node *node)
{
	NODE_EACH (item, node)
		if (streq(item->key, "port") && isdigit((unsigned char)*item->text))
			item->text = ports_name(s, item, "tcp");
		else
			name_ports(s, item);
}

static bool has_probe(const struct node *ready)
{
	return node_get(ready, "http") || node_get(ready, "tcp") || node_get(ready, "exec") ||
	       node_get(ready, "running") || node_get(ready, "image");
}

static void drop_probe(const struct node *service)
{
	NODE_EACH (item, node_get(service, "ready"))
		if (streq(item->key, "exec") || streq(item->key, "image"))
			item->tag = NODE_RESET;
}

static void apply_own(const struct compose_service *s)
{
	const struct node *own = compose_at(s->from, COMPOSE_OWN);

	if (has_probe(node_get(own, "ready")) || compose_is(own, "once") ||
	    compose_is(s->to, "once"))
		drop_probe(s->to);
	node_prune(s->to);
	name_ports(s, node_get(own, "routes"));
	name_ports(s, node_get(own, "publish"));
	name_ports(s, node_get(own, "ready"));
	overlay(s->to, own);
	runtime_finish(s);
}

/* --- data */

/* Compose never runs two versions of a service on the same data, but replicas that share a volume
 * already accept other writers. They get the default order, because `start-first` would give up the
 * data in a VOLUME of the image. `volume` is NULL for a host path. */
static void settle_update(const struct compose_service *s, const struct node *mount,
			  const struct node *volume, bool replicated)
{
	if (compose_at(s->from, COMPOSE_OWN "/update"))
		return;
	if (!replicated || !streq(compose_text(volume, "mode"), "colocated"))
		compose_put(s->to, "update", mount, "stop-first");
	else if (streq(compose_text(s->to, "update"), "start-first"))
		compose_put(s->to, "update", mount, "default");
}

/* `writers` maps a volume to the last service that writes it. */
static void settle_mounts(const struct compose_service *s, struct map *writers)
{
	struct compose *c = s->compose;
	const bool replicated = strtol(compose_text(s->to, "replicas") ?: "1", NULL, 10) > 1;

	NODE_EACH (mount, node_get(s->to, "mounts")) {
		struct node *volume =
			node_get(node_get(c->manifest, "volumes"), compose_text(mount, "volume"));
		const struct node *other = NULL;

		if (compose_is(mount, "readonly") ||
		    !(volume || host_path_holds_data(compose_text(mount, "bind"))))
			continue;
		other = volume ? map_put(writers, volume->key, s->to) : NULL;
		if (volume && volume->type == NODE_MAP && !node_get(volume, "mode") &&
		    (replicated || (other && other != s->to))) {
			compose_put(volume, "mode", volume, "colocated");
			remark_add(c, mount, REMARK_NOTE,
				   "volume %s has several writers; they run on one machine, and a "
				   "service with one replica stops before it is replaced",
				   volume->key);
		}
		settle_update(s, mount, volume, replicated);
	}
}

static void finish_services(struct compose *c)
{
	_cleanup_(map_clear_borrowed) struct map writers = MAP_INIT;

	NODE_EACH (volume, node_get(c->project, "volumes")) {
		struct node *made =
			node_get(node_get(c->manifest, "volumes"), compose_name(c, volume->key));

		if (made)
			overlay(made, compose_at(volume, COMPOSE_OWN));
	}
	NODE_EACH (service, node_get(c->project, "services")) {
		const struct compose_service s = compose_service(c, service);

		if (s.to && !compose_is_full(c, service))
			apply_own(&s);
	}
	globals_translate(c);
	NODE_EACH (service, node_get(c->project, "services")) {
		const struct compose_service s = compose_service(c, service);

		if (s.to && !compose_is_full(c, service))
			settle_mounts(&s, &writers);
	}
}

/* --- the project */

static void report_proxy(struct compose *c, const struct node *service)
{
	if (compose_at(service, "build"))
		compose_warn(c, service,
			     "service %s is left out, because the gateway routes in its place; the "
			     "rules that its build adds, and the files that it serves, are lost; "
			     "to keep them, build a plain proxy that names its upstreams and does "
			     "not watch the engine",
			     service->key);
	else
		remark_add(c, service, REMARK_NOTE,
			   "service %s is left out: the gateway does its work", service->key);
}

void translate_project(struct compose *c)
{
	const struct node *own = NULL;
	struct node *services = NULL;

	keys_check(c);
	if (node_item(node_get(c->project, "services"), SERVICES_MAX)) {
		compose_error(c, node_get(c->project, "services"),
			      "a namespace may have at most %d services; split the project",
			      SERVICES_MAX);
		return;
	}
	c->manifest = node_new(c->project, NODE_MAP);
	c->builds = node_new(c->project, NODE_MAP);
	compose_put(c->manifest, "namespace", c->project, c->ns);
	services = node_make(c->manifest, "services", NODE_MAP);
	NODE_EACH (service, node_get(c->project, "services"))
		if (proxies_is_one(service))
			report_proxy(c, service);
		else if (!compose_is_full(c, service))
			take_service(c, service, services);
	if (!services->count)
		compose_error(c, c->project,
			      "the project has no service to deploy%s; add one under `services`, "
			      "or select a profile with --profile",
			      node_item(node_get(c->project, "services"), 0)
				      ? ", other than a proxy that the gateway replaces"
				      : "");
	else
		compose_note(
			c, c->origin,
			"unlike under Compose, a container lacks NET_RAW, which some versions of "
			"ping need (add `cap_add: [NET_RAW]`); setuid programs and file "
			"capabilities have no effect (add `" COMPOSE_OWN
			": {new_privileges: true}`); and it may use "
			"half of the memory (`mem_limit`), %d threads (`pids_limit`) and %d open "
			"files (`ulimits`), and is killed before the machine's own programs "
			"(`oom_score_adj`)",
			RESOURCES_PIDS, RESOURCES_OPEN_FILES);
	mounts_translate(c);
	proxies_translate(c);
	networks_check(c);
	order_translate(c);
	finish_services(c);
	own = compose_at(c->project, COMPOSE_OWN);
	if (node_get(own, "namespace") || node_get(own, "services"))
		compose_error(c, own,
			      "the top-level " COMPOSE_OWN
			      " cannot set `namespace` or `services`; write `name`, or " COMPOSE_OWN
			      " in a service");
	else
		overlay(c->manifest, own);
	node_prune(c->manifest);
	order_finish(c);
	names_finish(c);
	overlap_translate(c);
	private_files_apply(c);
	differences_report(c);
	unset_check(c);
	sealing_apply(c);
	node_prune(c->manifest);
}

struct manifest *translate_finish(struct compose *c)
{
	_cleanup_(manifest_freep) struct manifest *manifest = NULL;
	_cleanup_(strv_freep) char **errors = NULL;

	files_embed(c);
	if (!c->manifest || compose_is_full(c, c->manifest))
		return NULL;
	manifest_from_nodes(c->manifest, &manifest, &errors);
	for (char **error = errors; error && *error; error++)
		map_put(&c->errors, *error, c);
	if (c->errors.count)
		return NULL;
	return steal(manifest);
}
