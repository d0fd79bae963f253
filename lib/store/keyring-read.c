/* Reads a keyring from the store. */
#include "lib/store/keyring.h"

static const struct reading_source sources[] = {
	{ STREAM_INTENT, { SUBJECT_MEMBER, SUBJECT_OPERATOR, SUBJECT_COUNT } },
	{ STREAM_FACTS, { SUBJECT_MACHINE_FACTS, SUBJECT_COUNT } },
	{ STREAM_SECRETS, { SUBJECT_SECRET, SUBJECT_COUNT } },
};

static void take(const struct stream_entry *entry, void *keyring)
{
	keyring_take(keyring, entry);
}

struct store_reading *keyring_read(struct bus *bus, enum keyring_part part, struct keyring *keyring,
				   keyring_fn fn, void *userdata)
{
	const size_t count = ARRAY_SIZE(sources) - (part == KEYRING_ALL ? 0 : 1);

	return store_reading_new(bus, &(struct reading_order){ sources, count, take, keyring }, fn,
				 userdata);
}
