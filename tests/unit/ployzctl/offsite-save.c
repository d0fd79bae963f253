/* Tests what a backup saves and marks, whether it is complete, and what the store records of it. */
#include "ployzctl/data/offsite/save.h"
#include "tests/lib/inventory.h"

static const struct row volumes_rows[] = {
	{ "every volume is saved", { "", "data live; files sealed" }, "data,files" },
	{ "except a shared one", { "", "data live shared; files live" }, "files" },
	{ "one with `backup: false`", { "", "data live; files live unsaved" }, "data" },
	{ "and one that has failed", { "failed=data", "data live; files live" }, "files" },
};

static void decide_volumes(const struct words *options, const char *const *input,
			   struct strbuf *result)
{
	_cleanup_(strv_freep) char **volumes = NULL;
	struct scene scene;

	scene_parse(&scene, input[1]);
	volumes = save_choose_volumes(&scene.head, (char *[]){ word(options, "failed"), NULL });
	put_list(result, "", volumes);
}

/* The volume has no marks. `backup` is the epoch of b1, and the new snapshot has epoch 50. */
static const struct row marks_rows[] = {
	{ "a backup marks its volume", { "", "data live" }, "marked epoch=50" },
	{ "also beside a standby of an earlier release",
	  { "", "data live; data standby epoch=30" },
	  "marked epoch=50" },
	{ "not before the chain has begun", { "unchained", "data live" }, "epoch=50" },
	{ "nor a volume that is being moved", { "", "data sealed" }, "epoch=50" },
	{ "or has no record", { "", "" }, "epoch=50" },
	{ "the mark of a standby is not that of a backup",
	  { "unchained of-standby", "data live" },
	  "epoch=50" },
	{ "a rewound volume keeps its newer backup",
	  { "backup=20", "data live" },
	  "pinned=b1 rewound epoch=50" },
	{ "and ranks after its newer standby",
	  { "", "data live; data standby epoch=30 mark=b" },
	  "rewound epoch=29" },
	{ "an accepted rewind keeps that backup too",
	  { "backup=20", "data live accepted=20" },
	  "pinned=b1 marked epoch=50" },
};

static void decide_marks(const struct words *options, const char *const *input,
			 struct strbuf *result)
{
	struct offsite_mark mark = { .backup = "b1", .epoch = word_number(options, "backup", 0) };
	struct offsite_volume copy = { .name = "data", .mark = mark.epoch ? &mark : NULL };
	struct offsite_saved saved = { .ns = "shop", .copies = &copy, .n_copies = 1 };
	const struct offsite_state state = { .saved = &saved, .n_saved = 1 };
	struct chain_link link = { .previous = word(options, "unchained") ? NULL : "b1" };
	struct scene scene;
	const struct inventory *inventory = scene_parse(&scene, input[1]);
	_cleanup_(strv_freep) char **marked =
		save_choose_marked(inventory, &state, (char *[]){ "data", NULL }, &link);
	struct capture capture = { .epoch = 50,
				   .mark = strv_contains(marked, "data") ? REWIND_OFFSITE : NULL };
	struct part part = { .name = "data" };

	/* A standby has the mark of its machine, whatever the backup has asked for. */
	if (word(options, "of-standby"))
		capture.mark = "b";
	save_describe_data(inventory, &state, &(struct volume_copy){ .capture = &capture },
			   strv_contains(marked, "data"), &part);
	put_list(result, "pinned=", link.pinned);
	put(result, part.marked ? "marked" : NULL);
	put(result, part.rewound ? "rewound" : NULL);
	put_number(result, "epoch=", part.epoch);
	strv_free(link.pinned);
}

/* --- the result */

/* Returns a backup of `shop` with an image, and the volumes `data` and `files`. Its id, time and
 * epochs follow from its number. */
static struct catalogue *catalogue_of(const struct words *options, int64_t number)
{
	static const char *const volumes[] = { "data", "files" };
	struct catalogue *catalogue = codec_new(&catalogue_schema);
	struct saved_namespace *saved = array_add(catalogue->namespaces, catalogue->n_namespaces);

	catalogue->id = xasprintf("b%lld", (long long)number);
	catalogue->store = xstrdup("own");
	catalogue->number = number;
	catalogue->began_s = 100 * number;
	catalogue->link.pinned = strv_split(word(options, "pinned"), ",");
	catalogue->failed = strv_split(word(options, "failed"), ",");
	catalogue->skipped = strv_split(word(options, "skipped"), ",");
	*saved = (struct saved_namespace){ .head = codec_new(&head_schema),
					   .taken = xstrdup(word(options, "taken")),
					   .lost = strv_split(word(options, "lost"), ","),
					   .lacks = strv_split(word(options, "lacks"), ",") };
	saved->head->ns = xstrdup(word(options, "ns") ?: "shop");
	if (word(options, "outside"))
		pairs_add(&saved->outside, "host path /srv", "step");
	saved->head->epoch = 10 * number;
	*array_add(saved->images, saved->n_images) =
		(struct part){ .name = xasprintf("i%lld", (long long)number),
			       .snapshot = xstrdup("image000ff") };
	for (size_t i = 0; i < ARRAY_SIZE(volumes); i++)
		if (!strv_contains(saved->lost, volumes[i]))
			*array_add(saved->volumes, saved->n_volumes) =
				(struct part){ .name = xstrdup(volumes[i]),
					       .snapshot = xasprintf("volume0%zuff", i),
					       .epoch = 10 * number + 1,
					       .marked = word(options, "marked"),
					       .rewound = word(options, "rewound") };
	return catalogue;
}

