/* Tests which connections of the fallback are closed, by HAProxy's tables and sessions. */
#include "routed/routed.h"
#include "tests/tap.h"

#define PROCESS(pid) "Name: HAProxy\nPid: " pid "\n\n# table: fallback-https, type: string\n"
#define ENTRY(client, host) "0xe1: key=" client "/" host " use=1 exp=0 conn_cur=1\n"
#define SESSION(address, client, backend) \
	address ": proto=tcpv4 src=" client " fe=names be=" backend " srv=fallback ts=00\n"
#define PASSED(address, client) SESSION(address, client, FALLBACK_HTTPS)

static const struct row {
	const char *name, *reply, *command;
} rows[] = {
	{ "a host with a route loses its connection",
	  PROCESS("7") ENTRY("192.0.2.1:5", "shop.test") PASSED("0xa", "192.0.2.1:5"),
	  "@!7 shutdown session 0xa" },
	{ "so does one below a wildcard, with IPv6",
	  PROCESS("7") ENTRY("2001:db8::1:5", "a.wild.test") PASSED("0xa", "2001:db8::1:5"),
	  "@!7 shutdown session 0xa" },
	{ "a wildcard matches one label",
	  PROCESS("7") ENTRY("192.0.2.1:5", "b.a.wild.test") PASSED("0xa", "192.0.2.1:5"), NULL },
	{ "the client keeps its connections for another host, and without a name",
	  PROCESS("7") ENTRY("192.0.2.1:5", "shop.test") ENTRY("192.0.2.1:55", "old.test") ENTRY(
		  "192.0.2.1:6", "") PASSED("0xa", "192.0.2.1:55") PASSED("0xb", "192.0.2.1:6"),
	  NULL },
	{ "a new connection from the same port to the gateway stays",
	  PROCESS("7") ENTRY("192.0.2.1:5", "shop.test")
		  SESSION("0xa", "192.0.2.1:5", HAS_PASSTHROUGH),
	  NULL },
	{ "a table applies to its own process",
	  PROCESS("7") ENTRY("192.0.2.1:5", "shop.test") PROCESS("8") PASSED("0xa", "192.0.2.1:5"),
	  NULL },
	{ "each process gets its own command",
	  PROCESS("7") ENTRY("192.0.2.1:5", "shop.test") PASSED("0xa", "192.0.2.1:5") PROCESS("8")
		  ENTRY("192.0.2.1:6", "shop.test") PASSED("0xb", "192.0.2.1:6"),
	  "@!7 shutdown session 0xa;@!8 shutdown session 0xb" },
};

int main(void)
{
	struct table table = { 0 };

	map_put(&table.entries, "shop.test" KEY_KNOWN, &table);
	map_put(&table.entries, "wild.test" KEY_WILDCARD, &table);
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_free_ char *command = actual_close_command(rows[i].reply, &table);

		is(command, rows[i].command, rows[i].name);
	}
	map_clear_borrowed(&table.entries);
	return tap_done();
}
