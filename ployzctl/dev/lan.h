/* The lab's Ethernet switch, with links that can be cut or made to drop or delay frames. */
#ifndef PLOYZ_PLOYZCTL_LAN_H
#define PLOYZ_PLOYZCTL_LAN_H

#include <sys/queue.h>

#include "lib/ployz.h"

#define LAN_HOST 0   /* the host's port */
#define LAN_PORTS 10 /* the host and machines 1 to 9 */
#define LAN_MAC_BYTES 6
#define LAN_FRAME_MIN 14     /* size of an Ethernet header */
#define LAN_FRAME_BYTES 1522 /* 1500 bytes of payload, the header and a VLAN tag */
/* Limit on the total size of delayed frames, equal to 1 s at 128 Mbit/s. Excess frames are
 * dropped. */
#define LAN_DELAYED_BYTES (16u << 20)

#define LAN_DELAY_MAX_USEC 10000000ull

/* --- lan.c (pure): decides which port receives a frame, and when */

/* The faults of the link between two ports; they apply in both directions. */
struct lan_link {
	bool cut;
	unsigned loss; /* percentage of frames dropped */
	uint64_t delay_usec;
};

struct lan_frame {
	TAILQ_ENTRY(lan_frame) entry;
	uint64_t due_usec; /* CLOCK_BOOTTIME */
	unsigned from, to; /* port numbers */
	size_t size;
	unsigned char bytes[] _counted_by_(size);
};
TAILQ_HEAD(lan_frames, lan_frame);

struct lan {
	bool up[LAN_PORTS];
	struct lan_link links[LAN_PORTS][LAN_PORTS]; /* [lower port][higher port] */
	struct lan_frames delayed;		     /* sorted by due time */
	size_t delayed_bytes;
	uint64_t random; /* state of the PRNG for frame loss; never 0 */
};

/* Initialises the switch with all ports down and no faults. */
void lan_init(struct lan *lan, uint64_t seed);
void lan_clear(struct lan *lan);
/* Returns the fixed Ethernet address of the machine on a port; the switch does not learn
 * addresses. */
void lan_address(unsigned port, unsigned char ret[LAN_MAC_BYTES]);
/* Returns the link between two different ports. The result is borrowed. */
struct lan_link *lan_link(struct lan *lan, unsigned a, unsigned b);
/* Returns the bit mask of the ports that receive the frame immediately, and queues a copy for each
 * port whose link has a delay. */
unsigned lan_forward(struct lan *lan, unsigned from, const void *frame, size_t size, uint64_t now);
/* Returns the time (CLOCK_BOOTTIME) at which the next delayed frame is due, or 0 if there is
 * none. */
uint64_t lan_next(const struct lan *lan);
/* Dequeues a delayed frame that is due, or returns NULL. The caller owns the frame. */
struct lan_frame *lan_due(struct lan *lan, uint64_t now);

/* --- ports.c: the TAP devices that connect the machines to the switch */

/* Last octet of the host's address. The lab network is a /24 in which machine N has the last octet
 * N. */
#define PORTS_HOST_ADDRESS 254
struct ports;
/* Creates the switch. `network` is the network address in host byte order. */
struct ports *ports_new(sd_event *loop, uint32_t network);
/* Removes all TAP devices and frees the switch. */
void ports_free(struct ports *ports);
DEFINE_CLEANUP(struct ports, ports_free);
struct lan *ports_lan(struct ports *ports);
/* Returns the IP address of the machine on a port, as text. The caller owns the result. */
char *ports_address(const struct ports *ports, unsigned port);
/* The same for the IPv6 address, which is fd70:6c6f:797a:X::N in the network 10.199.X.0/24. */
char *ports_address_ipv6(const struct ports *ports, unsigned port);
/* Gives the port's TAP device, which is in the current network namespace, that address. Returns 0
 * or a negative errno. */
int ports_add_ipv6(const struct ports *ports, unsigned port, const char *name);
/* Creates a TAP device in the current network namespace, assigns its address, and connects it to
 * the port, which must be closed. Also adds a default route, except on the host. Returns 0 or a
 * negative errno. */
int ports_open(struct ports *ports, unsigned port, const char *name);
/* Removes the port's TAP device, so that no further frames from the machine are delivered. */
void ports_close(struct ports *ports, unsigned port);

#endif
