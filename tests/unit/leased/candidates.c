/* Tests the phases of a rollout that prepare and start its candidates. */
#include "tests/lib/rollouts/rows.h"

#define PREPARE                                                                                \
	"{\"namespace\":\"shop\",\"epoch\":3,\"deploy\":\"d2\",\"generation\":1,\"opened\":5," \
	"\"image\":\"w:2\",\"pull\":\"missing\""
#define PLAN_IMAGE                                                                         \
	"{\"namespace\":\"shop\",\"head\":5,\"sequence\":4,\"changes\":true,\"images\":[{" \
	"\"service\":"                                                                     \
	"\"web\",\"digest\":\"sha256:2\",\"machine\":\"m3\"}],\"slots\":[" ROW(            \
		"web", "0", "start", "m1", "") "," ROW("web", "1", "start", "m2", "") "]}"

#define WITHOUT_DATA                                                                          \
	"{\"namespace\":\"shop\",\"head\":5,\"sequence\":4,\"changes\":true,\"slots\":[" ROW( \
		"web", "0", "start", "m2", ",\"without_data\":true") "]}"
#define PULLED(volumes)                                                                          \
	"< m2 prepare {\"state\":\"ready\",\"digest\":\"sha256:2\",\"seen\":{\"image\":\"w:2\"," \
	"\"volumes\":[" volumes "]}}\n"
#define MOUNTING                                                                                  \
	"{\"namespace\":\"shop\",\"services\":{\"web\":{\"image\":\"w:2\",\"mounts\":[{\"bind\":" \
	"\"/srv/a\",\"target\":\"/data\"}]}}}"
#define IN_PLACE(more)                                                             \
	"{\"namespace\":\"shop\",\"head\":5,\"sequence\":4,\"changes\":true," more \
	"\"slots\":[" ROW("web", "0", "replace", "m2", ",\"old\":\"shop.web.0.d1\"") "]}"
#define WARNED                                                                                   \
	"\"warning_details\":[{\"kind\":\"image-volume-unmounted\",\"object\":\"web\",\"what\":" \
	"\"-\"}],"

