/* The network between the machines of `ployzctl dev --machines N`: an ethernet switch whose links
 * can be cut, lose frames and delay them. */
#ifndef PLOYZ_PLOYZCTL_LAN_H
#define PLOYZ_PLOYZCTL_LAN_H

#include <sys/queue.h>

#include "lib/ployz.h"

#define LAN_HOST 0   /* the host's port */
#define LAN_PORTS 10 /* the host and machines 1 to 9 */
#define LAN_MAC_BYTES 6
#define LAN_FRAME_MIN 14     /* bytes: an ethernet header */
#define LAN_FRAME_BYTES 1522 /* the largest frame: 1500 bytes, its header, a VLAN tag */
/* Bytes of delayed frames: 1 s of 128 Mbit/s. Further ones are dropped. */
#define LAN_DELAYED_BYTES (16u << 20)

#define LAN_DELAY_MAX_USEC 10000000ull

/* --- lan.c: pure. Which port gets which frame, and when. */

/* What the link between two ports does, in both directions. */
struct lan_link {
	bool cut;
	unsigned loss; /* percent of the frames */
	uint64_t delay_usec;
};

struct lan_frame {
	TAILQ_ENTRY(lan_frame) entry;
	uint64_t due_usec; /* boot time */
	unsigned from, to; /* ports */
	size_t size;
	unsigned char bytes[];
};
TAILQ_HEAD(lan_frames, lan_frame);

struct lan {
	bool up[LAN_PORTS];
	struct lan_link links[LAN_PORTS][LAN_PORTS]; /* [lower port][higher port] */
	struct lan_frames delayed;		     /* sorted by due time */
	size_t delayed_bytes;
	uint64_t random; /* state of the generator that chooses lost frames; never 0 */
};

/* All ports are down, and no link has a fault. */
void lan_init(struct lan *lan, uint64_t seed);
void lan_clear(struct lan *lan);
/* The fixed Ethernet address of a port's machine; the switch does not learn addresses. */
void lan_address(unsigned port, unsigned char ret[LAN_MAC_BYTES]);
/* The link between two different ports; borrowed. */
struct lan_link *lan_link(struct lan *lan, unsigned a, unsigned b);
/* The ports, as bits, that get this frame at once. A copy is kept for those that get it later. */
unsigned lan_forward(struct lan *lan, unsigned from, const void *frame, size_t size, uint64_t now);
/* The boot time at which a delayed frame is due; 0: there is none. */
uint64_t lan_next(const struct lan *lan);
/* A delayed frame that is due, owned by the caller; NULL: none is. */
struct lan_frame *lan_due(struct lan *lan, uint64_t now);

/* --- ports.c: the machines' network cards: TAP devices whose other ends are the switch's ports. */

/* The machines' network is a /24; the host has the last address, machine N the address N. */
#define PORTS_HOST_ADDRESS 254
struct ports;
/* `network`: its first address, host order. */
struct ports *ports_new(sd_event *loop, uint32_t network);
/* Removes the network cards. */
void ports_free(struct ports *ports);
DEFINE_CLEANUP(struct ports, ports_free);
struct lan *ports_lan(struct ports *ports);
/* The address of a port's machine, as text; owned by the caller. */
char *ports_address(const struct ports *ports, unsigned port);
/* Makes a network card of this name in the current network namespace, with its address and (except
 * on the host) a default route, and connects it. An earlier one of this port must be closed. 0 or
 * negative errno. */
int ports_open(struct ports *ports, unsigned port, const char *name);
/* Removes the card. Nothing that the machine still sends arrives anywhere. */
void ports_close(struct ports *ports, unsigned port);

#endif
