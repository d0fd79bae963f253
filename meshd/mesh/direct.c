/* Sends requests to meshd on another machine over the mesh, without the bus.
 *
 * A TCP connection carries one request and one answer. Each consists of a length (4 bytes, big
 * endian), a nonce and a crypto_secretbox of JSON: {"verb", "body"} for the request, and {"ok"} or
 * {"code", "message", "hint"} for the answer. WireGuard authenticates only the machine; the
 * encryption keys prove that the sender is meshd and not another program on that machine. The keys
 * are derived from the two machines' WireGuard keys, and the answer's key also depends on the
 * request's nonce. */
#include "meshd/mesh/mesh.h"
#include "meshd/meshd.h"

#include <sodium.h>
#include <unistd.h>

#define LENGTH_BYTES 4
#define NONCE_BYTES crypto_secretbox_NONCEBYTES
#define FRAME_MIN (LENGTH_BYTES + NONCE_BYTES + crypto_secretbox_MACBYTES)
#define REQUEST_MAX (64u << 10)
#define ANSWER_MAX (1u << 20)
#define CALLS_MAX 32 /* maximum number of concurrent calls per machine */
#define KEY_LABEL "ployz direct 1"

/* One end of a connection. */
struct channel {
	int fd;
	sd_event_source *source;
	struct timer *timer;
	struct strbuf in, out;
	unsigned char key[crypto_secretbox_KEYBYTES]; /* key for the next frame */
};
struct direct {
	struct meshd *meshd;
	const struct direct_endpoint *endpoints;
	sd_event_source *listener;
	LIST_HEAD(, direct_call) calls;
};
struct direct_call {
	LIST_ENTRY(direct_call) entry;
	struct direct *direct;
	struct channel channel;
	char *machine;
	const struct direct_endpoint *endpoint; /* NULL: the request has not arrived yet */
	void *request;
	loop_fn release;
	void *userdata;
};
struct direct_request {
	struct channel channel;
	const struct direct_endpoint *endpoint;
	char *machine;
	int error; /* error to report when the timer expires */
	bus_answer_fn fn;
	void *userdata;
};

/* --- frames */

/* Derives the key for requests between this machine and a peer, in one direction. Returns 0 or
 * -EINVAL. */
static int channel_key(struct channel *channel, const struct mesh *mesh, const struct contact *peer,
		       bool outgoing)
{
	_cleanup_free_ char *label =
		xasprintf(KEY_LABEL " %s", outgoing ? peer->machine : mesh->meshd->machine);
	unsigned char shared[crypto_scalarmult_BYTES];

	if (crypto_scalarmult(shared, mesh->private_key.bytes, peer->key.bytes) != 0)
		return -EINVAL;
	crypto_generichash(channel->key, sizeof(channel->key), (const unsigned char *)label,
			   strlen(label), shared, sizeof(shared));
	sodium_memzero(shared, sizeof(shared));
	return 0;
}

static void advance_key(struct channel *channel, const unsigned char *nonce)
{
	crypto_generichash(channel->key, sizeof(channel->key), nonce, NONCE_BYTES, channel->key,
			   sizeof(channel->key));
}

/* Takes ownership of `json`. */
static void channel_queue(struct channel *channel, json_t *json)
{
	_cleanup_free_ char *text = json_text(json);
	size_t size = FRAME_MIN + strlen(text);
	_cleanup_free_ unsigned char *frame = xmalloc(size);
	unsigned char *nonce = frame + LENGTH_BYTES;
	uint32_t length = htobe32((uint32_t)size);

	json_decref(json);
	memcpy(frame, &length, LENGTH_BYTES);
	randombytes_buf(nonce, NONCE_BYTES);
	crypto_secretbox_easy(nonce + NONCE_BYTES, (const unsigned char *)text, strlen(text), nonce,
			      channel->key);
	advance_key(channel, nonce);
	strbuf_add(&channel->out, frame, size);
	sd_event_source_set_io_events(channel->source, EPOLLOUT);
}

/* Returns 1 when everything has been sent, 0 if data remains, or a negative errno. */
static int channel_send(struct channel *channel)
{
	ssize_t n = send(channel->fd, channel->out.text, channel->out.size, MSG_NOSIGNAL);

	if (n < 0)
		return errno == EAGAIN || errno == EINTR ? 0 : -errno;
	strbuf_consume(&channel->out, (size_t)n);
	if (channel->out.size)
		return 0;
	sd_event_source_set_io_events(channel->source, EPOLLIN);
	return 1;
}

