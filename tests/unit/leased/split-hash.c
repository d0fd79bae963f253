/* Runs operations in a simulated cluster on a revision that was stored with derived keys beside its
 * manifest, and whose head has the hash of the manifest without them. */
#include "tests/lib/operations/cluster.h"
#include "tests/lib/parsed.h"
#include "tests/lib/words.h"

#define WEB(keys) "{'namespace':'shop','services':{'web':{'image':'web:1'" keys "}}}"
#define PROJECT ",'compose_project':'shop'"

static bool succeeds(struct cluster *cluster, const char *verb, const char *members)
{
	_cleanup_(deploy_request_freep) struct deploy_request *request =
		parsed(&deploy_request_schema, "{'deploy':'d%lld','verb':'%s',%s}",
		       (long long)cluster->epoch + 1, verb, members);
	_cleanup_(deploy_freep) struct deploy *record = cluster_run(cluster, request).record;

	return !record->failure;
}

/* Rewrites the committed release and its head as version 0.5.0 has stored them. */
static void split(struct cluster *cluster)
{
	_cleanup_(manifest_freep) struct manifest *plain = parsed(&manifest_schema, WEB(""));
	uint64_t sequence = 0;
	struct head *head = (struct head *)cluster_head(cluster, "shop", &sequence);
	struct cluster_entry *release = &cluster->log[head->release - 1];
	_cleanup_json_ json_t *json = json_loads(release->text, 0, nullptr);

	json_object_set_new(json, "manifest", codec_encode(&manifest_schema, plain));
	json_object_set_new(json, "derived",
			    json_pack("{s:{s:s}}", "web", "compose_project", "shop"));
	free(release->text);
	release->text = json_text(json);
	free(head->hash);
	head->hash = manifest_hash(plain);
	free(cluster->log[sequence - 1].text);
	cluster->log[sequence - 1].text = codec_print(&head_schema, head);
}

static bool run_step(struct cluster *cluster, const char *step)
{
	if (streq(step, "same"))
		return succeeds(cluster, "deploy", "'manifest':" WEB(PROJECT));
	if (streq(step, "other"))
		return succeeds(cluster, "deploy", "'manifest':" WEB(",'user':'1'"));
	if (streq(step, "back"))
		return succeeds(cluster, "rollback", "'namespace':'shop','to':1");
	return succeeds(cluster, "restart", "'namespace':'shop','relocation':{'restart':['web']}");
}

/* Each word is an operation. Prints the last revision, its key, and whether a reader finds its
 * head's hash. */
static void check(const struct words *options, const char *const *, struct strbuf *result)
{
	_cleanup_(cluster_clear) struct cluster cluster;
	_cleanup_(release_freep) struct release *release = nullptr;
	_cleanup_free_ char *hash = nullptr;
	const struct head *head = nullptr;

	cluster_init(&cluster);
	run_step(&cluster, "same");
	split(&cluster);
	for (const char *step = options->text; *step; step += strlen(step) + 1)
		if (!run_step(&cluster, step))
			strbuf_printf(result, "%s fails; ", step);
	head = cluster_head(&cluster, "shop", nullptr);
	release = parsed(&release_schema, "%s", cluster.log[head->release - 1].text);
	hash = release_manifest_hash(release);
	strbuf_printf(result, "%lld %s %s", (long long)head->revision,
		      release->manifest->services[0].compose_project ?: "-",
		      streq(hash, head->hash) ? "matches" : "differs");
}

static const struct row rows[] = {
	{ "the same manifest commits nothing", { "same" }, "1 shop matches" },
	{ "a restart keeps the keys", { "restart" }, "2 shop matches" },
	{ "and can be repeated", { "restart restart same" }, "3 shop matches" },
	{ "a rollback finds the revision", { "other back" }, "3 shop matches" },
	{ "which can then be restarted", { "other back restart" }, "4 shop matches" },
};

int main(void)
{
	ROWS_CHECK(rows, check);
	return tap_done();
}
