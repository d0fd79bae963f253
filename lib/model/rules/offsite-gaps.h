/* The data that an off-site backup does not cover. */
#ifndef PLOYZ_MODEL_OFFSITE_GAPS_H
#define PLOYZ_MODEL_OFFSITE_GAPS_H

#include "lib/model/recovery/offsite.h"

/* Whether the volume was created or imported after the last backup of its name, which may therefore
 * have other data. */
bool offsite_is_earlier(const struct offsite_state *state, const char *ns,
			const struct head_volume *record);
/* Returns the host paths to which a service may write data, unless it declines their backup. The
 * caller owns the list. */
char **offsite_host_paths(const struct manifest *manifest);

#endif
