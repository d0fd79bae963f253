/* Sends the contents of the changed files. Each is read once, and the bytes that are hashed are
 * those that are sent, so the sums describe the receiver's file even if the original changes
 * meanwhile.
 *
 * The sides take turns: all requests, all answers, all contents. Neither can block the other. */
#include <endian.h>
#include <fcntl.h>
#include <sys/socket.h>
#include <time.h>
#include <zstd.h>

#include "ployz-volume/capture.h"

#define USEC_PER_SECOND 1e6
#define RUNS_PER_SECOND 10  /* at least, under a limit of the rate */
#define CREDIT_USEC 200000U /* the idle time that may be made up for under that limit */
#define GROWTH_MAX ((int64_t)16 << 20)
#define RECENT_S 2

struct sending {
	const struct work *work;
	const struct changes *changes;
	struct source *source;
	struct sums *sums;
	const struct capture_state *capture; /* NULL: rsync follows */
	bool has_lost_instant;		     /* it was not enough for a file */
	FILE *in, *out;
	FILE *requests; /* the digest of each FRAME_FILE */
	FILE *answers;
	FILE *paths; /* for rsync: a frame with each path, and the size that was sent or INT64_MAX
		      */
	struct inodes *linked; /* each with the index of its first name */
	char **first_names;
	size_t n_first_names;
	ZSTD_CCtx *packer; /* NULL: the blocks are not compressed */
	uint64_t begun_usec;
	bool stream_failed;

	/* The current file. */
	struct patch patch;
	uint64_t run_index; /* first block of the data or the zeros that wait */
	size_t run_size;
	uint64_t run_zeros;
	char run[RUN_BYTES + 1], packed[RUN_BYTES];
};

static void sending_free(struct sending *s)
{
	sums_writer_clear(&s->patch.ours);
	spans_clear(&s->patch.differing);
	fclosep(&s->in);
	fclosep(&s->out);
	fclosep(&s->requests);
	fclosep(&s->answers);
	fclosep(&s->paths);
	inodes_free(s->linked);
	strv_free(s->first_names);
	ZSTD_freeCCtx(s->packer);
	free(s);
}
DEFINE_CLEANUP(struct sending, sending_free);

/* --- the stream */

static int stream_result(struct sending *s, int r)
{
	s->stream_failed |= r < 0;
	return r;
}

static void keep_rate(struct sending *s)
{
	const double rate = (double)s->work->job->rate;
	const uint64_t due_usec = s->begun_usec + (uint64_t)((double)s->work->report->done_bytes *
							     USEC_PER_SECOND / rate);
	const uint64_t now_usec = boot_now_usec();

	if (now_usec > due_usec + CREDIT_USEC)
		s->begun_usec += now_usec - due_usec - CREDIT_USEC;
	if (due_usec <= now_usec)
		return;
	fflush(s->out);
	for (uint64_t left = due_usec - now_usec, part = 0; left; left -= part) {
		part = MIN2(left, (uint64_t)USEC_PER_SECOND / RUNS_PER_SECOND);
		usleep((useconds_t)part);
	}
	s->work->report->waited_usec += due_usec - now_usec;
}

static int put(struct sending *s, struct frame frame, const void *data)
{
	frame_write(s->out, frame, data);
	s->work->report->done_bytes += (int64_t)(sizeof(frame) + frame.size);
	if (s->work->job->rate)
		keep_rate(s);
	return stream_result(s, ferror(s->out) ? -EPIPE : 0);
}

/* Returns 0 for FRAME_END, or a negative errno. rsync's greeting follows, so nothing is buffered.
 */
static int read_verdict(const struct sending *s, int flags)
{
	struct frame wire = { 0 };

	if (recv(s->work->stream, &wire, sizeof(wire), flags) != sizeof(wire))
		return -ECONNRESET;
	if (le32toh(wire.kind) == FRAME_FAILED)
		return -(int)MIN2(MAX2(le64toh(wire.number), (uint64_t)1), (uint64_t)INT_MAX);
	return le32toh(wire.kind) == FRAME_END ? 0 : -EPROTO;
}

/* --- requests and answers */

/* Whether the entry has contents to send. rsync creates an empty file that the receiver lacks. */
static bool has_contents(const struct sending *s, const struct change *change)
{
	return change->regular && !(change->empty && s->changes->first);
}

