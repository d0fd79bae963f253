/* Migrates a `dev` directory of format 1. It converts a copy of the store, and then renames both.
 *
 * The old store is never written. Until it is renamed, each start begins the migration again; after
 * that, the copy is complete and only has to take the old store's name. */
#include <fcntl.h>
#include <fts.h>

#include "ployzctl/dev/migration.h"

/* Paths in the state directory. */
#define STORE "store"
#define STORE_NEW "store.new"
#define STORE_OLD "store.format-1"
#define MIRROR "bus"
#define MIRROR_OLD "bus.format-1"

#define FILE_MAX (256u << 20) /* far above the size of a JetStream block */

static int file_failure(struct failure *failure, const char *path, const char *verb, int error)
{
	return failure_set(failure, FAILURE_FAILED, failure_write_hint(error),
			   "%s cannot be %s: %s", path, verb, strerror(-error));
}

static bool exists(const char *state, const char *name)
{
	_cleanup_free_ char *path = xasprintf("%s/%s", state, name);

	return access(path, F_OK) == 0;
}

/* Only in format 1 does a stream listen on the subjects of its entries without a prefix. */
static bool has_format_1(const char *state, enum streams_id id)
{
	_cleanup_free_ char *path = xasprintf("%s/" STORE "/jetstream/PLOYZ/streams/%s/meta.inf",
					      state, streams_rows[id].name);
	_cleanup_json_ json_t *config = json_load_file(path, 0, NULL);
	const json_t *subject = json_array_get(json_object_get(config, "subjects"), 0);

	return streq(json_string_value(subject), streams_rows[id].subject) &&
	       !json_object_get(json_object_get(config, "metadata"), STREAMS_STORE);
}

static int copy_item(const FTSENT *item, const char *to)
{
	_cleanup_free_ char *data = NULL;
	size_t size = 0;
	int r;

	if (item->fts_info == FTS_DP)
		return 0;
	if (item->fts_info == FTS_D)
		return directory_make(to, 0700);
	if (item->fts_info != FTS_F)
		return item->fts_errno ? -item->fts_errno : -EINVAL;
	r = file_read(item->fts_path, FILE_MAX, &data, &size);
	return r < 0 ? r : file_write_atomic(to, data, size, 0600);
}

/* Replaces `copy` with a copy of the data directory `name`. */
static int copy_data(const char *state, const char *name, const char *copy, struct failure *failure)
{
	_cleanup_free_ char *store = xasprintf("%s/%s", state, name);
	char *const roots[] = { store, NULL };
	FTS *tree = fts_open(roots, FTS_LOGICAL | FTS_NOCHDIR, NULL);
	const FTSENT *item;
	int r = 0;

	if (!tree)
		return file_failure(failure, store, "copied", -errno);
	dev_remove_tree(copy);
	while (r >= 0 && (item = fts_read(tree))) {
		_cleanup_free_ char *to = xasprintf("%s%s", copy, item->fts_path + strlen(store));

		r = copy_item(item, to);
		if (r < 0)
			file_failure(failure, item->fts_path, "copied", r);
	}
	if (r >= 0 && errno)
		r = file_failure(failure, store, "copied", -errno);
	fts_close(tree);
	return r;
}

/* Reads the last sequence of the log's mirror, if there is a mirror. */
static int read_mirror(const struct dev *dev, const char *state, const char *copy, int64_t *ret,
		       struct failure *failure)
{
	_cleanup_(migration_server_stop) struct migration_server server = { .pid = 0 };
	int r;

	if (!exists(state, MIRROR))
		return 0;
	r = copy_data(state, MIRROR, copy, failure);
	if (r >= 0)
		r = migration_server_start(dev, copy, &server, failure);
	if (r >= 0)
		*ret = migration_last(server.bus);
	return r;
}

/* nats-server silently drops the damaged end of a stream, so only the mirror shows that loss. */
static int check_whole(const char *state, int64_t last, int64_t mirrored, struct failure *failure)
{
	_cleanup_free_ char *hint =
		xasprintf("restore %s/" STORE " from a backup, or move %s/" MIRROR
			  " elsewhere to migrate the remaining entries",
			  state, state);

	if (last >= mirrored)
		return 0;
	return failure_set(failure, FAILURE_FAILED, hint,
			   STREAM_INTENT " ends at entry %lld, but its mirror has entry %lld",
			   (long long)last, (long long)mirrored);
}

static int convert_copy(const struct dev *dev, const char *state, const char *copy, const char *id,
			struct migration *migration, struct failure *failure)
{
	_cleanup_(migration_server_stop) struct migration_server server = { .pid = 0 };
	_cleanup_(migration_store_clear) struct migration_store old = { 0 };
	int64_t mirrored = 0;
	int r = read_mirror(dev, state, copy, &mirrored, failure);

	if (r >= 0)
		r = copy_data(state, STORE, copy, failure);
	if (r >= 0)
		r = migration_server_start(dev, copy, &server, failure);
	if (r >= 0)
		r = migration_read(server.bus, &old, failure);
	if (r >= 0)
		r = check_whole(state, migration_end(&old.streams[STREAMS_INTENT]), mirrored,
				failure);
	if (r >= 0)
		r = migration_convert(&old, migration, failure);
	return r < 0 ? r : migration_write(server.bus, migration, id, failure);
}

