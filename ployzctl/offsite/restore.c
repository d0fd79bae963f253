/* `ployzctl offsite restore`: brings back a whole cluster, or one namespace in a running one. It
 * checks all that it can before the question, and each step finds what an earlier command has
 * done. */
#include "ployzctl/offsite/restore.h"

struct restore_options {
	char *from, *at, *as;
	char **maps, **hosts;
	bool copy_secrets;
};
static const struct config_row rows[] = {
	OPTION_FROM(struct restore_options),
	OPTION_AT(struct restore_options),
	{ "map", CONFIG_STRV, offsetof(struct restore_options, maps), NULL, "OLD=NEW",
	  "let a machine take the place of one in the backup; may be repeated", 0, 0 },
	{ "as", CONFIG_STRING, offsetof(struct restore_options, as), NULL, "NEW",
	  "restore the namespace as a branch with this name", 0, 0 },
	{ "host", CONFIG_STRV, offsetof(struct restore_options, hosts), NULL, "OLD=NEW",
	  "with --as, keep the routes of a host under a new name; may be repeated", 0, 0 },
	{ "copy-secrets", CONFIG_BOOL, offsetof(struct restore_options, copy_secrets), NULL, NULL,
	  "with --as, copy a secret also if an earlier branch had its own", 0, 0 },
	OPTION_YES(""),
	OPTION_DEPLOY_DRY_RUN,
	OPTION_DEPLOY_WHY,
	OPTION_WAIT,
	OPTION_DEPLOY_VERBOSE,
	CONFIG_END,
};
const struct verb_options options_offsite_restore = { rows, sizeof(struct restore_options), NULL };

struct recovering {
	struct ployzctl *ctl;
	const struct restore_options *options;
	const char *only; /* NULL: the whole cluster */
	struct backup_source source;
	const struct catalogue *newest; /* of those that are used */
	struct inventory inventory;
	struct layout layout;
	struct restoration *restorations;
	size_t count;
	char **lacking;		      /* namespaces that are in no backup */
	struct secret_copies *copies; /* for --as */
	bool imported;		      /* the records of the cluster itself */
	int code;		      /* of the first failure */
};

