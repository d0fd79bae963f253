/* `ployzctl volume restore` and `migrate --from-standby`: choose snapshots, say what will be lost,
 * and deploy with their data. */
#include "ployzctl/data/volumes/restore.h"

#include "lib/model/rules/copy-ranking.h"
#include "ployzctl/client/deploy/mistakes.h"
#include "ployzctl/data/volumes/renewal.h"

void restore_clear(struct restore *restore)
{
	earlier_clear(&restore->earlier);
	filling_clear(&restore->filling);
	inventory_clear(&restore->inventory);
	strv_free(restore->losses);
	strv_free(restore->replaced);
	strbuf_clear(&restore->loss.copies);
	free(restore->what);
}

int restore_begin(struct restore *restore, struct ployzctl *ctl, const char *ns, char *what)
{
	int code = lookup_copies(ctl, ns, NULL, INVENTORY_STATES, &restore->inventory);

	restore->what = what;
	restore->earlier.ctl = ctl;
	restore->earlier.ns = ns;
	restore->earlier.what = what;
	restore->filling.task = (struct deploy_task){ .ctl = ctl,
						      .approved = true,
						      .verb = VERB_RESTORE,
						      .subject = SUBJECT_VOLUME_RESTORE };
	if (!code)
		restore->filling.task.plan_seq = lookup_sequence(&restore->inventory, ns);
	return code;
}

static void add_loss(struct restore *restore, const struct inventory_item *snapshot)
{
	const struct inventory_item *record =
		inventory_record(&restore->inventory, snapshot->volume);
	const struct capture *capture = snapshot->copy->capture;
	const uint64_t now_usec = time_now_usec();
	const int64_t epoch = ancestry_epoch(snapshot->copy);
	_cleanup_free_ char *age = age_of(capture->taken, now_usec);
	char *newer =
		advice_newer(&restore->inventory, snapshot->ns, snapshot->volume, snapshot->copy);

	loss_add(&restore->loss, snapshot, now_usec);
	if (newer)
		strv_push(&restore->losses, newer);
	if (inventory_ancestry(snapshot) != ANCESTRY_ANCESTOR)
		strv_push(&restore->losses, xasprintf("warning: snapshot %s of volume %s/%s %s",
						      capture->name, snapshot->ns, snapshot->volume,
						      ancestry_text(inventory_ancestry(snapshot))));
	else if (record && snapshot->state == ITEM_STANDBY &&
		 ancestry_gap_of(record->record, epoch, epoch))
		strv_push(&restore->losses,
			  xasprintf("warning: the standby of volume %s/%s has writes that a "
				    "restore has discarded, and they return with it",
				    snapshot->ns, snapshot->volume));
	strv_push(
		&restore->losses,
		xasprintf("volume %s/%s returns to its data of %s (%s old, %s) and loses all later "
			  "writes%s%s",
			  snapshot->ns, snapshot->volume, capture->taken ? capture->taken : "-",
			  age ? age : "-", capture->name,
			  record && record->copy ? "; its current data is kept until it is pruned, "
						   "on machine "
						 : "",
			  record && record->copy ? record->machine : ""));
}

/* leased refuses the same; this check comes before the question. */
static int check_ancestry(const struct restore *restore, const struct inventory_item *item)
{
	_cleanup_free_ char *hint = NULL;

	if (restore->generation || !choice_needs_generation(item))
		return 0;
	hint = ancestry_snapshot_step(item->copy, item->machine);
	lookup_report_silent(&restore->inventory, NULL, NEXT_STATUS);
	return session_refuse(FAILURE_REFUSED, hint, "cannot %s: the standby on machine %s %s",
			      restore->what, item->machine,
			      ancestry_text(inventory_ancestry(item)));
}

static int refuse_silent_home(const struct restore *restore, const struct inventory_item *record)
{
	_cleanup_free_ char *hint = advice_offer(&restore->inventory, record, NULL);

	if (!hint)
		hint = xasprintf(
			"start that machine; if it is dead, first run `ployzctl machine rm "
			"--force %s`",
			record->machine);
	return session_refuse(FAILURE_UNREACHABLE, hint,
			      "cannot %s: machine %s, which has volume %s, does not answer",
			      restore->what, record->machine, record->volume);
}

static void add_replaced(struct restore *restore, const struct inventory_item *record,
			 const struct inventory_item *snapshot, bool is_standby)
{
	strv_push(&restore->replaced, xstrdup(snapshot->volume));
	if (record && strv_count(record->record->standbys) && !is_standby)
		strv_push(&restore->losses,
			  xasprintf("the standbys of volume %s/%s are refreshed afterwards",
				    snapshot->ns, snapshot->volume));
}

