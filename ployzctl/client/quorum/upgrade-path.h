/* Decides which changes of version a running cluster can make (pure decision). */
#ifndef PLOYZ_PLOYZCTL_UPGRADE_PATH_H
#define PLOYZ_PLOYZCTL_UPGRADE_PATH_H

#include "lib/base/failure.h"
#include "lib/model/cluster/quorum.h"

/* The oldest version that can run beside this one. debian/ployz.preinst has the same limit. */
#define UPGRADE_PATH_OLDEST "0.5.0"

/* Both functions return 0, or a negative errno and set `failure`. */

/* Refuses a rolling upgrade if any member runs a version before UPGRADE_PATH_OLDEST. A member that
 * does not answer counts as stopped. */
int upgrade_path_check_cluster(const struct quorum_plan *plan, struct failure *failure);
/* Refuses a package that is older than the installed version. A version is nullptr if it is not
 * known. */
int upgrade_path_check_package(const char *machine, const char *installed, const char *offered,
			       struct failure *failure);

#endif
