/* Checks the signature and the scope of each operator's request before it is served. */
#include "lib/daemon/guard.h"

#include <errno.h>
#include <sys/queue.h>

#include "lib/base/log.h"
#include "lib/base/str.h"
#include "lib/bus/bus-private.h"
#include "lib/bus/scope.h"
#include "lib/crypto/challenge.h"
#include "lib/crypto/signature.h"
#include "lib/model/cluster/schedule.h"
#include "lib/model/rules/protection.h"
#include "lib/store/stream.h"

/* Time limit for reading a record. A read from the store and a second read from the local mirror
 * together fit within ployzctl's timeout. */
#define RECORD_USEC 1000000ull
#define OPERATOR_INBOX "_INBOX." USER_OPERATOR "."
#define UNSIGNED_HINT                                                   \
	"use a context with an operator's key (--context), or run the " \
	"command as root on a machine that got an operator from `ployzctl init NAME` or a join"
#define GRANT_HINT "run `ployzctl operator grant %s` on a machine that has one"
/* Time limit for meshd's check of the store, which takes at most 3 s. */
#define STORE_CHECK_USEC 3500000ull
/* Limits on the number and total size of the requests that are being checked. Reading an operator's
 * record from the store may take seconds. */
#define CHECKS_MAX 1024
#define CHECKS_MAX_BYTES (4 * 1024 * 1024)
#define EARLY_CHECKS_MAX 64 /* with more checks than this, no record is read early */

/* A signed request that is waiting for the operator's record to be read. */
struct checking {
	LIST_ENTRY(checking) entry;
	struct guard *guard;
	struct bus_call *call;		/* NULL: the client is still signing the challenge */
	struct timer *expiry;		/* set until then */
	struct operator_record *record; /* if it has arrived before the call */
	struct bus_request *request;
	char *operator_, *challenge, *reply, *text, *signature;
	char *schedule; /* whose run has sent the request, or NULL */
	char *creator;	/* of that schedule, once it has been read */
	size_t size;	/* size of the request */
	bool absent;	/* the store has no such record */
	bool mirror;	/* the record is being read from the local mirror */
};
struct guard {
	struct bus *bus;
	char *machine;
	struct challenges challenges;
	LIST_HEAD(, checking) all;
	int count;
	size_t bytes;
	guard_local_fn local; /* may be NULL */
	void *userdata;
	const enum subject_id *writers; /* see guard_check_store(); may be NULL */
};

static void checking_free(struct checking *c)
{
	LIST_REMOVE(c, entry);
	c->guard->count--;
	c->guard->bytes -= c->size;
	bus_request_cancel(c->request);
	timer_free(c->expiry);
	operator_record_free(c->record);
	free(c->operator_);
	free(c->challenge);
	free(c->reply);
	free(c->text);
	free(c->signature);
	free(c->schedule);
	free(c->creator);
	free(c);
}

static const char *verb_of(const struct bus_call *call)
{
	return subject_verb(bus_call_subject(call));
}

/* Refuses the request and sends the current challenge. A legitimate client (on its first request,
 * or after being idle) signs the request again; a replayed request cannot be re-signed. */
static void refuse_outdated(struct guard *guard, struct bus_call *call, const char *operator_,
			    const char *challenge)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	failure_set(&failure, FAILURE_REFUSED, "repeat the command",
		    "cannot authorise request %s: its signature has expired, or the daemon was "
		    "restarted",
		    verb_of(call));
	log_write(streq(challenge, CHALLENGE_NONE) ? LOG_DEBUG : LOG_INFO, NULL,
		  "cannot authorise request %s from operator %s: the challenge is not current; "
		  "sending a new one",
		  verb_of(call), operator_);
	failure.cause = CAUSE_UNAUTHORISED;
	bus_call_challenge(call, challenge_current(&guard->challenges, boot_now_usec()), &failure);
}

