/* Judges the versions and the errors of the nats-servers that the meshds report (pure). */
#include "lib/model/cluster/nats-version.h"
#include "ployzctl/client/diagnosis/diagnosis.h"

/* How long a problem must last before the store counts as stuck. An election after a start takes
 * about 10 s. */
#define STUCK_USEC (30 * 1000000ULL)

struct running_version {
	const char *version; /* borrowed from a status */
	char **machines;
};

/* In ascending order. */
struct running_versions {
	struct running_version *list;
	size_t count;
};

static void running_versions_clear(struct running_versions *versions)
{
	for (size_t i = 0; i < versions->count; i++)
		strv_free(versions->list[i].machines);
	free(versions->list);
}

static void add_server(struct running_versions *versions, const char *version, const char *machine)
{
	size_t i = 0;

	if (!version)
		return;
	while (i < versions->count && !streq(versions->list[i].version, version))
		i++;
	if (i == versions->count)
		*array_add(versions->list, versions->count) =
			(struct running_version){ version, NULL };
	strv_push_unique(&versions->list[i].machines, xstrdup(machine));
}

static int compare_versions(const void *a, const void *b)
{
	return strverscmp(((const struct running_version *)a)->version,
			  ((const struct running_version *)b)->version);
}

/* Returns the running versions with their machines. Omits a machine with an older meshd, which
 * reports no versions. */
static struct running_versions find_versions(const struct status *status)
{
	struct running_versions versions = { NULL, 0 };

	for (size_t i = 0; i < status->n_observed; i++) {
		const struct observed *observed = &status->observed[i];
		const json_t *servers = json_object_get(observed->answer, "nats_versions");
		const char *bus = json_string_value(json_object_get(servers, "bus"));
		const char *store = json_string_value(json_object_get(servers, "store"));

		add_server(&versions, bus, observed->machine);
		add_server(&versions, store, observed->machine);
	}
	if (versions.count > 1)
		qsort(versions.list, versions.count, sizeof(*versions.list), compare_versions);
	return versions;
}

static bool is_mixed(const struct running_versions *versions)
{
	return versions->count > 1 &&
	       !nats_same_series(versions->list[0].version,
				 versions->list[versions->count - 1].version);
}

/* Returns text such as `2.10.27 on machine a; 2.15.1 on machines b, c`. The caller owns it. */
static char *versions_text(const struct running_versions *versions)
{
	struct strbuf text = STRBUF_INIT;

	for (size_t i = 0; i < versions->count; i++) {
		_cleanup_free_ char *machines = machines_phrase(versions->list[i].machines);

		strbuf_printf(&text, "%s%s on %s", i ? "; " : "", versions->list[i].version,
			      machines);
	}
	return strbuf_steal(&text);
}

static struct next_step change_step(const struct status *status, const char *otherwise)
{
	_cleanup_(quorum_freep) struct quorum *quorum = status_quorum(status);

	if (status->ctl->context.logs && quorum && quorum->n_seats > 1)
		return next_step_new(
			"with `ployzctl dev` started with a maintained nats-server first in $PATH, "
			"run `ployzctl quorum set 1` and then `ployzctl quorum set %zu`",
			quorum_size(quorum));
	if (status->ctl->context.logs)
		return next_step_new(
			"start `ployzctl dev` again with a maintained nats-server first "
			"in $PATH");
	return next_step_new("run `ployzctl upgrade run --nats-server`%s", otherwise);
}

/* Whether a meshd has reported a problem of this kind and with this text for a long time. */
static bool has_lasting(const struct status *status, const struct problem_list *reported,
			enum problem_kind kind, const char *text)
{
	for (size_t i = 0; reported && i < reported->n_problems; i++) {
		const struct problem *problem = &reported->problems[i];
		uint64_t since_usec = 0;

		if (streq(problem->kind, problem_kind_name(kind)) && strstr(problem->what, text) &&
		    problem->since && time_parse(problem->since, &since_usec) == 0 &&
		    since_usec + STUCK_USEC <= status->now_usec)
			return true;
	}
	return false;
}

