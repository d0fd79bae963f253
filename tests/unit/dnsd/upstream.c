/* Tests forwarding to upstreams that are slow, silent, closed, old or in a loop: which answers
 * clients get, and when. The test controls the clock, and nothing leaves the process. */
#include "dnsd/dnsd.h"

#include <sodium.h>
#include <sys/syscall.h>
#include <unistd.h>

#define BLOCKS_GUARDED
#include "tests/lib/blocks.h"

#include "tests/unit/fuzz/fake/log.h"
#include "tests/unit/fuzz/fake/loop.h"
#include "tests/lib/dns.h"
#include "tests/tap.h"

#define MS 1000ull
#define PEERS 4
#define PATIENCE_MS 20000

static struct dnsd dnsd;
static uint32_t own_address; /* of a listener */

/* --- upstreams */

/* The modes of an upstream: `silent`, `closed`, `slow=MS`, `servfail`, `refused`, `formerr` (any
 * query), `plain` (refuses EDNS), `badvers` (the same in another way), `versed` (in any case),
 * `stream` (silent over UDP), `cut` (truncates over UDP), `deaf` (silent over TCP), `shut` (closed
 * over TCP), `fails` (SERVFAIL over TCP), `leaves` (closes TCP instead of answering), `empty`
 * (answers nothing over TCP), `wrong` (another id over TCP), `parts` (answers byte by byte over
 * TCP), `far` (no route over TCP), `busy` (every other call for a TCP socket does nothing), `once`
 * (its port is closed after an answer), `big` (2,000 bytes over UDP), `huge` (5,000), `loop` (asks
 * dnsd), `noise` (wrong packets first), `half` (an answer that ends too early), `lame` (an answer
 * without a question). Names with `bad` are silent. */
static char modes[PEERS][64];
static unsigned asked[PEERS], asked_tcp[PEERS], probes[PEERS];

static bool is_mode(int peer, const char *word)
{
	const char *found = strstr(modes[peer], word);

	return found && (found == modes[peer] || found[-1] == ' ');
}

struct line { /* a socket of dnsd, and the other end */
	int ours, theirs, peer;
	bool tcp;
	unsigned calls;
	bool last; /* closed after an answer that is still to be read */
	size_t asked;
	uint8_t query[512]; /* the last one */
};
static struct line *lines;
static size_t n_lines, n_seen;

struct packet { /* in flight to dnsd */
	uint64_t at;
	size_t line, size;
	uint8_t *data;
};
static struct packet *packets;
static size_t n_packets;

int socket(_unused_ int domain, int type, _unused_ int protocol)
{
	struct line *line = array_add(lines, n_lines);
	int fds[2];

	if (socketpair(AF_UNIX, type, 0, fds) < 0)
		abort();
	*line = (struct line){ fds[0], fds[1], -1, (type & 15) == SOCK_STREAM, 0, false, 0, { 0 } };
	return fds[0];
}

int connect(int fd, const struct sockaddr *address, _unused_ socklen_t size)
{
	struct line *line = NULL;

	/* Descriptors are reused: the last one counts. */
	for (size_t i = 0; i < n_lines; i++)
		if (lines[i].ours == fd)
			line = &lines[i];
	if (!line)
		abort();
	/* The upstreams are 192.0.2.1 and upwards; other addresses do not answer. */
	line->peer = (int)(ntohl(((const struct sockaddr_in *)address)->sin_addr.s_addr) & 255) - 1;
	if (address->sa_family != AF_INET || line->peer >= PEERS)
		line->peer = PEERS - 1;
	if (is_mode(line->peer, "unreachable") || (line->tcp && is_mode(line->peer, "far"))) {
		errno = ENETUNREACH;
		return -1;
	}
	if (is_mode(line->peer, "closed") || (line->tcp && is_mode(line->peer, "shut"))) {
		close(line->theirs);
		line->theirs = -1;
	}
	errno = EINPROGRESS;
	return line->tcp ? -1 : 0;
}

/* Each id is generated twice, so that the second one collides. */
void randombytes_buf(void *const buffer, const size_t size)
{
	static uint16_t count;
	uint16_t id = count / 2;

	memset(buffer, 0x5a, size);
	if (size != sizeof(id))
		return;
	memcpy(buffer, &id, size);
	count++;
}

/* The socket is busy every other time. */
static bool is_busy(int fd)
{
	for (size_t i = n_lines; i-- > 0;)
		if (lines[i].ours == fd)
			return lines[i].tcp && is_mode(lines[i].peer, "busy") &&
			       lines[i].calls++ % 2 == 0;
	return false;
}

ssize_t send(int fd, const void *data, size_t size, int flags)
{
	errno = EAGAIN;
	return is_busy(fd) ? -1 : sendto(fd, data, size, flags, NULL, 0);
}

ssize_t recv(int fd, void *data, size_t size, int flags)
{
	errno = EAGAIN;
	return is_busy(fd) ? -1 : recvfrom(fd, data, size, flags, NULL, NULL);
}

