/* Opens the repository for a command that reads backups, and keeps the catalogues that it reads. */
#include "ployzctl/data/offsite/offsite.h"

#include "ployzctl/client/compose/dotenv.h"

#define KEY_MAX_BYTES 16384

/* --- credentials */

static int take_variables(const char *path, struct recovery *recovery)
{
	static const struct credential_rules rules = { "RESTIC_PASSWORD", input_value };
	_cleanup_(pairs_free) struct pairs variables = { NULL, 0 };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(secret_text_freep) char *text = NULL;
	const int code = input_text(path, KEY_MAX_BYTES, &text);

	if (text && dotenv_parse_credentials(path, text, &rules, &variables, &failure) < 0)
		return session_report(&failure);
	for (size_t i = 0; i < variables.count; i++) {
		const struct pair *variable = &variables.items[i];

		if (streq(variable->key, "RESTIC_PASSWORD") && *variable->value)
			recovery->password = xstrdup(variable->value);
		/* restic reads only the second name, and Amazon's tools prefer the first. */
		else if (streq(variable->key, "AWS_REGION"))
			pairs_add(&recovery->variables, "AWS_DEFAULT_REGION", variable->value);
		else if (streq(variable->key, "AWS_DEFAULT_REGION") &&
			 pairs_get(&variables, "AWS_REGION"))
			continue;
		else if (!streq(variable->key, "RESTIC_REPOSITORY") ||
			 !streq(variable->value, recovery->repository))
			pairs_add(&recovery->variables, variable->key, variable->value);
	}
	return code;
}

static int take_key(const char *path, struct recovery *recovery)
{
	_cleanup_(secret_text_freep) char *text = NULL;
	const int code = input_text(path, KEY_MAX_BYTES, &text);

	if (code || !text)
		return code;
	if (!strstr(text, "PRIVATE KEY-----"))
		return session_refuse(FAILURE_INVALID, "name the file without .pub",
				      "cannot use %s: it is not a private key for ssh", path);
	/* Adds a missing final newline, because ssh refuses a key without one. */
	recovery->ssh_key = xasprintf("%s%s", text, text[strlen(text) - 1] == '\n' ? "" : "\n");
	return 0;
}

int source_credentials(const char *env_file, const char *ssh_key, struct recovery *recovery)
{
	return take_variables(env_file, recovery) ?: take_key(ssh_key, recovery);
}

/* Overrides the recovery settings with the options. Keeps the other credentials, unless they are
 * for another kind of repository. */
static int apply_options(const struct source_options *options, struct backup_source *source)
{
	_cleanup_(recovery_freep) struct recovery *old = steal(source->recovery);
	_cleanup_(location_clear) struct location was = { 0 }, is = { 0 };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct recovery *recovery = codec_new(&recovery_schema);
	int code = 0;

	source->recovery = recovery;
	recovery->format = old->format;
	recovery->repository = xstrdup(options->repository ?: old->repository);
	recovery->log_key = steal(old->log_key);
	if (location_parse(old->repository, &was, &failure) < 0 ||
	    location_parse(recovery->repository, &is, &failure) < 0)
		return session_report(&failure);
	code = source_credentials(options->env_file, options->ssh_key, recovery);
	if (!recovery->password)
		recovery->password = steal(old->password);
	if (code || was.kind != is.kind)
		return code;
	if (!recovery->variables.count) {
		recovery->variables = old->variables;
		old->variables = (struct pairs){ NULL, 0 };
	}
	if (!recovery->ssh_key)
		recovery->ssh_key = steal(old->ssh_key);
	if (!options->accept_host_key)
		recovery->known_hosts = steal(old->known_hosts);
	return 0;
}

static void keep_host_key(struct backup_source *source)
{
	char *key =
		source->recovery->known_hosts ? NULL : repository_known_hosts(&source->repository);

	if (!key)
		return;
	source->recovery->known_hosts = key;
	terminal_line(stderr, "trusting the server's key: %.*s", (int)strcspn(key, "\n"), key);
}

/* --- backups */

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

/* Returns `state`, or NULL for a repository that the cluster has never used, to which the record
 * does not apply. */
static const struct offsite_state *record_for(const struct backup_source *source,
					      const struct offsite_state *state)
{
	if (state && (streq(state->repository, source->recovery->repository) ||
		      backup_list_has_store(&source->list, source->origin->store)))
		return state;
	return NULL;
}

static bool has_chain(const struct backup_list *list)
{
	for (size_t i = 0; i < list->count; i++)
		if (list->backups[i].link.previous)
			return true;
	return false;
}

int source_read_schedule(struct ployzctl *ctl, struct schedule_record **ret,
			 struct failure *failure)
{
	_cleanup_free_ char *subject = subject_make(SUBJECT_SCHEDULE, OFFSITE_SCHEDULE, NULL);
	const int r = await_entry(ctl, STREAM_INTENT, subject, 0, &schedule_record_schema,
				  (void *)ret, failure);

	if (*ret && !(*ret)->command)
		schedule_record_free(steal(*ret));
	return r;
}

