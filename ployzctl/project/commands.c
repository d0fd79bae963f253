/* `ployzctl plan`, `deploy` and `convert`. */
#include "ployzctl/project/project.h"

struct project_options {
	struct compose_options files;
	struct deploy_options deploy;
	bool build;
};

#define OPTION(key, type, member, argument, help) \
	{ key, type, offsetof(struct project_options, member), NULL, argument, help, 0, 0 }
#define FILE_OPTIONS                                                                          \
	OPTION("file", CONFIG_STRV, files.files, "FILE",                                      \
	       "manifest or Compose file (-f), or - for standard input; by default, "         \
	       "compose.yaml"),                                                               \
		OPTION("namespace", CONFIG_STRING, files.ns, "NS",                            \
		       "use this namespace instead of the file's; a branch keeps its hosts"), \
		OPTION("env-file", CONFIG_STRV, files.env_files, "FILE",                      \
		       "read the variables of a Compose file from here instead of .env"),     \
		OPTION("profile", CONFIG_STRV, files.profiles, "NAME",                        \
		       "include the services of this Compose profile")

static const struct config_row file_rows[] = { FILE_OPTIONS, CONFIG_END };
static const struct short_option file_shorts[] = { { 'f', "file" }, { 0, NULL } };
static const struct config_row deploy_rows[] = {
	FILE_OPTIONS,
	{ "build", CONFIG_BOOL, offsetof(struct project_options, build), NULL, NULL,
	  "build also the images that are published", 0, 0 },
	{ "yes", CONFIG_BOOL, offsetof(struct project_options, deploy.yes), NULL, NULL,
	  "do not ask for confirmation before removing all services", 0, 0 },
	{ "plan-seq", CONFIG_INT, offsetof(struct project_options, deploy.plan_seq), "-1", "N",
	  "sequence number of the approved plan; exit with 5 if the namespace has since changed",
	  -1, INT64_MAX },
	{ "why", CONFIG_STRING, offsetof(struct project_options, deploy.why), NULL, "TEXT",
	  "reason, stored with the revision", 0, 0 },
	{ "verbose", CONFIG_BOOL, offsetof(struct project_options, deploy.verbose), NULL, NULL,
	  "print the duration of each phase (-v)", 0, 0 },
	CONFIG_END,
};
static const struct short_option deploy_shorts[] = { { 'f', "file" },
						     { 'v', "verbose" },
						     { 0, NULL } };

/* --- plan */

struct preview {
	const struct project *project;
	struct plan *plan;
	bool done;
};

static void on_planned(const struct plan *plan, void *userdata)
{
	struct preview *preview = userdata;

	preview->plan = codec_copy(&plan_schema, plan);
	preview->done = true;
}

static void on_prepared(void *userdata)
{
	struct preview *preview = userdata;
	const struct project *project = preview->project;

	plan_request(project->ctl, &(struct plan_request){ .manifest = project->manifest },
		     on_planned, preview);
}

/* Plans without building or storing anything. The caller frees *ret. */
static int plan_project(const struct project *project, bool explain, struct plan **ret)
{
	struct preview preview = { .project = project };
	int code = 0;

	builds_assume(project, explain);
	secrets_prepare(project->ctl, project->manifest, project->supplied, false, on_prepared,
			&preview);
	code = await_flag(project->ctl, &preview.done);
	*ret = preview.plan;
	return code;
}

int verb_plan(struct ployzctl *ctl, int argc, char **argv)
{
	_cleanup_(strv_freep) char **words = NULL;
	_cleanup_(project_clear) struct project project = { .ctl = ctl, .action = "plan a deploy" };
	_cleanup_(strbuf_clear) struct strbuf text = STRBUF_INIT;
	_cleanup_(plan_freep) struct plan *plan = NULL;
	struct project_options options = { 0 };
	CLEANUP_OPTIONS(file_rows, &options);
	const int code = arguments_take(ctl, "plan", file_rows, file_shorts, &options, argc, argv, 0, 0, &words)
				 ?: project_read(&project, &options.files)
				 ?: values_choose(&project) ?: plan_project(&project, true, &plan);

	if (!plan)
		return MAX2(code, 0);
	if (ctl->options.json) {
		session_json(&plan_schema, plan);
	} else {
		tree_plan(plan, project.compose.manifest, &text);
		fputs(text.text, stdout);
	}
	return plan->n_refusals ? failure_exit(plan_failure_code(plan))
	       : plan->changes	? EXIT_NO
				: EXIT_DONE;
}

/* --- deploy */

/* Nothing is built or stored for a deploy that would be refused. */
static int supply(const struct project *project, const struct deploy_task *task, bool build)
{
	_cleanup_(plan_freep) struct plan *plan = NULL;
	int code = 0;

	if (!project->n_sets && !node_item(project->compose.builds, 0))
		return 0;
	code = plan_project(project, false, &plan);
	if (plan && plan->n_refusals)
		return deploy_task_refuse(task, plan);
	if (plan && task->options->plan_seq >= 0 && task->options->plan_seq != plan->sequence)
		return session_refuse(
			FAILURE_STALE, "run `ployzctl plan` again",
			"cannot execute the plan: namespace %s has changed since sequence %lld",
			plan->ns, (long long)task->options->plan_seq);
	return code ?: builds_run(project, build) ?: values_store(project);
}

int verb_deploy(struct ployzctl *ctl, int argc, char **argv)
{
	_cleanup_(strv_freep) char **words = NULL;
	_cleanup_(project_clear) struct project project = { .ctl = ctl, .action = "deploy" };
	struct project_options options = { 0 };
	struct deploy_task task = {
		.ctl = ctl, .options = &options.deploy, .verb = "deploy", .subject = SUBJECT_DEPLOY
	};
	CLEANUP_OPTIONS(deploy_rows, &options);
	int code = arguments_take(ctl, "deploy", deploy_rows, deploy_shorts, &options, argc, argv, 0, 0, &words)
			   ?: project_read(&project, &options.files) ?: values_choose(&project);

	task.manifest = project.manifest;
	task.source = project.compose.manifest;
	task.supplied = project.supplied;
	code = code ?: supply(&project, &task, options.build);
	if (code)
		return MAX2(code, 0);
	deploy_task_start(&task);
	code = session_run(ctl);
	follow_free(task.follow);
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

int verb_convert(struct ployzctl *ctl, int argc, char **argv)
{
	_cleanup_(strv_freep) char **words = NULL;
	_cleanup_(project_clear) struct project project = { .ctl = ctl,
							    .action = "convert",
							    .offline = true };
	_cleanup_json_ json_t *json = NULL;
	_cleanup_free_ char *text = NULL;
	struct project_options options = { 0 };
	CLEANUP_OPTIONS(file_rows, &options);
	int code = arguments_take(ctl, "convert", file_rows, file_shorts, &options, argc, argv, 0,
				  0, &words)
			   ?: project_read(&project, &options.files);

	if (!code && options.files.ns && !project.compose.project)
		code = manifest_file_adapt(project.manifest, options.files.ns, NULL);
	if (code)
		return MAX2(code, 0);
	print_caveats(&project);
	json = codec_encode(&manifest_schema, project.manifest);
	if (ctl->options.json) {
		session_json_value(steal(json));
		return EXIT_DONE;
	}
	text = document_yaml(json);
	terminal_raw(stdout, text, strlen(text));
	return EXIT_DONE;
}
