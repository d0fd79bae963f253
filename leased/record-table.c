/* Keeps the position of each deploy record, and selects those that a check must read (pure). */
#include "leased/record-table.h"

#include "lib/model/namespace/operations.h"

/* A settled record is replaced only soon after it was written: by a repeated write, or by an
 * executor that has lost its lease. A replacement after more rows than these is counted twice. */
#define REPLACED_ROWS 256
#define PHASES (DEPLOY_UNKNOWN + 1)

struct settled_totals {
	char *ns;
	int64_t counts[PHASES];
	char *last_at[PHASES];
	/* Goes by the epoch, because a clean-up writes the record of an earlier deploy again. */
	struct last_release {
		int64_t sequence, epoch;
		bool failed;
	} release;
};

struct settled_row {
	int64_t sequence;
	uint64_t subject_hash;
	struct settled_totals *totals;
	enum deploy_phase phase;
	bool changed;
};

static void totals_free(void *value)
{
	struct settled_totals *totals = value;

	for (size_t i = 0; i < PHASES; i++)
		free(totals->last_at[i]);
	free(totals->ns);
	free(totals);
}

void record_table_clear(struct record_table *table)
{
	map_clear(&table->unsettled, free);
	map_clear(&table->successors, free);
	map_clear(&table->namespaces, totals_free);
	free(steal(table->rows));
	table->n_rows = 0;
}

/* --- changes */

static bool is_empty(const struct settled_totals *totals)
{
	for (size_t i = 0; i < PHASES; i++)
		if (totals->counts[i])
			return false;
	return true;
}

static void remove_rows(struct record_table *table, size_t first, size_t count)
{
	struct settled_row *rows = &table->rows[first];

	for (size_t i = 0; i < count; i++) {
		rows[i].totals->counts[rows[i].phase]--;
		if (is_empty(rows[i].totals))
			totals_free(map_remove(&table->namespaces, rows[i].totals->ns));
	}
	table->n_rows -= count;
	memmove(rows, rows + count, (table->n_rows - first) * sizeof(*rows));
}

static void remove_replaced(struct record_table *table, uint64_t subject_hash)
{
	for (size_t i = table->n_rows; i-- > 0 && table->n_rows - i <= REPLACED_ROWS;)
		if (table->rows[i].subject_hash == subject_hash) {
			remove_rows(table, i, 1);
			return;
		}
}

static void put_sequence(struct map *map, const char *subject, int64_t sequence)
{
	free(map_put(map, subject, xmemdup(&sequence, sizeof(sequence))));
}

static void add_settled(struct record_table *table, const struct deploy *record, int64_t sequence,
			uint64_t subject_hash)
{
	struct settled_totals *totals = map_get(&table->namespaces, record->ns);
	const enum deploy_phase phase = (enum deploy_phase)record->phase;

	if (!totals) {
		totals = xcalloc(1, sizeof(*totals));
		totals->ns = xstrdup(record->ns);
		map_put(&table->namespaces, record->ns, totals);
	}
	totals->counts[phase]++;
	free(totals->last_at[phase]);
	totals->last_at[phase] = xstrdup(record->at);
	if (operation_is_release(record->verb) && record->epoch >= totals->release.epoch)
		totals->release =
			(struct last_release){ sequence, record->epoch, deploy_has_failed(record) };
	*array_add(table->rows, table->n_rows) =
		(struct settled_row){ sequence, subject_hash, totals, phase, record->changed };
	for (char **id = record->supersedes; phase == DEPLOY_DONE && id && *id; id++) {
		_cleanup_free_ char *subject = subject_make(SUBJECT_DEPLOY_STATUS, record->ns, *id);

		put_sequence(&table->successors, subject, sequence);
	}
}

