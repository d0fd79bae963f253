/* Tests what a restore overwrites and deletes, and when it counts as finished. */
#include "ployzctl/data/offsite/restore.h"
#include "tests/lib/inventory.h"

/* The restore of the volumes `data` and `files` from backup b2. */
struct fixture {
	struct scene scene;
	struct listed_backup backups[2];
	struct backup_origin origin;
	struct backup_source source;
	struct head saved_head;
	struct saved_namespace saved;
	struct catalogue catalogue;
	struct restored_volume volumes[2];
	struct restoration restoration;
};
static struct fixture fixture;
static struct restoration *const restoration = &fixture.restoration;
static const struct inventory *const inventory = &fixture.scene.inventory;
static const struct backup_source *const source = &fixture.source;

static void set_up(const struct words *options, const char *items)
{
	static char *saved[] = { "shop/data", "shop/files", NULL };
	struct head *head = &fixture.scene.head;

	fixture = (struct fixture){
		.backups = { { .id = "b2",
			       .store = "own",
			       .began_s = 200,
			       .volumes = saved,
			       .foreign = word(options, "foreign") },
			     { .id = "b1", .store = "own", .began_s = 100, .volumes = saved } },
		.origin.store = word(options, "new-cluster") ? "new" : "own",
		.source = { .origin = &fixture.origin,
			    .other_side = word(options, "side"),
			    .list = { .backups = fixture.backups, .count = 2 },
			    .at_s = word_number(options, "at", INT64_MAX) },
		.saved_head = { .ns = "shop", .epoch = 20 },
		.saved.head = &fixture.saved_head,
		.catalogue = { .id = "b2",
			       .store = "own",
			       .namespaces = &fixture.saved,
			       .n_namespaces = 1 },
		.volumes = { { .name = "data", .label = "offsite-b2" },
			     { .name = "files", .label = "offsite-b2" } },
		.restoration = { .catalogue = &fixture.catalogue,
				 .saved = &fixture.saved,
				 .ns = word(options, "as") ?: "shop",
				 .volume = word(options, "volume"),
				 .head = word(options, "no-head") ? NULL : head,
				 .volumes = fixture.volumes,
				 .n_volumes = 2,
				 .done = word(options, "done") },
	};
	scene_parse(&fixture.scene, items);
	head->n_services = !word(options, "bare");
	head->restored = word(options, "restored");
	head->verb = word(options, "verb") ?: (char *)VERB_RECOVER;
}

/* --- what is overwritten */

static const struct row companion_rows[] = {
	{ "a healthy volume beside the restored one stays",
	  { "volume=data", "data lost; files live" },
	  "stays" },
	{ "so does a sealed one", { "volume=data", "files sealed" }, "stays" },
	{ "a lost one is restored with it", { "volume=data", "data live; files lost" }, "b2" },
	{ "so is one on a silent machine", { "volume=data", "files unreachable" }, "b2" },
	{ "and one whose data is gone", { "volume=data", "files live absent" }, "b2" },
	{ "a snapshot is not the volume's data",
	  { "volume=data", "files snapshot; files missing" },
	  "b2" },
	{ "--at selects its backup", { "volume=data at=199", "files lost" }, "b1" },
	{ "unless all are later", { "volume=data at=99", "files lost" }, "b2" },
	{ "another writer's backup is not used", { "volume=data foreign", "files lost" }, "b1" },
	{ "`backup: false` gets no old backup", { "volume=data", "files lost unsaved" }, "stays" },
	{ "nor does a volume that was never mounted",
	  { "volume=data", "files uncommitted" },
	  "stays" },
	{ "nor one of another namespace", { "volume=data", "files lost ns=blog" }, "stays" },
	{ "the named volume is not added twice", { "volume=files", "files lost" }, "stays" },
};

static void decide_companion(const struct words *options, const char *const *input,
			     struct strbuf *result)
{
	const struct listed_backup *backup = NULL;

	set_up(options, input[1]);
	backup = restoration_companion_backup(source, inventory, restoration, "files");
	put(result, backup ? backup->id : "stays");
}

static const struct row lacking_rows[] = {
	{ "a volume that the backup lacks keeps its data", { "", "files live" }, "stays" },
	{ "if it is lost, it gets its own last backup", { "", "files lost" }, "b2" },
	{ "also in a new cluster", { "", "" }, "b2" },
	{ "and under another name", { "as=drill", "files live" }, "b2" },
	{ "but none after --at", { "at=99", "files lost" }, "stays" },
};

