/* Confines a job to one volume, and its programs to the capabilities that they need. */
#include <fcntl.h>
#include <linux/capability.h>
#include <sched.h>
#include <signal.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>

#include "lib/base/program.h"
#include "ployz-volume/ployz-volume.h"

#define FOR_PROGRAMS (MS_RDONLY | MS_NOSUID | MS_NODEV)
#define FOR_DATA (MS_NOSUID | MS_NODEV | MS_NOEXEC | MS_NOSYMFOLLOW | MS_NOATIME)
/* The daemon closes its output before it opens its log, whose reader must not see an end. */
#define SPARE_FD 3
#define STATVFS_NOSYMFOLLOW 0x2000 /* ST_NOSYMFOLLOW, which glibc 2.36 lacks */

/* Without `use chroot`, rsync would rewrite the targets of symbolic links. */
static const char rsync_config[] = "log file = " SANDBOX_LOG "\n"
				   "reverse lookup = no\n"
				   "[volume]\n"
				   "path = " SANDBOX_VOLUME_PARENT "\n"
				   "use chroot = yes\n"
				   "munge symlinks = no\n"
				   "numeric ids = yes\n"
				   "read only = no\n"
				   "write only = yes\n"
				   "uid = 0\n"
				   "gid = 0\n";

struct binding {
	const char *from; /* NULL: left out */
	const char *to;
	bool directory;
	unsigned long flags;
	int fd;
};

/* The new root is the working directory. Mounts below `from` are left out. */
static int bind_path(const struct binding *binding)
{
	_cleanup_free_ char *from = xasprintf("/proc/self/fd/%d", binding->fd);
	const char *to = binding->to + 1;
	struct statvfs fs;

	if ((binding->directory ? mkdir(to, 0755) : mknod(to, S_IFREG | 0600, 0)) < 0 ||
	    mount(from, to, NULL, MS_BIND, NULL) < 0 ||
	    mount(NULL, to, NULL, MS_REMOUNT | MS_BIND | binding->flags, NULL) < 0 ||
	    statvfs(to, &fs) < 0)
		return -errno;
	/* Linux before 5.10 ignores the flag. */
	if ((binding->flags & MS_NOSYMFOLLOW) && !(fs.f_flag & STATVFS_NOSYMFOLLOW))
		return -EOPNOTSUPP;
	return 0;
}

/* Mounts an empty root on `scratch`, and makes it the working directory. */
static int make_root(const char *scratch)
{
	if (mount("tmpfs", scratch, "tmpfs", MS_NOSUID | MS_NODEV, "mode=755,size=64k") < 0 ||
	    chdir(scratch) < 0 || symlink("usr/lib", "lib") < 0 ||
	    symlink("usr/lib64", "lib64") < 0 || mkdir("dev", 0755) < 0 ||
	    mkdir("." SANDBOX_VOLUME_PARENT, 0755) < 0 ||
	    mkdir("." SANDBOX_VOLUME_PARENT SANDBOX_BASIS_PARENT, 0755) < 0 ||
	    mkdir("." SANDBOX_SOURCE_PARENT, 0755) < 0 || mkfifo("." SANDBOX_LOG, 0600) < 0)
		return -errno;
	return file_write_atomic("." SANDBOX_RSYNC_CONFIG, rsync_config, strlen(rsync_config),
				 0600);
}

/* cp needs /proc/self/fd for a directory to which its owner may not write. A user namespace can
 * refuse the mount; cp then fails for such a directory, and names it. */
static void mount_proc(void)
{
	if (mkdir("proc", S_IRWXU) == 0)
		mount("proc", "proc", "proc", FOR_PROGRAMS | MS_NOEXEC, "subset=pid");
}

/* In a chroot, / is not the root of the mount namespace, which the next two functions need. Joining
 * the namespace again leaves the chroot. */
static int make_private(int mounts)
{
	_cleanup_close_ int root = open("/", O_PATH | O_CLOEXEC);
	_cleanup_close_ int here = open(".", O_PATH | O_CLOEXEC);

	if (root < 0 || here < 0 || setns(mounts, CLONE_NEWNS) < 0 ||
	    mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL) < 0 || fchdir(root) < 0)
		return -errno;
	/* NOLINTNEXTLINE(clang-analyzer-unix.Chroot): `here` lies inside the restored root. */
	return chroot(".") < 0 || fchdir(here) < 0 ? -errno : 0;
}

