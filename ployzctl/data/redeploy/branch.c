/* `ployzctl branch`: a new namespace with the manifest, images, secrets and data of another. */
#include "lib/codec/text.h"
#include "lib/model/gateway/passwords.h"
#include "lib/model/gateway/tls.h"
#include "lib/model/namespace/branch-env.h"
#include "lib/model/rules/safeguards.h"
#include "ployzctl/client/copies/copies.h"
#include "ployzctl/client/deploy/branch-variables.h"
#include "ployzctl/data/redeploy/branch-rules.h"
#include "ployzctl/data/redeploy/redeploy.h"

#define EXPIRE_MIN_USEC (10 * 1000000ULL)

struct branch_options {
	char *volumes;
	char **hosts, **env, **env_files;
	int64_t replicas;
	char *to;
	bool copy_secrets, reset_env, internal, allow_outside, tls, no_tls;
	char *auth, *expire, *at;
};
static const struct config_row rows[] = {
	{ "volumes", CONFIG_STRING, offsetof(struct branch_options, volumes), "copy", "copy|fresh",
	  "whether the volumes are copies or start empty", 0, 0 },
	{ "at", CONFIG_STRING, offsetof(struct branch_options, at), NULL, "TIME",
	  "use the data and the revision of this time, such as 14:02 or 10m\n"
	  "The source is not frozen. A volume that is shared or has `backup: false` starts empty. "
	  "See \"Earlier states\" in ployzctl-volume(1).",
	  0, 0 },
	{ "host", CONFIG_STRV, offsetof(struct branch_options, hosts), NULL, "OLD=NEW",
	  "keep the routes of a host (*: the default route) under a new name; may be repeated", 0,
	  0 },
	{ "auth", CONFIG_STRING, offsetof(struct branch_options, auth), NULL, "FILE",
	  "ask visitors for a password of this file (-: standard input), with lines USER:PASSWORD\n"
	  "The file becomes the secret `branch-auth`, and replaces a route's own `auth`. A route "
	  "with `tls: passthrough` is refused.",
	  0, 0 },
	{ "tls", CONFIG_BOOL, offsetof(struct branch_options, tls), NULL, NULL,
	  "get certificates for its hosts; the default with --auth, if the cluster can", 0, 0 },
	{ "no-tls", CONFIG_BOOL, offsetof(struct branch_options, no_tls), NULL, NULL,
	  "get no certificates because of --auth", 0, 0 },
	{ "allow-outside", CONFIG_BOOL, offsetof(struct branch_options, allow_outside), NULL, NULL,
	  "let its containers reach the outside, with the secrets of the source\n"
	  "The command names the shared secrets, and asks on a terminal. The option is refused if "
	  "the source is an internal branch.",
	  0, 0 },
	{ "internal", CONFIG_BOOL, offsetof(struct branch_options, internal), NULL, NULL,
	  "let its containers connect only to each other; the default\n"
	  "Routes, `exec` and `port-forward` work, but no other namespace can connect. Such a "
	  "branch refuses the host's network, privileged services, devices without a CDI name, "
	  "host paths that are writable or may have a socket, and added capabilities other than "
	  "IPC_LOCK, SYS_NICE, SYS_PTRACE and SYS_RESOURCE. A machine with `isolation = off` "
	  "creates none of its containers.",
	  0, 0 },
	{ "expire", CONFIG_STRING, offsetof(struct branch_options, expire), NULL, "DURATION",
	  "remove it with its volumes after this long without a deploy or rollback\n"
	  "The minimum is 10 seconds. A promotion and a deploy without changes count too. The "
	  "secrets are removed as well. The date does not pass to a branch of the branch, to a "
	  "later namespace of its name, or through the restore of a backup.",
	  0, 0 },
	{ "env", CONFIG_STRV, offsetof(struct branch_options, env), NULL, "KEY=VALUE",
	  "set a variable, also in later deploys; SERVICE/KEY for one service; may be repeated\n"
	  "A deploy or rollback that would change such a variable is refused. A branch of the "
	  "branch has it too.",
	  0, 0 },
	{ "env-file", CONFIG_STRV, offsetof(struct branch_options, env_files), NULL, "FILE",
	  "replace the variables of this file, also in later deploys, and keep them secret\n"
	  "The file becomes the secret `ployz-branch-env`. Unlike --env, it adds no variable to a "
	  "service. Both options also replace a Compose variable within longer values. They "
	  "refuse one that selects an image, a build, a mount, a file, a device, a user, a "
	  "directory or a host name. In other keys, such as a port, the value applies from the "
	  "next deploy. An empty value does not select the default of `${NAME:-default}`.",
	  0, 0 },
	{ "reset-env", CONFIG_BOOL, offsetof(struct branch_options, reset_env), NULL, NULL,
	  "do not keep the variables of an earlier branch of this name", 0, 0 },
	{ "replicas", CONFIG_INT, offsetof(struct branch_options, replicas), NULL, "N",
	  "replicas of each service that can have several\n"
	  "That excludes a service that is global, has no replicas, or writes to an exclusive "
	  "volume.",
	  1, 1000 },
	{ "to", CONFIG_STRING, offsetof(struct branch_options, to), NULL, "MACHINE",
	  "run the whole branch on this machine\n"
	  "The services' `placement` is ignored.",
	  0, 0 },
	{ "copy-secrets", CONFIG_BOOL, offsetof(struct branch_options, copy_secrets), NULL, NULL,
	  "copy a secret also if an earlier branch of this name had its own\n"
	  "Without the option, the command is refused until that secret is stored again.",
	  0, 0 },
	OPTION_YES(""),
	OPTION_DEPLOY_DRY_RUN,
	OPTION_DEPLOY_WHY,
	OPTION_MAX_PAUSE,
	OPTION_WAIT,
	OPTION_DEPLOY_VERBOSE,
	CONFIG_END,
};
const struct verb_options options_branch = { rows, sizeof(struct branch_options), NULL };

