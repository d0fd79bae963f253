/* Creates and replaces the keys that all certds share: the gateway key, the CA and the account's
 * key.
 *
 * The gateway key is an ordinary secret, so joins, removals and backups handle it. A rotation only
 * adds a version. Whatever is sealed to an older version is then due, and the holder of the lease
 * replaces it, so an interrupted rotation is completed without a further command. */
#include "certd/certd.h"

static bool fail(struct task *task, const char *what, const char *why)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	failure_set(&failure, FAILURE_REFUSED, NEXT_STATUS, "cannot create %s: %s", what, why);
	task_fail(task, &failure);
	return false;
}

/* Returns the name of a secret that a committed route uses, and that is sealed to an earlier
 * gateway key: to `key`, or to any that is open if that is NULL. The caller owns the name. */
static char *outdated_secret(const struct certd *certd, const char *key)
{
	const struct vault *vault = &certd->vault;

	for (struct map_item *i = NULL; (i = map_next(&certd->view.heads, i));) {
		const struct head *head = ((const struct view_item *)i->value)->object;

		for (size_t j = 0; j < 2 * head->n_routes; j++) {
			const struct route_options *options = &head->routes[j / 2].options;
			const struct setting *secret = j % 2 ? options->auth : options->tls.secret;
			_cleanup_free_ char *name =
				secret ? tls_secret_name(head->ns, secret) : NULL;
			const struct stored *stored =
				name ? vault_get(vault, ENTRY_SECRET, name) : NULL;
			const char *own = stored ? stored->entry->public_key : NULL;

			if (own && !vault_is_current(vault, stored) &&
			    (key ? streq(own, key) : map_get(&vault->keys, own) != NULL))
				return steal(name);
		}
	}
	return NULL;
}

/* A version is still needed if it is the last, or has the account, the CA or anything that a route
 * uses. One that this machine cannot open stays while another member can. */
static bool is_needed(const struct task *task, const struct secret_version *version)
{
	const struct certd *certd = task->certd;
	const char *key = map_get(&certd->vault.opened, version->sealed);
	_cleanup_(strv_freep) char **holders =
		key ? NULL : keyring_holders(&task->keyring, version);
	_cleanup_free_ char *secret = NULL;

	if (!key || version == secret_version(certd->vault.gateway, 0))
		return key || holders;
	/* Keeps the version while an entry cannot be decoded, because its routes may use it. */
	if (certd->view.errors.count)
		return true;
	for (struct map_item *i = NULL; (i = map_next(&certd->vault.entries, i));) {
		const char *colon = strchr(i->key, ':');

		if (streq(((const struct stored *)i->value)->entry->public_key, key) &&
		    (!colon || map_get(&certd->hosts, colon + 1)))
			return true;
	}
	secret = outdated_secret(certd, key);
	return secret;
}

static void write_version(struct task *task, bool last)
{
	struct vault *vault = &task->certd->vault;
	const struct secret *old = vault->gateway;
	const struct secret_about about = { TLS_NAMESPACE, TLS_KEY, old ? old->last + 1 : 1 };
	_cleanup_(secret_freep) struct secret *next = codec_new(&secret_schema);
	_cleanup_(secret_text_freep) char *private_key = secret_private_key();
	_cleanup_(secret_key_clear) struct secret_value_key key = { { 0 } };
	struct secret_version *version = NULL;

	*next = (struct secret){ .ns = xstrdup(about.ns),
				 .name = xstrdup(about.name),
				 .last = about.version,
				 .nonce = id_new() };
	for (size_t i = 0; old && i < old->n_versions; i++)
		if (is_needed(task, &old->versions[i]))
			codec_copy_into(&secret_version_schema,
					array_add(next->versions, next->n_versions),
					&old->versions[i]);
	version = array_add(next->versions, next->n_versions);
	version->version = about.version;
	version->sealed = secret_seal(&about, private_key, strlen(private_key), &key);
	version->since = time_format(time_now_usec());
	version->recipients = keyring_missing(&task->keyring, NULL, &version->n_recipients);
	version->n_recipients = recipients_seal(version->recipients, version->n_recipients, &key);
	if (!version->n_recipients || next->n_versions > SECRET_VERSIONS_MAX) {
		fail(task, "a gateway key",
		     version->n_recipients ? "too many earlier rotations are unfinished"
					   : "no machine has published a key");
		return;
	}
	vault_add_key(vault, version, private_key);
	task_write_key(task, next, last);
}

void keys_rotate(struct task *task)
{
	if (task_has_keyring(task))
		write_version(task, true);
}

