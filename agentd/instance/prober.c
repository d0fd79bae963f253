/* Prober: checks whether an instance is ready, using a TCP, HTTP or exec probe or the instance's
 * uptime, and reports changes. */
#include "agentd/instance/instance.h"
#include "agentd/agentd.h"
#include "lib/model/rules/http-port.h"
#include "lib/model/rules/fallback.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#define PROBE_ANSWER_MAX (64 * 1024)	/* only the HTTP status is evaluated */
#define THAW_USEC (10 * 1000000ull)	/* for the engine to resume a container after a freeze */
#define EXPECTED_USEC (10 * 1000000ull) /* the first page of a new process can be slow */
/* With `ready.any_port`, a new process has this long to open its first port before another counts.
 */
#define FIRST_PORT_USEC (5 * 1000000ull)
/* The time for a guess that was wrong before. leased watches a worker without a probe equally long.
 */
#define GUESS_AGAIN_USEC (5 * 1000000ull)
#define TRIAL_MAX_USEC (300 * 1000000ull)

/* The state of a probe that was guessed from the image. */
enum guess {
	GUESS_USED,
	GUESS_DROPPED, /* the instance becomes ready without it */
	GUESS_TRIED,   /* it runs ever more rarely, and counts again once it succeeds */
};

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
	struct exec_probe *exec;
	struct engine_request *inspection; /* of the image */
	uint64_t thaw_until;		   /* boot-time clock */
	const struct instance *fact;	   /* set if the probe comes from the image */
	bool needs_image;		   /* the image has not been inspected yet */
	bool timed_out;			   /* the last probe got no answer in time */
	struct image_probe image;
	enum guess guess;
	size_t port;		      /* index of the exposed or declared port to try */
	size_t ports_tried;	      /* those that the running probe has found closed */
	bool first_port_opened;	      /* no other port counts any more */
	struct port_checks *expected; /* this field and the next: see prober_use_expected() */
	struct probe_miss **miss;
	struct port_probe *ports;
	struct hang_test *hang_test; /* runs while the probes fail */
	void (*hung)(uint64_t silent_usec, void *userdata);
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
	exec_probe_cancel(prober->exec);
	port_probe_free(steal(prober->ports));
	engine_cancel(steal(prober->inspection));
}

/* Ends a probe without a verdict on the service. */
static void skipped(struct prober *prober)
{
	const bool ready = prober->schedule.ready && !prober->schedule.failures;

	cancel_probe(prober);
	hang_test_free(steal(prober->hang_test));
	prober->schedule.missed = 0;
	timer_arm(prober->due,
		  ready ? prober->ready.interval : schedule_unready_usec(&prober->ready));
}

static bool has_probe(const struct prober *prober)
{
	return prober->guess != GUESS_DROPPED && (prober->ready.http || prober->ready.tcp ||
						  prober->ready.exec || prober->image.n_ports);
}

static void try_guess_later(struct prober *prober)
{
	prober->guess = GUESS_TRIED;
	timer_arm(prober->due, MIN2(boot_now_usec() - prober->schedule.begun, TRIAL_MAX_USEC));
}

static void report_pass(struct prober *prober)
{
	const bool changed =
		!prober->schedule.ready || prober->schedule.failures > 0 || !has_probe(prober);
	const uint64_t usec = schedule_passed(&prober->schedule, &prober->ready);

	if (prober->miss)
		probe_miss_free(steal(*prober->miss));
	hang_test_free(steal(prober->hang_test));
	prober->miss = NULL;
	prober->expected = NULL;
	if (has_probe(prober))
		timer_arm(prober->due, usec);
	else if (prober->guess == GUESS_DROPPED)
		try_guess_later(prober);
	/* Call back last, because the callback may free the prober. */
	if (changed)
		prober->fn(EVENT_PASSED, NULL, prober->userdata);
}

/* `check` is the expected test that has failed, or NULL. */
static void keep_miss(const struct prober *prober, const char *why, const struct port_check *check)
{
	_cleanup_(strv_freep) char **parts = strv_split(why, PROBE_OUTPUT_MARK);
	_cleanup_free_ char *text = strv_join(parts, "");
	const struct probe_miss miss = { text, check != NULL, check ? check->status : 0 };

	probe_miss_free(*prober->miss);
	*prober->miss = codec_copy(&probe_miss_schema, &miss);
}

static bool is_guessing(const struct prober *prober)
{
	return prober->image.guess_usec && prober->fact->state == INSTANCE_STARTING;
}

