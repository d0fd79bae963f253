/* The `supply` phase: copies the images that would be lost with one machine, first to the machines
 * of standbys, and then the plan's spares. A failure is only reported: the rollout has done what it
 * was asked to. */
#include "leased/phases/phases.h"

#include "lib/model/rules/ancestry.h"

/* A longer copy of a spare continues without the rollout, so that a rollback gets the lease. */
#define SPARES_USEC (10 * 1000000ull)
/* The command that repairs one namespace may have others to repair, whose sites are down. */
#define REPAIR_SPARES_USEC 1000000ull

/* Returns why the machine does not get the image that it was asked to copy, or NULL. */
static const char *failure_of(const struct rollout *r, const struct participant *p)
{
	const struct agent_prepared *prepared = p ? p->rpc.answer : NULL;

	if (!p || !p->listed)
		return "it does not answer";
	if (rpc_verdict(&p->rpc, r->now_usec, RETRY_LIMIT_USEC) == VERDICT_ERROR)
		return p->rpc.failure.message;
	if (prepared && prepared->state == PREPARED_FAILED)
		return prepared->reason ?: "no reason given";
	return NULL;
}

static void ask(struct rollout *r, struct participant *p, const struct plan_image *image,
		char *name, enum room_claim claim)
{
	struct agent_prepare prepare = { .image = image->digest,
					 .pull = PULL_MISSING,
					 .digest = image->digest,
					 .from = image->machine,
					 .source = image->source,
					 .name = name,
					 .claim = (int)claim };

	if (!rpc_is_due(&p->rpc, r->now_usec, p->repoll))
		return;
	p->repoll = false;
	rollout_command(r, &prepare.command);
	rpc_ask(r, &p->rpc, SUBJECT_AGENT_PREPARE, p->machine, &prepare, AGENT_USEC);
}

/* --- standbys */

/* Returns a volume whose standby on `machine` needs the service's image, or NULL. */
static const struct head_volume *needed_for(const struct rollout *r, const char *machine,
					    const struct head_service *service)
{
	const struct head_volume *record = ancestry_needs_image(r->head, service, machine);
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

/* Returns false while the image is being copied. */
static bool supply(struct rollout *r, struct participant *p, const struct head_service *service)
{
	const struct head_volume *record = needed_for(r, p->machine, service);
	const struct agent_prepared *prepared = p->rpc.answer;
	const char *reason = failure_of(r, p);

	if (!record || (prepared && prepared->state == PREPARED_READY))
		return true;
	if (reason)
		rollout_warn(r,
			     "cannot copy the image of service %s to the standby on machine "
			     "%s: %s; a failover needs it, so run `ployzctl volume standby %s/%s "
			     "--on %s` when that is corrected",
			     service->name, p->machine, reason, r->ns, record->name, p->machine);
	else
		ask(r, p,
		    &(const struct plan_image){ .digest = service->digest,
						.machine = service->slots[0].machine },
		    name_of(r, service), CLAIM_ORDINARY);
	return reason != NULL;
}

/* --- spares */

/* The plan cannot describe an image that the deploy has pulled, so its candidate does. */
static void ask_spare(struct rollout *r, struct participant *p, const struct plan_image *spare)
{
	struct plan_image image = *spare;
	char *name = spare->source ? spare->source->image : nullptr;

	for (size_t i = 0; !spare->source && i < r->n_candidates; i++) {
		const struct candidate *c = r->candidates[i];

		if (!c->service || !c->digest || !streq(c->service->name, spare->service) ||
		    !streq(c->slot->machine, spare->machine))
			continue;
		image.digest = c->digest;
		image.source = c->seen;
		name = c->service->image;
	}
	ask(r, p, &image, name, CLAIM_SPARE);
}

/* Returns false while the rollout waits for the copy. */
static bool poll_spare(struct rollout *r, struct participant *p, const struct plan_image *spare)
{
	const struct agent_prepared *prepared = p->rpc.answer;
	const uint64_t limit_usec =
		operation_has(r->request->verb, TRAIT_REPAIRS) ? REPAIR_SPARES_USEC : SPARES_USEC;

	if (prepared && prepared->state == PREPARED_READY) {
		rollout_note(r, "machine %s has a spare copy of the image of service %s",
			     p->machine, spare->service);
	} else if (prepared && r->now_usec - r->phase_usec >= limit_usec) {
		rollout_note(
			r,
			"machine %s continues to copy the image of service %s; `ployzctl doctor` "
			"has a note until it has that spare copy",
			p->machine, spare->service);
	} else {
		ask_spare(r, p, spare);
		return false;
	}
	rpc_clear(&p->rpc);
	return true;
}

/* Tries the targets in turn. Returns like poll_spare(). */
static bool supply_spare(struct rollout *r, const struct plan_image *spare)
{
	for (; r->next_target < strv_count(spare->targets); r->next_target++) {
		char *const *target = &spare->targets[r->next_target];
		struct participant *p = rollout_participant(r, *target);
		const char *reason = failure_of(r, p);

		if (p && !reason)
			return poll_spare(r, p, spare);
		rollout_warn(r, "cannot copy the image of service %s to machine %s: %s; %s",
			     spare->service, *target, reason,
			     target[1]
				     ? "trying another machine"
				     : "it has no spare copy, so run `ployzctl heal` when that is "
				       "corrected");
		if (p)
			rpc_clear(&p->rpc);
	}
	return true;
}

static bool supply_spares(struct rollout *r)
{
	for (; r->plan && r->next_spare < r->plan->n_spares; r->next_spare++) {
		if (!supply_spare(r, &r->plan->spares[r->next_spare]))
			return false;
		r->next_target = 0;
	}
	return true;
}

/* --- the phase */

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
	return all && supply_spares(r) ? PHASE_DONE : PHASE_WAIT;
}
