/* Paths (pure): keeps services on the machine that has the data in their host paths, and keeps a
 * branch from writing to those of its sources. */
#include "placerd/planner/relocation.h"
#include "placerd/planner/stuck.h"

#include "lib/model/manifest/path.h"
#include "lib/model/namespace/operations.h"
#include "lib/model/rules/mounts.h"

static const char *shared_with_any(const struct placing *placing, const struct manifest *manifest)
{
	const char *path = NULL;

	for (size_t i = 0; !path && i < manifest->n_services; i++)
		path = volume_shared_path(placing, &manifest->services[i]);
	return path;
}

void paths_find(struct planning *planning)
{
	for (size_t i = 0; i < planning->n_placings; i++) {
		struct placing *placing = &planning->placings[i];

		placing->path = shared_with_any(placing, planning->input->manifest);
		planning->has_paths |= placing->path != NULL;
	}
}

/* Whether the operator of a failover has accepted that the service's host paths stay behind. */
static bool leaves_paths(const struct placing *placing)
{
	const struct failover_terms *failover = placing->planning->input->failover;

	return failover && failover->leave_paths && renewal_fails_over(placing);
}

bool paths_bind(const struct placing *placing, const struct slot *slot)
{
	return placing->path && !leaves_paths(placing) && filter_placement_holds(placing, slot);
}

/* In a failover, a changed `placement` does not free the service from its path, because the
 * failover may have made that change. The step is then part of the message, because `risk` and
 * `failover` show no hints. */
bool paths_refuse_failover(const struct placing *placing)
{
	const struct failover_terms *failover = placing->planning->input->failover;
	_cleanup_free_ char *machines = NULL, *step = NULL;

	if (!placing->path || !placing->n_lost || !renewal_fails_over(placing) ||
	    leaves_paths(placing) || (!failover && !paths_bind(placing, placing->lost[0])))
		return false;
	machines =
		failover ? strv_join(failover->machines, " ") : xstrdup(placing->lost[0]->machine);
	step = xasprintf("to accept that, run `ployzctl failover %s --leave-paths`", machines);
	plan_refuse(
		placing->planning, xasprintf("services.%s", placing->service->name),
		failover ? NULL : step,
		"cannot move service %s: the contents of its host path %s stay on machine %s%s%s",
		placing->service->name, placing->path, placing->lost[0]->machine,
		failover ? "; " : "", failover ? step : "");
	return true;
}

/* Whether the service will have slots, but none on this machine. */
static bool is_elsewhere(const struct placing *placing, const struct host *host)
{
	const struct plan *plan = placing->planning->plan;
	bool placed = false;

	if (!placing->service->replicas)
		return false;
	for (size_t i = 0; i < plan->n_slots; i++) {
		if (plan->slots[i].action == SLOT_REMOVE ||
		    !streq(plan->slots[i].service, placing->service->name))
			continue;
		if (streq(plan->slots[i].machine, host->view->member->id))
			return false;
		placed = true;
	}
	if (!placed && placing->head && placing->head->n_slots &&
	    paths_bind(placing, placing->head->slots))
		return !streq(placing->head->slots->machine, host->view->member->id);
	return placed || filter_host(placing, host, false, NULL) != FILTER_COUNT;
}

/* Returns a service that the deploy removes, and that leaves the data on another machine. */
static const char *predecessor_elsewhere(const struct placing *placing, const struct host *host)
{
	const struct plan_input *input = placing->planning->input;

	for (size_t i = 0; input->before && i < input->before->n_services; i++) {
		const struct service *old = &input->before->services[i];
		const struct head_service *head = volume_shared_path(placing, old)
							  ? head_service(input->head, old->name)
							  : NULL;

		if (head && head->n_slots && !manifest_service(input->manifest, old->name) &&
		    !streq(head->slots->machine, host->view->member->id))
			return old->name;
	}
	return NULL;
}

const char *paths_apart(struct placing *placing, const struct host *host)
{
	_cleanup_(move_clear) struct move group = { .planning = NULL };
	const char *apart = NULL;

	if (placing->planning->has_paths)
		group = move_of(placing);
	for (size_t i = 0; !apart && i < group.n_services; i++) {
		const struct placing *other = group.services[i];

		/* A `placement` spreads the replicas, for a path on a network file system. */
		if (other->path && (other != placing || !filter_has_placement(other->service)) &&
		    is_elsewhere(other, host))
			return other->service->name;
		apart = predecessor_elsewhere(other, host);
	}
	return apart;
}