/* A closed port is reported by an error from the network. */
int recvmmsg(int fd, struct mmsghdr *messages, unsigned count, int flags, struct timespec *timeout)
{
	for (size_t i = 0; i < n_lines; i++) {
		if (lines[i].ours == fd && lines[i].theirs < 0 && !lines[i].last) {
			errno = ECONNREFUSED;
			return -1;
		}
		lines[i].last = lines[i].last && lines[i].ours != fd;
	}
	return (int)syscall(SYS_recvmmsg, fd, messages, count, flags, timeout);
}

static void put_packet(size_t line, uint64_t delay, const uint8_t *data, size_t size)
{
	struct packet *packet = array_add(packets, n_packets);

	*packet = (struct packet){ fake_now + delay, line, size, xmemdup(data, size) };
}

static void send_later(size_t line, uint64_t delay, const uint8_t *data, size_t size)
{
	_cleanup_free_ uint8_t *whole = xmalloc(size + 2);
	bool parts = lines[line].tcp && is_mode(lines[line].peer, "parts");

	if (!lines[line].tcp) {
		put_packet(line, delay, data, size);
		return;
	}
	knot_wire_write_u16(whole, (uint16_t)size);
	memcpy(whole + 2, data, size);
	for (size_t i = 0; parts && i < size + 2; i++)
		put_packet(line, delay + i, whole + i, 1);
	if (!parts)
		put_packet(line, delay, whole, size + 2);
}

static size_t answer_of(int peer, bool tcp, const uint8_t *query, size_t size, uint8_t *out)
{
	const uint8_t record[] = {
		0xc0, 12, 0, 1, 0,   1, 0, 0,
		0,    60, 0, 4, 192, 0, 2, (uint8_t)(peer + 1 + (tcp ? 100 : 0))
	};
	size_t question = message_question(query, size), at = KNOT_WIRE_HEADER_SIZE + question;
	struct record edns;
	bool has_edns = message_edns(query, size, &edns);
	int records = tcp ? 1 : is_mode(peer, "big") ? 125 : is_mode(peer, "huge") ? 310 : 1;
	int rcode = 0;

	memcpy(out, query, at);
	out[2] |= 0x80;
	knot_wire_set_ancount(out, 0);
	knot_wire_set_arcount(out, 0);
	if (is_mode(peer, "servfail") || (tcp && is_mode(peer, "fails")))
		rcode = KNOT_RCODE_SERVFAIL;
	else if (is_mode(peer, "refused"))
		rcode = KNOT_RCODE_REFUSED;
	else if (is_mode(peer, "formerr") || (has_edns && is_mode(peer, "plain")))
		rcode = KNOT_RCODE_FORMERR;
	knot_wire_set_rcode(out, (uint8_t)rcode);
	if (is_mode(peer, "versed") || (has_edns && is_mode(peer, "badvers"))) {
		at = message_put_edns(out, at, 1, false);
		return at;
	}
	if (rcode && is_mode(peer, "lame")) {
		knot_wire_set_qdcount(out, 0);
		return KNOT_WIRE_HEADER_SIZE;
	}
	if (rcode)
		return at;
	if (is_mode(peer, "cut") && !tcp)
		knot_wire_set_tc(out);
	knot_wire_set_ancount(out, (uint16_t)records);
	for (int i = 0; i < records; i++, at += sizeof(record))
		memcpy(out + at, record, sizeof(record));
	return is_mode(peer, "half") ? at - 3 : at;
}

/* Packets that are not the answer: another id, another name, a query, another type. */
static void make_noise(size_t line, const uint8_t *good, size_t size)
{
	static const int places[] = { 0, 14, 2, -3 };
	uint8_t wrong[DNSD_PACKET];

	for (size_t i = 0; i < ARRAY_SIZE(places); i++) {
		size_t question = message_question(good, size) + KNOT_WIRE_HEADER_SIZE;
		size_t at = places[i] < 0 ? question - 3 : (size_t)places[i];

		memcpy(wrong, good, size);
		wrong[at] ^= places[i] == 2 ? 0x80 : 1;
		wrong[size - 1] = 66;
		send_later(line, 0, wrong, size);
	}
	send_later(line, 0, good, 5);
}

static void take_query(size_t n, const uint8_t *query, size_t size)
{
	struct line *line = &lines[n];
	const char *slow = strstr(modes[line->peer], "slow=");
	uint8_t out[2 * DNSD_PACKET];
	size_t answered, limit = DNSD_UDP_MAX;
	char name[KNOT_DNAME_TXT_MAXLEN + 1];

	knot_dname_to_str(name, query + KNOT_WIRE_HEADER_SIZE, sizeof(name));
	if (streq(name, ".") || strstr(name, "loop.internal"))
		probes[line->peer]++;
	else if (line->tcp)
		asked_tcp[line->peer]++;
	else
		asked[line->peer]++;
	memcpy(line->query, query, size);
	line->asked = size;
	if (is_mode(line->peer, "loop")) {
		struct client client = { .listener = 9 };

		address_parse("127.0.0.1", (uint16_t)(10000 + n), &client.from);
		if (upstream_query(&dnsd, &client, NULL, query, size, limit, out, &answered))
			send_later(n, 0, out, answered);
		return;
	}
	if (is_mode(line->peer, "silent") || strstr(name, "bad") ||
	    is_mode(line->peer, line->tcp ? "deaf" : "stream"))
		return;
	if (line->tcp && is_mode(line->peer, "leaves")) {
		close(line->theirs);
		line->theirs = -1;
		return;
	}
	answered = answer_of(line->peer, line->tcp, query, size, out);
	if (line->tcp && is_mode(line->peer, "empty"))
		answered = 0;
	if (line->tcp && is_mode(line->peer, "wrong"))
		out[0] ^= 1;
	if (is_mode(line->peer, "noise"))
		make_noise(n, out, answered);
	send_later(n, slow ? (uint64_t)atoi(slow + 5) * MS : 0, out, answered);
}

