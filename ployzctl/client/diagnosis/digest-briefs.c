/* Finds what the whole cluster adds to one problem: its branch, the schedule that will repair it,
 * and a step that equal problems can share (pure). */
#include "ployzctl/client/diagnosis/digest.h"

#include "ployzctl/client/workload/coverage.h"
#include "ployzctl/core/screen.h"

#define SOON_S 3600 /* a chat gets a problem whose repair is due later */
#define STANDBY_ALL "ployzctl volume standby --all"

struct concern {
	const struct status *status;
	const struct problem *problem;
	const struct head *head;	  /* may be NULL */
	const struct head_volume *volume; /* may be NULL */
};

static struct concern concern_of(const struct status *status, const struct problem *problem)
{
	_cleanup_free_ char *ns = problem_part(problem, "NAMESPACE");
	_cleanup_free_ char *instance = problem_part(problem, "INSTANCE");
	_cleanup_free_ char *volume = problem_part(problem, "VOLUME");
	const struct snapshot_head *at = NULL;

	if (!ns && instance)
		ns = xstrndup(instance, strcspn(instance, "."));
	at = ns ? snapshot_head(status->snapshot, ns) : NULL;
	return (struct concern){ status, problem, at ? at->head : NULL,
				 at && volume ? head_volume(at->head, volume, NULL) : NULL };
}

/* --- schedules */

static int64_t seconds_of(const char *time)
{
	uint64_t usec = 0;

	return time && time_parse(time, &usec) == 0 ? (int64_t)(usec / 1000000) : 0;
}

/* Whether the schedule has had its chance: a run has ended that began after the last change of the
 * namespace and of the members. */
static bool has_tried(const struct concern *s, const struct timetable_row *row)
{
	const struct snapshot *snapshot = s->status->snapshot;
	const struct schedule_run *run = status_ended_run(timetable_state(row));
	int64_t changed_s = seconds_of(s->head->at);

	for (size_t i = 0; i < snapshot->n_members; i++)
		changed_s = MAX2(changed_s, seconds_of(snapshot->members[i]->since));
	return run && run->due_s > changed_s;
}

static void leave_to(const struct concern *s, const struct timetable_row *row, const char *command,
		     struct problem_brief *brief)
{
	const int64_t due_s = row ? status_next_due(row) : TIMES_NEVER;
	const int64_t left_s = due_s - (int64_t)(s->status->now_usec / 1000000);
	_cleanup_free_ char *left = NULL;

	if (due_s == TIMES_NEVER || left_s < 0 || has_tried(s, row)) {
		brief->next = xasprintf("run `%s`", command);
		return;
	}
	brief->scheduled = left_s <= SOON_S;
	left = duration_human((uint64_t)left_s * 1000000);
	brief->next = xasprintf("wait %s for schedule %s, or run `%s`", left, row->name, command);
}

static enum coverage coverage_at(const struct status *status, const struct head *head,
				 const struct head_volume *volume)
{
	return coverage_of(&status->timetable, head, map_get(&status->workload.releases, head->ns),
			   volume);
}

/* Returns the number of volumes that should have a standby, and lack it. */
static size_t count_missing(const struct status *status)
{
	_cleanup_(problem_list_clear) struct problem_list list = { NULL, 0 };
	size_t count = 0;

	readiness_standbys(&status->workload, &list);
	for (size_t i = 0; i < list.n_problems; i++)
		count += problem_kind_of(&list.problems[i]) == PROBLEM_STANDBY_MISSING;
	return count;
}

static void advise_standby(const struct concern *s, struct problem_brief *brief)
{
	const struct timetable *timetable = &s->status->timetable;
	const enum coverage coverage = coverage_at(s->status, s->head, s->volume);
	const struct timetable_row *all = coverage_schedule(timetable, NULL, NULL);
	const struct timetable_row *own =
		coverage_schedule(timetable, s->head->ns, s->volume->name);
	_cleanup_free_ char *command = NULL;

	if (coverage == COVERAGE_WANTED && (all || count_missing(s->status) > 1)) {
		leave_to(s, all, STANDBY_ALL, brief);
	} else if (coverage == COVERAGE_SCHEDULED) {
		command = xasprintf("ployzctl schedule run %s", own->name);
		leave_to(s, own, command, brief);
	} else {
		brief->next = xasprintf("run `ployzctl volume standby %s`, or to do without one "
					"`ployzctl volume rm %s/%s standby --yes`",
					s->problem->object, s->head->ns, s->volume->name);
	}
}

