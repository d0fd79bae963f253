/* Tests when a disk is a problem, and what agentd reports about its room. */
#include "agentd/watch/disks.h"
#include "lib/daemon/check.h"
#include "tests/tap.h"

#define MIB (1ull << 20)
#define GIB (1ull << 30)

static const struct {
	const char *name;
	struct disk disk;
	const char *text; /* NULL: no problem */
	bool advisory;
} disks[] = {
	{ "89 %", { 89 * GIB, 11 * GIB, 1, 9 }, NULL, false },
	{ "90 %",
	  { 90 * GIB, 10 * GIB, 1, 9 },
	  "is nearly full (/): 90 % used, 10 GiB free",
	  true },
	{ "much is free", { 980 * GIB, 20 * GIB, 1, 9 }, NULL, false },
	{ "4 MiB", { GIB, 4 * MIB, 1, 9 }, "is nearly full (/): 99 % used, 4.0 MiB free", true },
	{ "3 MiB", { GIB, 3 * MIB, 1, 9 }, "is full (/)", false },
	{ "a tiny disk", { MIB, MIB, 1, 9 }, NULL, false },
	{ "no figures", { 0, 0, 0, 0 }, NULL, false },
	{ "few inodes", { GIB, GIB, 90, 10 }, "is nearly full (/): 90 % of its inodes used", true },
	{ "many free inodes", { GIB, GIB, 98000000, 2000000 }, NULL, false },
	{ "no inodes", { 95 * GIB, GIB, 90, 0 }, "has no free inodes (/)", false },
};

static void test_disks(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(disks); i++) {
		_cleanup_(problem_list_clear) struct problem_list list = { 0 };

		check_disk_room(&list, "x", "/", &disks[i].disk);
		is(list.n_problems ? list.problems->what + strlen("the disk used by x ") : NULL,
		   disks[i].text, disks[i].name);
		if (list.n_problems)
			ok(list.problems->advisory == disks[i].advisory && list.problems->device,
			   "%s: the flag and the device", disks[i].name);
	}
}

#define FILLING { 95 * GIB, 5 * GIB, 1, 9 }
#define FULL { 95 * GIB, 0, 1, 9 }

static const struct {
	struct room room;
	struct disk disk;
	const char *text, *step, *no_step;
} rooms[] = {
	{ { .bytes[ROOM_IMAGES] = 80 * GIB, .prunable_images = true },
	  FILLING,
	  "images 80 GiB, other files 15 GiB",
	  ": `ployzctl image prune",
	  "du -x" },
	{ { .bytes[ROOM_IMAGES] = 80 * GIB },
	  FILLING,
	  "images 80 GiB, other files 15 GiB",
	  "du -x",
	  "prune" },
	{ { .bytes[ROOM_IMAGES] = 10 * MIB, .prunable_images = true },
	  FILLING,
	  "other files 94 GiB, images 10 MiB",
	  "du -x",
	  "prune" },
	{ { .bytes[ROOM_IMAGES] = 10 * MIB, .prunable_images = true },
	  FULL,
	  "other files 94 GiB, images 10 MiB",
	  "; `ployzctl image prune",
	  "volume" },
	{ { .bytes = { [ROOM_VOLUMES] = 60 * GIB, [ROOM_COPIES] = 120 * GIB } },
	  FILLING,
	  "volumes 60 GiB, snapshots and old copies 35 GiB",
	  "; `ployzctl volume prune",
	  "du -x" },
	{ { .bytes[ROOM_LOGS] = 80 * GIB },
	  FILLING,
	  "logs 80 GiB, other files 15 GiB",
	  "`log`",
	  "du -x" },
	{ { .bytes[ROOM_LOGS] = 80 * GIB },
	  FULL,
	  "logs 80 GiB, other files 15 GiB",
	  "du -x",
	  "`log`" },
	{ { .bytes[ROOM_IMAGES] = 80 * GIB },
	  FULL,
	  "images 80 GiB, other files 15 GiB",
	  "du -x",
	  "prune" },
	{ { .bytes[ROOM_STANDBYS] = 80 * GIB },
	  FULL,
	  "standbys 80 GiB, other files 15 GiB",
	  ": `ployzctl volume standby",
	  "prune" },
	{ { .bytes = { [ROOM_VOLUMES] = 50 * GIB, [ROOM_STANDBYS] = 45 * GIB } },
	  FILLING,
	  "volumes 50 GiB, standbys 45 GiB",
	  "enlarge the disk",
	  "standby" },
	{ { .bytes = { [ROOM_VOLUMES] = 50 * GIB, [ROOM_ORIGINALS] = 45 * GIB },
	    .originals = " shop_db shop_files" },
	  FILLING,
	  "volumes 50 GiB, Compose's original volumes 45 GiB",
	  "; on that machine, `docker compose down` in the project's directory and then "
	  "`docker volume rm shop_db shop_files` delete",
	  "down -v" },
	{ { .bytes = { [ROOM_VOLUMES] = 94 * GIB, [ROOM_ORIGINALS] = GIB },
	    .originals = " shop_db" },
	  FULL,
	  "volumes 94 GiB, Compose's original volumes 1.0 GiB",
	  "`docker volume rm shop_db`",
	  "prune" },
	{ { .incomplete = true }, FULL, "unmeasured files 95 GiB", "du -x", "prune" },
	{ { .bytes[ROOM_IMAGES] = GIB, .files[ROOM_VOLUMES] = 30 },
	  { GIB, GIB, 100, 0 },
	  "images and other files 70 inodes, volumes 30 inodes",
	  "--inodes",
	  "volume" },
};

static void test_rooms(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rooms); i++) {
		_cleanup_free_ char *text = room_text(&rooms[i].room, &rooms[i].disk);
		_cleanup_free_ char *step = room_step(&rooms[i].room, &rooms[i].disk, "/x").text;

		is(text, rooms[i].text, rooms[i].text);
		ok(strstr(step, rooms[i].step) && !strstr(step, rooms[i].no_step), "%s", step);
	}
}

int main(void)
{
	unsetenv("PLOYZ_DISK_AMPLE");
	test_disks();
	test_rooms();
	return tap_done();
}
