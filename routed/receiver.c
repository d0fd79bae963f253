/* Receiver: reads HAProxy's log of failed requests from a datagram socket, and answers `failures`.
 * HAProxy drops a line rather than wait for the socket, whose queue holds
 * net.unix.max_dgram_qlen lines of all namespaces. */
#include <sys/epoll.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "routed/routed.h"

/* The limit of lines in each period bounds the CPU time that a flood takes. */
#define PERIOD_USEC 100000ULL
#define PERIOD_LINES 500

struct receiver {
	struct routed *routed;
	sd_event_source *source; /* owns the socket; NULL until that is open */
	int error;		 /* why the socket is not open */
	struct timer *timer;	 /* opens the socket, or ends the period */
	unsigned lines;		 /* in this period */
	uint64_t since_usec;	 /* when the socket was opened, since the epoch */
};

/* Returns false if no line is waiting. */
static bool receive_line(struct routed *routed, int fd)
{
	char line[LOG_LINE_BYTES + 1];
	struct timeval sent;
	_Alignas(struct cmsghdr) char control[CMSG_SPACE(sizeof(sent))];
	struct msghdr message = { .msg_iov = &(struct iovec){ line, LOG_LINE_BYTES },
				  .msg_iovlen = 1,
				  .msg_control = control,
				  .msg_controllen = sizeof(control) };
	const ssize_t size = recvmsg(fd, &message, 0);
	const struct cmsghdr *header = size < 0 ? NULL : CMSG_FIRSTHDR(&message);

	if (!header || header->cmsg_type != SCM_TIMESTAMP)
		return false;
	memcpy(&sent, CMSG_DATA(header), sizeof(sent));
	line[size] = '\0';
	failures_take(&routed->records, routed->table, line,
		      (uint64_t)sent.tv_sec * 1000000 + (uint64_t)sent.tv_usec, boot_now_usec());
	return true;
}

static int on_readable(sd_event_source *source, int fd, _unused_ uint32_t events, void *userdata)
{
	struct receiver *receiver = userdata;

	if (!timer_is_armed(receiver->timer))
		timer_arm(receiver->timer, PERIOD_USEC);
	while (receiver->lines < PERIOD_LINES && receive_line(receiver->routed, fd))
		receiver->lines++;
	if (receiver->lines == PERIOD_LINES)
		sd_event_source_set_enabled(source, SD_EVENT_OFF);
	return 0;
}

static int open_socket(struct receiver *receiver)
{
	const char *path = receiver->routed->log_socket;
	_cleanup_close_ int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	struct sockaddr_un address = { .sun_family = AF_UNIX };
	const int on = 1;
	int r;

	if (strlen(path) >= sizeof(address.sun_path))
		return -ENAMETOOLONG;
	strcpy(address.sun_path, path);
	/* HAProxy's user has routed's group. */
	if (fd < 0 || setsockopt(fd, SOL_SOCKET, SO_TIMESTAMP, &on, sizeof(on)) < 0 ||
	    (unlink(path) < 0 && errno != ENOENT) ||
	    bind(fd, (const struct sockaddr *)&address, sizeof(address)) < 0 ||
	    chmod(path, 0660) < 0)
		return -errno;
	r = sd_event_add_io(receiver->routed->loop, &receiver->source, fd, EPOLLIN, on_readable,
			    receiver);
	if (r < 0)
		return r;
	sd_event_source_set_io_fd_own(receiver->source, true);
	fd = -1;
	receiver->since_usec = time_now_usec();
	return 0;
}

static void on_timer(void *userdata)
{
	struct receiver *receiver = userdata;
	int r;

	if (receiver->source) {
		receiver->lines = 0;
		sd_event_source_set_enabled(receiver->source, SD_EVENT_ON);
		return;
	}
	r = open_socket(receiver);
	if (r < 0 && r != receiver->error)
		log_warning("cannot receive failed requests at %s: %s; " NEXT_RETRYING,
			    receiver->routed->log_socket, strerror(-r));
	if (r < 0)
		timer_arm(receiver->timer, RETRY_USEC);
	receiver->error = r;
}

struct receiver *receiver_new(struct routed *routed)
{
	struct receiver *receiver = xcalloc(1, sizeof(*receiver));

	receiver->routed = routed;
	receiver->error = -EAGAIN;
	receiver->timer = timer_new(routed->loop, on_timer, receiver);
	timer_arm(receiver->timer, 0);
	return receiver;
}

void receiver_free(struct receiver *receiver)
{
	if (!receiver)
		return;
	sd_event_source_disable_unref(receiver->source);
	timer_free(receiver->timer);
	free(receiver);
}

void receiver_serve(struct bus_call *call, void *request, void *userdata)
{
	const struct routed *routed = userdata;
	const struct failures_request *wanted = request;
	const struct traffic_record *record = map_get(&routed->records, wanted->ns);
	_cleanup_(failed_requests_freep) struct failed_requests *list =
		codec_new(&failed_requests_schema);

	if (routed->receiver->error) {
		bus_call_failf(call, FAILURE_NOT_READY, "repair that path, and repeat the command",
			       "cannot receive failed requests on machine %s at %s: %s",
			       routed->config->daemon.machine, routed->log_socket,
			       strerror(-routed->receiver->error));
		return;
	}
	if (routed->known && !actual_has_backend(&routed->actual, HAS_FAILURE_LOG)) {
		bus_call_failf(call, FAILURE_NOT_READY, NEXT_STATUS,
			       "cannot read the failed requests of machine %s: its HAProxy has not "
			       "been reloaded since the upgrade",
			       routed->config->daemon.machine);
		return;
	}
	list->since_usec = (int64_t)routed->receiver->since_usec;
	if (record)
		failures_list(record, wanted, list);
	bus_call_ok(call, list);
}
