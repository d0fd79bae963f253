/* Decides which data a rehearsal copies, what it runs, and what its deploys show (pure decision).
 */
#include "ployzctl/data/redeploy/rehearsal.h"

#include "lib/model/rules/ancestry.h"
#include "lib/model/rules/http-port.h"
#include "lib/model/rules/mounts.h"

#define REHEARSAL_VARIABLE "PLOYZ_REHEARSAL"

/* --- the data */

/* A deploy takes its snapshots before its commands run, so an equal epoch is too old. */
static bool follows_migrations(const struct head *head, const struct capture *capture)
{
	int64_t last = 0;

	for (size_t i = 0; i < head->n_services; i++)
		last = MAX2(last, head->services[i].ran_epoch);
	/* Without a known migration, a service may migrate when it starts. */
	return last ? capture->epoch > last : capture->revision >= head->revision;
}

static const struct inventory_item *find_standby(const struct inventory *inventory,
						 const struct head *head, const char *volume,
						 const char *machine)
{
	for (size_t i = 0; i < inventory->n_items; i++) {
		const struct inventory_item *item = &inventory->items[i];
		const struct capture *capture = item->copy ? item->copy->capture : NULL;

		if (item->state == ITEM_STANDBY && streq(item->volume, volume) &&
		    streq(item->machine, machine) && capture && capture->taken &&
		    !capture->written && !capture->held && follows_migrations(head, capture) &&
		    inventory_ancestry(item) == ANCESTRY_ANCESTOR)
			return item;
	}
	return NULL;
}

static bool is_older(const struct inventory_item *a, const struct inventory_item *b)
{
	return a->copy->capture->epoch < b->copy->capture->epoch;
}

/* Returns the oldest standby of the machine, or NULL if it lacks one. */
static const struct inventory_item *oldest_on(const struct inventory *inventory,
					      const struct head *head,
					      const struct lineage *lineage, const char *machine)
{
	const struct inventory_item *oldest = NULL;

	for (size_t i = 0; i < lineage->n_volumes; i++) {
		const struct inventory_item *item =
			find_standby(inventory, head, lineage->volumes[i].volume, machine);

		if (!item)
			return NULL;
		if (!oldest || is_older(item, oldest))
			oldest = item;
	}
	return oldest;
}

const struct inventory_item *rehearsal_choose_standbys(const struct inventory *inventory,
						       const struct head *head,
						       struct lineage *lineage)
{
	const struct inventory_item *best = NULL;

	for (size_t i = 0; i < inventory->snapshot->n_members; i++) {
		const struct member *member = inventory->snapshot->members[i];
		const struct inventory_item *oldest =
			oldest_on(inventory, head, lineage, member->id);

		if (oldest && member->life_cycle == MACHINE_ACTIVE &&
		    (!best || is_older(best, oldest)))
			best = oldest;
	}
	for (size_t i = 0; best && i < lineage->n_volumes; i++) {
		struct fill *fill = &lineage->volumes[i];
		const struct inventory_item *item =
			find_standby(inventory, head, fill->volume, best->machine);

		codec_clear(&fill_schema, fill);
		*fill = (struct fill){ .volume = xstrdup(item->volume),
				       .machine = xstrdup(item->machine),
				       .from = xstrdup(item->machine),
				       .generation = item->generation,
				       .driver = item->copy->driver,
				       .snapshot = xstrdup(STANDBY_NAME) };
	}
	return best;
}

/* --- the manifests */

void rehearsal_reduce(struct manifest *manifest)
{
	for (size_t i = 0; i < manifest->n_volumes; i++) {
		manifest->volumes[i].snapshot = SNAPSHOT_NEVER;
		manifest->volumes[i].keep_snapshots = 0;
	}
	for (size_t i = 0; i < manifest->n_services; i++) {
		struct service *service = &manifest->services[i];

		if (service->replicas > 1 && service_page_port(service))
			service->replicas = 1;
	}
}

/* A changed variable makes the deploy start a new container. */
static void renew(struct service *service, const char *step)
{
	struct setting *variable = NULL;

	if (settings_get(&service->env, REHEARSAL_VARIABLE))
		return;
	variable = array_add(service->env.items, service->env.count);
	*variable = (struct setting){ .key = xstrdup(REHEARSAL_VARIABLE), .text = xstrdup(step) };
}

