/* Zone (pure): builds the DNS lookup tables from heads, member records and facts. */
#include "dnsd/zone.h"

#include <ctype.h>
#include <stdio.h>

#include "lib/base/address.h"
#include "lib/model/rules/domain.h"
#include "lib/model/rules/safeguards.h"

static size_t bucket_of(uint32_t address)
{
	/* Addresses of one cluster differ in their low 16 bits. */
	return (address ^ address >> 12) % ARRAY_SIZE(((struct zone *)NULL)->hosts);
}

static void drop_service(void *value)
{
	struct zone_service *service = value;

	if (!service)
		return;
	for (size_t i = 0; i < service->n_slots; i++) {
		free(service->slots[i].instance);
		free(service->slots[i].machine);
	}
	for (size_t i = 0; i < service->n_ports; i++)
		free(service->ports[i].name);
	free(service->slots);
	free(service->ports);
	free(service->name);
	free(service);
}

static void drop_names(void *value)
{
	strv_free(value);
}

static void drop_hosts(struct zone_namespace *ns)
{
	while (!LIST_EMPTY(&ns->hosts)) {
		struct zone_host *host = LIST_FIRST(&ns->hosts);

		LIST_REMOVE(host, in_namespace);
		LIST_REMOVE(host, in_bucket);
		free(host->service);
		free(host);
	}
}

static void drop_namespace(void *value)
{
	struct zone_namespace *ns = value;

	drop_hosts(ns);
	map_clear(&ns->facts, NULL);
	map_clear(&ns->services, drop_service);
	map_clear(&ns->candidates, drop_service);
	map_clear(&ns->aliases, drop_names);
	map_clear(&ns->open_aliases, drop_names);
	strv_free(ns->projects);
	strv_free(ns->networks);
	free(ns->deploy);
	free(ns->open);
	free(ns->ns);
	free(ns);
}

/* Returns the namespace, creating it if necessary, and marks it for rebuilding. */
static struct zone_namespace *namespace_get(struct zone *zone, const char *name)
{
	struct zone_namespace *ns = map_get(&zone->namespaces, name);

	if (!ns) {
		ns = xcalloc(1, sizeof(*ns));
		ns->ns = xstrdup(name);
		map_put(&zone->namespaces, name, ns);
	}
	ns->dirty = true;
	return ns;
}

void zone_free(struct zone *zone)
{
	if (!zone)
		return;
	map_clear(&zone->namespaces, drop_namespace);
	view_clear(&zone->view);
	stored_view_free(zone->texts);
	for (size_t i = 0; i < zone->n_machines; i++)
		free(zone->machines[i].id);
	free(zone->machines);
	free(zone);
}

/* Marks every namespace with facts from this machine for rebuilding. */
static void touch_facts(struct zone *zone, const char *machine)
{
	for (struct map_item *item = NULL; (item = map_next(&zone->namespaces, item));) {
		struct zone_namespace *ns = item->value;

		ns->dirty = ns->dirty || map_get(&ns->facts, machine);
	}
}

static void touch_all(struct zone *zone)
{
	for (struct map_item *item = NULL; (item = map_next(&zone->namespaces, item));)
		((struct zone_namespace *)item->value)->dirty = true;
}

static struct zone_machine *find_machine(const struct zone *zone, const char *id)
{
	for (size_t i = 0; i < zone->n_machines; i++)
		if (streq(zone->machines[i].id, id))
			return &zone->machines[i];
	return NULL;
}

static int take_member(struct zone *zone, const char *id, const struct member *member,
		       struct failure *failure)
{
	bool is_member = member && member->life_cycle != MACHINE_REMOVED;
	struct zone_machine *machine = find_machine(zone, id);
	const struct member *before = view_member(&zone->view, id);
	struct subnet subnet = { 0, 0 };

	if (is_member && member->subnet && subnet_parse(member->subnet, &subnet) < 0)
		return failure_set(failure, FAILURE_INVALID, NULL,
				   "subnet: '%s' is not an IPv4 network", member->subnet);
	/* Facts of a machine that is not a member count as absent. */
	if (is_member != view_machine_is_member(&zone->view, id))
		touch_facts(zone, id);
	if ((!before && streq(id, zone->self)) || domain_is_far(before, member))
		touch_all(zone);
	if (!subnet.mask) {
		if (machine) {
			free(machine->id);
			*machine = zone->machines[--zone->n_machines];
		}
		return 0;
	}
	if (!machine) {
		machine = array_add(zone->machines, zone->n_machines);
		machine->id = xstrdup(id);
	}
	if (memcmp(&machine->subnet, &subnet, sizeof(subnet)) != 0)
		touch_facts(zone, id);
	machine->subnet = subnet;
	return 0;
}

