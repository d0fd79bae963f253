/* Decides how often `protect` refreshes a standby, and reports the pauses that copies cause (pure).
 */
#ifndef PLOYZ_PLOYZCTL_PACING_H
#define PLOYZ_PLOYZCTL_PACING_H

#include "ployzctl/client/workload/coverage.h"

/* Returns by how much the budget prolongs the interval of the schedule for this volume. */
uint64_t pacing_delay_usec(const struct timetable_row *row, const struct head *head,
			   const struct head_volume *volume);
/* Whether the run of the schedule that is due now leaves the volume to a later one. */
bool pacing_waits(const struct timetable_row *row, const struct head *head,
		  const struct head_volume *volume, uint64_t now_usec);
/* Returns "every 45m, with a pause of 8.8 s" or the like. The caller owns it. */
char *pacing_text(const struct timetable_row *row, const struct head *head,
		  const struct head_volume *volume);
/* Returns how the volume's last standby or refused backup was read, and why; or NULL. */
const char *pacing_way(const struct head_volume *volume);
/* Adds a note for each volume whose standby is made by reading each changed file. */
void pacing_way_notes(const struct snapshot *snapshot, struct problem_list *notes);
/* Sets `failure` and returns true if the volume's last standby or backup was refused for its pause.
 */
bool pacing_refusal(const struct head *head, const struct head_volume *volume,
		    struct failure *failure);
/* Adds a problem for each such volume. */
void pacing_problems(const struct snapshot *snapshot, struct problem_list *problems);
/* Adds a note for each namespace whose scheduled refreshes are delayed or have a long pause. */
void pacing_notes(const struct snapshot *snapshot, const struct timetable *timetable,
		  struct problem_list *notes);

#endif
