/* Bridge watch: detects external changes to the containers' network: the bridge, its address, IP
 * forwarding, the engine's firewall rules, and the engine's network itself. */
#include "agentd/watch/watch.h"
#include "agentd/agentd.h"

#include <arpa/inet.h>
#include <libmnl/libmnl.h>
#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>
#include <net/if.h>
#include <sys/ioctl.h>
#include <systemd/sd-id128.h>
#include <unistd.h>

/* Chains that contain the engine's rules while the engine has a bridge. An engine may use another
 * firewall, so an empty chain is reported only if it had rules earlier. */
static const struct engine_chain {
	bool podman;
	uint8_t family;
	const char *table, *name;
} chains[] = {
	{ false, NFPROTO_IPV4, "filter", "FORWARD" },
	{ false, NFPROTO_IPV4, "nat", "PREROUTING" },
	{ false, NFPROTO_IPV4, "nat", "POSTROUTING" },
	{ true, NFPROTO_IPV4, "nat", "POSTROUTING" },
	{ true, NFPROTO_INET, "netavark", "POSTROUTING" },
};

static const char *repair_command(const struct agentd *agentd)
{
	return agentd->engine->podman ? "podman network reload --all" : "systemctl restart docker";
}

/* A fact keeps its state and its address through a reboot or a restart, so it does not show whether
 * the engine has set up the container's network. */
bool bridge_watch_expects(const struct agentd *agentd, const struct control *control)
{
	const char *address = control->fact->address;

	return control->want == WANT_RUN && control->started_usec && !control->ended &&
	       !control->start_wanted && address && address_is_on(agentd->network.address, address);
}

/* Podman has a bridge only while a running container is attached to it. */
static bool is_expected(const struct agentd *agentd)
{
	if (!agentd->engine->up || !agentd->network.ready)
		return false;
	if (!agentd->engine->podman)
		return true;
	for (struct map_item *i = NULL; (i = map_next(&agentd->controls, i));) {
		const struct control *control = i->value;
		const struct instance *fact = control->fact;

		if ((fact->state == INSTANCE_READY || fact->state == INSTANCE_UNREADY) &&
		    bridge_watch_expects(agentd, control))
			return true;
	}
	return false;
}

/* --- the link */

static bool has_address(int fd, struct ifreq *link, const char *address)
{
	struct sockaddr_in wanted = { .sin_family = AF_INET }, found;

	/* If the interface has several addresses, the kernel returns the address given in the
	 * request. */
	inet_pton(AF_INET, address, &wanted.sin_addr);
	memcpy(&link->ifr_addr, &wanted, sizeof(wanted));
	if (ioctl(fd, SIOCGIFADDR, link) < 0)
		return false;
	memcpy(&found, &link->ifr_addr, sizeof(found));
	return found.sin_addr.s_addr == wanted.sin_addr.s_addr;
}

static void check_link(const struct agentd *agentd, struct problem_list *list)
{
	const char *bridge = agentd->config->bridge, *address = agentd->network.address;
	int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	struct ifreq link = { 0 };

	if (fd < 0)
		return; /* check_descriptors reports the reason */
	snprintf(link.ifr_name, sizeof(link.ifr_name), "%s", bridge);
	if (ioctl(fd, SIOCGIFFLAGS, &link) < 0)
		problem_raise(list, PROBLEM_BRIDGE_BROKEN, OBJECT_OF(bridge),
			      next_local("run `%s`", repair_command(agentd)),
			      "bridge %s missing: containers have no network", bridge);
	else if (!(link.ifr_flags & IFF_UP))
		problem_raise(list, PROBLEM_BRIDGE_BROKEN, OBJECT_OF(bridge),
			      next_local("run `ip link set %s up`", bridge),
			      "bridge %s down: containers have no network", bridge);
	else if (!has_address(fd, &link, address))
		problem_raise(list, PROBLEM_BRIDGE_BROKEN, OBJECT_OF(bridge),
			      next_local("run `ip address add %s/24 dev %s`", address, bridge),
			      "bridge %s has lost its address: containers cannot be reached",
			      bridge);
	close(fd);
}

/* --- forwarding */

static bool forwarding_is_off(const char *link)
{
	_cleanup_free_ char *path = xasprintf("/proc/sys/net/ipv4/conf/%s/forwarding", link);
	_cleanup_free_ char *value = NULL;

	return file_read(path, 16, &value, NULL) == 0 && *value == '0';
}

/* An engine with firewall rules enables forwarding globally; agentd enables it on the bridge and
 * the mesh device. */
static void check_forwarding(const struct agentd *agentd, struct problem_list *list)
{
	const char *const links[] = { agentd->config->bridge, agentd_mesh(agentd->config) };

	if (agentd->bridge_watch.chains.names && forwarding_is_off("all")) {
		problem_raise(list, PROBLEM_FORWARDING_OFF, NULL,
			      next_local("run `sysctl -w net.ipv4.ip_forward=1`"),
			      "IP forwarding off: containers cannot reach other networks");
		return;
	}
	for (size_t i = 0; agentd->filter && i < ARRAY_SIZE(links); i++)
		if (links[i] && forwarding_is_off(links[i]))
			problem_raise(list, PROBLEM_FORWARDING_OFF, OBJECT_OF(links[i]),
				      next_local("run `sysctl -w net.ipv4.conf.%s.forwarding=1`",
						 links[i]),
				      "IP forwarding off on %s: container traffic is dropped",
				      links[i]);
}

/* --- the engine's firewall */

