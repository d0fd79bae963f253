/* `ployzctl offsite restore`: brings back a whole cluster, or a namespace or volume in a running
 * one. It checks all that it can before the question, and each step finds what an earlier command
 * has done. */
#include "lib/model/rules/safeguards.h"
#include "ployzctl/data/offsite/restore.h"
#include "ployzctl/data/redeploy/branch-rules.h"
#include "ployzctl/data/redeploy/redeploy.h"
#include "ployzctl/data/volumes/renewal.h"

struct recovering {
	struct ployzctl *ctl;
	const struct restore_options *options;
	char *only;   /* NULL: the whole cluster */
	char *volume; /* NULL: all of that namespace */
	struct backup_source source;
	const struct catalogue *newest; /* of those that are used */
	struct inventory inventory;
	struct layout layout;
	struct restoration *restorations;
	size_t count;
	char **lacking;		     /* namespaces that are in no backup */
	struct branch_values values; /* for --as */
	bool imported;		     /* the records of the cluster itself */
	int code;		     /* of the first failure */
};

static void recovering_clear(struct recovering *recovering)
{
	for (size_t i = 0; i < recovering->count; i++)
		restoration_clear(&recovering->restorations[i]);
	free(recovering->only);
	free(recovering->volume);
	free(recovering->restorations);
	branch_values_clear(&recovering->values);
	strv_free(recovering->lacking);
	layout_clear(&recovering->layout);
	inventory_clear(&recovering->inventory);
	source_clear(&recovering->source);
}

static struct importing importing_of(const struct recovering *recovering,
				     const struct catalogue *catalogue)
{
	return (struct importing){ recovering->ctl, catalogue, recovering->source.recovery,
				   recovering->inventory.snapshot };
}

/* --- which backups are used */

static int add_restoration(struct recovering *recovering, const char *ns)
{
	struct restoration *restoration = array_add(recovering->restorations, recovering->count);
	struct backup_source *source = &recovering->source;
	int code = 0;

	*restoration =
		(struct restoration){ .ns = recovering->options->as, .volume = recovering->volume };
	if (restoration->volume)
		code = restoration_choose_volume(source, &recovering->inventory, ns, restoration);
	else
		code = restoration_choose_namespace(source, &recovering->inventory, ns,
						    restoration);
	restoration->internal = recovering->options->internal && !recovering->options->as;
	if (!source->list.undecided)
		source_warn_of_rival(source, ns,
				     restoration->catalogue ? restoration->catalogue->number : 0);
	if (!code && restoration->catalogue)
		source_warn_of_rewind(chain_find(&source->list, restoration->catalogue->id), ns);
	return code;
}

/* Ranks namespaces with grants directly after `system`, because another namespace can claim a path
 * on a host only after the grant. */
static int rank_of(const struct restoration *restoration)
{
	if (streq(restoration->ns, SYSTEM_NAMESPACE))
		return 0;
	if (restoration->manifest->grants.count)
		return 1;
	return restoration->lineage ? 3 : 2;
}

static int in_order(const void *a, const void *b)
{
	const struct restoration *x = a, *y = b;

	return rank_of(x) - rank_of(y) ?: strcmp(x->ns, y->ns);
}

/* Each namespace comes from the last backup that has saved it. */
static int select_backups(struct recovering *recovering)
{
	struct backup_source *source = &recovering->source;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(strv_freep) char **namespaces = NULL;
	int code = 0;

	if (recovering->only) {
		code = add_restoration(recovering, recovering->only);
		recovering->newest = recovering->restorations->catalogue;
		return code;
	}
	if (source_catalogue(source, NULL, &recovering->newest, &failure) < 0)
		return await_report(recovering->ctl, &failure);
	namespaces = listed_backup_namespaces(backup_list_find(&source->list, NULL, source->at_s));
	for (char **ns = namespaces; !code && ns && *ns; ns++)
		if (backup_list_find(&source->list, *ns, source->at_s))
			code = add_restoration(recovering, *ns);
		else
			strv_push(&recovering->lacking, xstrdup(*ns));
	if (!code && recovering->count)
		qsort(recovering->restorations, recovering->count,
		      sizeof(*recovering->restorations), in_order);
	return code;
}

