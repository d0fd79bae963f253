/* Tests what an overview selects, and that its size limit holds for any input. */
#include "ployzctl/report/overview/overview.h"

#include "tests/lib/parsed.h"
#include "tests/tap.h"

#define NOW "2026-01-02T12:00:00.000Z"
#define RECENT "'at':'2026-01-02T11:00:00.000Z'"
#define OLD "'at':'2025-12-01T00:00:00.000Z'"
#define MANY 600

static struct ployzctl ctl = { .machine = "m1", .local = "m1" };

static struct overview *overview_new(const char *ns)
{
	struct overview *overview = codec_new(&overview_schema);

	overview->at = xstrdup(NOW);
	overview->ns = xstrdup(ns);
	return overview;
}

static char *text_of(const struct overview *overview)
{
	_cleanup_(strv_freep) char **lines = overview_lines(overview);

	return strv_join(lines, "\n");
}

static void has(const struct overview *overview, const char *part, const char *name)
{
	_cleanup_free_ char *text = text_of(overview);

	if (!ok(strstr(text, part) != NULL, "%s", name))
		tap_show("got", text);
}

/* --- problems */

static void test_namespaces(const struct status *status)
{
	static const struct {
		const char *problem;
		bool shown;
	} rows[] = {
		{ "'kind':'machine-unreachable','object':'blog'", true },
		{ "'kind':'of-a-later-version','object':'blog/web'", true },
		{ "'kind':'volume-lost','object':'shop/data'", true },
		{ "'kind':'volume-lost','object':'shop-2/data'", false },
		{ "'kind':'route-missing','object':'m1/blog/shop/a'", false },
		{ "'kind':'route-refused','object':'m1/routed/shop/web/a','machine':'m1',"
		  "'daemon':'routed'",
		  true },
		{ "'kind':'facts-refused','object':'m1/agentd','machine':'m1','daemon':'agentd'",
		  true },
		{ "'kind':'instance-not-ready','object':'b0'", false },
		{ "'kind':'instance-not-ready','object':'of-no-head'", true },
		{ "'kind':'schedule-failed','object':'blog/job'", false },
		{ "'kind':'schedule-failed','object':'blog'", true },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(overview_freep) struct overview *overview = overview_new("shop");
		_cleanup_(problem_list_freep) struct problem_list *list = parsed(
			&problem_list_schema, "{'problems':[{'what':'a',%s}]}", rows[i].problem);

		overview_add_problems(overview, status, list);
		ok(overview->totals.problems == rows[i].shown &&
			   overview->other_problems == !rows[i].shown,
		   "namespace shop %s %s", rows[i].shown ? "shows" : "only counts",
		   rows[i].problem);
	}
}

static void test_kinds(const struct status *status)
{
	_cleanup_(overview_freep) struct overview *overview = overview_new(NULL);
	_cleanup_(problem_list_clear) struct problem_list list = { 0 };

	for (int i = 0; i < 2000; i++)
		problem_add(&list, PROBLEM_DISK_FULL, NULL, next_step_new("free it"), "disk %d", i);
	problem_add(&list, PROBLEM_CLOCK_SKEWED, NULL, NEXT_NONE, "clock");
	problem_add(&list, PROBLEM_VOLUME_LOST, NULL, next_step_new("run `rm %02000d`", 0), "lost");
	overview_add_problems(overview, status, &list);
	overview_abridge(overview, OVERVIEW_TEXT);
	has(overview, "  disk 0 (1 of 2000 of this kind)\n    next: free it\n    also: disk 1\n",
	    "equal problems share a step");
	has(overview, "\n  clock\n", "one kind does not displace a later one");
	has(overview, "  lost\n    next: run `ployzctl doctor`, which",
	    "a long next step is not shown in part");
	is(overview->problems[0].what, "lost", "the order is that of the harm");
	is(overview->problems[overview->counts[PART_PROBLEMS] - 1].what, "clock",
	   "also after a cut");
}

/* --- deploys */

static void test_failures(struct status status)
{
	static const char *const texts[] = {
		"'deploy':'old','epoch':1,'namespace':'blog','phase':'failed'," OLD,
		"'deploy':'last','epoch':2,'namespace':'blog','phase':'failed'," OLD,
		"'deploy':'snapshot','epoch':3,'verb':'snapshot','namespace':'blog','phase':'done'"
		"," RECENT,
		"'deploy':'forgotten','epoch':4,'namespace':'never','phase':'refused'," OLD,
		"'deploy':'mended','epoch':5,'namespace':'shop','phase':'failed'," RECENT,
		"'deploy':'good','epoch':6,'namespace':'shop','phase':'done','changed':"
		"true," RECENT,
	};
	_cleanup_(overview_freep) struct overview *overview = overview_new(NULL);
	_cleanup_(records_clear) struct records records = { 0 };

	for (size_t i = 0; i < ARRAY_SIZE(texts); i++)
		*array_add(records.items, records.count) = parsed(&deploy_schema, "{%s}", texts[i]);
	status.records = &records;
	overview_add_activity(overview, &status, &(struct pairs){ 0 });
	if (!is_int((long long)overview->counts[PART_FAILURES], 2, "two failures matter"))
		return;
	is(overview->failures[0].deploy, "last", "first the one that no commit has followed");
	ok(overview->failures[1].superseded, "then the recent one, which is marked");
	is_int(overview->totals.status_failed, 1, "only the first counts in the totals");
}

