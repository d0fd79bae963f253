/* Records (pure): keeps the record of each namespace's traffic until the namespace is removed. */
#include "routed/traffic.h"

static void record_free(void *value)
{
	struct traffic_record *record = value;

	for (size_t i = 0; record->failures && i < FAILURES_MAX; i++)
		codec_clear(&failed_request_schema, &record->failures[i]);
	free(record->failures);
	slow_clear(&record->slow);
	map_clear(&record->histories, free);
	map_clear(&record->replicas, free);
	free(record);
}

void records_clear(struct map *records)
{
	map_clear(records, record_free);
}

/* Returns the head's `first_revision`, or -1 if the view has no such namespace. */
static int64_t first_revision_of(const struct view *view, const char *ns)
{
	const struct view_item *item = view ? map_get(&view->heads, ns) : NULL;
	const struct head *head = item ? item->object : NULL;

	return head && head->n_services ? head->first_revision : -1;
}

static void expire_histories(struct map *histories, uint64_t now_usec)
{
	for (struct map_item *i = NULL; (i = map_next(histories, i));) {
		const struct history *history = i->value;

		if (now_usec > history->changed_usec + SAMPLES * SAMPLE_USEC)
			free(map_remove(histories, i->key));
	}
}

void records_settle(struct map *records, const struct table *table, const struct view *view,
		    uint64_t now_usec)
{
	for (struct map_item *i = NULL; view && (i = map_next(records, i));) {
		struct traffic_record *record = i->value;
		const int64_t first = first_revision_of(view, i->key);

		if (record->first_revision < 0)
			record->first_revision = first;
		expire_histories(&record->histories, now_usec);
		expire_histories(&record->replicas, now_usec);
		if (first < 0 || first != record->first_revision)
			record_free(map_remove(records, i->key));
	}
	for (size_t i = 0; i < table->n_routes; i++) {
		const char *ns = table->routes[i].ns;
		struct traffic_record *record;

		if (!ns || map_get(records, ns))
			continue;
		record = xcalloc(1, sizeof(*record));
		record->first_revision = first_revision_of(view, ns);
		map_put(records, ns, record);
	}
}

struct traffic_record *records_find(const struct map *records, const char *owner)
{
	_cleanup_free_ char *ns = owner ? xstrndup(owner, strcspn(owner, "/")) : NULL;

	return ns ? map_get(records, ns) : NULL;
}

struct history *records_history(const struct map *records, const char *owner)
{
	const struct traffic_record *record = records_find(records, owner);

	return record ? map_get(&record->histories, owner) : NULL;
}

static struct history *open_history(struct map *histories, const char *key, uint64_t now_usec)
{
	struct history *history = map_get(histories, key);

	if (!history) {
		history = xcalloc(1, sizeof(*history));
		map_put(histories, key, history);
	}
	history->changed_usec = now_usec;
	return history;
}

struct history *records_open_history(struct traffic_record *record, const char *owner,
				     uint64_t now_usec)
{
	return open_history(&record->histories, owner, now_usec);
}

/* --- instances that have failed a request */

static char *replica_key(const char *owner, const char *instance)
{
	return xasprintf("%s %s", owner, instance);
}

static bool is_followed(const struct history *history, uint64_t now_usec)
{
	return history && now_usec < history->changed_usec + TRAFFIC_RECENT_MS * 1000ULL;
}

struct history *records_open_replica(struct traffic_record *record, const char *owner,
				     const char *instance, uint64_t now_usec)
{
	_cleanup_free_ char *key = replica_key(owner, instance);

	return open_history(&record->replicas, key, now_usec);
}

struct history *records_replica(const struct map *records, const char *owner, const char *instance,
				uint64_t now_usec)
{
	const struct traffic_record *record = records_find(records, owner);
	_cleanup_free_ char *key =
		record && record->replicas.count ? replica_key(owner, instance) : NULL;
	struct history *history = key ? map_get(&record->replicas, key) : NULL;

	return is_followed(history, now_usec) ? history : NULL;
}

bool records_follow_replicas(const struct map *records, uint64_t now_usec)
{
	for (struct map_item *i = NULL; (i = map_next(records, i));) {
		const struct traffic_record *record = i->value;

		for (struct map_item *j = NULL; (j = map_next(&record->replicas, j));)
			if (is_followed(j->value, now_usec))
				return true;
	}
	return false;
}

const struct history *records_suspect(const struct map *records,
				      const struct table_backend *backend, size_t server,
				      uint64_t now_usec)
{
	const struct history *history = records_replica(
		records, backend->owner, backend->servers[server].instance, now_usec);

	if (!history || backend->n_servers < 2 || !server_is_open(&backend->servers[server]))
		return NULL;
	return history_has_recent_errors(history, now_usec, TRAFFIC_SUSPECT_PERCENT) ? history
										     : NULL;
}
