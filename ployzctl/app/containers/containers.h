/* The verbs that work on what already runs: `exec`, `run`, `cp`, `port-forward`, `restart`,
 * `scale`, `ns manifest`, `image push` and `schedule job`.
 *
 * It may use syntax/, ployzctl/, diagnosis/, deploy/, volume/, data/ and lib/. */
#ifndef PLOYZ_PLOYZCTL_DAILY_H
#define PLOYZ_PLOYZCTL_DAILY_H

#include "lib/model/transfer/attach.h"
#include "ployzctl/data/volumes/volumes.h"

/* Unless noted otherwise, the int functions return 0, or a negative errno and set `failure`. They
 * leave it unset if a signal has ended the session. */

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
/* Runs a program with these standard descriptors. Returns its wait status, or a negative errno. */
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

/* --- merge.c */

/* Moves an entry onto another, and merges directories. It follows no symbolic link. Returns 0 or a
 * negative errno. */
int merge_entry(int from_directory, const char *from, int to_directory, const char *to);
/* Removes a tree. Returns 0 or a negative errno. */
int merge_discard(int directory, const char *name);

/* --- quarantine.c */

/* Prepares an extracted entry for this host: removes its devices, of which it warns under the name
 * `shown`, clears its setuid and setgid bits, and marks its symbolic links. Returns 0 or a negative
 * errno. */
int quarantine_tree(const char *path, const char *shown);
/* Returns a marked link that opening the path would follow, or NULL. The last part counts only with
 * `follow_last`. The caller frees the result. */
char *quarantine_link_in(const char *path, bool follow_last);

/* --- image-upload.c */

/* Returns the name with `:latest` if it has no tag. The caller frees it. */
char *image_tagged(const char *image);
/* Sets *ret_id to the image's id in this host's `docker` or `podman`, or leaves it NULL. */
int image_find_in(const char *engine, const char *image, char **ret_id, struct failure *failure);
/* Sends the image to the session's machine, unless that has the name with this id. If `id` is NULL,
 * the name identifies the image, and another machine gets it if that has more of its layers.
 * Returns like channel_run(). */
int image_send(struct ployzctl *ctl, const char *engine, char *image, const char *id,
	       struct failure *failure);
/* Sends the image from this host's engine to the session's machine, unless that has it. Does
 * nothing if this host lacks it. Returns 0, or an exit code after printing an error. */
int image_upload(struct ployzctl *ctl, const char *image);

/* --- exec.c, job.c, cp.c, forward.c, restart.c, manifest.c and image.c */

extern const struct verb_options options_exec, options_run;
int verb_exec(struct ployzctl *ctl, const struct command *command); /* also `run` */
int verb_schedule_job(struct ployzctl *ctl, const struct command *command);
int verb_cp(struct ployzctl *ctl, const struct command *command);
int verb_port_forward(struct ployzctl *ctl, const struct command *command);
extern const struct verb_options options_redeploy;
int verb_restart(struct ployzctl *ctl, const struct command *command);
int verb_scale(struct ployzctl *ctl, const struct command *command);
int verb_ns_manifest(struct ployzctl *ctl, const struct command *command);
extern const struct verb_options options_image_push;
int verb_image_push(struct ployzctl *ctl, const struct command *command);

#endif
