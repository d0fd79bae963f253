/* Checks whether a new secret entry fits into its namespace's quota.
 *
 * The store keeps earlier entries of each secret, even of removed secrets, and all entries count
 * towards the quota. The entries are read one by one, because a JetStream consumer could be abused
 * to deliver secrets to other clients. The entries are read only if the secrets of all namespaces
 * together exceed the quota. */
#include "leased/leased.h"

#include "lib/model/manifest/policy.h"
#include "lib/model/cluster/rehearsal-name.h"
#include "lib/store/streams.h"

struct quota {
	struct bus *bus;
	char *ns, *subject; /* namespace and subject of the new entry */
	char *filter;	    /* matches every secret of the namespace */
	size_t size;	    /* size of the new entry */
	struct policy *policy;
	uint64_t bytes;	  /* total size of the entries read so far */
	int64_t replaced; /* number of entries read so far on `subject` */
	size_t oldest;	  /* size of the oldest entry on `subject` */
	quota_fn fn;
	void *userdata;
	struct bus_request *reading;
};

void quota_free(struct quota *quota)
{
	if (!quota)
		return;
	bus_request_cancel(quota->reading);
	policy_free(quota->policy);
	free(quota->ns);
	free(quota->subject);
	free(quota->filter);
	free(quota);
}

static void decide(struct quota *quota)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	uint64_t bytes = quota->bytes + quota->size;

	/* The store drops the oldest entry to make room for the new one. */
	if (quota->replaced >= streams_rows[STREAMS_SECRETS].per_subject)
		bytes -= quota->oldest;
	/* A change that does not increase the usage is accepted even if the quota was lowered. */
	if (bytes > quota->bytes)
		policy_fits_secrets(quota->policy, quota->ns, bytes, &failure);
	quota->fn(failure_is_set(&failure) ? &failure : NULL, quota->userdata);
}

static void read_entry(struct quota *quota, uint64_t sequence);

static void on_entry(const struct failure *failure, const struct stream_entry *entry,
		     void *userdata)
{
	struct quota *quota = userdata;

	quota->reading = NULL;
	if (failure) {
		quota->fn(failure, quota->userdata);
		return;
	}
	if (!entry) {
		decide(quota);
		return;
	}
	quota->bytes += entry->size;
	if (streq(entry->subject, quota->subject) && !quota->replaced++)
		quota->oldest = entry->size;
	read_entry(quota, entry->sequence + 1);
}

static void read_entry(struct quota *quota, uint64_t sequence)
{
	stream_next(quota->bus, STORE_DOMAIN, STREAM_SECRETS, quota->filter, sequence,
		    CAS_STORE_USEC, on_entry, quota, &quota->reading);
}

static void on_info(const struct failure *failure, const json_t *info, void *userdata)
{
	struct quota *quota = userdata;
	_cleanup_(failure_clear) struct failure excess = FAILURE_INIT;
	const json_t *state = json_object_get(info, "state");
	uint64_t bytes = (uint64_t)json_integer_value(json_object_get(state, "bytes"));

	quota->reading = NULL;
	if (failure ||
	    policy_fits_secrets(quota->policy, quota->ns, bytes + quota->size, &excess) == 0)
		quota->fn(failure, quota->userdata);
	else
		read_entry(quota, 1);
}

static void on_policy(const struct failure *failure, const struct stream_entry *entry,
		      void *userdata)
{
	struct quota *quota = userdata;
	_cleanup_(failure_clear) struct failure broken = FAILURE_INIT, unread = FAILURE_INIT;
	void *policy = NULL;

	quota->reading = NULL;
	if (!failure && entry &&
	    codec_parse(&policy_schema, entry->data, entry->size, CODEC_LENIENT, &policy, &broken) <
		    0) {
		_cleanup_free_ char *hint = xasprintf(
			"set the policy again with `ployzctl ns policy %s KEY=VALUE`", quota->ns);

		failure_set(&unread, FAILURE_REFUSED, hint,
			    "cannot decode the policy of namespace %s: %s", quota->ns,
			    broken.message);
		failure = &unread;
	}
	if (failure) {
		quota->fn(failure, quota->userdata);
		return;
	}
	quota->policy = policy;
	stream_info(quota->bus, STORE_DOMAIN, STREAM_SECRETS, CAS_STORE_USEC, on_info, quota,
		    &quota->reading);
}

struct quota *quota_check(struct bus *bus, const struct secret *next, size_t size, quota_fn fn,
			  void *userdata)
{
	_cleanup_free_ char *owner = rehearsal_owner(next->ns);
	_cleanup_free_ char *policy = subject_make(SUBJECT_POLICY, owner, NULL);
	struct quota *quota = xcalloc(1, sizeof(*quota));

	quota->bus = bus;
	quota->ns = xstrdup(next->ns);
	quota->subject = secret_subject(next->ns, next->name);
	quota->filter = subject_make(SUBJECT_SECRET, next->ns, "*");
	quota->size = size;
	quota->fn = fn;
	quota->userdata = userdata;
	stream_last(bus, STORE_DOMAIN, STREAM_INTENT, policy, CAS_STORE_USEC, on_policy, quota,
		    &quota->reading);
	return quota;
}
