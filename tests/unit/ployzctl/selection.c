/* Tests what `volume rm`, `volume prune` and `ns rm` delete. */
#include "ployzctl/client/copies/selection.h"

#include "tests/lib/inventory.h"

#define SECOND_USEC 1000000ull
#define NOW_USEC (60 * SECOND_USEC)

static struct scene shown;

/* The result is valid until the next call. */
static struct deletion deletion_of(const struct words *options, const char *items)
{
	static struct ployzctl ctl;
	static const struct inventory_item *targets[SCENE_ITEMS_MAX];
	struct deletion deletion = {
		.ctl = &ctl,
		.snapshot = word(options, "name"),
		.machine = word(options, "on"),
		.generation = word_number(options, "gen", 0),
		.prune = word(options, "prune"),
		.before_usec = selection_before(
			NOW_USEC, (uint64_t)word_number(options, "older", 0) * SECOND_USEC),
		.inventory = *scene_parse(&shown, items),
		.targets = targets,
		.stopped = word(options, "stopped"),
	};

	ctl.schedule = word(options, "scheduled");
	deletion.sequence = (int64_t)shown.at.sequence;
	memset((void *)targets, 0, sizeof(targets));
	for (size_t i = 0; i < shown.inventory.n_items; i++)
		if (selection_has(&deletion, &shown.inventory, &shown.items[i]))
			targets[deletion.n_targets++] = &shown.items[i];
	return deletion;
}

static void silence(struct scene *scene, const char *machine)
{
	for (size_t i = 0; i < ARRAY_SIZE(scene->machines); i++)
		if (streq(scene->machines[i].id, machine))
			scene->machines[i].listed = NULL;
}

static const struct row targets_rows[] = {
	{ "rm deletes a volume with its copies",
	  { "", "data live; data standby on=b" },
	  "live standby" },
	{ "or only the named snapshot",
	  { "name=x", "data lost; data replaced; data standby; data snapshot name=x" },
	  "snapshot" },
	{ "or what one machine has", { "on=b", "data live; data standby on=b" }, "standby" },
	{ "or one generation", { "gen=4", "data live; data replaced gen=4" }, "replaced" },
	{ "all conditions must hold", { "on=b gen=5", "data live; data replaced on=b gen=4" }, "" },
	{ "prune deletes ancestors and snapshots",
	  { "prune", "data live; data replaced ancestor; data snapshot name=s20260101-000000" },
	  "replaced snapshot" },
	{ "but no snapshot with a name of its own",
	  { "prune",
	    "data live; data snapshot name=year-end; data snapshot name=s20260101-0000000" },
	  "" },
	{ "a backup that a restore has downloaded is no such snapshot",
	  { "prune", "data live; data snapshot name=offsite-abc" },
	  "snapshot" },
	{ "it keeps the data of an image's VOLUME", { "prune", "data replaced target=/data" }, "" },
	{ "unless its copy is incomplete",
	  { "prune", "data replaced target=/data absent" },
	  "replaced" },
	{ "rm deletes both",
	  { "", "data snapshot name=year-end; data replaced target=/data" },
	  "snapshot replaced" },
	{ "prune deletes nothing of a lost volume",
	  { "prune", "data unreachable; data replaced ancestor; data snapshot "
		     "name=s20260101-000000; files live" },
	  "" },
	{ "no copy with other writes",
	  { "prune", "data live; data replaced; data unrecorded" },
	  "" },
	{ "no snapshot of an earlier volume",
	  { "prune", "data live created=9; data snapshot name=s20260101-000000" },
	  "" },
	{ "none that is in use",
	  { "prune", "data live; data snapshot name=s20260101-000000 export; data snapshot "
		     "name=s20260101-000000 confirmed; data incoming" },
	  "" },
	{ "no standby on another machine", { "prune", "data live; data standby on=b" }, "" },
	{ "but one beside its volume", { "prune", "data live; data standby" }, "standby" },
	{ "unless the volume has gone back in time",
	  { "prune", "data live; data standby mark=a epoch=9" },
	  "" },
	{ "incomplete copies are pruned",
	  { "prune", "data partial receiving; data replaced absent" },
	  "partial replaced" },
	{ "so is what a restore has replaced",
	  { "prune", "data live; data replaced ancestor discarded" },
	  "replaced" },
	{ "but not by a schedule",
	  { "prune scheduled",
	    "data live; data replaced ancestor discarded; data snapshot name=s20260101-000000" },
	  "snapshot" },
	{ "--older-than counts from the replacement",
	  { "prune older=30", "data live; data replaced ancestor since=1970-01-01T00:00:29Z" },
	  "replaced" },
	{ "and from the instant of a snapshot",
	  { "prune older=30",
	    "data live; data snapshot name=s20260101-000000 taken=1970-01-01T00:00:29Z" },
	  "snapshot" },
	{ "a copy of exactly that age stays",
	  { "prune older=30",
	    "data live; data snapshot name=s20260101-000000 taken=1970-01-01T00:00:30Z" },
	  "" },
	{ "so does one of unknown age",
	  { "prune older=30", "data live; data snapshot name=s20260101-000000; data snapshot "
			      "name=s20260101-000000 taken=x" },
	  "" },
	{ "a very long age selects nothing",
	  { "prune older=99",
	    "data live; data snapshot name=s20260101-000000 taken=1970-01-01T00:00:01Z" },
	  "" },
};

static void decide_targets(const struct words *options, const char *const *input,
			   struct strbuf *result)
{
	const struct deletion deletion = deletion_of(options, input[1]);

	for (size_t i = 0; i < deletion.n_targets; i++)
		put(result, item_state_names[deletion.targets[i]->state]);
}

