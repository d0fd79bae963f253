/* Owners (pure): finds the namespaces to which a build belongs. The name of a build of `ployzctl
 * deploy` shows its namespace. A build of Compose is in the head of the one that has taken it over.
 */
#include "placerd/planner/planner.h"

#include "lib/model/namespace/takeover.h"

static bool is_committed_in(const struct placing *placing, const struct head *head)
{
	for (size_t i = 0; head && i < head->n_services; i++)
		if (build_has(&placing->build, head->services[i].digest))
			return true;
	return false;
}

static bool is_taken_over_by(const struct placing *placing, const struct head *head)
{
	for (char *const *key = head ? head->builds : NULL; key && *key; key++)
		if (build_has(&placing->build, *key))
			return true;
	return false;
}

/* Adds the owners that the image's names show. The owner of an id that no machine has is unknown,
 * because a machine that is away may have it. */
static void add_builders(const struct placing *placing, char ***owners)
{
	const struct image_seen *seen = build_as_source(placing, placing->source);
	const char *name = seen ? seen->image : placing->pinned;
	char *builder = NULL;

	if (!name)
		name = placing->service->image;
	builder = image_builder(name);
	if (builder)
		strv_push_unique(owners, builder);
	else if (!seen && image_may_be_id(name))
		strv_push_unique(owners, xstrdup(IMAGE_OWNER_UNKNOWN));
	else
		for (char *const *ns = seen ? seen->owners : NULL; ns && *ns; ns++)
			strv_push_unique(owners, xstrdup(*ns));
}

static bool has_it_already(const struct placing *placing)
{
	const struct head *head = placing->planning->input->head;

	return is_committed_in(placing, head) || is_taken_over_by(placing, head) ||
	       (!placing->pinned && placing->before &&
		streq(placing->before->image, placing->service->image));
}

/* A namespace that runs a build counts as its owner too, as after `promote`. */
void owners_plan(const struct placing *placing)
{
	const struct plan_input *input = placing->planning->input;
	_cleanup_(strv_freep) char **owners = NULL;
	_cleanup_free_ char *names = NULL;

	for (size_t i = 0; i < input->n_others; i++)
		if (is_taken_over_by(placing, input->others[i].head))
			strv_push(&owners, xstrdup(input->others[i].head->ns));
	add_builders(placing, &owners);
	if (!owners || strv_contains(owners, input->manifest->ns) || has_it_already(placing))
		return;
	for (size_t i = 0; i < input->n_others; i++)
		if (is_committed_in(placing, input->others[i].head))
			strv_push_unique(&owners, xstrdup(input->others[i].head->ns));
	names = strv_join(owners, " ");
	pairs_add(&placing->planning->plan->image_owners, placing->service->name, names);
}

/* The probe has the images of the containers, and what their names mean now: `compose build` may
 * have given a name to a newer build. */
void owners_take_over(struct planning *planning)
{
	const struct takeover *takeover = planning->input->takeover;
	const struct host *host = takeover ? host_find(planning, takeover->machine) : NULL;
	const struct probe *probe = host ? host->view->probe : NULL;

	for (size_t i = 0; probe && i < probe->n_images; i++) {
		const struct image_seen own = { .digest = probe->images[i].digest,
						.content = probe->images[i].content };
		_cleanup_(strv_freep) char **keys = image_keys(&own, NULL);

		for (char **key = keys; probe->images[i].local_build && key && *key; key++)
			strv_push_unique(&planning->plan->builds, xstrdup(*key));
	}
}
