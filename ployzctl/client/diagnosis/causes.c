/* Finds the cause of each problem among the others (pure). */
#include "ployzctl/client/diagnosis/diagnosis.h"
#include "ployzctl/client/workload/coverage.h"

/* A daemon may notice a full disk this much later than its first effect. */
#define NOTICE_USEC (60 * 1000000ULL)

/* A problem, and what it concerns. */
struct finding {
	struct problem *problem;
	enum problem_kind kind;
	char *machine; /* where it is; NULL: on no single machine */
	char *daemon;  /* that does not answer */
	char *route, *volume;
	const struct head *head;
	const struct head_service *service;
	struct slot_state state; /* of an instance */
	struct finding *cause;
};

struct findings {
	const struct status *status;
	struct quorum *quorum; /* may be NULL */
	struct finding *items;
	size_t count;
};

static void findings_clear(struct findings *all)
{
	for (size_t i = 0; i < all->count; i++) {
		free(all->items[i].machine);
		free(all->items[i].daemon);
		free(all->items[i].route);
		free(all->items[i].volume);
	}
	free(all->items);
	quorum_free(all->quorum);
}

static void locate_instance(const struct status *status, const char *id, struct finding *finding)
{
	for (size_t i = 0; !finding->head && i < status->snapshot->n_heads; i++) {
		const struct head *head = status->snapshot->heads[i].head;
		const struct slot *slot = head_instance(head, id, &finding->service);

		if (!slot)
			continue;
		finding->head = head;
		finding->state = workload_state(&status->workload, slot->machine, id);
		if (!finding->machine)
			finding->machine = xstrdup(slot->machine);
	}
}

static struct finding finding_of(const struct status *status, struct problem *problem)
{
	_cleanup_free_ char *ns = problem_part(problem, "NAMESPACE");
	_cleanup_free_ char *service = problem_part(problem, "SERVICE");
	_cleanup_free_ char *instance = problem_part(problem, "INSTANCE");
	const struct snapshot_head *at = snapshot_head(status->snapshot, ns);
	struct finding finding = {
		.problem = problem,
		.kind = problem_kind_of(problem),
		.machine = xstrdup(problem->machine) ?: problem_part(problem, "MACHINE"),
		.daemon = problem_part(problem, "DAEMON"),
		.route = problem_part(problem, "ROUTE"),
		.volume = problem_part(problem, "VOLUME"),
		.head = at ? at->head : NULL,
		.service = at && service ? head_service(at->head, service) : NULL,
	};
	const struct head_route *route = at ? head_route(at->head, finding.route) : NULL;

	if (route)
		finding.service = head_service(at->head, route->service);
	if (instance)
		locate_instance(status, instance, &finding);
	return finding;
}

/* --- how an effect relates to its cause */

struct relation {
	const struct findings *all;
	const struct finding *effect, *cause;
};

static bool same_machine(struct relation r)
{
	return r.effect->machine && streq(r.effect->machine, r.cause->machine);
}

static bool same_service(struct relation r)
{
	return r.effect->service && r.effect->service == r.cause->service;
}

static bool same_route(struct relation r)
{
	return r.effect->head == r.cause->head && streq(r.effect->route, r.cause->route);
}

static bool same_instance(struct relation r)
{
	return r.effect->state.last && r.effect->state.last == r.cause->state.last;
}

/* Whether an earlier problem of the same service has the same next step, and so the same fault. */
static bool same_step(struct relation r)
{
	return r.cause < r.effect && !r.cause->cause && same_service(r) &&
	       streq(r.effect->problem->next, r.cause->problem->next);
}

/* Ranks the reports of a full disk. agentd's ranks higher, because agentd knows what uses the
 * space. */
static int disk_rank(const struct finding *disk)
{
	return 4 * !disk->problem->advisory + 2 * streq(disk->problem->daemon, "agentd") +
	       (strstr(disk->problem->object ?: "", "engine") != NULL);
}

static bool always(_unused_ struct relation r)
{
	return true;
}

