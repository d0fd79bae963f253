/* The schemas of resource usage and of stored images. */
#include "lib/model/cluster/usage.h"

#include "lib/base/str.h"
#include "lib/model/cluster/operator.h"
#include "lib/model/manifest/privileges.h"

#define MEASURED(type, member, text)                                              \
	FIELD(type, member, CODEC_INT, .flags = CODEC_OMIT, .min = USAGE_UNKNOWN, \
	      .max = INT64_MAX, .initial = USAGE_UNKNOWN, .note = (text))

bool usage_covers(const struct usage_request *request, const char *ns)
{
	return operator_list_matches(request->namespaces, ns);
}

static const struct codec_field usage_request_fields[] = {
	FIELD(struct usage_request, namespaces, CODEC_STRV,
	      .note = "names and patterns; * means all except system"),
	FIELD(struct usage_request, for_copy, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "also measure held_bytes and spare_bytes"),
	FIELD_END,
};
const struct codec_schema usage_request_schema = SCHEMA(usage_request);

static const struct codec_field resource_use_fields[] = {
	FIELD(struct resource_use, at_ms, CODEC_INT,
	      .note = "when it was measured, since the epoch"),
	MEASURED(struct resource_use, cpu_usec, "since the start; absent: not accounted for"),
	MEASURED(struct resource_use, memory_bytes, "without the cache that the kernel can drop"),
	MEASURED(struct resource_use, memory_limit_bytes, "for a machine, all of its memory"),
	MEASURED(struct resource_use, held_bytes, "memory without any page cache"),
	MEASURED(struct resource_use, received_bytes, "since the start"),
	MEASURED(struct resource_use, sent_bytes, "since the start"),
	FIELD_END,
};
const struct codec_schema resource_use_schema = SCHEMA(resource_use);

static const struct codec_field instance_usage_fields[] = {
	FIELD(struct instance_usage, instance, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD_KEY(struct instance_usage, ns, "namespace", CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct instance_usage, service, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct instance_usage, slot, CODEC_INT),
	FIELD(struct instance_usage, restarts, CODEC_INT),
	MEASURED(struct instance_usage, daily_write_bytes,
		 "to disks, at the average rate since its start"),
	FIELD(struct instance_usage, usage, CODEC_STRUCT, .schema = &resource_use_schema),
	FIELD_END,
};
static const struct codec_schema instance_usage_schema = SCHEMA(instance_usage);

static const struct codec_field machine_usage_fields[] = {
	FIELD(struct machine_usage, usage, CODEC_STRUCT, .schema = &resource_use_schema),
	MEASURED(struct machine_usage, cpus, "number of processors"),
	MEASURED(struct machine_usage, spare_bytes, "memory that further copies may use"),
	MEASURED(struct machine_usage, disk_bytes, "size of the engine's file system"),
	MEASURED(struct machine_usage, disk_free_bytes, "free space on it"),
	MEASURED(struct machine_usage, image_disk_bytes, "size of another one that has the images"),
	MEASURED(struct machine_usage, image_disk_free_bytes, "free space on it"),
	MEASURED(struct machine_usage, history_budget_bytes,
		 "for the earlier states of its standbys"),
	FIELD_LIST(struct machine_usage, instances, n_instances, CODEC_LIST,
		   &instance_usage_schema),
	FIELD(struct machine_usage, error, CODEC_STRING,
	      .note = "why an instance was not measured"),
	FIELD_END,
};
const struct codec_schema machine_usage_schema = SCHEMA(machine_usage);

static const struct codec_field stored_image_fields[] = {
	FIELD(struct stored_image, id, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct stored_image, aliases, CODEC_STRV,
	      .note = "other ids by which the cluster knows it"),
	FIELD(struct stored_image, tags, CODEC_STRV),
	FIELD(struct stored_image, bytes, CODEC_INT, .note = "including shared layers"),
	FIELD(struct stored_image, built_s, CODEC_INT, .note = "since the epoch"),
	MEASURED(struct stored_image, idle_s,
		 "since agentd fetched, copied or started it; absent: never"),
	FIELD(struct stored_image, used, CODEC_BOOL,
	      .note = "by a container or an open deploy, or as the base of another image"),
	FIELD(struct stored_image, brought, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "agentd deletes it when it is old"),
	FIELD_END,
};
const struct codec_schema stored_image_schema = SCHEMA(stored_image);

static const struct codec_field stored_images_fields[] = {
	FIELD_LIST(struct stored_images, images, n_images, CODEC_LIST, &stored_image_schema),
	FIELD_END,
};
const struct codec_schema stored_images_schema = SCHEMA(stored_images);

static const struct codec_field image_needs_request_fields[] = {
	FIELD(struct image_needs_request, keep, CODEC_INT, .flags = CODEC_OMIT, .max = 1000,
	      .note = "revisions of each namespace; without it 3, and the answer lacks revisions"),
	FIELD_END,
};
const struct codec_schema image_needs_request_schema = SCHEMA(image_needs_request);

static const struct codec_field revision_images_fields[] = {
	FIELD(struct revision_images, revision, CODEC_STRING, .flags = CODEC_REQUIRED,
	      .note = "NAMESPACE@NUMBER"),
	FIELD(struct revision_images, images, CODEC_STRV, .note = "ids and names"),
	FIELD_END,
};
static const struct codec_schema revision_images_schema = SCHEMA(revision_images);

static const struct codec_field image_needs_fields[] = {
	FIELD(struct image_needs, current, CODEC_STRV,
	      .note = "the ids and names in the revisions that run, or have a snapshot or standby"),
	FIELD(struct image_needs, earlier, CODEC_STRV, .note = "those that only rollbacks need"),
	FIELD_LIST(struct image_needs, revisions, n_revisions, CODEC_LIST, &revision_images_schema,
		   .note = "the same images, by the revisions that need them"),
	FIELD_END,
};
const struct codec_schema image_needs_schema = SCHEMA(image_needs);

static const struct codec_field image_ref_fields[] = {
	FIELD(struct image_ref, id, CODEC_STRING, .flags = CODEC_REQUIRED,
	      .note = "the engine's id"),
	FIELD_KEY(struct image_ref, operator_, "operator", CODEC_STRING, .max = TEXT_MAX_OPERATOR),
	FIELD_END,
};
const struct codec_schema image_ref_schema = SCHEMA(image_ref);
