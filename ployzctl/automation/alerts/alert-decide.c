/* Decides which problems are sent to which alert, from a check and the memory (pure). */
#include "ployzctl/automation/alerts/alerts.h"
#include "ployzctl/client/diagnosis/diagnosis.h"

/* These limits keep the memory below ALERT_MEMORY_MAX. Further problems of a kind are counted in
 * one entry, so that many problems of one kind hide no other kind. */
#define KIND_MAX 20
#define SINGLE_MAX 120
#define ENTRIES_MAX 200
#define OBJECT_BYTES 200
#define WHAT_BYTES 400
#define NEXT_BYTES 600
#define OTHERS "*" /* the object of such an entry */

/* The last message about a site must not be its recovery for long, if it fails again. */
#define SITE_HOLD_MS (2 * 60 * 1000)
#define CHECK_MIN_MS 2000 /* least interval of the checks */

/* A short outage of a webhook must not delay a message, so the first retries come with each regular
 * check. */
#define QUICK_RETRIES 4
#define QUICK_RETRY_MS 10000
#define BACKOFF_MAX_MS 300000
#define RETRY_AFTER_MAX_S 3600 /* a wrong header must not silence an alert for longer */

/* The test adds a link and a table on every machine, which is too much for every check. It also
 * shows whether a machine that has just stopped answering is behind a firewall. */
bool alert_tests_firewalls(const struct alert_memory *memory)
{
	for (size_t i = 0; i < memory->n_problems; i++) {
		const struct alert_problem *entry = &memory->problems[i];

		if (entry->present &&
		    (problem_kind_of(&entry->problem) == PROBLEM_FIREWALL_DROPS ||
		     problem_kind_of(&entry->problem) == PROBLEM_FIREWALL_UNTESTED ||
		     problem_kind_of(&entry->problem) == PROBLEM_MACHINE_FILTERED ||
		     (problem_kind_of(&entry->problem) == PROBLEM_MACHINE_UNREACHABLE &&
		      entry->wait_ms)))
			return true;
	}
	return !memory->firewalls_ms;
}

/* A new problem is sent only after a second check has found it. */
bool alert_plans_protection(const struct alert_memory *memory)
{
	for (size_t i = 0; i < memory->n_problems; i++) {
		const struct alert_problem *entry = &memory->problems[i];

		if (entry->present && !entry->open && !entry->wait_ms && !entry->hold_ms &&
		    problem_kind_source(problem_kind_of(&entry->problem)) == FOUND_IN_RISK)
			return true;
	}
	return !memory->protection_ms;
}

/* --- the alerts */

/* Forgets the alerts that were removed or replaced. Returns the other ones with a webhook. */
static char **keep_deliveries(struct alert_order *order)
{
	struct alert_memory *memory = &order->memory;
	char **names = NULL;
	size_t kept = 0;

	for (size_t i = 0; i < memory->n_deliveries; i++) {
		const struct alert *alert = NULL;

		for (size_t j = 0; j < order->n_targets; j++)
			if (alert_memory_delivery(memory, &order->targets[j].alert) ==
			    &memory->deliveries[i])
				alert = &order->targets[j].alert;
		if (alert && alert->webhook)
			strv_push(&names, xstrdup(alert->name));
		if (!alert)
			codec_clear(&alert_delivery_schema, &memory->deliveries[i]);
	}
	for (size_t i = 0; i < memory->n_deliveries; i++)
		if (memory->deliveries[i].name)
			memory->deliveries[kept++] = memory->deliveries[i];
	memory->n_deliveries = kept;
	return names;
}

/* A new alert gets the problems that are open. */
static void add_delivery(struct alert_memory *memory, const struct alert *alert)
{
	*array_add(memory->deliveries, memory->n_deliveries) =
		(struct alert_delivery){ .name = xstrdup(alert->name), .version = alert->version };
	for (size_t i = 0; alert->webhook && i < memory->n_problems; i++)
		if (memory->problems[i].open) {
			strv_push_unique(&memory->problems[i].owed, xstrdup(alert->name));
			strv_push_unique(&memory->problems[i].unaware, xstrdup(alert->name));
		}
}

