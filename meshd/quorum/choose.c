/* Chooses the quorum change that fulfils a request, or explains why there is none (pure). */
#include "lib/model/cluster/nats-version.h"
#include "meshd/quorum/quorum.h"
#include "meshd/tracker/tracker.h"

struct choice {
	struct quorum_plan *plan;
	const struct quorum_request *request;
	const struct probed_machine *self;
	const struct probed_machine *named; /* the machine named in the request, or NULL */
	struct quorum *next;
	char *what; /* verb phrase for the error message "cannot …" */
	struct failure *failure;
};

static int refuse(struct choice *choice, enum failure_code code, const char *hint,
		  const char *format, ...) _printf_(4, 5);
static int refuse(struct choice *choice, enum failure_code code, const char *hint,
		  const char *format, ...)
{
	_cleanup_free_ char *reason = NULL;
	va_list args;

	va_start(args, format);
	reason = xvasprintf(format, args);
	va_end(args);
	return failure_set(choice->failure, code, hint, "cannot %s: %s", choice->what, reason);
}

/* --- new seats */

static bool is_listed(const struct choice *choice, const struct probed_machine *view)
{
	char *const *with = choice->request->with;

	return !strv_count(with) || strv_contains(with, view->machine) ||
	       strv_contains(with, view->name);
}

/* Sets `unfit` for every machine without a store. Returns the suitable machine with the fewest
 * neighbours in `quorum`, or NULL; *ret_forced receives the first that would be suitable with
 * --force. */
static struct probed_machine *judge_candidates(struct choice *choice, const struct quorum *quorum,
					       struct probed_machine **ret_forced)
{
	const struct quorum_plan *plan = choice->plan;
	struct probed_machine *fit = NULL;

	*ret_forced = NULL;
	for (size_t i = 0; i < plan->n_machines; i++) {
		struct probed_machine *view = &plan->machines[i];

		free(steal(view->unfit));
		if (quorum_seat(plan->current, view->machine) ||
		    quorum_seat(quorum, view->machine) || !is_listed(choice, view))
			continue;
		view->unfit = candidate_obstacle(plan, quorum, view);
		if (view->unfit)
			continue;
		view->unfit = candidate_objection(plan, quorum, view, choice->named);
		if (!view->unfit && (!fit || candidate_neighbours(plan, quorum, view).count <
						     candidate_neighbours(plan, quorum, fit).count))
			fit = view;
		if (!*ret_forced)
			*ret_forced = view;
	}
	return fit;
}

static int refuse_candidates(struct choice *choice, bool force_helps)
{
	_cleanup_(strbuf_clear) struct strbuf why = STRBUF_INIT;

	for (size_t i = 0; i < choice->plan->n_machines; i++) {
		const struct probed_machine *view = &choice->plan->machines[i];

		if (view->unfit)
			strbuf_printf(&why, "%smachine %s %s", why.size ? ", " : "", view->name,
				      view->unfit);
	}
	if (!why.size && strv_count(choice->request->with))
		return refuse(choice, FAILURE_REFUSED, "name more machines, or omit --with",
			      "--with names too few machines that do not already run a store");
	if (!why.size)
		return refuse(choice, FAILURE_REFUSED,
			      "add a machine with `ployzctl machine invite`",
			      "no other machine is available to run a store");
	return refuse(choice, FAILURE_REFUSED,
		      force_helps ? "fix the cause, or skip this check with --force"
				  : "fix the cause, or add another machine",
		      "%s", why.text);
}

static int add_seats(struct choice *choice, size_t count)
{
	struct quorum *next = choice->next;

	while (next->n_seats < count) {
		struct probed_machine *forced, *view = judge_candidates(choice, next, &forced);

		if (!view && choice->request->force)
			view = forced;
		if (!view)
			return refuse_candidates(choice, forced);
		array_add(next->seats, next->n_seats)->machine = xstrdup(view->machine);
	}
	return 0;
}

/* --- the seats that are kept */

static int merit(const struct choice *choice, const struct seat *seat)
{
	const struct probed_machine *view = quorum_plan_machine(choice->plan, seat->machine);
	bool shares = false;

	if (!view || !view->probe)
		return 0;
	shares = candidate_neighbours(choice->plan, choice->next, view).count;
	return 1 + 8 * is_listed(choice, view) +
	       4 * (view->life_cycle != MACHINE_DRAINING && !view->closed) +
	       2 * !(shares && view->zone) + !shares;
}

