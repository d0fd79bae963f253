/* Schemas and identifiers of instances. */
#include "lib/model/namespace/instance.h"

#include "lib/base/address.h"
#include "lib/base/str.h"

/* An id consists of three names, a slot number and three dots. Its maximum length is below the
 * 255-byte limit for file names. */
#define INSTANCE_ID_MAX (3 * NAME_LENGTH_MAX + 20 + 3)

const char *const instance_state_names[] = {
	[INSTANCE_PULLING] = "pulling",	  [INSTANCE_CREATED] = "created",
	[INSTANCE_STARTING] = "starting", [INSTANCE_READY] = "ready",
	[INSTANCE_UNREADY] = "unready",	  [INSTANCE_DRAINING] = "draining",
	[INSTANCE_STOPPED] = "stopped",	  [INSTANCE_GONE] = "gone",
	[INSTANCE_FAILED] = "failed",	  NULL,
};

const char *instance_state_label(int state)
{
	return state == INSTANCE_PULLING ? "creating" : instance_state_names[state];
}

const char *instance_label(const struct instance *instance)
{
	if (!instance->finished || instance->state != INSTANCE_READY)
		return instance_state_label(instance->state);
	if (instance->job)
		return instance->running ? "running" : "idle";
	return "finished";
}

void instance_set_reason(struct instance *instance, struct instance_reason reason)
{
	char *const old[] = { instance->reason, instance->cause, instance->hint };

	if (reason.text && !reason.cause)
		reason.cause = INSTANCE_OTHER;
	instance->reason = xstrdup(reason.text);
	instance->cause = xstrdup(reason.cause);
	instance->hint = xstrdup(reason.hint);
	for (size_t i = 0; i < ARRAY_SIZE(old); i++)
		free(old[i]);
}

bool instance_holds_capacity(const struct instance *instance)
{
	return instance->state == INSTANCE_STARTING || instance->state == INSTANCE_READY ||
	       instance->state == INSTANCE_UNREADY || instance->state == INSTANCE_STOPPED;
}

bool instance_holds_address(const struct instance *instance)
{
	return instance->address && instance->state != INSTANCE_GONE;
}

