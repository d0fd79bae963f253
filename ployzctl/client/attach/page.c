/* Requests the page of a replica, without a gateway. */
#include "ployzctl/client/attach/attach.h"

#include <sys/epoll.h>
#include <sys/socket.h>

#include "lib/model/rules/http-port.h"

#define ANSWER_USEC (10 * 1000000ULL) /* for one request */
#define STATUS_LINE "HTTP/1.1 200"

struct page {
	char start[sizeof(STATUS_LINE)];
	size_t size;
	bool ended;
};

static int on_readable(sd_event_source *source, int fd, _unused_ uint32_t events, void *userdata)
{
	struct page *page = userdata;
	const ssize_t size = read(fd, page->start + page->size, strlen(STATUS_LINE) - page->size);

	if (size < 0 && errno == EAGAIN)
		return 0;
	page->size += (size_t)MAX2(size, (ssize_t)0);
	page->ended = size <= 0 || page->size == strlen(STATUS_LINE);
	return page->ended ? sd_event_source_set_enabled(source, SD_EVENT_OFF) : 0;
}

static bool has_ended(const void *page)
{
	return ((const struct page *)page)->ended;
}

/* Returns the status of the response, or 0 if there is none. */
static int64_t get(struct ployzctl *ctl, int stream, const char *host)
{
	_cleanup_free_ char *request =
		xasprintf("GET / HTTP/1.1\r\nHost: %s\r\nConnection: close\r\n\r\n", host);
	struct page page = { .size = 0 };
	sd_event_source *source = NULL;
	int64_t status = 0;

	if (send(stream, request, strlen(request), MSG_NOSIGNAL) < 0 ||
	    sd_event_add_io(ctl->loop, &source, stream, EPOLLIN, on_readable, &page) < 0)
		return 0;
	await_condition(ctl, has_ended, &page, boot_now_usec() + ANSWER_USEC);
	sd_event_source_disable_unref(source);
	if (!str_starts(page.start, "HTTP/1.") ||
	    int_parse(page.start + strlen("HTTP/1.1 "), 100, 999, &status) < 0)
		return 0;
	return status;
}

static char *test_once(struct ployzctl *ctl, const struct page_test *test, int64_t *ret_status)
{
	const int64_t port = service_page_port(test->service);
	const struct attach_port request = {
		{ .ns = (char *)test->ns, .instance = test->slot->instance }, port
	};
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_close_ int stream = replica_open_on(
		ctl, test->slot->machine, SUBJECT_AGENT_FORWARD, &request, NULL, &failure);

	*ret_status = 0;
	if (stream < 0)
		return xasprintf("its page cannot be requested: %s",
				 failure.message ?: "the command was interrupted");
	*ret_status = get(ctl, stream, port_page_host(test->service, port));
	return port_page_fault(test->service, port, *ret_status);
}

char *page_test(struct ployzctl *ctl, const struct page_test *test, int64_t *ret_status)
{
	char *fault = NULL;

	do {
		free(fault);
		fault = test_once(ctl, test, ret_status);
	} while (fault && boot_now_usec() < test->until_usec && await_pause(ctl, POLL_USEC) == 0);
	return fault;
}
