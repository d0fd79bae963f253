/* Tests which redirects the test before an order follows. */
#include "certd/certd.h"

#include "tests/tap.h"

static const struct {
	const char *location, *expected;
} rows[] = {
	{ "https://shop.test/a?b", "https://shop.test/a?b" },
	{ "HTTPS://Shop.Test:443/A", "https://shop.test:443/A" },
	{ "http://shop.test:80/a", "http://shop.test:80/a" },
	{ "http://shop.test:5002/a", "http://shop.test:5002/a" },
	{ "https://shop.test", "https://shop.test" },
	{ "https://shop.test:4430/", NULL },
	{ "https://shop.test:/", NULL },
	{ "https://www.shop.test/", NULL },
	{ "https://shop.test.other.test/", NULL },
	{ "https://shop.test@other.test/", NULL },
	{ "https://shop.test:443@other.test/", NULL },
	{ "ftp://shop.test/", NULL },
	{ "http", NULL },
};

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_free_ char *url = probe_redirect(rows[i].location, "shop.test", "5002");

		is(url, rows[i].expected, rows[i].location);
	}
	return tap_done();
}
