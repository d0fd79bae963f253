/* Tests which data a rehearsal copies, and what it concludes from its deploys. */
#include "ployzctl/data/redeploy/rehearsal.h"

#include "tests/lib/parsed.h"
#include "tests/lib/words.h"

#define STANDBYS 3

/* Each input is a standby of volume a or b, by default on m2, at epoch 6 and revision 3. The head
 * has revision 3, and its last migration has run at epoch 5. */
static void choose(const struct words *options, const char *const *input, struct strbuf *result)
{
	_cleanup_(lineage_freep) struct lineage *lineage = parsed(
		&lineage_schema,
		"{'source':'shop','volumes':[{'volume':'a','from':'m1','machine':'m1',"
		"'generation':1},{'volume':'b','from':'m1','machine':'m1','generation':1}]}");
	struct head_service services[] = { { .ran_epoch = word_number(options, "ran", 5) }, { 0 } };
	const struct head head = { .revision = 3, .services = services, .n_services = 2 };
	struct member m2 = { .id = "m2", .life_cycle = MACHINE_ACTIVE };
	struct member m3 = { .id = "m3", .life_cycle = MACHINE_ACTIVE }, *members[] = { &m2, &m3 };
	const struct snapshot snapshot = { .members = members, .n_members = 2 };
	struct words words[STANDBYS];
	struct capture captures[STANDBYS];
	struct volume_copy copies[STANDBYS];
	struct inventory_item items[STANDBYS];
	struct inventory inventory = { .snapshot = &snapshot, .items = items };
	const struct inventory_item *oldest = NULL;

	if (word(options, "draining"))
		m2.life_cycle = MACHINE_DRAINING;
	for (size_t i = 0; i < STANDBYS && input[i]; i++, inventory.n_items++) {
		words_parse(&words[i], input[i]);
		captures[i] = (struct capture){ .kind = CAPTURE_STANDBY,
						.taken = "then",
						.epoch = word_number(&words[i], "epoch", 6),
						.revision = word_number(&words[i], "revision", 3),
						.written = word(&words[i], "written"),
						.held = (char *)word(&words[i], "held") };
		copies[i] = (struct volume_copy){ .capture = &captures[i] };
		items[i] = (struct inventory_item){
			.volume = word(&words[i], "a") ? "a" : "b",
			.machine = word(&words[i], "on") ?: "m2",
			.generation = 7,
			.state = word(&words[i], "snapshot") ? ITEM_SNAPSHOT : ITEM_STANDBY,
			.copy = &copies[i],
		};
	}
	oldest = rehearsal_choose_standbys(&inventory, &head, lineage);
	put(result, oldest ? oldest->volume : "live");
	for (size_t i = 0; i < lineage->n_volumes; i++)
		strbuf_printf(result, " %s/%lld", lineage->volumes[i].from,
			      (long long)lineage->volumes[i].generation);
}

#define LIVE "live m1/1 m1/1"
static const struct row rows[] = {
	{ "both standbys are copied, and the older dates them",
	  { "a epoch=7", "b" },
	  "b m2/7 m2/7" },
	{ "one is missing", { "a" }, LIVE },
	{ "they are on two machines", { "a", "b on=m3" }, LIVE },
	{ "another machine has both", { "a on=m3", "b", "b on=m3" }, "a m3/7 m3/7" },
	{ "one precedes the migration", { "a", "b epoch=5" }, LIVE },
	{ "without a migration, the revision counts", { "a ran=0", "b epoch=1" }, "b m2/7 m2/7" },
	{ "  and must be the present one", { "a ran=0", "b revision=2" }, LIVE },
	{ "a container has written to one", { "a", "b written" }, LIVE },
	{ "one is held after a loss of data", { "a", "b held=then" }, LIVE },
	{ "a snapshot is no standby", { "a", "b snapshot" }, LIVE },
	{ "their machine drains", { "a draining", "b" }, LIVE },
};

