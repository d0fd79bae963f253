/* Reads and replaces the list of sums of one file. */
#include <endian.h>
#include <fcntl.h>

#include "ployz-volume/blocks.h"

#define DIFFERENCES_MAX 65536
#define GROWTH_DIVISOR 4 /* a list has room to grow by this part */
#define SUM_BYTES ((int64_t)sizeof(struct sum))

/* --- reading */

void sums_read(struct sums_reader *reader, int fd, int64_t offset, int64_t count)
{
	reader->fd = fd;
	reader->offset = offset;
	reader->left = count;
	reader->next = reader->held = 0;
	reader->error = 0;
}

static void fill(struct sums_reader *reader)
{
	const size_t count = (size_t)MIN2(reader->left, (int64_t)SUMS_BUFFERED);
	const size_t size = count * sizeof(struct sum);
	const ssize_t got = pread(reader->fd, reader->buffer, size, reader->offset);

	if (got != (ssize_t)size) {
		reader->error = got < 0 ? -errno : -EIO;
		reader->left = 0;
		return;
	}
	reader->offset += got;
	reader->left -= (int64_t)count;
	reader->next = 0;
	reader->held = count;
}

const struct sum *sums_peek(struct sums_reader *reader)
{
	if (reader->next == reader->held && reader->left)
		fill(reader);
	return reader->next == reader->held ? NULL : &reader->buffer[reader->next];
}

const struct sum *sums_next(struct sums_reader *reader, uint64_t limit)
{
	const struct sum *sum = sums_peek(reader);

	if (!sum || le64toh(sum->index) >= limit)
		return NULL;
	reader->next++;
	return sum;
}

void sums_seek(struct sums_reader *reader, uint64_t index)
{
	for (int64_t range = reader->left; range > 0;) {
		const int64_t half = range / 2;
		struct sum sum = { .index = UINT64_MAX };

		if (pread(reader->fd, &sum, sizeof(sum), reader->offset + half * SUM_BYTES) < 0)
			reader->error = -errno;
		if (le64toh(sum.index) >= index) {
			range = half;
			continue;
		}
		reader->offset += (half + 1) * SUM_BYTES;
		reader->left -= half + 1;
		range -= half + 1;
	}
}

/* --- writing */

void sums_writer_clear(struct sums_writer *writer)
{
	spans_clear(&writer->positions);
	free(steal(writer->differences));
	writer->n_differences = 0;
}

void sums_write(struct sums_writer *writer, struct sums *sums, const struct summary *old)
{
	sums_writer_clear(writer);
	writer->sums = sums;
	writer->in_place = old->room > 0;
	writer->offset = writer->in_place ? old->offset : sums->end;
	writer->room = old->room;
	writer->old_count = old->count;
	writer->count = 0;
	writer->held = 0;
	writer->error = 0;
	XXH3_128bits_reset_withSeed(sums->state, sums->seed);
}

static void put(struct sums_writer *writer, const struct sum *sums, int64_t position, int64_t count)
{
	if (!writer->error)
		writer->error = place_bytes(writer->sums->fd, (const char *)sums,
					    (size_t)(count * SUM_BYTES),
					    writer->offset + position * SUM_BYTES);
}

static void put_differences(struct sums_writer *writer)
{
	const struct sum *next = writer->differences;

	for (size_t i = 0; i < writer->positions.count; i++) {
		const struct span span = writer->positions.items[i];

		put(writer, next, (int64_t)span.start, (int64_t)(span.end - span.start));
		next += span.end - span.start;
	}
	sums_writer_clear(writer);
}

/* Continues at the end of the store, with the `count` sums that the list has so far. */
static void move_to_end(struct sums_writer *writer, int64_t count)
{
	struct sums_reader old;

	sums_read(&old, writer->sums->fd, writer->offset, MIN2(count, writer->old_count));
	writer->offset = writer->sums->end;
	writer->in_place = false;
	for (int64_t position = 0; old.left; position += (int64_t)old.held) {
		fill(&old);
		put(writer, old.buffer, position, old.error ? 0 : (int64_t)old.held);
	}
	writer->error = writer->error ?: old.error;
	put_differences(writer);
}