struct branch {
	struct ployzctl *ctl;
	const struct branch_options *options;
	const char *source, *ns;
	const char *passwords; /* of --auth, or NULL */
	char *what;	       /* completes "cannot" */
	struct inventory inventory;
	const struct head *head; /* of the source */
	struct lineage lineage;
	struct pairs env;
	struct filling filling;
	struct branch_values values;
	struct waiting *waiting;
	struct earlier earlier; /* with --at */
	const struct earlier_backups *backups;
};

static void branch_clear(struct branch *branch)
{
	earlier_clear(&branch->earlier);
	branch_values_clear(&branch->values);
	filling_clear(&branch->filling);
	pairs_free(&branch->env);
	codec_clear(&lineage_schema, &branch->lineage);
	inventory_clear(&branch->inventory);
	free(branch->what);
}

/* --- the request */

static int take_variable(struct pairs *env, const char *word)
{
	const size_t length = strcspn(word, "=");
	_cleanup_free_ char *key = xstrndup(word, length);

	if (!word[length] || !*branch_env_name(key))
		return session_refuse(FAILURE_INVALID, "write KEY=VALUE or SERVICE/KEY=VALUE",
				      "cannot use --env '%s': it lacks a name or a value", key);
	if (!text_is_valid(word, strlen(word)))
		return session_refuse(FAILURE_INVALID, "correct the variable",
				      "cannot use --env '%s': not text in UTF-8", key);
	pairs_add(env, key, word + length + 1);
	return 0;
}

static int take_expiry(struct lineage *lineage, const char *word)
{
	if (duration_parse(word, &lineage->expire) == 0 && lineage->expire >= EXPIRE_MIN_USEC &&
	    lineage->expire <= EXPIRE_MAX_USEC)
		return 0;
	return session_refuse(FAILURE_INVALID, "write a time such as 12h or 7d",
			      "cannot use --expire '%s': not a time from 10 seconds to 10 years",
			      word);
}

static int take_safeguards(struct branch *branch)
{
	const struct branch_options *options = branch->options;
	int code = options->expire ? take_expiry(&branch->lineage, options->expire) : 0;

	branch->lineage.tls = options->tls;
	branch->lineage.auth = options->auth;
	if (!code && options->tls && options->no_tls)
		code = session_refuse(FAILURE_INVALID, "give only one of them",
				      "cannot use --no-tls: the command also has --tls");
	if (!code && (options->auth || options->tls) && !options->hosts)
		code = session_refuse(FAILURE_INVALID, "add --host OLD=NEW",
				      "cannot use %s: the branch has no host",
				      options->auth ? "--auth" : "--tls");
	return code;
}

