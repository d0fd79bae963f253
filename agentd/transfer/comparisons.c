/* Comparisons: after a move or a takeover that has trusted the tracker, reads the stopped original
 * again, and compares it with the digest of what was sent. A file records each comparison until it
 * has passed, so that a restart repeats it, and no prune deletes that original before. */
#include "agentd/agentd.h"
#include "agentd/transfer/transfer.h"

#define PREFIX "original."
static constexpr size_t RECORD_MAX_BYTES = 16384;
static constexpr uint64_t POLL_USEC = 1'000'000;
static constexpr uint64_t RETRY_USEC = 600'000'000;
static constexpr unsigned FOREIGN_ATTEMPTS = 3;

struct original {
	struct volume_copy copy; /* in a takeover: only the name of the new volume */
	bool is_foreign;	 /* it is the source of a takeover */
	char *listing, *path, *seed, *digest, *contents;
	int64_t since, bytes; /* µs since the epoch, when the move began to read it; its size */
	bool differs;
	/* The remaining fields are not stored. */
	struct agentd *agentd;
	struct job *job;
	uint64_t retry_usec;
	unsigned failures;
};
#define TEXT(member) \
	FIELD(struct original, member, CODEC_STRING, .flags = CODEC_REQUIRED, .max = PATH_MAX)
static const struct codec_field original_fields[] = {
	FIELD(struct original, copy, CODEC_STRUCT, .flags = CODEC_REQUIRED,
	      .schema = &volume_copy_schema),
	FIELD(struct original, is_foreign, CODEC_BOOL),
	TEXT(listing),
	TEXT(path),
	TEXT(seed),
	TEXT(digest),
	TEXT(contents),
	FIELD(struct original, since, CODEC_INT, .max = INT64_MAX),
	FIELD(struct original, bytes, CODEC_INT, .max = INT64_MAX),
	FIELD(struct original, differs, CODEC_BOOL),
	FIELD_END,
};
static const struct codec_schema original_schema = SCHEMA(original);

static void original_free(void *p)
{
	struct original *original = p;

	if (original)
		job_cancel(original->job);
	codec_destroy(&original_schema, original);
}

static char *path_of(const struct agentd *agentd, const char *listing)
{
	return xasprintf("%s/" PREFIX "%s", agentd->config->daemon.state, listing);
}

[[nodiscard]] static int save(const struct original *original)
{
	_cleanup_free_ char *path = path_of(original->agentd, original->listing);
	_cleanup_free_ char *text = codec_print(&original_schema, original);

	return file_write_atomic(path, text, strlen(text), 0600);
}

static void add(struct agentd *agentd, struct original *original)
{
	original->agentd = agentd;
	original_free(map_put(&agentd->transfers.comparisons, original->listing, original));
	timer_arm_within(agentd->transfers.comparing, POLL_USEC);
}

/* A file that stays only causes another comparison. */
static void drop(struct original *original)
{
	struct agentd *agentd = original->agentd;
	_cleanup_free_ char *path = path_of(agentd, original->listing);

	if (unlink(path) < 0 && errno != ENOENT)
		log_errno(LOG_WARNING, -errno, "cannot remove %s", path);
	listings_forget(agentd, original->listing);
	original_free(map_remove(&agentd->transfers.comparisons, original->listing));
}

int comparisons_note(struct transfer *transfer, const struct volume_step *step)
{
	const struct volume_order *order = transfer->order;
	struct original *original = codec_copy(
		&original_schema, &(struct original){ .copy = { .ns = order->command.ns,
								.volume = order->volume,
								.generation = order->generation,
								.deploy = order->command.deploy },
						      .is_foreign = order->source,
						      .listing = transfer->listing,
						      .path = transfer->path,
						      .seed = step->seed,
						      .digest = step->digest,
						      .contents = step->contents,
						      .since = (int64_t)transfer->listing_usec,
						      .bytes = step->disk_bytes });

	add(transfer->agentd, original);
	free(steal(transfer->listing));
	return save(original);
}

/* --- the comparison */

static void report_miss(struct original *original, const char *file)
{
	_cleanup_free_ char *what = xasprintf("volume %s/%s has been moved without a change of %s, "
					      "which only its original %s has",
					      original->copy.ns, original->copy.volume,
					      file ?: "a file", original->path);
	int r = 0;

	trackers_missed(original->agentd, what, (uint64_t)original->since, original->bytes);
	original->differs = true;
	r = save(original);
	if (r < 0)
		log_errno(LOG_WARNING, r, "cannot record the comparison of %s", original->path);
}

