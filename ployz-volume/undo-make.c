/* Writes the undo file that leads from a standby to the one before it. It only reads both. Their
 * sums show which blocks differ, so that only those are read; a file without sums is read whole. */
#include <endian.h>
#include <fcntl.h>

#include "ployz-volume/undo.h"

static constexpr int PACK_LEVEL = 1;

struct state {
	const char *top;
	struct image image;
	struct image_cursor cursor;
	const struct image_entry *entry; /* nullptr: the end */
	const char *first;		 /* the first name of its inode */
	struct inodes *linked;		 /* each with the address of its first name */
	struct sums sums;		 /* of the refresh that has made it; may be closed */
};
struct making {
	const struct work *work;
	struct state older, newer;
	struct sums computed; /* for the files that have none */
	struct undo_writer writer;
	ZSTD_CCtx *packer;
	const struct spans *blocks; /* those of the current file that differ */
	uint64_t done;		    /* the blocks below it are written */
};

static void state_clear(struct state *state)
{
	image_clear(&state->image);
	inodes_free(state->linked);
	sums_close(&state->sums);
}

static void making_clear(struct making *m)
{
	state_clear(&m->older);
	state_clear(&m->newer);
	sums_close(&m->computed);
	undo_writer_clear(&m->writer);
	ZSTD_freeCCtx(m->packer);
}

static void state_advance(struct state *state)
{
	state->entry = image_next(&state->cursor);
	state->first = state->entry ? image_first_name(&state->linked, state->entry) : nullptr;
}

/* No refresh changes the sums of a standby, so an audit need not wait for their lock. */
static int state_open(struct state *state, const struct work *work, const char *listing,
		      struct failure *failure)
{
	int r = listing ? sums_open(&state->sums, work->state, listing, false) : 0;

	if (state->sums.fd >= 0)
		sums_unlock(&state->sums);
	r = r ?: image_scan(&state->image, state->top, work->state, failure);
	state->cursor = (struct image_cursor){ .image = &state->image };
	if (r == 0)
		state_advance(state);
	return r;
}

static int open_file(const struct state *state)
{
	_cleanup_free_ char *path = xasprintf("%s/%s", state->top, state->entry->path);
	struct stat st;

	return extent_open(path, O_RDONLY, &st);
}

/* --- the blocks that differ */

/* A state without a regular file at the path gets an empty list. */
static int read_sums(struct making *m, const struct state *state, bool has_file,
		     struct sums_reader *ret, struct hash *ret_digest)
{
	const struct stat *st = has_file ? &state->entry->st : nullptr;
	const struct sums *sums = &state->sums;
	struct summary summary = {};
	int r = 0;

	if (st && sums->fd >= 0 && sums->seed == m->computed.seed)
		r = sums_get(sums, st->st_dev, st->st_ino, &summary);
	if (r == 0 && st && st->st_size && !sums_are_current(&summary, st)) {
		_cleanup_free_ char *path = xasprintf("%s/%s", state->top, state->entry->path);

		sums = &m->computed;
		r = sums_refresh(&m->computed, path, st, &summary);
	}
	if (!st || !st->st_size)
		summary = (struct summary){};
	sums_read(ret, sums->fd, summary.offset, summary.count);
	*ret_digest = summary.digest;
	return r;
}

static uint64_t next_index(struct sums_reader *reader)
{
	const struct sum *sum = sums_peek(reader);

	return sum ? le64toh(sum->index) : UINT64_MAX;
}

static int compare_sums(struct making *m, bool has_newer, struct spans *blocks)
{
	const uint64_t end = block_count(m->older.entry->st.st_size);
	struct sums_reader older, newer;
	struct hash older_digest, newer_digest;
	const int r = read_sums(m, &m->older, true, &older, &older_digest)
			      ?: read_sums(m, &m->newer, has_newer, &newer, &newer_digest);

	if (r < 0 || hash_equal(&older_digest, &newer_digest))
		return r;
	for (uint64_t at = 0; (at = MIN2(next_index(&older), next_index(&newer))) < end;) {
		const struct sum *before = sums_next(&older, at + 1);
		const struct sum *after = sums_next(&newer, at + 1);

		if (!before || !after || !hash_equal(&before->hash, &after->hash))
			spans_add(blocks, at, at + 1);
	}
	return older.error ?: newer.error;
}

static int read_layout(const struct state *state, struct layout *ret)
{
	_cleanup_close_ int fd = open_file(state);

	return fd < 0 ? fd : layout_read_shared(fd, (uint64_t)state->entry->st.st_size, ret);
}

/* The standbys in a pool have no sums, but share the blocks that have not changed. Returns false if
 * the two files share too little, so that their addresses say nothing. */
static bool compare_addresses(const struct making *m, struct spans *blocks)
{
	const struct stat *before = &m->older.entry->st, *after = &m->newer.entry->st;
	_cleanup_(layout_clear) struct layout older = {}, newer = {};
	_cleanup_(spans_clear) struct spans bytes = {};
	uint64_t count = 0;

	if (before->st_ino == after->st_ino && time_equal(before->st_ctim, after->st_ctim))
		return true;
	if (read_layout(&m->older, &older) < 0 || read_layout(&m->newer, &newer) < 0)
		return false;
	changes_moved(&newer, &older, &bytes);
	*blocks = changes_blocks(&bytes, older.size, BLOCK_BYTES);
	for (size_t i = 0; i < blocks->count; i++)
		count += blocks->items[i].end - blocks->items[i].start;
	if (count <= block_count(before->st_blocks * S_BLKSIZE) / 2)
		return true;
	spans_clear(blocks);
	return false;
}

