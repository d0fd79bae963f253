/* The packet filter: nftables tables that are named like the containers' bridge. They bind each
 * container to its addresses, keep containers away from the machine's own services, and separate
 * namespaces. Part of agentd.h. */
#ifndef PLOYZ_AGENTD_FILTER_H
#define PLOYZ_AGENTD_FILTER_H

/* filter-rules.c (pure): the model, and the tables that follow from it */
struct filter_container {
	const char *ns, *service;
	const char *address;
	bool local; /* on this machine's bridge */
};
struct filter_service { /* of a committed head; one without a row has the default policy */
	const char *ns, *service;
	const struct reach *reach;
};
struct filter_publish { /* a port of the machine that leads to a local container */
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
};
struct filter_model {
	const char *bridge;  /* the link */
	const char *address; /* of the bridge: .1 of this machine's /24 */
	const char *mac;     /* of the bridge; NULL: it does not exist yet */
	const char *mesh;    /* the device that leads to other machines; NULL: there is none */
	const char *pool;    /* networks that hold the containers of all machines */
	unsigned group; /* of netlink, that reports refused packets; 0: they are not reported */
	bool off;	/* nothing is refused; only what the mesh needs is left */
	bool open;	/* namespaces may connect to each other unless reachable_from is set */
	bool temporary; /* the kernel removes the tables when this process ends */
	const struct filter_container *containers;
	size_t n_containers;
	const struct filter_service *services;
	size_t n_services;
	const struct filter_publish *publishes;
	size_t n_publishes;
	const struct filter_port *ports;
	size_t n_ports;
	const struct filter_link *links;
	size_t n_links;
};
/* Commands for nft that replace both tables in one transaction; owned by the caller. */
char *filter_rules(const struct filter_model *model);
/* Whether a link's name can name a table. */
bool filter_name_valid(const char *bridge);
/* Whether containers of `from` may connect to the service. `reach` may be NULL. */
bool filter_permits(const struct reach *reach, bool open, const char *ns, const char *from);
/* The protections, in the reports of refused packets. */
#define FILTER_SOURCE "source address"
#define FILTER_LOOPBACK "loopback"
#define FILTER_MACHINE "machine"
#define FILTER_NAMESPACE "namespace"

/* filter-view.c (pure): what the filter needs of the log: the containers of all machines, and who
 * may connect to the services */
struct filter_entry { /* of one subject */
	char *ns;
	char *machine; /* of containers; NULL: a head */
	struct filter_seen {
		char *service;
		char *address;	    /* of a container */
		struct reach reach; /* of a service */
	} * items;
	size_t n_items;
};
struct filter_view {
	struct map entries; /* subject → struct filter_entry; heads and containers */
	struct map members; /* id → struct member */
};
/* Takes a subject's last entry; `data` NULL: its last entry was deleted. 0, or -EBADMSG: it cannot
 * be decoded, and the last one stays. */
int filter_view_take(struct filter_view *view, const char *subject, const char *data, size_t size);
/* False: it is of a machine that was removed from the cluster. */
bool filter_view_is_current(const struct filter_view *view, const struct filter_entry *entry);
/* Whether a container of the machine can have this address. */
bool filter_view_has(const struct filter_view *view, const char *machine, const char *address);
void filter_view_clear(struct filter_view *view);

/* filter-packet.c (pure): a refused packet */
#define FILTER_ARP 256
struct filter_packet {
	char from[64], to[64]; /* addresses */
	int protocol;	       /* of IP, or FILTER_ARP */
	int port;	       /* -1: none */
};
bool filter_packet_parse(const void *data, size_t size, struct filter_packet *ret);
/* The line of the log about a packet that a protection has refused; `from` and `to` name the
 * containers, NULL: none is known at this address. Owned by the caller. */
char *filter_packet_refusal(const struct filter_packet *packet, const char *protection,
			    const char *from, const char *to);

/* filter-links.c: the ports of the bridge, and the containers behind them; the device of the mesh
 */
struct filter_links;
/* `changed` is called when a port has come, gone, or has another container behind it, and when the
 * MTU of `mesh` (NULL: there is none) has changed. 0, or a negative errno. */
int filter_links_new(sd_event *loop, const char *bridge, const char *mesh,
		     void (*changed)(void *userdata), void *userdata, struct filter_links **ret);
