/* Declarations for the packet filter (part of network.h): nftables tables, named after the
 * containers' bridge, that bind each container to its addresses, protect the machine's own
 * services, and separate namespaces. */
#ifndef PLOYZ_AGENTD_NETWORK_FILTER_H
#define PLOYZ_AGENTD_NETWORK_FILTER_H

#include "lib/ployz.h"

/* After an update of the packet filter, agentd waits this many times the update's duration. */
#define FILTER_PAUSE_FACTOR 20
/* Maximum pause between packet filter updates that no container is waiting for. */
#define FILTER_UPDATE_USEC 1000000ull
/* Memory held by libnftables is released after this long without an update. */
#define FILTER_IDLE_USEC 2000000ull
/* Writes of the saved packet filter are batched for this long. */
#define FILTER_SAVE_USEC 1000000ull
/* Delay before a failed update of the packet filter is retried. */
#define FILTER_RETRY_USEC 1000000ull
/* The engine changes its firewall rules one by one; agentd waits this long for it to finish before
 * reading them. */
#define FILTER_FORWARD_USEC 100000ull

struct agentd;
struct agentd_config;

/* --- filter-rules.c (pure): generates the tables from a model */
struct filter_container {
	const char *ns, *service;
	const char *address;
	bool local; /* on this machine's bridge */
	/* On an unconfirmed machine, so this machine checks the connections to it. */
	bool guarded;
};
struct filter_service { /* a committed service; unlisted services have the default policy */
	const char *ns, *service;
	const struct reach *reach;
};
struct filter_publish { /* a host port that is published for a local container */
	const char *ns, *service;
	const char *address; /* IPv4; NULL: all addresses of the machine */
	bool udp;
	int64_t port;
};
struct filter_port { /* a port of the machine that every container may connect to */
	bool udp;
	int64_t port;
};
struct filter_link { /* a port of the bridge, and the address of the container behind it */
	int index;
	const char *address;
	const char *mac; /* NULL: the one that follows from the address */
};
struct filter_model {
	const char *bridge;  /* name of the bridge interface */
	const char *address; /* the bridge's address: .1 in this machine's /24 */
	const char *mac;     /* the bridge's MAC address; NULL: no bridge yet */
	const char *mesh;    /* name of the mesh device; NULL: there is no mesh */
	const char *pool;    /* nft set of the networks that contain all machines' containers */
	unsigned group;	     /* nflog group for refused packets; 0: they are not logged */
	bool off;	     /* refuse nothing; generate only the rules that the mesh needs */
	bool open;	     /* namespaces may connect to each other unless reachable_from is set */
	bool temporary;	     /* the kernel removes the tables when this process ends */
	bool booting;	     /* the tables will be loaded after a boot, before agentd runs */
	const struct filter_container *containers;
	size_t n_containers;
	const struct filter_service *services;
	size_t n_services;
	struct pairs branches; /* namespace → one of its sources; a key may be repeated */
	const struct filter_publish *publishes;
	size_t n_publishes;
	const struct filter_port *ports;
	size_t n_ports;
	const struct filter_link *links;
	size_t n_links;
	char *const *internal; /* addresses of local containers that must not reach the outside */
	char *const *enclosed; /* the internal branches, whose containers reach only each other */
};
/* Commands for nft that replace both tables in one transaction; owned by the caller. */
char *filter_rules(const struct filter_model *model);
/* Whether the bridge's name is valid as a table name. */
bool filter_name_valid(const char *bridge);
/* Whether containers in namespace `from` may connect to the service. `reach` may be NULL. */
bool filter_permits(const struct reach *reach, bool open, const char *ns, const char *from);
/* Names of the filter's checks, used as log prefixes for refused packets. */
#define FILTER_SOURCE "source address"
#define FILTER_LOOPBACK "loopback"
#define FILTER_MACHINE "machine"
#define FILTER_NAMESPACE "namespace"

/* --- filter-outside.c (pure) */
/* Appends its chains to the inet table. */
void filter_outside_rules(const struct filter_model *model, struct strbuf *rules);

