/* Policies: enforces each namespace's resource policy. placerd already refuses plans that violate
 * it, but agentd checks each instance again because plans are not signed. */
#include "agentd/deploy/deploy.h"
#include "agentd/agentd.h"

#include "lib/model/manifest/policy.h"
#include "lib/model/cluster/rehearsal-name.h"

struct policy_seen {
	struct policy *policy; /* NULL: the policy cannot be decoded */
	char *error;	       /* the decoding error */
	bool outdated;	       /* the store is being read again, and has not delivered it yet */
};

static void seen_free(void *p)
{
	struct policy_seen *seen = p;

	if (!seen)
		return;
	policy_free(seen->policy);
	free(seen->error);
	free(seen);
}

void policies_clear(struct map *policies)
{
	map_clear(policies, seen_free);
}

void policies_reload(struct map *policies)
{
	for (struct map_item *i = NULL; (i = map_next(policies, i));)
		((struct policy_seen *)i->value)->outdated = true;
}

void policies_reloaded(struct map *policies)
{
	for (struct map_item *i = NULL; (i = map_next(policies, i));)
		if (((struct policy_seen *)i->value)->outdated)
			seen_free(map_remove(policies, i->key));
}

bool policies_take(struct map *policies, const struct stream_entry *entry)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *ns = NULL;
	struct policy_seen *seen;

	if (!subject_match(SUBJECT_POLICY, entry->subject, &ns, NULL))
		return false;
	seen = xcalloc(1, sizeof(*seen));
	if (codec_parse(&policy_schema, entry->data, entry->size, CODEC_LENIENT,
			(void **)&seen->policy, &failure) < 0) {
		seen->error = xasprintf("cannot decode the policy of namespace %s (entry %llu): %s",
					ns, (unsigned long long)entry->sequence, failure.message);
		log_warning("%s; no instances will be started in the namespace", seen->error);
	}
	seen_free(map_get(policies, ns));
	map_put(policies, ns, seen);
	return true;
}

/* The quota applies to the namespace after the deploy, and only placerd knows which instances
 * remain. agentd therefore checks only that this deploy's local instances fit the quota. */
static int check_quota(const struct agentd *agentd, const struct policy *policy,
		       const struct agent_command *command, const struct service *service,
		       struct failure *failure)
{
	struct policy_use use = { .instances = 0 };

	policy_use_add(&use, service);
	for (struct map_item *i = NULL; (i = map_next(&agentd->controls, i));) {
		const struct control *control = i->value;
		const struct instance *fact = control->fact;

		if (control->service && streq(fact->ns, command->ns) &&
		    streq(fact->deploy, command->deploy) &&
		    !states_is_end((enum instance_state)fact->state))
			policy_use_add(&use, control->service);
	}
	return policy_fits(policy, &use, failure);
}

static void first_refusal(const char *path, const char *message, void *userdata)
{
	struct failure *failure = userdata;

	if (!failure_is_set(failure))
		failure_set(failure, FAILURE_REFUSED, NULL, "%s: %s", path, message);
}

static int refuse(enum failure_code code, const char *ns, const struct service *service,
		  const char *why, struct failure *failure)
{
	_cleanup_free_ char *hint =
		xasprintf("run `ployzctl ns policy %s` to view or change the policy", ns);

	return failure_set(failure, code, hint, "cannot start service %s of namespace %s: %s",
			   service->name, ns, why);
}

static const struct policy_seen *policy_of(const struct agentd *agentd, const char *ns)
{
	_cleanup_free_ char *owner = rehearsal_owner(ns);

	return map_get(&agentd->policies, owner);
}

int policies_permit(const struct agentd *agentd, const struct agent_command *command,
		    const struct service *service, struct failure *failure)
{
	const char *ns = command->ns;
	const struct policy_seen *seen = policy_of(agentd, ns);
	const struct policy *policy = seen ? seen->policy : NULL;
	_cleanup_(failure_clear) struct failure why = FAILURE_INIT;

	if (seen && seen->error)
		failure_set(&why, FAILURE_FAILED, NULL, "%s", seen->error);
	else if (policies_permit_privileges(agentd, ns, service, failure) < 0)
		return -EPERM;
	else
		policy_check(policy, ns, service, first_refusal, &why);
	if (!failure_is_set(&why))
		check_quota(agentd, policy, command, service, &why);
	return failure_is_set(&why) ? refuse(FAILURE_REFUSED, ns, service, why.message, failure)
				    : 0;
}

int policies_permit_privileges(const struct agentd *agentd, const char *ns,
			       const struct service *service, struct failure *failure)
{
	const struct policy_seen *seen = policy_of(agentd, ns);
	const struct privileges *given = seen && seen->policy ? &seen->policy->privileges : NULL;
	_cleanup_(failure_clear) struct failure why = FAILURE_INIT;
	_cleanup_free_ char *text = NULL;

	if (!privileges_missing(given, ns, service, first_refusal, &why))
		return 0;
	text = xasprintf("services.%s.%s", service->name, why.message);
	return refuse(FAILURE_INVALID, ns, service, text, failure);
}