static int on_change(const struct view_change *change, struct failure *failure, void *userdata)
{
	struct zone *zone = userdata;

	if (change->kind == SUBJECT_NAMESPACE) {
		namespace_get(zone, change->a)->head = change->object;
	} else if (change->kind == SUBJECT_INSTANCES && change->object) {
		map_put(&namespace_get(zone, change->b)->facts, change->a, (void *)change->object);
	} else if (change->kind == SUBJECT_INSTANCES) {
		map_remove(&namespace_get(zone, change->b)->facts, change->a);
	} else if (change->kind == SUBJECT_MEMBER &&
		   take_member(zone, change->a, change->object, failure) < 0) {
		return -EBADMSG;
	}
	stored_view_put(zone->texts, change->subject, change->data, change->size);
	return 0;
}

struct zone *zone_new(void)
{
	struct zone *zone = xcalloc(1, sizeof(*zone));

	zone->view.on_change = on_change;
	zone->view.userdata = zone;
	zone->texts = stored_view_new();
	return zone;
}

int zone_entry(struct zone *zone, const char *subject, uint64_t sequence, const char *data,
	       size_t size)
{
	_cleanup_free_ char *ns = NULL;

	/* A namespace exists even if its only head is undecodable or not in effect yet. */
	if (subject_match(SUBJECT_NAMESPACE, subject, &ns, NULL))
		namespace_get(zone, ns);
	return view_take(&zone->view, subject, sequence, data, size);
}

bool zone_apply(struct zone *zone, const struct watermark *applied)
{
	return view_apply(&zone->view, applied);
}

int zone_restore(struct zone *zone, const char *subject, const char *data, size_t size)
{
	return view_restore(&zone->view, subject, 0, data, size);
}

bool zone_waits(const struct zone *zone, const char *ns)
{
	return ns ? map_get(&zone->view.waiting, ns) != NULL : zone->view.waiting.count > 0;
}

const char *zone_error(const struct zone *zone, const char *subject)
{
	return map_get(&zone->view.errors, subject);
}

const char *zone_held(const struct zone *zone, const char *ns)
{
	for (struct map_item *item = NULL; (item = map_next(&zone->view.errors, item));) {
		_cleanup_free_ char *machine = NULL, *owner = NULL;

		if (!subject_match(SUBJECT_INSTANCES, item->key, &machine, &owner))
			subject_match(SUBJECT_NAMESPACE, item->key, &owner, NULL);
		else if (!view_machine_is_member(&zone->view, machine))
			continue;
		if (!ns || streq(owner, ns))
			return item->value;
	}
	return NULL;
}

static void slot_set(struct zone_slot *slot, int64_t number, const char *instance,
		     const char *machine)
{
	slot->slot = number;
	slot->instance = xstrdup(instance);
	slot->machine = xstrdup(machine);
	slot->state = -1;
}

static void slot_take_fact(struct zone_slot *slot, const struct instance *fact)
{
	/* After a restart, a container's address may differ from the address in the head. */
	if (fact->address)
		slot->address = ipv4_parse(fact->address);
	slot->state = fact->finished ? INSTANCE_STOPPED : fact->state;
	slot->ready = instance_is_routable((enum instance_state)slot->state) && slot->address;
	slot->running = slot->ready || (slot->address && (fact->state == INSTANCE_STARTING ||
							  fact->state == INSTANCE_UNREADY));
}

static void service_set_ports(struct zone_service *service, const struct port *ports, size_t count)
{
	for (size_t i = 0; i < count; i++) {
		struct zone_port *port = array_add(service->ports, service->n_ports);

		port->name = xstrdup(ports[i].name);
		port->port = ports[i].port;
		port->protocol = ports[i].protocol;
	}
}

