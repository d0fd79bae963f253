/* Tests the deploys that placerd plans for `failover`, and its reports of the data that is lost.
 */
#include "tests/lib/losses.h"

#define NO_IMAGE(name) " image=id-" name ":1@"
#define DB_LOST THREE, DB(""), "db.0@m1=ready"
#define WEB_LOST THREE, WEB(""), "web.0@m1=ready"
#define BIND(path, more) ",'mounts':[{'bind':'" path "','target':'/s'" more "}]"
#define ROUTED(host) \
	",'ports':{'http':{'port':80}},'routes':[{'http':{'port':'http','hosts':['" host "']}}]"
#define WEB_API(web, api) SHOP(SERVICE("api", api) "," SERVICE("web", web), "")
#define NEEDS(name) ",'depends_on':['" name "']"
#define STANDBY "standby:data:m2:7"
#define BACKUP "backup:data:-:6"
#define RESTORE "; init CLUSTER; offsite restore --from RECOVERY-FILE"

/* loss_case_begin() describes the four texts after the name, and edit() the fifth. */
struct failover_row {
	const char *name, *world, *manifest, *running, *copies, *edits, *expected;
};

/* A fill is `VOLUME=COPY@FROM>TO`, and `*` marks one that is downloaded first. */
static const struct failover_row deploy_rows[] = {
	{ "a replica is deployed on the planned revision", WEB_LOST, "", "", "shop 3 without m1" },
	{ "only a request for deploys gets them", WEB_LOST, "", "prediction", "" },
	{ "a namespace that has lost nothing gets none", THREE, WEB(""), "web.0@m2=ready", "", "",
	  "" },
	{ "nor one in which nothing can return", THREE, WEB(ON("m1")), "web.0@m1=ready", "", "",
	  "" },
	{ "nor one that has only lost an unused volume", THREE, WEB(""), "web.0@m2", "", "idle",
	  "" },
	{ "nor one without its manifest", DB_LOST, STANDBY, "no-manifest", "" },
	{ "a replica returns beside a pinned one", THREE, WEB_API("", ON("m1")),
	  "api.0@m1=ready web.0@m1=ready", "", "", "shop 3 without m1" },
	{ "a second replica returns", THREE, WEB(",'replicas':2"), "web.0@m2=ready web.1@m1=ready",
	  "", "", "shop 3 without m1" },
	{ "a stopped replica elsewhere is no reason to deploy", THREE, WEB_API("", ON("m1")),
	  "api.0@m1=ready web.0@m2", "", "", "" },
	{ "each namespace gets its own deploy", WEB_LOST, "", "blog",
	  "shop 3 without m1; blog 3 without m1" },
	{ "a volume gets its standby", DB_LOST, STANDBY, "",
	  "shop 3 without m1 data=standby@m2>m2" },
	{ "the newest of two", DB_LOST, STANDBY " standby:data:m3:8", "",
	  "shop 3 without m1 data=standby@m3>m3" },
	{ "not a damaged one", DB_LOST, STANDBY " broken:data:m3:8", "",
	  "shop 3 without m1 data=standby@m2>m2" },
	{ "nor one with discarded writes", DB_LOST, STANDBY " standby:data:m3:8", "gap=7:10",
	  "shop 3 without m1 data=standby@m2>m2" },
	{ "unless there is no other, and then it is chosen explicitly", DB_LOST,
	  "standby:data:m3:8", "gap=7:10", "shop 3 without m1 data=standby@m3>m3 chosen" },
	{ "never one of an earlier volume with that name", DB_LOST, STANDBY " " BACKUP, "gap=0:10",
	  "" },
	{ "a newer snapshot is better", DB_LOST, STANDBY " snapshot:data:m3:8", "",
	  "shop 3 without m1 data=before@m3>m3" },
	{ "an old copy has the epoch of its last write", DB_LOST, "old:data:m3:2", "",
	  "shop 3 without m1 data=old-copy@m3>m3 epoch=1" },
	{ "a copy of unknown size still needs room", "m1; m2; m3 disk=10M", DB(""), "db.0@m1=ready",
	  "old:data:m3:2", "unmeasured", "shop 3 without m1 data=old-copy@m3>m2 epoch=1" },
	{ "a copy that leased would refuse is not planned", DB_LOST, STANDBY, "no-helper", "" },
	{ "an older copy never replaces one that lacks no write", DB_LOST,
	  STANDBY " live:data:m3:2", "", "" },
	{ "a backup is downloaded under its id", DB_LOST, BACKUP, "backup-id",
	  "shop 3 without m1 data=*offsite-b1@m2>m2 epoch=6" },
	{ "an earlier version has recorded no id", DB_LOST, BACKUP, "",
	  "shop 3 without m1 data=*offsite-backup@m2>m2 epoch=6" },
	{ "a volume without a copy never starts empty", DB_LOST, "", "", "" },
	{ "unless it has backup: false", THREE, DB_LOGS("'backup':false"), "db.0@m1=ready", STANDBY,
	  "", "shop 3 without m1 data=standby@m2>m2 logs=*offsite-empty@m2>m2" },
	{ "which still gets its copy if there is one", THREE, DB_LOGS("'backup':false"),
	  "db.0@m1=ready", STANDBY " standby:logs:m2:7", "",
	  "shop 3 without m1 data=standby@m2>m2 logs=standby@m2>m2" },
	{ "a volume on a machine that runs is not touched", THREE, TWO_DBS(""),
	  "a.0@m1=ready b.0@m3=ready", STANDBY " standby:logs:m2:7", "",
	  "shop 3 without m1 data=standby@m2>m2" },
	{ "nor an unused one", DB_LOST, STANDBY " standby:idle:m2:7", "idle",
	  "shop 3 without m1 data=standby@m2>m2" },
	{ "a volume returns although its service has no replica", THREE,
	  SHOP(SERVICE("db", MOUNTS("idle") ",'replicas':0"), "'idle':{}"), "", "standby:idle:m2:7",
	  "idle", "shop 3 without m1 idle=standby@m2>m2" },
	{ "older copies are tried if the newest do not fit", "m1; m2 disk=50M; m3 disk=50M",
	  DB_LOGS(""), "db.0@m1=ready",
	  "standby:data:m2:7 standby:data:m3:6 standby:logs:m3:7 backup:logs:-:5", "",
	  "shop 3 without m1 data=standby@m3>m3 logs=standby@m3>m3" },
	{ "a placement that admits no machine is adapted", THREE, DB(ON("m1")), "db.0@m1=ready",
	  STANDBY, "", "shop 3 without m1 adapted data=standby@m2>m2" },
	{ "a service that is left out keeps its volume where it is", THREE, TWO_DBS(""),
	  "a.0@m1=ready b.0@m1=ready", STANDBY " standby:logs:m2:7", "skip=shop/a",
	  "shop 3 without m1 skips=a logs=standby@m2>m2" },
	{ "that of another namespace is not left out", DB_LOST, STANDBY, "skip=blog/db",
	  "shop 3 without m1 data=standby@m2>m2" },
	{ "a lost image comes from the backup", "m1; m2" NO_IMAGE("db") "; m3" NO_IMAGE("db"),
	  DB(""), "db.0@m1=ready", STANDBY " " BACKUP, "",
	  "shop 3 without m1 data=standby@m2>m2 images=db" },
	{ "not if another machine has it", "m1; m2" NO_IMAGE("db") "; m3", DB(""), "db.0@m1=ready",
	  STANDBY " " BACKUP, "", "shop 3 without m1 data=standby@m2>m2" },
	{ "unless the deploy may not copy it", "m1; m2" NO_IMAGE("db") "; m3",
	  DB(",'pull':'never'"), "db.0@m1=ready", STANDBY " " BACKUP, "",
	  "shop 3 without m1 data=standby@m2>m2 images=db" },
};

