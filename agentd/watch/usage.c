/* Usage: answers agentd.usage. Nothing is measured or kept between requests. */
#include "agentd/agentd.h"

#include <sys/statvfs.h>

#define MEASUREMENTS_MAX 16
/* An older Docker answers once per second, so many requests must wait together. */
#define PARALLEL_MAX 96
#define MEASURE_USEC (4 * 1000000ull) /* the client waits for 5 s */

struct measurement {
	struct agentd *agentd;
	usage_fn fn;
	void *userdata;
	struct machine_usage answer;
	bool for_copy;
	size_t next, pending;
	uint64_t until; /* boot-time clock */
};
struct sample {
	struct measurement *measurement;
	struct instance_usage *instance;
};

static void advance(struct measurement *measurement);

static void note_error(struct measurement *measurement, const char *instance, const char *why)
{
	if (!measurement->answer.error)
		measurement->answer.error = xasprintf("cannot measure %s: %s", instance, why);
}

static void on_processes(const struct engine_answer *answer, void *userdata)
{
	_cleanup_free_ struct sample *sample = userdata;

	if (engine_ok(answer))
		sample->instance->usage.held_bytes = usage_read_processes(answer->json);
	else if (answer->status != 404 && answer->status != 409)
		note_error(sample->measurement, sample->instance->instance, answer->message);
	sample->measurement->pending--;
	advance(sample->measurement);
}

/* Podman's statistics do not tell the page cache apart, and without a memory controller there are
 * none. */
static bool ask_processes(struct sample *sample)
{
	const struct measurement *measurement = sample->measurement;
	struct engine *engine = measurement->agentd->engine;
	const uint64_t now = boot_now_usec();
	_cleanup_free_ char *path = NULL;

	if (!measurement->for_copy || sample->instance->usage.held_bytes != USAGE_UNKNOWN ||
	    now >= measurement->until)
		return false;
	path = xasprintf("/containers/%s/top?ps_args=%s", sample->instance->instance,
			 engine->podman ? "rss" : "-o%20pid,rss");
	engine_ask(engine, "GET", path, NULL, MAX2(measurement->until - now, 1000), on_processes,
		   xmemdup(sample, sizeof(*sample)), NULL);
	return true;
}

static void take_stats(const struct sample *sample, const json_t *stats)
{
	const struct control *control =
		control_get(sample->measurement->agentd, sample->instance->instance);
	uint64_t started_usec = 0;

	usage_read_container(stats, &sample->instance->usage);
	if (control && time_parse(control->started_at, &started_usec) == 0)
		sample->instance->daily_write_bytes = usage_read_daily_writes(
			stats, time_now_usec() - MIN2(started_usec, time_now_usec()));
}

static void on_stats(const struct engine_answer *answer, void *userdata)
{
	_cleanup_free_ struct sample *sample = userdata;
	_cleanup_json_ json_t *stats = engine_ok(answer) ? stats_parse(answer) : NULL;

	if (stats)
		take_stats(sample, stats);
	else if (answer->status != 404 && answer->status != 409) /* it has ended meanwhile */
		note_error(sample->measurement, sample->instance->instance,
			   engine_ok(answer) ? "the engine's statistics are invalid"
					     : answer->message);
	if (ask_processes(sample))
		return;
	sample->measurement->pending--;
	advance(sample->measurement);
}

static void ask(struct measurement *measurement, struct instance_usage *instance)
{
	const struct control *control = control_get(measurement->agentd, instance->instance);
	uint64_t now = boot_now_usec();

	if (!control || !control->container || control->ended)
		return;
	if (now >= measurement->until) {
		note_error(measurement, instance->instance, "the engine answers too slowly");
		return;
	}
	measurement->pending++;
	stats_ask(measurement->agentd->engine, control->container,
		  MAX2(measurement->until - now, 1000), on_stats,
		  xmemdup(&(struct sample){ measurement, instance }, sizeof(struct sample)), NULL);
}

static void advance(struct measurement *measurement)
{
	struct machine_usage *answer = &measurement->answer;

	while (measurement->next < answer->n_instances && measurement->pending < PARALLEL_MAX)
		ask(measurement, &answer->instances[measurement->next++]);
	if (measurement->pending)
		return;
	measurement->agentd->measurements--;
	measurement->fn(answer, measurement->userdata);
	codec_clear(&machine_usage_schema, answer);
	free(measurement);
}

static void add_instance(struct machine_usage *answer, const struct control *control)
{
	struct instance_usage *instance = array_add(answer->instances, answer->n_instances);

	instance->instance = xstrdup(control->fact->id);
	instance->ns = xstrdup(control->fact->ns);
	instance->service = xstrdup(control->fact->service);
	instance->slot = control->fact->slot;
	instance->restarts = control->fact->restarts;
	instance->daily_write_bytes = USAGE_UNKNOWN;
	codec_init(&resource_use_schema, &instance->usage);
	if (service_memory_limit(control->service) && control->agentd->engine->limits_memory)
		instance->usage.memory_limit_bytes =
			(int64_t)service_memory_limit(control->service);
}

static void add_machine(struct machine_usage *answer, const struct engine *engine)
{
	struct statvfs disk;

	usage_read_machine("", &answer->usage);
	answer->cpus = sysconf(_SC_NPROCESSORS_ONLN);
	if (engine->images && statvfs(engine->images, &disk) == 0) {
		answer->image_disk_bytes = (int64_t)(disk.f_blocks * disk.f_frsize);
		answer->image_disk_free_bytes = (int64_t)(disk.f_bavail * disk.f_frsize);
	}
	if (!engine->root || statvfs(engine->root, &disk) < 0)
		return;
	answer->disk_bytes = (int64_t)(disk.f_blocks * disk.f_frsize);
	answer->disk_free_bytes = (int64_t)(disk.f_bavail * disk.f_frsize);
}

void usage_measure(struct agentd *agentd, const struct usage_request *request, usage_fn fn,
		   void *userdata)
{
	struct measurement *measurement = xmalloc(sizeof(*measurement));

	agentd->measurements++;
	*measurement = (struct measurement){ .agentd = agentd,
					     .fn = fn,
					     .userdata = userdata,
					     .for_copy = request && request->for_copy,
					     .until = boot_now_usec() + MEASURE_USEC };
	codec_init(&machine_usage_schema, &measurement->answer);
	add_machine(&measurement->answer, agentd->engine);
	measurement->answer.history_budget_bytes = undo_jobs_budget_bytes(agentd);
	if (measurement->for_copy)
		measurement->answer.spare_bytes =
			copy_group_measure(agentd->engine, CGROUP_ROOT).spare_bytes;
	if (!agentd->adopted)
		note_error(measurement, "the instances", "the engine has not listed them");
	for (struct map_item *i = NULL; (i = map_next(&agentd->controls, i));) {
		const struct control *control = i->value;

		if (!request || usage_covers(request, control->fact->ns))
			add_instance(&measurement->answer, control);
	}
	advance(measurement);
}

static void on_measured(const struct machine_usage *usage, void *call)
{
	bus_call_ok(call, usage);
}

void usage_serve(struct bus_call *call, void *request, void *userdata)
{
	struct agentd *agentd = userdata;

	if (agentd->measurements >= MEASUREMENTS_MAX)
		bus_call_failf(call, FAILURE_NOT_READY, NEXT_REPEAT,
			       "cannot measure machine %s: %d measurements are already in progress",
			       agentd->config->daemon.machine, MEASUREMENTS_MAX);
	else
		usage_measure(agentd, request, on_measured, call);
}
