/* Remembers the last entries of a local mirror, also across a restart.
 *
 * The mirror itself cannot tell later what was lost: when it attaches to a store that ends earlier,
 * nats-server sets its last sequence back, and the entries after it can no longer be read. A
 * machine with a store also follows that, because a mirror pauses for some time when a store is cut
 * off. */
#include "meshd/meshd.h"
#include "meshd/store/store.h"

#define SAVE_USEC 2000000ull /* writes of the file are batched for this long */
#define STORE_HEARTBEAT_USEC 1000000ull
#define READ_USEC 3000000ull /* time that a new follower gets to read the mirror */

static char *file_of(const struct tail *tail)
{
	return xasprintf("tail-%s.json", streams_rows[tail->id].name);
}

static void save(void *userdata)
{
	const struct tail *tail = userdata;
	_cleanup_free_ char *file = file_of(tail);
	int r = write_object(tail->meshd->config->daemon.state, file, &lost_entries_schema,
			     tail->entries);

	if (r < 0)
		log_errno(LOG_WARNING, r, "cannot write %s/%s; retrying after the next entry",
			  tail->meshd->config->daemon.state, file);
}

struct tail *tail_new(struct meshd *meshd, enum streams_id id)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct tail *tail = xmalloc(sizeof(*tail));
	_cleanup_free_ char *file = NULL;

	*tail = (struct tail){ .meshd = meshd,
			       .id = id,
			       .save = timer_new(meshd->loop, save, tail) };
	file = file_of(tail);
	if (read_object(meshd->config->daemon.state, file, &lost_entries_schema, NULL,
			(void **)&tail->entries, &failure) < 0)
		log_warning("%s; reading the local mirror instead", failure.message);
	if (!tail->entries)
		tail->entries = codec_new(&lost_entries_schema);
	return tail;
}

void tail_free(struct tail *tail)
{
	if (!tail)
		return;
	if (timer_is_armed(tail->save))
		save(tail);
	stream_follow_free(tail->follow);
	stream_follow_free(tail->store);
	timer_free(tail->save);
	lost_entries_free(tail->entries);
	free(tail);
}

/* Keeps only entries of the tail's generation, because a follower may deliver a new generation
 * before a poll has seen that generation. */
static void keep(struct tail *tail, const struct stream_follow *from,
		 const struct stream_entry *entry)
{
	if (stream_follow_seen(from)->generation == tail->entries->generation &&
	    lost_entries_keep(tail->entries, entry))
		timer_arm_within(tail->save, SAVE_USEC);
}

static void on_entry(const struct stream_entry *entry, void *userdata)
{
	struct tail *tail = userdata;

	keep(tail, tail->follow, entry);
}

static void on_stored(const struct stream_entry *entry, void *userdata)
{
	struct tail *tail = userdata;

	keep(tail, tail->store, entry);
}

/* Polls at once if the mirror is outdated, because its replacement has waited for this reading. */
static void on_live(_unused_ uint64_t sequence, void *userdata)
{
	const struct tail *tail = userdata;
	const struct marker *marker = tail->meshd->marker;

	if (marker && tail->entries->generation != marker->generation)
		poll_within(tail->meshd, 0);
}

static struct stream_follow *follow(struct tail *tail, bool store)
{
	static const struct stream_follow_ops of_mirror = { .entry = on_entry, .live = on_live };
	static const struct stream_follow_ops of_store = { .entry = on_stored };
	const struct stream_follow_options options = {
		.domain = store ? STORE_DOMAIN : tail->meshd->machine,
		.stream = streams_rows[tail->id].name,
		.from = STREAM_FROM_LAST_PER_SUBJECT,
		.heartbeat_usec = store ? STORE_HEARTBEAT_USEC : 0,
		.headers_only = true,
	};

	return stream_follow_new(tail->meshd->bus, &options, store ? &of_store : &of_mirror, tail);
}

void tail_polled(struct tail *tail, const struct polled_stream *mirror)
{
	bool replaced = mirror->generation != tail->entries->generation;
	bool stores = tail->meshd->has_store && tail->meshd->mesh;

	if (mirror->result != POLL_PRESENT)
		return;
	if (replaced || !stores)
		stream_follow_free(steal(tail->store));
	if (replaced) {
		stream_follow_free(steal(tail->follow));
		lost_entries_free(tail->entries);
		tail->entries = codec_new(&lost_entries_schema);
		tail->entries->generation = mirror->generation;
	}
	if (!tail->follow) {
		tail->began = boot_now_usec();
		tail->follow = follow(tail, false);
	}
	if (stores && !tail->store)
		tail->store = follow(tail, true);
}

bool tail_is_ready(const struct tail *tail)
{
	return tail->follow &&
	       (stream_follow_is_live(tail->follow) || boot_now_usec() - tail->began >= READ_USEC);
}
