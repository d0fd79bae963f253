/* Seals secrets to the keys of all machines and their operators, including machines that join
 * later. */
#include "lib/model/manifest/privileges.h"
#include "ployzctl/client/secrets/secrets.h"
#include "ployzctl/core/context.h"

/* Long enough for an election in the store, during which leased retries its write. */
#define STORE_USEC (15 * 1000000ull)

/* --- reading */

static void take_secret(const struct stream_entry *entry, void *target)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct secrets *list = target;
	void *secret = NULL;

	if (str_starts(entry->subject, SECRETS_RESERVED)) /* certd's */
		return;
	if (codec_parse(&secret_schema, entry->data, entry->size, CODEC_LENIENT, &secret,
			&failure) < 0)
		session_refuse(FAILURE_INVALID, "skipping the entry",
			       "cannot decode entry %llu on %s: %s %s",
			       (unsigned long long)entry->sequence, entry->subject,
			       failure.path ? failure.path : "it", failure.message);
	else
		*array_add(list->items, list->count) = secret;
}

static int read_subjects(struct ployzctl *ctl, const char *const *filters, struct secrets *list,
			 struct failure *failure)
{
	struct stream_scan scan = { .stream = STREAM_SECRETS,
				    .filters = filters,
				    .from = STREAM_FROM_LAST_PER_SUBJECT,
				    .take = take_secret,
				    .target = list };

	return await_scan(ctl, &scan, failure);
}

int secrets_read(struct ployzctl *ctl, const char *ns, const char *name, struct secrets *list,
		 struct failure *failure)
{
	_cleanup_free_ char *filter = secret_subject(ns ? ns : "*", name ? name : "*");

	return read_subjects(ctl, (const char *const[]){ filter, NULL }, list, failure);
}

const struct secret *secrets_find(const struct secrets *list, const char *ns, const char *name)
{
	for (size_t i = 0; i < list->count; i++)
		if (streq(list->items[i]->ns, ns) && streq(list->items[i]->name, name))
			return list->items[i];
	return NULL;
}

void secrets_clear(struct secrets *list)
{
	for (size_t i = 0; i < list->count; i++)
		secret_free(list->items[i]);
	free(list->items);
	*list = (struct secrets){ 0 };
}

/* --- recipients (pure) */

struct recipient *recipients_missing(const struct snapshot *snapshot,
				     const struct secret_version *version, size_t *ret_count)
{
	_cleanup_(strv_freep) char **machines = snapshot_machines(snapshot);
	struct recipient *list = NULL;

	*ret_count = 0;
	for (char **machine = machines; machine && *machine; machine++)
		keyring_add_missing(snapshot_machine_facts(snapshot, *machine), *machine, version,
				    &list, ret_count);
	return list;
}

bool version_open(const struct secret_version *version, const char *private_key,
		  struct secret_value_key *ret)
{
	for (size_t i = 0; private_key && i < version->n_recipients; i++)
		if (secret_unwrap(version->recipients[i].key, private_key, ret) == 0)
			return true;
	return false;
}

/* --- sealing a version to new machines */

/* Has the machines that can decrypt the version seal it to the others. A failure is only printed:
 * the plan may not use the new machines, and an image may be public. leased refuses a deploy that
 * needs the secret there. */
static int share_through_machines(struct ployzctl *ctl, const struct secret_set *set)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const struct secret_seal request = { set->ns, set->name, set->version };
	const int r = await_answer(ctl, SUBJECT_SECRET_SEAL, &request, SEAL_USEC, NULL, &failure);

	if (failure_is_set(&failure))
		session_report(&failure);
	return r == -EINTR ? r : 0;
}

static int share_version(struct ployzctl *ctl, const struct secret *secret, int64_t number,
			 const struct snapshot *snapshot, struct failure *failure)
{
	const struct secret_version *version = secret_version(secret, number);
	_cleanup_(secret_set_freep) struct secret_set *set = xmalloc(sizeof(*set));
	_cleanup_(secret_key_clear) struct secret_value_key key = { { 0 } };
	int r;

	*set = (struct secret_set){ .ns = xstrdup(secret->ns),
				    .name = xstrdup(secret->name),
				    .version = number,
				    .operator_ = context_user_name() };
	set->recipients = recipients_missing(snapshot, version, &set->n_recipients);
	if (!set->n_recipients)
		return 0;
	if (!version_open(version, ctl->context.key, &key))
		return share_through_machines(ctl, set);
	set->n_recipients = recipients_seal(set->recipients, set->n_recipients, &key);
	if (!set->n_recipients)
		return share_through_machines(ctl, set);
	r = await_answer(ctl, SUBJECT_SECRET_SET, set, STORE_USEC, NULL, failure);
	if (failure->code != FAILURE_REFUSED)
		return r;
	/* The operator has no scope for the secret's namespace, or its quota is used up. */
	failure_clear(failure);
	return share_through_machines(ctl, set);
}

/* --- a manifest's secrets */

