/* Decides what this machine's gateway is supplied with, and decrypts it. */
#include <libgen.h>

#include "certd/certd.h"

#define SALT_LENGTH 32
#define TEMPORARIES_AT_ONCE 64 /* each needs a new key */

static struct supply_item *item_new(const char *name, const char *ns, const char *source)
{
	struct supply_item *item = codec_new(&supply_item_schema);

	item->name = xstrdup(name);
	item->ns = xstrdup(ns);
	item->source = xstrdup(source);
	return item;
}

/* certd has checked what it obtained itself, so only a secret is read again. */
static void take_certificate(struct supply_item *item, const struct vault *vault,
			     const struct secure_host *host, const struct stored *own)
{
	_cleanup_(value_clear) struct value value = { NULL, 0 };
	_cleanup_(bundle_clear) struct bundle bundle = { .leaf = NULL };

	if (!own || !own->entry->certificate.serial || !vault_open(vault, own, &value))
		return;
	if (!host->options->tls.secret)
		item->pem = steal(value.text);
	else if (bundle_read(value.text, value.size, &bundle, NULL) == 0 &&
		 bundle_check(&bundle, host->host, 0, NULL) == 0)
		item->pem = steal(bundle.pem);
	item->serial = item->pem ? xstrdup(own->entry->certificate.serial) : NULL;
	item->not_ecdsa = item->pem && bundle.key && !EVP_PKEY_is_a(bundle.key, "EC");
}

/* A host keeps its last certificate until it has another, unless it has a new owner. */
static void update_host(struct supplier *supplier, const struct schedule *schedule,
			const struct secure_host *host)
{
	const struct vault *vault = schedule->vault;
	const struct stored *own = schedule_entry(vault, host);
	const struct supply_item *old = map_get(&supplier->items, host->host);
	const bool answers =
		vault->acme && *host->host != '*' &&
		schedule_issuer(schedule, host->host, host->options->tls.mode) == ISSUER_ACME;
	const char *thumbprint = answers ? vault->acme->thumbprint : NULL;
	const char *key = own && own->entry->key ? own->entry->key : "";
	const int64_t from_s = answers ? schedule_challenges_from(schedule, host) : 0;
	_cleanup_free_ char *source =
		xasprintf("%s %s %lld %s", host->ns, thumbprint ?: "", (long long)from_s, key);
	struct supply_item *item = NULL;

	if (old && streq(old->source, source))
		return;
	item = item_new(host->host, host->ns, source);
	item->thumbprint = xstrdup(thumbprint);
	item->challenges_from_s = from_s;
	take_certificate(item, vault, host, own);
	if (!item->pem && old && streq(old->ns, host->ns)) {
		item->pem = xstrdup(old->pem);
		item->serial = xstrdup(old->serial);
		item->not_ecdsa = old->not_ecdsa;
		item->temporary = xstrdup(old->temporary);
	}
	supply_put(supplier, item);
}

/* Only the HTTP challenge needs one. HAProxy would prefer it to the real certificate of a wildcard.
 */
static bool needs_temporary(const struct supplier *supplier, const struct supply_item *item)
{
	const char *domain = strchr(item->name, '.');
	const struct supply_item *wildcard = NULL;
	_cleanup_free_ char *name = NULL;

	if (item->pem || !item->thumbprint || !domain)
		return false;
	name = xasprintf("*%s", domain);
	wildcard = map_get(&supplier->items, name);
	return !wildcard || !wildcard->pem;
}

/* Returns like items_update(). */
static bool update_temporaries(struct supplier *supplier, int64_t now)
{
	size_t made = 0;

	for (struct map_item *i = NULL; (i = map_next(&supplier->items, i));) {
		struct supply_item *item = i->value;
		const bool needed = needs_temporary(supplier, item);

		if (!needed && item->temporary) {
			secret_text_free(steal(item->temporary));
			supply_touch(supplier, item->name);
		} else if (needed && !item->temporary && made < TEMPORARIES_AT_ONCE) {
			item->temporary = x509_issue(NULL, item->name, now);
			if (!item->temporary) {
				log_warning("cannot make a temporary certificate for %s: OpenSSL "
					    "has failed; retrying after the next change",
					    item->name);
				continue;
			}
			supply_touch(supplier, item->name);
			made++;
		}
	}
	return made == TEMPORARIES_AT_ONCE;
}

