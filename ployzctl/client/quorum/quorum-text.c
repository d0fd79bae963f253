/* Formats the state of the quorum as text (pure). */
#include "lib/store/streams.h"
#include "ployzctl/client/diagnosis/diagnosis.h"
#include "ployzctl/client/quorum/quorum.h"

#define MISSING_MAX 4 /* maximum number of missing subjects listed per mirror */

/* Whether no replica on this machine is current, according to the stream leaders. */
static bool store_is_stale(const struct quorum_plan *plan, const char *machine)
{
	for (size_t i = 0; i < plan->n_streams; i++) {
		const struct replica_view *replica =
			stream_view_replica(&plan->streams[i], machine);

		if (replica && replica->current)
			return false;
	}
	return plan->n_streams > 0;
}

size_t quorum_plan_stores(const struct quorum_plan *plan)
{
	size_t stores = 0;

	for (size_t i = 0; i < plan->n_machines; i++) {
		const struct probed_machine *view = &plan->machines[i];
		const struct seat *seat = quorum_seat(plan->current, view->machine);

		stores += view->probe && seat && !seat->leaving &&
			  !store_is_stale(plan, view->machine);
	}
	return stores;
}

char *quorum_plan_summary(const struct quorum_plan *plan, const char *except)
{
	const struct probed_machine *leaving = quorum_plan_machine(plan, except);
	size_t machines = 0;

	for (size_t i = 0; i < plan->n_machines; i++)
		machines += plan->machines[i].probe && &plan->machines[i] != leaving;
	return quorum_observed_summary(plan->current, machines, quorum_plan_stores(plan));
}

static size_t streams_led(const struct quorum_plan *plan, const char *machine)
{
	size_t count = 0;

	for (size_t i = 0; i < plan->n_streams; i++)
		count += streq(plan->streams[i].leader, machine);
	return count;
}

static const char *store_role(const struct quorum_plan *plan, const struct probed_machine *view)
{
	const struct seat *seat = quorum_seat(plan->current, view->machine);

	if (!seat)
		return NULL;
	if (seat->leaving)
		return "leaving";
	if (streams_led(plan, view->machine))
		return "leader";
	return view->probe ? "follower" : "unknown";
}

/* Each stream elects its own leader, so a machine is "leader" only if it leads all of them. */
static char *role_text(const struct quorum_plan *plan, const struct probed_machine *view)
{
	const char *role = store_role(plan, view);
	size_t led = streams_led(plan, view->machine);

	if (streq(role, "leader") && led < plan->n_streams && plan->current->n_seats > 1)
		return xasprintf("leads %zu of %zu streams", led, plan->n_streams);
	return xstrdup(role);
}

void quorum_machines_table(FILE *to, const struct quorum_plan *plan)
{
	static const char *const heading[] = { "MACHINE", "STORE", "ZONE", "RTT",
					       "FREE",	  "NATS",  "NOTE", NULL };
	_cleanup_(table_clear) struct table table;

	table_init(&table, heading);
	table.optional = "NATS,FREE,ZONE,RTT";
	for (size_t i = 0; i < plan->n_machines; i++) {
		const struct probed_machine *view = &plan->machines[i];
		const struct store_probe *probe = view->probe;
		_cleanup_free_ char *rtt =
			probe && view->rtt_usec
				? xasprintf("%.1f ms", (double)view->rtt_usec / 1000)
				: NULL;
		_cleanup_free_ char *disk_free = probe ? size_human(probe->room) : NULL;
		_cleanup_free_ char *role = role_text(plan, view);

		table_row(&table, view->name, role, view->zone, rtt, disk_free,
			  probe ? probe->nats_version : NULL,
			  probe ? view->unfit : "does not answer");
	}
	table_write(to, &table);
}

void quorum_streams_table(FILE *to, const struct quorum_plan *plan)
{
	static const char *const heading[] = { "STREAM",  "SEQUENCE", "LEADER", "REPLICAS",
					       "CURRENT", "LAG",      NULL };
	_cleanup_(table_clear) struct table table;

	table_init(&table, heading);
	table.optional = "SEQUENCE,REPLICAS";
	for (size_t i = 0; i < plan->n_streams; i++) {
		const struct stream_view *view = &plan->streams[i];
		_cleanup_free_ char *sequence = xasprintf("%lld", (long long)view->sequence);
		_cleanup_free_ char *replicas = xasprintf("%zu", view->n_replicas), *current = NULL,
				    *lag = NULL;
		size_t count = 0;
		int64_t most = 0;

		for (size_t k = 0; k < view->n_replicas; k++) {
			count += view->replicas[k].current;
			most = MAX2(most, view->replicas[k].lag);
		}
		current = xasprintf("%zu", count);
		lag = xasprintf("%lld", (long long)most);
		table_row(&table, view->stream, sequence, view->leader, replicas, current, lag);
	}
	table_write(to, &table);
}

