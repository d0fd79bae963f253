/* Brings one namespace of a failover back: its downloads, its images, and its deploy. */
#include "ployzctl/data/failover/failover.h"

#include "ployzctl/client/deploy/brief.h"

struct attempt {
	struct failover_task *failover;
	const struct risk_deploy *deploy;
	struct inventory inventory;
	struct restoration restoration; /* has the volumes that are downloaded or start empty */
	struct filling filling;
};

static void attempt_clear(struct attempt *attempt)
{
	filling_clear(&attempt->filling);
	restoration_clear(&attempt->restoration);
	inventory_clear(&attempt->inventory);
}

bool failover_open_source(struct failover_task *failover)
{
	static const struct source_options own;

	if (failover->source_state == SOURCE_CLOSED)
		failover->source_state = source_open(failover->ctl, &own, &failover->source)
						 ? SOURCE_FAILED
						 : SOURCE_OPEN;
	return failover->source_state == SOURCE_OPEN;
}

static int begin(struct attempt *attempt)
{
	struct ployzctl *ctl = attempt->failover->ctl;
	const struct risk_deploy *deploy = attempt->deploy;
	const struct snapshot_head *at = NULL;
	int code = lookup_copies(ctl, deploy->ns, NULL, INVENTORY_STATES, &attempt->inventory);

	if (code)
		return code;
	at = snapshot_head(attempt->inventory.snapshot, deploy->ns);
	if (!at || at->head->revision != deploy->revision)
		return EXIT_STALE;
	code = filling_release(ctl, at->head, "fail over", &attempt->filling.release);
	if (code)
		return code;
	restoration_begin_failover(&attempt->restoration, &attempt->inventory, deploy);
	attempt->restoration.manifest = codec_copy(
		&manifest_schema, deploy->manifest ?: attempt->filling.release->manifest);
	return 0;
}

/* --- the backups */

/* Adds the backup of the fill's volume to the restoration, or that of the images if `fill` is
 * NULL. */
static int add_backup(struct attempt *attempt, const struct fill *fill)
{
	const char *volume = fill ? fill->volume : NULL;
	struct failover_task *failover = attempt->failover;
	struct restoration *restoration = &attempt->restoration;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *hint = NULL;

	if (!failover_open_source(failover))
		return EXIT_FAILED;
	if (restoration_add_backup(&failover->source, restoration, fill, &failure) < 0)
		return await_report(failover->ctl, &failure);
	if (!volume || consent_covers_backup(failover->agreed->losses, restoration->ns,
					     &restoration->volumes[restoration->n_volumes - 1]))
		return 0;
	hint = xasprintf("to use an older one, run `ployzctl offsite restore %s/%s`",
			 restoration->ns, volume);
	return session_refuse(FAILURE_FAILED, hint,
			      "cannot restore volume %s/%s: the repository lacks its last backup",
			      restoration->ns, volume);
}

static int add_download(struct attempt *attempt, const struct fill *fill)
{
	struct restoration *restoration = &attempt->restoration;
	struct restored_volume *volume = NULL;
	int code = 0;

	if (streq(fill->snapshot, RESTORATION_EMPTY))
		*array_add(restoration->volumes, restoration->n_volumes) =
			(struct restored_volume){ .name = xstrdup(fill->volume),
						  .source = RESTORE_DATA_EMPTY,
						  .label = xstrdup(fill->snapshot) };
	else
		code = add_backup(attempt, fill);
	if (code) {
		retry_skip_volume(&attempt->failover->request.skipped, restoration, fill->volume);
		return code;
	}
	volume = &restoration->volumes[restoration->n_volumes - 1];
	volume->arrival = ARRIVAL_SNAPSHOT;
	volume->machine = volume->from = fill->machine;
	volume->pooled = fill->driver == VOLUME_BTRFS;
	volume->present =
		inventory_snapshot(&attempt->inventory, fill->volume, volume->label, fill->machine);
	return 0;
}

