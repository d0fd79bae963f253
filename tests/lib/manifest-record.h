/* Records the manifests that a test parses, for tests/cluster/agents/schemas.t. With the variable
 * MANIFEST_RECORDS, each call of manifest_parse() appends a line of JSON to that file. */
#ifndef PLOYZ_TESTS_MANIFEST_RECORD_H
#define PLOYZ_TESTS_MANIFEST_RECORD_H

#include "lib/ployz.h"

static inline int manifest_record(const char *name, const char *text, size_t size,
				  struct manifest **ret, char ***ret_errors)
{
	const int r = manifest_parse(name, text, size, ret, ret_errors);
	const char *path = getenv("MANIFEST_RECORDS");
	FILE *file = path ? fopen(path, "ae") : NULL;

	if (file) {
		_cleanup_free_ char *valid = str_valid(text, size);
		_cleanup_free_ char *errors = strv_join(*ret_errors, "\n");
		_cleanup_json_ json_t *json =
			json_pack("{s:s, s:o}", "text", valid, "errors", json_utf8(errors));
		_cleanup_free_ char *line = json_text(json);

		if (fprintf(file, "%s\n", line) < 0 || fclose(file) != 0)
			abort();
	}
	return r;
}
#define manifest_parse manifest_record

#endif
