/* Declarations for the trial (part of network.h): test packets that show whether a packet filter
 * other than agentd's drops what Ployz needs.
 *
 * A temporary table counts the test packets before and after all other chains of a hook, and then
 * drops them. A temporary link on the bridge stands in for a container. The packets from the mesh
 * come from the neighbours in the order of the ids, which `ployzctl doctor` asks at the same time.
 * The packets of visitors leave through a second link, and the kernel redirects them to the input
 * of the real one, so rules that name an interface apply to them.
 */
#ifndef PLOYZ_AGENTD_NETWORK_TRIAL_H
#define PLOYZ_AGENTD_NETWORK_TRIAL_H

#include "lib/model/cluster/firewall.h"
#include "lib/ployz.h"

#define TRIAL_HOPS 7 /* the hop limit that marks a test packet */
#define TRIAL_PORT 9 /* the UDP port of test packets to containers */
/* 203.0.113.128/25, which is reserved for documentation, has the addresses of visitors. */
#define TRIAL_VISITORS 0xcb007180u

struct agentd;

/* A port of the machine to which strangers connect. */
struct trial_port {
	uint32_t address; /* IPv4, in host byte order; 0: the machine has none */
	int link;	  /* index of the interface with that address; 0: none */
	int64_t port;
	bool udp;
};
struct trial_ports {
	struct trial_port *items;
	size_t count;
};

/* --- trial-ports.c */
/* Appends the ports that the request concerns, except those of `restricted-port`. */
void trial_ports_choose(const struct agentd *agentd, const struct firewall_request *request,
			struct trial_ports *ports);
/* Returns the index of the port in the list, or the list's length if it is missing. */
size_t trial_ports_find(const struct trial_ports *ports, const struct trial_port *port);
/* Does nothing if the list has the port. */
void trial_ports_add(struct trial_ports *ports, const struct trial_port *port);

/* --- trial-rules.c (pure) */
struct trial_model {
	struct firewall_links links;
	const char *address; /* the bridge's address */
	const char *mac;     /* the bridge's MAC address; NULL: there is no bridge to test */
	uint32_t visitor;    /* the source address of the packets for `ports` */
	struct trial_ports ports;
};
/* The ends of the two links; each value is a letter of the end's name. */
enum trial_end { TRIAL_BRIDGED = 'p', TRIAL_SENDER = 'q', TRIAL_VISITOR = 'v', TRIAL_IDLE = 'w' };
/* The caller frees the result, here and below. */
char *trial_link_name(const char *address, enum trial_end end);
/* Returns the nft commands that create the temporary tables. */
char *trial_rules(const struct trial_model *model);
/* Returns the nft command that lists the counters. */
char *trial_list(const struct trial_model *model);
/* From that listing: whether enough test packets of the path have arrived for a verdict, and
 * whether those of one kind were all dropped. */
bool trial_has_seen(const json_t *counters, enum firewall_path path);
bool trial_is_dropped(const json_t *counters, enum firewall_path path);
enum trial_verdict { TRIAL_UNSEEN, TRIAL_DROPPED, TRIAL_PASSED };
/* `index` is that of the port in the model. */
enum trial_verdict trial_port_verdict(const json_t *counters, size_t index);

/* --- trial-advice.c (pure) */
#define TRIAL_IPTABLES_FILE "/etc/iptables/rules.v4"
#define TRIAL_IP6TABLES_FILE "/etc/iptables/rules.v6"
#define TRIAL_NFT_FILE "/etc/nftables.conf"
struct trial_host {
	const json_t *ruleset; /* nft's JSON listing of the chains and their rules, or NULL */
	struct firewall_links links;
	bool has_iptables_file, has_ip6tables_file;
	const char *nft_file; /* its text, or NULL */
};
/* Each adds the problem for packets that are dropped, with the commands that permit them. */
void trial_advice(const struct trial_host *host, enum firewall_path path,
		  struct problem_list *list);
void trial_advice_port(const struct trial_host *host, const struct trial_port *port,
		       struct problem_list *list);
/* Returns the operator's rules in nft's text listing of the chain DOCKER-USER, or NULL if none of
 * them can refuse a packet. The caller frees the result. */
char **trial_advice_bypassed(const char *listing);

/* --- trial-link.c: the links that stand in for a container and for a visitor */
/* Creates the container's link, and returns a UDP socket that sends from it, or a negative errno.
 */
int trial_link_open(const char *bridge, const char *address);
/* Creates the visitor's link. Returns 0 or a negative errno. */
int trial_link_add_visitor(const struct trial_model *model);
/* Returns a socket of `type` that sends from that link, or a negative errno. */
int trial_link_visitor(const struct trial_model *model, int type);
/* Removes those of the two links that exist. */
void trial_link_remove(const char *address);

/* --- trial.c */
struct trial;
/* Answers agentd.firewall. */
void trial_serve(struct bus_call *call, void *request, void *userdata);
void trial_free(struct agentd *agentd);

#endif
