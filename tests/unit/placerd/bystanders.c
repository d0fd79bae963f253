/* Tests what a deploy with a fill does to the other services of its namespace. */
#include "placerd/placerd.h"
#include "tests/lib/world.h"
#include "tests/tap.h"

/* clang-format off */
#define WITH(name, volume, more) "'" name "':{'image':'db:1','mounts':[{'volume':'" volume "','target':'/d'}]" more "}"
#define WEB(more) "'web':{'image':'web:1'" more "}"
#define ONE(web, db) "{'namespace':'shop','volumes':{'data':{}},'services':{" WEB(web) "," WITH("db", "data", db) "}}"
#define TWO(web, db) "{'namespace':'shop','volumes':{'data':{},'more':{}},'services':{" WEB(web) "," \
	WITH("db", "data", db) "," WITH("kv", "more", "") "}}"
#define M2 "m2 image=db:1@id-db:1 image=id-db:1@id-db:1"
#define HAS_WEB " image=web:1@id-web:1 image=id-web:1@id-web:1"
#define PINS "; pin db=id-db:1; pin kv=id-db:1; pin web=id-web:1"
#define DEAD "m1 unreachable; " M2 HAS_WEB
#define BOTH "web.0@m1=ready db.0@m1=ready"
#define LARGE ",'resources':{'memory':'2G'}"

/* The fill continues volume `data` on m2. */
static const struct row {
	const char *name, *world, *manifest, *running, *expected;
} rows[] = {
	{ "a lost replica starts with the last volume", DEAD, ONE("", ""), BOTH,
	  "web start m2, db start m2" },
	{ "it waits while another volume is lost", DEAD, TWO("", ""), BOTH " kv.0@m1=ready",
	  "web stays m1, db start m2, kv stays m1" },
	{ "also on a removed machine", M2 HAS_WEB, TWO("", ""), BOTH " kv.0@m1=ready",
	  "web stays m1, db start m2, kv stays m1" },
	{ "it does not wait if the restored service depends on it", DEAD,
	  TWO("", ",'depends_on':['web']"), BOTH " kv.0@m1=ready",
	  "web start m2, db start m2, kv stays m1" },
	{ "the second recovery starts it, and keeps the first database", DEAD, TWO("", ""),
	  BOTH " kv.0@m2=ready", "web start m2, db start m2, kv keep m2" },
	{ "a replica that has failed waits too", DEAD, TWO("", ""),
	  "web.0@m2=failed db.0@m1=ready kv.0@m1=ready", "web stays m2, db start m2, kv stays m1" },
	{ "a service that has failed on its own volume is not started", DEAD, TWO("", ""),
	  "web.0@m2=ready db.0@m1=ready kv.0@m2=failed", "web keep m2, db start m2, kv stays m2" },
	{ "a healthy replica does not leave a draining machine", DEAD "; m3 life=draining" HAS_WEB,
	  ONE("", ""), "web.0@m3=ready db.0@m1=ready", "web keep m3, db start m2" },
	{ "the restored service gets the memory first", DEAD " mem=3G", ONE(LARGE, LARGE), BOTH,
	  "web stays m1, db start m2" },
	{ "a global service without room refuses nothing", DEAD " mem=3G",
	  ONE(LARGE ",'replicas':'global'", LARGE), BOTH, "web stays m1, db start m2" },
	{ "nor does a failed replica without room", DEAD " mem=1G", ONE(LARGE, ""),
	  "web.0@m2=failed db.0@m1=ready", "web stays m2, db start m2" },
	{ "nor does a replica without its image", "m1 unreachable; " M2, ONE("", ""), BOTH,
	  "web stays m1, db start m2" },
	{ "a recovery does not depend on a registry for it", "m1 unreachable; " M2 "; reference web=web@sha256:1",
	  ONE("", ""), BOTH, "web stays m1, db start m2" },
	{ "the restored service itself must fit", DEAD " mem=1G", ONE("", LARGE), BOTH, "refused" },
};
/* clang-format on */

static void try_row(const struct row *row)
{
	const struct fill fill = { .volume = (char *)"data",
				   .machine = (char *)"m2",
				   .from = (char *)"m2",
				   .generation = 7,
				   .snapshot = (char *)"standby" };
	_cleanup_(manifest_freep) struct manifest *manifest =
		from_text(&manifest_schema, row->manifest);
	_cleanup_free_ char *machines = xasprintf("%s" PINS, row->world);
	_cleanup_(strbuf_clear) struct strbuf text = STRBUF_INIT;
	_cleanup_(plan_freep) struct plan *plan = NULL;
	struct world world = { .n_machines = 0 };
	struct plan_input input;

	make_world(&world, machines);
	commit(&world, row->manifest, row->running);
	input = input_of(&world, manifest);
	input.fills = &fill;
	input.n_fills = 1;
	plan = plan_make(&input);
	for (size_t i = 0; i < plan->n_slots; i++) {
		const struct plan_slot *slot = &plan->slots[i];

		strbuf_printf(&text, "%s%s %s %s", i ? ", " : "", slot->service,
			      slot->stays ? "stays" : slot_action_names[slot->action],
			      slot->machine);
	}
	is(plan->n_refusals ? "refused" : text.text, row->expected, row->name);
	end_world(&world);
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		try_row(&rows[i]);
	return tap_done();
}
