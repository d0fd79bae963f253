/* Progress: sends the progress of deploys and output streams to the machine that requested it. */
#include "agentd/agentd.h"

#define READERS_MAX 1024 /* limit of agentd->readers */

void progress_set_reader(struct agentd *agentd, const char *id, const struct bus_call *call)
{
	_cleanup_free_ char *machine = id ? bus_call_machine(call) : NULL;

	if (!machine)
		return;
	if (agentd->readers.count >= READERS_MAX && !map_get(&agentd->readers, id))
		map_clear(&agentd->readers, free);
	free(map_put(&agentd->readers, id, steal(machine)));
}

void progress_send(struct agentd *agentd, const char *id, struct progress *progress)
{
	const char *reader = map_get(&agentd->readers, id);

	free(progress->machine);
	progress->machine = xstrdup(agentd->config->daemon.machine);
	free(progress->at);
	progress->at = time_format(time_now_usec());
	/* Progress is not durable: a subscriber that missed it polls. */
	bus_event(agentd->daemon->bus, SUBJECT_PROGRESS,
		  reader ? reader : agentd->config->daemon.machine, id, progress);
}
