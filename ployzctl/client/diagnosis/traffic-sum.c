/* Sums the histories of the gateways for a route (pure). */
#include "ployzctl/client/diagnosis/traffic.h"

enum traffic_source traffic_source_of(const struct machine_answer *answer)
{
	const struct traffic *traffic = answer->value;

	if (!traffic || traffic->recorded_ms == TRAFFIC_UNRECORDED || !traffic->step_ms)
		return TRAFFIC_SILENT;
	return TRAFFIC_ANSWERED;
}

char **traffic_machines(const struct answers *answers, enum traffic_source source)
{
	char **machines = NULL;

	for (size_t i = 0; i < answers->count; i++)
		if (traffic_source_of(&answers->items[i]) == source)
			strv_push(&machines, xstrdup(answers->items[i].machine));
	return machines;
}

static char *port_of(const struct head_route *route)
{
	return route_backend_port(route->port, route->host ? 0 : route->listen, &route->options);
}

bool traffic_is_shared(const struct head_route *a, const struct head_route *b)
{
	_cleanup_free_ char *first = port_of(a), *second = port_of(b);

	return streq(a->service, b->service) && streq(first, second);
}

/* Returns the share of a step's value between two offsets. Rounds so that the shares of one step
 * add up to its value. */
static int64_t part(int64_t value, int64_t from_ms, int64_t to_ms, int64_t step_ms)
{
	return value * to_ms / step_ms - value * from_ms / step_ms;
}

static void add_steps(struct traffic_sum *sum, const struct port_traffic *port, int64_t step_ms,
		      int64_t newest_ms, int64_t oldest_ms)
{
	for (size_t i = 0; i < port->n_steps; i++) {
		const struct traffic_step *step = &port->steps[i];
		const int64_t from_ms = MAX2(newest_ms - step->age_ms, 0);
		const int64_t to_ms = MIN2(oldest_ms - step->age_ms, step_ms);
		int64_t errors, abandoned;

		if (from_ms >= to_ms)
			continue;
		abandoned = part(step->abandoned, from_ms, to_ms, step_ms) +
			    part(step->interrupted, from_ms, to_ms, step_ms);
		errors = abandoned + part(step->errors - step->abandoned, from_ms, to_ms, step_ms);
		sum->abandoned += abandoned;
		sum->errors += errors;
		sum->requests +=
			errors + part(MAX2(step->requests - step->errors - step->interrupted, 0),
				      from_ms, to_ms, step_ms);
		sum->slow += part(step->slow, from_ms, to_ms, step_ms);
		sum->total_ms += part(step->total_ms, from_ms, to_ms, step_ms);
	}
}

/* Returns the route's port (borrowed) in the answer of a gateway, or NULL. */
static const struct port_traffic *find_port(const struct machine_answer *answer, const char *ns,
					    const struct head_route *route)
{
	const struct traffic *traffic = answer->value;
	_cleanup_free_ char *name = port_of(route);

	for (size_t i = 0; traffic && i < traffic->n_ports; i++) {
		const struct port_traffic *port = &traffic->ports[i];

		if (streq(port->ns, ns) && streq(port->service, route->service) &&
		    streq(port->port, name))
			return port;
	}
	return NULL;
}

/* `port` may be NULL. */
static void add_gateway(struct traffic_sum *sum, const struct machine_answer *answer,
			const struct port_traffic *port, int64_t newest_ms, int64_t oldest_ms)
{
	const struct traffic *traffic = answer->value;
	int64_t reached_ms;

	if (traffic_source_of(answer) != TRAFFIC_ANSWERED) {
		sum->complete = false;
		return;
	}
	reached_ms = MIN2(traffic->recorded_ms, oldest_ms);
	sum->complete &= reached_ms == oldest_ms;
	sum->covered_ms = MAX2(sum->covered_ms, reached_ms - newest_ms);
	if (port)
		add_steps(sum, port, traffic->step_ms, newest_ms, oldest_ms);
}

struct traffic_sum traffic_sum(const struct answers *answers, const char *ns,
			       const struct head_route *route, int64_t newest_ms, int64_t oldest_ms)
{
	struct traffic_sum sum = { .complete = answers->count > 0 };

	for (size_t i = 0; i < answers->count; i++)
		add_gateway(&sum, &answers->items[i], find_port(&answers->items[i], ns, route),
			    newest_ms, oldest_ms);
	return sum;
}

/* Returns a port with only the steps (borrowed) of one instance. `port` may be NULL. */
static struct port_traffic suspect_of(const struct port_traffic *port, const char *instance)
{
	for (size_t i = 0; port && i < port->n_suspects; i++)
		if (streq(port->suspects[i].instance, instance))
			return (struct port_traffic){ .steps = port->suspects[i].steps,
						      .n_steps = port->suspects[i].n_steps };
	return (struct port_traffic){ 0 };
}

struct traffic_sum *traffic_series(const struct answers *answers, const char *ns,
				   const struct head_route *route, const char *instance,
				   int64_t period_ms)
{
	const size_t count = TRAFFIC_STEPS(period_ms);
	struct traffic_sum *series = xcalloc(count + 1, sizeof(*series));

	for (size_t j = 0; j < count; j++)
		series[j].complete = answers->count > 0;
	for (size_t i = 0; i < answers->count; i++) {
		const struct port_traffic *port = find_port(&answers->items[i], ns, route);
		const struct port_traffic own = suspect_of(port, instance);

		for (size_t j = 0; j < count; j++) {
			const int64_t oldest_ms = (int64_t)(count - j) * TRAFFIC_SAMPLE_MS;

			add_gateway(&series[j], &answers->items[i], instance ? &own : port,
				    oldest_ms - TRAFFIC_SAMPLE_MS, MIN2(oldest_ms, period_ms));
		}
	}
	return series;
}

char **traffic_suspects(const struct answers *answers, const char *ns,
			const struct head_route *route)
{
	char **instances = NULL;

	for (size_t i = 0; i < answers->count; i++) {
		const struct port_traffic *port = find_port(&answers->items[i], ns, route);

		for (size_t j = 0; port && j < port->n_suspects; j++)
			strv_push_unique(&instances, xstrdup(port->suspects[j].instance));
	}
	return instances;
}

double traffic_usual_share(const struct answers *answers, const char *ns,
			   const struct head_route *route)
{
	double requests = 0, usual = 0;

	for (size_t i = 0; i < answers->count; i++) {
		const struct port_traffic *port = find_port(&answers->items[i], ns, route);

		for (size_t j = 0; port && j < port->n_steps; j++) {
			requests += (double)port->steps[j].requests;
			usual += (double)(port->steps[j].requests * port->usual_permille) / 1000;
		}
	}
	return requests > 0 ? usual / requests : 0;
}

uint64_t traffic_error_age_usec(const struct answers *answers, const char *ns,
				const struct head_route *route)
{
	uint64_t age_usec = UINT64_MAX;

	for (size_t i = 0; i < answers->count; i++) {
		const struct port_traffic *port = find_port(&answers->items[i], ns, route);

		for (size_t j = 0; port && j < port->n_steps; j++)
			if (port->steps[j].errors || port->steps[j].interrupted)
				age_usec = MIN2(age_usec, (uint64_t)port->error_age_ms * 1000);
	}
	return age_usec;
}
