/* Tests the lines of traced events, as several kernels print them. */
#include "ployz-volume/tracking.h"
#include "tests/lib/words.h"

static void parse(const struct words *, const char *const *input, struct strbuf *result)
{
	static const char *const kinds[] = { "lost", "write", "shift", "inode" };
	const struct event event = event_parse(input[1]);

	put(result, kinds[event.kind]);
	if (event.kind != EVENT_LOST)
		put_number(result, "", (int64_t)event.number);
	if (event.kind == EVENT_WRITE)
		put_number(result, "+", (int64_t)event.sectors);
}

static const struct row lines[] = {
	{ "a request", { "", "block_rq_complete: 254,0 WS () 12345 + 8 [0]" }, "write 12345 +8" },
	{ "with a priority",
	  { "", "block_rq_complete: 7,1 W () 10 + 2048 be,0,4 [0]" },
	  "write 10 +2048" },
	{ "a bio",
	  { "", "block_bio_complete: 253,0 W 8589934592 + 16 [-5]" },
	  "write 8589934592 +16" },
	{ "a collapsed range",
	  { "", "ext4_collapse_range: dev 7,1 ino 12 offset 0 len 4096" },
	  "shift 12" },
	{ "an inserted one",
	  { "", "ext4_insert_range: dev 7,1 ino 0x1f offset 0 len 4096" },
	  "shift 31" },
	{ "an inode",
	  { "", "ext4_mark_inode_dirty: dev 7,1 ino 13 caller ext4_dirty_inode+0x5b/0x80" },
	  "inode 13" },
	{ "an overflow", { "", "CPU:1 [LOST 5023 EVENTS]" }, "lost" },
	{ "a line that is cut", { "", "block_rq_complete: 254,0 WS () 12345 + 8" }, "lost" },
	{ "a sector that is no number",
	  { "", "block_rq_complete: 254,0 WS () -1 + 8 [0]" },
	  "lost" },
	{ "another format",
	  { "", "block_rq_complete: dev=0xfe00000 sector=0x10 nr_sector=8" },
	  "lost" },
	{ "an inode without a number",
	  { "", "ext4_insert_range: dev 7,1 ino x offset 0" },
	  "lost" },
	{ "another event", { "", "sched_switch: a 1 + 2 ino 3 b" }, "lost" },
};

int main(void)
{
	ROWS_CHECK(lines, parse);
	return tap_done();
}
