/* Tests the keys of routes. */
#include "lib/ployz.h"
#include "tests/tap.h"

static const struct {
	const char *host, *path, *key;
} rows[] = {
	{ "shop.example", "/api", "shop.example/api" },
	{ "shop.example", "/", "shop.example/" },
	{ "shop.example", NULL, "shop.example/" },
	{ "shop.example", "", "shop.example/" },
	{ "Shop.EXAMPLE", "/Api", "shop.example/Api" },
	{ "shop.example", "/api/", "shop.example/api" },
	{ "*.example", "/", "*.example/" },
	{ "a", "//", "a/" },
};

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_free_ char *key = route_key_http(rows[i].host, rows[i].path);

		is(key, rows[i].key, rows[i].key);
	}
	return tap_done();
}
