/* The recent failed and slow requests of a namespace, from all gateways. */
#ifndef PLOYZ_PLOYZCTL_GATEWAY_FAILURES_H
#define PLOYZ_PLOYZCTL_GATEWAY_FAILURES_H

#include "lib/model/gateway/traffic.h"
#include "ployzctl/core/core.h"

struct failures_gateway {
	char *machine;
	/* Why it has given no record, with a next step: it is silent, or has refused. */
	struct failure failure;
	int64_t since_usec, dropped, slow_dropped; /* see struct failed_requests */
	int64_t last_usec;			   /* of the newest request that it has given */
};
struct failures_item {
	const char *machine;
	const struct failed_request *request;
};
/* All zero at the start. */
struct failures {
	struct failures_item *items; /* oldest first; valid until the next failures_gather() */
	size_t count;
	struct failures_gateway *gateways;
	size_t n_gateways;
	struct answers answers;
};
void failures_clear(struct failures *failures);

/* Asks the gateways of all members; `service` may be NULL. A further call replaces the items with
 * the requests that have failed since. Returns like await_answers(). */
int failures_gather(struct ployzctl *ctl, const struct snapshot *snapshot, const char *ns,
		    const char *service, struct failures *failures);
/* Returns `503 GET shop.example/cart (INSTANCE, 2 ms, id ID): REASON`, without the time and the
 * gateway. It has a client's text, so print it with terminal.h. The caller frees it. */
char *failures_text(const struct failed_request *request);
/* Returns a new object: `time` (RFC 3339), `machine` and the fields of failed_request. */
json_t *failures_json(const struct failures_item *item);

#endif
