/* Requests to meshd that inspect and maintain the store's streams, and their answers. */
#ifndef PLOYZ_MODEL_STORE_H
#define PLOYZ_MODEL_STORE_H

#include "lib/codec/codec.h"

/* Number of extra entries that a compaction keeps, because deploys may append while it runs. */
#define COMPACT_MARGIN 4

struct stream_usage {
	char *stream;
	uint64_t bytes, max_bytes;
	int64_t messages, last_sequence;
	int64_t replicas;
	bool alarm; /* the stream has reached 80 % of its limit */
};
struct namespace_usage {
	char *ns;
	uint64_t bytes;	  /* total over all streams */
	int64_t messages; /* total over all streams */
	int64_t routes, slots;
};
struct store_usage_request { /* meshd.store.usage */
	bool brief;	     /* leave out the namespaces */
	char **namespaces;   /* only these are searched for damage; NULL: all */
};
struct store_usage {
	int64_t generation;
	struct stream_usage *streams;
	size_t n_streams;
	struct namespace_usage *namespaces;
	size_t n_namespaces;
	char *error, *hint; /* the store has lost entries, and the figures lack them; or NULL */
};
DEFINE_MODEL(store_usage_request);
DEFINE_MODEL(store_usage);

struct store_compact_request { /* meshd.store.compact */
	int64_t keep;	       /* entries to keep per subject, from 1 to the stream's limit */
	char *operator_;
};
struct store_reclaim_request { /* meshd.store.reclaim */
	bool secrets;	       /* compact only the secrets, however full their stream is */
};
struct store_compacted {
	uint64_t bytes_before, bytes_after;
	int64_t messages_before, messages_after;
	char **nearly_full; /* streams that are still nearly full */
	char **stores;	    /* store.reclaim: nothing was done; the machines to ask instead */
};
DEFINE_MODEL(store_compact_request);
DEFINE_MODEL(store_reclaim_request);
DEFINE_MODEL(store_compacted);

/* meshd.store.accept: makes readers discard the entries that the store has lost. */
struct store_accept_request {
	char *operator_;
	char *why;
	bool force; /* accept the store even if meshd finds it intact */
};
struct store_accepted {
	int64_t generation; /* new generation */
};
DEFINE_MODEL(store_accept_request);
DEFINE_MODEL(store_accepted);

#endif
