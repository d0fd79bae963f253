/* Finds the volumes that a command names, and reports those that cannot be found. */
#include "ployzctl/client/copies/copies.h"

static int take_names(const char *word, unsigned forms, char **ret_ns, char **ret_volume)
{
	_cleanup_(target_clear) struct target target = { 0 };
	const int code = target_argument(word, forms, &target);

	*ret_ns = steal(target.ns);
	*ret_volume = steal(target.name);
	return code;
}

int lookup_argument(const char *word, char **ret_ns, char **ret_volume)
{
	return take_names(word, TARGET_VOLUME, ret_ns, ret_volume);
}

int lookup_target(const char *word, char **ret_ns, char **ret_volume)
{
	return take_names(word, TARGET_NAMESPACE | TARGET_VOLUME, ret_ns, ret_volume);
}

int lookup_snapshot(struct ployzctl *ctl, struct inventory *inventory)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (snapshot_read(ctl, &inventory->owned, &failure) < 0)
		return await_report(ctl, &failure);
	inventory->snapshot = inventory->owned;
	return 0;
}

int lookup_copies(struct ployzctl *ctl, const char *ns, const char *volume,
		  enum inventory_depth depth, struct inventory *ret)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (inventory_gather(ctl, ns, volume, depth, ret, &failure) < 0)
		return await_report(ctl, &failure);
	return 0;
}

bool lookup_report_silent(const struct inventory *inventory, const char *machine, const char *hint)
{
	bool found = false;

	for (size_t i = 0; i < inventory->n_machines; i++) {
		const struct inventory_machine *silent = &inventory->machines[i];

		if (silent->listed || (machine && !streq(machine, silent->id)))
			continue;
		session_refuse(FAILURE_UNREACHABLE, hint,
			       "cannot list the copies on machine %s: %s", silent->id,
			       silent->error);
		found = true;
	}
	return found;
}

int lookup_check_namespace(const struct inventory *inventory, const char *ns)
{
	if (!ns || inventory->n_items || snapshot_head(inventory->snapshot, ns))
		return 0;
	lookup_report_silent(inventory, NULL, NEXT_STATUS);
	return namespace_report_missing(inventory->snapshot, ns);
}

int lookup_not_found(const struct inventory *inventory, const char *ns, const char *volume,
		     const char *machine)
{
	if (lookup_report_silent(inventory, machine, "repeat the command when the machine answers"))
		return EXIT_UNREACHABLE;
	return session_refuse(FAILURE_NOT_FOUND, "run `ployzctl volume ls -o wide`",
			      "cannot find volume %s/%s%s%s: there is no such record or copy", ns,
			      volume, machine ? " on machine " : "", machine ? machine : "");
}

int lookup_no_snapshot(const struct inventory *inventory, const char *ns, const char *volume,
		       const char *name)
{
	_cleanup_free_ char *hint = xasprintf("run `ployzctl volume ls %s`", ns);

	lookup_report_silent(inventory, NULL, NEXT_STATUS);
	return session_refuse(FAILURE_NOT_FOUND, hint,
			      "cannot find snapshot %s of volume %s/%s: it does not exist", name,
			      ns, volume);
}

const char *lookup_machine(const struct ployzctl *ctl, const struct inventory *inventory,
			   const char *machine)
{
	const struct member *member = snapshot_member(inventory->snapshot, machine);

	if (member)
		return member->id;
	return names_id(ctl, machine) ? names_id(ctl, machine) : machine;
}

int64_t lookup_sequence(const struct inventory *inventory, const char *ns)
{
	const struct snapshot_head *at = snapshot_head(inventory->snapshot, ns);

	return at ? (int64_t)head_committed(at->head, at->sequence) : 0;
}