static json_t *open_frame(struct channel *channel)
{
	const unsigned char *nonce = (const unsigned char *)channel->in.text + LENGTH_BYTES;
	size_t size = channel->in.size - FRAME_MIN;
	_cleanup_free_ unsigned char *text = xmalloc(size + 1);

	if (crypto_secretbox_open_easy(text, nonce + NONCE_BYTES, size + crypto_secretbox_MACBYTES,
				       nonce, channel->key) != 0)
		return NULL;
	advance_key(channel, nonce);
	return json_bounded(text, size, 0, NULL);
}

/* Returns 1 with *ret set when the frame is complete, 0 if more data is needed, or a negative
 * errno. */
static int channel_receive(struct channel *channel, size_t max, json_t **ret)
{
	char part[32768];
	ssize_t n = recv(channel->fd, part, sizeof(part), 0);
	uint32_t length;

	if (n < 0)
		return errno == EAGAIN || errno == EINTR ? 0 : -errno;
	if (n == 0)
		return -ECONNRESET;
	strbuf_add(&channel->in, part, (size_t)n);
	if (channel->in.size < FRAME_MIN)
		return 0;
	memcpy(&length, channel->in.text, LENGTH_BYTES);
	length = be32toh(length);
	if (length > max || channel->in.size > length)
		return -EMSGSIZE;
	if (channel->in.size < length)
		return 0;
	*ret = open_frame(channel);
	return *ret ? 1 : -EBADMSG;
}

static void channel_clear(struct channel *channel)
{
	sd_event_source_disable_unref(channel->source);
	timer_free(channel->timer);
	if (channel->fd >= 0)
		close(channel->fd);
	strbuf_clear(&channel->in);
	strbuf_clear(&channel->out);
	sodium_memzero(channel->key, sizeof(channel->key));
}

/* --- calls from other machines */

static void call_release(struct direct_call *call)
{
	loop_fn release = steal(call->release);

	if (release)
		release(call->userdata);
}

static void call_free(void *userdata)
{
	struct direct_call *call = userdata;

	call_release(call);
	LIST_REMOVE(call, entry);
	channel_clear(&call->channel);
	if (call->request)
		codec_destroy(call->endpoint->request, call->request);
	free(call->machine);
	free(call);
}

const char *direct_call_machine(const struct direct_call *call)
{
	return call->machine;
}

void direct_call_own(struct direct_call *call, loop_fn release, void *userdata)
{
	call->release = release;
	call->userdata = userdata;
}

void direct_call_end(struct direct_call *call, const struct failure *failure, const void *answer)
{
	if (failure)
		channel_queue(&call->channel, json_pack("{s:s, s:o, s:o}", "code",
							failure_code_names[failure->code],
							"message", json_utf8(failure->message),
							"hint", json_utf8(failure->hint)));
	else
		channel_queue(&call->channel,
			      json_pack("{s:o}", "ok",
					answer ? codec_encode(call->endpoint->answer, answer)
					       : json_object()));
}

void direct_call_refuse(struct direct_call *call, const char *format, ...)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	va_list args;

	va_start(args, format);
	failure_vset(&failure, FAILURE_REFUSED, NULL, format, args);
	va_end(args);
	direct_call_end(call, &failure, NULL);
}

static void dispatch(struct direct_call *call, const json_t *json)
{
	const char *verb = json_string_value(json_object_get(json, "verb"));
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	timer_arm(call->channel.timer, TRANSFER_USEC);
	for (size_t i = 0; i < DIRECT_VERBS; i++)
		if (streq(call->direct->endpoints[i].name, verb))
			call->endpoint = &call->direct->endpoints[i];
	if (!call->endpoint)
		direct_call_refuse(call, "meshd " PLOYZ_VERSION " does not support the request");
	else if (codec_decode_new(call->endpoint->request, json_object_get(json, "body"),
				  CODEC_LENIENT, &call->request, &failure) < 0)
		direct_call_end(call, &failure, NULL);
	else
		call->endpoint->handler(call->direct->meshd, call, call->request);
}

/* After a complete request, further bytes are an error, and closing the connection cancels the
 * call. */
static int on_call(_unused_ sd_event_source *source, _unused_ int fd, _unused_ uint32_t revents,
		   void *userdata)
{
	struct direct_call *call = userdata;
	_cleanup_json_ json_t *json = NULL;
	int r = call->channel.out.size ? channel_send(&call->channel)
				       : channel_receive(&call->channel, REQUEST_MAX, &json);

	if (json)
		dispatch(call, json);
	else if (r != 0)
		call_free(call);
	return 0;
}

