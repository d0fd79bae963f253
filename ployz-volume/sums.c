/* Keeps the sums of one side's files between the jobs of a copy, without holding them in memory.
 *
 * The store is one sparse file: the seed, a hash table of summaries by inode, and then the lists.
 * It needs no sync, because agentd forgets its name at a restart. */
#include <endian.h>
#include <fcntl.h>
#include <sodium.h>
#include <sys/file.h>
#include <time.h>

#include "ployz-volume/blocks.h"

#define STORE_NAME "%s.sums"
#define GROUP_SLOTS 64 /* neighbouring inodes get neighbouring slots, and so share pages */
#define GROUPS (1U << 18U)
#define PROBES_MAX 64 /* a file that finds no slot is read whenever its sums are needed */
/* The sums of a tree may take BLOAT_BYTES, plus its size divided by BLOAT_DIVISOR, plus
 * BLOAT_ENTRY_BYTES for each entry. One pass over all files adds 0.3 % of their size. */
#define BLOAT_BYTES ((int64_t)64 << 20)
#define BLOAT_DIVISOR 25
#define BLOAT_ENTRY_BYTES 512
#define TABLE_START ((int64_t)sizeof(uint64_t))
#define LISTS_START (TABLE_START + (int64_t)GROUPS * GROUP_SLOTS * (int64_t)sizeof(struct summary))

static int write_at(int fd, const void *bytes, size_t size, int64_t offset)
{
	const ssize_t written = pwrite(fd, bytes, size, offset);

	if (written < 0)
		return -errno;
	return (size_t)written == size ? 0 : -ENOSPC;
}

/* --- the store */

static int reset(struct sums *sums, uint64_t seed)
{
	sums->seed = seed;
	sums->end = LISTS_START;
	if (ftruncate(sums->fd, 0) < 0)
		return -errno;
	return write_at(sums->fd, &seed, sizeof(seed), 0);
}

/* The lock shows listing_expire() that the store is in use. */
int sums_open(struct sums *sums, int state, const char *listing, bool create)
{
	_cleanup_free_ char *name = listing ? xasprintf(STORE_NAME, listing) : xstrdup(".");
	const int flags = listing ? O_CREAT : O_TMPFILE;
	uint64_t seed = 0;
	struct stat st;

	sums->fd =
		openat(state, name, O_RDWR | O_CLOEXEC | (create ? flags : 0), S_IRUSR | S_IWUSR);
	if (sums->fd < 0)
		return errno == ENOENT && !create ? 0 : -errno;
	if (flock(sums->fd, LOCK_SH) < 0 || fstat(sums->fd, &st) < 0 ||
	    pread(sums->fd, &sums->seed, sizeof(sums->seed), 0) < 0)
		return -errno;
	sums->end = MAX2(st.st_size, LISTS_START);
	sums->state = XXH3_createState();
	if (!sums->state)
		mem_exhausted();
	if (st.st_size)
		return 0;
	crypto_prepare();
	randombytes_buf(&seed, sizeof(seed));
	return reset(sums, seed);
}

int sums_use_seed(struct sums *sums, uint64_t seed)
{
	return sums->seed == seed ? 0 : reset(sums, seed);
}

int sums_forget(int state, const char *listing)
{
	_cleanup_free_ char *name = xasprintf(STORE_NAME, listing);

	return unlinkat(state, name, 0) < 0 && errno != ENOENT ? -errno : 0;
}

bool sums_exist(int state, const char *listing)
{
	_cleanup_free_ char *name = xasprintf(STORE_NAME, listing);

	return faccessat(state, name, F_OK, 0) == 0;
}

bool sums_are_bloated(const struct sums *sums, const struct survey *survey)
{
	struct stat st;

	return fstat(sums->fd, &st) == 0 &&
	       st.st_blocks * S_BLKSIZE > BLOAT_BYTES + survey->disk_bytes / BLOAT_DIVISOR +
						  survey->files * BLOAT_ENTRY_BYTES;
}

void sums_close(struct sums *sums)
{
	closep(&sums->fd);
	XXH3_freeState(sums->state);
}

/* --- summaries */

/* Returns the offset of the inode's slot or of a free one, 0 if there is neither, or a negative
 * errno. */
static int64_t find_slot(const struct sums *sums, uint64_t device, uint64_t inode,
			 struct summary *ret)
{
	const uint64_t key[] = { device, inode / GROUP_SLOTS };
	const uint64_t group = XXH3_64bits(key, sizeof(key));

