/* Fills an empty volume with an earlier state, from a standby and the undo files that lead back
 * from it, and computes the digests from what the volume then has. */
#include <fcntl.h>

#include "ployz-volume/undo.h"

struct rebuilding {
	const struct work *work;
	struct undoing undoing;
	struct image standby;
	struct inodes *linked; /* as for image_first_name() */
	FILE *entries;	       /* their metadata is set when all exist */
	ZSTD_DCtx *unpacker;
	struct failure *failure;
};

static void rebuilding_clear(struct rebuilding *b)
{
	undoing_clear(&b->undoing);
	image_clear(&b->standby);
	inodes_free(b->linked);
	fclosep(&b->entries);
	ZSTD_freeDCtx(b->unpacker);
}

static int apply_block(const struct rebuilding *b, int fd, const struct undo_block *block)
{
	const int64_t offset = (int64_t)block->index * BLOCK_BYTES;
	char unpacked[BLOCK_BYTES];

	if (!block->size)
		return place_zeros(fd, offset, BLOCK_BYTES);
	if (block->size == BLOCK_BYTES)
		return place_bytes(fd, block->bytes, BLOCK_BYTES, offset);
	if (ZSTD_decompressDCtx(b->unpacker, unpacked, sizeof(unpacked), block->bytes,
				block->size) != sizeof(unpacked))
		return -EBADMSG;
	return place_bytes(fd, unpacked, sizeof(unpacked), offset);
}

/* Returns the descriptor of the file with the standby's blocks that stay, or a negative errno. */
static int begin_file(const struct undo_path *wanted)
{
	const int64_t kept_bytes = (int64_t)wanted->kept * BLOCK_BYTES;
	_cleanup_close_ int fd = -1;
	struct stat st;
	int r = 0;

	if (!kept_bytes)
		return place_file(wanted->path);
	r = place_from_basis(wanted->path, kept_bytes);
	fd = r < 0 ? r : extent_open(wanted->path, O_RDWR, &st);
	if (fd >= 0 && ftruncate(fd, kept_bytes) < 0)
		return -errno;
	return fd_steal(&fd);
}

static int place_contents(struct rebuilding *b, const struct undo_path *wanted)
{
	_cleanup_close_ int fd = begin_file(wanted);
	struct undo_block block;
	int r = MIN2(fd, 0);

	while (r == 0 && wanted == &b->undoing.at &&
	       (r = undoing_next_block(&b->undoing, &block)) > 0)
		r = apply_block(b, fd, &block);
	if (r == 0 && ftruncate(fd, (off_t)wanted->size) < 0)
		return -errno;
	b->work->report->done_bytes += (int64_t)wanted->size;
	return r;
}

static int place(struct rebuilding *b, const struct undo_path *wanted)
{
	struct metadata_entry entry;
	const int r = metadata_parse(wanted->entry, wanted->entry_size, &entry);

	if (r < 0)
		return r;
	frame_write(b->entries, (struct frame){ FRAME_ENTRY, (uint32_t)wanted->entry_size, 0 },
		    wanted->entry);
	if (!S_ISREG(entry.st.st_mode))
		return metadata_create(wanted->entry, wanted->entry_size, b->failure);
	if (!streq(entry.first, entry.path))
		return place_link(entry.first, entry.path);
	return place_contents(b, wanted);
}

static int place_unchanged(struct rebuilding *b, const struct image_entry *entry, const char *first)
{
	_cleanup_(strbuf_clear) struct strbuf data = STRBUF_INIT;

	metadata_encode(entry, first, &data);
	return place(b, &(struct undo_path){ entry->path, data.text, data.size,
					     (uint64_t)entry->st.st_size,
					     block_count(entry->st.st_size) });
}

static int place_all(struct rebuilding *b)
{
	struct image_cursor cursor = { .image = &b->standby };
	const struct image_entry *entry = image_next(&cursor);
	int r = 0;

	while (r == 0 && (entry || b->undoing.at.path)) {
		const int order =
			scan_compare_ends(entry ? entry->path : nullptr, b->undoing.at.path);
		const char *first = order <= 0 ? image_first_name(&b->linked, entry) : nullptr;

		if (order < 0)
			r = place_unchanged(b, entry, first);
		else if (b->undoing.at.entry)
			r = place(b, &b->undoing.at);
		if (order <= 0)
			entry = image_next(&cursor);
		if (r == 0 && order >= 0)
			r = undoing_next_path(&b->undoing);
	}
	return r;
}

int rebuild_run(const struct work *work, struct failure *failure)
{
	_cleanup_(rebuilding_clear) struct rebuilding b = { .work = work,
							    .entries =
								    frame_open_spool(work->state),
							    .unpacker = ZSTD_createDCtx(),
							    .failure = failure };
	int r = b.entries ? undoing_open(&b.undoing, work) : -errno;

	if (!b.unpacker)
		mem_exhausted();
	r = r ?: image_scan(&b.standby, SANDBOX_BASIS, work->state, failure);
	if (r == 0 && chdir(SANDBOX_VOLUME) < 0)
		r = -errno;
	r = r ?: place_all(&b) ?: metadata_set_all(b.entries, nullptr, failure);
	return undo_explain(work, r, failure)
		       ?: work_sync_volume(failure) ?: work_digest_run(work, failure);
}
