/* Reports low memory, and has the instances measured while it is low. */
#include "agentd/agentd.h"

#define MEASURE_USEC (30 * 1000000ULL)
#define PROC_MAX_BYTES (1U << 16)

/* A kernel without pressure figures has no such file. */
static char *read_proc(const char *name)
{
	_cleanup_free_ char *path = xasprintf("%s/%s", getenv("PLOYZ_PROC") ?: "/proc", name);
	char *text = NULL;

	return file_read(path, PROC_MAX_BYTES, &text, NULL) < 0 ? NULL : text;
}

static void on_measured(const struct machine_usage *usage, void *userdata)
{
	struct memory_watch *watch = userdata;

	machine_usage_free(watch->usage);
	watch->usage = codec_copy(&machine_usage_schema, usage);
}

void memory_watch_poll(struct agentd *agentd)
{
	struct memory_watch *watch = &agentd->memory_watch;
	_cleanup_free_ char *meminfo = read_proc("meminfo"),
			    *pressure = read_proc("pressure/memory");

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
