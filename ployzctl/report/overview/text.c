/* Turns an overview into lines of text (pure). */
#include <inttypes.h>

#include "ployzctl/report/overview/overview.h"

struct page {
	const struct overview *overview;
	uint64_t now_usec;
	struct strbuf line;
	char **lines;
	size_t n_lines;
};

/* --- the parts of a line */

#define put(page, ...) strbuf_printf(&(page)->line, __VA_ARGS__)

static void end_line(struct page *page)
{
	_cleanup_free_ char *line = strbuf_steal(&page->line);

	strv_add(&page->lines, &page->n_lines, terminal_text(line));
}

/* Adds nothing if `text` is NULL. */
static void put_after(struct page *page, const char *before, const char *text)
{
	if (text)
		put(page, "%s%s", before, text);
}

static void put_count(struct page *page, const char *before, int64_t count, const char *noun)
{
	put(page, "%s%" PRId64 " %s%s", before, count, noun, count == 1 ? "" : "s");
}

/* Adds nothing if `at` is not a time. */
static void put_age(struct page *page, const char *before, const char *at, const char *after)
{
	_cleanup_free_ char *age = age_of(at, page->now_usec);

	if (age)
		put(page, "%s%s%s", before, age, after);
}

static void put_machines(struct page *page, char *const *ids, int64_t count)
{
	_cleanup_free_ char *list = strv_join(ids, ", ");
	const int64_t more = count - (int64_t)strv_count(ids);

	put(page, "%s", list);
	if (more)
		put(page, " and %" PRId64 " more", more);
}

static void put_ready(struct page *page, int64_t replicas, int64_t ready, int64_t unknown)
{
	put(page, " [observed: %" PRId64 "/%" PRId64 " ready", ready, replicas);
	if (unknown)
		put(page, ", %" PRId64 " unknown", unknown);
	put(page, "]");
}

/* Begins a further line of an item, unless `text` is NULL. */
static void put_detail(struct page *page, const char *label, const char *text)
{
	if (!text)
		return;
	end_line(page);
	put(page, "    %s: %s", label, text);
}

/* --- the items */

static void put_gap(struct page *page, const void *item)
{
	put(page, "%s", ((const struct overview_gap *)item)->what);
}

static void put_problem(struct page *page, const void *item)
{
	const struct overview_problem *problem = item;
	const struct overview *overview = page->overview;

	if (problem->label)
		put(page, "  %s: ", problem->label);
	put(page, "%s", problem->what);
	put_age(page, " (for ", problem->since, ")");
	if (problem->alike && (int64_t)overview->counts[PART_PROBLEMS] < overview->totals.problems)
		put(page, " (1 of %" PRId64 " of this kind)", problem->alike + 1);
	if (problem->folded)
		put(page, " (and %" PRId64 " more with this cause)", problem->folded);
	if (problem->has_step)
		put_detail(page, "next", problem->next);
}

static void put_operation(struct page *page, const void *item)
{
	const struct overview_operation *operation = item;

	put(page, "%s: %s", operation->ns, operation->verb ?: "operation");
	put_after(page, " ", operation->deploy);
	put_after(page, " by ", operation->operator_);
	put_after(page, " on ", operation->machine);
	put_age(page, ", for ", operation->since, "");
	if (operation->status_phase)
		put(page, " [status: %s]", operation->status_phase);
	put(page, " [observed: lease %s]", overview_lease_names[operation->observed_lease]);
	put_detail(page, "why", terminal_literal(operation->why));
	put_detail(page, "next", operation->next);
}

static void put_failure(struct page *page, const void *item)
{
	const struct overview_failure *failure = item;

	put(page, "%s: %s %s", failure->ns, failure->verb ?: "deploy", failure->deploy);
	put_after(page, " by ", failure->operator_);
	put_age(page, ", ", failure->at, " ago");
	if (failure->superseded)
		put(page, "; a later deploy has committed");
	if (failure->has_effects)
		put(page, "; it may have restarted or written something");
	put_detail(page, "why", terminal_literal(failure->why));
	put_detail(page, "reason", failure->reason);
	put_detail(page, "next", failure->next);
	put_detail(page, "details", "");
	put(page, "`ployzctl deploy show %s`", failure->deploy);
	if (failure->has_output)
		put(page, ", `ployzctl logs --deploy %s`", failure->deploy);
}