static int take_options(struct branch *branch)
{
	const struct branch_options *options = branch->options;
	int code = namespace_argument(branch->ns);

	if (!code && !streq(options->volumes, "copy") && !streq(options->volumes, "fresh"))
		code = session_refuse(FAILURE_INVALID, "use copy or fresh",
				      "cannot use --volumes '%s': not a known value",
				      options->volumes);
	if (!code && options->at && !streq(options->volumes, "copy"))
		code = session_refuse(FAILURE_INVALID, "give only one of them",
				      "cannot use --at: the command also has --volumes fresh");
	if (!code && options->at)
		code = earlier_parse_time(&branch->earlier, options->at);
	if (!code && options->to)
		code = machine_argument(options->to);
	for (char **word = options->env; !code && word && *word; word++)
		code = take_variable(&branch->env, *word);
	if (!code && options->env)
		code = assignment_arguments(options->env);
	for (char **path = options->env_files; !code && path && *path; path++)
		code = branch_values_add_file(&branch->values, *path);
	return code ?: take_safeguards(branch) ?: branch_take_hosts(options->hosts, &branch->lineage);
}

static int check_namespaces(struct branch *branch)
{
	const struct snapshot_head *source =
		snapshot_head(branch->inventory.snapshot, branch->source);
	const struct snapshot_head *taken = snapshot_head(branch->inventory.snapshot, branch->ns);
	_cleanup_free_ char *hint = NULL;

	if (!source)
		return namespace_report_missing(branch->inventory.snapshot, branch->source);
	if (strv_contains(branch->inventory.snapshot->undecodable, branch->ns))
		return namespace_report_missing(branch->inventory.snapshot, branch->ns);
	branch->head = source->head;
	if (taken && !head_is_empty(taken->head)) {
		hint = taken == source
			       ? xstrdup("choose another name")
			       : xasprintf("choose another name, or first run `ployzctl ns rm "
					   "%s --volumes`",
					   branch->ns);
		return session_refuse(FAILURE_REFUSED, hint, "cannot %s: that namespace exists",
				      branch->what);
	}
	if (!source->head->open || source->head->open->yields || branch->options->at)
		return 0;
	branch->waiting->repeat = waiting_await(branch->ctl, branch->waiting, branch->source) > 0;
	if (branch->waiting->repeat || branch->ctl->ended)
		return await_report(branch->ctl, NULL);
	hint = lease_next_step(source->head->open->verb, source->head->open->deploy);
	return session_refuse(FAILURE_LEASE_HELD, hint,
			      "cannot %s: deploy %s of the source is open", branch->what,
			      source->head->open->deploy);
}

static int check_variables(const struct branch *branch, const struct manifest *manifest)
{
	_cleanup_free_ char *show =
		xasprintf("run `ployzctl ns show %s` to list its services", branch->source);

	for (size_t i = 0; i < branch->env.count; i++) {
		const char *key = branch->env.items[i].key;
		_cleanup_free_ char *service = xstrndup(key, strcspn(key, "/"));

		if (strchr(key, '/') && !manifest_service(manifest, service))
			return session_refuse(
				FAILURE_INVALID, show,
				"cannot use --env '%s': the source has no service '%s'", key,
				service);
	}
	return 0;
}

