/* `ployzctl protect`: sets up the schedules that heal replicas and refresh standbys, and lists what
 * is protected.
 *
 * It may use core/, workload/, diagnosis/, deploy/, copies/, schedules/ and lib/. */
#ifndef PLOYZ_PLOYZCTL_PROTECT_H
#define PLOYZ_PLOYZCTL_PROTECT_H

#include "ployzctl/automation/schedules/schedules.h"
#include "ployzctl/client/copies/copies.h"
#include "ployzctl/client/diagnosis/diagnosis.h"

#define PROTECT_HEAL "protect-heal"
#define PROTECT_STANDBY "protect-standby"

/* The int functions return 0, or an exit code after printing an error. */

/* --- state.c */

struct protect_state {
	struct status status;
	struct standby_sites sites;
	char **image_data; /* NAMESPACE/VOLUME of each VOLUME of an image that has data */
	/* The schedules that do this work, whoever has added them, or NULL. */
	const struct timetable_row *heal, *standby;
};
/* The caller clears `ret` in every case. */
int protect_state_read(struct ployzctl *ctl, struct protect_state *ret);
void protect_state_clear(struct protect_state *state);

/* --- list.c */

struct protect_item {
	char *object, *detail;
	char *next; /* may be NULL */
	bool protected_;
};
struct protect_list {
	struct protect_item *items;
	size_t n_items;
};
DEFINE_MODEL(protect_list);
void protect_list_print(const struct protect_state *state);

/* --- off.c */

int protect_remove_schedule(struct ployzctl *ctl, const char *name);
int protect_off(const struct protect_state *state);

/* --- protect.c */

extern const struct verb_options options_protect;
int verb_protect(struct ployzctl *ctl, const struct command *command);

#endif
