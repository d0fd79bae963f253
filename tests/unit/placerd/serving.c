/* A whole placerd whose store, agentd and other machines are the test: what it reads, whom it
 * probes, and how it answers when any of them fails. The clock is the test's. */
#include "placerd/placerd.h"

#include <sys/utsname.h>
#include <unistd.h>

#define BLOCKS_GUARDED
#include "tests/lib/blocks.h"

#include "tests/unit/fuzz/fake/log.h"
#include "tests/unit/fuzz/fake/loop.h"
#include "tests/lib/fake-calls.h"
#include "tests/tap.h"

#define MS 1000ull

static struct placerd *placerd;
static struct daemon process;
static struct strbuf logged;

static void on_log(int level, const char *line)
{
	if (level < LOG_DEBUG)
		strbuf_printf(&logged, "%s%s", logged.size ? " | " : "", line);
}

/* JSON with ' in place of "; owned by the caller. */
static char *_printf_(1, 2) quoted(const char *format, ...)
{
	va_list args;
	char *text;

	va_start(args, format);
	text = xvasprintf(format, args);
	va_end(args);
	for (char *quote = text; (quote = strchr(quote, '\''));)
		*quote = '"';
	return text;
}

/* --- placerd's requests, which stay pending until the script answers them */

struct bus_request {
	char *name; /* by which the script answers it */
	char *details;
	bus_answer_fn answer;
	bus_gather_fn gather;
	stream_entry_fn entry;
	const struct stream_follow_ops *ops;
	void *userdata;
	TAILQ_ENTRY(bus_request) link;
};
static TAILQ_HEAD(, bus_request) pending = TAILQ_HEAD_INITIALIZER(pending);

static struct bus_request *pending_add(char *name, char *details, void *userdata)
{
	struct bus_request *sent = xcalloc(1, sizeof(*sent));

	*sent = (struct bus_request){ .name = name, .details = details, .userdata = userdata };
	TAILQ_INSERT_TAIL(&pending, sent, link);
	return sent;
}

void bus_request_cancel(struct bus_request *sent)
{
	TAILQ_REMOVE(&pending, sent, link);
	free(sent->name);
	free(sent->details);
	free(sent);
}

static struct bus_request *pending_get(const char *name)
{
	struct bus_request *sent;

	TAILQ_FOREACH (sent, &pending, link)
		if (streq(sent->name, name))
			return sent;
	printf("Bail out! placerd has not requested %s\n", name);
	exit(1);
}

/* Removes a request and returns its callbacks. */
static struct bus_request pending_take(const char *name)
{
	struct bus_request *sent = pending_get(name), copy = *sent;

	bus_request_cancel(sent);
	return copy;
}

void bus_ask_until(_unused_ struct bus *bus, enum subject_id subject, const char *machine,
		   const void *object, uint64_t timeout_usec,
		   _unused_ const struct deadline *deadline, bus_answer_fn fn, void *userdata,
		   struct bus_request **ret)
{
	_cleanup_free_ char *images = strv_join(((const struct agent_list *)object)->images, " ");

	*ret = pending_add(xstrdup(subject == SUBJECT_AGENT_LIST ? "agentd" : "another subject"),
			   xasprintf("%s %llu ms [%s]", machine, timeout_usec / MS, images),
			   userdata);
	(*ret)->answer = fn;
}

void bus_scatter_until(_unused_ struct bus *bus, enum subject_id subject, char *const *machines,
		       const void *object, uint64_t timeout_usec,
		       _unused_ const struct deadline *deadline, bus_gather_fn fn, void *userdata,
		       struct bus_scatter **ret)
{
	_cleanup_free_ char *names = strv_join(machines, " ");
	_cleanup_free_ char *images = strv_join(
		subject == SUBJECT_PROBE ? ((const struct probe_request *)object)->images : nullptr,
		" ");
	struct bus_request *sent = pending_add(
		xstrdup(subject == SUBJECT_PROBE ? "probes" : "copies"),
		xasprintf("%s %llu ms [%s]", names, timeout_usec / MS, images), userdata);

	sent->gather = fn;
	*ret = (struct bus_scatter *)sent;
}

void bus_scatter_cancel(struct bus_scatter *scatter)
{
	if (scatter)
		bus_request_cancel((struct bus_request *)scatter);
}

void stream_at(_unused_ struct bus *bus, _unused_ const char *domain, const char *stream,
	       uint64_t sequence, uint64_t timeout_usec, stream_entry_fn fn, void *userdata,
	       struct bus_request **ret)
{
	*ret = pending_add(xasprintf("%llu", (unsigned long long)sequence),
			   xasprintf("%s %llu ms", stream, timeout_usec / MS), userdata);
	(*ret)->entry = fn;
}

