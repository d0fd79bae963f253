/* The contents of files: their sums, and the exchange that sends the blocks which differ.
 *
 * Each side keeps the sums of its own files. A block of zeros has no sum, so holes are never read,
 * and the sums do not depend on where a file has holes. ployz-wire(7) describes the exchange. */
#ifndef PLOYZ_VOLUME_BLOCKS_H
#define PLOYZ_VOLUME_BLOCKS_H

#include <xxhash.h>

#include "ployz-volume/ployz-volume.h"

#define BLOCK_BYTES 8192		     /* a page of most databases */
#define RUN_BYTES ((size_t)32 * BLOCK_BYTES) /* read or sent at once; fits a processor's cache */
#define SUMS_BUFFERED 512

/* --- cache.c */

#define CACHE_WINDOW_BYTES ((int64_t)16 << 20) /* at least what the kernel reads ahead */
#define CACHE_PAGE_MIN 4096
/* The pages that were cached before the reading of a file has reached them. */
struct cache_trail {
	int fd;
	struct stat st;
	int64_t window; /* that is being read; -1: none */
	unsigned char cached[2][CACHE_WINDOW_BYTES / CACHE_PAGE_MIN]; /* it, and the next one */
};
/* If `fd` is -1, the other functions do nothing. */
void cache_begin(struct cache_trail *trail, int fd);
/* Is called before each read; the offsets increase. */
void cache_advance(struct cache_trail *trail, int64_t offset);
void cache_end(const struct cache_trail *trail);

/* --- extent.c */

struct hash {
	unsigned char bytes[sizeof(XXH128_canonical_t)];
};
static inline bool hash_equal(const struct hash *a, const struct hash *b)
{
	return memcmp(a, b, sizeof(*a)) == 0;
}
struct hash hash_from(XXH128_hash_t number);
struct hash hash_block(const char *bytes, size_t size, uint64_t seed);
static inline uint64_t block_count(int64_t size)
{
	return ((uint64_t)size + BLOCK_BYTES - 1) / BLOCK_BYTES;
}

struct block {
	uint64_t index;
	struct hash hash;
	const char *bytes;
	size_t size; /* less than BLOCK_BYTES only at the end of the file */
};
/* Returns 0, or a negative errno that ends the reading. */
typedef int (*block_fn)(const struct block *block, void *userdata);
struct extent {
	int fd;
	uint64_t seed;
	int64_t start, end; /* bytes; `start` is a multiple of BLOCK_BYTES */
	block_fn fn;
	void *userdata;
	bool uncached;		     /* the reading leaves no further pages in the cache */
	const struct layout *layout; /* its holes count as zeros; may be NULL */
};
/* Reads the range once, and calls `fn` for each block that is not all zeros. What lies beyond the
 * end of the file counts as zeros. Returns 0 or a negative errno. */
int extent_read(const struct extent *extent);
/* The same without a search for holes. */
int extent_read_data(const struct extent *extent);
/* Moves *start to the next block with data, and sets *ret_end to the end of the blocks with data
 * that follow it. Neither exceeds the end of the extent. */
int extent_find_data(const struct extent *extent, int64_t *start, int64_t *ret_end);
/* Opens a regular file without following a link, and sets *ret_st. Returns the descriptor, -ENOENT
 * if the path is anything else, or another negative errno. */
int extent_open(const char *path, int flags, struct stat *ret_st);
int extent_open_at(int parent, const char *name, int flags, struct stat *ret_st);

/* --- reading.c */

/* Like extent_read(), for these blocks of the file. `throttle` may be NULL. */
int reading_run(const struct extent *extent, const struct spans *blocks, struct throttle *throttle);

/* --- sums.c; its int functions return 0 or a negative errno */

/* The hash of one block, as stored and as sent. */
struct sum {
	uint64_t index; /* little-endian */
	struct hash hash;
};
/* What one side knows of a regular file. */
struct summary {
	uint64_t device, inode;
	struct timespec ctime; /* at which the sums were true; zero: they are not */
	struct hash digest;    /* of the list of sums */
	struct hash expected;  /* the digest of what the sender has sent */
	int64_t offset, count; /* of the list in the store */
	int64_t room;	       /* sums that fit there */
	/* For a tracked sender, the struct layout at which they were true; see there. */
	uint64_t mark_usec, size;
	int64_t layout_offset;
	uint32_t layout_count, layout_room;
};
struct sums {
	int fd; /* -1: there is no store */
	uint64_t seed;
	int64_t end; /* where the next list is written */
	XXH3_state_t *state;
	/* The caller sets the remaining fields. */
	bool uncached;		   /* as in struct extent */
	struct throttle *throttle; /* for reading a file; may be NULL */
	bool distrusted;	   /* a file is read whatever its ctime */
};
#define SUMS_INIT { .fd = -1 }
/* Opens the store of a listing, or a temporary one if `listing` is NULL. A new one gets a random
 * seed. Without `create`, a missing store leaves sums->fd at -1. It waits for the lock. */