/* Delivers dnsd's packets to the upstreams. Returns false if there were none. */
static bool hear(void)
{
	uint8_t data[1024];
	bool any = false;

	for (size_t i = 0; i < n_lines; i++) {
		ssize_t n;

		while (lines[i].theirs >= 0 &&
		       (n = recv(lines[i].theirs, data, sizeof(data), MSG_DONTWAIT)) > 0) {
			take_query(i, data + (lines[i].tcp ? 2 : 0),
				   (size_t)n - (lines[i].tcp ? 2 : 0));
			any = true;
		}
	}
	return any;
}

/* --- clients */

static struct answered {
	uint64_t client, at;
	char text[128];
} answers[64];
static size_t n_answers;

/* Replaces the function of query.c. */
void query_answered(_unused_ struct dnsd *of, const struct client *client, const uint8_t *wire,
		    size_t size)
{
	struct answered *answer = &answers[n_answers++ % ARRAY_SIZE(answers)];
	uint16_t port = ntohs(((const struct sockaddr_in *)&client->from.socket)->sin_port);
	char *text;

	if (client->listener == 9) {
		n_answers--;
		send_later(port - 10000u, 0, wire, size);
		return;
	}
	text = dns_text(wire, size);
	answer->client = port;
	answer->at = fake_now;
	/* The rcode, TC and the first record's data. */
	snprintf(answer->text, sizeof(answer->text), "%.*s%s%s", (int)strcspn(text, " "), text,
		 knot_wire_get_tc(wire) ? " tc" : "", "");
	if (strstr(text, " A "))
		snprintf(answer->text, sizeof(answer->text), "%.*s%s%s",
			 (int)strcspn(strstr(text, " A ") + 3, ", +"), strstr(text, " A ") + 3,
			 knot_wire_get_tc(wire) ? " tc" : "",
			 strstr(text, ". 60 A ") ? "" : " older");
	free(text);
}

bool listen_is_own(_unused_ const struct dnsd *of, const struct address *address)
{
	uint32_t ipv4;

	return address_ipv4(address, &ipv4) && ipv4 == own_address;
}

static void close_line(struct line *line)
{
	close(line->theirs);
	line->theirs = -1;
	line->last = true;
}

/* Advances the time until there are that many answers or the deadline is reached. */
static void pass(size_t wanted, uint64_t until)
{
	for (;;) {
		struct packet *next = NULL;
		struct timer *timer;

		do
			while (sd_event_run(dnsd.loop, 0) > 0)
				;
		while (hear());
		if (n_answers >= wanted)
			return;
		for (size_t i = 0; i < n_packets; i++)
			if (packets[i].data && (!next || packets[i].at < next->at))
				next = &packets[i];
		timer = fake_earliest();
		if (next && (!timer || next->at <= timer->at) && next->at <= until) {
			fake_now = MAX2(fake_now, next->at);
			if (lines[next->line].theirs >= 0 &&
			    send(lines[next->line].theirs, next->data, next->size,
				 MSG_NOSIGNAL | MSG_DONTWAIT) < 0)
				errno = 0;
			free(steal(next->data));
			if (is_mode(lines[next->line].peer, "once"))
				close_line(&lines[next->line]);
		} else if (timer && timer->at <= until) {
			fake_tick();
		} else {
			fake_now = until;
			return;
		}
	}
}

static void ask(const char *text, uint16_t number)
{
	bool tcp = strstr(text, " tcp") != NULL;
	struct client client = { .listener = !tcp, .connection = tcp ? number : 0 };
	_cleanup_free_ char *query = xstrndup(text, tcp ? strlen(text) - 4 : strlen(text));
	uint8_t wire[512], out[UINT16_MAX];
	size_t size = dns_query(query, wire), answered;

	address_parse("127.0.0.1", number, &client.from);
	if (upstream_query(&dnsd, &client, NULL, wire, size, tcp ? UINT16_MAX : DNSD_UDP_MAX, out,
			   &answered))
		query_answered(&dnsd, &client, out, answered);
}

