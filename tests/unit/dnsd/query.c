/* Tests UDP clients: which are answered, in which namespace and at what rate, and which queries
 * wait for the facts of a new container. The test controls the clock. */
#include "dnsd/dnsd.h"

#include <arpa/inet.h>

#define BLOCKS_GUARDED
#include "tests/lib/blocks.h"

#include "tests/unit/fuzz/fake/log.h"
#include "tests/unit/fuzz/fake/loop.h"
#include "tests/lib/dns.h"
#include "tests/tap.h"

#define MS 1000ull

static struct dnsd dnsd;
static struct strbuf later; /* answers that were sent after the query was handled */

static bool closed; /* the listener */

int listen_socket(_unused_ const struct dnsd *of, _unused_ uint64_t id)
{
	return closed ? -1 : 99;
}

static char *short_text(const uint8_t *wire, size_t size)
{
	_cleanup_free_ char *text = dns_text(wire, size);
	const char *address = strstr(text, " A ");

	if (address)
		return xstrndup(address + 3, strcspn(address + 3, ", +"));
	return xasprintf("%.*s%s", (int)strcspn(text, " "), text,
			 knot_wire_get_tc(wire) ? " tc" : "");
}

ssize_t sendto(int fd, const void *data, size_t size, _unused_ int flags, const struct sockaddr *to,
	       _unused_ socklen_t length)
{
	_cleanup_free_ char *text = short_text(data, size);

	if (fd != 99)
		abort();
	strbuf_printf(&later, "%s%llu %s to .%u", later.size ? ", " : "",
		      (unsigned long long)(fake_now / MS), text,
		      ntohl(((const struct sockaddr_in *)to)->sin_addr.s_addr) & 255);
	return (ssize_t)size;
}

/* Facts of the namespace shop on this machine: web at 10.101.7.10 and, once `more`, db at .43. */
static void take_facts(bool more)
{
	_cleanup_free_ char *facts =
		xasprintf("{\"machine\":\"m1\",\"namespace\":\"shop\",\"instances\":[{\"id\":\"w\","
			  "\"namespace\":\"shop\","
			  "\"service\":\"web\",\"slot\":0,\"state\":\"ready\",\"address\":\"10.101."
			  "7.10\"}%s]}",
			  more ? ",{\"id\":\"d\",\"namespace\":\"shop\",\"service\":\"db\","
				 "\"slot\":0,\"state\":\"ready\","
				 "\"address\":\"10.101.7.43\"}"
			       : "");

	zone_entry(dnsd.zone, "ployz.v1.facts.m1.shop", 2, facts, strlen(facts));
	zone_settle(dnsd.zone);
	memo_clear(dnsd.memo);
	defer_settled(&dnsd);
}

static struct zone *make_zone(void)
{
	static const char *const entries[][2] = {
		{ "ployz.v1.intent.member.m1",
		  "{\"id\":\"m1\",\"life_cycle\":\"active\",\"subnet\":\"10.101.7.0/24\"}" },
		{ "ployz.v1.intent.member.m2",
		  "{\"id\":\"m2\",\"life_cycle\":\"active\",\"subnet\":\"10.101.8.0/24\"}" },
		{ "ployz.v1.intent.namespace.shop",
		  "{\"namespace\":\"shop\",\"revision\":1,\"deploy\":\"d\",\"services\":[{\"name\":"
		  "\"web\","
		  "\"slots\":[{\"slot\":0,\"instance\":\"w\",\"machine\":\"m1\"}]}]}" },
	};
	struct zone *zone = zone_new();

	for (size_t i = 0; i < ARRAY_SIZE(entries); i++)
		zone_entry(zone, entries[i][0], i + 1, entries[i][1], strlen(entries[i][1]));
	zone_apply(zone, NULL);
	return zone;
}

static void pass(uint64_t usec)
{
	uint64_t until = fake_now + usec;

	while (fake_earliest() && fake_earliest()->at <= until)
		fake_tick();
	fake_now = until;
}