static void keep_seats(struct choice *choice, size_t count, const char *except)
{
	const struct quorum *current = choice->plan->current;
	struct quorum *next = choice->next;

	while (next->n_seats < count) {
		const struct seat *best = NULL;

		for (size_t i = 0; i < current->n_seats; i++) {
			const struct seat *seat = &current->seats[i];

			if (seat->leaving || streq(seat->machine, except) ||
			    quorum_seat(next, seat->machine))
				continue;
			if (!best || merit(choice, seat) > merit(choice, best))
				best = seat;
		}
		if (!best)
			return;
		codec_copy_into(&seat_schema, array_add(next->seats, next->n_seats), best);
	}
}

/* --- building the order for the coordinator */

static int64_t highest_generation(const struct choice *choice)
{
	int64_t own = MAX2(choice->self->probe->generation, choice->plan->current->generation),
		highest = own;

	for (size_t i = 0; i < choice->plan->n_machines; i++) {
		const struct store_probe *probe = choice->plan->machines[i].probe;

		if (probe && probe->generation - own <= GENERATIONS_AHEAD_MAX)
			highest = MAX2(highest, probe->generation);
	}
	return highest;
}

static struct quorum_order *make_order(struct choice *choice, enum quorum_method method,
				       const char *coordinator)
{
	const struct quorum *current = choice->plan->current;
	struct quorum_order *order = codec_new(&quorum_order_schema);
	struct quorum *next = steal(choice->next);

	order->method = method;
	order->coordinator = xstrdup(coordinator);
	order->revision = current->revision;
	order->next = next;
	/* One revision is skipped, because note_transition() uses it for the intermediate
	 * quorum. */
	next->revision = current->revision + 2;
	if (method == METHOD_MIGRATION || method == METHOD_RECOVERY) {
		next->generation = highest_generation(choice) + 1;
		for (size_t i = 0; i < next->n_seats; i++)
			free(steal(next->seats[i].id));
	} else {
		next->generation = current->generation;
		next->cluster = xstrdup(current->cluster);
	}
	return choice->plan->order = order;
}

static int require_store(struct choice *choice)
{
	if (choice->self->probe->usable)
		return 0;
	return refuse(
		choice, FAILURE_NO_QUORUM,
		"if a machine has just failed, repeat the command in 15 s; otherwise start the "
		"machines that run the store, and if most of them are lost, run `ployzctl recover`",
		"machine %s cannot use the store", choice->self->name);
}

static int refuse_silent_seats(struct choice *choice)
{
	return refuse(choice, FAILURE_UNREACHABLE, "run `ployzctl quorum show`",
		      "meshd does not answer on the machines that run the store");
}

/* Refuses the request if the stores that are kept cannot add a replica; see
 * candidate_other_series(). */
static int require_one_series(struct choice *choice)
{
	const struct quorum_plan *plan = choice->plan;
	const char *kept = candidate_first_answering(plan, choice->next);
	const struct probed_machine *view = kept ? quorum_plan_machine(plan, kept) : NULL,
				    *other = view ? candidate_other_series(plan, choice->next,
									   view->probe)
						  : NULL;

	if (!other)
		return 0;
	return refuse(choice, FAILURE_REFUSED,
		      "install the same version of nats-server on both machines",
		      "machine %s runs nats-server %s, but machine %s runs %s", view->name,
		      view->probe->nats_version, other->name, other->probe->nats_version);
}

/* A new store would get the series of its machine, and could not join the others. */
static int require_changed_stores(struct choice *choice)
{
	_cleanup_free_ char *step = xasprintf("run `ployzctl quorum set 1`, which changes its "
					      "series, and then `ployzctl quorum set %zu`",
					      quorum_size(choice->plan->current));

	for (size_t i = 0; i < choice->plan->n_machines; i++) {
		const struct probed_machine *view = &choice->plan->machines[i];

		if (quorum_seat(choice->next, view->machine) && store_probe_is_mixed(view->probe))
			return refuse(choice, FAILURE_REFUSED, step,
				      "machine %s has nats-server %s, but its store still runs %s",
				      view->name, view->probe->nats_version,
				      view->probe->store_version);
	}
	return 0;
}

