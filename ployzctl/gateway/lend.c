/* Has agentd seal the secrets of a manifest's routes to certd, and sends them there. The operator
 * needs no key of its own for this, and certd can decrypt no other secret. */
#include "ployzctl/gateway/gateway.h"

struct lending {
	struct ployzctl *ctl;
	enum subject_id subject;
	struct tls_check request; /* its manifest is borrowed */
	struct secret **secrets;  /* borrowed; the newest entries come last */
	size_t n_secrets;
	lend_fn fn;
	void *userdata;
};

static void on_answer(const struct failure *failure, void *answer, void *userdata)
{
	struct lending *lending = userdata;

	lending->fn(failure, answer, lending->userdata);
	lending->request.manifest = NULL;
	codec_clear(&tls_check_schema, &lending->request);
	free(lending);
}

static const struct secret_version *stored_version(const struct lending *lending,
						   const struct setting *wanted)
{
	for (size_t i = lending->n_secrets; i-- > 0;)
		if (streq(lending->secrets[i]->ns, lending->request.manifest->ns) &&
		    streq(lending->secrets[i]->name, wanted->secret))
			return secret_version(lending->secrets[i], wanted->version);
	return NULL;
}

static bool is_lent(const struct tls_check *request, const struct setting *wanted)
{
	for (size_t i = 0; i < request->n_secrets; i++)
		if (streq(request->secrets[i].name, wanted->secret) &&
		    request->secrets[i].version == wanted->version)
			return true;
	return false;
}

/* Returns a secret that exists and has not been lent yet, or NULL. */
static const struct setting *next_secret(const struct lending *lending)
{
	const struct manifest *manifest = lending->request.manifest;

	for (size_t i = 0; i < manifest->n_services; i++)
		for (const struct setting *at = NULL;
		     (at = service_route_secret(&manifest->services[i], at));)
			if (at->version && stored_version(lending, at) &&
			    !is_lent(&lending->request, at))
				return at;
	return NULL;
}

static void send_next(struct lending *lending);

static void on_lent(const struct failure *failure, void *answer, void *userdata)
{
	struct lending *lending = userdata;

	if (failure) {
		on_answer(failure, NULL, lending);
		return;
	}
	codec_copy_into(&sealed_schema,
			array_add(lending->request.secrets, lending->request.n_secrets), answer);
	send_next(lending);
}

static void send_next(struct lending *lending)
{
	const struct ployzctl *ctl = lending->ctl;
	const struct setting *wanted = next_secret(lending);
	const struct secret_version *version = wanted ? stored_version(lending, wanted) : NULL;
	struct secret_set original = { .ns = lending->request.manifest->ns };

	if (!version) {
		bus_ask(ctl->bus, lending->subject, ctl->machine, &lending->request, CERTD_USEC,
			on_answer, lending, NULL);
		return;
	}
	original.name = wanted->secret;
	original.version = version->version;
	original.sealed = version->sealed;
	original.recipients = version->recipients;
	original.n_recipients = version->n_recipients;
	bus_ask(ctl->bus, SUBJECT_AGENT_LEND, ctl->machine, &(struct secret_lend){ &original },
		CHANGE_USEC, on_lent, lending, NULL);
}

static void on_secrets(struct secret **secrets, size_t count, void *userdata)
{
	struct lending *lending = userdata;

	lending->secrets = secrets;
	lending->n_secrets = count;
	send_next(lending);
}

void lend_secrets(struct ployzctl *ctl, enum subject_id subject, const struct manifest *manifest,
		  lend_fn fn, void *userdata)
{
	struct lending *lending = xcalloc(1, sizeof(*lending));

	*lending = (struct lending){ .ctl = ctl,
				     .subject = subject,
				     .request.manifest = (struct manifest *)manifest,
				     .fn = fn,
				     .userdata = userdata };
	if (manifest_has_route_secrets(manifest))
		secrets_read(ctl, manifest->ns, NULL, on_secrets, lending);
	else
		send_next(lending);
}
