/* Tests which changes of the mounts count as hiding data. */
#include "tests/lib/move-rows.h"

#define AT(volume, path) "{'volume':'" volume "','target':'" path "'}"
#define USER(name, mounts) SERVICE(name, ",'mounts':[" mounts "]")
#define WITH(services) SHOP(services, "'old':{},'data':{}")
#define OLD WITH(USER("db", AT("old", "/v")))
#define NEW WITH(USER("db", AT("data", "/v")))
#define BIND(path) WITH(USER("db", "{'bind':'" path "','target':'/v'}"))

static void write_data(struct world *world)
{
	pairs_add(&world->probes[0]->instances[0].image_data, "/v", "image-1");
}

static void lose_manifest(struct world *world)
{
	world->missing = true;
}

static void record_data(struct world *world)
{
	record_volume(world->head, "data", "m1", VOLUME_EXCLUSIVE);
}

static void adopt_image_volume(struct world *world)
{
	record_data(world);
	see_image(world->probes[0], "db:1", world->head->services[0].digest);
	world->probes[0]->images[0].volumes = strv_split("/v/a", " ");
}

/* The machine with the data is no longer a member, and another one has taken its place. */
static void replace_machine(struct world *world)
{
	free(world->members[0]->id);
	world->members[0]->id = xstrdup("m2");
}

static void leave_standby(struct world *world)
{
	replace_machine(world);
	strv_push(&world->head->volumes[0].standbys, xstrdup("m2"));
}

static void declare_volume(struct world *world)
{
	see_image(world->probes[0], "db:1", world->head->services[0].digest);
	for (size_t i = 0; i < world->probes[0]->n_images; i++)
		strv_push(&world->probes[0]->images[i].volumes, xstrdup("/v/a"));
}

static const struct edit_case {
	const char *name, *before, *after;
	void (*edit)(struct world *world);
	const char *objects; /* of the warnings */
} cases[] = {
	{ "a renamed volume", OLD, NEW, NULL, "db/data//v" },
	{ "again after a failed deploy", OLD, NEW, leave_volume, "db/data//v" },
	{ "without the committed manifest", OLD, NEW, lose_manifest, "db/data//v" },
	{ "without replicas", OLD, WITH(SERVICE("db", MOUNTS("data") ",'replicas':0")), NULL,
	  "db/data//v" },
	{ "with a renamed service", OLD, WITH(USER("pg", AT("data", "/v"))), NULL, "pg/data//v" },
	{ "inside the old volume", OLD, WITH(USER("db", AT("old", "/v") "," AT("data", "/v/a"))),
	  NULL, "db/data//v/a" },
	{ "also if that volume exists", OLD,
	  WITH(USER("db", AT("old", "/v") "," AT("data", "/v/a"))), record_data, "db/data//v/a" },
	{ "but not as the copy of a VOLUME there", OLD,
	  WITH(USER("db", AT("old", "/v") "," AT("data", "/v/a"))), adopt_image_volume, nullptr },
	{ "above the old path", WITH(USER("db", AT("old", "/v/a"))), NEW, NULL, "db/data//v" },
	{ "in place of a host path", BIND("/srv/db"), NEW, NULL, "db/data//v" },
	{ "in place of a written VOLUME", WITH(SERVICE("db", "")), NEW, write_data, "db/data//v" },
	{ "not at a path without data", WITH(SERVICE("db", "")), NEW, NULL, NULL },
	{ "not in place of a socket", BIND("/run/a.sock"), NEW, NULL, NULL },
	{ "not in place of a deleted volume", OLD, NEW, remove_volume, NULL },
	{ "not in place of a lost volume", OLD, NEW, replace_machine, nullptr },
	{ "unless that has a standby", OLD, NEW, leave_standby, "db/data//v" },
	{ "not in place of a lost host path", BIND("/srv/db"), NEW, replace_machine, nullptr },
	{ "again after a rollback", OLD, NEW, record_data, "db/data//v" },
	{ "not an imported host path", BIND("/srv/db"), NEW, record_data, NULL },
	{ "not at another path", OLD, WITH(USER("db", AT("old", "/v") "," AT("data", "/v2"))), NULL,
	  NULL },
	{ "not above a volume that stays", WITH(USER("db", AT("old", "/v/a"))),
	  WITH(USER("db", AT("old", "/v/a") "," AT("data", "/v"))), NULL, NULL },
	{ "not for an added service", OLD,
	  WITH(USER("db", AT("old", "/v")) "," USER("web", AT("data", "/v"))), NULL, NULL },
	{ "not if a renamed service keeps the data", OLD,
	  WITH(USER("pg", AT("old", "/v")) "," USER("web", AT("data", "/v"))), NULL, NULL },
};

#define NONE WITH(SERVICE("db", ""))
#define MOUNTING(keys) WITH(USER("db", "{'target':'/v'," keys "}"))

