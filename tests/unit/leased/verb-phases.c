/* Runs typical cases of each verb in a simulated cluster, and checks that docs/internals.md lists
 * the phases that they run. UPDATE=1 rewrites that table. */
#include "leased/phases/phases.h"
#include "lib/base/file.h"
#include "lib/model/namespace/operations.h"

#include "tests/lib/operations/cluster.h"
#include "tests/lib/parsed.h"

#define PAGE "docs/internals.md"
#define PAGE_BYTES_MAX 1000000
#define GENERATED_START "Every case runs " /* the generated text ends before the next heading */
#define STEPS_MAX 4

/* --- the cases; ' stands for " */

/* clang-format off */
#define ROUTED(host) "'ports':{'http':{'port':80}},'routes':[{'http':{'port':'http','hosts':['" host "']}}]"
#define WEB_AT(host, version, more) "'web':{'image':'web:" version "'," ROUTED(host) \
	",'env':{'KEY':{'secret':'key'}},'pre_deploy':{'command':['/migrate']}" more "}"
#define WEB(version, more) WEB_AT("shop.test", version, more)
#define DB(version, more) "'db':{'image':'db:" version "','ports':{'sql':{'port':5432}}," \
	"'mounts':[{'volume':'data','target':'/data'}]" more "}"
#define DATA(keys) ",'volumes':{'data':{" keys "}}"
#define MANIFEST(ns, services, volumes) "'manifest':{'namespace':'" ns "','services':{" services "}" volumes "}"
#define SHOP(web, db) MANIFEST("shop", DB(db, "") "," WEB(web, ""), DATA(""))
#define SNAPSHOTS(version) MANIFEST("shop", DB(version, "") "," WEB(version, ""), DATA("'snapshot':'before-deploy'"))
#define SCALED(replicas) MANIFEST("shop", DB("1", "") "," WEB("1", ",'replicas':" replicas), DATA(""))
#define PROXIED(version) MANIFEST("shop", "'app':{'image':'app:" version "','update':'stop-first'," \
	"'ports':{'http':{'port':80}}},'proxy':{'image':'proxy:1'," ROUTED("shop.test") \
	",'depends_on':['app'],'follow_addresses':['app']}", "")
#define WORKER(version) MANIFEST("shop", DB("1", "") ",'worker':{'image':'worker:" version "','stop_grace':'1h'," \
	"'mounts':[{'volume':'data','target':'/data'}]}", DATA("'mode':'colocated'"))
#define NS "'namespace':'shop',"
#define RELOCATION(keys) NS "'relocation':{" keys "}"
#define CHANGE(keys) NS "'change':{'volumes':['data']" keys "}"
#define CAPTURE(keys) NS "'capture':{'volumes':['data']," keys "}"
/* The copy that the second step has made has generation 3. */
#define FILL(machine, snapshot) "'fills':[{'volume':'data','machine':'" machine "','from':'" machine \
	"','generation':3,'snapshot':'" snapshot "'}]"
#define BRANCH(version) MANIFEST("test", DB("1", "") "," WEB_AT("test.test", version, ""), DATA(""))
#define LINEAGE "'lineage':{'source':'shop','revision':1,'volumes':[{'volume':'data','machine':'m1'," \
	"'from':'m1','generation':1}]}"
#define COMPOSE "'takeover':{'machine':'m1','sources':{'data':'shop_data'},'containers':[{'id':'c1'," \
	"'name':'shop-db-1','service':'db','image':'db:1','digest':'id-db:1','running':true}]}"

/* The planner puts the volume on m1. */
#define FIRST { "deploy", SHOP("1", "1"), NOTHING }
#define STANDBY { "snapshot", CAPTURE("'kind':'standby','name':'standby','machine':'m2'"), NOTHING }
#define SNAPSHOT { "snapshot", CAPTURE("'kind':'manual','name':'night'"), NOTHING }
#define REMOVE { "remove", MANIFEST("shop", "", "") ",'yes':true", NOTHING }

