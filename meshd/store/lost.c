/* Reports the entries that are lost with a generation, until an operator dismisses the report.
 *
 * A store that was only cut off acknowledges writes until it learns of a recovery. The entries that
 * the local mirror has received are therefore compared with the new store before it is replaced. */
#include "meshd/meshd.h"
#include "meshd/store/store.h"

#include <unistd.h>

#define LOST_FILE "lost.json"
#define COMPARED_MAX 10000 /* the last sequences of a mirror that are compared */
#define NAMED_MAX 3	   /* records that the problem names */

struct lost_reading {
	struct meshd *meshd;
	enum streams_id id;
	struct lost_entries *mirror; /* a copy of the tail */
	struct lost_entries store;
	struct stream_follow *follow;
};

static void reading_end(struct meshd *meshd)
{
	struct lost_reading *reading = steal(meshd->lost.reading);

	if (!reading)
		return;
	stream_follow_free(reading->follow);
	lost_entries_free(reading->mirror);
	lost_entries_clear(&reading->store);
	free(reading);
}

/* Tracks only intent and secrets, because machines publish their facts again, and a lost manifest
 * belongs to a lost head. */
int lost_load(struct meshd *meshd, struct failure *failure)
{
	meshd->lost.tails[STREAMS_INTENT] = tail_new(meshd, STREAMS_INTENT);
	meshd->lost.tails[STREAMS_SECRETS] = tail_new(meshd, STREAMS_SECRETS);
	return read_object(meshd->config->daemon.state, LOST_FILE, &lost_report_schema,
			   "remove that file; it only lists the entries that a recovery has lost",
			   (void **)&meshd->lost.report, failure);
}

void lost_free(struct meshd *meshd)
{
	reading_end(meshd);
	for (size_t i = 0; i < STREAMS_COUNT; i++)
		tail_free(steal(meshd->lost.tails[i]));
	lost_report_free(steal(meshd->lost.report));
}

void lost_polled(struct meshd *meshd)
{
	for (size_t i = 0; i < STREAMS_COUNT; i++)
		if (meshd->lost.tails[i])
			tail_polled(meshd->lost.tails[i], &meshd->poll->mirrors[i]);
}

/* --- the comparison */

/* Adds the lost changes to the report and saves the report. A failed write is only logged, so that
 * a full disk does not delay the new generation. */
static void keep(struct meshd *meshd, const struct lost_report *found)
{
	struct lost *lost = &meshd->lost;
	int r;

	if (!lost->report)
		lost->report = codec_new(&lost_report_schema);
	for (size_t i = 0; i < found->n_changes; i++) {
		log_warning("the store lacks the change of %s at %s", found->changes[i].what,
			    found->changes[i].at);
		lost_report_add(lost->report, found->changes[i].what, found->changes[i].at);
	}
	r = write_object(meshd->config->daemon.state, LOST_FILE, &lost_report_schema, lost->report);
	if (r < 0)
		log_errno(LOG_WARNING, r, "cannot write %s/" LOST_FILE,
			  meshd->config->daemon.state);
}

static int64_t last_of(const struct lost_entries *entries)
{
	return entries->list[entries->count - 1].sequence;
}

static void on_entry(const struct stream_entry *entry, void *userdata)
{
	struct lost_reading *reading = userdata;

	*array_add(reading->store.list, reading->store.count) =
		(struct lost_entry){ (int64_t)entry->sequence, (int64_t)entry->time_usec,
				     xstrdup(entry->subject) };
}

static void on_live(_unused_ uint64_t sequence, void *userdata)
{
	struct lost_reading *reading = userdata;
	struct meshd *meshd = reading->meshd;
	_cleanup_(lost_report_freep) struct lost_report *found = codec_new(&lost_report_schema);

	if (lost_compare(reading->mirror, &reading->store, found))
		keep(meshd, found);
	meshd->lost.compared[reading->id] = reading->store.generation;
	reading_end(meshd);
	poll_within(meshd, 0);
}

