/* Tests what a new instance takes over from the old one, and what a pause or a commit waits for. */
#include "tests/lib/rollouts/rows.h"

/* clang-format off */
#define SHOP(web, more) \
	"{\"namespace\":\"shop\",\"volumes\":{\"data\":{\"mode\":\"colocated\"}},\"services\":{\"web\":{\"image\":\"w:2\"" web "}" more "}}"
#define DATA ",\"mounts\":[{\"volume\":\"data\",\"target\":\"/d\"}]"
#define PORT(number) ",\"ports\":{\"p\":{\"port\":" #number "}}"
#define SITE PORT(80) ",\"routes\":[{\"http\":{\"port\":\"p\",\"hosts\":[\"shop.test\"]}}]"
#define TCP(number) PORT(number) ",\"routes\":[{\"tcp\":{\"port\":\"p\",\"listen\":7000}}]"
#define MIGRATES ",\"pre_deploy\":{\"command\":[\"/m\"]}"
#define REPLACES(name, more) ROW(name, "0", "replace", "m1", ",\"old\":\"shop." name ".0.d1\"" more)
#define PAUSES(name) REPLACES(name, ",\"update\":\"stop-first\"")
#define PLAN_WITH(volume, rows) \
	"{\"namespace\":\"shop\",\"head\":5,\"changes\":true,\"continuity\":true,\"volumes\":[{\"name\":\"data\",\"machine\":\"m1\"" volume "}],\"slots\":[" rows "]}"
#define OVERLAP PLAN_WITH("", REPLACES("web", ""))
#define COMMITTED(name, grace) \
	"{\"name\":\"" name "\",\"stop_grace\":\"" grace "\",\"slots\":[{\"slot\":0,\"instance\":\"shop." name ".0.d1\",\"machine\":\"m1\"}]}"
#define HEAD_WITH(more) \
	"{\"namespace\":\"shop\",\"revision\":3,\"deploy\":\"d1\",\"services\":[" COMMITTED("web", "10s") "," COMMITTED("worker", "5m") "]" more "}"
#define HEAD_OF_PAGE(status) \
	"{\"namespace\":\"shop\",\"revision\":3,\"deploy\":\"d1\",\"services\":[{\"name\":\"web\",\"page_status\":" #status "}]}"
#define OLD_WEB(more) \
	"{\"id\":\"shop.web.0.d1\",\"namespace\":\"shop\",\"service\":\"web\",\"deploy\":\"d1\",\"state\":\"ready\",\"container\":\"0123456789abcdef\"" more "}"
#define LISTED(more) "fenced m1 {\"instances\":[" OLD_WEB(more) "]}\n"
#define TESTED(result) "< m1 probe {\"ports\":{\"items\":[{\"instance\":\"shop.web.0.d1\",\"port\":80" result "}]}}\n"
#define PAGE(status) \
	"< m1 start {\"miss\":{\"text\":\"bad page\",\"expected\":true,\"status\":" #status "},\"instance\":" INSTANCE("shop.web.0.d2", "starting") "}\n"
#define ALIAS ",\"aliases\":[\"www\"]"
#define OPEN_SLOT "\"machine\":\"m1\"}],\"aliases\":[\"www\"]"
#define RUN_FAILS "enter start\n< m1 run {\"state\":\"failed\",\"exit_code\":1}\n"

