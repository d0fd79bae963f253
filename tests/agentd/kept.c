/* Tests the limits on the output that agentd keeps from failed deploys. */
#include <ftw.h>
#include <sys/time.h>

#include "agentd/agentd.h"
#include "tests/tap.h"

static char state[] = "/tmp/plt-kept.XXXXXX";
static struct last_lines small, large;

/* The deploy's number is also its time. */
static void save(const char *ns, int number, int slots, const struct last_lines *last)
{
	_cleanup_free_ char *deploy = xasprintf("d%d", number);
	_cleanup_free_ char *path = xasprintf("%s/output/%s.%s", state, ns, deploy);
	struct instance of = {
		.id = deploy, .ns = (char *)ns, .deploy = deploy, .service = (char *)"web"
	};
	const struct timeval times[2] = { { number, 0 }, { number, 0 } };

	for (; of.slot < slots; of.slot++)
		kept_save(state, &of, last);
	utimes(path, times);
}

static void count(_unused_ const char *service, _unused_ int64_t slot, void *userdata)
{
	++*(int *)userdata;
}

static int kept(const char *ns, const char *deploy)
{
	int n = 0;

	kept_each(state, ns, deploy, count, &n);
	return n;
}

static void lines(void)
{
	static const char line[LINE_MAX_BYTES];
	const struct instance of = { .ns = (char *)"shop-2",
				     .deploy = (char *)"d1",
				     .service = (char *)"web" };
	_cleanup_(last_lines_clear) struct last_lines loaded = { .count = 0 };

	last_lines_add("stdout", "x", 1, false, &small);
	for (int i = 0; i < 2 * KEPT_LINES; i++)
		last_lines_add("stderr", line, sizeof(line), false, &large);
	save(of.ns, 1, 1, &large);
	is_int(kept_load(state, &of, &loaded), 0, "too many long lines fit the limit of a file");
	ok(loaded.count == KEPT_LINES && loaded.frames.size == large.frames.size &&
		   memcmp(loaded.frames.text, large.frames.text, large.frames.size) == 0,
	   "they are read as they were written");
}

static void limits(void)
{
	const int most = (int)(KEPT_BYTES / large.frames.size);

	for (int i = 0; i <= KEPT_PER_NAMESPACE; i++)
		save("shop", 10 + i, 1, &small);
	ok(!kept("shop", "d10") && kept("shop", "d11"), "a namespace loses its oldest deploy");
	is_int(kept("shop-2", "d1"), 1, "and none of another namespace");
	for (int i = KEPT_PER_NAMESPACE; i < KEPT_PER_MACHINE; i++) {
		_cleanup_free_ char *ns = xasprintf("n%d", i);

		save(ns, 100 + i, 1, &small);
	}
	ok(!kept("shop-2", "d1") && kept("shop", "d11"), "the machine loses its oldest deploy");
	save("big", 1000, 1, &large);
	save("big", 1001, most, &large);
	ok(!kept("big", "d1000") && kept("big", "d1001") == most, "the bytes are limited");
}

static int remove_one(const char *path, _unused_ const struct stat *st, _unused_ int kind,
		      _unused_ struct FTW *where)
{
	return remove(path);
}

static void line_limits(void)
{
	static char line[2049];

	memset(line, 'x', sizeof(line));
	for (size_t size = 2048; size <= 2049; size++) {
		_cleanup_(last_lines_clear) struct last_lines last = { .count = 0 };

		last_lines_add(size == 2048 ? "stdout" : "stderr", line, size, false, &last);
		is_int((long long)last.frames.size, 8 + 2048 + 1, "a line is kept with 2048 bytes");
		is_int(last.frames.text[8 + 2047] == 'x', size == 2048,
		       "  a longer one ends with a mark");
		is_int(last.frames.text[0], size == 2048 ? 1 : 2, "  its frame has its stream");
		for (int i = 0; i < 200; i++)
			last_lines_add("stdout", "", 0, false, &last);
		is_int((long long)last.frames.size, 200 * (8 + 1), "  200 lines are kept");
	}
}

int main(void)
{
	if (!mkdtemp(state))
		return 1;
	lines();
	limits();
	last_lines_clear(&small);
	last_lines_clear(&large);
	nftw(state, remove_one, 4, FTW_DEPTH | FTW_PHYS);
	line_limits();
	return tap_done();
}
