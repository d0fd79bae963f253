/* The state of a copy that a rollout makes, and the steps that make it (part of rollout.h). */
#ifndef PLOYZ_LEASED_ROLLOUT_MOVE_H
#define PLOYZ_LEASED_ROLLOUT_MOVE_H

#include "lib/model/rules/move-check.h"
#include "leased/rollout/state.h"

#define ROUNDS_MAX 5	/* passes of each volume while its services run */
#define PASS_ATTEMPTS 2 /* a pass is repeated once */
/* Rounds that are repeated because a pass has ended early; ROUNDS_MAX does not count them. */
#define ROUND_REPEATS_MAX 3
/* After a round this short, another one would not shorten the pause. */
#define ROUND_SHORT_USEC 500000ull
/* Time limit for sealing a copy whose instances have stopped. */
#define SEAL_USEC (30 * 1000000ull)
#define EVIDENCE_ATTEMPTS 8 /* retries are needed if an earlier holder's entry arrives late */

enum side {
	SIDE_SOURCE,
	SIDE_TARGET,
	SIDE_RETIRED, /* the live copy that a restore replaces, if its machine is available */
	SIDES,
};
/* The commands about one copy. */
struct move_side {
	const char *machine; /* borrowed from the plan; NULL: there is no such side */
	int64_t generation;
	struct rpc rpc;
	bool repoll;  /* a progress event arrived, so the request must be repeated */
	bool touched; /* a command was sent that a failed deploy must undo */
};
enum pass_state {
	PASS_TICKET,	/* the target is asked for a ticket */
	PASS_SENDING,	/* the source sends */
	PASS_RECEIVING, /* the source has succeeded; the target syncs */
	PASS_FAILING,	/* the source has failed; the target is asked for its reason */
	PASS_DONE,
};
struct pass {
	enum pass_state state;
	bool final;
	bool ended_early;      /* as in struct volume_step */
	bool instant;	       /* it is part of the rollout's current attempt at an instant */
	enum pass_stage stage; /* that the source has reported */
	uint64_t pause_usec;
	int64_t number; /* identifies the attempt to the source */
	int attempts;
	struct ticket *ticket;
	struct volume_step *failed; /* the source's answer in PASS_FAILING */
	uint64_t work_usec;  /* what the last one would take as the final one; 0: not known */
	int64_t reported_ms; /* elapsed time in the last progress event; -1: none yet */
};
struct move {
	const struct plan_volume *volume; /* points into rollout->plan */
	struct move_survey survey;	  /* its answers are valid only in PHASE_MEASURE */
	enum move_method method;
	enum tracking tracking;
	int64_t basis;	      /* as in struct volume_order */
	int64_t source_epoch; /* of the data that is restored; otherwise 0 */
	struct data_age *age; /* this field and the next two are those of struct volume_order */
	struct capture_marks *marks;
	const char *mark;
	bool guarded;	  /* the volume has a standby */
	bool has_partial; /* the target has a partial copy, whose size counts as room */
	bool resumable, fits, offsite; /* as in struct volume_order */
	int64_t needed_bytes;	       /* likewise */
	bool confirmed, kept, trimmed;
	struct move_side sides[SIDES];
	struct rpc peers; /* of the source, for the estimate of the pause */
	struct pass pass;
	struct volume_move *evidence; /* filled in as the move proceeds */
	bool recorded;		      /* the evidence is stored */
	int conflicts;		      /* appends of the evidence that another writer preceded */
};

/* --- move.c */
/* Creates the moves for rollout->plan. */
void moves_take(struct rollout *rollout);
void moves_clear(struct rollout *rollout);
/* Cancels the pending commands. */
void moves_cancel(struct rollout *rollout);
bool move_is_clone(const struct move *move);
bool move_has_passes(const struct move *move);
/* Returns the side whose copy the commit replaces; its machine may be NULL. */
enum side move_retired(const struct move *move);
/* Returns the `origin` (borrowed) of the commands to a source that is only read, or NULL. */
char *move_origin(const struct move *move);
/* Whether the service, which may be NULL, mounts a volume that gets a new copy. */
bool moves_concern(const struct rollout *rollout, const struct service *service);
/* Returns the generations of those copies, for a request to agentd. The caller owns them. */
struct pairs moves_generations(const struct rollout *rollout, const struct service *service,
			       const char *machine);
