/* `ployzctl offsite choose`: decides which of two writers' backups the cluster continues. */
#include "ployzctl/data/offsite/offsite.h"

static const struct config_row rows[] = {
	OPTION_YES(""),
	OPTION_WAIT,
	CONFIG_END,
};
const struct verb_options options_offsite_choose = { rows, 0, NULL };

/* Rebuilds the store's record of the last backups from the chosen side, because a restore now uses
 * that side. Keeps the old record after a failure. */
static int take_side(struct backup_source *source, struct turn *turn, struct failure *failure)
{
	_cleanup_(strv_freep) char **namespaces =
		listed_backup_namespaces(backup_list_find(&source->list, NULL, INT64_MAX));
	_cleanup_(offsite_state_freep) struct offsite_state *before =
		codec_copy(&offsite_state_schema, turn->state);
	int r = 0;

	turn_forget_backups(turn, source->recovery->repository);
	for (char **ns = namespaces; r == 0 && ns && *ns; ns++) {
		const struct catalogue *catalogue = NULL;

		if (!backup_list_find(&source->list, *ns, INT64_MAX))
			continue;
		r = source_catalogue(source, *ns, &catalogue, failure);
		if (r == 0)
			saved_note(turn->state, catalogue, catalogue_namespace(catalogue, *ns),
				   false);
	}
	if (r < 0) {
		offsite_state_free(turn->state);
		turn->state = steal(before);
	}
	return r;
}

static void print_choice(const struct backup_source *source)
{
	const struct listed_backup *last = backup_list_find(&source->list, NULL, INT64_MAX);
	_cleanup_free_ char *time = last ? offsite_time(last->began_s) : NULL;

	if (last)
		terminal_line(stderr, "the next backup follows backup %lld of %s",
			      (long long)last->number, time);
	terminal_line(stderr, "the backups of the other side stay, and only --side restores them");
	if (last && source->other_side)
		terminal_line(stderr,
			      "the volumes keep their data; to give them that of this backup, run "
			      "`ployzctl offsite restore NS --side %s`",
			      last->id);
}

/* Records the choice, unless another command has changed the chain since the listing. Takes the
 * turn only now, because the turn would expire during the question to the operator. */
static int record(struct ployzctl *ctl, struct backup_source *source)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT, release = FAILURE_INIT;
	_cleanup_(turn_clear) struct turn turn = { 0 };
	int r = turn_take(ctl, &turn, &failure);

	if (r < 0)
		return await_report(ctl, &failure);
	if (turn.state->chain && turn.state->chain->serial != source->chain_serial)
		r = failure_set(
			&failure, FAILURE_STALE, NEXT_REPEAT,
			"cannot choose a side: another command has used the repository meanwhile");
	if (r == 0 && source->other_side)
		r = take_side(source, &turn, &failure);
	if (r == 0)
		chain_choose(&source->list, source->other_side, turn.state);
	if (turn_release(&turn, &release) < 0 || r < 0)
		return await_report(ctl, r < 0 ? &failure : &release);
	return 0;
}

int verb_offsite_choose(struct ployzctl *ctl, const struct command *command)
{
	const struct source_options options = { .side = command->words[0] };
	_cleanup_(source_clear) struct backup_source source = { 0 };
	bool has_choice = false;
	int code = session_open(ctl) ?: source_open(ctl, &options, &source);

	if (code)
		return code;
	if (source.list.undecided)
		return session_refuse(FAILURE_INVALID,
				      "name an id from the column SIDE of `ployzctl offsite ls`",
				      "cannot choose a side: this cluster has written neither");
	has_choice = source.other_side || chain_rival(&source.list);
	if (!has_choice && !backup_list_has_store(&source.list, source.origin->store))
		return session_refuse(FAILURE_NOT_FOUND, "run `ployzctl offsite ls`",
				      "cannot choose a side: this cluster has made no backup");
	if (has_choice)
		print_choice(&source);
	if (!session_confirm(ctl->options.yes || !has_choice,
			     "Continue this side, and let its old backups expire?", "choose a side",
			     &code))
		return code;
	code = record(ctl, &source);
	if (!code)
		terminal_line(ctl->options.json ? stderr : stdout, "%s",
			      has_choice
				      ? "the next backup removes old ones again"
				      : "nothing to choose: no other writer has made a new backup");
	return code;
}
