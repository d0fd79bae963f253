/* Filter rules (pure): generates the nftables tables from the containers of all machines and their
 * access rules.
 *
 * Containers on a bridge can exchange frames directly, so the bridge table filters first. It checks
 * that a packet has its container's own source addresses, and accepts it if the destination is in
 * the same namespace. All other packets are redirected to the host, whose inet table tracks
 * connections, can reject them explicitly, and also sees packets from other machines. This needs
 * neither br_netfilter nor bridge connection tracking, which some kernels lack.
 *
 * Both tables look up the source address in a hash table and jump to the chain of its namespace, so
 * the cost does not grow with the number of namespaces. */
#include "agentd/network/network.h"
#include "agentd/network/elements.h"
#include "lib/base/address.h"

#include <arpa/inet.h>
#include <ctype.h>

/* Ports used by the store's routes (which meshd restricts further), by meshd, and by the store's
 * leaf nodes. */
#define MESH_PORTS "6222, 7421, 7422"
#define NETWORK_BYTES 3 /* length of the subnet prefix, in bytes */

bool filter_name_valid(const char *bridge)
{
	return isalpha((unsigned char)*bridge) &&
	       !bridge[strspn(bridge, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
				      "0123456789_-.")];
}

bool filter_permits(const struct reach *reach, bool open, const char *ns, const char *from)
{
	if (streq(ns, from))
		return true;
	if (!reach || !reach->set)
		return open;
	return reach->all || strv_contains(reach->namespaces, from);
}

/* A branch has the passwords of its source, so only a rule that names the branch admits it. */
static bool permits(const struct filter_model *model, const struct reach *reach, const char *ns,
		    const char *from)
{
	if (strv_contains(model->enclosed, ns) || strv_contains(model->enclosed, from))
		return streq(ns, from);
	for (size_t i = 0; i < model->branches.count; i++)
		if (streq(model->branches.items[i].key, from) &&
		    streq(model->branches.items[i].value, ns))
			return reach && strv_contains(reach->namespaces, from);
	return filter_permits(reach, model->open, ns, from);
}

static const struct reach *reach_of(const struct filter_model *model, const char *ns,
				    const char *service)
{
	for (size_t i = 0; i < model->n_services; i++)
		if (streq(model->services[i].ns, ns) && streq(model->services[i].service, service))
			return model->services[i].reach;
	return NULL;
}

/* --- connections between namespaces */

struct target {
	const struct filter_container *container;
	const struct reach *reach;
};

struct targets {
	struct target *items;
	size_t n_items;
};

static void targets_clear(struct targets *targets)
{
	free(targets->items);
}

/* Returns the containers whose incoming connections this machine checks. */
static struct targets checked_targets(const struct filter_model *model)
{
	struct targets targets = { 0 };

	for (size_t i = 0; i < model->n_containers; i++) {
		const struct filter_container *container = &model->containers[i];

		if (container->local || container->guarded)
			*array_add(targets.items, targets.n_items) =
				(struct target){ container, reach_of(model, container->ns,
								     container->service) };
	}
	return targets;
}

static void put_reachable(const struct filter_model *model, const struct targets *targets,
			  const char *from, struct elements *elements)
{
	for (size_t i = 0; i < targets->n_items; i++) {
		const struct target *target = &targets->items[i];

		if (permits(model, target->reach, target->container->ns, from))
			elements_add(elements, "%s", target->container->address);
	}
}

/* Writes the namespace's set and chain. Returns false, and writes nothing, if the namespace may not
 * connect to any of the targets. */
static bool put_namespace(const struct filter_model *model, const struct targets *targets,
			  const char *ns, struct strbuf *rules)
{
	struct elements elements = { 0 };
	_cleanup_free_ char *set = xasprintf("to-%s", ns);

	put_reachable(model, targets, ns, &elements);
	if (!elements.count)
		return false;
	elements_write(rules, "set", set, "ipv4_addr", &elements);
	strbuf_printf(
		rules,
		"\tchain from-%s {\n\t\tip daddr @%s accept\n\t\tgoto refuse-namespace\n\t}\n", ns,
		set);
	return true;
}

