/* Runs Podman as the container engine of a lab machine, isolated from the other machines. */
#include <sys/mount.h>
#include <unistd.h>

#include "ployzctl/dev/dev.h"

/* Podman's default pids limit needs a controller that the machine's cgroup may lack. */
#define SETTINGS "[containers]\npids_limit = 0\n"
/* As in ployz-podman.service. */
#define RUNTIME "[engine]\nruntime = \"runc\"\n"

/* Podman has no option to relocate these directories, which hold its IP address allocations and a
 * cache. */
static const char *const shared[] = { "/var/lib/cni", "/var/lib/containers" };

void dev_podman_note(struct dev *dev)
{
	for (size_t i = 0; i < ARRAY_SIZE(shared); i++)
		if (access(shared[i], F_OK) < 0)
			strv_push(&dev->leftovers, xstrdup(shared[i]));
}

int dev_podman_prepare(const struct dev *dev, struct failure *failure)
{
	_cleanup_free_ char *settings = xasprintf("%s/etc/containers.conf", dev->dir);
	_cleanup_free_ char *networks = xasprintf("%s/podman/networks", dev->dir);
	_cleanup_free_ char *runc = programs_find("runc");
	const char *text = runc ? SETTINGS RUNTIME : SETTINGS;
	int r = file_write_atomic(settings, text, strlen(text), 0644);

	if (r >= 0)
		r = directory_make(networks, 0700);
	for (size_t i = 0; r >= 0 && i < ARRAY_SIZE(shared); i++) {
		r = directory_make(shared[i], 0755);
		if (r >= 0 && mount("tmpfs", shared[i], "tmpfs", 0, "mode=755") < 0)
			r = -errno;
	}
	if (r < 0)
		return failure_set(failure, FAILURE_FAILED, NULL,
				   "cannot create the files for Podman: %s", strerror(-r));
	setenv("CONTAINERS_CONF", settings, 1);
	return 0;
}

char **dev_podman_command(const struct dev *dev)
{
	/* The vfs storage driver works on every file system. */
	static const char *const words[] = { "--storage-driver=vfs",
					     "--cgroup-manager=cgroupfs",
					     "--events-backend=file",
					     "--log-level=error",
					     "system",
					     "service",
					     "--time=0" };
	char **argv = NULL;

	strv_push(&argv, xstrdup(dev->engine_program));
	strv_push(&argv, xasprintf("--root=%s/podman/root", dev->dir));
	strv_push(&argv, xasprintf("--network-config-dir=%s/podman/networks", dev->dir));
	for (size_t i = 0; i < ARRAY_SIZE(words); i++)
		strv_push(&argv, xstrdup(words[i]));
	strv_push(&argv, xasprintf("unix://%s", dev->engine));
	return argv;
}
