/* Brings an image and the changed blocks of a volume up to date, in steps. The steps before the
 * freeze become ever shorter, so that the one within it has only the writes of a few milliseconds.
 */
#include <fcntl.h>

#include "ployz-volume/capture.h"

static constexpr size_t BYTES_MAX = 64 << 20;
static constexpr unsigned STEPS_MAX = 4; /* before the job is ready for the freeze */
static constexpr uint64_t STEP_SHORT_USEC = 20'000;
static constexpr int STEP_PAUSE_MS = 10;
/* Up to so many entries, each step examines all of them, and needs no events of inodes. */
static constexpr size_t ENTRIES_FEW = 2000;

struct capturing {
	struct capture_state *capture;
	struct source *source;
	struct spans wanted;   /* the inodes that the pass would send even without another change */
	uint64_t watched_usec; /* since when the tracker follows the inodes; 0: it is not asked */
	const struct image_entry **due; /* the files that this step reads */
	size_t n_due;
	struct captured_file *file; /* that is being read */
};

static struct captured_file *file_of(struct capture_state *capture, uint64_t device, uint64_t inode)
{
	const int64_t index = inodes_add(&capture->numbers, device, inode, (int64_t)capture->count);

	return (size_t)index == capture->count ? array_add(capture->files, capture->count)
					       : &capture->files[index];
}

const struct captured_file *capture_find(const struct capture_state *capture, uint64_t device,
					 uint64_t inode)
{
	if (!inodes_contain(&capture->numbers, device, inode))
		return nullptr;
	return file_of((struct capture_state *)capture, device, inode);
}

/* --- one file */

static void drop_blocks(struct capture_state *capture, struct captured_file *file,
			const struct spans *outdated, uint64_t size)
{
	size_t kept = 0;

	for (size_t i = 0; i < file->count; i++) {
		const struct block *block = &file->blocks[i];

		if (block->index * BLOCK_BYTES < size && !spans_have(outdated, block->index)) {
			file->blocks[kept++] = *block;
			continue;
		}
		capture->bytes -= block->size;
		free((char *)block->bytes);
	}
	file->count = kept;
}

static int on_block(const struct block *block, void *userdata)
{
	const struct capturing *c = userdata;
	struct block *copy = array_add(c->file->blocks, c->file->count);

	*copy = *block;
	copy->bytes = xmemdup(block->bytes, block->size);
	c->capture->bytes += block->size;
	return c->capture->bytes > BYTES_MAX ? -EFBIG : 0;
}

static int by_index(const void *left, const void *right)
{
	const struct block *a = left, *b = right;

	return (a->index > b->index) - (a->index < b->index);
}

/* The first delta of a file is against its sums, and each later one against the one before. */
static int find_delta(const struct capturing *c, int fd, struct delta *ret)
{
	const struct captured_file *file = c->file;
	const struct layout none = {};

	if (!file->is_read && !file->is_whole)
		return source_find_delta(c->source, fd, file->unchanged, true, ret);
	return delta_find(&c->source->tracker, fd, file->is_read ? &file->delta.layout : &none,
			  ret);
}

static int read_file(struct capturing *c, const struct image_entry *entry)
{
	struct captured_file *file = c->file =
		file_of(c->capture, entry->st.st_dev, entry->st.st_ino);
	const time_t begun_s = time(nullptr);
	_cleanup_(delta_clear) struct delta delta = {};
	struct stat st;
	_cleanup_close_ int fd = extent_open(entry->path, O_RDONLY, &st);
	int r = 0;

	if (fd < 0 || st.st_ino != entry->st.st_ino)
		return fd >= 0 || fd == -ENOENT ? 0 : fd;
	r = find_delta(c, fd, &delta);
	if (r < 0)
		return r;
	drop_blocks(c->capture, file, &delta.blocks, (uint64_t)delta.st.st_size);
	r = delta_read(
		&delta, fd,
		&(struct extent){ .seed = c->source->sums.seed, .fn = on_block, .userdata = c },
		nullptr);
	if (file->count)
		qsort(file->blocks, file->count, sizeof(*file->blocks), by_index);
	delta_append(&file->delta, &delta);
	file->is_read = true;
	file->is_settled = file->delta.st.st_ctim.tv_sec < begun_s - YOUNG_S;
	return r;
}

/* --- one step */