/* Returns the name (borrowed) under which this pass first has the entry's file. */
static const char *first_name(struct sending *s, const struct change *change)
{
	size_t index = 0;

	if (!change->linked)
		return change->path;
	index = (size_t)inodes_add(&s->linked, change->device, change->inode,
				   (int64_t)s->n_first_names);
	if (index == s->n_first_names)
		strv_add(&s->first_names, &s->n_first_names, xstrdup(change->path));
	return s->first_names[index];
}

static int request(const struct change *change, void *userdata)
{
	struct sending *s = userdata;
	const char *first = has_contents(s, change) ? first_name(s, change) : NULL;
	struct frame frame = { .kind = FRAME_LINK };
	struct summary last;
	struct stat st;
	char *end = s->run;
	int r = 0;

	if (!first)
		return 0;
	if (streq(first, change->path)) {
		frame.kind = FRAME_FILE;
		frame.number = lstat(change->path, &st) == 0 ? (uint64_t)st.st_size : 0;
		r = sums_get(s->sums, change->device, change->inode, &last);
		fwrite(&last.digest, sizeof(last.digest), 1, s->requests);
		end = mempcpy(end, &last.digest, sizeof(last.digest));
	} else {
		end = stpcpy(end, first) + 1;
	}
	frame.size = (uint32_t)(stpcpy(end, change->path) - s->run);
	return r < 0 ? r : put(s, frame, s->run);
}

static enum frame_kind first_frame(const struct sending *s)
{
	if (s->capture)
		return FRAME_INSTANT;
	if (s->work->job->final)
		return FRAME_FINAL;
	return s->work->job->continues && s->changes->follows ? FRAME_CONTINUE : FRAME_HELLO;
}

static int send_requests(struct sending *s)
{
	int r = 0;

	fwrite(&(uint16_t){ BLOCKS_MARK }, sizeof(uint16_t), 1, s->out);
	put(s, (struct frame){ first_frame(s), 0, s->sums->seed }, NULL);
	r = removal_copy(s->changes->removals, s->out);
	if (r == 0)
		r = listing_each(s->changes, request, s);
	if (r == 0)
		r = put(s, (struct frame){ .kind = FRAME_END }, NULL);
	if (r == 0)
		r = stream_result(s, frame_flush(s->out));
	return r < 0 ? r : frame_flush(s->requests);
}

static int store_answers(struct sending *s)
{
	struct frame frame = { 0 };
	int r = 0;

	while (r == 0 && frame.kind != FRAME_END) {
		r = stream_result(s, frame_read(s->in, &frame, s->run));
		if (r == 0 && frame.kind == FRAME_FAILED)
			return stream_result(s, frame.number == ENOSPC ? -ENOSPC : -ECONNRESET);
		frame_write(s->answers, frame, s->run);
		if (r == 0 && frame.kind == FRAME_SUMS)
			r = frame_copy(s->in, s->answers, frame.number * sizeof(struct sum));
	}
	s->stream_failed |= feof(s->in) || ferror(s->in);
	return r < 0 ? r : frame_flush(s->answers);
}

/* Prepares s->patch.theirs. Returns 1 if that has the sums of the receiver's file, 0 if the file
 * must be sent whole, or a negative errno. */
static int take_answer(struct sending *s, const struct change *change)
{
	struct frame frame = { 0 };
	struct summary last;
	struct hash asked;
	int r = frame_read(s->answers, &frame, s->run);

	sums_read(&s->patch.theirs, -1, 0, 0);
	if (r < 0 || fread(&asked, sizeof(asked), 1, s->requests) != 1)
		return -EPROTO;
	if (frame.kind == FRAME_SUMS) {
		sums_read(&s->patch.theirs, fileno(s->answers), ftello(s->answers),
			  (int64_t)frame.number);
		r = fseeko(s->answers, (off_t)(frame.number * sizeof(struct sum)), SEEK_CUR);
		return r < 0 ? -errno : 1;
	}
	if (frame.kind != FRAME_SAME)
		return frame.kind == FRAME_ABSENT ? 0 : -EPROTO;
	/* After a rename, this pass may already have read that inode under another name. */
	r = sums_get(s->sums, change->device, change->inode, &last);
	if (r < 0 || !hash_equal(&last.digest, &asked))
		return r;
	sums_read(&s->patch.theirs, s->sums->fd, last.offset, last.count);
	return 1;
}

/* --- the contents of one file */

static bool sends_whole_volume(const struct sending *s)
{
	return s->changes->first && !s->work->job->basis;
}

