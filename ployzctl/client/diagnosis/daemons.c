/* Derives the problems of machines and their daemons from their answers to `ployzctl status`
 * (pure). */
#include "lib/daemon/check.h"
#include "ployzctl/client/diagnosis/diagnosis.h"
#include "ployzctl/core/screen.h"

/* --- the store's machines */

#define NEXT_ELECTION \
	"it may be electing a leader; if it is still down in 30 s, run `ployzctl quorum show`"

/* Returns the count `key` ("machines" or "reachable") from the status of a meshd, or 0 for other
 * daemons. */
static int64_t mesh_count(const struct observed *observed, const char *key)
{
	return json_integer_value(json_object_get(json_object_get(observed->answer, "mesh"), key));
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

struct next_step status_outage_step(const struct status *status)
{
	_cleanup_(quorum_freep) struct quorum *quorum = status_quorum(status);
	_cleanup_(next_step_clear) struct next_step restart = next_restart("store");

	if (!quorum || quorum->n_seats <= 1)
		return next_step_new("on the machine that runs the store, %s", restart.text);
	if (majority_is_up(status, quorum))
		return next_step_new(NEXT_ELECTION);
	return next_step_new("run `ployzctl quorum show` to see which of its machines answer");
}

/* --- daemons */

struct problem_list *status_reported(const struct observed *observed)
{
	void *decoded = NULL;

	if (!json_is_array(json_object_get(observed->answer, "problems")) ||
	    codec_decode_new(&problem_list_schema, observed->answer, CODEC_LENIENT, &decoded,
			     NULL) < 0)
		return NULL;
	return decoded;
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
		if (o->answer)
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
	/* Does not count the running stores while the store is unreachable, because a machine that
	 * does not answer may then still be running. */
	if (status->snapshot->mirror && quorum_size(quorum) > 1)
		return xasprintf("the store runs on %s; this machine cannot use it", seats);
	if (stores_report_error(status, quorum) && quorum_size(quorum) > 1)
		return xasprintf("the store runs on %s; see its problems", seats);
	for (size_t i = 0; i < quorum->n_seats; i++)
		stores += !quorum->seats[i].leaving &&
			  !status_is_unreachable(status, quorum->seats[i].machine);
	/* Count only reachable machines, because `quorum set 3` needs three of them. */
	for (char **machine = machines; count > 2 && *machine; machine++)
		count -= status_is_unreachable(status, *machine);
	return quorum_observed_summary(quorum, count, stores);
}

/* Returns the branches that have services and a volume on the machine, or NULL if another namespace
 * uses the machine too. */
static char **only_branches_on(const struct snapshot *snapshot, const char *machine)
{
	_cleanup_(strv_freep) char **branches = NULL;

	for (size_t i = 0; i < snapshot->n_heads; i++) {
		const struct head *head = snapshot->heads[i].head;
		_cleanup_(volume_loss_clear) struct volume_loss loss = { NULL, 0, 0 };

		volume_loss_add(&loss, head, machine);
		if (!head->lineage && (loss.volumes || loss.instances))
			return NULL;
		if (loss.volumes && head->n_services)
			strv_push(&branches, xstrdup(head->ns));
	}
	return steal(branches);
}

/* The removal of a machine cannot be undone. It is advised only when nothing else is left to do,
 * and is not needed to end the problems of a branch. */
static struct next_step dead_machine_step(const struct status *status, const char *machine,
					  bool has_volumes)
{
	const struct remedies remedies = readiness_remedies(&status->workload, machine);
	_cleanup_(strv_freep) char **branches = only_branches_on(status->snapshot, machine);
	_cleanup_free_ char *offers = remedies.data, *others = NULL;
	const char *lead = offers ? "; for its other instances," : "if it is dead,";
	struct strbuf steps = STRBUF_INIT;

	if (branches && !offers && !remedies.has_instances) {
		others = screen_names(branches + 1);
		return next_step_new(
			"start the machine, or remove branch %s with `ployzctl ns rm %s`%s%s",
			branches[0], branches[0], branches[1] ? ", and likewise " : "", others);
	}
	strbuf_printf(&steps, "start the machine, or run `ployzctl doctor` there; ");
	if (offers)
		strbuf_printf(&steps, "if it is dead, %s", offers);
	if (remedies.has_instances && !remedies.has_failover)
		strbuf_printf(&steps, "%s run `ployzctl failover %s`", lead, machine);
	if (!remedies.has_instances && !offers)
		strbuf_printf(&steps,
			      "if it does not return, run `ployzctl machine rm --force %s`%s",
			      machine, has_volumes ? ", which gives up that data" : "");
	return (struct next_step){ .text = strbuf_steal(&steps) };
}

/* Reports a machine that does not answer while the store works, and names its volumes. */
static void add_removable(const struct status *status, const char *machine, const char *detail,
			  struct problem_list *problems)
{
	_cleanup_(volume_loss_clear) struct volume_loss loss = { NULL, 0, 0 };
	_cleanup_free_ char *volumes = NULL;

	for (size_t i = 0; i < status->snapshot->n_heads; i++)
		volume_loss_add(&loss, status->snapshot->heads[i].head, machine);
	volumes = volume_loss_text(&loss);
	problem_add(problems, PROBLEM_MACHINE_UNREACHABLE, OBJECT_OF(machine),
		    dead_machine_step(status, machine, volumes), "machine %s does not answer%s%s%s",
		    machine, detail, volumes ? ", and it holds " : "", volumes ? volumes : "");
}

/* Returns the step for a machine that does not answer although the store works and the machine may
 * be reachable. */
static struct next_step silent_step(const struct status *status, const struct liveness *liveness)
{
	_cleanup_free_ char *witnesses = machines_phrase(liveness->silent);

	if (status_stores_are_apart(status))
		return next_step_new("follow the step for the link between the stores, or run "
				     "`ployzctl doctor` there");
	if (liveness->silent)
		return next_step_new("start the machine, or make meshd answer on %s and run "
				     "`ployzctl doctor` again",
				     witnesses);
	return next_step_new("run `ployzctl doctor` there");
}

/* Returns the verb and the arguments that replace a lost store. The caller owns them. */
static char *recovery_of(const struct status *status)
{
	_cleanup_(strv_freep) char **machines = snapshot_machines(status->snapshot);
	_cleanup_(strbuf_clear) struct strbuf lost = STRBUF_INIT;

	for (char **machine = machines; machine && *machine; machine++)
		if (status_is_unreachable(status, *machine) &&
		    !status_reaches(status, status->ctl->local, *machine))
			strbuf_printf(&lost, " %s", *machine);
	if (lost.size)
		return xasprintf("failover%s", lost.text);
	return xstrdup("recover");
}

/* Returns the step for a silent machine of the store. The step may also name the link, because
 * without the store a broken link looks like a dead machine. */
static struct next_step store_machine_step(const struct status *status, const char *machine)
{
	_cleanup_free_ char *recovery = recovery_of(status);
	_cleanup_free_ char *restart =
		xasprintf("restart the machine, or run `ployzctl %s` if it is lost", recovery);

	if (status_reaches(status, status->ctl->local, machine))
		return next_step_new("%s", restart);
	return next_step_new("%s; if it runs, repair its link to machine %s", restart,
			     status->ctl->local);
}

static void add_unreachable(const struct status *status, const char *machine,
			    struct problem_list *problems)
{
	_cleanup_(quorum_freep) struct quorum *quorum = status_quorum(status);
	const struct snapshot *snapshot = status->snapshot;
	const struct member *self = snapshot_member(snapshot, status->ctl->local);
	_cleanup_(liveness_clear) struct liveness liveness =
		liveness_judge(&status->witnesses, machine);
	bool seat = quorum_seat(quorum, machine);
	_cleanup_free_ char *store =
		seat ? xasprintf(" (it runs one of the %zu stores)", quorum->n_seats) : NULL;
	_cleanup_free_ char *recovery = recovery_of(status);

	/* Skips a machine behind a path that drops large packets, because the machine runs and the
	 * path is reported as a separate problem. */
	if (strv_contains(status->workload.narrow, machine))
		return;
	if (self && self->life_cycle == MACHINE_REMOVED)
		problem_add(problems, PROBLEM_MACHINE_REMOVED, OBJECT_OF(status->ctl->local),
			    next_step_new("run the command on a member"),
			    "machine %s cannot reach any other machine: it was removed from the "
			    "cluster",
			    status->ctl->local);
	else if (strv_contains(status->silent, machine) &&
		 status_reaches(status, status->ctl->local, machine))
		problem_add(problems, PROBLEM_MACHINE_FILTERED, OBJECT_OF(machine),
			    next_step_new("on that machine, accept all input on ployz-mesh, as "
					  "`ufw allow in on ployz-mesh` does"),
			    "machine %s answers echoes, but a firewall there drops connections "
			    "from the mesh",
			    machine);
	else if (is_isolated(status))
		problem_add(problems, PROBLEM_MACHINE_ISOLATED, OBJECT_OF(status->ctl->local),
			    next_step_new("start the others, or check that no firewall blocks the "
					  "mesh's UDP port "
					  "(51820 by default), then run `ployzctl machine ls` on "
					  "another machine; if the others have new addresses, run "
					  "`ployzctl machine endpoint MACHINE ADDRESS`; if all "
					  "other machines are lost, run `ployzctl %s` here",
					  recovery),
			    "machine %s cannot reach any other machine: its links are down, or it "
			    "was removed from the cluster",
			    status->ctl->local);
	else if (!snapshot->mirror && liveness_may_be_reached(&liveness))
		problem_add(problems, PROBLEM_MACHINE_UNREACHABLE, OBJECT_OF(machine),
			    silent_step(status, &liveness), "machine %s does not answer, but %s",
			    machine, liveness.reason);
	else if (snapshot->mirror && majority_is_up(status, quorum))
		problem_add(problems, PROBLEM_CHECK_FAILED, OBJECT_OF("machines"),
			    status_outage_step(status),
			    "cannot query other machines: the store is unreachable");
	else if (seat && quorum->n_seats == 1)
		problem_add(problems, PROBLEM_MACHINE_UNREACHABLE, OBJECT_OF(machine),
			    store_machine_step(status, machine),
			    "machine %s does not answer (it runs the store)", machine);
	else if (seat && snapshot->mirror)
		problem_add(problems, PROBLEM_STORE_NO_QUORUM, NULL,
			    next_step_new("start the machines that `ployzctl quorum show` cannot "
					  "reach, or run `ployzctl %s` if they are lost",
					  recovery),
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

struct next_step status_on_machine(const struct status *status, const char *machine,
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
	else if (status_is_unreachable(status, o->machine) &&
		 !streq(o->machine, status->ctl->local))
		add_unreachable(status, o->machine, problems);
	else
		problem_add(problems, PROBLEM_DAEMON_UNREACHABLE, OBJECT_OF(o->machine, o->daemon),
			    status_on_machine(status, o->machine, next_restart(o->daemon)),
			    "%s of machine %s unreachable: %s", o->daemon, o->machine, o->error);
}

/* If the daemon's hint is to run `ployzctl status`, suggests reading the daemon's log instead. */
static void add_reported(const struct status *status, const struct observed *o,
			 const struct problem *problem, struct problem_list *problems)
{
	struct next_step next =
		problem->next && !problem->generic ? problem_next(problem) : next_log(o->daemon);

	problem_pass_on(problems, problem, o->machine, o->daemon,
			status_on_machine(status, o->machine, next), "%s of machine %s: %s",
			o->daemon, o->machine, problem->what);
}

void status_firewall_problems(const struct status *status, struct problem_list *problems)
{
	const size_t first = problems->n_problems;

	problem_list_extend(problems, &status->firewalls);
	for (size_t i = first; i < problems->n_problems; i++) {
		struct problem *problem = &problems->problems[i];
		struct next_step next = problem->next ? problem_next(problem) : next_log("agentd");

		problem_set_next(problem, status_on_machine(status, problem->machine, next));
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
		if (!list->problems[i].peer ||
		    !status_is_unreachable(status, list->problems[i].peer))
			add_reported(status, o, &list->problems[i], problems);
}

/* meshd read its clock between `asked_usec` and `now_usec`, so only a time outside that interval
 * indicates skew. */
int64_t status_skew_usec(const struct status *status, const struct observed *o)
{
	const char *text = json_string_value(json_object_get(o->answer, "time"));
	uint64_t usec = 0;

	if (!text || time_parse(text, &usec) < 0)
		return 0;
	if (usec > status->now_usec)
		return (int64_t)(usec - status->now_usec);
	return usec < status->asked_usec ? -(int64_t)(status->asked_usec - usec) : 0;
}

static void clock_problem(const struct status *status, const struct observed *o,
			  struct problem_list *problems)
{
	const int64_t skew_usec = status_skew_usec(status, o);
	_cleanup_free_ char *difference = NULL;

	if (llabs(skew_usec) <= CHECK_CLOCK_USEC)
		return;
	difference = duration_human((uint64_t)llabs(skew_usec));
	problem_add(problems, PROBLEM_CLOCK_SKEWED, OBJECT_OF(o->machine),
		    next_step_new(NEXT_CLOCK), "the clock of machine %s is %s %s the local clock",
		    o->machine, difference, skew_usec > 0 ? "ahead of" : "behind");
}

void status_daemon_problems(const struct status *status, struct problem_list *problems)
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

/* Adds the strings of a list in a status to `names`, and returns whether it has any. */
static bool take_names(const json_t *object, const char *key, char ***names)
{
	const json_t *list = json_object_get(object, key);

	for (size_t i = 0; i < json_array_size(list); i++)
		if (json_is_string(json_array_get(list, i)))
			strv_push_unique(names,
					 xstrdup(json_string_value(json_array_get(list, i))));
	return json_array_size(list) > 0;
}

/* Notes the units that still run files which an update has replaced. Advises only a reload for the
 * gateway, because a reload executes HAProxy again, and drops no connection. */
static void note_libraries(const struct status *status, const char *machine,
			   struct problem_list *notes)
{
	_cleanup_(strv_freep) char **files = NULL;
	_cleanup_(strbuf_clear) struct strbuf units = STRBUF_INIT, command = STRBUF_INIT;
	_cleanup_free_ char *names = NULL;
	bool gateway = false;

	for (size_t i = 0; i < status->n_observed; i++) {
		const struct observed *o = &status->observed[i];

		if (!streq(o->machine, machine))
			continue;
		if (take_names(o->answer, "replaced", &files))
			strbuf_printf(&units, " ployz-%s", o->daemon);
		gateway |= take_names(json_object_get(o->answer, "haproxy"), "replaced", &files);
	}
	if (!files)
		return;
	if (gateway)
		strbuf_printf(&command, "systemctl reload ployz-gateway%s",
			      units.text ? " && " : "");
	if (units.text)
		strbuf_printf(&command, "systemctl restart%s", units.text);
	names = strv_join(files, ", ");
	problem_add(
		notes, PROBLEM_LIBRARIES_REPLACED, OBJECT_OF(machine),
		status_on_machine(status, machine,
				  next_local("run `%s` while no deploy is running", command.text)),
		"units of machine %s still run files that an update has replaced: %s", machine,
		names);
}

static void note_signals(const struct status *status, struct problem_list *notes)
{
	_cleanup_(strv_freep) char **services = NULL;

	for (size_t i = 0; i < status->n_observed; i++)
		take_names(status->observed[i].answer, "signals_denied", &services);
	for (char **service = services; service && *service; service++)
		problem_add(notes, PROBLEM_SIGNALS_DENIED, OBJECT_OF(*service),
			    next_step_new("run `ployzctl restart %s`; with a Podman service other "
					  "than ployz-podman, first set its runtime to runc",
					  *service),
			    "service %s runs with crun, so AppArmor may deny signals between its "
			    "processes",
			    *service);
}

void status_restart_notes(const struct status *status, struct problem_list *notes)
{
	_cleanup_(strv_freep) char **machines = NULL;

	note_signals(status, notes);
	/* Skips the notes about units in a development cluster, which has no units. */
	if (status->ctl->context.logs)
		return;
	for (size_t i = 0; i < status->n_observed; i++)
		strv_push_unique(&machines, xstrdup(status->observed[i].machine));
	for (char **machine = machines; machine && *machine; machine++)
		note_libraries(status, *machine, notes);
}
