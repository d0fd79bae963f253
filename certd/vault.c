/* Vault (pure): keeps certd's entries, and seals and opens their values with the gateway key. */
#include "certd/certd.h"

static void stored_free(void *value)
{
	struct stored *stored = value;

	if (stored)
		tls_entry_free(stored->entry);
	free(stored);
}

static void key_free(void *key)
{
	secret_text_free(key);
}

void value_clear(struct value *value)
{
	secret_value_free(steal(value->text), value->size);
}

void acme_wipe(struct acme *acme)
{
	if (!acme)
		return;
	secret_text_free(steal(acme->account_key));
	secret_text_free(steal(acme->eab));
	for (size_t i = 0; i < acme->env.count; i++)
		secret_text_free(steal(acme->env.items[i].value));
	acme_free(acme);
}

void vault_clear(struct vault *vault)
{
	map_clear(&vault->entries, stored_free);
	map_clear(&vault->opened, free);
	map_clear(&vault->keys, key_free);
	secret_free(steal(vault->gateway));
	acme_wipe(steal(vault->acme));
	free(steal(vault->acme_sealed));
}

char *vault_subject(const char *name)
{
	_cleanup_free_ char *token = route_token(name);

	return subject_make(SUBJECT_TLS_ENTRY, token, NULL);
}

const struct stored *vault_get(const struct vault *vault, const char *prefix, const char *name)
{
	_cleanup_free_ char *key = xasprintf("%s%s", prefix, name);

	return map_get(&vault->entries, key);
}

uint64_t vault_sequence(const struct vault *vault, const char *subject)
{
	_cleanup_free_ char *token = NULL, *name = NULL;
	const struct stored *stored = NULL;

	if (!subject_match(SUBJECT_TLS_ENTRY, subject, &token, NULL))
		return vault->gateway_sequence;
	name = view_claim_key(token);
	stored = map_get(&vault->entries, name);
	return stored ? stored->sequence : 0;
}

struct tls_entry *vault_edit(const struct vault *vault, const char *prefix, const char *name)
{
	const struct stored *stored = vault_get(vault, prefix, name);
	struct tls_entry *entry = stored ? codec_copy(&tls_entry_schema, stored->entry)
					 : codec_new(&tls_entry_schema);

	if (!stored)
		entry->name = xasprintf("%s%s", prefix, name);
	return entry;
}

/* --- keys */

const struct secret_version *vault_locked(const struct vault *vault)
{
	for (size_t i = 0; vault->gateway && i < vault->gateway->n_versions; i++)
		if (!map_get(&vault->opened, vault->gateway->versions[i].sealed))
			return &vault->gateway->versions[i];
	return NULL;
}

const char *vault_key(const struct vault *vault)
{
	const struct secret_version *last =
		vault->gateway ? secret_version(vault->gateway, 0) : NULL;

	return last && !vault_locked(vault) ? map_get(&vault->opened, last->sealed) : NULL;
}

bool vault_is_current(const struct vault *vault, const struct stored *stored)
{
	return stored && stored->entry->sealed && vault_key(vault) &&
	       streq(stored->entry->public_key, vault_key(vault));
}

/* --- values; each is bound to the name of its entry */

bool value_open(const struct secret_about *about, const struct sealed *sealed,
		const char *private_key, struct value *ret)
{
	_cleanup_(secret_key_clear) struct secret_value_key key = { { 0 } };

	return secret_unwrap(sealed->key, private_key, &key) == 0 &&
	       secret_open(about, sealed->value, &key, &ret->text, &ret->size) == 0;
}

bool vault_open(const struct vault *vault, const struct stored *stored, struct value *ret)
{
	const struct tls_entry *entry = stored ? stored->entry : NULL;

	return entry && entry->public_key &&
	       value_open(&(struct secret_about){ TLS_NAMESPACE, entry->name, 0 },
			  &(struct sealed){ .value = entry->sealed, .key = entry->key },
			  map_get(&vault->keys, entry->public_key), ret);
}

bool vault_seal(const struct vault *vault, struct tls_entry *entry, const char *text, size_t size)
{
	_cleanup_(secret_key_clear) struct secret_value_key key = { { 0 } };
	const struct secret_about about = { TLS_NAMESPACE, entry->name, 0 };
	char *sealed = text && vault_key(vault) ? secret_seal(&about, text, size, &key) : NULL;

	if (!sealed)
		return false;
	free(entry->sealed);
	free(entry->key);
	free(entry->public_key);
	entry->sealed = sealed;
	entry->key = secret_wrap(&key, vault_key(vault));
	entry->public_key = xstrdup(vault_key(vault));
	return true;
}

/* --- changes */

static void read_account(struct vault *vault)
{
	const struct stored *stored = vault_get(vault, "", ENTRY_ACCOUNT);
	_cleanup_(value_clear) struct value value = { NULL, 0 };

	if (vault->acme && stored && streq(stored->entry->sealed, vault->acme_sealed))
		return;
	acme_wipe(steal(vault->acme));
	free(steal(vault->acme_sealed));
	if (vault_open(vault, stored, &value) &&
	    codec_parse(&acme_schema, value.text, value.size, CODEC_LENIENT, (void **)&vault->acme,
			NULL) == 0)
		vault->acme_sealed = xstrdup(stored->entry->sealed);
}

void vault_add_key(struct vault *vault, const struct secret_version *version,
		   const char *private_key)
{
	char *public_key = secret_public_key(private_key);

	if (!public_key)
		return;
	key_free(map_put(&vault->keys, public_key, xstrdup(private_key)));
	free(map_put(&vault->opened, version->sealed, public_key));
	read_account(vault);
}

static void take_entry(struct vault *vault, const char *name, uint64_t sequence, const char *data,
		       size_t size)
{
	struct stored stored = { NULL, sequence };

	if (!data) {
		stored_free(map_remove(&vault->entries, name));
		return;
	}
	if (codec_parse(&tls_entry_schema, data, size, CODEC_LENIENT, (void **)&stored.entry,
			NULL) < 0)
		stored.entry = codec_new(&tls_entry_schema);
	free(stored.entry->name);
	stored.entry->name = xstrdup(name);
	stored_free(map_put(&vault->entries, name, xmemdup(&stored, sizeof(stored))));
}

bool vault_take(struct vault *vault, const char *subject, uint64_t sequence, const char *data,
		size_t size)
{
	_cleanup_free_ char *token = NULL, *name = NULL;

	if (subject_match(SUBJECT_TLS_KEY, subject, &token, NULL)) {
		if (!streq(token, TLS_KEY))
			return true;
		secret_free(steal(vault->gateway));
		vault->gateway_sequence = data ? sequence : 0;
		if (data)
			codec_parse(&secret_schema, data, size, CODEC_LENIENT,
				    (void **)&vault->gateway, NULL);
		return true;
	}
	if (!subject_match(SUBJECT_TLS_ENTRY, subject, &token, NULL))
		return false;
	name = view_claim_key(token);
	if (name)
		take_entry(vault, name, sequence, data, size);
	if (streq(name, ENTRY_ACCOUNT))
		read_account(vault);
	return true;
}
