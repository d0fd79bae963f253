/* Has meshd compact the store if a stream is nearly full.
 *
 * leased reads the sizes itself, so that a deploy waits for meshd only if there is work for it. */
#include "leased/leased.h"

#include "lib/model/cluster/store.h"
#include "lib/store/streams.h"

/* Allows for meshd's measurement of the store, and for its wait until the entries are dropped. */
#define RECLAIM_USEC (60 * 1000000ull)

struct sizing {
	struct reclaim *reclaim;
	const char *stream;
	struct bus_request *request;
};
struct reclaim {
	struct leased *leased;
	struct store_reclaim_request wanted;
	struct sizing sizings[STREAMS_COUNT];
	size_t left;	  /* sizes that have not arrived */
	const char *full; /* a stream that is nearly full, or NULL */
	char **stores;	  /* machines to ask; NULL: this one */
	size_t store;	  /* index of the one that is asked */
	struct bus_request *request;
	struct timer *retry;
	uint64_t deadline_usec;
	reclaim_fn fn;
	void *userdata;
};

void reclaim_free(struct reclaim *reclaim)
{
	if (!reclaim)
		return;
	for (size_t i = 0; i < STREAMS_COUNT; i++)
		bus_request_cancel(reclaim->sizings[i].request);
	bus_request_cancel(reclaim->request);
	timer_free(reclaim->retry);
	strv_free(reclaim->stores);
	free(reclaim);
}

const char *reclaim_stream(const struct reclaim *reclaim)
{
	return reclaim->full;
}

static char *describe(const struct reclaim *reclaim, const struct store_compacted *compacted)
{
	_cleanup_free_ char *before = size_human(compacted->bytes_before);
	_cleanup_free_ char *after = size_human(compacted->bytes_after);

	if (!reclaim->full)
		return xasprintf("store compacted from %s to %s, because a quota of secrets was "
				 "nearly full",
				 before, after);
	return xasprintf("store compacted from %s to %s, because %s was nearly full; the last %d "
			 "revisions of each namespace stay",
			 before, after, reclaim->full, HEAD_EARLIER_MAX);
}

static void on_answer(const struct failure *failure, void *answer, void *userdata)
{
	struct reclaim *reclaim = userdata;
	const struct store_compacted *compacted = answer;
	const bool may_retry = failure && boot_now_usec() < reclaim->deadline_usec;
	_cleanup_free_ char *report = NULL;

	reclaim->request = NULL;
	if (!failure && compacted->stores && !reclaim->stores) {
		reclaim->stores = strv_copy(compacted->stores);
		timer_arm(reclaim->retry, 0);
	} else if (may_retry && failure->code == FAILURE_NOT_READY) {
		timer_arm(reclaim->retry, CAS_REPEAT_USEC);
	} else if (may_retry && failure->code != FAILURE_TOO_LARGE &&
		   ++reclaim->store < strv_count(reclaim->stores)) {
		timer_arm(reclaim->retry, 0);
	} else {
		if (failure || compacted->stores)
			report =
				xasprintf("cannot make room in the store: %s; %s",
					  failure ? failure->message : "it has moved",
					  failure && failure->hint ? failure->hint
								   : "the next deploy tries again");
		else if (compacted->bytes_after < compacted->bytes_before)
			report = describe(reclaim, compacted);
		reclaim->fn(report, reclaim->userdata);
	}
}

static void ask(void *userdata)
{
	struct reclaim *reclaim = userdata;

	bus_ask(reclaim->leased->daemon->bus, SUBJECT_STORE_RECLAIM,
		reclaim->stores ? reclaim->stores[reclaim->store] : reclaim->leased->machine,
		&reclaim->wanted, RECLAIM_USEC, on_answer, reclaim, &reclaim->request);
}

static uint64_t number(const json_t *info, const char *part, const char *key)
{
	return (uint64_t)json_integer_value(json_object_get(json_object_get(info, part), key));
}

static void on_size(const struct failure *failure, const json_t *info, void *userdata)
{
	struct sizing *sizing = userdata;
	struct reclaim *reclaim = sizing->reclaim;

	sizing->request = NULL;
	if (failure)
		log_info("cannot read the size of %s: %s; the next deploy tries again",
			 sizing->stream, failure->message);
	else if (stream_alarm(number(info, "state", "bytes"), number(info, "config", "max_bytes")))
		reclaim->full = sizing->stream;
	if (--reclaim->left)
		return;
	if (reclaim->full)
		ask(reclaim);
	else
		reclaim->fn(NULL, reclaim->userdata);
}

struct reclaim *reclaim_start(struct leased *leased, bool secrets, reclaim_fn fn, void *userdata)
{
	struct reclaim *reclaim = xmalloc(sizeof(*reclaim));

	*reclaim = (struct reclaim){
		.leased = leased,
		.wanted.secrets = secrets,
		.retry = timer_new(leased->daemon->loop, ask, reclaim),
		.deadline_usec = boot_now_usec() + RECLAIM_USEC,
		.fn = fn,
		.userdata = userdata,
	};
	if (secrets)
		ask(reclaim);
	for (size_t i = 0; !secrets && i < STREAMS_COUNT; i++) {
		struct sizing *sizing = &reclaim->sizings[i];

		if (streams_rows[i].per_subject == 1)
			continue;
		*sizing = (struct sizing){ .reclaim = reclaim, .stream = streams_rows[i].name };
		reclaim->left++;
		stream_info(leased->daemon->bus, STORE_DOMAIN, sizing->stream, CAS_STORE_USEC,
			    on_size, sizing, &sizing->request);
	}
	return reclaim;
}
