/* Tests the reading of the engines' statistics, also where the kernel accounts for nothing. */
#include "agentd/agentd.h"

#include "tests/tap.h"

static const struct {
	const char *name, *stats;
	int64_t cpu, memory, received;
} rows[] = {
	{ "nothing", "{}", USAGE_UNKNOWN, USAGE_UNKNOWN, USAGE_UNKNOWN },
	{ "zeros",
	  "{\"cpu_stats\":{\"cpu_usage\":{\"total_usage\":0}},\"memory_stats\":{\"usage\":0},"
	  "\"networks\":{\"a\":{\"rx_bytes\":0}}}",
	  USAGE_UNKNOWN, USAGE_UNKNOWN, 0 },
	{ "cgroup v1", "{\"memory_stats\":{\"usage\":90,\"stats\":{\"total_inactive_file\":30}}}",
	  USAGE_UNKNOWN, 60, USAGE_UNKNOWN },
	{ "cgroup v2",
	  "{\"cpu_stats\":{\"cpu_usage\":{\"total_usage\":7000}},\"memory_stats\":{\"usage\":90,"
	  "\"stats\":{\"inactive_file\":10}},\"networks\":{\"a\":{\"rx_bytes\":1},\"b\":{\"rx_"
	  "bytes\":2}}}",
	  7, 80, 3 },
};

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_json_ json_t *stats = json_loads(rows[i].stats, 0, NULL);
		struct resource_use use;

		codec_init(&resource_use_schema, &use);
		usage_read_container(stats, &use);
		ok(use.cpu_usec == rows[i].cpu && use.memory_bytes == rows[i].memory &&
			   use.received_bytes == rows[i].received,
		   "%s", rows[i].name);
	}
	return tap_done();
}
