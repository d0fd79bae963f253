/* Attaches operators to instances: commands, one-off containers, jobs, files and ports. A request
 * returns a ticket, and the work lasts as long as that stream. It may use engine/, facts/, locks/,
 * network/, volume/, instance/, stream/, image/, deploy/ and lib/. */
#ifndef PLOYZ_AGENTD_ATTACH_H
#define PLOYZ_AGENTD_ATTACH_H

#include <sys/queue.h>

#include "agentd/instance/instance.h"
#include "lib/base/frames.h"
#include "lib/model/transfer/attach.h"

/* Limits for each namespace, so that operators cannot use up memory, addresses or descriptors. */
#define CLIENTS_MAX 32
#define FORWARDS_MAX 1000
/* Output waits at its source while this much is queued for the client. */
#define CLIENT_OUTPUT_BYTES (256 * 1024)

struct agentd;
struct client;

struct attachments {
	LIST_HEAD(, client) clients;
	LIST_HEAD(, forward) forwards;
	LIST_HEAD(, exec) execs;
	struct map one_offs; /* container name → struct one_off */
};

/* --- target.c */
/* Returns the instance that the call's struct attach_target names, or fails the call and returns
 * NULL. `action` completes "cannot … INSTANCE". */
struct control *target_find(struct agentd *agentd, struct bus_call *call, const char *action,
			    bool running);
/* Returns whether the client's work may begin: the engine answers, and agentd has not paused
 * `container`, which may be NULL. Otherwise the client is woken later, or *ret_why is set to the
 * reason for giving up. */
bool target_await(struct client *client, const char *container, bool terminal,
		  const char **ret_why);
/* Makes the client wait as target_await() does, for another cause. */
void target_delay(struct client *client, const char *delay, bool terminal, const char **ret_why);
void target_log(const struct attach_target *target, const char *format, ...) _printf_(2, 3);

/* --- client.c: a stream of frames to ployzctl */
struct client_ops {
	/* Advances the work; called after each event of the stream, and after client_wake(). */
	void (*poll)(void *work);
	void (*signal)(void *work, int number); /* may be NULL */
	/* The work has finished, or the client is gone. */
	void (*release)(void *work);
};
struct client {
	LIST_ENTRY(client) link;
	struct agentd *agentd;
	char *ns;	       /* NULL: the work concerns no namespace */
	struct bus_call *call; /* NULL once it is answered */
	int fd;		       /* -1: not connected yet */
	struct authority *authority;
	sd_event_source *source;
	struct timer *tick;
	struct deferred *wake;
	uint64_t silent_usec;
	uint64_t waiting_usec; /* since when target_await() waits; boot-time clock, or 0 */
	bool wait_reported;
	struct queue received, output; /* frames */
	struct queue input;	       /* the work drops what it has used */
	size_t uncredited;
	bool input_ended, finished;
	bool revoked;  /* its pings no longer keep the stream open */
	uint32_t size; /* of the terminal, as from attach_size(); 0: unknown */
	const struct client_ops *ops;
	void *work; /* NULL once it is released */
};
/* Takes ownership of the call and the work. Returns NULL if the namespace has too many clients. */
struct client *client_new(struct agentd *agentd, struct bus_call *call, const char *ns,
			  const struct client_ops *ops, void *work);
/* Answers the call with a ticket. */
void client_invite(struct client *client, bool directory);
void client_wake(struct client *client);
void client_wake_all(struct agentd *agentd);
/* Both end the work with a result, which goes to the call if that is still open. Only the first
 * result counts. The work is released later, from the loop. */
void client_finish(struct client *client, int64_t exit_code, const struct failure *failure);
void client_fail(struct client *client, enum failure_code code, const char *hint,
		 const char *format, ...) _printf_(4, 5);
void client_free_all(struct agentd *agentd);

/* --- hijack.c: a request to the engine that turns its connection into a process's streams */
struct hijack {
	int fd;
	sd_event_source *source;
	struct queue request, received;
	int status; /* 0 until the head of the answer is complete */
	bool ended, input_closed;
};
/* Wakes the client at each event. Returns 0 or a negative errno. */
int hijack_open(struct hijack *hijack, struct client *client, const char *path, const json_t *body);
/* Returns 1 once the streams are open, 0 until then, or a negative errno with the reason, which the
 * caller frees. */
int hijack_await(struct hijack *hijack, char **ret_reason);
/* Sends `input`, followed by its end if `last` is set, and adds to `received` if `read` is set.
 * Returns 0 or a negative errno. */
int hijack_pass(struct hijack *hijack, struct queue *input, bool last, bool read);
/* Whether the engine still has its end open, regardless of output that is unread. */
bool hijack_is_open(const struct hijack *hijack);
void hijack_close(struct hijack *hijack);

