/* Progress: sends the progress of deploys and output streams to the client that requested it. */
#include "agentd/output/output.h"
#include "agentd/agentd.h"

#define READERS_MAX 1024 /* maximum size of agentd->readers */

void progress_set_reader(struct agentd *agentd, const char *deploy, const struct bus_call *call)
{
	const char *inbox = bus_call_inbox(call);

	if (!inbox)
		return;
	if (agentd->readers.count >= READERS_MAX && !map_get(&agentd->readers, deploy))
		map_clear(&agentd->readers, free);
	free(map_put(&agentd->readers, deploy, xstrdup(inbox)));
}

void progress_forget_reader(struct agentd *agentd, const char *deploy)
{
	free(map_remove(&agentd->readers, deploy));
}

void progress_send_to(struct agentd *agentd, const char *reader, const char *id,
		      struct progress *progress)
{
	free(progress->machine);
	progress->machine = xstrdup(agentd->config->daemon.machine);
	free(progress->at);
	progress->at = time_format(time_now_usec());
	/* Progress is not durable: a subscriber that misses an update has to poll. */
	if (reader)
		bus_event_for(agentd->daemon->bus, SUBJECT_PROGRESS, reader, id, progress);
	else
		bus_event(agentd->daemon->bus, SUBJECT_PROGRESS, progress->machine, id, progress);
}

void progress_send(struct agentd *agentd, const char *deploy, struct progress *progress)
{
	const char *reader = map_get(&agentd->readers, deploy);

	if (reader || progress->kind != PROGRESS_LINE || !agentd->daemon->guard)
		progress_send_to(agentd, reader, deploy, progress);
}
