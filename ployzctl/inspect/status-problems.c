/* Derives the list of problems from the data that `ployzctl status` has gathered (pure). */
#include "ployzctl/inspect/inspect.h"
#include "ployzctl/older.h"

/* --- the store */

#define NEXT_ELECTION \
	"it may be electing a leader; if it is still down in 30 s, run `ployzctl quorum show`"

/* Returns the count `key` ("machines" or "reachable") from the status of a meshd, or 0 for other
 * daemons. */
static int64_t mesh_count(const struct observed *observed, const char *key)
{
	return json_integer_value(json_object_get(json_object_get(observed->answer, "mesh"), key));
}

/* Returns the quorum according to the local meshd, or NULL if that meshd does not answer. */
static struct quorum *status_quorum(const struct status *status)
{
	void *quorum = NULL;

	for (size_t i = 0; !quorum && i < status->n_observed; i++) {
		_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

		if (streq(status->observed[i].machine, status->ctl->local))
			codec_decode_new(&quorum_schema,
					 json_object_get(status->observed[i].answer, "quorum"),
					 CODEC_LENIENT, &quorum, &failure);
	}
	return quorum;
}

/* Whether the mesh reaches so many machines that a majority of the store's machines must be up. A
 * recovery is then refused, and not needed. */
static bool majority_is_up(const struct status *status, const struct quorum *quorum)
{
	for (size_t i = 0; quorum && i < status->n_observed; i++) {
		const struct observed *o = &status->observed[i];
		int64_t away = mesh_count(o, "machines") - mesh_count(o, "reachable");

		if (streq(o->machine, status->ctl->local) && mesh_count(o, "machines"))
			return 2 * away < (int64_t)quorum->n_seats;
	}
	return false;
}

static struct next_step outage_step(const struct status *status)
{
	_cleanup_(quorum_freep) struct quorum *quorum = status_quorum(status);
	_cleanup_(next_step_clear) struct next_step restart = next_restart("store");

	if (!quorum || quorum->n_seats <= 1)
		return next_step_new("on the machine that runs the store, %s", restart.text);
	if (majority_is_up(status, quorum))
		return next_step_new(NEXT_ELECTION);
	return next_step_new("run `ployzctl quorum show` to see which of its machines answer");
}

/* `what` is not repeated if `error` begins with it. The log of `unit` is the next step unless the
 * store is the cause. */
static void add_unread(const struct status *status, const char *check, const char *what,
		       const char *error, const char *unit, struct problem_list *problems)
{
	struct next_step next;

	if (!error)
		return;
	next = status->snapshot->mirror || status->leaderless
		       ? next_step_new("run `ployzctl quorum show` to check the store")
		       : next_log(unit);
	if (str_starts(error, what))
		problem_add(problems, PROBLEM_CHECK_FAILED, OBJECT_OF(check), next, "%s", error);
	else
		problem_add(problems, PROBLEM_CHECK_FAILED, OBJECT_OF(check), next, "%s: %s", what,
			    error);
}

static void store_problems(const struct status *status, struct problem_list *problems)
{
	const struct snapshot *snapshot = status->snapshot;

	if (snapshot->mirror)
		problem_add(problems, PROBLEM_STORE_UNREACHABLE, NULL, outage_step(status),
			    "store unreachable: using the local mirrors of machine %s",
			    status->ctl->local);
	for (char **error = snapshot->errors; error && *error; error++)
		problem_add(problems, PROBLEM_ENTRY_UNDECODABLE, OBJECT_OF(*error),
			    next_step_new("its last good entry stays in effect"), "%s", *error);
	add_unread(status, "deploys", "cannot read the deploy records", status->records_error,
		   "store", problems);
	for (char **error = status->records ? status->records->errors : NULL; error && *error;
	     error++)
		problem_add(problems, PROBLEM_ENTRY_UNDECODABLE, OBJECT_OF(*error), NEXT_NONE, "%s",
			    *error);
	if (!status->records_error)
		add_unread(status, "keys", "cannot check the keys of the machines",
			   status->keyring_error, "store", problems);
	if (!status->lacks_key) {
		add_unread(status, "leases", "cannot read the leases", status->leases_error,
			   "leased", problems);
		add_unread(status, "usage", "cannot read the store's usage", status->usage_error,
			   "meshd", problems);
	}
	for (size_t i = 0; status->usage && i < status->usage->n_streams; i++) {
		const struct stream_usage *stream = &status->usage->streams[i];

		if (stream->alarm)
			problem_add(problems, PROBLEM_STREAM_NEARLY_FULL, OBJECT_OF(stream->stream),
				    next_step_new("run `ployzctl store compact`"),
				    "stream %s nearly full: 80 %% of its limit or more is used",
				    stream->stream);
	}
}

