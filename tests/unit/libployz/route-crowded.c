/* Tests that the owners of 15,000 routes are found quickly, even when a manifest grants hosts and
 * the plan must examine every route of every namespace. */
#include <time.h>

#include "lib/base/mem.h"
#include "lib/base/str.h"
#include "lib/model/gateway/route.h"
#include "lib/model/manifest/manifest.h"
#include "tests/lib/processor-time.h"
#include "tests/tap.h"

#define NAMESPACES 60
#define ROUTES 250
#define ENOUGH_S 2.0 /* of processor time, also with sanitizers */

static void fill(struct head *head, size_t number)
{
	head->ns = xasprintf("ns%zu", number);
	head->revision = 1;
	for (size_t i = 0; i < ROUTES; i++) {
		struct head_route *route = array_add(head->routes, head->n_routes);

		route->host = xasprintf("h%zu.%s.example", i, head->ns);
		route->path = xstrdup("/");
		route->key = route_key_http(route->host, route->path);
		route->service = xstrdup("web");
		route->port = xstrdup("http");
	}
}

int main(void)
{
	struct head *heads[NAMESPACES];
	struct route_known known = { .heads = (const struct head *const *)heads,
				     .n_heads = NAMESPACES };
	struct route_owners *owners;
	clock_t start;
	size_t conflicts = 0;
	double seconds;

	for (size_t i = 0; i < NAMESPACES; i++) {
		heads[i] = codec_new(&head_schema);
		fill(heads[i], i);
	}
	start = clock();
	owners = route_owners_new(&known);
	for (size_t i = 0; i < NAMESPACES; i++)
		for (size_t j = 0; j < ROUTES; j++)
			conflicts +=
				route_conflict_of(owners, heads[i], &heads[i]->routes[j], NULL);
	seconds = seconds_since(start);
	printf("# %.3f s of processor time\n", seconds);
	is_int((long long)conflicts, 0, "no route belongs to another namespace");
	ok(seconds < ENOUGH_S, "held: %d routes in a plan with a grant (look-up by host)",
	   NAMESPACES * ROUTES);
	route_owners_free(owners);
	for (size_t i = 0; i < NAMESPACES; i++)
		head_free(heads[i]);
	return tap_done();
}