/* The answer to one query, or `-`. */
static char *ask(const char *address, const char *text)
{
	struct client client = { .listener = 1 };
	uint8_t wire[512], out[DNSD_UDP_MAX];
	size_t size = dns_query(text, wire), answered;

	address_parse(address, 1000, &client.from);
	if (strstr(text, " id=1"))
		knot_wire_set_qr(wire);
	return query_answer(&dnsd, &client, wire, size, out, &answered) ? short_text(out, answered)
									: xstrdup("-");
}

/* `ADDRESS QUERY`, `N * ADDRESS QUERY` (how many of each answer), `wait MS`, `facts`, `later`,
 * `log`, `counts`, `unload`, `close` (the listener), `known QUERY` (whether loopback's answer is
 * remembered); an address that begins with a dot is in 10.101.7.0/24. */
static void command(const char *text, struct strbuf *said)
{
	int times = 1, skipped = 0;

	if (str_starts(text, "wait ")) {
		pass(strtoull(text + 5, NULL, 10) * MS);
		return;
	}
	if (streq(text, "facts")) {
		take_facts(true);
		return;
	}
	if (streq(text, "isolate")) {
		((struct zone_namespace *)zone_find(dnsd.zone, "shop"))->internal = true;
		return;
	}
	if (streq(text, "close")) {
		closed = true;
		return;
	}
	if (streq(text, "unload")) {
		dnsd.loaded = false;
		return;
	}
	strbuf_puts(said, said->size ? "; " : "");
	if (streq(text, "later")) {
		strbuf_puts(said, later.text ? later.text : "");
		strbuf_clear(&later);
	} else if (streq(text, "withheld")) {
		_cleanup_(strv_freep) char **hosts = withheld_hosts(&dnsd.withheld, "shop", 0);
		_cleanup_free_ char *list = strv_join(hosts, ",");

		strbuf_puts(said, hosts ? list : "none");
	} else if (streq(text, "log")) {
		strbuf_puts(said, fake_log_notice);
		*fake_log_notice = '\0';
	} else if (str_starts(text, "known ")) {
		const struct answer_caller caller = { .allowed = true, .loaded = true };
		uint8_t wire[512], out[DNSD_UDP_MAX];
		size_t size = dns_query(text + 6, wire);

		strbuf_puts(said,
			    memo_get(dnsd.memo, &caller, wire, size, out, &size) ? "yes" : "no");
	} else if (streq(text, "counts")) {
		strbuf_printf(said, "%llu answered, %llu forwarded, %llu dropped, %llu limited",
			      (unsigned long long)dnsd.counts.answered,
			      (unsigned long long)dnsd.counts.forwarded,
			      (unsigned long long)dnsd.counts.dropped,
			      (unsigned long long)dnsd.counts.limited);
	} else {
		_cleanup_free_ char *address = NULL, *last = NULL;
		int same = 0;

		if (sscanf(text, "%d * %n", &times, &skipped) < 1 || !skipped)
			times = 1, skipped = 0;
		text += skipped;
		address = xasprintf("%s%.*s", *text == '.' ? "10.101.7" : "",
				    (int)strcspn(text, " "), text);
		for (int i = 0; i < times; i++) {
			char *got = ask(address, strchr(text, ' ') + 1);

			if (last && !streq(got, last)) {
				strbuf_printf(said, "%d %s, ", same, last);
				same = 0;
			}
			free(last);
			last = got;
			same++;
		}
		if (times > 1)
			strbuf_printf(said, "%d ", same);
		strbuf_puts(said, last);
	}
}

#define WEB "web.shop.ployz.internal A"

