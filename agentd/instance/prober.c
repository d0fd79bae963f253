/* Prober: checks whether an instance is ready, using a TCP, HTTP or exec probe or the instance's
 * uptime, and reports changes. */
#include "agentd/instance/instance.h"
#include "agentd/agentd.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#define PROBE_ANSWER_MAX (64 * 1024) /* only the HTTP status is evaluated */
#define EXEC_OUTPUT_MAX 200

struct prober {
	struct agentd *agentd;
	struct service *service;
	struct ready ready; /* borrowed from the service */
	char *container, *address;
	struct schedule schedule;
	struct timer *due;     /* starts the next probe */
	struct timer *timeout; /* timeout for the running probe */
	sd_event_source *connecting;
	int fd;
	struct http_request *http;
	struct engine_request *exec;
	struct engine_request *output;
	char *exec_id; /* exec id of the last command; kept until the engine reports its exit */
	struct strbuf exec_output;   /* beginning of the command's output */
	const struct instance *fact; /* set if the probe comes from the image */
	bool needs_image;	     /* the image has not been inspected yet */
	struct image_probe image;
	size_t port;	    /* index of the exposed port to try */
	size_t ports_tried; /* exposed ports that the running probe has found closed */
	prober_fn fn;
	void *userdata;
};

static void cancel_probe(struct prober *prober)
{
	timer_disarm(prober->timeout);
	prober->connecting = sd_event_source_disable_unref(prober->connecting);
	if (prober->fd >= 0)
		close(prober->fd);
	prober->fd = -1;
	http_cancel(steal(prober->http));
	engine_cancel(steal(prober->output));
	engine_cancel(steal(prober->exec));
}

static void passed(struct prober *prober)
{
	bool changed = !prober->schedule.ready || prober->schedule.failures > 0;

	cancel_probe(prober);
	prober->ports_tried = 0;
	timer_arm(prober->due, schedule_passed(&prober->schedule, &prober->ready));
	/* Call back last, because the callback may free the prober. */
	if (changed)
		prober->fn(EVENT_PASSED, NULL, prober->userdata);
}

static void drop_guess(struct prober *prober)
{
	log_info("%s: the probe from %s has never succeeded; the instance is no longer probed",
		 prober->fact->id, prober->image.source);
	records_set_flag(prober->agentd->records, prober->fact->id, RECORD_UNPROBED, true);
	prober->fn(EVENT_PASSED, NULL, prober->userdata);
}

/* Selects the next exposed port. Returns false if the running probe has tried them all. */
static bool next_port(struct prober *prober)
{
	if (!prober->image.n_ports)
		return false;
	prober->port = (prober->port + 1) % prober->image.n_ports;
	prober->ports_tried = (prober->ports_tried + 1) % prober->image.n_ports;
	return prober->ports_tried > 0;
}

static void missed(struct prober *prober, const char *error)
{
	const struct image_probe *image = &prober->image;
	_cleanup_free_ char *why = image->source
					   ? xasprintf("%s (probe from %s)", error, image->source)
					   : xstrdup(error);
	bool guessing = image->guess_usec && prober->fact->state == INSTANCE_STARTING;
	uint64_t now = boot_now_usec(), ran = now - prober->schedule.begun, usec;
	enum schedule_verdict verdict;

	cancel_probe(prober);
	if (next_port(prober)) {
		timer_arm(prober->due, 0);
		return;
	}
	if (guessing && ran >= image->guess_usec) {
		drop_guess(prober);
		return;
	}
	verdict = schedule_missed(&prober->schedule, &prober->ready, now, &usec);
	/* A slow HEALTHCHECK would take far longer than the deadline to use up `retries`. */
	if (image->exec && !prober->schedule.ready && ran >= ready_deadline_usec(&prober->ready))
		verdict = SCHEDULE_EXHAUSTED;
	timer_arm(prober->due, usec);
	if (verdict == SCHEDULE_MISSED) {
		prober->fn(EVENT_MISSED, why, prober->userdata);
	} else if (verdict == SCHEDULE_EXHAUSTED && !guessing) {
		_cleanup_free_ char *reason = xasprintf("not ready after %lld probes: %s",
							(long long)prober->schedule.failures, why);

		prober->fn(EVENT_EXHAUSTED, reason, prober->userdata);
	}
}

static const char *port_name(const struct ready *ready)
{
	return ready->http ? ready->http->port : ready->tcp ? ready->tcp->port : NULL;
}

static int port_of(const struct prober *prober)
{
	const char *name = port_name(&prober->ready);
	const struct port *port = name ? service_port(prober->service, name) : NULL;

	return port ? (int)port->port : prober->image.ports[prober->port];
}

