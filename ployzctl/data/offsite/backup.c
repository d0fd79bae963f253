/* `ployzctl offsite backup`: saves the namespaces, then the log and the catalogue, and then removes
 * the backups that are no longer kept. */
#include "lib/bus/head-decode.h"
#include "ployzctl/data/offsite/save.h"

#define RECIPIENT_LOG "backup" /* as record_list_seal() names it */

static const struct config_row rows[] = {
	OPTION_MAX_PAUSE,
	OPTION_WAIT,
	CONFIG_END,
};
const struct verb_options options_offsite_backup = { rows, 0, NULL };

struct run {
	struct saving saving;
	const char *only; /* NULL: every namespace */
	struct offsite_settings *settings;
	struct backup_origin *origin;
	struct schedule_record *schedule; /* as in struct chain_reader */
	struct backup_list list;
	bool forced; /* a lock was removed whose process may still be ending */
};

static void run_clear(struct run *run)
{
	turn_clear(&run->saving.turn);
	repository_close(&run->saving.repository);
	snapshot_free(run->saving.snapshot);
	catalogue_free(run->saving.catalogue);
	strv_free(run->saving.tags);
	strv_free(run->saving.uploaded);
	strv_free(run->saving.searched);
	for (size_t i = 0; i < run->saving.n_images; i++)
		codec_clear(&part_schema, &run->saving.images[i]);
	free(run->saving.images);
	offsite_settings_free(run->settings);
	backup_origin_free(run->origin);
	schedule_record_free(run->schedule);
	backup_list_clear(&run->list);
}

/* --- before the first write */

static int prepare(struct run *run, struct failure *failure)
{
	struct saving *saving = &run->saving;
	struct ployzctl *ctl = saving->ctl;
	_cleanup_(backup_origin_freep) struct backup_origin *origin = NULL;
	struct catalogue *catalogue = NULL;
	int r = await_answer(ctl, SUBJECT_BACKUP_ORIGIN, NULL, REQUEST_USEC, &origin, failure)
			?: settings_require(ctl, &run->settings, failure);

	if (r < 0)
		return r;
	assert(origin && run->settings);
	catalogue = saving->catalogue = xmalloc(sizeof(*catalogue));
	*catalogue = (struct catalogue){ .format = OFFSITE_FORMAT,
					 .id = id_new(),
					 .store = xstrdup(origin->store),
					 .cluster = xstrdup(origin->cluster),
					 .version = xstrdup(PLOYZ_VERSION),
					 .keep = xstrdup(run->settings->keep),
					 .own_images = run->settings->own_images };
	catalogue->public_key = secret_public_key(run->settings->recovery->log_key);
	run->origin = steal(origin);
	r = repository_open(ctl, run->settings->recovery, &saving->repository, failure);
	return r == 0 && run->only ? namespace_check(ctl, run->only, failure) : r;
}

/* Refuses a repository that has only another cluster's backups, unless the schedule of the backups
 * is active. A restored cluster may be a drill, while the original cluster still uses the
 * repository. */
static int check_owner(struct run *run, struct failure *failure)
{
	const struct backup_list *list = &run->list;
	int r = 0;

	if (!list->count || backup_list_has_store(list, run->saving.catalogue->store))
		return 0;
	r = source_read_schedule(run->saving.ctl, &run->schedule, failure);
	if (r < 0 || (run->schedule && !run->schedule->paused))
		return r;
	return failure_set(failure, FAILURE_REFUSED,
			   run->schedule ? "if that cluster is gone, take the repository over with "
					   "`ployzctl schedule resume " OFFSITE_SCHEDULE "`"
					 : "run `ployzctl offsite set REPOSITORY`",
			   "cannot back up to %s: it has the backups of another cluster, %s",
			   run->settings->recovery->repository, list->backups[0].cluster);
}

static int remove_locks(struct run *run, struct failure *failure)
{
	const int r = locks_remove(&run->saving.repository, &run->saving.turn, failure);

	run->forced |= r > 0;
	return r < 0 ? r : turn_add_host(&run->saving.turn, run->saving.repository.host, failure);
}

/* Records the backup in the store before its first part is written, so that an interrupted backup
 * counts as the cluster's own. */
