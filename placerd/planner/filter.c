/* Filter (pure): decides whether a machine is eligible for a service, and explains why not. */
#include "lib/model/rules/domain.h"
#include "placerd/planner/copy-memory.h"
#include "placerd/planner/planner.h"

#include "lib/base/address.h"
#include "lib/model/namespace/assumption.h"
#include "lib/model/namespace/takeover.h"
#include "lib/model/rules/bound.h"

typedef char *(*filter_fn)(const struct placing *placing, const struct host *host);

static char *by_life_cycle(const struct placing *placing, const struct host *host)
{
	const struct relocation *relocation = placing->planning->input->relocation;
	const struct machine_view *view = host->view;

	if (view->record_error)
		return xasprintf("its member record cannot be decoded: %s", view->record_error);
	if (relocation && relocation->shutdown && view->probe &&
	    strv_contains(relocation->from, view->member->id))
		return xstrdup("it is shutting down");
	/* The preview of a drain may be made before the machine is marked. */
	if (relocation && strv_contains(relocation->from, view->member->id))
		return xstrdup(relocation->heal ? "it is unreachable" : "it is draining");
	if (view->member->life_cycle == MACHINE_ACTIVE)
		return NULL;
	return xasprintf("it is %s", life_cycle_names[view->member->life_cycle]);
}

static char *by_region(_unused_ const struct placing *placing, const struct host *host)
{
	const struct region *region = host->region;

	if (!domain_is_closed(region))
		return NULL;
	return xasprintf("its region %s is %s", region->name, region_role_names[region->role]);
}

static char *by_engine(_unused_ const struct placing *placing, const struct host *host)
{
	const struct machine_view *view = host->view;
	const char *error = view->probe ? view->probe->engine_error : view->probe_error;
	const char *state = "it did not answer";

	if (view->probe && view->probe->engine)
		return NULL;
	if (view->is_assumed_lost)
		return xasprintf("it %s", host_absence(host));
	if (view->probe && view->probe->agentd_silent)
		state = "the state of its containers is not known";
	else if (view->probe)
		state = "its container engine cannot be reached";
	return xasprintf("%s: %s", state, error ? error : "reason unknown");
}

static char *not_among(const char *what, const char *value, char *const *wanted)
{
	_cleanup_free_ char *list = NULL;

	if (!wanted || !*wanted || (value && strv_contains(wanted, value)))
		return NULL;
	list = strv_join(wanted, ", ");
	return xasprintf("its %s is %s, but the service requires %s", what,
			 value ? value : "unknown", list);
}

static char *by_labels(const struct placement *placement, const struct member *member)
{
	for (size_t i = 0; i < placement->labels.count; i++) {
		const struct pair *wanted = &placement->labels.items[i];
		const char *value = pairs_get(&member->labels, wanted->key);

		if (streq(wanted->key, "arch") && !value)
			continue;
		if (!value)
			return xasprintf("it has no label %s", wanted->key);
		if (!streq(value, wanted->value))
			return xasprintf("its label %s is %s, not %s", wanted->key, value,
					 wanted->value);
	}
	return NULL;
}

static char *placement_forbids(const struct placement *placement, const struct member *member,
			       const char **ret_key)
{
	char *why = NULL;

	*ret_key = "machines";
	if (!strv_contains(placement->machines, member->id))
		why = not_among("name", member_name(member), placement->machines);
	if (why)
		return why;
	*ret_key = "regions";
	why = not_among("region", member->region, placement->regions);
	if (why)
		return why;
	*ret_key = "zones";
	why = not_among("zone", member->zone, placement->zones);
	if (why)
		return why;
	*ret_key = "labels";
	return by_labels(placement, member);
}

const char *filter_placement_key(const struct placement *placement, const struct member *member)
{
	const char *key;
	_cleanup_free_ char *why = placement_forbids(placement, member, &key);

	return why ? key : NULL;
}

bool filter_has_placement(const struct service *service)
{
	const struct placement *p = &service->placement;

	return p->machines || p->regions || p->zones || p->labels.count;
}