/* The result is the same on every machine, and does not depend on the passwords. An entry gets a
 * new random `key` whenever it is sealed, also for other passwords under a former name and version.
 */
static char *cookie_key(const struct vault *vault, const struct tls_entry *entry)
{
	const char *gateway_key = map_get(&vault->keys, entry->public_key);
	_cleanup_(secret_text_freep) char *seed =
		xasprintf("%s cookie %s", gateway_key, entry->key);

	return hash_hex(seed, strlen(seed));
}

/* The salt is the same after a restart, and another on each machine. */
static void update_passwords(struct supplier *supplier, const struct vault *vault, const char *ns,
			     const char *name)
{
	const struct stored *own = vault_get(vault, ENTRY_SECRET, name);
	const struct supply_item *old = map_get(&supplier->items, name);
	_cleanup_(value_clear) struct value value = { NULL, 0 };
	_cleanup_(secret_text_freep) char *seed = NULL;
	_cleanup_(supply_item_freep) struct supply_item *item = NULL;

	if (!own || (old && old->cookie_key && streq(old->source, own->entry->key)) ||
	    !vault_open(vault, own, &value))
		return;
	item = item_new(name, ns, own->entry->key);
	seed = xasprintf("%s %s", supplier->private_key, name);
	item->salt = hash_hex(seed, strlen(seed));
	item->salt[SALT_LENGTH] = '\0';
	item->cookie_key = cookie_key(vault, own->entry);
	if (passwords_read(value.text, value.size, item->salt, &item->digests, NULL) == 0)
		supply_put(supplier, steal(item));
}

/* routed may see a commit before or after certd does. It therefore gets every kept version of a
 * secret that is in use, and accepts only the one that the route names. */
static void update_all_passwords(struct supplier *supplier, const struct vault *vault,
				 const struct view *view, struct map *wanted)
{
	_cleanup_(map_clear_borrowed) struct map used = MAP_INIT; /* NS/SECRET → NS */

	for (struct map_item *i = NULL; (i = map_next(&view->heads, i));) {
		const struct head *head = ((const struct view_item *)i->value)->object;

		for (size_t j = 0; j < head->n_routes; j++) {
			const struct setting *auth = head->routes[j].options.auth;
			_cleanup_free_ char *name = auth ? tls_secret_name(head->ns, auth) : NULL;

			if (!name)
				continue;
			map_put(wanted, name, i);
			map_put(&used, dirname(name), head->ns);
		}
	}
	for (struct map_item *i = NULL; used.count && (i = map_next(&vault->entries, i));) {
		const char *name =
			str_starts(i->key, ENTRY_SECRET) ? i->key + strlen(ENTRY_SECRET) : "";
		_cleanup_free_ char *copy = xstrdup(name);
		const char *ns = map_get(&used, dirname(copy));

		if (!ns)
			continue;
		map_put(wanted, name, i);
		update_passwords(supplier, vault, ns, name);
	}
}

bool items_update(struct supplier *supplier, const struct schedule *schedule,
		  const struct view *view, const struct map *hosts)
{
	_cleanup_(map_clear_borrowed) struct map wanted = MAP_INIT;

	for (struct map_item *i = NULL; (i = map_next(hosts, i));) {
		const struct secure_host *host = i->value;

		if (!tls_has_certificate(host->options->tls.mode))
			continue;
		map_put(&wanted, host->host, i);
		update_host(supplier, schedule, host);
	}
	update_all_passwords(supplier, schedule->vault, view, &wanted);
	/* routed still serves the last good routes of a namespace whose head cannot be decoded. */
	for (struct map_item *i = NULL;
	     !view->errors.count && (i = map_next(&supplier->items, i));) {
		_cleanup_free_ char *name = map_get(&wanted, i->key) ? NULL : xstrdup(i->key);

		if (name)
			supply_remove(supplier, name);
	}
	return update_temporaries(supplier, schedule->now_s);
}
