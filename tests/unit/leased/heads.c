/* Tests the entries that a rollout appends to its namespace's log, and the order in which it starts
 * services. */
#include "leased/rollout/rollout.h"

#include "lib/store/timetable.h"
#include "tests/tap.h"

/* Two services of a namespace, enough for heads and order. */
static struct manifest *manifest_of(const char *text)
{
	_cleanup_(strv_freep) char **errors = NULL;
	struct manifest *manifest = NULL;

	if (manifest_parse("test.json", text, strlen(text), &manifest, &errors) < 0)
		printf("Bail out! %s\n", errors ? errors[0] : "manifest");
	return manifest;
}

/* Revision 5 is committed, and has had project git:1 since revision 3. */
static void projects(const struct rollout *template, const struct head *committed)
{
	static const struct {
		const char *name, *verb;
		char *project;
		int64_t to;
		const char *expected;
	} rows[] = {
		{ "a commit without a project keeps it", "deploy", nullptr, 0, "git:1 3" },
		{ "so does the same project", "deploy", "git:1", 0, "git:1 3" },
		{ "another one replaces it", "deploy", "git:2", 0, "git:2 6" },
		{ "a rollback keeps it", "rollback", nullptr, 0, "git:1 3" },
		{ "up to its first revision", "rollback", nullptr, 3, "git:1 3" },
		{ "but not beyond that", "rollback", nullptr, 2, "- 0" },
	};
	struct deploy_request request = *template->request;
	struct rollout rollout = *template;
	struct head base = *committed;

	is(committed->project, "git:1", "a commit records its Compose project");
	base.revision = 5;
	base.project_since = 3;
	rollout.base = &base;
	rollout.request = &request;
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(head_freep) struct head *next = nullptr;
		_cleanup_free_ char *got = nullptr;

		request.verb = (char *)rows[i].verb;
		request.project = rows[i].project;
		request.to = rows[i].to;
		next = head_next(&rollout, "t", "n");
		got = xasprintf("%s %lld", next->project ?: "-", (long long)next->project_since);
		is(got, rows[i].expected, rows[i].name);
	}
}

