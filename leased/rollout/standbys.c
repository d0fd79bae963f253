/* Compares the records of volumes with the standbys and guarded copies that the machines have
 * reported when they were fenced (pure). */
#include "leased/rollout/rollout.h"

#include "lib/model/rules/ancestry.h"

const struct volume_copy *standbys_next(const struct participant *p, const char *volume,
					size_t *cursor)
{
	const struct agent_listed *listed = p->listed ? p->list.answer : NULL;

	while (listed && *cursor < listed->n_copies) {
		const struct volume_copy *copy = &listed->copies[(*cursor)++];

		if (streq(copy->volume, volume))
			return copy;
	}
	return NULL;
}

static bool has_standby(const struct rollout *r, const struct participant *p,
			const struct head_volume *record)
{
	size_t cursor = 0;

	if (!p->listed || !p->list.answer)
		return strv_contains(record->standbys, p->machine);
	for (size_t i = 0; i < r->n_moves; i++)
		if (r->moves[i]->kept && r->moves[i]->survey.standby &&
		    streq(r->moves[i]->survey.to, p->machine) &&
		    streq(r->moves[i]->volume->name, record->name))
			return true;
	for (const struct volume_copy *copy; (copy = standbys_next(p, record->name, &cursor));)
		if (ancestry_is_standby(record, copy))
			return true;
	return false;
}

void standbys_record(const struct rollout *r, struct head *head)
{
	for (size_t i = 0; i < head->n_volumes; i++) {
		struct head_volume *record = &head->volumes[i];
		char **machines = NULL;

		for (size_t j = 0; record->mode != VOLUME_SHARED && j < r->n_participants; j++) {
			const struct participant *p = r->participants[j];

			if (!streq(p->machine, record->machine) && has_standby(r, p, record))
				strv_push(&machines, xstrdup(p->machine));
		}
		strv_free(record->standbys);
		record->standbys = machines;
	}
}

/* A refresh that has given way to another change has not failed. */
void standbys_record_failure(const struct rollout *r, struct head *head)
{
	const struct capture_request *capture = r->request->capture;

	if (!capture || capture->kind != CAPTURE_STANDBY || r->cancelled)
		return;
	for (char **name = capture->volumes; *name; name++) {
		struct head_volume *record = (struct head_volume *)head_volume(head, *name, NULL);

		if (!record)
			continue;
		free(record->standby_failure);
		record->standby_failure =
			request_is_routine(r->request) ? xstrdup(r->failure.message) : NULL;
	}
}

/* --- a store that has lost a failover */

static enum phase_result refuse_ahead(struct rollout *r, const struct head_volume *record,
				      const char *machine, const struct volume_copy *copy)
{
	_cleanup_free_ char *hint = ancestry_ahead_step(r->ns, record, machine, copy->generation);

	return rollout_failf(r, FAILURE_REFUSED, hint,
			     "cannot use volume %s/%s on machine %s: machine %s has a newer copy, "
			     "whose record the store has lost",
			     r->ns, record->name, record->machine, machine);
}

static bool is_used(const struct rollout *r, const struct plan_volume *volume)
{
	for (size_t i = 0; i < r->n_candidates; i++) {
		const struct candidate *c = r->candidates[i];

		if (c->service && service_mounts(c->service, volume->name))
			return true;
	}
	return volume->from || volume->fill || volume->snapshot;
}

enum phase_result standbys_check_ahead(struct rollout *r)
{
	for (size_t i = 0; r->plan && i < r->plan->n_volumes; i++) {
		const struct plan_volume *volume = &r->plan->volumes[i];
		const struct head_volume *record = head_volume(r->head, volume->name, NULL);

		if (!record || !is_used(r, volume))
			continue;
		for (size_t j = 0; j < r->n_participants; j++) {
			const struct participant *p = r->participants[j];
			const struct volume_copy *copy;
			/* A volume that was shared has a record for each machine. */
			const struct head_volume *own =
				head_volume(r->head, record->name, p->machine);
			size_t cursor = 0;

			while ((copy = standbys_next(p, record->name, &cursor)))
				if (ancestry_has_succeeded(own ?: record, copy))
					return refuse_ahead(r, record, p->machine, copy);
		}
	}
	return PHASE_DONE;
}
