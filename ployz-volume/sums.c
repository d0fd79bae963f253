/* Keeps the sums of one side's files between the jobs of a copy, without holding them in memory.
 *
 * The store is one sparse file: the seed, a hash table of summaries by inode, and then the lists
 * and layouts. It needs no sync, because agentd forgets its name at a restart. */
#include <endian.h>
#include <fcntl.h>
#include <sodium.h>
#include <sys/file.h>
#include <time.h>

#include "ployz-volume/blocks.h"

#define STORE_NAME "%s.blocks"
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

/* --- the store */

static int reset(struct sums *sums, uint64_t seed)
{
	sums->seed = seed;
	sums->end = LISTS_START;
	if (ftruncate(sums->fd, 0) < 0)
		return -errno;
	return place_bytes(sums->fd, (const char *)&seed, sizeof(seed), 0);
}

static int set_lock(const struct sums *sums, short type)
{
	return fcntl(sums->fd, F_OFD_SETLKW, &(struct flock){ .l_type = type });
}

int sums_lock(const struct sums *sums)
{
	uint64_t seed = 0;
	struct stat st;

	if (set_lock(sums, F_WRLCK) < 0 || fstat(sums->fd, &st) < 0 ||
	    pread(sums->fd, &seed, sizeof(seed), 0) < 0)
		return -errno;
	return st.st_nlink && seed == sums->seed ? 0 : -ESTALE;
}

void sums_unlock(const struct sums *sums)
{
	set_lock(sums, F_UNLCK);
}

/* The flock() shows listing_expire() that the store is in use. */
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
	if (flock(sums->fd, LOCK_SH) < 0 || set_lock(sums, F_WRLCK) < 0 ||
	    fstat(sums->fd, &st) < 0 || pread(sums->fd, &sums->seed, sizeof(sums->seed), 0) < 0)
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

static int put(const struct sums *sums, const struct summary *summary, bool keeps_list)
{
	struct summary old;
	const int64_t offset = find_slot(sums, summary->device, summary->inode, &old);

	if (offset <= 0)
		return (int)offset;
	/* A file system that cannot free the old list only needs more space. */
	if (old.count > SUMS_BUFFERED && old.offset != summary->offset && !keeps_list)
		fallocate(sums->fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, old.offset,
			  old.count * (int64_t)sizeof(struct sum));
	return place_bytes(sums->fd, (const char *)summary, sizeof(*summary), offset);
}

int sums_put(const struct sums *sums, const struct summary *summary)
{
	return put(sums, summary, false);
}

int sums_withdraw(const struct sums *sums, const struct stat *st)
{
	return put(sums, &(struct summary){ .device = st->st_dev, .inode = st->st_ino }, true);
}

bool sums_are_current(const struct summary *summary, const struct stat *st)
{
	return summary->offset && time_equal(summary->ctime, st->st_ctim);
}

int sums_get_layout(const struct sums *sums, const struct summary *summary, struct layout *ret)
{
	const size_t size = summary->layout_count * sizeof(*ret->items);
	ssize_t got = 0;

	*ret = (struct layout){ xmalloc(size + 1), summary->layout_count, summary->size,
				summary->mark_usec };
	got = pread(sums->fd, ret->items, size, summary->layout_offset);
	if (got < 0)
		return -errno;
	return (size_t)got == size ? 0 : -EIO;
}

int64_t sums_reserve(struct sums *sums, int64_t size)
{
	if (ftruncate(sums->fd, sums->end + size) < 0)
		return -errno;
	sums->end += size;
	return sums->end - size;
}

/* The stored summary has no mark, so nothing reads its layout meanwhile. */
int sums_put_layout(struct sums *sums, struct summary *summary, const struct layout *layout)
{
	const size_t count = layout->mark_usec ? layout->count : 0;

	if (count > summary->layout_room) {
		summary->layout_room = (uint32_t)(2 * count);
		summary->layout_offset = sums_reserve(
			sums, (int64_t)(summary->layout_room * sizeof(*layout->items)));
	}
	if (summary->layout_offset < 0)
		return (int)summary->layout_offset;
	summary->layout_count = (uint32_t)count;
	summary->size = layout->size;
	summary->mark_usec = layout->mark_usec;
	return place_bytes(sums->fd, (const char *)layout->items, count * sizeof(*layout->items),
			   summary->layout_offset)
		       ?: sums_put(sums, summary);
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
