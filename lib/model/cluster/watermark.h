/* A watermark holds the sequences up to which a reader has applied the store's streams. */
#ifndef PLOYZ_MODEL_WATERMARK_H
#define PLOYZ_MODEL_WATERMARK_H

#include "lib/codec/codec.h"

struct watermark {
	/* Store generation; sequences are comparable only within a generation. */
	int64_t generation;
	int64_t intent; /* last sequence of PLOYZ_INTENT */
	int64_t facts;	/* last sequence of PLOYZ_FACTS */
};
DEFINE_MODEL(watermark);

/* Whether `applied` has reached every sequence of `wanted`. The result is false if their
 * generations differ. */
bool watermark_reached(const struct watermark *applied, const struct watermark *wanted);
/* Sets each sequence in `to` to the maximum of `to` and `from`, and copies the generation from
 * `from`. */
void watermark_raise(struct watermark *to, const struct watermark *from);
/* Returns text such as `generation 1, intent 4711, facts 12`. The caller frees it. */
char *watermark_text(const struct watermark *watermark);

#endif
