/* A machine's observations of the other machines in the mesh. The observations are never stored. */
#ifndef PLOYZ_MODEL_MESH_H
#define PLOYZ_MODEL_MESH_H

#include "lib/codec/codec.h"

struct reachable_machine {
	char *machine;
	bool reachable;
	bool stopping;	  /* as in its facts */
	int64_t rtt_usec; /* round-trip time of the last echo request; 0: none yet */
};
/* ployz.v1.<machine>.meshd.reach: all machines in the mesh except the observer. */
struct reachability {
	struct reachable_machine *machines;
	size_t n_machines;
};
DEFINE_MODEL(reachability);

#define NEXT_IPV6_KERNEL "remove `ipv6.disable=1` from the kernel's command line, and reboot"

/* meshd.endpoint: an address at which to look for a peer. */
struct peer_endpoint {
	char *machine;	/* id or name; the id in the answer */
	char *endpoint; /* ADDRESS[:PORT]; with the port in the answer */
};
DEFINE_MODEL(peer_endpoint);

/* meshd.peers: requests the state of one peer or of all peers. */
struct peers_request {
	char *machine;	 /* NULL: all */
	char **machines; /* likewise */
};
DEFINE_MODEL(peers_request);
struct peer_view {
	char *machine;
	char *name;
	char *overlay;
	char *endpoint;	 /* current WireGuard endpoint as address:port, or NULL */
	char *handshake; /* RFC 3339; NULL: none yet */
	bool reachable;
	int64_t rtt_usec;
	int64_t silent_usec;	 /* time since the peer last answered; 0 if it is reachable */
	uint64_t received, sent; /* bytes */
};
struct peer_list {
	struct peer_view *peers;
	size_t n_peers;
};
DEFINE_MODEL(peer_list);

#endif
