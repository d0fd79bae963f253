/* Confirmation: answers `applied` and `drained` requests once HAProxy has the wanted state. */
#include "routed/routed.h"

/* HAProxy may not yet count a connection that was just assigned to a server, so two consecutive
 * polls must find no connection. */
#define QUIET_POLLS 2
/* The description of a session has about 2 KB, and HAProxy pauses its threads to make it. */
#define DESCRIBED_SESSIONS_MAX 5000

/* Whether `applied` covers `wanted`; any applied table covers an empty `wanted`. */
static bool reached(const struct watermark *applied, const struct watermark *wanted)
{
	if (!wanted->generation && !wanted->intent && !wanted->facts)
		return true;
	return watermark_reached(applied, wanted);
}

/* An undecodable entry is reported only once the view has reached the wanted watermark, because a
 * later entry may replace the undecodable one. A head is not confirmed until the facts that it
 * needs have been applied. */
enum confirmation_answer confirmation_decide(const struct table *table,
					     const struct watermark *applied,
					     const struct applied_request *request)
{
	struct watermark wanted = request->wanted;

	if (table && wanted.generation == table->watermark.generation)
		wanted.facts = MAX2(wanted.facts, table_needs(table, request->ns));
	if (table && reached(&table->watermark, &wanted) && table_held_of(table, request->ns))
		return CONFIRMATION_HELD;
	return applied && reached(applied, &wanted) ? CONFIRMATION_APPLIED : CONFIRMATION_WAIT;
}

/* --- applied */

static const struct watermark *applied_watermark(const struct routed *routed)
{
	return routed->applied.version ? &routed->applied.watermark : NULL;
}

/* Lists the unserved routes of a namespace (NULL: all namespaces) as `KEY: reason`; owned by the
 * caller. */
static char **unserved(const struct routed *routed, const char *ns)
{
	char **list = NULL;

	for (size_t i = 0; i < routed->table->n_routes; i++) {
		const struct table_route *route = &routed->table->routes[i];
		_cleanup_free_ char *error = NULL;

		if (ns && !streq(route->ns, ns))
			continue;
		error = routed_route_error(routed, route);
		if (error)
			strv_push(&list, xasprintf("%s: %s", route->key, error));
	}
	return list;
}

/* Answers the call if possible, and returns whether it did. */
static bool answer_applied(struct routed *routed, struct bus_call *call)
{
	const struct applied_request *request = bus_call_request(call);
	const struct table *table = routed->loaded ? routed->table : NULL;
	enum confirmation_answer answer =
		confirmation_decide(table, applied_watermark(routed), request);
	const char *held = projection_contradiction(routed->projection);
	uint64_t stale = projection_stale_since(routed->projection);
	_cleanup_free_ char *since = stale ? time_format(stale) : NULL;
	_cleanup_(strv_freep) char **list = NULL;

	if (answer == CONFIRMATION_WAIT)
		return false;
	if (!held && answer == CONFIRMATION_HELD)
		held = table_held_of(table, request->ns);
	list = unserved(routed, request->ns);
	bus_call_ok(call, &(struct applied){
				  .applied = routed->applied.watermark,
				  .stale_since = since,
				  .held = (char *)held,
				  .unserved = list,
			  });
	return true;
}

/* Refuses the call. The reason is the current error or, if there is no error, the watermark that
 * the gateway has applied so far. */
static void refuse(struct routed *routed, struct bus_call *call, const struct watermark *wanted)
{
	_cleanup_free_ char *text = watermark_text(wanted);
	_cleanup_free_ char *applied = watermark_text(&routed->applied.watermark);
	_cleanup_free_ char *so_far = routed->applied.version
					      ? xasprintf("the gateway has applied %s", applied)
					      : xstrdup("the gateway has applied nothing yet");
	const char *error = routed_error(routed);

	bus_call_failf(call, FAILURE_NOT_READY,
		       "check the gateway with `ployzctl status`, then retry",
		       "cannot confirm %s: %s", text, error ? error : so_far);
}

bool confirmation_add_applied(struct routed *routed, struct bus_call *call)
{
	const struct applied_request *request = bus_call_request(call);

	if (answer_applied(routed, call))
		return false;
	waiters_add(&routed->applied_waiters, call, &request->wanted, routed->projection);
	/* Save immediately only if HAProxy already has the wanted entries. An earlier save would
	 * block on the disk and delay the update of HAProxy. */
	return routed->reached.version != routed->applied.version &&
	       confirmation_decide(routed->table, &routed->reached.watermark, request) ==
		       CONFIRMATION_APPLIED;
}

static bool answer_or_expire(struct waiter *waiter, void *userdata)
{
	struct routed *routed = userdata;
	uint64_t limit = routed_error(routed) ? APPLIED_ERROR_USEC : APPLIED_WAIT_USEC;

	if (answer_applied(routed, waiter->call))
		return true;
	if (boot_now_usec() < waiter->since_usec + limit)
		return false;
	refuse(routed, waiter->call, waiter->wanted);
	return true;
}

