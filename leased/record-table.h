/* The index of the deploy records, which spares a check the records of the finished deploys. */
#ifndef PLOYZ_LEASED_RECORD_TABLE_H
#define PLOYZ_LEASED_RECORD_TABLE_H

#include "lib/model/namespace/record-index.h"
#include "lib/ployz.h"

/* --- record-table.c (pure) */

#define HISTORY_RECORDS 50 /* a history has this many commits, and as many failures */

struct record_table {
	struct map unsettled;	  /* subject → int64_t, its sequence; also undecodable entries */
	struct map successors;	  /* subject → int64_t, the record that took over its clean-up */
	struct map namespaces;	  /* name → struct settled_totals */
	struct settled_row *rows; /* by sequence */
	size_t n_rows;
};
/* Entries must arrive in order. Those of other subjects are ignored. */
void record_table_take(struct record_table *table, const struct stream_entry *entry);
/* Forgets the entries before sequence `first`. */
void record_table_expire(struct record_table *table, int64_t first);
/* Fills the lists of `index`. */
void record_table_select(const struct record_table *table,
			 const struct record_index_request *request, struct record_index *index);
void record_table_clear(struct record_table *table);

/* --- indexer.c */

struct indexer;
/* Answers leased.records. */
void indexer_serve(struct bus_call *call, void *request, void *userdata);
void indexer_free(struct indexer *indexer);

#endif
