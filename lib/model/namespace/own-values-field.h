/* The field by which a request states that its client applies the own values of a branch. */
#ifndef PLOYZ_MODEL_OWN_VALUES_FIELD_H
#define PLOYZ_MODEL_OWN_VALUES_FIELD_H

#include "lib/model/manifest/manifest.h"

/* The row follows that of the request's `manifest`. It is encoded as an empty list, and its absence
 * sets the manifest's `ignores_own_values`. */
extern const struct codec_custom own_values_field_custom;
#define OWN_VALUES_FIELD(type)                                                                 \
	FIELD_KEY(type, manifest, "derived", CODEC_CUSTOM, .custom = &own_values_field_custom, \
		  .note = "any list: the client applies the own values of a branch")

#endif
