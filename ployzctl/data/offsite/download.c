/* Brings a volume or an image of a backup to a machine, which downloads it itself if it can. The
 * command submits each import, so the deploy is that of its operator; a task only supplies the
 * bytes. */
#include "ployzctl/client/attach/attach.h"
#include "ployzctl/data/offsite/download.h"

#define TICKET_POLL_USEC 100000ull
#define KEEPALIVE_USEC 1000000ull

void download_fault_clear(struct download_fault *fault)
{
	failure_clear(&fault->failure);
}

static enum part_fault fault_of(const struct remote_task *task)
{
	return task->answer ? task->answer->fault : PART_NO_FAULT;
}

static bool is_damaged(const struct repository *repository, const struct part *part,
		       enum part_fault fault)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(backup_list_clear) struct backup_list list = { 0 };

	return fault == PART_UNREADABLE && catalogue_list(repository, &list, NULL) == 0 &&
	       transfer_verify(repository, part, &failure) < 0 && failure.code == FAILURE_FAILED &&
	       !repository->ctl->ended;
}

/* --- volumes */

int download_feed_import(const struct repository *repository, const struct task_order *order,
			 struct retrieval *ret, struct failure *failure)
{
	struct ployzctl *ctl = repository->ctl;
	_cleanup_(volume_step_freep) struct volume_step *step = NULL;
	int r = 0;

	/* Retries after transient failures, because the deploy reports an agentd that does not
	 * answer. */
	while (!step || !step->ticket) {
		volume_step_free(steal(step));
		failure_clear(failure);
		r = await_pause(ctl, TICKET_POLL_USEC)
			    ?: await_machine(ctl, SUBJECT_COPY_IMPORT, order->machine,
					     order->import, REQUEST_USEC, &step, failure);
		if (r < 0 && !failure_is_transient(failure))
			return r;
	}
	r = transfer_get(repository, order->part, PUMP_SEND, ret, failure)
		    ?: pump_run(ctl, step->ticket, &ret->pump, failure);
	if (!*ret->pump.sum->digest)
		return r;
	return transfer_check(ret, failure) ?: r;
}

/* A task that runs while its deploy is followed. */
struct feeder {
	struct remote_task task;
	struct timer *timer;
};

static void feeder_clear(struct feeder *feeder)
{
	timer_free(feeder->timer);
	task_clear(&feeder->task);
}

/* Polls the task, so that timerd keeps it running. Ignores the answer, because a failed task makes
 * the deploy fail, and ask_cause() then fetches the reason. */
static void keep_alive(void *userdata)
{
	const struct feeder *feeder = userdata;
	const struct remote_task *task = &feeder->task;

	timer_arm(feeder->timer, KEEPALIVE_USEC);
	bus_ask(task->ctl->bus, SUBJECT_OFFSITE_TASK, task->machine,
		&(struct offsite_task){ .id = task->id }, REQUEST_USEC, NULL, NULL, NULL);
}

/* Sets `failure` if the task is the cause of its deploy's failure. Stops a running task first; a
 * stopped task still reports an earlier fault. */
static void ask_cause(struct remote_task *task, struct failure *failure)
{
	const int r = task_poll(task->ctl, task, NULL, failure);
	const bool lost = r < 0 && !task->answer;

	if (r > 0) {
		task_stop(task);
		task_await(task->ctl, task, NULL, failure);
	}
	if (!lost && fault_of(task) == PART_NO_FAULT && failure->code != FAILURE_NOT_READY)
		failure_clear(failure);
}

static struct submitted import_remotely(const struct repository *repository,
					const struct part *part, struct deploy_request *request,
					struct waiting *waiting, struct download_fault *ret)
{
	struct ployzctl *ctl = repository->ctl;
	_cleanup_free_ char *id = id_new();
	struct volume_archive import = { .ns = request->ns,
					 .volume = request->change->volumes[0],
					 .id = id };
	const struct task_order order = { .kind = TASK_GET_VOLUME,
					  .machine = request->change->machine,
					  .import = &import,
					  .part = (struct part *)part };
	_cleanup_(feeder_clear) struct feeder feeder = { 0 };
	struct submitted submitted;

