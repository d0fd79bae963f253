/* Which images need a spare: a copy on a second machine (pure). */
#ifndef PLOYZ_MODEL_SPARE_H
#define PLOYZ_MODEL_SPARE_H

#include "lib/model/manifest/manifest.h"

#define SPARE_HOLDERS 2 /* the number of machines that should have such an image */

/* Whether a machine can get the service's image only from another machine. `reference` is that of
 * the head, and may be NULL. */
bool spare_is_needed(const struct service *service, const char *reference);

#endif
