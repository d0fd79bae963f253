/* Tests the sums of a route's traffic over gateways that answer, are silent or are too old. */
#include "ployzctl/client/diagnosis/traffic.h"
#include "tests/tap.h"

static struct traffic_step steps[] = { { 0, 10, 3, 0, 100, 0, 0 }, { 20000, 6, 0, 0, 60, 0, 0 } };
#define PORT(ns_, port_)            \
	{ .ns = (char *)(ns_),      \
	  .service = (char *)"web", \
	  .port = (char *)(port_),  \
	  .steps = steps,           \
	  .n_steps = ARRAY_SIZE(steps) }
static struct port_traffic ports[] = { PORT("shop", "http"), PORT("shop", "http/80"),
				       PORT("blog", "http") };
static struct traffic current = { ports, ARRAY_SIZE(ports), 30000, 10000 };
static struct traffic empty = { .recorded_ms = TRAFFIC_UNRECORDED };
static const struct head_route route = { .service = (char *)"web",
					 .port = (char *)"http",
					 .host = (char *)"a" };

static const struct {
	const char *name;
	struct traffic *first, *second;
	int64_t newest_ms, oldest_ms;
	const char *expected; /* errors/requests, and the covered time */
} rows[] = {
	{ "two gateways", &current, &current, 0, 30000, "6/32 30000 complete" },
	{ "a quiet step", &current, &current, 10000, 20000, "0/0 10000 complete" },
	{ "half of a step", &current, &current, 25000, 30000, "0/6 5000 complete" },
	{ "before the record", &current, &current, 30000, 40000, "0/0 0" },
	{ "a silent gateway", &current, NULL, 0, 10000, "3/10 10000" },
	{ "only answers without history", &empty, &empty, 0, 10000, "0/0 0" },
};

int main(void)
{
	struct machine_answer items[2] = { 0 };
	const struct answers answers = { .items = items, .count = ARRAY_SIZE(items) };
	_cleanup_free_ struct traffic_sum *series = NULL;

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_free_ char *text = NULL;
		struct traffic_sum sum;

		items[0].value = rows[i].first;
		items[1].value = rows[i].second;
		sum = traffic_sum(&answers, "shop", &route, rows[i].newest_ms, rows[i].oldest_ms);
		text = xasprintf("%lld/%lld %lld%s", (long long)sum.errors, (long long)sum.requests,
				 (long long)sum.covered_ms, sum.complete ? " complete" : "");
		is(text, rows[i].expected, rows[i].name);
	}
	items[0].value = &current;
	series = traffic_series(&answers, "shop", &route, NULL, 30000);
	ok(series[0].total_ms == 30 && !series[2].requests && series[5].total_ms == 50,
	   "a series begins with the oldest step");
	is_int(traffic_source_of(&items[1]), TRAFFIC_SILENT,
	       "an answer without history counts as none");
	return tap_done();
}
