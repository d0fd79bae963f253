/* `ployzctl offsite set`: opens or creates a repository, tests it from every machine, and only then
 * stores the settings and the schedule. */
#include <libgen.h>
#include <pwd.h>
#include <sys/stat.h>

#include "ployzctl/client/diagnosis/diagnosis.h"
#include "ployzctl/core/context.h"
#include "ployzctl/core/screen.h"
#include "ployzctl/data/offsite/save.h"

#define CRON_DEFAULT "17 2 * * *"
#define PASSWORD_BYTES 32
#define RUNNER_USER "ployz-timerd"
#define PROBE_POLL_USEC 200000ull

struct set_options {
	char *env_file, *ssh_key, *keep, *images, *recovery_file;
	struct times times;
	bool accept_host_key;
};
static const struct config_row rows[] = {
	{ "env-file", CONFIG_STRING, offsetof(struct set_options, env_file), NULL, "FILE",
	  "the repository's credentials, as lines NAME=VALUE\n"
	  "The syntax is that of Compose's `.env`, but a backslash or `$` is text, except "
	  "in a whole value `$NAME`, and in `${NAME}` with a variable that is set or has a "
	  "default. S3 needs `AWS_ACCESS_KEY_ID` and `AWS_SECRET_ACCESS_KEY`, and takes "
	  "`AWS_SESSION_TOKEN` and `AWS_REGION` or `AWS_DEFAULT_REGION`. A REST server "
	  "takes `RESTIC_REST_USERNAME` and `RESTIC_REST_PASSWORD`. `RESTIC_PASSWORD` "
	  "replaces the random password, and no variable is expanded in it. Other variables "
	  "are refused, except a `RESTIC_REPOSITORY` that equals the argument.",
	  0, 0 },
	{ "ssh-key", CONFIG_STRING, offsetof(struct set_options, ssh_key), NULL, "FILE",
	  "private key for SFTP, without a passphrase\n"
	  "No configuration file of ssh is read.",
	  0, 0 },
	{ "accept-host-key", CONFIG_BOOL, offsetof(struct set_options, accept_host_key), NULL, NULL,
	  "trust the key that the SFTP server has now, in place of the stored one", 0, 0 },
	{ "keep", CONFIG_STRING, offsetof(struct set_options, keep), NULL, "RULES",
	  "which backups stay; at first, " KEEP_DEFAULT "\n"
	  "`hourly`, `daily`, `weekly`, `monthly` and `yearly` keep the newest backup of "
	  "each of that many last periods that have one. Periods are in UTC, and a week "
	  "begins on Monday. `last` keeps that many backups; without it, all of the last 24 "
	  "hours stay. With `all` in place of a list, nothing is ever removed.",
	  0, 0 },
	{ "images", CONFIG_STRING, offsetof(struct set_options, images), NULL, "WHICH",
	  "`own` leaves out the images of outside registries; at first, `all`", 0, 0 },
	{ "cron", CONFIG_STRING, offsetof(struct set_options, times.cron), NULL, "EXPR",
	  "times of the backups; at first, '" CRON_DEFAULT "'\n"
	  "See \"Times\" in ployzctl-schedule(1).",
	  0, 0 },
	{ "zone", CONFIG_STRING, offsetof(struct set_options, times.zone), NULL, "TZ",
	  "time zone of the expression, such as Europe/Berlin; at first, UTC", 0, 0 },
	{ "recovery-file", CONFIG_STRING, offsetof(struct set_options, recovery_file), NULL, "FILE",
	  "where to write the recovery file; by default, ~/.config/ployz/CLUSTER.recovery\n"
	  "On a machine of a cluster there is no default, because the file must outlast "
	  "that machine. An existing file is never changed. It supplies the password and "
	  "the keys if the cluster has no settings for that repository, and must agree with "
	  "the resulting settings.",
	  0, 0 },
	CONFIG_END,
};
const struct verb_options options_offsite_set = { rows, sizeof(struct set_options), NULL };

struct setup {
	struct ployzctl *ctl;
	const struct set_options *options;
	struct offsite_settings *wanted;
	struct offsite_settings *before;  /* the cluster's, or NULL */
	struct schedule_record *schedule; /* the cluster's, or NULL */
	struct backup_origin *origin;
	char *path;		/* of the recovery file */
	struct recovery *filed; /* what that file has; NULL: it does not exist */
	bool new_password;	/* it was made here, so it opens no existing repository */
	bool given_password;	/* by --env-file */
	bool renewed; /* it has created a repository with other keys than the previous one */
	struct repository repository;
	int64_t last_number; /* of its newest backup; 0: it has none */
	bool opened;	     /* the repository exists, and the file has its password */
};

