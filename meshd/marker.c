/* Reads and writes the files in meshd's state directory, such as the store marker, the init
 * request, the nonces of this machine's facts and the list of peers. */
#include "meshd/meshd.h"

#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#define STATE_FILE_MAX (1u << 20) /* a peers file for 200 machines takes 64 KiB */
#define STATE_FILE_MODE 0600
#define MARKER_FILE "store.json"
#define REQUEST_FILE "init.json"
#define NOTE_FILE "facts.json"
#define OPERATOR_FILE "operator.json"
#define PEERS_FILE "peers.json"
#define GUESTS_FILE "guests.json"
#define REVOKED_FILE "revoked.json"
#define QUORUM_FILE "quorum.json"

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

static const struct codec_field facts_note_fields[] = {
	FIELD(struct facts_note, written, CODEC_STRING),
	FIELD(struct facts_note, pending, CODEC_STRV),
	FIELD_END,
};
const struct codec_schema facts_note_schema = {
	.name = "facts_note",
	.size = sizeof(struct facts_note),
	.fields = facts_note_fields,
};

static const struct codec_field removals_fields[] = {
	FIELD_LIST(struct removals, list, n_list, CODEC_LIST, &member_schema),
	FIELD_END,
};
const struct codec_schema removals_schema = SCHEMA(removals);

static char *path_of(const char *state, const char *file)
{
	return xasprintf("%s/%s", state, file);
}

/* A damaged file is an error; treating it as absent would lose the protection that it provides. */
static int read_object(const char *state, const char *file, const struct codec_schema *schema,
		       const char *hint, void **ret, struct failure *failure)
{
	_cleanup_free_ char *path = path_of(state, file), *text = NULL;
	_cleanup_(failure_clear) struct failure why = FAILURE_INIT;
	size_t size = 0;
	int r = file_read(path, STATE_FILE_MAX, &text, &size);

	*ret = NULL;
	if (r == -ENOENT)
		return 0;
	if (r < 0) {
		failure_set(failure, FAILURE_FAILED, hint, "cannot read %s: %s", path,
			    strerror(-r));
		return r;
	}
	if (codec_parse(schema, text, size, CODEC_LENIENT, ret, &why) < 0)
		return failure_set(failure, FAILURE_FAILED, hint, "cannot decode %s: %s%s%s", path,
				   why.path ? why.path : "", why.path ? ": " : "", why.message);
	return 0;
}

static int write_object(const char *state, const char *file, const struct codec_schema *schema,
			const void *object)
{
	_cleanup_free_ char *path = path_of(state, file), *text = codec_print(schema, object);
	_cleanup_free_ char *line = xasprintf("%s\n", text);

	return file_write_atomic(path, line, strlen(line), STATE_FILE_MODE);
}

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

int facts_note_read(const char *state, struct facts_note **ret, struct failure *failure)
{
	return read_object(state, NOTE_FILE, &facts_note_schema,
			   "remove the file (this machine will then assume that it wrote its last "
			   "facts entry)",
			   (void **)ret, failure);
}

int marker_write(const char *state, const struct marker *marker)
{
	return write_object(state, MARKER_FILE, &marker_schema, marker);
}

static int init_request_write(const char *state, const struct init_request *request)
{
	return write_object(state, REQUEST_FILE, &init_request_schema, request);
}

int facts_note_write(const char *state, const struct facts_note *note)
{
	return write_object(state, NOTE_FILE, &facts_note_schema, note);
}

int first_operator_read(const char *state, struct operator_record **ret, struct failure *failure)
{
	return read_object(state, OPERATOR_FILE, &operator_record_schema,
			   "run `ployzctl init NAME` again", (void **)ret, failure);
}

int guests_read(const char *state, struct guests **ret, struct failure *failure)
{
	return read_object(
		state, GUESTS_FILE, &guests_schema,
		"remove the file (this cancels the invites that this machine has issued)",
		(void **)ret, failure);
}

int guests_write(const char *state, const struct guests *guests)
{
	return write_object(state, GUESTS_FILE, &guests_schema, guests);
}

int removals_read(const char *state, struct removals **ret, struct failure *failure)
{
	return read_object(state, REVOKED_FILE, &removals_schema,
			   "copy the file from another machine, or remove it", (void **)ret,
			   failure);
}

int removals_write(const char *state, const struct removals *removals)
{
	return write_object(state, REVOKED_FILE, &removals_schema, removals);
}

int mesh_peers_read(const char *state, struct mesh_peers **ret, struct failure *failure)
{
	return read_object(state, PEERS_FILE, &mesh_peers_schema,
			   "restore the file or, if this machine runs a store, remove it so that "
			   "meshd re-creates it",
			   (void **)ret, failure);
}

int mesh_peers_write(const char *state, const struct mesh_peers *peers)
{
	return write_object(state, PEERS_FILE, &mesh_peers_schema, peers);
}

int quorum_note_read(const char *state, const char *machine, const char *public_key,
		     struct quorum_note **ret, struct failure *failure)
{
	_cleanup_(quorum_note_freep) struct quorum_note *note = NULL;
	_cleanup_(mesh_peers_freep) struct mesh_peers *peers = NULL;
	int r = read_object(state, QUORUM_FILE, &quorum_note_schema,
			    "copy the file from a machine that has a store", (void **)&note,
			    failure);

	if (r >= 0)
		r = mesh_peers_read(state, &peers, failure);
	if (r < 0)
		return r;
	if (!note)
		note = codec_new(&quorum_note_schema);
	if (!note->current)
		note->current = note_first(peers, machine, public_key);
	/* A single-machine cluster may have enabled the mesh after quorum.json was written. */
	if (note->current->n_seats == 1 && !note->current->seats[0].public_key)
		note->current->seats[0].public_key = xstrdup(public_key);
	*ret = steal(note);
	return 0;
}

int quorum_note_write(const char *state, const struct quorum_note *note)
{
	return write_object(state, QUORUM_FILE, &quorum_note_schema, note);
}

void init_request_remove(const char *state)
{
	_cleanup_free_ char *path = path_of(state, REQUEST_FILE);

	if (unlink(path) < 0 && errno != ENOENT)
		log_errno(LOG_WARNING, errno, "cannot remove %s", path);
}

/* Changes the file's owner to that of the state directory: `init` runs as root, but meshd runs as
 * its own user and may already be running. */
static int give_to_owner(const char *state, const char *file)
{
	_cleanup_free_ char *path = path_of(state, file);
	struct stat directory;

	if (stat(state, &directory) < 0)
		return -errno;
	if (directory.st_uid != geteuid() && lchown(path, directory.st_uid, directory.st_gid) < 0)
		return -errno;
	return 0;
}

int first_operator_write(const char *state, const struct operator_record *record)
{
	int r = private_directory(state, 0700);

	if (r >= 0)
		r = write_object(state, OPERATOR_FILE, &operator_record_schema, record);
	return r < 0 ? r : give_to_owner(state, OPERATOR_FILE);
}

int joined_write(const char *state, const struct mesh_peers *peers, const struct marker *marker)
{
	static const char *const files[] = { MARKER_FILE, PEERS_FILE };
	int r = private_directory(state, 0700);

	if (r >= 0)
		r = mesh_peers_write(state, peers);
	if (r >= 0)
		r = marker_write(state, marker);
	for (size_t i = 0; r >= 0 && i < ARRAY_SIZE(files); i++)
		r = give_to_owner(state, files[i]);
	for (size_t i = 0; r < 0 && i < ARRAY_SIZE(files); i++) {
		_cleanup_free_ char *path = path_of(state, files[i]);

		unlink(path);
	}
	return r;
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
