/* The topics that a page can watch. Each gathers the data of a verb that only reads. */
#include "lib/model/recovery/risk.h"
#include "ployzctl/client/copies/states.h"
#include "ployzctl/client/deploy/urls.h"
#include "ployzctl/client/diagnosis/figures.h"
#include "ployzctl/report/ui/ui.h"

#define SECOND_USEC 1000000ULL
#define USAGE_USEC 1500000ULL /* a dead machine must not delay the plots for long */
#define POINT_MS 10000	      /* the period of one point in a route's plots */

/* --- namespaces */

/* usage/NS: the answer of each machine that has an instance. */
static int gather_usage(struct ployzctl *ctl, char *const *arguments, json_t **ret,
			struct failure *failure)
{
	_cleanup_free_ char *subject = subject_make(SUBJECT_NAMESPACE, arguments[0], NULL);
	const struct usage_request request = { .namespaces = (char *[]){ arguments[0], NULL } };
	_cleanup_(head_freep) struct head *head = NULL;
	_cleanup_(strv_freep) char **machines = NULL;
	_cleanup_(answers_clear) struct answers answers = { 0 };
	int r = await_entry(ctl, STREAM_INTENT, subject, 0, &head_schema, (void *)&head, failure);

	for (size_t i = 0; head && i < head->n_services; i++)
		for (size_t j = 0; j < head->services[i].n_slots; j++)
			strv_push_unique(&machines, xstrdup(head->services[i].slots[j].machine));
	if (r == 0)
		r = await_machines(ctl, SUBJECT_AGENT_USAGE, machines, &request, USAGE_USEC,
				   &answers);
	if (r < 0)
		return r;
	*ret = json_array();
	for (size_t i = 0; i < answers.count; i++) {
		const struct machine_answer *answer = &answers.items[i];

		json_array_append_new(
			*ret, answer->value ? codec_encode(&machine_usage_schema, answer->value)
					    : json_pack("{s:o}", "error",
							json_utf8(answer->failure.message)));
	}
	return 0;
}

/* Returns [age_ms, requests, errors, slow] for each recorded period, oldest first. The newest
 * sample is still growing, and is left out. */
static json_t *points_of(const struct answers *answers, const char *ns,
			 const struct head_route *route)
{
	json_t *points = json_array();

	for (int64_t age_ms = TRAFFIC_SAMPLE_MS; age_ms < TRAFFIC_HISTORY_MS; age_ms += POINT_MS) {
		const struct traffic_sum sum =
			traffic_sum(answers, ns, route, age_ms, age_ms + POINT_MS);

		if (sum.covered_ms == POINT_MS)
			json_array_insert_new(points, 0,
					      json_pack("[I, I, I, I]", (json_int_t)age_ms,
							(json_int_t)sum.requests,
							(json_int_t)sum.errors,
							(json_int_t)MIN2(sum.slow, sum.requests)));
	}
	return points;
}

/* Returns the keys of the routes that share their figures with this one, or NULL unless it is the
 * first of them. */
static json_t *sharing_keys(const struct head *head, size_t index)
{
	_cleanup_json_ json_t *keys = json_array();

	for (size_t i = 0; i < head->n_routes; i++) {
		const struct head_route *route = &head->routes[i];

		if (!figures_exist(route) || !traffic_is_shared(route, &head->routes[index]))
			continue;
		if (i < index)
			return NULL;
		json_array_append_new(keys, json_string(route->key));
	}
	return steal(keys);
}

static json_t *traffic_json(const struct head *head, const struct answers *answers)
{
	json_t *routes = json_array(), *errors = json_array();

	for (size_t i = 0; i < head->n_routes; i++) {
		const struct head_route *route = &head->routes[i];
		json_t *keys = figures_exist(route) ? sharing_keys(head, i) : NULL;

		if (keys)
			json_array_append_new(routes,
					      json_pack("{s:o, s:o}", "keys", keys, "points",
							points_of(answers, head->ns, route)));
	}
	for (size_t i = 0; i < answers->count; i++) {
		const struct machine_answer *answer = &answers->items[i];

		if (!answer->value)
			json_array_append_new(errors, json_utf8(answer->failure.message));
	}
	return json_pack("{s:i, s:o, s:o}", "point_ms", POINT_MS, "routes", routes, "errors",
			 errors);
}