/* Compression could slow such a pass down, unless that yields to a service anyway. The other passes
 * determine the pause, and have little data. */
static bool compresses(const struct sending *s)
{
	return s->packer && (!sends_whole_volume(s) || throttle_yields(s->work->throttle));
}

static int flush_run(struct sending *s)
{
	const size_t size = s->run_size;
	const uint64_t zeros = htole64(s->run_zeros);
	size_t packed = 0;

	s->run_size = 0;
	s->run_zeros = 0;
	if (zeros)
		return put(s, (struct frame){ FRAME_ZEROS, sizeof(zeros), s->run_index }, &zeros);
	if (!size)
		return 0;
	/* The call fails if the result would be larger. */
	if (compresses(s))
		packed = ZSTD_compressCCtx(s->packer, s->packed, size, s->run, size, 1);
	if (!packed || ZSTD_isError(packed))
		return put(s, (struct frame){ FRAME_DATA, (uint32_t)size, s->run_index }, s->run);
	/* The progress of such a pass is shown as a part of the volume's size. */
	if (sends_whole_volume(s))
		s->work->report->done_bytes += (int64_t)(size - packed);
	return put(s, (struct frame){ FRAME_PACKED, (uint32_t)packed, s->run_index }, s->packed);
}

static bool continues_run(const struct sending *s, const struct block *block)
{
	const int64_t rate = s->work->job->rate;

	return s->run_size && s->run_size < RUN_BYTES &&
	       s->run_index + s->run_size / BLOCK_BYTES == block->index &&
	       (!rate || (int64_t)s->run_size < rate / RUNS_PER_SECOND);
}

static int send_block(const struct block *block, void *userdata)
{
	struct sending *s = userdata;
	const bool continues =
		block->bytes ? continues_run(s, block)
			     : s->run_zeros && s->run_index + s->run_zeros == block->index;
	int r = 0;

	if (!continues) {
		r = flush_run(s);
		s->run_index = block->index;
	}
	if (block->bytes)
		memcpy(s->run + s->run_size, block->bytes, block->size);
	s->run_size += block->size;
	s->run_zeros += !block->bytes;
	return r;
}

/* The next pass probably reads a file again if that has just changed, and every pass after the
 * first has only such files. */
static bool is_read_once(const struct sending *s, const struct stat *st)
{
	return s->work->job->pass == 1 && st->st_ctim.tv_sec < time(NULL) - RECENT_S;
}

/* Prepares s->patch for the file of a delta. Sets *ret_lacking to the blocks outside the delta that
 * the receiver needs. */
static int plan_patch(struct sending *s, const struct delta *delta, struct summary *ret_summary,
		      struct spans *ret_lacking)
{
	struct patch *patch = &s->patch;
	int r = sums_get(s->sums, delta->st.st_dev, delta->st.st_ino, ret_summary);

	sums_read(&patch->before, s->sums->fd, ret_summary->offset, ret_summary->count);
	patch->blocks = &delta->blocks;
	patch->suspects = &delta->suspects;
	patch->done = 0;
	spans_clear(&patch->differing);
	if (r == 0 && delta->trusted)
		r = patch_find_unequal(patch, block_count(delta->st.st_size), ret_lacking);
	spans_subtract(ret_lacking, &delta->blocks);
	return r;
}

static int begin_file(struct sending *s, const struct delta *delta, const struct summary *summary,
		      bool known)
{
	sums_write(&s->patch.ours, s->sums, summary);
	return put(s,
		   (struct frame){ known ? FRAME_PATCH : FRAME_CREATE, 0,
				   (uint64_t)delta->st.st_size },
		   NULL);
}

static int end_file(struct sending *s, const char *path, const struct delta *delta,
		    struct summary *summary)
{
	struct file_end end = { .seconds = htole64((uint64_t)delta->st.st_mtim.tv_sec),
				.nanoseconds = htole64((uint64_t)delta->st.st_mtim.tv_nsec) };
	int r = patch_advance(&s->patch, block_count(delta->st.st_size)) ?: flush_run(s);

	if (r < 0)
		return r;
	source_judge(s->source, path, delta, &s->patch.differing);
	r = sums_finish(&s->patch.ours, &delta->st, summary);
	end.digest = summary->expected = summary->digest;
	if (r == 0)
		r = sums_put_layout(s->sums, summary, &delta->layout);
	return r < 0 ? r : put(s, (struct frame){ FRAME_DONE, sizeof(end), 0 }, &end);
}

