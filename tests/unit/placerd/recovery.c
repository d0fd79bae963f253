/* Tests what the loss of machines stops, which copies and commands a recovery uses, and which
 * protection is reported as not working. */
#include "tests/lib/move-rows.h"

#include "placerd/recovery/recovery.h"

#define THREE "m1; m2; m3"
#define DB(more) SHOP(SERVICE("db", MOUNTS("data") more), "'data':{}")
#define BOTH ",'mounts':[{'volume':'data','target':'/v'},{'volume':'logs','target':'/l'}]"
#define DB_LOGS(logs) SHOP(SERVICE("db", BOTH), "'data':{},'logs':{" logs "}")
#define TWO_DBS(more)                                                                 \
	SHOP(SERVICE("a", MOUNTS("data") more) "," SERVICE("b", MOUNTS("logs") more), \
	     "'data':{},'logs':{}")
#define FAILOVER "; failover m1"
#define MIB (1LL << 20)
#define MACHINES_MAX 8

/* `copies` has words `KIND:VOLUME:MACHINE:EPOCH`; a backup has no machine. Each copy has 100 MiB.
 * m1 is lost unless `lost` is set, and every machine has a store. In `expected`, a service has its
 * replicas after the loss and after the commands, and `!` counts the refused copies of a volume. */
struct loss_row {
	const char *name, *world, *manifest, *running, *copies, *expected;
	const char *lost, *problems;
};

#define LOSS(name_, world_, manifest_, running_, copies_, expected_)                        \
	.name = (name_), .world = (world_), .manifest = (manifest_), .running = (running_), \
	.copies = (copies_), .expected = (expected_)

