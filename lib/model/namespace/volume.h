/* The copies of a volume on the machines, the requests that move them, and the record of a move. */
#ifndef PLOYZ_MODEL_VOLUME_H
#define PLOYZ_MODEL_VOLUME_H

#include "lib/model/namespace/agent.h"
#include "lib/model/namespace/namespace.h"

#define NEXT_POOL                                                                                 \
	"on that machine, set `btrfs-pool` in ployz.conf to a directory on a mounted btrfs, and " \
	"restart agentd"

/* A copy goes from `receiving` through `confirmed` to `live`, and when it is moved, through
 * `sealed` to `replaced`. A sealed copy is live again if its move does not commit. A snapshot goes
 * from `receiving` to `kept`. When it is promoted to the volume, it goes through `confirmed` to
 * `live`, or back to `kept` if its deploy does not commit. */
enum copy_state {
	COPY_LIVE,
	COPY_RECEIVING, /* incomplete; no container may mount it */
	COPY_CONFIRMED, /* complete and synced; only the deploy that made it may mount it */
	COPY_SEALED,	/* the source of a final pass; no container may run on it */
	COPY_REPLACED,	/* a commit has named another copy; no container runs on it again */
	COPY_KEPT,	/* a complete snapshot; it is only read */
};
extern const char *const copy_state_names[];

/* How a copy is known to have the bytes of its source. */
enum proof {
	PROOF_NONE,	/* only names and metadata were compared, or an older version has made it */
	PROOF_CONTENTS, /* both sides have computed the same digest of every file */
	PROOF_FILE_SYSTEM, /* it shares the source's blocks, or is a btrfs stream */
};
extern const char *const proof_names[];

enum capture_kind {
	CAPTURE_MANUAL,
	CAPTURE_DEPLOY,	 /* taken before a deploy */
	CAPTURE_STANDBY, /* on another machine than its volume */
	CAPTURE_EXPORT,	 /* agentd removes it after one export */
};
extern const char *const capture_kind_names[];
#define STANDBY_NAME "standby"
/* What a snapshot has captured. */
struct capture {
	enum capture_kind kind;
	char *name;
	int64_t revision; /* that was committed */
	char *taken;	  /* RFC 3339; only for display, because clocks differ */
	int64_t epoch;	  /* of the deploy that took it; 0: an older agentd does not report it */
	int64_t source;	  /* generation of the copy that was read; 0: not known */
	enum proof proof;
	bool written;	/* a deploy that promoted it has started a container on it */
	char *mark;	/* the site of the mark that it has left at its source, or NULL */
	int64_t bytes;	/* its disk space; 0: not known */
	int64_t inodes; /* 0: not known */
	/* For a standby whose volume has since lost most of its data: when it is deleted; RFC 3339.
	 */
	char *held;
	bool rebuilt;	/* it is an earlier state that one command needs, and goes after a day */
	bool scheduled; /* a schedule has taken it */
	char *stamp;	/* for a standby: its volume's stamp before the refresh, or NULL */
};
/* The last write of its volume that a copy has. */
struct data_age {
	int64_t epoch; /* 0: the data is from outside the volume's history */
	char *time;    /* RFC 3339; NULL: not known */
};
/* The last capture of a copy for one site, which is a machine or REWIND_OFFSITE; see rewind.h. */
struct capture_mark {
	char *site;
	int64_t epoch;
};
struct capture_marks {
	int64_t since;	  /* the captures up to this epoch need no mark */
	int64_t accepted; /* epoch of a backup whose writes an operator has given up; 0: none */
	struct capture_mark *items;
	size_t count;
};

