/* Tests that a restore ends all old instances before its data takes writes. */
#include "tests/lib/rollouts/rows.h"

/* Each line is one line of the script. */
/* clang-format off */
#define SHOP "{\"namespace\":\"shop\",\"volumes\":{\"data\":{}},\"services\":{\"web\":{\"image\":\"w:1\"}," \
	"\"db\":{\"image\":\"d:1\",\"ports\":{\"sql\":{\"port\":5}},\"mounts\":[{\"volume\":\"data\",\"target\":\"/d\"}]}}}"
#define SITE "{\"namespace\":\"shop\",\"volumes\":{\"data\":{}},\"services\":{\"db\":{\"image\":\"d:1\",\"ports\":{\"sql\":{\"port\":5}}," \
	"\"routes\":[{\"tcp\":{\"port\":\"sql\",\"listen\":5000}}],\"mounts\":[{\"volume\":\"data\",\"target\":\"/d\"}]}}}"
#define COMMITTED(name, grace, machine) "{\"name\":\"" name "\",\"stop_grace\":\"" grace "\",\"slots\":[{" \
	"\"slot\":0,\"instance\":\"shop." name ".0.d1\",\"machine\":\"" machine "\"}]}"
#define SHOP_HEAD "{\"namespace\":\"shop\",\"revision\":3,\"deploy\":\"d1\",\"release\":9,\"services\":[" \
	COMMITTED("db", "2s", "m1") "," COMMITTED("web", "2m", "m2") "],\"volumes\":[{\"name\":\"data\",\"machine\":\"m1\"}]}"
#define OLD_ROW(name, action, machine) \
	ROW(name, "0", action, machine, ",\"old\":\"shop." name ".0.d1\",\"update\":\"stop-first\"")
#define PLAN_WITH(fill, rows) "{\"namespace\":\"shop\",\"head\":5,\"changes\":true,\"volumes\":[{\"name\":\"data\"," \
	"\"machine\":\"m1\",\"from\":\"m1\"" fill "}],\"slots\":[" OLD_ROW("db", "replace", "m1") rows "]}"
#define FILL FILL_OF("s")
#define FILL_OF(name) ",\"fill\":{\"volume\":\"data\",\"machine\":\"m1\",\"from\":\"m1\",\"generation\":7,\"snapshot\":\"" name "\"}"
#define RESTORE(rows) { .manifest = SHOP, .head = SHOP_HEAD, .plan = PLAN_WITH(FILL, rows) }
#define WITH_WEB(action) RESTORE("," OLD_ROW("web", action, "m2"))

#define COMMAND "{\"namespace\":\"shop\",\"epoch\":3,\"deploy\":\"d2\",\"generation\":1,\"opened\":5,"
#define DRAINED(machine, name) "< " machine " drain " STATE("shop." name ".0.d1", "draining") "\n" \
	"< m1 drained {}\n< m2 drained {}\n"
#define IS(machine, name, state) "< " machine " stop " STATE("shop." name ".0.d1", state) "\n"
#define GRACE(id, ms) "sent \"instance\":\"" id "\",\"grace_ms\":" ms "}\n"
#define DB_STOPS DRAINED("m1", "db") GRACE("shop.db.0.d1", "2000") IS("m1", "db", "stopped")
#define WEB_STOPS DRAINED("m2", "web") GRACE("shop.web.0.d1", "10000")
#define LEFT(state) INSTANCE("shop.web.0.d0", state)
#define LISTS(instance) "fenced m2 {\"instances\":[" instance "]}\n"

