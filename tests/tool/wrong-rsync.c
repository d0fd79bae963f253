/* Stands in for the receiver's rsync: runs the real one, and then changes the first byte of the
 * file `balance` in the copy, without changing its size or mtime. */
#include <fcntl.h>
#include <sys/stat.h>
#include <sys/wait.h>

#include "lib/base/base.h"

#define REAL_RSYNC "/usr/bin/rsync"
#define VICTIM "/main/volume/balance" /* as the sandbox of ployz-volume shows it */

static int damage(void)
{
	_cleanup_close_ int fd = open(VICTIM, O_WRONLY | O_CLOEXEC);
	struct stat st;

	if (fd < 0)
		return errno == ENOENT ? 0 : -1;
	if (fstat(fd, &st) < 0 || write(fd, "!", 1) != 1)
		return -1;
	return futimens(fd, (struct timespec[]){ st.st_atim, st.st_mtim });
}

int main(_unused_ int argc, char **argv)
{
	const pid_t pid = fork();
	int status = 0;

	if (pid == 0) {
		execv(REAL_RSYNC, argv);
		_exit(EXIT_FAILURE);
	}
	if (pid < 0 || waitpid(pid, &status, 0) < 0 || !WIFEXITED(status) || damage() < 0)
		return EXIT_FAILURE;
	return WEXITSTATUS(status);
}
