/* Looks up a machine or an instance in a gathered workload (pure). */
#include "ployzctl/client/workload/workload.h"

#include "lib/model/rules/fallback.h"

bool workload_covers(const struct workload *workload, const char *ns)
{
	return !workload->ns || streq(workload->ns, ns);
}

const struct response *workload_response(const struct workload *workload, const char *machine)
{
	for (size_t i = 0; i < workload->n_responses; i++)
		if (streq(workload->responses[i].machine, machine))
			return &workload->responses[i];
	return NULL;
}

static const struct instance *listed_instance(const struct agent_listed *listed, const char *id)
{
	const struct instances all = { .instances = listed->instances,
				       .n_instances = listed->n_instances };

	return instances_find(&all, id);
}

static struct slot_state reported(const struct instance *instance)
{
	return (struct slot_state){
		.label = instance_label(instance),
		.reason = instance->reason,
		.last = instance,
		.ready = instance->state == INSTANCE_READY,
		.ended = instance->state == INSTANCE_GONE || instance->state == INSTANCE_FAILED,
	};
}

static struct slot_state gone(const char *reason)
{
	return (struct slot_state){ .label = instance_state_label(INSTANCE_GONE),
				    .reason = reason,
				    .ended = true };
}

struct slot_state workload_state(const struct workload *workload, const char *machine,
				 const char *instance)
{
	static const char *const reasons[] = {
		[CONTACT_SILENT] = "its machine's agentd does not answer",
		[CONTACT_CUT_OFF] = "its machine cannot be asked without the store",
		[CONTACT_NO_ENGINE] = "its machine's container engine does not answer",
	};
	const struct response *response = workload_response(workload, machine);
	const struct instance *fact = snapshot_instance(workload->snapshot, machine, instance);
	const struct instance *seen =
		response && response->listed ? listed_instance(response->listed, instance) : NULL;

	if (!response)
		return gone("its machine was removed");
	if (seen)
		return reported(seen);
	if (response->contact < CONTACT_FACTS)
		return (struct slot_state){ .label = STATE_UNKNOWN,
					    .reason = reasons[response->contact],
					    .last = fact,
					    .unknown = true };
	/* The engine does not list a removed container, but the last fact records how it ended. */
	if (fact && (response->contact == CONTACT_FACTS || reported(fact).ended))
		return reported(fact);
	return gone("its container no longer exists");
}

const struct service *workload_spec(const struct workload *workload, const struct head *head,
				    const struct head_service *service)
{
	const struct release *release = map_get(&workload->releases, head->ns);

	return release && release->manifest ? manifest_service(release->manifest, service->name)
					    : NULL;
}

struct published_ports workload_ports(const struct workload *workload, const char *ns)
{
	struct published_ports list = { 0 };

	for (size_t i = 0; i < workload->snapshot->n_heads; i++) {
		const struct head *head = workload->snapshot->heads[i].head;
		const struct release *release = map_get(&workload->releases, head->ns);

		if (!release || (ns && !streq(ns, head->ns)))
			continue;
		for (size_t j = 0; j < head->n_services; j++)
			published_add_committed(&list, release->manifest, &head->services[j], NULL);
	}
	return list;
}

void workload_ports_json(const struct workload *workload, const char *ns, json_t *json)
{
	_cleanup_(published_clear) struct published_ports list = workload_ports(workload, ns);

	if (list.n_ports)
		json_object_set_new(json, "ports", published_json(&list, NULL));
}

/* Also matches "timed out", which curl and wget print when their own time limit expires. */
bool workload_is_slow(const struct instance *instance)
{
	return instance && instance->unhealthy && instance->reason &&
	       (streq(instance->cause, INSTANCE_TIMED_OUT) ||
		strstr(instance->reason, "timed out"));
}

char *workload_scale_step(const struct workload *workload, const struct head *head,
			  const struct head_service *service)
{
	const struct service *spec = workload_spec(workload, head, service);
	bool fixed = spec &&
		     (spec->replicas == REPLICAS_GLOBAL || spec->n_publish || spec->host_network);

	for (size_t i = 0; spec && i < spec->n_mounts; i++)
		fixed |= spec->mounts[i].volume != NULL;
	if (fixed)
		return xasprintf("run `ployzctl top %s`, and give the service more workers or CPU",
				 head->ns);
	return xasprintf("run `ployzctl scale %s/%s=%zu`", head->ns, service->name,
			 2 * service->n_slots);
}
