/* `ployzctl plan`, `deploy` and `convert`. */
#include "lib/bus/scope-images.h"
#include "lib/model/gateway/passwords.h"
#include "lib/model/namespace/approval.h"
#include "ployzctl/app/project/project.h"
#include "ployzctl/app/project/watch.h"
#include "ployzctl/client/deploy/brief.h"
#include "ployzctl/client/deploy/mistakes.h"

struct project_options {
	struct compose_options files;
	int64_t plan_seq;
	char *approved;
	bool build, no_build, pull, no_port_check, take_over, no_take_over;
	bool accept_neighbours, accept_bypassed_rules, accept_hidden_data, not_a_copy;
	char *watch;
	bool rollback, rehearse;
	struct rehearsal_consent accepts;
};

#define OPTION(key, type, member, argument, help) \
	{ key, type, offsetof(struct project_options, member), NULL, argument, help, 0, 0 }
/* Only `deploy` has the details of the options that it shares, so the manual prints them once. */
#define WITH_DETAILS(text) "\n" text
#define NO_DETAILS(text)
#define FILE_OPTIONS(details)                                                                    \
	OPTION("file", CONFIG_STRV, files.files, "FILE",                                         \
	       "manifest or Compose file (-f), or - for standard input; by default, "            \
	       "compose.yaml" details(                                                           \
		       "Each further Compose file overrides the earlier ones. Without "          \
		       "the option, the files of the last deploy come before those "             \
		       "that Compose would find.")),                                             \
		OPTION("namespace", CONFIG_STRING, files.ns, "NS",                               \
		       "use this namespace instead of the file's; a branch keeps its "           \
		       "hosts" details(                                                          \
			       "In a branch, the manifest gets the hosts, replicas and machine " \
			       "that `branch` was given, and loses its other routes and its "    \
			       "published ports.")),                                             \
		OPTION("env-file", CONFIG_STRV, files.env_files, "FILE",                         \
		       "read the variables of a Compose file from here instead of .env"),        \
		OPTION("profile", CONFIG_STRV, files.profiles, "NAME",                           \
		       "include the services of this Compose profile" details(                   \
			       "By default, the profiles are those of the last deploy. An "      \
			       "empty name selects none.")),                                     \
		OPTION("confine", CONFIG_STRING, files.confine, "DIR",                           \
		       "read only files below DIR, ignore the environment, and build "           \
		       "nothing" details(                                                        \
			       "Paths are relative to DIR. A link that leads outside is "        \
			       "refused, also if another program creates it during the "         \
			       "command. The first file's name must end in .yaml, .yml or "      \
			       ".json, and standard input must be a manifest. `~` is not "       \
			       "expanded."))

static const struct config_row file_rows[] = { FILE_OPTIONS(NO_DETAILS), CONFIG_END };
static const struct short_option file_shorts[] = { { 'f', "file" }, { 0, NULL } };
const struct verb_options options_file = { file_rows, sizeof(struct project_options), file_shorts };
#define NO_BUILD_OPTION(details)                                                       \
	OPTION("no-build", CONFIG_BOOL, no_build, NULL,                                \
	       "build nothing, and use the images that `image` names" details(         \
		       "Without `image`, the name is NS-SERVICE. A machine must have " \
		       "that image, or be able to pull it."))
#define KEEP_OPTION(details)                                                                  \
	OPTION("keep-variables", CONFIG_BOOL, files.keeps_variables, NULL,                    \
	       "keep the namespace's variables also if .env or an env file only lacks a "     \
	       "line" details("Without the option, values are kept only for an absent file, " \
			      "and for the variables of `secret set`. A sealed value that "   \
			      "would become readable is refused. The exit code is 5 if "      \
			      "another command changes a kept value meanwhile."))