/* Writes a file into a daemon's state directory, and consumes the reference to `json`. */
static int write_state(const char *state, const char *daemon, const char *name, json_t *json,
		       struct failure *failure)
{
	_cleanup_free_ char *directory = xasprintf("%s/%s", state, daemon), *text = json_text(json);
	_cleanup_free_ char *path = xasprintf("%s/%s", directory, name);
	int r = directory_make(directory, 0700);

	json_decref(json);
	if (r >= 0)
		r = file_write_atomic(path, text, strlen(text), 0600);
	return r < 0 ? file_failure(failure, path, "written", r) : 0;
}

/* With these files, meshd takes the new store, and agentd finds its containers and volumes. The
 * programs of format 1 ignore them. */
static int write_states(const char *state, const char *id, const struct migration *migration,
			struct failure *failure)
{
	_cleanup_json_ json_t *containers = json_object(), *namespaces = json_array();
	_cleanup_json_ json_t *volumes = json_array();
	int r;

	for (char **name = migration->instances; name && *name; name++)
		json_object_set_new(containers, *name, json_string(""));
	for (char **ns = migration->namespaces; ns && *ns; ns++)
		json_array_append_new(namespaces, json_string(*ns));
	for (char **volume = migration->volumes; volume && *volume; volume++)
		json_array_append_new(volumes, json_string(*volume));
	r = write_state(state, "meshd", "init.json",
			json_pack("{s:s, s:s}", "cluster", DEV_CLUSTER, "store", id), failure);
	if (r >= 0)
		r = write_state(state, "agentd", "containers.json",
				json_pack("{s:O}", "containers", containers), failure);
	if (r >= 0)
		r = write_state(
			state, "agentd", "format-1.json",
			json_pack("{s:O, s:O}", "namespaces", namespaces, "volumes", volumes),
			failure);
	return r;
}

/* Everything that was written before is on disk before the rename is. */
static int rename_synced(const char *state, const char *from, const char *to,
			 struct failure *failure)
{
	_cleanup_free_ char *path = xasprintf("%s/%s", state, from);
	_cleanup_close_ int fd = open(state, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	if (fd < 0 || syncfs(fd) < 0 || renameat(fd, from, fd, to) < 0 || fsync(fd) < 0)
		return file_failure(failure, path, "renamed", -errno);
	return 0;
}

/* The daemons create new mirrors. An earlier attempt may have set aside an older mirror. */
static int set_mirror_aside(const char *state, struct failure *failure)
{
	_cleanup_free_ char *earlier = xasprintf("%s/" MIRROR_OLD, state);

	if (!exists(state, MIRROR))
		return 0;
	dev_remove_tree(earlier);
	return rename_synced(state, MIRROR, MIRROR_OLD, failure);
}

static int migrate(const struct dev *dev, const char *state, struct failure *failure)
{
	_cleanup_free_ char *copy = xasprintf("%s/" STORE_NEW, state), *id = id_new();
	_cleanup_(migration_clear) struct migration migration = { .revisions = 0 };
	int r;

	if (exists(state, STORE_OLD))
		return failure_set(failure, FAILURE_REFUSED, NULL,
				   "an earlier migration has left %s/" STORE_OLD, state);
	r = convert_copy(dev, state, copy, id, &migration, failure);
	if (r >= 0)
		r = write_states(state, id, &migration, failure);
	if (r >= 0)
		r = set_mirror_aside(state, failure);
	if (r >= 0)
		r = rename_synced(state, STORE, STORE_OLD, failure);
	if (r < 0 && !exists(state, STORE_OLD))
		dev_remove_tree(copy);
	if (r >= 0)
		r = rename_synced(state, STORE_NEW, STORE, failure);
	if (r >= 0)
		dev_print(dev,
			  "store migrated from format 1 (namespaces: %zu, revisions: %zu); the old "
			  "store is kept in %s/" STORE_OLD,
			  strv_count(migration.namespaces), migration.revisions, state);
	return r;
}

static int complete(const struct dev *dev, const char *state, struct failure *failure)
{
	int r = rename_synced(state, STORE_NEW, STORE, failure);

	if (r >= 0)
		dev_print(dev,
			  "store migrated from format 1; the old store is kept in %s/" STORE_OLD,
			  state);
	return r;
}

int migration_run(const struct dev *dev, struct failure *failure)
{
	_cleanup_free_ char *state = xasprintf("%s/state", dev->dir);
	_cleanup_(failure_clear) struct failure why = FAILURE_INIT;
	int r = 0;

	if (has_format_1(state, STREAMS_INTENT) || has_format_1(state, STREAMS_STATUS))
		r = migrate(dev, state, &why);
	else if (exists(state, STORE_OLD) && exists(state, STORE_NEW))
		r = complete(dev, state, &why);
	if (r >= 0)
		return 0;
	return failure_set(failure, FAILURE_FAILED,
			   why.hint ? why.hint
				    : "the old store is unchanged; run the version of Ployz that "
				      "created it, or choose another directory with --dir",
			   "cannot migrate directory %s from format 1: %s", dev->dir, why.message);
}
