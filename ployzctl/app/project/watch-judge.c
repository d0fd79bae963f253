/* Judges a revision from the samples of `deploy --watch` (pure). */
#include "ployzctl/app/project/watch.h"

#include "lib/model/rules/crash-loop.h"

/* A route is judged from this many requests or errors on. */
#define ENOUGH_REQUESTS 20
#define ENOUGH_ERRORS 10
#define STRAY_ERRORS 4 /* do not show that the replaced revision has failed */
#define LATEST_MS 15000
#define RECENT_MS 60000
#define UNSETTLED_MS 600000 /* well within TRAFFIC_HISTORY_MS */
#define FAILING_BURSTS 3    /* errors that return this often have lasted */
#define UNREADY_MS 30000
#define EXTENSION_MS 30000 /* to see whether the failures at the end of a watch last */

/* --- routes */

static struct watch_requests requests_of(const struct watch_sample *sample,
					 const struct head_route *route, int64_t newest_ms,
					 int64_t oldest_ms)
{
	struct traffic_sum sum;

	if (oldest_ms <= newest_ms)
		return (struct watch_requests){ 0 };
	sum = traffic_sum(sample->traffic, sample->head->ns, route, newest_ms, oldest_ms);
	return (struct watch_requests){ sum.requests, sum.errors, sum.abandoned, !sum.complete };
}

static struct watch_requests total(struct watch_requests a, struct watch_requests b)
{
	return (struct watch_requests){ a.requests + b.requests, a.errors + b.errors,
					a.abandoned + b.abandoned, a.partial || b.partial };
}

static double share(struct watch_requests counts)
{
	return counts.requests ? (double)counts.errors / (double)counts.requests : 0;
}

/* A new route to a port that was already served has the figures of the other routes to it. */
static const struct head_route *route_before(const struct head *head, const struct head_route *now)
{
	const struct head_route *route = head ? head_route(head, now->key) : NULL;

	for (size_t i = 0; head && !route && i < head->n_routes; i++)
		if (figures_exist(&head->routes[i]) && traffic_is_shared(&head->routes[i], now))
			route = &head->routes[i];
	return route;
}

/* Only the requests to the replaced revision count. If it had just begun to fail, the mean of
 * several minutes would blame that on the new one. */
static struct watch_requests requests_before(const struct watch_sample *before,
					     const struct head_route *route)
{
	const int64_t age_ms = MIN2(before->elapsed_ms, WATCH_BEFORE_MS);
	const int64_t periods_ms[] = { MIN2(age_ms, RECENT_MS), MIN2(age_ms, LATEST_MS) };
	struct watch_requests worst = requests_of(before, route, 0, age_ms);

	for (size_t i = 0; i < ARRAY_SIZE(periods_ms); i++) {
		const struct watch_requests counts = requests_of(before, route, 0, periods_ms[i]);

		if (counts.errors > STRAY_ERRORS && share(counts) > share(worst))
			worst = counts;
		/* A gateway that has restarted has a shorter history, which is sufficient. */
		worst.partial = counts.partial;
	}
	return worst;
}

static bool exceeds_limit(const struct watch_route *route, struct watch_requests counts)
{
	return counts.errors * 100 > counts.requests * route->max_errors;
}

static bool failed_before(const struct watch_route *route)
{
	return route->limits.usual_errors > (double)route->max_errors / 100;
}

/* The failures before the deploy are the usual ones. Abandoned requests beyond the gateways' usual
 * share count as errors there, so that errors in place of a hanging site are no regression. */
static void take_before(const struct watch_sample *before, const struct head_route *now,
			struct watch_route *route)
{
	const struct head_route *was = route_before(before->head, now);
	struct route_limits usual;
	double abandoned;

	route->limits.percent = (int)route->max_errors;
	if (!was || !figures_exist(was))
		return;
	usual = route_limits_of(before->traffic, before->head->ns, was);
	route->before = requests_before(before, was);
	abandoned = (double)route->before.abandoned / (double)MAX2(route->before.requests, 1);
	route->limits.usual_errors = share(route->before) - MIN2(abandoned, usual.usual_failures);
	route->limits.usual_failures = MAX2(share(route->before), usual.usual_failures);
	route->replica_failed =
		route_judge(before->traffic, before->head, was, &usual, WATCH_BEFORE_MS).replica !=
		NULL;
}

/* Whether the watch cannot be extended further. It grows by whole samples, and at most doubles,
 * except that abandoned requests need their whole time to be judged. */
