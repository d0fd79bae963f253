/* timerd: options, startup and shutdown. */
#include "timerd/timerd.h"

#define SUMMARY "runs the commands that operators have scheduled"
#define STOP_USEC (15 * SECOND_USEC) /* for the runs to end, and for their results to be stored */

static const struct config_row rows[] = {
	DAEMON_ROWS(struct timerd_config, daemon, "timerd"),
	{ "ployzctl", CONFIG_STRING, offsetof(struct timerd_config, ployzctl), "/usr/bin/ployzctl",
	  "PROGRAM", "the program that runs the commands", 0, 0 },
	CONFIG_END,
};

static const struct config_row operator_rows[] = {
	{ "operator", CONFIG_STRING, offsetof(struct own_operator, name), NULL, NULL, NULL, 0, 0 },
	{ "signing-key", CONFIG_STRING, offsetof(struct own_operator, signing_key), NULL, NULL,
	  NULL, 0, 0 },
	{ "key", CONFIG_STRING, offsetof(struct own_operator, key), NULL, NULL, NULL, 0, 0 },
	CONFIG_END,
};

static void config_freep(struct timerd_config *config)
{
	config_clear(rows, config);
}

/* Without an operator, timerd still serves requests, and other machines run the commands. */
static void read_operator(struct timerd *timerd)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *path =
		xasprintf("%s/" USER_OPERATOR ".conf", timerd->config->daemon.credentials);
	struct own_operator *own = &timerd->own;

	if (config_read(operator_rows, own, path, true, &failure) < 0)
		log_warning("%s; this machine runs no schedules", failure.message);
	if (own->signing_key)
		own->public_key = signature_public_key(own->signing_key);
	signature_key_free(steal(own->signing_key));
}

static void on_advance(void *userdata)
{
	struct timerd *timerd = userdata;

	timer_disarm(timerd->wake);
	follow_advance(timerd);
	turns_advance(timerd);
	tasks_advance(timerd);
	backups_advance(timerd->backups);
	expiries_advance(timerd->expiries);
	alerts_advance(timerd->alerts);
	if (timerd->daemon->stopping && !turns_running(timerd))
		sd_event_exit(timerd->loop, 0);
}

static void on_wake(void *userdata)
{
	deferred_schedule(((struct timerd *)userdata)->advance);
}

static bool may_end(void *userdata)
{
	struct timerd *timerd = userdata;

	turns_stop(timerd, "timerd was stopped");
	if (!turns_running(timerd))
		return true;
	/* Without a callback, the source ends the loop. */
	return sd_event_add_time_relative(timerd->loop, NULL, CLOCK_MONOTONIC, STOP_USEC, 0, NULL,
					  NULL) < 0;
}

static void timerd_clear(struct timerd *timerd)
{
	while (!LIST_EMPTY(&timerd->tasks))
		task_free(LIST_FIRST(&timerd->tasks));
	turns_free(timerd);
	backups_free(timerd->backups);
	expiries_free(timerd->expiries);
	alerts_free(timerd->alerts);
	offsite_clear(timerd);
	outages_clear(timerd);
	clock_free(timerd->clock);
	bus_subscription_free(timerd->position);
	stream_follow_free(timerd->states);
	projection_free(timerd->projection);
	timer_free(timerd->wake);
	deferred_free(timerd->advance);
	failure_clear(&timerd->states_lost);
	timetable_clear(&timerd->timetable);
	keyring_clear(&timerd->keyring);
	secret_text_free(timerd->own.key);
	free(timerd->own.name);
	free(timerd->own.public_key);
}

static const struct follow_ops follow_ops = {
	.alerts_take = alerts_take,
	.alerts_count = alerts_count,
	.backups_take = backups_take,
	.expiries_take = expiries_take,
	.turn_changed = turn_changed,
	.turns_reconsider = turns_reconsider,
};

static int run(int argc, char **argv)
{
	_cleanup_(config_freep) struct timerd_config config = { 0 };
	_cleanup_(daemon_freep) struct daemon *daemon = NULL;
	_cleanup_(timerd_clear) struct timerd timerd = { .follow_ops = &follow_ops,
							 .config = &config };
	int r = daemon_new("timerd", SUMMARY, rows, NULL, &config, argc, argv, &daemon);

	if (r <= 0)
		return r;
	r = daemon_open_bus(daemon);
	if (r <= 0)
		return r;
	timerd.daemon = daemon;
	timerd.loop = daemon->loop;
	timerd.machine = config.daemon.machine;
	timerd.advance = deferred_new(timerd.loop, on_advance, &timerd);
	timerd.wake = timer_new(timerd.loop, on_wake, &timerd);
	timerd.clock = clock_new(&timerd);
	timerd.alerts = alerts_new(&timerd);
	timerd.backups = backups_new(&timerd);
	timerd.expiries = expiries_new(&timerd);
	daemon->may_end = may_end;
	daemon->may_end_userdata = &timerd;
	read_operator(&timerd);
	r = clock_watch(timerd.clock);
	if (r >= 0)
		r = follow_start(&timerd);
	if (r >= 0)
		r = timerd_serve(&timerd);
	return r < 0 ? r : daemon_loop(daemon);
}

int main(int argc, char **argv)
{
	return run(argc, argv) < 0 ? EXIT_FAILURE : EXIT_SUCCESS;
}
