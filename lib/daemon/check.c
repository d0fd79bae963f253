/* Checks of files, disks, limits, ports, projections and the clock. */
#include "lib/daemon/check.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <pwd.h>
#include <stdio.h>
#include <sys/inotify.h>
#include <sys/resource.h>
#include <unistd.h>

#include "lib/daemon/disk.h"
#include "lib/base/file.h"
#include "lib/base/str.h"
#include "lib/bus/bus-private.h"

#define DESCRIPTORS_PERCENT 90
#define JUMP_USEC (10 * 60 * 1000000ull)

static char *user_name(uid_t uid)
{
	const struct passwd *user = getpwuid(uid);

	return user ? xstrdup(user->pw_name) : xasprintf("%u", (unsigned)uid);
}

/* --- files */

/* Parses the file into scratch values, so the daemon's configuration is unchanged. */
static int parse_config(const struct config_row *rows, const char *path, struct failure *failure)
{
	_cleanup_free_ struct config_row *scratch = NULL;
	_cleanup_free_ max_align_t *values = NULL;
	size_t count = 0;
	int r;

	while (rows[count].key)
		count++;
	scratch = xmemdup(rows, (count + 1) * sizeof(*rows));
	values = xcalloc(count + 1, sizeof(*values));
	for (size_t i = 0; i < count; i++)
		scratch[i].offset = i * sizeof(*values);
	r = config_read(scratch, values, path, true, failure);
	config_clear(scratch, values);
	return r;
}

void check_config(struct problem_list *list, const struct config_row *rows, const char *path)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *word = str_quote(path);
	int r = parse_config(rows, path, &failure);

	if (r >= 0 || r == -ENOENT || r == -EMFILE || r == -ENFILE)
		return;
	if (r == -EACCES)
		problem_raise(list, PROBLEM_CONFIG_INVALID, OBJECT_OF(path),
			      next_local("run `chmod 644 %s`", word), "cannot read %s: %s", path,
			      strerror(-r));
	else
		problem_raise(list, PROBLEM_CONFIG_INVALID, OBJECT_OF(path),
			      next_step_new("correct that file, or the next start will fail"), "%s",
			      failure.message);
}

static void add_inaccessible(struct problem_list *list, const char *verb, const char *path,
			     int error)
{
	_cleanup_free_ char *user = user_name(geteuid()), *word = str_quote(path);

	if (error == EACCES)
		problem_raise(list, PROBLEM_PATH_INACCESSIBLE, OBJECT_OF(path),
			      next_local("run `chown %s %s && chmod u+rwX %s`", user, word, word),
			      "cannot %s %s: %s", verb, path, strerror(error));
	else
		problem_raise(
			list, PROBLEM_PATH_INACCESSIBLE, OBJECT_OF(path),
			next_step_new("%s",
				      error == ENOENT
					      ? "restore it, and restart the daemon"
					      : "repair its file system and remount it read-write"),
			"cannot %s %s: %s", verb, path, strerror(error));
}

void check_directory(struct problem_list *list, const char *path)
{
	const struct dirent *entry;
	_cleanup_(closedirp) DIR *directory = NULL;

	if (access(path, R_OK | W_OK | X_OK) < 0) {
		add_inaccessible(list, "write to", path, errno);
		return;
	}
	directory = opendir(path);
	if (!directory)
		return; /* check_descriptors() reports the reason */
	while ((entry = readdir(directory))) {
		_cleanup_free_ char *file = NULL;

		if (entry->d_type != DT_REG)
			continue;
		file = xasprintf("%s/%s", path, entry->d_name);
		if (access(file, R_OK) < 0 && errno != ENOENT)
			add_inaccessible(list, "read", file, errno);
	}
}

/* --- disks */

static const char *const disk_texts[] = {
	[DISK_FEW_INODES] = "is nearly full",
	[DISK_FEW_BYTES] = "is nearly full",
	[DISK_NO_INODES] = "has no free inodes",
	[DISK_NO_BYTES] = "is full",
};

const char *check_disk_full(const char *path)
{
	struct disk disk;
	const enum disk_state state = disk_read(path, &disk) < 0 ? DISK_GOOD : disk_judge(&disk);

	return disk_is_full(state) ? disk_texts[state] : NULL;
}

static char *disk_figures(const struct disk *disk, enum disk_state state)
{
	_cleanup_free_ char *room = size_human(disk->free_bytes);

	if (state == DISK_FEW_BYTES)
		return xasprintf(": %u %% used, %s free",
				 disk_percent(disk->used_bytes, disk->free_bytes), room);
	if (state == DISK_FEW_INODES)
		return xasprintf(": %u %% of its inodes used",
				 disk_percent(disk->used_inodes, disk->free_inodes));
	return xstrdup("");
}

void check_disk_room(struct problem_list *list, const char *label, const char *path,
		     const struct disk *disk)
{
	const enum disk_state state = disk_judge(disk);
	_cleanup_free_ char *figures = NULL;
	struct problem *problem;

	if (state == DISK_GOOD)
		return;
	figures = disk_figures(disk, state);
	problem = problem_add(list, PROBLEM_DISK_FULL, OBJECT_OF(label),
			      next_step_new("free up space on that disk"),
			      "the disk used by %s %s (%s)%s", label, disk_texts[state], path,
			      figures);
	problem->advisory = !disk_is_full(state);
	problem->severity = disk_is_full(state);
	if (!problem->device)
		problem->device = disk_device(path);
}