/* --- what may be replaced */

static int refuse_other_backup(const struct recovering *recovering, const struct head *head)
{
	const struct listed_backup *origin = restoration_origin(&recovering->source.list, head);
	_cleanup_free_ char *time = origin ? offsite_time(origin->began_s) : NULL, *hint = NULL;

	hint = xasprintf("to replace its data, name the namespace in the command%s%s",
			 time ? "; to continue that restore, use --at " : "", time ?: "");
	return session_refuse(FAILURE_REFUSED, hint,
			      "cannot restore the whole cluster: namespace %s is already restored "
			      "from another backup",
			      head->ns);
}

/* Refuses the restore of a whole cluster that has a namespace which is not from an earlier attempt,
 * unless an unfinished restore continues. */
static int check_heads(struct recovering *recovering, bool is_resumed)
{
	const struct snapshot *snapshot = recovering->inventory.snapshot;

	for (size_t i = 0; i < snapshot->n_heads; i++) {
		const struct head *head = snapshot->heads[i].head;
		struct restoration *restoration = NULL;
		enum existing existing;
		bool unused = false;
		int code = 0;

		if (head_is_empty(head))
			continue;
		for (size_t j = 0; j < recovering->count; j++)
			if (streq(recovering->restorations[j].ns, head->ns))
				restoration = &recovering->restorations[j];
		existing = restoration_judge_existing(&recovering->source, restoration, head,
						      is_resumed);
		if (existing == EXISTING_OTHER_BACKUP)
			return refuse_other_backup(recovering, head);
		if (restoration)
			restoration->done = existing == EXISTING_KEPT;
		if (restoration && !restoration->done)
			code = restoration_is_unused(recovering->ctl, &recovering->inventory, head,
						     NULL, &unused);
		if (code)
			return code;
		if (!unused && existing == EXISTING_CONFLICT)
			return session_refuse(
				FAILURE_REFUSED,
				"restore single namespaces with `ployzctl offsite restore "
				"NS`, or use a new cluster",
				"cannot restore the whole cluster: it already has "
				"namespace %s",
				head->ns);
	}
	return 0;
}

static int check_whole(struct recovering *recovering)
{
	_cleanup_(offsite_state_freep) struct offsite_state *state = NULL;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (schedules_read_offsite(recovering->ctl, &state, &failure) < 0)
		return await_report(recovering->ctl, &failure);
	return check_heads(recovering, restoration_continue(state, recovering->restorations,
							    recovering->count));
}

/* Refuses to replace a namespace with another cluster's namespace of the same name. */
static int check_namesake(const struct recovering *recovering,
			  const struct restoration *restoration)
{
	_cleanup_(offsite_settings_freep) struct offsite_settings *own = NULL;
	bool unused = false;
	int code = 0;

	if (!restoration_is_namesake(&recovering->source, restoration->head))
		return 0;
	code = restoration_is_unused(recovering->ctl, &recovering->inventory, restoration->head,
				     NULL, &unused);
	if (code || unused)
		return code;
	if (settings_read(recovering->ctl, &own, NULL) == 0 && own &&
	    streq(own->recovery->log_key, recovering->source.recovery->log_key))
		return 0;
	return session_refuse(
		FAILURE_REFUSED,
		"use this cluster's recovery file, or restore it beside that with --as NEW",
		"cannot replace namespace %s: the backup is of another cluster, %s",
		restoration->ns, restoration->catalogue->cluster);
}