static void refuse_unsigned(struct guard *guard, struct bus_call *call)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	failure_set(&failure, FAILURE_REFUSED, UNSIGNED_HINT,
		    "cannot authorise request %s: it is not signed by an operator", verb_of(call));
	log_warning("refused %s from an unknown operator: the request is not signed",
		    verb_of(call));
	failure.cause = CAUSE_UNAUTHORISED;
	bus_call_challenge(call, challenge_current(&guard->challenges, boot_now_usec()), &failure);
}

static void refuse_overloaded(const struct guard *guard, struct bus_call *call)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	failure_set(&failure, FAILURE_REFUSED, "repeat the command",
		    "cannot authorise request %s: %d other requests (%zu bytes) are still being "
		    "checked",
		    verb_of(call), guard->count, guard->bytes);
	failure.cause = CAUSE_UNAUTHORISED;
	bus_call_fail(call, &failure);
}

/* --- checking a request against the operator's record */

static int check(struct checking *c, const struct operator_record *record, uint64_t now_usec,
		 struct failure *failure)
{
	/* The machine's own operator needs a grant if it has no record, or has a new key. */
	_cleanup_free_ char *grant =
		streq(c->operator_, c->guard->machine) ? xasprintf(GRANT_HINT, c->operator_) : NULL;

	if (!operator_key(record) && grant)
		return failure_set(failure, FAILURE_REFUSED, grant,
				   "cannot authorise request %s: machine %s has no operator",
				   verb_of(c->call), c->operator_);
	if (!operator_key(record))
		return failure_set(failure, FAILURE_REFUSED,
				   "run `ployzctl operator ls` to list the operators",
				   "cannot authorise request %s: operator %s does not exist",
				   verb_of(c->call), c->operator_);
	if (!signature_valid(operator_key(record), c->text, c->signature))
		return failure_set(failure, FAILURE_REFUSED, grant ? grant : UNSIGNED_HINT,
				   "cannot authorise request %s: the signature does not match the "
				   "key of operator %s",
				   verb_of(c->call), c->operator_);
	if (!challenge_accept(&c->guard->challenges, c->challenge, c->reply, now_usec))
		return failure_set(
			failure, FAILURE_REFUSED, "repeat the command",
			"cannot authorise request %s: the same request was already accepted",
			verb_of(c->call));
	return scope_check(record, bus_call_subject(c->call), bus_call_request(c->call), failure);
}

static bool writes_store(const struct checking *c)
{
	for (const enum subject_id *id = c->guard->writers; id && *id != SUBJECT_COUNT; id++)
		if (*id == bus_call_subject(c->call))
			return true;
	return false;
}

/* Only a refusal stops the request, because a daemon can work without meshd. */
static void on_store_checked(const struct failure *failure, _unused_ void *answer, void *userdata)
{
	struct checking *c = userdata;
	struct bus_call *call = c->call;

	c->request = NULL;
	checking_free(c);
	if (failure && failure->code == FAILURE_REFUSED)
		bus_call_fail(call, failure);
	else
		bus_call_serve(call);
}

/* Ends the check. `name` is what the log will show as the operator. */
static void conclude(struct checking *c, const char *name, struct failure *failure)
{
	const struct deadline deadline = bus_call_deadline(c->call);
	struct bus_call *call = c->call;

	if (failure_is_set(failure)) {
		if (failure->code == FAILURE_REFUSED)
			failure->cause = CAUSE_UNAUTHORISED;
		checking_free(c);
		bus_call_fail(call, failure);
		return;
	}
	bus_call_signer(call)->creator = steal(c->creator);
	scope_sign_request(bus_call_subject(call), bus_call_request(call), name);
	if (writes_store(c))
		bus_ask(c->guard->bus, SUBJECT_STORE_CHECK, c->guard->machine, NULL,
			deadline_left_usec(&deadline, STORE_CHECK_USEC, boot_now_usec()),
			on_store_checked, c, &c->request);
	else
		on_store_checked(NULL, NULL, c);
}

