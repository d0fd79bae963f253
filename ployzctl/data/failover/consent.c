/* Compares later plans of a failover with the one to which the operator has agreed, and decides
 * whether everything is back (pure decision). */
#include "ployzctl/data/failover/failover.h"

const struct risk_deploy *consent_deploy(const struct risk_loss *loss, const char *ns)
{
	for (size_t i = 0; i < loss->n_deploys; i++)
		if (streq(loss->deploys[i].ns, ns))
			return &loss->deploys[i];
	return NULL;
}

static const struct risk_volume *returning(const struct risk_loss *loss, const char *ns,
					   const char *name)
{
	for (size_t i = 0; i < loss->n_volumes; i++) {
		const struct risk_volume *volume = &loss->volumes[i];

		if (volume->to && streq(volume->ns, ns) && streq(volume->volume, name))
			return volume;
	}
	return NULL;
}

bool consent_covers(const struct risk_loss *agreed, const struct risk_loss *fresh, const char *ns)
{
	const struct risk_deploy *before = consent_deploy(agreed, ns),
				 *now = consent_deploy(fresh, ns);

	if (!before || !now || (now->manifest && !before->manifest))
		return false;
	for (size_t i = 0; i < now->n_fills; i++) {
		const struct risk_volume *shown = returning(agreed, ns, now->fills[i].volume);
		const struct risk_volume *used = returning(fresh, ns, now->fills[i].volume);

		if (!shown || !used || shown->copy != used->copy ||
		    !streq(shown->taken ?: "", used->taken ?: ""))
			return false;
	}
	return true;
}

bool consent_covers_backup(const struct risk_loss *agreed, const char *ns,
			   const struct restored_volume *volume)
{
	const struct risk_volume *shown = returning(agreed, ns, volume->name);
	uint64_t shown_usec = 0;

	return shown && time_parse(shown->taken ?: "", &shown_usec) == 0 &&
	       saved_instant(volume->catalogue, catalogue_namespace(volume->catalogue, ns)) >=
		       (int64_t)(shown_usec / 1000000);
}

char **consent_missing(const struct risk_loss *loss)
{
	char **lines = NULL;

	for (size_t i = 0; i < loss->n_services; i++) {
		const struct risk_service *service = &loss->services[i];

		if (service->reason || service->recovered > service->left)
			strv_push(&lines,
				  xasprintf("service %s/%s: %s", service->ns, service->service,
					    service->reason ?: "its deploy has not committed"));
	}
	for (size_t i = 0; i < loss->n_volumes; i++) {
		const struct risk_volume *volume = &loss->volumes[i];
		const char *reason = volume->refused ? volume->refused[0] : "it has no copy";

		strv_push(&lines, xasprintf("volume %s/%s: %s", volume->ns, volume->volume,
					    volume->to ? "its deploy has not committed" : reason));
	}
	return lines;
}

bool consent_leaves_out(const struct risk_loss *loss)
{
	for (size_t i = 0; i < loss->n_services; i++)
		if (loss->services[i].reason)
			return true;
	for (size_t i = 0; i < loss->n_volumes; i++)
		if (!loss->volumes[i].to)
			return true;
	return false;
}