/* Keeps the names that are in `list`, except for `but`. */
static void keep_names(char ***names, char *const *list, const char *but)
{
	_cleanup_(strv_freep) char **before = steal(*names);

	for (char **name = before; name && *name; name++)
		if (strv_contains(list, *name) && !streq(*name, but))
			strv_push(names, xstrdup(*name));
}

/* --- messages */

/* A paused site counts too, because the checks report no other problem for it. */
static bool fails_visitors(const struct problem *problem)
{
	return problem_harm_of(problem) <= HARM_ERRORS;
}

/* A failing site, a lost machine, and damage to any data but a branch's. */
static bool is_urgent(const struct alert_problem *entry)
{
	const enum problem_harm harm = problem_harm_of(&entry->problem);

	if (fails_visitors(&entry->problem))
		return !entry->redundant;
	return !entry->problem.branch &&
	       (harm == HARM_STORE || harm == HARM_LOSS || harm == HARM_MACHINE);
}

/* A chat gets no problem that a schedule will repair, and no end of one that it has never got. */
static bool is_left_out(const struct alert_problem *entry, const struct alert *alert)
{
	if (alert->format == ALERT_JSON || is_urgent(entry) ||
	    !strv_contains(entry->unaware, alert->name))
		return false;
	return !entry->open || entry->redundant || entry->problem.scheduled;
}

/* An undelivered end is not true while the problem is back. */
bool alert_is_owed(const struct alert_problem *entry, const struct alert *alert)
{
	return (entry->open || !entry->present) && strv_contains(entry->owed, alert->name) &&
	       !is_left_out(entry, alert);
}

/* The return of sites is sent at once when no other site fails, apart from those of branches. */
bool alert_is_postponed(const struct alert_memory *memory, const struct alert *alert)
{
	const struct alert_delivery *delivery = alert_memory_delivery(memory, alert);
	bool has_ended = false, is_open = false;

	if (!delivery || !delivery->quiet_ms)
		return false;
	for (size_t i = 0; i < memory->n_problems; i++) {
		const struct alert_problem *entry = &memory->problems[i];
		const bool is_owed = alert_is_owed(entry, alert);

		if (is_owed && entry->open && !entry->repeated && is_urgent(entry))
			return false;
		if (!fails_visitors(&entry->problem) || entry->redundant || entry->problem.branch)
			continue;
		is_open |= entry->open;
		has_ended |= is_owed && !entry->open;
	}
	return is_open || !has_ended;
}

int64_t alert_backoff_ms(int64_t failures, int64_t asked_s, int64_t elapsed_ms)
{
	const int64_t asked_ms = asked_s ? MIN2(asked_s, RETRY_AFTER_MAX_S) * 1000 + elapsed_ms : 0;
	int64_t ms = failures <= QUICK_RETRIES ? QUICK_RETRY_MS : ALERT_CHECK_MS;

	for (int64_t i = QUICK_RETRIES; i < failures && ms < BACKOFF_MAX_MS; i++)
		ms = MIN2(2 * ms, BACKOFF_MAX_MS);
	return MAX2(ms, asked_ms);
}

void alert_delivered(struct alert_memory *memory, const struct alert *alert, bool has_message)
{
	struct alert_delivery *delivery = alert_memory_delivery(memory, alert);

	if (alert_is_postponed(memory, alert))
		return;
	for (size_t i = 0; i < memory->n_problems; i++) {
		struct alert_problem *entry = &memory->problems[i];

		if (alert_is_owed(entry, alert) ||
		    (!entry->present && strv_contains(entry->owed, alert->name))) {
			keep_names(&entry->owed, entry->owed, alert->name);
			keep_names(&entry->unaware, entry->unaware, alert->name);
			entry->unshared = true;
		}
	}
	if (delivery && has_message && alert->format != ALERT_JSON)
		delivery->quiet_ms = ALERT_QUIET_MS;
}

/* --- the problems that a check has found */

/* Returns the text as `doctor` prints it, with the names of machines. */
static char *shown(const char *text, size_t max)
{
	_cleanup_free_ char *whole = text ? terminal_text(text) : NULL, *cut = NULL;

	if (!whole || strlen(whole) <= max)
		return steal(whole);
	cut = str_cut(whole, max - strlen("..."));
	return xasprintf("%s...", cut);
}

