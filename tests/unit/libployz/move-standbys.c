/* Tests when a backup reads a standby, and when a copy has room beside the superseded standbys. */
#include "lib/model/rules/move-check.h"
#include "lib/model/rules/move-site.h"
#include "tests/lib/words.h"

#define MIB (1LL << 20)
#define MACHINES 3
#define RESERVE_MIB 512
#define COPIES_MAX 3

struct machine {
	struct words words;
	struct member member;
	struct volume_listed listed;
	struct volume_copy copies[COPIES_MAX];
	struct capture captures[COPIES_MAX];
};

static struct volume_copy *add_copy(struct machine *machine, char *volume, int64_t generation)
{
	struct volume_copy *copy = &machine->copies[machine->listed.n_copies++];

	*copy = (struct volume_copy){ .ns = word(&machine->words, "ns") ?: "shop",
				      .volume = volume,
				      .generation = generation };
	return copy;
}

/* `a=EPOCH` and `b=EPOCH` are standbys, and `free` is in MiB beyond the reserve. */
static void machine_parse(struct machine *machine, char *id, const char *text)
{
	const struct words *words = &machine->words;
	int64_t free_mib = 0;

	words_parse(&machine->words, text ?: "");
	free_mib = word_number(words, "free", 0);
	machine->member = (struct member){ .id = id, .life_cycle = MACHINE_ACTIVE };
	machine->listed = (struct volume_listed){
		.copies = machine->copies,
		.free_bytes = free_mib < 0 ? -1 : (free_mib + RESERVE_MIB) * MIB,
		.pool_bytes = -1,
		.problem = word(words, "broken"),
	};
	for (char **name = (char *[]){ "a", "b", NULL }; *name; name++) {
		struct capture *capture = &machine->captures[machine->listed.n_copies];
		struct volume_copy *copy = word(words, *name) ? add_copy(machine, *name, 9) : NULL;

		if (!copy)
			continue;
		*capture = (struct capture){
			.kind = word(words, "manual") ? CAPTURE_MANUAL : CAPTURE_STANDBY,
			.epoch = word_number(words, *name, 0),
			.mark = word(words, "marked") ? id : NULL,
		};
		copy->state = COPY_KEPT;
		copy->capture = capture;
	}
}

/* The volumes a (100 MiB) and b (200 MiB) are on m1, and have no marks. The inputs describe m1, m2
 * and m3. A snapshot needs a twentieth more than its size, and a machine keeps 64 MiB free. */
static void choose(const struct words *options, const char *const *input, struct strbuf *result)
{
	struct head_volume records[] = { { .name = "a", .machine = "m1", .generation = 1 },
					 { .name = "b", .machine = "m1", .generation = 1 } };
	char *recorded[] = { word(options, "recorded"), NULL };
	char *const both[] = { "a", "b", NULL };
	const struct head head = { .ns = "shop", .volumes = records, .n_volumes = 2 };
	struct offsite_volume backup = { .name = "b",
					 .mark = &(struct offsite_mark){ .epoch = 5 } };
	struct offsite_saved saved = { .ns = "shop", .copies = &backup, .n_copies = 1 };
	const struct offsite_state offsite = { .saved = &saved, .n_saved = 1 };
	struct machine machines[MACHINES];
	struct move_site sites[MACHINES];
	const struct move_cluster cluster = { sites, MACHINES,
					      word(options, "newer-backup") ? &offsite : NULL };
	_cleanup_(move_sites_clear) struct move_sites chosen = { .standbys = NULL };

	for (size_t i = 0; i < MACHINES; i++) {
		machine_parse(&machines[i], (char *[]){ "m1", "m2", "m3" }[i], input[i]);
		sites[i] = (struct move_site){ &machines[i].member,
					       input[i] ? &machines[i].listed : NULL };
	}
	add_copy(machines, "a", 1)->bytes = word_number(options, "size-a", 100) * MIB;
	add_copy(machines, "b", 1)->bytes = 200 * MIB;
	records[0].standbys = recorded;
	if (move_choose_sites(&head, both + !!word(options, "only-b"), &cluster, &chosen, NULL) < 0)
		put(result, "refused");
	for (size_t i = 0; i < chosen.sites.count; i++) {
		put(result, chosen.sites.items[i].key);
		strbuf_printf(result, "=%s", chosen.sites.items[i].value);
	}
	put_list(result, "standbys=", chosen.standbys);
}

#define ROOM "free=999 "
#define MOST "free=9999 "