enum incident {
	NOTHING,
	LEASED_EXITS,	  /* before the commit of this step */
	INSTANCE_RETIRES, /* this step leaves a replaced instance that is still stopping */
	M1_IS_LOST,	  /* before this step */
};
struct step {
	const char *verb;
	const char *members; /* of the request, in JSON */
	enum incident incident;
};
/* The last step is the one that the page shows. */
static const struct example {
	const char *text;
	struct step steps[STEPS_MAX];
} examples[] = {
	{ "a new image for `web`", { FIRST, { "deploy", SHOP("2", "1"), NOTHING } } },
	{ "the first one, with the driver btrfs",
	  { { "deploy", MANIFEST("shop", DB("1", "") "," WEB("1", ""), DATA("'driver':'btrfs'")), NOTHING } } },
	{ "the first one, with a volume that two services share", { { "deploy", WORKER("1"), NOTHING } } },
	{ "new images, with `snapshot: before-deploy`",
	  { { "deploy", SNAPSHOTS("1"), NOTHING }, { "deploy", SNAPSHOTS("2"), NOTHING } } },
	{ "a service that stops first, behind a proxy with `follow_addresses`",
	  { { "deploy", PROXIED("1"), NOTHING }, { "deploy", PROXIED("2"), NOTHING } } },
	{ "a new image for `web`", { FIRST, { "promote", SHOP("2", "1"), NOTHING } } },
	{ "a second replica of `web`", { FIRST, { "scale", SCALED("2"), NOTHING } } },
	{ "one replica less", { { "deploy", SCALED("2"), NOTHING }, { "scale-scheduled", SCALED("1"), NOTHING } } },
	{ "both services", { FIRST, REMOVE } },
	{ "a Compose project with a volume", { { "takeover", SHOP("1", "1") "," COMPOSE, NOTHING } } },
	{ "to the previous image of `web`",
	  { FIRST, { "deploy", SHOP("2", "1"), NOTHING }, { "rollback", NS "'to':1", NOTHING } } },
	{ "from a snapshot", { FIRST, SNAPSHOT, { "restore", NS FILL("m1", "night"), NOTHING } } },
	{ "after leased has exited before a commit",
	  { FIRST, { "deploy", SHOP("2", "1"), LEASED_EXITS }, { "sweep", NS "'yes':false", NOTHING } } },
	{ "`db` with its volume", { FIRST, { "migrate", RELOCATION("'service':'db','to':'m3'"), NOTHING } } },
	{ "the machine of the volume, on which a replaced worker is still stopping",
	  { { "deploy", WORKER("1"), NOTHING }, { "deploy", WORKER("2"), INSTANCE_RETIRES },
	    { "drain", RELOCATION("'from':['m1'],'volumes':true"), NOTHING } } },
	{ "three replicas of `web`, after a drain",
	  { { "deploy", SCALED("3"), NOTHING }, { "drain", RELOCATION("'from':['m2']"), NOTHING },
	    { "rebalance", RELOCATION("'spread':true"), NOTHING } } },
	{ "a replica of `web` on a lost machine",
	  { { "deploy", MANIFEST("shop", WEB("1", ",'replicas':2"), ""), NOTHING },
	    { "heal", RELOCATION("'from':['m1'],'heal':true"), M1_IS_LOST } } },
	{ "both services", { FIRST, { "restart", RELOCATION("'restart':['db','web']"), NOTHING } } },
	{ "a volume that no service mounts", { FIRST, REMOVE, { "volume-rm", CHANGE(""), NOTHING } } },
	{ "a volume of the engine", { { "volume-adopt", CHANGE(",'machine':'m1','source':'old'"), NOTHING } } },
	{ "an archive as a new volume", { { "volume-import", CHANGE(",'machine':'m1'"), NOTHING } } },
	{ "on the machine of the volume", { FIRST, SNAPSHOT } },
	{ "a standby", { FIRST, STANDBY } },
	{ "with a copy of the volume", { FIRST, { "branch", BRANCH("1") "," LINEAGE, NOTHING } } },
	{ "over the running namespace, from an imported snapshot",
	  { FIRST,
	    { "volume-import", CHANGE(",'machine':'m1','snapshot':{'kind':'manual','name':'offsite-1'}"), NOTHING },
	    { "offsite-restore", SHOP("1", "1") "," FILL("m1", "offsite-1"), NOTHING } } },
	{ "to a standby",
	  { FIRST, STANDBY,
	    { "failover", SHOP("1", "1") "," FILL("m2", "standby") ",'failover':{'machines':['m1']}", M1_IS_LOST } } },
};
/* clang-format on */