/* --- daemons */

struct problem_list *status_reported(const struct observed *observed)
{
	struct problem_list *list;
	void *decoded = NULL;

	if (!json_is_array(json_object_get(observed->answer, "problems")) ||
	    codec_decode_new(&problem_list_schema, observed->answer, CODEC_LENIENT, &decoded,
			     NULL) < 0)
		return NULL;
	list = decoded;
	for (size_t i = 0; i < list->n_problems; i++)
		older_text_complete(&list->problems[i]);
	return list;
}

/* Whether --machine names a machine that is not in the cluster. */
static bool is_unknown_machine(const struct status *status, const char *machine)
{
	const struct snapshot *snapshot = status->snapshot;

	for (size_t i = 0; i < snapshot->n_members; i++)
		if (streq(snapshot->members[i]->id, machine))
			return false;
	return streq(status->ctl->options.machine, machine);
}

/* Whether the machine is down or disconnected, that is, none of its daemons answers. */
static bool is_unreachable(const struct status *status, const char *machine)
{
	size_t asked = 0;

	for (size_t i = 0; i < status->n_observed; i++) {
		if (!streq(status->observed[i].machine, machine))
			continue;
		if (status->observed[i].answer)
			return false;
		asked++;
	}
	return asked > 1;
}

/* Whether this machine can reach neither the store nor any other machine. Either the network has
 * failed, or the machine was removed while it was offline; the two cases cannot be distinguished
 * here. */
static bool is_isolated(const struct status *status)
{
	bool others = false;

	for (size_t i = 0; i < status->n_observed; i++) {
		const struct observed *o = &status->observed[i];

		if (mesh_count(o, "reachable") > 0)
			return false;
		if (streq(o->machine, status->ctl->local))
			continue;
		if (!is_unreachable(status, o->machine))
			return false;
		others = true;
	}
	return others && status->snapshot->mirror;
}

static bool stores_report_error(const struct status *status, const struct quorum *quorum)
{
	for (size_t i = 0; i < status->n_observed; i++) {
		const struct observed *o = &status->observed[i];

		if (quorum_seat(quorum, o->machine) &&
		    json_object_get(json_object_get(o->answer, "quorum"), "error"))
			return true;
	}
	return false;
}

char *status_store_summary(const struct status *status)
{
	_cleanup_(quorum_freep) struct quorum *quorum = status_quorum(status);
	_cleanup_(strv_freep) char **machines = snapshot_machines(status->snapshot);
	_cleanup_free_ char *seats = quorum ? quorum_machines(quorum) : NULL;
	size_t count = strv_count(machines), stores = 0;

	if (!quorum)
		return NULL;
	/* While the store is unreachable, a machine that does not answer may still be running. */
	if (status->snapshot->mirror && quorum_size(quorum) > 1)
		return xasprintf("the store runs on %s; this machine cannot use it", seats);
	if (stores_report_error(status, quorum) && quorum_size(quorum) > 1)
		return xasprintf("the store runs on %s; see its problems", seats);
	for (size_t i = 0; i < quorum->n_seats; i++)
		stores += !quorum->seats[i].leaving &&
			  !is_unreachable(status, quorum->seats[i].machine);
	/* Count only reachable machines, because `quorum set 3` needs three of them. */
	for (char **machine = machines; count > 2 && *machine; machine++)
		count -= is_unreachable(status, *machine);
	return quorum_observed_summary(quorum, count, stores);
}

