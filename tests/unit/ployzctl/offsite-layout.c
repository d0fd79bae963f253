/* Tests how a restore fits a namespace to the machines of another cluster. */
#include "ployzctl/data/offsite/restore.h"
#include "tests/lib/parsed.h"

#define MACHINES 2
#define VOLUME_BYTES (1ll << 30)

#define ACTIVE(name, more) "'life_cycle':'active','name':'" name "'" more
#define ONE ACTIVE("one", "")
#define TWO ACTIVE("two", "")
#define FREE(gb) "'free_bytes':" #gb "000000000"
#define ROOMY FREE(50)
#define WEB(more) "'services':{'web':{'image':'w'," more "}}"
#define PLACED(placement) "'placement':{" placement "}"
#define MOUNT(volume) "{'volume':'" volume "','target':'/" volume "'}"
#define DB(volume, more)                   \
	"'volumes':{'data':{" volume "}}," \
	"'services':{'db':{'image':'d','mounts':[" MOUNT("data") "]" more "}}"
#define PAIR(first, second)                                                               \
	"'volumes':{'data':{},'files':{}},'services':{'db':{'image':'d','mounts':[" first \
	"]},'web':{'image':'w','mounts':[" second "]}}"

/* The backup has the machines `east` (id o1) and `west` (o2, with every volume), and a removed one.
 * This cluster has m1 and m2. */
