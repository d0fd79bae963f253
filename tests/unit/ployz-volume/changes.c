/* Tests the sets of spans, the comparison of layouts, and the history of writes. */
#include "ployz-volume/changes.h"
#include "tests/lib/words.h"

/* Reads "1-3 7-9". */
static struct spans spans_of(const char *text)
{
	struct spans spans = {};

	for (char *at = (char *)text; *at;) {
		const uint64_t start = strtoull(at, &at, 10);

		spans_add(&spans, start, strtoull(at + 1, &at, 10));
	}
	spans_sort(&spans);
	return spans;
}

static void put_spans(struct strbuf *result, const struct spans *spans)
{
	for (size_t i = 0; i < spans->count; i++) {
		_cleanup_free_ char *text =
			xasprintf("%llu-%llu", (unsigned long long)spans->items[i].start,
				  (unsigned long long)spans->items[i].end);

		put(result, text);
	}
}

static void combine(const struct words *options, const char *const *input, struct strbuf *result)
{
	_cleanup_(spans_clear) struct spans a = spans_of(input[1]), b = spans_of(input[2]);

	if (word(options, "unite"))
		spans_unite(&a, &b);
	if (word(options, "subtract"))
		spans_subtract(&a, &b);
	if (word(options, "has"))
		put(result,
		    spans_have(&a, (uint64_t)word_number(options, "has", 0)) ? "yes" : "no");
	else
		put_spans(result, &a);
}

static const struct row combinations[] = {
	{ "spans are sorted, and those that touch are joined",
	  { "", "5-7 1-3 3-4 6-9 2-3", "" },
	  "1-4 5-9" },
	{ "an empty span is none", { "", "4-4 6-5", "" }, "" },
	{ "a union", { "unite", "1-3 8-9 20-21", "0-1 5-6 7-12" }, "0-3 5-6 7-12 20-21" },
	{ "with nothing", { "unite", "", "1-2" }, "1-2" },
	{ "a difference", { "subtract", "0-10 20-30", "2-3 9-21 29-30" }, "0-2 3-9 21-29" },
	{ "that leaves nothing", { "subtract", "3-5", "3-5" }, "" },
	{ "a span has its start", { "has=3", "1-2 3-5", "" }, "yes" },
	{ "but not its end", { "has=2", "1-2 3-5", "" }, "no" },
	{ "also if it is the last", { "has=5", "1-2 3-5", "" }, "no" },
};

/* Reads "SIZE OFFSET:ADDRESS+SIZE …"; the address 0 is unknown. */
static struct layout layout_of(const char *text)
{
	struct layout layout = {};
	char *at = nullptr;

	for (layout.size = strtoull(text, &at, 10); *at;) {
		struct address *item = array_add(layout.items, layout.count);

		item->offset = strtoull(at, &at, 10);
		item->address = strtoull(at + 1, &at, 10) ?: ADDRESS_UNKNOWN;
		item->size = strtoull(at + 1, &at, 10);
	}
	return layout;
}

/* The blocks have 10 bytes. */
static void compare(const struct words *, const char *const *input, struct strbuf *result)
{
	_cleanup_(layout_clear) struct layout before = layout_of(input[1]),
					      now = layout_of(input[2]);
	_cleanup_(spans_clear) struct spans bytes = {}, blocks = {};

	changes_moved(&before, &now, &bytes);
	blocks = changes_blocks(&bytes, now.size, 10);
	put_spans(result, &blocks);
}

static const struct row comparisons[] = {
	{ "the same addresses", { "", "40 0:100+40", "40 0:100+40" }, "" },
	{ "in other extents", { "", "40 0:100+40", "40 0:100+15 15:115+25" }, "" },
	{ "half of a block has moved",
	  { "", "40 0:100+40", "40 0:100+15 15:500+5 20:120+20" },
	  "1-2" },
	{ "a hole was punched", { "", "40 0:100+40", "40 0:100+10 30:130+10" }, "1-3" },
	{ "or filled", { "", "40 0:100+10", "40 0:100+10 30:900+10" }, "3-4" },
	{ "holes stay", { "", "40 20:100+10", "40 20:100+10" }, "" },
	{ "an unknown address is never the same",
	  { "", "30 0:100+10 10:0+10", "30 0:100+10 10:0+10" },
	  "1-2" },
	{ "blocks have shifted", { "", "40 0:100+40", "40 0:100+10 10:120+20" }, "1-4" },
	{ "the file has grown within its last block", { "", "25 0:100+25", "27 0:100+27" }, "2-3" },
	{ "or by a hole", { "", "25 0:100+25", "50 0:100+25" }, "2-5" },
	{ "it has shrunk within a hole of its last block",
	  { "", "29 0:100+25", "27 0:100+25" },
	  "2-3" },
	{ "or to the end of a block", { "", "40 0:100+40", "20 0:100+20" }, "" },
};