/* Marks which backups are the cluster's own. `side` is the backup id from --side, or NULL. */
static int judge_chain(struct ployzctl *ctl, const char *side, struct backup_source *source)
{
	_cleanup_(offsite_state_freep) struct offsite_state *state = NULL;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(schedule_record_freep) struct schedule_record *schedule = NULL;
	struct chain_reader reader = { .side = NULL };

	if (ctl->bus &&
	    (await_answer(ctl, SUBJECT_BACKUP_ORIGIN, NULL, REQUEST_USEC, &source->origin,
			  &failure) < 0 ||
	     (has_chain(&source->list) && schedules_read_offsite(ctl, &state, &failure) < 0)))
		return await_report(ctl, &failure);
	reader.origin = source->origin;
	reader.state = record_for(source, state);
	if (reader.state && source_read_schedule(ctl, &schedule, &failure) < 0)
		return await_report(ctl, &failure);
	reader.schedule = schedule;
	source->chain_serial = state && state->chain ? state->chain->serial : 0;
	chain_judge(&source->list, &reader);
	if (!side)
		return 0;
	reader.side = chain_find(&source->list, side);
	if (!reader.side || !reader.side->link.previous)
		return session_refuse(FAILURE_NOT_FOUND,
				      "use an id from the column SIDE of `ployzctl offsite ls`",
				      "cannot find the side '%s': no backup has this id", side);
	source->other_side = reader.side->foreign;
	chain_judge(&source->list, &reader);
	return 0;
}

int source_open(struct ployzctl *ctl, const struct source_options *options,
		struct backup_source *ret)
{
	const char *at = options->at;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	uint64_t at_usec = 0;
	int code = 0;

	if (at && since_parse(at, time_now_usec(), &at_usec, NULL) < 0)
		return session_refuse(
			FAILURE_INVALID,
			"write an age such as 1d or 12h, or a past time such as "
			"2026-03-01T12:00:00Z",
			"cannot use --at '%s': neither an age nor a past time in RFC 3339 form",
			at);
	ret->at_s = at ? (int64_t)(at_usec / 1000000) : INT64_MAX;
	ret->changed = options->repository || options->env_file || options->ssh_key ||
		       options->accept_host_key;
	code = read_recovery(ctl, options->from, &ret->recovery);
	if (!code && ret->changed)
		code = apply_options(options, ret);
	if (code)
		return code;
	if (repository_open(ctl, ret->recovery, &ret->repository, &failure) < 0 ||
	    catalogue_list(&ret->repository, &ret->list, &failure) < 0)
		return await_report(ctl, &failure);
	keep_host_key(ret);
	return judge_chain(ctl, options->side, ret);
}

static int refuse_missing(const struct backup_source *source, const char *ns,
			  struct failure *failure)
{
	_cleanup_free_ char *time = offsite_time(source->at_s);
	const bool bounded = source->at_s != INT64_MAX;

	return failure_set(failure, FAILURE_NOT_FOUND,
			   source->list.count ? "list its backups with `ployzctl offsite ls`, or "
						"with `ployzctl offsite ls --from FILE`"
					      : "make one with `ployzctl offsite backup`",
			   "cannot find a backup%s%s: repository %s has none%s%s",
			   ns ? " of namespace " : "", ns ?: "", source->recovery->repository,
			   bounded ? " until " : "", bounded ? time : "");
}

static int refuse_undecided(const struct backup_list *list, struct failure *failure)
{
	const struct listed_backup *one = backup_list_find(list, NULL, INT64_MAX),
				   *other = chain_rival(list);
	_cleanup_free_ char *first = offsite_time(one->began_s),
			    *second = offsite_time(other->began_s);
	_cleanup_free_ char *hint = xasprintf("add --side %s for the one that wrote backup %lld at "
					      "%s, or --side %s for the one that "
					      "wrote backup %lld at %s",
					      one->id, (long long)one->number, first, other->id,
					      (long long)other->number, second);

	return failure_set(failure, FAILURE_REFUSED, hint,
			   "cannot choose a backup: two writers have used the repository");
}

void source_warn_of_rival(const struct backup_source *source, const char *ns, int64_t used)
{
	for (size_t i = 0; i < source->list.count; i++) {
		const struct listed_backup *backup = &source->list.backups[i];
		_cleanup_free_ char *time = offsite_time(backup->began_s);

		if (!backup->foreign || !backup->link.previous || backup->began_s > source->at_s ||
		    !strv_contains(backup->saved, ns) || backup->number < used)
			continue;
		terminal_line(
			stderr,
			"warning: another writer has a newer backup of namespace %s, %lld of %s; "
			"`ployzctl offsite restore` uses it only with --side %s",
			ns, (long long)backup->number, time, backup->id);
		return;
	}
}

void source_warn_of_rewind(const struct listed_backup *backup, const char *ns)
{
	for (char **name = backup ? backup->rewound : NULL; name && *name; name++)
		if (str_starts(*name, ns) && (*name)[strlen(ns)] == '/')
			terminal_line(stderr,
				      "warning: volume %s had gone back in time before backup "
				      "%lld, so that backup and an earlier one may each have "
				      "writes of their own; `ployzctl offsite restore %s --at "
				      "TIME` uses any that `ployzctl offsite ls` lists",
				      *name, (long long)backup->number, *name);
}

/* Checks that the recovery file has the key of the backup's secrets, which a correct password does
 * not prove. */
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
	return source_read(source, backup_list_find(&source->list, ns, source->at_s), ns, ret,
			   failure);
}

int source_read(struct backup_source *source, const struct listed_backup *backup, const char *ns,
		const struct catalogue **ret, struct failure *failure)
{
	struct catalogue *catalogue =
		backup ? map_get(&source->catalogues, backup->snapshot) : NULL;
	int r = 0;

	if (source->list.undecided)
		return refuse_undecided(&source->list, failure);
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

/* Whether a machine must run restic because this computer lacks it. Otherwise the command does not
 * connect, because a recovery file must also work while the context's cluster is lost. */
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
