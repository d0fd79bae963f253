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

int namespace_undecodable(const char *ns, struct failure *ret)
{
	failure_set(ret, FAILURE_NOT_READY, "repeat the command with a newer version of ployzctl",
		    "cannot read namespace %s: its last entry cannot be decoded", ns);
	return -EBADMSG;
}

void namespace_missing(const struct snapshot *snapshot, const char *ns, struct failure *ret)
{
	if (strv_contains(snapshot->undecodable, ns))
		namespace_undecodable(ns, ret);
	else
		namespace_unknown(ns, ret);
}

int namespace_report_missing(const struct snapshot *snapshot, const char *ns)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	namespace_missing(snapshot, ns, &failure);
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
