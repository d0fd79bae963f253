/* Names the volumes that the cluster loses with a machine (pure). */
#include "ployzctl/core/core.h"

void stakes_add(struct stakes *stakes, const struct head *head, const char *machine)
{
	const struct head_volume *volume;

	stakes->instances += head_instances_on(head, machine);
	for (size_t i = 0; (volume = head_volume_at(head, i)); i++) {
		bool shared = volume->mode == VOLUME_SHARED;

		if (!streq(volume->machine, machine))
			continue;
		strv_push(&stakes->volumes,
			  xasprintf("%s/%s%s%s", head->ns, volume->name, shared ? " (shared)" : "",
				    volume->uncommitted ? " (uncommitted)" : ""));
		stakes->binding += !shared;
	}
}

char *stakes_text(const struct stakes *stakes)
{
	_cleanup_free_ char *list = strv_join(stakes->volumes, ", ");

	return stakes->volumes ? xasprintf("volume%s %s", stakes->volumes[1] ? "s" : "", list)
			       : NULL;
}

void stakes_clear(struct stakes *stakes)
{
	strv_free(stakes->volumes);
}