static void on_read(const struct volume_step *step, void *userdata)
{
	struct original *original = userdata;

	if (step->state == VOLUME_STEP_RUNNING)
		return;
	original->job = nullptr;
	timer_arm_within(original->agentd->transfers.comparing, 0);
	switch (original_judge(step, original->digest, original->contents)) {
	case ORIGINAL_READING:
	case ORIGINAL_UNREAD:
		original->failures++;
		log_warning("cannot compare %s with what was sent: %s; %s", original->path,
			    step->reason,
			    original->is_foreign && original->failures == FOREIGN_ATTEMPTS
				    ? "giving up"
				    : "retrying in 10 min");
		listings_forget(original->agentd, original->listing);
		original->retry_usec = boot_now_usec() + RETRY_USEC;
		break;
	case ORIGINAL_DIFFERS:
		report_miss(original, step->suspect);
		break;
	case ORIGINAL_CHANGED:
		log_notice("cannot compare %s with what was sent: it has been changed since",
			   original->path);
		drop(original);
		break;
	case ORIGINAL_EQUAL:
		log_info("%s has the contents that were sent", original->path);
		drop(original);
		break;
	}
}

/* Returns whether the original must be looked at again. */
static bool advance(struct original *original)
{
	struct agentd *agentd = original->agentd;
	const struct volume_copy *copy = &original->copy;
	const struct volume_copy *record =
		copies_get(agentd->copies, copy->ns, copy->volume, copy->generation);
	const struct volume_job job = { .kind = JOB_DIGEST,
					.path = original->path,
					.listing = original->listing,
					.seed = original->seed,
					.tracked = true };
	const bool is_moving = original->is_foreign
				       ? locks_held(locks_get(&agentd->locks, copy->ns),
						    copy->deploy, boot_now_usec())
				       : record && record->state == COPY_SEALED;
	/* Ployz deletes no source of a takeover, but the operator may have. */
	const bool is_over = original->is_foreign
				     ? original->differs || original->failures == FOREIGN_ATTEMPTS
				     : !record || record->state != COPY_REPLACED;

	if (!is_moving && is_over) {
		drop(original);
		return false;
	}
	if (!is_moving && !original->differs && !original->job &&
	    boot_now_usec() >= original->retry_usec)
		original->job = job_start(agentd, &job, -1, on_read, original);
	return !original->differs && !original->job;
}

void comparisons_poll(void *userdata)
{
	struct transfers *transfers = &((struct agentd *)userdata)->transfers;

	for (struct map_item *i = nullptr; (i = map_next(&transfers->comparisons, i));)
		if (advance(i->value))
			timer_arm_within(transfers->comparing, POLL_USEC);
}

enum original_state comparisons_state(struct agentd *agentd, const struct volume_remove *copy)
{
	comparisons_poll(agentd);
	for (struct map_item *i = nullptr; (i = map_next(&agentd->transfers.comparisons, i));) {
		const struct original *original = i->value;

		if (original->is_foreign || !streq(original->copy.ns, copy->ns) ||
		    !streq(original->copy.volume, copy->volume) ||
		    original->copy.generation != copy->generation)
			continue;
		if (original->differs)
			return ORIGINAL_DIFFERS;
		return original->failures && !original->job ? ORIGINAL_UNREAD : ORIGINAL_READING;
	}
	return ORIGINAL_EQUAL;
}

void comparisons_load(struct agentd *agentd)
{
	_cleanup_(closedirp) DIR *dir = opendir(agentd->config->daemon.state);

	for (const struct dirent *entry = nullptr; dir && (entry = readdir(dir));) {
		_cleanup_free_ char *path = nullptr, *text = nullptr;
		struct original *original = nullptr;
		size_t size = 0;
		int r = 0;

		if (!str_starts(entry->d_name, PREFIX))
			continue;
		path = path_of(agentd, entry->d_name + strlen(PREFIX));
		r = file_read(path, RECORD_MAX_BYTES, &text, &size)
			    ?: codec_parse(&original_schema, text, size, CODEC_LENIENT,
					   (void **)&original, nullptr);
		if (r == 0)
			add(agentd, original);
		else
			log_errno(LOG_WARNING, r, "cannot read %s", path);
	}
}

void comparisons_clear(struct transfers *transfers)
{
	map_clear(&transfers->comparisons, original_free);
}