/* A branch that is made again for newer data must not return to the values of its source. */
static int set_variables(struct branch *branch, struct manifest *manifest)
{
	const struct snapshot_head *removed = snapshot_head(branch->inventory.snapshot, branch->ns);
	const size_t given = branch->env.count;
	int code = check_variables(branch, manifest);

	if (!code && removed && branch_is_of(removed->head, branch->source) &&
	    !branch->options->reset_env)
		code = branch_variables_read(branch->ctl, removed->head, &branch->env);
	if (code)
		return code;
	for (size_t i = given; i < branch->env.count; i++)
		if (!pairs_get(&branch->values.given, branch_env_name(branch->env.items[i].key)))
			terminal_line(stderr,
				      "variable %s is kept from the removed branch %s; --reset-env "
				      "leaves it out",
				      branch->env.items[i].key, branch->ns);
	branch_env_inherit(&branch->env, &manifest->branch_env);
	pairs_free(&manifest->branch_env);
	branch_env_inherit(&manifest->branch_env, &branch->env);
	return branch_values_read(&branch->values, manifest, branch->head->lineage, given,
				  branch->options->reset_env);
}

static int describe(struct branch *branch, struct manifest *manifest)
{
	const struct branch_options *options = branch->options;
	const struct member *member =
		options->to ? snapshot_member(branch->inventory.snapshot, options->to) : NULL;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct lineage *lineage = &branch->lineage;

	if (options->to && (!member || member->life_cycle == MACHINE_REMOVED))
		return machine_unknown(options->to);
	lineage->source = xstrdup(branch->source);
	if (branch_isolate(lineage, branch->head->lineage, options->internal,
			   options->allow_outside, &failure) < 0)
		return session_report(&failure);
	lineage->revision = lineage->revision ?: branch->head->revision;
	lineage->replicas = options->replicas;
	lineage->has_env = manifest->branch_env.count > 0;
	lineage->machine = xstrdup(member ? member->id : NULL);
	if (options->at)
		branch_volumes_add_earlier(&branch->earlier, &branch->inventory, manifest, lineage);
	else if (streq(options->volumes, "copy"))
		branch_volumes_add(branch->head, manifest, lineage);
	return branch_adapt(manifest, branch->ns, lineage, branch->head->lineage, branch->what);
}

/* Gives a branch with a password certificates, if certd can obtain them for all its hosts. */
static int add_certificates(struct branch *branch, struct manifest *manifest)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(manifest_freep) struct manifest *secure = nullptr;
	_cleanup_(tls_verdict_freep) struct tls_verdict *verdict = nullptr;

	if (!branch->options->auth || branch->options->no_tls || branch->lineage.tls)
		return 0;
	secure = codec_copy(&manifest_schema, manifest);
	lineage_protect(&(struct lineage){ .tls = true }, secure, 0);
	if (await_answer(branch->ctl, SUBJECT_CERT_CHECK, &(struct tls_check){ .manifest = secure },
			 CERTD_USEC, &verdict, &failure) < 0)
		return await_report(branch->ctl, &failure);
	branch->lineage.tls = !verdict->n_refusals;
	lineage_protect(&branch->lineage, manifest, 0);
	if (verdict->n_refusals)
		terminal_line(stderr,
			      "warning: %s; a route without TLS sends the password unencrypted",
			      verdict->refusals->message);
	else
		terminal_line(
			stderr,
			"note: the hosts of %s use HTTPS, because of the password; see --no-tls",
			branch->ns);
	return 0;
}

/* --- an earlier state */

static int open_backup(const struct branch *branch, char *at)
{
	const struct branch_options *options = branch->options;

	if (options->env || options->env_files || options->replicas || options->to ||
	    options->auth || options->tls || options->expire || options->reset_env)
		return session_refuse(FAILURE_REFUSED,
				      "repeat the command with no other options than --host, "
				      "--allow-outside and --copy-secrets",
				      "cannot %s: the newest state up to that time is in an "
				      "off-site backup",
				      branch->what);
	return branch->backups->restore(
		branch->ctl, &(struct backup_request){ .target = (char *)branch->source,
						       .at = at,
						       .as = (char *)branch->ns,
						       .hosts = options->hosts,
						       .copy_secrets = options->copy_secrets,
						       .allow_outside = options->allow_outside });
}