/* The result is that of loss_text(). */
static const struct failover_row summary_rows[] = {
	{ "a lost store is replaced although nothing is deployed", THREE, WEB(""), "web.0@m2=ready",
	  "", "stores=m1", "complete; failover m1" },
	{ "the store may be elsewhere", THREE, WEB(""), "web.0@m2=ready", "", "stores=m2",
	  "complete" },
	{ "one of two stores is no quorum", THREE, WEB(""), "web.0@m2=ready", "", "stores=m1,m2",
	  "complete; failover m1" },
	{ "a removal moves the store first", THREE, WEB(""), "web.0@m2=ready", "",
	  "stores=m1 removed", "complete" },
	{ "a removed machine is not removed again", THREE, WEB(""), "web.0@m1=ready", "",
	  "lost=m1,m2 removed", "complete; web 0 1; failover m1 m2" },
	{ "two of three witnesses are a majority", THREE "; m4", WEB(""), "web.0@m1=ready", "",
	  "lost=m1,m2 stores=m3", "complete; web 0 1; failover m1 m2" },
	{ "one of two is not", THREE, WEB(""), "web.0@m1=ready", "", "lost=m1,m2 stores=m3",
	  "complete; web 0 1; machine rm --force m1; machine rm --force m2; failover m1 m2" },
	{ "no machine is removed for nothing", THREE, WEB(""), "web.0@m3=ready", "",
	  "lost=m1,m2 stores=m3", "complete" },
	{ "one drained machine is activated if none is active",
	  "m1; m2 life=draining; m3 life=draining", WEB(""), "web.0@m1=ready", "", "",
	  "complete; web 0 1; machine activate m2; failover m1" },
	{ "after the recovery of the store", "m1; m2 life=draining", WEB(""), "web.0@m1=ready", "",
	  "", "complete; web 0 1; recover; machine activate m2; failover m1" },
	{ "a service that stops is named with its dependents", THREE, WEB_API(NEEDS("api"), ""),
	  "api.0@m1=ready web.0@m2=ready", "", "",
	  "complete; api 0 1; web 1 1 needs api; failover m1" },
	{ "not if a replica is left", THREE, WEB_API(NEEDS("api"), ",'replicas':2"),
	  "api.0@m1=ready api.1@m3=ready web.0@m2=ready", "", "",
	  "complete; api 1 2; failover m1" },
	{ "nor if it has finished", THREE, WEB_API(NEEDS("api"), ""),
	  "api.0@m1=ready web.0@m2=ready", "", "finished", "complete; api 0 1; failover m1" },
	{ "nor if it was down on another machine", THREE, WEB_API(NEEDS("api"), ""),
	  "api.0@m3=unready web.0@m2=ready", "", "", "complete" },
	{ "a dependent without replicas is not named", THREE,
	  WEB_API(NEEDS("api") ",'replicas':0", ""), "api.0@m1=ready", "", "",
	  "complete; api 0 1; failover m1" },
	{ "the overview omits what keeps running and recovers", THREE, WEB_API("", ",'replicas':2"),
	  "api.0@m1=ready api.1@m2=ready web.0@m1=ready", "", "overview",
	  "complete; web 0 1; failover m1" },
	{ "not a dependent", THREE, WEB_API(NEEDS("api"), ""), "api.0@m1=ready web.0@m2=ready", "",
	  "overview", "complete; api 0 1; web 1 1 needs api; failover m1" },
	{ "nor a service that stays short", THREE, WEB(",'replicas':2"),
	  "web.0@m1=ready web.1@m2=ready", "", "overview skip=shop/web", "partial; web 1 1" },
	{ "the last replica of a global service is missed", THREE,
	  WEB(",'replicas':'global'" ON("m1")), "web.0@m1=ready", "", "", "partial; web 0 0" },
	{ "a host path makes the recovery partial", THREE, WEB(BIND("/srv", "")), "web.0@m1=ready",
	  "", "", "partial; web 0 0" },
	{ "a snapshot is named as one", DB_LOST, "snapshot:data:m2:7", "",
	  "complete; db 0 1; data snapshot m2; failover m1" },
	{ "a shared volume has no copy", THREE,
	  SHOP(SERVICE("db", MOUNTS("data")), "'data':{'mode':'shared'}"), "db.0@m1=ready", STANDBY,
	  "", "partial; db 0 1; data none; failover m1" },
	{ "an unused volume does not make it partial", WEB_LOST, "", "idle",
	  "complete; web 0 1; failover m1" },
	{ "without the manifest, every volume counts", DB_LOST, STANDBY, "no-manifest",
	  "partial; db 0 0; data none" },
	{ "two namespaces share the disk", "m1; m2 disk=200M; m3 disk=10M", DB(""), "db.0@m1=ready",
	  BACKUP, "blog", "partial; db 0 1; db 0 0; data backup m2; data none !1; failover m1" },
	{ "also with a standby that is copied", "m1; m2 disk=200M; m3 disk=10M", DB(""),
	  "db.0@m1=ready", STANDBY " " BACKUP, "blog",
	  "partial; db 0 1; db 0 0; data standby m2; data none !1; failover m1" },
	{ "a standby that becomes the volume takes no room", "m1; m2 disk=100M; m3 disk=10M",
	  DB(""), "db.0@m1=ready", STANDBY " " BACKUP, "blog small-blog",
	  "complete; db 0 1; db 0 1; data standby m2; data backup m2; failover m1" },
	{ "they share the memory", "m1 mem=8G; m2; m3 mem=1G", WEB(MEMORY("3G")), "web.0@m1=ready",
	  "", "blog", "partial; web 0 1; web 0 0; failover m1" },
	{ "a restored cluster pulls an image from its registry", "m1", DB_WEB("", ""),
	  "db.0@m1=ready web.0@m1=ready", BACKUP, "registry",
	  "complete; db 0 1; web 0 1; data backup" RESTORE },
	{ "a record of an earlier version lists no images", "m1", DB_WEB("", ""),
	  "db.0@m1=ready web.0@m1=ready", BACKUP,
	  "hash=", "complete; db 0 1; web 0 1; data backup" RESTORE },
	{ "a volume that the backup lacks is not restored", "m1", DB_LOGS(""), "db.0@m1=ready",
	  BACKUP, "", "partial; db 0 1; data backup; logs none" RESTORE },
	{ "nor one that is newer than its backup", "m1", DB(""), "db.0@m1=ready", BACKUP,
	  "gap=0:10", "partial; db 0 1; data none !1" RESTORE },
};

