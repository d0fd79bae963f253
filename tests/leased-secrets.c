/* Tests that a rollout reads its secrets before the preview, and is refused if a machine cannot
 * decrypt them. */
#include "tests/rollouts/rows.h"

#define SEALED                                                                                   \
	"{\"namespace\":\"shop\",\"name\":\"db\",\"last\":3,\"versions\":[{\"version\":2,"       \
	"\"sealed\":\"x\",\"recipients\":[{\"to\":\"m1\",\"public_key\":\"p\",\"key\":\"k\"}]}," \
	"{\"version\":3,\"sealed\":\"y\",\"recipients\":[{\"to\":\"m1\",\"public_key\":\"p\","   \
	"\"key\":\"k\"}]}]}"
#define SECRET(version)                                                                     \
	"{\"namespace\":\"shop\",\"services\":{\"web\":{\"image\":\"w:2\",\"env\":{\"P\":{" \
	"\"secret\":\"db\"" version "}}}}}"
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
	{ "a manifest without secrets reads none",
	  { .manifest = WEB },
	  "enter secrets\n"
	  "= preview\n"
	  "> m1 placerd.plan" },
	{ "a machine that can open them is used",
	  { .manifest = SECRET("") },
	  "enter secrets\n"
	  "read 9 " SEALED "\n"
	  "< m1 list {}\n"
	  "< m2 list {}\n"
	  "< m1 plan " PLANNED("m1") "\n"
	  "= open" },
	{ "refused: starting it where they are not sealed to (recipients), before anything is opened",
	  { .manifest = SECRET("") },
	  "enter secrets\n"
	  "read 9 " SEALED "\n"
	  "< m1 list {}\n"
	  "< m2 list {}\n"
	  "< m1 plan " PLANNED("m2") "\n"
	  "fails REFUSED version 3 of secret shop/db is not sealed to this machine\n"
	  "= release" },
};
/* clang-format on */

int main(void)
{
	return rows_run(rows, ARRAY_SIZE(rows));
}
