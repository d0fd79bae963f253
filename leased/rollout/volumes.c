/* Determines how far a rollout has used the volumes of its plan (pure). */
#include "leased/rollout/rollout.h"

static bool mounts(const struct candidate *c, const char *volume, const char *machine)
{
	if (!c->service || !streq(c->slot->machine, machine))
		return false;
	for (size_t i = 0; i < c->service->n_mounts; i++)
		if (streq(c->service->mounts[i].volume, volume))
			return true;
	return false;
}

static enum volume_use use_by(const struct rollout *r, const struct candidate *c)
{
	const struct run *run = run_of(r, c->service->name);
	bool run_sent = run && run->where == c && run->sent;

	if (c->ran || (run_sent && run->exited))
		return VOLUME_MOUNTED;
	return c->started || c->filled || run_sent ? VOLUME_REQUESTED : VOLUME_PLANNED;
}

enum volume_use volumes_use(const struct rollout *r, const char *volume, const char *machine)
{
	enum volume_use most = VOLUME_UNUSED;

	for (size_t i = 0; i < r->n_candidates; i++) {
		const struct candidate *c = r->candidates[i];
		enum volume_use use = mounts(c, volume, machine) ? use_by(r, c) : VOLUME_UNUSED;

		if (use > most)
			most = use;
	}
	return most;
}

uint64_t volumes_quota(const struct rollout *r, const char *name)
{
	const struct volume *volume = r->manifest ? manifest_volume(r->manifest, name) : NULL;

	return volume ? volume->quota : 0;
}

void volumes_drop_unused(const struct rollout *r, struct head *head)
{
	size_t kept = 0;

	for (size_t i = 0; i < head->n_uncommitted; i++) {
		struct head_volume *volume = &head->uncommitted[i];

		if (streq(volume->uncommitted, r->request->deploy) &&
		    volumes_use(r, volume->name, volume->machine) < VOLUME_REQUESTED)
			codec_clear(&head_volume_schema, volume);
		else
			head->uncommitted[kept++] = *volume;
	}
	head->n_uncommitted = kept;
}