void paths_warn(struct placing *placing, const struct host *host, bool arbitrary)
{
	const char *name = placing->service->name, *id = host->view->member->id;
	const char *apart = placing->path ? paths_apart(placing, host) : NULL;

	if (apart)
		plan_add_warning_once(placing->planning->plan,
				      warning_new(WARNING_PATH_APART,
						  OBJECT_OF(name, placing->path),
						  next_step_new("give them the same `placement`"),
						  "service %s gets the host path %s of machine %s, "
						  "but service %s has its data on another machine",
						  name, placing->path, id, apart));
	else if (placing->path && arbitrary && !filter_has_placement(placing->service))
		plan_warn(placing->planning, WARNING_MACHINE_ARBITRARY, OBJECT_OF(name, id),
			  next_step_new("choose with `placement: {machines: [%s]}` (in a Compose "
					"file, under `x-ployz`)",
					id),
			  "service %s gets the host path %s of machine %s, one of several eligible "
			  "machines",
			  name, placing->path, id);
}

/* --- paths that a deploy creates */

/* A global service has separate data on each machine. */
static bool was_mounted(const struct placing *placing, const char *path, const char *machine)
{
	const struct plan_input *input = placing->planning->input;

	for (size_t i = 0; input->head && i < input->head->n_services; i++) {
		const struct head_service *head = &input->head->services[i];
		const struct service *old =
			input->before ? manifest_service(input->before, head->name) : NULL;

		if (old && !service_binds(old, path))
			continue;
		if (!old || old->replicas != REPLICAS_GLOBAL ||
		    placing->service->replicas != REPLICAS_GLOBAL)
			return true;
		for (size_t j = 0; j < head->n_slots; j++)
			if (streq(head->slots[j].machine, machine))
				return true;
	}
	return false;
}

/* A rollback, a recovery and a branch expect the data of an earlier deploy. */
static bool expects_data(const struct plan_input *input)
{
	return (input->digests && input->digests->count) || input->n_fills || input->failover ||
	       (input->head && input->head->open && input->head->open->sources);
}

void paths_plan_new(const struct placing *placing)
{
	const struct plan_input *input = placing->planning->input;
	const struct plan *plan = placing->planning->plan;

	if (!placing->service->create_paths || (expects_data(input) && !leaves_paths(placing)))
		return;
	for (size_t i = 0; i < plan->n_slots; i++) {
		struct plan_slot *row = &plan->slots[i];

		if ((row->action != SLOT_START && row->action != SLOT_REPLACE) ||
		    !streq(row->service, placing->service->name))
			continue;
		for (char **path = placing->service->create_paths; *path; path++)
			if (leaves_paths(placing) || !was_mounted(placing, *path, row->machine))
				strv_push(&row->new_paths, xstrdup(*path));
	}
}

/* --- branches
 *
 * The machines do not matter: a later plan may bring both to one, and a path may be on a network
 * file system. */

/* A service that reads the whole machine, such as a monitor, has no data there. */
static bool holds_data(const struct mount *mount)
{
	_cleanup_free_ char *path = mount->bind ? path_normalize(mount->bind) : NULL;

	return host_path_holds_data(mount->bind) && !(mount->readonly && streq(path, "/"));
}

/* Whether a service of the manifest, which may be NULL, mounts a path that overlaps this one. With
 * `writable`, only a writable mount counts. */
static bool mounts_path(const struct manifest *manifest, const char *path, bool writable)
{
	struct mount written = { .bind = (char *)path };
	const struct service writer = { .mounts = &written, .n_mounts = 1 };

	for (size_t i = 0; manifest && i < manifest->n_services; i++)
		for (size_t j = 0; j < manifest->services[i].n_mounts; j++) {
			struct mount *mount = &manifest->services[i].mounts[j];
			const struct service user = { .mounts = mount, .n_mounts = 1 };

			if (holds_data(mount) && !(writable && mount->readonly) &&
			    services_shared_path(&writer, &user))
				return true;
		}
	return false;
}

/* Whether the committed manifest lacks this mount of a path. */
static bool is_new(const struct planning *planning, const struct mount *mount, bool writable)
{
	const struct manifest *before = planning->input->before;

	for (size_t i = 0; before && i < before->n_services; i++)
		for (size_t j = 0; j < before->services[i].n_mounts; j++) {
			const struct mount *old = &before->services[i].mounts[j];

			if (streq(old->bind, mount->bind) && holds_data(old) &&
			    !(writable && old->readonly))
				return false;
		}
	return true;
}

