/* Decides which images need a copy on a second machine (pure). */
#include "lib/model/rules/spare.h"

#include "lib/base/str.h"
#include "lib/model/namespace/image.h"

static bool has_loopback_registry(const char *name)
{
	return str_starts(name, "localhost/") || str_starts(name, "localhost:") ||
	       str_starts(name, "127.");
}

bool spare_is_needed(const struct service *service, const char *reference)
{
	if (service->pull == PULL_NEVER || has_loopback_registry(service->image))
		return true;
	if (strchr(service->image, '@'))
		return false;
	/* Without a machine that has the image, only the service's own repository is asked. */
	return !reference || !image_same_repository(reference, service->image);
}
