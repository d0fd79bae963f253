/* Tests the estimate of a freeze, the interval that its budget demands, and its record. */
#include "lib/model/rules/pauses.h"
#include "tests/lib/parsed.h"
#include "tests/lib/words.h"

#define MS 1000ULL

static uint64_t usec_of(const struct words *options, const char *key)
{
	return (uint64_t)word_number(options, key, 0) * MS;
}

static void estimate(const struct words *options, _unused_ const char *const *input,
		     struct strbuf *result)
{
	put_number(result, "",
		   (int64_t)pauses_estimate_usec(usec_of(options, "ms"),
						 word_number(options, "files", 0)));
}

static const struct row estimates[] = {
	{ "an empty volume needs the time to pause its containers", { "" }, "300000" },
	{ "a pass gets a margin of a tenth", { "ms=10000" }, "11300000" },
	{ "each entry counts for the digest", { "files=100000" }, "1300000" },
};

static void record(const struct words *options, _unused_ const char *const *input,
		   struct strbuf *result)
{
	const struct volume_pause last = { .took = usec_of(options, "last"),
					   .refused = word(options, "refused"),
					   .exceeded = word(options, "exceeded") };
	const struct volume_pause next = pauses_record(
		last.took ? &last : NULL, usec_of(options, "ms"), usec_of(options, "estimate"));

	put_number(result, "", (int64_t)(next.took / MS));
	put(result, next.exceeded ? "exceeded" : NULL);
}

static const struct row records[] = {
	{ "the first pause is recorded", { "ms=700" }, "700" },
	{ "so is a longer one that was estimated", { "last=4000 estimate=4001 ms=4001" }, "4001" },
	{ "one stall is not", { "last=300 estimate=200 ms=10000" }, "300 exceeded" },
	{ "beyond its estimate", { "last=300 estimate=400 ms=10000" }, "400 exceeded" },
	{ "also as the first pause", { "estimate=400 ms=401" }, "400 exceeded" },
	{ "or after a refusal", { "last=40000 refused estimate=400 ms=10000" }, "400 exceeded" },
	{ "a second one is", { "last=400 exceeded estimate=400 ms=10000" }, "10000" },
	{ "a usual pause between them forgets the first", { "last=400 exceeded ms=390" }, "400" },
	{ "one that is a quarter shorter changes nothing", { "last=4000 ms=3000" }, "4000" },
	{ "a still shorter one does", { "last=4000 ms=2999" }, "2999" },
	{ "any pause replaces a refusal", { "last=4000 refused ms=3999" }, "3999" },
};

/* `a` and `b` are the budgets of the two volumes. The result is in seconds. */
static void interval(const struct words *options, _unused_ const char *const *input,
		     struct strbuf *result)
{
	struct head_volume volumes[] = { { .pause_budget = usec_of(options, "a") },
					 { .pause_budget = usec_of(options, "b") } };
	const struct head head = { .volumes = volumes, .n_volumes = ARRAY_SIZE(volumes) };
	const uint64_t every = (uint64_t)word_number(options, "every", 900) * 1000 * MS;

	put_number(result, "",
		   (int64_t)(pauses_interval_usec(&head, usec_of(options, "ms"), every) / 1000000));
}

static const struct row intervals[] = {
	{ "no pause", { "" }, "900" },
	{ "a pause may exceed its budget by a fifth", { "ms=3600" }, "900" },
	{ "a longer one doubles the interval", { "ms=3601" }, "1800" },
	{ "up to twice that pause", { "ms=7200" }, "1800" },
	{ "and then triples it", { "ms=7201" }, "2700" },
	{ "a short interval has its part of the budget", { "every=60 ms=240" }, "60" },
	{ "and grows in its own steps", { "every=60 ms=8800" }, "2220" },
	{ "a long one has more", { "every=3600 ms=14400" }, "3600" },
	{ "a volume raises the budget", { "a=10000 ms=12000" }, "900" },
	{ "or lowers it", { "b=1000 ms=3600" }, "2700" },
	{ "the largest budget holds", { "a=1000 b=10000 ms=12001" }, "1800" },
	{ "in either order", { "a=10000 b=1000 ms=12001" }, "1800" },
	{ "a schedule without an interval is not delayed", { "every=0 ms=9000" }, "0" },
};

static void put_pause(struct strbuf *result, const char *name, const struct volume_pause *pause)
{
	put(result, pause ? name : NULL);
}

