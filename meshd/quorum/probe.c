/* Reports this machine's state for the planning of a quorum change. */
#include "meshd/integrity/integrity.h"
#include "meshd/meshd.h"
#include "meshd/quorum/quorum.h"

#include <sys/statvfs.h>

#define RECENT_MAX 32 /* maximum number of recent entries listed in a probe */
/* Two machines that have just joined need less than this time to find each other. */
#define LINK_DOWN_USEC 15000000ull

struct probing {
	struct meshd *meshd;
	struct direct_call *call;
	struct store_probe *probe;
	struct polling *polling;
	struct stream_follow *follow;
};

static void probing_free(void *userdata)
{
	struct probing *probing = userdata;

	poll_cancel(probing->polling);
	stream_follow_free(probing->follow);
	store_probe_free(probing->probe);
	free(probing);
}

static void on_entry(const struct stream_entry *entry, void *userdata)
{
	struct store_probe *probe = ((struct probing *)userdata)->probe;

	if (probe->n_recent == RECENT_MAX) {
		free(probe->recent[0].subject);
		memmove(probe->recent, probe->recent + 1,
			--probe->n_recent * sizeof(*probe->recent));
	}
	*array_add(probe->recent, probe->n_recent) = (struct entry_name){
		.sequence = (int64_t)entry->sequence,
		.subject = xstrdup(entry->subject),
	};
}

static void on_live(_unused_ uint64_t sequence, void *userdata)
{
	struct probing *probing = userdata;

	direct_call_end(probing->call, NULL, probing->probe);
}

/* A failed read is ignored: a recovery needs only the sequences, and the subjects are just for the
 * operator's information. */
static void on_lost(_unused_ const struct failure *why, void *userdata)
{
	on_live(0, userdata);
}

static void read_recent(struct probing *probing)
{
	static const struct stream_follow_ops ops = { .entry = on_entry,
						      .live = on_live,
						      .lost = on_lost };
	const struct stream_follow_options options = {
		.domain = probing->meshd->machine,
		.stream = STREAM_INTENT,
		.from = STREAM_FROM_LAST_PER_SUBJECT,
		.once = true,
		.headers_only = true,
	};

	probing->follow = stream_follow_new(probing->meshd->bus, &options, &ops, probing);
}

/* The heads refer to the manifests, so a recovery must take both streams from one history. */
static bool is_continued(const struct poll *poll, size_t id)
{
	if (id == STREAMS_INTENT || id == STREAMS_MANIFESTS)
		return poll->mirrors[STREAMS_INTENT].continued &&
		       poll->mirrors[STREAMS_MANIFESTS].continued;
	return poll->mirrors[id].continued;
}

static void add_mirrors(struct store_probe *probe, const struct audits *audits,
			const struct poll *poll, const struct marker *known)
{
	for (size_t i = 0; i < STREAMS_COUNT; i++) {
		const struct polled_stream *mirror = &poll->mirrors[i];
		const bool lacks_last = mirror->stated_usec && !mirror->last_time_usec;
		const bool lags = mirror->generation == known->generation &&
				  mirror->last_sequence < known->seen[i].sequence;

		if (mirror->result == POLL_PRESENT && streq(mirror->store, known->store))
			*array_add(probe->mirrors, probe->n_mirrors) = (struct mirror_view){
				.stream = xstrdup(streams_rows[i].name),
				.generation = mirror->generation,
				.sequence = mirror->last_sequence,
				.time_usec = mirror->last_time_usec,
				.seen = lags ? known->seen[i].sequence : 0,
				.damaged = audits->holes[i] || lacks_last,
				.continued = probe->reverted && is_continued(poll, i),
			};
	}
}

static void on_polled(struct poll *result, void *userdata)
{
	_cleanup_(poll_freep) struct poll *poll = result;
	struct probing *probing = userdata;
	struct meshd *meshd = probing->meshd;
	const struct quorum_note *note = meshd->tracker->note;
	struct store_probe *probe = probing->probe;
	_cleanup_(marker_freep) struct marker *known = store_known(meshd->marker, poll);
	enum store_state state = store_judge(meshd->marker, known, NULL, poll).state;
	int64_t last = poll->mirrors[STREAMS_INTENT].last_sequence;
	bool paused = poll_is_paused(poll);
	/* While the local bus is reconnecting, the coordinator probes often and does not need the
	 * subjects of recent entries. */
	bool attaches = note->bus_outdated && !meshd->tracker->reattached;

	probing->polling = NULL;
	meshd->verdict_outdated = state != meshd->verdict.state;
	if (meshd->verdict_outdated || paused != poll_is_paused(meshd->poll))
		poll_within(meshd, 0);
	probe->generation = MAX2(store_accept_generation(known, poll) - 1, note->announced);
	probe->usable =
		state == STORE_GOOD && !paused && known->generation >= note->current->generation;
	/* Damage needs no second poll, and `doctor` may have reported it already. */
	probe->contradicts = (store_is_error(state) && failure_is_set(&meshd->error)) ||
			     state == STORE_DAMAGED || repair_unreadable(meshd);
	probe->reverted = state == STORE_BEHIND || state == STORE_DIVERGED;
	probe->damaged = probe->contradicts || (paused && !note->next);
	if (meshd->unreachable.since)
		probe->silent_usec = (int64_t)(boot_now_usec() - meshd->unreachable.since);
	add_mirrors(probe, &meshd->audits, poll, known);
	if (!probe->usable && last && !attaches)
		read_recent(probing);
	else
		on_live(0, probing);
}

/* A machine that has never had a store has no store directory, so the state directory is used
 * instead. */
static uint64_t free_bytes(const struct meshd_config *config)
{
	struct statvfs disk;

	if (statvfs(config->store_data, &disk) < 0 && statvfs(config->daemon.state, &disk) < 0)
		return 0;
	return (uint64_t)disk.f_bavail * disk.f_frsize;
}

void probe_serve(struct meshd *meshd, struct direct_call *call, _unused_ const void *request)
{
	struct probing *probing;
	char *version = NULL;

	if (!meshd->marker ||
	    bus_server_version(meshd->config->daemon.bus, ADMIN_CONNECT_USEC, &version, NULL) < 0) {
		direct_call_refuse(call, "%s",
				   meshd->marker ? "the local bus does not answer"
						 : "the machine does not belong to a cluster yet");
		return;
	}
	probing = xcalloc(1, sizeof(*probing));
	probing->meshd = meshd;
	probing->call = call;
	probing->probe = codec_new(&store_probe_schema);
	probing->probe->version = xstrdup(version_current);
	probing->probe->nats_version = version;
	probing->probe->store_version = xstrdup(meshd->servers[0].version);
	if (meshd->mesh)
		probing->probe->unreached = mesh_unreached(meshd->mesh, LINK_DOWN_USEC);
	probing->probe->room = free_bytes(meshd->config);
	probing->polling = poll_start(meshd, on_polled, probing);
	direct_call_own(call, probing_free, probing);
}
