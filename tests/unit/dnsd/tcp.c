/* Tests the answers to TCP clients, and when their connections are closed. The test controls the
 * clock. */
#include "dnsd/dnsd.h"

#include <unistd.h>

#define BLOCKS_GUARDED
#include "tests/lib/blocks.h"

#include "tests/unit/fuzz/fake/log.h"
#include "tests/unit/fuzz/fake/loop.h"
#include "tests/lib/dns.h"
#include "tests/tap.h"

#define CLIENTS 200
#define MS 1000ull

static struct dnsd dnsd;
static struct {
	int fd;
	char address[16];
} clients[CLIENTS];
static int accepted; /* dnsd's end */
static size_t accepting;

/* --- fakes of other files */

int accept4(_unused_ int fd, struct sockaddr *address, socklen_t *size, _unused_ int flags)
{
	struct address from;

	if (accepted < 0) {
		errno = EMFILE;
		return -1;
	}
	address_parse(clients[accepting].address, 1000, &from);
	memcpy(address, &from.socket, from.length);
	*size = from.length;
	return accepted;
}

int listen_socket(_unused_ const struct dnsd *of, _unused_ uint64_t id)
{
	return -1;
}

/* Queries for an upstream, kept until the test answers them. */
static struct client waiting[1000];
static uint8_t asked[1000][64];
static size_t n_waiting;

bool upstream_query(_unused_ struct dnsd *of, const struct client *client,
		    _unused_ struct share *share, const uint8_t *wire, _unused_ size_t size,
		    _unused_ size_t limit, _unused_ uint8_t *out, _unused_ size_t *ret_size)
{
	memcpy(asked[n_waiting], wire, MIN2(size, sizeof(asked[0])));
	waiting[n_waiting++] = *client;
	return false;
}

/* --- the script */

static void settle(void)
{
	while (sd_event_run(dnsd.loop, 0) > 0)
		;
}

static void connect_client(size_t n, const char *address)
{
	int fds[2];

	if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds) < 0)
		abort();
	clients[n].fd = fds[1];
	snprintf(clients[n].address, sizeof(clients[n].address), "%s", address);
	accepting = n;
	accepted = fds[0];
	tcp_accept(&dnsd, 0);
}

static void say(size_t n, const uint8_t *data, size_t size)
{
	if (send(clients[n].fd, data, size, MSG_NOSIGNAL) < 0)
		errno = 0;
	settle();
}

/* Queries for localhost, which dnsd answers, or for others, which an upstream does. */
static size_t make_query(const char *text, uint8_t *wire)
{
	size_t size = dns_query(text, wire + 2);

	knot_wire_write_u16(wire, (uint16_t)size);
	return size + 2;
}

/* What the client has received: `answers`, and whether the connection is closed. */
static void hear(size_t n, struct strbuf *said)
{
	static uint8_t data[1 << 20];
	size_t size = 0, at = 0, count = 0;
	ssize_t got;

	settle();
	while ((got = recv(clients[n].fd, data + size, sizeof(data) - size, 0)) > 0) {
		size += (size_t)got;
		settle();
	}
	for (; at + 2 <= size; at += 2u + knot_wire_read_u16(data + at))
		count += knot_wire_get_qr(data + at + 2) != 0;
	strbuf_printf(said, "%zu%s%s", count, at == size ? "" : " and a part",
		      got == 0 || errno == ECONNRESET ? " closed" : "");
}

static void pass(uint64_t usec)
{
	uint64_t until = fake_now + usec;

	while (fake_earliest() && fake_earliest()->at <= until) {
		fake_tick();
		settle();
	}
	fake_now = until;
}

static void answer_all(void)
{
	for (size_t i = 0; i < n_waiting; i++) {
		knot_wire_set_qr(asked[i]);
		query_answered(&dnsd, &waiting[i], asked[i], 30);
	}
	n_waiting = 0;
	settle();
}