/* An empty head keeps its lineage, but only a rollback makes the namespace a branch again. */
static bool is_branch_of(const struct head *head, const char *source)
{
	_cleanup_(strv_freep) char **sources = head ? head_sources(head) : NULL;

	if (!head || !strv_contains(sources, source))
		return false;
	return !head_is_empty(head) ||
	       (head->open &&
		(head->open->sources || operation_has(head->open->verb, TRAIT_GOES_BACK)));
}

/* The manifest of an open deploy is not known. Each deploy is planned after it was opened, so of
 * two that add one path, at least one sees the other. */
static bool may_add_paths(const struct head *head)
{
	return head->open && !operation_has(head->open->verb, TRAIT_ONLY_COPIES);
}

static char *key_of(const struct service *service, const struct mount *mount)
{
	return xasprintf("services.%s.mounts[%td]", service->name, mount - service->mounts);
}

static void refuse_while_open(struct planning *planning, const struct service *service,
			      const struct mount *mount, const struct head *other)
{
	_cleanup_free_ char *hint =
		xasprintf("run `ployzctl deploy attach %s` to wait for its end, then " NEXT_REPEAT,
			  other->open->deploy);

	plan_refuse(planning, key_of(service, mount), hint,
		    "cannot add the host path %s: a branch must not write to a path of its source, "
		    "and deploy %s of namespace %s, which is open, may add the same one",
		    mount->bind, other->open->deploy, other->ns);
}

static void check_as_branch(struct planning *planning, const struct service *service,
			    const struct mount *mount, const struct namespace_view *source)
{
	if (mount->readonly)
		return;
	if (mounts_path(source->manifest, mount->bind, false))
		plan_refuse(planning, key_of(service, mount),
			    "deploy the branch with a volume, a read-only mount or another path",
			    "cannot let service %s write to the host path %s: namespace %s, a "
			    "source of this branch, mounts it",
			    service->name, mount->bind, source->head->ns);
	else if (!source->manifest && source->head->n_services)
		plan_refuse(planning, key_of(service, mount),
			    "deploy the manifest of that namespace once more, then " NEXT_REPEAT,
			    "cannot compare the host path %s with those of namespace %s, a source "
			    "of this branch: its manifest is not in the store",
			    mount->bind, source->head->ns);
	else if (may_add_paths(source->head) && is_new(planning, mount, true))
		refuse_while_open(planning, service, mount, source->head);
}

/* A source that has the path already must stay deployable, so it gets only a warning. */
static void check_as_source(struct planning *planning, const struct service *service,
			    const struct mount *mount, const struct namespace_view *branch)
{
	const bool written = mounts_path(branch->manifest, mount->bind, true);
	const bool added = is_new(planning, mount, false);
	_cleanup_free_ char *hint =
		xasprintf("deploy the branch with another path, or run `ployzctl ns rm %s`",
			  branch->head->ns);

	if (written && added)
		plan_refuse(planning, key_of(service, mount), hint,
			    "cannot give service %s the host path %s: branch %s writes to it",
			    service->name, mount->bind, branch->head->ns);
	else if (written)
		plan_warn(planning, WARNING_BRANCH_SHARES_PATH,
			  OBJECT_OF(branch->head->ns, mount->bind), next_step_new("%s", hint),
			  "branch %s writes to the host path %s of service %s", branch->head->ns,
			  mount->bind, service->name);
	else if (added && may_add_paths(branch->head))
		refuse_while_open(planning, service, mount, branch->head);
}

void paths_check_branches(struct planning *planning)
{
	const struct plan_input *input = planning->input;
	const struct manifest *manifest = input->manifest;

	for (size_t i = 0; i < input->n_others; i++) {
		const struct namespace_view *other = &input->others[i];
		const bool as_branch = is_branch_of(input->head, other->head->ns);
		const bool as_source = is_branch_of(other->head, manifest->ns);

		for (size_t j = 0; (as_branch || as_source) && j < manifest->n_services; j++)
			for (size_t k = 0; k < manifest->services[j].n_mounts; k++) {
				const struct service *service = &manifest->services[j];
				const struct mount *mount = &service->mounts[k];

				if (as_branch && holds_data(mount))
					check_as_branch(planning, service, mount, other);
				if (as_source && holds_data(mount))
					check_as_source(planning, service, mount, other);
			}
	}
}
