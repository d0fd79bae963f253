/* The tracker: a lasting job that follows the completed writes of one disk, and reports to the
 * other jobs which addresses were written. It sees no data. If it may have missed a write, it
 * forgets all, and the files are read in full. */
#include <fcntl.h>
#include <poll.h>
#include <sys/file.h>
#include <sys/mount.h>
#include <sys/socket.h>
#include <sys/sysmacros.h>
#include <sys/un.h>

#include "ployz-volume/tracking.h"

static constexpr int DRAIN_MS = 100;
static constexpr uint64_t IDLE_USEC = 25 * 3600'000'000; /* no listing stays unused for so long */
/* A stacked device may count a write when it begins. */
static constexpr uint64_t IN_FLIGHT_USEC = 2'000'000;
static constexpr uint64_t COUNTED_USEC = 20'000;
static constexpr useconds_t RECOUNT_USEC = 500;
/* The history may take 16 MB, or on a large disk 64 kB for each GB. */
static constexpr size_t SPANS_MIN = 1 << 20;
static constexpr size_t DISK_BYTES_PER_SPAN = 256 << 10;
static constexpr size_t CLIENTS_MAX = 256;
static constexpr size_t ADDRESSES_MAX = 1 << 24;
static constexpr unsigned CANARY_ATTEMPTS = 3;
static constexpr unsigned KERNEL_MINOR_BITS = 20;

struct tracker {
	const struct device *device;
	struct trace writes, inodes;
	struct history written, changed; /* of the two */
	uint64_t now_usec, asked_usec;
	uint64_t traced_sectors; /* comparable with the disk's own count */
	bool lost_write, lost_inode;
	bool follows_inodes;			/* the canary has shown that their events arrive */
	struct pollfd sockets[1 + CLIENTS_MAX]; /* the first one listens */
	bool watches[1 + CLIENTS_MAX];		/* the client has asked for inodes */
	size_t n_sockets, n_watchers;
};

/* --- events */

static void on_write(const char *line, void *userdata)
{
	struct tracker *t = userdata;
	const struct event event = event_parse(line);
	const uint64_t start = t->device->start_bytes;

	if (event.kind == EVENT_SHIFT) {
		spans_add(&t->written.recent, TRACKER_SHIFTS + event.number,
			  TRACKER_SHIFTS + event.number + 1);
	} else if (event.kind != EVENT_WRITE) {
		t->lost_write = true;
	} else if (event.number < TRACKER_SHIFTS / SECTOR_BYTES) { /* a command has no address */
		t->traced_sectors += event.sectors;
		spans_add(&t->written.recent, MAX2(event.number * SECTOR_BYTES, start) - start,
			  MAX2((event.number + event.sectors) * SECTOR_BYTES, start) - start);
	}
}

static void on_inode(const char *line, void *userdata)
{
	struct tracker *t = userdata;
	const struct event event = event_parse(line);

	t->lost_inode |= event.kind != EVENT_INODE;
	spans_add(&t->changed.recent, event.number, event.number + 1);
}

static void lose(struct tracker *t, const char *reason)
{
	log_notice("the next passes read their files in full: %s", reason);
	history_lose(&t->written, t->now_usec);
}

/* Takes the events that have arrived, and ends a period. */
static int drain(struct tracker *t)
{
	const int r = trace_drain(&t->writes, on_write, t) ?: trace_drain(&t->inodes, on_inode, t);

	t->now_usec = MAX2(boot_now_usec(), t->now_usec + 1);
	if (t->lost_write)
		lose(t, "the buffer of the trace has overflowed");
	if (t->lost_inode || !t->n_watchers)
		history_lose(&t->changed, t->now_usec);
	t->lost_write = t->lost_inode = false;
	history_mark(&t->written, t->now_usec);
	history_mark(&t->changed, t->now_usec);
	return r;
}

/* Takes the events of all writes that the disk has counted so far. */
static int catch_up(struct tracker *t)
{
	const uint64_t begun_usec = boot_now_usec();
	uint64_t idle_usec = 0; /* when the counted writes were known to have completed */
	struct counts first = {}, last = {};
	int r = device_count(t->device, &first) ?: drain(t) ?: device_count(t->device, &last);

	while (r == 0 && t->traced_sectors < first.changed_sectors &&
	       t->now_usec - begun_usec < IN_FLIGHT_USEC &&
	       (!idle_usec || t->now_usec < idle_usec + COUNTED_USEC)) {
		if (!last.in_flight && !idle_usec)
			idle_usec = boot_now_usec();
		usleep(RECOUNT_USEC);
		r = drain(t) ?: device_count(t->device, &last);
	}
	if (r < 0)
		return r;
	if (t->traced_sectors < first.changed_sectors) {
		r = drain(t);
		lose(t, "the disk has counted more writes than were traced");
		t->traced_sectors = MAX2(t->traced_sectors, last.changed_sectors);
	} else if (!first.in_flight && !last.in_flight &&
		   first.changed_sectors == last.changed_sectors) {
		/* A surplus would hide a loss of that size. */
		t->traced_sectors = last.changed_sectors;
	}
	return r;
}