/* The second upstream answers the query that was sent to the first, with the right id. */
static void forge(void)
{
	const struct line *first = NULL;
	size_t second = n_lines;
	uint8_t out[DNSD_PACKET];

	for (size_t i = 0; i < n_lines; i++) {
		if (lines[i].peer == 0)
			first = &lines[i];
		else if (lines[i].peer == 1)
			second = i;
	}
	if (!first || second == n_lines)
		abort();
	send_later(second, 0, out, answer_of(1, false, first->query, first->asked, out));
}

/* Different questions, one client each. */
static void burst(int count, uint16_t *number)
{
	for (int i = 0; i < count; i++) {
		_cleanup_free_ char *name = xasprintf("n%d.org A", i);

		ask(name, (*number)++);
		hear();
	}
}

static void set_mode(int peer, const char *mode)
{
	snprintf(modes[peer], sizeof(modes[0]), "%s", mode);
	for (size_t i = 0; i < n_lines; i++) {
		if (lines[i].peer != peer || lines[i].theirs < 0 ||
		    !(is_mode(peer, "closed") || is_mode(peer, "unreachable")))
			continue;
		/* Wakes dnsd. */
		if (send(lines[i].theirs, "x", 1, MSG_NOSIGNAL) < 0)
			abort();
		close(lines[i].theirs);
		lines[i].theirs = -1;
	}
}

/* One word or more: `ask QUERY [tcp]` and what it got, `send QUERY` without waiting, `burst N` (so
 * many questions), `wait MS`, `N=MODE…`, `counts` (queries of each upstream over UDP and TCP since
 * the last time), `probes`, `pending`, `sockets` (of UDP since the last time), `forge`, `log`. */
static void command(const char *text, struct strbuf *said)
{
	static uint16_t number = 1;
	uint64_t began = fake_now;

	if (said->size)
		strbuf_puts(said, "; ");
	if (str_starts(text, "ask ")) {
		n_answers = 0;
		ask(text + 4, number++);
		pass(1, began + PATIENCE_MS * MS);
		strbuf_printf(said, "%llu %s", (unsigned long long)((fake_now - began) / MS),
			      n_answers ? answers[0].text : "nothing");
	} else if (str_starts(text, "send ")) {
		ask(text + 5, number++);
		strbuf_puts(said, "-");
	} else if (str_starts(text, "wait ")) {
		n_answers = 0;
		pass(SIZE_MAX, fake_now + (uint64_t)atoi(text + 5) * MS);
		if (n_answers > ARRAY_SIZE(answers))
			strbuf_printf(said, "%zu answered", n_answers);
		for (size_t i = 0; n_answers <= ARRAY_SIZE(answers) && i < n_answers; i++)
			strbuf_printf(said, "%s%llu %s", i ? ", " : "",
				      (unsigned long long)((answers[i].at - began) / MS),
				      answers[i].text);
	} else if (streq(text, "counts")) {
		for (size_t i = 0; i < dnsd.forward->n_upstreams; i++)
			strbuf_printf(said, "%s%u/%u", i ? " " : "", asked[i], asked_tcp[i]);
		memset(asked, 0, sizeof(asked));
		memset(asked_tcp, 0, sizeof(asked_tcp));
	} else if (streq(text, "probes")) {
		for (size_t i = 0; i < dnsd.forward->n_upstreams; i++)
			strbuf_printf(said, "%s%u", i ? " " : "", probes[i]);
		memset(probes, 0, sizeof(probes));
	} else if (str_starts(text, "burst ")) {
		n_answers = 0;
		burst(atoi(text + 6), &number);
		strbuf_printf(said, "%zu answered", n_answers);
	} else if (streq(text, "pending")) {
		strbuf_printf(said, "%zu clients, %zu queries", dnsd.forward->n_clients,
			      dnsd.forward->n_queries);
	} else if (streq(text, "sockets")) {
		size_t count = 0;

		for (size_t i = n_seen; i < n_lines; i++)
			count += !lines[i].tcp;
		n_seen = n_lines;
		strbuf_printf(said, "%zu", count);
	} else if (streq(text, "forge")) {
		forge();
		strbuf_puts(said, "-");
	} else if (streq(text, "own")) {
		own_address = 0xc0000201;
		strbuf_puts(said, "-");
	} else if (streq(text, "log")) {
		strbuf_puts(said, fake_log_notice);
		*fake_log_notice = '\0';
	} else {
		set_mode(text[0] - '1', text + 2);
		strbuf_puts(said, "-");
	}
}

static void end(void)
{
	upstream_free(&dnsd);
	for (size_t i = 0; i < n_packets; i++)
		free(packets[i].data);
	for (size_t i = 0; i < n_lines; i++)
		if (lines[i].theirs >= 0)
			close(lines[i].theirs);
	free(steal(packets));
	free(steal(lines));
	n_packets = n_lines = n_seen = n_answers = 0;
	memset(modes, 0, sizeof(modes));
	memset(asked, 0, sizeof(asked));
	memset(asked_tcp, 0, sizeof(asked_tcp));
	memset(probes, 0, sizeof(probes));
	*fake_log_notice = '\0';
	own_address = 0;
	fake_loop_end();
}