static bool same_disk(struct relation r)
{
	const int better = disk_rank(r.cause) - disk_rank(r.effect);

	return same_machine(r) && r.effect->problem->device &&
	       streq(r.effect->problem->device, r.cause->problem->device) &&
	       (better > 0 || (better == 0 && r.cause < r.effect));
}

static bool has_no_room(struct relation r)
{
	const uint64_t effect_usec = status_age_usec(r.all->status, r.effect->problem->since);
	const uint64_t cause_usec = status_age_usec(r.all->status, r.cause->problem->since);
	const bool is_older = r.effect->problem->since && effect_usec > cause_usec &&
			      effect_usec - cause_usec > NOTICE_USEC;

	return same_machine(r) && !r.cause->problem->advisory && !is_older;
}

/* Whether a full disk that agentd reports explains the instance's problem. Excludes an instance
 * that has ended, because that instance needs its own step even when there is room again. */
static bool engine_has_no_room(struct relation r)
{
	return streq(r.cause->problem->daemon, "agentd") && !r.effect->state.unknown &&
	       !r.effect->state.ended && has_no_room(r);
}

static bool hides_instance(struct relation r)
{
	return same_machine(r) && r.effect->state.unknown &&
	       (!r.cause->daemon || streq(r.cause->daemon, "agentd"));
}

static bool is_other_end(struct relation r)
{
	return r.cause < r.effect &&
	       !status_reaches(r.all->status, r.effect->machine, r.cause->machine);
}

/* Whether a broken link between the stores explains why a machine that may be reachable answers no
 * requests. */
static bool is_behind_link(struct relation r)
{
	const struct response *response =
		workload_response(&r.all->status->workload, r.effect->machine);

	return response && response->presence == PRESENCE_SILENT &&
	       status_stores_are_apart(r.all->status);
}

static bool is_behind_path(struct relation r)
{
	return r.effect->state.unknown &&
	       strv_contains(r.all->status->workload.narrow, r.effect->machine);
}

static bool mounts_volume(struct relation r)
{
	const struct service *spec = NULL;

	if (!r.effect->service || r.effect->head != r.cause->head || !r.cause->volume)
		return false;
	spec = workload_spec(&r.all->status->workload, r.effect->head, r.effect->service);
	return spec && service_mounts(spec, r.cause->volume);
}

static bool has_leftovers(struct relation r)
{
	const struct records *records = r.all->status->records;
	_cleanup_free_ char *deploy = problem_part(r.effect->problem, "DEPLOY");

	for (size_t i = 0; records && i < records->count; i++)
		for (size_t j = 0; j < records->items[i]->n_left; j++)
			if (streq(records->items[i]->deploy, deploy) &&
			    streq(records->items[i]->left[j].machine, r.cause->machine))
				return true;
	return false;
}

static bool runs_store(struct relation r)
{
	return r.cause->machine && quorum_seat(r.all->quorum, r.cause->machine);
}

static bool store_has_no_room(struct relation r)
{
	return runs_store(r) && !r.cause->problem->advisory &&
	       streq(r.cause->problem->daemon, "meshd");
}

/* Whether the cause explains why the store is unreachable. Of the reports of an unreachable store,
 * only ployzctl's own counts as a cause. No machine or link is the cause if the only store is
 * local, or on a machine that answers echoes. */
static bool stops_store(struct relation r)
{
	const struct status *status = r.all->status;
	const struct quorum *quorum = r.all->quorum;

	if (!status->snapshot->mirror)
		return false;
	if (r.cause->kind == PROBLEM_STORE_UNREACHABLE)
		return !r.cause->machine;
	if (r.cause->kind == PROBLEM_MACHINE_UNREACHABLE)
		return runs_store(r) &&
		       !status_reaches(status, status->ctl->local, r.cause->machine);
	return !quorum_seat(quorum, status->ctl->local) || quorum->n_seats > 1;
}

static bool answers_check(struct relation r)
{
	const char *check = r.effect->problem->object, *daemon = r.cause->daemon;

	return streq(r.cause->machine, r.all->status->ctl->machine) &&
	       ((streq(check, "leases") && streq(daemon, "leased")) ||
		(streq(check, "usage") && streq(daemon, "meshd")) ||
		(streq(check, "certificates") && streq(daemon, "certd")));
}

