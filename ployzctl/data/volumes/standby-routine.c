/* The due run of a schedule that refreshes the standbys frequently. It renews those of unchanged
 * volumes, and only submits the other refreshes, so that no namespace waits for another. A refresh
 * that fails is tried again by the next run, and `doctor` reports a standby that grows old. */
#include "ployzctl/data/volumes/volumes.h"

/* A namespace has one lease. A refresh waits for at most this long for a deploy, or for the refresh
 * of its standbys on another machine. */
static constexpr uint64_t TURNS_USEC = 20'000'000;
static constexpr uint64_t TURN_POLL_USEC = 500'000;

struct routine {
	struct ployzctl *ctl;
	const struct timetable *timetable;
	struct inventory all; /* with the stamps */
	char **current;	      /* NS/VOLUME of the standbys that were renewed */
	char **deferred;      /* the namespaces that are planned when their deploy has ended */
	char **busy;	      /* the namespaces whose lease is held */
	bool has_first_copy;  /* one is being made; the next waits, so that both find room */
	struct refresh {
		char *ns;
		struct capture_request capture;
		uint64_t oldest_usec; /* of its standbys */
		bool is_done;
	} *refreshes;
	size_t count;
	int code; /* the first that is not 0 */
};

static void routine_clear(struct routine *routine)
{
	for (size_t i = 0; i < routine->count; i++) {
		free(routine->refreshes[i].ns);
		codec_clear(&capture_request_schema, &routine->refreshes[i].capture);
	}
	free(routine->refreshes);
	strv_free(routine->current);
	strv_free(routine->busy);
	strv_free(routine->deferred);
	inventory_clear(&routine->all);
}

static void note(struct routine *routine, int code)
{
	routine->code = routine->code ?: code;
}

/* --- unchanged volumes */

/* A standby whose renewal fails is refreshed. */
static int renew_unchanged(struct routine *routine)
{
	const struct inventory *all = &routine->all;
	_cleanup_(answers_clear) struct answers answers = {};
	_cleanup_(strv_freep) char **asked = nullptr;

	for (const struct inventory_item *live = all->items; live < all->items + all->n_items;
	     live++) {
		const struct inventory_item *standby =
			standby_if_current(all, live, time_now_usec());

		if (!standby)
			continue;
		strv_push(&asked, xasprintf("%s/%s", live->ns, live->volume));
		answers_ask(routine->ctl, &answers, SUBJECT_COPY_RENEW, standby->machine,
			    &(struct volume_renew){ (char *)live->ns, (char *)live->volume,
						    standby->generation, live->copy->stamp,
						    live->copy->stamped },
			    REQUEST_USEC);
	}
	if (await_answers(routine->ctl, &answers) < 0)
		return await_report(routine->ctl, nullptr);
	for (size_t i = 0; asked && i < answers.count; i++) {
		const struct volume_step *step = answers.items[i].value;

		if (step && step->state == VOLUME_STEP_DONE)
			strv_push(&routine->current, xstrdup(asked[i]));
	}
	return 0;
}

static bool is_current(const struct routine *routine, const char *ns, const char *volume)
{
	_cleanup_free_ char *name = xasprintf("%s/%s", ns, volume);

	return strv_contains(routine->current, name);
}

static bool may_want_standby(const struct head_volume *volume)
{
	return volume->mode != VOLUME_SHARED && !volume->unsaved;
}

static bool may_need_refresh(const struct routine *routine, const struct head *head)
{
	for (size_t i = 0; head->n_services && !head->lineage && i < head->n_volumes; i++)
		if (may_want_standby(&head->volumes[i]) &&
		    !is_current(routine, head->ns, head->volumes[i].name))
			return true;
	return false;
}

/* --- the others */

