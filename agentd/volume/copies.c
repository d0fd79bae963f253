/* Copies: keeps the state of each copy that is not live in a file of its own. The file's name
 * identifies the copy, so a damaged file never makes it live, and a full disk never keeps it
 * sealed. */
#include <fcntl.h>

#include "agentd/volume/volume.h"

#define PREFIX "copy"
#define SUFFIX "json"
#define RECORD_MAX_BYTES 4096

struct copies {
	char *directory;
	struct map map; /* file name → struct copy_record */
	loop_fn changed;
	void *userdata;
	copies_discard_fn discard;
	void *discard_userdata;
};

static const struct codec_schema copy_record_schema;
static const struct codec_field copy_record_fields[] = {
	FIELD(struct copy_record, copy, CODEC_STRUCT, .flags = CODEC_REQUIRED,
	      .schema = &volume_copy_schema),
	FIELD(struct copy_record, store, CODEC_INT),
	FIELD(struct copy_record, epoch, CODEC_INT),
	FIELD(struct copy_record, before, CODEC_ENUM, .flags = CODEC_REQUIRED,
	      .names = copy_state_names),
	FIELD(struct copy_record, disposable, CODEC_BOOL, .flags = CODEC_OMIT),
	FIELD(struct copy_record, scheduled, CODEC_BOOL, .flags = CODEC_OMIT),
	FIELD(struct copy_record, snapshot, CODEC_POINTER, .schema = &copy_record_schema),
	FIELD(struct copy_record, replaces, CODEC_STRING),
	FIELD_END,
};
static const struct codec_schema copy_record_schema = SCHEMA(copy_record);

static void record_free(void *record)
{
	codec_destroy(&copy_record_schema, record);
}

static char *name_of(const char *ns, const char *volume, int64_t generation)
{
	return xasprintf(VOLUME_STATE_FILE, ns, volume, (long long)generation);
}

static struct copy_record *record_new(const char *ns, const char *volume, int64_t generation,
				      enum copy_state state)
{
	struct copy_record *record = codec_new(&copy_record_schema);

	record->copy.ns = xstrdup(ns);
	record->copy.volume = xstrdup(volume);
	record->copy.generation = generation;
	record->copy.state = state;
	return record;
}

static bool has_its_captures(const struct copy_record *record)
{
	if (record->snapshot || record->before == COPY_KEPT)
		return record->copy.capture && record->snapshot && record->snapshot->copy.capture;
	return record->copy.state != COPY_KEPT || record->copy.capture;
}

/* Returns the record in a file, or a replaced copy with an error if the file is unusable. */
static struct copy_record *record_read(const char *path, const char *ns, const char *volume,
				       int64_t generation)
{
	_cleanup_free_ char *text = NULL;
	struct copy_record *record = NULL;
	size_t size = 0;
	int r = file_read(path, RECORD_MAX_BYTES, &text, &size);

	if (r >= 0 &&
	    codec_parse(&copy_record_schema, text, size, CODEC_LENIENT, (void **)&record, NULL) >=
		    0 &&
	    streq(record->copy.ns, ns) && streq(record->copy.volume, volume) &&
	    record->copy.generation == generation && record->copy.state != COPY_LIVE &&
	    has_its_captures(record)) {
		if (record->copy.state == COPY_KEPT)
			record->copy.capture->epoch = record->epoch;
		return record;
	}
	record_free(record);
	record = record_new(ns, volume, generation, COPY_REPLACED);
	record->copy.error = xasprintf("cannot read its state from %s: %s", path,
				       r < 0 ? strerror(-r) : "the file is damaged");
	log_warning("copy of volume %s/%s counts as replaced: %s", ns, volume, record->copy.error);
	return record;
}

static void load(struct copies *copies, const char *name)
{
	_cleanup_(strv_freep) char **parts = strv_split(name, ".");
	_cleanup_free_ char *path = xasprintf("%s/%s", copies->directory, name);
	int64_t generation;

	if (strv_count(parts) == 5 && streq(parts[0], PREFIX) && name_valid(parts[1]) &&
	    name_valid(parts[2]) && int_parse(parts[3], 1, INT64_MAX, &generation) == 0 &&
	    streq(parts[4], SUFFIX))
		map_put(&copies->map, name, record_read(path, parts[1], parts[2], generation));
}

