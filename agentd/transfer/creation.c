/* Creation: makes the engine volume of a new copy. The state is stored first, so that a crash
 * leaves no incomplete copy that counts as live. */
#include "agentd/transfer/transfer.h"
#include "agentd/agentd.h"

static void on_created(const struct engine_answer *answer, void *userdata)
{
	struct transfer *transfer = userdata;
	const char *path = json_string_value(json_object_get(answer->json, "Mountpoint"));

	transfer->creation = NULL;
	if (transfer->ended) {
		transfers_unlocked(transfer->agentd);
	} else if (!engine_ok(answer)) {
		transfer_fail(transfer, answer->error < 0 ? NEXT_ENGINE : NULL, "%s",
			      answer->message);
	} else if (!path) {
		transfer_fail(transfer, NEXT_ENGINE, "the engine reports no directory for it");
	} else {
		transfer->path = xstrdup(path);
		transfer->created(transfer);
	}
}

static bool may_create(struct transfer *transfer, const struct map *volumes, const char *error)
{
	if (error)
		transfer_fail(transfer, NEXT_ENGINE, "%s", error);
	/* An unknown part of a pass has arrived, and may not be on the disk. */
	else if (transfer_has_set(transfer, COPY_RECEIVING))
		transfer_fail(transfer, NEXT_REPEAT,
			      "agentd has restarted or lost the deploy's lock during the copy");
	/* The volume would be deleted if the deploy failed. */
	else if (map_get(volumes, transfer->name))
		transfer_fail(transfer, NEXT_REPEAT ", which chooses another name",
			      "the engine already has a volume %s", transfer->name);
	return transfer->step.state == VOLUME_STEP_RUNNING;
}

void creation_start(struct transfer *transfer, const struct map *volumes, const char *error,
		    void (*created)(struct transfer *transfer))
{
	_cleanup_json_ json_t *body =
		json_pack("{s:s, s:s}", "Name", transfer->name, "Driver", "local");

	if (!may_create(transfer, volumes, error) || !transfer_store(transfer, COPY_RECEIVING))
		return;
	/* Unless a volume has an explicit owner, Podman resets the owner and mode of its top
	 * directory at the first mount. */
	if (transfer->agentd->engine->podman)
		json_object_set_new(body, "DriverOpts", json_pack("{s:s}", "o", "uid=0,gid=0"));
	transfer->created = created;
	engine_ask(transfer->agentd->engine, "POST", "/volumes/create", body, ENGINE_USEC,
		   on_created, transfer, &transfer->creation);
}