/* Each line is one line of the script. */
/* clang-format off */
static const struct script_row rows[] = {
	/* --- prepare, start */
	{ "an image is fetched once for each machine",
	  { .manifest = WEB, .head = HEAD, .plan = REPLACE },
	  "enter prepare\n"
	  "> m1 agentd.prepare " PREPARE ",\"committed\":\"sha256:1\"}\n"
	  ">\n"
	  "< m1 prepare {\"state\":\"pulling\"}\n"
	  ">\n"
	  "tick 1\n"
	  "> m1 agentd.prepare\n"
	  "< m1 prepare {\"state\":\"ready\",\"digest\":\"sha256:2\",\"reference\":\"w@sha256:r\"}\n"
	  "> m2 agentd.prepare " PREPARE ",\"digest\":\"sha256:2\",\"reference\":\"w@sha256:r\",\"from\":\"m1\",\"name\":\"w:2\"}\n"
	  ">\n"
	  "< m2 prepare {\"state\":\"failed\",\"reason\":\"no space\"}\n"
	  "fails FAILED no space\n"
	  "= close" },
	{ "a slot does not leave the data in a VOLUME that only the pull has shown",
	  { .manifest = WEB, .head = HEAD, .plan = WITHOUT_DATA },
	  "enter prepare\n" PULLED("\"/data\"") "fails FAILED its image's VOLUME /data is on machine m1" },
	{ "a VOLUME that only the pull has shown does not cover a part of a mount",
	  { .manifest = MOUNTING, .head = HEAD, .plan = IN_PLACE("") },
	  "enter prepare\n" PULLED("\"/data/db\"") "fails FAILED would hide a part of /data" },
	{ "  but may lie elsewhere",
	  { .manifest = MOUNTING, .head = HEAD, .plan = IN_PLACE("") },
	  "enter prepare\n" PULLED("\"/cache\"") "= names" },
	{ "  or follow a VOLUME of the old image",
	  { .manifest = MOUNTING, .head = HEAD, .plan = IN_PLACE(WARNED) },
	  "enter prepare\n" PULLED("\"/data/db\"") "= names" },
	{ "a slot moves if the image has none",
	  { .manifest = WEB, .head = HEAD, .plan = WITHOUT_DATA },
	  "enter prepare\n" PULLED("") "= start" },
	{ "an image that the plan knows is fetched on all machines at once",
	  { .manifest = WEB, .head = HEAD, .plan = PLAN_IMAGE },
	  "enter prepare\n"
	  "> m1 agentd.prepare " PREPARE ",\"digest\":\"sha256:2\",\"from\":\"m3\",\"name\":\"w:2\"}\n"
	  "> m2 agentd.prepare " PREPARE ",\"digest\":\"sha256:2\",\"from\":\"m3\",\"name\":\"w:2\"}\n"
	  ">\n"
	  "< m1 prepare {\"state\":\"ready\",\"digest\":\"sha256:2\"}\n"
	  "= prepare\n"
	  "< m2 prepare {\"state\":\"ready\",\"digest\":\"sha256:2\"}\n"
	  "= start" },
	{ "an instance that has ended is replaced though its image has not changed",
	  { .manifest = ALWAYS, .head = HEAD_ALWAYS, .plan = STOP_FIRST },
	  "enter lock\n"
	  "< m1 lock {\"instances\":[" INSTANCE("shop.web.0.d1", "failed") "]}\n"
	  "= prepare\n"
	  "> m1 agentd.prepare\n"
	  "< m1 prepare {\"state\":\"ready\",\"digest\":\"sha256:1\"}\n"
	  "= start" },
	{ "one that runs is kept then",
	  { .manifest = ALWAYS, .head = HEAD_ALWAYS, .plan = STOP_FIRST },
	  "enter lock\n"
	  "< m1 lock {\"instances\":[" INSTANCE("shop.web.0.d1", "unready") "]}\n"
	  "< m1 prepare {\"state\":\"ready\",\"digest\":\"sha256:1\"}\n"
	  "= manifest" },
	{ "a candidate is ready once its fact is stored",
	  { .manifest = WEB, .head = HEAD, .plan = KEEP_AND_START },
	  "enter start\n"
	  "> m2 agentd.start\n"
	  "< m2 start {\"instance\":" INSTANCE("shop.web.1.d2", "ready") "}\n"
	  "= start\n"
	  "tick 1\n"
	  "> m2 agentd.start\n"
	  "< m2 start " STATE("shop.web.1.d2", "ready") "\n"
	  "= manifest" },
	{ "a candidate that was removed from outside fails the deploy",
	  { .manifest = WEB, .head = HEAD, .plan = KEEP_AND_START },
	  "enter start\n"
	  "> m2 agentd.start\n"
	  "< m2 start {\"instance\":" INSTANCE("shop.web.1.d2", "gone") "}\n"
	  "fails FAILED stopped or removed outside this deploy\n"
	  "= abort\n"
	  "> m2 agentd.remove" },
	{ "progress of an agent makes the rollout repeat its request at once",
	  { .manifest = WEB, .head = HEAD, .plan = KEEP_AND_START },
	  "enter start\n"
	  "> m2 agentd.start\n"
	  "< m2 start {\"instance\":" INSTANCE("shop.web.1.d2", "starting") "}\n"
	  ">\n"
	  "progress shop.web.1.d2 starting\n"
	  ">\n"
	  "progress shop.web.1.d2 ready\n"
	  "> m2 agentd.start" },
	{ "an agent without an answer for 25 s fails the deploy",
	  { .manifest = WEB, .head = HEAD, .plan = KEEP_AND_START },
	  "enter start\n"
	  "> m2 agentd.start\n"
	  "! m2 start TIMEOUT\n"
	  "= start\n"
	  "tick 1\n"
	  "> m2 agentd.start\n"
	  "lease held\n"
	  "tick 22\n"
	  "! m2 start TIMEOUT\n"
	  "= start\n"
	  "tick 3\n"
	  "! m2 start TIMEOUT away\n"
	  "fails TIMEOUT away\n"
	  "= abort\n"
	  "> m2 agentd.remove\n"
	  "! m2 remove TIMEOUT away\n"
	  "= close" },
	{ "pre_deploy runs after its dependency is ready and before its candidate",
	  { .manifest = PRE, .plan = PLAN(ROW("db", "0", "start", "m1", "") "," ROW("web", "0", "start", "m1", "")) },
	  "enter start\n"
	  "> m1 agentd.start\n"
	  ">\n"
	  "< m1 start " STATE("shop.db.0.d2", "ready") "\n"
	  "> m1 agentd.run\n"
	  ">\n"
	  "< m1 run {\"state\":\"running\"}\n"
	  ">\n"
	  "tick 1\n"
	  "> m1 agentd.run\n"
	  "< m1 run {\"state\":\"done\"}\n"
	  "> m1 agentd.start\n"
	  ">" },
	{ "a deploy that is cancelled ends its pre_deploy command",
	  { .manifest = PRE, .plan = PLAN(ROW("db", "0", "start", "m1", "") "," ROW("web", "0", "start", "m2", "")) },
	  "enter start\n"
	  "> m1 agentd.start\n"
	  "< m1 start " STATE("shop.db.0.d2", "ready") "\n"
	  "> m2 agentd.run\n"
	  "< m2 run {\"state\":\"running\"}\n"
	  "cancel\n"
	  "= abort\n"
	  "> m1 agentd.remove {\"namespace\":\"shop\",\"epoch\":3,\"deploy\":\"d2\",\"generation\":1,\"opened\":5,\"instance\":\"shop.db.0.d2\"\n"
	  "> m2 agentd.remove {\"namespace\":\"shop\",\"epoch\":3,\"deploy\":\"d2\",\"generation\":1,\"opened\":5,\"instance\":\"shop.web.-1.d2\"\n"
	  ">\n"
	  "< m1 remove {}\n"
	  "= abort\n"
	  "< m2 remove {}\n"
	  "= close" },
	{ "stop-first: drain, wait for connections, stop, start",
	  { .manifest = WEB, .head = HEAD, .plan = STOP_FIRST },
	  "enter start\n"
	  "notes shop.web.0.d1 on machine m1: web/0 is stopping\n"
	  "> m1 agentd.drain\n"
	  ">\n"
	  "< m1 drain " STATE("shop.web.0.d1", "draining") "\n"
	  "> m1 routed.drained {\"instances\":[\"shop.web.0.d1\"],\"wanted\":{\"generation\":1,\"intent\":5,\"facts\":7},\"wait_ms\":2000,\"streams_ms\":2000}\n"
	  "> m2 routed.drained\n"
	  ">\n"
	  "< m1 drained {}\n"
	  ">\n"
	  "< m2 drained {}\n"
	  "> m1 agentd.stop\n"
	  "< m1 stop " STATE("shop.web.0.d1", "stopped") "\n"
	  "> m1 agentd.start\n"
	  ">\n"
	  "< m1 start " STATE("shop.web.0.d2", "failed") "\n"
	  "= abort\n"
	  "> m1 agentd.remove\n"
	  "< m1 remove {}\n"
	  "> m1 agentd.resume\n"
	  "< m1 resume " STATE("shop.web.0.d1", "unready") "\n"
	  "= resume\n"
	  "tick 1\n"
	  "> m1 agentd.resume\n"
	  "< m1 resume " STATE("shop.web.0.d1", "ready") "\n"
	  "= close" },
	{ "an old instance that does not stop ends the deploy",
	  { .manifest = WEB, .head = HEAD, .plan = STOP_FIRST },
	  "enter start\n"
	  "< m1 drain " STATE("shop.web.0.d1", "draining") "\n"
	  "< m1 drained {}\n"
	  "< m2 drained {}\n"
	  "> m1 agentd.stop\n"
	  "< m1 stop " STATE("shop.web.0.d1", "draining") "\n"
	  "lease held\n"
	  "tick 20\n"
	  "< m1 stop " STATE("shop.web.0.d1", "draining") "\n"
	  "lease held\n"
	  "tick 20\n"
	  "< m1 stop " STATE("shop.web.0.d1", "draining") "\n"
	  "fails FAILED the instance is still not stopped after" },
	{ "one whose draining nobody can learn, too",
	  { .manifest = WEB, .head = HEAD, .plan = STOP_FIRST },
	  "enter start\n"
	  "< m1 drain {\"instance\":" INSTANCE("shop.web.0.d1", "draining") "}\n"
	  "tick 20\n"
	  "< m1 drain {\"instance\":" INSTANCE("shop.web.0.d1", "draining") "}\n"
	  "= start\n"
	  "lease held\n"
	  "tick 6\n"
	  "< m1 drain {\"instance\":" INSTANCE("shop.web.0.d1", "draining") "}\n"
	  "fails FAILED the instance is still not reported as draining after\n"
	  "= resume" },
	{ "a grace of hours ends before the held requests fail",
	  { .manifest = WEB, .head = HEAD_LONG, .plan = STOP_FIRST },
	  "enter start\n"
	  "> m1 agentd.drain\n"
	  "< m1 drain " STATE("shop.web.0.d1", "draining") "\n"
	  "> m1 routed.drained {\"instances\":[\"shop.web.0.d1\"],\"wanted\":{\"generation\":1,\"intent\":5,\"facts\":7},\"wait_ms\":20000,\"streams_ms\":2000}\n"
	  "> m2 routed.drained\n"
	  "< m2 drained {}\n"
	  "< m1 drained {\"connections\":2}\n"
	  ">\n"
	  "tick 1\n"
	  "> m1 routed.drained\n"
	  "< m1 drained {}\n"
	  "> m1 agentd.stop" },
	{ "pre_deploy gets the service's volumes, and which of them are new",
	  { .manifest = VOLUMES, .plan = PLAN_VOLUMES },
	  "enter start\n"
	  "> m1 agentd.run {\"namespace\":\"shop\",\"epoch\":3,\"deploy\":\"d2\",\"generation\":1,\"opened\":5,\"service\":{\"image\":\"w:2\",\"replicas\":1,\"stop_grace\":\"10s\",\"mounts\":[{\"tmpfs\":\"64M\",\"target\":\"/t\"},{\"volume\":\"data\",\"target\":\"/d\"},{\"volume\":\"old\",\"target\":\"/o\"}],\"pre_deploy\":{\"command\":[\"/m\"],\"timeout\":\"5m\"},\"name\":\"web\"},\"volumes\":{\"data\":{},\"old\":{}},\"new_volumes\":[\"data\"]}" },
	{ "a restore from a backup runs no pre_deploy",
	  { .manifest = PRE, .verb = VERB_RECOVER, .plan = PLAN(ROW("db", "0", "start", "m1", "") "," ROW("web", "0", "start", "m1", "")) },
	  "enter start\n"
	  "> m1 agentd.start\n"
	  "< m1 start " STATE("shop.db.0.d2", "ready") "\n"
	  "> m1 agentd.start\n"
	  ">" },
	{ "except for a volume that the backup lacks",
	  { .manifest = VOLUMES, .verb = VERB_RECOVER, .plan = PLAN_VOLUMES },
	  "enter start\n"
	  "> m1 agentd.run" },
	{ "a pre_deploy without an answer fails the deploy",
	  { .manifest = VOLUMES, .plan = PLAN_VOLUMES },
	  "enter start\n"
	  "! m1 run REFUSED no\n"
	  "fails REFUSED no" },
	{ "an image that cannot be fetched fails the deploy",
	  { .manifest = WEB, .head = HEAD, .plan = REPLACE },
	  "enter prepare\n"
	  "< m1 prepare {\"state\":\"pulling\"}\n"
	  "tick 1\n"
	  "> m1 agentd.prepare\n"
	  "< m1 prepare {\"state\":\"failed\"}\n"
	  "fails FAILED cannot start service web on machine m1: its image is not available" },
	{ "a machine that refuses to fetch it, too",
	  { .manifest = WEB, .head = HEAD, .plan = REPLACE },
	  "enter prepare\n"
	  "! m1 prepare REFUSED no\n"
	  "fails REFUSED no\n"
	  "= close" },
	{ "a candidate that is gone fails the deploy",
	  { .manifest = WEB, .plan = TWO_ON_M1 },
	  "enter start\n"
	  "< m1 start " STATE("shop.web.0.d2", "gone") "\n"
	  "fails FAILED it was stopped or removed outside this deploy" },
	{ "a candidate that is stopped fails the deploy",
	  { .manifest = WEB, .plan = TWO_ON_M1 },
	  "enter start\n"
	  "< m1 start " STATE("shop.web.0.d2", "stopped") "\n"
	  "fails FAILED it was stopped or removed outside this deploy" },
	{ "a candidate that is draining fails the deploy",
	  { .manifest = WEB, .plan = TWO_ON_M1 },
	  "enter start\n"
	  "< m1 start " STATE("shop.web.0.d2", "draining") "\n"
	  "fails FAILED it was stopped or removed outside this deploy" },
	{ "one that is pulling is waited for, and not for ever",
	  { .manifest = WEB, .plan = TWO_ON_M1 },
	  "enter start\n"
	  "< m1 start " STATE("shop.web.0.d2", "pulling") "\n"
	  "< m1 start " STATE("shop.web.1.d2", "ready") "\n"
	  "= start\n"
	  "lease held\n"
	  "tick 20\n"
	  "> m1 agentd.start\n"
	  "< m1 start " STATE("shop.web.0.d2", "pulling") "\n"
	  "lease held\n"
	  "tick 20\n"
	  "> m1 agentd.start\n"
	  "< m1 start " STATE("shop.web.0.d2", "pulling") "\n"
	  "lease held\n"
	  "tick 20\n"
	  "> m1 agentd.start\n"
	  "< m1 start " STATE("shop.web.0.d2", "pulling") "\n"
	  "lease held\n"
	  "tick 20\n"
	  "> m1 agentd.start\n"
	  "< m1 start " STATE("shop.web.0.d2", "pulling") "\n"
	  "lease held\n"
	  "tick 20\n"
	  "> m1 agentd.start\n"
	  "< m1 start " STATE("shop.web.0.d2", "pulling") "\n"
	  "lease held\n"
	  "tick 20\n"
	  "> m1 agentd.start\n"
	  "< m1 start " STATE("shop.web.0.d2", "pulling") "\n"
	  "lease held\n"
	  "tick 20\n"
	  "> m1 agentd.start\n"
	  "< m1 start " STATE("shop.web.0.d2", "pulling") "\n"
	  "lease held\n"
	  "tick 20\n"
	  "> m1 agentd.start\n"
	  "< m1 start " STATE("shop.web.0.d2", "pulling") "\n"
	  "lease held\n"
	  "tick 20\n"
	  "> m1 agentd.start\n"
	  "< m1 start " STATE("shop.web.0.d2", "pulling") "\n"
	  "lease held\n"
	  "tick 20\n"
	  "< m1 start " STATE("shop.web.0.d2", "pulling") "\n"
	  "lease held\n"
	  "tick 12\n"
	  "< m1 start " STATE("shop.web.0.d2", "pulling") "\n"
	  "= start\n"
	  "tick 1\n"
	  "< m1 start " STATE("shop.web.0.d2", "pulling") "\n"
	  "fails FAILED it is still pulling after" },
	{ "one that is created is waited for, and not for ever",
	  { .manifest = WEB, .plan = TWO_ON_M1 },
	  "enter start\n"
	  "< m1 start " STATE("shop.web.0.d2", "created") "\n"
	  "< m1 start " STATE("shop.web.1.d2", "ready") "\n"
	  "= start\n"
	  "lease held\n"
	  "tick 20\n"
	  "> m1 agentd.start\n"
	  "< m1 start " STATE("shop.web.0.d2", "created") "\n"
	  "lease held\n"
	  "tick 20\n"
	  "> m1 agentd.start\n"
	  "< m1 start " STATE("shop.web.0.d2", "created") "\n"
	  "lease held\n"
	  "tick 20\n"
	  "> m1 agentd.start\n"
	  "< m1 start " STATE("shop.web.0.d2", "created") "\n"
	  "lease held\n"
	  "tick 20\n"
	  "> m1 agentd.start\n"
	  "< m1 start " STATE("shop.web.0.d2", "created") "\n"
	  "lease held\n"
	  "tick 20\n"
	  "> m1 agentd.start\n"
	  "< m1 start " STATE("shop.web.0.d2", "created") "\n"
	  "lease held\n"
	  "tick 20\n"
	  "> m1 agentd.start\n"
	  "< m1 start " STATE("shop.web.0.d2", "created") "\n"
	  "lease held\n"
	  "tick 20\n"
	  "> m1 agentd.start\n"
	  "< m1 start " STATE("shop.web.0.d2", "created") "\n"
	  "lease held\n"
	  "tick 20\n"
	  "> m1 agentd.start\n"
	  "< m1 start " STATE("shop.web.0.d2", "created") "\n"
	  "lease held\n"
	  "tick 20\n"
	  "> m1 agentd.start\n"
	  "< m1 start " STATE("shop.web.0.d2", "created") "\n"
	  "lease held\n"
	  "tick 20\n"
	  "< m1 start " STATE("shop.web.0.d2", "created") "\n"
	  "lease held\n"
	  "tick 12\n"
	  "< m1 start " STATE("shop.web.0.d2", "created") "\n"
	  "= start\n"
	  "tick 1\n"
	  "< m1 start " STATE("shop.web.0.d2", "created") "\n"
	  "fails FAILED it is still created after" },
	{ "one that is starting is waited for, and not for ever",
	  { .manifest = WEB, .plan = TWO_ON_M1 },
	  "enter start\n"
	  "< m1 start " STATE("shop.web.0.d2", "starting") "\n"
	  "< m1 start " STATE("shop.web.1.d2", "ready") "\n"
	  "= start\n"
	  "lease held\n"
	  "tick 20\n"
	  "> m1 agentd.start\n"
	  "< m1 start " STATE("shop.web.0.d2", "starting") "\n"
	  "lease held\n"
	  "tick 20\n"
	  "> m1 agentd.start\n"
	  "< m1 start " STATE("shop.web.0.d2", "starting") "\n"
	  "lease held\n"
	  "tick 20\n"
	  "> m1 agentd.start\n"
	  "< m1 start " STATE("shop.web.0.d2", "starting") "\n"
	  "lease held\n"
	  "tick 20\n"
	  "> m1 agentd.start\n"
	  "< m1 start " STATE("shop.web.0.d2", "starting") "\n"
	  "lease held\n"
	  "tick 20\n"
	  "> m1 agentd.start\n"
	  "< m1 start " STATE("shop.web.0.d2", "starting") "\n"
	  "lease held\n"
	  "tick 20\n"
	  "> m1 agentd.start\n"
	  "< m1 start " STATE("shop.web.0.d2", "starting") "\n"
	  "lease held\n"
	  "tick 20\n"
	  "> m1 agentd.start\n"
	  "< m1 start " STATE("shop.web.0.d2", "starting") "\n"
	  "lease held\n"
	  "tick 20\n"
	  "> m1 agentd.start\n"
	  "< m1 start " STATE("shop.web.0.d2", "starting") "\n"
	  "lease held\n"
	  "tick 20\n"
	  "> m1 agentd.start\n"
	  "< m1 start " STATE("shop.web.0.d2", "starting") "\n"
	  "lease held\n"
	  "tick 20\n"
	  "< m1 start " STATE("shop.web.0.d2", "starting") "\n"
	  "lease held\n"
	  "tick 12\n"
	  "< m1 start " STATE("shop.web.0.d2", "starting") "\n"
	  "= start\n"
	  "tick 1\n"
	  "< m1 start " STATE("shop.web.0.d2", "starting") "\n"
	  "fails FAILED it is still starting after" },
	{ "one that is unready is waited for, and not for ever",
	  { .manifest = WEB, .plan = TWO_ON_M1 },
	  "enter start\n"
	  "< m1 start " STATE("shop.web.0.d2", "unready") "\n"
	  "< m1 start " STATE("shop.web.1.d2", "ready") "\n"
	  "= start\n"
	  "lease held\n"
	  "tick 20\n"
	  "> m1 agentd.start\n"
	  "< m1 start " STATE("shop.web.0.d2", "unready") "\n"
	  "lease held\n"
	  "tick 20\n"
	  "> m1 agentd.start\n"
	  "< m1 start " STATE("shop.web.0.d2", "unready") "\n"
	  "lease held\n"
	  "tick 20\n"
	  "> m1 agentd.start\n"
	  "< m1 start " STATE("shop.web.0.d2", "unready") "\n"
	  "lease held\n"
	  "tick 20\n"
	  "> m1 agentd.start\n"
	  "< m1 start " STATE("shop.web.0.d2", "unready") "\n"
	  "lease held\n"
	  "tick 20\n"
	  "> m1 agentd.start\n"
	  "< m1 start " STATE("shop.web.0.d2", "unready") "\n"
	  "lease held\n"
	  "tick 20\n"
	  "> m1 agentd.start\n"
	  "< m1 start " STATE("shop.web.0.d2", "unready") "\n"
	  "lease held\n"
	  "tick 20\n"
	  "> m1 agentd.start\n"
	  "< m1 start " STATE("shop.web.0.d2", "unready") "\n"
	  "lease held\n"
	  "tick 20\n"
	  "> m1 agentd.start\n"
	  "< m1 start " STATE("shop.web.0.d2", "unready") "\n"
	  "lease held\n"
	  "tick 20\n"
	  "> m1 agentd.start\n"
	  "< m1 start " STATE("shop.web.0.d2", "unready") "\n"
	  "lease held\n"
	  "tick 20\n"
	  "< m1 start " STATE("shop.web.0.d2", "unready") "\n"
	  "lease held\n"
	  "tick 12\n"
	  "< m1 start " STATE("shop.web.0.d2", "unready") "\n"
	  "= start\n"
	  "tick 1\n"
	  "< m1 start " STATE("shop.web.0.d2", "unready") "\n"
	  "fails FAILED it is still unready after" },
	{ "agentd's hint is the next step, whatever its words are",
{ .manifest = WEB, .plan = TWO_ON_M1 },
"enter start\n"
"< m1 start {\"instance\":{\"id\":\"shop.web.0.d2\",\"namespace\":\"shop\","
"\"service\":\"web\",\"deploy\":\"d2\",\"state\":\"failed\","
"\"reason\":\"a; rename it\",\"cause\":\"other\",\"hint\":\"rename it\"}}\n"
"state hint rename it" },
{ "a full disk is not blamed on the service",
	  { .manifest = WEB, .plan = TWO_ON_M1 },
	  "enter start\n"
	  "< m1 start {\"instance\":{\"id\":\"shop.web.0.d2\",\"namespace\":\"shop\","
	  "\"service\":\"web\",\"deploy\":\"d2\",\"state\":\"failed\","
	  "\"reason\":\"exited: no space left on device\"}}\n"
	  "state hint free up space on that machine, then deploy again" },
	{ "a machine that has seen a higher epoch ends the start",
	  { .manifest = WEB, .plan = TWO_ON_M1 },
	  "enter start\n"
	  "! m1 start FENCED no\n"
	  "= end\n"
	  "fails FENCED no" },
	{ "an old instance is asked to stop once a second",
	  { .manifest = WEB, .head = HEAD, .plan = STOP_FIRST },
	  "enter start\n"
	  "< m1 drain " STATE("shop.web.0.d1", "draining") "\n"
	  "< m1 drained {}\n"
	  "< m2 drained {}\n"
	  "> m1 agentd.drain\n"
	  "> m1 routed.drained\n"
	  "> m2 routed.drained\n"
	  "> m1 agentd.stop\n"
	  "< m1 stop " STATE("shop.web.0.d1", "draining") "\n"
	  ">\n"
	  "tick 1\n"
	  "> m1 agentd.stop\n"
	  "! m1 stop REFUSED no\n"
	  "fails REFUSED no" },
	{ "an old instance is asked to drain once a second",
	  { .manifest = WEB, .head = HEAD, .plan = STOP_FIRST },
	  "enter start\n"
	  "> m1 agentd.drain\n"
	  "< m1 drain {\"instance\":" INSTANCE("shop.web.0.d1", "draining") "}\n"
	  ">\n"
	  "tick 1\n"
	  "> m1 agentd.drain\n"
	  "! m1 drain REFUSED no\n"
	  "fails REFUSED no" },
	{ "an old instance that is gone is replaced",
	  { .manifest = WEB, .head = HEAD, .plan = STOP_FIRST },
	  "enter start\n"
	  "< m1 drain {}\n"
	  "< m1 drained {}\n"
	  "< m2 drained {}\n"
	  "> m1 agentd.stop\n"
	  "< m1 stop {}\n"
	  "> m1 agentd.start" },
	{ "one that has failed, too",
	  { .manifest = WEB, .head = HEAD, .plan = STOP_FIRST },
	  "enter start\n"
	  "< m1 drain " STATE("shop.web.0.d1", "failed") "\n"
	  "< m1 drained {}\n"
	  "< m2 drained {}\n"
	  "> m1 agentd.stop\n"
	  "< m1 stop " STATE("shop.web.0.d1", "failed") "\n"
	  "> m1 agentd.start" },
	{ "connections that do not end within the grace period are cut",
	  { .manifest = WEB, .head = HEAD, .plan = STOP_FIRST },
	  "enter start\n"
	  "< m1 drain " STATE("shop.web.0.d1", "draining") "\n"
	  "< m2 drained {}\n"
	  "tick 2\n"
	  "< m1 drained {\"connections\":2}\n"
	  "notes 2 connections were still open on machine m1 after the grace period\n"
	  "> m1 agentd.stop" },
	{ "a gateway that cannot count them is not waited for longer",
	  { .manifest = WEB, .head = HEAD, .plan = STOP_FIRST },
	  "enter start\n"
	  "< m1 drain " STATE("shop.web.0.d1", "draining") "\n"
	  "< m2 drained {}\n"
	  "tick 2\n"
	  "! m1 drained TIMEOUT\n"
	  "notes cannot count the connections of the gateway on machine m1: no answer\n"
	  "> m1 agentd.stop" },
	{ "two slots of a machine share one fetch",
	  { .manifest = WEB, .plan = TWO_ON_M1 },
	  "enter prepare\n"
	  "> m1 agentd.prepare\n"
	  ">\n"
	  "< m1 prepare {\"state\":\"ready\",\"digest\":\"sha256:2\"}\n"
	  "= start" },
	{ "a renamed service stops on all its machines at once",
	  { .manifest = "{\"namespace\":\"shop\",\"services\":{\"www\":{\"image\":\"w:2\",\"replicas\":2,\"update\":\"stop-first\"}}}",
	    .head = HEAD,
	    .plan = PLAN(ROW("www", "0", "start", "m1", "") "," ROW("www", "1", "start", "m2", "") ","
			 ROW("web", "0", "remove", "m1", ",\"old\":\"shop.web.0.d1\",\"update\":\"stop-first\"") ","
			 ROW("web", "1", "remove", "m2", ",\"old\":\"shop.web.1.d1\",\"update\":\"stop-first\"")) },
	  "enter start\n"
	  "> m1 agentd.drain\n"
	  "> m2 agentd.drain" },
};
/* clang-format on */

