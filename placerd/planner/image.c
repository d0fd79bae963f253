/* Image (pure): selects the image that all instances of a service run. The name is resolved on one
 * machine; the other machines fetch that image if they lack it. */
#include "placerd/planner/planner.h"

/* --- the choice */

/* The committed reference is preferred, so that the head does not change, and then one in the
 * service's own repository. */
static const char *find_reference(const struct placing *placing)
{
	const struct head_service *head = placing->head;
	const char *name = placing->service->image, *other = NULL;

	if (head && head->reference && build_has(&placing->build, head->digest) &&
	    image_same_repository(head->reference, name))
		return head->reference;
	for (size_t i = 0; i < placing->planning->n_hosts; i++) {
		const struct image_seen *seen = seen_on(placing, &placing->planning->hosts[i]);

		if (!seen || !seen->reference)
			continue;
		if (image_same_repository(seen->reference, name))
			return seen->reference;
		other = other ? other : seen->reference;
	}
	return strchr(name, '@') ? name : other;
}

static bool has_name(const struct placing *placing, const struct host *host)
{
	const struct image_seen *seen = build_as_source(placing, host);

	return seen && streq(seen->image, placing->service->image);
}

static void find_pinned(struct placing *placing)
{
	const struct planning *planning = placing->planning;
	const struct image_seen pinned = { .digest = (char *)placing->pinned };

	placing->digest = placing->pinned;
	build_find(placing, &pinned, &placing->build);
	for (size_t i = 0; i < planning->n_hosts && !has_name(placing, placing->source); i++) {
		const struct host *host = &planning->hosts[i];

		if (placing->source ? has_name(placing, host) : seen_on(placing, host) != NULL)
			placing->source = host;
	}
	placing->reference = find_reference(placing);
	/* A recovered image may be one that this cluster has never seen. */
	if (!placing->reference && planning->input->references)
		placing->reference = pairs_get(planning->input->references, placing->service->name);
}

bool image_is_pulled(const struct placing *placing)
{
	return placing->service->pull == PULL_ALWAYS ||
	       strv_contains(placing->planning->input->pull, placing->service->name);
}

/* No machine has the name for this namespace, as after a failover, and the registry may have
 * another version under it. The name is resolved again only if nothing can provide the committed
 * image. */
static void keep_committed(struct placing *placing)
{
	placing->pinned = newest_in_use(placing);
	if (!placing->pinned)
		return;
	find_pinned(placing);
	if (placing->source || placing->reference)
		return;
	placing->pinned = placing->digest = NULL;
	build_clear(&placing->build);
	placing->build = (struct build){ 0 };
}

/* An image keeps the id under which it was committed, whichever machine now provides it. */
void image_find(struct placing *placing)
{
	const struct host *source = NULL;

	if (!placing->pinned && !image_is_pulled(placing))
		source = newest_find(placing, &placing->held);
	if (placing->held)
		placing->pinned = placing->head->digest;
	if (placing->pinned) {
		find_pinned(placing);
	} else if (source) {
		placing->source = source;
		build_find(placing, build_named(placing, source), &placing->build);
		placing->digest = placing->head && build_has(&placing->build, placing->head->digest)
					  ? placing->head->digest
					  : build_named(placing, source)->digest;
		placing->reference = find_reference(placing);
	} else if (!image_is_pulled(placing)) {
		keep_committed(placing);
	}
}

/* --- the rows of the plan */

struct plan_image image_row(const struct placing *placing, const char *machine)
{
	return (struct plan_image){
		.service = xstrdup(placing->service->name),
		.digest = xstrdup(placing->digest),
		.reference = xstrdup(placing->reference),
		.machine = xstrdup(machine),
		.source =
			codec_copy(&image_seen_schema,
				   build_as_source(placing, host_find(placing->planning, machine))),
	};
}

static struct plan_image *add_row(const struct placing *placing, const char *machine)
{
	struct plan *plan = placing->planning->plan;
	struct plan_image *image = array_add(plan->images, plan->n_images);

	*image = image_row(placing, machine);
	return image;
}

static struct plan_image *row_of(const struct placing *placing, const char *machine)
{
	struct plan *plan = placing->planning->plan;

