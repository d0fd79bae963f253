/* Tests how the restore of volumes is fitted to the machines, with the real planner. */
#include "lib/model/rules/restore-placement.h"

#include "lib/model/namespace/assumption.h"
#include "tests/lib/world.h"
#include "tests/tap.h"

#define MACHINES 3
#define VOLUME_BYTES (1ll << 30)

#define WORLD(m2, m3) "m1 unreachable; m2" m2 "; m3" m3
#define MOUNT(volume) "{'volume':'" volume "','target':'/" volume "'}"
#define SHOP(services, volumes) \
	"{'namespace':'shop','services':{" services "},'volumes':{" volumes "}}"
#define SERVICE(name, mounts, more) "'" name "':{'image':'web:1','mounts':[" mounts "]" more "}"
#define DB(more) SHOP(SERVICE("db", MOUNT("data"), more), "'data':{}")
#define WITH(volume, keys)                                       \
	SHOP(SERVICE("db", MOUNT("data") "," MOUNT(volume), ""), \
	     "'data':{},'" volume "':{" keys "}")
#define RESERVES ",'resources':{'memory':'2G','cpus':2}"
#define PUBLISH ",'ports':{'p':{'port':80}},'publish':[{'port':'p','host_port':8080}]"
#define LIVE(volume) "{'namespace':'shop','volume':'" volume "','generation':2,'state':'live'}"
#define KEPT(volume, kind, name)                                                     \
	"{'namespace':'shop','volume':'" volume                                      \
	"','generation':9,'state':'kept','capture':{'kind':'" kind "','name':'" name \
	"','epoch':8}}"
#define NO_MEMORY                                                                               \
	"; service db no longer reserves 2.0 GiB of memory, and keeps its limit: the machines " \
	"have too little"
#define NO_CPUS \
	"; service db no longer reserves 2 CPUs, and keeps its limit: the machines have too few"

/* The backup has the volumes `data` and `files`. m2 has more free space than m3. */
static const struct row {
	const char *name, *world, *manifest;
	const char *expected; /* the fills and the notes, or `!` and a part of the failure */
	const char *running;  /* NULL: db.0 on m1 */
	const char *copies;   /* on m3 */
	const char *assumed;
	int64_t inodes[2]; /* the free ones of m2 and m3; 0: no limit */
	bool whole;	   /* the namespace is restored in a cluster that lacks it */
} rows[] = {
	/* clang-format off */
	{ .name = "a lost volume goes to the most room", WORLD("", ""), DB(""), "data m2 offsite-b" },
	{ .name = "or to its earlier download", WORLD("", ""), DB(""), "data m3 offsite-b present",
	  .copies = KEPT("data", "manual", "offsite-b") },
	{ .name = "or where its files have inodes", WORLD("", ""), DB(""), "data m3 offsite-b", .inodes = { 104, 105 } },
	{ .name = "which may be nowhere", WORLD("", ""), DB(""), "!on machine m2, 104 inodes are free", .inodes = { 104, 104 } },
	{ .name = "its placement follows, within its zone", WORLD("", " zone=a"),
	  DB(",'placement':{'machines':['m1'],'zones':['a']}"),
	  "data m3 offsite-b; service db is placed on machine m3, with its volume" },
	{ .name = "another machine is tried before a concession", WORLD(" mem=1G", ""), DB(RESERVES), "data m3 offsite-b" },
	{ .name = "only the memory is given up", WORLD(" mem=1G", " mem=1G"), DB(RESERVES), "data m2 offsite-b" NO_MEMORY },
	{ .name = "or only the CPUs", WORLD(" cpus=1", " cpus=1"), DB(RESERVES), "data m2 offsite-b" NO_CPUS },
	{ .name = "or both, where the port is free", WORLD(" port=8080:a/b", " mem=1G cpus=1"), DB(RESERVES PUBLISH),
	  "data m3 offsite-b" NO_MEMORY NO_CPUS },
	{ .name = "a port that is taken everywhere", WORLD(" port=8080:a/b", " port=8080:a/b"), DB(RESERVES PUBLISH),
	  "!host port 8080/tcp is taken by a/b" },
	{ .name = "no machine is left", WORLD(" life=draining", " unreachable"), DB(""), "!no active machine answers" },

	{ .name = "the service's other lost volume comes too", WORLD("", ""), WITH("files", ""),
	  "data m2 offsite-b; files m2 offsite-b; the download itself becomes volume files: "
	  "machine m2 has no room for another copy" },
	{ .name = "a healthy one does not", WORLD("", ""), WITH("files", ""), "data m3 offsite-b", "db.0@m3=ready", LIVE("files") },
	{ .name = "nor that of another service", WORLD("", ""),
	  SHOP(SERVICE("db", MOUNT("data"), "") "," SERVICE("web", MOUNT("files"), ""), "'data':{},'files':{}"),
	  "data m2 offsite-b", "db.0@m1=ready web.0@m1=ready" },
	{ .name = "one with `backup: false` starts empty", WORLD("", ""), WITH("files", "'backup':false"),
	  "data m2 offsite-b; files m2 offsite-empty" },
	{ .name = "unless it has a standby", WORLD("", ""), WITH("cache", "'backup':false"),
	  "data m3 offsite-b; cache m3 standby present", .copies = KEPT("cache", "standby", "standby") },
	{ .name = "any other never does", WORLD("", ""), WITH("logs", ""), "!shop/logs: it is lost, and has neither" },

	{ .name = "an image that no machine has", WORLD("", "") "; pin db=gone", DB(""), "!does not have image gone" },
	{ .name = "may come from the backup, for its architecture", WORLD("", " arch=aarch64") "; pin db=gone", DB(""),
	  "data m3 offsite-b", .assumed = "{'images':{'db':'arm64'}}" },
	{ .name = "which may be missing", WORLD("", "") "; pin db=gone", DB(""), "!the backup has image web:1 for arm64",
	  .assumed = "{'images':{'db':'arm64'}}" },
	{ .name = "the memory of earlier namespaces counts", WORLD(" mem=3G", ""), DB(RESERVES), "data m3 offsite-b",
	  .assumed = "{'uses':[{'machine':'m2','memory':'2G'}]}", .whole = true },
	{ .name = "and so do their ports", WORLD("", ""), SHOP(SERVICE("web", "", ",'replicas':2" PUBLISH), ""),
	  "data m2 offsite-b; service web gets 1 of its 2 replicas: each needs the ports of a machine",
	  .assumed = "{'uses':[{'machine':'m2','host_ports':[{'port':8080}]}]}", .whole = true },
	/* clang-format on */
};