static void decide_lacking(const struct words *options, const char *const *input,
			   struct strbuf *result)
{
	const struct listed_backup *backup = NULL;

	set_up(options, input[1]);
	backup = restoration_lacking_backup(source, inventory, restoration, "files");
	put(result, backup ? backup->id : "stays");
}

static const struct row named_rows[] = {
	{ "the named volume gets its backup", { "", "data live" }, "backup" },
	{ "also if it was removed", { "", "" }, "backup" },
	{ "not with `backup: false`", { "", "data live unsaved" }, "none" },
	{ "unless --at asks for it", { "at=100", "data live unsaved" }, "backup" },
};

static void decide_named(const struct words *options, const char *const *input,
			 struct strbuf *result)
{
	set_up(options, input[1]);
	put(result, restoration_wants_backup(source, restoration_item(inventory, "shop", "data"))
			    ? "backup"
			    : "none");
}

static const struct row epoch_rows[] = {
	{ "restored data has the epoch of its part", { "epoch=25" }, "25" },
	{ "in an older catalogue, that of the next deploy", { "" }, "21" },
	{ "another cluster's epoch is not known", { "epoch=25 new-cluster" }, "0" },
	{ "nor is that of the other side", { "epoch=25 side" }, "0" },
};

static void decide_epoch(const struct words *options, _unused_ const char *const *input,
			 struct strbuf *result)
{
	const struct part part = { .epoch = word_number(options, "epoch", 0) };

	set_up(options, "");
	put_number(result, "", restoration_epoch(source, &fixture.catalogue, "shop", &part));
}

static const struct row arrival_rows[] = {
	{ "no import replaces a recorded volume", { "bare", "data live" }, "snapshot" },
	{ "or gives data to a running revision", { "declared", "" }, "snapshot" },
	{ "a volume outside the manifest is imported", { "", "" }, "import" },
	{ "so is one of a namespace without services", { "bare declared", "" }, "import" },
	{ "and of a new one", { "no-head declared", "" }, "import" },
};

static void decide_arrival(const struct words *options, const char *const *input,
			   struct strbuf *result)
{
	static struct volume volume = { .name = "data" };
	static struct manifest manifest = { .volumes = &volume };

	set_up(options, input[1]);
	manifest.n_volumes = word(options, "declared") ? 1 : 0;
	restoration->manifest = &manifest;
	put(result,
	    restoration_needs_snapshot(inventory, restoration, "data") ? "snapshot" : "import");
}

/* --- what is deleted */

/* The second input has the commits: `i` is the import, `s` has services, and `-` has none. */
static const struct row unused_rows[] = {
	{ "an import of a restore is unused", { "source=offsite-b2", "i" }, "offsite-b2" },
	{ "also between other commits", { "source=offsite-b2", "si-" }, "offsite-b2" },
	{ "until a revision has had services", { "source=offsite-b2", "is-" }, "used" },
	{ "or the log has dropped its commit", { "source=offsite-b2", "--" }, "used" },
	{ "an operator's import is used", { "source=archive", "i" }, "used" },
	{ "so is a moved volume", { "", "i" }, "used" },
	{ "and another generation", { "source=offsite-b2 gen=4", "i" }, "used" },
	{ "and a copy on another machine", { "source=offsite-b2 on=b", "i" }, "used" },
};

static void decide_unused(const struct words *options, const char *const *input,
			  struct strbuf *result)
{
	struct volume_move move = { .deploy = "import",
				    .to = word(options, "on") ?: "a",
				    .generation = word_number(options, "gen", 5),
				    .source = word(options, "source") };
	struct head heads[3];
	struct history_head entries[3];
	const struct history history = { entries, strlen(input[1]),
					 (struct volume_move *[]){ &move, NULL }, 1 };

	set_up(options, "data live");
	for (size_t i = 0; i < history.n_heads; i++) {
		heads[i] = (struct head){ .deploy = input[1][i] == 'i' ? "import" : "other",
					  .n_services = input[1][i] == 's' };
		entries[i].head = &heads[i];
	}
	put(result, restoration_unused_label(&history, fixture.scene.records) ?: "used");
}

