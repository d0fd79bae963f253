/* Schemas of machine probes and deploy plans. */
#include "lib/model/namespace/plan.h"

#include "lib/base/address.h"
#include "lib/base/str.h"
#include "lib/model/cluster/backup.h"
#include "lib/model/namespace/own-values-field.h"
#include "lib/model/manifest/registry.h"
#include "lib/model/namespace/assumption.h"
#include "lib/model/namespace/published.h"
#include "lib/model/namespace/takeover.h"
#include "lib/base/previous-release.h"

const char *const slot_action_names[] = {
	[SLOT_KEEP] = "keep",
	[SLOT_START] = "start",
	[SLOT_REPLACE] = "replace",
	[SLOT_REMOVE] = "remove",
	NULL,
};

static const char *const obstacle_scope_names[] = {
	[OBSTACLE_ALL] = "all",
	[OBSTACLE_SECRETS] = "secrets",
	[OBSTACLE_SECRET_FILES] = "secret-files",
	NULL,
};

static const struct codec_field obstacle_fields[] = {
	FIELD(struct obstacle, scope, CODEC_ENUM, .names = obstacle_scope_names,
	      .note = "the containers that cannot start: all, or those with secrets"),
	FIELD(struct obstacle, reason, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct obstacle, hint, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD_END,
};
const struct codec_schema obstacle_schema = SCHEMA(obstacle);

static const struct codec_field reservation_fields[] = {
	FIELD_KEY(struct reservation, ns, "namespace", CODEC_NAME),
	FIELD(struct reservation, epoch, CODEC_INT, .flags = CODEC_OMIT, .max = EPOCH_MAX),
	FIELD(struct reservation, deploy, CODEC_STRING),
	FIELD(struct reservation, memory, CODEC_SIZE, .flags = CODEC_OMIT),
	FIELD(struct reservation, cpus, CODEC_REAL, .flags = CODEC_OMIT),
	FIELD_LIST(struct reservation, host_ports, n_host_ports, CODEC_LIST, &host_port_schema),
	FIELD(struct reservation, volumes, CODEC_STRV, .note = "namespace/volume"),
	FIELD(struct reservation, routes, CODEC_STRV, .note = "host/path or tcp/port"),
	FIELD_END,
};
const struct codec_schema reservation_schema = {
	.name = "reservation",
	.size = sizeof(struct reservation),
	.fields = reservation_fields,
};

static const struct codec_field probe_fields[] = {
	FIELD(struct probe, machine, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct probe, cores, CODEC_INT),
	FIELD(struct probe, load, CODEC_REAL, .note = "1-minute load average"),
	FIELD(struct probe, memory, CODEC_SIZE),
	FIELD(struct probe, memory_free, CODEC_SIZE, .note = "memory available without swapping"),
	FIELD(struct probe, disk, CODEC_SIZE, .flags = CODEC_OMIT,
	      .note = "size of the file system that holds the engine's data directory"),
	FIELD(struct probe, disk_free, CODEC_SIZE, .flags = CODEC_OMIT),
	FIELD(struct probe, image_disk, CODEC_SIZE, .flags = CODEC_OMIT,
	      .note = "only if the images are on another disk"),
	FIELD(struct probe, image_disk_free, CODEC_SIZE, .flags = CODEC_OMIT),
	FIELD(struct probe, btrfs, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the machine has a pool for that driver"),
	FIELD(struct probe, engine, CODEC_BOOL, .note = "whether the engine is reachable"),
	FIELD(struct probe, engine_version, CODEC_STRING),
	FIELD(struct probe, engine_error, CODEC_STRING, .note = "why the engine is unreachable"),
	FIELD(struct probe, slow, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "agentd or the engine has only timed out"),
	FIELD(struct probe, agentd_silent, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "agentd has not answered; engine_error has the reason"),
	FIELD(struct probe, arch, CODEC_STRING),
	FIELD_LIST(struct probe, instances, n_instances, CODEC_LIST, &instance_schema),
	FIELD_LIST(struct probe, reservations, n_reservations, CODEC_LIST, &reservation_schema),
	FIELD_LIST(struct probe, host_ports, n_host_ports, CODEC_LIST, &host_port_schema),
	FIELD_LIST(struct probe, images, n_images, CODEC_LIST, &image_seen_schema),
	FIELD(struct probe, gateway_http, CODEC_STRV,
	      .note = "address:port on which the gateway listens for HTTP"),
	FIELD(struct probe, gateway_https, CODEC_STRV, .note = "the same for HTTPS"),
	FIELD(struct probe, passes_https, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the gateway listens there for its fallback"),
	FIELD(struct probe, gateway_address, CODEC_STRING,
	      .note = "address on which the gateway listens for tcp routes"),
	FIELD_LIST(struct probe, obstacles, n_obstacles, CODEC_LIST, &obstacle_schema),
	FIELD(struct probe, unenforced, CODEC_STRV,
	      .note = "limits that the kernel cannot enforce: memory, cpus, pids"),
	FIELD(struct probe, devices, CODEC_STRV, .note = "CDI devices that the engine can use"),
	FIELD(struct probe, others, CODEC_STRV,
	      .note = "ids of the instances outside the focus that run or may be resumed"),
	FIELD(struct probe, other_addresses, CODEC_INT, .flags = CODEC_OMIT, .max = 65535,
	      .note = "addresses that the instances outside the focus hold"),
	FIELD(struct probe, firewalls, CODEC_STRV, .note = "ufw and firewalld, if they are active"),
	FIELD_END,
};
const struct codec_schema probe_schema = {
	.name = "probe",
	.after_encode = previous_add_features,
	.size = sizeof(struct probe),
	.fields = probe_fields,
};

static const struct codec_field probe_request_fields[] = {
	FIELD(struct probe_request, images, CODEC_STRV, .note = "images whose ids are requested"),
	FIELD(struct probe_request, sockets_of, CODEC_STRV,
	      .note = "services of `images_of` whose instances get `sockets`"),
	FIELD(struct probe_request, focus, CODEC_NAME,
	      .note = "the only namespace whose instances are listed in full; absent: all"),
	FIELD(struct probe_request, images_of, CODEC_NAME,
	      .note = "the namespace whose image ids are meant; absent: the focus"),
	FIELD(struct probe_request, image_namespaces, CODEC_STRV,
	      .note = "in place of images_of: one namespace for each image"),
	FIELD_END,
};
const struct codec_schema probe_request_schema = {
	.name = "probe_request",
	.size = sizeof(struct probe_request),
	.fields = probe_request_fields,
};

static const struct codec_field plan_slot_fields[] = {
	FIELD(struct plan_slot, service, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct plan_slot, slot, CODEC_INT),
	FIELD(struct plan_slot, action, CODEC_ENUM, .flags = CODEC_REQUIRED,
	      .names = slot_action_names),
	FIELD(struct plan_slot, machine, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct plan_slot, from, CODEC_NAME,
	      .note = "machine of the old instance, if the slot moves to another machine"),
	FIELD(struct plan_slot, instance, CODEC_STRING, .note = "instance to keep"),
	FIELD(struct plan_slot, old, CODEC_STRING, .note = "instance to remove"),
	FIELD(struct plan_slot, digest, CODEC_STRING,
	      .note = "image id; absent: unknown until the image is pulled"),
	FIELD(struct plan_slot, update, CODEC_ENUM, .flags = CODEC_OMIT,
	      .names = update_order_names,
	      .note = "order in which the old instance stops and the new one starts"),
	FIELD(struct plan_slot, why, CODEC_STRING,
	      .note = "reason for the action and the choice of machine"),
	FIELD(struct plan_slot, why_update, CODEC_STRING),
	FIELD(struct plan_slot, after, CODEC_STRV,
	      .note = "old instances of other slots that stop before the new instance starts"),
	FIELD(struct plan_slot, stays, CODEC_STRING,
	      .note = "why a kept slot stays although it should move or does not run"),
	FIELD(struct plan_slot, stays_hint, CODEC_STRING, .note = "next step for that slot"),
	FIELD(struct plan_slot, new_paths, CODEC_STRV,
	      .note = "host paths to create if they are absent"),
	FIELD(struct plan_slot, without_data, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the deploy fails if the image has a VOLUME, whose data the slot would "
		      "leave"),
	FIELD(struct plan_slot, keeps_address, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the new instance gets the address of the old one"),
	FIELD(struct plan_slot, signal_first, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the old instance gets its stop signal before the new one starts"),
	FIELD(struct plan_slot, finished, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the new instance counts as finished, and its process is not started"),
	FIELD_END,
};
const struct codec_schema plan_slot_schema = {
	.name = "plan_slot",
	.size = sizeof(struct plan_slot),
	.fields = plan_slot_fields,
};

static const struct codec_field plan_image_fields[] = {
	FIELD(struct plan_image, service, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct plan_image, digest, CODEC_STRING, .flags = CODEC_REQUIRED,
	      .note = "image id; the name for a spare whose image the deploy pulls first"),
	FIELD(struct plan_image, reference, CODEC_STRING, .note = "name@digest in a registry"),
	FIELD(struct plan_image, machine, CODEC_NAME, .flags = CODEC_REQUIRED,
	      .note = "machine that has the image"),
	FIELD(struct plan_image, source, CODEC_POINTER, .schema = &image_seen_schema,
	      .note = "the image as that machine has it"),
	FIELD(struct plan_image, targets, CODEC_STRV,
	      .note = "machines that use this row instead of the service's first"),
	FIELD_END,
};
static const struct codec_schema plan_image_schema = {
	.name = "plan_image",
	.size = sizeof(struct plan_image),
	.fields = plan_image_fields,
};

static const struct codec_field plan_participant_fields[] = {
	FIELD(struct plan_participant, machine, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct plan_participant, fetches, CODEC_STRV,
	      .note = "images that the machine must fetch; absent: none"),
	FIELD_END,
};
static const struct codec_schema plan_participant_schema = {
	.name = "plan_participant",
	.size = sizeof(struct plan_participant),
	.fields = plan_participant_fields,
};

const char *const route_action_names[] = { "add", "keep", "change", "remove", NULL };
static const struct codec_field plan_route_fields[] = {
	FIELD(struct plan_route, key, CODEC_STRING, .flags = CODEC_REQUIRED,
	      .note = "host/path or tcp/port"),
	FIELD(struct plan_route, service, CODEC_NAME,
	      .note = "service that gets the route; absent: the route is removed"),
	FIELD(struct plan_route, action, CODEC_ENUM, .flags = CODEC_REQUIRED,
	      .names = route_action_names),
	FIELD_END,
};
static const struct codec_schema plan_route_schema = {
	.name = "plan_route",
	.size = sizeof(struct plan_route),
	.fields = plan_route_fields,
};

static const struct codec_field plan_volume_fields[] = {
	FIELD(struct plan_volume, name, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct plan_volume, machine, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct plan_volume, mode, CODEC_ENUM, .flags = CODEC_OMIT,
	      .names = volume_mode_names),
	FIELD(struct plan_volume, driver, CODEC_ENUM, .flags = CODEC_OMIT,
	      .names = volume_driver_names),
	FIELD(struct plan_volume, generation, CODEC_INT, .min = 1, .max = INT64_MAX, .initial = 1),
	FIELD_KEY(struct plan_volume, new_, "new", CODEC_BOOL, .flags = CODEC_OMIT,
		  .note = "the deploy creates the volume on this machine"),
	FIELD(struct plan_volume, uncommitted, CODEC_STRING,
	      .note = "deploy that left the volume without committing"),
	FIELD(struct plan_volume, source, CODEC_STRING,
	      .note = "the engine volume or path of a Compose project whose data it gets"),
	FIELD(struct plan_volume, from, CODEC_NAME,
	      .note = "machine from which the deploy moves the volume"),
	FIELD(struct plan_volume, from_lost, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "that machine is unavailable"),
	FIELD(struct plan_volume, from_driver, CODEC_ENUM, .flags = CODEC_OMIT,
	      .names = volume_driver_names, .note = "the driver from which it is converted"),
	FIELD(struct plan_volume, fill, CODEC_POINTER, .schema = &fill_schema,
	      .note = "the data that it gets"),
	FIELD(struct plan_volume, snapshot, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the deploy takes a snapshot first"),
	FIELD_END,
};
static const struct codec_schema plan_volume_schema = {
	.name = "plan_volume",
	.size = sizeof(struct plan_volume),
	.fields = plan_volume_fields,
};

static const struct codec_field plan_refusal_fields[] = {
	FIELD(struct plan_refusal, path, CODEC_STRING, .note = "path of the manifest field"),
	FIELD(struct plan_refusal, message, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct plan_refusal, hint, CODEC_STRING),
	FIELD(struct plan_refusal, invalid, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the service needs a privilege that the namespace lacks"),
	FIELD(struct plan_refusal, complete, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the message names the operation that is refused"),
	FIELD_END,
};
const struct codec_schema plan_refusal_schema = {
	.name = "plan_refusal",
	.size = sizeof(struct plan_refusal),
	.fields = plan_refusal_fields,
};

static const struct codec_field plan_fields[] = {
	FIELD_KEY(struct plan, ns, "namespace", CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct plan, sequence, CODEC_INT,
	      .note = "sequence of the commit on which the plan is based"),
	FIELD(struct plan, head, CODEC_INT, .flags = CODEC_OMIT,
	      .note = "sequence of the namespace's last entry"),
	FIELD(struct plan, revision, CODEC_INT),
	FIELD(struct plan, changes, CODEC_BOOL, .note = "false if the plan changes nothing"),
	FIELD(struct plan, lack_memory, CODEC_STRV,
	      .note = "a machine without the memory for its part of a copy, then others like it"),
	FIELD(struct plan, removes_all, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the plan removes everything, so the request must set `yes`"),
	FIELD_KEY(struct plan, differences.items, "differences", CODEC_LIST,
		  .count_offset = offsetof(struct plan, differences.count),
		  .schema = &difference_schema,
		  .note = "the settings that change; none for a new namespace"),
	FIELD(struct plan, compared, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "absent: the differences are unknown"),
	FIELD_LIST(struct plan, slots, n_slots, CODEC_LIST, &plan_slot_schema),
	FIELD_LIST(struct plan, images, n_images, CODEC_LIST, &plan_image_schema,
		   .note = "image of each service, if the image is already on some machine"),
	FIELD_LIST(struct plan, spares, n_spares, CODEC_LIST, &plan_image_schema,
		   .note = "images to copy after the commit, each to the first of its targets that "
			   "takes it"),
	FIELD(struct plan, image_owners, CODEC_PAIRS,
	      .note = "for a service with a build of other namespaces, their names, separated by "
		      "spaces"),
	FIELD(struct plan, builds, CODEC_STRV, .note = "what a takeover adds to the head's builds"),
	FIELD(struct plan, unresolved, CODEC_STRV,
	      .note = "services without slots whose committed image id is of another name"),
	FIELD_LIST(struct plan, participants, n_participants, CODEC_LIST, &plan_participant_schema,
		   .note = "machines that take part in the deploy"),
	FIELD_LIST(struct plan, volumes, n_volumes, CODEC_LIST, &plan_volume_schema),
	FIELD_LIST(struct plan, routes, n_routes, CODEC_LIST, &plan_route_schema),
	FIELD_LIST(struct plan, ports, n_ports, CODEC_LIST, &published_port_schema,
		   .note = "the published ports, also those that the plan closes"),
	FIELD(struct plan, warnings, CODEC_STRV),
	FIELD_LIST(struct plan, warning_details, n_warning_details, CODEC_LIST, &warning_schema,
		   .note = "the warnings as fields"),
	FIELD_LIST(struct plan, refusals, n_refusals, CODEC_LIST, &plan_refusal_schema,
		   .note = "reasons why the plan cannot be executed"),
	FIELD(struct plan, unreachable, CODEC_STRV,
	      .note = "machines that did not answer the probe"),
	FIELD(struct plan, hash, CODEC_STRING, .note = "hash of the manifest"),
	FIELD(struct plan, unready, CODEC_STRV,
	      .note = "kept instances that run but are not ready"),
	FIELD(struct plan, finishing, CODEC_STRV,
	      .note = "replaced instances of jobs whose runs may finish"),
	FIELD(struct plan, migrations, CODEC_STRV,
	      .note = "in a failover, the services whose pre_deploy or single run is repeated"),
	FIELD(struct plan, followers, CODEC_STRV, .note = "services to restart after the commit"),
	FIELD(struct plan, unready_followers, CODEC_STRV,
	      .note = "those that are not ready; they are restarted separately"),
	FIELD(struct plan, near, CODEC_STRV, .note = "services whose traffic stays in its region"),
	FIELD(struct plan, digest, CODEC_STRING,
	      .note = "only from ployzctl plan: the value for deploy --approved"),
	FIELD(struct plan, is_committed, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the manifest is the committed one, although its hash differs"),
	FIELD_END,
};
const struct codec_schema plan_schema = { .name = "plan",
					  .after_encode = previous_add_to_plan,
					  .size = sizeof(struct plan),
					  .fields = plan_fields };

static const struct codec_field relocation_fields[] = {
	FIELD(struct relocation, service, CODEC_NAME, .note = "the service to migrate"),
	FIELD(struct relocation, slot, CODEC_INT, .flags = CODEC_OMIT, .min = -1, .max = INT64_MAX,
	      .initial = -1, .note = "its slot; absent: all"),
	FIELD(struct relocation, to, CODEC_NAME, .note = "machine to which the service migrates"),
	FIELD(struct relocation, from, CODEC_STRV, .note = "the machines to drain"),
	FIELD(struct relocation, volumes, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the drain also moves volumes"),
	FIELD(struct relocation, only, CODEC_STRV,
	      .note = "the volumes, or in a heal the services, that may move; absent: all"),
	FIELD(struct relocation, heal, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the machines are unreachable, and their instances may still run"),
	FIELD(struct relocation, spread, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "spread the slots that have no volume; with `heal`, only global services"),
	FIELD(struct relocation, rate, CODEC_INT, .flags = CODEC_OMIT,
	      .note = "bytes per second while the services run; absent: unlimited"),
	FIELD(struct relocation, restart, CODEC_STRV, .note = "the services to restart"),
	FIELD(struct relocation, pre_deploy, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "a restart runs the pre_deploy commands of its services first"),
	FIELD(struct relocation, yields, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "a heal or a restart ends when another change needs the namespace"),
	FIELD(struct relocation, shutdown, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the machines of a heal that still answer have announced a shutdown"),
	FIELD(struct relocation, finished, CODEC_STRV,
	      .note = "the instances on the machines of a heal that have finished"),
	FIELD_END,
};

static int relocation_check(const void *object, struct failure *failure)
{
	const struct relocation *relocation = object;
	int kinds = !!relocation->service + !!relocation->from + relocation->spread +
		    !!relocation->restart;

	if (kinds != 1 || !relocation->service != !relocation->to)
		return failure_set(failure, FAILURE_INVALID, NULL,
				   "must have either `service` and `to`, or `from`, or `spread`, "
				   "or `restart`");
	if (relocation->heal && (!(relocation->from || relocation->spread) || relocation->volumes))
		return failure_set(
			failure, FAILURE_INVALID, NULL,
			"may have `heal` only with `from` or `spread`, and without `volumes`");
	return 0;
}
const struct codec_schema relocation_schema = SCHEMA(relocation, .check = relocation_check);

bool relocation_restarts(const struct relocation *relocation, const char *service)
{
	return relocation && strv_contains(relocation->restart, service);
}

static const struct codec_field failover_terms_fields[] = {
	FIELD(struct failover_terms, machines, CODEC_STRV, .flags = CODEC_REQUIRED,
	      .note = "the lost ones; the data in the VOLUMEs of images there is given up"),
	FIELD(struct failover_terms, skipped, CODEC_PAIRS,
	      .note = "the services that get no new instance, with the reasons"),
	FIELD(struct failover_terms, leave_paths, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "a service whose volume is filled may leave its host paths behind"),
	FIELD(struct failover_terms, finished, CODEC_STRV,
	      .note = "the instances on the lost machines that have finished"),
	FIELD_END,
};
const struct codec_schema failover_terms_schema = SCHEMA(failover_terms);

static const struct codec_field plan_request_fields[] = {
	FIELD(struct plan_request, manifest, CODEC_POINTER, .flags = CODEC_REQUIRED,
	      .schema = &manifest_schema),
	OWN_VALUES_FIELD(struct plan_request),
	FIELD(struct plan_request, deploy, CODEC_NAME,
	      .note = "deploy that requests the plan; absent for a preview"),
	FIELD(struct plan_request, lineage, CODEC_POINTER, .schema = &lineage_schema,
	      .note = "of a new copy, which is placed by the memory that its source uses"),
	FIELD(struct plan_request, for_good, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "as in a deploy's request"),
	FIELD(struct plan_request, head, CODEC_INT, .flags = CODEC_OMIT, .max = INT64_MAX,
	      .note = "the plan must be based on a namespace entry with at least this sequence"),
	FIELD(struct plan_request, digests, CODEC_PAIRS,
	      .note = "for a rollback: image id that each service must run"),
	FIELD(struct plan_request, references, CODEC_PAIRS,
	      .note = "for a recovery: NAME@DIGEST of each such image in a registry"),
	FIELD(struct plan_request, relocation, CODEC_POINTER, .schema = &relocation_schema,
	      .note = "for a migration, drain or rebalance: what moves"),
	FIELD_LIST(struct plan_request, fills, n_fills, CODEC_LIST, &fill_schema,
		   .note = "for a branch or a restore: the volumes that get other data"),
	FIELD(struct plan_request, assumed, CODEC_POINTER, .schema = &assumptions_schema,
	      .note = "for the preview of a restore: what it does before the deploy"),
	FIELD(struct plan_request, pull, CODEC_STRV,
	      .note = "services whose images are pulled again"),
	FIELD(struct plan_request, takeover, CODEC_POINTER, .schema = &takeover_schema),
	FIELD(struct plan_request, failover, CODEC_POINTER, .schema = &failover_terms_schema),
	FIELD_END,
};
const struct codec_schema plan_request_schema = {
	.name = "plan_request",
	.size = sizeof(struct plan_request),
	.fields = plan_request_fields,
};

char *plan_slot_registry(const struct plan_slot *slot, const struct service *service)
{
	if (!service || slot->digest || service->pull == PULL_NEVER || slot->action == SLOT_KEEP ||
	    slot->action == SLOT_REMOVE)
		return NULL;
	return registry_secret_of_image(service->image);
}

bool service_follows(const struct service *service, const char *dependency)
{
	return strv_contains(service->replace_with, dependency) ||
	       strv_contains(service->follow_addresses, dependency);
}

const char *plan_replaces_with(const struct plan *plan, const struct head *head,
			       const struct service *service)
{
	for (char **name = service->depends_on; name && *name; name++) {
		const struct head_service *before = head_service(head, *name);
		const bool by_address = strv_contains(service->follow_addresses, *name);
		size_t kept = 0;

		if (!service_follows(service, *name))
			continue;
		for (size_t i = 0; i < plan->n_slots; i++) {
			if (!streq(plan->slots[i].service, *name))
				continue;
			if (plan->slots[i].action != SLOT_KEEP &&
			    !(by_address && plan->slots[i].keeps_address))
				return *name;
			kept++;
		}
		/* A slot that is given up with its machine has no row. */
		if (before && kept != before->n_slots)
			return *name;
	}
	return NULL;
}

bool plan_changes_owners(const struct plan *plan, const char *service)
{
	for (size_t i = 0; i < plan->differences.count; i++) {
		const struct difference *d = &plan->differences.items[i];

		if (d->field && str_starts(d->field, "file_owners") &&
		    difference_is_of_service(d, service))
			return true;
	}
	return false;
}

static bool serves_until_commit(const struct plan *plan, const char *service)
{
	for (size_t i = 0; i < plan->n_slots; i++) {
		const struct plan_slot *row = &plan->slots[i];

		if (streq(row->service, service) &&
		    (row->action == SLOT_KEEP ||
		     (row->action == SLOT_REPLACE && row->update != UPDATE_STOP_FIRST)))
			return true;
	}
	return false;
}

static bool is_started(const struct plan *plan, const char *service)
{
	for (size_t i = 0; i < plan->n_slots; i++)
		if (streq(plan->slots[i].service, service) && plan->slots[i].action != SLOT_REMOVE)
			return true;
	return false;
}

const struct plan_route *plan_closed_route(const struct plan *plan, const char *caller)
{
	for (size_t i = 0; i < plan->n_routes; i++) {
		const struct plan_route *route = &plan->routes[i];

		if (route->service && !streq(route->service, caller) &&
		    is_started(plan, route->service) &&
		    (route->action == ROUTE_ADD || !serves_until_commit(plan, route->service)))
			return route;
	}
	return NULL;
}

bool plan_volume_is_fresh(const struct plan *plan, const struct plan_volume *volume)
{
	for (size_t i = 0; i < plan->n_volumes; i++) {
		const struct plan_volume *row = &plan->volumes[i];

		if (streq(row->name, volume->name) &&
		    (row->fill || !(row->new_ || row->uncommitted)))
			return false;
	}
	return true;
}

const struct plan_volume *plan_fresh_volume(const struct plan *plan)
{
	for (size_t i = 0; i < plan->n_volumes; i++)
		if (plan_volume_is_fresh(plan, &plan->volumes[i]))
			return &plan->volumes[i];
	return NULL;
}

enum failure_code plan_failure_code(const struct plan *plan)
{
	for (size_t i = 0; i < plan->n_refusals; i++)
		if (plan->refusals[i].invalid)
			return FAILURE_INVALID;
	return FAILURE_REFUSED;
}

void plan_add_warning(struct plan *plan, struct warning *warning)
{
	strv_push(&plan->warnings, warning_text(warning));
	codec_copy_into(&warning_schema, array_add(plan->warning_details, plan->n_warning_details),
			warning);
	warning_free(warning);
}

bool plan_add_warning_once(struct plan *plan, struct warning *warning)
{
	_cleanup_free_ char *text = warning_text(warning);

	if (strv_contains(plan->warnings, text)) {
		warning_free(warning);
		return false;
	}
	plan_add_warning(plan, warning);
	return true;
}

bool plan_has_follower(const struct plan *plan, const char *service)
{
	return strv_contains(plan->followers, service) ||
	       strv_contains(plan->unready_followers, service);
}