char *quorum_order_text(const struct quorum_plan *plan)
{
	const struct quorum_order *order = plan->order;
	_cleanup_free_ char *from = quorum_machines(plan->current),
			    *to = quorum_machines(order->next);
	long long generation = (long long)order->next->generation;

	switch ((enum quorum_method)order->method) {
	case METHOD_MIGRATION:
		return xasprintf("migrate the store from %s to %s as generation %lld; writes are "
				 "paused during the migration",
				 from, to, generation);
	case METHOD_SEATS:
		if (streq(from, to))
			return xasprintf("finish moving the store to %s", to);
		return xasprintf("move the store from %s to %s", from, to);
	case METHOD_STEP_DOWN:
		return xasprintf("move the leaders off %s", order->machine);
	case METHOD_RECOVERY:
		break;
	}
	return xasprintf("create generation %lld of the store on %s", generation, to);
}

char *quorum_problem(const struct quorum_plan *plan)
{
	char *problem = NULL;

	if (plan->running)
		return xasprintf("machine %s is changing the quorum", plan->running->coordinator);
	if (plan->n_streams < STREAMS_COUNT)
		return xstrdup("the store has no quorum, or this machine cannot reach it");
	if (plan->current->unfinished)
		return xstrdup("a quorum change has not finished");
	for (size_t i = 0; i < plan->current->n_seats; i++) {
		const char *machine = plan->current->seats[i].machine;
		const struct probed_machine *view = quorum_plan_machine(plan, machine);

		if (!view || !view->probe)
			return xasprintf("machine %s, which runs a store, does not answer",
					 machine);
		if (!view->probe->usable)
			return xasprintf("machine %s cannot use the store", machine);
	}
	for (size_t i = 0; !problem && i < plan->n_streams; i++)
		problem = stream_view_problem(&plan->streams[i], plan->current);
	return problem;
}

/* --- recover */

/* Appends the subjects of the most recent PLOYZ_INTENT entries after `sequence` in the mirror
 * `fresher`. */
static void add_names(struct strbuf *text, const struct store_probe *fresher, int64_t sequence)
{
	const size_t prefix = strlen(INTENT_ALL) - 1;
	_cleanup_(strv_freep) char **names = NULL;
	size_t i = fresher->n_recent;

	for (;
	     i > 0 && fresher->recent[i - 1].sequence > sequence && strv_count(names) < MISSING_MAX;
	     i--) {
		const char *subject = fresher->recent[i - 1].subject;

		if (strlen(subject) <= prefix || strv_contains(names, subject))
			continue;
		strbuf_printf(text, "%s%s", names ? ", " : ": ", subject + prefix);
		strv_push(&names, xstrdup(subject));
	}
	if (names && fresher->recent[i].sequence > sequence + 1)
		strbuf_puts(text, ", ...");
}

/* Returns the last entry that a machine has seen in the mirror's generation and lacks, or 0. */
static int64_t last_seen(const struct quorum_plan *plan, const struct mirror_view *mirror)
{
	int64_t seen = 0;

	for (size_t i = 0; i < plan->n_machines; i++) {
		const struct mirror_view *other =
			probed_machine_mirror(&plan->machines[i], mirror->stream);

		if (other && other->generation == mirror->generation)
			seen = MAX2(seen, other->seen);
	}
	return seen;
}

/* Returns a machine whose mirror has taken entries after the store went back in time, or NULL. */
static const struct probed_machine *find_later_history(const struct quorum_plan *plan,
						       const struct mirror_view *mirror)
{
	for (size_t i = 0; i < plan->n_machines; i++) {
		const struct probed_machine *view = &plan->machines[i];
		const struct mirror_view *other = probed_machine_mirror(view, mirror->stream);

		if (other && other->generation == mirror->generation &&
		    !probed_machine_has_lost_history(view, mirror->stream) &&
		    other->time_usec > mirror->time_usec)
			return view;
	}
	return NULL;
}

