/* Serves store.compact and store.reclaim, which drop old entries from the store.
 *
 * It lowers the number of entries kept per subject, waits until the servers have dropped the oldest
 * ones, and restores the limit. Every namespace keeps its head and manifest: the last entry of a
 * subject is never dropped, and manifests are kept back to the one that the head refers to. If a
 * compaction is interrupted, bootstrap.c raises the limits again. */
#include "lib/bus/head-decode.h"
#include "meshd/integrity/integrity.h"
#include "meshd/meshd.h"
#include "meshd/quorum/quorum.h"

/* Entries that store.reclaim keeps of facts and secrets, whose readers use only the last one. A
 * writer that has lost an acknowledgement also reads the one before it. */
#define RECLAIM_KEEP 2

/* State for polling a stream's per-subject entry counts until none exceeds the lowered limit. */
struct counting {
	struct compaction *compaction;
	enum streams_id id;
	bool mirror;
	int64_t highest; /* largest number of entries on one subject; -1: unknown */
	size_t offset;	 /* subjects on the pages that were read */
	struct bus_request *request;
};
struct compaction {
	struct meshd *meshd;
	struct bus_call *call;	     /* NULL: only this machine's mirrors are compacted */
	struct poll *poll;	     /* the state before the compaction */
	int64_t keep[STREAMS_COUNT]; /* entries per subject; 0: do not change this stream */
	const struct store_reclaim_request *reclaim; /* NULL: not store.reclaim */
	int64_t quorum; /* revision of the quorum when store.reclaim began */
	struct account *account;
	const char *longest[STREAMS_COUNT]; /* subject that sets the limit, or NULL */
	struct bus_request *reading;
	struct polling *polling;
	struct accounting *accounting;
	struct operations *operations;
	struct counting counting[2 * STREAMS_COUNT];
	size_t n_counting, left;
	struct failure failure;				/* the first failure */
	void (*counted)(struct compaction *compaction); /* called when all counts have arrived */
	struct timer *timer;
	uint64_t deadline_usec; /* CLOCK_BOOTTIME */
};

/* --- finishing */

static void fail(struct compaction *compaction, const struct failure *failure)
{
	if (!failure_is_set(&compaction->failure))
		failure_copy(&compaction->failure, failure);
	/* Entries may be dropped once the limits have been sent to the store. */
	compaction->failure.in_doubt = compaction->deadline_usec != 0;
}

static void add_figures(const struct poll *poll, uint64_t *bytes, int64_t *messages)
{
	for (size_t i = 0; i < STREAMS_COUNT; i++) {
		*bytes += poll->store[i].bytes;
		*messages += (int64_t)poll->store[i].messages;
	}
}

static void answer(struct compaction *compaction, const struct poll *after)
{
	struct store_compacted compacted = { 0 };

	add_figures(compaction->poll, &compacted.bytes_before, &compacted.messages_before);
	add_figures(after, &compacted.bytes_after, &compacted.messages_after);
	for (enum streams_id id = 0; id < STREAMS_COUNT; id++)
		if (stream_refuses(id, &after->store[id]))
			strv_push(&compacted.nearly_full, xstrdup(streams_rows[id].name));
	bus_call_ok(steal(compaction->call), &compacted);
	strv_free(compacted.nearly_full);
}

static void finish(struct compaction *compaction, const struct poll *after)
{
	struct meshd *meshd = compaction->meshd;

	if (compaction->call && failure_is_set(&compaction->failure))
		bus_call_fail(steal(compaction->call), &compaction->failure);
	else if (compaction->call)
		answer(compaction, after);
	else if (failure_is_set(&compaction->failure))
		log_failure(&compaction->failure);
	compact_free(meshd);
	poll_within(meshd, WATCH_ERROR_USEC);
}

static bool is_reclaimed(const struct compaction *compaction, enum streams_id id)
{
	if (compaction->reclaim->secrets)
		return id == STREAMS_SECRETS;
	return streams_rows[id].per_subject > 1 && stream_refuses(id, &compaction->poll->store[id]);
}

