/* Judges each step of a request, from its route to the probes of its instances (pure). */
#include "lib/model/gateway/pause.h"
#include "lib/model/gateway/tls.h"
#include "ployzctl/report/inspect/inspect.h"
#include "ployzctl/report/inspect/trace.h"

#define NEXT_LAGGING "repeat the trace in a few seconds; if that changes nothing, "

const char *const trace_step_names[] = {
	"route", "certificate", "gateway", "instance", "probe", NULL,
};
const char *const trace_result_names[] = { "ok", "warning", "unknown", "failed", NULL };

static const struct codec_field trace_finding_fields[] = {
	FIELD(struct trace_finding, step, CODEC_ENUM, .names = trace_step_names),
	FIELD(struct trace_finding, result, CODEC_ENUM, .names = trace_result_names),
	FIELD(struct trace_finding, what, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct trace_finding, next, CODEC_STRING),
	FIELD(struct trace_finding, machines, CODEC_STRV),
	FIELD_END,
};
static const struct codec_schema trace_finding_schema = SCHEMA(trace_finding);

static const struct codec_field trace_fields[] = {
	FIELD(struct trace, url, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct trace, route, CODEC_STRING),
	FIELD_KEY(struct trace, ns, "namespace", CODEC_STRING),
	FIELD(struct trace, service, CODEC_STRING),
	FIELD(struct trace, result, CODEC_ENUM, .names = trace_result_names),
	FIELD(struct trace, cause, CODEC_POINTER, .schema = &trace_finding_schema),
	FIELD_LIST(struct trace, findings, n_findings, CODEC_LIST, &trace_finding_schema),
	FIELD_END,
};
const struct codec_schema trace_schema = SCHEMA(trace);

struct judging {
	const struct trace_input *in;
	const struct head *head;
	const struct head_route *route;
	const struct head_service *service;  /* NULL if the request needs no instance */
	const struct cert_view *certificate; /* NULL if certd has not listed one for the request */
	size_t ready, probed, unknown;	     /* instances, according to the workload */
	bool routed, unrouted; /* a gateway has a ready instance; a gateway has none */
	bool falls_back;       /* a gateway uses unready instances */
	struct trace *trace;
	enum trace_step step; /* of the findings that are added now */
	const char *machine;  /* whose gateway is judged now, or NULL */
};

/* Gateways with the same finding share it, and it keeps the next step for the first of them. */
static _printf_(4, 5) void add(struct judging *j, enum trace_result result, struct next_step next,
			       const char *format, ...)
{
	struct trace *trace = j->trace;
	struct trace_finding *finding = NULL;
	_cleanup_free_ char *what = NULL, *step = next.text;
	va_list args;

	va_start(args, format);
	what = xvasprintf(format, args);
	va_end(args);
	for (size_t i = 0; j->machine && i < trace->n_findings; i++)
		if (trace->findings[i].machines && streq(trace->findings[i].what, what))
			finding = &trace->findings[i];
	if (!finding) {
		finding = array_add(trace->findings, trace->n_findings);
		*finding = (struct trace_finding){
			.step = j->step,
			.result = result,
			.what = steal(what),
			.next = next.local && j->machine
					? xasprintf("on machine %s, %s", j->machine, step)
					: steal(step),
		};
	}
	if (j->machine)
		strv_push(&finding->machines, xstrdup(j->machine));
}

/* --- route */

static const struct route_pause *pause_of(const struct judging *j)
{
	const struct view_item *item = map_get(&j->in->view.pauses, j->head->ns);
	const struct route_pause *pause = item ? item->object : NULL;

	if (!j->route->host || j->route->options.tls.mode == TLS_PASSTHROUGH)
		return NULL;
	return pause && pause->paused ? pause : NULL;
}

static void check_missing_route(struct judging *j)
{
	const struct choice *choice = &j->in->choice;
	const struct trace_url *url = &j->in->url;
	const char *status = url->scheme == URL_HTTP || choice->certificate ? " (status 404)" : "";

	if (url->scheme == URL_TCP)
		add(j, TRACE_FAILED,
		    next_step_new("deploy a tcp route for it, or run `ployzctl route ls` to list "
				  "the routes"),
		    "no route listens on port %lld", (long long)url->port);
	else if (choice->closed_by)
		add(j, TRACE_FAILED,
		    next_step_new("deploy a route for it in namespace %s, or add the other "
				  "namespace to its `grants`",
				  choice->closed_by),
		    "namespace %s owns host %s, has no route for %s, and does not leave it to "
		    "another namespace's wildcard or default route%s",
		    choice->closed_by, url->host, url->path, status);
	else
		add(j, TRACE_FAILED,
		    next_step_new("deploy a route for it, or run `ployzctl route ls` to list the "
				  "routes"),
		    "no route matches host %s and path %s%s", url->host, url->path, status);
}

