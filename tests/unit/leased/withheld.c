/* Tests that leased starts, stops and commits nothing for a request that one of its checks
 * refuses. */
#include "lib/model/namespace/approval.h"
#include "tests/lib/acting.h"

#define SOURCE SUBJECT_PREFIX "intent.namespace.blog"
#define BLOG                                                                                \
	"{\"namespace\":\"blog\",\"revision\":3,\"deploy\":\"b3\",\"services\":[{\"name\":" \
	"\"web\"}]"

static void check_refused(const char *id, const char *reason, const char *name)
{
	ends_within(120, id);
	like(record(id), reason, name);
	ok(!has(&requests, ".agentd.start") && !has(&requests, ".agentd.stop") &&
		   !has(&requests, ".agentd.remove"),
	   "  no instance is started or stopped");
	forget();
}

static void other_plan(void)
{
	deploy("d1", "w:1");
	ended("d1", "done", "a deploy without a digest runs");
	ok(has(&requests, ".agentd.start"), "  and starts its instances");
	forget();
	ask("deploy", "{" DEPLOY "," MANIFEST ",'approved':'%0*d'}", "d2", "d2", "w:2", "",
	    APPROVAL_LENGTH, 0);
	check_refused("d2", "cannot execute the approved plan",
		      "another plan than the approved one");
}

static void branch(const char *id, int revision)
{
	ask("branch", "{" DEPLOY "," MANIFEST ",'lineage':{'source':'blog','revision':%d}}", id, id,
	    "w:1", "", revision);
}

static void changed_source(void)
{
	branch("b1", 3);
	check_refused("b1", "the source has changed", "a branch of a source that is gone");
	store_put(intent, SOURCE, BLOG "}");
	branch("b2", 2);
	check_refused("b2", "the source has changed", "a branch of an earlier revision");
	store_put(intent, SOURCE, BLOG ",\"open\":{\"deploy\":\"b4\",\"epoch\":4}}");
	branch("b3", 3);
	check_refused("b3", "of the source is open", "a branch during a deploy of its source");
	store_put(intent, SOURCE, BLOG "}");
	branch("b4", 3);
	ended("b4", "done", "a branch of the present revision runs");
}

int main(void)
{
	blocks_begin();
	in_world("approval", other_plan);
	in_world("branches", changed_source);
	return tap_done();
}