static void on_timeout(void *userdata)
{
	struct prober *prober = userdata;
	_cleanup_free_ char *limit = duration_human(prober->ready.timeout);
	_cleanup_free_ char *why = xasprintf("no answer within %s", limit);

	missed(prober, why);
}

static void tcp_missed(struct prober *prober, int error)
{
	_cleanup_free_ char *why = xasprintf("port %d: %s", port_of(prober), strerror(error));

	missed(prober, why);
}

static int on_connected(_unused_ sd_event_source *source, int fd, _unused_ uint32_t events,
			void *userdata)
{
	struct prober *prober = userdata;
	socklen_t size = sizeof(int);
	int error = 0;

	if (getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &size) < 0)
		error = errno;
	if (error)
		tcp_missed(prober, error);
	else
		passed(prober);
	return 0;
}

static void try_tcp(struct prober *prober)
{
	struct sockaddr_in to = { .sin_family = AF_INET,
				  .sin_port = htons((uint16_t)port_of(prober)) };
	int r;

	if (!prober->address || inet_pton(AF_INET, prober->address, &to.sin_addr) != 1) {
		missed(prober, "the container has no address");
		return;
	}
	prober->fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	if (prober->fd < 0) {
		tcp_missed(prober, errno);
		return;
	}
	r = connect(prober->fd, (const struct sockaddr *)&to, sizeof(to));
	if (r < 0 && errno != EINPROGRESS) {
		tcp_missed(prober, errno);
		return;
	}
	if (sd_event_add_io(prober->agentd->daemon->loop, &prober->connecting, prober->fd, EPOLLOUT,
			    on_connected, prober) < 0)
		tcp_missed(prober, ENOMEM);
}

static void on_http(const struct http_answer *answer, void *userdata)
{
	struct prober *prober = userdata;
	const struct ready_http *http = prober->ready.http;
	_cleanup_free_ char *why = NULL;

	prober->http = NULL;
	/* An acceptable status passes the probe even if reading the body failed. */
	if (answer->status >= http->status.first && answer->status <= http->status.last) {
		passed(prober);
		return;
	}
	why = answer->status ? xasprintf("GET %s: status %d", http->path, answer->status)
			     : xasprintf("GET %s: %s", http->path, answer->text);
	missed(prober, why);
}

static void try_http(struct prober *prober)
{
	_cleanup_free_ char *path = http_escape(prober->ready.http->path, "/%?&=+,;:@!$'()*");
	_cleanup_free_ char *url = xasprintf(
		"http://%s:%d%s", prober->address ? prober->address : "", port_of(prober), path);
	const char *host = prober->ready.http->host;
	_cleanup_free_ char *header = host ? xasprintf("Host: %s", host) : NULL;
	const struct http_options options = {
		.url = url,
		.headers = (const char *const[]){ header, NULL },
		.max = PROBE_ANSWER_MAX,
		.fresh = true,
		.timeout_usec = prober->ready.timeout,
		.done = on_http,
		.userdata = prober,
	};

	if (!prober->address || http_start(prober->agentd->http, &options, &prober->http) < 0)
		missed(prober, "the container has no address");
}

static void inspect_exec(struct prober *prober, engine_fn fn)
{
	_cleanup_free_ char *path = xasprintf("/exec/%s/json", prober->exec_id);

	engine_ask(prober->agentd->engine, "GET", path, NULL, prober->ready.timeout, fn, prober,
		   &prober->exec);
}

static bool is_running(const struct engine_answer *answer)
{
	return json_is_true(json_object_get(answer->json, "Running"));
}

static void on_exec_result(const struct engine_answer *answer, void *userdata)
{
	struct prober *prober = userdata;
	const json_t *code = json_object_get(answer->json, "ExitCode");
	_cleanup_free_ char *why = NULL;

	prober->exec = NULL;
	if (!engine_ok(answer)) {
		missed(prober, answer->message);
		return;
	}
	if (!is_running(answer))
		free(steal(prober->exec_id));
	if (json_is_integer(code) && json_integer_value(code) == 0) {
		passed(prober);
		return;
	}
	why = xasprintf("%s: exit code %lld%s%s", prober->ready.exec[0],
			(long long)json_integer_value(code), prober->exec_output.size ? ": " : "",
			prober->exec_output.size ? prober->exec_output.text : "");
	missed(prober, why);
}

