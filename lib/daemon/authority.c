/* Reads the record of each operator who has open work, once for all of that work. */
#include "lib/daemon/authority.h"

#include <sys/queue.h>

#include "lib/base/log.h"
#include "lib/base/map.h"
#include "lib/base/str.h"
#include "lib/bus/scope.h"
#include "lib/store/stream.h"

#define CHECK_USEC (2 * 1000000ULL)

struct holder {
	char *name;
	struct bus *bus;
	struct timer *timer;
	struct bus_request *request;
	LIST_HEAD(, authority) authorities;
};
struct authority {
	LIST_ENTRY(authority) link;
	struct holder *holder;
	char *key; /* NULL: any, as for the creator of a schedule */
	enum subject_id subject;
	void *request;
	authority_fn fn; /* NULL: it has been called */
	void *userdata;
	struct authority *creator; /* for a request of a schedule, or NULL */
};
static struct map holders; /* name → struct holder */

static void check(struct authority *authority, const struct operator_record *record)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const authority_fn fn = authority->fn;
	const char *reason = NULL;

	if (!operator_key(record))
		reason = "was removed";
	else if (authority->key && !streq(authority->key, operator_key(record)))
		reason = "has another key now";
	else if (scope_check(record, authority->subject, authority->request, NULL) < 0)
		reason = "has lost the scope for it";
	if (!reason || !fn)
		return;
	failure_set(&failure, FAILURE_REFUSED, "ask an operator who has the scope for the cluster",
		    "cannot continue request %s: operator %s %s", subject_verb(authority->subject),
		    authority->holder->name, reason);
	log_notice("%s", failure.message);
	authority->fn = NULL;
	fn(&failure, authority->userdata);
}

/* The last callback may free the holder. */
static void on_record(_unused_ const struct failure *failure, const struct stream_entry *entry,
		      void *userdata)
{
	struct holder *holder = userdata;
	_cleanup_(operator_record_freep) struct operator_record *record = NULL;

	holder->request = NULL;
	timer_arm(holder->timer, CHECK_USEC);
	if (!entry || codec_parse(&operator_record_schema, entry->data, entry->size, CODEC_LENIENT,
				  (void **)&record, NULL) < 0)
		return;
	for (struct authority *at = LIST_FIRST(&holder->authorities), *next = NULL; at; at = next) {
		next = LIST_NEXT(at, link);
		check(at, record);
	}
}

static void read_record(void *userdata)
{
	struct holder *holder = userdata;
	_cleanup_free_ char *subject = subject_make(SUBJECT_OPERATOR, holder->name, NULL);

	stream_last(holder->bus, STORE_DOMAIN, STREAM_INTENT, subject, CHECK_USEC, on_record,
		    holder, &holder->request);
}

static struct holder *holder_of(const struct daemon *daemon, const char *name)
{
	struct holder *holder = map_get(&holders, name);

	if (holder)
		return holder;
	holder = xcalloc(1, sizeof(*holder));
	holder->name = xstrdup(name);
	holder->bus = daemon->bus;
	holder->timer = timer_new(daemon->loop, read_record, holder);
	timer_arm(holder->timer, CHECK_USEC);
	map_put(&holders, name, holder);
	return holder;
}

static struct authority *watch(const struct daemon *daemon, struct bus_call *call, const char *name,
			       const char *key)
{
	const enum subject_id subject = bus_call_subject(call);
	struct authority *authority = xmalloc(sizeof(*authority));

	*authority = (struct authority){
		.holder = holder_of(daemon, name),
		.key = xstrdup(key),
		.subject = subject,
		.request = codec_copy(subjects[subject].request, bus_call_request(call)),
	};
	LIST_INSERT_HEAD(&authority->holder->authorities, authority, link);
	return authority;
}

struct authority *authority_new(const struct daemon *daemon, struct bus_call *call, authority_fn fn,
				void *userdata)
{
	const struct bus_signer *signer = bus_call_signer(call);
	struct authority *authority = NULL;

	if (!signer->operator_)
		return NULL;
	authority = watch(daemon, call, signer->operator_, signer->key);
	if (signer->creator && !streq(signer->creator, signer->operator_))
		authority->creator = watch(daemon, call, signer->creator, NULL);
	for (struct authority *at = authority; at; at = at->creator) {
		at->fn = fn;
		at->userdata = userdata;
	}
	return authority;
}

static void unwatch(struct authority *authority)
{
	struct holder *holder = authority->holder;

	LIST_REMOVE(authority, link);
	codec_destroy(subjects[authority->subject].request, authority->request);
	free(authority->key);
	free(authority);
	if (!LIST_EMPTY(&holder->authorities))
		return;
	map_remove(&holders, holder->name);
	bus_request_cancel(holder->request);
	timer_free(holder->timer);
	free(holder->name);
	free(holder);
}

void authority_free(struct authority *authority)
{
	if (!authority)
		return;
	if (authority->creator)
		unwatch(authority->creator);
	unwatch(authority);
}
