/* Keeps a read-only copy of the lease bucket on the local bus, for standard key-value clients. Such
 * clients cannot use the store's bucket, whose subjects begin with SUBJECT_STORED. No daemon reads
 * the copy. The copy exists only on machines with a store, because each copy needs a consumer on
 * the store. */
#include "meshd/store/store.h"
#include "meshd/meshd.h"

static const struct streams_row *const row = &streams_rows[STREAMS_LEASES];

/* The stream has no subjects of its own, so no client can append to it. */
static json_t *copy_config(const struct meshd *meshd)
{
	_cleanup_free_ char *stored = subject_to_store(row->subject);
	json_t *config = operations_mirror_config(meshd, STREAMS_LEASES);
	json_t *source = json_object_get(config, "mirror");

	json_object_set_new(source, "subject_transforms",
			    json_pack("[{s:s, s:s}]", "src", stored, "dest", row->subject));
	/* Unlike a mirror, a source ignores the compare-and-set headers of the entries. */
	json_object_set_new(config, "sources", json_pack("[O]", source));
	json_object_del(config, "mirror");
	json_object_set_new(config, "storage", json_string("memory"));
	return config;
}

static void on_changed(const struct failure *failure, void *userdata)
{
	struct lease_copy *copy = userdata;

	copy->request = NULL;
	if (failure && !copy->failed)
		log_warning("cannot update the local copy of bucket " BUCKET_LEASES
			    ": %s; retrying",
			    failure->message);
	copy->failed = failure != NULL;
}

static void change(struct meshd *meshd, enum stream_verb verb)
{
	_cleanup_json_ json_t *config = verb == STREAM_CREATE ? copy_config(meshd) : NULL;

	stream_manage(meshd->bus, meshd->machine, verb, row->name, config, on_changed,
		      &meshd->lease_copy, &meshd->lease_copy.request);
}

static void on_info(const struct failure *failure, const json_t *info, void *userdata)
{
	struct meshd *meshd = userdata;

	meshd->lease_copy.request = NULL;
	if (failure && failure->code != FAILURE_NOT_FOUND)
		on_changed(failure, &meshd->lease_copy);
	else if (failure && meshd->has_store)
		change(meshd, STREAM_CREATE);
	else if (!failure &&
		 (!meshd->has_store || streams_generation(info) != meshd->marker->generation))
		change(meshd, STREAM_DELETE);
}

void lease_copy_update(struct meshd *meshd)
{
	if (!meshd->lease_copy.request)
		stream_info(meshd->bus, meshd->machine, row->name, STORE_ASK_USEC, on_info, meshd,
			    &meshd->lease_copy.request);
}
