/* Claims the routes of a manifest.
 *
 * All claims and heads are read, the missing claims are written by compare-and-set, and everything
 * is read again. The second read is valid only if it shows each new claim at the sequence at which
 * it was written. Of two conflicting new claims, the one with the lower sequence wins. */
#include "leased/rollout/rollout.h"

#include "lib/bus/head-decode.h"
#include "lib/store/streams.h"

enum claiming_state { CLAIMING_READ, CLAIMING_WRITE, CLAIMING_VERIFY };
struct claiming_written {
	char *key;
	uint64_t sequence;
};
struct claiming {
	struct rollout *rollout;
	enum claiming_state state;
	struct head *wanted; /* ns, routes and grants of the manifest */
	/* The result of the last read; `claimed` and `heads` refer to its decoded entries. */
	struct route_claim **claims;
	struct route_claimed *claimed;
	size_t n_claims;
	struct head **heads;
	size_t n_heads;
	char **unreadable;
	char **needed; /* keys that must be claimed */
	size_t n_written;
	struct claiming_written *written;
	char *nonce;
	int attempts;
};

#define ATTEMPTS_MAX 4 /* limit on re-reads when other writers change claims */

struct claiming *claiming_new(struct rollout *r)
{
	struct claiming *claiming = xcalloc(1, sizeof(*claiming));

	claiming->rollout = r;
	claiming->wanted = codec_new(&head_schema);
	claiming->wanted->ns = xstrdup(r->ns);
	head_take_routes(claiming->wanted, r->manifest);
	return claiming;
}

static void forget_read(struct claiming *claiming)
{
	for (size_t i = 0; i < claiming->n_claims; i++)
		route_claim_free(claiming->claims[i]);
	free(steal(claiming->claims));
	free(steal(claiming->claimed));
	claiming->n_claims = 0;
	for (size_t i = 0; i < claiming->n_heads; i++)
		head_free(claiming->heads[i]);
	free(steal(claiming->heads));
	claiming->n_heads = 0;
	strv_free(steal(claiming->unreadable));
}

void claiming_free(struct claiming *claiming)
{
	if (!claiming)
		return;
	forget_read(claiming);
	head_free(claiming->wanted);
	strv_free(claiming->needed);
	for (size_t i = 0; i < claiming->n_written; i++)
		free(claiming->written[i].key);
	free(claiming->written);
	free(claiming->nonce);
	free(claiming);
}

static void take_entry(struct claiming *claiming, const struct store_entry *entry)
{
	_cleanup_free_ char *ns = NULL;
	void *object = NULL;
	size_t n;

	if (subject_match(SUBJECT_NAMESPACE, entry->subject, &ns, NULL)) {
		struct head *head = NULL;

		if (head_decode(entry->subject, entry->text, entry->size, &head, NULL) < 0)
			strv_push(&claiming->unreadable, steal(ns));
		else
			*array_add(claiming->heads, claiming->n_heads) = head;
	} else if (subject_match(SUBJECT_ROUTE, entry->subject, NULL, NULL) &&
		   codec_parse(&route_claim_schema, entry->text, entry->size, CODEC_LENIENT,
			       &object, NULL) == 0) {
		n = claiming->n_claims;
		claiming->claims = array_grow(claiming->claims, n, sizeof(*claiming->claims));
		claiming->claimed = array_grow(claiming->claimed, n, sizeof(*claiming->claimed));
		claiming->claims[n] = object;
		claiming->claimed[n] = (struct route_claimed){ object, entry->sequence };
		claiming->n_claims++;
	}
}

static struct route_owners *owners_of(struct claiming *claiming)
{
	const struct route_known known = {
		.claims = claiming->claimed,
		.n_claims = claiming->n_claims,
		.heads = (const struct head *const *)claiming->heads,
		.n_heads = claiming->n_heads,
		.unreadable = claiming->unreadable,
	};

	return route_owners_new(&known);
}

static enum phase_result refuse(struct claiming *claiming, const struct route_owners *owners)
{
	_cleanup_(route_conflict_clear) struct route_conflict conflict = { 0 };