static char *missing_text(const struct quorum_plan *plan, const struct probed_machine *view,
			  const struct mirror_view *mirror, const char *age)
{
	const struct probed_machine *best = quorum_plan_freshest(plan, mirror->stream, NULL);
	const struct mirror_view *freshest = probed_machine_mirror(best, mirror->stream);
	int64_t count = freshest->sequence - mirror->sequence;
	const int64_t lost = last_seen(plan, mirror) - mirror->sequence;
	const bool has_lost_history = probed_machine_has_lost_history(view, mirror->stream);
	const struct probed_machine *later = find_later_history(plan, mirror);
	struct strbuf text = STRBUF_INIT;

	if (freshest->generation > mirror->generation)
		return xasprintf("generation %lld (available on %s)",
				 (long long)freshest->generation, best->name);
	if (mirror->damaged)
		return xstrdup("some entries, because it is damaged");
	if (has_lost_history && later)
		return xasprintf("the entries since the store went back in time (available on %s)",
				 later->name);
	if (count <= 0 && !has_lost_history &&
	    probed_machine_has_lost_history(best, mirror->stream))
		return xasprintf("the entries that the store has lost (available on %s)",
				 best->name);
	if (count <= 0 && lost > 0)
		return xasprintf("%lld known entr%s that no mirror has, and any later ones",
				 (long long)lost, lost == 1 ? "y" : "ies");
	if (count <= 0)
		return age ? xasprintf("any entries from the last %s", age)
			   : xstrdup("any entries");
	strbuf_printf(&text, "%lld entr%s available on %s", (long long)count,
		      count == 1 ? "y" : "ies", best->name);
	if (streq(mirror->stream, STREAM_INTENT))
		add_names(&text, best->probe, mirror->sequence);
	return strbuf_steal(&text);
}

static void add_mirror(struct table *table, const struct quorum_plan *plan,
		       const struct probed_machine *view, const struct mirror_view *mirror,
		       uint64_t now_usec)
{
	_cleanup_free_ char *generation = xasprintf("%lld", (long long)mirror->generation);
	_cleanup_free_ char *sequence = xasprintf("%lld", (long long)mirror->sequence);
	_cleanup_free_ char *written =
		mirror->time_usec ? time_format((uint64_t)mirror->time_usec) : NULL;
	_cleanup_free_ char *age = age_of(written, now_usec);
	_cleanup_free_ char *missing = missing_text(plan, view, mirror, age);
	bool used = streq(pairs_get(&plan->order->sources, mirror->stream), view->machine);

	table_row(table, mirror->stream, view->name, generation, sequence, age, used ? "yes" : "no",
		  missing);
}

void recover_table(FILE *to, const struct quorum_plan *plan, uint64_t now_usec)
{
	static const char *const heading[] = { "STREAM", "MIRROR", "GENERATION", "SEQUENCE",
					       "AGE",	 "USED",   "LACKS",	 NULL };
	_cleanup_(table_clear) struct table table;

	table_init(&table, heading);
	table.optional = "GENERATION,SEQUENCE";
	for (size_t i = 0; i < STREAMS_COUNT; i++)
		for (size_t k = 0; k < plan->n_machines; k++) {
			const struct mirror_view *mirror =
				probed_machine_mirror(&plan->machines[k], streams_rows[i].name);

			if (mirror)
				add_mirror(&table, plan, &plan->machines[k], mirror, now_usec);
		}
	table_write(to, &table);
}

/* --- upgrade */

static char *upgrade_note(const struct quorum_plan *plan, const struct probed_machine *view)
{
	if (!view->probe)
		return xstrdup("start it");
	if (!store_role(plan, view))
		return NULL;
	if (plan->current->n_seats == 1)
		return xstrdup("let running deploys finish: nothing can be changed while the store "
			       "restarts");
	return xasprintf("ployzctl quorum show && ployzctl quorum step-down %s", view->name);
}

const struct probed_machine **upgrade_order(const struct quorum_plan *plan)
{
	static const char *const roles[] = { NULL, "leaving", "unknown", "follower", "leader" };
	const struct probed_machine **order = xcalloc(plan->n_machines + 1, sizeof(void *));
	size_t count = 0;

	for (size_t i = 0; i < ARRAY_SIZE(roles); i++)
		for (size_t k = 0; k < plan->n_machines; k++)
			if (streq(store_role(plan, &plan->machines[k]), roles[i]))
				order[count++] = &plan->machines[k];
	return order;
}

void upgrade_table(FILE *to, const struct quorum_plan *plan)
{
	static const char *const heading[] = { "MACHINE",	   "PLOYZ", "NATS", "STORE",
					       "BEFORE UPGRADING", NULL };
	_cleanup_free_ const struct probed_machine **order = upgrade_order(plan);
	_cleanup_(table_clear) struct table table;

	table_init(&table, heading);
	table.optional = "NATS";
	for (size_t i = 0; order[i]; i++) {
		const struct probed_machine *view = order[i];
		_cleanup_free_ char *note = upgrade_note(plan, view), *role = role_text(plan, view);

		table_row(&table, view->name, view->probe ? view->probe->version : NULL,
			  view->probe ? view->probe->nats_version : NULL, role, note);
	}
	table_write(to, &table);
}
