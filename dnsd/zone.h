/* Declarations for the zone ployz.internal: its stored form, its contents, its names, and lookups
 * in it (part of dnsd.h). */
#ifndef PLOYZ_DNSD_ZONE_H
#define PLOYZ_DNSD_ZONE_H

#include <sys/queue.h>

#include "dnsd/message.h"
#include "lib/base/address.h"
#include "lib/model/rules/hostname.h"
#include "lib/store/view.h"

/* --- stored-view.c */

struct stored_view {
	struct map entries;	  /* subject → struct stored_entry */
	struct watermark applied; /* watermark at which the view was stored */
	char *seen;		  /* projection_seen() when the view was stored, or NULL */
};
struct stored_entry {
	size_t size;
	char data[]; /* `size` bytes, followed by a NUL terminator */
};
struct stored_view *stored_view_new(void);
void stored_view_free(struct stored_view *view);
DEFINE_CLEANUP(struct stored_view, stored_view_free);
/* Copies the entry into the view; a NULL `data` removes the subject. */
void stored_view_put(struct stored_view *view, const char *subject, const char *data, size_t size);
/* Returns the entry (borrowed), or NULL. */
const struct stored_entry *stored_view_get(const struct stored_view *view, const char *subject);
/* Serializes the view; the caller owns the result. */
char *stored_view_encode(const struct stored_view *view, size_t *ret_size);
/* Parses a serialized view. Returns 0, or -EBADMSG if it is incomplete or malformed. */
int stored_view_decode(const char *text, size_t size, struct stored_view **ret);

/* --- zone.c */

struct zone_slot {
	int64_t slot;
	char *instance;
	char *machine;
	uint32_t address; /* host order; 0: none */
	int state;	  /* enum instance_state of its last fact; -1: no fact */
	bool ready;	  /* reported as ready, and has an address */
	bool running;	  /* has an address and is starting, unready or ready */
	int observed;	  /* enum observed_state of its machine */
	bool far;	  /* in another region, and its service prefers near replicas */
};
/* Counts either the ready or the running slots of a service. Answers contain only the slots on the
 * machines with the best reachability. If no machine is reachable, answers contain every slot of
 * the set. */
struct zone_set {
	size_t count;
	int nearest; /* enum observed_state */
	size_t answered;
};
struct zone_port {
	char *name;
	int64_t port;
	int protocol; /* enum protocol */
};
struct zone_service {
	char *name;
	struct zone_slot *slots; /* sorted by slot number */
	size_t n_slots;
	struct zone_set ready, running;
	struct zone_port *ports;
	size_t n_ports;
	bool followed; /* for candidates: as in struct head_service */
};
LIST_HEAD(zone_hosts, zone_host);
struct zone_namespace {
	char *ns;
	const struct head *head; /* the head in effect, borrowed from the view; or NULL */
	struct map facts;	 /* machine → struct instances, borrowed from the view */
	bool dirty;
	/* zone_settle derives the remaining fields. */
	bool internal; /* it is an internal branch */
	bool unknown;  /* a head exists but is undecodable or still waiting */
	char *deploy;  /* deploy of the committed head */
	int64_t revision;
	struct map services;   /* name → struct zone_service: committed services */
	char *open;	       /* the open deploy, or NULL */
	struct map candidates; /* name → struct zone_service of the open deploy */
	/* Alias in lower case → list of service names; committed, and for the candidates. */
	struct map aliases, open_aliases;
	char **projects, **networks; /* see compose-names.c */
	struct zone_hosts hosts;
};
enum zone_role {
	ZONE_OTHER,	/* belongs to an earlier or finished deploy */
	ZONE_CANDIDATE, /* belongs to the open deploy; not committed */
	ZONE_COMMITTED, /* listed in the committed head */
};
/* Maps an address to its instance, to identify callers and to answer reverse lookups. */
struct zone_host {
	uint32_t address;	   /* host order */
	struct zone_namespace *ns; /* borrowed from the zone */
	char *service;
	int64_t slot; /* -1: a pre_deploy container */
	int state;
	int role;			/* enum zone_role */
	char name[HOSTNAME_LENGTH + 1]; /* its default host name, or empty */
	LIST_ENTRY(zone_host) in_bucket;
	LIST_ENTRY(zone_host) in_namespace;
};
struct zone_machine {
	char *id;
	struct subnet subnet;
};
struct zone {
	const char *self;		       /* this machine; borrowed. NULL: no slot is far */
	struct view view;		       /* the decoded entries */
	struct stored_view *texts;	       /* the text of each entry in effect */
	struct map namespaces;		       /* ns → struct zone_namespace */
	const struct observation *observation; /* see zone_observe */
	struct zone_machine *machines;
	size_t n_machines;
	struct zone_hosts hosts[4096]; /* hash table by address */
};
struct zone *zone_new(void);
void zone_free(struct zone *zone);
DEFINE_CLEANUP(struct zone, zone_free);
/* Records the latest entry of a subject. Returns the same values as view_take(). A head takes
 * effect only in zone_apply(), and DNS answers change only in zone_settle(). */