void check_disk(struct problem_list *list, const char *label, const char *path)
{
	struct disk disk;

	if (disk_read(path, &disk) == 0)
		check_disk_room(list, label, path, &disk);
}

/* --- limits */

/* The kernel returns the lowest free descriptor, so that number is a lower bound on the count of
 * open descriptors. */
void check_descriptors(struct problem_list *list, const char *name)
{
	int fd = open("/", O_PATH | O_CLOEXEC), error = fd < 0 ? errno : 0;
	struct rlimit limit = { .rlim_cur = RLIM_INFINITY };

	if (fd >= 0)
		close(fd);
	getrlimit(RLIMIT_NOFILE, &limit);
	if (error == ENFILE)
		problem_raise(list, PROBLEM_OPEN_FILES, NULL,
			      next_step_new("raise fs.file-max with sysctl"),
			      "the system-wide open file limit has been reached");
	else if (error == EMFILE ||
		 (fd >= 0 && (rlim_t)fd * 100 / DESCRIPTORS_PERCENT >= limit.rlim_cur))
		problem_raise(
			list, PROBLEM_OPEN_FILES, NULL,
			next_step_new("raise LimitNOFILE= in its unit, then restart the unit"),
			"%s is at or near its limit of %llu open files", name,
			(unsigned long long)limit.rlim_cur);
}

/* inotify_init1 also returns EMFILE when the process has no free descriptor. */
static bool has_free_descriptor(void)
{
	int fd = open("/", O_PATH | O_CLOEXEC);

	return fd >= 0 && close(fd) == 0;
}

static void add_inotify(struct problem_list *list, const char *limit)
{
	_cleanup_free_ char *user = user_name(geteuid());

	problem_raise(list, PROBLEM_INOTIFY_LIMIT, OBJECT_OF(limit),
		      next_step_new("stop the program that is using them, or raise "
				    "fs.inotify.max_user_%s with sysctl",
				    limit),
		      "user %s has reached the limit on inotify %s", user, limit);
}

void check_inotify(struct problem_list *list, const char *path)
{
	_cleanup_close_ int fd = inotify_init1(IN_CLOEXEC);

	if (fd < 0) {
		if (errno == EMFILE && has_free_descriptor())
			add_inotify(list, "instances");
		return;
	}
	if (path && inotify_add_watch(fd, path, IN_DELETE_SELF) < 0 && errno == ENOSPC)
		add_inotify(list, "watches");
}

/* --- ports */

static bool find_listener(const char *table, unsigned port, uid_t *ret_uid)
{
	_cleanup_free_ char *line = NULL;
	_cleanup_(fclosep) FILE *file = fopen(table, "re");
	size_t room = 0;
	int r = 0;

	if (!file)
		return false;
	while (r == 0 && getline(&line, &room, file) > 0)
		r = bus_listener_parse(line, port, ret_uid);
	return r > 0;
}

void check_port(struct problem_list *list, unsigned port, const char *user)
{
	_cleanup_free_ char *owner = NULL;
	uid_t uid;

	if (!find_listener("/proc/self/net/tcp", port, &uid) &&
	    !find_listener("/proc/self/net/tcp6", port, &uid))
		return;
	owner = user_name(uid);
	if (uid != geteuid() && !streq(owner, user))
		problem_raise(
			list, PROBLEM_PORT_TAKEN, OBJECT_OF(NUMBER_TEXT(port)),
			next_step_new(
				"stop that program (run `ss -ltnp sport = %u` to identify it)",
				port),
			"a program running as user %s is listening on port %u, which %s needs",
			owner, port, user);
}

/* --- projections and the clock */

void check_projection(struct problem_list *list, const struct projection *projection)
{
	uint64_t since_usec = projection_stale_since(projection);
	const char *text = projection_stale_reason(projection);
	const char *step = projection_stale_step(projection);
	_cleanup_free_ char *since = NULL, *reason = text ? next_strip(text, step) : NULL;

	if (!since_usec)
		return;
	since = time_format(since_usec);
	problem_date(problem_add(list, PROBLEM_VIEW_STALE, NULL, next_of_hint(step),
				 "the view of the store is stale: %s",
				 reason ? reason : "it is not loaded yet"),
		     since);
}

void check_clock(struct problem_list *list, struct check_clock *clock, uint64_t real_usec,
		 uint64_t boot_usec)
{
	int64_t offset = (int64_t)(real_usec - boot_usec), jump = offset - clock->offset_usec;
	bool accepted = clock->jumped_usec && boot_usec - clock->jumped_usec >= JUMP_USEC;

	if (!clock->offset_usec || llabs(jump) <= CHECK_CLOCK_USEC || accepted) {
		*clock = (struct check_clock){ .offset_usec = offset };
		return;
	}
	if (!clock->jumped_usec)
		clock->jumped_usec = boot_usec;
	problem_raise(
		list, PROBLEM_CLOCK_JUMPED, NULL,
		next_step_new(NEXT_CLOCK
			      "; if the new time is correct, this problem clears within 10 min"),
		"the clock has jumped %s by %lld s", jump > 0 ? "forward" : "back",
		(llabs(jump) + 500000) / 1000000);
}
