/* Follow: updates the zone from the store and from the reachability reports of meshd. */
#include "dnsd/dnsd.h"

static void on_entry(const char *subject, uint64_t sequence, const char *data, size_t size,
		     void *userdata)
{
	struct dnsd *dnsd = userdata;
	int r = zone_entry(dnsd->zone, subject, sequence, data, size);

	dnsd->settled = false;
	dnsd->changed |= r > 0;
	if (r < 0)
		log_error("cannot decode %s; serving its last good entry",
			  zone_error(dnsd->zone, subject));
}

/* If a subject's latest entry is undecodable or not in effect yet, restores the previous entry.
 * After a restart, only the stored view has that entry. */
static void restore_entries(struct dnsd *dnsd)
{
	_cleanup_(strv_freep) char **pending = view_pending(&dnsd->zone->view);

	for (char **subject = pending; subject && *subject; subject++) {
		const struct stored_entry *entry = stored_view_get(dnsd->saved, *subject);

		if (entry)
			zone_restore(dnsd->zone, *subject, entry->data, entry->size);
	}
}

static void on_settled(const struct watermark *applied, void *userdata)
{
	struct dnsd *dnsd = userdata;
	const struct watermark awaited = view_awaited(&dnsd->zone->view);

	projection_expect(dnsd->projection, &awaited);
	dnsd->changed |= zone_apply(dnsd->zone, applied);
	if (dnsd->saved)
		restore_entries(dnsd);
	zone_settle(dnsd->zone);
	memo_clear(dnsd->memo);
	if (!dnsd->loaded && dnsd->saved_zone)
		log_info("the zone is loaded; the stored view is no longer served");
	dnsd->loaded = dnsd->settled = true;
	dnsd->applied = *applied;
	dnsd->changed = dnsd->changed || applied->generation != dnsd->stored.generation;
	zone_free(steal(dnsd->saved_zone));
	stored_view_free(steal(dnsd->saved));
	listen_bridge(dnsd);
	defer_settled(dnsd);
	confirmation_poll(dnsd);
	served_report(dnsd);
}

/* The projection has already logged the change. */
static void on_stale(bool stale _unused_, void *userdata)
{
	served_report(userdata);
}

static void on_checked(void *userdata)
{
	const struct dnsd *dnsd = userdata;

	observer_poll(dnsd->observer);
}

static void on_observed(void *userdata)
{
	struct dnsd *dnsd = userdata;
	const struct observation *observation = observer_observation(dnsd->observer);

	zone_observe(dnsd->zone, observation);
	if (dnsd->saved_zone)
		zone_observe(dnsd->saved_zone, observation);
	memo_clear(dnsd->memo);
}

int dnsd_follow(struct dnsd *dnsd)
{
	static const struct projection_ops ops = {
		.entry = on_entry, .settled = on_settled, .stale = on_stale, .checked = on_checked
	};
	_cleanup_free_ char *heads = subject_filter(SUBJECT_NAMESPACE);
	_cleanup_free_ char *members = subject_filter(SUBJECT_MEMBER);
	_cleanup_free_ char *instances = subject_filter(SUBJECT_INSTANCES);
	const char *const intent[] = { heads, members, NULL }, *const facts[] = { instances, NULL };
	const struct projection_options options = {
		.machine = dnsd->machine,
		.intent = intent,
		.facts = facts,
		.served = dnsd->stored,
		.seen = dnsd->saved ? dnsd->saved->seen : NULL,
	};

	int r;

	dnsd->projection = projection_new(dnsd->bus, &options, &ops, dnsd);
	confirmation_follow(dnsd);
	r = observer_new(dnsd->bus, dnsd->machine, dnsd->projection, on_observed, dnsd,
			 &dnsd->observer);
	return r < 0 ? log_errno(LOG_ERR, r, "cannot subscribe to reachability reports") : 0;
}

void dnsd_unfollow(struct dnsd *dnsd)
{
	observer_free(steal(dnsd->observer));
	projection_free(steal(dnsd->projection));
}
