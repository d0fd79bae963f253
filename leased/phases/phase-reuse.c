/* The `reuse` phase: checks the volumes that the plan creates against the copies on the machines.
 *
 * Every new volume has the same name in the engine as an earlier one of that name. A copy of the
 * earlier one remains if its machine was away during the removal, and must not become the new
 * volume. Without a history it may, because it can be all that a restored store has lost. A copy
 * that has moved has another name, so the service would start without it. */
#include "leased/phases/phases.h"

static enum phase_result refuse_earlier(struct rollout *r, const struct plan_volume *volume)
{
	_cleanup_free_ char *offer = change_offer(r, NULL, volume->name, NULL);
	_cleanup_free_ char *hint = xasprintf(
		"%s%sto delete that copy, run `ployzctl volume rm %s/%s --on %s --generation %lld`",
		offer ?: "", offer ? "; " : "", r->ns, volume->name, volume->machine,
		(long long)volume->generation);

	return rollout_failf(
		r, FAILURE_REFUSED, hint,
		"cannot create volume %s on machine %s: the machine still has a copy of "
		"an earlier volume with this name",
		volume->name, volume->machine);
}

static enum phase_result refuse_unrecorded(struct rollout *r, const char *machine,
					   const struct volume_copy *copy)
{
	_cleanup_free_ char *hint = xasprintf(
		"to use it, run `ployzctl volume adopt %s/%s --on %s`; to delete it, run `ployzctl "
		"volume rm %s/%s --on %s --generation %lld`; then " NEXT_DEPLOY,
		r->ns, copy->volume, machine, r->ns, copy->volume, machine,
		(long long)copy->generation);

	return rollout_failf(r, FAILURE_REFUSED, hint,
			     "cannot create an empty volume %s: machine %s has data of that volume "
			     "that no record names",
			     copy->volume, machine);
}

static enum phase_result check_unrecorded(struct rollout *r, const struct plan_volume *volume)
{
	for (size_t i = 0; i < r->n_participants; i++) {
		const struct participant *p = r->participants[i];
		const struct volume_listed *listed = p->rpc.answer;

		for (size_t j = 0; listed && j < listed->n_copies; j++) {
			const struct volume_copy *copy = &listed->copies[j];

			if (streq(copy->volume, volume->name) && copy->generation > 1 &&
			    copy->state != COPY_REPLACED && copy->state != COPY_KEPT &&
			    volume_copy_is_complete(copy) &&
			    !head_volume(r->head, volume->name, p->machine))
				return refuse_unrecorded(r, p->machine, copy);
		}
	}
	return PHASE_DONE;
}

/* Whether the machine may have an earlier copy. One that does not answer may. */
static bool may_have_copy(const struct rollout *r, const struct rpc *rpc,
			  const struct plan_volume *volume)
{
	if (rpc->answer)
		return volume_listed_find(rpc->answer, r->ns, volume->name, volume->generation);
	return rpc->state == RPC_FAILED;
}

static enum phase_result check_earlier(struct rollout *r, const struct plan_volume *volume)
{
	_cleanup_free_ char *subject = subject_make(SUBJECT_VOLUME_MOVE, r->ns, volume->name);
	const struct participant *p = rollout_participant(r, volume->machine);
	enum phase_result result;

	if (!p || !may_have_copy(r, &p->rpc, volume))
		return PHASE_DONE;
	if (r->read.state == RPC_IDLE) {
		read_begin(&r->read, STREAM_INTENT, subject);
	}
	result = rollout_poll_read(r);
	if (result != PHASE_DONE || !r->read.n_entries)
		return result;
	return p->rpc.answer ? refuse_earlier(r, volume) : rollout_rpc_error(r, &p->rpc);
}

enum phase_result phase_reuse_start(struct rollout *r)
{
	_cleanup_(strv_freep) char **names = NULL;
	struct volume_list list = { .ns = (char *)r->ns };

	for (size_t i = 0; !r->nothing && r->manifest && i < r->plan->n_volumes; i++)
		if (r->plan->volumes[i].new_)
			strv_push_unique(&names, xstrdup(r->plan->volumes[i].name));
	if (!names)
		return PHASE_DONE;
	list.volumes = names;
	for (size_t i = 0; i < r->n_participants; i++)
		if (r->participants[i]->listed)
			rpc_ask(r, &r->participants[i]->rpc, SUBJECT_COPY_LIST,
				r->participants[i]->machine, &list, AGENT_USEC);
	r->next_volume = 0;
	return phase_reuse_poll(r);
}

enum phase_result phase_reuse_poll(struct rollout *r)
{
	for (size_t i = 0; i < r->n_participants; i++)
		if (rpc_await(&r->participants[i]->rpc))
			return PHASE_WAIT;
	for (; r->next_volume < r->plan->n_volumes; r->next_volume++) {
		const struct plan_volume *volume = &r->plan->volumes[r->next_volume];
		enum phase_result result = volume->new_ ? check_unrecorded(r, volume) : PHASE_DONE;

		if (result == PHASE_DONE && volume->new_)
			result = check_earlier(r, volume);
		if (result != PHASE_DONE)
			return result;
		read_clear(&r->read);
	}
	return PHASE_DONE;
}