	for (size_t i = 0; i < plan->n_images; i++)
		if (streq(plan->images[i].service, placing->service->name) &&
		    streq(plan->images[i].machine, machine))
			return &plan->images[i];
	return add_row(placing, machine);
}

/* Whether the committed id would be kept for want of instances, although the name has changed. */
static bool is_unresolved(const struct placing *placing)
{
	const struct plan *plan = placing->planning->plan;

	for (size_t i = 0; i < plan->n_slots; i++)
		if (plan->slots[i].action != SLOT_REMOVE &&
		    streq(plan->slots[i].service, placing->service->name))
			return false;
	return placing->head && placing->head->digest &&
	       !(placing->before && streq(placing->before->image, placing->service->image));
}

void image_plan(const struct placing *placing)
{
	struct plan *plan = placing->planning->plan;
	const struct head_service *head = placing->head;

	newest_warn(placing);
	owners_plan(placing);
	if (is_unresolved(placing))
		strv_push(&plan->unresolved, xstrdup(placing->service->name));
	if (!placing->source && !placing->pinned &&
	    str_starts(placing->service->image, IMAGE_BUILT))
		plan_warn(placing->planning, WARNING_IMAGE_MISSING,
			  OBJECT_OF(placing->service->name), next_step_new(NEXT_BUILD),
			  "image %s of service %s, which `ployzctl deploy` has built, is on no "
			  "machine that answers",
			  placing->service->image, placing->service->name);
	if (!placing->source) {
		/* The machines that ran the committed image are away, but its registry is known. */
		const char *machine = head && head->n_slots ? head->slots[0].machine
							    : placing->planning->input->self;

		if (placing->reference && head && machine && streq(placing->digest, head->digest))
			add_row(placing, machine);
		return;
	}
	add_row(placing, placing->source->view->member->id);
	for (size_t i = 0; i < plan->n_slots; i++) {
		const struct plan_slot *slot = &plan->slots[i];
		const struct host *source;

		if ((slot->action != SLOT_START && slot->action != SLOT_REPLACE) ||
		    !streq(slot->service, placing->service->name))
			continue;
		source = image_source(placing, host_find(placing->planning, slot->machine));
		if (source && source != placing->source)
			strv_push_unique(&row_of(placing, source->view->member->id)->targets,
					 xstrdup(slot->machine));
	}
}

/* --- participants */

static int compare_participants(const void *a, const void *b)
{
	const struct plan_participant *x = a, *y = b;

	return strcmp(x->machine, y->machine);
}

static struct plan_participant *participant_of(struct plan *plan, const char *machine)
{
	struct plan_participant *participant;

	for (size_t i = 0; i < plan->n_participants; i++)
		if (streq(plan->participants[i].machine, machine))
			return &plan->participants[i];
	participant = array_add(plan->participants, plan->n_participants);
	participant->machine = xstrdup(machine);
	return participant;
}

void participants_plan(struct planning *planning)
{
	const struct manifest *manifest = planning->input->manifest;
	struct plan *plan = planning->plan;

	for (size_t i = 0; i < plan->n_slots; i++) {
		const struct plan_slot *slot = &plan->slots[i];
		struct plan_participant *participant;
		const struct service *service = manifest_service(manifest, slot->service);
		bool starts = slot->action == SLOT_START || slot->action == SLOT_REPLACE;

		if (slot->stays && !starts)
			continue;
		participant = participant_of(plan, slot->machine);
		if (starts && service && !slot->digest &&
		    !strv_contains(participant->fetches, service->image))
			strv_push(&participant->fetches, xstrdup(service->image));
		if (slot->from)
			participant_of(plan, slot->from);
	}
	for (size_t i = 0; i < plan->n_volumes; i++)
		if (plan->volumes[i].from) {
			if (!plan->volumes[i].from_lost)
				participant_of(plan, plan->volumes[i].from);
			participant_of(plan, plan->volumes[i].machine);
		}
	if (plan->n_participants)
		qsort(plan->participants, plan->n_participants, sizeof(*plan->participants),
		      compare_participants);
}