static const struct {
	const char *what;
	int upstreams;
	const char *script, *expected;
} rows[] = {
	{ "an answer", 2, "ask a.org A; counts", "0 192.0.2.1; 1/0 0/0" },
	{ "RFC 1035, 7.1: its time to live counts: then the question is asked again", 1,
	  "ask a.org A; wait 59900; ask a.org A; counts; wait 100; ask a.org A; counts",
	  "0 192.0.2.1; ; 0 192.0.2.1 older; 1/0; ; 0 192.0.2.1; 1/0" },
	{ "RFC 7766, 5: a client over TCP gets what UDP answers", 1, "ask a.org A tcp; counts",
	  "0 192.0.2.1; 1/0" },
	{ "wrong packets are ignored", 1, "1=noise; ask a.org A", "-; 0 192.0.2.1" },

	/* identical questions */
	{ "RFC 5452, 5: identical questions are one query", 1,
	  "1=slow=100; send a.org A; send a.org A edns; send A.org A; send a.org AAAA; wait 200; "
	  "counts",
	  "-; -; -; -; -; 100 192.0.2.1, 100 192.0.2.1, 100 192.0.2.1, 100 192.0.2.1; 2/0" },
	{ "with DO it is another", 1, "1=slow=100; send a.org A; send a.org A do; wait 200; counts",
	  "-; -; -; 100 192.0.2.1, 100 192.0.2.1; 2/0" },
	{ "an upstream that sends questions back is found at the start", 2,
	  "1=loop; wait 10; log; ask a.org A; counts",
	  "-; ; cannot forward to 192.0.2.1:53: it sends queries back to dnsd; set `forward` to "
	  "another resolver; 0 192.0.2.2; 0/0 1/0" },
	{ "without another names are refused", 1, "1=loop; wait 10; ask a.org A; counts",
	  "-; ; 0 REFUSED; 0/0" },
	{ "once it forwards elsewhere it is used", 1,
	  "1=loop; wait 3000; 1=ok; ask a.org A; log; ask b.org A",
	  "-; ; -; 0 REFUSED; cannot forward to 192.0.2.1:53: it sends queries back to dnsd; set "
	  "`forward` to another resolver; 0 REFUSED" },

	/* late, silent and closed upstreams */
	{ "an answer after 2 s", 1, "1=slow=2000; ask a.org A", "-; 2000 192.0.2.1" },
	{ "an answer after 6 s is there for the client's next query", 1,
	  "1=slow=6000 deaf; ask a.org A; wait 2000; ask a.org A; counts",
	  "-; 4500 SERVFAIL; ; 0 192.0.2.1; 5/2" },
	{ "a silent upstream: the next one is asked", 2, "1=silent; ask a.org A; counts",
	  "-; 900 192.0.2.2; 1/0 1/0" },
	{ "a silent one is asked last", 2, "1=silent; wait 1000; ask a.org A; ask b.org A; counts",
	  "-; ; 0 192.0.2.2; 0 192.0.2.2; 0/0 2/0" },
	{ "also one that fell silent later", 2,
	  "wait 3000; 1=silent; ask a.org A; wait 1000; ask b.org A; counts",
	  "-; 900 192.0.2.2; ; 0 192.0.2.2; 1/0 2/0" },
	{ "until it answers", 2,
	  "1=silent; wait 3000; ask a.org A; 1=ok; wait 3000; ask b.org A; wait 1; ask c.org A",
	  "-; ; 0 192.0.2.2; -; ; 0 192.0.2.2; ; 0 192.0.2.1" },
	{ "one bad name does not move other names", 2,
	  "ask bad.org A; ask a.org A; ask worse.bad.org A; ask b.org A",
	  "4500 SERVFAIL; 0 192.0.2.1; 4500 SERVFAIL; 0 192.0.2.1" },
	{ "a closed port: the next one at once", 2, "1=closed; ask a.org A", "-; 0 192.0.2.2" },
	{ "dnsd's own address", 2, "own; ask a.org A; counts", "-; 0 192.0.2.2; 0/0 1/0" },
	{ "no network", 2, "1=unreachable; ask a.org A", "-; 0 192.0.2.2" },
	{ "all closed: SERVFAIL at once", 2, "1=closed; 2=closed; ask a.org A",
	  "-; -; 0 SERVFAIL" },
	{ "RFC 8767, 5: all silent: SERVFAIL before the client asks again", 2,
	  "1=silent; 2=silent; ask a.org A", "-; -; 4500 SERVFAIL" },

	/* errors */
	{ "RFC 1035, 4.3.1: SERVFAIL: another one may know", 2, "1=servfail; ask a.org A",
	  "-; 0 192.0.2.2" },
	{ "REFUSED as well", 2, "1=refused lame; ask a.org A", "-; 0 192.0.2.2" },
	{ "the last error is the answer", 2, "1=servfail; 2=refused; ask a.org A; counts",
	  "-; -; 0 REFUSED; 1/0 1/0" },
	{ "an error is not kept", 1, "1=servfail; ask a.org A; 1=ok; ask a.org A",
	  "-; 0 SERVFAIL; -; 0 192.0.2.1" },
	{ "a malformed answer: another one", 2, "1=half; ask a.org A", "-; 0 192.0.2.2" },

	/* EDNS, TCP and sizes */
	{ "RFC 6891, 7: an upstream without EDNS is asked without", 1,
	  "1=plain; ask a.org A do; counts; ask b.org A; counts",
	  "-; 0 192.0.2.1; 2/0; 0 192.0.2.1; 1/0" },
	{ "also when it says so without the question", 1, "1=plain lame; ask a.org A",
	  "-; 0 192.0.2.1" },
	{ "RFC 6891, 6.1.3: or with BADVERS", 1, "1=badvers; ask a.org A", "-; 0 192.0.2.1" },
	{ "RFC 6891, 6.1.3: in any case: the client cannot read that, it gets SERVFAIL", 1,
	  "1=versed; ask a.org A; counts", "-; 0 SERVFAIL; 2/0" },
	{ "a format error in any case is the answer", 1, "1=formerr; ask a.org A; counts",
	  "-; 0 FORMERR; 2/0" },
	{ "RFC 7766, 5: an upstream that answers over TCP only", 1,
	  "1=stream; ask a.org A; ask b.org A; counts", "-; 900 192.0.2.101; 0 192.0.2.101; 2/2" },
	{ "whose port is closed for UDP", 1, "1=stream; ask a.org A; ask b.org A",
	  "-; 900 192.0.2.101; 0 192.0.2.101" },
	{ "RFC 2181, 9: a truncated answer reaches clients over UDP at once", 1,
	  "1=cut; ask a.org A; counts", "-; 0 192.0.2.1 tc; 1/0" },
	{ "clients over TCP get all of it", 1, "1=cut; ask a.org A tcp; ask a.org A",
	  "-; 0 192.0.2.101; 0 192.0.2.101" },
	{ "a client over UDP does not wait for them", 1,
	  "1=cut deaf; send a.org A tcp; wait 1; ask a.org A; counts",
	  "-; -; ; 0 192.0.2.1 tc; 1/1" },
	{ "where TCP is silent they get what there is", 1, "1=cut deaf; ask a.org A tcp",
	  "-; 1800 192.0.2.1 tc" },
	{ "where TCP is closed at once", 1, "1=cut shut; ask a.org A tcp", "-; 0 192.0.2.1 tc" },
	{ "RFC 6891, 6.2.3: an answer that is larger than the client accepts is truncated", 1,
	  "1=big; ask a.org A; ask a.org A tcp", "-; 0 192.0.2.1 tc; 0 192.0.2.1" },
	/* second tries */
	{ "a client asks what others have given up: all are asked again", 2,
	  "1=silent; 2=servfail; ask a.org A; 2=ok; counts; ask a.org A; counts",
	  "-; -; 4500 SERVFAIL; -; 5/2 1/0; 0 192.0.2.2; 0/0 1/0" },
	{ "whichever has recovered", 2,
	  "1=servfail; 2=silent; ask a.org A; 1=ok; ask a.org A; counts",
	  "-; -; 4500 SERVFAIL; -; 0 192.0.2.1; 2/0 5/2" },
	{ "an upstream that refuses EDNS and cannot be asked again: the next one", 2,
	  "wait 1; 1=formerr once; ask a.org A; counts", "-; 0 192.0.2.2; 1/0 1/0" },
	{ "an upstream that has answered over UDP is not taken for one without it", 1,
	  "ask a.org A; 1=stream; ask b.org A; ask c.org A",
	  "0 192.0.2.1; -; 900 192.0.2.101; 900 192.0.2.101" },
	{ "the port is closed while a question waits: the next upstream", 2,
	  "1=silent; send a.org A; wait 100; 1=closed; wait 100", "-; -; ; -; 0 192.0.2.2" },
	{ "an answer of another upstream than the one that was asked", 2,
	  "1=slow=500; 2=silent; send a.org A; wait 1; forge; wait 600",
	  "-; -; -; ; -; 499 192.0.2.1" },
	{ "RFC 5452, 9.2: a port is used for 64 questions, also those of probes", 1,
	  "1=slow=100; wait 0; sockets; burst 62; sockets; burst 64; sockets; wait 100; pending",
	  "-; ; 1; 0 answered; 0; 0 answered; 1; 126 answered; 0 clients, 0 queries" },
	{ "a question that nobody waits for is forgotten after 10 s", 1,
	  "1=silent; ask a.org A; pending; wait 9000; pending; wait 1000; pending",
	  "-; 4500 SERVFAIL; 0 clients, 1 queries; ; 0 clients, 1 queries; ; 0 clients, 0 "
	  "queries" },
	{ "512 clients wait; the oldest makes room for another", 1,
	  "1=silent; burst 512; burst 1; pending",
	  "-; 0 answered; 1 answered; 512 clients, 514 queries" },
	{ "1,024 questions are pending; one without a client makes room for another", 1,
	  "1=silent; burst 1100; pending", "-; 588 answered; 512 clients, 1024 queries" },
	{ "probes: at the start, and after a question without an answer, every 2 s", 1,
	  "wait 1; probes; 1=silent; ask a.org A; probes; 1=ok; wait 10000; probes",
	  "2; -; 4500 SERVFAIL; 2; -; ; 0" },
	{ "an upstream that loops is probed when it is needed", 1,
	  "1=loop; wait 1; probes; ask a.org A; probes; wait 2000; ask a.org A; ask a.org A; "
	  "probes",
	  "-; ; 2; 0 REFUSED; 0; ; 0 REFUSED; 0 REFUSED; 1" },

	{ "a closed TCP port does not end the wait for an answer over UDP", 1,
	  "1=slow=2000 shut; ask a.org A", "-; 2000 192.0.2.1" },
	{ "an upstream that answers over TCP only, and then not at all: the next one at once", 2,
	  "1=stream; 2=silent; ask a.org A; 2=ok; 1=stream shut; ask b.org A; counts",
	  "-; -; 1800 192.0.2.101; -; -; 0 192.0.2.2; 2/1 3/1" },

	/* TCP */
	{ "sockets that are busy", 1, "1=cut busy; ask a.org A tcp", "-; 0 192.0.2.101" },
	{ "no way to the upstream over TCP", 1, "1=cut far; ask a.org A tcp", "-; 0 192.0.2.1 tc" },
	{ "an answer in parts", 1, "1=cut parts; ask a.org A tcp", "-; 0 192.0.2.101" },
	{ "an upstream that closes the connection: what there is", 1,
	  "1=cut leaves; ask a.org A tcp", "-; 0 192.0.2.1 tc" },
	{ "an empty answer", 1, "1=cut empty; ask a.org A tcp", "-; 0 192.0.2.1 tc" },
	{ "another answer", 1, "1=cut wrong; ask a.org A tcp", "-; 0 192.0.2.1 tc" },
	{ "an error: the truncated answer is better", 1, "1=cut fails; ask a.org A tcp",
	  "-; 0 192.0.2.1 tc" },
	{ "or another upstream's", 2, "1=cut fails; ask a.org A tcp", "-; 0 192.0.2.2" },
	{ "a second truncated answer changes nothing", 2,
	  "1=slow=950 cut deaf; 2=cut deaf; ask a.org A tcp", "-; -; 2700 192.0.2.2 tc" },
	{ "a packet larger than dnsd accepts is a truncated one", 1,
	  "1=huge; ask a.org A; ask a.org A tcp", "-; 0 192.0.2.1 tc; 0 192.0.2.101" },
};