static void check_refused_route(struct judging *j)
{
	const struct choice *choice = &j->in->choice;
	_cleanup_free_ char *claim = xasprintf(NEXT_CLAIM, choice->refused.head->ns);
	_cleanup_free_ char *reason = next_strip(choice->refusal, claim);

	add(j, j->route ? TRACE_WARNING : TRACE_FAILED,
	    next_of_hint(choice->unclaimed ? claim
					   : "correct the route or the grant, and deploy again"),
	    "route %s of namespace %s is not served: %s", choice->refused.route->key,
	    choice->refused.head->ns, reason);
}

/* The findings have the order in which the gateway applies the options. */
static void check_options(struct judging *j)
{
	const struct route_options *options = &j->route->options;
	const struct route_pause *pause = pause_of(j);
	_cleanup_free_ char *networks = strv_join(options->allow, ", ");

	if (options->allow)
		add(j, TRACE_OK, NEXT_NONE, "it refuses clients outside %s (status 403)", networks);
	if (pause)
		add(j, TRACE_FAILED, next_step_new("run `ployzctl route resume %s`", j->head->ns),
		    "the routes of namespace %s are paused (status 503)%s%s", j->head->ns,
		    pause->message ? ": " : "", terminal_literal(pause->message) ?: "");
	if (options->auth)
		add(j, TRACE_OK, NEXT_NONE,
		    "it refuses requests without a password from secret %s/%s (status 401)",
		    j->head->ns, options->auth->secret ?: "");
	if (options->redirect)
		add(j, TRACE_OK, NEXT_NONE, "it redirects to %s (status 308)", options->redirect);
}

static void check_route(struct judging *j)
{
	const struct choice *choice = &j->in->choice;
	const struct head_route *route = j->route;

	for (struct map_item *i = NULL; (i = map_next(&j->in->view.errors, i));)
		add(j, TRACE_WARNING, next_of_hint(NEXT_STATUS),
		    "cannot decode %s, so the gateways may have other routes",
		    (const char *)i->value);
	if (route && route->options.redirect)
		add(j, TRACE_OK, NEXT_NONE, "%s belongs to namespace %s", route->key, j->head->ns);
	else if (route)
		add(j, TRACE_OK, NEXT_NONE, "%s leads to port %s of %s/%s", route->key, route->port,
		    j->head->ns, route->service);
	if (choice->refusal)
		check_refused_route(j);
	if (choice->objection)
		add(j, TRACE_FAILED,
		    next_step_new(choice->status == 400 ? "correct the path of the URL"
							: "deploy a route at / for the host"),
		    "%s (status %d)", choice->objection, choice->status);
	else if (route)
		check_options(j);
	else if (!choice->refusal)
		check_missing_route(j);
}

/* --- certificate */

static const struct cert_view *listed_certificate(const struct trace_input *in)
{
	const struct cert_list *list = in->certd.count ? in->certd.items[0].value : NULL;

	for (size_t i = 0; list && i < list->n_certificates; i++)
		if (streq(list->certificates[i].host, in->choice.certificate))
			return &list->certificates[i];
	return NULL;
}

/* Whether the request depends on a certificate. A host that has none yet is served over HTTP, but
 * not its routes with `auth`. */
static bool needs_tls(const struct judging *j)
{
	return j->in->url.scheme == URL_HTTPS ||
	       (j->in->choice.upgraded &&
		(j->route->options.auth || !j->certificate || j->certificate->certificate.serial));
}

static void check_listed(struct judging *j, const struct cert_view *view)
{
	const struct problem *problem = view->problem_detail;
	const char *what = problem ? problem->what : view->problem;
	const enum trace_result unusable = needs_tls(j) ? TRACE_FAILED : TRACE_WARNING;
	_cleanup_free_ char *end = time_format((uint64_t)view->certificate.not_after_s * 1000000);

	if (view->usable)
		add(j, TRACE_OK, NEXT_NONE, "%s has a certificate (%s) until %.10s", view->host,
		    view->kind, end);
	if (what)
		add(j, view->usable ? TRACE_WARNING : unusable,
		    problem ? problem_next(problem) : NEXT_NONE, "%s", what);
	else if (!view->usable)
		add(j, unusable,
		    next_step_new("run `ployzctl cert ls %s` to see its state", view->ns),
		    "host %s has no valid certificate yet", view->host);
}

