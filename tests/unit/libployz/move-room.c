/* Tests where a copy of a volume has room, and when a snapshot itself becomes the volume. */
#include "lib/model/rules/move-check.h"
#include "lib/model/rules/move-site.h"
#include "lib/ployz.h"
#include "tests/tap.h"

#define MIB (1LL << 20)
#define MACHINES 3
#define RESERVE_MIB 512

static struct volume_copy copy_of(const char *volume, int64_t generation, int64_t mib)
{
	return (struct volume_copy){ .ns = (char *)"shop",
				     .volume = (char *)volume,
				     .generation = generation,
				     .bytes = mib * MIB };
}

/* --- a snapshot of 100 MiB on m1 is restored */

static const struct restore {
	const char *name, *expected;
	int64_t free_mib;
	const char *from, *to; /* of the volume; NULL: m2 and m1 */
	bool has_data, temporary, promoting;
	enum volume_driver has, wants;
} restores[] = {
	{ "with room, it is copied", "rsync", .free_mib = 169 },
	{ "without room, it becomes the volume", "in place", .free_mib = 168 },
	{ "also on a full disk", "in place", .free_mib = 0 },
	{ "another machine needs its copy", "refused", 168, .to = "m2" },
	{ "a volume that has data keeps its snapshot", "refused", 168, .from = "m1",
	  .has_data = true },
	{ "a volume that is missing does not", "in place", 168, .from = "m1" },
	{ "a download replaces a volume that has data", "in place", 168, .from = "m1",
	  .has_data = true, .temporary = true },
	{ "an unfinished promotion is continued", "in place", 999, .promoting = true },
	{ "btrfs shares its blocks", "snapshot", 64, .has = VOLUME_BTRFS, .wants = VOLUME_BTRFS },
	{ "unless the pool is full", "in place", 63, .has = VOLUME_BTRFS, .wants = VOLUME_BTRFS },
	{ "another driver needs its copy", "refused", 168, .wants = VOLUME_BTRFS },
};

static void try_restore(const struct restore *row)
{
	static const char *const methods[] = { "rsync", "stream", "snapshot", "reflink",
					       "in place" };
	struct capture capture = { .kind = CAPTURE_STANDBY, .name = (char *)STANDBY_NAME };
	struct volume_copy copies[] = { copy_of("data", 5, 100), copy_of("data", 1, 100) };
	const struct volume_listed listed = { .copies = copies,
					      .n_copies = row->has_data ? 2 : 1,
					      .free_bytes = row->free_mib * MIB,
					      .pool_bytes = row->free_mib * MIB };
	struct fill fill = { .from = (char *)"m1", .generation = 5, .temporary = row->temporary };
	const struct plan_volume volume = { .name = (char *)"data",
					    .machine = (char *)(row->to ?: "m1"),
					    .from = (char *)(row->from ?: "m2"),
					    .driver = row->wants,
					    .generation = 1,
					    .fill = &fill };
	_cleanup_free_ struct move_survey *survey = NULL;
	size_t count = 0;

	copies[0].state = row->promoting ? COPY_CONFIRMED : COPY_KEPT;
	copies[0].capture = &capture;
	copies[0].driver = row->has;
	move_add(&(struct plan){ .ns = (char *)"shop" }, &volume, NULL, NULL, &survey, &count);
	survey->source = survey->target = &listed;
	is(move_check(survey, count, NULL) < 0 ? "refused" : methods[move_method(survey)],
	   row->expected, row->name);
	copies[0].bytes = -1;
	is_int(move_check(survey, count, NULL) == 0 && move_may_promote(survey),
	       !streq(row->expected, "refused"), "the result is known without the size");
}

/* --- the volumes a (100 MiB) and b (200 MiB) on m1 are backed up */

