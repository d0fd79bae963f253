/* Finds the routes whose visitors reach no instance, or get too many errors (pure). */
#include "ployzctl/client/diagnosis/diagnosis.h"
#include "ployzctl/client/diagnosis/figures.h"

#include "lib/model/rules/crash-loop.h"
#include "lib/model/namespace/operations.h"
#include "lib/model/rules/fallback.h"

/* A gateway holds requests this long while a deploy replaces the instances. */
#define HOLD_USEC (30 * 1000000ULL)
/* The gateways may need this long to use an instance that was committed or has become ready. */
#define APPLY_USEC (2 * 1000000ULL)
#define NEW_RELEASE_USEC (3600 * 1000000ULL)

/* One committed route. */
struct site {
	const struct status *status;
	const struct snapshot_head *at;
	const struct head_route *route;
	const struct head_service *service;
	char *name;
};

static char *site_name(const struct head_route *route)
{
	const size_t length = strlen(route->key);

	if (route->listen)
		return xasprintf("TCP port %lld", (long long)route->listen);
	if (streq(route->host, ROUTE_DEFAULT_HOST) || streq(route->host, ROUTE_DEFAULT_TLS))
		return xasprintf("default route %s", route->key);
	return xasprintf("site %.*s", (int)length - (length && route->key[length - 1] == '/'),
			 route->key);
}

uint64_t status_age_usec(const struct status *status, const char *time)
{
	uint64_t usec = 0;

	if (!time || time_parse(time, &usec) < 0)
		return UINT64_MAX;
	return usec < status->now_usec ? status->now_usec - usec : usec - status->now_usec;
}

/* --- routes that are down */

/* What the machines say about the instances of the route's service. */
struct replicas {
	size_t ready, unknown;
	size_t usable;		 /* unready, but a gateway may fall back to them */
	uint64_t unchanged_usec; /* since the last change of a state */
};

static struct replicas replicas_of(const struct site *site)
{
	struct replicas replicas = { .unchanged_usec = UINT64_MAX };

	for (size_t i = 0; i < site->service->n_slots; i++) {
		const struct slot *slot = &site->service->slots[i];
		const struct slot_state state =
			workload_state(&site->status->workload, slot->machine, slot->instance);
		const uint64_t age_usec =
			state.last ? status_age_usec(site->status, state.last->since) : 0;

		replicas.ready += state.ready && state.last && !state.last->finished;
		replicas.usable += fallback_admits(site->service, state.last);
		replicas.unknown += state.unknown;
		replicas.unchanged_usec = MIN2(replicas.unchanged_usec, age_usec);
	}
	return replicas;
}

/* Why a route is down. If the gateways differ, the problem names the highest value. */
enum outage { OUTAGE_NONE, OUTAGE_PROXY, OUTAGE_ROUTE, OUTAGE_INSTANCES };

/* Whether the gateway has no instance for the route's requests. A gateway that is about to apply
 * the readiness of an instance does not count. A service that was scaled to zero counts only while
 * it gets requests. */
static bool lacks_instances(const struct site *site, const struct replicas *replicas,
			    const struct route_list *list, const struct route_view *view)
{
	if (route_ready(view) || site->route->options.redirect)
		return false;
	if (!site->service->n_slots)
		return view->recent_errors;
	if (route_is_held(view) && site->at->head->open)
		return replicas->unchanged_usec >= HOLD_USEC;
	return !replicas->ready || list->stale_since ||
	       route_has_ready_instance(&site->status->workload, site->service,
					list->applied.facts);
}

static enum outage outage_on(const struct site *site, const struct replicas *replicas,
			     const struct route_list *list)
{
	const struct route_view *view = route_view_of(list, site->at->head->ns, site->route->key);

	if (list->proxy_error)
		return OUTAGE_PROXY;
	if (!view && !list->stale_since && !route_list_has_head(site->status, list, site->at))
		return OUTAGE_NONE;
	if (!view || view->error)
		return OUTAGE_ROUTE;
	return lacks_instances(site, replicas, list, view) ? OUTAGE_INSTANCES : OUTAGE_NONE;
}

