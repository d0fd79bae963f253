/* Checks that a namespace exists, and reports one that does not. */
#include "ployzctl/core/core.h"

void namespace_unknown(const char *ns, struct failure *ret)
{
	failure_set(ret, FAILURE_NOT_FOUND, "run `ployzctl ns ls`",
		    "cannot find namespace %s: it does not exist", ns);
}

int namespace_report(const char *ns)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	namespace_unknown(ns, &failure);
	return session_report(&failure);
}

int namespace_check(struct ployzctl *ctl, const char *ns, struct failure *failure)
{
	_cleanup_free_ char *subject = subject_make(SUBJECT_NAMESPACE, ns, NULL);
	const struct entry_query query = { .stream = STREAM_INTENT, .subject = subject };
	_cleanup_free_ struct stream_entry *entry = NULL;
	const int r = await_raw_entry(ctl, &query, &entry, NULL);

	if (r == -EINTR)
		return r;
	if (r < 0 || entry)
		return 0;
	namespace_unknown(ns, failure);
	return -ENOENT;
}
