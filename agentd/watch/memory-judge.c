/* Judges the kernel's figures of the memory, and names the largest containers (pure decision). */
#include "agentd/watch/memory.h"

/* A database that is larger than the memory also stalls, because its pages are read again. The
 * kernel can drop those, so pressure counts only if little is available. */
#define PRESSED_PERCENT 10.0
#define LOW_PERCENT 15
/* Without swap, the pressure rises only moments before a kill. */
#define EXHAUSTED_PERCENT 5
#define RECOVERY_PERCENT 2 /* a problem ends this far above its limit */
#define NAMED_MAX 3

static double number_after(const char *text, const char *key)
{
	const char *found = text ? strstr(text, key) : NULL;

	return found ? strtod(found + strlen(key), NULL) : -1;
}

static int64_t bytes_after(const char *meminfo, const char *key)
{
	const double kilobytes = number_after(meminfo, key);

	return kilobytes > 0 && kilobytes < 1e15 ? (int64_t)kilobytes * 1024 : 0;
}

/* The first line of the pressure is that of `some`. */
struct memory_figures memory_parse(const char *meminfo, const char *pressure)
{
	const bool known = number_after(meminfo, "MemAvailable:") >= 0;

	return (struct memory_figures){
		.total_bytes = known ? bytes_after(meminfo, "MemTotal:") : 0,
		.available_bytes = bytes_after(meminfo, "MemAvailable:"),
		.swap_free_bytes = bytes_after(meminfo, "SwapFree:"),
		.stalled_percent = MAX2(number_after(pressure, "avg60="), 0.0),
	};
}

static bool is_below(int64_t bytes, int64_t total_bytes, int percent, bool was_below)
{
	return bytes < total_bytes / 100 * (percent + (was_below ? RECOVERY_PERCENT : 0));
}

enum memory_state memory_judge(const struct memory_figures *figures, enum memory_state before)
{
	const double pressed = before == MEMORY_GOOD ? PRESSED_PERCENT : PRESSED_PERCENT / 2;

	if (is_below(figures->available_bytes + figures->swap_free_bytes, figures->total_bytes,
		     EXHAUSTED_PERCENT, before == MEMORY_EXHAUSTED))
		return MEMORY_EXHAUSTED;
	if (figures->stalled_percent >= pressed &&
	    is_below(figures->available_bytes, figures->total_bytes, LOW_PERCENT,
		     before != MEMORY_GOOD))
		return MEMORY_LOW;
	return MEMORY_GOOD;
}

static int largest_first(const void *a, const void *b)
{
	const struct instance_usage *x = a, *y = b;

	if (x->usage.memory_bytes != y->usage.memory_bytes)
		return x->usage.memory_bytes > y->usage.memory_bytes ? -1 : 1;
	return strcmp(x->instance, y->instance);
}

static void put_largest(struct strbuf *text, const struct machine_usage *usage)
{
	const size_t count = usage->n_instances;
	_cleanup_free_ struct instance_usage *sorted =
		xmemdup(usage->instances, count * sizeof(*sorted));

	qsort(sorted, count, sizeof(*sorted), largest_first);
	for (size_t i = 0; i < MIN2(count, (size_t)NAMED_MAX) && sorted[i].usage.memory_bytes > 0;
	     i++) {
		_cleanup_free_ char *size = size_human((uint64_t)sorted[i].usage.memory_bytes);

		strbuf_printf(text, "%s %s/%s.%lld %s", i ? "," : "; the largest containers are",
			      sorted[i].ns, sorted[i].service, (long long)sorted[i].slot, size);
	}
}

char *memory_text(const struct memory_figures *figures, const struct machine_usage *usage)
{
	_cleanup_free_ char *available = size_human((uint64_t)figures->available_bytes);
	_cleanup_free_ char *total = size_human((uint64_t)figures->total_bytes);
	struct strbuf text = STRBUF_INIT;

	strbuf_printf(&text, "memory is low: %s of %s is available", available, total);
	if (figures->stalled_percent >= 1)
		strbuf_printf(&text, ", and processes wait for memory %.0f %% of the time",
			      figures->stalled_percent);
	if (usage && usage->n_instances)
		put_largest(&text, usage);
	return strbuf_steal(&text);
}
