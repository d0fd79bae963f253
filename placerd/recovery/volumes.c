/* Volumes (pure decision): gives each lost volume of a namespace its newest copy that can be used.
 *
 * A deploy can read a copy on any machine, so only a lack of room or a refusal leads to an older
 * one. Volumes that services join return together, or not at all. */
#include "placerd/recovery/recovery.h"

#include "lib/model/rules/mounts.h"

/* Limits on the combinations of copies that are tried for one group. Few refusals are allowed,
 * because a refusal takes many plans and seldom depends on the copies. */
#define ATTEMPTS_MAX 256
#define REFUSALS_MAX 3

#define UNRELATED \
	"it is from before the volume was created, imported or adopted, and may be other data"

struct group {
	struct lost_volume **volumes;
	size_t count;
};

static void group_clear(struct group *group)
{
	free((void *)group->volumes);
}

/* --- the ranking */

static bool is_usable(const struct ranked_copy *choice)
{
	return copy_ranking_is_readable(choice) && !(choice->copy && choice->copy->error);
}

static char *why_unusable(const struct ranked_copy *choice)
{
	_cleanup_free_ char *step = copy_ranking_step(choice);

	if (choice->ancestry == ANCESTRY_EARLIER)
		return xstrdup(UNRELATED);
	if (choice->copy->error)
		return xstrdup(choice->copy->error);
	return xasprintf("only an adoption can take it; %s", step);
}

static void rank(const struct planned_failover *failover, struct lost_volume *volume)
{
	const struct copy_search copies = { .head = failover->view->head,
					    .volume = volume->record->name,
					    .record = volume->record,
					    .manifest = failover->view->manifest,
					    .machines = failover->machines,
					    .n_machines = failover->scenario->n_machines,
					    .offsite =
						    failover->scenario->input->request->offsite };

	volume->choices = copy_ranking_list(&copies, &volume->n_choices);
	volume->reasons = (char **)xcalloc(volume->n_choices + 1, sizeof(*volume->reasons));
	for (size_t i = 0; i < volume->n_choices; i++)
		if (!is_usable(&volume->choices[i]))
			volume->reasons[i] = why_unusable(&volume->choices[i]);
}

static bool is_mounted(const struct namespace_view *view, const struct head_volume *record)
{
	if (record->uncommitted || !view->head->n_services)
		return false;
	return !view->manifest || services_mount(view->manifest, record->name);
}

void volumes_rank(struct planned_failover *failover)
{
	const struct head *head = failover->view->head;
	const struct head_volume *record = NULL;

	for (size_t i = 0; (record = head_volume_at(head, i)); i++) {
		struct lost_volume *volume = NULL;

		if (!strv_contains(failover->scenario->lost, record->machine))
			continue;
		volume = array_add(failover->volumes, failover->n_volumes);
		volume->record = record;
		volume->mounted = is_mounted(failover->view, record);
		/* These kinds have no copies. */
		volume->decided = record->mode == VOLUME_SHARED || record->uncommitted ||
				  record != head_volume(head, record->name, NULL);
		if (!volume->decided)
			rank(failover, volume);
	}
}

void volumes_clear(struct planned_failover *failover)
{
	for (size_t i = 0; i < failover->n_volumes; i++) {
		struct lost_volume *volume = &failover->volumes[i];

		for (size_t j = 0; volume->reasons && j <= volume->n_choices; j++)
			free(volume->reasons[j]);
		free((void *)volume->reasons);
		free(volume->adaptation);
		ranked_copies_free(volume->choices, volume->n_choices);
	}
	free(failover->volumes);
	failover_clear(failover);
}

/* --- the choice */

/* Moves to the first usable choice from this index on. Returns false if none is left. */
static bool seek(struct lost_volume *volume, size_t index)
{
	volume->at = index;
	while (volume->at < volume->n_choices && !is_usable(&volume->choices[volume->at]))
		volume->at++;
	return volume->at < volume->n_choices + volume->record->unsaved;
}

