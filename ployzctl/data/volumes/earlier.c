/* Finds the earlier states that a command opens, describes them, and has them rebuilt. */
#include "ployzctl/data/volumes/earlier.h"

#include <time.h>

/* A backup could at most be this much nearer to the time, so its repository is not read. */
static constexpr uint64_t NEAR_USEC = 60'000'000;

int earlier_parse_time(struct earlier *earlier, const char *text)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (since_parse_at(text, time_now_usec(), &earlier->query.at_usec, &failure) < 0)
		return session_report(&failure);
	return 0;
}

bool earlier_add(struct earlier *earlier, const struct inventory *inventory, const char *volume)
{
	size_t count = 0;
	_cleanup_free_ struct volume_state *states = states_list(inventory, volume, &count);
	const struct volume_state *chosen = states_choose(states, count, earlier->query);

	if (chosen)
		*array_add(earlier->states, earlier->count) = *chosen;
	return chosen;
}

const struct volume_state *earlier_get(const struct earlier *earlier, const char *volume)
{
	for (size_t i = 0; i < earlier->count; i++)
		if (streq(earlier->states[i].item->volume, volume))
			return &earlier->states[i];
	return nullptr;
}

char *earlier_find_backup(const struct earlier *earlier, const struct inventory *inventory,
			  const struct earlier_backups *backups, bool lacks_state)
{
	const uint64_t at_usec = earlier->query.at_usec;
	uint64_t oldest_usec = lacks_state ? 0 : at_usec, backup_usec = 0;

	for (size_t i = 0; i < earlier->count; i++)
		oldest_usec = MIN2(oldest_usec, states_time_usec(&earlier->states[i], at_usec));
	if (at_usec - oldest_usec > NEAR_USEC && !inventory->snapshot->mirror)
		backup_usec = backups->find(earlier->ctl, earlier->ns, at_usec);
	return backup_usec > oldest_usec ? time_format(backup_usec) : nullptr;
}

int earlier_refuse(const struct earlier *earlier, const struct inventory *inventory,
		   const char *volume)
{
	size_t count = 0;
	_cleanup_free_ struct volume_state *states =
		volume ? states_list(inventory, volume, &count) : nullptr;
	_cleanup_free_ char *at = since_format(earlier->query.at_usec);
	_cleanup_free_ char *oldest = count ? since_format(states->first_usec) : nullptr;
	_cleanup_free_ char *hint =
		count ? xasprintf("its oldest is of %s, and `ployzctl volume show %s/%s` lists the "
				  "others",
				  oldest, earlier->ns, volume)
		      : xstrdup("only a standby keeps earlier states, and `ployzctl protect "
				"--dry-run` shows which volumes have one");
	const bool lacks_answer = lookup_report_silent(inventory, nullptr, NEXT_STATUS);

	if (!volume)
		return session_refuse(FAILURE_NOT_FOUND, "run `ployzctl volume ls`",
				      "cannot %s: it has no volume", earlier->what);
	return session_refuse(FAILURE_NOT_FOUND, hint,
			      "cannot %s: volume %s/%s has no state of %s or before%s",
			      earlier->what, earlier->ns, volume, at,
			      lacks_answer ? " on the machines that answer" : "");
}

char **earlier_warnings(const struct earlier *earlier, const struct inventory *inventory)
{
	char **lines = nullptr;

	for (size_t i = 0; i < earlier->count; i++)
		if (earlier->states[i].is_discarded)
			strv_push(&lines,
				  xasprintf("warning: this state of volume %s/%s has writes "
					    "that a restore or a failover has discarded",
					    earlier->ns, earlier->states[i].item->volume));
	if (!states_share_instant(earlier->states, earlier->count))
		strv_push(&lines, xstrdup("warning: the volumes show different instants, so their "
					  "data may not match"));
	for (size_t i = 0; i < inventory->n_machines; i++)
		if (!inventory->machines[i].listed)
			strv_push(&lines, xasprintf("warning: machine %s does not answer, and may "
						    "have a state that is nearer to that time",
						    inventory->machines[i].id));
	return lines;
}

struct fill earlier_fill(const struct volume_state *state, const char *machine)
{
	const struct inventory_item *item = state->item;

	return (struct fill){ .volume = xstrdup(item->volume),
			      .machine = xstrdup(machine),
			      .from = xstrdup(item->machine),
			      .generation = item->generation,
			      .driver = item->copy->driver,
			      .snapshot = xstrdup(item->copy->capture->name),
			      .chosen = true,
			      .temporary = state->moment,
			      .epoch = state->moment ? state->epoch : 0 };
}

