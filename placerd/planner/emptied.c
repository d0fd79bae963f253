/* Emptied (pure): finds the paths at which a deploy hides data from a service. */
#include "placerd/planner/planner.h"

#include "lib/model/rules/outside.h"

/* A service without replicas has no row for its new volume, but gets it with the next `scale`. */
static bool is_new(const struct planning *planning, const char *volume)
{
	const struct plan *plan = planning->plan;

	for (size_t i = 0; i < plan->n_volumes; i++)
		if (streq(plan->volumes[i].name, volume))
			return plan_volume_is_fresh(plan, &plan->volumes[i]);
	return true;
}

/* Whether only removed machines had the volume, and no standby is recorded. */
static bool is_lost_volume(const struct planning *planning, const char *name)
{
	const struct head *head = planning->input->head;

	for (const struct head_volume *at = head->volumes; at < head->volumes + head->n_volumes;
	     at++)
		if (streq(at->name, name) &&
		    (host_find(planning, at->machine) || strv_count(at->standbys)))
			return false;
	return true;
}

/* Whether every recorded copy of the volume was measured for this plan, and has no files. */
static bool is_empty_volume(const struct planning *planning, const char *name)
{
	const struct head *head = planning->input->head;

	for (const struct head_volume *at = head->volumes; at < head->volumes + head->n_volumes;
	     at++) {
		const struct host *host =
			streq(at->name, name) ? host_find(planning, at->machine) : nullptr;
		const struct volume_copy *copy =
			host && host->view->copies
				? volume_listed_find(host->view->copies, head->ns, name,
						     at->generation)
				: nullptr;

		if (streq(at->name, name) &&
		    (!copy || copy->files || copy->error || copy->state != COPY_LIVE))
			return false;
	}
	return true;
}

/* Whether a committed service's mount is empty, or was lost with its machines. A deploy cannot hide
 * data there. */
static bool has_no_data(const struct planning *planning, const struct head_service *service,
			const struct mount *old)
{
	if (old->volume)
		return is_lost_volume(planning, old->volume) ||
		       is_empty_volume(planning, old->volume);
	for (size_t i = 0; i < service->n_slots; i++)
		if (host_find(planning, service->slots[i].machine))
			return false;
	return service->n_slots > 0;
}

/* `data` completes "without the data". */
static void warn(const struct placing *placing, const struct mount *mount, const char *data,
		 struct next_step next)
{
	const char *name = placing->service->name;

	plan_add_warning_once(
		placing->planning->plan,
		warning_new(WARNING_PATH_EMPTIED, OBJECT_OF(name, mount->volume, mount->target),
			    next, "service %s gets the %s volume %s at %s, without the data %s",
			    name, is_new(placing->planning, mount->volume) ? "new" : "unused",
			    mount->volume, mount->target, data));
}

static bool is_below(const char *path, const char *top)
{
	return mount_path_is_within(path, top) && !mount_path_is_within(top, path);
}

/* Whether the committed service sees the files of `old` at `path`, because no other mount and no
 * VOLUME of its image lies between them. */
static bool shows(const struct placing *placing, const struct mount *old, const char *path)
{
	for (size_t i = 0; placing->before && i < placing->before->n_mounts; i++) {
		const char *other = placing->before->mounts[i].target;

		if (is_below(other, old->target) && mount_path_is_within(path, other))
			return false;
	}
	return mount_path_is_within(path, old->target) &&
	       !(is_below(path, old->target) && held_is_image_volume(placing, path));
}

/* Whether a mount at `path` covers data of `old`. A deeper mount that remains is not covered. */
static bool covers(const struct placing *placing, const char *path, const struct mount *old)
{
	return shows(placing, old, path) || (mount_path_is_within(old->target, path) &&
					     !service_mounts_path(placing->service, old->target));
}

/* Whether the committed service is this one, or may have been renamed to it. */
static bool is_predecessor(const struct placing *placing, const char *name)
{
	if (placing->head)
		return streq(name, placing->service->name);
	return !manifest_service(placing->planning->input->manifest, name);
}

static bool passes_to_new_service(const struct planning *planning, const struct mount *old)
{
	for (size_t i = 0; i < planning->n_placings; i++) {
		const struct placing *placing = &planning->placings[i];

		if (!placing->head && (old->volume ? service_mounts(placing->service, old->volume)
						   : service_binds(placing->service, old->bind)))
			return true;
	}
	return false;
}

static void check_old_mount(const struct placing *placing, const struct mount *mount,
			    const struct mount *old)
{
	const struct planning *planning = placing->planning;
	const struct head_volume *record = old->volume ? volume_home(planning, old->volume) : NULL;
	_cleanup_free_ char *data = NULL;

	if (record && !record->uncommitted)
		data = xasprintf("of volume %s", old->volume);
	else if (host_path_holds_data(old->bind))
		data = xasprintf("of the host path %s", old->bind);
	if (!data || (!old->volume && !is_new(planning, mount->volume)) ||
	    !covers(placing, mount->target, old) ||
	    (!placing->head && passes_to_new_service(planning, old)))
		return;
	warn(placing, mount, data,
	     next_step_new("to keep using that data, leave the mounts as they were"));
}

