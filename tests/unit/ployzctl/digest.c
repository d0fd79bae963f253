/* Tests the order and the merging of problems for people, and what a change of the store explains.
 */

#include "ployzctl/client/diagnosis/digest.h"
#include "ployzctl/core/screen.h"

#include "tests/tap.h"

#define SHARED "step"

static const struct sample {
	char letter;
	enum problem_kind kind;
	const char *object, *what, *next, *branch;
	char cause;
} samples[] = {
	{ 'a', PROBLEM_SITE_DOWN, "shop/a.test/", "site a.test is down: x", "start", NULL, 'm' },
	{ 'b', PROBLEM_SITE_DOWN, "shop/tcp/22", "port 22 is down: x", "start", NULL, 'm' },
	{ 'c', PROBLEM_SITE_DOWN, "shop/c.test/", "c.test is down on m2: x", "start", NULL, 'm' },
	{ 'e', PROBLEM_SITE_ERRORS, "shop/a.test/", "a.test has errors", "start", NULL, 'm' },
	{ 'i', PROBLEM_INSTANCE_NOT_READY, "shop.web.0.d", "instance", "logs", NULL, 'm' },
	{ 'm', PROBLEM_MACHINE_UNREACHABLE, "m1", "machine", "start", NULL, 0 },
	{ 'k', PROBLEM_CLOCK_SKEWED, "m1", "clock 1", SHARED, NULL, 0 },
	{ 'l', PROBLEM_CLOCK_SKEWED, "m2", "clock 2", SHARED, NULL, 0 },
	{ 'v', PROBLEM_STANDBY_MISSING, "shop/v", "v has no standby on m", SHARED, NULL, 0 },
	{ 'w', PROBLEM_STANDBY_MISSING, "blog/w", "w has no standby on m", SHARED, NULL, 0 },
	{ 'x', PROBLEM_STANDBY_MISSING, "blog/x", "x has no standby on m", "own", NULL, 0 },
	{ 'u', PROBLEM_STANDBY_UNREACHABLE, "shop/u/m1", "standby", "start", NULL, 'm' },
	{ 'S', PROBLEM_SITE_DOWN, "pr/s.test/", "site s.test is down: x", "start", "pr", 'm' },
	{ 'T', PROBLEM_SITE_DOWN, "pr/t.test/", "site t.test is down: x", "rm", "pr", 'V' },
	{ 'I', PROBLEM_INSTANCE_NOT_READY, "pr.web.0.d", "its instance", "logs", "pr", 'm' },
	{ 'C', PROBLEM_REPLICAS_CROWDED, "pr/web", "crowded", "spread", "pr", 0 },
	{ 'V', PROBLEM_VOLUME_LOST, "pr/v", "v is lost", "rm", "pr", 0 },
	{ 'W', PROBLEM_VOLUME_LOST, "pr/w", "w is lost", "rm", "pr", 0 },
};

static const struct sample *sample_of(char letter)
{
	const struct sample *sample = samples;

	while (sample->letter != letter)
		sample++;
	return sample;
}

static void add_sample(struct problem_list *list, const struct sample *sample)
{
	struct problem *problem =
		problem_add(list, sample->kind, OBJECT_OF(sample->object),
			    next_step_new("%s", sample->next), "%s", sample->what);
	const struct sample *cause = sample->cause ? sample_of(sample->cause) : NULL;

	if (cause)
		problem->cause =
			codec_copy(&problem_cause_schema,
				   &(struct problem_cause){ (char *)problem_kind_name(cause->kind),
							    (char *)cause->object });
}

/* Each item is `WHAT <CAUSE &ALSO +FOLDED >NEXT|`. */
static char *digest_text(const char *letters)
{
	_cleanup_(problem_list_clear) struct problem_list list = { NULL, 0 };
	_cleanup_(digest_clear) struct digest digest = { 0 };
	struct strbuf text = STRBUF_INIT;

	for (const char *letter = letters; *letter; letter++)
		add_sample(&list, sample_of(*letter));
	for (size_t i = 0; i < list.n_problems; i++) {
		const struct problem_brief brief = {
			.branch = (char *)sample_of(letters[i])->branch
		};

		digest_add(&digest, &list.problems[i], codec_copy(&problem_brief_schema, &brief),
			   false);
	}
	digest_finish(&digest);
	for (const struct digest_item *item = digest.items; item < digest.items + digest.n_items;
	     item++) {
		strbuf_puts(&text, item->what);
		if (item->cause)
			strbuf_printf(&text, " <%s", item->cause);
		for (char **also = item->also; also && *also; also++)
			strbuf_printf(&text, " &%s", *also);
		if (item->folded)
			strbuf_printf(&text, " +%zu", strv_count(item->folded));
		strbuf_printf(&text, "%s%s|", item->next ? " >" : "", item->next ?: "");
	}
	return strbuf_steal(&text);
}