static bool is_overdue(const struct watch_judge *judge, const struct watch_sample *sample)
{
	const int64_t whole_ms = judge->duration_ms - judge->duration_ms % TRAFFIC_SAMPLE_MS;

	for (size_t i = 0; judge->undecided && i < judge->result->n_routes; i++)
		if (judge->result->routes[i].after.abandoned >= ENOUGH_ERRORS)
			return sample->elapsed_ms >= judge->duration_ms + EXTENSION_MS;
	return sample->elapsed_ms >= judge->duration_ms + MIN2(whole_ms, EXTENSION_MS);
}

static bool has_regressed(const struct watch_judge *judge, const struct watch_sample *sample,
			  const struct watch_route *route, const struct route_verdict *found)
{
	if (route->after.requests < ENOUGH_REQUESTS && route->after.errors < ENOUGH_ERRORS)
		return false;
	if (found->health == ROUTE_FAILING)
		return !found->replica || !route->replica_failed ||
		       route_has_risen(&route->limits, route->after.errors, route->after.requests);
	if (route->bursts >= FAILING_BURSTS && !judge->was_ever_silent &&
	    route_has_risen(&route->limits, route->after.errors, route->after.requests))
		return true;
	/* Errors that no good answer follows have lasted until the end. */
	return found->health == ROUTE_BURST && is_overdue(judge, sample) && !found->good_since &&
	       !found->period.abandoned && !judge->was_ever_silent;
}

static enum watch_verdict kept_verdict(const struct watch_judge *judge,
				       const struct watch_route *route,
				       const struct route_verdict *found)
{
	const bool has_risen =
		route_has_risen(&route->limits, route->after.errors, route->after.requests);
	const struct watch_requests errors = { .requests = route->after.requests,
					       .errors = route->after.errors -
							 route->after.abandoned };

	if (route->max_errors == ROUTE_ERRORS_OFF)
		return WATCH_OFF;
	if (route->after.partial || (has_risen && route->burst && judge->was_ever_silent))
		return WATCH_UNKNOWN;
	if (route->after.requests < ENOUGH_REQUESTS || found->health == ROUTE_BURST)
		return WATCH_TOO_FEW;
	if (found->replica)
		return WATCH_NO_WORSE;
	if (has_risen)
		return route->burst ? WATCH_GOOD : WATCH_TOO_FEW;
	/* The abandoned requests count only if the route has failed before, or they are the
	 * majority; else they are usual. */
	if (failed_before(route) || share(route->after) > 0.5)
		return exceeds_limit(route, route->after) ? WATCH_NO_WORSE : WATCH_GOOD;
	return exceeds_limit(route, errors) ? WATCH_NO_WORSE : WATCH_GOOD;
}

static void judge_route(struct watch_judge *judge, const struct watch_sample *sample,
			struct watch_route *route)
{
	const struct head_route *of = head_route(sample->head, route->key);
	const int64_t period_ms = sample->elapsed_ms - judge->settled_ms;
	struct route_verdict found;

	/* Without earlier requests, the gateways learn the usual share during the watch. */
	if (route->before.requests < ENOUGH_REQUESTS)
		route->limits.usual_failures =
			MAX2(route->limits.usual_failures,
			     route_limits_of(sample->traffic, sample->head->ns, of).usual_failures);
	found = route_judge(sample->traffic, sample->head, of, &route->limits,
			    MIN2(period_ms, TRAFFIC_RECENT_MS));
	route->bursts += found.health == ROUTE_BURST && !route->in_burst;
	route->in_burst = found.health == ROUTE_BURST;
	route->after = total(route->settled, requests_of(sample, of, 0, period_ms));
	free(route->instance);
	route->instance = found.replica ? xstrdup(found.replica->instance) : NULL;
	if (!has_regressed(judge, sample, route, &found)) {
		route->burst |= found.health == ROUTE_BURST;
		judge->undecided |= found.health == ROUTE_BURST;
		route->verdict = kept_verdict(judge, route, &found);
		return;
	}
	route->burst = false;
	route->verdict =
		route->before.partial && !route->before.requests ? WATCH_UNKNOWN : WATCH_REGRESSED;
	/* The good minutes of a long watch must not hide a late failure in the figures. */
	if (!route_has_risen(&route->limits, route->after.errors, route->after.requests))
		route->after = requests_of(sample, of, 0, MIN2(period_ms, found.period.covered_ms));
}

/* Keeps the sums of older requests, before the gateways forget them. */
static void settle(struct watch_judge *judge, const struct watch_sample *sample)
{
	const int64_t period_ms = sample->elapsed_ms - judge->settled_ms;

	if (period_ms < UNSETTLED_MS)
		return;
	for (size_t i = 0; i < judge->result->n_routes; i++) {
		struct watch_route *route = &judge->result->routes[i];
		const struct head_route *of = head_route(sample->head, route->key);

		route->settled = total(route->settled,
				       requests_of(sample, of, TRAFFIC_RECENT_MS, period_ms));
	}
	judge->settled_ms = sample->elapsed_ms - TRAFFIC_RECENT_MS;
}

