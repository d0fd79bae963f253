/* Volumes: checks that a named volume exists before a container mounts it, because the engine would
 * silently create a missing volume. Volumes that the plan creates are exempt. */
#include "agentd/volume/volume.h"
#include "agentd/agentd.h"

#include "lib/model/rules/copy-ranking.h"

struct volume_check {
	struct agentd *agentd;
	char *ns;
	char **names;  /* volumes that must exist, named as in the manifest */
	char **copies; /* their names in the engine */
	size_t next;
	bool lacks_next; /* the engine does not have that volume */
	struct engine_request *request;
	struct host_paths *paths;
	volume_fn fn;
	void *userdata;
};

static void ask(struct volume_check *check);

void volume_check_free(struct volume_check *check)
{
	if (!check)
		return;
	engine_cancel(check->request);
	host_paths_free(check->paths);
	free(check->ns);
	strv_free(check->names);
	strv_free(check->copies);
	free(check);
}

char *volume_check_hint(const struct volume_check *check)
{
	if (!check || !check->lacks_next)
		return NULL;
	return xasprintf(NEXT_SHOW_COPIES
			 ", or restore the volume under that name and " NEXT_DEPLOY,
			 check->ns, check->names[check->next]);
}

static void missing(struct volume_check *check)
{
	const char *name = check->names[check->next];
	const char *volume = check->copies[check->next];
	_cleanup_free_ char *hint = NULL, *reason = NULL;

	check->lacks_next = true;
	hint = volume_check_hint(check);
	reason = xasprintf(
		"volume %s is recorded on this machine, but the engine has no volume %s; %s", name,
		volume, hint);
	check->fn(VOLUMES_MISSING, reason, check->userdata);
}

static void on_inspected(const struct engine_answer *answer, void *userdata)
{
	struct volume_check *check = userdata;
	_cleanup_free_ char *reason = NULL;

	check->request = NULL;
	if (answer->error < 0) {
		check->fn(VOLUMES_UNKNOWN, answer->message, check->userdata);
	} else if (answer->status == 404) {
		missing(check);
	} else if (!engine_ok(answer)) {
		reason = xasprintf("the engine cannot inspect volume %s: %s",
				   check->names[check->next], answer->message);
		check->fn(VOLUMES_MISSING, reason, check->userdata);
	} else if (check->names[++check->next]) {
		ask(check);
	} else if (check->paths) {
		host_paths_start(check->paths, check->fn, check->userdata);
	} else {
		check->fn(VOLUMES_THERE, NULL, check->userdata);
	}
}

static void ask(struct volume_check *check)
{
	_cleanup_free_ char *path = xasprintf("/volumes/%s", check->copies[check->next]);

	engine_ask(check->agentd->engine, "GET", path, NULL, ENGINE_USEC, on_inspected, check,
		   &check->request);
}

char **volumes_required(const struct service *service, char *const *created)
{
	char **names = NULL;

	for (size_t i = 0; i < service->n_mounts; i++) {
		const char *name = service->mounts[i].volume;

		if (name && !strv_contains(created, name) && !strv_contains(names, name))
			strv_push(&names, xstrdup(name));
	}
	return names;
}

struct volume_check *volume_check_new(struct agentd *agentd, const char *ns,
				      const struct service *service,
				      const struct volume_set *volumes, volume_fn fn,
				      void *userdata)
{
	char **names = volumes_required(service, volumes->created);
	struct host_paths *paths = host_paths_new(
		agentd->engine, service, volumes->paths,
		volumes->digest ? image_ids_local(&agentd->image_ids, ns, volumes->digest)
				: service->image);
	struct volume_check *check;

	if (!names && !paths)
		return NULL;
	check = xcalloc(1, sizeof(*check));
	check->agentd = agentd;
	check->ns = xstrdup(ns);
	for (char **name = names; name && *name; name++)
		strv_push(&check->copies, container_volume(agentd->migrated, ns, *name,
							   volume_set_generation(volumes, *name)));
	check->names = names;
	check->fn = fn;
	check->userdata = userdata;
	check->paths = paths;
	if (names)
		ask(check);
	else
		host_paths_start(check->paths, check->fn, check->userdata);
	return check;
}
