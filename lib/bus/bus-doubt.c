/* Describes a request that changes the cluster and whose outcome is unknown (pure). */
#include "lib/base/str.h"
#include "lib/bus/bus-private.h"
#include "lib/bus/scope.h"
#include "lib/model/cluster/machine.h"
#include "lib/model/cluster/secret.h"
#include "lib/model/manifest/policy.h"
#include "lib/model/manifest/registry.h"
#include "lib/model/namespace/deploy.h"
#include "lib/model/namespace/lease.h"

/* These requests need a signature, but losing their answer leaves no change in doubt. */
static bool is_repeatable(enum subject_id subject)
{
	return subject == SUBJECT_ATTACH || subject == SUBJECT_AGENT_LOGS ||
	       subject == SUBJECT_ENDPOINT || subject == SUBJECT_STORE_DISMISS ||
	       subject == SUBJECT_BACKUP_ORIGIN || subject == SUBJECT_BACKUP_SAVE ||
	       subject == SUBJECT_BACKUP_READ || subject == SUBJECT_BACKUP_UPLOAD ||
	       subject == SUBJECT_OFFSITE_TASK;
}

static char *secret_command(const char *ns, const char *name)
{
	return xasprintf("%s ls %s", name && registry_host(name) ? "registry" : "secret", ns);
}

/* Returns the arguments of ployzctl that show the outcome; the caller owns them. */
static char *command_of(enum subject_id subject, const void *request)
{
	const struct deploy_request *deploy = request;
	const struct deploy_ref *cancel = request;
	const struct lease_ref *lease = request;
	const struct secret_set *set = request;
	const struct secret_ref *removal = request;
	const struct policy_change *policy = request;
	const struct machine_set *machine = request;

	switch (subject) {
	case SUBJECT_DEPLOY:
	case SUBJECT_ROLLBACK:
	case SUBJECT_SWEEP:
	case SUBJECT_MIGRATE:
	case SUBJECT_VOLUME_RM:
	case SUBJECT_VOLUME_ADOPT:
		return xasprintf("deploy attach %s", deploy->deploy);
	case SUBJECT_CANCEL:
		return xasprintf("deploy attach %s", cancel->deploy);
	case SUBJECT_LEASE_BREAK:
		return xasprintf("lease show %s", lease->ns);
	case SUBJECT_SECRET_SET:
		return secret_command(set->ns, set->name);
	case SUBJECT_SECRET_RM:
		return secret_command(removal->ns, removal->name);
	case SUBJECT_POLICY_SET:
		return policy->policy ? xasprintf("ns policy %s", policy->policy->ns) : NULL;
	case SUBJECT_ROUTE_PAUSE:
		return xstrdup("route ls");
	case SUBJECT_ROUTE_TRUST:
		return xstrdup("route trust");
	case SUBJECT_CERT_RENEW:
	case SUBJECT_CERT_ROTATE:
	case SUBJECT_ACME_SET:
		return xstrdup("cert ls");
	case SUBJECT_MACHINE_SET:
		/* After a rename, the name in the request may no longer exist. */
		return machine->name ? xstrdup("machine ls")
				     : xasprintf("machine inspect %s", machine->machine);
	case SUBJECT_MACHINE_STATE:
		return xstrdup("machine ls --all");
	case SUBJECT_OPERATOR_ADD:
	case SUBJECT_OPERATOR_RM:
		return xstrdup("operator ls");
	case SUBJECT_INVITE_RM:
		return xstrdup("token ls");
	case SUBJECT_REGION_SET:
	case SUBJECT_REGION_RM:
		return xstrdup("region ls");
	case SUBJECT_STORE_COMPACT:
		return xstrdup("store usage");
	case SUBJECT_STORE_ACCEPT:
		return xstrdup("status");
	case SUBJECT_QUORUM_CHANGE:
		return xstrdup("quorum show");
	default:
		return NULL;
	}
}

char *doubt_hint(enum subject_id subject, const void *request)
{
	const struct subject *row = &subjects[subject];
	_cleanup_free_ char *command = NULL;

	if (row->scope == SCOPE_NOBODY || row->effect == REQUEST_READS || is_repeatable(subject))
		return NULL;
	if (subject == SUBJECT_INVITE)
		return xstrdup("repeat the command; an invite that is not used expires");
	if (subject == SUBJECT_IMAGE_COPY)
		return xstrdup("repeat the command; it skips the machines that have the image");
	command = request ? command_of(subject, request) : NULL;
	return xasprintf("when `ployzctl status` shows that the daemons and the store answer, run "
			 "`ployzctl %s` to see the outcome",
			 command ? command : "events");
}

void doubt_set(struct failure *failure, enum subject_id subject, const char *hint,
	       const char *reason)
{
	failure_set(failure, FAILURE_UNKNOWN, hint,
		    "cannot determine the outcome of request %s: %s", subject_verb(subject),
		    reason ? reason : "no reason given");
}
