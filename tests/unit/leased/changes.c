/* Tests the removal and adoption of volumes in the real leased program. */
#include "tests/lib/acting.h"

#define HISTORY "ployz.v1.intent.volume.shop.data"
#define COPY(generation, state, more)                                      \
	"{'namespace':'shop','volume':'data','engine_name':'e" #generation \
	"','generation':" #generation ",'state':'" state "'" more "}"
#define SERVICE(machine)                                                                      \
	"'release':1,'services':[{'name':'db','slots':[{'slot':0,'instance':'db0','machine':" \
	"'" machine "'}]}],"
#define AT(machine) "'volumes':[{'name':'data','machine':'" machine "'}]"
#define MOUNTING                                                                               \
	"{'namespace':'shop','volumes':{'data':{}},'services':{'db':{'image':'ok:1','mounts':" \
	"[{'volume':'data','target':'/d'}]}}}"
#define STANDBY COPY(6, "kept", ",'capture':{'kind':'standby','name':'standby','taken':'T'}")
#define RM "'volumes':['data']"
#define ON_M2 "'volumes':['data'],'machine':'m2'"
#define AS_SNAPSHOT ",'snapshot':{'kind':'manual','name':'night'}"

/* --- the machines' copies, and a plan that creates the volume on m1 */

static const char *copies[MACHINES]; /* NULL: the machine does not answer */
static const char *adoption, *keeping;
static const char RESTARTING[] = "-"; /* in `copies`: nobody serves the request */

static char *quoted(char *text)
{
	for (char *c = text; *c; c++)
		*c = *c == '\'' ? '"' : *c;
	return text;
}

static char *fake_reply(const char *subject)
{
	const char *listed = copies[strstr(subject, ".m2.") != NULL];

	if (strstr(subject, "agentd.volume.list") && listed == RESTARTING)
		return xstrdup("{'error':{'code':'UNREACHABLE','message':'no responders'}}");
	if (strstr(subject, "agentd.volume.list"))
		return listed ? xasprintf("{'ok':{'copies':[%s]}}", listed)
			      : xstrdup("{'error':{'code':'TIMEOUT','message':'no answer'}}");
	if (strstr(subject, "agentd.volume.adopt"))
		return xasprintf("{'ok':{%s}}", adoption);
	if (strstr(subject, "agentd.volume.keep"))
		return xasprintf("{'ok':{%s}}", keeping);
	if (!strstr(subject, "placerd.plan"))
		return NULL;
	return xasprintf(
		"{'ok':{'namespace':'shop','head':%llu,'changes':true,'volumes':[{'name':"
		"'data','machine':'m1','generation':1,'new':true}],'slots':[{'service':'db',"
		"'slot':0,'action':'start','machine':'m1'}]}}",
		store_last_of(intent, HEAD)
			? (unsigned long long)store_last_of(intent, HEAD)->sequence
			: 0);
}

static bool on_sent(struct bus_request *request)
{
	_cleanup_free_ char *reply = fake_reply(request->subject);

	if (!reply)
		return on_request_sent(request);
	strbuf_printf(&requests, "%s %s\n", request->subject, request->data);
	fake_answer(request, 0, quoted(reply), strlen(reply));
	return true;
}

/* `head` is NULL for a namespace that does not exist. */
static void seed(const char *head, const char *m1, const char *m2)
{
	_cleanup_free_ char *release = xstrdup("{'namespace':'shop','manifest':" MOUNTING "}");
	_cleanup_free_ char *text =
		xasprintf("{'namespace':'shop','revision':3,'deploy':'d0',%s}", head ? head : "");

	store_elsewhere = on_sent;
	copies[0] = m1;
	copies[1] = m2;
	adoption = keeping = "'state':'done'";
	store_put(manifests, "ployz.v1.manifest.shop", quoted(release));
	if (head)
		store_put(intent, HEAD, quoted(text));
}

static void request(const char *verb, const char *change)
{
	ask(verb, "{'deploy':'d1','namespace':'shop','change':{%s}}", change);
}

