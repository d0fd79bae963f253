/* Reports a deploy's record, and resolves an outcome that was not recorded.
 *
 * The record of a deploy that runs here or ended recently is in memory; other records are read from
 * the status stream. If a record has no final phase and the deploy holds no lease, the first log
 * entry after the deploy's last opening entry determines the outcome. If there is no such entry, a
 * sweep appends one, which fences a late commit. If the record is older than the opening entry, the
 * log is searched for that entry. */
#include "leased/leased.h"
#include "lib/bus/head-decode.h"

struct attaching {
	LIST_ENTRY(attaching) entry;
	struct leased *leased;
	/* NULL once the call has been answered; the outcome is then sent as a progress event. */
	struct bus_call *call;
	struct deploy_request *request; /* the deploy to execute; NULL: attach only */
	char *deploy;
	char *ns; /* namespace named in the request; NULL: any */
	struct deploy *record;
	uint64_t recorded;   /* sequence at which the record was stored */
	uint64_t until_usec; /* deadline for reading the record */
	uint64_t searched;   /* last sequence searched for the opening entry */
	bool found;	     /* the opening entry was found; the next entry decides the outcome */
	char *sweep;	     /* id of the sweep that settles the outcome; NULL: none needed */
	/* The sweep acquired the lease, so the deploy is not running on any machine. */
	bool fenced;
	struct bus_request *reading; /* pending read, or the write of the final record */
	struct timer *retry_timer;
};

static void read_record(void *userdata);

static void attaching_free(struct attaching *a)
{
	LIST_REMOVE(a, entry);
	bus_request_cancelp(&a->reading);
	timer_free(a->retry_timer);
	deploy_request_free(a->request);
	deploy_free(a->record);
	free(a->deploy);
	free(a->ns);
	free(a->sweep);
	free(a);
}

/* Unanswered calls are freed with the bus. */
void attachings_free(struct leased *leased)
{
	while (!LIST_EMPTY(&leased->attachings))
		attaching_free(LIST_FIRST(&leased->attachings));
}

static struct attaching *attaching_new(struct leased *leased, struct bus_call *call,
				       const char *deploy, const char *ns)
{
	struct attaching *a = xcalloc(1, sizeof(*a));

	a->leased = leased;
	a->call = call;
	a->deploy = xstrdup(deploy);
	a->ns = xstrdup(ns);
	a->until_usec = boot_now_usec() + RECOGNISE_USEC;
	a->retry_timer = timer_new(leased->daemon->loop, read_record, a);
	LIST_INSERT_HEAD(&leased->attachings, a, entry);
	return a;
}

static void answer(struct attaching *a)
{
	const struct deploy_accepted accepted = { a->record->deploy, a->record };

	if (a->call)
		bus_call_ok(steal(a->call), &accepted);
}

static void report_end(struct attaching *a)
{
	answer(a);
	progress_send_end(a->leased, a->record, 0);
	attaching_free(a);
}

static void fail(struct attaching *a, const struct failure *failure)
{
	if (a->call)
		bus_call_fail(steal(a->call), failure);
	attaching_free(a);
}

/* The record may have changed since it was read, because the leased that executes the deploy writes
 * the final record after releasing the lease. In that case the record is read again. */
static void on_concluded(enum stream_outcome outcome, _unused_ uint64_t sequence,
			 const struct failure *failure, void *userdata)
{
	struct attaching *a = userdata;

	a->reading = NULL;
	if (outcome == STREAM_CONFLICT) {
		free(steal(a->sweep));
		a->fenced = false;
		read_record(a);
		return;
	}
	/* The next attach resolves the outcome again. */
	if (outcome != STREAM_DONE)
		log_warning("cannot store the outcome of deploy %s: %s; run `ployzctl deploy "
			    "attach %s` to retry",
			    a->deploy, failure->message, a->deploy);
	report_end(a);
}

/* Stores the final record, then reports the outcome. */
static void conclude(struct attaching *a)
{
	struct phase_change *change = array_add(a->record->phases, a->record->n_phases);

	free(a->record->at);
	a->record->at = time_format(time_now_usec());
	change->phase = a->record->phase;
	change->at = xstrdup(a->record->at);
	change->machine = xstrdup(a->leased->machine);
	change->note = xstrdup(a->record->failure ? a->record->failure->message : NULL);
	record_append(a->leased, a->record, a->recorded, on_concluded, a, &a->reading);
}

static void read_next(struct attaching *a);