/* `gateways` is NULL if the route is down everywhere. */
static void add_down(const struct site *site, enum outage outage, char *const *gateways,
		     struct problem_list *problems)
{
	const char *ns = site->at->head->ns, *service = site->service->name;
	_cleanup_free_ char *where = gateways ? machines_phrase(gateways) : xstrdup("");
	_cleanup_free_ char *why = NULL, *step = NULL;

	if (outage == OUTAGE_PROXY) {
		why = xstrdup("the gateway does not answer");
	} else if (outage == OUTAGE_ROUTE) {
		why = xasprintf("the gateway does not serve this route of %s/%s", ns, service);
	} else if (site->service->n_slots) {
		why = xasprintf("requests reach no instance of %s/%s", ns, service);
	} else {
		why = xasprintf("it gets requests, but %s/%s has no replicas", ns, service);
		step = xasprintf("run `ployzctl scale %s/%s=1`", ns, service);
	}
	problem_add(problems, PROBLEM_SITE_DOWN, OBJECT_OF(ns, site->route->key),
		    next_step_new("%s", step ?: "run `ployzctl route ls`"), "%s %s down%s%s: %s",
		    site->name, outage == OUTAGE_PROXY ? "may be" : "is", gateways ? " on " : "",
		    where, why)
		->mergeable = outage != OUTAGE_PROXY && !gateways;
}

/* Reports a route that is down. Does not consult the gateways if the machines report no usable
 * instance, because a gateway may be silent or stale. */
static void check_down(const struct site *site, struct problem_list *problems)
{
	const struct status *status = site->status;
	const struct replicas replicas = replicas_of(site);
	_cleanup_(strv_freep) char **failing = NULL;
	enum outage worst = OUTAGE_NONE;
	bool others_serve = status->snapshot->mirror;

	if (site->service->n_slots && !replicas.ready && !replicas.unknown && !replicas.usable &&
	    !site->at->head->open && !site->route->options.redirect) {
		add_down(site, OUTAGE_INSTANCES, NULL, problems);
		return;
	}
	for (size_t i = 0; i < status->n_routes; i++) {
		const struct observed_routes *routes = &status->routes[i];
		enum outage outage = OUTAGE_NONE;

		if (!routes->list)
			continue;
		outage = outage_on(site, &replicas, routes->list);
		if (outage == OUTAGE_NONE)
			others_serve = true;
		else
			strv_push(&failing, xstrdup(routes->machine));
		worst = MAX2(worst, outage);
	}
	if (worst == OUTAGE_INSTANCES && !site->service->n_slots)
		others_serve = false;
	if (failing)
		add_down(site, worst, others_serve ? failing : NULL, problems);
}

/* --- errors */

/* Returns the time since the gateways have applied the last event that may have repaired a site of
 * the namespace: an instance with a port was committed, or became ready and has not crashed
 * repeatedly. */
static uint64_t repair_age_usec(const struct status *status, const struct head *head)
{
	uint64_t age_usec = UINT64_MAX;

	for (size_t i = 0; i < head->n_services; i++)
		for (size_t j = 0; head->services[i].n_ports && j < head->services[i].n_slots;
		     j++) {
			const struct slot *slot = &head->services[i].slots[j];
			const struct slot_state state =
				workload_state(&status->workload, slot->machine, slot->instance);

			if (streq(slot->deploy, head->deploy))
				age_usec = MIN2(age_usec, status_age_usec(status, head->at));
			if (state.ready && !state.last->job &&
			    !exits_are_crash_loop(state.last->recent_exits, CRASH_LOOP_SUSPECTED))
				age_usec =
					MIN2(age_usec, status_age_usec(status, state.last->since));
		}
	return age_usec - MIN2(age_usec, APPLY_USEC);
}

/* Judges the route's traffic if a gateway reports recent errors. Otherwise the route counts as
 * good. */