uint64_t bus_allowance_usec(_unused_ const struct bus *bus)
{
	return 0;
}

struct stream_follow *stream_follow_new(_unused_ struct bus *bus,
					const struct stream_follow_options *options,
					const struct stream_follow_ops *ops, void *userdata)
{
	_cleanup_free_ char *filters = strv_join((char *const *)options->filters, " ");
	struct bus_request *sent = pending_add(
		xstrdup("snapshot"), xasprintf("%s %s", options->stream, filters), userdata);

	sent->ops = ops;
	return (struct stream_follow *)sent;
}

void stream_follow_free(struct stream_follow *follow)
{
	bus_request_cancel((struct bus_request *)follow);
}

/* --- placerd's answers */

static void plan_print(struct strbuf *text, const struct plan *plan)
{
	strbuf_printf(text, "of entry %lld, commit %lld", (long long)plan->head,
		      (long long)plan->sequence);
	for (size_t i = 0; i < plan->n_slots; i++)
		strbuf_printf(text, ", %s %s.%lld on %s", slot_action_names[plan->slots[i].action],
			      plan->slots[i].service, (long long)plan->slots[i].slot,
			      plan->slots[i].machine);
	for (size_t i = 0; i < plan->n_refusals; i++)
		strbuf_printf(text, ", refused: %s", plan->refusals[i].message);
	for (char **warning = plan->warnings; warning && *warning; warning++)
		strbuf_printf(text, ", warning: %s", *warning);
}

/* The cores and the default architecture are those of the machine that runs the test. */
static void probe_print(struct strbuf *text, const struct probe *probe)
{
	struct utsname name;

	uname(&name);
	strbuf_printf(text, "%s: %s cores, %s, load %.1f, memory %llu/%llu, disk %llu/%llu, ",
		      probe->machine,
		      probe->cores == sysconf(_SC_NPROCESSORS_ONLN) ? "all" : "wrong",
		      streq(probe->arch, name.machine) ? "native" : probe->arch, probe->load,
		      (unsigned long long)probe->memory_free, (unsigned long long)probe->memory,
		      (unsigned long long)probe->disk_free, (unsigned long long)probe->disk);
	strbuf_printf(text, "engine %s, %zu instances, %zu reservations, %zu images, gateway %s %s",
		      probe->engine ? probe->engine_version : probe->engine_error,
		      probe->n_instances, probe->n_reservations, probe->n_images,
		      probe->gateway_http[0], probe->gateway_address);
	for (size_t i = 0; i < probe->n_host_ports; i++) {
		const struct host_port *port = &probe->host_ports[i];

		strbuf_printf(text, ", %lld/%s %s", (long long)port->port,
			      protocol_names[port->protocol],
			      port->owner ? port->owner : port->address);
	}
}

struct deadline bus_call_deadline(_unused_ struct bus_call *call)
{
	return (struct deadline){ .at_usec = 0 };
}

void bus_call_ok(struct bus_call *call, const void *object)
{
	_cleanup_(strbuf_clear) struct strbuf text = STRBUF_INIT;

	if (call->subject == SUBJECT_PLAN)
		plan_print(&text, object);
	else
		probe_print(&text, object);
	end_call(call, text.text);
}

void bus_call_fail(struct bus_call *call, const struct failure *failure)
{
	bus_call_failf(call, (enum failure_code)failure->code, NULL, "%s",
		       failure->path ? failure->path : failure->message);
}

/* --- the script */

static const struct failure timeout = { .code = FAILURE_TIMEOUT, .message = (char *)"no answer" };
static uint64_t sequence, stored_usec;

#define MANIFEST(ns, more)  \
	"{'namespace':'" ns \
	"','services':{'web':{'image':'web:1','ports':{'http':{'port':80}}" more "}}}"
#define ROUTE ",'routes':[{'http':{'port':'http','hosts':['a.test']}}]"