static int bring_volumes(struct attempt *attempt)
{
	struct failover_task *failover = attempt->failover;
	struct restoration *restoration = &attempt->restoration;
	struct deploy_task *task = &attempt->filling.task;
	const struct repository none = { .ctl = failover->ctl };
	int code = 0;

	for (size_t i = 0; !code && i < attempt->deploy->n_fills; i++) {
		const struct fill *fill = &attempt->deploy->fills[i];

		if (fill->temporary)
			code = add_download(attempt, fill);
		else
			codec_copy_into(&fill_schema, array_add(task->fills, task->n_fills), fill);
	}
	if (code)
		return code;
	code = restoration_volumes(restoration->catalogue ? &failover->source.repository : &none,
				   restoration);
	for (size_t i = 0; code == EXIT_FAILED && i < restoration->n_volumes; i++)
		if (restoration->volumes[i].failed && restoration->volumes[i].part)
			retry_skip_volume(&failover->request.skipped, restoration,
					  restoration->volumes[i].name);
	return code;
}

/* Loads images from the backup. A failure skips only the services whose images no registry has. */
static int bring_images(struct attempt *attempt)
{
	struct restoration *restoration = &attempt->restoration;
	_cleanup_(layout_clear) struct layout layout = { .inventory = &attempt->inventory };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	int code = add_backup(attempt, NULL);

	if (!code && layout_begin(&layout, restoration->catalogue, &failure) < 0)
		code = session_report(&failure);
	if (!code)
		code = restoration_images(&attempt->failover->source.repository, &layout,
					  restoration);
	if (code && retry_skip_images(&attempt->failover->request.skipped, restoration))
		return code;
	return attempt->failover->ctl->signalled ? code : 0;
}

/* --- the deploy */

static void check_recovery(struct failover_task *failover, const struct deploy_task *task)
{
	_cleanup_(strv_freep) char **doubts = ending_await_recovery(task);
	_cleanup_free_ char *text = strv_join(doubts, "; ");

	if (doubts)
		pairs_add(&failover->doubts, task->plan->ns, text);
}

static int submit(struct attempt *attempt)
{
	struct restoration *restoration = &attempt->restoration;
	struct deploy_task *task = &attempt->filling.task;
	_cleanup_(inventory_clear) struct inventory inventory = { 0 };
	_cleanup_free_ char *reason = NULL;
	int code = 0;

	task->manifest = restoration->manifest;
	task->digests = &restoration->digests;
	task->plan_seq = restoration->sequence;
	if (restoration->n_volumes)
		code = lookup_copies(task->ctl, restoration->ns, NULL, INVENTORY_STATES, &inventory)
			       ?: restoration_fills(restoration, &inventory, &attempt->filling);
	if (!code)
		code = filling_plan(&attempt->filling) ?: deploy_task_submit(task);
	if (task->committed && restoration->n_volumes)
		restoration_clean_up(task->ctl, restoration);
	if (task->committed && (task->is_step || fit_is_screen(stdout)) && !task->ctl->signalled)
		check_recovery(attempt->failover, task);
	if (task->record && task->record->failed_service) {
		reason = xasprintf(
			"it did not start; see `ployzctl deploy show %s`; to correct the service "
			"first, run `ployzctl scale %s/%s=0`, fail over again, and deploy it",
			task->deploy, restoration->ns, task->record->failed_service);
		retry_skip_service(&attempt->failover->request.skipped, restoration->ns,
				   task->record->failed_service, reason);
	}
	return code;
}

int failover_deploy(struct failover_task *failover, const struct risk_deploy *deploy)
{
	_cleanup_(attempt_clear) struct attempt attempt = {
		.failover = failover,
		.deploy = deploy,
		.filling.task = { .ctl = failover->ctl,
				  .verb = VERB_FAILOVER,
				  .subject = SUBJECT_FAILOVER,
				  .failover = (struct failover_terms *)&deploy->terms,
				  .approved = true,
				  .is_step = failover->view.is_brief },
	};
	int code = begin(&attempt) ?: bring_volumes(&attempt);

	if (!code && strv_count(deploy->images))
		code = bring_images(&attempt);
	return code ?: submit(&attempt);
}
