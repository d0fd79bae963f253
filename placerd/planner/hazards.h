/* Finds the old instance and the images of a plan's row. The results are borrowed. */
#ifndef PLOYZ_PLACERD_HAZARDS_H
#define PLOYZ_PLACERD_HAZARDS_H

#include "placerd/planner/planner.h"

/* Returns the row's old instance if its machine lists it, or NULL. */
const struct instance *hazards_old_instance(const struct planning *planning,
					    const struct plan_slot *row);
/* Returns NULL if the row has no old instance, or its machine does not list the image. */
const struct image_seen *hazards_old_image(const struct placing *placing,
					   const struct plan_slot *row);
/* Returns the new image, or the committed one if the new one has yet to be pulled, or NULL. */
const struct image_seen *hazards_image(const struct placing *placing, const struct plan_slot *row);

#endif