bool keys_ensure_gateway(struct task *task)
{
	const struct vault *vault = &task->certd->vault;

	if ((!vault->gateway || !vault->gateway->n_versions) && task_has_keyring(task))
		write_version(task, false);
	return vault_key(vault);
}

bool keys_ensure_ca(struct task *task)
{
	const struct vault *vault = &task->certd->vault;
	_cleanup_(tls_entry_freep) struct tls_entry *entry = NULL;
	_cleanup_(bundle_clear) struct bundle ca = { .leaf = NULL };
	_cleanup_(secret_text_freep) char *pem = NULL;

	if (vault_is_current(vault, vault_get(vault, "", ENTRY_CA)))
		return true;
	entry = vault_edit(vault, "", ENTRY_CA);
	pem = x509_issue(NULL, NULL, now_s());
	if (!pem || bundle_read(pem, strlen(pem), &ca, NULL) < 0 ||
	    !keys_fill(vault, entry, &ca, ca.certificate.serial))
		return fail(task, "the cluster's CA", "OpenSSL has failed");
	log_notice("creating %s", ca.certificate.issuer);
	task_write(task, entry, false);
	return false;
}

bool keys_fill(const struct vault *vault, struct tls_entry *entry, const struct bundle *bundle,
	       const char *source)
{
	if (!vault_seal(vault, entry, bundle->pem, strlen(bundle->pem)))
		return false;
	free(entry->source);
	entry->source = xstrdup(source);
	codec_clear(&certificate_schema, &entry->certificate);
	codec_copy_into(&certificate_schema, &entry->certificate, &bundle->certificate);
	return true;
}

void keys_set_account(struct task *task, struct acme *acme, bool last)
{
	const struct vault *vault = &task->certd->vault;
	const bool keeps =
		vault->acme && vault_is_current(vault, vault_get(vault, "", ENTRY_ACCOUNT));
	_cleanup_(tls_entry_freep) struct tls_entry *entry = vault_edit(vault, "", ENTRY_ACCOUNT);
	_cleanup_(secret_text_freep) char *text = NULL;

	secret_text_free(acme->account_key);
	free(acme->thumbprint);
	acme->account_key = keeps ? xstrdup(vault->acme->account_key) : x509_key_new();
	acme->thumbprint = acme->account_key ? x509_thumbprint(acme->account_key) : NULL;
	text = codec_print(&acme_schema, acme);
	if (!acme->thumbprint || !vault_seal(vault, entry, text, strlen(text))) {
		fail(task, "the ACME account",
		     acme->thumbprint ? "its settings are too large" : "OpenSSL has failed");
		return;
	}
	free(entry->source);
	entry->source = xstrdup(acme->directory);
	task_write(task, entry, last);
}

static bool ensure_account(struct task *task)
{
	const struct vault *vault = &task->certd->vault;
	_cleanup_(acme_wipep) struct acme *acme = NULL;

	if (!vault->acme || vault_is_current(vault, vault_get(vault, "", ENTRY_ACCOUNT)))
		return true;
	acme = codec_copy(&acme_schema, vault->acme);
	keys_set_account(task, acme, false);
	return false;
}

/* --- after a rotation */

bool keys_are_due(const struct certd *certd)
{
	const struct vault *vault = &certd->vault;
	const struct stored *ca = vault_get(vault, "", ENTRY_CA);
	_cleanup_free_ char *name = vault_key(vault) ? outdated_secret(certd, NULL) : NULL;

	return vault_key(vault) &&
	       (name || (ca && !vault_is_current(vault, ca)) ||
		(vault->acme && !vault_is_current(vault, vault_get(vault, "", ENTRY_ACCOUNT))));
}

/* A value that cannot be opened is dropped; the next deploy brings it again. */
static bool ensure_secrets(struct task *task)
{
	const struct vault *vault = &task->certd->vault;
	_cleanup_free_ char *name = outdated_secret(task->certd, NULL);
	_cleanup_(tls_entry_freep) struct tls_entry *entry = NULL;
	_cleanup_(value_clear) struct value value = { NULL, 0 };

	if (!name)
		return true;
	entry = vault_edit(vault, ENTRY_SECRET, name);
	if (!vault_open(vault, vault_get(vault, ENTRY_SECRET, name), &value) ||
	    !vault_seal(vault, entry, value.text, value.size))
		free(steal(entry->public_key));
	task_write(task, entry, false);
	return false;
}

bool keys_ensure_all(struct task *task)
{
	return keys_ensure_gateway(task) && ensure_account(task) &&
	       (!vault_get(&task->certd->vault, "", ENTRY_CA) || keys_ensure_ca(task)) &&
	       ensure_secrets(task);
}
