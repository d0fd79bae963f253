/* Compares later plans of a failover with the one to which the operator has agreed, and decides
 * whether everything is back (pure decision). */
#include "ployzctl/data/failover/failover.h"

#include "lib/model/namespace/operations.h"
#include "lib/model/rules/http-port.h"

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

void consent_gaps_clear(struct failover_gaps *gaps)
{
	strv_free(gaps->lines);
	strv_free(gaps->namespaces);
}

void consent_add_gap(struct failover_gaps *gaps, const char *ns, char *line)
{
	strv_push(&gaps->lines, line);
	strv_push_unique(&gaps->namespaces, xstrdup(ns));
}

struct failover_gaps consent_missing(const struct risk_loss *loss, char *const *branches,
				     char ***down_branches)
{
	struct failover_gaps gaps = {};

	for (size_t i = 0; i < loss->n_services; i++) {
		const struct risk_service *service = &loss->services[i];

		if (!service->reason && service->recovered <= service->left)
			continue;
		if (strv_contains(branches, service->ns))
			strv_push_unique(down_branches, xstrdup(service->ns));
		else
			consent_add_gap(
				&gaps, service->ns,
				xasprintf("service %s/%s: %s", service->ns, service->service,
					  service->reason ?: "its deploy has not committed"));
	}
	for (size_t i = 0; i < loss->n_volumes; i++) {
		const struct risk_volume *volume = &loss->volumes[i];
		const char *reason = volume->refused ? volume->refused[0] : "it has no copy";

		if (strv_contains(branches, volume->ns)) {
			strv_push_unique(down_branches, xstrdup(volume->ns));
			continue;
		}
		consent_add_gap(&gaps, volume->ns,
				xasprintf("volume %s/%s: %s", volume->ns, volume->volume,
					  volume->to ? "its deploy has not committed" : reason));
	}
	return gaps;
}

const char *consent_question(const struct risk_loss *loss)
{
	for (size_t i = 0; i < loss->n_volumes; i++)
		if (loss->volumes[i].to && loss->volumes[i].discarded)
			return "Fail over, bring back the discarded writes, and give up the later "
			       "ones?";
	return "Fail over, and give up the later writes?";
}

bool consent_leaves_out(const struct risk_loss *loss, char *const *branches)
{
	for (size_t i = 0; i < loss->n_services; i++)
		if (loss->services[i].reason && !strv_contains(branches, loss->services[i].ns))
			return true;
	for (size_t i = 0; i < loss->n_volumes; i++)
		if (!loss->volumes[i].to && !strv_contains(branches, loss->volumes[i].ns))
			return true;
	return false;
}

/* Advises `restart` only for a service that is back, because that verb refuses a lost slot. */
bool consent_add_unmigrated(const struct head *head, char *const *lost, struct failover_gaps *gaps)
{
	const size_t before = strv_count(gaps->lines);

	for (size_t i = 0; i < head->n_services; i++) {
		const struct head_service *service = &head->services[i];
		_cleanup_free_ char *command = NULL;
		bool is_back = true;

		if (!service->unmigrated)
			continue;
		for (size_t j = 0; j < service->n_slots; j++)
			is_back &= !strv_contains(lost, service->slots[j].machine);
		command = migration_command(head->ns, service->name,
					    streq(service->unmigrated, UNMIGRATED_PRE_DEPLOY));
		consent_add_gap(
			gaps, head->ns,
			is_back ? xasprintf("service %s/%s: its migration has not succeeded; "
					    "to repeat it, run `%s`",
					    head->ns, service->name, command)
				: xasprintf("service %s/%s: its migration has not succeeded; "
					    "the next failover repeats it",
					    head->ns, service->name));
	}
	return strv_count(gaps->lines) > before;
}

bool consent_follows_failover(const struct head *head)
{
	const char *verb = head->verb;

	for (size_t i = head->n_earlier; i-- > 0 && operation_has(verb, TRAIT_ROUTINE);)
		verb = head->earlier[i].verb;
	return operation_has(verb, TRAIT_LEAVES_LOST);
}