#define DB_STAYS "db: volume data is on machine m1, which is lost; "
#define UNUSED(copy, second) "the " copy " of 1970-01-01T00:00:0" second "Z is not used: "
#define NO_ROOM(machine)                                    \
	"cannot restore volume shop/data: machine " machine \
	" needs 169 MiB of disk space for it, but has 10 MiB"
#define FORBIDDEN                                                                               \
	"host paths are allowed only in namespace system, or by the namespace's policy, which " \
	"does not list /srv"
#define READS_SRV                                                               \
	",'mounts':[{'volume':'data','target':'/v'},{'bind':'/srv','target':'/" \
	"s','readonly':true}]"

/* The result has the routes and reasons of the services, the times and refused copies of the
 * volumes, the unused volumes, the notes, and what has no copy. */
static const struct failover_row text_rows[] = {
	{ "a whole recovery has no remarks", WEB_LOST, "", "", "" },
	{ "the routes of a service are named", THREE,
	  WEB_API(ROUTED("web.test"), ROUTED("api.test")), "api.0@m2=ready web.0@m1=ready", "", "",
	  "web serves web.test/" },
	{ "a pinned service has the planner's reason", THREE, WEB(ON("m1")), "web.0@m1=ready", "",
	  "",
	  "web: no machine is eligible (m1: it is lost; m2: its name is m2, but "
	  "the service requires m1; m3: its name is m3, but the service requires m1)" },
	{ "one that is left out has the client's", WEB_LOST, "", "skip=shop/web",
	  "web: it has failed" },
	{ "a missing manifest is the reason", WEB_LOST, "", "no-manifest",
	  "web: its manifest is not in the store" },
	{ "the time of the copy is shown", DB_LOST, STANDBY " " BACKUP, "", "data of second 7" },
	{ "a newer copy that is not used is named", DB_LOST, STANDBY " broken:data:m3:8", "",
	  "data of second 7; " UNUSED("standby", "8") "it is damaged" },
	{ "so is the backup of an earlier volume", DB_LOST, BACKUP, "gap=0:10",
	  DB_STAYS UNUSED("off-site backup", "6") "it is from before the volume was created, "
						  "imported or adopted, and may be other data" },
	{ "and a copy that lacks no write", DB_LOST, STANDBY " live:data:m3:2", "",
	  DB_STAYS "the unrecorded copy is not used: only an adoption can take it; to use the "
		   "unrecorded copy, run `ployzctl machine rm --force m1`, `ployzctl volume adopt "
		   "shop/data --on m3` and then `ployzctl rollback shop --to 3`; " UNUSED(
			   "standby", "7") "volume data has a copy that lacks no write" },
	{ "a volume that prevents another is named", THREE, DB_LOGS(""), "db.0@m1=ready", STANDBY,
	  "",
	  DB_STAYS UNUSED("standby", "7") "its services also need volume logs, which has no copy; "
					  "to start that one empty, first run `ployzctl machine rm "
					  "--force m1` and `ployzctl volume rm shop/logs`" },
	{ "so is a service that is left out", DB_LOST, STANDBY, "skip=shop/db",
	  "db: it has failed; " UNUSED("standby", "7") "service db is left out" },
	{ "each copy has its own reason", "m1; m2 disk=10M; m3 disk=10M", DB(""), "db.0@m1=ready",
	  "old:data:m3:2 " BACKUP, "",
	  DB_STAYS UNUSED("off-site backup", "6") NO_ROOM(
		  "m2") "; the data from before a move or restore is not used: " NO_ROOM("m3") },
	{ "a refusal of the deploy is the reason for the copy", THREE,
	  SHOP(SERVICE("db", READS_SRV), "'data':{}"), "db.0@m1=ready", STANDBY, "",
	  DB_STAYS UNUSED("standby", "7") FORBIDDEN },
	{ "or for a service without a volume", THREE, WEB(BIND("/srv", ",'readonly':true")),
	  "web.0@m1=ready", "", "", "web: " FORBIDDEN },
	{ "discarded writes are announced", DB_LOST, "standby:data:m3:8", "gap=7:10",
	  "data of second 8; shop: the standby of volume data has writes that a restore or "
	  "failover has discarded, and they return with it; data is discarded" },
	{ "also those of a restore", DB_LOST, "standby:data:m3:8", "restore=7:10",
	  "data of second 8; shop: the standby of volume data has writes that a restore or "
	  "failover has discarded, and they return with it; data is discarded" },
	{ "which a second restore does not hide", DB_LOST, "standby:data:m3:8",
	  "restore=7:10 restore=11:13",
	  "data of second 8; shop: the standby of volume data has writes that a restore or "
	  "failover has discarded, and they return with it; data is discarded" },
	{ "but may undo", DB_LOST, "standby:data:m3:8", "restore=7:10 restore=9:13",
	  "data of second 8" },
	{ "a refreshed standby has none", DB_LOST, "standby:data:m3:11",
	  "restore=7:10 restore=12:14", "data of second 11" },
	{ "so are copies of different instants", THREE, DB_LOGS(""), "db.0@m1=ready",
	  STANDBY " standby:logs:m2:8", "",
	  "data of second 7; logs of second 8; shop: the copies of volumes data and logs are of "
	  "different instants, so their data may not match" },
	{ "not those of one instant", THREE, DB_LOGS(""), "db.0@m1=ready",
	  STANDBY " standby:logs:m2:7", "", "data of second 7; logs of second 7" },
	{ "a change of the manifest is announced", THREE, DB(ON("m1")), "db.0@m1=ready", STANDBY,
	  "", "data of second 7; shop: service db is placed on machine m2, with its volume" },
	{ "so is a removed volume that starts empty", DB_LOST, "", "volume-rm",
	  "shop: volume data was removed, and starts empty" },
	{ "an unused volume is named with its newest copy", WEB_LOST, "standby:idle:m2:7", "idle",
	  "unused idle standby" },
	{ "not with the backup of an earlier one", DB_LOST, "backup:idle:-:6 standby:data:m2:12",
	  "idle gap=0:10", "data of second 12; unused idle none" },
	{ "one that no commit has mounted is unused", WEB_LOST, "standby:idle:m2:7", "uncommitted",
	  "unused idle none" },
	{ "so are those of a namespace without services", THREE, SHOP("", ""), "", "",
	  "idle no-manifest", "unused idle none" },
	{ "a writable host path has no copy", THREE, WEB(BIND("/srv", "")), "web.0@m1=ready", "",
	  "",
	  "web: the host path /srv does not move with it; no copy: host path /srv of service "
	  "shop/web" },
	{ "a read-only one is no loss", THREE, WEB(BIND("/srv", ",'readonly':true")),
	  "web.0@m1=ready", "", "policy", "" },
	{ "nor one on a machine that runs", THREE, WEB_API(NEEDS("api") BIND("/srv", ""), ""),
	  "api.0@m1=ready web.0@m2=ready", "", "policy", "" },
	{ "the data in the VOLUME of an image has none", WEB_LOST, "", "image-volume image-data",
	  "no copy: the image's VOLUME /cache of service shop/web" },
	{ "unless the manifest declines it", THREE, WEB(",'backup_exclude':['/cache']"),
	  "web.0@m1=ready", "", "image-volume image-data",
	  "the image's VOLUME /cache of service shop/web has no copy, as "
	  "`backup_exclude` "
	  "permits" },
	{ "an empty one is no loss", WEB_LOST, "", "image-volume", "" },
	{ "without the instance, it may have data", THREE, WEB(""), "web.0@m1", "", "image-volume",
	  "no copy: the image's VOLUME /cache of service shop/web" },
	{ "without the image, that is not known", "m1" NO_IMAGE("web") "; m2" NO_IMAGE("web"),
	  WEB(""), "web.0@m1", "", "registry",
	  "shop: if the image of service web has a VOLUME without a mount, that data has no copy; "
	  "pulled: shop/web" },
	{ "an image on one machine needs its registry", "m1; m2" NO_IMAGE("web"), WEB(""),
	  "web.0@m1=ready", "", "registry", "pulled: shop/web" },
	{ "not one with a spare", WEB_LOST, "", "registry", "" },
	{ "nor one that the backup has", "m1; m2" NO_IMAGE("db"), DB(""), "db.0@m1=ready", BACKUP,
	  "registry", "data of second 6" },
	{ "a cluster without backups loses its records", "m1", WEB(""), "web.0@m1=ready", "", "",
	  "web: no off-site backup has its namespace; no copy: the manifests, secrets and "
	  "certificates" },
	{ "a backup lacks later changes of the manifest", "m1", DB(""), "db.0@m1=ready", BACKUP,
	  "hash=other",
	  "data of second 6; no copy: the changes of the manifest of shop since its last backup" },
};

