/* Writes the durable status record of a deploy and publishes its transient progress events. */
#include "leased/leased.h"

#define MESSAGE_PHASE "8f3f0a7f6a5d4f1e9d9a2f6b0f6e7c11"

/* Only one write of the record is pending at a time; later changes are included in the next
 * write. */
struct record_writer {
	struct execution *execution;
	struct bus_request *request;
	struct timer *retry_timer;
	struct reclaim *reclaim; /* runs while the final record is written */
	struct timer *reclaim_timer;
	bool reclaiming;
	bool settled; /* the final record is stored, or this writer has given up */
	bool dirty;
	bool final;	/* the outcome is reported once this record is stored */
	bool repeating; /* a failure to store the record has been logged */
	unsigned tries; /* failed attempts to write the final record */
};

static void send(void *userdata);

void record_report(struct execution *execution)
{
	const struct record_writer *writer = execution->writer;
	const struct rollout *r = execution->rollout;

	if (execution->reported || !r->ended || !writer->settled || writer->reclaiming)
		return;
	progress_send_end(execution->leased, r->record, r->now_usec - r->began_usec);
	execution->reported = true;
}

static void settle(struct record_writer *writer)
{
	writer->settled = true;
	deferred_schedule(writer->execution->poll);
}

/* Without progress, ployzctl would read the final record and exit before the compaction ends. */
static void on_reclaiming(void *userdata)
{
	struct record_writer *writer = userdata;
	const char *stream = reclaim_stream(writer->reclaim);

	if (stream)
		rollout_note(writer->execution->rollout, "%s nearly full; compacting the store",
			     stream);
	timer_arm(writer->reclaim_timer, REPEAT_USEC);
}

static void on_reclaimed(const char *report, void *userdata)
{
	struct record_writer *writer = userdata;

	timer_disarm(writer->reclaim_timer);
	if (report)
		rollout_note(writer->execution->rollout, "%s", report);
	writer->reclaiming = false;
	deferred_schedule(writer->execution->poll);
}

static void make_room(struct record_writer *writer)
{
	struct leased *leased = writer->execution->leased;

	writer->reclaiming = true;
	writer->reclaim = reclaim_start(leased, false, on_reclaimed, writer);
	writer->reclaim_timer = timer_new(leased->daemon->loop, on_reclaiming, writer);
	timer_arm(writer->reclaim_timer, REPEAT_USEC);
}

static void repeat(struct record_writer *writer, const struct failure *why)
{
	if (!writer->repeating)
		log_warning("cannot store the record of deploy %s: %s; retrying",
			    writer->execution->rollout->request->deploy, why->message);
	writer->repeating = true;
	writer->execution->unstored = writer->final && ++writer->tries >= RECORD_TRIES;
	if (writer->execution->unstored)
		settle(writer);
	else
		timer_arm(writer->retry_timer, CAS_REPEAT_USEC);
}

static void on_recorded(enum stream_outcome outcome, _unused_ uint64_t sequence,
			const struct failure *failure, void *userdata)
{
	struct record_writer *writer = userdata;

	writer->request = NULL;
	if (outcome != STREAM_DONE) {
		repeat(writer, failure);
		return;
	}
	writer->repeating = false;
	if (writer->dirty)
		send(writer);
	else if (writer->final)
		settle(writer);
}

struct deploy *record_decode(const struct stream_entry *entry)
{
	void *record = NULL;

	if (entry)
		codec_parse(&deploy_schema, entry->data, entry->size, CODEC_LENIENT, &record, NULL);
	return record;
}

void record_append(struct leased *leased, const struct deploy *record, uint64_t expected,
		   stream_append_fn fn, void *userdata, struct bus_request **ret)
{
	_cleanup_free_ char *subject =
		subject_make(SUBJECT_DEPLOY_STATUS, record->ns, record->deploy);
	_cleanup_free_ char *text = codec_print(&deploy_schema, record);
	const struct stream_append what = {
		.subject = subject,
		.data = text,
		.size = strlen(text),
		.expected = expected,
		.timeout_usec = CAS_STORE_USEC,
	};

	stream_append(leased->daemon->bus, &what, fn, userdata, ret);
}