int restore_add_at_home(struct restore *restore, const struct inventory_item *snapshot)
{
	const struct inventory_item *record =
		inventory_record(&restore->inventory, snapshot->volume);
	const char *machine = choice_machine(record, snapshot);
	const int code = check_ancestry(restore, snapshot);

	if (code || !machine)
		return code ?: refuse_silent_home(restore, record);
	add_loss(restore, snapshot);
	filling_add(&restore->filling, snapshot, machine, restore->generation != 0);
	add_replaced(restore, record, snapshot, snapshot->state == ITEM_STANDBY);
	return 0;
}

static int add_state(struct restore *restore, const struct volume_state *state)
{
	const struct inventory_item *item = state->item;
	const struct inventory_item *record = inventory_record(&restore->inventory, item->volume);
	const char *machine = choice_machine(record, item);
	const uint64_t usec = states_time_usec(state, restore->earlier.query.at_usec);
	struct deploy_task *task = &restore->filling.task;
	_cleanup_free_ char *time = since_format(usec);
	_cleanup_free_ char *age = loss_age(time_now_usec() - MIN2(usec, time_now_usec()));

	if (!machine)
		return refuse_silent_home(restore, record);
	strv_push(&restore->losses,
		  xasprintf("volume %s/%s returns to its data of %s and loses the writes of the "
			    "last %s%s%s",
			    item->ns, item->volume, time, age,
			    record->copy
				    ? "; its current data is kept until it is pruned, on machine "
				    : "",
			    record->copy ? record->machine : ""));
	*array_add(task->fills, task->n_fills) = earlier_fill(state, machine);
	add_replaced(restore, record, item, state->moment && !state->moment->undo_bytes);
	return 0;
}

int restore_add_states(struct restore *restore)
{
	_cleanup_(strv_freep) char **warnings =
		earlier_warnings(&restore->earlier, &restore->inventory);
	int code = 0;

	for (size_t i = 0; !code && i < restore->earlier.count; i++)
		code = add_state(restore, &restore->earlier.states[i]);
	for (char **line = warnings; line && *line; line++)
		strv_push(&restore->losses, xstrdup(*line));
	return code;
}

/* Returns the epoch of the snapshot that a fill reads. */
static int64_t epoch_of(const struct restore *restore, const struct fill *fill)
{
	for (size_t i = 0; i < restore->inventory.n_items; i++) {
		const struct inventory_item *item = &restore->inventory.items[i];

		if (streq(item->volume, fill->volume) && streq(item->machine, fill->from) &&
		    item->generation == fill->generation)
			return ancestry_epoch(item->copy);
	}
	return 0;
}

static void warn_of_instants(struct restore *restore, const char *ns)
{
	const struct deploy_task *task = &restore->filling.task;

	for (size_t i = 1; i < task->n_fills; i++) {
		if (epoch_of(restore, &task->fills[i]) == epoch_of(restore, &task->fills[0]))
			continue;
		strv_push(&restore->losses,
			  xasprintf("warning: the copies of volumes %s and %s are of different "
				    "instants, so their data may not match; `ployzctl volume "
				    "standby %s --on MACHINE` takes all at one instant",
				    task->fills[0].volume, task->fills[i].volume, ns));
		return;
	}
}

static bool has_volume_to_fill(const struct restore *restore, const char *machine)
{
	const struct deploy_task *task = &restore->filling.task;

	for (size_t i = 0; i < task->n_fills; i++) {
		const struct inventory_item *record =
			inventory_record(&restore->inventory, task->fills[i].volume);

		if (record && streq(record->machine, machine))
			return true;
	}
	return false;
}

static void warn_of_silence(struct restore *restore)
{
	for (size_t i = 0; i < restore->inventory.n_machines; i++) {
		const struct inventory_machine *machine = &restore->inventory.machines[i];

		if (!machine->listed && !has_volume_to_fill(restore, machine->id))
			strv_push(&restore->losses,
				  xasprintf("warning: machine %s does not answer, and may have a "
					    "newer standby",
					    machine->id));
	}
}