static void put_group(struct page *page, const void *item)
{
	const struct overview_machines *group = item;

	if (group->region)
		put(page, "region %s", group->region);
	else
		put(page, "no region");
	if (group->role)
		put(page, " (%s)", group->role);
	put(page, ", %" PRId64 " %s: ", group->count, life_cycle_names[group->life_cycle]);
	put_machines(page, group->ids, group->count);
	put(page, " [observed daemons: %s]", group->observed_daemons);
}

static void put_namespace(struct page *page, const void *item)
{
	const struct overview_namespace *ns = item;

	put(page, "%s: revision %" PRId64, ns->name, ns->revision);
	put_age(page, ", ", ns->at, " old");
	put_count(page, ", ", ns->services, "service");
	if (ns->routes)
		put_count(page, ", ", ns->routes, "route");
	if (ns->volumes)
		put_count(page, ", ", ns->volumes, "volume");
	if (ns->source)
		put(page, "; branched from revision %" PRId64 " of %s", ns->source_revision,
		    ns->source);
	put_age(page, " ", ns->branched, " ago");
	put_ready(page, ns->replicas, ns->observed_ready, ns->observed_unknown);
}

static void put_service(struct page *page, const void *item)
{
	const struct overview_service *service = item;

	put(page, "%s/%s", service->ns, service->name);
	put_after(page, ", image ", service->image);
	if (service->job) {
		put(page, ", a job");
		return;
	}
	if (!service->replicas) {
		put(page, ", scaled to 0, so it serves no request");
		return;
	}
	if (service->n_machines) {
		put(page, ", on ");
		put_machines(page, service->machines, service->n_machines);
	}
	put_ready(page, service->replicas, service->observed_ready, service->observed_unknown);
}

static void put_figures(struct page *page, const struct route_figures *figures)
{
	put_count(page, figures->partial ? "; at least " : "; ", figures->requests, "request");
	put(page, " in %" PRId64 " s", figures->period_ms / 1000);
	if (!figures->requests)
		return;
	put(page, ", %" PRId64 " failed", figures->errors);
	if (figures->abandoned)
		put(page, " (%" PRId64 " abandoned)", figures->abandoned);
	put(page, ", %" PRId64 " over 1 s", figures->slow);
}

static void put_route(struct page *page, const void *item)
{
	const struct overview_route *route = item;

	put(page, "%s to %s/%s [observed: ", route->key, route->ns, route->service);
	if (route->observed_gateways)
		put(page, "served by %" PRId64 "/%" PRId64 " gateways that answer",
		    route->observed_serving, route->observed_gateways);
	else
		put(page, STATE_UNKNOWN);
	put_after(page, "; ", route->observed_fault);
	if (route->observed_traffic)
		put_figures(page, route->observed_traffic);
	put(page, "]");
}

static void put_port(struct page *page, const void *item)
{
	const struct overview_port *port = item;

	put(page, "%s to %s/%s on ", port->label, port->ns, port->service);
	put_machines(page, port->machines, port->n_machines);
}

static void put_volume(struct page *page, const void *item)
{
	const struct overview_volume *volume = item;

	put(page, "%s/%s on %s [observed: %s; ", volume->ns, volume->name, volume->machine,
	    volume->observed_state);
	if (volume->observed_standby)
		put(page, "standby on %s", volume->observed_standby);
	else
		put(page, "%s",
		    volume->observed_standby_unknown ? "standby unknown" : "no standby");
	put_age(page, ", ", volume->observed_standby_at, " old");
	if (volume->observed_snapshots || !volume->observed_snapshots_unknown)
		put_count(page, volume->observed_snapshots_unknown ? "; at least " : "; ",
			  volume->observed_snapshots, "snapshot");
	else
		put(page, "; snapshots unknown");
	put_after(page, ", newest ", volume->observed_snapshot);
	put_age(page, ", ", volume->observed_snapshot_at, " old");
	put(page, "] [status: ");
	if (volume->status_offsite_at)
		put_age(page, "off-site copy ", volume->status_offsite_at, " old");
	else
		put(page, "%s",
		    volume->status_offsite_unknown ? "off-site copy unknown" : "no off-site copy");
	put(page, "]");
}

static void put_schedule(struct page *page, const void *item)
{
	const struct overview_schedule *schedule = item;

	put(page, "%s, %s", schedule->name, schedule->times);
	put_after(page, ", due ", schedule->due);
	put(page, "%s: %s [status: ", schedule->paused ? ", paused" : "",
	    schedule->command ?: "a job");
	put_age(page, "last run ", schedule->status_run_at, " ago, ");
	put(page, "%s]", schedule->status_run ?: "no run yet");
}

