/* Tests plans for a namespace whose head has the hash of a manifest without its derived keys. */
#include "tests/lib/world.h"
#include "tests/tap.h"

#define WEB(keys) "{'namespace':'shop','services':{'web':{'image':'web:1'" keys "}}}"
#define DERIVED WEB(",'compose_project':'shop'")

static const struct row {
	const char *name, *stored_hash_of, *requested;
	bool changes, is_committed;
} rows[] = {
	{ "an unchanged project has no change", WEB(""), DERIVED, false, true },
	{ "the removal of such a key is one", WEB(""), WEB(""), true, false },
	{ "a head with the whole hash needs no hint", DERIVED, DERIVED, false, false },
};

static void try_row(const struct row *row)
{
	_cleanup_(manifest_freep) struct manifest *manifest =
		from_text(&manifest_schema, row->requested);
	_cleanup_(manifest_freep) struct manifest *stored =
		from_text(&manifest_schema, row->stored_hash_of);
	_cleanup_(plan_freep) struct plan *plan = nullptr;
	struct world world = {};
	struct plan_input input;

	make_world(&world, "m1");
	commit(&world, DERIVED, "web.0@m1=ready");
	free(world.head->hash);
	world.head->hash = manifest_hash(stored);
	see_image(world.probes[0], "web:1", "id-web:1");
	input = input_of(&world, manifest);
	input.has_split_hash = !streq(row->stored_hash_of, DERIVED);
	plan = plan_make(&input);
	is_int(plan->changes, row->changes, row->name);
	is_int(plan->is_committed, row->is_committed, "  and leased learns of it");
	is_int(plan->slots[0].action, SLOT_KEEP, "  the container stays");
	end_world(&world);
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		try_row(&rows[i]);
	return tap_done();
}