/* Reports a machine that does not answer while the store works. Its volumes are named before the
 * advice to remove it. */
static void add_removable(const struct status *status, const char *machine, const char *detail,
			  struct problem_list *problems)
{
	_cleanup_(stakes_clear) struct stakes stakes = { NULL, 0, 0 };
	_cleanup_(strbuf_clear) struct strbuf steps = STRBUF_INIT;
	_cleanup_free_ char *volumes = NULL, *offers = shortfall_offers(&status->census, machine);

	for (size_t i = 0; i < status->snapshot->n_heads; i++)
		stakes_add(&stakes, status->snapshot->heads[i].head, machine);
	volumes = stakes_text(&stakes);
	strbuf_printf(&steps, "start the machine, or run `ployzctl doctor` there; ");
	if (offers)
		strbuf_printf(&steps, "if it is dead, %s; ", offers);
	if (stakes.instances)
		strbuf_printf(&steps, "`ployzctl machine drain %s` replaces its instances%s; ",
			      machine, stakes.binding ? " that have no volume there" : "");
	if (stakes.instances && shortfall_has_feature(&status->census, FEATURE_SCHEDULES))
		strbuf_printf(&steps, "after a minute, `ployzctl heal` replaces those that may run "
				      "twice, and leaves the machine active; ");
	problem_add(problems, PROBLEM_MACHINE_UNREACHABLE, OBJECT_OF(machine),
		    next_step_new("%sif it does not return, run `ployzctl machine rm --force %s`%s",
				  steps.text, machine, volumes ? ", which gives up that data" : ""),
		    "machine %s does not answer%s%s%s", machine, detail,
		    volumes ? ", and it holds " : "", volumes ? volumes : "");
}

/* Whether the machine takes no connection, although the local meshd gets echoes from all others. */
static bool is_filtered(const struct status *status, const char *machine)
{
	for (size_t i = 0; strv_contains(status->silent, machine) && i < status->n_observed; i++) {
		const struct observed *o = &status->observed[i];

		if (streq(o->machine, status->ctl->local) && mesh_count(o, "machines"))
			return mesh_count(o, "reachable") == mesh_count(o, "machines");
	}
	return false;
}

static void add_unreachable(const struct status *status, const char *machine,
			    struct problem_list *problems)
{
	_cleanup_(quorum_freep) struct quorum *quorum = status_quorum(status);
	const struct snapshot *snapshot = status->snapshot;
	const struct member *self = snapshot_member(snapshot, status->ctl->local);
	bool seat = quorum_seat(quorum, machine);
	_cleanup_free_ char *store =
		seat ? xasprintf(" (it runs one of the %zu stores)", quorum->n_seats) : NULL;

