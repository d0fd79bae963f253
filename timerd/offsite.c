/* Serves the requests of off-site backups: writes their record, and runs ployzctl for the work with
 * restic, so that the data crosses neither the mesh nor an operator's connection. */
#include <sys/utsname.h>

#include "timerd/timerd.h"

#include "lib/model/recovery/unfinished.h"

#define TRANSFERS_MAX 16
#define ANSWER_PIECE_BYTES ((size_t)128 * 1024) /* arrives in time also over a slow link */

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

/* An older ployzctl drops the chain and the marks. Its retention would remove any backup. */
static int keep_chain(struct offsite_state *state, struct offsite_state *last,
		      struct failure *failure)
{
	const struct offsite_chain *chain = last->chain;

	if (chain && (chain->rival || strv_count(chain->dismissed) || strv_count(chain->pinned)))
		return failure_set(failure, FAILURE_REFUSED,
				   "upgrade ployzctl, or make a backup with `ployzctl schedule "
				   "run " OFFSITE_SCHEDULE "`",
				   "cannot use the off-site repository: this ployzctl would remove "
				   "backups that must stay");
	state->chain = steal(last->chain);
	for (size_t i = 0; i < state->n_saved; i++)
		for (size_t j = 0; j < state->saved[i].n_copies; j++) {
			struct offsite_volume *volume = &state->saved[i].copies[j];
			struct offsite_copy before;

			if (!volume->mark &&
			    offsite_copy_of(last, state->saved[i].ns, volume->name, &before))
				volume->mark = codec_copy(&offsite_mark_schema, before.mark);
		}
	return 0;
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
	if (last && !state->chain && keep_chain(state, last, &taken) < 0)
		task_fail(task, &taken);
	else
		store_state(task, state, sequence);
}

void offsite_record(struct task *task)
{
	_cleanup_free_ char *subject = subject_make(SUBJECT_OFFSITE_STATE, NULL, NULL);
	const struct offsite_record *record = bus_call_request(task->call);

	if (!task->writer.stored)
		stream_last(task->timerd->daemon->bus, STORE_DOMAIN, STREAM_STATUS, subject,
			    CAS_STORE_USEC, on_last, task, &task->request);
	else if (record->n_restores ||
		 backups_record(task->timerd->backups, record->state, task->writer.ended_usec))
		task_ok(task, NULL);
}

/* --- tasks */

/* One `ployzctl offsite task`. It is killed when its client no longer asks for it. */
struct transfer {
	struct timerd *timerd;
	char *id;
	struct strbuf input; /* a line for each request with a piece of the order */
	int64_t pieces;
	bool started;
	bool delivered;		       /* the client has been sent the end of the result */
	struct subprocess *subprocess; /* NULL: it is not running */
	struct timer *idle;
	char *answer; /* NULL: see `failure` */
	size_t answer_size;
	struct failure failure;
};

static void transfer_free(void *value)
{
	struct transfer *transfer = value;

	subprocess_free(transfer->subprocess);
	timer_free(transfer->idle);
	failure_clear(&transfer->failure);
	strbuf_clear(&transfer->input);
	free(transfer->answer);
	free(transfer->id);
	free(transfer);
}

static void on_idle(void *userdata)
{
	const struct transfer *transfer = userdata;

	transfer_free(map_remove(&transfer->timerd->transfers, transfer->id));
}

static void refuse_size(struct transfer *transfer, const char *what)
{
	failure_set(&transfer->failure, FAILURE_TOO_LARGE, "run the command on a machine",
		    "the %s exceeds %u MB", what, OFFSITE_TASK_MAX_BYTES >> 20);
}

static void on_end(int status, const char *output, void *userdata)
{
	struct transfer *transfer = userdata;

	if (status == 0)
		transfer->answer = subprocess_answer(transfer->subprocess, OFFSITE_TASK_MAX_BYTES);
	if (transfer->answer)
		transfer->answer_size = strlen(transfer->answer);
	else if (status == 0)
		refuse_size(transfer, "answer");
	else
		failure_set(&transfer->failure, FAILURE_FAILED, NEXT_REPEAT,
			    "ployzctl has ended on machine %s: %s", transfer->timerd->machine,
			    *output ? output : "it was killed");
	subprocess_free(steal(transfer->subprocess));
}

