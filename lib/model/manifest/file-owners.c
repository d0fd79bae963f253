/* Parses the owners of a service's files (pure). */
#include "lib/model/manifest/file-owners.h"

#include <errno.h>

#include "lib/base/str.h"

int file_owner_parse(const char *text, struct file_owner *ret)
{
	_cleanup_free_ char *owner = xstrdup(text);
	char *last = strrchr(owner, ':');

	ret->mode = -1;
	if (last && last != strchr(owner, ':')) {
		*last = '\0';
		ret->mode = setting_mode(&(struct setting){ .mode = last + 1 });
		if (ret->mode < 0)
			return -EINVAL;
	}
	return owner_parse(owner, &ret->uid, &ret->gid);
}

bool file_owner_find(const struct service *service, const struct setting *file,
		     struct file_owner *ret)
{
	const char *text = pairs_get(&service->file_owners, file->key);
	const bool found = text && file_owner_parse(text, ret) == 0;

	if (!found || ret->mode < 0)
		ret->mode = setting_mode(file);
	return found;
}
