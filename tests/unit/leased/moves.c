/* Tests the phases of a rollout that move a volume, and the slots that stay. */
#include "tests/lib/rollouts/rows.h"

/* Each line is one line of the script. */
/* clang-format off */
#define DB "{\"namespace\":\"shop\",\"volumes\":{\"data\":{}},\"services\":{\"web\":{\"image\":\"w:2\"," \
	"\"pre_deploy\":{\"command\":[\"/m\"]},\"mounts\":[{\"volume\":\"data\",\"target\":\"/d\"}]}}}"
#define DB_HEAD "{\"namespace\":\"shop\",\"revision\":3,\"deploy\":\"d1\",\"release\":9,\"services\":[{" \
	"\"name\":\"web\",\"stop_grace\":\"2s\",\"slots\":[{\"slot\":0,\"instance\":\"shop.web.0.d1\"," \
	"\"machine\":\"m1\"}]}],\"volumes\":[{\"name\":\"data\",\"machine\":\"m1\"}]}"
#define MOVE "{\"namespace\":\"shop\",\"head\":5,\"changes\":true,\"volumes\":[{\"name\":\"data\"," \
	"\"machine\":\"m2\",\"from\":\"m1\"}],\"slots\":[" ROW("web", "0", "replace", "m2", \
	",\"from\":\"m1\",\"old\":\"shop.web.0.d1\",\"update\":\"stop-first\"") "]}"
#define TO_M2 "{\"service\":\"web\",\"to\":\"m2\",\"rate\":1000}"
#define MIGRATION { .manifest = DB, .head = DB_HEAD, .plan = MOVE, .relocation = TO_M2 }

#define COMMAND "{\"namespace\":\"shop\",\"epoch\":3,\"deploy\":\"d2\",\"generation\":1,\"opened\":5,"
#define DONE "{\"state\":\"done\"}"
#define FAILED(reason) "{\"state\":\"failed\",\"reason\":\"" reason "\"}"
#define TICKET "{\"state\":\"done\",\"ticket\":{\"address\":\"a:1\",\"token\":\"t\",\"pass\":1}}"
#define DIGEST(digest) "{\"state\":\"done\",\"digest\":\"" digest "\",\"contents\":\"x\",\"files\":2,\"total_bytes\":9}"
#define NO_CONTENTS "{\"state\":\"done\",\"digest\":\"a\",\"files\":2,\"total_bytes\":9}"
#define CONTENTS(contents, more) "{\"state\":\"done\",\"digest\":\"a\",\"contents\":\"" contents "\"" more \
	",\"files\":2,\"total_bytes\":9}"
#define LISTED(state, more) "{\"copies\":[{\"namespace\":\"shop\",\"volume\":\"data\",\"generation\":1," \
	"\"state\":\"" state "\",\"bytes\":1000000000}]" more "}"
#define GET_TICKET "> m2 agentd.volume.receive\n< m2 volume.receive " TICKET "\n"
#define SEND(answer) "> m1 agentd.volume.send\n< m1 volume.send " answer "\n"
#define PASS GET_TICKET SEND(DONE) GET_TICKET
#define SLOW_PASS(seconds) GET_TICKET "lease held\ntick " #seconds "\n" SEND(DONE) GET_TICKET
#define STOP_OLD \
	"> m1 agentd.drain\n" \
	"< m1 drain " STATE("shop.web.0.d1", "draining") "\n" \
	"> m1 routed.drained\n> m2 routed.drained\n" \
	"< m1 drained {}\n< m2 drained {}\n" \
	"> m1 agentd.stop\n>\n" \
	"< m1 stop " STATE("shop.web.0.d1", "stopped") "\n"
