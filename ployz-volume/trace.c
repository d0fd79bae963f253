/* Creates and reads instances of tracefs. A BPF program can hide a tracepoint from perf events, but
 * not from an instance. */
#include <fcntl.h>
#include <sys/file.h>
#include <sys/mount.h>

#include "ployz-volume/tracking.h"

#define INSTANCE_PREFIX "ployz-"
/* Of all processors together, and the least of one. An event takes about 60 bytes. */
static constexpr long BUFFERS_KB = 4096;
static constexpr long BUFFER_MIN_KB = 512;
static constexpr size_t READ_BYTES = 64 << 10;

int trace_mount(void)
{
	_cleanup_close_ int context = fsopen("tracefs", FSOPEN_CLOEXEC), top = -1, event = -1;

	if (context >= 0 && fsconfig(context, FSCONFIG_CMD_CREATE, nullptr, nullptr, 0) == 0)
		top = fsmount(context, FSMOUNT_CLOEXEC, 0);
	event = openat(top, "events/block/block_rq_complete/enable", O_RDONLY | O_CLOEXEC);
	return event < 0 ? -1 : fd_steal(&top);
}

static int open_locked(int parent, const char *name, int lock)
{
	_cleanup_close_ int fd = openat(parent, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	return fd < 0 || flock(fd, lock) < 0 ? -errno : fd_steal(&fd);
}

/* This lock keeps a sweep from an instance that its tracker has not locked yet. */
static int lock_instances(int tracefs)
{
	return open_locked(tracefs, "instances", LOCK_EX);
}

static int remove_instance(int instances, const char *name)
{
	const int fd = open_locked(instances, name, LOCK_EX | LOCK_NB);

	closep(&fd);
	if (fd >= 0 && unlinkat(instances, name, AT_REMOVEDIR) < 0)
		log_errno(LOG_WARNING, -errno, "cannot remove the instance %s of tracefs", name);
	return 0;
}

void trace_sweep(void)
{
	_cleanup_close_ int tracefs = trace_mount();
	_cleanup_close_ int instances = lock_instances(tracefs);

	if (instances >= 0)
		subvolume_each(instances, INSTANCE_PREFIX, remove_instance);
}

static int put(const struct trace *trace, const char *name, const char *value)
{
	_cleanup_close_ int fd = openat(trace->directory, name, O_WRONLY | O_CLOEXEC);

	return fd < 0 ? -errno : fd_write(fd, value, strlen(value));
}

/* Without `overwrite`, the events would not show an overflow. The buffer gets its size before it
 * has a reader or a writer. */
int trace_open(struct trace *trace, int tracefs)
{
	_cleanup_close_ int instances = lock_instances(tracefs);
	_cleanup_free_ char *name = xasprintf(INSTANCE_PREFIX "%08x", arc4random());
	_cleanup_free_ char *size =
		xasprintf("%ld", MAX2(BUFFERS_KB / sysconf(_SC_NPROCESSORS_ONLN), BUFFER_MIN_KB));
	const char *const settings[][2] = {
		{ "options/overwrite", "1" },
		{ "options/context-info", "0" },
		{ "buffer_size_kb", size },
	};
	int r = 0;

	if (instances < 0)
		return instances;
	if (mkdirat(instances, name, S_IRWXU) < 0)
		return -errno;
	trace->directory = open_locked(instances, name, LOCK_SH);
	/* Only older kernels have this option, which costs time at each switch of tasks. */
	put(trace, "options/record-cmd", "0");
	for (size_t i = 0; r == 0 && i < ARRAY_SIZE(settings); i++)
		r = put(trace, settings[i][0], settings[i][1]);
	if (r < 0)
		return r;
	trace->events = openat(trace->directory, "trace_pipe", O_RDONLY | O_NONBLOCK | O_CLOEXEC);
	trace->power = openat(trace->directory, "tracing_on", O_WRONLY | O_CLOEXEC);
	return trace->events < 0 || trace->power < 0 ? -errno : 0;
}

int trace_enable(const struct trace *trace, const char *event, const char *filter)
{
	_cleanup_free_ char *filter_name = xasprintf("events/%s/filter", event);
	_cleanup_free_ char *enable_name = xasprintf("events/%s/enable", event);

	return put(trace, filter_name, filter) ?: put(trace, enable_name, "1");
}

int trace_switch(const struct trace *trace, bool on)
{
	return fd_write(trace->power, on ? "1" : "0", 1);
}

/* The kernel ends each read with a whole line. */
int trace_drain(const struct trace *trace, void (*fn)(const char *line, void *userdata),
		void *userdata)
{
	static char text[READ_BYTES];
	ssize_t size = 0;

	while ((size = read(trace->events, text, sizeof(text) - 1)) > 0) {
		char *rest = text;

		text[size] = '\0';
		for (const char *line = nullptr; (line = strtok_r(rest, "\n", &rest));)
			fn(line, userdata);
	}
	return size < 0 && errno != EAGAIN ? -errno : 0;
}
