/* Orders the migrations that a failover repeats, and records their results (pure decision). */
#include "leased/rollout/rollout.h"

bool reruns_has(const struct rollout *r, const struct service *service)
{
	return r->request->failover && strv_contains(r->plan->migrations, service->name);
}

/* Treats a service as a database if it gets a failed-over volume and depends on nothing. A
 * migration need not name its database in `depends_on`, because in other deploys that runs already.
 */
bool reruns_need(const struct rollout *r, const struct candidate *c)
{
	return r->plan->migrations && c->service && candidate_is_new(c) &&
	       !strv_count(c->service->depends_on) && moves_concern(r, c->service);
}

/* Such a service can have a migration of its own, so they start in this order. */
enum turn { TURN_DATABASE, TURN_MIGRATING_DATABASE, TURN_SITE_WITH_DATA, TURN_OTHER };

static enum turn turn_of(const struct rollout *r, const struct candidate *c)
{
	if (!reruns_need(r, c))
		return TURN_OTHER;
	if (!reruns_has(r, c->service))
		return TURN_DATABASE;
	return answers_is_site(c->service) ? TURN_SITE_WITH_DATA : TURN_MIGRATING_DATABASE;
}

bool reruns_wait(const struct rollout *r, const struct candidate *c)
{
	for (size_t i = 0; reruns_has(r, c->service) && i < r->n_candidates; i++)
		if (r->candidates[i]->state != CANDIDATE_READY &&
		    turn_of(r, r->candidates[i]) < turn_of(r, c))
			return true;
	return false;
}

/* Whether a new instance of the service has started its process, and none has failed. */
static bool process_has_run(const struct rollout *r, const struct service *service)
{
	bool ran = false;

	for (size_t i = 0; i < r->n_candidates; i++) {
		const struct candidate *c = r->candidates[i];

		if (c->service != service || !candidate_is_new(c) || c->slot->finished)
			continue;
		if (c->failed)
			return false;
		ran = true;
	}
	return ran;
}

/* Whether the pre_deploy command has succeeded. A command is skipped, and not sent, if the pull
 * shows that no instance of its service changes. */
static bool command_has_run(const struct rollout *r, const struct service *service)
{
	const struct run *run = run_of(r, service->name);

	return run && run->sent && run->result == EFFECT_DONE;
}

void reruns_record(const struct rollout *r, const struct service *service,
		   const struct head_service *before, struct head_service *next)
{
	const bool due = reruns_has(r, service) || (before && before->unmigrated);
	bool ran = false;

	if (!service->pre_deploy && !service->once && !service->may_finish)
		return;
	if (service->pre_deploy)
		ran = command_has_run(r, service) &&
		      (!service->once || process_has_run(r, service));
	else
		ran = process_has_run(r, service);
	next->ran_epoch = ran || !before ? r->lease.epoch : before->ran_epoch;
	if (due && !ran && service->replicas && (service->pre_deploy || service->once))
		next->unmigrated =
			xstrdup(service->pre_deploy ? UNMIGRATED_PRE_DEPLOY : UNMIGRATED_ONCE);
}

int64_t reruns_last_epoch(const struct rollout *r)
{
	bool began = false;

	for (size_t i = 0; i < r->n_runs; i++)
		began |= r->runs[i]->sent;
	for (size_t i = 0; i < r->n_candidates; i++) {
		const struct candidate *c = r->candidates[i];

		began |= c->service && c->service->once && candidate_is_new(c) && c->started;
	}
	return began ? r->lease.epoch : r->head->migrated;
}
