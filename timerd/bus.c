/* Bus: serves timerd's requests, and reports its problems. */
#include "timerd/timerd.h"

static void on_task(struct bus_call *call, _unused_ void *request, void *userdata)
{
	static void (*const functions[SUBJECT_COUNT])(struct task *) = {
		[SUBJECT_SCHEDULE_ADD] = schedules_add,
		[SUBJECT_SCHEDULE_CHANGE] = schedules_change,
		[SUBJECT_SCHEDULE_RUN] = schedules_run,
		[SUBJECT_SCHEDULE_READ] = schedules_output,
		[SUBJECT_ALERT_SET] = alerts_set,
		[SUBJECT_OFFSITE_RECORD] = offsite_record,
	};

	task_new(userdata, call, functions[bus_call_subject(call)]);
}

static void on_clock(struct bus_call *call, _unused_ void *request, _unused_ void *userdata)
{
	bus_call_ok(call, &(struct clock_reading){ (int64_t)(time_now_usec() / 1000) });
}

static json_t *status(void *userdata)
{
	const struct timerd *timerd = userdata;

	return json_pack("{s:o, s:I, s:o*}", "log", projection_status(timerd->projection),
			 "running", (json_int_t)turns_running(timerd), "alerts",
			 alerts_status(timerd->alerts));
}

static void check_times(const struct timerd *timerd, struct problem_list *list)
{
	for (struct map_item *i = NULL; (i = map_next(&timerd->timetable.rows, i));) {
		const struct schedule_record *schedule = timetable_schedule(i->value);
		_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

		if (schedule && times_check(schedule->times, now_s(), &failure) < 0)
			problem_raise(list, PROBLEM_SCHEDULE_UNUSABLE, OBJECT_OF(i->key),
				      next_of_failure(&failure),
				      "this machine cannot run schedule %s: %s", i->key,
				      failure.message);
	}
}

/* Problems of runs are the same on all machines, and ployzctl reads them from the store. */
static void check(struct problem_list *list, void *userdata)
{
	const struct timerd *timerd = userdata;
	const struct machine_facts *facts = map_get(&timerd->keyring.facts, timerd->machine);

	check_projection(list, timerd->projection);
	clock_check(timerd->clock, list);
	check_times(timerd, list);
	if (projection_is_live(timerd->projection) && timerd->timetable.rows.count && facts &&
	    facts->signing_key && !streq(facts->signing_key, timerd->own.public_key))
		problem_raise(list, PROBLEM_SCHEDULES_KEY, NULL, next_restart("timerd"),
			      "this machine runs no schedules: its operator has a new key");
}

int timerd_serve(struct timerd *timerd)
{
	static const struct health_ops health = { .check = check, .no_idle_polls = true };
	static const struct bus_endpoint endpoints[] = {
		{ SUBJECT_SCHEDULE_ADD, on_task },	{ SUBJECT_SCHEDULE_CHANGE, on_task },
		{ SUBJECT_SCHEDULE_RUN, on_task },	{ SUBJECT_SCHEDULE_READ, on_task },
		{ SUBJECT_TIMER_CLOCK, on_clock },	{ SUBJECT_ALERT_SET, on_task },
		{ SUBJECT_ALERT_TEST, alerts_test },	{ SUBJECT_OFFSITE_RECORD, on_task },
		{ SUBJECT_OFFSITE_TASK, offsite_task },
	};
	static const enum subject_id writers[] = { SUBJECT_SCHEDULE_ADD, SUBJECT_SCHEDULE_CHANGE,
						   SUBJECT_ALERT_SET, SUBJECT_COUNT };

	timerd->daemon->writers = writers;
	timerd->daemon->health_ops = &health;
	return daemon_serve(timerd->daemon, endpoints, ARRAY_SIZE(endpoints), status, timerd);
}
