/* counted: a minimal HTTP service that counts its connections, for benchmarks.
 *
 *   counted PORT
 *
 * Listens on every IPv4 address. Each request is answered with `ok`, by one thread, and the
 * connection is kept; `GET /count` returns the numbers of connections and requests so far. A
 * request has to arrive in one piece, without a body. */
#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#define EVENTS 64
#define REQUEST_MAX 65536

static unsigned long connections, requests;

static int listen_at(int port)
{
	struct sockaddr_in at = { .sin_family = AF_INET, .sin_port = htons((uint16_t)port) };
	int on = 1, fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

	setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on));
	if (bind(fd, (struct sockaddr *)&at, sizeof(at)) < 0 || listen(fd, 1024) < 0) {
		perror("counted");
		exit(1);
	}
	return fd;
}

static void accept_one(int epoll, int listener)
{
	int on = 1, fd = accept4(listener, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);
	struct epoll_event event = { .events = EPOLLIN, .data.fd = fd };

	if (fd < 0)
		return;
	connections++;
	setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
	epoll_ctl(epoll, EPOLL_CTL_ADD, fd, &event);
}

static void answer(int fd)
{
	static char request[REQUEST_MAX];
	ssize_t size = recv(fd, request, sizeof(request) - 1, 0);
	char body[64] = "ok\n", reply[256];
	int length;

	if (size <= 0) {
		if (size == 0 || errno != EAGAIN)
			close(fd);
		return;
	}
	request[size] = '\0';
	if (strncmp(request, "GET /count ", 11) == 0)
		snprintf(body, sizeof(body), "connections %lu requests %lu\n", connections,
			 requests);
	else
		requests++;
	length = snprintf(
		reply, sizeof(reply),
		"HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\nContent-Length: %zu\r\n\r\n%s",
		strlen(body), body);
	if (send(fd, reply, (size_t)length, MSG_NOSIGNAL) < 0)
		close(fd);
}

int main(int argc, char **argv)
{
	int port = argc == 2 ? atoi(argv[1]) : 0, listener, epoll = epoll_create1(EPOLL_CLOEXEC);
	struct epoll_event events[EVENTS], event = { .events = EPOLLIN };

	if (port < 1 || port > 65535) {
		fputs("usage: counted PORT\n", stderr);
		return 2;
	}
	listener = listen_at(port);
	event.data.fd = listener;
	epoll_ctl(epoll, EPOLL_CTL_ADD, listener, &event);
	for (;;) {
		int n = epoll_wait(epoll, events, EVENTS, -1);

		for (int i = 0; i < n; i++)
			if (events[i].data.fd == listener)
				accept_one(epoll, listener);
			else
				answer(events[i].data.fd);
	}
}
