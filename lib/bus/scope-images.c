/* Decides which builds an operator may deploy (pure). */
#include "lib/bus/scope-images.h"

#include "lib/base/str.h"
#include "lib/model/namespace/image.h"

static bool may_copy_any(const struct operator_record *signer, char *const *namespaces)
{
	for (; namespaces && *namespaces; namespaces++)
		if (scope_may_copy(signer, *namespaces))
			return true;
	return false;
}

int scope_images_check(const struct operator_record *record, const struct pairs *all,
		       struct failure *failure)
{
	for (size_t i = 0; i < all->count; i++) {
		_cleanup_(strv_freep) char **owners = strv_split(all->items[i].value, " ");

		if (may_copy_any(record, owners))
			continue;
		if (!owners || streq(owners[0], IMAGE_OWNER_UNKNOWN))
			return failure_set(
				failure, FAILURE_REFUSED, "use the image by its name",
				"cannot deploy service %s: its image has no name that shows its "
				"owner, and operator %s does not have every namespace",
				all->items[i].key, record->name);
		return failure_set(failure, FAILURE_REFUSED,
				   "build the image in this project, or use one from a registry",
				   "cannot deploy service %s: its image is a build of namespace "
				   "%s, which operator %s may neither use nor branch",
				   all->items[i].key, owners[0], record->name);
	}
	return 0;
}
