/* The environment of agentd in the test's process: a fake engine, a fake store, callers, and a
 * clock that only the test advances. Requests are answered at once and in order, unless the test
 * holds them back. Include it once in a test that is linked with agentd's files; its definitions
 * replace those of the library. */
#ifndef PLOYZ_TESTS_SURROUNDINGS_H
#define PLOYZ_TESTS_SURROUNDINGS_H

#pragma GCC diagnostic ignored "-Wunused-function"

#include <ftw.h>
#include <ifaddrs.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

#define BLOCKS_GUARDED
#include "tests/lib/blocks.h"

#include "agentd/agentd.h"
#include "agentd/image/resolve.h"
#include "tests/unit/fuzz/fake/loop.h"
#include "tests/unit/fuzz/fake/projection.h"
#include "tests/lib/fake-daemon.h"
#include "tests/lib/fake-engine.h"
#include "tests/lib/fake-flush.h"
#include "tests/lib/fake-store.h"
#include "tests/tap.h"

#define SECOND 1000000ull
#define MACHINE "m1"

/* --- the most recent log lines, for assertions */

static char *log_lines;

void log_write(_unused_ int level, _unused_ const struct log_about *about, const char *format, ...)
{
	va_list args;
	char *line, *all;

	if (level == LOG_DEBUG)
		return;
	va_start(args, format);
	line = xvasprintf(format, args);
	va_end(args);
	all = xasprintf("%s%s\n", log_lines ? log_lines : "", line);
	if (getenv("SHOW"))
		printf("# %s\n", line);
	free(log_lines);
	free(line);
	log_lines = all;
}

/* --- the names of registries, none of which can be resolved */

struct resolution {
	struct deferred *answer;
	resolution_fn fn;
	void *userdata;
};

static void on_resolution(void *userdata)
{
	const struct resolution *resolution = userdata;

	resolution->fn(NULL, resolution->userdata);
}

int resolution_new(sd_event *loop, _unused_ const char *host, resolution_fn fn, void *userdata,
		   struct resolution **ret)
{
	*ret = xmalloc(sizeof(**ret));
	**ret = (struct resolution){ deferred_new(loop, on_resolution, *ret), fn, userdata };
	deferred_schedule((*ret)->answer);
	return 0;
}

void resolution_free(struct resolution *resolution)
{
	if (resolution)
		deferred_free(resolution->answer);
	free(resolution);
}

/* --- callers */

struct bus_call {
	enum subject_id subject;
	void *request;
	struct reply *reply;
};
struct reply {
	bool given;
	struct failure failure;
	char *text; /* the answer; NULL: a failure, or no answer */
};
static struct progress_line {
	char *id, *text, *reader;
} *progress;
static size_t n_progress;

static void progress_clear(void)
{
	for (size_t i = 0; i < n_progress; i++) {
		free(progress[i].id);
		free(progress[i].text);
		free(progress[i].reader);
	}
	free(steal(progress));
	n_progress = 0;
}

static bool loop_ended;

int sd_event_exit(_unused_ sd_event *loop, _unused_ int code)
{
	loop_ended = true;
	return 0;
}

static void call_end(struct bus_call *call)
{
	codec_destroy(subjects[call->subject].request, call->request);
	free(call);
}

struct deadline bus_call_deadline(_unused_ struct bus_call *call)
{
	return (struct deadline){ .at_usec = 0 };
}

void bus_call_waiting(_unused_ const struct bus_call *call, _unused_ const char *what)
{
}

void bus_call_ok(struct bus_call *call, const void *object)
{
	_cleanup_json_ json_t *json =
		object ? codec_encode(subjects[call->subject].reply, object) : json_object();

	call->reply->given = true;
	free(call->reply->text);
	call->reply->text = json_text(json);
	call_end(call);
}

void bus_call_fail(struct bus_call *call, const struct failure *failure)
{
	call->reply->given = true;
	failure_copy(&call->reply->failure, failure);
	call_end(call);
}

