/* Reports where the store runs after a join, which may have migrated the store. */
#include "ployzctl/cluster/access/access.h"
#include "ployzctl/cluster/setup/setup.h"
#include "ployzctl/cluster/store/store.h"

#define STATUS_USEC 250000ull
/* Timeout of the migration. The inviting machine is unreachable while it copies the streams. */
#define MIGRATION_USEC (180 * 1000000ull)

static void print_refusal(const json_t *status)
{
	const char *refusal = json_string_value(json_object_get(status, "not_grown"));

	if (refusal)
		terminal_line(stderr, "%s", refusal);
}

static void report(struct ployzctl *ctl, size_t machines, const json_t *status)
{
	_cleanup_(quorum_freep) struct quorum *quorum = NULL;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *summary = NULL;

	if (codec_decode_new(&quorum_schema, status, CODEC_LENIENT, (void **)&quorum, &failure) < 0)
		return; /* older versions do not report a quorum */
	print_refusal(status);
	summary = quorum_summary(quorum, machines);
	dependence_print_summary(ctl, ctl->options.json ? stderr : stdout, quorum, summary, true);
}

/* Whether the issuer has yet to give this machine its operator and the secrets. */
static bool is_arriving(const struct ployzctl *ctl, const json_t *answer)
{
	const json_t *machine;
	size_t i;

	json_array_foreach (json_object_get(answer, "arriving"), i, machine)
		if (streq(json_string_value(machine), ctl->local))
			return true;
	return false;
}

int growth_await(struct ployzctl *ctl, const char *issuer, size_t machines)
{
	const uint64_t deadline = boot_now_usec() + MIGRATION_USEC;

	terminal_line(stderr, "waiting for machine %s to finish the join", issuer);
	ctl->interrupted = NULL;
	do {
		_cleanup_json_ json_t *answer = NULL;
		const json_t *status;

		if (await_status(ctl, issuer, "meshd", REQUEST_USEC, &answer) < 0)
			break;
		status = json_object_get(answer, "quorum");
		if (answer && !json_is_true(json_object_get(status, "growing")) &&
		    !is_arriving(ctl, answer)) {
			logins_await_own_bus(ctl, "the cluster's operators");
			report(ctl, machines, status);
			return EXIT_DONE;
		}
		if (boot_now_usec() >= deadline)
			return session_refuse(
				FAILURE_UNKNOWN, "run `ployzctl status`",
				"cannot confirm where the store runs: machine %s %s", issuer,
				answer ? "has not finished the join" : "does not answer");
	} while (await_pause(ctl, STATUS_USEC) == 0);
	return await_report(ctl, NULL);
}

void growth_explain(struct ployzctl *ctl, const char *issuer)
{
	_cleanup_json_ json_t *answer = NULL;

	ctl->interrupted = NULL;
	await_status(ctl, issuer, "meshd", REQUEST_USEC, &answer);
	print_refusal(json_object_get(answer, "quorum"));
}