static void put_namespaces(const struct filter_model *model, struct strbuf *rules)
{
	struct elements sources = { 0 };
	_cleanup_(targets_clear) struct targets targets = checked_targets(model);
	_cleanup_(map_clear_borrowed) struct map seen = MAP_INIT;
	_cleanup_(map_clear_borrowed) struct map chains = MAP_INIT;

	for (size_t i = 0; i < model->n_containers; i++) {
		const struct filter_container *from = &model->containers[i];

		if (!map_put(&seen, from->ns, &targets) &&
		    put_namespace(model, &targets, from->ns, rules))
			map_put(&chains, from->ns, &targets);
		if (map_get(&chains, from->ns))
			elements_add(&sources, "%s : goto from-%s", from->address, from->ns);
	}
	elements_write(rules, "map", "sources", "ipv4_addr : verdict", &sources);
}

/* Checks the connections to the containers of unconfirmed machines before they leave this
 * machine. */
static void put_guard(const struct filter_model *model, struct strbuf *rules)
{
	struct elements guarded = { 0 };

	for (size_t i = 0; i < model->n_containers; i++)
		if (model->containers[i].guarded)
			elements_add(&guarded, "%s", model->containers[i].address);
	if (!guarded.count)
		return;
	elements_write(rules, "set", "guarded", "ipv4_addr", &guarded);
	strbuf_printf(rules,
		      "\tchain guard {\n"
		      "\t\ttype filter hook forward priority -6; policy accept;\n"
		      "\t\tiifname \"%s\" ip daddr @guarded goto connection\n"
		      "\t}\n",
		      model->bridge);
}

/* --- ports of the machine */

static const char *protocol_name(bool udp)
{
	return udp ? "udp" : "tcp";
}

static void put_ports(const struct filter_model *model, struct strbuf *rules)
{
	struct elements elements = { 0 };

	for (size_t i = 0; i < model->n_ports; i++)
		elements_add(&elements, "%s . %d", protocol_name(model->ports[i].udp),
			     (int)model->ports[i].port);
	elements_write(rules, "set", "ports", "inet_proto . inet_service", &elements);
}

/* The engine's proxy accepts a connection to a published port on the host and opens a second
 * connection to the container. The container's access rules are therefore applied to the first
 * connection. */
static void put_published(const struct filter_model *model, struct strbuf *rules)
{
	struct elements anywhere = { 0 }, at = { 0 };

	for (size_t i = 0; i < model->n_publishes; i++) {
		const struct filter_publish *publish = &model->publishes[i];
		const struct reach *reach = reach_of(model, publish->ns, publish->service);

		for (size_t j = 0; j < model->n_containers; j++) {
			const struct filter_container *from = &model->containers[j];

			if (!permits(model, reach, publish->ns, from->ns))
				continue;
			if (publish->address)
				elements_add(&at, "%s . %s . %s . %d", from->address,
					     publish->address, protocol_name(publish->udp),
					     (int)publish->port);
			else
				elements_add(&anywhere, "%s . %s . %d", from->address,
					     protocol_name(publish->udp), (int)publish->port);
		}
	}
	elements_write(rules, "set", "published", "ipv4_addr . inet_proto . inet_service",
		       &anywhere);
	elements_write(rules, "set", "published-at",
		       "ipv4_addr . ipv4_addr . inet_proto . inet_service", &at);
}

/* Other machines may connect to every published port, because their operators and gateways use
 * these ports. */
static void put_open_ports(const struct filter_model *model, struct strbuf *rules)
{
	struct elements elements = { 0 };
	_cleanup_(map_clear_borrowed) struct map seen = MAP_INIT;

	for (size_t i = 0; i < model->n_publishes; i++) {
		const struct filter_publish *publish = &model->publishes[i];
		_cleanup_free_ char *port =
			xasprintf("%s . %d", protocol_name(publish->udp), (int)publish->port);

		if (!map_put(&seen, port, &seen))
			elements_add(&elements, "%s", port);
	}
	elements_write(rules, "set", "open-ports", "inet_proto . inet_service", &elements);
}

/* --- refusals */

/* A packet that is inside a table when the table is replaced finds every verdict map empty, and so
 * reaches a refusal. The chain `if-replaced` recognises this by a map that has one element for all
 * packets. It drops the packet without a log entry or a reset, so that the sender repeats it. */
