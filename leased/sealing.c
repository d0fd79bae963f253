/* Writes secrets, which arrive sealed, to PLOYZ_SECRETS.
 *
 * Each change is applied to the last entry and appended by compare-and-set. After a conflict, the
 * change is applied again to the new last entry. */
#include "leased/sharing.h"

#define WRITE_USEC (10 * 1000000ull) /* allows for a leader election in the store */
#define ATTEMPTS_MAX 8

/* Returns the next entry, owned by the caller, or NULL with `failure` set. */
typedef struct secret *(*change_fn)(const struct secret *before, const void *request,
				    const char *nonce, struct failure *failure);

struct sealing {
	LIST_ENTRY(sealing) entry;
	struct leased *leased;
	struct bus_call *call;
	change_fn change; /* NULL: the secret is sealed to every member */
	struct sharing *sharing;
	struct failure unsealed; /* reported after the other versions have been written */
	char *ns, *subject;
	bool begun;
	struct secret *next; /* the entry that is being written */
	char *text;	     /* `next`, encoded */
	uint64_t expected;   /* expected last sequence of the subject */
	uint64_t deadline_usec;
	int attempts;
	struct bus_request *read;
	struct quota *quota;
	struct reclaim *reclaim; /* set by the first refusal */
	struct cas *write;
};

static void begin(struct sealing *sealing);

/* Writes in one namespace run one at a time, so that each quota check includes the earlier
 * writes. */
static void begin_oldest(struct leased *leased, const char *ns)
{
	struct sealing *sealing, *oldest = NULL;

	LIST_FOREACH (sealing, &leased->sealings, entry)
		if (streq(sealing->ns, ns))
			oldest = sealing;
	if (!oldest || oldest->begun)
		return;
	oldest->begun = true;
	begin(oldest);
}

static void sealing_free(struct sealing *sealing)
{
	struct leased *leased = sealing->leased;
	_cleanup_free_ char *ns = sealing->ns;

	LIST_REMOVE(sealing, entry);
	bus_request_cancel(sealing->read);
	sharing_free(sealing->sharing);
	failure_clear(&sealing->unsealed);
	quota_free(sealing->quota);
	reclaim_free(sealing->reclaim);
	cas_free(sealing->write);
	secret_free(sealing->next);
	free(sealing->text);
	free(sealing->subject);
	free(sealing);
	begin_oldest(leased, ns);
}

/* Frees the newest write first, so that freeing one does not start the next in the queue. */
void sealings_free(struct leased *leased)
{
	while (!LIST_EMPTY(&leased->sealings))
		sealing_free(LIST_FIRST(&leased->sealings));
}

static void fail(struct sealing *sealing, const struct failure *failure)
{
	bus_call_fail(sealing->call, failure);
	sealing_free(sealing);
}

static void answer(struct sealing *sealing, uint64_t sequence)
{
	const struct secret_version *last = secret_version(sealing->next, 0);
	const struct secret_stored stored = { sealing->next->ns, sealing->next->name,
					      last ? last->version : 0, (int64_t)sequence };

	if (failure_is_set(&sealing->unsealed))
		bus_call_fail(sealing->call, &sealing->unsealed);
	else
		bus_call_ok(sealing->call, &stored);
	sealing_free(sealing);
}

static void on_reclaimed(const char *report, void *userdata)
{
	struct sealing *sealing = userdata;

	/* Without a report, another compaction may have made room since the refusal. */
	if (report)
		log_info("secret %s/%s: %s", sealing->ns, sealing->next->name, report);
	cas_free(steal(sealing->write));
	if (boot_now_usec() < sealing->deadline_usec) {
		begin(sealing);
		return;
	}
	/* A later write could take effect after the client has given up. */
	bus_call_failf(sealing->call, FAILURE_REFUSED, NEXT_REPEAT,
		       "cannot change secret %s/%s: the store was not compacted in time",
		       sealing->ns, sealing->next->name);
	sealing_free(sealing);
}

/* Superseded entries may be what fills the quota or the stream, so a refused change is tried once
 * more after a compaction. */
static void retry_or_fail(struct sealing *sealing, const struct failure *failure, bool quota)
{
	if (sealing->reclaim || failure->code != FAILURE_REFUSED) {
		fail(sealing, failure);
		return;
	}
	sealing->reclaim = reclaim_start(sealing->leased, quota, on_reclaimed, sealing);
}

static void on_written(enum cas_outcome outcome, uint64_t sequence, const struct failure *failure,
		       void *userdata)
{
	struct sealing *sealing = userdata;

	if (outcome == CAS_CONFLICT && ++sealing->attempts < ATTEMPTS_MAX) {
		cas_free(steal(sealing->write));
		begin(sealing);
	} else if (outcome == CAS_DONE || outcome == CAS_SUPERSEDED) {
		answer(sealing, sequence);
	} else if (outcome == CAS_REFUSED) {
		retry_or_fail(sealing, failure, false);
	} else {
		fail(sealing, failure);
	}
}

static void append(struct sealing *sealing)
{
	const struct cas_options options = {
		.stream = STREAM_SECRETS,
		.key = sealing->subject,
		.text = sealing->text,
		.nonce = sealing->next->nonce,
		.expected = sealing->expected,
		.deadline_usec = sealing->deadline_usec,
	};

	sealing->write =
		cas_append(sealing->leased->daemon->bus, &options, on_written, NULL, sealing);
}