void confirmation_answer_applied(struct routed *routed)
{
	waiters_answer(&routed->applied_waiters, answer_or_expire, routed);
}

/* --- drained */

static int64_t connections_in(const struct actual *actual, char *const *instances)
{
	int64_t sum = 0;

	for (size_t i = 0; i < actual->n_servers; i++)
		if (actual->servers[i].connections &&
		    strv_contains(instances, actual->servers[i].instance))
			sum += actual->servers[i].connections;
	return sum;
}

/* The count is meaningful only once HAProxy has stopped sending new connections to the
 * instances. */
static bool is_countable(const struct routed *routed, const struct drained_request *request)
{
	const struct watermark *applied = applied_watermark(routed);

	return routed->known && applied && reached(applied, &request->wanted);
}

/* Whether the connections may have been counted before HAProxy received the drain command. */
static bool may_be_older(const struct routed *routed, char *const *instances)
{
	for (size_t i = 0; routed->sent && i < routed->actual.n_servers; i++)
		if (routed->actual.servers[i].state == SERVER_READY &&
		    strv_contains(instances, routed->actual.servers[i].instance))
			return true;
	return false;
}

/* `waiter->polls` is the number of consecutive polls that found no connection. */
static bool answer_drained(struct waiter *waiter, void *userdata)
{
	struct routed *routed = userdata;
	const struct drained_request *request = bus_call_request(waiter->call);
	bool late = boot_now_usec() >= waiter->since_usec + (uint64_t)request->wait_ms * 1000;
	int64_t count = connections_in(&routed->actual, request->instances) +
			connections_in(&routed->older, request->instances);

	if (!is_countable(routed, request)) {
		waiter->polls = 0;
		if (late)
			refuse(routed, waiter->call, &request->wanted);
		return late;
	}
	if (!glance_has_counted(routed, request->instances))
		return false;
	waiter->polls = count || may_be_older(routed, request->instances) ? 0 : waiter->polls + 1;
	if (!late && waiter->polls < QUIET_POLLS)
		return false;
	bus_call_ok(waiter->call, &(struct drained){ .connections = count });
	return true;
}

bool confirmation_add_drained(struct routed *routed, struct bus_call *call)
{
	const struct drained_request *request = bus_call_request(call);

	if (request->wait_ms > DRAIN_MAX_MS) {
		bus_call_failf(call, FAILURE_INVALID, NULL,
			       "cannot wait for connections to close: wait_ms must be at most %d",
			       DRAIN_MAX_MS);
		return false;
	}
	waiters_add(&routed->drained_waiters, call, &request->wanted, routed->projection);
	return true;
}

void confirmation_answer_drained(struct routed *routed)
{
	waiters_answer(&routed->drained_waiters, answer_drained, routed);
}

/* --- drained, apart from WebSockets and event streams */

struct stream_search {
	struct routed *routed;
	uint64_t began_usec;
	const char *sessions; /* HAProxy's reply; NULL: only `wanted` is set */
	bool wanted;
};

static bool answer_streams(struct waiter *waiter, void *userdata)
{
	struct stream_search *search = userdata;
	const struct routed *routed = search->routed;
	const struct drained_request *request = bus_call_request(waiter->call);
	const int64_t count = connections_in(&routed->actual, request->instances) +
			      connections_in(&routed->older, request->instances);

	if (!count || !request->streams_ms || !is_countable(routed, request) ||
	    may_be_older(routed, request->instances) ||
	    search->began_usec < waiter->since_usec + (uint64_t)request->streams_ms * 1000)
		return false;
	search->wanted = true;
	if (!search->sessions || actual_count_streams(search->sessions, request->instances) < count)
		return false;
	bus_call_ok(waiter->call, &(struct drained){ .connections = count, .only_streams = true });
	return true;
}

static void on_sessions(int error, char *const *replies, void *userdata)
{
	struct routed *routed = userdata;
	struct stream_search search = { .routed = routed, .began_usec = routed->streams_usec };

	routed->streams = NULL;
	if (error) {
		log_errno(LOG_WARNING, error, "cannot read HAProxy's sessions");
		return;
	}
	search.sessions = replies[0];
	waiters_answer(&routed->drained_waiters, answer_streams, &search);
}

void confirmation_find_streams(struct routed *routed, const char *processes)
{
	struct stream_search search = { .routed = routed, .began_usec = boot_now_usec() };
	_cleanup_free_ char *command = actual_sessions_command(processes);
	int64_t sessions = 0;

	for (size_t i = 0; i < routed->actual.n_servers; i++)
		sessions += routed->actual.servers[i].connections;
	if (!command || routed->streams || search.began_usec - routed->streams_usec < POLL_USEC ||
	    sessions > DESCRIBED_SESSIONS_MAX)
		return;
	waiters_answer(&routed->drained_waiters, answer_streams, &search);
	if (!search.wanted)
		return;
	routed->streams_usec = search.began_usec;
	haproxy_master(routed->loop, routed->master, command, on_sessions, routed,
		       &routed->streams);
}