static bool lacks_member(const struct snapshot *snapshot, const struct quorum *quorum)
{
	for (size_t i = 0; !snapshot->errors && i < quorum->n_seats; i++)
		if (!snapshot_member(snapshot, quorum->seats[i].machine))
			return true;
	return false;
}

/* Reports a store that a change of nats-server has emptied. One symptom is that all replicas wait
 * for a leader, because a replica that has lost entries does not become one; a server reports the
 * wait only while it is connected to a majority. The other symptom is a store that answers but
 * lacks members, because empty streams may elect a leader after another start. The check is in
 * ployzctl, because the daemons of such a cluster cannot be upgraded. */
static void check_emptied(const struct status *status, struct problem_list *problems)
{
	_cleanup_(quorum_freep) struct quorum *quorum = status_quorum(status);
	const char *symptom = NULL;
	size_t waiting = 0, unserved = 0;

	for (size_t i = 0; quorum && i < status->n_observed; i++) {
		const struct observed *o = &status->observed[i];
		_cleanup_(problem_list_freep) struct problem_list *reported =
			quorum_seat(quorum, o->machine) ? status_reported(o) : NULL;

		if (!has_lasting(status, reported, PROBLEM_STORE_UNREACHABLE, ""))
			continue;
		unserved++;
		waiting += has_lasting(status, reported, PROBLEM_SERVER_ERROR, "' is not current");
	}
	if (waiting > 1 && waiting == quorum->n_seats)
		symptom = "cannot elect a leader: each of its machines waits for entries from the "
			  "others";
	else if (unserved && !status->snapshot->mirror && !status->snapshot->n_members)
		symptom = "has lost the records of all machines";
	else if (unserved && !status->snapshot->mirror && lacks_member(status->snapshot, quorum))
		symptom = "has lost the records of some of its own machines";
	else
		return;
	problem_add(problems, PROBLEM_STORE_EMPTIED, NULL,
		    next_step_new("run `ployzctl recover` to rebuild it from the local "
				  "mirrors, and then `ployzctl quorum set %zu`",
				  quorum_size(quorum)),
		    "the store %s, as after a change of nats-server that has emptied it", symptom);
}

void status_nats_problems(const struct status *status, struct problem_list *problems)
{
	_cleanup_(running_versions_clear) struct running_versions versions = find_versions(status);

	check_emptied(status, problems);
	for (size_t i = 0; i < versions.count; i++) {
		const struct running_version *running = &versions.list[i];
		const char *defect = nats_version_defect(running->version);
		_cleanup_free_ char *machines = machines_phrase(running->machines);

		if (defect)
			problem_add(problems, PROBLEM_NATS_FORBIDDEN, OBJECT_OF(running->version),
				    change_step(status, ""), "nats-server %s on %s %s",
				    running->version, machines, defect);
	}
	if (is_mixed(&versions)) {
		_cleanup_free_ char *text = versions_text(&versions);

		problem_add(problems, PROBLEM_NATS_MIXED, NULL,
			    change_step(status, "; if a host's own server is newer than the "
						"package's, install that version on all machines"),
			    "the machines run different series of nats-server, so a lost store or "
			    "mirror may not be replaceable: %s",
			    text);
	}
}

void status_nats_notes(const struct status *status, struct problem_list *notes)
{
	_cleanup_(running_versions_clear) struct running_versions versions = find_versions(status);

	if (!versions.count || is_mixed(&versions) ||
	    !nats_same_series(versions.list[0].version, NATS_OLDEST_SERIES))
		return;
	problem_add(notes, PROBLEM_NATS_UNMAINTAINED, NULL, change_step(status, ""),
		    "nats-server " NATS_OLDEST_SERIES " is no longer maintained, and can lose "
		    "entries in a power cut on XFS");
}