void bus_call_failf(struct bus_call *call, enum failure_code code, const char *hint,
		    const char *format, ...)
{
	struct failure failure = FAILURE_INIT;
	va_list args;

	va_start(args, format);
	failure_vset(&failure, code, hint, format, args);
	va_end(args);
	bus_call_fail(call, &failure);
	failure_clear(&failure);
}

void bus_call_drop(struct bus_call *call)
{
	call_end(call);
}

static const char *caller_inbox;

const char *bus_call_inbox(_unused_ const struct bus_call *call)
{
	return caller_inbox;
}

struct bus_signer *bus_call_signer(_unused_ struct bus_call *call)
{
	static struct bus_signer nobody;

	return &nobody;
}

void *bus_call_request(struct bus_call *call)
{
	return call->request;
}

static uint64_t event_usec; /* time that publishing one event takes */

int bus_event(_unused_ struct bus *bus, enum subject_id subject, const char *a, const char *b,
	      const void *object)
{
	_cleanup_json_ json_t *json = codec_encode(subjects[subject].request, object);

	fake_now += event_usec;
	*array_add(progress, n_progress) =
		(struct progress_line){ xstrdup(b), json_text(json), xstrdup(a) };
	return 0;
}

int bus_event_for(struct bus *bus, enum subject_id subject, const char *inbox, const char *id,
		  const void *object)
{
	return bus_event(bus, subject, inbox, id, object);
}

/* --- the environment */

static struct daemon daemon_;
static char state_directory[] = "/tmp/plt-agentd.XXXXXX";
static struct agentd_config config_ = {
	.daemon = { .machine = (char *)MACHINE, .state = state_directory },
	.engine = (char *)"unix:///nonexistent/engine",
	.network = (char *)"ployz",
	.bridge = (char *)"ployz0",
	.publish_address = (char *)"127.0.0.1",
	.image_budget = (char *)"10%",
	.history_budget = (char *)"off",
};

static struct ifaddrs *interface_addresses;

int getifaddrs(struct ifaddrs **ret)
{
	*ret = interface_addresses;
	return 0;
}

void freeifaddrs(_unused_ struct ifaddrs *all)
{
}

/* A test that sets this loop uses real sockets; otherwise socket() fails. */
static sd_event *socket_loop;

int socket(int domain, int type, int protocol)
{
	if (socket_loop)
		return (int)syscall(SYS_socket, domain, type, protocol);
	errno = EMFILE;
	return -1;
}

/* Answers the oldest engine request that is not held back. */
static bool engine_answer(void)
{
	struct http_request *found[256] = { NULL };
	size_t n = 0;

	for (struct http_request *r = agentd->http->requests; r && n < ARRAY_SIZE(found);
	     r = r->next)
		found[n++] = r;
	while (n--) {
		struct http_request *request = found[n];
		_cleanup_free_ char *what = xasprintf("%s %s", request->method, request->url);
		bool probe = !str_starts(request->url, "http://engine");
		const char *path = strchr(request->url + strlen("http://engine"), '/');

		if ((engine.away ||
		     (engine.closed && request->options.fresh && !strstr(what, "/events"))) &&
		    !probe) {
			fake_end(request, -ECONNREFUSED, 0);
			return true;
		}
		if (engine.hold && strstr(what, engine.hold))
			continue;
		if (probe) {
			fake_end(request, 0, engine.sick ? 503 : 200);
			return true;
		}
		/* Skips the API version in the path. */
		if (str_starts(path, "/v") && !streq(path, "/version"))
			path = strchr(path + 1, '/');
		if (streq(path, "/libpod"))
			path = strchr(path + 1, '/');
		if (engine.refuse && strstr(what, engine.refuse)) {
			respond_message(request, 500, engine.refusal ? engine.refusal : "no");
			return true;
		}
		if (!strstr(path, "/logs") && !strstr(path, "/wait") && !strstr(path, "/events") &&
		    !streq(request->method, "GET"))
			strbuf_printf(&engine.asked, "%s %s\n", request->method, path);
		if (engine_respond(request, path))
			return true;
	}
	return false;
}