static const struct script_row rows[] = {
	{ "an instance that does not mount the volume gets 10 s before the seal", WITH_WEB("replace"),
	  "enter seal\n" DB_STOPS WEB_STOPS IS("m2", "web", "draining")
	  "tick 9\n" IS("m2", "web", "draining") "unsent \"grace_ms\":0\n"
	  "tick 1\n" IS("m2", "web", "draining") GRACE("shop.web.0.d1", "0") "unsent volume.seal\n"
	  IS("m2", "web", "stopped") "unsent agentd.start\nsent volume.seal" },
	{ "so does one that is removed", WITH_WEB("remove"),
	  "enter seal\n" DB_STOPS WEB_STOPS "unsent volume.seal\n" IS("m2", "web", "stopped") "sent volume.seal" },
	{ "a worker that is removed stops before the pause",
	  { .manifest = SITE, .head = SHOP_HEAD, .plan = PLAN_WITH(FILL, "," OLD_ROW("web", "remove", "m2")) },
	  "enter lock\n> m1 agentd.lock\n> m2 agentd.lock\n< m1 lock {\"instances\":[" INSTANCE("shop.db.0.d1", "ready") "]}\n"
	  "enter seal\n> m2 agentd.drain\n>\n" WEB_STOPS "unsent m1 agentd.drain\n" IS("m2", "web", "stopped") "sent m1 agentd.drain" },
	{ "its connections get no more", WITH_WEB("remove"),
	  "enter seal\n< m2 drain " STATE("shop.web.0.d1", "draining") "\nsent \"wait_ms\":10000" },
	{ "a failed restore resumes it with its own grace period", WITH_WEB("remove"),
	  "enter seal\n" DB_STOPS WEB_STOPS IS("m2", "web", "stopped") "cancel\n< m1 volume.abort {\"state\":\"done\"}\n"
	  "sent m2 agentd.resume " COMMAND "\"instance\":\"shop.web.0.d1\",\"grace_ms\":120000}" },
	{ "the standby of a lost volume is a failover, which leaves it running",
	  { .manifest = SHOP, .head = SHOP_HEAD, .plan = PLAN_WITH(",\"from_lost\":true" FILL_OF("standby"), "," OLD_ROW("web", "replace", "m2")) },
	  LISTS(LEFT("draining")) "enter seal\nunsent m2 agentd" },
	{ "a snapshot of a lost volume does not",
	  { .manifest = SHOP, .head = SHOP_HEAD, .plan = PLAN_WITH(",\"from_lost\":true" FILL, "") },
	  LISTS(LEFT("draining")) "enter seal\nsent m2 agentd.remove" },
	{ "a move leaves it running",
	  { .manifest = SHOP, .head = SHOP_HEAD, .plan = PLAN_WITH("", "," OLD_ROW("web", "replace", "m2")) },
	  LISTS(LEFT("draining")) "enter seal\n> m1 agentd.drain\n>" },
	{ "an instance that an earlier deploy has left is killed before the pause", RESTORE(""),
	  LISTS(LEFT("draining")) "enter seal\n"
	  GRACE("shop.web.0.d0", "10000") "notes could write to the restored data\n"
	  "tick 9\n< m2 remove " STATE("shop.web.0.d0", "draining") "\n"
	  "tick 1\n< m2 remove " STATE("shop.web.0.d0", "draining") "\n" GRACE("shop.web.0.d0", "0") "unsent agentd.drain\n"
	  "< m2 remove {}\nsent m1 agentd.drain" },
	{ "the restore fails if that instance does not end", RESTORE(""),
	  LISTS(LEFT("draining")) "enter seal\ntick 20\nlease held\ntick 21\nunsent agentd.drain\n"
	  "fails FAILED cannot remove shop.web.0.d0" },
	{ "a committed instance is not removed", RESTORE(""),
	  LISTS(INSTANCE("shop.web.0.d1", "ready")) "enter seal\n> m1 agentd.drain\n>" },
	{ "nor is one that is gone", RESTORE(""), LISTS(LEFT("gone")) "enter seal\n> m1 agentd.drain\n>" },
	{ "a silent machine is not asked", RESTORE(""), "fenced m2 -\nenter seal\n> m1 agentd.drain\n>" },
};
/* clang-format on */

int main(void)
{
	return rows_run(rows, ARRAY_SIZE(rows));
}
