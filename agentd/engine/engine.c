/* Engine: requests to the container engine over its Unix socket, and the stream of its events. */
#include "agentd/engine/engine.h"
#include "agentd/agentd.h"

#define UNIX_SCHEME "unix://"
#define MESSAGE_MAX 400
#define EVENT_MAX_BYTES (1024 * 1024) /* maximum length of an event line */

struct engine_request {
	TAILQ_ENTRY(engine_request) link; /* in engine->unsent */
	struct engine *engine;
	struct http_request *http; /* NULL: the request could not be sent */
	engine_fn fn;		   /* callback for a buffered answer */
	http_body_fn on_body;	   /* callback for each chunk of a streamed answer */
	http_done_fn done;	   /* callback for the end of a streamed answer */
	void *userdata;
	bool creates; /* counted in engine->creating */
	bool brief;   /* its time-out shows nothing about the engine */
	uint64_t timeout_usec;
	size_t repeats_left; /* see repeat_creation() */
	char *path;	     /* NULL, like `body`, for a request that is never repeated */
	json_t *body;
};

static void ask_version(void *userdata);
static void follow_events(struct engine *engine);
static void on_unsent(void *userdata);
static void take_failure(struct engine *engine, const struct engine_answer *answer);
static bool repeat_creation(struct engine_request *request, const struct engine_answer *answer);

int engine_check_address(const char *address, struct failure *failure)
{
	if (!str_starts(address, UNIX_SCHEME "/"))
		return failure_set(
			failure, FAILURE_INVALID,
			"set `engine` to a socket URL such as unix:///var/run/docker.sock",
			"cannot use container engine %s: the address must have the form "
			"unix:///PATH",
			address);
	return 0;
}

int engine_new(struct agentd *agentd, const char *address, const struct engine_ops *ops,
	       struct engine **ret, struct failure *failure)
{
	struct engine *engine;
	int r = engine_check_address(address, failure);

	if (r < 0)
		return r;
	engine = xcalloc(1, sizeof(*engine));
	engine->agentd = agentd;
	engine->ops = ops;
	engine->api = (struct engine_api){ ENGINE_API_OLDEST, ENGINE_API_OLDEST };
	engine->socket = xstrdup(address + strlen(UNIX_SCHEME));
	engine->timer = timer_new(agentd->daemon->loop, ask_version, engine);
	timer_arm(engine->timer, 0);
	TAILQ_INIT(&engine->unsent);
	engine->answer_unsent = deferred_new(agentd->daemon->loop, on_unsent, engine);
	*ret = engine;
	return 0;
}

void engine_free(struct engine *engine)
{
	if (!engine)
		return;
	engine_cancel(engine->info);
	engine_cancel(engine->events);
	engine_cancel(engine->reloads);
	http_cancelp(&engine->ping);
	timer_free(engine->timer);
	deferred_free(engine->answer_unsent);
	strbuf_clear(&engine->line);
	free(engine->socket);
	free(engine->version);
	free(engine->arch);
	free(engine->root);
	free(engine->error);
	free(engine->unsupported);
	strv_free(engine->unenforced);
	free(engine);
}

char *engine_disk_message(const struct engine *engine, char *message)
{
	_cleanup_free_ char *text = message;

	if (!strstr(text, "no space left on device"))
		return steal(text);
	return xasprintf(
		"the container engine's disk on machine %s is full (%s): %s; " NEXT_FREE_SPACE,
		engine->agentd->config->daemon.machine,
		engine->root ? engine->root : engine->socket, text);
}

const char *engine_disk_hint(const char *reason)
{
	return reason && strcasestr(reason, strerror(ENOSPC)) ? NEXT_FREE_SPACE : NULL;
}

/* Adds the next step to Docker's or Podman's message about a missing host path. */
static char *bind_message(const struct engine *engine, char *message)
{
	_cleanup_free_ char *text = message;

	if (!strstr(text, "bind source path does not exist") &&
	    !(strstr(text, "statfs /") && strstr(text, "no such file")))
		return steal(text);
	return xasprintf("%s; create that path on machine %s, or use `placement` to choose a "
			 "machine that has it",
			 text, engine->agentd->config->daemon.machine);
}