/* Runs until only timers are pending. */
static void settle(void)
{
	for (int rounds = 0; rounds < 100000; rounds++) {
		bool any = false;

		for (struct deferred *d = fake_deferred; d && !any; d = d->next)
			any = d->scheduled;
		if (any)
			fake_turn();
		any |= socket_loop && sd_event_run(socket_loop, 0) > 0;
		fake_http_turn(agentd->http);
		if (engine_answer() || follow_answer() || store_answer() || any)
			continue;
		return;
	}
	printf("Bail out! it never comes to rest\n");
	exit(1);
}

/* Time passes. */
static void pass(uint64_t usec)
{
	uint64_t until = fake_now + usec;

	settle();
	for (;;) {
		struct timer *earliest = NULL;

		for (struct timer *timer = fake_timers; timer; timer = timer->next)
			if (timer->armed && timer->at <= until &&
			    (!earliest || timer->at < earliest->at))
				earliest = timer;
		if (!earliest)
			break;
		fake_now = MAX2(fake_now, earliest->at);
		earliest->armed = false;
		earliest->fn(earliest->userdata);
		settle();
	}
	fake_now = until;
}

static void agentd_begin(void)
{
	daemon_ =
		(struct daemon){ .name = "agentd", .config = &config_.daemon, .loop = socket_loop };
	if (agentd_new(&daemon_, &config_, &agentd) < 0 || agentd_start(agentd) < 0) {
		printf("Bail out! agentd does not start: %s\n", log_lines ? log_lines : "");
		exit(1);
	}
	pass(1000);
}

/* Simulates kill -9: pending requests are lost with the process. */
static void agentd_kill(void)
{
	agentd_free(steal(agentd));
	while (store.requests)
		bus_request_cancel(store.requests);
}

static void agentd_restart(void)
{
	agentd_kill();
	agentd_begin();
}

/* A new machine with an empty store. */
static void world_begin(void)
{
	if (!mkdtemp(state_directory)) {
		printf("Bail out! no directory for its state\n");
		exit(1);
	}
	store_put(STREAM_INTENT, "ployz.v1.intent.member." MACHINE,
		  "{\"id\":\"" MACHINE
		  "\",\"subnet\":\"10.101.1.0/24\",\"life_cycle\":\"active\"}");
	agentd_begin();
}

static int remove_one(const char *path, _unused_ const struct stat *info, _unused_ int type,
		      _unused_ struct FTW *level)
{
	return remove(path);
}

static void world_end(void)
{
	agentd_kill();
	while (engine.containers) {
		struct container *c = engine.containers;

		engine.containers = c->next;
		container_free(c);
	}
	store_clear();
	strv_free(steal(engine.volumes));
	strbuf_clear(&engine.asked);
	progress_clear();
	nftw(state_directory, remove_one, 8, FTW_DEPTH | FTW_PHYS);
	strcpy(state_directory + strlen(state_directory) - 6, "XXXXXX");
	free(steal(log_lines));
	free(steal(status_text));
	loop_ended = false;
	memset(&engine, 0, sizeof(engine));
	memset(&store, 0, sizeof(store));
	fake_url_max = 0;
	fake_loop_end();
}

/* --- requests and observations of the test */

static void reply_clear(struct reply *reply)
{
	failure_clear(&reply->failure);
	free(reply->text);
	*reply = (struct reply){ .given = false };
}

/* Rows use ' instead of \" for readability. */
static json_t *json_of(const char *text)
{
	_cleanup_free_ char *copy = xstrdup(text);
	json_t *json;

	for (char *p = copy; *p; p++)
		if (*p == '\'')
			*p = '"';
	json = json_loads(copy, 0, NULL);
	if (!json) {
		printf("Bail out! not JSON: %s\n", text);
		exit(1);
	}
	return json;
}

