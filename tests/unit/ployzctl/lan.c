/* Tests the switch between the machines of a lab: which port gets a frame, and when. */
#include <stdio.h>

#include "ployzctl/dev/lan.h"
#include "tests/tap.h"

#define FRAMES 10000

struct bytes {
	unsigned char bytes[64];
};

/* A frame from port 1, with a number in its payload. */
static struct bytes frame_to(unsigned port, unsigned char number)
{
	struct bytes frame = { { 0 } };

	lan_address(port, frame.bytes);
	lan_address(1, frame.bytes + LAN_MAC_BYTES);
	frame.bytes[LAN_FRAME_MIN] = number;
	return frame;
}

static unsigned send_to(struct lan *lan, unsigned port, unsigned char number, uint64_t now)
{
	struct bytes frame = frame_to(port, number);

	return lan_forward(lan, 1, frame.bytes, sizeof(frame.bytes), now);
}

static void start(struct lan *lan, unsigned ports)
{
	lan_init(lan, 42);
	for (unsigned port = 0; port < ports; port++)
		lan->up[port] = true;
}

static void test_addresses(void)
{
	struct lan lan;
	struct bytes frame = frame_to(2, 0);

	start(&lan, 4);
	is_int(send_to(&lan, 2, 0, 0), 1 << 2, "a frame goes to the port that it names");
	is_int(send_to(&lan, LAN_HOST, 0, 0), 1 << LAN_HOST, "also to the host");
	is_int(send_to(&lan, 1, 0, 0), 0, "not back to its sender");
	is_int(send_to(&lan, 5, 0, 0), 0, "nor to a port that is down");
	is_int(send_to(&lan, 77, 0, 0), 0, "nor to one that does not exist");
	frame.bytes[1] = 'x';
	is_int(lan_forward(&lan, 1, frame.bytes, sizeof(frame.bytes), 0), 0,
	       "an unknown address is nobody's");
	memset(frame.bytes, 0xff, LAN_MAC_BYTES);
	is_int(lan_forward(&lan, 1, frame.bytes, sizeof(frame.bytes), 0), 1 | 1 << 2 | 1 << 3,
	       "a broadcast goes to all others");
	memcpy(frame.bytes, "\x33\x33\0\0\0\1", LAN_MAC_BYTES);
	is_int(lan_forward(&lan, 1, frame.bytes, sizeof(frame.bytes), 0), 1 | 1 << 2 | 1 << 3,
	       "so does a multicast");
	is_int(lan_forward(&lan, 1, frame.bytes, LAN_FRAME_MIN - 1, 0), 0,
	       "a frame without a whole header is dropped");
	lan.up[1] = false;
	is_int(send_to(&lan, 2, 0, 0), 0, "a port that is down sends nothing");
	lan_clear(&lan);
}

static void test_cut(void)
{
	struct lan lan;

	start(&lan, 4);
	lan_link(&lan, 2, 1)->cut = true;
	is_int(send_to(&lan, 2, 0, 0), 0, "a cut link takes no frame");
	is_int(send_to(&lan, 3, 0, 0), 1 << 3, "the others do");
	lan_link(&lan, 1, 2)->cut = false;
	is_int(send_to(&lan, 2, 0, 0), 1 << 2, "a link is the same in both directions");
	lan_clear(&lan);
}

static void test_loss(void)
{
	static const struct {
		unsigned loss;
		int least, most;
	} rows[] = { { 0, FRAMES, FRAMES }, { 5, 9300, 9700 }, { 50, 4700, 5300 }, { 100, 0, 0 } };
	struct lan lan;

	start(&lan, 3);
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		int arrived = 0;

		lan_link(&lan, 1, 2)->loss = rows[i].loss;
		for (int k = 0; k < FRAMES; k++)
			arrived += send_to(&lan, 2, 0, 0) != 0;
		ok(arrived >= rows[i].least && arrived <= rows[i].most,
		   "of %d frames with %u %% loss, %d arrive", FRAMES, rows[i].loss, arrived);
	}
	lan_clear(&lan);
}

/* The numbers of the frames that are due, in their order. */
static char *due(struct lan *lan, uint64_t now)
{
	struct strbuf text = STRBUF_INIT;
	struct lan_frame *frame;

	while ((frame = lan_due(lan, now))) {
		strbuf_printf(&text, "%u>%u:%d ", frame->from, frame->to,
			      frame->bytes[LAN_FRAME_MIN]);
		free(frame);
	}
	return strbuf_steal(&text);
}

static void is_due(struct lan *lan, uint64_t now, const char *expected, const char *name)
{
	_cleanup_free_ char *got = due(lan, now);

	is(got, expected, name);
}

static void test_delay(void)
{
	struct lan lan;
	unsigned kept = 0;

	start(&lan, 4);
	is_int((long long)lan_next(&lan), 0, "nothing is delayed");
	lan_link(&lan, 1, 2)->delay_usec = 1000;
	lan_link(&lan, 1, 3)->delay_usec = 300;
	is_int(send_to(&lan, 2, 1, 100), 0, "a delayed frame does not go at once");
	send_to(&lan, 2, 2, 100);
	send_to(&lan, 3, 3, 200);
	is_int((long long)lan_next(&lan), 500, "the first one is due when its link says");
	is_due(&lan, 499, "", "not before");
	is_due(&lan, 500, "1>3:3 ", "then it comes");
	is_due(&lan, 2000, "1>2:1 1>2:2 ", "the others come in their order");
	send_to(&lan, 2, 4, 3000);
	send_to(&lan, 3, 5, 3000);
	lan_link(&lan, 1, 2)->cut = true;
	is_due(&lan, 5000, "1>3:5 ", "a cut drops what is under way");
	lan_link(&lan, 1, 2)->cut = false;
	send_to(&lan, 2, 6, 5000);
	lan.up[2] = false;
	is_due(&lan, 7000, "", "so does a port that goes down");
	is_int((long long)lan.delayed_bytes, 0, "nothing is left");
	while (kept < LAN_DELAYED_BYTES && lan.delayed_bytes + 64 <= LAN_DELAYED_BYTES) {
		send_to(&lan, 3, 7, 7000);
		kept += 64;
	}
	send_to(&lan, 3, 8, 7000);
	is_int((long long)lan.delayed_bytes, LAN_DELAYED_BYTES, "the queue has a limit");
	lan_clear(&lan);
	is_int((long long)lan_next(&lan), 0, "and is cleared");
}

int main(void)
{
	test_addresses();
	test_cut();
	test_loss();
	test_delay();
	return tap_done();
}