/* --- the changes of a case */

static void add_idle(struct head *head, bool committed)
{
	if (committed)
		record_volume(head, "idle", "m1", VOLUME_EXCLUSIVE);
	else
		*array_add(head->uncommitted, head->n_uncommitted) =
			(struct head_volume){ .name = xstrdup("idle"),
					      .machine = xstrdup("m1"),
					      .uncommitted = xstrdup("failed") };
}

/* Adds a namespace like `shop`, with its backup and without its other copies. */
static void add_blog(struct loss_case *c, const struct failover_row *row)
{
	_cleanup_free_ char *manifest = xstrdup(row->manifest);
	struct offsite_state *offsite = c->request->offsite;
	_cleanup_(offsite_state_freep) struct offsite_state *copy =
		codec_copy(&offsite_state_schema, offsite);

	memcpy(strstr(manifest, "shop"), "blog", strlen("blog"));
	commit_other(&c->world, manifest, row->running);
	if (!copy)
		return;
	memcpy(copy->saved->ns, "blog", strlen("blog"));
	*array_add(offsite->saved, offsite->n_saved) = copy->saved[--copy->n_saved];
}

static void edit_machines(struct loss_case *c, const char *key)
{
	for (size_t i = 0; i < c->world.n_machines; i++) {
		struct probe *probe = c->world.probes[i];

		if (streq(key, "no-helper"))
			c->listings[i].problem = xstrdup("ployz-volume does not run");
		for (size_t j = 0; streq(key, "unmeasured") && j < c->listings[i].n_copies; j++)
			c->listings[i].copies[j].bytes = -1;
		if (streq(key, "image-volume"))
			strv_push(&probe->images->volumes, xstrdup("/cache"));
	}
}

