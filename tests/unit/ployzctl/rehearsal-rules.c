/* Tests what a rehearsal runs, and what it concludes from its deploys and checks. */
#include "ployzctl/data/redeploy/rehearsal.h"

#include "tests/lib/parsed.h"

static void test_results(void)
{
	static const struct {
		enum rehearsal_state baseline, new_code, old_code;
		enum rehearsal_result result;
	} results[] = {
		{ CODE_WORKS, CODE_WORKS, CODE_WORKS, REHEARSAL_PASSED },
		{ CODE_STARTS, CODE_STARTS, CODE_STARTS, REHEARSAL_PASSED },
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

static void test_times(void)
{
	static const struct {
		const char *name;
		int64_t migration_ms, tested_ms, wait_ms;
		enum rehearsal_state old_code;
		enum rehearsal_result result;
	} times[] = {
		{ "a wait of 5 s passes", 9000, 9000, 5000, CODE_WORKS, REHEARSAL_PASSED },
		{ "a longer one blocks", 9000, 9000, 5001, CODE_WORKS, REHEARSAL_BLOCKS_SITE },
		{ "a migration of 5 s needs no test", 5000, 0, 0, CODE_STARTS, REHEARSAL_PASSED },
		{ "a longer one does", 5001, 0, 0, CODE_STARTS, REHEARSAL_SLOW_MIGRATION },
		{ "  for all its time", 9000, 8999, 0, CODE_WORKS, REHEARSAL_SLOW_MIGRATION },
		{ "a wait is known without the third deploy", 1, 0, 6000, CODE_UNTESTED,
		  REHEARSAL_BLOCKS_SITE },
		{ "failing code comes first", 1, 0, 6000, CODE_FAILS, REHEARSAL_BREAKS_OLD_CODE },
	};

	for (size_t i = 0; i < ARRAY_SIZE(times); i++) {
		struct rehearsal_migration migrations[] = { { "a", 0, 0 },
							    { "b", times[i].migration_ms, 0 },
							    { "c", 0, 0 } };
		const struct rehearsal report = { .migrations = migrations,
						  .n_migrations = ARRAY_SIZE(migrations),
						  .tested_ms = times[i].tested_ms,
						  .wait.took_ms = times[i].wait_ms,
						  .baseline.state = CODE_WORKS,
						  .new_code.state = CODE_WORKS,
						  .old_code.state = times[i].old_code };

		is_int(rehearsal_judge(&report), times[i].result, times[i].name);
	}
}

/* The deploy stops the old code, and so its test, before a service that runs to an end. */
static void test_late_migrations(void)
{
	static const struct {
		const char *name;
		int64_t started_ms, tested_ms;
		enum rehearsal_result result;
	} runs[] = {
		{ "a migration after the test's end is slow", 14000, 13000,
		  REHEARSAL_SLOW_MIGRATION },
		{ "  unless it takes only 5 s", 19000, 13000, REHEARSAL_PASSED },
		{ "  or the test has missed only 5 s", 14000, 19000, REHEARSAL_PASSED },
	};

	for (size_t i = 0; i < ARRAY_SIZE(runs); i++) {
		struct slot_start start = { .service = "migrate",
					    .started_ms = runs[i].started_ms,
					    .ready_ms = 24000,
					    .pre_deploy_ms = -1 };
		_cleanup_(rehearsal_freep) struct rehearsal *report = codec_new(&rehearsal_schema);

		report->tested_ms = runs[i].tested_ms;
		report->new_code.state = CODE_WORKS;
		rehearsal_add_migrations(report,
					 &(struct deploy){ .starts = &start, .n_starts = 1 },
					 (char *[]){ "migrate", nullptr });
		is_int(rehearsal_judge_times(report), runs[i].result, runs[i].name);
	}
}

static void test_killed_migration(void)
{
	const struct rehearsal report = {
		.migrations = &(struct rehearsal_migration){ .service = "web", .took_ms = 9000 },
		.n_migrations = 1,
		.baseline.state = CODE_WORKS
	};

	is_int(rehearsal_judge(&report), REHEARSAL_IMPOSSIBLE, "a killed migration is not slow");
}

/* The usual time is 2 s at first. A run with a negative time has failed. */
static void test_waits(void)
{
	static const struct {
		const char *name;
		int64_t runs_ms[4], longest_ms;
	} waits[] = {
		{ "only the time beyond the usual counts", { 2000, 9000, 3000 }, 7000 },
		{ "a faster run becomes the usual one", { 1000, 9000 }, 8000 },
		{ "  unless it has failed", { -1000, 9000 }, 7000 },
		{ "runs that give up add up", { -5000, -5000, 3000 }, 7000 },
		{ "  unless one passes between them", { -5000, 3000, -5000 }, 4000 },
		{ "failures without a wait do not", { -2500, -2500, -2500 }, 500 },
	};

	for (size_t i = 0; i < ARRAY_SIZE(waits); i++) {
		struct check_times times = { .usual = 2000 * 1000ULL };

		for (const int64_t *ms = waits[i].runs_ms; *ms; ms++)
			rehearsal_count_run(&times, (uint64_t)llabs(*ms) * 1000, *ms > 0);
		is_int((int64_t)times.longest / 1000, waits[i].longest_ms, waits[i].name);
	}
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
		struct deploy record = { .phase = deploys[i].phase,
					 .failure = &error,
					 .starts = &start,
					 .n_starts = 1 };

		is_int(rehearsal_blames_code(&record), deploys[i].is_blamed, deploys[i].name);
		record.oom_killed = true;
		ok(!rehearsal_blames_code(&record), "  and the kernel has killed a process");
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
	_cleanup_(rehearsal_freep) struct rehearsal *report = parsed(
		&rehearsal_schema,
		"{'rehearsal':'breaks-old-code','source':'shop','standbys':'m2','data_at':"
		"'1970-01-01T00:00:00.000Z','baseline':{'state':'works'},'new_code':{'state'"
		":'works','tests':['web']},'old_code':{'state':'fails','reason':'status 500'},"
		"'wait':{'service':'web','check':'test','took_ms':60000}}");
	_cleanup_(strv_freep) char **lines = NULL;
	_cleanup_free_ char *text = NULL;

	rehearsal_add_migrations(report, &(struct deploy){ .starts = starts, .n_starts = 3 },
				 (char *[]){ "seed", NULL });
	lines = rehearsal_lines(report, 240 * 1000000ULL);
	text = strv_join(lines, "\n");
	is(text,
	   "rehearsal of shop: the release breaks the old code\n"
	   "  data       a copy of the standbys on machine m2, 4 min old\n"
	   "  migration  500 ms in seed, 3.0 s in web\n"
	   "  wait       at most 8.5 s meanwhile, in the test of web\n"
	   "  new code   passes the test of web\n"
	   "  old code   fails on the new schema: status 500",
	   "the report, whose wait is cut to the time of the new code");
}

static const char *step_of(const struct manifest *manifest, const char *service)
{
	const struct setting *variable =
		settings_get(&manifest_service(manifest, service)->env, "PLOYZ_REHEARSAL");

	return variable ? variable->text : "unset";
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
		"'peer':{'image':'a','replicas':3,'env':{'PLOYZ_REHEARSAL':''}},"
		"'seed':{'image':'a','once':true},'web':{'image':"
		"'a','replicas':3,'pre_deploy':{'command':['migrate']},'ports':{'p':{'port':80}},"
		"'routes':[{'http':{'port':'p'}}]}}}");

	rehearsal_follow_plan(changed, manifest, &(struct plan){ 0 });
	is(step_of(changed, "web"), "release", "a changed migration is run");
	rehearsal_reduce(manifest);
	is(step_of(manifest, "db"), "baseline", "the first deploy has the variable");
	is(step_of(manifest, "peer"), "baseline", "  whatever the project has set");
	rehearsal_follow_plan(manifest, manifest, &(struct plan){ 0 });
	is(step_of(manifest, "web"), "baseline", "an unchanged migration is not run");
	rehearsal_drop_migrations(manifest, (char *[]){ "seed", NULL });
	is_int(manifest_service(manifest, "web")->replicas, 1, "a site has one replica");
	is_int(manifest_service(manifest, "peer")->replicas, 3, "others may need a majority");
	is_int(manifest->volumes->snapshot, SNAPSHOT_NEVER, "no snapshot is taken");
	ok(!manifest_service(manifest, "web")->pre_deploy &&
		   !manifest_service(manifest, "seed")->replicas,
	   "the old code runs no migration");
	is(step_of(manifest, "peer"), "old-code", "every service starts again");
	is(step_of(manifest, "db"), "baseline", "  but the database");
	rehearsal_follow_plan(manifest, manifest, &(struct plan){ .slots = slots, .n_slots = 1 });
	is(step_of(manifest, "db"), "baseline", "what production keeps is kept");
	rehearsal_follow_plan(manifest, manifest, &(struct plan){ .slots = slots, .n_slots = 3 });
	is(step_of(manifest, "db"), "release", "what it starts is started");
}

static void test_graces(void)
{
	static const struct {
		const char *service;
		int64_t seconds;
	} graces[] = { { "worker", 0 }, { "db", 60 }, { "listener", 60 }, { "unsure", 10 } };
	_cleanup_(manifest_freep) struct manifest *manifest = parsed(
		&manifest_schema,
		"{'namespace':'shop','volumes':{'a':{},'b':{},'c':{}},'services':{"
		"'worker':{'image':'a','stop_grace':'1m','depends_on':['db']},"
		"'db':{'image':'a','stop_grace':'1m','mounts':[{'volume':'a','target':'/a'}]},"
		"'listener':{'image':'a','stop_grace':'1m','ports':{'p':{'port':80}},"
		"'mounts':[{'volume':'b','target':'/a'}]},"
		"'unsure':{'image':'a','stop_grace':'1m','mounts':[{'volume':'c','target':'/"
		"a'}]}}}");

	rehearsal_reduce(manifest);
	for (size_t i = 0; i < ARRAY_SIZE(graces); i++)
		is_int((int64_t)manifest_service(manifest, graces[i].service)->stop_grace / 1000000,
		       graces[i].seconds, graces[i].service);
}

static void test_old_tests(void)
{
	struct service services[] = { {}, { .rehearsal_test = &(struct rehearsal_test){} } };
	const struct manifest untested = { .services = services, .n_services = 1 };
	const struct manifest tested = { .services = services, .n_services = 2 }, new = tested;

	ok(rehearsal_old_tests(&tested, &new) == &tested, "the old code gets its own test");
	ok(rehearsal_old_tests(&untested, &new) == &new, "  and without one, that of the release");
}

int main(void)
{
	test_results();
	test_times();
	test_late_migrations();
	test_killed_migration();
	test_waits();
	test_blame();
	test_report();
	test_manifests();
	test_graces();
	test_old_tests();
	return tap_done();
}
