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
#define TLS_HANDSHAKE 0x16
#define REQUEST_BYTES 256

static constexpr size_t CONNECTION_BYTES = 256 << 10; /* the library reads half of it at once */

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

	if (mhd_load(&endpoint->mhd, nullptr) < 0)
		return -ELIBACC;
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

/* --- requests */

static enum MHD_Result on_request(void *userdata, struct MHD_Connection *connection,
				  const char *path, const char *method, const char *,
				  const char *data, size_t *size, void **begun)
{
	struct endpoint *endpoint = userdata;
	struct endpoint_request *request = &endpoint->request;

	if (!*begun) {
		*begun = endpoint->connection = connection;
		*request =
			(struct endpoint_request){ .method = method,
						   .path = path,
						   .digest = endpoint->mhd.lookup_connection_value(
							   connection, MHD_GET_ARGUMENT_KIND,
							   "digest") };
	} else if (*size) {
		endpoint->error = endpoint->take(request, data, *size, endpoint->userdata);
		request->bytes += *size;
		*size = 0;
	} else {
		endpoint->error = endpoint->serve(request, endpoint->userdata);
	}
	return endpoint->error ? MHD_NO : MHD_YES;
}

static ssize_t read_no_body(void *, uint64_t, char *, size_t)
{
	return MHD_CONTENT_READER_END_WITH_ERROR;
}

/* If the answer cannot be sent, the engine's push fails. */
void endpoint_answer(struct endpoint *endpoint, unsigned status, uint64_t bytes,
		     const char *const *headers)
{
	const struct mhd *mhd = &endpoint->mhd;
	struct MHD_Response *response =
		mhd->create_response_from_callback(bytes, 1, read_no_body, nullptr, nullptr);

	if (!response)
		mem_exhausted();
	mhd->add_response_header(response, "Connection", "close");
	for (; headers && *headers; headers += 2)
		mhd->add_response_header(response, headers[0], headers[1]);
	mhd->queue_response(endpoint->connection, status, response);
	mhd->destroy_response(response);
}

/* --- connections */

/* Runs the session's loop if it is due, and waits for `fd`, which may be -1. Returns whether that
 * is readable, -ESRCH or -EINTR. */
static int poll_input(struct endpoint *endpoint, int fd, int wait_ms)
{
	struct pollfd fds[] = { { .fd = fd, .events = POLLIN },
				{ .fd = endpoint->client, .events = POLLIN } };

	if (boot_now_usec() >= endpoint->pause_usec) {
		if (await_pause(endpoint->ctl, 1) < 0)
			return -EINTR;
		endpoint->pause_usec = boot_now_usec() + WAIT_MS * 1000ULL;
	}
	if (poll(fds, ARRAY_SIZE(fds), wait_ms) <= 0)
		return 0;
	return fds[1].revents ? -ESRCH : 1;
}

/* An engine tries TLS first, and continues without it only if the answer is one of HTTP. The
 * library would close such a connection without an answer. */
static int serve_connection(struct endpoint *endpoint, struct MHD_Daemon *daemon, int *fd,
			    const struct sockaddr_in *peer)
{
	const uint64_t until_usec = boot_now_usec() + FIRST_BYTE_USEC;
	const struct mhd *mhd = &endpoint->mhd;
	const bool trusted = is_trusted(endpoint, peer);
	char first = 0;
	int r = 0;

	while (trusted && r == 0 && boot_now_usec() < until_usec)
		r = poll_input(endpoint, *fd, WAIT_MS);
	if (r <= 0 || recv(*fd, &first, 1, MSG_PEEK) != 1 || first == TLS_HANDSHAKE) {
		_cleanup_free_ char *text =
			xasprintf("HTTP/1.1 %d -\r\nConnection: close\r\nContent-Length: 0\r\n\r\n",
				  trusted ? 400 : 403);

		/* Unread bytes would turn the close into a reset. */
		recv(*fd, nullptr, CONNECTION_BYTES, MSG_TRUNC | MSG_DONTWAIT);
		send(*fd, text, strlen(text), MSG_NOSIGNAL | MSG_DONTWAIT);
		return MIN2(r, 0);
	}
	if (mhd->add_connection(daemon, fd_steal(fd), (const struct sockaddr *)peer,
				sizeof(*peer)) != MHD_YES)
		return -errno;
	while ((r = poll_input(endpoint, -1, 0)) == 0 &&
	       mhd->get_daemon_info(daemon, MHD_DAEMON_INFO_CURRENT_CONNECTIONS)->num_connections)
		if (mhd->run_wait(daemon, WAIT_MS) != MHD_YES)
			return -EIO;
	return endpoint->error ?: r;
}

int endpoint_serve(struct endpoint *endpoint)
{
	struct MHD_Daemon *daemon = endpoint->mhd.start_daemon(
		MHD_USE_EPOLL | MHD_USE_NO_LISTEN_SOCKET, 0, nullptr, nullptr, on_request, endpoint,
		MHD_OPTION_CONNECTION_MEMORY_LIMIT, CONNECTION_BYTES, MHD_OPTION_END);
	int r = 0;

	if (!daemon)
		return -(errno ?: EIO);
	endpoint->error = 0;
	while (r >= 0 && (r = poll_input(endpoint, endpoint->listener, WAIT_MS)) >= 0) {
		struct sockaddr_in peer = { 0 };
		socklen_t size = sizeof(peer);
		_cleanup_close_ int fd = -1;

		if (r == 0)
			continue;
		fd = accept4(endpoint->listener, (struct sockaddr *)&peer, &size, SOCK_CLOEXEC);
		if (fd >= 0)
			r = serve_connection(endpoint, daemon, &fd, &peer);
		else if (errno != EAGAIN && errno != ECONNABORTED)
			r = -errno;
	}
	endpoint->mhd.stop_daemon(daemon);
	return r;
}
