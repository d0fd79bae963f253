/* Lists what is protected and what is not, each with its command (pure decision). */
#include "lib/model/recovery/offsite.h"
#include "lib/model/rules/bound.h"
#include "lib/model/rules/mounts.h"
#include "ployzctl/automation/protect/protect.h"
#include "ployzctl/client/workload/pacing.h"

#define NEXT_PROTECT "run `ployzctl protect`"
#define NEXT_MACHINE "run `ployzctl machine add USER@HOST`"
#define NEXT_FAILOVER "if its machine dies, run `ployzctl failover MACHINE`"

static const struct codec_field protect_item_fields[] = {
	FIELD(struct protect_item, object, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD_KEY(struct protect_item, protected_, "protected", CODEC_BOOL),
	FIELD(struct protect_item, detail, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct protect_item, next, CODEC_STRING),
	FIELD_END,
};
static const struct codec_schema protect_item_schema = SCHEMA(protect_item);
static const struct codec_field protect_list_fields[] = {
	FIELD_LIST(struct protect_list, items, n_items, CODEC_LIST, &protect_item_schema,
		   .flags = CODEC_REQUIRED),
	FIELD_END,
};
const struct codec_schema protect_list_schema = SCHEMA(protect_list);

struct listing {
	const struct protect_state *state;
	const struct status *status;
	const struct problem_list *problems;
	struct protect_list *list;
	size_t machines;
	uint64_t now_usec;
};

/* Takes ownership of both texts. */
static void add(const struct listing *l, const char *object, bool protected_, char *detail,
		char *next)
{
	*array_add(l->list->items, l->list->n_items) =
		(struct protect_item){ .object = xstrdup(object),
				       .detail = detail,
				       .next = next,
				       .protected_ = protected_,
				       .is_usual = protected_ };
}

static struct protect_item *last_item(const struct listing *l)
{
	return &l->list->items[l->list->n_items - 1];
}

static void add_gap(const struct listing *l, const char *object, const char *detail,
		    const char *next)
{
	add(l, object, false, xstrdup(detail), xstrdup(next));
}

/* Adds the item as unprotected, and returns true, if `doctor` has a problem of this kind whose
 * object is `name`. NULL matches all. */
static bool add_problem(const struct listing *l, const char *object, enum problem_kind kind,
			const char *name)
{
	for (size_t i = 0; i < l->problems->n_problems; i++) {
		const struct problem *problem = &l->problems->problems[i];

		if (problem_kind_of(problem) == kind && (!name || streq(problem->object, name))) {
			add_gap(l, object, problem->what, problem->next);
			return true;
		}
	}
	return false;
}

/* The same if the schedule does not run. */
static bool add_stopped(const struct listing *l, const char *object,
			const struct timetable_row *row)
{
	if (!timetable_is_paused(row))
		return add_problem(l, object, PROBLEM_SCHEDULE_ORPHANED, row->name);
	add(l, object, false, xasprintf("schedule %s is paused", row->name),
	    xasprintf("run `ployzctl schedule resume %s`", row->name));
	return true;
}

/* --- replicas and the store */

static void add_healing(const struct listing *l)
{
	const struct timetable_row *row = l->state->heal;
	const struct schedule_record *schedule = timetable_schedule(row);
	_cleanup_free_ char *times = schedule ? schedule_times_text(schedule) : NULL;

	if (!schedule)
		add_gap(l, "replicas", "nothing replaces those of a dead machine", NEXT_PROTECT);
	else if (l->machines == 1)
		add_gap(l, "replicas", "healing needs a second machine", NEXT_MACHINE);
	else if (!add_stopped(l, "replicas", row) &&
		 !add_problem(l, "replicas", PROBLEM_SCHEDULE_FAILED, row->name))
		add(l, "replicas", true,
		    xasprintf("schedule %s replaces those of a dead machine %s", row->name, times),
		    schedule->on_outage ? xasprintf("see `ployzctl schedule show %s`", row->name)
					: xasprintf("to heal within seconds, run `ployzctl "
						    "schedule rm %s` and `ployzctl protect`",
						    row->name));
	last_item(l)->is_usual &= schedule && schedule->on_outage;
}

static void add_bound(const struct listing *l, const char *object, const struct service *service)
{
	_cleanup_free_ char *bond = service_bond(service);

	add(l, object, false,
	    xasprintf("it is not healed, because %s binds it to its machine", bond),
	    xstrdup("if it works on any machine, set `movable: true` (in a Compose file, under "
		    "`x-ployz`), and deploy again"));
}

/* The items of the volumes stand for the services that mount them. */
static void add_unhealed(const struct listing *l, const struct head *head)
{
	const struct release *release = map_get(&l->status->workload.releases, head->ns);

	for (size_t i = 0; release && !head->lineage && i < release->manifest->n_services; i++) {
		const struct service *service = &release->manifest->services[i];
		_cleanup_free_ char *object = xasprintf("service %s/%s", head->ns, service->name);

		if (service_has_volume(service) || service->once || !service->replicas ||
		    service->replicas == REPLICAS_GLOBAL)
			continue;
		if (service_written_path(service))
			add(l, object, false,
			    xasprintf("it is not healed, because it can write to the host path %s",
				      service_written_path(service)),
			    xasprintf("keep that data in a volume; or, if its machine dies, run "
				      "`ployzctl migrate %s/%s --to MACHINE`, which leaves the "
				      "data behind",
				      head->ns, service->name));
		else if (service->update == UPDATE_STOP_FIRST)
			add_gap(l, object, "it is not healed, because it has `update: stop-first`",
				NEXT_FAILOVER);
		else if (service_stays_bound(service))
			add_bound(l, object, service);
		else if (strv_count(service->placement.machines) == 1)
			add_gap(l, object, "its `placement` permits only one machine",
				"name a second one there, and deploy again");
	}
}

static void add_store(const struct listing *l)
{
	_cleanup_(quorum_freep) struct quorum *quorum = status_quorum(l->status);

	if (!quorum)
		add_gap(l, "store", "meshd does not answer", NEXT_STATUS);
	else if (quorum_size(quorum) < 3)
		add_gap(l, "store",
			"it runs on one machine, without which nothing is healed; it needs three",
			l->machines < 3 ? NEXT_MACHINE : "run `ployzctl quorum set 3`");
	else if (!add_problem(l, "store", PROBLEM_MACHINE_UNREACHABLE, NULL) &&
		 !add_problem(l, "store", PROBLEM_QUORUM_UNHEALTHY, NULL))
		add(l, "store", true, xasprintf("it runs on %zu machines", quorum_size(quorum)),
		    xstrdup("see `ployzctl quorum show`"));
}

static void add_stopping_engines(const struct listing *l, bool in_swarm, const char *next)
{
	_cleanup_(strv_freep) char **machines = NULL;
	_cleanup_free_ char *names = NULL;

	for (size_t i = 0; i < l->status->n_observed; i++) {
		const struct observed *o = &l->status->observed[i];
		const json_t *engine = json_object_get(o->answer, "engine");

		if (json_is_false(json_object_get(engine, "live_restore")) &&
		    json_is_true(json_object_get(engine, "swarm")) == in_swarm)
			strv_push(&machines, xstrdup(o->machine));
	}
	if (!machines)
		return;
	names = machines_phrase(machines);
	add(l, "Docker", false,
	    xasprintf("its restart stops the containers of %s%s", names,
		      in_swarm ? ", and swarm mode permits no other setting" : ""),
	    xstrdup(next));
}

/* agentd learns of a new swarm only at Docker's next start, and an older agentd never does. */
static void add_engines(const struct listing *l)
{
	add_stopping_engines(l, true,
			     "before an upgrade of Docker, move the replicas away with `ployzctl "
			     "machine drain MACHINE`");
	add_stopping_engines(
		l, false,
		"there, unless Docker is in a swarm, put `{\"live-restore\": true}` into "
		"/etc/docker/daemon.json beside its other settings, and run `systemctl "
		"reload docker`");
}

/* --- data */

static void add_standby(const struct listing *l, const char *object,
			const struct standby_site *site, const struct timetable_row *row)
{
	_cleanup_free_ char *name = xasprintf("%s/%s", site->ns, site->volume);
	_cleanup_free_ char *age = age_of(site->taken, l->now_usec);
	const struct head *head = snapshot_head(l->status->snapshot, site->ns)->head;
	const struct head_volume *volume = head_volume(head, site->volume, NULL);
	_cleanup_free_ char *times = pacing_text(row, head, volume);
	const struct release *release = map_get(&l->status->workload.releases, site->ns);
	const char *path = services_left_path(release ? release->manifest : NULL, site->volume);
	const char *way = pacing_way(volume);
	uint64_t taken_usec = 0;

	if (add_stopped(l, object, row) || add_problem(l, object, PROBLEM_VOLUME_REWOUND, name) ||
	    add_problem(l, object, PROBLEM_PAUSE_REFUSED, name) ||
	    add_problem(l, object, PROBLEM_STANDBY_STALE, name) ||
	    add_problem(l, object, PROBLEM_FAILOVER_REFUSED, name))
		return;
	if (!age || time_parse(site->taken, &taken_usec) < 0) {
		add(l, object, false, xstrdup("it has no standby yet"),
		    xasprintf("run `ployzctl schedule run %s`", row->name));
		return;
	}
	add(l, object, true,
	    xasprintf("its standby is %s old, and schedule %s refreshes it %s%s%s", age, row->name,
		      times, way ? "; " : "", way ?: ""),
	    path ? xasprintf("if its machine dies, run `ployzctl failover %s --leave-paths`; the "
			     "host path %s has no copy",
			     volume->machine, path)
		 : xstrdup(NEXT_FAILOVER));
	last_item(l)->is_usual = !path;
	last_item(l)->is_paced = pacing_delay_usec(row, head, volume) > 0;
	last_item(l)->is_standby = true;
	last_item(l)->age_usec = l->now_usec - MIN2(taken_usec, l->now_usec);
}

static void add_volume(const struct listing *l, const struct standby_site *site)
{
	_cleanup_free_ char *object = xasprintf("volume %s/%s", site->ns, site->volume);
	const struct head *head = snapshot_head(l->status->snapshot, site->ns)->head;

	if (site->failed && add_problem(l, object, PROBLEM_MACHINE_UNREACHABLE,
					head_volume(head, site->volume, NULL)->machine))
		return;
	switch (site->coverage) {
	case COVERAGE_BRANCH:
		break;
	case COVERAGE_UNUSED:
		add(l, object, false, xstrdup("no service mounts it, so it is not refreshed"),
		    xasprintf("for one copy, run `ployzctl volume standby %s/%s`", site->ns,
			      site->volume));
		break;
	case COVERAGE_SHARED:
		add_gap(l, object, "a shared volume has no standby",
			"give it another `mode`, and deploy again");
		break;
	case COVERAGE_DECLINED:
		add_gap(l, object, "the manifest declines a standby",
			"remove `standby: false` or `backup: false`, and deploy again");
		break;
	case COVERAGE_SCHEDULED:
		add_standby(l, object, site,
			    coverage_schedule(&l->status->timetable, site->ns, site->volume));
		break;
	case COVERAGE_WANTED:
		if (!site->machine)
			add_gap(l, object, site->obstacle.message, site->obstacle.hint);
		else if (!l->state->standby)
			add_gap(l, object, "no schedule keeps a standby", NEXT_PROTECT);
		else
			add_standby(l, object, site, l->state->standby);
		break;
	}
}

static void add_backups(const struct listing *l)
{
	const struct timetable_row *row = map_get(&l->status->timetable.rows, OFFSITE_SCHEDULE);
	const struct offsite_state *offsite = l->status->offsite;

	if (!status_offsite_settings(l->status) || !timetable_schedule(row))
		add_gap(l, "backups", "nothing is saved outside the cluster",
			"run `ployzctl protect --offsite REPOSITORY`");
	else if (add_problem(l, "backups", PROBLEM_OFFSITE_LACKS_DATA, NULL))
		free(steal(last_item(l)->next)); /* the items of that data have the steps */
	else if (!offsite || !offsite->completed_s)
		add_gap(l, "backups", "none is complete yet", "run `ployzctl offsite backup`");
	else if (!add_stopped(l, "backups", row) &&
		 !add_problem(l, "backups", PROBLEM_OFFSITE_OVERDUE, NULL))
		add(l, "backups", true, status_offsite_summary(l->status),
		    xstrdup("see `ployzctl offsite ls`"));
}

static void add_alerts(const struct listing *l)
{
	const struct snapshot *snapshot = l->status->snapshot;
	const char *name = NULL;

	for (size_t i = 0; !name && i < snapshot->n_alerts; i++)
		if (snapshot->alerts[i]->webhook)
			name = snapshot->alerts[i]->name;
	if (!name)
		add_gap(l, "alerts", "nobody is notified of problems",
			"run `ployzctl protect --webhook URL`");
	else if (!add_problem(l, "alerts", PROBLEM_ALERT_UNDELIVERED, NULL))
		add(l, "alerts", true, xasprintf("problems are posted to alert %s", name),
		    xasprintf("try `ployzctl alert test %s`", name));
}

/* --- the list */

static void add_all(const struct listing *l)
{
	add_healing(l);
	for (size_t i = 0; l->machines > 1 && i < l->status->snapshot->n_heads; i++)
		add_unhealed(l, l->status->snapshot->heads[i].head);
	if (l->machines > 1)
		add_store(l);
	for (size_t i = 0; i < l->state->sites.count; i++)
		add_volume(l, &l->state->sites.items[i]);
	for (size_t i = 0; i < l->state->outside.count; i++)
		add_gap(l, l->state->outside.items[i].key,
			"no standby or backup has it, and its service is not healed",
			l->state->outside.items[i].value);
	for (char **name = l->state->image_data; name && *name; name++) {
		_cleanup_free_ char *object = xasprintf("volume %s", *name);

		add_gap(l, object,
			"a VOLUME of an image has no standby, and its service is not healed",
			"mount a named volume there; `ployzctl plan` then names the steps");
	}
	add_engines(l);
	add_backups(l);
	add_alerts(l);
}

struct protect_list *protect_list_make(const struct protect_state *state,
				       const struct problem_list *problems, uint64_t now_usec)
{
	struct protect_list *list = codec_new(&protect_list_schema);
	_cleanup_(strv_freep) char **machines = snapshot_machines(state->status.snapshot);

	add_all(&(struct listing){ state, &state->status, problems, list, strv_count(machines),
				   now_usec });
	return list;
}
