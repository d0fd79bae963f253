/* Schemas of the assumptions of a plan, and the sum of what earlier plans take. */
#include "lib/model/namespace/assumption.h"

#include "lib/base/mem.h"
#include "lib/base/str.h"

static const struct codec_field assumed_use_fields[] = {
	FIELD(struct assumed_use, machine, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct assumed_use, instances, CODEC_INT, .max = INT32_MAX),
	FIELD(struct assumed_use, addresses, CODEC_INT, .max = INT32_MAX),
	FIELD(struct assumed_use, memory, CODEC_SIZE, .flags = CODEC_OMIT),
	FIELD(struct assumed_use, cpus, CODEC_REAL, .flags = CODEC_OMIT),
	FIELD_LIST(struct assumed_use, host_ports, n_host_ports, CODEC_LIST, &host_port_schema),
	FIELD_END,
};
const struct codec_schema assumed_use_schema = SCHEMA(assumed_use);

static const struct codec_field assumptions_fields[] = {
	FIELD(struct assumptions, images, CODEC_PAIRS,
	      .note = "architecture of each service's image in a backup; empty: not known"),
	FIELD(struct assumptions, policy, CODEC_POINTER, .schema = &policy_schema,
	      .note = "applies if the namespace has none"),
	FIELD_LIST(struct assumptions, uses, n_uses, CODEC_LIST, &assumed_use_schema,
		   .note = "what earlier deploys take of each machine"),
	FIELD_END,
};
const struct codec_schema assumptions_schema = SCHEMA(assumptions);

static struct assumed_use *use_of(struct assumptions *assumptions, const char *machine)
{
	struct assumed_use *use = NULL;

	for (size_t i = 0; i < assumptions->n_uses; i++)
		if (streq(assumptions->uses[i].machine, machine))
			return &assumptions->uses[i];
	use = array_add(assumptions->uses, assumptions->n_uses);
	use->machine = xstrdup(machine);
	return use;
}

static void add_instance(struct assumed_use *use, const char *ns, const struct service *service)
{
	use->instances++;
	use->addresses += service_has_address(service);
	use->memory += service->resources.memory;
	use->cpus += service->resources.cpus;
	for (size_t i = 0; i < service->n_publish; i++) {
		struct host_port port = host_port_of(service, &service->publish[i]);

		port.address = xstrdup(port.address);
		port.owner = xasprintf("%s/%s", ns, service->name);
		*array_add(use->host_ports, use->n_host_ports) = port;
	}
}

void assumptions_add_plan(struct assumptions *assumptions, const struct manifest *manifest,
			  const struct plan *plan)
{
	for (size_t i = 0; i < plan->n_slots; i++) {
		const struct plan_slot *slot = &plan->slots[i];
		const struct service *service = manifest_service(manifest, slot->service);

		if (service && slot->action == SLOT_START && !service->once)
			add_instance(use_of(assumptions, slot->machine), manifest->ns, service);
	}
}
