/* `ployzctl rebalance`: spreads the slots without a volume over the active machines again. */
#include "ployzctl/cluster/machines/drain.h"

static const struct config_row rows[] = {
	OPTION_DRY_RUN("show what would move, and change nothing\n"
		       "Each namespace is planned as if the others stayed where they are."),
	OPTION_WAIT,
	OPTION_VERBOSE("print the progress of each deploy"),
	CONFIG_END,
};
const struct verb_options options_rebalance = { rows, 0, NULL };

/* Queues namespace `ns`, or all namespaces if it is NULL. Returns 0, or an exit code after printing
 * an error. */
static int find_work(struct drain *drain, const char *ns)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(drain_heads_clear) struct map heads = MAP_INIT;

	/* The report names a head that cannot be decoded. */
	if (await_keyring(drain->ctl, KEYRING_ALL, &drain->keyring, &failure) < 0 ||
	    (drain_heads_read(drain->ctl, &heads, &failure) < 0 && !heads.count))
		return await_report(drain->ctl, &failure);
	for (struct map_item *i = NULL; (i = map_next(&heads, i));)
		if (!ns || streq(ns, i->key))
			drain_job_add(drain, i->value)->state = DRAIN_QUEUED;
	if (!ns || drain->jobs.count)
		return 0;
	if (!failure_is_set(&failure))
		namespace_unknown(ns, &failure);
	return session_report(&failure);
}

/* Returns the first code that is not 0. A namespace outside the operator's scope counts only if the
 * operator has named it. */
static int exit_code(const struct drain *drain, bool named)
{
	for (struct map_item *i = NULL; (i = map_next(&drain->jobs, i));) {
		const struct drain_job *job = i->value;

		if (job->exit_code && (named || !drain_job_is_foreign(job)))
			return job->exit_code;
	}
	return EXIT_DONE;
}

static int run(struct ployzctl *ctl, const char *ns, bool dry_run)
{
	_cleanup_(drain_clear) struct drain drain = {
		.ctl = ctl,
		.verb = VERB_REBALANCE,
		.command = xasprintf("ployzctl rebalance%s%s", ns ? " " : "", ns ? ns : ""),
		.relocation = { .slot = -1, .spread = true },
	};
	_cleanup_json_ json_t *document = json_object();
	int code = find_work(&drain, ns), r;

	if (code)
		return code;
	/* A plan evens out the load of all namespaces, so concurrent plans would overshoot. */
	if ((dry_run ? drain_jobs_plan(&drain) : drain_jobs_move(&drain, 1)) < 0)
		return ctl->signalled ? ctl->exit_code : EXIT_UNKNOWN;
	if (dry_run)
		drain_show_plans(&drain, document);
	r = drain_report(&drain, dry_run ? "dry run" : "rebalance", document);
	if (ctl->options.json)
		session_json_value(steal(document));
	code = exit_code(&drain, ns);
	return !code && r < 0 ? EXIT_NO : code;
}

int verb_rebalance(struct ployzctl *ctl, const struct command *command)
{
	return session_open(ctl) ?: run(ctl, command->words[0], ctl->options.dry_run);
}
