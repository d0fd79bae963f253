/* Serves store.usage, which reports the size of each stream and namespace.
 *
 * The sizes come from consumers that deliver only headers, so no payload crosses the bus; only the
 * last heads and route claims are read in full. Results are not cached, but concurrent requests
 * share one measurement. A brief answer has only the streams, and needs no such consumer. */
#include "lib/bus/head-decode.h"
#include "meshd/store/store.h"
#include "meshd/meshd.h"

/* --- gathering */

/* One follower per stream, plus one for heads and route claims. */
#define GATHERED (STREAMS_COUNT + 1)

struct gathering {
	struct accounting *accounting;
	struct stream_follow *follow;
};
struct accounting {
	struct account *account;
	struct gathering all[GATHERED];
	size_t left;
	struct failure failure;
	struct timer *deadline, *finish;
	accounting_fn fn;
	void *userdata;
};

void accounting_cancel(struct accounting *accounting)
{
	if (!accounting)
		return;
	for (size_t i = 0; i < GATHERED; i++)
		stream_follow_free(accounting->all[i].follow);
	timer_free(accounting->deadline);
	timer_free(accounting->finish);
	failure_clear(&accounting->failure);
	account_free(accounting->account);
	free(accounting);
}

/* Runs from the loop, never inside a follower's callback. */
static void on_finish(void *userdata)
{
	struct accounting *accounting = userdata;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct account *account = NULL;
	accounting_fn fn = accounting->fn;
	void *fn_userdata = accounting->userdata;

	failure_move(&failure, &accounting->failure);
	if (!failure_is_set(&failure))
		account = steal(accounting->account);
	accounting_cancel(accounting);
	fn(failure_is_set(&failure) ? &failure : NULL, account, fn_userdata);
}

static void on_deadline(void *userdata)
{
	struct accounting *accounting = userdata;

	failure_set(&accounting->failure, FAILURE_TIMEOUT,
		    "run `ployzctl status` to check the store, then repeat the command",
		    "cannot measure the usage of the store: timed out after %llu s",
		    (unsigned long long)(USAGE_USEC / 1000000));
	timer_arm(accounting->finish, 0);
}

static void on_size(const struct stream_entry *entry, void *userdata)
{
	struct gathering *gathering = userdata;

	account_entry(gathering->accounting->account, entry->subject, (int64_t)entry->sequence,
		      entry->size);
}

/* An entry that cannot be decoded contributes only its size. */
static void on_content(const struct stream_entry *entry, void *userdata)
{
	struct gathering *gathering = userdata;
	struct account *account = gathering->accounting->account;
	_cleanup_(failure_clear) struct failure why = FAILURE_INIT;
	void *object = NULL;

	if (subject_match(SUBJECT_NAMESPACE, entry->subject, NULL, NULL)) {
		_cleanup_(head_freep) struct head *head = NULL;

		if (head_decode(entry->subject, entry->data, entry->size, &head, &why) == 0) {
			account_head(account, head);
			account_revisions(account, head, (int64_t)entry->sequence);
		}
	} else if (codec_parse(&route_claim_schema, entry->data, entry->size, CODEC_LENIENT,
			       &object, &why) == 0) {
		account_claim(account, entry->subject, ((const struct route_claim *)object)->ns);
		codec_destroy(&route_claim_schema, object);
	}
}

static void on_live(_unused_ uint64_t sequence, void *userdata)
{
	struct gathering *gathering = userdata;
	struct accounting *accounting = gathering->accounting;

	stream_follow_free(steal(gathering->follow));
	if (--accounting->left == 0)
		timer_arm(accounting->finish, 0);
}

static void on_lost(const struct failure *why, void *userdata)
{
	struct gathering *gathering = userdata;
	struct accounting *accounting = gathering->accounting;

	failure_copy(&accounting->failure, why);
	timer_arm(accounting->finish, 0);
}

/* The stream was replaced while it was being counted. */
static void on_restart(void *userdata)
{
	_cleanup_(failure_clear) struct failure why = FAILURE_INIT;

	failure_set(&why, FAILURE_STALE, "repeat the command",
		    "cannot measure the usage of the store: a stream was re-created during the "
		    "measurement");
	on_lost(&why, userdata);
}

static const struct stream_follow_ops size_ops = {
	.entry = on_size,
	.live = on_live,
	.restart = on_restart,
	.lost = on_lost,
};
static const struct stream_follow_ops content_ops = {
	.entry = on_content,
	.live = on_live,
	.restart = on_restart,
	.lost = on_lost,
};

struct accounting *accounting_start(struct meshd *meshd, accounting_fn fn, void *userdata)
{
	_cleanup_free_ char *heads = subject_filter(SUBJECT_NAMESPACE);
	_cleanup_free_ char *claims = subject_filter(SUBJECT_ROUTE);
	const char *const filters[] = { heads, claims, NULL };
	struct accounting *accounting = xcalloc(1, sizeof(*accounting));

	accounting->account = account_new();
	accounting->fn = fn;
	accounting->userdata = userdata;
	accounting->left = GATHERED;
	accounting->finish = timer_new(meshd->loop, on_finish, accounting);
	accounting->deadline = timer_new(meshd->loop, on_deadline, accounting);
	timer_arm(accounting->deadline, USAGE_USEC);
	for (size_t i = 0; i < GATHERED; i++) {
		struct gathering *gathering = &accounting->all[i];
		bool sizes = i < STREAMS_COUNT;
		const struct stream_follow_options options = {
			.domain = STORE_DOMAIN,
			.stream = sizes ? streams_rows[i].name : STREAM_INTENT,
			.filters = sizes ? NULL : filters,
			.from = sizes ? STREAM_FROM_ALL : STREAM_FROM_LAST_PER_SUBJECT,
			.once = true,
			.headers_only = sizes,
		};

		gathering->accounting = accounting;
		gathering->follow = stream_follow_new(meshd->bus, &options,
						      sizes ? &size_ops : &content_ops, gathering);
	}
	return accounting;
}

