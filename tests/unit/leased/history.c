/* Runs deploys in a simulated cluster, and checks how far a rollback reaches once the log has
 * dropped their entries, and which removal leaves a namespace down. */
#include "tests/lib/operations/cluster.h"
#include "tests/lib/parsed.h"
#include "tests/lib/words.h"

#define REVISIONS 25
#define DATABASE                                                                                 \
	"'manifest':{'namespace':'shop','volumes':{'data':{}},'services':{'db':{'image':'db:1'," \
	"'command':['%d'],'mounts':[{'volume':'data','target':'/data'}]}}}"
#define REFRESH                                                                     \
	"'namespace':'shop','capture':{'volumes':['data'],'kind':'standby','name':" \
	"'standby','machine':'m2'}"

/* Returns the record, which the caller owns. */
static struct deploy *run(struct cluster *cluster, const char *verb, const char *members)
{
	_cleanup_(deploy_request_freep) struct deploy_request *request =
		parsed(&deploy_request_schema, "{'deploy':'d%lld','verb':'%s',%s}",
		       (long long)cluster->epoch + 1, verb, members);

	return cluster_run(cluster, request).record;
}

/* Refreshes the standby, and drops all earlier entries of the namespace. */
static void refresh(struct cluster *cluster)
{
	const size_t before = cluster->n_log;

	deploy_free(run(cluster, "snapshot", REFRESH));
	cluster->n_dropped = before;
}

static struct release *release_at(const struct cluster *cluster, int64_t sequence)
{
	return parsed(&release_schema, "%s", cluster->log[sequence - 1].text);
}

/* Replaces a release with one of another namespace, as after a recovery of the store. */
static void lose_release(struct cluster *cluster, int64_t sequence)
{
	free(cluster->log[sequence - 1].text);
	cluster->log[sequence - 1].text = xstrdup("{\"namespace\":\"blog\",\"revision\":1}");
}

/* Commits a revision that repeats the release of the one before it. */
static void migrate(struct cluster *cluster)
{
	const char *machine = cluster_head(cluster, "shop", NULL)->services[0].slots[0].machine;
	_cleanup_free_ char *members =
		xasprintf("'namespace':'shop','relocation':{'service':'db','to':'%s'}",
			  streq(machine, "m1") ? "m3" : "m1");

	deploy_free(run(cluster, "migrate", members));
}

/* A refresh follows each `every` revisions, and the revision `moved` is a migration. Prints the
 * revision whose manifest is then committed. */
static void roll_back(const struct words *options, _unused_ const char *const *input,
		      struct strbuf *result)
{
	_cleanup_(cluster_clear) struct cluster cluster;
	_cleanup_free_ char *to = xasprintf("'namespace':'shop','to':%s", word(options, "to"));
	_cleanup_(deploy_freep) struct deploy *record = NULL;
	_cleanup_(release_freep) struct release *release = NULL;
	int64_t releases[REVISIONS + 1] = { 0 };

	cluster_init(&cluster);
	for (int revision = 1; revision <= REVISIONS; revision++) {
		_cleanup_free_ char *members = xasprintf(DATABASE, revision);

		if (revision == word_number(options, "moved", 0))
			migrate(&cluster);
		else
			deploy_free(run(&cluster, "deploy", members));
		releases[revision] = cluster_head(&cluster, "shop", NULL)->release;
		if (revision % word_number(options, "every", REVISIONS) == 0)
			refresh(&cluster);
	}
	for (int64_t lost = word_number(options, "lost", 0); lost > 0; lost--)
		lose_release(&cluster, releases[lost]);
	record = run(&cluster, "rollback", to);
	if (record->failure) {
		put(result, strstr(record->failure->message, ": ") + 2);
		return;
	}
	release = release_at(&cluster, cluster_head(&cluster, "shop", NULL)->release);
	put(result, release->manifest->services[0].command[0]);
}

#define UNKNOWN "that revision is not in the store"

static const struct row rollbacks[] = {
	{ "the head names the last revisions", { "to=15" }, "15" },
	{ "the release of the oldest one names more", { "to=14" }, "14" },
	{ "the releases lead to the first one", { "to=1" }, "1" },
	{ "also with a refresh after each deploy", { "to=1 every=1" }, "1" },
	{ "or if deploys have followed the last refresh", { "to=2 every=22" }, "2" },
	{ "a migration has the manifest of the revision before it", { "to=15 moved=15" }, "14" },
	{ "that revision is found if the migration is the head's oldest",
	  { "to=14 moved=15" },
	  "14" },
	{ "or a release's oldest", { "to=4 moved=5" }, "4" },
	{ "and so are the earlier ones", { "to=1 moved=15" }, "1" },
	{ "the oldest manifest in the store is reached", { "to=9 lost=8" }, "9" },
	{ "but no earlier one", { "to=8 lost=8" }, UNKNOWN },
	{ "nor one that only lost releases name", { "to=1 lost=20" }, UNKNOWN },
	{ "nor a future one", { "to=30" }, UNKNOWN },
};

/* Each word is a deploy. Prints the last revision, and whether the namespace is down. */
static void remove_all(const struct words *options, _unused_ const char *const *input,
		       struct strbuf *result)
{
	_cleanup_(cluster_clear) struct cluster cluster;
	_cleanup_free_ char *database = xasprintf(DATABASE, 1);
	const struct head *head = NULL;

	cluster_init(&cluster);
	for (const char *step = options->text; *step; step += strlen(step) + 1)
		if (streq(step, "db"))
			deploy_free(run(&cluster, "deploy", database));
		else if (streq(step, "web"))
			deploy_free(run(&cluster, "deploy",
					"'manifest':{'namespace':'shop','services':{'web':{'image':"
					"'web:1'}}}"));
		else
			deploy_free(run(
				&cluster, "remove",
				streq(step, "rm")
					? "'manifest':{'namespace':'shop','services':{}},'yes':true"
					: "'manifest':{'namespace':'shop','services':{}},'yes':"
					  "true,"
					  "'for_good':true"));
	head = cluster_head(&cluster, "shop", NULL);
	put_number(result, "", head->revision);
	put(result, head->down ? "down" : NULL);
}

static const struct row removals[] = {
	{ "`ns rm` leaves a namespace down", { "web rm" }, "2 down" },
	{ "a second one changes nothing", { "web rm rm" }, "2 down" },
	{ "with --volumes, it is removed", { "web for-good" }, "2" },
	{ "also if it was down", { "web rm for-good" }, "3" },
	{ "but only once", { "web for-good for-good" }, "2" },
	{ "and it stays removed", { "web for-good rm" }, "2" },
	{ "a deploy brings it up", { "web rm web" }, "3" },
	{ "a volume keeps it by itself", { "db rm" }, "2" },
};

int main(void)
{
	ROWS_CHECK(rollbacks, roll_back);
	ROWS_CHECK(removals, remove_all);
	return tap_done();
}
