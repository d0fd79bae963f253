/* Runs copies in a simulated cluster, and checks the rounds of phase-copy.c, the freezes that
 * freezes.c refuses, and the pauses that the head records. */
#include "tests/lib/operations/cluster.h"
#include "tests/lib/parsed.h"
#include "tests/lib/words.h"

#define MANIFEST(ns)                                                                     \
	"'manifest':{'namespace':'" ns "','services':{'db':{'image':'db:1','mounts':[{'" \
	"volume':'data','target':'/data'}]}},'volumes':{'data':{KEYS}}}"
#define CAPTURE(keys) "'namespace':'shop','capture':{'volumes':['data']," keys "}"
#define STANDBY "'kind':'standby','name':'standby','machine':'m2'"
#define EXPORT "'kind':'export','name':'export-1'"

/* The planner puts the volume on m1. The first copy of it has generation 3. */
static const struct {
	const char *name, *verb, *members;
} requests[] = {
	{ "deploy", "deploy", MANIFEST("shop") },
	{ "standby", "snapshot", CAPTURE(STANDBY) },
	{ "limited", "snapshot", CAPTURE(STANDBY ",'rate':1000") },
	{ "snapshot", "snapshot", CAPTURE("'kind':'manual','name':'night'") },
	{ "export", "snapshot", CAPTURE(EXPORT) },
	{ "backup", "snapshot", CAPTURE(EXPORT ",'backup':true") },
	{ "backup-of-standby", "snapshot",
	  CAPTURE(EXPORT ",'backup':true,'sites':{'data':'m2'},'standbys':['data']") },
	{ "branch", "branch",
	  MANIFEST("test") ",'lineage':{'source':'shop','revision':1,'volumes':[{'volume':'data',"
			   "'machine':'m1','from':'m1','generation':1}]}" },
	{ "migrate", "migrate", "'namespace':'shop','relocation':{'service':'db','to':'m3'}" },
	{ "failover", "failover",
	  MANIFEST("shop") ",'failover':{'machines':['m1']},'fills':[{'volume':'data','machine':"
			   "'m3','from':'m2','generation':3,'snapshot':'standby'}]" },
};

/* `key` is the volume's `max_pause`, and `option` that of the request. */
static struct deploy_request *request_of(const struct cluster *cluster, const struct words *step)
{
	_cleanup_(strbuf_clear) struct strbuf members = STRBUF_INIT;
	const char *text = NULL, *keys = NULL;
	size_t i = 0;

	while (!streq(requests[i].name, step->text))
		i++;
	text = requests[i].members;
	keys = strstr(text, "KEYS");
	strbuf_printf(&members, "%.*s", (int)(keys ? (size_t)(keys - text) : strlen(text)), text);
	if (word(step, "key"))
		strbuf_printf(&members, "'max_pause':'%s'", word(step, "key"));
	strbuf_puts(&members, keys ? keys + strlen("KEYS") : "");
	if (word(step, "option"))
		strbuf_printf(&members, ",'max_pause':'%s'", word(step, "option"));
	return parsed(&deploy_request_schema, "{'deploy':'d%lld','verb':'%s',%s}",
		      (long long)cluster->epoch + 1, requests[i].verb, members.text);
}

/* `ms` has the durations of the passes, including the final one. */
static struct deploy *run_step(struct cluster *cluster, const char *text)
{
	_cleanup_(deploy_request_freep) struct deploy_request *request = NULL;
	_cleanup_(strv_freep) char **passes = NULL;
	struct words step;

	words_parse(&step, text);
	request = request_of(cluster, &step);
	passes = strv_split(word(&step, "ms") ?: "1", ",");
	cluster->passes = (struct cluster_passes){ .wait_ms = word_number(&step, "wait", 0),
						   .older = word(&step, "older") };
	for (size_t i = 0; passes[i]; i++)
		cluster->passes.took_ms[i] = strtoll(passes[i], NULL, 10);
	cluster->machines[0].lost = request->failover;
	return cluster_run(cluster, request).record;
}

