/* Tests when a gateway with --gateway-wait takes its HTTP port, which is free in every row. */
#include "lib/model/namespace/takeover.h"
#include "tests/unit/routed/view.h"

#define OPEN(verb) "\"open\":{\"deploy\":\"d2\",\"epoch\":2,\"verb\":\"" verb "\"},"
#define SITE HTTP("shop.test/", "shop.test", "/")
#define PORT "18431"

static const struct row {
	const char *name;
	const char *routes;  /* of namespace shop */
	const char *opening; /* the open deploy of namespace blog */
	bool holds;	     /* HAProxy has the port */
	bool waits;
} rows[] = {
	{ "it waits without a route", "", "", false, true },
	{ "it takes the port for a route", SITE, "", false, false },
	{ "also during a deploy", SITE, OPEN("deploy"), false, false },
	{ "but not during a takeover, whose project may need it again", SITE, OPEN("takeover"),
	  false, true },
	{ "a takeover does not close a port", SITE, OPEN("takeover"), true, false },
};

static void try_row(const struct row *row)
{
	const struct routed_config config = {
		.gateway_wait = true, .gateway_http = (char *[]){ (char *)"127.0.0.1:" PORT, NULL }
	};
	struct routed routed = { .config = &config };

	put_head(&routed.view, "blog", row->opening, "");
	put_head(&routed.view, "shop", "", row->routes);
	routed.table = table_build(&routed.view, &at, NULL, 0);
	state_apply(routed.table, &routed.view, "m1");
	if (row->holds)
		map_put(&routed.actual.backends, HAS_PORT PORT, &routed);
	ports_check(&routed);
	is_int(routed.waits, row->waits, row->name);
	map_clear(&routed.actual.backends, NULL);
	free(routed.http_error);
	table_free(routed.table);
	view_clear(&routed.view);
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		try_row(&rows[i]);
	return tap_done();
}