/* --- configuration */

static const char *resolv_conf; /* NULL: cannot be read */

int file_read(const char *path, _unused_ size_t most, char **ret, _unused_ size_t *ret_size)
{
	if (!streq(path, "/etc/resolv.conf") || !resolv_conf)
		return -EACCES;
	*ret = xstrdup(resolv_conf);
	return 0;
}

static void test_start(void)
{
	static const struct {
		const char *what, *forward, *resolv_conf, *upstreams, *log;
	} starts[] = {
		{ "one that is configured", "192.0.2.7", NULL, "192.0.2.7:53", "" },
		{ "in their order", "192.0.2.7:5300 [fe80::1%lo]:54 192.0.2.1", NULL,
		  "192.0.2.7:5300 [fe80::1%lo]:54 192.0.2.1:53", "" },
		{ "none", "none", "nameserver 192.0.2.1", "", "" },
		{ "a name", "localhost", NULL, "-22",
		  "cannot forward to 'localhost': not an IP address; set `forward` to a value such "
		  "as 192.0.2.1, 192.0.2.1:53 or `none`" },
		{ "every address", "0.0.0.0", NULL, "-22",
		  "cannot forward to '0.0.0.0': not an IP address; set `forward` to a value such "
		  "as 192.0.2.1, 192.0.2.1:53 or `none`" },
		{ "dnsd's own address", "192.0.2.7 192.0.2.9", NULL, "-40",
		  "cannot forward to 192.0.2.9: dnsd itself listens on that address; set `forward` "
		  "to "
		  "another resolver" },
		{ "sixteen",
		  "1.1.1.1 1.1.1.2 1.1.1.3 1.1.1.4 1.1.1.5 1.1.1.6 1.1.1.7 1.1.1.8 1.1.1.9 "
		  "1.1.1.10 "
		  "1.1.1.11 1.1.1.12 1.1.1.13 1.1.1.14 1.1.1.15 1.1.1.16",
		  NULL,
		  "1.1.1.1:53 1.1.1.2:53 1.1.1.3:53 1.1.1.4:53 1.1.1.5:53 1.1.1.6:53 1.1.1.7:53 "
		  "1.1.1.8:53 1.1.1.9:53 "
		  "1.1.1.10:53 1.1.1.11:53 1.1.1.12:53 1.1.1.13:53 1.1.1.14:53 1.1.1.15:53 "
		  "1.1.1.16:53",
		  "" },
		{ "seventeen",
		  "1.1.1.1 1.1.1.2 1.1.1.3 1.1.1.4 1.1.1.5 1.1.1.6 1.1.1.7 1.1.1.8 1.1.1.9 "
		  "1.1.1.10 "
		  "1.1.1.11 1.1.1.12 1.1.1.13 1.1.1.14 1.1.1.15 1.1.1.16 1.1.1.17",
		  NULL, "-7",
		  "cannot forward to 1.1.1.17: at most 16 resolvers are allowed; remove one from "
		  "`forward`" },
		{ "those of resolv.conf, without dnsd's own", NULL,
		  "search a b\nnameserver 192.0.2.9\nnameserver fe80::1%lo\nnameserver 192.0.2.1\n",
		  "[fe80::1%lo]:53 192.0.2.1:53", "" },
		{ "at most sixteen of them", NULL,
		  "nameserver 1.1.1.1\nnameserver 1.1.1.2\nnameserver 1.1.1.3\n"
		  "nameserver 1.1.1.4\nnameserver 1.1.1.5\nnameserver 1.1.1.6\n"
		  "nameserver 1.1.1.7\nnameserver 1.1.1.8\nnameserver 1.1.1.9\n"
		  "nameserver 1.1.1.10\nnameserver 1.1.1.11\nnameserver 1.1.1.12\n"
		  "nameserver 1.1.1.13\nnameserver 1.1.1.14\nnameserver 1.1.1.15\n"
		  "nameserver 1.1.1.16\nnameserver 1.1.1.17\n",
		  "1.1.1.1:53 1.1.1.2:53 1.1.1.3:53 1.1.1.4:53 1.1.1.5:53 1.1.1.6:53 1.1.1.7:53 "
		  "1.1.1.8:53 1.1.1.9:53 1.1.1.10:53 1.1.1.11:53 1.1.1.12:53 1.1.1.13:53 "
		  "1.1.1.14:53 1.1.1.15:53 1.1.1.16:53",
		  "" },
		{ "an interface that does not exist is named", NULL,
		  "nameserver fe80::1%nix\nnameserver 192.0.2.1\n", "192.0.2.1:53",
		  "cannot forward to 'fe80::1%nix' listed in /etc/resolv.conf: not a usable IP "
		  "address; using the other resolvers" },
		{ "no other resolver there", NULL, "nameserver 192.0.2.9\n", "",
		  "cannot forward queries: /etc/resolv.conf lists no usable resolver; refusing "
		  "queries for "
		  "other zones" },
		{ "no such file", NULL, NULL, "",
		  "cannot read /etc/resolv.conf; refusing queries for other zones" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(starts); i++) {
		_cleanup_(strv_freep) char **forward =
			starts[i].forward ? strv_split(starts[i].forward, " ") : NULL;
		const struct dnsd_config config = {
			.forward = forward, .listen = (char *[]){ (char *)"192.0.2.9", NULL }
		};
		struct strbuf said = STRBUF_INIT;
		int r;

		dnsd = (struct dnsd){ .config = &config };
		own_address = 0xc0000209;
		resolv_conf = starts[i].resolv_conf;
		if (sd_event_new(&dnsd.loop) < 0)
			abort();
		r = upstream_start(&dnsd, query_answered);
		if (r < 0)
			strbuf_printf(&said, "%d", r);
		for (size_t n = 0; r >= 0 && n < dnsd.forward->n_upstreams; n++) {
			_cleanup_free_ char *text =
				address_format(&dnsd.forward->upstreams[n].address);

			strbuf_printf(&said, "%s%s", n ? " " : "", text);
		}
		is(said.text ? said.text : "", starts[i].upstreams, starts[i].what);
		is(fake_log_notice, starts[i].log, "what the log says");
		end();
		sd_event_unref(dnsd.loop);
		strbuf_clear(&said);
	}
}

int main(void)
{
	static char *upstreams[] = { (char *)"192.0.2.1", (char *)"192.0.2.2", (char *)"192.0.2.3",
				     NULL };
	static char *configured[PEERS];
	const struct dnsd_config config = { .forward = configured };

	blocks_begin();
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		long blocks = blocks_live;
		int files = files_open();
		char **commands = strv_split(rows[i].script, ";");
		struct strbuf said = STRBUF_INIT;

		memset(configured, 0, sizeof(configured));
		memcpy(configured, upstreams, sizeof(*upstreams) * (size_t)rows[i].upstreams);
		dnsd = (struct dnsd){ .config = &config };
		if (sd_event_new(&dnsd.loop) < 0 || upstream_start(&dnsd, query_answered) < 0)
			abort();
		for (char **text = commands; text && *text; text++)
			command(*text + strspn(*text, " "), &said);
		is(said.text, rows[i].expected, rows[i].what);
		end();
		sd_event_unref(dnsd.loop);
		strbuf_clear(&said);
		strv_free(commands);
		if (blocks_live != blocks || files_open() != files)
			ok(false, "%s: left behind: %ld blocks of memory, %d files", rows[i].what,
			   blocks_live - blocks, files_open() - files);
	}
	test_start();
	return tap_done();
}
