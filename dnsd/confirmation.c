/* Confirmation: answers `applied` requests and stores the view that they depend on.
 *
 * A view is stored before it is confirmed, and a restarted dnsd never serves an older view: it
 * ignores a local mirror that is behind, and falls back to the stored view. The view is written
 * only when a request needs it, one write at a time. */
#include "dnsd/dnsd.h"

bool confirmation_serve_stored(struct dnsd *dnsd, const char *why)
{
	_cleanup_free_ char *as_of = watermark_text(&dnsd->stored);

	if (dnsd->loaded || dnsd->saved_zone || !dnsd->saved)
		return dnsd->loaded || dnsd->saved_zone;
	dnsd->saved_zone = zone_new();
	dnsd->saved_zone->self = dnsd->machine;
	zone_observe(dnsd->saved_zone, observer_observation(dnsd->observer));
	for (struct map_item *item = NULL; (item = map_next(&dnsd->saved->entries, item));) {
		const struct stored_entry *entry = item->value;

		if (zone_entry(dnsd->saved_zone, item->key, 0, entry->data, entry->size) < 0)
			log_error("cannot decode %s in %s", zone_error(dnsd->saved_zone, item->key),
				  save_path(dnsd->save));
	}
	zone_apply(dnsd->saved_zone, NULL);
	zone_settle(dnsd->saved_zone);
	memo_clear(dnsd->memo);
	log_notice("cannot load the zone: %s; serving the stored view as of %s", why, as_of);
	listen_bridge(dnsd);
	confirmation_poll(dnsd);
	served_report(dnsd);
	return true;
}

static void on_saved_timer(void *userdata)
{
	confirmation_serve_stored(userdata, "neither the store nor the local mirror answers");
}

struct failed_save {
	const struct dnsd *dnsd;
	int error;
};

/* Fails a request that was waiting for the view to be stored. */
static bool refuse_unstored(struct waiter *waiter, void *userdata)
{
	const struct failed_save *failed = userdata;

	if (!watermark_reached(&failed->dnsd->saving, waiter->wanted))
		return false;
	bus_call_failf(waiter->call, FAILURE_FAILED,
		       "make sure that the directory is writable and has free space, then repeat "
		       "the command",
		       "cannot store the view in %s: %s", save_path(failed->dnsd->save),
		       strerror(-failed->error));
	return true;
}

static void on_saved(int error, void *userdata)
{
	struct dnsd *dnsd = userdata;

	if (error < 0) {
		log_errno(LOG_ERR, error, "cannot store the view in %s", save_path(dnsd->save));
		dnsd->changed = true;
		waiters_answer(&dnsd->confirmations, refuse_unstored,
			       &(struct failed_save){ dnsd, error });
	} else {
		dnsd->stored = dnsd->saving;
	}
	/* Other requests may need entries that arrived during the write. */
	confirmation_poll(dnsd);
}

static int read_stored(struct dnsd *dnsd, const char *path)
{
	_cleanup_free_ char *text = NULL;
	size_t size = 0;
	int r = file_read(path, SAVED_VIEW_MAX_BYTES, &text, &size);

	if (r == 0)
		r = stored_view_decode(text, size, &dnsd->saved);
	if (r == 0)
		dnsd->stored = dnsd->saved->applied;
	return r;
}

int confirmation_start(struct dnsd *dnsd)
{
	_cleanup_free_ char *path = xasprintf("%s/view", dnsd->config->daemon.state);
	int r;

	dnsd->save = save_new(dnsd->loop, path, on_saved, dnsd);
	if (!dnsd->save)
		return log_errno(LOG_ERR, errno, "cannot set up the writer for the stored view %s",
				 path);
	r = read_stored(dnsd, path);
	if (r < 0 && r != -ENOENT)
		log_errno(LOG_ERR, r,
			  "cannot read the stored view in %s; waiting for the store or the local "
			  "mirror",
			  path);
	dnsd->saved_timer = timer_new(dnsd->loop, on_saved_timer, dnsd);
	return 0;
}

void confirmation_follow(struct dnsd *dnsd)
{
	timer_arm(dnsd->saved_timer, SAVED_VIEW_AFTER_USEC);
}

/* The oldest watermark that a restarted dnsd could serve. */
static const struct watermark *durable(const struct dnsd *dnsd)
{
	bool same = dnsd->loaded && dnsd->settled && !dnsd->changed && !save_is_running(dnsd->save);

	return same ? &dnsd->applied : &dnsd->stored;
}

static bool try_answer(struct waiter *waiter, void *userdata)
{
	const struct dnsd *dnsd = userdata;
	const struct applied_request *request = bus_call_request(waiter->call);
	const struct zone *zone = served_zone(dnsd);
	int64_t generation = served_watermark(dnsd)->generation;
	const char *held = projection_contradiction(dnsd->projection);
	uint64_t since = served_stale_since(dnsd);
	_cleanup_free_ char *text = NULL;

	if (waiter->wanted->generation < generation) {
		text = watermark_text(waiter->wanted);
		bus_call_failf(waiter->call, FAILURE_NOT_READY, "repeat the command",
			       "cannot confirm %s: the store is already at generation %lld", text,
			       (long long)generation);
		return true;
	}
	if (!zone || !watermark_reached(durable(dnsd), waiter->wanted) ||
	    zone_waits(zone, request->ns))
		return false;
	text = since ? time_format(since) : NULL;
	bus_call_ok(
		waiter->call,
		&(struct applied){ .applied = *durable(dnsd),
				   .stale_since = text,
				   .held = (char *)(held ? held : zone_held(zone, request->ns)) });
	return true;
}

static void store(struct dnsd *dnsd)
{
	struct stored_view *view = dnsd->zone->texts;
	size_t size;
	char *text;

	view->applied = dnsd->applied;
	free(view->seen);
	view->seen = projection_seen(dnsd->projection);
	text = stored_view_encode(view, &size);
	dnsd->saving = dnsd->applied;
	dnsd->changed = false;
	save_start(dnsd->save, text, size);
}

/* Whether a request is waiting for entries that are applied but not stored. */
static bool store_is_needed(const struct dnsd *dnsd)
{
	for (size_t i = 0; i < dnsd->confirmations.count; i++) {
		const struct watermark *wanted = dnsd->confirmations.items[i].wanted;

		if (watermark_reached(&dnsd->applied, wanted) &&
		    !watermark_reached(durable(dnsd), wanted))
			return true;
	}
	return false;
}

void confirmation_poll(struct dnsd *dnsd)
{
	waiters_answer(&dnsd->confirmations, try_answer, dnsd);
	/* Store only a settled view: until the projection settles, the view is ahead of its
	 * watermark. */
	if (dnsd->settled && !save_is_running(dnsd->save) && store_is_needed(dnsd))
		store(dnsd);
}

void confirmation_add(struct dnsd *dnsd, struct bus_call *call)
{
	const struct applied_request *request = bus_call_request(call);

	waiters_add(&dnsd->confirmations, call, &request->wanted, dnsd->projection);
	confirmation_poll(dnsd);
}

void confirmation_free(struct dnsd *dnsd)
{
	waiters_clear(&dnsd->confirmations);
	timer_free(steal(dnsd->saved_timer));
	save_free(steal(dnsd->save));
	stored_view_free(steal(dnsd->saved));
	zone_free(steal(dnsd->saved_zone));
}
