/* `ployzctl volume rm` and `prune`: delete a volume, or its snapshots and replaced copies. */
#include "lib/model/rules/prune.h"
#include "ployzctl/client/copies/selection.h"
#include "ployzctl/data/volumes/volumes.h"

struct rm_options {
	char *on;
	int64_t generation;
};
static const struct config_row rm_rows[] = {
	{ "on", CONFIG_STRING, offsetof(struct rm_options, on), NULL, "MACHINE",
	  "delete only what this machine has", 0, 0 },
	{ "generation", CONFIG_INT, offsetof(struct rm_options, generation), NULL, "N",
	  "delete only this generation", 1, INT64_MAX },
	OPTION_YES(""),
	OPTION_DEPLOY_WHY,
	OPTION_WAIT,
	CONFIG_END,
};
const struct verb_options options_volume_rm = { rm_rows, sizeof(struct rm_options), NULL };

/* --- rm */

/* Whether only replaced instances that are still stopping mount the copy. leased waits for those.
 * If the facts cannot be read, the refusal stands. */
static bool is_being_released(struct ployzctl *ctl, const struct inventory_item *item)
{
	_cleanup_free_ char *subject = subject_make(SUBJECT_INSTANCES, item->machine, item->ns);
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(instances_freep) struct instances *facts = NULL;

	if (await_entry(ctl, STREAM_FACTS, subject, 0, &instances_schema, &facts, &failure) < 0 ||
	    !facts)
		return false;
	for (char **user = item->copy->users; *user; user++) {
		const struct instance *instance = instances_find(facts, *user);

		if (!instance || !instance->retiring)
			return false;
	}
	return true;
}

/* leased refuses the same under its lease; this check comes before the question. */
static int refuse_mounted(const struct deletion *deletion, const char *what)
{
	for (size_t i = 0; i < deletion->n_targets; i++) {
		const struct inventory_item *item = deletion->targets[i];
		_cleanup_(failure_clear) struct failure why = FAILURE_INIT;

		if (volume_copy_check_unused(item->copy, item->head, item->machine, &why) < 0 &&
		    !is_being_released(deletion->ctl, item))
			return session_refuse(FAILURE_REFUSED, why.hint, "cannot %s: %s", what,
					      why.message);
	}
	return 0;
}

static bool is_guarded(const struct inventory *inventory)
{
	for (size_t i = 0; i < inventory->n_items; i++) {
		const struct inventory_item *item = &inventory->items[i];

		if (item->state == ITEM_LIVE && item->copy && item->copy->guarded)
			return true;
	}
	return false;
}

static int remove_volume(struct ployzctl *ctl, const struct rm_options *options, const char *ns,
			 const char *volume, const char *snapshot)
{
	_cleanup_(deletion_clear) struct deletion deletion = { .ctl = ctl,
							       .ns = ns,
							       .volume = volume,
							       .snapshot = snapshot,
							       .machine = options->on,
							       .generation = options->generation };
	_cleanup_free_ char *what = xasprintf("remove volume %s/%s", ns, volume);
	const struct inventory *inventory = &deletion.inventory;
	int code = deletion_find(&deletion);

	if (code)
		return code;
	if (!deletion.n_targets && streq(snapshot, STANDBY_NAME) && is_guarded(inventory))
		return deletion_release_guards(&deletion, inventory);
	if (!deletion.n_targets && snapshot)
		return lookup_no_snapshot(inventory, ns, volume, snapshot);
	if (!deletion.n_targets)
		return lookup_not_found(inventory, ns, volume, deletion.machine);
	code = refuse_mounted(&deletion, what);
	if (!code)
		code = deletion_confirm(&deletion, "Delete this for good?", what);
	return code ? code : deletion_run(&deletion);
}

int verb_volume_rm(struct ployzctl *ctl, const struct command *command)
{
	const struct rm_options *options = command->options;
	_cleanup_free_ char *ns = NULL, *volume = NULL;
	int code = lookup_argument(command->words[0], &ns, &volume);

	if (!code && options->on)
		code = machine_argument(options->on);
	if (!code)
		code = session_open(ctl);
	return code ? code : remove_volume(ctl, options, ns, volume, command->words[1]);
}

/* --- prune */

struct prune_options {
	uint64_t older_than;
};
static const struct config_row prune_rows[] = {
	{ "older-than", CONFIG_DURATION, offsetof(struct prune_options, older_than), NULL,
	  "DURATION",
	  "delete only what was taken or replaced more than this time ago\n"
	  "The age follows this machine's clock. A copy without a recorded time is kept.",
	  0, 0 },
	OPTION_YES(""),
	CONFIG_END,
};
const struct verb_options options_volume_prune = { prune_rows, sizeof(struct prune_options), NULL };

static void report_kept(const struct inventory_item *item, const char *command)
{
	_cleanup_free_ char *text = inventory_describe(item);

	terminal_line(stderr, "not pruned: %s; to delete it, run `ployzctl %s`", text, command);
}

static int prune(struct ployzctl *ctl, const char *ns, uint64_t age_usec)
{
	_cleanup_(deletion_clear) struct deletion deletion = {
		.ctl = ctl,
		.ns = ns,
		.prune = true,
		.before_usec = selection_before(time_now_usec(), age_usec),
	};
	const struct inventory *inventory = &deletion.inventory;
	int code = deletion_find(&deletion);

	if (!code)
		code = lookup_check_namespace(inventory, ns);
	if (code)
		return code;
	for (size_t i = 0; i < inventory->n_items; i++) {
		const struct inventory_item *item = &inventory->items[i];
		_cleanup_(failure_clear) struct failure kept = FAILURE_INIT;
		_cleanup_free_ char *command = inventory_rm_command(item);

		if (item->copy && advice_problem(inventory, item, &kept))
			session_refuse(FAILURE_NOT_READY, kept.hint, "not pruned: %s",
				       kept.message);
		else if (item->copy && inventory_may_prune(inventory, item) &&
			 prune_keeps(item->copy))
			report_kept(item, command);
		else if (ctl->schedule && item->discarded && advice_has_own_writes(item))
			terminal_line(stderr,
				      "not pruned: volume %s/%s on machine %s has writes that a "
				      "restore has discarded; to delete it, run `ployzctl %s`",
				      item->ns, item->volume, item->machine, command);
	}
	if (deletion.n_targets)
		code = deletion_confirm(&deletion, "Delete these copies for good?",
					"delete the old copies");
	else if (!ctl->options.json)
		terminal_line(stdout, "nothing to prune");
	return code ? code : deletion_run(&deletion);
}

int verb_volume_prune(struct ployzctl *ctl, const struct command *command)
{
	const struct prune_options *options = command->options;

	return session_open(ctl) ?: prune(ctl, command->words[0], options->older_than);
}
