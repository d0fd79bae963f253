/* Tests how the history and the messages treat each verb of a rollout. The rows state the
 * behaviour, and not the traits in operations.def, so that a wrong cell of that table fails here.
 */
#include "ployzctl/client/deploy/deploy.h"

#include "tests/tap.h"

static const struct row {
	const char *verb;
	bool undone;	  /* `rollback` returns to the revision before this one */
	bool forgotten;	  /* a full history drops it before older revisions */
	bool cancellable; /* a command that finds it in its way offers to cancel it */
	const char
		*refusal; /* the words after "cannot" if its plan is refused; NULL: it has none */
} rows[] = {
	{ "deploy", true, false, false, "deploy" },
	{ "promote", true, false, false, "deploy" },
	{ "scale", true, false, false, "scale" },
	{ "scale-scheduled", false, true, false, "scale" },
	{ "remove", true, false, false, "remove" },
	{ "takeover", true, false, false, NULL },
	{ "rollback", true, false, false, "roll back" },
	{ "restore", false, false, false, "restore" },
	{ "sweep", false, false, false, NULL },
	{ "migrate", false, false, false, "migrate" },
	{ "drain", false, false, false, NULL },
	{ "rebalance", false, false, false, NULL },
	{ "heal", false, true, false, NULL },
	{ "restart", false, true, false, "restart" },
	{ "volume-rm", false, false, false, NULL },
	{ "volume-adopt", false, false, false, NULL },
	{ "volume-import", false, false, false, NULL },
	{ "snapshot", false, false, true, NULL },
	{ "branch", true, false, false, NULL },
	{ "offsite-restore", true, false, false, "deploy" },
	{ "failover", false, false, false, NULL },
	{ "unheard-of", true, false, false, NULL },
};

static struct head revision(int64_t number, const char *verb)
{
	return (struct head){ .revision = number, .release = number, .verb = (char *)verb };
}

/* Revision 3 has the verb, and follows two deploys. */
static bool is_undone(const char *verb)
{
	const struct head heads[] = { revision(1, "deploy"), revision(2, "deploy"),
				      revision(3, verb) };
	_cleanup_(revision_list_clear) struct revision_list list = { 0 };

	for (size_t i = 0; i < ARRAY_SIZE(heads); i++)
		revision_list_add(&list, &heads[i]);
	return revision_list_find(&list, "shop", REVISION_BEFORE, NULL)->number == 2;
}

/* Revision 2 has the verb, among one more revision than the head can list. */
static bool is_forgotten(const char *verb)
{
	_cleanup_(head_freep) struct head *head = codec_new(&head_schema);

	head->revision = HEAD_EARLIER_MAX + 2;
	for (int64_t number = 1; number < head->revision; number++) {
		const struct head entry = revision(number, number == 2 ? verb : "deploy");

		head_remember(head, &entry);
	}
	return head->earlier[0].revision == 1;
}

static bool is_cancellable(const char *verb)
{
	_cleanup_free_ char *step = lease_next_step(verb, "d1");

	return strstr(step, "deploy cancel d1");
}

/* Returns what ployzctl prints for a refused plan with this next step. The caller owns it. */
static char *refusal_of(const char *verb, const char *step)
{
	struct plan_refusal refusal = { .message = (char *)"no room", .hint = (char *)step };
	const struct plan plan = { .ns = (char *)"shop", .refusals = &refusal, .n_refusals = 1 };
	const struct deploy_task task = { .verb = verb };
	FILE *terminal = stderr;
	char *text = NULL;
	size_t size = 0;

	stderr = open_memstream(&text, &size);
	deploy_task_refuse(&task, &plan);
	fclose(stderr);
	stderr = terminal;
	return text;
}

static void test_refusal(const struct row *row)
{
	_cleanup_free_ char *text = refusal_of(row->verb, NULL);
	_cleanup_free_ char *expected =
		xasprintf("ployzctl: cannot %s namespace shop: no room\n", row->refusal);

	is(text, expected, row->verb);
}

static void test_refusal_step(void)
{
	_cleanup_free_ char *text = refusal_of("rollback", "wait, then " NEXT_DEPLOY);

	is(text,
	   "ployzctl: cannot roll back namespace shop: no room; wait, then repeat this rollback, "
	   "or roll back to another revision\n",
	   "a refused rollback does not advise a deploy");
}

int main(void)
{
	test_refusal_step();
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		const struct row *row = &rows[i];

		ok(is_undone(row->verb) == row->undone, "%s: for a rollback", row->verb);
		ok(is_forgotten(row->verb) == row->forgotten, "%s: in a full history", row->verb);
		ok(is_cancellable(row->verb) == row->cancellable, "%s: in the way", row->verb);
		if (row->refusal)
			test_refusal(row);
	}
	return tap_done();
}
