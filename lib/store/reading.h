/* Reads the last entry of each matching subject once, from one or more streams of the store. */
#ifndef PLOYZ_READING_H
#define PLOYZ_READING_H

#include "lib/bus/subjects.h"
#include "lib/store/stream.h"

#define READING_SUBJECTS_MAX 2

struct reading_source {
	const char *stream;
	enum subject_id subjects[READING_SUBJECTS_MAX + 1]; /* ends with SUBJECT_COUNT */
};
/* The pointers are borrowed until the reading ends. */
struct reading_order {
	const struct reading_source *sources;
	size_t count;
	void (*take)(const struct stream_entry *entry, void *target);
	void *target;
};

struct store_reading;
/* `fn` is called once, from the loop, and may free the reading. */
struct store_reading *store_reading_new(struct bus *bus, const struct reading_order *order,
					stream_done_fn fn, void *userdata);
void store_reading_free(struct store_reading *reading);
DEFINE_CLEANUP(struct store_reading, store_reading_free);

#endif
