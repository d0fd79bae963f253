/* Checks that a namespace exists, and reports one that does not. */
#include "ployzctl/ployzctl.h"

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

void no_namespace(struct ployzctl *ctl, const char *ns)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	namespace_unknown(ns, &failure);
	session_fail(ctl, &failure);
}

/* State of namespace_require, which is called at most once per session. */
static struct {
	struct ployzctl *ctl;
	const char *ns;
	loop_fn fn;
	void *userdata;
} required;

static void on_last(const struct failure *failure, const struct stream_entry *entry,
		    _unused_ void *userdata)
{
	if (failure || entry)
		required.fn(required.userdata);
	else
		no_namespace(required.ctl, required.ns);
}

void namespace_require(struct ployzctl *ctl, const char *ns, loop_fn fn, void *userdata)
{
	_cleanup_free_ char *subject = subject_make(SUBJECT_NAMESPACE, ns, NULL);

	assert(!required.ctl);
	required.ctl = ctl;
	required.ns = ns;
	required.fn = fn;
	required.userdata = userdata;
	stream_last(ctl->bus, STORE_DOMAIN, STREAM_INTENT, subject, REQUEST_USEC, on_last, NULL,
		    NULL);
}
