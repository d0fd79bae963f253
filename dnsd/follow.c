/* Follow: updates the zone from the store and from the reachability reports of meshd. */
#include "dnsd/dnsd.h"

/* The last entry of a subject cannot be decoded, or waits: an earlier one may be in the stored view
 * only. */
static void restore(struct dnsd *dnsd, const char *subject)
{
	const struct view_entry *entry = dnsd->saved ? view_get(dnsd->saved, subject) : NULL;

	if (entry && !view_get(dnsd->view, subject) &&
	    zone_restore(dnsd->zone, subject, entry->data, entry->size) > 0)
		view_put(dnsd->view, subject, entry->data, entry->size);
}

static void on_entry(const char *subject, uint64_t sequence, const char *data, size_t size,
		     void *userdata)
{
	struct dnsd *dnsd = userdata;
	int r = zone_entry(dnsd->zone, subject, sequence, data, size);
	bool waits = data && subject_match(SUBJECT_NAMESPACE, subject, NULL, NULL);

	dnsd->settled = false;
	if (r > 0) {
		view_put(dnsd->waiting, subject, waits ? data : NULL, size);
		if (!waits)
			view_put(dnsd->view, subject, data, size);
		dnsd->changed = true;
	} else if (r < 0) {
		log_error("cannot decode %s; serving its last good entry",
			  zone_error(dnsd->zone, subject));
		restore(dnsd, subject);
	}
}

/* Heads whose facts are applied take effect; for a head that waits, the one before it stays. */
static void apply_heads(struct dnsd *dnsd, const struct watermark *applied)
{
	zone_apply(dnsd->zone, applied);
	for (struct map_item *item = NULL; (item = map_next(&dnsd->waiting->entries, item));) {
		_cleanup_free_ char *subject = xstrdup(item->key), *ns = NULL;
		const struct view_entry *entry = item->value;

		subject_match(SUBJECT_NAMESPACE, subject, &ns, NULL);
		if (zone_waits(dnsd->zone, ns)) {
			restore(dnsd, subject);
			continue;
		}
		view_put(dnsd->view, subject, entry->data, entry->size);
		view_put(dnsd->waiting, subject, NULL, 0);
		dnsd->changed = true;
	}
}

static void on_settled(const struct watermark *applied, void *userdata)
{
	struct dnsd *dnsd = userdata;

	apply_heads(dnsd, applied);
	zone_settle(dnsd->zone);
	memo_clear(dnsd->memo);
	if (!dnsd->loaded && dnsd->saved_zone)
		log_info("the zone is loaded; the stored view is no longer served");
	dnsd->loaded = dnsd->settled = true;
	dnsd->applied = *applied;
	dnsd->changed = dnsd->changed || applied->generation != dnsd->stored.generation;
	zone_free(steal(dnsd->saved_zone));
	view_free(steal(dnsd->saved));
	listen_bridge(dnsd);
	defer_settled(dnsd);
	confirmation_poll(dnsd);
	dnsd_report(dnsd);
}

/* The projection has logged it. */
static void on_stale(bool stale _unused_, void *userdata)
{
	dnsd_report(userdata);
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
