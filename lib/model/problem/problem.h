/* Current problems, each with its kind, its object, its start time and the next step (pure). */
#ifndef PLOYZ_MODEL_PROBLEM_H
#define PLOYZ_MODEL_PROBLEM_H

#include "lib/codec/codec.h"
#include "lib/model/problem/next.h"

/* The variable of a notification from which `ployzctl dev` takes a child's problems. It is empty
 * while the child works. systemd ignores it. */
#define PROBLEM_VARIABLE "X_PLOYZ_PROBLEMS="

enum problem_kind {
#define PROBLEM_KIND(id, source, harm, name, object, text) PROBLEM_##id,
#include "lib/model/problem/problems.def"
#undef PROBLEM_KIND
};
const char *problem_kind_name(enum problem_kind kind);

/* The part of a check from which a kind is derived. A check that lacks this part cannot tell
 * whether the problem has ended. */
enum problem_source {
	FOUND_IN_LOG,
	FOUND_IN_HOST,	  /* the files and programs of the machine that runs the check */
	FOUND_IN_DAEMON,  /* the status of the daemon that the problem names */
	FOUND_IN_MESHD,	  /* the status of meshd on the machine that it names */
	FOUND_IN_MACHINE, /* any answer of that machine */
	FOUND_IN_TIMERD,  /* the status of the local timerd */
	FOUND_IN_INSTANCES,
	FOUND_IN_MANIFESTS,
	FOUND_IN_GATEWAYS,
	FOUND_IN_TRAFFIC,
	FOUND_IN_CERTIFICATES,
	FOUND_IN_KEYS,
	FOUND_IN_USAGE,
	FOUND_IN_RECORDS,
	FOUND_IN_SCHEDULES,
	FOUND_IN_OFFSITE,
	FOUND_IN_RISK, /* the planned recoveries of the protected volumes */
};
enum problem_source problem_kind_source(enum problem_kind kind);

/* What a problem harms. Reports have this order. */
enum problem_harm {
	HARM_OUTAGE,  /* a site is down */
	HARM_ERRORS,  /* its visitors get errors */
	HARM_STORE,   /* the store has lost entries, so that other steps would be refused */
	HARM_ROUTE,   /* some visitors may not reach a site */
	HARM_LOSS,    /* data is lost, or cannot be written */
	HARM_RISK,    /* data lacks its protection */
	HARM_MACHINE, /* a machine or the quorum is lost */
	HARM_OTHER,
	HARM_BRANCH, /* of no kind; a report gives it to the problems of a branch */
};

/* The parts of an object, in the form that the row of its kind states. A NULL ends them. */
#define OBJECT_OF(...) ((const char *const[]){ __VA_ARGS__, NULL })
/* A number as such a part; it is valid until the end of the enclosing block. */
#define NUMBER_TEXT(number) problem_number((char[PROBLEM_NUMBER_BYTES]){ 0 }, (long long)(number))
#define PROBLEM_NUMBER_BYTES 21
const char *problem_number(char buffer[PROBLEM_NUMBER_BYTES], long long number);
/* Joins the parts with slashes, as one line that the caller frees. Returns NULL for no parts. */
char *problem_object(const char *const *parts);

/* Names another problem of the same list. */
struct problem_cause {
	char *kind, *object;
};

/* `kind` and `object` identify a problem across checks; `what` may vary. */
struct problem {
	char *since;   /* RFC 3339; NULL: not known */
	char *what;    /* the text for an operator */
	char *next;    /* the next step, or NULL */
	char *peer;    /* the other machine whose outage is the cause, or NULL */
	char *route;   /* key of the route that is not served, or NULL */
	bool advisory; /* the daemon works, so init, join and upgrades do not wait for it */
	char *kind;    /* a name in problems.def or of a newer version; NULL: of an older version */
	char *object;  /* NULL if the kind has none */
	char *machine; /* with `daemon`, the origin of a problem that ployzctl passes on */
	char *daemon;
	char *device;		     /* of a disk: identifies its file system on that machine */
	struct problem_cause *cause; /* the problem from which this one follows, or NULL */
	int64_t severity; /* rises when the problem becomes worse, which is announced again */
	bool local;	  /* as in struct next_step */
	bool generic;	  /* likewise */
	char *branch;	  /* the problem's namespace if that is a branch, or NULL */
	bool scheduled;	  /* a schedule will repair it soon, and has not tried yet */
	bool mergeable;	  /* `what` has no detail that one sentence about several would lack */
	bool log;	  /* log when the problem appears and clears; not encoded */
};

struct problem_list {
	struct problem *problems;
	size_t n_problems;
};

DEFINE_MODEL(problem);
DEFINE_MODEL(problem_list);
DEFINE_MODEL(problem_cause);

/* Returns PROBLEM_UNKNOWN for a kind of another version. */
enum problem_kind problem_kind_of(const struct problem *problem);
enum problem_harm problem_harm_of(const struct problem *problem);
/* Returns the part of the object that the kind's form calls `name`, such as "NAMESPACE", or NULL.
 * The last part of a form keeps its slashes. The caller owns the result. */
char *problem_part(const struct problem *problem, const char *name);

/* Adds a problem, unless the list already has one with this text. `object` is OBJECT_OF(…) or NULL.
 * Returns the entry, which is valid until the next one is added. */
struct problem *problem_add(struct problem_list *list, enum problem_kind kind,
			    const char *const *object, struct next_step next, const char *format,
			    ...) _printf_(5, 6);
/* Like problem_add(), and also logs the problem; use this when no other code logs the problem. */
#define problem_raise(list, ...) ((void)(problem_add(list, __VA_ARGS__)->log = true))
/* Adds nothing and returns NULL if `failure` is NULL or not set. */
struct problem *problem_add_failure(struct problem_list *list, enum problem_kind kind,
				    const char *const *object, const struct failure *failure);
/* Like problem_add(), for a problem that was found on `machine`, by `daemon` unless that is NULL.
 * The entry has the kind and the start time of `found`, and its object begins with that origin. */
struct problem *problem_pass_on(struct problem_list *list, const struct problem *found,
				const char *machine, const char *daemon, struct next_step next,
				const char *format, ...) _printf_(6, 7);
/* Sets `since` (copied; may be NULL), unless it is already set. */
void problem_date(struct problem *problem, const char *since);
/* Returns a copy of the problem's next step. */
struct next_step problem_next(const struct problem *problem);
void problem_set_next(struct problem *problem, struct next_step next);
/* Returns the entry (borrowed) with the kind and the object of `problem`, or NULL. */
struct problem *problem_find(const struct problem_list *list, const struct problem *problem);
/* `WHAT; NEXT STEP`; owned by the caller. */
char *problem_text(const struct problem *problem);

/* Returns a new array. */
json_t *problem_list_json(const struct problem_list *problems);
/* Appends copies of the problems in `more`. */
void problem_list_extend(struct problem_list *list, const struct problem_list *more);
/* Sets the start time of each problem in `list` from `before`, or to `now_usec` (CLOCK_REALTIME) if
 * the problem is new. */
void problem_list_date(struct problem_list *list, const struct problem_list *before,
		       uint64_t now_usec);
/* Returns PROBLEM_VARIABLE and STATUS= for sd_notify(3), owned by the caller. The status is
 * `activity` if the list is empty. */
char *problem_list_notification(const struct problem_list *list, const char *activity);
void problem_list_clear(struct problem_list *list);

#endif
