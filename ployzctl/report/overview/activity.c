/* Adds to an overview what runs, has failed, is scheduled and has changed (pure). */
#include "ployzctl/core/dev-hints.h"
#include "ployzctl/core/quotes.h"
#include "ployzctl/report/overview/overview.h"

#define RECENT_USEC (24 * 3600 * 1000000ull)
#define CHANGES_URGENT ((size_t)3) /* the cause of an incident is often one of the last changes */

static const struct deploy *record_of(const struct status *status, const char *deploy)
{
	for (size_t i = status->records ? status->records->count : 0; i-- > 0;)
		if (streq(status->records->items[i]->deploy, deploy))
			return status->records->items[i];
	return NULL;
}

/* --- open deploys and held leases */

static const struct lease_view *held_lease(const struct status *status, const char *ns)
{
	for (size_t i = 0; status->leases && i < status->leases->n_leases; i++) {
		const struct lease_view *view = &status->leases->leases[i];

		if (streq(view->lease.ns, ns) && (view->error || view->lease.state == LEASE_HELD))
			return view;
	}
	return NULL;
}

static enum overview_lease lease_seen(const struct lease_view *view)
{
	if (view->error)
		return LEASE_SEEN_UNKNOWN;
	return view->quiet_ms >= (int64_t)(LEASE_TERM_USEC / 1000) ? LEASE_SEEN_EXPIRED
								   : LEASE_SEEN_HELD;
}

/* The leases of the quorum and of the certificates are not those of a namespace. */
static char *operation_step(const struct overview_operation *item)
{
	if (!name_valid(item->ns))
		return NULL;
	if (item->observed_lease == LEASE_SEEN_FREE || item->observed_lease == LEASE_SEEN_EXPIRED)
		return xasprintf("the next deploy takes over; `ployzctl deploy sweep %s` cleans up "
				 "now",
				 item->ns);
	if (!item->deploy)
		return xasprintf("run `ployzctl lease show %s`", item->ns);
	return xasprintf("wait for it with `ployzctl deploy attach %s`, or end it with `ployzctl "
			 "deploy cancel %s`; if its machine is down, run `ployzctl lease break %s`",
			 item->deploy, item->deploy, item->ns);
}

/* `holder` is a lease, or the same fields of an open deploy. */
static void add_operation(struct overview *overview, const struct status *status,
			  const struct lease *holder, enum overview_lease seen)
{
	const struct deploy *record = record_of(status, holder->deploy);
	struct overview_operation item = {
		.ns = xstrdup(holder->ns),
		.deploy = xstrdup(holder->deploy),
		.verb = xstrdup(holder->verb),
		.operator_ = xstrdup(holder->operator_),
		.why = record ? xstrdup(record->why) : NULL,
		.machine = xstrdup(holder->machine),
		.since = xstrdup(holder->since),
		.status_phase = record ? xstrdup(deploy_phase_names[record->phase]) : NULL,
		.observed_lease = seen,
	};

	item.next = operation_step(&item);
	overview_add(overview, PART_OPERATIONS, &item, true);
}

static void add_open_deploy(struct overview *overview, const struct status *status,
			    const struct head *head)
{
	const struct open_deploy *open = head->open;
	const struct lease_view *view = held_lease(status, head->ns);
	const struct lease holder = { .ns = head->ns,
				      .machine = open->machine,
				      .operator_ = open->operator_,
				      .deploy = open->deploy,
				      .verb = open->verb,
				      .since = open->since };
	const bool known = status->leases && !status->snapshot->mirror && !(view && view->error);

	if (!view || !streq(view->lease.deploy, open->deploy))
		add_operation(overview, status, &holder,
			      known ? LEASE_SEEN_FREE : LEASE_SEEN_UNKNOWN);
}

static void add_operations(struct overview *overview, const struct status *status)
{
	for (size_t i = 0; status->leases && i < status->leases->n_leases; i++) {
		const struct lease_view *view = &status->leases->leases[i];

		if (overview_covers(overview, view->lease.ns) &&
		    (view->error || view->lease.state == LEASE_HELD))
			add_operation(overview, status, &view->lease, lease_seen(view));
	}
	for (size_t i = 0; i < status->snapshot->n_heads; i++) {
		const struct head *head = status->snapshot->heads[i].head;

		if (head->open && overview_covers(overview, head->ns))
			add_open_deploy(overview, status, head);
	}
}

/* --- failed deploys */

static void add_failure(struct overview *overview, const struct deploy *record, bool superseded,
			bool urgent)
{
	const struct error *error = record->failure;
	const struct overview_failure item = {
		.ns = xstrdup(record->ns),
		.deploy = xstrdup(record->deploy),
		.verb = xstrdup(record->verb),
		.operator_ = xstrdup(record->operator_),
		.why = xstrdup(record->why),
		.at = xstrdup(record->at),
		.reason = error ? quotes_insert(error->message) : NULL,
		.next = error && !superseded ? dev_hints_rewrite(next_logs(), error->hint) : NULL,
		.has_effects = deploy_has_effects(record),
		.has_output = record->aborted != NULL,
		.superseded = superseded,
	};

	overview->totals.status_failed += urgent;
	overview_add(overview, PART_FAILURES, &item, urgent);
}