/* Sends a request; the reply, which outlives the call, gets the answer when there is one. */
static void send_request(enum subject_id subject, const char *text, struct reply *reply)
{
	_cleanup_json_ json_t *json = json_of(text);
	struct bus_call *call = xcalloc(1, sizeof(*call));
	struct failure failure = FAILURE_INIT;

	if (codec_decode_new(subjects[subject].request, json, CODEC_LENIENT, &call->request,
			     &failure) < 0) {
		printf("Bail out! %s: %s: %s\n", text, failure.path, failure.message);
		exit(1);
	}
	call->subject = subject;
	call->reply = reply;
	for (size_t i = 0; i < n_verbs; i++)
		if (verbs[i].subject == subject) {
			verbs[i].handler(call, call->request, agentd);
			return;
		}
}

static struct reply answer;

/* The same, with an immediate answer stored in `answer`. */
static void _printf_(2, 3) ask(enum subject_id subject, const char *format, ...)
{
	_cleanup_free_ char *text = NULL;
	va_list args;

	va_start(args, format);
	text = xvasprintf(format, args);
	va_end(args);
	reply_clear(&answer);
	send_request(subject, text, &answer);
	settle();
}

static const char *code_of(const struct reply *reply)
{
	if (!reply->given)
		return "no answer";
	return reply->text ? "ok" : failure_code_names[reply->failure.code];
}

static bool is_answer(const char *code, const char *name)
{
	bool same = is(code_of(&answer), code, name);

	if (!same)
		tap_show("says", answer.text ? answer.text : answer.failure.message);
	return same;
}

/* The published state of the instance, or NULL if none is published. */
static const char *published(const char *ns, const char *id)
{
	_cleanup_free_ char *subject = subject_make(SUBJECT_INSTANCES, MACHINE, ns);
	const struct entry *entry = store_last(STREAM_FACTS, subject);
	static char state[32];
	const json_t *item;
	json_t *json;
	size_t i;

	if (!entry)
		return NULL;
	json = json_loads(entry->data, 0, NULL);
	*state = 0;
	json_array_foreach (json_object_get(json, "instances"), i, item)
		if (streq(json_string_value(json_object_get(item, "id")), id))
			snprintf(state, sizeof(state), "%s",
				 json_string_value(json_object_get(item, "state")));
	json_decref(json);
	return *state ? state : NULL;
}

static bool is_state(const char *id, const char *state, const char *name)
{
	return is(published("shop", id), state, name);
}

/* One field of the published state, as text that the caller owns; NULL if absent. */
static char *published_field(const char *ns, const char *id, const char *field)
{
	_cleanup_free_ char *subject = subject_make(SUBJECT_INSTANCES, MACHINE, ns);
	const struct entry *entry = store_last(STREAM_FACTS, subject);
	_cleanup_json_ json_t *json = entry ? json_loads(entry->data, 0, NULL) : NULL;
	const json_t *item;
	size_t i;

	json_array_foreach (json_object_get(json, "instances"), i, item)
		if (streq(json_string_value(json_object_get(item, "id")), id))
			return json_dumps(json_object_get(item, field), JSON_ENCODE_ANY);
	return NULL;
}

/* --- what leased writes and sends, by deploy, epoch and opening entry */

struct deploy_of {
	const char *id;
	int epoch;
	uint64_t opened;
};

/* A head of namespace shop: `slots` are `service/slot/instance/deploy` words; the deploy is open or
 * the entry's writer; `committed` names the deploy that committed the state. */