static void add_output(_unused_ const char *stream, const char *line, size_t size,
		       _unused_ bool cut, void *userdata)
{
	struct strbuf *exec_output = userdata;

	for (size_t i = 0; i < size && exec_output->size < EXEC_OUTPUT_MAX; i++)
		if (line[i] >= ' ' && line[i] < 127)
			strbuf_add(exec_output, &line[i], 1);
}

static bool expands(const struct prober *prober)
{
	return expand_needed(prober->service->ready->exec, prober->service);
}

static enum http_flow on_exec_output(_unused_ int status, const char *data, size_t size,
				     void *userdata)
{
	struct prober *prober = userdata;
	_cleanup_(lines_clear) struct lines lines = { .fn = add_output,
						      .userdata = &prober->exec_output };

	/* The first chunk is enough for a failure reason; the rest is discarded. A command may
	 * print its arguments, so the output of an expanded one is discarded whole. */
	if (prober->exec_output.size == 0 && !expands(prober)) {
		lines_feed(&lines, data, size);
		lines_flush(&lines);
	}
	return HTTP_GO_ON;
}

static void on_exec_end(const struct http_answer *answer, void *userdata)
{
	struct prober *prober = userdata;

	prober->output = NULL;
	if (answer->error < 0 || answer->status >= 300) {
		missed(prober,
		       answer->error < 0 ? answer->text : "the engine could not run the command");
		return;
	}
	inspect_exec(prober, on_exec_result);
}

static void on_exec_created(const struct engine_answer *answer, void *userdata)
{
	struct prober *prober = userdata;
	const char *id = json_string_value(json_object_get(answer->json, "Id"));
	_cleanup_json_ json_t *body = json_pack("{s:b, s:b}", "Detach", 0, "Tty", 0);
	_cleanup_free_ char *path = NULL;

	prober->exec = NULL;
	if (!engine_ok(answer) || !id) {
		missed(prober, answer->message);
		return;
	}
	prober->exec_id = xstrdup(id);
	path = xasprintf("/exec/%s/start", id);
	engine_stream(prober->agentd->engine, "POST", path, body, on_exec_output, on_exec_end,
		      prober, &prober->output);
}

static void send_exec(struct prober *prober, const json_t *config)
{
	_cleanup_json_ json_t *body = json_pack("{s:b, s:b}", "AttachStdout", 1, "AttachStderr", 1);
	_cleanup_free_ char *path = xasprintf("/containers/%s/exec", prober->container);
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (expand_into(body, "Cmd", prober->ready.exec, prober->service, config, &failure) < 0) {
		missed(prober, failure.message);
		return;
	}
	strbuf_clear(&prober->exec_output);
	engine_ask(prober->agentd->engine, "POST", path, body, prober->ready.timeout,
		   on_exec_created, prober, &prober->exec);
}

static void on_variables(const struct engine_answer *answer, void *userdata)
{
	struct prober *prober = userdata;

	prober->exec = NULL;
	if (engine_ok(answer))
		send_exec(prober, json_object_get(answer->json, "Config"));
	else
		missed(prober, answer->message);
}

/* Each probe reads the variables from the container, so that agentd keeps no secret in memory. */
static void create_exec(struct prober *prober)
{
	_cleanup_free_ char *path = xasprintf("/containers/%s/json", prober->container);

	if (expands(prober))
		engine_ask(prober->agentd->engine, "GET", path, NULL, prober->ready.timeout,
			   on_variables, prober, &prober->exec);
	else
		send_exec(prober, NULL);
}

static void on_previous_exec(const struct engine_answer *answer, void *userdata)
{
	struct prober *prober = userdata;
	_cleanup_free_ char *why = NULL;

	prober->exec = NULL;
	if (is_running(answer)) {
		why = xasprintf("%s: the command of an earlier probe is still running",
				prober->ready.exec[0]);
		missed(prober, why);
	} else if (engine_ok(answer) || answer->status == 404) {
		free(steal(prober->exec_id));
		create_exec(prober);
	} else {
		missed(prober, answer->message);
	}
}

/* The engine cannot kill a command that has timed out, so no new probe starts until that command
 * has exited. */
static void try_exec(struct prober *prober)
{
	if (prober->exec_id)
		inspect_exec(prober, on_previous_exec);
	else
		create_exec(prober);
}

/* Returns the delay before the first probe. If the service is unknown or has no probe, the instance
 * is ready once it has run for a fixed time. A service that runs once has only a time limit. */
static uint64_t first_probe(const struct prober *prober)
{
	const struct ready *ready = &prober->ready;

	if (!prober->service)
		return READY_RUNNING_USEC;
	if (prober->service->once)
		return ready_deadline_usec(ready) + READY_ONCE_USEC;
	return ready->http || ready->tcp || ready->exec || prober->image.n_ports ? 0
										 : ready->running;
}

