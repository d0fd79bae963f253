/* Chooses a replica, and exchanges a stream of frames with its agentd.
 *
 * Unless noted otherwise, the int functions return 0, or a negative errno and set `failure`. They
 * leave it unset if a signal has ended the session.
 *
 * It may use syntax/, core/ and lib/. */
#ifndef PLOYZ_PLOYZCTL_ATTACH_H
#define PLOYZ_PLOYZCTL_ATTACH_H

#include "lib/base/frames.h"
#include "lib/model/transfer/attach.h"
#include "ployzctl/core/core.h"

/* --- replica.c: chooses an instance, and opens a stream to it */

struct replica {
	struct target target;
	struct head *head; /* NULL: not read yet */
	size_t chosen;	   /* index of the slot that is tried first */
};
/* Reads the head, and checks that it has a matching slot. */
int replica_read(struct ployzctl *ctl, struct replica *replica, struct failure *failure);
/* Both return a socket that the caller owns. The first completes the request, which begins with
 * `target`, for one slot after another until a machine accepts it. `ret_directory` may be NULL. */
int replica_open(struct ployzctl *ctl, struct replica *replica, enum subject_id subject,
		 struct attach_target *target, bool *ret_directory, struct failure *failure);
int replica_open_on(struct ployzctl *ctl, const char *machine, enum subject_id subject,
		    const void *request, bool *ret_directory, struct failure *failure);
void replica_clear(struct replica *replica);
/* Refuses a service whose replicas cannot be set. Returns 0, or an exit code after printing an
 * error that quotes `word`. */
int scale_check(const struct service *service, const char *word);

/* --- tool.c: a program at the other end of a pipe */

struct tool {
	const char *name;
	pid_t pid;  /* 0: it is not running */
	int fd;	    /* this end of the pipe, while it runs */
	int status; /* from waitpid(), after tool_finish() */
};
/* `piped` is STDIN_FILENO or STDOUT_FILENO. argv[0] is borrowed. */
int tool_start(struct tool *tool, const char *const *argv, int piped, struct failure *failure);
/* Starts a program with these standard descriptors; one of -1 is inherited. Returns 0 or a negative
 * errno. */
int tool_spawn(const char *const *argv, char *const *environment, const int fds[3], pid_t *ret);
/* Shows the status line meanwhile. Returns the wait status, or a negative errno. */
int tool_wait(pid_t pid);
/* Runs a program as tool_spawn() does. Returns like tool_wait(). */
int tool_run(const char *const *argv, char *const *environment, const int fds[3]);
/* Closes the pipe, and waits for a successful exit. */
int tool_finish(struct tool *tool, struct failure *failure);
/* Kills the program if it is running. */
void tool_clear(struct tool *tool);

/* --- channel.c: the client's side of a stream of frames */

struct channel_options {
	int input; /* -1: none */
	int output;
	struct tool *producer;	 /* the input is complete only if this succeeds; may be NULL */
	bool command;		 /* signals are passed on */
	bool terminal;		 /* the terminal's size is passed on, and its input is raw */
	uint64_t terminate_usec; /* for the command to exit after SIGTERM; 0: the default */
	/* Both may be NULL. The first replaces read(2) on `input`; the second follows each event.
	 */
	ssize_t (*read)(void *userdata, void *buffer, size_t size);
	void (*progress)(void *userdata);
	void *userdata;
};
/* Blocks the signals that channel_run() handles. Call it before session_open(). */
void channel_prepare(void);
/* Sets `rows` and `columns` to the size of the terminal, if there is one. */
void channel_measure(struct attach_command *command);
/* Runs until the result arrives. Returns the exit code of the command, 128 plus the number of a
 * signal that has ended the stream, or a negative errno. `failure` may be set in the first case
 * too. */
int channel_run(int socket, const struct channel_options *options, struct failure *failure);
/* Returns the exit code in a FRAME_RESULT, or a negative errno. `failure` is set as above. */
int channel_result(const struct frame *frame, struct failure *failure);
/* Sets the failure of a stream that ends without a result, and returns a negative errno. */
int channel_lost(const char *why, struct failure *failure);

/* --- check.c: a command in a replica, or a request to it, that runs during other blocking calls */

/* All zero at the start. It must keep its address while it runs. */
struct replica_check {
	struct check_stream *stream; /* NULL: it has ended, and the other members are its result */
	int64_t status; /* the exit code, or the status of the response; -1: there is none */
	bool timed_out;
	uint64_t took_usec;
	struct strbuf output;	/* the end of the command's output */
	struct failure failure; /* of agentd, or of the connection to it */
};
struct check_order {
	const char *ns;
	const struct slot *slot;
	uint64_t timeout_usec;
	char **command; /* NULL: the check is a request */
	bool probe;	/* as in struct attach_command */
	int64_t port;
	const char *host, *path;
};
/* Replaces an earlier run. Returns false, with `check->failure`, if agentd has not accepted it. */
bool check_start(struct ployzctl *ctl, const struct check_order *order,
		 struct replica_check *check);
/* Returns 0, or -EINTR. */
int check_await(struct ployzctl *ctl, const struct replica_check *check);
/* Ends a command that is still running. */
void check_clear(struct replica_check *check);

/* --- page.c */

/* How long a page may fail, while its service connects to the new instance of its database. */
#define PAGES_USEC (30 * 1000000ULL)
struct page_test {
	const char *ns;
	const struct service *service; /* it has a service_page_port() */
	const struct slot *slot;
	uint64_t until_usec; /* a page that fails is requested again until then; boot-time clock */
	int64_t before;	     /* these two are as in struct page_change */
	bool is_same_code;
};
/* Returns why the page fails, or NULL. The caller owns the result. *ret_status is 0 without an
 * answer. */
char *page_test(struct ployzctl *ctl, const struct page_test *test, int64_t *ret_status);

#endif
