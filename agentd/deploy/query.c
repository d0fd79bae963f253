/* Query: serves agentd.probe, the last check before a commit. Inspects each instance and returns
 * the sequence of the PLOYZ_FACTS entry that holds the observed state. */
#include "agentd/deploy/deploy.h"
#include "agentd/agentd.h"
#include "agentd/instance/sockets.h"

struct query_item {
	char *id;
	uint64_t inspection; /* sequence number of the awaited inspection */
};

struct query {
	TAILQ_ENTRY(query) link;
	struct queries *queries;
	struct bus_call *call;
	char *ns;
	struct query_item *items;
	size_t n_items;
	struct timer *limit;
	struct port_checks *checks; /* borrowed from the request, or NULL */
	struct port_probe *ports;   /* NULL: no test is pending */
};
TAILQ_HEAD(query_list, query);

struct queries {
	struct agentd *agentd;
	struct query_list list;
};

struct queries *queries_new(struct agentd *agentd)
{
	struct queries *queries = xcalloc(1, sizeof(*queries));

	queries->agentd = agentd;
	TAILQ_INIT(&queries->list);
	return queries;
}

static void query_free(struct query *query)
{
	TAILQ_REMOVE(&query->queries->list, query, link);
	timer_free(query->limit);
	port_probe_free(query->ports);
	for (size_t i = 0; i < query->n_items; i++)
		free(query->items[i].id);
	free(query->items);
	free(query->ns);
	free(query);
}

void queries_free(struct queries *queries)
{
	struct query *query;

	if (!queries)
		return;
	while ((query = TAILQ_FIRST(&queries->list))) {
		bus_call_drop(query->call);
		query_free(query);
	}
	free(queries);
}

/* Returns NULL if the namespace has no such instance. */
static struct instance *fact_of(const struct query *query, const struct query_item *item)
{
	struct instance *fact = facts_get(query->queries->agentd->facts, item->id);

	return fact && streq(fact->ns, query->ns) ? fact : NULL;
}

/* An instance without a container needs no inspection. The state of an exited instance changes only
 * after its last output has been fetched, so the inspection is incomplete until then. */
static bool is_inspected(const struct query *query, const struct query_item *item)
{
	const struct control *control = control_get(query->queries->agentd, item->id);

	if (!control || !control->container)
		return true;
	return control->inspected >= item->inspection && control->verdict == EVENT_COUNT;
}

static bool all_inspected(const struct query *query)
{
	for (size_t i = 0; i < query->n_items; i++)
		if (!is_inspected(query, &query->items[i]))
			return false;
	return true;
}

static bool all_stored(const struct query *query)
{
	const struct facts *facts = query->queries->agentd->facts;

	for (size_t i = 0; i < query->n_items; i++) {
		const struct instance *fact = fact_of(query, &query->items[i]);

		if (fact && !facts_sequence(facts, fact))
			return false;
	}
	return true;
}

/* The sequence is 0 for a state that has not been stored yet. */
struct agent_instance queries_describe(const struct agentd *agentd, struct instance *fact)
{
	const struct control *control = fact ? control_get(agentd, fact->id) : NULL;
	const uint64_t silent_usec =
		agentd->engine->unanswered_polls ? agentd->engine->silent_usec : 0;

	return (struct agent_instance){
		.engine_silent_ms =
			silent_usec ? (int64_t)(boot_now_usec() - silent_usec) / 1000 : 0,
		.instance = fact,
		.sequence = fact ? (int64_t)facts_sequence(agentd->facts, fact) : 0,
		.finishing = control && control_job_is_replaced(control),
		.crash = control ? control->crash : NULL,
		.miss = control ? control->miss : NULL,
		.listens = control && control->fact->state == INSTANCE_STARTING &&
			   sockets_of(control) > SOCKETS_NONE,
	};
}

static void answer(struct query *query)
{
	_cleanup_free_ struct agent_instance *instances =
		xcalloc(query->n_items + 1, sizeof(*instances));
	const struct agent_probed probed = { instances, query->n_items, query->checks };

	for (size_t i = 0; i < query->n_items; i++)
		instances[i] =
			queries_describe(query->queries->agentd, fact_of(query, &query->items[i]));
	bus_call_ok(query->call, &probed);
	query_free(query);
}

static void on_limit(void *userdata)
{
	struct query *query = userdata;
	const struct agentd *agentd = query->queries->agentd;
	const struct deadline deadline = bus_call_deadline(query->call);
	const uint64_t left_usec = deadline_left_usec(&deadline, 0, boot_now_usec());

	if (all_inspected(query)) {
		answer(query);
		return;
	}
	if (left_usec && agentd->engine->up) {
		timer_arm(query->limit, MIN2(left_usec, QUERY_USEC));
		return;
	}
	bus_call_failf(query->call, FAILURE_ENGINE,
		       "run `docker info` on that machine to check the engine",
		       "cannot inspect the candidates on machine %s: the container engine did not "
		       "answer in time",
		       agentd->config->daemon.machine);
	query_free(query);
}

void queries_poll(struct queries *queries)
{
	struct query *query = TAILQ_FIRST(&queries->list), *next;

	for (; query; query = next) {
		next = TAILQ_NEXT(query, link);
		if (!query->ports && all_inspected(query) && all_stored(query))
			answer(query);
	}
}

static void on_ports(void *userdata)
{
	struct query *query = userdata;

	port_probe_free(steal(query->ports));
	queries_poll(query->queries);
}

static void test_ports(struct query *query, struct port_checks *checks)
{
	struct agentd *agentd = query->queries->agentd;

	query->checks = checks;
	query->ports = port_probe_new(agentd, QUERY_USEC, on_ports, query);
	for (size_t i = 0; i < checks->count; i++) {
		const struct control *control =
			control_get(agentd, checks->items[i].instance ?: "");
		const bool runs = control && streq(control->fact->ns, query->ns) && !control->ended;

		port_probe_add(query->ports, runs ? control_probe_address(control) : NULL,
			       &checks->items[i]);
	}
}

void queries_serve(struct queries *queries, struct bus_call *call,
		   const struct agent_probe *request)
{
	struct query *query = xcalloc(1, sizeof(*query));

	query->queries = queries;
	query->call = call;
	query->ns = xstrdup(request->command.ns);
	TAILQ_INSERT_TAIL(&queries->list, query, link);
	query->limit = timer_new(queries->agentd->daemon->loop, on_limit, query);
	timer_arm(query->limit, QUERY_USEC);
	for (char **id = request->instances; id && *id; id++) {
		struct query_item *item = array_add(query->items, query->n_items);
		struct control *control = control_get(queries->agentd, *id);

		item->id = xstrdup(*id);
		item->inspection = control ? control_inspect(control) : 0;
	}
	if (request->ports)
		test_ports(query, request->ports);
	queries_poll(queries);
}
