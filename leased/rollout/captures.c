/* Plans and describes the snapshots that a rollout takes, on request or before a deploy (pure). */
#include "leased/rollout/rollout.h"

#include "lib/model/rules/copy-ranking.h"

int captures_check(const struct deploy_request *request, struct failure *failure)
{
	const struct capture_request *capture = request->capture;
	bool valid = request->ns && !request->manifest && capture &&
		     capture->kind != CAPTURE_DEPLOY &&
		     (capture->kind == CAPTURE_STANDBY) == (capture->machine != NULL) &&
		     (capture->kind == CAPTURE_EXPORT || !capture->sites.count) &&
		     strv_count(capture->volumes) <= MANIFEST_MAX_LIST;

	for (size_t i = 0; valid && capture->volumes[i]; i++)
		valid = name_valid(capture->volumes[i]) &&
			!strv_contains(capture->volumes + i + 1, capture->volumes[i]);
	for (size_t i = 0; valid && i < capture->sites.count; i++)
		valid = name_valid(capture->sites.items[i].value);
	for (size_t i = 0; valid && i < strv_count(capture->standbys); i++)
		valid = pairs_get(&capture->sites, capture->standbys[i]) != NULL;
	if (valid)
		return 0;
	return failure_set(failure, FAILURE_INVALID, NULL,
			   "cannot execute the request: it must name a namespace and its volumes, "
			   "and a machine only for a standby");
}

char *captures_describe(const struct rollout *r)
{
	_cleanup_(strv_freep) char **volumes = NULL;
	_cleanup_free_ char *name = NULL, *list = NULL;

	for (size_t i = 0; i < r->n_moves; i++)
		if (r->moves[i]->survey.role == ROLE_SNAPSHOT)
			strv_push(&volumes, xstrdup(r->moves[i]->volume->name));
	if (!volumes)
		return NULL;
	name = captures_name(r);
	list = strv_join(volumes, ", ");
	if (captures_kind(r) == CAPTURE_STANDBY)
		return xasprintf("machine %s has a standby of volume%s %s",
				 r->request->capture->machine, volumes[1] ? "s" : "", list);
	return xasprintf("took snapshot %s of volume%s %s", name, volumes[1] ? "s" : "", list);
}

/* --- the plan of a request */

static int check_machine(const struct rollout *r, const char *machine, struct failure *why)
{
	const struct participant *p = rollout_participant(r, machine);

	if (!p)
		return failure_set(why, FAILURE_REFUSED, "run `ployzctl machine ls`",
				   "machine %s is not a member", machine);
	return p->listed ? 0
			 : failure_set(why, FAILURE_REFUSED, NEXT_STATUS,
				       "machine %s or its engine does not answer", machine);
}

static int check_home(const struct rollout *r, const struct head_volume *record,
		      struct failure *why)
{
	int result = check_machine(r, record->machine, why);
	const char *start = rollout_participant(r, record->machine) ? NEXT_STATUS
				    "; if the machine is dead, "
								    : "";

	if (result < 0) {
		free(why->hint);
		why->hint = xasprintf("%s" NEXT_SHOW_COPIES, start, r->ns, record->name);
	}
	return result;
}

static int check_volume(const struct rollout *r, const struct head_volume *record,
			struct failure *why)
{
	const struct capture_request *capture = r->request->capture;
	const char *site = record ? captures_site(r, record->name) : NULL;
	const char *standby =
		record && strv_contains(capture->standbys, record->name) ? site : capture->machine;
	int result = 0;

	if (!record || record->uncommitted)
		return failure_set(why, FAILURE_REFUSED, "run `ployzctl volume ls`",
				   "no revision has that volume");
	if (record->mode == VOLUME_SHARED)
		return failure_set(why, FAILURE_REFUSED, "deploy it with the mode colocated first",
				   "it is shared, so each machine has its own");
	for (size_t i = 0; i < r->head->n_volumes; i++)
		if (&r->head->volumes[i] != record && streq(r->head->volumes[i].name, record->name))
			return failure_set(why, FAILURE_REFUSED,
					   "find the current one with `ployzctl volume ls`, and "
					   "remove the others",
					   "it is on several machines");
	if (streq(standby, record->machine))
		return failure_set(why, FAILURE_REFUSED, "choose another machine for the standby",
				   "the volume itself is on machine %s", standby);
	result = check_home(r, record, why);
	return result == 0 && site ? check_machine(r, site, why) : result;
}

enum phase_result captures_plan(struct rollout *r)
{
	_cleanup_(failure_clear) struct failure why = FAILURE_INIT;

	plan_free(r->plan);
	r->plan = codec_new(&plan_schema);
	r->plan->ns = xstrdup(r->ns);
	for (char **name = r->request->capture->volumes; *name; name++) {
		const struct head_volume *record = head_volume(r->head, *name, NULL);

		if (check_volume(r, record, &why) < 0)
			return rollout_failf(r, FAILURE_REFUSED, why.hint,
					     "cannot take a snapshot of volume %s/%s: %s", r->ns,
					     *name, why.message);
		*array_add(r->plan->volumes, r->plan->n_volumes) = (struct plan_volume){
			.name = xstrdup(*name),
			.machine = xstrdup(record->machine),
			.driver = record->driver,
			.generation = record->generation,
			.snapshot = true,
		};
	}
	planning_take(r);
	return PHASE_DONE;
}

/* --- the revisions that entries without a commit push out of the log */

void captures_remember(struct rollout *r, const struct store_read *history)
{
	for (size_t i = 0; i < history->n_entries; i++) {
		_cleanup_(head_freep) struct head *entry = entry_head(&history->entries[i], NULL);

		if (entry)
			head_remember(r->head, entry);
	}
}
