/* Gives the files of a container their `file_owners`. agentd may not change an owner, so it waits
 * for ployz-volume, for at most JOB_INSTANT_USEC. Containers without owners never wait. */
#ifndef PLOYZ_AGENTD_FILE_ACCESS_H
#define PLOYZ_AGENTD_FILE_ACCESS_H

#include "agentd/instance/instance.h"

unsigned file_access_mode(const struct service *service, const struct setting *file);
/* Adds the file to the list if it has an owner. `path` is relative to the list's directory. */
void file_access_add(struct strbuf *list, const struct service *service, const struct setting *file,
		     const char *path);
/* Applies the list, which may be empty. Returns 0 or a negative errno. */
int file_access_apply(const struct agentd *agentd, const char *directory, const struct strbuf *list,
		      struct failure *failure);
/* Returns the entries to agentd, which can then replace or remove them. A failure is logged. */
void file_access_revert(const struct agentd *agentd, const char *directory);

#endif
