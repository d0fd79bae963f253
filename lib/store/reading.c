/* Reads the last entries of several streams, one stream after the other. */
#include "lib/store/reading.h"

#include "lib/base/loop.h"
#include "lib/base/str.h"

struct store_reading {
	struct bus *bus;
	struct reading_order order;
	size_t next; /* in order.sources */
	struct stream_follow *follow;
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

	deferred_schedule(reading->step);
}

static void on_lost(const struct failure *why, void *userdata)
{
	struct store_reading *reading = userdata;

	failure_copy(&reading->failure, why);
	deferred_schedule(reading->step);
}

static void follow_next(struct store_reading *reading)
{
	static const struct stream_follow_ops ops = { .entry = on_entry,
						      .live = on_live,
						      .lost = on_lost };
	const struct reading_source *source = &reading->order.sources[reading->next];
	_cleanup_(strv_freep) char **filters = NULL;
	struct stream_follow_options options = {
		.domain = STORE_DOMAIN,
		.stream = source->stream,
		.from = STREAM_FROM_LAST_PER_SUBJECT,
		.once = true,
	};

	for (const enum subject_id *id = source->subjects; *id != SUBJECT_COUNT; id++)
		strv_push(&filters, subject_filter(*id));
	options.filters = (const char *const *)filters;
	reading->next++;
	reading->follow = stream_follow_new(reading->bus, &options, &ops, reading);
}

static void step(void *userdata)
{
	struct store_reading *reading = userdata;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	stream_follow_free(steal(reading->follow));
	failure_move(&failure, &reading->failure);
	if (failure_is_set(&failure))
		reading->fn(&failure, reading->userdata);
	else if (reading->next == reading->order.count)
		reading->fn(NULL, reading->userdata);
	else
		follow_next(reading);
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
	follow_next(reading);
	return reading;
}

void store_reading_free(struct store_reading *reading)
{
	if (!reading)
		return;
	stream_follow_free(reading->follow);
	deferred_free(reading->step);
	failure_clear(&reading->failure);
	free(reading);
}