bool filter_same_placement(const struct placing *placing)
{
	_cleanup_json_ json_t *old = NULL, *new = NULL;
	const json_t *was, *is;

	if (!placing->before)
		return placing->planning->same_manifest;
	old = codec_encode(&service_schema, placing->before);
	new = codec_encode(&service_schema, placing->service);
	was = json_object_get(old, "placement");
	is = json_object_get(new, "placement");
	return was == is || json_equal(was, is);
}

static char *by_placement(const struct placing *placing, const struct host *host)
{
	const char *key;

	return placement_forbids(&placing->service->placement, host->view->member, &key);
}

/* The label `arch` is optional, because the engine reports the architecture. */
static char *by_arch(const struct placing *placing, const struct host *host)
{
	const char *wanted = pairs_get(&placing->service->placement.labels, "arch");
	const char *arch = host->view->probe->arch;

	if (!wanted || pairs_get(&host->view->member->labels, "arch") ||
	    streq(arch_name(arch), arch_name(wanted)))
		return NULL;
	return xasprintf("its architecture is %s, not %s", arch ? arch : "unknown", wanted);
}

/* The volumes of a Compose project, and whatever binds its services, are on its machine. */
static bool leaves_project(const struct placing *placing, const struct host *host)
{
	const struct takeover *takeover = placing->planning->input->takeover;
	const struct service *service = placing->service;
	bool stays = service_is_bound(service);

	for (size_t i = 0; i < service->n_mounts; i++)
		stays |= service->mounts[i].volume != NULL;
	return takeover && stays && service->replicas != REPLICAS_GLOBAL &&
	       !streq(takeover->machine, host->view->member->id);
}

static char *by_volume(const struct placing *placing, const struct host *host)
{
	char *why =
		placing->with_volumes ? NULL : volume_elsewhere(placing, host->view->member->id);

	if (!why && leaves_project(placing, host))
		return xasprintf("the Compose project is on machine %s",
				 placing->planning->input->takeover->machine);
	if (!why && !host->view->probe->btrfs && volume_needs_pool(placing))
		return xstrdup("it has no pool for the driver btrfs");
	return why;
}

static char *by_obstacle(const struct placing *placing, const struct host *host)
{
	return obstacle_find(placing, host, NULL);
}

static char *by_address(const struct placing *placing, const struct host *host)
{
	if (!service_has_address(placing->service) || host->addresses_left > 0)
		return NULL;
	return xasprintf("all %d addresses of its containers' network are in use", HOST_ADDRESSES);
}

static char *by_image_arch(const struct placing *placing, const struct host *host)
{
	const struct image_seen *seen = build_on(placing, &placing->build, placing->source);

	if (!seen || image_source(placing, host) || image_may_pull(placing, host))
		return NULL;
	return xasprintf("its architecture is %s, and image %s is built for %s",
			 arch_name(host->view->probe->arch), placing->service->image,
			 seen->arch ? seen->arch : arch_name(placing->source->view->probe->arch));
}

static char *by_image(const struct placing *placing, const struct host *host)
{
	const struct service *service = placing->service;
	const struct assumptions *assumed = placing->planning->input->assumed;
	const char *saved = assumed ? pairs_get(&assumed->images, service->name) : NULL;

	if (saved && (!*saved || arch_runs(host->view->probe->arch, saved)))
		return NULL;
	if (saved && !placing->reference)
		return xasprintf("its architecture is %s, and the backup has image %s for %s",
				 arch_name(host->view->probe->arch), service->image, saved);
	if (placing->pinned && !placing->source && str_starts(service->image, IMAGE_BUILT))
		return xasprintf(
			"image %s, which `ployzctl deploy` has built, is on no machine that "
			"answers",
			service->image);
	if (image_is_lost(placing))
		return xasprintf("the committed image %s is on no machine that answers, and no "
				 "registry is known to have it",
				 service->image);
	if (placing->pinned) {
		/* A digest always identifies the same image, whereas a tag may have been
		 * reassigned. A relocation tries the tag, because the only machine with the image
		 * may be the lost one; leased compares the id. */
		if (host_digest(host, placing) ||
		    (service->pull != PULL_NEVER && (placing->source || placing->reference ||
						     placing->planning->input->relocation)))
			return NULL;
		return xasprintf("it does not have image %s, which the service must run, and %s "
				 "cannot be pulled by digest",
				 placing->pinned, service->image);
	}
	if (service->pull != PULL_NEVER || host_digest(host, placing))
		return NULL;
	if (placing->source && build_named(placing, host))
		return xasprintf("its image %s differs from the one on machine %s, and the service "
				 "sets `pull: never`",
				 service->image, placing->source->view->member->id);
	return xasprintf("it does not have image %s, and the service sets `pull: never`",
			 service->image);
}

