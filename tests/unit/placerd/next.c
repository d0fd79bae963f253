/* Tests plans for a manifest that needs a feature, with the test-only key of tests/lib/next. */
#include "placerd/placerd.h"
#include "tests/lib/plan-rows.h"

#define KEYED WEB(",'test_key':'SIGINT','placement':{'machines':['m1']}")
#define STARTS "start web.0 m1: new service; the only eligible machine\n"
#define REFUSED "refused -: services.web.test_key needs feature test-feature, which "

static const struct row rows[] = {
	{ ROW("every machine has the feature", "m1 feature=test-feature; m2 feature=test-feature",
	      NULL, NULL, KEYED, STARTS) },
	{ ROW("machines without a slot must have it too",
	      "m1 feature=test-feature; m2; m3 feature=secret-seal life=standby", NULL, NULL, KEYED,
	      STARTS REFUSED "machines m2, m3 lack\n") },
	{ ROW("a machine that is down does not block it", "m1 feature=test-feature; m2 unreachable",
	      NULL, NULL, KEYED, STARTS "warning: machine m2 did not answer: nobody listens\n") },
	{ ROW("a manifest without the key needs nothing", "m1; m2", NULL, NULL,
	      WEB(",'placement':{'machines':['m1']}"), STARTS) },
};

int main(void)
{
	try_rows(rows, ARRAY_SIZE(rows));
	return tap_done();
}
