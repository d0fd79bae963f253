/* Saves a stream to a file, and restores a stream from a file (nats-server 2.10: STREAM.SNAPSHOT,
 * STREAM.RESTORE). */
#include "meshd/store/store.h"

#include <fcntl.h>
#include <unistd.h>

#define STEP_USEC 10000000ull /* time limit for one answer or one chunk */
/* Delay before a chunk is resent. In a quorum, the answer may arrive before the server's
 * subscription for the chunks has propagated. The server waits 5 s for the chunks. */
#define RESEND_USEC 50000ull
#define RESENDS_MAX 80
#define CHUNK_BYTES (256u * 1024) /* size of the chunks sent to a server */

struct snapshot_copy {
	struct bus *bus;
	int fd;
	off_t offset; /* bytes that the server has accepted */
	size_t sent;  /* size of the chunk in flight */
	unsigned resends;
	json_t *state; /* state of the snapshot being saved; NULL: no answer yet */
	bool complete; /* the last chunk has arrived */
	char *deliver; /* subject on which the server receives the chunks */
	struct bus_subscription *subscription;
	struct bus_request *request;
	struct timer *timer; /* reports completion or a timeout, and resends chunks */
	bool ended;
	struct failure failure;
	snapshot_copy_fn fn;
	void *userdata;
};

int snapshot_file(const char *directory, struct failure *failure)
{
	_cleanup_free_ char *path = xasprintf("%s/snapshot-XXXXXX", directory);
	int fd = mkostemp(path, O_CLOEXEC);

	if (fd < 0)
		return failure_set(failure, FAILURE_FAILED, NULL, "cannot create a file in %s: %s",
				   directory, strerror(errno));
	unlink(path);
	return fd;
}

/* JSZ reports "no limit" as 2^64 - 1, which jansson cannot hold as an integer. */
static json_t *parse(const struct bus_message *reply)
{
	json_t *json = json_bounded(reply->data, reply->size, 0, NULL);

	return json ? json : json_bounded(reply->data, reply->size, JSON_DECODE_INT_AS_REAL, NULL);
}

/* Returns the description (borrowed) of the API error in an answer, or NULL. */
static const char *error_description(const json_t *json)
{
	return json_string_value(json_object_get(json_object_get(json, "error"), "description"));
}

json_t *snapshot_answer(int error, const struct bus_message *reply, struct failure *failure)
{
	json_t *json = error < 0 ? NULL : parse(reply);
	const json_t *refusal = json_object_get(json, "error");
	const char *reason = error_description(json);

	if (error < 0)
		failure_set(failure, FAILURE_NO_QUORUM, NULL, "nats-server does not answer%s",
			    error == -ETIMEDOUT ? " in time" : "");
	else if (!json_is_object(json) || refusal)
		failure_set(failure, FAILURE_REFUSED, NULL, "nats-server refused the request: %s",
			    reason ? reason : "no reason given");
	return json;
}

void snapshot_copy_free(struct snapshot_copy *copy)
{
	if (!copy)
		return;
	bus_subscription_free(copy->subscription);
	bus_request_cancelp(&copy->request);
	timer_free(copy->timer);
	json_decref(copy->state);
	failure_clear(&copy->failure);
	free(copy->deliver);
	free(copy);
}

static void end(struct snapshot_copy *copy)
{
	copy->ended = true;
	bus_subscription_free(steal(copy->subscription));
	bus_request_cancelp(&copy->request);
	copy->request = NULL;
	timer_arm(copy->timer, 0);
}

static void fail(struct snapshot_copy *copy, const char *format, ...) _printf_(2, 3);
static void fail(struct snapshot_copy *copy, const char *format, ...)
{
	va_list args;

	va_start(args, format);
	failure_vset(&copy->failure, FAILURE_FAILED, NULL, format, args);
	va_end(args);
	end(copy);
}

static void send_chunk(struct snapshot_copy *copy);

static void on_timer(void *userdata)
{
	struct snapshot_copy *copy = userdata;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_json_ json_t *state = steal(copy->state);

	if (!copy->ended && copy->deliver) {
		send_chunk(copy);
		return;
	}
	if (!copy->ended) {
		fail(copy, "nats-server has sent nothing for %llu s", STEP_USEC / 1000000);
		return;
	}
	failure_move(&failure, &copy->failure);
	copy->fn(failure_is_set(&failure) ? &failure : NULL, state, copy->userdata);
}

/* Returns a new reference to one member of the server's answer, or NULL if the copy has failed. */
static json_t *take_answer(struct snapshot_copy *copy, int error, const struct bus_message *reply,
			   const char *key)
{
	_cleanup_json_ json_t *json = snapshot_answer(error, reply, &copy->failure);

	copy->request = NULL;
	if (failure_is_set(&copy->failure))
		end(copy);
	else if (!json_object_get(json, key))
		fail(copy, "the answer from nats-server lacks `%s`", key);
	return copy->ended ? NULL : json_incref(json_object_get(json, key));
}

static struct snapshot_copy *copy_new(struct bus *bus, int fd, snapshot_copy_fn fn, void *userdata)
{
	struct snapshot_copy *copy = xcalloc(1, sizeof(*copy));

	copy->bus = bus;
	copy->fd = fd;
	copy->fn = fn;
	copy->userdata = userdata;
	copy->timer = timer_new(bus_loop(bus), on_timer, copy);
	return copy;
}

/* --- restoring */