static bool plan_starts(const struct plan *plan, const char *service)
{
	for (size_t i = 0; i < plan->n_slots; i++)
		if (streq(plan->slots[i].service, service) &&
		    (plan->slots[i].action == SLOT_START || plan->slots[i].action == SLOT_REPLACE))
			return true;
	return false;
}

static bool has_other_command(const struct service *service, const struct service *before)
{
	_cleanup_json_ json_t *is = NULL, *was = NULL;

	if (!service->pre_deploy || !before || !before->pre_deploy)
		return service->pre_deploy;
	is = json_strv(service->pre_deploy->command);
	was = json_strv(before->pre_deploy->command);
	return !json_equal(is, was);
}

/* Production may need a new container, and so a migration, where one replica does not. A changed
 * command alone runs there only with a later release. */
void rehearsal_follow_plan(struct manifest *manifest, const struct manifest *old,
			   const struct plan *plan)
{
	for (size_t i = 0; i < manifest->n_services; i++) {
		struct service *service = &manifest->services[i];

		if (has_other_command(service, manifest_service(old, service->name)) ||
		    plan_starts(plan, service->name))
			renew(service, "release");
	}
}

static bool is_database(const struct manifest *manifest, const struct service *service)
{
	for (size_t i = 0; i < manifest->n_volumes; i++)
		if (service_writes_exclusive(manifest, service, manifest->volumes[i].name))
			return true;
	return false;
}

/* During an overlap, the old code runs without its own migrations, which might restore a column.
 * An unchanged service must work on the new schema too, so only a database keeps running. */
void rehearsal_drop_migrations(struct manifest *manifest, char *const *finished)
{
	for (size_t i = 0; i < manifest->n_services; i++) {
		struct service *service = &manifest->services[i];

		codec_destroy(&pre_deploy_schema, steal(service->pre_deploy));
		if (strv_contains(finished, service->name))
			service->replicas = 0;
		else if (!is_database(manifest, service))
			renew(service, "old-code");
	}
}

/* --- the results */

void rehearsal_add_migrations(struct rehearsal *report, const struct deploy *record,
			      char *const *finished)
{
	for (size_t i = 0; i < record->n_starts; i++) {
		const struct slot_start *start = &record->starts[i];
		int64_t took_ms = start->pre_deploy_ms;

		if (strv_contains(finished, start->service) && start->started_ms >= 0 &&
		    start->ready_ms >= 0)
			took_ms = MAX2(took_ms, (int64_t)0) + start->ready_ms - start->started_ms;
		if (took_ms >= 0)
			*array_add(report->migrations, report->n_migrations) =
				(struct rehearsal_migration){ xstrdup(start->service), took_ms };
	}
}

/* A deploy that has started nothing, or has lost a machine or the store, has not tested its code.
 */
bool rehearsal_blames_code(const struct deploy *record)
{
	bool has_run = false;

	if (!record || record->phase != DEPLOY_FAILED || !record->failure ||
	    record->failure->code != FAILURE_FAILED)
		return false;
	for (size_t i = 0; i < record->n_starts; i++)
		has_run |=
			record->starts[i].started_ms >= 0 || record->starts[i].pre_deploy_ms >= 0;
	for (size_t i = 0; i < record->n_effects; i++)
		has_run |= record->effects[i].kind == EFFECT_PRE_DEPLOY;
	return has_run;
}

char *rehearsal_page_change(int64_t before, int64_t status, bool is_same_code)
{
	/* A release may add a login. */
	const bool is_meant = !is_same_code && (status == 401 || status == 403);

	if (before && !status)
		return xstrdup("it no longer answers GET /");
	if (!is_meant && before && before < 400 && status >= 400)
		return xasprintf("it answers GET / with status %lld instead of %lld",
				 (long long)status, (long long)before);
	return NULL;
}

enum rehearsal_result rehearsal_judge(const struct rehearsal *report)
{
	if (report->baseline.state != CODE_WORKS)
		return REHEARSAL_IMPOSSIBLE;
	if (report->new_code.state == CODE_FAILS)
		return REHEARSAL_FAILED;
	if (report->new_code.state == CODE_UNTESTED || report->old_code.state == CODE_UNTESTED)
		return REHEARSAL_IMPOSSIBLE;
	return report->old_code.state == CODE_FAILS ? REHEARSAL_BREAKS_OLD_CODE : REHEARSAL_PASSED;
}
