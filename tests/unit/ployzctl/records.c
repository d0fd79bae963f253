/* Tests the time of a deploy, and which later deploys supersede its failure. */
#include "ployzctl/client/diagnosis/records.h"

#include "tests/lib/parsed.h"
#include "tests/tap.h"

#define BEGAN "{'phase':'planning','at':'a','elapsed_ms':1}"
#define COMMITS BEGAN ",{'phase':'committing','at':'b','elapsed_ms':5}"
#define LATE(phase) ",{'phase':'" phase "','at':'z'}"

static const struct {
	const char *name, *phases;
	bool changed;
	const char *expected; /* OWN-PHASES TIME */
} times[] = {
	{ "a deploy has the time of its commit",
	  COMMITS ",{'phase':'done','at':'c','elapsed_ms':9}", true, "3 b" },
	{ "also after a later clean-up",
	  COMMITS ",{'phase':'cleanup_pending','at':'c','elapsed_ms':9}" LATE("done"), true,
	  "3 b" },
	{ "or an interruption", COMMITS LATE("cleanup_pending") LATE("done"), true, "2 b" },
	{ "a record that lacks the commit has its last own time", BEGAN LATE("done"), true, "1 a" },
	{ "a failed deploy has the time of its end",
	  COMMITS ",{'phase':'failed','at':'c','elapsed_ms':9}", false, "3 c" },
	{ "unless another has ended it", COMMITS LATE("failed"), false, "2 b" },
	{ "a phase may begin at once", BEGAN ",{'phase':'starting','at':'b'}", false, "2 b" },
	{ "without phases, the record's time counts", "", false, "0 z" },
};

static const struct {
	const char *failed;
	struct deploy other;
	bool expected;
	const char *name;
} successors[] = {
	{ "deploy",
	  { .verb = "deploy", .epoch = 6, .phase = DEPLOY_DONE, .changed = true },
	  true,
	  "a later release supersedes a failed one" },
	{ "deploy",
	  { .verb = "deploy", .epoch = 6, .phase = DEPLOY_DONE },
	  true,
	  "even without a change" },
	{ "deploy",
	  { .verb = "rollback", .epoch = 6, .phase = DEPLOY_CLEANUP_PENDING, .changed = true },
	  true,
	  "or with a pending clean-up" },
	{ "deploy",
	  { .verb = "deploy", .epoch = 6, .phase = DEPLOY_STARTING },
	  false,
	  "but not while it runs" },
	{ "deploy",
	  { .verb = "deploy", .epoch = 6, .phase = DEPLOY_FAILED },
	  false,
	  "nor if it fails" },
	{ "deploy",
	  { .verb = "deploy", .epoch = 4, .phase = DEPLOY_DONE, .changed = true },
	  false,
	  "an earlier one does not" },
	{ "deploy",
	  { .ns = "blog", .verb = "deploy", .epoch = 6, .phase = DEPLOY_DONE },
	  false,
	  "nor one of another namespace" },
	{ "deploy",
	  { .verb = "heal", .epoch = 6, .phase = DEPLOY_DONE, .changed = true },
	  false,
	  "nor a heal" },
	{ "migrate",
	  { .verb = "heal", .epoch = 6, .phase = DEPLOY_DONE, .changed = true },
	  true,
	  "any commit supersedes another operation" },
	{ "migrate",
	  { .verb = "deploy", .epoch = 6, .phase = DEPLOY_DONE },
	  false,
	  "and nothing less" },
};

static void try_time(size_t row)
{
	_cleanup_(deploy_freep) struct deploy *record =
		parsed(&deploy_schema,
		       "{'deploy':'d','namespace':'shop','phase':'done','at':'z','changed':%s,'"
		       "phases':[%s]}",
		       times[row].changed ? "true" : "false", times[row].phases);
	_cleanup_free_ char *got =
		xasprintf("%zu %s", deploy_own_phases(record), deploy_time(record));

	is(got, times[row].expected, times[row].name);
}

static void try_successor(size_t row)
{
	struct deploy failed = { .ns = "shop",
				 .verb = (char *)successors[row].failed,
				 .epoch = 5,
				 .phase = DEPLOY_FAILED };
	struct deploy other = successors[row].other;
	const struct records records = { .items = (struct deploy *[]){ &failed, &other },
					 .count = 2 };

	other.ns = other.ns ?: "shop";
	is_int(record_is_superseded(&records, &failed), successors[row].expected,
	       successors[row].name);
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(times); i++)
		try_time(i);
	for (size_t i = 0; i < ARRAY_SIZE(successors); i++)
		try_successor(i);
	return tap_done();
}