	for (uint64_t probe = 0; probe < PROBES_MAX; probe++) {
		const uint64_t slot = (group + probe) % GROUPS * GROUP_SLOTS + inode % GROUP_SLOTS;
		const int64_t offset = TABLE_START + (int64_t)(slot * sizeof(*ret));

		*ret = (struct summary){ 0 };
		if (pread(sums->fd, ret, sizeof(*ret), offset) < 0)
			return -errno;
		if (!ret->inode || (ret->device == device && ret->inode == inode))
			return offset;
	}
	*ret = (struct summary){ 0 };
	return 0;
}

int sums_get(const struct sums *sums, uint64_t device, uint64_t inode, struct summary *ret)
{
	const int64_t offset = find_slot(sums, device, inode, ret);

	ret->device = device;
	ret->inode = inode;
	return offset < 0 ? (int)offset : 0;
}

int sums_put(const struct sums *sums, const struct summary *summary)
{
	struct summary old;
	const int64_t offset = find_slot(sums, summary->device, summary->inode, &old);

	if (offset <= 0)
		return (int)offset;
	/* A file system that cannot free the old list only needs more space. */
	if (old.count > SUMS_BUFFERED && old.offset != summary->offset)
		fallocate(sums->fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, old.offset,
			  old.count * (int64_t)sizeof(struct sum));
	return write_at(sums->fd, summary, sizeof(*summary), offset);
}

int sums_refresh(struct sums *sums, const char *path, const struct stat *st, struct summary *ret)
{
	_cleanup_close_ int fd = -1;
	struct sums_writer writer;
	struct stat opened;
	int r = sums_get(sums, st->st_dev, st->st_ino, ret);

	if (r < 0 || (ret->ctime.tv_sec == st->st_ctim.tv_sec &&
		      ret->ctime.tv_nsec == st->st_ctim.tv_nsec && ret->offset))
		return r;
	fd = extent_open(path, O_RDONLY, &opened);
	if (fd < 0)
		return fd;
	sums_write(&writer, sums);
	r = extent_read(&(struct extent){ fd, sums->seed, 0, opened.st_size, sums_add_block,
					  &writer, sums->uncached });
	return r < 0 ? r : sums_finish(&writer, &opened, ret);
}

int sums_exempt(const struct sums *sums, const struct stat *st)
{
	return sums_put(sums, &(struct summary){ .device = st->st_dev,
						 .inode = st->st_ino,
						 .ctime = st->st_ctim,
						 .offset = LISTS_START });
}

/* The kernel takes the times of files from this clock. */
void sums_await_tick(void)
{
	struct timespec tick = { 0 };

	clock_getres(CLOCK_REALTIME_COARSE, &tick);
	tick.tv_nsec *= 2;
	nanosleep(&tick, NULL);
}

/* --- lists */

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

const struct sum *sums_next(struct sums_reader *reader, uint64_t limit)
{
	if (reader->next == reader->held && reader->left)
		fill(reader);
	if (reader->next == reader->held || le64toh(reader->buffer[reader->next].index) >= limit)
		return NULL;
	return &reader->buffer[reader->next++];
}

void sums_write(struct sums_writer *writer, struct sums *sums)
{
	writer->sums = sums;
	writer->count = 0;
	writer->held = 0;
	writer->error = 0;
	XXH3_128bits_reset_withSeed(sums->state, sums->seed);
}

static void flush(struct sums_writer *writer)
{
	struct sums *sums = writer->sums;
	const size_t size = writer->held * sizeof(struct sum);

	XXH3_128bits_update(sums->state, writer->buffer, size);
	if (size && !writer->error)
		writer->error = write_at(sums->fd, writer->buffer, size, sums->end);
	sums->end += (int64_t)size;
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

int sums_finish(struct sums_writer *writer, const struct stat *st, struct summary *summary)
{
	const struct sums *sums = writer->sums;

	flush(writer);
	summary->device = st->st_dev;
	summary->inode = st->st_ino;
	summary->ctime = st->st_ctim;
	summary->digest = hash_from(XXH3_128bits_digest(sums->state));
	summary->count = writer->count;
	summary->offset = sums->end - writer->count * (int64_t)sizeof(struct sum);
	return writer->error < 0 ? writer->error : sums_put(sums, summary);
}
