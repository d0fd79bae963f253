/* Trial: sends the test packets for a short time, and answers with the kinds that were dropped. */
#include "agentd/agentd.h"
#include "agentd/network/network.h"
#include "lib/base/address.h"
#include "lib/base/nftables.h"

#include <net/if.h>
#include <poll.h>
#include <sys/ioctl.h>
#include <sys/utsname.h>

#define ROUND_USEC 50000ull
/* The other machines receive the same request at about the same time. */
#define ROUNDS 14
#define NEIGHBOURS 2  /* so that one machine that is away leaves no other one untested */
#define CONTAINER 254 /* the last byte of the address that test packets are forwarded to */

#define CLOSED_PORT 65535
/* Earlier kernels take the trial link's source for a broadcast address. */
#define KERNEL_OLDEST "5.14"

/* A connection that another machine's kernel refuses at once, unless a filter there drops it. */
struct knock {
	char *machine;
	int fd;
};

struct trial {
	struct agentd *agentd;
	struct bus_call **calls;
	size_t n_calls;
	struct trial_model model;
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
	for (size_t i = 0; i < trial->n_calls; i++)
		bus_call_failf(trial->calls[i], FAILURE_UNREACHABLE, NEXT_REPEAT,
			       "cannot test the firewall: agentd is stopping");
	for (size_t i = 0; i < trial->n_knocks; i++) {
		free(trial->knocks[i].machine);
		closep(&trial->knocks[i].fd);
	}
	free(trial->knocks);
	closep(&trial->link);
	if (trial->mac)
		trial_link_remove(trial->address);
	nft_ctx_free(trial->nft);
	timer_free(trial->timer);
	free(trial->calls);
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

static void end(struct trial *trial, const struct firewall_report *report)
{
	struct bus_call **calls = steal(trial->calls);
	size_t count = trial->n_calls;

	trial->n_calls = 0;
	trial_free(trial->agentd);
	for (size_t i = 0; i < count; i++)
		bus_call_ok(calls[i], report);
	free(calls);
}

/* An older ployzctl reads only the texts. */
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
	end(trial, report);
}

static void judge(struct trial *trial, const json_t *counters)
{
	_cleanup_(firewall_report_freep) struct firewall_report *report =
		codec_new(&firewall_report_schema);
	_cleanup_json_ json_t *ruleset = NULL;

	for (enum firewall_path path = 0; path < FIREWALL_PATHS; path++) {
		if (!trial_is_dropped(counters, path))
			continue;
		if (!ruleset)
			ruleset = list_chains(trial->nft);
		trial_advice(ruleset, path, &trial->model.links, &report->found);
	}
	add_texts(report);
	for (size_t i = 0; i < trial->n_knocks; i++)
		if (!is_answered(&trial->knocks[i]))
			strv_push(&report->silent, xstrdup(trial->knocks[i].machine));
	end(trial, report);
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
	timer_arm(trial->timer, ROUND_USEC);
	if (!alone && !last)
		return;
	counters = list(trial->nft, command);
	if (!counters) {
		reason = nftables_reason(trial->nft);
		fail(trial, reason);
	} else if (last || trial->link < 0 || trial_has_seen(counters, FIREWALL_LOOKUP)) {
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

	trial->address = xstrdup(trial->agentd->network.address);
	trial->mac = mac_of(config->bridge);
	trial->model = (struct trial_model){
		{ config->bridge, agentd_mesh(config), !trial->agentd->engine->podman },
		trial->address,
		trial->mac,
	};
	trial->nft = nftables_new();
	nft_ctx_output_set_flags(trial->nft, NFT_CTX_OUTPUT_JSON);
	rules = trial_rules(&trial->model);
	if (nft_run_cmd_from_buffer(trial->nft, rules) != 0) {
		reason = nftables_reason(trial->nft);
		fail(trial, reason);
		return;
	}
	trial->link = trial->mac ? trial_link_open(config->bridge, trial->address) : -1;
	if (trial->mac && trial->link < 0) {
		reason = xasprintf("cannot add a link to %s: %s", config->bridge,
				   strerror(-trial->link));
		fail(trial, reason);
		return;
	}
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

/* Without its own packet filter, agentd may lack the capability for a trial. */
void trial_serve(struct bus_call *call, _unused_ void *request, void *userdata)
{
	struct agentd *agentd = userdata;
	const char *obstacle = agentd->filter ? obstacle_of(agentd) : NULL;
	bool running = agentd->trial;

	if (!agentd->filter || obstacle) {
		bus_call_ok(call, &(struct firewall_report){ .untested = (char *)obstacle });
		return;
	}
	if (!running) {
		agentd->trial = xcalloc(1, sizeof(*agentd->trial));
		agentd->trial->agentd = agentd;
		agentd->trial->link = -1;
	}
	*array_add(agentd->trial->calls, agentd->trial->n_calls) = call;
	if (!running)
		start(agentd->trial);
}
