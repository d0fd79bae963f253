/* Names the volumes that the cluster loses with a machine (pure). */
#include "ployzctl/client/workload/workload.h"

void volume_loss_add(struct volume_loss *loss, const struct head *head, const char *machine)
{
	const struct head_volume *volume;

	loss->instances += head_instances_on(head, machine);
	for (size_t i = 0; (volume = head_volume_at(head, i)); i++) {
		bool shared = volume->mode == VOLUME_SHARED;

		if (!streq(volume->machine, machine))
			continue;
		strv_push(&loss->volumes,
			  xasprintf("%s/%s%s%s", head->ns, volume->name, shared ? " (shared)" : "",
				    volume->uncommitted ? " (uncommitted)" : ""));
		loss->binding += !shared;
	}
}

char *volume_loss_text(const struct volume_loss *loss)
{
	_cleanup_free_ char *list = strv_join(loss->volumes, ", ");

	return loss->volumes ? xasprintf("volume%s %s", loss->volumes[1] ? "s" : "", list) : NULL;
}

void volume_loss_clear(struct volume_loss *loss)
{
	strv_free(loss->volumes);
}