/* Returns the revision and the records of the head; the caller owns the result. */
static char *records(void)
{
	const char *text = last(intent, HEAD);
	_cleanup_(head_freep) struct head *head = NULL;
	const struct head_volume *volume;
	struct strbuf got = STRBUF_INIT;

	HOLDS(codec_parse(&head_schema, text, strlen(text), CODEC_STRICT, (void **)&head, NULL) ==
	      0);
	strbuf_printf(&got, "%lld%s", (long long)head->revision, head->open ? " open" : "");
	for (size_t i = 0; (volume = head_volume_at(head, i)); i++)
		strbuf_printf(&got, " %s/%lld", volume->machine, (long long)volume->generation);
	return strbuf_steal(&got);
}

static void has_records(const char *expected, const char *name)
{
	_cleanup_free_ char *got = records();

	is(got, expected, name);
}

/* --- the decisions */

static const struct change_row {
	const char *name, *verb, *change, *head, *m1, *m2;
	const char *records, *text; /* afterwards: the head, and a part of the deploy's record */
} rows[] = {
	{ "an unused volume", "volume.rm", RM, AT("m1"), COPY(1, "live", ""), NULL, "4",
	  "removed the record of volume data" },
	{ "an uncommitted volume", "volume.rm", RM,
	  "'uncommitted':[{'name':'data','machine':'m1','uncommitted':'x'}]", "", "", "4",
	  "removed the record" },
	{ "a committed slot without a container", "volume.rm", RM, SERVICE("m1") AT("m1"),
	  COPY(1, "live", ""), "", "3 m1/1", "service db mounts it on machine m1" },
	{ "another container", "volume.rm", RM, AT("m1"), COPY(1, "live", ",'users':['x']"), "",
	  "3 m1/1", "container x mounts it" },
	{ "a member that is away", "volume.rm", RM, AT("m2"), "", NULL, "3 m2/1",
	  "machine rm --force m2" },
	{ "a removed machine", "volume.rm", RM, SERVICE("m3") AT("m3"), "", "", "4",
	  "a new, empty volume, run `ployzctl rollback shop --to 4`" },
	{ "a removal that leaves a standby", "volume.rm", RM ",'machine':'m3'",
	  SERVICE("m3") AT("m3"), "", STANDBY, "4",
	  "volume data; run `ployzctl volume show shop/data`" },
	{ "a removal of all copies", "volume.rm", RM, SERVICE("m3") AT("m3"), "", STANDBY, "4",
	  "a new, empty volume" },
	{ "missing data", "volume.rm", RM, SERVICE("m1") AT("m1"), "", "", "4", "empty volume" },
	{ "one machine's shared volume", "volume.rm", ON_M2,
	  SERVICE("m1") "'volumes':[{'name':'data','machine':'m1','mode':'shared'},"
			"{'name':'data','machine':'m2','mode':'shared'}]",
	  COPY(1, "live", ",'users':['db0']"), COPY(1, "live", ""), "4 m1/1",
	  "removed the record" },
	{ "another generation", "volume.rm", RM ",'generation':2", AT("m1"), "", "", "3 m1/1",
	  "nothing to change" },
	{ "a machine that has joined again", "volume.adopt", ON_M2, SERVICE("m3") AT("m3"), "",
	  COPY(1, "live", "") "," COPY(5, "live", "") "," COPY(6, "replaced",
							       "") "," COPY(7, "receiving", ""),
	  "4 m2/5", "to start service db on it, run `ployzctl rollback shop --to 4`" },
	{ "a store from before the move", "volume.adopt", ON_M2, AT("m1"), COPY(1, "replaced", ""),
	  COPY(5, "live", ""), "4 m2/5", "ployzctl deploy -f FILE" },
	{ "a store that has lost the outcome of a move", "volume.adopt", ON_M2, AT("m1"),
	  COPY(1, "sealed", ""), COPY(5, "confirmed", ""), "4 m2/5", "recorded on machine m2" },
	{ "the sealed copy of such a move", "volume.adopt", ON_M2, AT("m2"), "",
	  COPY(1, "sealed", ""), "4 m2/1", "recorded on machine m2" },
	{ "a second live copy", "volume.adopt", ON_M2, SERVICE("m1") AT("m1"), COPY(1, "live", ""),
	  COPY(5, "live", ""), "3 m1/1", "ployzctl migrate shop/db --to m2" },
	{ "a record on a member that is away", "volume.adopt", ON_M2, AT("m1"), NULL,
	  COPY(5, "live", ""), "3 m1/1", "machine m1 does not list its copies" },
	{ "only a replaced copy", "volume.adopt", ON_M2, AT("m3"), "", COPY(1, "replaced", ""),
	  "3 m3/1", "`--from e1`" },
	{ "only a standby", "volume.adopt", ON_M2, SERVICE("m3") AT("m3"), "", STANDBY, "3 m3/1",
	  "`ployzctl volume show shop/data`" },
	{ "a standby beside the replaced copy", "volume.adopt", ON_M2, SERVICE("m3") AT("m3"),
	  STANDBY, COPY(1, "replaced", ""), "3 m3/1", "its newest copy; or, to go back" },
	{ "no copy", "volume.adopt", ON_M2, AT("m3"), "", "", "3 m3/1", "has no copy" },
	{ "the recorded copy", "volume.adopt", ON_M2, AT("m2"), "", COPY(1, "live", ""), "3 m2/1",
	  "nothing to change" },
	{ "an engine volume before the first deploy", "volume.adopt", ON_M2 ",'source':'pg'", NULL,
	  COPY(8, "replaced", ""), "", "1 m2/9", "is now recorded on machine m2" },
	{ "an engine volume beside recorded data", "volume.adopt", ON_M2 ",'source':'pg'", AT("m2"),
	  "", COPY(1, "live", ""), "3 m2/1", "names usable data on machine m2" },
	{ "an import beside recorded data", "volume.import", ON_M2, AT("m2"), "",
	  COPY(1, "live", ""), "3 m2/1", "import under another name" },
	{ "an import into a snapshot", "volume.import", ON_M2 AS_SNAPSHOT, SERVICE("m2") AT("m2"),
	  "", COPY(1, "live", ",'users':['db0']"), "3 m2/1",
	  "machine m2 has snapshot night of volume data" },
	{ "such an import leaves the record of a lost volume", "volume.import", ON_M2 AS_SNAPSHOT,
	  SERVICE("m3") AT("m3"), "", "", "3 m3/1", "machine m2 has snapshot night" },
	{ "an adoption ignores a snapshot", "volume.adopt", ON_M2 AS_SNAPSHOT, AT("m3"), "",
	  COPY(5, "live", ""), "4 m2/5", "recorded on machine m2" },
};
static const struct change_row *row;