/* traffic/NS: the history of the routes on all gateways. */
static int gather_traffic(struct ployzctl *ctl, char *const *arguments, json_t **ret,
			  struct failure *failure)
{
	const struct traffic_request request = { .namespaces = (char *[]){ arguments[0], NULL },
						 .history_ms = TRAFFIC_HISTORY_MS,
						 .step_ms = TRAFFIC_SAMPLE_MS };
	_cleanup_(snapshot_freep) struct snapshot *snapshot = NULL;
	_cleanup_(answers_clear) struct answers answers = { 0 };
	const struct snapshot_head *at = NULL;
	int r = snapshot_read(ctl, &snapshot, failure);

	if (r < 0)
		return r;
	at = snapshot_head(snapshot, arguments[0]);
	if (!at) {
		namespace_missing(snapshot, arguments[0], failure);
		return -ENOENT;
	}
	r = traffic_read(ctl, snapshot, &request, USAGE_USEC, &answers, failure);
	if (r == 0)
		*ret = traffic_json(at->head, &answers);
	return r;
}

static json_t *service_layout(const struct service *service)
{
	json_t *volumes = json_array();

	for (size_t i = 0; i < service->n_mounts; i++)
		if (service->mounts[i].volume)
			json_array_append_new(volumes, json_string(service->mounts[i].volume));
	return json_pack("{s:o, s:o}", "image", json_utf8(service->image), "volumes", volumes);
}

/* layout/NS: the image and the volumes of each service, and nothing else of the manifest. */
static int gather_layout(struct ployzctl *ctl, char *const *arguments, json_t **ret,
			 struct failure *failure)
{
	_cleanup_(revisions_clear) struct revisions revisions = { .takes_outlines = true };
	const int r = revisions_read(ctl, arguments[0], &(int64_t){ REVISION_CURRENT }, 1,
				     &revisions, failure);
	const struct release *release = revisions.items[0].content;

	if (r < 0)
		return r;
	*ret = json_object();
	for (size_t i = 0; release && i < release->manifest->n_services; i++)
		json_object_set_new(*ret, release->manifest->services[i].name,
				    service_layout(&release->manifest->services[i]));
	return 0;
}

/* ports: the published ports of all namespaces. */
static int gather_ports(struct ployzctl *ctl, _unused_ char *const *arguments, json_t **ret,
			struct failure *failure)
{
	_cleanup_(route_report_clear) struct route_report report = { 0 };
	const int r = route_report_read(ctl, &report, failure);

	if (r < 0)
		return r;
	*ret = json_object();
	workload_ports_json(&report.workload, NULL, *ret);
	return 0;
}

/* urls: maps NAMESPACE/KEY to the URL that `deploy` prints for that route. */
static int gather_urls(struct ployzctl *ctl, _unused_ char *const *arguments, json_t **ret,
		       struct failure *failure)
{
	_cleanup_(snapshot_freep) struct snapshot *snapshot = nullptr;
	_cleanup_(route_list_freep) struct route_list *list = nullptr;
	_cleanup_free_ char *gateway = nullptr;
	int r = snapshot_read(ctl, &snapshot, failure);

	if (r == 0)
		r = await_machine(ctl, SUBJECT_ROUTED_ROUTES, ctl->local,
				  &(struct routes_request){ .brief = true }, USAGE_USEC,
				  (void *)&list, failure);
	if (r != 0)
		return r;
	*ret = json_pack("{s:o, s:o, s:{}}", "http", json_utf8(list->http), "https",
			 json_utf8(list->https), "routes");
	for (size_t i = 0; i < snapshot->n_heads; i++) {
		const struct head *head = snapshot->heads[i].head;

		for (const struct head_route *route = head->routes;
		     route < head->routes + head->n_routes; route++) {
			_cleanup_free_ char *name = xasprintf("%s/%s", head->ns, route->key);
			_cleanup_free_ char *url =
				urls_of_route(ctl, list, head->ns, route, &gateway);

			json_object_set_new(json_object_get(*ret, "routes"), name, json_utf8(url));
		}
	}
	return 0;
}

