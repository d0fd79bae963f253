/* Tests the phases of a rollout from its last query to its end. */
#include "tests/lib/rollouts/rows.h"

/* Each line is one line of the script. */
/* clang-format off */
/* After the commit. */
#define CONFIRMED_BY_M1                \
	"enter commit\n"               \
	"> append\n"                   \
	"write done 6\n"               \
	"> m1 routed.applied\n"        \
	"> m1 dnsd.applied\n"          \
	"> m2 routed.applied\n"        \
	"> m2 dnsd.applied\n"          \
	"< m1 applied " APPLIED(6) "\n" \
	"< m1 applied " APPLIED(6) "\n"
#define PEERS(list) "{\"peers\":[" list "]}"
#define SILENT(machine, usec) \
	"{\"machine\":\"" machine "\",\"reachable\":false,\"silent_usec\":" usec "}"

static const struct script_row rows[] = {
	/* --- manifest, query, commit */
	{ "a release that cannot be read fails the deploy",
	  { .manifest = WEB, .head = HEAD, .plan = KEEP_AND_START },
	  "enter manifest\n"
	  "read! INVALID\n"
	  "fails INVALID no answer" },
	{ "nor can one be written",
	  { .manifest = WEB, .head = HEAD, .plan = KEEP_AND_START },
	  "enter manifest\n"
	  "read\n"
	  "write refused\n"
	  "fails NO_QUORUM outcome refused" },
	{ "releases that arrive late are followed eight times",
	  { .manifest = WEB, .head = HEAD, .plan = KEEP_AND_START },
	  "enter manifest\n"
	  "read\n"
	  "> append\n"
	  "write conflict\n"
	  "read\n"
	  "> append\n"
	  "write conflict\n"
	  "read\n"
	  "> append\n"
	  "write conflict\n"
	  "read\n"
	  "> append\n"
	  "write conflict\n"
	  "read\n"
	  "> append\n"
	  "write conflict\n"
	  "read\n"
	  "> append\n"
	  "write conflict\n"
	  "read\n"
	  "> append\n"
	  "write conflict\n"
	  "= manifest\n"
	  "read\n"
	  "> append\n"
	  "write conflict\n"
	  "fails NO_QUORUM outcome conflict" },
	{ "a committed release that is gone is not appended again",
	  { .manifest = WEB, .head = HEAD, .plan = KEEP_AND_START },
	  "enter manifest\n"
	  "> read last\n"
	  "read 70 {\"namespace\":\"shop\",\"number\":52,\"hash\":\"x\",\"manifest\":" WEB "}\n"
	  "> read at PLOYZ_MANIFESTS 9\n"
	  "read\n"
	  "> append PLOYZ_MANIFESTS ployz.v1.manifest.shop 70 {\"namespace\":\"shop\",\"revision\":4,\"number\":53\n"
	  "write done 71\n"
	  "state release 71\n"
	  "= query" },
	{ "a release that is far from being dropped is not either",
	  { .manifest = WEB, .head = HEAD, .plan = KEEP_AND_START },
	  "enter manifest\n"
	  "> read last\n"
	  "read 70 {\"namespace\":\"shop\",\"number\":51,\"hash\":\"x\",\"manifest\":" WEB "}\n"
	  "> append PLOYZ_MANIFESTS ployz.v1.manifest.shop 70 {\"namespace\":\"shop\",\"revision\":4,\"number\":52" },
	{ "a candidate that is gone at the last query fails the deploy",
	  { .manifest = WEB, .head = HEAD, .plan = KEEP_AND_START },
	  "enter query\n"
	  "< m2 probe {\"instances\":[" STATE("shop.web.1.d2", "gone") "]}\n"
	  "fails FAILED was ready but is now gone" },
	{ "a candidate that is stopped at the last query fails the deploy",
	  { .manifest = WEB, .head = HEAD, .plan = KEEP_AND_START },
	  "enter query\n"
	  "< m2 probe {\"instances\":[" STATE("shop.web.1.d2", "stopped") "]}\n"
	  "fails FAILED was ready but is now stopped" },
	{ "a candidate that is draining at the last query fails the deploy",
	  { .manifest = WEB, .head = HEAD, .plan = KEEP_AND_START },
	  "enter query\n"
	  "< m2 probe {\"instances\":[" STATE("shop.web.1.d2", "draining") "]}\n"
	  "fails FAILED was ready but is now draining" },
	{ "a candidate that is failed at the last query fails the deploy",
	  { .manifest = WEB, .head = HEAD, .plan = KEEP_AND_START },
	  "enter query\n"
	  "< m2 probe {\"instances\":[" STATE("shop.web.1.d2", "failed") "]}\n"
	  "fails FAILED was ready but is now failed" },
	{ "a candidate that is not ready is waited for though another is",
	  { .manifest = WEB, .plan = TWO_ON_M1 },
	  "enter lock\n"
	  "< m1 lock {}\n"
	  "enter start\n"
	  "< m1 start " STATE("shop.web.0.d2", "ready") "\n"
	  "< m1 start " STATE("shop.web.1.d2", "ready") "\n"
	  "enter query\n"
	  "< m1 probe {\"instances\":[" STATE("shop.web.0.d2", "ready") "," STATE("shop.web.1.d2", "unready") "]}\n"
	  "= query" },
	{ "one that has failed is seen behind one that is not ready",
	  { .manifest = WEB, .plan = TWO_ON_M1 },
	  "enter lock\n"
	  "< m1 lock {}\n"
	  "enter start\n"
	  "< m1 start " STATE("shop.web.0.d2", "ready") "\n"
	  "< m1 start " STATE("shop.web.1.d2", "ready") "\n"
	  "enter query\n"
	  "< m1 probe {\"instances\":[" STATE("shop.web.0.d2", "unready") "," STATE("shop.web.1.d2", "failed") "]}\n"
	  "fails FAILED (slot 1) on machine m1 was ready but is now failed" },
	{ "one that is absent is",
	  { .manifest = WEB, .plan = TWO_ON_M1 },
	  "enter query\n"
	  "< m1 probe {\"instances\":[" STATE("shop.web.0.d2", "ready") "]}\n"
	  "fails FAILED (slot 1) on machine m1 was ready but is now absent" },
	{ "a machine that refuses the last query fails the deploy",
	  { .manifest = WEB, .head = HEAD, .plan = KEEP_AND_START },
	  "enter query\n"
	  "! m2 probe REFUSED no\n"
	  "fails REFUSED no" },
	{ "one that has seen a higher epoch ends it",
	  { .manifest = WEB, .head = HEAD, .plan = KEEP_AND_START },
	  "enter query\n"
	  "! m2 probe FENCED no\n"
	  "= end\n"
	  "fails FENCED no" },
	{ "the release is appended after the namespace's last one",
	  { .manifest = WEB, .head = HEAD, .plan = KEEP_AND_START },
	  "enter manifest\n"
	  "> read last PLOYZ_MANIFESTS ployz.v1.manifest.shop\n"
	  "read 9 {\"namespace\":\"shop\",\"number\":4,\"hash\":\"x\",\"manifest\":" WEB "}\n"
	  "> append PLOYZ_MANIFESTS ployz.v1.manifest.shop 9 {\"namespace\":\"shop\",\"revision\":4,\"number\":5\n"
	  "write done 10\n"
	  "state release 10\n"
	  "= query" },
	{ "while the store elects a leader, the last release is read again",
	  { .manifest = WEB, .head = HEAD, .plan = KEEP_AND_START },
	  "enter manifest\n"
	  "> read last\n"
	  "read! NO_QUORUM\n"
	  "= manifest\n"
	  ">\n"
	  "tick 1\n"
	  "> read last PLOYZ_MANIFESTS ployz.v1.manifest.shop\n"
	  "read 70 {\"namespace\":\"shop\",\"number\":52,\"hash\":\"x\",\"manifest\":" WEB "}\n"
	  "> read at PLOYZ_MANIFESTS 9\n"
	  "read! NO_QUORUM\n"
	  "tick 1\n"
	  "> read last\n"
	  "read\n"
	  "> append PLOYZ_MANIFESTS ployz.v1.manifest.shop 0\n"
	  "write done 71\n"
	  "state release 71" },
	{ "an earlier holder's release that arrives late does not fail the deploy",
	  { .manifest = WEB, .head = HEAD, .plan = KEEP_AND_START },
	  "enter manifest\n"
	  "> read last\n"
	  "read 9 {\"namespace\":\"shop\",\"number\":4,\"hash\":\"x\",\"manifest\":" WEB "}\n"
	  "> append PLOYZ_MANIFESTS ployz.v1.manifest.shop 9\n"
	  "write conflict\n"
	  "> read last PLOYZ_MANIFESTS ployz.v1.manifest.shop\n"
	  "read 10 {\"namespace\":\"shop\",\"number\":5,\"hash\":\"y\",\"manifest\":" WEB "}\n"
	  "> append PLOYZ_MANIFESTS ployz.v1.manifest.shop 10 {\"namespace\":\"shop\",\"revision\":4,\"number\":6\n"
	  "write done 11\n"
	  "state release 11" },
	{ "the committed release is appended again before it would be dropped",
	  { .manifest = WEB, .head = HEAD, .plan = KEEP_AND_START },
	  "enter manifest\n"
	  "> read last\n"
	  "read 70 {\"namespace\":\"shop\",\"number\":52,\"hash\":\"x\",\"manifest\":" WEB "}\n"
	  "> read at PLOYZ_MANIFESTS 9\n"
	  "read 9 {\"namespace\":\"shop\",\"revision\":0,\"number\":4,\"hash\":\"old\",\"manifest\":" WEB "}\n"
	  "> append PLOYZ_MANIFESTS ployz.v1.manifest.shop 70 {\"namespace\":\"shop\",\"revision\":0,\"number\":53\n"
	  "write done 71\n"
	  "> append PLOYZ_MANIFESTS ployz.v1.manifest.shop 71 {\"namespace\":\"shop\",\"revision\":4,\"number\":54\n"
	  "write done 72\n"
	  "state release 72" },
	{ "releases with a key of a later version keep their numbers, and the copy keeps the key",
	  { .manifest = WEB, .head = HEAD, .plan = KEEP_AND_START },
	  "enter manifest\n"
	  "> read last\n"
	  "read 70 {\"namespace\":\"shop\",\"number\":52,\"manifest\":{\"namespace\":\"shop\",\"services\":{\"web\":{\"image\":\"w\",\"later\":1}}}}\n"
	  "> read at PLOYZ_MANIFESTS 9\n"
	  "read 9 {\"number\":4,\"manifest\":{\"namespace\":\"shop\",\"services\":{\"web\":{\"image\":\"w\",\"later\":1}}}}\n"
	  "> append PLOYZ_MANIFESTS ployz.v1.manifest.shop 70 {\"number\":53,\"manifest\":{\"namespace\":\"shop\",\"services\":{\"web\":{\"image\":\"w\",\"later\":1}}}" },
	{ "the last query finds a candidate that has ended",
	  { .manifest = WEB, .head = HEAD, .plan = KEEP_AND_START },
	  "enter lock\n"
	  "< m1 lock {\"instances\":[" INSTANCE("shop.web.0.d1", "ready") "]}\n"
	  "< m2 lock {}\n"
	  "> m1 agentd.lock\n"
	  "> m2 agentd.lock\n"
	  "enter query\n"
	  "> m2 agentd.probe\n"
	  "< m2 probe {\"instances\":[{\"instance\":{\"id\":\"shop.web.1.d2\",\"namespace\":\"shop\",\"service\":\"web\",\"state\":\"failed\",\"reason\":\"exit 3\"},\"sequence\":8}]}\n"
	  "fails FAILED exit 3\n"
	  "= close" },
	{ "and waits for an unready candidate within its limit",
	  { .manifest = WEB, .head = HEAD, .plan = KEEP_AND_START },
	  "enter lock\n"
	  "< m1 lock {\"instances\":[" INSTANCE("shop.web.0.d1", "ready") "]}\n"
	  "< m2 lock {}\n"
	  "enter start\n"
	  "< m2 start " STATE("shop.web.1.d2", "ready") "\n"
	  "enter query\n"
	  "< m2 probe {\"instances\":[" STATE("shop.web.1.d2", "unready") "]}\n"
	  "= query\n"
	  "tick 1\n"
	  "> m2 agentd.probe\n"
	  "> m2 agentd.probe\n"
	  "< m2 probe {\"instances\":[" STATE("shop.web.1.d2", "ready") "]}\n"
	  "= commit" },
	{ "a lock that was not renewed within its term forbids the commit",
	  { .manifest = WEB, .head = HEAD, .plan = KEEP_AND_START },
	  "enter lock\n"
	  "< m1 lock {\"instances\":[" INSTANCE("shop.web.0.d1", "ready") "]}\n"
	  "< m2 lock {}\n"
	  "tick 20\n"
	  "lease held\n"
	  "tick 6\n"
	  "enter query\n"
	  "! m1 lock TIMEOUT\n"
	  "< m2 probe {\"instances\":[" STATE("shop.web.1.d2", "ready") "]}\n"
	  "fails FAILED has not confirmed its lock" },
	{ "a last query of what is ready without its fact ends",
	  { .manifest = WEB, .head = HEAD, .plan = KEEP_AND_START },
	  "enter start\n"
	  "< m2 start " STATE("shop.web.1.d2", "ready") "\n"
	  "enter query\n"
	  "< m2 probe {\"instances\":[{\"instance\":" INSTANCE("shop.web.1.d2", "ready") "}]}\n"
	  "lease held\n"
	  "tick 25\n"
	  "lease held\n"
	  "tick 25\n"
	  "lease held\n"
	  "tick 25\n"
	  "< m2 probe {\"instances\":[{\"instance\":" INSTANCE("shop.web.1.d2", "ready") "}]}\n"
	  "fails FAILED its state has not been stored" },
	{ "the commit is compare-and-set on the opening entry",
	  { .manifest = WEB, .head = HEAD, .plan = KEEP_AND_START },
	  "enter commit\n"
	  "> append PLOYZ_INTENT ployz.v1.intent.namespace.shop 5 {\"namespace\":\"shop\",\"revision\":4\n"
	  "write done 6\n"
	  "state committed yes\n"
	  "= confirm" },
	{ "a commit without an answer is unknown, never failed",
	  { .manifest = WEB, .head = HEAD, .plan = KEEP_AND_START },
	  "enter commit\n"
	  "> append\n"
	  "write unknown\n"
	  "= end\n"
	  "state unknown yes\n"
	  "state record unknown\n"
	  ">" },
	{ "also when the lease is lost before its answer",
	  { .manifest = WEB, .head = HEAD, .plan = KEEP_AND_START },
	  "enter commit\n"
	  "> append\n"
	  "lease lost\n"
	  "= end\n"
	  "state unknown yes\n"
	  "state record unknown" },
	{ "a commit that was refused is failed, and undone",
	  { .manifest = WEB, .head = HEAD, .plan = KEEP_AND_START },
	  "enter commit\n"
	  "write refused\n"
	  "= close\n"
	  "state committed no" },
	{ "a commit that another holder has opened over is committed, and its clean-up pending",
	  { .manifest = WEB, .head = HEAD, .plan = REPLACE },
	  "enter commit\n"
	  "write superseded 6\n"
	  "= end\n"
	  "state committed yes\n"
	  "state record cleanup_pending\n"
	  "state left 2" },
	{ "a cancelled deploy fails before the commit",
	  { .manifest = WEB, .head = HEAD, .plan = KEEP_AND_START },
	  "enter start\n"
	  "> m2 agentd.start\n"
	  "cancel\n"
	  "fails FAILED cancelled by boss\n"
	  "= abort\n"
	  "> m2 agentd.remove" },
	{ "one that is pulling has the rest of its readiness limit",
	  { .manifest = WEB, .head = HEAD, .plan = KEEP_AND_START },
	  "enter start\n"
	  "< m2 start " STATE("shop.web.1.d2", "ready") "\n"
	  "enter query\n"
	  "lease held\n"
	  "tick 20\n"
	  "< m2 probe {\"instances\":[" STATE("shop.web.1.d2", "pulling") "]}\n"
	  "lease held\n"
	  "tick 12\n"
	  "< m2 probe {\"instances\":[" STATE("shop.web.1.d2", "pulling") "]}\n"
	  "= query\n"
	  "tick 1\n"
	  "< m2 probe {\"instances\":[" STATE("shop.web.1.d2", "pulling") "]}\n"
	  "fails FAILED was ready but is now pulling" },
	{ "one that is created has the rest of its readiness limit",
	  { .manifest = WEB, .head = HEAD, .plan = KEEP_AND_START },
	  "enter start\n"
	  "< m2 start " STATE("shop.web.1.d2", "ready") "\n"
	  "enter query\n"
	  "lease held\n"
	  "tick 20\n"
	  "< m2 probe {\"instances\":[" STATE("shop.web.1.d2", "created") "]}\n"
	  "lease held\n"
	  "tick 12\n"
	  "< m2 probe {\"instances\":[" STATE("shop.web.1.d2", "created") "]}\n"
	  "= query\n"
	  "tick 1\n"
	  "< m2 probe {\"instances\":[" STATE("shop.web.1.d2", "created") "]}\n"
	  "fails FAILED was ready but is now created" },
	{ "one that is starting has the rest of its readiness limit",
	  { .manifest = WEB, .head = HEAD, .plan = KEEP_AND_START },
	  "enter start\n"
	  "< m2 start " STATE("shop.web.1.d2", "ready") "\n"
	  "enter query\n"
	  "lease held\n"
	  "tick 20\n"
	  "< m2 probe {\"instances\":[" STATE("shop.web.1.d2", "starting") "]}\n"
	  "lease held\n"
	  "tick 12\n"
	  "< m2 probe {\"instances\":[" STATE("shop.web.1.d2", "starting") "]}\n"
	  "= query\n"
	  "tick 1\n"
	  "< m2 probe {\"instances\":[" STATE("shop.web.1.d2", "starting") "]}\n"
	  "fails FAILED was ready but is now starting" },
	{ "one that is unready has the rest of its readiness limit",
	  { .manifest = WEB, .head = HEAD, .plan = KEEP_AND_START },
	  "enter start\n"
	  "< m2 start " STATE("shop.web.1.d2", "ready") "\n"
	  "enter query\n"
	  "lease held\n"
	  "tick 20\n"
	  "< m2 probe {\"instances\":[" STATE("shop.web.1.d2", "unready") "]}\n"
	  "lease held\n"
	  "tick 12\n"
	  "< m2 probe {\"instances\":[" STATE("shop.web.1.d2", "unready") "]}\n"
	  "= query\n"
	  "tick 1\n"
	  "< m2 probe {\"instances\":[" STATE("shop.web.1.d2", "unready") "]}\n"
	  "fails FAILED was ready but is now unready" },
	/* --- confirm, clean */
	{ "a closing entry that is conflict does not keep the lock",
	  { .manifest = WEB, .head = HEAD, .plan = REPLACE },
	  "enter close\n"
	  "> append\n"
	  "write conflict\n"
	  "notes cannot close deploy d2 in the log: outcome conflict\n"
	  "= release" },
	{ "a closing entry that is refused does not keep the lock",
	  { .manifest = WEB, .head = HEAD, .plan = REPLACE },
	  "enter close\n"
	  "> append\n"
	  "write refused\n"
	  "notes cannot close deploy d2 in the log: outcome refused\n"
	  "= release" },
	{ "a closing entry that is unknown does not keep the lock",
	  { .manifest = WEB, .head = HEAD, .plan = REPLACE },
	  "enter close\n"
	  "> append\n"
	  "write unknown\n"
	  "notes cannot close deploy d2 in the log: outcome unknown\n"
	  "= release" },
	{ "another holder's deploy is not closed",
	  { .manifest = WEB, .head = HEAD_OPEN, .plan = REPLACE },
	  "enter close\n"
	  "> lease release\n"
	  "= release" },
	{ "nothing is removed before every gateway and resolver has the commit",
	  { .manifest = WEB, .head = HEAD, .plan = REPLACE },
	  "enter commit\n"
	  "> append\n"
	  "write done 6\n"
	  "> m1 routed.applied\n"
	  "> m1 dnsd.applied\n"
	  "> m2 routed.applied\n"
	  "> m2 dnsd.applied\n"
	  ">\n"
	  "< m1 applied " APPLIED(6) "\n"
	  "< m1 applied " APPLIED(6) "\n"
	  "< m2 applied " APPLIED(5) "\n"
	  ">\n"
	  "< m2 applied " APPLIED(6) "\n"
	  "= confirm\n"
	  "tick 1\n"
	  "> m2\n"
	  "< m2 applied " APPLIED(6) "\n"
	  "= clean\n"
	  "notes shop.web.0.d1 on machine m1: web/0 is draining\n"
	  "> m1 routed.drained\n"
	  "> m2 routed.drained\n"
	  ">\n"
	  "< m1 drained {}\n"
	  "< m2 drained {}\n"
	  "> m1 agentd.remove\n"
	  "> m2 agentd.remove\n"
	  "< m1 remove {}\n"
	  "< m2 remove {}\n"
	  "= release" },
	{ "a missing confirmation leaves the clean-up pending and the instances recorded",
	  { .manifest = WEB, .head = HEAD, .plan = REPLACE },
	  "enter commit\n"
	  "write done 6\n"
	  "< m1 applied " APPLIED(6) "\n"
	  "< m1 applied " APPLIED(6) "\n"
	  "< m2 applied " APPLIED(6) "\n"
	  UNCONFIRMED
	  "= release\n"
	  "lease released\n"
	  "state record cleanup_pending\n"
	  "state left 2" },
	{ "also after a sweep that could not remove everything",
	  { .manifest = WEB, .head = HEAD, .plan = REPLACE },
	  "enter list\n"
	  "< m1 fence {\"instances\":[" OLD "]}\n"
	  "< m2 fence {}\n"
	  "read 2 {\"deploy\":\"d0\",\"namespace\":\"shop\",\"phase\":\"failed\"}\n"
	  "tick 20\n"
	  "lease held\n"
	  "tick 21\n"
	  "lease held\n"
	  "state left 1\n"
	  "= plan\n"
	  "< m1 plan " REPLACE "\n"
	  "enter commit\n"
	  "write done 6\n"
	  UNCONFIRMED
	  "< m1 unlock {}\n"
	  "lease released\n"
	  "state record cleanup_pending\n"
	  "state left 3" },
	{ "a sweep without a confirmation leaves the pending clean-up to the deploy that committed",
	  { .head = HEAD, .verb = "sweep" },
	  "enter preview\n"
	  "read 3 " PENDING "\n"
	  "< m1 list {\"instances\":[" OLD "]}\n"
	  "< m2 list {}\n"
	  "= open\n"
	  "write done 5\n"
	  "< m1 fence {\"instances\":[" OLD "]}\n"
	  "< m2 fence {}\n"
	  "read 2 " PENDING_D0 "\n"
	  "= confirm\n"
	  UNCONFIRMED
	  "= close\n"
	  "write done 6\n"
	  "lease released\n"
	  "state record failed\n"
	  "state left 1" },
	{ "so does a deploy that has nothing to commit, which is done",
	  { .manifest = WEB, .head = HEAD },
	  "enter preview\n"
	  "read 3 " PENDING "\n"
	  "< m1 plan {\"namespace\":\"shop\",\"head\":4,\"changes\":false}\n"
	  "< m1 list {\"instances\":[" OLD "]}\n"
	  "< m2 list {}\n"
	  "= open\n"
	  "write done 5\n"
	  "< m1 fence {\"instances\":[" OLD "]}\n"
	  "< m2 fence {}\n"
	  "read 2 " PENDING_D0 "\n"
	  "= plan\n"
	  "< m1 plan {\"namespace\":\"shop\",\"head\":5,\"changes\":false}\n"
	  "= confirm\n"
	  UNCONFIRMED
	  "= close\n"
	  "write done 6\n"
	  "lease released\n"
	  "state record done\n"
	  "state left 1" },
	{ "a machine that nobody reaches is omitted, and its instances stay",
	  { .manifest = WEB, .head = HEAD, .plan = REPLACE },
	  CONFIRMED_BY_M1
	  "! m2 applied TIMEOUT\n"
	  "> m1 meshd.peers {}\n"
	  "> m2 meshd.peers {}\n"
	  "! m2 applied UNREACHABLE\n"
	  "! m2 peers UNREACHABLE\n"
	  "< m1 peers " PEERS(SILENT("m2", "9999999")) "\n"
	  "= confirm\n"
	  "tick 1\n"
	  "< m1 peers " PEERS(SILENT("m2", "10000000")) "\n"
	  "= clean\n"
	  "notes continuing without confirmation from machine m2\n"
	  "> m2 routed.applied\n"
	  "> m2 dnsd.applied\n"
	  "> m1 meshd.peers\n"
	  "> m2 meshd.peers\n"
	  "> m1 routed.drained\n"
	  ">\n"
	  "< m1 drained {}\n"
	  "> m1 agentd.remove\n"
	  ">\n"
	  "< m1 remove {}\n"
	  "fails CLEANUP_PENDING cannot remove 1 replaced instance: machine m2 does not answer\n"
	  "= release\n"
	  "lease released\n"
	  "state record cleanup_pending\n"
	  "state left 1" },
	{ "but not while a machine with a replaced instance reaches it",
	  { .manifest = WEB, .head = HEAD, .plan = REPLACE },
	  "members m1 m2 m3\n" CONFIRMED_BY_M1
	  "< m2 applied " APPLIED(6) "\n"
	  "< m2 applied " APPLIED(6) "\n"
	  "! m3 applied TIMEOUT\n"
	  "! m3 applied TIMEOUT\n"
	  "< m1 peers " PEERS(SILENT("m3", "10000001")) "\n"
	  "< m2 peers " PEERS("{\"machine\":\"m3\",\"reachable\":true}") "\n"
	  "= confirm\n"
	  "tick 1\n"
	  "< m1 peers " PEERS(SILENT("m3", "10000001")) "\n"
	  "! m2 peers TIMEOUT\n"
	  "= confirm\n"
	  "tick 1\n"
	  "< m1 peers " PEERS(SILENT("m3", "10000001")) "\n"
	  "< m2 peers " PEERS(SILENT("m3", "10000000")) "\n"
	  "= clean" },
	{ "nor while the holder does, or there is no mesh",
	  { .manifest = WEB, .head = HEAD, .plan = REPLACE },
	  CONFIRMED_BY_M1
	  "! m2 applied TIMEOUT\n"
	  "! m2 applied TIMEOUT\n"
	  "< m1 peers " PEERS("{\"machine\":\"m2\",\"reachable\":true}") "\n"
	  "tick 1\n"
	  "< m1 peers {}\n"
	  "= confirm\n"
	  UNCONFIRMED },
	{ "nor when it answers that it is behind",
	  { .manifest = WEB, .head = HEAD, .plan = REPLACE },
	  CONFIRMED_BY_M1
	  "! m2 applied TIMEOUT\n"
	  "! m2 applied NOT_READY\n"
	  "< m1 peers " PEERS(SILENT("m2", "10000001")) "\n"
	  "! m2 peers TIMEOUT\n"
	  "= confirm" },
	{ "an item that is held back is not confirmed",
	  { .manifest = WEB, .head = HEAD, .plan = REPLACE },
	  "enter commit\n"
	  "write done 6\n"
	  "< m1 applied {\"applied\":{\"generation\":1,\"intent\":6,\"facts\":99},\"held\":\"the head\"}\n"
	  "< m1 applied " APPLIED(6) "\n"
	  "< m2 applied " APPLIED(6) "\n"
	  "< m2 applied " APPLIED(6) "\n"
	  "= confirm" },
	{ "a watermark of another generation is not confirmed",
	  { .manifest = WEB, .head = HEAD, .plan = REPLACE },
	  "enter commit\n"
	  "write done 6\n"
	  "< m1 applied {\"applied\":{\"generation\":2,\"intent\":99,\"facts\":99}}\n"
	  "< m1 applied " APPLIED(6) "\n"
	  "< m2 applied " APPLIED(6) "\n"
	  "< m2 applied " APPLIED(6) "\n"
	  "= confirm" },
	{ "a machine that joined since the plan confirms too",
	  { .manifest = WEB, .head = HEAD, .plan = REPLACE },
	  "enter commit\n"
	  "> append\n"
	  "members m1 m2 m3\n"
	  "write done 6\n"
	  "> m3 routed.applied\n"
	  "> m3 dnsd.applied" },
	{ "a machine view that is not live: nothing is removed",
	  { .manifest = WEB, .head = HEAD, .plan = REPLACE },
	  "enter commit\n"
	  "> append\n"
	  "members -\n"
	  "write done 6\n"
	  ">\n"
	  "tick 19\n"
	  "= confirm\n"
	  "tick 3\n"
	  "= release\n"
	  "fails CLEANUP_PENDING list of machines is not up to date" },
	{ "routes that a gateway cannot serve are in the record",
	  { .manifest = WEB, .head = HEAD, .plan = KEEP_AND_START },
	  "enter commit\n"
	  "write done 6\n"
	  "< m1 applied {\"applied\":{\"generation\":1,\"intent\":6,\"facts\":9},\"unserved\":[\"tcp/80: taken\"]}\n"
	  "state unserved tcp/80: taken (machine m1)" },
	{ "a stop-first update continues when the store has elected a leader",
	  { .manifest = WEB, .head = HEAD, .plan = STOP_FIRST },
	  "enter start\n"
	  "> m1 agentd.drain\n"
	  "! m1 drain NO_QUORUM\n"
	  "= start\n"
	  "tick 1\n"
	  "> m1 agentd.drain" },
	{ "a pending clean-up passes to the next deploy before its commit",
	  { .manifest = WEB, .head = HEAD },
	  "enter preview\n"
	  "read 3 " PENDING "\n"
	  "< m1 plan {\"namespace\":\"shop\",\"head\":4,\"changes\":true}\n"
	  "= open\n"
	  "write done 5\n"
	  "< m1 fence {}\n"
	  "< m2 fence {}\n"
	  "< m1 plan " KEEP_AND_START "\n"
	  "state supersedes none\n"
	  "enter commit\n"
	  "state supersedes d1\n"
	  "write done 6\n"
	  "< m1 applied " APPLIED(6) "\n"
	  "< m1 applied " APPLIED(6) "\n"
	  "< m2 applied " APPLIED(6) "\n"
	  "< m2 applied " APPLIED(6) "\n"
	  "> close d1 done\n"
	  "< m1 unlock {}\n"
	  "lease released\n"
	  "state record done\n"
	  "state supersedes d1" },
	{ "and stays where it is if that deploy does not commit",
	  { .manifest = WEB, .head = HEAD },
	  "enter preview\n"
	  "read 3 " PENDING "\n"
	  "< m1 plan {\"namespace\":\"shop\",\"head\":4,\"changes\":true}\n"
	  "write done 5\n"
	  "< m1 fence {}\n"
	  "< m2 fence {}\n"
	  "< m1 plan " KEEP_AND_START "\n"
	  "enter commit\n"
	  "state supersedes d1\n"
	  "write conflict\n"
	  "= end\n"
	  "state supersedes none" },
	{ "what a holder that died after its commit left where no answer comes is not called clean",
	  { .head = HEAD, .verb = "sweep" },
	  "enter preview\n"
	  "read 3 {\"deploy\":\"d1\",\"namespace\":\"shop\",\"phase\":\"cleaning\",\"sequence\":4}\n"
	  "< m1 list {}\n"
	  "! m2 list UNREACHABLE\n"
	  "= open\n"
	  "write done 5\n"
	  "< m1 fence {}\n"
	  "tick 11\n"
	  "! m2 fence UNREACHABLE gone\n"
	  "> append\n"
	  "write done 6\n"
	  "lease released\n"
	  "state record failed" },
	{ "also if it had recorded what its sweep left",
	  { .head = HEAD, .verb = "sweep" },
	  "enter preview\n"
	  "read 3 {\"deploy\":\"d1\",\"namespace\":\"shop\",\"phase\":\"cleaning\",\"sequence\":4,"
	  "\"left\":[{\"instance\":\"shop.web.0.dx\",\"machine\":\"m1\"}]}\n"
	  "< m1 list {}\n"
	  "! m2 list UNREACHABLE\n"
	  "= open\n"
	  "write done 5\n"
	  "< m1 fence {}\n"
	  "tick 11\n"
	  "! m2 fence UNREACHABLE gone\n"
	  "> append\n"
	  "write done 6\n"
	  "lease released\n"
	  "state record failed" },
	{ "a machine whose engine does not answer has not said what is left on it",
	  { .head = HEAD, .verb = "sweep" },
	  "enter preview\n"
	  "read 3 " PENDING "\n"
	  "< m1 list {}\n"
	  "< m2 list {\"engine\":false,\"engine_error\":\"no answer yet\"}\n"
	  "= open\n"
	  "write done 5\n"
	  "< m1 fence {}\n"
	  "< m2 fence {\"engine\":false,\"engine_error\":\"no answer yet\"}\n"
	  "state leftovers 1\n"
	  "= confirm" },
	{ "a lost lease after the commit undoes nothing",
	  { .manifest = WEB, .head = HEAD, .plan = REPLACE },
	  "enter commit\n"
	  "> append\n"
	  "write done 6\n"
	  "lease lost\n"
	  "= end\n"
	  "state record cleanup_pending\n"
	  "state left 2" },
	{ "a lease that is lost before it is released is not released",
	  { .manifest = WEB, .head = HEAD },
	  "lease lost\n"
	  "enter release\n"
	  ">\n"
	  "= end" },
	{ "a lost lease before the commit stops at once",
	  { .manifest = WEB, .head = HEAD, .plan = REPLACE },
	  "enter start\n"
	  "> m1 agentd.start\n"
	  "> m2 agentd.start\n"
	  "lease lost\n"
	  "= end\n"
	  ">\n"
	  "state record failed" },
	{ "so does a lease whose term is over without a report",
	  { .manifest = WEB, .head = HEAD, .plan = REPLACE },
	  "enter start\n"
	  "tick 28\n"
	  "= end\n"
	  "fails LEASE_LOST not renewed in time" },
	{ "an old instance that cannot be resumed is left to its agent",
	  { .manifest = WEB, .head = HEAD, .plan = STOP_FIRST },
	  "enter start\n"
	  "< m1 drain " STATE("shop.web.0.d1", "draining") "\n"
	  "! m2 drained REFUSED no\n"
	  "cancel\n"
	  "= resume\n"
	  "> m1 agentd.resume\n"
	  "! m1 resume REFUSED no\n"
	  "notes cannot resume shop.web.0.d1 on machine m1: no; agentd will resume the instance when the lock expires\n"
	  "= close" },
	{ "one that does not become ready is not waited for longer than 20 s",
	  { .manifest = WEB, .head = HEAD, .plan = STOP_FIRST },
	  "enter start\n"
	  "< m1 drain " STATE("shop.web.0.d1", "draining") "\n"
	  "cancel\n"
	  "= resume\n"
	  "< m1 resume " STATE("shop.web.0.d1", "unready") "\n"
	  "lease held\n"
	  "tick 20\n"
	  "= resume\n"
	  "< m1 resume " STATE("shop.web.0.d1", "unready") "\n"
	  "tick 1\n"
	  "notes shop.web.0.d1 on machine m1 was resumed but is not ready yet\n"
	  "= close" },
	{ "a resume that is fenced ends the deploy",
	  { .manifest = WEB, .head = HEAD, .plan = STOP_FIRST },
	  "enter start\n"
	  "< m1 drain " STATE("shop.web.0.d1", "draining") "\n"
	  "cancel\n"
	  "! m1 resume FENCED no\n"
	  "= end" },
	{ "a candidate that cannot be removed is recorded",
	  { .manifest = WEB, .plan = TWO_ON_M1 },
	  "enter start\n"
	  "cancel\n"
	  "= abort\n"
	  "! m1 remove REFUSED busy\n"
	  "< m1 remove {}\n"
	  "lease held\n"
	  "tick 25\n"
	  "! m1 remove REFUSED busy\n"
	  "lease held\n"
	  "tick 6\n"
	  "notes cannot remove shop.web.\n"
	  "= close\n"
	  "state left 1" },
	{ "a report about an instance that is removed repeats the request at once",
	  { .manifest = WEB, .plan = TWO_ON_M1 },
	  "enter start\n"
	  "cancel\n"
	  "= abort\n"
	  "< m1 remove {}\n"
	  "> m1 agentd.start\n"
	  "> m1 agentd.start\n"
	  "> m1 agentd.remove\n"
	  "> m1 agentd.remove\n"
	  "< m1 remove " STATE("shop.web.1.d2", "draining") "\n"
	  ">\n"
	  "progress shop.web.1.d2 gone\n"
	  "> m1 agentd.remove" },
	{ "a lease that is lost when only the lock is left changes no outcome",
	  { .manifest = WEB, .head = HEAD },
	  "lease lost\n"
	  "enter unlock\n"
	  "= end\n"
	  "state record done" },
	{ "nor does one whose term is over",
	  { .manifest = WEB, .head = HEAD, .plan = KEEP_AND_START },
	  "enter close\n"
	  "tick 26\n"
	  "= close\n"
	  "tick 1\n"
	  "= end\n"
	  "state record done" },
	{ "stop-first does not wait for the gateway of a dead machine",
	  { .manifest = WEB, .head = HEAD, .plan = STOP_FIRST },
	  "unreached m2\n"
	  "enter start\n"
	  "< m1 drain " STATE("shop.web.0.d1", "draining") "\n"
	  "< m1 drained {}\n"
	  "! m2 drained UNREACHABLE\n"
	  "> m1 agentd.stop" },
	{ "nor for the time limit of the request, if phase list has left the machine out",
	  { .manifest = WEB, .head = HEAD, .plan = STOP_FIRST },
	  "unreached m2\n"
	  "enter list\n"
	  "< m1 fence {}\n"
	  "tick 1\n"
	  "< m1 plan " STOP_FIRST "\n"
	  "enter start\n"
	  "< m1 drain " STATE("shop.web.0.d1", "draining") "\n"
	  "< m1 drained {}\n"
	  "> m1 agentd.stop" },
	{ "a resumed instance has the grace of its service",
	  { .manifest = WEB, .head = HEAD, .plan = STOP_FIRST },
	  "enter start\n"
	  "< m1 drain " STATE("shop.web.0.d1", "draining") "\n"
	  "cancel\n"
	  "> m1 agentd.resume {\"namespace\":\"shop\",\"epoch\":3,\"deploy\":\"d2\",\"generation\":1,\"opened\":5,\"instance\":\"shop.web.0.d1\",\"grace_ms\":-1}" },
	{ "an aborted candidate has none",
	  { .manifest = WEB, .plan = TWO_ON_M1 },
	  "enter start\n"
	  "cancel\n"
	  "> m1 agentd.remove {\"namespace\":\"shop\",\"epoch\":3,\"deploy\":\"d2\",\"generation\":1,\"opened\":5,\"instance\":\"shop.web.0.d2\",\"grace_ms\":0}" },
};
/* clang-format on */

int main(void)
{
	return rows_run(rows, ARRAY_SIZE(rows));
}
