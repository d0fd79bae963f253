/* Finds the faulty links between machines, from the statuses of their meshds (pure). */
#include "ployzctl/client/diagnosis/diagnosis.h"

#include "lib/model/cluster/quorum.h"

/* After a machine with a store has died, the buses that used that store are silent for less than
 * this time. */
#define REATTACH_USEC (15 * 1000000LL)

/* --- what the meshds report */

/* Returns the status of the machine's meshd (borrowed), or NULL if it has not answered. */
static const json_t *meshd_of(const struct status *status, const char *machine)
{
	for (size_t i = 0; i < status->n_observed; i++)
		if (streq(status->observed[i].daemon, "meshd") &&
		    streq(status->observed[i].machine, machine))
			return status->observed[i].answer;
	return NULL;
}

static const json_t *mesh_of(const struct status *status, const char *machine)
{
	return json_object_get(meshd_of(status, machine), "mesh");
}

static json_int_t count_in(const json_t *mesh, const char *key)
{
	return json_integer_value(json_object_get(mesh, key));
}

/* Whether the meshd with this status reaches the machine. */
static bool reaches(const json_t *mesh, const char *machine)
{
	const json_t *unreachable = json_object_get(mesh, "unreachable");

	return unreachable && !json_object_get(unreachable, machine);
}

bool status_reaches(const struct status *status, const char *from, const char *to)
{
	return reaches(mesh_of(status, from), to);
}

/* Passes a meshd's report to the witnesses. Includes only the `unreported` machines, because a
 * machine whose meshd answers is known to be alive. */
static void take_report(struct witnesses *witnesses, const char *machine, const json_t *mesh,
			char *const *unreported)
{
	struct peer_list list = { NULL, 0 };

	for (; unreported && *unreported; unreported++)
		*array_add(list.peers, list.n_peers) = (struct peer_view){
			.machine = *unreported,
			.reachable = reaches(mesh, *unreported),
			.silent_usec = count_in(json_object_get(mesh, "unreachable"), *unreported),
		};
	witnesses_take(witnesses, machine, &list);
	free(list.peers);
}

void status_take_witnesses(struct status *status)
{
	struct witnesses *witnesses = &status->witnesses;
	_cleanup_(strv_freep) char **unreported = NULL;

	witnesses_begin(witnesses, status->ctl->local, status->snapshot);
	for (char **member = witnesses->members; member && *member; member++)
		if (!meshd_of(status, *member))
			strv_push(&unreported, xstrdup(*member));
	for (char **member = witnesses->members; member && *member; member++)
		if (!strv_contains(unreported, *member))
			take_report(witnesses, *member, mesh_of(status, *member), unreported);
	for (size_t i = 0; i < status->workload.n_responses; i++) {
		struct response *response = &status->workload.responses[i];
		_cleanup_(liveness_clear) struct liveness liveness = { .reason = NULL };

		if (!response->error)
			continue;
		liveness = liveness_judge(witnesses, response->machine);
		if (!status_is_unreachable(status, response->machine))
			response->presence = PRESENCE_ANSWERS;
		else if (liveness_may_be_reached(&liveness))
			response->presence = PRESENCE_SILENT;
	}
}

/* --- the links */

/* One machine, and the machines whose echoes it does not get although they run or may run. */
struct link_end {
	const char *machine;
	char **running, **unknown;
};
struct links {
	const struct status *status;
	struct quorum *quorum; /* NULL if the local meshd does not answer */
	struct link_end *ends;
	size_t n_ends;
};

static void links_clear(struct links *links)
{
	for (size_t i = 0; i < links->n_ends; i++) {
		strv_free(links->ends[i].running);
		strv_free(links->ends[i].unknown);
	}
	free(links->ends);
	quorum_free(links->quorum);
}

/* Whether a broken link would explain why the witnesses are silent. Without the store, no other
 * machine can be asked anyway. */
static bool hides_witnesses(const struct status *status, const struct liveness *liveness,
			    json_int_t silent_usec)
{
	for (char **witness = liveness->silent; witness && *witness; witness++)
		if (status_is_unreachable(status, *witness))
			return !status->snapshot->mirror && silent_usec >= REATTACH_USEC;
	return false;
}

static void add_end(struct links *links, const struct observed *o)
{
	const struct status *status = links->status;
	json_t *unreachable = json_object_get(json_object_get(o->answer, "mesh"), "unreachable");
	struct link_end end = { .machine = o->machine };
	const json_t *silent_usec = NULL;
	const char *peer = NULL;

	json_object_foreach (unreachable, peer, silent_usec) {
		_cleanup_(liveness_clear) struct liveness liveness =
			liveness_judge(&status->witnesses, peer);

		if (!strv_contains(status->witnesses.members, peer) ||
		    json_integer_value(silent_usec) < LIVENESS_SILENT_USEC)
			continue;
		if (liveness.state == LIVENESS_ALIVE || !status_is_unreachable(status, peer))
			strv_push(&end.running, xstrdup(peer));
		else if (hides_witnesses(status, &liveness, json_integer_value(silent_usec)))
			strv_push(&end.unknown, xstrdup(peer));
	}
	if (end.running || end.unknown)
		*array_add(links->ends, links->n_ends) = end;
}

