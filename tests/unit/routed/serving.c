/* Tests what a complete routed serves and confirms while HAProxy, its master, the disk and ports
 * fail and recover. The store, HAProxy and the clock are faked; the files are real. */
#include "routed/routed.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include "tests/lib/blocks.h"

#include "tests/unit/fuzz/fake/log.h"
#include "tests/unit/fuzz/fake/loop.h"
#include "tests/lib/fake-calls.h"
#include "tests/lib/fake-haproxy.h"
#include "tests/lib/fake-observer.h"
#include "tests/tap.h"

#define MS 1000ull

static struct routed *routed;
static struct daemon process;
static struct strbuf logged;

static void say(struct strbuf *said, const char *text)
{
	strbuf_printf(said, "%s%s", said->size ? "; " : "", text ? text : "");
}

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
static bool has_member;			 /* routed has the record of m1 */
static struct strbuf followed, expected; /* the calls that routed has made */

struct projection *projection_new(_unused_ struct bus *bus,
				  const struct projection_options *options,
				  const struct projection_ops *ops, void *userdata)
{
	_cleanup_free_ char *served = watermark_text(&options->served);
	_cleanup_free_ char *intent = strv_join((char *const *)options->intent, " ");
	_cleanup_free_ char *facts = strv_join((char *const *)options->facts, " ");

	has_member = false;
	store = (struct projection){ .ops = ops, .userdata = userdata, .block = xmalloc(1) };
	strbuf_clear(&followed);
	strbuf_printf(&followed, "%s %s of %s, served %s, seen %s", intent, facts, options->machine,
		      served, options->seen ? options->seen : "nothing");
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

uint64_t projection_stale_since(const struct projection *projection)
{
	return projection->stale_since;
}

const char *projection_contradiction(const struct projection *projection)
{
	return projection->contradiction;
}

const char *projection_stale_step(_unused_ const struct projection *projection)
{
	return NULL;
}

const char *projection_stale_reason(_unused_ const struct projection *projection)
{
	return "no store answers";
}

json_t *projection_status(_unused_ const struct projection *projection)
{
	return json_pack("{s:i}", "subjects", 7);
}

/* --- requests */

static char *applied_text(const struct applied *applied)
{
	_cleanup_free_ char *unserved = strv_join(applied->unserved, " + ");

	return xasprintf("%lld/%lld/%lld%s%s%s%s%s", (long long)applied->applied.generation,
			 (long long)applied->applied.intent, (long long)applied->applied.facts,
			 applied->stale_since ? " stale" : "", applied->held ? " held: " : "",
			 applied->held ? applied->held : "", applied->unserved ? " without " : "",
			 applied->unserved ? unserved : "");
}

static char *routes_text(const struct route_list *list)
{
	struct strbuf text = STRBUF_INIT;

	strbuf_printf(&text, "%lld/%lld/%lld%s%s", (long long)list->applied.generation,
		      (long long)list->applied.intent, (long long)list->applied.facts,
		      list->stale_since ? " stale " : " ",
		      list->proxy_error ? list->proxy_error : "");
	for (size_t i = 0; i < list->n_routes; i++) {
		const struct route_view *route = &list->routes[i];

		strbuf_printf(&text, "[%s %s %s/%s:%s%s%s%s", route->key, route->kind, route->ns,
			      route->service, route->port, route->strip ? " strip" : "",
			      route->error ? " error: " : "", route->error ? route->error : "");
		for (size_t j = 0; j < route->n_servers; j++)
			strbuf_printf(&text, " <%s of %s at %s %s %lld>",
				      route->servers[j].instance, route->servers[j].machine,
				      route->servers[j].address,
				      route_server_state_names[route->servers[j].state],
				      (long long)route->servers[j].connections);
		strbuf_puts(&text, "]");
	}
	return strbuf_steal(&text);
}

void bus_call_ok(struct bus_call *call, const void *object)
{
	_cleanup_free_ char *text =
		call->subject == SUBJECT_ROUTED_ROUTES ? routes_text(object)
		: call->subject == SUBJECT_ROUTED_APPLIED
			? applied_text(object)
			: xasprintf("%lld left",
				    (long long)((const struct drained *)object)->connections);

	end_call(call, text);
}

/* --- ports */

static int busy_port, busy_error; /* 0: every port is free */

int bind(int fd, const struct sockaddr *address, socklen_t size)
{
	if (address->sa_family == AF_UNIX)
		return (int)syscall(SYS_bind, fd, address, size);
	errno = busy_error;
	return ntohs(address->sa_family == AF_INET6
			     ? ((const struct sockaddr_in6 *)address)->sin6_port
			     : ((const struct sockaddr_in *)address)->sin_port) == busy_port
		       ? -1
		       : 0;
}

int listen(int fd, int backlog)
{
	int domain = 0;
	socklen_t size = sizeof(domain);

	getsockopt(fd, SOL_SOCKET, SO_DOMAIN, &domain, &size);
	return domain == AF_UNIX ? (int)syscall(SYS_listen, fd, backlog) : 0;
}

/* Skips syncing: each table is written completely, and no test depends on its durability. */
int fsync(_unused_ int fd)
{
	return 0;
}

/* --- routed */

static struct routed_config config;

static void begin(void)
{
	routed = routed_new(&process, &config);
	if (routed_start(routed) < 0)
		abort();
	haproxy_answer();
}

static void end(void)
{
	routed_free(steal(routed));
}

static void pass(uint64_t usec)
{
	uint64_t until = fake_now + usec;

	while (fake_earliest() && fake_earliest()->at <= until) {
		fake_tick();
		haproxy_answer();
	}
	fake_now = until;
}

static uint64_t sequence;

static void put(const char *subject, json_t *json)
{
	_cleanup_free_ char *data = json ? json_text(json) : NULL;

	json_decref(json);
	store.ops->entry(subject, ++sequence, data, data ? strlen(data) : 0, store.userdata);
}

static json_t *route_json(const char *key)
{
	const char *slash = strchr(key, '/');
	_cleanup_free_ char *host = xstrndup(key, (size_t)(slash - key));

	if (streq(host, "tcp"))
		return json_pack("{s:s, s:s, s:s, s:i}", "key", key, "service", "web", "port",
				 "http", "listen", atoi(slash + 1));
	return json_pack("{s:s, s:s, s:s, s:s, s:s, s:b}", "key", key, "service", "web", "port",
			 "http", "host", host, "path", slash, "strip", slash[1] != '\0');
}

/* Its service web has one instance, NSREVISION. */
static json_t *head_json(char **words)
{
	_cleanup_free_ char *instance = xasprintf("%s%s", words[0], words[1]);
	json_t *routes = json_array();

	for (char **key = words + 2; *key; key++)
		json_array_append_new(routes, route_json(*key));
	return json_pack("{s:s, s:i, s:[{s:s, s:{s:{s:i}}, s:[{s:i, s:s, s:s}]}], s:o}",
			 "namespace", words[0], "revision", atoi(words[1]), "services", "name",
			 "web", "ports", "http", "port", 80, "slots", "slot", 0, "instance",
			 instance, "machine", "m1", "routes", routes);
}

/* INSTANCE=STATE[=N]…; an instance has the address 10.1.0.N, without it the last digit of its name.
 */
static json_t *facts_json(char **words)
{
	json_t *instances = json_array();

	for (char **word = words + 1; *word; word++) {
		_cleanup_(strv_freep) char **parts = strv_split(*word, "=");
		_cleanup_free_ char *address = xasprintf(
			"10.1.0.%s", parts[2] ? parts[2] : parts[0] + strlen(parts[0]) - 1);

		json_array_append_new(instances,
				      json_pack("{s:s, s:s, s:s, s:s, s:s}", "id", parts[0],
						"namespace", words[0], "service", "web", "state",
						parts[1], "address", address));
	}
	return json_pack("{s:s, s:s, s:o}", "machine", "m1", "namespace", words[0], "instances",
			 instances);
}

/* Entries: `claim NS KEY…`, `head NS REVISION KEY…`, `facts NS INSTANCE=STATE[=N]…`, `member
 * SUBNET` (of m1), `misplaced NS NS REVISION` (a head of another namespace), `bad SUBJECT`,
 * `gone SUBJECT`. */
static bool put_entry(const char *verb, char **words)
{
	_cleanup_free_ char *subject = NULL;

	if (streq(verb, "claim")) {
		for (char **key = words + 1; *key; key++) {
			_cleanup_free_ char *token = route_token(*key),
					    *of = subject_make(SUBJECT_ROUTE, token, NULL);

			put(of, json_pack("{s:s, s:s, s:s, s:i}", "key", *key, "namespace",
					  words[0], "deploy", "d", "epoch", 1));
		}
	} else if (streq(verb, "head")) {
		subject = subject_make(SUBJECT_NAMESPACE, words[0], NULL);
		put(subject, head_json(words));
	} else if (streq(verb, "facts")) {
		subject = subject_make(SUBJECT_INSTANCES, "m1", words[0]);
		put(subject, facts_json(words));
	} else if (streq(verb, "misplaced")) {
		subject = subject_make(SUBJECT_NAMESPACE, words[0], NULL);
		put(subject, head_json(words + 1));
	} else if (streq(verb, "member")) {
		has_member = true;
		put("ployz.v1.intent.member.m1",
		    json_pack("{s:s, s:s, s:s}", "id", "m1", "life_cycle", "active", "subnet",
			      words[0]));
	} else if (streq(verb, "bad") || streq(verb, "gone")) {
		subject = xasprintf("ployz.v1.%s", words[0]);
		put(subject, *verb == 'b' ? json_array() : NULL);
	} else {
		return false;
	}
	return true;
}

/* GENERATION INTENT FACTS, or everything up to the last entry. */
static struct watermark watermark_of(char **words)
{
	return words[0] ? (struct watermark){ atoll(words[0]), atoll(words[1]), atoll(words[2]) }
			: (struct watermark){ 1, (int64_t)sequence, (int64_t)sequence };
}

/* Requests: `confirm NAME NS [GENERATION INTENT FACTS]`, `drain NAME WAIT-MS INSTANCE…`, `routes`,
 * `status KEY…`. */
static bool send_request(const char *verb, char **words, struct strbuf *said)
{
	struct watermark wanted = watermark_of((char *[]){ NULL });

	if (streq(verb, "confirm")) {
		wanted = watermark_of(words + 2);
		request(SUBJECT_ROUTED_APPLIED, words[0],
			json_pack("{s:s, s:o}", "namespace", words[1], "wanted",
				  codec_encode(&watermark_schema, &wanted)));
	} else if (streq(verb, "drain")) {
		json_t *instances = json_array();

		for (char **word = words + 2; *word; word++)
			json_array_append_new(instances, json_string(*word));
		request(SUBJECT_ROUTED_DRAINED, words[0],
			json_pack("{s:o, s:o, s:i}", "instances", instances, "wanted",
				  codec_encode(&watermark_schema, &wanted), "wait_ms",
				  atoi(words[1])));
	} else if (streq(verb, "routes")) {
		request(SUBJECT_ROUTED_ROUTES, "routes", json_object());
	} else if (streq(verb, "status")) {
		_cleanup_json_ json_t *json = status_fn(routed);

		json_object_set_new(json, "problems", problems_found(&routed_health));
		for (; *words; words++) {
			char *text = json_dumps(json_object_get(json, *words),
						JSON_ENCODE_ANY | JSON_COMPACT);

			say(said, text ? text : "none");
			free(text);
		}
	} else {
		return false;
	}
	return true;
}

static const char *kept(const char *text)
{
	static char copies[4][64];
	static unsigned next;
	char *copy = copies[next++ % ARRAY_SIZE(copies)];

	snprintf(copy, sizeof(copies[0]), "%s", text);
	return copy;
}

/* HAProxy: `down` (it does not answer), `up`, `start` (another process, from the files), `hang`,
 * `go`, `one` (session ends), `master ERRNO`, `reload MODE`, `replace` (a reload takes effect),
 * `refuse TEXT`, `foreign COMMAND`, `allow`, `stopping`, `clients PLACE NUMBER`, `left PLACE
 * NUMBER` (of the older process), `unmap` (empties the map), `asked`, `reads` (of all servers,
 * since the last such command), `servers`. */
static bool change_haproxy(const char *verb, char **words, struct strbuf *said)
{
	if (streq(verb, "down") || streq(verb, "up")) {
		haproxy.error = *verb == 'd' ? -ECONNREFUSED : 0;
	} else if (streq(verb, "start")) {
		haproxy_start();
	} else if (streq(verb, "hang") || streq(verb, "go")) {
		haproxy.held = *verb == 'h';
	} else if (streq(verb, "one")) {
		session_answer();
	} else if (streq(verb, "master")) {
		haproxy.master_error = -atoi(words[0]);
	} else if (streq(verb, "reload")) {
		haproxy.reload = streq(words[0], "works")   ? RELOAD_WORKS
				 : streq(words[0], "waits") ? RELOAD_WAITS
							    : RELOAD_REFUSED;
	} else if (streq(verb, "replace")) {
		haproxy_replace();
	} else if (streq(verb, "refuse")) {
		haproxy.refuse = kept(words[0]);
	} else if (streq(verb, "foreign")) {
		haproxy.foreign = kept("show map");
	} else if (streq(verb, "allow")) {
		haproxy.refuse = haproxy.foreign = NULL;
	} else if (streq(verb, "stopping")) {
		haproxy.process.stopping = true;
	} else if (streq(verb, "clients") || streq(verb, "left")) {
		fake_server_find(*verb == 'c' ? &haproxy.process : &haproxy.older, words[0])
			->connections = atoi(words[1]);
	} else if (streq(verb, "unmap")) {
		strv_free(steal(haproxy.process.routes));
	} else if (streq(verb, "reads")) {
		say(said, "");
		strbuf_printf(said, "%lld reads", (long long)haproxy.reads);
		haproxy.reads = 0;
	} else if (streq(verb, "asked")) {
		say(said, haproxy.asked.text);
		strbuf_clear(&haproxy.asked);
	} else if (streq(verb, "servers")) {
		say(said, "");
		for (size_t i = 0; i < haproxy.process.n_servers; i++)
			strbuf_printf(said, "%s%s/%s %s", i ? ", " : "",
				      haproxy.process.servers[i].backend,
				      haproxy.process.servers[i].name,
				      haproxy.process.servers[i].state);
	} else {
		return false;
	}
	return true;
}

/* The value of the first entry with this key, which is the one that counts. */
static const char *served(const char *key)
{
	for (char **route = haproxy.process.routes; route && *route; route++)
		if (str_starts(*route, key) && (*route)[strlen(key)] == ' ')
			return *route + strlen(key) + 1;
	return "none";
}

/* `reach` and `lose` (m1), `settle [GENERATION INTENT FACTS]`, `stale`, `fresh`, `wait MS`,
 * `restart`, `away DIRECTORY`, `back DIRECTORY`, `file` (of the saved table: its watermark and what
 * it has seen), `damage` (it), `busy PORT [ERRNO]`, `log`, `quiet` (forgets `asked` and `log`),
 * `served KEY` (its value in HAProxy), `followed`, `expected`, `activity`, `crowd VERB N`, `poll`
 * (when the next timer expires). */
static void command(const char *text, struct strbuf *said)
{
	_cleanup_(strv_freep) char **words = strv_split(text, " ");
	const char *verb = words[0];

	if (put_entry(verb, words + 1) || send_request(verb, words + 1, said) ||
	    change_haproxy(verb, words + 1, said)) {
		;
	} else if (streq(verb, "settle")) {
		const struct watermark applied = watermark_of(words + 1);
		static const char member[] = "{\"id\":\"m1\",\"life_cycle\":\"active\"}";

		if (!has_member)
			store.ops->entry("ployz.v1.intent.member.m1", 1, member, strlen(member),
					 store.userdata);
		has_member = true;
		store.ops->settled(&applied, store.userdata);
	} else if (streq(verb, "reach") || streq(verb, "lose")) {
		observe("m1", *verb == 'r');
	} else if (streq(verb, "stale") || streq(verb, "fresh")) {
		store.stale_since = *verb == 's' ? time_now_usec() : 0;
	} else if (streq(verb, "rewind") || streq(verb, "accept")) {
		store.contradiction = streq(verb, "rewind") ? "entries are missing" : NULL;
	} else if (streq(verb, "wait")) {
		pass(strtoull(words[1], NULL, 10) * MS);
	} else if (streq(verb, "restart")) {
		end();
		begin();
	} else if (streq(verb, "away") || streq(verb, "back")) {
		_cleanup_free_ char *moved = xasprintf("%s.away", words[1]);

		if (rename(*verb == 'a' ? words[1] : moved, *verb == 'a' ? moved : words[1]) < 0)
			abort();
	} else if (streq(verb, "file")) {
		_cleanup_json_ json_t *json = json_load_file("state/table.json", 0, NULL);
		_cleanup_free_ char *watermark =
			json ? json_text(json_object_get(json, "watermark")) : NULL;

		say(said, watermark ? watermark : "none");
	} else if (streq(verb, "damage")) {
		if (file_write_atomic("state/table.json", "{", 1, 0600) < 0)
			abort();
	} else if (streq(verb, "busy")) {
		busy_port = atoi(words[1]);
		busy_error = words[2] ? atoi(words[2]) : EADDRINUSE;
	} else if (streq(verb, "log")) {
		say(said, logged.text);
		strbuf_clear(&logged);
	} else if (streq(verb, "quiet")) {
		strbuf_clear(&haproxy.asked);
		strbuf_clear(&logged);
	} else if (streq(verb, "served")) {
		say(said, served(words[1]));
	} else if (streq(verb, "followed")) {
		say(said, followed.text);
	} else if (streq(verb, "expected")) {
		say(said, expected.text);
	} else if (streq(verb, "activity")) {
		say(said, status_text);
	} else if (streq(verb, "crowd")) {
		for (int i = 0; i < atoi(words[2]); i++)
			command(*words[1] == 'c' ? "confirm crowd shop 1 99 99"
						 : "drain crowd 9000 shop1",
				said);
	} else if (streq(verb, "poll")) {
		strbuf_printf(said, "%s%llu ms", said->size ? "; " : "",
			      (unsigned long long)(fake_earliest()->at - fake_now) / MS);
	} else {
		printf("Bail out! unknown command %s\n", text);
		exit(1);
	}
	haproxy_answer();
	if (answers.size)
		say(said, answers.text);
	strbuf_clear(&answers);
}

#define SHOP "claim shop h.test; facts shop shop1=ready; head shop 1 h.test/; settle; "
#define TWENTY(s) s s s s s s s s s s s s s s s s s s s s
#define SHOP_QUIET SHOP "quiet; "
#define ADD_SHOP2                                                                           \
	"add server p1/shop2 10.1.0.2:80 pool-purge-delay 5s pool-max-conn -1, set server " \
	"p1/shop2 state ready"

static const struct {
	const char *what, *script, *expected;
} rows[] = {
	/* the store */
	{ "what routed follows", "followed",
	  "ployz.v1.intent.namespace.* ployz.v1.intent.route.* ployz.v1.intent.member.* "
	  "ployz.v1.intent.pause.* "
	  "ployz.v1.intent.region.* ployz.v1.intent.gateway.trust "
	  "ployz.v1.facts.*.* of m1, served generation 0, intent 0, facts 0, seen nothing" },
	{ "the first route of the first view", SHOP "asked; confirm a shop; routes; activity; log",
	  "add server p1/shop1 10.1.0.1:80 pool-purge-delay 5s pool-max-conn -1, set server "
	  "p1/shop1 state ready, add map run/haproxy-routes.map h.test/ p1|raw|shop/web/http, del "
	  "map run/haproxy-routes.map gateway@unready; a "
	  "1/3/3; routes 1/3/3 [h.test/ http shop/web:http <shop1 of m1 at 10.1.0.1:80 ready 0>]; "
	  "1 routes, as of intent 3, facts 3; found HAProxy 2.6.12, process 1" },
	{ "a view without a difference",
	  SHOP_QUIET "settle; asked; activity; confirm a shop; status applied",
	  "1 routes, as of intent 3, facts 3; a 1/3/3; "
	  "{\"generation\":1,\"intent\":3,\"facts\":3}" },
	{ "status", SHOP "status log applied routes haproxy problems held unserved",
	  "{\"subjects\":7}; {\"generation\":1,\"intent\":3,\"facts\":3}; 1; "
	  "{\"answers\":true,\"pid\":1,\"version\":\"2.6.12\",\"uptime_s\":0,\"reloads\":0}; []; "
	  "[]; []" },
	{ "before the view is complete HAProxy is only read",
	  "claim shop h.test; facts shop shop1=ready; head shop 1 h.test/; wait 3000; asked; "
	  "routes; confirm a shop; drain b 0 x; file; settle; asked; file",
	  "routes 0/0/0 ; b NOT_READY: cannot confirm generation 1, intent 3, facts 3: the gateway "
	  "has applied nothing yet; check the gateway with `ployzctl status`, then retry; none; a "
	  "1/3/3; add server p1/shop1 10.1.0.1:80 pool-purge-delay 5s pool-max-conn -1, set server "
	  "p1/shop1 state ready, add map run/haproxy-routes.map h.test/ p1|raw|shop/web/http, del "
	  "map run/haproxy-routes.map gateway@unready; "
	  "{\"generation\":1,\"intent\":3,\"facts\":3}" },
	{ "a partial view changes nothing",
	  SHOP "busy 5432; claim shop tcp/5432; head shop 1 h.test/ tcp/5432; settle; quiet; gone "
	       "intent.namespace.shop; busy 0; wait 2000; asked; settle; asked; log",
	  "del map run/haproxy-routes.map h.test/, set server p1/shop1 state drain, set server "
	  "p1/shop1 state maint; " },
	{ "a view that the store contradicts confirms nothing",
	  SHOP_QUIET "rewind; confirm a shop; accept; confirm b shop",
	  "a 1/3/3 held: entries are missing; b 1/3/3" },
	{ "an entry that cannot be decoded",
	  SHOP_QUIET "bad intent.namespace.shop; settle; log; confirm a shop; confirm b blog; "
		     "status problems held unserved",
	  "cannot decode entry 4 on ployz.v1.intent.namespace.shop: must be an object, not a list; "
	  "serving its last good entry; a 1/3/3 held: entry 4 on ployz.v1.intent.namespace.shop: "
	  "must be an object, not a list; b 1/4/4; [\"cannot decode entry 4 on "
	  "ployz.v1.intent.namespace.shop: must be an object, not a list; serving its last good "
	  "entry\"]; [\"cannot decode entry 4 on ployz.v1.intent.namespace.shop: must be an "
	  "object, not a list; serving its last good entry\"]; []" },
	{ "nor does one of another namespace count",
	  SHOP "wait 1000; quiet; misplaced shop a 2; settle; log; asked",
	  "cannot decode entry 4 on ployz.v1.intent.namespace.shop: its content does not match its "
	  "subject; serving its last good entry; " },
	{ "a route without a claim",
	  "facts shop shop1=ready; head shop 1 h.test/; settle; asked; confirm a shop; confirm b "
	  "blog; routes; status problems held unserved",
	  "del map run/haproxy-routes.map gateway@unready; a 1/2/2 without h.test/: no namespace "
	  "has claimed h.test; deploy shop again; b 1/2/2; "
	  "routes 1/2/2 [h.test/ http shop/web:http error: no namespace has claimed h.test; deploy "
	  "shop again]; [\"route h.test/ of shop/web not served by the gateway: no namespace has "
	  "claimed h.test; deploy shop again\"]; []; [\"h.test/ of shop/web is not served: no "
	  "namespace has claimed h.test; deploy shop again\"]" },
	{ "a route that changes at once after the first view",
	  SHOP_QUIET "claim shop h.test/api; head shop 2 h.test/ h.test/api; facts shop "
		     "shop2=ready; settle; served h.test/; served h.test/api/; routes",
	  "p1|0|shop/web/http; p1|1|shop/web/http; routes 1/6/6 [h.test/ http shop/web:http <shop2 "
	  "of m1 at 10.1.0.2:80 ready 0>][h.test/api http shop/web:http strip <shop2 of m1 at "
	  "10.1.0.2:80 ready 0>]" },
	{ "a service that comes at once after the first view has its own backend",
	  SHOP_QUIET "claim a a.test; facts a a2=ready; head a 2 a.test/; settle; served h.test/; "
		     "served a.test/; servers",
	  "p1|raw|shop/web/http; p2|raw|a/web/http; p1/shop1 ready, p2/a2 ready" },
	{ "also one that comes while HAProxy gets the one before",
	  SHOP_QUIET "wait 1000; hang; claim b b.test; facts b b1=ready; head b 1 b.test/; settle; "
		     "one; claim a a.test; facts a a2=ready; head a 2 a.test/; settle; go; served "
		     "h.test/; served b.test/; served a.test/; servers",
	  "p1|raw|shop/web/http; p2|raw|b/web/http; p3|raw|a/web/http; p1/shop1 ready, p2/b1 "
	  "ready, p3/a2 ready" },
	{ "and one that follows a service which went at once",
	  SHOP
	  "wait 1000; hang; claim b b.test; facts b b1=ready; head b 1 b.test/; settle; "
	  "gone intent.namespace.b; claim a a.test; facts a a2=ready; head a 2 a.test/; settle; "
	  "go; served b.test/; served a.test/; servers",
	  "none; p3|raw|a/web/http; p1/shop1 ready, p2/b1 drain, p3/a2 ready" },
	{ "an instance at an address of another machine",
	  "member 10.2.0.0/24; facts shop shop1=ready; log; head shop 1 h.test/; claim shop "
	  "h.test; settle; routes",
	  "machine m1 reports instance shop1 at 10.1.0.1, which is outside the machine's container "
	  "address range; the instance receives no requests; routes 1/4/4 [h.test/ http "
	  "shop/web:http <shop1 of m1 at (null) down 0>]" },

	/* waiting */
	{ "a request waits for entries that have not come",
	  SHOP "confirm a shop 1 4 4; expected; facts shop shop1=ready; settle",
	  "generation 1, intent 4, facts 4; a 1/4/4" },
	{ "and is refused after 10 s", SHOP "confirm a shop 1 9 9; wait 9999; wait 1001",
	  "a NOT_READY: cannot confirm generation 1, intent 9, facts 9: the gateway has applied "
	  "generation 1, intent 3, facts 3; check the gateway with `ployzctl status`, then retry" },
	{ "after 1 s when an error is known", SHOP_QUIET "confirm a shop 1 9 9; stale; wait 1000",
	  "a NOT_READY: cannot confirm generation 1, intent 9, facts 9: no store answers; check "
	  "the gateway with `ployzctl status`, then retry" },
	{ "a confirmation of a view that is stale", SHOP "stale; confirm a shop; routes",
	  "a 1/3/3 stale; routes 1/3/3 stale [h.test/ http shop/web:http <shop1 of m1 at "
	  "10.1.0.1:80 ready 0>]" },
	{ "256 wait; one more replaces the oldest",
	  SHOP
	  "confirm a shop 1 9 9; crowd confirm 255; confirm b shop 1 99 99; confirm c shop 1 3 3",
	  "a NOT_READY: cannot wait for generation 1, intent 9, facts 9: 256 newer requests are "
	  "waiting; repeat the command; c 1/3/3" },
	{ "connections are counted when the view is applied",
	  SHOP "clients p1/shop1 3; drain a 500 shop1; poll; wait 449; poll; wait 51; wait 500",
	  "50 ms; 1 ms; a 3 left" },
	{ "two polls agree that there are none",
	  SHOP "clients p1/shop1 3; drain a 9000 shop1; wait 500; clients p1/shop1 0; wait 50; "
	       "wait 50; wait 50; poll",
	  "a 0 left; 950 ms" },
	{ "a connection between two polls",
	  SHOP "clients p1/shop1 1; drain a 9000 shop1 shop2; clients p1/shop1 0; wait 50; clients "
	       "p1/shop1 1; wait 50; clients p1/shop1 0; wait 50; poll; wait 50; poll",
	  "50 ms; a 0 left; 1000 ms" },
	{ "also with those of the process before a reload",
	  SHOP "claim shop tcp/5432; clients p1/shop1 2; head shop 1 h.test/ tcp/5432; settle; "
	       "wait 20; drain a 300 shop1; wait 300; left p1/shop1 0; drain b 300 shop1; wait 100",
	  "a 2 left; b 0 left" },
	{ "not before the view is applied",
	  SHOP "drain a 100 x; wait 100; facts shop shop1=ready; drain b 100 x; wait 99; wait 51; "
	       "drain c 100 x; settle; wait 100",
	  "a 0 left; b NOT_READY: cannot confirm generation 1, intent 4, facts 4: the gateway has "
	  "applied generation 1, intent 3, facts 3; check the gateway with `ployzctl status`, then "
	  "retry; c 0 left" },
	{ "the longest wait", SHOP "drain a 3600000 shop1; drain b 3600001 shop1",
	  "b INVALID: cannot wait for connections to close: wait_ms must be at most 3600000" },
	{ "256 wait for connections",
	  SHOP "clients p1/shop1 1; drain a 9000 shop1; crowd drain 255; drain b 9000 shop1; "
	       "clients p1/shop1 0; wait "
	       "100; drain c 9000 shop1; wait 100",
	  "a NOT_READY: cannot wait for generation 1, intent 3, facts 3: 256 newer requests are "
	  "waiting; repeat the command; b 0 left; c 0 left" },
	{ "while the master does not answer its process alone is counted",
	  SHOP "claim shop tcp/5432; clients p1/shop1 2; head shop 1 h.test/ tcp/5432; settle; "
	       "wait 20; master 111; drain a 9000 shop1; wait 5200",
	  "a 0 left" },
	{ "but a master that restarts after a reload is waited for",
	  SHOP "claim shop tcp/5432; clients p1/shop1 2; head shop 1 h.test/ tcp/5432; settle; "
	       "wait 20; master 111; drain a 300 shop1; wait 200; master 0; wait 200",
	  "a 2 left" },
	{ "requests end with routed", SHOP "confirm a shop 1 9 9; drain b 9000 shop1; restart",
	  "a dropped, b dropped" },

	/* machines that are not reached */
	{ "a machine that does not answer",
	  SHOP_QUIET
	  "wait 1000; lose; asked; routes; status problems; reach; asked; routes; status "
	  "problems",
	  "set server p1/shop1 state drain, set server p1/shop1 state maint; routes 1/3/3 [h.test/ "
	  "http shop/web:http <shop1 of m1 at 10.1.0.1:80 unreachable 0>]; [\"machine m1 "
	  "unreachable: its 1 ready instance receives no requests until the machine answers; run "
	  "`ployzctl machine rtt m1`\"]; set server p1/shop1 state ready; routes 1/3/3 [h.test/ "
	  "http shop/web:http <shop1 of m1 at 10.1.0.1:80 ready 0>]; []" },
	{ "which is in no file",
	  SHOP_QUIET "lose; confirm a shop; start; servers; wait 1000; servers",
	  "a 1/3/3; p1/shop1 ready; p1/shop1 drain" },
	{ "nor forgotten with the next view",
	  SHOP_QUIET "lose; facts shop shop1=ready; settle; servers; reach; servers",
	  "p1/shop1 maint; p1/shop1 ready" },
	{ "also during a reload",
	  SHOP_QUIET "claim shop tcp/5432; head shop 1 h.test/ tcp/5432; settle; lose; wait 20; "
		     "servers",
	  "p1/shop1 drain, tcp-5432-shop/shop1 drain" },

	/* HAProxy */
	{ "HAProxy does not answer",
	  SHOP_QUIET "down; wait 1000; log; routes; status problems haproxy; confirm a shop; facts "
		     "shop shop1=unready; settle; confirm b shop; wait 1000; wait 1000; log; up; "
		     "wait 1000; asked; log; confirm c shop; status problems haproxy",
	  "HAProxy does not answer at run/haproxy.sock: Connection refused; retrying every second; "
	  "routes 1/3/3 HAProxy does not answer at run/haproxy.sock: Connection refused[h.test/ "
	  "http shop/web:http <shop1 of m1 at 10.1.0.1:80 ready 0>]; [\"HAProxy does not answer at "
	  "run/haproxy.sock: Connection refused; run `systemctl restart ployz-gateway`, or see its "
	  "log: journalctl -u ployz-gateway\"]; "
	  "{\"answers\":false,\"pid\":1,\"version\":\"2.6.12\",\"uptime_s\":0,\"reloads\":0}; a "
	  "1/3/3; b NOT_READY: cannot confirm generation 1, intent 4, facts 4: HAProxy does not "
	  "answer at run/haproxy.sock: Connection refused; check the gateway with `ployzctl "
	  "status`, then retry; ; set server p1/shop1 state drain; HAProxy answers again; c 1/4/4; "
	  "[]; {\"answers\":true,\"pid\":1,\"version\":\"2.6.12\",\"uptime_s\":4,\"reloads\":0}" },
	{ "HAProxy has not answered yet",
	  "hang; restart; wait 1000; routes; status haproxy; go; routes",
	  "routes 0/0/0 HAProxy has not answered yet at run/haproxy.sock; "
	  "{\"answers\":false,\"reloads\":0}; routes 0/0/0 " },
	{ "changes without a difference do not make HAProxy seem silent",
	  SHOP_QUIET
	  "wait 900; settle; wait 900; settle; wait 900; settle; wait 900; settle; status problems",
	  "[]" },
	{ "an idle gateway reads all servers every 30 s",
	  SHOP_QUIET "wait 1000; reads; wait 29000; reads; wait 1000; reads; wait 60000; reads",
	  "2 reads; 0 reads; 1 reads; 2 reads" },
	{ "which undoes a change of another program",
	  SHOP_QUIET "wait 1000; unmap; wait 29000; served h.test/; wait 1000; served h.test/",
	  "none; p1|raw|shop/web/http" },
	{ "a drain counts connections without reading all servers",
	  SHOP_QUIET "clients p1/shop1 2; facts shop shop1=ready shop2=ready; head shop 2 h.test/; "
		     "settle; drain a 9000 shop1; quiet; reads; wait 5000; reads; "
		     "clients p1/shop1 0; wait 100; wait 1000; asked",
	  "3 reads; 0 reads; a 0 left; set server p1/shop1 state maint" },
	{ "a `routes` request gets the current connections",
	  SHOP_QUIET "wait 5000; clients p1/shop1 7; routes; wait 0",
	  "routes 1/3/3 [h.test/ http shop/web:http <shop1 of m1 at 10.1.0.1:80 ready 7>]" },
	{ "also after a change that has postponed the poll",
	  SHOP_QUIET "wait 2000; clients p1/shop1 7; wait 20900; settle; wait 400; routes; wait 0",
	  "routes 1/3/3 [h.test/ http shop/web:http <shop1 of m1 at 10.1.0.1:80 ready 7>]" },
	{ "a drain that arrives during a glance gets the current connections",
	  SHOP_QUIET
	  "wait 2000; clients p1/shop1 7; wait 999; hang; wait 1; drain a 0 shop1; go; wait 100",
	  "a 7 left" },
	{ "and so does that of a server which closes meanwhile",
	  SHOP_QUIET "wait 2000; clients p1/shop1 7; wait 999; hang; wait 1; facts shop "
		     "shop1=draining; settle; drain a 0 shop1; go; wait 100",
	  "a 7 left" },
	{ "`routes` soon gets the last ones, if HAProxy has just begun to hang",
	  SHOP_QUIET "wait 5000; hang; clients p1/shop1 7; routes; wait 249; reads; wait 1; go",
	  "2 reads; routes 1/3/3 [h.test/ http shop/web:http <shop1 of m1 at 10.1.0.1:80 ready "
	  "0>]" },
	{ "HAProxy hangs",
	  SHOP_QUIET
	  "hang; wait 1000; routes; wait 1999; routes; wait 1; routes; status haproxy; go; routes",
	  "routes 1/3/3 [h.test/ http shop/web:http <shop1 of m1 at 10.1.0.1:80 ready 0>]; routes "
	  "1/3/3 [h.test/ http shop/web:http <shop1 of m1 at 10.1.0.1:80 ready 0>]; routes 1/3/3 "
	  "HAProxy does not answer at run/haproxy.sock: Connection timed out[h.test/ http "
	  "shop/web:http <shop1 of m1 at 10.1.0.1:80 ready 0>]; "
	  "{\"answers\":false,\"pid\":1,\"version\":\"2.6.12\",\"uptime_s\":0,\"reloads\":0}; "
	  "routes 1/3/3 [h.test/ http shop/web:http <shop1 of m1 at 10.1.0.1:80 ready 0>]" },
	{ "a new HAProxy has what was saved",
	  SHOP_QUIET "down; wait 1000; head shop 2 h.test/; facts shop shop2=ready; settle; start; "
		     "servers; up; wait 1000; asked; log",
	  "p1/shop2 ready; ; HAProxy does not answer at run/haproxy.sock: Connection refused; "
	  "retrying every second | new HAProxy 2.6.12, process 2 | HAProxy answers again" },
	{ "and is brought up to date",
	  SHOP_QUIET
	  "wait 1000; start; wait 1000; asked; facts shop shop1=unready; settle; asked; log",
	  "set server p1/shop1 state drain, set server p1/shop1 state maint; new HAProxy 2.6.12, "
	  "process 2" },
	{ "HAProxy refuses a command",
	  SHOP_QUIET "refuse add; facts shop shop1=ready shop2=ready; head shop 2 h.test/; settle; "
		     "log; asked; confirm a shop; wait 999; asked; wait 1; asked; wait 2000; log; "
		     "allow; wait 1000; asked; log; confirm b shop",
	  "HAProxy rejected 'add server p1/shop2 10.1.0.2:80 pool-purge-delay 5s pool-max-conn "
	  "-1': not today; retrying every second; " ADD_SHOP2
	  "; ; a NOT_READY: cannot confirm generation 1, intent 5, facts 5: HAProxy rejected 'add "
	  "server p1/shop2 10.1.0.2:80 pool-purge-delay 5s pool-max-conn -1': not today; check the "
	  "gateway with `ployzctl status`, then retry; " ADD_SHOP2 "; ; " ADD_SHOP2 ", " ADD_SHOP2
	  ", " ADD_SHOP2 ", set server p1/shop1 state "
	  "drain; HAProxy answers again; b 1/5/5" },
	{ "then the other services get their changes",
	  SHOP
	  "claim a a.test; facts a a1=ready; head a 1 a.test/; settle; wait 1000; quiet; refuse "
	  "add; facts shop shop2=ready; head shop 2 h.test/; facts a a1=unready; settle; "
	  "servers; log",
	  "p1/shop1 ready, p2/a1 maint; HAProxy rejected 'add server p1/shop2 10.1.0.2:80 "
	  "pool-purge-delay 5s pool-max-conn -1': not today; retrying every second" },
	{ "an HAProxy of others",
	  SHOP_QUIET "foreign; wait 1000; log; status haproxy problems; allow; wait 1000; log; "
		     "status problems",
	  "the HAProxy at run/haproxy.sock is not using routed's configuration; retrying every "
	  "second; "
	  "{\"answers\":false,\"pid\":1,\"version\":\"2.6.12\",\"uptime_s\":0,\"reloads\":0}; "
	  "[\"the HAProxy at run/haproxy.sock is not using routed's configuration; run `systemctl "
	  "restart ployz-gateway`, or see its log: journalctl -u ployz-gateway\"]; HAProxy answers "
	  "again; []" },
	{ "servers that are no longer needed",
	  SHOP_QUIET "clients p1/shop1 1; wait 1000; head shop 2 h.test/; facts shop shop2=ready; "
		     "settle; asked; wait 1000; asked; clients p1/shop1 0; wait 1000; asked; wait "
		     "1000; asked; wait 9000; asked; wait 1000; asked",
	  "add server p1/shop2 10.1.0.2:80 pool-purge-delay 5s pool-max-conn -1, set server "
	  "p1/shop2 state ready, set server p1/shop1 state drain; ; set server p1/shop1 state "
	  "maint; ; del server p1/shop1; " },
	{ "another address",
	  SHOP_QUIET
	  "wait 1000; facts shop shop1=ready=7; settle; asked; servers; wait 1000; asked",
	  "shutdown sessions server p1/shop1, set server p1/shop1 addr 10.1.0.7 port 80; p1/shop1 "
	  "ready; " },
	{ "a change during a session",
	  SHOP "wait 1000; quiet; hang; facts shop shop1=unready; settle; facts shop shop1=ready; "
	       "settle; facts shop shop1=draining; settle; one; asked; go; asked; confirm a shop",
	  "set server p1/shop1 state drain; add server p1/hold "
	  "127.0.0.1:1, set server p1/hold state ready, set server p1/shop1 state maint; a 1/6/6" },
	{ "HAProxy ends when it gets a change",
	  SHOP_QUIET
	  "down; facts shop shop1=unready; settle; log; asked; up; wait 1000; asked; log",
	  "HAProxy does not answer at run/haproxy.sock: Connection refused; retrying every second; "
	  "; set server p1/shop1 state drain; HAProxy answers again" },
	{ "or the first view", "hang; " SHOP "one; down; go; log",
	  "found HAProxy 2.6.12, process 1 | HAProxy does not answer at run/haproxy.sock: "
	  "Connection refused; retrying every second" },
	{ "a change while HAProxy gets the first view",
	  "hang; " SHOP "one; facts shop shop1=unready; settle; asked; go; confirm a shop; asked",
	  "a 1/4/4; add server p1/shop1 10.1.0.1:80 pool-purge-delay 5s pool-max-conn -1, set "
	  "server p1/shop1 state ready, add map run/haproxy-routes.map h.test/ "
	  "p1|raw|shop/web/http, del map run/haproxy-routes.map gateway@unready, set server "
	  "p1/shop1 state drain" },

	/* reloads */
	{ "a tcp port needs a reload",
	  SHOP_QUIET "claim shop tcp/5432; head shop 1 h.test/ tcp/5432; settle; asked; log; "
		     "servers; confirm a shop; wait 19; wait 1; status haproxy; head shop 1 "
		     "h.test/; settle; wait 20; asked; log",
	  "reload; reloading HAProxy: port 5432 is new; p1/shop1 ready, tcp-5432-shop/shop1 ready; "
	  "a 1/5/5; "
	  "{\"answers\":true,\"pid\":2,\"version\":\"2.6.12\",\"uptime_s\":0,\"reloads\":1}; set "
	  "server tcp-5432-shop/shop1 state drain, reload; HAProxy has reloaded and now runs as "
	  "process 2 | reloading HAProxy: port 5432 no longer has a route | HAProxy has reloaded "
	  "and now runs as process 3" },
	{ "the pool is used up",
	  SHOP_QUIET
	  "claim a a.test; head a 1 a.test/; claim b b.test c.test; head b 1 b.test/; claim c "
	  "c.test; head c 1 c.test/; settle; asked; log; wait 20; confirm a b; status haproxy; "
	  "served h.test/; served a.test/; served b.test/; served c.test/",
	  "add map run/haproxy-routes.map a.test/ p2|raw|a/web/http, add map "
	  "run/haproxy-routes.map b.test/ p3|raw|b/web/http, reload; reloading HAProxy: no spare "
	  "backend is left for c/web/http; a 1/10/10; "
	  "{\"answers\":true,\"pid\":2,\"version\":\"2.6.12\",\"uptime_s\":0,\"reloads\":1}; "
	  "p1|raw|shop/web/http; p2|raw|a/web/http; p3|raw|b/web/http; p4|raw|c/web/http" },
	{ "the master does not answer",
	  SHOP_QUIET
	  "master 2; claim shop tcp/5432; head shop 2 h.test/ tcp/5432; facts shop shop2=ready; "
	  "settle; log; asked; confirm a shop; confirm b blog; routes; status problems; wait "
	  "29999; "
	  "asked; log; master 0; wait 1; wait 1000; asked; log; confirm c shop",
	  "reloading HAProxy: port 5432 is new | cannot reload HAProxy: its master does not answer "
	  "at run/haproxy-master.sock (No such file or directory); start HAProxy with -W -S; "
	  "retrying in 30 s; add server p1/shop2 10.1.0.2:80 pool-purge-delay 5s pool-max-conn -1, "
	  "set server p1/shop2 state ready, set server p1/shop1 state drain; a 1/6/6 without "
	  "tcp/5432: HAProxy has no backend for the route: cannot reload HAProxy: its master does "
	  "not answer at run/haproxy-master.sock (No such file or directory); start HAProxy with "
	  "-W -S; b 1/6/6; routes 1/6/6 [h.test/ http shop/web:http <shop2 of m1 at 10.1.0.2:80 "
	  "ready 0>][tcp/5432 tcp shop/web:http error: HAProxy has no backend for the route: "
	  "cannot reload HAProxy: its master does not answer at run/haproxy-master.sock (No such "
	  "file or directory); start HAProxy with -W -S <shop2 of m1 at 10.1.0.2:80 ready 0>]; "
	  "[\"cannot reload HAProxy: its master does not answer at run/haproxy-master.sock (No "
	  "such file or directory); start HAProxy with -W -S; see its log: journalctl -u "
	  "ployz-gateway\",\"route tcp/5432 of shop/web not served by the gateway: HAProxy has no "
	  "backend for the route: cannot reload HAProxy: its master does not answer at "
	  "run/haproxy-master.sock (No such file or directory); see its log: journalctl -u "
	  "ployz-gateway\"]; set server p1/shop1 state maint, del server p1/shop1; ; reload; "
	  "reloading HAProxy: port 5432 is new | HAProxy has reloaded and now runs as process 2; c "
	  "1/6/6" },
	{ "the master refuses connections for a moment after a reload",
	  SHOP_QUIET
	  "claim shop tcp/5432; head shop 2 h.test/ tcp/5432; settle; wait 20; master 111; "
	  "head shop 3 h.test/; settle; master 0; wait 100; wait 20; status haproxy",
	  "{\"answers\":true,\"pid\":3,\"version\":\"2.6.12\",\"uptime_s\":0,\"reloads\":2}" },
	{ "or drops them, and would lose the next reload",
	  SHOP_QUIET
	  "claim shop tcp/5432; head shop 2 h.test/ tcp/5432; settle; wait 20; master 104; "
	  "head shop 3 h.test/; settle; master 0; wait 100; wait 20; wait 20; status haproxy",
	  "{\"answers\":true,\"pid\":3,\"version\":\"2.6.12\",\"uptime_s\":0,\"reloads\":2}" },
	{ "the master of HAProxy 2.6 ends the connection",
	  SHOP_QUIET "reload waits; master 104; claim shop tcp/5432; head shop 2 h.test/ tcp/5432; "
		     "settle; log; replace; wait 20; log",
	  "reloading HAProxy: port 5432 is new; HAProxy has reloaded and now runs as process 2" },
	{ "the new configuration is refused",
	  SHOP_QUIET "reload fails; claim shop tcp/5432; head shop 2 h.test/ tcp/5432; settle; "
		     "log; confirm a shop; wait 30000; log; head shop 2 h.test/; settle; asked; "
		     "log; confirm b shop; status problems",
	  "reloading HAProxy: port 5432 is new | cannot reload HAProxy: it rejected the new "
	  "configuration: Success=0 it has an error; retrying in 30 s; a 1/5/5 without tcp/5432: "
	  "HAProxy has no backend for the route: cannot reload HAProxy: it rejected the new "
	  "configuration: Success=0 it has an error; reloading HAProxy: port 5432 is new | cannot "
	  "reload HAProxy: it rejected the new configuration: Success=0 it has an error; retrying "
	  "in 30 s; set server p1/shop1 state drain, reload, set server p1/shop1 state maint, del "
	  "server p1/shop1, reload; ; b 1/6/6; []" },
	{ "a reload takes time",
	  SHOP_QUIET "reload waits; claim shop tcp/5432; head shop 2 h.test/ tcp/5432; settle; "
		     "confirm a shop; drain b 5000 x; poll; wait 1000; status haproxy; log; "
		     "replace; wait 20; asked; log; wait 100",
	  "20 ms; "
	  "{\"answers\":true,\"pid\":1,\"version\":\"2.6.12\",\"uptime_s\":1,\"reloads\":1}; "
	  "reloading HAProxy: port 5432 is new; a 1/5/5; set server p1/shop1 state drain, reload; "
	  "HAProxy has reloaded and now runs as process 2; b 0 left" },
	{ "a reload without a new process",
	  SHOP_QUIET
	  "reload waits; claim shop tcp/5432; head shop 1 h.test/ tcp/5432; settle; log; wait "
	  "14980; log; wait 20; log; confirm a shop; confirm b blog; status problems; reload "
	  "works; "
	  "wait 29999; asked; wait 1000; asked; log; status problems",
	  "reloading HAProxy: port 5432 is new; ; cannot reload HAProxy: it did not load the new "
	  "configuration; check HAProxy's log; retrying in 30 s; a 1/5/5 without tcp/5432: HAProxy "
	  "has no backend for the route: cannot reload HAProxy: it did not load the new "
	  "configuration; check HAProxy's log; b 1/5/5; [\"cannot reload HAProxy: it did not load "
	  "the new configuration; check HAProxy's log; see its log: journalctl -u "
	  "ployz-gateway\",\"route tcp/5432 of shop/web not served by the gateway: HAProxy has no "
	  "backend for the route: cannot reload HAProxy: it did not load the new configuration; "
	  "see its log: journalctl -u ployz-gateway\"]; reload; reload; reloading HAProxy: port "
	  "5432 is new | HAProxy has reloaded and now runs as process 2; []" },
	{ "the process that a reload replaces is stopping",
	  SHOP_QUIET
	  "reload waits; claim shop tcp/5432; head shop 1 h.test/ tcp/5432; settle; "
	  "stopping; wait 15000; log; status haproxy problems; confirm a shop; wait 1000",
	  "reloading HAProxy: port 5432 is new | cannot reload HAProxy: it did not load the new "
	  "configuration; check HAProxy's log; retrying in 30 s | cannot reload HAProxy: it did "
	  "not load the new configuration; check HAProxy's log; retrying every second; "
	  "{\"answers\":false,\"pid\":1,\"version\":\"2.6.12\",\"uptime_s\":15,\"reloads\":1}; "
	  "[\"cannot reload HAProxy: it did not load the new configuration; check HAProxy's log; "
	  "run `systemctl restart ployz-gateway`, or see its log: journalctl -u ployz-gateway\"]; "
	  "a 1/5/5 without tcp/5432: HAProxy has no backend for the route: cannot reload HAProxy: "
	  "it did not load the new configuration; check HAProxy's log" },
	{ "HAProxy ends during a reload",
	  SHOP_QUIET
	  "reload waits; claim shop tcp/5432; head shop 1 h.test/ tcp/5432; settle; "
	  "down; wait 1000; log; wait 14000; log; status problems; start; up; wait 1000; "
	  "log; confirm a shop; status problems",
	  "reloading HAProxy: port 5432 is new; cannot reload HAProxy: it did not load the new "
	  "configuration; check HAProxy's log; retrying in 30 s | cannot reload HAProxy: it did "
	  "not load the new configuration; check HAProxy's log; retrying every second; [\"cannot "
	  "reload HAProxy: it did not load the new configuration; check HAProxy's log; run "
	  "`systemctl restart ployz-gateway`, or see its log: journalctl -u ployz-gateway\"]; new "
	  "HAProxy 2.6.12, process 2 | HAProxy answers again; a 1/5/5; []" },
	{ "a change during a reload",
	  SHOP_QUIET "reload waits; claim shop tcp/5432 x.test; head shop 1 h.test/ tcp/5432; "
		     "settle; asked; head shop 1 h.test/ x.test/ tcp/5432; settle; asked; routes; "
		     "confirm a shop; wait 100; asked; replace; wait 20; asked; routes; poll",
	  "reload; ; routes 1/3/3 [h.test/ http shop/web:http <shop1 of m1 at 10.1.0.1:80 ready "
	  "0>][x.test/ http shop/web:http <shop1 of m1 at 10.1.0.1:80 ready 0>][tcp/5432 tcp "
	  "shop/web:http <shop1 of m1 at 10.1.0.1:80 ready 0>]; ; a 1/7/7; add map "
	  "run/haproxy-routes.map x.test/ p1|raw|shop/web/http; routes 1/7/7 [h.test/ http "
	  "shop/web:http <shop1 of m1 at 10.1.0.1:80 ready 0>][x.test/ http shop/web:http <shop1 "
	  "of m1 at 10.1.0.1:80 ready 0>][tcp/5432 tcp shop/web:http <shop1 of m1 at 10.1.0.1:80 "
	  "ready 0>]; 1000 ms" },
	{ "a service that comes during a reload keeps its backend",
	  SHOP_QUIET "reload waits; claim shop tcp/5432; head shop 1 h.test/ tcp/5432; claim a "
		     "a.test; claim b b.test; settle; head b 1 b.test/; settle; head a 1 a.test/; "
		     "settle; replace; wait 20; served b.test/; served a.test/; reload works; wait "
		     "20; log; served b.test/; served a.test/; served h.test/",
	  "p2|raw|b/web/http; p3|raw|a/web/http; reloading HAProxy: port 5432 is new | HAProxy has "
	  "reloaded and now runs as process 2; p2|raw|b/web/http; p3|raw|a/web/http; "
	  "p1|raw|shop/web/http" },

	/* files */
	{ "nothing is confirmed that is not saved",
	  SHOP_QUIET
	  "away state; facts shop shop1=unready; settle; asked; log; confirm a shop; wait 1000; "
	  "log; status problems; back state; wait 1000; log; confirm b shop; file",
	  "set server p1/shop1 state drain; cannot write state/table.json: No such file or "
	  "directory; a restarted HAProxy would load outdated routes, and deploys cannot be "
	  "confirmed; retrying every second; a NOT_READY: cannot confirm generation 1, intent 4, "
	  "facts 4: cannot write state/table.json: No such file or directory; a restarted HAProxy "
	  "would load outdated routes, and deploys cannot be confirmed; retrying every second; "
	  "check the gateway with `ployzctl status`, then retry; ; [\"cannot write "
	  "state/table.json: No such file or directory; a restarted HAProxy would load outdated "
	  "routes, and deploys cannot be confirmed; retrying every second\"]; the gateway's files "
	  "can be written again; b 1/4/4; {\"generation\":1,\"intent\":4,\"facts\":4}" },
	{ "a configuration that cannot be written",
	  SHOP_QUIET
	  "away run; claim shop x.test; head shop 1 h.test/ x.test/; settle; log; confirm a shop; "
	  "wait 1000; back run; wait 1000; log; confirm b shop; status problems",
	  "cannot write run/haproxy-routes.map: No such file or directory; a restarted HAProxy "
	  "would load outdated routes, and deploys cannot be confirmed; retrying every second; a "
	  "NOT_READY: cannot confirm generation 1, intent 5, facts 5: cannot write "
	  "run/haproxy-routes.map: No such file or directory; a restarted HAProxy would load "
	  "outdated routes, and deploys cannot be confirmed; retrying every second; check the "
	  "gateway with `ployzctl status`, then retry; the gateway's files can be written again; b "
	  "1/5/5; []" },
	{ "nor is HAProxy reloaded then",
	  SHOP_QUIET
	  "away run; claim shop tcp/5432; head shop 1 h.test/ tcp/5432; settle; log; asked; "
	  "confirm a shop; wait 1000; back run; wait 30000; asked; log; confirm b shop",
	  "reloading HAProxy: port 5432 is new | cannot write run/haproxy-routes.map: No such file "
	  "or directory; a restarted HAProxy would load outdated routes, and deploys cannot be "
	  "confirmed; retrying every second | cannot reload HAProxy: cannot write "
	  "run/haproxy-routes.map: No such file or directory; a restarted HAProxy would load "
	  "outdated routes, and deploys cannot be confirmed; retrying every second; retrying in 30 "
	  "s; ; a NOT_READY: cannot confirm generation 1, intent 5, facts 5: cannot write "
	  "run/haproxy-routes.map: No such file or directory; a restarted HAProxy would load "
	  "outdated routes, and deploys cannot be confirmed; retrying every second; check the "
	  "gateway with `ployzctl status`, then retry; reload; the gateway's files can be written "
	  "again | reloading HAProxy: port 5432 is new | HAProxy has reloaded and now runs as "
	  "process 2; b 1/5/5" },
	{ "a newer watermark alone is saved each second",
	  SHOP
	  "wait 5000; file; settle 1 50 50; file; settle 1 51 51; file; wait 999; file; settle 1 "
	  "52 52; file; wait 1; settle 1 53 53; file; settle 1 54 54; confirm a shop 1 54 54; file",
	  "{\"generation\":1,\"intent\":3,\"facts\":3}; "
	  "{\"generation\":1,\"intent\":50,\"facts\":50}; "
	  "{\"generation\":1,\"intent\":50,\"facts\":50}; "
	  "{\"generation\":1,\"intent\":50,\"facts\":50}; "
	  "{\"generation\":1,\"intent\":50,\"facts\":50}; "
	  "{\"generation\":1,\"intent\":53,\"facts\":53}; a 1/54/54; "
	  "{\"generation\":1,\"intent\":54,\"facts\":54}" },
	{ "with 400 more instances it is saved after two seconds, or for a confirmation",
	  SHOP "wait 5000; facts big" TWENTY(
		  TWENTY(" b2=gone")) "; settle 1 50 50; wait 1900; "
				      "settle 1 51 51; file; wait 200; settle 1 52 52; file; "
				      "settle 1 53 53; confirm a shop 1 53 53",
	  "{\"generation\":1,\"intent\":50,\"facts\":50}; "
	  "{\"generation\":1,\"intent\":52,\"facts\":52}; a 1/53/53" },
	{ "a restart begins with what was saved",
	  SHOP_QUIET
	  "confirm a shop; restart; followed; log; wait 1000; routes; claim shop h.test; facts "
	  "shop shop1=ready; head shop 1 h.test/; settle; asked; log; poll",
	  "a 1/3/3; ployz.v1.intent.namespace.* ployz.v1.intent.route.* ployz.v1.intent.member.* "
	  "ployz.v1.intent.pause.* "
	  "ployz.v1.intent.region.* ployz.v1.intent.gateway.trust "
	  "ployz.v1.facts.*.* of m1, served generation 1, intent 3, facts 3, seen {\"a\":1}; ; "
	  "routes 0/0/0 [h.test/ http shop/web:http <shop1 of m1 at 10.1.0.1:80 ready 0>]; ; found "
	  "HAProxy 2.6.12, process 1; 1000 ms" },
	{ "and with the last good entries",
	  SHOP_QUIET
	  "confirm a shop; restart; bad intent.namespace.shop; claim shop h.test; facts shop "
	  "shop1=ready; settle; asked; routes; gone intent.namespace.shop; settle; asked",
	  "a 1/3/3; ; routes 1/6/6 [h.test/ http shop/web:http <shop1 of m1 at 10.1.0.1:80 ready "
	  "0>]; del map run/haproxy-routes.map h.test/, set server p1/shop1 state drain, set "
	  "server p1/shop1 state maint" },
	{ "connections that were counted before HAProxy got the change",
	  SHOP "wait 1000; quiet; hang; wait 1000; facts shop shop1=draining; settle; "
	       "drain d 9000 shop1; go; asked; wait 50; served x.test/; wait 50",
	  "add server p1/hold 127.0.0.1:1, set server p1/hold state ready, set server p1/shop1 "
	  "state drain; none; d 0 left" },
	{ "a view that returns to what HAProxy had before it got the last one",
	  SHOP "wait 1000; hang; wait 1000; facts shop shop1=ready=7; settle; go; quiet; facts "
	       "shop shop1=ready; settle; confirm a shop; asked; wait 1000; asked",
	  "a 1/5/5; shutdown sessions server p1/shop1, set server p1/shop1 addr 10.1.0.1 port 80; "
	  "" },
	{ "without its saved table, routed leaves every service its backend",
	  "claim shop h.test; facts shop shop1=ready; head shop 1 h.test/; settle; "
	  "claim a a.test; facts a a2=ready; head a 2 a.test/; settle; damage; restart; quiet; "
	  "claim shop h.test; facts shop shop1=ready; head shop 1 h.test/; claim a a.test; "
	  "facts a a2=ready; head a 2 a.test/; settle; asked; servers",
	  "p1/shop1 ready, p2/a2 ready" },
	{ "a damaged table", SHOP "confirm a shop; damage; restart; log; followed; routes",
	  "a 1/3/3; found HAProxy 2.6.12, process 1 | cannot read state/table.json: must be an "
	  "object, not nothing; starting without routes; ployz.v1.intent.namespace.* "
	  "ployz.v1.intent.route.* ployz.v1.intent.member.* ployz.v1.intent.pause.* "
	  "ployz.v1.intent.region.* ployz.v1.intent.gateway.trust "
	  "ployz.v1.facts.*.* of m1, served "
	  "generation 0, intent 0, facts 0, seen nothing; routes 0/0/0 HAProxy has not answered "
	  "yet at run/haproxy.sock" },

	/* ports */
	{ "a port that another namespace takes over at once",
	  SHOP
	  "claim shop tcp/5432; head shop 1 h.test/ tcp/5432; settle; wait 1000; quiet; "
	  "claim a tcp/5432; head shop 1 h.test/; facts a a2=ready; head a 2 tcp/5432; settle; "
	  "wait 20; log; asked; servers; confirm a a",
	  "reloading HAProxy: port 5432 is new | HAProxy has reloaded and now runs as process 3; "
	  "set server tcp-5432-shop/shop1 state drain, reload; p1/shop1 ready, tcp-5432-a/a2 "
	  "ready; a 1/9/9" },
	{ "a port that is in use",
	  SHOP_QUIET "busy 5432; claim shop tcp/5432 tcp/5433; head shop 1 h.test/ tcp/5432 "
		     "tcp/5433; settle; log; asked; confirm a shop; confirm b blog; wait 2000; "
		     "log; busy 0; wait 1000; log; asked; confirm c shop; routes",
	  "tcp/5432: cannot listen on port 5432: Address already in use; retrying every second | "
	  "reloading HAProxy: port 5433 is new; reload; a 1/6/6 without tcp/5432: cannot listen on "
	  "port 5432: Address already in use; retrying every second, b 1/6/6; HAProxy has reloaded "
	  "and now runs as process 2; reloading HAProxy: port 5432 is new | HAProxy has reloaded "
	  "and now runs as process 3; reload; c 1/6/6; routes 1/6/6 [h.test/ http shop/web:http "
	  "<shop1 of m1 at 10.1.0.1:80 ready 0>][tcp/5432 tcp shop/web:http <shop1 of m1 at "
	  "10.1.0.1:80 ready 0>][tcp/5433 tcp shop/web:http <shop1 of m1 at 10.1.0.1:80 ready "
	  "0>]" },
	{ "a port that is not allowed is HAProxy's matter",
	  SHOP_QUIET "busy 543 13; claim shop tcp/543 tcp/544; head shop 1 h.test/ tcp/543; "
		     "settle; wait 20; log; busy 544 1; head shop 1 h.test/ tcp/543 tcp/544; "
		     "settle; wait 20; log; confirm a shop",
	  "reloading HAProxy: port 543 is new | HAProxy has reloaded and now runs as process 2; "
	  "reloading HAProxy: port 544 is new | HAProxy has reloaded and now runs as process 3; a "
	  "1/7/7" },
	{ "nor one that becomes so",
	  SHOP_QUIET "busy 545; claim shop tcp/545; head shop 1 h.test/ tcp/545; settle; log; "
		     "busy 545 13; wait 1000; log",
	  "tcp/545: cannot listen on port 545: Address already in use; retrying every second; "
	  "reloading HAProxy: port 545 is new" },
	{ "a port that HAProxy listens on already",
	  SHOP_QUIET "claim shop tcp/5432; head shop 1 tcp/5432; settle; wait 20; log; busy 5432; "
		     "facts shop shop1=unready; settle; log; confirm a shop; wait 1000; asked",
	  "reloading HAProxy: port 5432 is new | HAProxy has reloaded and now runs as process 2; ; "
	  "a 1/6/6; del map run/haproxy-routes.map h.test/, set server p1/shop1 state drain, "
	  "reload, set server tcp-5432-shop/shop1 state drain, set server tcp-5432-shop/shop1 "
	  "state maint" },
	{ "a port of the gateway itself",
	  "claim shop tcp/80 tcp/8080 tcp/81; head shop 1 tcp/80 tcp/8080 tcp/81; settle; wait 20; "
	  "confirm a shop",
	  "a 1/4/4 without tcp/80: port 80 is used by the HTTP gateway + tcp/8080: port 8080 is "
	  "used by the HTTP gateway" },
};

/* --- the program */

int program_main(int argc, char **argv);

static int new_result, bus_result, loop_result;
static struct strbuf steps;

int daemon_new(_unused_ const char *name, _unused_ const char *summary,
	       const struct config_row *options, daemon_check_fn check, void *to, int argc,
	       char **argv, struct daemon **ret)
{
	int rest;

	config_init(options, to);
	if (config_arguments(options, to, argc, argv, &rest, NULL) < 0 || rest != argc)
		abort();
	*ret = &process;
	return check(to) < 0 ? -EINVAL : new_result;
}

/* The listeners of the machine that runs the test do not count. */
void check_port(_unused_ struct problem_list *list, _unused_ unsigned port,
		_unused_ const char *user)
{
}

int daemon_open_bus(_unused_ struct daemon *daemon)
{
	strbuf_puts(&steps, "bus ");
	return bus_result;
}

int daemon_loop(_unused_ struct daemon *daemon)
{
	strbuf_printf(&steps, "%s%zu verbs ", followed.size ? "follows " : "", n_verbs);
	return loop_result;
}

void daemon_free(_unused_ struct daemon *daemon)
{
}

static void test_program(void)
{
	static const struct {
		const char *what, *arguments;
		int busy, error, created, bus, loop, exit;
		const char *expected; /* the trace, the log lines and the files in `run` */
	} runs[] = {
		{ "a signal ends it", "", 0, 0, 1, 1, 0, 0, "bus follows 5 verbs : " },
		{ "an error ends it", "", 0, 0, 1, 1, -EIO, 1, "bus follows 5 verbs : " },
		{ "only its version was asked for", "", 0, 0, 0, 1, 0, 0, "nothing: " },
		{ "wrong options", "", 0, 0, -EINVAL, 1, 0, 1, "nothing: " },
		{ "a signal while it waits for a bus", "", 0, 0, 1, 0, 0, 0, "bus : " },
		{ "the bus refuses it", "", 0, 0, 1, -EACCES, 0, 1, "bus : " },
		{ "balancers", "--gateway-trust 10.0.0.1 --gateway-trust 10.0.0.0/8", 0, 0, 1, 1, 0,
		  0, "bus follows 5 verbs : " },
		{ "a balancer that is a name", "--gateway-trust 10.0.0.1 --gateway-trust localhost",
		  0, 0, 1, 1, 0, 1,
		  "nothing: cannot use gateway-trust 'localhost': it is neither an address nor a "
		  "network like 192.0.2.0/24" },
		{ "an address without a port", "--gateway-http 127.0.0.1", 0, 0, 1, 1, 0, 1,
		  "nothing: cannot use gateway-http '127.0.0.1': it is not of the form "
		  "ADDRESS:PORT" },
		{ "prepare", "--prepare", 0, 0, 1, 1, 0, 0, "nothing: files" },
		{ "prepare without an address", "--prepare --gateway-http x:y", 0, 0, 1, 1, 0, 1,
		  "nothing: cannot use gateway-http 'x:y': it is not of the form ADDRESS:PORT" },
		{ "prepare with a port in use",
		  "--prepare --gateway-http 127.0.0.1:81 --gateway-http 127.0.0.1:80", 80,
		  EADDRINUSE, 1, 1, 0, 1,
		  "nothing: cannot listen on 127.0.0.1:80: Address already in use; stop the "
		  "program that uses the port, or choose another address with gateway-http" },
		{ "prepare with an address of another machine",
		  "--prepare --gateway-http [2001:db8::1]:80", 80, EADDRNOTAVAIL, 1, 1, 0, 1,
		  "nothing: cannot listen on [2001:db8::1]:80: Cannot assign requested address; "
		  "assign the address to this machine, or choose another address with "
		  "gateway-http" },
		{ "prepare with a port that HAProxy may be allowed", "--prepare", 80, EACCES, 1, 1,
		  0, 0, "nothing: files" },
		{ "prepare with an address that HAProxy knows", "--prepare --gateway-http x:80", 80,
		  EADDRINUSE, 1, 1, 0, 0, "nothing: files" },
		{ "prepare without a directory", "--prepare --run /dev/null/run", 0, 0, 1, 1, 0, 1,
		  "nothing: cannot create directories /dev/null/run and state" },
		{ "prepare without a state directory", "--prepare --state /dev/null/state", 0, 0, 1,
		  1, 0, 1,
		  "nothing: cannot read /dev/null/state/table.json: Not a directory; starting "
		  "without routes | cannot create directories run and /dev/null/state" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(runs); i++) {
		_cleanup_free_ char *line = xasprintf(
			"routed --machine m1 --state state --run run %s", runs[i].arguments);
		_cleanup_(strv_freep) char **arguments = strv_split(line, " ");
		_cleanup_free_ char *said = NULL;

		new_result = runs[i].created;
		bus_result = runs[i].bus;
		loop_result = runs[i].loop;
		busy_port = runs[i].busy;
		busy_error = runs[i].error;
		strbuf_clear(&followed);
		strbuf_clear(&logged);
		n_verbs = 0;
		is_int(program_main((int)strv_count(arguments), arguments), runs[i].exit,
		       runs[i].what);
		said = xasprintf("%s: %s%s", steps.size ? steps.text : "nothing",
				 logged.size ? logged.text : "",
				 access("run/haproxy.cfg", F_OK) == 0 &&
						 access("run/haproxy-routes.map", F_OK) == 0
					 ? "files"
					 : "");
		is(said, runs[i].expected, runs[i].what);
		strbuf_clear(&steps);
		fake_loop_end();
		directory_remove("state");
		directory_remove("run");
	}
	busy_port = 0;
}

/* `--prepare` while a program listens at the master's socket: HAProxy, which answers and uses the
 * port itself, or another, which ends the connection. */
static void test_master(void)
{
	static char *binds[] = { (char *)"*:80", NULL };
	struct sockaddr_un address = { .sun_family = AF_UNIX,
				       .sun_path = "run/haproxy-master.sock" };

	config.gateway_http = binds;
	busy_port = 80;
	busy_error = EADDRINUSE;
	for (int proxy = 0; proxy < 2; proxy++) {
		int fd = socket(AF_UNIX, SOCK_STREAM, 0), status;
		char asked[64] = "";
		pid_t pid;

		directory_make("run", 0755);
		if (bind(fd, (struct sockaddr *)&address, sizeof(address)) < 0 || listen(fd, 1) < 0)
			abort();
		pid = fork();
		if (pid == 0) {
			int client = accept(fd, NULL, NULL);
			ssize_t n = recv(client, asked, sizeof(asked) - 1, 0);

			if (proxy)
				n = send(client, "#", 1, 0);
			_exit(n > 0 && streq(asked, "show proc\n") ? 0 : 1);
		}
		is_int(routed_prepare(&config), proxy ? 0 : -EADDRINUSE,
		       proxy ? "prepare beside HAProxy itself"
			     : "prepare beside another program at its socket");
		ok(waitpid(pid, &status, 0) == pid && status == 0, "  which was asked");
		close(fd);
		directory_remove("run");
		directory_remove("state");
	}
	busy_port = 0;
}

int main(void)
{
	static char *binds[] = { (char *)"*:80", (char *)"[::]:8080", NULL };
	char directory[] = "/tmp/routed-serving.XXXXXX";

	blocks_begin();
	if (!mkdtemp(directory) || chdir(directory) < 0)
		return 1;
	fake_logged = on_log;
	config = (struct routed_config){
		.daemon = { .machine = (char *)"m1",
			    .state = (char *)"state",
			    .run = (char *)"run" },
		.gateway_http = binds,
		.gateway_address = (char *)"*",
		.head = 65536,
		.connections = 10000,
		.pool = 3,
	};
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		long blocks = blocks_live;
		int files = files_open();
		_cleanup_(strv_freep) char **commands = strv_split(rows[i].script, ";");
		struct strbuf said = STRBUF_INIT;

		sequence = 0;
		if (routed_prepare(&config) < 0)
			abort();
		haproxy_start();
		begin();
		for (char **text = commands; *text; text++)
			if ((*text)[strspn(*text, " ")])
				command(*text + strspn(*text, " "), &said);
		is(said.text ? said.text : "", rows[i].expected, rows[i].what);
		end();
		haproxy_end();
		busy_port = 0;
		strbuf_clear(&answers);
		strbuf_clear(&said);
		strbuf_clear(&followed);
		strbuf_clear(&expected);
		strbuf_clear(&logged);
		free(steal(status_text));
		fake_loop_end();
		directory_remove("state");
		directory_remove("run");
		strv_free(steal(commands));
		if (blocks_live != blocks || files_open() != files)
			ok(false, "%s: left behind: %ld blocks of memory, %d files", rows[i].what,
			   blocks_live - blocks, files_open() - files);
	}
	test_program();
	test_master();
	strbuf_clear(&followed);
	strbuf_clear(&logged);
	if (chdir("/") == 0)
		rmdir(directory);
	return tap_done();
}