static const char *const sockets_names[] = {
	"unknown", "none", "requests", "peers", "other", NULL
};
static const struct codec_field instance_fields[] = {
	FIELD(struct instance, id, CODEC_STRING, .flags = CODEC_REQUIRED,
	      .note = "the container's name"),
	FIELD(struct instance, container, CODEC_STRING,
	      .note = "container id assigned by the engine"),
	FIELD_KEY(struct instance, ns, "namespace", CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct instance, service, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct instance, slot, CODEC_INT, .min = INSTANCE_RUN_SLOT, .max = INT64_MAX,
	      .note = "replica number, starting at 0; -1: a pre_deploy container"),
	FIELD(struct instance, deploy, CODEC_STRING, .note = "deploy that started the instance"),
	FIELD(struct instance, epoch, CODEC_INT, .max = EPOCH_MAX),
	FIELD(struct instance, state, CODEC_ENUM, .flags = CODEC_REQUIRED,
	      .names = instance_state_names),
	FIELD(struct instance, address, CODEC_STRING, .note = "IPv4 address on the bridge"),
	FIELD_LIST(struct instance, ports, n_ports, CODEC_MAP, &port_schema),
	FIELD(struct instance, published, CODEC_STRV,
	      .note = "the TCP ports of the machine that lead to it"),
	FIELD(struct instance, image, CODEC_STRING, .note = "image name from the manifest"),
	FIELD(struct instance, digest, CODEC_STRING, .note = "id of the running image"),
	FIELD(struct instance, hash, CODEC_STRING,
	      .note = "hash of the service definition that the instance was created from"),
	FIELD(struct instance, reason, CODEC_STRING,
	      .note = "why the instance is in state unready, failed or gone"),
	FIELD(struct instance, cause, CODEC_STRING,
	      .note = "kind of the reason: exit, restart, timeout or other"),
	FIELD(struct instance, hint, CODEC_STRING, .note = "next step for the reason"),
	FIELD(struct instance, lost, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the instance's container has disappeared"),
	FIELD(struct instance, returning, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "it is being restarted, and requests wait for it"),
	FIELD(struct instance, unhealthy, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the process has been ready, still runs, and fails its probes"),
	FIELD(struct instance, finished, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the process has completed; the instance is ready but gets no traffic"),
	FIELD(struct instance, job, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "it has a schedule, and counts as finished also during a run"),
	FIELD(struct instance, running, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "a run of the job is in progress; not stored"),
	FIELD(struct instance, exit_code, CODEC_INT, .flags = CODEC_OMIT, .min = -1, .max = 255,
	      .initial = -1, .note = "-1: none"),
	FIELD(struct instance, restarts, CODEC_INT, .flags = CODEC_OMIT),
	FIELD(struct instance, recent_exits, CODEC_INT, .flags = CODEC_OMIT,
	      .note = "exits of the process since it last ran for 5 min"),
	FIELD(struct instance, ended, CODEC_STRING,
	      .note = "how the container's process last exited"),
	FIELD(struct instance, started, CODEC_STRING,
	      .note = "start time of the process, in the engine's format"),
	FIELD(struct instance, since, CODEC_STRING, .note = "when the state last changed"),
	FIELD(struct instance, writes, CODEC_STRV,
	      .note = "volumes that it can write to; not stored"),
	FIELD(struct instance, image_data, CODEC_PAIRS,
	      .note = "name of the data in each written VOLUME of its image; not stored"),
	FIELD(struct instance, sockets, CODEC_ENUM, .flags = CODEC_OMIT, .names = sockets_names,
	      .note = "what its process listens for; not stored"),
	FIELD(struct instance, hostname, CODEC_STRING,
	      .note = "host name that its deploy has chosen"),
	FIELD(struct instance, internal, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "it reaches only the containers of its namespace"),
	FIELD(struct instance, copy, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "its namespace is a copy, which gets only spare memory"),
	FIELD(struct instance, oom_killed, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the kernel has killed one of its processes for lack of memory"),
	FIELD(struct instance, retiring, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "it is replaced, and agentd removes it when its process has ended"),
	FIELD_END,
};
const struct codec_schema instance_schema = {
	.name = "instance",
	.size = sizeof(struct instance),
	.fields = instance_fields,
};

static const struct codec_field instances_fields[] = {
	FIELD(struct instances, machine, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD_KEY(struct instances, ns, "namespace", CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD_LIST(struct instances, instances, n_instances, CODEC_LIST, &instance_schema),
	FIELD(struct instances, nonce, CODEC_STRING, .note = "identifies this write"),
	FIELD_END,
};
const struct codec_schema instances_schema = {
	.name = "instances",
	.size = sizeof(struct instances),
	.fields = instances_fields,
};

char *instance_id(const char *ns, const char *service, int64_t slot, const char *deploy)
{
	/* No component contains a dot, so different instances have different ids. */
	return xasprintf("%s.%s.%lld.%s", ns, service, (long long)slot, deploy ? deploy : "");
}

bool instance_id_valid(const char *id)
{
	size_t length = strlen(id);

	return length > 0 && length <= INSTANCE_ID_MAX &&
	       strspn(id, "abcdefghijklmnopqrstuvwxyz0123456789-.") == length && id[0] >= 'a' &&
	       id[0] <= 'z';
}

bool instance_address_valid(const char *address)
{
	return ip_family(address) == AF_INET;
}

const struct instance *instances_find(const struct instances *instances, const char *id)
{
	for (size_t i = 0; i < instances->n_instances; i++)
		if (streq(instances->instances[i].id, id))
			return &instances->instances[i];
	return NULL;
}

bool instance_is_routable(enum instance_state state)
{
	return state == INSTANCE_READY;
}