/* --- the requests of a schedule need the scopes of the signer, of the schedule and of its creator
 */

static void conclude_with(struct checking *c, const struct operator_record *scopes)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *name = NULL;

	if (c->creator)
		name = xasprintf("schedule %s of %s (run by %s)", c->schedule, c->creator,
				 c->operator_);
	else
		name = xasprintf("job %s (run by %s)", c->schedule, c->operator_);
	scope_check(scopes, bus_call_subject(c->call), bus_call_request(c->call), &failure);
	conclude(c, name, &failure);
}

static void refuse_schedule(struct checking *c, const struct failure *unread, const char *missing)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *hint = xasprintf("run `ployzctl schedule show %s`", c->schedule);

	if (unread)
		failure_set(&failure, FAILURE_NO_QUORUM, NEXT_STATUS,
			    "cannot authorise request %s of schedule %s: %s", verb_of(c->call),
			    c->schedule, unread->message);
	else
		failure_set(&failure, FAILURE_REFUSED, hint,
			    "cannot authorise request %s of schedule %s: %s was removed",
			    verb_of(c->call), c->schedule, missing);
	conclude(c, NULL, &failure);
}

static void on_creator(const struct failure *failure, const struct stream_entry *entry,
		       void *userdata)
{
	struct checking *c = userdata;
	_cleanup_(operator_record_freep) struct operator_record *record = NULL;

	c->request = NULL;
	if (entry)
		codec_parse(&operator_record_schema, entry->data, entry->size, CODEC_LENIENT,
			    (void **)&record, NULL);
	if (operator_key(record))
		conclude_with(c, record);
	else
		refuse_schedule(c, failure, "the operator who created it");
}

static void on_schedule(const struct failure *failure, const struct stream_entry *entry,
			void *userdata)
{
	struct checking *c = userdata;
	_cleanup_(schedule_record_freep) struct schedule_record *record = NULL;
	_cleanup_(operator_record_freep) struct operator_record *scopes = NULL;
	_cleanup_(failure_clear) struct failure refusal = FAILURE_INIT;
	_cleanup_free_ char *subject = NULL;

	c->request = NULL;
	if (entry)
		codec_parse(&schedule_record_schema, entry->data, entry->size, CODEC_LENIENT,
			    (void **)&record, NULL);
	if (!record || !record->command || !record->creator || !name_valid(record->creator)) {
		refuse_schedule(c, failure, "it");
		return;
	}
	scopes = schedule_scopes(record->namespaces, record->cluster);
	scopes->name = xasprintf("%s in schedule %s", record->creator, c->schedule);
	if (scope_check(scopes, bus_call_subject(c->call), bus_call_request(c->call), &refusal) <
	    0) {
		conclude(c, NULL, &refusal);
		return;
	}
	if (protection_includes(record)) {
		_cleanup_free_ char *name =
			xasprintf("schedule %s (run by %s)", c->schedule, c->operator_);

		c->creator = xstrdup(c->operator_); /* so only the signer can lose its rights */
		conclude(c, name, &refusal);
		return;
	}
	c->creator = xstrdup(record->creator);
	subject = subject_make(SUBJECT_OPERATOR, c->creator, NULL);
	stream_last(c->guard->bus, STORE_DOMAIN, STREAM_INTENT, subject, RECORD_USEC, on_creator, c,
		    &c->request);
}

/* A job belongs to a revision, and has the scope of its namespace. */
static void check_job(struct checking *c)
{
	_cleanup_free_ char *ns = xstrndup(c->schedule, strcspn(c->schedule, "/"));
	_cleanup_(operator_record_freep) struct operator_record *scopes =
		schedule_scopes((char *const[]){ ns, NULL }, false);

	scopes->name = xstrdup(c->schedule);
	conclude_with(c, scopes);
}

