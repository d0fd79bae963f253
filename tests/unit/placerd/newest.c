/* Tests which build a name means after the machine with the committed build has lost the name. */
#include "placerd/placerd.h"
#include "tests/lib/world.h"
#include "tests/tap.h"

#define MANIFEST "{'namespace':'shop','services':{'web':{'image':'web:1'}}}"
#define COMMIT_MS 5000
#define TAGGED_MS 3000 /* of the committed build on m1 */

static const struct row {
	const char *name;
	int64_t built_ms, head_ms; /* of the committed build: on m1, and in the head */
	int64_t other_built_ms, other_tagged_ms; /* of the build on m2 */
	bool wins_untagged, wins_away; /* if m1 lacks the name, and if m1 does not answer */
} rows[] = {
	{ "an older build", 2000, 2000, 1000, 1000, false, false },
	{ "an older build with a recent tag", 2000, 2000, 1000, 6000, false, false },
	{ "a newer build", 2000, 2000, 2500, 2500, true, true },
	{ "an earlier reproducible build", 1, 1, 1, 1000, false, false },
	{ "a reproducible build without the time of its tag", 1, 1, 1, 0, false, false },
	{ "a later reproducible build before the commit", 1, 1, 1, 4000, true, false },
	{ "a reproducible build after the commit", 1, 1, 1, 6000, true, true },
	{ "an earlier build at the epoch", 0, 0, 0, 1000, false, false },
	{ "a later build at the epoch", 0, 0, 0, 6000, true, true },
	{ "an older build, and a head without a time", 2000, 0, 1000, 1000, false, false },
	{ "a build after a head without a time", 2000, 0, 6000, 0, true, true },
};

static void add_build(struct probe *probe, const char *name, const char *id, int64_t built_ms,
		      int64_t tagged_ms)
{
	if (!probe)
		abort();
	*array_add(probe->images, probe->n_images) = (struct image_seen){
		.image = xstrdup(name),
		.digest = xstrdup(id),
		.arch = xstrdup("amd64"),
		.built_ms = built_ms,
		.tagged_ms = tagged_ms,
	};
}

static void try_row(const struct row *row, bool away)
{
	_cleanup_free_ char *committed = image_id("web:1"), *other = image_id("other");
	_cleanup_(plan_freep) struct plan *plan = NULL;
	bool wins = away ? row->wins_away : row->wins_untagged, used = false, warned = false;
	struct world world = { .n_machines = 0 };
	struct plan_input input;

	make_world(&world, away ? "m1 unreachable; m2" : "m1; m2");
	commit(&world, MANIFEST, "web.0@m1=ready");
	world.head->at = time_format(COMMIT_MS * 1000ull);
	world.head->services[0].built_ms = row->head_ms;
	add_build(world.probes[0], committed, committed, row->built_ms, TAGGED_MS);
	add_build(world.probes[1], "web:1", other, row->other_built_ms, row->other_tagged_ms);
	input = input_of(&world, world.before);
	plan = plan_make(&input);
	for (size_t i = 0; i < plan->n_images; i++)
		used |= streq(plan->images[i].digest, other);
	for (char **warning = plan->warnings; warning && *warning; warning++)
		warned |= strstr(*warning, "older build") && strstr(*warning, other);
	ok(used == wins && warned != wins, "m1 %s: %s: %s", away ? "is away" : "lacks the name",
	   row->name, wins ? "it is used" : "it is only named");
	end_world(&world);
}

static void try_unnamed(bool pull)
{
	_cleanup_free_ char *committed = image_id("web:1");
	_cleanup_(manifest_freep) struct manifest *changed =
		from_text(&manifest_schema,
			  "{'namespace':'shop','services':{'web':{'image':'web:1','user':'1'}}}");
	_cleanup_(plan_freep) struct plan *plan = NULL;
	char *pulled[] = { pull ? "web" : NULL, NULL };
	struct world world = { .n_machines = 0 };
	struct plan_input input;

	make_world(&world, "m1");
	commit(&world, MANIFEST, "web.0@m1=ready");
	add_build(world.probes[0], committed, committed, 1, 1);
	input = input_of(&world, changed);
	input.pull = pulled;
	plan = plan_make(&input);
	ok(streq(plan->slots[0].digest, pull ? NULL : committed), "no machine has the name: %s",
	   pull ? "--pull resolves it" : "the committed image stays");
	end_world(&world);
}

/* m1 runs the committed build, and m2 has a newer one under its name. */
static void try_foreign(void)
{
	static const struct {
		const char *name, *service, *image;
		bool is_foreign, is_named_on_m1, wins;
	} cases[] = {
		{ "a user's build", "web", "web:1", false, false, true },
		{ "another namespace's pull", "web", "web:1", true, false, false },
		{ "beside the committed name", "web", "web:1", true, true, false },
		{ "for a renamed service", "app", "web:1", true, false, false },
		{ "for a name that is new", "web", "web:2", true, false, true },
	};

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		_cleanup_free_ char *committed = image_id("web:1"), *other = image_id("other");
		_cleanup_free_ char *text =
			xasprintf("{'namespace':'shop','services':{'%s':{'image':'%s'}}}",
				  cases[i].service, cases[i].image);
		_cleanup_(manifest_freep) struct manifest *wanted =
			from_text(&manifest_schema, text);
		_cleanup_(plan_freep) struct plan *plan = NULL;
		struct world world = { .n_machines = 0 };
		struct plan_input input;

		make_world(&world, "m1; m2");
		commit(&world, MANIFEST, "web.0@m1=ready");
		add_build(world.probes[0], committed, committed, 1000, 1000);
		if (cases[i].is_named_on_m1)
			add_build(world.probes[0], "web:1", committed, 1000, 1000);
		add_build(world.probes[1], cases[i].image, other, 2000, 2000);
		world.probes[1]->images[world.probes[1]->n_images - 1].passed_over =
			cases[i].is_foreign;
		input = input_of(&world, wanted);
		plan = plan_make(&input);
		ok(plan->n_images &&
			   streq(plan->images[0].digest, cases[i].wins ? other : committed),
		   "%s: %s", cases[i].name, cases[i].wins ? "it is used" : "the version stays");
		end_world(&world);
	}
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		try_row(&rows[i], false);
		try_row(&rows[i], true);
	}
	try_unnamed(false);
	try_unnamed(true);
	try_foreign();
	return tap_done();
}
