/* A list of the owners that entries of a directory are to have. An unprivileged program writes it
 * into that directory, and a privileged one applies it. */
#ifndef PLOYZ_OWNERS_H
#define PLOYZ_OWNERS_H

#include <sys/types.h>

#include "lib/base/str.h"

#define OWNERS_FILE "owners"

/* Appends an entry. `path` is relative to the directory. */
void owners_add(struct strbuf *list, uid_t uid, gid_t gid, const char *path);
/* Give the entries of the list in `directory` their owners, or return them to the directory's
 * owner. Neither follows a symbolic link. Both return 0 or a negative errno. */
int owners_apply(int directory);
int owners_revert(int directory);

#endif
