/* Finds the disk below a volume, decides whether it can be tracked, and reads its counters. */
#include <fcntl.h>
#include <linux/magic.h>
#include <sys/sysmacros.h>
#include <sys/vfs.h>

#include "lib/daemon/disk.h"
#include "ployz-volume/tracking.h"

#define REFUSED "refused"
static constexpr size_t TEXT_BYTES = 512;
/* The columns of a disk's statistics. */
enum {
	READS,
	READ_SECTORS = 2,
	WRITES = 4,
	WRITE_SECTORS = 6,
	IN_FLIGHT = 8,
	DISCARD_SECTORS = 13
};

/* Reads up to `count` numbers, each followed by one separator. Returns 0 or a negative errno. */
static int read_numbers(int fd, uint64_t *numbers, size_t count)
{
	char text[TEXT_BYTES] = {};
	char *at = text;

	if (pread(fd, text, sizeof(text) - 2, 0) < 0)
		return -errno;
	for (size_t i = 0; i < count; i++, at++)
		numbers[i] = strtoull(at, &at, 10);
	return 0;
}

static bool read_attribute(int directory, const char *name, uint64_t *numbers, size_t count)
{
	_cleanup_close_ int fd = openat(directory, name, O_RDONLY | O_CLOEXEC);

	return fd >= 0 && read_numbers(fd, numbers, count) == 0;
}

int device_count(const struct device *device, struct counts *ret)
{
	uint64_t columns[DISCARD_SECTORS + 1] = {};
	const int r = read_numbers(device->counters, columns, ARRAY_SIZE(columns));

	*ret = (struct counts){ .requests = columns[READS] + columns[WRITES],
				.sectors = columns[READ_SECTORS] + columns[WRITE_SECTORS],
				.changed_sectors =
					columns[WRITE_SECTORS] + columns[DISCARD_SECTORS],
				.in_flight = columns[IN_FLIGHT] };
	return r;
}

char *device_file(const struct device *device, const char *suffix)
{
	return xasprintf("tracker.%u:%u.%s", major(device->file_system), minor(device->file_system),
			 suffix);
}

int device_refuse(const struct device *device, int state)
{
	_cleanup_free_ char *name = device_file(device, REFUSED);

	return mknodat(state, name, S_IFREG | S_IRUSR, 0) < 0 && errno != EEXIST ? -errno : 0;
}

static enum tracking open_disk(struct device *device)
{
	_cleanup_free_ char *path = xasprintf("/sys/dev/block/%u:%u", major(device->file_system),
					      minor(device->file_system));
	_cleanup_close_ int part = open(path, O_PATH | O_CLOEXEC), disk = -1;
	uint64_t start = 0, size = 0, number[2] = {};

	disk = openat(part, read_attribute(part, "start", &start, 1) ? ".." : ".",
		      O_PATH | O_CLOEXEC);
	device->counters = openat(disk, "stat", O_RDONLY | O_CLOEXEC);
	if (device->counters < 0 || !read_attribute(disk, "dev", number, ARRAY_SIZE(number)) ||
	    !read_attribute(part, "size", &size, 1))
		return TRACKING_KERNEL;
	device->disk = makedev((unsigned)number[0], (unsigned)number[1]);
	device->start_bytes = start * SECTOR_BYTES;
	device->size_bytes = size * SECTOR_BYTES;
	device->has_queue = faccessat(disk, "mq", F_OK, 0) == 0;
	if (!device->has_queue && faccessat(disk, "../subsysnqn", F_OK, 0) == 0)
		return TRACKING_MULTIPATH;
	return TRACKING_ON;
}

enum tracking device_open(struct device *device, const char *path, int state)
{
	_cleanup_(strv_freep) char **options = disk_options(path);
	_cleanup_free_ char *refused = nullptr;
	_cleanup_close_ int tracefs = -1;
	struct statfs fs;
	struct stat st;

	*device = (struct device){ .counters = -1,
				   .lazy_times = !options || strv_contains(options, "lazytime") };
	if (statfs(path, &fs) < 0 || stat(path, &st) < 0 || fs.f_type != EXT4_SUPER_MAGIC)
		return TRACKING_FILE_SYSTEM;
	if (strv_contains(options, "data=journal"))
		return TRACKING_JOURNAL;
	device->file_system = st.st_dev;
	refused = device_file(device, REFUSED);
	if (faccessat(state, refused, F_OK, 0) == 0)
		return TRACKING_CANARY;
	tracefs = trace_mount();
	return tracefs < 0 ? TRACKING_KERNEL : open_disk(device);
}
