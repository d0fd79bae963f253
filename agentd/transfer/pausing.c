/* Chooses the containers that the freeze of a transfer must pause. */
#include "agentd/agentd.h"
#include "agentd/transfer/transfer.h"

/* The engine may have executed a start since it has listed the containers. */
static void add_starting(const struct transfer *transfer, const struct engine_volume *volume,
			 char ***ids)
{
	const struct agentd *agentd = transfer->agentd;

	for (struct map_item *i = nullptr; (i = map_next(&agentd->controls, i));) {
		const struct control *control = i->value;

		if (control->container && control->process != PROCESS_ENDED &&
		    strv_contains(control->mounts, transfer->name) &&
		    freezer_concerns(agentd->freezer, transfer->name, &control->writer) &&
		    !strv_contains(volume->paused, control->container))
			strv_push_unique(ids, xstrdup(control->container));
	}
	for (struct map_item *i = nullptr; (i = map_next(&agentd->writers.commands, i));) {
		const struct instance *fact = facts_get(agentd->facts, i->key);

		if (fact && fact->container && fact->state != INSTANCE_STOPPED &&
		    freezer_concerns(agentd->freezer, transfer->name, i->value) &&
		    !strv_contains(volume->paused, fact->container))
			strv_push_unique(ids, xstrdup(fact->container));
	}
}

int pausing_begin(struct transfer *transfer, const struct engine_volume *volume)
{
	struct agentd *agentd = transfer->agentd;
	_cleanup_(strv_freep) char **ids = nullptr;

	ids = strv_copy(volume->writers);
	/* A container that an operator has paused stays paused. */
	for (char **id = volume->paused; id && *id; id++)
		if (freezer_knows(agentd->freezer, *id))
			strv_push(&ids, xstrdup(*id));
	add_starting(transfer, volume, &ids);
	return freeze_new(agentd->freezer, transfer->name, ids, transfer->freeze_usec,
			  &transfer->freeze);
}