	/* The machine runs, and the path is reported with its own cure. */
	if (strv_contains(status->census.narrow, machine))
		return;
	if (self && self->life_cycle == MACHINE_REMOVED)
		problem_add(problems, PROBLEM_MACHINE_REMOVED, OBJECT_OF(status->ctl->local),
			    next_step_new("run the command on a member"),
			    "machine %s cannot reach any other machine: it was removed from the "
			    "cluster",
			    status->ctl->local);
	else if (is_filtered(status, machine))
		problem_add(problems, PROBLEM_MACHINE_FILTERED, OBJECT_OF(machine),
			    next_step_new("on that machine, accept all input on ployz-mesh, as "
					  "`ufw allow in on ployz-mesh` does"),
			    "machine %s answers echoes, but a firewall there drops connections "
			    "from the mesh",
			    machine);
	else if (is_isolated(status))
		problem_add(problems, PROBLEM_MACHINE_ISOLATED, OBJECT_OF(status->ctl->local),
			    next_step_new("check that no firewall blocks the mesh's UDP port "
					  "(51820 by default), then run `ployzctl machine ls` on "
					  "another machine; if the others have new addresses, run "
					  "`ployzctl machine endpoint MACHINE ADDRESS`; if all "
					  "other machines are lost, run `ployzctl recover` here"),
			    "machine %s cannot reach any other machine: its links are down, or it "
			    "was removed from the cluster",
			    status->ctl->local);
	else if (snapshot->mirror && majority_is_up(status, quorum))
		problem_add(problems, PROBLEM_CHECK_FAILED, OBJECT_OF("machines"),
			    outage_step(status),
			    "cannot query other machines: the store is unreachable");
	else if (seat && quorum->n_seats == 1)
		problem_add(problems, PROBLEM_MACHINE_UNREACHABLE, OBJECT_OF(machine),
			    next_step_new(
				    "restart the machine, or run `ployzctl recover` if it is lost"),
			    "machine %s does not answer (it runs the store)", machine);
	else if (seat && snapshot->mirror)
		problem_add(problems, PROBLEM_STORE_NO_QUORUM, NULL,
			    next_step_new("start the machines that `ployzctl quorum show` cannot "
					  "reach, or run `ployzctl recover` if they are lost"),
			    "the store has no quorum");
	else if (snapshot->mirror)
		problem_add(
			problems, PROBLEM_CHECK_FAILED, OBJECT_OF("machines"),
			next_step_new(
				"run `ployzctl machine rtt %s` to see which machines are reachable",
				status->ctl->local),
			"cannot query other machines: the store is unreachable");
	else
		add_removable(status, machine, seat ? store : ": its instances receive no traffic",
			      problems);
}

/* Makes a step say so if it must be taken on another machine. */
static struct next_step on_machine(const struct status *status, const char *machine,
				   struct next_step next)
{
	if (next.text && next.local && !streq(machine, status->ctl->local)) {
		_cleanup_free_ char *text = next.text;

		next.text = xasprintf("on that machine, %s", text);
	}
	return next;
}

static void add_unanswered(const struct status *status, const struct observed *o,
			   struct problem_list *problems)
{
	if (is_unknown_machine(status, o->machine))
		problem_add(problems, PROBLEM_MACHINE_UNKNOWN, OBJECT_OF(o->machine),
			    next_step_new("pass one of the machines listed above to --machine"),
			    "machine %s is not a member of the cluster", o->machine);
	else if (o->logged)
		problem_add(problems, PROBLEM_DAEMON_UNREACHABLE, OBJECT_OF(o->machine, o->daemon),
			    next_log(o->daemon), "%s of machine %s cannot start: %s", o->daemon,
			    o->machine, o->logged);
	else if (is_unreachable(status, o->machine) && !streq(o->machine, status->ctl->local))
		add_unreachable(status, o->machine, problems);
	else
		problem_add(problems, PROBLEM_DAEMON_UNREACHABLE, OBJECT_OF(o->machine, o->daemon),
			    on_machine(status, o->machine, next_restart(o->daemon)),
			    "%s of machine %s unreachable: %s", o->daemon, o->machine, o->error);
}

/* If the daemon's hint is to run `ployzctl status`, suggests reading the daemon's log instead. */
static void add_reported(const struct status *status, const struct observed *o,
			 const struct problem *problem, struct problem_list *problems)
{
	struct next_step next =
		problem->next && !problem->generic ? problem_next(problem) : next_log(o->daemon);

	problem_pass_on(problems, problem, o->machine, o->daemon,
			on_machine(status, o->machine, next), "%s of machine %s: %s", o->daemon,
			o->machine, problem->what);
}

static void firewall_problems(const struct status *status, struct problem_list *problems)
{
	const size_t first = problems->n_problems;

	problem_list_extend(problems, &status->firewalls);
	for (size_t i = first; i < problems->n_problems; i++) {
		struct problem *problem = &problems->problems[i];
		struct next_step next = problem->next ? problem_next(problem) : next_log("agentd");

		problem_set_next(problem, on_machine(status, problem->machine, next));
	}
}