static void edit(struct loss_case *c, const struct failover_row *row, const char *key,
		 const char *value)
{
	struct risk_request *request = c->request;
	struct head *head = c->world.other_heads[0];
	struct instance *first = c->world.probes[0]->instances;
	char *rest = NULL;

	if (streq(key, "lost") || streq(key, "stores")) {
		char ***list = streq(key, "lost") ? &request->machines : &request->stores;

		strv_free(*list);
		*list = strv_split(value, ",");
	} else if (streq(key, "gap")) { /* AFTER:BEFORE, in every volume */
		const int64_t after = strtol(value, &rest, 10);

		for (size_t i = 0; i < head->n_volumes; i++)
			ancestry_add_gap(&head->volumes[i], after, strtol(rest + 1, NULL, 10));
	} else if (streq(key, "restore")) { /* likewise */
		const int64_t after = strtol(value, &rest, 10);

		ancestry_set_rewound(head->volumes, after, strtol(rest + 1, nullptr, 10));
	} else if (streq(key, "hash")) { /* of the manifest in the backup */
		free(request->offsite->saved->hash);
		request->offsite->saved->hash = xstrdup(value);
	} else if (streq(key, "skip")) {
		pairs_add(&request->skipped, value, "it has failed");
	} else if (streq(key, "idle") || streq(key, "uncommitted")) {
		add_idle(head, streq(key, "idle"));
	} else if (streq(key, "volume-rm")) {
		codec_clear(&head_volume_schema, &head->volumes[--head->n_volumes]);
	} else if (streq(key, "blog")) {
		add_blog(c, row);
	} else if (streq(key, "small-blog")) {
		request->offsite->saved[1].copies->bytes = MIB;
	} else if (streq(key, "backup-id")) {
		request->offsite->saved->copies->backup = xstrdup("b1");
	} else if (streq(key, "registry")) {
		head->services[head->n_services - 1].reference = xstrdup("web@sha256:1");
	} else if (streq(key, "no-manifest")) {
		c->world.others[0].manifest = NULL;
	} else if (streq(key, "finished")) {
		first->finished = true;
	} else if (streq(key, "image-data")) {
		pairs_add(&first->image_data, "/cache", "volume");
	} else if (streq(key, "policy")) {
		c->world.policy =
			from_text(&policy_schema, "{'namespace':'shop','host_paths':['/srv']}");
		map_put(&c->policies, "shop", c->world.policy);
	} else {
		edit_machines(c, key);
	}
}

