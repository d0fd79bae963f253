/* Engine: the connection to the container engine, its properties, and the stream of its events. */
#include "agentd/engine/engine.h"
#include "agentd/agentd.h"
#include "agentd/engine/image-store.h"
#include "agentd/engine/devices.h"

#define UNIX_SCHEME "unix://"
#define EVENT_MAX_BYTES (1024 * 1024) /* maximum length of an event line */

static void ask_version(void *userdata);
static void follow_events(struct engine *engine);
static void take_failure(struct engine *engine, const struct engine_answer *answer);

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
	engine->take_failure = take_failure;
	TAILQ_INIT(&engine->unsent);
	engine->answer_unsent = deferred_new(agentd->daemon->loop, engine_answer_unsent, engine);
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
	free(engine->images);
	free(engine->error);
	free(engine->unsupported);
	strv_free(engine->unenforced);
	strv_free(engine->cdi_directories);
	free(engine);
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

static bool is_in_swarm(const json_t *info)
{
	const char *state = json_string_value(
		json_object_get(json_object_get(info, "Swarm"), "LocalNodeState"));

	return state && *state && !streq(state, "inactive");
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
	engine->systemd =
		streq(json_string_value(json_object_get(answer->json, "CgroupDriver")), "systemd");
	engine->apparmor = lists(json_object_get(answer->json, "SecurityOptions"), "name=apparmor");
	engine->remaps = engine_api_remaps(answer->json);
	follow_live_restore(engine, answer->json);
	engine->in_swarm = is_in_swarm(answer->json);
	engine->containerd = has_containerd_store(answer->json);
	image_store_guess(engine);
	strv_free(engine->cdi_directories);
	engine->cdi_directories = devices_directories(answer->json, engine->version);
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

/* Uses a new connection, because dockerd still serves its open ones while it shuts down. */
static void ask_version(void *userdata)
{
	struct engine *engine = userdata;
	const struct http_options options = { .method = "GET",
					      .timeout_usec = greeting_usec(engine),
					      .max = ENGINE_ANSWER_MAX,
					      .userdata = engine };

	engine_http(engine, "/version", &options, on_version, &engine->info);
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
	_cleanup_free_ char *url = engine_url(engine, "/_ping");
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
	if (engine->in_swarm)
		json_object_set_new(status, "swarm", json_true());
	return status;
}