static bool misses(const struct link_end *end, const char *machine)
{
	return strv_contains(end->running, machine) || strv_contains(end->unknown, machine);
}

/* Whether the link between two machines is down; with NULL for `b`, any link of `a`. */
static bool is_down(const struct links *links, const char *a, const char *b)
{
	for (size_t i = 0; i < links->n_ends; i++) {
		const struct link_end *end = &links->ends[i];

		if (streq(end->machine, a) && (!b || misses(end, b)))
			return true;
		if ((!b || streq(end->machine, b)) && misses(end, a))
			return true;
	}
	return false;
}

/* --- the machines on which the store would connect all others */

static bool may_keep_store(const struct links *links, char *const *chosen, const char *machine)
{
	const struct member *member = snapshot_member(links->status->snapshot, machine);
	_cleanup_(liveness_clear) struct liveness liveness =
		liveness_judge(&links->status->witnesses, machine);

	if (liveness.state != LIVENESS_ALIVE || strv_contains(chosen, machine) ||
	    member->life_cycle == MACHINE_DRAINING)
		return false;
	for (; chosen && *chosen; chosen++)
		if (is_down(links, *chosen, machine))
			return false;
	return true;
}

/* Returns machines that all reach each other: first those with a store, and of each kind first
 * those without a broken link. The caller owns the list. */
static char **connected_machines(const struct links *links)
{
	static const struct {
		bool seat, broken;
	} order[] = { { true, false }, { true, true }, { false, false }, { false, true } };
	char **chosen = NULL;

	for (size_t i = 0; i < ARRAY_SIZE(order); i++)
		for (char **member = links->status->witnesses.members; *member; member++)
			if (strv_count(chosen) < links->quorum->n_seats &&
			    (quorum_seat(links->quorum, *member) != NULL) == order[i].seat &&
			    is_down(links, *member, NULL) == order[i].broken &&
			    may_keep_store(links, chosen, *member))
				strv_push(&chosen, xstrdup(*member));
	return chosen;
}

/* Returns the only machine (borrowed) with a store that is not among `chosen`, or NULL. */
static const char *only_leaving(const struct quorum *quorum, char *const *chosen)
{
	const char *leaving = NULL;

	for (size_t i = 0; i < quorum->n_seats; i++) {
		if (strv_contains(chosen, quorum->seats[i].machine))
			continue;
		if (leaving)
			return NULL;
		leaving = quorum->seats[i].machine;
	}
	return leaving;
}

/* Returns the command that moves the stores, or NULL if none helps. The first machine with --with
 * coordinates the change, so the command must run where that machine answers. */
static char *move_stores(const struct links *links)
{
	_cleanup_(strv_freep) char **chosen = connected_machines(links);
	const char *leaving = only_leaving(links->quorum, chosen);
	const size_t found = strv_count(chosen);
	const bool replaces = leaving && found == links->quorum->n_seats;
	const size_t count = found >= 3 ? 3 : 1;
	struct strbuf text = STRBUF_INIT;

	if (!chosen || !quorum_seat(links->quorum, chosen[0]))
		return NULL;
	if (!replaces &&
	    (count == links->quorum->n_seats || (count == 1 && is_down(links, chosen[0], NULL))))
		return NULL;
	if (!meshd_of(links->status, chosen[0]))
		strbuf_printf(&text, "on machine %s, ", chosen[0]);
	if (replaces) {
		strbuf_printf(&text, "run `ployzctl quorum replace %s --with %s --with %s`",
			      leaving, chosen[0], chosen[found - 1]);
		return strbuf_steal(&text);
	}
	strbuf_printf(&text, "run `ployzctl quorum set %zu", count);
	for (size_t i = 0; i < count; i++)
		strbuf_printf(&text, " --with %s", chosen[i]);
	strbuf_puts(&text, count == 1 ? "`, which leaves one store" : "`");
	return strbuf_steal(&text);
}

/* --- the problems */

static bool separates_stores(const struct links *links, const struct link_end *end)
{
	const struct quorum *quorum = links->quorum;

	for (size_t i = 0; quorum_seat(quorum, end->machine) && i < quorum->n_seats; i++)
		if (misses(end, quorum->seats[i].machine))
			return true;
	return false;
}