static void put_change(struct page *page, const void *item)
{
	const struct overview_change *change = item;

	put_age(page, "", change->at, " ago: ");
	put(page, "%s", change->what);
	put_after(page, ", by ", change->operator_);
	put_detail(page, "why", terminal_literal(change->why));
}

/* --- the page */

static const struct {
	const char *heading, *noun;
	void (*put_item)(struct page *page, const void *item);
} parts[PART_COUNT] = {
	[PART_UNKNOWN] = { "STALE OR UNKNOWN", "note", put_gap },
	[PART_PROBLEMS] = { "PROBLEMS (observation)", "problem", put_problem },
	[PART_OPERATIONS] = { "OPEN DEPLOYS AND HELD LEASES (intent)", "open operation",
			      put_operation },
	[PART_FAILURES] = { "FAILED DEPLOYS (status)", "failed deploy", put_failure },
	[PART_MACHINES] = { "MACHINES (intent)", "machine group", put_group },
	[PART_NAMESPACES] = { "NAMESPACES (intent)", "namespace", put_namespace },
	[PART_SERVICES] = { "SERVICES (intent)", "service", put_service },
	[PART_ROUTES] = { "ROUTES (intent)", "route", put_route },
	[PART_PORTS] = { "PUBLISHED PORTS (intent)", "published port", put_port },
	[PART_VOLUMES] = { "VOLUMES (intent)", "volume", put_volume },
	[PART_SCHEDULES] = { "SCHEDULES (intent)", "schedule", put_schedule },
	[PART_CHANGES] = { "LATEST CHANGES (intent)", "change", put_change },
};

static void put_totals(struct page *page)
{
	const struct overview *overview = page->overview;
	const struct overview_totals *totals = &overview->totals;

	put(page, "%s%s at %s: ", overview->ns ? "namespace " : "cluster", overview->ns ?: "",
	    overview->at);
	if (totals->problems)
		put_count(page, "", totals->groups, "problem");
	else
		put(page, "no problems");
	if (overview->other_problems)
		put(page, " here, %" PRId64 " in other namespaces (`ployzctl describe`)",
		    overview->other_problems);
	if (totals->status_failed)
		put_count(page, "; a deploy has failed in ", totals->status_failed, "namespace");
	end_line(page);
	put(page,
	    "observed: %" PRId64 "/%" PRId64 " machines answer, %" PRId64 "/%" PRId64
	    " replicas ready",
	    totals->observed_machines, totals->machines, totals->observed_ready, totals->replicas);
	if (!overview->ns)
		put_count(page, " in ", totals->namespaces, "namespace");
	if (totals->observed_unknown)
		put(page, ", %" PRId64 " unknown", totals->observed_unknown);
	put_after(page, "; ", totals->observed_store);
	end_line(page);
	if (totals->status_offsite) {
		put(page, "status: %s", totals->status_offsite);
		end_line(page);
	}
}

static void put_heading(struct page *page, const char *heading)
{
	end_line(page);
	put(page, "%s", heading);
	end_line(page);
}

static void put_omission(struct page *page, const struct overview_omission *omission)
{
	const char *noun = parts[omission->part].noun;
	const bool has_condition =
		omission->part >= PART_MACHINES && omission->part <= PART_SCHEDULES;

	if (omission->count)
		put_count(page, "  ", omission->count, noun);
	if (has_condition && omission->urgent)
		put(page, ", of which %" PRId64 " not in good condition", omission->urgent);
	else if (has_condition && omission->count)
		put(page, " in good condition");
	if (omission->shortened)
		put(page, "%s the rest of shortened %ss", omission->count ? ", and" : " ", noun);
	put(page, ": `%s`", omission->command);
	end_line(page);
}

char **overview_lines(const struct overview *overview)
{
	struct page page = { .overview = overview };

	time_parse(overview->at, &page.now_usec);
	put_totals(&page);
	for (enum overview_part part = 0; part < PART_COUNT; part++)
		for (size_t i = 0; i < overview->counts[part]; i++) {
			if (part == PART_PROBLEMS && overview->problems[i].is_folded)
				continue;
			if (!i)
				put_heading(&page, parts[part].heading);
			put(&page, "  ");
			parts[part].put_item(&page, overview_item(overview, part, i));
			end_line(&page);
		}
	if (overview->n_left_out)
		put_heading(&page, "LEFT OUT");
	for (size_t i = 0; i < overview->n_left_out; i++)
		put_omission(&page, &overview->left_out[i]);
	return page.lines;
}
