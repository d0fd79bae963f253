/* Follows PLOYZ_STATUS from the first request for its index on, so that only the machines on which
 * checks run read it. An answer never waits: the client reads what the index does not cover yet. */
#include "leased/leased.h"
#include "leased/record-table.h"

struct indexer {
	struct stream_follow *follow;
	struct record_table table;
	uint64_t through;
	struct bus *bus;
	struct bus_request *info; /* asks for the first sequence */
};

static void on_entry(const struct stream_entry *entry, void *userdata)
{
	struct indexer *indexer = userdata;

	record_table_take(&indexer->table, entry);
	indexer->through = entry->sequence;
}

/* After a failure, the follower's next check asks again. */
static void on_info(const struct failure *failure, const json_t *info, void *userdata)
{
	const json_t *first = json_object_get(json_object_get(info, "state"), "first_seq");
	struct indexer *indexer = userdata;

	indexer->info = NULL;
	if (!failure)
		record_table_expire(&indexer->table, json_integer_value(first));
}

static void on_reached(uint64_t sequence, void *userdata)
{
	struct indexer *indexer = userdata;

	if (!indexer->info)
		stream_info(indexer->bus, STORE_DOMAIN, STREAM_STATUS, CAS_STORE_USEC, on_info,
			    indexer, &indexer->info);
	indexer->through = sequence;
}

static void on_restart(void *userdata)
{
	struct indexer *indexer = userdata;

	record_table_clear(&indexer->table);
	bus_request_cancel(steal(indexer->info));
	indexer->through = 0;
}

/* Without a filter, `through` is the stream's last sequence, and a client needs no consumer. */
static struct indexer *indexer_new(struct bus *bus)
{
	static const struct stream_follow_ops ops = {
		.entry = on_entry, .live = on_reached, .reached = on_reached, .restart = on_restart
	};
	const struct stream_follow_options options = { .domain = STORE_DOMAIN,
						       .stream = STREAM_STATUS,
						       .from = STREAM_FROM_LAST_PER_SUBJECT };
	struct indexer *indexer = xcalloc(1, sizeof(*indexer));

	indexer->bus = bus;
	indexer->follow = stream_follow_new(bus, &options, &ops, indexer);
	return indexer;
}

void indexer_serve(struct bus_call *call, void *request, void *userdata)
{
	_cleanup_(record_index_freep) struct record_index *index = codec_new(&record_index_schema);
	struct leased *leased = userdata;

	if (!leased->indexer) {
		leased->indexer = indexer_new(leased->daemon->bus);
		leased->present = present_new(leased->daemon->bus);
	}
	if (!stream_follow_is_contradicted(leased->indexer->follow)) {
		index->generation = stream_follow_seen(leased->indexer->follow)->generation;
		index->through = (int64_t)leased->indexer->through;
		record_table_select(&leased->indexer->table, request, index);
	}
	bus_call_ok(call, index);
}

void indexer_free(struct indexer *indexer)
{
	if (!indexer)
		return;
	bus_request_cancel(indexer->info);
	stream_follow_free(indexer->follow);
	record_table_clear(&indexer->table);
	free(indexer);
}
