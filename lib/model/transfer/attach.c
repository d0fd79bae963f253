/* The schemas of the requests that attach an operator to an instance. */
#include "lib/base/str.h"
#include "lib/model/namespace/image.h"
#include "lib/model/transfer/attach.h"

#include <limits.h>

#define TARGET_FIELDS(type)                                                           \
	FIELD_KEY(type, target.ns, "namespace", CODEC_NAME, .flags = CODEC_REQUIRED), \
		FIELD_KEY(type, target.instance, "instance", CODEC_STRING,            \
			  .flags = CODEC_REQUIRED),                                   \
		FIELD_KEY(type, target.operator_, "operator", CODEC_STRING,           \
			  .max = TEXT_MAX_OPERATOR)

static const char *const volumes_names[] = { "unset", "none", "guarded", "writable", nullptr };

static const struct codec_field attach_command_fields[] = {
	TARGET_FIELDS(struct attach_command),
	FIELD(struct attach_command, command, CODEC_STRV, .flags = CODEC_REQUIRED),
	FIELD(struct attach_command, env, CODEC_STRV, .note = "further variables, as KEY=VALUE"),
	FIELD(struct attach_command, user, CODEC_STRING),
	FIELD(struct attach_command, directory, CODEC_STRING, .max = PATH_MAX),
	FIELD(struct attach_command, input, CODEC_BOOL, .flags = CODEC_OMIT),
	FIELD(struct attach_command, terminal, CODEC_BOOL, .flags = CODEC_OMIT),
	FIELD(struct attach_command, with_entrypoint, CODEC_BOOL, .flags = CODEC_OMIT),
	FIELD(struct attach_command, probe, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "run the command of the instance's health check instead; refused without "
		      "one"),
	FIELD(struct attach_command, volumes, CODEC_ENUM, .flags = CODEC_OMIT,
	      .names = volumes_names,
	      .note = "of a new container; unset: none for a schedule, and otherwise guarded"),
	FIELD(struct attach_command, rows, CODEC_INT, .flags = CODEC_OMIT, .max = UINT16_MAX),
	FIELD(struct attach_command, columns, CODEC_INT, .flags = CODEC_OMIT, .max = UINT16_MAX),
	FIELD_END,
};

/* Podman would take the value of `NAME`, or of every `PREFIX*`, from its own environment. */
static int check_variables(const void *object, struct failure *failure)
{
	const struct attach_command *command = object;

	for (char **variable = command->env; variable && *variable; variable++)
		if (**variable == '=' || !strchr(*variable, '='))
			return failure_set(failure, FAILURE_INVALID, "write KEY=VALUE",
					   "env: '%.80s' lacks a name or a value", *variable);
	return 0;
}
const struct codec_schema attach_command_schema = SCHEMA(attach_command, .check = check_variables);

static const struct codec_field attach_job_fields[] = {
	TARGET_FIELDS(struct attach_job),
	FIELD_END,
};
const struct codec_schema attach_job_schema = SCHEMA(attach_job);

static const struct codec_field attach_file_fields[] = {
	TARGET_FIELDS(struct attach_file),
	FIELD(struct attach_file, path, CODEC_STRING, .flags = CODEC_REQUIRED, .max = PATH_MAX),
	FIELD_END,
};
const struct codec_schema attach_file_schema = SCHEMA(attach_file);

static const struct codec_field attach_port_fields[] = {
	TARGET_FIELDS(struct attach_port),
	FIELD(struct attach_port, port, CODEC_INT, .max = UINT16_MAX,
	      .note = "0: no connection is made, and the stream is empty"),
	FIELD_END,
};
const struct codec_schema attach_port_schema = SCHEMA(attach_port);

#define PACKING_FIELDS(type)                                                                   \
	FIELD_KEY(type, packing.zstd, "zstd", CODEC_BOOL, .flags = CODEC_OMIT,                 \
		  .note = "the archive is one frame of zstd, with a window of at most 8 MiB"), \
		FIELD_KEY(                                                                     \
			type, packing.base, "base", CODEC_STRING, .max = 200,                  \
			.note = "id of an image; the archive may lack the layers shared with it")

static const struct codec_field image_load_fields[] = {
	FIELD(struct image_load, image, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD_KEY(struct image_load, operator_, "operator", CODEC_STRING, .max = TEXT_MAX_OPERATOR),
	PACKING_FIELDS(struct image_load),
	FIELD_END,
};
const struct codec_schema image_load_schema = SCHEMA(image_load);

static int check_upload(const void *object, struct failure *failure)
{
	const struct image_upload *upload = object;
	_cleanup_free_ char *prefix = xasprintf(IMAGE_BUILT "%s/", upload->ns);
	const char *rest = str_starts(upload->image, prefix) ? upload->image + strlen(prefix)
							     : strchr(upload->image, '\0');
	const char *tag = rest + strspn(rest, "abcdefghijklmnopqrstuvwxyz0123456789-_");

	if (tag > rest && *tag == ':' &&
	    strspn(tag + 1, "0123456789abcdef") == IMAGE_BUILT_DIGITS &&
	    !tag[1 + IMAGE_BUILT_DIGITS])
		return 0;
	return failure_set(
		failure, FAILURE_INVALID, NULL,
		"image must be %sSERVICE:TAG, with the first %d digits of its id as the tag",
		prefix, IMAGE_BUILT_DIGITS);
}

static const struct codec_field image_upload_fields[] = {
	FIELD_KEY(struct image_upload, ns, "namespace", CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct image_upload, image, CODEC_STRING, .flags = CODEC_REQUIRED, .max = 200),
	FIELD_KEY(struct image_upload, operator_, "operator", CODEC_STRING,
		  .max = TEXT_MAX_OPERATOR),
	PACKING_FIELDS(struct image_upload),
	FIELD_END,
};
const struct codec_schema image_upload_schema = SCHEMA(image_upload, .check = check_upload);

static const struct codec_field attached_fields[] = {
	FIELD(struct attached, ticket, CODEC_POINTER, .flags = CODEC_REQUIRED,
	      .schema = &ticket_schema),
	FIELD(struct attached, directory, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "an upload is extracted in its path, and not in the parent"),
	FIELD_END,
};
const struct codec_schema attached_schema = SCHEMA(attached);

static const struct codec_field attach_result_fields[] = {
	FIELD(struct attach_result, exit_code, CODEC_INT, .flags = CODEC_OMIT, .min = -1,
	      .max = UINT8_MAX, .initial = -1),
	FIELD(struct attach_result, error, CODEC_POINTER, .schema = &error_schema),
	FIELD_END,
};
const struct codec_schema attach_result_schema = SCHEMA(attach_result);