/* `plan [HEAD]`, and the same for other manifests. */
static bool send_plan(const char *verb, const char *head)
{
	static const struct {
		const char *verb, *fields;
	} kinds[] = {
		{ "plan", "'manifest':" MANIFEST("shop", "") },
		{ "plan-leased", "'deploy':'d','manifest':" MANIFEST("shop", "") },
		{ "plan-empty", "'manifest':{'namespace':'shop','services':{}}" },
		{ "plan-empty-leased",
		  "'deploy':'d','manifest':{'namespace':'shop','services':{}}" },
		{ "plan-two", "'manifest':" MANIFEST("shop", ",'replicas':2") },
		{ "plan-route", "'manifest':" MANIFEST("shop", ROUTE) },
		{ "plan-invalid", "'manifest':" MANIFEST("shop", ",'depends_on':['db']") },
		{ "plan-pinned",
		  "'digests':{'web':'sha256:1'},'manifest':{'namespace':'shop','services':{'web':"
		  "{'image':'web:1'},'api':{'image':'web:1'},'db':{'image':'db:1'}}}" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(kinds); i++) {
		_cleanup_free_ char *text =
			quoted("{%s,'head':%s}", kinds[i].fields, head ? head : "0");

		if (!streq(verb, kinds[i].verb))
			continue;
		request(SUBJECT_PLAN, "plan", json_loads(text, 0, NULL));
		return true;
	}
	return false;
}

/* Takes ownership of both strings. */
static void put(char *subject, char *data)
{
	const struct bus_request *follow = pending_get("snapshot");
	struct stream_entry entry = { .subject = subject, .data = data, .size = strlen(data) };

	entry.sequence = ++sequence;
	entry.time_usec = stored_usec;
	follow->ops->entry(&entry, follow->userdata);
	free(subject);
	free(data);
}

/* `member ID LIFE_CYCLE` (in region eu), `region ROLE` (of eu), `head NS REVISION RELEASE` (without
 * slots), `open` (a deploy of shop), `claim` (blog has a.test), `policy INSTANCES`, `bad SUBJECT`,
 * `crowd N` (heads). */
static bool put_entry(const char *verb, char **words)
{
	if (streq(verb, "member"))
		put(subject_make(SUBJECT_MEMBER, words[0], NULL),
		    quoted("{'id':'%s','life_cycle':'%s','region':'eu'}", words[0], words[1]));
	else if (streq(verb, "region"))
		put(subject_make(SUBJECT_REGION, "eu", NULL),
		    quoted("{'name':'eu','role':'%s'}", words[0]));
	else if (streq(verb, "head"))
		put(subject_make(SUBJECT_NAMESPACE, words[0], NULL),
		    quoted("{'namespace':'%s','revision':%s,'release':%s,'services':[{'name':'web'}"
			   "]}",
			   words[0], words[1], words[2]));
	else if (streq(verb, "open"))
		put(subject_make(SUBJECT_NAMESPACE, "shop", NULL),
		    quoted("{'namespace':'shop','revision':0,'open':{'deploy':'d','epoch':1,'"
			   "machine':'m1'}}"));
	else if (streq(verb, "claim"))
		put(subject_make(SUBJECT_ROUTE, "a%2Etest", NULL),
		    quoted("{'key':'a.test','namespace':'blog','deploy':'d','epoch':1}"));
	else if (streq(verb, "policy"))
		put(subject_make(SUBJECT_POLICY, "shop", NULL),
		    quoted("{'namespace':'shop','instances':%s}", words[0]));
	else if (streq(verb, "bad"))
		put(xasprintf("ployz.v1.intent.%s", words[0]), xstrdup("[]"));
	else if (streq(verb, "crowd"))
		for (int i = 1; i <= atoi(words[0]); i++)
			put(xasprintf("ployz.v1.intent.namespace.n%d", i),
			    quoted("{'namespace':'n%d','revision':1,'release':%d}", i, i));
	else
		return false;
	return true;
}

/* `live`, `lost`, `restart`. */
static bool change_follower(const char *verb)
{
	const struct bus_request *follow;

	if (!streq(verb, "live") && !streq(verb, "lost") && !streq(verb, "restart"))
		return false;
	follow = pending_get("snapshot");
	if (streq(verb, "live"))
		follow->ops->live(sequence, follow->userdata);
	else if (streq(verb, "lost"))
		follow->ops->lost(&timeout, follow->userdata);
	else
		follow->ops->restart(follow->userdata);
	return true;
}

/* `release SEQUENCE HOW`: HOW is a namespace, `dropped`, `garbled`, `incomplete` or `fails`. */
static void answer_release(const char *name, const char *how)
{
	const struct bus_request sent = pending_take(name);
	_cleanup_free_ char *data = streq(how, "garbled") ? xstrdup("[]")
				    : streq(how, "incomplete")
					    ? quoted("{'namespace':7}")
					    : quoted("{'namespace':'%s','revision':1,'deploy':'d',"
						     "'manifest':" MANIFEST("%s", "") "}",
						     how, how);
	const struct stream_entry entry = { .sequence = strtoull(name, NULL, 10),
					    .data = data,
					    .size = strlen(data) };
	bool fails = streq(how, "fails");

	sent.entry(fails ? &timeout : NULL, fails || streq(how, "dropped") ? NULL : &entry,
		   sent.userdata);
}

/* `agentd [fails]`. */
static void answer_list(bool fails)
{
	const struct bus_request sent = pending_take("agentd");
	struct agent_listed *listed = codec_new(&agent_listed_schema);

	*listed = (struct agent_listed){ .engine = true,
					 .engine_version = xstrdup("27"),
					 .arch = xstrdup("sparc"),
					 .disk = 900,
					 .disk_free = 300 };
	array_add(listed->instances, listed->n_instances)->id = xstrdup("i");
	array_add(listed->reservations, listed->n_reservations)->ns = xstrdup("blog");
	array_add(listed->images, listed->n_images)->image = xstrdup("web:1");
	*array_add(listed->host_ports, listed->n_host_ports) =
		(struct host_port){ .port = 8080, .owner = xstrdup("blog/web") };
	sent.answer(fails ? &timeout : NULL, fails ? NULL : listed, sent.userdata);
	codec_destroy(&agent_listed_schema, listed);
}

/* `probed MACHINE SENDER|fails`; without arguments, all machines have answered. */
static void answer_probe(const char *machine, char *sender)
{
	const struct bus_request sent = machine ? *pending_get("probes") : pending_take("probes");
	struct probe probe = { .machine = sender, .engine = true, .cores = 1 };
	bool fails = streq(sender, "fails");

	sent.gather(machine, fails ? &timeout : NULL, machine && !fails ? &probe : NULL,
		    sent.userdata);
}

static void say(struct strbuf *said, const char *text)
{
	strbuf_printf(said, "%s%s", said->size ? "; " : "", text ? text : "");
}

static void say_pending(struct strbuf *said, bool details)
{
	const struct bus_request *sent;

	say(said, "pending:");
	TAILQ_FOREACH (sent, &pending, link)
		strbuf_printf(said, " %s%s%s%s", sent->name, details ? " (" : "",
			      details ? sent->details : "", details ? ")" : "");
}

static void pass(uint64_t usec)
{
	uint64_t until = fake_now + usec;

	while (fake_earliest() && fake_earliest()->at <= until)
		fake_tick();
	fake_now = until;
}

/* Also `rewind [restored]` (the sequences begin again), `probe`, `copies` (no machine has any),
 * `wait MS`, `pending`, `details`, `status` and `log`. The loop's deferred work follows each
 * command unless the command begins with `!`. */
static void command(const char *text, struct strbuf *said)
{
	_cleanup_(strv_freep) char **words = strv_split(text, " !");
	const char *verb = words[0];

	if (send_plan(verb, words[1]) || put_entry(verb, words + 1) || change_follower(verb)) {
		;
	} else if (streq(verb, "probe")) {
		request(SUBJECT_PROBE, "probe", json_pack("{s:[s]}", "images", "web:1"));
	} else if (streq(verb, "release")) {
		answer_release(words[1], words[2]);
	} else if (streq(verb, "agentd")) {
		answer_list(words[1]);
	} else if (streq(verb, "probed")) {
		answer_probe(words[1], words[1] ? words[2] : NULL);
	} else if (streq(verb, "copies")) {
		const struct bus_request sent = pending_take("copies");

		sent.gather(nullptr, nullptr, nullptr, sent.userdata);
	} else if (streq(verb, "rewind")) {
		sequence = 0;
		stored_usec += words[1] != NULL;
	} else if (streq(verb, "wait")) {
		pass(strtoull(words[1], NULL, 10) * MS);
	} else if (streq(verb, "pending") || streq(verb, "details")) {
		say_pending(said, *verb == 'd');
	} else if (streq(verb, "status")) {
		_cleanup_json_ json_t *json = status_fn(placerd);
		_cleanup_free_ char *status = json_text(json);

		say(said, status);
	} else if (streq(verb, "log")) {
		say(said, logged.text);
	} else {
		printf("Bail out! unknown command %s\n", text);
		exit(1);
	}
	if (!strchr(text, '!'))
		fake_turn();
	if (answers.size)
		say(said, answers.text);
	strbuf_clear(&answers);
}

#define M1 "member m1 active; "
#define M2 "member m2 active; "
#define STARTS "plan of entry 0, commit 0, start web.0 on m1"
#define READ M1 "live; agentd; "
#define FRESH "; lost; wait 2000" /* fails a plan that reads the store */
#define FAILS "; plan TIMEOUT: no answer"
#define BLOG "plan; " M1 "head blog 1 8; live; agentd; "
#define SHOP "plan; " M1 "head shop 1 7; live; agentd; "

static const struct {
	const char *what, *script, *expected;
} rows[] = {
	/* probes */
	{ "a probe combines agentd's list with the kernel's files",
	  "probe; details; agentd; log; status",
	  "pending: agentd (m1 2000 ms [web:1]); probe m1: all cores, sparc, load 1.5, memory "
	  "2048/4096, disk 300/900, engine 27, 1 instances, 1 reservations, 1 images, gateway *:80 "
	  "*, 8080/tcp blog/web, 22/tcp 0.0.0.0, 53/udp 0.0.0.0; cannot read proc/net/udp6; "
	  "{\"plans\":0,\"probes\":1,\"planning\":0}" },
	{ "a probe without agentd", "probe; agentd fails",
	  "probe m1: all cores, native, load 1.5, memory 2048/4096, disk 0/0, engine no answer, 0 "
	  "instances, 0 reservations, 0 images, gateway *:80 *, 8080/tcp 0.0.0.0, 22/tcp 0.0.0.0, "
	  "53/udp 0.0.0.0" },

	/* the snapshot */
	{ "the subjects that a plan reads", "plan; details; status; wait 4000",
	  "pending: snapshot (PLOYZ_INTENT ployz.v1.intent.member.* ployz.v1.intent.region.* "
	  "ployz.v1.intent.offsite.saved ployz.v1.intent.namespace.* ployz.v1.intent.route.* "
	  "ployz.v1.intent.policy.shop ployz.v1.intent.pause.shop "
	  "ployz.v1.intent.schedule.*); "
	  "{\"plans\":0,\"probes\":0,\"planning\":1}; plan NO_QUORUM: cannot read PLOYZ_INTENT: "
	  "timed out after 4 s" },
	{ "an invalid manifest is refused before anything is read", "plan-invalid; pending",
	  "plan INVALID: manifest.services.web.depends_on[0]; pending:" },
	{ "a plan on one machine", "plan; " M1 "pending; live; details; agentd; pending; status",
	  "pending: snapshot; pending: agentd (m1 2000 ms [web:1]); plan of entry 0, commit 0, "
	  "start web.0 on m1; pending:; {\"plans\":1,\"probes\":1,\"planning\":0}" },
	{ "a store without members", "plan; live",
	  "plan NOT_READY: cannot plan namespace shop: the store has no member record" },
	{ "a snapshot has 4 s", "plan; " M1 "wait 3999; pending; wait 1; pending",
	  "pending: snapshot; plan NO_QUORUM: cannot read PLOYZ_INTENT: timed out after 4 s; "
	  "pending:" },
	{ "one that completes at the deadline is used", "plan; " M1 "!live; wait 4000; agentd",
	  "plan of entry 0, commit 0, start web.0 on m1" },
	{ "a lost store has 2 s from the first failure",
	  "plan; lost; wait 1000; lost; wait 999; pending; wait 1",
	  "pending: snapshot; plan TIMEOUT: no answer" },
	{ "a store that returns in time", "plan; lost; " M1 "live; agentd",
	  "plan of entry 0, commit 0, start web.0 on m1" },
	{ "a store that is lost just before completion",
	  "plan; " M1 "!live; lost; pending; wait 2000",
	  "pending: snapshot; plan TIMEOUT: no answer" },
	{ "a restart discards the entries",
	  "plan; " M2 "head shop 1 7; !live; restart; " M1 "pending; live; pending; agentd",
	  "pending: snapshot; pending: agentd; plan of entry 0, commit 0, start web.0 on m1" },
	{ "and the namespace's last sequence",
	  "plan 1; head shop 0 0; restart; " M1 "live; wait 4000",
	  "plan NOT_READY: cannot plan namespace shop from entry 1: its last entry in the store is "
	  "0" },
	{ "a plan waits for the requested entry",
	  "plan 4; " M1 "head shop 0 0; live; region compute; pending; head shop 0 0; agentd",
	  "pending: snapshot; plan of entry 4, commit 0, start web.0 on m1" },
	{ "an entry of another namespace does not count",
	  "plan 3; " M1 "head shop 0 0; head blog 0 0; live; wait 4000",
	  "plan NOT_READY: cannot plan namespace shop from entry 3: its last entry in the store is "
	  "2" },
	{ "joining and removed machines are not probed",
	  "plan; " M1
	  "member m2 joining; member m3 removed; member m4 standby; live; details; probed; agentd",
	  "pending: agentd (m1 2000 ms [web:1]) probes (m4 3000 ms [web:1]); plan of entry 0, "
	  "commit 0, start web.0 on m1, warning: machine m4 did not answer" },
	{ "a later entry replaces an earlier one",
	  "plan; " M1 "region compute; region disabled; live; agentd",
	  "plan of entry 0, commit 0, refused: cannot place slot 0 of service web: m1: its region "
	  "eu is disabled" },
	{ "the policy applies", "plan-two; " M1 "policy 1; live; agentd",
	  "plan of entry 0, commit 0, start web.0 on m1, start web.1 on m1, refused: cannot deploy "
	  "namespace "
	  "shop: it would have 2 instances, but its quota is 1" },

	/* entries that cannot be decoded */
	{ "the namespace's own head", "plan; " M1 "head shop 0 0; bad namespace.shop; live",
	  "plan FAILED: cannot decode entry 3 of namespace shop: it may have been written by a "
	  "newer version of Ployz" },
	{ "unless a good one follows",
	  "plan; " M1 "bad namespace.shop; head shop 0 0; live; agentd",
	  "plan of entry 3, commit 0, start web.0 on m1" },
	{ "its policy", "plan; " M1 "policy 1; bad policy.shop; live",
	  "plan FAILED: cannot decode the policy of namespace shop: entry 3 on "
	  "ployz.v1.intent.policy.shop: must be an object, not a list" },
	{ "a region has no effect", "plan; " M1 "region disabled; bad region.eu; live; agentd",
	  "plan of entry 0, commit 0, start web.0 on m1, warning: cannot decode entry 3 on "
	  "ployz.v1.intent.region.eu: must be an object, not a list" },
	{ "a member is probed but gets no slot", "plan; " M1 "bad member.m1; live; agentd",
	  "plan of entry 0, commit 0, refused: cannot place slot 0 of service web: m1: its member "
	  "record cannot be decoded: entry 2 on ployz.v1.intent.member.m1: must be an object, not "
	  "a list, warning: cannot decode entry 2 on ployz.v1.intent.member.m1: must be an object, "
	  "not a list" },
	{ "another namespace keeps its claims",
	  "plan-route; " M1 "claim; bad namespace.blog; live; agentd",
	  "plan of entry 0, commit 0, start web.0 on m1, refused: cannot claim route a.test/: it "
	  "belongs to namespace blog, warning: cannot decode entry 3 on "
	  "ployz.v1.intent.namespace.blog: must be an object, not a list" },
	{ "a decodable head without the route releases the claim",
	  "plan-route; " M1 "claim; head blog 0 0; live; agentd",
	  "plan of entry 0, commit 0, start web.0 on m1, warning: the committed manifest of "
	  "namespace blog is not in the store: the memory and CPU requests of its instances are "
	  "not counted" },

	/* manifests */
	{ "committed manifests are read",
	  "plan; " M1 "head new 0 6; head old 1 0; head shop 1 7; head blog 1 8; live; details; "
	  "agentd; release 8 blog; pending; release 7 shop; copies",
	  "pending: 7 (PLOYZ_MANIFESTS 3000 ms) 8 (PLOYZ_MANIFESTS 3000 ms) agentd (m1 2000 ms "
	  "[web:1]); pending: 7; plan of entry 4, commit 4, start web.0 on m1, warning: the "
	  "committed manifest of namespace new is not in the store: the memory and CPU requests of "
	  "its instances are not counted, warning: the committed manifest of namespace old is not "
	  "in the store: the memory and CPU requests of its instances are not counted" },
	{ "a manifest that was dropped",
	  "plan; " M1 "head blog 1 8; live; agentd; release 8 dropped",
	  "plan of entry 0, commit 0, start web.0 on m1, warning: the committed manifest of "
	  "namespace blog is not in the store: the memory and CPU requests of its instances are "
	  "not counted" },
	{ "one of another namespace", "plan; " M1 "head blog 1 8; live; agentd; release 8 shop",
	  "plan of entry 0, commit 0, start web.0 on m1, warning: the committed manifest of "
	  "namespace blog is not in the store: the memory and CPU requests of its instances are "
	  "not counted" },
	{ "one that cannot be decoded",
	  "plan; " M1
	  "head blog 1 8; head news 1 9; live; agentd; release 8 garbled; release 9 incomplete",
	  "plan of entry 0, commit 0, start web.0 on m1, warning: the committed manifest of "
	  "namespace blog is not in the store: the memory and CPU requests of its instances are "
	  "not counted, warning: the committed manifest of namespace news is not in the store: the "
	  "memory and CPU requests of its instances are not counted, warning: cannot decode entry "
	  "8 of PLOYZ_MANIFESTS: must be an object, not a list, warning: cannot decode entry 9 of "
	  "PLOYZ_MANIFESTS: namespace: must be a string, not a number (put it in quotes)" },
	{ "a failed read ends the plan and its other requests",
	  "plan; " M1 M2 "head shop 1 7; head blog 1 8; live; release 8 fails; pending; status",
	  "plan TIMEOUT: no answer; pending:; {\"plans\":0,\"probes\":0,\"planning\":0}" },
	{ "32 manifests are read at a time",
	  "plan; " M1
	  "crowd 34; live; pending; release 5 dropped; pending; release 1 fails; pending",
	  "pending: 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19 20 21 22 23 24 25 26 27 28 29 "
	  "30 31 32 agentd; pending: 1 2 3 4 6 7 8 9 10 11 12 13 14 15 16 17 18 19 20 21 22 23 24 "
	  "25 26 27 28 29 30 31 32 agentd 33; plan TIMEOUT: no answer; pending:" },

	/* consecutive plans */
	{ "an unchanged namespace is not read again",
	  BLOG "release 8 blog; rewind; " BLOG "pending", STARTS "; " STARTS "; pending:" },
	{ "a new entry is", BLOG "release 8 blog; " BLOG "release 8 fails",
	  STARTS "; plan TIMEOUT: no answer" },
	{ "and so is another entry with the same sequence",
	  BLOG "release 8 blog; rewind restored; " BLOG "release 8 fails",
	  STARTS "; plan TIMEOUT: no answer" },
	{ "and the planned namespace's manifest",
	  SHOP "release 7 shop; copies; rewind; " SHOP "release 7 fails",
	  "plan of entry 2, commit 2, start web.0 on m1; plan TIMEOUT: no answer" },
	{ "an entry that the store no longer has does not apply",
	  "plan; " M1 "policy 1; live; agentd; rewind; plan-two; " M1 "live; agentd",
	  STARTS "; " STARTS ", start web.1 on m1" },

	/* previews */
	{ "leased gets the plan of ployzctl, once", "plan; " READ "plan-leased; plan-leased" FRESH,
	  STARTS "; " STARTS FAILS },
	{ "ployzctl does not", "plan; " READ "plan" FRESH, STARTS FAILS },
	{ "not an old plan", "plan; " READ "wait 3000; plan-leased" FRESH, STARTS FAILS },
	{ "not for another entry", "plan; " READ "plan-leased 2" FRESH, STARTS FAILS },
	{ "not for another manifest", "plan-two; " READ "plan-leased" FRESH,
	  STARTS ", start web.1 on m1" FAILS },
	{ "not a plan without changes", "plan-empty; " READ "plan-empty-leased" FRESH,
	  "plan of entry 0, commit 0" FAILS },
	{ "not a refused plan", "plan; region disabled; " READ "plan-leased" FRESH,
	  "plan of entry 0, commit 0, refused: cannot place slot 0 of service web: m1: its region "
	  "eu is disabled" FAILS },
	{ "not for an open deploy, which would execute it",
	  "plan; open; " READ "plan-leased 1" FRESH,
	  "plan of entry 1, commit 0, start web.0 on m1, warning: deploy d of this namespace has "
	  "been open since an unknown time on machine m1: this plan does not include its "
	  "changes" FAILS },

	/* other machines */
	{ "all machines are probed for each image once, and for pinned ids",
	  "plan-pinned; " M1 M2 "member m3 active; head shop 1 7; live; details; release 7 fails",
	  "pending: 7 (PLOYZ_MANIFESTS 3000 ms) agentd (m1 2000 ms [web:1 sha256:1 db:1]) probes "
	  "(m2 m3 3000 ms [web:1 sha256:1 db:1]); plan TIMEOUT: no answer" },
	{ "the plan waits for every machine",
	  "plan-two; " M1 M2 "live; agentd; probed m2 m2; pending; probed",
	  "pending: probes; plan of entry 0, commit 0, start web.0 on m1, start web.1 on m2" },
	{ "and for its own", "plan-two; " M1 M2 "live; probed m2 m2; probed; pending; agentd",
	  "pending: agentd; plan of entry 0, commit 0, start web.0 on m1, start web.1 on m2" },
	{ "a machine that does not answer", "plan; " M1 M2 "live; agentd; probed m2 fails; probed",
	  "plan of entry 0, commit 0, start web.0 on m1, warning: machine m2 did not answer: no "
	  "answer" },
	{ "an answer from another machine", "plan; " M1 M2 "live; agentd; probed m2 m3; probed",
	  "plan of entry 0, commit 0, start web.0 on m1, warning: machine m2 did not answer: "
	  "machine m3 answered instead" },
	{ "the planning machine need not be a member",
	  "plan; " M2 "live; pending; probed m2 m2; probed",
	  "pending: probes; plan of entry 0, commit 0, start web.0 on m2" },
	{ "two plans at once", "plan; " M1 "live; plan; status; agentd; status; live",
	  "{\"plans\":0,\"probes\":0,\"planning\":2}; plan of entry 0, commit 0, start web.0 on "
	  "m1; {\"plans\":1,\"probes\":1,\"planning\":1}; plan NOT_READY: cannot plan namespace "
	  "shop: the store has no member record" },
};

static void run_script(const char *script, struct strbuf *said)
{
	_cleanup_(strv_freep) char **commands = strv_split(script, ";");

	for (char **text = commands; *text; text++)
		command(*text, said);
}

/* --- the program */

int program_main(int argc, char **argv);

static int new_result, bus_result, loop_result;

int daemon_new(_unused_ const char *name, _unused_ const char *summary,
	       const struct config_row *options, _unused_ daemon_check_fn check, void *to,
	       _unused_ int argc, _unused_ char **argv, struct daemon **ret)
{
	config_init(options, to);
	*ret = &process;
	return new_result;
}

int daemon_open_bus(_unused_ struct daemon *daemon)
{
	strbuf_puts(&answers, "bus");
	return bus_result;
}

int daemon_loop(_unused_ struct daemon *daemon)
{
	strbuf_printf(&answers, ", %zu verbs, %s", n_verbs, status_text);
	return loop_result;
}

void daemon_free(_unused_ struct daemon *daemon)
{
}

static void test_program(void)
{
	static const struct {
		const char *what;
		int created, bus, loop, exit;
		const char *expected;
	} runs[] = {
		{ "a signal stops placerd", 1, 1, 0, 0, "bus, 4 verbs, waiting for requests" },
		{ "an error stops it", 1, 1, -EIO, 1, "bus, 4 verbs, waiting for requests" },
		{ "--version", 0, 1, 0, 0, NULL },
		{ "invalid options", -EINVAL, 1, 0, 1, NULL },
		{ "a signal while it waits for the bus", 1, 0, 0, 0, "bus" },
		{ "the bus refuses it", 1, -EACCES, 0, 1, "bus" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(runs); i++) {
		long blocks = blocks_live;

		new_result = runs[i].created;
		bus_result = runs[i].bus;
		loop_result = runs[i].loop;
		is_int(program_main(0, NULL), runs[i].exit, runs[i].what);
		is(answers.text, runs[i].expected, "  its steps");
		strbuf_clear(&answers);
		free(steal(status_text));
		is_int(blocks_live, blocks, "  nothing is leaked");
	}
}

/* net/tcp6 is missing, as without IPv6, and net/udp6 cannot be read. */
static void make_proc(void)
{
	static const char *const files[][2] = {
		{ "proc/meminfo", "MemTotal: 4 kB\nMemAvailable: 2 kB\n" },
		{ "proc/loadavg", "1.50 0.50 0.10 1/100 4242\n" },
		{ "proc/net/tcp",
		  " 0: 00000000:1F90 00000000:0000 0A\n 1: 00000000:0016 00000000:0000 0A\n" },
		{ "proc/net/udp", " 0: 00000000:0035 00000000:0000 07\n" },
	};

	if (directory_make("proc", 0700) < 0 || directory_make("proc/net", 0700) < 0 ||
	    directory_make("proc/net/udp6", 0700) < 0)
		abort();
	for (size_t i = 0; i < ARRAY_SIZE(files); i++)
		if (file_write_atomic(files[i][0], files[i][1], strlen(files[i][1]), 0600) < 0)
			abort();
}

static char *gateway_http[] = { (char *)"*:80", NULL };
static const struct placerd_config config = { .daemon = { .machine = (char *)"m1" },
					      .proc = (char *)"proc",
					      .gateway_http = gateway_http,
					      .gateway_address = (char *)"*" };

static void begin(void)
{
	sequence = 0;
	placerd = placerd_new(&process, &config);
	if (placerd_start(placerd) < 0)
		abort();
}

static void end(void)
{
	placerd_free(steal(placerd));
	strbuf_clear(&logged);
	free(steal(status_text));
	fake_loop_end();
}

static void on_probed(_unused_ struct probe *probe, _unused_ void *userdata)
{
	ok(false, "a cancelled probe has no result");
}

static void test_stop(void)
{
	_cleanup_(manifest_freep) struct manifest *manifest = codec_new(&manifest_schema);
	const struct plan_request asked = { .manifest = manifest };

	manifest->ns = xstrdup("shop");
	begin();
	for (int i = 0; i < 2; i++) {
		gather_start(placerd, NULL, &asked);
		probe_make(placerd, &(struct probe_request){ 0 }, NULL, on_probed, NULL);
	}
	end();
	ok(TAILQ_EMPTY(&pending), "stopping cancels all plans and probes");
}

int main(void)
{
	char directory[] = "/tmp/placerd-serving.XXXXXX";

	blocks_begin();
	if (!mkdtemp(directory) || chdir(directory) < 0)
		return 1;
	make_proc();
	fake_logged = on_log;
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		struct strbuf said = STRBUF_INIT;
		long blocks = blocks_live;

		begin();
		run_script(rows[i].script, &said);
		is(said.text, rows[i].expected, rows[i].what);
		end();
		strbuf_clear(&said);
		if (blocks_live != blocks)
			ok(false, "%s: %ld blocks are leaked", rows[i].what, blocks_live - blocks);
	}
	test_stop();
	test_program();
	if (chdir("/") == 0)
		directory_remove(directory);
	return tap_done();
}
