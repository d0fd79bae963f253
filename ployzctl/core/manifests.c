/* Reads PLOYZ_MANIFESTS through meshd, for a key that the bus keeps from that stream. */
#include "lib/crypto/nkey.h"
#include "lib/crypto/signature.h"
#include "ployzctl/core/core.h"

/* The scopes of a key can change while a command runs. */
constexpr uint64_t ACCESS_VALID_USEC = 30 * 1000000ULL;
/* meshd first reads the operator's record, which takes this long without a quorum. */
constexpr uint64_t AUTHORISE_USEC = 2 * 1000000ULL;

/* The status of version 0.5.0 has no such list, and its bus restricts no key. */
void manifests_take_status(struct ployzctl *ctl, const json_t *status)
{
	const json_t *keys = json_object_get(status, "unrestricted_keys"), *item = nullptr;
	_cleanup_free_ char *key = signature_public_key(ctl->context.signing_key);
	_cleanup_free_ char *nkey = nkey_of_operator(key);
	size_t i = 0;

	ctl->access_until_usec = boot_now_usec() + ACCESS_VALID_USEC;
	if (!status)
		return;
	ctl->is_restricted = keys && bus_uses_key(ctl->bus);
	json_array_foreach (keys, i, item)
		ctl->is_restricted &= !streq(json_string_value(item), nkey);
}

void manifests_ask(struct ployzctl *ctl, const struct entry_query *query, bus_answer_fn fn,
		   void *userdata, struct bus_request **ret)
{
	_cleanup_(manifest_query_freep) struct manifest_query *request =
		codec_new(&manifest_query_schema);

	request->sequence = (int64_t)query->sequence;
	request->mirror = query->domain && !streq(query->domain, STORE_DOMAIN);
	if (query->subject)
		subject_match(SUBJECT_MANIFEST, query->subject, &request->ns, nullptr);
	bus_ask(ctl->bus, SUBJECT_STORE_MANIFEST, ctl->local, request,
		(query->timeout_usec ?: REQUEST_USEC) + AUTHORISE_USEC, fn, userdata, ret);
}

void manifests_deliver(const struct failure *failure, const struct manifest_entry *answer,
		       stream_entry_fn fn, void *userdata)
{
	if (failure || !answer->subject || !answer->text)
		fn(failure, nullptr, userdata);
	else
		fn(nullptr,
		   &(struct stream_entry){ .subject = answer->subject,
					   .sequence = (uint64_t)answer->sequence,
					   .data = answer->text,
					   .size = strlen(answer->text) },
		   userdata);
}

int manifests_check_whole(const struct ployzctl *ctl, const struct release *release,
			  struct failure *failure)
{
	if (!release || !release->is_outline)
		return 0;
	failure_set(failure, FAILURE_REFUSED,
		    "run `ployzctl operator ls` to see each operator's scopes",
		    "cannot read the manifest of %s: operator %s has no scope for namespace %s",
		    release->ns, ctl->context.operator_, release->ns);
	failure->cause = CAUSE_UNAUTHORISED;
	return -EACCES;
}
