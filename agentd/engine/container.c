/* Container (pure): builds the engine's container configuration for a service. */
#include "agentd/engine/engine.h"

#include <inttypes.h>

#include "agentd/engine/resolver.h"
#include "lib/model/manifest/cdi.h"
#include "lib/model/manifest/privileges.h"

/* Makes the OOM killer kill containers before the machine's own processes. */
#define OOM_SCORE 500
#define COPY_OOM_SCORE 1000
#define LABEL "ployz."

char *container_run_name(const struct agent_run *order)
{
	return instance_id(order->command.ns, order->service->name, INSTANCE_RUN_SLOT,
			   order->command.deploy);
}

json_t *container_strings(char *const *v)
{
	json_t *list = json_array();

	for (; v && *v; v++)
		json_array_append_new(list, json_string(*v));
	return list;
}

/* Encodes the fields that a restarted agentd needs to control a running instance; files and secrets
 * are omitted. */
static char *spec_text(const struct service *service, const struct volume_set *volumes)
{
	_cleanup_(service_freep) struct service *copy = NULL;
	struct service spec;

	codec_init(&service_schema, &spec);
	spec.name = service->name;
	spec.image = service->image;
	spec.ports = service->ports;
	spec.n_ports = service->n_ports;
	spec.publish = service->publish;
	spec.n_publish = service->n_publish;
	spec.ready = service->ready;
	spec.stop_grace = service->stop_grace;
	spec.restart = service->restart;
	spec.once = service->once;
	spec.may_finish = service->may_finish;
	spec.schedule = service->schedule;
	spec.mounts = service->mounts;
	spec.n_mounts = service->n_mounts;
	spec.resources = service->resources;
	spec.host_network = service->host_network;
	spec.expand = service->expand;
	spec.network = service->network;
	copy = codec_copy(&service_schema, &spec);
	conflicts_drop_shared(copy, volumes);
	return codec_print(&service_schema, copy);
}

static void label(json_t *labels, const char *key, char *value)
{
	_cleanup_free_ char *name = xasprintf(LABEL "%s", key);
	_cleanup_free_ char *owned = value;

	json_object_set_new(labels, name, json_string(owned ? owned : ""));
}

/* The label prefix is reserved for agentd. A manifest that uses the prefix is refused, and image
 * labels with the prefix are overridden, with an empty value if necessary. */
static json_t *labels_of(const struct service *service, const struct agent_command *command,
			 const char *digest, const struct container_context *context)
{
	static const char *const none[] = { "instance", "slot", "run" };
	json_t *labels = json_object();

	/* Keeps Watchtower away, whose copy of a container would get no traffic. */
	json_object_set_new(labels, "com.centurylinklabs.watchtower.enable", json_string("false"));
	for (size_t i = 0; i < service->labels.count; i++)
		json_object_set_new(labels, service->labels.items[i].key,
				    json_string(service->labels.items[i].value));
	for (size_t i = 0; i < ARRAY_SIZE(none); i++)
		label(labels, none[i], NULL);
	label(labels, "namespace", xstrdup(command->ns));
	label(labels, "service", xstrdup(service->name));
	label(labels, "deploy", xstrdup(command->deploy));
	label(labels, "epoch", xasprintf("%lld", (long long)command->epoch));
	label(labels, "hash", service_hash(service, digest));
	label(labels, "machine", xstrdup(context->machine));
	label(labels, "address", xstrdup(context->address));
	return labels;
}

/* Avoids printf, which would leave copies of a secret in memory. */
static void add_variable(json_t *list, const char *key, const char *value)
{
	_cleanup_(strbuf_clear) struct strbuf line = { .secret = true };

	strbuf_puts(&line, key);
	strbuf_puts(&line, "=");
	strbuf_puts(&line, value);
	json_array_append_new(list, json_string(line.text));
}

/* Omits a variable whose secret was not decrypted; secrets.c has already refused such a start. */
static json_t *env_of(const struct settings *env, const struct pairs *opened)
{
	json_t *list = json_array();

	for (size_t i = 0; i < env->count; i++) {
		const struct setting *setting = &env->items[i];
		const char *value = setting->text ? setting->text
				    : opened	  ? pairs_get(opened, setting->key)
						  : NULL;

		if (value)
			add_variable(list, setting->key, value);
	}
	return list;
}

