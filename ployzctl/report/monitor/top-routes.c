/* The routes of `ployzctl top`, with the requests of the last minute. */
#include "ployzctl/client/diagnosis/figures.h"
#include "ployzctl/report/inspect/inspect.h"
#include "ployzctl/report/monitor/monitor.h"

#define GATEWAY_USEC (2 * 1000000ULL)

void top_routes_find(struct top_routes *routes, const struct snapshot *snapshot, char **namespaces)
{
	routes->namespaces = namespaces;
	for (size_t i = 0; i < snapshot->n_heads; i++) {
		const struct head *head = snapshot->heads[i].head;

		if (!operator_list_matches(namespaces, head->ns))
			continue;
		figures_note_unmeasured(head, &routes->notes);
		for (size_t j = 0; j < head->n_routes; j++)
			if (!head->routes[j].options.redirect)
				*array_add(routes->items, routes->count) =
					(struct top_route){ head->ns, &head->routes[j], NULL };
	}
}

void top_routes_ask(struct ployzctl *ctl, struct top_routes *routes, char *const *machines)
{
	const struct traffic_request request = { .namespaces = routes->namespaces,
						 .history_ms = FIGURES_PERIOD_MS };

	answers_clear(&routes->answers);
	if (routes->count > routes->notes.n_problems)
		traffic_ask(ctl, &routes->answers, machines, &request, GATEWAY_USEC);
}

static int busiest_first(const void *a, const void *b)
{
	const struct top_route *x = a, *y = b;

	if (!x->figures != !y->figures)
		return x->figures ? -1 : 1;
	if (x->figures && y->figures && x->figures->requests != y->figures->requests)
		return x->figures->requests < y->figures->requests ? 1 : -1;
	return strverscmp(x->route->key, y->route->key);
}

int top_routes_await(struct ployzctl *ctl, struct top_routes *routes)
{
	const int r = await_answers(ctl, &routes->answers);

	if (r < 0 || !routes->count)
		return r;
	for (size_t i = 0; i < routes->count; i++) {
		struct top_route *item = &routes->items[i];

		route_figures_free(item->figures);
		item->figures = figures_of(&routes->answers, item->ns, item->route);
	}
	qsort(routes->items, routes->count, sizeof(*routes->items), busiest_first);
	return 0;
}

void top_routes_json(const struct top_routes *routes)
{
	for (size_t i = 0; i < routes->count; i++) {
		const struct top_route *item = &routes->items[i];
		json_t *json = json_pack("{s:s, s:s, s:s, s:s}", "kind", "route", "route",
					 item->route->key, "namespace", item->ns, "service",
					 item->route->service);
		_cleanup_free_ char *remedy = figures_remedy(item->route);

		if (remedy)
			json_object_set_new(json, "unmeasured", json_string(remedy));
		if (item->figures)
			json_object_update_new(json,
					       codec_encode(&route_figures_schema, item->figures));
		session_json_value(json);
	}
}

static char *share_text(int64_t count, int64_t requests)
{
	return xasprintf("%" PRId64 " (%.1f%%)", count, 100 * (double)count / (double)requests);
}

static void add_line(struct table *table, const struct top_route *item)
{
	const struct route_figures *figures = item->figures;
	_cleanup_free_ char *service = xasprintf("%s/%s", item->ns, item->route->service);
	_cleanup_free_ char *requests = NULL, *errors = NULL, *slow = NULL;

	if (figures)
		requests = xasprintf("%s%lld", figures->partial ? "at least " : "",
				     (long long)figures->requests);
	if (figures && figures->requests) {
		errors = share_text(figures->errors, figures->requests);
		slow = share_text(figures->slow, figures->requests);
	}
	table_row(table, item->route->key, service, requests,
		  figures_exist(item->route) ? errors : "not measured", slow);
}

size_t top_routes_print(const struct top_routes *routes, size_t limit)
{
	static const char *const headings[] = { "ROUTE",  "SERVICE",  "REQUESTS/MIN",
						"ERRORS", "OVER 1 S", NULL };
	size_t shown = MIN2(routes->count, limit);
	_cleanup_(table_clear) struct table table = { 0 };

	if (!routes->count)
		return 0;
	table_init(&table, headings);
	table.optional = "SERVICE";
	for (size_t i = 0; i < shown; i++)
		add_line(&table, &routes->items[i]);
	table_print(&table);
	if (shown < routes->count)
		terminal_line(stdout, "and %zu more; --once shows all", routes->count - shown);
	shown += status_list_notes(&routes->notes,
				   limit > routes->count + 2 * routes->notes.n_problems);
	terminal_newline(stdout);
	return shown;
}

void top_routes_clear(struct top_routes *routes)
{
	for (size_t i = 0; i < routes->count; i++)
		route_figures_free(routes->items[i].figures);
	free(routes->items);
	problem_list_clear(&routes->notes);
	answers_clear(&routes->answers);
}