/* Polls every move with `poll`. Returns PHASE_DONE if all are done, or the first failure. */
enum phase_result moves_poll(struct rollout *rollout,
			     enum phase_result (*poll)(struct rollout *rollout, struct move *move));
/* Repeats a command until its struct volume_step is final, and then returns PHASE_DONE, even for
 * VOLUME_STEP_FAILED. `request` is NULL for a struct volume_order. */
enum phase_result move_command(struct rollout *rollout, struct move *move, enum side side,
			       enum subject_id subject, const void *request);
/* Like move_command(), but VOLUME_STEP_FAILED fails the rollout. */
enum phase_result move_step(struct rollout *rollout, struct move *move, enum side side,
			    enum subject_id subject);
/* Records the digests of a confirmation. `native`: without a digest of the contents, the file
 * system has made the copy. */
void move_take_proof(struct volume_move *evidence, const struct volume_step *step, bool native);
/* Returns the message of a failed step, which names the operation, the volume and the machine. */
const char *move_reason(const struct volume_step *step);

/* --- captures.c */
/* Returns 0, or a negative errno and sets `failure`. */
int captures_check(const struct deploy_request *request, struct failure *failure);
char *captures_describe(const struct rollout *rollout);
/* Makes and takes the plan of a rollout that only takes snapshots. */
enum phase_result captures_plan(struct rollout *rollout);
/* Adds the last revisions of the namespace's entries to rollout->head. */
void captures_remember(struct rollout *rollout, const struct store_read *history);

/* --- freezes.c: the limit of a rollout's freeze, and the record of its pause */
/* Returns how long the writers may be frozen. The answers of the surveys must be valid. */
uint64_t freezes_limit_usec(const struct rollout *r);
/* Returns the estimated freeze after a last round of this duration, or 0 if nothing limits it. */
uint64_t freezes_estimate_usec(const struct rollout *r, uint64_t round_usec);
/* Returns the last pause for the standbys that the rollout refreshes, or 0. */
uint64_t freezes_last_usec(const struct rollout *r);
/* Fails the rollout, because its freeze would take this long. */
enum phase_result freezes_refuse(struct rollout *r, uint64_t usec);
/* Records the pause or its refusal in the entry that closes the rollout. */
void freezes_record(const struct rollout *r, struct head *head);

/* --- instants.c (pure decision): the attempts to capture tracked volumes in a short freeze */
/* Returns the limit of the freeze for the attempt after `rollout->instant`, or 0 if the writers
 * must instead stay frozen for a whole pass. */
uint64_t instants_next_limit_usec(const struct rollout *r);
/* Returns the stage that all passes of the attempt have reached, or STAGE_LAPSED if one has. */
enum pass_stage instants_reached(const struct rollout *r);
/* Returns the current attempt as the source of this move must see it. */
struct instant instants_for(const struct rollout *r, const struct move *move);

/* --- pass.c: sends the changes of a volume once */
void pass_begin(struct move *move, bool final);
void pass_begin_instant(struct move *move);
enum phase_result pass_poll(struct rollout *rollout, struct move *move);

/* --- marks.c: the age and the marks of the copies that a rollout makes */

/* Sets `source_epoch`, `age`, `marks` and `mark` from the answers of the survey. `retired` is the
 * copy that the new one replaces, or NULL. Returns a negative errno with `failure` for the standby
 * of a volume that is older than one of its standbys. */
int marks_take(struct rollout *r, struct move *move, const struct volume_copy *retired,
	       struct failure *failure);

#endif
