/* Replaces bus_ask: a request to another daemon is queued in store.requests, with "MACHINE DAEMON"
 * as its stream. It succeeds at once, unless store.daemons_wait is set. */
#ifndef PLOYZ_TESTS_FAKE_ASK_H
#define PLOYZ_TESTS_FAKE_ASK_H

#include "tests/lib/surroundings.h"

void bus_ask(_unused_ struct bus *bus, enum subject_id subject, const char *machine,
	     const void *request, _unused_ uint64_t timeout_usec, bus_answer_fn fn, void *userdata,
	     struct bus_request **ret)
{
	_cleanup_free_ char *to = xasprintf("%s %s", machine, subjects[subject].owner);
	_cleanup_json_ json_t *json = codec_encode(subjects[subject].request, request);

	*ret = request_new(to, subjects[subject].pattern, userdata);
	(*ret)->data = json_text(json);
	(*ret)->answered = fn;
}

#endif
