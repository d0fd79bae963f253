/* Rewrites a daemon's next step for `ployzctl dev`, which has log files and no units (pure). */
#ifndef PLOYZ_PLOYZCTL_DEV_HINTS_H
#define PLOYZ_PLOYZCTL_DEV_HINTS_H

/* Returns a copy of `text` that refers to the log files in `logs` instead of the journal, and omits
 * systemctl commands. If `logs` is NULL, the copy is unchanged. The caller owns the result. */
char *dev_hints_rewrite(const char *logs, const char *text);

#endif