/* The writeback of all files begins here, so that the step waits for the disk only once. */
static int on_file(const struct image_entry *entry, const struct image_entry *old, void *userdata)
{
	struct capturing *c = userdata;
	const struct stat *st = &entry->st;
	const bool is_known = capture_find(c->capture, st->st_dev, st->st_ino);
	struct captured_file *file = nullptr;
	_cleanup_close_ int fd = -1;

	if (entry == old && !is_known)
		return 0;
	file = file_of(c->capture, st->st_dev, st->st_ino);
	if (old && !is_known)
		file->unchanged = (struct seen){ old->st.st_ctim, c->capture->base.begun_usec };
	file->is_read &= file->is_whole || old;
	file->is_whole |= !old;
	if (file->is_read && file->is_settled && time_equal(file->delta.st.st_ctim, st->st_ctim))
		return 0;
	*array_add(c->due, c->n_due) = entry;
	fd = extent_open(entry->path, O_RDONLY, &(struct stat){});
	if (fd >= 0)
		sync_file_range(fd, 0, 0, SYNC_FILE_RANGE_WRITE);
	return 0;
}

static int step(struct capturing *c)
{
	_cleanup_(spans_clear) struct spans examined = {};
	const bool has_events =
		c->watched_usec && delta_inodes(&c->source->tracker, &c->watched_usec, &examined);
	int r = 0;

	spans_unite(&examined, &c->wanted);
	c->n_due = 0;
	r = image_revise(&c->capture->image, &c->capture->base, has_events ? &examined : nullptr,
			 on_file, c);
	for (size_t i = 0; r == 0 && i < c->n_due; i++)
		r = read_file(c, c->due[i]);
	return r;
}

/* --- before the freeze */

static int want(const struct change *change, void *userdata)
{
	struct capturing *c = userdata;
	struct captured_file *file = nullptr;

	if (!change->regular)
		return 0;
	file = file_of(c->capture, change->device, change->inode);
	file->unchanged = change->unchanged;
	file->is_whole |= change->absent;
	spans_add(&c->wanted, change->inode, change->inode + 1);
	return c->capture->count > BYTES_MAX / BLOCK_BYTES ? -EFBIG : 0;
}

/* The round that follows a failure here meets the same obstacle, and reports it. */
static int prepare(struct capturing *c)
{
	const struct work *work = c->source->work;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(changes_clear) struct changes changes = { .is_trial = true };
	_cleanup_(spans_clear) struct spans ignored = {};
	int r = 0;

	if (!work->device->lazy_times)
		delta_inodes(&c->source->tracker, &c->watched_usec, &ignored);
	r = image_scan(&c->capture->base, SANDBOX_VOLUME, work->state, &failure);
	if (r == 0)
		r = source_list(c->source, &c->capture->base, &changes, &failure);
	if (r < 0 || !changes.follows)
		return r < 0 ? r : -ESTALE;
	if (changes.entries <= ENTRIES_FEW)
		c->watched_usec = 0;
	r = listing_each(&changes, want, c);
	spans_sort(&c->wanted);
	for (uint64_t i = 0, usec = UINT64_MAX; r == 0 && i < STEPS_MAX && usec > STEP_SHORT_USEC;
	     i++) {
		const uint64_t begun_usec = boot_now_usec();

		r = step(c);
		usec = boot_now_usec() - begun_usec;
	}
	return r;
}

bool capture_take(struct capture_state *capture, struct source *source)
{
	const struct work *work = source->work;
	struct capturing c = { .capture = capture, .source = source };
	enum pass_stage stage = STAGE_PREPARING;
	int r = source->tracker < 0 ? -ENOTCONN : prepare(&c);

	if (r == 0)
		stage_announce(work, STAGE_READY);
	while (r == 0 && (stage = stage_await(work, STEP_PAUSE_MS)) == STAGE_PREPARING)
		r = step(&c);
	if (stage == STAGE_FROZEN)
		r = step(&c);
	if (r == 0 && stage == STAGE_FROZEN) {
		stage_announce(work, STAGE_CAPTURED);
		stage = stage_await(work, -1);
	}
	if (r < 0)
		log_info("%s: the pass captures no instant: %s", work->job->path,
			 r == -EFBIG ? "too much has changed" : strerror(-r));
	if (stage != STAGE_THAWED)
		stage_announce(work, STAGE_LAPSED);
	spans_clear(&c.wanted);
	free(c.due);
	return stage == STAGE_THAWED;
}

void capture_clear(struct capture_state *capture)
{
	for (size_t i = 0; i < capture->count; i++) {
		drop_blocks(capture, &capture->files[i], &(struct spans){}, 0);
		free(capture->files[i].blocks);
		delta_clear(&capture->files[i].delta);
	}
	free(capture->files);
	inodes_free(capture->numbers);
	image_clear(&capture->image);
	image_clear(&capture->base);
	*capture = (struct capture_state){};
}
