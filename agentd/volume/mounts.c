/* Mounts: chooses the copies that a container mounts, and checks that it may run on them. */
#include "agentd/agentd.h"
#include "agentd/volume/volume.h"

#include "lib/model/rules/copy-ranking.h"

void mounts_choose(const struct service *service, const struct head *head, const char *machine,
		   struct pairs *generations)
{
	for (size_t i = 0; head && i < service->n_mounts; i++) {
		const char *name = service->mounts[i].volume;
		const struct head_volume *row = name ? head_volume(head, name, machine) : NULL;

		if (row && row->generation != 1 && !pairs_get(generations, name)) {
			_cleanup_free_ char *text = xasprintf("%lld", (long long)row->generation);

			pairs_add(generations, name, text);
		}
	}
}

char **mounts_names(const struct agentd *agentd, const char *ns, const struct service *service,
		    const struct volume_set *volumes)
{
	char **names = NULL;

	for (size_t i = 0; i < service->n_mounts; i++) {
		const char *name = service->mounts[i].volume;

		if (name)
			strv_push_unique(&names,
					 container_volume(agentd->migrated, ns, name,
							  volume_set_generation(volumes, name)));
	}
	return names;
}

const struct volume_copy *mounts_barring(const struct agentd *agentd, char *const *names,
					 const char *deploy)
{
	const struct map_item *cursor = NULL;

	for (const struct copy_record *record; (record = copies_next(agentd->copies, &cursor));) {
		const struct volume_copy *copy = &record->copy;

		if (!settling_may_run(copy, deploy) && mounts_contain(agentd, names, copy))
			return copy;
	}
	return NULL;
}

static bool is_unused_promoted(const struct copy_record *record)
{
	return record->snapshot && !record->copy.capture->written;
}

static bool is_unused_received(const struct copy_record *record)
{
	return record->copy.state == COPY_CONFIRMED && record->before == COPY_RECEIVING &&
	       !record->disposable;
}

/* A change of a state ends the iteration, which then begins again. */
static int use_all(const struct agentd *agentd, char *const *names,
		   bool (*is_unused)(const struct copy_record *record))
{
	const struct map_item *cursor = NULL;
	int r = 0;

	for (const struct copy_record *record = NULL;
	     r == 0 && (record = copies_next(agentd->copies, &cursor));)
		if (is_unused(record) && mounts_contain(agentd, names, &record->copy)) {
			r = copies_use(agentd->copies, record);
			cursor = NULL;
		}
	return r;
}

int mounts_use_promoted(const struct agentd *agentd, char *const *names)
{
	return use_all(agentd, names, is_unused_promoted);
}

int mounts_use(const struct agentd *agentd, char *const *names)
{
	return use_all(agentd, names, is_unused_received) ?: mounts_use_promoted(agentd, names);
}

bool mounts_contain(const struct agentd *agentd, char *const *names, const struct volume_copy *copy)
{
	_cleanup_free_ char *name =
		container_volume(agentd->migrated, copy->ns, copy->volume, copy->generation);

	return strv_contains(names, name);
}

char *mounts_state(const struct agentd *agentd, const struct volume_copy *copy)
{
	static const char *const states[] = {
		[COPY_RECEIVING] = "is incomplete",
		[COPY_CONFIRMED] = "is not committed",
		[COPY_SEALED] = "is sealed for a move",
		[COPY_REPLACED] = "was replaced by a newer one",
		[COPY_KEPT] = "is a snapshot",
	};

	return xasprintf("the copy of volume %s/%s on machine %s %s%s", copy->ns, copy->volume,
			 agentd->config->daemon.machine,
			 copy->error ? "is unusable: " : states[copy->state],
			 copy->error ? copy->error : "");
}

char *mounts_hint(const struct volume_copy *copy)
{
	if (copy->state == COPY_REPLACED || copy->state == COPY_KEPT)
		return xasprintf(NEXT_SHOW_COPIES, copy->ns, copy->volume);
	/* The ranking is only for a lost volume, and a copy in an unsettled move is not lost. */
	return xasprintf(
		"find the standby or the newest copy with `ployzctl volume ls %s`, record it with "
		"`ployzctl volume adopt %s/%s --on MACHINE`, and " NEXT_DEPLOY,
		copy->ns, copy->ns, copy->volume);
}

char *mounts_reason(const struct agentd *agentd, const struct volume_copy *copy)
{
	_cleanup_free_ char *state = mounts_state(agentd, copy), *hint = mounts_hint(copy);

	return xasprintf("%s; %s", state, hint);
}

static int check_generations(const struct agentd *agentd, const char *ns,
			     const struct service *service, const struct volume_set *volumes,
			     struct failure *failure)
{
	for (size_t i = 0; i < volumes->generations->count; i++) {
		const struct pair *pair = &volumes->generations->items[i];
		int64_t generation = volume_set_generation(volumes, pair->key);
		const struct volume_copy *copy =
			copies_get(agentd->copies, ns, pair->key, generation);
		const bool prepared = copy && copy->state == COPY_CONFIRMED;

		/* The engine would create a new volume without any data. A restore prepares the
		 * copy of a volume that starts empty. */
		if (!generation ||
		    (generation > 1 && !prepared && strv_contains(volumes->created, pair->key)))
			return failure_set(
				failure, FAILURE_INVALID, NULL,
				"cannot start service %s: '%.40s' is not a valid generation of "
				"volume %.80s",
				service->name, pair->value, pair->key);
	}
	return 0;
}

int mounts_permit(const struct agentd *agentd, const struct agent_command *command,
		  const struct service *service, const struct volume_set *volumes,
		  struct failure *failure)
{
	_cleanup_(strv_freep) char **names = mounts_names(agentd, command->ns, service, volumes);
	const struct volume_copy *copy = mounts_barring(agentd, names, command->deploy);
	_cleanup_free_ char *state = NULL, *hint = NULL;

	if (!copy)
		return check_generations(agentd, command->ns, service, volumes, failure);
	state = mounts_state(agentd, copy);
	if (strv_contains(volumes->created, copy->volume))
		hint = xasprintf(NEXT_SHOW_COPIES
				 "; or, because the new volume needs its name, delete the old copy "
				 "with `ployzctl volume "
				 "rm %s/%s --on %s --generation %lld`, and " NEXT_DEPLOY,
				 copy->ns, copy->volume, copy->ns, copy->volume,
				 agentd->config->daemon.machine, (long long)copy->generation);
	else
		hint = mounts_hint(copy);
	return failure_set(failure, FAILURE_REFUSED, hint, "cannot start service %s: %s",
			   service->name, state);
}