static bool has_ready_replica(struct relation r)
{
	return readiness_service(&r.all->status->workload, r.cause->head, r.cause->service, NULL)
		       .ready > 0;
}

static bool stops_service(struct relation r)
{
	return same_service(r) && !has_ready_replica(r);
}

static bool stops_gateway(struct relation r)
{
	return r.effect->service && r.effect->service->n_slots;
}

/* Whether the route's service may call the other one. Many manifests have no `depends_on`, so a
 * service that has a port, a volume and no route counts too. */
static bool may_call(struct relation r)
{
	const struct head *head = r.effect->head;
	const struct service *spec = NULL;

	if (!r.effect->service || !r.cause->service || head != r.cause->head)
		return false;
	spec = workload_spec(&r.all->status->workload, head, r.effect->service);
	if (spec && strv_contains(spec->depends_on, r.cause->service->name))
		return true;
	for (size_t i = 0; i < head->n_routes; i++)
		if (streq(head->routes[i].service, r.cause->service->name))
			return false;
	spec = workload_spec(&r.all->status->workload, head, r.cause->service);
	return spec && service_has_volume(spec) && r.cause->service->n_ports > 0;
}

/* Whether the instance's problem can explain the route's errors. An unready instance cannot while
 * another replica is ready, because the unready instance then gets no requests. */
static bool fails_requests(struct relation r)
{
	return (same_service(r) || may_call(r)) &&
	       (r.cause->kind != PROBLEM_INSTANCE_NOT_READY || !has_ready_replica(r));
}

static bool fails_writes(struct relation r)
{
	const struct head *head = r.effect->head;

	if (r.cause->problem->advisory || !streq(r.cause->problem->daemon, "agentd"))
		return false;
	for (size_t i = 0; head && i < head->n_volumes; i++)
		if (streq(head->volumes[i].machine, r.cause->machine))
			return true;
	return false;
}

static bool same_volume(struct relation r)
{
	return r.effect->head == r.cause->head && streq(r.effect->volume, r.cause->volume);
}

/* Whether the schedule makes the copy that was refused. */
static bool copies_volume(struct relation r)
{
	const struct timetable *timetable = &r.all->status->timetable;
	const struct timetable_row *row = map_get(&timetable->rows, r.effect->problem->object);
	const struct head_volume *record =
		r.cause->head ? head_volume(r.cause->head, r.cause->volume, NULL) : NULL;

	if (!row || !record)
		return false;
	if (streq(row->name, OFFSITE_SCHEDULE))
		return record->backup_pause != NULL;
	return record->standby_pause && record->standby_pause->refused &&
	       (row == coverage_schedule(timetable, NULL, NULL) ||
		row == coverage_schedule(timetable, r.cause->head->ns, record->name));
}

static bool is_of_backups(struct relation r)
{
	return streq(r.effect->problem->object, OFFSITE_SCHEDULE);
}

static bool is_of_heal(struct relation r)
{
	return streq(r.effect->problem->object, PROTECT_HEAL);
}

/* --- the rules */

#define KINDS(...) ((const enum problem_kind[]){ __VA_ARGS__, PROBLEM_UNKNOWN })
#define INSTANCE_KINDS PROBLEM_INSTANCE_NOT_READY, PROBLEM_INSTANCE_RESTARTING
#define MACHINE_KINDS PROBLEM_MACHINE_UNREACHABLE, PROBLEM_MACHINE_FILTERED
#define WITHOUT_STORE \
	PROBLEM_STORE_UNREACHABLE, PROBLEM_VIEW_STALE, PROBLEM_FACTS_UNREAD, PROBLEM_CHECK_FAILED