/* Without the request RAFTZ, the change would stop half-way. */
static int require_raftz(struct choice *choice)
{
	for (size_t i = 0; i < choice->next->n_seats; i++) {
		const struct probed_machine *view =
			quorum_plan_machine(choice->plan, choice->next->seats[i].machine);
		const char *version = view && view->probe ? view->probe->nats_version : NULL;

		if (version && !nats_changes_seats(version))
			return refuse(choice, FAILURE_REFUSED,
				      "install nats-server " NATS_VERSION_SEATS " or newer there",
				      "machine %s runs nats-server %s, which cannot change the "
				      "machines of the store",
				      view->name, version);
	}
	return 0;
}

/* Chooses `count` seats, none of them on the machine `except` (may be NULL). */
static int choose_seats(struct choice *choice, size_t count, const char *except)
{
	const struct quorum *current = choice->plan->current;
	const char *coordinator;
	int r = require_store(choice);

	if (r < 0 || (count == current->n_seats && !except && !current->unfinished))
		return r;
	keep_seats(choice, count, except);
	r = require_one_series(choice);
	if (r == 0)
		r = add_seats(choice, count);
	if (r == 0 && count > 1 && current->n_seats > 1)
		r = require_raftz(choice) ?: require_changed_stores(choice);
	if (r < 0)
		return r;
	coordinator = candidate_first_answering(choice->plan,
						current->n_seats == 1 ? current : choice->next);
	if (!coordinator)
		return refuse_silent_seats(choice);
	make_order(choice, count == 1 || current->n_seats == 1 ? METHOD_MIGRATION : METHOD_SEATS,
		   coordinator);
	return 0;
}

static bool is_size(int64_t count)
{
	return count == 1 || count == 3 || count == QUORUM_MAX;
}

static bool lists_a_seat(const struct choice *choice)
{
	const struct quorum_plan *plan = choice->plan;

	for (size_t i = 0; i < plan->n_machines; i++)
		if (quorum_seat(plan->current, plan->machines[i].machine) &&
		    is_listed(choice, &plan->machines[i]))
			return true;
	return false;
}

static int choose_set(struct choice *choice)
{
	int64_t count = choice->request->count;

	choice->what = xasprintf("run the store on %lld machine%s", (long long)count,
				 count == 1 ? "" : "s");
	if (!is_size(count))
		return refuse(choice, FAILURE_INVALID, "choose 1, 3 or 5", "%s",
			      count == 2 || count == 4 ? "an even number tolerates no more "
							 "failures than the odd number below it"
						       : "that number is not supported");
	if ((size_t)count == choice->plan->current->n_seats && !lists_a_seat(choice))
		return refuse(choice, FAILURE_REFUSED,
			      "move a store with `ployzctl quorum replace MACHINE --with OTHER`",
			      "the number of stores would not change, so --with has no effect");
	return choose_seats(choice, (size_t)count, NULL);
}

static int require_seat(struct choice *choice)
{
	if (quorum_seat(choice->plan->current, choice->named->machine))
		return 0;
	return refuse(choice, FAILURE_REFUSED, "run `ployzctl quorum show` to list the stores",
		      "it has no store");
}

static int choose_replace(struct choice *choice)
{
	const struct quorum_plan *plan = choice->plan;
	size_t count = quorum_size(plan->current), left = 0;

	choice->what = xasprintf("move the store off machine %s", choice->named->name);
	if (require_seat(choice) < 0)
		return -EINVAL;
	for (size_t i = 0; i < plan->n_machines; i++)
		left += &plan->machines[i] != choice->named &&
			plan->machines[i].life_cycle != MACHINE_JOINING;
	while (choice->request->verb == QUORUM_VACATE && count > left && count > 2)
		count -= 2;
	return choose_seats(choice, count, choice->named->machine);
}

static int choose_step_down(struct choice *choice)
{
	const struct quorum *current = choice->plan->current;
	const char *coordinator = candidate_first_answering(choice->plan, current);

	choice->what = xasprintf("make machine %s step down", choice->named->name);
	if (require_seat(choice) < 0 || require_store(choice) < 0)
		return -EINVAL;
	if (current->n_seats == 1)
		return refuse(choice, FAILURE_REFUSED, "run `ployzctl quorum set 3` first",
			      "it has the only store");
	if (!coordinator)
		return refuse_silent_seats(choice);
	keep_seats(choice, QUORUM_MAX, NULL);
	make_order(choice, METHOD_STEP_DOWN, coordinator)->machine =
		xstrdup(choice->named->machine);
	return 0;
}

/* --- recovery */

/* Refuses the request unless the store is lost; `hint` is the next step to suggest if the store
 * still has a quorum. */