static uint64_t write_head(const struct deploy_of *deploy, bool open, const char *committed,
			   const char *slots)
{
	_cleanup_(strv_freep) char **words = strv_split(slots, " ");
	_cleanup_json_ json_t *head =
		json_pack("{s:s, s:s, s:i, s:i, s:s*, s:i, s:[]}", "namespace", "shop", "writer",
			  deploy->id, "epoch", deploy->epoch, "generation", 1, "deploy", committed,
			  "revision", committed ? 1 : 0, "services");
	_cleanup_free_ char *text = NULL;

	if (open)
		json_object_set_new(head, "open",
				    json_pack("{s:s, s:i, s:i}", "deploy", deploy->id, "epoch",
					      deploy->epoch, "generation", 1));
	for (char **word = words; word && *word; word++) {
		_cleanup_(strv_freep) char **parts = strv_split(*word, "/");

		json_array_append_new(json_object_get(head, "services"),
				      json_pack("{s:s, s:[{s:i, s:s, s:s, s:s}]}", "name", parts[0],
						"slots", "slot", atoi(parts[1]), "instance",
						parts[2], "machine", MACHINE, "deploy", parts[3]));
	}
	text = json_text(head);
	return store_put(STREAM_INTENT, "ployz.v1.intent.namespace.shop", text);
}

/* The fields that every command begins with. The result is in one of four rotating buffers. */
static const char *command(const struct deploy_of *deploy)
{
	static char texts[4][256];
	static unsigned next;
	char *text = texts[next++ % 4];

	snprintf(text, sizeof(texts[0]),
		 "'namespace':'shop','epoch':%d,'deploy':'%s','generation':1,'opened':%llu",
		 deploy->epoch, deploy->id, (unsigned long long)deploy->opened);
	return text;
}

/* Opens the deploy by appending a head. */
static void open_deploy(struct deploy_of *deploy, const char *committed, const char *slots)
{
	deploy->opened = write_head(deploy, true, committed, slots);
}

static void take_lock(const struct deploy_of *deploy)
{
	ask(SUBJECT_AGENT_LOCK, "{%s,'holder':'m1','reserve':{}}", command(deploy));
}

static void ask_unlock(const struct deploy_of *deploy)
{
	ask(SUBJECT_AGENT_UNLOCK, "{%s}", command(deploy));
}

#define RUNNING "'ready':{'running':'2s'}"

/* Service `web`, or another, with more fields. */
static void ask_start(const struct deploy_of *deploy, const char *service, int slot,
		      const char *more)
{
	ask(SUBJECT_AGENT_START,
	    "{%s,'instance':'shop.%s.%d.%s','slot':%d,'service':{'name':'%s','image':'x',%s}}",
	    command(deploy), service, slot, deploy->id, slot, service, more);
}

static void ask_ref(enum subject_id subject, const struct deploy_of *deploy, const char *instance)
{
	ask(subject, "{%s,'instance':'%s'}", command(deploy), instance);
}

/* --- one deploy that has the lock */

#define WEB "shop.web.0.d1"
static void world_with_deploy(struct deploy_of *deploy)
{
	*deploy = (struct deploy_of){ "d1", 5, 0 };
	world_begin();
	open_deploy(deploy, NULL, "");
	take_lock(deploy);
}

static size_t count(const char *text, const char *part)
{
	size_t n = 0;

	for (const char *at = text; at && (at = strstr(at, part)); at += strlen(part))
		n++;
	return n;
}

static bool has_part(const char *text, const char *part, const char *name)
{
	bool found = text && strstr(text, part);

	if (!ok(found, "%s", name)) {
		tap_show("got", text);
		tap_show("expected part", part);
	}
	return found;
}

/* The newest open request whose URL contains `part`; NULL: there is none. */
static struct http_request *pending(const char *part)
{
	struct http_request *request = agentd->http->requests;

	while (request && !strstr(request->url, part))
		request = request->next;
	return request;
}

static struct strbuf progress_text;
static char *problems_text, *status_answer;