/* An unreachable machine is listed once, not again for each gateway and resolver that reports
 * it. */
static void reported_problems(const struct status *status, const struct observed *o,
			      struct problem_list *problems)
{
	_cleanup_(problem_list_freep) struct problem_list *list = status_reported(o);

	if (!list)
		problem_add(problems, PROBLEM_DAEMON_OUTDATED, OBJECT_OF(o->machine, o->daemon),
			    next_step_new("upgrade Ployz on that machine"),
			    "%s of machine %s cannot report its problems: it runs an older version",
			    o->daemon, o->machine);
	for (size_t i = 0; list && i < list->n_problems; i++)
		if (!list->problems[i].peer || !is_unreachable(status, list->problems[i].peer))
			add_reported(status, o, &list->problems[i], problems);
}

/* meshd read its clock between `asked_usec` and `now_usec`, so only a time outside that interval
 * indicates skew. */
static void clock_problem(const struct status *status, const struct observed *o,
			  struct problem_list *problems)
{
	const char *text = json_string_value(json_object_get(o->answer, "time"));
	_cleanup_free_ char *difference = NULL;
	int64_t ahead, behind;
	uint64_t usec;

	if (!text || time_parse(text, &usec) < 0)
		return;
	ahead = (int64_t)(usec - status->now_usec);
	behind = (int64_t)(status->asked_usec - usec);
	if (MAX2(ahead, behind) <= CHECK_CLOCK_USEC)
		return;
	difference = duration_human((uint64_t)MAX2(ahead, behind));
	problem_add(problems, PROBLEM_CLOCK_SKEWED, OBJECT_OF(o->machine),
		    next_step_new(NEXT_CLOCK), "the clock of machine %s is %s %s the local clock",
		    o->machine, difference, ahead > 0 ? "ahead of" : "behind");
}

/* Once its time has passed, such a standby looks newer than it is. */
static void standby_date_problems(const struct status *status, struct problem_list *problems)
{
	for (size_t i = 0; i < status->census.n_standbys; i++) {
		const char *machine = status->census.standbys[i].machine;
		const struct volume_copy *copy = status->census.standbys[i].copy;
		const struct head_volume *record = shortfall_record(&status->census, copy);
		uint64_t taken_usec = 0;

		if (!record || streq(record->machine, machine) ||
		    !descent_is_standby(record, copy) ||
		    time_parse(copy->capture->taken, &taken_usec) < 0 ||
		    taken_usec <= status->now_usec + CHECK_CLOCK_USEC)
			continue;
		problem_add(problems, PROBLEM_STANDBY_MISDATED,
			    OBJECT_OF(copy->ns, copy->volume, machine),
			    next_step_new("if the clocks are right, run `ployzctl volume standby "
					  "%s/%s --on %s`",
					  copy->ns, copy->volume, machine),
			    "the standby of volume %s/%s on machine %s has an unknown age: its "
			    "time %s is in the future",
			    copy->ns, copy->volume, machine, copy->capture->taken);
	}
}

static void daemon_problems(const struct status *status, struct problem_list *problems)
{
	for (size_t i = 0; i < status->n_observed; i++) {
		const struct observed *o = &status->observed[i];

		if (o->answer)
			reported_problems(status, o, problems);
		else
			add_unanswered(status, o, problems);
		clock_problem(status, o, problems);
	}
}

/* Requests are routed through the store, so two machines can both answer while the link between
 * them is down. Unreachable machines are already listed and do not count here. */
