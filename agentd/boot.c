/* Boot: starts the containers that the engine does not restart after a reboot (those with secret
 * files, and all containers under Podman), without needing the bus. */
#include "agentd/agentd.h"

#define START_USEC (30 * 1000000ull)

struct boot {
	struct agentd *agentd;
	char *instance;
};

static void start(const struct boot *boot, const struct container_seen *seen)
{
	struct agentd *agentd = boot->agentd;
	_cleanup_(agent_start_freep) struct agent_start *order = order_load(agentd, boot->instance);
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *path = xasprintf("/containers/%s/start", seen->id);

	if (!order || records_flag(agentd->records, boot->instance, RECORD_FINISHED) ||
	    !states_service_restarts(order->service, seen->exit_code))
		return;
	if (mounts_barring(agentd, seen->volumes, NULL) ||
	    marks_any(agentd, MARK_GUARDED, seen->volumes))
		return;
	if (!filter_load_saved(agentd->filter)) {
		log_warning("cannot start %s: the packet filter's tables do not exist; the "
			    "instance will be started when the store answers",
			    boot->instance);
		return;
	}
	if (secrets_open_again(agentd, boot->instance, order->service, &failure) < 0) {
		log_warning("cannot start %s: %s", boot->instance, failure.message);
		return;
	}
	log_notice("starting %s, which was running before the machine or the engine restarted",
		   boot->instance);
	engine_ask_detached(agentd->engine, "POST", path, START_USEC);
}

static void on_inspected(const struct engine_answer *answer, void *userdata)
{
	struct boot *boot = userdata;
	_cleanup_(container_clear) struct container_seen seen = { 0 };

	container_read(answer->json, "", &seen);
	if (engine_ok(answer) && !boot->agentd->adopted && !seen.running && !seen.created &&
	    records_owner(boot->agentd->records, &seen, boot->agentd->config->daemon.machine))
		start(boot, &seen);
	free(boot->instance);
	free(boot);
}

void boot_begin(struct agentd *agentd)
{
	_cleanup_(strv_freep) char **instances = orders_list(agentd);

	for (char **instance = instances; !agentd->adopted && instance && *instance; instance++) {
		const char *id = records_id(agentd->records, *instance);
		_cleanup_free_ char *path = id ? xasprintf("/containers/%s/json", id) : NULL;
		struct boot *boot;

		if (!path || !records_restart(agentd->records, *instance))
			continue;
		boot = xcalloc(1, sizeof(*boot));
		boot->agentd = agentd;
		boot->instance = xstrdup(*instance);
		engine_ask(agentd->engine, "GET", path, NULL, ENGINE_USEC, on_inspected, boot,
			   NULL);
	}
}