int sums_open(struct sums *sums, int state, const char *listing, bool create);
/* Returns -ESTALE if the store has been removed or emptied since it was opened. */
[[nodiscard]] int sums_lock(const struct sums *sums);
void sums_unlock(const struct sums *sums);
/* Empties the store unless it has this seed. */
int sums_use_seed(struct sums *sums, uint64_t seed);
int sums_forget(int state, const char *listing);
bool sums_exist(int state, const char *listing);
/* Whether outdated lists take much more space than the current ones of such a tree. */
bool sums_are_bloated(const struct sums *sums, const struct survey *survey);
void sums_close(struct sums *sums);
/* Finds the summary of an inode, which may be outdated. An unknown inode gets an empty one. */
int sums_get(const struct sums *sums, uint64_t device, uint64_t inode, struct summary *ret);
[[nodiscard]] int sums_put(const struct sums *sums, const struct summary *summary);
/* Empties the summary of a file, but leaves its list in the store. */
[[nodiscard]] int sums_withdraw(const struct sums *sums, const struct stat *st);
bool sums_are_current(const struct summary *summary, const struct stat *st);
int sums_get_layout(const struct sums *sums, const struct summary *summary, struct layout *ret);
/* Stores the summary with this layout, whose mark may be 0. */
[[nodiscard]] int sums_put_layout(struct sums *sums, struct summary *summary,
				  const struct layout *layout);
/* Returns the offset of so many new bytes at the end of the store, or a negative errno. */
int64_t sums_reserve(struct sums *sums, int64_t size);
/* Stores an empty list for a file that need not be read while it stays as it is. */
[[nodiscard]] int sums_exempt(const struct sums *sums, const struct stat *st);
/* Returns when a change of a file can no longer get the ctime of an earlier one. */
void sums_await_tick(void);

/* --- sums-list.c; its int functions return 0 or a negative errno */

/* Returns the summary of a regular file, which is read unless its ctime is that of the summary. */
int sums_refresh(struct sums *sums, const char *path, const struct stat *st, struct summary *ret);

/* Reads a list in order. */
struct sums_reader {
	int fd;
	int64_t offset, left;
	size_t next, held;
	int error; /* a negative errno that has ended the list, or 0 */
	struct sum buffer[SUMS_BUFFERED];
};
void sums_read(struct sums_reader *reader, int fd, int64_t offset, int64_t count);
/* Returns the next sum (borrowed) if its index is below `limit`, and otherwise NULL. */
const struct sum *sums_next(struct sums_reader *reader, uint64_t limit);
/* Returns the next sum without taking it, or NULL at the end. */
const struct sum *sums_peek(struct sums_reader *reader);
/* Skips the sums below an index, before the first is taken. */
void sums_seek(struct sums_reader *reader, uint64_t index);

/* Replaces a list. While it differs little from the old one, only the differences are kept, and are
 * written over that one at the end. Otherwise it is appended to the store. The old list can be read
 * until the end in both cases. Only one list is written at a time. */
struct sums_writer {
	struct sums *sums;
	int64_t offset, room, old_count; /* of the list that is written */
	bool in_place;
	struct spans positions; /* of the differences */
	struct sum *differences;
	size_t n_differences;
	int64_t count;
	size_t held;
	int error;
	struct sum buffer[SUMS_BUFFERED];
};
void sums_write(struct sums_writer *writer, struct sums *sums, const struct summary *old);
void sums_add(struct sums_writer *writer, const struct sum *sum);
/* A block_fn; `writer` is a struct sums_writer. */
int sums_add_block(const struct block *block, void *writer);
/* Makes the list that of `summary`, with the inode and ctime of `st`, and stores the summary. */
int sums_finish(struct sums_writer *writer, const struct stat *st, struct summary *summary);
void sums_writer_clear(struct sums_writer *writer);

/* --- patch.c; its int functions return 0 or a negative errno */

/* The sums of the file that is being sent. */
struct patch {
	struct sums_reader theirs, before;
	struct sums_writer ours;
	const struct spans *blocks;   /* those that are read */
	const struct spans *suspects; /* as in struct delta */
	struct spans differing;	      /* the suspects that have changed */
	uint64_t done;		      /* the blocks below it are */
	block_fn send;		      /* a block without bytes has become zeros */
	void *userdata;
};
/* Adds the blocks below `end` whose old sums the receiver does not have. */
int patch_find_unequal(const struct patch *patch, uint64_t end, struct spans *blocks);
/* A block_fn; `userdata` is the struct patch. */
int patch_add_block(const struct block *block, void *userdata);
/* Finishes the blocks below `limit`. */
int patch_advance(struct patch *patch, uint64_t limit);