static char *port_key(const struct port *port)
{
	return xasprintf("%lld/%s", (long long)port->port, protocol_names[port->protocol]);
}

static void set_ports(const struct service *service, const struct container_context *context,
		      json_t *body, json_t *host)
{
	json_t *exposed = json_object(), *bindings = json_object();

	json_object_set_new(body, "ExposedPorts", exposed);
	json_object_set_new(host, "PortBindings", bindings);
	for (size_t i = 0; i < service->n_ports; i++) {
		_cleanup_free_ char *key = port_key(&service->ports[i]);

		json_object_set_new(exposed, key, json_object());
	}
	for (size_t i = 0; i < service->n_publish; i++) {
		const struct publish *publish = &service->publish[i];
		const struct port *port = service_port(service, publish->port);
		_cleanup_free_ char *key = NULL, *number = NULL;
		json_t *list;

		if (!port)
			continue;
		key = port_key(port);
		number = xasprintf("%lld", (long long)publish->host_port);
		list = json_object_get(bindings, key);
		if (!list) {
			list = json_array();
			json_object_set_new(bindings, key, list);
		}
		json_array_append_new(list, json_pack("{s:s, s:s}", "HostIp",
						      publish->address ? publish->address
								       : context->publish_address,
						      "HostPort", number));
	}
}

static void add_ulimit(json_t *list, const char *name, int64_t soft, int64_t hard)
{
	json_array_append_new(list, json_pack("{s:s, s:I, s:I}", "Name", name, "Soft",
					      (json_int_t)soft, "Hard", (json_int_t)hard));
}

/* Podman's default limits may exceed the machine's limits, so the machine's limits are requested
 * explicitly. */
static json_t *ulimits_of(const struct resources *resources,
			  const struct container_context *context)
{
	struct ulimit nofile = { .soft = resources->open_files, .hard = resources->open_files };
	int64_t most = context->nofile ? (int64_t)context->nofile : INT64_MAX;
	bool needs_nproc = context->podman;
	json_t *list = json_array();

	for (size_t i = 0; i < resources->ulimits.count; i++) {
		const struct ulimit *limit = &resources->ulimits.items[i];

		needs_nproc &= !streq(limit->name, "nproc");
		if (streq(limit->name, "nofile"))
			nofile = *limit;
		else
			add_ulimit(list, limit->name, limit->soft, limit->hard);
	}
	add_ulimit(list, "nofile", MIN2(nofile.soft, most), MIN2(nofile.hard, most));
	if (needs_nproc)
		add_ulimit(list, "nproc", (int64_t)context->nproc, (int64_t)context->nproc);
	return list;
}

/* A limit that the kernel cannot enforce is left out, because some engines would refuse the
 * container. The plan has warned about it. */
static void set_limits(const struct service *service, const struct container_context *context,
		       json_t *host)
{
	const struct resources *resources = &service->resources;
	const struct copy_memory *copy = context->copy;
	double cpus = MAX2(resources->cpus, resources->cpu_limit);
	uint64_t memory = service_memory_limit(service)
				  ?: context->limits_memory ? context->memory / 2
							    : 0;

	/* It holds also while agentd cannot set the limit that the copies share. */
	if (copy && copy->limit_bytes && (!memory || memory > (uint64_t)copy->limit_bytes))
		memory = (uint64_t)copy->limit_bytes;
	if (copy && copy->parent)
		json_object_set_new(host, "CgroupParent", json_string(copy->parent));
	/* Docker refuses a limit above the number of CPUs. */
	if (context->cpus > 0)
		cpus = MIN2(cpus, (double)context->cpus);
	if (cpus > 0 && !strv_contains(context->unenforced, "cpus"))
		json_object_set_new(host, "NanoCpus", json_integer((json_int_t)(cpus * 1e9)));
	if (memory && !strv_contains(context->unenforced, "memory"))
		json_object_set_new(host, "Memory", json_integer((json_int_t)memory));
	if ((context->limits_pids || resources->pids != RESOURCES_PIDS) &&
	    !strv_contains(context->unenforced, "pids"))
		json_object_set_new(host, "PidsLimit", json_integer((json_int_t)resources->pids));
	if (resources->shm_size)
		json_object_set_new(host, "ShmSize", json_integer((json_int_t)resources->shm_size));
	json_object_set_new(host, "Ulimits", ulimits_of(resources, context));
	json_object_set_new(host, "OomScoreAdj",
			    json_integer(copy ? COPY_OOM_SCORE : OOM_SCORE));
}

