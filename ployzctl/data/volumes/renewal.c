/* Refreshes the standbys after a restore. */
#include "ployzctl/data/volumes/renewal.h"

#include "ployzctl/core/screen.h"
#include "ployzctl/data/volumes/volumes.h"

/* A schedule may take the lease as soon as the restore has released it. */
static constexpr uint64_t LEASE_WAIT_USEC = 60'000'000;

/* Returns whether the standbys were taken. With --json, stdout has only the restore's objects. */
static bool refresh(struct ployzctl *ctl, const char *ns, char **volumes, char *machine)
{
	_cleanup_(deploy_freep) struct deploy *record = nullptr;
	_cleanup_free_ char *id = id_new(), *names = screen_phrase("volume", "volumes", volumes);
	struct capture_request capture = { .volumes = volumes,
					   .kind = CAPTURE_STANDBY,
					   .name = (char *)STANDBY_NAME,
					   .machine = machine };
	const struct deploy_request request = { .deploy = id,
						.ns = (char *)ns,
						.from = (char *)ctl->machine,
						.plan_seq = -1,
						.capture = &capture };
	const struct follow_options options = { .request = &request,
						.subject = SUBJECT_VOLUME_SNAPSHOT,
						.deploy = id,
						.ns = ns,
						.machine = ctl->machine,
						.verbose = ctl->options.verbose,
						.report = true,
						.shared = ctl->options.json };
	const uint64_t wait_usec = ctl->options.wait;

	screen_result(ctl, stderr, "deploy %s refreshes the standby of %s on machine %s", id, names,
		      machine);
	ctl->options.wait = MAX2(wait_usec, LEASE_WAIT_USEC);
	if (capture_check_backups(ctl, ns, volumes) == 0)
		follow_submit(ctl, &options, &record);
	ctl->options.wait = wait_usec;
	return record && (record->phase == DEPLOY_DONE || record->phase == DEPLOY_CLEANUP_PENDING);
}

static void warn(const char *ns, char *const *volumes, const char *machine, const char *reason)
{
	_cleanup_free_ char *names = screen_phrase("volume", "volumes", volumes);

	terminal_line(stderr,
		      "warning: cannot refresh the standby of %s on machine %s: %s; it keeps the "
		      "data from before the restore, with any discarded writes, until you run "
		      "`ployzctl volume standby %s%s%s --on %s`",
		      names, machine, reason, ns, volumes[1] ? "" : "/",
		      volumes[1] ? "" : volumes[0], machine);
}

void renewal_run(struct ployzctl *ctl, const char *ns, char *const *restored)
{
	_cleanup_(inventory_clear) struct inventory inventory = {};
	const struct snapshot_head *at = nullptr;
	const struct release *release = nullptr;

	if (ctl->ended || lookup_copies(ctl, ns, nullptr, INVENTORY_STATES, &inventory)) {
		terminal_line(stderr,
			      "warning: any standbys keep the data from before the restore, with "
			      "the discarded writes, until you run `ployzctl volume standby %s`",
			      ns);
		return;
	}
	at = snapshot_head(inventory.snapshot, ns);
	if (!at)
		return;
	inventory_read_release(ctl, at->head, &inventory);
	release = map_get(&inventory.releases, ns);
	for (size_t i = 0; i < inventory.n_machines; i++) {
		const struct inventory_machine *machine = &inventory.machines[i];
		_cleanup_(strv_freep) char **volumes = renewal_choose(
			&inventory, release ? release->manifest : nullptr, restored, machine->id);

		if (!volumes)
			continue;
		if (!machine->listed)
			terminal_line(
				stderr,
				"warning: machine %s does not answer, so its standbys keep the "
				"data from before the restore; run `ployzctl volume standby %s` "
				"for a standby on a machine that answers",
				machine->id, ns);
		else if (ctl->ended || ctl->signalled)
			warn(ns, volumes, machine->id, "the command was interrupted");
		else if (!refresh(ctl, ns, volumes, machine->id))
			warn(ns, volumes, machine->id, "the copy was not completed");
	}
}
