/* Tests how much of a disk each kind of work leaves free, and when it warns. */
#include "lib/model/rules/room.h"

#include "lib/model/rules/move-check.h"
#include "tests/lib/words.h"

#define MIB (1LL << 20)

/* All sizes in the rows are in MiB. */
static int64_t size_of(const struct words *words, const char *key)
{
	return word_number(words, key, 0) * MIB;
}

static void reserve(const struct words *options, _unused_ const char *const *input,
		    struct strbuf *result)
{
	const int64_t disk = size_of(options, "disk") + word_number(options, "bytes", 0);

	if (word(options, "ample"))
		setenv("PLOYZ_DISK_AMPLE", word(options, "ample"), 1);
	put_number(result, "ordinary=", room_reserve(CLAIM_ORDINARY, disk) / MIB);
	put_number(result, "spare=", room_reserve(CLAIM_SPARE, disk) / MIB);
	put_number(result, "recovery=", room_reserve(CLAIM_RECOVERY, disk));
	unsetenv("PLOYZ_DISK_AMPLE");
}

static const struct row reserves[] = {
	{ "a usual disk", { "disk=40000" }, "ordinary=512 spare=4000 recovery=0" },
	{ "a huge one", { "disk=900000" }, "ordinary=512 spare=20480 recovery=0" },
	{ "a small one", { "disk=2000" }, "ordinary=500 spare=200 recovery=0" },
	{ "the smallest one", { "bytes=1" }, "ordinary=0 spare=0 recovery=0" },
	{ "an unknown one", { "" }, "ordinary=512 spare=512 recovery=0" },
	{ "less is ample", { "disk=40000 ample=1G" }, "ordinary=512 spare=1024 recovery=0" },
	{ "an invalid setting is ignored",
	  { "disk=40000 ample=much" },
	  "ordinary=512 spare=4000 recovery=0" },
};

static void refresh(const struct words *options, _unused_ const char *const *input,
		    struct strbuf *result)
{
	const bool permitted = room_permits_refresh(size_of(options, "free"),
						    size_of(options, "needed"), 10000 * MIB);

	put(result, permitted ? "yes" : "no");
}

static const struct row refreshes[] = {
	{ "a refresh may leave just a tenth", { "free=2000 needed=1000" }, "yes" },
	{ "but no less", { "free=2000 needed=1001" }, "no" },
	{ "unless it takes less than a quarter of the rest", { "free=400 needed=99" }, "yes" },
	{ "a quarter is too much", { "free=400 needed=100" }, "no" },
	{ "a full disk permits none", { "free=0 needed=0" }, "no" },
};

static void warn(const struct words *options, _unused_ const char *const *input,
		 struct strbuf *result)
{
	_cleanup_free_ char *text =
		room_warning("m1", size_of(options, "left"), size_of(options, "disk"));

	put(result, text);
}

#define WARNING(machine, size)                                                           \
	"this leaves machine " machine " only " size ", less than a tenth of its disk; " \
	"`ployzctl doctor` then shows what takes the room"

static const struct row warnings[] = {
	{ "a tenth is enough", { "disk=1000 left=100" }, "" },
	{ "less is not", { "disk=1000 left=99" }, WARNING("m1", "99 MiB") },
	{ "a lack is no room", { "disk=1000 left=-5" }, WARNING("m1", "0 B") },
	{ "an unknown disk has no tenth", { "left=1" }, "" },
};

/* --- copies of the volumes a and b, which need 169 MiB alone and 274 MiB together */

/* The target m2 has a disk of 10,000 MiB, and a pool of 5,000 MiB. Prints the reserve of the last
 * copy, the warning of each, and a refusal. */