static void check_room(struct compaction *compaction, const struct poll *after)
{
	for (enum streams_id id = 0; id < STREAMS_COUNT; id++) {
		const char *longest = compaction->longest[id];

		if (!failure_is_set(&compaction->failure) && is_reclaimed(compaction, id) &&
		    stream_refuses(id, &after->store[id]))
			failure_set(&compaction->failure, FAILURE_TOO_LARGE,
				    "run `ployzctl store usage` to see what fills it, and "
				    "`ployzctl store compact --keep N` to drop more",
				    "%s is still nearly full%s%s", streams_rows[id].name,
				    longest ? ", and the longest history that must stay is that of "
					    : "",
				    longest ? longest : "");
	}
}

static void on_polled_after(struct poll *poll, void *userdata)
{
	struct compaction *compaction = userdata;

	compaction->polling = NULL;
	if (failure_is_set(&poll->unanswered))
		fail(compaction, &poll->unanswered);
	else if (compaction->reclaim)
		check_room(compaction, poll);
	finish(compaction, poll);
	poll_free(poll);
}

/* --- limits */

static void add_limit(struct compaction *compaction, const struct polled_stream *stream,
		      enum streams_id id, bool mirror, int64_t limit)
{
	json_t *config = json_copy(stream->config);

	json_object_set_new(config, "max_msgs_per_subject", json_integer(limit));
	operations_add(compaction->operations, STREAM_UPDATE, id, mirror, config);
}

/* Writing the polled configuration back would unpause the streams during a migration, and reset
 * their number of replicas after a change of seats. */
static bool may_change_store(const struct compaction *compaction)
{
	const struct quorum_note *note = compaction->meshd->tracker->note;

	return compaction->call && !note->next &&
	       (!compaction->reclaim || note->current->revision == compaction->quorum);
}

static void set_limits(struct compaction *compaction, bool lowered, operations_fn then)
{
	compaction->operations = operations_new(compaction->meshd, then, compaction);
	for (size_t i = 0; i < STREAMS_COUNT; i++) {
		enum streams_id id = (enum streams_id)i;
		int64_t limit = lowered ? compaction->keep[i] : streams_rows[i].per_subject;

		if (!compaction->keep[i])
			continue;
		if (may_change_store(compaction))
			add_limit(compaction, &compaction->poll->store[i], id, false, limit);
		if (compaction->poll->mirrors[i].result == POLL_PRESENT)
			add_limit(compaction, &compaction->poll->mirrors[i], id, true, limit);
	}
	operations_run(compaction->operations);
}

static void on_restored(const struct failure *failure, void *userdata)
{
	struct compaction *compaction = userdata;
	struct meshd *meshd = compaction->meshd;

	operations_free(steal(compaction->operations));
	if (!failure) {
		compaction->polling = poll_start(meshd, on_polled_after, compaction);
		return;
	}
	log_warning("cannot restore the stream limits after compaction: %s; retrying",
		    failure->message);
	meshd->lowered_since = 1; /* a time long ago: the next poll raises the limits */
	fail(compaction, failure);
	finish(compaction, NULL);
}

static void restore(struct compaction *compaction)
{
	set_limits(compaction, false, on_restored);
}

/* --- counting the entries of each subject */

static int64_t highest_count(const json_t *info)
{
	const json_t *counts = json_object_get(json_object_get(info, "state"), "subjects"), *count;
	int64_t highest = 0;
	const char *subject;

	json_object_foreach ((json_t *)counts, subject, count)
		highest = MAX2(highest, json_integer_value(count));
	return highest;
}

static void count_page(struct counting *counting);

static void on_count(_unused_ const struct failure *failure, const json_t *info, void *userdata)
{
	struct counting *counting = userdata;
	struct compaction *compaction = counting->compaction;
	size_t page = json_object_size(json_object_get(json_object_get(info, "state"), "subjects"));

	counting->request = NULL;
	counting->highest = info ? MAX2(counting->highest, highest_count(info)) : -1;
	counting->offset += page;
	if (page &&
	    (json_int_t)counting->offset < json_integer_value(json_object_get(info, "total")))
		count_page(counting);
	else if (--compaction->left == 0)
		compaction->counted(compaction);
}

static void count_page(struct counting *counting)
{
	struct meshd *meshd = counting->compaction->meshd;

	stream_info_subjects(meshd->bus, counting->mirror ? meshd->machine : STORE_DOMAIN,
			     streams_rows[counting->id].name, counting->offset, STORE_ASK_USEC,
			     on_count, counting, &counting->request);
}

