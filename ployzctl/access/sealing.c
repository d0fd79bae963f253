/* Seals secrets to the keys of all machines and their operators, including machines that join
 * later. */
#include "lib/model/privileges.h"
#include "ployzctl/access/access.h"

/* Long enough for an election in the store, during which leased retries its write. */
#define STORE_USEC (15 * 1000000ull)

/* --- reading; the secrets remain valid until the program exits */

static struct {
	struct ployzctl *ctl;
	struct stream_follow *follow;
	struct secret **secrets;
	size_t count;
	const struct snapshot *snapshot; /* NULL until read */
	secrets_fn fn;
	void *userdata;
} reading;

static void on_entry(const struct stream_entry *entry, _unused_ void *userdata)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	void *secret = NULL;

	if (str_starts(entry->subject, SECRETS_RESERVED)) /* certd's */
		return;
	if (codec_parse(&secret_schema, entry->data, entry->size, CODEC_LENIENT, &secret,
			&failure) < 0)
		session_refuse(
			FAILURE_INVALID, "skipping the entry", "cannot decode entry %llu on %s: %s",
			(unsigned long long)entry->sequence, entry->subject, failure.message);
	else
		*array_add(reading.secrets, reading.count) = secret;
}

static void on_live(_unused_ uint64_t sequence, _unused_ void *userdata)
{
	reading.fn(reading.secrets, reading.count, reading.userdata);
}

static void on_lost(const struct failure *why, _unused_ void *userdata)
{
	session_fail(reading.ctl, why);
}

/* Reads the secrets that match `filters`, and appends them to the secrets read earlier. */
static void read_subjects(struct ployzctl *ctl, const char *const *filters, secrets_fn fn,
			  void *userdata)
{
	static const struct stream_follow_ops ops = { .entry = on_entry,
						      .live = on_live,
						      .lost = on_lost };
	const struct stream_follow_options options = {
		.domain = STORE_DOMAIN,
		.stream = STREAM_SECRETS,
		.filters = filters,
		.from = STREAM_FROM_LAST_PER_SUBJECT,
		.once = true,
	};

	reading.ctl = ctl;
	reading.fn = fn;
	reading.userdata = userdata;
	stream_follow_free(reading.follow);
	reading.follow = stream_follow_new(ctl->bus, &options, &ops, NULL);
}