static void setup_clear(struct setup *setup)
{
	repository_close(&setup->repository);
	offsite_settings_free(setup->wanted);
	offsite_settings_free(setup->before);
	schedule_record_free(setup->schedule);
	backup_origin_free(setup->origin);
	recovery_free(setup->filed);
	free(setup->path);
}

static bool is_same_repository(const struct setup *setup)
{
	return setup->before &&
	       streq(setup->before->recovery->repository, setup->wanted->recovery->repository);
}

/* --- the command line; these functions return 0, or an exit code after printing an error */

static int take_options(struct setup *setup, const char *repository)
{
	const struct set_options *options = setup->options;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(location_clear) struct location location = { 0 };
	struct recovery *recovery = codec_new(&recovery_schema);
	struct times times = options->times;
	struct keep keep;

	setup->wanted = codec_new(&offsite_settings_schema);
	setup->wanted->recovery = recovery;
	recovery->format = OFFSITE_FORMAT;
	recovery->repository = xstrdup(repository);
	times.cron = times.cron ?: CRON_DEFAULT;
	if (times_check(&times, offsite_now_s(), &failure) < 0)
		offsite_cannot(0, &failure, "schedule the backups");
	if (failure_is_set(&failure) || location_parse(repository, &location, &failure) < 0 ||
	    (options->keep && retention_parse(options->keep, &keep, &failure) < 0))
		return session_report(&failure);
	if (options->images && !streq(options->images, "all") && !streq(options->images, "own"))
		return session_refuse(FAILURE_INVALID, "write `all` or `own`",
				      "cannot use --images '%s': not a known value",
				      options->images);
	return source_credentials(options->env_file, options->ssh_key, recovery);
}

/* --- what earlier commands have left */

static int read_cluster(struct setup *setup, struct failure *failure)
{
	struct ployzctl *ctl = setup->ctl;
	_cleanup_free_ char *subject = subject_make(SUBJECT_SCHEDULE, OFFSITE_SCHEDULE, NULL);
	_cleanup_free_ char *command = NULL;
	const int r = await_answer(ctl, SUBJECT_BACKUP_ORIGIN, NULL, REQUEST_USEC, &setup->origin,
				   failure)
			      ?: settings_read(ctl, &setup->before, failure)
			      ?: await_entry(ctl, STREAM_INTENT, subject, 0, &schedule_record_schema,
					     (void *)&setup->schedule, failure);

	if (setup->schedule && !(setup->schedule->command && setup->schedule->times))
		schedule_record_free(steal(setup->schedule));
	command = setup->schedule ? strv_join(setup->schedule->command, " ") : NULL;
	if (command && !streq(command, "offsite backup"))
		return failure_set(
			failure, FAILURE_REFUSED,
			"add it under another name, and run `ployzctl schedule rm " OFFSITE_SCHEDULE
			"`",
			"cannot schedule the backups: schedule " OFFSITE_SCHEDULE
			" runs another command");
	return r;
}

/* `earlier` has the rules that the command line leaves out. */
static void take_rules(const struct setup *setup, const struct offsite_settings *earlier)
{
	const struct set_options *options = setup->options;

	free(setup->wanted->keep);
	setup->wanted->keep = xstrdup(options->keep ?: earlier->keep);
	setup->wanted->own_images =
		options->images ? streq(options->images, "own") : earlier->own_images;
}

/* Fills in what the command line leaves out from the earlier settings. Also uses an existing
 * recovery file, because the file of an interrupted command may have the only copy of the
 * password. */
