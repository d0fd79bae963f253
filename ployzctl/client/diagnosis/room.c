/* Reads what agentd reports about the room on its disk (pure). */
#include "lib/model/rules/ancestry.h"
#include "lib/model/rules/room.h"
#include "ployzctl/client/diagnosis/diagnosis.h"

static int64_t figure(const struct observed *observed, const char *key)
{
	const json_t *room = json_object_get(observed->answer, "room");

	return streq(observed->daemon, "agentd") ? json_integer_value(json_object_get(room, key))
						 : 0;
}

/* Returns the disk space of the namespace's standbys on the machine, which are refreshed together.
 * It is 0 if the volume has none there. Their inodes are added to `inodes`. */
static int64_t standby_bytes(const struct workload *workload, const struct head *head,
			     const struct head_volume *volume, const char *machine, int64_t *inodes)
{
	int64_t sum = 0;
	bool found = false;

	for (size_t i = 0; i < workload->n_standbys; i++) {
		const struct volume_copy *copy = workload->standbys[i].copy;

		if (!streq(workload->standbys[i].machine, machine) || !streq(copy->ns, head->ns) ||
		    !ancestry_is_standby(head_volume(head, copy->volume, NULL), copy))
			continue;
		sum += MAX2(copy->capture->bytes, (int64_t)1);
		*inodes += copy->capture->inodes;
		found |= streq(copy->volume, volume->name);
	}
	return found ? sum : 0;
}

const char *status_full_site(const struct status *status, const struct head *head,
			     const struct head_volume *volume)
{
	for (size_t i = 0; volume->driver != VOLUME_BTRFS && i < status->n_observed; i++) {
		const struct observed *o = &status->observed[i];
		struct inode_demand inodes = { .claim = CLAIM_SPARE,
					       .refreshes = true,
					       .free = figure(o, "free_inodes"),
					       .total = figure(o, "disk_inodes") };
		const int64_t bytes =
			standby_bytes(&status->workload, head, volume, o->machine, &inodes.files);

		if (bytes && room_inodes_left(inodes) < 0)
			return o->machine;
		if (bytes && figure(o, "disk_bytes") &&
		    !room_permits_refresh(figure(o, "free_bytes"), room_for_copy(bytes),
					  figure(o, "disk_bytes")))
			return o->machine;
	}
	return NULL;
}

void status_image_notes(const struct status *status, struct problem_list *notes)
{
	for (size_t i = 0; i < status->n_observed; i++) {
		const struct observed *o = &status->observed[i];
		const long long count = figure(o, "left_images");
		_cleanup_free_ char *size = size_human((uint64_t)figure(o, "left_bytes"));

		if (count > 0)
			problem_add(notes, PROBLEM_IMAGES_LEFT, OBJECT_OF(o->machine),
				    next_step_new("to delete %s, run `ployzctl image prune`",
						  count == 1 ? "it" : "them"),
				    "machine %s keeps %lld old image%s (up to %s) that an earlier "
				    "release or a user has brought",
				    o->machine, count, count == 1 ? "" : "s", size);
	}
}