	if (route_conflict(owners, claiming->wanted, &conflict))
		return rollout_failf(claiming->rollout, FAILURE_REFUSED,
				     "choose another host or path, or ask the owner to share the "
				     "route under `grants`",
				     "cannot claim route %s: %s", conflict.key, conflict.reason);
	return PHASE_DONE;
}

/* Returns the sequence of the claim on this key, or 0 if there is none. */
static uint64_t claim_sequence(const struct claiming *claiming, const char *key,
			       const struct route_claim **ret)
{
	for (size_t i = 0; i < claiming->n_claims; i++)
		if (streq(claiming->claims[i]->key, key)) {
			if (ret)
				*ret = claiming->claims[i];
			return claiming->claimed[i].sequence;
		}
	return 0;
}

/* Returns the number of claims written on this key so far, plus one. */
static int64_t next_write(const struct claiming *claiming, const char *key)
{
	const struct route_claim *last = NULL;

	claim_sequence(claiming, key, &last);
	return last ? MIN2(MAX2(last->writes, 1), EPOCH_MAX - 1) + 1 : 1;
}

/* Returns the bytes that a key occupies in the log after `writes` claims. */
static uint64_t log_bytes(const char *key, int64_t writes)
{
	_cleanup_free_ char *token = route_token(key);
	int64_t kept = MIN2(MAX2(writes, 1), streams_rows[STREAMS_INTENT].per_subject);

	return (uint64_t)kept * (CLAIM_BYTES + 2 * strlen(token));
}

/* Claims stay in the log after their routes are removed. Without a limit, a namespace that changes
 * its routes with each deploy would fill the log, either with new keys or with many claims on the
 * same keys. */
static enum phase_result check_log(struct claiming *claiming)
{
	const struct rollout *r = claiming->rollout;
	_cleanup_free_ char *wanted = NULL, *most = NULL;
	size_t count = strv_count(claiming->needed);
	uint64_t bytes = 0;

	for (char **key = claiming->needed; *key; key++)
		bytes += log_bytes(*key, next_write(claiming, *key));
	for (size_t i = 0; i < claiming->n_claims; i++) {
		const struct route_claim *claim = claiming->claims[i];

		if (!streq(claim->ns, r->ns) || strv_contains(claiming->needed, claim->key))
			continue;
		count++;
		bytes += log_bytes(claim->key, claim->writes);
	}
	if (count > CLAIMS_MAX)
		return rollout_failf(
			claiming->rollout, FAILURE_REFUSED,
			"use hosts and paths that the namespace has used before, or a wildcard",
			"cannot claim the routes of namespace %s: its current and earlier routes "
			"would total %zu hosts, paths and ports, but the limit is %d",
			r->ns, count, CLAIMS_MAX);
	if (bytes <= CLAIMS_BYTES_MAX)
		return PHASE_DONE;
	wanted = size_human(bytes);
	most = size_human(CLAIMS_BYTES_MAX);
	return rollout_failf(claiming->rollout, FAILURE_REFUSED,
			     "keep the routes of the last revision, or use a wildcard",
			     "cannot claim the routes of namespace %s: its claims, including those "
			     "on earlier routes, would take %s in the log, but the limit is %s",
			     r->ns, wanted, most);
}

static void write_next(struct claiming *claiming)
{
	struct rollout *r = claiming->rollout;
	const char *key = claiming->needed[claiming->n_written];
	_cleanup_free_ char *token = route_token(key);
	_cleanup_free_ char *subject = subject_make(SUBJECT_ROUTE, token, NULL);
	_cleanup_free_ char *now = r->ops->now_text(r), *text = NULL;
	struct route_claim claim = {
		.key = (char *)key,
		.ns = (char *)r->ns,
		.deploy = r->request->deploy,
		.epoch = r->lease.epoch,
		.generation = r->generation,
		.writes = next_write(claiming, key),
		.at = now,
	};
	struct store_append append;

	free(claiming->nonce);
	claiming->nonce = claim.nonce = r->ops->nonce(r);
	text = codec_print(&route_claim_schema, &claim);
	append = (struct store_append){
		.stream = STREAM_INTENT,
		.subject = subject,
		.text = text,
		.nonce = claim.nonce,
		.expected = claim_sequence(claiming, key, NULL),
	};
	write_clear(&r->write);
	r->write.state = WRITE_WAITING;
	r->ops->append(&r->write, &append);
}

