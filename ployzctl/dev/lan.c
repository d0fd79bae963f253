/* Simulates the Ethernet switch of a lab and the faults of its links (pure). */
#include <assert.h>

#include "ployzctl/dev/lan.h"

/* A locally administered MAC address, whose last byte is the port number. */
static const unsigned char first_address[LAN_MAC_BYTES] = { 0x02, 'p', 'l', 'o', 'y', 0 };

void lan_init(struct lan *lan, uint64_t seed)
{
	memset(lan, 0, sizeof(*lan));
	TAILQ_INIT(&lan->delayed);
	lan->random = seed ? seed : 1;
}

void lan_clear(struct lan *lan)
{
	struct lan_frame *frame;

	while ((frame = TAILQ_FIRST(&lan->delayed))) {
		TAILQ_REMOVE(&lan->delayed, frame, entry);
		free(frame);
	}
	lan->delayed_bytes = 0;
}

void lan_address(unsigned port, unsigned char ret[LAN_MAC_BYTES])
{
	memcpy(ret, first_address, LAN_MAC_BYTES);
	ret[LAN_MAC_BYTES - 1] = (unsigned char)port;
}

struct lan_link *lan_link(struct lan *lan, unsigned a, unsigned b)
{
	assert(a != b && a < LAN_PORTS && b < LAN_PORTS);
	return &lan->links[MIN2(a, b)][MAX2(a, b)];
}

/* Returns a pseudo-random number from 0 to 99, using xorshift64*. */
static unsigned percent(struct lan *lan)
{
	lan->random ^= lan->random >> 12;
	lan->random ^= lan->random << 25;
	lan->random ^= lan->random >> 27;
	return (unsigned)((lan->random * 0x2545f4914f6cdd1dull >> 32) % 100);
}

static bool is_linked(struct lan *lan, unsigned a, unsigned b)
{
	return a != b && lan->up[a] && lan->up[b] && !lan_link(lan, a, b)->cut;
}

/* Returns the bit mask of the frame's destination ports; a multicast address selects all ports. */
static unsigned addressed(const unsigned char *frame)
{
	unsigned port = frame[LAN_MAC_BYTES - 1];

	if (frame[0] & 1)
		return (1u << LAN_PORTS) - 1;
	return memcmp(frame, first_address, LAN_MAC_BYTES - 1) == 0 && port < LAN_PORTS ? 1u << port
											: 0;
}

/* Queues the frame in order of due time, after any frames with the same due time. Sorting is needed
 * because delays vary between frames. */
static void keep(struct lan *lan, struct lan_frame *frame)
{
	struct lan_frame *before = TAILQ_LAST(&lan->delayed, lan_frames);

	while (before && before->due_usec > frame->due_usec)
		before = TAILQ_PREV(before, lan_frames, entry);
	if (before)
		TAILQ_INSERT_AFTER(&lan->delayed, before, frame, entry);
	else
		TAILQ_INSERT_HEAD(&lan->delayed, frame, entry);
	lan->delayed_bytes += frame->size;
}

static void delay(struct lan *lan, unsigned from, unsigned to, const void *bytes, size_t size,
		  uint64_t due)
{
	struct lan_frame *frame;

	if (lan->delayed_bytes + size > LAN_DELAYED_BYTES)
		return;
	frame = xcalloc(1, sizeof(*frame) + size);
	frame->from = from;
	frame->to = to;
	frame->due_usec = due;
	frame->size = size;
	memcpy(frame->bytes, bytes, size);
	keep(lan, frame);
}

unsigned lan_forward(struct lan *lan, unsigned from, const void *frame, size_t size, uint64_t now)
{
	unsigned wanted = size >= LAN_FRAME_MIN ? addressed(frame) : 0, at_once = 0;

	for (unsigned to = 0; wanted >> to; to++) {
		const struct lan_link *link;

		if (!(wanted >> to & 1) || !is_linked(lan, from, to))
			continue;
		link = lan_link(lan, from, to);
		if (link->loss && percent(lan) < link->loss)
			continue;
		if (link->delay_usec)
			delay(lan, from, to, frame, size, now + link->delay_usec);
		else
			at_once |= 1u << to;
	}
	return at_once;
}

uint64_t lan_next(const struct lan *lan)
{
	const struct lan_frame *frame = TAILQ_FIRST(&lan->delayed);

	return frame ? frame->due_usec : 0;
}

struct lan_frame *lan_due(struct lan *lan, uint64_t now)
{
	struct lan_frame *frame;

	while ((frame = TAILQ_FIRST(&lan->delayed)) && frame->due_usec <= now) {
		TAILQ_REMOVE(&lan->delayed, frame, entry);
		lan->delayed_bytes -= frame->size;
		/* The link may have been cut while the frame was in flight. */
		if (is_linked(lan, frame->from, frame->to))
			return frame;
		free(frame);
	}
	return NULL;
}
