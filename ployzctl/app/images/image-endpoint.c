/* An HTTP server on loopback that only root and this user can use. It serves one request at a time,
 * each on its own connection. */
#include "ployzctl/app/images/image-endpoint.h"

#include <arpa/inet.h>
#include <fcntl.h>
#include <libmnl/libmnl.h>
#include <linux/inet_diag.h>
#include <linux/sock_diag.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sched.h>

#include "lib/base/netlink.h"

/* Docker skips a small layer only if it has pushed the layer to the same port before. This port is
 * in the kernel's range for outgoing connections, in which servers do not listen. */
#define PREFERRED_PORT 47113
#define WAIT_MS 50
#define FIRST_BYTE_USEC (2 * 1000000ULL)
#define LINE_BYTES 4096
#define TLS_HANDSHAKE 0x16
#define REQUEST_BYTES 256

/* --- the socket */

static int listen_on(struct endpoint *endpoint, uint16_t port)
{
	_cleanup_close_ int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	struct sockaddr_in *address = &endpoint->address;
	socklen_t size = sizeof(*address);

	*address = (struct sockaddr_in){ .sin_family = AF_INET,
					 .sin_port = htons(port),
					 .sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
	if (fd < 0 || setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &(int){ 1 }, sizeof(int)) < 0 ||
	    bind(fd, (struct sockaddr *)address, size) < 0 || listen(fd, SOMAXCONN) < 0 ||
	    getsockname(fd, (struct sockaddr *)address, &size) < 0)
		return -errno;
	endpoint->listener = fd_steal(&fd);
	return 0;
}

static int open_sockets(struct endpoint *endpoint)
{
	int r = listen_on(endpoint, PREFERRED_PORT);

	if (r < 0)
		r = listen_on(endpoint, 0);
	return r < 0 ? r : netlink_open(NETLINK_SOCK_DIAG, 0, &endpoint->owners);
}

int endpoint_open(struct endpoint *endpoint)
{
	const struct ployzctl *ctl = endpoint->ctl;
	_cleanup_close_ int here = -1;
	int r = 0;

	if (!ctl->in_lab)
		return open_sockets(endpoint);
	here = open("/proc/self/ns/net", O_RDONLY | O_CLOEXEC);
	if (here < 0 || setns(ctl->first_network, CLONE_NEWNET) < 0)
		return -errno;
	r = open_sockets(endpoint);
	if (setns(here, CLONE_NEWNET) < 0)
		abort();
	return r;
}

void endpoint_close(struct endpoint *endpoint)
{
	closep(&endpoint->connection);
	closep(&endpoint->listener);
	netlink_close(endpoint->owners);
}

/* --- the other end of a connection */

/* A socket that its process has closed has no inode, and is reported as root's. */
static int on_socket(const struct nlmsghdr *header, void *userdata)
{
	const struct inet_diag_msg *found = mnl_nlmsg_get_payload(header);
	bool *trusted = userdata;

	*trusted = found->idiag_state == TCP_ESTABLISHED && found->idiag_inode &&
		   (found->idiag_uid == 0 || found->idiag_uid == geteuid());
	return MNL_CB_OK;
}

static bool is_trusted(const struct endpoint *endpoint, const struct sockaddr_in *peer)
{
	_Alignas(struct nlmsghdr) char buffer[REQUEST_BYTES];
	struct nlmsghdr *header = mnl_nlmsg_put_header(buffer);
	struct inet_diag_req_v2 *body = mnl_nlmsg_put_extra_header(header, sizeof(*body));
	bool trusted = false;

	header->nlmsg_type = SOCK_DIAG_BY_FAMILY;
	header->nlmsg_flags = NLM_F_REQUEST | NLM_F_ACK;
	*body = (struct inet_diag_req_v2){
		.sdiag_family = AF_INET,
		.sdiag_protocol = IPPROTO_TCP,
		.id = { .idiag_sport = peer->sin_port,
			.idiag_dport = endpoint->address.sin_port,
			.idiag_src = { peer->sin_addr.s_addr },
			.idiag_dst = { endpoint->address.sin_addr.s_addr },
			.idiag_cookie = { INET_DIAG_NOCOOKIE, INET_DIAG_NOCOOKIE } },
	};
	return netlink_ask(endpoint->owners, header, on_socket, &trusted) == 0 && trusted;
}

/* --- reading */

/* Waits until `fd` is readable, and runs the session's loop meanwhile. Returns 0, -ESRCH if the
 * client's process has ended, -ETIMEDOUT or -EINTR. */
static int await_input(struct endpoint *endpoint, int fd, uint64_t until_usec)
{
	struct pollfd fds[] = { { .fd = fd, .events = POLLIN },
				{ .fd = endpoint->client, .events = POLLIN } };

	while (!fds[0].revents) {
		if (boot_now_usec() >= endpoint->pause_usec) {
			if (await_pause(endpoint->ctl, 1) < 0)
				return -EINTR;
			endpoint->pause_usec = boot_now_usec() + WAIT_MS * 1000ULL;
		}
		if (boot_now_usec() >= until_usec)
			return -ETIMEDOUT;
		if (poll(fds, ARRAY_SIZE(fds), WAIT_MS) > 0 && fds[1].revents)
			return -ESRCH;
	}
	return 0;
}

