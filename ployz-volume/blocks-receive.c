/* Receives the contents of files. The receiver's sums come only from reading its own files: a patch
 * reads back what it has written, and any other change of a file shows in its ctime. */
#include <endian.h>
#include <fcntl.h>
#include <sys/socket.h>
#include <zstd.h>

#include "ployz-volume/capture.h"

#define WRITE_BEHIND_BYTES ((int64_t)4 << 20)

struct reception {
	const struct work *work;
	struct sums sums;
	FILE *in, *out;
	FILE *requests;
	struct inodes *claimed; /* the files with several names that have been requested */
	int64_t n_claimed;
	ZSTD_DCtx *unpacker;
	bool final;
	bool instant;
	bool continued; /* the files that are not requested are current */
	bool stream_failed;

	/* The current file. */
	const char *path; /* in `request`; NULL: there is none */
	int fd;
	int64_t size;
	bool patch;
	uint64_t next_index; /* the blocks below it are done */
	struct sums_reader before;
	struct sums_writer after;
	int64_t written_back; /* the writeback of the bytes below it has begun */
	char request[RUN_BYTES + 1], data[RUN_BYTES + 1], unpacked[RUN_BYTES];
};

void reception_free(struct reception *reception)
{
	if (!reception)
		return;
	sums_close(&reception->sums);
	sums_writer_clear(&reception->after);
	fclosep(&reception->in);
	fclosep(&reception->out);
	fclosep(&reception->requests);
	inodes_free(reception->claimed);
	ZSTD_freeDCtx(reception->unpacker);
	free(reception);
}

static int stream_result(struct reception *rx, int r)
{
	rx->stream_failed |= r < 0;
	return r;
}

static int next_frame(struct reception *rx, struct frame *ret)
{
	return stream_result(rx, frame_read(rx->in, ret, rx->data));
}

/* --- requests */

static int store_requests(struct reception *rx)
{
	struct frame frame = { 0 };
	int r = 0;

	while ((r = next_frame(rx, &frame)) == 0 && frame.kind != FRAME_END) {
		const bool valid = frame.kind == FRAME_FILE ? frame.size > sizeof(struct hash)
							    : strlen(rx->data) < frame.size;

		if (!valid || (frame.kind != FRAME_FILE && frame.kind != FRAME_LINK))
			return stream_result(rx, -EPROTO);
		frame_write(rx->requests, frame, rx->data);
	}
	frame_write(rx->requests, (struct frame){ .kind = FRAME_END }, NULL);
	return r < 0 ? r : frame_flush(rx->requests);
}

/* Calls `on_file` or `on_link`, which may be NULL, with rx->path set for each request. */
static int each_request(struct reception *rx, int (*on_file)(struct reception *rx),
			int (*on_link)(struct reception *rx))
{
	struct frame frame = { 0 };
	int r = spool_rewind(rx->requests);

	if (r < 0)
		return r;
	while ((r = frame_read(rx->requests, &frame, rx->request)) == 0 &&
	       frame.kind != FRAME_END) {
		const bool file = frame.kind == FRAME_FILE;

		rx->path = rx->request + (file ? sizeof(struct hash) : strlen(rx->request) + 1);
		rx->size = (int64_t)MIN2(frame.number, (uint64_t)INT64_MAX);
		if (file)
			r = on_file(rx);
		else if (on_link)
			r = on_link(rx);
		if (r < 0)
			return r;
	}
	rx->path = NULL;
	return r;
}

/* --- answers */

/* rsync may have linked two files that were one for a moment. A patch must not change both. */
static bool is_claimed(struct reception *rx, const struct stat *st)
{
	rx->n_claimed++;
	return st->st_nlink > 1 &&
	       inodes_add(&rx->claimed, st->st_dev, st->st_ino, rx->n_claimed) != rx->n_claimed;
}

/* Sets *ret_st. Returns 0, -ENOENT if the file must be sent whole, or another negative errno. */
static int find_file(struct reception *rx, struct stat *ret_st)
{
	int r = 0;

	if (lstat(rx->path, ret_st) == 0 && S_ISREG(ret_st->st_mode))
		return is_claimed(rx, ret_st) ? -ENOENT : 0;
	if (!rx->work->job->source)
		return -ENOENT;
	r = place_from_basis(rx->path, rx->size);
	return r == 0 && lstat(rx->path, ret_st) < 0 ? -errno : r;
}

