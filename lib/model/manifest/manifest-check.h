/* Manifest check: validates the references and values that the schema alone cannot check. */
#ifndef PLOYZ_MODEL_MANIFEST_CHECK_H
#define PLOYZ_MODEL_MANIFEST_CHECK_H

#include "lib/model/manifest/manifest.h"

/* Called once for each error. Both strings are borrowed. */
typedef void manifest_report(const char *path, const char *message, void *userdata);

void manifest_check(const struct manifest *manifest, manifest_report *report, void *userdata);
/* Like manifest_check(), but for a partial manifest: skips the checks that need all services. */
void manifest_check_service(const struct manifest *manifest, manifest_report *report,
			    void *userdata);

#endif
