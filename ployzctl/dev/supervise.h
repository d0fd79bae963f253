/* A supervisor that starts children in dependency order, prefixes their output with their names,
 * restarts them when they exit, and stops them in reverse order. */
#ifndef PLOYZ_SUPERVISE_H
#define PLOYZ_SUPERVISE_H

#include "lib/model/problem/problem.h"
#include "lib/ployz.h"

enum supervise_ready {
	SUPERVISE_EXIT,	  /* runs once; ready when it has exited with status 0 */
	SUPERVISE_NOTIFY, /* sends READY=1 (sd_notify) */
	SUPERVISE_TCP,	  /* accepts a connection at `address`, an IPv4 address:port */
	SUPERVISE_UNIX,	  /* accepts a connection at `address`, a path */
};

struct supervise_child {
	const char *name;
	char **argv; /* argv[0] is the program's path; the supervisor takes ownership */
	enum supervise_ready ready;
	char *address;		 /* may be NULL; the supervisor takes ownership */
	const char *environment; /* NAME=VALUE to add if NAME is unset; may be NULL */
	const char *after[9];	 /* children that must be ready first */
	/* If this file is missing, the child is skipped and counts as ready. May be NULL. The
	 * supervisor takes ownership of the string. */
	char *file;
	bool start_once;    /* do not retry if the child exits before it is ready */
	bool optional;	    /* a failure is reported, but start-up continues */
	uint64_t stop_usec; /* time between SIGTERM and SIGKILL; 0: 5 s */
	char *tmp;	    /* $TMPDIR, or NULL; the supervisor takes ownership */
	/* FIFOs for stdin and stdout, or NULL. The child blocks until another process opens the
	 * other end. The supervisor takes ownership. */
	char *input, *output;
	/* Called before each start with the supervisor's userdata. May be NULL. */
	void (*prepare)(const char *name, void *userdata);
	/* If not NULL, called instead of fork(), with `fork_data` as its argument. */
	pid_t (*fork)(void *userdata);
	void *fork_data;
	/* Returns the part of a line to print, or NULL to hide the line. The log file receives
	 * every line. */
	const char *(*filter)(const char *line);
};

struct supervise_ops {
	/* Called for each line of a child's output. Also called, with `own` set, for each message
	 * that the supervisor prints about the child. */
	void (*line)(const char *name, bool own, const char *text, void *userdata);
	/* Called once, when all children are ready. */
	void (*ready)(void *userdata);
	/* Called when a child has sent STATUS=. May be NULL. */
	void (*status)(void *userdata);
	/* Called once instead of `ready` if a child cannot be started. `text` is a complete
	 * message. */
	void (*failed)(const char *text, void *userdata);
	/* Called after supervise_stop when the children have exited. */
	void (*stopped)(void *userdata);
};

struct supervise;
/* Creates a supervisor. `run` is the directory for the notification socket and NAME.pid, and `log`
 * is the directory for NAME.log. SIGCHLD must be blocked. Returns 0 or a negative errno. */
int supervise_new(sd_event *loop, const char *run, const char *log, const struct supervise_ops *ops,
		  void *userdata, struct supervise **ret);
/* Kills any remaining children and frees the supervisor. */
void supervise_free(struct supervise *supervise);
DEFINE_CLEANUP(struct supervise, supervise_free);
void supervise_add(struct supervise *supervise, const struct supervise_child *child);
/* The children that are added after this one call are skipped while the file exists. The supervisor
 * takes ownership of the string. */
void supervise_unless(struct supervise *supervise, char *file);
void supervise_start(struct supervise *supervise);
/* Stops all children apart from `except` (may be NULL) in reverse dependency order, then calls
 * ops->stopped. Call it again afterwards to stop the remaining child. */
void supervise_stop(struct supervise *supervise, const char *except);
/* Sends SIGKILL to all children apart from `except` (may be NULL). */
void supervise_kill(struct supervise *supervise, const char *except);
/* Sends SIGKILL to one child, which is not restarted until supervise_on is called. */
void supervise_off(struct supervise *supervise, const char *name);
void supervise_on(struct supervise *supervise, const char *name);
/* Sends a signal to a running child; after SIGTERM the child is restarted. If the child was skipped
 * because its `file` was missing, starts it instead. */
void supervise_signal(const struct supervise *supervise, const char *name, int signal);
/* Lists the children that are started but not ready, with their STATUS=, as in "agentd (waiting for
 * …), dnsd". If there are none, lists the children that have not been started yet. The caller owns
 * the result. */
char *supervise_waiting(const struct supervise *supervise);
/* Adds the problems that children have notified, prefixed with the child's name. */
void supervise_problems(const struct supervise *supervise, struct problem_list *list);

/* Returns the restart delay in microseconds after `exits` consecutive exits: 0 at first, then 100
 * ms, doubling up to 5 s. */
uint64_t supervise_pause(unsigned exits);

/* --- supervise-notify.c */

/* Creates an sd_notify(3) socket at `path`, and calls `fn` with each line and the sender's pid.
 * Returns 0 or a negative errno. */
struct supervise_notify;
int supervise_notify_new(sd_event *loop, const char *path,
			 void (*fn)(pid_t pid, const char *line, void *userdata), void *userdata,
			 struct supervise_notify **ret);
void supervise_notify_free(struct supervise_notify *notify);
DEFINE_CLEANUP(struct supervise_notify, supervise_notify_free);

/* --- supervise-spawn.c */

/* Starts the child in a new process group. The child receives SIGTERM if the parent dies.
 * *ret_output receives a pipe that carries the child's output. Returns 0 or a negative errno. If
 * exec fails, the child prints the error and exits with 127. */
int supervise_spawn(const struct supervise_child *child, const char *notify, pid_t *ret_pid,
		    int *ret_output);
/* Starts a non-blocking connection to an IPv4 address:port or a Unix socket path. Returns the
 * socket, or a negative errno such as -ECONNREFUSED or -ENOENT. */
int supervise_connect(const char *address, bool unix_socket);

#endif