#define EARLY "{\"state\":\"done\",\"ended_early\":true}"
#define EARLY_PASS GET_TICKET SEND(EARLY) GET_TICKET
#define UNTIL_SEALED "enter copy\n" PASS STOP_OLD "> m1 agentd.volume.seal\n>\n< m1 volume.seal " DONE "\n"
#define UNTIL_DIGEST UNTIL_SEALED GET_TICKET SEND(DONE) \
	"> m1 agentd.volume.confirm\n> m2 agentd.volume.confirm\n>\n"
#define UNDO \
	"= unseal\n> m1 agentd.volume.abort " COMMAND "\"volume\":\"data\",\"volume_generation\":1}\n>\n" \
	"< m1 volume.abort " DONE "\n" \
	"> m1 agentd.resume\n>\n< m1 resume " STATE("shop.web.0.d1", "ready") "\n" \
	"> m2 agentd.volume.abort " COMMAND "\"volume\":\"data\",\"volume_generation\":4}\n" \
	"< m2 volume.abort " DONE "\n= close\nstate volumes data@m1:committed\n"

static const struct script_row rows[] = {
	{ "a relocation deploys the committed release",
	  { .head = DB_HEAD, .relocation = TO_M2 },
	  "enter load\n"
	  "> read at PLOYZ_MANIFESTS 9\n"
	  "read\n"
	  "fails INVALID its manifest is not in the store" },
	{ "a namespace without a revision has nothing to move",
	  { .relocation = TO_M2 },
	  "enter load\nfails INVALID it has no committed revision" },
	{ "a slot that stays needs neither its machine nor a running instance",
	  { .manifest = WEB, .head = HEAD, .plan = PLAN(
		ROW("web", "0", "keep", "m1", ",\"instance\":\"shop.web.0.d1\",\"stays\":\"away\"") ","
		ROW("web", "1", "keep", "m2", ",\"instance\":\"shop.web.1.d1\",\"stays\":\"failed\"") ","
		ROW("web", "2", "start", "m2", "")) },
	  "enter lock\n> m2 agentd.lock\n>\n< m2 lock {}\n= prepare" },

	{ "sizes are awaited, and a target with room is accepted", MIGRATION,
	  "enter measure\n"
	  "> m1 agentd.volume.list {\"namespace\":\"shop\",\"volumes\":[\"data\"],\"measure\":true}\n"
	  "< m1 volume.list {\"measuring\":true}\n>\ntick 1\n"
	  "< m1 volume.list " LISTED("live", "") "\n"
	  "< m2 volume.list {\"free_bytes\":1700000000}\n"
	  "= prepare" },
	{ "a target without its reserve is refused", MIGRATION,
	  "enter measure\n< m1 volume.list " LISTED("live", "") "\n"
	  "< m2 volume.list {\"free_bytes\":1200000000}\n"
	  "fails REFUSED and 512 MiB must stay free\n= close" },
	{ "a full target is refused", MIGRATION,
	  "enter measure\n< m1 volume.list " LISTED("live", "") "\n"
	  "< m2 volume.list {\"free_bytes\":1100000000}\n"
	  "fails REFUSED on machine m2, 1.0 GiB of disk space is free\n= close" },
	{ "a target without rsync is refused", MIGRATION,
	  "enter measure\n< m1 volume.list " LISTED("live", "") "\n"
	  "< m2 volume.list {\"problem\":\"no rsync\",\"hint\":\"install it\"}\n"
	  "fails REFUSED on machine m2, no rsync\nstate hint install it" },
	{ "a missing source is refused", MIGRATION,
	  "enter measure\n< m1 volume.list {}\n< m2 volume.list {}\n"
	  "fails REFUSED on machine m1, the engine does not have it" },
	{ "a replaced source is refused", MIGRATION,
	  "enter measure\n< m1 volume.list " LISTED("replaced", "") "\n< m2 volume.list {}\n"
	  "fails REFUSED a newer copy has replaced it" },

	{ "nothing stops until the target has synced the last pass", MIGRATION,
	  "enter copy\n"
	  "> m2 agentd.volume.receive " COMMAND "\"volume\":\"data\",\"volume_generation\":4}\n"
	  "< m2 volume.receive " TICKET "\n" SEND(DONE)
	  "> m2 agentd.volume.receive\n< m2 volume.receive {\"state\":\"running\"}\n>\n= copy\n"
	  "tick 1\n" GET_TICKET PASS "= seal" },
	{ "passes continue while they become shorter", MIGRATION,
	  "enter copy\n" SLOW_PASS(4) SLOW_PASS(2) "= copy\n" SLOW_PASS(2) "= seal" },
	{ "there are at most five", MIGRATION,
	  "enter copy\n" SLOW_PASS(16) SLOW_PASS(11) SLOW_PASS(8) SLOW_PASS(5) "= copy\n" SLOW_PASS(3) "= seal" },
	{ "a pass that is only a quarter shorter is the last", MIGRATION,
	  "enter copy\n" SLOW_PASS(8) "= copy\n" SLOW_PASS(6) "= seal\nnotes the last pass took 6" },
	{ "a pass that ends early is repeated before anything stops", MIGRATION,
	  "enter copy\n" EARLY_PASS "= copy\nnotes repeating it\n" PASS "= seal" },
	{ "also if the target has seen only a broken stream", MIGRATION,
	  "enter copy\n" GET_TICKET SEND(EARLY) "> m2 agentd.volume.receive\n< m2 volume.receive " FAILED("closed") "\n"
	  "= copy\nnotes repeating it\n" PASS "= seal" },
	{ "also if only the target reports it", MIGRATION,
	  "enter copy\n" GET_TICKET SEND(DONE) "> m2 agentd.volume.receive\n< m2 volume.receive " EARLY "\n"
	  "= copy\n" PASS "= seal" },
	{ "it is not one of the five, and its duration is not compared", MIGRATION,
	  "enter copy\n" SLOW_PASS(9) EARLY_PASS SLOW_PASS(11) SLOW_PASS(8) SLOW_PASS(5) EARLY_PASS
	  "= copy\n" SLOW_PASS(3) "= seal" },
	{ "there are at most three repetitions", MIGRATION,
	  "enter copy\n" EARLY_PASS EARLY_PASS EARLY_PASS "= copy\n" EARLY_PASS
	  "notes the pause may be longer\n= seal" },
	{ "a failed pass is repeated once, and both reasons are reported", MIGRATION,
	  "enter copy\n" GET_TICKET SEND(FAILED("broken")) GET_TICKET "notes repeating the pass\n"
	  GET_TICKET SEND(FAILED("broken"))
	  "< m2 volume.receive {\"state\":\"failed\",\"reason\":\"full\",\"hint\":\"free space\"}\n"
	  "fails FAILED broken; full\nstate hint free space\n"
	  "< m1 volume.abort " DONE "\n< m2 volume.abort " DONE "\n= close" },
	{ "a target that fails after the source has succeeded ends the move", MIGRATION,
	  "enter copy\n" GET_TICKET SEND(DONE) "< m2 volume.receive " FAILED("no sync") "\n"
	  "fails FAILED no sync\n= unseal" },

	{ "the service starts on the confirmed copy, and the evidence precedes the commit", MIGRATION,
	  UNTIL_SEALED GET_TICKET
	  "> m1 agentd.volume.send " COMMAND "\"volume\":\"data\",\"volume_generation\":1,\"pass\":2,\"final\":true,"
	  "\"ticket\":{\"address\":\"a:1\",\"token\":\"t\",\"pass\":1,\"blocks\":true}}\n"
	  "< m1 volume.send " DONE "\n"
	  "> m1 agentd.volume.confirm\n> m2 agentd.volume.confirm\n"
	  "< m2 volume.confirm " DIGEST("a") "\n>\n< m1 volume.confirm " DIGEST("a") "\n"
	  "> m2 agentd.start\n>\n< m2 start " STATE("shop.web.0.d2", "ready") "\n"
	  "= manifest\nread\nwrite done 20\n"
	  "> read last PLOYZ_INTENT ployz.v1.intent.volume.shop.data\nread 2 {}\nwrite conflict\nread 6 {}\n"
	  "> append PLOYZ_INTENT ployz.v1.intent.volume.shop.data 6\n"
	  "= evidence\nwrite done 7\n= query\n"
	  "enter commit\nstate volumes data@m2:committed\nstate generation 4" },
	{ "copies that differ are not started", MIGRATION,
	  UNTIL_DIGEST "< m1 volume.confirm " DIGEST("a") "\n< m2 volume.confirm " DIGEST("b") "\n"
	  "fails FAILED differs from the original\n" UNDO },
	{ "copies whose bytes differ are not started, and the file is named", MIGRATION,
	  UNTIL_DIGEST "< m1 volume.confirm " CONTENTS("x", "") "\n"
	  "< m2 volume.confirm " CONTENTS("y", ",\"suspect\":\"./rows\"") "\n"
	  "fails FAILED in the contents of ./rows\n" UNDO },
	{ "the contents of one side alone confirm nothing", MIGRATION,
	  UNTIL_DIGEST "< m1 volume.confirm " CONTENTS("x", "") "\n< m2 volume.confirm " NO_CONTENTS "\n"
	  "fails FAILED in the contents of a file\n" UNDO },
	{ "equal metadata without contents confirms nothing", MIGRATION,
	  UNTIL_DIGEST "< m1 volume.confirm " NO_CONTENTS "\n< m2 volume.confirm " NO_CONTENTS "\n"
	  "fails FAILED in the contents of a file\n" UNDO },
	{ "an answer without a digest confirms nothing", MIGRATION,
	  UNTIL_DIGEST "< m1 volume.confirm " DONE "\n< m2 volume.confirm " DONE "\n"
	  "fails FAILED differs from the original" },
	{ "a cancelled move is undone", MIGRATION, UNTIL_DIGEST "cancel\n" UNDO },
	{ "the candidate is removed before the source is unsealed", MIGRATION,
	  UNTIL_DIGEST "< m1 volume.confirm " DIGEST("a") "\n< m2 volume.confirm " DIGEST("a") "\n"
	  "> m2 agentd.start\n< m2 start " STATE("shop.web.0.d2", "failed") "\n"
	  "> m2 agentd.remove\n>\n< m2 remove {}\n" UNDO },
	{ "a copy that the target keeps is reported", MIGRATION,
	  UNTIL_DIGEST "< m1 volume.confirm " DIGEST("a") "\n< m2 volume.confirm " DIGEST("b") "\n"
	  "< m1 volume.abort " DONE "\n< m1 resume " STATE("shop.web.0.d1", "ready") "\n"
	  "< m2 volume.abort {\"state\":\"done\",\"reason\":\"it was used\"}\n"
	  "notes volume rm shop/data --on m2 --generation 4" },
	{ "a copy that cannot be sealed is not transferred", MIGRATION,
	  "enter copy\n" PASS STOP_OLD "> m1 agentd.volume.seal\n< m1 volume.seal " FAILED("in use") "\n"
	  "fails FAILED in use\n" UNDO },
	{ "a holder that has lost its lease does not unseal", MIGRATION,
	  UNTIL_DIGEST "lease lost\n>\n= end" },
	{ "an unknown commit leaves the source sealed", MIGRATION,
	  UNTIL_DIGEST "enter commit\n> append\nwrite unknown\n>\nstate unknown yes" },
	{ "the next step repeats the migration, not the deploy", MIGRATION,
	  "enter commit\nwrite conflict\n"
	  "state hint run `ployzctl ns history shop` to find the other deploy, then run the command again" },
};
/* clang-format on */

int main(void)
{
	return rows_run(rows, ARRAY_SIZE(rows));
}
