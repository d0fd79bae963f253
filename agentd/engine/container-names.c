/* Container names (pure): gives a container its host name and the entries of its /etc/hosts.
 *
 * Docker's resolver at 127.0.0.11 answers with every container of the network that has a host name,
 * whatever its namespace, and no option prevents that. It gets the name with a zero byte at the
 * end. No query matches that name, so dnsd answers; the kernel's name ends at that byte. */
#include "agentd/engine/engine.h"

#include <limits.h>

bool container_hides_hostname(const struct service *service,
			      const struct container_context *context)
{
	return service->hostname && strlen(service->hostname) < HOST_NAME_MAX && context->address &&
	       !context->podman;
}

/* The engines would replace `host-gateway` with an address of their default network, if at all. */
static const char *address_of(const char *entry, const struct service *service,
			      const struct container_context *context)
{
	const char *address = strchr(entry, ':') + 1;

	if (!streq(address, "host-gateway"))
		return address;
	return service->host_network ? "127.0.0.1" : context->bridge_address;
}

char *container_hosts_text(const struct service *service, const struct container_context *context)
{
	const char *name = service->hostname;
	struct strbuf text = STRBUF_INIT;

	strbuf_puts(&text, "127.0.0.1\tlocalhost\n::1\tlocalhost ip6-localhost ip6-loopback\n");
	for (char **entry = service->extra_hosts; entry && *entry; entry++)
		strbuf_printf(&text, "%s\t%.*s\n", address_of(*entry, service, context),
			      (int)strcspn(*entry, ":"), *entry);
	strbuf_printf(&text, "%s\t%s", context->address, name);
	if (strchr(name, '.'))
		strbuf_printf(&text, " %.*s", (int)strcspn(name, "."), name);
	strbuf_puts(&text, "\n");
	return strbuf_steal(&text);
}

static json_t *hosts_of(const struct service *service, const struct container_context *context)
{
	json_t *list = json_array();

	for (char **entry = service->extra_hosts; *entry; entry++)
		json_array_append_new(list,
				      json_sprintf("%.*s:%s", (int)strcspn(*entry, ":"), *entry,
						   address_of(*entry, service, context)));
	return list;
}

/* A value in the image counts too: some servers listen on the address in this variable. */
static bool has_variable(const struct service *service, const json_t *image)
{
	const json_t *variables = json_object_get(json_object_get(image, "Config"), "Env");

	for (size_t i = 0; i < json_array_size(variables); i++)
		if (str_starts(json_string_value(json_array_get(variables, i)) ?: "", "HOSTNAME="))
			return true;
	return settings_get(&service->env, "HOSTNAME");
}

void container_set_names(const struct service *service, const struct container_context *context,
			 json_t *body)
{
	const char *name = service->hostname ?: context->hostname;
	const bool hidden = container_hides_hostname(service, context);

	if (name)
		json_object_set_new(body, "Hostname", json_stringn(name, strlen(name) + hidden));
	if (hidden && !has_variable(service, context->image))
		json_array_append_new(json_object_get(body, "Env"),
				      json_sprintf("HOSTNAME=%s", name));
	if (service->extra_hosts)
		json_object_set_new(json_object_get(body, "HostConfig"), "ExtraHosts",
				    hosts_of(service, context));
}
