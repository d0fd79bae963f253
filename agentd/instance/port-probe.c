/* Port probe: tests several ports at once, each with a connection and perhaps a request for `/`. */
#include "agentd/instance/instance.h"
#include "agentd/agentd.h"

#include <arpa/inet.h>
#include <sys/epoll.h>

#define PAGE_MAX_BYTES 65536U /* only the status is evaluated */

struct port_test {
	struct port_probe *probe;
	struct port_check *check;
	char *url;
	sd_event_source *connecting; /* owns its socket */
	struct http_request *http;
	LIST_ENTRY(port_test) link;
};
struct port_probe {
	struct agentd *agentd;
	uint64_t timeout_usec;
	struct timer *end;
	LIST_HEAD(, port_test) tests; /* those that have not ended */
};

static void test_end(struct port_test *test)
{
	LIST_REMOVE(test, link);
	if (LIST_EMPTY(&test->probe->tests))
		timer_arm(test->probe->end, 0);
	sd_event_source_disable_unref(test->connecting);
	http_cancel(test->http);
	free(test->url);
	free(test);
}

static void on_page(const struct http_answer *answer, void *userdata)
{
	struct port_test *test = userdata;

	test->http = NULL;
	test->check->status = answer->status;
	test_end(test);
}

static int ask_page(struct port_test *test)
{
	_cleanup_free_ char *host = http_escape(test->check->host, NULL);
	_cleanup_free_ char *header = xasprintf("Host: %s", host);
	const struct http_options options = {
		.url = test->url,
		.headers = (const char *const[]){ header, NULL },
		.max = PAGE_MAX_BYTES,
		.fresh = true,
		.done = on_page,
		.userdata = test,
	};

	return http_start(test->probe->agentd->http, &options, &test->http);
}

static int on_connected(_unused_ sd_event_source *source, int fd, _unused_ uint32_t events,
			void *userdata)
{
	struct port_test *test = userdata;
	socklen_t size = sizeof(int);
	int error = 0;

	test->check->open = getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &size) == 0 && !error;
	test->connecting = sd_event_source_disable_unref(test->connecting);
	if (!test->check->open || !test->check->host || ask_page(test) < 0)
		test_end(test);
	return 0;
}

static int begin_connect(struct port_test *test, const char *address)
{
	struct sockaddr_in to = { .sin_family = AF_INET,
				  .sin_port = htons((uint16_t)test->check->port) };
	_cleanup_close_ int fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	int r = 0;

	if (!address || inet_pton(AF_INET, address, &to.sin_addr) != 1)
		return -EINVAL;
	if (fd < 0 ||
	    (connect(fd, (const struct sockaddr *)&to, sizeof(to)) < 0 && errno != EINPROGRESS))
		return -errno;
	r = sd_event_add_io(test->probe->agentd->daemon->loop, &test->connecting, fd, EPOLLOUT,
			    on_connected, test);
	if (r < 0)
		return r;
	fd = -1;
	test->url = xasprintf("http://%s:%lld/", address, (long long)test->check->port);
	return sd_event_source_set_io_fd_own(test->connecting, true);
}

struct port_probe *port_probe_new(struct agentd *agentd, uint64_t timeout_usec, loop_fn fn,
				  void *userdata)
{
	struct port_probe *probe = xcalloc(1, sizeof(*probe));

	probe->agentd = agentd;
	probe->timeout_usec = timeout_usec;
	probe->end = timer_new(agentd->daemon->loop, fn, userdata);
	timer_arm(probe->end, 0);
	return probe;
}

void port_probe_add(struct port_probe *probe, const char *address, struct port_check *check)
{
	struct port_test *test = xcalloc(1, sizeof(*test));

	check->open = false;
	check->status = 0;
	test->probe = probe;
	test->check = check;
	LIST_INSERT_HEAD(&probe->tests, test, link);
	timer_arm(probe->end, probe->timeout_usec);
	if (begin_connect(test, address) < 0)
		test_end(test);
}

void port_probe_free(struct port_probe *probe)
{
	if (!probe)
		return;
	for (struct port_test *test = LIST_FIRST(&probe->tests), *next = NULL; test; test = next) {
		next = LIST_NEXT(test, link);
		test_end(test);
	}
	timer_free(probe->end);
	free(probe);
}
