/* Records (pure): keeps the record of each namespace's traffic until the namespace is removed. */
#include "routed/traffic.h"

static void record_free(void *value)
{
	struct traffic_record *record = value;

	for (size_t i = 0; record->failures && i < FAILURES_MAX; i++)
		codec_clear(&failed_request_schema, &record->failures[i]);
	free(record->failures);
	map_clear(&record->histories, free);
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

static void expire_histories(struct traffic_record *record, uint64_t now_usec)
{
	for (struct map_item *i = NULL; (i = map_next(&record->histories, i));) {
		const struct history *history = i->value;

		if (now_usec > history->changed_usec + SAMPLES * SAMPLE_USEC)
			free(map_remove(&record->histories, i->key));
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
		if (first < 0 || first != record->first_revision)
			record_free(map_remove(records, i->key));
		else
			expire_histories(record, now_usec);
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

struct history *records_open_history(struct traffic_record *record, const char *owner,
				     uint64_t now_usec)
{
	struct history *history = map_get(&record->histories, owner);

	if (!history) {
		history = xcalloc(1, sizeof(*history));
		map_put(&record->histories, owner, history);
	}
	history->changed_usec = now_usec;
	return history;
}