static const struct row download_rows[] = {
	{ "a restore deletes its first download", { "data snapshot name=offsite-b2" }, "deleted" },
	{ "and its last", { "files snapshot name=offsite-b2" }, "deleted" },
	{ "not that of another backup", { "data snapshot name=offsite-b1" }, "stays" },
	{ "or of another volume", { "logs snapshot name=offsite-b2" }, "stays" },
	{ "nor an operator's snapshot of that name",
	  { "data snapshot name=offsite-b2 revision=1" },
	  "stays" },
	{ "nor the volume", { "data live" }, "stays" },
};

static void decide_download(const struct words *options, const char *const *input,
			    struct strbuf *result)
{
	set_up(options, input[0]);
	put(result, restoration_owns_download(restoration, inventory->items) ? "deleted" : "stays");
}

static void put_targets(struct strbuf *result, struct deletion *deletion)
{
	for (size_t i = 0; i < deletion->n_targets; i++)
		put(result, deletion->targets[i]->volume);
	free(deletion->targets);
}

static const struct row damaged_rows[] = {
	{ "after damage, the imported volumes are deleted",
	  { "data files", "data live; files live; logs live" },
	  "data files" },
	{ "but none that was there before", { "files", "data live; files live" }, "files" },
	{ "and no snapshot", { "data", "data snapshot" }, "" },
};

static void decide_damaged(const struct words *options, const char *const *input,
			   struct strbuf *result)
{
	struct deletion deletion = { 0 };

	set_up(options, input[1]);
	deletion.inventory = *inventory;
	for (size_t i = 0; i < ARRAY_SIZE(fixture.volumes); i++)
		fixture.volumes[i].imported = word(options, fixture.volumes[i].name);
	restoration_select_imported(restoration, &deletion);
	put_targets(result, &deletion);
}

/* `other` is a second unfinished restore. */
static const struct row abandon_rows[] = {
	{ "--abandon deletes only downloads", { "" }, "data files" },
	{ "and the volumes of an unused namespace", { "unused" }, "data files volume" },
	{ "for one volume, also those of its companions",
	  { "volume=data other=logs" },
	  "data files" },
	{ "unless their own restore is unfinished", { "volume=data other=files" }, "data" },
	{ "or that of the namespace", { "volume=data" }, "data" },
};

static void decide_abandon(const struct words *options, _unused_ const char *const *input,
			   struct strbuf *result)
{
	struct unfinished_restore restores[] = {
		{ .ns = "shop", .volume = word(options, "volume") },
		{ .ns = "shop", .volume = word(options, "other") }
	};
	const struct offsite_state state = { .restores = restores, .n_restores = 2 };
	struct deletion deletion = { 0 };

	set_up(options, "data snapshot name=offsite-b2; files snapshot name=offsite-b1; volume "
			"live; manual snapshot; copy standby; old replaced");
	deletion.inventory = *inventory;
	restoration_select_abandoned(&state, restores, word(options, "unused"), &deletion);
	put_targets(result, &deletion);
}

/* --- what is finished */

/* The record is from revision 2 and generation 5. The namespace has revision 3. */
static const struct row interrupted_rows[] = {
	{ "an interrupted restore has committed",
	  { "record=b2 restored=b2", "data live; files live" },
	  "committed" },
	{ "also with --at",
	  { "record=b2 restored=b2 at=200", "data live; files live" },
	  "committed" },
	{ "a later backup does not overwrite it",
	  { "record=b1 restored=b1", "data live; files live" },
	  "committed" },
	{ "unless --at asks for that",
	  { "record=b1 restored=b1 at=200", "data live; files live" },
	  "restores" },
	{ "another deploy is not its commit",
	  { "record=b2 restored=b2 verb=deploy", "data live; files live" },
	  "restores" },
	{ "nor is the restore of another backup",
	  { "record=b2 restored=b1", "data live; files live" },
	  "restores" },
	{ "a volume was lost since",
	  { "record=b2 restored=b2", "data lost; files live" },
	  "restores" },
	{ "or removed", { "record=b2 restored=b2", "data live" }, "restores" },
	{ "the services were removed",
	  { "record=b2 restored=b2 bare", "data live; files live" },
	  "restores" },
	{ "the namespace does not exist",
	  { "record=b2 no-head", "data live; files live" },
	  "restores" },
	{ "one volume has its new generation",
	  { "volume=data record=b2 restored=b2", "data live gen=9" },
	  "committed" },
	{ "it still has the old one",
	  { "volume=data record=b2 restored=b2", "data live" },
	  "restores" },
	{ "it has only moved",
	  { "volume=data record=b2 restored=b2 verb=migrate", "data live gen=9" },
	  "restores" },
	{ "nothing was ever restored", { "volume=data record=b2", "data live gen=9" }, "restores" },
	{ "it is lost again",
	  { "volume=data record=b2 restored=b2", "data lost gen=9" },
	  "restores" },
	{ "without a record, an older download shows the commit",
	  { "volume=data restored=b2", "data live; data snapshot name=offsite-b2 gen=4" },
	  "committed" },
	{ "one that is not older does not",
	  { "volume=data restored=b2", "data live; data snapshot name=offsite-b2 on=b" },
	  "restores" },
	{ "nor one of a backup that was not restored",
	  { "volume=data restored=b1", "data live; data snapshot name=offsite-b2 gen=4" },
	  "restores" },
	{ "a finished restore can be repeated",
	  { "volume=data restored=b2", "data live" },
	  "restores" },
};