/* --- frames.c; its int functions return 0 or a negative errno */

/* Precedes the first frame. */
#define BLOCKS_MARK UINT16_MAX

enum frame_kind {
	FRAME_HELLO = 1, /* number: the seed */
	FRAME_FINAL,	 /* the same, for the final pass */
	FRAME_END,	 /* of a turn */
	FRAME_FAILED,	 /* from the receiver; number: an errno */
	/* Requests. */
	FRAME_FILE, /* number: the size; the data is the sender's last digest, and the path */
	FRAME_LINK, /* an earlier path, a zero byte, and another name of that file */
	/* Answers to FRAME_FILE. */
	FRAME_ABSENT,
	FRAME_SAME,
	FRAME_SUMS, /* number: how many struct sum follow the frame */
	/* The contents for each FRAME_FILE: either FRAME_SKIP, or a start, changes and FRAME_DONE.
	 */
	FRAME_SKIP,
	FRAME_CREATE, /* number: the size */
	FRAME_PATCH,  /* the same, for a file that keeps its other blocks */
	FRAME_DATA,   /* number: the index of the first block */
	FRAME_PACKED, /* the same, compressed with zstd */
	FRAME_ZEROS,  /* the same; the data is the number of blocks in 8 bytes */
	FRAME_DONE,   /* a struct file_end */
	/* Replaces FRAME_HELLO if the requests are only the changes since an earlier refresh. */
	FRAME_CONTINUE,
	FRAME_INSTANT, /* replaces FRAME_FINAL if a FRAME_ENTRY has each entry, and no rsync follows
			*/
	FRAME_ENTRY,   /* follows the contents; see metadata.c */
};
/* The numbers of these structs are little-endian on the wire. */
struct frame {
	uint32_t kind; /* enum frame_kind */
	uint32_t size; /* of the data that follows */
	uint64_t number;
};
struct file_end {
	uint64_t seconds, nanoseconds; /* of the mtime */
	struct hash digest;
};
/* `data` has frame.size bytes. Errors are detected when the file is flushed. */
void frame_write(FILE *file, struct frame frame, const void *data);
/* Reads a frame and its data, followed by a zero byte. `data` has room for RUN_BYTES + 1 bytes. */
int frame_read(FILE *file, struct frame *ret, char *data);
/* Copies bytes from one file to the other. */
int frame_copy(FILE *from, FILE *to, uint64_t size);
int frame_flush(FILE *file);
/* Returns a buffered file for the stream, or a temporary one in `state`; or NULL with errno set. */
FILE *frame_open_stream(int stream, const char *mode);
FILE *frame_open_spool(int state);

/* --- place.c: writes files below the working directory, the receiver's volume. Whatever has the
 * path, or is in the place of one of its directories, is removed. They return a negative errno on
 * failure. */

/* rsync damages an ACL that it sets while a directory becomes sticky, but not when it ceases to be.
 */
#define PLACE_DIRECTORY_MODE (S_IRWXU | S_ISVTX)

/* Returns the descriptor of a new, empty file. */
int place_file(const char *path);
/* Copies at most `size` bytes of the file in SANDBOX_BASIS. Returns -ENOENT if that has none. */
int place_from_basis(const char *path, int64_t size);
/* Does nothing unless `first` is a regular file. */
int place_link(const char *first, const char *path);
/* Creates anything but a regular file, or links it to `first` if that is another path. A directory
 * that exists stays. */
int place_node(const char *path, const char *first, const struct stat *st, const char *target);
int place_bytes(int fd, const char *bytes, size_t size, int64_t offset);
int place_zeros(int fd, int64_t offset, int64_t size);

/* --- partial.c */

int partial_swap(const struct work *work, struct failure *failure);
/* Leaves in SANDBOX_VOLUME only the files that a FRAME_FILE of `requests` names, and their
 * directories. The requests are in the order of a scan. */
int partial_prune(FILE *requests, struct failure *failure);

/* --- blocks-send.c and blocks-receive.c */

struct source;
struct capture_state;
/* Sends the contents of the changed files, and writes the paths that rsync must then send. With a
 * `capture`, it sends that instant whole, and returns 1 if it has had to read a file instead. */
int blocks_send(struct source *source, const struct changes *changes,
		const struct capture_state *capture, struct failure *failure);

struct reception;
/* Receives the contents. *ret is set in any case. */
int blocks_receive(const struct work *work, struct reception **ret, struct failure *failure);
/* Reads the files that rsync has changed since, so that the final pass need not. */
int blocks_settle(struct reception *reception, struct failure *failure);
bool reception_is_final(const struct reception *reception);
bool reception_needs_rsync(const struct reception *reception);
void reception_free(struct reception *reception);
DEFINE_CLEANUP(struct reception, reception_free);

#endif