/* Takes ownership of `fd`. `peer` is NULL for a call from this meshd to itself. */
static void call_new(struct direct *direct, int fd, const struct contact *peer)
{
	struct meshd *meshd = direct->meshd;
	struct direct_call *call = xcalloc(1, sizeof(*call));

	call->direct = direct;
	call->machine = xstrdup(peer ? peer->machine : meshd->machine);
	call->channel.fd = fd;
	call->channel.timer = timer_new(meshd->loop, call_free, call);
	timer_arm(call->channel.timer, PROBE_USEC);
	LIST_INSERT_HEAD(&direct->calls, call, entry);
	if ((peer && channel_key(&call->channel, meshd->mesh, peer, false) < 0) ||
	    sd_event_add_io(meshd->loop, &call->channel.source, fd, EPOLLIN, on_call, call) < 0)
		call_free(call);
}

/* Any program on a peer can connect, so at the limit the oldest idle connection is closed. */
static bool make_room(struct direct *direct, const char *machine)
{
	struct direct_call *call, *idle = NULL;
	size_t count = 0;

	LIST_FOREACH (call, &direct->calls, entry) {
		if (!streq(call->machine, machine))
			continue;
		count++;
		if (!call->endpoint)
			idle = call;
	}
	if (count < CALLS_MAX)
		return true;
	if (!idle)
		return false;
	call_free(idle);
	return true;
}

static int on_connection(_unused_ sd_event_source *source, int listener, _unused_ uint32_t revents,
			 void *userdata)
{
	struct direct *direct = userdata;
	struct sockaddr_in6 from = { .sin6_family = AF_INET6 };
	socklen_t size = sizeof(from);
	int fd = accept4(listener, (struct sockaddr *)&from, &size, SOCK_NONBLOCK | SOCK_CLOEXEC);

	if (fd < 0)
		return 0;
	for (struct map_item *i = NULL; (i = map_next(&direct->meshd->mesh->contacts, i));) {
		const struct contact *peer = i->value;

		if (IN6_ARE_ADDR_EQUAL(&peer->overlay, &from.sin6_addr) &&
		    make_room(direct, peer->machine)) {
			call_new(direct, fd, peer);
			return 0;
		}
	}
	close(fd);
	return 0;
}

/* Opens a socket bound to this machine's overlay address, even if the device does not have that
 * address yet. */
static int open_socket(const struct mesh *mesh, uint16_t port)
{
	const int on = 1;
	struct address own;
	int fd, r = address_parse(mesh->overlay, DIRECT_PORT, &own);

	if (r < 0)
		return r;
	((struct sockaddr_in6 *)&own.socket)->sin6_port = htons(port);
	fd = socket(AF_INET6, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	if (fd < 0)
		return -errno;
	if (setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on)) == 0 &&
	    setsockopt(fd, IPPROTO_IP, IP_FREEBIND, &on, sizeof(on)) == 0 &&
	    bind(fd, (struct sockaddr *)&own.socket, own.length) == 0)
		return fd;
	r = -errno;
	close(fd);
	return r;
}

int direct_listen(struct direct *direct)
{
	int fd, r;

	if (direct->listener || !direct->meshd->mesh)
		return 0;
	fd = open_socket(direct->meshd->mesh, DIRECT_PORT);
	if (fd < 0)
		return fd;
	r = listen(fd, SOMAXCONN) < 0 ? -errno
				      : sd_event_add_io(direct->meshd->loop, &direct->listener, fd,
							EPOLLIN, on_connection, direct);
	if (r >= 0)
		return sd_event_source_set_io_fd_own(direct->listener, true);
	close(fd);
	return r;
}

/* --- requests from this machine */

void direct_cancel(struct direct_request *request)
{
	if (!request)
		return;
	channel_clear(&request->channel);
	free(request->machine);
	free(request);
}

static void request_end(struct direct_request *request, const struct failure *failure, void *answer)
{
	bus_answer_fn fn = request->fn;
	void *userdata = request->userdata;

	direct_cancel(request);
	fn(failure, answer, userdata);
}

static void request_fail(void *userdata)
{
	struct direct_request *request = userdata;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	failure_set(&failure, FAILURE_UNREACHABLE, "run `ployzctl quorum show`",
		    "meshd on machine %s does not answer: %s", request->machine,
		    strerror(-request->error));
	request_end(request, &failure, NULL);
}

