/* Slow requests (pure): keeps a bounded choice of a namespace's requests that took over a second.
 *
 * Long polls are slow by design, and there can be thousands. They have one path, or one first
 * segment, and take about the same time, so the requests of the most numerous such kind give way.
 */
#include "routed/traffic.h"

/* The times of one kind differ by less than a factor of two. */
static uint64_t kind_of(const struct failed_request *request)
{
	const size_t segment = 1 + strcspn(request->path + 1, "/");
	_cleanup_free_ char *text =
		xasprintf("%s %.*s %u", request->service, (int)segment, request->path,
			  (unsigned)__builtin_clzll((uint64_t)request->response_ms | 1));

	return map_hash(text, strlen(text));
}

static void drop_most_numerous(struct slow_requests *slow)
{
	size_t oldest = 0;

	for (size_t i = 1; i < slow->count; i++)
		if (slow->items[i].alike > slow->items[oldest].alike)
			oldest = i;
	for (size_t i = 0; i < slow->count; i++)
		slow->items[i].alike -= slow->items[i].kind == slow->items[oldest].kind;
	codec_clear(&failed_request_schema, &slow->items[oldest].request);
	slow->count--;
	slow->dropped++;
	memmove(&slow->items[oldest], &slow->items[oldest + 1],
		(slow->count - oldest) * sizeof(*slow->items));
}

void slow_keep(struct slow_requests *slow, struct failed_request request)
{
	struct slow_request added = { request, kind_of(&request), 1 };

	for (size_t i = 0; i < slow->count; i++)
		if (slow->items[i].kind == added.kind)
			added.alike = ++slow->items[i].alike;
	*array_add(slow->items, slow->count) = added;
	if (slow->count > SLOW_MAX)
		drop_most_numerous(slow);
}

void slow_clear(struct slow_requests *slow)
{
	for (size_t i = 0; i < slow->count; i++)
		codec_clear(&failed_request_schema, &slow->items[i].request);
	free(slow->items);
}