static const struct row {
	const char *name, *manifest;
	const char *members[MACHINES], *answers[MACHINES]; /* a NULL answer: it gives none */
	const char *expected;	/* the placements, the machine of each volume, and the notes */
	const char *old, *new_; /* --map */
	enum arrival arrival;
} rows[] = {
	/* clang-format off */
	{ .name = "a manifest without placements stays", WEB("'replicas':5"),
	  { ONE, TWO }, { ROOMY, ROOMY }, "web {}" },
	{ .name = "the old machines are spread over the new ones", WEB(PLACED("'machines':['east','o2']")),
	  { ONE, TWO }, { ROOMY, ROOMY },
	  "web {'machines':['one','two']}; service web is placed on machine one instead of east; "
	  "service web is placed on machine two instead of west" },
	{ .name = "a namesake takes the place", WEB(PLACED("'machines':['o1']")),
	  { ONE, ACTIVE("east", "") }, { ROOMY, ROOMY }, "web {'machines':['east']}" },
	{ .name = "--map decides", WEB(PLACED("'machines':['east']")),
	  { ACTIVE("east", ""), TWO }, { ROOMY, ROOMY },
	  "web {'machines':['two']}; service web is placed on machine two instead of east", "east", "two" },
	{ .name = "a machine that is away keeps its place beside another", WEB(PLACED("'machines':['east','west']")),
	  { ACTIVE("east", ""), ACTIVE("west", "") }, { ROOMY, NULL }, "web {'machines':['east','west']}" },
	{ .name = "alone, it is replaced", WEB(PLACED("'machines':['west']")),
	  { ONE, ACTIVE("west", "") }, { ROOMY, NULL },
	  "web {'machines':['one']}; service web is placed on machine one instead of west" },
	{ .name = "a machine that was removed", WEB(PLACED("'machines':['gone']")),
	  { ONE, TWO }, { ROOMY, ROOMY }, "web {}; service web no longer names machine gone" },
	{ .name = "a zone that exists stays", WEB(PLACED("'zones':['a']")),
	  { ONE, ACTIVE("two", ",'zone':'a'") }, { ROOMY, ROOMY }, "web {'zones':['a']}" },
	{ .name = "also beside a label that no machine has", WEB(PLACED("'zones':['a'],'labels':{'gpu':'yes'}")),
	  { ONE, ACTIVE("two", ",'zone':'a'") }, { ROOMY, ROOMY },
	  "web {'zones':['a']}; service web loses the labels of its placement: no active machine that answers has them" },
	{ .name = "a label stays beside a region that no machine has", WEB(PLACED("'regions':['eu'],'labels':{'gpu':'yes'}")),
	  { ONE, ACTIVE("two", ",'labels':{'gpu':'yes'}") }, { ROOMY, ROOMY },
	  "web {'labels':{'gpu':'yes'}}; service web loses the regions of its placement: no active machine that answers has them" },
	{ .name = "replicas that need a machine each", WEB("'replicas':3,'host_network':true"),
	  { ONE, TWO }, { ROOMY, ROOMY },
	  "web {}; service web gets 2 of its 3 replicas: each needs the ports of a machine" },

	{ .name = "an image that no deploy copies goes to every machine", WEB("'pull':'never'"),
	  { ONE, TWO }, { ROOMY, ROOMY }, "web {}; its image on m1 m2" },
	{ .name = "that answers", WEB("'pull':'never'"),
	  { ONE, TWO }, { NULL, ROOMY }, "web {}; its image on m2" },
	{ .name = "and that the placement admits", WEB("'pull':'never'," PLACED("'zones':['a']")),
	  { ONE, ACTIVE("two", ",'zone':'a'") }, { ROOMY, ROOMY }, "web {'zones':['a']}; its image on m2" },
	{ .name = "or only to that of its volume", DB("", ",'pull':'never'"),
	  { ONE, TWO }, { ROOMY, ROOMY }, "db {}; its image on m2; data m2" },

	{ .name = "a volume goes to the successor of its machine", DB("", ""),
	  { ONE, TWO }, { ROOMY, FREE(2) }, "db {}; data m2" },
	{ .name = "unless that lacks the room", DB("", ""),
	  { ONE, TWO }, { ROOMY, FREE(1) }, "db {}; data m1" },
	{ .name = "or cannot receive volumes", DB("", ""),
	  { ONE, TWO }, { ROOMY, ROOMY ",'problem':'tar is missing'" }, "db {}; data m1" },
	{ .name = "or is drained", DB("", ""),
	  { ONE, "'life_cycle':'draining','name':'west'" }, { ROOMY, ROOMY }, "db {}; data m1" },
	{ .name = "or its service may not run there", DB("", "," PLACED("'zones':['a']")),
	  { ACTIVE("one", ",'zone':'a'"), TWO }, { ROOMY, ROOMY }, "db {'zones':['a']}; data m1" },
	{ .name = "free space that is unknown suffices", DB("", ""),
	  { ONE, TWO }, { FREE(1), "" }, "db {}; data m2" },
	{ .name = "volumes share the room", PAIR(MOUNT("data"), MOUNT("files")),
	  { ONE, TWO }, { ROOMY, FREE(2) }, "db {}; web {}; data m2; files m1" },
	{ .name = "those of one service stay together", PAIR(MOUNT("data") "," MOUNT("files"), ""),
	  { ONE, TWO }, { ROOMY, FREE(2) }, "db {}; web {}; data m1; files m1" },
	{ .name = "btrfs stays with a pool", DB("'driver':'btrfs'", ""),
	  { ONE, TWO }, { ROOMY, ROOMY ",'pool_bytes':50000000000" }, "db {}; data m2 in the pool" },
	{ .name = "which is all the room that it needs", DB("'driver':'btrfs'", ""),
	  { ONE, TWO }, { FREE(1) ",'pool_bytes':2000000000", ROOMY }, "db {}; data m1 in the pool" },
	{ .name = "but not without one", DB("'driver':'btrfs','quota':'2G'", ""),
	  { ONE, TWO }, { ROOMY, ROOMY },
	  "db {}; data m2; volume data becomes a plain directory without a quota: machine two has no btrfs pool" },
	{ .name = "a volume that is replaced stays, and its service with it", DB("", "," PLACED("'machines':['west']")),
	  { ONE, TWO }, { ROOMY, ROOMY },
	  "db {'machines':['one']}; data m1; service db is placed on machine two instead of west; "
	  "service db is placed on machine one, with its volume", .arrival = ARRIVAL_SNAPSHOT },

	{ .name = "that needs room for one copy", DB("", ""), { ONE, TWO }, { FREE(2), ROOMY },
	  "db {}; data m1; the download itself becomes volume data: machine one has no room for another copy", .arrival = ARRIVAL_SNAPSHOT },
	{ .name = "no machine has the room", DB("", ""), { ONE, TWO }, { FREE(1), FREE(1) },
	  "cannot restore volume shop/data: machine m2 needs 1.1 GiB of disk space for it, but has 953 MiB" },
	{ .name = "none can receive it", DB("", ""), { ONE, TWO }, { "'problem':'tar is missing'", NULL },
	  "cannot restore volume shop/data: on machine m1, tar is missing" },
	{ .name = "none answers", DB("", ""), { ONE, TWO }, { NULL, NULL },
	  "cannot restore: no active machine answers" },
	{ .name = "--map from an unknown machine", DB("", ""), { ONE, TWO }, { ROOMY, ROOMY },
	  "cannot map machine gone: the backup has no such machine", "gone", "one" },
	{ .name = "--map to one that is away", DB("", ""), { ONE, TWO }, { ROOMY, NULL },
	  "cannot map machine east: two is not an active machine that answers", "east", "two" },
	/* clang-format on */
};

