/* Finds the copies on which the lost volumes of a census can continue (pure). */
#include "ployzctl/census.h"

char *shortfall_offer(const struct census *census, const struct head *head,
		      const struct head_volume *volume, bool *ret_complete)
{
	const struct release *release = map_get(&census->releases, head->ns);
	_cleanup_free_ struct salvage_machine *machines =
		xcalloc(census->n_responses + 1, sizeof(*machines));
	const struct salvage salvage = { .head = head,
					 .volume = volume->name,
					 .record = volume,
					 .manifest = release ? release->manifest : NULL,
					 .machines = machines,
					 .n_machines = census->n_responses };

	for (size_t i = 0; i < census->n_responses; i++)
		machines[i] = (struct salvage_machine){
			snapshot_member(census->snapshot, census->responses[i].machine),
			census->responses[i].copies,
		};
	if (ret_complete)
		*ret_complete = !salvage_unknown(&salvage);
	return salvage_offer(&salvage);
}

char *shortfall_offers(const struct census *census, const char *machine)
{
	_cleanup_(strv_freep) char **offers = NULL;

	for (size_t i = 0; i < census->snapshot->n_heads; i++) {
		const struct head *head = census->snapshot->heads[i].head;

		for (size_t j = 0; j < head->n_volumes; j++) {
			char *offer =
				streq(head->volumes[j].machine, machine)
					? shortfall_offer(census, head, &head->volumes[j], NULL)
					: NULL;

			if (offer)
				strv_push_unique(&offers, offer);
		}
	}
	return offers ? strv_join(offers, "; ") : NULL;
}

static bool has_answered(const struct census *census, const char *machine)
{
	for (size_t i = 0; i < census->n_responses; i++)
		if (streq(census->responses[i].machine, machine))
			return !census->responses[i].error;
	return false;
}

static bool has_unready_slot(const struct census *census, const struct head *head,
			     const char *machine)
{
	for (size_t i = 0; i < head->n_services; i++)
		for (size_t j = 0; j < head->services[i].n_slots; j++) {
			const struct slot *slot = &head->services[i].slots[j];
			struct slot_state state =
				shortfall_state(census, slot->machine, slot->instance);

			if (streq(slot->machine, machine) && !state.ready)
				return true;
		}
	return false;
}

bool shortfall_needs_copies(const struct census *census)
{
	for (size_t i = 0; i < census->snapshot->n_heads; i++) {
		const struct head *head = census->snapshot->heads[i].head;
		const struct head_volume *volume;

		for (size_t j = 0;
		     shortfall_covers(census, head->ns) && (volume = head_volume_at(head, j));
		     j++) {
			if (!has_answered(census, volume->machine) ||
			    has_unready_slot(census, head, volume->machine))
				return true;
		}
	}
	return false;
}
