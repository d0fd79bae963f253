/* Tests the plans that give a volume other data, another driver or a snapshot. */
#include "placerd/placerd.h"
#include "tests/lib/plan-rows.h"

#define DB(image, keys)                                                                  \
	NS "{'db':{'image':'" image "','mounts':[{'volume':'data','target':'/data'}]}}," \
	   "'volumes':{'data':{" keys "}}}"
#define BTRFS "'driver':'btrfs'"
#define SNAPSHOT "'snapshot':'before-deploy'"
#define IDLE                                                                                      \
	NS "{'db':{'image':'web:1','replicas':0,'mounts':[{'volume':'data','target':'/data'}]}}," \
	   "'volumes':{'data':{" SNAPSHOT "}}}"
#define BUILT IMAGE_BUILT "shop/db"

static const struct row rows[] = {
	{ ROW("a btrfs volume goes to a machine with a pool", "m1; m2 pool", NULL, NULL,
	      DB("web:1", BTRFS),
	      "start db.0 m2: new service; the only eligible machine; new volume data\n"
	      "volume data m2 new\n") },
	{ ROW("a new driver replaces the slot", "m1 pool", DB("web:1", ""), "db.0@m1=ready",
	      DB("web:1", BTRFS),
	      "replace db.0 m1 stop-first: volume data is converted to the driver btrfs\n"
	      "volume data m1\n") },
	{ ROW("naming the driver that it has converts nothing", "m1", DB("web:1", ""),
	      "db.0@m1=ready", DB("web:1", "'driver':'dir'"),
	      "keep db.0 m1: unchanged\nvolume data m1\n") },
};

static const struct {
	struct row row; /* `expected` is a part of the first refusal, or NULL */
	bool snapshot;
} cases[] = {
	{ { ROW("a change takes a snapshot", "m1", DB("web:1", SNAPSHOT), "db.0@m1=ready",
		DB("web:2", SNAPSHOT), NULL) },
	  true },
	{ { ROW("the removal of the key takes none", "m1", DB("web:1", SNAPSHOT), "db.0@m1=ready",
		DB("web:2", ""), NULL) },
	  false },
	{ { ROW("no change takes none", "m1", DB("web:1", SNAPSHOT), "db.0@m1=ready",
		DB("web:1", SNAPSHOT), NULL) },
	  false },
	{ { ROW("a scale takes none", "m1; volume data=m1; pin db=id-web:1", IDLE, "",
		DB("web:1", SNAPSHOT), NULL) },
	  false },
	{ { ROW("unless it starts another image", "m1 image=web:1@new; volume data=m1; pin db=new",
		IDLE, "", DB("web:1", SNAPSHOT), NULL) },
	  true },
	{ { ROW("a new volume has none", "m1", NULL, NULL, DB("web:1", SNAPSHOT), NULL) }, false },
	{ { ROW("a machine without a pool is refused", "m1", NULL, NULL, DB("web:1", BTRFS),
		"no pool") },
	  false },
};

static void try_case(const struct row *row, bool snapshot)
{
	struct world world = { .n_machines = 0 };
	_cleanup_(plan_freep) struct plan *plan = plan_of(&world, row);
	_cleanup_free_ char *text = plan_text(plan);

	if (row->expected)
		ok(plan->n_refusals && strstr(text, row->expected), "%s", row->name);
	else
		ok(!plan->n_refusals && plan->volumes[0].snapshot == snapshot, "%s", row->name);
	end_world(&world);
}

/* `hint` is a part of the first refusal's next step, or NULL. */
static void try_fill(const char *machines, const char *db, const char *expected, const char *hint,
		     const char *name)
{
	const struct fill fill = { .volume = (char *)"data",
				   .machine = (char *)"m2",
				   .from = (char *)"m2",
				   .generation = 7,
				   .snapshot = (char *)"standby" };
	_cleanup_(manifest_freep) struct manifest *manifest = from_text(&manifest_schema, db);
	struct world world = { .n_machines = 0 };
	_cleanup_(plan_freep) struct plan *plan = NULL;
	_cleanup_free_ char *text = NULL;
	struct plan_input input;

	make_world(&world, machines);
	commit(&world, db, "db.0@m1=ready");
	input = input_of(&world, manifest);
	input.fills = &fill;
	input.n_fills = 1;
	plan = plan_make(&input);
	text = plan_text(plan);
	is(strstr(text, expected) ? expected : text, expected, name);
	if (hint)
		ok(plan->n_refusals && strstr(plan->refusals[0].hint, hint), "%s: the next step",
		   name);
	end_world(&world);
}

int main(void)
{
	try_rows(rows, ARRAY_SIZE(rows));
	for (size_t i = 0; i < ARRAY_SIZE(cases); i++)
		try_case(&cases[i].row, cases[i].snapshot);
	try_fill("m1 unreachable; m2", DB("web:1", ""), "start db.0 m2", NULL,
		 "a slot follows its standby");
	try_fill("m1; m2 unreachable", DB("web:1", ""), "cannot copy the data of volume data", NULL,
		 "a standby on a machine that is away is refused");
	try_fill("m1 unreachable; m2 image=" BUILT "@; pin db=id-" BUILT, DB(BUILT, ""),
		 "m2: image " BUILT ", which `ployzctl deploy` has built, is on no machine",
		 "`ployzctl scale shop/db=0`, repeat this command, and then run `ployzctl deploy`",
		 "a failover without its built image names the image");
	return tap_done();
}
