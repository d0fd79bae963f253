/* Passes bytes between the sending rsync and the stream, without copying them. */
#include <fcntl.h>
#include <net/if.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

#include "ployz-volume/ployz-volume.h"

#define PIPE_BYTES (1024 * 1024)

/* Ends the output of `to` when the input of `from` ends or either fails. */
static void pump(int from, int to, _Atomic int64_t *count)
{
	int ends[2] = { -1, -1 };
	ssize_t held = 0, moved = 0;

	if (pipe2(ends, O_CLOEXEC) == 0)
		fcntl(ends[0], F_SETPIPE_SZ, PIPE_BYTES);
	while (held == 0 && (held = splice(from, NULL, ends[1], NULL, PIPE_BYTES, 0)) > 0)
		while (held > 0 && (moved = splice(ends[0], NULL, to, NULL, (size_t)held, 0)) > 0) {
			held -= moved;
			*count += moved;
		}
	shutdown(to, SHUT_WR);
	closep(&ends[0]);
	closep(&ends[1]);
}

static void *pump_answers(void *userdata)
{
	const struct relay *relay = userdata;
	_Atomic int64_t received_bytes = 0;

	pump(relay->stream, relay->local, &received_bytes);
	return NULL;
}

static void *serve(void *userdata)
{
	struct relay *relay = userdata;
	pthread_t answers;

	relay->local = accept4(relay->listener, NULL, NULL, SOCK_CLOEXEC);
	if (relay->local >= 0 && pthread_create(&answers, NULL, pump_answers, relay) == 0) {
		pump(relay->local, relay->stream, relay->sent_bytes);
		pthread_join(answers, NULL);
	}
	/* The reset wakes an rsync that is blocked in a write. */
	closep(&relay->local);
	return NULL;
}

int relay_start(struct relay *relay, int stream, _Atomic int64_t *sent_bytes)
{
	const struct sockaddr_in address = { .sin_family = AF_INET,
					     .sin_port = htons(RELAY_PORT),
					     .sin_addr = { htonl(INADDR_LOOPBACK) } };
	struct ifreq loopback = { .ifr_name = "lo", .ifr_flags = IFF_UP };
	_cleanup_close_ int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	int error;

	if (fd < 0 || ioctl(fd, SIOCSIFFLAGS, &loopback) < 0 ||
	    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){ 1 }, sizeof(int)) < 0 ||
	    bind(fd, (const struct sockaddr *)&address, sizeof(address)) < 0 || listen(fd, 1) < 0)
		return -errno;
	*relay = (struct relay){ .listener = fd, .stream = stream, .sent_bytes = sent_bytes };
	error = pthread_create(&relay->thread, NULL, serve, relay);
	if (error == 0)
		fd_steal(&fd);
	return -error;
}

void relay_finish(struct relay *relay, bool deliver)
{
	shutdown(relay->listener, SHUT_RDWR);
	if (!deliver)
		shutdown(relay->stream, SHUT_RDWR);
	pthread_join(relay->thread, NULL);
	close(relay->listener);
}
