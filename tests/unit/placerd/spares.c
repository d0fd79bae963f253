/* Tests which machines get a second copy of an image, and the plans after the loss of every copy.
 */
#include "tests/lib/move-rows.h"

#include "lib/model/rules/spare.h"

#define LACKS " image=web:1@"
#define NEVER ",'pull':'never'"
#define RUNS "web.0@m1=ready"
#define CHECK "{'spread':true,'heal':true}"
#define HEAL "{'from':['m1'],'heal':true}"
#define THREE "m1; m2" LACKS "; m3" LACKS
#define TWINS SHOP(SERVICE("web", "") ",'twin':{'image':'web:1'}", "")

static void from_registry(struct world *world)
{
	world->head->services[0].reference = xstrdup("web@sha256:1");
}

static void from_other_repository(struct world *world)
{
	world->head->services[0].reference = xstrdup("base@sha256:1");
}

static void of_one_gib(struct world *world)
{
	see_image(world->probes[0], "web:1", "id-web:1");
	world->probes[0]->images[0].bytes = 1 << 30;
	for (size_t i = 0; i < world->n_machines; i++)
		world->probes[i]->disk = 10ull << 30;
}

static void with_standby(struct world *world)
{
	strv_push(&world->head->volumes[0].standbys, xstrdup("m3"));
}

/* `expected` has `SOURCE > TARGET…;` for each copy. */
static const struct row copies[] = {
	{ ROW("a single copy gets a spare", THREE, WEB(""), RUNS, CHECK, "m1 > m2 m3;") },
	{ ROW("one machine has no target", "m1", WEB(""), RUNS, CHECK, "") },
	{ ROW("two copies are enough", "m1; m2; m3" LACKS, WEB(""), RUNS, CHECK, "") },
	{ ROW("a new replica is a copy", THREE, WEB(""), RUNS, WEB(",'replicas':2"), "") },
	{ ROW("services share a spare", THREE, TWINS, RUNS " twin.0@m1=ready", CHECK,
	      "m1 > m2 m3;") },
	{ ROW("a registry is enough", THREE, WEB(""), RUNS, CHECK, ""), from_registry },
	{ ROW("unless nothing is pulled", THREE, WEB(NEVER), RUNS, CHECK, "m1 > m2 m3;"),
	  from_registry },
	{ ROW("or the image was renamed", THREE, WEB(""), RUNS, CHECK, "m1 > m2 m3;"),
	  from_other_repository },
	{ ROW("another zone comes first", "m1 zone=a; m2 zone=a" LACKS "; m3 zone=b" LACKS, WEB(""),
	      RUNS, CHECK, "m1 > m3 m2;") },
	{ ROW("but after an eligible machine", "m1 zone=a; m2 zone=b" LACKS "; m3 zone=a" LACKS,
	      WEB(",'placement':{'zones':['a']}"), RUNS, CHECK, "m1 > m3 m2;") },
	{ ROW("a standby's machine comes first", THREE,
	      SHOP(SERVICE("web", MOUNTS("data")), "'data':{}"), RUNS, CHECK, "m1 > m3 m2;"),
	  with_standby },
	{ ROW("another architecture takes none", THREE " arch=aarch64", WEB(""), RUNS, CHECK,
	      "m1 > m2;") },
	{ ROW("nor does a small disk", "m1; m2 disk=2G" LACKS "; m3 disk=3G" LACKS, WEB(""), RUNS,
	      CHECK, "m1 > m3;"),
	  of_one_gib },
	{ ROW("only the disk of the images counts",
	      "m1; m2 disk=9G image-disk=2G" LACKS "; m3 disk=1G image-disk=3G" LACKS, WEB(""),
	      RUNS, CHECK, "m1 > m3;"),
	  of_one_gib },
	{ ROW("nor a silent machine", THREE " unreachable", WEB(""), RUNS, CHECK, "m1 > m2;") },
	{ ROW("a heal replaces the spare that it uses", "m1 unreachable; m2; m3" LACKS, WEB(NEVER),
	      "web.0@m1", HEAL, "m2 > m3;") },
	{ ROW("a draining machine is only a source", "m1 life=draining; m2" LACKS "; m3" LACKS,
	      WEB(",'replicas':0"), "", CHECK, "m1 > m2;m1 > m3;") },
	{ ROW("`pull: never` needs its spare on an eligible machine", "m1; m2; m3" LACKS,
	      WEB(NEVER ",'placement':{'machines':['m1','m3']}"), RUNS, CHECK, "m1 > m3;") },
	{ ROW("if there is one", "m1; m2; m3" LACKS, WEB(NEVER ON("m1")), RUNS, CHECK, "") },
	{ ROW("without replicas, the committed build counts",
	      "m1 image=web:1@new; m2 image=web:1@new image=id-web:1@id-web:1",
	      WEB(",'replicas':0"), "", WEB(",'replicas':0"), "m2 > m1;") },
};