/* --- the results; the caller owns each */

static void fill_text(const struct fill *fill, struct strbuf *text)
{
	strbuf_printf(text, " %s=%s%s@%s>%s", fill->volume, fill->temporary ? "*" : "",
		      fill->snapshot, fill->from, fill->machine);
	if (fill->chosen && !fill->temporary)
		strbuf_puts(text, " chosen");
	if (fill->epoch)
		strbuf_printf(text, " epoch=%lld", (long long)fill->epoch);
}

static char *deploys_text(const struct risk_loss *loss)
{
	_cleanup_(strv_freep) char **lines = NULL;

	for (size_t i = 0; i < loss->n_deploys; i++) {
		const struct risk_deploy *deploy = &loss->deploys[i];
		_cleanup_free_ char *machines = strv_join(deploy->terms.machines, ",");
		struct strbuf text = STRBUF_INIT;

		strbuf_printf(&text, "%s %lld without %s%s", deploy->ns,
			      (long long)deploy->revision, machines,
			      deploy->manifest ? " adapted" : "");
		for (size_t j = 0; j < deploy->terms.skipped.count; j++)
			strbuf_printf(&text, " skips=%s", deploy->terms.skipped.items[j].key);
		for (size_t j = 0; j < deploy->n_fills; j++)
			fill_text(&deploy->fills[j], &text);
		for (char **service = deploy->images; service && *service; service++)
			strbuf_printf(&text, " images=%s", *service);
		strv_push(&lines, strbuf_steal(&text));
	}
	return strv_join(lines, "; ");
}

