/* Reads the quotes of the agentd of tests/lib/surroundings.h. */
#ifndef PLOYZ_TESTS_LIB_QUOTED_H
#define PLOYZ_TESTS_LIB_QUOTED_H

#include "lib/model/problem/quote.h"
#include "tests/lib/surroundings.h"

/* Returns the text with the output to which it refers; valid until the next call. */
static inline const char *quoted(const char *text)
{
	static char result[4096];
	_cleanup_(quote_list_freep) struct quote_list *list = NULL;
	_cleanup_free_ char *path = xasprintf("%s/quotes/shop", state_directory), *saved = NULL;
	struct quote_reference reference;
	size_t size = 0;

	if (text && quote_reference_find(text, &reference) &&
	    file_read(path, sizeof(result), &saved, &size) == 0)
		codec_parse(&quote_list_schema, saved, size, CODEC_STRICT, (void **)&list, NULL);
	for (size_t i = 0; list && i < list->n_quotes; i++)
		if (streq(list->quotes[i].id, reference.id)) {
			snprintf(result, sizeof(result), "%.*s%s%s", (int)(reference.start - text),
				 text, list->quotes[i].text, reference.end);
			return result;
		}
	return text;
}

static inline void has_quoted_reason(const char *part, const char *name)
{
	_cleanup_free_ char *reason = published_field("shop", WEB, "reason");

	has_part(quoted(reason), part, name);
}

#endif
