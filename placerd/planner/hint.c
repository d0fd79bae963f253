/* Hint (pure): words the next step for a slot or a volume that a machine cannot take. */
#include "placerd/planner/copy-memory.h"
#include "placerd/planner/relocation.h"

#include "lib/model/rules/copy-ranking.h"

char *hint_redeploy(const struct planning *planning, const char *purpose)
{
	return xasprintf("run `ployzctl rollback %s --to %lld` %s", planning->plan->ns,
			 (long long)planning->plan->revision, purpose);
}

static bool is_reached(const struct host *host)
{
	return liveness_may_be_reached(host->view->liveness);
}

static char *hint_away(const struct host *host)
{
	const char *id = host->view->member->id;

	if (host->view->probe && host->view->probe->agentd_silent)
		return xasprintf(
			"start agentd on machine %s or wait until it answers, or " NEXT_STATUS, id);
	if (host->view->probe && host->view->probe->slow)
		return xasprintf("wait until the container engine on machine %s answers, or run "
				 "`ployzctl doctor`",
				 id);
	if (host->view->probe)
		return xasprintf(
			"start the container engine and agentd on machine %s, or " NEXT_STATUS, id);
	if (is_reached(host))
		return xasprintf("run `ployzctl doctor` to see why machine %s does not answer", id);
	return xasprintf("start machine %s, or " NEXT_STATUS, id);
}

/* Returns a machine that the service's `placement` allows, but that is not active; or NULL. */
static const struct member *allowed_inactive(const struct placing *placing)
{
	for (size_t i = 0; i < placing->planning->n_hosts; i++) {
		const struct host *host = &placing->planning->hosts[i];

		if (!host->view->record_error &&
		    !filter_placement_key(&placing->service->placement, host->view->member) &&
		    filter_host(placing, host, true, NULL) == FILTER_LIFE_CYCLE)
			return host->view->member;
	}
	return NULL;
}

static char *hint_placement(const struct placing *placing, const struct host *host)
{
	const char *name = placing->service->name, *id = host->view->member->id;
	const struct member *inactive = allowed_inactive(placing);

	if (placing->planning->input->relocation || placing->with_volumes)
		return xasprintf("first deploy service %s with a `placement` that also allows "
				 "machine %s",
				 name, id);
	if (inactive)
		return xasprintf(
			"change `placement` of service %s so that it allows a machine such "
			"as %s, or run `ployzctl machine activate %s`",
			name, id, inactive->id);
	return xasprintf("change `placement` of service %s so that it allows a machine such as %s",
			 name, id);
}

/* A failover needs the committed image, and a deploy of a new build needs the volume. */
static char *hint_failover_build(const struct planning *planning)
{
	struct strbuf text = STRBUF_INIT;

	strbuf_puts(&text, "start a machine that has it; or run `ployzctl scale");
	for (size_t i = 0; i < planning->n_placings; i++) {
		const struct placing *placing = &planning->placings[i];

		if (renewal_fails_over(placing) && str_starts(placing->service->image, IMAGE_BUILT))
			strbuf_printf(&text, " %s/%s=0", planning->plan->ns,
				      placing->service->name);
	}
	strbuf_puts(&text, "`, repeat this command, and then run `ployzctl deploy` in the Compose "
			   "project's directory to build it again");
	return strbuf_steal(&text);
}

static char *hint_image(const struct placing *placing, const struct host *host)
{
	const char *id = host->view->member->id;

	/* The name may refer to another image than the pinned one by now. */
	if (placing->source && image_source(placing, host) == placing->source)
		return xasprintf("run `ployzctl image push %s --to %s` on machine %s",
				 image_source_name(placing), id, placing->source->view->member->id);
	if (!placing->source && str_starts(placing->service->image, IMAGE_BUILT))
		return renewal_fails_over(placing) ? hint_failover_build(placing->planning)
						   : xstrdup(NEXT_BUILD);
	if (image_is_lost(placing))
		return xasprintf(
			"start a machine that has it; or pull, load or build %s on machine "
			"%s, and deploy the manifest again",
			placing->service->image, id);
	if (placing->held)
		return xasprintf("start a machine that has the committed image, build %s again, or "
				 "set `image` to the id of the older build",
				 placing->service->image);
	if (placing->pinned)
		return xasprintf("load image %s on machine %s, or deploy a manifest with an image "
				 "that is available",
				 placing->pinned, id);
	return xasprintf("load image %s on machine %s, or set `pull: missing`",
			 placing->service->image, id);
}