static void link_problems(const struct status *status, struct problem_list *problems)
{
	int64_t unreachable = 0;

	for (size_t i = 0; i < status->n_observed; i++)
		unreachable += streq(status->observed[i].daemon, "meshd") &&
			       is_unreachable(status, status->observed[i].machine);
	for (size_t i = 0; i < status->n_observed; i++) {
		const struct observed *o = &status->observed[i];
		int64_t all = mesh_count(o, "machines"), reachable = mesh_count(o, "reachable");

		if (all > unreachable && reachable < all - unreachable)
			problem_add(problems, PROBLEM_LINKS_DOWN, OBJECT_OF(o->machine),
				    next_step_new("run `ployzctl machine rtt %s`", o->machine),
				    "machine %s can reach only %lld of %lld other machines",
				    o->machine, (long long)reachable, (long long)all);
	}
}

/* --- features */

/* A machine can lack a feature that is in use after a downgrade. */
static void feature_problems(const struct status *status, struct problem_list *problems)
{
	const struct snapshot *snapshot = status->snapshot;
	_cleanup_(support_clear) struct support support = { NULL, 0 };
	_cleanup_(pairs_free) struct pairs needs = { NULL, 0 };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	for (size_t i = 0; i < snapshot->n_heads; i++) {
		const struct head *head = snapshot->heads[i].head;
		_cleanup_free_ char *user = xasprintf("namespace %s", head->ns);

		for (char **name = head->features; name && *name; name++)
			if (!pairs_get(&needs, *name))
				pairs_add(&needs, *name, user);
	}
	for (size_t i = 0; needs.count && i < status->n_observed; i++) {
		const struct observed *o = &status->observed[i];
		const struct member *member = snapshot_member(snapshot, o->machine);
		const struct machine_facts *facts = snapshot_machine_facts(snapshot, o->machine);

		if (member && member_takes_part(member))
			support_add_status(&support, o->machine, o->answer,
					   facts ? facts->features : NULL);
	}
	if (support_check(&support, &needs, &failure) < 0)
		problem_add_failure(problems, PROBLEM_FEATURE_MISSING, NULL, &failure);
}

/* --- routes */

static const struct route_view *view_of(const struct route_list *list, const char *ns,
					const char *key)
{
	for (size_t i = 0; i < list->n_routes; i++)
		if (streq(list->routes[i].ns, ns) && streq(list->routes[i].key, key))
			return &list->routes[i];
	return NULL;
}

static bool slot_ready(const struct census *census, const struct slot *slot)
{
	const struct instance *fact =
		snapshot_instance(census->snapshot, slot->machine, slot->instance);

	return fact && fact->state == INSTANCE_READY && !fact->finished &&
	       shortfall_state(census, slot->machine, slot->instance).ready;
}

/* Whether the service has an instance that is ready now, and also according to the facts that the
 * gateway has applied, which end at sequence `facts`. */
static bool has_ready_instance(const struct census *census, const struct head_service *service,
			       int64_t facts)
{
	const struct snapshot *snapshot = census->snapshot;

	for (size_t i = 0; service && i < service->n_slots; i++)
		for (size_t j = 0; j < snapshot->n_instances; j++) {
			const struct snapshot_facts *entry = &snapshot->instances[j];

			if ((int64_t)entry->sequence <= facts &&
			    streq(entry->list->machine, service->slots[i].machine) &&
			    slot_ready(census, &service->slots[i]) &&
			    instances_find(entry->list, service->slots[i].instance))
				return true;
		}
	return false;
}

/* Checks one route on one gateway. Skips a gateway that has not applied the head yet, and a route
 * with an error, which routed reports itself. */
static void route_problem(const struct status *status, const struct observed_routes *routes,
			  const struct snapshot_head *at, const struct head_route *route,
			  struct problem_list *problems)
{
	const struct head *head = at->head;
	const struct route_view *view = view_of(routes->list, head->ns, route->key);
	const struct head_service *service = head_service(head, route->service);
	const struct watermark wanted = { .generation = status->snapshot->applied.generation,
					  .intent = (int64_t)at->sequence };