static char *bounded(const char *text)
{
	return text ? str_cut(text, OBJECT_BYTES) : NULL;
}

static bool has_room(const struct alert_memory *memory, const struct problem *problem)
{
	size_t count = 0;

	if (streq(problem->object, OTHERS))
		return memory->n_problems < ENTRIES_MAX;
	for (size_t i = 0; i < memory->n_problems; i++)
		count += streq(memory->problems[i].problem.kind, problem->kind);
	return count < KIND_MAX && memory->n_problems < SINGLE_MAX;
}

/* An open problem may need a moment to end after its cause, and stays folded meanwhile. */
static struct problem_cause *take_cause(struct alert_problem *entry, const struct problem *found)
{
	struct problem_cause *cause = NULL;

	if (!found->cause && entry->open && entry->problem.cause) {
		if (!entry->cause_ended)
			entry->wait_ms = ALERT_WAIT_MS;
		entry->cause_ended = true;
		return steal(entry->problem.cause);
	}
	entry->cause_ended = false;
	if (found->cause) {
		cause = codec_new(&problem_cause_schema);
		cause->kind = bounded(found->cause->kind);
		cause->object = bounded(found->cause->object);
	}
	return cause;
}

/* The errors of an outage that was sent stay in the gateways' counts for a while. */
bool alert_repeats_outage(const struct alert_memory *memory, const struct problem *problem)
{
	const struct problem outage = { .kind = (char *)problem_kind_name(PROBLEM_SITE_DOWN),
					.object = problem->object };
	const struct alert_problem *known = alert_memory_problem(memory, &outage);

	return problem_kind_of(problem) == PROBLEM_SITE_ERRORS && known &&
	       (known->open || known->hold_ms);
}

/* Returns false if the memory has no room for the problem. */
static bool take(struct alert_memory *memory, const struct problem *found,
		 const struct alert_findings *findings)
{
	_cleanup_(problem_freep) struct problem *copy = codec_new(&problem_schema);
	struct alert_problem *entry = NULL;

	*copy = (struct problem){ .what = shown(found->what, WHAT_BYTES),
				  .next = shown(found->next, NEXT_BYTES),
				  .kind = bounded(found->kind
							  ?: problem_kind_name(PROBLEM_UNKNOWN)),
				  .object = bounded(found->object),
				  .machine = bounded(found->machine),
				  .daemon = bounded(found->daemon),
				  .severity = found->severity,
				  .branch = bounded(found->branch),
				  .scheduled = found->scheduled,
				  .mergeable = found->mergeable };
	entry = alert_memory_problem(memory, copy);
	if (!entry && !has_room(memory, copy))
		return false;
	if (!entry)
		entry = array_add(memory->problems, memory->n_problems);
	copy->since = bounded(entry->present ? entry->problem.since : found->since ?: findings->now);
	if (!entry->present)
		entry->wait_ms = ALERT_WAIT_MS;
	copy->cause = take_cause(entry, found);
	entry->present = entry->found = true;
	entry->redundant = alert_repeats_outage(memory, copy);
	codec_clear(&problem_schema, &entry->problem);
	codec_copy_into(&problem_schema, &entry->problem, copy);
	return true;
}

static void take_others(struct alert_memory *memory, const struct problem_list *others,
			size_t first, const struct alert_findings *findings)
{
	struct problem problem = others->problems[first];
	_cleanup_free_ char *what = NULL;
	size_t count = 0;

	for (size_t i = 0; i < others->n_problems; i++) {
		if (!streq(others->problems[i].kind, problem.kind))
			continue;
		if (i < first)
			return;
		if (!others->problems[i].cause)
			problem.cause = NULL;
		count++;
	}
	what = xasprintf("%zu more of this kind, such as: %s", count, problem.what);
	take(memory,
	     &(struct problem){ .what = what,
				.next = (char *)"run `ployzctl doctor`",
				.kind = problem.kind,
				.cause = problem.cause,
				.object = (char *)OTHERS },
	     findings);
}

