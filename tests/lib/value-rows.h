/* Builds the variables, secrets and JSON of a row in the tests of a branch's values. */
#ifndef PLOYZ_TESTS_LIB_VALUE_ROWS_H
#define PLOYZ_TESTS_LIB_VALUE_ROWS_H

#include "lib/ployz.h"
#include "tests/lib/parsed.h"
#include "tests/lib/words.h"

/* Parses `KEY=VALUE,…`, which may be NULL. The caller frees the result. */
static inline struct pairs pairs_of(const char *text)
{
	_cleanup_(strv_freep) char **items = strv_split(text ?: "", ",");
	struct pairs pairs = { NULL, 0 };

	for (char **item = items; item && *item; item++) {
		char *value = strchr(*item, '=');

		*value++ = '\0';
		pairs_add(&pairs, *item, value);
	}
	return pairs;
}

/* Adds the sorted pairs in the same form, or nothing if there are none. */
static inline void put_pairs(struct strbuf *result, const char *prefix, const struct pairs *pairs)
{
	_cleanup_(strv_freep) char **items = NULL;

	for (size_t i = 0; i < pairs->count; i++)
		strv_push(&items, xasprintf("%s=%s", pairs->items[i].key, pairs->items[i].value));
	strv_sort(items);
	put_list(result, prefix, items);
}

/* Parses JSON with ' for ". Returns NULL for NULL; the caller owns the result. */
static inline json_t *json_of(const char *quoted)
{
	_cleanup_free_ char *text = xstrdup(quoted);

	if (!text)
		return NULL;
	for (char *at = text; *at; at++)
		if (*at == '\'')
			*at = '"';
	return json_loads(text, 0, NULL);
}

/* A secret of the namespace shop. Each character of `versions` is the time of a version, as a
 * digit, and a `h` after it means that `secret set` has stored it. The caller owns the result. */
static inline struct secret *secret_of(const char *name, const char *versions, int origin)
{
	struct secret *secret = codec_new(&secret_schema);

	secret->ns = xstrdup("shop");
	secret->name = xstrdup(name);
	secret->origin = origin;
	for (const char *at = versions; at && *at; at++)
		if (*at != 'h')
			*array_add(secret->versions, secret->n_versions) =
				(struct secret_version){ .version = ++secret->last,
							 .since = xstrndup(at, 1),
							 .by_hand = at[1] == 'h' };
	return secret;
}

/* Reads the word `own` or `copied`. */
static inline int origin_of(const struct words *words)
{
	if (word(words, "own"))
		return SECRET_OWN;
	return word(words, "copied") ? SECRET_COPIED : SECRET_UNKNOWN;
}

#endif
