/* Checks that every member supports the features that a command needs.
 *
 * Every daemon is asked, because a machine may have been downgraded, or may still run some daemons
 * of the previous package. A daemon that does not answer is judged by its machine's facts, so a
 * machine that is down does not block a feature that it supported. */
#include "ployzctl/ployzctl.h"

#define STATUS_USEC                                                                   \
	(3 * 1000000ull) /* a machine that has just failed delays a command this long \
			  */

static const char *const daemons[] = { DAEMON_NAMES };

struct question {
	struct requirement *requirement;
	const char *machine; /* borrowed from the keyring */
	json_t *status;	     /* NULL: the daemon has not answered */
	struct bus_request *request;
};
struct requirement {
	struct ployzctl *ctl;
	char *action; /* completes `cannot …` */
	struct pairs needs;
	struct keyring keyring;
	struct store_reading *reading;
	struct question *questions;
	size_t n_questions, pending;
	loop_fn fn;
	void *userdata;
	struct failure *failure; /* receives a refusal; NULL: a refusal ends the session */
};

static void requirement_free(struct requirement *requirement)
{
	for (size_t i = 0; i < requirement->n_questions; i++) {
		bus_request_cancel(requirement->questions[i].request);
		json_decref(requirement->questions[i].status);
	}
	free(requirement->questions);
	store_reading_free(requirement->reading);
	keyring_clear(&requirement->keyring);
	pairs_free(&requirement->needs);
	free(requirement->action);
	free(requirement);
}

static void finish(struct requirement *requirement, const struct failure *failure)
{
	if (failure_is_set(failure) && requirement->failure)
		failure_set(requirement->failure, (enum failure_code)failure->code, failure->hint,
			    "cannot %s: %s", requirement->action, failure->message);
	else if (failure_is_set(failure))
		session_end(requirement->ctl,
			    session_refuse((enum failure_code)failure->code, failure->hint,
					   "cannot %s: %s", requirement->action, failure->message));
	else
		requirement->fn(requirement->userdata);
	requirement_free(requirement);
}

static void judge(struct requirement *requirement)
{
	_cleanup_(support_clear) struct support support = { NULL, 0 };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	for (size_t i = 0; i < requirement->n_questions; i++) {
		const struct question *question = &requirement->questions[i];

		support_add_status(&support, question->machine, question->status,
				   keyring_features(&requirement->keyring, question->machine));
	}
	support_check(&support, &requirement->needs, &failure);
	finish(requirement, &failure);
}

static void on_status(int error, const struct bus_message *reply, void *userdata)
{
	struct question *question = userdata;
	_cleanup_json_ json_t *json =
		error < 0 ? NULL : json_bounded(reply->data, reply->size, JSON_ALLOW_NUL, NULL);

	question->request = NULL;
	question->status = json_incref(json_object_get(json, "ok"));
	if (--question->requirement->pending == 0)
		judge(question->requirement);
}

static void ask(struct requirement *requirement, const char *machine, const char *daemon)
{
	_cleanup_free_ char *subject = subject_status(machine, daemon);
	struct question *question = &requirement->questions[requirement->n_questions++];

	*question = (struct question){ .requirement = requirement, .machine = machine };
	bus_request(requirement->ctl->bus, subject, NULL, "{}", 2, STATUS_USEC, on_status, question,
		    &question->request);
}

static void on_members(const struct failure *failure, void *userdata)
{
	struct requirement *requirement = userdata;
	const struct map *members = &requirement->keyring.members;
	_cleanup_(failure_clear) struct failure empty = FAILURE_INIT;

	if (failure || !members->count) {
		failure_set(&empty, FAILURE_NOT_READY, NEXT_STATUS,
			    "the store has no member record");
		finish(requirement, failure ? failure : &empty);
		return;
	}
	requirement->pending = members->count * ARRAY_SIZE(daemons);
	requirement->questions = xcalloc(requirement->pending, sizeof(*requirement->questions));
	for (struct map_item *i = NULL; (i = map_next(members, i));)
		for (size_t j = 0; j < ARRAY_SIZE(daemons); j++)
			ask(requirement, i->key, daemons[j]);
}

/* Takes ownership of `action` and `needs`. */
static struct requirement *require(struct ployzctl *ctl, char *action, struct pairs needs,
				   loop_fn fn, void *userdata)
{
	struct requirement *requirement = xcalloc(1, sizeof(*requirement));

	requirement->ctl = ctl;
	requirement->action = action;
	requirement->needs = needs;
	requirement->fn = fn;
	requirement->userdata = userdata;
	requirement->reading = keyring_read(ctl->bus, KEYRING_MACHINES, &requirement->keyring,
					    on_members, requirement);
	return requirement;
}

void features_require_manifest(struct ployzctl *ctl, const struct manifest *manifest, loop_fn fn,
			       void *userdata)
{
	struct pairs needs = { NULL, 0 };

	manifest_features(manifest, &needs);
	if (needs.count)
		require(ctl, xasprintf("plan namespace %s", manifest->ns), needs, fn, userdata);
	else
		fn(userdata);
}

static void on_supported(void *supported)
{
	*(bool *)supported = true;
}

int features_require(struct ployzctl *ctl, enum feature feature, const char *command)
{
	struct pairs needs = { NULL, 0 };
	bool supported = false;
	int r = 0;

	pairs_add(&needs, feature_name(feature), "it");
	require(ctl, xasprintf("run `%s`", command), needs, on_supported, &supported);
	while (!supported && r >= 0)
		r = sd_event_run(ctl->loop, UINT64_MAX);
	if (supported)
		return 0;
	/* Without an exit code, the loop has failed because the bus rejected the login. */
	return ctl->exit_code ? ctl->exit_code : EXIT_UNREACHABLE;
}

int features_check(struct ployzctl *ctl, enum feature feature, const char *action,
		   struct failure *failure)
{
	struct pairs needs = { NULL, 0 };
	bool supported = false;

	pairs_add(&needs, feature_name(feature), "it");
	require(ctl, xstrdup(action), needs, on_supported, &supported)->failure = failure;
	while (!supported && !failure_is_set(failure))
		if (sd_event_run(ctl->loop, UINT64_MAX) < 0)
			return -EINTR;
	return supported ? 0 : -EREMOTEIO;
}
