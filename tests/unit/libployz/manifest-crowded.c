/* Tests that a manifest with tens of thousands of parts is refused quickly. placerd and leased
 * check every client's manifest, and serve no other request meanwhile. */
#include <errno.h>
#include <time.h>

#include "lib/base/mem.h"
#include "lib/base/str.h"
#include "lib/model/manifest/manifest.h"
#include "tests/lib/processor-time.h"
#include "tests/tap.h"

#define PARTS 60000
#define ENOUGH_S 1.0 /* of processor time, also with sanitizers */

/* A list of one service with PARTS items, in which # is the item's number. */
static const struct {
	const char *what, *before, *item, *after, *expected;
} rows[] = {
	{ "hosts", "\"routes\":[{\"http\":{\"port\":\"a\",\"hosts\":[", "\"#\"", "]}}]",
	  "the limit is 262144" },
	{ "routes", "\"routes\":[", "{\"tcp\":{\"port\":\"a\",\"listen\":9}}", "]",
	  "the limit is 262144" },
	{ "dependencies", "\"depends_on\":[", "\"s#\"", "]", "the limit is 262144" },
	{ "labels", "\"labels\":{", "\"#\":\"\"", "}", "the limit is 262144" },
	{ "namespaces that reach a service", "\"reachable_from\":[", "\"n#\"", "]",
	  "the limit is 256" },
	{ "namespaces in a grant", "\"replicas\":1}},\"grants\":{\"a.example\":[", "\"n#\"",
	  "]},\"volumes\":{\"a\":{", "the limit is 256" },
};

static void add_item(struct strbuf *text, const char *item, size_t number)
{
	const char *at = strchr(item, '#');

	if (number)
		strbuf_puts(text, ",");
	strbuf_add(text, item, at ? (size_t)(at - item) : strlen(item));
	if (at)
		strbuf_printf(text, "%zu%s", number, at + 1);
}

/* Decodes the manifest as the bus does: types and ranges are checked, but rules are not. Every
 * request is decoded, even one that is then refused because it is unsigned. */
static struct manifest *received(size_t row, struct failure *failure)
{
	_cleanup_(strbuf_clear) struct strbuf text = STRBUF_INIT;
	void *manifest = NULL;

	strbuf_printf(&text,
		      "{\"namespace\":\"shop\",\"services\":{\"web\":{\"image\":\"x\","
		      "\"ports\":{\"a\":{\"port\":1}},%s",
		      rows[row].before);
	for (size_t i = 0; i < PARTS; i++)
		add_item(&text, rows[row].item, i);
	strbuf_printf(&text, "%s}}}", rows[row].after);
	codec_parse(&manifest_schema, text.text, text.size, CODEC_LENIENT, &manifest, failure);
	return manifest;
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		struct failure failure = FAILURE_INIT;
		clock_t start = clock();
		_cleanup_(manifest_freep) struct manifest *manifest = received(i, &failure);
		int r = manifest ? manifest_recheck(manifest, &failure) : -EINVAL;
		double seconds = seconds_since(start);

		printf("# %.3f s of processor time: %s\n", seconds, failure.message);
		ok(r < 0 && seconds < ENOUGH_S && strstr(failure.message, rows[i].expected),
		   "refused: a manifest with %d %s (limits of a manifest)", PARTS, rows[i].what);
		failure_clear(&failure);
	}
	return tap_done();
}
