/* `ployzctl volume snapshot` and `standby`: keep one instant of volumes, on their own machines or
 * on another. */
#include "lib/store/yield.h"

#include "lib/model/rules/copy-ranking.h"
#include "lib/model/rules/prune.h"
#include "ployzctl/data/volumes/volumes.h"

struct capture_options {
	char *name;
};
static const struct config_row snapshot_rows[] = {
	{ "name", CONFIG_STRING, offsetof(struct capture_options, name), NULL, "NAME",
	  "name of the snapshot; by default, it is made from the time\n"
	  "That form, such as `s20260101-235959` in UTC, is reserved. `volume prune` keeps every "
	  "snapshot with another name.",
	  0, 0 },
	OPTION_MAX_PAUSE,
	OPTION_WAIT,
	CONFIG_END,
};
const struct verb_options options_volume_snapshot = { snapshot_rows, sizeof(struct capture_options),
						      NULL };

static char **all_volumes(const struct head *head)
{
	char **names = NULL, **shared = NULL;

	for (size_t i = 0; i < head->n_volumes; i++)
		strv_push_unique(head->volumes[i].mode == VOLUME_SHARED ? &shared : &names,
				 xstrdup(head->volumes[i].name));
	for (char **name = shared; name && *name; name++)
		terminal_line(stderr, "volume %s/%s is left out: it is shared", head->ns, *name);
	strv_free(shared);
	return names;
}

static int refuse_without_volume(const char *ns)
{
	return session_refuse(FAILURE_NOT_FOUND, "run `ployzctl volume ls`",
			      "cannot take a snapshot of namespace %s: it has no volume", ns);
}

/* leased compares a volume with its standbys, but does not know the backups. */
int capture_check_backups(struct ployzctl *ctl, const char *ns, char *const *volumes)
{
	_cleanup_(offsite_state_freep) struct offsite_state *offsite = NULL;
	_cleanup_(inventory_clear) struct inventory inventory = { 0 };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	int code = 0;

	if (schedules_read_offsite(ctl, &offsite, &failure) < 0)
		return await_report(ctl, &failure);
	if (!offsite_saved_of(offsite, ns))
		return 0;
	code = lookup_copies(ctl, ns, NULL, INVENTORY_STATES, &inventory);
	for (; !code && *volumes; volumes++) {
		const struct inventory_item *record = inventory_record(&inventory, *volumes);
		const struct rewind found = advice_rewind(&inventory, record, offsite);

		if (found.backup && rewind_check(&found, ns, record->record, &failure) < 0)
			code = session_refuse(FAILURE_REFUSED, failure.hint,
					      "cannot make a standby: %s", failure.message);
	}
	return code;
}

int capture_take(struct ployzctl *ctl, const struct inventory *inventory, const char *ns,
		 struct capture_request *capture, struct waiting *replan)
{
	const struct snapshot_head *at = snapshot_head(inventory->snapshot, ns);
	_cleanup_(strv_freep) char **all = at && !capture->volumes ? all_volumes(at->head) : NULL;
	struct capture_request wanted = *capture;
	struct deploy_request request = { .ns = (char *)ns, .plan_seq = -1, .capture = &wanted };
	int code = 0;

	if (!at)
		return namespace_report_missing(inventory->snapshot, ns);
	if (all)
		wanted.volumes = all;
	if (!wanted.volumes)
		return refuse_without_volume(ns);
	for (char **volume = wanted.volumes; *volume; volume++) {
		if (!head_volume(at->head, *volume, NULL))
			return lookup_not_found(inventory, ns, *volume, NULL);
		if (!wanted.machine && inventory_snapshot(inventory, *volume, wanted.name, NULL))
			return session_refuse(
				FAILURE_REFUSED, "choose another name with --name",
				"cannot take a snapshot of volume %s/%s: snapshot %s exists", ns,
				*volume, wanted.name);
	}
	if (wanted.machine) {
		wanted.yields = ctl->schedule;
		code = capture_check_backups(ctl, ns, wanted.volumes);
	}
	return code ?: submit_request(ctl, SUBJECT_VOLUME_SNAPSHOT, &request, replan).code;
}

/* A failover needs the standbys of all volumes that services join, and on one machine. */
static int warn_of_group(struct ployzctl *ctl, const struct head *head, const char *volume,
			 const char *machine)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(release_freep) struct release *release = NULL;

	if (head->n_volumes < 2 || !head->release)
		return 0;
	if (await_entry(ctl, STREAM_MANIFESTS, NULL, (uint64_t)head->release, &release_schema,
			&release, &failure) < 0)
		return await_report(ctl, &failure);
	if (!release_is_of(release, head->ns, head->revision))
		return 0;
	for (size_t i = 0; i < release->manifest->n_services; i++) {
		const struct service *service = &release->manifest->services[i];
		_cleanup_(strv_freep) char **group = copy_ranking_group(release->manifest, service);
		_cleanup_free_ char *names = strv_join(group, ", ");

		if (!service_mounts(service, volume) || strv_count(group) < 2)
			continue;
		terminal_line(
			stderr,
			"warning: a failover of service %s needs standbys of volumes %s on one "
			"machine; to take them at one instant, run `ployzctl volume standby %s "
			"--on %s`",
			service->name, names, head->ns, machine);
		break;
	}
	return 0;
}

static bool has_snapshot(const struct inventory *inventory, const char *name)
{
	for (size_t i = 0; i < inventory->n_items; i++)
		if (inventory_snapshot(inventory, inventory->items[i].volume, name, NULL))
			return true;
	return false;
}

