/* Strings: names, durations, sizes, lists of strings, and a growing buffer. */
#ifndef PLOYZ_STR_H
#define PLOYZ_STR_H

#include "lib/base/clock.h"
#include "lib/base/mem.h"

static inline bool streq(const char *a, const char *b)
{
	return a == b || (a && b && strcmp(a, b) == 0);
}
static inline bool str_starts(const char *s, const char *prefix)
{
	return strncmp(s, prefix, strlen(prefix)) == 0;
}

/* Whether `s` is a valid name: 1–63 characters from [a-z0-9-], starting with a letter and not
 * ending with a hyphen. Every name is a valid DNS label. */
bool name_valid(const char *s);
#define NAME_LENGTH_MAX 63
/* Whether `s` is a host name: labels of [a-z0-9-] joined by dots, at most 253 bytes; a leading `*`
 * is a wildcard for one label. */
bool hostname_valid(const char *s);
/* Whether `s` is `HOST` or `HOST:PORT`, where HOST is a host name without a wildcard. */
bool authority_valid(const char *s);

/* Returns 1 for `yes`, `y`, `true`, `on` or `1`, and 0 for their opposites, in upper or lower case.
 * Returns -EINVAL for any other text, and for NULL. */
int boolean_parse(const char *s);
/* Converts `500ms`, `1.5s`, `1h30m` or `1w2d` to microseconds. Units are in descending order, and
 * the result is a whole number of milliseconds. Returns 0 or -EINVAL. */
int duration_parse(const char *s, uint64_t *ret_usec);
/* duration_format() returns text that duration_parse() of every release reads back to the same
 * value; duration_human() rounds for display (`1.2 s`, `3 min`). The caller owns the result. */
char *duration_format(uint64_t usec);
char *duration_human(uint64_t usec);
/* Converts `512`, `64M`, `512Mi` or `1.5gb` to bytes, rounded down. K, M, G and T are powers of
 * 1024 in every spelling. Returns 0, or -EINVAL if the text is invalid or the size exceeds
 * INT64_MAX. */
int size_parse(const char *s, uint64_t *ret_bytes);
/* size_format() returns the shortest text that size_parse() reads back to the same value;
 * size_human() rounds for display. */
char *size_format(uint64_t bytes);
char *size_human(uint64_t bytes);
/* Parses a decimal number within [min, max], without surrounding characters. Returns 0, -EINVAL or
 * -ERANGE. */
int int_parse(const char *s, int64_t min, int64_t max, int64_t *ret);

/* Returns the item of the NULL-terminated `names` that is closest to `s` by edit distance, or NULL
 * if none is close enough to suggest. Borrowed from `names`. */
const char *str_nearest(const char *s, const char *const *names);

/* Converts the bytes to valid UTF-8: invalid bytes and zero bytes become U+FFFD. The caller owns
 * the result. */
char *str_valid(const void *bytes, size_t size);
/* Truncates valid UTF-8 to at most `max` bytes, without splitting a character. The caller owns the
 * result. */
char *str_cut(const char *s, size_t max);
/* Returns a copy that is one line: final line ends are dropped, and the others are escaped as in
 * JSON. The caller frees it. */
char *str_line(const char *s);
/* Returns the text as one word for a shell, in quotes only if it needs them. The caller frees it.
 */
char *str_quote(const char *s);

/* time_format() returns wall-clock time as RFC 3339 in UTC with milliseconds, owned by the caller.
 * time_parse() reads it back and returns 0 or -EINVAL. */
char *time_format(uint64_t realtime_usec);
int time_parse(const char *s, uint64_t *ret_usec);
/* Like time_parse(), but returns the time, or 0 if `s` is NULL or not a time. */
uint64_t time_or_zero(const char *s);

/* Returns a random id of 12 characters from [a-z2-7], starting with a letter. The caller owns
 * it. */
char *id_new(void);
/* SHA-256 of the bytes as 64 hex digits; the caller owns it. */
char *hash_hex(const void *data, size_t size);
/* Encodes the bytes as 2 * `size` hex digits; the caller owns the result. */
char *hex_text(const void *bytes, size_t size);
/* Encodes the bytes as standard base64 with padding; the caller owns the result. */
char *base64_text(const void *bytes, size_t size);
/* Returns `size` random bytes as hex digits, for a new key or password. */
char *hex_random(size_t size);
/* Call this before any other use of libsodium. It aborts if there is no source of random numbers,
 * because keys would be predictable. */
void crypto_prepare(void);

/* NULL-terminated lists of owned strings; NULL is the empty list. */
void strv_free(char **v);
static inline void strv_freep(char ***v)
{
	strv_free(*v);
}
size_t strv_count(char *const *v);
bool strv_contains(char *const *v, const char *s);
char **strv_copy(char *const *v);
/* Takes ownership of `s`. */
void strv_push(char ***v, char *s);
/* Like strv_push(), but frees `s` instead if the list already contains it. */
void strv_push_unique(char ***v, char *s);
/* Like strv_push(), in amortised constant time. The list must have been built only with this
 * function; *count is its length. */
void strv_add(char ***v, size_t *count, char *s);
/* Sorts the list by the bytes of its strings. */
void strv_sort(char **v);
/* Returns the first string that is not UTF-8, converted by str_valid(), or NULL if there is none.
 * The caller owns the result. */
char *strv_find_invalid(char *const *v);
char *strv_join(char *const *v, const char *separator);
/* Splits `s` at each byte in `separators`; empty parts are dropped. */
char **strv_split(const char *s, const char *separators);

/* A growing buffer; `text` is always NUL-terminated once something has been added, and NULL until
 * then. */
struct strbuf {
	char *text;
	size_t size; /* length in bytes, excluding the terminator */
	size_t room;
	bool secret; /* wipe the memory when it is freed or reallocated */
};
#define STRBUF_INIT { NULL, 0, 0, false }
void strbuf_add(struct strbuf *b, const void *data, size_t size);
void strbuf_puts(struct strbuf *b, const char *s);
void strbuf_printf(struct strbuf *b, const char *format, ...) _printf_(2, 3);
/* Removes `size` bytes from the front. */
void strbuf_consume(struct strbuf *b, size_t size);
/* Returns the text (an empty string if nothing was added) and resets the buffer. The caller owns
 * the result. */
char *strbuf_steal(struct strbuf *b);
void strbuf_clear(struct strbuf *b); /* usable with _cleanup_() */

#endif
