/* Stops the programs left running by an earlier `ployzctl dev` that used the same directory and was
 * killed. */
#include <dirent.h>
#include <poll.h>
#include <signal.h>
#include <unistd.h>

#include "lib/base/program.h"
#include "ployzctl/dev/dev.h"

#define KILLED_MS 1000 /* time allowed for a killed process to close its files */
/* Time allowed for an orderly exit; an engine stops its containers first. */
#define ENDING_MS 20000
#define ENVIRONMENT_BYTES (4 << 20)

/* Returns the pid in the file, or 0 if the pid is missing, invalid or that of this process. */
static pid_t read_pid(const char *path)
{
	_cleanup_free_ char *text = NULL;
	int64_t pid;

	if (file_read(path, 64, &text, NULL) < 0)
		return 0;
	text[strcspn(text, "\n")] = '\0';
	return int_parse(text, 2, INT32_MAX, &pid) < 0 || pid == getpid() ? 0 : (pid_t)pid;
}

static bool ends_within(pid_t pid, int ms)
{
	_cleanup_close_ int fd = program_watch(pid);
	struct pollfd process = { .fd = fd, .events = POLLIN };

	return fd < 0 ? fd == -ESRCH : poll(&process, 1, ms) > 0;
}

void dev_previous_await(const char *lock)
{
	pid_t pid = read_pid(lock);

	if (pid)
		ends_within(pid, KILLED_MS);
}

/* Whether the process was started by `dev`, judging by NOTIFY_SOCKET in its environment. The check
 * is needed because the pid may have been reused. */
static bool is_program(const struct dev *dev, pid_t pid)
{
	_cleanup_free_ char *path = xasprintf("/proc/%d/environ", (int)pid), *environment = NULL;
	_cleanup_free_ char *mark = xasprintf("NOTIFY_SOCKET=%s/notify", dev->run);
	size_t size = 0;

	return file_read(path, ENVIRONMENT_BYTES, &environment, &size) == 0 &&
	       memmem(environment, size, mark, strlen(mark) + 1);
}

static int end_program(const struct dev *dev, const char *name, pid_t pid, struct failure *failure)
{
	/* Wait before checking the environment: an exiting process releases its environment before
	 * it closes its files. */
	if (ends_within(pid, KILLED_MS) || !is_program(dev, pid))
		return 0;
	dev_print(dev,
		  "waiting for %s (pid %d) to exit: it was left running when an earlier `ployzctl "
		  "dev` was killed",
		  name, (int)pid);
	kill(pid, SIGCONT);
	if (ends_within(pid, ENDING_MS))
		return 0;
	dev_print(dev, "%s did not exit in time; killing it", name);
	kill(-pid, SIGKILL);
	if (ends_within(pid, ENDING_MS))
		return 0;
	return failure_set(failure, FAILURE_FAILED,
			   "repeat the command after that process has exited",
			   "cannot use directory %s: %s (pid %d) is still running from an earlier "
			   "`ployzctl dev`",
			   dev->dir, name, (int)pid);
}

int dev_previous_end(const struct dev *dev, struct failure *failure)
{
	_cleanup_(closedirp) DIR *directory = opendir(dev->run);
	const struct dirent *entry;
	int r = 0;

	if (!directory)
		return failure_set(failure, FAILURE_FAILED, NULL, "cannot read %s: %s", dev->run,
				   strerror(errno));
	while (r >= 0 && (entry = readdir(directory))) {
		_cleanup_free_ char *path = xasprintf("%s/%s", dev->run, entry->d_name);
		_cleanup_free_ char *name = xstrndup(entry->d_name, strcspn(entry->d_name, "."));
		pid_t pid = streq(entry->d_name + strlen(name), ".pid") ? read_pid(path) : 0;

		if (pid)
			r = end_program(dev, name, pid, failure);
	}
	return r;
}