static int answer(struct reception *rx)
{
	struct summary summary = { 0 };
	struct hash theirs;
	struct stat st;
	int r = find_file(rx, &st);

	if (r == 0)
		r = sums_refresh(&rx->sums, rx->path, &st, &summary);
	/* Replaces a file that cannot be read, so that a damaged standby fails no refresh. */
	if (r == -EIO)
		r = -ENOENT;
	memcpy(&theirs, rx->request, sizeof(theirs));
	if (r == -ENOENT || (r == 0 && hash_equal(&summary.digest, &theirs))) {
		frame_write(rx->out, (struct frame){ .kind = r ? FRAME_ABSENT : FRAME_SAME }, NULL);
		return 0;
	}
	if (r < 0)
		return r;
	frame_write(rx->out, (struct frame){ FRAME_SUMS, 0, (uint64_t)summary.count }, NULL);
	sums_read(&rx->before, rx->sums.fd, summary.offset, summary.count);
	for (const struct sum *sum = NULL; (sum = sums_next(&rx->before, UINT64_MAX));)
		fwrite(sum, sizeof(*sum), 1, rx->out);
	return rx->before.error;
}

static int end_turn(struct reception *rx)
{
	frame_write(rx->out, (struct frame){ .kind = FRAME_END }, NULL);
	return stream_result(rx, frame_flush(rx->out));
}

/* --- contents */

static void keep_sums(struct reception *rx, uint64_t limit)
{
	for (const struct sum *sum = NULL; (sum = sums_next(&rx->before, limit));)
		sums_add(&rx->after, sum);
}

/* Replaces the sums of a range that has been written with those of what the file has there. */
static int read_back(struct reception *rx, uint64_t index, int64_t end)
{
	const struct extent extent = { rx->fd,
				       rx->sums.seed,
				       (int64_t)index * BLOCK_BYTES,
				       end,
				       sums_add_block,
				       &rx->after,
				       false,
				       NULL };

	keep_sums(rx, index);
	while (sums_next(&rx->before, rx->next_index))
		continue;
	return extent_read(&extent);
}

/* Returns the number of bytes that the frame changes, which are then in *ret_bytes unless they are
 * zeros; or -EPROTO. */
static int64_t unpack(struct reception *rx, const struct frame *frame, const char **ret_bytes)
{
	const int64_t room = rx->size - (int64_t)frame->number * BLOCK_BYTES;
	uint64_t count = frame->size;

	*ret_bytes = frame->kind == FRAME_DATA ? rx->data : NULL;
	if (frame->kind == FRAME_ZEROS && frame->size == sizeof(count)) {
		memcpy(&count, rx->data, sizeof(count));
		count = le64toh(count);
		return count > (uint64_t)room / BLOCK_BYTES ? room : (int64_t)count * BLOCK_BYTES;
	}
	if (frame->kind == FRAME_PACKED) {
		count = ZSTD_decompressDCtx(rx->unpacker, rx->unpacked, sizeof(rx->unpacked),
					    rx->data, frame->size);
		*ret_bytes = rx->unpacked;
	}
	return *ret_bytes && count <= RUN_BYTES && count <= (uint64_t)room ? (int64_t)count
									   : -EPROTO;
}

/* Otherwise the sync after a first pass would fill the disk's queue, and stall its services. That
 * sync reports the errors. */
static void write_behind(struct reception *rx, int64_t end)
{
	if (!rx->sums.throttle || end - rx->written_back < WRITE_BEHIND_BYTES)
		return;
	if (rx->written_back)
		sync_file_range(rx->fd, 0, rx->written_back, SYNC_FILE_RANGE_WAIT_BEFORE);
	sync_file_range(rx->fd, rx->written_back, end - rx->written_back, SYNC_FILE_RANGE_WRITE);
	rx->written_back = end;
}

