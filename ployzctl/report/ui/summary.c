/* Gathers the report of `ployzctl doctor`, and reduces it to what a page cannot read in the log. */
#include "lib/model/gateway/tls.h"
#include "lib/model/namespace/operations.h"
#include "lib/model/recovery/offsite.h"
#include "lib/model/rules/offsite-gaps.h"
#include "ployzctl/client/diagnosis/diagnosis.h"
#include "ployzctl/report/ui/ui.h"

#define LINKS_MACHINES_MAX 16 /* that are asked which of their links are broken */
#define LINKS_USEC 1000000ULL

static json_t *group_json(const struct problem_group *group)
{
	static const char *const harms[] = {
		[HARM_OUTAGE] = "site",	  [HARM_ERRORS] = "site", [HARM_STORE] = "data",
		[HARM_ROUTE] = "site",	  [HARM_LOSS] = "data",	  [HARM_RISK] = "data",
		[HARM_MACHINE] = "other", [HARM_OTHER] = "other", [HARM_BRANCH] = "branch",
	};
	_cleanup_(strv_freep) char **steps = fit_clauses(group->next ?: "", SIZE_MAX);
	const char *cause = group->cause && group->harm != HARM_BRANCH ? group->cause->what : NULL;
	json_t *others = json_array();

	for (size_t i = 0; i < group->count; i++)
		if (group->members[i].fold != MEMBER_IN_HEADING)
			json_array_append_new(others, json_utf8(group->members[i].problem->what));
	return json_pack("{s:s, s:o, s:o, s:s, s:o, s:o, s:o}", "harm", harms[group->harm], "what",
			 json_utf8(group->heading), "cause", json_utf8(cause), "cause_label",
			 group_cause_label(group), "steps", json_strv(steps), "others", others,
			 "root", codec_encode(&problem_schema, group->root));
}

static json_t *groups_json(const struct problem_list *problems)
{
	_cleanup_(groups_clear) struct problem_groups groups = groups_make(problems, NULL);
	json_t *list = json_array();

	for (size_t i = 0; i < groups.count; i++)
		json_array_append_new(list, group_json(&groups.items[i]));
	return list;
}

/* A site that is down on only some gateways, or whose gateway is silent, is in `doubtful`. */
static json_t *outages_of(const struct problem_list *problems)
{
	_cleanup_(strv_freep) char **certain = nullptr, **doubtful = nullptr;

	for (const struct problem *at = problems->problems;
	     at < problems->problems + problems->n_problems; at++)
		if (problem_kind_of(at) == PROBLEM_SITE_DOWN)
			strv_push_unique(at->mergeable ? &certain : &doubtful,
					 problem_short_name(at));
	return json_pack("{s:o, s:o}", "certain", json_strv(certain), "doubtful",
			 json_strv(doubtful));
}

/* Maps a namespace to its last release, if that has failed. */
static json_t *failed_releases(const struct records *records)
{
	json_t *failed = json_object();

	for (size_t i = 0; records && i < records->count; i++) {
		const struct deploy *record = records->items[i];
		const json_t *other = json_object_get(json_object_get(failed, record->ns), "epoch");

		if (operation_is_release(record->verb) && deploy_has_failed(record) &&
		    record->epoch > json_integer_value(other) &&
		    !record_is_superseded(records, record))
			json_object_set_new(failed, record->ns,
					    json_pack("{s:o, s:o, s:o, s:I}", "deploy",
						      json_utf8(record->deploy), "verb",
						      json_utf8(record->verb), "time",
						      json_utf8(deploy_time(record)), "epoch",
						      (json_int_t)record->epoch));
	}
	return failed;
}

/* `blind` states why the state of the machine's instances is not known. */
static json_t *machines_of(const struct status *status)
{
	json_t *machines = json_object();

	for (size_t i = 0; i < status->n_observed; i++) {
		const struct observed *observed = &status->observed[i];
		json_t *machine = json_object_get(machines, observed->machine);

		if (!machine) {
			machine = json_pack("{s:[], s:[]}", "answering", "silent");
			json_object_set_new(machines, observed->machine, machine);
		}
		json_array_append_new(
			json_object_get(machine, observed->answer ? "answering" : "silent"),
			json_string(observed->daemon));
	}
	for (size_t i = 0; i < status->workload.n_responses; i++) {
		const struct response *response = &status->workload.responses[i];

		if (response->error && response->contact != CONTACT_FACTS)
			json_object_set_new(json_object_get(machines, response->machine), "blind",
					    json_utf8(response->error));
	}
	return machines;
}

