/* File access: sets the owners of the files that a container mounts. */
#include "agentd/instance/file-access.h"

#include <fcntl.h>

#include "agentd/agentd.h"
#include "lib/base/owners.h"
#include "lib/model/manifest/file-owners.h"

unsigned file_access_mode(const struct service *service, const struct setting *file)
{
	struct file_owner owner;

	file_owner_find(service, file, &owner);
	return (unsigned)owner.mode;
}

void file_access_add(struct strbuf *list, const struct service *service, const struct setting *file,
		     const char *path)
{
	struct file_owner owner;

	if (file_owner_find(service, file, &owner))
		owners_add(list, (uid_t)owner.uid, (gid_t)owner.gid, path);
}

/* As root, which it is in `ployzctl dev`, agentd changes the owners without ployz-volume. */
static int change(const struct agentd *agentd, const char *directory, bool applies,
		  struct failure *failure)
{
	const struct volume_job job = { .kind = JOB_OWNERS, .create = applies };
	_cleanup_close_ int fd = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	int r = fd < 0 ? -errno : 0;

	if (r == 0 && geteuid() != 0)
		return job_run(agentd, &job, fd, failure);
	if (r == 0)
		r = applies ? owners_apply(fd) : owners_revert(fd);
	return r < 0 ? failure_set(failure, FAILURE_FAILED, NULL, "%s", strerror(-r)) : 0;
}

int file_access_apply(const struct agentd *agentd, const char *directory, const struct strbuf *list,
		      struct failure *failure)
{
	_cleanup_(failure_clear) struct failure cause = FAILURE_INIT;
	_cleanup_free_ char *path = xasprintf("%s/" OWNERS_FILE, directory);
	int r = 0;

	if (!list->size)
		return 0;
	r = file_write_atomic(path, list->text, list->size, 0600);
	if (r < 0)
		return failure_set(failure, FAILURE_FAILED, NULL, "cannot write %s: %s", path,
				   strerror(-r));
	if (change(agentd, directory, true, &cause) < 0)
		return failure_set(failure, FAILURE_FAILED, cause.hint,
				   "cannot set the owners of its files: %s", cause.message);
	return 0;
}

void file_access_revert(const struct agentd *agentd, const char *directory)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *path = xasprintf("%s/" OWNERS_FILE, directory);

	if (access(path, F_OK) == 0 && change(agentd, directory, false, &failure) < 0)
		log_warning("cannot take back the files in %s: %s", directory, failure.message);
}