/* Returns the engine's error message, or else the HTTP status, as one line of limited length. */
static char *message_of(const struct engine *engine, const struct http_answer *answer,
			const json_t *json)
{
	const char *text = json_string_value(json_object_get(json, "message"));
	char *message;

	if (answer->error < 0)
		message = xstrdup(answer->text);
	else if (text && *text)
		message = str_cut(text, MESSAGE_MAX);
	else
		message = xasprintf("HTTP status %d", answer->status);
	for (char *p = message; *p; p++)
		if (*p == '\n' || *p == '\r')
			*p = ' ';
	return engine_disk_message(engine, bind_message(engine, message));
}

static void request_free(struct engine_request *request)
{
	free(request->path);
	json_decref(request->body);
	free(request);
}

static void on_answer(const struct http_answer *http, void *userdata)
{
	struct engine_request *request = userdata;
	struct engine *engine = request->engine;
	/* A host name can end with a zero byte; see container-names.c. */
	_cleanup_json_ json_t *json =
		json_loadb(http->body, http->size, JSON_DECODE_ANY | JSON_ALLOW_NUL, NULL);
	_cleanup_free_ char *message = message_of(engine, http, json);
	struct engine_answer answer = { http->error, http->error < 0 ? 0 : http->status,
					json,	     message,
					http->body,  http->size };
	engine_fn fn = request->fn;
	void *data = request->userdata;
	const bool only_slow = request->brief && http->error == -ETIMEDOUT;

	if (repeat_creation(request, &answer))
		return;
	assert(engine->creating >= request->creates);
	engine->creating -= request->creates;
	if (http->status)
		engine->unanswered_polls = 0;
	if (http->error != -ETIMEDOUT)
		engine->silent_usec = 0;
	request_free(request);
	/* Invoke the callback before marking the engine as unreachable, so that the request's owner
	 * can save the state it needs after reconnecting. */
	fn(&answer, data);
	if (engine_unreachable(&answer) && engine->up && !only_slow)
		take_failure(engine, &answer);
	if (!engine->creating)
		engine->ops->idle(engine->agentd);
}

static enum http_flow on_stream_body(int status, const char *data, size_t size, void *userdata)
{
	struct engine_request *request = userdata;

	/* The callback may cancel the request. */
	return request->on_body(status, data, size, request->userdata);
}

static void on_stream_end(const struct http_answer *answer, void *userdata)
{
	struct engine_request *request = userdata;
	http_done_fn done = request->done;
	void *data = request->userdata;

	request_free(request);
	done(answer, data);
}

/* Completes an unsent request with an HTTP error rather than a connection error, because the engine
 * may still be reachable. */
static void on_unsent(void *userdata)
{
	static const struct http_answer refusal = {
		.status = 400,
		.body = "{\"message\":\"the request to the engine is too long\"}",
		.size = sizeof("{\"message\":\"the request to the engine is too long\"}") - 1,
		.text = "",
	};
	struct engine *engine = userdata;
	struct engine_request *request = TAILQ_FIRST(&engine->unsent);

	/* Handle one request at a time, because its callback may cancel others. */
	if (request) {
		TAILQ_REMOVE(&engine->unsent, request, link);
		if (!TAILQ_EMPTY(&engine->unsent))
			deferred_schedule(engine->answer_unsent);
		if (request->fn)
			on_answer(&refusal, request);
		else
			on_stream_end(&refusal, request);
	}
}

static bool creates(const char *path)
{
	return str_starts(path, "/containers/create") || str_starts(path, "/networks/create") ||
	       str_starts(path, "/libpod/networks/create");
}

/* The caller frees the result. */
static char *url_of(const struct engine *engine, const char *path)
{
	if (streq(path, "/version") || str_starts(path, "/v1."))
		return xasprintf("http://engine%s", path);
	if (str_starts(path, "/libpod/"))
		return xasprintf("http://engine" PODMAN_API "%s", path);
	return xasprintf("http://engine/v1.%d%s", engine->api.used, path);
}

