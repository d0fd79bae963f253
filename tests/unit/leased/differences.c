/* Tests which differences the record of a release has. */
#include "leased/rollout/differences.h"

#include "tests/tap.h"

enum fact {
	COMMITTED = 1 << 0,
	UNCHANGED = 1 << 1,
	FIRST = 1 << 2,
	UNCOMPARED = 1 << 3,
	PULLED = 1 << 4, /* the new instance has an image that the plan did not know */
	PLANNED_IMAGE = 1 << 5,
};

static const struct row {
	const char *name, *verb;
	size_t differences;
	unsigned facts;
	const char *expected; /* REVISION COUNT+OMITTED LAST-FIELD */
} rows[] = {
	{ "a release has those of its plan", "deploy", 2, 0, "4 2+0 image" },
	{ "so does a rollback", "rollback", 1, 0, "4 1+0 image" },
	{ "but not a heal", "heal", 1, 0, "none" },
	{ "they have a limit", "deploy", DEPLOY_DIFFERENCES_MAX + 3, 0, "4 100+3 image" },
	{ "a commit has its revision instead", "deploy", 1, COMMITTED, "none" },
	{ "a deploy without a change has none", "deploy", 0, UNCHANGED, "none" },
	{ "a first deploy has no revision", "deploy", 0, FIRST, "0 0+0 -" },
	{ "nothing is claimed without a comparison", "deploy", 0, UNCOMPARED, "none" },
	{ "a pull may change only the image", "deploy", 0, PULLED, "4 1+0 digest" },
	{ "which another difference explains", "deploy", 1, PULLED, "4 1+0 image" },
	{ "the plan's judgement of an image stays", "deploy", 0, PULLED | PLANNED_IMAGE,
	  "4 0+0 -" },
};

static char *describe(const struct deploy_changes *changes)
{
	const size_t count = changes ? changes->differences.count : 0;

	if (!changes)
		return xstrdup("none");
	return xasprintf("%lld %zu+%lld %s", (long long)changes->revision, count,
			 (long long)changes->omitted,
			 count ? changes->differences.items[count - 1].field : "-");
}

static void try_row(const struct row *row)
{
	_cleanup_(deploy_freep) struct deploy *record = codec_new(&deploy_schema);
	_cleanup_free_ struct difference *items = xcalloc(row->differences + 1, sizeof(*items));
	_cleanup_free_ char *got = nullptr;
	struct head_service service = { .name = "web", .digest = "old" };
	struct head base = { .services = &service, .n_services = 1 };
	struct plan plan = { .revision = 4,
			     .compared = !(row->facts & UNCOMPARED),
			     .differences = { items, row->differences } };
	const struct plan_slot slot = { .service = "web",
					.digest = row->facts & PLANNED_IMAGE ? "new" : nullptr };
	struct candidate candidate = { .slot = &slot,
				       .action = SLOT_REPLACE,
				       .digest = row->facts & PULLED ? "new" : "old" };
	struct rollout r = {
		.request = &(struct deploy_request){ .verb = (char *)row->verb },
		.record = record,
		.plan = &plan,
		.base = row->facts & FIRST ? nullptr : &base,
		.committed = row->facts & COMMITTED,
		.candidates = (struct candidate *[]){ &candidate },
		.n_candidates = 1,
	};

	for (size_t i = 0; i < row->differences; i++)
		items[i] = (struct difference){ "services.web", "image", "shop:1", "shop:2" };
	record->phase = row->facts & UNCHANGED ? DEPLOY_DONE : DEPLOY_STARTING;
	differences_update(&r);
	differences_update(&r);
	got = describe(record->changes);
	is(got, row->expected, row->name);
}

static const struct {
	const char *part, *field, *expected;
} values[] = {
	{ "services.web", "image", "v" },
	{ "services.web", "digest", "v" },
	{ "services.web", "routes[0].http.port", "v" },
	{ "services.web", "resources.memory_limit", "v" },
	{ "services.web", nullptr, "v" },
	{ "volumes.data", "mode", "v" },
	{ "namespace", "reachable_from", "v" },
	{ "namespace", "branch_env", "(hidden)" },
	{ "services.web", "user", "(hidden)" },
	{ "services.web", "ready.http.host", "(hidden)" },
};

/* Returns the new value that the record has of a plan with this difference. */
static char *recorded(struct difference difference)
{
	_cleanup_(deploy_freep) struct deploy *record = codec_new(&deploy_schema);
	struct rollout r = {
		.request = &(struct deploy_request){ .verb = "deploy" },
		.record = record,
		.plan = &(struct plan){ .compared = true, .differences = { &difference, 1 } },
		.base = &(struct head){ .services = &(struct head_service){ .name = "db" },
					.n_services = 1 },
	};

	differences_update(&r);
	return xstrdup(record->changes->differences.items[0].to);
}

static void test_values(void)
{
	_cleanup_free_ char *whole = xasprintf("%0256d", 0), *longer = xasprintf("%0300d", 0);
	_cleanup_free_ char *marked = xasprintf("%s… (300 bytes)", whole);
	_cleanup_free_ char *kept =
		recorded((struct difference){ "services.web", "image", nullptr, whole });
	_cleanup_free_ char *cut =
		recorded((struct difference){ "services.web", "image", nullptr, longer });

	is(kept, whole, "a value of 256 bytes is kept");
	is(cut, marked, "a longer one is cut, and marked");
	for (size_t i = 0; i < ARRAY_SIZE(values); i++) {
		_cleanup_free_ char *got = recorded((struct difference){
			(char *)values[i].part, (char *)values[i].field, nullptr, "v" });

		is(got, values[i].expected, values[i].field ?: values[i].part);
	}
}

int main(void)
{
	test_values();
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		try_row(&rows[i]);
	return tap_done();
}