#define TAKE_OVER_OPTIONS(details)                                                                 \
	OPTION("no-take-over", CONFIG_BOOL, no_take_over, NULL,                                    \
	       "ignore a Compose project of this name on the machines, and its data"),             \
		OPTION("accept-variables", CONFIG_BOOL, files.accepts_variables, NULL,             \
		       "let variables return to replaced values, or differ in a takeover" details( \
			       "The option also covers secret files, and lets a kept value "       \
			       "into a readable key. The namespace remembers the last 32 "         \
			       "replaced values of each variable, and 200 in all. A takeover "     \
			       "compares variables, commands and host paths by their hashes; "     \
			       "for a key that may not take over, `plan` only warns.")),           \
		OPTION("accept-neighbours", CONFIG_BOOL, accept_neighbours, NULL,                  \
		       "take a project over although other containers use its networks" details(   \
			       "The option also accepts a proxy on the ports that the routes "     \
			       "need. The gateway's fallback needs no option if the project "      \
			       "has an HTTP route.")),                                             \
		OPTION("accept-bypassed-rules", CONFIG_BOOL, accept_bypassed_rules, NULL,          \
		       "make a first deploy although rules for visitors' addresses stop "          \
		       "applying" details(                                                         \
			       "The check covers routes without `allow`. It finds rules in the "   \
			       "chain DOCKER-USER, and in the configuration of nginx, Caddy, "     \
			       "Traefik, Apache, HAProxy and BusyBox. A rule does not count if "   \
			       "the service takes the address from X-Forwarded-For or the "        \
			       "PROXY protocol."))
#define HIDDEN_DATA_OPTION(details)                                                              \
	OPTION("accept-hidden-data", CONFIG_BOOL, accept_hidden_data, NULL,                      \
	       "let a service lose a volume or a host path, or replace another project" details( \
		       "The hidden data stays on its machine, except that an explicit "          \
		       "`update: start-first` deletes the data in an image's VOLUME. "           \
		       "The manual lists the cases under HIDDEN DATA."))
#define NOT_A_COPY_OPTION(details)                                                      \
	OPTION("not-a-copy", CONFIG_BOOL, not_a_copy, NULL,                             \
	       "make an ordinary namespace under the name of a removed branch" details( \
		       "Such a namespace reaches the outside. A failed branch and a "   \
		       "removed `offsite restore --internal` need the option too. It "  \
		       "is refused while the copy has services, or the branch has "     \
		       "volumes."))
#define REHEARSAL_OPTIONS                                                                  \
	OPTION("accept-broken-old-code", CONFIG_BOOL, accepts.broken_old_code, NULL,       \
	       "with --rehearse, accept that the old code fails on the new schema"),       \
		OPTION("accept-slow-migration", CONFIG_BOOL, accepts.slow_migration, NULL, \
		       "with --rehearse, accept that requests may wait for more than 5 s")
