/* Admits one run of a job, keeps to its time limit, and judges its end. A deploy may remove the
 * instance at any time, so its control is looked up for each step. */
#include "agentd/agentd.h"

#define POLL_USEC 10000ull
#define OBSTACLE_USEC (5 * 1000000ull) /* how long a run waits for an obstacle to go away */
#define EVENT_USEC 300000ull	       /* for the engine's event about a start */

struct job_run {
	struct client *client;
	char *instance;
	char *name;	       /* NS/SERVICE */
	uint64_t read;	       /* number of the read of the head that admits it; 0: none yet */
	uint64_t until;	       /* for obstacles; boot-time clock */
	uint64_t timeout_usec; /* from that head */
	char *starting;	       /* id of the container while a freeze must not pause it */
	struct timer *poll, *limit, *started;
	bool claimed, stopped, timed_out;
};

static struct control *control_of(const struct job_run *run)
{
	return control_get(run->client->agentd, run->instance);
}

static void fail(const struct job_run *run, enum failure_code code, const char *hint,
		 const char *why)
{
	client_fail(run->client, code, hint, "cannot run job %s on machine %s: %s", run->name,
		    run->client->agentd->config->daemon.machine, why);
}

/* The deploy may be about to replace the job. */
static bool refuse_if_locked(const struct job_run *run)
{
	const struct lock *lock = locks_get(&run->client->agentd->locks, run->client->ns);
	_cleanup_free_ char *why = NULL;

	if (!lock || lock->admits_jobs || !locks_held(lock, lock->deploy, boot_now_usec()))
		return false;
	why = xasprintf("deploy %s is in progress", lock->deploy);
	fail(run, FAILURE_LEASE_HELD, "repeat the command when it has ended", why);
	return true;
}

static bool refuse_if_frozen(const struct job_run *run, const struct control *control)
{
	const struct freezer *freezer = run->client->agentd->freezer;

	if (!control || !control->container ||
	    !(freezer_holds(freezer, control->mounts) ||
	      freezer_knows(freezer, control->container)))
		return false;
	fail(run, FAILURE_LEASE_HELD, NEXT_REPEAT, "its volume is frozen for a copy");
	return true;
}

static void allow_pause(void *userdata)
{
	struct job_run *run = userdata;

	if (run->starting)
		freezer_proceed(run->client->agentd->freezer, run->starting);
	free(steal(run->starting));
}

static void on_poll(void *userdata)
{
	client_wake(((struct job_run *)userdata)->client);
}

void job_run_stop(struct job_run *run)
{
	struct control *control = control_of(run);

	if (control && !run->stopped)
		control_job_stop(control);
	run->stopped = true;
}

static void on_limit(void *userdata)
{
	struct job_run *run = userdata;

	run->timed_out = true;
	job_run_stop(run);
}

struct job_run *job_run_new(struct client *client, struct control *control)
{
	struct agentd *agentd = client->agentd;
	struct job_run *run = xmalloc(sizeof(*run));

	*run = (struct job_run){
		.client = client,
		.instance = xstrdup(control->fact->id),
		.name = xasprintf("%s/%s", control->fact->ns, control->fact->service),
		.poll = timer_new(agentd->daemon->loop, on_poll, run),
		.limit = timer_new(agentd->daemon->loop, on_limit, run),
		.started = timer_new(agentd->daemon->loop, allow_pause, run),
	};
	if (!control->fact->job || !control->service) {
		fail(run, FAILURE_INVALID, "give it a `schedule`, and " NEXT_DEPLOY,
		     "the service is not a job");
		return run;
	}
	run->claimed = control_job_claim(control);
	if (!run->claimed)
		fail(run, FAILURE_REFUSED, "wait until that run has ended",
		     "it is already running");
	else
		refuse_if_locked(run);
	return run;
}

/* Only a head from the store shows that no failover has replaced the instance while this machine
 * was cut off. Returns false until there is one, and after a failure. */