static const struct backup {
	const char *name, *expected;
	int64_t free_mib[MACHINES]; /* beyond the reserve; -1: the machine does not answer */
	bool draining;		    /* m3 */
	enum volume_driver driver;  /* only m1 has a pool */
	bool few_inodes[MACHINES];
} backups[] = {
	{ "snapshots stay on their machine", "", .free_mib = { 379, 999, 999 } },
	{ "the smaller one goes to the most room", "a=m3 ", .free_mib = { 378, 500, 999 } },
	{ "not to a draining machine", "a=m2 ", { 378, 500, 999 }, .draining = true },
	{ "nor to a silent one", "a=m2 ", .free_mib = { 378, 500, -1 } },
	{ "the room is counted once", "b=m2 a=m3 ", .free_mib = { 0, 300, 200 } },
	{ "the missing space is named",
	  "cannot back up volume shop/b: no machine has room for its snapshot, and machine m2 "
	  "lacks 24 MiB of disk space",
	  .free_mib = { 0, 250, 200 } },
	{ "a disk without inodes gets none", "b=m2 a=m2 ", .free_mib = { 999, 500, 999 },
	  .few_inodes = { true, false, true } },
	{ "the missing inodes are named",
	  "cannot back up volume shop/b: no machine has room for its snapshot, and machine m1 "
	  "lacks 25 inodes",
	  .free_mib = { 999, 999, 999 }, .few_inodes = { true, true, true } },
	{ "a volume that cannot be read lacks no room", "", .free_mib = { -1, 0, 0 } },
	{ "btrfs shares its blocks", "", { 64, 999, 0 }, .driver = VOLUME_BTRFS },
	{ "a full pool uses a machine without one",
	  "b=m2 a=m2 ",
	  { 1, 999, 0 },
	  .driver = VOLUME_BTRFS },
};

static void try_backup(const struct backup *row)
{
	static const char *const ids[MACHINES] = { "m1", "m2", "m3" };
	struct volume_copy copies[] = { copy_of("a", 1, 100), copy_of("b", 1, 200) };
	struct head_volume records[ARRAY_SIZE(copies)];
	const struct head head = { .ns = (char *)"shop",
				   .volumes = records,
				   .n_volumes = ARRAY_SIZE(records) };
	struct member members[MACHINES];
	struct volume_listed listed[MACHINES];
	struct move_site machines[MACHINES];
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(strbuf_clear) struct strbuf text = STRBUF_INIT;
	_cleanup_(move_sites_clear) struct move_sites chosen = { .standbys = NULL };

	for (size_t i = 0; i < ARRAY_SIZE(copies); i++) {
		copies[i].driver = row->driver;
		records[i] = (struct head_volume){ .name = copies[i].volume,
						   .machine = (char *)"m1",
						   .driver = row->driver,
						   .generation = 1 };
	}
	for (size_t i = 0; i < MACHINES; i++) {
		members[i] = (struct member){ .id = (char *)ids[i], .life_cycle = MACHINE_ACTIVE };
		listed[i] = (struct volume_listed){ .free_bytes =
							    (row->free_mib[i] + RESERVE_MIB) * MIB,
						    .disk_inodes = row->few_inodes[i] ? 100 : 0,
						    .pool_bytes = -1 };
		machines[i] =
			(struct move_site){ &members[i], row->free_mib[i] < 0 ? NULL : &listed[i] };
	}
	listed[0].copies = copies;
	listed[0].n_copies = ARRAY_SIZE(copies);
	listed[0].pool_bytes = row->free_mib[0] * MIB; /* a snapshot there leaves no reserve */
	members[2].life_cycle = row->draining ? MACHINE_DRAINING : MACHINE_ACTIVE;
	if (move_choose_sites(&head, (char *[]){ copies[0].volume, copies[1].volume, NULL },
			      &(struct move_cluster){ machines, MACHINES, NULL }, &chosen,
			      &failure) < 0)
		strbuf_puts(&text, failure.message);
	for (size_t i = 0; i < chosen.sites.count; i++)
		strbuf_printf(&text, "%s=%s ", chosen.sites.items[i].key,
			      chosen.sites.items[i].value);
	is(text.text ?: "", row->expected, row->name);
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(restores); i++)
		try_restore(&restores[i]);
	for (size_t i = 0; i < ARRAY_SIZE(backups); i++)
		try_backup(&backups[i]);
	return tap_done();
}
