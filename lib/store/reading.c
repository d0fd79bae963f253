/* Reads the last entries of several streams at the same time. */
#include "lib/store/reading.h"

#include "lib/base/loop.h"
#include "lib/base/str.h"

struct store_reading {
	struct bus *bus;
	struct reading_order order;
	struct stream_follow **follows; /* one for each source */
	size_t pending;
	struct deferred *step;
	struct failure failure;
	stream_done_fn fn;
	void *userdata;
};

static void on_entry(const struct stream_entry *entry, void *userdata)
{
	struct store_reading *reading = userdata;

	reading->order.take(entry, reading->order.target);
}

static void on_live(_unused_ uint64_t sequence, void *userdata)
{
	struct store_reading *reading = userdata;

	if (--reading->pending == 0)
		deferred_schedule(reading->step);
}

static void on_lost(const struct failure *why, void *userdata)
{
	struct store_reading *reading = userdata;

	if (!failure_is_set(&reading->failure))
		failure_copy(&reading->failure, why);
	deferred_schedule(reading->step);
}

static struct stream_follow *follow(struct store_reading *reading,
				    const struct reading_source *source)
{
	static const struct stream_follow_ops ops = { .entry = on_entry,
						      .live = on_live,
						      .lost = on_lost };
	_cleanup_(strv_freep) char **filters = NULL;
	struct stream_follow_options options = {
		.domain = STORE_DOMAIN,
		.stream = source->stream,
		.from = STREAM_FROM_LAST_PER_SUBJECT,
		.once = true,
		.eager = true,
	};

	for (const enum subject_id *id = source->subjects; *id != SUBJECT_COUNT; id++)
		strv_push(&filters, subject_filter(*id));
	options.filters = (const char *const *)filters;
	return stream_follow_new(reading->bus, &options, &ops, reading);
}

static void stop(struct store_reading *reading)
{
	for (size_t i = 0; i < reading->order.count; i++)
		stream_follow_free(steal(reading->follows[i]));
}

static void step(void *userdata)
{
	struct store_reading *reading = userdata;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	stop(reading);
	failure_move(&failure, &reading->failure);
	reading->fn(failure_is_set(&failure) ? &failure : NULL, reading->userdata);
}

struct store_reading *store_reading_new(struct bus *bus, const struct reading_order *order,
					stream_done_fn fn, void *userdata)
{
	struct store_reading *reading = xcalloc(1, sizeof(*reading));

	reading->bus = bus;
	reading->order = *order;
	reading->fn = fn;
	reading->userdata = userdata;
	reading->step = deferred_new(bus_loop(bus), step, reading);
	reading->follows = xcalloc(order->count, sizeof(struct stream_follow *));
	reading->pending = order->count;
	for (size_t i = 0; i < order->count; i++)
		reading->follows[i] = follow(reading, &order->sources[i]);
	return reading;
}

void store_reading_free(struct store_reading *reading)
{
	if (!reading)
		return;
	stop(reading);
	free(reading->follows);
	deferred_free(reading->step);
	failure_clear(&reading->failure);
	free(reading);
}