static int make_branch(struct recovering *recovering, struct restoration *restoration)
{
	const struct head *source = restoration->saved->head;
	const struct importing importing = importing_of(recovering, restoration->catalogue);
	_cleanup_free_ char *what =
		xasprintf("restore namespace %s as %s", source->ns, restoration->ns);
	_cleanup_free_ char *hint = xasprintf(
		"choose another name, or first run `ployzctl ns rm %s --volumes`", restoration->ns);
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct branch_values *values = &recovering->values;
	bool unused = true;
	int code = 0;

	if (restoration->head && !head_is_empty(restoration->head))
		code = restoration_is_unused(recovering->ctl, &recovering->inventory,
					     restoration->head, restoration->label, &unused);
	if (!code && !unused)
		code = session_refuse(FAILURE_REFUSED, hint, "cannot %s: that namespace exists",
				      what);
	if (code)
		return code;
	lineage_free(restoration->lineage);
	restoration->lineage = codec_new(&lineage_schema);
	restoration->lineage->source = xstrdup(source->ns);
	restoration->lineage->revision = source->revision;
	if (branch_isolate(restoration->lineage, source->lineage, recovering->options->internal,
			   recovering->options->allow_outside, &failure) < 0)
		return session_report(&failure);
	branch_values_init(values, recovering->ctl, source->ns, restoration->ns);
	import_reseal(&importing, source->ns, &values->source.stored);
	values->source.is_read = true;
	code = branch_take_hosts(recovering->options->hosts, restoration->lineage);
	if (!code)
		code = branch_values_read(values, restoration->manifest, source->lineage, 0,
					  recovering->options->copy_secrets);
	if (!code)
		code = branch_adapt(restoration->manifest, restoration->ns, restoration->lineage,
				    source->lineage, what);
	return code ?: branch_values_apply(values, recovering->options->copy_secrets);
}

/* --- the plan */

static void note_failure(struct recovering *recovering, int code)
{
	if (code && (!recovering->code || recovering->ctl->ended))
		recovering->code = code;
}

static bool is_refused(const struct restoration *restoration)
{
	return restoration->plan && restoration->plan->n_refusals;
}

static int place(struct recovering *recovering)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(assumptions_freep) struct assumptions *assumed = codec_new(&assumptions_schema);
	int code = 0;

	recovering->layout.inventory = &recovering->inventory;
	if (layout_begin(&recovering->layout, recovering->newest, &failure) < 0)
		return session_report(&failure);
	for (size_t i = 0; !code && i < recovering->count; i++)
		if (!recovering->restorations[i].done)
			code = restoration_plan(recovering->ctl, &recovering->layout, assumed,
						&recovering->restorations[i]);
	return code;
}

/* A namespace with services keeps its isolation, or its lack of one, whatever the options are. */
static void report_isolation(const struct restoration *restoration)
{
	const struct head *head = restoration->head;

	if (restoration->internal && restoration->done && head && head->n_services &&
	    !safeguards_is_internal(head))
		terminal_line(
			stderr,
			"warning: namespace %s was restored without --internal, and reaches the "
			"outside",
			head->ns);
	else if (!restoration->internal && head && head->internal && head->n_services)
		terminal_line(
			stderr,
			"warning: namespace %s stays internal; to open it, run `ployzctl ns rm "
			"%s`, and restore it by its name",
			head->ns, head->ns);
}

/* Prints the plans. A namespace that does not fit does not prevent the restore of the others. */
static int report(struct recovering *recovering)
{
	bool feasible = false;

	for (size_t i = 0; i < recovering->count; i++)
		report_plan(recovering->ctl, &recovering->restorations[i]);
	for (char **ns = recovering->lacking; ns && *ns; ns++)
		terminal_line(stderr, "warning: namespace %s is in no backup", *ns);
	for (size_t i = 0; i < recovering->count; i++) {
		const struct restoration *restoration = &recovering->restorations[i];

		report_isolation(restoration);
		note_failure(recovering, report_refusals(restoration));
		feasible |= !restoration->done && !is_refused(restoration);
	}
	return feasible && !recovering->ctl->options.dry_run ? 0 : recovering->code;
}

static bool is_settled(const struct recovering *recovering)
{
	return recovering->only && recovering->restorations->done;
}

