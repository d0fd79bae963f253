/* Finds the copies on which the lost volumes of a census can continue (pure). */
#include "lib/model/rules/copy-ranking.h"
#include "lib/model/rules/mounts.h"
#include "ployzctl/client/workload/workload.h"

/* An operator without a key gets no list of copies, but the status shows the standbys. Returns
 * `room` with borrowed copies, or NULL if the machine has none. */
static const struct volume_listed *standbys_on(const struct census *census, const char *machine,
					       struct volume_listed *room)
{
	for (size_t i = 0; i < census->n_standbys; i++)
		if (census->standbys[i].copy->capture &&
		    streq(census->standbys[i].machine, machine))
			*array_add(room->copies, room->n_copies) = *census->standbys[i].copy;
	return room->n_copies ? room : NULL;
}

/* `record` is NULL if it has been removed. */
static char *offer_of(const struct census *census, const struct head *head, const char *volume,
		      const struct head_volume *record, bool *ret_complete)
{
	const struct release *release = map_get(&census->releases, head->ns);
	_cleanup_free_ struct salvage_machine *machines =
		xcalloc(census->n_responses + 1, sizeof(*machines));
	const struct salvage salvage = { .head = head,
					 .volume = volume,
					 .record = record,
					 .manifest = release ? release->manifest : NULL,
					 .machines = machines,
					 .n_machines = census->n_responses,
					 .offsite = census->offsite,
					 .offsite_unknown = census->offsite_unknown,
					 .names_failover = snapshot_all_have(census->snapshot,
									     FEATURE_FAILOVER) };
	_cleanup_free_ struct volume_listed *lists =
		xcalloc(census->n_responses + 1, sizeof(*lists));
	char *offer;

	for (size_t i = 0; i < census->n_responses; i++)
		machines[i] = (struct salvage_machine){
			snapshot_member(census->snapshot, census->responses[i].machine),
			census->responses[i].copies,
		};
	if (ret_complete)
		*ret_complete = !salvage_unknown(&salvage) && !census->offsite_unknown;
	for (size_t i = 0; record && i < census->n_responses; i++)
		if (!machines[i].listed && !streq(census->responses[i].machine, record->machine))
			machines[i].listed =
				standbys_on(census, census->responses[i].machine, &lists[i]);
	offer = salvage_offer(&salvage);
	for (size_t i = 0; i < census->n_responses; i++)
		free(lists[i].copies);
	return offer;
}

char *shortfall_offer(const struct census *census, const struct head *head,
		      const struct head_volume *volume, bool *ret_complete)
{
	return offer_of(census, head, volume->name, volume, ret_complete);
}

/* Returns a volume (borrowed) that the service's slots mount and the head lacks, or NULL. */
static const char *removed_mount(const struct census *census, const struct head *head,
				 const struct head_service *service)
{
	const struct release *release = map_get(&census->releases, head->ns);
	const struct service *spec =
		release ? manifest_service(release->manifest, service->name) : NULL;

	for (size_t i = 0; spec && service->n_slots && i < spec->n_mounts; i++)
		if (spec->mounts[i].volume && !head_volume(head, spec->mounts[i].volume, NULL))
			return spec->mounts[i].volume;
	return NULL;
}

char *shortfall_offer_removed(const struct census *census, const struct head *head,
			      const struct head_service *service)
{
	const char *volume = removed_mount(census, head, service);

	return volume ? offer_of(census, head, volume, NULL, NULL) : NULL;
}

static bool may_be_mounted(const struct census *census, const struct head *head,
			   const struct head_volume *volume)
{
	const struct release *release = map_get(&census->releases, head->ns);

	return head->n_services && (!release || services_mount(release->manifest, volume->name));
}

char *shortfall_offers(const struct census *census, const char *machine)
{
	_cleanup_(strv_freep) char **offers = NULL;

	for (size_t i = 0; i < census->snapshot->n_heads; i++) {
		const struct head *head = census->snapshot->heads[i].head;

		for (size_t j = 0; j < head->n_volumes; j++) {
			const struct head_volume *volume = &head->volumes[j];
			char *offer = NULL;

			if (streq(volume->machine, machine) && may_be_mounted(census, head, volume))
				offer = shortfall_offer(census, head, volume, NULL);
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

static bool may_lack_volume(const struct census *census, const struct head *head)
{
	const struct head_volume *volume;

	for (size_t i = 0; (volume = head_volume_at(head, i)); i++)
		if (!has_answered(census, volume->machine) ||
		    has_unready_slot(census, head, volume->machine))
			return true;
	for (size_t i = 0; i < head->n_services; i++)
		if (removed_mount(census, head, &head->services[i]))
			return true;
	return false;
}

bool shortfall_needs_copies(const struct census *census)
{
	for (size_t i = 0; i < census->snapshot->n_heads; i++) {
		const struct head *head = census->snapshot->heads[i].head;

		if (shortfall_covers(census, head->ns) && may_lack_volume(census, head))
			return true;
	}
	return false;
}
