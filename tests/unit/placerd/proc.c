/* Tests the parsers of the /proc files that a probe reads. */
#include "placerd/placerd.h"
#include "tests/tap.h"

#define TITLES "  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt\n"

/* 127.0.0.1:5432 and [::1]:80 listen; the others are a connection, a port of a container, and no
 * address. */
static void listeners(void)
{
	_cleanup_(probe_freep) struct probe *probe = codec_new(&probe_schema);

	*array_add(probe->host_ports, probe->n_host_ports) =
		(struct host_port){ .port = 443, .owner = xstrdup("blog/blog") };
	proc_listeners(TITLES "   0: 0100007F:1538 00000000:0000 0A 00000000:00000000 00:00000000\n"
			      "   1: 0100007F:1538 0100007F:9999 01 00000000:00000000 00:00000000\n"
			      "   2: 00000000:01BB 00000000:0000 0A 00000000:00000000 00:00000000\n"
			      "   3: 0200007F:1538 00000000:0000 0A 00000000:00000000 00:00000000\n"
			      "   4: 0200007F:1538 00000000:0000 0A 00000000:00000000 00:00000000\n"
			      "   5: 00007F:1538 00000000:0000 0A 00000000:00000000 00:00000000\n",
		       PROTOCOL_TCP, probe);
	proc_listeners(TITLES "   0: 00000000000000000000000001000000:0050 "
			      "00000000000000000000000000000000:0000 0A 00000000:00000000\n",
		       PROTOCOL_TCP, probe);
	is_int((long long)probe->n_host_ports, 4, "listeners, each address once");
	is(probe->host_ports[1].address, "127.0.0.1", "IPv4");
	is_int(probe->host_ports[1].port, 5432, "its port");
	is(probe->host_ports[2].address, "127.0.0.2", "another address, the same port");
	is(probe->host_ports[3].address, "::1", "IPv6");
	is_int(probe->host_ports[3].port, 80, "its port");
}

/* A table as large as a gateway's; parsing must not take quadratic time. */
static void many_connections(void)
{
	_cleanup_(probe_freep) struct probe *probe = codec_new(&probe_schema);
	_cleanup_(strbuf_clear) struct strbuf text = STRBUF_INIT;

	strbuf_puts(&text, TITLES);
	for (int i = 0; i < 50000; i++)
		strbuf_printf(&text,
			      "%6d: 0100007F:1F90 0100007F:%04X 06 00000000:00000000 03:00001391 "
			      "00000000     0        0 0 3 0000000000000000\n",
			      i, 1024 + i);
	strbuf_puts(&text,
		    " 50000: 0100007F:1538 00000000:0000 0A 00000000:00000000 00:00000000\n");
	proc_listeners(text.text, PROTOCOL_TCP, probe);
	ok(probe->n_host_ports == 1 && probe->host_ports[0].port == 5432,
	   "the listener behind 50,000 connections");
}

#define MEMINFO "MemTotal:       16384 kB\nMemFree:  1 kB\nMemAvailable:    8192 kB\nMem: x kB\n"

static const struct {
	const char *text, *key;
	uint64_t bytes;
} memory[] = {
	{ MEMINFO, "MemTotal", 16384 * 1024 },
	{ MEMINFO, "MemAvailable", 8192 * 1024 },
	{ MEMINFO, "MemFree", 1024 },
	{ MEMINFO, "Mem", 0 },
	{ MEMINFO, "Total", 0 },
	{ "", "MemTotal", 0 },
	{ "MemTotal:", "MemTotal", 0 },
};
static const struct {
	const char *text;
	double load;
} loads[] = {
	{ "1.25 0.50 0.10 1/100 4242\n", 1.25 },
	{ "0.50 0.25 0.10 1/100 4242\n", 0.5 },
	{ "0.00 0.01 0.05 1/1 1\n", 0 },
	{ "", 0 },
	{ "none\n", 0 },
	{ "-1 0 0\n", 0 },
	{ "nan 0 0\n", 0 },
};

/* The probe already has a container's 127.0.0.1:80/tcp. */
static void single_lines(void)
{
	static const struct {
		const char *name, *line;
		enum protocol protocol;
		bool added;
	} rows[] = {
		{ "the container's own socket", "0: 0100007F:0050 00000000:0000 0A", PROTOCOL_TCP,
		  false },
		{ "another address", "0: 0200007F:0050 00000000:0000 0A", PROTOCOL_TCP, true },
		{ "another protocol", "0: 0100007F:0050 00000000:0000 07", PROTOCOL_UDP, true },
		{ "a connected udp socket", "0: 0100007F:0050 0100007F:0001 07", PROTOCOL_UDP,
		  false },
		{ "an unbound one", "0: 0100007F:0000 00000000:0000 07", PROTOCOL_UDP, false },
		{ "an address of two words", "0: 0100007F0100007F:0051 00000000:0000 0A",
		  PROTOCOL_TCP, false },
		{ "a line without a state", "0: 0100007F:0051 00000000:0000", PROTOCOL_TCP, false },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(probe_freep) struct probe *probe = codec_new(&probe_schema);

		*array_add(probe->host_ports, probe->n_host_ports) = (struct host_port){
			.port = 80, .owner = xstrdup("a/b"), .address = xstrdup("127.0.0.1")
		};
		proc_listeners(rows[i].line, rows[i].protocol, probe);
		is_int((long long)probe->n_host_ports - 1, rows[i].added, rows[i].name);
	}
}

static void connections(void)
{
	static const struct {
		const char *name, *line;
		bool connection;
	} rows[] = {
		{ "the titles are no connection", TITLES, false },
		{ "nor is a listening socket", "   0: 0100007F:0050 00000000:0000 0A 0\n", false },
		{ "an established one is", "  12: 0100007F:0050 0100007F:9C40 01 0\n", true },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		is_int(proc_is_connection(rows[i].line), rows[i].connection, rows[i].name);
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(memory); i++)
		is_int((long long)proc_meminfo(memory[i].text, memory[i].key),
		       (long long)memory[i].bytes, memory[i].key);
	for (size_t i = 0; i < ARRAY_SIZE(loads); i++) {
		double load = proc_loadavg(loads[i].text);

		ok(load >= loads[i].load && load <= loads[i].load, "load %g", loads[i].load);
	}
	listeners();
	many_connections();
	single_lines();
	connections();
	return tap_done();
}
