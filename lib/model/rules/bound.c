/* Decides whether a service is bound to its machine (pure decision). */
#include "lib/model/rules/bound.h"

#include "lib/base/mem.h"
#include "lib/base/str.h"
#include "lib/model/manifest/cdi.h"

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
		return xasprintf("the device %.*s", cdi_source_length(service->devices[0]),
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

bool service_publishes(const struct service *service, const struct host_port *port)
{
	for (size_t i = 0; i < service->n_publish; i++) {
		const struct host_port own = host_port_of(service, &service->publish[i]);

		if (host_ports_overlap(&own, port))
			return true;
	}
	return false;
}

bool services_share_port(const struct service *a, const struct service *b)
{
	for (size_t i = 0; i < a->n_publish; i++) {
		const struct host_port port = host_port_of(a, &a->publish[i]);

		if (service_publishes(b, &port))
			return true;
	}
	return false;
}

const char *service_written_path(const struct service *service)
{
	for (size_t i = 0; i < service->n_mounts; i++)
		if (service->mounts[i].bind && !service->mounts[i].readonly)
			return service->mounts[i].bind;
	return NULL;
}
