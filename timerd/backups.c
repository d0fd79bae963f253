/* Keeps the record of the last off-site backups in PLOYZ_INTENT, because PLOYZ_STATUS has no
 * mirrors from which `recover` could take it, and lets it expire.
 *
 * In that entry, `serial` counts the changes. Each machine saves the last one that it has seen, and
 * appends it again to a store that was restored from an earlier time. */
#include "timerd/timerd.h"

#include "lib/base/file.h"
#include "lib/model/recovery/offsite.h"

#define ENTRY_MAX_BYTES (1 << 20)
#define ANSWER_USEC (3 * SECOND_USEC) /* a request waits this long for the entry */

struct backups {
	struct timerd *timerd;
	char *path;
	struct offsite_state *known;  /* the newest entry that this machine has seen, or NULL */
	struct offsite_state *wanted; /* what the log still lacks, or NULL */
	uint64_t sequence;	      /* of the log's entry; 0: none */
	uint64_t noted_usec;	      /* when the last status that was noted had been stored */
	struct writer writer;
	bool warned;		     /* of a failure to write `wanted` */
	struct bus_request *request; /* reads the status that an earlier version has left */
	uint64_t read_usec;	     /* when to send that; UINT64_MAX: it was answered */
};

static struct offsite_state *decode(const char *data, size_t size, const char *source)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct offsite_state *state = NULL;

	if (data && codec_parse(&offsite_state_schema, data, size, CODEC_LENIENT, (void **)&state,
				&failure) < 0)
		log_warning("cannot decode %s: %s; the next backup replaces it", source,
			    failure.message);
	return state;
}

struct backups *backups_new(struct timerd *timerd)
{
	struct backups *backups = xcalloc(1, sizeof(*backups));
	_cleanup_free_ char *text = NULL;
	size_t size = 0;
	int r;

	backups->timerd = backups->writer.timerd = timerd;
	backups->path = xasprintf("%s/backups.json", timerd->config->daemon.state);
	r = file_read(backups->path, ENTRY_MAX_BYTES, &text, &size);
	if (r < 0 && r != -ENOENT)
		log_errno(LOG_WARNING, r, "cannot read %s", backups->path);
	backups->known = decode(text, size, backups->path);
	return backups;
}

void backups_free(struct backups *backups)
{
	if (!backups)
		return;
	bus_request_cancel(backups->request);
	write_clear(&backups->writer);
	offsite_state_free(backups->known);
	offsite_state_free(backups->wanted);
	free(backups->path);
	free(backups);
}

/* --- what the log should have */

/* `state` may be NULL. */
static void want(struct backups *backups, const struct offsite_state *state)
{
	offsite_state_free(backups->wanted);
	backups->wanted = codec_copy(&offsite_state_schema, state);
	backups->warned = false;
	deferred_schedule(backups->timerd->advance);
}

bool backups_take(struct backups *backups, const struct stream_entry *entry)
{
	_cleanup_(offsite_state_freep) struct offsite_state *state = NULL;
	int r;

	if (!subject_match(SUBJECT_OFFSITE_SAVED, entry->subject, NULL, NULL))
		return false;
	state = decode(entry->data, entry->size, entry->subject);
	backups->sequence = entry->data ? entry->sequence : 0;
	if (!entry->data)
		backups->read_usec = 0;
	if (!state)
		return true;
	if (offsite_same_repository(backups->known, state) &&
	    backups->known->serial > state->serial) {
		if (!backups->wanted)
			want(backups, backups->known);
		return true;
	}
	if (backups->wanted && backups->wanted->serial <= state->serial)
		want(backups, NULL);
	offsite_state_free(backups->known);
	backups->known = steal(state);
	r = file_write_atomic(backups->path, entry->data, entry->size, 0600);
	if (r < 0)
		log_errno(LOG_WARNING, r, "cannot write %s", backups->path);
	return true;
}