/* --- exec.c: the processes of commands in instances, which the engines never end */
struct exec;
/* Records a command before its start, so that the next agentd ends it if this one cannot. Returns 0
 * or a negative errno. */
[[nodiscard]] int exec_new(struct agentd *agentd, const char *id, struct exec **ret);
void exec_signal(struct exec *exec, const char *container, pid_t pid, int number);
/* Gives up the command, and ends it unless it has `exited`. Accepts NULL. */
void exec_release(struct exec *exec, bool exited);
/* Ends the commands that an earlier agentd has left. */
void exec_sweep(struct agentd *agentd);
void exec_free_all(struct agentd *agentd);

/* --- one-off-data.c: the volumes and host paths of that command's container */
struct one_off_data;
/* Borrows all arguments, and may make mounts of `order` read-only. `name` is the container's. */
struct one_off_data *one_off_data_new(struct client *client, const struct attach_command *request,
				      const struct agent_start *order, const char *name);
/* Returns whether the container may be created, or started if its id is given. Otherwise the client
 * is woken later, or has failed. */
bool one_off_data_poll(struct one_off_data *data, const char *container);
/* Returns why the container must not run on its copies, or null. The caller frees the text. */
char *one_off_data_barred(const struct one_off_data *data);
/* Returns the target (borrowed) of a mount that was made read-only, or null. */
const char *one_off_data_read_only(const struct one_off_data *data);
/* Whether --with-entrypoint would have been refused for a volume. */
bool one_off_data_refuses_entrypoint(const struct one_off_data *data);
void one_off_data_free(struct one_off_data *data);

/* --- one-off.c: the container of `ployzctl run` */
struct one_off;
/* Borrows `request`. Returns NULL after failing the client. */
struct one_off *one_off_new(struct client *client, const struct attach_command *request);
/* Returns the id of the container (borrowed) once that may start, otherwise NULL. `settings` are
 * added to its configuration. A failure goes to the client. */
const char *one_off_poll(struct one_off *one_off, json_t *settings);
/* Returns false after failing the client, if a move or a restore has taken a volume. */
bool one_off_check(const struct one_off *one_off);
/* Reports to the client of a failed command a skipped entry point, and a read-only volume. */
void one_off_explain(const struct one_off *one_off, bool terminal);
/* Has the container removed. Accepts NULL. */
void one_off_free(struct one_off *one_off);
/* The file of records has been written, or has failed with a negative errno. */
void one_off_saved(struct agentd *agentd, int error);

/* --- job-run.c: one run of a job. Every failure goes to the client. */
struct job_run;
struct job_run *job_run_new(struct client *client, struct control *control);
/* Returns the id of the container (borrowed) once that may start, otherwise NULL. */
const char *job_run_poll(struct job_run *run);
/* Call it until it returns true, when the process has started. */
bool job_run_start(struct job_run *run);
void job_run_stop(struct job_run *run);
/* `not_started` is the engine's reason, or NULL. */
void job_run_finish(struct job_run *run, int64_t exit_code, const char *not_started);
/* Has the process stopped if it still runs. Accepts NULL. */
void job_run_free(struct job_run *run);

/* --- process.c: serves agentd.exec, agentd.spawn and agentd.job */
void process_serve(struct bus_call *call, void *request, void *userdata);
void process_serve_job(struct bus_call *call, void *request, void *userdata);

/* --- prune.c: removes the directories that a container has from an archive for it */
struct prune;
/* `file` holds the archive for the directory `destination`, and stays the caller's. */
struct prune *prune_new(struct client *client, const char *container, const char *destination,
			int file);
/* Returns false until it has ended, and wakes the client meanwhile. *ret_error is then the reason
 * of a failure (borrowed), or NULL. */
bool prune_poll(struct prune *prune, const char **ret_error);
void prune_free(struct prune *prune);

/* --- spool.c: serves agentd.download and agentd.upload */
void spool_serve_file(struct bus_call *call, void *request, void *userdata);
/* Returns the bytes that agentd's disk can spare, or INT64_MAX if that is not known. */
int64_t spool_room(const struct agentd *agentd);
/* Fails the client and returns false if the disk is too full for a file of this size, or if `error`
 * is a negative errno. `action` completes "cannot". */
bool spool_check(struct client *client, const char *action, uint64_t size, int error);

/* --- load.c: serves agentd.image.upload and agentd.image.load */
void load_serve_build(struct bus_call *call, void *request, void *userdata);
void load_serve_image(struct bus_call *call, void *request, void *userdata);

/* --- forward.c: serves agentd.forward */
void forward_serve(struct bus_call *call, void *request, void *userdata);
void forward_free_all(struct agentd *agentd);

#endif