/* --- revisions */

/* Variables and files often have a password that should have been a secret. */
static bool is_private(const char *field)
{
	return field &&
	       (str_starts(field, "env.") || str_starts(field, "files.") || strstr(field, ".env."));
}

static json_t *difference_json(const struct difference *difference, bool values)
{
	const bool hidden = !values && is_private(difference->field);
	json_t *json = json_pack("{s:s, s:o, s:b}", "part", difference->part, "field",
				 json_utf8(difference->field), "hidden", hidden);

	if (difference->from)
		json_object_set_new(json, "from", json_utf8(hidden ? "" : difference->from));
	if (difference->to)
		json_object_set_new(json, "to", json_utf8(hidden ? "" : difference->to));
	return json;
}

/* diff/NS/FROM/TO[/values] */
static int gather_diff(struct ployzctl *ctl, char *const *arguments, json_t **ret,
		       struct failure *failure)
{
	_cleanup_(revisions_clear) struct revisions revisions = { 0 };
	_cleanup_(differences_clear) struct differences differences = { 0 };
	int64_t wanted[2] = { 0 };
	int r = 0;

	if (int_parse(arguments[1], 1, INT64_MAX, &wanted[0]) < 0 ||
	    int_parse(arguments[2], 1, INT64_MAX, &wanted[1]) < 0)
		return failure_set(failure, FAILURE_INVALID, NULL,
				   "cannot compare the revisions: they are not positive integers");
	r = revisions_diff(ctl, arguments[0], wanted, &revisions, &differences, failure);
	if (r < 0)
		return r;
	*ret = json_array();
	for (size_t i = 0; i < differences.count; i++)
		json_array_append_new(*ret, difference_json(&differences.items[i], arguments[3]));
	return 0;
}

/* history/NS: who has made each revision, and why. */
static int gather_history(struct ployzctl *ctl, char *const *arguments, json_t **ret,
			  struct failure *failure)
{
	_cleanup_(ns_history_clear) struct ns_history history = { 0 };
	const int r = ns_history_gather(ctl, arguments[0], &history, failure);

	if (r < 0)
		return r;
	*ret = json_array();
	for (size_t i = 0; i < history.count; i++) {
		const struct ns_revision *item = &history.items[i];
		const struct head *head = item->head ?: &(struct head){ 0 };

		json_array_append_new(*ret,
				      json_pack("{s:I, s:s*, s:s*, s:s*, s:s*, s:s*}", "revision",
						(json_int_t)item->number, "verb", item->verb,
						"deploy", item->deploy, "operator", head->operator_,
						"why", head->why, "at", head->at));
	}
	return 0;
}

/* --- volumes */

static json_t *silent_json(const struct inventory *inventory)
{
	json_t *silent = json_array();

	for (size_t i = 0; i < inventory->n_machines; i++)
		if (!inventory->machines[i].listed)
			json_array_append_new(silent, json_string(inventory->machines[i].id));
	return silent;
}

/* `remark` and `next` are what `volume ls` prints about a copy below its table. */
static json_t *copies_json(const struct inventory *inventory)
{
	json_t *copies = json_array();

	for (size_t i = 0; i < inventory->n_items; i++) {
		_cleanup_(failure_clear) struct failure remark = FAILURE_INIT;
		const struct inventory_item *item = &inventory->items[i];
		const enum ancestry ancestry = inventory_ancestry(item);
		json_t *json = inventory_json(item);

		if (ancestry != ANCESTRY_ANCESTOR)
			json_object_set_new(json, "unrelated",
					    json_string(ancestry_text(ancestry)));
		if (!item->record &&
		    (advice_problem(inventory, item, &remark) || advice_note(item, &remark))) {
			json_object_set_new(json, "remark", json_utf8(remark.message));
			json_object_set_new(json, "next", json_utf8(remark.hint));
		}
		json_array_append_new(copies, json);
	}
	return json_pack("{s:o, s:o}", "copies", copies, "silent", silent_json(inventory));
}

