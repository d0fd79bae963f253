/* Compares the mounts of a container with those of its host. */
#ifndef PLOYZ_VOLUME_VIEW_H
#define PLOYZ_VOLUME_VIEW_H

#include "ployz-volume/ployz-volume.h"

/* --- view.c (pure decision) */

/* Takes the mountinfo of both, and the `mounts` of a JOB_VIEW, whose sources have no symbolic
 * links. Returns the targets at or below which the two see different files. The caller owns them.
 */
char **view_changed(const char *container, const char *host, const struct pairs *mounts);

/* --- process.c */

/* Does a JOB_VIEW. The caller owns *ret. */
int process_view(const struct volume_job *job, char ***ret, struct failure *failure);

#endif