struct scene {
	struct world world;
	struct assumptions *assumed;
};

static int make_plan(const struct manifest *manifest, const struct fill *fills, size_t n_fills,
		     void *userdata, struct plan **ret, struct failure *failure)
{
	struct scene *scene = userdata;
	struct plan_input input = input_of(&scene->world, manifest);
	const int r = manifest_recheck(manifest, failure);

	input.fills = fills;
	input.n_fills = n_fills;
	input.assumed = scene->assumed;
	if (r == 0)
		*ret = plan_make(&input);
	return r;
}

static char *outcome(const struct restore_placement_input *input)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(restore_placement_clear) struct restore_placement placement = { 0 };
	_cleanup_(strv_freep) char **parts = NULL;

	if (restore_placement_choose(input, &placement, &failure) < 0)
		return steal(failure.message);
	for (size_t i = 0; i < placement.n_fills; i++) {
		const struct fill *fill = &placement.fills[i].fill;

		strv_push(&parts,
			  xasprintf("%s %s %s%s", fill->volume, fill->machine, fill->snapshot,
				    placement.fills[i].present ? " present" : ""));
	}
	for (char **note = placement.notes; note && *note; note++)
		strv_push(&parts, xstrdup(*note));
	return strv_join(parts, "; ");
}

static void check(const struct row *row)
{
	static const struct restore_data_backup backups[] = {
		{ .volume = "data", VOLUME_BYTES, "offsite-b", .inodes = 100 },
		{ .volume = "files", VOLUME_BYTES, "offsite-b" }
	};
	_cleanup_(manifest_freep) struct manifest *manifest =
		from_text(&manifest_schema, row->manifest);
	_cleanup_free_ char *text =
		xasprintf("{'free_bytes':%lld,'copies':[%s]}", 3 * VOLUME_BYTES, row->copies ?: "");
	_cleanup_(volume_listed_freep) struct volume_listed *small =
		from_text(&volume_listed_schema, text);
	const struct volume_listed large = { .free_bytes = 4 * VOLUME_BYTES,
					     .free_inodes = row->inodes[0],
					     .disk_inodes = row->inodes[0] };
	const struct volume_listed *listed[MACHINES] = { NULL, &large, small };
	struct scene scene = { .assumed = from_text(&assumptions_schema, row->assumed ?: "{}") };
	struct world *world = &scene.world;
	struct copy_holder machines[MACHINES];
	_cleanup_free_ char *got = NULL;

	small->free_inodes = small->disk_inodes = row->inodes[1];
	make_world(world, row->world);
	if (!row->whole)
		commit(world, row->manifest, row->running ?: "db.0@m1=ready");
	for (size_t i = 0; world->head && i < world->head->n_volumes; i++)
		world->head->volumes[i].unsaved =
			!manifest_volume(manifest, world->head->volumes[i].name)->backup;
	for (size_t i = 0; i < MACHINES; i++)
		machines[i] =
			(struct copy_holder){ .member = world->members[i],
					      .listed = world->views[i].probe ? listed[i] : NULL };
	got = outcome(&(struct restore_placement_input){ .head = world->head,
							 .manifest = manifest,
							 .volume = row->whole ? NULL : "data",
							 .backups = backups,
							 .n_backups = row->whole ? 1 : 2,
							 .machines = machines,
							 .n_machines = MACHINES,
							 .plan = make_plan,
							 .userdata = &scene });
	is(*row->expected == '!' && strstr(got, row->expected + 1) ? row->expected : got,
	   row->expected, row->name);
	assumptions_free(scene.assumed);
	end_world(world);
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		check(&rows[i]);
	return tap_done();
}