void secrets_read(struct ployzctl *ctl, const char *ns, const char *name, secrets_fn fn,
		  void *userdata)
{
	_cleanup_free_ char *filter = secret_subject(ns ? ns : "*", name ? name : "*");

	read_subjects(ctl, (const char *const[]){ filter, NULL }, fn, userdata);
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

/* --- a manifest's secrets */

struct sharing {
	struct ployzctl *ctl;
	struct manifest *manifest;
	char *const *supplied;
	bool share;
	char **logins; /* subjects of the registry credentials to seal, or NULL */
	loop_fn fn;
	void *userdata;
	struct secret **secrets;
	size_t n_secrets;
	/* Requests that add recipients to existing versions. They have no recipients if this
	 * operator cannot decrypt the version. */
	struct secret_set *requests;
	size_t n_requests, sent;
};

static void finish(struct sharing *sharing)
{
	for (size_t i = 0; i < sharing->n_requests; i++)
		codec_clear(&secret_set_schema, &sharing->requests[i]);
	free(sharing->requests);
	strv_free(sharing->logins);
	sharing->fn(sharing->userdata);
	free(sharing);
}

static void send_next(struct sharing *sharing);

/* A failure is not fatal: the plan may not use the new machines, and an image may be public. leased
 * refuses a deploy that needs the secret there. */
static void on_sealed(const struct failure *failure, _unused_ void *answer, void *userdata)
{
	struct sharing *sharing = userdata;

	if (failure)
		session_report(failure);
	send_next(sharing);
}

/* Has the machines that can decrypt the version seal it to the others. */
static void ask_machines(struct sharing *sharing)
{
	const struct secret_set *set = &sharing->requests[sharing->sent - 1];
	const struct secret_seal request = { set->ns, set->name, set->version };

	bus_ask(sharing->ctl->bus, SUBJECT_SECRET_SEAL, sharing->ctl->machine, &request, SEAL_USEC,
		on_sealed, sharing, NULL);
}

static void on_stored(const struct failure *failure, _unused_ void *answer, void *userdata)
{
	struct sharing *sharing = userdata;

	/* The operator has no scope for the secret's namespace, or its quota is used up. */
	if (failure && failure->code == FAILURE_REFUSED) {
		ask_machines(sharing);
		return;
	}
	if (failure && !sharing->logins) {
		session_fail(sharing->ctl, failure);
		return;
	}
	/* A failure is not fatal: the image may be public, or another machine may have it. */
	if (failure)
		terminal_line(stderr,
			      "ployzctl: cannot seal registry credentials to new machines: %s; "
			      "deploying anyway",
			      failure->message);
	send_next(sharing);
}

static void send_next(struct sharing *sharing)
{
	const struct secret_set *set;

	if (sharing->sent == sharing->n_requests) {
		finish(sharing);
		return;
	}
	set = &sharing->requests[sharing->sent++];
	if (set->n_recipients)
		bus_ask(sharing->ctl->bus, SUBJECT_SECRET_SET, sharing->ctl->machine, set,
			STORE_USEC, on_stored, sharing, NULL);
	else
		ask_machines(sharing);
}

bool version_open(const struct secret_version *version, const char *private_key,
		  struct secret_value_key *ret)
{
	for (size_t i = 0; private_key && i < version->n_recipients; i++)
		if (secret_unwrap(version->recipients[i].key, private_key, ret) == 0)
			return true;
	return false;
}

static void add_request(struct sharing *sharing, const struct secret *secret, int64_t number,
			const struct snapshot *snapshot)
{
	const struct secret_version *version = secret_version(secret, number);
	struct secret_set set = { .ns = xstrdup(secret->ns),
				  .name = xstrdup(secret->name),
				  .version = number,
				  .operator_ = session_operator() };
	_cleanup_(secret_key_clear) struct secret_value_key key = { { 0 } };

	set.recipients = recipients_missing(snapshot, version, &set.n_recipients);
	if (!set.n_recipients) {
		codec_clear(&secret_set_schema, &set);
		return;
	}
	if (version_open(version, sharing->ctl->context.key, &key))
		set.n_recipients = recipients_seal(set.recipients, set.n_recipients, &key);
	else
		while (set.n_recipients)
			codec_clear(&recipient_schema, &set.recipients[--set.n_recipients]);
	*array_add(sharing->requests, sharing->n_requests) = set;
}

static const struct secret *find(const struct sharing *sharing, const char *name)
{
	for (size_t i = 0; i < sharing->n_secrets; i++)
		if (streq(sharing->secrets[i]->name, name))
			return sharing->secrets[i];
	return NULL;
}

static void on_snapshot(const struct snapshot *snapshot, void *userdata)
{
	struct sharing *sharing = userdata;
	_cleanup_(strv_freep) char **seen = NULL;

	reading.snapshot = snapshot;
	for (size_t i = 0; i < sharing->manifest->n_services; i++) {
		const struct service *service = &sharing->manifest->services[i];

		for (struct setting *at = NULL; (at = service_any_secret(service, at));) {
			_cleanup_free_ char *version =
				xasprintf("%s %lld", at->secret, (long long)at->version);

			if (strv_contains(seen, version) ||
			    strv_contains(sharing->supplied, at->secret))
				continue;
			strv_push(&seen, steal(version));
			add_request(sharing, find(sharing, at->secret), at->version, snapshot);
		}
	}
	send_next(sharing);
}

static void on_secrets(struct secret **secrets, size_t count, void *userdata)
{
	struct sharing *sharing = userdata;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	sharing->secrets = secrets;
	sharing->n_secrets = count;
	for (size_t i = 0; i < sharing->manifest->n_services; i++) {
		const struct service *service = &sharing->manifest->services[i];

		for (struct setting *at = NULL; (at = service_any_secret(service, at));)
			if (!strv_contains(sharing->supplied, at->secret) &&
			    secret_choose(sharing->manifest, at->secret, find(sharing, at->secret),
					  &failure) < 0) {
				session_fail(sharing->ctl, &failure);
				return;
			}
	}
	if (sharing->share)
		snapshot_read(sharing->ctl, on_snapshot, sharing);
	else
		finish(sharing);
}

static bool has_secrets(const struct manifest *manifest)
{
	for (size_t i = 0; i < manifest->n_services; i++)
		if (service_any_secret(&manifest->services[i], NULL))
			return true;
	return false;
}

void secrets_prepare(struct ployzctl *ctl, struct manifest *manifest, char *const *supplied,
		     bool share, loop_fn fn, void *userdata)
{
	struct sharing *sharing;

	if (!has_secrets(manifest)) {
		fn(userdata);
		return;
	}
	sharing = xcalloc(1, sizeof(*sharing));
	*sharing = (struct sharing){ .ctl = ctl,
				     .manifest = manifest,
				     .supplied = supplied,
				     .share = share,
				     .fn = fn,
				     .userdata = userdata };
	secrets_read(ctl, manifest->ns, NULL, on_secrets, sharing);
}

/* --- registry credentials */

static void on_logins_snapshot(const struct snapshot *snapshot, void *userdata)
{
	struct sharing *sharing = userdata;

	for (size_t i = sharing->n_secrets; i < reading.count; i++)
		if (reading.secrets[i]->n_versions)
			add_request(sharing, reading.secrets[i],
				    secret_version(reading.secrets[i], 0)->version, snapshot);
	send_next(sharing);
}

static void on_logins(_unused_ struct secret **secrets, size_t count, void *userdata)
{
	struct sharing *sharing = userdata;

	if (count == sharing->n_secrets)
		finish(sharing);
	else if (reading.snapshot)
		on_logins_snapshot(reading.snapshot, sharing);
	else
		snapshot_read(sharing->ctl, on_logins_snapshot, sharing);
}

void secrets_share_logins(struct ployzctl *ctl, const struct manifest *manifest,
			  const struct plan *plan, loop_fn fn, void *userdata)
{
	struct sharing *sharing = xcalloc(1, sizeof(*sharing));

	/* Start `n_secrets` at the current count, to skip the secrets that were read earlier. */
	*sharing = (struct sharing){
		.ctl = ctl, .fn = fn, .userdata = userdata, .n_secrets = reading.count
	};
	for (size_t i = 0; i < plan->n_slots; i++) {
		const struct plan_slot *slot = &plan->slots[i];
		_cleanup_free_ char *name =
			plan_slot_registry(slot, manifest_service(manifest, slot->service));

		if (!name)
			continue;
		strv_push_unique(&sharing->logins, secret_subject(manifest->ns, name));
		strv_push_unique(&sharing->logins, secret_subject(SYSTEM_NAMESPACE, name));
	}
	if (sharing->logins)
		read_subjects(ctl, (const char *const *)sharing->logins, on_logins, sharing);
	else
		finish(sharing);
}
