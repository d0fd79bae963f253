/* Filter model: collects the input for the packet filter's tables: local instances and pre_deploy
 * commands, other machines' containers, the committed heads, and the configuration. */
#include "agentd/network/network.h"
#include "agentd/agentd.h"
#include "lib/base/address.h"

#define RESOLVER_PORT 53

struct gathered {
	struct filter_container *containers;
	size_t n_containers;
	struct filter_service *services;
	size_t n_services;
	struct pairs branches;
	struct filter_publish *publishes;
	size_t n_publishes;
	struct filter_port *ports;
	size_t n_ports;
	struct filter_link *links;
	size_t n_links;
	char **internal, **enclosed;
	struct map addresses; /* addresses added so far; a duplicate would fail the transaction */
	struct map macs;      /* MAC address → address of a local container, borrowed */
	const char *bridge;   /* the bridge's address */
	const struct filter_view *view;
	const struct map *unconfirmed;
};

static void gathered_clear(struct gathered *all)
{
	map_clear(&all->addresses, NULL);
	map_clear(&all->macs, NULL);
	free(all->containers);
	free(all->services);
	pairs_free(&all->branches);
	free(all->publishes);
	free(all->ports);
	free(all->links);
	strv_free(all->internal);
	strv_free(all->enclosed);
}

/* --- containers */

static void add_container(struct gathered *all, struct filter_container container)
{
	if (!map_put(&all->addresses, container.address, all))
		*array_add(all->containers, all->n_containers) = container;
}

static void add_local(const char *ns, const char *service, const char *address, void *userdata)
{
	struct gathered *all = userdata;
	_cleanup_free_ char *mac = NULL;

	if (!address_is_on(all->bridge, address))
		return;
	mac = address_mac(address);
	map_put(&all->macs, mac, (void *)(uintptr_t)address);
	add_container(all, (struct filter_container){ ns, service, address, true, false });
}

/* Local containers are taken from agentd's own state, which is newer than the store. Another
 * machine's entry is accepted only for addresses in that machine's subnet. */
static bool is_remote(const struct gathered *all, const struct filter_entry *entry,
		      const struct filter_seen *item, const char *machine)
{
	return item->address && !streq(entry->machine, machine) &&
	       !address_is_on(all->bridge, item->address) &&
	       filter_view_has(all->view, entry->machine, item->address);
}

static void add_entry(const struct filter_entry *entry, const char *machine, struct gathered *all)
{
	bool guarded = entry->machine && map_get(all->unconfirmed, entry->machine);

	if (entry->internal)
		strv_push_unique(&all->enclosed, xstrdup(entry->ns));
	for (char **source = entry->sources; source && *source; source++)
		pairs_add(&all->branches, entry->ns, *source);
	for (size_t i = 0; i < entry->n_items; i++) {
		const struct filter_seen *item = &entry->items[i];

		if (!entry->machine)
			*array_add(all->services, all->n_services) =
				(struct filter_service){ entry->ns, item->service, &item->reach };
		else if (is_remote(all, entry, item, machine))
			add_container(all,
				      (struct filter_container){ entry->ns, item->service,
								 item->address, false, guarded });
	}
}

static void add_internal(struct gathered *all, const struct service *service, const char *address)
{
	if (service && service->network == NETWORK_INTERNAL && address_is_on(all->bridge, address))
		strv_push_unique(&all->internal, xstrdup(address));
}

static void find_internal(const struct agentd *agentd, struct gathered *all)
{
	for (struct map_item *i = NULL; (i = map_next(&agentd->controls, i));) {
		const struct control *control = i->value;

		add_internal(all, control->service, control->fact->address);
		if (control->fact->internal)
			strv_push_unique(&all->enclosed, xstrdup(control->fact->ns));
	}
	for (struct map_item *i = NULL; (i = map_next(&agentd->network.commands, i));) {
		const struct agent_run *order = i->value;

		add_internal(all, order->service, i->key);
		if (order->internal)
			strv_push_unique(&all->enclosed, xstrdup(order->command.ns));
	}
}

/* --- ports of the machine */

