/* A service's `file_owners`, which maps a path of its `files` to UID:GID or UID:GID:MODE. Such a
 * mode replaces that of the file, which applies where the owner cannot be set. */
#ifndef PLOYZ_MODEL_FILE_OWNERS_H
#define PLOYZ_MODEL_FILE_OWNERS_H

#include "lib/model/manifest/manifest.h"

struct file_owner {
	int64_t uid, gid;
	int mode; /* -1: that of the file */
};

/* Returns 0 or -EINVAL. */
int file_owner_parse(const char *text, struct file_owner *ret);
/* Returns whether the file has an owner. `ret->mode` gets the file's mode in either case. */
bool file_owner_find(const struct service *service, const struct setting *file,
		     struct file_owner *ret);

#endif
