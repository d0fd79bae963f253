/* Hang test: finds out whether an instance that fails its probes answers any client.
 *
 * A request of agentd cannot show that, because in a rush it waits behind those of the visitors.
 * The kernel therefore counts the segments with data that leave the instance's ports. agentd sends
 * one request too, in case nobody else does. */
#include "agentd/agentd.h"
#include "lib/base/nftables.h"
#include "lib/model/rules/http-port.h"

#define SILENT_MIN_USEC (10 * 1000000ULL)
/* A deadlock looks like a single worker that waits for a slow query. Only a process that a signal
 * has stopped is certain not to answer. */
#define WAITING_USEC (60 * 1000000ULL)
/* A process that uses this part of a core may be computing one long answer, and gets more time. */
#define BUSY_DIVISOR 4
#define BUSY_USEC (300 * 1000000ULL)

struct hang_test {
	struct agentd *agentd;
	struct hang_test_options options;
	struct port_checks *ports;
	struct port_probe *probe;
	struct nft_ctx *nft; /* owns the table, which the kernel deletes with it */
	char *table;
	struct timer *timer;
	struct engine_request *request;
	uint64_t period_usec, silent_usec;
	int64_t cpu_usec; /* at the start of the period */
};

/* Sends HTTP only to ports that declare it: another protocol gives no response, like a hang. */
static struct port_checks *ports_of(const struct service *service)
{
	struct port_checks *ports = codec_new(&port_checks_schema);

	for (size_t i = 0; i < service->n_ports; i++) {
		const struct port *port = &service->ports[i];
		const bool is_http = port_speaks_http(service, port->port, HTTP_DECLARED);

		if (port->protocol == PROTOCOL_TCP)
			*array_add(ports->items, ports->count) = (struct port_check){
				.port = port->port,
				.host = is_http ? xstrdup("localhost") : NULL,
			};
	}
	return ports;
}

/* --- the counter */

static bool run_nft(const struct hang_test *test, const char *commands)
{
	_cleanup_free_ char *reason = NULL;

	if (nft_run_cmd_from_buffer(test->nft, commands) == 0)
		return true;
	reason = nftables_reason(test->nft);
	log_warning("cannot count the answers of container %.12s: %s; it is not restarted",
		    test->options.container, reason);
	return false;
}

/* A port without HTTP gets only a connection, and a working process answers by closing it. */
static bool start_counting(const struct hang_test *test)
{
	_cleanup_(strbuf_clear) struct strbuf rules = STRBUF_INIT;

	strbuf_printf(&rules,
		      "table ip %s {\n\tflags owner\n\tcounter answers {\n\t}\n"
		      "\tchain sent {\n\t\ttype filter hook prerouting priority -400\n",
		      test->table);
	for (size_t i = 0; i < test->ports->count; i++)
		strbuf_printf(&rules,
			      "\t\tip saddr %s tcp sport %lld tcp flags & (%s) != 0 counter name "
			      "answers\n",
			      test->options.address, (long long)test->ports->items[i].port,
			      test->ports->items[i].host ? "psh" : "psh | fin");
	strbuf_puts(&rules, "\t}\n}\n");
	return run_nft(test, rules.text);
}

static bool is_silent(const struct hang_test *test)
{
	_cleanup_free_ char *command = xasprintf("list counter ip %s answers", test->table);

	return run_nft(test, command) && strstr(nft_ctx_get_output_buffer(test->nft), "packets 0 ");
}

/* --- the periods, each between two readings of the CPU time */

static void on_probed(void *userdata)
{
	struct hang_test *test = userdata;

	port_probe_free(steal(test->probe));
}

static void begin_period(struct hang_test *test)
{
	port_probe_free(test->probe);
	test->probe = port_probe_new(test->agentd, test->period_usec, on_probed, test);
	for (size_t i = 0; i < test->ports->count; i++)
		port_probe_add(test->probe, test->options.address, &test->ports->items[i]);
	test->silent_usec += test->period_usec;
	timer_arm(test->timer, test->period_usec);
}

/* The state is the first column. */
static void on_processes(const struct engine_answer *answer, void *userdata)
{
	struct hang_test *test = userdata;
	const json_t *process = NULL;
	bool stopped = false;
	size_t i = 0;

	test->request = NULL;
	json_array_foreach (json_object_get(answer->json, "Processes"), i, process)
		stopped |= streq(json_string_value(json_array_get(process, 0)), "T");
	if (stopped)
		test->options.fn(test->silent_usec, test->options.userdata);
	else
		begin_period(test);
}

static void ask_processes(struct hang_test *test)
{
	struct engine *engine = test->agentd->engine;
	_cleanup_free_ char *path =
		xasprintf("/containers/%s/top?ps_args=%s", test->options.container,
			  engine->podman ? "state" : "-eostate,pid");

	engine_ask(engine, "GET", path, NULL, SILENT_MIN_USEC, on_processes, test, &test->request);
}

/* An engine without statistics shows no CPU time. One that does not answer shows a stalled machine.
 */
static void on_stats(const struct engine_answer *answer, void *userdata)
{
	struct hang_test *test = userdata;
	_cleanup_json_ json_t *stats = engine_ok(answer) ? stats_parse(answer) : NULL;
	const int64_t used_usec = stats_cpu_usec(stats) - test->cpu_usec;
	const bool busy = used_usec >= (int64_t)(test->period_usec / BUSY_DIVISOR);

	test->request = NULL;
	test->cpu_usec += used_usec;
	if (!answer->status || (test->silent_usec && !is_silent(test)))
		test->options.fn(0, test->options.userdata);
	else if (!test->silent_usec || (busy && test->silent_usec < BUSY_USEC))
		begin_period(test);
	else if (test->silent_usec < WAITING_USEC)
		ask_processes(test);
	else
		test->options.fn(test->silent_usec, test->options.userdata);
}

static void ask_stats(void *userdata)
{
	struct hang_test *test = userdata;

	stats_ask(test->agentd->engine, test->options.container, SILENT_MIN_USEC, on_stats, test,
		  &test->request);
}

/* The time that the health check allows after its first failure. */
static uint64_t period_of(const struct ready *ready)
{
	const uint64_t allowed_usec =
		ready->check_interval * (uint64_t)MAX2(ready->check_retries - 1, 0);

	return MAX2(MAX2(allowed_usec, ready->timeout), SILENT_MIN_USEC);
}

/* A test that cannot count never ends, so that its warning is not repeated. */
struct hang_test *hang_test_new(struct agentd *agentd, const struct hang_test_options *options)
{
	_cleanup_(port_checks_freep) struct port_checks *ports = ports_of(options->service);
	struct hang_test *test = NULL;

	if (!ports->count || options->service->host_network ||
	    !instance_address_valid(options->address))
		return NULL;
	test = xmalloc(sizeof(*test));
	*test = (struct hang_test){
		.agentd = agentd,
		.options = *options,
		.ports = steal(ports),
		.nft = nftables_new(),
		.table = xasprintf("%s-answers-%s", agentd->config->bridge, options->address),
		.timer = timer_new(agentd->daemon->loop, ask_stats, test),
		.period_usec = period_of(options->ready),
	};
	if (start_counting(test))
		ask_stats(test);
	return test;
}

void hang_test_free(struct hang_test *test)
{
	if (!test)
		return;
	engine_cancel(test->request);
	timer_free(test->timer);
	port_probe_free(test->probe);
	port_checks_free(test->ports);
	nft_ctx_free(test->nft);
	free(test->table);
	free(test);
}
