/* Tests what a rollout does for each verb. The rows state the behaviour, and not the traits in
 * operations.def, so that a wrong cell of that table fails here. */
#include "leased/phases/phases.h"

#include "tests/tap.h"

#define MANIFEST                                                                      \
	"{\"namespace\":\"shop\",\"volumes\":{\"data\":{}},\"services\":{\"web\":{"   \
	"\"image\":\"w:2\",\"pre_deploy\":{\"command\":[\"/migrate\"]},\"mounts\":[{" \
	"\"volume\":\"data\",\"target\":\"/d\"}]}}}"
#define FILL "{\"volume\":\"data\",\"machine\":\"m1\",\"from\":\"m1\",\"generation\":1}"
#define RELOCATION ",\"relocation\":{\"spread\":true}"
#define CHANGE ",\"change\":{\"volumes\":[\"data\"]}"
#define FILLS ",\"fills\":[" FILL "]"
#define LINEAGE ",\"lineage\":{\"source\":\"live\",\"volumes\":[" FILL "]}"
#define CAPTURE ",\"capture\":{\"volumes\":[\"data\"],\"name\":\"n\",\"yields\":true}"
#define ALWAYS "running idle empty"
#define LATER "run the command again, after a deploy if the files have changed"
#define BACK "repeat this rollback, or roll back to another revision"
#define AGAIN "run the command again"

/* `pre_deploy` has the situations in which the command runs; NULL: the verb starts no service. */
static const struct row {
	const char *verb, *members, *pre_deploy, *facts, *repeat;
} rows[] = {
	{ "deploy", "", ALWAYS, "page", "deploy again" },
	{ "promote", "", ALWAYS, "page", LATER },
	{ "scale", "", "idle", "", LATER },
	{ "scale-scheduled", "", "idle", "", AGAIN },
	{ "remove", "", NULL, "", AGAIN },
	{ "takeover", "", ALWAYS, "", "deploy again" },
	{ "rollback", "", ALWAYS, "page consent", BACK },
	{ "rollback", FILLS, ALWAYS, "page consent", BACK },
	{ "restore", FILLS, "", "redeploys", AGAIN },
	{ "sweep", "", NULL, "", AGAIN },
	{ "migrate", RELOCATION, "", "redeploys", AGAIN },
	{ "drain", RELOCATION, "", "redeploys", AGAIN },
	{ "rebalance", RELOCATION, "", "redeploys", AGAIN },
	{ "heal", RELOCATION, "", "redeploys", AGAIN },
	{ "restart", RELOCATION, "", "redeploys", LATER },
	{ "volume-rm", CHANGE, NULL, "", AGAIN },
	{ "volume-adopt", CHANGE, NULL, "adopts", AGAIN },
	{ "volume-import", CHANGE, NULL, "adopts imports", AGAIN },
	{ "snapshot", CAPTURE, NULL, "yields", AGAIN },
	{ "branch", LINEAGE, "empty", "", AGAIN },
	{ "branch", ",\"lineage\":{\"source\":\"live\"}", ALWAYS, "", AGAIN },
	{ "offsite-restore", FILLS, "empty", "recovers", AGAIN },
	{ "failover", ",\"failover\":{\"machines\":[\"m2\"]}", "empty", "recovers", AGAIN },
	{ "unheard-of", "", ALWAYS, "page", "deploy again" },
};

static void *decode(const struct codec_schema *schema, const char *text)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	void *object = NULL;

	if (codec_parse(schema, text, strlen(text), CODEC_LENIENT, &object, &failure) < 0) {
		printf("Bail out! cannot decode %s: %s\n", text, failure.message);
		exit(1);
	}
	return object;
}

static char *now_text(_unused_ struct rollout *r)
{
	return xstrdup("2026-01-01T00:00:00.000Z");
}

DEFINE_CLEANUP(struct rollout, rollout_free);

static struct rollout *rollout_of(const struct row *row)
{
	static const struct rollout_ops ops = { .now_text = now_text };
	_cleanup_free_ char *text =
		xasprintf("{\"deploy\":\"d2\",\"verb\":\"%s\",\"manifest\":" MANIFEST "%s}",
			  row->verb, row->members);
	_cleanup_(deploy_request_freep) struct deploy_request *request =
		decode(&deploy_request_schema, text);

	return rollout_new(&ops, NULL, "m1", request);
}

/* Gives the rollout a plan that starts one instance. The service has had an instance unless it
 * is `idle`, and its volume has data unless it is `empty`. */