/* The first rule that holds gives a problem its cause. */
static const struct rule {
	const enum problem_kind *effects, *causes;
	bool (*holds)(struct relation relation);
} rules[] = {
	{ KINDS(PROBLEM_DISK_FULL), KINDS(PROBLEM_DISK_FULL), same_disk },
	{ KINDS(PROBLEM_SERVER_ERROR, PROBLEM_PROXY_FILES_UNWRITABLE,
		PROBLEM_CERTIFICATES_UNWRITABLE, PROBLEM_VIEW_STALE),
	  KINDS(PROBLEM_DISK_FULL), has_no_room },
	{ KINDS(PROBLEM_STORE_FAILING, PROBLEM_STORE_UNREACHABLE, PROBLEM_FACTS_REFUSED,
		PROBLEM_QUORUM_UNHEALTHY),
	  KINDS(PROBLEM_DISK_FULL), store_has_no_room },
	{ KINDS(WITHOUT_STORE, PROBLEM_QUORUM_UNHEALTHY, PROBLEM_SERVER_ERROR, PROBLEM_SECRET_LOST,
		PROBLEM_NETWORK_UNUSABLE, PROBLEM_RESOLVER_UNAVAILABLE),
	  KINDS(PROBLEM_STORE_EMPTIED), always },
	{ KINDS(WITHOUT_STORE, PROBLEM_QUORUM_UNHEALTHY, PROBLEM_SERVER_ERROR),
	  KINDS(PROBLEM_MACHINE_REMOVED, PROBLEM_MACHINE_ISOLATED, PROBLEM_STORE_NO_QUORUM,
		PROBLEM_MACHINE_UNREACHABLE),
	  stops_store },
	{ KINDS(WITHOUT_STORE), KINDS(PROBLEM_STORE_UNREACHABLE), stops_store },
	{ KINDS(PROBLEM_CHECK_FAILED), KINDS(PROBLEM_DAEMON_UNREACHABLE), answers_check },
	{ KINDS(PROBLEM_QUORUM_UNHEALTHY), KINDS(MACHINE_KINDS), runs_store },
	{ KINDS(PROBLEM_STANDBY_UNREACHABLE), KINDS(MACHINE_KINDS), same_machine },
	{ KINDS(PROBLEM_STANDBY_STALE), KINDS(PROBLEM_PAUSE_REFUSED), same_volume },
	{ KINDS(PROBLEM_SCHEDULE_FAILED), KINDS(PROBLEM_PAUSE_REFUSED), copies_volume },
	{ KINDS(PROBLEM_SCHEDULE_FAILED), KINDS(PROBLEM_OFFSITE_LACKS_DATA), is_of_backups },
	{ KINDS(PROBLEM_SCHEDULE_FAILED), KINDS(MACHINE_KINDS), is_of_heal },
	{ KINDS(PROBLEM_DEPLOY_LEFTOVERS), KINDS(MACHINE_KINDS), has_leftovers },
	{ KINDS(PROBLEM_PEER_UNREACHABLE, PROBLEM_ROUTE_UNSERVED), KINDS(PROBLEM_LINKS_DOWN),
	  same_machine },
	{ KINDS(PROBLEM_LINKS_DOWN), KINDS(PROBLEM_LINKS_DOWN), is_other_end },
	{ KINDS(PROBLEM_MACHINE_UNREACHABLE), KINDS(PROBLEM_LINKS_DOWN), is_behind_link },
	{ KINDS(PROBLEM_PROXY_UNREACHABLE), KINDS(PROBLEM_PORT_TAKEN), same_machine },

	{ KINDS(INSTANCE_KINDS), KINDS(PROBLEM_VOLUME_LOST), mounts_volume },
	{ KINDS(INSTANCE_KINDS), KINDS(PROBLEM_PATH_NARROW), is_behind_path },
	{ KINDS(INSTANCE_KINDS),
	  KINDS(MACHINE_KINDS, PROBLEM_DAEMON_UNREACHABLE, PROBLEM_ENGINE_UNREACHABLE),
	  hides_instance },
	{ KINDS(INSTANCE_KINDS), KINDS(PROBLEM_CONTAINER_PAUSED), same_instance },
	{ KINDS(PROBLEM_INSTANCE_NOT_READY), KINDS(PROBLEM_BRIDGE_BROKEN), same_machine },
	{ KINDS(INSTANCE_KINDS), KINDS(PROBLEM_DISK_FULL), engine_has_no_room },
	{ KINDS(INSTANCE_KINDS), KINDS(INSTANCE_KINDS), same_step },
	{ KINDS(PROBLEM_REPLICAS_MISSING), KINDS(PROBLEM_REPLICAS_MISSING), same_step },

	{ KINDS(PROBLEM_SITE_DOWN), KINDS(INSTANCE_KINDS), stops_service },
	{ KINDS(PROBLEM_SITE_DOWN),
	  KINDS(PROBLEM_ROUTE_UNSERVED, PROBLEM_ROUTE_REFUSED, PROBLEM_ROUTE_MISSING), same_route },
	{ KINDS(PROBLEM_SITE_DOWN), KINDS(PROBLEM_PROXY_UNREACHABLE), stops_gateway },
	{ KINDS(PROBLEM_SITE_DOWN), KINDS(PROBLEM_STORE_UNREACHABLE), stops_store },
	{ KINDS(PROBLEM_SITE_DOWN), KINDS(PROBLEM_SITE_DOWN), same_step },
	{ KINDS(PROBLEM_SITE_ERRORS), KINDS(PROBLEM_SITE_DOWN), same_route },
	{ KINDS(PROBLEM_SITE_ERRORS), KINDS(INSTANCE_KINDS, PROBLEM_CONTAINER_PAUSED),
	  fails_requests },
	{ KINDS(PROBLEM_SITE_ERRORS), KINDS(PROBLEM_DISK_FULL), fails_writes },
	{ KINDS(PROBLEM_SITE_ERRORS), KINDS(PROBLEM_SITE_ERRORS), same_step },
};