static void on_hang_test(uint64_t silent_usec, void *userdata)
{
	struct prober *prober = userdata;

	hang_test_free(steal(prober->hang_test));
	if (silent_usec)
		prober->hung(silent_usec, prober->userdata);
}

static void test_hang(struct prober *prober)
{
	const struct hang_test_options options = { prober->container, prober->address,
						   prober->service,   &prober->ready,
						   on_hang_test,      prober };

	if (prober->hung && !prober->hang_test && prober->schedule.ready && has_probe(prober) &&
	    (prober->ready.exec || prober->ready.http))
		prober->hang_test = hang_test_new(prober->agentd, &options);
}

static void report_miss(struct prober *prober, const char *why, const struct port_check *check)
{
	uint64_t now = boot_now_usec(), usec = 0;
	enum schedule_verdict verdict =
		schedule_missed(&prober->schedule, &prober->ready, now, &usec);

	/* A slow probe would take far longer than the deadline to use up `retries`. */
	if ((prober->image.exec || check) && !prober->schedule.ready &&
	    now - prober->schedule.begun >= ready_deadline_usec(&prober->ready))
		verdict = SCHEDULE_EXHAUSTED;
	timer_arm(prober->due, usec);
	test_hang(prober);
	if (prober->miss)
		keep_miss(prober, why, check);
	if (verdict == SCHEDULE_MISSED) {
		prober->fn(EVENT_MISSED, why, prober->userdata);
	} else if (verdict == SCHEDULE_EXHAUSTED && (check || !is_guessing(prober))) {
		_cleanup_free_ char *reason = xasprintf("not ready after %lld probes: %s",
							(long long)prober->schedule.failures, why);

		prober->fn(EVENT_EXHAUSTED, reason, prober->userdata);
	}
}

/* Returns how the test has failed, or NULL. The caller frees the result. */
static char *check_failure(const struct prober *prober, const struct port_check *check)
{
	const struct page_change change = { .service = prober->service,
					    .port = check->port,
					    .before = PAGE_WORKED,
					    .status = check->status };
	_cleanup_free_ char *fault = check->host ? page_fault(&change) : NULL;

	if (!check->open)
		return xasprintf("unlike the old instance, it accepts no connection on port %lld "
				 "from outside its container",
				 (long long)check->port);
	return fault ? xasprintf("unlike the old instance, it %s", fault) : NULL;
}

static void on_ports(void *userdata)
{
	struct prober *prober = userdata;

	cancel_probe(prober);
	for (size_t i = 0; i < prober->expected->count; i++) {
		_cleanup_free_ char *why = check_failure(prober, &prober->expected->items[i]);

		if (why) {
			report_miss(prober, why, &prober->expected->items[i]);
			return;
		}
	}
	report_pass(prober);
}

static void use_guess_again(struct prober *prober)
{
	log_info("%s: the probe from %s has begun to succeed, and is used from now on",
		 prober->fact->id, prober->image.source);
	records_set_flag(prober->agentd->records, prober->fact->id, RECORD_UNPROBED, false);
	prober->guess = GUESS_USED;
}

static void passed(struct prober *prober)
{
	cancel_probe(prober);
	if (prober->guess == GUESS_TRIED)
		use_guess_again(prober);
	prober->ports_tried = 0;
	prober->first_port_opened |= prober->port == 0;
	if (!prober->expected) {
		report_pass(prober);
		return;
	}
	prober->ports = port_probe_new(prober->agentd, EXPECTED_USEC, on_ports, prober);
	for (size_t i = 0; i < prober->expected->count; i++) {
		struct port_check *check = &prober->expected->items[i];

		/* The image's HEALTHCHECK judges the pages. */
		if (prober->ready.exec && has_probe(prober))
			free(steal(check->host));
		port_probe_add(prober->ports, prober->address, check);
	}
}

/* The caller frees the result. */
static char *hash_guess(const struct image_probe *image)
{
	_cleanup_(strbuf_clear) struct strbuf text = STRBUF_INIT;

	strbuf_printf(&text, "%zu", image->n_ports);
	for (size_t i = 0; i < image->n_ports; i++)
		strbuf_printf(&text, " %u", image->ports[i]);
	for (char **word = image->exec; word && *word; word++)
		strbuf_printf(&text, "\n%s", *word);
	return hash_hex(text.text, text.size);
}

