/* Tests that no plan lets a branch write to a host path of its source, and that a global service
 * follows the volume of another service. */
#include "tests/lib/move-rows.h"

#include "lib/model/namespace/operations.h"

#define BIND(path) ",'mounts':[{'bind':'" path "','target':'/d'}]"
#define READS(path) ",'mounts':[{'bind':'" path "','target':'/d','readonly':true}]"
#define DB(more) SHOP(SERVICE("db", more), "")
#define OTHER(more) "{'namespace':'other','services':{" SERVICE("app", more) "}}"
#define RUNS "db.0@m1=ready"
#define REPLACED "replace db.0 m1\nneeds m1"
#define WRITES(path)                                                                         \
	"refused: cannot let service db write to the host path " path                        \
	": namespace other, a source of this branch, mounts it => deploy the branch with a " \
	"volume, a read-only mount or another path\n"
#define STEP "deploy the branch with another path, or run `ployzctl ns rm other`"
#define GAINS(path)                                           \
	"refused: cannot give service db the host path " path \
	": branch other writes to it => " STEP "\n"
#define OPEN                                                                                    \
	"refused: cannot add the host path /srv/a: a branch must not write to a path of its "   \
	"source, and deploy d9 of namespace other, which is open, may add the same one => run " \
	"`ployzctl deploy attach d9` to wait for its end, then " NEXT_REPEAT "\n"
#define WITH_ENV(value)                                                    \
	"{'namespace':'shop','branch_env':{'A':'1'},'services':{" SERVICE( \
		"db", ",'env':{'A':'" value "'}") "}}"
#define CHANGES                                                                                 \
	"refused: cannot change variable A: `branch --env` has set it => deploy the file with " \
	"`--namespace shop`, and with the cluster's version of ployzctl\n"

/* How the planned namespace, shop, is related to the namespace other. */
enum relation { UNRELATED, BRANCH, GRANDCHILD, NEW_BRANCH, SOURCE };

static const struct branch_row {
	const char *name;
	enum relation relation;
	const char *other, *before, *request, *expected;
	const char *open; /* the verb of an open deploy of the other namespace */
	bool unreadable;  /* the store has lost the other manifest */
} rows[] = {
#define CASE(name_, relation_, other_, before_, request_, expected_)                      \
	.name = (name_), .relation = (relation_), .other = (other_), .before = (before_), \
	.request = (request_), .expected = (expected_)
	{ CASE("unrelated namespaces share a path", UNRELATED, OTHER(BIND("/srv/a")), DB(""),
	       DB(BIND("/srv/a")), REPLACED) },
	{ CASE("a branch writes to the path", BRANCH, OTHER(BIND("/srv/a")), DB(READS("/srv/a")),
	       DB(BIND("/srv/a")), WRITES("/srv/a")) },
	{ CASE("to a path that the source only reads", BRANCH, OTHER(READS("/srv/a")), DB(""),
	       DB(BIND("/srv/a")), WRITES("/srv/a")) },
	{ CASE("below it", BRANCH, OTHER(BIND("/srv/a")), DB(""), DB(BIND("/srv/a/b")),
	       WRITES("/srv/a/b")) },
	{ CASE("above it", BRANCH, OTHER(BIND("/srv/a")), DB(""), DB(BIND("/srv")),
	       WRITES("/srv")) },
	{ CASE("as a global service", BRANCH, OTHER(BIND("/srv/a")), DB(""),
	       DB(BIND("/srv/a") ",'replicas':'global'"), WRITES("/srv/a")) },
	{ CASE("to a path of an ancestor", GRANDCHILD, OTHER(BIND("/srv/a")), DB(""),
	       DB(BIND("/srv/a")), WRITES("/srv/a")) },
	{ CASE("in its first deploy", NEW_BRANCH, OTHER(BIND("/srv/a")), DB(""), DB(BIND("/srv/a")),
	       WRITES("/srv/a")) },
	{ CASE("after a restart", BRANCH, OTHER(BIND("/srv/a")), DB(BIND("/srv/a")),
	       "{'restart':['db']}", WRITES("/srv/a")) },
	{ CASE("a branch reads the path", BRANCH, OTHER(BIND("/srv/a")), DB(""),
	       DB(READS("/srv/a")), REPLACED) },
	{ CASE("it has its own path", BRANCH, OTHER(BIND("/srv/a")), DB(""), DB(BIND("/srv/ab")),
	       REPLACED) },
	{ CASE("both have a socket", BRANCH, OTHER(BIND("/srv/a.sock")), DB(""),
	       DB(BIND("/srv/a.sock")), REPLACED) },
	{ CASE("the source monitors the machine", BRANCH, OTHER(READS("/")), DB(""),
	       DB(BIND("/srv/a")), REPLACED) },
	{ CASE("the source's manifest is lost", BRANCH, OTHER(""), DB(""), DB(BIND("/srv/a")),
	       "refused: cannot compare the host path /srv/a with those of namespace other, a "
	       "source of this branch: its manifest is not in the store => deploy the manifest of "
	       "that namespace once more, then " NEXT_REPEAT "\n"),
	  .unreadable = true },
	{ CASE("a branch adds a path during a deploy of the source", BRANCH, OTHER(""),
	       DB(READS("/srv/a")), DB(BIND("/srv/a")), OPEN),
	  .open = "deploy" },
	{ CASE("during a snapshot", BRANCH, OTHER(""), DB(""), DB(BIND("/srv/a")), REPLACED),
	  .open = VERB_SNAPSHOT },
	{ CASE("it keeps a path during a deploy", BRANCH, OTHER(""), DB(BIND("/srv/a")),
	       DB(BIND("/srv/a")), "no changes\n"),
	  .open = "deploy" },

	{ CASE("a branch keeps its variable", BRANCH, OTHER(""), WITH_ENV("1"), WITH_ENV("1"),
	       "no changes\n") },
	{ CASE("a deploy drops it", BRANCH, OTHER(""), WITH_ENV("1"), DB(""), CHANGES) },
	{ CASE("or only its record", BRANCH, OTHER(""), WITH_ENV("1"), DB(",'env':{'A':'1'}"),
	       CHANGES) },
	{ CASE("a service has another value", BRANCH, OTHER(""), WITH_ENV("1"), WITH_ENV("2"),
	       CHANGES) },
	{ CASE("an older client drops a sealed value", BRANCH, OTHER(""),
	       DB(",'env':{'A':{'secret':'ployz-branch-env-db','version':1,'field':'A'}}"), DB(""),
	       "refused: cannot apply the values of branch shop: this ployzctl is too old => use "
	       "the "
	       "cluster's version of ployzctl\n") },
	{ CASE("the source gets the manifest of its branch", SOURCE, OTHER(""), DB(""),
	       WITH_ENV("1"),
	       "refused: cannot use the variables of a branch: namespace shop is not a branch => "
	       "deploy the namespace's own file\n") },

	{ CASE("a source gains the path of its branch", SOURCE, OTHER(BIND("/srv/a")), DB(""),
	       DB(BIND("/srv/a")), GAINS("/srv/a")) },
	{ CASE("read-only", SOURCE, OTHER(BIND("/srv/a")), DB(""), DB(READS("/srv")),
	       GAINS("/srv")) },
	{ CASE("a source writes to what its branch reads", SOURCE, OTHER(READS("/srv/a")),
	       DB(READS("/srv/a")), DB(BIND("/srv/a")), REPLACED) },
	{ CASE("a source that already has the path", SOURCE, OTHER(BIND("/srv/a")),
	       DB(BIND("/srv/a")), DB(BIND("/srv/a")),
	       "warning: branch other writes to the host path /srv/a of service db; " STEP
	       "\nno changes\n") },
	{ CASE("a source adds a path during a deploy of the branch", SOURCE, OTHER(""), DB(""),
	       DB(BIND("/srv/a")), OPEN),
	  .open = "rollback" },
};