static void copy(const struct words *options, _unused_ const char *const *input,
		 struct strbuf *result)
{
	const int driver = word(options, "btrfs") ? VOLUME_BTRFS : VOLUME_DIR;
	struct volume_copy volumes[] = {
		{ .ns = "shop", .volume = "a", .generation = 1, .bytes = 100 * MIB },
		{ .ns = "shop", .volume = "b", .generation = 1, .bytes = 100 * MIB },
	};
	struct volume_copy standby = { .ns = "shop",
				       .volume = "a",
				       .capture = &(struct capture){ .kind = CAPTURE_STANDBY } };
	const struct volume_listed source = { .copies = volumes, .n_copies = 2 };
	const struct volume_listed target = { .copies = &standby,
					      .n_copies = !!word(options, "refresh"),
					      .free_bytes = size_of(options, "free"),
					      .disk_bytes = 10000 * MIB,
					      .pool_bytes = size_of(options, "pool"),
					      .pool_disk_bytes = 5000 * MIB };
	const size_t count = word(options, "b-to") ? 2 : 1;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct move_survey surveys[2];

	volumes[0].reflink = word(options, "clone");
	surveys[0] = surveys[1] = (struct move_survey){
		.role = ROLE_SNAPSHOT,
		.claim = word(options, "spare")	     ? CLAIM_SPARE
			 : word(options, "recovery") ? CLAIM_RECOVERY
						     : CLAIM_ORDINARY,
		.standby = word(options, "spare"),
		.ns = "shop",
		.to_ns = "shop",
		.volume = "a",
		.from = word(options, "clone") ? "m2" : "m1",
		.to = "m2",
		.generation = 1,
		.driver = driver,
		.source = &source,
		.target = &target,
	};
	surveys[1].volume = "b";
	surveys[1].to = word(options, "b-to");
	put_number(result, "", move_reserve(surveys, count, &surveys[count - 1]) / MIB);
	if (move_check(surveys, count, &failure) < 0) {
		put(result, strstr(failure.message, ", ") + 2);
		return;
	}
	for (size_t i = 0; i < count; i++) {
		_cleanup_free_ char *text = move_room_warning(surveys, count, i);

		put(result, text);
	}
}

#define LACKS(free, kept)                                                                   \
	free " of disk space is free, and " kept " must stay free, but the copy needs 169 " \
	     "MiB"

static const struct row copies[] = {
	{ "a copy leaves a tenth", { "free=1169" }, "512" },
	{ "or warns", { "free=1168" }, "512 " WARNING("m2", "999 MiB") },
	{ "down to the reserve", { "free=681" }, "512 " WARNING("m2", "512 MiB") },
	{ "which a refusal names", { "free=680" }, "512 " LACKS("680 MiB", "512 MiB") },
	{ "unless the copy alone is too large",
	  { "free=168" },
	  "512 168 MiB of disk space is free, but the copy needs 169 MiB" },
	{ "a recovery uses everything", { "free=169 recovery" }, "0 " WARNING("m2", "0 B") },
	{ "a new standby leaves a tenth", { "free=1169 spare" }, "1000" },
	{ "or is refused", { "free=999 spare" }, "1000 " LACKS("999 MiB", "1000 MiB") },
	{ "a small refresh does neither", { "free=680 spare refresh" }, "0" },
	{ "a large one does",
	  { "free=676 spare refresh" },
	  "1000 " LACKS("676 MiB", "1000 MiB") " beside the old standby, which stays usable" },
	{ "a clone has no reserve", { "free=64 clone spare" }, "0" },
	{ "the pool has its own tenth", { "pool=669 btrfs spare" }, "500" },
	{ "unknown room gives no warning", { "free=-1" }, "512" },
	{ "two copies on a disk warn once",
	  { "free=874 b-to=m2" },
	  "512 " WARNING("m2", "600 MiB") },
	{ "and on two disks twice",
	  { "free=769 b-to=m3" },
	  "512 " WARNING("m2", "600 MiB") " " WARNING("m3", "600 MiB") },
};

