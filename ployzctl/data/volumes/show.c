/* `ployzctl volume ls` and `show`: the records, copies and moves of volumes. */
#include "ployzctl/client/copies/states.h"
#include "ployzctl/data/volumes/volumes.h"

static void add_row(struct table *table, const struct inventory_item *item)
{
	const struct head_volume *record = item->record;
	_cleanup_free_ char *name = xasprintf("%s/%s", item->ns, item->volume);
	_cleanup_free_ char *generation = xasprintf("%lld", (long long)item->generation);
	_cleanup_free_ char *size = inventory_size(item), *users = inventory_users(item);
	const struct capture *capture = item->copy ? item->copy->capture : NULL;
	_cleanup_free_ char *age = capture ? age_of(capture->taken, time_now_usec()) : NULL;
	int driver = item->copy ? item->copy->driver : VOLUME_AUTO;

	if (record)
		driver = record->driver;
	table_row(table, name, item->machine, item_state_names[item->state],
		  volume_driver_names[driver == VOLUME_AUTO ? VOLUME_DIR : driver], size, users,
		  capture ? capture->name : NULL, age, generation,
		  record ? volume_mode_names[record->mode] : NULL,
		  item->copy ? item->copy->engine_name : NULL);
}

static void print_table(const struct inventory *inventory)
{
	const char *const heading[] = {
		"VOLUME",   "MACHINE", "STATE",	     "DRIVER", "SIZE",		"USERS",
		"SNAPSHOT", "AGE",     "GENERATION", "MODE",   "ENGINE-VOLUME", NULL,
	};
	_cleanup_(table_clear) struct table table = { 0 };

	table_init(&table, heading);
	table.optional = "MODE,ENGINE-VOLUME,GENERATION,DRIVER,AGE,USERS";
	for (size_t i = 0; i < inventory->n_items; i++)
		add_row(&table, &inventory->items[i]);
	table_print(&table);
}

/* Returns EXIT_NO if the list may be incomplete, or a record has no data. */
static int report_problems(const struct inventory *inventory)
{
	bool failed;

	fflush(stdout);
	failed = lookup_report_silent(inventory, NULL, NEXT_STATUS);
	for (size_t i = 0; i < inventory->n_items; i++) {
		const struct inventory_item *item = &inventory->items[i];
		_cleanup_(failure_clear) struct failure problem = FAILURE_INIT;

		if (advice_problem(inventory, item, &problem)) {
			session_report(&problem);
			failed |= item->record != NULL;
		} else if (item->copy && item->copy->error) {
			session_refuse(FAILURE_NOT_READY, NULL, "volume %s/%s on machine %s: %s",
				       item->ns, item->volume, item->machine, item->copy->error);
		} else if (advice_note(item, &problem)) {
			terminal_line(stderr, "%s%s%s", problem.message, problem.hint ? "; " : "",
				      problem.hint ?: "");
		}
	}
	return failed ? EXIT_NO : EXIT_DONE;
}

int verb_volume_ls(struct ployzctl *ctl, const struct command *command)
{
	_cleanup_(inventory_clear) struct inventory inventory = { 0 };
	int code = session_open(ctl);
	const char *ns = command->words[0];

	if (!code)
		code = lookup_copies(ctl, ns, NULL, INVENTORY_SIZES, &inventory);
	if (!code)
		code = lookup_check_namespace(&inventory, ns);
	if (code)
		return code;
	if (!ctl->options.json)
		print_table(&inventory);
	for (size_t i = 0; ctl->options.json && i < inventory.n_items; i++)
		session_json_value(inventory_json(&inventory.items[i]));
	return report_problems(&inventory);
}

/* --- show */

static void print_move(const struct history *history, size_t index)
{
	static const char *const outcomes[] = {
		[HISTORY_COMMITTED] = "committed",
		[HISTORY_FAILED] = "not committed",
		[HISTORY_OPEN] = "in progress",
		[HISTORY_UNKNOWN] = "the log no longer has the outcome",
	};
	const struct volume_move *move = history->moves[index];
	_cleanup_free_ char *subject = history_subject(move), *figures = history_figures(move);
	_cleanup_free_ char *proof = history_proof(move->proof, move->contents);

	terminal_line(stdout, "%s: %s", subject, outcomes[history_outcome(history, index)]);
	terminal_line(stdout, "  deploy %s by %s at %s", move->deploy,
		      move->operator_ ? move->operator_ : "-", move->at ? move->at : "-");
	if (figures)
		terminal_line(stdout, "  %s", figures);
	if (figures || move->proof != PROOF_NONE)
		terminal_line(stdout, "  %s", proof);
}