static void plan(struct rollout *r, const char *situation)
{
	struct head_service *before = NULL;

	r->base = decode(&head_schema, "{\"namespace\":\"shop\",\"revision\":3,\"services\":[{"
				       "\"name\":\"web\"}]}");
	before = &r->base->services[0];
	if (!streq(situation, "idle"))
		array_add(before->slots, before->n_slots)->instance = xstrdup("shop.web.0.d1");
	r->plan = decode(&plan_schema,
			 "{\"namespace\":\"shop\",\"revision\":3,\"slots\":[{\"service\":\"web\","
			 "\"slot\":1,\"action\":\"start\",\"machine\":\"m1\"}],\"volumes\":[{"
			 "\"name\":\"data\",\"machine\":\"m1\"}]}");
	r->plan->volumes[0].new_ = streq(situation, "empty");
	if (r->request->lineage && r->request->lineage->n_volumes && !streq(situation, "empty"))
		r->plan->volumes[0].fill = decode(&fill_schema, FILL);
}

static void add_word(struct strbuf *words, bool holds, const char *word)
{
	if (holds)
		strbuf_printf(words, "%s%s", words->size ? " " : "", word);
}

static void check(const struct row *row, const char *what, const char *got, const char *expected)
{
	_cleanup_free_ char *name = xasprintf("%s: %s", row->verb, what);

	is(got ?: "", expected, name);
}

static void test_pre_deploy(const struct row *row)
{
	static const char *const situations[] = { "running", "idle", "empty" };
	_cleanup_(strbuf_clear) struct strbuf words = STRBUF_INIT;

	for (size_t i = 0; i < ARRAY_SIZE(situations); i++) {
		_cleanup_(rollout_freep) struct rollout *r = rollout_of(row);

		plan(r, situations[i]);
		planning_take(r);
		add_word(&words, r->n_runs > 0, situations[i]);
	}
	check(row, "pre_deploy", words.text, row->pre_deploy);
}

static void test_facts(const struct row *row)
{
	_cleanup_(rollout_freep) struct rollout *r = rollout_of(row);
	_cleanup_(strbuf_clear) struct strbuf words = STRBUF_INIT;

	plan(r, "empty");
	add_word(&words, answers_may_be_waived(r), "page");
	add_word(&words, planning_is_unconfirmed(r), "consent");
	add_word(&words, rollout_redeploys(r), "redeploys");
	add_word(&words, rollout_recovers(r), "recovers");
	add_word(&words, change_adopts(r), "adopts");
	add_word(&words, change_imports(r), "imports");
	add_word(&words, request_yields(r->request), "yields");
	check(row, "facts", words.text, row->facts);
}

static void test_repeat(const struct row *row)
{
	_cleanup_(rollout_freep) struct rollout *r = rollout_of(row);
	_cleanup_free_ char *expected = xasprintf("wait, then %s", row->repeat);

	rollout_failf(r, FAILURE_FAILED, "wait, then " NEXT_DEPLOY, "it is too early");
	rollout_conclude(r);
	check(row, "the step after a failure", r->record->failure->hint, expected);
}

/* A repeated rollback or restore would replace what the first one has committed. */
static void test_committed(const struct row *row)
{
	_cleanup_(rollout_freep) struct rollout *r = rollout_of(row);

	r->committed = true;
	rollout_failf(r, FAILURE_LEASE_LOST, "wait, then " NEXT_DEPLOY, "the lease has expired");
	rollout_conclude(r);
	check(row, "the step after the commit", r->record->failure->hint,
	      streq(row->repeat, "deploy again")
		      ? "wait, then deploy again"
		      : "run `ployzctl deploy sweep shop` to finish the clean-up");
}

/* The outcome of a deploy whose leased has exited comes from the log. */
static void test_resolved(const struct row *row)
{
	_cleanup_(rollout_freep) struct rollout *r = rollout_of(row);
	const struct head next = { .writer = (char *)"d3" };

	record_unopened(r->record);
	check(row, "the step without an entry", r->record->failure->hint, row->repeat);
	record_resolve(r->record, &next, 7);
	check(row, "the step after another deploy", r->record->failure->hint, row->repeat);
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		if (rows[i].pre_deploy)
			test_pre_deploy(&rows[i]);
		test_facts(&rows[i]);
		test_repeat(&rows[i]);
		test_committed(&rows[i]);
		test_resolved(&rows[i]);
	}
	return tap_done();
}