/* copies: those of all volumes. Their sizes are left out, because measuring reads the disks. */
static int gather_copies(struct ployzctl *ctl, _unused_ char *const *arguments, json_t **ret,
			 struct failure *failure)
{
	_cleanup_(inventory_clear) struct inventory inventory = { 0 };
	const int r = inventory_gather(ctl, NULL, NULL, INVENTORY_STATES, &inventory, failure);

	if (r == 0)
		*ret = copies_json(&inventory);
	return r;
}

/* states/NS/VOLUME: the times that --at can open. */
static int gather_states(struct ployzctl *ctl, char *const *arguments, json_t **ret,
			 struct failure *failure)
{
	_cleanup_(inventory_clear) struct inventory inventory = { .with_timelines = true };
	const int r = inventory_gather(ctl, arguments[0], arguments[1], INVENTORY_STATES,
				       &inventory, failure);

	if (r == 0)
		*ret = json_pack("{s:o, s:o}", "states", states_json(&inventory, arguments[1]),
				 "silent", silent_json(&inventory));
	return r;
}

/* risk: the answer of `ployzctl risk`. */
static int gather_risk(struct ployzctl *ctl, _unused_ char *const *arguments, json_t **ret,
		       struct failure *failure)
{
	_cleanup_(risk_freep) struct risk *risk = NULL;
	const int r = risk_gather(ctl, &(struct risk_request){ .machines = NULL }, &risk, failure);

	if (r == 0)
		*ret = codec_encode(&risk_schema, risk);
	return r;
}

/* moves/NS/VOLUME: the evidence of each move, with the words of `volume show`. */
static int gather_moves(struct ployzctl *ctl, char *const *arguments, json_t **ret,
			struct failure *failure)
{
	_cleanup_(snapshot_freep) struct snapshot *snapshot = NULL;
	_cleanup_(history_clear) struct history history = { 0 };
	int r = snapshot_read(ctl, &snapshot, failure);

	if (r == 0)
		r = inventory_read_history(ctl, snapshot, arguments[0], arguments[1], &history,
					   failure);
	if (r < 0)
		return r;
	*ret = json_array();
	for (size_t i = 0; i < history.n_moves; i++) {
		const struct volume_move *move = history.moves[i];
		_cleanup_free_ char *what = history_subject(move), *figures = history_figures(move);
		_cleanup_free_ char *proof =
			figures ? history_proof(move->proof, move->contents) : NULL;

		json_array_append_new(
			*ret,
			json_pack("{s:s, s:s, s:s*, s:s*, s:s*, s:s*, s:s*}", "what", what,
				  "outcome", history_outcome_names[history_outcome(&history, i)],
				  "figures", figures, "proof", proof, "deploy", move->deploy,
				  "operator", move->operator_, "at", move->at));
	}
	return 0;
}

static const struct topic topics[] = {
	{ "status", 0, 0, summary_gather, 4 * SECOND_USEC, true },
	{ "usage", 1, 1, gather_usage, 2 * SECOND_USEC, false },
	{ "traffic", 1, 1, gather_traffic, 5 * SECOND_USEC, false },
	{ "layout", 1, 1, gather_layout, 0, true },
	{ "ports", 0, 0, gather_ports, 0, true },
	{ "urls", 0, 0, gather_urls, 30 * SECOND_USEC, true },
	{ "history", 1, 1, gather_history, 0, true },
	{ "diff", 3, 4, gather_diff, 0, false },
	{ "copies", 0, 0, gather_copies, 10 * SECOND_USEC, true },
	{ "risk", 0, 0, gather_risk, 15 * SECOND_USEC, true },
	{ "states", 2, 2, gather_states, 15 * SECOND_USEC, true },
	{ "moves", 2, 2, gather_moves, 0, true },
};

const struct topic *topics_find(const char *name)
{
	for (size_t i = 0; i < ARRAY_SIZE(topics); i++)
		if (streq(topics[i].name, name))
			return &topics[i];
	return NULL;
}
