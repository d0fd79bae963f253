/* Writes timerd's entries by compare-and-set, and puts what was stored into the timetable. */
#include "timerd/timerd.h"

/* The entries of PLOYZ_INTENT arrive through the projection, in their order. */
static void take_own(const struct writer *writer, uint64_t sequence)
{
	const struct stream_entry entry = { writer->subject, sequence, time_now_usec(),
					    writer->text, strlen(writer->text) };

	follow_take_state(writer->timerd, &entry);
}

static void on_written(enum cas_outcome outcome, uint64_t sequence, const struct failure *failure,
		       void *userdata)
{
	struct writer *writer = userdata;

	writer->stored = outcome == CAS_DONE || outcome == CAS_SUPERSEDED;
	writer->conflict = outcome == CAS_CONFLICT;
	writer->ended_usec = boot_now_usec();
	if (writer->stored)
		take_own(writer, sequence);
	else
		failure_copy(&writer->failure, failure);
	cas_free(steal(writer->cas));
	deferred_schedule(writer->timerd->advance);
}

void write_clear(struct writer *writer)
{
	cas_free(writer->cas);
	free(writer->subject);
	free(writer->text);
	failure_clear(&writer->failure);
	*writer = (struct writer){ .timerd = writer->timerd };
}

void write_entry(struct writer *writer, const char *stream, char *subject, char *text,
		 const char *nonce, uint64_t expected)
{
	const struct cas_options options = { .stream = stream,
					     .key = subject,
					     .text = text,
					     .nonce = nonce,
					     .expected = expected,
					     .deadline_usec = boot_now_usec() + WRITE_USEC };

	write_clear(writer);
	writer->subject = subject;
	writer->text = text;
	writer->begun_usec = boot_now_usec();
	writer->cas = cas_append(writer->timerd->daemon->bus, &options, on_written, NULL, writer);
}

void write_state(struct writer *writer, const struct timetable_row *row,
		 struct schedule_state *state)
{
	_cleanup_free_ char *key = schedule_key(row->name);

	free(state->nonce);
	state->nonce = id_new();
	write_entry(writer, STREAM_STATUS, subject_make(SUBJECT_SCHEDULE_STATE, key, NULL),
		    codec_print(&schedule_state_schema, state), state->nonce, row->state_sequence);
}

void write_record(struct writer *writer, struct schedule_record *record)
{
	const struct timetable_row *row = map_get(&writer->timerd->timetable.rows, record->name);
	_cleanup_free_ char *key = schedule_key(record->name);

	free(record->nonce);
	record->nonce = id_new();
	free(record->at);
	record->at = time_format(time_now_usec());
	write_entry(writer, STREAM_INTENT, subject_make(SUBJECT_SCHEDULE, key, NULL),
		    codec_print(&schedule_record_schema, record), record->nonce,
		    row ? row->stored_sequence : 0);
}

bool write_may_follow(const struct writer *writer)
{
	struct timerd *timerd = writer->timerd;
	const uint64_t since_usec = boot_now_usec() - writer->ended_usec;

	if (writer->cas)
		return false;
	if (!failure_is_set(&writer->failure))
		return true;
	if (!writer->conflict && since_usec < RETRY_USEC) {
		timer_arm_within(timerd->wake, RETRY_USEC - since_usec);
		return false;
	}
	return follow_is_fresh(timerd, writer->ended_usec);
}
