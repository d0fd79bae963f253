/* Tests that a rollout reads its secrets before the preview, and is refused if a machine cannot
 * decrypt them. */
#include "tests/lib/rollouts/rows.h"

#define SEALED                                                                                   \
	"{\"namespace\":\"shop\",\"name\":\"db\",\"last\":3,\"versions\":[{\"version\":2,"       \
	"\"sealed\":\"x\",\"recipients\":[{\"to\":\"m1\",\"public_key\":\"p\",\"key\":\"k\"}]}," \
	"{\"version\":3,\"sealed\":\"y\",\"recipients\":[{\"to\":\"m1\",\"public_key\":\"p\","   \
	"\"key\":\"k\"}]}]}"
#define SECRET(version)                                                                     \
	"{\"namespace\":\"shop\",\"services\":{\"web\":{\"image\":\"w:2\",\"env\":{\"P\":{" \
	"\"secret\":\"db\"" version "}}}}}"
#define PRIVATE "{\"namespace\":\"shop\",\"services\":{\"web\":{\"image\":\"r.test:5000/w\"}}}"
#define LOGIN(ns)                                                                                  \
	"{\"namespace\":\"" ns                                                                     \
	"\",\"name\":\"registry.r.test:5000\",\"last\":1,\"versions\":[{\"version\":1,\"sealed\":" \
	"\"x\",\"recipients\":[{\"to\":\"m1\",\"public_key\":\"p\",\"key\":\"k\"}]}]}"
#define PREPARE                                                                                \
	"{\"namespace\":\"shop\",\"epoch\":3,\"deploy\":\"d2\",\"generation\":1,\"opened\":5," \
	"\"image\":\"r.test:5000/w\",\"pull\":\"missing\""
#define PLANNED(machine)                                                                           \
	"{\"namespace\":\"shop\",\"head\":0,\"changes\":true,\"slots\":[" ROW("web", "0", "start", \
									      machine, "") "]}"

