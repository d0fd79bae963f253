/* Tests which changes of the mounts count as hiding data. */
#include "tests/lib/move-rows.h"

#define AT(volume, path) "{'volume':'" volume "','target':'" path "'}"
#define USER(name, mounts) SERVICE(name, ",'mounts':[" mounts "]")
#define WITH(services) SHOP(services, "'old':{},'data':{}")
#define OLD WITH(USER("db", AT("old", "/v")))
#define NEW WITH(USER("db", AT("data", "/v")))
#define TMPFS(path) "{'tmpfs':'1M','target':'" path "'}"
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

static struct volume_copy listed_copy;
static struct volume_listed listing;

static void measure_files(struct world *world, int64_t files)
{
	listed_copy = (struct volume_copy){ .ns = "shop",
					    .volume = "old",
					    .generation = world->head->volumes[0].generation,
					    .state = COPY_LIVE,
					    .files = files };
	listing = (struct volume_listed){ .copies = &listed_copy, .n_copies = 1 };
	world->views[0].copies = &listing;
}

static void measure_none(struct world *world)
{
	measure_files(world, 0);
}

static void measure_one(struct world *world)
{
	measure_files(world, 1);
}

static void measure_slowly(struct world *world)
{
	measure_files(world, -1);
}

static void fail_measurement(struct world *world)
{
	measure_files(world, 0);
	listed_copy.error = "no access";
}

static void list_data(struct world *world)
{
	see_image(world->probes[0], "db:1", world->head->services[0].digest);
	listed_copy = (struct volume_copy){ .ns = "shop",
					    .volume = "image-1",
					    .state = COPY_LIVE,
					    .service = "db",
					    .target = "/v/a" };
	listing = (struct volume_listed){ .image_data = &listed_copy, .n_image_data = 1 };
	world->views[0].copies = &listing;
}

static void list_with_image(struct world *world)
{
	list_data(world);
	declare_volume(world);
}

static void list_left_data(struct world *world)
{
	list_with_image(world);
	listed_copy.state = COPY_REPLACED;
}

static void list_nothing(struct world *world)
{
	declare_volume(world);
	world->views[0].copies = nullptr;
}

static void add_image(struct world *world)
{
	struct probe *probe = world->probes[0];

	see_image(probe, world->head->services[0].digest, world->head->services[0].digest);
	see_image(probe, "db:2", "id-db:2");
	for (size_t i = 0; i < probe->n_images; i++)
		if (streq(probe->images[i].digest, "id-db:2"))
			strv_push(&probe->images[i].volumes, xstrdup("/v/a"));
}

