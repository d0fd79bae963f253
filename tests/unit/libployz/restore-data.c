/* Tests which data a restore gives to the volume shop/data, whose record names machine a. */
#include "lib/model/rules/restore-data.h"

#include "tests/lib/words.h"

#define COPIES_MAX 3

struct copies {
	struct words words[COPIES_MAX];
	struct capture captures[COPIES_MAX];
	struct volume_copy items[COPIES_MAX];
	struct volume_listed listed;
};

/* Takes copies `NAME gen=N`, separated by semicolons. */
static const struct volume_listed *copies_parse(struct copies *copies, const char *text)
{
	_cleanup_(strv_freep) char **items = strv_split(text, ";");

	*copies = (struct copies){ .listed = { .copies = copies->items,
					       .n_copies = strv_count(items) } };
	for (size_t i = 0; i < copies->listed.n_copies; i++) {
		struct words *words = &copies->words[i];

		words_parse(words, items[i]);
		copies->captures[i] =
			(struct capture){ .kind = word(words, STANDBY_NAME) ? CAPTURE_STANDBY
									    : CAPTURE_MANUAL,
					  .name = words->text };
		copies->items[i] = (struct volume_copy){
			.ns = word(words, "ns") ?: "shop",
			.volume = word(words, "volume") ?: "data",
			.generation = word_number(words, "gen", 9),
			.state = word(words, "confirmed") ? COPY_CONFIRMED : COPY_KEPT,
			.capture = word(words, "copy") ? NULL : &copies->captures[i],
			.bytes = word_number(words, "bytes", -1),
			.absent = word(words, "absent")
		};
		if (word(words, "receiving"))
			copies->items[i].state = COPY_RECEIVING;
	}
	return &copies->listed;
}

static void put_choice(struct strbuf *result, const struct restore_placement_input *input)
{
	static const char *const kinds[] = { [RESTORE_DATA_BACKUP] = "backup",
					     [RESTORE_DATA_STANDBY] = "copy",
					     [RESTORE_DATA_EMPTY] = "empty" };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct restore_data data = { 0 };
	const int r = restore_data_choose(input, "data", &data, &failure);

	if (r < 0) {
		_cleanup_(strv_freep) char **parts = strv_split(failure.hint, "`");

		put(result, "refused:");
		for (char **part = parts; *part; part++)
			put(result,
			    str_starts(*part, "ployzctl ") ? *part + strlen("ployzctl ") : NULL);
		return;
	}
	put(result, r ? NULL : "stays");
	put(result, r == 1 ? kinds[data.kind] : NULL);
	put(result, data.data.snapshot);
	put(result, data.data.preferred);
	if (data.standby) {
		put_number(result, "gen=", data.standby->generation);
		put_number(result, "bytes=", data.data.bytes);
	}
}

/* `named` is the volume in the command, and `saved` the one in the backup. The other inputs have
 * the copies on a and b. */