static void test_results(void)
{
	static const struct {
		enum rehearsal_state baseline, new_code, old_code;
		enum rehearsal_result result;
	} results[] = {
		{ CODE_WORKS, CODE_WORKS, CODE_WORKS, REHEARSAL_PASSED },
		{ CODE_WORKS, CODE_WORKS, CODE_FAILS, REHEARSAL_BREAKS_OLD_CODE },
		{ CODE_WORKS, CODE_WORKS, CODE_UNTESTED, REHEARSAL_IMPOSSIBLE },
		{ CODE_WORKS, CODE_FAILS, CODE_UNTESTED, REHEARSAL_FAILED },
		{ CODE_WORKS, CODE_UNTESTED, CODE_UNTESTED, REHEARSAL_IMPOSSIBLE },
		{ CODE_FAILS, CODE_UNTESTED, CODE_UNTESTED, REHEARSAL_IMPOSSIBLE },
		{ CODE_FAILS, CODE_FAILS, CODE_UNTESTED, REHEARSAL_IMPOSSIBLE },
	};

	for (size_t i = 0; i < ARRAY_SIZE(results); i++)
		is_int(rehearsal_judge(
			       &(struct rehearsal){ .baseline.state = results[i].baseline,
						    .new_code.state = results[i].new_code,
						    .old_code.state = results[i].old_code }),
		       results[i].result, "the result of three deploys");
}

static void test_blame(void)
{
	static const struct {
		const char *name;
		enum deploy_phase phase;
		enum failure_code code;
		int64_t started_ms, pre_deploy_ms;
		bool is_blamed;
	} deploys[] = {
		{ "an instance has failed", DEPLOY_FAILED, FAILURE_FAILED, 0, -1, true },
		{ "a migration has failed", DEPLOY_FAILED, FAILURE_FAILED, -1, 0, true },
		{ "nothing has started", DEPLOY_FAILED, FAILURE_FAILED, -1, -1, false },
		{ "a machine was lost", DEPLOY_FAILED, FAILURE_UNREACHABLE, 0, 0, false },
		{ "the outcome is unknown", DEPLOY_UNKNOWN, FAILURE_FAILED, 0, 0, false },
	};

	for (size_t i = 0; i < ARRAY_SIZE(deploys); i++) {
		struct error error = { .code = deploys[i].code };
		struct slot_start start = { .started_ms = deploys[i].started_ms,
					    .pre_deploy_ms = deploys[i].pre_deploy_ms };
		const struct deploy record = { .phase = deploys[i].phase,
					       .failure = &error,
					       .starts = &start,
					       .n_starts = 1 };

		is_int(rehearsal_blames_code(&record), deploys[i].is_blamed, deploys[i].name);
	}
	ok(!rehearsal_blames_code(NULL), "no record has arrived");
}

static void test_report(void)
{
	struct slot_start starts[] = {
		{ .service = "seed", .started_ms = 100, .ready_ms = 600, .pre_deploy_ms = -1 },
		{ .service = "web", .started_ms = 4000, .ready_ms = 9000, .pre_deploy_ms = 3000 },
		{ .service = "web", .started_ms = 4000, .ready_ms = 9000, .pre_deploy_ms = -1 },
	};
	_cleanup_(rehearsal_freep) struct rehearsal *report =
		parsed(&rehearsal_schema,
		       "{'rehearsal':'breaks-old-code','source':'shop','standbys':'m2','data_at':"
		       "'1970-01-01T00:00:00.000Z','baseline':{'state':'works'},'new_code':{'state'"
		       ":'works',"
		       "'pages':['web']},'old_code':{'state':'fails','reason':'status 500'}}");
	_cleanup_(strv_freep) char **lines = NULL;
	_cleanup_free_ char *text = NULL;

	rehearsal_add_migrations(report, &(struct deploy){ .starts = starts, .n_starts = 3 },
				 (char *[]){ "seed", NULL });
	lines = rehearsal_lines(report, 240 * 1000000ULL);
	text = strv_join(lines, "\n");
	is(text,
	   "rehearsal of shop: the release works, but it breaks the old code\n"
	   "  data       a copy of the standbys on machine m2, 4 min old\n"
	   "  migration  500 ms in seed, 3.0 s in web\n"
	   "  new code   ready, and the page of web answers\n"
	   "  old code   fails on the new schema: status 500",
	   "the report");
}

