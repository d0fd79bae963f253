/* Reads what protects the cluster now, and where each volume would get its standby. */
#include "lib/model/rules/outside.h"
#include "ployzctl/automation/protect/protect.h"

static bool is_listed_outside(const struct release *release, const struct volume_copy *copy)
{
	const struct service *service =
		release ? manifest_service(release->manifest, copy->service) : nullptr;

	return service && !outside_is_declined(service, copy->target);
}

static int read_namespace(struct protect_state *state, const struct head *head)
{
	struct ployzctl *ctl = state->status.ctl;
	_cleanup_(inventory_clear) struct inventory inventory = { .snapshot =
									  state->status.snapshot };
	const struct release *release = map_get(&state->status.workload.releases, head->ns);
	const int code = lookup_copies(ctl, head->ns, NULL, INVENTORY_STATES, &inventory);

	if (code)
		return code;
	if (release)
		advice_add_outside(&inventory, head, release->manifest, &state->outside);
	for (size_t i = 0; i < inventory.n_items; i++)
		if (inventory.items[i].state == ITEM_IMAGE &&
		    !is_listed_outside(release, inventory.items[i].copy))
			strv_push_unique(&state->image_data,
					 xasprintf("%s/%s", head->ns, inventory.items[i].volume));
	return head->n_volumes ? standbys_survey(ctl, &state->status.timetable, &inventory, head,
						 &state->sites)
			       : 0;
}

int protect_state_read(struct ployzctl *ctl, struct protect_state *ret)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct status *status = &ret->status;
	const char *error = NULL;
	int code = 0;

	*status = (struct status){ .ctl = ctl, .doctor = true, .skips_firewalls = true };
	if (status_gather_settled(status, &failure) < 0)
		return await_report(ctl, &failure);
	if (status->snapshot->mirror)
		error = "the store does not answer";
	else
		error = status->timetable_error ?: status->offsite_error;
	if (error)
		return session_refuse(FAILURE_NO_QUORUM, NEXT_STATUS,
				      "cannot read what protects the cluster: %s", error);
	ret->heal = schedule_choice_healer(&status->timetable);
	ret->standby = coverage_schedule(&status->timetable, NULL, NULL);
	for (size_t i = 0; !code && i < status->snapshot->n_heads; i++) {
		const struct head *head = status->snapshot->heads[i].head;

		if (!head_is_empty(head) && !head->lineage)
			code = read_namespace(ret, head);
	}
	return code;
}

void protect_state_clear(struct protect_state *state)
{
	status_clear(&state->status);
	standby_sites_clear(&state->sites);
	pairs_free(&state->outside);
	strv_free(state->image_data);
}
