/* The copies of volumes whose changed blocks a tracker follows (part of transfer.h). */
#ifndef PLOYZ_AGENTD_TRANSFER_TRACKING_H
#define PLOYZ_AGENTD_TRANSFER_TRACKING_H

#include "agentd/volume/volume.h"

struct transfer;
struct transfers;

/* --- trackers.c */
bool trackers_are_off(const struct agentd *agentd);
/* Calls `started` when the disk of the transfer's `path` has a tracker, or cannot get one. */
void trackers_start(struct transfer *transfer, void (*started)(struct transfer *transfer));
/* Cancels that call; the tracker stays. */
void trackers_leave(const struct transfer *transfer);
void trackers_stop(struct transfers *transfers);
/* Turns the trackers off. `what` is the finding, `since_usec` the last time of the wall clock at
 * which the sums were known to be true, and `bytes` the size of the volume. */
void trackers_missed(struct agentd *agentd, const char *what, uint64_t since_usec, int64_t bytes);
void trackers_check(struct agentd *agentd, struct problem_list *list);

/* --- instant-rules.c (pure decision) */
struct instant_view {
	const struct instant *instant;
	enum pass_stage stage;
	bool is_listing; /* the engine is asked for the writers */
	bool has_freeze;
	enum freeze_state freeze;
	int64_t counts[STAGE_LAPSED + 1]; /* of the attempt's passes on this machine, by stage */
};
enum instant_action {
	INSTANT_WAIT,
	INSTANT_FREEZE,
	INSTANT_CAPTURE,
	INSTANT_THAW,
	INSTANT_SUCCEED,
	INSTANT_LAPSE,
};
enum instant_action instant_decide(const struct instant_view *view);

/* --- instants.c */
/* Must follow each change of a freeze, or of a pass's `instant`. */
void instants_advance(struct agentd *agentd);
/* Takes a step of a sending job, and sets its `stage` and `pause_ms` to those of the pass. */
void instants_take_step(struct transfer *transfer, struct volume_step *step);

/* --- trust.c (pure decision) */
struct trust {
	/* By the wall clock: when the last full reading or clean audit began, and when the last
	 * refresh ended. */
	uint64_t read_usec, ended_usec;
	bool is_tracked;
};
/* Whether a refresh may continue from a listing. `is_exported`: a backup reads its standby. */
bool trust_lasts(const struct trust *trust, uint64_t now_usec, bool is_exported);
enum original_state {
	ORIGINAL_EQUAL,
	ORIGINAL_READING,
	ORIGINAL_UNREAD,
	ORIGINAL_DIFFERS,
	ORIGINAL_CHANGED, /* since the move, so that its contents prove nothing */
};
/* Compares the result of a JOB_DIGEST with the two digests of what was sent. */
enum original_state original_judge(const struct volume_step *step, const char *digest,
				   const char *contents);

/* --- comparisons.c */
/* Records the source of a move with its confirmation, and takes `listing` from the transfer.
 * Returns 0 or a negative errno. */
[[nodiscard]] int comparisons_note(struct transfer *transfer, const struct volume_step *step);
/* Returns ORIGINAL_EQUAL also for a copy that needs no comparison. */
enum original_state comparisons_state(struct agentd *agentd, const struct volume_remove *copy);
void comparisons_load(struct agentd *agentd);
/* `userdata` is the struct agentd. */
void comparisons_poll(void *userdata);
void comparisons_clear(struct transfers *transfers);

#endif