static const struct edit_case losses[] = {
	{ "a volume is taken away", OLD, NONE, nullptr, "db//v" },
	{ "or given to another service", OLD,
	  WITH(SERVICE("db", "") "," USER("web", AT("old", "/v"))), nullptr, "db//v" },
	{ "or replaced by a host path", OLD, BIND("/srv/db"), nullptr, "db//v" },
	{ "two volumes are exchanged",
	  WITH(USER("db", AT("old", "/v")) "," USER("web", AT("data", "/w"))),
	  WITH(USER("db", AT("data", "/v")) "," USER("web", AT("old", "/w"))), nullptr,
	  "db//vweb//w" },
	{ "not at another path", OLD, WITH(USER("db", AT("old", "/v2"))), nullptr, nullptr },
	{ "unless the image has a VOLUME at the old one", WITH(USER("db", AT("old", "/v/a"))), OLD,
	  declare_volume, "db//v/a" },
	{ "or another volume is there", WITH(USER("db", AT("old", "/v") "," AT("data", "/w"))),
	  WITH(USER("db", AT("data", "/v") "," AT("old", "/w"))), nullptr, "db//vdb//w" },
	{ "not a lost volume", OLD, NONE, replace_machine, nullptr },
	{ "not a deleted volume", OLD, NONE, remove_volume, nullptr },
	{ "not with its service", OLD, WITH(SERVICE("web", "")), nullptr, nullptr },
	{ "a renamed volume is reported once", OLD, NEW, nullptr, nullptr },
	{ "a host path has another source", BIND("/home/ann/db"), BIND("/home/bob/db"), nullptr,
	  "db//v" },
	{ "or becomes a tmpfs", BIND("/srv/db"), MOUNTING("'tmpfs':'1M'"), nullptr, "db//v" },
	{ "or is taken away", BIND("/srv/db"), NONE, nullptr, "db//v" },
	{ "or has another source and path", BIND("/srv/db"),
	  WITH(USER("db", "{'bind':'/opt/db','target':'/v/'}")), nullptr, "db//v" },
	{ "not if a wider mount has it", BIND("/srv/db/v"),
	  WITH(USER("db", "{'bind':'/srv/db','target':'/w'}")), nullptr, nullptr },
	{ "not if it becomes a volume", BIND("/srv/db"), NEW, record_data, nullptr },
	{ "not a lost host path", BIND("/srv/db"), BIND("/opt/db"), replace_machine, nullptr },
	{ "not another spelling", BIND("/srv/db"), BIND("/srv/db/"), nullptr, nullptr },
	{ "not a device", BIND("/dev/ttyUSB0"), BIND("/dev/ttyUSB1"), nullptr, nullptr },
	{ "not the same source", BIND("/srv/db"), BIND("/srv/db"), nullptr, nullptr },
	{ "not a socket", BIND("/run/a.sock"), BIND("/run/b.sock"), nullptr, nullptr },
	{ "not a read-only path", MOUNTING("'bind':'/srv/a','readonly':true"), BIND("/srv/b"),
	  nullptr, nullptr },
};

static void check(const struct edit_case *row, enum warning_kind kind)
{
	struct world world = { .n_machines = 0 };
	_cleanup_(plan_freep) struct plan *plan = NULL;
	_cleanup_(strbuf_clear) struct strbuf objects = STRBUF_INIT;

	make_world(&world, "m1");
	commit(&world, row->before,
	       strstr(row->before, "web") ? "db.0@m1=ready web.0@m1=ready" : "db.0@m1=ready");
	if (row->edit)
		row->edit(&world);
	plan = plan_request(&world, row->after);
	warnings_check(plan);
	for (size_t j = 0; j < plan->n_warning_details; j++)
		if (warning_is(&plan->warning_details[j], kind))
			strbuf_puts(&objects, plan->warning_details[j].object);
	is(objects.text, row->objects, row->name);
	end_world(&world);
}

#define BOUND(more) WITH(SERVICE("db", ",'mounts':[{'bind':'/srv/db','target':'/v'}]" more))

static void lose_path(struct world *world)
{
	replace_machine(world);
	world->policy = from_text(&policy_schema, "{'namespace':'shop','host_paths':['/srv/db']}");
}

static const struct row lost_paths[] = {
	{ ROW("a changed service waits for the host path of a removed machine", "m1", BOUND(""),
	      "db.0@m1=ready", BOUND(",'user':'1'"),
	      "refused: cannot replace slot 0 of service db: its host path /srv/db is on machine "
	      "m1, which is not a member => to start it without that data, create the path on a "
	      "member, and name that member in its `placement`\n"),
	  .edit = lose_path },
	{ ROW("  and starts after that step", "m1", BOUND(""), "db.0@m1=ready", BOUND(ON("m2")),
	      "start db.0 m2\n"
	      "warning: service db mounts the host path /srv/db, which is not copied to machine "
	      "m2\n"
	      "warning: machine m1 is not a member: instance shop.db.0.old of slot 0 of service db "
	      "is left on that machine and will get no traffic\n"
	      "needs m2"),
	  .edit = lose_path },
};

int main(void)
{
	try_rows(lost_paths, ARRAY_SIZE(lost_paths));
	for (size_t i = 0; i < ARRAY_SIZE(cases); i++)
		check(&cases[i], WARNING_PATH_EMPTIED);
	for (size_t i = 0; i < ARRAY_SIZE(losses); i++)
		check(&losses[i], WARNING_MOUNT_LOST);
	return tap_done();
}
