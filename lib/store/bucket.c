/* Maps a bucket and its keys to a stream and its subjects (NATS ADR-8). */
#include "lib/store/bucket.h"

#include "lib/base/str.h"

char *bucket_stream(const char *bucket)
{
	return xasprintf("KV_%s", bucket);
}

char *bucket_subject(const char *bucket, const char *key)
{
	return xasprintf("$KV.%s.%s", bucket, key);
}

void bucket_get(struct bus *bus, const char *bucket, const char *key, uint64_t timeout_usec,
		stream_entry_fn fn, void *userdata, struct bus_request **ret)
{
	_cleanup_free_ char *stream = bucket_stream(bucket);
	_cleanup_free_ char *subject = bucket_subject(bucket, key);

	stream_last(bus, STORE_DOMAIN, stream, subject, timeout_usec, fn, userdata, ret);
}

const char *bucket_key(const char *subject)
{
	const char *bucket = strchr(subject, '.'), *key = bucket ? strchr(bucket + 1, '.') : NULL;

	return key ? key + 1 : subject;
}

struct stream_follow *bucket_watch(struct bus *bus, const char *bucket,
				   const struct stream_follow_ops *ops, void *userdata)
{
	_cleanup_free_ char *stream = bucket_stream(bucket);
	const struct stream_follow_options options = {
		.domain = STORE_DOMAIN,
		.stream = stream,
		.from = STREAM_FROM_LAST_PER_SUBJECT,
	};

	return stream_follow_new(bus, &options, ops, userdata);
}
