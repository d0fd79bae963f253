/* Lists the volumes that a branch copies, and finds machines with room and memory for them. */
#include "ployzctl/data/redeploy/redeploy.h"

#include "lib/model/rules/mounts.h"

/* The volume of a service with slots is on their machine, even if it was shared before. */
static const struct head_volume *record_of(const struct head *head, const struct manifest *manifest,
					   const char *volume)
{
	for (size_t i = 0; i < head->n_services; i++) {
		const struct head_service *service = &head->services[i];
		const struct service *spec = manifest_service(manifest, service->name);

		if (spec && service->n_slots && service_mounts(spec, volume))
			return head_volume(head, volume, service->slots[0].machine);
	}
	return head_volume(head, volume, NULL);
}

void branch_volumes_add(const struct head *head, const struct manifest *manifest,
			struct lineage *lineage)
{
	for (size_t i = 0; i < manifest->n_volumes; i++) {
		const struct volume *volume = &manifest->volumes[i];
		const struct head_volume *record = record_of(head, manifest, volume->name);

		if (volume->mode == VOLUME_SHARED)
			terminal_line(
				stderr,
				"volume %s starts empty: it is shared, so each machine has its own",
				volume->name);
		else if (record && !record->uncommitted)
			*array_add(lineage->volumes, lineage->n_volumes) = (struct fill){
				.volume = xstrdup(volume->name),
				.machine = xstrdup(lineage->machine ?: record->machine),
				.from = xstrdup(record->machine),
				.generation = record->generation,
				.driver = record->driver,
			};
	}
}

/* The branch runs beside its states if one machine has them all, which spares that of the source.
 */
static const char *site_of(const struct earlier *earlier, const struct head_volume *record)
{
	for (size_t i = 1; i < earlier->count; i++)
		if (!streq(earlier->states[i].item->machine, earlier->states->item->machine))
			return record->machine;
	return earlier->states->item->machine;
}

const char *branch_volumes_lack_state(const struct earlier *earlier,
				      const struct inventory *inventory,
				      const struct manifest *manifest)
{
	for (size_t i = 0; i < manifest->n_volumes; i++) {
		const struct volume *volume = &manifest->volumes[i];
		const struct inventory_item *record = inventory_record(inventory, volume->name);

		if (!earlier_get(earlier, volume->name) && volume->mode != VOLUME_SHARED &&
		    services_mount(manifest, volume->name) && !(record && record->record->unsaved))
			return volume->name;
	}
	return nullptr;
}

void branch_volumes_add_earlier(const struct earlier *earlier, const struct inventory *inventory,
				const struct manifest *manifest, struct lineage *lineage)
{
	_cleanup_(strv_freep) char **warnings = earlier_warnings(earlier, inventory);
	uint64_t newest_usec = 0;

	for (size_t i = 0; i < manifest->n_volumes; i++) {
		const struct volume *volume = &manifest->volumes[i];
		const struct inventory_item *record = inventory_record(inventory, volume->name);
		const struct volume_state *state = earlier_get(earlier, volume->name);
		const uint64_t usec = state ? states_time_usec(state, earlier->query.at_usec) : 0;
		_cleanup_free_ char *time = since_format(usec);

		if (!state) {
			terminal_line(stderr, "volume %s starts empty: it has no standby",
				      volume->name);
			continue;
		}
		terminal_line(stderr, "volume %s gets its data of %s, when revision %lld ran",
			      volume->name, time, (long long)state->revision);
		*array_add(lineage->volumes, lineage->n_volumes) =
			earlier_fill(state, lineage->machine ?: site_of(earlier, record->record));
		newest_usec = MAX2(newest_usec, usec);
	}
	for (char **line = warnings; line && *line; line++)
		terminal_line(stderr, "%s", *line);
	lineage->data_at = time_format(newest_usec ?: earlier->query.at_usec);
}

/* Asks only the machines of the source's volumes, so that no other one delays the branch. */
static bool fits_at_home(struct ployzctl *ctl, const char *ns, const struct lineage *lineage)
{
	_cleanup_free_ struct plan_volume *volumes = xcalloc(lineage->n_volumes, sizeof(*volumes));
	const struct plan plan = { .ns = (char *)ns,
				   .volumes = volumes,
				   .n_volumes = lineage->n_volumes };
	_cleanup_(moves_freep) struct moves *moves = NULL;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	for (size_t i = 0; i < lineage->n_volumes; i++)
		volumes[i] = (struct plan_volume){ .name = lineage->volumes[i].volume,
						   .machine = lineage->volumes[i].machine,
						   .driver = lineage->volumes[i].driver,
						   .fill = &lineage->volumes[i] };
	moves_measure(ctl, &plan, lineage->source, CLAIM_SPARE, &moves, &failure);
	return !failure_is_set(&failure) || failure.code != FAILURE_REFUSED;
}

int branch_volumes_lack_memory(struct ployzctl *ctl, const struct manifest *manifest,
			       const struct lineage *lineage, char ***ret)
{
	const struct plan_request request = { .manifest = (struct manifest *)manifest,
					      .lineage = (struct lineage *)lineage,
					      .fills = lineage->volumes,
					      .n_fills = lineage->n_volumes };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(plan_freep) struct plan *plan = NULL;

	if (plan_request(ctl, &request, &plan, &failure) < 0)
		return await_report(ctl, &failure);
	*ret = steal(plan->lack_memory);
	return 0;
}

/* Each round rules out at least one more machine. `copies` is read when it is first needed. */
static int find_memory(struct ployzctl *ctl, struct inventory *copies,
		       const struct manifest *manifest, struct lineage *lineage)
{
	_cleanup_(strv_freep) char **avoided = NULL;

	for (;;) {
		_cleanup_(strv_freep) char **lacking = NULL;
		int code = branch_volumes_lack_memory(ctl, manifest, lineage, &lacking);

		if (!code && lacking && !copies->snapshot)
			code = lookup_copies(ctl, lineage->source, NULL, INVENTORY_SIZES, copies);
		if (code || !lacking)
			return code;
		for (char **machine = lacking; *machine; machine++)
			strv_push_unique(&avoided, xstrdup(*machine));
		if (!branch_leave_site(copies, manifest, lineage, lacking[0], avoided))
			return 0;
	}
}

int branch_volumes_place(struct ployzctl *ctl, const struct snapshot *snapshot,
			 const struct manifest *manifest, struct lineage *lineage)
{
	_cleanup_(inventory_clear) struct inventory copies = { 0 };

	if (lineage->machine || !lineage->n_volumes || snapshot->n_members < 2)
		return 0;
	if (!fits_at_home(ctl, manifest->ns, lineage)) {
		const int code =
			lookup_copies(ctl, lineage->source, NULL, INVENTORY_SIZES, &copies);

		if (code)
			return code;
		branch_choose_sites(&copies, manifest, lineage);
	}
	return find_memory(ctl, &copies, manifest, lineage);
}