/* `open [ADDRESS]` (the next client), `ask QUERY`, `twice QUERY`, `slowly QUERY` (byte by byte),
 * `many QUERY` (5,000 without reading), `raw` (an answer), `short`, `half` (no more queries),
 * `close`, `bad` (a packet without its question), `part` (of a query), `none` (accept() fails),
 * `answer` (of the upstreams), `wait MS`, `count` (connections), `hear`; `@N` before it: client N.
 */
static void command(const char *text, struct strbuf *said)
{
	static size_t last;
	uint8_t wire[1024], *many = NULL;
	const char *space = strchr(text, ' ');
	size_t n = last, size = 0;

	if (*text == '@') {
		n = strtoul(text + 1, NULL, 10);
		text = space + 1;
		space = strchr(text, ' ');
	}
	if (space && (str_starts(text, "ask") || str_starts(text, "twice") ||
		      str_starts(text, "slowly") || str_starts(text, "many")))
		size = make_query(space + 1, wire);
	if (str_starts(text, "open")) {
		for (n = 0; clients[n].fd >= 0; n++)
			;
		last = n;
		connect_client(n, space ? space + 1 : "127.0.0.1");
	} else if (str_starts(text, "ask")) {
		say(n, wire, size);
	} else if (str_starts(text, "twice")) {
		memcpy(wire + size, wire, size);
		say(n, wire, 2 * size);
	} else if (str_starts(text, "slowly")) {
		for (size_t i = 0; i < size; i++)
			say(n, wire + i, 1);
	} else if (str_starts(text, "many")) {
		many = xmalloc(5000 * size);
		for (size_t i = 0; i < 5000; i++)
			memcpy(many + i * size, wire, size);
		for (size_t at = 0, sent; at < 5000 * size; at += sent) {
			ssize_t r = send(clients[n].fd, many + at, 5000 * size - at, MSG_NOSIGNAL);

			settle();
			if (r < 0)
				break;
			sent = (size_t)r;
		}
		free(many);
	} else if (streq(text, "raw")) {
		size = make_query("localhost A", wire);
		knot_wire_set_qr(wire + 2);
		say(n, wire, size);
	} else if (streq(text, "short")) {
		say(n, (const uint8_t *)"\0\5hello", 7);
	} else if (streq(text, "half")) {
		shutdown(clients[n].fd, SHUT_WR);
		settle();
	} else if (streq(text, "close")) {
		close(clients[n].fd);
		clients[n].fd = -1;
		settle();
	} else if (streq(text, "bad")) {
		say(n, (const uint8_t *)"\0\14\22\64\0\0\0\1\0\0\0\0\0\0", 14);
	} else if (streq(text, "part")) {
		say(n, (const uint8_t *)"\0\14\22\64", 4);
	} else if (streq(text, "none")) {
		accepted = -1;
		tcp_accept(&dnsd, 0);
	} else if (streq(text, "count")) {
		strbuf_printf(said, "%s%zu", said->size ? "; " : "", dnsd.n_connections);
	} else if (streq(text, "answer")) {
		answer_all();
	} else if (str_starts(text, "wait")) {
		pass(strtoull(text + 5, NULL, 10) * MS);
	} else {
		strbuf_puts(said, said->size ? "; " : "");
		hear(n, said);
	}
}