static void complete(struct setup *setup)
{
	struct recovery *recovery = setup->wanted->recovery;
	const struct recovery *earlier = is_same_repository(setup) ? setup->before->recovery : NULL;
	const struct offsite_settings defaults = { .keep = KEEP_DEFAULT };

	if (!earlier && setup->filed && streq(setup->filed->repository, recovery->repository))
		earlier = setup->filed;
	take_rules(setup, setup->before ?: &defaults);
	for (size_t i = 0; earlier && !setup->options->env_file && i < earlier->variables.count;
	     i++)
		pairs_add(&recovery->variables, earlier->variables.items[i].key,
			  earlier->variables.items[i].value);
	if (earlier && !recovery->ssh_key)
		recovery->ssh_key = xstrdup(earlier->ssh_key);
	if (earlier && !setup->options->accept_host_key)
		recovery->known_hosts = xstrdup(earlier->known_hosts);
	/* Tries the previous keys at a new location too, because the repository may have moved
	 * there with its backups. */
	if (!earlier && setup->before)
		earlier = setup->before->recovery;
	setup->given_password = recovery->password;
	setup->new_password = !recovery->password && !earlier;
	if (!recovery->password)
		recovery->password =
			earlier ? xstrdup(earlier->password) : hex_random(PASSWORD_BYTES);
	recovery->log_key = earlier ? xstrdup(earlier->log_key) : secret_private_key();
}

static const char other_settings[] = "it exists, and has other settings";

static int refuse_file(const struct setup *setup, const char *reason)
{
	return session_refuse(FAILURE_REFUSED, "name a new file with --recovery-file",
			      "cannot write the recovery file %s: %s", setup->path, reason);
}

static int read_file(struct setup *setup)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const char *named = setup->options->recovery_file;
	struct stat st;
	int code = 0;

	if (!named && (context_check_recovery_place(&setup->ctl->context, &failure) < 0 ||
		       context_make_directory(&failure) < 0))
		return session_report(&failure);
	setup->path = named ? xstrdup(named) : context_recovery_path(setup->origin->cluster);
	if (lstat(setup->path, &st) < 0)
		return access(dirname(strdupa(setup->path)), W_OK) < 0
			       ? refuse_file(setup, strerror(errno))
			       : 0;
	code = settings_read_file(setup->path, "name a new file with --recovery-file",
				  &setup->filed);
	if (code)
		return code;
	if (!streq(setup->filed->repository, setup->wanted->recovery->repository))
		return refuse_file(setup, other_settings);
	return 0;
}

/* --- the repository; these functions return 0, or an exit code after printing an error */

static int ensure_file(const struct setup *setup)
{
	_cleanup_json_ json_t *wanted = codec_encode(&recovery_schema, setup->wanted->recovery);
	_cleanup_json_ json_t *filed = NULL;

	if (!setup->filed)
		return settings_write_file(setup->path, setup->wanted->recovery);
	filed = codec_encode(&recovery_schema, setup->filed);
	return json_equal(wanted, filed) ? 0 : refuse_file(setup, other_settings);
}

/* Creates the directory for the user of the scheduled runs on an installed system, because restic.c
 * runs restic as the directory's owner. Ignores a failure, which restic or the test from the
 * machines reports. */
static void prepare_directory(const struct setup *setup)
{
	const char *path = setup->wanted->recovery->repository;
	const struct passwd *runner = getpwnam(RUNNER_USER);

	if (runner && !setup->ctl->context.logs && mkdir(path, 0700) == 0 &&
	    chown(path, runner->pw_uid, runner->pw_gid) < 0)
		rmdir(path);
}

/* Gives the repository the keys of `source`, or new ones if that is NULL. */
static int use_keys(struct setup *setup, const struct recovery *source, struct failure *failure)
{
	struct recovery *recovery = setup->wanted->recovery;

	repository_close(&setup->repository);
	if (!setup->given_password) {
		secret_text_free(recovery->password);
		recovery->password =
			source ? xstrdup(source->password) : hex_random(PASSWORD_BYTES);
	}
	secret_text_free(recovery->log_key);
	recovery->log_key = source ? xstrdup(source->log_key) : secret_private_key();
	return repository_open(setup->ctl, recovery, &setup->repository, failure);
}

static bool has_previous_keys(const struct setup *setup, const struct recovery *recovery)
{
	return setup->before && streq(recovery->log_key, setup->before->recovery->log_key);
}

static bool has_previous_password(const struct setup *setup)
{
	return setup->before &&
	       streq(setup->wanted->recovery->password, setup->before->recovery->password);
}

