/* Serves meshd.quorum.plan and meshd.quorum.progress.
 *
 * For a plan, every machine and the store are queried, and choose.c decides. Progress is requested
 * from the coordinator of the change. */
#include "meshd/quorum/change.h"

#include "lib/model/recovery/offsite.h"

#define CHANGING_USEC (120 * 1000000ull) /* a longer change does not run normally */
#define SETTLING_USEC (15 * 1000000ull)	 /* in which the daemons load a changed store */
#define MEMBERS_USEC 10000000ull	 /* time limit for reading current member records */
#define MEMBERS_POLL_USEC 50000ull
/* After a join, planning is retried for STEP_DEADLINE_USEC while a candidate is not ready. */
#define GROWTH_POLL_USEC 1000000ull
/* A command that uses the off-site repository renews its entry every few seconds. */
#define BACKUP_SILENT_USEC (60 * 1000000ULL)
/* Limit on concurrent calls per verb. Any operator may make these calls, which share the direct
 * connections with quorum changes. */
#define REQUESTS_MAX 8

struct planning {
	LIST_ENTRY(planning) entry;
	struct meshd *meshd;
	/* NULL if the plan was triggered by a join; such a plan is executed at once. */
	struct bus_call *call;
	char *operator_; /* the operator who invited the joining machine */
	uint64_t began;	 /* when planning began (boot-time clock) */
	uint64_t joined; /* when the join ended (boot-time clock) */
	struct timer *timer;
	struct timer *repeat; /* retries the planning that follows a join, or NULL */
	struct batch *batch;
	struct bus_request *read; /* of the state of the off-site backups */
	bool postponed;		  /* until a backup has ended */
};

static struct planning *planning_new(struct meshd *meshd, struct bus_call *call, loop_fn done)
{
	struct planning *planning = xcalloc(1, sizeof(*planning));

	planning->meshd = meshd;
	planning->call = call;
	planning->began = boot_now_usec();
	planning->timer = timer_new(meshd->loop, done, planning);
	planning->batch = batch_new(meshd, done, planning);
	LIST_INSERT_HEAD(&meshd->tracker->plannings, planning, entry);
	return planning;
}

static void planning_free(struct planning *planning)
{
	LIST_REMOVE(planning, entry);
	batch_free(planning->batch);
	bus_request_cancel(planning->read);
	timer_free(planning->timer);
	timer_free(planning->repeat);
	free(planning->operator_);
	free(planning);
}

static void refuse_growth(struct tracker *tracker, const struct failure *failure)
{
	log_notice("%s; run `ployzctl quorum set 3` later", failure->message);
	free(tracker->not_grown);
	tracker->not_grown = xstrdup(failure->message);
}

static void planning_end(struct planning *planning, const struct failure *failure,
			 const void *answer)
{
	if (planning->call && failure)
		bus_call_fail(planning->call, failure);
	else if (planning->call)
		bus_call_ok(planning->call, answer);
	else if (failure)
		refuse_growth(planning->meshd->tracker, failure);
	planning_free(planning);
}

/* Refuses the call if too many calls with the same verb are running. */
static bool admit(const struct meshd *meshd, struct bus_call *call)
{
	enum subject_id subject = bus_call_subject(call);
	const struct planning *planning;
	size_t count = 0;

	LIST_FOREACH (planning, &meshd->tracker->plannings, entry)
		count += planning->call && bus_call_subject(planning->call) == subject;
	if (count < REQUESTS_MAX)
		return true;
	bus_call_failf(call, FAILURE_REFUSED, "repeat the command",
		       "cannot serve request %s: %zu requests of this kind are still running",
		       subject_verb(subject), count);
	return false;
}

void planning_free_all(struct tracker *tracker)
{
	while (!LIST_EMPTY(&tracker->plannings))
		planning_free(LIST_FIRST(&tracker->plannings));
}

/* --- building the plan from the answers */