static void relate(struct world *world, const struct branch_row *row)
{
	struct head *other = world->other_heads[0];

	if (row->relation == BRANCH)
		world->head->lineage = from_text(&lineage_schema, "{'source':'other'}");
	if (row->relation == GRANDCHILD)
		world->head->lineage =
			from_text(&lineage_schema, "{'source':'gone','ancestors':['other']}");
	if (row->relation == NEW_BRANCH) {
		world->head->open = codec_new(&open_deploy_schema);
		world->head->open->deploy = xstrdup("d1");
		strv_push(&world->head->open->sources, xstrdup("other"));
	}
	if (row->relation == SOURCE)
		other->lineage = from_text(&lineage_schema, "{'source':'shop'}");
	if (row->open) {
		other->open = codec_new(&open_deploy_schema);
		other->open->deploy = xstrdup("d9");
		other->open->verb = xstrdup(row->open);
	}
	if (row->unreadable)
		world->others[0].manifest = NULL;
}

static void try_branch_row(const struct branch_row *row)
{
	struct world world = { .n_machines = 0 };
	_cleanup_(plan_freep) struct plan *plan = NULL;
	_cleanup_free_ char *text = NULL;

	make_world(&world, "m1");
	commit(&world, row->before, RUNS);
	commit_other(&world, row->other, "app.0@m1=ready");
	world.policy = from_text(&policy_schema, "{'namespace':'shop','host_paths':['/srv']}");
	relate(&world, row);
	plan = plan_request(&world, row->request);
	text = plan_text(plan);
	is(text, row->expected, row->name);
	end_world(&world);
}

/* The global service comes first in the manifest. */
#define AGENT            \
	SERVICE("agent", \
		",'replicas':'global','mounts':[{'volume':'data','target':'/v','readonly':true}]")
#define PAIR(db, mode) \
	SHOP(AGENT "," SERVICE("db", MOUNTS("data") db), "'data':{'mode':'" mode "'}")

static const struct row global_rows[] = {
	{ ROW("the writer decides where a new volume is", "m1; m2", SHOP("", ""), "",
	      PAIR(ON("m2"), "exclusive"),
	      "start agent.0 m2\nstart db.0 m2\nvolume data m2 new\nneeds m2") },
	{ ROW("a volume that was shared keeps the writer's data", "m1; m2", PAIR("", "shared"),
	      "agent.0@m1=ready agent.1@m2=ready db.0@m2=ready", PAIR("", "exclusive"),
	      "remove agent.0 m1\nvolume data m1\nvolume data m2\nneeds m1 m2") },
};

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		try_branch_row(&rows[i]);
	try_rows(global_rows, ARRAY_SIZE(global_rows));
	return tap_done();
}