static void decision(void)
{
	bool commits = row->records[0] != '3';
	bool keeps = strstr(row->text, "has snapshot");

	seed(row->head, row->m1, row->m2);
	request(row->verb, row->change);
	ok(ends_within(60, "d1"), "the deploy ends");
	has_records(row->records, "the head has the expected records");
	like(record("d1"), row->text, "the record explains the outcome");
	is_int((long long)written(intent, HISTORY), commits, "only a change is in the history");
	is_int(has(&requests, "volume.adopt {\"namespace\""),
	       keeps || (commits && streq(row->verb, "volume.adopt")),
	       "agentd adopts only what is committed, or kept as a snapshot");
	is_int(has(&requests, "agentd.volume.keep"), keeps, "and keeps nothing else");
}

/* --- failures */

static void bad_requests(void)
{
	seed(AT("m1"), "", "");
	ask("volume.rm", "{'deploy':'d1','namespace':'shop'}");
	like(answer, "INVALID", "a removal needs volumes");
	request("volume.rm", "'volumes':['a.>']");
	like(answer, "INVALID", "with valid names");
	request("volume.adopt", RM);
	like(answer, "INVALID", "an adoption needs a machine");
	request("volume.adopt", ON_M2 ",'source':'../x'");
	like(answer, "INVALID", "a source is not a path");
	request("volume.import", ON_M2 ",'snapshot':{'kind':'standby','name':'standby'}");
	like(answer, "INVALID", "an archive cannot become a standby");
	request("sweep", RM);
	ended("d1", "done", "a sweep ignores a change");
	has_records("3 m1/1", "and keeps the record");
	ask("volume.rm", "{'deploy':'d2','namespace':'shop','plan_seq':1,'change':{" RM "}}");
	ended("d2", "refused", "a confirmation of an earlier revision is refused");
}

static void failed_copy(void)
{
	seed(AT("m3"), "", "");
	adoption = "'state':'running'";
	request("volume.adopt", ON_M2 ",'source':'pg'");
	pass(45);
	ok(count(&requests, "m2.agentd.lock") > 3, "the lock is renewed during a long copy");
	adoption = "'state':'failed','reason':'the disk is full'";
	ended("d1", "failed", "a failed copy fails the adoption");
	like(record("d1"), "the disk is full", "with its reason");
	has_records("3 m3/1", "the record stays");
	ok(has(&requests, "m2.agentd.unlock"), "the machine is unlocked");
}