static void on_quota(const struct failure *failure, void *userdata)
{
	struct sealing *sealing = userdata;

	quota_free(steal(sealing->quota));
	if (failure)
		retry_or_fail(sealing, failure, true);
	else
		append(sealing);
}

/* The quota does not apply, because the cluster, not the namespace, has added the recipients. */
static void on_shared(struct secret *next, const struct failure *unsealed, void *userdata)
{
	struct sealing *sealing = userdata;

	sharing_free(steal(sealing->sharing));
	failure_clear(&sealing->unsealed);
	if (unsealed)
		failure_copy(&sealing->unsealed, unsealed);
	if (!next) {
		answer(sealing, sealing->expected);
		return;
	}
	secret_free(sealing->next);
	sealing->next = next;
	free(next->nonce);
	next->nonce = id_new();
	free(sealing->text);
	sealing->text = codec_print(&secret_schema, next);
	sealing->deadline_usec = boot_now_usec() + WRITE_USEC;
	append(sealing);
}

/* Takes ownership of `stored`, which may be NULL. */
static void share(struct sealing *sealing, struct secret *stored)
{
	const struct secret_seal *request = bus_call_request(sealing->call);

	sealing->next = stored;
	if (stored && secret_version(stored, request->version)) {
		sealing->sharing = sharing_start(sealing->leased, stored, request->version,
						 on_shared, sealing);
		return;
	}
	bus_call_failf(sealing->call, FAILURE_NOT_FOUND,
		       "run `ployzctl secret ls` to list the secrets",
		       "cannot seal secret %s/%s: %s does not exist", request->ns, request->name,
		       request->version ? "that version" : "it");
	sealing_free(sealing);
}

static void on_last(const struct failure *failure, const struct stream_entry *entry, void *userdata)
{
	struct sealing *sealing = userdata;
	_cleanup_(failure_clear) struct failure broken = FAILURE_INIT;
	_cleanup_free_ char *nonce = id_new();
	void *before = NULL;

	sealing->read = NULL;
	if (!failure && entry &&
	    codec_parse(&secret_schema, entry->data, entry->size, CODEC_LENIENT, &before, &broken) <
		    0)
		failure = &broken;
	if (failure) {
		fail(sealing, failure);
		return;
	}
	secret_free(sealing->next);
	sealing->expected = entry ? entry->sequence : 0;
	if (!sealing->change) {
		share(sealing, before);
		return;
	}
	sealing->next = sealing->change(before, bus_call_request(sealing->call), nonce, &broken);
	secret_free(before);
	if (!sealing->next) {
		fail(sealing, &broken);
		return;
	}
	free(sealing->text);
	sealing->text = codec_print(&secret_schema, sealing->next);
	if (sealing->next->n_versions)
		sealing->quota = quota_check(sealing->leased->daemon->bus, sealing->next,
					     strlen(sealing->text), on_quota, sealing);
	else /* removing a secret needs no quota check */
		append(sealing);
}

static void begin(struct sealing *sealing)
{
	stream_last(sealing->leased->daemon->bus, STORE_DOMAIN, STREAM_SECRETS, sealing->subject,
		    CAS_STORE_USEC, on_last, sealing, &sealing->read);
}

static void sealing_new(struct leased *leased, struct bus_call *call, const char *ns,
			const char *name, change_fn change)
{
	struct sealing *sealing = xcalloc(1, sizeof(*sealing));

	sealing->leased = leased;
	sealing->call = call;
	sealing->change = change;
	sealing->ns = xstrdup(ns);
	sealing->subject = secret_subject(ns, name);
	sealing->deadline_usec = boot_now_usec() + WRITE_USEC;
	LIST_INSERT_HEAD(&leased->sealings, sealing, entry);
	begin_oldest(leased, ns);
}

static struct secret *set(const struct secret *before, const void *request, const char *nonce,
			  struct failure *failure)
{
	_cleanup_free_ char *now = time_format(time_now_usec());
	struct secret_set change = *(const struct secret_set *)request;

	if (change.origin == SECRET_UNKNOWN)
		change.origin = SECRET_OWN;
	return secret_change(before, &change, now, nonce, failure);
}

static struct secret *drop(const struct secret *before, const void *request, const char *nonce,
			   struct failure *failure)
{
	return secret_remove(before, request, nonce, failure);
}

/* Refuses the call if it would change the gateway key, whose versions only certd writes. */
static bool is_gateway_key(struct bus_call *call, const char *ns)
{
	if (streq(ns, TLS_NAMESPACE))
		bus_call_failf(call, FAILURE_REFUSED, "run `ployzctl cert rotate` to replace it",
			       "cannot change the gateway key: it belongs to certd");
	return streq(ns, TLS_NAMESPACE);
}

void sealing_set(struct leased *leased, struct bus_call *call)
{
	const struct secret_set *request = bus_call_request(call);

	if (!request->sealed || !is_gateway_key(call, request->ns))
		sealing_new(leased, call, request->ns, request->name, set);
}

void sealing_remove(struct leased *leased, struct bus_call *call)
{
	const struct secret_ref *request = bus_call_request(call);

	if (!is_gateway_key(call, request->ns))
		sealing_new(leased, call, request->ns, request->name, drop);
}

void sealing_share(struct bus_call *call, void *request, void *userdata)
{
	const struct secret_seal *seal = request;

	sealing_new(userdata, call, seal->ns, seal->name, NULL);
}
