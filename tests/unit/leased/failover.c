/* Tests the checks that the machine of a failover is lost. */
#include "tests/lib/rollouts/rows.h"

/* clang-format off */
#define DB "{\"namespace\":\"shop\",\"volumes\":{\"data\":{}},\"services\":{}}"
#define DB_HEAD(generation) "{\"namespace\":\"shop\",\"revision\":3,\"deploy\":\"d1\",\"writer\":\"d2\",\"epoch\":3," \
	"\"open\":{\"deploy\":\"d2\",\"epoch\":3,\"failover\":[\"data\"]}," \
	"\"volumes\":[{\"name\":\"data\",\"machine\":\"m2\",\"generation\":" #generation "}]}"
#define FAILOVER "{\"namespace\":\"shop\",\"head\":5,\"changes\":true,\"volumes\":[{\"name\":\"data\"," \
	"\"machine\":\"m1\",\"from\":\"m2\",\"from_lost\":true,\"fill\":{\"volume\":\"data\",\"machine\":\"m1\"," \
	"\"from\":\"m1\",\"generation\":2,\"snapshot\":\"standby\"}}]}"
#define OPTIONS { .manifest = DB, .head = DB_HEAD(1), .plan = FAILOVER }
/* The failover also takes a volume `logs` from m2, before or after `data`. */
#define TWO(order) { .manifest = DB, .plan = FAILOVER, .head = "{\"namespace\":\"shop\",\"revision\":3,\"deploy\":\"d1\"," \
	"\"writer\":\"d2\",\"epoch\":3,\"open\":{\"deploy\":\"d2\",\"epoch\":3,\"failover\":[" order "]},\"volumes\":[" \
	"{\"name\":\"data\",\"machine\":\"m2\",\"generation\":1},{\"name\":\"logs\",\"machine\":\"m2\",\"generation\":1}]}" }
/* The failover also takes a volume `logs` from m3. */
#define APART { .manifest = DB, .plan = FAILOVER, .head = "{\"namespace\":\"shop\",\"revision\":3,\"deploy\":\"d1\"," \
	"\"writer\":\"d2\",\"epoch\":3,\"open\":{\"deploy\":\"d2\",\"epoch\":3,\"failover\":[\"data\",\"logs\"]},\"volumes\":[" \
	"{\"name\":\"data\",\"machine\":\"m2\",\"generation\":1},{\"name\":\"logs\",\"machine\":\"m3\",\"generation\":1}]}" }

#define COPY(generation) "{\"copies\":[{\"namespace\":\"shop\",\"volume\":\"data\",\"generation\":" #generation \
	",\"state\":\"live\",\"received\":true}]}"
#define FENCED(m1) "fenced m1 " m1 "\nfenced m2 -\n"
#define BEGIN(phase) FENCED("{}") "enter " phase "\n"
#define NO_AGENT "! m2 volume.list UNREACHABLE\n"
#define NO_OTHERS "! m2 applied UNREACHABLE\n! m2 applied UNREACHABLE\n! m2 peers TIMEOUT\n"
#define UP(machine) "{\"machine\":\"" machine "\",\"reachable\":true}"
#define DOWN(machine) "{\"machine\":\"" machine "\",\"silent_usec\":3000000}"
#define REPORT(witness, peers) "< " witness " peers {\"peers\":[" peers "]}\n"
#define SEEN(peers) NO_AGENT NO_OTHERS REPORT("m1", peers)
#define THREE(phase) "fenced m3 -\n" BEGIN(phase) "tick 10\n"
#define STANDBY(more) "< m1 volume.list {\"copies\":[{\"namespace\":\"shop\",\"volume\":\"data\",\"generation\":2," \
	"\"state\":\"kept\",\"bytes\":100000000,\"capture\":{\"kind\":\"standby\",\"name\":\"standby\"}}]," more "}\n"
#define MEASURED(more) BEGIN("measure") "> m1 agentd.volume.list\n" STANDBY(more) "> m1 agentd.volume.list\n" STANDBY(more)
#define FULL MEASURED("\"free_bytes\":1")
#define ORDER(generation) "{\"namespace\":\"shop\",\"epoch\":3,\"deploy\":\"d2\",\"generation\":1,\"opened\":5," \
	"\"volume\":\"data\",\"volume_generation\":" #generation ",\"guarded\":true"