static void put_if_replaced(struct strbuf *rules)
{
	struct elements all = { 0 };

	elements_add(&all, "0 : return");
	elements_write(rules, "map", "current", "mark : verdict", &all);
	strbuf_puts(rules,
		    "\tchain if-replaced {\n\t\tmeta mark & 0 vmap @current\n\t\tdrop\n\t}\n");
}

/* Logs refused packets with the name of the refusing check, at most one per second after a
 * burst. */
static void put_refusal(const struct filter_model *model, struct strbuf *rules, const char *chain,
			const char *protection, bool reject)
{
	strbuf_printf(rules, "\tchain %s {\n\t\tjump if-replaced\n", chain);
	if (model->group)
		strbuf_printf(rules,
			      "\t\tlimit rate 1/second burst 50 packets log prefix \"%s\" group "
			      "%u\n",
			      protection, model->group);
	strbuf_puts(rules, reject ? "\t\tmeta l4proto tcp reject with tcp reset\n"
				    "\t\treject with icmpx type port-unreachable\n\t}\n"
				  : "\t\tdrop\n\t}\n");
}

/* --- the bridge table */

/* Writes a chain for each local namespace. Packets to the same namespace or to the host are bridged
 * normally. */
static void put_neighbours(const struct filter_model *model, struct strbuf *rules)
{
	struct elements elements = { 0 };
	_cleanup_(map_clear_borrowed) struct map seen = MAP_INIT;

	for (size_t i = 0; i < model->n_containers; i++) {
		const struct filter_container *from = &model->containers[i];
		_cleanup_free_ char *set = xasprintf("of-%s", from->ns);

		if (!from->local || map_put(&seen, from->ns, &seen))
			continue;
		elements_add(&elements, "%s", model->address);
		for (size_t j = i; j < model->n_containers; j++)
			if (model->containers[j].local && streq(model->containers[j].ns, from->ns))
				elements_add(&elements, "%s", model->containers[j].address);
		elements_write(rules, "set", set, "ipv4_addr", &elements);
		strbuf_printf(rules,
			      "\tchain from-%s {\n\t\tip daddr @%s accept\n\t\tgoto other\n\t}\n",
			      from->ns, set);
	}
}

static const struct filter_container *container_at(const struct filter_model *model,
						   const char *address)
{
	for (size_t i = 0; i < model->n_containers; i++)
		if (streq(model->containers[i].address, address))
			return &model->containers[i];
	return NULL;
}

static void put_addresses(const struct filter_model *model, struct strbuf *rules)
{
	struct elements addresses = { 0 }, links = { 0 }, indexes = { 0 };
	struct elements address_keys = { 0 }, link_keys = { 0 };

	for (size_t i = 0; i < model->n_containers; i++) {
		const struct filter_container *container = &model->containers[i];
		_cleanup_free_ char *mac = address_mac(container->address);

		if (!container->local)
			continue;
		elements_add(&addresses, "%s . %s : goto from-%s", mac, container->address,
			     container->ns);
		elements_add(&address_keys, "%s . %s", mac, container->address);
	}
	for (size_t i = 0; i < model->n_links; i++) {
		const struct filter_link *link = &model->links[i];
		const struct filter_container *container = container_at(model, link->address);
		_cleanup_free_ char *mac =
			link->mac ? xstrdup(link->mac) : address_mac(link->address);

		if (!container)
			continue;
		elements_add(&links, "%d . %s . %s : goto from-%s", link->index, mac, link->address,
			     container->ns);
		elements_add(&link_keys, "%d . %s . %s", link->index, mac, link->address);
		elements_add(&indexes, "%d", link->index);
	}
	elements_write(rules, "map", "addresses", "ether_addr . ipv4_addr : verdict", &addresses);
	elements_write(rules, "map", "links", "iface_index . ether_addr . ipv4_addr : verdict",
		       &links);
	elements_write(rules, "set", "address-keys", "ether_addr . ipv4_addr", &address_keys);
	elements_write(rules, "set", "link-keys", "iface_index . ether_addr . ipv4_addr",
		       &link_keys);
	elements_write(rules, "set", "indexes", "iface_index", &indexes);
}

