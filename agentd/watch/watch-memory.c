/* Reports low memory, has the instances measured while it is low, and keeps the limit of the copies
 * current. */
#include "agentd/agentd.h"

#define MEASURE_USEC (30 * 1000000ULL)

static void on_measured(const struct machine_usage *usage, void *userdata)
{
	struct memory_watch *watch = userdata;

	machine_usage_free(watch->usage);
	watch->usage = codec_copy(&machine_usage_schema, usage);
}

static void find_copy(struct instance *fact, void *found)
{
	*(bool *)found |= fact->copy;
}

static void limit_copies(struct agentd *agentd)
{
	bool has_copy = false;
	int error = 0;

	facts_each(agentd->facts, find_copy, &has_copy);
	if (!has_copy)
		return;
	error = copy_group_limit(agentd->engine, CGROUP_ROOT).error;
	if (error && error != agentd->memory_watch.copy_error)
		log_warning("cannot limit the memory that the copies share below " CGROUP_ROOT
			    ": %s; each of their containers keeps its own limit",
			    strerror(-error));
	agentd->memory_watch.copy_error = error;
}

void memory_watch_poll(struct agentd *agentd)
{
	struct memory_watch *watch = &agentd->memory_watch;
	_cleanup_free_ char *meminfo = copy_group_read_proc("meminfo"),
			    *pressure = copy_group_read_proc("pressure/memory");

	limit_copies(agentd);
	watch->figures = memory_parse(meminfo, pressure);
	watch->state = memory_judge(&watch->figures, watch->state);
	if (watch->state == MEMORY_GOOD) {
		machine_usage_free(steal(watch->usage));
		watch->next_usec = 0;
	} else if (boot_now_usec() >= watch->next_usec) {
		watch->next_usec = boot_now_usec() + MEASURE_USEC;
		usage_measure(agentd, NULL, on_measured, watch);
	}
}

void memory_watch_check(const struct memory_watch *watch, struct problem_list *list)
{
	_cleanup_free_ char *text = NULL;
	struct problem *problem = NULL;

	if (watch->state == MEMORY_GOOD)
		return;
	text = memory_text(&watch->figures, watch->usage);
	problem = problem_add(
		list, PROBLEM_MEMORY_LOW, NULL,
		next_step_new("run `ployzctl top`, and move a service with `ployzctl "
			      "migrate NS/SERVICE --to MACHINE`, or give the machine more memory"),
		"%s", text);
	problem->advisory = true;
	problem->severity = watch->state == MEMORY_EXHAUSTED;
}