/* A rollback does not bring such data back. The step works before and after the deploy, except that
 * a removed service cannot be scaled. */
static struct next_step adoption(const struct placing *placing, const char *machine,
				 const struct pair *data)
{
	const char *ns = placing->planning->plan->ns;
	_cleanup_free_ char *name = outside_volume_name(placing->service->name, data->value);
	_cleanup_free_ char *stop = placing->head ? xasprintf("run `ployzctl scale %s/%s=0` and",
							      ns, placing->service->name)
						  : xstrdup("complete the deploy, run");

	return next_step_new("to keep using that data, %s `ployzctl volume adopt %s/%s --on %s "
			     "--from %s`, then mount volume %s at %s and deploy",
			     stop, ns, name, machine, data->value, name, data->key);
}

static void check_image_data(const struct placing *placing, const struct mount *mount,
			     const struct slot *slot)
{
	const struct host *host = host_find(placing->planning, slot->machine);
	const struct instance *old = host ? host_instance(host, slot->instance) : NULL;

	for (size_t i = 0; old && i < old->image_data.count; i++) {
		const struct pair *data = &old->image_data.items[i];

		if (mount_path_is_within(mount->target, data->key))
			warn(placing, mount, "in its image's VOLUME",
			     adoption(placing, slot->machine, data));
	}
}

/* The earlier mounts are unknown, so any volume that is left over may have been at this path. */
static void check_unused_volumes(const struct placing *placing, const struct mount *mount)
{
	const struct plan_input *input = placing->planning->input;

	for (size_t i = 0; i < input->head->n_volumes; i++) {
		const char *name = input->head->volumes[i].name;
		_cleanup_free_ char *data =
			xasprintf("of volume %s, which no service mounts", name);

		if (!services_mount(input->manifest, name) &&
		    !is_lost_volume(placing->planning, name) &&
		    !is_empty_volume(placing->planning, name))
			warn(placing, mount, data,
			     next_step_new("if that data belongs there, mount volume %s instead "
					   "and deploy",
					   name));
	}
}

static void check_mount(const struct placing *placing, const struct mount *mount)
{
	const struct plan_input *input = placing->planning->input;
	const bool fresh = is_new(placing->planning, mount->volume);

	/* The way back from such a deploy leaves its volume, and the file still has the mistake. A
	 * rollback, which pins its images, is that way back. */
	if (!fresh && (placing_has_given_image(placing) || !input->before ||
		       services_mount(input->before, mount->volume)))
		return;
	if (fresh && (!input->before || !input->head->n_services))
		check_unused_volumes(placing, mount);
	for (size_t i = 0; i < input->head->n_services; i++) {
		const struct head_service *committed = &input->head->services[i];
		const struct service *old =
			input->before ? manifest_service(input->before, committed->name) : NULL;

		if (!is_predecessor(placing, committed->name))
			continue;
		for (size_t j = 0; old && j < old->n_mounts; j++)
			if (!has_no_data(placing->planning, committed, &old->mounts[j]))
				check_old_mount(placing, mount, &old->mounts[j]);
		for (size_t j = 0; fresh && j < committed->n_slots; j++)
			check_image_data(placing, mount, &committed->slots[j]);
	}
}

static bool is_committed(const struct placing *placing, const struct mount *mount)
{
	for (size_t i = 0; placing->before && i < placing->before->n_mounts; i++)
		if (streq(placing->before->mounts[i].volume, mount->volume) &&
		    streq(placing->before->mounts[i].target, mount->target))
			return true;
	return false;
}

/* --- mounts that a committed service loses */

/* check_mount() reports these. */
static bool is_emptied(const struct placing *placing, const struct mount *old)
{
	for (size_t i = 0; i < placing->service->n_mounts; i++) {
		const struct mount *mount = &placing->service->mounts[i];

		if (mount->volume && !is_committed(placing, mount) &&
		    is_new(placing->planning, mount->volume) &&
		    volume_home(placing->planning, old->volume) &&
		    covers(placing, mount->target, old))
			return true;
	}
	return false;
}

static bool is_same_path(const char *a, const char *b)
{
	return mount_path_is_within(a, b) && mount_path_is_within(b, a);
}

static const struct mount *mount_at(const struct service *service, const char *target)
{
	for (size_t i = 0; i < service->n_mounts; i++)
		if (is_same_path(service->mounts[i].target, target))
			return &service->mounts[i];
	return nullptr;
}

