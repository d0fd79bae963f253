/* Requests the page of a replica, without a gateway. */
#include "ployzctl/client/attach/attach.h"

#include "lib/model/rules/http-port.h"

#define ANSWER_USEC (10 * 1000000ULL) /* for one request */

static char *test_once(struct ployzctl *ctl, const struct page_test *test, int64_t *ret_status)
{
	const int64_t port = service_page_port(test->service);
	const struct check_order order = { .ns = test->ns,
					   .slot = test->slot,
					   .timeout_usec = ANSWER_USEC,
					   .port = port,
					   .host = port_page_host(test->service, port),
					   .path = "/" };
	_cleanup_(check_clear) struct replica_check check = {};
	_cleanup_free_ char *fault = NULL;

	*ret_status = 0;
	if (!check_start(ctl, &order, &check))
		return xasprintf("its page cannot be requested: %s",
				 check.failure.message ?: "the command was interrupted");
	check_await(ctl, &check);
	*ret_status = MAX2(check.status, (int64_t)0);
	fault = page_fault(&(struct page_change){ test->service, port, test->before, *ret_status,
						  test->is_same_code });
	return fault ? xasprintf("it %s", fault) : NULL;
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