static void on_lost(const struct failure *why, void *userdata)
{
	struct lost_reading *reading = userdata;
	struct meshd *meshd = reading->meshd;

	log_warning("cannot check %s for lost entries: %s; retrying",
		    streams_rows[reading->id].name, why->message);
	reading_end(meshd);
	poll_within(meshd, WATCH_ERROR_USEC);
}

static void compare(struct meshd *meshd, enum streams_id id, const struct lost_entries *tail)
{
	static const struct stream_follow_ops ops = { .entry = on_entry,
						      .live = on_live,
						      .lost = on_lost };
	const struct stream_follow_options options = {
		.domain = STORE_DOMAIN,
		.stream = streams_rows[id].name,
		.from = STREAM_FROM_SEQUENCE,
		.sequence = (uint64_t)MAX2(last_of(tail) - COMPARED_MAX, (int64_t)1),
		.once = true,
		.headers_only = true,
	};
	struct lost_reading *reading = xmalloc(sizeof(*reading));

	*reading = (struct lost_reading){ .meshd = meshd,
					  .id = id,
					  .mirror = codec_copy(&lost_entries_schema, tail),
					  .store = { .generation = meshd->marker->generation,
						     .first = (int64_t)options.sequence } };
	meshd->lost.reading = reading;
	reading->follow = stream_follow_new(meshd->bus, &options, &ops, reading);
}

/* Skips the comparison for a mirror of another store, because an operator has ordered that
 * change. */
bool lost_is_settled(struct meshd *meshd, enum streams_id id)
{
	const struct polled_stream *mirror = &meshd->poll->mirrors[id];
	const struct tail *tail = meshd->lost.tails[id];

	if (!tail || mirror->result != POLL_PRESENT || !mirror_outdated(mirror, meshd->marker) ||
	    !streq(mirror->store, meshd->marker->store) ||
	    meshd->lost.compared[id] == meshd->marker->generation)
		return true;
	if (tail_is_ready(tail) && !tail->entries->count)
		return true;
	if (tail_is_ready(tail) && !meshd->lost.reading)
		compare(meshd, id, tail->entries);
	return false;
}

void lost_accept(struct meshd *meshd, int64_t generation)
{
	for (size_t i = 0; i < STREAMS_COUNT; i++)
		meshd->lost.compared[i] = generation;
}

/* --- the report */

void lost_check(const struct meshd *meshd, struct problem_list *list)
{
	const struct lost_report *report = meshd->lost.report;
	_cleanup_(strbuf_clear) struct strbuf names = STRBUF_INIT;

	if (!report || !report->n_changes)
		return;
	for (size_t i = 0; i < MIN2(report->n_changes, (size_t)NAMED_MAX); i++)
		strbuf_printf(&names, "%s%s", i ? ", " : "", report->changes[i].what);
	if (report->n_changes > NAMED_MAX)
		strbuf_printf(&names, " and %zu more", report->n_changes - NAMED_MAX);
	problem_add(list, PROBLEM_CHANGES_LOST, NULL,
		    next_step_new("run `ployzctl store dismiss` to list them and end this report, "
				  "then repeat those that are still needed"),
		    "acknowledged changes were lost with an earlier generation of the store: %s",
		    names.text)
		->advisory = true;
}

void lost_serve(struct bus_call *call, _unused_ void *request, void *userdata)
{
	struct meshd *meshd = userdata;
	_cleanup_free_ char *path = xasprintf("%s/" LOST_FILE, meshd->config->daemon.state);
	_cleanup_(lost_report_freep) struct lost_report *report = NULL;

	if (unlink(path) < 0 && errno != ENOENT) {
		bus_call_failf(call, FAILURE_FAILED, failure_write_hint(-errno),
			       "cannot remove %s on machine %s: %s", path, meshd->machine,
			       strerror(errno));
		return;
	}
	report = meshd->lost.report ? steal(meshd->lost.report) : codec_new(&lost_report_schema);
	bus_call_ok(call, report);
}