static int apply(struct reception *rx, const struct frame *frame)
{
	const char *bytes = NULL;
	int64_t offset = 0, size = -EPROTO;
	int r = 0;

	if (frame->number >= rx->next_index && frame->number <= (uint64_t)rx->size / BLOCK_BYTES)
		size = unpack(rx, frame, &bytes);
	if (size <= 0)
		return stream_result(rx, -EPROTO);
	offset = (int64_t)frame->number * BLOCK_BYTES;
	rx->next_index = frame->number + ((uint64_t)size + BLOCK_BYTES - 1) / BLOCK_BYTES;
	r = bytes ? place_bytes(rx->fd, bytes, (size_t)size, offset)
		  : place_zeros(rx->fd, offset, size);
	if (!rx->patch)
		write_behind(rx, offset + size);
	return r < 0 || !rx->patch ? r : read_back(rx, frame->number, offset + size);
}

/* The mtime is set here, so that rsync has nothing to change, and the ctime stays. A new file gets
 * no sums yet, because rsync has to set its owner and mode. */
static int finish_file(struct reception *rx)
{
	struct timespec times[] = { { .tv_nsec = UTIME_OMIT }, { 0 } };
	struct summary summary = { 0 };
	struct file_end end;
	struct stat st;

	memcpy(&end, rx->data, sizeof(end));
	times[1] =
		(struct timespec){ (time_t)le64toh(end.seconds), (long)le64toh(end.nanoseconds) };
	if (futimens(rx->fd, times) < 0 || fstat(rx->fd, &st) < 0)
		return -errno;
	summary =
		(struct summary){ .device = st.st_dev, .inode = st.st_ino, .expected = end.digest };
	if (!rx->patch)
		return sums_put(&rx->sums, &summary);
	keep_sums(rx, ((uint64_t)rx->size + BLOCK_BYTES - 1) / BLOCK_BYTES);
	return rx->before.error < 0 ? rx->before.error : sums_finish(&rx->after, &st, &summary);
}

/* Returns a descriptor or a negative errno. */
static int open_patch(struct reception *rx)
{
	struct summary summary;
	struct stat st;
	_cleanup_close_ int fd = extent_open(rx->path, O_RDWR, &st);
	const int r = fd < 0 ? fd : sums_refresh(&rx->sums, rx->path, &st, &summary);

	if (r < 0)
		return r;
	sums_read(&rx->before, rx->sums.fd, summary.offset, summary.count);
	sums_write(&rx->after, &rx->sums, &summary);
	return fd_steal(&fd);
}

static int receive_file(struct reception *rx)
{
	_cleanup_close_ int fd = -1;
	struct frame frame = { 0 };
	int r = next_frame(rx, &frame);

	if (r < 0 || frame.kind == FRAME_SKIP)
		return r;
	if ((frame.kind != FRAME_CREATE && frame.kind != FRAME_PATCH) || frame.number > INT64_MAX)
		return stream_result(rx, -EPROTO);
	rx->patch = frame.kind == FRAME_PATCH;
	rx->size = (int64_t)frame.number;
	rx->next_index = 0;
	rx->written_back = 0;
	rx->fd = fd = rx->patch ? open_patch(rx) : place_file(rx->path);
	if (fd < 0)
		return fd;
	if (ftruncate(fd, rx->size) < 0)
		return -errno;
	while (r == 0 && (r = next_frame(rx, &frame)) == 0 && frame.kind != FRAME_DONE)
		r = apply(rx, &frame);
	if (r == 0 && frame.size != sizeof(struct file_end))
		return stream_result(rx, -EPROTO);
	return r < 0 ? r : finish_file(rx);
}

static int receive_link(struct reception *rx)
{
	return place_link(rx->request, rx->path);
}

/* Reads up to the frame that follows the entries. */
static int receive_entries(struct reception *rx, struct frame *ret_last, struct failure *failure)
{
	_cleanup_(fclosep) FILE *entries = frame_open_spool(rx->work->state);
	int r = entries ? 0 : -errno;

	while (r == 0 && (r = next_frame(rx, ret_last)) == 0 && ret_last->kind == FRAME_ENTRY) {
		frame_write(entries, *ret_last, rx->data);
		r = metadata_create(rx->data, ret_last->size, failure);
	}
	return r ?: metadata_set_all(entries, &rx->sums, failure);
}

/* --- the pass */

