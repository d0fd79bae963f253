/* Tests which standbys and backups have writes that their volume lacks, and the advice for them. */
#include "lib/model/rules/rewind.h"

#include <ctype.h>

#include "tests/lib/words.h"

#define GENERATION 6 /* the volume was made at epoch 5 */

/* Takes events: `SITE=EPOCH` is a capture, with `o` for the off-site backups, and a capital letter
 * for the restore of such a capture. `move=EPOCH` is a move. */
static struct volume_copy volume_after(const char *history)
{
	_cleanup_(strv_freep) char **events = strv_split(history, " ");
	struct volume_copy live = { .ns = "shop", .volume = "data", .generation = GENERATION };

	for (char **event = events; event && *event; event++) {
		const int64_t epoch = strtoll(*event + strcspn(*event, "=") + 1, NULL, 10);
		const char name[] = { (char)tolower(**event), '\0' };
		const char *site = *name == 'o' ? REWIND_OFFSITE : name;
		struct capture_marks *before = live.marks;

		if (str_starts(*event, "move")) {
			live.marks = rewind_inherit(&live, NULL, epoch);
			live.generation = epoch + 1;
		} else if (isupper(**event)) {
			live.marks = rewind_inherit(&live, site, epoch);
		} else {
			live.marks = rewind_mark(&live, site, epoch);
		}
		capture_marks_free(before);
	}
	return live;
}

/* Adds the first command of the advice. */
static void put_advice(struct strbuf *result, const struct rewind *found,
		       const struct head_volume *record)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(strv_freep) char **parts = NULL;

	if (rewind_check(found, "shop", record, &failure) == 0)
		return;
	parts = strv_split(failure.hint, "`");
	if (strv_contains(parts, "ployzctl volume accept shop/data"))
		put(result, parts[1] + strlen("ployzctl "));
	else
		put(result, "no command accepts the older data");
}

/* The first input has the epochs of the standbys on b and c, and of the backup. The second has what
 * the volume's disk has recorded. */
static const struct row rewind_rows[] = {
	{ "a volume has the writes of its copies", { "b=10 c=20 o=30", "b=10 c=20 o=30" }, "" },
	{ "also after a refresh", { "b=20", "b=10 b=20" }, "" },
	{ "a power cut between the mark and the copy is no rewind",
	  { "b=10 o=11", "b=20 o=21" },
	  "" },
	{ "nor is an epoch that is given out again", { "b=20", "b=20 b=10" }, "" },
	{ "nor a failover, whose volume is newer than the copies", { "b=5 o=4", "" }, "" },
	{ "nor the restore of older data", { "b=20 o=10", "o=10 b=20 O=10" }, "" },
	{ "nor a move", { "b=10", "b=10 move=20" }, "" },
	{ "nor a standby of an earlier release", { "b=10 unmarked", "" }, "" },
	{ "nor copies of an earlier volume with this name", { "b=10 o=11 created=12", "" }, "" },
	{ "or of another namespace", { "b=10 o=11 ns=blog", "" }, "" },
	{ "a disk is older than its standby",
	  { "b=11", "b=10" },
	  "volume restore shop/data standby --generation 12" },
	{ "or than its first one",
	  { "b=6", "" },
	  "volume restore shop/data standby --generation 7" },
	{ "or than its backup",
	  { "o=11", "o=10" },
	  "offsite restore shop/data --at 1970-01-01T00:00:11Z" },
	{ "a later capture for another site does not hide that",
	  { "b=20", "b=10 c=30 o=40" },
	  "volume restore shop/data standby --generation 21" },
	{ "nor does a move",
	  { "b=20", "move=30" },
	  "volume restore shop/data standby --generation 21" },
	{ "the newest standby is advised",
	  { "b=20 c=30 o=10", "" },
	  "volume restore shop/data standby --generation 31" },
	{ "in any order", { "b=30 c=20", "" }, "volume restore shop/data standby --generation 31" },
	{ "or a newer backup",
	  { "b=20 o=21", "" },
	  "offsite restore shop/data --at 1970-01-01T00:00:21Z" },
	{ "the restore of the newest copy ends the rewind", { "b=20 o=30", "O=30" }, "" },
	{ "that of another one does not",
	  { "b=20 o=30", "B=20" },
	  "offsite restore shop/data --at 1970-01-01T00:00:30Z" },
	{ "the older data is accepted", { "o=20 accepted=20", "o=10" }, "accepted" },
	{ "which does not cover a later backup",
	  { "o=30 accepted=20", "o=10" },
	  "offsite restore shop/data --at 1970-01-01T00:00:30Z" },
};

static void decide_rewind(const struct words *options, const char *const *input,
			  struct strbuf *result)
{
	static char *const sites[] = { "b", "c" };
	struct volume_copy live = volume_after(input[1]), standbys[2];
	struct capture captures[2];
	struct gap gap = { .before = word_number(options, "created", 0) };
	const struct head_volume record = { .name = "data",
					    .machine = "a",
					    .generation = live.generation,
					    .gaps = &gap,
					    .n_gaps = 1 };
	struct offsite_mark mark = { .backup = "id",
				     .at_s = word_number(options, "o", 0),
				     .epoch = word_number(options, "o", 0) };
	struct offsite_volume copy = { .name = "data", .mark = mark.epoch ? &mark : NULL };
	struct offsite_saved saved = { .ns = word(options, "ns") ?: "shop",
				       .copies = &copy,
				       .n_copies = 1 };
	const struct offsite_state state = { .saved = &saved, .n_saved = 1 };
	struct rewind found = { 0 };

	if (live.marks)
		live.marks->accepted = word_number(options, "accepted", 0);
	found.backup = rewind_lacked_backup(&record, &live, &state);
	for (size_t i = 0; i < ARRAY_SIZE(sites); i++) {
		captures[i] =
			(struct capture){ .kind = CAPTURE_STANDBY,
					  .epoch = word_number(options, sites[i], 0),
					  .mark = word(options, "unmarked") ? NULL : sites[i] };
		standbys[i] = (struct volume_copy){ .ns = saved.ns,
						    .volume = "data",
						    .generation = captures[i].epoch + 1,
						    .capture = &captures[i] };
		if (captures[i].epoch)
			rewind_add(&found, &record, &live, sites[i], &standbys[i]);
	}
	put_advice(result, &found, &record);
	put(result, rewind_accepted_backup(&live, &state) ? "accepted" : NULL);
	capture_marks_free(live.marks);
}

int main(void)
{
	ROWS_CHECK(rewind_rows, decide_rewind);
	return tap_done();
}
