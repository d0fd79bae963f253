/* Tests that a rollout removes no instance from a machine that answers late, and no snapshot from a
 * former machine of a volume, after one of its checks has refused. */
#include "tests/lib/rollouts/rows.h"

#define KEEP(slot, machine) \
	ROW("web", slot, "keep", machine, ",\"instance\":\"shop.web." slot ".d1\"")
#define LISTED(id, deploy, state)                                                                  \
	"{\"id\":\"" id "\",\"namespace\":\"shop\",\"service\":\"web\",\"deploy\":\"" deploy "\"," \
	"\"state\":\"" state "\"}"

#define SNAPSHOT(volume, kind, revision, epoch)                                                  \
	"{\"engine\":true,\"copies\":[{\"namespace\":\"shop\",\"volume\":\"" volume "\","        \
	"\"generation\":2,\"state\":\"kept\",\"capture\":{\"name\":\"s\",\"kind\":\"" kind "\"," \
	"\"revision\":" revision ",\"epoch\":" epoch "}}]}"
#define SECOND_REVISION SNAPSHOT("data", "deploy", "2", "20")
/* The volume has lost the writes of the epochs 31 to 39. */
#define KEEPING(count)                                                                             \
	{ .manifest = "{\"namespace\":\"shop\",\"volumes\":{\"data\":{\"snapshot\":"               \
		      "\"before-deploy\",\"keep_snapshots\":" count "}},\"services\":{\"web\":{"   \
		      "\"image\":\"w:2\",\"mounts\":[{\"volume\":\"data\",\"target\":\"/d\"}]}}}", \
	  .head = "{\"namespace\":\"shop\",\"revision\":3,\"deploy\":\"d1\",\"volumes\":[{"        \
		  "\"name\":\"data\",\"machine\":\"m1\",\"gaps\":[{\"after\":30,\"before\":40}]}]" \
		  "}",                                                                             \
	  .plan = "{\"namespace\":\"shop\",\"head\":5,\"changes\":true,\"volumes\":[{\"name\":"    \
		  "\"data\",\"machine\":\"m1\",\"generation\":1,\"snapshot\":true}]}" }

/* Each line is one line of the script. */
/* clang-format off */

/* The deploy has epoch 3, and commits while the engine of m2 is down. */
#define RETURNS(fields, instance) \
	"enter preview\n" \
	"read\n" \
	"< m1 plan {\"namespace\":\"shop\",\"head\":4,\"changes\":true}\n" \
	"write done 5\n" \
	"< m1 fence {}\n" \
	"< m2 fence {\"engine\":false,\"engine_error\":\"it is down\"}\n" \
	"< m1 plan " PLAN(KEEP("0", "m1") "," KEEP("1", "m2")) "\n" \
	"enter commit\n" \
	"write done 6\n" \
	"enter clean\n" \
	"< m2 list {" fields ",\"instances\":[" instance "]}\n"
#define CURRENT "\"epoch\":3,\"engine\":true"
#define STAYS "unsent routed.drained\nunsent agentd.remove\n= release"

/* The volume's former machine m2 has the snapshot of revision 1. */
#define TRIMS(on_m1) \
	"fenced m1 " on_m1 "\n" \
	"fenced m2 " SNAPSHOT("data", "deploy", "1", "10") "\n" \
	"enter trim\n" \
	"> m1 agentd.volume.trim\n" \
	">\n" \
	"< m1 volume.trim {\"state\":\"done\"}\n"
#define UNTRIMMED "unsent volume.trim\n= close"

static const struct script_row rows[] = {
	{ "a stray instance is removed from a machine that has returned",
	  { .manifest = WEB, .head = HEAD },
	  RETURNS(CURRENT, OLD) "< m1 drained {}\n< m2 drained {}\ntick 3\nsent m2 agentd.remove" },
	{ "  not if a later deploy has fenced the machine",
	  { .manifest = WEB, .head = HEAD },
	  RETURNS("\"epoch\":4,\"engine\":true", OLD) STAYS },
	{ "  not while its engine is down",
	  { .manifest = WEB, .head = HEAD },
	  RETURNS("\"epoch\":3,\"engine\":false", OLD) STAYS },
	{ "  not one of the head",
	  { .manifest = WEB, .head = HEAD },
	  RETURNS(CURRENT, LISTED("shop.web.1.d1", "d1", "ready")) STAYS },
	{ "  not one of this deploy",
	  { .manifest = WEB, .head = HEAD },
	  RETURNS(CURRENT, LISTED("shop.web.2.d2", "d2", "ready")) STAYS },

	{ "the third snapshot of two is removed from another machine",
	  KEEPING("2"),
	  TRIMS(SECOND_REVISION) "sent \"oldest\":2\nsent \"before\":40\n> m2 agentd.volume.trim\n>" },
	{ "  not the third of three",
	  KEEPING("3"),
	  TRIMS(SECOND_REVISION) UNTRIMMED },
	{ "  nor the third of four",
	  KEEPING("4"),
	  TRIMS(SECOND_REVISION) UNTRIMMED },
	{ "  not if the second is a manual one",
	  KEEPING("2"),
	  TRIMS(SNAPSHOT("data", "manual", "2", "20")) UNTRIMMED },
	{ "  or of another volume",
	  KEEPING("2"),
	  TRIMS(SNAPSHOT("logs", "deploy", "2", "20")) UNTRIMMED },
	{ "  or has writes that the volume has lost",
	  KEEPING("2"),
	  TRIMS(SNAPSHOT("data", "deploy", "2", "35")) UNTRIMMED },
	{ "  or is an earlier attempt to replace the same revision",
	  KEEPING("2"),
	  TRIMS(SNAPSHOT("data", "deploy", "3", "20")) UNTRIMMED },
};
/* clang-format on */

int main(void)
{
	return rows_run(rows, ARRAY_SIZE(rows));
}
