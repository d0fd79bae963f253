/* Writes a namespace's policy by compare-and-set against the entry that the operator last read. */
#include "leased/leased.h"

/* Time limit for the write: short because the operator is waiting, but long enough for a leader
 * election in the store (up to 8 s). */
#define POLICY_WRITE_USEC (20 * 1000000ull)

struct policy_write {
	LIST_ENTRY(policy_write) entry;
	struct bus_call *call;
	struct cas *cas;
};

static void write_free(struct policy_write *write)
{
	LIST_REMOVE(write, entry);
	cas_free(write->cas);
	free(write);
}

void policy_writes_free(struct leased *leased)
{
	while (!LIST_EMPTY(&leased->policies)) {
		bus_call_drop(LIST_FIRST(&leased->policies)->call);
		write_free(LIST_FIRST(&leased->policies));
	}
}

static void on_written(enum cas_outcome outcome, uint64_t sequence, const struct failure *failure,
		       void *userdata)
{
	struct policy_write *write = userdata;
	const struct policy_change *change = bus_call_request(write->call);
	const struct policy *policy = change->policy;
	const struct policy_changed answer = { .sequence = (int64_t)sequence };

	if (outcome == CAS_CONFLICT) {
		bus_call_failf(write->call, FAILURE_STALE,
			       "read the policy again, then repeat the change",
			       "cannot set the policy of namespace %s: another writer changed it",
			       policy->ns);
	} else if (outcome == CAS_DONE || outcome == CAS_SUPERSEDED) {
		log_notice("policy of namespace %s set by %s%s%s", policy->ns,
			   policy->operator_ ? policy->operator_ : "an unnamed operator",
			   policy->why ? ": " : "", policy->why ? policy->why : "");
		bus_call_ok(write->call, &answer);
	} else {
		bus_call_fail(write->call, failure);
	}
	write_free(write);
}

void policy_serve(struct bus_call *call, void *request, void *userdata)
{
	const struct policy_change *change = request;
	struct policy *policy = change->policy;
	struct leased *leased = userdata;
	struct policy_write *write = xcalloc(1, sizeof(*write));
	_cleanup_free_ char *subject = subject_make(SUBJECT_POLICY, policy->ns, NULL);
	_cleanup_free_ char *text = NULL;

	free(policy->at);
	policy->at = time_format(time_now_usec());
	free(policy->nonce);
	policy->nonce = id_new();
	text = codec_print(&policy_schema, policy);
	write->call = call;
	LIST_INSERT_HEAD(&leased->policies, write, entry);
	write->cas = cas_append(leased->daemon->bus,
				&(struct cas_options){
					.key = subject,
					.text = text,
					.nonce = policy->nonce,
					.expected = (uint64_t)change->sequence,
					.deadline_usec = boot_now_usec() + POLICY_WRITE_USEC,
				},
				on_written, NULL, write);
}
