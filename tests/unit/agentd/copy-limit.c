/* Tests how much memory the copies get, and that their cgroup gets this limit. */
#include "agentd/engine/engine.h"
#include "tests/lib/words.h"

#include <ftw.h>

#define MIB (1LL << 20)

static char *meminfo_of(const struct words *options)
{
	if (!word(options, "available"))
		return xstrdup("MemTotal: 1024000 kB\n");
	return xasprintf("MemTotal: %" PRId64 " kB\nMemFree: 1 kB\nMemAvailable: %" PRId64
			 " kB\nSwapFree: 9999999 kB\n",
			 word_number(options, "total", 1000) * 1024,
			 word_number(options, "available", 0) * 1024);
}

/* The second input is the statistics of the copies, and the third those of the machine's cgroup. */
static void judge(const struct words *options, const char *const *input, struct strbuf *result)
{
	_cleanup_free_ char *meminfo = meminfo_of(options);
	const struct copy_memory memory = copy_limit_judge(
		&(struct copy_figures){ meminfo, word(options, "root"), input[2], input[1] });

	strbuf_printf(result, "%lld %lld", memory.spare_bytes < 0 ? -1 : memory.spare_bytes / MIB,
		      memory.limit_bytes / MIB);
}

#define M100 "104857600\n"
#define M400 "419430400\n"

static const struct row rows[] = {
	{ "a tenth stays available, and swap does not count", { "available=500" }, "400 400" },
	{ "at most 1 GiB", { "total=64000 available=60000" }, "58976 58976" },
	{ "what the copies hold is theirs",
	  { "available=300", "inactive_anon " M100 "active_anon " M100 },
	  "200 400" },
	{ "also if it is locked", { "available=300", "unevictable " M100 }, "200 300" },
	{ "their page cache is already available",
	  { "available=300", "file " M400 "active_file " M400 "inactive_anon " M100 },
	  "200 300" },
	{ "cgroup v1 has sums",
	  { "available=300", "active_anon 0\ntotal_active_anon " M100 },
	  "200 300" },
	{ "they give way when production grows", { "available=40", "active_anon " M400 }, "0 340" },
	{ "the limit is never absent", { "available=0" }, "0 16" },
	{ "the machine's cgroup has less",
	  { "available=900 root=629145600", "", "active_anon " M400 "active_file " M100 },
	  "140 140" },
	{ "or more", { "available=200 root=9629145600", "", "active_anon " M400 }, "100 100" },
	{ "it has no limit", { "available=500 root=max", "", "active_anon " M400 }, "400 400" },
	{ "as cgroup v1 says it", { "available=500 root=9223372036854771712" }, "400 400" },
	{ "nothing is known", { "" }, "-1 0" },
};

static char root[] = "/tmp/copy-limit.XXXXXX";

static void make(const char *directory, const char *name, const char *text)
{
	_cleanup_free_ char *parent = xasprintf("%s/%s", root, directory);
	_cleanup_free_ char *path = xasprintf("%s/%s", parent, name);

	if (directory_make(parent, 0700) < 0 || file_replace(path, text, strlen(text), 0600) < 0)
		abort();
}

static void has(const char *name, const char *expected)
{
	_cleanup_free_ char *path = xasprintf("%s/%s", root, name), *text = nullptr;

	is(file_read(path, 100, &text, nullptr) < 0 ? "" : text, expected, name);
}

static int remove_one(const char *path, const struct stat *, int, struct FTW *)
{
	return remove(path);
}

static void test_group(void)
{
	struct engine engine = { .systemd = true };
	struct copy_memory memory;

	if (!mkdtemp(root) || setenv("PLOYZ_PROC", root, 1) < 0)
		abort();
	make(".", "meminfo", "MemTotal: 1024000 kB\nMemAvailable: 512000 kB\n");
	memory = copy_group_limit(&engine, root);
	ok(memory.error && !memory.parent && memory.limit_bytes == 400 * MIB,
	   "without the cgroup, a container gets only its own limit");

	make("ployz_copies.slice", "memory.max", "max");
	make("ployz_copies.slice", "memory.swap.max", "max");
	make("ployz_copies.slice", "memory.stat", "active_anon " M100);
	engine.unenforced = (char *[]){ "memory", nullptr };
	memory = copy_group_limit(&engine, root);
	ok(!memory.error && !memory.parent, "no cgroup is used without a memory controller");
	engine.unenforced = nullptr;
	is(copy_group_limit(&engine, root).parent, "ployz_copies.slice", "systemd gets a unit");
	has("ployz_copies.slice/memory.max", "524288000");
	has("ployz_copies.slice/memory.swap.max", "0");
	engine.systemd = false;
	is(copy_group_limit(&engine, root).parent, "/ployz_copies.slice", "cgroupfs gets a path");

	make("memory", "memory.limit_in_bytes", M400);
	make("memory/ployz_copies", "memory.limit_in_bytes", "9223372036854771712");
	make("memory/ployz_copies", "memory.swappiness", "60");
	engine.podman = true;
	is(copy_group_limit(&engine, root).parent, "/ployz_copies", "which Podman accepts");
	has("memory/ployz_copies/memory.limit_in_bytes", "377487360");
	has("memory/ployz_copies/memory.swappiness", "0");
	nftw(root, remove_one, 8, FTW_DEPTH);
}

int main(void)
{
	ROWS_CHECK(rows, judge);
	test_group();
	return tap_done();
}
