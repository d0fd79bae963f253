/* Traffic: answers `traffic` with the counters of HAProxy's backends. Unlike those of its servers,
 * they outlast a deploy, and include the requests that found no instance. */
#include "routed/routed.h"

#define READS_MAX 4 /* HAProxy's socket accepts 10 connections, and sync.c needs some */

/* Columns of `show stat`. HAProxy only ever appends to them. */
enum { COLUMN_SESSIONS = 7, COLUMN_CONNECT_ERRORS = 13, COLUMN_1XX = 39 };

struct reading {
	struct routed *routed;
	struct bus_call *call;
	struct session *session;
};

static int64_t column(const char *line, int index)
{
	for (; index > 0 && *line && *line != '\n'; line++)
		index -= *line == ',';
	return *line >= '0' && *line <= '9' ? strtoll(line, NULL, 10) : 0;
}

static void add_port(struct traffic *traffic, const struct table_backend *backend,
		     const struct traffic_request *request, const char *reply)
{
	_cleanup_(strv_freep) char **owner = strv_split(backend->owner, "/");
	_cleanup_free_ char *name = table_backend_name(backend);
	_cleanup_free_ char *start = name ? xasprintf("\n%s,BACKEND,", name) : NULL;
	const char *line = start ? strstr(reply, start) : NULL;
	struct port_traffic *port;

	if (!line || strv_count(owner) < 3 || !operator_list_matches(request->namespaces, owner[0]))
		return;
	line++;
	port = array_add(traffic->ports, traffic->n_ports);
	port->ns = xstrdup(owner[0]);
	port->service = xstrdup(owner[1]);
	port->port = strv_join(owner + 2, "/");
	port->http = backend->kind == KIND_HTTP && !backend->passthrough;
	port->requests = column(line, COLUMN_SESSIONS);
	port->connect_errors = column(line, COLUMN_CONNECT_ERRORS);
	for (int i = 0; i < STATUS_CLASSES; i++)
		port->responses[i] = column(line, COLUMN_1XX + i);
}

static void on_reply(int error, char *const *replies, void *userdata)
{
	_cleanup_free_ struct reading *reading = userdata;
	_cleanup_(traffic_freep) struct traffic *traffic = codec_new(&traffic_schema);
	struct routed *routed = reading->routed;

	routed->traffic_reads--;
	if (error || !str_starts(replies[0], "# pxname,")) {
		bus_call_failf(reading->call, FAILURE_NOT_READY, "run `ployzctl doctor`",
			       "cannot read HAProxy's counters on machine %s: %s",
			       routed->config->daemon.machine, strerror(error ? -error : EBADMSG));
		return;
	}
	for (size_t i = 0; i < routed->table->n_backends; i++)
		add_port(traffic, &routed->table->backends[i], bus_call_request(reading->call),
			 replies[0]);
	bus_call_ok(reading->call, traffic);
}

void traffic_serve(struct bus_call *call, _unused_ void *request, void *userdata)
{
	static const char *const commands[] = { "show stat -1 2 -1", NULL };
	struct routed *routed = userdata;
	struct reading *reading;

	if (routed->traffic_reads == READS_MAX) {
		bus_call_failf(call, FAILURE_NOT_READY, NEXT_REPEAT,
			       "cannot read HAProxy's counters on machine %s: %d reads are already "
			       "in progress",
			       routed->config->daemon.machine, READS_MAX);
		return;
	}
	routed->traffic_reads++;
	reading = xmalloc(sizeof(*reading));
	*reading = (struct reading){ .routed = routed, .call = call };
	haproxy_session(routed->loop, routed->socket, (char *const *)commands, on_reply, reading,
			&reading->session);
}
