/* Functions of ployzctl that perform no I/O and are tested without a bus. */
#ifndef PLOYZ_PURE_H
#define PLOYZ_PURE_H

#include "lib/ployz.h"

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
