/* Schemas of leases, and the logic that decides whether a lease can be taken. */
#include "lib/model/namespace/lease.h"

#include "lib/base/str.h"
#include "lib/model/namespace/operations.h"

const char *const lease_state_names[] = { [LEASE_FREE] = "free", [LEASE_HELD] = "held", NULL };

static int lease_check(const void *object, struct failure *failure)
{
	const char *ns = ((const struct lease *)object)->ns;

	if (name_valid(ns) || streq(ns, LEASE_CLUSTER) || streq(ns, LEASE_TLS))
		return 0;
	return failure_set(failure, FAILURE_INVALID, NULL, "has an invalid namespace name");
}

static const struct codec_field lease_fields[] = {
	FIELD_KEY(struct lease, ns, "namespace", CODEC_STRING, .flags = CODEC_REQUIRED,
		  .note = "`" LEASE_CLUSTER "`: the lease for quorum changes; `" LEASE_TLS
			  "`: for certificates"),
	FIELD(struct lease, state, CODEC_ENUM, .flags = CODEC_REQUIRED, .names = lease_state_names),
	FIELD(struct lease, epoch, CODEC_INT, .flags = CODEC_REQUIRED, .max = EPOCH_MAX,
	      .note = "incremented whenever the holder changes"),
	FIELD(struct lease, machine, CODEC_STRING, .note = "machine of the holder"),
	FIELD(struct lease, incarnation, CODEC_STRING,
	      .note = "identifies the holder's process; changes each time the daemon starts"),
	FIELD_KEY(struct lease, operator_, "operator", CODEC_STRING),
	FIELD(struct lease, deploy, CODEC_STRING),
	FIELD(struct lease, verb, CODEC_STRING),
	FIELD(struct lease, yields, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the holder accepts leased.yield"),
	FIELD(struct lease, since, CODEC_STRING),
	FIELD(struct lease, nonce, CODEC_STRING, .note = "identifies this write"),
	FIELD_END,
};
const struct codec_schema lease_schema = SCHEMA(lease, .check = lease_check);

static const struct codec_field lease_view_fields[] = {
	FIELD(struct lease_view, lease, CODEC_STRUCT, .flags = CODEC_REQUIRED,
	      .schema = &lease_schema),
	FIELD(struct lease_view, revision, CODEC_INT),
	FIELD(struct lease_view, quiet_ms, CODEC_INT, .min = -1, .max = INT64_MAX,
	      .note = "time since the answering daemon last saw the lease's revision change"),
	FIELD(struct lease_view, free_in_ms, CODEC_INT,
	      .note = "maximum time until the lease can be taken over"),
	FIELD(struct lease_view, error, CODEC_STRING,
	      .note = "why the stored lease cannot be decoded; if set, only the lease's namespace "
		      "is filled in"),
	FIELD_END,
};
const struct codec_schema lease_view_schema = {
	.name = "lease_view",
	.size = sizeof(struct lease_view),
	.fields = lease_view_fields,
};

static const struct codec_field lease_list_request_fields[] = {
	FIELD(struct lease_list_request, namespaces, CODEC_STRV,
	      .note = "if set, the free leases of other namespaces are left out"),
	FIELD_END,
};
const struct codec_schema lease_list_request_schema = SCHEMA(lease_list_request);

static const struct codec_field lease_list_fields[] = {
	FIELD_LIST(struct lease_list, leases, n_leases, CODEC_LIST, &lease_view_schema),
	FIELD_END,
};
const struct codec_schema lease_list_schema = {
	.name = "lease_list",
	.size = sizeof(struct lease_list),
	.fields = lease_list_fields,
};

static const struct codec_field lease_ref_fields[] = {
	FIELD_KEY(struct lease_ref, ns, "namespace", CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD_KEY(struct lease_ref, operator_, "operator", CODEC_STRING, .max = TEXT_MAX_OPERATOR,
		  .note = "operator who is breaking the lease"),
	FIELD(struct lease_ref, why, CODEC_STRING, .max = TEXT_MAX_WHY),
	FIELD_END,
};
const struct codec_schema lease_ref_schema = {
	.name = "lease_ref",
	.size = sizeof(struct lease_ref),
	.fields = lease_ref_fields,
};

enum lease_decision lease_decide(const struct lease *lease, const char *machine,
				 const char *incarnation, uint64_t quiet_usec)
{
	if (!lease || lease->state == LEASE_FREE)
		return LEASE_TAKE_FREE;
	/* A lock file allows only one leased process per machine, so any other incarnation on this
	 * machine has exited. */
	if (streq(lease->machine, machine) && !streq(lease->incarnation, incarnation))
		return LEASE_TAKE_OWN;
	if (quiet_usec >= LEASE_TERM_USEC)
		return LEASE_TAKE_EXPIRED;
	return LEASE_REFUSE;
}

char *lease_next_step(const char *verb, const char *deploy)
{
	if (operation_has(verb, TRAIT_ONLY_COPIES))
		return xasprintf(
			"run `ployzctl deploy cancel %s` to cancel that copy, or `ployzctl "
			"deploy attach %s` to wait for its end, then " NEXT_REPEAT,
			deploy, deploy);
	return xasprintf("run `ployzctl deploy attach %s` to wait for its end, then " NEXT_REPEAT,
			 deploy);
}

static char *refusal_hint(const struct lease *lease)
{
	if (!lease->deploy)
		return xasprintf("wait until it is released, or run `ployzctl lease break %s`",
				 lease->ns);
	if (operation_has(lease->verb, TRAIT_ONLY_COPIES))
		return lease_next_step(lease->verb, lease->deploy);
	return xasprintf("wait for the deploy to finish (`ployzctl deploy attach %s`), or run "
			 "`ployzctl lease break %s`",
			 lease->deploy, lease->ns);
}

void lease_refusal(const struct lease *lease, uint64_t quiet_usec, uint64_t now_realtime_usec,
		   struct failure *failure)
{
	_cleanup_free_ char *hint = NULL, *age = NULL, *left = NULL;
	uint64_t since = 0;

	/* The age is only for display. If the local clock is behind, clamp the age to 0 to avoid an
	 * underflow. */
	if (time_parse(lease->since, &since) < 0 || since > now_realtime_usec)
		since = now_realtime_usec;
	age = duration_human(now_realtime_usec - since);
	left = duration_human(quiet_usec < LEASE_TERM_USEC ? LEASE_TERM_USEC - quiet_usec : 0);
	if (streq(lease->ns, LEASE_CLUSTER)) {
		hint = xasprintf("if that machine is down, repeat the command in %s", left);
		failure_set(failure, FAILURE_LEASE_HELD, hint,
			    "cannot change the quorum: machine %s has held the lease of the "
			    "cluster for %s",
			    lease->machine ? lease->machine : "unknown", age);
		return;
	}
	hint = refusal_hint(lease);
	failure_set(failure, FAILURE_LEASE_HELD, hint,
		    "cannot take the lease of namespace %s: %s has held it for %s %s on machine %s "
		    "since %s (%s ago); if the holder has exited, the lease expires in at most %s",
		    lease->ns, lease->operator_ ? lease->operator_ : "an unnamed operator",
		    lease->verb ? lease->verb : "deploy", lease->deploy ? lease->deploy : "",
		    lease->machine ? lease->machine : "unknown",
		    lease->since ? lease->since : "unknown", age, left);
}