static const char *stamp_of(const struct routine *routine, const struct standby_site *site)
{
	for (size_t i = 0; i < routine->all.n_items; i++) {
		const struct inventory_item *item = &routine->all.items[i];

		if (item->state == ITEM_LIVE && streq(item->ns, site->ns) &&
		    streq(item->volume, site->volume))
			return item->copy->stamp;
	}
	return nullptr;
}

static bool may_make_first_copy(const struct head *head)
{
	for (size_t i = 0; head->open && head->open->yields && i < head->n_volumes; i++)
		if (may_want_standby(&head->volumes[i]) && !head->volumes[i].standbys)
			return true;
	return false;
}

/* All volumes that go to the machine are taken at one instant if one of them has changed. */
static void add_refresh(struct routine *routine, const struct standby_sites *sites,
			const struct pairs *chosen, const char *machine)
{
	struct refresh refresh = { .capture = { .kind = CAPTURE_STANDBY,
						.name = xstrdup(STANDBY_NAME),
						.machine = xstrdup(machine),
						.yields = true,
						.routine = true },
				   .oldest_usec = UINT64_MAX };
	const bool first_waits = routine->has_first_copy;
	bool has_changed = false;

	for (const struct standby_site *site = sites->items; site < sites->items + sites->count;
	     site++) {
		const uint64_t usec = time_or_zero(site->taken);

		if (!streq(pairs_get(chosen, site->volume), machine) ||
		    (!site->taken && first_waits))
			continue;
		routine->has_first_copy |= !usec;
		has_changed |= !is_current(routine, site->ns, site->volume);
		refresh.oldest_usec = MIN2(refresh.oldest_usec, usec);
		strv_push(&refresh.capture.volumes, xstrdup(site->volume));
		if (stamp_of(routine, site))
			pairs_add(&refresh.capture.stamps, site->volume, stamp_of(routine, site));
	}
	refresh.ns = xstrdup(sites->items->ns);
	refresh.is_done = !has_changed;
	*array_add(routine->refreshes, routine->count) = refresh;
}

/* Without `snapshot`, it reads a new one. */
static void plan_namespace(struct routine *routine, const struct snapshot *snapshot, const char *ns)
{
	_cleanup_(inventory_clear) struct inventory inventory = { .snapshot = snapshot };
	_cleanup_(standby_sites_clear) struct standby_sites sites = { .leaves_room_check = true };
	_cleanup_(pairs_free) struct pairs chosen = {};
	_cleanup_(strv_freep) char **machines = nullptr;
	const int code = lookup_copies(routine->ctl, ns, nullptr, INVENTORY_STATES, &inventory);
	const struct snapshot_head *at = code ? nullptr : snapshot_head(inventory.snapshot, ns);

	note(routine, code);
	if (!at || !may_need_refresh(routine, at->head))
		return;
	note(routine, standby_turn_choose(routine->ctl, routine->timetable, &inventory, at->head,
					  &sites, &chosen));
	for (size_t i = 0; i < chosen.count; i++)
		strv_push_unique(&machines, xstrdup(chosen.items[i].value));
	for (char **machine = machines; machine && *machine; machine++)
		add_refresh(routine, &sites, &chosen, *machine);
}

static bool has_failed(const struct head *head)
{
	for (size_t i = 0; i < head->n_volumes; i++)
		if (head->volumes[i].standby_failure)
			return true;
	return false;
}

static void plan_namespaces(struct routine *routine, bool failed)
{
	const struct snapshot *snapshot = routine->all.snapshot;

	for (size_t i = 0;
	     i < snapshot->n_heads && !routine->ctl->ended && !routine->ctl->signalled; i++) {
		const struct head *head = snapshot->heads[i].head;

		if (has_failed(head) != failed || !may_need_refresh(routine, head))
			continue;
		/* Another deploy may be moving the volumes. */
		if (strv_contains(routine->busy, head->ns) && !head->routine)
			strv_push(&routine->deferred, xstrdup(head->ns));
		else
			plan_namespace(routine, snapshot, head->ns);
	}
}

