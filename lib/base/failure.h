/* A failure as it is reported to the operator: what was refused, why, and the next step. */
#ifndef PLOYZ_FAILURE_H
#define PLOYZ_FAILURE_H

#include <errno.h>

#include "lib/base/mem.h"

/* Exit codes of ployzctl, with their general descriptions for --help and the manual. */
#define EXIT_CODES(X)                                                           \
	X(EXIT_DONE, 0, "done")                                                 \
	X(EXIT_NO, 1, "negative result")                                        \
	X(EXIT_USAGE, 2, "usage error or invalid manifest")                     \
	X(EXIT_UNREACHABLE, 3, "cannot reach the bus or the machine")           \
	X(EXIT_LEASE_HELD, 4, "refused: lease held")                            \
	X(EXIT_STALE, 5, "refused: the plan is out of date or not approved")    \
	X(EXIT_FAILED, 6, "failed before the commit")                           \
	X(EXIT_CLEANUP_PENDING, 7, "committed, clean-up pending")               \
	X(EXIT_NO_QUORUM, 8, "no quorum")                                       \
	X(EXIT_UNKNOWN, 9, "outcome unknown: the change may still take effect") \
	X(EXIT_REGRESSED, 10, "committed, but worse than before")               \
	X(EXIT_BUG, 70, "a bug")                                                \
	X(EXIT_MEMORY, MEM_EXIT_CODE, "out of memory")                          \
	X(EXIT_INTERRUPTED, 130, "interrupted")

enum exit_code {
#define X(id, code, description) id = (code),
	EXIT_CODES(X)
#undef X
};

/* All failure codes, each with its wire name and exit code. */
#define FAILURE_CODES(X)                                                    \
	X(FAILURE_NOT_FOUND, "NOT_FOUND", EXIT_NO)                          \
	X(FAILURE_NOT_READY, "NOT_READY", EXIT_NO)                          \
	X(FAILURE_INVALID, "INVALID", EXIT_USAGE)                           \
	X(FAILURE_TOO_LARGE, "TOO_LARGE", EXIT_USAGE)                       \
	X(FAILURE_UNREACHABLE, "UNREACHABLE", EXIT_UNREACHABLE)             \
	X(FAILURE_TIMEOUT, "TIMEOUT", EXIT_UNREACHABLE)                     \
	X(FAILURE_LEASE_HELD, "LEASE_HELD", EXIT_LEASE_HELD)                \
	X(FAILURE_STALE, "STALE", EXIT_STALE)                               \
	X(FAILURE_LEASE_LOST, "LEASE_LOST", EXIT_FAILED)                    \
	X(FAILURE_FENCED, "FENCED", EXIT_FAILED)                            \
	X(FAILURE_REFUSED, "REFUSED", EXIT_FAILED)                          \
	X(FAILURE_FAILED, "FAILED", EXIT_FAILED)                            \
	X(FAILURE_ENGINE, "ENGINE", EXIT_FAILED)                            \
	X(FAILURE_CLEANUP_PENDING, "CLEANUP_PENDING", EXIT_CLEANUP_PENDING) \
	X(FAILURE_NO_QUORUM, "NO_QUORUM", EXIT_NO_QUORUM)                   \
	X(FAILURE_UNKNOWN, "UNKNOWN", EXIT_UNKNOWN)                         \
	X(FAILURE_HAS_STORE, "HAS_STORE", EXIT_FAILED)                      \
	X(FAILURE_BUG, "BUG", EXIT_BUG)

enum failure_code {
	FAILURE_NONE,
#define X(id, text, status) id,
	FAILURE_CODES(X)
#undef X
};

/* What a program must know about a failure beyond its code. */
enum failure_cause {
	CAUSE_NONE,
	CAUSE_UNKNOWN_KEY,  /* a document has a key that its schema lacks */
	CAUSE_UNAUTHORISED, /* the daemon has not accepted the operator's signature or scopes */
};
/* The only cause that is sent in a reply. */
#define CAUSE_UNAUTHORISED_NAME "unauthorised"

struct failure {
	int code;      /* enum failure_code; FAILURE_NONE: nothing went wrong */
	char *message; /* what was refused and why; owned */
	char *hint;    /* the next command or step to try, or NULL; owned */
	char *path;    /* path of the invalid field (`services.web.image`), or NULL */
	/* A write failed, but may have taken effect, or may still do so. bus_call_fail() reports
	 * this to an operator as FAILURE_UNKNOWN. */
	bool in_doubt;
	bool local; /* the hint is a command or a log on the machine that has failed */
	enum failure_cause cause;
	bool detailed; /* the further lines of the message are details; see failure_set_lines() */
	char *machine; /* another machine that can serve the request, or NULL; owned */
};

/* In the hints and reasons of a deploy, operation_next_step() replaces these words if another
 * command repeats the operation. */
#define NEXT_DEPLOY "deploy again"
#define NEXT_REPEAT "run the command again"
/* The hint for a failure of the store. `ployzctl status` replaces it when it lists problems. */
#define NEXT_STATUS "run `ployzctl status` to find the cause"

#define FAILURE_INIT { FAILURE_NONE, NULL, NULL, NULL, false, false, CAUSE_NONE, false, NULL }

/* Wire names of the codes, indexed by enum failure_code, NULL-terminated; [0] is "NONE". */
extern const char *const failure_code_names[];

/* Sets `f`, freeing its previous contents, and returns a negative errno that matches the code, for
 * use in `return failure_set(…)`. Both `f` and `hint` may be NULL. The message is one line; line
 * ends in the arguments are escaped. */
int failure_set(struct failure *f, enum failure_code code, const char *hint, const char *format,
		...) _printf_(4, 5);
/* Like failure_set(), with a va_list. */
int failure_vset(struct failure *f, enum failure_code code, const char *hint, const char *format,
		 va_list args) _printf_(4, 0);
/* Like failure_set(), for a message whose further lines are details, such as the error output of a
 * child process. Only such a failure is printed as several lines. */
int failure_set_lines(struct failure *f, enum failure_code code, const char *hint,
		      const char *lines);
/* Moves `from` into `to` (which may be NULL) and leaves `from` empty. */
void failure_move(struct failure *to, struct failure *from);
void failure_copy(struct failure *to, const struct failure *from);
/* Prepends `prefix` to the path, which is built from the innermost field outwards. `prefix` may be
 * NULL. */
void failure_prefix(struct failure *f, const char *prefix);
/* Frees the contents and resets the failure. Accepts NULL. */
void failure_clear(struct failure *f);
/* Returns ployzctl's exit code for this failure code. */
int failure_exit(enum failure_code code);
static inline bool failure_is_set(const struct failure *f)
{
	return f->code != FAILURE_NONE;
}

/* Returns the next step after a write to a file has failed with the negative errno `error`. */
static inline const char *failure_write_hint(int error)
{
	return error == -ENOSPC || error == -EDQUOT ? "free up space on that disk"
						    : "check that the directory is writable";
}

/* Returns true if the peer did not answer. */
static inline bool failure_is_no_answer(const struct failure *f)
{
	return f->code == FAILURE_UNREACHABLE || f->code == FAILURE_TIMEOUT;
}

/* Returns true if a retry may succeed: the peer did not answer, or the store has no leader. */
static inline bool failure_is_transient(const struct failure *f)
{
	return failure_is_no_answer(f) || f->code == FAILURE_NO_QUORUM;
}

#endif
