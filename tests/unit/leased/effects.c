/* Tests what a deploy that does not commit records: its effects, and its new volumes. */
#include "tests/lib/rollouts/rows.h"

#define DB                                                                                    \
	"{\"namespace\":\"shop\",\"volumes\":{\"data\":{}},\"services\":{\"web\":{\"image\":" \
	"\"w:2\",\"mounts\":[{\"volume\":\"data\",\"target\":\"/d\"}]}}}"
#define LEFT_HEAD                                                                         \
	"{\"namespace\":\"shop\",\"uncommitted\":[{\"name\":\"data\",\"machine\":\"m1\"," \
	"\"uncommitted\":\"d0\"},{\"name\":\"other\",\"machine\":\"m2\",\"uncommitted\":" \
	"\"d0\"}]}"
#define LEFT_PLAN                                                                                \
	"{\"namespace\":\"shop\",\"head\":5,\"changes\":true,\"volumes\":[{\"name\":\"data\","   \
	"\"machine\":\"m1\",\"uncommitted\":\"d0\"}],\"slots\":[" ROW("web", "0", "start", "m1", \
								      "") "]}"

/* Each line is one line of the script. */
/* clang-format off */
#define ENDS "= close\n" "write done 9\n" "lease released\n" "= end\n"
#define REPLACED \
	"enter start\n" \
	"< m1 drain " STATE("shop.web.0.d1", "draining") "\n" \
	"< m1 drained {}\n" \
	"< m2 drained {}\n" \
	"< m1 stop " STATE("shop.web.0.d1", "stopped") "\n" \
	"< m1 start " STATE("shop.web.0.d2", "starting") "\n"

static const struct script_row rows[] = {
	{ "a failed stop-first update lists the restart and the use of the volume",
	  { .manifest = DB, .head = HEAD, .plan = STOP_FIRST },
	  REPLACED
	  "cancel\n"
	  "< m1 remove {}\n"
	  "< m1 resume " STATE("shop.web.0.d1", "ready") "\n"
	  ENDS
	  "state effects known stop:done start:done" },
	{ "an old instance that fails to start again is listed as such",
	  { .manifest = WEB, .head = HEAD, .plan = STOP_FIRST },
	  "enter lock\n"
	  "< m1 lock {\"instances\":[" INSTANCE("shop.web.0.d1", "ready") "]}\n"
	  REPLACED
	  "cancel\n"
	  "< m1 remove {}\n"
	  "< m1 resume " STATE("shop.web.0.d1", "failed") "\n"
	  "write done 9\n"
	  "< m1 unlock {}\n"
	  "lease released\n"
	  "state effects known stop:failed" },
	{ "a holder that loses its lease does not claim a restart",
	  { .manifest = DB, .head = HEAD, .plan = STOP_FIRST },
	  REPLACED
	  "lease lost\n"
	  "state effects known stop:possible start:done" },
	{ "an instance that was only drained is not listed as stopped",
	  { .manifest = DB, .head = HEAD, .plan = STOP_FIRST },
	  "enter start\n"
	  "cancel\n"
	  "< m1 resume " STATE("shop.web.0.d1", "ready") "\n"
	  ENDS
	  "state effects known drain:done" },
	{ "a removed candidate without a volume is no effect",
	  { .manifest = WEB, .head = HEAD, .plan = KEEP_AND_START },
	  "enter start\n"
	  "< m2 start " STATE("shop.web.1.d2", "failed") "\n"
	  "< m2 remove {}\n"
	  ENDS
	  "state effects known" },
	{ "the possible effects are recorded before anything starts",
	  { .manifest = VOLUMES, .plan = PLAN_VOLUMES },
	  "enter prepare\n"
	  "state effects known start:possible pre_deploy:possible volume:possible" },
	{ "a new volume is in the log before a container mounts it, and stays there",
	  { .manifest = VOLUMES, .plan = PLAN_VOLUMES },
	  "enter volumes\n"
	  "> append PLOYZ_INTENT ployz.v1.intent.namespace.shop 5\n"
	  "state volumes data@m1:d2\n"
	  ">\n"
	  "write done 6\n"
	  "> m1 agentd.run\n"
	  "< m1 run {\"state\":\"failed\",\"exit_code\":3}\n"
	  "< m1 remove {}\n"
	  "> append PLOYZ_INTENT ployz.v1.intent.namespace.shop 6\n"
	  "state volumes data@m1:d2\n"
	  ENDS
	  "state effects known pre_deploy:failed volume:done" },
	{ "a pre_deploy command that is cancelled has an unknown result",
	  { .manifest = VOLUMES, .plan = PLAN_VOLUMES },
	  "enter start\n"
	  "< m1 run {\"state\":\"running\"}\n"
	  "cancel\n"
	  "< m1 remove {}\n"
	  ENDS
	  "state effects known pre_deploy:unfinished volume:possible" },
	{ "a volume for which no container was requested is dropped again",
	  { .manifest = VOLUMES, .plan = PLAN_VOLUMES },
	  "enter volumes\n"
	  "cancel\n"
	  "= volumes\n"
	  "write done 6\n"
	  "state volumes none\n"
	  ENDS
	  "state effects known" },
	{ "nothing starts if the volume cannot be recorded",
	  { .manifest = VOLUMES, .plan = PLAN_VOLUMES },
	  "enter volumes\n"
	  "write unknown\n"
	  ENDS
	  "state effects known" },
	{ "or if another deploy has opened the namespace",
	  { .manifest = VOLUMES, .plan = PLAN_VOLUMES },
	  "enter volumes\n"
	  "write conflict\n"
	  "= end\n"
	  "fails FENCED another deploy" },
	{ "the first commit keeps the volumes of failed deploys, and confirms those that it mounts",
	  { .manifest = DB, .head = LEFT_HEAD, .plan = LEFT_PLAN },
	  "enter commit\n"
	  "state volumes data@m1:committed other@m2:d0\n"
	  "write done 6\n"
	  "state effects unknown" },
};
/* clang-format on */

int main(void)
{
	return rows_run(rows, ARRAY_SIZE(rows));
}
