/* Signals the processes of a command that `ployzctl exec` has started; neither the engines nor
 * agentd can. The runtime gives each command a session of its own. */
#include "ployz-volume/ployz-volume.h"

#include <signal.h>

#define CONTAINER_ID_LENGTH 64
#define POLL_USEC 50000
#define GRACE_POLLS 40 /* between SIGHUP and SIGKILL */
#define KILL_POLLS 10  /* a process may fork while its session is being killed */

/* Returns the number of processes, or a negative errno. */
static int signal_session(pid_t session, const char *container, int number)
{
	_cleanup_(closedirp) DIR *proc = opendir("/proc");
	const struct dirent *entry;
	int count = 0;

	if (!proc)
		return -errno;
	while ((entry = readdir(proc))) {
		int64_t pid;

		if (int_parse(entry->d_name, 2, INT_MAX, &pid) < 0 ||
		    getsid((pid_t)pid) != session ||
		    !process_is_in_container((pid_t)pid, container))
			continue;
		if (kill((pid_t)pid, number) < 0 && errno != ESRCH)
			return -errno;
		count++;
	}
	return count;
}

int signal_run(const struct volume_job *job, struct failure *failure)
{
	pid_t session;
	int r;

	if (!job->pid || !job->name || strspn(job->name, "0123456789abcdef") != CONTAINER_ID_LENGTH)
		return failure_set(failure, FAILURE_INVALID, NULL,
				   "cannot run job signal: it needs a pid and a container id");
	session = getsid((pid_t)job->pid);
	r = session > 0 ? signal_session(session, job->name, (int)job->signal) : 0;
	if (r == 0)
		r = -ESRCH;
	for (int i = 0; job->signal == SIGHUP && r > 0 && i < GRACE_POLLS + KILL_POLLS; i++) {
		usleep(POLL_USEC);
		r = signal_session(session, job->name, i < GRACE_POLLS ? 0 : SIGKILL);
	}
	return r < 0 ? fail_errno(failure, -r, "signal process %lld", (long long)job->pid) : 0;
}
