/* Finds and makes the missing second copies of images. placerd decides which are missing,
 * as it does for a deploy. */
#ifndef PLOYZ_PLOYZCTL_SPARES_H
#define PLOYZ_PLOYZCTL_SPARES_H

#include "ployzctl/client/workload/workload.h"

/* Adds a note for each missing copy, and for each check that has failed. Returns 0 or -EINTR. */
int spares_note(const struct workload *workload, struct problem_list *notes);
/* Makes the missing copies, or with --dry-run only prints them, and adds NS/SERVICE to `copied` for
 * each. Returns 0, or an exit code after printing an error. */
int spares_make(const struct workload *workload, char ***copied);
/* The same after a machine has left the service. That has succeeded, so errors are only printed. */
void spares_replace(struct ployzctl *ctl);

#endif
