/* Merges undo files, and removes those that are no longer needed. */
#include <fcntl.h>

#include "ployz-volume/undo.h"

static int copy_path(struct undoing *undoing, struct undo_writer *writer)
{
	struct undo_block block;
	int r = undo_write_path(writer, &undoing->at);

	while (r == 0 && (r = undoing_next_block(undoing, &block)) > 0)
		r = undo_write_block(writer, &block);
	return r;
}

int undo_merge(const struct work *work, struct failure *failure)
{
	_cleanup_(undo_writer_clear) struct undo_writer writer = UNDO_WRITER_INIT;
	_cleanup_(undoing_clear) struct undoing undoing = {};
	int r = undoing_open(&undoing, work) ?: undo_create(&writer, work);

	while (r == 0 && undoing.at.path)
		r = copy_path(&undoing, &writer) ?: undoing_next_path(&undoing);
	return undo_explain(work, r ?: undo_finish(&writer), failure);
}

int undo_tidy(const struct work *work, struct failure *failure)
{
	_cleanup_free_ char *name = xasprintf(UNDO_DIRECTORY, work->job->name);
	const int fd = openat(work->state, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	_cleanup_(closedirp) DIR *directory = fd < 0 ? nullptr : fdopendir(fd);

	if (!directory)
		return errno == ENOENT ? 0 : fail_errno(failure, errno, "open %s", name);
	for (const struct dirent *entry = nullptr; (entry = readdir(directory));)
		if (entry->d_name[0] != '.' && !strv_contains(work->job->undos, entry->d_name) &&
		    unlinkat(fd, entry->d_name, 0) < 0)
			return fail_errno(failure, errno, "remove %s/%s", name, entry->d_name);
	if (!work->job->undos && unlinkat(work->state, name, AT_REMOVEDIR) < 0)
		return fail_errno(failure, errno, "remove %s", name);
	return 0;
}
