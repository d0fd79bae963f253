/* Opens the repository for a command that reads backups, and keeps the catalogues that it reads. */
#include "ployzctl/offsite/offsite.h"

static int read_recovery(struct ployzctl *ctl, const char *from, struct recovery **ret)
{
	_cleanup_(offsite_settings_freep) struct offsite_settings *settings = NULL;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (from)
		return settings_read_file(from, "name the file that `offsite set` has written",
					  ret);
	if (settings_require(ctl, &settings, &failure) < 0)
		return await_report(ctl, &failure);
	assert(settings);
	*ret = steal(settings->recovery);
	return 0;
}

int source_open(struct ployzctl *ctl, const char *from, const char *at, struct backup_source *ret)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	uint64_t at_usec = 0;
	int code = 0;

	if (at && since_parse(at, time_now_usec(), &at_usec, NULL) < 0)
		return session_refuse(
			FAILURE_INVALID,
			"write a time as `ployzctl offsite ls` shows it, or an age such "
			"as 2d",
			"cannot use --at '%s': not a time in the past", at);
	ret->at_s = at ? (int64_t)(at_usec / 1000000) : INT64_MAX;
	code = read_recovery(ctl, from, &ret->recovery);
	if (code)
		return code;
	if (repository_open(ctl, ret->recovery, &ret->repository, &failure) < 0 ||
	    catalogue_list(&ret->repository, &ret->list, &failure) < 0)
		return await_report(ctl, &failure);
	if (!ctl->bus)
		return 0;
	if (await_answer(ctl, SUBJECT_BACKUP_ORIGIN, NULL, REQUEST_USEC, &ret->origin, &failure) <
	    0)
		return await_report(ctl, &failure);
	assert(ret->origin);
	backup_list_disown(&ret->list, ret->origin->store);
	return 0;
}

static int refuse_missing(const struct backup_source *source, const char *ns,
			  struct failure *failure)
{
	_cleanup_free_ char *time = offsite_time(source->at_s);
	const bool bounded = source->at_s != INT64_MAX;

	return failure_set(failure, FAILURE_NOT_FOUND,
			   source->list.count ? "list its backups with `ployzctl offsite ls`, and "
						"any --from of this command"
					      : "make one with `ployzctl offsite backup`",
			   "cannot find a backup%s%s: repository %s has none%s%s",
			   ns ? " of namespace " : "", ns ?: "", source->recovery->repository,
			   bounded ? " until " : "", bounded ? time : "");
}

/* The password alone does not show that the file belongs to the backup. */
static int check_key(const struct backup_source *source, const struct catalogue *catalogue,
		     struct failure *failure)
{
	_cleanup_free_ char *public_key = secret_public_key(source->recovery->log_key);

	if (streq(public_key, catalogue->public_key))
		return 0;
	return failure_set(failure, FAILURE_REFUSED,
			   "use the recovery file that was written before that backup",
			   "cannot read backup %lld: its secrets are sealed to another key",
			   (long long)catalogue->number);
}

int source_catalogue(struct backup_source *source, const char *ns, const struct catalogue **ret,
		     struct failure *failure)
{
	const struct listed_backup *backup = backup_list_find(&source->list, ns, source->at_s);
	struct catalogue *catalogue =
		backup ? map_get(&source->catalogues, backup->snapshot) : NULL;
	int r = 0;

	if (!backup)
		return refuse_missing(source, ns, failure);
	if (!catalogue)
		r = catalogue_read(&source->repository, backup, &catalogue, failure);
	if (r < 0)
		return r;
	assert(catalogue);
	map_put(&source->catalogues, backup->snapshot, catalogue);
	if (ns && !catalogue_namespace(catalogue, ns))
		return refuse_missing(source, ns, failure);
	*ret = catalogue;
	return check_key(source, catalogue, failure);
}

static void free_catalogue(void *catalogue)
{
	catalogue_free(catalogue);
}

void source_clear(struct backup_source *source)
{
	map_clear(&source->catalogues, free_catalogue);
	backup_list_clear(&source->list);
	repository_close(&source->repository);
	recovery_free(source->recovery);
	backup_origin_free(source->origin);
}

/* A recovery file must also work while the context's cluster is lost. */
static bool needs_machine(struct ployzctl *ctl)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *restic = programs_find("restic");

	return !restic && session_find(ctl, &failure) == 0 && ctl->context.hosts;
}

int source_connect(struct ployzctl *ctl, const char *from)
{
	int r = 0;

	if (!from)
		return session_open(ctl);
	if (needs_machine(ctl)) {
		terminal_line(stderr,
			      "restic is not installed here, so the cluster reads the repository");
		return session_connect(ctl);
	}
	r = session_loop(ctl);
	if (r < 0)
		return session_refuse(FAILURE_FAILED, NEXT_REPEAT,
				      "cannot start the event loop: %s", strerror(-r));
	return 0;
}
