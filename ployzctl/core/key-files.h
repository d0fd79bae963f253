/* Recognises the files with which a cluster or its backups can be opened, whatever their names. */
#ifndef PLOYZ_PLOYZCTL_KEY_FILES_H
#define PLOYZ_PLOYZCTL_KEY_FILES_H

#include "lib/ployz.h"

#define KEY_FILES_MAX_BYTES ((size_t)128 << 10)
#define KEY_FILES_BACKUP_PREFIX "ployz-private-key:"

/* Returns `a context`, `a recovery file` or `a backup key` if the bytes hold one, or else NULL. */
const char *key_files_kind(const char *bytes, size_t size);
/* Fails without quoting `name` if it is the content of such a file. Returns 0 or -EINVAL. */
int key_files_check_name(const char *name, struct failure *failure);
/* Replaces the non-breaking spaces and curly quotes of pasted text. */
void key_files_make_plain(char *text);

#endif
