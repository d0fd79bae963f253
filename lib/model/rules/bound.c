/* Decides whether a service is bound to its machine (pure decision). */
#include "lib/model/rules/bound.h"

#include "lib/base/mem.h"
#include "lib/base/str.h"
#include "lib/model/namespace/plan.h"

char *service_bond(const struct service *service)
{
	if (service->n_publish) {
		const struct host_port port = host_port_of(service, service->publish);

		return xasprintf("the host port %lld/%s", (long long)port.port,
				 protocol_names[port.protocol]);
	}
	if (service->host_network)
		return xstrdup("the host's network");
	if (strv_count(service->devices))
		return xasprintf("the device %.*s", (int)strcspn(service->devices[0], ":"),
				 service->devices[0]);
	for (size_t i = 0; i < service->n_mounts; i++)
		if (service->mounts[i].bind)
			return xasprintf("the host path %s", service->mounts[i].bind);
	return NULL;
}

bool service_is_bound(const struct service *service)
{
	_cleanup_free_ char *bond = service_bond(service);

	return bond;
}

bool service_stays_bound(const struct service *service)
{
	return service_written_path(service) || (!service->movable && service_is_bound(service));
}

const char *service_written_path(const struct service *service)
{
	for (size_t i = 0; i < service->n_mounts; i++)
		if (service->mounts[i].bind && !service->mounts[i].readonly)
			return service->mounts[i].bind;
	return NULL;
}
