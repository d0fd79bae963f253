/* Asks the tracker which blocks of a file, or which inodes, have changed. */
#include <fcntl.h>
#include <sys/socket.h>
#include <sys/un.h>

#include "ployz-volume/tracking.h"

/* Reading a file up to this size costs no more than asking for its changes. */
static constexpr int64_t SMALL_BYTES = (int64_t)64 << 10;
static constexpr uint64_t INODES = 1ULL << 32U; /* of an ext4 */

int delta_connect(const struct work *work)
{
	static const struct timeval limit = { .tv_sec = 30 };
	_cleanup_free_ char *name = device_file(work->device, TRACKER_SOCKET);
	_cleanup_close_ int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
	struct sockaddr_un address = { .sun_family = AF_UNIX };
	bool connected = false;

	memcpy(address.sun_path, name, strlen(name));
	connected = fd >= 0 &&
		    setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof(limit)) == 0 &&
		    fchdir(work->state) == 0 &&
		    connect(fd, (struct sockaddr *)&address, sizeof(address)) == 0;
	return chdir(SANDBOX_VOLUME) == 0 && connected ? fd_steal(&fd) : -1;
}

/* Returns the answer, whose mark is 0 if there is none. */
static struct tracker_answer ask(int *tracker, struct tracker_question question,
				 const struct address *addresses, struct spans *offsets)
{
	struct tracker_answer answer = {};
	_cleanup_free_ struct span *spans = nullptr;
	size_t size = 0;

	if (fd_write(*tracker, &question, sizeof(question)) == 0 &&
	    fd_write(*tracker, addresses, question.count * sizeof(*addresses)) == 0 &&
	    recv(*tracker, &answer, sizeof(answer), MSG_WAITALL) == sizeof(answer)) {
		spans = xcalloc(answer.count + 1, sizeof(*spans));
		size = answer.count * sizeof(*spans);
	}
	if (!spans || (size && recv(*tracker, spans, size, MSG_WAITALL) != (ssize_t)size)) {
		closep(&(int){ fd_steal(tracker) });
		return (struct tracker_answer){};
	}
	for (size_t i = 0; i < answer.count; i++)
		spans_add(offsets, spans[i].start, spans[i].end);
	spans_sort(offsets);
	return answer;
}

bool delta_inodes(int *tracker, uint64_t *mark_usec, struct spans *inodes)
{
	const struct tracker_answer answer =
		ask(tracker, (struct tracker_question){ *mark_usec, 1, true },
		    &(struct address){ .size = INODES }, inodes);

	*mark_usec = *mark_usec ?: answer.mark_usec;
	return answer.known;
}

/* Sets the mark of the delta's layout. Returns false if any byte may have changed. Blocks that
 * shift while they are read, and then shift back, keep their addresses without a write. */
static bool find_changed(int *tracker, const struct layout *before, struct delta *delta,
			 struct spans *bytes)
{
	struct layout *layout = &delta->layout;
	struct tracker_answer answer;

	*array_add(layout->items, layout->count) =
		(struct address){ layout->size, TRACKER_SHIFTS + delta->st.st_ino, 1 };
	answer = ask(tracker, (struct tracker_question){ before->mark_usec, layout->count, false },
		     layout->items, bytes);
	layout->count--;
	layout->mark_usec = answer.mark_usec;
	if (!answer.known || !before->mark_usec || spans_have(bytes, layout->size))
		return false;
	changes_moved(before, layout, bytes);
	return true;
}

int delta_find(int *tracker, int fd, const struct layout *before, struct delta *ret)
{
	static constexpr unsigned WRITE_BACK =
		SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER;
	_cleanup_(spans_clear) struct spans bytes = {};
	int r = -EOPNOTSUPP;

	*ret = (struct delta){};
	if (fstat(fd, &ret->st) < 0)
		return -errno;
	if (*tracker >= 0 && ret->st.st_size > SMALL_BYTES)
		r = layout_read(fd, (uint64_t)ret->st.st_size, &ret->layout);
	if (r == 0)
		ret->trusted = find_changed(tracker, before, ret, &bytes);
	else if (r == -EOPNOTSUPP)
		r = sync_file_range(fd, 0, 0, WRITE_BACK) < 0 ? -errno : 0;
	if (!ret->trusted)
		spans_add(&bytes, 0, (uint64_t)ret->st.st_size);
	ret->blocks = changes_blocks(&bytes, (uint64_t)ret->st.st_size, BLOCK_BYTES);
	return r;
}

int delta_read(const struct delta *delta, int fd, const struct extent *how,
	       struct throttle *throttle)
{
	struct extent extent = *how;

	extent.fd = fd;
	extent.end = delta->st.st_size;
	extent.layout = delta->layout.mark_usec ? &delta->layout : nullptr;
	return reading_run(&extent, &delta->blocks, throttle);
}

void delta_append(struct delta *delta, struct delta *later)
{
	spans_subtract(&delta->suspects, &later->blocks);
	spans_unite(&delta->suspects, &later->suspects);
	spans_unite(&delta->blocks, &later->blocks);
	layout_clear(&delta->layout);
	delta->st = later->st;
	delta->layout = later->layout;
	delta->trusted |= later->trusted;
	later->layout = (struct layout){};
}

void delta_clear(struct delta *delta)
{
	layout_clear(&delta->layout);
	spans_clear(&delta->blocks);
	spans_clear(&delta->suspects);
}
