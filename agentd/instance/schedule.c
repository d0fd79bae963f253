/* Probe schedule (pure): computes the delays before probes and restarts, and decides when an
 * instance has failed. */
#include "agentd/instance/instance.h"

/* Short initial delays detect a fast-starting service within tens of milliseconds; the delay
 * between probes then grows up to UNREADY_USEC. */
static const uint64_t early_usec[] = { 5000,  10000,  20000,  30000,  50000,
				       50000, 100000, 100000, 200000, 400000 };
/* The last of these delays is kept for as long as a gateway holds a request, because the requests
 * of a stop-first update wait for the next probe. */
#define EARLY_PERIOD_USEC (30 * 1000000ull)
#define UNREADY_USEC (2 * 1000000ull)
/* Delay before a ready instance is probed again after a failed probe, so that one lost packet does
 * not make the instance unready. */
#define RECHECK_USEC 1000000ull
#define UNREADY_FAILURES 2
/* From this many stuck commands on, the delay before the next one doubles. A fixed limit would keep
 * an instance unready for ever. */
#define STUCK_COMMANDS 3
#define STUCK_FIRST_USEC (30 * 1000000ull)
#define STUCK_DOUBLINGS 20u
/* As in Docker, the restart delay doubles each time, and is reset once the process has run long
 * enough. */
#define RESTART_FIRST_USEC 100000ull
#define RESTART_LAST_USEC (60 * 1000000ull)
#define RESTART_RAN_USEC (10 * 1000000ull)

void schedule_begin(struct schedule *schedule, uint64_t now, bool ready)
{
	*schedule = (struct schedule){ .begun = now, .counted = now, .ready = ready };
}

uint64_t schedule_passed(struct schedule *schedule, const struct ready *ready)
{
	schedule->ready = true;
	schedule->failures = 0;
	schedule->missed = schedule->failing_usec = 0;
	return ready->check_interval ?: ready->interval * 5;
}

/* The delay divides the interval, because one failure counts in each interval. */
uint64_t schedule_unready_usec(const struct ready *ready)
{
	const uint64_t probes = (ready->interval + UNREADY_USEC - 1) / UNREADY_USEC;

	return probes ? (ready->interval + probes - 1) / probes : 0;
}

static enum schedule_verdict missed_after_ready(struct schedule *schedule,
						const struct ready *ready, uint64_t now,
						uint64_t *ret_usec)
{
	if (schedule->missed && now > schedule->missed)
		schedule->failing_usec += now - schedule->missed;
	schedule->missed = now;
	if (++schedule->failures < (ready->check_retries ?: UNREADY_FAILURES)) {
		*ret_usec = ready->check_interval ?: MIN2(RECHECK_USEC, ready->interval);
		return SCHEDULE_WAIT;
	}
	*ret_usec = MIN2(ready->check_interval ?: ready->interval, schedule_unready_usec(ready));
	return SCHEDULE_MISSED;
}

enum schedule_verdict schedule_missed(struct schedule *schedule, const struct ready *ready,
				      uint64_t now, uint64_t *ret_usec)
{
	if (schedule->ready)
		return missed_after_ready(schedule, ready, now, ret_usec);
	*ret_usec = schedule_unready_usec(ready);
	if (schedule->tries < ARRAY_SIZE(early_usec))
		*ret_usec = MIN2(early_usec[schedule->tries], ready->interval);
	else if (now < schedule->begun + EARLY_PERIOD_USEC)
		*ret_usec = MIN2(early_usec[ARRAY_SIZE(early_usec) - 1], ready->interval);
	schedule->tries++;
	/* At most one failure per interval counts, because early probes are more frequent than
	 * configured. */
	if (now < schedule->begun + ready->start_period ||
	    now < schedule->counted + ready->interval)
		return SCHEDULE_WAIT;
	schedule->counted = now;
	return ++schedule->failures >= ready->retries ? SCHEDULE_EXHAUSTED : SCHEDULE_WAIT;
}

uint64_t schedule_stuck(size_t count)
{
	if (count < STUCK_COMMANDS)
		return 0;
	return STUCK_FIRST_USEC << MIN2(count - STUCK_COMMANDS, STUCK_DOUBLINGS);
}

uint64_t schedule_restart(unsigned *restarts, uint64_t ran_usec)
{
	uint64_t delay = RESTART_FIRST_USEC;

	if (ran_usec >= RESTART_RAN_USEC)
		*restarts = 0;
	for (unsigned i = 0; i < *restarts && delay < RESTART_LAST_USEC; i++)
		delay *= 2;
	(*restarts)++;
	return MIN2(delay, RESTART_LAST_USEC);
}
