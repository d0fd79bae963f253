/* Serves operator.add and operator.rm, and writes the record of this machine's first operator.
 *
 * Records are never deleted; a removed operator's record has no key. */
#include "meshd/members/members.h"
#include "meshd/meshd.h"

/* A pending change to an operator. The records of the requesting and the affected operator are
 * read, scope_check_change() decides, and the new record is written by compare-and-set. */
struct operator_change {
	LIST_ENTRY(operator_change) entry;
	struct meshd *meshd;
	struct bus_call *call;
	struct operator_record *by, *wanted;
	struct bus_request *request;
	struct cas *cas;
	struct timer *repeat;
	uint64_t repeat_until; /* boot-time clock */
};

static void change_free(struct operator_change *change)
{
	LIST_REMOVE(change, entry);
	bus_request_cancel(change->request);
	cas_free(change->cas);
	timer_free(change->repeat);
	operator_record_free(change->by);
	operator_record_free(change->wanted);
	free(change);
}

static void change_fail(struct operator_change *change, const struct failure *failure)
{
	bus_call_fail(change->call, failure);
	change_free(change);
}

/* Returns NULL without setting *ret if there is no entry. */
static struct operator_record *decode(const struct failure *failure,
				      const struct stream_entry *entry, struct failure *ret)
{
	void *record = NULL;

	if (failure)
		failure_copy(ret, failure);
	else if (entry)
		codec_parse(&operator_record_schema, entry->data, entry->size, CODEC_LENIENT,
			    &record, ret);
	return record;
}

static struct cas *write_record(struct meshd *meshd, struct operator_record *record,
				uint64_t expected, cas_fn fn, void *userdata)
{
	free(record->since);
	record->since = time_format(time_now_usec());
	return intent_write(meshd, SUBJECT_OPERATOR, record->name, &operator_record_schema, record,
			    &record->nonce, expected, fn, userdata);
}

/* --- operator.add, operator.rm */

static void on_written(enum cas_outcome outcome, _unused_ uint64_t sequence,
		       const struct failure *failure, void *userdata)
{
	struct operator_change *change = userdata;
	const struct operator_record *record = change->wanted;
	_cleanup_free_ char *scopes = scope_text(record);

	if (outcome != CAS_DONE && outcome != CAS_SUPERSEDED) {
		change_fail(change, failure);
		return;
	}
	if (operator_key(record))
		log_notice("operator %s was granted the scopes %s by %s", record->name, scopes,
			   record->operator_);
	else
		log_notice("operator %s removed by %s", record->name, record->operator_);
	bus_call_ok(change->call, record);
	change_free(change);
}

/* The previous change makes the local bus reload or restart, and the store does not answer
 * meanwhile. Returns whether the records will be read again. */
static bool repeat_reads(struct operator_change *change, const struct failure *failure)
{
	if (!failure || boot_now_usec() >= change->repeat_until)
		return false;
	operator_record_free(steal(change->by));
	timer_arm(change->repeat, STORE_CONFIRM_USEC);
	return true;
}

static void on_target(const struct failure *failure, const struct stream_entry *entry,
		      void *userdata)
{
	struct operator_change *change = userdata;
	_cleanup_(failure_clear) struct failure why = FAILURE_INIT;
	_cleanup_(operator_record_freep) struct operator_record *old = decode(failure, entry, &why);
	bool removal = bus_call_subject(change->call) == SUBJECT_OPERATOR_RM;
	char **key = change->wanted->narrow ? &change->wanted->narrow->key : &change->wanted->key;

	change->request = NULL;
	if (repeat_reads(change, failure))
		return;
	if (!removal && !*key)
		*key = xstrdup(operator_key(old));
	if (!removal && operator_key(old))
		change->wanted->no_password = old->no_password;
	if (failure_is_set(&why) ||
	    scope_check_change(change->by, old, change->wanted, removal, &why) < 0) {
		change_fail(change, &why);
		return;
	}
	change->cas = write_record(change->meshd, change->wanted, entry ? entry->sequence : 0,
				   on_written, change);
}

static void on_by(const struct failure *failure, const struct stream_entry *entry, void *userdata)
{
	struct operator_change *change = userdata;
	_cleanup_(failure_clear) struct failure why = FAILURE_INIT;

	change->request = NULL;
	if (repeat_reads(change, failure))
		return;
	change->by = decode(failure, entry, &why);
	if (!change->by && !failure_is_set(&why))
		failure_set(&why, FAILURE_REFUSED,
			    "run `ployzctl recover`, or `ployzctl store accept`",
			    "cannot change operators: the store has lost the record of operator %s",
			    change->wanted->operator_);
	if (failure_is_set(&why))
		change_fail(change, &why);
	else
		intent_read(change->meshd, SUBJECT_OPERATOR, change->wanted->name, on_target,
			    change, &change->request);
}