static void test_leases(struct status *status)
{
	static const struct {
		const char *view, *text;
	} rows[] = {
		{ "'lease':{'namespace':'blog','state':'free','epoch':2}",
		  "lease free]\n    next: the next deploy takes over" },
		{ "'lease':{'namespace':'blog','state':'held','epoch':2,'machine':'m1','deploy':'"
		  "d2'}",
		  "lease held]\n    next: wait for it with `ployzctl deploy attach d2`" },
		{ "'lease':{'namespace':'blog','state':'held','epoch':2,'machine':'m1','deploy':'"
		  "d2'},"
		  "'quiet_ms':30000",
		  "lease expired]" },
		{ "'lease':{'namespace':'blog','state':'free','epoch':2},'error':'damaged'",
		  "d2 on m1 [observed: lease unknown]" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(overview_freep) struct overview *overview = overview_new(NULL);

		status->leases = parsed(&lease_list_schema, "{'leases':[{%s}]}", rows[i].view);
		overview_add_activity(overview, status, &(struct pairs){ 0 });
		lease_list_free(steal(status->leases));
		has(overview, rows[i].text, rows[i].view);
	}
}

/* --- the size limit */

/* Gives every text and every list of the object an excessive length. */
static void fill(const struct codec_schema *schema, void *object, const char *text)
{
	for (const struct codec_field *field = schema->fields; field->key; field++) {
		void *member = (char *)object + field->offset;

		if (field->type == CODEC_STRING)
			*(char **)member = xstrdup(text);
		for (int i = 0; field->type == CODEC_STRV && i < 20; i++)
			strv_push(member, xasprintf("%063d", i));
	}
}

static struct overview *overview_full(const char *piece)
{
	struct overview *overview = overview_new(NULL);
	_cleanup_(strbuf_clear) struct strbuf text = STRBUF_INIT;

	while (text.size < TEXT_MAX_WHY)
		strbuf_puts(&text, piece);
	overview->ns = xasprintf("n%062d", 0);
	overview->totals.observed_store = xstrdup(text.text);
	overview->totals.status_offsite = xstrdup(text.text);
	for (enum overview_part part = 0; part < PART_COUNT; part++)
		for (size_t i = 0; i < (part == PART_PROBLEMS ? MANY : 30); i++) {
			_cleanup_free_ void *item = codec_new(overview_item_schema(part));

			fill(overview_item_schema(part), item, text.text);
			overview_add(overview, part, item, true);
		}
	return overview;
}

static void test_size(const char *piece, enum overview_format format, const char *name)
{
	_cleanup_(overview_freep) struct overview *overview = overview_full(piece);
	size_t size = 0, counted = 0;

	overview_abridge(overview, format);
	size = overview_size(overview, format);
	for (size_t i = 0; i < overview->n_left_out; i++)
		counted += overview->counts[overview->left_out[i].part] +
			   (size_t)overview->left_out[i].count;
	ok(size <= OVERVIEW_BYTES_MAX, "%s as %s: %zu bytes", name,
	   format == OVERVIEW_JSON ? "JSON" : "text", size);
	ok(overview->counts[PART_PROBLEMS] > 0, "a problem is shown");
	is_int((long long)counted, MANY + 30 * (PART_COUNT - 1), "each item is shown or counted");
}

static void test_order(void)
{
	_cleanup_(overview_freep) struct overview *overview = overview_new("shop");
	_cleanup_free_ char *why = xasprintf("%0*d", TEXT_MAX_WHY, 0);

	for (int i = 0; i < MANY; i++)
		overview_add(overview, PART_SERVICES,
			     &(struct overview_service){ .ns = xstrdup("shop"),
							 .name = xasprintf("s%d", i) },
			     i == MANY - 1);
	overview_add(overview, PART_CHANGES,
		     &(struct overview_change){ .what = xstrdup("a"), .why = steal(why) }, false);
	overview_abridge(overview, OVERVIEW_TEXT);
	has(overview, "SERVICES (intent)\n  shop/s599, scaled to 0", "an urgent item comes first");
	has(overview, " services in good condition: `ployzctl ps shop`", "the others are counted");
	has(overview, "000…\n", "a long text is shortened");
	has(overview, "\n  the rest of shortened changes: `ployzctl events shop`", "and named");
}

int main(void)
{
	_cleanup_(head_freep) struct head *blog =
		parsed(&head_schema, "{'namespace':'blog','open':{'deploy':'d2','epoch':2,"
				     "'machine':'m1'},'services':[{'name':'web','slots':[{'slot':0,"
				     "'instance':'b0','machine':'m1'}]}]}");
	const struct snapshot snapshot = { .heads = &(struct snapshot_head){ .head = blog },
					   .n_heads = 1 };
	struct status status = { .ctl = &ctl, .snapshot = &snapshot };

	time_parse(NOW, &status.now_usec);
	test_namespaces(&status);
	test_kinds(&status);
	test_failures(status);
	test_leases(&status);
	for (enum overview_format format = OVERVIEW_TEXT; format <= OVERVIEW_JSON; format++) {
		test_size("a", format, "letters");
		test_size("\x1b\n", format, "control characters");
		test_size("\"\t", format, "quotes and tabs");
		test_size("\xff", format, "invalid bytes");
		test_size("\U000e0041", format, "hidden characters");
	}
	test_order();
	return tap_done();
}