static const struct script_row rows[] = {
	{ "a machine that nobody reaches is lost", OPTIONS,
	  BEGIN("source") SEEN(DOWN("m2")) "= measure" },
	{ "a machine that has the copy is not lost", OPTIONS,
	  BEGIN("source") "< m2 volume.list " COPY(1) "\n" NO_OTHERS
	  "fails REFUSED machine m2 answers, and has it\n= close" },
	{ "also if it has lost a second volume", TWO("\"data\",\"logs\""),
	  BEGIN("source") "< m2 volume.list " COPY(1) "\n" NO_OTHERS "fails REFUSED volume shop/data: machine m2 answers" },
	{ "or the first one", TWO("\"logs\",\"data\""),
	  BEGIN("source") "< m2 volume.list " COPY(1) "\n" NO_OTHERS "fails REFUSED volume shop/data: machine m2 answers" },
	{ "a copy that its agentd reports as missing is lost", OPTIONS,
	  BEGIN("source") "< m2 volume.list {}\n< m2 applied {}\n< m2 applied {}\n< m2 peers {}\n= measure" },
	{ "a machine whose engine is down is not lost", OPTIONS,
	  BEGIN("source") "! m2 volume.list ENGINE\n" NO_OTHERS "fails REFUSED its agentd answers" },
	{ "a machine whose meshd answers is not lost", OPTIONS,
	  BEGIN("source") NO_AGENT "! m2 applied TIMEOUT\n! m2 applied TIMEOUT\n< m2 peers {}\n"
	  "fails REFUSED its meshd answers" },
	{ "a machine that has just died is awaited", OPTIONS,
	  BEGIN("source") SEEN(UP("m2")) "= source\ntick 1\n" SEEN(DOWN("m2")) "= measure" },
	{ "its daemons are then asked again", OPTIONS,
	  BEGIN("source") SEEN(UP("m2")) "tick 1\n< m2 volume.list " COPY(1) "\n" NO_OTHERS
	  "fails REFUSED machine m2 answers, and has it" },
	{ "a machine whose gateway answers is not lost", OPTIONS,
	  BEGIN("source") NO_AGENT "< m2 applied {}\n! m2 applied TIMEOUT\n! m2 peers TIMEOUT\n"
	  "fails REFUSED its routed answers" },
	{ "a machine without daemons that a meshd reaches is not lost", OPTIONS,
	  BEGIN("source") "tick 10\n" SEEN(UP("m2")) "fails REFUSED machine m1 reaches it" },
	{ "without the own meshd, nothing is known", OPTIONS,
	  BEGIN("source") "tick 10\n" NO_AGENT NO_OTHERS "! m1 peers TIMEOUT\n"
	  "fails REFUSED cannot check that machine m2 is lost" },
	{ "a machine that both witnesses miss is lost", OPTIONS,
	  THREE("source") SEEN(DOWN("m2") "," UP("m3")) REPORT("m3", DOWN("m2")) "= measure" },
	{ "a machine that the other witness reaches is not lost", OPTIONS,
	  THREE("source") SEEN(DOWN("m2") "," UP("m3")) REPORT("m3", UP("m2")) "! m2 peers UNREACHABLE\n"
	  "fails REFUSED machine m3 reaches it" },
	{ "a second machine must be lost too", APART,
	  THREE("source") NO_AGENT NO_OTHERS
	  "! m3 volume.list UNREACHABLE\n! m3 applied UNREACHABLE\n! m3 applied UNREACHABLE\n! m3 peers TIMEOUT\n"
	  REPORT("m1", DOWN("m2") "," UP("m3")) REPORT("m3", DOWN("m2"))
	  "fails REFUSED cannot give up the volumes on machine m3" },
	{ "a silent witness prevents the failover, and is named", OPTIONS,
	  THREE("source") SEEN(DOWN("m2") "," UP("m3")) "! m3 peers UNREACHABLE\n"
	  "fails REFUSED machine m3 may still reach it" },
	{ "it also prevents the commit", OPTIONS,
	  THREE("commit") SEEN(DOWN("m2") "," UP("m3")) "! m3 peers TIMEOUT\n"
	  "fails REFUSED machine m3 may still reach it\nstate committed no" },
	{ "one of two witnesses is no majority", OPTIONS,
	  THREE("source") SEEN(DOWN("m2") "," DOWN("m3")) "fails REFUSED no majority without machine m3" },
	{ "the commit waits for a second check", OPTIONS,
	  BEGIN("commit") "= commit\n" SEEN(DOWN("m2")) "write done 6\nstate committed yes" },
	{ "a machine that is back prevents the commit", OPTIONS,
	  BEGIN("commit") "< m2 volume.list " COPY(1) "\n" NO_OTHERS
	  "fails REFUSED machine m2 answers, and has it\nstate committed no" },
	{ "a newer copy than the recorded one is not left behind", OPTIONS,
	  FENCED(COPY(7)) "enter source\nfails REFUSED machine m1 has a newer copy" },

	{ "with room, the standby is copied", OPTIONS,
	  MEASURED("\"free_bytes\":200000000") "> m1 agentd.volume.receive " ORDER(4) },
	{ "without room, the commit names the standby itself", OPTIONS,
	  FULL "notes itself becomes volume data\n> m1 agentd.volume.adopt " ORDER(2) ",\"needed_bytes\":67108864,\"claim\":\"recovery\",\"promote\":true,\"age\":{\"epoch\":1},\"record\"\n"
	  "< m1 volume.adopt {\"state\":\"done\"}\n= manifest\n"
	  "enter commit\n" SEEN(DOWN("m2")) "state volumes data@m1:committed\nstate generation 2" },
	{ "a promotion that fails is undone", OPTIONS,
	  FULL "> m1 agentd.volume.adopt\n< m1 volume.adopt {\"state\":\"failed\",\"reason\":\"no quotas\"}\n"
	  "fails FAILED no quotas\n> m1 agentd.volume.abort " ORDER(2) },
};
/* clang-format on */

int main(void)
{
	return rows_run(rows, ARRAY_SIZE(rows));
}
