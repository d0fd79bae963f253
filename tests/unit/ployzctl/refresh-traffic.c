/* Tests the traffic and the reach that `protect` expects. */
#include "ployzctl/automation/protect/protect.h"
#include "tests/lib/parsed.h"
#include "tests/lib/words.h"

static constexpr uint64_t HOUR_USEC = 3600'000'000;

/* The service db mounts two volumes, whose standbys go to machine b every hour. */
static const struct row rows[] = {
	{ "an idle service sends nothing", { "writes=0" }, "bytes=0 hours=48" },
	{ "its writes count once", { "writes=400" }, "bytes=400 hours=6" },
	{ "the reach is at most two days", { "writes=10" }, "bytes=10 hours=48" },
	{ "a refresh sends at most the volume", { "writes=400 size=5" }, "bytes=120 hours=20" },
	{ "other services do not count", { "writes=400 service=web" }, "bytes=0 hours=48" },
	{ "nor other namespaces", { "writes=400 ns=blog" }, "bytes=0 hours=48" },
	{ "without a budget there are no earlier states",
	  { "writes=1 budget=0" },
	  "bytes=1 hours=0" },
	{ "an unknown rate is not guessed", { "writes=-1" }, "bytes=-1 hours=0" },
	{ "nor the budget of an older machine", { "writes=1 budget=-1" }, "bytes=-1 hours=0" },
};

static void decide(const struct words *options, const char *const *, struct strbuf *result)
{
	_cleanup_(manifest_freep) struct manifest *manifest = parsed(
		&manifest_schema, "{'namespace':'shop','volumes':{'data':{},'logs':{}},'services':{"
				  "'web':{'image':'w'},"
				  "'db':{'image':'d','mounts':[{'volume':'data','target':'/d'},"
				  "{'volume':'logs','target':'/l'}]}}}");
	struct release release = { .manifest = manifest };
	struct standby_site sites[] = {
		{ .ns = "shop",
		  .volume = "data",
		  .machine = "b",
		  .bytes = word_number(options, "size", 0) },
		{ .ns = "shop", .volume = "logs", .machine = "b" },
	};
	struct instance_usage instance = { .ns = word(options, "ns") ?: "shop",
					   .service = word(options, "service") ?: "db",
					   .daily_write_bytes = word_number(options, "writes", 0) };
	struct machine_usage source = { .instances = &instance, .n_instances = 1 };
	struct machine_usage target = { .history_budget_bytes =
						word_number(options, "budget", 100) };
	struct machine_answer answers[] = { { .machine = "a", .value = &source },
					    { .machine = "b", .value = &target } };
	struct map releases = MAP_INIT;
	struct refresh_traffic traffic;

	map_put(&releases, "shop", &release);
	traffic = traffic_estimate(
		&(struct standby_sites){ .items = sites, .count = ARRAY_SIZE(sites) }, &releases,
		&(struct answers){ .items = answers, .count = ARRAY_SIZE(answers) }, HOUR_USEC);
	put_number(result, "bytes=", traffic.daily_bytes);
	put_number(result, "hours=", (int64_t)((traffic.reach_usec + HOUR_USEC / 2) / HOUR_USEC));
	map_clear(&releases, nullptr);
}

int main(void)
{
	ROWS_CHECK(rows, decide);
	return tap_done();
}
