/* `ployzctl schedule job`: runs a job to its end. timerd starts this verb when a run is due. */
#include "ployzctl/app/containers/containers.h"
#include "ployzctl/client/attach/attach.h"

#define RETRY_USEC 1000000ull
#define STOP_USEC (ATTACH_JOB_GRACE_USEC + 5 * 1000000ull)
#define NEXT_MACHINE                                                                               \
	"start that machine and its agentd, or run `ployzctl status` for the step that moves the " \
	"job"

static const struct head_service *job_of(const struct replica *replica)
{
	return head_service(replica->head, replica->target.name);
}

static int read_job(struct ployzctl *ctl, struct replica *replica, struct failure *failure)
{
	int r = replica_read(ctl, replica, failure);

	if (r < 0 || job_of(replica)->schedule)
		return r;
	return failure_set(failure, FAILURE_INVALID, "give it a `schedule`, and deploy again",
			   "cannot run job %s/%s: the service is not a job", replica->target.ns,
			   replica->target.name);
}

/* Returns like channel_run(). */
static int run_instance(struct ployzctl *ctl, const struct replica *replica,
			struct failure *failure)
{
	static const struct channel_options options = {
		.input = -1, .output = STDOUT_FILENO, .command = true, .terminate_usec = STOP_USEC
	};
	const struct slot *slot = job_of(replica)->slots;
	const struct attach_job request = { { .ns = replica->target.ns,
					      .instance = slot->instance } };
	_cleanup_close_ int stream =
		replica_open_on(ctl, slot->machine, SUBJECT_AGENT_JOB, &request, NULL, failure);
	_cleanup_free_ char *why = NULL;

	if (stream >= 0)
		return channel_run(stream, &options, failure);
	if (!failure_is_no_answer(failure))
		return stream;
	why = xstrdup(failure->message);
	failure_clear(failure);
	return failure_set(failure, FAILURE_UNREACHABLE, NEXT_MACHINE, "cannot run job %s/%s: %s",
			   replica->target.ns, replica->target.name, why);
}

static bool is_replaced(struct ployzctl *ctl, struct replica *replica)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *tried = xstrdup(job_of(replica)->slots->instance);

	return read_job(ctl, replica, &failure) == 0 &&
	       !streq(job_of(replica)->slots->instance, tried);
}

/* agentd reports the two failures that are retried only before it has started the container. */
static int run(struct ployzctl *ctl, struct replica *replica, struct failure *failure)
{
	const uint64_t began = boot_now_usec();
	bool waiting = false;

	for (;;) {
		int r = read_job(ctl, replica, failure);

		if (r < 0)
			return r;
		r = run_instance(ctl, replica, failure);
		if (r >= 0 || boot_now_usec() - began > job_of(replica)->schedule->timeout)
			return r;
		if (failure->code != FAILURE_LEASE_HELD &&
		    !(failure->code == FAILURE_NOT_READY && is_replaced(ctl, replica)))
			return r;
		if (!waiting)
			terminal_line(stderr, "%s; waiting", failure->message);
		waiting = true;
		failure_clear(failure);
		if (await_pause(ctl, RETRY_USEC) < 0)
			return -EINTR;
	}
}

int verb_schedule_job(struct ployzctl *ctl, const struct command *command)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(replica_clear) struct replica replica = { 0 };
	int r = target_parse(command->words[0], TARGET_REPLICA, &replica.target, &failure);

	if (r == 0) {
		channel_prepare();
		r = session_open(ctl) ? -ENOTCONN : run(ctl, &replica, &failure);
	}
	if (failure_is_set(&failure))
		session_report(&failure);
	if (r >= 0)
		return r;
	return ctl->signalled ? EXIT_INTERRUPTED : EXIT_OWN_FAILURE;
}