/* The caller sets the timeout and the callbacks in `options`; this function fills in the rest. */
static void start_request(struct engine_request *request, const char *method, const char *path,
			  const json_t *body, struct http_options *options)
{
	struct engine *engine = request->engine;
	_cleanup_free_ char *url = url_of(engine, path);
	_cleanup_(secret_text_freep) char *text = body ? json_text(body) : NULL;

	options->socket = engine->socket;
	options->method = method;
	options->url = url;
	if (text) {
		options->body = text;
		options->size = strlen(text);
	}
	options->userdata = request;
	if (http_start(engine->agentd->http, options, &request->http) == 0)
		return;
	log_error("cannot send a request to the container engine: the request path is too long: "
		  "%.100s",
		  path);
	request->http = NULL;
	TAILQ_INSERT_TAIL(&engine->unsent, request, link);
	deferred_schedule(engine->answer_unsent);
}

static void start_buffered(struct engine_request *request, const char *method, const char *path,
			   const json_t *body)
{
	struct http_options options = {
		.timeout_usec = request->timeout_usec,
		.max = ENGINE_ANSWER_MAX,
		.done = on_answer,
	};

	start_request(request, method, path, body, &options);
}

static size_t count_mounts(const json_t *body)
{
	const json_t *host = json_object_get(body, "HostConfig");

	return json_array_size(json_object_get(host, "Mounts")) +
	       json_array_size(json_object_get(host, "Binds"));
}

/* Returns whether the request has been sent again. If two containers with the same new volume are
 * created at once, Podman tries to create the volume twice, and refuses the second container. The
 * volume then exists, so this happens at most once for each mount. */
static bool repeat_creation(struct engine_request *request, const struct engine_answer *answer)
{
	if (!request->repeats_left || !strstr(answer->message, "volume already exists"))
		return false;
	request->repeats_left--;
	start_buffered(request, "POST", request->path, request->body);
	return true;
}

void engine_ask(struct engine *engine, const char *method, const char *path, const json_t *body,
		uint64_t usec, engine_fn fn, void *userdata, struct engine_request **ret)
{
	struct engine_request *request = xcalloc(1, sizeof(*request));

	request->engine = engine;
	request->fn = fn;
	request->userdata = userdata;
	request->creates = creates(path);
	request->brief = usec < STEP_DEADLINE_USEC;
	request->timeout_usec = usec;
	engine->creating += request->creates;
	if (request->creates && engine->podman)
		request->repeats_left = count_mounts(body);
	if (request->repeats_left) {
		request->path = xstrdup(path);
		request->body = json_deep_copy(body);
	}
	start_buffered(request, method, path, body);
	if (ret)
		*ret = request;
}

void engine_stream(struct engine *engine, const char *method, const char *path, const json_t *body,
		   http_body_fn on_body, http_done_fn done, void *userdata,
		   struct engine_request **ret)
{
	struct engine_request *request = xcalloc(1, sizeof(*request));
	struct http_options options = {
		.fresh = true,
		.on_body = on_stream_body,
		.done = on_stream_end,
	};

	request->engine = engine;
	request->on_body = on_body;
	request->done = done;
	request->userdata = userdata;
	start_request(request, method, path, body, &options);
	*ret = request;
}

void engine_http(struct engine *engine, const char *path, const struct http_options *options,
		 engine_fn fn, struct engine_request **ret)
{
	struct engine_request *request = xcalloc(1, sizeof(*request));
	struct http_options own = *options;

	request->engine = engine;
	request->on_body = options->on_body;
	request->done = options->done;
	request->fn = fn;
	request->userdata = options->userdata;
	own.fresh = true;
	own.on_body = options->on_body ? on_stream_body : NULL;
	own.done = fn ? on_answer : on_stream_end;
	start_request(request, options->method, path, NULL, &own);
	*ret = request;
}

void engine_upload(struct engine *engine, const char *path, int file, uint64_t size, uint64_t usec,
		   engine_fn fn, void *userdata, struct engine_request **ret)
{
	const struct http_options options = {
		.method = "POST",
		.timeout_usec = usec,
		.max = ENGINE_ANSWER_MAX,
		.type = "application/x-tar",
		.upload = true,
		.file = file,
		.file_size = size,
		.userdata = userdata,
	};

	engine_http(engine, path, &options, fn, ret);
}

void engine_resume(struct engine_request *request)
{
	if (request->http)
		http_resume(request->http);
}