/* Another writer appended first and its claim may conflict, so all claims are read again. */
static enum phase_result reread(struct claiming *claiming)
{
	if (++claiming->attempts >= ATTEMPTS_MAX)
		return rollout_failf(claiming->rollout, FAILURE_REFUSED, NEXT_DEPLOY,
				     "cannot claim the routes of namespace %s: other deploys keep "
				     "changing the claims",
				     claiming->rollout->ns);
	claiming->state = CLAIMING_READ;
	read_clear(&claiming->rollout->read);
	return PHASE_WAIT;
}

static bool has_own_claims(const struct claiming *claiming)
{
	for (size_t i = 0; i < claiming->n_written; i++) {
		const struct route_claim *claim = NULL;

		if (claim_sequence(claiming, claiming->written[i].key, &claim) !=
			    claiming->written[i].sequence ||
		    !claim || !streq(claim->deploy, claiming->rollout->request->deploy))
			return false;
	}
	return true;
}

static void forget_written(struct claiming *claiming)
{
	for (size_t i = 0; i < claiming->n_written; i++)
		free(claiming->written[i].key);
	free(steal(claiming->written));
	claiming->n_written = 0;
}

static enum phase_result take_read(struct claiming *claiming)
{
	struct rollout *r = claiming->rollout;
	_cleanup_(route_owners_freep) struct route_owners *owners = NULL;
	enum phase_result result;

	forget_read(claiming);
	for (size_t i = 0; i < r->read.n_entries; i++)
		take_entry(claiming, &r->read.entries[i]);
	read_clear(&r->read);
	owners = owners_of(claiming);
	result = refuse(claiming, owners);
	if (result != PHASE_DONE)
		return result;
	if (claiming->state == CLAIMING_VERIFY)
		return has_own_claims(claiming) ? PHASE_DONE : reread(claiming);
	forget_written(claiming);
	strv_free(claiming->needed);
	claiming->needed = route_claims_needed(owners, claiming->wanted);
	if (!claiming->needed)
		return PHASE_DONE;
	result = check_log(claiming);
	if (result != PHASE_DONE)
		return result;
	claiming->state = CLAIMING_WRITE;
	write_next(claiming);
	return PHASE_WAIT;
}

static enum phase_result poll_read(struct claiming *claiming)
{
	struct rollout *r = claiming->rollout;
	enum phase_result result;

	if (r->read.state == RPC_IDLE) {
		read_begin(&r->read, STREAM_INTENT, NULL);
		return PHASE_WAIT;
	}
	result = rollout_poll_read(r);
	return result == PHASE_DONE ? take_read(claiming) : result;
}

static enum phase_result poll_write(struct claiming *claiming)
{
	struct rollout *r = claiming->rollout;
	struct claiming_written *written;

	switch (r->write.state) {
	case WRITE_IDLE:
	case WRITE_WAITING:
		return PHASE_WAIT;
	case WRITE_DONE:
		written = array_add(claiming->written, claiming->n_written);
		written->key = xstrdup(claiming->needed[claiming->n_written - 1]);
		written->sequence = r->write.sequence;
		write_clear(&r->write);
		if (claiming->needed[claiming->n_written]) {
			write_next(claiming);
			return PHASE_WAIT;
		}
		claiming->state = CLAIMING_VERIFY;
		return poll_read(claiming);
	case WRITE_SUPERSEDED:
	case WRITE_CONFLICT:
		write_clear(&r->write);
		return reread(claiming);
	case WRITE_REFUSED:
	case WRITE_UNKNOWN:
		return rollout_fail(r, &r->write.failure);
	}
	return PHASE_WAIT;
}

enum phase_result claiming_poll(struct claiming *claiming)
{
	enum phase_result result;

	if (claiming->state == CLAIMING_WRITE) {
		result = poll_write(claiming);
		if (claiming->state != CLAIMING_READ)
			return result;
		if (result != PHASE_WAIT)
			return result;
	}
	return poll_read(claiming);
}
