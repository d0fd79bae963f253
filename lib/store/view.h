/* View (pure): the last decodable entry of each subject that a daemon follows. An entry that cannot
 * be decoded leaves the previous entry in effect, and a new head takes effect only after the facts
 * that it depends on have arrived. */
#ifndef PLOYZ_VIEW_H
#define PLOYZ_VIEW_H

#include "lib/base/map.h"
#include "lib/bus/subjects.h"
#include "lib/model/cluster/machine.h"
#include "lib/model/cluster/watermark.h"
#include "lib/model/namespace/namespace.h"

/* One decoded entry. */
struct view_item {
	char *subject;
	const struct codec_schema *schema;
	void *object;
	uint64_t sequence;
	char *data; /* text of a waiting head, if the view has an `on_change`; otherwise NULL */
	size_t size;
};

/* An entry that is about to take effect, or a subject that is about to be removed. */
struct view_change {
	enum subject_id kind;
	const char *subject;
	const char *a, *b;  /* the subject's placeholders */
	const void *object; /* valid until the subject's next change; NULL: removed */
	const char *data;   /* the entry's text; NULL: removed */
	size_t size;
};
/* Returns 0 to accept the entry. To mark the entry as undecodable, the callback sets `failure` and
 * returns a negative errno. The callback must accept every head and every removal. */
typedef int (*view_change_fn)(const struct view_change *change, struct failure *failure,
			      void *userdata);

/* Zero-initialised before use. The values of all maps except `errors` are struct view_item. */
struct view {
	struct map heads;    /* by namespace: struct head */
	struct map waiting;  /* by namespace: a newer head whose facts have not arrived */
	struct map claims;   /* by route key: struct route_claim */
	struct map members;  /* by machine: struct member */
	struct map regions;  /* by name: struct region */
	struct map policies; /* by namespace: struct policy */
	struct map pauses;   /* by namespace: struct route_pause */
	struct map trust;    /* by subject, of which there is one: struct route_trust */
	struct map facts;    /* by `MACHINE.NAMESPACE`: struct instances */
	struct map errors;   /* by subject: `entry N on SUBJECT: REASON` if its last entry is bad */
	view_change_fn on_change; /* may be NULL */
	void *userdata;
};
void view_clear(struct view *view);

/* Records the last entry of a subject; a NULL `data` removes the subject. A head takes effect only
 * in view_apply. Returns 1, 0 for a subject that views do not store, or -EBADMSG if the entry
 * cannot be decoded or does not match its subject; `errors` then has the reason. */
int view_take(struct view *view, const char *subject, uint64_t sequence, const char *data,
	      size_t size);
/* Applies each waiting head whose facts are covered by `applied`, or every waiting head if
 * `applied` is NULL. Returns whether any head took effect. */
bool view_apply(struct view *view, const struct watermark *applied);
/* Returns the start of the newest generation that a waiting head has. A projection that expects it
 * checks the store at once, because an accept raises the generation without ending its consumers.
 */
struct watermark view_awaited(const struct view *view);
/* Returns the subjects whose last entry is undecodable or not yet in effect, or NULL if there are
 * none. The caller owns the result. */
char **view_pending(const struct view *view);
/* Puts an older, saved entry into effect if its subject has no entry in effect; `errors` and
 * `waiting` do not change. Returns 1, 0 if the entry is not needed, or -EBADMSG. */
int view_restore(struct view *view, const char *subject, uint64_t sequence, const char *data,
		 size_t size);

/* These functions return a borrowed object, or NULL if no such entry is in effect. */
const struct head *view_head(const struct view *view, const char *ns);
const struct member *view_member(const struct view *view, const char *machine);
const struct view_item *view_claim(const struct view *view, const char *key);
/* Whether the machine has a member record and has not been removed. */
bool view_machine_is_member(const struct view *view, const char *machine);
/* The route key in a claim's subject token, owned by the caller; NULL if the token is not the
 * canonical encoding of a key. */
char *view_claim_key(const char *token);

#endif
