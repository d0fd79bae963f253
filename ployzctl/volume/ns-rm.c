/* `ployzctl ns rm`: deploys an empty manifest, and with --volumes also deletes the volumes. */
#include "ployzctl/volume/volume.h"

struct ns_rm_options {
	struct deploy_options deploy;
	bool volumes;
};
static const struct config_row rows[] = {
	{ "volumes", CONFIG_BOOL, offsetof(struct ns_rm_options, volumes), NULL, NULL,
	  "also delete the volumes, with all their copies", 0, 0 },
	{ "yes", CONFIG_BOOL, offsetof(struct ns_rm_options, deploy.yes), NULL, NULL,
	  "do not ask for confirmation", 0, 0 },
	{ "why", CONFIG_STRING, offsetof(struct ns_rm_options, deploy.why), NULL, "TEXT",
	  "reason, stored with the revision", 0, 0 },
	{ "verbose", CONFIG_BOOL, offsetof(struct ns_rm_options, deploy.verbose), NULL, NULL,
	  "print the duration of each phase (-v)", 0, 0 },
	CONFIG_END,
};
static const struct short_option shorts[] = { { 'v', "verbose" }, { 0, NULL } };

/* --- without --volumes */

struct removal {
	struct deploy_task task;
	struct head *head; /* before the removal, which changes no volume; NULL: not known */
};

/* The plan reports a store that does not answer, and a namespace that does not exist. */
static void on_head(_unused_ const struct failure *failure, const struct stream_entry *entry,
		    void *userdata)
{
	struct removal *removal = userdata;

	removal->head = entry ? revision_head(entry) : NULL;
	deploy_task_start(&removal->task);
}

static int remove_services(struct ployzctl *ctl, const struct deploy_options *options, char *ns)
{
	_cleanup_free_ char *subject = subject_make(SUBJECT_NAMESPACE, ns, NULL);
	struct manifest nothing = { .ns = ns };
	struct removal removal = { .task = { .ctl = ctl,
					     .options = options,
					     .verb = "remove",
					     .subject = SUBJECT_DEPLOY,
					     .manifest = &nothing } };
	int code;

	stream_last(ctl->bus, STORE_DOMAIN, STREAM_INTENT, subject, REQUEST_USEC, on_head, &removal,
		    NULL);
	code = session_run(ctl);
	follow_free(removal.task.follow);
	if (removal.head && (code == EXIT_DONE || code == EXIT_CLEANUP_PENDING))
		ns_note_volumes(removal.head);
	head_free(removal.head);
	return code;
}

/* --- with --volumes */

/* Runs also for a namespace without services, because it removes what failed deploys have left. */
static struct submitted deploy_nothing(struct deletion *deletion, char *ns)
{
	struct manifest nothing = { .ns = ns };
	struct deploy_request request = { .manifest = &nothing,
					  .verb = (char *)"remove",
					  .why = deletion->options->why,
					  .yes = true,
					  .plan_seq = deletion->sequence };
	struct submitted result =
		submit_request(deletion->ctl, SUBJECT_DEPLOY, &request, deletion->options->verbose);

	if (result.sequence)
		deletion->sequence = result.sequence;
	return result;
}

static int remove_all(struct ployzctl *ctl, const struct deploy_options *options, char *ns)
{
	_cleanup_(deletion_clear) struct deletion deletion = { .ctl = ctl,
							       .options = options,
							       .ns = ns };
	_cleanup_free_ char *what =
		xasprintf("remove all services, routes and volumes of namespace %s", ns);
	_cleanup_free_ char *question = xasprintf("R%s, and delete the data for good?", what + 1);
	struct submitted services = { .succeeded = true };
	const struct snapshot_head *at;
	int code = features_require(ctl, FEATURE_VOLUMES, "ns rm --volumes");

	if (!code)
		code = deletion_find(&deletion);
	if (!code)
		code = lookup_check_namespace(&deletion.inventory, ns);
	if (code)
		return code;
	at = snapshot_head(deletion.inventory.snapshot, ns);
	if (at && at->head->lineage)
		terminal_line(stderr, "to delete: the secrets of branch %s", ns);
	code = deletion_confirm(&deletion, question, what);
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

int verb_ns_rm(struct ployzctl *ctl, int argc, char **argv)
{
	_cleanup_(strv_freep) char **words = NULL;
	struct ns_rm_options options = { 0 };
	CLEANUP_OPTIONS(rows, &options);
	int code = arguments_take(ctl, "ns rm", rows, shorts, &options, argc, argv, 1, 1, &words);

	if (!code)
		code = namespace_argument(words[0]);
	if (!code)
		code = session_open(ctl);
	if (code)
		return MAX2(code, 0);
	options.deploy.plan_seq = -1;
	return options.volumes ? remove_all(ctl, &options.deploy, words[0])
			       : remove_services(ctl, &options.deploy, words[0]);
}