static const struct config_row plan_rows[] = {
	FILE_OPTIONS(NO_DETAILS),
	NO_BUILD_OPTION(NO_DETAILS),
	KEEP_OPTION(NO_DETAILS),
	TAKE_OVER_OPTIONS(NO_DETAILS),
	HIDDEN_DATA_OPTION(NO_DETAILS),
	NOT_A_COPY_OPTION(NO_DETAILS),
	OPTION("rehearse", CONFIG_BOOL, rehearse, NULL,
	       "also build the release, and try it on an isolated copy of the data\n"
	       "This needs a key that may deploy, and may freeze the writers of the volumes. If "
	       "the rehearsal passes, the exit code is that of the plan."),
	REHEARSAL_OPTIONS,
	OPTION_MAX_PAUSE,
	OPTION_WAIT,
	OPTION_VERBOSE("print every note, and the settings as the manifest has them"),
	CONFIG_END,
};
const struct verb_options options_plan = { plan_rows, sizeof(struct project_options), file_shorts };
static const struct config_row deploy_rows[] = {
	FILE_OPTIONS(WITH_DETAILS),
	{ "build", CONFIG_BOOL, offsetof(struct project_options, build), NULL, NULL,
	  "build also the images that are published, or whose sources are unchanged", 0, 0 },
	NO_BUILD_OPTION(WITH_DETAILS),
	KEEP_OPTION(WITH_DETAILS),
	OPTION("take-over", CONFIG_BOOL, take_over, NULL,
	       "stop the Compose project of this name on a machine, and take its data\n"
	       "The deploy copies the volumes and data directories on their machine, stops the "
	       "containers for the final pass, and starts the same images. It is refused if "
	       "another running container mounts such a volume, or can write to such a directory. "
	       "Without a terminal, a takeover needs this option or --no-take-over, even with "
	       "--yes."),
	TAKE_OVER_OPTIONS(WITH_DETAILS),
	HIDDEN_DATA_OPTION(WITH_DETAILS),
	NOT_A_COPY_OPTION(WITH_DETAILS),
	OPTION("pull", CONFIG_BOOL, pull, NULL,
	       "ask the registry for the images of all services, or of the named ones\n"
	       "Their builds pull the base images. Images under `localhost/` and those with "
	       "`pull: never` are left out. An instance whose image is unchanged is kept."),
	OPTION("no-port-check", CONFIG_BOOL, no_port_check, NULL, HELP_NO_PORT_CHECK),
	OPTION("approved", CONFIG_STRING, approved, "DIGEST",
	       "run only the plan with this digest, and build nothing; otherwise exit with 5"),
	OPTION_YES(" before removing all services"),
	{ "plan-seq", CONFIG_INT, offsetof(struct project_options, plan_seq), "-1", "N",
	  "sequence number of the approved plan; exit with 5 if the namespace has since changed\n"
	  "The default is that of the plan which the command shows.",
	  -1, INT64_MAX },
	OPTION("rehearse", CONFIG_BOOL, rehearse, NULL,
	       "first try the release on an isolated copy of the data"),
	REHEARSAL_OPTIONS,
	OPTION("accept-unrehearsed", CONFIG_BOOL, accepts.unrehearsed, NULL,
	       "with --rehearse, deploy also if the release cannot be rehearsed"),
	OPTION("watch", CONFIG_STRING, watch, "DURATION",
	       "then watch for this long, and exit with 10 if errors or restarts have increased\n"
	       "The duration is from 1 second to 24 hours."),
	OPTION("rollback", CONFIG_BOOL, rollback, NULL,
	       "with --watch, roll such a revision back, without its data"),
	OPTION_DRY_RUN("show the plan, and build and change nothing\n"
		       "Unlike `plan`, the command exits with 0 also if there are changes."),
	OPTION_WHY("stored with the revision\n"
		   "By default, it is the Git commit of the file's directory, with its subject."),
	OPTION_MAX_PAUSE,
	OPTION_WAIT,
	OPTION_DEPLOY_VERBOSE,
	CONFIG_END,
};
const struct verb_options options_deploy = { deploy_rows, sizeof(struct project_options),
					     file_shorts };

/* --- plan */

static bool is_unnamed(const struct compose *c)
{
	return c->project && !c->options->ns && !node_get(c->project, "name");
}

/* leased refuses such a deploy, so a plan must not promise it. A read-only key plans for another.
 */
static int check_images(struct ployzctl *ctl, const struct plan *plan)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(operator_record_freep) struct operator_record *own = NULL;
	_cleanup_free_ char *subject = NULL;

	if (!plan->image_owners.count || !ctl->context.operator_)
		return 0;
	subject = subject_make(SUBJECT_OPERATOR, ctl->context.operator_, NULL);
	if (await_entry(ctl, STREAM_INTENT, subject, 0, &operator_record_schema, (void *)&own,
			&failure) < 0 ||
	    (own && !operator_only_reads(own) &&
	     scope_images_check(own, &plan->image_owners, &failure) < 0))
		return await_report(ctl, &failure);
	return 0;
}

