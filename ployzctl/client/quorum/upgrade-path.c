/* Decides which changes of version a running cluster can make (pure decision). */
#include "ployzctl/client/quorum/upgrade-path.h"

#include "ployzctl/client/quorum/quorum.h"

static bool is_too_old(const char *version)
{
	return version && strverscmp(version, UPGRADE_PATH_OLDEST) < 0;
}

int upgrade_path_check_cluster(const struct quorum_plan *plan, struct failure *failure)
{
	static const char ways[] =
		"upgrade to " UPGRADE_PATH_OLDEST " first, with `ployzctl upgrade run` from the "
		"client archive of " UPGRADE_PATH_OLDEST "; or, with the sites down meanwhile, run "
		"`systemctl stop ployz.target` on all machines, then `apt-get install ./FILE` with "
		"the new package on all, and then `systemctl start ployz.target` on all";

	for (size_t i = 0; i < plan->n_machines; i++) {
		const struct probed_machine *view = &plan->machines[i];

		if (view->life_cycle != MACHINE_REMOVED && view->probe &&
		    is_too_old(view->probe->version))
			return failure_set(failure, FAILURE_REFUSED, ways,
					   "cannot upgrade one machine at a time: machine %s runs "
					   "version %s, and a rolling upgrade begins at %s",
					   view->name, view->probe->version, UPGRADE_PATH_OLDEST);
	}
	return 0;
}

int upgrade_path_check_package(const char *machine, const char *installed, const char *offered,
			       struct failure *failure)
{
	if (!installed || !offered || strverscmp(offered, installed) >= 0)
		return 0;
	if (is_too_old(offered))
		return failure_set(
			failure, FAILURE_REFUSED, "name a newer package with --dist or --package",
			"cannot downgrade %s from version %s to %s: a downgrade ends at %s",
			machine, installed, offered, UPGRADE_PATH_OLDEST);
	return failure_set(
		failure, FAILURE_REFUSED,
		"name a newer package with --dist or --package, or follow \"Downgrade\" "
		"in the manual",
		"cannot upgrade %s: it runs version %s, which is newer than the package's %s",
		machine, installed, offered);
}