static void test_heads(void)
{
	struct manifest *manifest = manifest_of("{\"namespace\":\"shop\",\"services\":{\"web\":{"
						"\"image\":\"w:1\",\"replicas\":2}},"
						"\"reachable_from\":[\"blog\"]}");
	struct deploy_request request = {
		.deploy = (char *)"d1",
		.manifest = manifest,
		.verb = (char *)"deploy",
		.operator_ = (char *)"alice",
		.from = (char *)"desk",
		.plan_seq = -1,
	};
	struct plan plan = { 0 };
	struct rollout rollout = {
		.request = &request,
		.ns = manifest->ns,
		.self = "m1",
		.manifest = manifest,
		.generation = 3,
		.release = 12,
		.lease = { .epoch = 7 },
		.plan = &plan,
	};
	struct head *opened = head_opened(&rollout, NULL, 0, "t1", "n1");
	struct plan_slot slots[2] = {
		{ .service = (char *)"web",
		  .slot = 0,
		  .action = SLOT_START,
		  .machine = (char *)"m1" },
		{ .service = (char *)"web",
		  .slot = 1,
		  .action = SLOT_START,
		  .machine = (char *)"m2" },
	};
	struct candidate candidates[2], *list[2];
	struct head *committed, *reopened, *closed;

	ok(opened->revision == 0 && opened->open && streq(opened->open->deploy, "d1") &&
		   opened->open->epoch == 7 && opened->open->generation == 3 &&
		   streq(opened->writer, "d1") && head_committed(opened, 5) == 0,
	   "opening the first deploy commits nothing");
	for (size_t i = 0; i < 2; i++) {
		candidates[i] = (struct candidate){
			.rollout = &rollout,
			.slot = &slots[i],
			.service = &manifest->services[0],
			.action = SLOT_START,
			.instance = (char *)(i ? "i1" : "i0"),
			.address = (char *)"10.101.1.2",
			.digest = (char *)"sha256:1",
			.hash = (char *)"h",
		};
		list[i] = &candidates[i];
	}
	rollout.candidates = list;
	rollout.n_candidates = 2;
	rollout.request->note_hashes = "0a1b2c";
	rollout.request->project = "git:1";
	committed = head_next(&rollout, "t2", "n2");
	rollout.request->project = nullptr;
	rollout.request->note_hashes = NULL;
	ok(committed->revision == 1 && !committed->open && committed->n_services == 1 &&
		   committed->services[0].n_slots == 2 &&
		   streq(committed->services[0].slots[1].machine, "m2") &&
		   streq(committed->services[0].digest, "sha256:1"),
	   "the commit names service, digest, slots and their machines");
	ok(strv_contains(committed->services[0].reachable_from.namespaces, "blog"),
	   "a service without reachable_from has the manifest's");
	is_int((long long)head_committed(committed, 9), 9, "a committing entry refers to itself");
	is_int(committed->release, 12, "it refers to its release");
	rollout.base = committed;
	reopened = head_opened(&rollout, committed, 9, "t3", "n3");
	ok(reopened->revision == 1 && head_committed(reopened, 10) == 9 &&
		   reopened->n_services == 1,
	   "opening again keeps the state and where it was committed");
	closed = head_closed(reopened, "failed", "t4", "n4");
	ok(!closed->open && streq(closed->outcome, "failed") && head_committed(closed, 11) == 9 &&
		   streq(closed->services[0].slots[0].instance, "i0"),
	   "closing keeps them too and says what became of it");
	candidates[0].action = SLOT_KEEP;
	candidates[0].address = candidates[0].hash = NULL;
	candidates[1].action = SLOT_REMOVE;
	head_free(opened);
	opened = head_next(&rollout, "t5", "n5");
	is(opened->note_hashes, "0a1b2c", "a commit without a Compose file keeps the notes");
	projects(&rollout, committed);
	ok(opened->services[0].n_slots == 1 &&
		   streq(opened->services[0].slots[0].address, "10.101.1.2") &&
		   streq(opened->services[0].slots[0].hash, "h"),
	   "a kept slot keeps its address and hash, a removed one is not named");
	head_free(opened);
	/* The store was reverted and accepted: its facts have lower sequences now. */
	committed->generation = 2;
	committed->facts = 99;
	head_free(reopened);
	reopened = head_opened(&rollout, committed, 9, "t6", "n6");
	ok(head_may_serve(reopened, &(struct watermark){ 3, 10, 45 }),
	   "an entry of another generation does not wait for the facts of the old one");
	ok(!head_may_serve(committed, &(struct watermark){ 1, 10, 200 }),
	   "a commit waits for a reader whose facts are of an older generation");
	rollout.head = reopened;
	is_int(rollout_watermark(&rollout).facts, 0, "nor is a gateway asked for them");
	candidates[0].facts = 46;
	opened = head_next(&rollout, "t7", "n7");
	is_int(opened->facts, 46, "the next commit waits for its own");
	head_free(opened);
	committed->generation = 3;
	head_free(reopened);
	rollout.head = reopened = head_opened(&rollout, committed, 9, "t8", "n8");
	opened = head_next(&rollout, "t9", "n9");
	ok(reopened->facts == 99 && opened->facts == 99, "in the same generation they are kept");
	head_free(opened);
	head_free(committed);
	head_free(reopened);
	head_free(closed);
	manifest_free(manifest);
}

static void test_order(void)
{
	struct manifest *manifest = manifest_of(
		"{\"namespace\":\"shop\",\"services\":{"
		"\"db\":{\"image\":\"d:1\",\"resources\":{\"memory\":\"64M\",\"cpus\":0.5}},"
		"\"web\":{\"image\":\"w:1\",\"depends_on\":[\"db\"]}}}");
	struct deploy_request request = { .deploy = (char *)"d1", .manifest = manifest };
	struct plan_slot slots[3] = {
		{ .service = (char *)"db", .slot = 0, .machine = (char *)"m1" },
		{ .service = (char *)"db", .slot = 1, .machine = (char *)"m2" },
		{ .service = (char *)"web", .slot = 0, .machine = (char *)"m1" },
	};
	struct candidate c[3] = { { 0 } }, *list[3] = { &c[0], &c[1], &c[2] };
	struct rollout rollout = {
		.request = &request, .ns = "shop", .candidates = list, .n_candidates = 3
	};
	struct reservation *reserve;

	for (size_t i = 0; i < 3; i++) {
		c[i].slot = &slots[i];
		c[i].action = SLOT_START;
		c[i].service = manifest_service(manifest, slots[i].service);
	}
	ok(ordering_may_start(&rollout, &c[0]) && !ordering_may_start(&rollout, &c[2]),
	   "a service waits for what it depends on");
	c[0].state = CANDIDATE_READY;
	ok(!ordering_may_start(&rollout, &c[2]), "for every replica of it");
	c[1].state = CANDIDATE_READY;
	ok(ordering_may_start(&rollout, &c[2]), "and starts when all are ready");
	reserve = participants_reserve(&rollout, "m1");
	ok(reserve->memory == 64 * 1024 * 1024 && reserve->cpus > 0.4 && reserve->cpus < 0.6,
	   "a machine's reservation holds what starts there");
	reservation_free(reserve);
	manifest_free(manifest);
}

