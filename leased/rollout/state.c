/* Looks up and derives values in a rollout's state, for the other files of this folder. */
#include "leased/rollout/rollout.h"

#include "lib/model/rules/hostname.h"
#include "lib/model/rules/mounts.h"

bool candidate_stops_first(const struct candidate *c)
{
	return (c->action == SLOT_REPLACE || c->action == SLOT_REMOVE) &&
	       c->slot->update == UPDATE_STOP_FIRST && c->slot->old;
}

bool candidate_signals_first(const struct candidate *c)
{
	return c->action == SLOT_REPLACE && c->slot->signal_first && c->slot->old &&
	       !candidate_stops_first(c);
}

const char *candidate_old_machine(const struct candidate *c)
{
	return c->slot->from ? c->slot->from : c->slot->machine;
}

uint64_t candidate_ready_usec(const struct candidate *c)
{
	struct ready ready;

	service_ready(c->service, &ready);
	return ready.running + ready_deadline_usec(&ready);
}

#define DEPLOY_ID_CHARACTERS \
	4 /* in the name of a snapshot; attempts at a revision differ in them */

enum capture_kind captures_kind(const struct rollout *r)
{
	return r->request->capture ? (enum capture_kind)r->request->capture->kind : CAPTURE_DEPLOY;
}

const char *captures_site(const struct rollout *r, const char *volume)
{
	const struct capture_request *capture = r->request->capture;

	if (!capture)
		return NULL;
	return capture->machine ?: pairs_get(&capture->sites, volume);
}

char *captures_name(const struct rollout *r)
{
	if (r->request->capture)
		return xstrdup(r->request->capture->name);
	return xasprintf("revision-%lld-%.*s", (long long)r->base->revision, DEPLOY_ID_CHARACTERS,
			 r->request->deploy);
}

int64_t captures_keep(const struct rollout *r, const struct move *move)
{
	const struct volume *volume =
		r->manifest ? manifest_volume(r->manifest, move->volume->name) : NULL;

	if (captures_kind(r) != CAPTURE_DEPLOY)
		return move->survey.standby;
	return volume && volume->keep_snapshots ? volume->keep_snapshots : KEEP_SNAPSHOTS_DEFAULT;
}

bool head_needs_names(const struct rollout *rollout)
{
	for (size_t i = 0; i < rollout->manifest->n_services; i++)
		if (strv_count(rollout->manifest->services[i].aliases) ||
		    rollout->manifest->services[i].compose_project ||
		    strv_count(rollout->manifest->services[i].compose_networks) ||
		    strv_count(rollout->manifest->services[i].replace_with) ||
		    strv_count(rollout->manifest->services[i].follow_addresses))
			return rollout->plan->changes;
	return false;
}

const struct move *move_of(const struct rollout *r, const char *volume)
{
	for (size_t i = 0; i < r->n_moves; i++)
		if (streq(r->moves[i]->volume->name, volume) &&
		    r->moves[i]->survey.role != ROLE_SNAPSHOT)
			return r->moves[i];
	return NULL;
}

struct run *run_of(const struct rollout *r, const char *service)
{
	for (size_t i = 0; i < r->n_runs; i++)
		if (streq(r->runs[i]->where->service->name, service))
			return r->runs[i];
	return NULL;
}

bool candidate_is_new(const struct candidate *c)
{
	return c->service && c->action != SLOT_KEEP;
}

bool ordering_pauses(const struct candidate *c)
{
	return c->service && candidate_stops_first(c) && c->old_runs && !c->old_finished &&
	       !c->quiet;
}

bool ordering_is_paused(const struct rollout *r)
{
	for (size_t i = 0; i < r->n_candidates; i++)
		if (ordering_pauses(r->candidates[i]) && r->candidates[i]->old_stopped)
			return true;
	return false;
}

void ordering_add_dependencies(const struct rollout *r, const struct service *service,
			       struct map *needed)
{
	for (char **name = service->depends_on; name && *name; name++) {
		const struct service *other = NULL;

		if (!map_put(needed, *name, *name))
			other = manifest_service(r->manifest, *name);
		if (other)
			ordering_find_needed(r, other, needed);
	}
}

void ordering_find_needed(const struct rollout *r, const struct service *service,
			  struct map *needed)
{
	ordering_add_dependencies(r, service, needed);
	for (size_t i = 0; i < r->n_runs; i++)
		if (map_get(&r->runs[i]->waiters, service->name))
			ordering_add_dependencies(r, r->runs[i]->where->service, needed);
}

bool candidate_depends_on(const struct candidate *c, const struct candidate *other)
{
	return other->service && strv_contains(c->service->depends_on, other->service->name);
}

/* A service that may finish is a server if it has a health check, or if its old instance runs. */
static bool may_be_job(const struct candidate *c)
{
	const struct service *service = c->service;

	return service->once || (service->may_finish && !(service->ready && service->ready->exec) &&
				 (!c->old_runs || c->old_finished));
}

const struct candidate *ordering_find_job(const struct rollout *r, const struct candidate *c)
{
	for (size_t i = 0; c->service->depends_on && i < r->n_candidates; i++) {
		const struct candidate *other = r->candidates[i];

		if (candidate_is_new(other) && !other->finished && may_be_job(other) &&
		    candidate_depends_on(c, other))
			return other;
	}
	return NULL;
}