static void take_all(struct alert_memory *memory, const struct alert_findings *findings)
{
	_cleanup_(problem_list_clear) struct problem_list others = { NULL, 0 };

	for (size_t i = 0; i < memory->n_problems; i++)
		memory->problems[i].found = false;
	for (size_t i = 0; i < findings->problems->n_problems; i++) {
		struct problem *found = &findings->problems->problems[i];

		if (!take(memory, found, findings))
			problem_list_extend(&others, &(struct problem_list){ found, 1 });
	}
	for (size_t i = 0; i < others.n_problems; i++)
		take_others(memory, &others, i, findings);
}

/* --- the decision */

static bool is_worse(const struct alert_problem *entry)
{
	return entry->problem.severity > entry->severity;
}

static void announce(struct alert_problem *entry, bool open, char *const *alerts)
{
	/* An alert that has not got the previous end still knows the problem as open. */
	for (char *const *name = alerts; open && !entry->open && name && *name; name++)
		if (!strv_contains(entry->owed, *name))
			strv_push_unique(&entry->unaware, xstrdup(*name));
	entry->repeated = entry->open && open && !is_worse(entry);
	entry->severity = open ? MAX2(entry->severity, entry->problem.severity) : 0;
	entry->open = open;
	entry->unshared = true;
	entry->repeat_ms = ALERT_REPEAT_MS;
	if (open)
		entry->hold_ms = problem_is_site(&entry->problem) ? SITE_HOLD_MS : ALERT_HOLD_MS;
	strv_free(entry->owed);
	entry->owed = strv_copy(alerts);
}

/* A long pause is the price of a standby and no fault, so it is sent once. */
static bool is_reminder_due(const struct alert_problem *entry)
{
	return !entry->repeat_ms && problem_kind_of(&entry->problem) != PROBLEM_PAUSE_LONG;
}

static void judge(struct alert_problem *entry, const struct alert_findings *findings,
		  char *const *alerts)
{
	keep_names(&entry->owed, alerts, NULL);
	keep_names(&entry->unaware, alerts, NULL);
	if (entry->found && entry->cause_ended && !entry->wait_ms) {
		problem_cause_free(steal(entry->problem.cause));
		entry->cause_ended = false;
		announce(entry, true, alerts);
	} else if (entry->found) {
		if (entry->open ? is_worse(entry) || is_reminder_due(entry)
				: !entry->wait_ms && !entry->hold_ms)
			announce(entry, true, alerts);
	} else if (entry->present && !findings->is_hidden(&entry->problem, findings->userdata)) {
		entry->present = false;
		if (entry->open)
			announce(entry, false, alerts);
	}
}

static bool is_needed(const struct alert_problem *entry)
{
	return entry->present || entry->hold_ms ||
	       (entry->repeat_ms && (strv_count(entry->owed) || entry->unshared));
}

/* The next check is at the moment when a problem has lasted long enough. */
static int64_t next_check_ms(const struct alert_memory *memory, bool partial)
{
	int64_t ms = ALERT_CHECK_MS;

	for (size_t i = 0; i < memory->n_problems; i++) {
		const struct alert_problem *entry = &memory->problems[i];

		if (!entry->present || !entry->wait_ms)
			continue;
		ms = MIN2(ms, entry->wait_ms);
		if (partial)
			ms = MIN2(ms, ALERT_RETRY_MS);
	}
	return MAX2(ms, CHECK_MIN_MS);
}

void alert_decide(struct alert_order *order, const struct alert_findings *findings)
{
	struct alert_memory *memory = &order->memory;
	_cleanup_(strv_freep) char **alerts = keep_deliveries(order);
	size_t kept = 0;

	take_all(memory, findings);
	for (size_t i = 0; i < memory->n_problems; i++) {
		judge(&memory->problems[i], findings, alerts);
		if (is_needed(&memory->problems[i]))
			memory->problems[kept++] = memory->problems[i];
		else
			codec_clear(&alert_problem_schema, &memory->problems[i]);
	}
	memory->n_problems = kept;
	for (size_t i = 0; i < order->n_targets; i++)
		if (!alert_memory_delivery(memory, &order->targets[i].alert))
			add_delivery(memory, &order->targets[i].alert);
	memory->check_ms = next_check_ms(memory, findings->partial);
}
