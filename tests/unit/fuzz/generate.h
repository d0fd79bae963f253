/* Generates objects of a schema from bytes. Each field is absent, valid, at or beyond the end of
 * its range, or of another type. Such inputs pass the decoder far more often than random text. */
#ifndef PLOYZ_TESTS_FUZZ_GENERATE_H
#define PLOYZ_TESTS_FUZZ_GENERATE_H

#include "lib/codec/codec.h"
#include "tests/unit/fuzz/fuzz.h"

/* Returns a new reference. The same bytes always produce the same object. */
json_t *generate(struct cursor *cursor, const struct codec_schema *schema);

#endif