/* An instance does not own its host ports before it starts; another process may be using them. */
static bool has_ports(const struct instance *fact)
{
	if (fact->finished)
		return false;
	return fact->state == INSTANCE_STARTING || fact->state == INSTANCE_READY ||
	       fact->state == INSTANCE_UNREADY || fact->state == INSTANCE_DRAINING;
}

static void add_published(const struct agentd *agentd, const struct control *control,
			  struct gathered *all)
{
	const struct service *service = control->service;

	for (size_t i = 0; service && has_ports(control->fact) && i < service->n_publish; i++) {
		const struct publish *publish = &service->publish[i];
		const struct port *port = service_port(service, publish->port);
		const char *address =
			publish->address ? publish->address : agentd->config->publish_address;

		/* Containers can reach neither the machine's loopback addresses nor IPv6
		 * addresses. */
		if (!port || !instance_address_valid(address) || str_starts(address, "127."))
			continue;
		*array_add(all->publishes, all->n_publishes) = (struct filter_publish){
			.ns = control->fact->ns,
			.service = service->name,
			.address = streq(address, "0.0.0.0") ? NULL : address,
			.udp = port->protocol == PROTOCOL_UDP,
			.port = publish->host_port,
		};
	}
}

int filter_port_parse(const char *text, bool *ret_udp, int64_t *ret_port)
{
	const char *slash = strchr(text, '/');
	_cleanup_free_ char *number = xstrndup(text, slash ? (size_t)(slash - text) : strlen(text));

	*ret_udp = streq(slash, "/udp");
	if (slash && !*ret_udp && !streq(slash, "/tcp"))
		return -EINVAL;
	return int_parse(number, 1, UINT16_MAX, ret_port);
}

static void add_port(struct gathered *all, bool udp, int64_t port)
{
	for (size_t i = 0; i < all->n_ports; i++)
		if (all->ports[i].udp == udp && all->ports[i].port == port)
			return;
	*array_add(all->ports, all->n_ports) = (struct filter_port){ udp, port };
}

/* Adds the ports of the addresses that containers can reach, except those in `foreign`. */
static void add_gateway(struct gathered *all, char *const *addresses,
			const struct listeners *foreign)
{
	for (; addresses && *addresses; addresses++) {
		_cleanup_free_ char *host = NULL;
		int64_t port;

		if (address_split(*addresses, ADDRESS_PORT_REQUIRED, &host, &port) == 0 &&
		    !str_starts(host, "127.") && !(foreign && listeners_has(foreign, port)))
			add_port(all, false, port);
	}
}

static void add_https(const struct agentd_config *config, struct gathered *all)
{
	for (struct map_item *i = NULL; (i = map_next(&all->view->entries, i));)
		if (((const struct filter_entry *)i->value)->tls) {
			_cleanup_free_ struct listeners *foreign = listeners_foreign();
			_cleanup_(strv_freep) char **addresses = gateway_https_addresses(
				config->gateway_http, config->gateway_https);

			add_gateway(all, addresses, foreign);
			return;
		}
}

static void add_configured(const struct agentd_config *config, struct gathered *all)
{
	int64_t port;

	add_port(all, false, RESOLVER_PORT);
	add_port(all, true, RESOLVER_PORT);
	add_gateway(all, config->gateway_http, NULL);
	add_https(config, all);
	for (char **at = config->machine_port; at && *at; at++) {
		bool udp = false;

		if (filter_port_parse(*at, &udp, &port) == 0)
			add_port(all, udp, port);
	}
}

/* A route on a port that another program holds must not open that program to the containers. */
static void add_routes(const struct agentd_config *config, struct gathered *all)
{
	_cleanup_free_ struct listeners *foreign = NULL;

	if (!config->gateway_address || str_starts(config->gateway_address, "127."))
		return;
	for (struct map_item *i = NULL; (i = map_next(&all->view->entries, i));) {
		const struct filter_entry *entry = i->value;

		if (entry->n_listens && !foreign)
			foreign = listeners_foreign();
		for (size_t j = 0; j < entry->n_listens; j++)
			if (!listeners_has(foreign, entry->listens[j]))
				add_port(all, false, entry->listens[j]);
	}
}

/* --- ports of the bridge */

static void add_chosen_macs(struct gathered *all, const struct pairs *macs)
{
	for (size_t i = 0; i < macs->count; i++)
		map_put(&all->macs, macs->items[i].value, macs->items[i].key);
}