/* One generation of a volume on one machine. */
struct volume_copy {
	char *ns;
	char *volume;
	int64_t generation;
	enum copy_state state;
	char *deploy;	/* deploy that set the state; NULL: the copy has always been live */
	int64_t opened; /* sequence of that deploy's opening entry */
	char *since;	/* when the state was set; RFC 3339 */
	struct capture *capture; /* set in COPY_KEPT, and while a snapshot is being promoted */
	bool resumable;		 /* in COPY_RECEIVING: a later deploy may continue from its files */
	char *expires; /* for such a copy whose deploy has failed: when it is deleted; RFC 3339 */
	int64_t superseded_bytes;  /* for such a copy that was a standby: its disk space */
	int64_t superseded_inodes; /* 0: not known */
	struct data_age *age;	   /* NULL: it is live or a snapshot, or from an earlier release */
	/* The remaining fields are observed, and never stored. */
	struct capture_marks *marks; /* NULL: it has none */
	char *engine_name;
	enum volume_driver driver;
	bool reflink;	  /* its file system can share the blocks of files */
	bool in_memory;	  /* it is on a tmpfs, where passes cannot detect changes */
	bool guarded;	  /* it has a standby, so nothing starts on it before the head is read */
	bool received;	  /* a deploy has made it from another copy */
	int64_t promoted; /* epoch of the deploy that has promoted it from a snapshot; 0: none */
	char **users;	  /* names of the containers that mount it, running or not */
	int64_t bytes;	  /* disk space in use; -1: not measured */
	int64_t files;	  /* -1: not measured */
	int64_t links;	  /* those of the files that are further names of an inode */
	int64_t read_ms;  /* time to read the files that have changed in the last minute */
	enum tracking tracking; /* known if it is measured */
	char *error;		/* why it cannot be measured or moved, or NULL */
	char *stamp;		/* see ployz-volume/stamp.c; NULL: it is being written */
	char *stamped;		/* when it had that stamp; RFC 3339 */
	bool exported;		/* a backup or an export reads it */
	bool absent;		/* only its state is left; the engine has no such volume */
	char *service; /* for the data in an image's VOLUME: its service, and its path there */
	char *target;
};
/* agentd.volume.list is read-only. While the answer has `measuring`, the client repeats the
 * request. */
struct volume_list {
	char *ns;	/* NULL: all namespaces */
	char **volumes; /* NULL: all volumes */
	bool measure;
	bool timelines;
	bool stamps; /* of the live copies that are guarded; the answer may have `measuring` */
	struct takeover *takeover; /* its sources are measured too; may be NULL */
};
struct volume_listed {
	struct volume_copy *copies;
	size_t n_copies;
	/* The data in the VOLUMEs of images: live while an instance mounts it, and then replaced.
	 */
	struct volume_copy *image_data;
	size_t n_image_data;
	struct volume_copy *sources; /* of the takeover; an older agentd has none */
	size_t n_sources;
	struct timeline *timelines; /* see timeline.h */
	size_t n_timelines;
	bool measuring;
	int64_t free_bytes;	  /* space for new volumes; -1: unknown */
	int64_t superseded_bytes; /* the part of it that is free only once superseded standbys are
				     deleted */
	int64_t disk_bytes;	  /* the size of that disk; 0: not known */
	/* The same three for inodes; all are 0 if the disk has no limit, or it is not known. */
	int64_t free_inodes, superseded_inodes, disk_inodes;
	int64_t pool_bytes;	 /* free space for the driver btrfs; -1: see `pool_problem` */
	int64_t pool_disk_bytes; /* the size of the pool; 0: not known */
	char *pool_problem;	 /* why it has no usable pool although one is configured, or NULL */
	char *problem;		 /* why this machine cannot send or receive volumes, or NULL */
	char *hint;		 /* next step for `problem` */
	bool takes_instants;	 /* it can receive and audit the passes of a tracked volume */
};

