/* Asks placerd for the planned recoveries, and prints nothing. */
#include "lib/model/recovery/risk.h"
#include "ployzctl/client/diagnosis/diagnosis.h"

static int read_stores(struct ployzctl *ctl, struct risk_request *request, struct failure *failure)
{
	_cleanup_json_ json_t *status = NULL;
	_cleanup_(quorum_freep) struct quorum *quorum = NULL;

	if (await_status(ctl, ctl->local, "meshd", REQUEST_USEC, &status) < 0)
		return -EINTR;
	codec_decode_new(&quorum_schema, json_object_get(status, "quorum"), CODEC_LENIENT,
			 (void **)&quorum, NULL);
	if (!quorum)
		return failure_set(
			failure, FAILURE_NOT_READY, "run `ployzctl doctor`",
			"cannot plan a recovery: meshd on machine %s does not report the quorum",
			ctl->local);
	for (size_t i = 0; i < quorum->n_seats; i++)
		strv_push(&request->stores, xstrdup(quorum->seats[i].machine));
	return 0;
}

/* Reads the record of the backups only if the settings exist, because the cluster cannot open the
 * repository without the settings. */
static int read_offsite(struct ployzctl *ctl, struct offsite_state **ret, struct failure *failure)
{
	_cleanup_free_ char *subject = secret_subject(SYSTEM_NAMESPACE, OFFSITE_SECRET);
	_cleanup_(secret_freep) struct secret *settings = NULL;
	const int r = await_entry(ctl, STREAM_SECRETS, subject, 0, &secret_schema,
				  (void *)&settings, failure);

	if (r < 0 || !settings || !secret_version(settings, 0))
		return r;
	return schedules_read_offsite(ctl, ret, failure);
}

int risk_gather(struct ployzctl *ctl, const struct risk_request *request, struct risk **ret,
		struct failure *failure)
{
	_cleanup_(risk_request_freep) struct risk_request *whole =
		codec_copy(&risk_request_schema, request);
	int r = read_stores(ctl, whole, failure);

	if (r == 0 && !whole->offsite)
		r = read_offsite(ctl, &whole->offsite, failure);
	if (r < 0)
		return r;
	return await_answer(ctl, SUBJECT_RISK, whole, RISK_USEC + PLAN_USEC, (void *)ret, failure);
}

/* --- the check of the protection */

static bool has_protected_volume(const struct status *status)
{
	for (size_t i = 0; status->offsite && i < status->snapshot->n_heads; i++)
		if (status->snapshot->heads[i].head->n_volumes)
			return true;
	for (size_t i = 0; i < status->workload.n_standbys; i++)
		if (status->workload.standbys[i].copy->capture)
			return true;
	return false;
}

/* Returns the machines that would only delay the answer. The caller owns the list. */
static char **absent_machines(const struct status *status)
{
	char **machines = NULL;

	for (size_t i = 0; i < status->n_observed; i++)
		if (!status->observed[i].answer && streq(status->observed[i].daemon, "placerd"))
			strv_push(&machines, xstrdup(status->observed[i].machine));
	for (size_t i = 0; i < status->workload.n_responses; i++)
		if (status->workload.responses[i].error)
			strv_push_unique(&machines, xstrdup(status->workload.responses[i].machine));
	return machines;
}

/* Whether placerd can be asked. Reports no obstacle, because each has its own problem. */
static bool can_ask(const struct status *status)
{
	if (status->snapshot->mirror || status->keyring_error || status->lacks_key ||
	    status->leaderless)
		return false;
	for (size_t i = 0; i < status->n_observed; i++) {
		const struct observed *o = &status->observed[i];

		if (streq(o->machine, status->ctl->machine) && streq(o->daemon, "placerd"))
			return o->answer;
	}
	return false;
}

void status_gather_protection(struct status *status)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(strv_freep) char **absent = absent_machines(status);
	const struct risk_request request = { .protection = true,
					      .absent = absent,
					      .namespaces = status->present,
					      .offsite = status->offsite };

	status->protection_unknown = status->skips_protection || !can_ask(status);
	if (status->protection_unknown || !has_protected_volume(status))
		return;
	if (await_answer(status->ctl, SUBJECT_RISK, &request, PLAN_USEC,
			 (void *)&status->protection, &failure) < 0)
		status->protection_error = steal(failure.message);
	status->protection_unknown = !status->protection || status->protection->measuring;
}
