/* The machine's memory: a problem before the kernel has to kill a process. */
#ifndef PLOYZ_AGENTD_MEMORY_H
#define PLOYZ_AGENTD_MEMORY_H

#include "lib/model/cluster/usage.h"
#include "lib/ployz.h"

struct agentd;

/* --- memory-judge.c (pure decision) */

struct memory_figures {
	int64_t total_bytes; /* 0: not known */
	int64_t available_bytes, swap_free_bytes;
	double stalled_percent; /* of the last minute, in which a task has waited for memory */
};
enum memory_state { MEMORY_GOOD, MEMORY_LOW, MEMORY_EXHAUSTED };
/* Reads the texts of /proc/meminfo and /proc/pressure/memory; both may be NULL. */
struct memory_figures memory_parse(const char *meminfo, const char *pressure);
enum memory_state memory_judge(const struct memory_figures *figures, enum memory_state before);
/* Returns the text of the problem, which the caller frees. `usage` may be NULL. */
char *memory_text(const struct memory_figures *figures, const struct machine_usage *usage);

/* --- watch-memory.c */

struct memory_watch {
	struct memory_figures figures;
	enum memory_state state;
	struct machine_usage *usage; /* of the instances; NULL: not measured */
	uint64_t next_usec;	     /* of the next measurement; boot-time clock */
	int copy_error;		     /* as in struct copy_memory */
};
void memory_watch_poll(struct agentd *agentd);
void memory_watch_check(const struct memory_watch *watch, struct problem_list *list);

#endif
