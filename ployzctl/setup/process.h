/* Child processes and waits for verbs that are a sequence of steps; they run the session's loop. */
#ifndef PLOYZ_PLOYZCTL_SETUP_PROCESS_H
#define PLOYZ_PLOYZCTL_SETUP_PROCESS_H

#include "ployzctl/ployzctl.h"

#define ARGV(...) ((const char *const[]){ __VA_ARGS__, NULL })

struct process_options {
	const char *const *argv; /* argv[0] is looked up in $PATH */
	const char *input;	 /* standard input; NULL: empty */
	size_t input_size;
	size_t output_max; /* bytes of each output, beyond which its writes fail; 0: a default */
	uint64_t timeout_usec;
	bool prints_errors; /* it inherits standard error */
	bool interruptible; /* process_run ends it after a signal */
};
struct process {
	bool ended;
	int status;   /* exit status, 128 + signal, or negative errno: -ETIMEDOUT, -ENOENT … */
	char *output; /* standard output, once it has ended */
	size_t output_size;
	char *errors; /* standard error, or a description of `status` if that is empty */

	pid_t pid;
	int files[3];
	bool stopped;
	sd_event_source *source;
	struct timer *timer;
};

/* --- process.c */
/* Creates the session's loop. From now on SIGINT, SIGTERM and SIGHUP only set ctl->signalled. Call
 * it before session_open. 0, or the exit code after the error was printed. */
int process_prepare(struct ployzctl *ctl);
/* session_confirm for a printed plan; a signal at the prompt ends the program. */
bool process_confirm(bool yes, const char *what, int *ret_code);
/* Starts a program in a session of its own, so ^C does not reach it. Never NULL: a program that
 * cannot be started has ended. Owned by the caller. */
struct process *process_start(struct ployzctl *ctl, const struct process_options *options);
/* The same, and waits for its end. */
struct process *process_run(struct ployzctl *ctl, const struct process_options *options);
/* Runs the loop until it has ended. If it is `interruptible`, a signal ends its process group. */
void process_wait(struct ployzctl *ctl, struct process *process, bool interruptible);
/* Kills the program if it still runs. */
void process_free(struct process *process);
DEFINE_CLEANUP(struct process, process_free);

/* --- health.c */
/* 0, or a negative errno with `failure`. */
typedef int (*health_fn)(struct ployzctl *ctl, const char *machine, struct failure *failure);
/* Whether every daemon of the machine answers and reports no problem. */
int health_of_daemons(struct ployzctl *ctl, const char *machine, struct failure *failure);
/* Polls `fn` until it succeeds, `usec` have passed or a signal arrives; returns its last result. */
int health_await(struct ployzctl *ctl, health_fn fn, const char *machine, uint64_t usec,
		 struct failure *failure);

#endif
