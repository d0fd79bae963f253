/* Host (pure): tracks the reserved and free capacity of each machine while a plan is made. */
#include "lib/model/rules/domain.h"
#include "placerd/planner/planner.h"

#include "lib/base/address.h"
#include "lib/model/namespace/assumption.h"

static int compare_hosts(const void *a, const void *b)
{
	const struct host *x = a, *y = b;

	return strcmp(x->view->member->id, y->view->member->id);
}

bool instance_runs(const struct instance *instance)
{
	return instance->state == INSTANCE_READY || instance->state == INSTANCE_STARTING ||
	       instance->state == INSTANCE_UNREADY;
}

static int compare_id(const void *id, const void *host)
{
	return strcmp(id, ((const struct host *)host)->view->member->id);
}

struct host *host_find(const struct planning *planning, const char *machine)
{
	if (!machine)
		return NULL;
	return bsearch(machine, planning->hosts, planning->n_hosts, sizeof(*planning->hosts),
		       compare_id);
}

const struct instance *host_instance(const struct host *host, const char *id)
{
	const struct probe *probe = host->view->probe;

	for (size_t i = 0; probe && i < probe->n_instances; i++)
		if (streq(probe->instances[i].id, id))
			return &probe->instances[i];
	return NULL;
}

static void add_claim(struct host *host, struct host_port port, char *owner)
{
	port.owner = owner;
	*array_add(host->claims, host->n_claims) = port;
}

void host_claim(struct host *host, const char *ns, const struct service *service)
{
	for (size_t i = 0; i < service->n_publish; i++)
		add_claim(host, host_port_of(service, &service->publish[i]),
			  xasprintf("%s/%s", ns, service->name));
}

void host_unclaim(struct host *host, const char *ns, const struct service *service)
{
	_cleanup_free_ char *owner = xasprintf("%s/%s", ns, service->name);
	size_t kept = 0;

	for (size_t i = 0; i < host->n_claims; i++)
		if (streq(host->claims[i].owner, owner))
			free(host->claims[i].owner);
		else
			host->claims[kept++] = host->claims[i];
	host->n_claims = kept;
}

static void reserve(struct host *host, uint64_t memory, double cpus)
{
	host->memory_left -= (int64_t)MIN2(memory, (uint64_t)INT64_MAX / 2);
	host->cpus_left -= cpus;
}

void host_take(struct host *host, const char *ns, const struct service *service)
{
	reserve(host, service->resources.memory, service->resources.cpus);
	host->instances++;
	host->addresses_left -= service_has_address(service);
	host_claim(host, ns, service);
}

void host_restore(struct host *host, const struct host *saved)
{
	while (host->n_claims > saved->n_claims)
		free(host->claims[--host->n_claims].owner);
	host->memory_left = saved->memory_left;
	host->cpus_left = saved->cpus_left;
	host->instances = saved->instances;
	host->addresses_left = saved->addresses_left;
}

void host_release(struct host *host, const struct service *service)
{
	host->memory_left += (int64_t)MIN2(service->resources.memory, (uint64_t)INT64_MAX / 2);
	host->cpus_left += service->resources.cpus;
	host->instances--;
}

/* An older machine lists the instances of all namespaces in full. */
static bool holds_capacity(const struct host *host, const char *id)
{
	const struct instance *seen = host_instance(host, id);

	return seen ? instance_holds_capacity(seen)
		    : host->view->probe && strv_contains(host->view->probe->others, id);
}

/* Reserves capacity for the committed instances that are running, or are stopped and may be
 * resumed. If `manifest` is NULL, their resource requests are unknown and they are only counted. */
static void reserve_head(struct planning *planning, const struct head *head,
			 const struct manifest *manifest)
{
	for (size_t i = 0; i < head->n_services; i++) {
		const struct head_service *service = &head->services[i];
		const struct service *spec =
			manifest ? manifest_service(manifest, service->name) : NULL;

		for (size_t j = 0; j < service->n_slots; j++) {
			struct host *host = host_find(planning, service->slots[j].machine);

			if (!host || !holds_capacity(host, service->slots[j].instance))
				continue;
			host->instances++;
			if (spec)
				reserve(host, spec->resources.memory, spec->resources.cpus);
		}
	}
}

/* A committed deploy's reservation is already accounted for by the slots in its head. */
static bool reservation_counts(const struct plan_input *input,
			       const struct reservation *reservation)
{
	if (streq(reservation->ns, input->manifest->ns))
		return false;
	if (input->deploy && streq(reservation->deploy, input->deploy))
		return false;
	for (size_t i = 0; i < input->n_others; i++)
		if (streq(input->others[i].head->ns, reservation->ns))
			return !streq(input->others[i].head->deploy, reservation->deploy);
	return true;
}

static void take_reservations(struct planning *planning, struct host *host)
{
	const struct probe *probe = host->view->probe;

	for (size_t i = 0; i < probe->n_reservations; i++) {
		const struct reservation *reservation = &probe->reservations[i];

		if (!reservation_counts(planning->input, reservation))
			continue;
		reserve(host, reservation->memory, reservation->cpus);
		for (size_t j = 0; j < reservation->n_host_ports; j++) {
			const struct host_port *port = &reservation->host_ports[j];

			add_claim(host, *port,
				  port->owner ? xstrdup(port->owner)
					      : xasprintf("%s/…", reservation->ns));
		}
	}
}

