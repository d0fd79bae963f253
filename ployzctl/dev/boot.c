/* `ployzctl dev boot`: the init process of a lab machine, which sets up mounts and runs one
 * program. */
#include <fcntl.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "lib/base/program.h"
#include "ployzctl/dev/dev.h"

#define GROUPS "/sys/fs/cgroup"
#define RESOLVERS "/etc/resolv.conf"
#define RESOLVERS_BEHIND "/run/systemd/resolve/resolv.conf"
#define RESOLVERS_BYTES 65536

/* The private mounts of a machine; all other files are shared with the host. The contents of a
 * tmpfs are lost when the machine is turned off. */
static const struct {
	const char *type, *at, *options;
	bool optional;
} mounts[] = {
	{ "proc", "/proc", NULL, false },
	{ "tmpfs", "/run", "mode=755", false },
	{ "tmpfs", "/dev/shm", "mode=1777", false },
	{ "sysfs", "/sys", NULL, false },
	{ "cgroup2", GROUPS, NULL, true },
};

/* Makes all mounts private. The root mount is not accessible inside a chroot, so setns() first
 * moves the process to the real root; chroot() then restores the original root. */
static int separate_mounts(void)
{
	_cleanup_close_ int root = open("/", O_PATH | O_CLOEXEC),
			    here = open(".", O_PATH | O_CLOEXEC);
	_cleanup_close_ int own = open("/proc/self/ns/mnt", O_RDONLY | O_CLOEXEC);

	if (root < 0 || here < 0 || own < 0 || setns(own, CLONE_NEWNS) < 0 ||
	    mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL) < 0 || fchdir(root) < 0 ||
	    chroot(".") < 0 || fchdir(here) < 0)
		return -errno;
	return 0;
}

/* The machine's resolv.conf. With systemd-resolved, /etc/resolv.conf links to a file in /run that
 * lists a resolver on the host's loopback address. Inside the machine, that file lists the upstream
 * resolvers instead. */
struct resolvers {
	char *path; /* NULL: the file is not in /run */
	char *text;
};

static void resolvers_clear(struct resolvers *resolvers)
{
	free(resolvers->path);
	free(resolvers->text);
}

static void read_resolvers(struct resolvers *ret)
{
	_cleanup_free_ char *path = realpath(RESOLVERS, NULL);

	if (path && str_starts(path, "/run/") &&
	    (file_read(RESOLVERS_BEHIND, RESOLVERS_BYTES, &ret->text, NULL) == 0 ||
	     file_read(path, RESOLVERS_BYTES, &ret->text, NULL) == 0))
		ret->path = steal(path);
}

static int write_resolvers(const struct resolvers *resolvers)
{
	_cleanup_free_ char *directory = NULL;
	int r;

	if (!resolvers->path)
		return 0;
	directory = xstrndup(resolvers->path,
			     (size_t)(strrchr(resolvers->path, '/') - resolvers->path));
	r = directory_make(directory, 0755);
	return r < 0 ? r
		     : file_write_atomic(resolvers->path, resolvers->text, strlen(resolvers->text),
					 0644);
}

/* Moves this process to a child cgroup, because a cgroup that contains processes cannot delegate
 * the memory controller to the containers' cgroups. */
static int leave_root_group(void)
{
	_cleanup_close_ int fd = -1;
	int r;

	if (access(GROUPS "/cgroup.procs", F_OK) < 0)
		return 0;
	r = directory_make(GROUPS "/init", 0755);
	if (r < 0)
		return r;
	fd = open(GROUPS "/init/cgroup.procs", O_WRONLY | O_CLOEXEC);
	return fd < 0 ? -errno : fd_write(fd, "0", 1);
}

static int make_machine(const char *name, const char *run)
{
	_cleanup_(resolvers_clear) struct resolvers resolvers = { .path = NULL };
	int r = sethostname(name, strlen(name)) < 0 || unshare(CLONE_NEWCGROUP) < 0
			? -errno
			: separate_mounts();

	read_resolvers(&resolvers);
	for (size_t i = 0; r >= 0 && i < ARRAY_SIZE(mounts); i++)
		if (mount(mounts[i].type, mounts[i].at, mounts[i].type, MS_NOSUID | MS_NODEV,
			  mounts[i].options) < 0 &&
		    !mounts[i].optional)
			r = -errno;
	if (r >= 0)
		r = leave_root_group();
	if (r >= 0)
		r = write_resolvers(&resolvers);
	/* Remove the pid files and sockets of the previous boot. */
	if (r >= 0)
		dev_remove_tree(run);
	return r;
}

static int run_program(char **argv, const sigset_t *before, pid_t *ret_pid)
{
	const struct program_options options = {
		.argv = argv,
		.mask = before,
		.report = program_report,
	};

	return program_start(&options, ret_pid);
}

/* Forwards signals and reaps all children, including orphans, until the program exits. */
static int supervise_main(pid_t program, const sigset_t *signals)
{
	for (;;) {
		int signal = sigwaitinfo(signals, NULL), status;
		pid_t pid;

		if (signal > 0 && signal != SIGCHLD)
			kill(program, signal);
		while ((pid = waitpid(-1, &status, WNOHANG)) > 0)
			if (pid == program)
				return WIFEXITED(status) ? WEXITSTATUS(status)
							 : 128 + WTERMSIG(status);
	}
}

int verb_dev_boot(_unused_ struct ployzctl *ctl, const struct command *command)
{
	static const int taken[] = { SIGCHLD, SIGTERM, SIGINT, SIGHUP };
	char **argv = command->argv;
	sigset_t signals, before;
	pid_t program;
	int r;

	if (command->argc < 4 || getpid() != 1)
		return session_refuse(FAILURE_INVALID, "run `ployzctl dev --machines N`",
				      "cannot boot a machine: `dev boot` is for internal use");
	/* The kernel kills the machine when the lab process exits. */
	prctl(PR_SET_PDEATHSIG, SIGKILL);
	sigemptyset(&signals);
	for (size_t i = 0; i < ARRAY_SIZE(taken); i++)
		sigaddset(&signals, taken[i]);
	sigprocmask(SIG_BLOCK, &signals, &before);
	r = make_machine(argv[1], argv[2]);
	if (r < 0)
		return session_refuse(FAILURE_FAILED, NULL, "cannot boot machine %s: %s", argv[1],
				      strerror(-r));
	unsetenv("DOCKER_HOST"); /* DOCKER_HOST refers to the host's engine */
	r = run_program(argv + 3, &before, &program);
	if (r < 0)
		return session_refuse(FAILURE_FAILED, NULL, "cannot run %s: %s", argv[3],
				      strerror(-r));
	return supervise_main(program, &signals);
}
