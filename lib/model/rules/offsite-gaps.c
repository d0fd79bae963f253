/* Finds the data that an off-site backup does not cover (pure). */
#include "lib/model/rules/offsite-gaps.h"

#include "lib/base/base.h"
#include "lib/model/rules/ancestry.h"
#include "lib/model/rules/outside.h"

bool offsite_is_earlier(const struct offsite_state *state, const char *ns,
			const struct head_volume *record)
{
	struct offsite_copy copy;

	return offsite_copy_of(state, ns, record->name, &copy) && copy.epoch &&
	       ancestry_of_epoch(record, copy.epoch) == ANCESTRY_EARLIER;
}

char **offsite_host_paths(const struct manifest *manifest)
{
	char **paths = NULL;

	for (size_t i = 0; i < manifest->n_services; i++)
		for (size_t j = 0; j < manifest->services[i].n_mounts; j++) {
			const struct mount *mount = &manifest->services[i].mounts[j];

			if (outside_is_host_data(mount) &&
			    !outside_is_declined(&manifest->services[i], mount->target))
				strv_push_unique(&paths, xstrdup(mount->bind));
		}
	return paths;
}
