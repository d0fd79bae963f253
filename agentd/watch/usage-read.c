/* Reads resource counters from the engine's statistics and from the kernel. */
#include "agentd/agentd.h"

#define COUNTER_MAX (INT64_MAX / 1024) /* leaves room for sums and for conversions of units */
#define PROC_MAX_BYTES (1U << 20)
static constexpr double DAY_USEC = 86400e6;
static constexpr uint64_t RATE_MIN_USEC = 60'000'000; /* the start of a process is not typical */

static void add(int64_t *sum, int64_t value)
{
	if (value >= 0 && value <= COUNTER_MAX && *sum <= COUNTER_MAX)
		*sum = MAX2(*sum, 0) + value;
}

static int64_t member(const json_t *object, const char *key)
{
	const json_t *value = json_object_get(object, key);

	return json_is_integer(value) ? json_integer_value(value) : USAGE_UNKNOWN;
}

/* The kernel's lists of anonymous pages include shared memory, such as a database's buffers. */
static int64_t held_bytes(const json_t *kinds)
{
	int64_t sum = USAGE_UNKNOWN;

	add(&sum, MAX2(member(kinds, "active_anon"), member(kinds, "total_active_anon")));
	add(&sum, MAX2(member(kinds, "inactive_anon"), member(kinds, "total_inactive_anon")));
	add(&sum, MAX2(member(kinds, "unevictable"), member(kinds, "total_unevictable")));
	return sum > 0 ? sum : USAGE_UNKNOWN;
}

/* Processes share pages, so a sum would count a database's buffers once for each connection. */
int64_t usage_read_processes(const json_t *top)
{
	const json_t *process;
	int64_t most = USAGE_UNKNOWN, kilobytes;
	size_t i;

	json_array_foreach (json_object_get(top, "Processes"), i, process) {
		const char *last =
			json_string_value(json_array_get(process, json_array_size(process) - 1));

		if (last && int_parse(last, 0, COUNTER_MAX, &kilobytes) == 0)
			most = MAX2(most, kilobytes * 1024);
	}
	return most;
}

/* The engines report 0 for CPU time and memory that the kernel does not account for. */
void usage_read_container(const json_t *stats, struct resource_use *usage)
{
	const json_t *memory = json_object_get(stats, "memory_stats");
	const json_t *kinds = json_object_get(memory, "stats"), *link;
	const int64_t cpu_usec = stats_cpu_usec(stats);
	int64_t bytes = member(memory, "usage");
	int64_t cache = MAX2(member(kinds, "total_inactive_file"), member(kinds, "inactive_file"));
	json_t *links = json_object_get(stats, "networks");
	const char *name;
	uint64_t at;

	if (time_parse(json_string_value(json_object_get(stats, "read")), &at) < 0)
		at = time_now_usec();
	usage->at_ms = (int64_t)(at / 1000);
	if (cpu_usec > 0)
		usage->cpu_usec = cpu_usec;
	if (bytes > 0)
		usage->memory_bytes = cache > 0 && cache < bytes ? bytes - cache : bytes;
	usage->held_bytes = held_bytes(kinds);
	json_object_foreach (links, name, link) {
		add(&usage->received_bytes, member(link, "rx_bytes"));
		add(&usage->sent_bytes, member(link, "tx_bytes"));
	}
}

/* A write to a logical volume is counted again for each device below it. */
int64_t usage_read_daily_writes(const json_t *stats, uint64_t running_usec)
{
	const json_t *rows = json_object_get(json_object_get(stats, "blkio_stats"),
					     "io_service_bytes_recursive");
	const json_t *row = nullptr;
	int64_t most = USAGE_UNKNOWN;
	size_t i = 0;

	json_array_foreach (rows, i, row)
		if (strcasecmp(json_string_value(json_object_get(row, "op")) ?: "", "write") == 0)
			most = MAX2(most, member(row, "value"));
	if (most < 0 || running_usec < RATE_MIN_USEC)
		return USAGE_UNKNOWN;
	return (int64_t)MIN2((double)most * DAY_USEC / (double)running_usec, (double)COUNTER_MAX);
}

static char **lines_of(const char *root, const char *name)
{
	_cleanup_free_ char *path = xasprintf("%s/proc/%s", root, name), *text = NULL;
	int r = file_read(path, PROC_MAX_BYTES, &text, NULL);

	if (r >= 0)
		return strv_split(text, "\n");
	log_errno(LOG_WARNING, r, "cannot read %s", path);
	return NULL;
}

static int64_t column(const char *line, size_t index)
{
	_cleanup_(strv_freep) char **words = strv_split(line, " :");
	int64_t value;

	return index < strv_count(words) && int_parse(words[index], 0, COUNTER_MAX, &value) == 0
		       ? value
		       : USAGE_UNKNOWN;
}

static void read_cpu(const char *root, struct resource_use *usage)
{
	static const size_t busy[] = { 1, 2, 3, 6, 7 }; /* user, nice, system, irq, softirq */
	_cleanup_(strv_freep) char **lines = lines_of(root, "stat");
	int64_t ticks = USAGE_UNKNOWN;

	for (size_t i = 0; lines && i < ARRAY_SIZE(busy); i++)
		add(&ticks, column(lines[0], busy[i]));
	if (ticks > 0)
		usage->cpu_usec = ticks * (1000000 / sysconf(_SC_CLK_TCK));
}

static void read_memory(const char *root, struct resource_use *usage)
{
	_cleanup_(strv_freep) char **lines = lines_of(root, "meminfo");
	int64_t total = USAGE_UNKNOWN, available = USAGE_UNKNOWN;

	for (char **line = lines; line && *line; line++)
		if (str_starts(*line, "MemTotal:"))
			total = column(*line, 1);
		else if (str_starts(*line, "MemAvailable:"))
			available = column(*line, 1);
	if (available < 0 || total < available)
		return;
	usage->memory_limit_bytes = total * 1024;
	usage->memory_bytes = (total - available) * 1024;
}

/* Only links with a device count, because bridges and tunnels carry the same packets again. */
static void read_links(const char *root, struct resource_use *usage)
{
	_cleanup_(strv_freep) char **lines = lines_of(root, "net/dev");

	for (char **line = lines; line && *line; line++) {
		const char *name = *line + strspn(*line, " ");
		_cleanup_free_ char *device = xasprintf("%s/sys/class/net/%.*s/device", root,
							(int)strcspn(name, ":"), name);

		if (access(device, F_OK) < 0)
			continue;
		add(&usage->received_bytes, column(*line, 1));
		add(&usage->sent_bytes, column(*line, 9));
	}
}

void usage_read_machine(const char *root, struct resource_use *usage)
{
	usage->at_ms = (int64_t)(time_now_usec() / 1000);
	read_cpu(root, usage);
	read_memory(root, usage);
	read_links(root, usage);
}
