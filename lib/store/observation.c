/* Tracks which machines are unreachable, based on meshd's reports. */
#include "lib/store/observation.h"

#include "lib/base/clock.h"
#include "lib/base/log.h"
#include "lib/base/loop.h"
#include "lib/base/str.h"

/* Interval between checks against the store while a machine is in OBSERVED_RETURNED. The link to
 * the store may have been down too, and the projection's own retries back off. */
#define CHECK_USEC 250000ull
#define CHECKS_MAX 40 /* after this many checks, the projection's own retries suffice */

struct observed_machine {
	uint64_t reported; /* CLOCK_BOOTTIME of the last report */
	bool reachable;	   /* the state in the last report */
	bool announced;	   /* the last report has `stopping` */
	bool stopping;	   /* the same, unless that report has expired or the machine is no longer
			      awaited */
	enum observed_state state; /* never OBSERVED_STOPPING */
	uint64_t lost;		   /* CLOCK_BOOTTIME when the machine became unreachable */
	bool long_lost;		   /* unreachable for at least OBSERVATION_LOST_USEC */
	uint64_t returned;	   /* CLOCK_BOOTTIME when the machine became reachable again */
};

void observation_take(struct observation *observation, const char *self,
		      const struct reachability *report, uint64_t now)
{
	for (size_t i = 0; i < report->n_machines; i++) {
		const struct reachable_machine *machine = &report->machines[i];
		struct observed_machine *observed =
			map_get(&observation->machines, machine->machine);

		if (streq(machine->machine, self))
			continue;
		if (!observed) {
			observed = xcalloc(1, sizeof(*observed));
			map_put(&observation->machines, machine->machine, observed);
		}
		observed->reported = now;
		observed->reachable = machine->reachable;
		observed->announced = machine->stopping;
	}
}

static bool is_expired(const struct observed_machine *observed, uint64_t now)
{
	return now - observed->reported >= OBSERVATION_USEC;
}

static enum observed_state next_state(struct observed_machine *observed, uint64_t checked,
				      uint64_t now)
{
	if (!observed->reachable && !is_expired(observed, now)) {
		if (observed->state == OBSERVED_REACHABLE)
			observed->lost = now;
		return OBSERVED_UNREACHABLE;
	}
	if (observed->state == OBSERVED_UNREACHABLE)
		observed->returned = now;
	return observed->state == OBSERVED_REACHABLE || checked >= observed->returned ||
			       observed->returned - observed->lost < OBSERVATION_BRIEF_USEC
		       ? OBSERVED_REACHABLE
		       : OBSERVED_RETURNED;
}

bool observation_judge(struct observation *observation, uint64_t checked, uint64_t now)
{
	bool changed = false;

	for (struct map_item *i = NULL; (i = map_next(&observation->machines, i));) {
		struct observed_machine *observed = i->value;
		enum observed_state state = next_state(observed, checked, now);
		bool long_lost = state == OBSERVED_UNREACHABLE &&
				 now - observed->lost >= OBSERVATION_LOST_USEC;
		const bool stopping = observed->announced && !is_expired(observed, now) &&
				      (state != OBSERVED_UNREACHABLE ||
				       now - observed->lost < OBSERVATION_AWAITED_USEC);

		changed |= state != observed->state || long_lost != observed->long_lost ||
			   stopping != observed->stopping;
		observed->stopping = stopping;
		observed->state = state;
		observed->long_lost = long_lost;
		if (state == OBSERVED_REACHABLE && is_expired(observed, now))
			free(map_remove(&observation->machines, i->key));
	}
	return changed;
}

static const struct observed_machine *find(const struct observation *observation,
					   const char *machine)
{
	static const struct observed_machine unreported = { .state = OBSERVED_REACHABLE };

	if (!observation || !machine)
		return &unreported;
	return map_get(&observation->machines, machine) ?: &unreported;
}

enum observed_state observation_of(const struct observation *observation, const char *machine)
{
	const struct observed_machine *observed = find(observation, machine);

	if (observed->stopping && observed->state != OBSERVED_UNREACHABLE)
		return OBSERVED_STOPPING;
	return observed->state;
}

bool observation_is_lost(const struct observation *observation, const char *machine)
{
	return find(observation, machine)->long_lost;
}

