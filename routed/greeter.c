/* Greeter: tests whether the fallback answers the gateway's kind of connection.
 *
 * A connection alone shows too little: Docker accepts one for a container that does not listen,
 * and a proxy that does not expect the PROXY protocol refuses only what follows. */
#include "routed/routed.h"

#include <fnmatch.h>
#include <sys/epoll.h>

#include "lib/base/address.h"

#define WORKING_USEC \
	10000000ull /* between tests, each of which may add a line to the proxy's log */
#define ANSWER_USEC 5000000ull

/* A server refuses this version with 505, whatever it does with unknown hosts. */
#define HTTP_GREETING "HEAD / HTTP/9.9\r\nHost: localhost\r\n\r\n"
#define HTTP_MISUNDERSTOOD "HTTP/1.? 400"
/* A ClientHello of TLS 1.2 without extensions, to which an alert is an answer too. */
#define TLS_GREETING                                   \
	"\x16\x03\x01\x00\x2f\x01\x00\x00\x2b\x03\x03" \
	"Ployz tests its fallback proxy.."             \
	"\x00\x00\x04\xc0\x2b\xc0\x2f\x01\x00"
enum { TLS_ALERT = 21, TLS_HANDSHAKE = 22 };

struct greeter {
	sd_event *loop;
	const char *address;
	bool tls, proxy_protocol;
	sd_event_source *source; /* owns the socket of the test in progress, or NULL */
	struct timer *timer;	 /* begins a test, or ends it */
	int error;		 /* of the last test; -EPROTO: the answer was wrong or missing */
};

static void finish(struct greeter *greeter, int error)
{
	greeter->source = sd_event_source_disable_unref(greeter->source);
	greeter->error = error;
	timer_arm(greeter->timer, error ? RETRY_USEC : WORKING_USEC);
}

static int greet(const struct greeter *greeter, int fd)
{
	_cleanup_(strbuf_clear) struct strbuf out = STRBUF_INIT;

	if (greeter->proxy_protocol)
		strbuf_puts(&out, PROXY_HEADER);
	if (greeter->tls)
		strbuf_add(&out, TLS_GREETING, sizeof(TLS_GREETING) - 1);
	else
		strbuf_puts(&out, HTTP_GREETING);
	if (send(fd, out.text, out.size, MSG_NOSIGNAL) < 0)
		return -errno;
	return sd_event_source_set_io_events(greeter->source, EPOLLIN);
}

static bool is_answered(const struct greeter *greeter, int fd)
{
	char answer[sizeof(HTTP_MISUNDERSTOOD)] = "";

	if (recv(fd, answer, sizeof(answer) - 1, 0) <= 0)
		return false;
	if (greeter->tls)
		return answer[0] == TLS_ALERT || answer[0] == TLS_HANDSHAKE;
	return str_starts(answer, "HTTP/") && fnmatch(HTTP_MISUNDERSTOOD, answer, 0) != 0;
}

static int on_io(_unused_ sd_event_source *source, int fd, uint32_t events, void *userdata)
{
	struct greeter *greeter = userdata;
	int r;

	if (!(events & EPOLLOUT)) {
		finish(greeter, is_answered(greeter, fd) ? 0 : -EPROTO);
		return 0;
	}
	r = greet(greeter, fd);
	if (r < 0)
		finish(greeter, r);
	return 0;
}

static int begin(struct greeter *greeter)
{
	_cleanup_close_ int fd = -1;
	struct address address;
	int r = address_parse(greeter->address, ADDRESS_PORT_REQUIRED, &address);

	if (r < 0)
		return r;
	fd = address_connect(&address);
	if (fd < 0)
		return fd;
	r = sd_event_add_io(greeter->loop, &greeter->source, fd, EPOLLOUT, on_io, greeter);
	if (r < 0)
		return r;
	sd_event_source_set_io_fd_own(greeter->source, true);
	fd = -1;
	timer_arm(greeter->timer, ANSWER_USEC);
	return 0;
}

static void on_timer(void *userdata)
{
	struct greeter *greeter = userdata;
	const int r = greeter->source ? -ETIMEDOUT : begin(greeter);

	if (r < 0)
		finish(greeter, r);
}

struct greeter *greeter_new(sd_event *loop, const struct fallback *fallback, bool tls)
{
	const char *address = tls ? fallback->https : fallback->http;
	struct greeter *greeter = NULL;

	if (!address)
		return NULL;
	greeter = xmemdup(&(struct greeter){ .loop = loop,
					     .address = address,
					     .tls = tls,
					     .proxy_protocol = fallback->proxy_protocol },
			  sizeof(*greeter));
	greeter->timer = timer_new(loop, on_timer, greeter);
	timer_arm(greeter->timer, 0);
	return greeter;
}

void greeter_free(struct greeter *greeter)
{
	if (!greeter)
		return;
	sd_event_source_disable_unref(greeter->source);
	timer_free(greeter->timer);
	free(greeter);
}

void greeter_check(const struct greeter *greeter, struct problem_list *list)
{
	const char *protocol, *key;

	if (!greeter || !greeter->error)
		return;
	protocol = greeter->tls ? "TLS" : "HTTP";
	key = greeter->tls ? "gateway-fallback-https" : "gateway-fallback-http";
	if (greeter->error != -EPROTO)
		problem_raise(list, PROBLEM_FALLBACK_FAILING, OBJECT_OF(greeter->address),
			      next_step_new("start that proxy, or correct or remove `%s` in "
					    "ployz.conf and restart routed",
					    key),
			      "the proxy at %s, which gets the hosts without a route, does not "
			      "answer: %s",
			      greeter->address, strerror(-greeter->error));
	else
		problem_raise(list, PROBLEM_FALLBACK_FAILING, OBJECT_OF(greeter->address),
			      next_step_new("configure that port as the manual shows under \"Keep "
					    "an existing proxy\""),
			      "the proxy at %s, which gets the hosts without a route, does not "
			      "accept %s %s the PROXY protocol",
			      greeter->address, protocol,
			      greeter->proxy_protocol ? "with" : "without");
}
