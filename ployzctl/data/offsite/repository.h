/* The access to a repository: restic, and the machines on which it runs. Unless noted otherwise,
 * the int functions return like await_answer(). */
#ifndef PLOYZ_PLOYZCTL_OFFSITE_REPOSITORY_H
#define PLOYZ_PLOYZCTL_OFFSITE_REPOSITORY_H

#include "ployzctl/data/volumes/volumes.h"

struct backup_list;
struct part;
struct recovery;

/* --- location.c (pure): the names of repositories, and their credentials */

enum location_kind { LOCATION_DIRECTORY, LOCATION_S3, LOCATION_SFTP, LOCATION_REST };
struct location {
	enum location_kind kind;
	char *user, *host, *port; /* for SFTP; `port` may be NULL */
};
/* The caller clears `ret` in every case. */
int location_parse(const char *repository, struct location *ret, struct failure *failure);
void location_clear(struct location *location);
/* Checks that the variables are those that this kind of repository needs. */
int location_check_variables(enum location_kind kind, const struct pairs *variables,
			     struct failure *failure);
/* Returns the repository as restic needs it, which may be with a password. The caller frees it with
 * secret_text_free(). */
char *location_with_login(const char *repository, const struct pairs *variables);

/* --- repository.c */

/* What a command has found out about the machines that could run restic for it. */
struct workers {
	bool checked;
	struct snapshot *snapshot; /* NULL: the log could not be read */
	char **able, **unable;	   /* to read the repository */
};
struct repository {
	struct ployzctl *ctl; /* NULL: it is not open */
	const struct recovery *recovery;
	struct location location;
	/* Runs restic for restic_run(), transfer_put_*() and transfer_verify(); NULL: this host. */
	const char *machine;
	char *host; /* the host name there, as restic's locks have it */
	struct workers *workers;
	char *program;
	char **environment;
	int key, known_hosts; /* files in memory, for ssh */
	bool uncached;
	bool may_be_absent; /* restic gets one attempt to find it */
};
/* Through ssh, it chooses a machine to run restic. `recovery` is borrowed. Without `known_hosts`,
 * ssh accepts the first key that it sees. The caller closes `ret` in every case. */
int repository_open(struct ployzctl *ctl, const struct recovery *recovery, struct repository *ret,
		    struct failure *failure);
/* Returns a view of the repository in which that machine runs restic, if it can read the
 * repository. The view borrows everything, and is not closed. */
struct repository repository_near(const struct repository *repository, const char *machine);
/* Fills restic's cache with the index of a large repository. An upload takes longer for that, and
 * agentd closes the stream of an image that nobody reads. */
int repository_load_index(const struct repository *repository, const struct backup_list *list,
			  struct failure *failure);
void repository_close(struct repository *repository);

/* --- restic.c: runs restic */

/* How long restic may make no progress. */
#define RESTIC_QUICK_USEC (90 * 1000000ull) /* for a command that reads no index */
#define RESTIC_STALL_USEC (PUMP_STALL_S * 1000000ull)

/* Returns the host's key as ssh has recorded it, or NULL. The caller frees it. */
char *repository_known_hosts(const struct repository *repository);

struct restic {
	const struct repository *repository; /* NULL: it was not started */
	pid_t pid;			     /* 0: it has ended with `status` */
	int status;
	int output, errors, ssh_log; /* files in memory */
};
#define SHORT_ID_LENGTH 8 /* of a snapshot, as `restic backup` prints it */

/* Returns the descriptor of a file in memory that has this text (NULL: none), or -errno. */
int restic_file(const char *text);
/* `input` and `output` are descriptors; -1 means no input, and output into memory. */
int restic_start(const struct repository *repository, const char *const *arguments, int input,
		 int output, struct restic *ret, struct failure *failure);
/* Returns whether restic has ended within that time. */
bool restic_await(struct restic *restic, uint64_t usec);
/* Waits for a successful exit, until `usec` after the last progress. *ret_output, unless that is
 * NULL, is what restic has printed. The failure's message is only the reason. Its code is
 * FAILURE_REFUSED for a wrong password, and FAILURE_TIMEOUT if restic was stopped. */
int restic_finish(struct restic *restic, uint64_t usec, char **ret_output, struct failure *failure);
/* Stops restic if it is running. */
void restic_clear(struct restic *restic);
/* Whether the arguments name no program, no local file and no other repository. */
bool restic_permits(const char *const *arguments);
/* Starts restic without input, if restic_permits() that, and finishes it. */
int restic_run(const struct repository *repository, const char *const *arguments, uint64_t usec,
	       char **ret_output, struct failure *failure);
/* Puts `cannot ACTION: ` before the message, if the failure is set, and returns `r`. */
int offsite_cannot(int r, struct failure *failure, const char *format, ...) _printf_(3, 4);

/* --- transfer.c: the bytes of parts. The caller sets `file` in the part, and a message is only the
 * reason. */

[[nodiscard]] int transfer_put_text(const struct repository *repository, char *const *tags,
				    const char *text, struct part *part, struct failure *failure);
[[nodiscard]] int transfer_put_volume(const struct repository *repository, char *const *tags,
				      const char *machine, const struct volume_archive *export,
				      struct part *part, struct failure *failure);
