/* The `secrets` phase: reads each secret that the manifest names, and selects a version if the
 * manifest does not specify one. */
#include "leased/phases/phases.h"

#include "lib/model/gateway/passwords.h"

#define SECRETS_AHEAD_MAX 32 /* the answers share one link, and each has a time limit */

/* Returns the name of the first secret that has not been read yet, or NULL. */
static const char *next_secret(const struct rollout *r)
{
	for (size_t i = 0; i < r->manifest->n_services; i++)
		for (struct setting *at = NULL;
		     (at = service_any_secret(&r->manifest->services[i], at));) {
			size_t j = 0;

			while (j < r->n_secrets && !streq(r->secrets[j]->name, at->secret))
				j++;
			if (j == r->n_secrets)
				return at->secret;
		}
	return NULL;
}

void phase_secrets_ahead(struct rollout *r)
{
	_cleanup_(strv_freep) char **names = NULL;

	for (size_t i = 0; r->manifest && i < r->manifest->n_services; i++)
		for (struct setting *at = NULL;
		     (at = service_any_secret(&r->manifest->services[i], at));) {
			_cleanup_free_ char *subject = NULL;

			if (strv_contains(names, at->secret) ||
			    strv_count(names) == SECRETS_AHEAD_MAX)
				continue;
			strv_push(&names, xstrdup(at->secret));
			subject = subject_make(SUBJECT_SECRET, r->ns, at->secret);
			ahead_read(r, (struct ahead_use){ PHASE_SECRETS, REPEAT_USEC },
				   STREAM_SECRETS, subject);
		}
}

static enum phase_result read_next(struct rollout *r)
{
	const char *name = r->manifest ? next_secret(r) : NULL;
	_cleanup_free_ char *subject = NULL;

	if (!name)
		return PHASE_DONE;
	subject = subject_make(SUBJECT_SECRET, r->ns, name);
	read_begin(&r->read, STREAM_SECRETS, subject);
	return PHASE_WAIT;
}

static enum phase_result take(struct rollout *r)
{
	const struct store_entry *entry = r->read.n_entries ? &r->read.entries[0] : NULL;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *name = xstrdup(next_secret(r));
	void *decoded = NULL;
	_cleanup_(secret_freep) struct secret *secret = NULL;

	if (entry && codec_parse(&secret_schema, entry->text, entry->size, CODEC_LENIENT, &decoded,
				 &failure) < 0)
		return rollout_failf(
			r, FAILURE_BUG,
			"check that all programs of this cluster have the same version",
			"cannot decode secret %s/%s: %s", r->ns, name, failure.message);
	secret = decoded;
	if (secret_choose(r->manifest, name, secret, &failure) < 0)
		return rollout_fail(r, &failure);
	*array_add(r->secrets, r->n_secrets) = steal(secret);
	return read_next(r);
}

enum phase_result phase_secrets_start(struct rollout *r)
{
	/* A client that sends a manifest has chosen the passwords, and has given them to certd. */
	if (r->manifest && operation_has(r->request->verb, TRAIT_GOES_BACK))
		passwords_unpin(r->manifest, r->request->verb, nullptr);
	phase_secrets_ahead(r);
	return read_next(r);
}

enum phase_result phase_secrets_poll(struct rollout *r)
{
	enum phase_result result;

	if (r->read.state == RPC_IDLE) /* the last read failed */
		return read_next(r);
	result = rollout_poll_read(r);
	return result == PHASE_DONE ? take(r) : result;
}