/* Returns the part of the state that describes backups; it borrows everything. */
static struct offsite_state backups_of(const struct offsite_state *state)
{
	return (struct offsite_state){ .repository = state->repository,
				       .since_s = state->since_s,
				       .completed_s = state->completed_s,
				       .saved = state->saved,
				       .n_saved = state->n_saved,
				       .chain = state->chain,
				       .run = (char *)"none" };
}

static bool has_same_backups(const struct offsite_state *a, const struct offsite_state *b)
{
	const struct offsite_state x = backups_of(a), y = backups_of(b);
	_cleanup_free_ char *first = codec_print(&offsite_state_schema, &x);
	_cleanup_free_ char *second = codec_print(&offsite_state_schema, &y);

	return streq(first, second);
}

static void note(struct backups *backups, const struct offsite_state *state)
{
	const struct offsite_state *last = backups->wanted ?: backups->known;
	struct offsite_state next = backups_of(state);

	if (last && !next.chain)
		next.chain = last->chain;
	if (!state->repository ||
	    (last && (backups->wanted || backups->sequence) && has_same_backups(last, &next)))
		return;
	next.serial = last ? last->serial + 1 : 1;
	want(backups, &next);
}

bool backups_record(struct backups *backups, const struct offsite_state *state,
		    uint64_t stored_usec)
{
	if (!projection_is_live(backups->timerd->projection)) {
		backups->read_usec = 0;
		return true;
	}
	if (stored_usec > backups->noted_usec) {
		backups->noted_usec = stored_usec;
		note(backups, state);
	}
	return !backups->wanted || backups->warned || boot_now_usec() > stored_usec + ANSWER_USEC;
}

/* --- the requests */

static void on_status(const struct failure *failure, const struct stream_entry *entry,
		      void *userdata)
{
	struct backups *backups = userdata;
	_cleanup_(offsite_state_freep) struct offsite_state *state =
		entry ? decode(entry->data, entry->size, entry->subject) : NULL;

	backups->request = NULL;
	backups->read_usec = failure ? boot_now_usec() + RENEW_USEC : UINT64_MAX;
	if (failure)
		timer_arm_within(backups->timerd->wake, RENEW_USEC);
	if (!state || backups->wanted)
		return;
	if (!offsite_is_behind(state, backups->known))
		note(backups, state);
	else if (!backups->sequence && state->repository)
		note(backups, backups->known);
}

static void read_status(struct backups *backups)
{
	_cleanup_free_ char *subject = subject_make(SUBJECT_OFFSITE_STATE, NULL, NULL);
	const uint64_t now_usec = boot_now_usec();

	if (now_usec < backups->read_usec)
		timer_arm_within(backups->timerd->wake, backups->read_usec - now_usec);
	else
		stream_last(backups->timerd->daemon->bus, STORE_DOMAIN, STREAM_STATUS, subject,
			    CAS_STORE_USEC, on_status, backups, &backups->request);
}

/* `wanted` stays until the projection has delivered it. */
static void write_wanted(struct backups *backups)
{
	struct writer *writer = &backups->writer;
	struct offsite_state *wanted = backups->wanted;

	if (failure_is_set(&writer->failure) && !writer->conflict && !backups->warned) {
		log_warning("cannot record the off-site backups in the log: %s; retrying",
			    writer->failure.message);
		backups->warned = true;
	}
	if (!write_may_follow(writer) ||
	    (writer->stored && !follow_is_fresh(backups->timerd, writer->ended_usec)))
		return;
	free(wanted->nonce);
	wanted->nonce = id_new();
	write_entry(writer, STREAM_INTENT, subject_make(SUBJECT_OFFSITE_SAVED, NULL, NULL),
		    codec_print(&offsite_state_schema, wanted), wanted->nonce, backups->sequence);
}

void backups_advance(struct backups *backups)
{
	const bool reads = backups->read_usec != UINT64_MAX && !backups->request;

	if ((!backups->wanted && !reads) || !projection_is_live(backups->timerd->projection))
		return;
	if (backups->wanted)
		write_wanted(backups);
	else
		read_status(backups);
}
