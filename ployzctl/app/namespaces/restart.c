/* `ployzctl restart` and `scale`: deploys of the committed manifest. */
#include "ployzctl/app/namespaces/namespaces.h"
#include "ployzctl/client/attach/attach.h"
#include "ployzctl/client/copies/copies.h"

struct redeploy {
	char **words; /* borrowed */
	char *ns;
	unsigned forms; /* of the words */
	bool keeps_data;
	struct filling filling;
	struct relocation relocation;
	struct failure failure;
};
struct scale_options {
	bool accept_hidden_data;
};
static const struct config_row rows[] = {
	{ "accept-hidden-data", CONFIG_BOOL, offsetof(struct scale_options, accept_hidden_data),
	  NULL, NULL,
	  "start a service without the data that it has left\n"
	  "That is the data in its image's VOLUME. The option also lets it start on any one of "
	  "several copies of a volume.",
	  0, 0 },
	OPTION_DEPLOY_DRY_RUN,
	OPTION_WHY("stored with the revision; by default, the arguments"),
	OPTION_WAIT,
	OPTION_DEPLOY_VERBOSE,
	CONFIG_END,
};
const struct verb_options options_scale = { rows, sizeof(struct scale_options), NULL };
struct restart_options {
	bool pre_deploy;
};
static const struct config_row restart_rows[] = {
	{ "pre-deploy", CONFIG_BOOL, offsetof(struct restart_options, pre_deploy), NULL, NULL,
	  "run the pre_deploy commands of the services first", 0, 0 },
	OPTION_DEPLOY_DRY_RUN,
	OPTION_WHY("stored with the revision; by default, the arguments"),
	OPTION_WAIT,
	OPTION_DEPLOY_VERBOSE,
	CONFIG_END,
};
const struct verb_options options_restart = { restart_rows, sizeof(struct restart_options), NULL };

/* Changes the task for one service. Returns 0, or an exit code after printing an error. */
typedef int (*change_fn)(struct redeploy *redeploy, struct service *service, const char *word,
			 const struct target *target);

static void redeploy_clear(struct redeploy *redeploy)
{
	free(redeploy->ns);
	filling_clear(&redeploy->filling);
	strv_free(redeploy->relocation.restart);
	failure_clear(&redeploy->failure);
}

/* `head` is NULL while the arguments are only being checked. */
static int apply(struct redeploy *redeploy, const struct head *head, const char *word,
		 change_fn change)
{
	const struct manifest *manifest = redeploy->filling.task.manifest;
	_cleanup_(target_clear) struct target target = { 0 };
	int code = target_argument(word, redeploy->forms, &target);
	const char *ns = target.ns, *name = target.name;

	if (code)
		return code;
	if (!redeploy->ns)
		redeploy->ns = xstrdup(ns);
	if (!streq(ns, redeploy->ns))
		return session_refuse(FAILURE_INVALID, "run one command for each namespace",
				      "cannot change namespaces %s and %s: a deploy changes one",
				      redeploy->ns, ns);
	if (!head)
		return target.form == TARGET_COUNT ? assignment_arguments(redeploy->words) : 0;
	if (name && !manifest_service(manifest, name) &&
	    target_check(&target, NULL, &redeploy->failure) < 0)
		return session_report(&redeploy->failure);
	for (size_t i = 0; !code && i < manifest->n_services; i++)
		if (!name || streq(name, manifest->services[i].name))
			code = change(redeploy, &manifest->services[i], word, &target);
	return code;
}

static int deploy(struct ployzctl *ctl, struct redeploy *redeploy, change_fn change,
		  struct waiting *waiting)
{
	_cleanup_(inventory_clear) struct inventory inventory = { 0 };
	_cleanup_free_ char *line = strv_join(redeploy->words, " ");
	_cleanup_free_ char *what = xasprintf("%s %s", ctl->verb->name, line);
	struct filling *filling = &redeploy->filling;
	int code;

	filling->task = (struct deploy_task){
		.ctl = ctl,
		.verb = ctl->schedule ? VERB_SCHEDULED_SCALE : VERB_SCALE,
		.subject = SUBJECT_DEPLOY,
		.approved = true,
		.keeps_data = redeploy->keeps_data,
		.replan = waiting,
	};
	code = lookup_snapshot(ctl, &inventory)
		       ?: filling_redeploy(filling, &inventory, redeploy->ns, what);
	for (char **word = redeploy->words; !code && *word; word++)
		code = apply(redeploy, snapshot_head(inventory.snapshot, redeploy->ns)->head, *word,
			     change);
	if (code)
		return code;
	filling->task.plan_seq = lookup_sequence(&inventory, redeploy->ns);
	if (!ctl->options.why)
		ctl->options.why = str_cut(line, TEXT_MAX_WHY);
	code = filling_plan(filling);
	if (code || ctl->options.dry_run)
		return code;
	/* The records of a schedule's empty deploys would push out those of real ones. */
	if (ctl->schedule && !filling->task.plan->changes)
		return EXIT_DONE;
	return deploy_task_submit(&filling->task);
}

static int run(struct ployzctl *ctl, char **words, unsigned forms, change_fn change,
	       bool keeps_data)
{
	_cleanup_(redeploy_clear) struct redeploy redeploy = { .words = words,
							       .forms = forms,
							       .relocation.slot = -1 };
	struct waiting waiting = { 0 };
	int code = 0;

	for (char **word = redeploy.words; !code && *word; word++)
		code = apply(&redeploy, NULL, *word, change);
	if (!code)
		code = session_open(ctl);
	if (code)
		return code;
	do {
		_cleanup_(redeploy_clear) struct redeploy attempt = { .words = words,
								      .forms = forms,
								      .ns = xstrdup(redeploy.ns),
								      .keeps_data = keeps_data,
								      .relocation.slot = -1 };

		code = deploy(ctl, &attempt, change, &waiting);
	} while (waiting_repeats(ctl, &waiting));
	return code;
}

static int restart(struct redeploy *redeploy, struct service *service, _unused_ const char *word,
		   _unused_ const struct target *target)
{
	redeploy->filling.task.verb = VERB_RESTART;
	redeploy->filling.task.subject = SUBJECT_MIGRATE;
	redeploy->filling.task.relocation = &redeploy->relocation;
	strv_push_unique(&redeploy->relocation.restart, xstrdup(service->name));
	return 0;
}

static int restart_with_command(struct redeploy *redeploy, struct service *service,
				const char *word, const struct target *target)
{
	if (target->name && !service->pre_deploy)
		return session_refuse(FAILURE_REFUSED, "omit --pre-deploy",
				      "cannot run the pre_deploy command of %s: it has none", word);
	redeploy->relocation.pre_deploy = true;
	return restart(redeploy, service, word, target);
}

int verb_restart(struct ployzctl *ctl, const struct command *command)
{
	const struct restart_options *options = command->options;

	return run(ctl, command->words, TARGET_NAMESPACE | TARGET_SERVICE,
		   options->pre_deploy ? restart_with_command : restart, false);
}

static int scale(_unused_ struct redeploy *redeploy, struct service *service, const char *word,
		 const struct target *target)
{
	const int code = scale_check(service, word);

	if (!code)
		service->replicas = target->count;
	return code;
}

int verb_scale(struct ployzctl *ctl, const struct command *command)
{
	const struct scale_options *options = command->options;

	/* Only a schedule needs newer members for the option. */
	ctl->novelty = nullptr;
	return run(ctl, command->words, TARGET_COUNT, scale, !options->accept_hidden_data);
}