static void advise_healing(const struct concern *s, struct problem_brief *brief)
{
	for (struct map_item *i = NULL; (i = map_next(&s->status->timetable.rows, i));) {
		const struct schedule_record *schedule = timetable_schedule(i->value);

		if (schedule && schedule->command && streq(schedule->command[0], "heal") &&
		    strv_contains(schedule->namespaces, EVERY_NAMESPACE) &&
		    !timetable_is_paused(i->value)) {
			leave_to(s, i->value, "ployzctl heal", brief);
			return;
		}
	}
}

/* --- lost machines */

static void advise_lost_branch(const struct concern *s, struct problem_brief *brief)
{
	bool complete = false;
	_cleanup_free_ char *offer =
		lost_volumes_offer(&s->status->workload, s->head, s->volume, &complete);

	if (offer || !complete)
		return;
	brief->what = xasprintf("it has lost the volumes on machine %s", s->volume->machine);
	brief->next = xasprintf("run `ployzctl ns rm %s --volumes`", s->head->ns);
}

/* Returns the branches that have services and a volume on the machine, or NULL if another namespace
 * uses the machine too. */
static char **only_branches_on(const struct snapshot *snapshot, const char *machine)
{
	_cleanup_(strv_freep) char **branches = NULL;

	for (size_t i = 0; i < snapshot->n_heads; i++) {
		const struct head *head = snapshot->heads[i].head;
		_cleanup_(volume_loss_clear) struct volume_loss loss = { NULL, 0, 0 };

		volume_loss_add(&loss, head, machine);
		if (!head->lineage && (loss.volumes || loss.instances))
			return NULL;
		if (loss.volumes && head->n_services)
			strv_push(&branches, xstrdup(head->ns));
	}
	return steal(branches);
}

/* The removal of a machine cannot be undone, and is not needed to end the problems of a branch. */
static void advise_machine(const struct concern *s, struct problem_brief *brief)
{
	_cleanup_(strv_freep) char **branches =
		only_branches_on(s->status->snapshot, s->problem->object);
	_cleanup_free_ char *others = NULL;

	if (!branches || !strstr(s->problem->next ?: "", "machine rm --force"))
		return;
	others = screen_names(branches + 1);
	brief->next =
		xasprintf("start the machine, or remove branch %s with `ployzctl ns rm %s`%s%s",
			  branches[0], branches[0], branches[1] ? ", and likewise " : "", others);
}

static void shorten_disclosure(const char *machine, struct problem_brief *brief)
{
	brief->what =
		xasprintf("the removed machine %s could decrypt secrets that are in use", machine);
	brief->next = xasprintf("if its disk was wiped, run `ployzctl machine rm %s --wiped`; "
				"otherwise replace the secrets that `ployzctl doctor -v` lists",
				machine);
}

struct problem_brief *digest_brief(const struct status *status, const struct problem *problem)
{
	_cleanup_(problem_brief_freep) struct problem_brief *brief =
		codec_new(&problem_brief_schema);
	const enum problem_kind kind = problem_kind_of(problem);
	struct concern s = { .status = NULL };

	if (!status->snapshot)
		return NULL;
	s = concern_of(status, problem);
	if (s.head && s.head->lineage)
		brief->branch = xstrdup(s.head->ns);
	if (kind == PROBLEM_STANDBY_MISSING && s.head && s.volume)
		advise_standby(&s, brief);
	else if (s.head && !problem->cause &&
		 (kind == PROBLEM_IMAGE_SINGLE_COPY || kind == PROBLEM_DEPLOY_LEFTOVERS))
		advise_healing(&s, brief);
	else if (kind == PROBLEM_VOLUME_LOST && s.head && s.volume && brief->branch)
		advise_lost_branch(&s, brief);
	else if (kind == PROBLEM_MACHINE_UNREACHABLE)
		advise_machine(&s, brief);
	else if (kind == PROBLEM_SECRETS_DISCLOSED)
		shorten_disclosure(problem->object, brief);
	return brief->branch || brief->next ? steal(brief) : NULL;
}

void digest_of_list(const struct status *status, const struct problem_list *list,
		    struct digest *ret)
{
	for (size_t i = 0; i < list->n_problems; i++)
		digest_add(ret, &list->problems[i], digest_brief(status, &list->problems[i]),
			   false);
	digest_finish(ret);
}