static void record_wrong_guess(struct prober *prober)
{
	_cleanup_free_ char *guess = hash_guess(&prober->image);

	records_set_guess(prober->agentd->records, prober->fact->id, guess);
	records_set_flag(prober->agentd->records, prober->fact->id, RECORD_UNPROBED, true);
	prober->guess = GUESS_DROPPED;
}

static void drop_guess(struct prober *prober)
{
	log_info("%s: the probe from %s has never succeeded, and is ignored until it does",
		 prober->fact->id, prober->image.source);
	record_wrong_guess(prober);
	passed(prober);
}

/* Returns the service's TCP port with this index among them, or NULL. */
static const struct port *tcp_port(const struct service *service, size_t index)
{
	for (size_t i = 0; i < service->n_ports; i++)
		if (service->ports[i].protocol == PROTOCOL_TCP && index-- == 0)
			return &service->ports[i];
	return NULL;
}

/* Returns the number of ports of which any one passes the probe; 0 or 1: there is no choice. */
static size_t count_ports(const struct prober *prober)
{
	size_t count = 0;

	if (!prober->ready.tcp || !prober->ready.any_port || prober->service->ready->tcp)
		return prober->image.n_ports;
	if (prober->first_port_opened ||
	    (!prober->schedule.ready && boot_now_usec() - prober->schedule.begun < FIRST_PORT_USEC))
		return 1;
	while (tcp_port(prober->service, count))
		count++;
	return count;
}

/* Selects the next port. Returns false if the running probe has tried them all. */
static bool next_port(struct prober *prober)
{
	const size_t count = count_ports(prober);

	if (!count)
		return false;
	prober->port = (prober->port + 1) % count;
	prober->ports_tried = (prober->ports_tried + 1) % count;
	return prober->ports_tried > 0;
}

static void missed(struct prober *prober, const char *error)
{
	const struct image_probe *image = &prober->image;
	_cleanup_free_ char *why = image->source
					   ? xasprintf("%s (probe from %s)", error, image->source)
					   : xstrdup(error);

	cancel_probe(prober);
	if (next_port(prober))
		timer_arm(prober->due, 0);
	else if (prober->guess == GUESS_TRIED)
		try_guess_later(prober);
	else if (is_guessing(prober) &&
		 boot_now_usec() - prober->schedule.begun >= image->guess_usec)
		drop_guess(prober);
	else
		report_miss(prober, why, NULL);
}

static const char *port_name(const struct ready *ready)
{
	return ready->http ? ready->http->port : ready->tcp ? ready->tcp->port : NULL;
}

static int port_of(const struct prober *prober)
{
	const char *name = port_name(&prober->ready);
	const struct port *port = name ? service_port(prober->service, name) : NULL;

	if (port && prober->port)
		port = tcp_port(prober->service, prober->port);
	return port ? (int)port->port : prober->image.ports[prober->port];
}

static void on_timeout(void *userdata)
{
	struct prober *prober = userdata;
	_cleanup_free_ char *limit = duration_human(prober->ready.timeout);
	_cleanup_free_ char *why = xasprintf(REASON_NO_ANSWER " %s", limit);

	prober->timed_out = true;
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
	/* Every operator can read the reason, and a query may have a token. */
	const int shown = (int)strcspn(http->path, "?");

	why = answer->status ? xasprintf("GET %.*s: status %d", shown, http->path, answer->status)
			     : xasprintf("GET %.*s: %s", shown, http->path, answer->text);
	missed(prober, why);
}

