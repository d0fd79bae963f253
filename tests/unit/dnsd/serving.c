/* Tests what a complete dnsd serves and confirms while the store, the disk and its addresses fail
 * and recover. The store and the clock are faked; the files and sockets are real. */
#include "dnsd/dnsd.h"

#include <poll.h>
#include <pthread.h>
#include <unistd.h>

#define BLOCKS_GUARDED
#include "tests/lib/blocks.h"

#include "tests/unit/fuzz/fake/log.h"
#include "tests/unit/fuzz/fake/loop.h"
#include "tests/lib/dns.h"
#include "tests/lib/fake-calls.h"
#include "tests/lib/fake-observer.h"
#include "tests/tap.h"

#define MS 1000ull
#define PATIENCE_MS 10000 /* real ones, for the loopback */

static struct dnsd *dnsd;
static struct daemon process;
static struct strbuf logged;

static void on_log(int level, const char *line)
{
	if (level < LOG_DEBUG)
		strbuf_printf(&logged, "%s%s", logged.size ? " | " : "", line);
}

/* --- the store */

struct projection {
	const struct projection_ops *ops;
	void *userdata;
	uint64_t stale_since;
	const char *contradiction;
	void *block; /* valid until it is freed */
};
static struct projection store;
static struct strbuf followed, expected; /* the calls that dnsd has made */

static void add_words(struct strbuf *text, const char *const *words)
{
	for (; *words; words++)
		strbuf_printf(text, "%s ", *words);
}

struct projection *projection_new(_unused_ struct bus *bus,
				  const struct projection_options *options,
				  const struct projection_ops *ops, void *userdata)
{
	_cleanup_free_ char *served = watermark_text(&options->served);

	store.ops = ops;
	store.userdata = userdata;
	store.block = xmalloc(1);
	store.stale_since = time_now_usec();
	strbuf_clear(&followed);
	add_words(&followed, options->intent);
	add_words(&followed, options->facts);
	strbuf_printf(&followed, "of %s, served %s, seen %s", options->machine, served,
		      options->seen ? options->seen : "nothing");
	return &store;
}

void projection_free(struct projection *projection)
{
	if (projection)
		free(steal(projection->block));
}

void projection_expect(_unused_ struct projection *projection, const struct watermark *wanted)
{
	_cleanup_free_ char *text = watermark_text(wanted);

	strbuf_clear(&expected);
	strbuf_puts(&expected, text);
}

char *projection_seen(_unused_ const struct projection *projection)
{
	return xstrdup("{\"a\":1}");
}

const char *projection_contradiction(const struct projection *projection)
{
	return projection->contradiction;
}

uint64_t projection_stale_since(const struct projection *projection)
{
	return projection->stale_since;
}

json_t *projection_status(_unused_ const struct projection *projection)
{
	return json_pack("{s:i}", "subjects", 7);
}

/* --- requests */

static char *resolved_text(const struct resolved *resolved)
{
	struct strbuf text = STRBUF_INIT;

	strbuf_puts(&text, resolved->status);
	for (size_t i = 0; i < resolved->n_records; i++)
		strbuf_printf(&text, " [%s %lld %s %s]", resolved->records[i].name,
			      (long long)resolved->records[i].ttl, resolved->records[i].type,
			      resolved->records[i].data);
	strbuf_printf(&text, " (%s)%s at %lld/%lld/%lld", resolved->why,
		      resolved->stale_since ? " stale" : "",
		      (long long)resolved->applied.generation, (long long)resolved->applied.intent,
		      (long long)resolved->applied.facts);
	return strbuf_steal(&text);
}

void bus_call_ok(struct bus_call *call, const void *object)
{
	const struct applied *applied = object;
	_cleanup_free_ char *text =
		call->subject == SUBJECT_DNSD_RESOLVE
			? resolved_text(object)
			: xasprintf("%lld/%lld/%lld%s%s%s", (long long)applied->applied.generation,
				    (long long)applied->applied.intent,
				    (long long)applied->applied.facts,
				    applied->stale_since ? " stale" : "",
				    applied->held ? " held: " : "",
				    applied->held ? applied->held : "");

	end_call(call, text);
}

/* --- sockets: of every address on loopback, at any port */

static struct strbuf bound;
static const char *refused; /* an address that cannot be bound, or NULL */
static int refusal;
static struct address places[2]; /* of the last listener, over UDP and TCP */