/* Plans without building or storing anything. The caller frees *ret. */
static int plan_project(struct project *project, bool explain, struct plan **ret)
{
	struct ployzctl *ctl = project->ctl;
	const struct plan_request request = { .manifest = project->manifest,
					      .digests = project->takeover.digests,
					      .takeover = project->takeover.found };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	int code = 0;

	builds_assume(project, explain);
	passwords_unpin(project->manifest, VERB_DEPLOY, project->values.supplied);
	if (secrets_prepare(ctl, project->manifest, project->values.supplied, false, &failure) <
		    0 ||
	    plan_request(ctl, &request, ret, &failure) < 0)
		return await_report(ctl, &failure);
	compare_drop_unchanged(&project->values, &(*ret)->differences);
	if (is_unnamed(&project->compose))
		mistakes_check_unnamed(*ret, project->manifest, project->is_foreign);
	if (project->keeps_data)
		mistakes_refuse(ctl, *ret);
	mistakes_refuse_opening(ctl, *ret);
	code = check_images(ctl, *ret) ?: takeover_check_containers(project, explain, *ret);
	return code ?: takeover_check_firewall(project, *ret);
}

/* Adds the obstacles to a takeover's copies to the plan. *ret stays NULL without a result. */
static int measure_takeover(const struct project *project, struct plan *plan, struct moves **ret)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct takeover *found = project->takeover.found;

	if (!found || !found->sources.count || plan->n_refusals ||
	    moves_measure_takeover(project->ctl, plan, found, ret, &failure) == 0)
		return 0;
	return await_report(project->ctl, &failure);
}

static void print_later_steps(const struct project *project, FILE *to)
{
	_cleanup_(strv_freep) char **lines =
		shared_paths_lines(project->takeover.found, project->manifest);

	fflush(stdout);
	for (char **line = lines; line && *line; line++)
		terminal_line(to, "%s", *line);
	for (char **line = project->takeover.later; line && *line; line++)
		terminal_line(to, "%s", *line);
}

/* Returns the option that rules out a build, or NULL. */
static const char *build_obstacle(const struct project_options *options)
{
	if (options->approved)
		return "--approved";
	if (options->no_build)
		return "--no-build";
	return options->files.confine ? "--confine" : NULL;
}

static int read_project(struct project *project, const struct project_options *options)
{
	int code = 0;

	project->keeps_data = !options->accept_hidden_data;
	project->accepts_bypassed_rules = options->accept_bypassed_rules;
	project->not_a_copy = options->not_a_copy;
	project->rehearsal.accepts = options->accepts;
	project->takeover.is_requested = options->take_over;
	project->takeover.is_declined = options->no_take_over;
	project->takeover.accepts_variables = options->files.accepts_variables;
	project->takeover.accepts_neighbours = options->accept_neighbours;
	code = project_read(project, &options->files) ?: checkout_identify(project);
	/* Each service then runs the image that its build would be tagged with. */
	if (build_obstacle(options))
		project->compose.builds = NULL;
	return code;
}

/* The digest can cover an image only if the plan knows its id. */
static void note_unpinned(const struct manifest *manifest, const struct plan *plan)
{
	_cleanup_(strv_freep) char **images = NULL;

	for (size_t i = 0; i < plan->n_slots; i++) {
		const struct plan_slot *slot = &plan->slots[i];
		const struct service *service = manifest_service(manifest, slot->service);

		if ((slot->action == SLOT_START || slot->action == SLOT_REPLACE) && service &&
		    !slot->digest && !strchr(service->image, '@'))
			strv_push_unique(&images, xstrdup(service->image));
	}
	for (char **image = images; image && *image; image++)
		terminal_line(stdout,
			      "  a machine must still get %s, so the digest covers only that "
			      "name; to cover its content, write NAME@sha256:...",
			      *image);
}

static void print_digest(const struct project *project, const struct plan *plan)
{
	if (!plan->changes || plan->n_refusals)
		return;
	if (!plan->digest) {
		terminal_line(stdout,
			      "no digest, because the deploy builds images; to get one, build "
			      "and push them first, and add --no-build");
		return;
	}
	terminal_line(stdout, "digest %s", plan->digest);
	note_unpinned(project->manifest, plan);
}

