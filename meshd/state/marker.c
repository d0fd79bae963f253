/* Reads and writes the store marker and the init request. */
#include "meshd/state/state.h"

#include <stdio.h>
#include <unistd.h>

#define REQUEST_FILE "init.json"

static const struct codec_field seen_fields[] = {
	FIELD(struct seen, sequence, CODEC_INT),
	FIELD(struct seen, time_usec, CODEC_INT),
	FIELD_END,
};
static const struct codec_schema seen_schema = {
	.name = "seen",
	.size = sizeof(struct seen),
	.fields = seen_fields,
};

#define SEEN(id, key_) \
	FIELD_KEY(struct marker, seen[id], key_, CODEC_STRUCT, .schema = &seen_schema)

static const struct codec_field marker_fields[] = {
	FIELD(struct marker, cluster, CODEC_STRING),
	FIELD(struct marker, store, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct marker, generation, CODEC_INT, .flags = CODEC_REQUIRED, .min = 1,
	      .max = INT64_MAX),
	SEEN(STREAMS_INTENT, "intent"),
	SEEN(STREAMS_FACTS, "facts"),
	SEEN(STREAMS_MANIFESTS, "manifests"),
	SEEN(STREAMS_SECRETS, "secrets"),
	SEEN(STREAMS_STATUS, "status"),
	SEEN(STREAMS_LEASES, "leases"),
	FIELD(struct marker, since, CODEC_STRING),
	FIELD_END,
};
const struct codec_schema marker_schema = {
	.name = "marker",
	.size = sizeof(struct marker),
	.fields = marker_fields,
};

static const struct codec_field init_request_fields[] = {
	FIELD(struct init_request, cluster, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct init_request, store, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct init_request, since, CODEC_STRING),
	FIELD_END,
};
const struct codec_schema init_request_schema = {
	.name = "init_request",
	.size = sizeof(struct init_request),
	.fields = init_request_fields,
};

int marker_read(const char *state, struct marker **ret, struct failure *failure)
{
	return read_object(
		state, MARKER_FILE, &marker_schema,
		"restore the file; without it, this machine will adopt any store that it finds",
		(void **)ret, failure);
}

int init_request_read(const char *state, struct init_request **ret, struct failure *failure)
{
	return read_object(state, REQUEST_FILE, &init_request_schema,
			   "remove the file and run `ployzctl init NAME` again", (void **)ret,
			   failure);
}

int marker_write(const char *state, const struct marker *marker)
{
	return write_object(state, MARKER_FILE, &marker_schema, marker);
}

static int init_request_write(const char *state, const struct init_request *request)
{
	return write_object(state, REQUEST_FILE, &init_request_schema, request);
}

void init_request_remove(const char *state)
{
	_cleanup_free_ char *path = xasprintf("%s/%s", state, REQUEST_FILE);

	if (unlink(path) < 0 && errno != ENOENT)
		log_errno(LOG_WARNING, errno, "cannot remove %s", path);
}

/* Checks whether this machine may be initialised as cluster `name`. Returns 1 if it already is, 0
 * if there is no marker, or a negative errno. */
static int check_marker(const char *state, const char *name)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(marker_freep) struct marker *marker = NULL;
	int r = marker_read(state, &marker, &failure);

	if (r < 0) {
		log_failure(&failure);
		return r;
	}
	if (!marker)
		return 0;
	if (streq(marker->cluster, name)) {
		log_info("this machine already belongs to cluster %s", name);
		return 1;
	}
	log_error("cannot initialise cluster %s: this machine belongs to %s%s; keep that cluster, "
		  "or set up another machine",
		  name, marker->cluster ? "cluster " : "store ",
		  marker->cluster ? marker->cluster : marker->store);
	return -EEXIST;
}

int init_request_make(const char *state, const char *name)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(init_request_freep) struct init_request *request = NULL;
	int r;

	if (!name_valid(name)) {
		log_error("cannot initialise cluster '%s': its name is not valid; use 1 to 63 "
			  "characters from a-z, 0-9 and '-', starting with a letter",
			  name);
		return -EINVAL;
	}
	r = private_directory(state, 0700);
	if (r >= 0)
		r = check_marker(state, name);
	if (r != 0)
		return MIN2(r, 0);
	r = init_request_read(state, &request, &failure);
	if (r < 0) {
		log_failure(&failure);
		return r;
	}
	if (request && streq(request->cluster, name))
		return 0;
	/* Reuse the store id of any earlier request, because streams with that id may exist. */
	if (!request) {
		request = codec_new(&init_request_schema);
		request->store = id_new();
		request->since = time_format(time_now_usec());
	}
	free(request->cluster);
	request->cluster = xstrdup(name);
	r = init_request_write(state, request);
	if (r >= 0)
		r = give_to_owner(state, REQUEST_FILE);
	if (r < 0)
		return log_errno(LOG_ERR, r, "cannot save the init request for cluster %s in %s",
				 name, state);
	log_info("cluster %s requested; meshd will create its store", name);
	return 0;
}
