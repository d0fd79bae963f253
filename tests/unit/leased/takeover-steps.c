/* Tests the commands of a takeover's phases, and their time limits. */
#include "tests/lib/rollouts/rows.h"

#define SHOP                                                                                      \
	"{\"namespace\":\"shop\",\"volumes\":{\"data\":{\"driver\":\"btrfs\",\"quota\":\"1G\"}}," \
	"\"services\":{\"web\":{\"image\":\"w:2\",\"ready\":{\"restart\":true},"                  \
	"\"mounts\":[{\"volume\":\"data\",\"target\":\"/d\"}]}}}"
#define PROJECT(machine, running)                                                              \
	"{\"machine\":\"" machine "\",\"containers\":[{\"id\":\"c1\",\"name\":\"shop-web-1\"," \
	"\"service\":\"web\",\"image\":\"w:2\",\"digest\":\"sha256:2\",\"running\":" running "}]}"
#define COPYING                                                                                \
	"{\"namespace\":\"shop\",\"head\":5,\"changes\":true,\"volumes\":[{\"name\":\"data\"," \
	"\"machine\":\"m1\",\"new\":true,\"driver\":\"btrfs\",\"source\":\"shop_data\"}],"     \
	"\"slots\":[" ROW("web", "0", "start", "m1", "") "]}"
#define TAKEOVER(running) { .manifest = SHOP, .plan = COPYING, .takeover = PROJECT("m1", running) }
#define DONE " {\"state\":\"done\"}\n"
#define BUSY " {\"state\":\"running\"}\n"
#define LISTED                                                                                  \
	"{\"sources\":[{\"namespace\":\"shop\",\"volume\":\"data\",\"generation\":1,\"state\":" \
	"\"live\",\"bytes\":1000000000}]}"
#define RECEIVE                \
	"< m1 volume.receive " \
	"{\"state\":\"done\",\"ticket\":{\"address\":\"a:1\",\"token\":\"t\"}}\n"
#define DIGEST "< m1 volume.confirm {\"state\":\"done\",\"digest\":\"a\",\"contents\":\"x\"}\n"
#define COPIED RECEIVE "< m1 volume.send" DONE DIGEST DIGEST
#define STARTED "enter takeover\n< m1 takeover" DONE COPIED "= start\n"
#define RETURNING                                                                               \
	"enter takeover\n> m1 agentd.takeover\n< m1 takeover {\"state\":\"failed\",\"reason\":" \
	"\"it does not stop\"}\n= return\nunsent \"project\"\n"
#define EXITS(count)                                                                               \
	"tick 3\n< m1 start {\"sequence\":7,\"instance\":{\"id\":\"shop.web.0.d2\",\"namespace\":" \
	"\"shop\",\"service\":\"web\",\"deploy\":\"d2\",\"state\":\"starting\","                   \
	"\"restarts\":" #count "}}\n"

/* clang-format off */
static const struct script_row rows[] = {
	{ "data without room is refused before anything is copied", TAKEOVER("true"),
	  "enter measure\n"
	  "sent \"takeover\":{\n"
	  "< m1 volume.list " LISTED "\n"
	  "< m1 volume.list {\"free_bytes\":1200000000}\n"
	  "fails REFUSED cannot take over volume shop/data" },
	{ "the first pass precedes the stop, with the driver and the quota of the volume", TAKEOVER("true"),
	  "enter copy\n"
	  "sent \"driver\":\"btrfs\"\n"
	  "sent \"quota\":1073741824\n"
	  "unsent \"disposable\"\n"
	  RECEIVE
	  "sent \"source\":\"shop_data\"\n"
	  "unsent agentd.takeover\n"
	  "< m1 volume.send" DONE RECEIVE
	  "= takeover" },
	{ "the final pass begins after the stop", TAKEOVER("true"),
	  "enter takeover\n"
	  "notes stopping the Compose project on machine m1\n"
	  "unsent \"check\"\n"
	  "< m1 takeover" BUSY
	  "unsent volume.receive\n"
	  "tick 1\n"
	  "< m1 takeover" DONE RECEIVE
	  "sent \"final\":true\n"
	  "= transfer" },
	{ "a deploy without changes leaves the project running",
	  { .manifest = WEB, .head = HEAD, .takeover = PROJECT("m1", "true") },
	  "enter preview\n"
	  "read\n"
	  "< m1 plan {\"namespace\":\"shop\",\"head\":4,\"changes\":false}\n"
	  "< m1 list {}\n"
	  "< m2 list {}\n"
	  "unsent agentd.takeover\n"
	  "= release" },
	{ "a volume with a source is not created empty", TAKEOVER("true"),
	  "enter lock\n"
	  "< m1 lock {}\n"
	  "< m1 volume.list " LISTED "\n"
	  "< m1 volume.list {\"free_bytes\":9000000000,\"pool_bytes\":9000000000}\n"
	  "< m1 prepare {\"state\":\"ready\",\"digest\":\"sha256:2\"}\n"
	  "unsent volume.provide\n"
	  "= copy" },
	{ "the machine of the project is locked, although it gets no instance",
	  { .manifest = WEB, .plan = TWO_ON_M1, .takeover = PROJECT("m2", "true") },
	  "enter lock\n"
	  "< m1 lock {}\n"
	  "sent m2 agentd.lock" },
	{ "a candidate that keeps exiting is given up early, because the site is down", TAKEOVER("true"),
	  STARTED EXITS(1)
	  "= start\n"
	  EXITS(2)
	  "fails FAILED has exited" },
	{ "it gets its time if the project did not run", TAKEOVER("false"),
	  STARTED EXITS(1) EXITS(2) EXITS(3) EXITS(4)
	  "= start" },
	{ "the deploy does not wait for ever for the originals", TAKEOVER("true"),
	  RETURNING
	  "tick 19\n"
	  "= return\n"
	  "tick 2\n"
	  "notes cannot start the Compose project again on machine m1: it has not finished in time\n"
	  "= close\n"
	  "fails FAILED it does not stop" },
	{ "a refusal to start them is a warning", TAKEOVER("true"),
	  RETURNING
	  "! m1 takeover REFUSED no lock\n"
	  "notes cannot start the Compose project again on machine m1: no lock\n"
	  "= close\n"
	  "fails FAILED it does not stop" },
};
/* clang-format on */

int main(void)
{
	return rows_run(rows, ARRAY_SIZE(rows));
}