/* --- running them */

struct traced {
	const char *verb;
	bool success[PHASE_COUNT], failure[PHASE_COUNT]; /* the phases that have run */
};

static void store_secret(struct cluster *cluster, const char *ns)
{
	_cleanup_free_ char *subject = subject_make(SUBJECT_SECRET, ns, "key");
	_cleanup_(secret_freep) struct secret *secret = parsed(
		&secret_schema,
		"{'namespace':'%s','name':'key','last':1,'versions':[{'version':1,'sealed':'x',"
		"'recipients':[{'to':'m1','public_key':'p','key':'k'},"
		"{'to':'m2','public_key':'p','key':'k'},{'to':'m3','public_key':'p','key':'k'}]}]}",
		ns);
	_cleanup_free_ char *text = codec_print(&secret_schema, secret);

	cluster_append(cluster, STREAM_SECRETS, subject, text);
}

static struct cluster_result run_step(struct cluster *cluster, const struct step *step, bool fails)
{
	_cleanup_(deploy_request_freep) struct deploy_request *request =
		parsed(&deploy_request_schema, "{'deploy':'d%lld','verb':'%s',%s}",
		       (long long)cluster->epoch + 1, step->verb, step->members);

	cluster->exits = step->incident == LEASED_EXITS;
	cluster->retires = step->incident == INSTANCE_RETIRES;
	cluster->machines[0].lost |= step->incident == M1_IS_LOST;
	cluster->refuses_commit = fails;
	cluster->refuses_snapshot = fails && request->capture;
	return cluster_run(cluster, request);
}

/* The clean-up on a lost machine stays pending. */
static bool has_succeeded(const struct step *step, const struct deploy *record)
{
	return record->phase == DEPLOY_DONE || step->incident == LEASED_EXITS ||
	       (step->incident == M1_IS_LOST && record->phase == DEPLOY_CLEANUP_PENDING);
}

static size_t count_steps(const struct example *example)
{
	size_t count = 0;

	while (count < STEPS_MAX && example->steps[count].verb)
		count++;
	return count;
}

/* Sets `ran` to the phases of the last step. Returns why a step has not ended as intended, or NULL;
 * the caller frees that. */
static char *run_example(const struct example *example, bool fails, bool ran[PHASE_COUNT])
{
	_cleanup_(cluster_clear) struct cluster cluster;
	const size_t count = count_steps(example);

	cluster_init(&cluster);
	store_secret(&cluster, "shop");
	store_secret(&cluster, "test");
	for (size_t i = 0; i < count; i++) {
		const struct step *step = &example->steps[i];
		const bool refused = fails && i == count - 1;
		const struct cluster_result result = run_step(&cluster, step, refused);
		_cleanup_(deploy_freep) struct deploy *record = result.record;
		const bool may_fail = result.ran[PHASE_COMMIT] || result.ran[PHASE_KEEP];

		if (refused && may_fail ? record->phase != DEPLOY_FAILED
					: !has_succeeded(step, record))
			return xasprintf("step %zu is %s: %s", i + 1,
					 deploy_phase_names[record->phase],
					 record->failure ? record->failure->message : "no failure");
		if (!result.ran[PHASE_OPEN])
			return xasprintf("step %zu has nothing to do", i + 1);
		memcpy(ran, result.ran, sizeof(result.ran));
		if (refused && !may_fail)
			memset(ran, 0, sizeof(result.ran));
	}
	return NULL;
}

static void observe(const struct example *example, struct traced *ret)
{
	_cleanup_free_ char *problem = run_example(example, false, ret->success)
					       ?: run_example(example, true, ret->failure);

	ret->verb = example->steps[count_steps(example) - 1].verb;
	if (!ok(!problem, "%s: %s", ret->verb, example->text))
		tap_show("problem", problem);
}