static const struct row backups[] = {
	{ "with room at home, no standby is refreshed", { "free=379", ROOM "a=5 b=5" }, "" },
	{ "nor if that room is not known", { "free=-1", ROOM "a=5 b=5" }, "" },
	{ "if one volume lacks room, all standbys are",
	  { "free=378", ROOM "a=5 b=5", MOST },
	  "a=m2 b=m2 standbys=a,b" },
	{ "a volume without a standby stays at home",
	  { "free=169", ROOM "b=5", MOST },
	  "b=m2 standbys=b" },
	{ "or goes to the most room", { "free=168", ROOM "b=5", MOST }, "b=m2 a=m3 standbys=b" },
	{ "a standby leaves its room at home to the others",
	  { "free=274", ROOM "a=5", MOST },
	  "a=m2 standbys=a" },
	{ "the newest standby is taken",
	  { "", ROOM "a=6 b=5", ROOM "a=5 b=6" },
	  "a=m2 b=m3 standbys=a,b" },
	{ "both standbys just fit", { "", "free=379 a=5 b=5", MOST }, "a=m2 b=m2 standbys=a,b" },
	{ "if the second one does not, none is refreshed",
	  { "", "free=378 a=5 b=5", MOST },
	  "b=m3 a=m3" },
	{ "nor if a recorded standby cannot be used",
	  { "recorded=m3", MOST "b=5", NULL },
	  "b=m2 a=m2" },
	{ "the standby of a volume that is left out is refreshed too",
	  { "only-b", ROOM "a=5 b=5", MOST },
	  "a=m2 b=m2 standbys=a,b" },
	{ "volumes of one size go by their names",
	  { "size-a=200", "free=274", "free=275" },
	  "a=m3 b=m2" },
	{ "a snapshot just fits elsewhere",
	  { "", "free=274 b=5", "free=169" },
	  "b=m2 a=m3 standbys=b" },
	{ "a refusal chooses nothing", { "", "free=274 b=5", "free=168" }, "refused" },
	{ "or one whose helper fails", { "", ROOM "broken a=5 b=5", MOST }, "b=m3 a=m3" },
	{ "which gets no snapshot either", { "", MOST "broken", ROOM }, "b=m3 a=m3" },
	{ "a silent machine has no standby", { "", NULL, ROOM "b=5" }, "b=m3 a=m3 standbys=b" },
	{ "a snapshot is no standby", { "", ROOM "manual a=5 b=5", MOST }, "b=m3 a=m3" },
	{ "nor is that of another namespace", { "", ROOM "ns=blog a=5 b=5", MOST }, "b=m3 a=m3" },
	{ "one on the volume's own machine does not count",
	  { "b=6", ROOM "b=5", MOST },
	  "b=m2 a=m3 standbys=b" },
	{ "a standby with newer data than its volume is not replaced",
	  { "", ROOM "marked b=5", MOST },
	  "b=m3 a=m3" },
	{ "nor is another standby of that volume refreshed",
	  { "", ROOM "a=6 b=6", MOST "marked b=5" },
	  "a=m2 b=m3 standbys=a" },
	{ "nor that of a volume with a newer backup",
	  { "newer-backup", ROOM "a=5 b=5", MOST },
	  "a=m2 b=m3 standbys=a" },
};

/* Volume a (100 MiB) is copied to m2, which needs 169 MiB. The superseded standbys there take 300
 * MiB of `free`, of which `own` MiB are that of volume a, and `other` MiB that of volume b. */
static void fit(const struct words *options, const char *const *input, struct strbuf *result)
{
	struct machine source, target;
	struct move_survey surveys[2];

	machine_parse(&source, "m1", "");
	machine_parse(&target, "m2", input[0]);
	add_copy(&source, "a", 1)->bytes = 100 * MIB;
	add_copy(&source, "b", 1)->bytes = 200 * MIB;
	add_copy(&target, "a", 3)->superseded_bytes = word_number(options, "own", 0) * MIB;
	add_copy(&target, "b", 3)->superseded_bytes = word_number(options, "other", 0) * MIB;
	target.listed.superseded_bytes = 300 * MIB;
	target.listed.pool_bytes = 0;
	surveys[0] = surveys[1] = (struct move_survey){
		.role = ROLE_SNAPSHOT,
		.ns = "shop",
		.to_ns = "shop",
		.volume = "a",
		.from = "m1",
		.to = "m2",
		.generation = 1,
		.driver = word(options, "btrfs") ? VOLUME_BTRFS : VOLUME_DIR,
		.source = &source.listed,
		.target = &target.listed,
	};
	surveys[1].volume = "b";
	surveys[1].to = word(options, "b-to");
	put(result, move_fits_beside(surveys, surveys[1].to ? 2 : 1, surveys) ? "yes" : "no");
}

static const struct row fits[] = {
	{ "a copy fits beside the superseded standbys", { "free=469" }, "yes" },
	{ "or needs their room", { "free=468" }, "no" },
	{ "it takes over the room of its own", { "free=369 own=100" }, "yes" },
	{ "but no more", { "free=368 own=100 other=200" }, "no" },
	{ "not that of another namespace", { "free=369 own=100 ns=blog" }, "no" },
	{ "two copies take over both", { "free=379 own=100 other=200 b-to=m2" }, "yes" },
	{ "and need the room of both", { "free=378 own=100 other=200 b-to=m2" }, "no" },
	{ "a copy to another machine takes none", { "free=368 own=100 other=200 b-to=m3" }, "no" },
	{ "a full disk has no room", { "free=0" }, "no" },
	{ "unknown room removes nothing", { "free=-1" }, "yes" },
	{ "nor does a copy in the pool", { "free=0 btrfs" }, "yes" },
};

int main(void)
{
	ROWS_CHECK(backups, choose);
	ROWS_CHECK(fits, fit);
	return tap_done();
}