void engine_cancel(struct engine_request *request)
{
	if (!request)
		return;
	if (request->http)
		http_cancel(request->http);
	else
		TAILQ_REMOVE(&request->engine->unsent, request, link);
	request->engine->creating -= request->creates;
	request_free(request);
}

static void on_detached(const struct engine_answer *answer, void *userdata)
{
	_cleanup_free_ char *what = userdata;

	if (!engine_ok(answer) && answer->status != 404 && answer->status != 409)
		log_warning("cannot complete engine request %s: %s", what, answer->message);
}

void engine_ask_detached(struct engine *engine, const char *method, const char *path, uint64_t usec)
{
	engine_ask(engine, method, path, NULL, usec, on_detached, xasprintf("%s %s", method, path),
		   NULL);
}

static void set_down(struct engine *engine, const char *why)
{
	bool changed = engine->up || !engine->tried;
	char *error = xstrdup(why);

	if (engine->up)
		engine->lost_usec = boot_now_usec();
	engine->up = false;
	engine->tried = true;
	free(engine->error);
	engine->error = error;
	engine_cancel(steal(engine->info));
	strbuf_clear(&engine->line);
	timer_arm(engine->timer, ENGINE_RETRY_USEC);
	if (!changed)
		return;
	log_warning("cannot reach the container engine at %s: %s; retrying until the engine "
		    "answers (containers keep running)",
		    engine->socket, error);
	engine->ops->down(engine->agentd);
}

void engine_lost(struct engine *engine, const char *why)
{
	engine_cancel(steal(engine->events));
	engine->timed_out = false;
	engine->breaks++;
	set_down(engine, why);
}

/* An engine that is only slow keeps its connections. */
static void take_failure(struct engine *engine, const struct engine_answer *answer)
{
	engine->timed_out = answer->error == -ETIMEDOUT;
	if (engine->timed_out)
		set_down(engine, answer->message);
	else
		engine_lost(engine, answer->message);
}

bool engine_is_returning(const struct engine *engine)
{
	const uint64_t limit_usec = engine->events ? ENGINE_USEC : ENGINE_INFO_USEC;

	return !engine->up && engine->lost_usec && boot_now_usec() - engine->lost_usec < limit_usec;
}

static enum http_flow on_events(_unused_ int status, const char *data, size_t size, void *userdata)
{
	struct engine *engine = userdata;
	size_t begin = 0;

	if (!engine->up)
		return HTTP_GO_ON;
	strbuf_add(&engine->line, data, size);
	for (size_t i = 0; i < engine->line.size; i++) {
		_cleanup_json_ json_t *event = NULL;

		if (engine->line.text[i] != '\n')
			continue;
		event = json_loadb(engine->line.text + begin, i - begin, 0, NULL);
		begin = i + 1;
		if (event)
			engine->ops->event(engine->agentd, event);
	}
	strbuf_consume(&engine->line, begin);
	return engine->line.size > EVENT_MAX_BYTES ? HTTP_END : HTTP_GO_ON;
}

/* Whether only the event stream has ended. Podman 4 completes the answer when it rotates its file
 * of events, and leaves the answer incomplete when it exits. A stream that ends at once counts as
 * an outage, so that the requests do not loop. */
static bool has_rotated_events(const struct engine *engine, const struct http_answer *answer)
{
	return engine->podman && engine->up && answer->error >= 0 && answer->status == 200 &&
	       boot_now_usec() - engine->events_usec >= ENGINE_RETRY_USEC;
}

static void on_events_end(const struct http_answer *answer, void *userdata)
{
	struct engine *engine = userdata;

	engine->events = NULL;
	if (!has_rotated_events(engine, answer)) {
		engine_lost(engine, answer->error < 0 ? answer->text : "its event stream ended");
		return;
	}
	log_info("Podman has ended its event stream; listing the containers again");
	strbuf_clear(&engine->line);
	follow_events(engine);
	engine->ops->missed_events(engine->agentd);
}

/* Requests events starting one second in the past, so that no event just before the first container
 * listing is lost. Such an event may be delivered twice. */