static void add_link(int index, const char *mac, void *userdata)
{
	struct gathered *all = userdata;
	const char *address = map_get(&all->macs, mac);

	if (address)
		*array_add(all->links, all->n_links) = (struct filter_link){ index, address, mac };
}

/* --- networks */

/* Each machine's subnet belongs to a /16; usually all machines share the same /16. */
static void add_pool(struct map *pools, const char *subnet)
{
	_cleanup_free_ char *address = subnet ? network_bridge_address(subnet) : NULL, *pool = NULL;
	const char *dot = address ? strchr(strchr(address, '.') + 1, '.') : NULL;

	if (!dot)
		return;
	pool = xasprintf("%.*s.0.0/16", (int)(dot - address), address);
	map_put(pools, pool, pools);
}

static char *pools_of(const char *subnet, const struct filter_view *view)
{
	_cleanup_(map_clear_borrowed) struct map pools = MAP_INIT;
	struct strbuf text = STRBUF_INIT;

	add_pool(&pools, subnet);
	for (struct map_item *i = NULL; (i = map_next(&view->members, i));)
		add_pool(&pools, ((const struct member *)i->value)->subnet);
	for (struct map_item *i = NULL; (i = map_next(&pools, i));)
		strbuf_printf(&text, "%s%s", text.size ? ", " : "{ ", i->key);
	strbuf_puts(&text, " }");
	return strbuf_steal(&text);
}

char *filter_collect(const struct agentd *agentd, const struct filter_view *view,
		     const struct filter_links *links, unsigned group)
{
	const struct agentd_config *config = agentd->config;
	_cleanup_(gathered_clear) struct gathered all = { .bridge = agentd->network.address,
							  .view = view,
							  .unconfirmed = &agentd->unconfirmed };
	_cleanup_free_ char *pool = pools_of(agentd->network.subnet, view);
	struct filter_model model = {
		.bridge = config->bridge,
		.address = agentd->network.address,
		.mac = links ? filter_links_bridge(links) : NULL,
		.mesh = agentd_mesh(config),
		.pool = pool,
		.group = group,
		.off = streq(config->isolation, FILTER_OFF),
		.open = streq(config->isolation, FILTER_OPEN),
		.temporary = config->temporary_filter,
		.booting = !links,
	};

	network_each_address(&agentd->network, add_local, &all);
	for (struct map_item *i = NULL; (i = map_next(&view->entries, i));)
		if (filter_view_is_current(view, i->value))
			add_entry(i->value, config->daemon.machine, &all);
	for (struct map_item *i = NULL; (i = map_next(&agentd->controls, i));)
		add_published(agentd, i->value, &all);
	find_internal(agentd, &all);
	add_configured(config, &all);
	add_routes(config, &all);
	add_chosen_macs(&all, &agentd->network.macs);
	if (links)
		filter_links_each(links, add_link, &all);
	model.containers = all.containers;
	model.n_containers = all.n_containers;
	model.services = all.services;
	model.n_services = all.n_services;
	model.branches = all.branches;
	model.publishes = all.publishes;
	model.n_publishes = all.n_publishes;
	model.ports = all.ports;
	model.n_ports = all.n_ports;
	model.links = all.links;
	model.n_links = all.n_links;
	model.internal = all.internal;
	model.enclosed = all.enclosed;
	return filter_rules(&model);
}

/* --- the owner of an address */

struct wanted {
	const char *address;
	char *owner;
};

static void find_owner(const char *ns, const char *service, const char *address, void *userdata)
{
	struct wanted *wanted = userdata;

	if (!wanted->owner && streq(address, wanted->address))
		wanted->owner = xasprintf("%s/%s", ns, service);
}

char *filter_owner(const struct agentd *agentd, const struct filter_view *view, const char *address)
{
	struct wanted wanted = { .address = address };

	network_each_address(&agentd->network, find_owner, &wanted);
	for (struct map_item *i = NULL; (i = map_next(&view->entries, i));) {
		const struct filter_entry *entry = i->value;

		for (size_t j = 0; entry->machine && j < entry->n_items; j++)
			find_owner(entry->ns, entry->items[j].service, entry->items[j].address,
				   &wanted);
	}
	return wanted.owner;
}