/* Without NET_RAW, ping needs ICMP sockets. Docker lets every group open them, and Podman at most
 * the group 0. */
static json_t *sysctls_of(const struct service *service, const struct container_context *context)
{
	const struct pairs *sysctls = &service->sysctls;
	json_t *object = json_object();

	if (context->podman && !service->host_network)
		json_object_set_new(object, "net.ipv4.ping_group_range", json_string("0 65535"));
	for (size_t i = 0; i < sysctls->count; i++)
		json_object_set_new(object, sysctls->items[i].key,
				    json_string(sysctls->items[i].value));
	return object;
}

/* The container keeps its address even while it is stopped, so the packet filter knows the address
 * before the container runs. */
static json_t *endpoint(const struct container_context *context, json_t *body)
{
	_cleanup_free_ char *mac = context->address ? address_mac(context->address) : NULL;

	if (!mac)
		return json_object();
	/* Docker reads the MAC address from the body, Podman from the endpoint. */
	json_object_set_new(body, "MacAddress", json_string(mac));
	return json_pack("{s:{s:s}, s:s}", "IPAMConfig", "IPv4Address", context->address,
			 "MacAddress", mac);
}

static void set_network(const struct service *service, const char *ns,
			const struct container_context *context, json_t *body, json_t *host)
{
	_cleanup_(resolver_clear) struct resolver resolver =
		resolver_of(context->machine_resolver ?: "", ns);

	if (service->network == NETWORK_NONE) {
		json_object_set_new(host, "NetworkMode", json_string("none"));
		return;
	}
	/* A system service on the host's network must not depend on dnsd. */
	if (!service->host_network || !privileges_unlimited(ns)) {
		json_object_set_new(host, "Dns", json_pack("[s]", context->bridge_address));
		json_object_set_new(host, "DnsSearch", container_strings(resolver.search));
		if (resolver.options)
			json_object_set_new(host, "DnsOptions",
					    container_strings(resolver.options));
	}
	if (service->host_network) {
		json_object_set_new(host, "NetworkMode", json_string("host"));
		return;
	}
	json_object_set_new(host, "NetworkMode", json_string(context->network));
	json_object_set_new(body, "NetworkingConfig",
			    json_pack("{s:{s:o}}", "EndpointsConfig", context->network,
				      endpoint(context, body)));
}

/* An instance gets no restart policy until it first becomes ready, so a process that exits before
 * then is not restarted. */
static void set_no_restart(json_t *host)
{
	json_object_set_new(host, "RestartPolicy", json_pack("{s:s}", "Name", "no"));
}

/* Limits the size of a container's log, because all containers share the disk. */
static void set_log(const struct service *service, const struct container_context *context,
		    json_t *host)
{
	_cleanup_free_ char *size =
		xasprintf("%" PRIu64, service->resources.log / (context->podman ? 1 : LOG_FILES));
	_cleanup_free_ char *files = xasprintf("%d", LOG_FILES);

	/* Podman's default may be the journal, whose rate limit all containers share. It keeps one
	 * file, and empties it at the limit. */
	if (context->podman)
		json_object_set_new(host, "LogConfig",
				    json_pack("{s:s, s:{s:s}}", "Type", "k8s-file", "Config",
					      "max-size", size));
	else
		json_object_set_new(host, "LogConfig",
				    json_pack("{s:s, s:{s:s, s:s}}", "Type", "json-file", "Config",
					      "max-size", size, "max-file", files));
}

/* Sets capabilities and related options; the service has passed container_permit(). */
static void set_privileges(const struct service *service, const struct container_context *context,
			   json_t *host)
{
	_cleanup_json_ json_t *sysctls = sysctls_of(service, context);
	json_t *drop = container_strings(service->cap_drop);

	if (!service->privileged && !privileges_contain(service->cap_add, PRIVILEGE_RAW_PACKETS))
		json_array_append_new(drop, json_string(PRIVILEGE_RAW_PACKETS));
	json_object_set_new(host, "CapDrop", drop);
	if (service->cap_add)
		json_object_set_new(host, "CapAdd", container_strings(service->cap_add));
	/* Prevents privilege escalation through setuid programs and file capabilities. */
	if (!service->new_privileges)
		json_object_set_new(host, "SecurityOpt", json_pack("[s]", "no-new-privileges"));
	if (json_object_size(sysctls))
		json_object_set(host, "Sysctls", sysctls);
	if (service->privileged)
		json_object_set_new(host, "Privileged", json_true());
}

