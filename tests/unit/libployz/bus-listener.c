/* Tests the search of /proc/net/tcp and tcp6 for the socket that accepts loopback connections on a
 * port. */
#include <errno.h>

#include "lib/bus/bus-private.h"
#include "tests/tap.h"

#define REST                                                                                       \
	" 00000000:00000000 00:00000000 00000000   111        0 21 1 0000000000000000 100 0 0 10 " \
	"0"
#define NO6 "00000000000000000000000000000000"

static const struct {
	const char *line;
	int result;
	const char *name;
} rows[] = {
	{ "  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid", 0,
	  "the head of the table" },
	{ "   0: 0100007F:01A6 00000000:0000 0A" REST, 1, "127.0.0.1" },
	{ "   1: 0200007F:01A6 00000000:0000 0A" REST, 1, "another address of loopback" },
	{ "  11: 00000000:01A6 00000000:0000 0A" REST, 1, "every IPv4 address" },
	{ "   0: 0100007F:01A7 00000000:0000 0A" REST, 0, "another port" },
	{ "   0: 0100A8C0:01A6 00000000:0000 0A" REST, 0, "192.168.0.1 does not accept them" },
	{ "   0: 0100007F:01A6 0100007F:E1A6 01" REST, -ENOENT,
	  "a connection: the listeners are over" },
	{ "   0: " NO6 ":01A6 " NO6 ":0000 0A" REST, 1, "every address" },
	{ "   0: 00000000000000000000000001000000:01A6 " NO6 ":0000 0A" REST, 1, "::1" },
	{ "   0: 0000000000000000FFFF00000100007F:01A6 " NO6 ":0000 0A" REST, 1,
	  "127.0.0.1 as IPv6" },
	{ "   0: 000000FD000000000000000001000000:01A6 " NO6 ":0000 0A" REST, 0,
	  "fd00::1 does not" },
	{ "", 0, "an empty line" },
	{ "   0: 0100007F:01A6", 0, "half a line" },
};

static const struct {
	const char *url;
	unsigned port;
} urls[] = {
	{ "nats://127.0.0.1:422", 422 },     { "nats://localhost:500", 500 },
	{ "nats://[::1]:422", 422 },	     { "nats://192.0.2.1:422", 0 },
	{ "nats://u:p@127.0.0.1:422", 422 }, { "nats://bus.example.org:422", 0 },
	{ "nats://127.0.0.1:x", 0 },
};

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		uid_t uid = 0;

		is_int(bus_listener_parse(rows[i].line, 0x1A6, &uid), rows[i].result, rows[i].name);
		if (rows[i].result == 1)
			is_int(uid, 111, "its owner");
	}
	for (size_t i = 0; i < ARRAY_SIZE(urls); i++) {
		struct bus_listener listener;

		bus_listener_init(&listener, urls[i].url, BUS_SERVICE);
		is_int(listener.port, urls[i].port, urls[i].url);
	}
	return tap_done();
}