static int refuse_loss(const struct restore *restore)
{
	_cleanup_free_ char *age = loss_age(restore->loss.age_usec);
	_cleanup_free_ char *loss = loss_text(&restore->loss, age);
	_cleanup_free_ char *hint =
		xasprintf("if the machine cannot return and these writes may be "
			  "lost, repeat the command with --accept-loss %s",
			  loss);

	return session_refuse(FAILURE_STALE, hint,
			      "cannot %s: it loses the writes of the last %s, and this loss was "
			      "not accepted",
			      restore->what, age);
}

/* The restore has succeeded, so a record that cannot be read only omits the advice. */
static void advise_backup(const struct restore *restore)
{
	const struct deploy_task *task = &restore->filling.task;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(offsite_state_freep) struct offsite_state *state = nullptr;

	if (task->ctl->ended || schedules_read_offsite(task->ctl, &state, &failure) < 0 || !state)
		return;
	if (offsite_saved_of(state, task->manifest->ns))
		terminal_line(stderr, "the newest off-site backup is from before the restore, and "
				      "may have the discarded writes; to save the restored data, "
				      "run `ployzctl offsite backup`");
}

int restore_finish(struct restore *restore, const char *question)
{
	const struct global_options *options = &restore->filling.task.ctl->options;
	int code = filling_plan(&restore->filling);

	if (!code && restore->filling.task.to)
		code = mistakes_confirm_rollback(&restore->filling.task);
	if (code)
		return code;
	if (!restore->earlier.count &&
	    streq(restore->filling.task.fills[0].snapshot, STANDBY_NAME)) {
		warn_of_instants(restore, restore->filling.task.plan->ns);
		warn_of_silence(restore);
	}
	for (char **line = restore->losses; line && *line; line++)
		terminal_line(stderr, "%s", *line);
	if (restore->accepted && !loss_is_accepted(&restore->loss, restore->accepted))
		return refuse_loss(restore);
	if (options->dry_run ||
	    !session_confirm(options->yes || restore->accepted, question, restore->what, &code))
		return code;
	code = earlier_rebuild(&restore->earlier, restore->filling.task.fills,
			       restore->filling.task.n_fills)
		       ?: deploy_task_submit(&restore->filling.task);
	earlier_clear(&restore->earlier);
	if (!restore->filling.task.committed || !restore->replaced)
		return code;
	renewal_run(restore->filling.task.ctl, restore->filling.task.manifest->ns,
		    restore->replaced);
	advise_backup(restore);
	return code;
}

int restore_not_found(const struct restore *restore, const char *ns, const char *hint,
		      const char *reason)
{
	_cleanup_free_ char *list =
		xasprintf("run `ployzctl volume ls %s` to list the snapshots", ns);

	lookup_report_silent(&restore->inventory, NULL, NEXT_STATUS);
	return session_refuse(FAILURE_NOT_FOUND, hint ? hint : list, "cannot %s: %s", restore->what,
			      reason);
}

/* --- volume restore */

struct restore_options {
	int64_t generation;
	char *at;
};
static const struct config_row rows[] = {
	{ "at", CONFIG_STRING, offsetof(struct restore_options, at), NULL, "TIME",
	  "in place of a snapshot, use the newest state up to this time, such as 14:02 or 10m\n"
	  "For a whole namespace, each volume needs such a state, unless it is shared or has "
	  "`backup: false`.",
	  0, 0 },
	{ "generation", CONFIG_INT, offsetof(struct restore_options, generation), NULL, "N",
	  "use this one of several snapshots or standbys with that name\n"
	  "The option needs NS/VOLUME, and also selects a copy from which the volume does not "
	  "descend. `volume ls -o wide` shows the generations.",
	  1, INT64_MAX },
	OPTION_YES(""),
	OPTION_DEPLOY_WHY,
	OPTION_WAIT,
	CONFIG_END,
};
const struct verb_options options_volume_restore = { rows, sizeof(struct restore_options), NULL };

/* A machine that does not answer may have a part of the snapshot. */
static int check_others(struct restore *restore, const char *name)
{
	for (size_t i = 0; i < restore->inventory.n_items; i++) {
		const struct inventory_item *item = &restore->inventory.items[i];

		if (!item->record ||
		    inventory_snapshot(&restore->inventory, item->volume, name, NULL))
			continue;
		if (item->state == ITEM_UNREACHABLE)
			return session_refuse(
				FAILURE_UNREACHABLE,
				"start that machine, or restore single volumes with NS/VOLUME",
				"cannot %s: machine %s, which has volume %s, does not answer",
				restore->what, item->machine, item->volume);
		strv_push(&restore->losses,
			  xasprintf("volume %s/%s has no such snapshot, and keeps its current data",
				    item->ns, item->volume));
	}
	return 0;
}

