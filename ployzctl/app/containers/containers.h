/* The verbs that work in containers: `exec`, `run`, `cp`, `port-forward` and `schedule job`.
 *
 * It may use syntax/, core/, attach/ and lib/. */
#ifndef PLOYZ_PLOYZCTL_CONTAINERS_H
#define PLOYZ_PLOYZCTL_CONTAINERS_H

#include "lib/model/transfer/attach.h"
#include "ployzctl/core/core.h"

/* Unless noted otherwise, the int functions return 0, or a negative errno and set `failure`. They
 * leave it unset if a signal has ended the session. */

/* --- merge.c */

/* Moves an entry onto another, and merges directories. It follows no symbolic link. Returns 0 or a
 * negative errno. */
int merge_entry(int from_directory, const char *from, int to_directory, const char *to);
/* Removes a tree. Returns 0 or a negative errno. */
int merge_discard(int directory, const char *name);

/* --- quarantine.c */

/* Prepares an extracted entry for this host: removes its devices, of which it warns under the name
 * `shown`, clears its setuid and setgid bits, and marks its symbolic links. Returns 0 or a negative
 * errno. */
int quarantine_tree(const char *path, const char *shown);
/* Returns a marked link that opening the path would follow, or NULL. The last part counts only with
 * `follow_last`. The caller frees the result. */
char *quarantine_link_in(const char *path, bool follow_last);

/* --- exec.c */

extern const struct verb_options options_exec, options_run;
int verb_exec(struct ployzctl *ctl, const struct command *command); /* also `run` */

/* --- job.c */

int verb_schedule_job(struct ployzctl *ctl, const struct command *command);

/* --- cp.c */

int verb_cp(struct ployzctl *ctl, const struct command *command);

/* --- forward.c */

int verb_port_forward(struct ployzctl *ctl, const struct command *command);

#endif