static void add_like_image(struct world *world)
{
	add_image(world);
	declare_volume(world);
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
	{ "not inside an empty volume", OLD,
	  WITH(USER("db", AT("old", "/v") "," AT("data", "/v/a"))), measure_none, nullptr },
	{ "not in place of a tmpfs there", WITH(USER("db", AT("old", "/v") "," TMPFS("/v/a"))),
	  WITH(USER("db", AT("old", "/v") "," AT("data", "/v/a"))), nullptr, nullptr },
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
#define BESIDE(mount) WITH(USER("db", AT("old", "/v") "," mount))
#define NEW_IMAGE WITH("'db':{'image':'db:2','mounts':[" AT("old", "/v") "]}")
#define STOPPED WITH(SERVICE("db", ",'replicas':0"))
#define RENAMED WITH("'pg':{'image':'db:1'}")

static const struct edit_case losses[] = {
	{ "a tmpfs covers a part of a volume", OLD, BESIDE(TMPFS("/v/a")), nullptr, "db//v/a" },
	{ "so does a host path", OLD, BESIDE("{'bind':'/srv/a','target':'/v/a'}"), nullptr,
	  "db//v/a" },
	{ "and the VOLUME of a new image", OLD, NEW_IMAGE, add_image, "db//v/a" },
	{ "the same holds in a host path", BIND("/srv/db"),
	  WITH(USER("db", "{'bind':'/srv/db','target':'/v'}," TMPFS("/v/a"))), nullptr, "db//v/a" },
	{ "not a VOLUME that the old image has", OLD, NEW_IMAGE, add_like_image, nullptr },
	{ "not a tmpfs in place of that VOLUME", OLD, BESIDE(TMPFS("/v/a")), declare_volume,
	  nullptr },
	{ "not a tmpfs that was there", BESIDE(TMPFS("/v/a")), BESIDE(TMPFS("/v/a")), nullptr,
	  nullptr },
	{ "not its removal", BESIDE(TMPFS("/v/a")), OLD, nullptr, nullptr },
	{ "not a tmpfs elsewhere", OLD, BESIDE(TMPFS("/va")), nullptr, nullptr },
	{ "not a socket in a volume", OLD, BESIDE("{'bind':'/run/a.sock','target':'/v/a'}"),
	  nullptr, nullptr },
	{ "not in an empty volume", OLD, BESIDE(TMPFS("/v/a")), measure_none, nullptr },

	{ "a stopped service starts without its VOLUME", STOPPED, NONE, list_left_data, "db//v/a" },
	{ "or on a new volume there", STOPPED, WITH(USER("db", AT("data", "/v/a"))), list_left_data,
	  "db//v/a" },
	{ "or a machine does not list its copies", STOPPED, NONE, list_nothing, "db//v/a" },
	{ "or the service is renamed", NONE, RENAMED, list_with_image, "pg//v/a" },
	{ "also while it is stopped", STOPPED, RENAMED, list_left_data, "pg//v/a" },
	{ "not if it has left nothing", STOPPED, NONE, declare_volume, nullptr },
	{ "not if it stays stopped", STOPPED, STOPPED, list_left_data, nullptr },
	{ "not if a tmpfs gives the data up", STOPPED, WITH(USER("db", TMPFS("/v/a"))),
	  list_left_data, nullptr },
	{ "not for data that a running service has given up", NONE, RENAMED, list_left_data,
	  nullptr },
	{ "not for a new service without that VOLUME", NONE, RENAMED, list_data, nullptr },
	{ "not for an added service", NONE, WITH(SERVICE("db", "") ",'pg':{'image':'db:1'}"),
	  list_with_image, nullptr },

	{ "an empty volume may be taken away", OLD, NONE, measure_none, nullptr },
	{ "not one with a file", OLD, NONE, measure_one, "db//v" },
	{ "nor one that is still being measured", OLD, NONE, measure_slowly, "db//v" },
	{ "nor one that cannot be measured", OLD, NONE, fail_measurement, "db//v" },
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
	       streq(row->before, STOPPED)  ? ""
	       : strstr(row->before, "web") ? "db.0@m1=ready web.0@m1=ready"
					    : "db.0@m1=ready");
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

/* `volume standby` asks for a migration with the terms of a failover. */
static void test_standby_site(void)
{
	for (int with_terms = 0; with_terms <= 1; with_terms++) {
		struct world world = { .n_machines = 0 };
		const struct failover_terms terms = { .machines = (char *[]){ "m1", nullptr } };
		_cleanup_(plan_freep) struct plan *plan = nullptr;
		struct plan_input input;

		make_world(&world, "m1; m2");
		commit(&world, NONE, "db.0@m1=ready");
		write_data(&world);
		input = input_of(&world, world.before);
		equip(&world, input.manifest);
		input.relocation = &(struct relocation){ .service = "db", .slot = -1, .to = "m2" };
		input.failover = with_terms ? &terms : nullptr;
		plan = plan_make(&input);
		is_int((long long)plan->n_refusals, !with_terms,
		       with_terms ? "but rules out no machine for a standby"
				  : "a written VOLUME prevents a migration");
		end_world(&world);
	}
}

int main(void)
{
	test_standby_site();
	try_rows(lost_paths, ARRAY_SIZE(lost_paths));
	for (size_t i = 0; i < ARRAY_SIZE(cases); i++)
		check(&cases[i], WARNING_PATH_EMPTIED);
	for (size_t i = 0; i < ARRAY_SIZE(losses); i++)
		check(&losses[i], WARNING_MOUNT_LOST);
	return tap_done();
}
