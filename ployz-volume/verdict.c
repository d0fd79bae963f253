/* Separates the errors of rsync from the effects of files that change during a pass (pure). */
#include <sys/wait.h>

#include "ployz-volume/ployz-volume.h"

/* Exit codes of rsync. */
enum { RSYNC_SOCKET = 10, RSYNC_STREAM = 12, RSYNC_PARTIAL = 23, RSYNC_VANISHED = 24 };

const char *verdict_hint(int error)
{
	switch (error) {
	case ENOSPC:
	case EDQUOT:
		return "free up space on that disk, and repeat the command";
	case EPIPE:
	case ECONNRESET:
	case ETIMEDOUT:
		return "run `ployzctl doctor` to check both machines, and repeat the command";
	default:
		return NULL;
	}
}

int fail_errno(struct failure *failure, int error, const char *format, ...)
{
	_cleanup_free_ char *what = NULL;
	va_list args;

	va_start(args, format);
	what = xvasprintf(format, args);
	va_end(args);
	failure_set(failure, FAILURE_FAILED, verdict_hint(error), "cannot %.600s: %s", what,
		    strerror(error));
	return -error;
}

int fail_full(struct failure *failure, int error)
{
	failure_set(failure, FAILURE_FAILED, verdict_hint(error),
		    "the disk of the new copy is full (%s)", strerror(error));
	return -error;
}

/* rsync ends the message of a failed system call with "(ERRNO)". Returns 0 for other lines. */
static int errno_of(const char *line)
{
	const char *open = strrchr(line, '(');
	char *end;
	long number = open ? strtol(open + 1, &end, 10) : 0;

	return number > 0 && number < INT_MAX && streq(end, ")") ? (int)number : 0;
}

/* Whether the error arises when a listed file is removed, truncated or replaced by another type. */
static bool is_race(const char *line, int error)
{
	if (verdict_is_race(error))
		return true;
	/* Having replaced a directory by a hard link, rsync still asks for its default ACL. */
	if (error == EACCES && str_starts(line, "rsync: [generator] get_acl: ") &&
	    strstr(line, ", ACL_TYPE_DEFAULT): "))
		return true;
	/* rsync.c interrupts the opening of a FIFO. */
	if (error == EINTR && str_starts(line, "rsync: [sender] send_files failed to open "))
		return true;
	return str_starts(line, "rsync: [sender] ") &&
	       (error == ENODATA || error == EISDIR || error == ENXIO || error == EINVAL ||
		error == ERANGE || error == EACCES);
}

void verdict_read(struct verdict *verdict, const char *line)
{
	/* The receiver's lines begin with a date, a time and "[PID] ". */
	const char *stamp = line[0] >= '0' && line[0] <= '9' ? strstr(line, "] ") : NULL;
	const char *start = stamp ? stamp + 2 : line;
	_cleanup_free_ char *text = xstrndup(start, strcspn(start, "\n"));
	int error = str_starts(text, "file has vanished") ? ENOENT : errno_of(text);

	/* rsync has listed a file, but has not found the file's parent as a directory. */
	if (str_starts(text, "ABORTING due to invalid path from sender: "))
		verdict->abandoned = "a directory of the volume changed while rsync listed it";
	/* rsync has sent a changed file again, and then reports the file's other names too late. */
	if (str_starts(text, "Invalid packet at end of run "))
		verdict->abandoned = "a file with several names changed while rsync read it";
	if (verdict->error || is_race(text, error) || !text[0])
		return;
	/* The last line only names the exit code. */
	if (verdict->message && str_starts(text, "rsync error: "))
		return;
	free(verdict->message);
	verdict->message = steal(text);
	verdict->error = error;
}

int verdict_judge(const struct verdict *verdict, int status, struct failure *failure)
{
	int code = WIFEXITED(status) ? WEXITSTATUS(status) : -1, error = verdict->error;

	if (!error && (code == 0 || code == RSYNC_PARTIAL || code == RSYNC_VANISHED))
		return 0;
	if (error == ENOSPC || error == EDQUOT)
		return fail_full(failure, error);
	if (code < 0)
		return failure_set(failure, FAILURE_FAILED, "repeat the command",
				   "rsync was killed by signal %d", WTERMSIG(status));
	if (verdict->abandoned && (!error || error == EPIPE || error == ECONNRESET)) {
		failure_set(failure, FAILURE_FAILED, "repeat the command", "%s",
			    verdict->abandoned);
		return VERDICT_ABANDONED;
	}
	if (!error && (code == RSYNC_SOCKET || code == RSYNC_STREAM))
		error = ECONNRESET;
	return failure_set(failure, FAILURE_FAILED, verdict_hint(error),
			   "rsync exited with code %d: %s", code, verdict->message ?: "no message");
}

void verdict_clear(struct verdict *verdict)
{
	free(verdict->message);
}

bool verdict_is_race(int error)
{
	return error == ENOENT || error == ENOTDIR || error == ELOOP;
}
