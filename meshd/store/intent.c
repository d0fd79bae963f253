/* Reads and writes single records in the store's intent stream. */
#include "meshd/store/store.h"
#include "meshd/meshd.h"

void intent_read(struct meshd *meshd, enum subject_id subject, const char *id, stream_entry_fn fn,
		 void *userdata, struct bus_request **ret)
{
	_cleanup_free_ char *key = subject_make(subject, id, NULL);

	stream_last(meshd->bus, STORE_DOMAIN, STREAM_INTENT, key, STORE_ASK_USEC, fn, userdata,
		    ret);
}

struct cas *intent_write(struct meshd *meshd, enum subject_id subject, const char *id,
			 const struct codec_schema *schema, void *record, char **nonce,
			 uint64_t expected, cas_fn fn, void *userdata)
{
	_cleanup_free_ char *key = subject_make(subject, id, NULL), *text = NULL;
	struct cas_options options = {
		.stream = STREAM_INTENT,
		.key = key,
		.expected = expected,
		.deadline_usec = boot_now_usec() + RECORD_USEC,
	};

	free(*nonce);
	*nonce = id_new();
	options.nonce = *nonce;
	options.text = text = codec_print(schema, record);
	return cas_append(meshd->bus, &options, fn, NULL, userdata);
}