static void test_items(void)
{
	static const char *const rows[][3] = {
		{ "no problems", "", "" },
		{ "sites, data, the rest, and a branch", "Vkvam",
		  "site a.test is down: x <machine >start|v has no standby on m >step|clock 1 "
		  ">step|"
		  "branch pr: v is lost >rm|" },
		{ "the sites of one cause", "abeim",
		  "sites a.test, tcp/22 are down <machine +2 >start|" },
		{ "a site that is down only in part keeps its words", "acm",
		  "site a.test is down: x <machine &c.test is down on m2: x >start|" },
		{ "equal problems with one step", "vxw",
		  "volumes shop/v, blog/w lack a standby on another machine >step|"
		  "x has no standby on m >own|" },
		{ "a kind without a plural shares only the step", "kl", "clock 1 &clock 2 >step|" },
		{ "an effect on data raises its cause", "kmu", "machine +1 >start|clock 1 >step|" },
		{ "a branch leaves the step to a cause outside it", "SmI",
		  "machine >start|branch pr is down: machine m1 does not answer|" },
		{ "a branch without a site is counted under the cause", "mI",
		  "machine +1 >start|" },
		{ "a branch with its own cause", "TVW", "branch pr is down: v is lost +1 >rm|" },
		{ "and one without a cause", "S", "branch pr is down: x >start|" },
		{ "the line of a branch has its worst problem", "CV",
		  "branch pr: v is lost +1 >rm|" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_free_ char *text = digest_text(rows[i][1]);

		is(text, rows[i][2], rows[i][0]);
	}
}

static void test_steps(void)
{
	static const char *const rows[][2] = {
		{ "run `a; b` (c; d)", "run `a; b` (c; d)" },
		{ "start it; if it is dead, run `a`", "1.  start it|2.  if it is dead, run `a`" },
		{ NULL, "" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(strv_freep) char **steps = screen_steps(rows[i][0]);
		_cleanup_free_ char *text = strv_join(steps, "|");

		is(text, rows[i][1], "the clauses of a step");
	}
}

static void test_quotes(void)
{
	static const char *const rows[][2] = {
		{ "a/b-1.c:d=e", "a/b-1.c:d=e" }, { "", "''" },	    { "a b", "'a b'" },
		{ "it's", "'it'\\''s'" },	  { "$x", "'$x'" }, { "~", "'~'" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_free_ char *word = str_quote(rows[i][0]);

		is(word, rows[i][1], "a word for a shell");
	}
}

static void test_store_change(void)
{
	static const struct {
		const char *kind;
		bool explained;
	} rows[] = {
		{ "view-stale", true },		  { "store-unreachable", true },
		{ "site-down", false },		  { "disk-full", false },
		{ "machine-unreachable", false }, { "store-damaged", false },
	};
	_cleanup_json_ json_t *changing = json_pack("{s:{s:b}}", "quorum", "changing", 1);
	struct observed observed = { .machine = (char *)"m1", .daemon = (char *)"meshd" };
	const struct status status = { .ctl = &(struct ployzctl){ .local = "m1" },
				       .observed = &observed,
				       .n_observed = 1 };

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		const struct problem problem = { .kind = (char *)rows[i].kind,
						 .object = (char *)"m2" };

		observed.answer = NULL;
		ok(!store_change_explains(&status, &problem), "%s without a change", rows[i].kind);
		observed.answer = changing;
		ok(store_change_explains(&status, &problem) == rows[i].explained, "  and with one");
	}
}

int main(void)
{
	test_items();
	test_steps();
	test_quotes();
	test_store_change();
	return tap_done();
}
