/* Checks the arguments of `volume standby`, and finds what --all would do with each volume. */
#include "ployzctl/client/copies/copies.h"
#include "ployzctl/client/diagnosis/diagnosis.h"

void standby_sites_clear(struct standby_sites *sites)
{
	for (size_t i = 0; i < sites->count; i++) {
		free(sites->items[i].ns);
		free(sites->items[i].volume);
		free(sites->items[i].taken);
		free(sites->items[i].machine);
		failure_clear(&sites->items[i].obstacle);
	}
	free(sites->items);
}

/* Returns a machine of the volume or of its standbys that should soon be back, or NULL. */
static const char *rebooting_machine(const struct inventory *inventory,
				     const struct head_volume *volume)
{
	for (size_t i = 0; i < inventory->n_machines; i++) {
		const char *id = inventory->machines[i].id;
		const struct machine_facts *facts = snapshot_machine_facts(inventory->snapshot, id);

		if ((streq(id, volume->machine) || strv_contains(volume->standbys, id)) &&
		    reboot_is_recent(facts, time_now_usec()) &&
		    (facts->stopping || !inventory->machines[i].listed))
			return id;
	}
	return NULL;
}

static void survey_volume(struct ployzctl *ctl, const struct inventory *inventory,
			  const struct head *head, const struct head_volume *volume,
			  struct standby_sites *sites)
{
	struct standby_site *site = &sites->items[sites->count - 1];
	const struct inventory_item *record = inventory_record(inventory, volume->name);
	const struct inventory_item *standby =
		inventory_snapshot(inventory, volume->name, STANDBY_NAME, NULL);
	const char *rebooting = rebooting_machine(inventory, volume);

	if (standby && !streq(standby->machine, volume->machine) &&
	    inventory_ancestry(standby) == ANCESTRY_ANCESTOR)
		site->taken = xstrdup(standby->copy->capture->taken);
	if (site->coverage != COVERAGE_WANTED)
		return;
	if (rebooting)
		failure_set(&site->obstacle, FAILURE_NOT_READY, "wait for its boot",
			    "machine %s was shut down", rebooting);
	else if (advice_is_lost(record) && advice_problem(inventory, record, &site->obstacle))
		site->failed = true;
	else if (inventory->n_machines == 1)
		failure_set(&site->obstacle, FAILURE_REFUSED,
			    "run `ployzctl machine add USER@HOST`",
			    "a standby needs a second machine");
	else
		standby_propose(ctl, inventory, head, sites);
}

int standbys_survey(struct ployzctl *ctl, const struct timetable *timetable,
		    struct inventory *inventory, const struct head *head,
		    struct standby_sites *sites)
{
	const struct release *release = NULL;

	inventory_read_release(ctl, head, inventory);
	release = map_get(&inventory->releases, head->ns);
	if (ctl->ended)
		return await_report(ctl, NULL);
	if (inventory->snapshot->mirror || (head->n_services && !release))
		return session_refuse(FAILURE_NO_QUORUM, NEXT_STATUS,
				      "cannot plan the standbys of namespace %s: the store does "
				      "not provide its manifest",
				      head->ns);
	for (size_t i = 0; i < head->n_volumes && !ctl->ended; i++) {
		const struct head_volume *volume = &head->volumes[i];

		/* A shared volume has a record for each machine. */
		if (volume != head_volume(head, volume->name, NULL))
			continue;
		*array_add(sites->items, sites->count) = (struct standby_site){
			.ns = xstrdup(head->ns),
			.volume = xstrdup(volume->name),
			.coverage = coverage_of(timetable, head, release, volume),
		};
		survey_volume(ctl, inventory, head, volume, sites);
	}
	return ctl->ended ? await_report(ctl, NULL) : 0;
}

int standby_check_arguments(const struct command *command)
{
	const struct standby_options *options = command->options;

	if (!options->all && !command->words[0])
		return session_refuse(FAILURE_INVALID,
				      "write `volume standby NS[/VOLUME]`, or use --all",
				      "cannot run `volume standby`: an argument is missing");
	if (options->all && (command->words[0] || options->on))
		return session_refuse(
			FAILURE_INVALID, "leave out one of them",
			"cannot use --all: it cannot be combined with a namespace or --on");
	return options->on ? machine_argument(options->on) : 0;
}