static void on_swept(struct execution *execution)
{
	const struct deploy *record = execution->rollout->record;
	struct attaching *a, *next;

	for (a = LIST_FIRST(&execution->leased->attachings); a; a = next) {
		next = LIST_NEXT(a, entry);
		if (!streq(a->sweep, record->deploy))
			continue;
		a->fenced = record->epoch > 0;
		read_next(a);
	}
}

/* Returns the id of a sweep that another request has started for this deploy, or NULL. */
static const char *sweep_of(const struct leased *leased, const char *deploy)
{
	const struct attaching *a;

	LIST_FOREACH (a, &leased->attachings, entry)
		if (a->sweep && !a->reading && streq(a->deploy, deploy))
			return a->sweep;
	return NULL;
}

static void sweep(struct attaching *a)
{
	const char *other = sweep_of(a->leased, a->deploy);
	struct deploy_request request = {
		.ns = a->record->ns,
		.verb = (char *)VERB_SWEEP,
		.operator_ = a->record->operator_,
		.why = (char *)"resolve an unknown outcome",
		.plan_seq = -1,
	};

	a->record->phase = DEPLOY_UNKNOWN;
	answer(a);
	a->sweep = other ? xstrdup(other) : id_new();
	if (other)
		return;
	request.deploy = a->sweep;
	execution_new(a->leased, &request)->done = on_swept;
}

/* Returns false if the entry is the deploy's opening entry or precedes it; the caller then reads
 * the next entry. */
static bool take_entry(struct attaching *a, const struct head *head, uint64_t sequence)
{
	bool own = streq(head->writer, a->deploy);

	if (own && head->open) {
		a->record->opened = (int64_t)sequence;
		a->found = true;
		return false;
	}
	if (!own && !a->record->opened) {
		a->searched = sequence;
		return false;
	}
	return true;
}

/* Handles a missing opening entry: the stream keeps only a limited number of entries, and a
 * re-created store lacks the old ones. */
static void entries_gone(struct attaching *a)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *hint = xasprintf(
		"run `ployzctl ns history %s` to list the stored revisions", a->record->ns);

	failure_set(&failure, FAILURE_UNKNOWN, hint,
		    "cannot determine whether deploy %s committed: its opening entry (entry %lld "
		    "of namespace %s) has been dropped from the store",
		    a->deploy, (long long)a->record->opened, a->record->ns);
	log_warning("%s", failure.message);
	fail(a, &failure);
}

/* Leaves the outcome unknown, because the entry may be the deploy's opening entry or its commit. */
static void fail_undecodable(struct attaching *a, const struct stream_entry *entry)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	failure_set(&failure, FAILURE_UNKNOWN,
		    "check that all programs of this cluster have the same version",
		    "cannot resolve the outcome of deploy %s: entry %llu on %s cannot be decoded",
		    a->deploy, (unsigned long long)entry->sequence, entry->subject);
	log_warning("%s", failure.message);
	fail(a, &failure);
}

static void on_next(const struct failure *failure, const struct stream_entry *entry, void *userdata)
{
	struct attaching *a = userdata;
	_cleanup_(head_freep) struct head *head = NULL;

	a->reading = NULL;
	if (failure) {
		fail(a, failure);
		return;
	}
	if (entry && head_decode(entry->subject, entry->data, entry->size, &head, NULL) < 0) {
		fail_undecodable(a, entry);
		return;
	}
	if (entry && !take_entry(a, head, entry->sequence)) {
		read_next(a);
	} else if (entry && a->record->opened && !a->found) {
		entries_gone(a);
	} else if (record_resolve(a->record, head, entry ? entry->sequence : 0)) {
		conclude(a);
	} else if (!a->sweep) {
		sweep(a);
	} else if (!a->record->opened && a->fenced) {
		record_unopened(a->record);
		conclude(a);
	} else {
		log_warning("cannot resolve the outcome of deploy %s: %s", a->deploy,
			    a->fenced ? "its opening entry is still the last entry in the log"
				      : "another deploy holds the lease of its namespace");
		attaching_free(a);
	}
}

static void read_next(struct attaching *a)
{
	_cleanup_free_ char *subject = subject_make(SUBJECT_NAMESPACE, a->record->ns, NULL);
	uint64_t opened = (uint64_t)a->record->opened;
	uint64_t from = a->found ? opened + 1 : MAX2(opened, a->searched + 1);

	stream_next(a->leased->daemon->bus, STORE_DOMAIN, STREAM_INTENT, subject, from,
		    CAS_STORE_USEC, on_next, a, &a->reading);
}

