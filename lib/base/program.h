/* Starts other programs. No other file calls exec or posix_spawn. */
#ifndef PLOYZ_PROGRAM_H
#define PLOYZ_PROGRAM_H

#include <signal.h>
#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>

/* Values for `fds`, besides a descriptor. */
#define PROGRAM_INHERIT (-1)
#define PROGRAM_NULL (-2) /* /dev/null */

#define PROGRAM_NOT_STARTED 127 /* exit code of a child that could not run its program */

enum program_group {
	PROGRAM_SAME_GROUP,
	PROGRAM_OWN_GROUP,   /* ^C does not reach it */
	PROGRAM_OWN_SESSION, /* it also has no controlling terminal */
};

/* Which of the signals that the caller ignores get their default action again. */
enum program_reset {
	PROGRAM_RESET_NONE,
	PROGRAM_RESET_SIGPIPE,
	PROGRAM_RESET_ALL,
};

/* Only `argv` is required. The hooks run in the child of a process that may have threads, so they
 * must not allocate. */
struct program_options {
	char *const *argv;
	const char *path;	  /* NULL: argv[0] */
	bool search;		  /* a path without a slash is looked up in $PATH */
	char *const *environment; /* NULL: the caller's */
	const char *directory;	  /* NULL: the caller's */
	const int *fds;		  /* standard input, output and error; NULL: all are inherited */
	bool close_others;	  /* also the descriptors that lack FD_CLOEXEC */
	enum program_group group;
	int death_signal; /* is sent to the program when the calling thread ends; 0: none */
	/* No signal is blocked in the program, unless one of these two is set. */
	bool keep_mask;
	const sigset_t *mask;
	enum program_reset reset;
	/* Replaces fork(), and may create the child in another pid namespace. */
	pid_t (*fork)(void *userdata);
	/* The last step before the program runs. Returns 0 or a negative errno. */
	int (*prepare)(void *userdata);
	/* If set, the caller does not wait for the start, so `prepare` may block or close any
	 * descriptor. The child passes the errno of a failed start to this function, and exits with
	 * PROGRAM_NOT_STARTED. */
	void (*report)(const char *name, int error);
	void *userdata;
};

/* Starts a program without a shell, and waits until it has been loaded. The caller reaps the child.
 * Returns 0, or a negative errno, after which no child is left. It does not allocate, so the child
 * of a fork may call it. */
int program_start(const struct program_options *options, pid_t *ret_pid);
/* Runs the program in place of this process; `fork` and `report` are not used. Returns only after a
 * failure, with a negative errno. */
int program_replace(const struct program_options *options);
/* A `report` function that prints the reason to standard error. */
void program_report(const char *name, int error);

/* Returns a descriptor that becomes readable when the process has ended, or a negative errno. */
int program_watch(pid_t pid);

/* Runs `program option` for at most 5 s, and stores the beginning of its output in the zeroed
 * `text`. Returns the wait status or a negative errno. */
int program_output(const char *program, const char *option, char *text, size_t size);

#endif