static void put_pause(struct strbuf *result, const char *name, const struct volume_pause *pause)
{
	if (!pause)
		return;
	put_number(result, name, (int64_t)(pause->took / 1000000));
	put(result, pause->refused ? "refused" : NULL);
	put(result, pause->overran ? "overran" : NULL);
}

/* Runs the inputs after a deploy. Prints the end of the last one, its number of passes, the limit
 * of its freeze, and the recorded pauses; the times are in seconds. */
static void run(_unused_ const struct words *options, const char *const *input,
		struct strbuf *result)
{
	_cleanup_(cluster_clear) struct cluster cluster;
	_cleanup_(deploy_freep) struct deploy *record = NULL;
	const struct head_volume *volume = NULL;

	cluster_init(&cluster);
	if (!str_starts(input[0], "deploy"))
		record = run_step(&cluster, "deploy");
	for (size_t i = 0; i < ROW_INPUTS_MAX && input[i]; i++) {
		deploy_free(record);
		record = run_step(&cluster, input[i]);
	}
	put(result, record->phase == DEPLOY_FAILED ? record->failure->message
						   : deploy_phase_names[record->phase]);
	put_number(result, "passes=", (int64_t)cluster.passes.count);
	if (cluster.passes.limit_usec)
		put_number(result, "limit=", (int64_t)(cluster.passes.limit_usec / 1000000));
	volume = cluster_head(&cluster, "shop", NULL)->volumes;
	put_pause(result, "standby=", volume->standby_pause);
	put_pause(result, "backup=", volume->backup_pause);
}

#define REFUSED(needed, limit)                                                        \
	"cannot copy volume shop/data: its writers would be frozen for about " needed \
	", and the limit is " limit "; they were not frozen "
#define TOO_LONG REFUSED("39 s", "30 s") "passes=3"
#define LAPSED "the freeze has lapsed "
#define SLOW " ms=35200"

static const struct row rounds[] = {
	{ "a short pass is the only early one",
	  { "standby ms=400" },
	  "done passes=2 limit=30 standby=0" },
	{ "a longer one is repeated", { "standby ms=600" }, "done passes=3 limit=30 standby=0" },
	{ "until one is not a quarter shorter",
	  { "standby ms=9000,6000,4600,4000" },
	  "done passes=4 limit=30 standby=4" },
	{ "a first pass as short as the last pause is not repeated",
	  { "standby ms=8000", "standby ms=10000,8000" },
	  "done passes=2 limit=30 standby=8" },
	{ "a clearly longer one is",
	  { "standby ms=8000", "standby ms=11000,9000" },
	  "done passes=3 limit=30 standby=9" },
	{ "only the first is compared with that pause",
	  { "standby ms=8000", "standby ms=20000,9000" },
	  "done passes=4 limit=30 standby=9" },
	{ "and only for a standby",
	  { "standby ms=8000", "snapshot ms=8000" },
	  "done passes=3 limit=30 standby=8" },
	{ "one pass is no reason for a refusal",
	  { "standby ms=26000", "standby ms=28000,26000" },
	  "done passes=3 limit=30 standby=26" },
	{ "nor are two", { "standby ms=35200,35200,400" }, "done passes=4 limit=30 standby=0" },
	{ "a refusal is no pause to compare with",
	  { "standby" SLOW, "standby ms=8000" },
	  "done passes=3 limit=30 standby=8" },
};

