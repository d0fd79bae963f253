/* Trial: sends the test packets for a short time, and answers with the kinds that were dropped. */
#include "agentd/agentd.h"
#include "agentd/network/network.h"
#include "lib/base/address.h"
#include "lib/base/nftables.h"

#include <net/if.h>
#include <poll.h>
#include <sys/ioctl.h>
#include <sys/utsname.h>
#include <unistd.h>

#define ROUND_USEC 50000ull
/* The other machines receive the same request at about the same time. */
#define ROUNDS 14
#define NEIGHBOURS 2  /* so that one machine that is away leaves no other one untested */
#define CONTAINER 254 /* the last byte of the address that test packets are forwarded to */

/* A firewall may limit the connections of one address, so each port gets few packets, and each
 * trial has the next of these addresses. */
#define VISITOR_ROUNDS 2
#define VISITOR_PACKETS 2
#define VISITOR_ADDRESSES 127
#define NFT_FILE_MAX_BYTES (1 << 20)

#define CLOSED_PORT 65535
/* Earlier kernels take the trial link's source for a broadcast address. */
#define KERNEL_OLDEST "5.14"

/* A connection that another machine's kernel refuses at once, unless a filter there drops it. */
struct knock {
	char *machine;
	int fd;
};

struct trial_call {
	struct bus_call *call;
	struct trial_ports ports;
	bool takeover;
};

struct trial {
	struct agentd *agentd;
	struct trial_call *calls;
	size_t n_calls;
	struct trial_model model; /* owns its ports, which are those of all calls */
	char *address, *mac;
	struct nft_ctx *nft; /* the kernel removes the tables with it */
	int link;	     /* socket of the trial link; -1: none */
	struct timer *timer;
	int rounds;
	struct knock *knocks;
	size_t n_knocks;
};

void trial_free(struct agentd *agentd)
{
	struct trial *trial = steal(agentd->trial);

	if (!trial)
		return;
	for (size_t i = 0; i < trial->n_calls; i++) {
		if (trial->calls[i].call)
			bus_call_failf(trial->calls[i].call, FAILURE_UNREACHABLE, NEXT_REPEAT,
				       "cannot test the firewall: agentd is stopping");
		free(trial->calls[i].ports.items);
	}
	for (size_t i = 0; i < trial->n_knocks; i++) {
		free(trial->knocks[i].machine);
		closep(&trial->knocks[i].fd);
	}
	free(trial->knocks);
	closep(&trial->link);
	if (trial->address)
		trial_link_remove(trial->address);
	nft_ctx_free(trial->nft);
	timer_free(trial->timer);
	free(trial->calls);
	free(trial->model.ports.items);
	free(trial->address);
	free(trial->mac);
	free(trial);
}

/* --- test packets; one that cannot be sent is not counted, and gives no verdict */

static void send_udp(int fd, uint32_t address, uint16_t port)
{
	/* A DNS query for the root's name servers. */
	static const uint8_t query[] = { 0, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0, 2, 0, 1 };
	const struct sockaddr_in to = { .sin_family = AF_INET,
					.sin_port = htons(port),
					.sin_addr.s_addr = htonl(address) };

	if (fd >= 0 &&
	    sendto(fd, query, sizeof(query), 0, (const struct sockaddr *)&to, sizeof(to)) < 0)
		log_debug("cannot send a test packet: %s", strerror(errno));
}

