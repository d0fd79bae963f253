/* Reads the list of the namespaces whose volumes have the names of format 1. The engine cannot
 * rename a volume. */
#include "agentd/volume/volume.h"

#define MIGRATED_MAX_BYTES (1u << 20)

struct migrated {
	char **namespaces;
	char **volumes; /* NS.VOLUME */
};
static const struct codec_field migrated_fields[] = {
	FIELD(struct migrated, namespaces, CODEC_STRV),
	FIELD(struct migrated, volumes, CODEC_STRV),
	FIELD_END,
};
static const struct codec_schema migrated_schema = SCHEMA(migrated);

int migrated_load(const char *state, char ***ret)
{
	_cleanup_free_ char *path = xasprintf("%s/format-1.json", state), *text = NULL;
	_cleanup_(failure_clear) struct failure why = FAILURE_INIT;
	_cleanup_free_ struct migrated *file = NULL;
	size_t size = 0;
	int r = file_read(path, MIGRATED_MAX_BYTES, &text, &size);

	if (r == -ENOENT)
		return 0;
	if (r >= 0)
		r = codec_parse(&migrated_schema, text, size, CODEC_LENIENT, (void **)&file, &why);
	if (r < 0) {
		log_error("cannot read %s, which lists the namespaces that have volumes named "
			  "ployz-NS-NAME: %s; restore the file and restart agentd",
			  path, why.message ? why.message : strerror(-r));
		return r;
	}
	for (char **volume = file->volumes; volume && *volume; volume++)
		strv_push(&file->namespaces, *volume);
	free(file->volumes);
	*ret = file->namespaces;
	return 0;
}