int zone_entry(struct zone *zone, const char *subject, uint64_t sequence, const char *data,
	       size_t size);
/* Applies each waiting head whose facts are covered by `applied`, or all waiting heads if `applied`
 * is NULL. Returns whether any head took effect. */
bool zone_apply(struct zone *zone, const struct watermark *applied);
/* Whether a namespace (NULL: any namespace) has a head that is waiting for its facts. */
bool zone_waits(const struct zone *zone, const char *ns);
/* Rebuilds the namespaces that have changed, and returns how many were rebuilt. */
size_t zone_settle(struct zone *zone);
/* Applies a stored entry unless its subject already has an entry in effect; see view_restore(). */
int zone_restore(struct zone *zone, const char *subject, const char *data, size_t size);
/* Why the last entry of a subject could not be decoded, or NULL; borrowed. */
const char *zone_error(const struct zone *zone, const char *subject);
/* The first decoding error in a namespace (NULL: in any entry), or NULL; borrowed. Facts of
 * machines that are not members are ignored. */
const char *zone_held(const struct zone *zone, const char *ns);
/* These functions return NULL if there is no match. The result is borrowed until the next
 * zone_settle. */
const struct zone_namespace *zone_find(const struct zone *zone, const char *ns);
const struct zone_service *zone_service(const struct zone_namespace *ns, const char *service);
const struct zone_service *zone_candidate(const struct zone_namespace *ns, const char *service);
const struct zone_slot *zone_slot(const struct zone_service *service, int64_t slot);
/* Returns the instance with this address, or NULL. If several match, ready instances take
 * precedence, followed by committed instances and candidates. */
const struct zone_host *zone_host(const struct zone *zone, uint32_t address);
/* Whether any namespace has an open deploy. */
bool zone_has_open_deploy(const struct zone *zone);
/* Whether an internal branch may be starting a container on this machine. */
bool zone_has_internal(const struct zone *zone, const char *machine);
/* Whether the instance is stopped or failed; it then has no PTR record. */
bool zone_host_has_ended(const struct zone_host *host);
/* Whether the address (host order) is in the subnet of any member, or of the given machine. */
bool zone_is_inside(const struct zone *zone, uint32_t address);
bool zone_is_on(const struct zone *zone, const char *machine, uint32_t address);
/* Gets a machine's bridge address (the first address of its subnet) in host order. Returns false if
 * the machine has no subnet. */
bool zone_bridge(const struct zone *zone, const char *machine, uint32_t *ret);

/* --- zone-rank.c */

/* Marks the slots of a namespace that has just been built. */
void zone_rank(const struct zone *zone, const struct zone_namespace *ns);
/* Excludes instances on unreachable machines from answers. `observation` is borrowed and may be
 * NULL. Call this function again whenever the observation changes. */
void zone_observe(struct zone *zone, const struct observation *observation);

/* --- compose-names.c; a `text` is a name in lower case, without the search domain */

/* Removes `.NETWORK` from the end of the text, and returns whether it was there. */
bool compose_names_cut_network(const struct zone_namespace *ns, char *text);
/* Returns the service (borrowed) of PROJECT-SERVICE-NUMBER and sets the slot, or returns NULL. */
const char *compose_names_replica(const struct zone_namespace *ns, bool candidate, const char *text,
				  int64_t *ret_slot);
/* Returns the container with this default host name, or NULL. */
const struct zone_host *compose_names_host(const struct zone_namespace *ns, bool candidate,
					   const char *text);

