/* Reads a keyring from the store, one stream after the other. */
#include "lib/store/keyring.h"

#include "lib/base/loop.h"
#include "lib/base/str.h"
#include "lib/bus/subjects.h"

static const struct {
	const char *stream;
	enum subject_id subjects[3]; /* ends with SUBJECT_COUNT */
} sources[] = {
	{ STREAM_INTENT, { SUBJECT_MEMBER, SUBJECT_OPERATOR, SUBJECT_COUNT } },
	{ STREAM_FACTS, { SUBJECT_MACHINE_FACTS, SUBJECT_COUNT } },
	{ STREAM_SECRETS, { SUBJECT_SECRET, SUBJECT_COUNT } },
};

struct keyring_reading {
	struct bus *bus;
	struct keyring *keyring;
	size_t next, count; /* in `sources` */
	struct stream_follow *follow;
	struct deferred *step;
	struct failure failure;
	keyring_fn fn;
	void *userdata;
};

static void on_entry(const struct stream_entry *entry, void *userdata)
{
	struct keyring_reading *reading = userdata;

	keyring_take(reading->keyring, entry);
}

static void on_live(_unused_ uint64_t sequence, void *userdata)
{
	struct keyring_reading *reading = userdata;

	deferred_schedule(reading->step);
}

static void on_lost(const struct failure *why, void *userdata)
{
	struct keyring_reading *reading = userdata;

	failure_copy(&reading->failure, why);
	deferred_schedule(reading->step);
}

static void follow_next(struct keyring_reading *reading)
{
	static const struct stream_follow_ops ops = { .entry = on_entry,
						      .live = on_live,
						      .lost = on_lost };
	_cleanup_(strv_freep) char **filters = NULL;
	struct stream_follow_options options = {
		.domain = STORE_DOMAIN,
		.stream = sources[reading->next].stream,
		.from = STREAM_FROM_LAST_PER_SUBJECT,
		.once = true,
	};

	for (const enum subject_id *id = sources[reading->next].subjects; *id != SUBJECT_COUNT;
	     id++)
		strv_push(&filters, subject_filter(*id));
	options.filters = (const char *const *)filters;
	reading->next++;
	reading->follow = stream_follow_new(reading->bus, &options, &ops, reading);
}

static void step(void *userdata)
{
	struct keyring_reading *reading = userdata;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	stream_follow_free(steal(reading->follow));
	failure_move(&failure, &reading->failure);
	if (failure_is_set(&failure))
		reading->fn(&failure, reading->userdata);
	else if (reading->next == reading->count)
		reading->fn(NULL, reading->userdata);
	else
		follow_next(reading);
}

struct keyring_reading *keyring_read(struct bus *bus, enum keyring_part part,
				     struct keyring *keyring, keyring_fn fn, void *userdata)
{
	struct keyring_reading *reading = xcalloc(1, sizeof(*reading));

	reading->bus = bus;
	reading->keyring = keyring;
	reading->count = ARRAY_SIZE(sources) - (part == KEYRING_ALL ? 0 : 1);
	reading->fn = fn;
	reading->userdata = userdata;
	reading->step = deferred_new(bus_loop(bus), step, reading);
	follow_next(reading);
	return reading;
}

void keyring_reading_free(struct keyring_reading *reading)
{
	if (!reading)
		return;
	stream_follow_free(reading->follow);
	deferred_free(reading->step);
	failure_clear(&reading->failure);
	free(reading);
}