static bool runs_on(const struct placing *placing, const char *machine)
{
	for (size_t i = 0; i < placing->n_kept; i++)
		if (streq(placing->kept[i]->machine, machine))
			return true;
	return false;
}

static char *hint_port(const struct placing *placing, const struct host *host)
{
	const char *name = placing->service->name;
	_cleanup_free_ char *self = xasprintf("%s/%s", placing->planning->plan->ns, name);

	/* Another port would not help against the service's own slot. */
	for (size_t i = 0; i < host->n_claims; i++)
		if (streq(host->claims[i].owner, self))
			return xasprintf("each slot of service %s needs its own machine: deploy "
					 "it with fewer replicas, or " NEXT_ADD_MACHINE,
					 name);
	for (size_t i = 0; i < placing->service->n_publish; i++) {
		const struct host_port port =
			host_port_of(placing->service, &placing->service->publish[i]);

		if (resolver_has_port(host->view, &port))
			return xstrdup(NEXT_RESOLVER);
		if (port.protocol == PROTOCOL_TCP &&
		    gateway_has_port(host->view->probe, port.port, port.address))
			return xasprintf("give service %s an http route instead, or another "
					 "host_port",
					 name);
	}
	return xasprintf("deploy service %s with another host_port, or stop the program that uses "
			 "this port on machine %s",
			 name, host->view->member->id);
}

static char *hint_room(const struct placing *placing, const struct host *host, const char *less)
{
	const char *id = host->view->member->id;
	bool overlaps = placing->update == UPDATE_START_FIRST && runs_on(placing, id);

	return xasprintf("deploy service %s with %s, or remove another service from machine %s%s",
			 placing->service->name, less, id,
			 overlaps ? "; set `update: stop-first` if the old and new instances do "
				    "not fit together"
				  : "");
}

static bool mounts(const struct service *service, const char *volume)
{
	for (size_t i = 0; service && i < service->n_mounts; i++)
		if (streq(service->mounts[i].volume, volume))
			return true;
	return false;
}

static char *hint_bring(const struct planning *planning, const char *volume, const char *to)
{
	const struct manifest *before = planning->input->before;

	for (size_t i = 0; before && i < before->n_services; i++)
		if (mounts(&before->services[i], volume))
			return xasprintf("run `ployzctl migrate %s/%s --to %s` first",
					 planning->plan->ns, before->services[i].name, to);
	return xasprintf("first deploy a service that mounts only volume %s, and run `ployzctl "
			 "migrate %s/SERVICE --to %s`",
			 volume, planning->plan->ns, to);
}

/* The machine suits the service, but one of its volumes is recorded or planned elsewhere. */
static char *hint_apart(const struct placing *placing, const struct host *host)
{
	const char *id = host->view->member->id;

	for (size_t i = 0; i < placing->service->n_mounts; i++) {
		const struct mount *mount = &placing->service->mounts[i];
		const struct head_volume *record = volume_mounted(placing->planning, mount);

		if (record && !streq(record->machine, id))
			return hint_bring(placing->planning, record->name, id);
	}
	return xasprintf(
		"give service %s and the services that share its new volumes a `placement` "
		"with one machine that has room for all of them",
		placing->service->name);
}

char *hint_filter(const struct placing *placing, const struct host *host, enum filter filter)
{
	const struct member *member = host->view->member;
	const struct relocation *relocation = placing->planning->input->relocation;
	char *hint = NULL;

	switch (filter) {
	case FILTER_LIFE_CYCLE:
		if (host->view->record_error)
			return xstrdup("check that all machines run the same version of Ployz");
		if (relocation && strv_contains(relocation->from, member->id))
			return xstrdup(NEXT_ADD_MACHINE);
		return xasprintf("run `ployzctl machine activate %s`", member->id);
	case FILTER_REGION:
		return xasprintf("run `ployzctl region set %s compute`", member->region);
	case FILTER_ENGINE:
		return hint_away(host);
	case FILTER_PLACEMENT:
	case FILTER_ARCH:
		return hint_placement(placing, host);
	case FILTER_VOLUME:
		if (host->view->probe && !host->view->probe->btrfs && volume_needs_pool(placing))
			return xstrdup(NEXT_POOL);
		return hint_apart(placing, host);
	case FILTER_OBSTACLE:
		free(obstacle_find(placing, host, &hint));
		return hint;
	case FILTER_ADDRESS:
		return xasprintf("run fewer instances on machine %s, or " NEXT_ADD_MACHINE,
				 member->id);
	case FILTER_IMAGE_ARCH:
		return xasprintf("deploy an image that is built for %s, or a registry's image for "
				 "several architectures",
				 arch_name(host->view->probe->arch));
	case FILTER_IMAGE:
		return hint_image(placing, host);
	case FILTER_PORT:
		return hint_port(placing, host);
	case FILTER_MEMORY:
		return hint_room(placing, host, "less memory");
	case FILTER_CPUS:
		return hint_room(placing, host, "fewer CPUs");
	case FILTER_COPY_MEMORY:
		return copy_memory_hint(placing, host);
	case FILTER_COUNT:
		break;
	}
	return NULL;
}

