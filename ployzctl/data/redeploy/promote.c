/* `ployzctl promote`: deploys the images of a branch with the manifest of its source. */
#include "lib/model/rules/build-values.h"
#include "ployzctl/client/copies/copies.h"
#include "ployzctl/data/redeploy/branch-rules.h"
#include "ployzctl/data/redeploy/redeploy.h"

struct promote_options {
	bool no_port_check;
};
static const struct config_row rows[] = {
	{ "no-port-check", CONFIG_BOOL, offsetof(struct promote_options, no_port_check), NULL, NULL,
	  HELP_NO_PORT_CHECK, 0, 0 },
	OPTION_DEPLOY_DRY_RUN,
	OPTION_WHY("stored with the revision; by default, the branch and its revision"),
	OPTION_WAIT,
	OPTION_DEPLOY_VERBOSE,
	CONFIG_END,
};
const struct verb_options options_promote = { rows, sizeof(struct promote_options), NULL };

static void print_unpromoted(const struct manifest *source, const struct manifest *branch)
{
	for (size_t i = 0; i < source->n_services; i++)
		if (!manifest_service(branch, source->services[i].name))
			terminal_line(stderr, "service %s keeps its image: the branch lacks it",
				      source->services[i].name);
	for (size_t i = 0; i < branch->n_services; i++)
		if (!manifest_service(source, branch->services[i].name))
			terminal_line(stderr, "service %s is not promoted: only the branch has it",
				      branch->services[i].name);
}

/* A build argument, such as the address of an API, stays in the image. */
static int check_builds(const struct manifest *source, const struct manifest *branch,
			const char *what)
{
	_cleanup_free_ char *hint = xasprintf(
		"to build it again, run `ployzctl deploy --namespace %s` in the tested checkout",
		source->ns);

	for (size_t i = 0; i < source->n_services; i++) {
		const struct service *ours = &source->services[i];
		const struct service *theirs = manifest_service(branch, ours->name);
		const enum build_values values =
			theirs ? build_values_compare(theirs->image, ours->image)
			       : BUILD_VALUES_FIT;

		if (values != BUILD_VALUES_FIT)
			return session_refuse(FAILURE_REFUSED, hint,
					      "cannot %s: the image of service %s %s other build "
					      "arguments than in %s",
					      what, ours->name,
					      values == BUILD_VALUES_DIFFER ? "has" : "may have",
					      source->ns);
	}
	return 0;
}

/* *first is the deploy of the branch that the first attempt has found; the caller frees it. */
static int promote(struct ployzctl *ctl, const struct command *command, struct waiting *waiting,
		   char **first)
{
	const struct promote_options *options = command->options;
	const char *ns = command->words[0], *source = command->words[1];
	_cleanup_(inventory_clear) struct inventory inventory = { 0 };
	_cleanup_(release_freep) struct release *branch = NULL;
	_cleanup_free_ char *what = xasprintf("promote %s to %s", ns, source);
	_cleanup_(filling_clear) struct filling filling = {
		.task = { .ctl = ctl,
			  .verb = VERB_PROMOTE,
			  .subject = SUBJECT_DEPLOY,
			  .no_port_check = options->no_port_check,
			  .replan = waiting },
	};
	int code = lookup_snapshot(ctl, &inventory);
	const struct snapshot_head *at = code ? NULL : snapshot_head(inventory.snapshot, ns);

	if (!at)
		return code ? code : namespace_report_missing(inventory.snapshot, ns);
	if (!branch_is_of(at->head, source))
		return session_refuse(
			FAILURE_REFUSED, "run `ployzctl ns ls` to see the source of each branch",
			"cannot %s: namespace %s is not a branch of %s", what, ns, source);
	if (*first && !streq(*first, at->head->deploy))
		return session_refuse(FAILURE_STALE, "test the branch, and " NEXT_REPEAT,
				      "cannot %s: the branch has changed during the wait", what);
	if (!*first)
		*first = xstrdup(at->head->deploy);
	code = filling_outline(ctl, at->head, what, &branch)
		       ?: filling_redeploy(&filling, &inventory, source, what)
		       ?: check_builds(filling.release->manifest, branch->manifest, what);
	if (code)
		return code;
	print_unpromoted(filling.release->manifest, branch->manifest);
	branch_promote_images(filling.release, branch);
	filling.task.approved = true;
	filling.task.plan_seq = lookup_sequence(&inventory, source);
	if (!ctl->options.why)
		ctl->options.why = xasprintf("the images of revision %lld of branch %s",
					     (long long)at->head->revision, ns);
	code = filling_plan(&filling);
	return code || ctl->options.dry_run ? code : deploy_task_submit(&filling.task);
}

int verb_promote(struct ployzctl *ctl, const struct command *command)
{
	const bool has_why = ctl->options.why;
	_cleanup_free_ char *first = NULL;
	struct waiting waiting = { 0 };
	int code = namespace_argument(command->words[1]) ?: session_open(ctl);

	if (code)
		return code;
	do {
		if (!has_why)
			free(steal(ctl->options.why));
		code = promote(ctl, command, &waiting, &first);
	} while (waiting_repeats(ctl, &waiting));
	return code;
}