/* The inputs have the items before and after the question. */
static const struct row changes_rows[] = {
	{ "nothing has changed",
	  { "", "data live; data snapshot gen=6", "data live; data snapshot gen=6" },
	  "" },
	{ "a target has another state", { "", "data replaced", "data live" }, "changed" },
	{ "a pruned copy has become the last one",
	  { "prune", "data live; data snapshot name=s20260101-000000 gen=6",
	    "data missing; data snapshot name=s20260101-000000 gen=6" },
	  "changed" },
	{ "a copy has appeared", { "", "data live", "data live; data standby on=b" }, "new" },
	{ "outside the selection", { "on=a", "data live", "data live; data standby on=b" }, "" },
	{ "ns rm deletes what a service writes as it stops",
	  { "stopped", "", "data replaced target=/data" },
	  "new deleted" },
	{ "also if another machine was silent",
	  { "stopped silent=a", "", "data replaced target=/data on=b" },
	  "new deleted" },
	{ "but not what a silent machine had",
	  { "stopped silent=b", "", "data replaced target=/data on=b" },
	  "new" },
	{ "or an unknown one", { "stopped", "", "data replaced target=/data on=c" }, "new" },
	{ "no volume", { "stopped", "", "data live; files lost" }, "new new" },
	{ "nothing after another commit",
	  { "stopped committed", "", "data replaced target=/data" },
	  "new" },
	{ "and nothing unless it has stopped services",
	  { "", "", "data replaced target=/data" },
	  "new" },
};

static void decide_changes(const struct words *options, const char *const *input,
			   struct strbuf *result)
{
	const struct deletion deletion = deletion_of(options, input[1]);
	struct scene scene;
	const struct inventory *current = scene_parse(&scene, input[2]);

	silence(&shown, word(options, "silent"));
	if (word(options, "committed"))
		scene.at.sequence++;
	for (size_t i = 0; i < deletion.n_targets; i++)
		if (!selection_still_has(&deletion, current, deletion.targets[i]))
			put(result, "changed");
	for (size_t i = 0; i < current->n_items; i++)
		if (selection_has_new(&deletion, current, &scene.items[i]))
			put(result,
			    selection_was_written_at_stop(&deletion, current, &scene.items[i])
				    ? "new deleted"
				    : "new");
}

/* The inputs have the deleted and the remaining items. */
static const struct row guards_rows[] = {
	{ "the guard goes with the last standby",
	  { "", "data standby on=b", "data live guarded; files live guarded; files standby" },
	  "data" },
	{ "or if there was none to delete",
	  { "", "", "data live guarded; files live; logs sealed guarded" },
	  "data" },
	{ "not while another standby exists",
	  { "", "data standby on=b", "data standby on=c; data live guarded" },
	  "" },
	{ "or may exist", { "silent=a", "data standby on=b", "data live guarded on=b" }, "" },
	{ "not with a snapshot", { "", "data snapshot", "data live guarded" }, "" },
	{ "or another volume's standby",
	  { "", "files standby; data standby ns=blog", "data live guarded" },
	  "" },
};

static void decide_guards(const struct words *options, const char *const *input,
			  struct strbuf *result)
{
	const struct deletion deletion = deletion_of(options, input[1]);
	struct scene scene;
	const struct inventory *current = scene_parse(&scene, input[2]);

	silence(&scene, word(options, "silent"));
	for (size_t i = 0; i < current->n_items; i++)
		if (selection_has_guard(&deletion, current, &scene.items[i]))
			put(result, scene.items[i].volume);
}

#define REFRESHED "data standby on=b scheduled"

/* The inputs have the items before and after the question. The result has the generations of those
 * after it that take turns. */
static const struct row turns_rows[] = {
	{ "a refresh may replace a standby during the question",
	  { "", REFRESHED, REFRESHED " gen=7; data partial on=b gen=6; data incoming on=b gen=8" },
	  "7 6 8" },
	{ "an operator's refresh may not", { "", REFRESHED, "data standby on=b gen=7" }, "" },
	{ "a held standby has data that the others lack",
	  { "", REFRESHED, REFRESHED " gen=7; " REFRESHED " held=later" },
	  "7" },
	{ "so has a snapshot", { "", REFRESHED, REFRESHED " gen=7; data snapshot on=b" }, "7" },
	{ "and a standby on another machine",
	  { "", REFRESHED, REFRESHED " gen=7; data standby scheduled; data partial" },
	  "7" },
	{ "or of another volume",
	  { "", REFRESHED, "logs standby on=b scheduled; " REFRESHED " ns=blog" },
	  "" },
	{ "a first standby was not in the question", { "", "data partial on=b", REFRESHED }, "" },
	{ "a generation means that copy alone", { "gen=5", REFRESHED, REFRESHED " gen=7" }, "" },
	{ "so does prune",
	  { "prune", "data live; data standby scheduled", "data standby scheduled gen=7" },
	  "" },
};

static void decide_turns(const struct words *options, const char *const *input,
			 struct strbuf *result)
{
	const struct deletion deletion = deletion_of(options, input[1]);
	struct scene scene;
	const struct inventory *current = scene_parse(&scene, input[2]);

	for (size_t i = 0; i < current->n_items; i++)
		if (selection_takes_turns(&deletion, current, &scene.items[i]))
			put_number(result, "", scene.items[i].generation);
}

int main(void)
{
	ROWS_CHECK(turns_rows, decide_turns);
	ROWS_CHECK(targets_rows, decide_targets);
	ROWS_CHECK(changes_rows, decide_changes);
	ROWS_CHECK(guards_rows, decide_guards);
	return tap_done();
}