static int open_socket(const struct address *address, bool free_bind, int type)
{
	_cleanup_free_ char *text = address_format(address);
	struct address *at = &places[type == SOCK_STREAM];
	int fd;

	if (refused && (type == SOCK_STREAM ? refused[0] == '+' && streq(refused + 1, text)
					    : streq(refused, text)))
		return -refusal;
	if (type == SOCK_DGRAM)
		strbuf_printf(&bound, "%s%s%s", bound.size ? " " : "", text,
			      free_bind ? " before it exists" : "");
	address_parse("127.0.0.1", 1, at);
	((struct sockaddr_in *)&at->socket)->sin_port = 0;
	fd = socket(AF_INET, type | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	if (fd < 0 || bind(fd, (struct sockaddr *)&at->socket, at->length) < 0 ||
	    (type == SOCK_STREAM && listen(fd, 9) < 0) ||
	    getsockname(fd, (struct sockaddr *)&at->socket, &at->length) < 0)
		abort();
	return fd;
}

int udp_open(const struct address *address, bool free_bind)
{
	return open_socket(address, free_bind, SOCK_DGRAM);
}

int tcp_open(const struct address *address, bool free_bind)
{
	return open_socket(address, free_bind, SOCK_STREAM);
}

/* Upstreams are silent. */
int attempt_udp(_unused_ struct dnsd *of, _unused_ struct forward_query *query,
		_unused_ size_t upstream)
{
	return 0;
}

int attempt_tcp(_unused_ struct dnsd *of, _unused_ struct forward_query *query,
		_unused_ size_t upstream)
{
	return 0;
}

void attempt_end(_unused_ struct dnsd *of, _unused_ struct forward_query *query)
{
}

/* An upstream answers the last question. */
static void answer_last(void)
{
	struct forward_query *query = TAILQ_LAST(&dnsd->forward->by_due, forward_queries);
	uint8_t wire[ASKER_QUERY_MAX];

	memcpy(wire, query->wire, query->size);
	knot_wire_set_qr(wire);
	knot_wire_set_rcode(wire, KNOT_RCODE_NXDOMAIN);
	dnsd->attempt_ops->received(dnsd, query, 0, false, wire, query->size);
}

/* Runs the loop until the query has arrived and was handled. */
static void serve(uint64_t before)
{
	while (dnsd->counts.udp + dnsd->counts.tcp == before)
		sd_event_run(dnsd->loop, UINT64_MAX);
	while (sd_event_run(dnsd->loop, 0) > 0)
		;
}

/* The first address of the answer, or its rcode. */
static char *ask(const char *name, bool tcp)
{
	_cleanup_free_ char *query = xasprintf("%s A", name), *text = NULL;
	const struct address *to = &places[tcp];
	uint8_t wire[2 + DNSD_UDP_MAX];
	size_t size = dns_query(query, wire + 2);
	uint64_t before = dnsd->counts.udp + dnsd->counts.tcp;
	struct pollfd client = { socket(AF_INET, tcp ? SOCK_STREAM : SOCK_DGRAM, 0), POLLIN, 0 };
	size_t waiting = dnsd->forward->n_clients;
	const char *address;
	ssize_t got = -1;

	knot_wire_write_u16(wire, (uint16_t)size);
	if (connect(client.fd, (const struct sockaddr *)&to->socket, to->length) < 0 ||
	    send(client.fd, tcp ? wire : wire + 2, tcp ? size + 2 : size, 0) < 0)
		abort();
	serve(before);
	if (str_starts(name, "nix."))
		answer_last();
	while (sd_event_run(dnsd->loop, 0) > 0)
		;
	/* A question that an upstream has not answered has no answer yet. */
	if (dnsd->forward->n_clients == waiting && poll(&client, 1, PATIENCE_MS) > 0)
		got = recv(client.fd, tcp ? wire : wire + 2, sizeof(wire) - 2, 0);
	close(client.fd);
	if (got < 0)
		return xstrdup("nothing");
	text = dns_text(wire + 2, (size_t)got - (tcp ? 2 : 0));
	address = strstr(text, " A ");
	return address ? xstrndup(address + 3, strcspn(address + 3, ", +"))
		       : xstrndup(text, strcspn(text, " "));
}

/* Sends a query over UDP, and does not wait for the answer. */
static void send_query(const char *name)
{
	_cleanup_free_ char *query = xasprintf("%s A", name);
	_cleanup_close_ int fd = socket(AF_INET, SOCK_DGRAM, 0);
	uint8_t wire[DNSD_UDP_MAX];
	size_t size = dns_query(query, wire);

	if (sendto(fd, wire, size, 0, (const struct sockaddr *)&places[0].socket,
		   places[0].length) < 0)
		abort();
}

/* --- dnsd */

static struct dnsd_config config;

static void begin(void)
{
	process.loop = NULL;
	if (sd_event_new(&process.loop) < 0)
		abort();
	dnsd = dnsd_new(&process, &config);
	if (dnsd_start(dnsd) < 0)
		abort();
}

static void end(void)
{
	dnsd_free(steal(dnsd));
	sd_event_unref(process.loop);
}

static void pass(uint64_t usec)
{
	uint64_t until = fake_now + usec;

	while (fake_earliest() && fake_earliest()->at <= until)
		fake_tick();
	fake_now = until;
}

static uint64_t sequence;

static void put(const char *subject, const char *data)
{
	store.ops->entry(subject, ++sequence, data, data ? strlen(data) : 0, store.userdata);
}

/* Entries: `member LAST` (m1 has 10.101.LAST.0/24), `head NS REVISION FACTS` (its service web has
 * the instance a), `facts NS ADDRESS`, `bad SUBJECT`, `gone SUBJECT`. */
static bool put_entry(const char *verb, char **words)
{
	_cleanup_free_ char *subject = NULL, *data = NULL;

	if (streq(verb, "member")) {
		subject = xstrdup("ployz.v1.intent.member.m1");
		data = xasprintf("{\"id\":\"m1\",\"life_cycle\":\"active\","
				 "\"subnet\":\"10.101.%s.0/24\"}",
				 words[0]);
	} else if (streq(verb, "head")) {
		subject = xasprintf("ployz.v1.intent.namespace.%s", words[0]);
		data = xasprintf(
			"{\"namespace\":\"%s\",\"revision\":%s,\"deploy\":\"d%s\","
			"\"generation\":1,\"facts\":%s,\"services\":[{\"name\":\"web\","
			"\"slots\":[{\"slot\":0,\"instance\":\"%s\",\"machine\":\"m1\"}]}]}",
			words[0], words[1], words[1], words[2], words[1]);
	} else if (streq(verb, "facts")) {
		subject = xasprintf("ployz.v1.facts.m1.%s", words[0]);
		data = xasprintf(
			"{\"machine\":\"m1\",\"namespace\":\"%s\",\"instances\":[{\"id\":"
			"\"1\",\"namespace\":\"%s\",\"service\":\"web\",\"slot\":0,"
			"\"state\":\"ready\",\"address\":\"%s\"},{\"id\":\"2\",\"namespace\":"
			"\"%s\",\"service\":\"web\",\"slot\":0,\"state\":\"ready\","
			"\"address\":\"%s\"}]}",
			words[0], words[0], words[1], words[0], words[2] ? words[2] : "");
	} else if (streq(verb, "bad") || streq(verb, "gone")) {
		subject = xasprintf("ployz.v1.%s", words[0]);
		data = *verb == 'b' ? xstrdup("{") : NULL;
	} else {
		return false;
	}
	put(subject, data);
	return true;
}

static json_t *watermark_of(char **words)
{
	return json_pack("{s:I, s:I, s:I}", "generation", (json_int_t)atoll(words[0]), "intent",
			 (json_int_t)atoll(words[1]), "facts", (json_int_t)atoll(words[2]));
}

/* Requests: `confirm NAME NS GENERATION INTENT FACTS`, `resolve NAME TYPE [NS]`, `status KEY…`. */
static bool send_request(const char *verb, char **words, struct strbuf *said)
{
	if (streq(verb, "confirm")) {
		request(SUBJECT_DNSD_APPLIED, words[0],
			json_pack("{s:s, s:o}", "namespace", words[1], "wanted",
				  watermark_of(words + 2)));
	} else if (streq(verb, "resolve")) {
		request(SUBJECT_DNSD_RESOLVE, words[0],
			json_pack("{s:s, s:s*, s:s*}", "name", words[0], "type", words[1],
				  "namespace", words[1] ? words[2] : NULL));
	} else if (streq(verb, "status")) {
		_cleanup_json_ json_t *json = status_fn(dnsd);

		json_object_set_new(json, "problems", problems_found(&dnsd_health));
		for (; *words; words++) {
			char *text = json_dumps(json_object_get(json, *words),
						JSON_ENCODE_ANY | JSON_COMPACT);

			strbuf_printf(said, "%s%s", said->size ? "; " : "", text ? text : "none");
			free(text);
		}
	} else {
		return false;
	}
	return true;
}

static void say(struct strbuf *said, const char *text)
{
	strbuf_printf(said, "%s%s", said->size ? "; " : "", text ? text : "");
}

/* Others: `reach` and `lose` (m1), `settle GENERATION INTENT FACTS`, `fresh`, `stale`, `saved`
 * (waits for the disk), `file` (its first line), `away` and `back` (of the state directory),
 * `damage`, `spoil` (an entry), `restart [unconnected]`, `connect`, `bus` (it does not answer),
 * `wait MS`, `ask NAME`, `tcp NAME`, `send NAME`, `queries` (read over UDP), `refuse ADDRESS
 * ERRNO`, `allow`, `bound`, `sockets` (of the listeners 1 to 3), `log`, `followed`, `expected`,
 * `activity`, `crowd N`, `loops` (the first upstream does). The output of each command ends with
 * the requests that were answered. */
static void command(const char *text, struct strbuf *said)
{
	_cleanup_(strv_freep) char **words = strv_split(text, " ");
	const char *verb = words[0];

	if (put_entry(verb, words + 1) || send_request(verb, words + 1, said)) {
		;
	} else if (streq(verb, "settle")) {
		const struct watermark applied = { atoll(words[1]), atoll(words[2]),
						   atoll(words[3]) };

		store.ops->settled(&applied, store.userdata);
	} else if (streq(verb, "reach") || streq(verb, "lose")) {
		observe("m1", *verb == 'r');
	} else if (streq(verb, "fresh") || streq(verb, "stale")) {
		store.stale_since = streq(verb, "stale") ? time_now_usec() : 0;
		store.ops->stale(store.stale_since != 0, store.userdata);
	} else if (streq(verb, "rewind") || streq(verb, "accept")) {
		store.contradiction = streq(verb, "rewind") ? "entries are missing" : NULL;
	} else if (streq(verb, "saved")) {
		while (save_is_running(dnsd->save))
			sd_event_run(dnsd->loop, UINT64_MAX);
	} else if (streq(verb, "file")) {
		_cleanup_free_ char *view = NULL;

		if (file_read("state/view", 1 << 20, &view, NULL) == 0)
			view[strcspn(view, "\n")] = '\0';
		say(said, view ? view : "none");
	} else if (streq(verb, "away") || streq(verb, "back")) {
		if (rename(*verb == 'a' ? "state" : "gone", *verb == 'a' ? "gone" : "state") < 0)
			abort();
	} else if (streq(verb, "damage") || streq(verb, "spoil")) {
		const char *view = *verb == 'd' ? "x"
						: "ployz-dnsd-view 1 1 2 1 1\n\n"
						  "ployz.v1.intent.namespace.shop 1\n{\nend\n";

		if (file_write_atomic("state/view", view, strlen(view), 0600) < 0)
			abort();
	} else if (streq(verb, "restart")) {
		end();
		begin();
		if (!words[1])
			dnsd_connect(dnsd);
	} else if (streq(verb, "connect")) {
		dnsd_connect(dnsd);
	} else if (streq(verb, "bus")) {
		say(said, confirmation_serve_stored(dnsd, "no bus") ? "serves" : "waits");
	} else if (streq(verb, "wait")) {
		pass(strtoull(words[1], NULL, 10) * MS);
	} else if (streq(verb, "ask") || streq(verb, "tcp")) {
		_cleanup_free_ char *got = ask(words[1], *verb == 't');

		say(said, got);
	} else if (streq(verb, "send")) {
		send_query(words[1]);
	} else if (streq(verb, "queries")) {
		while (sd_event_run(dnsd->loop, 0) > 0)
			;
		say(said, "");
		strbuf_printf(said, "%llu", (unsigned long long)dnsd->counts.udp);
	} else if (streq(verb, "refuse")) {
		static char address[64];

		snprintf(address, sizeof(address), "%s", words[1]);
		refused = address;
		refusal = atoi(words[2]);
	} else if (streq(verb, "allow")) {
		refused = NULL;
	} else if (streq(verb, "bound") || streq(verb, "log")) {
		struct strbuf *from = *verb == 'b' ? &bound : &logged;

		say(said, from->text);
		strbuf_clear(from);
	} else if (streq(verb, "followed")) {
		say(said, followed.text);
	} else if (streq(verb, "expected")) {
		say(said, expected.text);
	} else if (streq(verb, "activity")) {
		say(said, status_text);
	} else if (streq(verb, "loops")) {
		dnsd->forward->upstreams[0].loops = true;
	} else if (streq(verb, "sockets")) {
		say(said, "");
		for (uint64_t id = 1; id <= 3; id++)
			strbuf_puts(said, listen_socket(dnsd, id) < 0 ? "-" : "+");
	} else if (streq(verb, "crowd")) {
		for (int i = 0; i < atoi(words[1]); i++)
			command("confirm x shop 1 99 99", said);
	} else {
		abort();
	}
	if (answers.size)
		say(said, answers.text);
	strbuf_clear(&answers);
}

#define SHOP \
	"member 7; head shop 1 0; facts shop 10.101.7.10 10.101.7.11; settle 1 2 1; fresh; log; "
#define LOADED "listening on 10.101.7.1:53; "
#define WEB "web.shop.ployz.internal"

static const struct {
	const char *what, *script, *expected;
} rows[] = {
	/* the store */
	{ "what dnsd follows", "followed",
	  "ployz.v1.intent.namespace.* ployz.v1.intent.member.* ployz.v1.facts.*.* of m1, served "
	  "generation 0, intent 0, facts 0, seen nothing" },
	{ "before the zone is loaded nothing is denied",
	  "ask " WEB "; ask localhost; stale; activity; resolve " WEB "; status serving namespaces",
	  "SERVFAIL; 127.0.0.1; waiting for the store; " WEB
	  " SERVFAIL (the zone is not loaded yet) stale at 0/0/0; \"nothing\"; 0" },
	{ "entries count when they have settled",
	  "member 7; head shop 1 0; facts shop 10.101.7.10; ask " WEB "; settle 1 2 1; ask " WEB
	  "; tcp " WEB "; activity; fresh; activity",
	  "SERVFAIL; 10.101.7.10; 10.101.7.10; 1 namespaces, generation 1, intent 2, facts 1, "
	  "stale; 1 namespaces, generation 1, intent 2, facts 1" },
	{ "also for questions that were answered before",
	  SHOP "ask " WEB "; facts shop 10.101.7.20; settle 1 2 2; ask " WEB,
	  LOADED "10.101.7.10; 10.101.7.20" },
	{ "a head waits for its facts",
	  SHOP "head shop 2 3; settle 1 3 1; ask " WEB "; settle 1 3 3; ask " WEB,
	  LOADED "10.101.7.10; 10.101.7.11" },
	{ "an entry that cannot be decoded leaves the one before",
	  SHOP "bad intent.namespace.shop; settle 1 3 1; ask " WEB "; log; status problems",
	  LOADED
	  "10.101.7.10; cannot decode entry 4 on ployz.v1.intent.namespace.shop: not valid JSON at "
	  "line 1, column 1: string or '}' expected near end of file; serving its last good entry; "
	  "[\"cannot decode entry 4 on ployz.v1.intent.namespace.shop: not valid JSON at line 1, "
	  "column 1: string or '}' expected near end of file; serving its last good entry\"]" },
	{ "what is gone is gone", SHOP "gone intent.namespace.shop; settle 1 3 1; ask " WEB,
	  LOADED "NXDOMAIN" },
	{ "status",
	  SHOP "ask " WEB "; ask " WEB "; tcp a.org; status log serving stored namespaces problems "
	       "listening upstreams upstream_errors connections pending deferred "
	       "confirmations counts",
	  LOADED "10.101.7.10; 10.101.7.10; nothing; "
		 "{\"subjects\":7,\"applied\":{\"generation\":1,\"intent\":2,\"facts\":1}}; "
		 "\"projection\"; {\"generation\":0,\"intent\":0,\"facts\":0}; 1; []; "
		 "[\"127.0.0.1:5353\",\"10.101.7.1:53\"]; [\"192.0.2.1:53\",\"192.0.2.2:53\"]; {}; "
		 "1; 1; 0; 0; "
		 "{\"udp\":2,\"tcp\":1,\"answered\":2,\"forwarded\":1,\"cached\":0,\"joined\":0,"
		 "\"failed\":0,\"dropped\":0,\"limited\":0}" },

	{ "other names are forwarded, and answered when an upstream has",
	  "ask a.org; ask nix.org; tcp nix.com; ask nix.org; status pending",
	  "nothing; NXDOMAIN; NXDOMAIN; NXDOMAIN; 1" },
	{ "upstreams that do not answer, or send questions back",
	  "status upstream_errors; wait 900; status upstream_errors; loops; status upstream_errors "
	  "upstreams",
	  "{}; {\"192.0.2.1:53\":\"does not answer\",\"192.0.2.2:53\":\"does not answer\"}; "
	  "{\"192.0.2.1:53\":\"forwarding loop\",\"192.0.2.2:53\":\"does not answer\"}; "
	  "[\"192.0.2.1:53\",\"192.0.2.2:53\"]" },

	{ "upstreams that have never answered are no problem, unless one sends questions back",
	  SHOP "wait 900; status problems; loops; status problems",
	  LOADED "[]; [\"containers cannot resolve names outside ployz.internal: no upstream "
		 "resolver answers; correct /etc/resolv.conf, or set `forward`\"]" },

	/* confirmation */
	{ "a view is stored before it is confirmed",
	  SHOP "file; confirm a shop 1 2 1; expected; saved; file; status stored",
	  LOADED "none; generation 1, intent 2, facts 1; a 1/2/1; ployz-dnsd-view 1 1 2 1 3; "
		 "{\"generation\":1,\"intent\":2,\"facts\":1}" },
	{ "then it is confirmed at once, and so is an earlier one",
	  SHOP "confirm a shop 1 2 1; saved; confirm b shop 1 2 1; confirm c shop 1 1 0",
	  LOADED "a 1/2/1; b 1/2/1; c 1/2/1" },
	{ "as stale when it is", SHOP "confirm a shop 1 2 1; saved; stale; confirm b shop 1 2 1",
	  LOADED "a 1/2/1; b 1/2/1 stale" },
	{ "a request waits for entries that have not arrived",
	  SHOP "confirm a shop 1 3 1; confirm b shop 1 2 2; status confirmations; head shop 2 1; "
	       "settle 1 3 1; saved; facts shop 10.101.7.10; settle 1 3 2; saved",
	  LOADED "2; a 1/3/1; b 1/3/2" },
	{ "and for a head that waits for its facts; other namespaces do not",
	  SHOP "head shop 2 2; settle 1 3 1; confirm a shop 1 3 2; confirm b blog 1 3 1; saved; "
	       "settle 1 3 2; saved",
	  LOADED "b 1/3/1; a 1/3/2" },
	{ "nor are later ones, which need another write",
	  SHOP "away; confirm a shop 1 2 1; facts shop 10.101.7.10; settle 1 2 2; "
	       "confirm b shop 1 2 2; saved; back",
	  LOADED
	  "a FAILED: cannot store the view in state/view: No such file or directory; make sure "
	  "that the directory is writable and has free space, then repeat the command, b FAILED: "
	  "cannot store the view in state/view: No such file or directory; make sure that the "
	  "directory is writable and has free space, then repeat the command" },
	{ "also when only the head was asked for",
	  SHOP "head shop 2 2; settle 1 3 1; confirm a shop 1 3 1; confirm b blog 1 3 1; saved; "
	       "settle 1 3 2; saved",
	  LOADED "b 1/3/1; a 1/3/1" },
	{ "entries that arrive while a view is stored are stored after it",
	  SHOP
	  "confirm a shop 1 2 1; head shop 2 1; settle 1 3 1; confirm b shop 1 3 1; saved; file",
	  LOADED "a 1/2/1, b 1/3/1; ployz-dnsd-view 1 1 3 1 3" },
	{ "nothing is stored between two entries that belong together",
	  SHOP "head shop 2 1; confirm a shop 1 2 1; saved; file; settle 1 3 1; saved; file",
	  LOADED "none; a 1/3/1; ployz-dnsd-view 1 1 3 1 3" },
	{ "another watermark of the same entries needs no second file",
	  SHOP "confirm a shop 1 2 1; saved; settle 1 5 5; confirm b shop 1 5 5; file",
	  LOADED "a 1/2/1; b 1/5/5; ployz-dnsd-view 1 1 2 1 3" },
	{ "one of another generation does",
	  SHOP "confirm a shop 1 2 1; saved; settle 2 2 1; confirm b shop 2 2 1; saved; file",
	  LOADED "a 1/2/1; b 2/2/1; ployz-dnsd-view 1 2 2 1 3" },
	{ "a generation that has passed is refused, one that has not come waits",
	  SHOP "confirm a shop 0 2 1; confirm b shop 2 2 1",
	  LOADED "a NOT_READY: cannot confirm generation 0, intent 2, facts 1: the store is "
		 "already at generation 1; repeat the command" },
	{ "an entry that is held back is named for its namespace",
	  SHOP "bad facts.m1.shop; settle 1 2 2; confirm a shop 1 2 2; saved; confirm b blog 1 2 2",
	  LOADED "a 1/2/2 held: entry 4 on ployz.v1.facts.m1.shop: not valid JSON at line 1, "
		 "column 1: string or '}' expected near end of file; b 1/2/2" },
	{ "a view that the store contradicts confirms nothing",
	  SHOP "rewind; confirm a shop 1 1 1; saved; accept; confirm b shop 1 2 1",
	  LOADED "a 1/2/1 held: entries are missing; b 1/2/1" },
	{ "a view that cannot be stored is not confirmed, until it can",
	  SHOP "away; confirm a shop 1 2 1; confirm b shop 1 3 1; saved; log; back; "
	       "confirm c shop 1 2 1; saved; head shop 2 1; settle 1 3 1; saved; file",
	  LOADED
	  "a FAILED: cannot store the view in state/view: No such file or directory; make sure "
	  "that the directory is writable and has free space, then repeat the command; cannot "
	  "store the view in state/view; c 1/2/1; b 1/3/1; ployz-dnsd-view 1 1 3 1 3" },
	{ "256 requests wait; one more replaces the oldest",
	  SHOP "confirm a shop 1 9 9; crowd 255; status confirmations; confirm b shop 1 9 9; "
	       "status confirmations",
	  LOADED "256; a NOT_READY: cannot wait for generation 1, intent 9, facts 9: 256 newer "
		 "requests are waiting; repeat the command; 256" },

	/* the stored view */
	{ "after a restart the stored view is served when nothing else has come for 2 s",
	  SHOP "confirm a shop 1 2 1; saved; restart; followed; log; send " WEB
	       "; wait 1999; queries; wait 1; queries; ask " WEB
	       "; log; activity; status serving; bus",
	  LOADED "a 1/2/1; ployz.v1.intent.namespace.* ployz.v1.intent.member.* ployz.v1.facts.*.* "
		 "of m1, served generation 1, intent 2, facts 1, seen {\"a\":1}; listening on "
		 "127.0.0.1:5353; 0; 1; 10.101.7.10; cannot load the zone: neither the store "
		 "nor the local mirror answers; serving the stored view as of generation 1, intent "
		 "2, facts 1 | listening on 10.101.7.1:53; 1 namespaces, generation 1, intent 2, "
		 "facts 1, stale; \"stored view\"; serves" },
	{ "its watermark is confirmed, a later one is not",
	  SHOP "confirm a shop 1 2 1; saved; restart; confirm b shop 1 2 1; confirm c shop 1 3 1; "
	       "wait 2000; head shop 1 0; settle 1 3 1; saved",
	  LOADED "a 1/2/1; b 1/2/1 stale; c 1/3/1 stale" },
	{ "without a bus it is served at once",
	  SHOP "confirm a shop 1 2 1; saved; restart unconnected; log; bus; log; ask " WEB
	       "; connect; wait 5000; log",
	  LOADED "a 1/2/1; listening on 127.0.0.1:5353; serves; cannot load the zone: no bus; "
		 "serving the stored view as of generation 1, intent 2, facts 1 | listening on "
		 "10.101.7.1:53; 10.101.7.10; " },
	{ "the zone replaces it",
	  SHOP "confirm a shop 1 2 1; saved; restart; wait 2000; log; member 7; head "
	       "shop 2 0; facts shop 10.101.7.10 10.101.7.12; ask " WEB "; settle 1 3 1; ask " WEB
	       "; log; bus; wait 5000; status serving",
	  LOADED "a 1/2/1; listening on 127.0.0.1:5353 | cannot load the zone: neither the store "
		 "nor the local mirror answers; serving the stored view as of generation 1, intent "
		 "2, facts 1 | listening on 10.101.7.1:53; 10.101.7.10; 10.101.7.12; the zone is "
		 "loaded; the stored view is no longer served; serves; \"projection\"" },
	{ "a zone that is loaded in time needs none",
	  SHOP "confirm a shop 1 2 1; saved; restart; log; member 7; head shop 2 0; "
	       "facts shop 10.101.7.10 10.101.7.12; settle 1 3 1; log; wait 5000; ask " WEB "; log",
	  LOADED
	  "a 1/2/1; listening on 127.0.0.1:5353; listening on 10.101.7.1:53; 10.101.7.12; " },
	{ "its machine does not answer, and there is no other one",
	  SHOP "ask " WEB "; lose; ask " WEB "; resolve " WEB " A; status problems; facts shop "
	       "10.101.7.12; settle 1 3 2; ask " WEB "; reach; status problems",
	  LOADED "10.101.7.10; 10.101.7.10; " WEB " NOERROR [" WEB
		 ". 1 A 10.101.7.10] (web in shop, revision 1: 1 of 1 instances are ready; all of "
		 "their machines are unreachable, so the answer includes every instance) at 1/2/1; "
		 "[\"machine m1 unreachable: DNS answers omit its 1 ready instance if others are "
		 "available; run `ployzctl machine rtt m1`\"]; 10.101.7.12; []" },
	{ "without a stored view nothing is served", "wait 5000; log; bus; ask " WEB,
	  "waits; SERVFAIL" },
	{ "a damaged one is logged", "damage; restart; log; wait 2000; ask " WEB "; bus",
	  "listening on 127.0.0.1:5353 | cannot read the stored view in state/view; waiting for "
	  "the store or the local mirror; SERVFAIL; waits" },
	{ "the last good entry of one that cannot be decoded is in the stored view",
	  SHOP "confirm a shop 1 2 1; saved; restart; member 7; bad intent.namespace.shop; "
	       "facts shop 10.101.7.10; settle 1 3 1; ask " WEB "; confirm b shop 1 3 1; saved; "
	       "restart; wait 2000; ask " WEB,
	  LOADED "a 1/2/1; 10.101.7.10; b 1/3/1 stale held: entry 5 on "
		 "ployz.v1.intent.namespace.shop: not valid JSON at line 1, column 1: string or "
		 "'}' expected near end of file; 10.101.7.10" },
	{ "but not if a later one has come since",
	  SHOP "confirm a shop 1 2 1; saved; restart; member 7; head shop 2 0; "
	       "facts shop 10.101.7.10 10.101.7.11; settle 1 3 2; bad intent.namespace.shop; "
	       "settle 1 4 2; ask " WEB,
	  LOADED "a 1/2/1; 10.101.7.11" },
	{ "an entry of the stored view that cannot be decoded",
	  "spoil; restart; log; wait 2000; log; ask " WEB,
	  "listening on 127.0.0.1:5353; cannot decode entry 0 on ployz.v1.intent.namespace.shop: "
	  "not valid JSON at line 1, column 1: string or '}' expected near end of file in "
	  "state/view | cannot load the zone: neither the store nor the local mirror answers; "
	  "serving the stored view as of generation 1, intent 2, facts 1; SERVFAIL" },
	{ "so is the head before one that waits",
	  SHOP "confirm a shop 1 2 1; saved; restart; member 7; head shop 2 9; "
	       "facts shop 10.101.7.10 10.101.7.11; settle 1 3 2; ask " WEB
	       "; settle 1 3 9; ask " WEB,
	  LOADED "a 1/2/1; 10.101.7.10; 10.101.7.11" },

	/* addresses */
	{ "the bridge has the first address of the machine's subnet",
	  "bound; member 7; bound; settle 1 1 0; bound; status listening; sockets; settle 1 2 0; "
	  "bound",
	  "127.0.0.1:5353; ; 10.101.7.1:53 before it exists; "
	  "[\"127.0.0.1:5353\",\"10.101.7.1:53\"]; ++-; " },
	{ "another subnet replaces it",
	  SHOP "bound; sockets; member 8; settle 1 3 1; bound; status listening; sockets",
	  LOADED "127.0.0.1:5353 10.101.7.1:53 before it exists; ++-; 10.101.8.1:53 before it "
		 "exists; [\"127.0.0.1:5353\",\"10.101.8.1:53\"]; +-+" },
	{ "a view that is fresh before it has settled is no resolver yet", "fresh; status problems",
	  "[\"containers cannot resolve names: the zone is not loaded yet\"]" },
	{ "it is tried again every 5 s",
	  "refuse 10.101.7.1:53 98; member 7; settle 1 1 0; log; status problems; wait 4999; "
	  "allow; refuse 10.101.7.1:53 99; wait 1; log; wait 5000; log; allow; wait 5000; log; "
	  "status problems; wait 5000; log; bound",
	  "cannot listen on 10.101.7.1:53: another process is using this port; find the process "
	  "with `ss -lntup sport = 53`, then stop it or bind it to other addresses; retrying "
	  "every 5 s; [\"containers cannot resolve names: cannot listen on 10.101.7.1:53: another "
	  "process is using this port; find the process with `ss -lntup sport = 53`, then stop it "
	  "or bind it to other addresses\",\"the view of the store is stale: it is not loaded "
	  "yet\"]; "
	  "cannot listen on 10.101.7.1:53: this machine has no such address; set dns-listen to a "
	  "local address; "
	  "retrying every 5 s; ; listening on 10.101.7.1:53; [\"the view of the store is stale: it "
	  "is not "
	  "loaded yet\"]; ; 127.0.0.1:5353 10.101.7.1:53 before it exists" },
	{ "also when only TCP is refused",
	  "refuse +10.101.7.1:53 13; member 7; settle 1 1 0; log; allow; wait 5000; log; "
	  "status listening",
	  "cannot listen on 10.101.7.1:53: ports below 1024 need CAP_NET_BIND_SERVICE; start dnsd "
	  "through its systemd unit, or set a higher port with dns-listen; retrying every 5 s; "
	  "listening on 10.101.7.1:53; [\"127.0.0.1:5353\",\"10.101.7.1:53\"]" },

	/* resolve */
	{ "resolve: the answer and its reason",
	  SHOP "resolve " WEB "; resolve web A shop; resolve web A; resolve " WEB " TXT; "
	       "resolve a.org; resolve a..b; resolve " WEB " X",
	  LOADED
	  "web.shop.ployz.internal NOERROR [web.shop.ployz.internal. 1 A 10.101.7.10] (web in "
	  "shop, revision 1: 1 of 1 instances are ready) at 1/2/1; web NOERROR [web. 1 A "
	  "10.101.7.10] (web in shop, revision 1: 1 of 1 instances are ready) at 1/2/1; web "
	  "NXDOMAIN (a name without a namespace is resolved in the caller's namespace, but this "
	  "caller has none; use SERVICE.NAMESPACE.ployz.internal) at 1/2/1; "
	  "web.shop.ployz.internal NOERROR [web.shop.ployz.internal. 1 TXT \"deploy=d1\" "
	  "\"revision=1\" \"ready=1/1\"] (web in shop, revision 1: 1 of 1 instances are ready) at "
	  "1/2/1; a.org FORWARDED (forwarded: dnsd itself resolves only names such as "
	  "web.shop.ployz.internal) at 1/2/1; a..b INVALID: cannot resolve 'a..b': not a valid "
	  "domain "
	  "name; use labels of at most 63 bytes, separated by dots; "
	  "web.shop.ployz.internal INVALID: cannot resolve web.shop.ployz.internal: 'X' is not a "
	  "record type; use A, AAAA, SRV, TXT or PTR" },
};

/* --- the program */

int program_main(int argc, char **argv);

static int new_result, bus_result, loop_result;

int daemon_new(_unused_ const char *name, _unused_ const char *summary,
	       const struct config_row *options, _unused_ daemon_check_fn check, void *to, int argc,
	       char **argv, struct daemon **ret)
{
	int rest;

	config_init(options, to);
	if (config_arguments(options, to, argc, argv, &rest, NULL) < 0 || rest != argc)
		abort();
	process.loop = NULL;
	if (new_result > 0 && sd_event_new(&process.loop) < 0)
		abort();
	*ret = &process;
	return new_result;
}

int daemon_open_bus(struct daemon *daemon)
{
	strbuf_printf(&answers, "%s",
		      daemon->without_bus(daemon->without_bus_userdata) ? "serves, " : "waits, ");
	return bus_result;
}

int daemon_loop(_unused_ struct daemon *daemon)
{
	strbuf_printf(&answers, "%zu verbs, ", n_verbs);
	strbuf_puts(&answers, followed.size ? "follows" : "does not follow");
	return loop_result;
}

void daemon_free(struct daemon *daemon)
{
	sd_event_unref(daemon->loop);
}

/* Each process starts its address rotation at a random position. */
static void is_random(void)
{
	struct dnsd *one = dnsd_new(&process, &config), *other = dnsd_new(&process, &config);

	ok(memcmp(one->random, other->random, sizeof(one->random)) != 0,
	   "two processes do not choose the same addresses");
	dnsd_free(one);
	dnsd_free(other);
}

/* Its state directory has a view of an empty store. */
static void test_program(void)
{
	static const char view[] = "ployz-dnsd-view 1 1 2 1 0\n\nend\n";

	static const struct {
		const char *what, *listen, *refused;
		int refusal, created, bus, loop, exit;
		const char *expected; /* the trace and the log lines */
	} runs[] = {
		{ "a signal ends it", "127.0.0.1:5353", NULL, 0, 1, 1, 0, 0,
		  "serves, 3 verbs, follows: listening on 127.0.0.1:5353 | cannot load the zone: "
		  "the local bus does not answer; serving the stored view as of generation 1, "
		  "intent 2, facts 1" },
		{ "an error ends it", "127.0.0.1:5353", NULL, 0, 1, 1, -EIO, 1,
		  "serves, 3 verbs, follows: listening on 127.0.0.1:5353 | cannot load the zone: "
		  "the local bus does not answer; serving the stored view as of generation 1, "
		  "intent 2, facts 1" },
		{ "only its version was asked for", "127.0.0.1:5353", NULL, 0, 0, 1, 0, 0,
		  "nothing: " },
		{ "wrong options", "127.0.0.1:5353", NULL, 0, -EINVAL, 1, 0, 1, "nothing: " },
		{ "a signal while it waits for a bus", "127.0.0.1:5353", NULL, 0, 1, 0, 0, 0,
		  "serves, : listening on 127.0.0.1:5353 | cannot load the zone: the local bus "
		  "does not answer; serving the stored view as of generation 1, intent 2, facts "
		  "1" },
		{ "the bus refuses it", "127.0.0.1:5353", NULL, 0, 1, -EACCES, 0, 1,
		  "serves, : listening on 127.0.0.1:5353 | cannot load the zone: the local bus "
		  "does not answer; serving the stored view as of generation 1, intent 2, facts "
		  "1" },
		{ "IPv6, and the default port", "[::1]", NULL, 0, 1, 1, 0, 0,
		  "serves, 3 verbs, follows: listening on [::1]:53 | cannot load the zone: the "
		  "local bus does not answer; serving the stored view as of generation 1, intent "
		  "2, facts 1" },
		{ "a name", "localhost:53", NULL, 0, 1, 1, 0, 1,
		  "nothing: cannot listen on 'localhost:53': not a specific IP address; set "
		  "dns-listen to a value such as 127.0.0.1:53 or [::1]:53" },
		{ "every address", "0.0.0.0:53", NULL, 0, 1, 1, 0, 1,
		  "nothing: cannot listen on '0.0.0.0:53': not a specific IP address; set "
		  "dns-listen to a value such as 127.0.0.1:53 or [::1]:53" },
		{ "a port in use", "127.0.0.1:53", "127.0.0.1:53", EADDRINUSE, 1, 1, 0, 1,
		  "nothing: cannot listen on 127.0.0.1:53: another process is using this port; "
		  "stop that process, or set another address with dns-listen" },
		{ "over TCP", "127.0.0.1:53", "+127.0.0.1:53", EADDRINUSE, 1, 1, 0, 1,
		  "nothing: cannot listen on 127.0.0.1:53: another process is using this port; "
		  "stop that process, or set another address with dns-listen" },
		{ "another machine's address", "192.0.2.1", "192.0.2.1:53", EADDRNOTAVAIL, 1, 1, 0,
		  1,
		  "nothing: cannot listen on 192.0.2.1:53: this machine has no such address; "
		  "set dns-listen to a local address" },
		{ "a low port", "127.0.0.1:53", "127.0.0.1:53", EACCES, 1, 1, 0, 1,
		  "nothing: cannot listen on 127.0.0.1:53: ports below 1024 need "
		  "CAP_NET_BIND_SERVICE; start dnsd through its systemd unit, or set a higher port "
		  "with dns-listen" },
		{ "the same in another way", "127.0.0.1:53", "127.0.0.1:53", EPERM, 1, 1, 0, 1,
		  "nothing: cannot listen on 127.0.0.1:53: ports below 1024 need "
		  "CAP_NET_BIND_SERVICE; start dnsd through its systemd unit, or set a higher port "
		  "with dns-listen" },
		{ "anything else", "127.0.0.1:53", "127.0.0.1:53", EMFILE, 1, 1, 0, 1,
		  "nothing: cannot listen on 127.0.0.1:53: Too many open files" },
	};

	directory_make("state", 0700);
	if (file_write_atomic("state/view", view, strlen(view), 0600) < 0)
		abort();
	for (size_t i = 0; i < ARRAY_SIZE(runs); i++) {
		char *arguments[] = { (char *)"dnsd",	      (char *)"--forward",
				      (char *)"none",	      (char *)"--machine",
				      (char *)"m1",	      (char *)"--state",
				      (char *)"state",	      (char *)"--dns-listen",
				      (char *)runs[i].listen, NULL };
		_cleanup_free_ char *said = NULL;

		new_result = runs[i].created;
		bus_result = runs[i].bus;
		loop_result = runs[i].loop;
		refused = runs[i].refused;
		refusal = runs[i].refusal;
		strbuf_clear(&followed);
		strbuf_clear(&logged);
		n_verbs = 0;
		is_int(program_main((int)ARRAY_SIZE(arguments) - 1, arguments), runs[i].exit,
		       runs[i].what);
		said = xasprintf("%s: %s", answers.size ? answers.text : "nothing",
				 logged.size ? logged.text : "");
		is(said, runs[i].expected, runs[i].what);
		strbuf_clear(&answers);
		strbuf_clear(&bound);
		fake_loop_end();
	}
	refused = NULL;
	directory_remove("state");
}

static void *do_nothing(_unused_ void *argument)
{
	return NULL;
}

int main(void)
{
	static char *listen[] = { (char *)"127.0.0.1:5353", NULL },
		    *forward[] = { (char *)"192.0.2.1", (char *)"192.0.2.2", NULL };
	char directory[] = "/tmp/dnsd-serving.XXXXXX";
	pthread_t thread;

	blocks_begin();
	/* The C library never frees its allocations for the first thread. */
	if (pthread_create(&thread, NULL, do_nothing, NULL) != 0)
		return 1;
	pthread_join(thread, NULL);
	if (!mkdtemp(directory) || chdir(directory) < 0)
		return 1;
	fake_logged = on_log;
	config = (struct dnsd_config){ .daemon = { .machine = (char *)"m1",
						   .state = (char *)"state" },
				       .listen = listen,
				       .forward = forward };
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		long blocks = blocks_live;
		int files = files_open();
		_cleanup_(strv_freep) char **commands = strv_split(rows[i].script, ";");
		struct strbuf said = STRBUF_INIT;

		directory_make("state", 0700);
		sequence = 0;
		begin();
		dnsd_connect(dnsd);
		strbuf_clear(&logged);
		for (char **text = commands; *text; text++)
			if ((*text)[strspn(*text, " ")])
				command(*text + strspn(*text, " "), &said);
		is(said.text ? said.text : "", rows[i].expected, rows[i].what);
		end();
		refused = NULL;
		strbuf_clear(&answers);
		strbuf_clear(&bound);
		strbuf_clear(&said);
		strbuf_clear(&followed);
		strbuf_clear(&expected);
		strbuf_clear(&logged);
		free(steal(status_text));
		fake_loop_end();
		directory_remove("state");
		strv_free(steal(commands));
		if (blocks_live != blocks || files_open() != files)
			ok(false, "%s: left behind: %ld blocks of memory, %d files", rows[i].what,
			   blocks_live - blocks, files_open() - files);
	}
	is_random();
	test_program();
	strbuf_clear(&followed);
	strbuf_clear(&expected);
	strbuf_clear(&logged);
	free(status_text);
	if (chdir("/") == 0)
		rmdir(directory);
	return tap_done();
}
