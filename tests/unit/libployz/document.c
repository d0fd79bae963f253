/* Tests the parsing of JSON and YAML documents, with the positions of their values. */
#include "lib/base/str.h"
#include "lib/codec/document.h"
#include "tests/tap.h"

/* The value as compact JSON, or a part of the error. */
static const struct {
	const char *name, *text, *json, *error;
} rows[] = {
	{ "m", "{\"a\": [1, \"x\"]}", "{\"a\":[1,\"x\"]}", NULL },
	{ "m", "  \n{}", "{}", NULL },
	{ "m.json", "{\"a\": 1,}", NULL, "m.json:1:9: not valid JSON" },
	{ "m.json", "{\n  \"a\": x}", NULL, "m.json:2:" },
	{ "m", "{\"a\": 1, \"a\": 2}", NULL, "not valid JSON: duplicate object key" },
	{ "m", "{a: 1}", "{\"a\":1}", NULL },
	{ "m.json", "a: 1", NULL, "not valid JSON" },
	{ "m.json", "", NULL, "not valid JSON" },
	{ "m", "a: 1", "{\"a\":1}", NULL },
	{ "m", "a:\n\tb: 1", NULL, "m:2:1: tabs are not allowed for indentation; use spaces" },
	{ "m", "a: @b", NULL, "m:1:4: found character that cannot start any token" },
	{ "m", "[~, null, Null, '', \"\"]", "[null,null,null,\"\",\"\"]", NULL },
	{ "m", "[true, False, TRUE, yes, on, no]", "[true,false,true,\"yes\",\"on\",\"no\"]",
	  NULL },
	{ "m", "[7, -7, +7, 007, 0o17, 0xfF]", "[7,-7,7,7,15,255]", NULL },
	{ "m", "[1.5, 1e3, .5, 5., -2.5e-1]", "[1.5,1000.0,0.5,5.0,-0.25]", NULL },
	{ "m", "[1.2.3, 1_000, 0b1, 0o8, 10s, 1e, '7', .]",
	  "[\"1.2.3\",\"1_000\",\"0b1\",\"0o8\",\"10s\",\"1e\",\"7\",\".\"]", NULL },
	{ "m", "[2026-11-24, 12:30, <<]", "[\"2026-11-24\",\"12:30\",\"<<\"]", NULL },
	{ "m", "a:\n", "{\"a\":null}", NULL },
	{ "m", "a: |\n  x\n  y\n", "{\"a\":\"x\\ny\\n\"}", NULL },
	{ "m", "8080: x", "{\"8080\":\"x\"}", NULL },
	{ "m", "a: .inf", NULL, "m:1:1: the number is out of range" },
	{ "m", "a: 99999999999999999999", NULL, "the number is out of range" },
	{ "m", "a: 1e999", NULL, "the number is out of range" },
	{ "m", "a: 1\nb: 2\na: 3", NULL, "m:3:1: the key 'a' occurs twice" },
	{ "m", "[&x 1, *x, &x [2], *x]", "[1,1,[2],[2]]", NULL },
	{ "m", "a: *x", NULL, "m:1:4: the alias *x has no anchor" },
	{ "m", "a: &x [*x]", NULL, "has no anchor" },
	{ "m", "<<: [{a: 1, b: 1}, {b: 2, c: 2}]\na: 3", "{\"a\":3,\"b\":1,\"c\":2}", NULL },
	{ "m", "'<<': 1", "{\"<<\":1}", NULL },
	{ "m", "<<: 1", NULL, "m:1:1: `<<` needs a map" },
	{ "m", "a: !!str 5", "{\"a\":\"5\"}", NULL },
	{ "m", "a: !x {b: 1}", NULL, "the tag !x" },
	{ "m", "a: !reset {}", NULL, "only for Compose" },
	{ "m", "---\na: 1\n---\n", "{\"a\":1}", NULL },
	{ "m.json", "\xef\xbb\xbf{}", "{}", NULL },
	{ "m", "a: 1\r\nb: caf\xe9", NULL, "m:2:7: byte 0xE9" },
	{ "m", "a: 1\nb: \x01", NULL, "m:2:4: the control character U+0001" },
	{ "m", "a:\n\u00a0\u00a0b: 1", NULL, "m:2:1: the indentation has a no-break space" },
	{ "m", "a:\u00a01\nb: 1", NULL, "line 1 has a no-break space" },
	{ "m", "? [a]\n: 1", NULL, "a key must be a string" },
	{ "m", "a: 1\n---\nb: 1", NULL, "m:2:1: a second document" },
	{ "m", "", NULL, "the file has no content" },
	{ "m", "# only words\n", NULL, "the file has no content" },
	{ "m", "a: [1", NULL, "m:" },
	{ "m", "a: b: c", NULL, "m:1:5:" },
	{ "m", "\ta: 1", NULL, "m:1:1:" },
	{ "m", "a: \"\xff\"", NULL, "m:" },
	{ "m", "\"a\\0b\": 1", NULL, "zero byte" },
};

