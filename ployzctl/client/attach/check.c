/* Runs a command in a replica, or sends it a request, in the session's loop, and measures the time
 * until the result. */
#include "ployzctl/client/attach/attach.h"

#include <sys/epoll.h>

static constexpr size_t OUTPUT_BYTES = 4096;
static constexpr char STATUS_LINE[] = "HTTP/1.1 200";

struct check_stream {
	int socket;
	bool has_frames;
	sd_event_source *readable;
	struct timer *ping, *limit;
	struct queue sending, received;
	uint64_t began_usec, received_usec; /* boot-time clock */
};

static void end(struct replica_check *check)
{
	struct check_stream *stream = steal(check->stream);

	check->took_usec = boot_now_usec() - stream->began_usec;
	sd_event_source_disable_unref(stream->readable);
	timer_free(stream->ping);
	timer_free(stream->limit);
	queue_clear(&stream->sending);
	queue_clear(&stream->received);
	closep(&stream->socket);
	free(stream);
}

static void add_output(struct strbuf *output, const struct frame *frame)
{
	for (size_t i = 0; i < frame->size; i++)
		strbuf_add(output, frame->data[i] ? &frame->data[i] : " ", 1);
	if (output->size <= OUTPUT_BYTES)
		return;
	memmove(output->text, output->text + output->size - OUTPUT_BYTES, OUTPUT_BYTES + 1);
	output->size = OUTPUT_BYTES;
}

/* Both return whether the check has ended. */
static bool take_frames(struct replica_check *check, bool is_closed)
{
	struct queue *received = &check->stream->received;
	struct frame frame = {};
	int r = 0;

	while ((r = frame_peek(received, &frame)) > 0) {
		if (frame.kind == FRAME_RESULT) {
			r = channel_result(&frame, &check->failure);
			check->status = MAX2(r, -1);
			return true;
		}
		if (frame.kind == FRAME_STDOUT || frame.kind == FRAME_STDERR)
			add_output(&check->output, &frame);
		frame_drop(received, &frame);
	}
	if (r < 0 || is_closed)
		channel_lost(r < 0 ? "its stream is invalid" : "the connection was closed",
			     &check->failure);
	return r < 0 || is_closed;
}

static bool take_status(struct replica_check *check, bool is_closed)
{
	const struct queue *received = &check->stream->received;
	_cleanup_free_ char *line = nullptr;

	if (queue_size(received) < strlen(STATUS_LINE))
		return is_closed;
	line = xstrndup(queue_data(received), strlen(STATUS_LINE));
	if (!str_starts(line, "HTTP/1.") || strlen(line) < strlen(STATUS_LINE) ||
	    int_parse(line + strlen("HTTP/1.1 "), 100, 999, &check->status) < 0)
		check->status = -1;
	return true;
}

static int on_readable(_unused_ sd_event_source *source, int fd, _unused_ uint32_t events,
		       void *userdata)
{
	struct replica_check *check = userdata;
	const ssize_t size = queue_receive(&check->stream->received, fd);

	if (size == -EAGAIN)
		return 0;
	check->stream->received_usec = boot_now_usec();
	if (check->stream->has_frames ? take_frames(check, size <= 0)
				      : take_status(check, size <= 0))
		end(check);
	return 0;
}

/* A socket that fails is noticed when it is read. */
static void flush(struct check_stream *stream)
{
	if (queue_send(&stream->sending, stream->socket) < 0)
		queue_clear(&stream->sending);
}

static void on_ping(void *userdata)
{
	struct replica_check *check = userdata;
	struct check_stream *stream = check->stream;

	if (boot_now_usec() - stream->received_usec > ATTACH_SILENCE_USEC) {
		channel_lost("its machine has stopped answering", &check->failure);
		end(check);
		return;
	}
	frame_add(&stream->sending, FRAME_PING, nullptr, 0);
	flush(stream);
	timer_arm(stream->ping, ATTACH_PING_USEC);
}

static void on_limit(void *userdata)
{
	struct replica_check *check = userdata;

	check->timed_out = true;
	end(check);
}

static int open_stream(struct ployzctl *ctl, const struct check_order *order,
		       struct failure *failure)
{
	const struct attach_target target = { .ns = (char *)order->ns,
					      .instance = order->slot->instance };
	const struct attach_command command = { .target = target,
						.command = order->command,
						.probe = order->probe };
	const struct attach_port port = { target, order->port };

	if (order->command)
		return replica_open_on(ctl, order->slot->machine, SUBJECT_AGENT_EXEC, &command,
				       nullptr, failure);
	return replica_open_on(ctl, order->slot->machine, SUBJECT_AGENT_FORWARD, &port, nullptr,
			       failure);
}

bool check_start(struct ployzctl *ctl, const struct check_order *order, struct replica_check *check)
{
	struct check_stream *stream = nullptr;
	int r = 0;

	check_clear(check);
	*check = (struct replica_check){ .status = -1 };
	r = open_stream(ctl, order, &check->failure);
	if (r < 0)
		return false;
	stream = check->stream = xmalloc(sizeof(*stream));
	*stream = (struct check_stream){ .socket = r,
					 .has_frames = order->command,
					 .ping = timer_new(ctl->loop, on_ping, check),
					 .limit = timer_new(ctl->loop, on_limit, check),
					 .began_usec = boot_now_usec(),
					 .received_usec = boot_now_usec() };
	r = sd_event_add_io(ctl->loop, &stream->readable, r, EPOLLIN, on_readable, check);
	if (r < 0) {
		channel_lost(strerror(-r), &check->failure);
		end(check);
		return false;
	}
	timer_arm(stream->limit, order->timeout_usec);
	if (order->command)
		timer_arm(stream->ping, ATTACH_PING_USEC);
	else
		strbuf_printf(&stream->sending.bytes,
			      "GET %s HTTP/1.1\r\nHost: %s\r\nConnection: close\r\n\r\n",
			      order->path, order->host);
	flush(stream);
	return true;
}

static bool has_ended(const void *check)
{
	return !((const struct replica_check *)check)->stream;
}

int check_await(struct ployzctl *ctl, const struct replica_check *check)
{
	return await_condition(ctl, has_ended, check, UINT64_MAX);
}

void check_clear(struct replica_check *check)
{
	if (check->stream)
		end(check);
	strbuf_clear(&check->output);
	failure_clear(&check->failure);
}