static void on_image(const struct engine_answer *answer, void *userdata)
{
	struct prober *prober = userdata;
	_cleanup_free_ char *why = NULL;

	prober->exec = NULL;
	if (engine_ok(answer)) {
		image_probe_read(answer->json, prober->service, &prober->ready, &prober->image);
	} else if (answer->error < 0) {
		timer_arm(prober->due, prober->ready.interval);
		return;
	} else if (prober->fact->state == INSTANCE_STARTING) {
		why = xasprintf("cannot read the probe from its image: %s", answer->message);
		missed(prober, why);
		return;
	} else {
		log_warning("cannot inspect the image of %s: %s; using the default probe",
			    prober->fact->id, answer->message);
	}
	prober->needs_image = false;
	timer_arm(prober->due, first_probe(prober));
}

/* Podman reports the HEALTHCHECK only through its own API. */
static void ask_image(struct prober *prober)
{
	struct engine *engine = prober->agentd->engine;
	_cleanup_free_ char *image =
		http_escape(prober->fact->digest ?: prober->service->image, "/:@");
	_cleanup_free_ char *path =
		xasprintf("%s/images/%s/json", engine->podman ? "/libpod" : "", image);

	engine_ask(engine, "GET", path, NULL, ENGINE_USEC, on_image, prober, &prober->exec);
}

static void not_finished(struct prober *prober)
{
	_cleanup_free_ char *limit = duration_human(first_probe(prober));
	_cleanup_free_ char *reason = xasprintf(
		"its process has not finished within %s, which `ready.start_period` extends",
		limit);

	prober->fn(EVENT_EXHAUSTED, reason, prober->userdata);
}

static void on_due(void *userdata)
{
	struct prober *prober = userdata;

	if (prober->service && prober->service->once) {
		not_finished(prober);
		return;
	}
	if (prober->needs_image) {
		ask_image(prober);
		return;
	}
	if (prober->ready.exec && !prober->agentd->engine->up) {
		/* Skip the probe: a failure would be caused by the engine, not the service. */
		timer_arm(prober->due, prober->ready.interval);
		return;
	}
	timer_arm(prober->timeout, prober->ready.timeout);
	if (prober->ready.http)
		try_http(prober);
	else if (prober->ready.exec)
		try_exec(prober);
	else if (prober->ready.tcp || prober->image.n_ports)
		try_tcp(prober);
	else {
		/* The service has no probe, and its process has run for the required time. */
		cancel_probe(prober);
		prober->schedule.ready = true;
		prober->fn(EVENT_PASSED, NULL, prober->userdata);
	}
}

struct prober *prober_new(struct agentd *agentd, const struct service *service,
			  const char *container, const char *address, bool ready, prober_fn fn,
			  void *userdata)
{
	struct prober *prober = xcalloc(1, sizeof(*prober));

	prober->agentd = agentd;
	prober->service = service ? codec_copy(&service_schema, service) : NULL;
	if (prober->service)
		service_ready(prober->service, &prober->ready);
	prober->container = xstrdup(container);
	prober->address = xstrdup(address);
	prober->fd = -1;
	prober->fn = fn;
	prober->userdata = userdata;
	prober->due = timer_new(agentd->daemon->loop, on_due, prober);
	prober->timeout = timer_new(agentd->daemon->loop, on_timeout, prober);
	schedule_begin(&prober->schedule, boot_now_usec(), ready);
	timer_arm(prober->due, first_probe(prober));
	return prober;
}

void prober_use_uptime(struct prober *prober, uint64_t usec)
{
	if (!prober->ready.running || (prober->service->ready && prober->service->ready->running))
		return;
	prober->ready.running = usec;
	timer_arm(prober->due, first_probe(prober));
}

void prober_use_image(struct prober *prober, const struct instance *fact)
{
	if (!prober->ready.image || prober->service->once ||
	    records_flag(prober->agentd->records, fact->id, RECORD_UNPROBED))
		return;
	prober->fact = fact;
	prober->needs_image = true;
	timer_arm(prober->due, 0);
}

void prober_free(struct prober *prober)
{
	if (!prober)
		return;
	cancel_probe(prober);
	timer_free(prober->due);
	timer_free(prober->timeout);
	strbuf_clear(&prober->exec_output);
	service_free(prober->service);
	strv_free(prober->image.exec);
	free(prober->exec_id);
	free(prober->container);
	free(prober->address);
	free(prober);
}