static void set_devices(char *const *devices, json_t *host)
{
	_cleanup_json_ json_t *paths = json_array(), *names = json_array();

	for (; devices && *devices; devices++) {
		_cleanup_(strv_freep) char **parts = strv_split(*devices, ":");

		if (cdi_name_valid(*devices))
			json_array_append_new(names, json_string(*devices));
		else
			json_array_append_new(paths,
					      json_pack("{s:s, s:s, s:s}", "PathOnHost", parts[0],
							"PathInContainer", parts[1] ?: parts[0],
							"CgroupPermissions",
							parts[1] && parts[2] ? parts[2] : "rwm"));
	}
	if (json_array_size(paths))
		json_object_set(host, "Devices", paths);
	if (json_array_size(names))
		json_object_set_new(host, "DeviceRequests",
				    json_pack("[{s:s, s:O}]", "Driver", "cdi", "DeviceIDs", names));
}

static void set_options(const struct service *service, json_t *body, json_t *host)
{
	if (service->working_dir)
		json_object_set_new(body, "WorkingDir", json_string(service->working_dir));
	if (service->tty)
		json_object_set_new(body, "Tty", json_true());
	if (service->init)
		json_object_set_new(host, "Init", json_true());
	if (service->read_only)
		json_object_set_new(host, "ReadonlyRootfs", json_true());
	if (service->group_add)
		json_object_set_new(host, "GroupAdd", container_strings(service->group_add));
	set_devices(service->devices, host);
}

int container_permit(const char *ns, const struct service *service, const struct volume *volumes,
		     size_t n_volumes, struct failure *failure)
{
	_cleanup_(failure_clear) struct failure broken = FAILURE_INIT;

	if (manifest_permits(ns, service, volumes, n_volumes, &broken) == 0)
		return 0;
	return failure_set(failure, FAILURE_INVALID, "correct the manifest, then " NEXT_DEPLOY,
			   "cannot start service %s of namespace %s: %s: %s", service->name, ns,
			   broken.path ? broken.path : "manifest", broken.message);
}

/* Sets the fields that instances and pre_deploy commands have in common. */
static int common(const struct service *service, const char *ns, const struct volume_set *volumes,
		  const struct container_context *context, json_t *body, struct failure *failure)
{
	json_t *host = json_object_get(body, "HostConfig");

	set_no_restart(host);
	set_log(service, context, host);
	label(json_object_get(body, "Labels"), "spec", spec_text(service, volumes));
	/* agentd runs its own probes; the image's health check would only add load. */
	json_object_set_new(body, "Healthcheck", json_pack("{s:[s]}", "Test", "NONE"));
	if (service->user)
		json_object_set_new(body, "User", json_string(service->user));
	container_set_names(service, context, body);
	/* In seconds; applies to stops that agentd does not request, such as at shutdown. */
	json_object_set_new(body, "StopTimeout",
			    json_integer((json_int_t)((service->stop_grace + 999999) / 1000000)));
	if (service->stop_signal)
		json_object_set_new(body, "StopSignal", json_string(service->stop_signal));
	set_privileges(service, context, host);
	set_options(service, body, host);
	set_network(service, ns, context, body, host);
	set_limits(service, context, host);
	return container_set_mounts(service, ns, volumes, context, host, failure);
}

static int volumes_check(const struct volume *volumes, size_t count, struct failure *failure)
{
	static const char *const hint = "omit the volume's `driver` and `quota` in the manifest";

	for (size_t i = 0; i < count; i++) {
		const struct volume *volume = &volumes[i];

		if (volume->driver == VOLUME_ZFS)
			return failure_set(failure, FAILURE_REFUSED, hint,
					   "cannot create volume %s: this machine supports only "
					   "the drivers dir and btrfs",
					   volume->name);
		if (volume->quota && volume->driver != VOLUME_BTRFS)
			return failure_set(
				failure, FAILURE_REFUSED, hint,
				"cannot create volume %s: plain directories do not support quotas",
				volume->name);
	}
	return 0;
}

static int check(const struct agent_command *command, const struct service *service,
		 const struct volume *volumes, size_t n_volumes, struct failure *failure)
{
	int r = container_permit(command->ns, service, volumes, n_volumes, failure);

	return r < 0 ? r : volumes_check(volumes, n_volumes, failure);
}