static int continue_chain(struct run *run, struct failure *failure)
{
	struct saving *saving = &run->saving;
	struct offsite_state *state = saving->turn.state;

	chain_judge(&run->list, &(struct chain_reader){ .origin = run->origin,
							.state = state,
							.schedule = run->schedule });
	chain_record(&run->list, saving->catalogue->id, state);
	saving->catalogue->link = chain_next(&run->list, state->chain, run->origin->generation);
	return turn_renew(&saving->turn, failure);
}

static int begin(struct run *run, struct failure *failure)
{
	struct saving *saving = &run->saving;
	int r = 0;

	saving->catalogue->began_s = offsite_now_s();
	saving->list = &run->list;
	turn_use_repository(&saving->turn, run->settings->recovery->repository);
	r = catalogue_list(&saving->repository, &run->list, failure) ?: check_owner(run, failure);
	if (r < 0)
		return r;
	if (!run->list.count)
		turn_forget_backups(&saving->turn, run->settings->recovery->repository);
	saving->catalogue->number = run->list.count ? run->list.backups[0].number + 1 : 1;
	r = repository_load_index(&saving->repository, &run->list, failure)
		    ?: remove_locks(run, failure);
	if (r == 0)
		r = snapshot_read(saving->ctl, &saving->snapshot, failure)
			    ?: continue_chain(run, failure);
	saving->tags = catalogue_part_tags(saving->catalogue);
	return r;
}

/* --- the namespaces */

static void note_failure(struct run *run, const char *ns)
{
	struct catalogue *catalogue = run->saving.catalogue;
	struct saved_namespace *saved =
		(struct saved_namespace *)catalogue_namespace(catalogue, ns);

	if (saved) {
		codec_clear(&saved_namespace_schema, saved);
		*saved = catalogue->namespaces[--catalogue->n_namespaces];
	}
	strv_push_unique(&catalogue->failed, xstrdup(ns));
}

/* The names come from the subjects, so that a head that cannot be decoded is not overlooked. */
static int save_namespaces(struct run *run, struct failure *failure)
{
	static const enum subject_id heads[] = { SUBJECT_NAMESPACE, SUBJECT_COUNT };
	struct saving *saving = &run->saving;
	_cleanup_(record_list_clear) struct record_list list = { NULL, 0 };
	_cleanup_(strv_freep) char **names = NULL;
	const int r = await_records(saving->ctl,
				    &(struct record_query){ STORE_DOMAIN, STREAM_INTENT, heads, 0 },
				    &list, failure);

	for (size_t i = 0; i < list.count; i++) {
		_cleanup_(head_freep) struct head *head = NULL;
		char *ns = NULL;

		if ((head_decode_json(list.items[i].subject, list.items[i].value, &head, NULL) <
			     0 ||
		     ((head->n_services || head->n_volumes) && !head_is_rehearsal(head))) &&
		    subject_match(SUBJECT_NAMESPACE, list.items[i].subject, &ns, NULL))
			strv_push(&names, ns);
	}
	if (r == 0 && run->only && !strv_contains(names, run->only))
		return failure_set(
			failure, FAILURE_NOT_FOUND, "run `ployzctl ns ls`",
			"cannot back up namespace %s: it has neither services nor volumes",
			run->only);
	strv_sort(names);
	for (char **ns = names; r == 0 && ns && *ns && !saving->ctl->ended; ns++) {
		if (run->only && !streq(run->only, *ns))
			strv_push(&saving->catalogue->skipped, xstrdup(*ns));
		else if (save_namespace(saving, *ns))
			note_failure(run, *ns);
		if (saving->ctl->signalled)
			session_end(saving->ctl, EXIT_INTERRUPTED);
	}
	return saving->ctl->ended ? -EINTR : r;
}

/* --- the log */

/* Reads the records, and returns the secrets that are not sealed to the log's key in every version.
 */
