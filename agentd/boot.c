/* Boot: starts the containers that the engine does not restart after a reboot (those with secret
 * files, and all containers under Podman), without needing the bus. */
#include "agentd/agentd.h"

#define START_USEC (30 * 1000000ull)

/* An instance with a saved start request. */
struct saved {
	struct boot *boot;
	char *instance;
	struct agent_start *order; /* NULL: not loaded, or unreadable */
	struct writer writer;
	struct container_seen seen; /* `id` is NULL unless it is agentd's container */
	bool unknown;		    /* the engine has not shown the container's state */
	bool due;
};
struct boot {
	struct agentd *agentd;
	struct saved *items;
	size_t n_items;
	size_t pending; /* requests to the engine */
};

static void boot_free(struct boot *boot)
{
	for (size_t i = 0; i < boot->n_items; i++) {
		free(boot->items[i].instance);
		agent_start_free(boot->items[i].order);
		conflicts_clear(&boot->items[i].writer);
		container_clear(&boot->items[i].seen);
	}
	free(boot->items);
	free(boot);
}

/* Whether the container is down, and only agentd would start it. */
static bool is_down(const struct saved *saved)
{
	const struct agentd *agentd = saved->boot->agentd;
	const struct container_seen *seen = &saved->seen;

	return seen->id && !seen->running && !seen->created &&
	       records_restart(agentd->records, saved->instance) &&
	       !records_flag(agentd->records, saved->instance, RECORD_FINISHED);
}

static void load(struct saved *saved)
{
	const struct agentd *agentd = saved->boot->agentd;
	const struct container_seen *seen = &saved->seen;
	struct agent_start *order = saved->order = order_load(agentd, saved->instance);

	if (!order)
		return;
	conflicts_describe(order->command.ns, order->command.epoch, order->service,
			   VOLUME_SET(order), &saved->writer);
	saved->due = is_down(saved) && states_service_restarts(order->service, seen->exit_code) &&
		     !mounts_barring(agentd, seen->volumes, NULL) &&
		     !marks_any(agentd, MARK_GUARDED, seen->volumes);
}

static bool are_rivals(const struct saved *a, const struct saved *b)
{
	return a != b && (conflicts_volume(&a->writer, &b->writer) ||
			  (streq(a->writer.ns, b->writer.ns) &&
			   image_data_shared(a->boot->agentd, a->instance, b->instance)));
}

/* Returns another instance that can write to an exclusive volume of this one, or NULL. Of two
 * instances that are due, the newer one starts. */
static const struct saved *other_writer(const struct saved *saved)
{
	for (size_t i = 0; i < saved->boot->n_items; i++) {
		const struct saved *other = &saved->boot->items[i];
		const struct container_seen *seen = &other->seen;

		if (are_rivals(saved, other) &&
		    (other->unknown || seen->running || seen->restarting ||
		     (other->due && other->writer.epoch >= saved->writer.epoch)))
			return other;
	}
	return NULL;
}

static void on_started(const struct engine_answer *answer, void *userdata)
{
	const struct saved *saved = userdata;
	struct boot *boot = saved->boot;
	struct control *control = control_get(boot->agentd, saved->instance);

	if (!engine_ok(answer))
		log_warning("cannot start %s: %s", saved->instance, answer->message);
	boot->agentd->writers.booting--;
	if (control)
		writers_forget_process(control);
	deferred_schedule(boot->agentd->changed);
	if (--boot->pending == 0)
		boot_free(boot);
}

static void start(struct saved *saved)
{
	struct agentd *agentd = saved->boot->agentd;
	const char *instance = saved->instance;
	const struct saved *other = other_writer(saved);
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *path = xasprintf("/containers/%s/start", saved->seen.id);

	if (other) {
		log_warning("cannot start %s: %s can write to its exclusive volume; retrying when "
			    "the store answers",
			    instance, other->instance);
		return;
	}
	if (!filter_load_saved(agentd->filter)) {
		log_warning("cannot start %s: the packet filter's tables do not exist; the "
			    "instance will be started when the store answers",
			    instance);
		return;
	}
	if (secrets_open_again(agentd, instance, saved->order->service, &failure) < 0) {
		log_warning("cannot start %s: %s", instance, failure.message);
		return;
	}
	log_notice("starting %s, which was running before the machine or the engine restarted",
		   instance);
	saved->boot->pending++;
	agentd->writers.booting++;
	engine_ask(agentd->engine, "POST", path, NULL, START_USEC, on_started, saved, NULL);
}

static void start_all(struct boot *boot)
{
	bool any = false;

	for (size_t i = 0; !boot->agentd->adopted && i < boot->n_items; i++)
		any |= is_down(&boot->items[i]);
	for (size_t i = 0; any && i < boot->n_items; i++)
		load(&boot->items[i]);
	for (size_t i = 0; i < boot->n_items; i++)
		if (boot->items[i].due)
			start(&boot->items[i]);
	if (!boot->pending)
		boot_free(boot);
}

static void on_inspected(const struct engine_answer *answer, void *userdata)
{
	struct saved *saved = userdata;
	const struct agentd *agentd = saved->boot->agentd;

	container_read(answer->json, "", &saved->seen);
	saved->unknown = !engine_ok(answer) && answer->status != 404;
	if (!engine_ok(answer) ||
	    !records_owner(agentd->records, &saved->seen, agentd->config->daemon.machine))
		container_clear(&saved->seen);
	if (--saved->boot->pending == 0)
		start_all(saved->boot);
}

void boot_begin(struct agentd *agentd)
{
	_cleanup_(strv_freep) char **instances = agentd->adopted ? NULL : orders_list(agentd);
	struct boot *boot = NULL;
	bool any = false;

	for (char **instance = instances; instance && *instance; instance++)
		any |= records_restart(agentd->records, *instance);
	if (!any)
		return;
	boot = xcalloc(1, sizeof(*boot));
	boot->agentd = agentd;
	boot->n_items = boot->pending = strv_count(instances);
	boot->items = xcalloc(boot->n_items, sizeof(*boot->items));
	for (size_t i = 0; i < boot->n_items; i++) {
		_cleanup_free_ char *path =
			xasprintf("/containers/%s/json",
				  records_id(agentd->records, instances[i]) ?: instances[i]);

		boot->items[i] = (struct saved){ .boot = boot, .instance = xstrdup(instances[i]) };
		engine_ask(agentd->engine, "GET", path, NULL, ENGINE_USEC, on_inspected,
			   &boot->items[i], NULL);
	}
}