/* Returns a request body with the image, labels and variables common to all of a service's
 * containers; the caller adds the rest. */
static json_t *begin(const struct service *service, const struct agent_command *command,
		     const char *digest, const struct container_context *context)
{
	return json_pack("{s:{}, s:s, s:o, s:o}", "HostConfig", "Image",
			 digest ? image_ids_local(context->ids, command->ns, digest)
				: service->image,
			 "Labels", labels_of(service, command, digest, context), "Env",
			 env_of(&service->env, context->opened));
}

static bool is_cleared(char *const *list)
{
	return list && !*list;
}

bool container_needs_image(const struct service *service)
{
	return service->hostname || (is_cleared(service->entrypoint) && !service->command) ||
	       (is_cleared(service->command) && !service->entrypoint);
}

/* Docker and Podman both replace an empty entrypoint or command with the image's value, but under
 * different conditions. If either field is cleared, the whole command line is therefore passed as
 * the entrypoint, which both engines use unchanged. */
static int set_command(const struct service *service, const json_t *image, json_t *body,
		       struct failure *failure)
{
	bool no_entrypoint = is_cleared(service->entrypoint);
	char *const *own = no_entrypoint ? service->command : service->entrypoint;
	json_t *of_image = json_object_get(json_object_get(image, "Config"),
					   no_entrypoint ? "Cmd" : "Entrypoint");

	if (!no_entrypoint && !is_cleared(service->command))
		return expand_into(body, "Cmd", service->command, service, body, failure)
			       ?: expand_into(body, "Entrypoint", own, service, body, failure);
	if (!own && !json_array_size(of_image))
		return failure_set(
			failure, FAILURE_INVALID, "set `command` in the manifest",
			"cannot start service %s: its %s is empty, and the image has no %s",
			service->name, no_entrypoint ? "entrypoint" : "command",
			no_entrypoint ? "command" : "entrypoint");
	if (!own)
		json_object_set(body, "Entrypoint", of_image);
	else if (expand_into(body, "Entrypoint", own, service, body, failure) < 0)
		return -EINVAL;
	json_object_set_new(body, "Cmd", json_array());
	return 0;
}

int container_config(const struct agent_start *order, const struct container_context *context,
		     json_t **ret, struct failure *failure)
{
	const struct service *service = order->service;
	_cleanup_json_ json_t *body = NULL;
	json_t *labels;
	int r = check(&order->command, service, order->volumes, order->n_volumes, failure);

	if (r < 0)
		return r;
	body = begin(service, &order->command, order->digest, context);
	labels = json_object_get(body, "Labels");
	label(labels, "instance", xstrdup(order->instance));
	label(labels, "slot", xasprintf("%lld", (long long)order->slot));
	r = set_command(service, context->image, body, failure);
	if (r < 0)
		return r;
	r = common(service, order->command.ns, VOLUME_SET(order), context, body, failure);
	if (r < 0)
		return r;
	if (!service->host_network)
		set_ports(service, context, body, json_object_get(body, "HostConfig"));
	*ret = steal(body);
	return 0;
}

static int set_run_command(const struct service *service, json_t *body, struct failure *failure)
{
	char *const *command = service->pre_deploy->command;

	if (service->pre_deploy->with_entrypoint && !is_cleared(service->entrypoint))
		return expand_into(body, "Cmd", command, service, body, failure)
			       ?: expand_into(body, "Entrypoint", service->entrypoint, service,
					      body, failure);
	if (expand_into(body, "Entrypoint", command, service, body, failure) < 0)
		return -EINVAL;
	json_object_set_new(body, "Cmd", json_array());
	return 0;
}

int container_run_config(const struct agent_run *order, const struct container_context *context,
			 json_t **ret, struct failure *failure)
{
	const struct service *service = order->service;
	_cleanup_json_ json_t *body = NULL;
	int r = check(&order->command, service, order->volumes, order->n_volumes, failure);

	if (r < 0)
		return r;
	body = begin(service, &order->command, order->digest, context);
	label(json_object_get(body, "Labels"), "run", container_run_name(order));
	r = set_run_command(service, body, failure);
	if (r < 0)
		return r;
	r = common(service, order->command.ns, VOLUME_SET(order), context, body, failure);
	if (r < 0)
		return r;
	*ret = steal(body);
	return 0;
}