static void of_large_disks(struct world *world)
{
	for (size_t i = 0; i < world->n_machines; i++)
		world->probes[i]->disk = 10ull << 30;
}

#define UNPULLED "m1" LACKS "; m2" LACKS "; m3" LACKS

/* In a protected cluster. A copy of an image that is still to be pulled has that image's name. */
static const struct row protected_copies[] = {
	{ ROW("a registry is not enough", THREE, WEB(""), RUNS, CHECK, "m1 > m2 m3;"),
	  from_registry },
	{ ROW("two copies are", "m1; m2; m3" LACKS, WEB(""), RUNS, CHECK, ""), from_registry },
	{ ROW("an image without replicas needs none", THREE, WEB(",'replicas':0"), "", CHECK, ""),
	  from_registry },
	{ ROW("a first pull gets a spare", UNPULLED, SHOP("", ""), "", WEB(ON("m1")),
	      "web:1 m1 > m2 m3;") },
	{ ROW("unless two machines pull it", UNPULLED, SHOP("", ""), "", WEB(",'replicas':2"),
	      "") },
	{ ROW("services share it", UNPULLED, SHOP("", ""), "",
	      SHOP(SERVICE("web", ON("m1")) ",'twin':{'image':'web:1'" ON("m1") "}", ""),
	      "web:1 m1 > m2 m3;") },
	{ ROW("another new image is no copy of it",
	      "m1" LACKS " image=api:1@; m2" LACKS " image=api:1@", SHOP("", ""), "",
	      SHOP(SERVICE("api", ON("m2")) "," SERVICE("web", ON("m1")), ""),
	      "api:1 m2 > m1;web:1 m1 > m2;") },
	{ ROW("a full disk takes none", "m1" LACKS "; m2 disk=10M" LACKS "; m3 disk=3G" LACKS,
	      SHOP("", ""), "", WEB(ON("m1")), "web:1 m1 > m3;"),
	  of_large_disks },
};

/* The schedule's command, and its namespace. */
static const struct {
	const char *name, *command, *ns;
	bool protects;
} schedules[] = {
	{ "a schedule of heal protects", "heal --unreachable-for 5s", "*", true },
	{ "not its dry run", "heal --dry-run", "*", false },
	{ "nor that of a narrow key", "heal", "shop", false },
	{ "nor another command", "volume prune", "*", false },
	{ "nor a removed schedule", nullptr, "*", false },
};

static const struct row losses[] = {
	{ ROW("a heal without any copy keeps the slot", "m1 unreachable; m2" LACKS, WEB(""),
	      "web.0@m1", HEAL,
	      "keep web.0 m1: no machine is eligible (m1: it is unreachable; m2: the committed "
	      "image "
	      "web:1 is on no machine that answers, and no registry is known to have it) => start "
	      "a "
	      "machine that has it; or pull, load or build web:1 on machine m2, and deploy the "
	      "manifest again\nno changes\n") },
};

static void try_copies(const struct row *row, bool is_protected)
{
	struct world world = { .is_protected = is_protected };
	_cleanup_(plan_freep) struct plan *plan = NULL;
	_cleanup_(strbuf_clear) struct strbuf text = STRBUF_INIT;

	make_world(&world, row->world);
	commit(&world, row->before, row->running);
	if (row->edit)
		row->edit(&world);
	plan = plan_request(&world, row->request);
	strbuf_puts(&text, plan->n_refusals ? plan->refusals[0].message : "");
	for (size_t i = 0; i < plan->n_spares; i++) {
		_cleanup_free_ char *targets = strv_join(plan->spares[i].targets, " ");

		if (!plan->spares[i].source)
			strbuf_printf(&text, "%s ", plan->spares[i].digest);
		strbuf_printf(&text, "%s > %s;", plan->spares[i].machine, targets);
	}
	is(text.text, row->expected, row->name);
	end_world(&world);
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(copies); i++)
		try_copies(&copies[i], false);
	for (size_t i = 0; i < ARRAY_SIZE(protected_copies); i++)
		try_copies(&protected_copies[i], true);
	try_copies(&(struct row){ ROW("an unprotected cluster keeps no spare of a pull", UNPULLED,
				      SHOP("", ""), "", WEB(""), "") },
		   false);
	for (size_t i = 0; i < ARRAY_SIZE(schedules); i++) {
		_cleanup_(strv_freep) char **command =
			schedules[i].command ? strv_split(schedules[i].command, " ") : nullptr;
		const struct schedule_record schedule = {
			.command = command,
			.namespaces = (char *[]){ (char *)schedules[i].ns, nullptr }
		};

		is_int(spare_is_protected_by(&schedule), schedules[i].protects, schedules[i].name);
	}
	try_rows(losses, ARRAY_SIZE(losses));
	return tap_done();
}