/* Volume a has `files` entries, and the disk of m2 has 10,000 inodes and many free bytes. */
static void copy_files(const struct words *options, _unused_ const char *const *input,
		       struct strbuf *result)
{
	struct volume_copy volume = { .ns = "shop",
				      .volume = "a",
				      .generation = 1,
				      .bytes = 100 * MIB,
				      .files = word_number(options, "files", 2000),
				      .links = word_number(options, "links", 0) };
	struct volume_copy there[] = {
		{ .ns = "shop",
		  .volume = word(options, "own") ? "a" : "b",
		  .superseded_bytes = MIB,
		  .superseded_inodes = word_number(options, "superseded", 0) },
		{ .ns = "shop",
		  .volume = word(options, "refresh") ? "a" : "b",
		  .capture = &(struct capture){ .kind = CAPTURE_STANDBY } },
		{ .ns = "shop",
		  .volume = "a",
		  .resumable = word(options, "partial"),
		  .bytes = MIB,
		  .files = word_number(options, "partial", 0) },
	};
	const struct volume_listed source = { .copies = &volume, .n_copies = 1 };
	const struct volume_listed target = { .copies = there,
					      .n_copies = ARRAY_SIZE(there),
					      .free_bytes = 10000 * MIB,
					      .pool_bytes = 10000 * MIB,
					      .disk_inodes = word_number(options, "all", 10000),
					      .free_inodes = word_number(options, "free", 0),
					      .superseded_inodes = there[0].superseded_inodes };
	struct move_survey survey = {
		.role = ROLE_SNAPSHOT,
		.claim = word(options, "spare")	     ? CLAIM_SPARE
			 : word(options, "recovery") ? CLAIM_RECOVERY
						     : CLAIM_ORDINARY,
		.standby = word(options, "spare"),
		.ns = "shop",
		.to_ns = "shop",
		.volume = "a",
		.from = "m1",
		.to = "m2",
		.generation = 1,
		.driver = word(options, "btrfs") ? VOLUME_BTRFS : VOLUME_DIR,
		.source = &source,
		.target = &target,
	};
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (move_check(&survey, 1, &failure) < 0)
		put(result, strstr(failure.message, ", ") + 2);
	else
		put(result, move_fits_beside(&survey, 1, &survey) ? "fits" : "removes");
}

#define FEW(free, kept) \
	free " inodes are free, and " kept " must stay free, but the copy needs 2100"

static const struct row inodes[] = {
	{ "a copy leaves a quarter of few inodes", { "free=4600" }, "fits" },
	{ "or is refused", { "free=4599" }, FEW("4599", "2500") },
	{ "of many, it leaves a fixed number", { "all=900000 free=34867" }, FEW("34867", "32768") },
	{ "a standby leaves a tenth", { "free=3100 spare" }, "fits" },
	{ "and so does its refresh",
	  { "free=3099 spare refresh" },
	  FEW("3099", "1000") " beside the old standby, which stays usable" },
	{ "unless that is small", { "free=500 files=100 spare refresh" }, "fits" },
	{ "a recovery uses all", { "free=2100 recovery" }, "fits" },
	{ "but no more", { "free=2099 recovery" }, FEW("2099", "0") },
	{ "hard links count once", { "free=4600 files=9000 links=7000" }, "fits" },
	{ "a partial copy has some of the files", { "free=4600 files=3000 partial=1000" }, "fits" },
	{ "a superseded standby gives its inodes up", { "free=4600 superseded=1" }, "removes" },
	{ "unless the copy continues from it", { "free=4600 superseded=2000 own" }, "fits" },
	{ "a disk may have no limit", { "all=0" }, "fits" },
	{ "and a pool has none", { "btrfs" }, "fits" },
};

static void claim(const struct words *options, _unused_ const char *const *input,
		  struct strbuf *result)
{
	for (const char *verb = options->text; *verb; verb += strlen(verb) + 1)
		if (room_claim_of(verb) != CLAIM_ORDINARY)
			put(result, room_claim_of(verb) == CLAIM_RECOVERY ? verb : "?");
}

static const struct row claims[] = {
	{ "only repairs may use everything",
	  { "deploy rollback scale heal migrate failover drain restore restart offsite-restore" },
	  "rollback heal failover restore offsite-restore" },
};

int main(void)
{
	unsetenv("PLOYZ_DISK_AMPLE");
	ROWS_CHECK(reserves, reserve);
	ROWS_CHECK(refreshes, refresh);
	ROWS_CHECK(warnings, warn);
	ROWS_CHECK(copies, copy);
	ROWS_CHECK(inodes, copy_files);
	ROWS_CHECK(claims, claim);
	is_int(room_for_copy(2000 * MIB), 2164 * MIB, "a copy takes a twentieth and 64 MiB more");
	return tap_done();
}