static void add_machine(struct quorum_plan *plan, const struct planning *planning,
			const char *machine, const char *name)
{
	const struct meshd *meshd = planning->meshd;
	const struct member *member =
		meshd->mesh ? map_get(&meshd->mesh->members, machine) : meshd->member;
	const struct contact *contact =
		meshd->mesh ? map_get(&meshd->mesh->contacts, machine) : NULL;
	const struct store_probe *probe = batch_answer(planning->batch, machine, DIRECT_PROBE);
	const struct quorum_sync *sync = batch_answer(planning->batch, machine, DIRECT_SYNC);

	if (member && member->life_cycle == MACHINE_REMOVED && !streq(machine, meshd->machine) &&
	    !quorum_seat(plan->current, machine))
		return;
	*array_add(plan->machines, plan->n_machines) = (struct probed_machine){
		.machine = xstrdup(machine),
		.name = xstrdup(member ? member_name(member)
				: name ? name
				       : machine),
		.region = member ? xstrdup(member->region) : NULL,
		.closed = meshd->mesh && member && member->region &&
			  map_get(&meshd->mesh->closed, member->region),
		.zone = member ? xstrdup(member->zone) : NULL,
		.life_cycle = member ? member->life_cycle : MACHINE_JOINING,
		.rtt_usec = contact ? (int64_t)contact->reach.least_usec : 0,
		.probe = probe ? codec_copy(&store_probe_schema, probe) : NULL,
	};
	if (!sync || !sync->change || plan->running || !quorum_seat(plan->current, machine))
		return;
	plan->running = codec_new(&change_ref_schema);
	plan->running->coordinator = xstrdup(machine);
	plan->running->id = xstrdup(sync->change);
}

static int by_name(const void *a, const void *b)
{
	return strverscmp(((const struct probed_machine *)a)->name,
			  ((const struct probed_machine *)b)->name);
}

static struct quorum_plan *observed(const struct planning *planning)
{
	const struct meshd *meshd = planning->meshd;
	const struct mesh_peers *peers = meshd->mesh ? meshd->mesh->peers : NULL;
	struct quorum_plan *plan = codec_new(&quorum_plan_schema);

	if (meshd->marker) {
		plan->cluster = xstrdup(meshd->marker->cluster);
		plan->store = xstrdup(meshd->marker->store);
	}
	plan->current = note_share(meshd->tracker->note->current, NULL);
	add_machine(plan, planning, meshd->machine, meshd->name);
	for (size_t i = 0; peers && i < peers->n_peers; i++)
		add_machine(plan, planning, peers->peers[i].machine, peers->peers[i].name);
	qsort(plan->machines, plan->n_machines, sizeof(*plan->machines), by_name);
	for (size_t i = 0; i < STREAMS_COUNT; i++)
		if (!failure_is_set(&planning->batch->items[i]->failure) &&
		    !stream_is_leaderless(planning->batch->items[i]->json))
			replicas_stream(streams_rows[i].name, planning->batch->items[i]->json,
					plan->current, array_add(plan->streams, plan->n_streams));
	return plan;
}

/* Adds the fields that choose.c leaves unset: random ids, and the seats' keys and endpoints. */
static void complete(struct quorum_order *order, const struct meshd *meshd)
{
	const struct mesh *mesh = meshd->mesh;
	struct quorum *next = order->next;

	order->id = id_new();
	next->store = xstrdup(meshd->marker->store);
	if (!next->cluster)
		next->cluster = id_new();
	for (size_t i = 0; i < next->n_seats; i++) {
		struct seat *seat = &next->seats[i];
		const struct mesh_peer *peer =
			mesh ? mesh_peers_find(mesh->peers, seat->machine) : NULL;

		if (!seat->id)
			seat->id = id_new();
		if (!mesh || (!peer && !streq(seat->machine, meshd->machine)))
			continue;
		free(seat->public_key);
		seat->public_key = xstrdup(peer ? peer->public_key : mesh->public_key);
		strv_free(seat->endpoints);
		seat->endpoints = strv_copy(peer ? peer->endpoints : mesh->endpoints);
	}
}

/* Whether a join is in progress; with `growing`, only a join that will trigger a plan counts. */
static bool has_arriving_guest(const struct guests *guests, bool growing)
{
	for (size_t i = 0; guests && i < guests->n_list; i++)
		if (guests->list[i].machine && !guests->list[i].ended &&
		    (!growing || guests->list[i].grow_for))
			return true;
	return false;
}