/* A command about one copy. */
struct volume_order {
	struct agent_command command;
	char *volume;
	int64_t generation;
	/* The engine volume or absolute path that is adopted or taken over; NULL: the copy exists.
	 * With `origin`, the command is about that data itself. */
	char *source;
	/* The namespace of a copy that the deploy only reads. For clone, it is that of `basis`. */
	char *origin;
	/* The remaining fields describe the new copy. */
	enum volume_driver driver;
	uint64_t quota; /* bytes; 0: none */
	/* Generation of the volume on this machine: for clone the original, for receive a similar
	 * copy that shortens the first pass; 0: none. */
	int64_t basis;
	bool native;	 /* the passes are btrfs streams */
	bool guarded;	 /* see struct volume_copy */
	bool disposable; /* a failed deploy removes it even if a container has run on it */
	bool resumable;	 /* for receive: see struct volume_copy; for abort: such a copy stays */
	bool fits;	 /* it has room beside the machine's superseded standbys */
	int64_t needed_bytes; /* the room that it takes, for which old images are deleted */
	enum room_claim claim;
	bool exported;		     /* the standby is exported when it has been kept */
	bool tracked;		     /* as in struct volume_send */
	bool offsite;		     /* for guard: the capture also leaves the mark of a backup */
	uint64_t max_pause;	     /* for freeze: µs; 0: FREEZE_USEC */
	bool create;		     /* for provide: it may not exist yet */
	bool input;		     /* for adopt: the data is an archive from the operator */
	int64_t moment;		     /* for adopt: the generation of an earlier state; 0: none */
	int64_t migrated;	     /* for keep: as in struct head */
	bool promote;		     /* for adopt: the copy is a snapshot, and becomes the volume */
	struct capture *capture;     /* the copy becomes a snapshot */
	struct data_age *age;	     /* of its data; NULL: not known */
	struct capture_marks *marks; /* those of the copy that it succeeds, or NULL */
	char *mark;		     /* for guard: the site of the deploy's capture, or NULL */
	int64_t keep;		     /* for trim: how many snapshots of that kind stay */
	int64_t oldest; /* for trim: the snapshots of earlier revisions go in any case */
	/* For trim: the snapshots from which this record does not descend stay. With `promote`: the
	 * record that the commit replaces, or NULL. */
	struct head_volume *record;
};
/* Admits one connection to a machine's agentd. */
struct ticket {
	char *address; /* address:port to connect to */
	char *token;
	/* For a volume: 1 + the number of passes that the target has stored; otherwise 0. */
	int64_t pass;
	bool basis;	 /* the target has a similar copy */
	char *standby;	 /* the target's id if the copy becomes a standby, otherwise NULL */
	bool keeps;	 /* a later refresh may continue from the state of these passes */
	char *continues; /* the deploy whose standby the target has taken over unchanged, or NULL */
	bool exported;	 /* as in struct volume_order */
	char *seed; /* for new sums, so that they compare with those of the last standby; or NULL */
};
/* How far a pass has come that captures one instant of a volume in a short freeze. */
enum pass_stage {
	STAGE_PREPARING,
	STAGE_READY,	/* it waits for the freeze */
	STAGE_FROZEN,	/* its writers are frozen */
	STAGE_CAPTURED, /* it has the last blocks in its memory */
	STAGE_THAWED,	/* the writers have stayed frozen until then, and run again */
	STAGE_LAPSED,	/* the pass has no instant, and goes on as a round */
};
extern const char *const pass_stage_names[];
/* One attempt at the same instant of all the volumes that a deploy captures. */
struct instant {
	int64_t attempt;
	int64_t volumes; /* of them on this machine */
	uint64_t limit;	 /* µs after which the writers are thawed */
	/* The stage that the passes on all machines have reached. A machine freezes from
	 * STAGE_READY on, and thaws from STAGE_FROZEN on. */
	enum pass_stage reached;
};
/* agentd.volume.send: one pass. A request that repeats `pass` returns the state of that pass. */
struct volume_send {
	struct agent_command command;
	char *volume;
	int64_t generation;
	int64_t pass; /* 1, 2, …; a failed pass is repeated under the next number */
	bool final;   /* refused if the copy may change during the pass */
	char *origin; /* this field and the next are those of struct volume_order */
	char *source;
	bool native;
	bool local; /* the target is on the same machine */
	struct ticket ticket;
	int64_t rate;		 /* bytes per second; 0: unlimited */
	bool tracked;		 /* it reads only the changed blocks if it can */
	int64_t bytes;		 /* disk space of the volume */
	struct instant *instant; /* NULL: it freezes nothing itself */
};
enum step_state { VOLUME_STEP_RUNNING, VOLUME_STEP_DONE, VOLUME_STEP_FAILED };
extern const char *const step_state_names[];
/* The state of a command about a copy. The command is repeated until the state is final. */
struct volume_step {
	enum step_state state;
	char *reason;	       /* set in VOLUME_STEP_FAILED */
	char *hint;	       /* next step for `reason`, or NULL */
	char *warning;	       /* adopt: about the room that is left, or NULL */
	struct ticket *ticket; /* receive: set in VOLUME_STEP_DONE */
	int64_t done_bytes;    /* send, adopt: bytes sent so far */
	int64_t total_bytes;   /* send, adopt: size of the changed files; confirm: of all files */
	int64_t files;	       /* send, adopt: changed entries; confirm: all entries */
	int64_t elapsed_ms;
	int64_t work_ms;    /* send: the part that a final pass would need too; 0: not known */
	int64_t disk_bytes; /* confirm: disk space in use */
	int64_t links;	    /* measure, confirm: as in struct volume_copy */
	int64_t free_inodes, disk_inodes; /* check, disk: as in struct volume_listed */
	char *digest;			  /* confirm: digest of the names and metadata */
	char *contents; /* confirm, adopt, clone: digest of the files' bytes; NULL: they were not
			   read */
	char *suspect;	/* on the target: the first file that differs from what was sent, or NULL */
	char **mounts;	/* measure: the mount points below the directory, relative to it */
	int64_t read_ms; /* measure: this field and the next two are those of struct volume_copy */
	bool reflink;
	bool in_memory;
	bool full;		/* send, receive: the pass has failed for lack of disk space */
	bool ended_early;	/* send, receive: the pass has left its work to the next one */
	enum tracking tracking; /* measure, and a tracked send */
	enum pass_stage stage;	/* send with an instant; this field and the next */
	int64_t pause_ms;
	/* Only ployz-volume sends the remaining fields. */
	bool trusted;  /* send: it has left blocks unread because of the tracker */
	char *missed;  /* send: a file with a change that the tracker has missed, or NULL */
	char *damaged; /* an undo file that cannot be read, or NULL */
	/* send, swap: when the clean audit began that has now ended; µs since the epoch, or 0. */
	int64_t audited;
	char *seed; /* digest: of the sums, in hexadecimal, or NULL */
};
/* A copy as the operator saw it before confirming its removal. */
struct volume_shown {
	enum copy_state state;
	char *deploy; /* this field and the next are those of struct volume_copy */
	char *since;
	int64_t sequence; /* of the namespace's last commit, which may be the command's own */
	char *record;	  /* volume_record_key() of the copy that stays in use, or NULL */
};
/* agentd.volume.remove: deletes a copy that the namespace's head does not name. */
struct volume_remove {
	char *ns;
	char *volume;
	int64_t generation;
	bool guard; /* the copy stays, and is only no longer guarded */
	/* For `guard`: the namespace's last entry before the standbys were listed; 0: any. */
	int64_t entry;
	struct volume_shown *shown; /* NULL: the copy is removed in any state */
	bool uncompared; /* also the original of a move that has not passed its comparison */
};
/* agentd.volume.accept: makes a standby a snapshot, or with `backup` changes the volume's marks. */
struct volume_accept {
	char *ns;
	char *volume;
	int64_t generation;
	int64_t backup; /* its epoch */
};
/* agentd.volume.renew: records that a standby's volume still had its stamp at a later time. */
struct volume_renew {
	char *ns;
	char *volume;
	int64_t generation;
	char *stamp, *stamped; /* as in struct volume_copy */
};
/* agentd.volume.export and import. The answer has a ticket until the client has connected. */
struct volume_archive {
	char *ns;
	char *volume;
	int64_t generation; /* export: of the snapshot */
	char *id;	    /* export: chosen by the client; import: the deploy */
};