static void print_plan(const struct project *project, const struct plan *plan)
{
	_cleanup_(differences_clear) struct differences written = { NULL, 0 };
	struct plan shown = *plan;

	if (screen_is_brief(project->ctl) && project->compose.project)
		shown = plan_as_written(plan, project->compose.project, &written);
	if (screen_is_brief(project->ctl)) {
		shown.changes |= plan->n_refusals > 0;
		shown.n_refusals = 0;
	}
	takeover_print(project, stdout);
	tree_print(stdout, &shown, project->compose.manifest);
	print_digest(project, plan);
}

/* Returns 0, or the exit code of a rehearsal that has not passed. */
static int rehearse_plan(struct project *project, rehearse_fn rehearse)
{
	int64_t sequence = 0;

	fflush(stdout);
	return builds_run(project, false)
		       ?: rehearsing_run(project, rehearse, &project->rehearsal, &sequence);
}

int verb_plan(struct ployzctl *ctl, const struct command *command, rehearse_fn rehearse)
{
	const struct project_options *options = command->options;
	_cleanup_(project_clear) struct project project = { .ctl = ctl, .action = "plan a deploy" };
	_cleanup_(plan_freep) struct plan *plan = NULL;
	_cleanup_(moves_freep) struct moves *moves = NULL;
	int code = read_project(&project, options) ?: plan_project(&project, true, &plan);

	if (!code && plan)
		code = measure_takeover(&project, plan, &moves);
	if (code || !plan)
		return code;
	free(steal(plan->digest));
	if (!plan->n_refusals && !node_item(project.compose.builds, 0)) {
		_cleanup_free_ char *digest = approval_digest(plan);

		plan->digest = versions_bind(&project.values, digest);
	}
	if (!ctl->options.json)
		print_plan(&project, plan);
	if (moves)
		moves_show(ctl, moves);
	else if (ctl->options.json)
		session_json(&plan_schema, plan);
	print_later_steps(&project, ctl->options.json ? stderr : stdout);
	if (plan->n_refusals && screen_is_brief(ctl))
		return deploy_task_refuse(
			&(struct deploy_task){ .verb = VERB_DEPLOY,
					       .source = project.compose.manifest },
			plan);
	if (plan->n_refusals)
		return failure_exit(plan_failure_code(plan));
	if (options->rehearse)
		code = rehearse_plan(&project, rehearse);
	if (code)
		return code;
	return plan->changes ? EXIT_NO : EXIT_DONE;
}

/* --- deploy */

/* leased never sees the values that the deploy stores. So they are checked here, and leased gets
 * the digest without them. */
static int check_values(struct project *project, const struct plan *plan, struct deploy_task *task)
{
	_cleanup_free_ char *bound = NULL, *names = strv_join(project->values.supplied, ", ");

	project->digest = approval_digest(plan);
	bound = versions_bind(&project->values, project->digest);
	if (!streq(bound, task->digest))
		return session_refuse(
			FAILURE_STALE,
			"run `ployzctl plan` again, not with a read-only key, and have the new "
			"plan "
			"approved",
			"cannot execute the approved plan: it differs from the current one, which "
			"stores new values of these secrets: %s",
			names);
	task->digest = project->digest;
	return 0;
}

/* Nothing is built or stored for a deploy that would be refused or declined. */
static int supply(struct project *project, struct deploy_task *task,
		  const struct project_options *options)
{
	_cleanup_(plan_freep) struct plan *plan = NULL;
	_cleanup_(moves_freep) struct moves *moves = NULL;
	_cleanup_(strv_freep) char **changed =
		task->digest ? NULL : project_variables_changed(project);
	const bool dry_run = task->ctl->options.dry_run;
	int code = 0;

	if (!changed && !project->values.n_sets && !node_item(project->compose.builds, 0) &&
	    !task->takeover && !project->takeover.unsearched && !visitor_rules_exist(project) &&
	    !(options->rehearse && task->unnamed))
		return 0;
	takeover_print(project, stderr);
	code = plan_project(project, dry_run, &plan);
	if (!code && plan && task->digest)
		code = check_values(project, plan, task);
	if (!code && plan && !dry_run)
		code = measure_takeover(project, plan, &moves);
	if (code || !plan)
		return code;
	if (plan->n_refusals)
		return deploy_task_refuse(task, plan);
	code = deploy_task_check_sequence(task, plan);
	if (code || dry_run)
		return code;
	if (moves && !task->ctl->options.json)
		moves_print(moves, stderr);
	code = takeover_check_search(project, plan);
	if (!code && !options->take_over)
		print_later_steps(project, stderr);
	if (!code)
		code = takeover_confirm(project) ?: project_variables_confirm(project, changed);
	if (code)
		return code;
	return builds_run(project, options->build);
}

