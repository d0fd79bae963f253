/* Selects and orders the problems of an overview, and lists what is stale or unknown (pure). */
#include "ployzctl/core/quotes.h"
#include "ployzctl/report/overview/overview.h"

/* --- the namespace of a problem */

static const char *instance_namespace(const struct snapshot *snapshot, const char *instance)
{
	for (size_t i = 0; i < snapshot->n_heads; i++)
		if (head_instance(snapshot->heads[i].head, instance, NULL))
			return snapshot->heads[i].head->ns;
	return NULL;
}

/* Whether the problem's object belongs to another namespace. The problems of machines, of the store
 * and of unknown kinds may affect every namespace. */
static bool is_elsewhere(const struct status *status, const struct problem *problem, const char *ns)
{
	_cleanup_free_ char *named = problem_part(problem, "NAMESPACE");
	_cleanup_free_ char *schedule = problem_part(problem, "SCHEDULE");
	_cleanup_free_ char *instance = problem_part(problem, "INSTANCE");

	/* The name of a job is NAMESPACE/SERVICE. */
	if (!named && schedule && strchr(schedule, '/'))
		named = xstrndup(schedule, strcspn(schedule, "/"));
	if (!named && instance)
		named = xstrdup(instance_namespace(status->snapshot, instance));
	return named && !streq(named, ns);
}

/* --- the order */

/* The groups that begin with one kind of problem. */
struct kind {
	struct problem_group *groups;
	size_t count;
};

static void kind_free(void *value)
{
	struct kind *kind = value;

	free(kind->groups);
	free(kind);
}

static void add_to_kind(struct map *kinds, const struct problem_group *group)
{
	struct kind *kind = map_get(kinds, group->first->kind ?: "");

	if (!kind) {
		kind = xcalloc(1, sizeof(*kind));
		map_put(kinds, group->first->kind ?: "", kind);
	}
	*array_add(kind->groups, kind->count) = *group;
}

/* `item` has the fields that depend on the group. */
static void add_problem(struct overview *overview, const struct problem *problem,
			struct overview_problem item)
{
	item.kind = xstrdup(problem->kind);
	item.object = xstrdup(problem->object);
	item.what = quotes_insert(problem->what);
	item.since = xstrdup(problem->since);
	item.next = xstrdup(problem->next);
	item.cause = problem->cause ? codec_copy(&problem_cause_schema, problem->cause) : NULL;
	overview_add(overview, PART_PROBLEMS, &item, !item.is_folded);
}

static void add_group(struct overview *overview, const struct problem_group *group)
{
	struct overview_problem cause = { .folded = group->end - group->first - 1 };

	if (group->first != group->cause) {
		add_problem(overview, group->first, (struct overview_problem){ 0 });
		cause.folded--;
		cause.label = groups_cause_label(group->first->kind);
	}
	add_problem(overview, group->cause, cause);
	for (const struct problem *problem = group->first + 1; problem < group->end; problem++)
		if (problem != group->cause)
			add_problem(overview, problem,
				    (struct overview_problem){ .is_folded = true });
}

/* The kinds take turns, so that many problems of one kind cannot displace another kind. */
static void add_in_turns(struct overview *overview, const struct map *kinds)
{
	for (size_t turn = 0; overview->counts[PART_PROBLEMS] < (size_t)overview->totals.problems;
	     turn++)
		for (struct map_item *i = NULL; (i = map_next(kinds, i));) {
			const struct kind *kind = i->value;

			if (turn < kind->count)
				add_group(overview, &kind->groups[turn]);
		}
}

static void count_alike(struct overview *overview)
{
	_cleanup_(map_clear_borrowed) struct map firsts = MAP_INIT;

	for (size_t i = 0; i < overview->counts[PART_PROBLEMS]; i++) {
		struct overview_problem *problem = &overview->problems[i];
		struct overview_problem *first = map_get(&firsts, problem->kind ?: "");

		if (first)
			first->alike++;
		else
			map_put(&firsts, problem->kind ?: "", problem);
	}
}

/* --- what is not known; the problems have the reasons */

static void add_gap(struct overview *overview, char *what)
{
	overview_add(overview, PART_UNKNOWN, &(struct overview_gap){ what }, true);
}

static void add_gaps(struct overview *overview, const struct status *status)
{
	const struct {
		bool unknown;
		const char *what;
	} rows[] = {
		{ status->lacks_key,
		  "leases, routing tables and snapshots are unknown: an operator key is required" },
		{ (!status->leases || status->snapshot->mirror) && !status->lacks_key,
		  "the leases are unknown" },
		{ !status->records, "failed deploys and schedules are unknown, and the changes "
				    "have only the current revisions" },
		{ status->timetable_error != NULL, "the schedules are unknown" },
		{ status->snapshot->mirror || status->keyring_error,
		  "off-site backups and changes of secrets are unknown" },
		{ status->offsite_error != NULL, "the off-site backups are unknown" },
	};

	overview->stale = status->snapshot->mirror;
	if (overview->stale)
		add_gap(overview,
			xasprintf("intent may be stale: the store is unreachable, so it is "
				  "from the local mirrors of machine %s",
				  status->ctl->local));
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		if (rows[i].unknown)
			add_gap(overview, xstrdup(rows[i].what));
}

void overview_add_problems(struct overview *overview, const struct status *status,
			   const struct problem_list *problems)
{
	_cleanup_(problem_list_clear) struct problem_list here = { NULL, 0 };
	struct map kinds = MAP_INIT;

	for (size_t i = 0; i < problems->n_problems; i++)
		if (overview->ns && is_elsewhere(status, &problems->problems[i], overview->ns))
			overview->other_problems++;
		else
			problem_list_extend(&here,
					    &(struct problem_list){ &problems->problems[i], 1 });
	overview->totals.problems = (int64_t)here.n_problems;
	for (struct problem_group group = { 0 }; groups_next(&here, &group);) {
		overview->totals.effects += group.end - group.first - 1;
		add_to_kind(&kinds, &group);
	}
	add_in_turns(overview, &kinds);
	count_alike(overview);
	map_clear(&kinds, kind_free);
	add_gaps(overview, status);
}