/* Plans `n` slots on m1 and the rows of `more`, expects `started` starts on m1, and runs `then`. */
static void many(const char *name, int n, const char *more, int started, const char *then)
{
	_cleanup_(strbuf_clear) struct strbuf slots = STRBUF_INIT, script = STRBUF_INIT;
	_cleanup_free_ char *plan = NULL, *problem = NULL;

	for (int i = 0; i < n; i++)
		strbuf_printf(&slots, "%s" ROW("web", "%d", "start", "m1", ""), i ? "," : "", i);
	plan = xasprintf(PLAN("%s%s"), slots.text, more);
	strbuf_puts(&script, "enter start\n");
	for (int i = 0; i < started; i++)
		strbuf_puts(&script, "> m1 agentd.start\n");
	strbuf_puts(&script, then);
	problem =
		script_run(&(struct script_options){ .manifest = WEB, .plan = plan }, script.text);
	is(problem, NULL, name);
}

int main(void)
{
	/* clang-format off */
	many("a machine creates 64 containers at once, and the next when one runs",
	     66, "," ROW("web", "66", "start", "m2", ""), 64,
	     "> m2 agentd.start\n>\n"
	     "< m1 start " STATE("shop.web.0.d2", "created") "\n>\n"
	     "< m1 start " STATE("shop.web.1.d2", "starting") "\n"
	     "> m1 agentd.start\n>\n= start");
	/* clang-format on */
	many("40 candidates are polled every 2 s", 40, "", 40,
	     "! m1 start TIMEOUT\ntick 1\n>\ntick 1\n> m1 agentd.start");
	many("a machine fails the deploy only 25 s after its last progress", 40, "", 40,
	     "tick 20\nlease held\nprogress shop.web.5.d2 created\n"
	     "tick 20\nlease held\n! m1 start TIMEOUT\n= start\n"
	     "tick 6\n! m1 start TIMEOUT away\nfails TIMEOUT away");
	return rows_run(rows, ARRAY_SIZE(rows));
}
