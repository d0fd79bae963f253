/* Checks that every member supports the features that a command needs.
 *
 * Every daemon is asked, because a machine may have been downgraded, or may still run some daemons
 * of the previous package. A daemon that does not answer is judged by its machine's facts, so a
 * machine that is down does not block a feature that it supported. */
#include "ployzctl/core/core.h"

/* A machine that has just failed delays a command this long. */
#define STATUS_USEC (3 * 1000000ull)
/* A deploy makes five checks, each of two round trips. Answers of this age still pass a check, but
 * only new ones fail it. */
#define REUSE_USEC (5 * 1000000ull)

static const char *const daemons[] = { DAEMON_NAMES };

static bool passes_with_last_answers(const struct ployzctl *ctl, const struct pairs *needs)
{
	return ctl->support.n_reports && !ctl->ended &&
	       boot_now_usec() - ctl->support_usec < REUSE_USEC &&
	       support_check(&ctl->support, needs, NULL) == 0;
}

static int check_members(struct ployzctl *ctl, const struct pairs *needs, struct failure *failure)
{
	_cleanup_(keyring_clear) struct keyring keyring = { .members = MAP_INIT };
	_cleanup_(answers_clear) struct answers answers = { 0 };
	const int r = await_keyring(ctl, KEYRING_MACHINES, &keyring, failure);

	if (r < 0)
		return r;
	if (!keyring.members.count)
		return failure_set(failure, FAILURE_NOT_READY, NEXT_STATUS,
				   "the store has no member record");
	for (struct map_item *i = NULL; (i = map_next(&keyring.members, i));)
		for (size_t j = 0; j < ARRAY_SIZE(daemons); j++)
			answers_ask_status(ctl, &answers, i->key, daemons[j], STATUS_USEC);
	if (await_answers(ctl, &answers) < 0)
		return -EINTR;
	support_clear(&ctl->support);
	ctl->support_usec = boot_now_usec();
	for (size_t i = 0; i < answers.count; i++) {
		const struct machine_answer *answer = &answers.items[i];

		support_add_status(&ctl->support, answer->machine, answer->status,
				   keyring_features(&keyring, answer->machine));
	}
	support_check(&ctl->support, needs, failure);
	return failure_is_set(failure) ? -EREMOTEIO : 0;
}

static int check_needs(struct ployzctl *ctl, const struct pairs *needs, const char *action,
		       struct failure *failure)
{
	_cleanup_(failure_clear) struct failure why = FAILURE_INIT;
	const int r = passes_with_last_answers(ctl, needs) ? 0 : check_members(ctl, needs, &why);

	if (r == 0 || r == -EINTR)
		return r;
	failure_set(failure, (enum failure_code)why.code, why.hint, "cannot %s: %s", action,
		    why.message);
	return -EREMOTEIO;
}

int features_check_manifest(struct ployzctl *ctl, const struct manifest *manifest,
			    struct failure *failure)
{
	_cleanup_(pairs_free) struct pairs needs = { NULL, 0 };
	_cleanup_free_ char *action = xasprintf("plan namespace %s", manifest->ns);

	manifest_features(manifest, &needs);
	return needs.count ? check_needs(ctl, &needs, action, failure) : 0;
}

int features_check(struct ployzctl *ctl, enum feature feature, const char *action,
		   struct failure *failure)
{
	_cleanup_(pairs_free) struct pairs needs = { NULL, 0 };

	pairs_add(&needs, feature_name(feature), "it");
	return check_needs(ctl, &needs, action, failure);
}

int features_require(struct ployzctl *ctl, enum feature feature, const char *command)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *action = xasprintf("run `%s`", command);

	return features_check(ctl, feature, action, &failure) < 0 ? await_report(ctl, &failure) : 0;
}

bool features_here(struct ployzctl *ctl, const char *daemon, enum feature feature)
{
	_cleanup_json_ json_t *status = NULL;

	/* The caller's next request reports a daemon that does not answer. */
	if (await_status(ctl, ctl->machine, daemon, REQUEST_USEC, &status) < 0 || !status)
		return true;
	return support_status_has(status, feature);
}
