/* Fuzzes the checks of route paths and load balancer addresses. An accepted value must be a single
 * word in HAProxy's configuration, and a suggested path must itself be accepted.
 *
 * covers: lib/model/manifest/path.c
 *
 * options: -max_len=200 */
#include "lib/model/manifest/path.h"
#include "routed/routed.h"
#include "tests/unit/fuzz/fuzz.h"

#define PROPOSED "; write "

static void holds_path(const char *path)
{
	_cleanup_free_ char *error = route_path_error(path);
	const char *proposed = error ? strstr(error, PROPOSED) : NULL;

	if (!path_valid(path, PATH_ROUTE)) {
		HOLDS(error);
	} else if (proposed) {
		_cleanup_free_ char *again = route_path_error(proposed + strlen(PROPOSED));

		HOLDS(!again);
	} else if (!error) {
		HOLDS(path[0] == '/' && !strstr(path, "//") && !strpbrk(path, " \t\r\n\"'\\#;|*"));
	}
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	_cleanup_free_ char *text = xstrndup((const char *)data, size);

	holds_path(text);
	if (rules_network_valid(text))
		HOLDS(text[strspn(text, "0123456789abcdefABCDEF.:/")] == '\0');
	return 0;
}
