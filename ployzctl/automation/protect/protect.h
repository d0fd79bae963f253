/* `ployzctl protect`: sets up the schedules that heal replicas and refresh standbys, and lists what
 * is protected.
 *
 * It may use core/, workload/, diagnosis/, deploy/, copies/, schedules/ and lib/. */
#ifndef PLOYZ_PLOYZCTL_PROTECT_H
#define PLOYZ_PLOYZCTL_PROTECT_H

#include "ployzctl/automation/schedules/schedules.h"
#include "ployzctl/client/copies/copies.h"
#include "ployzctl/client/diagnosis/diagnosis.h"

/* Of `heal`, and of the standbys until all members can refresh them frequently. */
#define PROTECT_EVERY_USEC (15 * 60000000ULL)
constexpr uint64_t PROTECT_STANDBY_USEC = 30'000'000;

/* The int functions return 0, or an exit code after printing an error. */

/* --- state.c */

struct protect_state {
	struct status status;
	struct standby_sites sites;
	struct pairs outside; /* see outside_add_paths() */
	char **image_data;    /* NAMESPACE/VOLUME of each other VOLUME of an image that has data */
	/* The schedules that do this work, whoever has added them, or NULL. */
	const struct timetable_row *heal, *standby;
};
/* The caller clears `ret` in every case. */
int protect_state_read(struct ployzctl *ctl, struct protect_state *ret);
void protect_state_clear(struct protect_state *state);

/* --- costs.c */

/* What refreshes cost at the present rate of writes. */
struct refresh_traffic {
	int64_t daily_bytes; /* -1: a rate is not known */
	uint64_t reach_usec; /* of the shortest history */
};
/* `usage` has the answers of the machines to agentd.usage, and `releases` those of the workload. */
struct refresh_traffic traffic_estimate(const struct standby_sites *sites,
					const struct map *releases, const struct answers *usage,
					uint64_t every_usec);
struct schedule_choice;
void costs_print(const struct protect_state *state, const struct schedule_choice *choice);

/* --- schedule-choice.c (pure decision) */

/* What `protect` does. It asks for consent if it adds a schedule. The names are borrowed. */
struct schedule_choice {
	const char *conflict;  /* another schedule, because of which --every is refused; or NULL */
	bool adds_heal;	       /* PROTECT_HEAL is added, and run once */
	bool removes_standby;  /* PROTECT_STANDBY is removed, before it is added again */
	uint64_t standby_usec; /* PROTECT_STANDBY is added with this interval; 0: it is not added */
	bool is_chosen, is_routine; /* as in struct schedule_record */
	const char *refresh; /* the schedule that is run once to make the standbys, or NULL */
};
/* Returns the schedule that heals best, or NULL. */
const struct timetable_row *schedule_choice_healer(const struct timetable *timetable);
/* `every_usec` is the value of --every, or 0. */
struct schedule_choice schedule_choice_make(const struct protect_state *state, uint64_t every_usec);

/* --- list.c (pure decision) */

struct protect_item {
	char *object, *detail;
	char *next; /* may be NULL */
	bool protected_;
	bool is_usual;	 /* it is protected without a caveat; not encoded */
	bool is_standby; /* it has the next two; none of the three is encoded */
	uint64_t age_usec;
	bool is_paced; /* it is refreshed less often than its schedule runs */
};
struct protect_list {
	struct protect_item *items;
	size_t n_items;
};
DEFINE_MODEL(protect_list);
/* `problems` are those of the state's status. The caller owns the list. */
struct protect_list *protect_list_make(const struct protect_state *state,
				       const struct problem_list *problems, uint64_t now_usec);

/* --- summary.c */

void summary_print(const struct protect_list *list, bool is_brief);

/* --- off-rules.c (pure decision) */

enum off_fate {
	OFF_UNAFFECTED, /* the volume has no standby, or another schedule refreshes it */
	OFF_KEPT,	/* its standby stays, and is not refreshed */
	OFF_DELETED,	/* its standbys are deleted, if off_judge() permits that */
};
/* `refreshed`: the cluster has PROTECT_STANDBY. */
enum off_fate off_fate_of(const struct standby_site *site, bool refreshed);
/* Whether the namespace's open deploy is a refresh, which is cancelled. `head` may be NULL. */
bool off_cancels(const struct head *head);
enum off_verdict {
	OFF_MACHINE_SILENT, /* a machine that may have a standby has not listed its copies */
	OFF_NO_STANDBY,
	OFF_ONLY_COPY, /* a standby may have writes that the volume lacks */
	OFF_REDUNDANT,
};
/* Judges the targets, which are the standbys of one volume. Sets *ret_silent (borrowed) with
 * OFF_MACHINE_SILENT. */
enum off_verdict off_judge(const struct deletion *deletion, const char **ret_silent);

/* --- off.c */

int protect_remove_schedule(struct ployzctl *ctl, const char *name);
int protect_off(const struct protect_state *state);

/* --- protect.c */

extern const struct verb_options options_protect;
int verb_protect(struct ployzctl *ctl, const struct command *command);

#endif
