/* Has placerd plan the deploy of a restore, before anything is downloaded. */
#include "ployzctl/data/offsite/restore.h"

#include "lib/model/rules/safeguards.h"

struct preview {
	struct ployzctl *ctl;
	struct plan_request request;
};

/* Asks placerd directly, because plan_request() would also ask certd, which does not have the
 * backup's certificates yet. */
static int ask_placerd(const struct manifest *manifest, const struct fill *fills, size_t n_fills,
		       void *userdata, struct plan **ret, struct failure *failure)
{
	struct preview *preview = userdata;
	int r = 0;

	preview->request.manifest = (struct manifest *)manifest;
	preview->request.fills = (struct fill *)fills;
	preview->request.n_fills = n_fills;
	r = await_answer(preview->ctl, SUBJECT_PLAN, &preview->request, PLAN_USEC, ret, failure);
	if (failure->code != FAILURE_NO_QUORUM)
		return r;
	/* Asks once more, because the lost machine may have been the store's leader. */
	failure_clear(failure);
	return await_answer(preview->ctl, SUBJECT_PLAN, &preview->request, PLAN_USEC, ret, failure);
}

static void assume_imports(struct assumptions *assumed, const struct restoration *restoration)
{
	pairs_free(&assumed->images);
	policy_free(steal(assumed->policy));
	if (!restoration->volume && streq(restoration->ns, restoration->saved->head->ns))
		assumed->policy = import_saved_policy(restoration->catalogue, restoration->ns);
	for (size_t i = 0; i < restoration->manifest->n_services; i++) {
		const char *service = restoration->manifest->services[i].name;
		const struct part *part = restoration_image(restoration, service);

		if (part)
			pairs_add(&assumed->images, service, part->arch ?: "");
	}
}

/* Warns if a container has run on the volume's download. An earlier attempt runs the services on
 * the download itself if there is no room for a copy. */
static void note_written(const struct inventory *inventory, struct restoration *restoration,
			 struct restored_volume *volume)
{
	const struct inventory_item *item =
		inventory_snapshot(inventory, volume->name, volume->label, volume->from);
	_cleanup_free_ char *command = NULL;

	if (!item || !restoration_is_download(item) || !item->copy->capture->written)
		return;
	volume->written = true;
	command = inventory_rm_command(item);
	strv_push(&restoration->notes,
		  xasprintf("warning: a container has run on the download of volume %s, which may "
			    "therefore differ from the backup; to read it again, first run "
			    "`ployzctl %s`",
			    volume->name, command));
}

static void note_copies(const struct inventory *inventory, struct restoration *restoration)
{
	for (size_t i = 0; i < restoration->n_volumes; i++) {
		struct restored_volume *volume = &restoration->volumes[i];
		char *warning = NULL;

		if (volume->arrival == ARRIVAL_SNAPSHOT)
			note_written(inventory, restoration, volume);
		if (volume->source != RESTORE_DATA_STANDBY)
			warning = advice_newer(inventory, restoration->ns, volume->name, NULL);
		if (warning)
			strv_push(&restoration->notes, warning);
	}
}

/* Adds what leased would refuse after the download. */
static void check_isolation(struct restoration *restoration)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const struct manifest *manifest = restoration->manifest;
	const struct deploy_request request = { .verb = (char *)VERB_RECOVER, .internal = true };
	struct plan *plan = restoration->plan;
	const char *hint = "restore this namespace without --internal";

	if (!restoration_isolates(restoration, true))
		return;
	if (safeguards_check_name(restoration->head, &request, &failure) < 0)
		hint = failure.hint;
	for (size_t i = 0; !failure_is_set(&failure) && i < manifest->n_services; i++)
		safeguards_check_service(restoration->ns, &manifest->services[i], &failure);
	if (failure_is_set(&failure))
		*array_add(plan->refusals, plan->n_refusals) =
			(struct plan_refusal){ .message = xstrdup(failure.message),
					       .hint = xstrdup(hint) };
}

int restoration_plan(struct ployzctl *ctl, struct layout *layout, struct assumptions *assumed,
		     struct restoration *restoration)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct preview preview = { ctl,
				   { .digests = restoration->digests,
				     .references = restoration->references,
				     .lineage = restoration->lineage,
				     .assumed = assumed } };
	const int code = restoration_survey(ctl, layout->inventory, restoration);

	if (code)
		return code;
	assume_imports(assumed, restoration);
	if ((restoration->volume &&
	     secrets_prepare(ctl, restoration->manifest, NULL, false, &failure) < 0) ||
	    layout_place(layout, restoration, ask_placerd, &preview, &failure) < 0)
		return await_report(ctl, &failure);
	check_isolation(restoration);
	if (!restoration->plan->n_refusals)
		assumptions_add_plan(assumed, restoration->manifest, restoration->plan);
	note_copies(layout->inventory, restoration);
	return 0;
}