static const struct {
	const char *what, *script, *expected;
} rows[] = {
	{ "loopback is answered, without a namespace",
	  "127.0.0.1 " WEB "; 127.0.0.1 web A; ::1 " WEB, "10.101.7.10; NXDOMAIN; 10.101.7.10" },
	{ "an instance has its namespace", ".10 web A; ::ffff:10.101.7.10 web A",
	  "10.101.7.10; 10.101.7.10" },
	{ "the outside hosts of an internal namespace are recorded",
	  "isolate; wait 1; .10 Pay.example A; .10 pay.example A; .10 typo A; withheld",
	  "NXDOMAIN; NXDOMAIN; NXDOMAIN; pay.example" },
	{ "those of another one are not", "wait 1; .10 pay.example A; withheld", "REFUSED; none" },
	{ "other machines' containers are answered", "10.101.8.9 " WEB, "10.101.7.10" },
	{ "strangers are refused", "192.0.2.1 " WEB "; fd00::1 " WEB "; 10.101.9.1 " WEB,
	  "REFUSED; REFUSED; REFUSED" },
	{ "packets that are no query are dropped", "127.0.0.1 web A id=1; counts",
	  "-; 0 answered, 0 forwarded, 1 dropped, 0 limited" },
	{ "before the zone is loaded", "unload; 127.0.0.1 " WEB "; 10.101.7.10 " WEB,
	  "SERVFAIL; SERVFAIL" },
	{ "without an upstream other names are refused", "127.0.0.1 a.org A; counts",
	  "REFUSED; 0 answered, 1 forwarded, 0 dropped, 0 limited" },

	/* newcomers */
	{ "a container that no fact names waits for 1 s, once",
	  ".43 web A; wait 999; later; wait 1; later; .43 web A",
	  "-; ; 1000 NXDOMAIN to .43; NXDOMAIN" },
	{ "an answer whose listener is closed is not sent", ".43 web A; close; wait 1000; later",
	  "-; " },
	{ "answers of the zone are remembered, others are not",
	  "127.0.0.1 " WEB "; 127.0.0.1 a.org A; 127.0.0.1 web A CH; known " WEB
	  "; known a.org A; known web A CH; 192.0.2.1 nix A; known nix A; facts; known " WEB,
	  "10.101.7.10; REFUSED; REFUSED; yes; no; no; REFUSED; no; no" },
	{ "until the facts name it", ".43 web A; wait 300; facts; later; .43 web A",
	  "-; 300 10.101.7.10 to .43; 10.101.7.10" },
	{ "a later query waits as long as the first",
	  ".43 web A; wait 600; .43 web A; wait 400; later",
	  "-; -; 1000 NXDOMAIN to .43, 1000 NXDOMAIN to .43" },
	{ "names of other zones do not wait", ".43 a.org A", "REFUSED" },
	{ "the bridge itself does not wait", ".1 web A", "NXDOMAIN" },
	{ "nor do containers of other machines", "10.101.8.43 web A", "NXDOMAIN" },
	{ "after 10 s of silence another container may have the address",
	  ".43 web A; wait 1000; .43 web A; wait 10000; .43 web A; wait 10001; .43 web A",
	  "-; NXDOMAIN; NXDOMAIN; -" },
	{ "at most 16 queries of one address wait", "17 * .43 web A; .44 web A",
	  "16 -, 1 NXDOMAIN; -" },
	{ "at most 256 of all of them", "crowd 17; .140 web A; wait 1000; .43 web A",
	  "256 wait; NXDOMAIN; -" },
	{ "an answer that came late counts once", ".43 web A; wait 1000; later; counts",
	  "-; 1000 NXDOMAIN to .43; 1 answered, 0 forwarded, 0 dropped, 0 limited" },
	{ "a full table of newcomers forgets the one that asked first",
	  ".43 web A; wait 1; spread 63; wait 999; .44 web A; .43 web A; .44 web A",
	  "-63 -; -; -; -" },
	{ "a full table of newcomers forgets the oldest",
	  "spread 100; wait 1000; .43 web A; wait 1000; .43 web A", "100 -; -; NXDOMAIN" },

	/* rates */
	{ "a client has 2,000 queries per second; then every second answer says to use TCP",
	  "2001 * .10 " WEB "; .10 " WEB "; .10 " WEB "; .10 " WEB "; log; counts",
	  "2001 10.101.7.10; NOERROR tc; -; NOERROR tc; refusing queries from 10.101.7.10:1000 in "
	  "namespace shop: the limit of 2000 UDP queries per second is exceeded; 1 refused so far; "
	  "2001 answered, 0 "
	  "forwarded, 0 dropped, 3 limited" },
	{ "the log names it once a minute",
	  "2002 * .10 " WEB "; log; wait 59000; 2002 * .10 " WEB "; log; wait 1000; 2003 * .10 " WEB
	  "; log",
	  "2001 10.101.7.10, 1 NOERROR tc; refusing queries from 10.101.7.10:1000 in namespace "
	  "shop: "
	  "the limit of 2000 UDP queries per second is exceeded; 1 refused so far; 2001 "
	  "10.101.7.10, 1 -; ; 2000 "
	  "10.101.7.10, 1 NOERROR tc, 1 -, 1 NOERROR tc; refusing queries from 10.101.7.10:1000 in "
	  "namespace shop: the limit of 2000 UDP queries per second is exceeded; 3 refused so "
	  "far" },
	{ "others are not concerned", "2002 * .10 " WEB "; 10.101.8.9 " WEB "; 127.0.0.1 " WEB,
	  "2001 10.101.7.10, 1 NOERROR tc; 10.101.7.10; 10.101.7.10" },
	{ "loopback has no limit", "3000 * 127.0.0.1 " WEB, "3000 10.101.7.10" },
	{ "what is no query has no answer then",
	  "2002 * .10 " WEB "; .10 web A id=1; .10 web A id=1; .10 " WEB "; .10 " WEB,
	  "2001 10.101.7.10, 1 NOERROR tc; -; -; -; NOERROR tc" },
	{ "an address of another machine has a rate of its own",
	  "2002 * 10.101.8.9 " WEB "; 10.101.8.10 " WEB "; 10.101.8.9 " WEB "; log",
	  "2001 10.101.7.10, 1 NOERROR tc; 10.101.7.10; -; refusing queries from 10.101.8.9:1000: "
	  "the limit of 2000 UDP queries per second is exceeded; 1 refused so far" },
	{ "strangers share one", "1001 * 192.0.2.1 " WEB "; 1001 * 192.0.2.2 " WEB,
	  "1001 REFUSED; 1000 REFUSED, 1 NOERROR tc" },
};