/* Returns the steps that continue on another copy, or NULL. *ret_complete: every other machine has
 * listed its copies, and the backups are known. */
static char *offer_copy(const struct planning *planning, const char *volume,
			const struct head_volume *record, bool *ret_complete)
{
	_cleanup_free_ struct copy_holder *machines =
		xcalloc(planning->n_hosts + 1, sizeof(*machines));
	const struct copy_search search = { .head = planning->input->head,
					    .volume = volume,
					    .record = record,
					    .manifest = planning->input->before,
					    .machines = machines,
					    .n_machines = planning->n_hosts,
					    .offsite = planning->input->offsite,
					    .offsite_unknown = planning->input->offsite_unknown };

	for (size_t i = 0; i < planning->n_hosts; i++)
		machines[i] = (struct copy_holder){ planning->hosts[i].view->member,
						    planning->hosts[i].view->copies };
	*ret_complete = !copy_ranking_unknown(&search) && !search.offsite_unknown;
	return copy_ranking_offer(&search);
}

char *hint_lost_volume(const struct planning *planning, const struct head_volume *record)
{
	const struct host *host = host_find(planning, record->machine);
	const char *ns = planning->plan->ns;
	bool complete;
	_cleanup_free_ char *offer = offer_copy(planning, record->name, record, &complete);

	if (host && (host->view->probe || is_reached(host)))
		return hint_away(host);
	if (!offer && planning->input->offsite_unknown)
		offer = xasprintf(NEXT_SHOW_COPIES, ns, record->name);
	if (host && offer)
		return xasprintf("start machine %s; if it is dead, %s", record->machine, offer);
	if (host)
		return xasprintf(
			"start machine %s; if it is lost with its data, run `ployzctl machine rm "
			"%s --force`",
			record->machine, record->machine);
	if (offer)
		return steal(offer);
	if (!complete)
		return xasprintf(NEXT_SHOW_COPIES, ns, record->name);
	return xasprintf("if a member has the data, run `ployzctl volume adopt %s/%s --on "
			 "MACHINE`; to start with an empty volume, run `ployzctl volume rm "
			 "%s/%s --on %s`; then " NEXT_DEPLOY,
			 ns, record->name, ns, record->name, record->machine);
}

char *hint_removed_volume(const struct planning *planning, const char *volume)
{
	bool complete;
	char *offer = offer_copy(planning, volume, NULL, &complete);
	_cleanup_free_ char *empty = NULL;

	if (offer)
		return offer;
	empty = hint_redeploy(planning, "to start with an empty volume");
	if (complete)
		return steal(empty);
	return xasprintf(NEXT_SHOW_COPIES "; if it has none, %s", planning->plan->ns, volume,
			 empty);
}

/* Returns a machine that could take the service if its volumes were there, or NULL. */
static const struct host *other_host(const struct placing *placing)
{
	struct placing moved = *placing;

	moved.with_volumes = true;
	moved.tolerated = NULL;
	for (size_t i = 0; i < placing->planning->n_hosts; i++)
		if (filter_host(&moved, &placing->planning->hosts[i], true, NULL) == FILTER_COUNT)
			return &placing->planning->hosts[i];
	return NULL;
}

/* A migration uses the committed manifest, whose `placement` must allow the target. */
static char *hint_new_placement(const struct placing *placing, const struct head_volume *record)
{
	const struct host *to = other_host(placing);
	const char *ns = placing->planning->plan->ns, *name = placing->service->name;

	if (!to || volume_shared(placing) || placing->service->replicas == REPLICAS_GLOBAL)
		return xasprintf("give service %s a `placement` that allows machine %s", name,
				 record->machine);
	if (mounts(placing->before, record->name) &&
	    !filter_placement_key(&placing->before->placement, to->view->member))
		return xasprintf("run `ployzctl migrate %s/%s --to %s` first", ns, name,
				 to->view->member->id);
	return xasprintf("deploy service %s with a `placement` that allows machines %s and %s, run "
			 "`ployzctl migrate %s/%s --to %s`, then repeat this command",
			 name, record->machine, to->view->member->id, ns, name,
			 to->view->member->id);
}