/* `id` is the image's id on that machine. */
[[nodiscard]] int transfer_put_image(const struct repository *repository, char *const *tags,
				     const char *machine, const char *id, struct part *part,
				     struct failure *failure);
/* Returns the name that the archive of an image gives it. The caller owns the name. */
char *transfer_image_name(const char *id);

/* What transfer_check() has found. */
enum part_fault { PART_NO_FAULT, PART_RESTIC_KILLED, PART_UNREADABLE };
/* A part that restic writes into a pipe. */
struct retrieval {
	const struct part *part; /* NULL: it was not started */
	struct restic restic;
	struct pump pump; /* has the end of the pipe */
	enum part_fault fault;
};
int transfer_get(const struct repository *repository, const struct part *part,
		 enum pump_direction direction, struct retrieval *ret, struct failure *failure);
/* After the pump has read to the end: checks that it has got the part. */
int transfer_check(struct retrieval *retrieval, struct failure *failure);
/* Reads the part to its end, and checks it. */
[[nodiscard]] int transfer_verify(const struct repository *repository, const struct part *part,
				  struct failure *failure);
void transfer_clear(struct retrieval *retrieval);

/* --- task.c: work that a machine's timerd has ployzctl do */

enum task_kind {
	TASK_PLAIN,	 /* reads `marker` under a lock, or saves `export` with `tags` and `file` */
	TASK_OPEN,	 /* only checks that restic can run */
	TASK_RUN,	 /* `arguments` and `stall` */
	TASK_PUT_TEXT,	 /* `text`, `tags` and `file` */
	TASK_PUT_VOLUME, /* `export` from `machine`, `tags` and `file` */
	TASK_PUT_IMAGE,	 /* `image` from `machine`, the part's `name`, `tags` and `file` */
	TASK_VERIFY,	 /* `part` */
	TASK_GET_VOLUME, /* `part` into `import` on `machine` */
	TASK_GET_IMAGE,	 /* `part` as `name` on `machine` */
};
struct task_order {
	enum task_kind kind;
	struct recovery *recovery;
	bool uncached, may_be_absent;
	char **arguments;
	uint64_t stall;
	char *output_key; /* public key to which restic's output is sealed; NULL: it is dropped */
	char **tags;
	char *marker, *file, *text, *machine, *image, *name;
	struct volume_archive *export, *import;
	struct part *part;
};
/* A text of any length. The version of a piece is its position, from 1. */
struct sealed_text {
	struct sealed *pieces;
	size_t count;
};
struct task_answer {
	struct part *part;
	struct error *error; /* NULL: the task has succeeded */
	enum part_fault fault;
	struct sealed_text output;
	char *known_hosts;
};
DEFINE_MODEL(task_order);
DEFINE_MODEL(task_answer);
/* Returns false if `public_key` is not a key. The caller clears `ret` in every case. */
[[nodiscard]] bool task_seal(const char *id, const char *text, const char *public_key,
			     struct sealed_text *ret);
/* Returns the text, which the caller frees with secret_text_free(), or NULL. */
char *task_unseal(const char *id, const struct sealed_text *sealed, const char *private_key);
void sealed_text_clear(struct sealed_text *sealed);

struct remote_task {
	const char *machine;
	struct ployzctl *ctl;
	char *id;
	char *host; /* the machine's host name */
	bool running;
	struct task_answer *answer; /* NULL: none has arrived */
};
/* Fails with FAILURE_NOT_READY if the machine has no operator that may do the work. */
int task_start(struct ployzctl *ctl, const struct snapshot *snapshot,
	       const struct task_order *order, struct remote_task *task, struct failure *failure);
/* Starts a task on the repository's machine, with the repository's settings. */
int task_delegate(const struct repository *repository, const struct task_order *order,
		  struct remote_task *ret, struct failure *failure);
/* Asks once. Returns 1 while the task runs. `ret` may be NULL. */
int task_poll(struct ployzctl *ctl, struct remote_task *task, struct part *ret,
	      struct failure *failure);
int task_await(struct ployzctl *ctl, struct remote_task *task, struct part *ret,
	       struct failure *failure);
/* Delegates a task, and waits for it. */
int task_run(const struct repository *repository, const struct task_order *order, struct part *ret,
	     struct failure *failure);
/* Both interrupt a task that still runs. */
void task_stop(struct remote_task *task);
void task_clear(struct remote_task *task);
/* One file in a snapshot of its own. */
struct part {
	char *name; /* of the volume, or the id of the image */
	char *snapshot;
	char *file;
	int64_t bytes;
	char *digest;	/* see struct pump_sum */
	int64_t epoch;	/* of a volume's snapshot; 0: not recorded */
	char *arch;	/* of an image; NULL: not recorded */
	int64_t inodes; /* of a volume; 0: not recorded */
	bool marked;	/* it has left a mark on its volume */
	bool rewound;	/* its volume was older than a standby or an earlier backup */
};
DEFINE_MODEL(part);

/* --- worker.c */

int verb_offsite_task(struct ployzctl *ctl, const struct command *command);

#endif