static void count_all(void *userdata)
{
	struct compaction *compaction = userdata;

	compaction->left = compaction->n_counting;
	for (size_t i = 0; i < compaction->n_counting; i++) {
		compaction->counting[i].highest = -1;
		compaction->counting[i].offset = 0;
		count_page(&compaction->counting[i]);
	}
}

static void add_counting(struct compaction *compaction, enum streams_id id, bool mirror)
{
	compaction->counting[compaction->n_counting++] = (struct counting){
		.compaction = compaction,
		.id = id,
		.mirror = mirror,
		.highest = -1,
	};
}

/* --- waiting until the entries are dropped */

static void check_dropped(struct compaction *compaction)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	bool dropped = true;

	for (size_t i = 0; i < compaction->n_counting; i++) {
		const struct counting *counting = &compaction->counting[i];

		dropped &= counting->highest >= 0 &&
			   counting->highest <= compaction->keep[counting->id];
	}
	if (dropped) {
		restore(compaction);
	} else if (boot_now_usec() < compaction->deadline_usec) {
		timer_arm(compaction->timer, COMPACT_POLL_USEC);
	} else {
		failure_set(
			&failure, FAILURE_TIMEOUT,
			"run `ployzctl store usage` to check the streams, then repeat the command",
			"cannot compact the store: its old entries were not dropped within "
			"%llu s",
			(unsigned long long)(COMPACT_USEC / 1000000));
		fail(compaction, &failure);
		restore(compaction);
	}
}

static void on_lowered(const struct failure *failure, void *userdata)
{
	struct compaction *compaction = userdata;

	operations_free(steal(compaction->operations));
	if (failure) {
		fail(compaction, failure);
		restore(compaction);
		return;
	}
	for (size_t i = 0; i < STREAMS_COUNT; i++) {
		if (compaction->keep[i] && compaction->call)
			add_counting(compaction, (enum streams_id)i, false);
		if (compaction->keep[i] && compaction->poll->mirrors[i].result == POLL_PRESENT)
			add_counting(compaction, (enum streams_id)i, true);
	}
	compaction->counted = check_dropped;
	if (compaction->n_counting)
		count_all(compaction);
	else
		restore(compaction);
}

static void lower(struct compaction *compaction)
{
	if (compaction->call && !may_change_store(compaction)) {
		failure_set(&compaction->failure, FAILURE_REFUSED, "run `ployzctl quorum show`",
			    "cannot compact the store: a change of the quorum has begun");
		finish(compaction, NULL);
		return;
	}
	compaction->deadline_usec = boot_now_usec() + COMPACT_USEC;
	set_limits(compaction, true, on_lowered);
}

/* --- the request */

/* Sets the number of entries to keep per subject, if that is below the stream's normal limit. */
static void keep(struct compaction *compaction, enum streams_id id, int64_t entries)
{
	if (entries < streams_rows[id].per_subject)
		compaction->keep[id] = entries;
}

static void on_account(const struct failure *failure, struct account *account, void *userdata)
{
	struct compaction *compaction = userdata;
	const struct store_compact_request *request = bus_call_request(compaction->call);
	int64_t manifests;

	compaction->accounting = NULL;
	if (failure) {
		fail(compaction, failure);
		finish(compaction, NULL);
		return;
	}
	manifests = MAX2(request->keep, account_manifests_kept(account) + COMPACT_MARGIN);
	account_free(account);
	keep(compaction, STREAMS_INTENT, request->keep);
	keep(compaction, STREAMS_FACTS, request->keep);
	keep(compaction, STREAMS_MANIFESTS, manifests);
	keep(compaction, STREAMS_SECRETS, request->keep);
	log_notice("compacting the store to %lld entries per subject at the request of %s",
		   (long long)request->keep,
		   request->operator_ ? request->operator_ : "an operator");
	lower(compaction);
}

/* --- store.reclaim */

