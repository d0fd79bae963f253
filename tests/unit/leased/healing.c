/* Tests that a heal keeps neither an operator nor its other services waiting. */
#include "tests/lib/rollouts/rows.h"

#define TWO                                                                  \
	"{\"namespace\":\"shop\",\"services\":{\"api\":{\"image\":\"a:2\"}," \
	"\"web\":{\"image\":\"w:2\",\"replicas\":2}}}"
#define BOTH ROW("api", "0", "start", "m1", "") "," ROW("web", "0", "start", "m2", "")
#define REPLICAS ROW("web", "0", "start", "m1", "") "," ROW("web", "1", "start", "m2", "")
#define HEAL(rows, more)      \
	{ .manifest = TWO,    \
	  .head = HEAD,       \
	  .plan = PLAN(rows), \
	  .relocation = "{\"from\":[\"m3\"],\"heal\":true" more "}" }
#define ONLY ",\"only\":[\"api\",\"web\"]"
#define YIELDS ",\"yields\":true"

#define PREPARED(machine) "< " machine " prepare {\"state\":\"ready\",\"digest\":\"sha256:2\"}\n"
#define STARTED "enter prepare\n" PREPARED("m1") PREPARED("m2") "= start\n"
#define ANSWER(machine, state, more)                                                             \
	"< " machine " start {\"sequence\":7,\"instance\":{\"id\":\"i\",\"namespace\":\"shop\"," \
	"\"service\":\"web\",\"deploy\":\"d2\",\"state\":\"" state "\"" more "}}\n"
#define ENDED ",\"ended\":\"it ended\""
#define COMMITTED "fenced m1 {}\nfenced m2 {}\nenter commit\nwrite done 6\n= confirm\n"

/* clang-format off */
static const struct script_row rows[] = {
	{ "a scheduled heal yields before its commit", HEAL(BOTH, YIELDS),
	  STARTED "yield\n"
	  "fails LEASE_HELD cancelled by another change\n"
	  "= abort" },
	{ "and leaves its clean-up after it", HEAL(BOTH, YIELDS),
	  COMMITTED "yield\n"
	  "fails CLEANUP_PENDING another change needs the namespace\n"
	  "= release" },
	{ "an operator's heal does not yield", HEAL(BOTH, ""), STARTED "yield\n= start" },
	{ "the first exit ends a heal that names its services", HEAL(BOTH, ONLY),
	  STARTED ANSWER("m2", "starting", ENDED)
	  "fails FAILED service web has exited on machine m2\n"
	  "state failed_service web" },
	{ "but no other heal", HEAL(BOTH, ""), STARTED ANSWER("m2", "starting", ENDED) "= start" },
	{ "an instance that has finished is no failure", HEAL(BOTH, ONLY),
	  STARTED ANSWER("m2", "starting", ENDED ",\"finished\":true") "= start" },
	{ "a service gets 5 s more than twice the time of a ready one", HEAL(BOTH, ONLY),
	  STARTED "tick 2\n" ANSWER("m1", "ready", "") ANSWER("m2", "starting", "")
	  "tick 6\n"
	  "= start\n"
	  "tick 1\n"
	  "fails FAILED service web is slow on machine m2\n"
	  "state failed_service web" },
	{ "slow services all get their time", HEAL(BOTH, ONLY),
	  STARTED ANSWER("m1", "starting", "") ANSWER("m2", "starting", "") "tick 9\n= start" },
	{ "so do the replicas of one service", HEAL(REPLICAS, ONLY),
	  STARTED ANSWER("m1", "ready", "") ANSWER("m2", "starting", "") "tick 9\n= start" },
	{ "an image gets 5 s if another one is there", HEAL(BOTH, ONLY),
	  "enter prepare\n" PREPARED("m2")
	  "tick 4\n"
	  "= prepare\n"
	  "tick 1\n"
	  "fails FAILED service api is slow on machine m1" },
	{ "and its full time otherwise", HEAL(BOTH, ONLY), "enter prepare\ntick 9\n= prepare" },
	{ "the service of a missing image is recorded", HEAL(BOTH, ONLY),
	  "enter prepare\n"
	  "< m1 prepare {\"state\":\"failed\",\"reason\":\"not found\"}\n"
	  "state failed_service api" },
};
/* clang-format on */

int main(void)
{
	return rows_run(rows, ARRAY_SIZE(rows));
}
