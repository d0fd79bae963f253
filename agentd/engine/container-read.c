/* Container (pure): parses the engine's description of a container. Its labels may come from an
 * image or another program, so only records.c can determine whether agentd created the
 * container. */
#include "agentd/engine/engine.h"

#include "lib/base/address.h"

#define LABEL "ployz."
#define NEVER "0001-"	     /* the start time of a container that was never started */
#define EXIT_INTERRUPTED 255 /* exit code that Docker reports after a power failure */

static const char *text(const json_t *object, const char *key)
{
	return json_string_value(json_object_get(object, key));
}

static const char *label_get(const json_t *labels, const char *key)
{
	char name[64];
	const char *value;

	snprintf(name, sizeof(name), LABEL "%s", key);
	value = text(labels, name);
	return value && *value ? value : NULL;
}

static int64_t label_int(const json_t *labels, const char *key, int64_t otherwise)
{
	const char *value = label_get(labels, key);
	int64_t number;

	return value && int_parse(value, 0, INT64_MAX, &number) == 0 ? number : otherwise;
}

static bool is_one_of(const char *status, const char *const *list)
{
	for (; *list; list++)
		if (streq(status, *list))
			return true;
	return false;
}

/* After a reboot, Podman reports a previously running container as `created`, with no exit code. */
static void read_interrupted(struct container_seen *seen)
{
	if (!seen->created || !seen->started_at || str_starts(seen->started_at, NEVER))
		return;
	seen->created = false;
	seen->exit_code = EXIT_INTERRUPTED;
}

/* Handles Docker's states and Podman's additional ones: configured, initialized, stopped,
 * stopping. */
static void read_state(const json_t *json, struct container_seen *seen)
{
	static const char *const made[] = { "created", "configured", "initialized", NULL };
	static const char *const runs[] = { "running", "paused", "stopping", NULL };
	const json_t *state = json_object_get(json, "State");
	const char *status =
		json_is_string(state) ? json_string_value(state) : text(state, "Status");

	seen->paused = streq(status, "paused");
	seen->created = is_one_of(status, made);
	seen->running = is_one_of(status, runs);
	seen->restarting = streq(status, "restarting");
	seen->oom = json_is_true(json_object_get(state, "OOMKilled"));
	seen->started_at = xstrdup(text(state, "StartedAt"));
	seen->exit_code = -1;
	if (json_is_object(state) && !seen->running && !seen->created)
		seen->exit_code = json_integer_value(json_object_get(state, "ExitCode")) & 255;
	read_interrupted(seen);
}

static bool read_restarts(const json_t *json)
{
	const json_t *policy =
		json_object_get(json_object_get(json, "HostConfig"), "RestartPolicy");
	const char *name = text(policy, "Name");

	return name && *name && !streq(name, "no");
}

/* Labels are validated because their values end up in paths, subjects and store entries. */
static bool is_instance(const json_t *labels, const char *id)
{
	return id && instance_id_valid(id) && name_valid(label_get(labels, "namespace")) &&
	       name_valid(label_get(labels, "service"));
}

/* A port that is bound to all addresses gets a NULL address. */
static void add_host_port(struct container_seen *seen, int64_t number, bool udp,
			  const char *address)
{
	struct host_port *port;

	if (number <= 0 || number > 65535)
		return;
	if (address_is_any(address) || ip_family(address) == AF_UNSPEC)
		address = NULL;
	for (size_t i = 0; i < seen->n_host_ports; i++) {
		port = &seen->host_ports[i];
		if (port->port == number && (port->protocol == PROTOCOL_UDP) == udp &&
		    streq(port->address, address))
			return;
	}
	port = array_add(seen->host_ports, seen->n_host_ports);
	port->port = number;
	port->protocol = udp ? PROTOCOL_UDP : PROTOCOL_TCP;
	port->address = xstrdup(address);
}

static struct instance *read_instance(const json_t *json, const json_t *labels, const char *id,
				      struct container_seen *seen)
{
	struct instance *instance = codec_new(&instance_schema);
	const char *spec = label_get(labels, "spec");

	instance->id = xstrdup(id);
	instance->container = xstrdup(seen->id);
	instance->ns = xstrdup(label_get(labels, "namespace"));
	instance->service = xstrdup(label_get(labels, "service"));
	instance->slot = label_int(labels, "slot", 0);
	instance->deploy = xstrdup(label_get(labels, "deploy"));
	instance->epoch = label_int(labels, "epoch", 0);
	instance->hash = xstrdup(label_get(labels, "hash"));
	instance->address = xstrdup(seen->address);
	/* The image id is ImageID in a list item, and Image in an inspection. */
	instance->digest =
		xstrdup(text(json, "ImageID") ? text(json, "ImageID") : text(json, "Image"));
	instance->restarts = MAX2(json_integer_value(json_object_get(json, "RestartCount")), 0);
	instance->exit_code = seen->exit_code;
	instance->state = seen->running	  ? INSTANCE_STARTING
			  : seen->created ? INSTANCE_CREATED
					  : INSTANCE_STOPPED;
	if (!spec || codec_parse(&service_schema, spec, strlen(spec), CODEC_PARTIAL,
				 (void **)&seen->service, NULL) < 0)
		return instance;
	instance->image = xstrdup(seen->service->image);
	for (size_t i = 0; i < seen->service->n_ports; i++) {
		struct port *port = array_add(instance->ports, instance->n_ports);

		codec_copy_into(&port_schema, port, &seen->service->ports[i]);
	}
	return instance;
}

