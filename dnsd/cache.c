/* Cache (pure): an LRU cache that keeps upstream replies until their TTL expires. */
#include "dnsd/forward.h"

struct cached {
	char *key;
	struct reply *reply;
	uint64_t stored; /* CLOCK_BOOTTIME, µs */
	TAILQ_ENTRY(cached) by_use;
};

static void drop(struct cache *cache, struct cached *entry)
{
	map_remove(&cache->entries, entry->key);
	TAILQ_REMOVE(&cache->by_use, entry, by_use);
	cache->bytes -= entry->reply->size;
	free(entry->reply);
	free(entry->key);
	free(entry);
}

static uint32_t age(const struct cached *entry, uint64_t now)
{
	return (uint32_t)((now - entry->stored) / 1000000);
}

const struct reply *cache_get(struct cache *cache, const char *key, uint64_t now, uint32_t *ret_age)
{
	struct cached *entry = map_get(&cache->entries, key);

	if (!entry)
		return NULL;
	*ret_age = age(entry, now);
	if (*ret_age >= entry->reply->ttl) {
		drop(cache, entry);
		return NULL;
	}
	TAILQ_REMOVE(&cache->by_use, entry, by_use);
	TAILQ_INSERT_HEAD(&cache->by_use, entry, by_use);
	return entry->reply;
}

void cache_put(struct cache *cache, const char *key, struct reply *reply, uint64_t now)
{
	struct cached *entry = map_get(&cache->entries, key);

	if (entry)
		drop(cache, entry);
	if (!reply->ttl || reply->size > CACHE_REPLY_MAX) {
		free(reply);
		return;
	}
	entry = xcalloc(1, sizeof(*entry));
	entry->key = xstrdup(key);
	entry->reply = reply;
	entry->stored = now;
	cache->bytes += reply->size;
	map_put(&cache->entries, key, entry);
	TAILQ_INSERT_HEAD(&cache->by_use, entry, by_use);
	while (cache->entries.count > CACHE_ENTRIES_MAX || cache->bytes > CACHE_BYTES_MAX)
		drop(cache, TAILQ_LAST(&cache->by_use, cached_list));
}

struct cache *cache_new(void)
{
	struct cache *cache = xcalloc(1, sizeof(*cache));

	TAILQ_INIT(&cache->by_use);
	return cache;
}

void cache_free(struct cache *cache)
{
	if (!cache)
		return;
	while (!TAILQ_EMPTY(&cache->by_use))
		drop(cache, TAILQ_FIRST(&cache->by_use));
	map_clear(&cache->entries, NULL);
	free(cache);
}
