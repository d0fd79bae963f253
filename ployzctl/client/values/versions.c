/* Stores the secrets of a project. A value that is stored already keeps its version, so that an
 * unchanged project replaces nothing. An operator may be unable to decrypt, so agentd compares. */
#include "lib/model/namespace/approval.h"
#include "ployzctl/client/values/values.h"
#include "ployzctl/core/context.h"
#include "ployzctl/core/screen.h"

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
	if (reader_only_plans(ctl, failure)) {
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

struct choosing {
	struct values *values;
	struct secret_reader *target;
	unsigned flags;
	const struct keyring *keyring;
};

/* After a rollback or a failed deploy, the version that runs is not the last one. */
static int choose(const struct choosing *c, const char *name, const struct plaintext *value,
		  struct failure *failure)
{
	struct values *values = c->values;
	const struct secret *secret = reader_secret(c->target, name);
	const int64_t running = values->committed ? secret_pinned(values->committed, name) : 0;
	const int64_t known[] = { running, secret ? secret->last : 0 };
	const struct secret_about about = { c->target->ns, name,
					    version_next(secret, running, c->flags) };
	_cleanup_(secret_set_freep) struct secret_set *set = NULL;

	if (value->size > (size_t)SECRET_VALUE_MAX)
		return failure_set(failure, FAILURE_TOO_LARGE, "shorten the values",
				   "cannot store secret %s/%s: it has more than %d bytes", about.ns,
				   name, SECRET_VALUE_MAX);
	secret_pin(values->manifest, name, running);
	if (version_may_have_more(name, running, c->flags) &&
	    version_has_fields(reader_open(c->target, name, running), value))
		return 0;
	set = record_seal_version(&about, value->text, value->size, c->keyring);
	for (size_t i = known[0] == known[1]; secret && i < ARRAY_SIZE(known); i++) {
		const int r = known[i] ? has_value(c->target->ctl, secret_version(secret, known[i]),
						   set, failure)
				       : 0;

		secret_pin(values->manifest, name, known[i]);
		if (r != 0)
			return MIN2(r, 0);
	}
	known_find(values, c->target, set);
	if (values->reader != c->target)
		known_find(values, values->reader, set);
	set->keep = running;
	secret_pin(values->manifest, name, set->version);
	strv_push(&values->supplied, xstrdup(name));
	codec_copy_into(&secret_set_schema, array_add(values->sets, values->n_sets), set);
	return 0;
}

int versions_choose(struct values *values, struct secret_reader *target, unsigned flags)
{
	_cleanup_(keyring_clear) struct keyring keyring = { .members = MAP_INIT };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const struct choosing choosing = { values, target, flags, &keyring };
	struct ployzctl *ctl = target->ctl;
	int code = 0;

	record_prepare(values);
	if (!values->made.count)
		return 0;
	if (await_keyring(ctl, KEYRING_MACHINES, &keyring, &failure) < 0)
		return await_report(ctl, &failure);
	code = reader_list(target);
	for (const struct map_item *i = NULL; !code && (i = map_next(&values->made, i));)
		if (choose(&choosing, i->key, i->value, &failure) < 0)
			return await_report(ctl, &failure);
	return code;
}

int versions_compare(struct secret_reader *reader, const struct setting *setting,
		     const struct plaintext *value, bool *ret_is_equal)
{
	_cleanup_(keyring_clear) struct keyring keyring = { .members = MAP_INIT };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(secret_set_freep) struct secret_set *set = NULL;
	const int code = reader_list(reader);
	const struct secret *secret = code ? NULL : reader_secret(reader, setting->secret);
	int r = 0;

	*ret_is_equal = false;
	if (!secret || value->size > (size_t)SECRET_VALUE_MAX)
		return code;
	if (await_keyring(reader->ctl, KEYRING_MACHINES, &keyring, &failure) < 0)
		return await_report(reader->ctl, &failure);
	set = record_seal_version(
		&(const struct secret_about){ reader->ns, setting->secret, secret->last + 1 },
		value->text, value->size, &keyring);
	r = has_value(reader->ctl, secret_version(secret, setting->version), set, &failure);
	*ret_is_equal = r > 0;
	return r < 0 ? await_report(reader->ctl, &failure) : 0;
}

void versions_mark_copies(struct values *values, const char *source, char *const *own)
{
	_cleanup_(reader_clear) struct secret_reader reader = { .ctl = values->reader->ctl,
								.ns = source,
								.branch = values->reader->ns };

	for (size_t i = 0; i < values->n_sets; i++) {
		struct secret_set *set = &values->sets[i];
		const struct plaintext *original = reader_open(&reader, set->name, 0);

		if (original && !strv_contains(own, set->name) &&
		    version_is_copy(set->name, map_get(&values->made, set->name), original))
			set->origin = SECRET_COPIED;
	}
}

int versions_store(const struct values *values)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct ployzctl *ctl = values->reader->ctl;

	for (size_t i = 0; i < values->n_sets; i++) {
		const struct secret_set *set = &values->sets[i];

		if (await_answer(ctl, SUBJECT_SECRET_SET, set, CHANGE_USEC, NULL, &failure) < 0)
			return await_report(ctl, &failure);
		if (!ctl->options.json)
			screen_detail(ctl, stderr, "secret %s/%s: version %lld stored", set->ns,
				      set->name, (long long)set->version);
	}
	return 0;
}

/* Others may read a digest, and a value may be a weak password, so the hash is slow. */
char *versions_bind(const struct values *values, const char *digest)
{
	unsigned char hash[crypto_generichash_BYTES], bound[APPROVAL_LENGTH / 2];
	crypto_generichash_state state;

	_Static_assert(crypto_pwhash_SALTBYTES <= APPROVAL_LENGTH, "the digest is the salt");
	if (!values->n_sets)
		return xstrdup(digest);
	crypto_prepare();
	crypto_generichash_init(&state, (const unsigned char *)digest, APPROVAL_LENGTH,
				sizeof(hash));
	for (size_t i = 0; i < values->n_sets; i++) {
		const struct plaintext *secret = map_get(&values->made, values->sets[i].name);
		_cleanup_free_ char *label =
			xasprintf("%s %zu ", values->sets[i].name, secret->size);

		crypto_generichash_update(&state, (const unsigned char *)label, strlen(label));
		crypto_generichash_update(&state, (const unsigned char *)secret->text,
					  secret->size);
	}
	crypto_generichash_final(&state, hash, sizeof(hash));
	/* It fails only without memory. */
	if (crypto_pwhash(bound, sizeof(bound), (const char *)hash, sizeof(hash),
			  (const unsigned char *)digest, BIND_PASSES, BIND_BYTES,
			  crypto_pwhash_ALG_ARGON2ID13) < 0)
		abort();
	return hex_text(bound, sizeof(bound));
}
