/* Decides which images need a copy on a second machine (pure). */
#include "lib/model/rules/spare.h"

#include "lib/base/str.h"
#include "lib/model/namespace/image.h"

static bool has_loopback_registry(const char *name)
{
	return str_starts(name, "localhost/") || str_starts(name, "localhost:") ||
	       str_starts(name, "127.");
}

bool spare_is_protected_by(const struct schedule_record *schedule)
{
	return schedule && schedule->command && streq(schedule->command[0], "heal") &&
	       !strv_contains(schedule->command, "--dry-run") &&
	       strv_contains(schedule->namespaces, EVERY_NAMESPACE);
}

bool spare_is_needed(const struct service *service, const char *reference, bool is_protected)
{
	/* The login for its registry may have expired when a machine is lost. */
	if (is_protected && service->replicas)
		return true;
	if (service->pull == PULL_NEVER || has_loopback_registry(service->image))
		return true;
	if (strchr(service->image, '@'))
		return false;
	/* Without a machine that has the image, only the service's own repository is asked. */
	return !reference || !image_same_repository(reference, service->image);
}
