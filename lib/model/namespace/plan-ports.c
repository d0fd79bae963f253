/* The schema of a host port, and the comparison of two of them (pure). */
#include "lib/model/namespace/plan.h"

#include "lib/base/address.h"
#include "lib/base/str.h"

static const struct codec_field host_port_fields[] = {
	FIELD(struct host_port, port, CODEC_INT, .flags = CODEC_REQUIRED, .min = 1, .max = 65535),
	FIELD(struct host_port, protocol, CODEC_ENUM, .names = protocol_names),
	FIELD(struct host_port, owner, CODEC_STRING,
	      .note = "namespace/service that uses the port; absent: a program outside Ployz"),
	FIELD(struct host_port, address, CODEC_STRING,
	      .note = "local address of the socket; absent if unknown"),
	FIELD_END,
};
const struct codec_schema host_port_schema = {
	.name = "host_port",
	.size = sizeof(struct host_port),
	.fields = host_port_fields,
};

struct host_port host_port_of(const struct service *service, const struct publish *publish)
{
	const struct port *port = service_port(service, publish->port);

	return (struct host_port){ .port = publish->host_port,
				   .protocol = port ? port->protocol : PROTOCOL_TCP,
				   .address = publish->address };
}

bool host_ports_overlap(const struct host_port *a, const struct host_port *b)
{
	return a->port == b->port && a->protocol == b->protocol &&
	       addresses_overlap(a->address, b->address);
}