/* Writes the bridge table. Broadcast and multicast would reach other namespaces, so a packet for an
 * address outside the subnet may be sent only to the host.
 *
 * The hook sees the frames of all bridges on the machine, and some kernels cannot distinguish them.
 * Frames that involve neither this subnet nor its MAC addresses are therefore accepted.
 *
 * A port with a known container accepts only that container's source addresses. Any other port (for
 * example, of a container that the engine restarted while agentd was down) accepts the addresses of
 * any container. ARP packets use the same chains, where IP rules do not match them.
 *
 * Plain sets keep their elements while the table is replaced. The sets of the maps' keys then pass
 * a container's IP packets to the host, because a lost name lookup would take seconds. */
static void put_bridge(const struct filter_model *model, const char *network, struct strbuf *rules)
{
	_cleanup_free_ char *ours = address_mac(model->address);
	_cleanup_free_ char *port = trial_link_name(model->address, TRIAL_BRIDGED);

	ours[strlen(ours) - 1] = '0';
	put_if_replaced(rules);
	put_refusal(model, rules, "refuse", FILTER_SOURCE, false);
	strbuf_puts(rules, "\tchain other {\n\t\tether type arp accept\n");
	if (model->mac)
		strbuf_printf(rules,
			      "\t\tip daddr %s meta pkttype set host ether daddr set %s accept\n"
			      "\t\tether daddr != %s drop\n\t}\n",
			      network, model->mac, model->mac);
	else
		strbuf_printf(rules,
			      "\t\tip daddr %s drop\n"
			      "\t\tmeta pkttype { broadcast, multicast } drop\n\t}\n",
			      network);
	put_neighbours(model, rules);
	put_addresses(model, rules);
	strbuf_printf(rules,
		      "\tchain prerouting {\n"
		      "\t\ttype filter hook prerouting priority -300; policy accept;\n"
		      "\t\tiif . ether saddr . ip saddr vmap @links\n"
		      "\t\tiif . ether saddr . arp saddr ip vmap @links\n"
		      "\t\tiif . ether saddr . ip saddr @link-keys goto other\n"
		      "\t\tiif @indexes ether type ip6 drop\n"
		      "\t\tiif @indexes goto refuse\n"
		      "\t\tether saddr . ip saddr vmap @addresses\n"
		      "\t\tether saddr . arp saddr ip vmap @addresses\n"
		      "\t\tether saddr . ip saddr @address-keys goto other\n"
		      "\t\tiifname \"%s\" accept\n"
		      "\t\tip saddr %s goto refuse\n"
		      "\t\tarp saddr ip %s goto refuse\n"
		      "\t\tether daddr & ff:ff:ff:ff:ff:00 == %s ether type ip6 drop\n"
		      "\t\tether daddr & ff:ff:ff:ff:ff:00 == %s ether type ip goto refuse\n"
		      "\t}\n",
		      port, network, network, ours, ours);
}

/* --- the inet table */

/* Addresses of cloud providers' metadata services, which give a machine's credentials to any
 * program on it: Alibaba, Azure, the link-local range that most providers use, and Oracle's legacy
 * address. */
#define METADATA "{ 100.100.100.200, 168.63.129.16, 169.254.0.0/16, 192.0.0.192 }"

/* For a connection that predates the tables, conntrack may treat the next packet from either side
 * as the first. Accepting non-SYN packets is safe, because they cannot open a connection. */
#define CONTINUES "ct state established,related accept\n\t\ttcp flags & (syn | ack) != syn accept"
/* Packets from a machine itself have the first address of its subnet as their source, and are
 * accepted. */
#define FROM_MACHINE "ip saddr & 0.0.0.255 == 0.0.0.1"
/* The bridge table admits this source only from the link of trial.c. */
#define FROM_TRIAL "ip saddr & 0.0.0.255 == 0.0.0.0"
#define FROM_CONTAINER "ip saddr & 0.0.0.255 != 0.0.0.1"

/* The engine masquerades container traffic regardless of the network's options. Only the first
 * matching NAT rule applies to a connection, so this rule comes first and preserves the source
 * address. Other machines identify containers by that address, and WireGuard accepts only addresses
 * in this subnet. The resolver likewise recognises the machine's own queries by their address, so
 * these are not tracked, which keeps every NAT rule from them. */