static int load_all(struct copies *copies)
{
	_cleanup_(closedirp) DIR *stream = opendir(copies->directory);

	if (!stream)
		return errno == ENOENT ? 0 : -errno;
	for (;;) {
		const struct dirent *entry;

		errno = 0;
		entry = readdir(stream);
		if (!entry)
			return -errno;
		load(copies, entry->d_name);
	}
}

int copies_new(const char *directory, loop_fn changed, void *userdata, struct copies **ret)
{
	_cleanup_(copies_freep) struct copies *copies = xcalloc(1, sizeof(*copies));
	int r;

	copies->directory = xstrdup(directory);
	copies->changed = changed;
	copies->userdata = userdata;
	r = load_all(copies);
	if (r < 0)
		return log_errno(LOG_ERR, r, "cannot list %s, which holds the states of volumes",
				 directory);
	*ret = steal(copies);
	return 0;
}

void copies_free(struct copies *copies)
{
	if (!copies)
		return;
	map_clear(&copies->map, record_free);
	free(copies->directory);
	free(copies);
}

void copies_on_discard(struct copies *copies, copies_discard_fn discard, void *userdata)
{
	copies->discard = discard;
	copies->discard_userdata = userdata;
}

void copies_discard(const struct copies *copies, const struct volume_copy *copy)
{
	if (copies->discard)
		copies->discard(copy, copies->discard_userdata);
}

const struct copy_record *copies_record(const struct copies *copies, const char *ns,
					const char *volume, int64_t generation)
{
	_cleanup_free_ char *name = name_of(ns, volume, generation);

	return map_get(&copies->map, name);
}

const struct volume_copy *copies_get(const struct copies *copies, const char *ns,
				     const char *volume, int64_t generation)
{
	const struct copy_record *record = copies_record(copies, ns, volume, generation);

	return record ? &record->copy : NULL;
}

const struct copy_record *copies_next(const struct copies *copies, const struct map_item **cursor)
{
	*cursor = map_next(&copies->map, *cursor);
	return *cursor ? (*cursor)->value : NULL;
}

static int write_record(const struct copies *copies, const struct copy_record *record)
{
	const struct volume_copy *copy = &record->copy;
	_cleanup_free_ char *name = name_of(copy->ns, copy->volume, copy->generation);
	_cleanup_free_ char *path = xasprintf("%s/%s", copies->directory, name);
	_cleanup_free_ char *text = codec_print(&copy_record_schema, record);
	const int r = file_write_atomic(path, text, strlen(text), 0600);

	return r < 0 ? log_errno(LOG_ERR, r, "cannot write %s", path) : 0;
}

int copies_log_level(const struct copy_record *record)
{
	return record && record->scheduled ? LOG_DEBUG : LOG_INFO;
}

/* Takes ownership of `record`. */
static int save(struct copies *copies, struct copy_record *record)
{
	struct volume_copy *copy = &record->copy;
	_cleanup_free_ char *name = name_of(copy->ns, copy->volume, copy->generation);
	int r;

	copy->since = time_format(time_now_usec());
	r = write_record(copies, record);
	if (r < 0) {
		record_free(record);
		return r;
	}
	log_write(copies_log_level(record), NULL, "copy %lld of volume %s/%s is %s",
		  (long long)copy->generation, copy->ns, copy->volume,
		  copy_state_names[copy->state]);
	record_free(map_put(&copies->map, name, record));
	copies->changed(copies->userdata);
	return 0;
}