/* Describes the gateway's use of the port, or returns NULL if the gateway does not use it. The
 * caller owns the string. */
static char *gateway_port(const struct planning *planning, const struct host *host,
			  const struct publish *publish)
{
	const struct probe *probe = host->view->probe;

	if (gateway_has_port(probe, publish->host_port, publish->address))
		return xstrdup("the gateway");
	if (planning->https && gateway_has_https(probe, publish->host_port, publish->address))
		return xstrdup("the gateway, for HTTPS");
	if (!addresses_overlap(probe->gateway_address, publish->address))
		return NULL;
	for (size_t i = 0; i < planning->n_listens; i++)
		if (planning->listens[i].port == publish->host_port)
			return xasprintf("the gateway, for route tcp/%lld of namespace %s",
					 (long long)publish->host_port, planning->listens[i].ns);
	return NULL;
}

/* Whether the port's owner is a service that the deploy removes, or that no longer publishes it.
 * hazards_plan() has its old instance stop first. */
static bool is_given_up(const struct planning *planning, const struct host_port *taken)
{
	const struct plan_input *input = planning->input;

	for (size_t i = 0; input->before && i < input->before->n_services; i++) {
		const struct service *old = &input->before->services[i];
		const struct service *new = manifest_service(input->manifest, old->name);
		_cleanup_free_ char *key = xasprintf("%s/%s", input->manifest->ns, old->name);

		if (streq(key, taken->owner))
			return service_publishes(old, taken) &&
			       !(new && service_publishes(new, taken));
	}
	return false;
}

static char *port_owner(const struct placing *placing, const struct host *host,
			const struct publish *publish, const struct host_port *wanted)
{
	const struct planning *planning = placing->planning;
	_cleanup_free_ char *self =
		xasprintf("%s/%s", planning->input->manifest->ns, placing->service->name);
	const struct probe *probe = host->view->probe;

	for (size_t i = 0; i < host->n_claims; i++)
		if (host_ports_overlap(&host->claims[i], wanted))
			return xstrdup(host->claims[i].owner);
	for (size_t i = 0; i < probe->n_host_ports; i++) {
		const struct host_port *taken = &probe->host_ports[i];

		/* Ports of the service's own instances are free when the replacement starts,
		 * because a published port forces stop-first. The ports of instances that are kept
		 * are in `claims`, which was checked above. */
		if (host_ports_overlap(taken, wanted) && !streq(taken->owner, self) &&
		    taken->owner && !is_given_up(planning, taken))
			return xstrdup(taken->owner);
	}
	if (wanted->protocol == PROTOCOL_TCP) {
		char *gateway = gateway_port(planning, host, publish);

		if (gateway)
			return gateway;
	}
	if (resolver_has_port(host->view, wanted))
		return xstrdup(RESOLVER_OWNER);
	for (size_t i = 0; i < probe->n_host_ports; i++) {
		const struct host_port *taken = &probe->host_ports[i];

		if (!taken->owner && host_ports_overlap(taken, wanted) &&
		    !takeover_frees(placing->planning->input->takeover, probe->machine, taken))
			return xstrdup("a program outside the cluster");
	}
	return NULL;
}