/* Returns pairs of machines, or NULL if the session has ended. */
static json_t *links_of(struct ployzctl *ctl, const struct problem_list *problems)
{
	_cleanup_(answers_clear) struct answers answers = { 0 };
	json_t *links = NULL;

	for (size_t i = 0; i < problems->n_problems && answers.count < LINKS_MACHINES_MAX; i++)
		if (streq(problems->problems[i].kind, problem_kind_name(PROBLEM_LINKS_DOWN)))
			answers_ask(ctl, &answers, SUBJECT_PEERS, problems->problems[i].object,
				    NULL, LINKS_USEC);
	if (await_answers(ctl, &answers) < 0)
		return NULL;
	links = json_array();
	for (size_t i = 0; i < answers.count; i++) {
		const struct peer_list *list = answers.items[i].value;

		for (size_t j = 0; list && j < list->n_peers; j++)
			if (!list->peers[j].reachable)
				json_array_append_new(links,
						      json_pack("[s, s]", answers.items[i].machine,
								list->peers[j].machine));
	}
	return links;
}

static json_t *schedules_of(const struct status *status)
{
	_cleanup_(strv_freep) char **names = schedules_names(&status->timetable);
	json_t *list = json_array();

	for (char **name = names; name && *name; name++)
		json_array_append_new(
			list, status_schedule_json(map_get(&status->timetable.rows, *name)));
	return list;
}

static json_t *certificates_of(const struct status *status)
{
	json_t *list = json_array();

	for (size_t i = 0; status->certificates && i < status->certificates->n_certificates; i++)
		json_array_append_new(list, codec_encode(&cert_view_schema,
							 &status->certificates->certificates[i]));
	return list;
}

static void set_text(json_t *json, const char *key, const char *text)
{
	if (text)
		json_object_set_new(json, key, json_utf8(text));
}

/* Returns NAMESPACE/VOLUME for each volume whose off-site backup may have other data. */
static json_t *earlier_backups(const struct status *status)
{
	json_t *list = json_array();

	for (size_t i = 0; i < status->snapshot->n_heads; i++) {
		const struct head *head = status->snapshot->heads[i].head;

		for (size_t j = 0; j < head->n_volumes; j++)
			if (offsite_is_earlier(status->offsite, head->ns, &head->volumes[j]))
				json_array_append_new(list, json_sprintf("%s/%s", head->ns,
									 head->volumes[j].name));
	}
	return list;
}

/* Adds the name of the cluster, and its time, by which the page computes ages. */
static void add_local(const struct status *status, json_t *json)
{
	for (size_t i = 0; i < status->n_observed; i++) {
		const struct observed *observed = &status->observed[i];
		_cleanup_free_ char *now = NULL;

		if (!streq(observed->machine, status->ctl->local) ||
		    !streq(observed->daemon, "meshd"))
			continue;
		now = time_format(time_now_usec() + (uint64_t)status_skew_usec(status, observed));
		set_text(json, "time", now);
		set_text(json, "cluster",
			 json_string_value(json_object_get(observed->answer, "cluster")));
	}
}

static void add_store(const struct status *status, json_t *json)
{
	const char *outage = status->snapshot->mirror ? "the store does not answer" : NULL;
	_cleanup_free_ char *store = status_store_summary(status);

	set_text(json, "store", store);
	set_text(json, "schedules_error", outage ?: status->records_error ?: status->timetable_error);
	set_text(json, "certificates_error", outage ?: status->certificates_error);
	set_text(json, "offsite_error", outage ?: status->keyring_error ?: status->offsite_error);
	json_object_set_new(json, "earlier_backups", earlier_backups(status));
	if (status->offsite)
		json_object_set_new(json, "offsite",
				    codec_encode(&offsite_state_schema, status->offsite));
}

int summary_gather(struct ployzctl *ctl, _unused_ char *const *arguments, json_t **ret,
		   struct failure *failure)
{
	_cleanup_(status_clear) struct status status = {
		.ctl = ctl, .doctor = true, .skips_firewalls = true, .extent = EXTENT_RELEASES
	};
	_cleanup_(problem_list_freep) struct problem_list *problems = NULL;
	json_t *links = NULL;
	int r = 0;

	status_check_local(ctl, &status.local);
	r = status_gather_settled(&status, failure);
	if (r < 0)
		return r;
	problems = status_problems(&status);
	links = links_of(ctl, problems);
	if (!links)
		return -EINTR;
	*ret = json_pack("{s:b, s:o, s:o, s:o, s:o, s:o}", "mirror", status.snapshot->mirror,
			 "problems", problem_list_json(problems), "machines", machines_of(&status),
			 "links", links, "schedules", schedules_of(&status), "certificates",
			 certificates_of(&status));
	json_object_set_new(*ret, "groups", groups_json(problems));
	json_object_set_new(*ret, "outages", outages_of(problems));
	json_object_set_new(*ret, "failed", failed_releases(status.records));
	add_store(&status, *ret);
	add_local(&status, *ret);
	return 0;
}