/* A volume may get another path, unless the old one then has another mount or is a VOLUME of the
 * image, because the service would keep its data there. */
static bool keeps_volume(const struct placing *placing, const struct mount *old)
{
	const struct mount *now = mount_at(placing->service, old->target);
	_cleanup_(strv_freep) char **unmounted = service_unmounted(
		placing->service, build_on(placing, &placing->build, placing->source));

	if (now)
		return streq(now->volume, old->volume);
	for (char **path = unmounted; path && *path; path++)
		if (is_same_path(*path, old->target))
			return false;
	return service_mounts(placing->service, old->volume);
}

/* check_mount() judges a volume that takes the place of the host path. */
static bool keeps_host_path(const struct placing *placing, const struct mount *old)
{
	const struct mount *now = mount_at(placing->service, old->target);

	if (now)
		return now->volume || (now->bind && is_same_path(now->bind, old->bind));
	for (size_t i = 0; i < placing->service->n_mounts; i++) {
		const struct mount *mount = &placing->service->mounts[i];

		if ((mount->bind && mount_path_is_within(old->bind, mount->bind)) ||
		    (mount->volume && !is_committed(placing, mount) &&
		     mount_path_is_within(old->target, mount->target)))
			return true;
	}
	return false;
}

/* Returns what the service loses at the path of a committed mount, or nullptr. The caller owns it.
 */
static char *loss_at(const struct placing *placing, const struct mount *old)
{
	const struct mount *now = mount_at(placing->service, old->target);
	const struct head_volume *record =
		old->volume ? head_volume(placing->planning->input->head, old->volume, nullptr)
			    : nullptr;

	if (!placing->head || has_no_data(placing->planning, placing->head, old))
		return nullptr;
	if (record && !record->uncommitted && !keeps_volume(placing, old) &&
	    !is_emptied(placing, old))
		return xasprintf("loses volume %s at %s", old->volume, old->target);
	if (!outside_is_host_data(old) || keeps_host_path(placing, old))
		return nullptr;
	if (!now)
		return xasprintf("loses the host path %s at %s", old->bind, old->target);
	return xasprintf("gets %s%s at %s, without the data of the host path %s",
			 now->bind ? "the host path " : "a tmpfs", now->bind ?: "", old->target,
			 old->bind);
}

/* A tmpfs at that path is the way to give such data up. */
static void check_covered_image_data(const struct placing *placing, const struct slot *slot)
{
	const char *name = placing->service->name;
	const struct host *host = host_find(placing->planning, slot->machine);
	const struct instance *old = host ? host_instance(host, slot->instance) : nullptr;

	for (size_t i = 0; old && i < old->image_data.count; i++) {
		const struct mount *now = mount_at(placing->service, old->image_data.items[i].key);

		if (now && now->bind)
			plan_add_warning_once(
				placing->planning->plan,
				warning_new(
					WARNING_MOUNT_LOST, OBJECT_OF(name, now->target),
					next_step_new("to keep using that data, omit that mount"),
					"service %s gets the host path %s at %s, without the "
					"data in its image's VOLUME",
					name, now->bind, now->target));
	}
}

/* Warns if `what` covers a part of a committed mount. check_mount() does that for a volume. */
static void check_cover(const struct placing *placing, const char *what, const char *path,
			const char *step)
{
	const char *name = placing->service->name;

	for (size_t i = 0; placing->head && placing->before && i < placing->before->n_mounts; i++) {
		const struct mount *old = &placing->before->mounts[i];

		if ((old->volume || outside_is_host_data(old)) && is_below(path, old->target) &&
		    shows(placing, old, path) &&
		    service_mounts_path(placing->service, old->target) &&
		    !has_no_data(placing->planning, placing->head, old))
			plan_add_warning_once(
				placing->planning->plan,
				warning_new(WARNING_MOUNT_LOST, OBJECT_OF(name, path),
					    next_step_new("to keep using that data, %s", step),
					    "service %s gets %s at %s, without the data of %s %s",
					    name, what, path,
					    old->volume ? "volume" : "the host path",
					    old->volume ?: old->bind));
	}
}

static void check_covers(const struct placing *placing)
{
	_cleanup_(strv_freep) char **unmounted = service_unmounted(
		placing->service, build_on(placing, &placing->build, placing->source));

	for (size_t i = 0; i < placing->service->n_mounts; i++) {
		const struct mount *mount = &placing->service->mounts[i];

		if (mount->tmpfs || host_path_holds_data(mount->bind))
			check_cover(placing, mount->bind ? "a host path" : "a tmpfs", mount->target,
				    "omit that mount");
	}
	for (char **path = unmounted; path && *path; path++)
		check_cover(placing, "a VOLUME of its new image", *path,
			    "keep the present image, or move that data to a volume of its own and "
			    "mount it there");
}

