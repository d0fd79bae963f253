/* A fake store in the test's process, which replaces lib/store/stream.c: entries by subject,
 * compare-and-set, and readers. It answers at once and in order, unless the test makes it
 * unavailable. Part of surroundings.h. */
#ifndef PLOYZ_TESTS_FAKE_STORE_H
#define PLOYZ_TESTS_FAKE_STORE_H

#include "lib/ployz.h"

struct entry {
	struct entry *next;
	char *stream, *subject, *data;
	uint64_t sequence;
};
struct bus_request {
	struct bus_request *next, **link;
	char *stream, *subject, *data;
	uint64_t expected, sequence;
	bool append;
	stream_append_fn appended;
	stream_entry_fn entry;
	bus_answer_fn answered; /* of a request to a daemon */
	void *userdata;
};
struct stream_follow {
	struct stream_follow *next, **link;
	char **filters, *stream;
	bool live;
	const struct stream_follow_ops *ops;
	void *userdata;
};
static struct {
	struct entry *entries; /* the newest first */
	struct bus_request *requests;
	struct stream_follow *follows;
	uint64_t intent, facts; /* last sequences */
	int64_t migrations;	/* the store's generation minus 1 */
	bool away;		/* requests wait */
	bool daemons_wait;	/* the test answers the requests to daemons */
	bool lost;		/* appends are stored, and their answers lost */
	bool lagging;		/* the followers lack entries until they are checked */
	bool full;		/* appends are refused */
	size_t largest;		/* maximum bytes of an entry; 0: no limit */
	size_t appends, reads;	/* number of answered requests */
} store;

static const struct entry *store_last(const char *stream, const char *subject)
{
	for (const struct entry *entry = store.entries; entry; entry = entry->next)
		if (streq(entry->stream, stream) && streq(entry->subject, subject))
			return entry;
	return NULL;
}

static uint64_t store_put(const char *stream, const char *subject, const char *data)
{
	struct entry *entry = xcalloc(1, sizeof(*entry));
	uint64_t *last = streq(stream, STREAM_FACTS) ? &store.facts : &store.intent;

	*entry = (struct entry){ .next = store.entries,
				 .stream = xstrdup(stream),
				 .subject = xstrdup(subject),
				 .data = xstrdup(data),
				 .sequence = ++*last };
	store.entries = entry;
	return entry->sequence;
}

/* Simulates restoring a copy of PLOYZ_FACTS from before the first entry. */
static void store_revert_facts(void)
{
	struct entry **link = &store.entries;

	while (*link) {
		struct entry *entry = *link;

		if (!streq(entry->stream, STREAM_FACTS)) {
			link = &entry->next;
			continue;
		}
		*link = entry->next;
		free(entry->stream);
		free(entry->subject);
		free(entry->data);
		free(entry);
	}
	store.facts = 0;
}

static void store_clear(void)
{
	while (store.entries) {
		struct entry *entry = store.entries;

		store.entries = entry->next;
		free(entry->stream);
		free(entry->subject);
		free(entry->data);
		free(entry);
	}
}

static struct bus_request *request_new(const char *stream, const char *subject, void *userdata)
{
	struct bus_request *request = xcalloc(1, sizeof(*request));
	struct bus_request **at = &store.requests;

	/* Appends the request, because the oldest is answered first. */
	while (*at)
		at = &(*at)->next;
	*request = (struct bus_request){ .link = at,
					 .stream = xstrdup(stream),
					 .subject = xstrdup(subject),
					 .userdata = userdata };
	*at = request;
	return request;
}

void bus_request_cancel(struct bus_request *request)
{
	if (!request)
		return;
	*request->link = request->next;
	if (request->next)
		request->next->link = request->link;
	free(request->stream);
	free(request->subject);
	free(request->data);
	free(request);
}

sd_event *bus_loop(_unused_ const struct bus *bus)
{
	return NULL;
}

void stream_append(_unused_ struct bus *bus, const struct stream_append *append,
		   stream_append_fn fn, void *userdata, struct bus_request **ret)
{
	struct bus_request *request = request_new(STREAM_FACTS, append->subject, userdata);

	request->append = true;
	request->data = xstrdup(append->data);
	request->expected = append->expected;
	request->appended = fn;
	*ret = request;
}

void stream_last(_unused_ struct bus *bus, _unused_ const char *domain, const char *stream,
		 const char *filter, _unused_ uint64_t timeout_usec, stream_entry_fn fn,
		 void *userdata, struct bus_request **ret)
{
	struct bus_request *request = request_new(stream, filter, userdata);

	request->entry = fn;
	*ret = request;
}

void stream_next(struct bus *bus, const char *domain, const char *stream, const char *filter,
		 uint64_t sequence, uint64_t timeout_usec, stream_entry_fn fn, void *userdata,
		 struct bus_request **ret)
{
	stream_last(bus, domain, stream, filter, timeout_usec, fn, userdata, ret);
	(*ret)->sequence = sequence;
}

void stream_health(_unused_ struct bus *bus, _unused_ const char *domain,
		   _unused_ uint64_t timeout_usec, _unused_ stream_health_fn fn, void *userdata,
		   struct bus_request **ret)
{
	/* Never answered. */
	*ret = request_new("health", "health", userdata);
}

struct stream_follow *stream_follow_new(_unused_ struct bus *bus,
					const struct stream_follow_options *options,
					const struct stream_follow_ops *ops, void *userdata)
{
	struct stream_follow *follow = xcalloc(1, sizeof(*follow));

	*follow = (struct stream_follow){ .next = store.follows,
					  .link = &store.follows,
					  .filters = strv_copy((char **)options->filters),
					  .stream = xstrdup(options->stream),
					  .ops = ops,
					  .userdata = userdata };
	if (follow->next)
		follow->next->link = &follow->next;
	store.follows = follow;
	return follow;
}