static int read_records(struct run *run, char ***ret_unopened, struct failure *failure)
{
	static const enum subject_id intent[] = { SUBJECT_MEMBER, SUBJECT_OPERATOR, SUBJECT_REGION,
						  SUBJECT_POLICY, SUBJECT_SCHEDULE, SUBJECT_ALERT,
						  SUBJECT_COUNT };
	static const enum subject_id secrets[] = { SUBJECT_SECRET, SUBJECT_COUNT };
	struct ployzctl *ctl = run->saving.ctl;
	struct record_list *records = &run->saving.catalogue->records;
	int r = 0;

	record_list_clear(records);
	*records = (struct record_list){ NULL, 0 };
	strv_free(steal(*ret_unopened));
	r = await_records(ctl, &(struct record_query){ STORE_DOMAIN, STREAM_INTENT, intent, 0 },
			  records, failure)
		    ?: await_records(
			       ctl,
			       &(struct record_query){ STORE_DOMAIN, STREAM_SECRETS, secrets, 0 },
			       records, failure);
	record_list_seal(records, ctl->context.key, run->saving.catalogue->public_key,
			 ret_unopened);
	return r;
}

/* Returns a member that can decrypt the version, or NULL. */
static const char *holder_of(const struct snapshot *snapshot, const struct secret_version *version)
{
	for (size_t i = 0; i < version->n_recipients; i++) {
		const struct member *member = snapshot_member(snapshot, version->recipients[i].to);

		if (member && member->life_cycle != MACHINE_REMOVED)
			return member->id;
	}
	return NULL;
}

/* Returns whether the version is sealed to the backup. Marks the namespace as failed if a member
 * can decrypt the version and has not shared it, because a later attempt can succeed. */
static bool has_version(struct run *run, const struct secret *secret,
			const struct secret_version *version)
{
	const char *holder = version ? holder_of(run->saving.snapshot, version) : NULL;

	if (version && secret_recipient(version, RECIPIENT_LOG))
		return true;
	if (!holder)
		return false;
	session_refuse(FAILURE_UNREACHABLE, NEXT_STATUS,
		       "cannot back up secret %s/%s: machine %s, which can "
		       "decrypt it, has not shared it",
		       secret->ns, secret->name, holder);
	note_failure(run, secret->ns);
	return false;
}

/* Checks that the backup has the versions that a restore needs: the secret's last version, and the
 * version that the manifest uses. Adds NAMESPACE/NAME to `usable` if a service can get a value. */
static void check_secret(struct run *run, const struct secret *secret, char ***usable)
{
	const struct catalogue *catalogue = run->saving.catalogue;
	const struct saved_namespace *saved = catalogue_namespace(catalogue, secret->ns);
	const int64_t pinned =
		saved && saved->release ? secret_pinned(saved->release->manifest, secret->name) : 0;
	const struct secret_version *used = secret_version(secret, pinned);
	const struct secret_version *last = secret_version(secret, 0);
	const bool has_used = has_version(run, secret, used);
	const bool has_last = used == last ? has_used : has_version(run, secret, last);

	if (has_used || has_last)
		strv_push(usable, xasprintf("%s/%s", secret->ns, secret->name));
	if (last && !has_last && !strv_contains(catalogue->failed, secret->ns))
		terminal_line(
			stderr,
			"warning: secret %s/%s is not in the backup: no machine can decrypt it",
			secret->ns, secret->name);
}

static void note_lacking_secrets(struct saved_namespace *saved, char *const *usable)
{
	const struct manifest *manifest = saved->release ? saved->release->manifest : NULL;

	for (size_t i = 0; manifest && i < manifest->n_services; i++)
		for (const struct setting *at = NULL;
		     (at = service_any_secret(&manifest->services[i], at));) {
			_cleanup_free_ char *name = xasprintf("%s/%s", saved->head->ns, at->secret);

			if (!strv_contains(usable, name))
				strv_push_unique(&saved->lacks, xasprintf("secret %s", at->secret));
		}
}

static int save_log(struct run *run, struct failure *failure)
{
	struct catalogue *catalogue = run->saving.catalogue;
	_cleanup_(strv_freep) char **unopened = NULL, **usable = NULL;
	int r = read_records(run, &unopened, failure);

	/* Asks the machines to share the secrets that this command cannot decrypt. Ignores
	 * failures, because check_secret() reports the missing secrets. */
	for (char **name = unopened; r == 0 && name && *name; name++) {
		_cleanup_free_ char *ns = xstrndup(*name, strcspn(*name, "/"));

		await_answer(run->saving.ctl, SUBJECT_SECRET_SEAL,
			     &(struct secret_seal){ ns, *name + strlen(ns) + 1, 0 }, SEAL_USEC,
			     NULL, NULL);
	}
	if (r == 0 && unopened)
		r = read_records(run, &unopened, failure);
	for (size_t i = 0; r == 0 && i < catalogue->records.count; i++) {
		_cleanup_(secret_freep) struct secret *secret =
			record_decode(&catalogue->records.items[i], SUBJECT_SECRET);

		if (secret)
			check_secret(run, secret, &usable);
	}
	for (size_t i = 0; r == 0 && i < catalogue->n_namespaces; i++)
		note_lacking_secrets(&catalogue->namespaces[i], usable);
	return r;
}

