/* Reads the sealed registry credentials for the images that a rollout has to pull. */
#include "leased/rollout/rollout.h"

#include "lib/model/manifest/privileges.h"

/* rollout->secrets gets one entry per registry: the namespace's own secret if it has one, otherwise
 * the secret from the `system` namespace. An entry without versions means that the secret does not
 * exist. */
static struct secret **find(const struct rollout *r, const char *name)
{
	for (size_t i = 0; i < r->n_secrets; i++)
		if (streq(r->secrets[i]->name, name))
			return &r->secrets[i];
	return NULL;
}

/* Returns the name of the next secret to read, which the caller frees, or NULL if all were read. */
static char *next_login(const struct rollout *r, const char **ret_ns)
{
	for (size_t i = 0; i < r->n_candidates; i++) {
		const struct candidate *c = r->candidates[i];
		_cleanup_free_ char *name = plan_slot_registry(c->slot, c->service);
		struct secret **known = name ? find(r, name) : NULL;

		if (!name ||
		    (known && ((*known)->n_versions || streq((*known)->ns, SYSTEM_NAMESPACE))))
			continue;
		*ret_ns = known ? SYSTEM_NAMESPACE : r->ns;
		return steal(name);
	}
	return NULL;
}

static enum phase_result take(struct rollout *r, const char *ns, const char *name)
{
	const struct store_entry *entry = r->read.n_entries ? &r->read.entries[0] : NULL;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct secret **known = find(r, name), *secret;
	void *decoded = NULL;

	if (entry && codec_parse(&secret_schema, entry->text, entry->size, CODEC_LENIENT, &decoded,
				 &failure) < 0)
		return rollout_failf(
			r, FAILURE_BUG,
			"check that all programs of this cluster have the same version",
			"cannot decode secret %s/%s: %s", ns, name, failure.message);
	read_clear(&r->read);
	secret = decoded ? decoded : codec_new(&secret_schema);
	/* The next lookup depends on the namespace and name, so use the requested values, not those
	 * in the stored entry. */
	free(secret->ns);
	free(secret->name);
	secret->ns = xstrdup(ns);
	secret->name = xstrdup(name);
	if (!known)
		known = array_add(r->secrets, r->n_secrets);
	secret_free(*known);
	*known = secret;
	return PHASE_DONE;
}

enum phase_result logins_read(struct rollout *r)
{
	for (;;) {
		const char *ns = NULL;
		_cleanup_free_ char *name = next_login(r, &ns), *subject = NULL;
		enum phase_result result;

		if (!name)
			return PHASE_DONE;
		if (r->read.state == RPC_IDLE) {
			subject = secret_subject(ns, name);
			read_begin(&r->read, STREAM_SECRETS, subject);
		}
		result = rollout_poll_read(r);
		if (result == PHASE_DONE)
			result = take(r, ns, name);
		if (result != PHASE_DONE)
			return result;
	}
}

const struct secret *logins_get(const struct rollout *r, const struct service *service)
{
	_cleanup_free_ char *name = registry_secret_of_image(service->image);
	struct secret **known = name ? find(r, name) : NULL;

	return known && (*known)->n_versions ? *known : NULL;
}
