/* Tests what agentd reads from the socket tables of a container. */
#include "agentd/instance/socket-tables.h"
#include "lib/base/str.h"
#include "tests/tap.h"

/* The addresses are those of a little-endian machine. */
#define ANY "00000000"
#define LOOPBACK "0B00007F"
#define OWN "0201650A"
#define OTHER "0301650A"
#define MAPPED "0000000000000000FFFF0000"
#define ANY6 ANY ANY ANY ANY
#define TABLE(pid, name) "table " pid " " name "\n  sl  local_address rem_address   st tx_queue\n"
#define SOCKET(local, remote, state) "   0: " local " " remote " " state " 00000000:00000000\n"
#define LISTENS(address, port) SOCKET(address ":" port, ANY ":0000", "0A")
#define CONNECTED(address, port) SOCKET(OWN ":9000", address ":" port, "01")
#define TCP TABLE("7", "tcp")

static const struct {
	const char *name, *text;
	enum instance_sockets expected;
} rows[] = {
	{ "no table", TABLE("77", "tcp") LISTENS(ANY, "18EB"), SOCKETS_UNKNOWN },
	{ "only connections", TCP CONNECTED(OTHER, "18EB"), SOCKETS_NONE },
	{ "a port on loopback", TCP LISTENS(LOOPBACK, "18EB"), SOCKETS_NONE },
	{ "or on ::1", TABLE("7", "tcp6") LISTENS(ANY ANY ANY "01000000", "18EB"), SOCKETS_NONE },
	{ "or on mapped loopback", TABLE("7", "tcp6") LISTENS(MAPPED LOOPBACK, "18EB"),
	  SOCKETS_NONE },
	{ "the port of another process", TCP TABLE("8", "tcp") LISTENS(ANY, "18EB"), SOCKETS_NONE },
	{ "a port", TCP LISTENS(ANY, "18EB"), SOCKETS_OTHER },
	{ "and a connection to another one", TCP LISTENS(OWN, "670B") CONNECTED(OTHER, "18EB"),
	  SOCKETS_OTHER },
	{ "or to itself", TCP LISTENS(ANY, "670B") CONNECTED(OWN, "670B"), SOCKETS_OTHER },
	{ "a peer", TCP LISTENS(ANY, "670B") CONNECTED(OTHER, "670B"), SOCKETS_PEERS },
	{ "a peer of a port of both families",
	  TCP CONNECTED(OTHER, "670B") TABLE("7", "tcp6") LISTENS(ANY6, "670B"), SOCKETS_PEERS },
	{ "a web port", TCP LISTENS(ANY, "18EB") LISTENS(ANY, "1F90") CONNECTED(OTHER, "1F90"),
	  SOCKETS_REQUESTS },
	{ "FastCGI", TCP LISTENS(ANY, "2328"), SOCKETS_REQUESTS },
	{ "a UDP port", TABLE("7", "udp") SOCKET(ANY ":0035", ANY ":0000", "07"), SOCKETS_OTHER },
	{ "that of a client", TABLE("7", "udp") SOCKET(ANY ":8000", ANY ":0000", "07"),
	  SOCKETS_NONE },
	{ "a connected one", TABLE("7", "udp") SOCKET(OWN ":0400", OTHER ":0035", "01"),
	  SOCKETS_NONE },
	{ "damaged lines", TCP "0: 1\n0: 12:1 3 0A\n\n0: " ANY, SOCKETS_NONE },
};

int main(void)
{
	const struct service service = { .name = NULL };

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		const struct socket_summary summary = socket_tables_read(rows[i].text, 7);

		is_int(socket_tables_judge(&summary, &service), rows[i].expected, rows[i].name);
	}
	return tap_done();
}
