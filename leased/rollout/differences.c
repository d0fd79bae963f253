/* Records what a release changes, so that a failed one can be compared with the committed revision
 * (pure). */
#include "leased/rollout/differences.h"

#include "lib/model/namespace/outline.h"

static constexpr size_t VALUE_MAX_BYTES = 256;

/* Every key may read a record, so it has no value that the outline of a release lacks. */
static char *shown(const struct difference *difference, const char *value)
{
	_cleanup_free_ char *start = nullptr;

	if (!value)
		return nullptr;
	if (!outline_has(difference->part, difference->field))
		return xstrdup("(hidden)");
	if (strlen(value) <= VALUE_MAX_BYTES)
		return xstrdup(value);
	start = str_cut(value, VALUE_MAX_BYTES);
	return xasprintf("%s… (%zu bytes)", start, strlen(value));
}

static void add(struct deploy_changes *changes, const struct difference *difference)
{
	if (changes->differences.count == DEPLOY_DIFFERENCES_MAX) {
		changes->omitted++;
		return;
	}
	*array_add(changes->differences.items, changes->differences.count) = (struct difference){
		.part = xstrdup(difference->part),
		.field = xstrdup(difference->field),
		.from = shown(difference, difference->from),
		.to = shown(difference, difference->to),
	};
}

static bool has_difference(const struct differences *differences, const char *service)
{
	for (size_t i = 0; i < differences->count; i++)
		if (difference_is_of_service(&differences->items[i], service))
			return true;
	return false;
}

/* The plan cannot know which image a pull brings under an unchanged name. */
static void add_pulled(const struct rollout *r, const struct head_service *committed,
		       struct deploy_changes *changes)
{
	_cleanup_free_ char *part = xasprintf("services.%s", committed->name);

	for (size_t i = 0; i < r->n_candidates; i++) {
		const struct candidate *c = r->candidates[i];

		if (c->action == SLOT_REPLACE && streq(c->slot->service, committed->name) &&
		    !c->slot->digest && c->digest && !streq(c->digest, committed->digest)) {
			add(changes,
			    &(struct difference){ part, "digest", committed->digest, c->digest });
			return;
		}
	}
}

void differences_update(struct rollout *r)
{
	const struct plan *plan = r->plan;
	struct deploy_changes *changes = nullptr;

	deploy_changes_free(steal(r->record->changes));
	if (!plan || !plan->compared || r->committed || r->record->phase == DEPLOY_DONE ||
	    !operation_is_release(r->request->verb))
		return;
	changes = r->record->changes = codec_new(&deploy_changes_schema);
	if (!r->base || head_is_empty(r->base))
		return;
	changes->revision = plan->revision;
	for (size_t i = 0; i < plan->differences.count; i++)
		add(changes, &plan->differences.items[i]);
	for (size_t i = 0; i < r->base->n_services; i++)
		if (!has_difference(&plan->differences, r->base->services[i].name))
			add_pulled(r, &r->base->services[i], changes);
}
