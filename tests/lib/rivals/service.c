/* The web service that every system runs. It needs 1 s to start and 100 ms for a page, keeps
 * connections alive, and finishes its requests after SIGTERM. It answers with a random name, which
 * is also the name of its process.
 *
 *   service SITE    serves on port 8080; SITE only marks the process
 *   service check   exits with 0 if the service answers */
#include <arpa/inet.h>
#include <err.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/random.h>
#include <unistd.h>

#define PORT 8080
#define START_SEC 1
#define PAGE_USEC 100000
#define CHECK_TIMEOUT_SEC 10
#define HEALTH_REQUEST "GET /health "

static char name[16];
static int listener = -1;
static atomic_int open_requests;
static atomic_bool stopping;

/* Reads up to the empty line. Returns false if the connection ends or the buffer is full. */
static bool read_head(int fd, char *head, size_t size)
{
	size_t used = 0;

	do {
		ssize_t n = read(fd, head + used, size - 1 - used);

		if (n <= 0)
			return false;
		used += n;
		head[used] = '\0';
	} while (!strstr(head, "\r\n\r\n"));
	return true;
}

static void *serve_connection(void *argument)
{
	int fd = (int)(intptr_t)argument;
	bool last = false;
	char head[4096];

	while (!last && read_head(fd, head, sizeof(head))) {
		open_requests++;
		if (strncmp(head, HEALTH_REQUEST, strlen(HEALTH_REQUEST)) != 0)
			usleep(PAGE_USEC);
		last = stopping || strcasestr(head, "connection: close");
		dprintf(fd, "HTTP/1.1 200 OK\r\nContent-Length: %zu\r\n%s\r\n%s", strlen(name),
			last ? "Connection: close\r\n" : "", name);
		open_requests--;
	}
	close(fd);
	return NULL;
}

static void stop(int number)
{
	(void)number;
	stopping = true;
	shutdown(listener, SHUT_RDWR);
}

static void choose_name(void)
{
	unsigned id = 0;

	if (getrandom(&id, sizeof(id), 0) < 0)
		err(1, "cannot choose a name");
	snprintf(name, sizeof(name), "svc-%08x", id);
	prctl(PR_SET_NAME, name);
}

static void serve(void)
{
	struct sockaddr_in address = { .sin_family = AF_INET, .sin_port = htons(PORT) };

	signal(SIGPIPE, SIG_IGN);
	signal(SIGTERM, stop);
	choose_name();
	sleep(START_SEC);
	listener = socket(AF_INET, SOCK_STREAM, 0);
	if (listener < 0 ||
	    setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &(int){ 1 }, sizeof(int)) < 0 ||
	    bind(listener, (struct sockaddr *)&address, sizeof(address)) < 0 ||
	    listen(listener, 511) < 0)
		err(1, "cannot listen on port %d", PORT);
	while (!stopping) {
		intptr_t fd = accept(listener, NULL, NULL);
		pthread_t thread;

		if (fd >= 0 && pthread_create(&thread, NULL, serve_connection, (void *)fd) == 0)
			pthread_detach(thread);
	}
	do
		usleep(PAGE_USEC / 10);
	while (open_requests > 0);
}

static bool is_healthy(void)
{
	struct sockaddr_in address = {
		.sin_family = AF_INET,
		.sin_port = htons(PORT),
		.sin_addr.s_addr = htonl(INADDR_LOOPBACK),
	};
	int fd = socket(AF_INET, SOCK_STREAM, 0);
	char head[256];

	alarm(CHECK_TIMEOUT_SEC);
	return fd >= 0 && connect(fd, (struct sockaddr *)&address, sizeof(address)) == 0 &&
	       dprintf(fd, HEALTH_REQUEST "HTTP/1.1\r\n\r\n") > 0 &&
	       read_head(fd, head, sizeof(head));
}

int main(int argc, char **argv)
{
	if (argc != 2)
		errx(2, "usage: service SITE|check");
	if (strcmp(argv[1], "check") == 0)
		return is_healthy() ? 0 : 1;
	serve();
	return 0;
}