static const struct {
	const char *text, *path;
	int line, column;
} places[] = {
	{ "a: 1\nb:\n  c: [x, y]\n", "b.c[1]", 3, 10 },
	{ "a: 1\nb:\n  c: [x, y]\n", "b.c", 3, 3 },
	{ "a: 1\nb:\n  c: [x, y]\n", "b.z", 2, 1 },
	{ "a: 1\nb:\n  c: [x, y]\n", "b.c[7]", 3, 3 },
	{ "a: 1\n", NULL, 1, 1 },
	{ "a: {x.y: 1, x: 2}\n", "a.x.y", 1, 5 },
	{ "a: {x.y: 1, x: 2}\n", "a.x", 1, 13 },
	{ "{\"a\": 1,\n \"b\": {\"c\": [true, \"y\"]}}", "b.c[1]", 2, 20 },
	{ "{\"a\": 1,\n \"b\": {\"c\": [true, \"y\"]}}", "b.c", 2, 8 },
	{ "{\"a\\\"}\": [],\n \"b\": {}, \"c\": 1}", "c", 2, 11 },
	{ "{\"ü\": 1, \"b\": 2}", "b", 1, 10 },
	{ "\n {\"a\": 1}", NULL, 2, 2 },
};

static void test_depth(const char *label, const char *before, const char *open,
		       const char *expected)
{
	_cleanup_(document_freep) struct document *document = document_new();
	struct node *root = NULL;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(strbuf_clear) struct strbuf text = STRBUF_INIT;

	strbuf_puts(&text, before);
	for (int i = 0; i < 1000; i++)
		strbuf_puts(&text, open);
	for (int i = 0; i < 1000; i++)
		strbuf_puts(&text, "]");
	strbuf_puts(&text, *before == '{' ? "}" : "");
	ok(document_read(document, "m", text.text, text.size, &root, &failure) < 0 &&
		   strstr(failure.message, expected),
	   "too deep: %s (%s)", label, failure.message ? failure.message : "accepted");
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(document_freep) struct document *document = document_new();
		struct node *root = NULL;
		_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
		_cleanup_free_ char *got = NULL;
		_cleanup_json_ json_t *json = NULL;
		int r = document_read(document, rows[i].name, rows[i].text, strlen(rows[i].text),
				      &root, &failure)
				?: node_to_json(root, &json, &failure);

		got = r == 0 ? json_text(json) : xstrdup(failure.message);
		if (!ok(rows[i].error ? r < 0 && strstr(got, rows[i].error)
				      : r == 0 && streq(got, rows[i].json),
			"row %zu", i)) {
			tap_show("text", rows[i].text);
			tap_show("got", got);
		}
	}
	for (size_t i = 0; i < ARRAY_SIZE(places); i++) {
		_cleanup_(document_freep) struct document *document = document_new();
		struct node *root = NULL;
		int line = 0, column = 0;

		if (document_read(document, "m", places[i].text, strlen(places[i].text), &root,
				  NULL) == 0) {
			line = node_nearest(root, places[i].path)->line;
			column = node_nearest(root, places[i].path)->column;
		}
		if (!ok(line == places[i].line && column == places[i].column, "place %zu", i))
			printf("#   got %d:%d\n", line, column);
	}
	test_depth("YAML", "a: ", "[", "nested too deeply");
	test_depth("JSON", "{\"a\": ", "[", "levels of lists");
	return tap_done();
}