/* Whether leased on another machine is executing the deploy. Local deploys are found in memory. */
static bool is_executed(const struct attaching *a)
{
	const struct lease_seen *seen = map_get(lease_watch_all(a->leased->watch), a->record->ns);

	return seen && seen->lease->state == LEASE_HELD && streq(seen->lease->deploy, a->deploy) &&
	       !streq(seen->lease->machine, a->leased->machine) &&
	       lease_watch_quiet(a->leased->watch, a->record->ns, seen->revision) < LEASE_TERM_USEC;
}

static void take_record(struct attaching *a)
{
	bool open = !deploy_phase_is_end((enum deploy_phase)a->record->phase) ||
		    a->record->phase == DEPLOY_UNKNOWN;

	if (!open && !a->call) {
		report_end(a);
	} else if (!open || is_executed(a)) {
		answer(a);
		attaching_free(a);
	} else {
		read_next(a);
	}
}

/* Executes the request, unless another request with the same deploy id arrived while the record was
 * being read. */
static void execute(struct attaching *a)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const struct deploy *record = execution_record(a->leased, a->deploy);

	if (!record) {
		struct rollout *rollout = execution_new(a->leased, a->request)->rollout;

		rollout->signer =
			codec_copy(&operator_record_schema, bus_call_signer(a->call)->record);
		record = rollout->record;
	}
	if (record_check_namespace(record, a->ns, &failure) < 0) {
		fail(a, &failure);
		return;
	}
	a->record = codec_copy(&deploy_schema, record);
	answer(a);
	attaching_free(a);
}

/* Whether a request to execute the deploy is waiting for the store, or has begun to execute while
 * the record was being read. */
static bool is_submitted(const struct attaching *a)
{
	const struct deploy *record = execution_record(a->leased, a->deploy);
	const struct attaching *other;

	LIST_FOREACH (other, &a->leased->attachings, entry)
		if (other->request && streq(other->deploy, a->deploy))
			return true;
	return record && record->phase != DEPLOY_UNKNOWN;
}

static void on_record(const struct failure *failure, const struct stream_entry *entry,
		      void *userdata)
{
	struct attaching *a = userdata;
	_cleanup_(failure_clear) struct failure broken = FAILURE_INIT;
	void *record = NULL;

	a->reading = NULL;
	if (failure) {
		if (boot_now_usec() < a->until_usec)
			timer_arm(a->retry_timer, CAS_REPEAT_USEC);
		else
			fail(a, failure);
		return;
	}
	if (!entry && a->request) {
		execute(a);
		return;
	}
	/* An answer without a record makes the client ask again. */
	if (!entry && a->call && is_submitted(a)) {
		bus_call_ok(steal(a->call), &(struct deploy_accepted){ .deploy = a->deploy });
		attaching_free(a);
		return;
	}
	if (!entry)
		failure_set(&broken, FAILURE_NOT_FOUND,
			    "run `ployzctl deploy ls` to list the deploys",
			    "cannot attach to deploy %s: the store has no record of it", a->deploy);
	else
		codec_parse(&deploy_schema, entry->data, entry->size, CODEC_LENIENT, &record,
			    &broken);
	deploy_free(a->record);
	a->record = record;
	a->recorded = entry ? entry->sequence : 0;
	a->searched = 0;
	a->found = false;
	if (!record || record_check_namespace(record, a->ns, &broken) < 0)
		fail(a, &broken);
	else
		take_record(a);
}

static void read_record(void *userdata)
{
	struct attaching *a = userdata;
	_cleanup_free_ char *subject = subject_make(SUBJECT_DEPLOY_STATUS, "*", a->deploy);

	stream_last(a->leased->daemon->bus, STORE_DOMAIN, STREAM_STATUS, subject, CAS_STORE_USEC,
		    on_record, a, &a->reading);
}

void attach_serve(struct leased *leased, struct bus_call *call, const struct deploy_ref *ref)
{
	read_record(attaching_new(leased, call, ref->deploy, ref->ns));
}

void attach_or_execute(struct leased *leased, struct bus_call *call,
		       const struct deploy_request *request)
{
	struct attaching *a =
		attaching_new(leased, call, request->deploy, request_namespace(request));

	a->request = codec_copy(&deploy_request_schema, request);
	read_record(a);
}