static int plan(struct recovering *recovering)
{
	struct ployzctl *ctl = recovering->ctl;
	const struct restore_options *options = recovering->options;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	int code = 0;

	/* An older leased would ignore the option, and start the services with a way out. */
	if (options->internal && !options->as &&
	    novelty_check_members(ctl, "run `offsite restore --internal`", &failure) < 0)
		return await_report(ctl, &failure);
	code = source_open(ctl, &options->source, &recovering->source);
	if (!code)
		code = lookup_copies(ctl, options->as ?: recovering->only, NULL, INVENTORY_SIZES,
				     &recovering->inventory);
	if (!code)
		code = select_backups(recovering);
	if (!code && recovering->only && !options->as)
		code = restoration_settle(ctl, &recovering->inventory, recovering->restorations,
					  options->source.at);
	if (code || is_settled(recovering))
		return code;
	if (!recovering->only)
		code = check_whole(recovering);
	else if (options->as)
		code = make_branch(recovering, recovering->restorations);
	else
		code = check_namesake(recovering, recovering->restorations);
	if (!code)
		code = place(recovering);
	return code ?: report(recovering);
}

/* --- the records of the cluster itself */

/* Imports the records that belong to no restored namespace, once. These include secrets and
 * policies, because a namespace may have both before its first deploy, and `system` has credentials
 * for all. Continues after a failure, so that the services still start. */
static void import_cluster(struct recovering *recovering)
{
	const struct importing importing = importing_of(recovering, recovering->newest);
	_cleanup_(strv_freep) char **namespaces = import_namespaces(recovering->newest);

	if (recovering->only || recovering->imported)
		return;
	recovering->imported = true;
	note_failure(recovering, import_certificates(&importing, NULL));
	for (char **ns = namespaces; ns && *ns; ns++) {
		bool restored = false;

		for (size_t i = 0; i < recovering->count; i++)
			restored |= streq(recovering->restorations[i].ns, *ns);
		if (!restored)
			note_failure(recovering, import_policy(&importing, *ns)
							 ?: import_secrets(&importing, *ns, NULL));
	}
	note_failure(recovering, import_schedules(&importing, &recovering->layout));
	note_failure(recovering, import_settings(&recovering->source, recovering->restorations,
						 recovering->count));
}

/* --- the verb */

static int import_records(struct recovering *recovering, struct restoration *restoration)
{
	const struct importing importing = importing_of(recovering, restoration->catalogue);

	if (restoration->volume)
		return 0;
	if (recovering->values.copies)
		return secret_copies_store(recovering->values.copies);
	import_cluster(recovering);
	note_failure(recovering, import_certificates(&importing, restoration->manifest));
	return import_policy(&importing, restoration->ns)
		       ?: import_secrets(&importing, restoration->ns, restoration->manifest);
}

static void renew_standbys(struct ployzctl *ctl, const struct restoration *restoration)
{
	_cleanup_(strv_freep) char **names = nullptr;

	for (size_t i = 0; i < restoration->n_volumes; i++)
		strv_push(&names, xstrdup(restoration->volumes[i].name));
	if (names && restoration->done && restoration->head && !ctl->options.dry_run)
		renewal_run(ctl, restoration->ns, names);
}

/* The data comes first, so that a damaged backup changes no record. */
static void restore_namespace(struct recovering *recovering, struct restoration *restoration)
{
	const struct repository *repository = &recovering->source.repository;
	const int code = restoration_volumes(repository, restoration)
				 ?: restoration_images(repository, &recovering->layout, restoration)
				 ?: import_records(recovering, restoration)
				 ?: restoration_services(recovering->ctl, restoration);

	note_failure(recovering, code);
	if (restoration->done && !recovering->ctl->ended)
		restoration_record_end(recovering->ctl, restoration);
	if (restoration->done)
		report_restored(recovering->ctl, restoration);
	renew_standbys(recovering->ctl, restoration);
}

static void report_detached(const struct restoration *restoration, bool whole)
{
	const char *id = restoration->detached;

	terminal_line(
		stderr,
		"ployzctl: unless it fails, deploy %s will still replace the data in namespace "
		"%s; follow it with `ployzctl deploy attach %s`, or stop it with `ployzctl "
		"deploy cancel %s`, and repeat the restore %s",
		id, restoration->ns, id, id,
		whole ? "after its end, which keeps the restored namespaces"
		      : "only if that deploy fails");
}