	if (!watermark_reached(&routes->list->applied, &wanted) || (view && view->error))
		return;
	if (!view)
		problem_add(problems, PROBLEM_ROUTE_MISSING,
			    OBJECT_OF(routes->machine, head->ns, route->key),
			    on_machine(status, routes->machine, next_log("routed")),
			    "route %s of namespace %s missing from the gateway on machine %s",
			    route->key, head->ns, routes->machine);
	else if (!route_ready(view) &&
		 has_ready_instance(&status->census, service, routes->list->applied.facts))
		problem_add(problems, PROBLEM_ROUTE_UNSERVED,
			    OBJECT_OF(routes->machine, head->ns, route->key),
			    next_step_new("run `ployzctl route ls`"),
			    "route %s of namespace %s not served by the gateway of machine %s: %s",
			    route->key, head->ns, routes->machine, route_state(view));
}

static void route_problems(const struct status *status, struct problem_list *problems)
{
	const struct snapshot *snapshot = status->snapshot;

	for (size_t i = 0; i < status->n_routes; i++) {
		const struct observed_routes *routes = &status->routes[i];

		for (size_t j = 0; routes->list && j < snapshot->n_heads; j++) {
			const struct snapshot_head *at = &snapshot->heads[j];

			for (size_t k = 0; k < at->head->n_routes; k++)
				route_problem(status, routes, at, &at->head->routes[k], problems);
		}
	}
}

/* --- deploys */

static const struct observed *leased_of(const struct status *status, const char *machine)
{
	for (size_t i = 0; i < status->n_observed; i++)
		if (streq(status->observed[i].daemon, "leased") &&
		    streq(status->observed[i].machine, machine))
			return &status->observed[i];
	return NULL;
}

/* The snapshot was read before leased answered, and the record was read afterwards. A deploy has
 * therefore lost its executor if it is in the snapshot, missing from the answer, and unfinished
 * according to the record. */
static bool is_orphan(const struct status *status, const struct deploy *record)
{
	const struct snapshot_head *at = snapshot_head(status->snapshot, record->ns);
	const struct observed *leased = leased_of(status, record->machine);

	if (!at || deploy_phase_is_end((enum deploy_phase)record->phase))
		return false;
	if (!(at->head->open && streq(at->head->open->deploy, record->deploy)) &&
	    !streq(at->head->deploy, record->deploy))
		return false;
	return leased ? leased->answer && !rollout_listed(leased->answer, record->deploy) : true;
}

static const struct deploy *record_of(const struct status *status, const char *deploy)
{
	for (size_t i = 0; status->records && i < status->records->count; i++)
		if (streq(status->records->items[i]->deploy, deploy))
			return status->records->items[i];
	return NULL;
}

/* Reports an open deploy that has no record, or that lost its lease before it could be closed. */
static void open_problem(const struct status *status, const struct head *head,
			 struct problem_list *problems)
{
	const struct observed *leased = head->open ? leased_of(status, head->open->machine) : NULL;
	const struct deploy *record = head->open ? record_of(status, head->open->deploy) : NULL;

	if (record && record->failure && record->failure->code == FAILURE_LEASE_LOST)
		problem_add(problems, PROBLEM_DEPLOY_LEASE_LOST,
			    OBJECT_OF(head->ns, record->deploy),
			    next_step_new("run `ployzctl deploy sweep %s`", head->ns),
			    "deploy %s of namespace %s lost its lease and is still open in the log",
			    record->deploy, head->ns);
	if (!head->open || !status->records || record ||
	    (leased && (!leased->answer || rollout_listed(leased->answer, head->open->deploy))))
		return;
	problem_add(problems, PROBLEM_DEPLOY_STOPPED, OBJECT_OF(head->ns, head->open->deploy),
		    next_step_new("run `ployzctl deploy sweep %s`", head->ns),
		    "deploy %s of namespace %s stopped: no leased is executing it",
		    head->open->deploy, head->ns);
}

/* Whether all gateways now serve the namespace's routes. The gateways' answers supersede the list
 * of unserved routes in the deploy's record. */