static void check_lost_mounts(const struct placing *placing)
{
	const char *name = placing->service->name;

	for (size_t i = 0; placing->before && i < placing->before->n_mounts; i++) {
		const struct mount *old = &placing->before->mounts[i];
		_cleanup_free_ char *loss = loss_at(placing, old);

		if (loss)
			plan_add_warning_once(
				placing->planning->plan,
				warning_new(WARNING_MOUNT_LOST, OBJECT_OF(name, old->target),
					    next_step_new("to keep using that data, mount %s at %s",
							  old->volume ?: old->bind, old->target),
					    "service %s %s", name, loss));
	}
	for (size_t i = 0; placing->head && i < placing->head->n_slots; i++)
		check_covered_image_data(placing, &placing->head->slots[i]);
}

/* --- data in an image's VOLUME that no instance of the service has */

/* Whether the service's first instances lack this data, which is its own or that of a service that
 * may have been renamed to it. check_image_data() reports a new volume in place of live data. */
static bool starts_without(const struct placing *placing, const struct volume_copy *copy)
{
	const struct mount *now = mount_at(placing->service, copy->target);
	const struct image_seen *image = build_on(placing, &placing->build, placing->source);
	const bool is_own = streq(copy->service, placing->service->name);

	if (!is_own && !(is_predecessor(placing, copy->service) &&
			 outside_is_current(placing->planning->input->head, copy)))
		return false;
	if (placing->before && service_mounts_path(placing->before, copy->target))
		return false;
	if (now)
		return now->bind || (now->volume && copy->state == COPY_REPLACED &&
				     is_new(placing->planning, now->volume));
	return is_own || !image || strv_contains(image->volumes, copy->target);
}

static void warn_left(const struct placing *placing, const struct member *member,
		      const struct volume_copy *copy)
{
	const struct manifest *before = placing->planning->input->before;
	const struct service *old = before ? manifest_service(before, copy->service) : nullptr;
	const struct service stopped = { .name = copy->service };
	const char *name = placing->service->name;
	_cleanup_free_ char *path = str_line(copy->target);
	_cleanup_free_ char *step =
		outside_image_step(&(struct outside_image){ copy->ns, old ?: &stopped, member->id,
							    member->life_cycle != MACHINE_ACTIVE,
							    copy->target, copy->volume },
				   "if that data does not matter, mount a tmpfs there");

	plan_add_warning_once(placing->planning->plan,
			      warning_new(WARNING_MOUNT_LOST, OBJECT_OF(name, path),
					  next_step_new("%s", step),
					  "service %s starts without the data that service %s has "
					  "written to its image's VOLUME %s on machine %s",
					  name, copy->service, path, member->id));
}

/* Unlike the other checks, this one also applies to `scale`. */
static void check_first_start(const struct placing *placing, const struct host *host)
{
	const struct volume_listed *listed = host->view->copies;
	const struct member *member = host->view->member;
	const char *name = placing->service->name;
	_cleanup_(strv_freep) char **unmounted = service_unmounted(
		placing->service, build_on(placing, &placing->build, placing->source));

	for (size_t i = 0; listed && i < listed->n_image_data; i++) {
		const struct volume_copy *copy = &listed->image_data[i];

		if (copy->service && copy->target && starts_without(placing, copy))
			warn_left(placing, member, copy);
	}
	if (!listed && placing->head && unmounted && member->life_cycle == MACHINE_ACTIVE)
		plan_add_warning_once(
			placing->planning->plan,
			warning_new(WARNING_MOUNT_LOST, OBJECT_OF(name, unmounted[0]),
				    next_step_new("repeat the command when that machine answers"),
				    "service %s starts without any data that its image's VOLUME %s "
				    "has on machine %s, which does not list its volumes",
				    name, unmounted[0], member->id));
}

static bool is_first_start(const struct placing *placing)
{
	const struct planning *planning = placing->planning;

	return !(placing->head && placing->head->n_slots) && !planning->input->n_fills &&
	       !planning->input->failover && plan_starts(planning->plan, placing->service->name);
}

void emptied_warn(struct planning *planning)
{
	if (!planning->plan->revision || planning->input->relocation)
		return;
	for (size_t i = 0; i < planning->n_placings; i++) {
		const struct placing *placing = &planning->placings[i];

		for (size_t j = 0; j < placing->service->n_mounts; j++) {
			const struct mount *mount = &placing->service->mounts[j];

			if (mount->volume && !is_committed(placing, mount))
				check_mount(placing, mount);
		}
		if (!placing_has_given_image(placing)) {
			check_lost_mounts(placing);
			check_covers(placing);
		}
		for (size_t j = 0, n = is_first_start(placing) ? planning->n_hosts : 0; j < n; j++)
			check_first_start(placing, &planning->hosts[j]);
	}
	left_data_warn(planning);
}
