/* Live logs: lists the containers whose output the engine has. It records the first line of each,
 * so that a rotation can be detected, and records the loss if a container is removed unsaved. */
#include "agentd/agentd.h"
#include "agentd/output/kept.h"

/* The delay after a change. It doubles while a container has written nothing. */
#define FIRST_USEC (2 * 1000000ULL)
#define LONGEST_USEC (64 * 1000000ULL)

struct live_logs {
	struct agentd *agentd;
	struct timer *timer;
	uint64_t delay_usec;
	struct kept_log *unchecked;
	size_t n_unchecked;
	struct rotation *rotation;
};

/* The containers are adopted only when the store answers, but their start requests are on disk. */
static struct kept_log *log_of_order(const struct agentd *agentd, const char *instance)
{
	_cleanup_(agent_start_freep) struct agent_start *order = order_load(agentd, instance);
	const char *container = records_id(agentd->records, instance);

	if (!order || !container)
		return NULL;
	return kept_log_new(&(struct instance){ .id = order->instance,
						.ns = order->command.ns,
						.service = order->service->name,
						.slot = order->slot,
						.deploy = order->command.deploy,
						.epoch = order->command.epoch },
			    container, order->service);
}

void live_logs_each(const struct agentd *agentd, const char *ns,
		    void (*fn)(const struct kept_log *log, void *userdata), void *userdata)
{
	_cleanup_(strv_freep) char **orders = agentd->adopted ? NULL : orders_list(agentd);

	for (char **instance = orders; instance && *instance; instance++) {
		_cleanup_(kept_log_freep) struct kept_log *log = log_of_order(agentd, *instance);

		if (log && (!ns || streq(log->ns, ns)) && !kept_is_obsolete(agentd->kept, log))
			fn(log, userdata);
	}
	for (struct map_item *i = NULL; (i = map_next(&agentd->controls, i));) {
		const struct control *control = i->value;
		_cleanup_(kept_log_freep) struct kept_log *log = NULL;

		if (!control->container || (ns && !streq(control->fact->ns, ns)))
			continue;
		log = kept_log_new(control->fact, control->container, control->service);
		if (!kept_is_obsolete(agentd->kept, log))
			fn(log, userdata);
	}
}

static void record_removed(const struct agentd *agentd)
{
	for (struct map_item *i = NULL; (i = map_next(&agentd->kept->logs, i));) {
		struct kept_log *log = i->value;

		if (log->kind != KEPT_LIVE ||
		    streq(records_id(agentd->records, log->instance), log->container))
			continue;
		log->kind = KEPT_REPLACED;
		log->saved_usec = (int64_t)time_now_usec();
		log->unsaved = true;
		kept_log_lose(log, LOSS_REMOVED, log->saved_usec);
	}
	kept_settle(agentd->kept);
}

static void add_unchecked(const struct kept_log *log, void *userdata)
{
	struct live_logs *live = userdata;

	if (!map_get(&live->agentd->kept->logs, log->container))
		codec_copy_into(&kept_log_schema, array_add(live->unchecked, live->n_unchecked),
				log);
}

static void check_next(void *userdata)
{
	struct live_logs *live = userdata;
	struct kept_log *log = NULL;

	rotation_free(steal(live->rotation));
	if (!live->n_unchecked) {
		free(steal(live->unchecked));
		live->delay_usec = MIN2(2 * live->delay_usec, LONGEST_USEC);
		timer_arm_within(live->timer, live->delay_usec);
		return;
	}
	log = &live->unchecked[--live->n_unchecked];
	live->rotation = rotation_check(live->agentd, log, check_next, live);
	codec_clear(&kept_log_schema, log);
}

static void on_timer(void *userdata)
{
	struct live_logs *live = userdata;

	if (live->rotation || !live->agentd->adopted || !live->agentd->engine->up)
		return;
	record_removed(live->agentd);
	live_logs_each(live->agentd, NULL, add_unchecked, live);
	if (live->n_unchecked)
		check_next(live);
}

struct live_logs *live_logs_new(struct agentd *agentd)
{
	struct live_logs *live = xcalloc(1, sizeof(*live));

	live->agentd = agentd;
	live->timer = timer_new(agentd->daemon->loop, on_timer, live);
	return live;
}

void live_logs_changed(struct live_logs *live)
{
	live->delay_usec = FIRST_USEC;
	timer_arm_within(live->timer, FIRST_USEC);
}

void live_logs_free(struct live_logs *live)
{
	if (!live)
		return;
	for (size_t i = 0; i < live->n_unchecked; i++)
		codec_clear(&kept_log_schema, &live->unchecked[i]);
	free(live->unchecked);
	rotation_free(live->rotation);
	timer_free(live->timer);
	free(live);
}
