/* The `supply` phase: copies to the machine of each standby the images that would be lost with the
 * volume's machine. A failure is only reported: the rollout has done what it was asked to. */
#include "leased/phases/phases.h"

#include "lib/model/descent.h"

/* Returns a volume whose standby on `machine` needs the service's image, or NULL. */
static const struct head_volume *needed_for(const struct rollout *r, const char *machine,
					    const struct head_service *service)
{
	const struct head_volume *record = descent_needs_image(r->head, service, machine);
	const struct participant *source = record ? rollout_participant(r, record->machine) : NULL;

	return source && source->listed ? record : NULL;
}

static char *name_of(const struct rollout *r, const struct head_service *service)
{
	const struct service *spec =
		r->manifest ? manifest_service(r->manifest, service->name) : NULL;
	const struct agent_listed *listed =
		rollout_participant(r, service->slots[0].machine)->list.answer;

	if (spec)
		return spec->image;
	for (size_t i = 0; listed && i < listed->n_instances; i++)
		if (streq(listed->instances[i].id, service->slots[0].instance))
			return listed->instances[i].image;
	return NULL;
}

static void ask(struct rollout *r, struct participant *p, const struct head_service *service)
{
	struct agent_prepare prepare = { .image = service->digest,
					 .pull = PULL_MISSING,
					 .digest = service->digest,
					 .from = service->slots[0].machine,
					 .name = name_of(r, service) };

	p->repoll = false;
	rollout_command(r, &prepare.command);
	rpc_ask(r, &p->rpc, SUBJECT_AGENT_PREPARE, p->machine, &prepare, AGENT_USEC);
}

/* Returns false while the image is being copied. */
static bool supply(struct rollout *r, struct participant *p, const struct head_service *service)
{
	const struct head_volume *record = needed_for(r, p->machine, service);
	const struct agent_prepared *prepared = p->rpc.answer;
	const char *reason = NULL;

	if (!record || (prepared && prepared->state == PREPARED_READY))
		return true;
	if (!p->listed)
		reason = "it does not answer";
	else if (rpc_verdict(&p->rpc, r->now_usec, RETRY_LIMIT_USEC) == VERDICT_ERROR)
		reason = p->rpc.failure.message;
	else if (prepared && prepared->state == PREPARED_FAILED)
		reason = prepared->reason ?: "no reason given";
	if (reason)
		rollout_note(
			r,
			"warning: cannot copy the image of service %s to the standby on machine "
			"%s: %s; a failover needs it, so run `ployzctl volume standby %s/%s "
			"--on %s` when that is corrected",
			service->name, p->machine, reason, r->ns, record->name, p->machine);
	else if (rpc_is_due(&p->rpc, r->now_usec, p->repoll))
		ask(r, p, service);
	return reason != NULL;
}

enum phase_result phase_supply_start(struct rollout *r)
{
	if (!r->committed && captures_kind(r) != CAPTURE_STANDBY)
		return PHASE_DONE;
	if (!r->committed)
		standbys_record(r, r->head);
	return phase_supply_poll(r);
}

enum phase_result phase_supply_poll(struct rollout *r)
{
	bool all = true;

	for (size_t i = 0; i < r->n_participants; i++) {
		struct participant *p = r->participants[i];

		while (p->supplied < r->head->n_services &&
		       supply(r, p, &r->head->services[p->supplied])) {
			rpc_clear(&p->rpc);
			p->supplied++;
		}
		all &= p->supplied == r->head->n_services;
	}
	return all ? PHASE_DONE : PHASE_WAIT;
}
