/* Takes the lease when a certificate is due, and makes one attempt at a time until none is.
 *
 * Every machine does this, after a random delay. The holder reads the store again before it begins,
 * so two machines that both saw a certificate due place one order. */
#include <sodium.h>

#include "certd/certd.h"

#define DELAY_MIN_USEC SECOND_USEC
#define DELAY_SPREAD_USEC (4 * SECOND_USEC)
#define FIRST_SPREAD_USEC (SECOND_USEC / 4) /* visitors are waiting for a first certificate */
#define LEASE_POLL_USEC (SECOND_USEC / 4)
#define SLEEP_MAX_S 600 /* the wall clock may jump */
#define CLOCK_PAUSE_USEC (60 * SECOND_USEC)

struct work {
	struct certd *certd;
	struct task *task;
	char *incarnation;
	uint64_t start_usec;	   /* when the lease may be taken; 0: nothing was due */
	struct lease_watch *watch; /* only while something is due */
	struct held_lease *lease;
	struct bus_request *clock; /* reads the time at which the store has written the lease */
	bool may_work;		   /* the lease is held, and the clock agrees with the store's */
	struct attempt_run *run;
	bool clock_differs;  /* by more than an hour from that of the store */
	int64_t offset_usec; /* CLOCK_REALTIME minus CLOCK_BOOTTIME when last read */
	struct lego_program lego;
	bool lacks_lego; /* an order is due, and this machine cannot place it */
};

/* Returns the host that is due first (borrowed), or NULL; *ret_due_s is its time. */
static const struct secure_host *next_host(struct work *work, int64_t *ret_due_s)
{
	const struct schedule schedule = certd_schedule(work->certd);
	const struct secure_host *first = NULL;

	if (work->certd->hosts.count)
		lego_program_find(&work->lego, work->certd->config);
	*ret_due_s = SCHEDULE_NEVER;
	work->lacks_lego = false;
	for (struct map_item *i = NULL; *ret_due_s && (i = map_next(&work->certd->hosts, i));) {
		const struct secure_host *host = i->value;
		const int64_t due = schedule_due(&schedule, host);

		if (!work->lego.path && schedule_issuer(&schedule, host->host,
							host->options->tls.mode) == ISSUER_ACME) {
			work->lacks_lego = true;
		} else if (due < *ret_due_s) {
			*ret_due_s = due;
			first = host;
		}
	}
	return first;
}

/* --- the lease */

static void drop_lease(struct work *work)
{
	bus_request_cancel(steal(work->clock));
	held_lease_free(steal(work->lease));
	work->may_work = false;
	/* A certificate that has arrived is recorded even without the lease. */
	if (work->run && !attempt_has_certificate(work->run))
		attempt_free(steal(work->run));
}

static void release(struct work *work)
{
	work->may_work = false;
	if (held_lease_state(work->lease) == HELD_HELD)
		held_lease_release(work->lease);
}

/* A machine whose clock is ahead would find every certificate due, and use up the CA's limits. */
static void on_clock(const struct failure *failure, const struct stream_entry *entry,
		     void *userdata)
{
	struct work *work = userdata;
	const int64_t offset_s = entry ? now_s() - (int64_t)(entry->time_usec / SECOND_USEC) : 0;

	work->clock = NULL;
	work->clock_differs = llabs(offset_s) > HOUR_S;
	/* The next poll then sees a correction, even if no poll has seen the wrong time. */
	work->offset_usec = clock_offset_usec();
	work->may_work = !failure && !work->clock_differs;
	work->task->fresh_usec = boot_now_usec();
	if (!work->may_work) {
		work->start_usec = boot_now_usec() + (failure ? RETRY_USEC : CLOCK_PAUSE_USEC);
		release(work);
	}
	deferred_schedule(work->certd->advance);
}

static void on_lease(void *userdata)
{
	struct work *work = userdata;
	const enum held_state state = held_lease_state(work->lease);

	if (state == HELD_HELD && !work->may_work && !work->clock)
		bucket_get(work->certd->daemon->bus, BUCKET_LEASES, LEASE_TLS, REQUEST_USEC,
			   on_clock, work, &work->clock);
	if (state == HELD_REFUSED || state == HELD_LOST)
		work->start_usec = boot_now_usec() + LEASE_POLL_USEC;
	if (state == HELD_LOST)
		log_warning("%s", held_lease_failure(work->lease)->message);
	if (state == HELD_REFUSED || state == HELD_LOST || state == HELD_RELEASED)
		drop_lease(work);
	deferred_schedule(work->certd->advance);
}

static void on_seen(const struct lease *lease, uint64_t revision, void *userdata)
{
	const struct work *work = userdata;

	if (work->lease && streq(lease->ns, LEASE_TLS))
		held_lease_observe(work->lease, lease, revision);
}

static bool is_executing(_unused_ const char *deploy, _unused_ void *userdata)
{
	return false;
}

