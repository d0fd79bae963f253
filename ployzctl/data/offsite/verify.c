/* `ployzctl offsite verify`: reads back what a restore would use, and compares it with the digests
 * in the catalogue. */
#include "ployzctl/data/offsite/offsite.h"

#define NEXT_DAMAGE \
	"run `restic check --read-data` on the repository, as the guide to backups describes"

struct verify_options {
	struct source_options source;
};
static const struct config_row rows[] = {
	OPTIONS_SOURCE(struct verify_options),
	OPTION_AT(struct verify_options),
	CONFIG_END,
};
const struct verb_options options_offsite_verify = { rows, sizeof(struct verify_options), NULL };

/* Returns whether the part is intact. Tries twice, because a concurrent retention may move restic's
 * packs during the read. */
static bool verify_part(const struct repository *repository, const char *ns, const char *kind,
			const struct part *part)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	for (int attempt = 0; attempt < 2 && !repository->ctl->ended; attempt++) {
		failure_clear(&failure);
		if (transfer_verify(repository, part, &failure) == 0)
			return true;
	}
	if (failure_is_set(&failure))
		session_refuse(FAILURE_FAILED,
			       failure.code == FAILURE_FAILED ? NEXT_DAMAGE : failure.hint,
			       "cannot verify %s %s of namespace %s: %s", kind, part->name, ns,
			       failure.message);
	return false;
}

/* Returns whether a restore would get the last backup that was made, and all that it needs. */
static bool verify_whole(const struct backup_source *source, const struct saved_namespace *saved)
{
	const char *ns = saved->head->ns;
	const struct listed_backup *damaged =
		backup_list_find_damaged(&source->list, ns, source->at_s);
	_cleanup_free_ char *lacks = strv_join(saved->lacks, ", ");

	if (damaged)
		session_refuse(FAILURE_FAILED,
			       "find out what has removed it, and run `ployzctl offsite backup`",
			       "cannot verify backup %lld of namespace %s: one of its snapshots is "
			       "no longer in the repository",
			       (long long)damaged->number, ns);
	if (saved->lacks)
		session_refuse(
			FAILURE_FAILED,
			"provide that, deploy the namespace, and run `ployzctl offsite backup`",
			"cannot verify namespace %s: its backup lacks %s", ns, lacks);
	for (size_t i = 0; i < saved->outside.count; i++)
		session_refuse(FAILURE_FAILED,
			       "run `ployzctl offsite backup`, which saves it or gives the steps",
			       "cannot verify namespace %s: its backup lacks %s", ns,
			       saved->outside.items[i].key);
	return !damaged && !saved->lacks && !saved->lost && !saved->outside.count;
}

/* Reports a volume that the backup lacks. Verifies the volume's part in an earlier backup, because
 * a restore would use that part. */
static void report_lacking(struct backup_source *source, const char *ns, const char *volume)
{
	const struct listed_backup *backup =
		backup_list_find_volume(&source->list, ns, volume, source->at_s);
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *earlier = NULL;
	const struct catalogue *catalogue = NULL;
	const struct part *part = NULL;

	if (backup && source_read(source, backup, ns, &catalogue, &failure) == 0)
		part = catalogue_volume(catalogue_namespace(catalogue, ns), volume);
	if (failure_is_set(&failure))
		session_report(&failure);
	if (part && verify_part(&source->repository, ns, "volume", part))
		earlier = xasprintf(", but backup %lld has it intact", (long long)backup->number);
	session_refuse(FAILURE_FAILED,
		       "run `ployzctl offsite backup`, which saves it or gives the reason",
		       "cannot verify volume %s/%s: the last backup lacks it%s", ns, volume,
		       earlier ?: "");
}

/* Returns the exit code. */
static int verify_namespace(struct backup_source *source, const char *ns)
{
	struct ployzctl *ctl = source->repository.ctl;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *size = NULL, *time = NULL;
	const struct catalogue *catalogue = NULL;
	const struct saved_namespace *saved = NULL;
	const char *verdict = "is intact";
	bool intact = true;

	if (source_catalogue(source, ns, &catalogue, &failure) < 0)
		return await_report(ctl, &failure);
	assert(catalogue);
	saved = catalogue_namespace(catalogue, ns);
	for (size_t i = 0; i < saved->n_volumes; i++)
		intact &= verify_part(&source->repository, ns, "volume", &saved->volumes[i]);
	for (size_t i = 0; i < saved->n_images; i++)
		intact &= verify_part(&source->repository, ns, "image", &saved->images[i]);
	for (char **volume = saved->lost; volume && *volume && !ctl->ended; volume++)
		report_lacking(source, ns, *volume);
	if (ctl->ended)
		return await_report(ctl, NULL);
	size = size_human((uint64_t)catalogue_bytes(saved));
	time = offsite_time(catalogue->began_s);
	if (!intact || saved->outside.count)
		verdict = intact ? "can be read back, but is incomplete" : "cannot be read back";
	intact &= !saved->outside.count;
	if (ctl->options.json)
		session_json_value(json_pack("{s:s, s:I, s:s, s:I, s:b}", "namespace", ns, "backup",
					     (json_int_t)catalogue->number, "time", time, "bytes",
					     (json_int_t)catalogue_bytes(saved), "intact", intact));
	else
		terminal_line(stdout, "namespace %s: backup %lld of %s %s (%s)", ns,
			      (long long)catalogue->number, time, verdict, size);
	return verify_whole(source, saved) && intact ? EXIT_DONE : EXIT_NO;
}

int verb_offsite_verify(struct ployzctl *ctl, const struct command *command)
{
	const struct verify_options *options = command->options;
	_cleanup_(source_clear) struct backup_source source = { 0 };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(strv_freep) char **namespaces = NULL;
	const struct catalogue *newest = NULL;
	int code = source_connect(ctl, options->source.from)
			   ?: source_open(ctl, &options->source, &source);

	if (code)
		return code;
	/* Disables restic's cache, which would hide damage to the index and to the trees. */
	source.repository.uncached = true;
	if (command->words[0])
		return verify_namespace(&source, command->words[0]);
	if (source_catalogue(&source, NULL, &newest, &failure) < 0)
		return await_report(ctl, &failure);
	namespaces = listed_backup_namespaces(backup_list_find(&source.list, NULL, source.at_s));
	if (!namespaces && !ctl->options.json)
		terminal_line(stdout, "backup %lld is intact, and has no namespace",
			      (long long)newest->number);
	for (char **ns = namespaces; ns && *ns && !ctl->ended; ns++) {
		const int result = verify_namespace(&source, *ns);

		if (!code || ctl->ended)
			code = result;
	}
	return code;
}