static void mask(const struct words *options, const char *const *input, struct strbuf *result)
{
	_cleanup_(layout_clear) struct layout layout = layout_of(input[1]);
	char bytes[] = "xxxxxxx";

	changes_mask(&layout, bytes, (uint64_t)word_number(options, "at", 0), sizeof(bytes) - 2);
	for (size_t i = 0; i < sizeof(bytes) - 1; i++)
		strbuf_puts(result, bytes[i] ? "x" : ".");
}

static const struct row masks[] = {
	{ "holes are cleared", { "", "9 1:100+2 4:200+1" }, ".xx.x.x" },
	{ "at an offset", { "at=2", "9 1:100+2 4:200+5" }, "x.xxxxx" },
	{ "bytes without an address yet stay", { "", "9 0:0+9" }, "xxxxxxx" },
};

/* The history begins at the time 5. Period N ends at N * 10, and has a write to the address N * 10.
 * The file has the addresses from 10 on. */
static void recall(const struct words *options, const char *const *, struct strbuf *result)
{
	const uint64_t periods = (uint64_t)word_number(options, "periods", 3);
	_cleanup_(layout_clear) struct layout layout = layout_of("100000 0:10+100000 100000:0+50");
	_cleanup_(spans_clear) struct spans offsets = {};
	struct history history = { .floor_usec = 5 };

	for (uint64_t n = 1; n <= periods; n++) {
		spans_add(&history.recent, n * 10, n * 10 + 1);
		history_mark(&history, n * 10);
		history_mark(&history, n * 10 + 1);
		if (n == (uint64_t)word_number(options, "lost", 0))
			history_lose(&history, n * 10 + 2);
		history_thin(&history, n * 10 + 3, (size_t)word_number(options, "room", 1000000));
	}
	layout.mark_usec = (uint64_t)word_number(options, "since", 0);
	put(result, history_written(&history, &layout, &offsets) ? nullptr : "unknown");
	spans_sort(&offsets);
	if (periods < 10) {
		put_spans(result, &offsets);
	} else {
		const uint64_t exact = periods - layout.mark_usec / 10;

		put(result, offsets.count >= exact && spans_have(&offsets, layout.mark_usec)
				    ? "all"
				    : "missing");
		put(result, offsets.count <= exact + exact / 4 ? "and few more" : "and too many");
		put_number(result, "periods=", (int64_t)history.count);
	}
	history_lose(&history, 0);
}

static const struct row memories[] = {
	{ "all writes since the start", { "since=5" }, "0-1 10-11 20-21" },
	{ "none is known from before it", { "since=4" }, "unknown" },
	{ "a period that ends at the mark has been read", { "since=20" }, "20-21" },
	{ "one that ends later has not", { "since=19" }, "10-11 20-21" },
	{ "a loss ends the knowledge", { "since=21 lost=2" }, "unknown" },
	{ "until its own mark", { "since=22 lost=2" }, "20-21" },
	{ "without room, the oldest writes are unknown", { "since=9 room=2" }, "unknown" },
	{ "and the others stay", { "since=10 room=2" }, "10-11 20-21" },
	{ "merged periods answer for an old mark",
	  { "periods=5000 since=20000" },
	  "all and few more periods=64" },
	{ "and for a recent one", { "periods=5000 since=49900" }, "all and few more periods=64" },
};

int main(void)
{
	ROWS_CHECK(combinations, combine);
	ROWS_CHECK(comparisons, compare);
	ROWS_CHECK(masks, mask);
	ROWS_CHECK(memories, recall);
	return tap_done();
}
