/* The part of `ployzctl machine rm` that concerns the secrets on the machine's disk. */
#include "ployzctl/cluster/machines/machines.h"

void machine_secrets_find(struct ployzctl *ctl, const char *machine, struct problem_list *notes)
{
	_cleanup_(keyring_clear) struct keyring keyring = { .members = MAP_INIT };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(snapshot_freep) struct snapshot *snapshot = NULL;
	_cleanup_(workload_clear) struct workload workload = { .ctl = ctl,
							       .wait_usec = REQUEST_USEC };
	int r = await_keyring(ctl, KEYRING_ALL, &keyring, &failure);

	if (r == 0 && !keyring.secrets.count)
		return;
	if (r == 0)
		r = snapshot_read(ctl, &snapshot, &failure);
	workload.snapshot = snapshot;
	if (r == 0)
		r = workload_read_manifests(&workload);
	if (r == 0 && !workload.unread.n_problems)
		disclosure_note(&keyring, &workload.releases, machine, notes);
	else if (r != -EINTR)
		problem_add(notes, PROBLEM_CHECK_FAILED, OBJECT_OF("secrets"),
			    next_step_new("run `ployzctl doctor`"),
			    "cannot name the secrets that machine %s could decrypt: %s", machine,
			    failure.message ?: "a manifest cannot be read");
}

/* Sets *ret_count to the number of machines with this name or id. */
static const struct member *find_removed(const struct ployzctl *ctl, const char *machine,
					 size_t *ret_count)
{
	const struct member *found = NULL;

	*ret_count = 0;
	for (size_t i = 0; i < ctl->names.n_members; i++) {
		const struct member *member = ctl->names.members[i];

		if (!streq(member->id, machine) && !streq(member->name, machine))
			continue;
		++*ret_count;
		if (member->life_cycle == MACHINE_REMOVED)
			found = member;
	}
	return found;
}

/* It never removes a member, because a new machine may have the name of the old one. */
int machine_secrets_wiped(struct ployzctl *ctl, const char *machine, bool only_dismissed)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(member_freep) struct member *changed = NULL;
	_cleanup_free_ char *what =
		only_dismissed ? xasprintf("dismiss the note about machine %s", machine)
			       : xasprintf("record that the disk of machine %s was wiped", machine);
	size_t count = 0;
	const struct member *member = find_removed(ctl, machine, &count);
	struct machine_state request = { .life_cycle = MACHINE_REMOVED,
					 .wiped = true,
					 .erased = !only_dismissed };

	if (!count)
		return machine_unknown(machine);
	if (!member)
		return session_refuse(FAILURE_REFUSED,
				      only_dismissed ? "first remove it without --dismiss"
						     : "first remove it without --wiped",
				      "cannot %s: it is still a member", what);
	if (count > 1)
		return session_refuse(FAILURE_INVALID,
				      "use its id from `ployzctl machine ls --all`",
				      "cannot %s: %zu machines have had this name", what, count);
	request.machine = member->id;
	request.why = ctl->options.why ?: member->why;
	if (await_answer(ctl, SUBJECT_MACHINE_STATE, &request, CHANGE_USEC, &changed, &failure) < 0)
		return await_report(ctl, &failure);
	if (ctl->options.json)
		session_json(&member_schema, changed);
	else
		terminal_line(stdout, "machine %s: removed, and %s", member_name(changed),
			      only_dismissed ? "the note about its secrets is dismissed"
					     : "its disk was wiped");
	return EXIT_DONE;
}