static const struct loss_row rows[] = {
	{ LOSS("an unused machine", THREE, WEB(""), "web.0@m2=ready", "", "complete") },
	{ LOSS("one of two replicas", THREE, WEB(",'replicas':2"), "web.0@m1=ready web.1@m2=ready",
	       "", "complete; web 1 2" FAILOVER) },
	{ LOSS("the only ready one", THREE, WEB(",'replicas':2"), "web.0@m1=ready web.1@m2=unready",
	       "", "complete; web 0 1" FAILOVER) },
	{ LOSS("a global service", "m1; m2; m3", WEB(",'replicas':'global'"),
	       "web.0@m1=ready web.1@m2=ready web.2@m3=ready", "", "complete; web 2 2") },
	{ LOSS("what must not run twice", THREE, WEB(",'update':'stop-first'"), "web.0@m1=ready",
	       "", "complete; web 0 1" FAILOVER) },
	{ LOSS("a pinned service stays down", THREE, WEB(ON("m1")), "web.0@m1=ready", "",
	       "partial; web 0 0") },
	{ LOSS("so does one whose image is lost", "m1; m2 image=id-web:1@; m3 image=id-web:1@",
	       WEB(""), "web.0@m1=ready", "", "partial; web 0 0") },
	{ LOSS("one of two stores", "m1; m2", WEB(""), "web.0@m1=ready", "",
	       "complete; web 0 1" FAILOVER) },
	{ LOSS("two of three machines", THREE, WEB(""), "web.0@m1=ready", "",
	       "complete; web 0 1; recover; machine rm --force m1; machine rm --force m2; failover "
	       "m1 m2"),
	  .lost = "m1 m2" },
	{ LOSS("two of five", THREE "; m4; m5", WEB(""), "web.0@m1=ready", "",
	       "complete; web 0 1; failover m1 m2"),
	  .lost = "m1 m2" },
	{ LOSS("a volume without a copy, and what depends on it", THREE,
	       DB_WEB("", ",'depends_on':['db']"), "db.0@m1=ready web.0@m2=ready", "",
	       "partial; db 0 0; web 1 1 needs db; data none") },
	{ LOSS("a newer standby", THREE, DB(""), "db.0@m1=ready",
	       "standby:data:m2:7 backup:data:-:6", "complete; db 0 1; data standby m2" FAILOVER) },
	{ LOSS("a newer backup", THREE, DB(""), "db.0@m1=ready",
	       "standby:data:m3:5 backup:data:-:6", "complete; db 0 1; data backup m2" FAILOVER) },
	{ LOSS("a standby that is lost too", THREE "; m4; m5", DB(""), "db.0@m1=ready",
	       "standby:data:m2:7", "partial; db 0 0; data none"),
	  .lost = "m1 m2" },
	{ LOSS("a standby without room for a copy", "m1; m2 disk=70M; m3", DB(""), "db.0@m1=ready",
	       "standby:data:m2:7", "complete; db 0 1; data standby m2" FAILOVER) },
	{ LOSS("a standby without memory moves on", "m1; m2 mem=1G; m3", DB(MEMORY("2G")),
	       "db.0@m1=ready", "standby:data:m2:7 backup:data:-:6",
	       "complete; db 0 1; data standby m3" FAILOVER) },
	{ LOSS("the placement is no reason for older data", THREE, DB(ON("m1")), "db.0@m1=ready",
	       "standby:data:m3:7 backup:data:-:6", "complete; db 0 1; data standby m3" FAILOVER),
	  .problems = "failover-refused shop/data" },
	{ LOSS("a standby outside the placement", THREE, DB(ON("m1")), "db.0@m1=ready",
	       "standby:data:m2:7", "complete; db 0 1; data standby m2" FAILOVER),
	  .problems = "failover-refused shop/data" },
	{ LOSS("reservations that do not fit together are adapted", "m1 mem=8G; m2; m3 mem=1G",
	       TWO_DBS(MEMORY("3G")), "a.0@m1=ready b.0@m1=ready",
	       "standby:data:m2:7 standby:logs:m2:7",
	       "complete; a 0 1; b 0 1; data standby m2; logs standby m2" FAILOVER),
	  .problems = "failover-refused shop/logs" },
	{ LOSS("two restores share the disk", "m1; m2 disk=200M; m3 disk=10M", TWO_DBS(""),
	       "a.0@m1=ready b.0@m1=ready", "backup:data:-:6 backup:logs:-:6",
	       "partial; a 0 1; b 0 0; data backup m2; logs none !1" FAILOVER),
	  .problems = "volume-unprotected shop/logs" },
	{ LOSS("an old copy", THREE, DB(""), "db.0@m1=ready", "old:data:m3:2",
	       "complete; db 0 1; data old-copy m3" FAILOVER) },
	{ LOSS("an old copy travels to a disk with room", "m1; m2; m3 disk=10M", DB(""),
	       "db.0@m1=ready", "old:data:m3:2", "complete; db 0 1; data old-copy m2" FAILOVER) },
	{ LOSS("an old copy without room", "m1; m2 disk=10M; m3 disk=10M", DB(""), "db.0@m1=ready",
	       "old:data:m3:2", "partial; db 0 0; data none !1") },
	{ LOSS("an old copy on a drained machine", "m1; m2; m3 life=draining", DB(""),
	       "db.0@m1=ready", "old:data:m3:2", "complete; db 0 1; data old-copy m2" FAILOVER) },
	{ LOSS("two volumes fail over together", THREE, DB_LOGS(""), "db.0@m1=ready",
	       "standby:data:m2:7 standby:logs:m2:7",
	       "complete; db 0 1; data standby m2; logs standby m2" FAILOVER) },
	{ LOSS("each gets its newest data", THREE, DB_LOGS(""), "db.0@m1=ready",
	       "standby:data:m3:7 backup:data:-:6 backup:logs:-:6",
	       "complete; db 0 1; data standby m3; logs backup m3" FAILOVER) },
	{ LOSS("an unsaved volume starts empty", THREE, DB_LOGS("'backup':false"), "db.0@m1=ready",
	       "backup:data:-:6", "partial; db 0 1; data backup m2; logs none m2" FAILOVER) },
	{ LOSS("a database returns with what depends on it", THREE,
	       SHOP(SERVICE("a", MOUNTS("data") ",'depends_on':['b']") "," SERVICE("b",
										   MOUNTS("logs")),
		    "'data':{},'logs':{}"),
	       "a.0@m1=ready b.0@m1=ready", "standby:data:m2:7 standby:logs:m2:7",
	       "complete; a 0 1 needs b; b 0 1; data standby m2; logs standby m2" FAILOVER) },
	{ LOSS("one newer standby rewinds no other volume", THREE, DB_LOGS(""), "db.0@m1=ready",
	       "standby:data:m2:9 standby:data:m3:8 standby:logs:m3:8 backup:data:-:4 "
	       "backup:logs:-:4",
	       "complete; db 0 1; data standby m2; logs standby m2" FAILOVER) },
	{ LOSS("a standby on a drained machine", "m1; m2 life=draining; m3", DB(""),
	       "db.0@m1=ready", "standby:data:m2:7",
	       "complete; db 0 1; data standby m3" FAILOVER) },
	{ LOSS("a database that needs a lost cache", THREE,
	       SHOP(SERVICE("cache", "") "," SERVICE("db",
						     MOUNTS("data") ",'depends_on':['cache']"),
		    "'data':{}"),
	       "cache.0@m1=ready db.0@m1=ready", "standby:data:m2:7",
	       "complete; cache 0 1; db 0 1 needs cache; data standby m2" FAILOVER) },
	{ LOSS("a service returns with all its volumes or with none", THREE, DB_LOGS(""),
	       "db.0@m1=ready", "standby:data:m2:7", "partial; db 0 0; data none !1; logs none"),
	  .problems = "failover-refused shop/data" },
	{ LOSS("all machines, and an image that the backup lacks", "m1", DB_WEB("", ""),
	       "db.0@m1=ready web.0@m1=ready", "backup:data:-:6",
	       "partial; db 0 1; web 0 0; data backup; init CLUSTER; offsite restore --from "
	       "RECOVERY-FILE") },
	{ LOSS("all machines", THREE, DB(""), "db.0@m1=ready", "standby:data:m2:7 backup:data:-:6",
	       "complete; db 0 1; data backup; init CLUSTER; offsite restore --from RECOVERY-FILE"),
	  .lost = "m1 m2 m3" },
	{ LOSS("all machines without a backup", "m1", WEB(""), "web.0@m1=ready", "",
	       "partial; web 0 0") },
	{ LOSS("no room for the next backup", "m1 disk=99M; m2 disk=99M; m3", DB(""),
	       "db.0@m1=ready", "live:data:m1:1 backup:data:-:6",
	       "complete; db 0 1; data backup m3" FAILOVER) },
	{ LOSS("nor on another machine", "m1 disk=99M; m2 disk=99M; m3 disk=99M", DB(""),
	       "db.0@m1=ready", "live:data:m1:1 backup:data:-:6", "partial; db 0 0; data none !1"),
	  .problems = "volume-unprotected shop/data; backup-lacks-room shop/data" },
};

