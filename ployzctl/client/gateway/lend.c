/* Has agentd seal the secrets of a manifest's routes to certd, and sends them there. The operator
 * needs no key of its own for this, and certd can decrypt no other secret. */
#include "lib/model/gateway/tls.h"
#include "ployzctl/client/gateway/gateway.h"
#include "ployzctl/client/secrets/secrets.h"

static bool is_lent(const struct tls_check *request, const struct setting *wanted)
{
	for (size_t i = 0; i < request->n_secrets; i++)
		if (streq(request->secrets[i].name, wanted->secret) &&
		    request->secrets[i].version == wanted->version)
			return true;
	return false;
}

/* Adds the secret to the request, if it exists and has not been lent yet. */
static int lend(struct ployzctl *ctl, const struct secrets *stored, const struct setting *wanted,
		struct tls_check *request, struct failure *failure)
{
	const struct secret *secret = secrets_find(stored, request->manifest->ns, wanted->secret);
	const struct secret_version *version =
		secret && wanted->version ? secret_version(secret, wanted->version) : NULL;
	_cleanup_free_ struct sealed *sealed = NULL;
	struct secret_set original = { .ns = request->manifest->ns, .name = wanted->secret };
	int r;

	if (!version || is_lent(request, wanted))
		return 0;
	original.version = version->version;
	original.sealed = version->sealed;
	original.recipients = version->recipients;
	original.n_recipients = version->n_recipients;
	r = await_answer(ctl, SUBJECT_AGENT_LEND, &(struct secret_lend){ &original }, CHANGE_USEC,
			 &sealed, failure);
	if (r == 0)
		*array_add(request->secrets, request->n_secrets) = *sealed;
	return r;
}

/* The request borrows its manifest. */
static void request_clear(struct tls_check *request)
{
	request->manifest = NULL;
	codec_clear(&tls_check_schema, request);
}

int lend_secrets(struct ployzctl *ctl, enum subject_id subject, const struct manifest *manifest,
		 void *ret, struct failure *failure)
{
	_cleanup_(request_clear) struct tls_check request = { .manifest =
								      (struct manifest *)manifest };
	_cleanup_(secrets_clear) struct secrets stored = { 0 };
	int r = 0;

	if (manifest_has_route_secrets(manifest))
		r = secrets_read(ctl, manifest->ns, NULL, &stored, failure);
	for (size_t i = 0; i < manifest->n_services; i++)
		for (const struct setting *at = NULL;
		     r == 0 && (at = service_route_secret(&manifest->services[i], at));)
			r = lend(ctl, &stored, at, &request, failure);
	return r < 0 ? r : await_answer(ctl, subject, &request, CERTD_USEC, ret, failure);
}
