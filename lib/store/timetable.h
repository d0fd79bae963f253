/* The timetable (pure): every schedule and job with its runs, as the store records them. */
#ifndef PLOYZ_TIMETABLE_H
#define PLOYZ_TIMETABLE_H

#include "lib/base/map.h"
#include "lib/model/cluster/schedule.h"
#include "lib/model/namespace/namespace.h"
#include "lib/store/stream.h"

/* What the store has under one name. Each of the three objects may be NULL. */
struct timetable_row {
	char *name;
	struct schedule_record *stored; /* the entry in PLOYZ_INTENT */
	uint64_t stored_sequence;
	struct schedule_record *job; /* made from the head of its namespace */
	int64_t held_since;	     /* likewise */
	struct schedule_state *state;
	uint64_t state_sequence;
	uint64_t state_usec; /* when the store wrote `state`, by its clock */
};
/* Zero-initialised before use. */
struct timetable {
	struct map rows;   /* name → struct timetable_row */
	struct map errors; /* subject → why its last entry cannot be decoded */
};
/* Takes the last entry of a schedule, of its runs or of a namespace; NULL `data` means that the
 * subject has none. Returns false for other subjects. */
bool timetable_take(struct timetable *timetable, const struct stream_entry *entry);
/* Replaces the jobs of a namespace. `head` may be NULL. */
void timetable_take_head(struct timetable *timetable, const char *ns, const struct head *head);
void timetable_clear(struct timetable *timetable);

/* Returns the schedule or job (borrowed), or NULL if there is none. `row` may be NULL. */
const struct schedule_record *timetable_schedule(const struct timetable_row *row);
/* Returns the runs of that schedule (borrowed), and not those of an earlier namesake, or NULL. */
const struct schedule_state *timetable_state(const struct timetable_row *row);
/* Whether the row is a schedule that runs `heal` when a machine announces its shutdown. */
bool timetable_heals_at_shutdown(const struct timetable_row *row);

/* The functions below need a row that has a schedule. */

bool timetable_is_paused(const struct timetable_row *row);
/* Returns a text that changes with the times and with each pause. The caller owns it. */
char *timetable_basis(const struct timetable_row *row);
/* Returns when the schedule was last changed, in seconds since the epoch. */
int64_t timetable_changed_s(const struct timetable_row *row);

#endif