static int greet(struct reception *rx)
{
	const struct work *work = rx->work;
	struct frame frame = { 0 };
	uint16_t mark = 0;
	int r = sums_open(&rx->sums, work->state, work->job->listing, true);

	if (r < 0)
		return r;
	rx->unpacker = ZSTD_createDCtx();
	if (!rx->unpacker)
		mem_exhausted();
	rx->in = frame_open_stream(work->stream, "r");
	rx->out = frame_open_stream(work->stream, "w");
	rx->requests = frame_open_spool(work->state);
	if (!rx->in || !rx->out || !rx->requests)
		return -errno;
	if (fread(&mark, sizeof(mark), 1, rx->in) != 1 || mark != BLOCKS_MARK ||
	    next_frame(rx, &frame) < 0 ||
	    (frame.kind != FRAME_HELLO && frame.kind != FRAME_FINAL &&
	     frame.kind != FRAME_CONTINUE && frame.kind != FRAME_INSTANT))
		return stream_result(rx, -EPROTO);
	rx->instant = frame.kind == FRAME_INSTANT;
	rx->final = frame.kind == FRAME_FINAL || rx->instant;
	rx->sums.throttle = frame.kind == FRAME_FINAL ? NULL : work->throttle;
	rx->continued = frame.kind == FRAME_CONTINUE;
	rx->sums.uncached = work->job->standby != NULL;
	return sums_use_seed(&rx->sums, frame.number);
}

static int explain(const struct reception *rx, int error, struct failure *failure)
{
	if (rx->stream_failed)
		return fail_errno(failure, error, "read from the stream");
	if (!rx->path)
		return fail_errno(failure, error, "keep the sums of the volume");
	if (error == ENOSPC || error == EDQUOT)
		return fail_full(failure, error);
	return fail_errno(failure, error, "write %s", rx->path);
}

static int exchange(struct reception *rx, struct failure *failure)
{
	struct frame last = { 0 };
	int r = greet(rx);

	if (r == 0)
		r = removal_receive(rx->in, failure);
	if (r == 0)
		r = store_requests(rx);
	if (r == 0 && rx->work->job->partial && !rx->continued)
		r = partial_prune(rx->requests, failure);
	if (r == 0)
		r = each_request(rx, answer, NULL);
	if (r == 0)
		r = end_turn(rx);
	if (r == 0)
		r = each_request(rx, receive_file, receive_link);
	/* Without this frame, the sender could buffer the next one, and rsync's greeting with it.
	 */
	if (r == 0)
		r = rx->instant ? receive_entries(rx, &last, failure) : next_frame(rx, &last);
	if (r < 0 || last.kind != FRAME_END)
		return r < 0 ? r : stream_result(rx, -EPROTO);
	sums_await_tick();
	return end_turn(rx);
}

int blocks_receive(const struct work *work, struct reception **ret, struct failure *failure)
{
	struct reception *rx = *ret = xcalloc(1, sizeof(*rx));
	int r = 0;

	rx->work = work;
	rx->sums.fd = -1;
	r = exchange(rx, failure);
	if (r == 0)
		return 0;
	if (rx->out && rx->path && (r == -ENOSPC || r == -EDQUOT)) {
		frame_write(rx->out, (struct frame){ FRAME_FAILED, 0, ENOSPC }, NULL);
		fflush(rx->out);
	}
	return failure_is_set(failure) ? r : explain(rx, -r, failure);
}

bool reception_is_final(const struct reception *reception)
{
	return reception->final;
}

bool reception_needs_rsync(const struct reception *reception)
{
	return !reception->instant;
}

/* Nobody reads a standby, so its pages would only displace those of the machine's services. */
static int settle(struct reception *rx)
{
	struct summary summary;
	struct stat st;
	_cleanup_close_ int fd = extent_open(rx->path, O_RDONLY, &st);
	const int r = fd < 0 ? fd : sums_refresh(&rx->sums, rx->path, &st, &summary);

	if (r == 0 && rx->work->job->standby)
		posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
	return r == -ENOENT ? 0 : r;
}

/* After the final pass, the digest does this. */
int blocks_settle(struct reception *reception, struct failure *failure)
{
	const int r = reception->final ? 0 : each_request(reception, settle, NULL);

	if (r < 0)
		return fail_errno(failure, -r, "read %s", reception->path ? reception->path : ".");
	sums_await_tick();
	return 0;
}