/* Reads the revision of the newest state, in place of the committed one. */
static int read_earlier_revision(struct branch *branch)
{
	const struct earlier *earlier = &branch->earlier;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(revisions_clear) struct revisions revisions = { 0 };
	_cleanup_free_ char *hint = xasprintf(
		"choose a later time, or run `ployzctl branch %s %s` for the present data",
		branch->source, branch->ns);
	struct filling *filling = &branch->filling;
	int64_t number = 0;

	for (size_t i = 0; i < earlier->count; i++)
		number = MAX2(number, earlier->states[i].revision);
	if (revisions_read(branch->ctl, branch->source, &number, 1, &revisions, &failure) < 0)
		return await_report(branch->ctl, &failure);
	filling->release = steal(revisions.items->content);
	if (!filling->release || !filling->release->manifest->n_services)
		return session_refuse(FAILURE_NOT_FOUND, hint,
				      "cannot %s: the store has no services of revision %lld",
				      branch->what, (long long)number);
	branch->lineage.revision = number;
	filling->task.manifest = filling->release->manifest;
	filling->task.digests = &filling->release->digests;
	return 0;
}

/* Chooses the states with their revision, or sets *ret_backup to the value of --at for a backup
 * that is better. The caller frees that. */
static int find_states(struct branch *branch, char **ret_backup)
{
	struct earlier *earlier = &branch->earlier;
	const struct head *head = branch->head;
	const char *lacking = head->n_volumes ? head->volumes->name : NULL;
	int code = 0;

	for (size_t i = 0; i < head->n_volumes; i++)
		if (head->volumes[i].mode != VOLUME_SHARED)
			earlier_add(earlier, &branch->inventory, head->volumes[i].name);
	if (earlier->count)
		code = read_earlier_revision(branch);
	if (code)
		return code;
	if (earlier->count)
		lacking = branch_volumes_lack_state(earlier, &branch->inventory,
						    branch->filling.task.manifest);
	*ret_backup = earlier_find_backup(earlier, &branch->inventory, branch->backups, lacking);
	if (*ret_backup || (earlier->count && !lacking))
		return 0;
	return earlier_refuse(earlier, &branch->inventory, lacking);
}

/* --- the deploy */

/* Removes the volumes and secrets of a branch that has not committed, unless another command has
 * taken the name meanwhile. The copies of volumes are removed by their machines. */
static void undo(struct branch *branch)
{
	_cleanup_(deletion_clear) struct deletion deletion = { .ctl = branch->ctl };
	const struct inventory *inventory = &deletion.inventory;
	const char *deploy = branch->filling.task.deploy;
	const struct snapshot_head *at;

	if (lookup_copies(branch->ctl, branch->ns, NULL, INVENTORY_STATES, &deletion.inventory)) {
		terminal_line(
			stderr,
			"warning: namespace %s may still have copied secrets and volumes; see "
			"`ployzctl secret ls %s` and `ployzctl volume ls %s`",
			branch->ns, branch->ns, branch->ns);
		return;
	}
	at = snapshot_head(inventory->snapshot, branch->ns);
	if (at && branch_name_is_taken(at->head, deploy))
		return;
	deletion.sequence = lookup_sequence(inventory, branch->ns);
	for (size_t i = 0; i < inventory->n_items; i++)
		if (branch_has_made(&inventory->items[i], deploy))
			*array_add(deletion.targets, deletion.n_targets) = &inventory->items[i];
	if (deletion.n_targets)
		deletion_run(&deletion);
	branch_values_undo(&branch->values, branch->options->env);
}

static int execute(struct branch *branch)
{
	int code = earlier_rebuild(&branch->earlier, branch->lineage.volumes,
				   branch->lineage.n_volumes);

	if (code)
		return code;
	code = secret_copies_store(branch->values.copies)
		       ?: deploy_task_submit(&branch->filling.task);
	if (branch_has_failed(code))
		undo(branch);
	if (branch->filling.task.committed)
		record_store(&branch->values.values);
	return code;
}

static void print_lifetime(const struct branch *branch)
{
	if (branch->filling.release->manifest->n_volumes)
		terminal_line(
			stderr,
			"note: a branch has no standby, so its data is lost with its machine");
	if (branch->lineage.expire)
		terminal_line(stderr,
			      "note: %s is removed with its volumes after %s without a deploy or "
			      "rollback",
			      branch->ns, branch->options->expire);
}

