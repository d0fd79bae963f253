/* Strings: parsing and formatting of names, durations, sizes and times. */
#include "lib/base/str.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <libgen.h>
#include <limits.h>
#include <sodium.h>
#include <stdio.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>
#include <unistr.h>

#define SECOND_USEC 1000000ull

static bool is_name_byte(char c)
{
	return (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || c == '-';
}

bool name_valid(const char *s)
{
	size_t n = s ? strlen(s) : 0;

	if (n < 1 || n > NAME_LENGTH_MAX || s[0] < 'a' || s[0] > 'z' || s[n - 1] == '-')
		return false;
	for (; *s; s++)
		if (!is_name_byte(*s))
			return false;
	return true;
}

bool hostname_valid(const char *s)
{
	size_t label = 0;

	if (!s || !*s || strlen(s) > 253)
		return false;
	if (str_starts(s, "*."))
		s += 2;
	for (const char *p = s;; p++) {
		if (*p == '.' || *p == '\0') {
			if (label < 1 || label > 63 || p[-1] == '-' || p[-(ptrdiff_t)label] == '-')
				return false;
			label = 0;
			if (!*p)
				return true;
		} else if (is_name_byte(*p)) {
			label++;
		} else {
			return false;
		}
	}
}

bool authority_valid(const char *s)
{
	size_t length = strcspn(s, ":");
	_cleanup_free_ char *host = xstrndup(s, length);
	int64_t port;

	return hostname_valid(host) && host[0] != '*' &&
	       (!s[length] ||
		(s[length + 1] != '0' && int_parse(s + length + 1, 1, 65535, &port) == 0));
}

int boolean_parse(const char *s)
{
	static const char *const words[][2] = {
		{ "no", "yes" }, { "n", "y" }, { "false", "true" }, { "off", "on" }, { "0", "1" },
	};

	for (size_t i = 0; s && i < ARRAY_SIZE(words); i++)
		for (int value = 0; value <= 1; value++)
			if (strcasecmp(s, words[i][value]) == 0)
				return value;
	return -EINVAL;
}

/* Units, largest first. The first unit that divides a value evenly gives the shortest exact
 * text. */
static const struct {
	const char *suffix;
	uint64_t usec;
	bool written; /* not days or weeks: older releases refuse them, and hashes would change */
} duration_units[] = {
	{ "w", SECOND_USEC * 86400 * 7, false },
	{ "d", SECOND_USEC * 86400, false },
	{ "h", SECOND_USEC * 3600, true },
	{ "m", SECOND_USEC * 60, true },
	{ "s", SECOND_USEC, true },
	{ "ms", 1000, true },
};

/* Parses the decimal digits at *p and advances *p past them. Returns 0, -EINVAL if there are none,
 * or -ERANGE. */
static int digits(const char **p, uint64_t *ret)
{
	uint64_t value = 0;

	if (!isdigit((unsigned char)**p))
		return -EINVAL;
	for (; isdigit((unsigned char)**p); (*p)++)
		if (__builtin_mul_overflow(value, 10, &value) ||
		    __builtin_add_overflow(value, (uint64_t)(**p - '0'), &value))
			return -ERANGE;
	*ret = value;
	return 0;
}

/* A decimal number without a sign or an exponent. */
struct decimal {
	uint64_t whole;
	uint64_t millionths;
};

/* Reads a number with at most six decimal places and advances *p past it. */
static bool read_decimal(const char **p, struct decimal *ret)
{
	*ret = (struct decimal){ 0, 0 };
	if (digits(p, &ret->whole) < 0)
		return false;
	if (**p != '.')
		return true;
	if (!isdigit((unsigned char)*++*p))
		return false;
	for (uint64_t weight = 100000; weight && isdigit((unsigned char)**p); weight /= 10)
		ret->millionths += weight * (uint64_t)(*(*p)++ - '0');
	return true;
}

/* Adds `number` times `unit`, rounded down, to *sum. Returns false if the sum exceeds INT64_MAX.
 * `unit` is at most 2^40, so the product with the fraction cannot overflow. */
static bool add_scaled(uint64_t *sum, struct decimal number, uint64_t unit)
{
	uint64_t value;

	return !__builtin_mul_overflow(number.whole, unit, &value) &&
	       !__builtin_add_overflow(value, number.millionths * unit / 1000000, &value) &&
	       !__builtin_add_overflow(*sum, value, sum) && *sum <= INT64_MAX;
}

int duration_parse(const char *s, uint64_t *ret_usec)
{
	uint64_t usec = 0;

	for (size_t i = 0; i < ARRAY_SIZE(duration_units); i++) {
		const char *suffix = duration_units[i].suffix, *p = s;
		struct decimal number;

		if (!read_decimal(&p, &number))
			return -EINVAL;
		if (!str_starts(p, suffix) || isalpha((unsigned char)p[strlen(suffix)]))
			continue;
		/* duration_format() cannot write fractions of a millisecond. */
		if (!add_scaled(&usec, number, duration_units[i].usec) || usec % 1000)
			return -EINVAL;
		s = p + strlen(suffix);
		if (!*s) {
			*ret_usec = usec;
			return 0;
		}
	}
	return -EINVAL;
}

char *duration_format(uint64_t usec)
{
	for (size_t i = 0; i < ARRAY_SIZE(duration_units); i++)
		if (duration_units[i].written && usec && usec % duration_units[i].usec == 0)
			return xasprintf("%" PRIu64 "%s", usec / duration_units[i].usec,
					 duration_units[i].suffix);
	return xasprintf("%" PRIu64 "ms", usec / 1000);
}

char *duration_human(uint64_t usec)
{
	uint64_t seconds = usec / SECOND_USEC;

	if (usec < SECOND_USEC)
		return xasprintf("%" PRIu64 " ms", usec / 1000);
	if (seconds < 10)
		return xasprintf("%.1f s", (double)usec / SECOND_USEC);
	if (seconds < 120)
		return xasprintf("%" PRIu64 " s", seconds);
	if (seconds < 2 * 3600)
		return xasprintf("%" PRIu64 " min", seconds / 60);
	if (seconds < 48 * 3600)
		return xasprintf("%" PRIu64 " h", seconds / 3600);
	return xasprintf("%" PRIu64 " days", seconds / 86400);
}

static const char size_suffixes[] = "KMGT";

int size_parse(const char *s, uint64_t *ret_bytes)
{
	uint64_t unit = 1, bytes = 0;
	struct decimal number;
	const char *suffix;

	if (!read_decimal(&s, &number))
		return -EINVAL;
	suffix = *s ? strchr(size_suffixes, toupper((unsigned char)*s)) : NULL;
	if (suffix) {
		unit <<= 10 * (suffix - size_suffixes + 1);
		s += s[1] == 'i' ? 2 : 1;
	}
	s += *s == 'b' || *s == 'B';
	if (*s || (!suffix && number.millionths) || !add_scaled(&bytes, number, unit))
		return -EINVAL;
	*ret_bytes = bytes;
	return 0;
}

char *size_format(uint64_t bytes)
{
	for (int i = 3; i >= 0; i--) {
		uint64_t unit = 1ull << (10 * (i + 1));

		if (bytes && bytes % unit == 0)
			return xasprintf("%" PRIu64 "%c", bytes / unit, size_suffixes[i]);
	}
	return xasprintf("%" PRIu64, bytes);
}

char *size_human(uint64_t bytes)
{
	for (int i = 3; i >= 0; i--) {
		uint64_t unit = 1ull << (10 * (i + 1));

		if (bytes >= 10 * unit)
			return xasprintf("%" PRIu64 " %ciB", bytes / unit, size_suffixes[i]);
		if (bytes >= unit)
			return xasprintf("%.1f %ciB", (double)bytes / (double)unit,
					 size_suffixes[i]);
	}
	return xasprintf("%" PRIu64 " B", bytes);
}

int int_parse(const char *s, int64_t min, int64_t max, int64_t *ret)
{
	char *end;
	long long value;

	/* `-0` is rejected because HAProxy and other programs reject it. */
	if (!s || (!isdigit((unsigned char)*s) && (*s != '-' || s[1] < '1' || s[1] > '9')))
		return -EINVAL;
	errno = 0;
	value = strtoll(s, &end, 10);
	if (*end || end == s)
		return -EINVAL;
	if (errno == ERANGE || value < min || value > max)
		return -ERANGE;
	*ret = value;
	return 0;
}

/* Computes the Levenshtein distance. Names are short, so a single row for 64 characters on the
 * stack is enough. */
static size_t distance(const char *a, const char *b)
{
	size_t row[65], n = strlen(b);

	if (strlen(a) > 64 || n > 64)
		return SIZE_MAX;
	for (size_t j = 0; j <= n; j++)
		row[j] = j;
	for (size_t i = 1; a[i - 1]; i++) {
		size_t diagonal = row[0];

		row[0] = i;
		for (size_t j = 1; j <= n; j++) {
			size_t cost = diagonal + (a[i - 1] != b[j - 1]);

			diagonal = row[j];
			row[j] = MIN2(cost, MIN2(row[j], row[j - 1]) + 1);
		}
	}
	return row[n];
}

const char *str_nearest(const char *s, const char *const *names)
{
	/* At least one character must match. */
	size_t best = MIN2(MAX2(strlen(s) / 3, (size_t)2) + 1, strlen(s));
	const char *nearest = NULL;

	for (; *names; names++) {
		size_t d = distance(s, *names);

		if (d < best) {
			best = d;
			nearest = *names;
		}
	}
	return nearest;
}

char *str_valid(const void *bytes, size_t size)
{
	const unsigned char *at = bytes;
	struct strbuf out = STRBUF_INIT;

	while (size) {
		const int length = *at ? u8_mblen(at, size) : -1;

		if (length > 0)
			strbuf_add(&out, at, (size_t)length);
		else
			strbuf_puts(&out, "\xef\xbf\xbd");
		at += MAX2(length, 1);
		size -= (size_t)MAX2(length, 1);
	}
	return strbuf_steal(&out);
}

char *str_cut(const char *s, size_t max)
{
	size_t size = strnlen(s, max + 1);

	if (size <= max)
		return xstrdup(s);
	/* UTF-8 continuation bytes begin with the bits 10. */
	for (size = max; size && ((unsigned char)s[size] & 0xc0) == 0x80; size--)
		;
	return xstrndup(s, size);
}

char *time_format(uint64_t realtime_usec)
{
	time_t seconds = (time_t)(realtime_usec / SECOND_USEC);
	struct tm tm;
	char text[32];

	gmtime_r(&seconds, &tm);
	strftime(text, sizeof(text), "%Y-%m-%dT%H:%M:%S", &tm);
	return xasprintf("%s.%03uZ", text, (unsigned)(realtime_usec % SECOND_USEC / 1000));
}

int time_parse(const char *s, uint64_t *ret_usec)
{
	struct tm tm = { 0 };
	uint64_t fraction = 0, unit = SECOND_USEC / 10;
	const char *p = s ? strptime(s, "%Y-%m-%dT%H:%M:%S", &tm) : NULL;
	time_t seconds;

	if (!p)
		return -EINVAL;
	if (*p == '.')
		for (p++; isdigit((unsigned char)*p); p++, unit /= 10)
			fraction += (uint64_t)(*p - '0') * unit;
	seconds = timegm(&tm);
	if (!streq(p, "Z") || seconds < 0)
		return -EINVAL;
	*ret_usec = (uint64_t)seconds * SECOND_USEC + fraction;
	return 0;
}

uint64_t time_or_zero(const char *s)
{
	uint64_t usec = 0;

	return time_parse(s, &usec) == 0 ? usec : 0;
}

char *id_new(void)
{
	static const char digits32[] = "abcdefghijklmnopqrstuvwxyz234567";
	unsigned char bytes[11];
	char id[13] = { digits32[randombytes_uniform(26)] };

	randombytes_buf(bytes, sizeof(bytes));
	for (size_t i = 0; i < sizeof(bytes); i++)
		id[1 + i] = digits32[bytes[i] % 32];
	return xstrdup(id);
}

char *hash_hex(const void *data, size_t size)
{
	unsigned char hash[crypto_hash_sha256_BYTES];

	crypto_hash_sha256(hash, data, size);
	return hex_text(hash, sizeof(hash));
}

char *hex_text(const void *bytes, size_t size)
{
	char *text = xmalloc(2 * size + 1);

	return sodium_bin2hex(text, 2 * size + 1, bytes, size);
}

char *base64_text(const void *bytes, size_t size)
{
	size_t length = sodium_base64_encoded_len(size, sodium_base64_VARIANT_ORIGINAL);

	return sodium_bin2base64(xmalloc(length), length, bytes, size,
				 sodium_base64_VARIANT_ORIGINAL);
}

char *hex_random(size_t size)
{
	_cleanup_free_ unsigned char *bytes = xmalloc(size);
	char *text;

	crypto_prepare();
	randombytes_buf(bytes, size);
	text = hex_text(bytes, size);
	sodium_memzero(bytes, size);
	return text;
}

void crypto_prepare(void)
{
	if (sodium_init() < 0)
		abort();
}

void strv_free(char **v)
{
	for (char **p = v; p && *p; p++)
		free(*p);
	free(v);
}

size_t strv_count(char *const *v)
{
	size_t n = 0;

	while (v && v[n])
		n++;
	return n;
}

bool strv_contains(char *const *v, const char *s)
{
	for (; v && *v; v++)
		if (streq(*v, s))
			return true;
	return false;
}

char **strv_copy(char *const *v)
{
	char **copy = NULL;

	for (; v && *v; v++)
		strv_push(&copy, xstrdup(*v));
	return copy;
}

void strv_push(char ***v, char *s)
{
	size_t n = strv_count(*v);

	*v = xrealloc(*v, n + 2, sizeof(char *));
	(*v)[n] = s;
	(*v)[n + 1] = NULL;
}

void strv_push_unique(char ***v, char *s)
{
	if (strv_contains(*v, s))
		free(s);
	else
		strv_push(v, s);
}

void strv_add(char ***v, size_t *count, char *s)
{
	/* The array has one extra element for the terminating NULL; array_grow() zeroes it. */
	if (!*v)
		*v = array_grow(NULL, 0, sizeof(char *));
	*v = array_grow(*v, *count + 1, sizeof(char *));
	(*v)[(*count)++] = s;
}

char *strv_join(char *const *v, const char *separator)
{
	struct strbuf b = STRBUF_INIT;

	for (char *const *p = v; p && *p; p++) {
		if (p != v)
			strbuf_puts(&b, separator);
		strbuf_puts(&b, *p);
	}
	return strbuf_steal(&b);
}

static int compare_strings(const void *a, const void *b)
{
	return strcmp(*(char *const *)a, *(char *const *)b);
}

void strv_sort(char **v)
{
	if (v)
		qsort(v, strv_count(v), sizeof(*v), compare_strings);
}

char *strv_find_invalid(char *const *v)
{
	for (; v && *v; v++) {
		_cleanup_free_ char *valid = str_valid(*v, strlen(*v));

		if (!streq(valid, *v))
			return steal(valid);
	}
	return NULL;
}

char **strv_split(const char *s, const char *separators)
{
	char **v = NULL;
	size_t count = 0;

	while (s && *s) {
		size_t n = strcspn(s, separators);

		if (n)
			strv_add(&v, &count, xstrndup(s, n));
		s += n + (s[n] != '\0');
	}
	return v;
}

static void strbuf_reserve(struct strbuf *b, size_t more)
{
	size_t need;

	if (__builtin_add_overflow(b->size, more + 1, &need))
		mem_exhausted();
	if (b->text && need <= b->room)
		return;
	b->room = MAX2(need, MAX2(b->room * 2, (size_t)64));
	b->text = b->secret ? xrealloc_wiped(b->text, b->room) : xrealloc(b->text, b->room, 1);
}

void strbuf_add(struct strbuf *b, const void *data, size_t size)
{
	strbuf_reserve(b, size);
	if (size)
		memcpy(b->text + b->size, data, size);
	b->size += size;
	b->text[b->size] = '\0';
}

void strbuf_puts(struct strbuf *b, const char *s)
{
	strbuf_add(b, s, strlen(s));
}

void strbuf_printf(struct strbuf *b, const char *format, ...)
{
	_cleanup_free_ char *text = NULL;
	va_list args;

	va_start(args, format);
	text = xvasprintf(format, args);
	va_end(args);
	strbuf_puts(b, text);
}

void strbuf_consume(struct strbuf *b, size_t size)
{
	if (!size)
		return;
	b->size -= size;
	memmove(b->text, b->text + size, b->size + 1);
}

char *strbuf_steal(struct strbuf *b)
{
	char *text = b->text ? b->text : xstrdup("");

	*b = (struct strbuf)STRBUF_INIT;
	return text;
}

void strbuf_clear(struct strbuf *b)
{
	if (b->secret)
		free_wiped(b->text);
	else
		free(b->text);
	*b = (struct strbuf)STRBUF_INIT;
}

char *str_line(const char *s)
{
	struct strbuf line = STRBUF_INIT;

	for (; s[strspn(s, "\r\n")]; s++)
		if (*s == '\n' || *s == '\r')
			strbuf_printf(&line, "\\u%04x", (unsigned)*s);
		else
			strbuf_add(&line, s, 1);
	return strbuf_steal(&line);
}

char *str_quote(const char *s)
{
	struct strbuf word = STRBUF_INIT;
	bool plain = *s;

	for (const char *at = s; *at; at++)
		plain &= isalnum((unsigned char)*at) || strchr("%+,-./:=@_", *at);
	if (plain)
		return xstrdup(s);
	strbuf_puts(&word, "'");
	for (const char *at = s; *at; at++)
		if (*at == '\'')
			strbuf_puts(&word, "'\\''");
		else
			strbuf_add(&word, at, 1);
	strbuf_puts(&word, "'");
	return strbuf_steal(&word);
}
