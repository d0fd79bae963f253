/* The stream of frames between one piece of work and ployzctl. Callbacks only record what has
 * happened; advance() acts on it. */
#include "agentd/agentd.h"

#include <netinet/tcp.h>
#include <signal.h>

#include "lib/base/address.h"

static void release(struct client *client)
{
	if (client->work)
		client->ops->release(steal(client->work));
}

static void client_free(struct client *client)
{
	release(client);
	LIST_REMOVE(client, link);
	authority_free(client->authority);
	if (client->call)
		bus_call_drop(client->call);
	tickets_revoke(client->agentd->tickets, client);
	sd_event_source_disable_unref(client->source);
	closep(&client->fd);
	timer_free(client->tick);
	deferred_free(client->wake);
	queue_clear(&client->received);
	queue_clear(&client->output);
	queue_clear(&client->input);
	free(client->ns);
	free(client);
}

void client_free_all(struct agentd *agentd)
{
	for (struct client *at = LIST_FIRST(&agentd->attachments.clients), *next; at; at = next) {
		next = LIST_NEXT(at, link);
		client_free(at);
	}
}

void client_wake(struct client *client)
{
	deferred_schedule(client->wake);
}

void client_wake_all(struct agentd *agentd)
{
	struct client *client;

	LIST_FOREACH (client, &agentd->attachments.clients, link)
		client_wake(client);
}

static void take_frame(struct client *client, const struct frame *frame)
{
	const uint32_t number = frame_number(frame);

	if (frame->kind == FRAME_INPUT) {
		strbuf_add(&client->input.bytes, frame->data, frame->size);
		client->uncredited += frame->size;
	} else if (frame->kind == FRAME_INPUT_END) {
		client->input_ended = true;
	} else if (frame->kind == FRAME_RESIZE) {
		client->size = number;
	} else if (frame->kind == FRAME_SIGNAL && client->work && client->ops->signal &&
		   (number == SIGINT || number == SIGQUIT || number == SIGTERM)) {
		client->ops->signal(client->work, (int)number);
	}
}

static int receive(struct client *client)
{
	ssize_t size = queue_receive(&client->received, client->fd);
	struct frame frame;
	int r;

	if (size <= 0)
		return size == -EAGAIN ? 0 : -ECONNRESET;
	if (!client->revoked)
		client->silent_usec = 0;
	while ((r = frame_peek(&client->received, &frame)) > 0) {
		take_frame(client, &frame);
		frame_drop(&client->received, &frame);
	}
	return client->uncredited > ATTACH_WINDOW_BYTES ? -EPROTO : r;
}

static void give_credit(struct client *client)
{
	const size_t used = client->uncredited - queue_size(&client->input);

	if (used < ATTACH_WINDOW_BYTES / 4 || queue_size(&client->output) > 2 * CLIENT_OUTPUT_BYTES)
		return;
	frame_add_number(&client->output, FRAME_CREDIT, (uint32_t)used);
	client->uncredited -= used;
}

/* After the result, the client closes first: unread input would turn a close into a reset, which
 * discards output. Returns a negative errno when the client is to be freed. */
static int exchange(struct client *client)
{
	int r;

	if (client->fd < 0)
		return client->finished ? -ENOTCONN : 0;
	r = receive(client) ?: queue_send(&client->output, client->fd);
	if (r < 0)
		return r;
	if (!client->finished)
		client->ops->poll(client->work);
	if (client->finished)
		release(client);
	else
		give_credit(client);
	return sd_event_source_set_io_events(
		client->source, EPOLLIN | (queue_size(&client->output) ? EPOLLOUT : 0));
}

static void advance(void *userdata)
{
	if (exchange(userdata) < 0)
		client_free(userdata);
}

static int on_stream(_unused_ sd_event_source *source, _unused_ int fd, _unused_ uint32_t events,
		     void *userdata)
{
	advance(userdata);
	return 0;
}

/* Ticks are counted, so that a pause of agentd itself is not taken for silence. */
static void on_tick(void *userdata)
{
	struct client *client = userdata;

	client->silent_usec += ATTACH_PING_USEC;
	if (client->silent_usec > ATTACH_SILENCE_USEC) {
		client_free(client);
		return;
	}
	if (!queue_size(&client->output))
		frame_add(&client->output, FRAME_PING, NULL, 0);
	timer_arm(client->tick, ATTACH_PING_USEC);
	client_wake(client);
}

static void on_connected(int fd, void *userdata)
{
	struct client *client = userdata;
	const int on = 1;

	client->fd = fd;
	client->silent_usec = 0;
	setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
	if (sd_event_add_io(client->agentd->daemon->loop, &client->source, fd, EPOLLIN, on_stream,
			    client) < 0 ||
	    sd_event_source_set_priority(client->source, LOOP_PRIORITY_DEFERRED) < 0)
		client_free(client);
	else
		client_wake(client);
}

/* The client gets the time of one ping to read the reason. */
static void on_revoked(const struct failure *failure, void *userdata)
{
	struct client *client = userdata;

	client->revoked = true;
	client->silent_usec = ATTACH_SILENCE_USEC;
	timer_arm(client->tick, ATTACH_PING_USEC);
	client_finish(client, -1, failure);
}

struct client *client_new(struct agentd *agentd, struct bus_call *call, const char *ns,
			  const struct client_ops *ops, void *work)
{
	struct client *client;
	size_t others = 0;

	LIST_FOREACH (client, &agentd->attachments.clients, link)
		others += streq(client->ns, ns);
	if (others >= CLIENTS_MAX) {
		bus_call_failf(call, FAILURE_REFUSED, "end another `exec`, `run` or `cp`",
			       "cannot open a stream on machine %s: the namespace already has %d",
			       agentd->config->daemon.machine, CLIENTS_MAX);
		ops->release(work);
		return NULL;
	}
	client = xmalloc(sizeof(*client));
	*client = (struct client){
		.agentd = agentd,
		.ns = xstrdup(ns),
		.call = call,
		.fd = -1,
		.authority = authority_new(agentd->daemon, call, on_revoked, client),
		.tick = timer_new(agentd->daemon->loop, on_tick, client),
		.wake = deferred_new(agentd->daemon->loop, advance, client),
		.ops = ops,
		.work = work,
	};
	LIST_INSERT_HEAD(&agentd->attachments.clients, client, link);
	timer_arm(client->tick, ATTACH_PING_USEC);
	return client;
}

void client_invite(struct client *client, bool directory)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct ticket ticket;

	if (tickets_issue(client->agentd->tickets, on_connected, client, &ticket, &failure) < 0) {
		client_finish(client, -1, &failure);
		return;
	}
	bus_call_ok(steal(client->call), &(struct attached){ &ticket, directory });
	codec_clear(&ticket_schema, &ticket);
}

void client_finish(struct client *client, int64_t exit_code, const struct failure *failure)
{
	_cleanup_(error_freep) struct error *error = failure ? error_from_failure(failure) : NULL;
	_cleanup_free_ char *result =
		codec_print(&attach_result_schema, &(struct attach_result){ exit_code, error });

	if (client->call && failure)
		bus_call_fail(steal(client->call), failure);
	else if (!client->finished)
		frame_add(&client->output, FRAME_RESULT, result, strlen(result));
	client->finished = true;
	client_wake(client);
}

void client_fail(struct client *client, enum failure_code code, const char *hint,
		 const char *format, ...)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	va_list args;

	va_start(args, format);
	failure_vset(&failure, code, hint, format, args);
	va_end(args);
	client_finish(client, -1, &failure);
}
