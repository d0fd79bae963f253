/* Prints the short report of `ployzctl status`, which fits one screen for a healthy cluster. */
#include "ployzctl/report/inspect/inspect.h"

#define ROWS_MAX ((size_t)14) /* rows of both tables on a screen of 24 lines */
#define NAMED_MAX 3	      /* a row for more machines has their number instead of their names */

/* One machine, or several in the same condition. */
struct machine_row {
	char **ids;
	const char *life_cycle, *version;
	char *daemons;
	struct tally tally;
};

struct namespace_row {
	const struct head *head;
	struct tally tally;
};

struct brief {
	const struct status *status;
	struct machine_row *machines;
	size_t n_machines;
	struct namespace_row *namespaces;
	size_t n_namespaces;
	struct tally total;
};

static void brief_clear(struct brief *brief)
{
	for (size_t i = 0; i < brief->n_machines; i++) {
		strv_free(brief->machines[i].ids);
		free(brief->machines[i].daemons);
	}
	free(brief->machines);
	free(brief->namespaces);
}

static char *counted(size_t count, const char *noun)
{
	return xasprintf("%zu %s%s", count, noun, count == 1 ? "" : "s");
}

static void tally_add(struct tally *sum, struct tally more)
{
	sum->ready += more.ready;
	sum->wanted += more.wanted;
}

static char *tally_text(struct tally tally)
{
	return xasprintf("%zu/%zu", tally.ready, tally.wanted);
}

/* --- machines */

char *status_daemons_text(const struct status *status, const char *machine)
{
	size_t asked = 0, answered = 0;
	bool reports = false;

	for (size_t i = 0; i < status->n_observed; i++) {
		const struct observed *observed = &status->observed[i];
		_cleanup_(problem_list_freep) struct problem_list *list = NULL;

		if (!streq(observed->machine, machine))
			continue;
		list = status_reported(observed);
		asked++;
		answered += observed->answer != NULL;
		reports = reports || (list && list->n_problems);
	}
	if (!answered)
		return xstrdup(snapshot_is_cut_off(status->ctl, status->snapshot, machine)
				       ? STATE_UNKNOWN
				       : "no answer");
	if (answered < asked)
		return xasprintf("%zu of %zu answer", answered, asked);
	return xstrdup(reports ? "report problems" : STATUS_DAEMONS_OK);
}

static void count_slots(const struct workload *workload, const struct head *head,
			const char *machine, struct tally *tally)
{
	for (size_t i = 0; i < head->n_services; i++)
		for (size_t k = 0; k < head->services[i].n_slots; k++) {
			const struct slot *slot = &head->services[i].slots[k];

			if (!streq(slot->machine, machine))
				continue;
			tally->wanted++;
			tally->ready += workload_state(workload, machine, slot->instance).ready;
		}
}

static bool is_alike(const struct machine_row *a, const struct machine_row *b)
{
	return streq(a->life_cycle, b->life_cycle) && streq(a->version, b->version) &&
	       streq(a->daemons, b->daemons) &&
	       (a->tally.ready == a->tally.wanted) == (b->tally.ready == b->tally.wanted);
}

static void add_machine(struct brief *brief, const char *id, bool merge)
{
	const struct status *status = brief->status;
	const struct machine_facts *facts = snapshot_machine_facts(status->snapshot, id);
	struct machine_row row = {
		.life_cycle = life_cycle_names[snapshot_member(status->snapshot, id)->life_cycle],
		.version = facts ? facts->version : NULL,
		.daemons = status_daemons_text(status, id),
	};

	for (size_t i = 0; i < brief->n_namespaces; i++)
		count_slots(&status->workload, brief->namespaces[i].head, id, &row.tally);
	for (size_t i = 0; merge && i < brief->n_machines; i++)
		if (is_alike(&brief->machines[i], &row)) {
			strv_push(&brief->machines[i].ids, xstrdup(id));
			tally_add(&brief->machines[i].tally, row.tally);
			free(row.daemons);
			return;
		}
	strv_push(&row.ids, xstrdup(id));
	*array_add(brief->machines, brief->n_machines) = row;
}

static void print_machines(const struct brief *brief)
{
	static const char *const heading[] = { "MACHINE", "LIFE-CYCLE", "DAEMONS",
					       "READY",	  "VERSION",	NULL };
	_cleanup_(table_clear) struct table table = { 0 };

	table_init(&table, heading);
	table.optional = "VERSION";
	for (size_t i = 0; i < brief->n_machines; i++) {
		const struct machine_row *row = &brief->machines[i];
		size_t count = strv_count(row->ids);
		_cleanup_free_ char *ready = tally_text(row->tally);
		_cleanup_free_ char *names =
			count > NAMED_MAX ? counted(count, "machine") : strv_join(row->ids, ", ");

		table_row(&table, names, row->life_cycle, row->daemons, ready, row->version);
	}
	terminal_newline(stdout);
	table_print(&table);
}

