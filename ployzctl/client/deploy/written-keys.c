/* Restates the changed settings of a plan with the keys of the user's Compose files (pure). */
#include "lib/model/manifest/compose-name.h"
#include "ployzctl/client/deploy/brief.h"

#define SERVICES "services."

/* A key of the manifest, and one of Compose from which it may come. */
static const struct {
	const char *made, *written;
} origins[] = {
	{ "env", "environment" },
	{ "env", "env_file" },
	{ "mounts", "volumes" },
	{ "mounts", "tmpfs" },
	{ "routes", "x-ployz.routes" },
	{ "routes", "ports" },
	{ "publish", "ports" },
	{ "ready", "x-ployz.ready" },
	{ "ready.exec", "healthcheck.test" },
	{ "ready.check_interval", "healthcheck.interval" },
	{ "ready.check_retries", "healthcheck.retries" },
	{ "ready.timeout", "healthcheck.timeout" },
	{ "stop_grace", "stop_grace_period" },
	{ "resources.memory_limit", "mem_limit" },
	{ "resources.memory_limit", "deploy.resources.limits.memory" },
	{ "replicas", "deploy.replicas" },
	{ "pull", "pull_policy" },
	{ "host_network", "network_mode" },
};

/* Without `x-ployz`, these keys only follow from others. */
static const char *const derived[] = {
	"ready",  "update",	  "depends_on_start", "follow_addresses",
	"expand", "create_paths", "replace_with"
};

/* The keys of a new service that are shown nevertheless, because they give access to the host. */
static const char *const privileges[] = { "privileged", "host_network", "cap_add", "devices" };

static bool is_below(const char *field, const char *key)
{
	return str_starts(field, key) && strchr(".[", field[strlen(key)]);
}

static bool has_path(const struct node *node, const char *path)
{
	_cleanup_(strv_freep) char **keys = strv_split(path, ".");

	for (char **key = keys; key && *key; key++)
		node = node_get(node, *key);
	return node != NULL;
}

static const struct node *service_of(const struct node *project, const char *part)
{
	NODE_EACH (service, node_get(project, "services")) {
		_cleanup_free_ char *name = name_from_compose(service->key);

		if (str_starts(part, SERVICES) && streq(part + strlen(SERVICES), name))
			return service;
	}
	return NULL;
}

/* Returns NULL for a derived key. The caller frees the result. */
static char *written_key(const struct node *service, const char *field)
{
	for (size_t i = 0; i < ARRAY_SIZE(origins); i++)
		if (is_below(field, origins[i].made) && has_path(service, origins[i].written))
			return xasprintf("%s%s", origins[i].written,
					 field + strlen(origins[i].made));
	for (size_t i = 0; service && i < ARRAY_SIZE(derived); i++)
		if (is_below(field, derived[i]) &&
		    !node_get(node_get(service, "x-ployz"), derived[i]))
			return NULL;
	return xstrdup(field);
}

static bool is_privilege(const char *field)
{
	for (size_t i = 0; i < ARRAY_SIZE(privileges); i++)
		if (streq(field, privileges[i]))
			return true;
	return is_below(field, "mounts") && streq(strrchr(field, '.'), ".bind");
}

static void add(struct differences *to, const struct difference *like, const char *field)
{
	struct difference renamed = *like;

	renamed.field = (char *)field;
	codec_copy_into(&difference_schema, array_add(to->items, to->count), &renamed);
}

/* If only derived keys differ, they are the only explanation of the change. */
static void add_part(const struct differences *part, const struct node *service,
		     struct differences *ret)
{
	const bool is_new = !part->items[0].field;
	const size_t before = ret->count;

	for (size_t i = 0; i < part->count; i++) {
		const struct difference *d = &part->items[i];
		_cleanup_free_ char *key = d->field ? written_key(service, d->field) : NULL;

		if (!d->field || (key && (!is_new || is_privilege(d->field))))
			add(ret, d, key);
	}
	if (ret->count > before)
		return;
	for (size_t i = 0; i < part->count; i++)
		add(ret, &part->items[i], part->items[i].field);
}

struct plan plan_as_written(const struct plan *plan, const struct node *project,
			    struct differences *ret)
{
	const struct differences *all = &plan->differences;
	struct plan shown = *plan;

	for (size_t first = 0, end = 0; first < all->count; first = end) {
		const char *part = all->items[first].part;

		while (end < all->count && streq(all->items[end].part, part))
			end++;
		add_part(&(struct differences){ all->items + first, end - first },
			 service_of(project, part), ret);
	}
	shown.differences = *ret;
	return shown;
}