int copies_drop(struct copies *copies, const char *ns, const char *volume, int64_t generation)
{
	_cleanup_free_ char *name = name_of(ns, volume, generation);
	_cleanup_close_ int directory = -1;

	if (!map_get(&copies->map, name))
		return 0;
	directory = open(copies->directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (directory < 0 || (unlinkat(directory, name, 0) < 0 && errno != ENOENT) ||
	    fsync(directory) < 0)
		return log_errno(LOG_ERR, -errno, "cannot remove %s/%s", copies->directory, name);
	log_write(copies_log_level(map_get(&copies->map, name)), NULL,
		  "copy %lld of volume %s/%s is live or removed", (long long)generation, ns,
		  volume);
	record_free(map_remove(&copies->map, name));
	copies->changed(copies->userdata);
	return 0;
}

static struct copy_record *record_of_deploy(const struct agent_command *command, const char *volume,
					    int64_t generation, enum copy_state state)
{
	struct copy_record *record = record_new(command->ns, volume, generation, state);

	record->copy.deploy = xstrdup(command->deploy);
	record->copy.opened = command->opened;
	record->store = command->generation;
	record->epoch = command->epoch;
	return record;
}

/* Returns the age of data that has every write so far. */
static struct data_age *present_age(const struct agent_command *command)
{
	_cleanup_free_ char *now = time_format(time_now_usec());

	return data_age_new(command->epoch, now);
}

static int set_state(struct copies *copies, const struct agent_command *command, const char *volume,
		     int64_t generation, enum copy_state state, const struct volume_order *receives)
{
	const struct copy_record *old = copies_record(copies, command->ns, volume, generation);
	bool own = old && streq(old->copy.deploy, command->deploy);
	enum copy_state from = old ? old->copy.state : COPY_LIVE;
	struct copy_record *record;

	if ((own && from == state) || (!old && state == COPY_CONFIRMED))
		return 0;
	if (!settling_permits(from, state, own))
		return -EPERM;
	record = record_of_deploy(command, volume, generation, state);
	record->copy.resumable = receives && receives->resumable;
	record->scheduled = receives && receives->capture && receives->capture->scheduled;
	if (state == COPY_SEALED)
		record->copy.age = present_age(command);
	if (state == COPY_RECEIVING || from == COPY_RECEIVING)
		record->before = COPY_RECEIVING;
	else
		record->before = old ? COPY_REPLACED : COPY_LIVE;
	return save(copies, record);
}

int copies_set(struct copies *copies, const struct agent_command *command, const char *volume,
	       int64_t generation, enum copy_state state)
{
	return set_state(copies, command, volume, generation, state, NULL);
}

int copies_receive(struct copies *copies, const struct volume_order *order)
{
	return set_state(copies, &order->command, order->volume, order->generation, COPY_RECEIVING,
			 order);
}

static struct copy_record *record_next(const struct copy_record *old)
{
	struct copy_record *record = codec_copy(&copy_record_schema, old);

	free(steal(record->copy.since));
	return record;
}

int copies_keep_partial(struct copies *copies, const struct copy_record *old)
{
	struct copy_record *record = NULL;

	if (!old->copy.resumable)
		return -EPERM;
	if (old->copy.expires)
		return 0;
	record = record_next(old);
	record->copy.expires = time_format(time_now_usec() + PARTIAL_KEEP_USEC);
	return save(copies, record);
}

/* Returns a successor of the record that the order's deploy is receiving, or NULL. */
static struct copy_record *received(const struct copies *copies, const struct volume_order *order,
				    enum copy_state state)
{
	const struct copy_record *old =
		copies_record(copies, order->command.ns, order->volume, order->generation);
	struct copy_record *record;

	if (!old || old->copy.state != COPY_RECEIVING ||
	    !streq(old->copy.deploy, order->command.deploy))
		return NULL;
	record = record_next(old);
	record->copy.state = state;
	record->copy.resumable = false;
	free(steal(record->copy.expires));
	record->disposable = order->disposable;
	return record;
}

int copies_confirm(struct copies *copies, const struct volume_order *order)
{
	struct copy_record *record = received(copies, order, COPY_CONFIRMED);

	if (!record)
		return copies_set(copies, &order->command, order->volume, order->generation,
				  COPY_CONFIRMED);
	record->copy.age = codec_copy(&data_age_schema, order->age);
	return save(copies, record);
}

int copies_keep(struct copies *copies, const struct volume_order *order, int64_t bytes,
		int64_t inodes)
{
	struct copy_record *record = received(copies, order, COPY_KEPT);

	if (!record)
		return -EPERM;
	record->copy.capture = codec_copy(&capture_schema, order->capture);
	record->copy.capture->epoch = record->epoch;
	record->copy.capture->bytes = bytes;
	record->copy.capture->inodes = inodes;
	return save(copies, record);
}

int copies_supersede(struct copies *copies, const struct copy_record *standby, int64_t bytes)
{
	struct copy_record *record = record_next(standby);

	record->copy.state = COPY_RECEIVING;
	capture_free(steal(record->copy.capture));
	record->copy.resumable = true;
	record->copy.expires = time_format(time_now_usec() + SUPERSEDED_KEEP_USEC);
	record->copy.superseded_bytes = bytes;
	record->copy.superseded_inodes = standby->copy.capture->inodes;
	return save(copies, record);
}

int64_t copies_superseded_bytes(const struct copies *copies)
{
	const struct map_item *cursor = NULL;
	const struct copy_record *record = NULL;
	int64_t bytes = 0;

	while ((record = copies_next(copies, &cursor)))
		bytes += record->copy.superseded_bytes;
	return bytes;
}

int64_t copies_superseded_inodes(const struct copies *copies)
{
	const struct map_item *cursor = nullptr;
	int64_t inodes = 0;

	for (const struct copy_record *record; (record = copies_next(copies, &cursor));)
		inodes += record->copy.superseded_inodes;
	return inodes;
}

int copies_hold(struct copies *copies, const struct copy_record *standby, int64_t bytes,
		uint64_t until_usec)
{
	struct copy_record *record = record_next(standby);

	record->copy.capture->bytes = bytes;
	record->copy.capture->held = time_format(until_usec);
	return save(copies, record);
}

int copies_renew(struct copies *copies, const struct copy_record *standby, uint64_t usec)
{
	struct capture *capture = standby->copy.capture;

	usec = MIN2(usec, time_now_usec());
	if (usec <= time_or_zero(capture->taken))
		return 0;
	free(capture->taken);
	capture->taken = time_format(usec);
	return write_record(copies, standby);
}

int copies_rename(struct copies *copies, const struct copy_record *standby, const char *name)
{
	struct copy_record *record = record_next(standby);

	record->copy.capture->kind = CAPTURE_MANUAL;
	free(steal(record->copy.capture->held));
	free(record->copy.capture->name);
	record->copy.capture->name = xstrdup(name);
	return save(copies, record);
}

int copies_promote(struct copies *copies, const struct volume_order *order)
{
	const struct agent_command *command = &order->command;
	const struct copy_record *old =
		copies_record(copies, command->ns, order->volume, order->generation);
	struct copy_record *record = NULL;

	if (!old || !old->copy.capture)
		return -EPERM;
	record = record_of_deploy(command, order->volume, order->generation, COPY_CONFIRMED);
	record->before = COPY_KEPT;
	record->copy.age = codec_copy(&data_age_schema, order->age);
	record->copy.capture = codec_copy(&capture_schema, old->copy.capture);
	record->snapshot = record_next(old->snapshot ?: old);
	record->replaces = order->record ? volume_record_key(command->ns, order->record) : NULL;
	return save(copies, record);
}

int copies_demote(struct copies *copies, const struct copy_record *promoted)
{
	struct copy_record *record = record_next(promoted->snapshot);

	record->copy.capture->written = promoted->copy.capture->written;
	return save(copies, record);
}

int copies_retire(struct copies *copies, const struct volume_copy *snapshot)
{
	const struct copy_record *old =
		copies_record(copies, snapshot->ns, snapshot->volume, snapshot->generation);
	struct copy_record *record = record_next(old->snapshot ?: old);

	record->copy.state = COPY_RECEIVING;
	capture_free(steal(record->copy.capture));
	return save(copies, record);
}

int copies_use(struct copies *copies, const struct copy_record *old)
{
	struct copy_record *record = record_next(old);

	if (record->snapshot)
		record->copy.capture->written = true;
	else
		record->before = COPY_REPLACED;
	return save(copies, record);
}

int copies_settle(struct copies *copies, const char *ns, const char *volume, int64_t generation,
		  enum copy_state state)
{
	const struct volume_copy *old = copies_get(copies, ns, volume, generation);
	struct copy_record *record;

	assert(state == COPY_LIVE || state == COPY_REPLACED);
	if (state == COPY_LIVE)
		return copies_drop(copies, ns, volume, generation);
	record = record_new(ns, volume, generation, state);
	record->copy.deploy = old ? xstrdup(old->deploy) : NULL;
	record->copy.opened = old ? old->opened : 0;
	record->copy.age = old ? codec_copy(&data_age_schema, old->age) : NULL;
	return save(copies, record);
}

int copies_undo(struct copies *copies, const struct agent_command *command, const char *volume,
		int64_t generation)
{
	const struct copy_record *record = copies_record(copies, command->ns, volume, generation);

	if (!record || !streq(record->copy.deploy, command->deploy) ||
	    record->copy.state == COPY_REPLACED)
		return 0;
	if (record->before == COPY_RECEIVING)
		return 1;
	if (record->snapshot)
		return copies_demote(copies, record);
	return copies_settle(copies, command->ns, volume, generation, record->before);
}
