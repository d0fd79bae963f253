/* Tests that 15,000 routes of 60 namespaces are converted to HAProxy's configuration quickly,
 * because routed handles no other change or request meanwhile. */
#include <time.h>

#include "tests/lib/processor-time.h"
#include "tests/unit/routed/view.h"

#define NAMESPACES 60
#define ROUTES 250
#define ENOUGH_S 3.0 /* of processor time, also with sanitizers */

static const int64_t taken[] = { 80 };

/* Each route has its own service: the most backends that so many routes can have. */
static void put_namespace(struct view *view, size_t number, size_t routes)
{
	_cleanup_(strbuf_clear) struct strbuf text = STRBUF_INIT;
	_cleanup_free_ char *ns = xasprintf("ns%zu", number);
	_cleanup_free_ char *subject = subject_make(SUBJECT_NAMESPACE, ns, NULL);

	strbuf_printf(&text, "{\"namespace\":\"%s\",\"revision\":1,\"services\":[", ns);
	for (size_t i = 0; i < routes; i++)
		strbuf_printf(&text,
			      "%s{\"name\":\"s%zu\"," PORTS
			      ",\"slots\":[{\"slot\":0,\"instance\":\"%s-s%zu-0-a\","
			      "\"machine\":\"m1\",\"address\":\"10.101.1.2\"}]}",
			      i ? "," : "", i, ns, i);
	strbuf_puts(&text, "],\"routes\":[");
	for (size_t i = 0; i < routes; i++)
		strbuf_printf(&text,
			      "%s{\"key\":\"h%zu.%s.example/\",\"service\":\"s%zu\","
			      "\"port\":\"http\",\"host\":\"h%zu.%s.example\",\"path\":\"/\"}",
			      i ? "," : "", i, ns, i, i, ns);
	strbuf_puts(&text, "]}");
	take(view, subject, number + 1, text.text);
	for (size_t i = 0; i < routes; i++) {
		_cleanup_free_ char *key = xasprintf("h%zu.%s.example", i, ns);

		put_claim(view, key, ns);
	}
}

/* The state that HAProxy reports once it has the table. */
static void read_back(const struct table *table, struct actual *actual)
{
	_cleanup_(strbuf_clear) struct strbuf backends = STRBUF_INIT, servers = STRBUF_INIT,
					      stat = STRBUF_INIT, map = STRBUF_INIT;

	strbuf_puts(&backends, "# name\nfailure-log\n");
	strbuf_puts(&servers, "1\n");
	strbuf_puts(&stat, "# pxname,svname,qcur,qmax,scur,\n");
	for (size_t i = 0; i < table->n_backends; i++) {
		_cleanup_free_ char *name = table_backend_name(&table->backends[i]);
		const struct table_server *server = &table->backends[i].servers[0];

		strbuf_printf(&backends, "%s\n", name);
		strbuf_printf(&servers, "1 %s 1 %s 10.101.1.2 2 0 1 1 1 1 1 1 1 1 1 1 1 8080\n",
			      name, server->instance);
		strbuf_printf(&stat, "%s,%s,0,0,1,\n", name, server->instance);
	}
	for (size_t i = 0; i < table->n_routes; i++) {
		_cleanup_free_ char *key = table_map_key(&table->routes[i]);
		_cleanup_free_ char *value = table_map_value(table, &table->routes[i]);

		strbuf_printf(&map, "0x1 %s %s\n", key, value);
	}
	actual_read_backends(actual, backends.text);
	actual_read_servers(actual, servers.text);
	actual_read_connections(actual, stat.text);
	actual_read_map(actual, map.text);
}

/* leased writes no such head; another program with its password could. */
static void test_head(void)
{
	struct view view = { .heads = MAP_INIT };
	struct table *table;
	clock_t start;
	double seconds;

	put_namespace(&view, 0, 5000);
	view_settle(&view, &at, NULL);
	start = clock();
	table = table_build(&view, &at, taken, ARRAY_SIZE(taken));
	seconds = seconds_since(start);
	printf("# %.3f s of processor time\n", seconds);
	ok(table->n_backends == MANIFEST_MAX_ROUTES && seconds < ENOUGH_S,
	   "refused: a head with 5000 routes (limit of routes)");
	table_free(table);
	view_clear(&view);
}

int main(void)
{
	struct render render = {
		.address = "*", .socket = "s", .map = "m", .pool = 256, .connections = 9
	};
	struct view view = { .heads = MAP_INIT };
	struct actual actual = { 0 };
	struct diff diff = { 0 }, nothing = { 0 };
	struct table *table, *again;
	char *config, *map;
	clock_t start;
	double seconds;

	for (size_t i = 0; i < NAMESPACES; i++)
		put_namespace(&view, i, ROUTES);
	view_settle(&view, &at, NULL);
	start = clock();
	table = table_build(&view, &at, taken, ARRAY_SIZE(taken));
	printf("# table: %.3f s\n", seconds_since(start));
	diff_assign(table, &actual, NULL);
	diff_make(table, &actual, "m", &diff);
	printf("# difference from an empty HAProxy: %.3f s\n", seconds_since(start));
	config = render_config(table, &render);
	map = render_map(table);
	printf("# files: %.3f s\n", seconds_since(start));
	read_back(table, &actual);
	printf("# its state read back: %.3f s\n", seconds_since(start));
	again = table_build(&view, &at, taken, ARRAY_SIZE(taken));
	diff_assign(again, &actual, table);
	diff_make(again, &actual, "m", &nothing);
	seconds = seconds_since(start);
	printf("# all, with the next table: %.3f s of processor time\n", seconds);
	is_int((long long)again->n_backends, NAMESPACES * ROUTES, "every route has its backend");
	ok(diff.reload && !nothing.reload, "a reload for them, and no other one");
	is(nothing.commands ? nothing.commands[0] : NULL, "set server p1/ns0-s0-0-a state drain",
	   "HAProxy keeps what it has, without facts nothing is ready");
	ok(seconds < ENOUGH_S, "held: %d routes in a gateway (look-up by name)",
	   NAMESPACES * ROUTES);
	free(config);
	free(map);
	diff_clear(&diff);
	diff_clear(&nothing);
	actual_clear(&actual);
	table_free(table);
	table_free(again);
	view_clear(&view);
	test_head();
	return tap_done();
}