/* Counts through the combinations of copies, from the newest. */
static bool next_combination(const struct group *group)
{
	for (size_t i = group->count; i-- > 0;) {
		if (seek(group->volumes[i], group->volumes[i]->at + 1))
			return true;
		seek(group->volumes[i], 0);
	}
	return false;
}

/* Returns why no combination may be tried, or NULL. The caller owns the result. */
static char *obstacle_of(const struct planned_failover *failover, struct lost_volume *volume)
{
	const struct pairs *skipped = &failover->terms.skipped;
	const char *ns = failover->view->head->ns, *name = volume->record->name;

	for (size_t i = 0; i < skipped->count; i++)
		if (service_mounts(
			    manifest_service(failover->view->manifest, skipped->items[i].key),
			    name))
			return xasprintf("service %s is left out", skipped->items[i].key);
	if (volume->n_choices && volume->choices->current)
		return xasprintf("volume %s has a copy that lacks no write", name);
	if (seek(volume, 0))
		return NULL;
	return xasprintf(
		"its services also need volume %s, which has no copy; to start that one empty, "
		"first run `ployzctl machine rm --force %s` and `ployzctl volume rm %s/%s`",
		name, volume->record->machine, ns, name);
}

static void note_reason(struct lost_volume *volume, size_t index, const char *reason)
{
	if (!volume->reasons[index])
		volume->reasons[index] = xstrdup(reason);
}

/* Returns NULL, or why the group does not return. The caller owns the result. */
static char *search(struct planned_failover *failover, const struct group *group)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	unsigned attempts = 0, refusals = 0;

	for (size_t i = 0; i < group->count; i++) {
		char *obstacle = obstacle_of(failover, group->volumes[i]);

		if (obstacle)
			return obstacle;
		group->volumes[i]->returns = true;
	}
	do {
		const int r = failover_try(failover, &failure);

		if (r == 0)
			return NULL;
		refusals += r == -EPERM;
		for (size_t i = 0; i < group->count; i++)
			note_reason(group->volumes[i], group->volumes[i]->at, failure.message);
	} while (++attempts < ATTEMPTS_MAX && refusals < REFUSALS_MAX && next_combination(group));
	return steal(failure.message);
}

static struct group group_of(const struct planned_failover *failover,
			     const struct lost_volume *first)
{
	_cleanup_(strv_freep) char **names =
		restore_placement_group(failover->view->manifest, first->record->name);
	struct group group = { NULL, 0 };

	for (size_t i = 0; i < failover->n_volumes; i++)
		if (failover->volumes[i].choices &&
		    strv_contains(names, failover->volumes[i].record->name))
			*array_add(group.volumes, group.count) = &failover->volumes[i];
	return group;
}

static void choose_group(struct planned_failover *failover, const struct lost_volume *first)
{
	_cleanup_(group_clear) struct group group = group_of(failover, first);
	_cleanup_(strv_freep) char **earlier = strv_copy(failover->placement.notes);
	_cleanup_free_ char *reason = search(failover, &group);
	char **note = failover->placement.notes;

	while (note && *note && strv_contains(earlier, *note))
		note++;
	for (size_t i = 0; i < group.count; i++) {
		struct lost_volume *volume = group.volumes[i];

		volume->decided = true;
		volume->returns = !reason;
		volume->adaptation = note ? xstrdup(*note) : NULL;
		for (size_t j = 0; reason && j < volume->n_choices; j++)
			note_reason(volume, j, reason);
	}
}

void volumes_choose(struct planned_failover *failover)
{
	for (size_t i = 0; failover->view->manifest && i < failover->n_volumes; i++)
		if (failover->volumes[i].mounted && !failover->volumes[i].decided)
			choose_group(failover, &failover->volumes[i]);
}

