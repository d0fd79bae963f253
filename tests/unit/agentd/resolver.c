/* Tests what a container's resolv.conf takes from that of its machine. */
#include "agentd/engine/resolver.h"

#include "lib/base/str.h"
#include "tests/tap.h"

static const struct {
	const char *what, *machine, *search, *options;
} rows[] = {
	{ "an empty file", "", "", "ndots:0" },
	{ "domains", "nameserver 192.0.2.1\nsearch a.test\tB.test. a.test\r\n", " a.test B.test.",
	  "ndots:0" },
	{ "the last line", "search a.test\ndomain b.test", " b.test", "ndots:0" },
	{ "comments", "#search a.test\nsearch b.test # c.test\nsearch\n", " b.test", "ndots:0" },
	{ "systemd-resolved", "options edns0 trust-ad\nsearch .\n", "", "edns0 trust-ad ndots:0" },
	{ "its own ndots", "options ndots:2\noptions rotate\n", "", "ndots:2 rotate" },
	{ "another namespace", "search blog.ployz.internal a.test", " a.test", "ndots:0" },
	{ "a malformed domain", "search \xff a.test", " a.test", "ndots:0" },
};

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(resolver_clear) struct resolver resolver =
			resolver_of(rows[i].machine, "shop");
		_cleanup_free_ char *text = resolver_text(&resolver, "10.101.1.1");
		_cleanup_free_ char *expected = xasprintf(
			"search shop.ployz.internal%s\nnameserver 10.101.1.1\noptions %s\n",
			rows[i].search, rows[i].options);

		is(text, expected, rows[i].what);
	}
	return tap_done();
}