static bool gateways_serve(const struct status *status, const struct snapshot_head *at)
{
	const struct watermark wanted = { .generation = status->snapshot->applied.generation,
					  .intent = (int64_t)at->sequence };

	for (size_t i = 0; i < status->n_routes; i++) {
		const struct route_list *list = status->routes[i].list;

		if (!list || !watermark_reached(&list->applied, &wanted))
			return false;
		for (size_t j = 0; j < list->n_routes; j++)
			if (streq(list->routes[j].ns, at->head->ns) && list->routes[j].error)
				return false;
	}
	return status->n_routes > 0;
}

static void deploy_problem(const struct status *status, const struct deploy *record,
			   struct problem_list *problems)
{
	const struct snapshot_head *at = snapshot_head(status->snapshot, record->ns);
	bool current = at && streq(at->head->deploy, record->deploy);

	if (record->phase == DEPLOY_UNKNOWN)
		problem_add(problems, PROBLEM_DEPLOY_UNKNOWN, OBJECT_OF(record->ns, record->deploy),
			    next_step_new("run `ployzctl deploy attach %s`", record->deploy),
			    "deploy %s of namespace %s has an unknown outcome: the commit was not "
			    "acknowledged",
			    record->deploy, record->ns);
	if (record_pending(status->records, record))
		problem_add(
			problems, PROBLEM_DEPLOY_LEFTOVERS, OBJECT_OF(record->ns, record->deploy),
			next_step_new("run `ployzctl deploy sweep %s` when every machine answers",
				      record->ns),
			"deploy %s of namespace %s has a pending clean-up: %zu instance%s not "
			"removed",
			record->deploy, record->ns, record->n_left, record->n_left == 1 ? "" : "s");
	else if (record->phase == DEPLOY_DONE && record->n_left && current)
		problem_add(problems, PROBLEM_DEPLOY_LEFTOVERS,
			    OBJECT_OF(record->ns, record->deploy),
			    next_step_new("run `ployzctl deploy sweep %s`", record->ns),
			    "deploy %s of namespace %s left %zu instance%s behind", record->deploy,
			    record->ns, record->n_left, record->n_left == 1 ? "" : "s");
	for (char **route = current && !gateways_serve(status, at) ? record->unserved : NULL;
	     route && *route; route++)
		problem_add(problems, PROBLEM_DEPLOY_UNSERVED,
			    OBJECT_OF(record->ns, record->deploy, *route),
			    next_step_new("run `ployzctl route ls`"),
			    "deploy %s of namespace %s has an unserved route: %s", record->deploy,
			    record->ns, *route);
	if (is_orphan(status, record))
		problem_add(
			problems, PROBLEM_DEPLOY_STOPPED, OBJECT_OF(record->ns, record->deploy),
			next_step_new("run `ployzctl deploy attach %s`", record->deploy),
			"deploy %s of namespace %s stopped in phase %s: no leased is executing it",
			record->deploy, record->ns, deploy_phase_names[record->phase]);
}

struct problem_list *status_problems(const struct status *status)
{
	struct problem_list *problems = codec_new(&problem_list_schema);

	problem_list_extend(problems, &status->local);
	status_path_problems(status, problems);
	firewall_problems(status, problems);
	store_problems(status, problems);
	daemon_problems(status, problems);
	link_problems(status, problems);
	feature_problems(status, problems);
	custody_problems(&status->keyring, problems);
	route_problems(status, problems);
	status_tls_problems(status, problems);
	status_schedule_problems(status, problems);
	status_alert_problems(status, problems);
	shortfall_problems(&status->census, problems);
	standby_date_problems(status, problems);
	for (size_t i = 0; status->records && i < status->records->count; i++)
		deploy_problem(status, status->records->items[i], problems);
	for (size_t i = 0; i < status->snapshot->n_heads; i++)
		open_problem(status, status->snapshot->heads[i].head, problems);
	return problems;
}