/* --- the page */

/* Adds the names of the phases from `first` on that are in `shown` and not in `hidden`. */
static void add_phases(struct strbuf *text, enum phase first, const bool *shown, const bool *hidden)
{
	_cleanup_(strv_freep) char **names = NULL;
	_cleanup_free_ char *list = NULL;

	for (enum phase phase = first; phase < PHASE_COUNT; phase++)
		if (shown[phase] && !(hidden && hidden[phase]))
			strv_push(&names, xstrdup(phases[phase].name));
	list = strv_join(names, ", ");
	strbuf_puts(text, list);
}

/* Returns false if the verb has no case. */
static bool add_rows(struct strbuf *text, const char *verb, const struct traced *seen,
		     const bool *common)
{
	const size_t before = text->size;

	for (size_t i = 0; i < ARRAY_SIZE(examples); i++) {
		if (!streq(seen[i].verb, verb))
			continue;
		strbuf_printf(text, "| %s | %s | ", verb, examples[i].text);
		add_phases(text, PHASE_LEASE, seen[i].success, common);
		strbuf_puts(text, " | ");
		add_phases(text, PHASE_ABORT, seen[i].failure, common);
		strbuf_puts(text, " |\n");
	}
	return text->size > before;
}

static char *generate(const struct traced *seen)
{
	struct strbuf text = STRBUF_INIT;
	bool common[PHASE_COUNT];

	for (enum phase phase = 0; phase < PHASE_COUNT; phase++) {
		common[phase] = true;
		for (size_t i = 0; i < ARRAY_SIZE(examples); i++)
			common[phase] &= seen[i].success[phase];
	}
	strbuf_puts(&text, GENERATED_START);
	add_phases(&text, PHASE_LEASE, common, NULL);
	strbuf_puts(&text, ", which the table omits.\n\n"
			   "| verb | case | phases | after a failure |\n|---|---|---|---|\n");
	for (size_t i = 0; i < OPERATION_COUNT; i++)
		if (!add_rows(&text, operations[i].verb, seen, common))
			ok(false, "the verb %s has a case", operations[i].verb);
	return strbuf_steal(&text);
}

static void check_page(const char *generated)
{
	_cleanup_free_ char *page = NULL, *written = NULL, *updated = NULL;
	const char *start = file_read(PAGE, PAGE_BYTES_MAX, &page, NULL) == 0
				    ? strstr(page, GENERATED_START)
				    : NULL;
	const char *end = start ? strstr(start, "\n#") : NULL;
	const char *update = getenv("UPDATE");

	ok(end, PAGE " has the table");
	if (!end)
		return;
	written = xstrndup(start, (size_t)(end - start));
	updated = xasprintf("%.*s%s%s", (int)(start - page), page, generated, end);
	if (update && *update && !tap_failed)
		is_int(file_replace(PAGE, updated, strlen(updated), 0644), 0, "it is rewritten");
	else if (!is(written, generated, "it is current"))
		tap_show("next step", "run UPDATE=1 build/tests/unit/leased/verb-phases");
}

static void check_phases(const struct traced *seen)
{
	_cleanup_(strv_freep) char **unused = NULL;
	_cleanup_free_ char *list = NULL;

	for (enum phase phase = 0; phase < PHASE_COUNT; phase++) {
		bool shown = false;

		for (size_t i = 0; i < ARRAY_SIZE(examples); i++)
			shown |= seen[i].success[phase] ||
				 (phase >= PHASE_ABORT && seen[i].failure[phase]);
		if (!shown)
			strv_push(&unused, xstrdup(phases[phase].name));
	}
	list = strv_join(unused, " ");
	is(list, "", "every phase runs in some case");
}

int main(void)
{
	struct traced seen[ARRAY_SIZE(examples)] = { 0 };
	_cleanup_free_ char *generated = NULL;

	for (size_t i = 0; i < ARRAY_SIZE(examples); i++)
		observe(&examples[i], &seen[i]);
	check_phases(seen);
	generated = generate(seen);
	check_page(generated);
	return tap_done();
}