static const struct {
	const char *what, *script, *expected;
} rows[] = {
	{ "a query", "open; ask localhost A; hear", "1" },
	{ "RFC 7766, 6.2.1: several queries on one connection",
	  "open; ask localhost A; hear; ask localhost A; hear", "1; 1" },
	{ "RFC 7766, 6.2.1.1: several at once", "open; twice localhost A; hear", "2" },
	{ "RFC 7766, 8: a query in parts", "open; slowly localhost A; hear", "1" },
	{ "RFC 7766, 6.2.4: a client that sends no more gets its answer",
	  "open; ask localhost A; half; hear", "1 closed" },
	{ "also one that an upstream has", "open; ask a.org A; half; hear; answer; hear",
	  "0; 1 closed" },
	{ "and two of them", "open; twice a.org A; half; hear; answer; hear", "0; 2 closed" },
	{ "one that has asked nothing is closed", "open; half; hear", "0 closed" },
	{ "RFC 7766, 6.2.3: idle connections are closed after 10 s",
	  "open; ask localhost A; hear; wait 9999; hear; wait 1; hear", "1; 0; 0 closed" },
	{ "a query counts", "open; wait 9000; ask localhost A; wait 9999; hear; wait 1; hear",
	  "1; 0 closed" },
	{ "and so does an answer",
	  "open; ask a.org A; wait 9999; answer; hear; wait 9999; hear; wait 1; hear",
	  "1; 0; 0 closed" },
	{ "a client that has gone leaves nothing", "open; ask localhost A; close; count", "0" },
	{ "nor does one that has asked an upstream",
	  "open; ask a.org A; close; count; answer; count", "0; 0" },
	{ "a connection that cannot be accepted", "none; count; open; ask localhost A; hear",
	  "0; 1" },
	{ "answers of upstreams and of the zone on one connection",
	  "open; ask a.org A; ask localhost A; hear; answer; hear; ask localhost A; hear",
	  "1; 1; 1" },
	{ "more than the socket holds, then no more queries", "open; many localhost A; half; hear",
	  "5000 closed" },
	{ "an answer to nothing ends the connection", "open; raw; hear", "0 closed" },
	{ "RFC 1035, 4.1.1: a format error has an answer, and the connection stays",
	  "open; bad; hear; ask localhost A; hear", "1; 1" },
	{ "RFC 1035, 4.1.1: so has another opcode", "open; ask localhost SOA opcode=5; hear", "1" },
	{ "RFC 7766, 6.2.3: a part of a query does not keep the connection",
	  "open; part; wait 9999; hear; wait 1; hear", "0; 0 closed" },
	{ "so does what is no packet", "open; short; hear", "0 closed" },
	{ "a client that goes before its answer",
	  "open; ask a.org A; close; answer; open; ask localhost A; hear", "1" },
	{ "a client that reads nothing is read no further, and gets everything later",
	  "open; many localhost A; hear", "5000" },
	{ "a new connection replaces the one that was idle longest, of the client with the most",
	  "open 127.0.0.9; open 127.0.0.2; ask localhost A; fill 127.0.0.1 126; @2 ask localhost "
	  "A; open 127.0.0.3; "
	  "@0 hear; @1 hear; @2 hear; @3 hear; @4 hear",
	  "0; 1; 1; 0 closed; 0" },
};

/* A service whose answers are long. */
static void add_service(struct zone *zone)
{
	static const char member[] = "{\"id\":\"m1\",\"life_cycle\":\"active\"}";
	struct strbuf head = STRBUF_INIT, facts = STRBUF_INIT;

	strbuf_puts(&head, "{\"namespace\":\"shop\",\"revision\":1,\"services\":[{\"name\":\"web\","
			   "\"slots\":[");
	strbuf_puts(&facts, "{\"machine\":\"m1\",\"namespace\":\"shop\",\"instances\":[");
	for (int i = 0; i < 250; i++) {
		strbuf_printf(&head, "%s{\"slot\":%d,\"instance\":\"i%d\",\"machine\":\"m1\"}",
			      i ? "," : "", i, i);
		strbuf_printf(&facts,
			      "%s{\"id\":\"i%d\",\"namespace\":\"shop\",\"service\":\"web\","
			      "\"slot\":%d,\"state\":\"ready\",\"address\":\"10.1.0.%d\"}",
			      i ? "," : "", i, i, i + 2);
	}
	strbuf_puts(&head, "]}]}");
	strbuf_puts(&facts, "]}");
	if (zone_entry(zone, "ployz.v1.intent.member.m1", 1, member, strlen(member)) < 0 ||
	    zone_entry(zone, "ployz.v1.intent.namespace.shop", 2, head.text, head.size) < 0 ||
	    zone_entry(zone, "ployz.v1.facts.m1.shop", 3, facts.text, facts.size) < 0)
		abort();
	zone_apply(zone, NULL);
	zone_settle(zone);
	strbuf_clear(&head);
	strbuf_clear(&facts);
}