static int run(struct branch *branch)
{
	struct deploy_task *task = &branch->filling.task;
	const bool is_earlier = branch->options->at;
	int code = (is_earlier ? lookup_copies(branch->ctl, branch->source, NULL, INVENTORY_STATES,
					       &branch->inventory)
			       : lookup_snapshot(branch->ctl, &branch->inventory))
			   ?: check_namespaces(branch);
	_cleanup_free_ char *backup = NULL;

	*task = (struct deploy_task){ .ctl = branch->ctl,
				      .verb = VERB_BRANCH,
				      .subject = SUBJECT_BRANCH,
				      .lineage = &branch->lineage,
				      .resets_env = branch->options->reset_env,
				      .replan = branch->waiting };
	if (!code && is_earlier)
		code = find_states(branch, &backup);
	else if (!code)
		code = filling_redeploy(&branch->filling, &branch->inventory, branch->source,
					branch->what);
	if (backup)
		return open_backup(branch, backup);
	if (!code)
		task->note_hashes = branch->head->note_hashes;
	if (!code)
		code = set_variables(branch, branch->filling.release->manifest);
	if (!code)
		code = describe(branch, branch->filling.release->manifest);
	if (!code)
		code = add_certificates(branch, branch->filling.release->manifest);
	if (!code)
		code = branch_volumes_place(branch->ctl, branch->inventory.snapshot,
					    branch->filling.release->manifest, &branch->lineage);
	if (!code && branch->passwords)
		values_make(&branch->values.values, SECRET_BRANCH_AUTH, branch->passwords,
			    strlen(branch->passwords));
	if (!code)
		code = branch_values_apply(&branch->values, branch->options->copy_secrets);
	if (!code)
		code = filling_plan(&branch->filling);
	if (!code)
		print_lifetime(branch);
	if (code ||
	    !branch_values_confirm(&branch->values, &branch->lineage, branch->what, &code) ||
	    branch->ctl->options.dry_run ||
	    !session_confirm(!branch_needs_consent(&branch->lineage, branch->ctl->options.yes),
			     "Copy the volumes, and start the branch?", branch->what, &code))
		return code;
	return execute(branch);
}

static int attempt(struct ployzctl *ctl, const struct command *command, const char *passwords,
		   struct waiting *waiting, const struct earlier_backups *backups)
{
	_cleanup_(branch_clear) struct branch branch = { .ctl = ctl,
							 .options = command->options,
							 .source = command->words[0],
							 .ns = command->words[1],
							 .passwords = passwords,
							 .waiting = waiting,
							 .inventory.with_timelines = true,
							 .backups = backups };

	branch.what = xasprintf("branch namespace %s as %s", branch.source, branch.ns);
	branch.earlier = (struct earlier){ .ctl = ctl, .ns = branch.source, .what = branch.what };
	branch_values_init(&branch.values, ctl, branch.source, branch.ns);
	return take_options(&branch) ?: (ctl->bus ? 0 : session_open(ctl)) ?: run(&branch);
}

/* The caller frees *ret in every case. */
static int read_passwords(const char *path, char **ret)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(strv_freep) char **digests = NULL;
	size_t size = 0;
	const int r = streq(path, "-") ? fd_read(STDIN_FILENO, SECRET_VALUE_MAX, ret, &size)
				       : file_read(path, SECRET_VALUE_MAX, ret, &size);

	if (r < 0)
		return session_refuse(FAILURE_INVALID, "name a file with lines USER:PASSWORD",
				      "cannot use --auth %s: %s", path, strerror(-r));
	if (passwords_read(*ret, size, "", &digests, &failure) < 0)
		return session_refuse(FAILURE_INVALID, failure.hint, "cannot use --auth %s: %s",
				      path, failure.message);
	return 0;
}

int branch_run(struct ployzctl *ctl, const struct command *command,
	       const struct earlier_backups *backups)
{
	const struct branch_options *options = command->options;
	_cleanup_(secret_text_freep) char *passwords = NULL;
	struct waiting waiting = { 0 };
	int code = options->auth ? read_passwords(options->auth, &passwords) : 0;

	if (code)
		return code;
	do
		code = attempt(ctl, command, passwords, &waiting, backups);
	while (waiting_repeats(ctl, &waiting));
	return code;
}
