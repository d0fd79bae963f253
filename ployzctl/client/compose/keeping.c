/* Takes the variables, env files and secret files that a project lacks from its committed revision,
 * for the option `keeps_variables`. */
#include "ployzctl/client/compose/keeping.h"

#include <fnmatch.h>

#include "lib/model/cluster/secret.h"

static const struct manifest *committed_of(const struct compose *c)
{
	const bool may_keep = c->options->keeps_variables && c->ns && c->get_committed;

	return may_keep && name_valid(c->ns) ? c->get_committed(c->userdata) : NULL;
}

static void note(struct compose *c, const char *kept)
{
	node_set(c->usage.kept_entries, kept, node_string(c->origin, kept));
}

/* --- variables */

const char *keeping_variable(struct compose *c, const char *name)
{
	const struct manifest *committed = name ? committed_of(c) : NULL;

	if (committed && strv_contains(committed->variables, name) &&
	    !node_get(c->usage.kept, name))
		node_set(c->usage.kept, name,
			 node_string(c->origin, c->get_kept(c->userdata, name, NULL)));
	return committed ? node_text(node_get(c->usage.kept, name)) : NULL;
}

/* Whether a value at this path of the project is sealed, or has no effect. */
static bool is_sealed_at(const char *path)
{
	static const char *const patterns[] = {
		"/name",
		"/x-*",
		"/configs/*/content",
		"/secrets/*/content",
		"/services/*/command",
		"/services/*/entrypoint",
		"/services/*/env",
		"/services/*/environment",
		"/services/*/files",
		"/services/*/healthcheck/test",
		"/services/*/pre_deploy/command",
		"/services/*/ready/exec",
		"/services/*/x-*",
	};

	for (size_t i = 0; i < ARRAY_SIZE(patterns); i++)
		if (fnmatch(patterns[i], path, FNM_PATHNAME | FNM_LEADING_DIR) == 0)
			return true;
	return false;
}

static void check_node(struct compose *c, const struct node *node, const char *path)
{
	if (is_sealed_at(path))
		return;
	for (size_t i = 0; node->uses && node_text(node) && i < node->uses->count; i++)
		if (node_get(c->usage.kept, node->uses->items[i].name))
			compose_error(c, node,
				      "cannot keep variable %s: its value is not secret here; set "
				      "it in .env or in the environment",
				      node->uses->items[i].name);
	/* The keys of `x-ployz` count as those of its parent. */
	NODE_EACH (item, node) {
		_cleanup_free_ char *below = xasprintf("%s/%s", path, item->key ?: "item");

		check_node(c, item, streq(item->key, COMPOSE_OWN) ? path : below);
	}
}

void keeping_check(struct compose *c, const struct node *project)
{
	if (!c->usage.kept->count)
		return;
	check_node(c, project, "");
	check_node(c, c->selectors, "/include");
}

/* --- env files */

static const struct service *service_of(const struct compose *c, const struct node *service)
{
	const struct manifest *committed = committed_of(c);

	return committed ? manifest_service(committed, compose_name(c, service->key)) : NULL;
}

/* An empty value of an env file is not sealed. */
static bool may_be_of_file(const struct service *committed, const struct setting *setting,
			   const struct node *service)
{
	return (setting->field ? secret_is_generated(setting->secret) : streq(setting->text, "")) &&
	       !strv_contains(committed->expand, setting->key) &&
	       !node_get(node_get(service, "environment"), setting->key) &&
	       !node_get(compose_at(service, COMPOSE_OWN "/env"), setting->key);
}

bool keeping_has_env_file(const struct compose *c, const struct node *service)
{
	const struct service *committed = service_of(c, service);

	for (size_t i = 0; committed && i < committed->env.count; i++)
		if (may_be_of_file(committed, &committed->env.items[i], service))
			return true;
	return false;
}

void keeping_env_file(const struct compose_service *s)
{
	struct compose *c = s->compose;
	const struct service *committed =
		compose_at(s->from, "env_file") ? service_of(c, s->from) : NULL;

	for (size_t i = 0; committed && i < committed->env.count; i++) {
		const struct setting *setting = &committed->env.items[i];
		const char *name = compose_print(c, "%s", setting->key);
		struct node *value = NULL;

		if (!may_be_of_file(committed, setting, s->from) ||
		    node_get(node_get(s->to, "env"), name))
			continue;
		value = node_string(s->from, c->get_kept(c->userdata, name, setting));
		value->written = "";
		node_set(node_make(s->to, "env", NODE_MAP), name, value);
		note(c, name);
	}
}

/* --- secret files */

static const char *secret_name(const struct compose *c, const char *label)
{
	return compose_name(c, compose_print(c, SECRET_OF_PROJECT "%s", label));
}

bool keeping_has_file(const struct compose *c, const char *path, const char *label)
{
	const struct manifest *committed = committed_of(c);
	struct stat st;

	return committed && compose_stat(c, path, 0, &st) == -ENOENT &&
	       (secret_pinned(committed, secret_name(c, label)) ||
		c->has_own_secret(c->userdata, secret_name(c, label)));
}

bool keeping_file(const struct compose_service *s, const char *path, const char *label,
		  const char *target)
{
	struct compose *c = s->compose;
	const struct service *committed = service_of(c, s->from);
	const struct setting *old = committed ? settings_get(&committed->files, target) : NULL;
	const char *name = secret_name(c, label), *owner = NULL;
	struct node *file = NULL;

	if (!old || !keeping_has_file(c, path, label) ||
	    !(streq(old->secret, name) || c->has_own_secret(c->userdata, name)))
		return false;
	file = node_set(node_make(s->to, "files", NODE_MAP), target, node_new(s->from, NODE_MAP));
	compose_put(file, "secret", file, name);
	if (streq(old->secret, name)) {
		compose_put(file, "version", file,
			    compose_print(c, "%lld", (long long)old->version));
		note(c, compose_print(c, "secret %s", name));
	}
	/* A copied file has its access from the checkout, and an entry of `secrets` states it. */
	if (str_starts(label, "secret-"))
		return true;
	compose_put(file, "mode", file, old->mode ? compose_print(c, "%s", old->mode) : NULL);
	owner = pairs_get(&committed->file_owners, target);
	if (owner)
		node_set(node_make(s->to, "file_owners", NODE_MAP), target,
			 node_string(c->origin, compose_print(c, "%s", owner)));
	return true;
}