static void plan_deferred(struct routine *routine)
{
	_cleanup_(strv_freep) char **deferred = steal(routine->deferred);

	for (char **ns = deferred; ns && *ns; ns++)
		if (strv_contains(routine->busy, *ns))
			strv_push(&routine->deferred, xstrdup(*ns));
		else
			plan_namespace(routine, nullptr, *ns);
}

static int submit(struct ployzctl *ctl, struct refresh *refresh)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *id = id_new();
	const struct deploy_request request = { .deploy = id,
						.ns = refresh->ns,
						.from = (char *)ctl->machine,
						.plan_seq = -1,
						.capture = &refresh->capture };
	const int code = capture_check_backups(ctl, refresh->ns, refresh->capture.volumes);

	refresh->is_done = true;
	if (code || await_answer(ctl, SUBJECT_VOLUME_SNAPSHOT, &request, CHANGE_USEC, nullptr,
				 &failure) < 0)
		return code ?: await_report(ctl, &failure);
	return 0;
}

/* A lease that has expired is free, and the refresh then closes the deploy that has left it. */
static int read_leases(struct routine *routine)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(lease_list_freep) struct lease_list *list = nullptr;

	if (await_answer(routine->ctl, SUBJECT_LEASE_LIST, &(struct lease_list_request){},
			 REQUEST_USEC, &list, &failure) < 0)
		return await_report(routine->ctl, &failure);
	strv_free(steal(routine->busy));
	for (size_t i = 0; i < list->n_leases; i++)
		if (list->leases[i].lease.state == LEASE_HELD && list->leases[i].free_in_ms)
			strv_push(&routine->busy, xstrdup(list->leases[i].lease.ns));
	return 0;
}

/* Submits the first waiting refresh of each free namespace. Returns whether one is still waiting.
 */
static bool submit_round(struct routine *routine)
{
	bool waits = false;

	plan_deferred(routine);
	for (struct refresh *r = routine->refreshes; r < routine->refreshes + routine->count; r++) {
		if (r->is_done || strv_contains(routine->busy, r->ns)) {
			waits |= !r->is_done;
			continue;
		}
		note(routine, submit(routine->ctl, r));
		strv_push(&routine->busy, xstrdup(r->ns));
	}
	return waits || routine->deferred;
}

static int by_age(const void *a, const void *b)
{
	const struct refresh *x = a, *y = b;

	return (x->oldest_usec > y->oldest_usec) - (x->oldest_usec < y->oldest_usec);
}

static int submit_all(struct routine *routine)
{
	const uint64_t deadline_usec = boot_now_usec() + TURNS_USEC;
	int code = 0;

	if (routine->count)
		qsort(routine->refreshes, routine->count, sizeof(*routine->refreshes), by_age);
	while (!code && submit_round(routine) && boot_now_usec() < deadline_usec)
		code = await_pause(routine->ctl, TURN_POLL_USEC) < 0
			       ? await_report(routine->ctl, nullptr)
			       : read_leases(routine);
	return code;
}

int standby_routine_run(struct ployzctl *ctl, const struct timetable *timetable,
			const struct snapshot *snapshot)
{
	_cleanup_(routine_clear) struct routine routine = { .ctl = ctl,
							    .timetable = timetable,
							    .all = { .snapshot = snapshot,
								     .with_stamps = true } };
	const int code = lookup_copies(ctl, nullptr, nullptr, INVENTORY_STATES, &routine.all)
				 ?: renew_unchanged(&routine) ?: read_leases(&routine);

	if (code)
		return code;
	for (size_t i = 0; i < snapshot->n_heads; i++)
		routine.has_first_copy |=
			strv_contains(routine.busy, snapshot->heads[i].head->ns) &&
			may_make_first_copy(snapshot->heads[i].head);
	/* A first copy that keeps failing must not take the turn of the others. */
	plan_namespaces(&routine, false);
	plan_namespaces(&routine, true);
	return submit_all(&routine) ?: routine.code;
}
