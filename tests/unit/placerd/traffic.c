/* Tests from which plan on the traffic of a service stays in its region. */
#include "tests/lib/world.h"
#include "tests/tap.h"

#define ONE "m1; m2"
#define TWO ONE " region=us"
#define WEB(keys) "{'namespace':'shop','services':{'web':{'image':'web:1','replicas':2" keys "}}}"
#define PLAIN WEB("")
#define ANY WEB(",'traffic':'any'")

static const struct row {
	const char *name, *world, *before, *after, *expected;
	bool was_near, rebalance;
} rows[] = {
	{ "the first deploy after an upgrade", TWO, PLAIN, PLAIN,
	  .expected = "changes near traffic:any>near" },
	{ "the next one", TWO, PLAIN, PLAIN, "same near", .was_near = true },
	{ "one region has no change", ONE, PLAIN, PLAIN, .expected = "same near" },
	{ "the key ends it", TWO, PLAIN, ANY, "changes any traffic:>any", .was_near = true },
	{ "its removal has one line", TWO, ANY, PLAIN, .expected = "changes near traffic:any>" },
	{ "a relocation does not begin it", TWO, PLAIN, PLAIN, "same any", .rebalance = true },
	{ "or end it", TWO, PLAIN, PLAIN, "same near", .was_near = true, .rebalance = true },
};

static void try_row(const struct row *row)
{
	_cleanup_(manifest_freep) struct manifest *manifest =
		from_text(&manifest_schema, row->after);
	_cleanup_(strbuf_clear) struct strbuf text = STRBUF_INIT;
	_cleanup_(plan_freep) struct plan *plan = NULL;
	const struct relocation rebalance = { .spread = true };
	struct world world = { 0 };
	struct plan_input input;

	make_world(&world, row->world);
	commit(&world, row->before, "web.0@m1=ready web.1@m2=ready");
	world.head->services[0].near = row->was_near;
	for (size_t i = 0; i < world.n_machines; i++)
		see_image(world.probes[i], "web:1", "id-web:1");
	input = input_of(&world, manifest);
	input.relocation = row->rebalance ? &rebalance : NULL;
	plan = plan_make(&input);
	strbuf_puts(&text, plan->changes ? "changes" : "same");
	strbuf_puts(&text, strv_contains(plan->near, "web") ? " near" : " any");
	for (size_t i = 0; i < plan->differences.count; i++) {
		const struct difference *d = &plan->differences.items[i];

		strbuf_printf(&text, " %s:%s>%s", d->field, d->from ?: "", d->to ?: "");
	}
	is(text.text, row->expected, row->name);
	ok(plan->n_slots == 2 && plan->slots[0].action == SLOT_KEEP &&
		   plan->slots[1].action == SLOT_KEEP,
	   "  both containers stay");
	end_world(&world);
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		try_row(&rows[i]);
	return tap_done();
}