static void recovering_clear(struct recovering *recovering)
{
	for (size_t i = 0; i < recovering->count; i++) {
		struct restoration *restoration = &recovering->restorations[i];

		free(restoration->label);
		free(restoration->volumes);
		manifest_free(restoration->manifest);
		lineage_free(restoration->lineage);
		strv_free(restoration->notes);
		pairs_free(&restoration->digests);
		pairs_free(&restoration->references);
	}
	free(recovering->restorations);
	secret_copies_free(recovering->copies);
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

/* --- the command line */

static int take_options(struct recovering *recovering)
{
	const struct restore_options *options = recovering->options;

	if (!recovering->only && (!options->from || options->as))
		return session_refuse(FAILURE_INVALID,
				      options->as
					      ? "name the namespace"
					      : "name its recovery file with --from, or name one "
						"namespace",
				      "cannot restore a whole cluster%s",
				      options->as ? " with --as" : " without --from");
	if (!options->as && (options->hosts || options->copy_secrets))
		return session_refuse(FAILURE_INVALID, "add --as NEW",
				      "cannot use --host or --copy-secrets: they are for a branch");
	if (options->as && streq(options->as, recovering->only))
		return session_refuse(FAILURE_INVALID, "choose another name, or leave out --as",
				      "cannot restore namespace %s as a branch of itself",
				      options->as);
	for (char **word = options->maps; word && *word; word++) {
		_cleanup_free_ char *old = xstrndup(*word, strcspn(*word, "="));
		const char *rest = *word + strlen(old);

		if (!*rest)
			return session_refuse(FAILURE_INVALID, "write OLD=NEW",
					      "cannot use --map '%s': not two machines", *word);
		pairs_add(&recovering->layout.chosen, old, rest + 1);
	}
	return (options->as ? namespace_argument(options->as) : 0)
		       ?: (options->maps ? assignment_arguments(options->maps) : 0);
}

/* --- which backups are used */

/* Adds to the plan why the backup may not be the one that the operator expects. */
static void note_choice(const struct backup_source *source, struct restoration *restoration)
{
	const char *ns = restoration->saved->head->ns;
	const struct listed_backup *newest = backup_list_find(&source->list, NULL, source->at_s);
	const struct listed_backup *serving =
		backup_list_find_serving(&source->list, ns, source->at_s);
	_cleanup_free_ char *time = serving ? offsite_time(serving->began_s) : NULL;

	if (strv_contains(newest->failed, ns))
		strv_push(&restoration->notes,
			  xasprintf("backup %lld is newer, but lacks this namespace",
				    (long long)newest->number));
	if (serving && !restoration->saved->release)
		strv_push(&restoration->notes,
			  xasprintf("this backup has no services; for the last one that has, add "
				    "--at %s",
				    time));
}

static void add_restoration(struct recovering *recovering, const struct catalogue *catalogue,
			    const char *ns)
{
	const struct saved_namespace *saved = catalogue_namespace(catalogue, ns);
	struct restoration *restoration = array_add(recovering->restorations, recovering->count);
	const struct snapshot_head *at = NULL;

	*restoration = (struct restoration){
		.catalogue = catalogue,
		.saved = saved,
		.ns = recovering->options->as ?: saved->head->ns,
		.label = xasprintf(RESTORATION_LABEL "%s", catalogue->id),
		.manifest = saved->release ? codec_copy(&manifest_schema, saved->release->manifest)
					   : codec_new(&manifest_schema),
		.lineage = codec_copy(&lineage_schema, saved->head->lineage),
	};
	if (!saved->release)
		restoration->manifest->ns = xstrdup(ns);
	while (restoration->lineage && restoration->lineage->n_volumes)
		codec_clear(&fill_schema,
			    &restoration->lineage->volumes[--restoration->lineage->n_volumes]);
	at = snapshot_head(recovering->inventory.snapshot, restoration->ns);
	restoration->head = at ? at->head : NULL;
	restoration->sequence = lookup_sequence(&recovering->inventory, restoration->ns);
	note_choice(&recovering->source, restoration);
}

/* A namespace can claim a path on a host only after the owner of that host has granted it. */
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
static int select_backups(struct recovering *recovering, struct failure *failure)
{
	struct backup_source *source = &recovering->source;
	_cleanup_(strv_freep) char **namespaces = NULL;
	int r = source_catalogue(source, recovering->only, &recovering->newest, failure);

	if (r < 0)
		return r;
	if (recovering->only) {
		add_restoration(recovering, recovering->newest, recovering->only);
		return 0;
	}
	namespaces = listed_backup_namespaces(backup_list_find(&source->list, NULL, source->at_s));
	for (char **ns = namespaces; r == 0 && ns && *ns; ns++) {
		const struct catalogue *catalogue = NULL;

		if (!backup_list_find(&source->list, *ns, source->at_s))
			strv_push(&recovering->lacking, xstrdup(*ns));
		else
			r = source_catalogue(source, *ns, &catalogue, failure);
		if (r == 0 && catalogue)
			add_restoration(recovering, catalogue, *ns);
	}
	if (recovering->count)
		qsort(recovering->restorations, recovering->count,
		      sizeof(*recovering->restorations), in_order);
	return r;
}

/* --- what may be replaced */

/* Returns the backup from which the namespace was last restored, or NULL. */
static const struct listed_backup *origin_of(const struct backup_list *list,
					     const struct head *head)
{
	for (size_t i = 0; i < list->count; i++)
		if (streq(list->backups[i].id, head->restored))
			return &list->backups[i];
	return NULL;
}

static int refuse_other_backup(const struct recovering *recovering, const struct head *head)
{
	const struct listed_backup *origin = origin_of(&recovering->source.list, head);
	_cleanup_free_ char *time = origin ? offsite_time(origin->began_s) : NULL, *hint = NULL;

	hint = xasprintf("to replace its data, name the namespace in the command%s%s",
			 time ? "; to continue that restore, use --at " : "", time ?: "");
	return session_refuse(FAILURE_REFUSED, hint,
			      "cannot restore the whole cluster: namespace %s is already restored "
			      "from another backup",
			      head->ns);
}

/* Every namespace of the cluster must be from an earlier attempt. */
static int check_whole(struct recovering *recovering)
{
	const struct snapshot *snapshot = recovering->inventory.snapshot;
	const bool in_use =
		backup_list_has_store(&recovering->source.list, recovering->source.origin->store);

	for (size_t i = 0; i < snapshot->n_heads; i++) {
		const struct head *head = snapshot->heads[i].head;
		struct restoration *restoration = NULL;
		bool unused = false;
		int code = 0;

		if (head_is_empty(head))
			continue;
		for (size_t j = 0; j < recovering->count; j++)
			if (streq(recovering->restorations[j].ns, head->ns))
				restoration = &recovering->restorations[j];
		if (restoration)
			restoration->done = head->restored && head->n_services && !in_use;
		if (restoration && restoration->done &&
		    !streq(head->restored, restoration->catalogue->id))
			return refuse_other_backup(recovering, head);
		if (restoration && !restoration->done)
			code = restoration_is_unused(recovering->ctl, &recovering->inventory, head,
						     NULL, &unused);
		if (code)
			return code;
		if (!unused && !(restoration && restoration->done))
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

/* The namespace of another cluster does not replace its namesake. */
static int check_namesake(const struct recovering *recovering,
			  const struct restoration *restoration)
{
	const struct backup_list *list = &recovering->source.list;
	_cleanup_(offsite_settings_freep) struct offsite_settings *own = NULL;
	bool unused = false;
	int code = 0;

	if (!restoration->head || head_is_empty(restoration->head) ||
	    backup_list_has_store(list, recovering->source.origin->store) ||
	    origin_of(list, restoration->head))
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
	_cleanup_(secrets_clear) struct secrets secrets = { 0 };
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
	import_reseal(&importing, source->ns, &secrets);
	return branch_take_hosts(recovering->options->hosts, restoration->lineage)
		       ?: branch_adapt(restoration->manifest, restoration->ns, restoration->lineage,
				       source->lineage, what)
		       ?: secret_copies_from(recovering->ctl, &secrets, source->ns, restoration->manifest,
					     recovering->options->copy_secrets, &recovering->copies);
}

/* --- the plan */

static int place(struct recovering *recovering)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	int code = 0;

	recovering->layout.inventory = &recovering->inventory;
	if (layout_begin(&recovering->layout, recovering->newest, &failure) < 0)
		return session_report(&failure);
	for (size_t i = 0; !code && i < recovering->count; i++) {
		struct restoration *restoration = &recovering->restorations[i];

		if (restoration->done)
			continue;
		code = restoration_survey(recovering->ctl, &recovering->inventory, restoration);
		if (!code && layout_place(&recovering->layout, restoration, &failure) < 0)
			code = session_report(&failure);
	}
	return code;
}

static int plan(struct recovering *recovering)
{
	struct ployzctl *ctl = recovering->ctl;
	const struct restore_options *options = recovering->options;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	int code = 0;

	code = source_open(ctl, options->from, options->at, &recovering->source)
		       ?: lookup_copies(ctl, options->as ?: recovering->only, NULL, INVENTORY_SIZES,
					&recovering->inventory);
	if (code)
		return code;
	if (select_backups(recovering, &failure) < 0)
		return await_report(ctl, &failure);
	if (!recovering->only)
		code = check_whole(recovering);
	else if (options->as)
		code = make_branch(recovering, recovering->restorations);
	else
		code = check_namesake(recovering, recovering->restorations);
	code = code ?: place(recovering);
	for (size_t i = 0; !code && i < recovering->count; i++)
		report_plan(ctl, &recovering->restorations[i]);
	for (char **ns = recovering->lacking; !code && ns && *ns; ns++)
		terminal_line(stderr, "warning: namespace %s is in no backup", *ns);
	return code;
}

/* --- the records of the cluster itself */

static void note_failure(struct recovering *recovering, int code)
{
	if (code && (!recovering->code || recovering->ctl->ended))
		recovering->code = code;
}

/* The schedule of the backups is already there, and paused. */
static int import_settings(const struct recovering *recovering)
{
	struct ployzctl *ctl = recovering->ctl;
	const struct offsite_settings settings = { .recovery = recovering->source.recovery,
						   .keep = recovering->newest->keep };
	_cleanup_(offsite_settings_freep) struct offsite_settings *own = NULL;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(turn_clear) struct turn turn = { 0 };

	if (settings_read(ctl, &own, &failure) < 0 || (!own && turn_take(ctl, &turn, &failure) < 0))
		return await_report(ctl, &failure);
	if (own)
		return 0;
	turn_use_repository(&turn, settings.recovery->repository);
	for (size_t i = 0; i < recovering->count; i++)
		turn_note_saved(&turn, recovering->restorations[i].saved,
				recovering->restorations[i].catalogue->began_s, 0);
	if (turn_release(&turn, &failure) < 0)
		return await_report(ctl, &failure);
	return settings_store(ctl, &settings);
}

/* A namespace may have secrets and a policy before its first deploy, and `system` has credentials
 * for all. A failure here does not keep the services down. */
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
	note_failure(recovering, import_settings(recovering));
}

/* --- the verb */

static int import_records(struct recovering *recovering, struct restoration *restoration)
{
	const struct importing importing = importing_of(recovering, restoration->catalogue);

	if (recovering->copies)
		return secret_copies_store(recovering->copies);
	import_cluster(recovering);
	note_failure(recovering, import_certificates(&importing, restoration->manifest));
	return import_policy(&importing, restoration->ns)
		       ?: import_secrets(&importing, restoration->ns, restoration->manifest);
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
	if (restoration->done)
		report_restored(recovering->ctl, restoration);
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
		if (!recovering->restorations[i].done)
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
	return left && !recovering->code ? EXIT_INTERRUPTED : recovering->code;
}

int verb_offsite_restore(struct ployzctl *ctl, const struct command *command)
{
	_cleanup_(recovering_clear) struct recovering recovering = { .ctl = ctl,
								     .options = command->options,
								     .only = command->words[0] };
	bool pending = false;
	int code = take_options(&recovering) ?: session_open(ctl) ?: plan(&recovering);

	if (code || ctl->options.dry_run ||
	    !session_confirm(ctl->options.yes, "Restore this?", "restore the backup", &code))
		return code;
	for (size_t i = 0; i < recovering.count && !ctl->ended && !ctl->signalled; i++) {
		if (!recovering.restorations[i].done)
			restore_namespace(&recovering, &recovering.restorations[i]);
		pending |= !recovering.restorations[i].done;
	}
	if (!pending && !ctl->ended && !ctl->signalled)
		import_cluster(&recovering);
	return conclude(&recovering);
}