static int require_lost(struct choice *choice, const char *hint)
{
	const struct quorum_plan *plan = choice->plan;
	const struct store_probe *own = choice->self->probe;
	size_t running = 0;

	/* A store that has lost entries looks usable to machines that never saw those entries. */
	for (size_t i = 0; i < plan->n_machines; i++)
		if (plan->machines[i].probe && plan->machines[i].probe->contradicts)
			return 0;
	for (size_t i = 0; i < plan->n_machines; i++) {
		const struct probed_machine *view = &plan->machines[i];

		if (view->probe && view->probe->usable && !own->damaged)
			return refuse(choice, FAILURE_REFUSED, hint,
				      "it has a quorum, and machine %s can still use it",
				      view->name);
		running += view->probe && quorum_seat(plan->current, view->machine);
	}
	if (2 * running > plan->current->n_seats && !own->damaged &&
	    own->silent_usec < STORE_LOST_USEC)
		return refuse(choice, FAILURE_REFUSED,
			      "repeat the command if the store is still down in 30 s",
			      "a majority of its machines are running, so it may be "
			      "starting or electing a leader");
	return 0;
}

/* Whether the cluster is still in its state after `init`: one machine, no deploys and no
 * secrets. */
static bool is_empty(const struct quorum_plan *plan)
{
	return plan->n_machines == 1 && plan->n_streams == STREAMS_COUNT &&
	       !plan->streams[STREAMS_MANIFESTS].sequence &&
	       !plan->streams[STREAMS_SECRETS].sequence;
}

/* A backup may replace either its original store, if that store is lost, or the empty store of a
 * cluster with the same name. */
static int require_replaceable(struct choice *choice, const struct backup_ref *backup)
{
	const struct quorum_plan *plan = choice->plan;
	_cleanup_free_ char *hint =
		xasprintf("run `ployzctl init %s` on a new machine, and restore the backup there",
			  backup->cluster);

	if (streq(backup->store, plan->store))
		return require_lost(choice, hint);
	if (!streq(backup->cluster, plan->cluster))
		return refuse(
			choice, FAILURE_REFUSED, hint,
			"the backup belongs to cluster %s, but this machine belongs to cluster %s",
			backup->cluster, plan->cluster ? plan->cluster : "(unknown)");
	if (!is_empty(plan))
		return refuse(choice, FAILURE_REFUSED, hint,
			      "the backup belongs to another cluster named %s, and this cluster is "
			      "not empty",
			      backup->cluster);
	return 0;
}

static struct quorum_order *make_recovery(struct choice *choice)
{
	array_add(choice->next->seats, choice->next->n_seats)->machine =
		xstrdup(choice->self->machine);
	return make_order(choice, METHOD_RECOVERY, choice->self->machine);
}

static int choose_restore(struct choice *choice, const struct backup_ref *backup)
{
	struct quorum_order *order;

	choice->what = xstrdup("restore the store");
	if (require_replaceable(choice, backup) < 0)
		return -EINVAL;
	order = make_recovery(choice);
	order->backup = codec_copy(&backup_ref_schema, backup);
	order->next->generation = MAX2(order->next->generation, backup->generation + 1);
	return 0;
}

static int choose_recover(struct choice *choice)
{
	const char *hint = choice->plan->current->n_seats == 1
				   ? "run `ployzctl status`"
				   : "replace a lost store with `ployzctl quorum replace MACHINE`";
	struct quorum_order *order;

	if (choice->request->backup)
		return choose_restore(choice, choice->request->backup);
	choice->what = xstrdup("recover the store");
	if (require_lost(choice, hint) < 0)
		return -EINVAL;
	order = make_recovery(choice);
	for (size_t i = 0; i < STREAMS_COUNT; i++) {
		const struct probed_machine *source =
			choice->named ? choice->named
				      : quorum_plan_freshest(choice->plan, streams_rows[i].name,
							     choice->self);

		if (!streams_rows[i].mirrored)
			continue;
		if (choice->named && !probed_machine_mirror(source, streams_rows[i].name))
			return refuse(choice, FAILURE_REFUSED,
				      "name another machine, or omit --from",
				      "no mirror of %s is reachable on machine %s",
				      streams_rows[i].name, choice->named->name);
		if (!probed_machine_mirror(source, streams_rows[i].name))
			return refuse(choice, FAILURE_REFUSED,
				      "start another machine of the cluster, or run `ployzctl "
				      "restore FILE --key FILE`",
				      "no mirror of %s is reachable", streams_rows[i].name);
		pairs_add(&order->sources, streams_rows[i].name, source->machine);
	}
	return 0;
}

