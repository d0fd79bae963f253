/* Writes a namespace's policy, against the entry that the operator last read, the pause of its
 * routes, or the trusted proxies; all by compare-and-set. */
#include "leased/leased.h"

#include "lib/model/gateway/pause.h"
#include "lib/model/gateway/trust.h"
#include "lib/model/manifest/policy.h"

/* Time limit for the write: short because the operator is waiting, but long enough for a leader
 * election in the store (up to 8 s). */
#define POLICY_WRITE_USEC (20 * 1000000ull)

struct policy_write {
	LIST_ENTRY(policy_write) entry;
	struct bus_call *call;
	struct leased *leased;
	struct bus_request *read;
	struct cas *cas;
	char *subject, *nonce, *text; /* for replace() */
	char *conflict;		      /* the message if another writer was faster */
};

static void write_free(struct policy_write *write)
{
	LIST_REMOVE(write, entry);
	bus_request_cancel(write->read);
	cas_free(write->cas);
	free(write->subject);
	free(write->nonce);
	free(write->text);
	free(write->conflict);
	free(write);
}

void policy_writes_free(struct leased *leased)
{
	while (!LIST_EMPTY(&leased->policies)) {
		bus_call_drop(LIST_FIRST(&leased->policies)->call);
		write_free(LIST_FIRST(&leased->policies));
	}
}

static void on_written(enum cas_outcome outcome, uint64_t sequence, const struct failure *failure,
		       void *userdata)
{
	struct policy_write *write = userdata;
	const struct policy_change *change = bus_call_request(write->call);
	const struct policy *policy = change->policy;
	const struct policy_changed answer = { .sequence = (int64_t)sequence };

	if (outcome == CAS_CONFLICT) {
		bus_call_failf(write->call, FAILURE_STALE,
			       "read the policy again, then repeat the change",
			       "cannot set the policy of namespace %s: another writer changed it",
			       policy->ns);
	} else if (outcome == CAS_DONE || outcome == CAS_SUPERSEDED) {
		log_notice("policy of namespace %s set by %s%s%s", policy->ns,
			   policy->operator_ ? policy->operator_ : "an unnamed operator",
			   policy->why ? ": " : "", policy->why ? policy->why : "");
		bus_call_ok(write->call, &answer);
	} else {
		bus_call_fail(write->call, failure);
	}
	write_free(write);
}

static struct policy_write *write_new(struct leased *leased, struct bus_call *call)
{
	struct policy_write *write = xcalloc(1, sizeof(*write));

	write->leased = leased;
	write->call = call;
	LIST_INSERT_HEAD(&leased->policies, write, entry);
	return write;
}

static void append(struct policy_write *write, struct cas_options options, cas_fn fn)
{
	options.deadline_usec = boot_now_usec() + POLICY_WRITE_USEC;
	write->cas = cas_append(write->leased->daemon->bus, &options, fn, NULL, write);
}

static void append_policy(struct policy_write *write, const struct privileges *privileges)
{
	const struct policy_change *change = bus_call_request(write->call);
	struct policy *policy = change->policy;
	_cleanup_free_ char *subject = subject_make(SUBJECT_POLICY, policy->ns, NULL);
	_cleanup_free_ char *text = NULL;
	struct policy entry;

	free(policy->at);
	policy->at = time_format(time_now_usec());
	free(policy->nonce);
	policy->nonce = id_new();
	entry = *policy;
	entry.privileges = privileges ? *privileges : (struct privileges){ 0 };
	text = codec_print(&policy_schema, &entry);
	append(write,
	       (struct cas_options){ .key = subject,
				     .text = text,
				     .nonce = policy->nonce,
				     .expected = (uint64_t)change->sequence },
	       on_written);
}

static void on_last_policy(const struct failure *failure, const struct stream_entry *last,
			   void *userdata)
{
	struct policy_write *write = userdata;
	const struct policy_change *change = bus_call_request(write->call);
	_cleanup_(policy_freep) struct policy *old = NULL;

	write->read = NULL;
	if (failure)
		on_written(CAS_REFUSED, 0, failure, write);
	else if (!last || last->sequence != (uint64_t)change->sequence)
		on_written(CAS_CONFLICT, 0, NULL, write);
	else if (codec_parse(&policy_schema, last->data, last->size, CODEC_LENIENT, (void **)&old,
			     NULL) < 0)
		append_policy(write, NULL); /* such an entry has given no privileges */
	else
		append_policy(write, &old->privileges);
}

