/* `ployzctl promote`: deploys the images of a branch with the manifest of its source. */
#include "ployzctl/data/data.h"

struct promote_options {
	struct deploy_options deploy;
	bool dry_run;
};
static const struct config_row rows[] = {
	{ "dry-run", CONFIG_BOOL, offsetof(struct promote_options, dry_run), NULL, NULL,
	  "show the plan, and change nothing", 0, 0 },
	{ "why", CONFIG_STRING, offsetof(struct promote_options, deploy.why), NULL, "TEXT",
	  "reason, stored with the revision; by default, the branch and its revision", 0, 0 },
	{ "verbose", CONFIG_BOOL, offsetof(struct promote_options, deploy.verbose), NULL, NULL,
	  "print the duration of each phase (-v)", 0, 0 },
	CONFIG_END,
};
static const struct short_option shorts[] = { { 'v', "verbose" }, { 0, NULL } };

static void take_images(struct release *source, const struct release *branch)
{
	struct pairs digests = { NULL, 0 };

	for (size_t i = 0; i < source->manifest->n_services; i++) {
		struct service *service = &source->manifest->services[i];
		const struct service *theirs = manifest_service(branch->manifest, service->name);
		const char *digest = pairs_get(&(theirs ? branch : source)->digests, service->name);

		if (digest)
			pairs_add(&digests, service->name, digest);
		if (!theirs) {
			terminal_line(stderr, "service %s keeps its image: the branch lacks it",
				      service->name);
			continue;
		}
		free(service->image);
		service->image = xstrdup(theirs->image);
	}
	pairs_free(&source->digests);
	source->digests = digests;
	for (size_t i = 0; i < branch->manifest->n_services; i++)
		if (!manifest_service(source->manifest, branch->manifest->services[i].name))
			terminal_line(stderr, "service %s is not promoted: only the branch has it",
				      branch->manifest->services[i].name);
}

static int promote(struct ployzctl *ctl, struct promote_options *options, const char *ns,
		   const char *source)
{
	_cleanup_(inventory_clear) struct inventory inventory = { 0 };
	_cleanup_(release_freep) struct release *branch = NULL;
	_cleanup_free_ char *what = xasprintf("promote %s to %s", ns, source);
	_cleanup_(filling_clear) struct filling filling = {
		.task = { .ctl = ctl,
			  .options = &options->deploy,
			  .verb = "promote",
			  .subject = SUBJECT_DEPLOY,
			  .dry_run = options->dry_run },
	};
	int code = lookup_snapshot(ctl, &inventory);
	const struct snapshot_head *at = code ? NULL : snapshot_head(inventory.snapshot, ns);

	if (!at)
		return code ? code : namespace_report(ns);
	if (!at->head->lineage || !streq(at->head->lineage->source, source))
		return session_refuse(
			FAILURE_REFUSED, "run `ployzctl ns ls` to see the source of each branch",
			"cannot %s: namespace %s is not a branch of %s", what, ns, source);
	code = filling_release(ctl, at->head, what, &branch)
		       ?: filling_redeploy(&filling, &inventory, source, what);
	if (code)
		return code;
	take_images(filling.release, branch);
	options->deploy.plan_seq = lookup_sequence(&inventory, source);
	if (!options->deploy.why)
		options->deploy.why = xasprintf("the images of revision %lld of branch %s",
						(long long)at->head->revision, ns);
	code = filling_plan(&filling);
	return code || options->dry_run ? code : filling_submit(&filling);
}

int verb_promote(struct ployzctl *ctl, int argc, char **argv)
{
	_cleanup_(strv_freep) char **words = NULL;
	struct promote_options options = { 0 };
	CLEANUP_OPTIONS(rows, &options);
	int code = arguments_take(ctl, "promote", rows, shorts, &options, argc, argv, 2, 2, &words);

	if (!code)
		code = namespace_argument(words[0]) ?: namespace_argument(words[1]);
	if (!code)
		code = session_open(ctl);
	return code ? MAX2(code, 0) : promote(ctl, &options, words[0], words[1]);
}