static void decide_interrupted(const struct words *options, const char *const *input,
			       struct strbuf *result)
{
	const struct unfinished_restore record = { .ns = "shop",
						   .volume = word(options, "volume"),
						   .backup = word(options, "record"),
						   .revision = 2,
						   .generation = 5 };
	bool committed = false;

	set_up(options, input[1]);
	committed = restoration_is_intact(inventory, restoration) &&
		    restoration_has_committed(inventory, restoration,
					      record.backup ? &record : NULL, word(options, "at"));
	put(result, committed ? "committed" : "restores");
}

static const struct row namesake_rows[] = {
	{ "a cluster may replace its namespace", { "" }, "replaced" },
	{ "but not with another cluster's", { "new-cluster" }, "namesake" },
	{ "unless it came from there", { "new-cluster restored=b2" }, "replaced" },
	{ "also from an earlier backup", { "new-cluster restored=b1" }, "replaced" },
	{ "another repository does not count", { "new-cluster restored=x" }, "namesake" },
	{ "an empty namespace is no namesake", { "new-cluster bare" }, "replaced" },
	{ "nor is an absent one", { "new-cluster no-head" }, "replaced" },
};

static void decide_namesake(const struct words *options, _unused_ const char *const *input,
			    struct strbuf *result)
{
	set_up(options, "");
	put(result, restoration_is_namesake(source, restoration->head) ? "namesake" : "replaced");
}

/* The record is of the namespace `left`. Both namespaces have the same head. */
static const struct row continue_rows[] = {
	{ "a whole restore continues with what it has left",
	  { "left=shop arguments=--from" },
	  "continues shop" },
	{ "whichever namespace that is", { "left=blog arguments=--from" }, "continues blog" },
	{ "and with empty namespaces",
	  { "left=shop arguments=--from bare" },
	  "continues shop blog" },
	{ "and absent ones", { "left=shop arguments=--from no-head" }, "continues shop blog" },
	{ "the restore of one namespace is not continued",
	  { "left=shop arguments=shop" },
	  "begins shop blog" },
	{ "nor that of another backup",
	  { "left=shop arguments=--from backup=b1" },
	  "begins shop blog" },
	{ "nor one that has committed",
	  { "left=shop arguments=--from restored=b2" },
	  "begins shop blog" },
};

static void decide_continue(const struct words *options, _unused_ const char *const *input,
			    struct strbuf *result)
{
	struct unfinished_restore left = { .ns = word(options, "left"),
					   .arguments = word(options, "arguments"),
					   .backup = word(options, "backup") ?: "b2" };
	const struct offsite_state state = { .restores = &left, .n_restores = 1 };
	struct restoration both[2];

	set_up(options, "");
	both[0] = both[1] = *restoration;
	both[1].ns = "blog";
	put(result, restoration_continue(&state, both, 2) ? "continues" : "begins");
	for (size_t i = 0; i < 2; i++)
		put(result, both[i].done ? NULL : both[i].ns);
}

