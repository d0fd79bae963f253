/* Finds out whether the sites work after a failover: it requests their pages, and
 * looks for the migrations that have not succeeded. */
#include "ployzctl/data/failover/failover.h"

#include <sys/epoll.h>
#include <sys/socket.h>

#include "lib/model/rules/http-port.h"
#include "ployzctl/client/attach/attach.h"

#define ANSWER_USEC (10 * 1000000ULL) /* for one request */
/* How long a page may fail, while its service connects to the new instance of its database. */
#define PAGES_USEC (30 * 1000000ULL)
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

/* Returns why the page fails, or NULL. The caller owns the result. */
static char *test_page(struct ployzctl *ctl, const char *ns, const struct service *service,
		       const struct slot *slot)
{
	const int64_t port = service_page_port(service);
	const struct attach_port request = { { .ns = (char *)ns, .instance = slot->instance },
					     port };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_close_ int stream = replica_open_on(ctl, slot->machine, SUBJECT_AGENT_FORWARD,
						     &request, NULL, &failure);

	if (stream < 0)
		return xasprintf("its page cannot be requested: %s",
				 failure.message ?: "the command was interrupted");
	return consent_page_fault(service, port, get(ctl, stream, port_page_host(service, port)));
}

/* Returns a slot (borrowed) that is not on a lost machine, or NULL. */
static const struct slot *surviving_slot(const struct head_service *service, char *const *lost)
{
	for (size_t i = 0; service && i < service->n_slots; i++)
		if (!strv_contains(lost, service->slots[i].machine))
			return &service->slots[i];
	return NULL;
}

static void add_pages(struct ployzctl *ctl, const struct head *head,
		      const struct manifest *manifest, char *const *lost, uint64_t until_usec,
		      char ***faults)
{
	for (size_t i = 0; i < manifest->n_services; i++) {
		const struct service *service = &manifest->services[i];
		const struct slot *slot = surviving_slot(head_service(head, service->name), lost);
		_cleanup_free_ char *fault = NULL;

		if (!slot || !service_page_port(service))
			continue;
		do {
			free(fault);
			fault = test_page(ctl, head->ns, service, slot);
		} while (fault && boot_now_usec() < until_usec && await_pause(ctl, POLL_USEC) == 0);
		if (fault)
			strv_push(faults, xasprintf("service %s/%s: %s; see `ployzctl logs %s/%s`",
						    head->ns, service->name, fault, head->ns,
						    service->name));
	}
}

int pages_check(struct ployzctl *ctl, char *const *lost, bool retries, char ***faults)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(snapshot_freep) struct snapshot *snapshot = NULL;
	const uint64_t until_usec = boot_now_usec() + PAGES_USEC;

	if (snapshot_read(ctl, &snapshot, &failure) < 0)
		return await_report(ctl, &failure);
	for (size_t i = 0; i < snapshot->n_heads; i++) {
		const struct head *head = snapshot->heads[i].head;
		_cleanup_(release_freep) struct release *release = NULL;
		const bool migrated = !consent_add_unmigrated(head, lost, faults);
		int code = 0;

		if (!consent_follows_failover(head))
			continue;
		code = filling_release(ctl, head, "request the pages", &release);
		if (code)
			return code;
		add_pages(ctl, head, release->manifest, lost, retries && migrated ? until_usec : 0,
			  faults);
	}
	return 0;
}
