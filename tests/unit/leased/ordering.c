/* Tests how long a candidate waits for its dependencies, and what a pause waits for. */
#include "tests/lib/rollouts/rows.h"

#define SHOP(services) "{\"namespace\":\"shop\",\"services\":{" services "}}"
#define SERVICE(name, more) "\"" name "\":{\"image\":\"w:2\"" more "}"
#define AFTER(name) ",\"depends_on\":[\"" name "\"]"
#define AFTER_START(name) AFTER(name) ",\"depends_on_start\":[\"" name "\"]"
#define SOON ",\"ready\":{\"exec\":[\"x\"],\"interval\":\"1s\",\"retries\":5}"
#define PORT ",\"ports\":{\"http\":{\"port\":80}}"
#define MIGRATES ",\"pre_deploy\":{\"command\":[\"m\"]}"
#define START_BOTH PLAN(ROW("db", "0", "start", "m1", "") "," ROW("web", "0", "start", "m2", ""))
#define PAUSE_WEB \
	ROW("web", "0", "replace", "m1", ",\"old\":\"shop.web.0.d1\",\"update\":\"stop-first\"")
#define DB(state) "< m1 start " STATE("shop.db.0.d2", state) "\n"
#define DB_FINISHED                                                                     \
	"< m1 start "                                                                   \
	"{\"sequence\":7,\"instance\":{\"id\":\"shop.db.0.d2\",\"namespace\":\"shop\"," \
	"\"service\":\"db\",\"deploy\":\"d2\",\"state\":\"ready\",\"finished\":true}}\n"
#define DB_STARTS_FOR(seconds) "> m1 agentd.start\n" DB("starting") "lease held\ntick " seconds "\n"
#define WEB_IS(state) "< m2 start " STATE("shop.web.0.d2", state) "\n"

/* Each line is one line of the script. */
/* clang-format off */
static const struct script_row rows[] = {
	{ "a dependent starts 30 s after a dependency that only has to run",
	  { .manifest = SHOP(SERVICE("db", "") "," SERVICE("web", AFTER_START("db"))), .plan = START_BOTH },
	  "enter start\n"
	  DB_STARTS_FOR("20") DB_STARTS_FOR("9")
	  "> m1 agentd.start\n"
	  ">\n"
	  "tick 1\n"
	  "> m2 agentd.start\n"
	  "notes although service db is not ready after 30 s" },
	{ "any other dependent goes on waiting",
	  { .manifest = SHOP(SERVICE("db", "") "," SERVICE("web", AFTER("db"))), .plan = START_BOTH },
	  "enter start\n"
	  DB_STARTS_FOR("20") DB_STARTS_FOR("20")
	  "> m1 agentd.start\n"
	  ">" },
	{ "a deadline begins when the job has finished",
	  { .manifest = SHOP(SERVICE("db", ",\"may_finish\":true") "," SERVICE("web", AFTER("db") SOON)), .plan = START_BOTH },
	  "enter start\n" DB("ready") WEB_IS("starting")
	  "lease held\ntick 20\n" WEB_IS("starting")
	  "notes waiting up to 10 minutes more while service db runs\n"
	  "progress shop.db.0.d2 ready\n" DB_FINISHED
	  "lease held\ntick 3\n" WEB_IS("starting")
	  "= start\n"
	  "lease held\ntick 10\n" WEB_IS("starting")
	  "fails FAILED after the jobs that it depends on have finished\n"
	  "state hint if it needs more time, raise `ready.start_period` (in a Compose file, `start_period` under `healthcheck`); otherwise " NEXT_SERVICE },
	{ "a service waits for the pre_deploy of another one with its image",
	  { .manifest = SHOP(SERVICE("db", "") "," SERVICE("web", MIGRATES)), .plan = START_BOTH },
	  "enter start\n"
	  "> m2 agentd.run\n"
	  ">\n"
	  "< m2 run {\"state\":\"done\"}\n"
	  "> m1 agentd.start" },
	{ "unless that command waits for the service",
	  { .manifest = SHOP(SERVICE("db", "") "," SERVICE("web", MIGRATES AFTER("db"))), .plan = START_BOTH },
	  "enter start\n"
	  "> m1 agentd.start\n"
	  ">" },
	{ "two commands form no cycle",
	  { .manifest = SHOP(SERVICE("db", "") "," SERVICE("web", MIGRATES AFTER("db")) "," SERVICE("a", "") "," SERVICE("b", MIGRATES AFTER("a"))),
	    .plan = PLAN(ROW("db", "0", "start", "m1", "") "," ROW("web", "0", "start", "m2", "") "," ROW("a", "0", "start", "m2", "") "," ROW("b", "0", "start", "m2", "")) },
	  "enter start\n"
	  "> m1 agentd.start\n"
	  ">" },
	{ "a pause does not wait for a service that waits for a later command",
	  { .manifest = SHOP(SERVICE("web", PORT) "," SERVICE("a", MIGRATES AFTER("web")) "," SERVICE("b", "")), .head = HEAD,
	    .plan = PLAN(PAUSE_WEB "," ROW("a", "0", "start", "m1", "") "," ROW("b", "0", "start", "m1", "")) },
	  "enter lock\n"
	  "> m1 agentd.lock\n"
	  "< m1 lock {\"instances\":[" INSTANCE("shop.web.0.d1", "ready") "]}\n"
	  "> m1 agentd.prepare\n"
	  "< m1 prepare {\"state\":\"ready\",\"digest\":\"sha256:2\"}\n"
	  "> m1 agentd.drain" },
	{ "a pause begins when the other services are ready",
	  { .manifest = SHOP(SERVICE("db", PORT) "," SERVICE("web", PORT)), .head = HEAD,
	    .plan = PLAN(ROW("db", "0", "start", "m1", "") "," PAUSE_WEB) },
	  "enter lock\n"
	  "> m1 agentd.lock\n"
	  "< m1 lock {\"instances\":[" INSTANCE("shop.web.0.d1", "ready") "]}\n"
	  "> m1 agentd.prepare\n"
	  "< m1 prepare {\"state\":\"ready\",\"digest\":\"sha256:2\"}\n"
	  "= start\n"
	  "> m1 agentd.start\n"
	  ">\n"
	  DB("ready")
	  "> m1 agentd.drain" },
	{ "but does not wait for a further slot of its own service",
	  { .manifest = SHOP(SERVICE("web", PORT)), .head = HEAD, .plan = PLAN(PAUSE_WEB "," ROW("web", "1", "start", "m1", "")) },
	  "enter lock\n"
	  "> m1 agentd.lock\n"
	  "< m1 lock {\"instances\":[" INSTANCE("shop.web.0.d1", "ready") "]}\n"
	  "> m1 agentd.prepare\n"
	  "< m1 prepare {\"state\":\"ready\",\"digest\":\"sha256:2\"}\n"
	  "= start\n"
	  "> m1 agentd.drain" },
};
/* clang-format on */

int main(void)
{
	return rows_run(rows, ARRAY_SIZE(rows));
}
