/* Tests that decoding an entry of facts by its differences equals decoding it whole. */
#include "lib/ployz.h"

#include "tests/tap.h"

#define FACT(id, state)                                                                          \
	"{\"id\":\"" id "\",\"namespace\":\"shop\",\"service\":\"web\",\"state\":\"" state "\"," \
	"\"ports\":{\"http\":{\"port\":80}},\"reason\":\"\\\"},{]\\\\\"}"
#define ENTRY(list) \
	"{\"machine\":\"m\",\"namespace\":\"shop\",\"instances\":[" list "],\"nonce\":\"n\"}"
#define A FACT("a", "ready")
#define B FACT("b", "ready")
#define C FACT("c", "ready")
#define BEFORE ENTRY(A "," B "," C)
#define AFTER ENTRY(A "," FACT("b", "gone") "," C)

static bool agrees(const struct instances *before, const char *text, size_t size)
{
	_cleanup_(failure_clear) struct failure ours = FAILURE_INIT, wanted = FAILURE_INIT;
	_cleanup_(instances_freep) struct instances *merged = NULL, *whole = NULL;
	_cleanup_free_ char *a = NULL, *b = NULL;

	if (instances_parse(text, size, before, &merged, &ours) >= 0)
		a = codec_print(&instances_schema, merged);
	if (codec_parse(&instances_schema, text, size, CODEC_LENIENT, (void **)&whole, &wanted) >=
	    0)
		b = codec_print(&instances_schema, whole);
	return streq(a ?: ours.message, b ?: wanted.message);
}

static void test_rows(const struct instances *before)
{
	static const struct {
		const char *text, *what;
	} rows[] = {
		{ BEFORE, "no change" },
		{ AFTER, "a changed instance" },
		{ ENTRY(C "," FACT("d", "ready") "," A "," A), "another order" },
		{ ENTRY(""), "no instances" },
		{ ENTRY(A ","), "a comma at the end" },
		{ ENTRY(A ",," B), "two commas" },
		{ ENTRY(A B), "no comma" },
		{ ENTRY(A ",{}"), "an invalid instance" },
		{ ENTRY(A "],\"instances\":[" B), "two lists" },
		{ " " BEFORE, "white space" },
		{ "{\"later\":" BEFORE ",\"machine\":\"m\",\"namespace\":\"shop\"}",
		  "a list in an unknown field" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		ok(agrees(before, rows[i].text, strlen(rows[i].text)), "%s", rows[i].what);
}

static void test_damage(const struct instances *before)
{
	long long differing = 0;

	for (size_t at = 0; at < strlen(AFTER); at++) {
		char text[] = AFTER;

		differing += !agrees(before, text, at);
		for (const char *byte = "\"\\,[]{}x"; *byte; byte++) {
			text[at] = *byte;
			differing += !agrees(before, text, strlen(text));
		}
	}
	is_int(differing, 0, "every truncation, and every replaced byte");
}

int main(void)
{
	_cleanup_(instances_freep) struct instances *before = NULL, *after = NULL;

	is_int(instances_parse(BEFORE, strlen(BEFORE), NULL, &before, NULL), 0, "the first entry");
	test_rows(before);
	test_damage(before);
	for (size_t i = 0; i < before->n_instances; i++)
		before->instances[i].restarts = 7;
	is_int(instances_parse(AFTER, strlen(AFTER), before, &after, NULL), 0, "the next entry");
	is_int(after->instances[2].restarts, 7, "an unchanged instance is copied");
	is_int(after->instances[1].restarts, 0, "a changed instance is decoded");
	return tap_done();
}