static int restore_named(struct ployzctl *ctl, const struct restore_options *options,
			 const char *ns, const char *volume, const char *name)
{
	_cleanup_(restore_clear) struct restore restore = { .generation = options->generation };
	const struct inventory *inventory = &restore.inventory;
	int code = restore_begin(&restore, ctl, ns,
				 xasprintf("restore %s%s%s from snapshot %s", ns, volume ? "/" : "",
					   volume ? volume : "", name));

	for (size_t i = 0; !code && i < inventory->n_items; i++) {
		const struct inventory_item *item = &inventory->items[i];

		if (restore.generation && restore.filling.task.n_fills)
			break;
		if (choice_is_named(inventory, item, volume, name, restore.generation))
			code = restore_add_at_home(&restore, item);
	}
	if (!code && !restore.losses)
		code = restore_not_found(&restore, ns, NULL, "there is no such snapshot");
	if (!code && !volume)
		code = check_others(&restore, name);
	if (!code)
		code = filling_redeploy(&restore.filling, inventory, ns, restore.what);
	return code ? code : restore_finish(&restore, "Stop the services, and replace their data?");
}

/* A backup replaces one volume, or the whole namespace with its code. */
static int restore_backup(struct restore *restore, const struct earlier_backups *backups,
			  char **volumes, char *at)
{
	const char *ns = restore->earlier.ns;
	_cleanup_free_ char *target = xasprintf("%s/%s", ns, volumes[0]);
	_cleanup_free_ char *hint = xasprintf(
		"to return to its code too, run `ployzctl offsite restore %s --at %s`; or name one "
		"volume",
		ns, at);

	if (volumes[1])
		return session_refuse(FAILURE_REFUSED, hint,
				      "cannot %s: the newest state up to that time is in an "
				      "off-site backup",
				      restore->what);
	return backups->restore(restore->earlier.ctl,
				&(struct backup_request){ .target = target, .at = at });
}

/* Without `volume`, those that are shared or have `backup: false` may lack a state. */
static int restore_at(struct ployzctl *ctl, const struct earlier_backups *backups, const char *ns,
		      const char *volume, const char *time)
{
	_cleanup_(restore_clear) struct restore restore = { .inventory.with_timelines = true };
	const struct inventory *inventory = &restore.inventory;
	_cleanup_(strv_freep) char **volumes = NULL;
	_cleanup_free_ char *backup = NULL;
	const char *lacking = NULL;
	int code = earlier_parse_time(&restore.earlier, time)
			   ?: session_open(ctl)
			   ?: restore_begin(&restore, ctl, ns,
				    xasprintf("restore %s%s%s", ns, volume ? "/" : "", volume ?: ""))
			   ?: lookup_check_namespace(inventory, ns);

	for (size_t i = 0; !code && i < inventory->n_items; i++) {
		const struct inventory_item *item = &inventory->items[i];

		if (item != inventory_record(inventory, item->volume) ||
		    (volume && !streq(item->volume, volume)))
			continue;
		if (earlier_add(&restore.earlier, inventory, item->volume) || volume ||
		    (item->record->mode != VOLUME_SHARED && !item->record->unsaved))
			strv_push(&volumes, xstrdup(item->volume));
		else
			strv_push(&restore.losses, xasprintf("volume %s/%s has no such state, and "
							     "keeps its current data",
							     ns, item->volume));
	}
	if (code || !volumes)
		return code
			       ?: volume ? lookup_not_found(inventory, ns, volume, NULL)
					 : earlier_refuse(&restore.earlier, inventory, NULL);
	for (char **name = volumes; !lacking && *name; name++)
		lacking = earlier_get(&restore.earlier, *name) ? NULL : *name;
	backup = earlier_find_backup(&restore.earlier, inventory, backups, lacking);
	if (backup)
		return restore_backup(&restore, backups, volumes, backup);
	if (lacking)
		return earlier_refuse(&restore.earlier, inventory, lacking);
	return restore_add_states(&restore)
		       ?: filling_redeploy(&restore.filling, inventory, ns, restore.what)
		       ?: restore_finish(&restore, "Stop the services, and replace their data?");
}