static void check_certificate(struct judging *j)
{
	const struct choice *choice = &j->in->choice;
	const struct machine_answer *certd = j->in->certd.items;

	if (choice->upgraded &&
	    (choice->passed || (j->certificate && j->certificate->certificate.serial)))
		add(j, TRACE_OK, NEXT_NONE,
		    "the gateway redirects to HTTPS (status 308), and the trace follows");
	if (choice->passed)
		add(j, TRACE_OK, NEXT_NONE,
		    "the service ends TLS itself; its certificate is not checked");
	else if (j->certificate)
		check_listed(j, j->certificate);
	else if (choice->certificate && !certd->value)
		add(j, TRACE_UNKNOWN, next_of_failure(&certd->failure), "%s",
		    certd->failure.message);
	else if (choice->certificate)
		add(j, TRACE_UNKNOWN, next_step_new(NEXT_LAGGING NEXT_STATUS),
		    "certd does not list host %s yet", choice->certificate);
	else if (j->route->host && needs_tls(j))
		add(j, TRACE_FAILED,
		    next_step_new("use http://, or deploy a route for the host with `tls: auto`"),
		    "host %s has no route with `tls`, so the handshake fails", j->in->url.host);
}

/* --- gateways */

static struct next_step next_lagging(const struct judging *j)
{
	_cleanup_(next_step_clear) struct next_step log = next_log("routed");

	return next_step_new(NEXT_LAGGING "on machine %s, %s", j->machine, log.text);
}

static const struct route_view *served_route(const struct judging *j, const struct route_list *list)
{
	for (size_t i = 0; i < list->n_routes; i++)
		if (streq(list->routes[i].key, j->route->key) &&
		    streq(list->routes[i].ns, j->head->ns))
			return &list->routes[i];
	return NULL;
}

/* Returns a route of the certificate's host, which may be a wildcard, or else `route`. */
static const struct route_view *secure_route(const struct judging *j, const struct route_list *list,
					     const struct route_view *route)
{
	_cleanup_free_ char *root = j->in->choice.certificate && !route->tls
					    ? route_key_http(j->in->choice.certificate, NULL)
					    : NULL;

	for (size_t i = 0; root && i < list->n_routes; i++)
		if (!list->routes[i].error && str_starts(list->routes[i].key, root))
			return &list->routes[i];
	return route;
}

static const struct route_server *unreachable_server(const struct route_view *route)
{
	for (size_t i = 0; i < route->n_servers; i++)
		if (route->servers[i].state == ROUTE_SERVER_UNREACHABLE)
			return &route->servers[i];
	return NULL;
}

/* If no instance is ready, the gateway is not at fault, and a later step has the cause. */
static void check_servers(struct judging *j, const struct route_view *route)
{
	const struct route_server *unreachable = unreachable_server(route);
	const size_t ready = route_ready(route);
	const struct route_server *failing = NULL;
	size_t used = ready;
	bool falls_back = false;

	for (size_t i = 0; i < route->n_servers; i++) {
		if (route->servers[i].failing)
			failing = &route->servers[i];
		used -= route->servers[i].failing || route->servers[i].reserve;
		falls_back |= route->servers[i].unready;
	}
	j->falls_back |= falls_back && used;
	j->routed |= ready > 0;
	j->unrouted |= !ready;
	if (unreachable && ready < j->ready)
		add(j, ready ? TRACE_WARNING : TRACE_FAILED,
		    next_step_new("run `ployzctl machine rtt %s`", j->machine),
		    "cannot reach machine %s, and sends requests to %zu of %zu instances",
		    unreachable->machine, used, route->n_servers);
	else if (!ready && j->ready)
		add(j, TRACE_FAILED, next_lagging(j), "does not use the ready instances yet");
	else if (!ready)
		add(j, TRACE_OK, NEXT_NONE, "has the route, but %s",
		    streq(route_state(route), "held") ? "requests wait for an instance"
						      : "no ready instance");
	else if (failing)
		add(j, TRACE_WARNING,
		    next_step_new("run `ployzctl logs %s/%s`", route->ns, route->service),
		    "cannot connect to instance %s, and sends requests to %zu of %zu instances",
		    failing->instance, used, route->n_servers);
	else if (falls_back)
		add(j, TRACE_OK, NEXT_NONE,
		    "has no ready instance, and sends requests to %zu that fail%s the probe", used,
		    used == 1 ? "s" : "");
	else if (used < ready)
		add(j, TRACE_OK, NEXT_NONE,
		    "sends requests to %zu of %zu instances, and keeps %zu of other regions in "
		    "reserve",
		    used, route->n_servers, ready - used);
	else
		add(j, TRACE_OK, NEXT_NONE, "sends requests to %zu of %zu instance%s", ready,
		    route->n_servers, route->n_servers == 1 ? "" : "s");
}