static struct route_verdict verdict_of(const struct status *status, const struct head *head,
				       const struct head_route *route)
{
	for (size_t i = 0; status->traffic.count && i < status->n_routes; i++) {
		const struct route_list *list = status->routes[i].list;
		const struct route_view *view =
			list ? route_view_of(list, head->ns, route->key) : NULL;

		if (view && view->recent_errors) {
			const struct route_limits limits =
				route_limits_of(&status->traffic, head->ns, route);

			return route_judge(&status->traffic, head, route, &limits,
					   TRAFFIC_RECENT_MS);
		}
	}
	return (struct route_verdict){ .health = ROUTE_GOOD };
}

bool site_may_have_errors(const struct status *status, const struct problem *problem)
{
	_cleanup_free_ char *ns = problem_part(problem, "NAMESPACE"),
			    *key = problem_part(problem, "ROUTE");
	const struct snapshot_head *at = snapshot_head(status->snapshot, ns);
	const struct head_route *route = at && key ? head_route(at->head, key) : NULL;

	return route && verdict_of(status, at->head, route).health != ROUTE_GOOD;
}

static struct next_step errors_step(const struct site *site, const struct route_verdict *verdict)
{
	const struct head *head = site->at->head;
	_cleanup_(strbuf_clear) struct strbuf step = STRBUF_INIT;

	strbuf_printf(&step,
		      "run `ployzctl logs --gateway %s/%s` and `ployzctl logs %s/%s --since 5m`",
		      head->ns, site->service->name, head->ns, site->service->name);
	if (verdict->replica) {
		strbuf_printf(&step, "; to replace the instance, run `ployzctl restart %s/%s`",
			      head->ns, site->service->name);
	} else if (verdict->period.abandoned && site->service->n_slots) {
		_cleanup_free_ char *scale =
			workload_scale_step(&site->status->workload, head, site->service);

		strbuf_printf(&step, "; if the service is overloaded, %s", scale);
	}
	if (operation_has(head->verb, TRAIT_NEW_CODE) &&
	    !operation_has(head->verb, TRAIT_GOES_BACK) &&
	    head->revision > MAX2(head->first_revision, 1) &&
	    status_age_usec(site->status, head->at) < NEW_RELEASE_USEC)
		strbuf_printf(&step,
			      "; if the new revision %lld is at fault, run `ployzctl rollback %s`",
			      (long long)head->revision, head->ns);
	return next_step_new("%s", step.text);
}

/* Returns whether it has added a problem. */
static bool check_errors(const struct site *site, struct problem_list *problems)
{
	const struct status *status = site->status;
	const struct head *head = site->at->head;
	const struct route_verdict found = verdict_of(status, head, site->route);
	const bool hangs = 2 * found.period.abandoned > found.period.errors;
	_cleanup_free_ char *period = NULL, *target = NULL;
	struct problem *problem = NULL;

	if (found.health != ROUTE_FAILING || site->route->options.redirect ||
	    traffic_error_age_usec(&status->traffic, head->ns, site->route) >
		    repair_age_usec(status, head))
		return false;
	period = duration_human((uint64_t)found.period.covered_ms * 1000);
	target = found.replica ? xasprintf("instance %s on machine %s", found.replica->instance,
					   found.replica->machine)
			       : xasprintf("%s/%s", head->ns, site->service->name);
	problem = problem_add(
		problems, PROBLEM_SITE_ERRORS, OBJECT_OF(head->ns, site->route->key),
		errors_step(site, &found), "%s %s: %lld of %lld requests to %s %s in the last %s%s",
		site->name, hangs ? "does not answer in time" : "answers with errors",
		(long long)(hangs ? found.period.abandoned : found.period.errors),
		(long long)found.period.requests, target, hangs ? "were abandoned" : "failed",
		period, found.replica ? ", while other replicas answer" : "");
	problem->severity = !found.replica;
	problem->mergeable = !hangs;
	return true;
}