static char *by_port(const struct placing *placing, const struct host *host)
{
	const struct service *service = placing->service;

	for (size_t i = 0; i < service->n_publish; i++) {
		const struct host_port wanted = host_port_of(service, &service->publish[i]);
		_cleanup_free_ char *owner =
			port_owner(placing, host, &service->publish[i], &wanted);

		if (owner)
			return xasprintf("host port %lld/%s is taken by %s",
					 (long long)service->publish[i].host_port,
					 protocol_names[wanted.protocol], owner);
	}
	return NULL;
}

static char *by_memory(const struct placing *placing, const struct host *host)
{
	uint64_t wanted = placing->service->resources.memory;
	_cleanup_free_ char *wants = NULL, *left = NULL;

	if (!wanted || (host->memory_left > 0 && (uint64_t)host->memory_left >= wanted))
		return NULL;
	wants = size_human(wanted);
	left = size_human(host->memory_left > 0 ? (uint64_t)host->memory_left : 0);
	return xasprintf("the service requests %s of memory, but only %s is available", wants,
			 left);
}

static char *by_cpus(const struct placing *placing, const struct host *host)
{
	double wanted = placing->service->resources.cpus;

	/* Allow for floating-point rounding. */
	if (wanted <= 0 || host->cpus_left + 1e-6 >= wanted)
		return NULL;
	return xasprintf("the service requests %.3g CPUs, but the machine has %.3g available",
			 wanted, host->cpus_left > 0 ? host->cpus_left : 0.0);
}

/* Filters marked `lasting` also apply to existing containers. `path` is the manifest field,
 * relative to the service. */
static const struct {
	filter_fn fn;
	bool lasting;
	const char *path;
} filters[FILTER_COUNT] = {
	[FILTER_LIFE_CYCLE] = { by_life_cycle, true, "" },
	[FILTER_REGION] = { by_region, true, "" },
	[FILTER_ENGINE] = { by_engine, true, "" },
	[FILTER_PLACEMENT] = { by_placement, true, ".placement" },
	[FILTER_ARCH] = { by_arch, true, ".placement.labels.arch" },
	[FILTER_VOLUME] = { by_volume, true, ".mounts" },
	[FILTER_OBSTACLE] = { by_obstacle, false, "" },
	[FILTER_ADDRESS] = { by_address, false, "" },
	[FILTER_IMAGE_ARCH] = { by_image_arch, false, ".image" },
	[FILTER_IMAGE] = { by_image, false, ".image" },
	[FILTER_PORT] = { by_port, false, ".publish" },
	[FILTER_MEMORY] = { by_memory, false, ".resources.memory" },
	[FILTER_CPUS] = { by_cpus, false, ".resources.cpus" },
	[FILTER_COPY_MEMORY] = { copy_memory_filter, false, "" },
};

static bool is_waived(const struct placing *placing, const struct host *host, enum filter filter)
{
	if (host != placing->tolerated)
		return false;
	if (filter == FILTER_PLACEMENT || filter == FILTER_ARCH)
		return filter_same_placement(placing);
	return filter == FILTER_LIFE_CYCLE || filter == FILTER_REGION;
}

enum filter filter_host(const struct placing *placing, const struct host *host, bool fresh,
			char **ret_why)
{
	for (size_t i = 0; i < FILTER_COUNT; i++) {
		bool applies =
			(fresh || filters[i].lasting) && !is_waived(placing, host, (enum filter)i);
		_cleanup_free_ char *why = applies ? filters[i].fn(placing, host) : NULL;

		if (!why)
			continue;
		if (ret_why)
			*ret_why = steal(why);
		return (enum filter)i;
	}
	return FILTER_COUNT;
}

bool filter_placement_holds(const struct placing *placing, const struct slot *slot)
{
	const struct host *host = host_find(placing->planning, slot->machine);
	const struct member removed = { .id = slot->machine };

	return filter_same_placement(placing) ||
	       !filter_placement_key(&placing->service->placement,
				     host ? host->view->member : &removed);
}

const char *filter_path(enum filter filter)
{
	return filters[filter].path;
}