static void reclaim(struct compaction *compaction)
{
	for (enum streams_id id = 0; id < STREAMS_COUNT; id++) {
		int64_t entries = RECLAIM_KEEP;

		if (!is_reclaimed(compaction, id))
			continue;
		if (id == STREAMS_INTENT || id == STREAMS_MANIFESTS) {
			const int64_t half = account_half(compaction->account, id);

			entries = account_needed(compaction->account, id, &compaction->longest[id]);
			if (half > entries + COMPACT_MARGIN)
				compaction->longest[id] = NULL;
			entries = MAX2(entries + COMPACT_MARGIN, half);
		}
		keep(compaction, id, entries);
		log_notice("compacting %s to %lld entries per subject at the request of leased",
			   streams_rows[id].name, (long long)entries);
	}
	lower(compaction);
}

/* Reads one entry after the other, until the last revisions of every namespace are found. */
static void search(const struct failure *failure, const struct stream_entry *entry, void *userdata)
{
	struct compaction *compaction = userdata;
	_cleanup_(head_freep) struct head *head = NULL;
	int64_t next = 0;

	compaction->reading = NULL;
	if (failure) {
		fail(compaction, failure);
		finish(compaction, NULL);
		return;
	}
	/* A rollback also skips an entry that it cannot decode. */
	if (entry && head_decode(entry->subject, entry->data, entry->size, &head, NULL) == 0)
		account_revisions(compaction->account, head, (int64_t)entry->sequence);
	next = account_unread(compaction->account);
	if (next)
		stream_at(compaction->meshd->bus, STORE_DOMAIN, STREAM_INTENT, (uint64_t)next,
			  STORE_ASK_USEC, search, compaction, &compaction->reading);
	else
		reclaim(compaction);
}

static void on_reclaim_account(const struct failure *failure, struct account *account,
			       void *userdata)
{
	struct compaction *compaction = userdata;

	compaction->accounting = NULL;
	compaction->account = account;
	search(failure, NULL, compaction);
}

/* --- compacting only the mirrors */

/* After another machine has compacted the store, a mirror keeps the dropped entries until the
 * mirror's limit is lowered too. */

static int64_t excess(const struct poll *poll, enum streams_id id)
{
	const struct polled_stream *mirror = &poll->mirrors[id], *stream = &poll->store[id];

	if (mirror->result != POLL_PRESENT || mirror->last_sequence != stream->last_sequence ||
	    mirror->messages < stream->messages)
		return 0;
	return (int64_t)(mirror->messages - stream->messages);
}

/* The counts come in pairs: the store's, then the mirror's. */
static void check_measured(struct compaction *compaction)
{
	bool any = false;

	for (size_t i = 0; i + 1 < compaction->n_counting; i += 2) {
		const struct counting *store = &compaction->counting[i], *mirror = store + 1;

		if (store->highest <= 0 || mirror->highest <= store->highest)
			continue;
		compaction->keep[store->id] = store->highest;
		compaction->meshd->mirror_excess[store->id] = 0;
		any = true;
	}
	compaction->n_counting = 0;
	if (any)
		lower(compaction);
	else
		finish(compaction, NULL);
}

static void measure(struct compaction *compaction)
{
	for (size_t i = 0; i < STREAMS_COUNT; i++) {
		enum streams_id id = (enum streams_id)i;

		compaction->meshd->mirror_excess[i] = excess(compaction->poll, id);
		if (!compaction->meshd->mirror_excess[i])
			continue;
		add_counting(compaction, id, false);
		add_counting(compaction, id, true);
	}
	compaction->counted = check_measured;
	if (compaction->n_counting)
		count_all(compaction);
	else
		finish(compaction, NULL);
}

/* --- starting a compaction */

static void on_polled(struct poll *poll, void *userdata)
{
	struct compaction *compaction = userdata;
	struct meshd *meshd = compaction->meshd;
	_cleanup_(marker_freep) struct marker *known = store_known(meshd->marker, poll);
	struct store_verdict verdict = store_judge(meshd->marker, known, meshd->init, poll);
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	compaction->polling = NULL;
	compaction->poll = poll;
	if (verdict.state == STORE_GOOD && compaction->call) {
		if (!compaction->reclaim)
			compaction->accounting = accounting_start(meshd, on_account, compaction);
		else if (is_reclaimed(compaction, STREAMS_INTENT) ||
			 is_reclaimed(compaction, STREAMS_MANIFESTS))
			compaction->accounting =
				accounting_start(meshd, on_reclaim_account, compaction);
		else
			reclaim(compaction);
		return;
	}
	if (verdict.state == STORE_GOOD) {
		measure(compaction);
		return;
	}
	store_failure(&verdict, known, meshd->init, poll, &failure);
	fail(compaction, &failure);
	finish(compaction, NULL);
}

