/* Kept import: takes over the last lines that earlier versions have saved in
 * output/<namespace>.<deploy>/<service>.<slot>, and in the same way below replaced/. */
#include "agentd/output/kept.h"

#include <sys/stat.h>

static void count_line(_unused_ const char *stream, _unused_ const char *line, _unused_ size_t size,
		       _unused_ bool cut, void *userdata)
{
	struct kept_segment *segment = userdata;

	segment->lines++;
}

static int import_file(struct kept *kept, const char *path, const struct instance *of,
		       enum kept_kind kind)
{
	_cleanup_(kept_log_freep) struct kept_log *log = kept_log_new(of, of->id, NULL);
	_cleanup_free_ char *directory = kept_directory(kept, log);
	_cleanup_free_ char *target = kept_segment_path(kept, log, 0), *data = NULL;
	struct kept_segment *segment = array_add(log->segments, log->n_segments);
	_cleanup_(lines_clear) struct lines lines = { .fn = count_line, .userdata = segment };
	struct stat st;
	size_t size = 0;
	int r = file_read(path, KEPT_SEGMENT_BYTES, &data, &size);

	if (r >= 0)
		r = directory_make(directory, 0700);
	if (r < 0)
		return r;
	if (stat(path, &st) < 0 || rename(path, target) < 0)
		return -errno;
	lines_feed(&lines, data, size);
	segment->bytes = (int64_t)size;
	segment->last_usec = log->saved_usec = (int64_t)st.st_mtime * 1000000;
	log->kind = kind;
	log->untimed = true;
	kept_add(kept, steal(log));
	return 0;
}

static void import_deploy(struct kept *kept, const char *root, const char *name,
			  enum kept_kind kind)
{
	_cleanup_free_ char *directory = xasprintf("%s/%s", root, name);
	_cleanup_(strv_freep) char **files = kept_names(directory);

	for (char **file = files; file && *file; file++) {
		_cleanup_free_ char *path = xasprintf("%s/%s", directory, *file), *id = NULL;
		_cleanup_(strv_freep) char **parts = strv_split(path + strlen(root), "./");
		struct instance of = { .slot = 0 };
		int r = 0;

		if (strv_count(parts) != 4 || !name_valid(parts[0]) || !name_valid(parts[1]) ||
		    !name_valid(parts[2]) ||
		    int_parse(parts[3], INSTANCE_RUN_SLOT, INT64_MAX, &of.slot) < 0)
			continue;
		of.ns = parts[0];
		of.deploy = parts[1];
		of.service = parts[2];
		of.id = id = instance_id(of.ns, of.service, of.slot, of.deploy);
		r = import_file(kept, path, &of, kind);
		if (r < 0)
			log_warning("cannot move %s to %s: %s; retrying at the next start", path,
				    kept->root, strerror(-r));
	}
	rmdir(directory);
}

static void import_all(struct kept *kept, const char *state, const char *below, enum kept_kind kind)
{
	_cleanup_free_ char *root = xasprintf("%s/%s", state, below);
	_cleanup_(strv_freep) char **names = kept_names(root);

	for (char **name = names; name && *name; name++)
		import_deploy(kept, root, *name, kind);
}

void kept_import(struct kept *kept, const char *state)
{
	import_all(kept, state, "output", KEPT_ABORTED);
	import_all(kept, state, "replaced/output", KEPT_REPLACED);
}
