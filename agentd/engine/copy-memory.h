/* The memory of copies. Their containers share one cgroup, whose limit follows the memory that the
 * rest of the machine leaves. It also has the text for a process that the kernel has killed. */
#ifndef PLOYZ_AGENTD_COPY_MEMORY_H
#define PLOYZ_AGENTD_COPY_MEMORY_H

#include "lib/ployz.h"

struct engine;

/* --- copy-limit.c (pure decision) */

/* The texts of the kernel's files; each may be NULL. */
struct copy_figures {
	const char *meminfo;
	const char *root_limit, *root_stat; /* of the cgroup that contains the whole machine */
	const char *copies_stat;
};
struct copy_memory {
	int64_t spare_bytes; /* what the copies may add; USAGE_UNKNOWN without figures */
	int64_t limit_bytes; /* for all copies together; 0 without figures */
	const char *parent;  /* their cgroup as the engine names it; NULL: it has no limit */
	int error;	     /* why it has none, as a negative errno; or 0 */
};
struct copy_memory copy_limit_judge(const struct copy_figures *figures);
/* Returns the name of the cgroup below the root of the hierarchy. */
const char *copy_limit_group(bool podman, bool systemd);

/* --- copy-group.c */

#define CGROUP_ROOT "/sys/fs/cgroup"
/* Returns the text of a file below /proc, or NULL. The caller frees it. */
char *copy_group_read_proc(const char *name);
struct copy_memory copy_group_measure(const struct engine *engine, const char *root);
/* Like the previous one, but also gives the cgroup its limit, and sets `parent` or `error`. It
 * blocks while the kernel drops the page cache above that limit. */
struct copy_memory copy_group_limit(const struct engine *engine, const char *root);

/* --- container-read.c (pure) */

#define EXIT_KILLED 137 /* 128 + SIGKILL, the signal that the OOM killer sends */
/* Describes an exit as "`subject` ended with exit code N", and mentions the memory limit if an OOM
 * kill is certain (`oom`) or possible. `copy`: it is the container of a copy, and was not sent a
 * signal. `service` may be NULL. The caller frees the result. */
char *container_exit_text(const char *subject, int64_t exit_code, bool oom, bool copy, bool podman,
			  const struct service *service);

#endif