/* The socket is bound to the mesh device, so that a missing route sends nothing elsewhere. */
static int mesh_socket(const char *mesh, int family, int type)
{
	_cleanup_close_ int fd = socket(family, type | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	bool v4 = family == AF_INET;

	if (fd < 0 ||
	    setsockopt(fd, SOL_SOCKET, SO_BINDTODEVICE, mesh, (socklen_t)strlen(mesh)) < 0 ||
	    setsockopt(fd, v4 ? IPPROTO_IP : IPPROTO_IPV6, v4 ? IP_TTL : IPV6_UNICAST_HOPS,
		       &(int){ TRIAL_HOPS }, sizeof(int)) < 0)
		return -errno;
	return fd_steal(&fd);
}

/* The socket is closed at once, so no server ever accepts the connection. */
static void send_syn(const char *mesh, const char *overlay, int port)
{
	_cleanup_close_ int fd = mesh_socket(mesh, AF_INET6, SOCK_STREAM);
	struct address to;

	if (fd >= 0 && address_parse(overlay, port, &to) == 0 &&
	    connect(fd, (const struct sockaddr *)&to.socket, to.length) < 0 && errno != EINPROGRESS)
		log_debug("cannot send a test packet: %s", strerror(errno));
}

static void visit(const struct trial_model *model, const struct trial_port *port)
{
	_cleanup_close_ int fd = trial_link_visitor(model, port->udp ? SOCK_DGRAM : SOCK_STREAM);
	const struct sockaddr_in to = { .sin_family = AF_INET,
					.sin_port = htons((uint16_t)port->port),
					.sin_addr.s_addr = htonl(port->address) };

	if (port->udp)
		send_udp(fd, port->address, (uint16_t)port->port);
	else if (fd >= 0 && connect(fd, (const struct sockaddr *)&to, sizeof(to)) < 0 &&
		 errno != EINPROGRESS)
		log_debug("cannot send a test packet: %s", strerror(errno));
}

static void visit_ports(const struct trial_model *model)
{
	for (size_t i = 0; i < model->ports.count; i++)
		for (int j = 0; model->ports.items[i].link && j < VISITOR_PACKETS; j++)
			visit(model, &model->ports.items[i]);
}

/* A machine whose filter has cut it off from the bus gets no request, and cannot test itself. */
static void knock(struct trial *trial, const struct member *member)
{
	_cleanup_close_ int fd = mesh_socket(trial->model.links.mesh, AF_INET6, SOCK_STREAM);
	struct address to;

	if (fd >= 0 &&
	    setsockopt(fd, IPPROTO_IPV6, IPV6_UNICAST_HOPS, &(int){ -1 }, sizeof(int)) == 0 &&
	    address_parse(member->overlay, CLOSED_PORT, &to) == 0 &&
	    connect(fd, (const struct sockaddr *)&to.socket, to.length) < 0 && errno == EINPROGRESS)
		*array_add(trial->knocks, trial->n_knocks) =
			(struct knock){ xstrdup(member->id), fd_steal(&fd) };
}

static bool is_answered(const struct knock *knock)
{
	struct pollfd ended = { .fd = knock->fd, .events = POLLOUT };
	socklen_t size = sizeof(int);
	int error = 0;

	return poll(&ended, 1, 0) > 0 &&
	       getsockopt(knock->fd, SOL_SOCKET, SO_ERROR, &error, &size) == 0 &&
	       (!error || error == ECONNREFUSED);
}

static void send_to_machine(const struct trial *trial, const struct member *member)
{
	static const int ports[] = { 7421, 7422, CLOSED_PORT };
	const char *mesh = trial->model.links.mesh;
	_cleanup_close_ int fd = mesh_socket(mesh, AF_INET, SOCK_DGRAM);
	struct subnet subnet;

	for (size_t i = 0; i < ARRAY_SIZE(ports); i++)
		send_syn(mesh, member->overlay, ports[i]);
	if (!member->subnet || subnet_parse(member->subnet, &subnet) < 0)
		return;
	send_udp(fd, subnet.network + CONTAINER, TRIAL_PORT);
	send_udp(trial->link, subnet.network + CONTAINER, TRIAL_PORT);
}

static int by_text(const void *a, const void *b)
{
	return strcmp(*(char *const *)a, *(char *const *)b);
}

/* Returns whether this machine has a neighbour. */
static bool send_to_neighbours(struct trial *trial)
{
	const struct agentd *agentd = trial->agentd;
	_cleanup_(strv_freep) char **machines =
		trial->model.links.mesh ? filter_machines(agentd->filter) : NULL;
	size_t count = strv_count(machines), self = 0;

	if (!machines || count < 2)
		return false;
	qsort(machines, count, sizeof(*machines), by_text);
	while (self < count && !streq(machines[self], agentd->config->daemon.machine))
		self++;
	for (size_t i = 1; i < count; i++) {
		const struct member *member =
			map_get(filter_members(agentd->filter), machines[(self + i) % count]);

		if (member->overlay && i <= NEIGHBOURS)
			send_to_machine(trial, member);
		if (member->overlay && !trial->rounds && (i <= NEIGHBOURS || member->seat))
			knock(trial, member);
	}
	return true;
}

/* --- the verdict */

/* Returns NULL if nft fails. */
static json_t *list(struct nft_ctx *nft, const char *command)
{
	return nft_run_cmd_from_buffer(nft, command) == 0
		       ? json_loads(nft_ctx_get_output_buffer(nft), 0, NULL)
		       : NULL;
}

/* Lists all chains, and the rules of those that have a hook. libnftables before 1.1 corrupts the
 * heap when it lists a table with a flag as JSON, so the ruleset cannot be listed at once. */
static json_t *list_chains(struct nft_ctx *nft)
{
	json_t *chains = list(nft, "list chains"), *items = json_object_get(chains, "nftables");

	for (size_t i = 0, count = json_array_size(items); i < count; i++) {
		const char *family, *table, *name, *hook;
		_cleanup_free_ char *command = NULL;
		_cleanup_json_ json_t *rules = NULL;

		if (json_unpack(json_array_get(items, i), "{s:{s:s, s:s, s:s, s:s}}", "chain",
				"family", &family, "table", &table, "name", &name, "hook",
				&hook) < 0 ||
		    !filter_name_valid(table) || !filter_name_valid(name))
			continue;
		command = xasprintf("list chain %s %s %s", family, table, name);
		rules = list(nft, command);
		json_array_extend(items, json_object_get(rules, "nftables"));
	}
	return chains;
}

/* Returns the rules that a route bypasses, or NULL. */
static char **list_bypassed(void)
{
	_cleanup_(nft_ctx_freep) struct nft_ctx *nft = nftables_new();

	nft_ctx_output_set_flags(nft, NFT_CTX_OUTPUT_STATELESS);
	return nft_run_cmd_from_buffer(nft, "list chain ip filter DOCKER-USER") == 0
		       ? trial_advice_bypassed(nft_ctx_get_output_buffer(nft))
		       : NULL;
}

static void add_texts(struct firewall_report *report)
{
	for (size_t i = 0; i < report->found.n_problems; i++)
		strv_push(&report->problems, problem_text(&report->found.problems[i]));
}

static void fail(struct trial *trial, const char *reason)
{
	_cleanup_(firewall_report_freep) struct firewall_report *report =
		codec_new(&firewall_report_schema);

	log_warning("cannot test the firewall: %s", reason);
	problem_add(&report->found, PROBLEM_FIREWALL_UNTESTED, NULL, next_log("agentd"),
		    "cannot test the firewall: %s", reason);
	add_texts(report);
	for (size_t i = 0; i < trial->n_calls; i++)
		bus_call_ok(steal(trial->calls[i].call), report);
	trial_free(trial->agentd);
}

static bool has_dropped(const struct trial *trial, const json_t *counters)
{
	for (enum firewall_path path = 0; path < FIREWALL_PATHS; path++)
		if (trial_is_dropped(counters, path))
			return true;
	for (size_t i = 0; i < trial->model.ports.count; i++)
		if (trial_port_verdict(counters, i) == TRIAL_DROPPED)
			return true;
	return false;
}

static void answer(const struct trial *trial, struct trial_call *call, const json_t *counters,
		   const struct trial_host *host)
{
	_cleanup_(firewall_report_freep) struct firewall_report *report =
		codec_new(&firewall_report_schema);

	for (enum firewall_path path = 0; path < FIREWALL_PATHS; path++)
		if (trial_is_dropped(counters, path))
			trial_advice(host, path, &report->found);
	report->has_ports = true;
	for (size_t i = 0; i < call->ports.count; i++) {
		const struct trial_port *port = &call->ports.items[i];
		const enum trial_verdict verdict =
			trial_port_verdict(counters, trial_ports_find(&trial->model.ports, port));

		if (verdict == TRIAL_DROPPED)
			trial_advice_port(host, port, &report->found);
		else if (verdict == TRIAL_UNSEEN)
			strv_push_unique(&report->unreached, xasprintf("%d/%s", (int)port->port,
								       port->udp ? "udp" : "tcp"));
	}
	add_texts(report);
	for (size_t i = 0; i < trial->n_knocks; i++)
		if (!is_answered(&trial->knocks[i]))
			strv_push(&report->silent, xstrdup(trial->knocks[i].machine));
	if (call->takeover)
		report->bypassed = list_bypassed();
	bus_call_ok(steal(call->call), report);
}

static void judge(struct trial *trial, const json_t *counters)
{
	_cleanup_json_ json_t *ruleset =
		has_dropped(trial, counters) ? list_chains(trial->nft) : NULL;
	_cleanup_free_ char *nft_file = NULL;
	struct trial_host host = { .ruleset = ruleset,
				   .links = trial->model.links,
				   .has_iptables_file = access(TRIAL_IPTABLES_FILE, F_OK) == 0,
				   .has_ip6tables_file = access(TRIAL_IP6TABLES_FILE, F_OK) == 0 };

	if (ruleset && file_read(TRIAL_NFT_FILE, NFT_FILE_MAX_BYTES, &nft_file, NULL) >= 0)
		host.nft_file = nft_file;
	for (size_t i = 0; i < trial->n_calls; i++)
		answer(trial, &trial->calls[i], counters, &host);
	trial_free(trial->agentd);
}

/* Whether the packets that this machine sends to itself have arrived. */
static bool has_seen_own(const struct trial *trial, const json_t *counters)
{
	for (size_t i = 0; i < trial->model.ports.count; i++)
		if (trial->model.ports.items[i].link &&
		    trial_port_verdict(counters, i) == TRIAL_UNSEEN)
			return false;
	return trial->link < 0 || trial_has_seen(counters, FIREWALL_LOOKUP);
}

static void on_round(void *userdata)
{
	struct trial *trial = userdata;
	uint32_t bridge = ipv4_parse(trial->address);
	_cleanup_free_ char *command = trial_list(&trial->model), *reason = NULL;
	_cleanup_json_ json_t *counters = NULL;
	bool alone = !send_to_neighbours(trial), last = ++trial->rounds == ROUNDS;

	send_udp(trial->link, bridge, 53);
	send_udp(trial->link, (bridge & ~0xffu) + CONTAINER, TRIAL_PORT);
	if (trial->rounds <= VISITOR_ROUNDS)
		visit_ports(&trial->model);
	timer_arm(trial->timer, ROUND_USEC);
	if (!alone && !last)
		return;
	counters = list(trial->nft, command);
	if (!counters) {
		reason = nftables_reason(trial->nft);
		fail(trial, reason);
	} else if (last || has_seen_own(trial, counters)) {
		judge(trial, counters);
	}
}

/* --- the start */

/* Returns NULL if the bridge does not exist, as under Podman while no container runs. */
static char *mac_of(const char *bridge)
{
	_cleanup_close_ int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	struct ifreq request = { .ifr_flags = 0 };
	const unsigned char *b = (const unsigned char *)request.ifr_hwaddr.sa_data;

	snprintf(request.ifr_name, sizeof(request.ifr_name), "%s", bridge);
	if (fd < 0 || ioctl(fd, SIOCGIFHWADDR, &request) < 0)
		return NULL;
	return xasprintf("%02x:%02x:%02x:%02x:%02x:%02x", b[0], b[1], b[2], b[3], b[4], b[5]);
}

static void start(struct trial *trial)
{
	const struct agentd_config *config = trial->agentd->config;
	_cleanup_free_ char *rules = NULL, *reason = NULL;
	int r;

	trial->address = xstrdup(trial->agentd->network.address);
	trial->mac = mac_of(config->bridge);
	trial->model = (struct trial_model){
		{ config->bridge, agentd_mesh(config), !trial->agentd->engine->podman },
		trial->address,
		trial->mac,
		TRIAL_VISITORS + trial->agentd->trials++ % VISITOR_ADDRESSES,
		{ NULL, 0 },
	};
	for (size_t i = 0; i < trial->n_calls; i++)
		for (size_t j = 0; j < trial->calls[i].ports.count; j++)
			trial_ports_add(&trial->model.ports, &trial->calls[i].ports.items[j]);
	trial->nft = nftables_new();
	nft_ctx_output_set_flags(trial->nft, NFT_CTX_OUTPUT_JSON);
	rules = trial_rules(&trial->model);
	if (nft_run_cmd_from_buffer(trial->nft, rules) != 0) {
		reason = nftables_reason(trial->nft);
		fail(trial, reason);
		return;
	}
	trial_link_remove(trial->address);
	trial->link = trial->mac ? trial_link_open(config->bridge, trial->address) : -1;
	if (trial->mac && trial->link < 0) {
		reason = xasprintf("cannot add a link to %s: %s", config->bridge,
				   strerror(-trial->link));
		fail(trial, reason);
		return;
	}
	/* A kernel without the traffic classifier leaves the ports unreached. */
	r = trial->model.ports.count ? trial_link_add_visitor(&trial->model) : 0;
	if (r < 0)
		log_errno(LOG_WARNING, r, "cannot send test packets to the gateway's ports");
	trial->timer = timer_new(trial->agentd->daemon->loop, on_round, trial);
	timer_arm(trial->timer, 0);
}

/* Returns a static text, or NULL if a trial is possible. */
static const char *obstacle_of(const struct agentd *agentd)
{
	struct utsname kernel;

	if (uname(&kernel) == 0 && strverscmp(kernel.release, KERNEL_OLDEST) < 0)
		return "its kernel is older than Linux " KERNEL_OLDEST;
	if (!filter_ready(agentd->filter) || !agentd->network.address)
		return "its own packet filter is not ready";
	return NULL;
}

static bool covers(const struct trial *trial, const struct trial_ports *ports)
{
	for (size_t i = 0; i < ports->count; i++)
		if (trial_ports_find(&trial->model.ports, &ports->items[i]) ==
		    trial->model.ports.count)
			return false;
	return true;
}

/* Replaces the running trial, if there is one, with one that has its calls and has not started. */
static void renew(struct agentd *agentd)
{
	struct trial *trial = xcalloc(1, sizeof(*trial));

	trial->agentd = agentd;
	trial->link = -1;
	if (agentd->trial) {
		trial->calls = steal(agentd->trial->calls);
		trial->n_calls = agentd->trial->n_calls;
		agentd->trial->n_calls = 0;
	}
	trial_free(agentd);
	agentd->trial = trial;
}

/* Without its own packet filter, agentd may lack the capability for a trial. */
void trial_serve(struct bus_call *call, void *request, void *userdata)
{
	struct agentd *agentd = userdata;
	const struct firewall_request *wanted = request;
	const char *obstacle = agentd->filter ? obstacle_of(agentd) : NULL;
	struct trial_call waiting = { .call = call,
				      .takeover = wanted->purpose == FIREWALL_FOR_TAKEOVER };
	bool joins;

	if (!agentd->filter || obstacle) {
		_cleanup_(strv_freep) char **bypassed =
			obstacle && waiting.takeover ? list_bypassed() : NULL;

		bus_call_ok(call, &(struct firewall_report){ .untested = (char *)obstacle,
							     .bypassed = bypassed });
		return;
	}
	trial_ports_choose(agentd, wanted, &waiting.ports);
	joins = agentd->trial && covers(agentd->trial, &waiting.ports);
	if (!joins)
		renew(agentd);
	*array_add(agentd->trial->calls, agentd->trial->n_calls) = waiting;
	if (!joins)
		start(agentd->trial);
}