static int on_rule(_unused_ const struct nlmsghdr *header, void *count)
{
	++*(int *)count;
	return MNL_CB_OK;
}

/* Returns the number of rules (0 for a missing chain) or a negative errno. Uses netlink directly,
 * because libnftables would allocate megabytes. */
static int count_rules(struct bridge_watch *watch, const struct engine_chain *chain)
{
	_Alignas(struct nlmsghdr) char buffer[256] = { 0 };
	struct nlmsghdr *header = mnl_nlmsg_put_header(buffer);
	struct nfgenmsg *message = mnl_nlmsg_put_extra_header(header, sizeof(*message));
	int r = watch->netfilter ? 0 : netlink_open(NETLINK_NETFILTER, 0, &watch->netfilter);
	int count = 0;

	header->nlmsg_type = NFNL_SUBSYS_NFTABLES << 8 | NFT_MSG_GETRULE;
	header->nlmsg_flags = NLM_F_REQUEST | NLM_F_DUMP;
	message->nfgen_family = chain->family;
	mnl_attr_put_strz(header, NFTA_RULE_TABLE, chain->table);
	mnl_attr_put_strz(header, NFTA_RULE_CHAIN, chain->name);
	if (r >= 0)
		r = netlink_ask(watch->netfilter, header, on_rule, &count);
	return r < 0 ? r : count;
}

/* Returns the chain's key, owned by the caller. The key includes the boot id, because the engine
 * may use another firewall after a reboot. */
static char *chain_name(size_t index)
{
	sd_id128_t boot;

	if (sd_id128_get_boot(&boot) < 0)
		boot = SD_ID128_NULL;
	return xasprintf(SD_ID128_FORMAT_STR " %s %s", SD_ID128_FORMAT_VAL(boot),
			 chains[index].table, chains[index].name);
}

/* An unreadable chain is skipped: with `isolation = off` agentd may lack CAP_NET_ADMIN. */
static void check_firewall(struct agentd *agentd, struct problem_list *list)
{
	struct bridge_watch *watch = &agentd->bridge_watch;
	char **names = NULL;

	seen_file_load(&watch->chains, agentd, "seen-chains");
	for (size_t i = 0; i < ARRAY_SIZE(chains); i++) {
		_cleanup_free_ char *name = chain_name(i);
		bool seen = strv_contains(watch->chains.names, name);
		int count;

		if (chains[i].podman != agentd->engine->podman)
			continue;
		count = count_rules(watch, &chains[i]);
		if (count > 0 || seen)
			strv_push(&names, steal(name));
		if (count == 0 && seen)
			problem_raise(list, PROBLEM_ENGINE_RULES_FLUSHED, NULL,
				      next_local("run `%s`", repair_command(agentd)),
				      "firewall rules of the container engine flushed: published "
				      "ports and connections to other networks may fail");
	}
	seen_file_set(&watch->chains, names);
}

/* --- the engine's network */

static void on_inspected(const struct engine_answer *answer, void *userdata)
{
	struct agentd *agentd = userdata;

	agentd->bridge_watch.inspection = NULL;
	if (answer->status == 404 ||
	    (engine_ok(answer) && !network_is_unchanged(&agentd->network, answer->json)))
		network_ensure(&agentd->network);
}

/* Inspects the network only if its bridge has changed or is missing, or after an error, because a
 * network cannot be removed or replaced while its bridge exists. */
static void poll_network(struct agentd *agentd)
{
	struct bridge_watch *watch = &agentd->bridge_watch;
	unsigned index = if_nametoindex(agentd->config->bridge);
	bool uncertain = !index || agentd->network.error;
	_cleanup_free_ char *path = NULL;

	if (!agentd->engine->up || !agentd->network.subnet || watch->inspection)
		return;
	if (index == watch->index && (!uncertain || ++watch->polls < WATCH_NETWORK_POLLS))
		return;
	watch->index = index;
	watch->polls = 0;
	path = xasprintf("/networks/%s", agentd->config->network);
	engine_ask(agentd->engine, "GET", path, NULL, ENGINE_USEC, on_inspected, agentd,
		   &watch->inspection);
}

/* --- public interface */

void bridge_watch_poll(struct agentd *agentd)
{
	struct bridge_watch *watch = &agentd->bridge_watch;
	bool was_expected = watch->expected;

	poll_network(agentd);
	problem_list_clear(&watch->found);
	watch->expected = is_expected(agentd);
	if (watch->expected) {
		check_link(agentd, &watch->found);
		check_firewall(agentd, &watch->found);
		check_forwarding(agentd, &watch->found);
	} else if (was_expected) {
		seen_file_set(&watch->chains, NULL);
	}
	watch->faulty = watch->found.n_problems ? watch->faulty + 1 : 0;
}

/* Polls immediately when the bridge is first expected, so that the engine's rules are recorded
 * before the machine is reported healthy. Otherwise a flush before the next poll would go
 * unnoticed. */
void bridge_watch_check(struct agentd *agentd, struct problem_list *list)
{
	if (!agentd->bridge_watch.expected && is_expected(agentd))
		bridge_watch_poll(agentd);
	if (agentd->bridge_watch.faulty >= WATCH_BRIDGE_POLLS)
		problem_list_extend(list, &agentd->bridge_watch.found);
}

void bridge_watch_clear(struct bridge_watch *watch)
{
	engine_cancel(steal(watch->inspection));
	seen_file_clear(&watch->chains);
	netlink_close(steal(watch->netfilter));
	problem_list_clear(&watch->found);
}
