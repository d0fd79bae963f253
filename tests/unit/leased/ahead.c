/* Tests which answers to early requests a rollout uses, and which it requests again. */
#include "tests/lib/rollouts/rows.h"

/* clang-format off */
#define UNCHANGED "{\"namespace\":\"shop\",\"head\":4}"
#define START PLAN(ROW("web", "1", "start", "m2", ""))
#define PROBED "{\"instances\":[" STATE("shop.web.1.d2", "ready") "]}"
#define PLANNED_EARLY \
	"enter lease\n" \
	"> read last PLOYZ_INTENT\n" \
	"> lease take\n" \
	"read 4 " HEAD "\n" \
	"> m1 placerd.plan\n" \
	"< m1 plan " UNCHANGED "\n"
#define FENCING \
	"enter list\n" \
	"> m1 agentd.fence\n" \
	"> m2 agentd.fence\n" \
	"> m1 placerd.plan\n" \
	"< m1 plan " REPLACE "\n" \
	"< m1 fence {\"engine\":true}\n"
#define PROBED_EARLY \
	"enter lock\n" \
	"> m2 agentd.lock\n" \
	"< m2 lock {}\n" \
	"> m2 agentd.prepare\n" \
	"< m2 prepare {\"state\":\"ready\",\"digest\":\"sha256:2\"}\n" \
	"> read last PLOYZ_MANIFESTS\n" \
	"> m2 agentd.start\n" \
	"< m2 start " STATE("shop.web.1.d2", "ready") "\n" \
	"read\n" \
	"> append\n" \
	"> m2 agentd.probe\n" \
	"< m2 probe " PROBED "\n"

static const struct script_row rows[] = {
	{ "a plan from before the lease counts if the head is the same",
	  { .ahead = true, .manifest = WEB },
	  PLANNED_EARLY
	  "lease held\n"
	  "> read last PLOYZ_INTENT\n"
	  "read 4 " HEAD "\n"
	  "> read last PLOYZ_STATUS\n"
	  "tick 1\n"
	  "> m1 agentd.list\n" },
	{ "after another entry, the plan is made again",
	  { .ahead = true, .manifest = WEB },
	  PLANNED_EARLY
	  "lease held\n"
	  "> read last PLOYZ_INTENT\n"
	  "read 5 " HEAD "\n"
	  "> m1 placerd.plan\n" },
	{ "so it is after a wait for the lease",
	  { .ahead = true, .manifest = WEB },
	  PLANNED_EARLY
	  "tick 2\n"
	  "lease held\n"
	  "> read last PLOYZ_INTENT\n"
	  "read 4 " HEAD "\n"
	  "> m1 placerd.plan\n" },
	{ "a plan from during the fencing counts if nothing is left over",
	  { .ahead = true, .manifest = WEB, .head = HEAD, .plan = REPLACE },
	  FENCING
	  "< m2 fence {\"engine\":true}\n"
	  "tick 1\n"
	  "> m1 agentd.lock\n" },
	{ "it does not count if a machine has had to be asked again",
	  { .ahead = true, .manifest = WEB, .head = HEAD, .plan = REPLACE },
	  FENCING
	  "unreached m2\n"
	  "! m2 fence TIMEOUT\n"
	  "= plan\n"
	  "> m1 placerd.plan\n" },
	{ "a query from during the append of the manifest counts",
	  { .ahead = true, .manifest = WEB, .head = HEAD, .plan = START },
	  PROBED_EARLY
	  "write done 10\n"
	  ">\n"
	  "tick 1\n"
	  "= commit\n" },
	{ "after a slow append, the candidates are queried again",
	  { .ahead = true, .manifest = WEB, .head = HEAD, .plan = START },
	  PROBED_EARLY
	  "tick 1\n"
	  "write done 10\n"
	  "> m2 agentd.probe\n"
	  "= query\n" },
	{ "so they are after an event about one",
	  { .ahead = true, .manifest = WEB, .head = HEAD, .plan = START },
	  PROBED_EARLY
	  "progress shop.web.1.d2 failed\n"
	  "write done 10\n"
	  "> m2 agentd.probe\n"
	  "= query\n" },
	{ "a candidate that was only reported as ready is queried before the commit",
	  { .ahead = true, .manifest = ROUTED, .head = HEAD, .plan = START },
	  "enter start\n"
	  "progress shop.web.1.d2 ready\n"
	  "= manifest\n"
	  "read\n"
	  "write done 10\n"
	  "< m2 probe {\"instances\":[" STATE("shop.web.1.d2", "failed") "]}\n"
	  "fails FAILED was ready but is now failed\n" },
};
/* clang-format on */

int main(void)
{
	return rows_run(rows, ARRAY_SIZE(rows));
}
