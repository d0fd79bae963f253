/* Reads the last entries of several streams at the same time. */
#include "lib/store/reading.h"

#include "lib/base/loop.h"
#include "lib/base/str.h"

struct part {
	struct store_reading *reading;
	struct stream_follow *follow;
	bool ended;
	struct failure failure;
};
struct store_reading {
	struct bus *bus;
	struct reading_order order;
	struct part *parts; /* one for each source */
	struct deferred *step;
	stream_done_fn fn;
	void *userdata;
};

static void on_entry(const struct stream_entry *entry, void *userdata)
{
	const struct part *part = userdata;

	part->reading->order.take(entry, part->reading->order.target);
}

static void on_live(_unused_ uint64_t sequence, void *userdata)
{
	struct part *part = userdata;

	part->ended = true;
	deferred_schedule(part->reading->step);
}

static void on_lost(const struct failure *why, void *userdata)
{
	struct part *part = userdata;

	failure_copy(&part->failure, why);
	on_live(0, part);
}

static void follow(struct part *part, const struct reading_source *source)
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
	part->follow = stream_follow_new(part->reading->bus, &options, &ops, part);
}

static void stop(struct store_reading *reading)
{
	for (size_t i = 0; i < reading->order.count; i++) {
		stream_follow_free(steal(reading->parts[i].follow));
		failure_clear(&reading->parts[i].failure);
	}
}

/* Ends the reading when its result is known. Reports the first failure in the order of the sources,
 * not in the order of the answers. */
static void step(void *userdata)
{
	struct store_reading *reading = userdata;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	for (size_t i = 0; i < reading->order.count && !failure_is_set(&failure); i++) {
		if (!reading->parts[i].ended)
			return;
		failure_move(&failure, &reading->parts[i].failure);
	}
	stop(reading);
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
	reading->parts = xcalloc(order->count, sizeof(*reading->parts));
	for (size_t i = 0; i < order->count; i++) {
		reading->parts[i].reading = reading;
		follow(&reading->parts[i], &order->sources[i]);
	}
	return reading;
}

void store_reading_free(struct store_reading *reading)
{
	if (!reading)
		return;
	stop(reading);
	free(reading->parts);
	deferred_free(reading->step);
	free(reading);
}
