/* Answers agentd.image.list and agentd.image.remove. */
#include "agentd/agentd.h"

/* agentd's own name would tell an operator only the id. */
static void drop_own_names(struct stored_image *image)
{
	_cleanup_(strv_freep) char **tags = steal(image->tags);

	for (char **tag = tags; tag && *tag; tag++)
		if (!image_is_kept_name(*tag))
			strv_push(&image->tags, xstrdup(*tag));
}

static void on_listed(const struct failure *failure, struct stored_images *list, void *call)
{
	for (size_t i = 0; list && i < list->n_images; i++)
		drop_own_names(&list->images[i]);
	if (failure)
		bus_call_fail(call, failure);
	else
		bus_call_ok(call, list);
}

static void on_removed(const struct failure *failure, _unused_ struct stored_images *list,
		       void *call)
{
	const struct image_ref *request = bus_call_request(call);

	if (!failure)
		log_notice("image %s deleted by operator %s", request->id,
			   request->operator_ ? request->operator_ : "-");
	on_listed(failure, NULL, call);
}

void stored_serve(struct bus_call *call, void *request, void *userdata)
{
	struct agentd *agentd = userdata;

	if (bus_call_subject(call) == SUBJECT_IMAGE_LIST) {
		stored_survey_new(agentd, NULL, on_listed, call);
		return;
	}
	old_images_recount(agentd->old_images);
	stored_survey_new(agentd, ((const struct image_ref *)request)->id, on_removed, call);
}