/* Each line is one line of the script. */
/* clang-format off */
static const struct script_row rows[] = {
	{ "a secret is read sealed, and its last version chosen",
	  { .manifest = SECRET("") },
	  "enter secrets\n"
	  "> read last PLOYZ_SECRETS ployz.v1.secret.sealed.shop.db\n"
	  "read 9 " SEALED "\n"
	  "= preview\n"
	  "> m1 placerd.plan {\"manifest\":{\"namespace\":\"shop\",\"services\":{\"web\":{\"image\":\"w:2\",\"replicas\":1,\"env\":{\"P\":{\"secret\":\"db\",\"version\":3}" },
	{ "a version that the manifest names stays, as after a rollback",
	  { .manifest = SECRET(",\"version\":2") },
	  "enter secrets\n"
	  "> read last\n"
	  "read 9 " SEALED "\n"
	  "> m1 placerd.plan {\"manifest\":{\"namespace\":\"shop\",\"services\":{\"web\":{\"image\":\"w:2\",\"replicas\":1,\"env\":{\"P\":{\"secret\":\"db\",\"version\":2}" },
	{ "refused: a version that is not kept (the check of versions)",
	  { .manifest = SECRET(",\"version\":1") },
	  "enter secrets\n"
	  "read 9 " SEALED "\n"
	  "fails REFUSED version 1 of secret shop/db does not exist\n"
	  "= release" },
	{ "refused: a secret that was never stored",
	  { .manifest = SECRET("") },
	  "enter secrets\n"
	  "read\n"
	  "fails REFUSED secret shop/db does not exist\n"
	  "= release" },
	{ "refused: one that was removed",
	  { .manifest = SECRET("") },
	  "enter secrets\n"
	  "read 9 {\"namespace\":\"shop\",\"name\":\"db\",\"last\":3}\n"
	  "fails REFUSED secret shop/db does not exist" },
	{ "an entry that cannot be decoded fails the deploy",
	  { .manifest = SECRET("") },
	  "enter secrets\n"
	  "read 9 {}\n"
	  "fails BUG cannot decode secret shop/db" },
	{ "a store that does not answer is read again",
	  { .manifest = SECRET("") },
	  "enter secrets\n"
	  "> read last\n"
	  "read! NO_QUORUM\n"
	  "tick 1\n"
	  "> read last" },
	{ "the namespace's registry credentials are sent with the pull",
	  { .manifest = PRIVATE, .plan = PLANNED("m1"), .logins = true },
	  "enter prepare\n"
	  "> read last PLOYZ_SECRETS ployz.v1.secret.sealed.shop.registry_r_test:5000\n"
	  "read 9 " LOGIN("shop") "\n"
	  "> m1 agentd.prepare " PREPARE ",\"login\":{\"name\":\"registry.r.test:5000\",\"version\":1,\"value\":\"x\",\"key\":\"k\"},\"login_namespace\":\"shop\"}" },
	{ "after a logout, those of namespace system are used",
	  { .manifest = PRIVATE, .plan = PLANNED("m1"), .logins = true },
	  "enter prepare\n"
	  "> read last\n"
	  "read 9 {\"namespace\":\"shop\",\"name\":\"registry.r.test:5000\",\"last\":1}\n"
	  "> read last PLOYZ_SECRETS ployz.v1.secret.sealed.system.registry_r_test:5000\n"
	  "read! NO_QUORUM\n"
	  "tick 1\n"
	  "> read last PLOYZ_SECRETS ployz.v1.secret.sealed.system.\n"
	  "read 10 " LOGIN("system") "\n"
	  "> m1 agentd.prepare " PREPARE ",\"login\":{\"name\":\"registry.r.test:5000\",\"version\":1,\"value\":\"x\",\"key\":\"k\"},\"login_namespace\":\"system\"}" },
	{ "a failed pull names them, and their removal",
	  { .manifest = PRIVATE, .plan = PLANNED("m1"), .logins = true },
	  "enter prepare\n"
	  "read\n"
	  "read 10 " LOGIN("system") "\n"
	  "< m1 prepare {\"state\":\"failed\",\"reason\":\"denied\"}\n"
	  "fails FAILED denied\n"
	  "state hint if the stored login system/r.test:5000 has expired, run `ployzctl registry login system/r.test:5000`, or for a public image "
	  "`ployzctl registry logout system/r.test:5000`; otherwise check the image name and that machine's access to the registry" },
	{ "without credentials, the pull is anonymous",
	  { .manifest = PRIVATE, .plan = PLANNED("m1"), .logins = true },
	  "enter prepare\n"
	  "> read last\n"
	  "read\n"
	  "> read last\n"
	  "read\n"
	  "> m1 agentd.prepare " PREPARE "}" },
	{ "also on a machine that cannot open them",
	  { .manifest = PRIVATE, .plan = PLANNED("m2"), .logins = true },
	  "enter prepare\n"
	  "> read last\n"
	  "read 9 " LOGIN("shop") "\n"
	  "> m2 agentd.prepare " PREPARE "}" },
	{ "no credentials are read for an image that the machine has",
	  { .manifest = PRIVATE, .plan = PLAN(ROW("web", "0", "start", "m1", ",\"digest\":\"sha256:1\"")), .logins = true },
	  "enter prepare\n"
	  "> m1 agentd.prepare" },
	{ "a manifest without secrets reads none",
	  { .manifest = WEB },
	  "enter secrets\n"
	  "= preview\n"
	  "> m1 placerd.plan" },
	{ "a machine that can open them is used",
	  { .manifest = SECRET("") },
	  "enter secrets\n"
	  "read 9 " SEALED "\n"
	  "< m1 plan " PLANNED("m1") "\n"
	  "= open" },
	{ "refused: starting it where they are not sealed to (recipients), before anything is opened",
	  { .manifest = SECRET("") },
	  "enter secrets\n"
	  "read 9 " SEALED "\n"
	  "< m1 plan " PLANNED("m2") "\n"
	  "fails REFUSED version 3 of secret shop/db is not sealed to that machine\n"
	  "= release" },
};
/* clang-format on */

int main(void)
{
	return rows_run(rows, ARRAY_SIZE(rows));
}