int restore_run(struct ployzctl *ctl, const struct command *command,
		const struct earlier_backups *backups)
{
	const struct restore_options *options = command->options;
	_cleanup_free_ char *ns = NULL, *volume = NULL;
	int code = options->generation ? lookup_argument(command->words[0], &ns, &volume)
				       : lookup_target(command->words[0], &ns, &volume);

	if (code)
		return code;
	if (options->at && (command->words[1] || options->generation))
		return session_refuse(
			FAILURE_INVALID,
			"give only one of them, and put a time with a space in quotes",
			"cannot use --at: the command also names a snapshot");
	if (options->at)
		return restore_at(ctl, backups, ns, volume, options->at);
	if (!command->words[1])
		return session_refuse(FAILURE_INVALID, "name a snapshot, or a time with --at",
				      "cannot run `volume restore`: an argument is missing");
	return session_open(ctl) ?: restore_named(ctl, options, ns, volume, command->words[1]);
}

/* --- migrate --from-standby */

/* Without a machine, the newest standby chooses one. */
static int check_standby(struct restore *restore, const char *ns, const char *service,
			 const char *volume, const char **machine)
{
	const struct inventory_item *record = inventory_record(&restore->inventory, volume);
	const struct inventory_item *item =
		inventory_snapshot(&restore->inventory, volume, STANDBY_NAME, *machine);
	_cleanup_free_ char *reason =
		xasprintf("volume %s has no standby%s%s", volume, *machine ? " on machine " : "",
			  *machine ? *machine : "");
	_cleanup_free_ char *hint = xasprintf(
		"to keep all its data, run `ployzctl migrate %s/%s --to MACHINE`", ns, service);

	if (record && volume_copy_is_complete(record->copy))
		return session_refuse(FAILURE_REFUSED, hint,
				      "cannot %s: machine %s answers, and has volume %s",
				      restore->what, record->machine, volume);
	if (!item) {
		_cleanup_free_ char *offer =
			record ? advice_offer(&restore->inventory, record, NULL) : NULL;

		return restore_not_found(restore, ns, offer, reason);
	}
	*machine = item->machine;
	add_loss(restore, item);
	return check_ancestry(restore, item);
}

/* `volumes` is the service's group, and `machine` may be NULL. */
static int add_standbys(struct restore *restore, const char *ns, const struct service *service,
			char *const *volumes, const char *machine)
{
	struct deploy_task *task = &restore->filling.task;
	const struct head *head = snapshot_head(restore->inventory.snapshot, ns)->head;
	const struct inventory_item first = { .ns = ns,
					      .volume = volumes[0],
					      .head = head,
					      .record = head_volume(head, volumes[0], NULL) };
	_cleanup_free_ struct copy_holder *machines = NULL;
	struct copy_search search =
		advice_copy_search(&restore->inventory, &first, NULL, &machines);
	struct ranked_copy choice = { .service = service };
	int code = 0;

	search.manifest = task->manifest;
	choice.machine = copy_ranking_failover_machine(&search, service);
	if (!machine && choice.machine)
		machine = choice.machine->member->id;
	for (; !code && *volumes; volumes++)
		code = check_standby(restore, ns, service->name, *volumes, &machine);
	if (code)
		return code;
	for (size_t i = 0; i < search.n_machines; i++)
		if (streq(machines[i].member->id, machine))
			choice.machine = &machines[i];
	task->fills = copy_ranking_fills(&search, &choice, &task->n_fills);
	return 0;
}

int restore_standby(struct ployzctl *ctl, const char *ns, const char *service, const char *machine,
		    const char *accepted)
{
	_cleanup_(restore_clear) struct restore restore = { .accepted = accepted };
	_cleanup_(strv_freep) char **volumes = NULL;
	_cleanup_free_ char *show = xasprintf("run `ployzctl ns show %s`", ns);
	const struct manifest *manifest;
	int code = restore_begin(&restore, ctl, ns,
				 xasprintf("continue service %s/%s on a standby", ns, service));

	if (!code)
		code = filling_redeploy(&restore.filling, &restore.inventory, ns, restore.what);
	if (code)
		return code;
	manifest = restore.filling.release->manifest;
	volumes = copy_ranking_group(manifest, manifest_service(manifest, service));
	if (!volumes)
		return session_refuse(FAILURE_NOT_FOUND, show, "cannot %s: %s", restore.what,
				      manifest_service(manifest, service)
					      ? "it mounts no volume that can have one"
					      : "there is no such service");
	code = add_standbys(&restore, ns, manifest_service(manifest, service), volumes,
			    machine ? lookup_machine(ctl, &restore.inventory, machine) : NULL);
	return code ? code : restore_finish(&restore, "Continue with the data of the standby?");
}