static void build_service(struct zone_namespace *ns, const struct head_service *from)
{
	struct zone_service *service = xcalloc(1, sizeof(*service));

	service->name = xstrdup(from->name);
	for (size_t i = 0; i < from->n_slots; i++) {
		struct zone_slot *slot = array_add(service->slots, service->n_slots);

		slot_set(slot, from->slots[i].slot, from->slots[i].instance,
			 from->slots[i].machine);
		slot->address = ipv4_parse(from->slots[i].address);
	}
	service_set_ports(service, from->ports, from->n_ports);
	/* If an invalid head repeats a name, the last service is used. */
	drop_service(map_put(&ns->services, from->name, service));
}

static void build_aliases(struct map *aliases, const struct head_service *services, size_t count)
{
	for (size_t i = 0; i < count; i++)
		for (char **alias = services[i].aliases; alias && *alias; alias++) {
			_cleanup_free_ char *key = xstrdup(*alias);
			char **names;

			for (char *p = key; *p; p++)
				*p = (char)tolower((unsigned char)*p);
			names = map_get(aliases, key);
			strv_push_unique(&names, xstrdup(services[i].name));
			map_put(aliases, key, names);
		}
	/* The name of a service takes precedence. */
	for (size_t i = 0; i < count; i++)
		strv_free(map_remove(aliases, services[i].name));
}

static void add_compose_names(struct zone_namespace *ns, const struct head_service *services,
			      size_t count)
{
	for (size_t i = 0; i < count; i++) {
		if (services[i].compose_project)
			strv_push_unique(&ns->projects, xstrdup(services[i].compose_project));
		for (char **network = services[i].compose_networks; network && *network; network++)
			strv_push_unique(&ns->networks, xstrdup(*network));
	}
}

static void build_compose_names(struct zone_namespace *ns)
{
	strv_free(steal(ns->projects));
	strv_free(steal(ns->networks));
	if (!ns->head)
		return;
	/* The settings of a branch have the names of its source. */
	ns->projects = head_sources(ns->head);
	strv_push_unique(&ns->projects, xstrdup(ns->ns));
	add_compose_names(ns, ns->head->services, ns->head->n_services);
	if (ns->head->open)
		add_compose_names(ns, ns->head->open->services, ns->head->open->n_services);
}

/* Whether the open deploy lists this committed instance, which is then answered together with the
 * candidates of its service. */
static bool is_kept(const struct open_deploy *open, const struct instance *fact)
{
	for (size_t i = 0; open && i < open->n_services; i++)
		for (size_t j = 0; j < open->services[i].n_slots; j++)
			if (streq(open->services[i].slots[j].instance, fact->id))
				return true;
	return false;
}

static void build_candidate(struct zone_namespace *ns, const char *machine,
			    const struct instance *fact)
{
	struct zone_service *service = map_get(&ns->candidates, fact->service);
	struct zone_slot *slot;

	if (!service) {
		service = xcalloc(1, sizeof(*service));
		service->name = xstrdup(fact->service);
		map_put(&ns->candidates, fact->service, service);
	}
	/* A pre_deploy container has no service name. */
	if (fact->slot < 0)
		return;
	if (!service->n_ports)
		service_set_ports(service, fact->ports, fact->n_ports);
	slot = array_add(service->slots, service->n_slots);
	slot_set(slot, fact->slot, fact->id, machine);
	slot_take_fact(slot, fact);
}

static void build_host(struct zone *zone, struct zone_namespace *ns, const struct instance *fact,
		       enum zone_role role)
{
	uint32_t address = ipv4_parse(fact->address);
	struct zone_host *host;

	/* A stopped or failed instance keeps its address, and sends its first query after a restart
	 * before its fact has changed. */
	if (!address || fact->state == INSTANCE_GONE)
		return;
	host = xcalloc(1, sizeof(*host));
	host->address = address;
	host->ns = ns;
	host->service = xstrdup(fact->service);
	host->slot = fact->slot;
	host->state = fact->finished ? INSTANCE_STOPPED : fact->state;
	host->role = role;
	if (fact->hostname || fact->container)
		snprintf(host->name, sizeof(host->name), "%s", fact->hostname ?: fact->container);
	LIST_INSERT_HEAD(&zone->hosts[bucket_of(address)], host, in_bucket);
	LIST_INSERT_HEAD(&ns->hosts, host, in_namespace);
}

/* If the deploy stops such an instance, a candidate takes its address. The name keeps resolving
 * meanwhile, because a client repeats an unanswered SYN, but not a failed lookup. */