/* The engine reports no address for a stopped container, so the label is the fallback. */
static void read_address(const json_t *json, const json_t *labels, const char *network,
			 struct container_seen *seen)
{
	const json_t *networks =
		json_object_get(json_object_get(json, "NetworkSettings"), "Networks");
	const char *address = text(json_object_get(networks, network), "IPAddress");

	if (!instance_address_valid(address))
		address = label_get(labels, "address");
	seen->address = instance_address_valid(address) ? xstrdup(address) : NULL;
}

/* An inspection has one name, whereas a list item may have several; each begins with a slash. */
static void read_name(const json_t *json, struct container_seen *seen)
{
	const char *name = text(json, "Name");

	if (!name)
		name = json_string_value(json_array_get(json_object_get(json, "Names"), 0));
	seen->name = xstrdup(name && *name == '/' ? name + 1 : name);
}

static void read_volumes(const json_t *json, struct container_seen *seen)
{
	const json_t *mounts = json_object_get(json, "Mounts"), *mount;
	size_t i;

	json_array_foreach (mounts, i, mount)
		if (streq(text(mount, "Type"), "volume") && text(mount, "Name"))
			strv_push_unique(&seen->volumes, xstrdup(text(mount, "Name")));
}

void container_read(const json_t *json, const char *network, struct container_seen *ret)
{
	const json_t *labels = json_object_get(json, "Labels"),
		     *ports = json_object_get(json, "Ports");
	const char *run, *id;
	const json_t *port;
	size_t i;

	*ret = (struct container_seen){ 0 };
	if (!labels)
		labels = json_object_get(json_object_get(json, "Config"), "Labels");
	ret->id = xstrdup(text(json, "Id"));
	ret->machine = xstrdup(label_get(labels, "machine"));
	run = label_get(labels, "run");
	read_name(json, ret);
	read_state(json, ret);
	read_volumes(json, ret);
	read_address(json, labels, network, ret);
	ret->engine_restarts = read_restarts(json);
	json_array_foreach (ports, i, port)
		add_host_port(ret, json_integer_value(json_object_get(port, "PublicPort")),
			      streq(text(port, "Type"), "udp"), text(port, "IP"));
	id = run ? run : label_get(labels, "instance");
	if (!is_instance(labels, id))
		return;
	if (!run) {
		ret->instance = read_instance(json, labels, id, ret);
		return;
	}
	ret->run = xstrdup(run);
	ret->command = read_instance(json, labels, id, ret);
	ret->command->slot = INSTANCE_RUN_SLOT;
}

char *container_exit_text(const char *subject, int64_t exit_code, bool oom, bool copy, bool podman,
			  const struct service *service)
{
	const char *cause = "";

	/* Podman has no OOM event, and Podman 4 does not always show an OOM kill in an inspection.
	 * cgroup v1 sends that event to all containers of the copies. */
	if (copy && oom && exit_code != EXIT_KILLED)
		cause = " ran while the kernel killed a process of a copy for lack of memory "
			"(OOM), and";
	else if (copy && oom)
		cause = " was killed by the kernel for lack of memory (OOM), and";
	else if (copy && exit_code == EXIT_KILLED)
		cause = " was killed, probably by the kernel for lack of memory (OOM), and";
	else if (oom)
		cause = " exceeded its memory limit (OOM) and";
	else if (podman && exit_code == EXIT_KILLED && service_memory_limit(service))
		cause = " was killed, possibly for exceeding its memory limit (OOM), and";
	return xasprintf("%s%s ended with exit code %lld", subject, cause, (long long)exit_code);
}

void container_clear(struct container_seen *seen)
{
	free(seen->id);
	free(seen->name);
	free(seen->machine);
	instance_free(seen->instance);
	service_free(seen->service);
	free(seen->run);
	instance_free(seen->command);
	free(seen->started_at);
	free(seen->address);
	for (size_t i = 0; i < seen->n_host_ports; i++)
		codec_clear(&host_port_schema, &seen->host_ports[i]);
	free(seen->host_ports);
	strv_free(seen->volumes);
	*seen = (struct container_seen){ 0 };
}
