/* Sends jobs to ployz-volume as agentd does, and prints the answers.
 *
 *   volume-job SOCKET JOB               one job; JOB is JSON
 *   volume-job SOCKET JOB FILE          one job, whose stream is written to the file
 *   volume-job SOCKET JOB SOCKET JOB    two jobs, each with one end of a loopback TCP connection
 *
 * Each line has the number of the job and one answer, or "closed" if no final answer came. The exit
 * code is 0 if every job is done. */
#include <fcntl.h>
#include <poll.h>

#include "tests/tool/volume-job.h"

/* Prints one answer, and returns its state. */
static int print_answer(int number, int fd)
{
	_cleanup_(volume_step_freep) struct volume_step *step = NULL;
	char text[VOLUME_MESSAGE_MAX];
	ssize_t size = recv(fd, text, sizeof(text), 0);

	if (size <= 0) {
		printf("%d closed\n", number);
		return VOLUME_STEP_FAILED;
	}
	printf("%d %.*s\n", number, (int)size, text);
	must(codec_parse(&volume_step_schema, text, (size_t)size, CODEC_STRICT, (void **)&step,
			 NULL),
	     "the answer");
	return step->state;
}

static void save_stream(int stream, const char *path)
{
	_cleanup_close_ int file = must(creat(path, 0600), path);
	char buffer[BUFSIZ];

	for (int size; (size = must((int)read(stream, buffer, sizeof(buffer)), "read")) > 0;)
		must(fd_write(file, buffer, (size_t)size), path);
	close(stream);
}

int main(int argc, char **argv)
{
	struct pollfd jobs[2] = { { -1, POLLIN, 0 }, { -1, POLLIN, 0 } };
	int ends[2] = { -1, -1 }, code = 0;

	if (argc < 3 || argc > 5) {
		fputs("usage: volume-job SOCKET JOB [FILE | SOCKET JOB]\n", stderr);
		return 2;
	}
	setlinebuf(stdout);
	if (argc > 3)
		connect_ends(ends);
	jobs[0].fd = send_job(argv[1], argv[2], ends[0]);
	if (argc == 5)
		jobs[1].fd = send_job(argv[3], argv[4], ends[1]);
	if (argc == 4)
		save_stream(ends[1], argv[3]);
	while (jobs[0].fd >= 0 || jobs[1].fd >= 0) {
		must(poll(jobs, ARRAY_SIZE(jobs), -1), "poll");
		for (int i = 0; i < 2; i++) {
			int state = jobs[i].revents ? print_answer(i + 1, jobs[i].fd)
						    : VOLUME_STEP_RUNNING;

			if (state != VOLUME_STEP_RUNNING)
				close(fd_steal(&jobs[i].fd));
			code |= state == VOLUME_STEP_FAILED;
		}
	}
	return code;
}