static struct transfer *transfer_new(struct timerd *timerd, const char *id)
{
	struct transfer *transfer = xcalloc(1, sizeof(*transfer));

	transfer->timerd = timerd;
	transfer->id = xstrdup(id);
	transfer->idle = timer_new(timerd->loop, on_idle, transfer);
	map_put(&timerd->transfers, transfer->id, transfer);
	return transfer;
}

/* The last piece starts ployzctl. */
static void take_piece(struct transfer *transfer, const struct offsite_task *request)
{
	_cleanup_free_ char *line = codec_print(&offsite_task_schema, request);

	if (transfer->input.size + strlen(line) >= OFFSITE_TASK_MAX_BYTES) {
		refuse_size(transfer, "order");
		return;
	}
	strbuf_printf(&transfer->input, "%s\n", line);
	transfer->pieces++;
	if (request->more)
		return;
	transfer->started = true;
	transfer->subprocess =
		command_ask(transfer->timerd, (char *const[]){ "offsite", "task", NULL },
			    transfer->input.text, OFFSITE_RUN_USEC, on_end, transfer);
	strbuf_clear(&transfer->input);
}

/* A backup of many small volumes would reach the limit if delivered tasks counted. */
static size_t count_open(const struct timerd *timerd)
{
	size_t count = 0;

	for (struct map_item *i = NULL; (i = map_next(&timerd->transfers, i));) {
		const struct transfer *transfer = i->value;

		count += !transfer->delivered;
	}
	return count;
}

/* FAILURE_NOT_READY means that the client must do the work itself. */
static int check_start(const struct timerd *timerd, const struct offsite_task *request,
		       struct failure *failure)
{
	_cleanup_(operator_record_freep) struct operator_record *scopes =
		schedule_scopes((char *const[]){ EVERY_NAMESPACE, SYSTEM_NAMESPACE, NULL }, true);

	if (!request->order || request->order->version != 1)
		return failure_set(failure, FAILURE_NOT_FOUND, NEXT_REPEAT,
				   "timerd on machine %s has restarted", timerd->machine);
	if (count_open(timerd) >= TRANSFERS_MAX)
		return failure_set(failure, FAILURE_REFUSED, NEXT_REPEAT,
				   "timerd on machine %s has %d other tasks", timerd->machine,
				   TRANSFERS_MAX);
	return follow_may_act(timerd, scopes, failure) ? 0 : -EPERM;
}

/* A piece of the answer ends between two characters of UTF-8. */
static void send_progress(struct bus_call *call, struct transfer *transfer, size_t offset)
{
	const size_t start = MIN2(offset, transfer->answer_size);
	size_t end = MIN2(start + ANSWER_PIECE_BYTES, transfer->answer_size);
	_cleanup_free_ char *piece = NULL;
	struct utsname names = { .nodename = "" };

	if (transfer->answer) {
		while (((unsigned char)transfer->answer[end] & 0xc0) == 0x80)
			end++;
		piece = str_valid(transfer->answer + start, end - start);
		transfer->delivered = end == transfer->answer_size;
	}
	uname(&names);
	bus_call_ok(call, &(struct offsite_progress){ names.nodename, piece,
						      end < transfer->answer_size });
}

void offsite_task(struct bus_call *call, void *object, void *userdata)
{
	const struct offsite_task *request = object;
	struct timerd *timerd = userdata;
	struct transfer *transfer = map_get(&timerd->transfers, request->id);
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (!transfer && check_start(timerd, request, &failure) < 0) {
		bus_call_fail(call, &failure);
		return;
	}
	if (!transfer)
		transfer = transfer_new(timerd, request->id);
	timer_arm(transfer->idle, OFFSITE_TASK_IDLE_USEC);
	if (request->order && !transfer->started && request->order->version == transfer->pieces + 1)
		take_piece(transfer, request);
	if (request->stop && transfer->subprocess)
		subprocess_stop(transfer->subprocess, OFFSITE_TASK_IDLE_USEC);
	if (failure_is_set(&transfer->failure)) {
		transfer->delivered = true;
		bus_call_fail(call, &transfer->failure);
		return;
	}
	send_progress(call, transfer, (size_t)request->offset);
}

void offsite_clear(struct timerd *timerd)
{
	map_clear(&timerd->transfers, transfer_free);
}