int64_t watch_history_ms(const struct watch_judge *judge, int64_t elapsed_ms)
{
	return MIN2(elapsed_ms - judge->settled_ms, TRAFFIC_HISTORY_MS);
}

/* --- services */

struct seen {
	int64_t restarts; /* when it was first seen */
	int64_t ready_ms; /* the last sample in which it was not known to be unready */
};

static struct watch_replicas replicas_before(const struct watch_sample *before, const char *name)
{
	const struct head_service *service = before->head ? head_service(before->head, name) : NULL;
	struct watch_replicas counts = { 0 };

	for (size_t i = 0; service && i < service->n_slots; i++) {
		const struct slot *slot = &service->slots[i];
		const struct slot_state state =
			workload_state(before->workload, slot->machine, slot->instance);

		counts.replicas++;
		if (state.unknown)
			counts.unknown++;
		else if (!state.ready ||
			 exits_are_crash_loop(state.last->recent_exits, CRASH_LOOP_SUSPECTED))
			counts.failing++;
	}
	return counts;
}

static void set_reason(struct watch_service *service, const char *reason)
{
	free(service->reason);
	service->reason = xstrdup(reason);
}

static void count_replica(struct watch_judge *judge, const struct watch_sample *sample,
			  const struct slot *slot, struct watch_service *service)
{
	const struct slot_state state =
		workload_state(sample->workload, slot->machine, slot->instance);
	const struct instance *instance = state.unknown ? NULL : state.last;
	const char *reason = state.reason ? state.reason : state.label;
	struct seen *seen = map_get(&judge->instances, slot->instance);
	bool fails = state.ended;

	if (instance && !seen) {
		seen = xmalloc(sizeof(*seen));
		*seen = (struct seen){ instance->restarts, sample->elapsed_ms };
		map_put(&judge->instances, slot->instance, seen);
	}
	if (seen && (state.ready || state.unknown))
		seen->ready_ms = sample->elapsed_ms;
	if (instance) {
		const int64_t restarts = MAX2(instance->restarts - seen->restarts, 0);

		service->restarts += restarts;
		fails |= sample->elapsed_ms - seen->ready_ms >= UNREADY_MS;
		if (exits_are_crash_loop(MIN2(restarts, instance->recent_exits),
					 CRASH_LOOP_SUSPECTED)) {
			fails = true;
			reason = instance->ended;
		}
	}
	if (fails || (!state.ready && !service->after.failing))
		set_reason(service, reason);
	service->after.replicas++;
	service->after.failing += fails;
	service->after.unknown += !fails && !state.ready;
}

/* Whether the share of failing replicas is higher than if `failed` had failed before. */
static bool fails_more(const struct watch_service *service, int64_t failed)
{
	return service->after.failing * MAX2(service->before.replicas, 1) >
	       failed * service->after.replicas;
}

static enum watch_verdict service_verdict(const struct watch_service *service)
{
	if (fails_more(service, service->before.failing + service->before.unknown))
		return WATCH_REGRESSED;
	if (service->after.unknown || fails_more(service, service->before.failing))
		return WATCH_UNKNOWN;
	return service->after.failing ? WATCH_NO_WORSE : WATCH_GOOD;
}

static void judge_service(struct watch_judge *judge, const struct watch_sample *sample,
			  struct watch_service *service)
{
	const struct head_service *of = head_service(sample->head, service->name);

	service->after = (struct watch_replicas){ 0 };
	service->restarts = 0;
	set_reason(service, NULL);
	for (size_t i = 0; i < of->n_slots; i++)
		count_replica(judge, sample, &of->slots[i], service);
	service->verdict = service_verdict(service);
}

/* --- the revision */

static void add_rows(struct watch_judge *judge, const struct head *head)
{
	struct watch_result *result = judge->result;

	for (size_t i = 0; i < head->n_routes; i++) {
		const struct head_route *route = &head->routes[i];
		struct watch_route *row;

		if (route->options.redirect)
			continue;
		row = array_add(result->routes, result->n_routes);
		*row = (struct watch_route){
			.key = xstrdup(route->key),
			.service = xstrdup(route->service),
			.max_errors = route_max_errors(&route->options),
			.next = figures_remedy(route),
		};
		if (row->next)
			row->verdict = WATCH_UNMEASURED;
		else
			take_before(&judge->before, route, row);
	}
	for (size_t i = 0; i < head->n_services; i++)
		if (!head->services[i].schedule)
			*array_add(result->services, result->n_services) = (struct watch_service){
				.name = xstrdup(head->services[i].name),
				.before = replicas_before(&judge->before, head->services[i].name),
			};
}

