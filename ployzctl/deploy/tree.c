/* Formats a plan as a tree (pure). */
#include "ployzctl/deploy/deploy.h"

static const char *const signs[] = {
	[SLOT_KEEP] = "=",
	[SLOT_START] = "+",
	[SLOT_REPLACE] = "~",
	[SLOT_REMOVE] = "-",
};

static void settings(const struct plan *plan, char ***lines)
{
	_cleanup_(strv_freep) char **changes = difference_lines(&plan->differences, DIFF_PLAN);

	if (changes)
		strv_push(lines, xstrdup("  changed settings"));
	for (char **line = changes; line && *line; line++)
		strv_push(lines, xasprintf("    %s", *line));
}

static void slot_lines(const struct plan_slot *slot, char ***lines)
{
	struct strbuf line = STRBUF_INIT;

	strbuf_printf(&line, "    %s %lld %s", signs[slot->action], (long long)slot->slot,
		      slot_action_names[slot->action]);
	if (slot->machine)
		strbuf_printf(&line, " %s %s", slot->action == SLOT_REMOVE ? "from" : "on",
			      slot->machine);
	if (slot->from && !streq(slot->from, slot->machine))
		strbuf_printf(&line, " (was on %s)", slot->from);
	if (slot->why)
		strbuf_printf(&line, ": %s", slot->why);
	strv_push(lines, strbuf_steal(&line));
	if (slot->stays)
		strv_push(lines, xasprintf("        stays: %s%s%s", slot->stays,
					   slot->stays_hint ? "; " : "",
					   slot->stays_hint ? slot->stays_hint : ""));
	if ((slot->action == SLOT_REPLACE || slot->action == SLOT_REMOVE) &&
	    slot->update != UPDATE_DEFAULT)
		strv_push(lines, xasprintf("        %s%s%s", update_order_names[slot->update],
					   slot->why_update ? ": " : "",
					   slot->why_update ? slot->why_update : ""));
}

static void slots(const struct plan *plan, char ***lines)
{
	const char *service = NULL;
	bool removing = false;

	for (size_t i = 0; i < plan->n_slots; i++) {
		const struct plan_slot *slot = &plan->slots[i];
		bool removed = slot->action == SLOT_REMOVE;

		/* Removals come last in the plan, so their service heading may have to be
		 * repeated. */
		if (!streq(service, slot->service) || removed != removing)
			strv_push(lines, xasprintf("  %s", slot->service));
		service = slot->service;
		removing = removed;
		slot_lines(slot, lines);
	}
}

static void routes(const struct plan *plan, char ***lines)
{
	static const char *const route_signs[] = {
		[ROUTE_ADD] = "+", [ROUTE_KEEP] = "=", [ROUTE_CHANGE] = "~", [ROUTE_REMOVE] = "-"
	};

	if (plan->n_routes)
		strv_push(lines, xstrdup("  routes"));
	for (size_t i = 0; i < plan->n_routes; i++) {
		const struct plan_route *route = &plan->routes[i];

		strv_push(lines, xasprintf("    %s %s%s%s", route_signs[route->action], route->key,
					   route->service ? " to " : "",
					   route->service ? route->service : ""));
	}
}

static void volumes(const struct plan *plan, char ***lines)
{
	if (plan->n_volumes)
		strv_push(lines, xstrdup("  volumes"));
	for (size_t i = 0; i < plan->n_volumes; i++) {
		const struct plan_volume *volume = &plan->volumes[i];
		struct strbuf line = STRBUF_INIT;

		strbuf_printf(&line, "    %s %s on %s%s",
			      volume->new_   ? "+"
			      : volume->from ? "~"
			      : volume->fill ? "+"
					     : "=",
			      volume->name, volume->machine, volume->new_ ? ": new, empty" : "");
		if (volume->fill && volume->fill->snapshot)
			strbuf_printf(&line, ": gets the data of %s", volume->fill->snapshot);
		else if (volume->fill)
			strbuf_puts(&line, ": new, a copy");
		else if (volume->from_driver)
			strbuf_printf(&line, ": converted from %s to %s",
				      volume_driver_names[volume->from_driver],
				      volume_driver_names[volume->driver]);
		else if (volume->from)
			strbuf_printf(&line, ": moves from %s", volume->from);
		if (volume->snapshot)
			strbuf_puts(&line, ", after a snapshot");
		if (volume->uncommitted)
			strbuf_printf(&line,
				      ": existing, kept from deploy %s, which has not committed",
				      volume->uncommitted);
		strv_push(lines, strbuf_steal(&line));
	}
}

