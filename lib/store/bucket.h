/* Key-value buckets in the store, built on streams (NATS ADR-8); writes use compare-and-set on
 * revisions. */
#ifndef PLOYZ_BUCKET_H
#define PLOYZ_BUCKET_H

#include "lib/store/stream.h"

/* These functions return a bucket's stream name and a key's subject. The caller owns the result. */
char *bucket_stream(const char *bucket);
char *bucket_subject(const char *bucket, const char *key);
/* Reads a key from the leader, like stream_last(); the key's revision is the entry's sequence. */
void bucket_get(struct bus *bus, const char *bucket, const char *key, uint64_t timeout_usec,
		stream_entry_fn fn, void *userdata, struct bus_request **ret);
/* Returns the key part of an entry's subject, as a pointer into `subject`. */
const char *bucket_key(const char *subject);
/* Follows all keys of a bucket, starting with their current values. */
struct stream_follow *bucket_watch(struct bus *bus, const char *bucket,
				   const struct stream_follow_ops *ops, void *userdata);

#endif
