/* Lists the published ports of services with their machines, and compares such lists (pure). */
#include "lib/model/namespace/published.h"

#include "lib/base/address.h"
#include "lib/base/str.h"
#include "lib/model/namespace/plan.h"

#define PORT_FIELD(...) FIELD(struct published_port, __VA_ARGS__)

static const struct codec_field published_port_fields[] = {
	FIELD_KEY(struct published_port, ns, "namespace", CODEC_NAME, .flags = CODEC_REQUIRED),
	PORT_FIELD(service, CODEC_STRING, .flags = CODEC_REQUIRED),
	PORT_FIELD(port, CODEC_INT, .max = 65535, .note = "port number on the machines"),
	PORT_FIELD(last, CODEC_INT, .flags = CODEC_OMIT, .max = 65535,
		   .note = "the end of a range of ports"),
	PORT_FIELD(protocol, CODEC_ENUM, .names = protocol_names),
	PORT_FIELD(address, CODEC_STRING, .note = "absent: agentd's publish-address"),
	PORT_FIELD(loopback, CODEC_BOOL,
		   .note = "the address is a loopback address, or is absent and so one by default"),
	PORT_FIELD(label, CODEC_STRING, .flags = CODEC_REQUIRED, .note = "the port as text"),
	PORT_FIELD(machines, CODEC_STRV, .note = "in a plan or a loss: after the change"),
	PORT_FIELD(from, CODEC_STRV, .note = "the machines that lose the port"),
	PORT_FIELD(to, CODEC_STRV, .note = "the machines that get the port"),
	FIELD_END,
};
const struct codec_schema published_port_schema = SCHEMA(published_port);

void published_clear(struct published_ports *list)
{
	for (size_t i = 0; i < list->n_ports; i++)
		codec_clear(&published_port_schema, &list->ports[i]);
	free(list->ports);
}

json_t *published_json(const struct published_ports *list, const char *machine)
{
	json_t *json = json_array();

	for (size_t i = 0; i < list->n_ports; i++)
		if (!machine || strv_contains(list->ports[i].machines, machine))
			json_array_append_new(
				json, codec_encode(&published_port_schema, &list->ports[i]));
	return json;
}

/* --- the list */

static bool is_loopback(const char *text)
{
	struct address address;

	return !text || (address_parse(text, 1, &address) == 0 && address_is_loopback(&address));
}

static char *label_of(const struct published_port *port)
{
	struct strbuf text = STRBUF_INIT;

	if (!address_is_any(port->address))
		strbuf_printf(&text, strchr(port->address, ':') ? "[%s]:" : "%s:", port->address);
	strbuf_printf(&text, "%lld", (long long)port->port);
	if (port->last)
		strbuf_printf(&text, "-%lld", (long long)port->last);
	strbuf_printf(&text, "/%s", protocol_names[port->protocol]);
	if (port->loopback)
		strbuf_puts(&text, port->address ? " (loopback)" : " (loopback by default)");
	return strbuf_steal(&text);
}

/* Whether the entry at `index` of the service's `publish` is the next one of the range. */
static bool extends_range(const struct published_port *range, const struct service *service,
			  size_t index)
{
	const struct publish *entry = &service->publish[index];

	return entry->host_port == (range->last ?: range->port) + 1 &&
	       host_port_of(service, entry).protocol == range->protocol &&
	       streq(entry->address, range->address);
}

void published_add(struct published_ports *list, const char *ns, const struct service *service,
		   char *const *machines)
{
	for (size_t i = 0; service && machines && i < service->n_publish;) {
		const struct publish *entry = &service->publish[i++];
		struct published_port *port = array_add(list->ports, list->n_ports);

		*port = (struct published_port){ .ns = xstrdup(ns),
						 .service = xstrdup(service->name),
						 .port = entry->host_port,
						 .protocol = host_port_of(service, entry).protocol,
						 .address = xstrdup(entry->address),
						 .loopback = is_loopback(entry->address),
						 .machines = strv_copy(machines) };
		while (i < service->n_publish && extends_range(port, service, i))
			port->last = service->publish[i++].host_port;
		port->label = label_of(port);
		strv_sort(port->machines);
	}
}

void published_add_committed(struct published_ports *list, const struct manifest *manifest,
			     const struct head_service *service, char *const *lost)
{
	const struct service *spec = manifest ? manifest_service(manifest, service->name) : NULL;
	_cleanup_(strv_freep) char **machines = NULL;

	if (!spec || !spec->n_publish)
		return;
	for (size_t i = 0; i < service->n_slots; i++)
		if (!strv_contains(lost, service->slots[i].machine))
			strv_push_unique(&machines, xstrdup(service->slots[i].machine));
	published_add(list, manifest->ns, spec, machines);
}

/* --- changes */

static const struct published_port *find(const struct published_ports *list,
					 const struct published_port *port)
{
	for (size_t i = 0; i < list->n_ports; i++)
		if (streq(list->ports[i].service, port->service) &&
		    streq(list->ports[i].label, port->label))
			return &list->ports[i];
	return NULL;
}

static char **without(char *const *machines, char *const *others)
{
	char **rest = NULL;

	for (; machines && *machines; machines++)
		if (!strv_contains(others, *machines))
			strv_push(&rest, xstrdup(*machines));
	return rest;
}

void published_compare(struct published_ports *after, const struct published_ports *before)
{
	for (size_t i = 0; i < after->n_ports; i++) {
		struct published_port *port = &after->ports[i];
		const struct published_port *old = find(before, port);

		port->from = old ? without(old->machines, port->machines) : NULL;
		port->to = without(port->machines, old ? old->machines : NULL);
	}
	for (size_t i = 0; i < before->n_ports; i++) {
		struct published_port *closed = NULL;

		if (find(after, &before->ports[i]))
			continue;
		closed = array_add(after->ports, after->n_ports);
		codec_copy_into(&published_port_schema, closed, &before->ports[i]);
		closed->from = steal(closed->machines);
	}
}

char *published_text(const struct published_port *port)
{
	_cleanup_free_ char *now = machines_phrase(port->machines);
	_cleanup_free_ char *before = machines_phrase(port->from);

	if (!port->from)
		return xasprintf("%s to %s on %s", port->label, port->service, now);
	if (!port->machines)
		return xasprintf("%s to %s, no longer on %s", port->label, port->service, before);
	return xasprintf("%s to %s on %s, no longer on %s", port->label, port->service, now,
			 before);
}