static void put_addresses_kept(const struct filter_model *model, const char *network,
			       struct strbuf *rules)
{
	strbuf_printf(rules,
		      "\tchain own-queries {\n"
		      "\t\ttype filter hook output priority -300; policy accept;\n"
		      "\t\tip saddr %s ip daddr %s meta l4proto { 6, 17 } th dport 53 notrack\n"
		      "\t\tip saddr %s ip daddr %s meta l4proto { 6, 17 } th sport 53 notrack\n"
		      "\t}\n",
		      model->address, model->address, model->address, model->address);
	if (model->mesh)
		strbuf_printf(rules,
			      "\tchain mesh {\n"
			      "\t\ttype nat hook postrouting priority 95; policy accept;\n"
			      "\t\toifname \"%s\" ip saddr %s snat ip to ip saddr\n"
			      "\t}\n",
			      model->mesh, network);
}

/* The ports that other machines may connect to, over IPv4 and IPv6. Transfers listen on
 * ports from 32768. */
static void put_machines(const struct filter_model *model, struct strbuf *rules)
{
	put_open_ports(model, rules);
	strbuf_puts(rules, "\tchain other-machine {\n"
			   "\t\t" CONTINUES "\n"
			   "\t\tmeta l4proto { 1, 58 } accept\n" /* ICMP and ICMPv6; nft accepts no
								    names here */
			   "\t\tmeta l4proto . th dport @ports accept\n"
			   "\t\tmeta l4proto . th dport @open-ports accept\n"
			   "\t\ttcp dport { " MESH_PORTS ", 32768-65535 } accept\n"
			   "\t\tgoto refuse-machine\n"
			   "\t}\n");
}

/* After a boot, containers may start before the resolver listens and before the mesh has its
 * routes. Their packets then get no error and take no other route, so that they are sent again. */
static void put_boot(const struct filter_model *model, const char *network, struct strbuf *rules)
{
	strbuf_printf(rules,
		      "\tchain boot-errors {\n"
		      "\t\ttype filter hook output priority -5; policy accept;\n"
		      "\t\toifname \"%s\" icmp type destination-unreachable "
		      "icmp code { net-unreachable, port-unreachable } drop\n"
		      "\t}\n",
		      model->bridge);
	if (model->mesh)
		strbuf_printf(
			rules,
			"\tchain boot-routes {\n"
			"\t\ttype filter hook forward priority -6; policy accept;\n"
			"\t\tiifname \"%s\" oifname != \"%s\" ip daddr %s ip daddr != %s drop\n"
			"\t}\n",
			model->bridge, model->mesh, model->pool, network);
}

