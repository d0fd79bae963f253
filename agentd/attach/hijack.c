/* A request after which the connection to the engine carries the streams of a process. libcurl
 * cannot hand over a connection, nor close one direction of it. */
#include "agentd/agentd.h"

#include <poll.h>
#include <sys/socket.h>
#include <sys/un.h>

#define HEAD_END "\r\n\r\n"
#define HEAD_MAX_BYTES (256 * 1024)
#define STATUS_AT strlen("HTTP/1.1 ")

/* A source that stays ready would keep the deferred work from running. */
static int on_ready(sd_event_source *source, _unused_ int fd, _unused_ uint32_t events,
		    void *userdata)
{
	client_wake(userdata);
	return sd_event_source_set_enabled(source, SD_EVENT_OFF);
}

static int watch(const struct hijack *hijack, bool read, bool write)
{
	const uint32_t events = (read && !hijack->ended ? EPOLLIN : 0) | (write ? EPOLLOUT : 0);

	return sd_event_source_set_io_events(hijack->source, events)
		       ?: sd_event_source_set_enabled(hijack->source,
						      events ? SD_EVENT_ON : SD_EVENT_OFF);
}

/* An engine that has left input unread ends its output with a reset. */
static int receive(struct hijack *hijack)
{
	ssize_t size = hijack->ended ? 0 : queue_receive(&hijack->received, hijack->fd);

	hijack->ended = size == 0 || size == -ECONNRESET;
	return size < 0 && size != -EAGAIN && !hijack->ended ? (int)size : 0;
}

int hijack_open(struct hijack *hijack, struct client *client, const char *path, const json_t *body)
{
	const struct engine *engine = client->agentd->engine;
	_cleanup_free_ char *text = body ? json_text(body) : xstrdup("");
	struct sockaddr_un address = { .sun_family = AF_UNIX };

	if (strlen(engine->socket) >= sizeof(address.sun_path))
		return -ENAMETOOLONG;
	memcpy(address.sun_path, engine->socket, strlen(engine->socket));
	hijack->fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	if (hijack->fd < 0 || connect(hijack->fd, (struct sockaddr *)&address, sizeof(address)) < 0)
		return -errno;
	strbuf_printf(&hijack->request.bytes,
		      "POST /v1.%d%s HTTP/1.1\r\n"
		      "Host: engine\r\n"
		      "Connection: Upgrade, close\r\n"
		      "Upgrade: tcp\r\n"
		      "Content-Type: application/json\r\n"
		      "Content-Length: %zu" HEAD_END "%s",
		      engine->api.used, path, strlen(text), text);
	return sd_event_add_io(client->agentd->daemon->loop, &hijack->source, hijack->fd, EPOLLOUT,
			       on_ready, client);
}

static void take_head(struct hijack *hijack)
{
	const char *head = queue_data(&hijack->received), *end = strstr(head, HEAD_END);

	if (hijack->status || !end || (size_t)(end - head) < STATUS_AT)
		return;
	hijack->status = (int)strtol(head + STATUS_AT, NULL, 10);
	queue_drop(&hijack->received, (size_t)(end - head) + strlen(HEAD_END));
}

static char *refusal(const struct hijack *hijack)
{
	const char *body = queue_data(&hijack->received);
	_cleanup_json_ json_t *json = json_bounded(body, strlen(body), 0, NULL);
	const char *message = json_string_value(json_object_get(json, "message")) ?: body;

	return *message ? str_valid(message, MIN2(strlen(message), REASON_MAX))
			: xstrdup("the engine has closed the connection");
}

int hijack_await(struct hijack *hijack, char **ret_reason)
{
	int r = queue_send(&hijack->request, hijack->fd) ?: receive(hijack);

	take_head(hijack);
	if (r == 0 && (hijack->status == 101 || hijack->status == 200))
		return MIN2(watch(hijack, false, false), 0) ?: 1;
	if (hijack->ended || queue_size(&hijack->received) > HEAD_MAX_BYTES) {
		*ret_reason = refusal(hijack);
		return -EPROTO;
	}
	if (r == 0)
		r = watch(hijack, true, queue_size(&hijack->request));
	if (r < 0)
		*ret_reason = xstrdup(strerror(-r));
	return MIN2(r, 0);
}

/* As with a pipe, input after the end of the process is dropped. */
int hijack_pass(struct hijack *hijack, struct queue *input, bool last, bool read)
{
	int r = read ? receive(hijack) : 0;

	if (!hijack->input_closed && queue_send(input, hijack->fd) < 0)
		hijack->input_closed = true;
	if (!hijack->input_closed && last && !queue_size(input)) {
		shutdown(hijack->fd, SHUT_WR);
		hijack->input_closed = true;
	}
	return r ?: watch(hijack, read, !hijack->input_closed && queue_size(input));
}

bool hijack_is_open(const struct hijack *hijack)
{
	return poll(&(struct pollfd){ .fd = hijack->fd, .events = POLLRDHUP }, 1, 0) == 0;
}

void hijack_close(struct hijack *hijack)
{
	sd_event_source_disable_unref(hijack->source);
	closep(&hijack->fd);
	queue_clear(&hijack->request);
	queue_clear(&hijack->received);
}
