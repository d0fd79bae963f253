/* Listings: keeps the helper's listing and sums of each standby, on its machine and on that of its
 * volume, for the refresh that takes over its files. That refresh then reads only what has changed.
 *
 * agentd keeps the names of the listings only in its memory, because after a power failure neither
 * the helper's files nor the ctimes of a volume are reliable. The next refreshes then compare every
 * file. */
#include "agentd/agentd.h"
#include "agentd/transfer/transfer.h"

/* After this time, a refresh reads every file on both sides, and so finds silent damage. The helper
 * removes the listings that are a day old. */
#define TRUST_USEC (23 * 3600 * 1000000ULL)
#define KEPT_MAX 2 /* for the standby, and for the one that it has superseded */

struct kept_listing {
	char *listing;
	char *pair;			/* names the volume and the standby's machine */
	uint64_t read_usec, ended_usec; /* wall clock: the last full read, and the last refresh */
};

static void kept_free(void *p)
{
	struct kept_listing *kept = p;

	free(kept->listing);
	free(kept->pair);
	free(kept);
}

void listings_forget(struct agentd *agentd, const char *listing)
{
	const struct volume_job forget = { .kind = JOB_FORGET, .listing = (char *)listing };

	job_start(agentd, &forget, -1, NULL, NULL);
}

static void drop(struct agentd *agentd, const char *key)
{
	struct kept_listing *kept = map_remove(&agentd->transfers.listings, key);

	listings_forget(agentd, kept->listing);
	kept_free(kept);
}

static void drop_old(struct agentd *agentd)
{
	const uint64_t now_usec = time_now_usec();

	for (struct map_item *i = NULL; (i = map_next(&agentd->transfers.listings, i));) {
		const struct kept_listing *kept = i->value;

		if (now_usec < kept->ended_usec || now_usec - kept->read_usec > TRUST_USEC)
			drop(agentd, i->key);
	}
}

static void drop_surplus(struct agentd *agentd, const char *pair)
{
	const struct kept_listing *oldest = NULL;
	const char *key = NULL;
	size_t count = 0;

	for (struct map_item *i = NULL; (i = map_next(&agentd->transfers.listings, i));) {
		const struct kept_listing *kept = i->value;

		if (!streq(kept->pair, pair))
			continue;
		count++;
		if (!oldest || kept->ended_usec < oldest->ended_usec) {
			oldest = kept;
			key = i->key;
		}
	}
	if (count > KEPT_MAX)
		drop(agentd, key);
}

static char *key_of(const struct transfer *transfer, const char *deploy, const char *name)
{
	return xasprintf("%s %s %d", deploy, name, !!transfer->order->origin);
}

void listings_begin(struct transfer *transfer)
{
	_cleanup_free_ char *key =
		key_of(transfer, transfer->order->command.deploy, transfer->name);

	free(transfer->listing);
	transfer->listing = hash_hex(key, strlen(key));
	transfer->listing_usec = time_now_usec();
	free(steal(transfer->continues));
}

uint64_t listings_take(struct transfer *transfer, const char *deploy, const char *name)
{
	_cleanup_free_ char *key = deploy ? key_of(transfer, deploy, name) : NULL;
	struct kept_listing *kept = NULL;
	uint64_t ended_usec = 0;

	drop_old(transfer->agentd);
	kept = key ? map_remove(&transfer->agentd->transfers.listings, key) : NULL;
	if (!kept)
		return 0;
	free(transfer->listing);
	transfer->listing = steal(kept->listing);
	transfer->listing_usec = kept->read_usec;
	transfer->continues = xstrdup(deploy);
	ended_usec = kept->ended_usec;
	kept_free(kept);
	return ended_usec;
}

void listings_keep(struct transfer *transfer, const char *standby)
{
	struct agentd *agentd = transfer->agentd;
	_cleanup_free_ char *key =
		key_of(transfer, transfer->order->command.deploy, transfer->name);
	_cleanup_free_ char *pair = NULL;
	struct kept_listing *kept = NULL;

	if (map_get(&agentd->transfers.listings, key))
		return;
	pair = xasprintf("%s %s %s", transfer->ns, transfer->order->volume, standby);
	kept = xmalloc(sizeof(*kept));
	*kept = (struct kept_listing){ transfer->listing, xstrdup(pair), transfer->listing_usec,
				       time_now_usec() };
	transfer->listing = NULL;
	map_put(&agentd->transfers.listings, key, kept);
	drop_old(agentd);
	drop_surplus(agentd, pair);
}

void listings_clear(struct transfers *transfers)
{
	map_clear(&transfers->listings, kept_free);
}
