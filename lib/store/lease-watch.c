/* Watches the leases to detect expiry without synchronised clocks.
 *
 * Each watcher measures on its own boot-time clock how long a lease's revision has been unchanged,
 * counting only the time during which the watch is known to be receiving every entry. */
#include "lib/base/log.h"
#include "lib/base/str.h"
#include "lib/store/bucket.h"
#include "lib/store/lease.h"

struct lease_watch {
	struct stream_follow *follow;
	struct map leases;	/* key → struct lease_seen */
	struct map undecodable; /* key → struct lease_seen, for values that cannot be decoded */
	bool live;
	uint64_t live_since; /* CLOCK_BOOTTIME when the watch became live */
	lease_changed_fn changed;
	void *userdata;
};

static void seen_free(void *p)
{
	struct lease_seen *seen = p;

	if (!seen)
		return;
	lease_free(seen->lease);
	free(seen->error);
	free(seen);
}

static struct lease_seen *seen_new(struct lease *lease, uint64_t revision)
{
	struct lease_seen *seen = xcalloc(1, sizeof(*seen));

	seen->lease = lease;
	seen->revision = revision;
	seen->moved_usec = boot_now_usec();
	return seen;
}

/* Records an undecodable value and discards the last decoded one, which is no longer current. */
static void take_undecodable(struct lease_watch *watch, const char *key, uint64_t revision,
			     const struct failure *failure)
{
	struct lease_seen *seen = seen_new(codec_new(&lease_schema), revision);

	seen->lease->ns = xstrdup(key);
	seen->lease->state = LEASE_HELD;
	seen->error = xasprintf("%s%s%s", failure->path ? failure->path : "",
				failure->path ? " " : "", failure->message);
	log_warning("cannot decode lease %s: %s; run `ployzctl lease break %s` to replace it", key,
		    seen->error, key);
	seen_free(map_remove(&watch->leases, key));
	seen_free(map_put(&watch->undecodable, key, seen));
}

static void on_entry(const struct stream_entry *entry, void *userdata)
{
	struct lease_watch *watch = userdata;
	const char *key = bucket_key(entry->subject);
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct lease_seen *seen;
	void *lease = NULL;

	if (codec_parse(&lease_schema, entry->data, entry->size, CODEC_LENIENT, &lease, &failure) <
	    0) {
		take_undecodable(watch, key, entry->sequence, &failure);
		return;
	}
	seen = seen_new(lease, entry->sequence);
	seen_free(map_remove(&watch->undecodable, key));
	seen_free(map_put(&watch->leases, key, seen));
	if (watch->changed)
		watch->changed(seen->lease, seen->revision, watch->userdata);
}

static void on_live(_unused_ uint64_t sequence, void *userdata)
{
	struct lease_watch *watch = userdata;

	watch->live = true;
	watch->live_since = boot_now_usec();
}

/* The bucket was re-created, so old revision numbers may now refer to different values. */
static void on_restart(void *userdata)
{
	struct lease_watch *watch = userdata;

	map_clear(&watch->leases, seen_free);
	map_clear(&watch->undecodable, seen_free);
}

static void on_lost(const struct failure *why, void *userdata)
{
	struct lease_watch *watch = userdata;

	if (watch->live)
		log_warning("cannot follow the leases: %s; leases will not expire until the store "
			    "answers again",
			    why->message);
	watch->live = false;
}

static const struct stream_follow_ops follow_ops = {
	.entry = on_entry,
	.live = on_live,
	.restart = on_restart,
	.lost = on_lost,
};

struct lease_watch *lease_watch_new(struct bus *bus, lease_changed_fn changed, void *userdata)
{
	struct lease_watch *watch = xcalloc(1, sizeof(*watch));

	watch->changed = changed;
	watch->userdata = userdata;
	watch->follow = bucket_watch(bus, BUCKET_LEASES, &follow_ops, watch);
	return watch;
}

void lease_watch_free(struct lease_watch *watch)
{
	if (!watch)
		return;
	stream_follow_free(watch->follow);
	map_clear(&watch->leases, seen_free);
	map_clear(&watch->undecodable, seen_free);
	free(watch);
}

bool lease_watch_is_live(const struct lease_watch *watch)
{
	return watch->live;
}

uint64_t lease_watch_quiet(const struct lease_watch *watch, const char *key, uint64_t revision)
{
	const struct lease_seen *seen = map_get(&watch->leases, key);

	if (!watch->live || !seen || seen->revision != revision)
		return 0;
	return boot_now_usec() - MAX2(seen->moved_usec, watch->live_since);
}

const struct map *lease_watch_all(const struct lease_watch *watch)
{
	return &watch->leases;
}

const struct map *lease_watch_undecodable(const struct lease_watch *watch)
{
	return &watch->undecodable;
}
