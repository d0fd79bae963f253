/* Selects the problems of an overview, and lists what is stale or unknown (pure). */
#include "ployzctl/core/quotes.h"
#include "ployzctl/report/overview/overview.h"

/* Whether the problem's object belongs to another namespace. The problems of machines, of the store
 * and of unknown kinds may affect every namespace. */
static bool is_elsewhere(const struct status *status, const struct problem *problem, const char *ns)
{
	_cleanup_free_ char *named = status_namespace_of(status->snapshot, problem);

	return named && !streq(named, ns);
}

/* Returns how many earlier problems have this kind. `firsts` has the position of each kind's first
 * problem, which counts the others. */
static int64_t count_alike(struct overview *overview, struct map *firsts, const char *kind)
{
	const size_t *first = map_get(firsts, kind);

	if (first)
		return ++overview->problems[*first].alike;
	map_put(firsts, kind, xmemdup(&overview->counts[PART_PROBLEMS], sizeof(size_t)));
	return 0;
}

static void add_group(struct overview *overview, const struct problem_group *group,
		      struct map *firsts)
{
	const size_t start = overview->counts[PART_PROBLEMS];

	for (size_t i = 0; i < group->count; i++) {
		const struct problem *problem = group->members[i].problem;
		struct overview_problem item = {
			.kind = xstrdup(problem->kind),
			.object = xstrdup(problem->object),
			.what = quotes_insert(problem->what),
			.since = xstrdup(problem->since),
			.next = xstrdup(problem->next),
			.cause = codec_copy(&problem_cause_schema, problem->cause),
			.position = start + i,
			.turn = count_alike(overview, firsts, problem->kind ?: ""),
			.label = i ? "also" : NULL,
			.has_step = problem == group->root ||
				    (!problem->cause && !streq(problem->next, group->next)),
			.is_folded = !group->members[i].is_named,
		};

		if (problem == group->cause) {
			item.label = group_cause_label(group);
			item.turn = overview->problems[start].turn;
		}
		overview->totals.effects += problem->cause != NULL;
		overview_add(overview, PART_PROBLEMS, &item, false);
		overview->problems[start].folded += item.is_folded;
		overview->urgent[PART_PROBLEMS] += !item.is_folded;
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
	_cleanup_(groups_clear) struct problem_groups groups = { 0 };
	struct map firsts = MAP_INIT;

	for (size_t i = 0; i < problems->n_problems; i++)
		if (overview->ns && is_elsewhere(status, &problems->problems[i], overview->ns))
			overview->other_problems++;
		else
			problem_list_extend(&here,
					    &(struct problem_list){ &problems->problems[i], 1 });
	groups = groups_make(&here, NULL);
	overview->totals.problems = (int64_t)here.n_problems;
	overview->totals.groups = (int64_t)groups.count;
	for (size_t i = 0; i < groups.count; i++)
		add_group(overview, &groups.items[i], &firsts);
	map_clear(&firsts, free);
	add_gaps(overview, status);
}