	if (task_delegate(repository, &order, &feeder.task, &ret->failure) < 0)
		return (struct submitted){ .code = ctl->ended ? ctl->exit_code : EXIT_FAILED };
	feeder.timer = timer_new(ctl->loop, keep_alive, &feeder);
	timer_arm(feeder.timer, KEEPALIVE_USEC);
	request->deploy = id;
	submitted = submit_request(ctl, SUBJECT_VOLUME_IMPORT, request, waiting);
	request->deploy = NULL;
	timer_disarm(feeder.timer);
	if (submitted.succeeded || waiting->repeat || ctl->signalled)
		return submitted;
	ask_cause(&feeder.task, &ret->failure);
	ret->damaged = is_damaged(repository, part, fault_of(&feeder.task));
	return submitted;
}

static struct submitted import_here(const struct repository *repository, const struct part *part,
				    struct deploy_request *request, struct download_fault *ret)
{
	_cleanup_(transfer_clear) struct retrieval retrieval = { 0 };
	struct submitted submitted = { .code = EXIT_FAILED };

	if (transfer_get(repository, part, PUMP_SEND, &retrieval, &ret->failure) < 0)
		return submitted;
	submitted = archive_send(repository->ctl, request, &retrieval.pump);
	if (!submitted.succeeded && *retrieval.pump.sum->digest && !repository->ctl->ended &&
	    transfer_check(&retrieval, &ret->failure) < 0)
		ret->damaged = is_damaged(repository, part, retrieval.fault);
	return submitted;
}

struct submitted download_volume(const struct repository *repository, const struct part *part,
				 struct deploy_request *request, struct download_fault *ret)
{
	const struct repository near = repository_near(repository, request->change->machine);
	struct waiting waiting = { 0 };
	struct submitted submitted;

	if (near.ctl->ended)
		return (struct submitted){ .code = near.ctl->exit_code };
	if (!near.machine)
		return import_here(&near, part, request, ret);
	do
		submitted = import_remotely(&near, part, request, &waiting, ret);
	while (waiting_repeats(near.ctl, &waiting));
	return submitted;
}

/* --- images */

/* Streams restic's output directly to agentd. A partial image is never loaded, because agentd gives
 * the engine nothing before restic has succeeded. */
int download_feed_engine(const struct repository *repository, const struct task_order *order,
			 struct retrieval *ret, struct failure *failure)
{
	_cleanup_close_ int stream =
		replica_open_on(repository->ctl, order->machine, SUBJECT_IMAGE_LOAD,
				&(struct image_load){ .image = order->name }, NULL, failure);
	struct tool producer = { .name = "restic" };
	struct channel_options options = { .output = STDERR_FILENO, .producer = &producer };
	int r = stream < 0 ? stream
			   : transfer_get(repository, order->part, PUMP_SEND, ret, failure);

	if (r < 0)
		return r;
	producer.pid = ret->restic.pid;
	options.input = producer.fd = ret->pump.fd;
	r = channel_run(stream, &options, failure);
	if (!producer.pid) {
		ret->pump.fd = -1;
		ret->restic.pid = 0;
		ret->restic.status = producer.status;
	}
	/* Ends the session after a signal, because the channel has consumed the signal. */
	if (r > 0) {
		session_end(repository->ctl, r);
		return -EINTR;
	}
	return r < 0 && producer.status != 0 ? transfer_check(ret, failure) : r;
}

int download_image(const struct repository *repository, const struct part *part, const char *name,
		   const char *machine, struct download_fault *ret)
{
	const struct repository near = repository_near(repository, machine);
	const struct task_order order = { .kind = TASK_GET_IMAGE,
					  .machine = (char *)machine,
					  .name = (char *)name,
					  .part = (struct part *)part };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(transfer_clear) struct retrieval retrieval = { 0 };
	_cleanup_(task_clear) struct remote_task task = { 0 };
	enum part_fault fault;
	int r = 0;

	terminal_line(stderr, "loading image %s on machine %s", name, machine);
	if (near.machine) {
		r = task_delegate(&near, &order, &task, &failure)
			    ?: task_await(near.ctl, &task, NULL, &failure);
		fault = fault_of(&task);
	} else {
		r = download_feed_engine(&near, &order, &retrieval, &failure);
		fault = retrieval.fault;
	}
	if (r == 0)
		return 0;
	if (fault == PART_NO_FAULT) {
		offsite_cannot(r, &failure, "load image %s on machine %s", name, machine);
		return await_report(near.ctl, &failure);
	}
	failure_move(&ret->failure, &failure);
	ret->damaged = is_damaged(&near, part, fault);
	return EXIT_FAILED;
}