/* --- filter-view.c (pure): the filter's view of the log */
struct filter_entry { /* the last entry of one subject */
	char *ns;
	char *machine;	  /* machine that runs the containers; NULL: the entry is a head */
	char **sources;	  /* for a head: the namespaces from which it is branched */
	int64_t *listens; /* for a head: the ports of its tcp routes */
	size_t n_listens;
	bool tls;      /* for a head: a route needs the HTTPS port */
	bool http;     /* for a head: it has an HTTP route */
	bool internal; /* it is of an internal branch */
	struct filter_seen {
		char *service;
		char *address;	    /* set for a container */
		struct reach reach; /* set for a service */
	} *items;
	size_t n_items;
	struct instances *facts; /* for instances_parse(); only a long list is kept */
};
struct filter_view {
	struct map entries; /* subject → struct filter_entry; heads and containers */
	struct map members; /* id → struct member */
};
/* Applies a subject's last entry; `data` is NULL if it was deleted. Returns 0, or -EBADMSG if the
 * entry cannot be decoded; the previous entry then stays. */
int filter_view_take(struct filter_view *view, const char *subject, const char *data, size_t size);
/* Returns false if the entry belongs to a machine that was removed from the cluster. */
bool filter_view_is_current(const struct filter_view *view, const struct filter_entry *entry);
/* Whether this address is in the machine's container subnet. */
bool filter_view_has(const struct filter_view *view, const char *machine, const char *address);
/* Returns the ids of the machines that have not been removed; owned by the caller. */
char **filter_view_machines(const struct filter_view *view);
/* Whether the machine has a container that those of namespace `from` may connect to. */
bool filter_view_has_target(const struct filter_view *view, const char *machine, const char *from,
			    bool open);
void filter_view_clear(struct filter_view *view);

/* --- filter-packet.c (pure): a refused packet */
#define FILTER_ARP 256
struct filter_packet {
	char from[64], to[64]; /* source and destination addresses */
	int protocol;	       /* IP protocol number, or FILTER_ARP */
	int port;	       /* destination port; -1: none */
};
bool filter_packet_parse(const void *data, size_t size, struct filter_packet *ret);
/* Returns the log message for a refused packet; owned by the caller. `from` and `to` name the
 * containers, or are NULL if no container is known at the address. */
char *filter_packet_refusal(const struct filter_packet *packet, const char *protection,
			    const char *from, const char *to);

/* --- filter-links.c: tracks the ports of the bridge and the mesh device */
struct filter_links;
/* `changed` is called when a port is added, is removed or leads to another container, and when the
 * MTU of `mesh` (NULL: no mesh) changes. Returns 0 or a negative errno. */
int filter_links_new(sd_event *loop, const char *bridge, const char *mesh,
		     void (*changed)(void *userdata), void *userdata, struct filter_links **ret);
void filter_links_free(struct filter_links *links);
DEFINE_CLEANUP(struct filter_links, filter_links_free);
/* Calls `fn` with the index of each port and the MAC address of its container, if that is known. */
void filter_links_each(const struct filter_links *links,
		       void (*fn)(int index, const char *mac, void *userdata), void *userdata);
bool filter_links_has(const struct filter_links *links, const char *mac);
/* Returns the bridge's pinned MAC address, borrowed; NULL: the bridge does not exist. */
const char *filter_links_bridge(const struct filter_links *links);
/* The last known MTU of the mesh device, in bytes; 0: unknown. */
int filter_links_mtu(const struct filter_links *links);

/* --- filter-forward.c: the engine's own packet filter */
struct forward_links {
	const char *bridge, *mesh;
	const char *subnet; /* of the bridge; NULL: not known yet */
};
/* Whether this is one of the chains that forward_set changes. Accepts NULL. */
bool forward_is_chain(const char *table, const char *chain);
/* Returns nft commands that add or remove agentd's rules (pure), or NULL if no change is needed.
 * `chain` is `TABLE CHAIN`, and `list` is nft's JSON listing of it. The caller frees the result. */
char *forward_commands(const json_t *list, const char *chain, const struct forward_links *links,
		       bool permit);
/* Adds or removes the rules that accept packets between the two links. Returns 0, even if no such
 * chain exists, or a negative errno after logging the reason. */
int forward_set(const struct forward_links *links, bool permit);
/* Whether Docker's rules are in nftables, and not in the tables of iptables-legacy. */
bool forward_reaches_engine(void);

/* --- filter-events.c: notifications from the kernel's packet filter */
struct filter_events;
struct filter_events_ops {
	/* One of agentd's rules has refused a packet. */
	void (*refused)(const char *protection, const struct filter_packet *packet, void *userdata);
	/* Another process has removed agentd's tables or one of their rules. */
	void (*removed)(void *userdata);
	/* Another process has created a chain that forward_set changes, or removed rules from
	 * it. */
	void (*forward)(void *userdata);
};
/* Sets *group to 0 if the kernel cannot log packets to that group. */
int filter_events_new(sd_event *loop, const char *table, unsigned *group,
		      const struct filter_events_ops *ops, void *userdata,
		      struct filter_events **ret);