static struct planning *observe(struct meshd *meshd, struct bus_call *call);

/* A migration would interrupt a join, so the plan waits until the last join has ended. */
static void plan_growth(struct meshd *meshd, uint64_t joined)
{
	struct tracker *tracker = meshd->tracker;
	struct planning *planning;

	if (!tracker->grow_for || has_arriving_guest(meshd->guests, false))
		return;
	if (planning_may_grow(meshd)) {
		planning = observe(meshd, NULL);
		planning->operator_ = xstrdup(tracker->grow_for);
		planning->joined = joined;
	}
	free(steal(tracker->grow_for));
}

static void repeat_growth(void *userdata)
{
	struct planning *planning = userdata;

	planning_request_growth(planning->meshd, planning->operator_);
	plan_growth(planning->meshd, planning->joined);
	planning_free(planning);
}

static void decide(struct planning *planning)
{
	static const struct quorum_request three = { .verb = QUORUM_SET, .count = 3 };
	struct meshd *meshd = planning->meshd;
	_cleanup_(quorum_plan_freep) struct quorum_plan *plan = observed(planning);
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	int r = choose_order(plan, planning->call ? bus_call_request(planning->call) : &three,
			     meshd->machine, &failure);

	if (r < 0 && !planning->call && candidate_may_improve(plan) &&
	    boot_now_usec() - planning->joined < STEP_DEADLINE_USEC) {
		log_info("%s; retrying in 1 s", failure.message);
		planning->repeat = timer_new(meshd->loop, repeat_growth, planning);
		timer_arm(planning->repeat, GROWTH_POLL_USEC);
		return;
	}
	if (r >= 0 && plan->order)
		complete(plan->order, meshd);
	if (r >= 0 && plan->order && !planning->call) {
		plan->order->operator_ = xstrdup(planning->operator_);
		r = change_begin(meshd, plan->order, &failure);
	}
	planning_end(planning, r < 0 ? &failure : NULL, plan);
}

/* With outdated member records, a machine that was just removed could be chosen to run a store. */
static bool lacks_members(const struct planning *planning)
{
	const struct meshd *meshd = planning->meshd;
	const struct quorum_request *request =
		planning->call ? bus_call_request(planning->call) : NULL;
	const struct store_probe *own = batch_answer(planning->batch, meshd->machine, DIRECT_PROBE);

	if (!meshd->mesh || !own || !own->usable || (request && request->verb == QUORUM_SHOW))
		return false;
	return projection_checked(meshd->mesh->projection) < planning->began;
}

/* A migration would end a running backup. */
static bool shows_backup(const struct stream_entry *entry)
{
	_cleanup_(offsite_state_freep) struct offsite_state *state = NULL;

	return entry && entry->time_usec + BACKUP_SILENT_USEC > time_now_usec() &&
	       codec_parse(&offsite_state_schema, entry->data, entry->size, CODEC_LENIENT,
			   (void **)&state, NULL) == 0 &&
	       state->running;
}

static void check_backup(void *userdata);

/* The plan itself reports a store that does not answer. */
static void on_backup(_unused_ const struct failure *failure, const struct stream_entry *entry,
		      void *userdata)
{
	struct planning *planning = userdata;

	planning->read = NULL;
	if (shows_backup(entry)) {
		if (!planning->postponed)
			planning->repeat = timer_new(planning->meshd->loop, check_backup, planning);
		planning->postponed = true;
		timer_arm(planning->repeat, GROWTH_POLL_USEC);
	} else if (planning->postponed) {
		planning->joined = boot_now_usec();
		repeat_growth(planning);
	} else {
		decide(planning);
	}
}

static void check_backup(void *userdata)
{
	struct planning *planning = userdata;
	_cleanup_free_ char *subject = subject_make(SUBJECT_OFFSITE_STATE, NULL, NULL);

	stream_last(planning->meshd->bus, STORE_DOMAIN, STREAM_STATUS, subject, STORE_ASK_USEC,
		    on_backup, planning, &planning->read);
}