static void decide(struct checking *c, const struct operator_record *record)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *subject = NULL;
	const uint64_t now_usec = boot_now_usec();

	/* The challenge may have expired while the record was being read. */
	if (!challenge_known(&c->guard->challenges, c->challenge, now_usec)) {
		refuse_outdated(c->guard, c->call, c->operator_, c->challenge);
		checking_free(c);
		return;
	}
	*bus_call_signer(c->call) =
		(struct bus_signer){ .operator_ = xstrdup(c->operator_),
				     .key = xstrdup(operator_key(record)),
				     .record = codec_copy(&operator_record_schema, record) };
	if (check(c, record, now_usec, &failure) < 0 || !c->schedule) {
		conclude(c, c->operator_, &failure);
	} else if (schedule_is_job(c->schedule)) {
		check_job(c);
	} else {
		subject = subject_make(SUBJECT_SCHEDULE, c->schedule, NULL);
		stream_last(c->guard->bus, STORE_DOMAIN, STREAM_INTENT, subject, RECORD_USEC,
			    on_schedule, c, &c->request);
	}
}

/* --- reading the operator's record */

static void read_record(struct checking *c);

static void not_read(struct checking *c, const struct failure *why)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	failure_set(&failure, FAILURE_NO_QUORUM, NEXT_STATUS,
		    "cannot authorise request %s: cannot read the record of operator %s: %s",
		    verb_of(c->call), c->operator_, why->message);
	log_warning("%s", failure.message);
	bus_call_fail(c->call, &failure);
	checking_free(c);
}

/* Falls back to the local mirror: a store that has lost entries may no longer have the records of
 * the operators who must run `ployzctl store accept`. */
static void on_record(const struct failure *failure, const struct stream_entry *entry,
		      void *userdata)
{
	struct checking *c = userdata;
	_cleanup_(failure_clear) struct failure why = FAILURE_INIT;
	struct guard *guard = c->guard;
	void *record = NULL;

	c->request = NULL;
	if (!c->call) {
		if (entry)
			codec_parse(&operator_record_schema, entry->data, entry->size,
				    CODEC_LENIENT, (void **)&c->record, NULL);
		return;
	}
	if (!entry && !c->mirror) {
		c->absent = !failure;
		c->mirror = true;
		read_record(c);
		return;
	}
	if (!entry && guard->local)
		record = guard->local(c->operator_, guard->userdata);
	if (failure && !record && !c->absent) {
		not_read(c, failure);
		return;
	}
	if (entry && codec_parse(&operator_record_schema, entry->data, entry->size, CODEC_LENIENT,
				 &record, &why) < 0) {
		not_read(c, &why);
		return;
	}
	decide(c, record);
	operator_record_free(record);
}

static void read_record(struct checking *c)
{
	_cleanup_free_ char *subject = subject_make(SUBJECT_OPERATOR, c->operator_, NULL);

	stream_last(c->guard->bus, c->mirror ? c->guard->machine : STORE_DOMAIN, STREAM_INTENT,
		    subject, RECORD_USEC, on_record, c, &c->request);
}

/* --- incoming requests */

static struct checking *checking_new(struct guard *guard, const struct signed_request *request)
{
	struct checking *c = xcalloc(1, sizeof(*c));

	guard->count++;
	c->guard = guard;
	c->operator_ = xstrdup(request->operator_);
	c->reply = xstrdup(request->reply);
	LIST_INSERT_HEAD(&guard->all, c, entry);
	return c;
}

/* These go to every machine, change nothing, and disclose no secret or output. */
static bool is_listing(const struct bus_call *call)
{
	const enum subject_id subject = bus_call_subject(call);

	return subject == SUBJECT_AGENT_LIST || subject == SUBJECT_COPY_LIST ||
	       subject == SUBJECT_IMAGE_LIST || subject == SUBJECT_ROUTED_ROUTES;
}