static void try_http(struct prober *prober)
{
	_cleanup_free_ char *path = http_escape(prober->ready.http->path, READY_PATH_BYTES);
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

static void on_exec(enum exec_verdict verdict, const char *why, uint64_t waited_usec,
		    void *userdata)
{
	struct prober *prober = userdata;

	if (prober->schedule.missed)
		prober->schedule.missed += waited_usec;
	switch (verdict) {
	case EXEC_PASSED:
		passed(prober);
		break;
	case EXEC_FAILED:
		missed(prober, why);
		break;
	case EXEC_TIMED_OUT:
		on_timeout(prober);
		break;
	case EXEC_UNKNOWN:
		skipped(prober);
		break;
	}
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
	return has_probe(prober) ? 0 : ready->running;
}

/* Whether the same guess was wrong for another instance of the service on this machine, and no
 * ready one has a probe that works. */
static bool was_wrong_for_others(const struct prober *prober)
{
	_cleanup_free_ char *guess = hash_guess(&prober->image);
	bool wrong = false;

	for (struct map_item *i = NULL; (i = map_next(&prober->agentd->controls, i));) {
		const struct instance *other = ((const struct control *)i->value)->fact;

		if (!streq(other->ns, prober->fact->ns) ||
		    !streq(other->service, prober->fact->service))
			continue;
		if (records_flag(prober->agentd->records, other->id, RECORD_UNPROBED))
			wrong |= streq(records_guess(prober->agentd->records, other->id), guess);
		else if (other->state == INSTANCE_READY)
			return false;
	}
	return wrong;
}

static void recall_guess(struct prober *prober)
{
	if (!prober->image.guess_usec || !has_probe(prober))
		return;
	if (records_flag(prober->agentd->records, prober->fact->id, RECORD_UNPROBED))
		record_wrong_guess(prober);
	else if (was_wrong_for_others(prober))
		prober->image.guess_usec = GUESS_AGAIN_USEC;
}

static void on_image(const struct engine_answer *answer, void *userdata)
{
	struct prober *prober = userdata;
	_cleanup_free_ char *why = NULL;

	prober->inspection = NULL;
	if (engine_ok(answer)) {
		image_probe_read(answer->json, prober->service, &prober->ready, &prober->image);
		recall_guess(prober);
	} else if (answer->error < 0) {
		skipped(prober);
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

	engine_ask(engine, "GET", path, NULL, ENGINE_USEC, on_image, prober, &prober->inspection);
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

	prober->timed_out = false;
	if (prober->service && prober->service->once) {
		not_finished(prober);
		return;
	}
	if (prober->needs_image) {
		assert(prober->service);
		ask_image(prober);
		return;
	}
	if (boot_now_usec() < prober->thaw_until &&
	    freezer_knows(prober->agentd->freezer, prober->container)) {
		skipped(prober);
		return;
	}
	/* Without a probe, the process has run for the required time. */
	if (!has_probe(prober)) {
		passed(prober);
		return;
	}
	if (prober->ready.exec) {
		exec_probe_start(prober->exec);
		return;
	}
	timer_arm(prober->timeout, prober->ready.timeout);
	if (prober->ready.http)
		try_http(prober);
	else
		try_tcp(prober);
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
	prober->exec = exec_probe_new(agentd, &(struct exec_probe_options){
						      .container = prober->container,
						      .service = prober->service,
						      .ready = &prober->ready,
						      .fn = on_exec,
						      .userdata = prober,
					      });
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
	if (!prober->ready.image || prober->service->once)
		return;
	prober->fact = fact;
	prober->needs_image = true;
	timer_arm(prober->due, 0);
}

char *const *prober_command(const struct prober *prober)
{
	return prober ? prober->ready.exec : NULL;
}

void prober_use_expected(struct prober *prober, struct port_checks *expected,
			 struct probe_miss **miss)
{
	prober->expected = expected;
	prober->miss = miss;
}

void prober_use_unhealthy(struct prober *prober)
{
	prober->schedule.ready = true;
	prober->schedule.failures = INT32_MAX; /* more than any `check_retries` */
}

void prober_use_hung(struct prober *prober, void (*fn)(uint64_t silent_usec, void *userdata))
{
	if (prober->ready.restart_hung)
		prober->hung = fn;
}

void prober_set_frozen(struct prober *prober, bool frozen)
{
	cancel_probe(prober);
	hang_test_free(steal(prober->hang_test));
	prober->schedule.missed = 0;
	if (frozen) {
		timer_disarm(prober->due);
		return;
	}
	prober->thaw_until = boot_now_usec() + THAW_USEC;
	timer_arm(prober->due, first_probe(prober));
}

bool prober_timed_out(const struct prober *prober)
{
	return prober->timed_out;
}

uint64_t prober_failing_usec(const struct prober *prober)
{
	return prober->schedule.failing_usec;
}

void prober_reset_failing(struct prober *prober)
{
	hang_test_free(steal(prober->hang_test));
	prober->schedule.missed = prober->schedule.failing_usec = 0;
}

void prober_free(struct prober *prober)
{
	if (!prober)
		return;
	cancel_probe(prober);
	hang_test_free(prober->hang_test);
	timer_free(prober->due);
	timer_free(prober->timeout);
	exec_probe_free(prober->exec);
	service_free(prober->service);
	strv_free(prober->image.exec);
	free(prober->container);
	free(prober->address);
	free(prober);
}