static void failed_snapshot(void)
{
	seed(AT("m2"), "", COPY(1, "live", ""));
	keeping = "'state':'running'";
	request("volume.import", ON_M2 AS_SNAPSHOT);
	pass(5);
	is_int((long long)count(&requests, "agentd.volume.adopt"), 1,
	       "the archive is not asked for again while it becomes a snapshot");
	ok(!has(&requests, "\"claim\":\"recovery\""), "an import leaves the reserve of the disk");
	keeping = "'state':'failed','reason':'the disk is full'";
	ended("d1", "failed", "a snapshot that fails, fails the import");
	has_records("3 m2/1", "the record stays");
}

static void download(void)
{
	seed(AT("m2"), "", COPY(1, "live", ""));
	request("volume.import", ON_M2 ",'source':'offsite-b1'" AS_SNAPSHOT);
	pass(5);
	ok(has(&requests, "\"claim\":\"recovery\""), "a backup's download may take the reserve");
}

static void lost_commit(void)
{
	seed(AT("m1"), "", "");
	fault(HEAD, "\"revision\":4", STORE_SILENT, -1);
	request("volume.rm", RM);
	ended("d1", "unknown", "a commit without an answer has an unknown outcome");
	faults_clear();
	ask("attach", "{'deploy':'d1'}");
	pass(5);
	is(phase_of("d1"), "failed", "an attach finds that it was not stored");
	has_records("3 m1/1", "the record stays");
}

static void lost_acknowledgement(void)
{
	seed(AT("m1"), "", "");
	fault(HEAD, "\"revision\":4", STORE_LOSES_ACK, 1);
	request("volume.rm", RM);
	store_away = true;
	pass(90);
	store_away = false;
	ask("attach", "{'deploy':'d1'}");
	pass(10);
	like(record("d1"), "\"changed\":true", "an attach finds a commit that was stored");
	has_records("4", "the record is gone");
}

static void reuse(void)
{
	seed(AT("m3"), COPY(1, "live", ""), "");
	request("volume.rm", RM);
	ended("d1", "done", "a volume is removed");
	ask("deploy", "{'deploy':'d2','manifest':" MOUNTING "}");
	ended("d2", "failed", "a new volume does not get a copy that is left");
	like(record("d2"), "volume rm shop/data --on m1 --generation 1", "the step deletes it");
	has_records("4", "no record names that copy");
	copies[0] = RESTARTING;
	ask("deploy", "{'deploy':'d3','manifest':" MOUNTING "}");
	ended("d3", "failed", "nor does it get a copy that the machine has not listed");
	copies[0] = "";
	ask("deploy", "{'deploy':'d4','manifest':" MOUNTING "}");
	ended("d4", "done", "without the copy, the volume is created");
}

static void no_history(void)
{
	seed("'volumes':[]", COPY(1, "live", ""), "");
	ask("deploy", "{'deploy':'d1','manifest':" MOUNTING "}");
	ended("d1", "done", "a name that was never removed gets the data that it finds");
}

static void unrecorded(void)
{
	seed(NULL, "", COPY(4, "live", ""));
	ask("deploy", "{'deploy':'d1','manifest':" MOUNTING "}");
	ended("d1", "failed", "no empty volume is created beside moved data without a record");
	like(record("d1"), "volume adopt shop/data --on m2", "the step adopts the data");
	copies[1] = COPY(4, "replaced", "");
	ask("deploy", "{'deploy':'d2','manifest':" MOUNTING "}");
	ended("d2", "done", "a replaced copy is no obstacle");
}

int main(void)
{
	blocks_begin();
	for (row = rows; row < rows + ARRAY_SIZE(rows); row++)
		in_world(row->name, decision);
	in_world("bad requests", bad_requests);
	in_world("a failed copy", failed_copy);
	in_world("a failed snapshot", failed_snapshot);
	in_world("a download", download);
	in_world("a lost commit", lost_commit);
	in_world("a lost acknowledgement", lost_acknowledgement);
	in_world("a reused name", reuse);
	in_world("a new name", no_history);
	in_world("unrecorded data", unrecorded);
	return tap_done();
}