static void push_all(char ***lines, const char *prefix, char *const *texts)
{
	for (; texts && *texts; texts++)
		strv_push(lines, xasprintf("%s%s", prefix, *texts));
}

static char *remarks_text(const struct risk_loss *loss)
{
	_cleanup_(strv_freep) char **lines = NULL;

	for (size_t i = 0; i < loss->n_services; i++) {
		const struct risk_service *service = &loss->services[i];
		_cleanup_free_ char *serves = xasprintf("%s serves ", service->service);

		push_all(&lines, serves, service->routes);
		if (service->reason)
			strv_push(&lines, xasprintf("%s: %s", service->service, service->reason));
	}
	for (size_t i = 0; i < loss->n_volumes; i++) {
		uint64_t usec = 0;

		if (time_parse(loss->volumes[i].taken ?: "", &usec) == 0)
			strv_push(&lines, xasprintf("%s of second %d", loss->volumes[i].volume,
						    (int)(usec / 1000000)));
		push_all(&lines, "", loss->volumes[i].refused);
	}
	for (size_t i = 0; i < loss->n_unused; i++)
		strv_push(&lines, xasprintf("unused %s %s", loss->unused[i].volume,
					    risk_copy_names[loss->unused[i].copy]));
	push_all(&lines, "", loss->notes);
	for (size_t i = 0; i < loss->n_volumes; i++)
		if (loss->volumes[i].discarded)
			strv_push(&lines, xasprintf("%s is discarded", loss->volumes[i].volume));
	push_all(&lines, "no copy: ", loss->uncopied);
	push_all(&lines, "pulled: ", loss->pulled);
	if (loss->pulled && loss->complete)
		strv_push(&lines, xstrdup("complete"));
	return strv_join(lines, "; ");
}

