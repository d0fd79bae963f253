/* Tests that a commit records the features of its manifest, with the test-only key of
 * tests/lib/next. */
#include "leased/leased.h"
#include "tests/tap.h"

#define WEB(more) "{\"namespace\":\"a\",\"services\":{\"web\":{\"image\":\"x\"" more "}}}"

static struct head *commit(struct head *base, const char *text)
{
	_cleanup_(manifest_freep) struct manifest *manifest = NULL;
	_cleanup_(strv_freep) char **errors = NULL;
	struct deploy_request request = { .deploy = "d1" };
	struct plan plan = { .ns = "a" };
	struct rollout rollout = { .request = &request, .ns = "a", .base = base, .plan = &plan };

	if (manifest_parse("m", text, strlen(text), &manifest, &errors) < 0)
		abort();
	rollout.manifest = manifest;
	return head_next(&rollout, "now", "nonce");
}

int main(void)
{
	_cleanup_(head_freep) struct head *with = commit(NULL, WEB(",\"test_key\":\"SIGINT\""));
	_cleanup_(head_freep) struct head *without = commit(with, WEB(""));
	_cleanup_free_ char *features = strv_join(with->features, " ");

	is(features, "test-feature", "the head names the feature of the key");
	ok(!without->features, "a revision without the key needs none");
	return tap_done();
}