void record_table_take(struct record_table *table, const struct stream_entry *entry)
{
	const uint64_t subject_hash = map_hash(entry->subject, strlen(entry->subject));
	_cleanup_(deploy_freep) struct deploy *record = NULL;

	if (!subject_match(SUBJECT_DEPLOY_STATUS, entry->subject, NULL, NULL))
		return;
	free(map_remove(&table->unsettled, entry->subject));
	remove_replaced(table, subject_hash);
	if (codec_parse(&deploy_schema, entry->data, entry->size, CODEC_LENIENT, (void **)&record,
			NULL) == 0 &&
	    record_is_settled(record))
		add_settled(table, record, (int64_t)entry->sequence, subject_hash);
	else
		put_sequence(&table->unsettled, entry->subject, (int64_t)entry->sequence);
}

static void expire_sequences(struct map *map, int64_t first)
{
	for (struct map_item *i = NULL; (i = map_next(map, i));)
		if (*(const int64_t *)i->value < first)
			free(map_remove(map, i->key));
}

void record_table_expire(struct record_table *table, int64_t first)
{
	size_t count = 0;

	while (count < table->n_rows && table->rows[count].sequence < first)
		count++;
	if (count)
		remove_rows(table, 0, count);
	expire_sequences(&table->unsettled, first);
	expire_sequences(&table->successors, first);
}

/* --- the selection */

static void list(struct record_index *index, int64_t sequence)
{
	array_add(index->records, index->n_records)->sequence = sequence;
}

static void list_once(struct record_index *index, int64_t sequence)
{
	for (size_t i = 0; i < index->n_records; i++)
		if (index->records[i].sequence == sequence)
			return;
	list(index, sequence);
}

/* Beyond the last commits and failures, a namespace keeps a failure that no commit has followed.
 * The last release shows whether a failure is superseded. The very last record shows that a
 * namespace without either exists. */
static void select_history(const struct record_table *table, const char *ns,
			   struct record_index *index)
{
	const struct settled_totals *only = ns ? map_get(&table->namespaces, ns) : NULL;
	_cleanup_(map_clear_borrowed) struct map seen = MAP_INIT;
	size_t commits = 0, failures = 0, others = 0;

	for (size_t i = table->n_rows; i-- > 0;) {
		const struct settled_row *row = &table->rows[i];
		const bool failed = row->phase != DEPLOY_DONE;
		bool last = false, wanted = false;

		if (ns && row->totals != only)
			continue;
		if (failed || row->changed)
			last = !map_put(&seen, row->totals->ns, row->totals);
		if (failed)
			wanted = failures++ < HISTORY_RECORDS || last;
		else if (row->changed)
			wanted = commits++ < HISTORY_RECORDS;
		else
			wanted = others++ == 0;
		if (wanted)
			list(index, row->sequence);
		if (wanted && failed && row->totals->release.sequence > row->sequence)
			list_once(index, row->totals->release.sequence);
	}
}

static void add_counts(const struct settled_totals *totals, struct record_index *index)
{
	for (int phase = 0; phase < PHASES; phase++)
		if (totals->counts[phase])
			*array_add(index->settled, index->n_settled) =
				(struct record_count){ .ns = xstrdup(totals->ns),
						       .phase = phase,
						       .count = totals->counts[phase],
						       .at = xstrdup(totals->last_at[phase]) };
}

void record_table_select(const struct record_table *table,
			 const struct record_index_request *request, struct record_index *index)
{
	for (struct map_item *i = NULL; (i = map_next(&table->unsettled, i));) {
		const int64_t *successor = map_get(&table->successors, i->key);

		list(index, *(const int64_t *)i->value);
		if (successor)
			list(index, *successor);
	}
	if (request->history)
		select_history(table, request->ns, index);
	for (struct map_item *i = NULL; (i = map_next(&table->namespaces, i));) {
		const struct settled_totals *totals = i->value;

		if (request->releases && totals->release.failed)
			list_once(index, totals->release.sequence);
		if (request->counts)
			add_counts(totals, index);
	}
}