static int switch_root(int mounts)
{
	_cleanup_close_ int root = open(".", O_PATH | O_CLOEXEC);

	if (root < 0 || setns(mounts, CLONE_NEWNS) < 0 || fchdir(root) < 0 ||
	    syscall(SYS_pivot_root, ".", ".") < 0 || umount2(".", MNT_DETACH) < 0 ||
	    chdir("/") < 0 || mount(NULL, "/", NULL, MS_REMOUNT | MS_BIND | FOR_PROGRAMS, NULL) < 0)
		return -errno;
	return 0;
}

int sandbox_enter(const struct sandbox *sandbox, struct failure *failure)
{
	struct binding bindings[] = {
		{ "/usr", "/usr", true, FOR_PROGRAMS, -1 },
		{ "/dev/null", "/dev/null", false, MS_RDONLY | MS_NOSUID | MS_NOEXEC, -1 },
		{ sandbox->rsync, SANDBOX_RSYNC, false, FOR_PROGRAMS, -1 },
		{ sandbox->volume, SANDBOX_VOLUME, true,
		  FOR_DATA | (sandbox->writable ? 0 : MS_RDONLY), -1 },
		{ sandbox->source, SANDBOX_SOURCE, true, FOR_DATA | MS_RDONLY, -1 },
		{ sandbox->basis, SANDBOX_BASIS, true, FOR_DATA | MS_RDONLY, -1 },
	};
	struct binding *end = bindings + ARRAY_SIZE(bindings);
	_cleanup_close_ int mounts = -1;
	int r;

	if (unshare(CLONE_NEWNS | CLONE_NEWNET | CLONE_NEWIPC) == 0)
		mounts = open("/proc/self/ns/mnt", O_RDONLY | O_CLOEXEC);
	r = mounts < 0 ? -errno : make_private(mounts);
	if (r < 0)
		return fail_errno(failure, -r, "create the namespaces of the job");
	/* The new root may cover these paths. */
	for (struct binding *b = bindings; b < end; b++) {
		if (!b->from)
			continue;
		b->fd = open(b->from, O_PATH | O_CLOEXEC | (b->directory ? O_DIRECTORY : 0));
		if (b->fd < 0)
			return fail_errno(failure, errno, "open %s", b->from);
	}
	r = make_root(sandbox->scratch);
	if (r < 0)
		return fail_errno(failure, -r, "create the root directory of the job");
	for (struct binding *b = bindings; b < end; b++) {
		r = b->from ? bind_path(b) : 0;
		closep(&b->fd);
		if (r < 0)
			return fail_errno(failure, -r, "mount %s for the job", b->from);
	}
	if (sandbox->source)
		mount_proc();
	r = switch_root(mounts);
	return r < 0 ? fail_errno(failure, -r, "enter the root directory of the job") : 0;
}

/* A program that root executes gets the bounding set and the inheritable set. */
bool sandbox_limit(uint64_t keep)
{
	struct __user_cap_header_struct header = { .version = _LINUX_CAPABILITY_VERSION_3 };
	struct __user_cap_data_struct sets[_LINUX_CAPABILITY_U32S_3] = { 0 };

	for (unsigned long bit = 0; prctl(PR_CAPBSET_READ, bit) >= 0; bit++)
		if (!(keep >> bit & 1) && prctl(PR_CAPBSET_DROP, bit) < 0)
			return false;
	if (syscall(SYS_capget, &header, sets) < 0)
		return false;
	for (size_t i = 0; i < ARRAY_SIZE(sets); i++) {
		sets[i].effective = sets[i].permitted &= (uint32_t)(keep >> 32 * i);
		sets[i].inheritable = 0;
	}
	return syscall(SYS_capset, &header, sets) == 0 &&
	       prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0;
}

static int confine_program(void *capabilities)
{
	if (dup2(STDERR_FILENO, SPARE_FD) < 0 || !sandbox_limit(*(const uint64_t *)capabilities))
		return -errno;
	return 0;
}

/* The line ends like an error of rsync. */
static void report_program(const char *name, int error)
{
	dprintf(STDERR_FILENO, "cannot run %s: %s (%d)\n", name, strerror(error), error);
}

pid_t sandbox_spawn(const char *path, char *const *argv, uint64_t capabilities, const int fds[3])
{
	const struct program_options options = {
		.argv = argv,
		.path = path,
		.environment = (char *[]){ NULL },
		.directory = "/",
		.fds = fds,
		.close_others = true,
		.keep_mask = true,
		.prepare = confine_program,
		.report = report_program,
		.userdata = &capabilities,
	};
	pid_t pid = 0;
	int r = program_start(&options, &pid);

	return r < 0 ? r : pid;
}