static int conclude(struct recovering *recovering)
{
	_cleanup_(strv_freep) char **left = NULL;
	_cleanup_free_ char *names = NULL;

	if (!recovering->ctl->ended)
		report_paused(recovering->ctl, recovering->imported ? recovering->newest : NULL,
			      recovering->restorations, recovering->count);
	if (recovering->imported)
		report_omitted(recovering->newest, &recovering->layout);
	for (size_t i = 0; i < recovering->count; i++)
		if (recovering->restorations[i].detached)
			report_detached(&recovering->restorations[i], !recovering->only);
		else if (!recovering->restorations[i].done)
			strv_push(&left, xstrdup(recovering->restorations[i].ns));
	names = strv_join(left ?: recovering->lacking, ", ");
	if (left)
		session_refuse(FAILURE_FAILED,
			       "correct the cause above, then repeat the command, which continues",
			       "cannot complete the restore: it has not reported success for %s",
			       names);
	else if (recovering->lacking)
		note_failure(recovering,
			     session_refuse(FAILURE_NOT_FOUND, "deploy from the manifest",
					    "cannot restore %s: no backup has saved that", names));
	return restoration_exit_code(recovering->restorations, recovering->count, recovering->code);
}

/* Records the restore with the arguments that continue it. Adds --at, because a later backup may
 * have the damaged data. */
static void record_begin(const struct recovering *recovering, const char *target)
{
	const struct backup_source *source = &recovering->source;
	const struct listed_backup *newest = backup_list_find(&source->list, NULL, source->at_s);
	const struct inventory_item *item =
		restoration_item(&recovering->inventory, recovering->only, recovering->volume);
	const bool unsaved = item && item->record->unsaved && !recovering->options->source.at;
	_cleanup_free_ char *time = newest && !unsaved ? offsite_time(newest->began_s) : NULL;
	_cleanup_free_ char *arguments = restore_arguments(recovering->options, target, time);

	restoration_record_begin(recovering->ctl, recovering->restorations, recovering->count,
				 arguments);
}

static const char *question_of(const struct recovering *recovering)
{
	if (recovering->code)
		return "Restore the other namespaces?";
	for (size_t i = 0; recovering->only && i < recovering->restorations->n_volumes; i++)
		if (recovering->restorations->volumes[i].source == RESTORE_DATA_EMPTY)
			return "Restore this, and start the lost volumes without a backup empty?";
	return "Restore this?";
}

int verb_offsite_restore(struct ployzctl *ctl, const struct command *command)
{
	const struct restore_options *options = command->options;
	const char *target = command->words[0];
	_cleanup_(recovering_clear) struct recovering recovering = { .ctl = ctl,
								     .options = options };
	bool pending = false;
	int code = target ? lookup_target(target, &recovering.only, &recovering.volume) : 0;

	if (!code)
		code = restore_check_options(options, recovering.only, recovering.volume,
					     &recovering.layout.chosen);
	if (!code)
		code = session_open(ctl);
	if (!code && options->abandon)
		return restoration_abandon(ctl, recovering.only, recovering.volume);
	if (!code)
		code = plan(&recovering);
	if (!code && is_settled(&recovering)) {
		if (ctl->options.json)
			report_restored(ctl, recovering.restorations);
		renew_standbys(ctl, recovering.restorations);
		return conclude(&recovering);
	}
	if (!code && options->as &&
	    !branch_values_confirm(&recovering.values, recovering.restorations->lineage,
				   "restore the backup", &code))
		return code;
	if (code || ctl->options.dry_run ||
	    !session_confirm(ctl->options.yes, question_of(&recovering), "restore the backup",
			     &code))
		return code;
	record_begin(&recovering, target);
	for (size_t i = 0; i < recovering.count && !ctl->ended && !ctl->signalled; i++) {
		if (!recovering.restorations[i].done && !is_refused(&recovering.restorations[i]))
			restore_namespace(&recovering, &recovering.restorations[i]);
		pending |= !recovering.restorations[i].done;
	}
	if (!pending && !ctl->ended && !ctl->signalled)
		import_cluster(&recovering);
	return conclude(&recovering);
}