static struct compaction *compaction_new(struct meshd *meshd)
{
	struct compaction *compaction = xcalloc(1, sizeof(*compaction));

	compaction->meshd = meshd;
	compaction->timer = timer_new(meshd->loop, count_all, compaction);
	meshd->compaction = compaction;
	return compaction;
}

void compact_serve(struct bus_call *call, _unused_ void *request, void *userdata)
{
	struct meshd *meshd = userdata;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct compaction *compaction;

	if (meshd->accepting || meshd->compaction) {
		bus_call_failf(call, FAILURE_REFUSED,
			       "wait for it to finish, then repeat the command",
			       "cannot compact the store: `%s` is already running",
			       meshd->accepting ? "store accept" : "store compact");
		return;
	}
	if (require_local_store(meshd, &failure) < 0 ||
	    require_store_without_objection(meshd, &failure) < 0) {
		bus_call_fail(call, &failure);
		return;
	}
	compaction = compaction_new(meshd);
	compaction->call = call;
	compaction->polling = poll_start(meshd, on_polled, compaction);
}

/* Answers with the reachable machines that run a store. Returns false if there are none. */
static bool redirect(const struct meshd *meshd, struct bus_call *call)
{
	const struct mesh_peers *peers = meshd->mesh ? meshd->mesh->peers : NULL;
	_cleanup_(strv_freep) char **stores = NULL;

	for (size_t i = 0; peers && i < peers->n_peers; i++) {
		const struct mesh_peer *peer = &peers->peers[i];
		const struct contact *contact = map_get(&meshd->mesh->contacts, peer->machine);

		if (peer->seat && contact && contact->reach.reachable)
			strv_push(&stores, xstrdup(peer->machine));
	}
	if (stores)
		bus_call_ok(call, &(struct store_compacted){ .stores = stores });
	return stores != NULL;
}

void compact_serve_reclaim(struct bus_call *call, void *request, void *userdata)
{
	struct meshd *meshd = userdata;
	const struct quorum *quorum = meshd->tracker->note->current;

	if (!meshd->has_store && redirect(meshd, call))
		return;
	if (meshd->compaction) {
		bus_call_failf(call, FAILURE_NOT_READY, NULL, "another compaction is running");
		return;
	}
	if (quorum->unfinished) {
		bus_call_failf(call, FAILURE_REFUSED, "run `ployzctl quorum show`",
			       "a change of the quorum is not finished");
		return;
	}
	compact_serve(call, NULL, meshd);
	if (meshd->compaction) {
		meshd->compaction->reclaim = request;
		meshd->compaction->quorum = quorum->revision;
	}
}

void compact_mirrors(struct meshd *meshd)
{
	struct compaction *compaction;
	bool any = false;

	for (size_t i = 0; i < STREAMS_COUNT; i++) {
		int64_t now = excess(meshd->poll, (enum streams_id)i);

		any |= now > 0 && now != meshd->mirror_excess[i];
	}
	if (!any || meshd->accepting || meshd->compaction || !audits_permit(meshd))
		return;
	compaction = compaction_new(meshd);
	compaction->polling = poll_start(meshd, on_polled, compaction);
}

void compact_free(struct meshd *meshd)
{
	struct compaction *compaction = steal(meshd->compaction);

	if (!compaction)
		return;
	poll_cancel(compaction->polling);
	accounting_cancel(compaction->accounting);
	account_free(compaction->account);
	bus_request_cancel(compaction->reading);
	operations_free(compaction->operations);
	for (size_t i = 0; i < compaction->n_counting; i++)
		bus_request_cancelp(&compaction->counting[i].request);
	timer_free(compaction->timer);
	poll_free(compaction->poll);
	failure_clear(&compaction->failure);
	if (compaction->call)
		bus_call_drop(compaction->call);
	free(compaction);
}