static void try_failover(const struct failover_row *row,
			 char *(*describe)(const struct risk_loss *))
{
	_cleanup_(loss_case_clear) struct loss_case c = { .request = NULL };
	_cleanup_(risk_loss_freep) struct risk_loss *loss = codec_new(&risk_loss_schema);
	_cleanup_(strv_freep) char **edits = strv_split(row->edits, " "), **lost = NULL;
	_cleanup_free_ char *text = NULL;

	loss_case_begin(&c, row->world, row->manifest, row->running, row->copies);
	c.request->machines = strv_split("m1", " ");
	c.request->deploys = !strv_contains(edits, "prediction");
	c.request->removed = strv_contains(edits, "removed");
	for (char **word = edits; word && *word; word++) {
		_cleanup_(strv_freep) char **parts = strv_split(*word, "=");

		edit(&c, row, parts[0], parts[1]);
	}
	lost = strv_copy(c.request->machines);
	if (strv_contains(edits, "overview"))
		strv_free(steal(c.request->machines));
	loss_plan(loss_case_input(&c), lost, loss);
	text = describe(loss);
	is(text, row->expected, row->name);
	map_clear(&c.policies, NULL);
}

int main(void)
{
	long blocks = 0;

	blocks_begin();
	blocks = blocks_live;
	for (size_t i = 0; i < ARRAY_SIZE(deploy_rows); i++)
		try_failover(&deploy_rows[i], deploys_text);
	for (size_t i = 0; i < ARRAY_SIZE(summary_rows); i++)
		try_failover(&summary_rows[i], loss_text);
	for (size_t i = 0; i < ARRAY_SIZE(text_rows); i++)
		try_failover(&text_rows[i], remarks_text);
	is_int(blocks_live, blocks, "no memory is leaked");
	return tap_done();
}