static void test_pages(void)
{
	static const struct {
		int64_t before, status;
		bool fails_as_new, fails_as_old;
	} pages[] = {
		{ 200, 200, false, false }, { 200, 0, true, true },	{ 0, 0, false, false },
		{ 399, 400, true, true },   { 200, 401, false, true },	{ 200, 403, false, true },
		{ 400, 404, false, false }, { 200, 399, false, false }, { 0, 404, false, false },
	};

	for (size_t i = 0; i < ARRAY_SIZE(pages); i++) {
		_cleanup_free_ char *new =
			rehearsal_page_change(pages[i].before, pages[i].status, false);
		_cleanup_free_ char *old =
			rehearsal_page_change(pages[i].before, pages[i].status, true);

		is_int(new != NULL, pages[i].fails_as_new, "the page of the new code");
		is_int(old != NULL, pages[i].fails_as_old, "  and that of the old code");
	}
}

static void test_manifests(void)
{
	_cleanup_(manifest_freep) struct manifest *changed =
		parsed(&manifest_schema, "{'namespace':'shop','services':{'web':{'image':'a','pre_"
					 "deploy':{'command':['new']}}}}");
	struct plan_slot slots[] = { { .service = "db", .action = SLOT_KEEP },
				     { .service = "db", .action = SLOT_START },
				     { .service = "db", .action = SLOT_REPLACE } };
	_cleanup_(manifest_freep) struct manifest *manifest = parsed(
		&manifest_schema,
		"{'namespace':'shop','volumes':{'a':{'snapshot':'before-deploy'}},'services':{"
		"'db':{'image':'a','mounts':[{'volume':'a','target':'/a'}]},"
		"'peer':{'image':'a','replicas':3},'seed':{'image':'a','once':true},'web':{'image':"
		"'a','replicas':3,'pre_deploy':{'command':['migrate']},'ports':{'p':{'port':80}},"
		"'routes':[{'http':{'port':'p'}}]}}}");

	rehearsal_follow_plan(changed, manifest, &(struct plan){ 0 });
	is_int(changed->services->env.count, 1, "a changed migration is run");
	rehearsal_follow_plan(manifest, manifest, &(struct plan){ 0 });
	is_int(manifest_service(manifest, "web")->env.count, 0, "an unchanged one is not");
	rehearsal_reduce(manifest);
	rehearsal_drop_migrations(manifest, (char *[]){ "seed", NULL });
	is_int(manifest_service(manifest, "web")->replicas, 1, "a site has one replica");
	is_int(manifest_service(manifest, "peer")->replicas, 3, "others may need a majority");
	is_int(manifest->volumes->snapshot, SNAPSHOT_NEVER, "no snapshot is taken");
	ok(!manifest_service(manifest, "web")->pre_deploy &&
		   !manifest_service(manifest, "seed")->replicas,
	   "the old code runs no migration");
	ok(manifest_service(manifest, "peer")->env.count &&
		   !manifest_service(manifest, "db")->env.count,
	   "every service but the database starts again");
	rehearsal_follow_plan(manifest, manifest, &(struct plan){ .slots = slots, .n_slots = 1 });
	ok(!manifest_service(manifest, "db")->env.count, "what production keeps is kept");
	rehearsal_follow_plan(manifest, manifest, &(struct plan){ .slots = slots, .n_slots = 3 });
	is_int(manifest_service(manifest, "db")->env.count, 1, "what it starts is started");
}

int main(void)
{
	ROWS_CHECK(rows, choose);
	test_results();
	test_blame();
	test_report();
	test_pages();
	test_manifests();
	return tap_done();
}