/* A first pass may have the changes of an hour. The later ones must catch up with the writers. */
static struct throttle *throttle_for(const struct sending *s, bool is_whole)
{
	const struct volume_job *job = s->work->job;
	struct throttle *throttle = s->work->throttle;

	if (!throttle || job->final || (!is_whole && job->pass > 1))
		return NULL;
	throttle->reads_changes = !is_whole;
	return throttle;
}

static int send_contents(struct sending *s, const struct change *change, int fd, bool known,
			 struct delta *delta)
{
	const struct volume_job *job = s->work->job;
	struct extent extent = { .fd = fd,
				 .seed = s->sums->seed,
				 .end = delta->st.st_size,
				 .fn = patch_add_block,
				 .userdata = &s->patch,
				 .uncached = is_read_once(s, &delta->st) };
	const struct seen unchanged =
		delta->st.st_ino == change->inode ? change->unchanged : (struct seen){};
	_cleanup_(spans_clear) struct spans lacking = {};
	struct summary summary;
	int r = 0;

	if (job->tracked)
		r = source_find_delta(s->source, fd, unchanged, job->final, delta);
	else
		spans_add(&delta->blocks, 0, block_count(delta->st.st_size));
	r = r ?: plan_patch(s, delta, &summary, &lacking) ?: begin_file(s, delta, &summary, known);
	spans_unite(&delta->blocks, &lacking);
	if (r == 0 && job->tracked)
		r = delta_read(delta, fd, &extent, throttle_for(s, !known || !delta->trusted));
	else if (r == 0)
		r = extent_read(&extent);
	return r < 0 ? r : end_file(s, change->path, delta, &summary);
}

/* Returns -ESTALE, and has sent nothing, if the receiver needs more than the capture has. */
static int send_captured(struct sending *s, const struct change *change, bool known)
{
	const struct captured_file *file = capture_find(s->capture, change->device, change->inode);
	_cleanup_(spans_clear) struct spans lacking = {};
	struct summary summary;
	int r = 0;

	if (!file && s->patch.theirs.fd == s->sums->fd)
		return put(s, (struct frame){ .kind = FRAME_SKIP }, NULL);
	if (!file || !time_equal(file->delta.st.st_ctim, change->ctime))
		return -ESTALE;
	r = plan_patch(s, &file->delta, &summary, &lacking);
	if (r == 0)
		r = lacking.count ? -ESTALE : begin_file(s, &file->delta, &summary, known);
	for (size_t i = 0; r == 0 && i < file->count; i++)
		r = patch_add_block(&file->blocks[i], &s->patch);
	return r < 0 ? r : end_file(s, change->path, &file->delta, &summary);
}

/* Whether rsync can leave a file to the next pass, which has it in any case. rsync would only set a
 * newer mtime, and the receiver would then have to read the file again. */
static bool may_wait(const struct sending *s, const struct change *change, int fd)
{
	struct stat now;

	if (s->work->job->final || s->changes->first || change->linked || change->was_linked)
		return false;
	return change->young || (fstat(fd, &now) == 0 && now.st_ctim.tv_sec > change->ctime.tv_sec);
}

/* Returns 1 if rsync must get the path, 0 if not, or a negative errno. Sets *size if it has sent
 * the file. */
static int send_file(struct sending *s, const struct change *change, int64_t *size)
{
	const int known = take_answer(s, change);
	_cleanup_(delta_clear) struct delta delta = {};
	_cleanup_close_ int fd = -1;
	int r = known;

	if (r >= 0)
		r = s->capture && !s->has_lost_instant ? send_captured(s, change, known) : -ESTALE;
	if (r != -ESTALE)
		return r;
	s->has_lost_instant = true;
	r = fd = extent_open(change->path, O_RDONLY, &delta.st);
	if (fd == -ENOENT)
		r = put(s, (struct frame){ .kind = FRAME_SKIP }, NULL);
	else if (fd >= 0)
		r = send_contents(s, change, fd, known, &delta);
	/* A directory above it may have another name, and the old one again at the next listing. */
	if (r == 0 && (fd < 0 || delta.st.st_ino != change->inode))
		r = listing_repeat(s->changes, change);
	if (r < 0)
		return r;
	if (fd >= 0)
		*size = delta.st.st_size;
	return fd < 0 || !known || !may_wait(s, change, fd);
}

struct turn {
	struct sending *sending;
	struct failure *failure;
};