/* Makes at least one byte available in the buffer. */
static int fill(struct endpoint *endpoint, uint64_t until_usec)
{
	ssize_t size = 0;
	int r = 0;

	if (endpoint->start < endpoint->end)
		return 0;
	r = await_input(endpoint, endpoint->connection, until_usec);
	if (r < 0)
		return r;
	size = read(endpoint->connection, endpoint->buffer, sizeof(endpoint->buffer));
	if (size <= 0)
		return -ECONNRESET;
	endpoint->start = 0;
	endpoint->end = (size_t)size;
	return 0;
}

/* Stores the line without its end. */
static int read_line(struct endpoint *endpoint, char line[LINE_BYTES])
{
	for (size_t size = 0; size < LINE_BYTES; size++) {
		const int r = fill(endpoint, UINT64_MAX);

		if (r < 0)
			return r;
		line[size] = endpoint->buffer[endpoint->start++];
		if (line[size] == '\n') {
			line[size] = '\0';
			line[strcspn(line, "\r")] = '\0';
			return 0;
		}
	}
	return -EBADMSG;
}

static int read_header(const char *line, struct endpoint_request *request)
{
	static const char length[] = "Content-Length: ";

	if (strcasecmp(line, "Transfer-Encoding: chunked") == 0)
		request->chunked = true;
	else if (strncasecmp(line, length, strlen(length)) == 0)
		return int_parse(line + strlen(length), 0, INT64_MAX, &request->bytes);
	return 0;
}

/* An engine tries TLS first, and continues without it if the answer is one of HTTP. */
static int read_head(struct endpoint *endpoint, struct endpoint_request *request)
{
	char line[LINE_BYTES];
	int r = fill(endpoint, boot_now_usec() + FIRST_BYTE_USEC);

	if (r == 0 && endpoint->buffer[0] == TLS_HANDSHAKE)
		r = -EBADMSG;
	if (r == 0)
		r = read_line(endpoint, line);
	if (r < 0)
		return r;
	*request = (struct endpoint_request){ 0 };
	if (sscanf(line, "%7s %511s", request->method, request->target) != 2)
		return -EBADMSG;
	do {
		r = read_line(endpoint, line);
		if (r == 0)
			r = read_header(line, request);
	} while (r == 0 && *line);
	return r;
}

int endpoint_next(struct endpoint *endpoint, struct endpoint_request *ret)
{
	for (;;) {
		struct sockaddr_in peer = { 0 };
		socklen_t size = sizeof(peer);
		int r = await_input(endpoint, endpoint->listener, UINT64_MAX);

		if (r < 0)
			return r;
		endpoint->start = endpoint->end = 0;
		endpoint->connection =
			accept4(endpoint->listener, (struct sockaddr *)&peer, &size, SOCK_CLOEXEC);
		if (endpoint->connection < 0 && errno != EAGAIN && errno != ECONNABORTED)
			return -errno;
		if (endpoint->connection < 0)
			continue;
		if (!is_trusted(endpoint, &peer)) {
			endpoint_answer(endpoint, 403, 0, "");
			continue;
		}
		r = read_head(endpoint, ret);
		if (r == 0 || r == -ESRCH || r == -EINTR)
			return r;
		endpoint_answer(endpoint, 400, 0, "");
	}
}

static int copy_bytes(struct endpoint *endpoint, uint64_t bytes, int file)
{
	while (bytes) {
		int r = fill(endpoint, UINT64_MAX);
		const size_t size = MIN2(bytes, endpoint->end - endpoint->start);

		if (r == 0)
			r = fd_write(file, endpoint->buffer + endpoint->start, size);
		if (r < 0)
			return r;
		endpoint->start += size;
		bytes -= size;
	}
	return 0;
}

int endpoint_copy(struct endpoint *endpoint, const struct endpoint_request *request, int file)
{
	char line[LINE_BYTES];
	uint64_t bytes = 0;
	int r = 0;

	if (!request->chunked)
		return copy_bytes(endpoint, (uint64_t)request->bytes, file);
	do {
		char *rest = NULL;

		r = read_line(endpoint, line);
		if (r < 0)
			return r;
		bytes = strtoull(line, &rest, 16);
		r = rest == line ? -EBADMSG : copy_bytes(endpoint, bytes, file);
		if (r == 0)
			r = read_line(endpoint, line);
	} while (r == 0 && bytes);
	return r;
}

/* If the answer cannot be sent, the engine's push fails. */
void endpoint_answer(struct endpoint *endpoint, int status, uint64_t bytes, const char *headers)
{
	_cleanup_free_ char *text =
		xasprintf("HTTP/1.1 %d -\r\nConnection: close\r\nContent-Length: %llu\r\n%s\r\n",
			  status, (unsigned long long)bytes, headers);

	send(endpoint->connection, text, strlen(text), MSG_NOSIGNAL | MSG_DONTWAIT);
	close(fd_steal(&endpoint->connection));
}