static bool is_committed(struct job_run *run)
{
	const struct agentd *agentd = run->client->agentd;
	const struct head_seen *seen = heads_get(agentd->heads, run->client->ns);
	const struct head_service *service = NULL;

	if (seen->done < run->read)
		return false;
	if (seen->succeeded < run->read ||
	    admission_epoch(seen->head) < locks_epoch(&agentd->locks, seen->ns)) {
		fail(run, FAILURE_NO_QUORUM, NEXT_STATUS,
		     "the machine cannot read the current revision from the store");
		return false;
	}
	if (!seen->head || !head_instance(seen->head, run->instance, &service) ||
	    !service->schedule) {
		fail(run, FAILURE_NOT_READY, NEXT_REPEAT,
		     "its instance is not in the current revision");
		return false;
	}
	run->timeout_usec = service->schedule->timeout;
	return true;
}

const char *job_run_poll(struct job_run *run)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct agentd *agentd = run->client->agentd;
	struct control *control = control_of(run);
	const char *obstacle = NULL;

	if (!run->read) {
		run->read = heads_read(agentd->heads, run->client->ns);
		run->until = boot_now_usec() + OBSTACLE_USEC;
	}
	timer_arm(run->poll, POLL_USEC);
	if (refuse_if_locked(run) || refuse_if_frozen(run, control) || !is_committed(run))
		return NULL;
	obstacle = control ? control_job_obstacle(control) : REASON_MISSING;
	if (obstacle) {
		if (boot_now_usec() > run->until)
			fail(run, FAILURE_NOT_READY, NEXT_STATUS, obstacle);
		return NULL;
	}
	if (policies_permit_privileges(agentd, run->client->ns, control->service, &failure) < 0 ||
	    secrets_open_again(agentd, run->instance, control->service, &failure) < 0) {
		client_finish(run->client, -1, &failure);
		return NULL;
	}
	return control->container;
}

bool job_run_start(struct job_run *run)
{
	struct control *control = control_of(run);

	timer_arm(run->poll, POLL_USEC);
	if (!control) {
		fail(run, FAILURE_ENGINE, NEXT_STATUS, REASON_MISSING);
	} else if (control->job.step == JOB_CLAIMED && job_run_poll(run)) {
		/* A freeze would fail if the start came after its attempt to pause the container.
		 */
		run->starting = xstrdup(control->container);
		freezer_defer(run->client->agentd->freezer, run->starting);
		control_job_start(control);
	} else if (control->job.error) {
		job_run_finish(run, -1, control->job.error);
	} else if (control->job.step == JOB_STARTED) {
		timer_arm(run->started, EVENT_USEC);
		timer_arm(run->limit, run->timeout_usec);
		return true;
	}
	return false;
}

/* A process may exit with 0 when it is stopped, although it has not done its work. */
void job_run_finish(struct job_run *run, int64_t exit_code, const char *not_started)
{
	const struct control *control = control_of(run);
	_cleanup_free_ char *limit = duration_human(run->timeout_usec);

	if (not_started && control)
		fail(run, FAILURE_FAILED, "check the job's `command` and mounts",
		     expand_hide(control->service, not_started));
	else if (run->timed_out)
		client_fail(run->client, FAILURE_FAILED,
			    "if it needs more time, raise `schedule.timeout`",
			    "cannot finish job %s: it was stopped at its time limit of %s",
			    run->name, limit);
	else if (!control || (control->signalled && !run->stopped))
		client_fail(run->client, FAILURE_FAILED,
			    "check what it has done before you repeat it",
			    "cannot finish job %s: it was stopped by a deploy, or outside Ployz",
			    run->name);
	else
		client_finish(run->client, exit_code, NULL);
}

void job_run_free(struct job_run *run)
{
	struct control *control = run && run->claimed ? control_of(run) : NULL;

	if (!run)
		return;
	if (control)
		control_job_release(control);
	allow_pause(run);
	timer_free(run->started);
	timer_free(run->poll);
	timer_free(run->limit);
	free(run->instance);
	free(run->name);
	free(run);
}