static void take_kept(struct zone_namespace *ns, struct zone_slot *slot,
		      const struct instance *fact)
{
	if (fact->state == INSTANCE_DRAINING || fact->state == INSTANCE_STOPPED)
		slot->running = slot->address != 0;
	else
		build_candidate(ns, slot->machine, fact);
}

/* `named` maps each instance in the committed head to its struct zone_slot. */
static void build_facts(struct zone *zone, struct zone_namespace *ns, const struct map *named)
{
	for (struct map_item *item = NULL; (item = map_next(&ns->facts, item));) {
		const struct instances *facts = item->value;
		const struct zone_machine *machine = find_machine(zone, item->key);

		if (!view_machine_is_member(&zone->view, item->key))
			continue;
		for (size_t i = 0; i < facts->n_instances; i++) {
			const struct instance *fact = &facts->instances[i];
			struct zone_slot *slot = map_get(named, fact->id);
			enum zone_role role = ZONE_OTHER;
			uint32_t address = ipv4_parse(fact->address);

			/* Ignore addresses outside the reporting machine's container range. */
			if (machine && address && !subnet_has_container(&machine->subnet, address))
				continue;
			if (slot && streq(slot->machine, item->key)) {
				role = ZONE_COMMITTED;
				slot_take_fact(slot, fact);
				if (is_kept(ns->head->open, fact))
					take_kept(ns, slot, fact);
			} else if (ns->open && streq(fact->deploy, ns->open)) {
				role = ZONE_CANDIDATE;
				build_candidate(ns, item->key, fact);
			}
			ns->internal |= fact->internal && fact->state != INSTANCE_GONE;
			build_host(zone, ns, fact, role);
		}
	}
}

/* Orders slots by number; for equal numbers, ready slots come first, then running slots. */
static int slot_compare(const void *left, const void *right)
{
	const struct zone_slot *a = left, *b = right;

	if (a->slot != b->slot)
		return a->slot < b->slot ? -1 : 1;
	return (b->ready * 2 + b->running) - (a->ready * 2 + a->running);
}

static void candidate_finish(struct zone_service *service)
{
	size_t kept = 0;

	if (service->n_slots)
		qsort(service->slots, service->n_slots, sizeof(*service->slots), slot_compare);
	for (size_t i = 0; i < service->n_slots; i++) {
		if (kept && service->slots[kept - 1].slot == service->slots[i].slot) {
			free(service->slots[i].instance);
			free(service->slots[i].machine);
			continue;
		}
		service->slots[kept++] = service->slots[i];
	}
	service->n_slots = kept;
}

/* A candidate with the address of a committed slot serves that slot's clients before the commit. */
static void pass_addresses(const struct zone_namespace *ns, const struct zone_service *candidate)
{
	struct zone_service *service = map_get(&ns->services, candidate->name);

	for (size_t i = 0; service && i < service->n_slots; i++) {
		struct zone_slot *slot = &service->slots[i];
		const struct zone_slot *next =
			slot->ready ? NULL : zone_slot(candidate, slot->slot);

		if (next && next->address == slot->address && streq(next->machine, slot->machine)) {
			slot->ready = next->ready;
			slot->running |= next->running;
		}
	}
}

static void mark_followed(const struct zone_namespace *ns, const struct open_deploy *open)
{
	for (size_t i = 0; i < open->n_services; i++) {
		struct zone_service *service = map_get(&ns->candidates, open->services[i].name);

		if (service)
			service->followed = open->services[i].followed;
	}
}

static void name_slots(const struct map *services, struct map *named)
{
	for (struct map_item *item = NULL; (item = map_next(services, item));) {
		struct zone_service *service = item->value;

		for (size_t i = 0; i < service->n_slots; i++)
			map_put(named, service->slots[i].instance, &service->slots[i]);
	}
}

