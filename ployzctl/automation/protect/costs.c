/* Estimates the costs of `protect`, and prints them before its question. */
#include "ployzctl/automation/protect/protect.h"
#include "ployzctl/core/screen.h"

#include "lib/model/rules/mounts.h"

static constexpr uint64_t DAY_USEC = 86400'000'000;
static constexpr uint64_t MINUTE_USEC = 60'000'000;
static constexpr uint64_t REACH_MAX_USEC = 2 * DAY_USEC;

#define STATES                                                                                   \
	"  earlier states, also of deleted data, fill up to `history-budget` (10%%), and reach " \
	"back "

/* A service's writes count for the first volume that it mounts and that gets a standby. */
static bool is_counted_for(const struct standby_sites *sites, const struct standby_site *site,
			   const struct service *service)
{
	for (const struct standby_site *other = sites->items; other <= site; other++)
		if (other->machine && streq(other->ns, site->ns) &&
		    service_mounts(service, other->volume))
			return other == site;
	return false;
}

/* Returns -1 if the rate of an instance is not known. */
static double daily_bytes_of(const struct standby_sites *sites, const struct standby_site *site,
			     const struct release *release, const struct answers *usage)
{
	double bytes = 0;

	for (size_t i = 0; i < usage->count; i++) {
		const struct machine_usage *machine = usage->items[i].value;

		for (size_t j = 0; machine && j < machine->n_instances; j++) {
			const struct instance_usage *instance = &machine->instances[j];
			const struct service *service =
				manifest_service(release->manifest, instance->service);

			if (!streq(instance->ns, site->ns) || !service ||
			    !is_counted_for(sites, site, service))
				continue;
			if (instance->daily_write_bytes < 0)
				return -1;
			bytes += (double)instance->daily_write_bytes;
		}
	}
	return bytes;
}

struct refresh_traffic traffic_estimate(const struct standby_sites *sites,
					const struct map *releases, const struct answers *usage,
					uint64_t every_usec)
{
	double total = 0, reach_usec = REACH_MAX_USEC;

	for (size_t i = 0; i < usage->count; i++) {
		const struct machine_usage *machine = usage->items[i].value;
		double received = 0;

		for (const struct standby_site *site = sites->items;
		     site < sites->items + sites->count; site++) {
			const struct release *release = map_get(releases, site->ns);
			double bytes = 0;

			if (!streq(site->machine, usage->items[i].machine))
				continue;
			bytes = release ? daily_bytes_of(sites, site, release, usage) : -1;
			if (bytes < 0 || !machine || machine->history_budget_bytes < 0)
				return (struct refresh_traffic){ .daily_bytes = -1 };
			/* A refresh sends no block twice. */
			if (site->bytes)
				bytes = MIN2(bytes,
					     (double)site->bytes * DAY_USEC / (double)every_usec);
			received += bytes;
		}
		if (received > 0)
			reach_usec = MIN2(reach_usec, (double)machine->history_budget_bytes /
							      received * DAY_USEC);
		total += received;
	}
	return (struct refresh_traffic){ (int64_t)MIN2(total, (double)(INT64_MAX / 2)),
					 (uint64_t)reach_usec };
}

static struct refresh_traffic measure(const struct protect_state *state, uint64_t every_usec)
{
	const struct refresh_traffic unknown = { .daily_bytes = -1 };
	_cleanup_(strv_freep) char **machines = snapshot_machines(state->status.snapshot);
	_cleanup_(usage_request_freep) struct usage_request *request =
		codec_new(&usage_request_schema);
	_cleanup_(answers_clear) struct answers usage = {};

	for (size_t i = 0; i < state->sites.count; i++)
		if (state->sites.items[i].machine)
			strv_push_unique(&request->namespaces, xstrdup(state->sites.items[i].ns));
	if (!request->namespaces || await_machines(state->status.ctl, SUBJECT_AGENT_USAGE, machines,
						   request, REQUEST_USEC, &usage) < 0)
		return unknown;
	for (size_t i = 0; i < usage.count; i++)
		if (!usage.items[i].value)
			return unknown;
	return traffic_estimate(&state->sites, &state->status.workload.releases, &usage,
				every_usec);
}

