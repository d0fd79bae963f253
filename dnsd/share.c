/* Share (pure): tracks each client's use of the resolver, so that no client can exhaust it.
 *
 * All containers of a namespace count as one client. Each address without a namespace is a separate
 * client. */
#include "dnsd/client.h"

#define INTERVAL_USEC (1000000ull / SHARE_RATE)

/* Removes the shares of idle clients. */
static void forget_idle(struct map *shares, uint64_t now)
{
	for (struct map_item *i = NULL; (i = map_next(shares, i));) {
		const struct share *share = i->value;

		if (!share->forwards && !share->connections && share->due <= now)
			free(map_remove(shares, i->key));
	}
}

struct share *share_get(struct map *shares, const char *client, uint64_t now)
{
	struct share *share = map_get(shares, client);

	if (share)
		return share;
	if (shares->count >= SHARES_MAX)
		forget_idle(shares, now);
	share = xcalloc(1, sizeof(*share));
	map_put(shares, client, share);
	return share;
}

enum share_verdict share_take(struct share *share, uint64_t now)
{
	if (share->due <= now + SHARE_BURST_USEC) {
		share->due = MAX2(share->due, now) + INTERVAL_USEC;
		return SHARE_ANSWER;
	}
	return share->limited++ % 2 ? SHARE_DROP : SHARE_TRUNCATE;
}