void filter_links_free(struct filter_links *links);
DEFINE_CLEANUP(struct filter_links, filter_links_free);
/* Index and MAC address of each port whose container is known; borrowed. */
void filter_links_each(const struct filter_links *links,
		       void (*fn)(int index, const char *mac, void *userdata), void *userdata);
/* The bridge's MAC address, which stays the same; borrowed. NULL: there is no bridge. */
const char *filter_links_bridge(const struct filter_links *links);
/* The last known MTU of the mesh device, in bytes; 0: unknown. */
int filter_links_mtu(const struct filter_links *links);

/* filter-forward.c: the engine's own packet filter */
/* Whether a chain of iptables' table `filter` can be one that forward_set changes. */
bool forward_is_chain(const char *name);
/* Commands for nft that add (or remove) our rules (pure). `list`: the chain as nft lists it in
 * JSON. Owned by the caller; NULL: nothing has to change. */
char *forward_commands(const json_t *list, const char *chain, const char *bridge, const char *mesh,
		       bool permit);
/* Adds or removes the rules that accept packets between the two links. Returns 0, even if neither
 * chain exists, or a negative errno after logging the reason. */
int forward_set(const char *bridge, const char *mesh, bool permit);

/* filter-events.c: messages of the kernel's packet filter */
struct filter_events;
struct filter_events_ops {
	/* A rule of ours has refused a packet. */
	void (*refused)(const char *protection, const struct filter_packet *packet, void *userdata);
	/* Another process has removed our tables, or may have. */
	void (*removed)(void *userdata);
	/* Another process has made a chain that forward_set changes, or removed rules from it. */
	void (*forward)(void *userdata);
};
/* *group becomes 0 where the kernel cannot report packets to it. */
int filter_events_new(sd_event *loop, const char *table, unsigned *group,
		      const struct filter_events_ops *ops, void *userdata,
		      struct filter_events **ret);
void filter_events_free(struct filter_events *events);
DEFINE_CLEANUP(struct filter_events, filter_events_free);

/* filter.c: keeps the tables in the kernel up to date */
struct filter;
struct filter_ops {
	/* The tables exist, for the first time or again: containers may start. */
	void (*ready)(struct agentd *agentd);
	/* The MTU of the mesh device has changed; `mtu` is in bytes. */
	void (*mtu)(struct agentd *agentd, int mtu);
};
/* NULL: the configuration turns it off, and there is no mesh. 0, or a negative errno after logging
 * why. */
int filter_new(struct agentd *agentd, const struct filter_ops *ops, struct filter **ret);
void filter_free(struct filter *filter);
DEFINE_CLEANUP(struct filter, filter_free);
/* Applies the last entry of a subject, as filter_view_take does, and logs a decoding error. */
void filter_take(struct filter *filter, const char *subject, uint64_t sequence, const char *data,
		 size_t size);
/* All entries so far have been applied: schedules an update of the tables. */
void filter_settled(struct filter *filter);
/* A container, its address or the network has changed. `filter` may be NULL, also below. */
void filter_touch(struct filter *filter);
/* Schedules a check of the forwarding rules, for example after the engine has started. */
void filter_check_engine(struct filter *filter);
/* Brings the tables up to date. False: no container may start yet; `ready` is called when it
 * may. */
bool filter_ensure(struct filter *filter);
/* The same as it was last known. */
bool filter_ready(const struct filter *filter);
/* The same at a boot, without the bus: tables as they were last are enough. */
bool filter_load_saved(struct filter *filter);
/* Why the tables cannot be made, borrowed; NULL: they are there, or will be soon. */
const char *filter_problem(const struct filter *filter);
/* Loads the tables as they were last. 0, also when there are none yet, or a negative errno after
 * logging why. */
int filter_restore(const struct agentd_config *config);
json_t *filter_status(const struct filter *filter);

/* Values of the option `isolation`. */
#define FILTER_CLOSED "closed"
#define FILTER_OPEN "open"
#define FILTER_OFF "off"

/* filter-model.c: the model, from what agentd knows. `links` NULL: without the links of now. */
char *filter_collect(const struct agentd *agentd, const struct filter_view *view,
		     const struct filter_links *links, unsigned group);
/* `5432`, `5432/tcp` or `53/udp`. 0 or a negative errno. */
int filter_port_parse(const char *text, bool *ret_udp, int64_t *ret_port);
/* The namespace and service of a container with this address, as `shop/web`; NULL: none is known.
 * Owned by the caller. */
char *filter_owner(const struct agentd *agentd, const struct filter_view *view,
		   const char *address);

#endif
