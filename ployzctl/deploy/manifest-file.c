/* Reads a manifest from a file or from standard input. */
#include <errno.h>
#include <unistd.h>

#include "ployzctl/deploy/deploy.h"

void manifest_source_clear(struct manifest_source *source)
{
	document_free(source->document);
	free(source->name);
	*source = (struct manifest_source){ .name = NULL };
}

int manifest_file_read(const char *file, struct manifest **ret, struct manifest_source *ret_source)
{
	_cleanup_(strv_freep) char **errors = NULL;
	_cleanup_free_ char *text = NULL;
	bool standard = streq(file, "-");
	const char *name = standard ? "stdin" : file;
	size_t size = 0;
	int r = standard ? fd_read(STDIN_FILENO, MANIFEST_MAX_BYTES, &text, &size)
			 : file_read(file, MANIFEST_MAX_BYTES, &text, &size);

	if (r == -EFBIG)
		return session_refuse(FAILURE_TOO_LARGE,
				      "reduce the size of its `files` and `env` entries",
				      "cannot read manifest %s: larger than the limit of %d bytes",
				      name, MANIFEST_MAX_BYTES);
	if (r < 0)
		return session_refuse(FAILURE_INVALID,
				      "check the path, or use `-f -` to read standard input",
				      "cannot read manifest %s: %s", name, strerror(-r));
	r = manifest_parse(name, text, size, ret, &errors);
	if (r >= 0)
		r = document_parse(name, text, size, &ret_source->document, NULL);
	if (r >= 0) {
		ret_source->name = xstrdup(name);
		return 0;
	}
	for (char **error = errors; error && *error; error++)
		terminal_line(stderr, "%s", *error);
	return session_refuse(FAILURE_INVALID, "correct the errors above (see ployz-manifest(5))",
			      "cannot use manifest %s: it is invalid, so no request was sent",
			      name);
}
