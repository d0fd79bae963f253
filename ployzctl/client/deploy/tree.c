/* Formats a plan as a tree (pure). */
#include "lib/model/namespace/published.h"
#include "ployzctl/client/deploy/brief.h"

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

static const char *order_name(const struct plan_slot *slot)
{
	if (slot->signal_first && slot->update != UPDATE_STOP_FIRST)
		return "signal-first";
	return update_order_names[slot->update];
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
		strv_push(lines, xasprintf("        %s%s%s", order_name(slot),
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

static void routes(const struct plan *plan, bool brief, char ***lines)
{
	static const char *const route_signs[] = {
		[ROUTE_ADD] = "+", [ROUTE_KEEP] = "=", [ROUTE_CHANGE] = "~", [ROUTE_REMOVE] = "-"
	};

	if (plan->n_routes && !brief)
		strv_push(lines, xstrdup("  routes"));
	for (size_t i = 0; i < plan->n_routes; i++) {
		const struct plan_route *route = &plan->routes[i];

		if (brief && route->action == ROUTE_KEEP)
			continue;
		strv_push(lines, xasprintf(brief ? "  %s route %s%s%s" : "    %s %s%s%s",
					   route_signs[route->action], route->key,
					   route->service ? " to " : "",
					   route->service ? route->service : ""));
	}
}

static const char *port_sign(const struct published_port *port)
{
	if (!port->machines)
		return "-";
	if (!port->from && !port->to)
		return "=";
	return !port->from && strv_count(port->to) == strv_count(port->machines) ? "+" : "~";
}

static void ports(const struct plan *plan, bool brief, char ***lines)
{
	if (plan->n_ports && !brief)
		strv_push(lines, xstrdup("  published ports"));
	for (size_t i = 0; i < plan->n_ports; i++) {
		const struct published_port *port = &plan->ports[i];
		_cleanup_free_ char *text = published_text(port);

		/* The brief form leaves out a port that stays, and one that has a warning. */
		if (!brief || !port->from != !port->to)
			strv_push(lines, xasprintf(brief ? "  %s port %s" : "    %s %s",
						   port_sign(port), text));
	}
}

static void volumes(const struct plan *plan, bool brief, char ***lines)
{
	if (plan->n_volumes && !brief)
		strv_push(lines, xstrdup("  volumes"));
	for (size_t i = 0; i < plan->n_volumes; i++) {
		const struct plan_volume *volume = &plan->volumes[i];
		struct strbuf line = STRBUF_INIT;

		if (brief && !volume->new_ && !volume->from && !volume->fill &&
		    !volume->from_driver && !volume->snapshot && !volume->uncommitted)
			continue;
		strbuf_printf(&line, brief ? "  %s volume %s on %s%s" : "    %s %s on %s%s",
			      volume->new_   ? "+"
			      : volume->from ? "~"
			      : volume->fill ? "+"
					     : "=",
			      volume->name, volume->machine,
			      volume->new_ && !volume->source ? ": new, empty" : "");
		if (volume->source)
			strbuf_printf(&line, ": gets the data of %s", volume->source);
		else if (volume->fill && volume->fill->snapshot)
			strbuf_printf(&line, ": gets the data of %s",
				      fill_snapshot_text(volume->fill));
		else if (volume->fill)
			strbuf_puts(&line, volume->from ? ": gets the data of an old copy"
							: ": new, a copy");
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
	routes(plan, false, &lines);
	ports(plan, false, &lines);
	volumes(plan, false, &lines);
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

/* --- the short form */

/* The tag of a built image is a part of its id, which means nothing to the reader. */
static bool is_rebuild(const struct difference *d)
{
	return streq(d->field, "image") && d->from && d->to && str_starts(d->from, IMAGE_BUILT) &&
	       str_starts(d->to, IMAGE_BUILT);
}

static bool has_rebuild(const struct differences *all, const char *part)
{
	for (size_t i = 0; i < all->count; i++)
		if (streq(all->items[i].part, part) && is_rebuild(&all->items[i]))
			return true;
	return false;
}

static void brief_settings(const struct differences *all, char ***lines)
{
	_cleanup_free_ struct difference *others = NULL;
	_cleanup_(strv_freep) char **rebuilt = NULL, **changes = NULL;
	_cleanup_free_ char *names = NULL;
	size_t count = 0;

	for (size_t i = 0; i < all->count; i++) {
		const struct difference *d = &all->items[i];

		if (is_rebuild(d))
			strv_push(&rebuilt, xstrdup(d->part));
		else if (!streq(d->field, "digest") || !has_rebuild(all, d->part))
			*array_add(others, count) = *d;
	}
	names = strv_join(rebuilt, ", ");
	if (rebuilt)
		strv_push(lines, xasprintf("  ~ %s: another build of the image", names));
	changes = difference_lines(&(struct differences){ .items = others, .count = count },
				   DIFF_PLAN);
	for (char **line = changes; line && *line; line++)
		strv_push(lines, xasprintf("  %s", *line));
}

/* One line for the slots with the service and the action of `like`. */
static char *brief_slots(const struct plan *plan, const struct plan_slot *like)
{
	_cleanup_(strv_freep) char **places = NULL;
	_cleanup_free_ char *list = NULL;
	size_t count = 0;
	bool stops = false;

	for (size_t i = 0; i < plan->n_slots; i++) {
		const struct plan_slot *slot = &plan->slots[i];
		const char *machine = slot->machine ?: "no machine";

		if (slot->action != like->action || !streq(slot->service, like->service))
			continue;
		count++;
		stops |= slot->action == SLOT_REPLACE && slot->update == UPDATE_STOP_FIRST;
		if (slot->from && !streq(slot->from, machine))
			strv_push_unique(&places, xasprintf("%s (was on %s)", machine, slot->from));
		else
			strv_push_unique(&places, xstrdup(machine));
	}
	list = strv_join(places, ", ");
	return xasprintf("  %s %s: %s %zu on %s%s", signs[like->action], like->service,
			 slot_action_names[like->action], count, list, stops ? ", stop-first" : "");
}

/* Leaves out what only repeats that a machine does not answer. The question of a failover names the
 * ports that move, and its restarts follow by themselves. */
char **tree_warnings(const struct plan *plan, bool of_failover)
{
	char **warnings = NULL;

	for (size_t i = 0; i < plan->n_warning_details; i++) {
		const struct warning *warning = &plan->warning_details[i];
		const bool is_absence = warning_is(warning, WARNING_MACHINE_UNREACHABLE) ||
					warning_is(warning, WARNING_SLOT_ABANDONED);
		const bool is_usual = warning_is(warning, WARNING_PORT_MOVES) ||
				      warning_is(warning, WARNING_FOLLOWER_STALE);

		if (!(plan->unreachable && is_absence) && !(of_failover && is_usual))
			strv_push(&warnings, warning_text(warning));
	}
	return warnings;
}

char **tree_brief(const struct plan *plan)
{
	_cleanup_(strv_freep) char **warnings = tree_warnings(plan, false);
	char **lines = NULL;

	if (plan->revision)
		strv_push(&lines, xasprintf("namespace %s, from revision %lld", plan->ns,
					    (long long)plan->revision));
	else
		strv_push(&lines, xasprintf("namespace %s, nothing committed yet", plan->ns));
	brief_settings(&plan->differences, &lines);
	for (size_t i = 0; i < plan->n_slots; i++) {
		const struct plan_slot *slot = &plan->slots[i];

		if (slot->action != SLOT_KEEP)
			strv_push_unique(&lines, brief_slots(plan, slot));
		else if (slot->stays)
			strv_push_unique(&lines,
					 xasprintf("  = %s stays on %s: %s%s%s", slot->service,
						   slot->machine ?: "its machine", slot->stays,
						   slot->stays_hint ? "; " : "",
						   slot->stays_hint ?: ""));
	}
	routes(plan, true, &lines);
	ports(plan, true, &lines);
	volumes(plan, true, &lines);
	for (char **machine = plan->unreachable; machine && *machine; machine++)
		strv_push(&lines, xasprintf("  machine %s does not answer", *machine));
	for (char **warning = warnings; warning && *warning; warning++)
		strv_push(&lines, xasprintf("  warning: %s", *warning));
	return lines;
}