/* Avoids the previous keys for a new repository, because every former member knows those keys. */
static int renew_keys(struct setup *setup, const struct failure *unopened)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	/* Refuses to create the repository again with the same password, because the earlier
	 * repository may return, and only the password distinguishes the two. */
	if (setup->given_password && has_previous_password(setup) && is_same_repository(setup))
		return session_refuse(FAILURE_REFUSED,
				      "to create it again, change or remove RESTIC_PASSWORD, and "
				      "name a new file with --recovery-file",
				      "%s", unopened->message);
	setup->renewed = setup->before;
	if (!has_previous_keys(setup, setup->wanted->recovery))
		return 0;
	if (setup->filed && has_previous_keys(setup, setup->filed))
		return session_refuse(
			FAILURE_REFUSED,
			"to create it, with new keys, name a new file with --recovery-file", "%s",
			unopened->message);
	return use_keys(setup, setup->filed, &failure) < 0 ? await_report(setup->ctl, &failure) : 0;
}

/* The recovery file is written first, so that no repository exists without its password. */
static int create(struct setup *setup)
{
	static const char *const init[] = { "init", NULL };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const int code = ensure_file(setup);
	int r = 0;

	if (code)
		return code;
	if (setup->repository.location.kind == LOCATION_DIRECTORY && !setup->repository.machine)
		prepare_directory(setup);
	r = restic_run(&setup->repository, init, RESTIC_QUICK_USEC, NULL, &failure);
	if (r == 0)
		return 0;
	if (!setup->filed && r != -EINTR && failure.code != FAILURE_UNREACHABLE)
		unlink(setup->path);
	offsite_cannot(r, &failure, "create repository %s", setup->wanted->recovery->repository);
	return await_report(setup->ctl, &failure);
}

static int check_owner(const struct setup *setup, const struct backup_list *list)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(catalogue_freep) struct catalogue *newest = NULL;
	_cleanup_(offsite_settings_freep) struct offsite_settings *rules =
		codec_new(&offsite_settings_schema);
	_cleanup_free_ char *public_key = secret_public_key(setup->wanted->recovery->log_key);
	const char *name = setup->wanted->recovery->repository;

	if (!list->count || is_same_repository(setup))
		return 0;
	if (!backup_list_has_store(list, setup->origin->store))
		return session_refuse(
			FAILURE_REFUSED,
			"choose another location, or bring that cluster back with "
			"`ployzctl offsite restore`",
			"cannot use repository %s: it has the backups of another cluster, "
			"%s",
			name, list->backups[0].cluster);
	if (catalogue_read(&setup->repository, &list->backups[0], &newest, &failure) < 0 ||
	    catalogue_read_rules(&setup->repository, list, rules, &failure) < 0)
		return await_report(setup->ctl, &failure);
	assert(newest);
	if (!streq(newest->public_key, public_key))
		return session_refuse(
			FAILURE_REFUSED, "name its recovery file with --recovery-file",
			"cannot use repository %s: its backups need another key", name);
	/* Takes the repository's retention rules, because the default rules could remove backups
	 * that those rules have kept. */
	take_rules(setup, rules);
	return 0;
}

static int list_backups(struct setup *setup, struct backup_list *ret, struct failure *failure)
{
	int r = 0;

	setup->repository.may_be_absent = true;
	r = catalogue_list(&setup->repository, ret, failure);
	setup->repository.may_be_absent = false;
	return r;
}

/* Lists the backups, and tries both the cluster's keys and the recovery file's, because an
 * interrupted command may have created the repository with the new keys in the file. */
static int list_with_either_keys(struct setup *setup, struct backup_list *ret,
				 struct failure *failure)
{
	const int r = list_backups(setup, ret, failure);
	const struct recovery *other = setup->filed;

	if (failure->code != FAILURE_REFUSED || !setup->before || !other ||
	    has_previous_keys(setup, other))
		return r;
	if (!has_previous_keys(setup, setup->wanted->recovery))
		other = setup->before->recovery;
	failure_clear(failure);
	return use_keys(setup, other, failure) ?: list_backups(setup, ret, failure);
}

/* Tries to create the repository if the listing fails, because restic 0.14 fails alike for an
 * absent repository and one that does not answer. The attempt is safe, because `init` replaces no
 * repository. */
