/* Decides from the gateways' histories whether a route or one of its replicas fails (pure). */
#include "ployzctl/client/diagnosis/traffic.h"

/* By how many failures a period must exceed the limit, or stay below it, to be decisive. */
#define MARGIN 4
#define END_MARGIN 10  /* for the end of an alert, which a lucky period must not cause */
#define LEAST_MS 20000 /* the shortest period that shows a route to be good */
#define QUIET_MS 60000 /* without a failure, after which one good answer is enough */
/* How long errors and abandoned requests must last, and in how many steps they must occur. */
#define ERRORS_MS 25000
#define ABANDONED_MS 30000
#define FAILING_STEPS 4
#define USUAL_MAX 0.65 /* keeps the limit below the share of a site that hangs */
#define SLOW_PERIOD_MS 30000
#define SLOW_MS 1000

/* One kind of failure, with its limits. */
struct measure {
	bool with_abandoned;
	int percent;
	double usual;
};

static int64_t failures_of(const struct measure *measure, const struct traffic_sum *sum)
{
	return sum->errors - (measure->with_abandoned ? 0 : sum->abandoned);
}

/* Returns the failures beyond the limit. The usual share must double, or rise by 25 points. */
static double excess_of(const struct measure *measure, const struct traffic_sum *sum)
{
	const double risen = 100 * MIN2(2 * measure->usual, measure->usual + 0.25);

	return (double)failures_of(measure, sum) -
	       MAX2(risen, (double)measure->percent) * (double)sum->requests / 100;
}

bool route_has_risen(const struct route_limits *limits, int64_t failures, int64_t requests)
{
	const struct measure measure = { true, limits->percent, limits->usual_failures };

	return excess_of(&measure,
			 &(struct traffic_sum){ .requests = requests, .errors = failures }) > 0;
}

/* Whether the failures clearly exceed the limit, and also exceed the usual failures by three
 * standard deviations. */
static bool is_decisive(const struct measure *measure, const struct traffic_sum *sum)
{
	const int64_t failures = failures_of(measure, sum);
	const double expected = measure->usual * (double)sum->requests;
	const double rise = (double)failures - expected;

	return 100 * (failures - MARGIN) >= measure->percent * sum->requests &&
	       excess_of(measure, sum) > 0 && rise * rise > 9 * expected * (1 - measure->usual);
}

static struct traffic_sum sum_of(const struct traffic_sum *steps, size_t count)
{
	struct traffic_sum sum = { .covered_ms = (int64_t)count * TRAFFIC_SAMPLE_MS };

	for (size_t i = 0; i < count; i++) {
		sum.requests += steps[i].requests;
		sum.errors += steps[i].errors;
		sum.abandoned += steps[i].abandoned;
	}
	return sum;
}

/* Failures last if they still exceed the limit when any one burst is left out. */
static bool lasts(const struct measure *measure, const struct traffic_sum *steps, size_t count)
{
	const size_t burst = TRAFFIC_STEPS(measure->with_abandoned ? ABANDONED_MS : ERRORS_MS) - 1;
	const struct traffic_sum all = sum_of(steps, count);
	size_t failing = 0;

	for (size_t i = 0; i < count; i++) {
		const struct traffic_sum part = sum_of(steps + i, MIN2(burst, count - i));

		if (excess_of(measure, &all) <= excess_of(measure, &part))
			return false;
		failing += excess_of(measure, &steps[i]) > 0;
	}
	return failing >= FAILING_STEPS;
}

/* Judges the newest requests. Extends the period into the past until it is clearly good or has
 * lasting failures. */
static struct route_verdict look_back(const struct measure *measure,
				      const struct traffic_sum *steps, size_t count, int margin)
{
	struct route_verdict found = { .health = ROUTE_DOUBTFUL };

	for (size_t taken = 1; taken <= count; taken++) {
		const struct traffic_sum *first = steps + count - taken;
		const struct traffic_sum period = sum_of(first, taken);
		const bool decisive = is_decisive(measure, &period);

		if (decisive && lasts(measure, first, taken))
			return (struct route_verdict){ .health = ROUTE_FAILING, .period = period };
		if (found.health == ROUTE_DOUBTFUL)
			found.period = period;
		if (decisive)
			found.health = ROUTE_BURST;
		if (period.covered_ms >= LEAST_MS && excess_of(measure, &period) <= -margin) {
			if (found.health == ROUTE_DOUBTFUL)
				found.health = ROUTE_GOOD;
			break;
		}
	}
	return found;
}

