/* Off-site backups: what the store records of them, and the tasks that timerd starts for them. */
#ifndef PLOYZ_MODEL_OFFSITE_H
#define PLOYZ_MODEL_OFFSITE_H

#include "lib/model/cluster/secret.h"
#include "lib/model/namespace/deploy.h"

#define OFFSITE_SECRET "ployz-offsite" /* in namespace `system`; it has the settings */
#define OFFSITE_SCHEDULE "offsite"
/* The time limit of that schedule; a first backup may have to upload everything. */
#define OFFSITE_RUN_USEC (20 * 3600 * 1000000ull)

/* The last backup that has left a mark on its volume; see rewind.h. */
struct offsite_mark {
	char *backup; /* its id */
	int64_t at_s, epoch;
};
/* The last good backup of one volume. */
struct offsite_copy {
	int64_t at_s;  /* the instant of its data */
	int64_t epoch; /* of its snapshot, as from ancestry_epoch(); 0: not known */
	int64_t bytes; /* of its archive; 0: not known */
	char *backup;  /* its id, or NULL; borrowed, like the next field */
	struct offsite_mark *mark;
};
struct offsite_volume {
	char *name;
	int64_t at_s, epoch, bytes; /* these and the next fields are those of struct offsite_copy */
	char *backup;
	struct offsite_mark *mark;
};
/* The backups of one namespace. `at_s`, `volumes` and `epoch` are of the last one that lacks no
 * volume, and are empty if there is none. */
struct offsite_saved {
	char *ns;
	int64_t at_s; /* since the epoch, like all times here */
	char **volumes;
	int64_t epoch;		       /* of the namespace when it was saved; 0: not recorded */
	struct offsite_volume *copies; /* an older timerd or ployzctl drops them */
	size_t n_copies;
	char *hash;    /* of the manifest in the newest backup; it is dropped likewise */
	char **images; /* the ids in the newest backup; they are dropped likewise */
};
/* Which of the repository's backups this cluster continues. Each text is the id of a backup. */
struct offsite_chain {
	int64_t serial;	  /* counts the changes */
	char *last;	  /* the predecessor of the next backup; NULL: none */
	int64_t number;	  /* of `last` */
	char **runs;	  /* the latest that it has begun, whether or not they have finished */
	char **dismissed; /* of other writers; they no longer stop the retention */
	char **pinned;	  /* they have writes that the volumes lack, and never expire */
	char *rival;	  /* the newest of another writer that is not dismissed, or NULL */
};
/* ployz.v1.status.offsite.state. Only the command that has written `run` may change the
 * repository. */
struct offsite_state {
	char *repository;    /* without credentials */
	int64_t since_s;     /* when this cluster began to use it */
	int64_t completed_s; /* start of the last backup that has every namespace; 0: none */
	struct offsite_saved *saved;
	size_t n_saved;
	struct offsite_chain *chain; /* NULL: none yet; timerd keeps it for an older ployzctl */

	char *run;	/* chosen by the command */
	int64_t serial; /* counts the writes of that run */
	bool running;
	char *machine; /* that has received the command */
	/* The hosts on which restic may have left a lock, and the period in which it has run. */
	char **hosts;
	int64_t hosts_from_s, hosts_until_s;
	char *nonce; /* identifies this write */

	struct unfinished_restore *restores; /* timerd keeps them across the writes of a run */
	size_t n_restores;
};
DEFINE_MODEL(offsite_mark);
DEFINE_MODEL(offsite_chain);
DEFINE_MODEL(offsite_volume);
DEFINE_MODEL(offsite_saved);
DEFINE_MODEL(offsite_state);

/* timerd.offsite.record. It is refused if another run has written since `sequence`. */
struct offsite_record {
	struct offsite_state *state;
	int64_t sequence; /* of the last entry that the command has seen; 0: none */
	/* If there are any, only these change, and `state` is used only if the store has none. */
	struct unfinished_restore *restores;
	size_t n_restores;
};
DEFINE_MODEL(offsite_record);

/* timerd.offsite.task: runs `ployzctl offsite task`, for as long as the request is repeated. */
struct offsite_task {
	char *id;
	/* A piece of the input, sealed to the machine's operator. Its version counts from 1. */
	struct sealed *order;
	bool more;	/* another piece follows */
	int64_t offset; /* bytes of the answer that the client has */
	bool stop;
};
struct offsite_progress {
	char *host;   /* the machine's host name */
	char *answer; /* what the command has printed, from `offset` on; NULL while it runs */
	bool more;    /* the answer continues */
};
#define OFFSITE_TASK_MAX_BYTES (256u << 20) /* of the input, and of the answer */
DEFINE_MODEL(offsite_task);
DEFINE_MODEL(offsite_progress);
#define OFFSITE_TASK_IDLE_USEC (10 * 1000000ull)

/* Returns the namespace's row (borrowed), or NULL. `state` may be NULL. */
struct offsite_saved *offsite_saved_of(const struct offsite_state *state, const char *ns);
/* Returns whether a backup has a volume of this name, and then sets *ret. `state` may be NULL. */
bool offsite_copy_of(const struct offsite_state *state, const char *ns, const char *volume,
		     struct offsite_copy *ret);
bool offsite_has_volume(const struct offsite_state *state, const char *ns, const char *volume);
/* In the next two, either state may be NULL. */
bool offsite_same_repository(const struct offsite_state *a, const struct offsite_state *b);
/* Whether the status lacks backups that `logged`, the entry in PLOYZ_INTENT, has. */
bool offsite_is_behind(const struct offsite_state *status, const struct offsite_state *logged);
/* If so, gives them to *status, which it creates if necessary. */
void offsite_catch_up(struct offsite_state **status, const struct offsite_state *logged);
/* Returns the next step after a backup of another writer. The caller owns it. */
char *offsite_fork_step(const char *rival);
/* Returns RFC 3339 without a fraction. The caller owns the text. */
char *offsite_time(int64_t time_s);

#endif
