/* Stamps: lets a schedule find out that a volume still equals its standby, without a refresh. The
 * volume's machine reports its stamp, and the standby's machine records that it is still current.
 */
#include <systemd/sd-id128.h>

#include "agentd/agentd.h"
#include "agentd/transfer/transfer.h"

static constexpr uint64_t FRESH_USEC = 5'000'000; /* a result answers the requests of this time */
static constexpr uint64_t KEEP_USEC = 3600'000'000;
static constexpr size_t JOBS_MAX = 2;

struct stamp {
	struct agentd *agentd;
	char *text;	     /* NULL: the volume is being written, or cannot be read */
	uint64_t begun_usec; /* of the last scan, by the wall clock */
	uint64_t ended_usec;
	struct job *job;
	loop_fn found;
};

static void stamp_free(void *p)
{
	struct stamp *stamp = p;

	job_cancel(stamp->job);
	free(stamp->text);
	free(stamp);
}

void stamps_clear(struct transfers *transfers)
{
	map_clear(&transfers->stamps, stamp_free);
}

/* A volume without a stamp is refreshed, and that refresh reports what is wrong with it. */
static void on_stamped(const struct volume_step *step, void *userdata)
{
	struct stamp *stamp = userdata;

	if (step->state == VOLUME_STEP_RUNNING)
		return;
	free(stamp->text);
	stamp->text = xstrdup(step->digest);
	stamp->ended_usec = boot_now_usec();
	stamp->job = nullptr;
	stamp->found(stamp->agentd);
}

/* Also forgets the volumes for which nobody asks any more. */
static size_t count_jobs(struct map *stamps)
{
	size_t count = 0;

	for (struct map_item *i = nullptr; (i = map_next(stamps, i));) {
		const struct stamp *stamp = i->value;

		if (stamp->job)
			count++;
		else if (boot_now_usec() > stamp->ended_usec + KEEP_USEC)
			stamp_free(map_remove(stamps, i->key));
	}
	return count;
}

/* After a power failure, a file may have other contents under its old ctime. So each boot has its
 * own stamps. */
static void scan(struct agentd *agentd, const char *name, const char *path, loop_fn found)
{
	struct stamp *stamp = map_get(&agentd->transfers.stamps, name);
	sd_id128_t boot;

	if (sd_id128_get_boot(&boot) < 0)
		arc4random_buf(&boot, sizeof(boot));
	if (!stamp) {
		stamp = xcalloc(1, sizeof(*stamp));
		stamp->agentd = agentd;
		stamp->found = found;
		map_put(&agentd->transfers.stamps, name, stamp);
	}
	stamp->begun_usec = time_now_usec();
	stamp->job = job_start(agentd,
			       &(struct volume_job){ .kind = JOB_STAMP,
						     .path = (char *)path,
						     .name = SD_ID128_TO_STRING(boot),
						     .stamp = stamp->text },
			       -1, on_stamped, stamp);
}

bool stamps_describe(struct agentd *agentd, const char *path, struct volume_copy *copy,
		     loop_fn found)
{
	const size_t running = count_jobs(&agentd->transfers.stamps);
	const struct stamp *stamp = map_get(&agentd->transfers.stamps, copy->engine_name);

	if (stamp && !stamp->job && boot_now_usec() < stamp->ended_usec + FRESH_USEC) {
		copy->stamp = xstrdup(stamp->text);
		copy->stamped = time_format(stamp->begun_usec);
		return true;
	}
	if (!(stamp && stamp->job) && running < JOBS_MAX)
		scan(agentd, copy->engine_name, path, found);
	return false;
}

void stamps_renew(struct bus_call *call, void *object, void *userdata)
{
	const struct volume_renew *request = object;
	const struct volume_order order = { .command.ns = request->ns, .volume = request->volume };
	struct agentd *agentd = userdata;
	const struct copy_record *record =
		copies_record(agentd->copies, request->ns, request->volume, request->generation);
	uint64_t usec = 0;
	int r = 0;

	if (!record || !stamp_matches(&record->copy, request->stamp) ||
	    time_parse(request->stamped, &usec) < 0) {
		steps_refuse(agentd, call, "renew the standby of", &order, NEXT_REPEAT,
			     "it is not that of this stamp");
		return;
	}
	r = copies_renew(agentd->copies, record, usec);
	if (r < 0) {
		steps_refuse(agentd, call, "renew the standby of", &order, failure_write_hint(r),
			     strerror(-r));
		return;
	}
	bus_call_ok(call, &(const struct volume_step){ .state = VOLUME_STEP_DONE });
}
