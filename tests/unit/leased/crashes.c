/* Tests which exits of a candidate fail its deploy, and when. */
#include "tests/lib/rollouts/rows.h"

#define SHOP(services) "{\"namespace\":\"shop\",\"services\":{" services "}}"
#define SERVICE(name, more) \
	"\"" name "\":{\"image\":\"w:2\",\"ports\":{\"http\":{\"port\":80}}" more "}"
#define READY(more) ",\"ready\":{\"restart\":true" more "}"
#define PERIOD ",\"start_period\":\"90s\""
#define OVERLAP ROW("web", "0", "replace", "m1", ",\"old\":\"shop.web.0.d1\"")
#define ANSWER(state, more)                                                                  \
	"{\"sequence\":7,\"crash\":{\"lines\":[\"no module\"],\"summary\":\"no module\"},"   \
	"\"instance\":{\"id\":\"shop.web.0.d2\",\"namespace\":\"shop\",\"service\":\"web\"," \
	"\"deploy\":\"d2\",\"ended\":\"it ended\",\"state\":\"" state "\"," more "}}"
#define LATER(seconds) "lease held\ntick " #seconds "\n"
#define RETRIES(count) "< m1 start " ANSWER("starting", "\"restarts\":" #count) "\n"
#define AFTER_READY(state, count, code) \
	ANSWER(state, "\"recent_exits\":" #count ",\"exit_code\":" #code)
#define CRASHES(count) "< m1 start " AFTER_READY("unready", count, 1) "\n"
#define QUERIED(count, code) "< m1 probe {\"instances\":[" AFTER_READY("ready", count, code) "]}\n"
#define LOCKED                                 \
	"enter lock\n"                         \
	"< m1 lock {\"instances\":[" INSTANCE( \
		"shop.web.0.d1",               \
		"ready") "]}\n"                \
			 "< m1 prepare {\"state\":\"ready\",\"digest\":\"sha256:2\"}\n"
/* The pause has lasted for 3 s when the candidate starts. */
#define PAUSED                                                                           \
	LOCKED "< m1 drain " STATE("shop.web.0.d1", "draining") "\n" LATER(              \
		3) "< m1 drained {}\n< m2 drained {}\n< m1 stop " STATE("shop.web.0.d1", \
									"stopped") "\n"
#define READY_AFTER(count, code) \
	"< m1 start " AFTER_READY("ready", count, code) "\nread\nwrite done 10\n= query\n"

/* web overlaps, and db stops first. */
#define WITH_DB                                                       \
	{ .manifest = SHOP(SERVICE("web", "") "," SERVICE("db", "")), \
	  .head = HEAD,                                               \
	  .plan = PLAN(OVERLAP "," ROW("db", "0", "replace", "m1",    \
				       ",\"old\":\"shop.db.0.d1\",\"update\":\"stop-first\"")) }
#define BOTH_LOCKED                                                                                \
	"enter lock\n> m1 agentd.lock\n< m1 lock {\"instances\":[" INSTANCE(                       \
		"shop.web.0.d1",                                                                   \
		"ready") "," INSTANCE("shop.db.0.d1",                                              \
				      "ready") "]}\n> m1 agentd.prepare\n< m1 prepare "            \
					       "{\"state\":\"ready\",\"digest\":\"sha256:2\"}\n> " \
					       "m1 agentd.start\n"

/* Each line is one line of the script. */
/* clang-format off */
static const struct script_row rows[] = {
	{ "a candidate that keeps exiting is given up during a pause",
	  { .manifest = SHOP(SERVICE("web", READY(PERIOD ",\"fail_fast\":true"))), .head = HEAD, .plan = STOP_FIRST },
	  PAUSED LATER(1) RETRIES(1)
	  "notes service web, slot 0 has exited\n"
	  LATER(1) RETRIES(2)
	  "= start\n"
	  LATER(3) RETRIES(3)
	  "fails FAILED it ended, and has exited 3 times; its last output: no module\n"
	  "state hint " NEXT_CRASH },
	{ "one exit is not enough, and neither is a slow start after it",
	  { .manifest = SHOP(SERVICE("web", READY(""))), .head = HEAD, .plan = STOP_FIRST },
	  PAUSED LATER(4) RETRIES(1) LATER(11) RETRIES(1)
	  "= start\n"
	  LATER(1) RETRIES(2)
	  "fails FAILED has exited 2 times" },
	{ "unless a second attempt would take too long",
	  { .manifest = SHOP(SERVICE("web", READY(""))), .head = HEAD, .plan = STOP_FIRST },
	  PAUSED LATER(7) RETRIES(1)
	  "fails FAILED the held requests cannot wait" },
	{ "an explicit start_period keeps its time",
	  { .manifest = SHOP(SERVICE("web", READY(PERIOD))), .head = HEAD, .plan = STOP_FIRST },
	  PAUSED LATER(9) RETRIES(3) LATER(9) RETRIES(6)
	  "= start" },
	{ "a candidate beside its old instance is given up too",
	  { .manifest = SHOP(SERVICE("web", READY(""))), .head = HEAD, .plan = PLAN(OVERLAP) },
	  LOCKED LATER(2) RETRIES(2)
	  "= start\n"
	  LATER(6) RETRIES(4)
	  "fails FAILED has exited 4 times" },
	{ "unless it has a start_period",
	  { .manifest = SHOP(SERVICE("web", READY(PERIOD))), .head = HEAD, .plan = PLAN(OVERLAP) },
	  LOCKED LATER(9) RETRIES(3) LATER(9) RETRIES(6)
	  "= start" },
	{ "the third crash after readiness fails the deploy",
	  { .manifest = SHOP(SERVICE("web", "")), .head = HEAD, .plan = PLAN(OVERLAP) },
	  LOCKED LATER(3) READY_AFTER(1, 1) QUERIED(1, 1)
	  "notes waiting to see whether it keeps running\n"
	  LATER(3) QUERIED(2, 1)
	  "= query\n"
	  LATER(3) QUERIED(3, 1)
	  "fails FAILED has exited 3 times" },
	{ "a candidate that outlasts its crash commits",
	  { .manifest = SHOP(SERVICE("web", "")), .head = HEAD, .plan = PLAN(OVERLAP) },
	  LOCKED LATER(3) READY_AFTER(1, 1) LATER(5) QUERIED(1, 1)
	  "= query\n"
	  LATER(3) QUERIED(1, 1) QUERIED(1, 1)
	  "= commit" },
	{ "a worker without a probe is watched for 5 s, and then asked again",
	  { .manifest = SHOP("\"web\":{\"image\":\"w:2\"" READY(",\"fail_fast\":true") "}"), .head = HEAD, .plan = PLAN(OVERLAP) },
	  LOCKED READY_AFTER(0, -1) LATER(4) QUERIED(0, -1)
	  "= query\n"
	  LATER(1) QUERIED(0, -1)
	  "= query\n"
	  QUERIED(0, -1)
	  "= commit" },
	{ "the event of its start begins the watch",
	  { .manifest = SHOP("\"web\":{\"image\":\"w:2\"" READY(",\"fail_fast\":true") "}"), .head = HEAD, .plan = PLAN(OVERLAP) },
	  LOCKED "< m1 start " STATE("shop.web.0.d2", "created") "\n"
	  "progress shop.web.0.d2 starting\n"
	  "< m1 start " ANSWER("starting", "\"restarts\":0") "\n"
	  LATER(4) READY_AFTER(0, -1) QUERIED(0, -1) LATER(1) QUERIED(0, -1)
	  "= commit" },
	{ "an exit with 0 is no crash",
	  { .manifest = SHOP(SERVICE("web", "")), .head = HEAD, .plan = PLAN(OVERLAP) },
	  LOCKED LATER(3) READY_AFTER(5, 0) QUERIED(5, 0)
	  "= commit" },
	{ "a pause waits for the verdict on a crash", WITH_DB,
	  BOTH_LOCKED LATER(14) "< m1 start " AFTER_READY("ready", 1, 1) "\n" LATER(4)
	  "> m1 agentd.lock\n"
	  "tick 16\n"
	  ">\n"
	  LATER(10)
	  "> m1 agentd.drain" },
	{ "crashes do not count while the deploy has stopped another service", WITH_DB,
	  BOTH_LOCKED "< m1 start " AFTER_READY("ready", 0, -1) "\n"
	  "> m1 agentd.drain\n"
	  "progress shop.web.0.d2 unready\n"
	  LATER(7) CRASHES(2) LATER(7) CRASHES(4)
	  "= start" },
	{ "a busy engine does not end an observation",
	  { .manifest = SHOP(SERVICE("web", "")), .head = HEAD, .plan = PLAN(OVERLAP) },
	  LOCKED LATER(3) READY_AFTER(1, 1)
	  "! m1 probe ENGINE\n"
	  LATER(8) QUERIED(1, 1) QUERIED(1, 1)
	  "= commit" },
	{ "a first deploy may crash until its deadline",
	  { .manifest = SHOP(SERVICE("web", "")), .plan = PLAN(ROW("web", "0", "start", "m1", "")) },
	  "enter start\n" LATER(20) CRASHES(5)
	  "= start\n"
	  LATER(11) CRASHES(6)
	  "fails FAILED has exited 6 times" },
	{ "crashes do not prevent a heal",
	  { .manifest = SHOP(SERVICE("web", "")), .head = HEAD, .relocation = "{\"from\":[\"m2\"],\"heal\":true}",
	    .plan = PLAN(ROW("web", "0", "start", "m1", "")) },
	  "enter start\n" LATER(20) CRASHES(5) LATER(11) CRASHES(6)
	  "= start" },
	{ "crashes do not count while another service starts",
	  { .manifest = SHOP(SERVICE("web", "") "," SERVICE("db", "")),
	    .plan = PLAN(ROW("web", "0", "start", "m1", "") "," ROW("db", "0", "start", "m2", "")) },
	  "enter start\n" LATER(20) CRASHES(5) LATER(11) CRASHES(6)
	  "< m2 start " STATE("shop.db.0.d2", "ready") "\n"
	  LATER(3) CRASHES(8)
	  "= start\n"
	  LATER(3) CRASHES(9)
	  "fails FAILED has exited 9 times" },
};
/* clang-format on */

int main(void)
{
	return rows_run(rows, ARRAY_SIZE(rows));
}