/* Replaces the advice to restart an instance whose probe times out, if the service still answers.
 */
static void advise_scaling(const struct site *site, struct problem_list *problems)
{
	const struct workload *workload = &site->status->workload;
	const struct head *head = site->at->head;
	_cleanup_free_ char *scale = NULL;

	if (!route_is_slow(&site->status->traffic, head->ns, site->route))
		return;
	scale = workload_scale_step(workload, head, site->service);
	for (size_t i = 0; i < problems->n_problems; i++) {
		struct problem *problem = &problems->problems[i];
		const struct head_service *service = NULL;
		const struct slot *slot = NULL;

		if (problem_kind_of(problem) == PROBLEM_INSTANCE_NOT_READY)
			slot = head_instance(head, problem->object, &service);
		if (slot && service == site->service &&
		    workload_is_slow(
			    workload_state(workload, slot->machine, slot->instance).last)) {
			free(problem->next);
			problem->next = xasprintf("the service answers, but too slowly; %s", scale);
		}
	}
}

/* --- all routes */

/* Whether the route shows the maintenance page, which the problem `routes-paused` reports. */
static bool is_paused(const struct site *site)
{
	for (size_t i = 0; i < site->status->n_routes; i++) {
		const struct route_list *list = site->status->routes[i].list;
		const struct route_view *view =
			list ? route_view_of(list, site->at->head->ns, site->route->key) : NULL;

		if (view && !list->stale_since)
			return view->paused;
	}
	return false;
}

/* Lists a site that is down last, unless the gateways have counted errors for its visitors. */
void status_site_problems(const struct status *status, struct problem_list *problems)
{
	_cleanup_(problem_list_clear) struct problem_list unvisited = { NULL, 0 };

	for (size_t i = 0; i < status->snapshot->n_heads; i++) {
		const struct snapshot_head *at = &status->snapshot->heads[i];

		for (size_t j = 0; j < at->head->n_routes; j++) {
			const struct head_route *route = &at->head->routes[j];
			_cleanup_free_ char *name = site_name(route);
			const struct site site = { status, at, route,
						   head_service(at->head, route->service), name };

			if (!site.service || is_paused(&site))
				continue;
			advise_scaling(&site, problems);
			check_down(&site, check_errors(&site, problems) ? problems : &unvisited);
		}
	}
	problem_list_extend(problems, &unvisited);
	if (status->traffic_error)
		problem_add(problems, PROBLEM_CHECK_FAILED, OBJECT_OF("errors"),
			    next_step_new("run `ployzctl doctor` again"),
			    "cannot judge the recent errors of the routes: %s",
			    status->traffic_error);
}

/* Notes the routes whose requests are often abandoned. This is only a note, because the gateways
 * cannot distinguish long polls from pages that have hung for hours. */
void status_abandoned_notes(const struct status *status, struct problem_list *notes)
{
	for (size_t i = 0; i < status->snapshot->n_heads; i++) {
		const struct head *head = status->snapshot->heads[i].head;

		for (size_t j = 0; j < head->n_routes; j++) {
			const struct head_route *route = &head->routes[j];
			const int percent =
				(int)(100 * traffic_usual_share(&status->traffic, head->ns, route));

			if (percent > route_max_errors(&route->options))
				problem_add(notes, PROBLEM_ROUTE_UNMEASURED,
					    OBJECT_OF(head->ns, route->key),
					    next_step_new("if it has no long polls, run `ployzctl "
							  "logs %s/%s`",
							  head->ns, route->service),
					    "about %d %% of the requests to service %s/%s are "
					    "usually abandoned, and are not counted as failures",
					    percent, head->ns, route->service);
		}
	}
}

void status_site_notes(const struct status *status, struct problem_list *notes)
{
	for (size_t i = 0; i < status->snapshot->n_heads; i++)
		figures_note_unmeasured(status->snapshot->heads[i].head, notes);
	status_abandoned_notes(status, notes);
}