static const struct script_row rows[] = {
	{ "a container of an earlier release passes on its host name",
	  { .manifest = SHOP(DATA, ""), .head = HEAD_WITH(""), .plan = OVERLAP },
	  LISTED("") "enter names\n"
	  "sent \"hostname\":\"0123456789ab\"" },
	{ "a later one passes on the name that it has got",
	  { .manifest = SHOP(DATA, ""), .head = HEAD_WITH(""), .plan = OVERLAP },
	  LISTED(",\"hostname\":\"aaaaaaaaaaaa\"") "enter names\n"
	  "sent \"hostname\":\"aaaaaaaaaaaa\"" },
	{ "without the container, the head has the name",
	  { .manifest = SHOP(DATA, ""), .head = HEAD_WITH(",\"hostnames\":{\"web.0\":\"bbbbbbbbbbbb\"}"), .plan = OVERLAP },
	  "enter names\n"
	  "sent \"hostname\":\"bbbbbbbbbbbb\"" },
	{ "or else the last facts of its machine",
	  { .manifest = SHOP(DATA, ""), .head = HEAD_WITH(""), .plan = OVERLAP },
	  "enter names\n"
	  "read 7 {\"machine\":\"m1\",\"namespace\":\"shop\",\"instances\":[" OLD_WEB("") "]}\n"
	  "sent \"hostname\":\"0123456789ab\"" },
	{ "the default is the beginning of the SHA-256 of SERVICE.SLOT",
	  { .manifest = SHOP(DATA, ""), .plan = PLAN_WITH("", ROW("web", "0", "start", "m1", "")) },
	  "enter names\n"
	  "sent \"hostname\":\"2acf1e4b3d23\"" },
	{ "a service without data gets no name",
	  { .manifest = SHOP("", ""), .head = HEAD_WITH(""), .plan = OVERLAP },
	  LISTED("") "enter names\n"
	  "unsent hostname\n"
	  "> m1 agentd.start" },
	{ "nor does one that sets its own",
	  { .manifest = SHOP(DATA ",\"hostname\":\"own\"", ""), .head = HEAD_WITH(""), .plan = OVERLAP },
	  LISTED("") "enter names\n"
	  "unsent 0123456789ab\n"
	  "> m1 agentd.start" },
	{ "the container's name precedes that in the head",
	  { .manifest = SHOP(DATA, ""), .head = HEAD_WITH(",\"hostnames\":{\"web.0\":\"bbbbbbbbbbbb\"}"), .plan = OVERLAP },
	  LISTED("") "enter names\n"
	  "sent \"hostname\":\"0123456789ab\"" },
	{ "the commit records the name",
	  { .manifest = SHOP(DATA, ""), .head = HEAD_WITH(""), .plan = OVERLAP },
	  LISTED("") "enter names\nenter commit\n"
	  "sent \"hostnames\":{\"web.0\":\"0123456789ab\"}" },
	{ "also that of a service that has lost its volume, and may return to it",
	  { .manifest = SHOP("", ""), .head = HEAD_WITH(""), .plan = OVERLAP },
	  LISTED(",\"writes\":[\"data\"]") "enter names\nenter commit\n"
	  "sent \"hostnames\":{\"web.0\":\"0123456789ab\"}" },
	{ "but not the default",
	  { .manifest = SHOP(DATA, ""), .head = HEAD_WITH(""), .plan = OVERLAP },
	  LISTED(",\"hostname\":\"2acf1e4b3d23\"") "enter names\nenter commit\n"
	  "sent append PLOYZ_INTENT\n"
	  "unsent hostnames" },
	{ "a replacement takes no address that the plan does not give it",
	  { .manifest = SHOP(DATA, ""), .head = HEAD_WITH(""), .plan = OVERLAP },
	  LISTED("") "enter names\n"
	  "unsent address_of\n"
	  "> m1 agentd.start" },
	{ "the open deploy names the instance whose address is taken over",
	  { .manifest = SHOP(ALIAS, ""), .head = HEAD_WITH(""), .plan = PLAN_WITH("", REPLACES("web", ",\"keeps_address\":true")) },
	  "enter volumes\n"
	  "sent " OPEN_SLOT },
	{ "and no other old instance",
	  { .manifest = SHOP(ALIAS, ""), .head = HEAD_WITH(""), .plan = OVERLAP },
	  "enter volumes\n"
	  "sent \"aliases\":[\"www\"]\n"
	  "unsent " OPEN_SLOT },
	{ "a page that works must keep working",
	  { .manifest = SHOP(SITE, ""), .head = HEAD_WITH(""), .plan = OVERLAP },
	  LISTED("") "enter baseline\n" TESTED(",\"open\":true,\"status\":404")
	  "sent \"expected\":{\"items\":[{\"port\":80,\"host\":\"shop.test\"}]}\n"
	  PAGE(503) "tick 11\n" PAGE(500) "lease held\ntick 5\n" PAGE(500)
	  "= start\n"
	  "tick 6\n" PAGE(500)
	  "fails FAILED bad page\n"
	  "state hint " NEXT_PORT_CHECK },
	{ "after an error page, the port only has to be open",
	  { .manifest = SHOP(SITE, ""), .head = HEAD_WITH(""), .plan = OVERLAP },
	  LISTED("") "enter baseline\n" TESTED(",\"open\":true,\"status\":503")
	  "sent \"expected\":{\"items\":[{\"port\":80}]}" },
	{ "a closed port may stay closed",
	  { .manifest = SHOP(SITE, ""), .head = HEAD_WITH(""), .plan = OVERLAP },
	  LISTED("") "enter baseline\n" TESTED("")
	  "unsent expected\n"
	  "> m1 agentd.start" },
	{ "a tcp route to a web port gets a request",
	  { .manifest = SHOP(TCP(80), ""), .head = HEAD_WITH(""), .plan = OVERLAP },
	  LISTED("") "enter baseline\n"
	  "sent \"port\":80,\"host\":\"localhost\"}" },
	{ "another port gets none",
	  { .manifest = SHOP(TCP(1883) ",\"check_ports\":[\"5432\"]", ""), .head = HEAD_WITH(""), .plan = OVERLAP },
	  LISTED("") "enter baseline\n"
	  "sent \"port\":1883},{\"instance\":\"shop.web.0.d1\",\"port\":5432}" },
	{ "the page of a kept proxy must keep working",
	  { .manifest = SHOP(SITE ",\"depends_on\":[\"worker\"],\"follow_addresses\":[\"worker\"]", ",\"worker\":{\"image\":\"w:2\"}"), .head = HEAD_WITH(""),
	    .plan = PLAN_WITH("", ROW("web", "0", "keep", "m1", ",\"instance\":\"shop.web.0.d1\"") "," REPLACES("worker", ",\"keeps_address\":true")) },
	  LISTED("") "enter baseline\n" TESTED(",\"open\":true,\"status\":200")
	  "sent \"address_of\":\"shop.worker.0.d1\"\n"
	  "< m1 start " STATE("shop.worker.0.d2", "ready") "\n" TESTED(",\"host\":\"h\",\"status\":500")
	  "= compare\n"
	  "tick 11\n" TESTED(",\"host\":\"h\",\"status\":500")
	  "fails FAILED service web, which uses it, now answers GET / on port 80 with status 500" },
	{ "the commit records the status of a page that is not known to work",
	  { .manifest = SHOP(SITE, ""), .head = HEAD_WITH(""), .plan = OVERLAP },
	  "enter query\n"
	  "sent \"ports\":{\"items\":[{\"instance\":\"shop.web.0.d2\",\"port\":80,\"host\":\"shop.test\"}]}\n"
	  "< m1 probe {\"instances\":[{\"sequence\":7,\"instance\":" INSTANCE("shop.web.0.d2", "ready") "}],"
	  "\"ports\":{\"items\":[{\"instance\":\"shop.web.0.d2\",\"port\":80,\"status\":503}]}}\n"
	  "enter commit\n"
	  "sent \"page_status\":503" },
	{ "one that has worked is not requested, and keeps its status",
	  { .manifest = SHOP(SITE, ""), .head = HEAD_OF_PAGE(404), .plan = OVERLAP },
	  "enter query\n"
	  "unsent shop.test\n"
	  "> m1 agentd.probe\n"
	  "enter commit\n"
	  "sent \"page_status\":404" },
	{ "a page without an answer is recorded too",
	  { .manifest = SHOP(SITE, ""), .head = HEAD_WITH(""), .plan = OVERLAP },
	  "enter query\n"
	  "< m1 probe {\"instances\":[{\"sequence\":7,\"instance\":" INSTANCE("shop.web.0.d2", "ready") "}],"
	  "\"ports\":{\"items\":[{\"instance\":\"shop.web.0.d2\",\"port\":80}]}}\n"
	  "enter commit\n"
	  "sent \"page_status\":504" },
	{ "so that it delays no later deploy",
	  { .manifest = SHOP(SITE, ""), .head = HEAD_OF_PAGE(504), .plan = OVERLAP },
	  "enter query\n"
	  "unsent shop.test\n"
	  "> m1 agentd.probe" },
	{ "a first deploy requests it",
	  { .manifest = SHOP(SITE, ""), .plan = PLAN_WITH("", ROW("web", "0", "start", "m1", "")) },
	  "enter query\n"
	  "sent shop.test" },
	{ "one that has failed is requested again",
	  { .manifest = SHOP(SITE, ""), .head = HEAD_OF_PAGE(500), .plan = OVERLAP },
	  "enter query\n"
	  "sent shop.test" },
	{ "but not by a restart, which keeps the code",
	  { .manifest = SHOP(SITE, ""), .verb = "restart", .head = HEAD_OF_PAGE(500), .plan = OVERLAP },
	  "enter query\n"
	  "unsent shop.test\n"
	  "> m1 agentd.probe" },
	{ "a rollback continues after its pre_deploy has failed",
	  { .manifest = SHOP(MIGRATES, ""), .verb = "rollback", .head = HEAD_WITH(""), .plan = OVERLAP },
	  RUN_FAILS "notes warning: pre_deploy of service web exited with 1\n"
	  "> m1 agentd.start" },
	{ "but not on a new volume",
	  { .manifest = SHOP(MIGRATES, ""), .verb = "rollback", .head = HEAD_WITH(""), .plan = PLAN_WITH(",\"new\":true", REPLACES("web", "")) },
	  RUN_FAILS "fails FAILED its pre_deploy command failed" },
	{ "nor on imported data",
	  { .manifest = SHOP(MIGRATES, ""), .verb = "rollback", .plan = OVERLAP,
	    .head = HEAD_WITH(",\"volumes\":[{\"name\":\"data\",\"machine\":\"m1\",\"generation\":3,\"gaps\":[{\"after\":0,\"before\":2}]}]") },
	  RUN_FAILS "fails FAILED its pre_deploy command failed" },
	{ "a slow worker with a port stops before the site pauses",
	  { .manifest = SHOP(PORT(80), ",\"worker\":{\"image\":\"w:2\"" PORT(9100) "}"), .head = HEAD_WITH(""),
	    .plan = PLAN_WITH("", PAUSES("web") "," PAUSES("worker")) },
	  "enter lock\n"
	  "< m1 lock {\"instances\":[" OLD_WEB("") "," INSTANCE("shop.worker.0.d1", "ready") "]}\n"
	  "< m1 prepare {\"state\":\"ready\",\"digest\":\"sha256:2\"}\n"
	  "< m1 drain " STATE("shop.worker.0.d1", "draining") "\n< m1 drained {}\n< m2 drained {}\n"
	  "unsent shop.web.0.d1\n"
	  "< m1 stop " STATE("shop.worker.0.d1", "stopped") "\n"
	  "sent shop.web.0.d1" },
};
/* clang-format on */

int main(void)
{
	return rows_run(rows, ARRAY_SIZE(rows));
}