/* --- the catalogue */

static int write_catalogue(struct run *run, struct failure *failure)
{
	struct saving *saving = &run->saving;
	const struct catalogue *catalogue = saving->catalogue;
	_cleanup_(strv_freep) char **tags = catalogue_tags(catalogue);
	_cleanup_free_ char *text = codec_print(&catalogue_schema, catalogue);
	_cleanup_(part_freep) struct part *part = codec_new(&part_schema);
	int r = turn_renew(&saving->turn, failure);

	if (r < 0)
		return r;
	part->file = xstrdup("catalogue.json");
	r = transfer_put_text(&saving->repository, tags, text, part, failure);
	if (r < 0)
		return offsite_cannot(r, failure, "write the catalogue of the backup");
	backup_list_add(&run->list, part->snapshot, tags);
	backup_list_disown(&run->list, catalogue->store);
	save_add_debris(&run->list, catalogue, saving->uploaded);
	saved_update(saving->turn.state, catalogue, &run->list.backups[0]);
	if (catalogue->link.previous)
		chain_record(&run->list, NULL, saving->turn.state);
	return 0;
}

static void print_saved(const struct run *run)
{
	const struct catalogue *catalogue = run->saving.catalogue;

	for (size_t i = 0; i < catalogue->n_namespaces; i++) {
		const struct saved_namespace *saved = &catalogue->namespaces[i];
		_cleanup_(strv_freep) char **unsaved = catalogue_unsaved(saved);

		for (char **line = unsaved; line && *line; line++)
			terminal_line(stderr, "namespace %s: %s", saved->head->ns, *line);
	}
	listing_print_new(run->saving.ctl, &run->list.backups[0]);
}

/* --- the retention */

/* Removes the expired snapshots, and prunes in a separate command, because `forget --prune` would
 * also remove the data of a snapshot that restic has failed to remove. */
static int forget(struct run *run, struct failure *failure)
{
	static const char *const prune[] = { "prune", NULL };
	const struct repository *repository = &run->saving.repository;
	_cleanup_(strv_freep) char **expired = NULL;
	struct keep keep = { 0 };
	size_t backups = 0;
	int r = retention_parse(run->settings->keep, &keep, failure);

	/* Removes the locks after a failure, because the restic of a part that has failed may have
	 * left its lock. */
	if (r == 0 && save_has_failures(run->saving.catalogue))
		r = remove_locks(run, failure);
	if (r < 0)
		return r;
	expired = retention_decide(&run->list, &keep, &backups);
	if (!expired)
		return 0;
	r = turn_renew(&run->saving.turn, failure);
	if (r == 0)
		r = forget_snapshots(repository, expired, OFFSITE_RUN_USEC, failure);
	if (r == 0 && !run->forced)
		r = restic_run(repository, prune, OFFSITE_RUN_USEC, NULL, failure);
	if (r == 0 && backups && !run->saving.ctl->options.json)
		terminal_line(stdout, "removed %zu backup%s that %s no longer kept", backups,
			      backups == 1 ? "" : "s", backups == 1 ? "is" : "are");
	return offsite_cannot(r, failure, "remove the old backups");
}

/* --- the verb */

/* Reports what the backup lacks as errors, because the services would not start from this backup
 * alone. The saved data stays. */