/* nats-server 2.10 expects a tar archive, but 2.15 writes snapshots in another format. */
static void check_format(struct snapshot_copy *copy)
{
	if (copy->failure.message && strstr(copy->failure.message, "archive/tar"))
		failure_set(&copy->failure, FAILURE_INVALID,
			    "upgrade nats-server on the machine that loads the snapshot",
			    "nats-server cannot read a snapshot made by a newer version");
}

static void on_last_chunk(int error, const struct bus_message *reply, void *userdata)
{
	struct snapshot_copy *copy = userdata;

	copy->state = take_answer(copy, error, reply, "state");
	check_format(copy);
	end(copy);
}

/* nats-server 2.10 refuses a chunk with plain text, and later versions with an API error. */
static void fail_refused(struct snapshot_copy *copy, const struct bus_message *reply)
{
	_cleanup_json_ json_t *json = parse(reply);
	const char *reason = error_description(json);

	fail(copy, "nats-server refused the snapshot: %.200s", reason ? reason : reply->data);
}

static void on_chunk_sent(int error, const struct bus_message *reply, void *userdata)
{
	struct snapshot_copy *copy = userdata;

	copy->request = NULL;
	if (error == 0)
		copy->offset += (off_t)copy->sent;
	if (error == -EHOSTUNREACH && copy->resends++ < RESENDS_MAX)
		timer_arm(copy->timer, RESEND_USEC);
	else if (error < 0)
		fail(copy, "cannot send the snapshot to nats-server: %s", strerror(-error));
	else if (reply->size)
		fail_refused(copy, reply);
	else
		send_chunk(copy);
	check_format(copy);
}

static void send_chunk(struct snapshot_copy *copy)
{
	_cleanup_free_ char *chunk = xmalloc(CHUNK_BYTES);
	ssize_t size = pread(copy->fd, chunk, CHUNK_BYTES, copy->offset);

	if (size < 0) {
		fail(copy, "cannot read the snapshot: %s", strerror(errno));
		return;
	}
	copy->sent = (size_t)size;
	bus_request(copy->bus, copy->deliver, NULL, chunk, (size_t)size,
		    size ? STEP_USEC : 3 * STEP_USEC, size ? on_chunk_sent : on_last_chunk, copy,
		    &copy->request);
}

static void on_restore(int error, const struct bus_message *reply, void *userdata)
{
	struct snapshot_copy *copy = userdata;
	_cleanup_json_ json_t *deliver = take_answer(copy, error, reply, "deliver_subject");

	if (copy->failure.code == FAILURE_REFUSED)
		copy->failure.code = FAILURE_NOT_READY;
	if (!deliver)
		return;
	copy->deliver = xstrdup(json_is_string(deliver) ? json_string_value(deliver) : "");
	send_chunk(copy);
}

struct snapshot_copy *snapshot_restore(struct bus *bus, const char *domain, json_t *config,
				       json_t *state, int fd, snapshot_copy_fn fn, void *userdata)
{
	struct snapshot_copy *copy = copy_new(bus, fd, fn, userdata);
	_cleanup_free_ char *api = xasprintf("$JS.%s.API.STREAM.RESTORE.%s", domain,
					     json_string_value(json_object_get(config, "name")));
	_cleanup_json_ json_t *request = json_pack("{s:O, s:O}", "config", config, "state", state);
	_cleanup_free_ char *text = json_text(request);

	bus_request(bus, api, NULL, text, strlen(text), STEP_USEC, on_restore, copy,
		    &copy->request);
	return copy;
}

/* --- saving */

/* Each chunk must be acknowledged, because the server sends only a few in advance. The last chunk
 * is empty. */
static void on_chunk(const struct bus_message *message, void *userdata)
{
	struct snapshot_copy *copy = userdata;
	int status = bus_status(message), r = fd_write(copy->fd, message->data, message->size);

	timer_arm(copy->timer, STEP_USEC);
	copy->complete = message->size == 0;
	if (r < 0)
		fail(copy, "cannot write the snapshot: %s", strerror(-r));
	else if (copy->complete && status != 0 && status != 204)
		fail(copy, "nats-server ended the snapshot with status %d", status);
	else if (copy->complete && copy->state)
		end(copy);
	else if (message->reply && *message->reply)
		bus_publish(copy->bus, message->reply, NULL, NULL, "", 0);
}

static void on_snapshot(int error, const struct bus_message *reply, void *userdata)
{
	struct snapshot_copy *copy = userdata;

	timer_arm(copy->timer, STEP_USEC);
	copy->state = take_answer(copy, error, reply, "state");
	if (copy->complete)
		end(copy);
}

struct snapshot_copy *snapshot_save(struct bus *bus, const char *domain, const char *stream, int fd,
				    snapshot_copy_fn fn, void *userdata)
{
	struct snapshot_copy *copy = copy_new(bus, fd, fn, userdata);
	_cleanup_free_ char *inbox = bus_inbox(bus);
	_cleanup_free_ char *api = xasprintf("$JS.%s.API.STREAM.SNAPSHOT.%s", domain, stream);
	_cleanup_json_ json_t *request =
		json_pack("{s:s, s:b}", "deliver_subject", inbox, "no_consumers", 1);
	_cleanup_free_ char *text = json_text(request);
	int r = bus_subscribe(bus, inbox, on_chunk, copy, &copy->subscription);

	if (r < 0)
		fail(copy, "cannot subscribe to the snapshot: %s", strerror(-r));
	else
		bus_request(bus, api, NULL, text, strlen(text), STEP_USEC, on_snapshot, copy,
			    &copy->request);
	return copy;
}