static void print_traffic(const struct protect_state *state, uint64_t every_usec)
{
	const struct refresh_traffic traffic = measure(state, every_usec);
	const uint64_t unit_usec =
		traffic.reach_usec > 120 * MINUTE_USEC ? 60 * MINUTE_USEC : MINUTE_USEC;
	_cleanup_free_ char *size = size_human((uint64_t)MAX2(traffic.daily_bytes, (int64_t)0));
	_cleanup_free_ char *reach = duration_format(traffic.reach_usec / unit_usec * unit_usec);

	if (traffic.daily_bytes < 0) {
		terminal_line(stderr,
			      "  the refreshes send what is written; that rate is not known yet");
		terminal_line(stderr, STATES "up to 2d");
		return;
	}
	terminal_line(stderr, "  at the present rate of writes, the refreshes send up to %s a day",
		      size);
	terminal_line(stderr, STATES "about %s", reach);
}

static void print_volumes(const struct ployzctl *ctl, const struct standby_sites *sites)
{
	_cleanup_(strv_freep) char **machines = NULL;
	_cleanup_free_ char *size = NULL, *pause = NULL, *places = NULL;
	const struct standby_site *slowest = NULL;
	uint64_t bytes = 0;

	for (size_t i = 0; i < sites->count; i++) {
		const struct standby_site *site = &sites->items[i];
		_cleanup_free_ char *own_size = size_human((uint64_t)site->bytes);
		_cleanup_free_ char *own_pause = duration_human(site->pause_usec);

		if (!site->machine || !site->bytes)
			continue;
		if (!screen_is_brief(ctl))
			terminal_line(stderr,
				      "  %s/%s, with any other volumes of its services: up to %s, "
				      "probably on machine %s, pauses of about %s",
				      site->ns, site->volume, own_size, site->machine, own_pause);
		bytes += (uint64_t)site->bytes;
		strv_push_unique(&machines, xstrdup(site->machine));
		if (!slowest || site->pause_usec > slowest->pause_usec)
			slowest = site;
	}
	if (!slowest) {
		terminal_line(stderr, "  each standby takes the disk space of its volume, and each "
				      "refresh pauses its services");
		return;
	}
	size = size_human(bytes);
	pause = duration_human(slowest->pause_usec);
	places = screen_phrase("machine", "machines", machines);
	terminal_line(stderr,
		      "  the standbys take up to %s on %s, and as much again while there is room",
		      size, places);
	terminal_line(stderr,
		      "  each refresh pauses a volume's services, those of %s/%s longest: about %s",
		      slowest->ns, slowest->volume, pause);
}

void costs_print(const struct protect_state *state, const struct schedule_choice *choice)
{
	_cleanup_free_ char *every = duration_human(choice->standby_usec);

	if (choice->adds_heal) {
		terminal_line(stderr, "schedule " PROTECT_HEAL " will replace the replicas of a "
				      "machine that is silent for 8 s or reboots");
		terminal_line(stderr, "  it moves no data, and a replica on a machine that is only "
				      "cut off then runs twice");
		if (!screen_is_brief(state->status.ctl))
			terminal_line(stderr, "  `update: stop-first` prevents that; each running "
					      "image takes disk space on a second machine");
	}
	if (!choice->standby_usec)
		return;
	terminal_line(stderr,
		      "schedule " PROTECT_STANDBY
		      " will copy each volume to a second machine every %s, also later ones",
		      every);
	print_volumes(state->status.ctl, &state->sites);
	print_traffic(state, choice->standby_usec);
	terminal_line(stderr,
		      "  after a boot, a service with a standby waits until the store answers");
}