/* The command before this one may have taken its snapshot in the same second. */
static char *unused_name(struct ployzctl *ctl, const struct inventory *inventory)
{
	char *name = prune_snapshot_name(time_now_usec());

	if (!has_snapshot(inventory, name))
		return name;
	free(name);
	await_pause(ctl, 1000000);
	return prune_snapshot_name(time_now_usec());
}

int capture_take_each(struct ployzctl *ctl, const struct inventory *inventory, const char *ns,
		      const struct pairs *chosen, struct capture_request capture,
		      struct waiting *waiting)
{
	_cleanup_(strv_freep) char **machines = NULL;
	int first = 0;

	for (size_t i = 0; i < chosen->count; i++)
		strv_push_unique(&machines, xstrdup(chosen->items[i].value));
	for (char **to = machines; to && *to && !waiting->repeat && !ctl->signalled; to++) {
		_cleanup_(strv_freep) char **volumes = NULL;
		int code = 0;

		for (size_t i = 0; i < chosen->count; i++)
			if (streq(chosen->items[i].value, *to))
				strv_push(&volumes, xstrdup(chosen->items[i].key));
		capture.machine = *to;
		capture.volumes = volumes;
		code = capture_take(ctl, inventory, ns, &capture, waiting);
		if (code == EXIT_LEASE_HELD && ctl->schedule)
			return code;
		first = first ?: code;
	}
	return !first && ctl->signalled ? EXIT_INTERRUPTED : first;
}

/* Returns the first exit code that is not 0. */
static int take_standbys(struct ployzctl *ctl, const char *ns, char *volume,
			 struct capture_request capture, struct waiting *waiting)
{
	_cleanup_(inventory_clear) struct inventory inventory = { 0 };
	_cleanup_(pairs_free) struct pairs chosen = { NULL, 0 };
	_cleanup_(strv_freep) char **wanted = NULL;
	const struct snapshot_head *at;
	int code = 0;
	int first = lookup_copies(ctl, ns, NULL, INVENTORY_STATES, &inventory);

	if (first)
		return first;
	at = snapshot_head(inventory.snapshot, ns);
	if (!at)
		return namespace_report_missing(inventory.snapshot, ns);
	/* The open deploy may be moving the volumes. */
	waiting->repeat = at->head->open && waiting_await(ctl, waiting, ns) > 0;
	if (waiting->repeat || ctl->ended)
		return await_report(ctl, NULL);
	if (volume)
		strv_push(&wanted, xstrdup(volume));
	else
		wanted = all_volumes(at->head);
	if (!wanted)
		return refuse_without_volume(ns);
	first = standby_choose(ctl, &inventory, at->head, wanted, &chosen);
	if (volume && chosen.count)
		code = warn_of_group(ctl, at->head, volume, chosen.items[0].value);
	if (!code)
		code = capture_take_each(ctl, &inventory, ns, &chosen, capture, waiting);
	return first ?: code;
}

static int take_once(struct ployzctl *ctl, const char *ns, char *volume,
		     struct capture_request capture, struct waiting *waiting)
{
	_cleanup_(inventory_clear) struct inventory inventory = { 0 };
	_cleanup_free_ char *name = NULL;
	char *volumes[] = { volume, NULL };
	const struct snapshot_head *at;
	const struct member *member;
	int code = capture.machine ? lookup_snapshot(ctl, &inventory)
				   : lookup_copies(ctl, ns, volume, INVENTORY_STATES, &inventory);

	if (code)
		return code;
	member = capture.machine ? snapshot_member(inventory.snapshot, capture.machine) : NULL;
	if (capture.machine && (!member || member->life_cycle == MACHINE_REMOVED))
		return machine_unknown(capture.machine);
	if (!capture.name)
		capture.name = name = unused_name(ctl, &inventory);
	capture.machine = member ? member->id : NULL;
	capture.volumes = volume ? volumes : NULL;
	at = snapshot_head(inventory.snapshot, ns);
	if (member && volume && at)
		code = warn_of_group(ctl, at->head, volume, member->id);
	return code ? code : capture_take(ctl, &inventory, ns, &capture, waiting);
}

bool capture_repeats(struct ployzctl *ctl, struct waiting *waiting, int code)
{
	if (!ctl->schedule || code != EXIT_LEASE_HELD || !streq(ctl->verb->name, "volume standby"))
		return waiting_repeats(ctl, waiting);
	waiting->repeat = false;
	waiting->unexplained = 0;
	return waiting_may_begin(ctl, waiting) && await_pause(ctl, YIELD_PAUSE_USEC) == 0;
}

int capture_target(struct ployzctl *ctl, const char *word, struct capture_request capture)
{
	_cleanup_free_ char *ns = NULL, *volume = NULL;
	struct waiting waiting = { 0 };
	int code = lookup_target(word, &ns, &volume) ?: session_open(ctl);

	if (code)
		return code;
	do
		code = capture.kind == CAPTURE_STANDBY && !capture.machine
			       ? take_standbys(ctl, ns, volume, capture, &waiting)
			       : take_once(ctl, ns, volume, capture, &waiting);
	while (capture_repeats(ctl, &waiting, code));
	return code;
}

int verb_volume_snapshot(struct ployzctl *ctl, const struct command *command)
{
	const struct capture_options *options = command->options;
	char *name = options->name;

	if (name && (!name_valid(name) || streq(name, STANDBY_NAME) || prune_is_time_name(name)))
		return session_refuse(
			FAILURE_INVALID,
			name_valid(name)
				? "choose another name"
				: "begin the name with a letter, and use only a-z, 0-9 and -",
			"cannot name a snapshot '%s': the name is %s", name,
			name_valid(name) ? "reserved" : "invalid");
	return capture_target(ctl, command->words[0],
			      (struct capture_request){ .kind = CAPTURE_MANUAL, .name = name });
}