static const struct row data_rows[] = {
	{ "the named volume gets its backup",
	  { "named=data saved=data", "copy gen=5", "" },
	  "backup offsite-backup" },
	{ "so does each one of a namespace",
	  { "saved=data download=x", "copy gen=5", "" },
	  "backup x" },
	{ "also of a new one", { "saved=data new", "", "" }, "backup offsite-backup" },
	{ "a healthy volume beside the named one stays",
	  { "named=files saved=data", "copy gen=5", "standby" },
	  "stays" },
	{ "so does one that the backup lacks", { "saved=files", "copy gen=5", "" }, "stays" },
	{ "and one that was never mounted",
	  { "named=files saved=data uncommitted", "", "" },
	  "stays" },
	{ "the named volume needs a backup",
	  { "named=data", "copy gen=5", "" },
	  "refused: offsite ls" },
	{ "a lost volume beside it gets its backup",
	  { "named=files saved=data silent", "", "copy gen=5" },
	  "backup offsite-backup" },
	{ "it is also lost with only an older copy",
	  { "named=files saved=data", "copy gen=4", "" },
	  "backup offsite-backup" },
	{ "without a backup, it gets its newest standby",
	  { "silent", "", "standby gen=7; standby bytes=3; standby gen=8" },
	  "copy standby b gen=9 bytes=3" },
	{ "on any machine",
	  { "named=data", "standby", "standby gen=8" },
	  "copy standby a gen=9 bytes=0" },
	{ "with `backup: false`, it starts empty",
	  { "named=files saved=data unsaved", "", "" },
	  "empty offsite-empty" },
	{ "unless it has a standby", { "unsaved", "", "standby" }, "copy standby b gen=9 bytes=0" },
	{ "no other volume starts empty",
	  { "", "", "standby ns=blog; standby volume=files; manual" },
	  "refused: volume show shop/data volume rm shop/data" },
	{ "a silent machine must be removed first",
	  { "silent", "", "" },
	  "refused: volume show shop/data machine rm --force a volume rm shop/data" },
	{ "a failover uses the copy that it has chosen",
	  { "chosen=data saved=data", "", "" },
	  "copy chosen" },
	{ "and changes no other volume", { "chosen=files saved=data", "", "" }, "stays" },
};

static void decide_data(const struct words *options, const char *const *input,
			struct strbuf *result)
{
	struct copies a, b;
	const struct copy_holder machines[] = {
		{ &(struct member){ .id = "a" },
		  word(options, "silent") ? NULL : copies_parse(&a, input[1]) },
		{ &(struct member){ .id = "b" }, copies_parse(&b, input[2]) },
		{ &(struct member){ .id = "c" }, NULL }
	};
	struct head_volume record = { .name = "data",
				      .machine = "a",
				      .generation = 5,
				      .uncommitted = word(options, "uncommitted"),
				      .unsaved = word(options, "unsaved") };
	const struct head head = { .ns = "shop", .volumes = &record, .n_volumes = 1 };
	const struct restore_data_backup backup = { .volume = word(options, "saved"),
						    .snapshot = word(options, "download") };
	const struct restore_data chosen = { .kind = RESTORE_DATA_STANDBY,
					     .data = { .volume = word(options, "chosen"),
						       .snapshot = "chosen" } };
	const struct restore_placement_input placement = {
		.head = word(options, "new") ? NULL : &head,
		.manifest = &(struct manifest){ .ns = "shop" },
		.volume = word(options, "named"),
		.chosen = chosen.data.volume ? &chosen : NULL,
		.n_chosen = 1,
		.backups = &backup,
		.n_backups = 1,
		.machines = machines,
		.n_machines = ARRAY_SIZE(machines)
	};

	put_choice(result, &placement);
}

static const struct row snapshot_rows[] = {
	{ "the newest download is used", { "", "x gen=7; x; x gen=8" }, "9" },
	{ "also if a failed deploy has promoted it", { "", "x confirmed" }, "9" },
	{ "but none without all its data", { "", "x receiving; x absent; copy" }, "" },
	{ "and none of other data", { "", "y; x ns=blog; x volume=files" }, "" },
	{ "a chosen copy is not replaced by a newer one", { "first", "x gen=7; x" }, "7" },
};

static void decide_snapshot(const struct words *options, const char *const *input,
			    struct strbuf *result)
{
	struct copies copies;
	const struct copy_holder machine = { NULL, copies_parse(&copies, input[1]) };
	const struct restore_placement_input placement = { .manifest = &(struct manifest){
								   .ns = "shop" } };
	const struct restore_data data = { .data = { .volume = "data", .snapshot = "x" },
					   .standby =
						   word(options, "first") ? copies.items : NULL };
	const struct volume_copy *found = restore_data_snapshot(&placement, &data, &machine);

	if (found)
		put_number(result, "", found->generation);
}

int main(void)
{
	ROWS_CHECK(data_rows, decide_data);
	ROWS_CHECK(snapshot_rows, decide_snapshot);
	return tap_done();
}
