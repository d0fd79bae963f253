/* Replaces the observer of lib/store/observation.c: the test sets which machines are reachable. */
#pragma once

#include "lib/store/observation.h"

struct observer {
	struct observation observation;
	observer_fn fn;
	void *userdata;
};
static struct observer fake_observer;

int observer_new(_unused_ struct bus *bus, _unused_ const char *machine,
		 _unused_ struct projection *projection, observer_fn fn, void *userdata,
		 struct observer **ret)
{
	fake_observer = (struct observer){ .fn = fn, .userdata = userdata };
	*ret = &fake_observer;
	return 0;
}

void observer_free(struct observer *observer)
{
	if (observer)
		observation_clear(&observer->observation);
}

void observer_poll(_unused_ struct observer *observer)
{
}

const struct observation *observer_observation(const struct observer *observer)
{
	return observer ? &observer->observation : NULL;
}

/* Sets whether this machine is reachable. */
static void observe(const char *id, bool reachable)
{
	struct reachable_machine machine = { .machine = (char *)id, .reachable = reachable };
	const struct reachability report = { .machines = &machine, .n_machines = 1 };

	observation_take(&fake_observer.observation, "", &report, boot_now_usec());
	if (observation_judge(&fake_observer.observation, UINT64_MAX, boot_now_usec()))
		fake_observer.fn(fake_observer.userdata);
}