static void put_inet(const struct filter_model *model, const char *network, struct strbuf *rules)
{
	/* The interfaces on which packets from containers arrive. */
	_cleanup_free_ char *links =
		model->mesh ? xasprintf("{ \"%s\", \"%s\" }", model->bridge, model->mesh)
			    : xasprintf("\"%s\"", model->bridge);

	put_if_replaced(rules);
	put_refusal(model, rules, "refuse-source", FILTER_SOURCE, false);
	put_refusal(model, rules, "refuse-loopback", FILTER_LOOPBACK, false);
	put_refusal(model, rules, "refuse-machine", FILTER_MACHINE, true);
	/* Saved tables lack the containers that have started since, and a client repeats a packet
	 * that gets no answer. */
	put_refusal(model, rules, "refuse-namespace", FILTER_NAMESPACE, !model->booting);
	put_namespaces(model, rules);
	put_guard(model, rules);
	if (model->booting)
		put_boot(model, network, rules);
	put_ports(model, rules);
	put_published(model, rules);
	/* The network has no IPv6, so any IPv6 packet targets a link-local address of the host or
	 * of another container. */
	strbuf_printf(rules,
		      "\tchain source {\n"
		      "\t\ttype filter hook prerouting priority -300; policy accept;\n"
		      "\t\tiifname != \"%s\" accept\n"
		      "\t\tmeta nfproto ipv6 drop\n"
		      "\t\tip saddr != %s goto refuse-source\n"
		      "\t\tip daddr 127.0.0.0/8 goto refuse-loopback\n"
		      "\t}\n",
		      model->bridge, network);
	/* Packets from other machines' containers arrive through the mesh, where WireGuard has
	 * verified their addresses. On any other interface, such an address is spoofed. */
	strbuf_printf(rules,
		      "\tchain connection {\n"
		      "\t\tiifname != %s ip saddr %s goto refuse-source\n"
		      "\t\t" CONTINUES "\n"
		      "\t\tiifname != %s accept\n"
		      "\t\t" FROM_MACHINE " accept\n"
		      "\t\tiifname \"%s\" " FROM_TRIAL " accept\n"
		      "\t\tip saddr vmap @sources\n"
		      "\t\tgoto refuse-namespace\n"
		      "\t}\n",
		      links, model->pool, links, model->bridge);
	/* Filter before routing. Otherwise the kernel first sends an ICMP redirect, and its rate
	 * limit then suppresses the ICMP error that rejects the packet. */
	strbuf_printf(rules,
		      "\tchain bridged {\n"
		      "\t\ttype filter hook prerouting priority -150; policy accept;\n"
		      "\t\tiifname \"%s\" ip daddr %s ip daddr != %s goto connection\n"
		      "\t}\n"
		      "\tchain forward {\n"
		      "\t\ttype filter hook forward priority -5; policy accept;\n"
		      "\t\toifname \"%s\" goto connection\n"
		      "\t\tiifname \"%s\" ct state new ip daddr " METADATA " goto refuse-machine\n",
		      model->bridge, network, model->address, model->bridge, model->bridge);
	/* Packets from the mesh are forwarded only to containers. */
	if (model->mesh)
		strbuf_printf(rules, "\t\tiifname \"%s\" goto refuse-machine\n", model->mesh);
	strbuf_puts(rules, "\t}\n");
	if (model->mesh)
		put_machines(model, rules);
	/* The resolver trusts the source address of a query, and a single UDP datagram is easy to
	 * spoof, so only DNS is checked here. Other ports stay open to hosts whose own network is
	 * in the same /16. The resolver of another cluster on this machine has a different address
	 * in the /16. */
	strbuf_printf(rules,
		      "\tchain question {\n"
		      "\t\tip daddr != %s goto refuse-source\n"
		      "\t\tip daddr %s goto refuse-source\n"
		      "\t}\n",
		      model->pool, network);
	strbuf_printf(
		rules,
		"\tchain container {\n"
		"\t\t" CONTINUES "\n"
		"\t\ticmp type echo-request accept\n"
		"\t\tmeta l4proto . th dport @ports accept\n"
		"\t\tip saddr . meta l4proto . th dport @published accept\n"
		"\t\tip saddr . ip daddr . meta l4proto . th dport @published-at accept\n"
		"\t\tgoto refuse-machine\n"
		"\t}\n"
		"\tchain input {\n"
		"\t\ttype filter hook input priority -5; policy accept;\n"
		"\t\tiifname %s " FROM_CONTAINER " goto container\n"
		"\t\tiifname != %s iifname != \"lo\" ip saddr %s udp dport 53 goto question\n",
		links, links, model->pool);
	if (model->mesh)
		/* Other machines may connect to instances. Such packets reach this chain only with
		 * a simulated engine, whose instances have local addresses. */
		strbuf_printf(rules,
			      "\t\tiifname \"%s\" ip daddr %s ip daddr != %s tcp flags syn accept\n"
			      "\t\tiifname \"%s\" goto other-machine\n",
			      model->mesh, network, model->address, model->mesh);
	strbuf_puts(rules, "\t}\n");
}

static char *network_of(const char *address)
{
	_cleanup_free_ char *network = ipv4_format(ipv4_parse(address) & ~0xffu);

	return xasprintf("%s/%d", network, 8 * NETWORK_BYTES);
}

char *filter_rules(const struct filter_model *model)
{
	static const char *const families[] = { "bridge", "inet" };
	_cleanup_free_ char *network = network_of(model->address);
	const char *flags = model->temporary ? "\tflags owner\n" : "";
	struct strbuf rules = STRBUF_INIT;

	for (size_t i = 0; i < ARRAY_SIZE(families); i++) {
		/* `delete` fails if the table does not exist, so the first command creates it. */
		strbuf_printf(&rules, "table %s %s {\n%s}\ndelete table %s %s\ntable %s %s {\n%s",
			      families[i], model->bridge, flags, families[i], model->bridge,
			      families[i], model->bridge, flags);
		if (i == 0 && !model->off)
			put_bridge(model, network, &rules);
		if (i == 1 && !model->off)
			put_inet(model, network, &rules);
		if (i == 1) {
			filter_outside_rules(model, &rules);
			put_addresses_kept(model, network, &rules);
		}
		strbuf_puts(&rules, "}\n");
	}
	return strbuf_steal(&rules);
}
