/* Files: writes the files that a container mounts, and collects the machine settings that the
 * container's configuration needs. */
#include "agentd/instance/instance.h"
#include "agentd/agentd.h"

#include <sys/resource.h>

char *files_directory(const struct agentd *agentd, const char *instance)
{
	return xasprintf("%s/files/%s", agentd->config->daemon.state, instance);
}

static int write_failure(const char *directory, int error, struct failure *failure)
{
	return failure_set(
		failure, FAILURE_FAILED, NULL, "cannot write the container's files under %s: %s%s",
		directory, strerror(-error),
		error == -ENOSPC ? "; free up space on that disk, then deploy again" : "");
}

int files_write_resolver(const struct agentd *agentd, const char *instance, const char *ns,
			 char **ret_path, struct failure *failure)
{
	_cleanup_free_ char *directory = files_directory(agentd, instance);
	_cleanup_free_ char *path = xasprintf("%s/resolv.conf", directory);
	_cleanup_free_ char *text =
		xasprintf("search %s.ployz.internal\nnameserver %s\noptions ndots:0\n", ns,
			  agentd->network.address ? agentd->network.address : "127.0.0.1");
	int r;

	/* Podman's network has no resolver of its own. */
	if (agentd->engine->podman)
		return 0;
	r = directory_make(directory, 0755);
	if (r >= 0)
		r = file_write_atomic(path, text, strlen(text), 0444);
	if (r < 0)
		return write_failure(directory, r, failure);
	*ret_path = steal(path);
	return 0;
}

int files_write(const struct agentd *agentd, const char *instance, const struct settings *files,
		struct failure *failure)
{
	_cleanup_free_ char *directory = files_directory(agentd, instance);
	int r = 0;

	if (files->count == 0)
		return 0;
	r = directory_make(directory, 0755);
	for (size_t i = 0; i < files->count && r >= 0; i++) {
		const struct setting *file = &files->items[i];
		_cleanup_free_ char *path = xasprintf("%s/%zu", directory, i);

		if (file->text)
			r = file_write_atomic(path, file->text, strlen(file->text),
					      (unsigned)setting_mode(file));
	}
	return r < 0 ? write_failure(directory, r, failure) : 0;
}

void files_remove(const struct agentd *agentd, const char *instance)
{
	_cleanup_free_ char *directory = files_directory(agentd, instance);

	directory_remove(directory);
	secrets_close(agentd, instance);
}

/* Podman lowers its own resource limits (the process limit to 32768). If it is not permitted to
 * raise them again, it cannot give a container higher limits. */
#define NOFILE_MAX 1048576
#define NPROC_MAX 32768

static uint64_t limit_of(int resource, uint64_t most)
{
	struct rlimit limit = { 0, 0 };

	if (getrlimit((__rlimit_resource_t)resource, &limit) < 0 || limit.rlim_max == RLIM_INFINITY)
		return most;
	return MIN2(limit.rlim_max, most);
}

void container_context_fill(const struct agentd *agentd, struct container_context *context)
{
	*context = (struct container_context){
		.machine = agentd->config->daemon.machine,
		.network = agentd->config->network,
		.bridge_address = agentd->network.address,
		.publish_address = agentd->config->publish_address,
		.files = "",
		.secrets = "",
		.migrated = agentd->migrated,
		.podman = agentd->engine->podman,
		.limits_memory = agentd->engine->limits_memory,
		.limits_pids = agentd->engine->limits_pids,
		.unenforced = agentd->engine->unenforced,
		.ids = &agentd->image_ids,
		.memory = agentd->engine->memory,
		.nofile = limit_of(RLIMIT_NOFILE, NOFILE_MAX),
		.nproc = limit_of(RLIMIT_NPROC, NPROC_MAX),
	};
}