/* --- writing */

/* A reading leaves out the blocks of zeros. */
static int write_zeros(struct making *m, uint64_t limit)
{
	const struct span *span = nullptr;
	int r = 0;

	while (r == 0 && (span = spans_from(m->blocks, m->done)) &&
	       (m->done = MAX2(m->done, span->start)) < limit)
		r = undo_write_block(&m->writer, &(struct undo_block){ .index = m->done++ });
	return r;
}

static int write_block(const struct block *block, void *userdata)
{
	struct making *m = userdata;
	char padded[BLOCK_BYTES] = {}, packed[BLOCK_BYTES - 1];
	struct undo_block stored = { block->index, packed, 0 };
	const int r = write_zeros(m, block->index);

	memcpy(padded, block->bytes, block->size);
	stored.size = ZSTD_compressCCtx(m->packer, packed, sizeof(packed), padded, sizeof(padded),
					PACK_LEVEL);
	if (ZSTD_isError(stored.size))
		stored = (struct undo_block){ block->index, padded, sizeof(padded) };
	m->done = block->index + 1;
	return r ?: undo_write_block(&m->writer, &stored);
}

static int write_blocks(struct making *m, const struct spans *blocks)
{
	_cleanup_close_ int fd = open_file(&m->older);
	const struct extent extent = {
		.fd = fd, .end = m->older.entry->st.st_size, .fn = write_block, .userdata = m
	};

	m->blocks = blocks;
	m->done = 0;
	return fd < 0 ? fd : reading_run(&extent, blocks, nullptr) ?: write_zeros(m, UINT64_MAX);
}

static bool has_same_entry(const struct making *m, const struct strbuf *older)
{
	_cleanup_(strbuf_clear) struct strbuf newer = STRBUF_INIT;
	const struct stat *st = &m->older.entry->st;

	metadata_encode(m->newer.entry, m->newer.first, &newer);
	return newer.size == older->size && memcmp(newer.text, older->text, newer.size) == 0 &&
	       (!S_ISREG(st->st_mode) || st->st_size == m->newer.entry->st.st_size);
}

/* `in_both`: the newer state has this path too. */
static int write_entry(struct making *m, bool in_both)
{
	const struct stat *st = &m->older.entry->st;
	const bool is_file = S_ISREG(st->st_mode);
	const bool both_files = is_file && in_both && S_ISREG(m->newer.entry->st.st_mode);
	_cleanup_(strbuf_clear) struct strbuf entry = STRBUF_INIT;
	_cleanup_(spans_clear) struct spans blocks = {};
	int r = 0;

	metadata_encode(m->older.entry, m->older.first, &entry);
	if (is_file && !(both_files && m->work->job->pooled && compare_addresses(m, &blocks)))
		r = compare_sums(m, both_files, &blocks);
	if (r < 0 || (in_both && !blocks.count && has_same_entry(m, &entry)))
		return r;
	r = undo_write_path(
		&m->writer,
		&(struct undo_path){ .entry = entry.text,
				     .entry_size = entry.size,
				     .size = is_file ? (uint64_t)st->st_size : 0,
				     .kept = both_files ? block_count(st->st_size) : 0 });
	return r < 0 || !blocks.count ? r : write_blocks(m, &blocks);
}

static int write_next(struct making *m)
{
	const int order = scan_compare_ends(m->older.entry ? m->older.entry->path : nullptr,
					    m->newer.entry ? m->newer.entry->path : nullptr);
	const int r = order > 0
			      ? undo_write_path(&m->writer,
						&(struct undo_path){ .path = m->newer.entry->path })
			      : write_entry(m, order == 0);

	if (order <= 0)
		state_advance(&m->older);
	if (order >= 0)
		state_advance(&m->newer);
	return r;
}

int undo_make(const struct work *work, struct failure *failure)
{
	_cleanup_(making_clear) struct making m = {
		.work = work,
		.older = { .top = SANDBOX_VOLUME, .sums = SUMS_INIT },
		.newer = { .top = SANDBOX_SOURCE, .sums = SUMS_INIT },
		.computed = SUMS_INIT,
		.writer = UNDO_WRITER_INIT,
		.packer = ZSTD_createCCtx(),
	};
	int r = state_open(&m.older, work, work->job->listing, failure)
			?: state_open(&m.newer, work, work->job->source_listing, failure)
			?: sums_open(&m.computed, work->state, nullptr, true);

	if (!m.packer)
		mem_exhausted();
	m.computed.uncached = true;
	if (r == 0 && m.newer.sums.fd >= 0)
		r = sums_use_seed(&m.computed, m.newer.sums.seed);
	r = r ?: undo_create(&m.writer, work);
	while (r == 0 && (m.older.entry || m.newer.entry))
		r = write_next(&m);
	r = r ?: undo_finish(&m.writer);
	undo_explain(work, r, failure);
	if (r == -EFBIG || r == -ENOSPC || r == -EDQUOT)
		snprintf(work->report->damaged, sizeof(work->report->damaged), "%s",
			 work->job->output);
	return r;
}
