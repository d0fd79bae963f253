/* Serves the requests of off-site backups: writes their record, and runs ployzctl for the volumes
 * of this machine, so that their bytes do not cross the mesh. */
#include <sys/utsname.h>

#include "timerd/timerd.h"

#include "lib/model/unfinished.h"

#define TRANSFERS_MAX 16
#define ANSWER_MAX_BYTES 65536

/* --- the record */

static void store_state(struct task *task, struct offsite_state *state, uint64_t sequence)
{
	free(state->nonce);
	state->nonce = id_new();
	write_entry(&task->writer, STREAM_STATUS, subject_make(SUBJECT_OFFSITE_STATE, NULL, NULL),
		    codec_print(&offsite_state_schema, state), state->nonce, sequence);
}

/* A restore does not wait for the repository, so its record may be newer than a run's copy. */
static void keep_restores(struct offsite_state *state, struct offsite_state *last)
{
	while (state->n_restores)
		codec_clear(&unfinished_restore_schema, &state->restores[--state->n_restores]);
	free(state->restores);
	state->restores = steal(last->restores);
	state->n_restores = last->n_restores;
	last->n_restores = 0;
}

static void on_last(const struct failure *failure, const struct stream_entry *entry, void *userdata)
{
	struct task *task = userdata;
	const struct offsite_record *record = bus_call_request(task->call);
	struct offsite_state *state = record->state;
	const uint64_t sequence = entry ? entry->sequence : 0;
	_cleanup_(offsite_state_freep) struct offsite_state *last = NULL;
	_cleanup_(failure_clear) struct failure taken = FAILURE_INIT;
	bool own = false;

	task->request = NULL;
	if (entry)
		codec_parse(&offsite_state_schema, entry->data, entry->size, CODEC_LENIENT,
			    (void **)&last, NULL);
	if (!failure && record->n_restores) {
		for (size_t i = 0; i < record->n_restores; i++)
			unfinished_apply(last ?: state, &record->restores[i]);
		store_state(task, last ?: state, sequence);
		return;
	}
	own = last && streq(last->run, state->run);
	if (!failure && !own && sequence != (uint64_t)record->sequence)
		failure_set(&taken, FAILURE_STALE, NEXT_REPEAT,
			    "cannot use the off-site repository: another command has taken it");
	if (failure || failure_is_set(&taken)) {
		task_fail(task, failure ?: &taken);
		return;
	}
	/* A renewal may be overtaken by the last write of its run. */
	if (own && last->serial >= state->serial) {
		task_ok(task, NULL);
		return;
	}
	if (last)
		keep_restores(state, last);
	store_state(task, state, sequence);
}

void offsite_record(struct task *task)
{
	_cleanup_free_ char *subject = subject_make(SUBJECT_OFFSITE_STATE, NULL, NULL);

	if (task->writer.stored)
		task_ok(task, NULL);
	else
		stream_last(task->timerd->daemon->bus, STORE_DOMAIN, STREAM_STATUS, subject,
			    CAS_STORE_USEC, on_last, task, &task->request);
}

/* --- tasks */

/* One `ployzctl offsite task`. It is killed when its client no longer asks for it. */
struct transfer {
	struct timerd *timerd;
	char *id;
	struct subprocess *subprocess; /* NULL: it has ended */
	struct timer *idle;
	char *answer; /* NULL: see `failure` */
	struct failure failure;
};

static void transfer_free(void *value)
{
	struct transfer *transfer = value;

	subprocess_free(transfer->subprocess);
	timer_free(transfer->idle);
	failure_clear(&transfer->failure);
	free(transfer->answer);
	free(transfer->id);
	free(transfer);
}

static void on_idle(void *userdata)
{
	const struct transfer *transfer = userdata;

	transfer_free(map_remove(&transfer->timerd->transfers, transfer->id));
}

static void on_end(int status, const char *output, void *userdata)
{
	struct transfer *transfer = userdata;

	if (status == 0)
		transfer->answer = subprocess_answer(transfer->subprocess, ANSWER_MAX_BYTES);
	if (!transfer->answer)
		failure_set(&transfer->failure, FAILURE_FAILED, NEXT_REPEAT,
			    "ployzctl has ended on machine %s: %s", transfer->timerd->machine,
			    *output ? output : "it was killed");
	subprocess_free(steal(transfer->subprocess));
}

static struct transfer *transfer_start(struct timerd *timerd, const struct offsite_task *request)
{
	struct transfer *transfer = xcalloc(1, sizeof(*transfer));
	_cleanup_free_ char *input = codec_print(&offsite_task_schema, request);

	transfer->timerd = timerd;
	transfer->id = xstrdup(request->id);
	transfer->idle = timer_new(timerd->loop, on_idle, transfer);
	transfer->subprocess = command_ask(timerd, (char *const[]){ "offsite", "task", NULL },
					   input, OFFSITE_RUN_USEC, on_end, transfer);
	map_put(&timerd->transfers, transfer->id, transfer);
	return transfer;
}

/* FAILURE_NOT_READY means that the client must do the work itself. */
static int check_start(const struct timerd *timerd, const struct offsite_task *request,
		       struct failure *failure)
{
	_cleanup_(operator_record_freep) struct operator_record *scopes =
		schedule_scopes((char *const[]){ EVERY_NAMESPACE, SYSTEM_NAMESPACE, NULL }, true);

	if (!request->order)
		return failure_set(failure, FAILURE_NOT_FOUND, NEXT_REPEAT,
				   "timerd on machine %s has restarted", timerd->machine);
	if (timerd->transfers.count >= TRANSFERS_MAX)
		return failure_set(failure, FAILURE_REFUSED, NEXT_REPEAT,
				   "timerd on machine %s has %d other tasks", timerd->machine,
				   TRANSFERS_MAX);
	return follow_may_act(timerd, scopes, failure) ? 0 : -EPERM;
}

void offsite_task(struct bus_call *call, void *object, void *userdata)
{
	const struct offsite_task *request = object;
	struct timerd *timerd = userdata;
	struct transfer *transfer = map_get(&timerd->transfers, request->id);
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct utsname names = { .nodename = "" };

	if (!transfer && check_start(timerd, request, &failure) < 0) {
		bus_call_fail(call, &failure);
		return;
	}
	if (!transfer)
		transfer = transfer_start(timerd, request);
	timer_arm(transfer->idle, OFFSITE_TASK_IDLE_USEC);
	uname(&names);
	if (failure_is_set(&transfer->failure))
		bus_call_fail(call, &transfer->failure);
	else
		bus_call_ok(call, &(struct offsite_progress){ names.nodename, transfer->answer });
	/* A backup of many small volumes would otherwise fill the table. */
	if (!transfer->subprocess)
		timer_arm(transfer->idle, SECOND_USEC);
}

void offsite_clear(struct timerd *timerd)
{
	map_clear(&timerd->transfers, transfer_free);
}