static int send_change(const struct change *change, void *userdata)
{
	const struct turn *turn = userdata;
	struct sending *s = turn->sending;
	int64_t size = INT64_MAX;
	int r = 1;

	if (has_contents(s, change) && streq(first_name(s, change), change->path))
		r = send_file(s, change, &size);
	if (r < 0 && !s->stream_failed)
		return fail_errno(turn->failure, -r, "copy %s", change->path);
	if (r > 0)
		frame_write(s->paths,
			    (struct frame){ FRAME_FILE, (uint32_t)strlen(change->path),
					    (uint64_t)size },
			    change->path);
	return MIN2(r, 0);
}

/* --- the paths for rsync */

/* rsync would append the holes as zeros. The file has changed, so the next pass has it. */
static bool has_gained_holes(const char *path, int64_t sent_size)
{
	struct stat st;

	return lstat(path, &st) == 0 && st.st_size - sent_size > GROWTH_MAX &&
	       st.st_size - st.st_blocks * S_BLKSIZE > GROWTH_MAX;
}

static int list_paths(struct sending *s)
{
	struct frame frame = { 0 };
	int r = 0;

	frame_write(s->paths, (struct frame){ .kind = FRAME_END }, NULL);
	r = spool_rewind(s->paths);
	while (r == 0 && (r = frame_read(s->paths, &frame, s->run)) == 0 && frame.kind != FRAME_END)
		if (s->work->job->final || frame.number == INT64_MAX ||
		    !has_gained_holes(s->run, (int64_t)frame.number))
			rsync_add_path(s->changes->paths, s->run);
	return r;
}

/* --- the entries of an instant */

struct describing {
	struct sending *sending;
	struct metadata_sender sender;
};

static int describe(const struct change *change, void *userdata)
{
	struct describing *d = userdata;

	metadata_send(&d->sender, change->path, first_name(d->sending, change));
	return stream_result(d->sending, ferror(d->sending->out) ? -EPIPE : 0);
}

static int send_entries(struct sending *s)
{
	struct describing d = { s, { .cursor.image = &s->capture->image, .out = s->out } };

	return listing_each(s->changes, describe, &d);
}

/* --- the pass */

static int prepare(struct sending *s)
{
	const struct work *work = s->work;
	const struct volume_job *job = work->job;

	s->patch.send = send_block;
	s->patch.userdata = s;
	if (!job->local)
		s->packer = ZSTD_createCCtx();
	s->begun_usec = boot_now_usec();
	s->in = frame_open_stream(work->stream, "r");
	s->out = frame_open_stream(work->stream, "w");
	s->requests = frame_open_spool(work->state);
	s->answers = frame_open_spool(work->state);
	s->paths = frame_open_spool(work->state);
	return s->in && s->out && s->requests && s->answers && s->paths ? 0 : -errno;
}

static int exchange(struct sending *s, struct failure *failure)
{
	int r = send_requests(s);

	if (r == 0)
		r = store_answers(s);
	if (r == 0)
		r = spool_rewind(s->requests) ?: spool_rewind(s->answers);
	if (r < 0)
		return r;
	r = listing_each(s->changes, send_change, &(struct turn){ s, failure });
	if (r == 0 && s->capture)
		r = send_entries(s);
	if (r == 0)
		r = put(s, (struct frame){ .kind = FRAME_END }, NULL);
	if (r == 0)
		r = stream_result(s, frame_flush(s->out));
	if (r == 0)
		r = stream_result(s, read_verdict(s, MSG_WAITALL));
	return r < 0 || s->capture ? r : list_paths(s);
}

int blocks_send(struct source *source, const struct changes *changes,
		const struct capture_state *capture, struct failure *failure)
{
	_cleanup_(sending_freep) struct sending *s = xcalloc(1, sizeof(*s));
	int r = 0;

	s->work = source->work;
	s->changes = changes;
	s->source = source;
	s->sums = &source->sums;
	s->capture = capture;
	r = prepare(s);
	if (r == 0)
		r = exchange(s, failure);
	if (r == 0)
		return capture && s->has_lost_instant;
	if (failure_is_set(failure))
		return r;
	if (!s->stream_failed)
		return fail_errno(failure, -r, "keep the sums of the volume");
	if (r == -ENOSPC || read_verdict(s, MSG_DONTWAIT) == -ENOSPC)
		return fail_full(failure, ENOSPC);
	return fail_errno(failure, ECONNRESET, "send the contents");
}
