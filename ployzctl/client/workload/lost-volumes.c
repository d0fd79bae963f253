/* Finds the copies on which the lost volumes of a workload can continue (pure). */
#include "lib/model/rules/copy-ranking.h"
#include "lib/model/rules/mounts.h"
#include "ployzctl/client/workload/workload.h"

/* Returns `room` with the standbys (borrowed) from the machine's status, or NULL if there are none.
 * The standbys replace the list of copies, which an operator without a key does not get. */
static const struct volume_listed *standbys_on(const struct workload *workload, const char *machine,
					       struct volume_listed *room)
{
	for (size_t i = 0; i < workload->n_standbys; i++)
		if (workload->standbys[i].copy->capture &&
		    streq(workload->standbys[i].machine, machine))
			*array_add(room->copies, room->n_copies) = *workload->standbys[i].copy;
	return room->n_copies ? room : NULL;
}

/* Returns the step that continues the volume on a copy, or NULL. `record` is NULL if the volume's
 * record has been removed. */
static char *offer_of(const struct workload *workload, const struct head *head, const char *volume,
		      const struct head_volume *record, bool *ret_complete, char ***offered)
{
	const struct release *release = map_get(&workload->releases, head->ns);
	_cleanup_free_ struct copy_holder *machines =
		xcalloc(workload->n_responses + 1, sizeof(*machines));
	const struct copy_search search = { .head = head,
					    .volume = volume,
					    .record = record,
					    .manifest = release ? release->manifest : NULL,
					    .machines = machines,
					    .n_machines = workload->n_responses,
					    .offsite = workload->offsite,
					    .offered = offered,
					    .offsite_unknown = workload->offsite_unknown,
					    .names_failover = true };
	_cleanup_free_ struct volume_listed *lists =
		xcalloc(workload->n_responses + 1, sizeof(*lists));
	char *offer;

	for (size_t i = 0; i < workload->n_responses; i++)
		machines[i] = (struct copy_holder){
			snapshot_member(workload->snapshot, workload->responses[i].machine),
			workload->responses[i].copies,
		};
	if (ret_complete)
		*ret_complete = !copy_ranking_unknown(&search) && !workload->offsite_unknown;
	for (size_t i = 0; record && i < workload->n_responses; i++)
		if (!machines[i].listed && !streq(workload->responses[i].machine, record->machine))
			machines[i].listed =
				standbys_on(workload, workload->responses[i].machine, &lists[i]);
	offer = copy_ranking_offer(&search);
	for (size_t i = 0; i < workload->n_responses; i++)
		free(lists[i].copies);
	return offer;
}

char *lost_volumes_offer(const struct workload *workload, const struct head *head,
			 const struct head_volume *volume, bool *ret_complete)
{
	return offer_of(workload, head, volume->name, volume, ret_complete, NULL);
}

/* Returns a volume (borrowed) that the service's slots mount and the head lacks, or NULL. */
static const char *removed_mount(const struct workload *workload, const struct head *head,
				 const struct head_service *service)
{
	const struct release *release = map_get(&workload->releases, head->ns);
	const struct service *spec =
		release ? manifest_service(release->manifest, service->name) : NULL;

	for (size_t i = 0; spec && service->n_slots && i < spec->n_mounts; i++)
		if (spec->mounts[i].volume && !head_volume(head, spec->mounts[i].volume, NULL))
			return spec->mounts[i].volume;
	return NULL;
}

char *lost_volumes_offer_removed(const struct workload *workload, const struct head *head,
				 const struct head_service *service)
{
	const char *volume = removed_mount(workload, head, service);

	return volume ? offer_of(workload, head, volume, NULL, NULL, NULL) : NULL;
}

static bool may_be_mounted(const struct workload *workload, const struct head *head,
			   const struct head_volume *volume)
{
	const struct release *release = map_get(&workload->releases, head->ns);

	return head->n_services && (!release || services_mount(release->manifest, volume->name));
}

char *lost_volumes_offers(const struct workload *workload, const char *machine, char ***offered)
{
	_cleanup_(strv_freep) char **offers = NULL;

	for (size_t i = 0; i < workload->snapshot->n_heads; i++) {
		const struct head *head = workload->snapshot->heads[i].head;

		for (size_t j = 0; j < head->n_volumes; j++) {
			const struct head_volume *volume = &head->volumes[j];
			char *offer = NULL;

			if (streq(volume->machine, machine) &&
			    may_be_mounted(workload, head, volume))
				offer = offer_of(workload, head, volume->name, volume, NULL,
						 offered);
			if (offer)
				strv_push_unique(&offers, offer);
		}
	}
	return offers ? strv_join(offers, "; ") : NULL;
}

static bool has_answered(const struct workload *workload, const char *machine)
{
	for (size_t i = 0; i < workload->n_responses; i++)
		if (streq(workload->responses[i].machine, machine))
			return !workload->responses[i].error;
	return false;
}

static bool has_unready_slot(const struct workload *workload, const struct head *head,
			     const char *machine)
{
	for (size_t i = 0; i < head->n_services; i++)
		for (size_t j = 0; j < head->services[i].n_slots; j++) {
			const struct slot *slot = &head->services[i].slots[j];
			struct slot_state state =
				workload_state(workload, slot->machine, slot->instance);

			if (streq(slot->machine, machine) && !state.ready)
				return true;
		}
	return false;
}

static bool may_lack_volume(const struct workload *workload, const struct head *head)
{
	const struct head_volume *volume;

	for (size_t i = 0; (volume = head_volume_at(head, i)); i++)
		if (!has_answered(workload, volume->machine) ||
		    has_unready_slot(workload, head, volume->machine))
			return true;
	for (size_t i = 0; i < head->n_services; i++)
		if (removed_mount(workload, head, &head->services[i]))
			return true;
	return false;
}

bool lost_volumes_need_copies(const struct workload *workload)
{
	for (size_t i = 0; i < workload->snapshot->n_heads; i++) {
		const struct head *head = workload->snapshot->heads[i].head;

		if (workload_covers(workload, head->ns) && may_lack_volume(workload, head))
			return true;
	}
	return false;
}