static int open_or_create(struct setup *setup)
{
	struct recovery *recovery = setup->wanted->recovery;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(backup_list_clear) struct backup_list list = { 0 };
	const int r = list_with_either_keys(setup, &list, &failure);

	setup->last_number = list.count ? list.backups[0].number : 0;
	if (!recovery->known_hosts)
		recovery->known_hosts = repository_known_hosts(&setup->repository);
	if (r == 0)
		return check_owner(setup, &list) ?: ensure_file(setup);
	if (failure.code == FAILURE_REFUSED)
		return session_refuse(FAILURE_REFUSED,
				      "choose an empty location; if the repository is yours, name "
				      "its recovery file "
				      "with --recovery-file, or if it has none, put "
				      "RESTIC_PASSWORD into the file of "
				      "--env-file",
				      "cannot open repository %s: %s", recovery->repository,
				      setup->new_password
					      ? "it exists, and may belong to another cluster"
					      : "the password is wrong");
	if (r == -EINTR || failure.code == FAILURE_TIMEOUT ||
	    (setup->repository.location.kind == LOCATION_SFTP && !recovery->known_hosts))
		return await_report(setup->ctl, &failure);
	return renew_keys(setup, &failure) ?: create(setup);
}

/* --- the test from every machine, since any may get a scheduled run */

/* Sets *code unless the machine has merely not answered. */
static void report_probe(const struct setup *setup, const char *machine,
			 const struct failure *failure, int *code)
{
	const char *name = setup->wanted->recovery->repository;
	_cleanup_free_ char *hint = NULL;

	if (failure_is_no_answer(failure)) {
		terminal_line(stderr, "warning: machine %s has not tested the repository: %s",
			      machine, failure->message);
		return;
	}
	if (setup->repository.location.kind == LOCATION_DIRECTORY &&
	    failure->code == FAILURE_FAILED)
		hint = xasprintf("mount the same storage below /mnt on every machine, give the "
				 "user " RUNNER_USER
				 " the same id on all of them, and run `chown -R " RUNNER_USER
				 ": %s`",
				 name);
	*code = session_refuse(FAILURE_REFUSED, hint ?: failure->hint,
			       "cannot use repository %s: %s", name, failure->message);
}

static int probe_machines(const struct setup *setup, const struct snapshot *snapshot, char *marker)
{
	struct ployzctl *ctl = setup->ctl;
	const struct task_order order = { .recovery = setup->wanted->recovery, .marker = marker };
	_cleanup_(strv_freep) char **machines = snapshot_machines(snapshot);
	_cleanup_free_ struct remote_task *tasks =
		xcalloc(strv_count(machines) + 1, sizeof(*tasks));
	size_t next = 0, running = 0;
	int code = 0;

	/* Each round starts one task and asks the others, so that none is idle for long. */
	while ((next < strv_count(machines) || running) && !ctl->ended) {
		_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

		if (next < strv_count(machines)) {
			tasks[running] = (struct remote_task){ .machine = machines[next++] };
			if (task_start(ctl, snapshot, &order, &tasks[running], &failure) == 0)
				running++;
			else
				task_clear(&tasks[running]);
		}
		/* Ignores a machine without an operator, because such a machine runs no
		 * schedule. */
		if (failure_is_set(&failure) && failure.code != FAILURE_NOT_READY)
			report_probe(setup, machines[next - 1], &failure, &code);
		await_pause(ctl, PROBE_POLL_USEC);
		for (size_t i = running; i-- > 0;) {
			failure_clear(&failure);
			if (task_poll(ctl, &tasks[i], NULL, &failure) > 0)
				continue;
			if (failure_is_set(&failure))
				report_probe(setup, tasks[i].machine, &failure, &code);
			task_clear(&tasks[i]);
			tasks[i] = tasks[--running];
		}
	}
	while (running)
		task_clear(&tasks[--running]);
	return ctl->ended ? await_report(ctl, NULL) : code;
}

/* Writes a test snapshot, and checks that every machine can read the snapshot and take a lock. */
static int test(const struct setup *setup)
{
	struct ployzctl *ctl = setup->ctl;
	_cleanup_free_ char *id = id_new();
	_cleanup_(strv_freep) char **tags = catalogue_part_tags(&(struct catalogue){
		.id = id, .store = setup->origin->store, .began_s = offsite_now_s() });
	_cleanup_(part_freep) struct part *marker = codec_new(&part_schema);
	_cleanup_(snapshot_freep) struct snapshot *snapshot = NULL;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	int code = 0;

	marker->file = xstrdup("test");
	if (offsite_cannot(transfer_put_text(&setup->repository, tags, id, marker, &failure),
			   &failure, "write to repository %s",
			   setup->wanted->recovery->repository) < 0 ||
	    snapshot_read(ctl, &snapshot, &failure) < 0)
		return await_report(ctl, &failure);
	code = probe_machines(setup, snapshot, marker->snapshot);
	if (!ctl->ended && !streq(setup->wanted->keep, "all") &&
	    forget_snapshots(&setup->repository, (char *const[]){ marker->snapshot, NULL },
			     RESTIC_QUICK_USEC, &failure) < 0 &&
	    failure_is_set(&failure))
		terminal_line(
			stderr,
			"warning: cannot remove a test snapshot: %s; if the repository permits "
			"no deletion, use --keep all",
			failure.message);
	return code;
}

