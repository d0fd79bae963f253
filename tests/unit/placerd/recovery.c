/* Tests what the loss of machines stops, which copies and commands a recovery uses, and which
 * protection is reported as not working. */
#include "tests/lib/losses.h"

#define FAILOVER "; failover m1"

/* loss_case_begin() describes the inputs, and loss_text() the result. m1 is lost unless `lost` is
 * set. */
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
	{ LOSS("a damaged standby is reported although a backup works", THREE, DB(""),
	       "db.0@m1=ready", "broken:data:m2:7 backup:data:-:6",
	       "complete; db 0 1; data backup m2 !1" FAILOVER),
	  .problems = "failover-refused shop/data" },
	{ LOSS("one working standby is enough", THREE, DB(""), "db.0@m1=ready",
	       "broken:data:m2:8 standby:data:m3:7",
	       "complete; db 0 1; data standby m3 !1" FAILOVER) },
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
	_cleanup_(loss_case_clear) struct loss_case c = { .request = NULL };
	_cleanup_(risk_loss_freep) struct risk_loss *loss = codec_new(&risk_loss_schema);
	_cleanup_free_ char *text = NULL, *problems = NULL;

	loss_case_begin(&c, row->world, row->manifest, row->running, row->copies);
	c.request->machines = strv_split(row->lost ?: "m1", " ");
	loss_plan(loss_case_input(&c), c.request->machines, loss);
	text = loss_text(loss);
	is(text, row->expected, row->name);
	problems = problems_text(&c.input);
	is(problems, row->problems ?: "", "and its problems");
}

static void test_two_namespaces(void)
{
	_cleanup_(loss_case_clear) struct loss_case c = { .request = NULL };
	_cleanup_free_ char *blog = xstrdup(DB(MEMORY("3G"))), *problems = NULL;

	loss_case_begin(&c, "m1 mem=8G; m2; m3 mem=1G", blog, "db.0@m1=ready",
			"standby:data:m2:7 standby:data:m2:7");
	memcpy(strstr(blog, "shop"), "blog", strlen("blog"));
	memcpy(c.listings[1].copies[1].ns, "blog", strlen("blog"));
	commit_other(&c.world, blog, "db.0@m1=ready");
	problems = problems_text(loss_case_input(&c));
	is(problems, "failover-refused blog/data",
	   "a standby is reported if another namespace takes the memory of its machine");
}

static void test_used_space(void)
{
	const struct member member = { .id = (char *)"m1" };
	const struct volume_listed listed = { .free_bytes = -1, .pool_bytes = 150 * MIB };
	const struct machine_view machine = { .member = &member, .copies = &listed };
	_cleanup_(scenario_clear) struct scenario scenario = {
		.machines = xmemdup(&machine, sizeof(machine)), .n_machines = 1
	};

	scenario_use_space(&scenario, "m1", &(struct restore_placement_space){ MIB, 100 * MIB, 0 });
	is_int(scenario.machines->copies->pool_bytes, 50 * MIB,
	       "the next namespace gets only the rest of a pool");
	is_int(scenario.machines->copies->free_bytes, -1, "an unknown size stays unknown");
}

/* m1 has 1000 MiB, of which `used` are in use. `room` is the free space that its agentd reports for
 * volumes, and `other` that of m2. `saved` is the size of the backup, or 0 if there is none. */
static const struct sizes_row {
	const char *name;
	int64_t used, room, other, saved;
	bool protection, empty, expected;
} sizes_rows[] = {
	{ "no size matters if everything fits twice", 100, 900, 900, .expected = false },
	{ "they do if a machine has less room", 100, 900, 100, .expected = true },
	{ "not if that room is unknown", 100, 900, -1, .expected = false },
	{ "nor for a machine without copies", 100, 900, 100, .empty = true, .expected = false },
	{ "nor if its own room is unknown", 100, -1, 100, .expected = false },
	{ "nor for the check of standbys", 100, 900, 100, .protection = true, .expected = false },
	{ "they do if a backup's snapshot may not fit", 600, 400, 900, 1, true, .expected = true },
	{ "not if it fits", 100, 900, 900, 800, true, .expected = false },
	{ "a restore also needs room for the backups", 100, 900, 900, 800, .expected = true },
	{ "which small ones find", 100, 900, 900, 100, .expected = false },
	{ "the probe says nothing about another disk", 100, 800, 900, 1, true, .expected = true },
};

static void try_sizes(const struct sizes_row *row)
{
	_cleanup_(loss_case_clear) struct loss_case c = { .request = NULL };
	_cleanup_free_ char *copies = xasprintf("%s %s", row->empty ? "" : "live:data:m1:1",
						row->saved ? "backup:data:-:6" : "");

	loss_case_begin(&c, "m1; m2", DB(""), "db.0@m1=ready", copies);
	c.world.probes[0]->disk = 1000 * MIB;
	c.world.probes[0]->disk_free = (uint64_t)((1000 - row->used) * MIB);
	c.listings[0].free_bytes = row->room * MIB;
	c.listings[1].free_bytes = row->other * MIB;
	c.request->protection = row->protection;
	if (row->saved)
		c.request->offsite->saved->copies->bytes = row->saved * MIB;
	is_int(protection_needs_sizes(loss_case_input(&c), c.world.views), row->expected,
	       row->name);
}

int main(void)
{
	long blocks = 0;

	blocks_begin();
	blocks = blocks_live;
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		try_loss(&rows[i]);
	for (size_t i = 0; i < ARRAY_SIZE(sizes_rows); i++)
		try_sizes(&sizes_rows[i]);
	test_two_namespaces();
	test_used_space();
	is_int(blocks_live, blocks, "no memory is leaked");
	return tap_done();
}
