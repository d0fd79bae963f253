/* The earlier entries of all namespaces, for `logs --previous` and `image prune`. */
#ifndef PLOYZ_PLOYZCTL_PAST_H
#define PLOYZ_PLOYZCTL_PAST_H

#include "ployzctl/core/core.h"

/* Calls `fn` with each head that the store retains after *sequence, oldest first, and advances
 * *sequence. Runs the loop. Returns 0, or an exit code after printing an error. */
typedef void (*past_fn)(const struct head *head, void *userdata);
int past_read(struct ployzctl *ctl, uint64_t *sequence, past_fn fn, void *userdata);

/* The instances of each service that a commit has most recently dropped. */
struct replaced {
	struct map heads;    /* namespace → its last struct head */
	struct map services; /* NS/SERVICE → list of instance ids */
};
/* A past_fn for a struct replaced. */
void past_note_replaced(const struct head *head, void *userdata);
/* Returns those of a service, or of all if `service` is NULL. The caller owns the list. */
char **past_replaced(const struct replaced *replaced, const char *ns, const char *service);
void past_clear(struct replaced *replaced);

#endif
