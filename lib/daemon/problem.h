/* Current problems of a daemon, each with its start time and the next step (pure). */
#ifndef PLOYZ_PROBLEM_H
#define PLOYZ_PROBLEM_H

#include "lib/codec/codec.h"

/* Next-step hints for a Ployz unit; `unit` omits the `ployz-` prefix. ployzctl rewrites both hints
 * for `ployzctl dev`, which has no units. */
#define NEXT_LOG(unit) "see its log: journalctl -u ployz-" unit
#define NEXT_RESTART(unit) "run `systemctl restart ployz-" unit "`, or " NEXT_LOG(unit)
/* Prefix of STATUS= while the daemon has a problem. */
#define PROBLEM_STATUS "problem: "

struct problem {
	char *since;   /* RFC 3339; NULL: not known */
	char *what;    /* identifies the problem across checks, so it must not vary */
	char *next;    /* the next step, or NULL */
	char *peer;    /* the other machine whose outage is the cause, or NULL */
	char *route;   /* key of the route that is not served, or NULL */
	bool advisory; /* the daemon works, so init, join and upgrades do not wait for it */
	bool log;      /* log when the problem appears and clears; not encoded */
};

struct problem_list {
	struct problem *problems;
	size_t n_problems;
};
DEFINE_MODEL(problem);
DEFINE_MODEL(problem_list);

/* Adds `WHAT; NEXT STEP`, unless the list already has this WHAT. Returns the entry, which is valid
 * until the next one is added. */
struct problem *problem_add(struct problem_list *list, const char *format, ...) _printf_(2, 3);
/* Like problem_add(), and also logs the problem; use this when no other code logs the problem. */
#define problem_raise(list, ...) ((void)(problem_add(list, __VA_ARGS__)->log = true))
/* Adds nothing if `failure` is NULL or not set. */
void problem_add_failure(struct problem_list *list, const struct failure *failure);
/* Sets `since` (copied; may be NULL), unless it is already set. */
void problem_date(struct problem *problem, const char *since);
/* Returns the problem (borrowed), or NULL if it is not in the list. */
struct problem *problem_find(const struct problem_list *list, const char *what);
/* `WHAT; NEXT STEP`; owned by the caller. */
char *problem_text(const struct problem *problem);

/* Appends copies of the problems in `more`. */
void problem_list_extend(struct problem_list *list, const struct problem_list *more);
/* Sets the start time of each problem in `list` from `before`, or to `now_usec` (CLOCK_REALTIME) if
 * the problem is new. */
void problem_list_date(struct problem_list *list, const struct problem_list *before,
		       uint64_t now_usec);
/* Returns one line for STATUS=, owned by the caller, or NULL if the list is empty. */
char *problem_list_status(const struct problem_list *list);
void problem_list_clear(struct problem_list *list);

#endif