/* Does not wait for a write in flight, because a client may be about to ask. */
static int tick(struct tracker *t)
{
	struct counts counts;

	return device_count(t->device, &counts) ?: counts.in_flight ? drain(t) : catch_up(t);
}

/* --- clients */

static int watch(struct tracker *t, size_t client, bool on)
{
	if (t->watches[client] == on)
		return 0;
	t->watches[client] = on;
	if (on)
		t->n_watchers++;
	else
		t->n_watchers--;
	return trace_switch(&t->inodes, t->n_watchers);
}

static bool receive(int fd, void *bytes, size_t size)
{
	return !size || recv(fd, bytes, size, MSG_WAITALL) == (ssize_t)size;
}

/* Returns 1 if the client has its answer, 0 if it has gone, or a negative errno. */
static int serve(struct tracker *t, size_t client)
{
	const int fd = t->sockets[client].fd;
	_cleanup_(layout_clear) struct layout layout = {};
	_cleanup_(spans_clear) struct spans offsets = {};
	struct tracker_question question;
	struct tracker_answer answer = {};
	int r = 0;

	if (!receive(fd, &question, sizeof(question)) || question.count > ADDRESSES_MAX)
		return 0;
	layout = (struct layout){ .items = xcalloc(question.count + 1, sizeof(*layout.items)),
				  .count = question.count,
				  .mark_usec = question.since_usec };
	if (!receive(fd, layout.items, layout.count * sizeof(*layout.items)))
		return 0;
	r = question.inodes ? watch(t, client, true) ?: drain(t) : catch_up(t);
	if (r < 0)
		return r;
	answer.known =
		history_written(question.inodes ? &t->changed : &t->written, &layout, &offsets);
	answer.known &=
		question.since_usec <= t->now_usec && (!question.inodes || t->follows_inodes);
	answer.count = offsets.count;
	answer.mark_usec = t->asked_usec = t->now_usec;
	return fd_write(fd, &answer, sizeof(answer)) == 0 &&
	       fd_write(fd, offsets.items, offsets.count * sizeof(*offsets.items)) == 0;
}

/* A client that stalls is dropped, before the buffer overflows. */
static void admit(struct tracker *t)
{
	static const struct timeval limit = { .tv_sec = 1 };
	_cleanup_close_ int fd = accept4(t->sockets->fd, nullptr, nullptr, SOCK_CLOEXEC);

	if (fd >= 0 && t->n_sockets < ARRAY_SIZE(t->sockets) &&
	    setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof(limit)) == 0 &&
	    setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof(limit)) == 0)
		t->sockets[t->n_sockets++] = (struct pollfd){ fd_steal(&fd), POLLIN, 0 };
}

static int dismiss(struct tracker *t, size_t client)
{
	const int r = watch(t, client, false);

	close(t->sockets[client].fd);
	t->sockets[client] = t->sockets[--t->n_sockets];
	t->watches[client] = t->watches[t->n_sockets];
	t->watches[t->n_sockets] = false;
	return r;
}

static int follow(struct tracker *t)
{
	const size_t spans_max = MAX2(SPANS_MIN, t->device->size_bytes / DISK_BYTES_PER_SPAN);
	int r = 0;

	for (t->asked_usec = t->now_usec; r >= 0 && t->now_usec - t->asked_usec < IDLE_USEC;) {
		if (poll(t->sockets, t->n_sockets, DRAIN_MS) <= 0)
			r = tick(t);
		for (size_t i = t->n_sockets - 1; r >= 0 && i > 0; i--)
			if (t->sockets[i].revents && (r = serve(t, i)) == 0)
				r = dismiss(t, i);
		if (t->sockets->revents)
			admit(t);
		history_thin(&t->written, t->now_usec + 1, spans_max);
		history_thin(&t->changed, t->now_usec + 1, SPANS_MIN);
	}
	return MIN2(r, 0);
}

/* --- the start */

static char *filter_of(dev_t device, const char *more)
{
	return xasprintf("dev == %u%s", major(device) << KERNEL_MINOR_BITS | minor(device), more);
}

