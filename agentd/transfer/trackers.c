/* Trackers: starts the lasting job of ployz-volume that follows the writes to a disk, and keeps it
 * off after it has missed one, until an operator removes the file that records the miss. */
#include "agentd/agentd.h"
#include "agentd/transfer/transfer.h"

#include "lib/model/rules/pauses.h"

static constexpr size_t MISS_MAX_BYTES = 8192;
static constexpr uint64_t DISK_BYTES_PER_USEC = 125; /* of a rented server */

struct tracker {
	LIST_ENTRY(tracker) entry;
	struct job *job;
	struct transfer *waiting; /* nullptr: none waits for its start */
	void (*started)(struct transfer *transfer);
};

static char *miss_path(const struct agentd *agentd)
{
	return xasprintf("%s/tracker-missed", agentd->config->daemon.state);
}

bool trackers_are_off(const struct agentd *agentd)
{
	_cleanup_free_ char *path = miss_path(agentd);

	return agentd->transfers.unsaved_miss || access(path, F_OK) == 0;
}

/* A pass that finds no tracker reads its files in full, so it begins after a failure too. */
static void on_step(const struct volume_step *step, void *userdata)
{
	struct tracker *tracker = userdata;
	struct transfer *waiting = steal(tracker->waiting);
	void (*started)(struct transfer *) = tracker->started;

	if (step->state == VOLUME_STEP_FAILED)
		log_warning("cannot track the changed blocks: %s; passes read each changed file",
			    step->reason);
	if (step->state != VOLUME_STEP_RUNNING) {
		LIST_REMOVE(tracker, entry);
		free(tracker);
	}
	if (waiting)
		started(waiting);
}

void trackers_start(struct transfer *transfer, void (*started)(struct transfer *transfer))
{
	const struct volume_job job = { .kind = JOB_TRACK, .path = transfer->path };
	struct tracker *tracker = xmalloc(sizeof(*tracker));

	*tracker = (struct tracker){ .job = job_start(transfer->agentd, &job, -1, on_step, tracker),
				     .waiting = transfer,
				     .started = started };
	LIST_INSERT_HEAD(&transfer->agentd->transfers.trackers, tracker, entry);
}

void trackers_leave(const struct transfer *transfer)
{
	struct tracker *tracker = nullptr;

	LIST_FOREACH (tracker, &transfer->agentd->transfers.trackers, entry)
		if (tracker->waiting == transfer)
			tracker->waiting = nullptr;
}

void trackers_stop(struct transfers *transfers)
{
	for (struct tracker *tracker = LIST_FIRST(&transfers->trackers), *next; tracker;
	     tracker = next) {
		next = LIST_NEXT(tracker, entry);
		if (tracker->waiting)
			continue;
		job_cancel(tracker->job);
		LIST_REMOVE(tracker, entry);
		free(tracker);
	}
}

/* The file has the `max_pause` to recommend, and in its second line the problem. An earlier miss
 * stays, because its suspects include those of this one. */
void trackers_missed(struct agentd *agentd, const char *what, uint64_t since_usec, int64_t bytes)
{
	_cleanup_free_ char *path = miss_path(agentd), *since = time_format(since_usec);
	_cleanup_free_ char *limit = pauses_limit_text((uint64_t)bytes / DISK_BYTES_PER_USEC);
	_cleanup_free_ char *text = xasprintf(
		"%s\nthe tracker of changed blocks has missed a write, and is turned off: %s; the "
		"standbys, snapshots, branches and backups made from this machine since %s may be "
		"damaged",
		limit, what, since);
	const int r =
		trackers_are_off(agentd) ? 0 : file_write_atomic(path, text, strlen(text), 0600);

	log_error("%s", strchr(text, '\n') + 1);
	if (r < 0) {
		log_errno(LOG_ERR, r, "cannot write %s", path);
		agentd->transfers.unsaved_miss = steal(text);
	}
	trackers_stop(&agentd->transfers);
	listings_distrust(agentd);
}

void trackers_check(struct agentd *agentd, struct problem_list *list)
{
	_cleanup_free_ char *path = miss_path(agentd), *text = nullptr;
	const char *unsaved = agentd->transfers.unsaved_miss;
	const char *what = "the tracker of changed blocks has missed a write, and is turned off";
	const char *limit = "10m";
	char *end = nullptr;

	if (unsaved && file_write_atomic(path, unsaved, strlen(unsaved), 0600) == 0)
		free(steal(agentd->transfers.unsaved_miss));
	if (!trackers_are_off(agentd))
		return;
	if (file_read(path, MISS_MAX_BYTES, &text, nullptr) < 0)
		text = xstrdup(agentd->transfers.unsaved_miss);
	end = text ? strchr(text, '\n') : nullptr;
	if (end) {
		*end = '\0';
		limit = text;
		what = end + 1;
	}
	problem_add(
		list, PROBLEM_TRACKER_MISSED, nullptr,
		next_local("run `rm %s` to try the tracker again; until then, a copy reads each "
			   "changed file during its pause, which `max_pause: %s` permits",
			   path, limit),
		"%s", what);
}
