/* Sources: finds the directory of the data that an adoption or a takeover copies, and refuses data
 * that belongs to another volume or that another container can change. */
#include "agentd/transfer/transfer.h"
#include "agentd/agentd.h"

/* Of Ployz's own volumes, only a replaced copy or a complete copy of the same volume may be the
 * source. */
static int check_owner(const struct agentd *agentd, const struct source *source,
		       struct failure *why)
{
	_cleanup_(volume_copy_freep) struct volume_copy *own = codec_new(&volume_copy_schema);
	const struct image_dir *dir = map_get(&agentd->image_dirs.map, source->name);
	const struct volume_copy *record;

	/* Such a name does not show its namespace, so the operator's scope for it is unchecked. */
	if (dir && !streq(dir->ns, source->ns))
		return failure_set(why, FAILURE_REFUSED, "adopt it as a volume of that namespace",
				   "%s holds data of service %s/%s", source->name, dir->ns,
				   dir->service);
	if (!container_volume_parse(agentd->migrated, source->name, own))
		return 0;
	record = copies_get(agentd->copies, own->ns, own->volume, own->generation);
	if (record && record->state == COPY_RECEIVING)
		return failure_set(why, FAILURE_REFUSED,
				   "run `ployzctl volume ls` to find a complete one",
				   "%s is an incomplete copy", source->name);
	if ((record && record->state == COPY_REPLACED) ||
	    (streq(own->ns, source->ns) && streq(own->volume, source->volume)))
		return 0;
	return failure_set(why, FAILURE_REFUSED, NULL, "%s holds the data of volume %s/%s",
			   source->name, own->ns, own->volume);
}

/* A container of Ployz gets another next step, because agentd would start it again after a stop. */
static int refuse_user(const struct agentd *agentd, const json_t *container, const char *name,
		       struct failure *why)
{
	const json_t *labels = json_object_get(container, "Labels");
	const char *ns = json_string_value(json_object_get(labels, "ployz.namespace"));
	const char *service = json_string_value(json_object_get(labels, "ployz.service"));
	_cleanup_(container_clear) struct container_seen seen = { 0 };
	_cleanup_free_ char *hint = NULL;

	if (ns && service) {
		hint = xasprintf("run `ployzctl scale %s/%s=0`, and " NEXT_REPEAT, ns, service);
		return failure_set(why, FAILURE_REFUSED, hint,
				   "the running service %s/%s mounts %s", ns, service, name);
	}
	container_read(container, "", &seen);
	hint = xasprintf("run `%s stop %s` on that machine, and " NEXT_REPEAT,
			 steps_program(agentd), seen.name ?: "");
	return failure_set(why, FAILURE_REFUSED, hint, "the running container %s mounts %s",
			   seen.name ?: "", name);
}

const char *sources_find(const struct agentd *agentd, const struct inventory *inventory,
			 const struct source *source, struct failure *why)
{
	const char *path = source->name;
	const json_t *user = NULL;

	if (*source->name != '/') {
		const struct engine_volume *volume =
			sources_volume(agentd, inventory_volumes(inventory), source->name, why);

		if (!volume || check_owner(agentd, source, why) < 0)
			return NULL;
		path = volume->path;
	}
	if (!source->may_change)
		user = inventory_user(inventory, source->name, source->stopping);
	return user && refuse_user(agentd, user, source->name, why) < 0 ? NULL : path;
}

const struct engine_volume *sources_volume(const struct agentd *agentd, const struct map *volumes,
					   const char *name, struct failure *why)
{
	const struct engine_volume *volume = volumes ? map_get(volumes, name) : NULL;
	_cleanup_free_ char *hint = xasprintf(
		"run `%s volume ls` on that machine to list its volumes", steps_program(agentd));

	if (!volume)
		failure_set(why, FAILURE_REFUSED, hint, "the engine has no volume %.200s", name);
	else if (volume->error)
		failure_set(why, FAILURE_REFUSED, NULL, "%s", volume->error);
	return volume && !volume->error ? volume : NULL;
}