/* ployz.v1.intent.volume.<ns>.<name>: the evidence of a move. It is appended before the commit, and
 * counts once a head names `generation`. A removal has no `to`, and an adoption has `from` only if
 * it replaces a record; neither has figures. */
enum move_kind { MOVE_COPY, MOVE_REMOVE, MOVE_ADOPT, MOVE_RESTORE, MOVE_BRANCH, MOVE_IMPORT };
struct volume_move {
	enum move_kind kind;
	char *ns;
	char *volume;
	char *deploy;
	char *operator_;
	char *from;
	int64_t from_generation;
	char *to;
	int64_t generation;
	char *source;  /* the engine volume, snapshot or namespace that was copied, or NULL */
	int64_t bytes; /* size of all files */
	int64_t files;
	int64_t sent_bytes; /* of all passes */
	int64_t passes;	    /* includes the final pass */
	char *digest;
	char *contents; /* digest of the files' bytes, for PROOF_CONTENTS */
	enum proof proof;
	bool in_place;	  /* the snapshot itself has become the volume */
	int64_t copy_ms;  /* the passes while the services ran */
	int64_t final_ms; /* the final pass and the confirmation */
	int64_t pause_ms; /* how long the services were stopped or frozen */
	char *at;	  /* RFC 3339 */
	char *nonce;	  /* identifies this write */
};
DEFINE_MODEL(capture);
DEFINE_MODEL(data_age);
DEFINE_MODEL(capture_marks);
DEFINE_MODEL(volume_copy);
DEFINE_MODEL(volume_list);
DEFINE_MODEL(volume_listed);
DEFINE_MODEL(volume_order);
DEFINE_MODEL(ticket);
DEFINE_MODEL(volume_send);
DEFINE_MODEL(volume_step);
DEFINE_MODEL(volume_shown);
DEFINE_MODEL(volume_remove);
DEFINE_MODEL(volume_accept);
DEFINE_MODEL(volume_renew);
DEFINE_MODEL(volume_archive);
DEFINE_MODEL(volume_move);