/* An older failure stays while it is the last attempt to change a namespace that exists. */
static void add_failures(struct overview *overview, const struct status *status)
{
	_cleanup_(map_clear_borrowed) struct map failed = MAP_INIT;

	for (size_t i = status->records ? status->records->count : 0; i-- > 0;) {
		struct deploy *record = status->records->items[i];
		const struct snapshot_head *at = NULL;
		bool superseded = false, last = false;

		if (!overview_covers(overview, record->ns) || !deploy_has_failed(record))
			continue;
		at = snapshot_head(status->snapshot, record->ns);
		superseded = record_is_superseded(status->records, record);
		last = !map_put(&failed, record->ns, record) && !superseded;
		if (time_or_zero(record->at) + RECENT_USEC > status->now_usec ||
		    (last && at && !head_is_empty(at->head)))
			add_failure(overview, record, superseded, last);
	}
}

/* --- schedules */

static bool is_about(const struct schedule_record *schedule, const char *ns)
{
	_cleanup_free_ char *job = xasprintf("%s/", ns);

	return str_starts(schedule->name, job) || strv_contains(schedule->namespaces, ns) ||
	       strv_contains(schedule->namespaces, EVERY_NAMESPACE);
}

static char *time_of(int64_t time_s)
{
	return time_s == TIMES_NEVER ? NULL : time_format((uint64_t)time_s * 1000000);
}

static void add_schedule(struct overview *overview, const struct timetable_row *row)
{
	const struct schedule_record *schedule = timetable_schedule(row);
	const struct schedule_run *run = schedule_last_run(timetable_state(row));
	const struct overview_schedule item = {
		.name = xstrdup(row->name),
		.times = times_text(schedule->times),
		.command = schedule->command ? strv_join(schedule->command, " ") : NULL,
		.due = time_of(status_next_due(row)),
		.paused = timetable_is_paused(row),
		.status_run = run ? status_run_text(run) : NULL,
		.status_run_at = run ? time_of(run->due_s) : NULL,
	};

	overview_add(overview, PART_SCHEDULES, &item,
		     run && run->outcome != RUN_SUCCEEDED && run->outcome != RUN_RUNNING);
}

static void add_schedules(struct overview *overview, const struct timetable *timetable)
{
	_cleanup_(strv_freep) char **names = schedules_names(timetable);

	for (char **name = names; name && *name; name++) {
		const struct timetable_row *row = map_get(&timetable->rows, *name);

		if (!overview->ns || is_about(timetable_schedule(row), overview->ns))
			add_schedule(overview, row);
	}
}

/* --- changes */

/* Takes `what`. */
static void add_change(struct overview *overview, const char *at, const char *operator_,
		       const char *why, char *what)
{
	const struct overview_change item = { xstrdup(at), xstrdup(operator_), what, xstrdup(why) };

	overview_add(overview, PART_CHANGES, &item, false);
}

static char *revision_text(const char *ns, int64_t revision, const char *verb, const char *deploy)
{
	return xasprintf("namespace %s, revision %lld: %s %s", ns, (long long)revision,
			 verb ?: "deploy", deploy ?: "-");
}

/* The current revision is in the log also when the records have expired or cannot be read. */
static void add_revisions(struct overview *overview, const struct status *status)
{
	for (size_t i = 0; i < status->snapshot->n_heads; i++) {
		const struct head *head = status->snapshot->heads[i].head;

		if (head->revision && overview_covers(overview, head->ns))
			add_change(
				overview, head->at, head->operator_, head->why,
				revision_text(head->ns, head->revision, head->verb, head->deploy));
	}
	for (size_t i = 0; status->records && i < status->records->count; i++) {
		const struct deploy *record = status->records->items[i];
		const struct snapshot_head *at = snapshot_head(status->snapshot, record->ns);

		if (record->changed && at && overview_covers(overview, record->ns) &&
		    !streq(at->head->deploy, record->deploy))
			add_change(overview, record->at, record->operator_, record->why,
				   revision_text(record->ns, record->revision, record->verb,
						 record->deploy));
	}
}

/* certd stores its keys as secrets, which are no operator's change. */
static void add_secrets(struct overview *overview, const struct keyring *keyring)
{
	for (struct map_item *i = NULL; (i = map_next(&keyring->secrets, i));) {
		const struct secret *secret = i->value;
		const struct secret_version *last = secret_version(secret, 0);

		if (last && overview_covers(overview, secret->ns) &&
		    !streq(secret->ns, TLS_NAMESPACE))
			add_change(overview, last->since, last->operator_, NULL,
				   xasprintf("secret %s/%s set to version %lld", secret->ns,
					     secret->name, (long long)last->version));
	}
}

/* A machine writes its own record when it joins; that is no operator's change either. */
static void add_members(struct overview *overview, const struct snapshot *snapshot,
			const struct pairs *written)
{
	for (size_t i = 0; i < snapshot->n_members; i++) {
		const struct member *member = snapshot->members[i];

		if (member->operator_)
			add_change(overview, pairs_get(written, member->id), member->operator_,
				   member->why,
				   xasprintf("machine %s changed, now %s", member->id,
					     life_cycle_names[member->life_cycle]));
	}
}

static int compare_changes(const void *a, const void *b)
{
	const struct overview_change *x = a, *y = b;

	return strcmp(y->at ?: "", x->at ?: "") ?: strverscmp(y->what, x->what);
}

static void add_changes(struct overview *overview, const struct status *status,
			const struct pairs *written)
{
	const size_t *count = &overview->counts[PART_CHANGES];

	add_revisions(overview, status);
	add_secrets(overview, &status->keyring);
	add_members(overview, status->snapshot, written);
	if (*count)
		qsort(overview->changes, *count, sizeof(*overview->changes), compare_changes);
	overview->urgent[PART_CHANGES] = MIN2(*count, CHANGES_URGENT);
}

void overview_add_activity(struct overview *overview, const struct status *status,
			   const struct pairs *written)
{
	add_operations(overview, status);
	add_failures(overview, status);
	add_schedules(overview, &status->timetable);
	add_changes(overview, status, written);
}
