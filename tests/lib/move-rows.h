/* Rows of the planner's tests about slots that move or stay, with the reasons and next steps. */
#ifndef PLOYZ_TESTS_MOVE_ROWS_H
#define PLOYZ_TESTS_MOVE_ROWS_H

#define BLOCKS_GUARDED
#include "tests/lib/blocks.h"

#include "tests/lib/world.h"
#include "tests/lib/warnings.h"
#include "tests/tap.h"

#define SHOP(services, volumes) \
	"{'namespace':'shop','services':{" services "},'volumes':{" volumes "}}"
#define SERVICE(name, more) "'" name "':{'image':'" name ":1'" more "}"
#define MOUNTS(volume) ",'mounts':[{'volume':'" volume "','target':'/v'}]"
#define ON(machine) ",'placement':{'machines':['" machine "']}"
#define MEMORY(size) ",'resources':{'memory':'" size "'}"
#define DB_WEB(db, web) SHOP(SERVICE("db", MOUNTS("data") db) "," SERVICE("web", web), "'data':{}")
#define WEB(more) SHOP(SERVICE("web", more), "")

/* `request` is a relocation if it begins with `{'service'`, `{'from'` or `{'spread'`, and otherwise
 * the manifest to deploy.  `edit`
 * changes the committed state. */
struct row {
	const char *name, *world, *before, *running, *request, *expected;
	void (*edit)(struct world *world);
};

#define ROW(name_, world_, before_, running_, request_, expected_)                      \
	.name = (name_), .world = (world_), .before = (before_), .running = (running_), \
	.request = (request_), .expected = (expected_)

static void slot_text(const struct plan_slot *s, struct strbuf *to)
{
	if (s->action == SLOT_KEEP && !s->stays)
		return;
	strbuf_printf(to, "%s %s.%lld %s", slot_action_names[s->action], s->service,
		      (long long)s->slot, s->machine);
	if (s->from)
		strbuf_printf(to, " from %s", s->from);
	if (s->update == UPDATE_STOP_FIRST)
		strbuf_puts(to, " stop-first");
	for (char **path = s->new_paths; path && *path; path++)
		strbuf_printf(to, " creates %s", *path);
	if (s->stays)
		strbuf_printf(to, ": %s => %s", s->stays, s->stays_hint);
	strbuf_puts(to, "\n");
}

static void volume_text(const struct plan_volume *v, struct strbuf *to)
{
	strbuf_printf(to, "volume %s %s%s", v->name, v->machine, v->new_ ? " new" : "");
	if (v->from)
		strbuf_printf(to, " from %s, generation %lld", v->from, (long long)v->generation);
	strbuf_puts(to, "\n");
}

/* Omits slots that are simply kept, and the warning about a machine that does not answer. Of a
 * refused plan, only the refusals are shown. */
static char *plan_text(const struct plan *plan)
{
	struct strbuf b = STRBUF_INIT;

	for (size_t i = 0; i < plan->n_refusals; i++)
		strbuf_printf(&b, "refused: %s => %s\n", plan->refusals[i].message,
			      plan->refusals[i].hint);
	if (plan->n_refusals)
		return strbuf_steal(&b);
	for (size_t i = 0; i < plan->n_slots; i++)
		slot_text(&plan->slots[i], &b);
	for (size_t i = 0; i < plan->n_volumes; i++)
		volume_text(&plan->volumes[i], &b);
	warnings_check(plan);
	for (char **w = plan->warnings; w && *w; w++)
		if (!strstr(*w, "nobody listens"))
			strbuf_printf(&b, "warning: %s\n", *w);
	strbuf_puts(&b, plan->changes ? "needs" : "no changes\n");
	for (size_t i = 0; plan->changes && i < plan->n_participants; i++)
		strbuf_printf(&b, " %s", plan->participants[i].machine);
	return strbuf_steal(&b);
}

static void equip(struct world *world, const struct manifest *manifest)
{
	for (size_t i = 0; i < world->n_machines; i++) {
		for (size_t j = 0; j < manifest->n_services; j++) {
			_cleanup_free_ char *id = image_id(manifest->services[j].image);

			see_image(world->probes[i], manifest->services[j].image, id);
		}
	}
}

static struct plan *plan_request(struct world *world, const char *request)
{
	bool deploys = str_starts(request, "{'namespace'");
	_cleanup_(manifest_freep) struct manifest *manifest =
		deploys ? from_text(&manifest_schema, request) : NULL;
	_cleanup_(relocation_freep) struct relocation *relocation =
		deploys ? NULL : from_text(&relocation_schema, request);
	struct plan_input input = input_of(world, deploys ? manifest : world->before);

	if (deploys)
		manifest->ignores_own_values = true;
	equip(world, input.manifest);
	input.relocation = relocation;
	return plan_make(&input);
}

static inline void try_row(const struct row *row)
{
	struct world world = { .n_machines = 0 };
	_cleanup_(plan_freep) struct plan *plan = NULL;
	_cleanup_free_ char *text = NULL;

	make_world(&world, row->world);
	if (row->before)
		commit(&world, row->before, row->running);
	if (row->edit)
		row->edit(&world);
	plan = plan_request(&world, row->request);
	text = plan_text(plan);
	is(text, row->expected, row->name);
	end_world(&world);
}

static inline void try_rows(const struct row *rows, size_t count)
{
	long blocks;

	blocks_begin();
	blocks = blocks_live;
	for (size_t i = 0; i < count; i++)
		try_row(&rows[i]);
	is_int(blocks_live, blocks, "no memory is leaked");
}

/* --- edits */

/* What `volume rm` does to the last volume. */
static inline void remove_volume(struct world *world)
{
	struct head_volume *volume = &world->head->volumes[--world->head->n_volumes];

	free(steal(volume->name));
	free(steal(volume->machine));
}

/* What `volume adopt --on m3` does to the first volume. */
static inline void adopt_volume(struct world *world)
{
	free(world->head->volumes[0].machine);
	world->head->volumes[0].machine = xstrdup("m3");
}

/* A failed deploy has left a volume `data` on m1. */
static inline void leave_volume(struct world *world)
{
	*array_add(world->head->uncommitted, world->head->n_uncommitted) = (struct head_volume){
		.name = xstrdup("data"),
		.machine = xstrdup("m1"),
		.uncommitted = xstrdup("failed"),
	};
}

static inline void limit_to_one(struct world *world)
{
	world->policy = from_text(&policy_schema, "{'namespace':'shop','instances':1}");
}

#endif
