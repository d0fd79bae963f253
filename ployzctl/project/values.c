/* Stores the secrets of a project. A value that is stored already keeps its version, so that an
 * unchanged project replaces nothing. An operator may be unable to decrypt, so agentd compares. */
#include "lib/model/approval.h"
#include "ployzctl/project/project.h"

#include <sodium.h>

/* The cost of one guess at the values behind a digest. Changing it changes the digests. */
#define BIND_PASSES 3
#define BIND_BYTES (64u << 20)

/* Returns 1 if the version has the value of `candidate`, 0 if not, or a negative errno. */
static int has_value(struct ployzctl *ctl, const struct secret_version *version,
		     struct secret_set *candidate, struct failure *failure)
{
	const int r = version ? secrets_compare(ctl, version, candidate, failure) : 0;

	/* A deploy with such a plan's digest compares the values itself. */
	if (failure->cause == CAUSE_UNAUTHORISED &&
	    (ctl->verb->effect == VERB_READS || ctl->options.dry_run)) {
		terminal_line(
			stderr,
			"note: this key may not compare secrets, so the plan assumes that the "
			"value of %s/%s is unchanged",
			candidate->ns, candidate->name);
		failure_clear(failure);
		return 1;
	}
	return r;
}

static void pin(const struct manifest *manifest, const char *name, int64_t version)
{
	for (size_t i = 0; i < manifest->n_services; i++)
		for (struct setting *at = NULL;
		     (at = service_any_secret(&manifest->services[i], at));)
			if (streq(at->secret, name))
				at->version = version;
}

static struct secret_set *seal(const struct project *project, const struct compose_secret *value,
			       int64_t version, const struct keyring *keyring)
{
	const struct secret_about about = { project->manifest->ns, value->name, version };
	_cleanup_(secret_key_clear) struct secret_value_key key = { { 0 } };
	struct secret_set *set = xmalloc(sizeof(*set));

	*set = (struct secret_set){ .ns = xstrdup(about.ns),
				    .name = xstrdup(about.name),
				    .version = version,
				    .sealed = secret_seal(&about, value->value, value->size, &key),
				    .operator_ = session_operator() };
	set->recipients = keyring_missing(keyring, NULL, &set->n_recipients);
	set->n_recipients = recipients_seal(set->recipients, set->n_recipients, &key);
	return set;
}

/* After a rollback or a failed deploy, the version that runs is not the last one. */
static int choose(struct project *project, const struct compose_secret *value,
		  const struct secret *secret, const struct keyring *keyring,
		  struct failure *failure)
{
	const int64_t running =
		project->release ? secret_pinned(project->release->manifest, value->name) : 0;
	const int64_t known[] = { running, secret ? secret->last : 0 };
	const bool lost = project->head && project->head->release && !project->release;
	_cleanup_(secret_set_freep) struct secret_set *set =
		seal(project, value,
		     MAX2(known[0], known[1]) + (lost ? SECRET_VERSIONS_SKIPPED : 1), keyring);

	for (size_t i = known[0] == known[1]; secret && i < ARRAY_SIZE(known); i++) {
		const int r = known[i] ? has_value(project->ctl, secret_version(secret, known[i]),
						   set, failure)
				       : 0;

		pin(project->manifest, value->name, known[i]);
		if (r != 0)
			return MIN2(r, 0);
	}
	disclosure_compare(project->ctl, secret, set);
	set->keep = running;
	pin(project->manifest, value->name, set->version);
	strv_push(&project->supplied, xstrdup(value->name));
	codec_copy_into(&secret_set_schema, array_add(project->sets, project->n_sets), set);
	return 0;
}

int values_choose(struct project *project)
{
	_cleanup_(keyring_clear) struct keyring keyring = { .members = MAP_INIT };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const struct compose *c = &project->compose;
	struct ployzctl *ctl = project->ctl;
	_cleanup_(secrets_clear) struct secrets stored = { 0 };
	const char *ns = project->manifest->ns;

	if (!c->n_secrets)
		return 0;
	if (features_check(ctl, FEATURE_COMPOSE, "store the secrets of a project", &failure) < 0 ||
	    await_keyring(ctl, KEYRING_MACHINES, &keyring, &failure) < 0 ||
	    secrets_read(ctl, ns, NULL, &stored, &failure) < 0)
		return await_report(ctl, &failure);
	for (size_t i = 0; i < c->n_secrets; i++)
		if (choose(project, &c->secrets[i], secrets_find(&stored, ns, c->secrets[i].name),
			   &keyring, &failure) < 0)
			return await_report(ctl, &failure);
	return 0;
}

int values_store(const struct project *project)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	for (size_t i = 0; i < project->n_sets; i++) {
		const struct secret_set *set = &project->sets[i];

		if (await_answer(project->ctl, SUBJECT_SECRET_SET, set, CHANGE_USEC, NULL,
				 &failure) < 0)
			return await_report(project->ctl, &failure);
		if (!project->ctl->options.json)
			terminal_line(stderr, "secret %s/%s: version %lld stored", set->ns,
				      set->name, (long long)set->version);
	}
	return 0;
}

/* Others may read a digest, and a value may be a weak password, so the hash is slow. */
char *values_bind(const struct project *project, const char *digest)
{
	const struct compose *c = &project->compose;
	unsigned char values[crypto_generichash_BYTES], bound[APPROVAL_LENGTH / 2];
	crypto_generichash_state state;

	_Static_assert(crypto_pwhash_SALTBYTES <= APPROVAL_LENGTH, "the digest is the salt");
	if (!project->n_sets)
		return xstrdup(digest);
	crypto_prepare();
	crypto_generichash_init(&state, (const unsigned char *)digest, APPROVAL_LENGTH,
				sizeof(values));
	for (size_t i = 0; i < c->n_secrets; i++) {
		const struct compose_secret *secret = &c->secrets[i];
		_cleanup_free_ char *label = xasprintf("%s %zu ", secret->name, secret->size);

		if (!strv_contains(project->supplied, secret->name))
			continue;
		crypto_generichash_update(&state, (const unsigned char *)label, strlen(label));
		crypto_generichash_update(&state, (const unsigned char *)secret->value,
					  secret->size);
	}
	crypto_generichash_final(&state, values, sizeof(values));
	/* It fails only without memory. */
	if (crypto_pwhash(bound, sizeof(bound), (const char *)values, sizeof(values),
			  (const unsigned char *)digest, BIND_PASSES, BIND_BYTES,
			  crypto_pwhash_ALG_ARGON2ID13) < 0)
		abort();
	return hex_text(bound, sizeof(bound));
}