#define JOB                                                                    \
	"{\"namespace\":\"shop\",\"services\":{\"report\":{\"image\":\"w:1\"," \
	"\"schedule\":{\"every\":\"1h\"}}}}"

static void test_held_jobs(void)
{
	/* Each commit follows the one before it; a NULL verb removes the namespace. */
	static const struct {
		const char *name, *verb;
		bool paused;
	} rows[] = {
		{ "the jobs of a restored namespace begin paused", VERB_RECOVER, true },
		{ "a deploy does not resume them", "deploy", true },
		{ "a new namespace of that name runs its jobs", NULL, false },
		{ "a restore in a running namespace does not pause them", VERB_RECOVER, false },
	};
	_cleanup_(manifest_freep) struct manifest *manifest = manifest_of(JOB);
	_cleanup_(head_freep) struct head *head = NULL;

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(timetable_clear) struct timetable timetable = { 0 };
		_cleanup_(head_freep) struct head *base = steal(head);
		struct deploy_request request = { .deploy = (char *)"d1",
						  .manifest = manifest,
						  .verb = (char *)(rows[i].verb ?: "deploy") };
		struct plan plan = { 0 };
		struct rollout rollout = { .request = &request,
					   .ns = manifest->ns,
					   .manifest = manifest,
					   .plan = &plan,
					   .base = base };

		while (!rows[i].verb && base->n_services)
			codec_clear(&head_service_schema, &base->services[--base->n_services]);
		head = head_next(&rollout, "t", "n");
		timetable_take_head(&timetable, "shop", head);
		is_int(timetable_is_paused(map_get(&timetable.rows, "shop/report")), rows[i].paused,
		       rows[i].name);
	}
}

/* The restore has opened the namespace at sequence 10. */
static void test_resumed_job(uint64_t resumed, bool paused, const char *name)
{
	_cleanup_(manifest_freep) struct manifest *manifest = manifest_of(JOB);
	_cleanup_(timetable_clear) struct timetable timetable = { 0 };
	struct deploy_request request = { .deploy = (char *)"d1",
					  .manifest = manifest,
					  .verb = (char *)VERB_RECOVER };
	struct rollout rollout = { .request = &request,
				   .ns = manifest->ns,
				   .manifest = manifest,
				   .plan = &(struct plan){ 0 },
				   .opened = 10 };
	_cleanup_(head_freep) struct head *restored = head_next(&rollout, "t", "n"), *next = NULL;
	struct timetable_row *row = NULL;

	request.verb = (char *)"deploy";
	rollout.base = restored;
	rollout.opened = 20;
	next = head_next(&rollout, "t", "n");
	timetable_take_head(&timetable, "shop", next);
	row = map_get(&timetable.rows, "shop/report");
	row->stored = codec_new(&schedule_record_schema);
	row->stored_sequence = resumed;
	is_int(timetable_is_paused(row), paused, name);
}

static void test_builds(void)
{
	_cleanup_(manifest_freep) struct manifest *manifest = manifest_of(JOB);
	struct deploy_request request = { .deploy = (char *)"d1",
					  .manifest = manifest,
					  .verb = (char *)VERB_RECOVER,
					  .builds = (char *[]){ (char *)"saved", NULL } };
	struct plan plan = { .builds = NULL };
	struct rollout rollout = {
		.request = &request, .ns = manifest->ns, .manifest = manifest, .plan = &plan
	};
	_cleanup_(head_freep) struct head *restored = head_next(&rollout, "t", "n"), *next = NULL;
	_cleanup_free_ char *text = NULL;

	request.builds = NULL;
	plan.builds = (char *[]){ (char *)"taken", NULL };
	rollout.base = restored;
	next = head_next(&rollout, "t", "n");
	text = strv_join(next->builds, " ");
	is(text, "saved taken",
	   "a head keeps the builds of a backup, and adds those of a takeover");
}

int main(void)
{
	test_builds();
	test_heads();
	test_held_jobs();
	test_resumed_job(9, true, "a resumption from before the restore does not count");
	test_resumed_job(11, false, "a later one does, also after the next deploy");
	test_order();
	return tap_done();
}