/* --- rebuilding */

static int submit_import(const struct earlier *earlier, const struct volume_state *state)
{
	const struct inventory_item *standby = state->item;
	_cleanup_free_ char *taken = time_format(states_time_usec(state, earlier->query.at_usec));
	struct capture snapshot = { .kind = CAPTURE_MANUAL,
				    .name = earlier->snapshot,
				    .revision = state->revision,
				    .taken = taken,
				    .bytes = state->moment->bytes,
				    .rebuilt = true };
	struct volume_change change = { .volumes = (char *[]){ (char *)standby->volume, nullptr },
					.machine = (char *)standby->machine,
					.snapshot = &snapshot,
					.moment = state->moment->generation,
					.driver = standby->copy->driver };
	struct deploy_request request = { .ns = (char *)earlier->ns,
					  .why = earlier->ctl->options.why,
					  .plan_seq = -1,
					  .change = &change };
	const struct submitted submitted =
		submit_step(earlier->ctl, SUBJECT_VOLUME_IMPORT, &request);

	return submitted.succeeded ? 0 : submitted.code ?: EXIT_FAILED;
}

static int name_snapshot(const struct earlier *earlier, struct fill *fill)
{
	_cleanup_(inventory_clear) struct inventory inventory = {};
	const int code = lookup_copies(earlier->ctl, earlier->ns, fill->volume, INVENTORY_STATES,
				       &inventory);
	const struct inventory_item *item =
		code ? nullptr
		     : inventory_snapshot(&inventory, fill->volume, earlier->snapshot, fill->from);

	if (!item)
		return code
			       ?: lookup_no_snapshot(&inventory, earlier->ns, fill->volume,
						     earlier->snapshot);
	free(fill->snapshot);
	fill->snapshot = xstrdup(earlier->snapshot);
	fill->generation = item->generation;
	return 0;
}

/* The history of the volume shows this name. */
static char *snapshot_name(uint64_t usec)
{
	const time_t seconds = (time_t)(usec / 1'000'000);
	_cleanup_free_ char *id = id_new();
	char time[32] = "";
	struct tm tm;

	if (gmtime_r(&seconds, &tm))
		strftime(time, sizeof(time), "%Y%m%d-%H%M%S", &tm);
	return xasprintf("state-%s-%.6s", time, id);
}

int earlier_rebuild(struct earlier *earlier, struct fill *fills, size_t n_fills)
{
	int code = 0;

	for (size_t i = 0; !code && i < n_fills; i++) {
		const struct volume_state *state = earlier_get(earlier, fills[i].volume);

		if (!state || !state->moment)
			continue;
		if (!earlier->snapshot)
			earlier->snapshot =
				snapshot_name(states_time_usec(state, earlier->query.at_usec));
		terminal_line(stderr, "rebuilding that state of volume %s/%s on machine %s",
			      earlier->ns, fills[i].volume, state->item->machine);
		code = submit_import(earlier, state) ?: name_snapshot(earlier, &fills[i]);
		if (!code && earlier->ctl->signalled)
			code = EXIT_INTERRUPTED;
	}
	return code;
}

/* A deploy that continues without this command may still read them. */
static void remove_snapshots(const struct earlier *earlier)
{
	_cleanup_(inventory_clear) struct inventory inventory = {};

	if (earlier->ctl->ended || earlier->ctl->signalled ||
	    lookup_copies(earlier->ctl, earlier->ns, nullptr, INVENTORY_STATES, &inventory)) {
		terminal_line(stderr, "note: snapshot %s of namespace %s is deleted within a day",
			      earlier->snapshot, earlier->ns);
		return;
	}
	for (size_t i = 0; i < inventory.n_items; i++) {
		const struct inventory_item *item = &inventory.items[i];
		_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

		if (item->state == ITEM_SNAPSHOT && !item->copy->capture->written &&
		    streq(item->copy->capture->name, earlier->snapshot) &&
		    deletion_remove_copy(earlier->ctl, item, &failure) < 0)
			terminal_line(stderr,
				      "warning: snapshot %s of volume %s/%s stays for a day: %s",
				      earlier->snapshot, item->ns, item->volume,
				      failure.message ?: "interrupted");
	}
}

void earlier_clear(struct earlier *earlier)
{
	if (earlier->snapshot)
		remove_snapshots(earlier);
	free(steal(earlier->snapshot));
	free(steal(earlier->states));
	earlier->count = 0;
}