static void print_captures(const struct inventory *inventory)
{
	bool first = true;

	for (size_t i = 0; i < inventory->n_items; i++) {
		const struct inventory_item *item = &inventory->items[i];
		const struct capture *capture = item->copy ? item->copy->capture : NULL;
		_cleanup_free_ char *proof = capture ? history_proof(capture->proof, NULL) : NULL;

		if (!capture)
			continue;
		if (first)
			terminal_newline(stdout);
		first = false;
		if (capture->kind == CAPTURE_STANDBY)
			terminal_line(stdout, "standby on %s: %s", item->machine, proof);
		else
			terminal_line(stdout, "snapshot %s on %s: %s", capture->name, item->machine,
				      proof);
	}
}

static void print_states(const struct inventory *inventory, const char *ns, const char *volume)
{
	const char *const heading[] = { "STATE-OF", "UNCHANGED-UNTIL", "REVISION",
					"MACHINE",  "REMARK",	       NULL };
	_cleanup_(table_clear) struct table table = { 0 };
	size_t count = 0;
	_cleanup_free_ struct volume_state *states = states_list(inventory, volume, &count);
	bool has_moment = false;

	table_init(&table, heading);
	for (const struct volume_state *state = states; state < states + count; state++) {
		_cleanup_free_ char *first = since_format(state->first_usec);
		_cleanup_free_ char *last = state->last_usec > state->first_usec
						    ? since_format(state->last_usec)
						    : NULL;

		has_moment |= state->moment != NULL;
		table_row(&table, first, last, NUMBER_TEXT(state->revision), state->item->machine,
			  states_remark(state));
	}
	if (!has_moment)
		return;
	terminal_newline(stdout);
	table_print(&table);
	terminal_line(stdout, "to open one, run `ployzctl branch %s NEW --at TIME`", ns);
}

static void note_lost_states(const struct inventory *inventory)
{
	for (size_t i = 0; i < inventory->n_machines; i++) {
		const struct volume_listed *listed = inventory->machines[i].listed;

		for (size_t j = 0; listed && j < listed->n_timelines; j++)
			if (listed->timelines[j].ended)
				terminal_line(stderr, "machine %s lost earlier states at %s: %s",
					      inventory->machines[i].id,
					      listed->timelines[j].ended_at ?: "-",
					      listed->timelines[j].ended);
	}
}

static void print_json(const char *ns, const char *volume, const struct inventory *inventory,
		       const struct history *history)
{
	json_t *copies = json_array(), *moves = json_array();

	for (size_t i = 0; i < inventory->n_items; i++)
		json_array_append_new(copies, inventory_json(&inventory->items[i]));
	for (size_t i = 0; i < history->n_moves; i++) {
		json_t *move = codec_encode(&volume_move_schema, history->moves[i]);

		json_object_set_new(
			move, "outcome",
			json_string(history_outcome_names[history_outcome(history, i)]));
		json_array_append_new(moves, move);
	}
	session_json_value(json_pack("{s:s, s:s, s:o, s:o, s:o}", "namespace", ns, "volume", volume,
				     "copies", copies, "moves", moves, "states",
				     states_json(inventory, volume)));
}

/* A volume without a record and without copies may still be in a backup. */
static void offer_backup(struct ployzctl *ctl, struct inventory *inventory, const char *ns,
			 const char *volume)
{
	const struct snapshot_head *at = snapshot_head(inventory->snapshot, ns);
	_cleanup_free_ char *offer = NULL;

	if (!at || inventory->n_items)
		return;
	inventory_read_release(ctl, at->head, inventory);
	offer = advice_offer(
		inventory, &(struct inventory_item){ .ns = ns, .volume = volume, .head = at->head },
		NULL);
	if (offer)
		terminal_line(stderr, "volume %s/%s has been deleted; %s", ns, volume, offer);
}

static int show(struct ployzctl *ctl, const char *ns, const char *volume)
{
	_cleanup_(inventory_clear) struct inventory inventory = { .with_timelines = true };
	_cleanup_(history_clear) struct history history = { 0 };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (inventory_gather(ctl, ns, volume, INVENTORY_SIZES, &inventory, &failure) < 0 ||
	    inventory_read_history(ctl, inventory.snapshot, ns, volume, &history, &failure) < 0)
		return await_report(ctl, &failure);
	offer_backup(ctl, &inventory, ns, volume);
	if (!inventory.n_items && !history.n_moves)
		return lookup_not_found(&inventory, ns, volume, NULL);
	if (ctl->options.json) {
		print_json(ns, volume, &inventory, &history);
		return report_problems(&inventory);
	}
	print_table(&inventory);
	print_captures(&inventory);
	print_states(&inventory, ns, volume);
	if (history.n_moves)
		terminal_newline(stdout);
	for (size_t i = 0; i < history.n_moves; i++)
		print_move(&history, i);
	note_lost_states(&inventory);
	return report_problems(&inventory);
}

int verb_volume_show(struct ployzctl *ctl, const struct command *command)
{
	_cleanup_free_ char *ns = NULL, *volume = NULL;
	int code = lookup_argument(command->words[0], &ns, &volume);

	if (!code)
		code = session_open(ctl);
	return code ? code : show(ctl, ns, volume);
}
