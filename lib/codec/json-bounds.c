/* Limits the depth and the number of values of untrusted JSON before the parser allocates memory
 * for it. */
#include "lib/codec/codec.h"

#include <stdio.h>
#include <string.h>

#define TEXT(number) TEXT_(number)
#define TEXT_(number) #number

/* Returns the position after the string that begins at `at`, or `end`. */
static const char *string_end(const char *at, const char *end)
{
	while ((at = memchr(at + 1, '"', (size_t)(end - at - 1)))) {
		const char *escapes = at;

		while (escapes[-1] == '\\')
			escapes--;
		if ((at - escapes) % 2 == 0)
			return at + 1;
	}
	return end;
}

const char *json_item_end(const char *at, const char *end)
{
	size_t depth = 0;

	for (; at < end; at = *at == '"' ? string_end(at, end) : at + 1) {
		bool closes = *at == ']' || *at == '}';

		if (!depth && (closes || *at == ','))
			break;
		depth += *at == '[' || *at == '{';
		depth -= closes;
	}
	return at;
}

const char *json_excess(const void *data, size_t size)
{
	const char *at = data, *end = at + size;
	size_t depth = 0, values = 1;

	while (at < end) {
		switch (*at) {
		case '"':
			at = string_end(at, end);
			continue;
		case '[':
		case '{':
			depth++;
			values++;
			break;
		case ']':
		case '}':
			depth -= depth > 0;
			break;
		case ',':
			values++;
			break;
		}
		if (depth > JSON_DEPTH_MAX)
			return "more than " TEXT(JSON_DEPTH_MAX) " levels of lists and objects";
		if (values > JSON_VALUES_MAX)
			return "more than " TEXT(JSON_VALUES_MAX) " values";
		at++;
	}
	return NULL;
}

json_t *json_bounded(const void *data, size_t size, size_t flags, json_error_t *error)
{
	const char *excess = json_excess(data, size);

	if (!excess)
		return json_loadb(data, size, flags, error);
	if (error) {
		memset(error, 0, sizeof(*error));
		snprintf(error->text, sizeof(error->text), "%s", excess);
	}
	return NULL;
}