/* Whether `good`, the end of the period without failures, shows a recovery: at the earlier rate,
 * `good` would have had more than `margin` failures. */
static bool has_recovered(const struct measure *measure, const struct traffic_sum *period,
			  const struct traffic_sum *good, int margin)
{
	return good->covered_ms >= LEAST_MS &&
	       (double)good->requests * (double)failures_of(measure, period) >
		       (double)(margin * (period->requests - good->requests));
}

static struct route_verdict judge_measure(const struct measure *measure,
					  const struct traffic_sum *steps, size_t count)
{
	struct route_verdict found = look_back(measure, steps, count, MARGIN);
	size_t end = count; /* of the failures */
	struct traffic_sum good;

	while (end && !failures_of(measure, &steps[end - 1]))
		end--;
	good = sum_of(steps + end, count - end);
	found.good_since = good.requests;
	if (found.health >= ROUTE_BURST && !has_recovered(measure, &found.period, &good, MARGIN) &&
	    !(good.covered_ms >= QUIET_MS && good.requests))
		return found;
	found = look_back(measure, steps, count, END_MARGIN);
	if (!end || found.health == ROUTE_GOOD ||
	    has_recovered(measure, &found.period, &good, END_MARGIN))
		return (struct route_verdict){ .health = ROUTE_GOOD };
	return (struct route_verdict){ .health = ROUTE_DOUBTFUL };
}

static struct route_verdict judge_steps(const struct traffic_sum *steps, size_t count,
					const struct route_limits *limits)
{
	const struct measure errors = { false, limits->percent, limits->usual_errors };
	const struct measure failures = { true, limits->percent, limits->usual_failures };
	const struct route_verdict by_errors = judge_measure(&errors, steps, count);
	const struct route_verdict by_failures = judge_measure(&failures, steps, count);

	return by_failures.health > by_errors.health ? by_failures : by_errors;
}

struct route_limits route_limits_of(const struct answers *answers, const char *ns,
				    const struct head_route *route)
{
	const double usual = traffic_usual_share(answers, ns, route);

	return (struct route_limits){ .percent = route_max_errors(&route->options),
				      .usual_failures = MIN2(usual, USUAL_MAX) };
}

/* Whether most requests of a replica fail, and clearly more than of the `others` in the same
 * period. The counts are compared too, because a replica with an open long poll gets few other
 * requests. */
static bool stands_out(const struct traffic_sum *own, const struct traffic_sum *all, size_t others)
{
	const int64_t errors = MAX2(all->errors - own->errors, 0);
	const int64_t requests = all->requests - own->requests;
	const struct measure measure = { true, 0, (double)errors / (double)MAX2(requests, 1) };

	return 100 * own->errors > TRAFFIC_SUSPECT_PERCENT * own->requests &&
	       requests - errors > MARGIN && is_decisive(&measure, own) &&
	       2 * own->errors * (int64_t)others > 3 * errors;
}

struct route_verdict route_judge(const struct answers *answers, const struct head *head,
				 const struct head_route *route, const struct route_limits *limits,
				 int64_t period_ms)
{
	const struct head_service *service = head_service(head, route->service);
	const size_t count = TRAFFIC_STEPS(period_ms);
	_cleanup_free_ struct traffic_sum *steps =
		traffic_series(answers, head->ns, route, NULL, period_ms);
	_cleanup_(strv_freep) char **suspects = traffic_suspects(answers, head->ns, route);

	for (size_t i = 0; service && i < service->n_slots; i++) {
		const struct slot *slot = &service->slots[i];
		_cleanup_free_ struct traffic_sum *own = NULL;
		struct route_verdict verdict;
		struct traffic_sum all;

		if (!strv_contains(suspects, slot->instance))
			continue;
		own = traffic_series(answers, head->ns, route, slot->instance, period_ms);
		verdict = judge_steps(own, count, limits);
		verdict.replica = slot;
		all = traffic_sum(answers, head->ns, route, 0, verdict.period.covered_ms);
		if (verdict.health == ROUTE_FAILING &&
		    stands_out(&verdict.period, &all, service->n_slots - 1))
			return verdict;
	}
	return judge_steps(steps, count, limits);
}

bool route_is_slow(const struct answers *answers, const char *ns, const struct head_route *route)
{
	const struct traffic_sum sum = traffic_sum(answers, ns, route, 0, SLOW_PERIOD_MS);
	const int64_t answered = sum.requests - sum.errors;

	return answered > sum.errors && sum.total_ms >= SLOW_MS * answered;
}