#define RECORD(id, member) \
	"{'subject':'ployz.v1.intent.member." id "','value':{'id':'" id "'," member "}}"
#define RECORDS                                               \
	RECORD("o1", ACTIVE("east", ""))                      \
	"," RECORD("o2", ACTIVE("west", "")) "," RECORD("o3", \
							"'life_cycle':'removed','name':'gone'")

static char *describe(const struct layout *layout, const struct restoration *restoration)
{
	_cleanup_(strv_freep) char **parts = NULL;
	char *text = NULL;

	for (size_t i = 0; i < restoration->manifest->n_services; i++) {
		const struct service *service = &restoration->manifest->services[i];
		_cleanup_free_ char *placement =
			codec_print(&placement_schema, &service->placement);
		_cleanup_(strv_freep) char **hosts = layout_hosts(layout, restoration, service);
		_cleanup_free_ char *list = strv_join(hosts, " ");

		strv_push(&parts, xasprintf("%s %s", service->name, placement));
		if (service->pull == PULL_NEVER)
			strv_push(&parts, xasprintf("its image on %s", list));
	}
	for (size_t i = 0; i < restoration->n_volumes; i++)
		strv_push(&parts, xasprintf("%s %s%s", restoration->volumes[i].name,
					    restoration->volumes[i].machine,
					    restoration->volumes[i].pooled ? " in the pool" : ""));
	for (char **note = restoration->notes; note && *note; note++)
		strv_push(&parts, xstrdup(*note));
	text = strv_join(parts, "; ");
	for (char *at = text; (at = strchr(at, '"'));)
		*at = '\'';
	return text;
}

static char *outcome(const struct row *row, const struct inventory *inventory)
{
	_cleanup_(catalogue_freep) struct catalogue *catalogue =
		parsed(&catalogue_schema, "{'format':1,'id':'b','records':[" RECORDS "]}");
	_cleanup_(head_freep) struct head *then = parsed(
		&head_schema, "{'namespace':'shop','volumes':[{'name':'data','machine':'o2'},"
			      "{'name':'files','machine':'o2'}]}");
	_cleanup_(head_freep) struct head *now = parsed(
		&head_schema, "{'namespace':'shop','volumes':[{'name':'data','machine':'m1'}]}");
	_cleanup_(layout_clear) struct layout layout = { .inventory = inventory };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const struct part parts[] = { { .name = "data", .bytes = VOLUME_BYTES },
				      { .name = "files", .bytes = VOLUME_BYTES } };
	struct restored_volume volumes[] = {
		{ .name = "data", .part = &parts[0], .arrival = row->arrival },
		{ .name = "files", .part = &parts[1], .arrival = row->arrival }
	};
	const struct saved_namespace saved = { .head = then };
	struct restoration restoration = {
		.saved = &saved,
		.ns = "shop",
		.head = row->arrival == ARRIVAL_SNAPSHOT ? now : NULL,
		.manifest = parsed(&manifest_schema, "{'namespace':'shop',%s}", row->manifest),
		.volumes = volumes
	};
	char *text = NULL;

	restoration.n_volumes = restoration.manifest->n_volumes;
	if (row->old)
		pairs_add(&layout.chosen, row->old, row->new_);
	if (layout_begin(&layout, catalogue, &failure) < 0 ||
	    layout_place(&layout, &restoration, NULL, NULL, &failure) < 0)
		text = steal(failure.message);
	else
		text = describe(&layout, &restoration);
	strv_free(restoration.notes);
	manifest_free(restoration.manifest);
	return text;
}

static void check(const struct row *row)
{
	struct member *members[MACHINES];
	struct inventory_machine machines[MACHINES];
	const struct snapshot snapshot = { .members = members, .n_members = MACHINES };
	const struct inventory inventory = { .snapshot = &snapshot,
					     .machines = machines,
					     .n_machines = MACHINES };
	_cleanup_free_ char *got = NULL;

	for (size_t i = 0; i < MACHINES; i++) {
		members[i] = parsed(&member_schema, "{'id':'m%zu',%s}", i + 1, row->members[i]);
		machines[i] = (struct inventory_machine){ .id = members[i]->id };
		if (row->answers[i])
			machines[i].listed = parsed(&volume_listed_schema, "{%s}", row->answers[i]);
	}
	got = outcome(row, &inventory);
	is(got, row->expected, row->name);
	for (size_t i = 0; i < MACHINES; i++) {
		member_free(members[i]);
		volume_listed_free(machines[i].listed);
	}
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		check(&rows[i]);
	return tap_done();
}
