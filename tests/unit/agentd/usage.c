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

static const struct {
	const char *name, *answer;
	int64_t bytes;
} held[] = {
	{ "shared memory is held, and active page cache is not",
	  "{\"memory_stats\":{\"usage\":900,\"stats\":{\"anon\":10,\"shmem\":30,\"file\":880,"
	  "\"active_file\":850,\"active_anon\":15,\"inactive_anon\":25,\"unevictable\":2}}}",
	  42 },
	{ "cgroup v1 has sums",
	  "{\"memory_stats\":{\"stats\":{\"active_anon\":1,\"total_active_anon\":7}}}", 7 },
	{ "Podman has no kinds", "{\"memory_stats\":{\"usage\":900}}", USAGE_UNKNOWN },
	{ "the largest process counts",
	  "{\"Processes\":[[\"70\",\"2\"],[\"71\",\"3\"],[\"72\",\"1\"]]}", 3072 },
	{ "an invalid list", "{\"Processes\":[[],[\"x\"],7]}", USAGE_UNKNOWN },
};

static void check_writes(void)
{
	_cleanup_json_ json_t *stats = json_loads(
		"{\"blkio_stats\":{\"io_service_bytes_recursive\":[{\"op\":\"Read\",\"value\":90},"
		"{\"op\":\"Write\",\"value\":10},{\"op\":\"write\",\"value\":7}]}}",
		0, NULL);

	is_int(usage_read_daily_writes(stats, 3600'000'000), 240, "the busiest device counts");
	is_int(usage_read_daily_writes(stats, 59'000'000), USAGE_UNKNOWN,
	       "not in the first minute");
	is_int(usage_read_daily_writes(NULL, 3600'000'000), USAGE_UNKNOWN, "nor without counters");
}

int main(void)
{
	check_writes();
	for (size_t i = 0; i < ARRAY_SIZE(held); i++) {
		_cleanup_json_ json_t *answer = json_loads(held[i].answer, 0, NULL);
		struct resource_use use;

		codec_init(&resource_use_schema, &use);
		usage_read_container(answer, &use);
		is_int(json_object_get(answer, "Processes") ? usage_read_processes(answer)
							    : use.held_bytes,
		       held[i].bytes, held[i].name);
	}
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