static void check_served(struct judging *j, const struct route_view *route,
			 const struct route_view *secure)
{
	const bool tls = needs_tls(j);
	const char *lacks = j->route->options.auth ? route->lacks : NULL;

	if (!lacks && tls)
		lacks = secure->lacks;
	if (tls && j->certificate && secure->serial &&
	    !streq(secure->serial, j->certificate->certificate.serial))
		add(j, TRACE_WARNING, next_log("certd"),
		    "has another certificate than certd lists");
	if (route->error)
		add(j, TRACE_FAILED, next_step_new("run `ployzctl doctor`"),
		    "does not serve the route: %s", route->error);
	else if (lacks)
		add(j, TRACE_FAILED, next_step_new("run `ployzctl doctor`"),
		    "cannot serve the route fully: %s", lacks);
	else if (route->paused && !pause_of(j))
		add(j, TRACE_FAILED, next_lagging(j), "still shows the maintenance page");
	else if (route->paused)
		add(j, TRACE_OK, NEXT_NONE, "shows the maintenance page");
	else if (!j->service)
		add(j, TRACE_OK, NEXT_NONE, "has the route");
	else
		check_servers(j, route);
}

static void check_gateway(struct judging *j, const struct machine_answer *answer)
{
	const struct route_list *list = answer->value;
	const struct route_view *route = list ? served_route(j, list) : NULL;

	if (list && list->stale_since)
		add(j, TRACE_WARNING, next_of_hint(NEXT_STATUS),
		    "cannot follow the store, and serves the last known state");
	if (!list && failure_is_no_answer(&answer->failure))
		add(j, TRACE_UNKNOWN, next_of_hint(NEXT_STATUS),
		    "routed does not answer; if its machine is up, HAProxy serves the last known "
		    "routes");
	else if (!list)
		add(j, TRACE_UNKNOWN, next_of_failure(&answer->failure), "%s",
		    answer->failure.message);
	else if (list->proxy_error)
		add(j, TRACE_FAILED, next_restart("gateway"), "serves no route: %s",
		    list->proxy_error);
	else if (!route)
		add(j, TRACE_FAILED, next_lagging(j), "does not have the route yet");
	else
		check_served(j, route, secure_route(j, list, route));
}

/* --- instances and their probes */

/* Whether a user has paused the container in its engine. Without a probe, it stays ready. */
static bool is_paused(const struct judging *j, const struct slot *slot)
{
	for (size_t i = 0; i < j->in->agentds.count; i++) {
		const json_t *problems =
			json_object_get(j->in->agentds.items[i].status, "problems");
		const json_t *problem = NULL;
		size_t at = 0;

		json_array_foreach (problems, at, problem)
			if (streq(json_string_value(json_object_get(problem, "kind")),
				  problem_kind_name(PROBLEM_CONTAINER_PAUSED)) &&
			    streq(json_string_value(json_object_get(problem, "object")),
				  slot->instance))
				return true;
	}
	return false;
}

static struct slot_state state_of(const struct judging *j, const struct slot *slot)
{
	if (is_paused(j, slot))
		return (struct slot_state){ .label = "is paused" };
	return workload_state(&j->in->workload, slot->machine, slot->instance);
}

static bool takes_requests(const struct slot_state *state)
{
	return state->ready && !state->last->finished;
}

/* Excludes an instance whose process has exited, because that one is unready too. */
static bool awaits_probe(const struct slot_state *state)
{
	const struct instance *last = state->last;

	return last && !state->unknown &&
	       (last->state == INSTANCE_STARTING || last->state == INSTANCE_UNREADY) &&
	       !streq(last->cause, INSTANCE_EXITED);
}

static const struct problem *problem_of(const struct problem_list *problems, const char *instance)
{
	for (size_t i = 0; i < problems->n_problems; i++)
		if (streq(problems->problems[i].object, instance))
			return &problems->problems[i];
	return NULL;
}