void stream_follow_free(struct stream_follow *follow)
{
	if (!follow)
		return;
	*follow->link = follow->next;
	if (follow->next)
		follow->next->link = follow->link;
	strv_free(follow->filters);
	free(follow->stream);
	free(follow);
}

const struct stream_seen *stream_follow_seen(_unused_ const struct stream_follow *follow)
{
	static struct stream_seen seen;

	seen.generation = 1 + store.migrations;
	return &seen;
}

uint64_t stream_follow_checked(_unused_ const struct stream_follow *follow)
{
	return store.lagging ? 0 : boot_now_usec();
}

void stream_follow_check(struct stream_follow *follow)
{
	if (store.away)
		return;
	store.lagging = follow->live = false;
}

/* Whether the filter, which may end with `*`, matches the subject. */
static bool covers(const char *filter, const char *subject)
{
	size_t length = strlen(filter);

	if (filter[length - 1] != '*')
		return streq(filter, subject);
	return strncmp(filter, subject, length - 1) == 0;
}

static bool any_covers(char *const *filters, const char *subject)
{
	for (; *filters; filters++)
		if (covers(*filters, subject))
			return true;
	return false;
}

/* Raises the generation; every follower then reads its stream from the beginning. */
static inline void store_migrate(void)
{
	store.migrations++;
	for (struct stream_follow *follow = store.follows; follow; follow = follow->next) {
		follow->live = false;
		if (follow->ops->restart)
			follow->ops->restart(follow->userdata);
	}
}

static bool follow_answer(void)
{
	for (struct stream_follow *follow = store.follows; follow; follow = follow->next) {
		if (follow->live)
			continue;
		follow->live = true;
		for (const struct entry *entry = store.entries; entry; entry = entry->next)
			if (streq(entry->stream, follow->stream) &&
			    any_covers(follow->filters, entry->subject) &&
			    store_last(entry->stream, entry->subject) == entry)
				follow->ops->entry(
					&(struct stream_entry){ entry->subject, entry->sequence, 0,
								entry->data, strlen(entry->data) },
					follow->userdata);
		follow->ops->live(0, follow->userdata);
		return true;
	}
	return false;
}

static void answer_append(const struct bus_request *request)
{
	const struct entry *last = store_last(request->stream, request->subject);
	struct failure failure = FAILURE_INIT;
	uint64_t sequence;

	store.appends++;
	if (store.full) {
		failure_set(&failure, FAILURE_REFUSED, NULL, "no space left on device");
		request->appended(STREAM_REFUSED, 0, &failure, request->userdata);
	} else if (store.largest && strlen(request->data) > store.largest) {
		failure_set(&failure, FAILURE_TOO_LARGE, NULL, "message size exceeds maximum");
		request->appended(STREAM_REFUSED, 0, &failure, request->userdata);
	} else if ((last ? last->sequence : 0) != request->expected) {
		failure_set(&failure, FAILURE_STALE, NULL, "wrong last sequence");
		request->appended(STREAM_CONFLICT, 0, &failure, request->userdata);
	} else {
		sequence = store_put(request->stream, request->subject, request->data);
		if (store.lost) {
			failure_set(&failure, FAILURE_NO_QUORUM, NULL, "no answer");
			request->appended(STREAM_UNKNOWN, 0, &failure, request->userdata);
		} else {
			request->appended(STREAM_DONE, sequence, NULL, request->userdata);
		}
	}
	failure_clear(&failure);
}

static void answer_read(const struct bus_request *request)
{
	const struct entry *found = store_last(request->stream, request->subject);
	struct stream_entry entry;

	store.reads++;
	/* The first entry at or after `sequence`. */
	for (const struct entry *older = found; request->sequence && older; older = older->next)
		if (streq(older->stream, request->stream) &&
		    streq(older->subject, request->subject) && older->sequence >= request->sequence)
			found = older;
	if (found && found->sequence < request->sequence)
		found = NULL;
	if (!found) {
		request->entry(NULL, NULL, request->userdata);
		return;
	}
	entry = (struct stream_entry){ found->subject, found->sequence, 0, found->data,
				       strlen(found->data) };
	request->entry(NULL, &entry, request->userdata);
}

/* Answers the oldest request. */
static bool store_answer(void)
{
	struct bus_request *request = store.requests, copy;

	while (request && !request->append && !request->entry &&
	       (!request->answered || store.daemons_wait))
		request = request->next;
	if (store.away || !request)
		return false;
	copy = *request;
	request->stream = request->subject = request->data = NULL;
	bus_request_cancel(request);
	if (copy.append)
		answer_append(&copy);
	else if (copy.answered)
		copy.answered(NULL, &(struct applied){ .held = NULL }, copy.userdata);
	else
		answer_read(&copy);
	free(copy.stream);
	free(copy.subject);
	free(copy.data);
	return true;
}

/* Simulates a timeout. */
static void store_time_out(void)
{
	struct failure failure = FAILURE_INIT;
	struct bus_request *request = store.requests, copy;

	while (request && !request->append && !request->entry)
		request = request->next;
	if (!request)
		return;
	failure_set(&failure, FAILURE_NO_QUORUM, NULL, "no answer");
	copy = *request;
	request->stream = request->subject = request->data = NULL;
	bus_request_cancel(request);
	if (copy.append)
		copy.appended(STREAM_UNKNOWN, 0, &failure, copy.userdata);
	else
		copy.entry(&failure, NULL, copy.userdata);
	free(copy.stream);
	free(copy.subject);
	free(copy.data);
	failure_clear(&failure);
}

#endif
