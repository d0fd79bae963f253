/* Chooses and remembers the host names of slots with data (pure decision). */
#include "lib/model/rules/hostname.h"

#include "lib/base/str.h"
#include "lib/model/rules/mounts.h"

bool hostname_is_valid(const char *name)
{
	return name && strspn(name, "0123456789abcdef") == HOSTNAME_LENGTH &&
	       !name[HOSTNAME_LENGTH];
}

bool hostname_is_needed(const struct service *service)
{
	for (size_t i = 0; service && i < service->n_mounts; i++) {
		const struct mount *mount = &service->mounts[i];

		if (mount->volume || (!mount->readonly && host_path_holds_data(mount->bind)))
			return true;
	}
	return false;
}

static char *key_of(const char *service, int64_t slot)
{
	return xasprintf("%s.%lld", service, (long long)slot);
}

/* Volumes have data under these names, so the rule must never change. */
static char *default_of(const char *key)
{
	_cleanup_free_ char *hash = hash_hex(key, strlen(key));

	return xstrndup(hash, HOSTNAME_LENGTH);
}

const char *hostnames_get(const struct pairs *names, const char *service, int64_t slot)
{
	_cleanup_free_ char *key = key_of(service, slot);

	return pairs_get(names, key);
}

char *hostnames_choose(const struct pairs *names, const char *service, int64_t slot)
{
	_cleanup_free_ char *key = key_of(service, slot);

	return xstrdup(pairs_get(names, key)) ?: default_of(key);
}

void hostnames_add(struct pairs *names, const struct instance *instance)
{
	_cleanup_free_ char *key = NULL, *name = NULL;

	if (!instance)
		return;
	key = key_of(instance->service, instance->slot);
	if (instance->hostname)
		name = xstrdup(instance->hostname);
	else if (instance->container && strlen(instance->container) >= HOSTNAME_LENGTH)
		name = xstrndup(instance->container, HOSTNAME_LENGTH);
	if (hostname_is_valid(name) && !pairs_get(names, key))
		pairs_add(names, key, name);
}

bool hostnames_is_default(const struct pair *entry)
{
	_cleanup_free_ char *name = default_of(entry->key);

	return streq(entry->value, name);
}