/* Returns a machine with a replica that has stopped answering since before the deploy, or NULL. */
static const char *newly_silent(const struct watch_judge *judge, const struct watch_sample *sample)
{
	const struct watch_sample *before = &judge->before;

	for (size_t i = 0; i < sample->head->n_services; i++)
		for (size_t j = 0; j < sample->head->services[i].n_slots; j++) {
			const struct slot *slot = &sample->head->services[i].slots[j];

			if (!workload_state(sample->workload, slot->machine, slot->instance)
				     .unknown)
				continue;
			if (!before->head || !head_instance(before->head, slot->instance, NULL) ||
			    !workload_state(before->workload, slot->machine, slot->instance)
				     .unknown)
				return slot->machine;
		}
	return NULL;
}

/* Takes `reason`, which may be NULL. */
static void conclude(struct watch_result *result, enum watch_verdict verdict, char *reason)
{
	result->verdict = verdict;
	free(result->reason);
	result->reason = reason;
}

/* Another deploy may stop instances, so what happens while it is open is left out. */
static void leave_out(struct watch_judge *judge, const struct watch_sample *sample)
{
	for (size_t i = 0; i < judge->result->n_routes; i++)
		judge->result->routes[i].settled = judge->result->routes[i].after;
	judge->settled_ms = sample->elapsed_ms;
	map_clear(&judge->instances, free);
	conclude(judge->result, WATCH_UNKNOWN,
		 xasprintf("deploy %s is open", sample->head->open->deploy));
}

static char *why_unknown(const struct watch_sample *sample)
{
	_cleanup_(strv_freep) char **silent = traffic_machines(sample->traffic, TRAFFIC_SILENT);

	if (silent)
		return xasprintf("the gateway of machine %s does not answer", silent[0]);
	return xstrdup("the state of a route or service is not known");
}

static void judge_rows(struct watch_judge *judge, const struct watch_sample *sample)
{
	struct watch_result *result = judge->result;
	enum watch_verdict verdict = WATCH_GOOD;

	if (!result->n_routes && !result->n_services)
		add_rows(judge, sample->head);
	judge->undecided = false;
	for (size_t i = 0; i < result->n_routes; i++) {
		if (result->routes[i].verdict != WATCH_UNMEASURED)
			judge_route(judge, sample, &result->routes[i]);
		verdict = MAX2(verdict, result->routes[i].verdict);
	}
	settle(judge, sample);
	for (size_t i = 0; i < result->n_services; i++) {
		judge_service(judge, sample, &result->services[i]);
		verdict = MAX2(verdict, result->services[i].verdict);
	}
	conclude(result, verdict, verdict == WATCH_UNKNOWN ? why_unknown(sample) : NULL);
}

bool watch_judge(struct watch_judge *judge, const struct watch_sample *sample)
{
	const struct head *head = sample->head;
	const bool is_last = sample->elapsed_ms >= judge->duration_ms;
	const bool was_silent = judge->was_silent;
	struct watch_result *result = judge->result;
	const char *silent;

	result->watched_ms = sample->elapsed_ms;
	if (!head || head->revision < judge->head_revision) {
		conclude(result, WATCH_UNKNOWN, xstrdup("it cannot be read from the store"));
		return is_last;
	}
	if (head->revision > judge->head_revision) {
		conclude(result, WATCH_SUPERSEDED,
			 xasprintf("%s has committed revision %lld since",
				   head->operator_ ? head->operator_ : "another command",
				   (long long)head->revision));
		return true;
	}
	if (head->open && !head->open->yields) {
		leave_out(judge, sample);
		return is_last;
	}
	judge_rows(judge, sample);
	silent = newly_silent(judge, sample);
	judge->was_silent = silent != NULL;
	judge->was_ever_silent |= judge->was_silent;
	if (!silent)
		return (is_last && !judge->undecided) || is_overdue(judge, sample) ||
		       result->verdict == WATCH_REGRESSED;
	/* The loss of a machine causes errors and restarts, also after it has returned. */
	conclude(result, WATCH_UNKNOWN,
		 xasprintf("machine %s no longer reports its replicas", silent));
	return is_last || was_silent;
}

bool watch_has_repaired(const struct watch_result *result)
{
	for (size_t i = 0; i < result->n_routes; i++) {
		const struct watch_route *route = &result->routes[i];

		if (route->before.errors > STRAY_ERRORS && failed_before(route) &&
		    route->after.requests && 2 * share(route->after) < share(route->before))
			return true;
	}
	for (size_t i = 0; i < result->n_services; i++) {
		const struct watch_service *service = &result->services[i];

		if (service->before.failing &&
		    service->before.failing == service->before.replicas &&
		    service->after.failing < service->after.replicas)
			return true;
	}
	return false;
}

void watch_judge_clear(struct watch_judge *judge)
{
	map_clear(&judge->instances, free);
}
