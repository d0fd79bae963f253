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
	FIELD(struct original, changed, CODEC_STRV, .flags = CODEC_OMIT,
	      .note = "the targets at which it sees other files than their source has"),
	FIELD(struct original, view_error, CODEC_STRING, .note = "why that is not known"),
	FIELD(struct original, config_files, CODEC_STRING,
	      .note = "the paths of its Compose files, separated by commas"),
	FIELD_LIST(struct original, ports, n_ports, CODEC_LIST, &host_port_schema),
	FIELD(struct original, stage, CODEC_INT, .max = STAGE_MAX,
	      .note = "it stops before the lower stages, and starts after them"),
	FIELD_END,
};
const struct codec_schema original_schema = SCHEMA(original);

static const struct codec_field successor_fields[] = {
	FIELD(struct successor, id, CODEC_STRING, .flags = CODEC_REQUIRED,
	      .note = "of the original"),
	FIELD(struct successor, variables, CODEC_PAIRS,
	      .note = "the SHA-256 of the id and the value, each with a zero byte; empty: not "
		      "known"),
	FIELD(struct successor, entrypoint, CODEC_STRING, .note = "the same for its words"),
	FIELD(struct successor, command, CODEC_STRING, .note = "the same for its words"),
	FIELD(struct successor, has_visitors, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "read the original's rules for their addresses"),
	FIELD_END,
};
const struct codec_schema successor_schema = SCHEMA(successor);

static const struct codec_field directive_fields[] = {
	FIELD(struct directive, file, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct directive, name, CODEC_STRING, .flags = CODEC_REQUIRED,
	      .note = "a web server's keyword, or `unread`"),
	FIELD(struct directive, value, CODEC_STRING, .flags = CODEC_REQUIRED,
	      .note = "a network, a header, or why the file was not read"),
	FIELD_END,
};
const struct codec_schema directive_schema = SCHEMA(directive);

static const struct codec_field original_findings_fields[] = {
	FIELD(struct original_findings, id, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct original_findings, variables, CODEC_STRV,
	      .note = "the names of those that would change, appear or disappear"),
	FIELD(struct original_findings, command, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the entry point or the command would change"),
	FIELD(struct original_findings, image_gone, CODEC_BOOL, .flags = CODEC_OMIT),
	{ .key = "directives",
	  .type = CODEC_LIST,
	  .offset = offsetof(struct original_findings, directives.items),
	  .count_offset = offsetof(struct original_findings, directives.count),
	  .schema = &directive_schema,
	  .note = "the parts of its configuration about visitors' addresses" },
	FIELD_END,
};
const struct codec_schema original_findings_schema = SCHEMA(original_findings);

static const struct codec_field neighbour_fields[] = {
	FIELD(struct neighbour, name, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct neighbour, image, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct neighbour, directory, CODEC_STRING, .note = "of its own Compose project"),
	FIELD(struct neighbour, network, CODEC_STRING,
	      .note = "one that it shares with the project"),
	FIELD_LIST(struct neighbour, ports, n_ports, CODEC_LIST, &host_port_schema),
	FIELD(struct neighbour, gateways, CODEC_STRV, .note = "the IPv4 gateways of its networks"),
	FIELD_END,
};
const struct codec_schema neighbour_schema = SCHEMA(neighbour);

static const struct codec_field takeover_findings_fields[] = {
	FIELD_LIST(struct takeover_findings, originals, n_originals, CODEC_LIST,
		   &original_findings_schema),
	FIELD_LIST(struct takeover_findings, neighbours, n_neighbours, CODEC_LIST,
		   &neighbour_schema),
	FIELD_END,
};
const struct codec_schema takeover_findings_schema = SCHEMA(takeover_findings);

static const struct codec_field takeover_fields[] = {
	FIELD(struct takeover, machine, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD_LIST(struct takeover, containers, n_containers, CODEC_LIST, &original_schema),
	FIELD(struct takeover, volumes, CODEC_PAIRS,
	      .note = "for a key in the Compose file, the engine volume"),
	FIELD(struct takeover, sources, CODEC_PAIRS,
	      .note = "for a volume of the manifest, the engine volume or path that is copied"),
	FIELD(struct takeover, findings, CODEC_POINTER, .schema = &takeover_findings_schema,
	      .note = "in the answer to a check"),
	FIELD(struct takeover, remaps, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the engine runs with userns-remap"),
	FIELD_END,
};
const struct codec_schema takeover_schema = SCHEMA(takeover);

static const struct codec_field project_ref_fields[] = {
	FIELD_KEY(struct project_ref, ns, "namespace", CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct project_ref, check, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "compare the successors, and list the other containers"),
	FIELD_LIST(struct project_ref, successors, n_successors, CODEC_LIST, &successor_schema),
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

char *takeover_hash(const char *id, char *const *words)
{
	_cleanup_(strbuf_clear) struct strbuf text = { .secret = true };

	strbuf_add(&text, id, strlen(id) + 1);
	for (char *const *word = words; word && *word; word++)
		strbuf_add(&text, *word, strlen(*word) + 1);
	return hash_hex(text.text, text.size);
}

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
