/* Problems: the health checks for the engine, the network, the packet filter, facts, containers and
 * images. */
#include "agentd/agentd.h"
#include "agentd/deploy/takeover.h"
#include "agentd/engine/image-store.h"
#include "agentd/watch/disks.h"
#include "lib/daemon/config-keys.h"

#include <unistd.h>

/* If the engine has never answered, only its socket path indicates whether it is Podman. */
static const char *engine_units(const struct engine *engine)
{
	return engine->podman || strstr(engine->socket, "podman")
		       ? "ployz-podman.socket ployz-podman"
		       : "docker.socket docker";
}

/* Returns NULL if the engine is usable. The socket file is checked too, because open connections
 * survive its removal or a change of its permissions. */
static const char *engine_error(const struct engine *engine)
{
	int error = access(engine->socket, W_OK) < 0 ? errno : 0;

	if (error && (engine->up || error != ENOENT))
		return strerror(error);
	if (engine->up)
		return NULL;
	if (engine->timed_out && engine->events)
		return "it does not answer, and is suspended or overloaded";
	return engine->tried ? "it is not running, or does not answer" : "it has not answered yet";
}

static void check_engine(const struct engine *engine, struct problem_list *list)
{
	const char *error = engine_error(engine);

	/* It is advisory, so that it does not stop an upgrade of such a machine. */
	if (engine->remaps)
		problem_add(list, PROBLEM_ENGINE_REMAPS, nullptr, next_local(NEXT_REMAPS),
			    "container engine " REASON_REMAPS)
			->advisory = true;
	if (engine->unsupported)
		problem_add(
			list, PROBLEM_ENGINE_UNSUPPORTED, NULL,
			next_step_new("%s", engine->unsupported),
			"cannot use the container engine at %s: its version is not supported: %s",
			engine->socket, engine->error);
	else if (error)
		problem_add(list, PROBLEM_ENGINE_UNREACHABLE, NULL,
			    next_restart_or(engine_units(engine), next_log("agentd")),
			    "cannot reach the container engine at %s: %s", engine->socket, error);
	else if (engine->unanswered_polls >= WATCH_UNANSWERED_POLLS)
		problem_raise(
			list, PROBLEM_ENGINE_UNREACHABLE, NULL,
			next_restart_or(engine_units(engine),
					next_local("resume its process with SIGCONT")),
			"container engine at %s does not answer: it is suspended or overloaded",
			engine->socket);
}

/* The network is checked only when the engine answers. */
static void check_network(struct agentd *agentd, struct problem_list *list)
{
	const struct network *network = &agentd->network;
	const char *filter = filter_problem(agentd->filter);
	_cleanup_free_ char *reason =
		network->error ? next_strip(network->error, network->step) : NULL;
	_cleanup_free_ char *filter_reason = filter ? next_strip(filter, NEXT_FILTER) : NULL;

	if (!network->error)
		problem_add_failure(list, PROBLEM_NETWORK_DIFFERS, NULL, &network->difference);
	else if (agentd->engine->up)
		problem_add(list, PROBLEM_NETWORK_UNUSABLE, NULL, next_of_hint(network->step),
			    "cannot start containers: %s", reason);
	if (filter)
		problem_add(list, PROBLEM_FILTER_UNUSABLE, NULL, next_of_hint(NEXT_FILTER),
			    "cannot start containers: %s", filter_reason);
	bridge_watch_check(agentd, list);
}

/* A service without a probe stays ready while its container is paused. */
static void check_containers(const struct agentd *agentd, struct problem_list *list)
{
	for (struct map_item *i = NULL; (i = map_next(&agentd->controls, i));) {
		const struct control *control = i->value;

		if (control->paused && !freezer_knows(agentd->freezer, control->container))
			problem_raise(list, PROBLEM_CONTAINER_PAUSED, OBJECT_OF(i->key),
				      next_local("run `%s unpause %s`",
						 agentd->engine->podman ? "podman" : "docker",
						 i->key),
				      "container %s paused", i->key);
	}
}

static void check(struct problem_list *list, void *userdata)
{
	struct agentd *agentd = userdata;

	check_engine(agentd->engine, list);
	disk_watch_check(agentd->disk_watch, list);
	memory_watch_check(&agentd->memory_watch, list);
	facts_check(agentd->facts, list);
	check_network(agentd, list);
	check_containers(agentd, list);
	writers_check(agentd, list);
	settle_check(agentd->settle, list);
	strays_check(agentd, list);
	image_data_check(agentd, list);
	freezer_check(agentd->freezer, list);
	trackers_check(agentd, list);
	timelines_check(agentd, list);
	image_watch_check(agentd, list);
	/* All daemons share the file, so one report for the machine is enough. */
	config_keys_report(list, agentd->daemon->config->config);
}

static void poll_all(void *userdata)
{
	struct agentd *agentd = userdata;

	engine_ping(agentd->engine);
	image_store_poll(agentd->engine);
	bridge_watch_poll(agentd);
	address_watch_poll(agentd);
	image_watch_poll(agentd);
	runtime_watch_poll(agentd);
	disk_watch_poll(agentd->disk_watch);
	old_images_poll(agentd->old_images);
	memory_watch_poll(agentd);
	image_scans_poll(agentd);
	strays_poll(agentd);
}

const struct health_ops agentd_health = { .check = check, .poll = poll_all };
