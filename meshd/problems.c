/* Collects the problems that meshd reports about this machine's membership, the store, the mesh,
 * and the machine itself. */
#include "meshd/integrity/integrity.h"
#include "meshd/meshd.h"
#include "meshd/quorum/quorum.h"
#include "meshd/tracker/tracker.h"

#include <net/if.h>

static void check_store(const struct meshd *meshd, struct problem_list *list)
{
	if (meshd->step == BOOTSTRAP_WAIT)
		problem_add(list, PROBLEM_NO_CLUSTER, NULL,
			    next_step_new("run `ployzctl init NAME` or `ployzctl join TOKEN`"),
			    "this machine does not belong to a cluster");
	problem_add_failure(list, PROBLEM_MACHINE_EXCLUDED, NULL, &meshd->excluded);
	problem_add_failure(list, PROBLEM_BOOTSTRAP_FAILED, NULL, &meshd->error);
	problem_add_failure(list, PROBLEM_STORE_UNREACHABLE, NULL, &meshd->unreachable.reported);
	problem_add_failure(list, PROBLEM_STORE_FAILING, NULL, &meshd->failing.reported);
	tracker_check(meshd->tracker, list);
	repair_check(meshd, list);
	lost_check(meshd, list);
}

static bool device_is_missing(const struct mesh *mesh)
{
	return !if_nametoindex(mesh->device.name) && errno == ENODEV;
}

static void check_mesh(const struct mesh *mesh, struct problem_list *list)
{
	problem_add_failure(list, PROBLEM_MESH_BROKEN, NULL, &mesh->error);
	clone_check(mesh, list);
	if (mesh->overlaps)
		problem_raise(list, PROBLEM_SUBNET_OVERLAPS, NULL,
			      next_step_new("move that network, or follow `man meshd` under "
					    "\"Changing the subnet\""),
			      "cannot route to the containers of %s: their subnet overlaps a "
			      "network of this machine",
			      mesh->overlaps);
}

static void check(struct problem_list *list, void *userdata)
{
	struct meshd *meshd = userdata;
	/* Check a subdirectory, because the systemd unit hides the run directory itself. */
	_cleanup_free_ char *run = xasprintf("%s/" SERVERS_RESTART, meshd->config->daemon.run);

	servers_check(meshd, list);
	logins_check(meshd->logins, list);
	check_disk(list, "the runtime files", run);
	if (meshd->mesh)
		check_mesh(meshd->mesh, list);
	check_store(meshd, list);
	check_inotify(list, NULL);
	check_clock(list, &meshd->clock, time_now_usec(), boot_now_usec());
}

/* Detects a missing device quickly; the full check is expensive with many peers and runs less
 * often. */
static void poll_device(void *userdata)
{
	struct meshd *meshd = userdata;

	if (meshd->mesh && !failure_is_set(&meshd->mesh->error) && device_is_missing(meshd->mesh))
		mesh_check_within(meshd->mesh, 0);
}

const struct health_ops meshd_health = { .check = check, .poll = poll_device };
