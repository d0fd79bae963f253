/* Tests that the copy of a spare image neither fails a deploy nor keeps its lease for long. */
#include "tests/lib/rollouts/rows.h"

#define SPARE                                                                                   \
	"{\"namespace\":\"shop\",\"head\":5,\"changes\":true,\"spares\":[{\"service\":\"web\"," \
	"\"digest\":\"sha256:2\",\"machine\":\"m1\",\"targets\":[\"m2\",\"m3\"]}]}"
#define PULLED                                                                                  \
	"{\"namespace\":\"shop\",\"head\":5,\"changes\":true,\"slots\":[" ROW(                  \
		"web", "0", "start", "m1",                                                      \
		"") "],\"spares\":[{\"service\":\"web\",\"digest\":\"w:2\",\"machine\":\"m1\"," \
		    "\"targets\":[\"m2\"]}]}"
#define COMMITTED \
	"fenced m1 {}\nfenced m2 {}\nfenced m3 {}\nenter commit\nwrite done 6\nenter supply\n"
#define FULL " prepare {\"state\":\"failed\",\"reason\":\"no space\"}\n"

/* clang-format off */
static const struct script_row rows[] = {
	{ "the next target takes the image after a failure",
	  { .manifest = WEB, .head = HEAD, .plan = SPARE },
	  COMMITTED
	  "< m2" FULL
	  "notes no space; trying another machine\n"
	  "< m3 prepare {\"state\":\"ready\"}\n"
	  "notes machine m3 has a spare copy\n"
	  "= release" },
	{ "an image that the deploy has pulled is copied by its id",
	  { .manifest = WEB, .head = HEAD, .plan = PULLED },
	  "fenced m1 {}\nfenced m2 {}\nenter prepare\n"
	  "< m1 prepare {\"state\":\"ready\",\"digest\":\"sha256:7\"}\n"
	  "enter commit\nwrite done 6\nenter supply\n"
	  "sent \"digest\":\"sha256:7\",\"from\":\"m1\"" },
	{ "the deploy succeeds without a copy",
	  { .manifest = WEB, .head = HEAD, .plan = SPARE },
	  COMMITTED
	  "< m2" FULL
	  "< m3" FULL
	  "notes run `ployzctl heal`\n"
	  "lease released\n"
	  "state record done" },
	{ "a long copy continues without the lease",
	  { .manifest = WEB, .head = HEAD, .plan = SPARE },
	  COMMITTED
	  "< m2 prepare {\"state\":\"pulling\"}\n"
	  "tick 1\n"
	  "< m2 prepare {\"state\":\"pulling\"}\n"
	  "= supply\n"
	  "tick 9\n"
	  "< m2 prepare {\"state\":\"pulling\"}\n"
	  "notes machine m2 continues to copy\n"
	  "= release" },
	{ "a repair does not keep the next namespace waiting for it",
	  { .manifest = WEB, .head = HEAD, .plan = SPARE, .relocation = "{\"from\":[\"m4\"],\"heal\":true}" },
	  COMMITTED
	  "tick 1\n"
	  "< m2 prepare {\"state\":\"pulling\"}\n"
	  "notes machine m2 continues to copy\n"
	  "= release" },
};
/* clang-format on */

int main(void)
{
	return rows_run(rows, ARRAY_SIZE(rows));
}