/* Other clients wait while a connection is served. Its turn ends after TCP_UNSENT even if the
 * client reads at once. */
static void test_turn(void)
{
	static uint8_t data[1 << 20];
	uint8_t wire[1024];
	size_t size = make_query("web.shop.ployz.internal A", wire), first, all;
	int buffer = 1 << 20;
	ssize_t n;

	connect_client(0, "127.0.0.1");
	setsockopt(accepted, SOL_SOCKET, SO_SNDBUF, &buffer, sizeof(buffer));
	for (int i = 0; i < 200; i++)
		if (send(clients[0].fd, wire, size, MSG_NOSIGNAL) < 0)
			abort();
	sd_event_run(dnsd.loop, 0);
	for (first = 0; (n = recv(clients[0].fd, data, sizeof(data), 0)) > 0;)
		first += (size_t)n;
	ok(first >= TCP_UNSENT && first < TCP_UNSENT + 5000, "a turn ends: %zu bytes", first);
	shutdown(clients[0].fd, SHUT_WR);
	for (all = first; sd_event_run(dnsd.loop, 0) > 0;)
		while ((n = recv(clients[0].fd, data, sizeof(data), 0)) > 0)
			all += (size_t)n;
	ok(all > 200 * 4000, "  and the others follow: %zu bytes", all);
	ok(!dnsd.n_connections, "  before the connection is closed");
}

static void begin(struct zone *zone)
{
	dnsd = (struct dnsd){ .zone = zone,
			      .loaded = true,
			      .next_id = 1,
			      .memo = memo_new(),
			      .listen_ops = &query_listen_ops };
	TAILQ_INIT(&dnsd.connections);
	TAILQ_INIT(&dnsd.deferred);
	if (sd_event_new(&dnsd.loop) < 0)
		abort();
	for (size_t n = 0; n < CLIENTS; n++)
		clients[n].fd = -1;
}

static void end(void)
{
	tcp_free(&dnsd);
	ok(!dnsd.n_connections, "nothing is left");
	for (size_t n = 0; n < CLIENTS; n++)
		if (clients[n].fd >= 0)
			close(clients[n].fd);
	memo_free(dnsd.memo);
	map_clear(&dnsd.shares, free);
	sd_event_unref(dnsd.loop);
	fake_loop_end();
	n_waiting = 0;
}

int main(void)
{
	struct zone *zone = zone_new();

	blocks_begin();
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		long blocks = blocks_live;
		int files = files_open();
		char **commands = strv_split(rows[i].script, ";");
		struct strbuf said = STRBUF_INIT;

		begin(zone);
		for (char **text = commands; text && *text; text++) {
			const char *word = *text + strspn(*text, " ");
			char address[16];
			int count;

			if (sscanf(word, "fill %15s %d", address, &count) == 2) {
				_cleanup_free_ char *open = xasprintf("open %s", address);

				while (count--)
					command(open, &said);
			} else {
				command(word, &said);
			}
		}
		is(said.text, rows[i].expected, rows[i].what);
		end();
		strbuf_clear(&said);
		strv_free(commands);
		if (blocks_live != blocks || files_open() != files)
			ok(false, "%s: left behind: %ld blocks of memory, %d files", rows[i].what,
			   blocks_live - blocks, files_open() - files);
	}
	add_service(zone);
	begin(zone);
	test_turn();
	end();
	zone_free(zone);
	return tap_done();
}