char *hint_bound(const struct placing *placing)
{
	const struct head_volume *record = volume_binding(placing);
	_cleanup_free_ char *lost =
		record ? lost_machine(placing->planning, record->machine) : NULL;
	const struct host *home;
	enum filter filter;

	if (!record)
		return NULL;
	if (lost)
		return hint_lost_volume(placing->planning, record);
	home = host_find(placing->planning, record->machine);
	filter = filter_host(placing, home, true, NULL);
	if (filter == FILTER_PLACEMENT || filter == FILTER_ARCH)
		return hint_new_placement(placing, record);
	return hint_filter(placing, home, filter);
}

/* Machines that failed for the same reason are grouped, to keep the message short. */
struct group {
	char *why;
	char *machines;
	size_t count;
};
#define GROUP_NAMES 3

static void group_add(struct group **groups, size_t *n_groups, const char *machine, const char *why)
{
	struct group *group = NULL;
	char *longer;

	for (size_t i = 0; i < *n_groups; i++)
		if (streq((*groups)[i].why, why))
			group = &(*groups)[i];
	if (!group) {
		group = array_add(*groups, *n_groups);
		group->why = xstrdup(why);
	}
	if (group->count++ < GROUP_NAMES) {
		longer = xasprintf("%s%s%s", group->machines ? group->machines : "",
				   group->machines ? ", " : "", machine);
		free(group->machines);
		group->machines = longer;
	}
}

/* The next step is for the machine that passes the most filters; `ret_filter` receives the one
 * that it fails. */
static char *explain(const struct placing *placing, enum filter *ret_filter, char **ret_hint)
{
	const struct planning *planning = placing->planning;
	struct strbuf text = STRBUF_INIT;
	_cleanup_free_ struct group *groups = NULL;
	size_t n_groups = 0;
	const struct host *nearest = NULL;

	*ret_filter = FILTER_LIFE_CYCLE;
	for (size_t i = 0; i < planning->n_hosts; i++) {
		_cleanup_free_ char *why = NULL;
		enum filter filter = filter_host(placing, &planning->hosts[i], true, &why);

		if (filter == FILTER_COUNT)
			continue;
		if (!nearest || filter > *ret_filter) {
			nearest = &planning->hosts[i];
			*ret_filter = filter;
		}
		group_add(&groups, &n_groups, planning->hosts[i].view->member->id, why);
	}
	for (size_t i = 0; i < n_groups; i++) {
		strbuf_printf(&text, "%s%s", i ? "; " : "", groups[i].machines);
		if (groups[i].count > GROUP_NAMES)
			strbuf_printf(&text, " and %zu others", groups[i].count - GROUP_NAMES);
		strbuf_printf(&text, ": %s", groups[i].why);
		free(groups[i].why);
		free(groups[i].machines);
	}
	/* The next step for a lost volume would be the failover that is being refused. */
	*ret_hint = *ret_filter > FILTER_VOLUME && renewal_fails_over(placing)
			    ? NULL
			    : hint_bound(placing);
	if (!*ret_hint)
		*ret_hint =
			nearest ? hint_filter(placing, nearest, *ret_filter) : xstrdup(NEXT_STATUS);
	return nearest ? strbuf_steal(&text) : xstrdup("the cluster has no machines");
}

char *hint_explain(const struct placing *placing, char **ret_hint)
{
	enum filter filter;
	_cleanup_free_ char *reasons = explain(placing, &filter, ret_hint);

	return xasprintf("no machine is eligible (%s)", reasons);
}

void hint_refuse(const struct placing *placing, int64_t slot)
{
	const char *name = placing->service->name;
	enum filter filter;
	_cleanup_free_ char *hint = NULL, *why = explain(placing, &filter, &hint);
	char *path = xasprintf("services.%s%s", name, filter_path(filter));

	if (slot < 0)
		plan_refuse(placing->planning, path, hint, "cannot place service %s: %s", name,
			    why);
	else
		plan_refuse(placing->planning, path, hint,
			    "cannot place slot %lld of service %s: %s", (long long)slot, name, why);
}
