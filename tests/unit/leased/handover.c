/* Tests the replacement of a worker, the start of a cluster's members, the filling of a new volume,
 * and the hint about a route that does not answer yet. */
#include "tests/lib/rollouts/rows.h"

#define SHOP(services)                                    \
	"{\"namespace\":\"shop\",\"services\":{" services \
	"},\"volumes\":{\"data\":{\"mode\":\"colocated\"}}}"
#define SERVICE(name, more) "\"" name "\":{\"image\":\"" name ":2\"" more "}"
#define AFTER(name) ",\"depends_on\":[\"" name "\"]"
#define AFTER_START(name) AFTER(name) ",\"depends_on_start\":[\"" name "\"]"
#define CHECKED ",\"ready\":{\"exec\":[\"x\"]}"
#define MIGRATES ",\"pre_deploy\":{\"command\":[\"m\"]}"
#define DATA ",\"mounts\":[{\"volume\":\"data\",\"target\":\"/v\"}]"
#define WORKER                           \
	ROW("web", "0", "replace", "m1", \
	    ",\"old\":\"shop.web.0.d1\",\"update\":\"start-first\",\"signal_first\":true")
#define START_DB ROW("db", "0", "start", "m1", "")
#define START_WEB(machine) ROW("web", "0", "start", machine, "")
#define WITH(rows, members) \
	"{\"namespace\":\"shop\",\"changes\":true,\"alike\":true,\"slots\":[" rows "]," members "}"
#define VOLUME(members) "\"volumes\":[{\"name\":\"data\",\"machine\":\"m1\"" members "}]"
#define ROUTE(action) \
	"\"routes\":[{\"key\":\"a.test/\",\"service\":\"db\",\"action\":\"" action "\"}]"
#define OLD_IS(state) "< m1 stop " STATE("shop.web.0.d1", state) "\n"
#define DB_LISTENS \
	"< m1 start {\"listens\":true,\"instance\":" INSTANCE("shop.db.0.d2", "starting") "}\n"
#define WEB_FAILS                                                                                  \
	"< m2 start " STATE("shop.web.0.d2",                                                       \
			    "starting") "\nlease held\ntick 1\n< m2 start " STATE("shop.web.0.d2", \
										  "failed") "\n"

/* Each line is one line of the script. */
/* clang-format off */
static const struct script_row rows[] = {
	{ "a worker's successor starts when it has exited",
	  { .manifest = SHOP(SERVICE("web", "")), .head = HEAD, .plan = PLAN(WORKER) },
	  "enter start\n"
	  "> m1 agentd.stop\n"
	  ">\n"
	  OLD_IS("stopped")
	  "> m1 agentd.start" },
	{ "or after 10 s",
	  { .manifest = SHOP(SERVICE("web", "")), .head = HEAD, .plan = PLAN(WORKER) },
	  "enter start\n" OLD_IS("draining")
	  "lease held\ntick 9\n" OLD_IS("draining")
	  "unsent agentd.start\n"
	  "tick 1\n" OLD_IS("draining")
	  "sent agentd.start\n"
	  "notes shop.web.0.d1 finishes its task beside its successor" },
	{ "a failure resumes it",
	  { .manifest = SHOP(SERVICE("web", "")), .head = HEAD, .plan = PLAN(WORKER) },
	  "enter start\n" OLD_IS("stopped")
	  "< m1 start " STATE("shop.web.0.d2", "failed") "\n"
	  "< m1 remove {}\n"
	  "sent agentd.resume" },
	{ "it waits for the command of any service",
	  { .manifest = SHOP(SERVICE("db", MIGRATES) "," SERVICE("web", "")), .head = HEAD, .plan = PLAN(START_DB "," WORKER) },
	  "enter start\n"
	  "> m1 agentd.run\n"
	  ">\n"
	  "< m1 run {\"state\":\"done\"}\n"
	  "sent agentd.stop" },
	{ "unless that command waits for the worker",
	  { .manifest = SHOP(SERVICE("db", MIGRATES AFTER("web")) "," SERVICE("web", "")), .head = HEAD, .plan = PLAN(START_DB "," WORKER) },
	  "enter start\n"
	  "> m1 agentd.stop\n"
	  ">" },
	{ "a member starts when its dependency has listened for 2 s",
	  { .manifest = SHOP(SERVICE("db", CHECKED) "," SERVICE("web", CHECKED AFTER_START("db"))), .plan = PLAN(START_DB "," START_WEB("m2")) },
	  "enter start\n" DB_LISTENS
	  "lease held\ntick 1\n"
	  "unsent m2 agentd.start\n"
	  "tick 1\n"
	  "sent m2 agentd.start" },
	{ "a service without a health check does not",
	  { .manifest = SHOP(SERVICE("db", CHECKED) "," SERVICE("web", AFTER_START("db"))), .plan = PLAN(START_DB "," START_WEB("m2")) },
	  "enter start\n" DB_LISTENS
	  "lease held\ntick 4\n"
	  "unsent m2 agentd.start" },
	{ "nor does a command",
	  { .manifest = SHOP(SERVICE("db", CHECKED) "," SERVICE("web", CHECKED MIGRATES AFTER_START("db"))), .plan = PLAN(START_DB "," START_WEB("m2")) },
	  "enter start\n" DB_LISTENS
	  "lease held\ntick 4\n"
	  "unsent m2 agentd" },
	{ "the images fill a shared volume one after the other",
	  { .manifest = SHOP(SERVICE("db", DATA AFTER("web")) "," SERVICE("web", DATA)), .plan = WITH(START_DB "," START_WEB("m1"), VOLUME(",\"new\":true")) },
	  "enter fill\n"
	  "> m1 agentd.run\n"
	  ">\n"
	  "< m1 run {\"state\":\"done\"}\n"
	  "= fill\n"
	  "< m1 run {\"state\":\"failed\",\"reason\":\"broken\"}\n"
	  "fails FAILED cannot fill the new volumes of service db on machine m1: broken" },
	{ "but not one that exists",
	  { .manifest = SHOP(SERVICE("db", DATA) "," SERVICE("web", DATA)), .plan = WITH(START_DB "," START_WEB("m1"), VOLUME("")) },
	  "enter fill\n"
	  "= start" },
	{ "nor that of one service",
	  { .manifest = SHOP(SERVICE("db", DATA) "," SERVICE("web", "")), .plan = WITH(START_DB "," START_WEB("m1"), VOLUME(",\"new\":true")) },
	  "enter fill\n"
	  "= start" },
	{ "a failure names a route that does not answer yet",
	  { .manifest = SHOP(SERVICE("db", "") "," SERVICE("web", "")), .plan = WITH(START_DB "," START_WEB("m2"), ROUTE("add")) },
	  "enter start\n" WEB_FAILS
	  "state hint route a.test/ answers only after the commit, so if service web calls it when it starts, give that service `after_commit: true` (in a Compose file, under `x-ployz`); otherwise " NEXT_SERVICE },
};
/* clang-format on */

int main(void)
{
	return rows_run(rows, ARRAY_SIZE(rows));
}