static void follow_events(struct engine *engine)
{
	_cleanup_free_ char *filters =
		xasprintf("{\"type\":[\"container\"],\"label\":[\"ployz.machine=%s\"]}",
			  engine->agentd->config->daemon.machine);
	_cleanup_free_ char *escaped = http_escape(filters, NULL);
	_cleanup_free_ char *path =
		xasprintf("/events?since=%llu&filters=%s",
			  (unsigned long long)(time_now_usec() / 1000000 - 1), escaped);

	engine_cancel(steal(engine->events));
	engine->events_usec = boot_now_usec();
	engine_stream(engine, "GET", path, NULL, on_events, on_events_end, engine, &engine->events);
}

static void set_up(struct engine *engine)
{
	if (engine->tried)
		log_notice("container engine reachable again at %s", engine->socket);
	else
		log_info("container engine %s reachable at %s", engine->version, engine->socket);
	engine->up = true;
	engine->tried = true;
	free(steal(engine->error));
	follow_events(engine);
	engine->ops->up(engine->agentd);
}

/* The limits of a service's `resources`, with their keys in /info and their cgroup controllers. */
static const struct {
	const char *key, *info, *controller;
} limits[] = {
	{ "memory", "MemoryLimit", "memory" },
	{ "cpus", "CpuCfsQuota", "cpu" },
	{ "pids", "PidsLimit", "pids" },
};

/* The first attempt is short, so that a silent engine is reported soon. Podman runs several
 * programs for each of these requests, and short retries would keep a busy machine from ever
 * answering one. */
static uint64_t greeting_usec(const struct engine *engine)
{
	return engine->tried ? ENGINE_USEC : ENGINE_INFO_USEC;
}

static bool lists(const json_t *list, const char *text)
{
	for (size_t i = 0; i < json_array_size(list); i++)
		if (streq(json_string_value(json_array_get(list, i)), text))
			return true;
	return false;
}

static void on_controllers(const struct engine_answer *answer, void *userdata)
{
	struct engine *engine = userdata;
	const json_t *controllers =
		json_object_get(json_object_get(answer->json, "host"), "cgroupControllers");

	engine->info = NULL;
	if (!engine_ok(answer)) {
		take_failure(engine, answer);
		return;
	}
	engine->limits_pids &= lists(controllers, "pids");
	strv_free(steal(engine->unenforced));
	for (size_t i = 0; i < ARRAY_SIZE(limits); i++)
		if (!lists(controllers, limits[i].controller))
			strv_push(&engine->unenforced, xstrdup(limits[i].key));
	set_up(engine);
}

static bool has_containerd_store(const json_t *info)
{
	const json_t *status = json_object_get(info, "DriverStatus");

	for (size_t i = 0; i < json_array_size(status); i++)
		if (lists(json_array_get(status, i), "io.containerd.snapshotter.v1"))
			return true;
	return false;
}

static enum http_flow on_reload(_unused_ int status, const char *data, size_t size, void *userdata)
{
	struct engine *engine = userdata;
	_cleanup_json_ json_t *event = json_loadb(data, size, JSON_DISABLE_EOF_CHECK, NULL);
	const char *value = NULL;

	if (json_unpack(event, "{s:{s:{s:s}}}", "Actor", "Attributes", "live-restore", &value) == 0)
		engine->stops_containers = streq(value, "false");
	return HTTP_GO_ON;
}

static void on_reloads_end(_unused_ const struct http_answer *answer, void *userdata)
{
	((struct engine *)userdata)->reloads = NULL;
}

/* Tracks Docker's setting `live-restore`, which a reload of its configuration can change. */
static void follow_live_restore(struct engine *engine, const json_t *info)
{
	const json_t *enabled = engine->podman ? NULL : json_object_get(info, "LiveRestoreEnabled");
	_cleanup_free_ char *filters = http_escape("{\"type\":[\"daemon\"]}", NULL);
	_cleanup_free_ char *path = xasprintf("/events?filters=%s", filters);

	engine->stops_containers = json_is_false(enabled);
	engine_cancel(steal(engine->reloads));
	if (enabled)
		engine_stream(engine, "GET", path, NULL, on_reload, on_reloads_end, engine,
			      &engine->reloads);
}