/* Returns the versions of secrets that the file leaves open. The caller frees the array. */
static int64_t **open_versions(const struct manifest *manifest, size_t *ret_count)
{
	int64_t **versions = NULL;
	size_t count = 0;

	for (size_t i = 0; i < manifest->n_services; i++)
		for (struct setting *at = NULL;
		     (at = service_any_secret(&manifest->services[i], at));)
			if (!at->version)
				*array_add(versions, count) = &at->version;
	*ret_count = count;
	return versions;
}

/* Binds the deploy to the images that have passed, and to the revision that they have replaced. */
static int rehearse_deploy(struct project *project, rehearse_fn rehearse, struct deploy_task *task)
{
	struct rehearsal_order *order = &project->rehearsal;
	int64_t sequence = -1;
	const int code = rehearsing_run(project, rehearse, order, &sequence);

	if (code || sequence < 0)
		return code;
	task->pull = NULL;
	task->digests = &order->digests;
	task->references = &order->references;
	if (!task->approved)
		task->plan_seq = sequence;
	task->approved = true;
	task->replan = NULL;
	return 0;
}

static int attempt(struct deploy_task *task, struct watch *watch)
{
	const int code = watch_prepare(watch, task);

	return code ? code : deploy_task_run(task);
}

/* Each attempt chooses the versions again, because the holder of the lease may have deployed newer
 * ones. */
static int attempt_all(struct project *project, struct deploy_task *task, struct watch *watch,
		       const struct project_options *options, rehearse_fn rehearse)
{
	size_t count;
	_cleanup_free_ int64_t **versions = open_versions(project->manifest, &count);
	int code = supply(project, task, options);

	if (code)
		return code;
	task->pull = project->rehearsal.pull = builds_pulled(project);
	project->rehearsal.no_port_check = options->no_port_check;
	project->rehearsal.deploys = true;
	if (options->rehearse)
		code = rehearse_deploy(project, rehearse, task);
	if (!code && !task->ctl->options.dry_run)
		code = versions_store(&project->values);
	if (code)
		return code;
	code = attempt(task, watch);
	while (task->replan && waiting_repeats(task->ctl, task->replan)) {
		for (size_t i = 0; i < count; i++)
			*versions[i] = 0;
		code = attempt(task, watch);
	}
	return code;
}

static int check_options(const struct ployzctl *ctl, const struct project_options *options)
{
	const char *digest = options->approved;

	if (digest &&
	    (strlen(digest) != APPROVAL_LENGTH || digest[strspn(digest, "0123456789abcdef")]))
		return session_refuse(FAILURE_INVALID, "copy it from the output of `ployzctl plan`",
				      "cannot use --approved '%.80s': a digest has %d hex digits",
				      digest, APPROVAL_LENGTH);
	if (options->take_over && options->no_take_over)
		return session_refuse(
			FAILURE_INVALID, "give only one of them",
			"cannot use --take-over: the command also has --no-take-over");
	if (digest && options->pull)
		return session_refuse(
			FAILURE_INVALID, "leave out --pull",
			"cannot use --pull: with --approved, the images are those of the plan");
	if (options->rehearse && (digest || ctl->options.dry_run))
		return session_refuse(FAILURE_INVALID, "run `ployzctl plan --rehearse` instead",
				      "cannot use --rehearse: the command also has %s",
				      digest ? "--approved" : "--dry-run");
	if (options->build && build_obstacle(options))
		return session_refuse(FAILURE_INVALID, "leave out --build",
				      "cannot use --build: with %s, nothing is built",
				      build_obstacle(options));
	return 0;
}