bool observation_is_awaited(const struct observation *observation, const char *machine)
{
	const struct observed_machine *observed = find(observation, machine);

	return observed->stopping && observed->state == OBSERVED_UNREACHABLE;
}

uint64_t observation_expires(const struct observation *observation, uint64_t now)
{
	uint64_t first = 0;

	for (struct map_item *i = NULL; (i = map_next(&observation->machines, i));) {
		const struct observed_machine *observed = i->value;
		uint64_t at = observed->reported + OBSERVATION_USEC;

		if (observed->state == OBSERVED_UNREACHABLE && at > now && (!first || at < first))
			first = at;
	}
	return first;
}

char **observation_list(const struct observation *observation, enum observed_state state)
{
	char **list = NULL;

	for (struct map_item *i = NULL; observation && (i = map_next(&observation->machines, i));)
		if (((const struct observed_machine *)i->value)->state == state ||
		    observation_of(observation, i->key) == state)
			strv_push(&list, xstrdup(i->key));
	return list;
}

void observation_clear(struct observation *observation)
{
	map_clear(&observation->machines, free);
}

/* --- reports */

struct observer {
	struct observation observation;
	const char *machine;
	struct projection *projection;
	observer_fn fn;
	void *userdata;
	struct bus_subscription *subscription;
	struct timer *timer; /* fires when a report expires or the next check is due */
	int checks;	     /* number of checks since a machine became reachable again */
	uint64_t check_due;  /* earliest time for the next check (CLOCK_BOOTTIME) */
};

static void on_timer(void *userdata)
{
	struct observer *observer = userdata;

	observer_poll(observer);
}

void observer_poll(struct observer *observer)
{
	uint64_t now = boot_now_usec(), expires;
	_cleanup_(strv_freep) char **returned = NULL;

	if (!observer)
		return;
	if (observation_judge(&observer->observation, projection_checked(observer->projection),
			      now)) {
		observer->checks = 0;
		observer->fn(observer->userdata);
	}
	returned = observation_list(&observer->observation, OBSERVED_RETURNED);
	expires = observation_expires(&observer->observation, now);
	timer_disarm(observer->timer);
	if (expires)
		timer_arm(observer->timer, expires - now);
	if (!returned)
		observer->checks = 0;
	if (!returned || observer->checks >= CHECKS_MAX)
		return;
	/* Rate-limit the checks, because each completed check calls this function again. */
	if (!observer->checks || now >= observer->check_due) {
		observer->checks++;
		observer->check_due = now + CHECK_USEC;
		projection_check(observer->projection);
	}
	timer_arm_within(observer->timer, observer->check_due - now);
}

static void on_report(const struct bus_message *message, void *userdata)
{
	struct observer *observer = userdata;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(reachability_freep) struct reachability *report = NULL;

	if (!bus_is_event(message))
		return;
	if (codec_parse(&reachability_schema, message->data, message->size, CODEC_LENIENT,
			(void **)&report, &failure) < 0) {
		log_warning("cannot decode the event on %s: %s; keeping the previous report",
			    message->subject, failure.message);
		return;
	}
	observation_take(&observer->observation, observer->machine, report, boot_now_usec());
	observer_poll(observer);
}

int observer_new(struct bus *bus, const char *machine, struct projection *projection,
		 observer_fn fn, void *userdata, struct observer **ret)
{
	_cleanup_free_ char *subject = subject_make(SUBJECT_REACH, machine, NULL);
	struct observer *observer = xcalloc(1, sizeof(*observer));
	int r;

	observer->machine = machine;
	observer->projection = projection;
	observer->fn = fn;
	observer->userdata = userdata;
	observer->timer = timer_new(bus_loop(bus), on_timer, observer);
	r = bus_subscribe(bus, subject, on_report, observer, &observer->subscription);
	if (r < 0)
		observer_free(observer);
	else
		*ret = observer;
	return r;
}

void observer_free(struct observer *observer)
{
	if (!observer)
		return;
	bus_subscription_free(observer->subscription);
	timer_free(observer->timer);
	observation_clear(&observer->observation);
	free(observer);
}

const struct observation *observer_observation(const struct observer *observer)
{
	return observer ? &observer->observation : NULL;
}
