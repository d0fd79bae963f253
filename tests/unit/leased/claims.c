/* Tests the limits on the number and size of a namespace's claims, which stay in the log when
 * deploys claim new hosts or the same hosts repeatedly. */
#include "tests/lib/rollouts/rows.h"

/* The script of a deploy whose namespace and another one have claimed `count` other hosts before,
 * each of them `writes` times. */
static char *script(size_t count, int writes, const char *end)
{
	struct strbuf text = STRBUF_INIT;

	strbuf_puts(&text, "enter claim\nread ");
	for (size_t i = 0; i < count; i++)
		strbuf_printf(&text,
			      "%s%zu ployz.v1.intent.route.h%zu "
			      "{\"key\":\"h%zu\",\"namespace\":\"%s\",\"deploy\":\"d%zu\","
			      "\"epoch\":1,\"writes\":%d}",
			      i ? " ;; " : "", i + 1, i, i, i % 2 ? "shop" : "blog", i, writes);
	strbuf_printf(&text, "\n%s", end);
	return strbuf_steal(&text);
}

int main(void)
{
	_cleanup_free_ char *enough = script(2 * CLAIMS_MAX - 2, 1, "> read claims\n> append\n");
	_cleanup_free_ char *more =
		script(2 * CLAIMS_MAX, 1,
		       "fails REFUSED 2049 hosts, paths and ports, but the limit\n"
		       "= close\n");
	/* The log keeps 256 entries of each, of about 400 bytes. */
	_cleanup_free_ char *often = script(2 * 630, 100000, "> read claims\n> append\n");
	_cleanup_free_ char *too_often = script(2 * 660, 100000,
						"fails REFUSED in the log, but the limit "
						"is 64 MiB\n= close\n");
	const struct script_options options = {
		.manifest = ROUTED,
		.plan = PLAN(ROW("web", "0", "start", "m1", "")),
	};
	const struct script_row rows[] = {
		{ "the last claim that a namespace may have", options, enough },
		{ "refused: a namespace that fills the log with claims (limit of claims)", options,
		  more },
		{ "the last claims on the same hosts that a namespace may have", options, often },
		{ "refused: a namespace that fills the log with claims on the same hosts (limit of "
		  "claims)",
		  options, too_often },
	};

	return rows_run(rows, ARRAY_SIZE(rows));
}
