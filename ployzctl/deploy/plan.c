/* `ployzctl plan`: shows the changes that a deploy would make, with their reasons. */
#include "ployzctl/deploy/deploy.h"

/* --- the request */

struct planning {
	struct ployzctl *ctl;
	struct plan_request request;
	bool repeated;
	struct plan *plan; /* while certd checks the routes */
	plan_fn fn;
	void *userdata;
};

static void on_plan(const struct failure *failure, void *answer, void *userdata);

static void plan_ask(void *userdata)
{
	struct planning *planning = userdata;
	struct ployzctl *ctl = planning->ctl;

	bus_ask(ctl->bus, SUBJECT_PLAN, ctl->machine, &planning->request, PLAN_USEC, on_plan,
		planning, NULL);
}

static void add_warning(struct plan *plan, const char *message, const char *hint)
{
	strv_push(&plan->warnings,
		  xasprintf("%s%s%s", message, hint ? "; " : "", hint ? hint : ""));
}

/* A certificate must not block the return to a stored revision, whose images the request names. */
static void on_checked(const struct failure *failure, const void *answer, void *userdata)
{
	_cleanup_free_ struct planning *planning = userdata;
	_cleanup_(plan_freep) struct plan *plan = planning->plan;
	const struct tls_verdict *verdict = answer;
	const bool refuses = !planning->request.digests.count;

	if (failure && refuses) {
		session_fail(planning->ctl, failure);
		return;
	}
	if (failure)
		add_warning(plan, failure->message, failure->hint);
	for (size_t i = 0; verdict && i < verdict->n_refusals; i++)
		if (refuses)
			codec_copy_into(&plan_refusal_schema,
					array_add(plan->refusals, plan->n_refusals),
					&verdict->refusals[i]);
		else
			add_warning(plan, verdict->refusals[i].message, verdict->refusals[i].hint);
	planning->fn(plan, planning->userdata);
}

/* placerd waits only a few seconds for the store. A leader election can take longer, so the request
 * is retried once. */
static void on_plan(const struct failure *failure, void *answer, void *userdata)
{
	struct planning *planning = userdata;

	if (failure && failure->code == FAILURE_NO_QUORUM && !planning->repeated) {
		planning->repeated = true;
		plan_ask(planning);
		return;
	}
	if (!failure && !planning->request.relocation &&
	    tls_is_needed(planning->request.manifest)) {
		planning->plan = codec_copy(&plan_schema, answer);
		lend_secrets(planning->ctl, SUBJECT_CERT_CHECK, planning->request.manifest,
			     on_checked, planning);
		return;
	}
	if (failure)
		session_fail(planning->ctl, failure);
	else
		planning->fn(answer, planning->userdata);
	free(planning);
}

void plan_request(struct ployzctl *ctl, const struct plan_request *request, plan_fn fn,
		  void *userdata)
{
	struct planning *planning = xcalloc(1, sizeof(*planning));

	*planning = (struct planning){
		.ctl = ctl,
		.request = *request,
		.fn = fn,
		.userdata = userdata,
	};
	features_require_manifest(ctl, request->manifest, plan_ask, planning);
}

/* --- the verb */

struct plan_options {
	char *file;
	char *ns;
};

static const struct config_row rows[] = {
	{ "file", CONFIG_STRING, offsetof(struct plan_options, file), NULL, "FILE",
	  "manifest file (-f); use - for standard input", 0, 0 },
	{ "namespace", CONFIG_STRING, offsetof(struct plan_options, ns), NULL, "NS",
	  "use this namespace instead of the manifest's; a branch keeps its hosts", 0, 0 },
	CONFIG_END,
};
static const struct short_option shorts[] = { { 'f', "file" }, { 0, NULL } };

struct plan_task {
	struct ployzctl *ctl;
	struct manifest *manifest;
	struct manifest_source source;
};

static void on_planned(const struct plan *plan, void *userdata)
{
	const struct plan_task *task = userdata;
	_cleanup_(strbuf_clear) struct strbuf text = STRBUF_INIT;

	if (task->ctl->options.json) {
		session_json(&plan_schema, plan);
	} else {
		tree_plan(plan, &task->source, &text);
		fputs(text.text, stdout);
	}
	session_end(task->ctl, plan->n_refusals ? EXIT_FAILED
			       : plan->changes	? EXIT_NO
						: EXIT_DONE);
}

static void on_prepared(void *userdata)
{
	struct plan_task *task = userdata;

	plan_request(task->ctl, &(struct plan_request){ .manifest = task->manifest }, on_planned,
		     task);
}

static void plan_task_clear(struct plan_task *task)
{
	manifest_free(task->manifest);
	manifest_source_clear(&task->source);
}

static int plan_file(struct ployzctl *ctl, const char *file, const char *ns)
{
	_cleanup_(plan_task_clear) struct plan_task task = { .ctl = ctl };
	int code = (ns ? namespace_argument(ns) : 0)
			   ?: manifest_file_read(file, &task.manifest, &task.source);

	if (!code)
		code = session_open(ctl);
	if (!code && ns)
		code = manifest_file_redirect(ctl, task.manifest, ns);
	if (!code) {
		secrets_prepare(ctl, task.manifest, false, on_prepared, &task);
		code = session_run(ctl);
	}
	return code;
}

int verb_plan(struct ployzctl *ctl, int argc, char **argv)
{
	_cleanup_(strv_freep) char **words = NULL;
	struct plan_options options;
	CLEANUP_OPTIONS(rows, &options);
	int code = arguments_take(ctl, "plan", rows, shorts, &options, argc, argv, 0, 0, &words);

	if (!code && !options.file)
		code = session_refuse(FAILURE_INVALID, "specify one with -f FILE",
				      "cannot plan a deploy: no manifest was given");
	else if (!code)
		code = plan_file(ctl, options.file, options.ns);
	return MAX2(code, 0);
}
