/* Projection: tracks the last entry of each selected subject in the streams of the log. If
 * the store is unreachable at start-up, the machine's local mirrors are used. The reader must copy
 * any entry data that it wants to keep. */
#ifndef PLOYZ_PROJECTION_H
#define PLOYZ_PROJECTION_H

#include "lib/model/cluster/watermark.h"
#include "lib/store/stream.h"

struct projection;
struct projection_ops {
	/* Reports the subject's new last entry. `data` is borrowed and NUL-terminated; it is NULL
	 * if the subject no longer has an entry. If a new generation has older instance facts or
	 * none, that is reported only after 60 s, unless a new entry arrives first. */
	void (*entry)(const char *subject, uint64_t sequence, const char *data, size_t size,
		      void *userdata);
	/* All entries up to `applied` have been delivered; called when a load is complete and then
	 * once per iteration of the loop in which entries arrived. Readers act here, not in
	 * `entry`. */
	void (*settled)(const struct watermark *applied, void *userdata);
	/* Called when the view becomes stale or is live again. A stale view keeps its last known
	 * good state. May be NULL. */
	void (*stale)(bool stale, void *userdata);
	/* Called when the value of projection_checked() increases. May be NULL. */
	void (*checked)(void *userdata);
};
struct projection_options {
	const char *machine;	   /* domain of the local mirrors */
	const char *const *intent; /* NULL-terminated filters of PLOYZ_INTENT; NULL: not followed */
	const char *const *facts;  /* filters of PLOYZ_FACTS, in the same form */
	const char *const *secrets; /* filters of PLOYZ_SECRETS, which the watermark omits */
	/* Watermark of a saved view that is already being served, or all 0. A mirror that is behind
	 * this watermark is not used. */
	struct watermark served;
	const char *seen; /* projection_seen() as saved with that view, or NULL */
};
struct projection *projection_new(struct bus *bus, const struct projection_options *options,
				  const struct projection_ops *ops, void *userdata);
void projection_free(struct projection *projection);
/* Records that another process has seen entries up to `wanted`. If they do not arrive within 0.25
 * s, the projection reattaches instead of waiting for a missed heartbeat. */
void projection_expect(struct projection *projection, const struct watermark *wanted);
/* Returns the watermark of the delivered entries; all 0 before the first load. Borrowed. */
const struct watermark *projection_applied(const struct projection *projection);
/* Returns the identity of the store, to be saved with a view. The identity lets a restarted reader
 * detect a reverted or re-created store even if the sequences match. The caller owns the result. */
char *projection_seen(const struct projection *projection);
/* Asks the store's leaders for their state now, unless such a request is pending. */
void projection_check(struct projection *projection);
/* Calls stream_follow_set_quiet() for each follower. */
void projection_set_quiet(struct projection *projection, bool quiet);
/* Replaces the consumers immediately. Use this when their server may be down. */
void projection_reattach(struct projection *projection);
/* Returns the time (boot_now_usec()) up to which the view is known to match the leaders, including
 * their generation; 0 if the view is not live. */
uint64_t projection_checked(const struct projection *projection);
/* Whether the projection has caught up with the leaders and has missed no entry since. */
bool projection_is_live(const struct projection *projection);
/* Returns the time (CLOCK_REALTIME) at which the view became stale, or 0 if it is live. */
uint64_t projection_stale_since(const struct projection *projection);
/* Returns why the view is stale (borrowed), or NULL. */
const char *projection_stale_reason(const struct projection *projection);
/* Returns that reason if the store has lost entries of the view, otherwise NULL. The sequences of
 * such a view belong to another history, so it must not confirm a watermark. */
const char *projection_contradiction(const struct projection *projection);
/* Returns the next step with which that reason ends, or NULL. */
const char *projection_stale_step(const struct projection *projection);
/* Returns a new reference to {"subjects":N,"applied":{…}}, for the daemon's status. A stale view
 * also has "stale_since" and "stale_reason". */
json_t *projection_status(const struct projection *projection);

#endif
