/* Tests which protection a route gets for another spelling of a protected path. */
#include "routed/table.h"
#include "tests/tap.h"

struct written {
	char *ns, *service, *host, *path, *secret, *network;
};
static const struct row {
	const char *name;
	struct written route, other;
	const char *expected; /* NAMESPACE/SECRET NETWORK */
} rows[] = {
#define OPEN(host, path) { "shop", "web", host, path, nullptr, nullptr }
#define ADMIN { "shop", "web", "a.test", "/admin", "admins", nullptr }
	{ "a path below", OPEN("a.test", "/"), ADMIN, "shop/admins -" },
	{ "a path below in another case",
	  OPEN("a.test", "/API"),
	  { "shop", "web", "a.test", "/api/x", nullptr, "10.0.0.0/8" },
	  "shop/- 10.0.0.0/8" },
	{ "a path beside", OPEN("a.test", "/ad"), ADMIN, nullptr },
	{ "a path above", OPEN("a.test", "/admin/public"), ADMIN, nullptr },
	{ "a route of its own for a spelling", OPEN("a.test", "/Admin"), ADMIN, nullptr },
	{ "an open path", OPEN("a.test", "/"), OPEN("a.test", "/admin"), nullptr },
	{ "another host", OPEN("b.test", "/"), ADMIN, nullptr },
	{ "the wildcard", OPEN("*.test", "/"), ADMIN, "shop/admins -" },
	{ "another wildcard", OPEN("*.example", "/"), ADMIN, nullptr },
	{ "the wildcard of another namespace",
	  { "blog", "web", "*.test", "/", nullptr, nullptr },
	  ADMIN,
	  nullptr },
	{ "the same service takes the path's password, and keeps its networks",
	  { "shop", "web", "a.test", "/", "staff", "10.0.0.0/8" },
	  ADMIN,
	  "shop/admins 10.0.0.0/8" },
	{ "another service keeps its password",
	  { "shop", "api", "a.test", "/", "staff", nullptr },
	  ADMIN,
	  "shop/staff -" },
	{ "so does another namespace",
	  { "blog", "web", "a.test", "/", "staff", nullptr },
	  ADMIN,
	  "blog/staff -" },
	{ "  which otherwise gets the path's",
	  { "blog", "web", "a.test", "/", nullptr, nullptr },
	  ADMIN,
	  "shop/admins -" },
	{ "another service keeps its networks",
	  { "shop", "api", "a.test", "/", nullptr, "10.0.0.0/8" },
	  { "shop", "web", "a.test", "/x", nullptr, "0.0.0.0/0" },
	  "shop/- 10.0.0.0/8" },
};

static void check(const struct row *row)
{
	const struct written *const written[] = { &row->route, &row->other };
	struct setting secrets[2] = {};
	char *networks[2][2] = {};
	struct table_route routes[2] = {};
	_cleanup_free_ struct table_route *guards = nullptr;
	_cleanup_free_ char *text = nullptr;
	size_t count = 0;

	for (size_t i = 0; i < ARRAY_SIZE(routes); i++) {
		const struct written *w = written[i];

		secrets[i].secret = w->secret;
		networks[i][0] = w->network;
		routes[i] = (struct table_route){
			.ns = w->ns,
			.service = w->service,
			.host = w->host,
			.path = w->path,
			.owner = w->service,
			.strict = true,
			.options = { .auth = w->secret ? &secrets[i] : nullptr,
				     .allow = w->network ? networks[i] : nullptr }
		};
	}
	guards = guards_of(&(struct table){ .routes = routes, .n_routes = 2 }, routes, &count);
	if (count)
		text = xasprintf("%s/%s %s", guards->ns,
				 guards->options.auth ? guards->options.auth->secret : "-",
				 guards->options.allow ? *guards->options.allow : "-");
	is(text, row->expected, row->name);
	for (size_t i = 0; i < count; i++)
		free(guards[i].path);
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		check(&rows[i]);
	return tap_done();
}