/* --- entry points */

static int choose_nothing(struct choice *choice)
{
	struct probed_machine *forced;

	judge_candidates(choice, choice->plan->current, &forced);
	return 0;
}

static const struct {
	int (*choose)(struct choice *choice);
	bool needs_machine;
} verbs[] = {
	[QUORUM_SHOW] = { choose_nothing, false },
	[QUORUM_SET] = { choose_set, false },
	[QUORUM_REPLACE] = { choose_replace, true },
	[QUORUM_VACATE] = { choose_replace, true },
	[QUORUM_STEP_DOWN] = { choose_step_down, true },
	[QUORUM_RECOVER] = { choose_recover, false },
};

static void choice_clear(struct choice *choice)
{
	quorum_free(choice->next);
	free(choice->what);
}

static int refuse_unknown(const char *machine, struct failure *failure)
{
	return failure_set(failure, FAILURE_NOT_FOUND, "run `ployzctl machine ls`",
			   "cannot find machine %s: no machine has this name or id",
			   machine ? machine : "''");
}

int choose_order(struct quorum_plan *plan, const struct quorum_request *request,
		 const char *machine, struct failure *failure)
{
	_cleanup_(choice_clear) struct choice choice = {
		.plan = plan,
		.request = request,
		.self = quorum_plan_machine(plan, machine),
		.named = quorum_plan_machine(plan, request->machine),
		.next = codec_new(&quorum_schema),
		.failure = failure,
	};

	if (!choice.named && (request->machine || verbs[request->verb].needs_machine))
		return refuse_unknown(request->machine, failure);
	for (char **with = request->with; with && *with; with++)
		if (!quorum_plan_machine(plan, *with))
			return refuse_unknown(*with, failure);
	if (!choice.self || !choice.self->probe)
		return failure_set(
			failure, FAILURE_NOT_READY, "run `ployzctl status`",
			"cannot examine the quorum: the local bus of machine %s does not answer",
			machine);
	if (choice.self->life_cycle == MACHINE_REMOVED && request->verb != QUORUM_SHOW)
		return failure_set(
			failure, FAILURE_REFUSED,
			"run the command on a machine that is still in the cluster",
			"cannot change the store: machine %s was removed from the cluster",
			choice.self->name);
	/* A recovery may be the only way to end a change that cannot continue. */
	if (plan->running && request->verb != QUORUM_RECOVER)
		return 0;
	return verbs[request->verb].choose(&choice);
}

static bool fits_method(const struct quorum *current, const struct quorum_order *order,
			const char *machine)
{
	const struct quorum *next = order->next;
	bool has_seat = quorum_seat(current, machine), gets_seat = quorum_seat(next, machine);
	bool migrates = next->generation > current->generation;

	if (order->backup && order->method != METHOD_RECOVERY)
		return false;
	switch ((enum quorum_method)order->method) {
	case METHOD_MIGRATION:
		if (current->n_seats == 1)
			return migrates && has_seat && (gets_seat || next->n_seats == 1);
		return migrates && has_seat && gets_seat && next->n_seats == 1;
	case METHOD_RECOVERY:
		return migrates && gets_seat && next->n_seats == 1;
	case METHOD_SEATS:
	case METHOD_STEP_DOWN:
		break;
	}
	return has_seat && gets_seat && current->n_seats > 1 && next->n_seats > 1 &&
	       next->generation == current->generation && streq(next->cluster, current->cluster);
}

int choose_check(const struct quorum *current, const struct quorum_order *order,
		 const char *machine, struct failure *failure)
{
	const struct quorum *next = order->next;
	bool named = next->cluster;

	if (order->revision != current->revision)
		return failure_set(
			failure, FAILURE_STALE, "repeat the command",
			"cannot change the quorum: it has changed since the plan was made");
	for (size_t i = 0; i < next->n_seats; i++)
		named &= next->seats[i].id && !next->seats[i].leaving;
	if (!named || !is_size((int64_t)next->n_seats) || next->revision != current->revision + 2 ||
	    !streq(order->coordinator, machine) || !fits_method(current, order, machine))
		return failure_set(
			failure, FAILURE_INVALID, "send the order that quorum.plan returns",
			"cannot change the quorum: the order is not valid for machine %s", machine);
	return 0;
}