static const struct row freezes[] = {
	{ "a standby is refused without a freeze",
	  { "standby" SLOW },
	  TOO_LONG " standby=39 refused" },
	{ "so is a snapshot", { "snapshot" SLOW }, TOO_LONG },
	{ "a branch", { "branch" SLOW }, TOO_LONG },
	{ "an export", { "export" SLOW }, TOO_LONG },
	{ "a backup", { "backup" SLOW }, TOO_LONG " backup=39 refused" },
	{ "and one that refreshes the standby",
	  { "backup-of-standby" SLOW },
	  TOO_LONG " backup=39 refused" },
	{ "an estimate may reach the limit", { "snapshot ms=27000" }, "done passes=3 limit=30" },
	{ "but not exceed it", { "snapshot ms=27001" }, REFUSED("30 s", "30 s") "passes=3" },
	{ "only the last pass counts", { "snapshot ms=60000,100" }, "done passes=3 limit=30" },
	{ "a move freezes nothing", { "migrate" SLOW }, "done passes=3" },
	{ "a failover is never refused",
	  { "standby", "failover" SLOW },
	  "cleanup_pending passes=1 standby=0" },

	{ "the volume permits a longer pause",
	  { "deploy key=1m", "standby" SLOW },
	  "done passes=3 limit=60 standby=35" },
	{ "also for its branch", { "deploy key=1m", "branch" SLOW }, "done passes=3 limit=60" },
	{ "whose manifest may do so too", { "branch key=1m" SLOW }, "done passes=3 limit=60" },
	{ "or only a shorter one",
	  { "deploy key=5s", "standby ms=8000" },
	  REFUSED("9.1 s", "5.0 s") "passes=3 standby=9 refused" },
	{ "an operator overrides the estimate",
	  { "standby option=2m" SLOW },
	  "done passes=3 limit=120 standby=35" },
	{ "a lower limit of one command records no refusal",
	  { "deploy key=1m", "standby option=30s" SLOW },
	  TOO_LONG },
	{ "a new limit ends a refusal", { "standby" SLOW, "deploy key=1m" }, "done passes=0" },
	{ "a standby does not end that of a backup",
	  { "backup" SLOW, "standby" },
	  "done passes=2 limit=30 standby=0 backup=39 refused" },
	{ "a backup does", { "backup" SLOW, "backup" }, "done passes=2 limit=30" },
	{ "a backup that refreshes the standby does not record its pause",
	  { "standby ms=8000", "backup-of-standby ms=2000" },
	  "done passes=2 limit=30 standby=8" },

	{ "the waits for a rate are not estimated",
	  { "limited wait=34000 ms=35200,35200,1200" },
	  "done passes=3 limit=30 standby=1" },
	{ "the work under a rate is", { "limited" SLOW }, TOO_LONG " standby=39 refused" },
	{ "an older agentd is judged by its round", { "snapshot older" SLOW }, TOO_LONG },
	{ "unless a rate has prolonged that",
	  { "limited older ms=35200,35200,1200" },
	  "done passes=3 limit=30 standby=1" },

	{ "an unexpected lapse is only flagged",
	  { "standby ms=100,31000" },
	  LAPSED "passes=2 limit=30 standby=0 overran" },
	{ "a second one is a refusal",
	  { "standby ms=100,31000", "standby ms=100,31000" },
	  LAPSED "passes=2 limit=30 standby=31 refused overran" },
	{ "unless a standby was made in between",
	  { "standby ms=100,31000", "standby", "standby ms=100,31000" },
	  LAPSED "passes=2 limit=30 standby=0 overran" },
	{ "a lapse after a long estimate is one at once",
	  { "standby ms=20000,20000,31000" },
	  LAPSED "passes=3 limit=30 standby=31 refused overran" },
	{ "also that of a backup",
	  { "backup ms=20000,20000,31000" },
	  LAPSED "passes=3 limit=30 backup=31 refused overran" },
	{ "whose unexpected lapse is not recorded",
	  { "backup ms=100,31000" },
	  LAPSED "passes=2 limit=30" },
};

/* The simulated requests add a few milliseconds. */
static void test_evidence(void)
{
	_cleanup_(cluster_clear) struct cluster cluster;
	_cleanup_(volume_move_freep) struct volume_move *move = NULL;
	uint64_t sequence = 0;

	cluster_init(&cluster);
	deploy_free(run_step(&cluster, "deploy"));
	deploy_free(run_step(&cluster, "migrate ms=50000,50000,1"));
	sequence = cluster_last(&cluster, "ployz.v1.intent.volume.shop.data");
	move = parsed(&volume_move_schema, "%s", cluster.log[sequence - 1].text);
	is_int(move->copy_ms / 50, 2000, "the record of a move has the time of all its rounds");
}

int main(void)
{
	test_evidence();
	ROWS_CHECK(rounds, run);
	ROWS_CHECK(freezes, run);
	return tap_done();
}
