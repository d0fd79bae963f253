/* Tests the rule by which a deploy, a rehearsal and a failover judge a page. */
#include "lib/model/rules/http-port.h"

#include "lib/base/mem.h"
#include "tests/tap.h"

static const struct {
	int64_t before, status;
	bool fails_as_new, fails_as_same;
} rows[] = {
	{ 200, 200, false, false },
	{ 200, 399, false, false },
	{ 200, 0, true, true },
	{ 200, 500, true, true },
	{ 499, 500, true, true },
	{ 404, 499, false, false },
	{ 399, 400, false, true },
	{ 200, 401, false, true },
	{ 400, 404, false, false },
	{ 500, 500, false, false },
	{ 500, 0, true, true },
	{ 500, 501, true, true },
	{ 501, 501, false, false },
	{ 502, 502, true, true },
	{ 504, 504, true, true },
	{ 505, 505, false, false },
	{ 504, 0, false, false },
	{ 0, 0, false, false },
	{ 0, 500, true, true },
	{ PAGE_UNKNOWN, 404, false, false },
	{ PAGE_UNKNOWN, 500, true, true },
	{ PAGE_UNKNOWN, 0, false, false }, /* the service declares no HTTP */
};

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		struct page_change change = { &(struct service){}, 80, rows[i].before,
					      rows[i].status, false };
		_cleanup_free_ char *as_new = page_fault(&change), *as_same = nullptr;

		change.is_same_code = true;
		as_same = page_fault(&change);
		ok((as_new != nullptr) == rows[i].fails_as_new, "new code answers %lld after %lld",
		   (long long)change.status, (long long)change.before);
		is_int(as_same != nullptr, rows[i].fails_as_same, "  and so does the same code");
	}
	return tap_done();
}