static void take_assumed(struct host *host, const struct assumed_use *use)
{
	if (!host)
		return;
	reserve(host, MIN2(use->memory, (uint64_t)MAX2(host->memory_left, (int64_t)0)), use->cpus);
	host->instances += (size_t)use->instances;
	host->addresses_left -= use->addresses;
	for (size_t i = 0; i < use->n_host_ports; i++)
		add_claim(host, use->host_ports[i],
			  xstrdup(use->host_ports[i].owner ?: "another namespace"));
}

static const struct region *find_region(const struct plan_input *input, const char *name)
{
	for (size_t i = 0; i < input->n_regions; i++)
		if (streq(input->regions[i]->name, name))
			return input->regions[i];
	return NULL;
}

static void find_zone(struct planning *planning, size_t at)
{
	const struct member *member = planning->hosts[at].view->member;
	size_t i = 0;

	while (!domain_equal(domain_of(planning->hosts[i].view->member), domain_of(member)))
		i++;
	planning->hosts[at].zone = i;
}

static void list_instances(const struct head *head, struct map *ret)
{
	for (size_t i = 0; head && i < head->n_services; i++)
		for (size_t j = 0; j < head->services[i].n_slots; j++)
			map_put(ret, head->services[i].slots[j].instance, ret);
}

/* A deploy first removes the containers of its namespace that are not committed. */
static int64_t addresses_used(const struct probe *probe, const char *ns,
			      const struct map *committed)
{
	int64_t used = probe->other_addresses;

	for (size_t i = 0; i < probe->n_instances; i++) {
		const struct instance *instance = &probe->instances[i];

		used += instance_holds_address(instance) &&
			(!streq(instance->ns, ns) || map_get(committed, instance->id));
	}
	return used;
}

void hosts_make(struct planning *planning)
{
	const struct plan_input *input = planning->input;
	_cleanup_(map_clear_borrowed) struct map committed = MAP_INIT;

	list_instances(input->head, &committed);
	planning->hosts = xcalloc(input->n_machines + 1, sizeof(*planning->hosts));
	planning->n_hosts = input->n_machines;
	for (size_t i = 0; i < input->n_machines; i++) {
		struct host *host = &planning->hosts[i];

		host->view = &input->machines[i];
		host->region = find_region(input, host->view->member->region);
		planning->has_regions |=
			domain_is_far(host->view->member, input->machines[0].member);
		if (!host->view->probe)
			continue;
		host->memory_left =
			(int64_t)MIN2(host->view->probe->memory, (uint64_t)INT64_MAX / 2);
		host->cpus_left = (double)host->view->probe->cores;
		host->addresses_left =
			HOST_ADDRESSES -
			addresses_used(host->view->probe, input->manifest->ns, &committed);
		take_reservations(planning, host);
	}
	qsort(planning->hosts, planning->n_hosts, sizeof(*planning->hosts), compare_hosts);
	for (size_t i = 0; i < planning->n_hosts; i++)
		find_zone(planning, i);
	for (size_t i = 0; i < input->n_others; i++)
		reserve_head(planning, input->others[i].head, input->others[i].manifest);
	for (size_t i = 0; input->assumed && i < input->assumed->n_uses; i++)
		take_assumed(host_find(planning, input->assumed->uses[i].machine),
			     &input->assumed->uses[i]);
	/* If the committed manifest is missing, the new manifest is the best estimate. */
	if (input->head)
		reserve_head(planning, input->head,
			     input->before ? input->before : input->manifest);
}

void hosts_free(struct planning *planning)
{
	for (size_t i = 0; i < planning->n_hosts; i++) {
		for (size_t j = 0; j < planning->hosts[i].n_claims; j++)
			free(planning->hosts[i].claims[j].owner);
		free(planning->hosts[i].claims);
		free(planning->hosts[i].marks);
	}
	free(planning->hosts);
	map_clear(&planning->image_marks, free);
}

const char *host_absence(const struct host *host)
{
	return host->view->is_assumed_lost ? "is lost" : "did not answer";
}

char *lost_machine(const struct planning *planning, const char *machine)
{
	const struct host *host = host_find(planning, machine);

	if (!host)
		return xasprintf("machine %s is not a member", machine);
	if (!host->view->probe)
		return xasprintf("machine %s %s", machine, host_absence(host));
	if (!host->view->probe->engine)
		return xasprintf("the container engine on machine %s cannot be reached", machine);
	return NULL;
}

static bool has_port(char *const *binds, int64_t port, const char *address)
{
	for (char *const *bind = binds; bind && *bind; bind++) {
		_cleanup_free_ char *at = NULL;
		int64_t number;

		if (address_split(*bind, ADDRESS_PORT_REQUIRED, &at, &number) == 0 &&
		    number == port && addresses_overlap(at, address))
			return true;
	}
	return false;
}

bool gateway_has_port(const struct probe *probe, int64_t port, const char *address)
{
	return has_port(probe->gateway_http, port, address);
}

bool gateway_has_https(const struct probe *probe, int64_t port, const char *address)
{
	return has_port(probe->gateway_https, port, address);
}

bool resolver_has_port(const struct machine_view *view, const struct host_port *port)
{
	_cleanup_free_ char *bridge = NULL;
	struct subnet subnet;

	if (port->port != RESOLVER_PORT || !port->address || !view->member->subnet ||
	    subnet_parse(view->member->subnet, &subnet) < 0)
		return false;
	bridge = ipv4_format(subnet.network + 1);
	for (size_t i = 0; i < view->probe->n_host_ports; i++)
		if (streq(view->probe->host_ports[i].address, bridge) &&
		    host_ports_overlap(&view->probe->host_ports[i], port))
			return true;
	return false;
}