/* The text of all progress since the last call; borrowed until the next call. */
static const char *progress_take(void)
{
	strbuf_clear(&progress_text);
	for (size_t i = 0; i < n_progress; i++)
		strbuf_printf(&progress_text, "%s %s\n", progress[i].id, progress[i].text);
	progress_clear();
	return progress_text.text ? progress_text.text : "";
}

static bool lacks_part(const char *text, const char *part, const char *name)
{
	bool absent = !text || !strstr(text, part);

	if (!ok(absent, "%s", name))
		tap_show("got", text);
	return absent;
}

/* Runs the health polls, and returns the problems as a JSON array; borrowed until the next call. */
static const char *problems_after(int polls)
{
	_cleanup_json_ json_t *found = NULL;

	while (polls-- > 0) {
		agentd_health.poll(agentd);
		settle();
	}
	found = problems_found(&agentd_health);
	free(problems_text);
	problems_text = json_text(found);
	return problems_text;
}

/* The answer to a status request; borrowed until the next call. */
static const char *status_now(void)
{
	_cleanup_json_ json_t *json = status_fn(agentd);

	free(status_answer);
	status_answer = json_text(json);
	return status_answer;
}

static void is_asked(const char *what, size_t times, const char *name)
{
	size_t n = count(engine.asked.text, what);

	if (!ok(n == times, "%s: %s %zu times", name, what, times))
		tap_show("asked", engine.asked.text);
}

/* Like pending(), but the test cannot continue without the request. */
static struct http_request *awaited(const char *part)
{
	struct http_request *request = pending(part);

	if (!request) {
		printf("Bail out! agentd has not requested %s\n", part);
		exit(1);
	}
	return request;
}

/* Answers a held request with a status and JSON (' for ", or NULL). A negative `status` is the
 * errno of a failed connection. */
static void answer_held(const char *part, int status, const char *body)
{
	if (status < 0)
		fake_end(awaited(part), status, 0);
	else
		respond(awaited(part), status, body ? json_of(body) : NULL);
	settle();
}

static void has_reason(const char *part, const char *name)
{
	_cleanup_free_ char *reason = published_field("shop", WEB, "reason");

	has_part(reason, part, name);
}

static inline void has_cause(const char *expected, const char *name)
{
	_cleanup_free_ char *cause = published_field("shop", WEB, "cause");

	has_part(cause, expected, name);
}

static void is_logged(const char *part, size_t times, const char *name)
{
	if (!ok(count(log_lines, part) == times, "%s", name))
		tap_show("log", log_lines);
}

/* The path of a file in the state directory; borrowed until the next call. */
static const char *state_path(const char *name)
{
	static char path[256];

	snprintf(path, sizeof(path), "%s/%s", state_directory, name);
	return path;
}

static bool state_exists(const char *name)
{
	return access(state_path(name), F_OK) == 0;
}

/* Replaces a file in the state directory; with a directory if `text` is NULL. */
static void state_replace(const char *name, const char *text)
{
	const char *path = state_path(name);

	nftw(path, remove_one, 8, FTW_DEPTH | FTW_PHYS);
	if ((text ? file_write_atomic(path, text, strlen(text), 0600)
		  : directory_make(path, 0700)) < 0) {
		printf("Bail out! cannot create %s\n", path);
		exit(1);
	}
}

/* --- leaks */

static long blocks_at_start;
static int files_at_start;

static void __attribute__((constructor)) count_resources(void)
{
	blocks_begin();
	files_at_start = files_open();
	blocks_at_start = blocks_live;
}

/* Like tap_done(), but first checks that the test's agentds have released all memory and file
 * descriptors. Not for tests that kill agentd during a request that has no owner. */
static int surroundings_done(void)
{
	reply_clear(&answer);
	strbuf_clear(&progress_text);
	free(problems_text);
	free(status_answer);
	free(log_lines);
	is_int(blocks_live, blocks_at_start, "no memory is leaked");
	is_int(files_open(), files_at_start, "no file descriptor is leaked");
	return tap_done();
}

#endif
