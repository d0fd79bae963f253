/* Tests the groups of problems and their order, and what a change of the store explains.
 */

#include "ployzctl/client/diagnosis/diagnosis.h"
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
	{ 'f', PROBLEM_SITE_ERRORS, "shop/f.test/", "f.test has errors", "logs", NULL, 0 },
	{ 'd', PROBLEM_DISK_FULL, "m1/d", "nearly full", "free", NULL, 0 },
	{ 'D', PROBLEM_DISK_FULL, "m2/d", "full", "free it", NULL, 0 },
	{ 's', PROBLEM_STORE_DAMAGED, "m1", "store", "repair", NULL, 0 },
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

	problem->branch = xstrdup(sample->branch);
	problem->mergeable = sample->letter != 'c';
	problem->severity = sample->letter == 'D';
	if (cause)
		problem->cause =
			codec_copy(&problem_cause_schema,
				   &(struct problem_cause){ (char *)problem_kind_name(cause->kind),
							    (char *)cause->object });
}

/* Each group is `HEADING <CAUSE &LISTED +COUNTED >NEXT|`. */
static char *groups_text(const struct problem_list *list, const struct problem_list *known)
{
	_cleanup_(groups_clear) struct problem_groups groups = groups_make(list, known);
	struct strbuf text = STRBUF_INIT;

	for (size_t i = 0; i < groups.count; i++) {
		const struct problem_group *group = &groups.items[i];

		strbuf_puts(&text, group->heading);
		if (group->cause && group->harm != HARM_BRANCH)
			strbuf_printf(&text, " <%s", group->cause->what);
		for (size_t j = 0; j < group->count; j++)
			if (group->members[j].fold == MEMBER_LISTED)
				strbuf_printf(&text, " &%s", group->members[j].problem->what);
		if (group->n_counted)
			strbuf_printf(&text, " +%zu", group->n_counted);
		strbuf_printf(&text, "%s%s|", group->next ? " >" : "", group->next ?: "");
	}
	return strbuf_steal(&text);
}

static struct problem_list list_of(const char *letters)
{
	struct problem_list list = { NULL, 0 };

	for (const char *letter = letters; *letter; letter++)
		add_sample(&list, sample_of(*letter));
	return list;
}

static void test_order(void)
{
	static const char *const rows[][2] = {
		{ "mieab", "abemi" }, { "kdDsfam", "amfsDdk" }, { "kvlxw", "vwxkl" },
		{ "ISkm", "mkSI" },   { "kmu", "muk" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(problem_list_clear) struct problem_list list = list_of(rows[i][0]);
		_cleanup_free_ char *before = groups_text(&list, NULL), *after = NULL;
		char order[ARRAY_SIZE(samples) + 1] = "";

		groups_order(&list);
		for (size_t j = 0; j < list.n_problems; j++)
			for (const char *letter = rows[i][0]; *letter; letter++)
				if (streq(sample_of(*letter)->object, list.problems[j].object) &&
				    sample_of(*letter)->kind == problem_kind_of(&list.problems[j]))
					order[j] = *letter;
		is(order, rows[i][1], "a list gets the order of its groups");
		after = groups_text(&list, NULL);
		is(after, before, "  and keeps its groups");
	}
}

static void test_known(void)
{
	static const char *const rows[][3] = {
		{ "the effect of a known cause is in no group", "i", "" },
		{ "a site names that cause", "ai", "site a.test is down: x <machine +1 >start|" },
		{ "a branch has its step", "S",
		  "branch pr is down: machine m1 does not answer >start|" },
	};
	_cleanup_(problem_list_clear) struct problem_list known = list_of("m");

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(problem_list_clear) struct problem_list list = list_of(rows[i][1]);
		_cleanup_free_ char *text = groups_text(&list, &known);

		is(text, rows[i][2], rows[i][0]);
	}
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
		  "machine >start|branch pr is down: machine m1 does not answer +1|" },
		{ "a branch without a site is counted under the cause", "mI",
		  "machine +1 >start|" },
		{ "a branch with its own cause", "TVW",
		  "branch pr is down: volume pr/v is lost +1 >rm|" },
		{ "and one without a cause", "S", "branch pr: site s.test is down: x >start|" },
		{ "the line of a branch has its worst problem", "CV",
		  "branch pr: v is lost +1 >rm|" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(problem_list_clear) struct problem_list list = list_of(rows[i][1]);
		_cleanup_free_ char *text = groups_text(&list, NULL);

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
	test_order();
	test_known();
	test_steps();
	test_quotes();
	test_store_change();
	return tap_done();
}