/* If another holder has closed the record, that outcome is authoritative and is not overwritten. */
static void on_last(const struct failure *failure, const struct stream_entry *entry, void *userdata)
{
	struct record_writer *writer = userdata;
	struct rollout *r = writer->execution->rollout;
	_cleanup_(deploy_freep) struct deploy *last = record_decode(entry);

	writer->request = NULL;
	if (failure) {
		repeat(writer, failure);
		return;
	}
	if (last && deploy_phase_is_end((enum deploy_phase)last->phase)) {
		deploy_free(r->record);
		r->record = steal(last);
		settle(writer);
		return;
	}
	record_append(writer->execution->leased, r->record, entry ? entry->sequence : 0,
		      on_recorded, writer, &writer->request);
}

static void send(void *userdata)
{
	struct record_writer *writer = userdata;
	const struct execution *execution = writer->execution;
	const struct rollout *r = execution->rollout;
	_cleanup_free_ char *subject = NULL;

	writer->dirty = false;
	/* After the lease is lost, the next holder may have finished the clean-up already. */
	if (!writer->final || !r->lost || r->record->phase == DEPLOY_DONE) {
		record_append(execution->leased, r->record, STREAM_ANY, on_recorded, writer,
			      &writer->request);
		return;
	}
	subject = subject_make(SUBJECT_DEPLOY_STATUS, r->ns, r->request->deploy);
	stream_last(execution->leased->daemon->bus, STORE_DOMAIN, STREAM_STATUS, subject,
		    CAS_STORE_USEC, on_last, writer, &writer->request);
}

static int level_of(const struct rollout *r)
{
	return request_is_routine(r->request) ? LOG_DEBUG : LOG_INFO;
}

static void log_phase(const struct rollout *r)
{
	const struct phase_change *change = &r->record->phases[r->record->n_phases - 1];
	const struct log_about about = { .ns = r->ns,
					 .deploy = r->request->deploy,
					 .message_id = MESSAGE_PHASE,
					 .epoch = (uint64_t)r->record->epoch };
	const bool failed = deploy_has_failed(r->record);
	const char *who = failed ? r->record->operator_ : NULL;

	log_write(failed && !r->yielded ? LOG_INFO : level_of(r), &about,
		  "deploy %s of namespace %s%s%s: %s%s%s", r->request->deploy, r->ns,
		  who ? " by " : "", who ? who : "", deploy_phase_names[r->record->phase],
		  change->note ? ": " : "", change->note ? change->note : "");
}

void record_write(struct execution *execution, bool final)
{
	struct record_writer *writer = execution->writer;

	log_phase(execution->rollout);
	if (!writer) {
		writer = execution->writer = xcalloc(1, sizeof(*writer));
		writer->execution = execution;
		writer->retry_timer = timer_new(execution->leased->daemon->loop, send, writer);
	}
	writer->final = final;
	/* A deploy that never held the lease changed nothing, so its outcome is reported but not
	 * stored. */
	if (final && !execution->rollout->record->epoch) {
		settle(writer);
		return;
	}
	if (final)
		make_room(writer);
	/* The records of routine refreshes would push all others out of the store. */
	if (request_is_routine(execution->rollout->request)) {
		if (final)
			settle(writer);
		return;
	}
	writer->dirty = true;
	if (!writer->request && !timer_is_armed(writer->retry_timer))
		send(writer);
}

void record_writer_free(struct record_writer *writer)
{
	if (!writer)
		return;
	bus_request_cancel(writer->request);
	timer_free(writer->retry_timer);
	reclaim_free(writer->reclaim);
	timer_free(writer->reclaim_timer);
	free(writer);
}

/* --- progress: events are published locally; execution.c receives and forwards them */

void progress_send(struct execution *execution, struct progress *progress)
{
	const struct rollout *r = execution->rollout;
	_cleanup_free_ char *now = time_format(time_now_usec());
	const struct log_about about = { .ns = r->ns,
					 .deploy = r->request->deploy,
					 .epoch = (uint64_t)r->record->epoch };

	if (progress->kind == PROGRESS_NOTE)
		log_write(level_of(r), &about, "deploy %s: %s", r->request->deploy,
			  progress->message);
	progress->at = now;
	progress->ns = (char *)r->ns;
	progress->phase = r->record->phase;
	progress->elapsed_ms = (int64_t)((r->now_usec - r->began_usec) / 1000);
	if (!progress->machine)
		progress->machine = (char *)execution->leased->machine;
	readers_publish(execution->leased, r->record, progress);
}

