/* Decides how much memory the copies on a machine may use (pure decision). */
#include "agentd/engine/copy-memory.h"

#include "lib/model/cluster/usage.h"

/* This part of the memory stays available, so that production can grow until the next poll, and
 * the kernel need not swap. */
constexpr int64_t RESERVE_DIVISOR = 10;
constexpr int64_t RESERVE_MAX_BYTES = 1LL << 30;
constexpr int64_t LIMIT_MIN_BYTES = 16LL << 20; /* an engine cannot start a container with less */
constexpr int64_t FIGURE_MAX = INT64_MAX / 4096;

/* Returns -1 for `max`, and for the number with which cgroup v1 states the same. */
static int64_t number_of(const char *text)
{
	char *end = nullptr;
	const int64_t number = text ? strtoll(text, &end, 10) : -1;

	return end != text && number >= 0 && number <= FIGURE_MAX ? number : -1;
}

/* Returns the number on the line that begins with `key`, or -1. */
static int64_t figure(const char *text, const char *key)
{
	for (const char *at = text; at && (at = strstr(at, key)); at++)
		if (at == text || at[-1] == '\n')
			return number_of(at + strlen(key));
	return -1;
}

/* The kernel's lists of anonymous pages include shared memory. cgroup v1 has the sums with the
 * children under `total_`. */
static int64_t held_bytes(const char *stat)
{
	static const char *const keys[][2] = { { "active_anon ", "total_active_anon " },
					       { "inactive_anon ", "total_inactive_anon " },
					       { "unevictable ", "total_unevictable " } };
	int64_t sum = 0;

	for (size_t i = 0; i < ARRAY_SIZE(keys); i++) {
		const int64_t own = figure(stat, keys[i][0]), total = figure(stat, keys[i][1]);
		const int64_t bytes = MAX2(own, total);

		sum += MAX2(bytes, 0);
	}
	return sum;
}

/* The available memory includes the page cache of the copies, so only the rest of theirs is added.
 * If less than the reserve is available, the limit is below what the copies hold. */
struct copy_memory copy_limit_judge(const struct copy_figures *figures)
{
	const int64_t root_bytes = number_of(figures->root_limit);
	int64_t total = figure(figures->meminfo, "MemTotal:") * 1024;
	int64_t available = figure(figures->meminfo, "MemAvailable:") * 1024;
	int64_t spare = 0, limit = 0;

	if (total <= 0 || available < 0)
		return (struct copy_memory){ .spare_bytes = USAGE_UNKNOWN };
	if (root_bytes >= 0) {
		const int64_t left = root_bytes - held_bytes(figures->root_stat);

		total = MIN2(total, root_bytes);
		available = MIN2(available, left);
	}
	spare = available - MIN2(total / RESERVE_DIVISOR, RESERVE_MAX_BYTES);
	limit = held_bytes(figures->copies_stat) + spare;
	return (struct copy_memory){ .spare_bytes = MAX2(spare, 0),
				     .limit_bytes = MAX2(limit, LIMIT_MIN_BYTES) };
}

/* A dash would make it a part of ployz.slice, whose memory the kernel reclaims last. Podman refuses
 * the name of a slice unless systemd manages its cgroups. */
const char *copy_limit_group(bool podman, bool systemd)
{
	return podman && !systemd ? "/ployz_copies" : "/ployz_copies.slice";
}
