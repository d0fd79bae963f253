/* Schemas of a Compose project on a machine, and of its takeover (pure). */
#include "lib/model/namespace/takeover.h"

#include "lib/base/str.h"

#define STAGE_MAX 10000

static const struct codec_field original_fields[] = {
	FIELD(struct original, id, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct original, name, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct original, service, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct original, image, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct original, digest, CODEC_STRING, .flags = CODEC_REQUIRED, .note = "image id"),
	FIELD(struct original, hostname, CODEC_STRING),
	FIELD(struct original, running, CODEC_BOOL),
	FIELD(struct original, starts_at_boot, CODEC_BOOL, .note = "its restart policy is always"),
	FIELD(struct original, mounts, CODEC_PAIRS,
	      .note = "for a target, the engine volume or path"),
	FIELD(struct original, read_only, CODEC_STRV, .note = "the targets of such mounts"),
	FIELD(struct original, config_files, CODEC_STRING,
	      .note = "the paths of its Compose files, separated by commas"),
	FIELD_LIST(struct original, ports, n_ports, CODEC_LIST, &host_port_schema),
	FIELD(struct original, stage, CODEC_INT, .max = STAGE_MAX,
	      .note = "it stops before the lower stages, and starts after them"),
	FIELD_END,
};
const struct codec_schema original_schema = SCHEMA(original);

static const struct codec_field takeover_fields[] = {
	FIELD(struct takeover, machine, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD_LIST(struct takeover, containers, n_containers, CODEC_LIST, &original_schema),
	FIELD(struct takeover, volumes, CODEC_PAIRS,
	      .note = "for a key in the Compose file, the engine volume"),
	FIELD(struct takeover, sources, CODEC_PAIRS,
	      .note = "for a volume of the manifest, the engine volume or path that is copied"),
	FIELD_END,
};
const struct codec_schema takeover_schema = SCHEMA(takeover);

static const struct codec_field project_ref_fields[] = {
	FIELD_KEY(struct project_ref, ns, "namespace", CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD_END,
};
const struct codec_schema project_ref_schema = SCHEMA(project_ref);

static const struct codec_field takeover_order_fields[] = {
	COMMAND_FIELDS(struct takeover_order),
	FIELD(struct takeover_order, project, CODEC_POINTER, .schema = &takeover_schema,
	      .note = "absent: start the containers again"),
	FIELD(struct takeover_order, check, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "fail if one of them has been started since their stop"),
	FIELD_END,
};
const struct codec_schema takeover_order_schema = SCHEMA(takeover_order);

size_t takeover_running(const struct takeover *takeover)
{
	size_t count = 0;

	for (size_t i = 0; i < takeover->n_containers; i++)
		count += takeover->containers[i].running;
	return count;
}

bool takeover_frees(const struct takeover *takeover, const char *machine,
		    const struct host_port *port)
{
	if (!takeover || port->owner || !streq(takeover->machine, machine))
		return false;
	for (size_t i = 0; i < takeover->n_containers; i++)
		for (size_t j = 0; j < takeover->containers[i].n_ports; j++)
			if (takeover->containers[i].running &&
			    host_ports_overlap(&takeover->containers[i].ports[j], port))
				return true;
	return false;
}
