/* Waits until all daemons of a machine are healthy after a start. */
#include "ployzctl/setup/process.h"

#define HEALTH_POLL_USEC 200000ull

struct status_request {
	struct bus_request *pending;
	json_t *reply;
};

static void on_status(int error, const struct bus_message *reply, void *userdata)
{
	struct status_request *request = userdata;

	request->pending = NULL;
	request->reply =
		error ? NULL : json_bounded(reply->data, reply->size, JSON_ALLOW_NUL, NULL);
}

/* Returns the daemon's reply, which the caller owns, or NULL if it does not answer. */
static json_t *ask_status(struct ployzctl *ctl, const char *machine, const char *daemon)
{
	_cleanup_free_ char *subject = subject_status(machine, daemon);
	struct status_request request = { .pending = NULL };

	bus_request(ctl->bus, subject, NULL, "{}", 2, REQUEST_USEC, on_status, &request,
		    &request.pending);
	while (request.pending && sd_event_run(ctl->loop, UINT64_MAX) >= 0)
		;
	bus_request_cancelp(&request.pending);
	return request.reply;
}

/* Returns the first problem that is neither advisory nor caused by another machine or a route, or
 * NULL. The result is borrowed. */
static const json_t *own_problem(const json_t *status)
{
	const json_t *problem;
	size_t i;

	json_array_foreach (json_object_get(status, "problems"), i, problem)
		if (!json_object_get(problem, "peer") && !json_object_get(problem, "route") &&
		    !json_object_get(problem, "advisory"))
			return problem;
	return NULL;
}

int health_of_daemons(struct ployzctl *ctl, const char *machine, struct failure *failure)
{
	static const char *const daemons[] = { DAEMON_NAMES };

	for (size_t i = 0; i < ARRAY_SIZE(daemons); i++) {
		_cleanup_json_ json_t *reply = ask_status(ctl, machine, daemons[i]);
		_cleanup_free_ char *hint = xasprintf("see `journalctl -u ployz-%s`", daemons[i]);
		const json_t *status = json_object_get(reply, "ok");
		const json_t *problem = own_problem(status);
		const char *what = json_string_value(json_object_get(problem, "what"));

		if (!status)
			return failure_set(failure, FAILURE_FAILED, hint, "%s does not answer",
					   daemons[i]);
		if (what)
			return failure_set(failure, FAILURE_FAILED,
					   json_string_value(json_object_get(problem, "next")),
					   "%s: %s", daemons[i], what);
	}
	return 0;
}

/* Runs the loop for one poll interval. Returns false if a signal arrived or the loop ended. */
static bool await_poll(struct ployzctl *ctl)
{
	uint64_t now = boot_now_usec(), end = now + HEALTH_POLL_USEC;

	for (; now < end; now = boot_now_usec())
		if (ctl->signalled || sd_event_run(ctl->loop, end - now) < 0)
			return false;
	return true;
}

int health_await(struct ployzctl *ctl, health_fn fn, const char *machine, uint64_t usec,
		 struct failure *failure)
{
	uint64_t deadline = boot_now_usec() + usec;
	int r;

	do {
		failure_clear(failure);
		r = fn(ctl, machine, failure);
	} while (r < 0 && boot_now_usec() < deadline && await_poll(ctl));
	return r;
}