static void report_flaws(const struct catalogue *catalogue)
{
	_cleanup_free_ char *failed = strv_join(catalogue->failed, ", ");

	for (size_t i = 0; i < catalogue->n_namespaces; i++) {
		const struct saved_namespace *saved = &catalogue->namespaces[i];
		_cleanup_free_ char *lacks = strv_join(saved->lacks, ", ");

		for (char **volume = saved->lost; volume && *volume; volume++)
			session_refuse(FAILURE_FAILED, "correct the cause above, then " NEXT_REPEAT,
				       "cannot complete the backup: it lacks volume %s/%s; earlier "
				       "backups of that volume stay",
				       saved->head->ns, *volume);
		if (saved->lacks)
			session_refuse(
				FAILURE_FAILED,
				"provide that, deploy the namespace, then " NEXT_REPEAT,
				"cannot complete the backup: it has the data of namespace %s, but "
				"lacks %s",
				saved->head->ns, lacks);
		for (size_t j = 0; j < saved->outside.count; j++)
			session_refuse(FAILURE_FAILED, saved->outside.items[j].value,
				       "cannot complete the backup: it lacks %s",
				       saved->outside.items[j].key);
	}
	if (catalogue->failed)
		session_refuse(
			FAILURE_FAILED, "correct the cause above, then " NEXT_REPEAT,
			"cannot complete the backup: it lacks %s; earlier backups of %s stay",
			failed, catalogue->failed[1] ? "these" : "that namespace");
}

/* Reports another cluster's backup, because a new cluster could not decide whose backups to
 * restore. Only the backup that directly follows reports it. */
static void report_intruder(const struct listed_backup *backup)
{
	session_refuse(
		FAILURE_REFUSED,
		"on the cluster that is a copy, run `ployzctl schedule pause " OFFSITE_SCHEDULE "`",
		"cannot keep the repository for this cluster: another one, %s, has written "
		"backup %lld",
		backup->cluster, (long long)backup->number);
}

/* Returns whether the retention has stopped. */
static bool report_retention(const struct run *run)
{
	const struct listed_backup *rival = chain_rival(&run->list);
	const char *rewound = run->list.count ? retention_rewound(&run->list) : NULL;
	_cleanup_free_ char *step = rival ? offsite_fork_step(rival->id) : NULL;

	if (rival)
		session_refuse(
			FAILURE_REFUSED, step,
			"cannot remove old backups: another writer, %s, has made backup %lld (%s)",
			rival->cluster, (long long)rival->number, rival->id);
	if (rewound)
		session_refuse(FAILURE_REFUSED,
			       "follow `ployzctl doctor`, then make a backup of all namespaces",
			       "cannot remove old backups: volume %s has gone back in time",
			       rewound);
	return rival || rewound;
}

/* Fails if the store has lost entries since the backup began, in which case meshd refuses this
 * request. */
static int check_store(struct ployzctl *ctl, struct failure *failure)
{
	return await_answer(ctl, SUBJECT_BACKUP_ORIGIN, NULL, REQUEST_USEC, NULL, failure);
}

/* Returns the exit code. */
static int back_up(struct run *run)
{
	struct ployzctl *ctl = run->saving.ctl;
	const struct catalogue *catalogue = run->saving.catalogue;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	int code = 0;

	if (begin(run, &failure) < 0 || save_namespaces(run, &failure) < 0 ||
	    save_log(run, &failure) < 0 || check_store(ctl, &failure) < 0)
		return await_report(ctl, &failure);
	if (catalogue->n_namespaces || !catalogue->failed) {
		if (write_catalogue(run, &failure) < 0)
			return await_report(ctl, &failure);
		print_saved(run);
		if (forget(run, &failure) < 0)
			code = await_report(ctl, &failure);
	}
	if (ctl->ended)
		return code;
	if (!save_has_failures(catalogue) && !code)
		turn_forget_hosts(&run->saving.turn);
	if (!report_retention(run) && save_follows_intruder(&run->list))
		report_intruder(&run->list.backups[1]);
	report_flaws(catalogue);
	return save_exit_code(catalogue, &run->list, !code);
}

int verb_offsite_backup(struct ployzctl *ctl, const struct command *command)
{
	_cleanup_(run_clear) struct run run = { .saving.ctl = ctl, .only = command->words[0] };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	int code = session_open(ctl);

	if (code)
		return code;
	if (prepare(&run, &failure) < 0 || turn_take(ctl, &run.saving.turn, &failure) < 0)
		return await_report(ctl, &failure);
	code = back_up(&run);
	if (ctl->ended || turn_release(&run.saving.turn, &failure) == 0)
		return code;
	await_report(ctl, &failure);
	return code ?: EXIT_CLEANUP_PENDING;
}