static void add_backup(struct risk_request *request, const char *volume, int64_t epoch)
{
	struct offsite_saved *saved = NULL;

	if (!request->offsite)
		request->offsite = from_text(
			&offsite_state_schema,
			"{'run':'r','saved':[{'namespace':'shop','images':['id-db:1']}]}");
	saved = request->offsite->saved;
	saved->at_s = saved->epoch = epoch;
	strv_push(&saved->volumes, xstrdup(volume));
	*array_add(saved->copies, saved->n_copies) = (struct offsite_volume){
		.name = xstrdup(volume), .at_s = epoch, .epoch = epoch, .bytes = 100 * MIB
	};
}

static void add_copy(struct volume_listed *listed, const char *kind, const char *volume,
		     int64_t epoch)
{
	struct volume_copy *copy = array_add(listed->copies, listed->n_copies);

	*copy = (struct volume_copy){ .ns = xstrdup("shop"),
				      .volume = xstrdup(volume),
				      .generation = 2,
				      .state = COPY_LIVE,
				      .engine_name = xstrdup("copy"),
				      .driver = VOLUME_DIR,
				      .bytes = 100 * MIB };
	if (streq(kind, "old")) {
		copy->state = COPY_REPLACED;
		copy->generation = 1;
	} else if (streq(kind, "standby")) {
		copy->state = COPY_KEPT;
		copy->generation = epoch;
		copy->capture = codec_new(&capture_schema);
		*copy->capture = (struct capture){ .kind = CAPTURE_STANDBY,
						   .name = xstrdup(STANDBY_NAME),
						   .taken = offsite_time(epoch),
						   .epoch = epoch,
						   .source = 2 };
	}
}

static void prepare(const struct loss_row *row, struct world *world, struct volume_listed *listings,
		    struct risk_request *request)
{
	_cleanup_(strv_freep) char **words = strv_split(row->copies, " ");
	struct head *head = NULL;