/* The section is omitted if the only participant is ready. */
static void participants(const struct plan *plan, char ***lines)
{
	if (plan->n_participants < 2 && (!plan->n_participants || !plan->participants[0].fetches))
		return;
	strv_push(lines, xstrdup("  machines"));
	for (size_t i = 0; i < plan->n_participants; i++) {
		const struct plan_participant *participant = &plan->participants[i];
		_cleanup_free_ char *fetches = strv_join(participant->fetches, ", ");

		strv_push(lines, xasprintf("    %s %s%s", participant->machine,
					   participant->fetches ? "fetches " : "ready",
					   participant->fetches ? fetches : ""));
	}
}

static void totals(const struct plan *plan, char ***lines)
{
	size_t counts[4] = { 0 };

	for (size_t i = 0; i < plan->n_slots; i++)
		counts[plan->slots[i].action]++;
	if (!plan->changes && !plan->n_refusals)
		strv_push(lines, xstrdup("  nothing to change"));
	else
		strv_push(lines,
			  xasprintf("  %zu to start, %zu to replace, %zu to remove, %zu kept",
				    counts[SLOT_START], counts[SLOT_REPLACE], counts[SLOT_REMOVE],
				    counts[SLOT_KEEP]));
}

static char *refusal_line(const struct plan_refusal *refusal, const struct node *source)
{
	struct strbuf text = STRBUF_INIT;
	const struct node *at = refusal->path ? node_nearest(source, refusal->path) : NULL;

	if (at)
		strbuf_printf(&text, "%s:%d:%d: ", at->file, at->line, at->column);
	strbuf_printf(&text, "%s%s%s%s%s", refusal->path ? refusal->path : "",
		      refusal->path ? ": " : "", refusal->message, refusal->hint ? "; " : "",
		      refusal->hint ? refusal->hint : "");
	return strbuf_steal(&text);
}

/* Lines begin with FILE:LINE:COLUMN; strverscmp compares the numbers numerically. */
static int compare_positions(const void *a, const void *b)
{
	return strverscmp(*(char *const *)a, *(char *const *)b);
}

char **tree_refusals(const struct plan *plan, const struct node *source)
{
	char **lines = NULL;

	for (size_t i = 0; i < plan->n_refusals; i++)
		strv_push(&lines, refusal_line(&plan->refusals[i], source));
	if (lines && source)
		qsort(lines, plan->n_refusals, sizeof(*lines), compare_positions);
	return lines;
}

char **tree_plan(const struct plan *plan, const struct node *source)
{
	_cleanup_(strv_freep) char **refusals = tree_refusals(plan, source);
	char **lines = NULL;

	if (plan->revision)
		strv_push(&lines,
			  xasprintf("namespace %s, from revision %lld (sequence %lld)", plan->ns,
				    (long long)plan->revision, (long long)plan->sequence));
	else
		strv_push(&lines, xasprintf("namespace %s, nothing committed yet", plan->ns));
	settings(plan, &lines);
	slots(plan, &lines);
	routes(plan, &lines);
	volumes(plan, &lines);
	participants(plan, &lines);
	totals(plan, &lines);
	for (char **warning = plan->warnings; warning && *warning; warning++)
		strv_push(&lines, xasprintf("  warning: %s", *warning));
	for (char **machine = plan->unreachable; machine && *machine; machine++)
		strv_push(&lines, xasprintf("  warning: machine %s does not answer", *machine));
	for (char **refusal = refusals; refusal && *refusal; refusal++)
		strv_push(&lines, xasprintf("  refused: %s", *refusal));
	return lines;
}

void tree_print(FILE *to, const struct plan *plan, const struct node *source)
{
	_cleanup_(strv_freep) char **lines = tree_plan(plan, source);

	for (char **line = lines; *line; line++)
		terminal_line(to, "%s", *line);
}