static void build(struct zone *zone, struct zone_namespace *ns)
{
	_cleanup_free_ char *subject = subject_make(SUBJECT_NAMESPACE, ns->ns, NULL);
	_cleanup_(map_clear_borrowed) struct map named = MAP_INIT;

	drop_hosts(ns);
	map_clear(&ns->services, drop_service);
	map_clear(&ns->candidates, drop_service);
	map_clear(&ns->aliases, drop_names);
	map_clear(&ns->open_aliases, drop_names);
	free(steal(ns->deploy));
	free(steal(ns->open));
	ns->unknown = !ns->head && (zone_waits(zone, ns->ns) || zone_error(zone, subject));
	if (ns->head && ns->head->revision > 0) {
		ns->deploy = xstrdup(ns->head->deploy);
		ns->revision = ns->head->revision;
		for (size_t i = 0; i < ns->head->n_services; i++)
			build_service(ns, &ns->head->services[i]);
		build_aliases(&ns->aliases, ns->head->services, ns->head->n_services);
	}
	if (ns->head && ns->head->open) {
		ns->open = xstrdup(ns->head->open->deploy);
		build_aliases(&ns->open_aliases, ns->head->open->services,
			      ns->head->open->n_services);
	}
	ns->internal = ns->head && safeguards_is_internal(ns->head);
	build_compose_names(ns);
	name_slots(&ns->services, &named);
	build_facts(zone, ns, &named);
	for (struct map_item *item = NULL; (item = map_next(&ns->candidates, item));) {
		candidate_finish(item->value);
		pass_addresses(ns, item->value);
	}
	if (ns->open)
		mark_followed(ns, ns->head->open);
	zone_rank(zone, ns);
	ns->dirty = false;
}

size_t zone_settle(struct zone *zone)
{
	size_t changed = 0;

	for (struct map_item *item = NULL; (item = map_next(&zone->namespaces, item));) {
		struct zone_namespace *ns = item->value;

		if (!ns->dirty)
			continue;
		build(zone, ns);
		changed++;
		if (!ns->head && !ns->facts.count && !ns->unknown) {
			map_remove(&zone->namespaces, ns->ns);
			drop_namespace(ns);
		}
	}
	return changed;
}

const struct zone_namespace *zone_find(const struct zone *zone, const char *ns)
{
	return map_get(&zone->namespaces, ns);
}

const struct zone_service *zone_service(const struct zone_namespace *ns, const char *service)
{
	return map_get(&ns->services, service);
}

const struct zone_service *zone_candidate(const struct zone_namespace *ns, const char *service)
{
	return map_get(&ns->candidates, service);
}

const struct zone_slot *zone_slot(const struct zone_service *service, int64_t slot)
{
	for (size_t i = 0; i < service->n_slots; i++)
		if (service->slots[i].slot == slot)
			return &service->slots[i];
	return NULL;
}

bool zone_has_internal(const struct zone *zone, const char *machine)
{
	for (struct map_item *item = NULL; (item = map_next(&zone->namespaces, item));) {
		const struct zone_namespace *ns = item->value;

		if (ns->internal && (ns->open || map_get(&ns->facts, machine)))
			return true;
	}
	return false;
}

bool zone_has_open_deploy(const struct zone *zone)
{
	for (struct map_item *item = NULL; (item = map_next(&zone->namespaces, item));)
		if (((const struct zone_namespace *)item->value)->open)
			return true;
	return false;
}

bool zone_host_has_ended(const struct zone_host *host)
{
	return host->state == INSTANCE_STOPPED || host->state == INSTANCE_FAILED;
}

/* Several instances can have the same address, because an unreachable machine's facts are kept even
 * if its addresses are reassigned. */
static int rank(const struct zone_host *host)
{
	if (zone_host_has_ended(host))
		return -1;
	return (host->state == INSTANCE_READY ? 2 : 0) + (host->role != ZONE_OTHER ? 1 : 0);
}

const struct zone_host *zone_host(const struct zone *zone, uint32_t address)
{
	const struct zone_host *best = NULL, *host;

	LIST_FOREACH (host, &zone->hosts[bucket_of(address)], in_bucket)
		if (host->address == address && (!best || rank(host) > rank(best)))
			best = host;
	return best;
}

bool zone_is_inside(const struct zone *zone, uint32_t address)
{
	for (size_t i = 0; i < zone->n_machines; i++)
		if ((address & zone->machines[i].subnet.mask) == zone->machines[i].subnet.network)
			return true;
	return false;
}

bool zone_is_on(const struct zone *zone, const char *id, uint32_t address)
{
	const struct zone_machine *machine = find_machine(zone, id);

	return machine && (address & machine->subnet.mask) == machine->subnet.network;
}

bool zone_bridge(const struct zone *zone, const char *machine, uint32_t *ret)
{
	const struct zone_machine *found = find_machine(zone, machine);

	if (!found)
		return false;
	*ret = found->subnet.network + 1;
	return true;
}
