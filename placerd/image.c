/* Image (pure): selects the image that all instances of a service run. The name is resolved on one
 * machine; the other machines fetch that image if they lack it. */
#include "placerd/placerd.h"

static const struct image_seen *seen_as(const struct host *host, const char *name)
{
	const struct probe *probe = host ? host->view->probe : NULL;

	for (size_t i = 0; probe && i < probe->n_images; i++)
		if (streq(probe->images[i].image, name) && probe->images[i].digest)
			return &probe->images[i];
	return NULL;
}

static const struct image_seen *seen_with(const struct host *host, const char *digest)
{
	const struct probe *probe = host->view->probe;

	for (size_t i = 0; probe && i < probe->n_images; i++)
		if (streq(probe->images[i].digest, digest))
			return &probe->images[i];
	return NULL;
}

bool host_has_image(const struct host *host, const char *image)
{
	return seen_as(host, image);
}

bool host_has_digest(const struct host *host, const char *digest)
{
	return seen_with(host, digest);
}

const char *host_image_name(const struct host *host, const char *digest)
{
	return seen_with(host, digest)->image;
}

const char *host_digest(const struct host *host, const struct placing *placing)
{
	return placing->digest && host_has_digest(host, placing->digest) ? placing->digest : NULL;
}

static void take(struct placing *placing, const struct host *host, const struct image_seen *seen)
{
	placing->digest = seen->digest;
	placing->reference = seen->reference;
	placing->source = host;
}

/* Finds a machine that has the image required by a rollback. */
static void find_pinned(struct placing *placing)
{
	const struct planning *planning = placing->planning;

	placing->digest = placing->pinned;
	for (size_t i = 0; i < planning->n_hosts && !placing->source; i++) {
		const struct image_seen *seen = seen_with(&planning->hosts[i], placing->pinned);

		if (seen)
			take(placing, &planning->hosts[i], seen);
	}
}

/* Prefers the image on the planning machine, where it was probably just built. The next choice is
 * the committed image, if any machine still has it under this name. */
void image_find(struct placing *placing)
{
	const struct planning *planning = placing->planning;
	const struct host *self = host_find(planning, planning->input->self), *first = NULL;
	const char *name = placing->service->image;

	if (placing->pinned) {
		find_pinned(placing);
		return;
	}
	if (placing->service->pull == PULL_ALWAYS)
		return;
	if (seen_as(self, name)) {
		take(placing, self, seen_as(self, name));
		return;
	}
	for (size_t i = 0; i < planning->n_hosts; i++) {
		const struct host *host = &planning->hosts[i];
		const struct image_seen *seen = seen_as(host, name);

		if (seen && placing->head && streq(seen->digest, placing->head->digest)) {
			take(placing, host, seen);
			return;
		}
		if (seen && !first)
			first = host;
	}
	if (first)
		take(placing, first, seen_as(first, name));
}

/* Warns about the first machine that has a different image under this name. */
static void warn_other(const struct placing *placing)
{
	const struct plan *plan = placing->planning->plan;
	const char *name = placing->service->image;

	for (size_t i = 0; i < plan->n_slots; i++) {
		const struct plan_slot *slot = &plan->slots[i];
		const struct image_seen *seen =
			seen_as(host_find(placing->planning, slot->machine), name);

		if (slot->action == SLOT_REMOVE || slot->action == SLOT_KEEP || !seen ||
		    !streq(slot->service, placing->service->name) ||
		    streq(seen->digest, placing->digest))
			continue;
		plan_warn(placing->planning,
			  "service %s: image %s differs between machines %s and %s; all instances "
			  "run the image from machine %s",
			  slot->service, name, placing->source->view->member->id, slot->machine,
			  placing->source->view->member->id);
		return;
	}
}

void image_plan(const struct placing *placing)
{
	struct plan_image *image;

	if (!placing->source)
		return;
	if (!placing->pinned)
		warn_other(placing);
	image = array_add(placing->planning->plan->images, placing->planning->plan->n_images);
	image->service = xstrdup(placing->service->name);
	image->digest = xstrdup(placing->digest);
	image->reference = xstrdup(placing->reference);
	image->machine = xstrdup(placing->source->view->member->id);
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

		if (slot->stays)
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