static void on_expiry(void *userdata)
{
	checking_free(userdata);
}

/* Reads the record while the challenge travels. It serves only the repetition of this request, and
 * only for as long as the read itself could have taken. */
static void read_early(struct guard *guard, const struct signed_request *request)
{
	struct checking *c = checking_new(guard, request);

	c->expiry = timer_new(bus_loop(guard->bus), on_expiry, c);
	timer_arm(c->expiry, RECORD_USEC);
	read_record(c);
}

static struct checking *find_early(const struct guard *guard, const struct signed_request *request)
{
	struct checking *c;

	LIST_FOREACH (c, &guard->all, entry)
		if (!c->call && streq(c->reply, request->reply) &&
		    streq(c->operator_, request->operator_))
			return c;
	return NULL;
}

static void check_signed(struct guard *guard, struct bus_call *call,
			 const struct bus_message *message)
{
	const struct signed_request request = {
		.operator_ = bus_header(message, HEADER_OPERATOR),
		.challenge = bus_header(message, HEADER_CHALLENGE),
		.subject = message->subject,
		.reply = message->reply,
		.data = message->data,
		.size = message->size,
		.schedule = bus_header(message, HEADER_SCHEDULE),
	};
	const char *signature = bus_header(message, HEADER_SIGNATURE);
	struct checking *c;

	if (!request.operator_ || !name_valid(request.operator_) || !signature ||
	    !request.challenge || !request.reply ||
	    (request.schedule && !schedule_name_valid(request.schedule))) {
		refuse_unsigned(guard, call);
		return;
	}
	if (!challenge_known(&guard->challenges, request.challenge, boot_now_usec())) {
		if (is_listing(call) && guard->count < EARLY_CHECKS_MAX)
			read_early(guard, &request);
		refuse_outdated(guard, call, request.operator_, request.challenge);
		return;
	}
	if (guard->count >= CHECKS_MAX || guard->bytes + message->size > CHECKS_MAX_BYTES) {
		refuse_overloaded(guard, call);
		return;
	}
	c = is_listing(call) ? find_early(guard, &request) : NULL;
	if (!c)
		c = checking_new(guard, &request);
	timer_free(steal(c->expiry));
	guard->bytes += message->size;
	c->size = message->size;
	c->call = call;
	c->challenge = xstrdup(request.challenge);
	c->signature = xstrdup(signature);
	c->schedule = xstrdup(request.schedule);
	c->text = signature_text(&request);
	if (c->record)
		decide(c, c->record);
	else if (!c->request)
		read_record(c);
}

static void on_request(struct bus_call *call, const struct bus_message *message, void *userdata)
{
	const struct subject *row = &subjects[bus_call_subject(call)];
	bool operator_ = message->reply && str_starts(message->reply, OPERATOR_INBOX);

	if (operator_ || (row->scope != SCOPE_NOBODY && row->effect == REQUEST_ACTS))
		check_signed(userdata, call, message);
	else
		bus_call_serve(call);
}

struct guard *guard_new(struct bus *bus, const char *machine)
{
	struct guard *guard = xcalloc(1, sizeof(*guard));

	guard->bus = bus;
	guard->machine = xstrdup(machine);
	LIST_INIT(&guard->all);
	bus_guard(bus, on_request, guard);
	return guard;
}

void guard_set_local(struct guard *guard, guard_local_fn fn, void *userdata)
{
	guard->local = fn;
	guard->userdata = userdata;
}

void guard_check_store(struct guard *guard, const enum subject_id *writers)
{
	if (guard)
		guard->writers = writers;
}

void guard_free(struct guard *guard)
{
	if (!guard)
		return;
	while (!LIST_EMPTY(&guard->all))
		checking_free(LIST_FIRST(&guard->all));
	challenge_clear(&guard->challenges);
	bus_guard(guard->bus, NULL, NULL);
	free(guard->machine);
	free(guard);
}