/* The pattern "*R*" would also match some writes. */
static int enable_events(struct tracker *t)
{
	_cleanup_close_ int tracefs = trace_mount();
	_cleanup_free_ char *writes =
		filter_of(t->device->disk, " && nr_sector > 0 && !(rwbs ~ \"R*\")");
	_cleanup_free_ char *files = filter_of(t->device->file_system, "");
	const char *completed =
		t->device->has_queue ? "block/block_rq_complete" : "block/block_bio_complete";
	struct counts counts = {};
	int r = trace_open(&t->writes, tracefs) ?: trace_open(&t->inodes, tracefs);

	if (r == 0)
		r = trace_enable(&t->writes, completed, writes);
	if (r == 0)
		r = trace_enable(&t->writes, "ext4/ext4_collapse_range", files);
	if (r == 0)
		r = trace_enable(&t->writes, "ext4/ext4_insert_range", files);
	if (r == 0)
		r = trace_enable(&t->inodes, "ext4/ext4_mark_inode_dirty", files);
	if (r == 0)
		r = drain(t) ?: device_count(t->device, &counts);
	if (r < 0)
		return r;
	t->traced_sectors = counts.changed_sectors;
	history_lose(&t->written, t->now_usec);
	return 0;
}

/* Overwrites a block of an unnamed file. Returns 1 if the write has appeared at its address and in
 * the disk's count, 0 if not, or a negative errno. */
static int try_canary(struct tracker *t)
{
	static const char block[BLOCK_BYTES] = "canary";
	_cleanup_close_ int fd = open(SANDBOX_VOLUME, O_TMPFILE | O_RDWR | O_CLOEXEC, S_IRUSR);
	_cleanup_(layout_clear) struct layout layout = {};
	_cleanup_(spans_clear) struct spans written = {}, changed = {};
	struct layout inode = { .items = &(struct address){ .size = 1 }, .count = 1 };
	uint64_t counted = 0;
	struct stat st = {};
	int r = fd < 0 ? -errno : place_bytes(fd, block, sizeof(block), 0);

	if (r == 0)
		r = layout_read(fd, sizeof(block), &layout) ?: watch(t, 0, true) ?: catch_up(t);
	if (r < 0)
		return r == -EOPNOTSUPP ? 0 : r;
	layout.mark_usec = inode.mark_usec = t->now_usec;
	counted = t->traced_sectors;
	r = place_bytes(fd, block, sizeof(block), 0);
	if (r == 0 && (fchmod(fd, 0) < 0 || fdatasync(fd) < 0 || fstat(fd, &st) < 0))
		return -errno;
	r = r ?: catch_up(t);
	if (r < 0)
		return r;
	inode.items->address = st.st_ino;
	t->follows_inodes = history_written(&t->changed, &inode, &changed) && changed.count;
	return history_written(&t->written, &layout, &written) && written.count &&
	       t->traced_sectors > counted;
}

/* Returns the listening socket, -EWOULDBLOCK if the disk has a tracker, or another negative errno.
 * The lock lasts until the exit. */
static int claim_disk(const struct work *work)
{
	_cleanup_free_ char *lock_name = device_file(work->device, "lock");
	_cleanup_free_ char *name = device_file(work->device, TRACKER_SOCKET);
	const int lock = openat(work->state, lock_name, O_RDWR | O_CREAT | O_CLOEXEC, S_IRUSR);
	_cleanup_close_ int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
	struct sockaddr_un address = { .sun_family = AF_UNIX };

	if (lock < 0 || fd < 0 || flock(lock, LOCK_EX | LOCK_NB) < 0 || fchdir(work->state) < 0)
		return -errno;
	unlink(name);
	memcpy(address.sun_path, name, strlen(name));
	if (bind(fd, (struct sockaddr *)&address, sizeof(address)) < 0 || listen(fd, SOMAXCONN) < 0)
		return -errno;
	return fd_steal(&fd);
}

int tracker_run(const struct work *work, struct failure *failure)
{
	static struct tracker tracker = { .n_sockets = 1 };
	struct tracker *t = &tracker;
	int r = work->report->tracking == TRACKING_ON ? claim_disk(work) : -EWOULDBLOCK;

	if (r == -EWOULDBLOCK)
		return 0;
	t->device = work->device;
	t->sockets[0] = (struct pollfd){ r, POLLIN, 0 };
	trace_sweep();
	r = r < 0 ? r : enable_events(t);
	for (unsigned i = 0; r == 0 && i < CANARY_ATTEMPTS; i++)
		r = try_canary(t);
	if (r == 0) {
		work->report->tracking = TRACKING_CANARY;
		r = device_refuse(t->device, work->state);
		return r < 0 ? fail_errno(failure, -r, "record that the disk cannot be tracked")
			     : 0;
	}
	r = r < 0 ? r : watch(t, 0, false);
	if (r == 0 &&
	    (chdir("/") < 0 || umount2(SANDBOX_VOLUME, MNT_DETACH) < 0 || !sandbox_limit(0)))
		r = -errno;
	if (r < 0)
		return fail_errno(failure, -r, "start the tracker");
	stage_announce(work, STAGE_READY);
	r = follow(t);
	return r < 0 ? fail_errno(failure, -r, "follow the writes of the disk") : 0;
}
