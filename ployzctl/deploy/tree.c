/* Formats a plan as a tree (pure). */
#include "ployzctl/deploy/deploy.h"

static const char *const signs[] = {
	[SLOT_KEEP] = "=",
	[SLOT_START] = "+",
	[SLOT_REPLACE] = "~",
	[SLOT_REMOVE] = "-",
};

static void slot_line(const struct plan_slot *slot, struct strbuf *to)
{
	strbuf_printf(to, "    %s %lld %s", signs[slot->action], (long long)slot->slot,
		      slot_action_names[slot->action]);
	if (slot->machine)
		strbuf_printf(to, " %s %s", slot->action == SLOT_REMOVE ? "from" : "on",
			      slot->machine);
	if (slot->from && !streq(slot->from, slot->machine))
		strbuf_printf(to, " (was on %s)", slot->from);
	if (slot->why)
		strbuf_printf(to, ": %s", slot->why);
	strbuf_puts(to, "\n");
	if (slot->stays)
		strbuf_printf(to, "        stays: %s%s%s\n", slot->stays,
			      slot->stays_hint ? "; " : "",
			      slot->stays_hint ? slot->stays_hint : "");
	if ((slot->action == SLOT_REPLACE || slot->action == SLOT_REMOVE) &&
	    slot->update != UPDATE_DEFAULT)
		strbuf_printf(to, "        %s%s%s\n", update_order_names[slot->update],
			      slot->why_update ? ": " : "",
			      slot->why_update ? slot->why_update : "");
}

static void slots(const struct plan *plan, struct strbuf *to)
{
	const char *service = NULL;
	bool removing = false;

	for (size_t i = 0; i < plan->n_slots; i++) {
		const struct plan_slot *slot = &plan->slots[i];
		bool removed = slot->action == SLOT_REMOVE;

		/* Removals come last in the plan, so their service heading may have to be
		 * repeated. */
		if (!streq(service, slot->service) || removed != removing)
			strbuf_printf(to, "  %s\n", slot->service);
		service = slot->service;
		removing = removed;
		slot_line(slot, to);
	}
}

static void routes(const struct plan *plan, struct strbuf *to)
{
	static const char *const route_signs[] = {
		[ROUTE_ADD] = "+", [ROUTE_KEEP] = "=", [ROUTE_CHANGE] = "~", [ROUTE_REMOVE] = "-"
	};

	if (plan->n_routes)
		strbuf_puts(to, "  routes\n");
	for (size_t i = 0; i < plan->n_routes; i++) {
		const struct plan_route *route = &plan->routes[i];

		strbuf_printf(to, "    %s %s%s%s\n", route_signs[route->action], route->key,
			      route->service ? " to " : "", route->service ? route->service : "");
	}
}

static void volumes(const struct plan *plan, struct strbuf *to)
{
	if (plan->n_volumes)
		strbuf_puts(to, "  volumes\n");
	for (size_t i = 0; i < plan->n_volumes; i++) {
		const struct plan_volume *volume = &plan->volumes[i];

		strbuf_printf(to, "    %s %s on %s%s",
			      volume->new_   ? "+"
			      : volume->from ? "~"
			      : volume->fill ? "+"
					     : "=",
			      volume->name, volume->machine, volume->new_ ? ": new, empty" : "");
		if (volume->fill && volume->fill->snapshot)
			strbuf_printf(to, ": gets the data of %s", volume->fill->snapshot);
		else if (volume->fill)
			strbuf_puts(to, ": new, a copy");
		else if (volume->from_driver)
			strbuf_printf(to, ": converted from %s to %s",
				      volume_driver_names[volume->from_driver],
				      volume_driver_names[volume->driver]);
		else if (volume->from)
			strbuf_printf(to, ": moves from %s", volume->from);
		if (volume->snapshot)
			strbuf_puts(to, ", after a snapshot");
		if (volume->uncommitted)
			strbuf_printf(to,
				      ": existing, kept from deploy %s, which has not committed",
				      volume->uncommitted);
		strbuf_puts(to, "\n");
	}
}

/* The section is omitted if the only participant is ready. */
static void participants(const struct plan *plan, struct strbuf *to)
{
	if (plan->n_participants < 2 && (!plan->n_participants || !plan->participants[0].fetches))
		return;
	strbuf_puts(to, "  machines\n");
	for (size_t i = 0; i < plan->n_participants; i++) {
		const struct plan_participant *participant = &plan->participants[i];
		_cleanup_free_ char *fetches = strv_join(participant->fetches, ", ");

		strbuf_printf(to, "    %s %s%s\n", participant->machine,
			      participant->fetches ? "fetches " : "ready",
			      participant->fetches ? fetches : "");
	}
}

static void totals(const struct plan *plan, struct strbuf *to)
{
	size_t counts[4] = { 0 };

	for (size_t i = 0; i < plan->n_slots; i++)
		counts[plan->slots[i].action]++;
	if (!plan->changes && !plan->n_refusals)
		strbuf_puts(to, "  nothing to change\n");
	else
		strbuf_printf(to, "  %zu to start, %zu to replace, %zu to remove, %zu kept\n",
			      counts[SLOT_START], counts[SLOT_REPLACE], counts[SLOT_REMOVE],
			      counts[SLOT_KEEP]);
}

static char *refusal_line(const struct plan_refusal *refusal, const struct node *source)
{
	_cleanup_(strbuf_clear) struct strbuf text = STRBUF_INIT;
	const struct node *at = refusal->path ? node_nearest(source, refusal->path) : NULL;

	if (at)
		strbuf_printf(&text, "%s:%d:%d: ", at->file, at->line, at->column);
	strbuf_printf(&text, "%s%s%s%s%s", refusal->path ? refusal->path : "",
		      refusal->path ? ": " : "", refusal->message, refusal->hint ? "; " : "",
		      refusal->hint ? refusal->hint : "");
	return str_line(text.text);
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

void tree_plan(const struct plan *plan, const struct node *source, struct strbuf *to)
{
	_cleanup_(strbuf_clear) struct strbuf text = STRBUF_INIT;
	_cleanup_(strv_freep) char **lines = NULL, **refusals = tree_refusals(plan, source);

	if (plan->revision)
		strbuf_printf(&text, "namespace %s, from revision %lld (sequence %lld)\n", plan->ns,
			      (long long)plan->revision, (long long)plan->sequence);
	else
		strbuf_printf(&text, "namespace %s, nothing committed yet\n", plan->ns);
	slots(plan, &text);
	routes(plan, &text);
	volumes(plan, &text);
	participants(plan, &text);
	totals(plan, &text);
	for (char **warning = plan->warnings; warning && *warning; warning++) {
		_cleanup_free_ char *line = str_line(*warning);

		strbuf_printf(&text, "  warning: %s\n", line);
	}
	for (char **machine = plan->unreachable; machine && *machine; machine++)
		strbuf_printf(&text, "  warning: machine %s does not answer\n", *machine);
	for (char **refusal = refusals; refusal && *refusal; refusal++)
		strbuf_printf(&text, "  refused: %s\n", *refusal);
	lines = strv_split(text.text, "\n");
	for (char **line = lines; line && *line; line++) {
		_cleanup_free_ char *safe = terminal_text(*line);

		strbuf_printf(to, "%s\n", safe);
	}
}
