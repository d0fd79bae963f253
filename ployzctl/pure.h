/* Functions of ployzctl that perform no I/O and are tested without a bus. */
#ifndef PLOYZ_PURE_H
#define PLOYZ_PURE_H

#include "lib/ployz.h"

/* --- outcome.c: derives a deploy's outcome from the log after its leased has exited */

enum outcome_found {
	OUTCOME_ABSENT,	   /* the log has no entry for the deploy */
	OUTCOME_OPEN,	   /* the log has only the opening entry; a commit may still follow */
	OUTCOME_CLOSED,	   /* a later entry closed the deploy without a commit */
	OUTCOME_COMMITTED, /* the log has the deploy's commit */
};
struct outcome_log {
	const char *deploy;
	enum outcome_found found;
	uint64_t first;		    /* sequence of the first entry that was read; 0: none */
	int64_t opened;		    /* sequence of the deploy's opening entry; 0: none */
	int64_t revision, sequence; /* of the deploy's commit; 0: none */
};
/* Adds an entry. Entries must be added in sequence order. */
void outcome_log_add(struct outcome_log *log, const struct head *head, uint64_t sequence);
/* Returns the outcome. `opened` is the sequence of the opening entry according to the deploy's
 * record, or 0. */
enum outcome_found outcome_log_result(const struct outcome_log *log, uint64_t opened);
/* Adds what the log shows to the last record of a deploy whose outcome the log has decided. */
void outcome_log_apply(const struct outcome_log *log, struct deploy *record);
/* Prints what a deploy that did not commit has changed, if anything. */
void outcome_effects(FILE *to, const struct deploy *record);

/* --- effect-lines.c */

/* Returns one line for each change that a failed or refused deploy has made or may have made. NULL
 * means that nothing was restarted or written, or that the deploy has not failed. The caller owns
 * the list. */
char **effect_lines(const struct deploy *record);

/* --- machine.c */

/* Formats a member as `field value` lines. `facts` and `region` may be NULL. The caller owns the
 * result. */
char *machine_text(const struct member *member, const struct machine_facts *facts,
		   const struct region *region, uint64_t now_usec);

/* --- policy.c */

/* Applies KEY=VALUE changes to a policy; KEY= restores the default. Returns 0, or a negative errno
 * and sets `failure`. */
int policy_apply(struct policy **policy, char *const *changes, struct failure *failure);
char *policy_text(const struct policy *policy); /* owned by the caller */

/* --- records.c */

/* Whether leased's status reply lists the deploy as running. */
bool rollout_listed(const json_t *status, const char *deploy);
/* Whether the clean-up of this deploy is pending, and no later deploy has taken it over. */
struct records;
bool record_pending(const struct records *records, const struct deploy *record);
/* Whether the deploy lost its lease before committing and is still open in the log. */
bool record_left_open(const struct records *records, const struct deploy *record);

/* --- revisions.c */

/* The revisions found in a namespace's log entries, from oldest to newest. */
struct revision_list {
	struct revision_row {
		int64_t number;
		int64_t release; /* sequence in PLOYZ_MANIFESTS; 0: none */
		char *deploy;
	} *rows;
	size_t count;
	bool exists; /* the namespace has a log entry, possibly without a revision */
};
void revision_list_add(struct revision_list *list, const struct head *head);
void revision_list_clear(struct revision_list *list);
/* Finds a revision by number, REVISION_CURRENT or REVISION_BEFORE. Returns a pointer into the list,
 * or NULL and sets `failure`. */
const struct revision_row *revision_list_find(const struct revision_list *list, const char *ns,
					      int64_t wanted, struct failure *failure);

/* --- release-diff.c: differences between two releases */

struct difference {
	char *part;  /* such as services.web, volumes.data, grants or namespace */
	char *field; /* such as env.COLOUR; NULL: the whole part was added or removed */
	char *from;  /* old value, as JSON or text; NULL: added */
	char *to;    /* new value; NULL: removed */
};
struct differences {
	struct difference *items;
	size_t count;
};
void release_diff(const struct release *from, const struct release *to, struct differences *ret);
void differences_clear(struct differences *differences);
/* Formats the differences as lines marked `+`, `-` or `~`, grouped by part. The caller owns the
 * result. */
char *differences_text(const struct differences *differences);

/* --- schema.c */

/* Returns every wire schema once, each followed by the schemas that it refers to. The caller owns
 * the list. */
const struct codec_schema **schema_list(size_t *ret_count);
/* Describes a field's type, such as "integer 1 to 65535" or "list of slot". The caller owns the
 * result. */
char *schema_type(const struct codec_field *field);

/* --- event-lines.c: entries of the log as text */

/* The previous entry of each subject, kept so that only changes are shown. */
struct event_memory {
	struct map facts; /* maps a subject to its struct instances */
};
void event_memory_clear(struct event_memory *memory);
/* Returns one line for each change in the entry, or an error line if the entry cannot be decoded.
 * *ret_about is the namespace concerned, or a category such as "machine" or "region". The caller
 * owns both results. */
void event_lines(struct event_memory *memory, const struct stream_entry *entry, char **ret_about,
		 char ***ret_lines);

/* --- targets.c: the services selected by the arguments of `logs` */

struct target {
	char *ns;
	char *service; /* NULL: the whole namespace */
};
/* A list of targets without duplicates. */
struct targets {
	struct target *items;
	size_t count;
};
/* Ignores duplicates. */
void targets_add(struct targets *targets, const char *ns, const char *service);
void targets_clear(struct targets *targets);
/* Looks up a name such as `web`, `shop/web` or `shop` in `known` and adds the match to `to`.
 * Returns 0, or a negative errno and sets `failure`. */
int targets_find(const struct targets *known, const char *name, struct targets *to,
		 struct failure *failure);

/* --- since.c */

/* Converts a date, a time, or a duration (counted back from `now_usec`) to CLOCK_REALTIME. A time
 * without a zone is local time. Returns 0, or a negative errno and sets `failure`. */
int since_parse(const char *text, uint64_t now_usec, uint64_t *ret_usec, struct failure *failure);

/* --- lease.c */

/* Formats a lease as `field value` lines. `now_usec` is CLOCK_REALTIME. The caller owns the
 * result. */
char *lease_text(const struct lease_view *view, uint64_t now_usec);

/* --- status-problems.c */

/* Returns a message that explains why a committed instance is not ready and gives the next step, or
 * NULL if the instance is ready. `seen` is NULL if the instance's state is unknown. The caller owns
 * the result. */
char *instance_problem(const struct head *head, const struct head_service *service,
		       const struct slot *slot, const struct instance *seen);

/* --- route.c */

/* route_ready counts the ready servers. route_state returns "served", "held", "unreachable", "no
 * server" or "error". */
size_t route_ready(const struct route_view *route);
const char *route_state(const struct route_view *route);

#endif
