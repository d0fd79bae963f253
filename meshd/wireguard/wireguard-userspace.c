/* Reads and configures a userspace WireGuard device through the socket of wireguard-go or a
 * compatible program. */
#include "meshd/wireguard/wireguard.h"

#include <poll.h>
#include <sys/inotify.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <sys/un.h>
#include <unistd.h>

#define DIRECTORY "/run/wireguard"
#define SOCKET_PATH DIRECTORY "/%s.sock"
/* The socket is created shortly before the program starts accepting connections. */
#define ACCEPT_MS 20
/* The program needs no I/O to answer, so the timeout is short. A timeout is reported, and the
 * request is repeated later. */
#define ANSWER_SECONDS 1
#define ANSWER_MAX (4u << 20) /* the answer for 200 peers takes 60 KiB */
#define GET "get=1\n\n"

static int open_socket(const char *device)
{
	const struct timeval limit = { .tv_sec = ANSWER_SECONDS };
	struct sockaddr_un address = { .sun_family = AF_UNIX };
	int fd, r;

	snprintf(address.sun_path, sizeof(address.sun_path), SOCKET_PATH, device);
	fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
	if (fd < 0)
		return -errno;
	if (setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof(limit)) < 0 ||
	    setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof(limit)) < 0 ||
	    connect(fd, (const struct sockaddr *)&address, sizeof(address)) < 0) {
		r = -errno;
		close(fd);
		return r;
	}
	return fd;
}

static bool is_complete(const struct strbuf *answer)
{
	return answer->size >= 2 && streq(answer->text + answer->size - 2, "\n\n");
}

/* The answer ends with an empty line. */
static int ask(const char *device, const char *request, struct strbuf *answer)
{
	_cleanup_close_ int fd = open_socket(device);
	int r = fd < 0 ? fd : fd_write(fd, request, strlen(request));

	while (r >= 0 && !is_complete(answer)) {
		char part[4096];
		ssize_t n = recv(fd, part, sizeof(part), 0);

		if (n < 0 && errno == EINTR)
			continue;
		if (n <= 0 || answer->size > ANSWER_MAX)
			r = n < 0 ? -errno : -EBADMSG;
		else
			strbuf_add(answer, part, (size_t)n);
		explicit_bzero(part, sizeof(part));
	}
	/* An expired SO_RCVTIMEO is reported as EAGAIN. */
	return r == -EAGAIN ? -ETIMEDOUT : r;
}

static int userspace_get(const char *device, struct wireguard_device *ret)
{
	_cleanup_(strbuf_clear) struct strbuf answer = { .secret = true };
	int r = ask(device, GET, &answer);

	return r < 0 ? r : wireguard_parse_get(answer.text, ret);
}

static int userspace_set(const char *device, const struct wireguard_changes *changes)
{
	_cleanup_(strbuf_clear) struct strbuf answer = STRBUF_INIT;
	char *request = wireguard_print_set(changes);
	int r = ask(device, request, &answer);

	free_wiped(request);
	return r < 0 ? r : wireguard_parse_errno(answer.text);
}

void wireguard_userspace_wait(const char *device, uint64_t usec)
{
	_cleanup_close_ int events = inotify_init1(IN_CLOEXEC | IN_NONBLOCK);
	struct pollfd changed = { .fd = events, .events = POLLIN };
	uint64_t now = boot_now_usec(), end = now + usec;
	char unread[4096];

	/* The service manager creates the directory before it starts the program. */
	if (events < 0 || inotify_add_watch(events, DIRECTORY, IN_CREATE) < 0)
		return;
	for (; now < end; now = boot_now_usec()) {
		_cleanup_close_ int fd = open_socket(device);

		if (fd >= 0)
			return;
		if (now + usec == end)
			log_info("waiting for the userspace WireGuard program to create %s",
				 device);
		poll(&changed, 1, fd == -ECONNREFUSED ? ACCEPT_MS : (int)((end - now) / 1000 + 1));
		while (read(events, unread, sizeof(unread)) > 0)
			;
	}
}

const struct wireguard_ops wireguard_userspace = {
	.label = "userspace",
	.get = userspace_get,
	.set = userspace_set,
};
