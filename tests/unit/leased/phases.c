/* Tests the phases of a rollout up to its route claims. */
#include "tests/lib/rollouts/rows.h"

#define RESERVING                                                                          \
	"{\"namespace\":\"shop\",\"services\":{\"web\":{\"image\":\"w:2\",\"replicas\":2," \
	"\"resources\":{\"memory\":\"64M\"}}}}"

/* Each line is one line of the script. */
/* clang-format off */
static const struct script_row rows[] = {
	/* --- lease, head */
	{ "a lease that is held refuses the deploy",
	  { .manifest = WEB, .head = HEAD },
	  "enter lease\n"
	  "> lease take\n"
	  "lease refused\n"
	  "= end\n"
	  "fails LEASE_HELD lease held\n"
	  "state record refused" },
	{ "a plan made from another state is refused, and the lease released",
	  { .manifest = WEB, .plan_seq = 2 },
	  "enter head\n"
	  "> read last PLOYZ_INTENT ployz.v1.intent.namespace.shop\n"
	  "read 4 " HEAD "\n"
	  "fails STALE namespace shop has changed\n"
	  "= release\n"
	  "> lease release\n"
	  "lease released\n"
	  "= end\n"
	  "state record refused" },
	{ "a store that does not answer is read again",
	  { .manifest = WEB },
	  "enter head\n"
	  "> read last\n"
	  "read! NO_QUORUM\n"
	  "notes retrying\n"
	  "tick 1\n"
	  "> read last\n"
	  "read 4 " HEAD "\n"
	  "= preview" },
	{ "and no longer than 20 s",
	  { .manifest = WEB },
	  "enter head\n"
	  "> read last\n"
	  "tick 21\n"
	  "read! NO_QUORUM\n"
	  "= release\n"
	  "fails NO_QUORUM no answer" },
	{ "a lease that is lost while it is taken fails the deploy",
	  { .manifest = WEB },
	  "enter lease\n"
	  "lease lost\n"
	  "fails LEASE_LOST lease lost\n"
	  "= end" },
	{ "a head that cannot be decoded fails it",
	  { .manifest = WEB },
	  "enter head\n"
	  "read 4 {\"namespace\":7}\n"
	  "fails BUG cannot decode entry 4 on ployz.v1.intent.namespace.shop: namespace\n"
	  "= release" },
	{ "a namespace without a commit cannot be rolled back",
	  { .verb = "rollback" },
	  "enter load\n"
	  "fails INVALID it has no committed revision\n"
	  "= release" },
	{ "a rollback reads the release of the revision before",
	  { .verb = "rollback", .head = HEAD },
	  "enter load\n"
	  "> read history ployz.v1.intent.namespace.shop\n"
	  "read 2 {\"namespace\":\"shop\",\"revision\":2,\"release\":7} ;; 3 {\"namespace\":\"shop\",\"revision\":1,\"release\":6} ;; 4 " HEAD "\n"
	  "> read at PLOYZ_MANIFESTS 7\n"
	  "read 7 {\"namespace\":\"shop\",\"manifest\":" WEB ",\"digests\":{\"web\":\"sha256:1\"}}\n"
	  "= preview\n"
	  "> m1 placerd.plan" },
	{ "a revision that is gone cannot be deployed",
	  { .verb = "rollback", .head = HEAD },
	  "enter load\n"
	  "read 4 " HEAD "\n"
	  "fails INVALID to revision 2: that revision is not in the store" },
	{ "nor one whose release is gone",
	  { .verb = "rollback", .head = HEAD },
	  "enter load\n"
	  "read 2 {\"namespace\":\"shop\",\"revision\":2,\"release\":7}\n"
	  "read\n"
	  "fails INVALID that revision is not in the store" },
	{ "nor another namespace's release",
	  { .verb = "rollback", .head = HEAD },
	  "enter load\n"
	  "read 2 {\"namespace\":\"shop\",\"revision\":2,\"release\":7}\n"
	  "read 7 {\"namespace\":\"blog\",\"manifest\":" WEB "}\n"
	  "fails INVALID that revision is not in the store" },
	{ "nor one with a key of a later version",
	  { .verb = "rollback", .head = HEAD },
	  "enter load\n"
	  "read 2 {\"namespace\":\"shop\",\"revision\":2,\"release\":7}\n"
	  "read 7 {\"namespace\":\"shop\",\"manifest\":{\"namespace\":\"shop\",\"services\":{\"web\":{\"image\":\"w\",\"later\":1}}}}\n"
	  "fails REFUSED does not know its key manifest.services.web.later" },
	{ "a history that cannot be read fails a rollback",
	  { .verb = "rollback", .head = HEAD },
	  "enter load\n"
	  "read! INVALID\n"
	  "fails INVALID no answer" },
	/* --- preview */
	{ "nothing to change ends without an append",
	  { .manifest = WEB, .head = HEAD },
	  "enter preview\n"
	  "> m1 placerd.plan\n"
	  "> read last PLOYZ_STATUS ployz.v1.status.deploy.shop.d1\n"
	  "read\n"
	  "< m1 plan {\"namespace\":\"shop\",\"head\":4,\"changes\":false}\n"
	  "> m1 agentd.list\n"
	  "> m2 agentd.list\n"
	  "< m1 list {}\n"
	  "< m2 list {}\n"
	  "state nothing yes\n"
	  "= release\n"
	  "> lease release\n"
	  ">\n"
	  "lease released\n"
	  "state record done" },
	{ "but not while a dead deploy's instances are left",
	  { .manifest = WEB, .head = HEAD },
	  "enter preview\n"
	  "> m1 placerd.plan\n"
	  "> read last\n"
	  "read\n"
	  "< m1 plan {\"namespace\":\"shop\",\"head\":4,\"changes\":false}\n"
	  "> m1 agentd.list\n"
	  "> m2 agentd.list\n"
	  "< m1 list {\"instances\":[" INSTANCE("shop.web.0.d0", "ready") "]}\n"
	  "< m2 list {}\n"
	  "= open" },
	{ "nor while the record of what is committed says unknown",
	  { .manifest = WEB, .head = HEAD },
	  "enter preview\n"
	  "read 3 {\"deploy\":\"d1\",\"namespace\":\"shop\",\"phase\":\"unknown\"}\n"
	  "< m1 plan {\"namespace\":\"shop\",\"head\":4,\"changes\":false}\n"
	  "< m1 list {}\n"
	  "< m2 list {}\n"
	  "= open" },
	{ "a plan with changes needs no list of the instances",
	  { .manifest = WEB, .head = HEAD },
	  "enter preview\n"
	  "> m1 placerd.plan\n"
	  "> read last\n"
	  "read\n"
	  "< m1 plan {\"namespace\":\"shop\",\"head\":4,\"changes\":true}\n"
	  "> append\n"
	  "= open" },
	{ "a machine view that is not live is an error, never nobody to ask",
	  { .manifest = WEB, .head = HEAD },
	  "members -\n"
	  "enter preview\n"
	  "> m1 placerd.plan\n"
	  "> read last\n"
	  ">\n"
	  "read\n"
	  "tick 19\n"
	  "= preview\n"
	  "tick 2\n"
	  "= release\n"
	  "fails NO_QUORUM list of machines is not loaded yet" },
	{ "the machine view is compared with the store before a machine is asked",
	  { .manifest = WEB, .head = HEAD },
	  "members ?\n"
	  "enter preview\n"
	  "> m1 placerd.plan\n"
	  "> read last\n"
	  ">\n"
	  "read\n"
	  "tick 20\n"
	  "= preview\n"
	  "< m1 plan {\"namespace\":\"shop\",\"head\":4,\"changes\":false}\n"
	  ">\n"
	  "members m1 m2\n"
	  "tick 1\n"
	  "> m1 agentd.list\n"
	  "> m2 agentd.list\n"
	  "= preview" },
	{ "the history is read again while the store elects a leader",
	  { .verb = "rollback", .head = HEAD },
	  "enter load\n"
	  "> read history\n"
	  "read! NO_QUORUM\n"
	  "= load\n"
	  "tick 1\n"
	  "> read history" },
	{ "a rollback loads the manifest of its revision",
	  { .verb = "rollback", .head = HEAD },
	  "enter load\n"
	  "> read history\n"
	  "read 2 " REVISION("2", "33f45382eb02d20514bd021577a35049d80c5d4d541795c1b03363ced99c2294") "\n"
	  "> read at PLOYZ_MANIFESTS 7\n"
	  "read 7 " RELEASE "\n"
	  "= preview" },
	{ "a rollback onto a deleted volume is refused without --yes",
	  { .verb = "rollback", .manifest = WEB, .head = HEAD },
	  "enter preview\n"
	  "read\n"
	  "< m1 plan {\"namespace\":\"shop\",\"head\":4,\"changes\":true,"
	  "\"volumes\":[{\"name\":\"data\",\"machine\":\"m1\",\"new\":true}]}\n"
	  "fails REFUSED volume data has been deleted\n"
	  "= release" },
	{ "a rollback refuses another manifest at its sequence",
	  { .verb = "rollback", .head = HEAD },
	  "enter load\n"
	  "> read history\n"
	  "read 2 " REVISION("2", "other") "\n"
	  "> read at PLOYZ_MANIFESTS 7\n"
	  "read 7 " RELEASE "\n"
	  "fails INVALID that revision is not in the store" },
	{ "nothing is deployed on a store that has lost entries",
	  { .manifest = WEB, .head = HEAD },
	  "members !\n"
	  "enter preview\n"
	  "> m1 placerd.plan\n"
	  "> read last\n"
	  "> lease release\n"
	  "= release\n"
	  "fails REFUSED lost entries" },
	{ "a plan that removes everything without --yes is refused before an append",
	  { .manifest = WEB, .head = HEAD },
	  "enter preview\n"
	  "read\n"
	  "< m1 plan {\"namespace\":\"shop\",\"head\":4,\"changes\":true,\"removes_all\":true}\n"
	  "fails REFUSED removes everything\n"
	  "= release" },
	{ "and after it, if only the plan of the opened head does so",
	  { .manifest = WEB, .head = HEAD },
	  "enter preview\n"
	  "read\n"
	  "< m1 plan {\"namespace\":\"shop\",\"head\":4,\"changes\":true}\n"
	  "= open\n"
	  "> append\n"
	  "write done 5\n"
	  "< m1 fence {}\n"
	  "< m2 fence {}\n"
	  "< m1 plan {\"namespace\":\"shop\",\"head\":5,\"changes\":true,\"removes_all\":true}\n"
	  "fails REFUSED removes everything\n"
	  "= close" },
	/* --- open */
	{ "the opening entry is compare-and-set on the head that was read",
	  { .manifest = WEB, .head = HEAD },
	  "enter open\n"
	  "> append PLOYZ_INTENT ployz.v1.intent.namespace.shop 4\n"
	  ">\n"
	  "write done 5\n"
	  "state opened 5\n"
	  "= list" },
	{ "a deploy that is cancelled while its opening entry is on its way closes it",
	  { .manifest = WEB, .head = HEAD },
	  "enter open\n"
	  "> append PLOYZ_INTENT ployz.v1.intent.namespace.shop 4\n"
	  "cancel\n"
	  "= open\n"
	  "write done 5\n"
	  "= close\n"
	  "fails FAILED cancelled by boss\n"
	  "> append PLOYZ_INTENT ployz.v1.intent.namespace.shop 5" },
	{ "an earlier holder's late entry is read and opened over",
	  { .manifest = WEB, .head = HEAD },
	  "enter open\n"
	  "> append PLOYZ_INTENT ployz.v1.intent.namespace.shop 4\n"
	  "write conflict\n"
	  "> read last PLOYZ_INTENT\n"
	  "read 6 " HEAD "\n"
	  "> append PLOYZ_INTENT ployz.v1.intent.namespace.shop 6\n"
	  "write done 7\n"
	  "state opened 7" },
	{ "also if the store elects a leader meanwhile",
	  { .manifest = WEB, .head = HEAD },
	  "enter open\n"
	  "> append\n"
	  "write conflict\n"
	  "> read last PLOYZ_INTENT\n"
	  "read! NO_QUORUM\n"
	  "tick 1\n"
	  "> read last PLOYZ_INTENT\n"
	  "read 6 " HEAD "\n"
	  "> append PLOYZ_INTENT ployz.v1.intent.namespace.shop 6\n" },
	{ "the clean-up of a deploy that committed late passes to this one, which closes its record",
	  { .manifest = WEB, .head = HEAD },
	  "enter open\n"
	  "> append PLOYZ_INTENT ployz.v1.intent.namespace.shop 4\n"
	  "write conflict\n"
	  "> read last PLOYZ_INTENT\n"
	  "read 6 " LATE "\n"
	  "> append PLOYZ_INTENT ployz.v1.intent.namespace.shop 6\n"
	  "write done 7\n"
	  "> m1 agentd.fence\n"
	  "> m2 agentd.fence\n"
	  "< m1 fence {\"epoch\":3,\"engine\":true}\n"
	  "< m2 fence {\"epoch\":3,\"engine\":true}\n"
	  "> m1 placerd.plan\n"
	  "enter clean\n"
	  "> close late done cleaned up by deploy d2" },
	{ "a head of a higher epoch: the lease's epoch is raised first",
	  { .manifest = WEB, .head = HEAD },
	  "lease held 2\n"
	  "enter open\n"
	  "> lease raise above 2\n"
	  ">\n"
	  "lease held 3\n"
	  "> append PLOYZ_INTENT ployz.v1.intent.namespace.shop 4" },
	{ "an opening that is not acknowledged fails, and nothing has changed",
	  { .manifest = WEB, .head = HEAD },
	  "enter open\n"
	  "> append\n"
	  "write unknown\n"
	  "= release\n"
	  "lease released\n"
	  "state record failed\n"
	  "state unknown no" },
	{ "other writers are followed eight times",
	  { .manifest = WEB, .head = HEAD },
	  "enter open\n"
	  "> append\n"
	  "write conflict\n"
	  "read 5 " HEAD "\n"
	  "> append\n"
	  "write conflict\n"
	  "read 5 " HEAD "\n"
	  "> append\n"
	  "write conflict\n"
	  "read 5 " HEAD "\n"
	  "> append\n"
	  "write conflict\n"
	  "read 5 " HEAD "\n"
	  "> append\n"
	  "write conflict\n"
	  "read 5 " HEAD "\n"
	  "> append\n"
	  "write conflict\n"
	  "read 5 " HEAD "\n"
	  "> append\n"
	  "write conflict\n"
	  "read 5 " HEAD "\n"
	  "> append\n"
	  "write conflict\n"
	  "= end\n"
	  "fails FENCED other deploys keep changing its namespace" },
	{ "an opening entry that another one follows is fenced",
	  { .manifest = WEB, .head = HEAD },
	  "enter open\n"
	  "write superseded 5\n"
	  "fails FENCED another deploy has opened its namespace\n"
	  "= end" },
	{ "an opening entry that the store refuses fails the deploy",
	  { .manifest = WEB, .head = HEAD },
	  "enter open\n"
	  "write refused\n"
	  "fails NO_QUORUM outcome refused\n"
	  "= release" },
	{ "a late entry that cannot be read, too",
	  { .manifest = WEB, .head = HEAD },
	  "enter open\n"
	  "write conflict\n"
	  "> read last\n"
	  "read! INVALID\n"
	  "fails INVALID no answer" },
	/* --- list */
	{ "every machine is listed with epoch and opening sequence",
	  { .manifest = WEB, .head = HEAD, .plan = REPLACE },
	  "enter list\n"
	  "> m1 agentd.fence {\"namespace\":\"shop\",\"epoch\":3,\"deploy\":\"d2\",\"generation\":1,\"opened\":5}\n"
	  "> m2 agentd.fence {\"namespace\":\"shop\",\"epoch\":3\n"
	  "< m1 fence {\"epoch\":3}\n"
	  "= list\n"
	  "< m2 fence {\"epoch\":3}\n"
	  "= plan" },
	{ "machines are fenced when the machine view is live again",
	  { .manifest = WEB, .head = HEAD, .plan = REPLACE },
	  "members -\n"
	  "enter list\n"
	  ">\n"
	  "tick 9\n"
	  "= list\n"
	  "members m1 m2\n"
	  "tick 1\n"
	  "> m1 agentd.fence\n"
	  "> m2 agentd.fence\n"
	  "< m1 fence {\"epoch\":3}\n"
	  "< m2 fence {\"epoch\":3}\n"
	  "= plan" },
	{ "and nothing changes when it does not become live in time",
	  { .manifest = WEB, .head = HEAD, .plan = REPLACE },
	  "members -\n"
	  "enter list\n"
	  "tick 21\n"
	  "= close\n"
	  "fails NO_QUORUM cannot fence the machines of namespace shop: the list of machines is not up to date" },
	{ "a deploy that is cancelled while it is opened again closes the new entry",
	  { .manifest = WEB, .head = HEAD, .plan = REPLACE },
	  "enter list\n"
	  "< m1 fence {\"epoch\":7}\n"
	  "< m2 fence {}\n"
	  "> m1 agentd.fence\n"
	  "> m2 agentd.fence\n"
	  "> lease raise above 7\n"
	  "lease held 8\n"
	  "> append PLOYZ_INTENT ployz.v1.intent.namespace.shop 5\n"
	  "cancel\n"
	  "= list\n"
	  "write done 6\n"
	  "> m1 agentd.fence\n"
	  "> m2 agentd.fence\n"
	  "tick 1\n"
	  "= close\n"
	  "> append PLOYZ_INTENT ployz.v1.intent.namespace.shop 6" },
	{ "a machine that reports an epoch beyond all deploys is left out",
	  { .manifest = WEB, .head = HEAD, .plan = REPLACE },
	  "enter list\n"
	  "> m1 agentd.fence\n"
	  "> m2 agentd.fence\n"
	  "< m1 fence {\"epoch\":9223372036854775807}\n"
	  "notes cannot fence machine m1: it reports an implausibly high epoch (9223372036854775807)\n"
	  "< m2 fence {\"epoch\":4294967299}\n"
	  "= list\n"
	  "> lease raise above 4294967299" },
	{ "a machine that remembers a higher epoch: raised, opened and listed again",
	  { .manifest = WEB, .head = HEAD, .plan = REPLACE },
	  "enter list\n"
	  "> m1 agentd.fence\n"
	  "> m2 agentd.fence\n"
	  "< m1 fence {\"epoch\":9}\n"
	  "< m2 fence {\"epoch\":3}\n"
	  "> lease raise above 9\n"
	  "lease held 10\n"
	  "> append PLOYZ_INTENT ployz.v1.intent.namespace.shop 5\n"
	  "write done 6\n"
	  "> m1 agentd.fence {\"namespace\":\"shop\",\"epoch\":10\n"
	  "> m2 agentd.fence\n"
	  "< m1 fence {\"epoch\":10}\n"
	  "< m2 fence {\"epoch\":10}\n"
	  "= plan\n"
	  "state opened 6" },
	{ "a machine with committed instances is asked for 10 s before it is left out",
	  { .manifest = WEB, .head = HEAD, .plan = REPLACE },
	  "enter list\n"
	  "< m2 fence {}\n"
	  "! m1 fence UNREACHABLE\n"
	  "= list\n"
	  "tick 1\n"
	  "> m1 agentd.fence\n"
	  "> m1 agentd.fence\n"
	  "tick 10\n"
	  "! m1 fence UNREACHABLE gone\n"
	  "= plan\n"
	  "notes cannot fence machine m1: gone; treating it as unreachable" },
	{ "also while the store, whose head it has to read, elects a leader",
	  { .manifest = WEB, .head = HEAD, .plan = REPLACE },
	  "enter list\n"
	  "< m2 fence {}\n"
	  "! m1 fence NO_QUORUM\n"
	  "= list\n"
	  "> m1 agentd.fence\n"
	  "tick 1\n"
	  "> m2 agentd.fence\n"
	  "> m1 agentd.fence\n"
	  "< m1 fence {}\n"
	  "= plan" },
	{ "a participant that was fenced ends the rollout",
	  { .manifest = WEB, .head = HEAD, .plan = REPLACE },
	  "enter list\n"
	  "! m1 fence FENCED over\n"
	  "= end\n"
	  "state lost yes\n"
	  "state record failed" },
	/* --- sweep */
	{ "a candidate of a failed deploy is removed before the plan, without confirmations",
	  { .manifest = WEB, .head = HEAD, .plan = REPLACE },
	  "enter list\n"
	  "> m1 agentd.fence\n"
	  "> m2 agentd.fence\n"
	  "< m2 fence {}\n"
	  "< m1 fence {\"instances\":[{\"id\":\"shop.web.0.d0\",\"namespace\":\"shop\",\"service\":\"web\",\"deploy\":\"d0\",\"state\":\"ready\"}]}\n"
	  "> read last PLOYZ_STATUS ployz.v1.status.deploy.shop.d0\n"
	  "read 2 {\"deploy\":\"d0\",\"namespace\":\"shop\",\"phase\":\"failed\"}\n"
	  "> m1 agentd.remove\n"
	  ">\n"
	  "< m1 remove {}\n"
	  "= plan\n"
	  "state leftovers 0" },
	{ "an instance that an earlier head may have named is removed after the commit",
	  { .manifest = WEB, .head = HEAD, .plan = REPLACE },
	  "enter list\n"
	  "> m1 agentd.fence\n"
	  "> m2 agentd.fence\n"
	  "< m2 fence {}\n"
	  "< m1 fence {\"instances\":[{\"id\":\"shop.web.0.d0\",\"namespace\":\"shop\",\"service\":\"web\",\"deploy\":\"d0\",\"state\":\"ready\"}]}\n"
	  "> read last\n"
	  "read 2 " PENDING_D0 "\n"
	  "> m1 placerd.plan\n"
	  ">\n"
	  "= plan\n"
	  "state leftovers 1" },
	{ "what an earlier clean-up left on a machine that does not answer is not forgotten",
	  { .head = HEAD, .verb = "sweep" },
	  "enter preview\n"
	  "read 3 " PENDING "\n"
	  "< m1 list {}\n"
	  "! m2 list UNREACHABLE\n"
	  "= open\n"
	  "write done 5\n"
	  "> read last\n"
	  "< m1 fence {}\n"
	  "tick 11\n"
	  "! m2 fence UNREACHABLE gone\n"
	  "state leftovers 1\n"
	  "= confirm" },
	{ "what the deploy that was open has left is removed without its record",
	  { .manifest = WEB, .head = HEAD_OPEN },
	  "enter open\n"
	  "write done 5\n"
	  "> m1 agentd.fence\n"
	  "< m1 fence {\"epoch\":3,\"instances\":[" OLD "]}\n"
	  "< m2 fence {\"epoch\":3}\n"
	  "notes removing shop.web.0.d0, which deploy d0 left on machine m1\n"
	  "> m1 agentd.remove {\"namespace\":\"shop\",\"epoch\":3,\"deploy\":\"d2\",\"generation\":1,\"opened\":5,\"instance\":\"shop.web.0.d0\",\"grace_ms\":-1\n"
	  "= sweep" },
	{ "an instance of a deploy whose outcome is unknown is removed after the commit",
	  { .manifest = WEB, .head = HEAD },
	  "enter open\n"
	  "> append\n"
	  "write done 5\n"
	  "> m1 agentd.fence\n"
	  "> m2 agentd.fence\n"
	  "< m1 fence {\"epoch\":3,\"instances\":[" OLD "]}\n"
	  "< m2 fence {\"epoch\":3}\n"
	  "> read last PLOYZ_STATUS ployz.v1.status.deploy.shop.d0\n"
	  "read 3 {\"deploy\":\"d0\",\"namespace\":\"shop\",\"phase\":\"unknown\"}\n"
	  "state leftovers 1\n"
	  "> m1 placerd.plan\n"
	  ">" },
	{ "one of a deploy that was refused before the plan",
	  { .manifest = WEB, .head = HEAD },
	  "enter open\n"
	  "> append\n"
	  "write done 5\n"
	  "> m1 agentd.fence\n"
	  "> m2 agentd.fence\n"
	  "< m1 fence {\"epoch\":3,\"instances\":[" OLD "]}\n"
	  "< m2 fence {\"epoch\":3}\n"
	  "> read last PLOYZ_STATUS ployz.v1.status.deploy.shop.d0\n"
	  "read 3 {\"deploy\":\"d0\",\"namespace\":\"shop\",\"phase\":\"refused\"}\n"
	  "> m1 agentd.remove\n"
	  "state leftovers 0" },
	/* --- plan, lock */
	{ "a plan made from another entry than the opened one is not executed",
	  { .manifest = WEB, .head = HEAD, .plan = REPLACE },
	  "enter plan\n"
	  "> m1 placerd.plan\n"
	  "< m1 plan {\"namespace\":\"shop\",\"head\":4,\"changes\":true}\n"
	  "fails STALE placerd based it on entry 4\n"
	  "= close" },
	{ "locks are taken in machine order, one after the other",
	  { .manifest = RESERVING, .head = HEAD, .plan = REPLACE },
	  "enter lock\n"
	  "> m1 agentd.lock\n"
	  ">\n"
	  "< m1 lock {}\n"
	  "> m2 agentd.lock\n"
	  "< m2 lock {}\n"
	  "= prepare" },
	{ "a lock that is refused releases those that were taken",
	  { .manifest = WEB, .head = HEAD, .plan = REPLACE },
	  "enter lock\n"
	  "> m1 agentd.lock\n"
	  "< m1 lock {}\n"
	  "> m2 agentd.lock\n"
	  "! m2 lock REFUSED full\n"
	  "fails REFUSED full\n"
	  "> append\n"
	  "write done 6\n"
	  "> m1 agentd.unlock\n"
	  "> lease release\n"
	  ">\n"
	  "lease released\n"
	  "= release\n"
	  "< m1 unlock {}\n"
	  "= end" },
	{ "locks that reserve nothing are taken together",
	  { .manifest = WEB, .head = HEAD, .plan = REPLACE },
	  "enter lock\n"
	  "> m1 agentd.lock\n"
	  "> m2 agentd.lock\n"
	  "< m2 lock {}\n"
	  "= lock\n"
	  "< m1 lock {}\n"
	  "= prepare" },
	{ "a kept instance that has ended: planned again",
	  { .manifest = WEB, .head = HEAD, .plan = KEEP_AND_START },
	  "enter lock\n"
	  "> m1 agentd.lock\n"
	  "< m1 lock {\"instances\":[" INSTANCE("shop.web.0.d1", "failed") "]}\n"
	  "notes planning again\n"
	  "> m1 placerd.plan\n"
	  "< m1 plan " REPLACE "\n"
	  "> m1 agentd.lock\n"
	  "< m1 lock {}\n"
	  "> m2 agentd.lock\n"
	  "< m2 lock {}\n"
	  "= prepare" },
	{ "a kept instance that still runs",
	  { .manifest = WEB, .head = HEAD, .plan = KEEP_AND_START },
	  "enter lock\n"
	  "< m1 lock {\"instances\":[" INSTANCE("shop.web.0.d1", "unready") "]}\n"
	  "< m2 lock {}\n"
	  "= prepare" },
	{ "an instance that ends again and again is not planned for ever",
	  { .manifest = WEB, .head = HEAD, .plan = KEEP_AND_START },
	  "enter lock\n"
	  "< m1 lock {}\n"
	  "< m1 plan " KEEP_AND_START "\n"
	  "< m1 lock {}\n"
	  "< m1 plan " KEEP_AND_START "\n"
	  "< m1 lock {}\n"
	  "< m1 plan " KEEP_AND_START "\n"
	  "< m1 lock {}\n"
	  "< m1 plan " KEEP_AND_START "\n"
	  "< m1 lock {}\n"
	  "< m1 plan " KEEP_AND_START "\n"
	  "< m1 lock {}\n"
	  "fails FAILED which the plan keeps, has stopped running" },
	{ "a lock without an answer may be held, and is released",
	  { .manifest = RESERVING, .head = HEAD, .plan = REPLACE },
	  "enter lock\n"
	  "> m1 agentd.lock\n"
	  "tick 11\n"
	  "! m1 lock TIMEOUT\n"
	  "fails TIMEOUT no answer\n"
	  "> append\n"
	  "write done 6\n"
	  "> m1 agentd.unlock\n"
	  "> lease release\n"
	  ">" },
	{ "a lock is asked for again within 10 s",
	  { .manifest = WEB, .head = HEAD, .plan = REPLACE },
	  "enter lock\n"
	  "> m1 agentd.lock\n"
	  "tick 9\n"
	  "! m1 lock TIMEOUT\n"
	  "> m1 agentd.lock\n"
	  "< m1 lock {}\n"
	  "= lock" },
	{ "a planner without an answer is asked again",
	  { .manifest = WEB, .head = HEAD },
	  "enter plan\n"
	  "> m1 placerd.plan\n"
	  "! m1 plan TIMEOUT\n"
	  "notes retrying\n"
	  "tick 1\n"
	  "> m1 placerd.plan\n"
	  "! m1 plan INVALID no\n"
	  "fails INVALID no" },
	{ "a kept instance that is pulling is kept",
	  { .manifest = WEB, .head = HEAD, .plan = KEEP_AND_START },
	  "enter lock\n"
	  "< m1 lock {\"instances\":[" INSTANCE("shop.web.0.d1", "pulling") "]}\n"
	  "< m2 lock {}\n"
	  "= prepare" },
	{ "a kept instance that is created is kept",
	  { .manifest = WEB, .head = HEAD, .plan = KEEP_AND_START },
	  "enter lock\n"
	  "< m1 lock {\"instances\":[" INSTANCE("shop.web.0.d1", "created") "]}\n"
	  "< m2 lock {}\n"
	  "= prepare" },
	{ "a kept instance that is starting is kept",
	  { .manifest = WEB, .head = HEAD, .plan = KEEP_AND_START },
	  "enter lock\n"
	  "< m1 lock {\"instances\":[" INSTANCE("shop.web.0.d1", "starting") "]}\n"
	  "< m2 lock {}\n"
	  "= prepare" },
	{ "a kept instance that is draining is kept",
	  { .manifest = WEB, .head = HEAD, .plan = KEEP_AND_START },
	  "enter lock\n"
	  "< m1 lock {\"instances\":[" INSTANCE("shop.web.0.d1", "draining") "]}\n"
	  "< m2 lock {}\n"
	  "= prepare" },
	{ "one that is gone is not",
	  { .manifest = WEB, .head = HEAD, .plan = KEEP_AND_START },
	  "enter lock\n"
	  "< m1 lock {\"instances\":[" INSTANCE("shop.web.0.d1", "gone") "]}\n"
	  "notes planning again" },
	{ "one that is stopped is not",
	  { .manifest = WEB, .head = HEAD, .plan = KEEP_AND_START },
	  "enter lock\n"
	  "< m1 lock {\"instances\":[" INSTANCE("shop.web.0.d1", "stopped") "]}\n"
	  "notes planning again" },
	{ "machines are locked by name, not in the plan's order",
	  { .manifest = RESERVING, .plan = PLAN(ROW("web", "0", "start", "m3", "") "," ROW("web", "1", "start", "m0", "")) },
	  "enter lock\n"
	  "> m0 agentd.lock\n"
	  ">\n"
	  "< m0 lock {}\n"
	  "> m3 agentd.lock\n"
	  ">\n"
	  "< m3 lock {}\n"
	  "= prepare" },
	/* --- claim */
	{ "a host that is free is claimed and read back",
	  { .manifest = ROUTED, .plan = PLAN(ROW("web", "0", "start", "m1", "")) },
	  "enter claim\n"
	  "> read claims\n"
	  "read\n"
	  "> append PLOYZ_INTENT ployz.v1.intent.route.shop%2Etest 0\n"
	  ">\n"
	  "write done 8\n"
	  "> read claims\n"
	  "read 8 ployz.v1.intent.route.shop%2Etest {\"key\":\"shop.test\",\"namespace\":\"shop\",\"deploy\":\"d2\",\"epoch\":3,\"generation\":1} ;; 5 ployz.v1.intent.namespace.shop {\"namespace\":\"shop\",\"open\":{\"deploy\":\"d2\",\"epoch\":3}}\n"
	  "= prepare" },
	{ "a claim that another namespace holds refuses the deploy",
	  { .manifest = ROUTED, .plan = PLAN(ROW("web", "0", "start", "m1", "")) },
	  "enter claim\n"
	  "read 2 ployz.v1.intent.route.shop%2Etest {\"key\":\"shop.test\",\"namespace\":\"blog\",\"deploy\":\"b1\",\"epoch\":1} ;; 3 ployz.v1.intent.namespace.blog {\"namespace\":\"blog\",\"revision\":1,\"routes\":[{\"key\":\"shop.test/\",\"service\":\"web\",\"port\":\"http\",\"host\":\"shop.test\",\"path\":\"/\"}]}\n"
	  "fails REFUSED shop.test\n"
	  "= close" },
	{ "a claim whose own entry is not in the answer does not count",
	  { .manifest = ROUTED, .plan = PLAN(ROW("web", "0", "start", "m1", "")) },
	  "enter claim\n"
	  "> read claims\n"
	  "read\n"
	  "> append\n"
	  "write done 8\n"
	  "> read claims\n"
	  "read\n"
	  "tick 1\n"
	  "> read claims\n"
	  "= claim" },
	{ "claims that cannot be read are read again",
	  { .manifest = ROUTED, .plan = PLAN(ROW("web", "0", "start", "m1", "")) },
	  "enter claim\n"
	  "> read claims\n"
	  "read! TIMEOUT\n"
	  "notes retrying\n"
	  "tick 1\n"
	  "> read claims\n"
	  "tick 10\n"
	  "read! TIMEOUT\n"
	  "fails TIMEOUT no answer" },
	{ "a read that is refused is not repeated",
	  { .manifest = ROUTED, .plan = PLAN(ROW("web", "0", "start", "m1", "")) },
	  "enter claim\n"
	  "read! INVALID\n"
	  "fails INVALID no answer" },
	{ "claims that others keep changing are read four times",
	  { .manifest = ROUTED, .plan = PLAN(ROW("web", "0", "start", "m1", "")) },
	  "enter claim\n"
	  "read\n"
	  "> append\n"
	  "write conflict\n"
	  "read\n"
	  "> append\n"
	  "write conflict\n"
	  "read\n"
	  "> append\n"
	  "write conflict\n"
	  "= claim\n"
	  "read\n"
	  "> append\n"
	  "write conflict\n"
	  "fails REFUSED other deploys keep changing the claims" },
	{ "a claim that cannot be written fails the deploy",
	  { .manifest = ROUTED, .plan = PLAN(ROW("web", "0", "start", "m1", "")) },
	  "enter claim\n"
	  "read\n"
	  "write refused\n"
	  "fails NO_QUORUM outcome refused\n"
	  "= close" },
};
/* clang-format on */

int main(void)
{
	return rows_run(rows, ARRAY_SIZE(rows));
}
