/* Tests the order and the records of the migrations that a failover or a restart repeats. */
#include "tests/lib/rollouts/rows.h"

/* clang-format off */
#define COMMAND ",\"pre_deploy\":{\"command\":[\"m\"]}"
#define ONCE ",\"once\":true"
#define SITE ",\"mounts\":[{\"volume\":\"data\",\"target\":\"/d\",\"readonly\":true}],\"ports\":{\"http\":{\"port\":80}}," \
	"\"routes\":[{\"http\":{\"port\":\"http\",\"hosts\":[\"a.test\"]}}]"
#define SHOP(web, db) "{\"namespace\":\"shop\",\"volumes\":{\"data\":{}},\"services\":{\"db\":{\"image\":\"w:2\"," \
	"\"mounts\":[{\"volume\":\"data\",\"target\":\"/d\"}]" db "},\"web\":{\"image\":\"w:2\"" web "}}}"
#define BEFORE(web) "{\"namespace\":\"shop\",\"revision\":3,\"deploy\":\"d1\",\"services\":[{\"name\":\"db\"}," \
	"{\"name\":\"web\",\"ran_epoch\":2" web ",\"slots\":[{\"slot\":0,\"instance\":\"shop.web.0.d1\",\"machine\":\"m2\"}]}]}"
#define PENDING_BEFORE BEFORE(",\"unmigrated\":\"pre_deploy\"")
#define FILLS(migrations, web) "{\"namespace\":\"shop\",\"head\":5,\"changes\":true,\"migrations\":[" migrations "]," \
	"\"volumes\":[{\"name\":\"data\",\"machine\":\"m1\",\"from\":\"m3\",\"from_lost\":true,\"fill\":{\"volume\":\"data\"," \
	"\"machine\":\"m1\",\"from\":\"m1\",\"generation\":2,\"snapshot\":\"standby\"}}]," \
	"\"slots\":[" ROW("db", "0", "start", "m1", "") "," web "]}"
#define KEPT(more) ROW("web", "0", "keep", "m2", ",\"instance\":\"shop.web.0.d1\"" more)
#define NEW(more) ROW("web", "0", "start", "m2", more)
#define FAILOVER(manifest_, plan_, terms) { .manifest = manifest_, .verb = "failover", .head = BEFORE(""), .plan = plan_, \
	.failover = "{\"machines\":[\"m3\"]" terms "}" }
#define REPEATS(web, row) FAILOVER(SHOP(web, ""), FILLS("\"web\"", row), "")
#define RESTART(head_, more) { .manifest = SHOP(COMMAND, ""), .head = head_, .plan = PLAN(NEW("")), \
	.relocation = "{\"restart\":[\"web\"]" more "}" }
#define DB_READY "enter start\n> m1 agentd.start\n>\n< m1 start " STATE("shop.db.0.d2", "ready") "\n"
#define EXITS(code) "< m2 start {\"sequence\":7,\"instance\":{\"id\":\"shop.web.0.d2\",\"namespace\":\"shop\",\"service\":" \
	"\"web\",\"deploy\":\"d2\",\"state\":\"ready\",\"finished\":true,\"exit_code\":" code "}}\n"
#define RAN "< m2 run {\"state\":\"done\"}\n"