static void list_catalogue(struct backup_list *list, const struct catalogue *catalogue)
{
	_cleanup_(strv_freep) char **tags = catalogue_tags(catalogue);

	backup_list_add(list, catalogue->id, tags);
}

/* `before` describes an earlier backup. */
static const struct row outcome_rows[] = {
	{ "a first backup of everything", { "" }, "complete exit=0" },
	{ "a later one", { "before=own" }, "complete exit=0" },
	{ "one of a single namespace", { "skipped=blog" }, "partial exit=0" },
	{ "a namespace has failed", { "failed=blog" }, "incomplete exit=6" },
	{ "a volume has failed, and its upload is debris",
	  { "lost=files" },
	  "incomplete exit=6 volume01ff" },
	{ "a secret is missing", { "lacks=secret skipped=blog" }, "incomplete exit=6" },
	{ "data outside volumes is missing", { "outside" }, "incomplete exit=6" },
	{ "old backups were not removed", { "unclean" }, "complete exit=7" },
	{ "missing data is the worse result", { "unclean failed=blog" }, "incomplete exit=6" },
	{ "a rewound volume is saved and reported", { "rewound" }, "complete exit=7" },
	{ "another writer is reported", { "before linked foreign rival" }, "complete exit=7" },
	{ "until a side is chosen", { "before linked foreign" }, "complete exit=0" },
	{ "one of an earlier release is reported too", { "before foreign" }, "complete exit=7" },
	{ "a newer format is not judged", { "format=2" }, "newer format exit=0" },
};

static void decide_outcome(const struct words *options, _unused_ const char *const *input,
			   struct strbuf *result)
{
	_cleanup_(catalogue_freep) struct catalogue *catalogue = catalogue_of(options, 2);
	_cleanup_(backup_list_clear) struct backup_list list = { 0 };

	if (word(options, "before"))
		*array_add(list.backups, list.count) =
			(struct listed_backup){ .number = 1,
						.foreign = word(options, "foreign"),
						.rival = word(options, "rival"),
						.link.previous = xstrdup(word(options, "linked")) };
	list_catalogue(&list, catalogue);
	list.backups[0].format = word_number(options, "format", OFFSITE_FORMAT);
	save_add_debris(&list, catalogue,
			(char *[]){ "volume00ff", "volume01ff", "image000ff", NULL });
	put(result, save_state_name(&list.backups[0]));
	put_number(result, "exit=", save_exit_code(catalogue, &list, !word(options, "unclean")));
	for (size_t i = 0; i < list.n_debris; i++)
		put(result, list.debris[i].snapshot);
}

/* --- the record */

/* Takes the options of successive backups, separated by semicolons. */
static struct offsite_state *state_after(const char *history)
{
	_cleanup_(strv_freep) char **runs = strv_split(history, ";");
	_cleanup_(backup_list_clear) struct backup_list list = { 0 };
	struct offsite_state *state = codec_new(&offsite_state_schema);

	for (size_t i = 0; runs[i]; i++) {
		_cleanup_(catalogue_freep) struct catalogue *catalogue = NULL;
		struct words options;

		words_parse(&options, runs[i]);
		catalogue = catalogue_of(&options, (int64_t)i + 1);
		list_catalogue(&list, catalogue);
		if (word(&options, "imported"))
			saved_note(state, catalogue, catalogue->namespaces, false);
		else
			saved_update(state, catalogue, &list.backups[0]);
	}
	return state;
}

static const struct row record_rows[] = {
	{ "the last backup is recorded",
	  { "whole; whole" },
	  "completed=200 shop at=200 epoch=20 data,files i2" },
	{ "one that lacks a volume is not complete",
	  { "whole; lost=data" },
	  "completed=100 shop at=100 epoch=10 data,files i2" },
	{ "also as the first", { "lost=data" }, "completed=0 shop at=0 epoch=0 i1" },
	{ "nor is one that lacks a secret",
	  { "lacks=secret" },
	  "completed=0 shop at=100 epoch=10 data,files i1" },
	{ "a failed namespace keeps its record",
	  { "whole; ns=blog failed=shop" },
	  "completed=100 shop at=100 epoch=10 data,files i1 blog at=200 epoch=20 data,files i2" },
	{ "a removed one does not",
	  { "whole; ns=blog" },
	  "completed=200 blog at=200 epoch=20 data,files i2" },
	{ "a backup without the data outside volumes is recorded, but not as complete",
	  { "whole; outside" },
	  "completed=100 shop at=200 epoch=20 data,files i2" },
	{ "another writer's backup has no epoch",
	  { "imported" },
	  "completed=0 shop at=100 epoch=0 data,files i1" },
};