/* Sends queries from that many addresses of the subnet. */
static void spread(int count, struct strbuf *said)
{
	for (int i = 0; i < count; i++) {
		_cleanup_free_ char *address = xasprintf("10.101.7.%d", 100 + i);
		_cleanup_free_ char *got = ask(address, "web A");

		if (!streq(got, "-"))
			strbuf_puts(said, got);
	}
	strbuf_printf(said, "%d -", count);
}

/* Sends 16 queries from each of that many addresses, and returns how many of them wait. */
static void crowd(int count, struct strbuf *said)
{
	int waiting = 0;

	for (int i = 0; i < 16 * count; i++) {
		_cleanup_free_ char *address = xasprintf("10.101.7.%d", 100 + i / 16);
		_cleanup_free_ char *got = ask(address, "web A");

		waiting += streq(got, "-");
	}
	strbuf_printf(said, "%d wait", waiting);
}

int main(void)
{
	static char none[] = "none";
	static char *forward[] = { none, NULL };
	const struct dnsd_config config = { .forward = forward };

	blocks_begin();
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		long blocks = blocks_live;
		char **commands = strv_split(rows[i].script, ";");
		struct strbuf said = STRBUF_INIT;
		int count;

		dnsd = (struct dnsd){ .config = &config,
				      .machine = "m1",
				      .zone = make_zone(),
				      .loaded = true,
				      .bridge = 0x0a650701,
				      .memo = memo_new() };
		TAILQ_INIT(&dnsd.deferred);
		if (upstream_start(&dnsd, query_answered) < 0)
			abort();
		take_facts(false);
		for (char **text = commands; text && *text; text++) {
			const char *word = *text + strspn(*text, " ");

			if (sscanf(word, "spread %d", &count) == 1)
				spread(count, &said);
			else if (sscanf(word, "crowd %d", &count) == 1)
				crowd(count, &said);
			else
				command(word, &said);
		}
		is(said.text, rows[i].expected, rows[i].what);
		defer_free(&dnsd);
		upstream_free(&dnsd);
		memo_free(dnsd.memo);
		zone_free(dnsd.zone);
		map_clear(&dnsd.shares, free);
		map_clear(&dnsd.withheld, free);
		fake_loop_end();
		*fake_log_notice = '\0';
		closed = false;
		strbuf_clear(&later);
		strbuf_clear(&said);
		strv_free(commands);
		if (blocks_live != blocks)
			ok(false, "%s: left behind: %ld blocks of memory", rows[i].what,
			   blocks_live - blocks);
	}
	return tap_done();
}