/* The state `runs` has the epoch of the last run of `web`, and what it lacks. The rollout has epoch 3. */
static const struct script_row rows[] = {
	{ "a command waits for the database without depends_on, and the commit waits for the command",
	  REPEATS(COMMAND, KEPT("")), DB_READY "> m2 agentd.run\n= start\n" RAN "state runs 3" },
	{ "a new instance waits for the command", REPEATS(COMMAND, NEW("")),
	  DB_READY "> m2 agentd.run\n>\n" RAN "> m2 agentd.start" },
	{ "a failed command is recorded, and the failover continues", REPEATS(COMMAND, NEW("")),
	  DB_READY "< m2 run {\"state\":\"failed\",\"exit_code\":3,\"reason\":\"it exited with 3\"}\n"
	  "notes pre_deploy of service web failed: it exited with 3\nsent m2 agentd.start\nstate runs 2 pre_deploy" },
	{ "no command runs on a lost machine", REPEATS(COMMAND, KEPT(",\"stays\":\"lost\"")),
	  DB_READY "unsent agentd.run\nstate runs 2 pre_deploy" },
	{ "nor for a service that is left out", FAILOVER(SHOP(COMMAND, ""), FILLS("\"web\"", KEPT("")), ",\"skipped\":{\"web\":\"x\"}"),
	  DB_READY "unsent agentd.run\nstate runs 2 pre_deploy" },
	{ "nor if the plan does not list it", FAILOVER(SHOP(COMMAND, ""), FILLS("", NEW("")), ""),
	  "enter start\nsent m2 agentd.start\nunsent agentd.run\nstate runs 2" },
	{ "a database waits for its own command, which waits for nothing",
	  FAILOVER(SHOP("", COMMAND), FILLS("\"db\"", KEPT("")), ""), "enter start\n> m1 agentd.run\n>" },
	{ "a site with a volume waits for the database", FAILOVER(SHOP(COMMAND SITE, ""), FILLS("\"web\"", NEW("")), ""),
	  DB_READY "> m2 agentd.run" },
	{ "also if that has a command", FAILOVER(SHOP(COMMAND SITE, COMMAND), FILLS("\"db\",\"web\"", NEW("")), ""),
	  "enter start\n> m1 agentd.run\n>" },
	{ "a database that depends on the migration starts after it",
	  FAILOVER(SHOP(ONCE, ",\"depends_on\":[\"web\"]"), FILLS("\"web\"", NEW("")), ""), "enter start\n> m2 agentd.start\n>" },
	{ "a service that runs once waits for the database", REPEATS(ONCE, NEW("")),
	  DB_READY "sent \"may_fail\":true\n" EXITS("0") "state runs 3" },
	{ "its failure is recorded, and excuses no later one", REPEATS(ONCE, NEW("")),
	  DB_READY EXITS("1") "notes service web exited with 1; continuing; see\nstate runs 2 once" },
	{ "one that stays finished has not run", FAILOVER(SHOP(ONCE, ""), FILLS("", NEW(",\"finished\":true")), ""),
	  "enter start\nsent \"finished\":true\n" EXITS("0") "state runs 2" },
	{ "the start of a service that may finish counts as its run",
	  FAILOVER(SHOP(",\"may_finish\":true", ""), FILLS("", NEW("")), ""), "enter start\nstate runs 3" },
	{ "other services record nothing", FAILOVER(SHOP("", ""), FILLS("", NEW("")), ""), "enter start\nstate runs 0" },

	{ "a restart runs no command, and keeps the record", RESTART(PENDING_BEFORE, ""),
	  "enter start\n> m2 agentd.start\nstate runs 2 pre_deploy" },
	{ "with the option, it completes the migration", RESTART(PENDING_BEFORE, ",\"pre_deploy\":true"),
	  "enter start\n> m2 agentd.run\n" RAN "state runs 3" },
	{ "a failure then fails the restart", RESTART(PENDING_BEFORE, ",\"pre_deploy\":true"),
	  "enter start\n< m2 run {\"state\":\"failed\",\"exit_code\":3}\nfails FAILED its pre_deploy command failed" },
	{ "a manifest without the migration ends the record", { .manifest = SHOP(",\"may_finish\":true", ""),
	  .head = PENDING_BEFORE, .plan = PLAN(KEPT("")) }, "state runs 2" },
	{ "the data of a new service counts as migrated", { .manifest = SHOP(COMMAND, ""), .verb = "offsite-restore",
	  .plan = PLAN(NEW("")) }, "state runs 3" },
};
/* clang-format on */

int main(void)
{
	return rows_run(rows, ARRAY_SIZE(rows));
}