/* One instance is enough for the request. The gateways keep using one whose agentd is down. */
static enum trace_result severity(const struct judging *j, const struct slot_state *state)
{
	if (j->ready || (j->falls_back && !j->unrouted))
		return TRACE_WARNING;
	if (j->unknown && (j->routed || !j->unrouted))
		return state->unknown ? TRACE_UNKNOWN : TRACE_WARNING;
	return j->probed && j->step == STEP_INSTANCE ? TRACE_WARNING : TRACE_FAILED;
}

/* Adds the instances that fail the current step. */
static void add_instances(struct judging *j, const struct problem_list *problems)
{
	for (size_t i = 0; i < j->service->n_slots; i++) {
		const struct slot *slot = &j->service->slots[i];
		const struct slot_state state = state_of(j, slot);
		const struct problem *problem = problem_of(problems, slot->instance);

		if (awaits_probe(&state) != (j->step == STEP_PROBE))
			continue;
		if (is_paused(j, slot))
			add(j, severity(j, &state), next_step_new("run `ployzctl doctor`"),
			    "instance %s is paused in the engine of machine %s", slot->instance,
			    slot->machine);
		else if (problem)
			add(j, severity(j, &state), problem_next(problem), "%s", problem->what);
		else if (!takes_requests(&state))
			add(j, severity(j, &state),
			    next_step_new("run `ployzctl ps %s`", j->head->ns),
			    "instance %s on machine %s %s%s%s", slot->instance, slot->machine,
			    state.label, state.reason ? ": " : "", state.reason ?: "");
	}
}

static void check_instances(struct judging *j)
{
	_cleanup_(problem_list_clear) struct problem_list problems = { 0 };
	const struct head_service *service = j->service;
	const size_t running = j->ready + j->probed;

	readiness_service(&j->in->workload, j->head, service, &problems);
	j->step = STEP_INSTANCE;
	if (!service->n_slots)
		add(j, TRACE_FAILED,
		    next_step_new("run `ployzctl scale %s/%s=1`", j->head->ns, service->name),
		    "service %s/%s has no replicas", j->head->ns, service->name);
	if (running)
		add(j, TRACE_OK, NEXT_NONE, "%zu of %zu running", running, service->n_slots);
	add_instances(j, &problems);
	j->step = STEP_PROBE;
	if (j->ready)
		add(j, TRACE_OK, NEXT_NONE, "%zu of %zu ready", j->ready, running);
	add_instances(j, &problems);
}

/* --- the whole */

static void check_steps(struct judging *j)
{
	const struct trace_input *in = j->in;

	j->certificate = listed_certificate(in);
	j->service = j->route->options.redirect ? NULL : head_service(j->head, j->route->service);
	for (size_t i = 0; j->service && i < j->service->n_slots; i++) {
		const struct slot_state state = state_of(j, &j->service->slots[i]);

		j->ready += takes_requests(&state);
		j->probed += awaits_probe(&state);
		j->unknown += state.unknown;
	}
	j->step = STEP_CERTIFICATE;
	check_certificate(j);
	j->step = STEP_GATEWAY;
	for (size_t i = 0; i < in->gateways.count; i++) {
		j->machine = in->gateways.items[i].machine;
		check_gateway(j, &in->gateways.items[i]);
	}
	j->machine = NULL;
	if (j->service)
		check_instances(j);
}

static void conclude(struct trace *trace)
{
	const struct trace_finding *worst = trace->findings;

	for (size_t i = 0; i < trace->n_findings; i++)
		if (trace->findings[i].result > worst->result)
			worst = &trace->findings[i];
	trace->result = worst->result;
	if (worst->result >= TRACE_UNKNOWN)
		trace->cause = codec_copy(&trace_finding_schema, worst);
}

struct trace *trace_judge(const struct trace_input *input)
{
	struct judging j = { .in = input,
			     .head = input->choice.served.head,
			     .route = input->choice.served.route,
			     .trace = codec_new(&trace_schema),
			     .step = STEP_ROUTE };

	j.trace->url = xstrdup(input->url.text);
	check_route(&j);
	if (j.route) {
		j.trace->route = xstrdup(j.route->key);
		j.trace->ns = xstrdup(j.head->ns);
		j.trace->service = xstrdup(j.route->service);
		check_steps(&j);
	}
	conclude(j.trace);
	return j.trace;
}
