/* Reads the headers of the entries in the local mirrors and in the store, and compares them.
 *
 * nats-server reports an entry that it cannot read as absent, and its counts do not change. Only a
 * reading finds such damage. A reading is not atomic, so it only names suspects, which each poll
 * then requests from the store one by one. */
#include "meshd/meshd.h"
#include "meshd/store/store.h"

#include <sodium.h>

#define PERIOD_USEC (3600 * 1000000ull) /* between the audits of an unchanged cluster */
#define LIMIT_USEC 60000000ull		/* time limit of an audit in the background */
#define RETRY_USEC 10000000ull		/* doubled while audits are inconclusive */
/* Machines without a store delay an audit by up to this time for each machine above SPREAD_FROM,
 * because an election or a restart of the store is a cause for all of them at once. */
#define SPREAD_USEC 1000000ull
#define SPREAD_FROM 16
/* After this many inconclusive audits a mirror is replaced anyway, or it would stay behind. */
#define INCONCLUSIVE_MAX 3

struct part {
	struct audit *audit;
	struct audit_reading reading;
	struct stream_follow *follow;
	bool reads_store; /* the mirror has been read */
	bool ended;
};
struct audit {
	struct meshd *meshd;
	bool whole, complete;
	char **namespaces; /* NULL: all */
	struct part parts[STREAMS_COUNT];
	size_t left;
	struct timer *end;
	audit_fn fn;
	void *userdata;
};

/* --- one audit */

void audit_free(struct audit *audit)
{
	if (!audit)
		return;
	for (size_t i = 0; i < STREAMS_COUNT; i++) {
		stream_follow_free(audit->parts[i].follow);
		lost_entries_clear(&audit->parts[i].reading.mirror);
		lost_entries_clear(&audit->parts[i].reading.store);
	}
	timer_free(audit->end);
	strv_free(audit->namespaces);
	free(audit);
}

/* A reading that has failed is compared as far as it came, because damage can be the cause. */
static void on_end(void *userdata)
{
	struct audit *audit = userdata;
	struct audits *audits = &audit->meshd->audits;

	for (size_t i = 0; i < STREAMS_COUNT; i++) {
		const struct part *part = &audit->parts[i];

		if (!part->reads_store ||
		    stream_follow_seen(part->follow)->generation != part->reading.mirror.generation)
			continue;
		audit_compare(&part->reading, &audits->suspects);
		if (audit->whole && !audits->holes[i] && audit_finds_hole(&part->reading)) {
			log_warning("the local mirror of %s has lost entries; rebuilding it",
				    streams_rows[i].name);
			audits->holes[i] = true;
		}
	}
	audit->fn(audit->complete && !audit->left, audit->userdata);
}

static void on_entry(const struct stream_entry *entry, void *userdata)
{
	struct part *part = userdata;
	struct lost_entries *to = part->reads_store ? &part->reading.store : &part->reading.mirror;

	*array_add(to->list, to->count) =
		(struct lost_entry){ (int64_t)entry->sequence, (int64_t)entry->time_usec,
				     xstrdup(entry->subject) };
}

static void read_next(struct part *part);

/* The mirror is read first, so a mirror that lags has no entry that the store has yet to get. */
static void on_live(_unused_ uint64_t sequence, void *userdata)
{
	struct part *part = userdata;
	const struct stream_seen *seen = stream_follow_seen(part->follow);
	const struct marker *marker = part->audit->meshd->marker;

	if (part->ended)
		return;
	if (!part->reads_store && part->reading.mirror.count && streq(seen->store, marker->store)) {
		part->reading.mirror.generation = seen->generation;
		part->reads_store = true;
		read_next(part);
		return;
	}
	part->ended = true;
	if (--part->audit->left == 0)
		timer_arm(part->audit->end, 0);
}

static void on_lost(const struct failure *why, void *userdata)
{
	struct part *part = userdata;

	log_debug("cannot compare %s with its local mirror: %s",
		  streams_rows[part->reading.stream].name, why->message);
	if (part->reads_store || why->code != FAILURE_NOT_FOUND)
		part->audit->complete = false;
	on_live(0, part);
}

static void read_next(struct part *part)
{
	static const struct stream_follow_ops ops = { .entry = on_entry,
						      .live = on_live,
						      .lost = on_lost };
	const struct meshd *meshd = part->audit->meshd;
	_cleanup_(strv_freep) char **filters =
		audit_filters(part->reading.stream, part->audit->namespaces);
	const struct stream_follow_options options = {
		.domain = part->reads_store ? STORE_DOMAIN : meshd->machine,
		.stream = streams_rows[part->reading.stream].name,
		.filters = (const char *const *)filters,
		.from = part->audit->whole ? STREAM_FROM_ALL : STREAM_FROM_LAST_PER_SUBJECT,
		.once = true,
		.headers_only = true,
	};

	stream_follow_free(part->follow);
	part->follow = stream_follow_new(meshd->bus, &options, &ops, part);
}