static void read_records(void *userdata)
{
	struct operator_change *change = userdata;

	intent_read(change->meshd, SUBJECT_OPERATOR, change->wanted->operator_, on_by, change,
		    &change->request);
}

static void change_start(struct meshd *meshd, struct bus_call *call, struct operator_record *wanted)
{
	struct operator_change *change = xcalloc(1, sizeof(*change));

	change->meshd = meshd;
	change->call = call;
	change->wanted = wanted;
	change->repeat = timer_new(meshd->loop, read_records, change);
	change->repeat_until = boot_now_usec() + STORE_ASK_USEC;
	LIST_INSERT_HEAD(&meshd->operator_changes, change, entry);
	read_records(change);
}

void operator_add_serve(struct bus_call *call, void *request, void *userdata)
{
	change_start(userdata, call, codec_copy(&operator_record_schema, request));
}

void operator_rm_serve(struct bus_call *call, void *request, void *userdata)
{
	const struct operator_ref *ref = request;
	struct operator_record *wanted = codec_new(&operator_record_schema);

	wanted->name = xstrdup(ref->name);
	wanted->operator_ = xstrdup(ref->operator_);
	change_start(userdata, call, wanted);
}

void operators_free(struct meshd *meshd)
{
	while (!LIST_EMPTY(&meshd->operator_changes))
		change_free(LIST_FIRST(&meshd->operator_changes));
	operator_record_free(steal(meshd->first_operator));
}

/* --- the first operator, whose record is written whenever the store has none */

static void first_retry(struct meshd *meshd, const struct failure *failure)
{
	meshd->records_ops->retry(meshd, "write the record of this machine's operator", failure);
}

static void on_first_written(enum cas_outcome outcome, _unused_ uint64_t sequence,
			     const struct failure *failure, void *userdata)
{
	struct meshd *meshd = userdata;

	cas_free(steal(meshd->cas));
	if (outcome == CAS_REFUSED || outcome == CAS_UNKNOWN) {
		first_retry(meshd, failure);
		return;
	}
	if (outcome == CAS_DONE && streq(meshd->first_operator->name, meshd->machine))
		log_notice("wrote the record of operator %s again", meshd->first_operator->name);
	else if (outcome == CAS_DONE)
		log_notice("operator %s has full access to this cluster",
			   meshd->first_operator->name);
	meshd->records_ops->done(meshd);
}

static void on_first(const struct failure *failure, const struct stream_entry *entry,
		     void *userdata)
{
	struct meshd *meshd = userdata;

	meshd->request = NULL;
	if (failure)
		first_retry(meshd, failure);
	else if (entry)
		meshd->records_ops->done(meshd);
	else
		meshd->cas = write_record(meshd, meshd->first_operator, 0, on_first_written, meshd);
}

struct operator_record *operators_local(const char *name, void *userdata)
{
	const struct meshd *meshd = userdata;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(operator_record_freep) struct operator_record *record = NULL;

	if (first_operator_read(meshd->config->daemon.state, &record, &failure) < 0)
		log_failure(&failure);
	return record && streq(record->name, name) ? steal(record) : NULL;
}

void operators_load(struct meshd *meshd)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	operator_record_free(steal(meshd->first_operator));
	if (first_operator_read(meshd->config->daemon.state, &meshd->first_operator, &failure) < 0)
		log_failure(&failure);
}

/* The public keys lack the operator if `init` ran after this meshd had started. */
void operators_describe(const struct meshd *meshd, struct plan_machine *machine)
{
	const struct operator_record *first = meshd->first_operator;

	machine->operator_ = meshd->keys.signer;
	machine->signing_key = meshd->keys.signing;
	if (!machine->operator_ && first && meshd->creating) {
		machine->operator_ = first->name;
		machine->signing_key = first->key;
	}
	machine->own_operator = streq(machine->operator_, meshd->machine) ||
				(first && streq(machine->operator_, first->name));
}

void operators_save(const struct meshd *meshd, const struct operator_record *record)
{
	const char *state = meshd->config->daemon.state;
	int r;

	if (!streq(meshd->keys.signer, meshd->machine) || !streq(record->name, meshd->machine))
		return;
	r = first_operator_write(state, record);
	if (r < 0)
		log_errno(LOG_WARNING, r, "cannot write the record of operator %s to %s",
			  record->name, state);
}

void operators_first(struct meshd *meshd)
{
	operators_load(meshd);
	if (meshd->first_operator)
		intent_read(meshd, SUBJECT_OPERATOR, meshd->first_operator->name, on_first, meshd,
			    &meshd->request);
	else
		meshd->records_ops->done(meshd);
}