/* --- namespaces */

static void add_namespace(struct brief *brief, const struct head *head)
{
	struct namespace_row row = { head,
				     readiness_namespace(&brief->status->workload, head, NULL) };

	if (!head->n_services && !head->open)
		return;
	tally_add(&brief->total, row.tally);
	*array_add(brief->namespaces, brief->n_namespaces) = row;
}

static bool is_settled(const struct namespace_row *row)
{
	return row->tally.ready >= row->tally.wanted && !row->head->open;
}

/* Returns how many settled namespaces get a row of their own. The other namespaces always do. */
static size_t settled_rows(const struct brief *brief)
{
	size_t used = brief->n_machines + 1;

	if (brief->n_machines + brief->n_namespaces <= ROWS_MAX)
		return brief->n_namespaces;
	for (size_t i = 0; i < brief->n_namespaces; i++)
		used += !is_settled(&brief->namespaces[i]);
	return used < ROWS_MAX ? ROWS_MAX - used : 0;
}

static void print_namespaces(const struct brief *brief)
{
	static const char *const heading[] = { "NAMESPACE", "READY",	   "REVISION", "WHO",
					       "AGE",	    "OPEN-DEPLOY", NULL };
	_cleanup_(table_clear) struct table table = { 0 };
	size_t limit = settled_rows(brief), settled = 0;
	struct tally rest = { 0, 0 };

	table_init(&table, heading);
	table.optional = "WHO,AGE,REVISION";
	for (size_t i = 0; i < brief->n_namespaces; i++) {
		const struct namespace_row *row = &brief->namespaces[i];
		const struct head *head = row->head;
		_cleanup_free_ char *ready = tally_text(row->tally);
		_cleanup_free_ char *revision = xasprintf("%lld", (long long)head->revision);
		_cleanup_free_ char *age = age_of(head->at, brief->status->now_usec);

		if (is_settled(row) && ++settled > limit)
			tally_add(&rest, row->tally);
		else
			table_row(&table, head->ns, ready, revision, head->operator_, age,
				  head->open ? head->open->deploy : NULL);
	}
	if (settled > limit) {
		_cleanup_free_ char *more = xasprintf("%zu more", settled - limit);
		_cleanup_free_ char *ready = tally_text(rest);

		table_row(&table, more, ready, NULL, NULL, NULL, NULL);
	}
	terminal_newline(stdout);
	table_print(&table);
}

/* --- the report */

static void print_verdict(const struct brief *brief, size_t n_problems, size_t n_machines)
{
	_cleanup_free_ char *problems = counted(n_problems, "problem");
	_cleanup_free_ char *machines = counted(n_machines, "machine");
	_cleanup_free_ char *namespaces = counted(brief->n_namespaces, "namespace");
	_cleanup_free_ char *replicas = counted(brief->total.wanted, "replica");

	terminal_line(stdout, "%s; %s, %s, %zu of %s ready", n_problems ? problems : "no problems",
		      machines, namespaces, brief->total.ready, replicas);
}

void status_print_brief(const struct status *status, const struct problem_list *problems)
{
	_cleanup_(brief_clear) struct brief brief = { .status = status };
	_cleanup_(groups_clear) struct problem_groups groups = groups_make(problems, NULL);
	_cleanup_(strv_freep) char **ids = snapshot_machines(status->snapshot);
	_cleanup_free_ char *store = status_store_summary(status);
	_cleanup_free_ char *offsite = status_offsite_summary(status);
	size_t count = strv_count(ids);

	for (size_t i = 0; i < status->snapshot->n_heads; i++)
		add_namespace(&brief, status->snapshot->heads[i].head);
	for (size_t i = 0; i < count; i++)
		add_machine(&brief, ids[i],
			    count > ROWS_MAX / 2 && count + brief.n_namespaces > ROWS_MAX);
	print_verdict(&brief, groups.count, count);
	if (groups.count)
		status_list_problems(status, &groups);
	print_machines(&brief);
	if (brief.n_namespaces)
		print_namespaces(&brief);
	if (store || offsite)
		terminal_newline(stdout);
	if (store)
		terminal_line(stdout, "%s", store);
	if (offsite)
		terminal_line(stdout, "%s", offsite);
}