struct audit *audit_start(struct meshd *meshd, bool whole, char *const *namespaces,
			  uint64_t limit_usec, audit_fn fn, void *userdata)
{
	struct audit *audit = xmalloc(sizeof(*audit));
	const struct poll *poll = meshd->poll;

	*audit = (struct audit){ .meshd = meshd,
				 .whole = whole,
				 .complete = true,
				 .namespaces = namespaces ? strv_copy(namespaces) : NULL,
				 .end = timer_new(meshd->loop, on_end, audit),
				 .fn = fn,
				 .userdata = userdata };
	for (enum streams_id id = 0; meshd->marker && id < STREAMS_COUNT; id++) {
		struct part *part = &audit->parts[id];

		/* A short audit reads only intent and secrets, because a change gets the instances
		 * from agentd, and fails anyway if its manifest is missing. */
		if (whole ? !streams_rows[id].mirrored
			  : id != STREAMS_INTENT && id != STREAMS_SECRETS)
			continue;
		*part = (struct part){ .audit = audit, .reading.stream = id };
		if (whole && poll && !stream_was_compacted(id, &poll->store[id]) &&
		    !mirror_outdated(&poll->mirrors[id], meshd->marker))
			part->reading.complete_from = poll->mirrors[id].complete_from;
		audit->left++;
		read_next(part);
	}
	timer_arm(audit->end, audit->left ? limit_usec : 0);
	return audit;
}

/* --- audits in the background */

void audits_request(struct meshd *meshd)
{
	const size_t machines = meshd->mesh && !meshd->has_store ? meshd->mesh->contacts.count : 0;
	uint64_t due = boot_now_usec();

	crypto_prepare();
	if (machines > SPREAD_FROM)
		due += SPREAD_USEC * randombytes_uniform((uint32_t)(machines - SPREAD_FROM));
	meshd->audits.due = MIN2(meshd->audits.due, due);
}

static void retry(struct audits *audits)
{
	audits->retry_usec = MIN2(MAX2(2 * audits->retry_usec, RETRY_USEC), PERIOD_USEC);
	audits->due = MIN2(audits->due, boot_now_usec() + audits->retry_usec);
}

static void on_audited(bool complete, void *userdata)
{
	struct meshd *meshd = userdata;
	struct audits *audits = &meshd->audits;

	audit_free(steal(audits->running));
	if (!complete)
		retry(audits);
	else if (!audits->suspects.count)
		audits->retry_usec = 0;
	audits->inconclusive = complete && !audits->suspects.count ? 0 : audits->inconclusive + 1;
	audits->ended = boot_now_usec();
	if (audits->suspects.count || audits->awaited)
		poll_within(meshd, 0);
	audits->awaited = false;
}

static void begin(struct meshd *meshd)
{
	meshd->audits.count++;
	meshd->audits.due = boot_now_usec() + PERIOD_USEC;
	meshd->audits.running = audit_start(meshd, true, NULL, LIMIT_USEC, on_audited, meshd);
}

/* Takes the states that the poll has found. Damage may hide behind a suspect that was cleared,
 * because an audit names only a few. */
static void take_suspects(struct audits *audits, const struct suspects *polled)
{
	struct suspects all = { .list = NULL };
	bool cleared = false;

	for (size_t i = 0; i < polled->count; i++)
		suspects_add(&all, &polled->list[i]);
	for (size_t i = 0; i < audits->suspects.count; i++)
		suspects_add(&all, &audits->suspects.list[i]);
	suspects_clear(&audits->suspects);
	for (size_t i = 0; i < all.count; i++)
		if (all.list[i].state == SUSPECT_CLEARED)
			cleared = true;
		else
			suspects_add(&audits->suspects, &all.list[i]);
	suspects_clear(&all);
	if (cleared)
		retry(audits);
}

/* Returns when the stream's leader was elected, or NULL; nats-server 2.10 does not state that. A
 * store can restart and be elected again between two polls. */
static const char *elected_at(const struct polled_stream *stream)
{
	return json_string_value(json_object_get(stream->cluster, "leader_since"));
}

/* Whether a stream or its mirror may be read from other files than at the previous poll. */
static bool has_changed(const struct poll *before, const struct poll *poll, enum streams_id id)
{
	const struct polled_stream *was = &before->store[id], *is = &poll->store[id];

	return was->result != POLL_PRESENT || !streq(was->leader, is->leader) ||
	       !streq(elected_at(was), elected_at(is)) ||
	       (before->mirrors[id].attached && !poll->mirrors[id].attached);
}

void audits_polled(struct meshd *meshd, const struct poll *before)
{
	struct audits *audits = &meshd->audits;

	take_suspects(audits, &meshd->poll->suspects);
	for (enum streams_id id = 0; id < STREAMS_COUNT; id++)
		if (!before || has_changed(before, meshd->poll, id))
			audits_request(meshd);
	if (meshd->verdict.state == STORE_GOOD && !audits->running &&
	    boot_now_usec() >= audits->due)
		begin(meshd);
}

bool audits_permit(struct meshd *meshd)
{
	struct audits *audits = &meshd->audits;

	if (!audits->running && !audits->suspects.count && audits->ended &&
	    (!audits->inconclusive || audits->inconclusive >= INCONCLUSIVE_MAX) &&
	    boot_now_usec() - audits->ended < WATCH_USEC / 2)
		return true;
	audits->awaited = true;
	if (!audits->running && !audits->suspects.count)
		begin(meshd);
	return false;
}

void audits_free(struct meshd *meshd)
{
	audit_free(steal(meshd->audits.running));
	suspects_clear(&meshd->audits.suspects);
}
