/* Lists in the record of a deploy what the deploy leaves changed if it does not commit (pure). */
#include "leased/rollout/rollout.h"

#include "lib/model/namespace/takeover.h"

/* The list describes either what has happened, or everything that the plan may cause. */
struct listing {
	const struct rollout *rollout;
	struct deploy *record;
	bool planned;
};

static struct effect *add(const struct listing *listing, enum effect_kind kind,
			  enum effect_result result, const char *machine)
{
	struct effect *effect = array_add(listing->record->effects, listing->record->n_effects);

	effect->kind = (int)kind;
	effect->result = listing->planned ? EFFECT_POSSIBLE : (int)result;
	effect->machine = xstrdup(machine);
	return effect;
}

/* Returns the volumes and host paths that the service may write to; the caller owns the list. The
 * new copy of a moving volume is omitted, because a failed deploy discards it; a promoted snapshot
 * stays, and so does the copy of a takeover. */
static char **writable_mounts(const struct rollout *r, const struct service *service)
{
	char **names = NULL;

	for (size_t i = 0; i < service->n_mounts; i++) {
		const struct mount *mount = &service->mounts[i];
		const struct move *move = move_of(r, mount->volume);

		if (!mount->readonly && (mount->volume || mount->bind) &&
		    (!move || move->method == METHOD_IN_PLACE || move->survey.original))
			strv_push_unique(&names,
					 xstrdup(mount->volume ? mount->volume : mount->bind));
	}
	return names;
}

static void list_old(const struct listing *listing, const struct candidate *c)
{
	bool stopped = listing->planned || c->state >= CANDIDATE_STOPPING;
	struct effect *effect;

	if (listing->planned ? !candidate_stops_first(c) && !candidate_signals_first(c)
			     : !c->old_stopped)
		return;
	/* An instance that had already ended was not interrupted. */
	if (!listing->planned && !c->old_runs && c->resumption == EFFECT_FAILED)
		return;
	effect = add(listing, stopped ? EFFECT_STOP : EFFECT_DRAIN, c->resumption,
		     candidate_old_machine(c));
	effect->service = xstrdup(c->slot->service);
	effect->instance = xstrdup(c->slot->old);
}

static void list_new(const struct listing *listing, const struct candidate *c)
{
	_cleanup_(strv_freep) char **volumes = writable_mounts(listing->rollout, c->service);
	struct effect *effect;

	if (!volumes || !(listing->planned || c->started))
		return;
	effect = add(listing, EFFECT_START, c->ran ? EFFECT_DONE : EFFECT_POSSIBLE,
		     c->slot->machine);
	effect->service = xstrdup(c->slot->service);
	effect->instance = xstrdup(c->instance);
	effect->volumes = steal(volumes);
}

static void list_run(const struct listing *listing, const struct run *run)
{
	struct effect *effect;

	if (!listing->planned && !run->sent)
		return;
	effect = add(listing, EFFECT_PRE_DEPLOY, run->result, run->where->slot->machine);
	effect->service = xstrdup(run->where->service->name);
	effect->volumes = writable_mounts(listing->rollout, run->where->service);
}

static void list_volume(const struct listing *listing, const struct plan_volume *volume)
{
	enum volume_use use = volumes_use(listing->rollout, volume->name, volume->machine);
	struct effect *effect;

	if (!volume->new_ || (!listing->planned && use < VOLUME_REQUESTED))
		return;
	effect = add(listing, EFFECT_VOLUME, use == VOLUME_MOUNTED ? EFFECT_DONE : EFFECT_POSSIBLE,
		     volume->machine);
	strv_push(&effect->volumes, xstrdup(volume->name));
}

static void list_snapshot(const struct listing *listing, const struct move *move)
{
	struct effect *effect;

	if (move->survey.role != ROLE_SNAPSHOT || !(listing->planned || move->kept))
		return;
	effect = add(listing, EFFECT_SNAPSHOT, EFFECT_DONE, move->survey.to);
	effect->snapshot = captures_name(listing->rollout);
	strv_push(&effect->volumes, xstrdup(move->volume->name));
}

static void list_originals(const struct listing *listing)
{
	const struct rollout *r = listing->rollout;
	const struct takeover *project = r->request->takeover;
	struct effect *effect;

	if (!project || (!listing->planned && r->originals == ORIGINALS_RUN))
		return;
	for (size_t i = 0; i < project->n_containers; i++) {
		if (!project->containers[i].running)
			continue;
		effect = add(listing, EFFECT_STOP,
			     r->originals == ORIGINALS_RETURNED ? EFFECT_DONE : EFFECT_POSSIBLE,
			     project->machine);
		effect->instance = xstrdup(project->containers[i].name);
	}
}

static void list_swept(const struct rollout *r)
{
	const struct listing listing = { r, r->record, false };

	for (size_t i = 0; i < r->swept.count; i++) {
		const struct pair *swept = &r->swept.items[i];

		add(&listing, EFFECT_REMOVE, EFFECT_DONE, swept->value)->instance =
			xstrdup(swept->key);
	}
}

void effects_update(struct rollout *r, enum deploy_phase phase)
{
	const struct listing listing = { r, r->record, phase == DEPLOY_STARTING };

	deploy_clear_effects(r->record);
	if (r->committed || phase == DEPLOY_PLANNING || phase == DEPLOY_CLEANING ||
	    phase == DEPLOY_DONE)
		return;
	r->record->effects_known = true;
	list_swept(r);
	list_originals(&listing);
	for (size_t i = 0; i < r->n_candidates; i++) {
		const struct candidate *c = r->candidates[i];

		list_old(&listing, c);
		if (c->service && c->action != SLOT_KEEP)
			list_new(&listing, c);
	}
	for (size_t i = 0; i < r->n_runs; i++)
		list_run(&listing, r->runs[i]);
	for (size_t i = 0; r->plan && i < r->plan->n_volumes; i++)
		list_volume(&listing, &r->plan->volumes[i]);
	for (size_t i = 0; i < r->n_moves; i++)
		list_snapshot(&listing, r->moves[i]);
}