void progress_send_end(struct leased *leased, const struct deploy *record, uint64_t elapsed_usec)
{
	const struct progress end = {
		.kind = PROGRESS_END,
		.at = record->at,
		.machine = (char *)leased->machine,
		.ns = record->ns,
		.slot = -1,
		.phase = record->phase,
		.record = (struct deploy *)record,
		.elapsed_ms = (int64_t)(elapsed_usec / 1000),
	};

	readers_publish(leased, record, &end);
	readers_remove(leased, record->deploy);
}

/* --- other deploys' records */

struct record_closing {
	struct execution *execution;
	LIST_ENTRY(record_closing) link;
	char *deploy, *note;
	enum deploy_phase phase;
	int64_t revision; /* that the log has of the deploy; 0: none */
	struct bus_request *request;
};

static void closing_free(struct record_closing *closing)
{
	LIST_REMOVE(closing, link);
	bus_request_cancel(closing->request);
	free(closing->deploy);
	free(closing->note);
	free(closing);
}

void record_closings_free(struct execution *execution)
{
	while (!LIST_EMPTY(&execution->closings))
		closing_free(LIST_FIRST(&execution->closings));
}

static void on_closed(enum stream_outcome outcome, _unused_ uint64_t sequence,
		      const struct failure *failure, void *userdata)
{
	struct record_closing *closing = userdata;

	closing->request = NULL;
	if (outcome != STREAM_DONE)
		log_info("cannot close the record of deploy %s: %s", closing->deploy,
			 failure->message);
	closing_free(closing);
}

static void change(struct record_closing *closing, struct deploy *record)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct phase_change *change = array_add(record->phases, record->n_phases);

	record->phase = (int)closing->phase;
	free(record->at);
	record->at = time_format(time_now_usec());
	error_free(steal(record->failure));
	if (closing->phase == DEPLOY_FAILED) {
		failure_set(&failure, FAILURE_LEASE_LOST, NULL, "%s", closing->note);
		record->failure = error_from_failure(&failure);
	}
	if (closing->phase == DEPLOY_DONE) {
		record->n_left = 0;
		deploy_clear_effects(record);
	}
	/* An executor that has stopped or lost the store has not recorded its commit. */
	if (closing->revision) {
		record->revision = closing->revision;
		record->changed = true;
		deploy_changes_free(steal(record->changes));
	}
	change->phase = record->phase;
	change->at = xstrdup(record->at);
	change->machine = xstrdup(closing->execution->leased->machine);
	change->note = xstrdup(closing->note);
}

static void on_record(const struct failure *failure, const struct stream_entry *entry,
		      void *userdata)
{
	struct record_closing *closing = userdata;
	struct left *left = NULL;
	size_t n_left = 0;
	_cleanup_(deploy_freep) struct deploy *record = record_decode(entry);

	closing->request = NULL;
	if (failure || !record) {
		closing_free(closing);
		return;
	}
	if (record_is_pending(record)) {
		left = record->left;
		n_left = record->n_left;
		change(closing, record);
		record_append(closing->execution->leased, record, STREAM_ANY, on_closed, closing,
			      &closing->request);
		record->left = left;
		record->n_left = n_left;
	} else {
		closing_free(closing);
	}
}

void record_close(struct execution *execution, const char *deploy, enum deploy_phase phase,
		  const char *note)
{
	_cleanup_free_ char *subject =
		subject_make(SUBJECT_DEPLOY_STATUS, execution->rollout->ns, deploy);
	struct record_closing *closing = xcalloc(1, sizeof(*closing));

	closing->execution = execution;
	closing->deploy = xstrdup(deploy);
	closing->note = xstrdup(note);
	closing->phase = phase;
	closing->revision = head_revision_of(execution->rollout->base, deploy);
	LIST_INSERT_HEAD(&execution->closings, closing, link);
	stream_last(execution->leased->daemon->bus, STORE_DOMAIN, STREAM_STATUS, subject,
		    CAS_STORE_USEC, on_record, closing, &closing->request);
}