static void decide_record(_unused_ const struct words *options, const char *const *input,
			  struct strbuf *result)
{
	_cleanup_(offsite_state_freep) struct offsite_state *state = state_after(input[0]);

	put_number(result, "completed=", state->completed_s);
	for (size_t i = 0; i < state->n_saved; i++) {
		put(result, state->saved[i].ns);
		put_number(result, "at=", state->saved[i].at_s);
		put_number(result, "epoch=", state->saved[i].epoch);
		put_list(result, "", state->saved[i].volumes);
		put_list(result, "", state->saved[i].images);
	}
}

static const struct row copy_rows[] = {
	{ "a volume has its last backup", { "whole; whole" }, "b2 at=200 epoch=21" },
	{ "also if another volume has failed", { "whole; lost=files" }, "b2 at=200 epoch=21" },
	{ "one that has failed keeps the earlier one",
	  { "marked; lost=data" },
	  "b1 at=100 epoch=11 mark=11" },
	{ "or has none", { "lost=data" }, "none" },
	{ "the time is that of the data", { "taken=1970-01-01T00:02:00Z" }, "b1 at=120 epoch=11" },
	{ "but never before the backup", { "taken=1970-01-01T00:01:00Z" }, "b1 at=100 epoch=11" },
	{ "a mark replaces the last one", { "marked; marked" }, "b2 at=200 epoch=21 mark=21" },
	{ "a backup without a mark keeps it", { "marked; whole" }, "b2 at=200 epoch=21 mark=11" },
	{ "rewound data does not replace the newer backup",
	  { "marked; rewound pinned=b1" },
	  "b1 at=100 epoch=11 mark=11" },
	{ "until it is accepted", { "marked; marked pinned=b1" }, "b2 at=200 epoch=21 mark=21" },
	{ "it does if only a standby is newer",
	  { "marked; rewound" },
	  "b2 at=200 epoch=21 mark=11" },
	{ "another writer's mark is not recorded", { "imported marked" }, "b1 at=100 epoch=0" },
};

static void decide_copy(_unused_ const struct words *options, const char *const *input,
			struct strbuf *result)
{
	_cleanup_(offsite_state_freep) struct offsite_state *state = state_after(input[0]);
	struct offsite_copy copy;

	if (!offsite_copy_of(state, "shop", "data", &copy)) {
		put(result, "none");
		return;
	}
	put(result, copy.backup);
	put_number(result, "at=", copy.at_s);
	put_number(result, "epoch=", copy.epoch);
	if (copy.mark)
		put_number(result, "mark=", copy.mark->epoch);
}

/* A service runs on the machine `on`, and machine b does not answer. */
static const struct row unlisted[] = {
	{ "a silent machine may have the data that the last backup lacked",
	  { "on=b lacked=shop" },
	  "b" },
	{ "not one without a slot", { "on=a lacked=shop" }, "" },
	{ "nor if another namespace lacked it", { "on=b lacked=blog" }, "" },
	{ "nor without an earlier backup", { "on=b" }, "" },
};

static void find_unlisted(const struct words *options, const char *const *, struct strbuf *result)
{
	struct inventory_machine machines[] = { { .id = "a", .listed = &(struct volume_listed){} },
						{ .id = "b" } };
	struct slot slot = { .machine = (char *)word(options, "on") };
	struct head_service service = { .slots = &slot, .n_slots = 1 };
	char *lacked[] = { (char *)word(options, "lacked"), nullptr };
	const struct listed_backup previous = { .outside = lacked };

	put(result, save_find_unlisted(
			    &(struct inventory){ .machines = machines, .n_machines = 2 },
			    &(struct head){ .ns = "shop", .services = &service, .n_services = 1 },
			    *lacked ? &previous : nullptr));
}

static void inodes(void)
{
	struct part part = { .name = "data" };
	struct scene scene;

	scene_parse(&scene, "data live");
	save_describe_data(&scene.inventory, &(struct offsite_state){},
			   &(struct volume_copy){ .capture = &(struct capture){ .inodes = 7 } },
			   false, &part);
	is_int(part.inodes, 7, "a backup records the inodes of its snapshot");
}

int main(void)
{
	ROWS_CHECK(unlisted, find_unlisted);
	inodes();
	ROWS_CHECK(volumes_rows, decide_volumes);
	ROWS_CHECK(marks_rows, decide_marks);
	ROWS_CHECK(outcome_rows, decide_outcome);
	ROWS_CHECK(record_rows, decide_record);
	ROWS_CHECK(copy_rows, decide_copy);
	return tap_done();
}
