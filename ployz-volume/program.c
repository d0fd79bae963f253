/* Runs cp, tar or btrfs in the sandbox, and ends a stream that one of them has written. */
#include <fcntl.h>
#include <sys/socket.h>
#include <sys/wait.h>

#include "ployz-volume/ployz-volume.h"

int program_run(const char *path, char *const *argv, uint64_t capabilities, int input, int output,
		struct failure *failure)
{
	_cleanup_close_ int nothing = open("/dev/null", O_RDWR | O_CLOEXEC);
	_cleanup_(fclosep) FILE *log = NULL;
	_cleanup_free_ char *line = NULL, *last = NULL;
	size_t room = 0;
	int ends[2], status;
	pid_t pid;

	if (access(path, X_OK) < 0)
		return failure_set(failure, FAILURE_FAILED,
				   streq(path, PROGRAM_BTRFS) ? "run `apt-get install btrfs-progs`"
							      : NULL,
				   "%s is not installed", path);
	if (nothing < 0 || pipe2(ends, O_CLOEXEC) < 0 || !(log = fdopen(ends[0], "r")))
		return fail_errno(failure, errno, "start %s", argv[0]);
	pid = sandbox_spawn(path, argv, capabilities,
			    (const int[]){ input < 0 ? nothing : input,
					   output < 0 ? nothing : output, ends[1] });
	close(ends[1]);
	while (getline(&line, &room, log) > 0) {
		/* tar ends with a line that gives no reason. */
		if (strstr(line, "previous errors"))
			continue;
		free(last);
		last = str_valid(line, strcspn(line, "\n"));
	}
	if (pid < 0 || waitpid(pid, &status, 0) < 0)
		return fail_errno(failure, pid < 0 ? -pid : errno, "run %s", argv[0]);
	if (status == 0)
		return 0;
	return failure_set(failure, FAILURE_FAILED,
			   last && strstr(last, strerror(ENOSPC)) ? verdict_hint(ENOSPC) : NULL,
			   "%s has failed: %s", argv[0], last ? last : "it has printed no reason");
}

int stream_drain(int stream)
{
	char buffer[BUFSIZ];
	ssize_t size;

	while ((size = recv(stream, buffer, sizeof(buffer), 0)) > 0)
		continue;
	return size < 0 ? -errno : 0;
}

int stream_finish(int stream)
{
	return shutdown(stream, SHUT_WR) < 0 ? -errno : stream_drain(stream);
}
