/* Reads and writes the files in meshd's state directory. */
#include "meshd/state/state.h"

#include <sys/stat.h>
#include <unistd.h>

#define STATE_FILE_MAX (1u << 20) /* a peers file for 200 machines takes 64 KiB */
#define STATE_FILE_MODE 0600

static char *path_of(const char *state, const char *file)
{
	return xasprintf("%s/%s", state, file);
}

/* A damaged file is an error; treating it as absent would lose the protection that it provides. */
int read_object(const char *state, const char *file, const struct codec_schema *schema,
		const char *hint, void **ret, struct failure *failure)
{
	_cleanup_free_ char *path = path_of(state, file), *text = NULL;
	_cleanup_(failure_clear) struct failure why = FAILURE_INIT;
	size_t size = 0;
	int r = file_read(path, STATE_FILE_MAX, &text, &size);

	*ret = NULL;
	if (r == -ENOENT)
		return 0;
	if (r < 0) {
		failure_set(failure, FAILURE_FAILED, hint, "cannot read %s: %s", path,
			    strerror(-r));
		return r;
	}
	if (codec_parse(schema, text, size, CODEC_LENIENT, ret, &why) < 0)
		return failure_set(failure, FAILURE_FAILED, hint, "cannot decode %s: %s%s%s", path,
				   why.path ? why.path : "", why.path ? ": " : "", why.message);
	return 0;
}

int write_object(const char *state, const char *file, const struct codec_schema *schema,
		 const void *object)
{
	_cleanup_free_ char *path = path_of(state, file), *text = codec_print(schema, object);
	_cleanup_free_ char *line = xasprintf("%s\n", text);

	return file_write_atomic(path, line, strlen(line), STATE_FILE_MODE);
}

/* Changes the file's owner to that of the state directory: `init` runs as root, but meshd runs as
 * its own user and may already be running. */
int give_to_owner(const char *state, const char *file)
{
	_cleanup_free_ char *path = path_of(state, file);
	struct stat directory;

	if (stat(state, &directory) < 0)
		return -errno;
	if (directory.st_uid != geteuid() && lchown(path, directory.st_uid, directory.st_gid) < 0)
		return -errno;
	return 0;
}

int private_directory(const char *path, unsigned mode)
{
	const char *slash = strrchr(path, '/');
	_cleanup_free_ char *parent =
		slash && slash > path ? xstrndup(path, (size_t)(slash - path)) : NULL;
	int r = parent ? directory_make(parent, 0755) : 0;

	if (r >= 0)
		r = directory_make(path, mode);
	return r < 0 ? log_errno(LOG_ERR, r, "cannot create the directory %s", path) : 0;
}
