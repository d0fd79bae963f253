/* Tests when the machine's memory is a problem, and the text of that problem. */
#include "agentd/watch/memory.h"
#include "tests/lib/words.h"

#define MIB (1LL << 20)
#define INSTANCES_MAX 5

static void parse(_unused_ const struct words *options, const char *const *input,
		  struct strbuf *result)
{
	const struct memory_figures figures = memory_parse(input[1], input[2]);

	strbuf_printf(result, "%lld %lld %lld %.2f", (long long)figures.total_bytes,
		      (long long)figures.available_bytes, (long long)figures.swap_free_bytes,
		      figures.stalled_percent);
}

#define MEMINFO(available) \
	"MemTotal:   100 kB\nMemFree: 1 kB\n" available "SwapTotal: 9 kB\nSwapFree:   1 kB\n"
#define PRESSURE                                            \
	"some avg10=1.00 avg60=12.50 avg300=3.00 total=9\n" \
	"full avg10=4.00 avg60=5.00 avg300=6.00 total=7\n"

static const struct row texts[] = {
	{ "both files",
	  { "", MEMINFO("MemAvailable: 10 kB\n"), PRESSURE },
	  "102400 10240 1024 12.50" },
	{ "a kernel without pressure figures",
	  { "", MEMINFO("MemAvailable: 0 kB\n") },
	  "102400 0 1024 0.00" },
	{ "the total is unknown without the available part", { "", MEMINFO("") }, "0 0 1024 0.00" },
	{ "an absurd figure is ignored",
	  { "", MEMINFO("MemAvailable: 1e15 kB\n") },
	  "102400 0 1024 0.00" },
	{ "no file", { "" }, "0 0 0 0.00" },
};

/* The machine has 10,000 bytes. */
static void judge(const struct words *options, _unused_ const char *const *input,
		  struct strbuf *result)
{
	static const char *const names[] = { [MEMORY_GOOD] = "good",
					     [MEMORY_LOW] = "low",
					     [MEMORY_EXHAUSTED] = "exhausted" };
	const struct memory_figures figures = { word_number(options, "total", 10000),
						word_number(options, "available", 0),
						word_number(options, "swap", 0),
						strtod(word(options, "stalled") ?: "0", NULL) };
	const enum memory_state before = word(options, "was-low")	  ? MEMORY_LOW
					 : word(options, "was-exhausted") ? MEMORY_EXHAUSTED
									  : MEMORY_GOOD;

	put(result, names[memory_judge(&figures, before)]);
}

static const struct row states[] = {
	{ "5 % without pressure", { "available=500" }, "good" },
	{ "less", { "available=499" }, "exhausted" },
	{ "free swap counts", { "available=100 swap=400" }, "good" },
	{ "exhaustion lasts up to 7 %", { "available=699 was-exhausted" }, "exhausted" },
	{ "and ends there", { "available=700 was-exhausted" }, "good" },
	{ "low memory is not exhausted earlier", { "available=500 was-low stalled=50" }, "low" },
	{ "pressure with less than 15 %", { "available=1499 stalled=10" }, "low" },
	{ "also with free swap", { "available=1499 swap=9000 stalled=10" }, "low" },
	{ "pressure with more is that of the page cache", { "available=1500 stalled=90" }, "good" },
	{ "little pressure", { "available=1499 stalled=9.9" }, "good" },
	{ "the problem lasts", { "available=1699 stalled=5 was-low" }, "low" },
	{ "also after exhaustion", { "available=1699 stalled=5 was-exhausted" }, "low" },
	{ "until 17 % are available", { "available=1700 stalled=90 was-low" }, "good" },
	{ "or the pressure has halved", { "available=600 stalled=4.9 was-low" }, "good" },
	{ "unknown figures", { "total=0 stalled=90" }, "good" },
};

/* `sizes` has the MiB of the slots of shop/web, whose instances have the ids b, a, c, d and e. */
static void describe(const struct words *options, _unused_ const char *const *input,
		     struct strbuf *result)
{
	const struct memory_figures figures = { 900 * MIB, 30 * MIB, 0,
						strtod(word(options, "stalled") ?: "0", NULL) };
	_cleanup_(strv_freep) char **sizes = strv_split(word(options, "sizes") ?: "", ",");
	struct instance_usage instances[INSTANCES_MAX];
	const struct machine_usage usage = { .instances = instances,
					     .n_instances = strv_count(sizes) };
	_cleanup_free_ char *text = NULL;

	for (size_t i = 0; i < usage.n_instances; i++)
		instances[i] = (struct instance_usage){
			.instance = (char *[]){ "b", "a", "c", "d", "e" }[i],
			.ns = "shop",
			.service = "web",
			.slot = (int64_t)i,
			.usage.memory_bytes = strtoll(sizes[i], NULL, 10) * MIB,
		};
	text = memory_text(&figures, word(options, "sizes") ? &usage : NULL);
	put(result, text);
}

#define LOW "memory is low: 30 MiB of 900 MiB is available"
#define LARGEST LOW "; the largest containers are "

static const struct row reports[] = {
	{ "the containers are not measured", { "stalled=0.9" }, LOW },
	{ "there are none", { "sizes=" }, LOW },
	{ "the pressure", { "stalled=1" }, LOW ", and processes wait for memory 1 % of the time" },
	{ "the three largest are named",
	  { "sizes=20,400,10,50,300" },
	  LARGEST "shop/web.1 400 MiB, shop/web.4 300 MiB, shop/web.3 50 MiB" },
	{ "equal ones go by their ids",
	  { "sizes=20,20,20" },
	  LARGEST "shop/web.1 20 MiB, shop/web.0 20 MiB, shop/web.2 20 MiB" },
	{ "one without a figure is omitted", { "sizes=0,20,-1" }, LARGEST "shop/web.1 20 MiB" },
};

int main(void)
{
	ROWS_CHECK(texts, parse);
	ROWS_CHECK(states, judge);
	ROWS_CHECK(reports, describe);
	return tap_done();
}