	make_world(world, row->world);
	commit_other(world, row->manifest, row->running);
	head = world->other_heads[0];
	for (size_t i = 0; i < head->n_volumes; i++)
		head->volumes[i].unsaved =
			!manifest_volume(world->other_manifests[0], head->volumes[i].name)->backup;
	for (size_t i = 0; i < world->n_machines; i++) {
		listings[i] =
			(struct volume_listed){ .verifies = true,
						.promotes = true,
						.marks = true,
						.pool_bytes = -1,
						.free_bytes = (int64_t)world->probes[i]->disk_free
								      ?: 1024 * MIB };
		world->views[i].copies = &listings[i];
		world->probes[i]->features = strv_copy(features_supported);
		for (size_t j = 0; j < head->n_services; j++)
			see_image(world->probes[i], head->services[j].digest,
				  head->services[j].digest);
		strv_push(&request->stores, xstrdup(world->members[i]->id));
	}
	for (char **word = words; word && *word; word++) {
		_cleanup_(strv_freep) char **parts = strv_split(*word, ":");
		const int64_t epoch = strtol(parts[3], NULL, 10);

		if (streq(parts[0], "backup"))
			add_backup(request, parts[1], epoch);
		else
			add_copy(&listings[machine_index(world, parts[2])], parts[0], parts[1],
				 epoch);
	}
	if (request->offsite)
		request->offsite->saved->hash = xstrdup(head->hash);
	request->machines = strv_split(row->lost ?: "m1", " ");
}

static char *loss_text(const struct risk_loss *loss)
{
	struct strbuf text = STRBUF_INIT;

	strbuf_puts(&text, loss->complete ? "complete" : "partial");
	for (size_t i = 0; i < loss->n_services; i++) {
		const struct risk_service *service = &loss->services[i];

		strbuf_printf(&text, "; %s %lld %lld", service->service, (long long)service->left,
			      (long long)service->recovered);
		if (service->needs)
			strbuf_printf(&text, " needs %s", service->needs);
	}
	for (size_t i = 0; i < loss->n_volumes; i++) {
		const struct risk_volume *volume = &loss->volumes[i];

		strbuf_printf(&text, "; %s %s", volume->volume, risk_copy_names[volume->copy]);
		if (volume->to)
			strbuf_printf(&text, " %s", volume->to);
		if (volume->refused)
			strbuf_printf(&text, " !%zu", strv_count(volume->refused));
	}
	for (char **command = loss->commands; command && *command; command++)
		strbuf_printf(&text, "; %s", *command + strlen("ployzctl "));
	return strbuf_steal(&text);
}

static char *problems_text(const struct recovery_input *input)
{
	_cleanup_(problem_list_clear) struct problem_list list = { NULL, 0 };
	_cleanup_(strv_freep) char **names = NULL;

	protection_check_machine(input, "m1", &list);
	protection_check_room(input, &list);
	for (size_t i = 0; i < list.n_problems; i++)
		strv_push(&names,
			  xasprintf("%s %s", list.problems[i].kind, list.problems[i].object));
	return strv_join(names, "; ");
}

static void try_loss(const struct loss_row *row)
{
	struct world world = { .n_machines = 0 };
	struct volume_listed listings[MACHINES_MAX] = { 0 };
	const struct map policies = MAP_INIT;
	_cleanup_(risk_request_freep) struct risk_request *request =
		codec_new(&risk_request_schema);
	_cleanup_(risk_loss_freep) struct risk_loss *loss = codec_new(&risk_loss_schema);
	_cleanup_free_ char *text = NULL, *problems = NULL;
	struct recovery_input input = { .policies = &policies, .request = request };

	prepare(row, &world, listings, request);
	input.cluster = input_of(&world, NULL);
	loss_plan(&input, request->machines, loss);
	text = loss_text(loss);
	is(text, row->expected, row->name);
	problems = problems_text(&input);
	is(problems, row->problems ?: "", "and its problems");
	for (size_t i = 0; i < world.n_machines; i++)
		codec_clear(&volume_listed_schema, &listings[i]);
	end_world(&world);
}

static void test_used_space(void)
{
	const struct member member = { .id = (char *)"m1" };
	const struct volume_listed listed = { .free_bytes = -1, .pool_bytes = 150 * MIB };
	const struct machine_view machine = { .member = &member, .copies = &listed };
	_cleanup_(scenario_clear) struct scenario scenario = {
		.machines = xmemdup(&machine, sizeof(machine)), .n_machines = 1
	};

	scenario_use_space(&scenario, "m1", &(struct restore_placement_space){ MIB, 100 * MIB });
	is_int(scenario.machines->copies->pool_bytes, 50 * MIB,
	       "the next namespace gets only the rest of a pool");
	is_int(scenario.machines->copies->free_bytes, -1, "an unknown size stays unknown");
}

int main(void)
{
	long blocks = 0;

	blocks_begin();
	blocks = blocks_live;
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		try_loss(&rows[i]);
	test_used_space();
	is_int(blocks_live, blocks, "no memory is leaked");
	return tap_done();
}
