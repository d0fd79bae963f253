/* Manages the cgroup that contains all processes of a lab machine, including its containers. */
#include <dirent.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

#include "ployzctl/dev/lab.h"

#define EMPTY_MS 2000 /* how long to wait for killed processes to leave the cgroup */

int cgroup_hierarchy(void)
{
	_cleanup_close_ int fs = fsopen("cgroup2", FSOPEN_CLOEXEC);
	int mount;

	if (fs < 0 || fsconfig(fs, FSCONFIG_CMD_CREATE, NULL, NULL, 0) < 0)
		return -errno;
	mount = fsmount(fs, FSMOUNT_CLOEXEC, 0);
	return mount < 0 ? -errno : mount;
}

static int put(int group, const char *file, const char *text)
{
	_cleanup_close_ int fd = openat(group, file, O_WRONLY | O_CLOEXEC);

	return fd < 0 ? -errno : fd_write(fd, text, strlen(text));
}

int cgroup_make(int hierarchy, const char *name)
{
	int group;

	cgroup_remove(hierarchy, name);
	if (mkdirat(hierarchy, name, 0755) < 0 && errno != EEXIST)
		return -errno;
	group = openat(hierarchy, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	return group < 0 ? -errno : group;
}

int cgroup_freeze(int group, bool frozen)
{
	return put(group, "cgroup.freeze", frozen ? "1" : "0");
}

/* Waits until cgroup.events reports that the cgroup is empty. */
static void await_empty(int group)
{
	_cleanup_close_ int fd = openat(group, "cgroup.events", O_RDONLY | O_CLOEXEC);
	struct pollfd events = { .fd = fd, .events = POLLPRI };
	char text[128] = "";

	while (events.fd >= 0 && pread(events.fd, text, sizeof(text) - 1, 0) > 0 &&
	       strstr(text, "populated 1") && poll(&events, 1, EMPTY_MS) > 0)
		;
}

/* Recursively removes the child cgroups, such as those of containers. */
static void remove_below(int group)
{
	_cleanup_(closedirp) DIR *directory = fdopendir(dup(group));
	const struct dirent *entry;

	while (directory && (entry = readdir(directory))) {
		_cleanup_close_ int below = -1;

		if (entry->d_type != DT_DIR || entry->d_name[0] == '.')
			continue;
		below = openat(group, entry->d_name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
		if (below < 0)
			continue;
		remove_below(below);
		unlinkat(group, entry->d_name, AT_REMOVEDIR);
	}
}

void cgroup_remove(int hierarchy, const char *name)
{
	_cleanup_close_ int group = openat(hierarchy, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	if (group < 0)
		return;
	put(group, "cgroup.kill", "1");
	await_empty(group);
	remove_below(group);
	if (unlinkat(hierarchy, name, AT_REMOVEDIR) < 0)
		log_warning("cannot remove control group %s: %s", name, strerror(errno));
}