static bool is_held_elsewhere(const struct work *work)
{
	const struct lease_seen *seen = map_get(lease_watch_all(work->watch), LEASE_TLS);

	return seen && !streq(seen->lease->machine, work->certd->machine) &&
	       lease_decide(seen->lease, work->certd->machine, work->incarnation,
			    lease_watch_quiet(work->watch, LEASE_TLS, seen->revision)) ==
		       LEASE_REFUSE;
}

static uint64_t delay_usec(const struct work *work, const struct secure_host *host)
{
	if (host && !schedule_entry(&work->certd->vault, host))
		return randombytes_uniform(FIRST_SPREAD_USEC);
	return DELAY_MIN_USEC + randombytes_uniform(DELAY_SPREAD_USEC);
}

/* `host` is the one that is due first, or NULL. */
static void take_lease(struct work *work, const struct secure_host *host)
{
	static const struct held_lease_ops ops = { .changed = on_lease, .executes = is_executing };
	struct certd *certd = work->certd;
	_cleanup_free_ char *id = id_new();
	const struct lease holder = { .ns = (char *)LEASE_TLS,
				      .machine = (char *)certd->machine,
				      .incarnation = work->incarnation,
				      .operator_ = (char *)"certd",
				      .deploy = id,
				      .verb = (char *)"renew" };
	const uint64_t now = boot_now_usec();

	if (!work->start_usec)
		work->start_usec = now + delay_usec(work, host);
	if (now < work->start_usec) {
		timer_arm(work->task->timer, work->start_usec - now);
		return;
	}
	if (!work->watch)
		work->watch = lease_watch_new(certd->daemon->bus, on_seen, work);
	if (is_held_elsewhere(work))
		timer_arm(work->task->timer, LEASE_POLL_USEC + randombytes_uniform(SECOND_USEC));
	else
		work->lease = held_lease_new(certd->daemon->bus, work->watch, &holder, &ops, work);
}

/* --- the task */

static void rest(struct work *work, int64_t due_s)
{
	if (work->lease) {
		release(work);
		return;
	}
	if (work->watch)
		lease_watch_free(steal(work->watch));
	work->start_usec = 0;
	if (due_s != SCHEDULE_NEVER || work->lacks_lego)
		timer_arm(work->task->timer,
			  (uint64_t)MAX2(MIN2(due_s - now_s(), work->lacks_lego ? 5 : SLEEP_MAX_S),
					 1) *
				  SECOND_USEC);
}

static void advance(struct task *task)
{
	struct certd *certd = task->certd;
	struct work *work = certd->work;
	const struct schedule schedule = certd_schedule(certd);
	const struct secure_host *host = NULL;
	enum issuer issuer = ISSUER_LOCAL;
	int64_t due_s = SCHEDULE_NEVER;

	if (work->run && !attempt_advance(work->run))
		return;
	attempt_free(steal(work->run));
	if (!vault_locked(&certd->vault))
		host = next_host(work, &due_s);
	if (due_s > schedule.now_s && !keys_are_due(certd)) {
		rest(work, due_s);
		return;
	}
	if (!work->lease)
		take_lease(work, host);
	if (!work->may_work || !keys_ensure_all(task) || !host || due_s > schedule.now_s)
		return;
	issuer = schedule_issuer(&schedule, host->host, host->options->tls.mode);
	if (issuer == ISSUER_ACME || keys_ensure_ca(task))
		work->run = attempt_start(task, host->host, issuer);
}

struct work *work_new(struct certd *certd)
{
	struct work *work = xcalloc(1, sizeof(*work));

	work->certd = certd;
	work->incarnation = id_new();
	work->offset_usec = clock_offset_usec();
	work->task = task_new(certd, NULL, advance);
	return work;
}

void work_free(struct work *work)
{
	if (!work)
		return;
	drop_lease(work);
	attempt_free(work->run);
	if (work->watch)
		lease_watch_free(work->watch);
	lego_program_clear(&work->lego);
	free(work->incarnation);
	free(work);
}

void work_urge(struct work *work)
{
	work->start_usec = boot_now_usec();
	deferred_schedule(work->certd->advance);
}

void work_poll(struct work *work)
{
	const int64_t offset_usec = clock_offset_usec();
	const bool jumped = llabs(offset_usec - work->offset_usec) > CHECK_CLOCK_USEC;

	work->offset_usec = offset_usec;
	if (!jumped)
		return;
	work->clock_differs = false;
	work->start_usec = 0;
	deferred_schedule(work->certd->advance);
}

void work_check(const struct work *work, struct problem_list *list)
{
	struct problem *problem = NULL;

	if (work->lacks_lego)
		problem = problem_add(
			list, PROBLEM_RENEWAL_IMPOSSIBLE, NULL, next_of_failure(&work->lego.lack),
			"this machine cannot renew certificates: %s", work->lego.lack.message);
	else if (work->start_usec && work->clock_differs)
		problem = problem_add(list, PROBLEM_RENEWAL_IMPOSSIBLE, NULL,
				      next_step_new(NEXT_CLOCK),
				      "this machine obtains no certificates: its clock is more "
				      "than an hour from the store's");
	if (problem)
		problem->advisory = true;
}