static bool is_among(const enum problem_kind *kinds, enum problem_kind kind)
{
	for (; *kinds != PROBLEM_UNKNOWN; kinds++)
		if (*kinds == kind)
			return true;
	return false;
}

static struct finding *root_of(struct finding *finding)
{
	while (finding->cause)
		finding = finding->cause;
	return finding;
}

static void apply(const struct findings *all, const struct rule *rule, struct finding *effect)
{
	if (!is_among(rule->effects, effect->kind))
		return;
	for (size_t i = 0; !effect->cause && i < all->count; i++) {
		struct finding *cause = &all->items[i];

		if (is_among(rule->causes, cause->kind) && root_of(cause) != effect &&
		    rule->holds((struct relation){ all, effect, cause }))
			effect->cause = cause;
	}
}

/* Replaces the next step of each site's problem with the repair of the store if the store has lost
 * data, because other steps would be refused or would use the incomplete data. */
static void defer_to_loss(const struct findings *all)
{
	const struct problem *loss = NULL;

	for (size_t i = 0; !loss && i < all->count; i++)
		if (problem_harm_of(all->items[i].problem) == HARM_STORE)
			loss = all->items[i].problem;
	for (size_t i = 0; loss && i < all->count; i++)
		if (problem_is_site(all->items[i].problem)) {
			all->items[i].cause = NULL;
			problem_set_next(
				all->items[i].problem,
				next_step_new(
					"first repair the store, as its problem below states"));
		}
}

static void link_to_root(struct finding *effect)
{
	const struct problem *root = root_of(effect)->problem;

	effect->problem->cause = codec_copy(&problem_cause_schema,
					    &(struct problem_cause){ root->kind, root->object });
	if (problem_is_site(effect->problem))
		problem_set_next(effect->problem, problem_next(root));
}

void causes_find(const struct status *status, struct problem_list *problems)
{
	_cleanup_(findings_clear) struct findings all = { status, status_quorum(status), NULL, 0 };

	for (size_t i = 0; i < problems->n_problems; i++)
		*array_add(all.items, all.count) = finding_of(status, &problems->problems[i]);
	for (size_t k = 0; k < ARRAY_SIZE(rules); k++)
		for (size_t i = 0; i < all.count; i++)
			apply(&all, &rules[k], &all.items[i]);
	defer_to_loss(&all);
	for (size_t i = 0; i < all.count; i++)
		if (all.items[i].cause)
			link_to_root(&all.items[i]);
}