struct setting **secrets_references(const struct manifest *manifest, const char *name,
				    int64_t version, size_t *ret_count)
{
	struct setting **list = NULL;

	*ret_count = 0;
	for (size_t i = 0; manifest && i < manifest->n_services; i++)
		for (struct setting *at = NULL;
		     (at = service_any_secret(&manifest->services[i], at));)
			if (streq(at->secret, name) && at->version == version)
				*array_add(list, *ret_count) = at;
	return list;
}

static int choose_versions(struct manifest *manifest, char *const *supplied,
			   const struct secrets *stored, struct failure *failure)
{
	int r = 0;

	for (size_t i = 0; i < manifest->n_services; i++)
		for (struct setting *at = NULL;
		     r >= 0 && (at = service_any_secret(&manifest->services[i], at));)
			if (!strv_contains(supplied, at->secret))
				r = secret_choose(manifest, at->secret,
						  secrets_find(stored, manifest->ns, at->secret),
						  failure);
	return MIN2(r, 0);
}

static int share_versions(struct ployzctl *ctl, const struct manifest *manifest,
			  char *const *supplied, const struct secrets *stored,
			  struct failure *failure)
{
	_cleanup_(snapshot_freep) struct snapshot *snapshot = NULL;
	_cleanup_(strv_freep) char **seen = NULL;
	int r = snapshot_read(ctl, &snapshot, failure);

	for (size_t i = 0; i < manifest->n_services; i++)
		for (struct setting *at = NULL;
		     r == 0 && (at = service_any_secret(&manifest->services[i], at));) {
			_cleanup_free_ char *version =
				xasprintf("%s %lld", at->secret, (long long)at->version);

			if (strv_contains(seen, version) || strv_contains(supplied, at->secret))
				continue;
			strv_push(&seen, steal(version));
			r = share_version(ctl, secrets_find(stored, manifest->ns, at->secret),
					  at->version, snapshot, failure);
		}
	return r;
}

int secrets_prepare(struct ployzctl *ctl, struct manifest *manifest, char *const *supplied,
		    bool share, struct failure *failure)
{
	_cleanup_(secrets_clear) struct secrets stored = { 0 };
	int r;

	if (!manifest_has_secrets(manifest))
		return 0;
	r = secrets_read(ctl, manifest->ns, NULL, &stored, failure);
	if (r == 0)
		r = choose_versions(manifest, supplied, &stored, failure);
	if (r == 0 && share)
		r = share_versions(ctl, manifest, supplied, &stored, failure);
	return r;
}

/* --- registry credentials */

/* Returns the subjects of the credentials that the plan may use. The caller owns the list. */
static char **login_subjects(const struct manifest *manifest, const struct plan *plan)
{
	char **list = NULL;

	for (size_t i = 0; i < plan->n_slots; i++) {
		const struct plan_slot *slot = &plan->slots[i];
		_cleanup_free_ char *name =
			plan_slot_registry(slot, manifest_service(manifest, slot->service));

		if (!name)
			continue;
		strv_push_unique(&list, secret_subject(manifest->ns, name));
		strv_push_unique(&list, secret_subject(SYSTEM_NAMESPACE, name));
	}
	return list;
}

/* A failure is only printed: the image may be public, or another machine may have it. */
static int share_login(struct ployzctl *ctl, const struct secret *login,
		       const struct snapshot *snapshot)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const int r =
		share_version(ctl, login, secret_version(login, 0)->version, snapshot, &failure);

	if (failure_is_set(&failure))
		terminal_line(stderr,
			      "ployzctl: cannot seal registry credentials to new machines: %s; "
			      "deploying anyway",
			      failure.message);
	return r == -EINTR ? r : 0;
}

int secrets_share_logins(struct ployzctl *ctl, const struct manifest *manifest,
			 const struct plan *plan, struct failure *failure)
{
	_cleanup_(strv_freep) char **filters = login_subjects(manifest, plan);
	_cleanup_(secrets_clear) struct secrets logins = { 0 };
	_cleanup_(snapshot_freep) struct snapshot *snapshot = NULL;
	int r = filters ? read_subjects(ctl, (const char *const *)filters, &logins, failure) : 0;

	if (r == 0 && logins.count)
		r = snapshot_read(ctl, &snapshot, failure);
	for (size_t i = 0; r == 0 && i < logins.count; i++)
		if (logins.items[i]->n_versions)
			r = share_login(ctl, logins.items[i], snapshot);
	return r;
}

int secrets_compare(struct ployzctl *ctl, const struct secret_version *version,
		    struct secret_set *candidate, struct failure *failure)
{
	_cleanup_(secret_compared_freep) struct secret_compared *answer = NULL;
	struct secret_set original = *candidate;
	int r = 0;

	original.version = version->version;
	original.sealed = version->sealed;
	original.recipients = version->recipients;
	original.n_recipients = version->n_recipients;
	r = await_answer(ctl, SUBJECT_AGENT_COMPARE,
			 &(struct secret_compare){ &original, candidate }, CHANGE_USEC, &answer,
			 failure);
	return r < 0 ? r : answer->equal;
}
