/* Reports where the store runs after a join, which may have migrated the store. */
#include "ployzctl/setup/setup.h"

#define STATUS_USEC 250000ull
/* Timeout of the migration. The inviting machine is unreachable while it copies the streams. */
#define MIGRATION_USEC (180 * 1000000ull)

struct growth_task {
	struct ployzctl *ctl;
	const char *issuer;
	size_t machines;
	json_t *status; /* the issuer's quorum after the join; NULL until then */
	struct timer *timer;
	uint64_t deadline; /* CLOCK_BOOTTIME */
};

static void request_status(struct ployzctl *ctl, const char *issuer, bus_reply_fn fn,
			   void *userdata)
{
	_cleanup_free_ char *subject = subject_status(issuer, "meshd");

	bus_request(ctl->bus, subject, NULL, "{}", 2, REQUEST_USEC, fn, userdata, NULL);
}

static void print_refusal(const json_t *status)
{
	const char *refusal = json_string_value(json_object_get(status, "not_grown"));

	if (refusal)
		terminal_line(stderr, "%s", refusal);
}

static void report(const struct growth_task *task, const json_t *status)
{
	_cleanup_(quorum_freep) struct quorum *quorum = NULL;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *summary = NULL;

	if (codec_decode_new(&quorum_schema, status, CODEC_LENIENT, (void **)&quorum, &failure) < 0)
		return; /* older versions do not report a quorum */
	print_refusal(status);
	summary = quorum_summary(quorum, task->machines);
	custody_print_summary(task->ctl, task->ctl->options.json ? stderr : stdout, quorum,
			      summary);
}

/* Whether the issuer has yet to give this machine its operator and the secrets. */
static bool is_arriving(const struct growth_task *task, const json_t *answer)
{
	const json_t *machine;
	size_t i;

	json_array_foreach (json_object_get(answer, "arriving"), i, machine)
		if (streq(json_string_value(machine), task->ctl->local))
			return true;
	return false;
}

static void on_status(int error, const struct bus_message *reply, void *userdata)
{
	struct growth_task *task = userdata;
	_cleanup_json_ json_t *json =
		error ? NULL : json_bounded(reply->data, reply->size, 0, NULL);
	const json_t *answer = json_object_get(json, "ok");
	const json_t *status = json_object_get(answer, "quorum");

	if (answer && !json_is_true(json_object_get(status, "growing")) &&
	    !is_arriving(task, answer)) {
		task->status = status ? json_deep_copy(status) : json_null();
	} else if (boot_now_usec() < task->deadline) {
		timer_arm(task->timer, STATUS_USEC);
	} else {
		session_end(
			task->ctl,
			session_refuse(FAILURE_UNKNOWN, "run `ployzctl status`",
				       "cannot confirm where the store runs: machine %s %s",
				       task->issuer,
				       answer ? "has not finished the join" : "does not answer"));
	}
}

static void ask_status(void *userdata)
{
	struct growth_task *task = userdata;

	request_status(task->ctl, task->issuer, on_status, task);
}

int growth_await(struct ployzctl *ctl, const char *issuer, size_t machines)
{
	struct growth_task task = {
		.ctl = ctl,
		.issuer = issuer,
		.machines = machines,
		.deadline = boot_now_usec() + MIGRATION_USEC,
	};
	_cleanup_(timer_freep) struct timer *timer = timer_new(ctl->loop, ask_status, &task);

	terminal_line(stderr, "waiting for machine %s to finish the join", issuer);
	ctl->interrupted = NULL;
	task.timer = timer;
	ask_status(&task);
	while (!task.status && sd_event_run(ctl->loop, UINT64_MAX) >= 0)
		;
	if (!task.status)
		return ctl->exit_code ? ctl->exit_code : EXIT_UNREACHABLE;
	report(&task, task.status);
	json_decref(task.status);
	return EXIT_DONE;
}

static void on_explained(int error, const struct bus_message *reply, void *userdata)
{
	_cleanup_json_ json_t *json =
		error ? NULL : json_bounded(reply->data, reply->size, 0, NULL);

	print_refusal(json_object_get(json_object_get(json, "ok"), "quorum"));
	*(bool *)userdata = true;
}

void growth_explain(struct ployzctl *ctl, const char *issuer)
{
	bool answered = false;

	ctl->interrupted = NULL;
	request_status(ctl, issuer, on_explained, &answered);
	while (!answered && sd_event_run(ctl->loop, UINT64_MAX) >= 0)
		;
}