/* The second input has the keys of volume data in the new manifest. The last backup of that volume
 * was refused, and so was its last standby if `refused` is given. */
static void take(const struct words *options, const char *const *input, struct strbuf *result)
{
	_cleanup_(manifest_freep) struct manifest *manifest =
		parsed(&manifest_schema,
		       "{'namespace':'shop','volumes':{'logs':{},'%s':{%s}},'services':{'db':{"
		       "'image':'db','mounts':[{'volume':'%s','target':'/d'}]}}}",
		       word(options, "unnamed") ? "other" : "data", input[1],
		       word(options, "unnamed") || word(options, "unmounted") ? "logs" : "data");
	_cleanup_(head_freep) struct head *head = parsed(
		&head_schema,
		"{'namespace':'shop','volumes':[{'name':'data','machine':'m1','generation':1,"
		"'max_pause':'9s','pause_budget':'9s','standby_pause':{'took':'40s','refused':%s},"
		"'backup_pause':{'took':'40s','refused':true}},"
		"{'name':'logs','machine':'m1','generation':1}]}",
		word(options, "refused") ? "true" : "false");
	struct head_volume before[] = {
		{ .name = "data", .generation = 1, .max_pause = usec_of(options, "had") },
		{ .name = "logs", .generation = word(options, "logs-moved") ? 2 : 1 },
	};
	const struct head base = { .volumes = before,
				   .n_volumes = word(options, "logs-new") ? 1 : 2 };
	const struct head_volume *data = head->volumes;

	pauses_take_manifest(head, manifest, word(options, "first") ? NULL : &base);
	put_number(result, "max=", (int64_t)(data->max_pause / MS));
	put_number(result, "budget=", (int64_t)(data->pause_budget / MS));
	put_pause(result, "standby", data->standby_pause);
	put_pause(result, "backup", data->backup_pause);
}

#define NO_KEYS "max=0 budget=0"

static const struct row manifests[] = {
	{ "a deploy keeps the refusals", { "refused", "" }, NO_KEYS " standby backup" },
	{ "also without a base", { "refused first", "" }, NO_KEYS " standby backup" },
	{ "or with a new volume", { "refused logs-new", "" }, NO_KEYS " standby backup" },
	{ "or with a new budget",
	  { "refused", "'pause_budget':'5s'" },
	  "max=0 budget=5000 standby backup" },
	{ "or with the same limit",
	  { "refused had=60000", "'max_pause':'1m'" },
	  "max=60000 budget=0 standby backup" },
	{ "a new limit ends them", { "refused", "'max_pause':'1m'" }, "max=60000 budget=0" },
	{ "so does a new copy of any volume", { "refused logs-moved", "" }, NO_KEYS },
	{ "a measured pause stays", { "logs-moved", "" }, NO_KEYS " standby" },
	{ "unless the volume declines a standby", { "", "'standby':false" }, NO_KEYS " backup" },
	{ "or a backup", { "", "'backup':false" }, NO_KEYS },
	{ "or no service mounts it", { "unmounted", "" }, NO_KEYS },
	{ "or the manifest does not name it", { "unnamed", "" }, NO_KEYS },
};

static void step(const struct words *options, const char *const *input, struct strbuf *result)
{
	_cleanup_free_ char *text = pauses_refusal_step(usec_of(options, "ms"), input[1]);
	const char *key = strchr(text, '`') + 1;

	strbuf_printf(result, "%.*s", (int)strcspn(key, "`"), key);
	put(result, strchr(text, ';'));
}

static const struct row steps[] = {
	{ "the proposed limit is half as long again", { "ms=39999" }, "max_pause: 1m" },
	{ "in whole minutes", { "ms=40000" }, "max_pause: 2m" },
	{ "also for a long pause", { "ms=600000" }, "max_pause: 16m" },
	{ "and is valid in a manifest", { "ms=90000000" }, "max_pause: 24h" },
	{ "a command can override the estimate",
	  { "ms=40000", "it" },
	  "max_pause: 2m ; if the estimate is wrong, run it with `--max-pause 2m`" },
};

int main(void)
{
	ROWS_CHECK(estimates, estimate);
	ROWS_CHECK(records, record);
	ROWS_CHECK(intervals, interval);
	ROWS_CHECK(manifests, take);
	ROWS_CHECK(steps, step);
	return tap_done();
}