static void on_info(const struct engine_answer *answer, void *userdata)
{
	struct engine *engine = userdata;
	const char *arch, *root;

	engine->info = NULL;
	if (!engine_ok(answer)) {
		take_failure(engine, answer);
		return;
	}
	arch = json_string_value(json_object_get(answer->json, "Architecture"));
	root = json_string_value(json_object_get(answer->json, "DockerRootDir"));
	free(engine->arch);
	engine->arch = xstrdup(arch);
	free(engine->root);
	engine->root = xstrdup(root);
	engine->memory = (uint64_t)json_integer_value(json_object_get(answer->json, "MemTotal"));
	engine->cpus = json_integer_value(json_object_get(answer->json, "NCPU"));
	engine->limits_memory = json_is_true(json_object_get(answer->json, "MemoryLimit"));
	engine->limits_pids = json_is_true(json_object_get(answer->json, "PidsLimit"));
	engine->apparmor = lists(json_object_get(answer->json, "SecurityOptions"), "name=apparmor");
	follow_live_restore(engine, answer->json);
	engine->containerd = has_containerd_store(answer->json);
	strv_free(steal(engine->unenforced));
	for (size_t i = 0; i < ARRAY_SIZE(limits); i++)
		if (json_is_false(json_object_get(answer->json, limits[i].info)))
			strv_push(&engine->unenforced, xstrdup(limits[i].key));
	/* On a cgroup2 hierarchy, Podman's /info does not reflect the controllers. */
	if (engine->podman &&
	    (engine->unenforced || (engine->limits_pids && !engine->limits_memory)))
		engine_ask(engine, "GET", "/libpod/info", NULL, greeting_usec(engine),
			   on_controllers, engine, &engine->info);
	else
		set_up(engine);
}

static void on_version(const struct engine_answer *answer, void *userdata)
{
	struct engine *engine = userdata;
	const json_t *components = json_object_get(answer->json, "Components");
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const char *name, *version;

	engine->info = NULL;
	version = json_string_value(json_object_get(answer->json, "Version"));
	free(steal(engine->unsupported));
	if (!engine_ok(answer)) {
		take_failure(engine, answer);
		return;
	}
	if (engine_api_choose(answer->json, &engine->api, &failure) < 0) {
		engine->unsupported = steal(failure.hint);
		engine_lost(engine, failure.message);
		return;
	}
	name = json_string_value(json_object_get(json_array_get(components, 0), "Name"));
	engine->podman = name && str_starts(name, "Podman");
	free(engine->version);
	engine->version = xasprintf("%s%s", engine->podman ? "podman " : "", version);
	engine_ask(engine, "GET", "/info", NULL, greeting_usec(engine), on_info, engine,
		   &engine->info);
}

static void ask_version(void *userdata)
{
	struct engine *engine = userdata;

	engine_ask(engine, "GET", "/version", NULL, greeting_usec(engine), on_version, engine,
		   &engine->info);
}

static void on_ping(const struct http_answer *answer, void *userdata)
{
	struct engine *engine = userdata;

	engine->ping = NULL;
	if (answer->error != -ETIMEDOUT)
		engine->silent_usec = 0;
	engine->unanswered_polls = answer->status ? 0 : engine->unanswered_polls + 1;
}

/* The ping bypasses engine_ask, because a slow answer should only be reported and must not fail a
 * deploy. */
void engine_ping(struct engine *engine)
{
	_cleanup_free_ char *url = url_of(engine, "/_ping");
	const struct http_options options = {
		.socket = engine->socket,
		.url = url,
		.timeout_usec = ENGINE_USEC,
		.done = on_ping,
		.userdata = engine,
	};

	if (engine->up && !engine->silent_usec)
		engine->silent_usec = boot_now_usec();
	if (engine->up &&
	    (engine->ping || http_start(engine->agentd->http, &options, &engine->ping) < 0))
		engine->unanswered_polls++;
}

json_t *engine_status(const struct engine *engine)
{
	json_t *status = json_pack("{s:b, s:s}", "reachable", engine->up, "socket", engine->socket);

	if (engine->version)
		json_object_set_new(status, "version", json_utf8(engine->version));
	if (engine->stops_containers)
		json_object_set_new(status, "live_restore", json_false());
	return status;
}