static const struct row existing_rows[] = {
	{ "a whole restore keeps what it has restored", { "new-cluster restored=b2" }, "kept" },
	{ "and mixes no backups", { "new-cluster restored=b1" }, "other backup" },
	{ "a deployed namespace is a conflict", { "new-cluster" }, "conflict" },
	{ "so is one without services", { "new-cluster restored=b2 bare" }, "conflict" },
	{ "one that the backup lacks", { "new-cluster restored=b2 unsaved" }, "conflict" },
	{ "and any in a cluster that has made backups", { "restored=b2" }, "conflict" },
	{ "a continued restore keeps new namespaces", { "continues unsaved" }, "kept" },
	{ "and finished ones", { "continues done" }, "kept" },
	{ "but overwrites none that was deployed since", { "continues new-cluster" }, "conflict" },
};

static void decide_existing(const struct words *options, _unused_ const char *const *input,
			    struct strbuf *result)
{
	static const char *const names[] = { [EXISTING_KEPT] = "kept",
					     [EXISTING_OTHER_BACKUP] = "other backup",
					     [EXISTING_CONFLICT] = "conflict" };

	set_up(options, "data live");
	put(result,
	    names[restoration_judge_existing(source, word(options, "unsaved") ? NULL : restoration,
					     &fixture.scene.head, word(options, "continues"))]);
}

/* A namespace is done (+), left (-) or still being deployed (d). */
static const struct row exit_rows[] = {
	{ "a restore of all namespaces succeeds", { "", "++" }, "0" },
	{ "not if the first is left", { "", "-+" }, "130" },
	{ "or the last", { "", "+-" }, "130" },
	{ "a failure keeps its code", { "code=6", "+-" }, "6" },
	{ "also if all are restored", { "code=7", "++" }, "7" },
	{ "so does a deploy that continues", { "code=9", "+d" }, "9" },
};

static void decide_exit(const struct words *options, const char *const *input,
			struct strbuf *result)
{
	struct restoration all[3] = { 0 };

	for (size_t i = 0; input[1][i]; i++)
		all[i] = (struct restoration){ .done = input[1][i] == '+',
					       .detached = input[1][i] == 'd' ? "id" : NULL };
	put_number(
		result, "",
		restoration_exit_code(all, strlen(input[1]), (int)word_number(options, "code", 0)));
}

static const struct row isolation_rows[] = {
	{ "a recovery is open", { "" }, "open" },
	{ "a drill is not", { "option" }, "internal" },
	{ "its services stay internal", { "was runs" }, "internal" },
	{ "so it does in the restore of a volume", { "was volume=data" }, "internal" },
	{ "without services, a recovery opens it", { "was" }, "open" },
	{ "a branch has its lineage", { "as=old copy sent" }, "open" },
	{ "a copy that cannot have one is isolated", { "as=old copy" }, "internal" },
	{ "but not the later namespace of a branch's name", { "copy" }, "open" },
};

static void decide_isolation(const struct words *options, const char *const *,
			     struct strbuf *result)
{
	const struct restoration given = {
		.saved = &(struct saved_namespace){ .head = &(struct head){ .ns = "shop" } },
		.ns = word(options, "as") ?: "shop",
		.volume = word(options, "volume"),
		.head = &(struct head){ .internal = word(options, "was"),
					.n_services = !!word(options, "runs") },
		.lineage = &(struct lineage){ .internal = word(options, "copy") },
		.internal = word(options, "option"),
	};

	put(result, restoration_isolates(&given, word(options, "sent")) ? "internal" : "open");
}

int main(void)
{
	ROWS_CHECK(companion_rows, decide_companion);
	ROWS_CHECK(lacking_rows, decide_lacking);
	ROWS_CHECK(named_rows, decide_named);
	ROWS_CHECK(epoch_rows, decide_epoch);
	ROWS_CHECK(arrival_rows, decide_arrival);
	ROWS_CHECK(unused_rows, decide_unused);
	ROWS_CHECK(download_rows, decide_download);
	ROWS_CHECK(damaged_rows, decide_damaged);
	ROWS_CHECK(abandon_rows, decide_abandon);
	ROWS_CHECK(interrupted_rows, decide_interrupted);
	ROWS_CHECK(namesake_rows, decide_namesake);
	ROWS_CHECK(continue_rows, decide_continue);
	ROWS_CHECK(existing_rows, decide_existing);
	ROWS_CHECK(isolation_rows, decide_isolation);
	ROWS_CHECK(exit_rows, decide_exit);
	return tap_done();
}