void volumes_choose_saved(struct planned_failover *failover)
{
	for (size_t i = 0; i < failover->n_volumes; i++) {
		struct lost_volume *volume = &failover->volumes[i];

		volume->mounted = true;
		volume->returns = seek(volume, 0) && volume->at < volume->n_choices;
	}
}

/* --- the report */

static enum risk_copy kind_of(const struct ranked_copy *choice)
{
	if (!choice->copy)
		return RISK_BACKUP;
	if (!choice->copy->capture)
		return RISK_OLD_COPY;
	return choice->copy->capture->kind == CAPTURE_STANDBY ? RISK_STANDBY : RISK_SNAPSHOT;
}

/* Returns the copy that the volume gets, or the newest one of a volume that nothing mounts. */
static const struct ranked_copy *shown_choice(const struct lost_volume *volume)
{
	if (volume->at >= volume->n_choices || (volume->mounted && !volume->returns) ||
	    volume->choices[volume->at].ancestry == ANCESTRY_EARLIER)
		return NULL;
	return &volume->choices[volume->at];
}

static struct risk_volume row_of(const struct planned_failover *failover,
				 const struct lost_volume *volume)
{
	const struct ranked_copy *used = shown_choice(volume);
	struct risk_volume row = { .ns = xstrdup(failover->view->head->ns),
				   .volume = xstrdup(volume->record->name),
				   .machine = xstrdup(volume->record->machine) };

	for (size_t i = 0; i < volume->n_choices && &volume->choices[i] != used; i++) {
		_cleanup_free_ char *copy = copy_ranking_describe(&volume->choices[i]);

		if (volume->reasons[i])
			strv_push(&row.refused,
				  xasprintf("%s is not used: %s", copy, volume->reasons[i]));
	}
	if (!volume->returns && volume->reasons && volume->reasons[volume->n_choices])
		strv_push(&row.refused, xasprintf("it does not start empty: %s",
						  volume->reasons[volume->n_choices]));
	for (size_t i = 0; volume->returns && i < failover->placement.n_fills; i++)
		if (!row.to && streq(failover->placement.fills[i].fill.volume, row.volume))
			row.to = xstrdup(failover->placement.fills[i].fill.machine);
	if (used) {
		row.copy = kind_of(used);
		row.taken = xstrdup(used->taken);
		row.discarded = used->ancestry == ANCESTRY_LOST;
	}
	return row;
}

static void warn_of_data(const struct planned_failover *failover, struct risk_loss *loss)
{
	const char *ns = failover->view->head->ns;
	const struct lost_volume *previous = NULL;

	for (size_t i = 0; i < failover->n_volumes; i++) {
		const struct lost_volume *volume = &failover->volumes[i];
		const struct ranked_copy *used = volume->returns ? shown_choice(volume) : NULL;
		const bool is_old = used && kind_of(used) == RISK_OLD_COPY;

		if (!used)
			continue;
		if (used->ancestry == ANCESTRY_LOST)
			strv_push(&loss->notes,
				  xasprintf("%s: the %s of volume %s %s writes that a restore or "
					    "failover has discarded, and they return with it",
					    ns, is_old ? "copy" : risk_copy_names[kind_of(used)],
					    volume->record->name, is_old ? "may have" : "has"));
		if (previous && previous->choices[previous->at].shared != used->shared)
			strv_push(&loss->notes,
				  xasprintf("%s: the copies of volumes %s and %s are of different "
					    "instants, so their data may not match",
					    ns, previous->record->name, volume->record->name));
		previous = volume;
	}
}

void volumes_report(const struct planned_failover *failover, struct risk_loss *loss)
{
	for (size_t i = 0; i < failover->n_volumes; i++) {
		const struct risk_volume row = row_of(failover, &failover->volumes[i]);

		if (failover->volumes[i].mounted)
			*array_add(loss->volumes, loss->n_volumes) = row;
		else
			*array_add(loss->unused, loss->n_unused) = row;
	}
	warn_of_data(failover, loss);
}