/* Returns the copy (borrowed), or NULL if the machine does not have it. */
const struct volume_copy *volume_listed_find(const struct volume_listed *listed, const char *ns,
					     const char *volume, int64_t generation);
/* `time` may be NULL. The caller owns the result. */
struct data_age *data_age_new(int64_t epoch, const char *time);
/* Whether the copy, which may be NULL, has all its data. */
bool volume_copy_is_complete(const struct volume_copy *copy);
/* Whether the copy is an unchanged standby whose volume had this stamp, which may be NULL, before
 * the refresh. */
bool stamp_matches(const struct volume_copy *copy, const char *stamp);
/* Returns a text that names the recorded copy, and differs after a move or a restore, and for a
 * later volume of that name. The caller owns it. */
char *volume_record_key(const char *ns, const struct head_volume *record);
/* Whether Docker and Podman accept this name for a volume. */
bool volume_engine_name_valid(const char *name);
/* agentd has this file, for a namespace, a volume and a generation, unless that copy is live. */
#define VOLUME_STATE_FILE "copy.%s.%s.%lld.json"
/* Sets `why` to the reason and the next step for a volume that a committed service mounts, and
 * returns a negative errno. */
int volume_refuse_mounted(const char *ns, const char *service, const char *machine,
			  struct failure *why);
/* Returns 0 if no container mounts the copy, and otherwise a negative errno with `why`. `copy` and
 * `head` may be NULL. */
int volume_copy_check_unused(const struct volume_copy *copy, const struct head *head,
			     const char *machine, struct failure *why);

#endif
