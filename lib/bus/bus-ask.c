/* Sends typed requests to one daemon. */
#include <errno.h>

#include "lib/base/str.h"
#include "lib/bus/bus-private.h"
#include "lib/model/problem/next.h"

struct ask {
	enum subject_id subject;
	char *machine; /* NULL if the subject has no machine */
	char *doubt;   /* next step if the outcome is unknown; NULL: the request changes nothing */
	uint64_t timeout_usec;
	uint64_t sent_usec, deadline_usec; /* the latter as in struct deadline */
	bus_answer_fn fn;
	void *userdata;
};

/* A struct ask is owned by its bus_request, which is the caller's handle, and is freed with it. */
static void ask_free(void *p)
{
	struct ask *ask = p;

	free(ask->machine);
	free(ask->doubt);
	free(ask);
}

/* Returns the limit that has ended the request. */
static uint64_t limit_usec(const struct ask *ask)
{
	const uint64_t second = 1000000;

	if (ask->deadline_usec <= ask->sent_usec + ask->timeout_usec ||
	    boot_now_usec() < ask->deadline_usec)
		return ask->timeout_usec;
	return (ask->deadline_usec - ask->sent_usec + second / 2) / second * second;
}

static void transport_failure(const struct ask *ask, int error, struct failure *failure)
{
	const char *owner = subjects[ask->subject].owner;
	const char *machine = ask->machine ? ask->machine : "this machine";
	_cleanup_free_ char *hint = NULL, *waited = NULL, *journal = NULL;

	switch (error) {
	case -EHOSTUNREACH:
		hint = xasprintf("check that ployz-%s is running on that machine, or run `ployzctl "
				 "status` to see which daemons answer",
				 owner);
		failure_set(failure, FAILURE_UNREACHABLE, hint, "%s of machine %s does not answer",
			    owner, machine);
		return;
	case -ETIMEDOUT:
		waited = duration_human(limit_usec(ask));
		journal = next_journal(owner);
		hint = xasprintf("on that machine, see the daemon's log: %s", journal);
		failure_set(failure, FAILURE_TIMEOUT, hint,
			    "%s of machine %s did not answer within %s", owner, machine, waited);
		return;
	case -ECONNRESET:
		failure_set(failure, FAILURE_UNREACHABLE, "start nats-server on this machine",
			    "the local bus was disconnected before %s of machine %s answered",
			    owner, machine);
		return;
	case -EMSGSIZE:
		failure_set(
			failure, FAILURE_TOO_LARGE,
			"make the manifest smaller; its files and environment variables count "
			"towards the limit",
			"cannot send the request to %s: it is larger than the bus limit of %u MiB",
			owner, BUS_PAYLOAD_MAX >> 20);
		return;
	case -ENAMETOOLONG:
	case -EINVAL:
		failure_set(failure, FAILURE_INVALID, "run `ployzctl status` to list the machines",
			    "cannot send the request to %s: '%.64s' is not a machine id", owner,
			    machine);
		return;
	default:
		failure_set(failure, FAILURE_UNREACHABLE, "start nats-server on this machine",
			    "the local bus is not connected");
	}
}

/* Decodes {"ok": …} into the answer, or {"error": {…}} into the failure. */
static int answer_decode(enum subject_id subject, const struct bus_message *reply, void **ret,
			 struct failure *failure)
{
	_cleanup_json_ json_t *json = json_bounded(reply->data, reply->size, JSON_ALLOW_NUL, NULL);
	const json_t *error = json_object_get(json, "error"), *answer = json_object_get(json, "ok");
	const char *code, *message, *hint, *path;

	if (json_is_object(error)) {
		code = json_string_value(json_object_get(error, "code"));
		message = json_string_value(json_object_get(error, "message"));
		hint = json_string_value(json_object_get(error, "hint"));
		path = json_string_value(json_object_get(error, "path"));
		failure_set(failure, FAILURE_BUG, hint, "%s",
			    message ? message : "the request was refused without a reason");
		for (int i = 1; code && failure_code_names[i]; i++)
			if (streq(code, failure_code_names[i]))
				failure->code = i;
		if (streq(json_string_value(json_object_get(error, "cause")),
			  CAUSE_UNAUTHORISED_NAME))
			failure->cause = CAUSE_UNAUTHORISED;
		failure->machine = xstrdup(json_string_value(json_object_get(error, "machine")));
		failure_prefix(failure, path);
		return -EREMOTEIO;
	}
	if (!json_is_object(answer) ||
	    codec_decode_new(subjects[subject].reply, answer, CODEC_LENIENT, ret, failure) < 0) {
		_cleanup_free_ char *why =
			failure->message ? xasprintf("%s %s", failure->path ? failure->path : "it",
						     failure->message)
					 : xstrdup("it contains neither `ok` nor `error`");

		return failure_set(failure, FAILURE_BUG,
				   "check that all programs of this cluster have the same version",
				   "cannot decode the answer from %s to request %s: %s",
				   subjects[subject].owner, subject_verb(subject), why);
	}
	return 0;
}

static void on_answer(int error, const struct bus_message *reply, void *userdata)
{
	struct ask *ask = userdata;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	void *answer = NULL;

	if (error < 0)
		transport_failure(ask, error, &failure);
	else
		answer_decode(ask->subject, reply, &answer, &failure);
	/* A missing or undecodable answer does not show that the request had no effect. */
	if (ask->doubt &&
	    (error == -ECONNRESET || error == -ETIMEDOUT || failure.code == FAILURE_BUG))
		doubt_set(&failure, ask->subject, ask->doubt, failure.message);
	/* A caller that does not need the answer passes no function. */
	if (ask->fn)
		ask->fn(failure_is_set(&failure) ? &failure : NULL, answer, ask->userdata);
	codec_destroy(subjects[ask->subject].reply, answer);
	ask_free(ask);
}

void bus_ask(struct bus *bus, enum subject_id subject, const char *machine, const void *request,
	     uint64_t timeout_usec, bus_answer_fn fn, void *userdata, struct bus_request **ret)
{
	bus_ask_extended(bus, subject, machine, request, timeout_usec, NULL, fn, userdata, ret);
}

void bus_ask_extended(struct bus *bus, enum subject_id subject, const char *machine,
		      const void *request, uint64_t timeout_usec, struct bus_extension *extension,
		      bus_answer_fn fn, void *userdata, struct bus_request **ret)
{
	_cleanup_free_ char *name = subject_make(subject, machine, NULL);
	_cleanup_free_ char *text =
		request ? codec_print(subjects[subject].request, request) : xstrdup("{}");
	struct ask *ask = xcalloc(1, sizeof(*ask));
	struct bus_request *handle;

	ask->subject = subject;
	ask->machine = xstrdup(machine);
	ask->doubt = doubt_hint(subject, request);
	bus->asked_change |= ask->doubt != NULL;
	ask->timeout_usec = timeout_usec;
	ask->fn = fn;
	ask->userdata = userdata;
	ask->sent_usec = boot_now_usec();
	ask->deadline_usec = extension ? extension->deadline.at_usec : 0;
	handle = bus_request_extended(bus, name, text, timeout_usec, extension, on_answer, ask);
	bus_request_own(handle, ask_free);
	if (ret)
		*ret = handle;
}

bool bus_asked_change(const struct bus *bus)
{
	return bus && bus->asked_change;
}
