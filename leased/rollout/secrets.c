/* Passes the sealed secrets of a rollout from the store to the machines; leased has no key to
 * decrypt them. */
#include "leased/rollout/rollout.h"

void secrets_clear(struct rollout *r)
{
	for (size_t i = 0; i < r->n_secrets; i++)
		secret_free(r->secrets[i]);
	free(steal(r->secrets));
	r->n_secrets = 0;
}

static const struct secret *find(const struct rollout *r, const char *name)
{
	for (size_t i = 0; i < r->n_secrets; i++)
		if (streq(r->secrets[i]->name, name))
			return r->secrets[i];
	return NULL;
}

static bool has(const struct sealed *list, size_t count, const struct setting *setting)
{
	for (size_t i = 0; i < count; i++)
		if (streq(list[i].name, setting->secret) && list[i].version == setting->version)
			return true;
	return false;
}

struct sealed *secrets_of(const struct rollout *r, const struct service *service,
			  const char *machine, size_t *ret_count)
{
	struct sealed *list = NULL;
	size_t count = 0;

	for (struct setting *at = NULL; (at = service_secret(service, at));) {
		const struct secret *secret = find(r, at->secret);
		const struct secret_version *version =
			secret ? secret_version(secret, at->version) : NULL;
		const struct recipient *recipient =
			version ? secret_recipient(version, machine) : NULL;

		if (recipient && !has(list, count, at))
			*array_add(list, count) =
				(struct sealed){ at->secret, at->version, version->sealed,
						 recipient->key };
	}
	*ret_count = count;
	return list;
}

/* Returns the first of the service's secrets that the machine cannot decrypt, or NULL. */
static const struct setting *first_unreadable(const struct rollout *r,
					      const struct service *service, const char *machine)
{
	size_t count;
	_cleanup_free_ struct sealed *list = secrets_of(r, service, machine, &count);

	for (struct setting *at = NULL; (at = service_secret(service, at));)
		if (!has(list, count, at))
			return at;
	return NULL;
}

enum phase_result secrets_check(struct rollout *r)
{
	for (size_t i = 0; i < r->plan->n_slots; i++) {
		const struct plan_slot *slot = &r->plan->slots[i];
		const struct service *service = manifest_service(r->manifest, slot->service);
		const struct setting *closed;
		_cleanup_free_ char *hint = NULL;

		if (slot->action == SLOT_KEEP || slot->action == SLOT_REMOVE || !service)
			continue;
		closed = first_unreadable(r, service, slot->machine);
		if (!closed)
			continue;
		hint = xasprintf("run `ployzctl secret seal %s/%s`, or store the value again with "
				 "`ployzctl secret set %s/%s`, and then " NEXT_DEPLOY,
				 r->ns, closed->secret, r->ns, closed->secret);
		return rollout_failf(r, FAILURE_REFUSED, hint,
				     "cannot start service %s on machine %s: version %lld "
				     "of secret %s/%s is not sealed to that machine",
				     service->name, slot->machine, (long long)closed->version,
				     r->ns, closed->secret);
	}
	return PHASE_DONE;
}