static struct next_step step_of(const struct links *links, const struct link_end *end)
{
	static const char repair[] =
		"let these machines reach each other's mesh port (UDP 51820 by "
		"default); of two behind NAT, one needs a forwarded port";
	_cleanup_free_ char *command = separates_stores(links, end) ? move_stores(links) : NULL;

	if (command)
		return next_step_new("%sto restore the requests between all machines, %s; and %s",
				     end->running ? "" : "if it is not off: ", command, repair);
	return next_step_new("%s; `ployzctl machine rtt %s` shows the addresses that it tries",
			     repair, end->machine);
}

static void add_problem(const struct links *links, const struct link_end *end,
			struct problem_list *problems)
{
	const json_t *mesh = mesh_of(links->status, end->machine);
	char *const *peers = end->running ?: end->unknown;
	_cleanup_free_ char *names = machines_phrase(peers);
	const char *subject = peers[1] ? "links to" : "link to";
	const char *state = peers[1] ? "are down" : "is down";
	const char *doubt = peers[1] ? ", unless those are off" : ", unless that machine is off";

	problem_add(problems, PROBLEM_LINKS_DOWN, OBJECT_OF(end->machine), step_of(links, end),
		    "machine %s can reach only %lld of %lld other machines: its %s %s %s%s%s",
		    end->machine, (long long)count_in(mesh, "reachable"),
		    (long long)count_in(mesh, "machines"), subject, names, state,
		    end->running ? "" : doubt,
		    separates_stores(links, end)
			    ? ", so the machines on these stores cannot ask each other"
			    : "");
}

static void links_find(struct links *links)
{
	links->quorum = status_quorum(links->status);
	for (size_t i = 0; i < links->status->n_observed; i++)
		add_end(links, &links->status->observed[i]);
}

bool status_stores_are_apart(const struct status *status)
{
	_cleanup_(links_clear) struct links links = { .status = status };

	links_find(&links);
	for (size_t i = 0; i < links.n_ends; i++)
		if (separates_stores(&links, &links.ends[i]))
			return true;
	return false;
}

void status_link_problems(const struct status *status, struct problem_list *problems)
{
	_cleanup_(links_clear) struct links links = { .status = status };

	links_find(&links);
	for (size_t i = 0; i < links.n_ends; i++)
		add_problem(&links, &links.ends[i], problems);
}

/* --- paths that drop large packets, whose reports become one problem */

struct narrow {
	char **machines;
	json_int_t passes; /* the smallest size that passes on any of the paths */
};

static void narrow_clear(struct narrow *narrow)
{
	strv_free(narrow->machines);
}

static struct narrow narrow_of(const struct status *status)
{
	struct narrow narrow = { NULL, INT32_MAX };

	for (size_t i = 0; i < status->n_observed; i++) {
		const struct observed *o = &status->observed[i];
		const char *peer;
		json_t *size;

		json_object_foreach (json_object_get(json_object_get(o->answer, "mesh"), "narrow"),
				     peer, size) {
			strv_push_unique(&narrow.machines, xstrdup(o->machine));
			strv_push_unique(&narrow.machines, xstrdup(peer));
			narrow.passes = MIN2(narrow.passes, json_integer_value(size));
		}
	}
	return narrow;
}

char **status_narrow(const struct status *status)
{
	return narrow_of(status).machines;
}

void status_path_problems(const struct status *status, struct problem_list *problems)
{
	_cleanup_(narrow_clear) struct narrow narrow = narrow_of(status);
	_cleanup_free_ char *names = machines_phrase(narrow.machines);
	const bool all_named = strv_count(narrow.machines) <= MACHINES_NAMED_MAX;

	if (!narrow.machines)
		return;
	if (narrow.passes)
		problem_add(problems, PROBLEM_PATH_NARROW, OBJECT_OF(NUMBER_TEXT(narrow.passes)),
			    next_step_new("set `mtu = %lld` in /etc/ployz/ployz.conf on %s, and "
					  "run `systemctl restart ployz-meshd ployz-agentd` there",
					  (long long)narrow.passes,
					  all_named ? "these machines" : "every machine"),
			    "the network between %s drops large packets: the mesh carries "
			    "at most %lld bytes",
			    names, (long long)narrow.passes);
	else
		problem_add(problems, PROBLEM_PATH_NARROW, OBJECT_OF(NUMBER_TEXT(narrow.passes)),
			    next_step_new("make that network pass UDP packets of 1360 bytes"),
			    "the network between %s drops large packets: the mesh cannot "
			    "carry even its smallest MTU, 1280 bytes",
			    names);
}

struct quorum *status_quorum(const struct status *status)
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

bool status_is_unreachable(const struct status *status, const char *machine)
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
