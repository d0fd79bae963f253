/* Decodes the objects of a test's table from JSON, in which ' stands for ". */
#ifndef PLOYZ_TESTS_LIB_PARSED_H
#define PLOYZ_TESTS_LIB_PARSED_H

#include "lib/ployz.h"
#include "tests/tap.h"

/* The caller owns the object. Invalid text ends the test. */
static inline void *_printf_(2, 3)
	parsed(const struct codec_schema *schema, const char *format, ...)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *text = NULL;
	void *object = NULL;
	va_list args;

	va_start(args, format);
	text = xvasprintf(format, args);
	va_end(args);
	for (char *at = text; (at = strchr(at, '\''));)
		*at = '"';
	if (codec_parse(schema, text, strlen(text), CODEC_STRICT, &object, &failure) == 0)
		return object;
	printf("Bail out! cannot parse %s: %s\n", text, failure.message);
	exit(EXIT_FAILURE);
}

#endif