/* Writes new retention rules to the repository, so that a restore finds the rules even if no backup
 * follows this command. */
static int record_rules(const struct setup *setup)
{
	_cleanup_free_ char *id = id_new();
	const struct catalogue next = { .id = id,
					.number = setup->last_number + 1,
					.store = setup->origin->store,
					.began_s = offsite_now_s(),
					.keep = setup->wanted->keep,
					.own_images = setup->wanted->own_images };
	_cleanup_(strv_freep) char **tags = catalogue_rules_tags(&next);
	_cleanup_(part_freep) struct part *part = codec_new(&part_schema);
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (!setup->last_number || (!setup->options->keep && !setup->options->images))
		return 0;
	part->file = xstrdup("rules");
	if (transfer_put_text(&setup->repository, tags, next.keep, part, &failure) == 0)
		return 0;
	offsite_cannot(0, &failure, "write to repository %s", setup->wanted->recovery->repository);
	return await_report(setup->ctl, &failure);
}

/* --- the cluster */

static int add_schedule(struct setup *setup, struct failure *failure)
{
	const struct times *given = &setup->options->times;
	const struct schedule_record *old = setup->schedule;
	const struct schedule_ref removal = { .name = OFFSITE_SCHEDULE, .action = SCHEDULE_REMOVE };
	struct times times = { .cron = given->cron ?: CRON_DEFAULT, .zone = given->zone };
	const struct schedule_record wanted = {
		.name = OFFSITE_SCHEDULE,
		.times = old && !given->cron && !given->zone ? old->times : &times,
		.timeout = OFFSITE_RUN_USEC,
		.command = (char *[]){ "offsite", "backup", NULL },
		.namespaces = (char *[]){ EVERY_NAMESPACE, SYSTEM_NAMESPACE, NULL },
		.cluster = true,
		.paused = old && old->paused && is_same_repository(setup),
	};
	_cleanup_free_ char *before = old ? times_text(old->times) : NULL, *after = NULL;
	struct schedule_record *added = NULL;
	int r = 0;

	if (old && old->times->cron && !given->cron)
		times.cron = old->times->cron;
	if (old && !given->zone)
		times.zone = old->times->zone;
	after = times_text(wanted.times);
	if (old && streq(before, after) && old->paused == wanted.paused)
		return 0;
	if (old)
		r = await_answer(setup->ctl, SUBJECT_SCHEDULE_CHANGE, &removal, CHANGE_USEC, NULL,
				 failure);
	if (r == 0)
		r = await_answer(setup->ctl, SUBJECT_SCHEDULE_ADD, &wanted, CHANGE_USEC, &added,
				 failure);
	schedule_record_free(setup->schedule);
	setup->schedule = added;
	return r;
}

/* Sets up the repository, the settings and the schedule. Takes the turn first, because the test
 * removes a snapshot and so must not run during a backup. */
static int configure(struct setup *setup, const struct command *command)
{
	struct ployzctl *ctl = setup->ctl;
	_cleanup_(turn_clear) struct turn turn = { 0 };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	int code = 0;

	if (repository_open(ctl, setup->wanted->recovery, &setup->repository, &failure) < 0)
		return await_report(ctl, &failure);
	code = command->proceed ? command->proceed(command->userdata) : 0;
	if (code)
		return code;
	if (turn_take(ctl, &turn, &failure) < 0)
		return await_report(ctl, &failure);
	code = open_or_create(setup);
	setup->opened = !code;
	if (!code && !setup->last_number)
		turn_forget_backups(&turn, setup->wanted->recovery->repository);
	if (!code)
		code = test(setup);
	if (!code)
		code = record_rules(setup);
	if (!code)
		code = settings_store(ctl, setup->wanted);
	if (ctl->ended)
		return code ?: await_report(ctl, NULL);
	if (!code)
		turn_use_repository(&turn, setup->wanted->recovery->repository);
	if (turn_release(&turn, &failure) < 0 || (!code && add_schedule(setup, &failure) < 0))
		return await_report(ctl, &failure);
	return code;
}

