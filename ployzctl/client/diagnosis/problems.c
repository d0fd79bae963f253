/* Derives the list of problems from the data that `ployzctl status` has gathered (pure). */
#include "lib/daemon/check.h"
#include "lib/model/cluster/store.h"
#include "lib/model/gateway/trust.h"
#include "lib/model/recovery/risk.h"
#include "lib/model/rules/ancestry.h"
#include "lib/model/rules/expiry.h"
#include "ployzctl/client/diagnosis/diagnosis.h"
#include "ployzctl/client/workload/pacing.h"
#include "ployzctl/client/secrets/secrets.h"

#define OVERDUE_USEC (3600 * 1000000ULL) /* after the date of a branch */

/* --- the store */

/* Reports a failed check if `error` is set. `what` is not repeated if `error` begins with it. The
 * log of `unit` is the next step unless the store is the cause. */
static void add_unread(const struct status *status, const char *check, const char *what,
		       const char *error, const char *unit, struct problem_list *problems)
{
	struct next_step next;

	if (!error)
		return;
	next = status->leaderless ? next_step_new("run `ployzctl quorum show` to check the store")
				  : next_log(unit);
	if (str_starts(error, what))
		problem_add(problems, PROBLEM_CHECK_FAILED, OBJECT_OF(check), next, "%s", error);
	else
		problem_add(problems, PROBLEM_CHECK_FAILED, OBJECT_OF(check), next, "%s: %s", what,
			    error);
}

static void store_problems(const struct status *status, struct problem_list *problems)
{
	const struct snapshot *snapshot = status->snapshot;

	if (status->usage && status->usage->error)
		problem_add(problems, PROBLEM_STORE_DAMAGED, NULL,
			    status->usage->hint ? next_step_new("%s", status->usage->hint)
						: NEXT_NONE,
			    "%s", status->usage->error);
	if (snapshot->mirror)
		problem_add(problems, PROBLEM_STORE_UNREACHABLE, NULL, status_outage_step(status),
			    "store unreachable: using the local mirrors of machine %s",
			    status->ctl->local);
	for (char **error = snapshot->errors; error && *error; error++)
		problem_add(problems, PROBLEM_ENTRY_UNDECODABLE, OBJECT_OF(*error),
			    next_step_new("its last good entry stays in effect"), "%s", *error);
	if (snapshot->mirror)
		return; /* the other checks would only repeat the outage */
	add_unread(status, "deploys", "cannot read the deploy records", status->records_error,
		   "store", problems);
	for (char **error = status->records ? status->records->errors : NULL; error && *error;
	     error++)
		problem_add(problems, PROBLEM_ENTRY_UNDECODABLE, OBJECT_OF(*error), NEXT_NONE, "%s",
			    *error);
	if (!status->records_error)
		add_unread(status, "keys", "cannot check the keys of the machines",
			   status->keyring_error, "store", problems);
	if (!status->lacks_key) {
		add_unread(status, "leases", "cannot read the leases", status->leases_error,
			   "leased", problems);
		add_unread(status, "usage", "cannot read the store's usage", status->usage_error,
			   "meshd", problems);
	}
	for (size_t i = 0; status->usage && i < status->usage->n_streams; i++) {
		const struct stream_usage *stream = &status->usage->streams[i];

		if (stream->alarm)
			problem_add(problems, PROBLEM_STREAM_NEARLY_FULL, OBJECT_OF(stream->stream),
				    next_step_new("run `ployzctl store compact`"),
				    "stream %s nearly full: 80 %% of its limit or more is used",
				    stream->stream);
	}
}

/* --- standbys */

/* Reports standbys that are dated in the future, because such a standby later looks newer than it
 * is. */
static void standby_date_problems(const struct status *status, struct problem_list *problems)
{
	for (size_t i = 0; i < status->workload.n_standbys; i++) {
		const char *machine = status->workload.standbys[i].machine;
		const struct volume_copy *copy = status->workload.standbys[i].copy;
		const struct head_volume *record = readiness_record(&status->workload, copy);
		uint64_t taken_usec = 0;

		if (!record || streq(record->machine, machine) ||
		    !ancestry_is_standby(record, copy) ||
		    time_parse(copy->capture->taken, &taken_usec) < 0 ||
		    taken_usec <= status->now_usec + CHECK_CLOCK_USEC)
			continue;
		problem_add(problems, PROBLEM_STANDBY_MISDATED,
			    OBJECT_OF(copy->ns, copy->volume, machine),
			    next_step_new("if the clocks are right, run `ployzctl volume standby "
					  "%s/%s --on %s`",
					  copy->ns, copy->volume, machine),
			    "the standby of volume %s/%s on machine %s has an unknown age: its "
			    "time %s is in the future",
			    copy->ns, copy->volume, machine, copy->capture->taken);
	}
}

static void add_planned(const struct status *status, bool notes, struct problem_list *list)
{
	for (size_t i = 0; status->protection && i < status->protection->found.n_problems; i++) {
		struct problem *found = &status->protection->found.problems[i];

		if ((problem_kind_of(found) == PROBLEM_VOLUME_UNPROTECTED) == notes)
			problem_list_extend(list, &(struct problem_list){ found, 1 });
	}
}