void filter_events_free(struct filter_events *events);
DEFINE_CLEANUP(struct filter_events, filter_events_free);

/* --- filter.c: keeps the tables in the kernel up to date */
struct filter;
struct filter_ops {
	/* The tables have been created or recreated, so containers may start. */
	void (*ready)(struct agentd *agentd);
	/* The MTU of the mesh device has changed; `mtu` is in bytes. */
	void (*mtu)(struct agentd *agentd, int mtu);
};
/* Leaves *ret unset if isolation is off and there is no mesh. Returns 0, or a negative errno after
 * logging the reason. */
int filter_new(struct agentd *agentd, const struct filter_ops *ops, struct filter **ret);
bool filter_isolates(const struct agentd_config *config);
/* Validates the options of the filter. Returns like filter_new. */
int filter_check_values(const struct agentd_config *config);
void filter_free(struct filter *filter);
DEFINE_CLEANUP(struct filter, filter_free);
/* Applies the last entry of a subject, as filter_view_take does, and logs a decoding error. */
void filter_take(struct filter *filter, const char *subject, uint64_t sequence, const char *data,
		 size_t size);
/* Schedules an update of the tables; called once all entries received so far have been applied. */
void filter_settled(struct filter *filter);
/* Schedules an update after a container, its address or the network has changed. Here and below,
 * `filter` may be NULL. */
void filter_touch(struct filter *filter);
/* Schedules a check of the forwarding rules, for example after the engine has started. */
void filter_check_engine(struct filter *filter);
/* Updates the tables now. Returns false if no container may start yet; the `ready` callback is
 * called once containers may start. */
bool filter_ensure(struct filter *filter);
/* Like filter_ensure, but without updating the tables. */
bool filter_ready(const struct filter *filter);
/* Loads the saved tables unless the kernel already has them; used to start containers without the
 * bus. Returns whether the tables exist. */
bool filter_load_saved(struct filter *filter);
/* filter_view_machines and filter_view_has_target for the filter's own view. */
char **filter_machines(const struct filter *filter);
bool filter_has_target(const struct filter *filter, const char *machine, const char *from);
/* Maps the id of each machine to its struct member; borrowed. NULL if `filter` is. */
const struct map *filter_members(const struct filter *filter);
/* Whether the bridge exists, and none of its ports leads to this MAC address. */
bool filter_lacks_mac(const struct filter *filter, const char *mac);
/* Maps subjects to their struct filter_entry; borrowed. */
const struct map *filter_entries(const struct filter *filter);
/* Returns why the tables cannot be created, borrowed, or NULL if there is no error. */
const char *filter_problem(const struct filter *filter);
/* The next step with which that text ends. */
#define NEXT_FILTER "give agentd CAP_NET_ADMIN, or set `isolation = off`"
/* Loads the saved tables. Returns 0, even if none are saved, or a negative errno after logging the
 * reason. */
int filter_restore(const struct agentd_config *config);
json_t *filter_status(const struct filter *filter);

/* Values of the option `isolation`. */
#define FILTER_CLOSED "closed"
#define FILTER_OPEN "open"
#define FILTER_OFF "off"

/* --- listeners.c: the TCP ports on which programs other than the gateway listen */
struct listeners {
	uint8_t bits[(UINT16_MAX + 1) / 8];
};
/* If the kernel's table cannot be read, every port counts as held. The caller frees the result. */
struct listeners *listeners_foreign(void);
struct listeners *listeners_all(void);
bool listeners_has(const struct listeners *listeners, int64_t port);

/* --- filter-model.c: builds the model from agentd's state */
/* `links` is NULL for the tables that are saved for the next boot. */
char *filter_collect(const struct agentd *agentd, const struct filter_view *view,
		     const struct filter_links *links, unsigned group);
/* Parses `5432`, `5432/tcp` or `53/udp`. Returns 0 or a negative errno. */
int filter_port_parse(const char *text, bool *ret_udp, int64_t *ret_port);
/* Returns the namespace and service of the container with this address, such as `shop/web`, or NULL
 * if the address is unknown. The caller frees the result. */
char *filter_owner(const struct agentd *agentd, const struct filter_view *view,
		   const char *address);

#endif
