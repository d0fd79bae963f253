/* Schemas of the requests to agentd and of its answers. */
#include "lib/model/namespace/agent.h"

#include "lib/base/str.h"
#include "lib/model/namespace/deploy.h"
#include "lib/model/namespace/namespace.h"
#include "lib/model/namespace/volume.h"

const char *const prepared_state_names[] = { "pulling", "ready", "failed", NULL };
const char *const ran_state_names[] = { "running", "done", "failed", NULL };
static const char *const offered_state_names[] = { "exporting", "ready", "failed", NULL };

static const struct codec_field agent_lock_fields[] = {
	COMMAND_FIELDS(struct agent_lock),
	FIELD(struct agent_lock, holder, CODEC_STRING,
	      .note = "machine whose leased daemon holds the lease"),
	FIELD(struct agent_lock, reserve, CODEC_STRUCT, .schema = &reservation_schema),
	FIELD(struct agent_lock, admits_jobs, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the deploy replaces no instance from now on"),
	FIELD_END,
};
const struct codec_schema agent_lock_schema = SCHEMA(agent_lock);

static const struct codec_field agent_unlock_fields[] = { COMMAND_FIELDS(struct agent_unlock),
							  FIELD_END };
const struct codec_schema agent_unlock_schema = SCHEMA(agent_unlock);

#define CLAIM_FIELD(type)                                                              \
	FIELD(type, claim, CODEC_ENUM, .flags = CODEC_OMIT, .names = room_claim_names, \
	      .note = "decides how much of the disk stays free")

static const struct codec_field agent_prepare_fields[] = {
	COMMAND_FIELDS(struct agent_prepare),
	FIELD(struct agent_prepare, image, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct agent_prepare, pull, CODEC_ENUM, .names = pull_policy_names,
	      .initial = PULL_MISSING),
	FIELD(struct agent_prepare, digest, CODEC_STRING, .note = "required image id; absent: any"),
	FIELD(struct agent_prepare, reference, CODEC_STRING, .note = "name@digest in a registry"),
	FIELD(struct agent_prepare, from, CODEC_NAME,
	      .note = "machine from which the image can be copied"),
	FIELD(struct agent_prepare, login, CODEC_POINTER, .schema = &sealed_schema,
	      .note = "credentials for the registry"),
	FIELD_KEY(struct agent_prepare, login_ns, "login_namespace", CODEC_NAME,
		  .note = "namespace of the secret that `login` comes from"),
	FIELD(struct agent_prepare, source, CODEC_POINTER, .schema = &image_seen_schema,
	      .note = "the required image as its source has it"),
	FIELD(struct agent_prepare, name, CODEC_STRING,
	      .note = "the service's image, if `digest` is set"),
	FIELD(struct agent_prepare, committed, CODEC_STRING,
	      .note = "id to answer with if the name still means that image"),
	CLAIM_FIELD(struct agent_prepare),
	FIELD_END,
};
const struct codec_schema agent_prepare_schema = SCHEMA(agent_prepare);

static const struct codec_field agent_prepared_fields[] = {
	FIELD(struct agent_prepared, state, CODEC_ENUM, .flags = CODEC_REQUIRED,
	      .names = prepared_state_names),
	FIELD(struct agent_prepared, digest, CODEC_STRING, .note = "image id"),
	FIELD(struct agent_prepared, reference, CODEC_STRING, .note = "name@digest in a registry"),
	FIELD(struct agent_prepared, reason, CODEC_STRING),
	FIELD(struct agent_prepared, hint, CODEC_STRING, .note = "next step for the reason"),
	FIELD(struct agent_prepared, done_bytes, CODEC_INT, .flags = CODEC_OMIT),
	FIELD(struct agent_prepared, total_bytes, CODEC_INT, .flags = CODEC_OMIT),
	FIELD(struct agent_prepared, seen, CODEC_POINTER, .schema = &image_seen_schema,
	      .note = "the image as this machine has it"),
	FIELD(struct agent_prepared, warning, CODEC_STRING, .note = "about the room that is left"),
	FIELD_END,
};
const struct codec_schema agent_prepared_schema = SCHEMA(agent_prepared);

#define IMAGE_BYTES_MAX (1ll << 40)

static const struct codec_field image_copy_fields[] = {
	FIELD(struct image_copy, image, CODEC_STRING, .flags = CODEC_REQUIRED,
	      .note = "name to give the image"),
	FIELD(struct image_copy, digest, CODEC_STRING, .flags = CODEC_REQUIRED, .note = "image id"),
	FIELD(struct image_copy, from, CODEC_NAME, .flags = CODEC_REQUIRED,
	      .note = "machine that has the image"),
	FIELD(struct image_copy, source, CODEC_POINTER, .schema = &image_seen_schema,
	      .note = "the image as that machine has it"),
	FIELD_KEY(struct image_copy, ns, "namespace", CODEC_NAME,
		  .note = "the namespace that knows the image by that id; absent: all"),
	FIELD(struct image_copy, name, CODEC_STRING,
	      .note = "if `image` is the id: a name that it takes unless a newer build has it"),
	FIELD_END,
};
const struct codec_schema image_copy_schema = SCHEMA(image_copy);

static const struct codec_field image_offer_fields[] = {
	FIELD(struct image_offer, digest, CODEC_STRING, .flags = CODEC_REQUIRED,
	      .note = "image id"),
	CLAIM_FIELD(struct image_offer),
	FIELD(struct image_offer, built, CODEC_STRING, .max = 1000,
	      .note = "its name, if it was built on that machine for a deploy"),
	FIELD_END,
};
const struct codec_schema image_offer_schema = SCHEMA(image_offer);

static const struct codec_field image_blob_fields[] = {
	FIELD(struct image_blob, digest, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct image_blob, size, CODEC_INT, .flags = CODEC_REQUIRED, .max = IMAGE_BYTES_MAX,
	      .note = "bytes"),
	FIELD(struct image_blob, layer, CODEC_STRING,
	      .note = "digest of the uncompressed archive, if that is another"),
	FIELD_END,
};
static const struct codec_schema image_blob_schema = {
	.name = "image_blob",
	.size = sizeof(struct image_blob),
	.fields = image_blob_fields,
};

static const struct codec_field image_offered_fields[] = {
	FIELD(struct image_offered, state, CODEC_ENUM, .flags = CODEC_REQUIRED,
	      .names = offered_state_names),
	FIELD(struct image_offered, reason, CODEC_STRING),
	FIELD(struct image_offered, address, CODEC_STRING, .note = "address:port to connect to"),
	FIELD(struct image_offered, token, CODEC_STRING,
	      .note = "access token, valid for one connection"),
	FIELD_LIST(struct image_offered, blobs, n_blobs, CODEC_LIST, &image_blob_schema,
		   .note = "the image configuration, followed by the layers from bottom to top"),
	FIELD_END,
};
const struct codec_schema image_offered_schema = SCHEMA(image_offered);

static const struct codec_field port_check_fields[] = {
	FIELD(struct port_check, instance, CODEC_STRING),
	FIELD(struct port_check, port, CODEC_INT, .flags = CODEC_REQUIRED, .min = 1, .max = 65535),
	FIELD(struct port_check, host, CODEC_STRING, .max = 255,
	      .note = "Host of a request for /; absent: only a connection is opened"),
	FIELD(struct port_check, open, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the port has accepted the connection"),
	FIELD(struct port_check, status, CODEC_INT, .flags = CODEC_OMIT, .note = "of the response"),
	FIELD_END,
};
const struct codec_schema port_check_schema = SCHEMA(port_check);

static const struct codec_field port_checks_fields[] = {
	FIELD_LIST(struct port_checks, items, count, CODEC_LIST, &port_check_schema),
	FIELD_END,
};
const struct codec_schema port_checks_schema = SCHEMA(port_checks);

static const struct codec_field agent_start_fields[] = {
	COMMAND_FIELDS(struct agent_start),
	FIELD(struct agent_start, instance, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct agent_start, slot, CODEC_INT),
	FIELD(struct agent_start, service, CODEC_POINTER, .flags = CODEC_REQUIRED,
	      .schema = &service_schema),
	FIELD_LIST(struct agent_start, volumes, n_volumes, CODEC_MAP, &volume_schema),
	FIELD(struct agent_start, new_volumes, CODEC_STRV,
	      .note = "volumes that may be created; the others must exist"),
	FIELD(struct agent_start, generations, CODEC_PAIRS,
	      .note = "generation of each volume that the head does not name yet"),
	FIELD_LIST(struct agent_start, secrets, n_secrets, CODEC_LIST, &sealed_schema),
	FIELD(struct agent_start, digest, CODEC_STRING,
	      .note = "image id; absent: the image is selected by name"),
	FIELD(struct agent_start, unmounted, CODEC_STRV,
	      .note = "VOLUMEs of the image that the service does not mount"),
	FIELD(struct agent_start, copy, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "its namespace is a copy, which gets only spare memory"),
	FIELD(struct agent_start, internal, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the container reaches only those of its namespace"),
	FIELD(struct agent_start, report_listening, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the answers get `listens`"),
	FIELD(struct agent_start, filled, CODEC_STRV,
	      .note = "new volumes that must not get the image's files again"),
	FIELD(struct agent_start, new_paths, CODEC_STRV,
	      .note = "host paths to create if they are absent"),
	FIELD(struct agent_start, uptime, CODEC_DURATION, .flags = CODEC_OMIT,
	      .note = "a shorter uptime for the default probe"),
	FIELD(struct agent_start, address_of, CODEC_STRING,
	      .note = "stopped instance of the slot whose address it gets"),
	FIELD(struct agent_start, hostname, CODEC_STRING,
	      .note = "12 hex digits; applies unless the service has one"),
	FIELD(struct agent_start, expected, CODEC_POINTER, .schema = &port_checks_schema,
	      .note = "it is not ready before it passes these tests"),
	FIELD(struct agent_start, may_fail, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "any exit code finishes it"),
	FIELD(struct agent_start, finished, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "it counts as finished, and its process is not started"),
	FIELD_END,
};
const struct codec_schema agent_start_schema = SCHEMA(agent_start);

static const struct codec_field excerpt_fields[] = {
	FIELD(struct excerpt, lines, CODEC_STRV, .note = "the end of a container's output"),
	FIELD(struct excerpt, summary, CODEC_STRING,
	      .note = "reference to a quote of the likely cause"),
	FIELD_END,
};
const struct codec_schema excerpt_schema = SCHEMA(excerpt);

static const struct codec_field probe_miss_fields[] = {
	FIELD(struct probe_miss, text, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct probe_miss, expected, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the test is one of `expected` in the start request"),
	FIELD(struct probe_miss, status, CODEC_INT, .flags = CODEC_OMIT, .note = "of its response"),
	FIELD_END,
};
const struct codec_schema probe_miss_schema = SCHEMA(probe_miss);

static const struct codec_field agent_instance_fields[] = {
	FIELD(struct agent_instance, instance, CODEC_POINTER, .schema = &instance_schema,
	      .note = "absent: there is no such container"),
	FIELD(struct agent_instance, sequence, CODEC_INT,
	      .note = "sequence of the entry in PLOYZ_FACTS that records this state"),
	FIELD(struct agent_instance, listens, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "it is starting, and already listens on a port"),
	FIELD(struct agent_instance, engine_silent_ms, CODEC_INT, .flags = CODEC_OMIT,
	      .note = "how long the engine has left a ping unanswered"),
	FIELD(struct agent_instance, finishing, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "agentd removes the instance when its run has ended"),
	FIELD(struct agent_instance, crash, CODEC_POINTER, .schema = &excerpt_schema,
	      .note = "the output at the last exit during the instance's own deploy"),
	FIELD(struct agent_instance, miss, CODEC_POINTER, .schema = &probe_miss_schema,
	      .note = "why the last probe of a new instance has failed"),
	FIELD_END,
};
const struct codec_schema agent_instance_schema = SCHEMA(agent_instance);

static const struct codec_field agent_ref_fields[] = {
	COMMAND_FIELDS(struct agent_ref),
	FIELD(struct agent_ref, instance, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct agent_ref, grace_ms, CODEC_INT, .min = -1, .max = INT32_MAX, .initial = -1,
	      .note = "time between SIGTERM and SIGKILL; -1: the service's stop_grace"),
	FIELD(struct agent_ref, after_run, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "for remove: a job finishes its run first"),
	FIELD(struct agent_ref, retire, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "for remove: agentd completes the removal without the deploy"),
	FIELD_END,
};
const struct codec_schema agent_ref_schema = SCHEMA(agent_ref);

static const struct codec_field agent_run_fields[] = {
	COMMAND_FIELDS(struct agent_run),
	FIELD(struct agent_run, service, CODEC_POINTER, .flags = CODEC_REQUIRED,
	      .schema = &service_schema),
	FIELD_LIST(struct agent_run, volumes, n_volumes, CODEC_MAP, &volume_schema),
	FIELD(struct agent_run, new_volumes, CODEC_STRV,
	      .note = "volumes that may be created; the others must exist"),
	FIELD(struct agent_run, generations, CODEC_PAIRS,
	      .note = "generation of each volume that the head does not name yet"),
	FIELD_LIST(struct agent_run, secrets, n_secrets, CODEC_LIST, &sealed_schema),
	FIELD(struct agent_run, digest, CODEC_STRING),
	FIELD(struct agent_run, filled, CODEC_STRV,
	      .note = "new volumes that must not get the image's files again"),
	FIELD(struct agent_run, copy, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "its namespace is a copy, which gets only spare memory"),
	FIELD(struct agent_run, internal, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the container reaches only those of its namespace"),
	FIELD(struct agent_run, create_only, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the container only fills its new volumes, and is not started"),
	FIELD(struct agent_run, new_paths, CODEC_STRV,
	      .note = "host paths to create if they are absent"),
	FIELD_END,
};
const struct codec_schema agent_run_schema = SCHEMA(agent_run);

static const struct codec_field agent_ran_fields[] = {
	FIELD(struct agent_ran, state, CODEC_ENUM, .flags = CODEC_REQUIRED,
	      .names = ran_state_names),
	FIELD(struct agent_ran, exit_code, CODEC_INT, .min = -1, .max = 255, .initial = -1,
	      .note = "-1: none"),
	FIELD(struct agent_ran, reason, CODEC_STRING),
	FIELD(struct agent_ran, oom_killed, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the kernel has killed one of its processes for lack of memory"),
	FIELD(struct agent_ran, hint, CODEC_STRING, .note = "next step for the reason"),
	FIELD_END,
};
const struct codec_schema agent_ran_schema = SCHEMA(agent_ran);

static const struct codec_field agent_list_fields[] = {
	FIELD_KEY(struct agent_list, command.ns, "namespace", CODEC_NAME, .note = "absent: all"),
	FIELD(struct agent_list, images, CODEC_STRV, .note = "images whose ids are requested"),
	FIELD(struct agent_list, sockets_of, CODEC_STRV,
	      .note = "services of `images_of` whose instances get `sockets`"),
	FIELD(struct agent_list, focus, CODEC_NAME,
	      .note = "the only namespace whose instances are listed in full; absent: all"),
	FIELD(struct agent_list, images_of, CODEC_NAME,
	      .note = "the namespace whose image ids are meant; absent: the focus"),
	FIELD(struct agent_list, image_namespaces, CODEC_STRV,
	      .note = "in place of images_of: one namespace for each image"),
	FIELD_END,
};
const struct codec_schema agent_list_schema = SCHEMA(agent_list);

static const struct codec_field agent_command_fields[] = {
	FIELD_KEY(struct agent_command, ns, "namespace", CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct agent_command, epoch, CODEC_INT, .flags = CODEC_REQUIRED, .max = EPOCH_MAX),
	FIELD(struct agent_command, deploy, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct agent_command, generation, CODEC_INT, .flags = CODEC_REQUIRED,
	      .max = EPOCH_MAX, .note = "generation of the store"),
	FIELD(struct agent_command, opened, CODEC_INT, .flags = CODEC_REQUIRED,
	      .note = "sequence of the entry that opened the deploy"),
	FIELD_END,
};
const struct codec_schema agent_command_schema = SCHEMA(agent_command);

static const struct codec_field agent_probe_fields[] = {
	COMMAND_FIELDS(struct agent_probe),
	FIELD(struct agent_probe, instances, CODEC_STRV),
	FIELD(struct agent_probe, ports, CODEC_POINTER, .schema = &port_checks_schema,
	      .note = "tests to make"),
	FIELD_END,
};
const struct codec_schema agent_probe_schema = SCHEMA(agent_probe);

static const struct codec_field agent_probed_fields[] = {
	FIELD_LIST(struct agent_probed, instances, n_instances, CODEC_LIST, &agent_instance_schema),
	FIELD(struct agent_probed, ports, CODEC_POINTER, .schema = &port_checks_schema,
	      .note = "the tests of the request, with their results"),
	FIELD_END,
};
const struct codec_schema agent_probed_schema = SCHEMA(agent_probed);

static const struct codec_field agent_locked_fields[] = {
	FIELD_LIST(struct agent_locked, instances, n_instances, CODEC_LIST, &instance_schema),
	FIELD_END,
};
const struct codec_schema agent_locked_schema = SCHEMA(agent_locked);

static const struct codec_field agent_listed_fields[] = {
	FIELD(struct agent_listed, epoch, CODEC_INT, .flags = CODEC_OMIT,
	      .note = "highest epoch stored for the namespace"),
	FIELD(struct agent_listed, engine, CODEC_BOOL, .note = "whether the engine is reachable"),
	FIELD(struct agent_listed, engine_version, CODEC_STRING),
	FIELD(struct agent_listed, engine_error, CODEC_STRING),
	FIELD(struct agent_listed, slow, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the engine has only timed out"),
	FIELD(struct agent_listed, unadopted, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "agentd waits for the store; the instances are as the engine lists them"),
	FIELD(struct agent_listed, arch, CODEC_STRING),
	FIELD(struct agent_listed, disk, CODEC_SIZE, .flags = CODEC_OMIT),
	FIELD(struct agent_listed, disk_free, CODEC_SIZE, .flags = CODEC_OMIT),
	FIELD(struct agent_listed, image_disk, CODEC_SIZE, .flags = CODEC_OMIT,
	      .note = "only if the images are on another disk"),
	FIELD(struct agent_listed, image_disk_free, CODEC_SIZE, .flags = CODEC_OMIT),
	FIELD(struct agent_listed, btrfs, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the machine has a pool for that driver"),
	FIELD_LIST(struct agent_listed, instances, n_instances, CODEC_LIST, &instance_schema),
	FIELD_LIST(struct agent_listed, reservations, n_reservations, CODEC_LIST,
		   &reservation_schema),
	FIELD_LIST(struct agent_listed, host_ports, n_host_ports, CODEC_LIST, &host_port_schema),
	FIELD_LIST(struct agent_listed, images, n_images, CODEC_LIST, &image_seen_schema),
	FIELD_LIST(struct agent_listed, obstacles, n_obstacles, CODEC_LIST, &obstacle_schema),
	FIELD(struct agent_listed, unenforced, CODEC_STRV,
	      .note = "limits that the kernel cannot enforce: memory, cpus, pids"),
	FIELD(struct agent_listed, devices, CODEC_STRV,
	      .note = "CDI devices that the engine can use"),
	FIELD(struct agent_listed, others, CODEC_STRV,
	      .note = "ids of the instances outside the focus that run or may be resumed"),
	FIELD(struct agent_listed, other_addresses, CODEC_INT, .flags = CODEC_OMIT, .max = 65535,
	      .note = "addresses that the instances outside the focus hold"),
	FIELD_LIST(
		struct agent_listed, copies, n_copies, CODEC_LIST, &volume_copy_schema,
		.flags = CODEC_OMIT,
		.note = "for fence: standbys, snapshots of deploys, guarded and received copies"),
	FIELD_END,
};
const struct codec_schema agent_listed_schema = SCHEMA(agent_listed);

void agent_listed_focus(struct agent_listed *listed, const char *focus)
{
	size_t kept = 0;

	for (size_t i = 0; i < listed->n_instances; i++) {
		struct instance *instance = &listed->instances[i];

		if (!focus || streq(instance->ns, focus)) {
			listed->instances[kept++] = *instance;
			continue;
		}
		listed->other_addresses += instance_holds_address(instance);
		if (instance_holds_capacity(instance))
			strv_push(&listed->others, steal(instance->id));
		codec_clear(&instance_schema, instance);
	}
	listed->n_instances = kept;
}

static const char *const history_names[] = { "none", "replaced", "all", NULL };
static const struct codec_field agent_logs_fields[] = {
	FIELD(struct agent_logs, stream, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD_KEY(struct agent_logs, ns, "namespace", CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct agent_logs, service, CODEC_NAME),
	FIELD(struct agent_logs, instance, CODEC_STRING),
	FIELD(struct agent_logs, deploy, CODEC_NAME,
	      .note = "failed deploy whose saved output is requested"),
	FIELD(struct agent_logs, replaced, CODEC_STRV,
	      .note = "replaced instances whose saved output is requested"),
	FIELD(struct agent_logs, follow, CODEC_BOOL),
	FIELD(struct agent_logs, tail, CODEC_INT, .min = -1, .max = INT32_MAX, .initial = -1,
	      .note = "-1: all"),
	FIELD(struct agent_logs, since_ms, CODEC_INT, .min = -1, .max = INT64_MAX / 2,
	      .initial = -1, .note = "maximum age of the lines; -1: no limit"),
	FIELD(struct agent_logs, stop, CODEC_BOOL),
	FIELD(struct agent_logs, page, CODEC_INT, .flags = CODEC_OMIT,
	      .note = "number of the requested page, from 1; 0: publish the lines as progress"),
	FIELD(struct agent_logs, history, CODEC_ENUM, .flags = CODEC_OMIT, .names = history_names,
	      .note = "which removed containers are included"),
	FIELD(struct agent_logs, since, CODEC_STRING, .note = "RFC 3339; replaces since_ms"),
	FIELD(struct agent_logs, until, CODEC_STRING, .note = "RFC 3339"),
	FIELD(struct agent_logs, grep, CODEC_STRV,
	      .note = "a line must contain one of these texts"),
	FIELD(struct agent_logs, removal, CODEC_INT, .flags = CODEC_OMIT,
	      .note = "last revision that has removed the namespace"),
	FIELD_END,
};
const struct codec_schema agent_logs_schema = SCHEMA(agent_logs);

int64_t agent_logs_removal(const struct head *head)
{
	/* The output of a failed rehearsal is read after its removal. */
	if (head_is_rehearsal(head))
		return 0;
	if (!head->n_services)
		return head->revision;
	return head->first_revision ? head->first_revision - 1 : 0;
}

bool agent_logs_match(char *const *grep, const char *line, size_t size)
{
	for (char *const *text = grep; text && *text; text++)
		if (memmem(line, size, *text, strlen(*text)))
			return true;
	return !grep;
}

char *agent_logs_time(uint64_t realtime_usec)
{
	_cleanup_free_ char *text = time_format(realtime_usec);

	return xasprintf("%.*s%03uZ", (int)strlen(text) - 1, text,
			 (unsigned)(realtime_usec % 1000));
}

static const struct codec_field log_count_fields[] = {
	FIELD(struct log_count, service, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct log_count, slot, CODEC_INT, .min = -1, .max = INT64_MAX),
	FIELD(struct log_count, lines, CODEC_INT, .max = INT32_MAX),
	FIELD_END,
};
static const struct codec_schema log_count_schema = SCHEMA(log_count);

static const struct codec_field agent_streaming_fields[] = {
	FIELD(struct agent_streaming, instances, CODEC_INT),
	FIELD(struct agent_streaming, page, CODEC_INT, .flags = CODEC_OMIT,
	      .note = "0: the lines are published as progress"),
	FIELD_LIST(struct agent_streaming, lines, n_lines, CODEC_LIST, &progress_schema),
	FIELD(struct agent_streaming, caught_up, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "all lines from before the first request have been sent"),
	FIELD(struct agent_streaming, opened, CODEC_STRING,
	      .note = "the machine's time at the first request"),
	FIELD_LIST(struct agent_streaming, counts, n_counts, CODEC_LIST, &log_count_schema),
	FIELD(struct agent_streaming, gaps, CODEC_STRV,
	      .note = "requested output that the machine no longer has"),
	FIELD(struct agent_streaming, errors, CODEC_STRV, .note = "output that cannot be read now"),
	FIELD_END,
};
const struct codec_schema agent_streaming_schema = SCHEMA(agent_streaming);

static const struct codec_field empty_fields[] = { FIELD_END };
const struct codec_schema empty_schema = SCHEMA(empty);
