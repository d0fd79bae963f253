/* Notes when each machine has announced a shutdown, has become unreachable or has returned, from
 * the reports of the local meshd. This needs no request, so a schedule with `on_outage` costs
 * nothing until then. */
#include "timerd/timerd.h"

#include "lib/store/observation.h"

struct outage {
	bool lasts;
	uint64_t changed_usec; /* its beginning or its end; boot-time clock */
};

/* A machine that has just booted may still have the announcement in its facts. */
static void take_announcements(struct timerd *timerd)
{
	_cleanup_(strv_freep) char **stopping =
		observation_list(observer_observation(timerd->observer), OBSERVED_STOPPING);

	for (char **machine = stopping; machine && *machine; machine++) {
		const struct outage *outage = map_get(&timerd->outages, *machine);

		if (!strv_contains(timerd->stopping, *machine) && !(outage && outage->lasts))
			timerd->announced_usec = boot_now_usec();
	}
	if (!stopping)
		timerd->announced_usec = 0;
	strv_free(timerd->stopping);
	timerd->stopping = steal(stopping);
}

static void on_observed(void *userdata)
{
	struct timerd *timerd = userdata;
	_cleanup_(strv_freep) char **unreachable =
		observation_list(observer_observation(timerd->observer), OBSERVED_UNREACHABLE);

	take_announcements(timerd);
	for (char **machine = unreachable; machine && *machine; machine++)
		if (!map_get(&timerd->outages, *machine))
			map_put(&timerd->outages, *machine, xcalloc(1, sizeof(struct outage)));
	for (struct map_item *i = NULL; (i = map_next(&timerd->outages, i));) {
		struct outage *outage = i->value;
		const bool lasts = strv_contains(unreachable, i->key);

		if (lasts != outage->lasts)
			*outage = (struct outage){ lasts, boot_now_usec() };
	}
	deferred_schedule(timerd->advance);
}

uint64_t outages_due_usec(struct timerd *timerd, uint64_t delay_usec, uint64_t run_usec)
{
	uint64_t first_usec = UINT64_MAX;

	if (!timerd->observer) {
		const int r = observer_new(timerd->daemon->bus, timerd->machine, timerd->projection,
					   on_observed, timerd, &timerd->observer);

		if (r < 0)
			log_errno(LOG_ERR, r, "cannot subscribe to the reports of meshd");
	}
	for (struct map_item *i = NULL; (i = map_next(&timerd->outages, i));) {
		const struct outage *outage = i->value;
		const uint64_t due_usec =
			due_outage_usec(outage->changed_usec, delay_usec, run_usec);

		first_usec = MIN2(first_usec, due_usec);
	}
	return first_usec;
}

void outages_clear(struct timerd *timerd)
{
	observer_free(timerd->observer);
	strv_free(timerd->stopping);
	map_clear(&timerd->outages, free);
}