/* scope_check() permits `privileges` only with the system scope. Any other request, including that
 * of an older ployzctl, keeps the stored privileges. */
void policy_serve(struct bus_call *call, void *request, void *userdata)
{
	const struct policy_change *change = request;
	struct policy_write *write = write_new(userdata, call);
	_cleanup_free_ char *subject = subject_make(SUBJECT_POLICY, change->policy->ns, NULL);

	if (change->privileges)
		append_policy(write, &change->policy->privileges);
	else if (!change->sequence)
		append_policy(write, NULL);
	else
		stream_last(write->leased->daemon->bus, STORE_DOMAIN, STREAM_INTENT, subject,
			    CAS_STORE_USEC, on_last_policy, write, &write->read);
}

static void on_replaced(enum cas_outcome outcome, uint64_t sequence, const struct failure *failure,
			void *userdata)
{
	struct policy_write *write = userdata;

	if (outcome == CAS_CONFLICT)
		bus_call_failf(write->call, FAILURE_STALE, NEXT_REPEAT, "%s", write->conflict);
	else if (outcome == CAS_DONE || outcome == CAS_SUPERSEDED)
		bus_call_ok(write->call, &(struct policy_changed){ (int64_t)sequence });
	else
		bus_call_fail(write->call, failure);
	write_free(write);
}

static void on_last(const struct failure *failure, const struct stream_entry *last, void *userdata)
{
	struct policy_write *write = userdata;

	write->read = NULL;
	if (failure)
		on_replaced(CAS_REFUSED, 0, failure, write);
	else
		append(write,
		       (struct cas_options){ .key = write->subject,
					     .text = write->text,
					     .nonce = write->nonce,
					     .expected = last ? last->sequence : 0 },
		       on_replaced);
}

/* Appends the write's text after the last entry of its subject, whichever that is. */
static void replace(struct policy_write *write)
{
	stream_last(write->leased->daemon->bus, STORE_DOMAIN, STREAM_INTENT, write->subject,
		    CAS_STORE_USEC, on_last, write, &write->read);
}

void policy_serve_pause(struct bus_call *call, void *request, void *userdata)
{
	const struct pause_change *change = request;
	struct policy_write *write = write_new(userdata, call);
	_cleanup_free_ char *at = time_format(time_now_usec());

	write->subject = subject_make(SUBJECT_PAUSE, change->ns, NULL);
	write->nonce = id_new();
	write->text =
		codec_print(&route_pause_schema,
			    &(struct route_pause){ change->ns, change->paused, change->message,
						   change->operator_, at, write->nonce });
	write->conflict = xasprintf("cannot %s the routes of namespace %s: another operator has "
				    "just paused or resumed them",
				    change->paused ? "pause" : "resume", change->ns);
	replace(write);
}

static void on_last_trust(const struct failure *failure, const struct stream_entry *last,
			  void *userdata)
{
	struct policy_write *write = userdata;
	struct route_trust *wanted = bus_call_request(write->call);
	_cleanup_(route_trust_freep) struct route_trust *before = NULL;

	if (!failure && last)
		codec_parse(&route_trust_schema, last->data, last->size, CODEC_LENIENT,
			    (void **)&before, NULL);
	trust_limit_new(wanted, before);
	free(wanted->at);
	wanted->at = time_format(time_now_usec());
	free(wanted->nonce);
	wanted->nonce = xstrdup(write->nonce);
	write->text = codec_print(&route_trust_schema, wanted);
	on_last(failure, last, write);
}

void policy_serve_trust(struct bus_call *call, _unused_ void *request, void *userdata)
{
	struct policy_write *write = write_new(userdata, call);

	write->subject = subject_make(SUBJECT_TRUST, NULL, NULL);
	write->nonce = id_new();
	write->conflict =
		xstrdup("cannot set the trusted proxies: another operator has just set them");
	stream_last(write->leased->daemon->bus, STORE_DOMAIN, STREAM_INTENT, write->subject,
		    CAS_STORE_USEC, on_last_trust, write, &write->read);
}