/* --- the answer */

struct usage {
	struct meshd *meshd;
	struct bus_call **calls; /* the requests that wait for the result */
	size_t n_calls;
	struct audit *audit;
	struct polling *polling;
	struct accounting *accounting;
	struct store_usage *answer;
};

static void finish(struct usage *usage, const struct failure *failure)
{
	struct meshd *meshd = usage->meshd;

	for (size_t i = 0; i < usage->n_calls; i++) {
		if (failure)
			bus_call_fail(usage->calls[i], failure);
		else
			bus_call_ok(usage->calls[i], usage->answer);
	}
	usage->n_calls = 0;
	usage_free(meshd);
}

static void on_account(const struct failure *failure, struct account *account, void *userdata)
{
	struct usage *usage = userdata;

	usage->accounting = NULL;
	if (account)
		account_usage(account, usage->answer);
	account_free(account);
	finish(usage, failure);
}

static void add_stream(struct store_usage *answer, enum streams_id id,
		       const struct polled_stream *stream)
{
	struct stream_usage *row = array_add(answer->streams, answer->n_streams);

	row->stream = xstrdup(streams_rows[id].name);
	row->bytes = stream->bytes;
	row->max_bytes = stream->max_bytes;
	row->messages = (int64_t)stream->messages;
	row->last_sequence = stream->last_sequence;
	row->replicas = stream->replicas;
	row->alarm = stream_refuses(id, stream);
}

/* `ployzctl doctor` sends this request, and must not miss damage that is newer than the last audit.
 * The other errors of the store can be momentary, and are reported when they are confirmed. */
static void add_damage(struct usage *usage, const struct poll *poll)
{
	struct meshd *meshd = usage->meshd;
	_cleanup_(marker_freep) struct marker *known = store_known(meshd->marker, poll);
	const struct store_verdict verdict = store_judge(meshd->marker, known, meshd->init, poll);
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (verdict.state != STORE_DAMAGED)
		return;
	store_failure(&verdict, known, meshd->init, poll, &failure);
	usage->answer->error = steal(failure.message);
	usage->answer->hint = steal(failure.hint);
	poll_within(meshd, 0);
}

static void answer_brief_calls(struct usage *usage)
{
	size_t left = 0;

	for (size_t i = 0; i < usage->n_calls; i++) {
		const struct store_usage_request *request = bus_call_request(usage->calls[i]);

		if (request->brief)
			bus_call_ok(usage->calls[i], usage->answer);
		else
			usage->calls[left++] = usage->calls[i];
	}
	usage->n_calls = left;
}

static void on_polled(struct poll *result, void *userdata)
{
	_cleanup_(poll_freep) struct poll *poll = result;
	struct usage *usage = userdata;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	usage->polling = NULL;
	add_damage(usage, poll);
	usage->answer->generation = poll->store[STREAMS_INTENT].generation;
	for (size_t i = 0; i < STREAMS_COUNT && !failure_is_set(&failure); i++) {
		if (poll->store[i].result == POLL_PRESENT)
			add_stream(usage->answer, (enum streams_id)i, &poll->store[i]);
		else if (poll->store[i].result == POLL_UNANSWERED)
			failure_copy(&failure, &poll->unanswered);
		else
			failure_set(&failure, FAILURE_NOT_FOUND, NEXT_STATUS,
				    "cannot measure the usage of the store: %s does not exist",
				    streams_rows[i].name);
	}
	if (failure_is_set(&failure)) {
		finish(usage, &failure);
		return;
	}
	answer_brief_calls(usage);
	if (usage->n_calls)
		usage->accounting = accounting_start(usage->meshd, on_account, usage);
	else
		usage_free(usage->meshd);
}

static void on_audited(_unused_ bool complete, void *userdata)
{
	struct usage *usage = userdata;

	audit_free(steal(usage->audit));
	usage->polling = poll_start(usage->meshd, on_polled, usage);
}

void usage_serve(struct bus_call *call, void *request, void *userdata)
{
	const struct store_usage_request *wanted = request;
	struct meshd *meshd = userdata;
	struct usage *usage = meshd->usage;

	if (!usage) {
		usage = meshd->usage = xcalloc(1, sizeof(*usage));
		usage->meshd = meshd;
		usage->answer = codec_new(&store_usage_schema);
		usage->audit = audit_start(meshd, false, wanted->namespaces, AUDIT_SHORT_USEC,
					   on_audited, usage);
	}
	*array_add(usage->calls, usage->n_calls) = call;
	if (usage->accounting)
		answer_brief_calls(usage);
}

void usage_free(struct meshd *meshd)
{
	struct usage *usage = steal(meshd->usage);

	if (!usage)
		return;
	audit_free(usage->audit);
	poll_cancel(usage->polling);
	accounting_cancel(usage->accounting);
	for (size_t i = 0; i < usage->n_calls; i++)
		bus_call_drop(usage->calls[i]);
	free(usage->calls);
	store_usage_free(usage->answer);
	free(usage);
}