static void keep_differences(struct sums_writer *writer, int64_t position)
{
	const int64_t shared = MIN2(MAX2(writer->old_count - position, 0), (int64_t)writer->held);
	struct sums_reader old;

	sums_read(&old, writer->sums->fd, writer->offset + position * SUM_BYTES, shared);
	fill(&old);
	for (size_t i = 0; i < writer->held; i++) {
		if (i < old.held &&
		    memcmp(&old.buffer[i], &writer->buffer[i], sizeof(struct sum)) == 0)
			continue;
		spans_add(&writer->positions, (uint64_t)position + i, (uint64_t)position + i + 1);
		*array_add(writer->differences, writer->n_differences) = writer->buffer[i];
	}
}

static void flush(struct sums_writer *writer)
{
	const int64_t position = writer->count - (int64_t)writer->held;

	XXH3_128bits_update(writer->sums->state, writer->buffer, writer->held * sizeof(struct sum));
	if (writer->in_place &&
	    (writer->count > writer->room || writer->n_differences > DIFFERENCES_MAX))
		move_to_end(writer, position);
	if (writer->in_place)
		keep_differences(writer, position);
	else
		put(writer, writer->buffer, position, (int64_t)writer->held);
	writer->held = 0;
}

void sums_add(struct sums_writer *writer, const struct sum *sum)
{
	writer->buffer[writer->held++] = *sum;
	writer->count++;
	if (writer->held == SUMS_BUFFERED)
		flush(writer);
}

int sums_add_block(const struct block *block, void *writer)
{
	sums_add(writer, &(struct sum){ htole64(block->index), block->hash });
	return ((const struct sums_writer *)writer)->error;
}

/* While the differences are written, the file has no sums, in case the job is killed. */
int sums_finish(struct sums_writer *writer, const struct stat *st, struct summary *summary)
{
	struct sums *sums = writer->sums;
	int64_t reserved = 0;

	flush(writer);
	if (writer->n_differences && !writer->error)
		writer->error = sums_withdraw(sums, st);
	put_differences(writer);
	if (!writer->in_place) {
		writer->room = writer->count + writer->count / GROWTH_DIVISOR;
		if (writer->room > writer->count)
			reserved = sums_reserve(sums, writer->room * SUM_BYTES);
		else
			sums->end += writer->count * SUM_BYTES;
	}
	summary->device = st->st_dev;
	summary->inode = st->st_ino;
	summary->ctime = st->st_ctim;
	summary->digest = hash_from(XXH3_128bits_digest(sums->state));
	summary->offset = writer->offset;
	summary->count = writer->count;
	summary->room = writer->room;
	summary->mark_usec = 0;
	return writer->error ?: reserved < 0 ? (int)reserved : sums_put(sums, summary);
}

int sums_refresh(struct sums *sums, const char *path, const struct stat *st, struct summary *ret)
{
	_cleanup_(sums_writer_clear) struct sums_writer writer = {};
	_cleanup_close_ int fd = -1;
	struct extent extent;
	struct stat opened;
	int r = sums_get(sums, st->st_dev, st->st_ino, ret);

	if (r < 0 || (sums_are_current(ret, st) && !sums->distrusted))
		return r;
	fd = extent_open(path, O_RDONLY, &opened);
	r = fd < 0 ? fd : sums_get(sums, opened.st_dev, opened.st_ino, ret);
	if (r < 0)
		return r;
	sums_write(&writer, sums, ret);
	extent = (struct extent){ .fd = fd,
				  .seed = sums->seed,
				  .end = opened.st_size,
				  .fn = sums_add_block,
				  .userdata = &writer,
				  .uncached = sums->uncached };
	r = sums->throttle
		    ? reading_run(&extent,
				  &(struct spans){ &(struct span){ 0, block_count(opened.st_size) },
						   1 },
				  sums->throttle)
		    : extent_read(&extent);
	return r < 0 ? r : sums_finish(&writer, &opened, ret);
}
