/* Sends requests to the container engine over its Unix socket, and words their errors. */
#include "agentd/agentd.h"
#include "agentd/engine/engine.h"
#include "agentd/engine/image-store.h"

#define MESSAGE_MAX 400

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

static bool repeat_creation(struct engine_request *request, const struct engine_answer *answer);

char *engine_disk_message(const struct engine *engine, char *message)
{
	_cleanup_free_ char *text = message;
	const bool of_root = engine->root && strstr(text, engine->root);

	if (!strstr(text, "no space left on device"))
		return steal(text);
	return xasprintf(
		"the container engine's disk on machine %s is full (%s): %s; " NEXT_FREE_SPACE,
		engine->agentd->config->daemon.machine,
		(of_root ? engine->root : image_store_path(engine)) ?: engine->socket, text);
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
		engine->take_failure(engine, &answer);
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

void engine_answer_unsent(void *userdata)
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

char *engine_url(const struct engine *engine, const char *path)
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
	_cleanup_free_ char *url = engine_url(engine, path);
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

void engine_ask_usage(struct engine *engine, engine_fn fn, void *userdata,
		      struct engine_request **ret)
{
	/* An older API also measures every container and volume. */
	const int types_api = 42;
	const int api = MAX2(engine->api.used, MIN2(engine->api.newest, types_api));
	_cleanup_free_ char *path = xasprintf("/v1.%d/system/df?type=image&type=build-cache", api);

	engine_ask(engine, "GET", path, NULL, ENGINE_USEC, fn, userdata, ret);
}
