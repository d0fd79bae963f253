/* Tests the placement of a new copy by the memory that its source uses. */
#include "tests/lib/move-rows.h"

#include "lib/model/namespace/assumption.h"

#define MIB (1LL << 20)
#define UNKNOWN (-1)
#define MACHINES 3

/* In the source, db holds 300 MiB, and the larger replica of web 100 MiB. The copy of the volume
 * goes to m1. */
static const struct copy_row {
	const char *name;
	int64_t spare[MACHINES];
	const char *expected;
	bool rehearsal, fresh, restores, runs, is_no_copy;
	int replicas;
} rows[] = {
	{ "all fits on one machine", { 400, 0, 0 }, .expected = "web@m1 db@m1" },
	{ "the service of the volume goes first", { 399, 100, 0 }, .expected = "web@m2 db@m1" },
	{ "replicas add up",
	  { 300, 200, 100 },
	  .expected = "web@m2 web@m3 web@m2 db@m1",
	  .replicas = 3 },
	{ "no machine is left for the other service",
	  { 399, 99, 99 },
	  .expected = "free 1.0 MiB of memory on machine m1, or add a machine with `ployzctl "
		      "machine invite`" },
	{ "the machine of the volume lacks memory, and so does another",
	  { 200, 299, 300 },
	  .expected = "free 100 MiB of memory on machine m1, or branch without the data, with "
		      "`--volumes "
		      "fresh` lack m1 m2" },
	{ "that step works", { 100, 0, 0 }, .expected = "web@m1 db@m2", .fresh = true },
	{ "a restore has data without a fill",
	  { 100, 0, 300 },
	  .expected = "web@m1 db@m3",
	  .fresh = true,
	  .restores = true },
	{ "a rehearsal runs two of a service that overlaps",
	  { 499, 199, 200 },
	  .expected = "web@m3 db@m1",
	  .rehearsal = true },
	{ "it has another step",
	  { 200, 300, 300 },
	  .expected = "free 100 MiB of memory on machine m1, or add a machine with `ployzctl "
		      "machine invite`, "
		      "or deploy without --rehearse lack m1",
	  .rehearsal = true },
	{ "a machine that was not measured is not ruled out",
	  { UNKNOWN, 0, 0 },
	  .expected = "web@m1 db@m1" },
	{ "a copy that runs is not refused",
	  { 0, 0, 0 },
	  .expected = "web@m1 db@m2",
	  .fresh = true,
	  .runs = true },
	{ "nor is another namespace", { 0, 0, 0 }, .expected = "web@m1 db@m1", .is_no_copy = true },
};

static char *result_of(const struct plan *plan)
{
	struct strbuf text = STRBUF_INIT;

	if (plan->n_refusals)
		strbuf_puts(&text, plan->refusals[0].hint);
	for (size_t i = 0; !plan->n_refusals && i < plan->n_slots; i++)
		strbuf_printf(&text, "%s%s@%s", i ? " " : "", plan->slots[i].service,
			      plan->slots[i].machine);
	for (char **machine = plan->lack_memory; machine && *machine; machine++)
		strbuf_printf(&text, "%s %s", machine == plan->lack_memory ? " lack" : "",
			      *machine);
	return strbuf_steal(&text);
}

static struct plan *plan_row(struct world *world, const struct copy_row *row)
{
	_cleanup_free_ char *text =
		xasprintf(SHOP(SERVICE("web", ",'replicas':%d") "," SERVICE("db", MOUNTS("data")),
			       "'data':{}"),
			  row->replicas ?: 1);
	_cleanup_(manifest_freep) struct manifest *manifest = from_text(&manifest_schema, text);
	struct instance_usage instances[] = {
		{ .ns = "live", .service = "db", .usage = { .held_bytes = 300 * MIB } },
		{ .ns = "live", .service = "web", .usage = { .held_bytes = 100 * MIB } },
		{ .ns = "live", .service = "web", .usage = { .held_bytes = 10 * MIB } },
		{ .ns = "other", .service = "web", .usage = { .held_bytes = 900 * MIB } },
	};
	const struct fill fill = {
		.volume = "data", .machine = "m1", .from = "m1", .generation = 1
	};
	const struct lineage lineage = { .source = "live", .rehearsal = row->rehearsal };
	const struct assumptions assumed = {};
	struct machine_usage usages[MACHINES] = { { .instances = instances,
						    .n_instances = ARRAY_SIZE(instances) } };
	struct machine_view machines[MACHINES];
	struct plan_input input;

	make_world(world, "m1; m2; m3");
	if (row->runs)
		commit(world, text, "web.0@m1=ready");
	equip(world, manifest);
	input = input_of(world, manifest);
	for (size_t i = 0; i < MACHINES; i++) {
		usages[i].spare_bytes = row->spare[i] < 0 ? USAGE_UNKNOWN : row->spare[i] * MIB;
		machines[i] = input.machines[i];
		machines[i].usage = &usages[i];
	}
	input.machines = machines;
	input.lineage = row->is_no_copy ? nullptr : &lineage;
	input.assumed = row->restores ? &assumed : nullptr;
	input.fills = &fill;
	input.n_fills = !row->fresh;
	return plan_make(&input);
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		struct world world = {};
		_cleanup_(plan_freep) struct plan *plan = plan_row(&world, &rows[i]);
		_cleanup_free_ char *text = result_of(plan);

		is(text, rows[i].expected, rows[i].name);
		end_world(&world);
	}
	return tap_done();
}
