/* Child processes and health checks for synchronous verbs; blocking functions run the session's
 * loop while they wait. */
#ifndef PLOYZ_PLOYZCTL_SETUP_PROCESS_H
#define PLOYZ_PLOYZCTL_SETUP_PROCESS_H

#include "ployzctl/core/core.h"

#define ARGV(...) ((const char *const[]){ __VA_ARGS__, NULL })

struct process_options {
	const char *const *argv; /* argv[0] is looked up in $PATH */
	const char *input;	 /* standard input; NULL: empty */
	size_t input_size;
	size_t output_max; /* limit in bytes for stdout and for stderr; 0: the default */
	uint64_t timeout_usec;
	bool prints_errors;    /* the child inherits standard error */
	bool ends_with_parent; /* the child is killed if ployzctl is */
	bool interruptible;    /* process_run terminates the child if a signal arrives */
};
struct process {
	bool ended;
	int status;   /* exit status, 128 + signal, or negative errno: -ETIMEDOUT, -ENOENT … */
	char *output; /* standard output; set when the process has ended */
	size_t output_size;
	char *errors; /* standard error, or a description of `status` if stderr was empty */

	pid_t pid;
	int files[3];
	bool stopped;
	sd_event_source *source;
	struct timer *timer;
};

/* --- process.c */
/* Creates the session's loop; afterwards SIGINT, SIGTERM and SIGHUP only set ctl->signalled. Call
 * it before session_open. Returns 0, or an exit code after printing an error. */
int process_prepare(struct ployzctl *ctl);
/* Asks for confirmation of a printed plan, as session_confirm does. A signal at the prompt
 * terminates the program. */
bool process_confirm(bool yes, const char *what, int *ret_code);
/* Starts a program in a new session, so that ^C does not reach it. Never returns NULL: if the
 * program cannot be started, the result has `ended` and `status` set. The caller owns the
 * result. */
struct process *process_start(struct ployzctl *ctl, const struct process_options *options);
/* Starts a program as process_start does, and waits for it to exit. */
struct process *process_run(struct ployzctl *ctl, const struct process_options *options);
/* Runs the loop until the process has exited. If `interruptible` is set, a signal to ployzctl
 * terminates the child's process group. */
void process_wait(struct ployzctl *ctl, struct process *process, bool interruptible);
/* Frees the process, and kills it first if it is still running. */
void process_free(struct process *process);
DEFINE_CLEANUP(struct process, process_free);

/* --- health.c */
struct health_target {
	const char *machine;
	uint64_t since_usec; /* when the wait began (boot-time clock); 0 for a single check */
};
/* A health check. Returns 0, or a negative errno and sets `failure`. */
typedef int (*health_fn)(struct ployzctl *ctl, const struct health_target *target,
			 struct failure *failure);
/* Checks that every daemon of the machine answers and reports no problem of its own. */
int health_of_daemons(struct ployzctl *ctl, const struct health_target *target,
		      struct failure *failure);
/* Polls `fn` until it succeeds, `usec` have passed or a signal arrives; returns its last result. */
int health_await(struct ployzctl *ctl, health_fn fn, const char *machine, uint64_t usec,
		 struct failure *failure);

#endif