static void on_observed(void *userdata)
{
	struct planning *planning = userdata;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (!lacks_members(planning)) {
		if (planning->call)
			decide(planning);
		else
			check_backup(planning);
	} else if (boot_now_usec() - planning->began < MEMBERS_USEC) {
		projection_check(planning->meshd->mesh->projection);
		timer_arm(planning->timer, MEMBERS_POLL_USEC);
	} else {
		failure_set(&failure, FAILURE_NO_QUORUM, "repeat the command in 10 s",
			    "cannot plan the change: the member records could not be read from the "
			    "store in time");
		planning_end(planning, &failure, NULL);
	}
}

static void ask_machine(struct batch *batch, const char *machine)
{
	batch_sync(batch, machine);
	batch_ask(batch, machine, DIRECT_PROBE, NULL, PROBE_USEC);
}

static struct planning *observe(struct meshd *meshd, struct bus_call *call)
{
	struct planning *planning = planning_new(meshd, call, on_observed);

	batch_streams(planning->batch, meshd->bus);
	ask_machine(planning->batch, meshd->machine);
	batch_others(planning->batch, ask_machine);
	batch_run(planning->batch);
	return planning;
}

void planning_serve(struct bus_call *call, _unused_ void *request, void *userdata)
{
	if (admit(userdata, call))
		observe(userdata, call);
}

bool planning_may_grow(const struct meshd *meshd)
{
	const struct mesh_peers *peers = meshd->mesh ? meshd->mesh->peers : NULL;

	return peers && peers->n_peers >= 2 && meshd->tracker->note->current->n_seats == 1;
}

void planning_request_growth(struct meshd *meshd, const char *operator_)
{
	struct tracker *tracker = meshd->tracker;

	free(steal(tracker->not_grown));
	free(tracker->grow_for);
	tracker->grow_for = xstrdup(operator_);
}

void planning_invite_ended(struct meshd *meshd)
{
	plan_growth(meshd, boot_now_usec());
}

/* True from the moment a machine is admitted until the migration triggered by its join has
 * ended. */
static bool is_growing(const struct tracker *tracker)
{
	const struct quorum_note *note = tracker->note;
	const struct planning *planning;

	if (note->order)
		return note->order->method == METHOD_MIGRATION && note->order->next->n_seats > 1;
	LIST_FOREACH (planning, &tracker->plannings, entry)
		if (!planning->call && !planning->postponed)
			return true;
	return note->current->n_seats == 1 &&
	       (tracker->grow_for || has_arriving_guest(tracker->meshd->guests, true));
}

static bool is_changing(const struct tracker *tracker)
{
	const bool runs =
		tracker->note->next || (tracker->change && !tracker->change->record->ended);

	return tracker->changed &&
	       boot_now_usec() - tracker->changed < (runs ? CHANGING_USEC : SETTLING_USEC);
}

void planning_status(const struct tracker *tracker, json_t *status)
{
	const char *reason = tracker->not_grown;
	const struct planning *planning = NULL;

	LIST_FOREACH (planning, &tracker->plannings, entry)
		if (planning->postponed)
			reason = "an off-site backup is running; the store grows to three machines "
				 "when it has ended";
	if (!reason && tracker->change)
		reason = tracker->change->record->error;
	if (is_changing(tracker))
		json_object_set_new(status, "changing", json_true());
	if (is_growing(tracker))
		json_object_set_new(status, "growing", json_true());
	else if (reason && tracker->note->current->n_seats == 1)
		json_object_set_new(status, "not_grown", json_utf8(reason));
}

/* --- progress */

static void on_progress(void *userdata)
{
	struct planning *planning = userdata;

	planning_end(planning, batch_failure(planning->batch), planning->batch->items[0]->answer);
}

void planning_serve_progress(struct bus_call *call, void *request, void *userdata)
{
	const struct change_ref *ref = request;
	struct planning *planning;

	if (!admit(userdata, call))
		return;
	planning = planning_new(userdata, call, on_progress);
	batch_ask(planning->batch, ref->coordinator, DIRECT_PROGRESS, ref, DIRECT_USEC);
	batch_run(planning->batch);
}