/* Returns the option that asks for new images, or NULL. */
static const char *image_option(const struct project_options *options)
{
	if (options->pull)
		return "--pull";
	return options->build ? "--build" : NULL;
}

int verb_deploy(struct ployzctl *ctl, const struct command *command, rehearse_fn rehearse)
{
	const struct project_options *options = command->options;
	_cleanup_(project_clear) struct project project = { .ctl = ctl, .action = "deploy" };
	struct waiting waiting = { 0 };
	_cleanup_(deploy_task_clear) struct deploy_task task = {
		.ctl = ctl,
		.verb = VERB_DEPLOY,
		.subject = SUBJECT_DEPLOY,
		.approved = options->plan_seq >= 0,
		.plan_seq = options->plan_seq,
		.digest = options->approved,
		.replan = options->plan_seq >= 0 || options->approved ? NULL : &waiting,
	};
	_cleanup_(watch_clear) struct watch watch = { 0 };
	_cleanup_free_ char *note_hashes = NULL;
	int code = check_options(ctl, options);

	if (!code)
		code = watch_init(&watch, options->watch, options->rollback);
	project.builds = !build_obstacle(options) && !ctl->options.dry_run;
	if (!code)
		code = read_project(&project, options);
	if (!code)
		code = takeover_add(&project, image_option(options), &task);
	if (!code && options->pull)
		code = builds_choose_pulls(&project, command->words);
	if (code)
		return code;
	if (!ctl->options.why && !ctl->options.dry_run && !options->files.confine)
		ctl->options.why = checkout_describe(&project.compose);
	task.no_port_check = options->no_port_check;
	task.manifest = project.manifest;
	task.source = project.compose.manifest;
	task.written = project.compose.project;
	task.supplied = project.values.supplied;
	task.values = &project.values;
	task.before_submit = project_variables_store;
	task.userdata = &project;
	task.unnamed = is_unnamed(&project.compose);
	task.project = *project.identity ? project.identity : nullptr;
	task.is_foreign = project.is_foreign;
	task.not_a_copy = project.not_a_copy;
	task.keeps_data = project.keeps_data;
	task.is_edited = true;
	task.note_hashes = note_hashes = notes_hash(&project);
	code = attempt_all(&project, &task, &watch, options, rehearse);
	if (!code && ctl->options.dry_run)
		code = check_images(ctl, task.plan);
	if (task.committed)
		record_store(&project.values);
	code = watch_run(&watch, &task, code);
	if (task.committed || (!code && ctl->options.dry_run))
		print_later_steps(&project, stderr);
	return code;
}

/* --- convert */

static void print_caveats(const struct project *project)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (project->compose.n_secrets)
		terminal_line(stderr,
			      "note: the secrets compose-* hold the values of variables and secret "
			      "files; a deploy of the original file stores them");
	NODE_EACH (build, project->compose.builds)
		terminal_line(stderr, "note: image %s of service %s is not built",
			      compose_text(build, "image"), build->key);
	if (manifest_recheck(project->manifest, &failure) < 0)
		terminal_line(stderr, "warning: a cluster %s", failure.message);
}

int verb_convert(struct ployzctl *ctl, const struct command *command)
{
	_cleanup_(project_clear) struct project project = { .ctl = ctl,
							    .action = "convert",
							    .offline = true };
	_cleanup_json_ json_t *json = NULL;
	_cleanup_free_ char *text = NULL;
	const struct project_options *options = command->options;
	int code = project_read(&project, &options->files);

	if (!code && options->files.ns && !project.compose.project)
		code = manifest_file_adapt(project.manifest, options->files.ns, NULL);
	if (code)
		return code;
	print_caveats(&project);
	json = codec_encode(&manifest_schema, project.manifest);
	if (ctl->options.json) {
		session_json_value(steal(json));
		return EXIT_DONE;
	}
	text = document_yaml(json);
	terminal_document(stdout, text);
	return EXIT_DONE;
}
