/* `ployzctl ns rm`: deploys an empty manifest, and with --volumes also deletes the volumes. */
#include "ployzctl/data/volumes/volumes.h"
#include "ployzctl/core/creators.h"

#include "lib/model/rules/expiry.h"

struct ns_rm_options {
	bool volumes, expired;
};
static const struct config_row rows[] = {
	{ "volumes", CONFIG_BOOL, offsetof(struct ns_rm_options, volumes), NULL, NULL,
	  "also delete the volumes, with all their copies\n"
	  "This works as `volume rm` does, also if the services are already removed. The "
	  "namespace's images are not kept for a rollback. For a branch, the secrets are deleted "
	  "too.",
	  0, 0 },
	{ "expired", CONFIG_BOOL, offsetof(struct ns_rm_options, expired), NULL, NULL,
	  "with --volumes: refuse unless it is a branch whose date has passed", 0, 0 },
	OPTION_YES(""),
	OPTION_DEPLOY_WHY,
	OPTION_WAIT,
	OPTION_DEPLOY_VERBOSE,
	CONFIG_END,
};
const struct verb_options options_ns_rm = { rows, sizeof(struct ns_rm_options), NULL };

/* --- without --volumes */

static int remove_services(struct ployzctl *ctl, char *ns)
{
	_cleanup_free_ char *subject = subject_make(SUBJECT_NAMESPACE, ns, NULL);
	const struct entry_query query = { .stream = STREAM_INTENT, .subject = subject };
	struct manifest nothing = { .ns = ns };
	_cleanup_(deploy_task_clear) struct deploy_task task = {
		.ctl = ctl, .verb = VERB_REMOVE, .subject = SUBJECT_DEPLOY, .manifest = &nothing
	};
	_cleanup_free_ struct stream_entry *entry = NULL;
	_cleanup_(head_freep) struct head *head = NULL; /* the removal changes no volume in it */
	int code;

	/* The plan reports a store that does not answer, and a namespace that does not exist. */
	await_raw_entry(ctl, &query, &entry, NULL);
	head = entry ? revision_head(entry) : NULL;
	code = deploy_task_run(&task);
	if (head && (code == EXIT_DONE || code == EXIT_CLEANUP_PENDING))
		ns_note_volumes(head);
	return code;
}

/* --- with --volumes */

/* Runs also for a namespace without services, because it removes what failed deploys have left. */
static struct submitted deploy_nothing(struct deletion *deletion, char *ns)
{
	struct manifest nothing = { .ns = ns };
	struct deploy_request request = { .manifest = &nothing,
					  .verb = (char *)VERB_REMOVE,
					  .why = deletion->ctl->options.why,
					  .yes = true,
					  .for_good = true,
					  .plan_seq = deletion->sequence };
	struct submitted result = submit_request(deletion->ctl, SUBJECT_DEPLOY, &request, NULL);

	if (result.sequence)
		deletion->sequence = result.sequence;
	deletion->stopped = result.succeeded;
	return result;
}

/* The deploy is bound to the commit that this head shows, so a later date refuses it. */
static int check_kind(const struct snapshot_head *at, enum ns_rm_kind kind, const char *what)
{
	const uint64_t usec = at ? expiry_usec(at->head) : 0;

	if (kind == NS_RM_EXPIRED && (!usec || usec > time_now_usec()))
		return session_refuse(FAILURE_REFUSED, "run `ployzctl ns ls` to see the dates",
				      "cannot %s: it has not expired", what);
	if (kind == NS_RM_REHEARSAL && at && !head_is_rehearsal(at->head))
		return session_refuse(FAILURE_REFUSED, "run `ployzctl ns ls`",
				      "cannot %s: it is no rehearsal", what);
	return 0;
}

int ns_rm_all(struct ployzctl *ctl, char *ns, enum ns_rm_kind kind)
{
	_cleanup_(deletion_clear) struct deletion deletion = { .ctl = ctl, .ns = ns };
	_cleanup_free_ char *what =
		xasprintf("remove all services, routes and volumes of namespace %s", ns);
	_cleanup_free_ char *question = xasprintf("R%s, and delete the data for good?", what + 1);
	struct submitted services = { .succeeded = true };
	const struct snapshot_head *at;
	int code = deletion_find(&deletion);

	if (!code)
		code = lookup_check_namespace(&deletion.inventory, ns);
	if (code)
		return code;
	at = snapshot_head(deletion.inventory.snapshot, ns);
	code = check_kind(at, kind, what);
	if (!code && kind != NS_RM_REHEARSAL) {
		if (at && at->head->lineage)
			terminal_line(stderr, "to delete: the secrets of branch %s", ns);
		code = deletion_confirm(&deletion, question, what);
	}
	if (code)
		return code;
	if (at)
		services = deploy_nothing(&deletion, ns);
	if (!services.succeeded) {
		terminal_line(stderr, "ployzctl: no data was deleted");
		return services.code;
	}
	code = deletion_run(&deletion);
	if (at && at->head->lineage && code != EXIT_INTERRUPTED) {
		int secrets_code = secret_copies_remove(ctl, ns);

		if (secrets_code)
			code = secrets_code;
	}
	/* The services are removed, so the exit code must not say that nothing was committed. */
	if (code && code != EXIT_UNKNOWN && code != EXIT_INTERRUPTED && services.sequence)
		return EXIT_CLEANUP_PENDING;
	return code ? code : services.code;
}

int verb_ns_rm(struct ployzctl *ctl, const struct command *command)
{
	const struct ns_rm_options *options = command->options;
	char *ns = command->words[0];
	const enum ns_rm_kind kind = options->expired ? NS_RM_EXPIRED : NS_RM_ANY;
	int code = 0;

	if (options->expired && !options->volumes)
		return session_refuse(FAILURE_INVALID, "add --volumes",
				      "cannot use --expired: a branch expires with its volumes");
	code = session_open(ctl);
	if (code)
		return code;
	code = options->volumes ? ns_rm_all(ctl, ns, kind) : remove_services(ctl, ns);
	if (code == EXIT_DONE || code == EXIT_CLEANUP_PENDING)
		creators_namespace_removed(ctl, ns);
	return code;
}
