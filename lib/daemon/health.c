/* Health: runs a daemon's checks, and reports changes to the log and the service manager. */
#include "lib/daemon/health.h"

#include <systemd/sd-daemon.h>

#include "lib/base/clock.h"
#include "lib/daemon/libraries.h"
#include "lib/base/log.h"
#include "lib/base/str.h"

#define POLL_USEC 1000000ull
#define START_USEC 50000ull /* interval between checks while a starting daemon has problems */
#define START_CHECKS 40
#define FILES_POLLS 3 /* files are checked at every third poll, and for each request */

struct health {
	const struct daemon *daemon;
	const struct config_row *rows;
	struct problem_list list;
	struct problem_list files; /* cached results of the checks that need system calls */
	struct failure bus;
	char *activity;
	char *notified; /* the last notification that was sent */
	struct timer *poll, *start;
	unsigned polls, start_checks;
	uint64_t started_usec; /* CLOCK_BOOTTIME */
	int64_t offset_usec;   /* CLOCK_REALTIME minus CLOCK_BOOTTIME at the last check */
};

/* A failed notification is sent again after the next check. */
static void notify(struct health *health)
{
	_cleanup_free_ char *text = problem_list_notification(&health->list, health->activity);

	if (streq(text, health->notified) || sd_notify(false, text) < 0)
		return;
	free(health->notified);
	health->notified = steal(text);
}

static void log_changes(const struct problem_list *before, const struct problem_list *now)
{
	for (size_t i = 0; i < before->n_problems; i++)
		if (before->problems[i].log && !problem_find(now, &before->problems[i]))
			log_notice("resolved: %s", before->problems[i].what);
	for (size_t i = 0; i < now->n_problems; i++)
		if (now->problems[i].log && !problem_find(before, &now->problems[i]))
			log_warning("%s; %s", now->problems[i].what, now->problems[i].next);
}

static void check_files(struct health *health)
{
	const struct daemon *daemon = health->daemon;

	problem_list_clear(&health->files);
	check_descriptors(&health->files, daemon->name);
	check_config(&health->files, health->rows, daemon->config->config);
	check_directory(&health->files, daemon->config->state);
	check_disk(&health->files, daemon->name, daemon->config->state);
}

/* The start of a problem moves with a jump of the wall clock, so that its age stays true. */
static void follow_clock(struct health *health)
{
	const int64_t offset_usec = clock_offset_usec();
	const int64_t jump_usec = offset_usec - health->offset_usec;

	health->offset_usec = offset_usec;
	if (llabs(jump_usec) <= CHECK_CLOCK_USEC)
		return;
	for (size_t i = 0; i < health->list.n_problems; i++) {
		struct problem *problem = &health->list.problems[i];
		uint64_t since_usec = 0;

		if (!problem->since || time_parse(problem->since, &since_usec) < 0)
			continue;
		free(problem->since);
		problem->since = time_format((uint64_t)MAX2((int64_t)since_usec + jump_usec, 0));
	}
}

/* Causes are listed before their effects. */
static void check(struct health *health)
{
	const struct daemon *daemon = health->daemon;
	struct problem_list list = { 0 };

	problem_list_extend(&list, &health->files);
	problem_add_failure(&list, PROBLEM_BUS_UNREACHABLE, NULL, &health->bus);
	if (daemon->health_ops)
		daemon->health_ops->check(&list, daemon->userdata);
	for (size_t i = 0; i < list.n_problems; i++)
		if (!list.problems[i].next)
			problem_set_next(&list.problems[i], next_log(daemon->name));
	follow_clock(health);
	problem_list_date(&list, &health->list, time_now_usec());
	log_changes(&health->list, &list);
	problem_list_clear(&health->list);
	health->list = list;
	notify(health);
	if (list.n_problems)
		health_changed(health);
}

static void on_poll(void *userdata)
{
	struct health *health = userdata;
	const struct health_ops *ops = health->daemon->health_ops;

	if (ops && ops->poll)
		ops->poll(health->daemon->userdata);
	if (health->polls++ % FILES_POLLS == 0)
		check_files(health);
	check(health);
	if (!ops || !ops->no_idle_polls)
		timer_arm(health->poll, POLL_USEC);
}

static void on_start(void *userdata)
{
	struct health *health = userdata;

	check(health);
	if (health->list.n_problems && health->start_checks++ < START_CHECKS)
		timer_arm(health->start, START_USEC);
}

struct health *health_new(const struct daemon *daemon, const struct config_row *rows)
{
	struct health *health = xcalloc(1, sizeof(*health));

	health->daemon = daemon;
	health->started_usec = boot_now_usec();
	health->rows = rows;
	health->activity = xstrdup("starting");
	health->poll = timer_new(daemon->loop, on_poll, health);
	health->start = timer_new(daemon->loop, on_start, health);
	return health;
}

void health_free(struct health *health)
{
	if (!health)
		return;
	timer_free(health->poll);
	timer_free(health->start);
	problem_list_clear(&health->list);
	problem_list_clear(&health->files);
	failure_clear(&health->bus);
	free(health->activity);
	free(health->notified);
	free(health);
}

void health_start(struct health *health)
{
	timer_arm(health->poll, POLL_USEC);
}

void health_changed(struct health *health)
{
	timer_arm_within(health->poll, POLL_USEC);
}

void health_ready(struct health *health)
{
	health->start_checks = 0;
	check_files(health);
	on_start(health);
}

void health_set_bus(struct health *health, const struct failure *failure)
{
	failure_clear(&health->bus);
	if (failure)
		failure_copy(&health->bus, failure);
	health_changed(health);
}

void health_set_activity(struct health *health, const char *activity)
{
	free(health->activity);
	health->activity = xstrdup(activity);
	notify(health);
}

json_t *health_report(struct health *health)
{
	json_t *list = json_array(), *status = json_pack("{s:o}", "problems", list);

	check_files(health);
	check(health);
	for (size_t i = 0; i < health->list.n_problems; i++)
		json_array_append_new(list,
				      codec_encode(&problem_schema, &health->list.problems[i]));
	libraries_report(status, health->started_usec);
	return status;
}
