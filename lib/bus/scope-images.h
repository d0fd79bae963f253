/* The builds that an operator may deploy. */
#ifndef PLOYZ_SCOPE_IMAGES_H
#define PLOYZ_SCOPE_IMAGES_H

#include "lib/bus/scope.h"

/* Checks the `image_owners` of a plan. Returns 0, or a negative errno with `failure` set. */
int scope_images_check(const struct operator_record *record, const struct pairs *all,
		       struct failure *failure);

#endif