static void take_answer(struct direct_request *request, const json_t *json)
{
	const char *message = json_string_value(json_object_get(json, "message"));
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	enum failure_code code = FAILURE_FAILED;
	void *answer = NULL;

	for (int i = FAILURE_NONE + 1; failure_code_names[i]; i++)
		if (streq(failure_code_names[i], json_string_value(json_object_get(json, "code"))))
			code = (enum failure_code)i;
	if (message)
		failure_set(&failure, code, json_string_value(json_object_get(json, "hint")),
			    "machine %s: %s", request->machine, message);
	else
		codec_decode_new(request->endpoint->answer, json_object_get(json, "ok"),
				 CODEC_LENIENT, &answer, &failure);
	request_end(request, failure_is_set(&failure) ? &failure : NULL, answer);
}

static int on_request(_unused_ sd_event_source *source, _unused_ int fd, _unused_ uint32_t revents,
		      void *userdata)
{
	struct direct_request *request = userdata;
	_cleanup_json_ json_t *json = NULL;
	int r = request->channel.out.size ? channel_send(&request->channel)
					  : channel_receive(&request->channel, ANSWER_MAX, &json);

	if (json) {
		take_answer(request, json);
	} else if (r < 0) {
		request->error = r;
		request_fail(request);
	}
	return 0;
}

/* Both ends use an all-zero key, which is safe because no other process can access the socket
 * pair. */
static int connect_self(struct direct *direct, struct channel *channel)
{
	int pair[2];

	if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, pair) < 0)
		return -errno;
	channel->fd = pair[0];
	call_new(direct, pair[1], NULL);
	return 0;
}

static int connect_peer(const struct mesh *mesh, const char *machine, struct channel *channel)
{
	const struct contact *peer = mesh ? map_get(&mesh->contacts, machine) : NULL;
	struct sockaddr_in6 to = { .sin6_family = AF_INET6, .sin6_port = htons(DIRECT_PORT) };

	if (!peer)
		return -EHOSTUNREACH;
	to.sin6_addr = peer->overlay;
	channel->fd = open_socket(mesh, 0);
	if (channel->fd < 0)
		return channel->fd;
	if (connect(channel->fd, (struct sockaddr *)&to, sizeof(to)) < 0 && errno != EINPROGRESS)
		return -errno;
	return channel_key(channel, mesh, peer, true);
}

struct direct_request *direct_ask(struct direct *direct, const char *machine, enum direct_verb verb,
				  const void *body, uint64_t timeout_usec, bus_answer_fn fn,
				  void *userdata)
{
	struct meshd *meshd = direct->meshd;
	const struct direct_endpoint *endpoint = &direct->endpoints[verb];
	struct direct_request *request = xcalloc(1, sizeof(*request));
	struct channel *channel = &request->channel;
	int r;

	*request = (struct direct_request){
		.channel = { .fd = -1, .timer = timer_new(meshd->loop, request_fail, request) },
		.endpoint = endpoint,
		.machine = xstrdup(machine),
		.fn = fn,
		.userdata = userdata,
	};
	r = streq(machine, meshd->machine) ? connect_self(direct, channel)
					   : connect_peer(meshd->mesh, machine, channel);
	if (r >= 0)
		r = sd_event_add_io(meshd->loop, &channel->source, channel->fd, EPOLLOUT,
				    on_request, request);
	if (r >= 0)
		channel_queue(channel, json_pack("{s:s, s:o}", "verb", endpoint->name, "body",
						 body ? codec_encode(endpoint->request, body)
						      : json_object()));
	request->error = r < 0 ? r : -ETIMEDOUT;
	timer_arm(channel->timer, r < 0 ? 0 : timeout_usec);
	return request;
}

struct direct *direct_new(struct meshd *meshd, const struct direct_endpoint *endpoints)
{
	struct direct *direct = xcalloc(1, sizeof(*direct));

	crypto_prepare();
	direct->meshd = meshd;
	direct->endpoints = endpoints;
	return direct;
}

void direct_free(struct direct *direct)
{
	if (!direct)
		return;
	while (!LIST_EMPTY(&direct->calls))
		call_free(LIST_FIRST(&direct->calls));
	sd_event_source_disable_unref(direct->listener);
	free(direct);
}

const struct codec_schema *direct_answer_schema(const struct direct *direct, enum direct_verb verb)
{
	return direct->endpoints[verb].answer;
}