/* --- name.c */

enum name_kind {
	NAME_FOREIGN, /* outside the zone: forwarded */
	NAME_APEX,
	NAME_SERVICE,
	NAME_SLOT,
	NAME_PORT,     /* _http._tcp.web.shop */
	NAME_PROTOCOL, /* _tcp.web.shop: an empty non-terminal */
	NAME_REVERSE,
	NAME_REVERSE_ZONE,    /* reverse zone of a /24 */
	NAME_REVERSE_INVALID, /* in a reverse zone, but not an address */
	NAME_LOCALHOST,	      /* `localhost` and all names below it */
	NAME_INVALID,	      /* inside the zone, but not a valid service name */
};
struct name {
	int kind;
	char service[64];
	char ns[64]; /* empty for the caller's own namespace */
	char port[64];
	int protocol; /* enum protocol */
	int64_t slot;
	uint32_t address;    /* for the NAME_REVERSE kinds; host order */
	bool single;	     /* the name consists of a single label */
	const uint8_t *wire; /* the whole name; borrowed */
};
/* Parses a lower-case name in wire format. */
void name_parse(const uint8_t *wire, struct name *ret);
/* Converts a name such as `web.shop.ployz.internal` to wire format. Returns false if it is
 * invalid. */
bool name_write(const char *text, uint8_t ret[KNOT_DNAME_MAXLEN]);

/* --- lookup.c */

struct caller {
	const char *ns;	     /* namespace of the caller, or NULL */
	bool candidate;	     /* belongs to the open deploy, so it can resolve candidates */
	const char *service; /* of a candidate; otherwise NULL */
};
enum lookup_verdict {
	LOOKUP_FORWARD,
	LOOKUP_APEX,
	LOOKUP_SERVICE,
	LOOKUP_SLOT,
	LOOKUP_HOST,
	LOOKUP_PORT,
	LOOKUP_REVERSE,
	LOOKUP_REVERSE_ZONE,
	LOOKUP_LOCALHOST,
	LOOKUP_EMPTY,	  /* the name exists but has no records (NODATA) */
	LOOKUP_NO_CALLER, /* needs the caller's namespace, and the caller has none */
	LOOKUP_NO_NAMESPACE,
	LOOKUP_NO_SERVICE,
	LOOKUP_NO_SLOT,
	LOOKUP_NO_PORT,
	LOOKUP_NO_HOST,
	LOOKUP_INVALID,
	LOOKUP_WITHHELD, /* an internal branch asks for a name that is not its own */
	LOOKUP_UNKNOWN,	 /* no head is in effect, so NXDOMAIN could be wrong */
};
/* Selects the slots of `service` that form the answer. */
enum lookup_set {
	LOOKUP_COMMITTED, /* ready committed instances */
	LOOKUP_READY,	  /* ready candidates */
	LOOKUP_RUNNING,	  /* running candidates */
	LOOKUP_UNREADY,	  /* running committed instances */
};
struct lookup {
	int verdict;
	int set; /* enum lookup_set */
	const struct zone_namespace *ns;
	const struct zone_service *service; /* the service that `set` refers to */
	const struct zone_slot *slot;
	const struct zone_port *port;
	const struct zone_host *host;
	char *const *aliased; /* for an alias: the names of its remaining services */
	const char *own;      /* the caller's `service` */
};
void lookup(const struct zone *zone, const struct caller *caller, const struct name *name,
	    uint16_t type, struct lookup *ret);
/* Advances to the next service of an alias. Returns false if there is none. */
bool lookup_next(struct lookup *lookup, const struct caller *caller);
/* Whether the answer has committed instances. */
bool lookup_is_committed(const struct lookup *lookup);
/* Whether the name exists (NOERROR). */
bool lookup_exists(const struct lookup *lookup);
/* lookup_has() tests whether a slot of `lookup->service` is part of the answer, and lookup_count()
 * counts those slots. */
bool lookup_has(const struct lookup *lookup, const struct zone_slot *slot);
size_t lookup_count(const struct lookup *lookup);
/* Explains the answer; the caller owns the string. */
char *lookup_why(const struct lookup *lookup, const struct name *name, const struct caller *caller,
		 uint16_t type);

#endif