static void print_result(const struct setup *setup)
{
	const struct recovery *recovery = setup->wanted->recovery;
	const struct schedule_record *schedule = setup->schedule;
	_cleanup_(strv_freep) char **keys = strv_split(recovery->known_hosts ?: "", "\n");
	_cleanup_free_ char *next = NULL;

	assert(schedule);
	next = status_due_text(times_next(schedule->times, offsite_now_s()));
	if (keys)
		terminal_line(stderr, "the server's key is stored: %s", keys[0]);
	if (setup->renewed && has_previous_password(setup))
		terminal_line(stderr,
			      "warning: RESTIC_PASSWORD is that of the previous repository, so the "
			      "previous recovery file also opens the volumes in this one; keep "
			      "that file for the earlier backups");
	else if (setup->renewed)
		terminal_line(stderr, "the new repository has new keys; keep the previous recovery "
				      "file for as long as you keep the earlier backups");
	if (setup->ctl->options.json) {
		session_json_value(json_pack("{s:o, s:o, s:o, s:s, s:b}", "repository",
					     json_utf8(recovery->repository), "recovery_file",
					     json_utf8(setup->path), "keep",
					     json_utf8(setup->wanted->keep), "schedule",
					     OFFSITE_SCHEDULE, "paused", schedule->paused));
		return;
	}
	screen_result(setup->ctl, stdout, "backups go to %s, which keeps %s", recovery->repository,
		      setup->wanted->keep);
	if (setup->wanted->own_images)
		terminal_line(stdout, "they leave out the images of outside registries, which a "
				      "restore must pull");
	if (schedule->paused)
		terminal_line(stdout, "schedule " OFFSITE_SCHEDULE " is paused; run `ployzctl "
				      "schedule resume " OFFSITE_SCHEDULE "`");
	else
		screen_result(setup->ctl, stdout,
			      "schedule " OFFSITE_SCHEDULE
			      " runs next at %s; make a backup now with "
			      "`ployzctl offsite backup`",
			      next);
	if (!setup->before)
		screen_result(setup->ctl, stdout,
			      "to read a backup back every week, run `ployzctl schedule add "
			      "verify --cron '0 12 * * sun' -- offsite verify`");
	screen_next(
		setup->ctl, stdout,
		"the recovery file %s is all that a restore needs, and opens every secret; keep "
		"it outside the cluster, and delete it here",
		setup->path);
}

/* Lists the data that no backup can have. Returns 0, or an exit code after printing an error. */
static int print_outside(struct ployzctl *ctl)
{
	_cleanup_(inventory_clear) struct inventory inventory = {};
	_cleanup_(pairs_free) struct pairs gaps = {};
	int code = lookup_copies(ctl, nullptr, nullptr, INVENTORY_STATES, &inventory);

	for (size_t i = 0; !code && i < inventory.snapshot->n_heads; i++) {
		const struct head *head = inventory.snapshot->heads[i].head;
		_cleanup_(release_freep) struct release *release = nullptr;

		if (head->n_services && !head_is_rehearsal(head) &&
		    !filling_release(ctl, head, "list the data outside volumes", &release))
			advice_add_outside(&inventory, head, release->manifest, &gaps);
	}
	for (size_t i = 0; i < gaps.count; i++)
		terminal_line(stderr,
			      "warning: every backup will be incomplete, because it lacks %s; %s",
			      gaps.items[i].key, gaps.items[i].value);
	return code;
}

int verb_offsite_set(struct ployzctl *ctl, const struct command *command)
{
	_cleanup_(setup_clear) struct setup setup = { .ctl = ctl, .options = command->options };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	int code = take_options(&setup, command->words[0]) ?: session_open(ctl);

	if (code)
		return code;
	if (read_cluster(&setup, &failure) < 0)
		return await_report(ctl, &failure);
	code = read_file(&setup);
	if (code)
		return code;
	complete(&setup);
	code = configure(&setup, command);
	if (code && setup.opened)
		terminal_line(stderr,
			      "keep %s for the next attempt: it has the repository's password",
			      setup.path);
	if (!code)
		print_result(&setup);
	/* `protect` has its own list. */
	return code || ctl->in_steps ? code : print_outside(ctl);
}
