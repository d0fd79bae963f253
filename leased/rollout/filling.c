/* Finds the new volumes that several services share, and orders those services (pure decision). */
#include "leased/rollout/filling.h"

static bool is_shared(const struct rollout *r, const struct candidate *c, const char *volume)
{
	for (size_t i = 0; i < r->n_candidates; i++) {
		const struct candidate *other = r->candidates[i];

		if (candidate_is_new(other) && other->service != c->service &&
		    streq(other->slot->machine, c->slot->machine) &&
		    service_mounts(other->service, volume))
			return true;
	}
	return false;
}

/* A volume that gets a copy of other data is not new, even if that copy is empty. */
static bool is_new(const struct plan_volume *volume)
{
	return (volume->new_ || volume->uncommitted) && !volume->from && !volume->fill &&
	       !volume->source;
}

char **filling_volumes(const struct rollout *r, const struct candidate *c)
{
	char **names = NULL;

	for (size_t i = 0; candidate_is_new(c) && i < r->plan->n_volumes; i++) {
		const struct plan_volume *volume = &r->plan->volumes[i];

		if (is_new(volume) && streq(volume->machine, c->slot->machine) &&
		    service_mounts(c->service, volume->name) && is_shared(r, c, volume->name))
			strv_push(&names, xstrdup(volume->name));
	}
	return names;
}

/* One replica on a machine stands for the others. */
static bool has_filled(const struct rollout *r, const struct candidate *c)
{
	for (size_t i = 0; i < r->n_candidates; i++) {
		const struct candidate *replica = r->candidates[i];

		if (replica->filled && replica->service == c->service &&
		    streq(replica->slot->machine, c->slot->machine))
			return true;
	}
	return false;
}

/* The fewest direct and indirect dependencies come first, which puts a service after its own. */
struct candidate *filling_next(const struct rollout *r)
{
	struct candidate *next = NULL;
	size_t fewest = SIZE_MAX;

	for (size_t i = 0; i < r->n_candidates; i++) {
		struct candidate *c = r->candidates[i];
		_cleanup_(strv_freep) char **volumes = filling_volumes(r, c);
		_cleanup_(map_clear_borrowed) struct map needed = MAP_INIT;

		if (!volumes || has_filled(r, c))
			continue;
		ordering_add_dependencies(r, c->service, &needed);
		if (needed.count < fewest) {
			fewest = needed.count;
			next = c;
		}
	}
	return next;
}