static void protection_problems(const struct status *status, struct problem_list *problems)
{
	add_planned(status, false, problems);
	if (status->protection_error)
		problem_add(problems, PROBLEM_CHECK_FAILED, OBJECT_OF("protection"),
			    next_step_new("run `ployzctl risk`"),
			    "cannot check whether the standbys and backups would work: %s",
			    status->protection_error);
}

/* --- branches */

static void overdue_problems(const struct snapshot *snapshot, struct problem_list *problems)
{
	for (size_t i = 0; i < snapshot->n_heads; i++) {
		const struct head *head = snapshot->heads[i].head;
		const uint64_t usec = expiry_usec(head);

		if (usec && time_now_usec() > usec + OVERDUE_USEC && !head->open)
			problem_date(problem_add(problems, PROBLEM_BRANCH_OVERDUE,
						 OBJECT_OF(head->ns),
						 next_step_new("run `ployzctl ns rm %s --volumes`",
							       head->ns),
						 "branch %s has expired, but has not been removed",
						 head->ns),
				     head->lineage->expires);
	}
}

/* --- all problems */

char *status_namespace_of(const struct snapshot *snapshot, const struct problem *problem)
{
	_cleanup_free_ char *schedule = problem_part(problem, "SCHEDULE");
	_cleanup_free_ char *instance = problem_part(problem, "INSTANCE");

	/* The name of a job is NAMESPACE/SERVICE, and the id of an instance NAMESPACE.SERVICE.… */
	if (schedule && strchr(schedule, '/'))
		return xstrndup(schedule, strcspn(schedule, "/"));
	for (size_t i = 0; instance && i < snapshot->n_heads; i++)
		if (head_instance(snapshot->heads[i].head, instance, NULL))
			return xstrdup(snapshot->heads[i].head->ns);
	if (instance && strchr(instance, '.'))
		return xstrndup(instance, strcspn(instance, "."));
	return problem_part(problem, "NAMESPACE");
}

void status_conclude(const struct status *status, struct problem_list *list)
{
	size_t kept = 0;

	for (size_t i = 0; i < list->n_problems; i++) {
		struct problem *problem = &list->problems[i];
		_cleanup_free_ char *ns = status_namespace_of(status->snapshot, problem);
		const struct snapshot_head *at = ns ? snapshot_head(status->snapshot, ns) : NULL;

		if (at && head_is_rehearsal(at->head)) {
			codec_clear(&problem_schema, problem);
			continue;
		}
		if (at && at->head->lineage && !problem->branch)
			problem->branch = steal(ns);
		if (at)
			repairs_advise(status, at->head, problem);
		list->problems[kept++] = *problem;
	}
	list->n_problems = kept;
	groups_order(list);
}

struct problem_list *status_problems(const struct status *status)
{
	struct problem_list *problems = codec_new(&problem_list_schema);

	problem_list_extend(problems, &status->local);
	status_path_problems(status, problems);
	status_firewall_problems(status, problems);
	store_problems(status, problems);
	status_daemon_problems(status, problems);
	status_link_problems(status, problems);
	status_nats_problems(status, problems);
	key_holders_problems(&status->keyring, problems);
	status_route_problems(status, problems);
	status_tls_problems(status, problems);
	status_schedule_problems(status, problems);
	pacing_problems(status->snapshot, problems);
	status_offsite_problems(status, problems);
	status_alert_problems(status, problems);
	readiness_problems(&status->workload, problems);
	standby_date_problems(status, problems);
	protection_problems(status, problems);
	status_deploy_problems(status, problems);
	status_site_problems(status, problems);
	open_route_problems(status->snapshot, problems);
	overdue_problems(status->snapshot, problems);
	reboot_advise(status, problems);
	causes_find(status, problems);
	status_conclude(status, problems);
	return problems;
}

static void note_trust(const struct route_trust *trust, struct problem_list *notes)
{
	_cleanup_(strv_freep) char **unlimited = trust_unlimited(trust);

	if (unlimited)
		problem_add(notes, PROBLEM_TRUST_UNLIMITED, NULL,
			    next_step_new("run `ployzctl route trust --header none`, or name each "
					  "header that the proxy sets itself with --header"),
			    "services get X-Real-IP, X-Forwarded-Host and similar headers from the "
			    "proxy %s%s unchanged, also if a visitor has sent them",
			    unlimited[0], unlimited[1] ? " and others" : "");
}

void status_notes(const struct status *status, struct problem_list *notes)
{
	for (struct map_item *i = NULL; (i = map_next(&status->keyring.removed, i));)
		if (!((const struct member *)i->value)->wiped)
			disclosure_note(&status->keyring, &status->workload.releases, i->key,
					notes);
	note_trust(status->snapshot->trust, notes);
	readiness_crowding(&status->workload, notes);
	status_offsite_notes(status, notes);
	readiness_held_notes(&status->workload, notes);
	pacing_notes(status->snapshot, &status->timetable, notes);
	pacing_way_notes(status->snapshot, notes);
	status_nats_notes(status, notes);
	status_abandoned_notes(status, notes);
	status_restart_notes(status, notes);
	status_image_notes(status, notes);
	add_planned(status, true, notes);
	if (status->protection && status->protection->measuring)
		problem_add(notes, PROBLEM_CHECK_FAILED, OBJECT_OF("protection"),
			    next_step_new("run `ployzctl doctor` again later"),
			    "the room for the next backup is not known yet: volumes are being "
			    "measured");
}
