/* Files: writes the files that a container mounts, and collects the machine settings that the
 * container's configuration needs. */
#include "agentd/instance/instance.h"
#include "agentd/agentd.h"
#include "agentd/instance/file-access.h"

#include <sys/resource.h>
#include <sys/stat.h>

#include "agentd/engine/resolver.h"
#include "lib/model/manifest/targets.h"

#define RESOLVER_MAX_BYTES (64 * 1024)

char *files_directory(const struct agentd *agentd, const char *instance)
{
	return xasprintf("%s/files/%s", agentd->config->daemon.state, instance);
}

static int write_failure(const char *directory, int error, struct failure *failure)
{
	return failure_set(failure, FAILURE_FAILED, NULL,
			   "cannot write the container's files under %s: %s%s", directory,
			   strerror(-error), error == -ENOSPC ? "; " NEXT_FREE_SPACE : "");
}

char *files_read_resolver(void)
{
	char *text = NULL;
	const int r = file_read(RESOLVER_FILE, RESOLVER_MAX_BYTES, &text, NULL);

	if (r < 0 && r != -ENOENT)
		log_errno(LOG_WARNING, r,
			  "cannot read " RESOLVER_FILE
			  "; creating a container without its search domains");
	return text ?: xstrdup("");
}

int files_write_resolver(const struct container_context *context, const char *ns, char **ret_path,
			 struct failure *failure)
{
	const char *directory = context->files;
	_cleanup_free_ char *path = xasprintf("%s/resolv.conf", directory);
	_cleanup_(resolver_clear) struct resolver resolver =
		resolver_of(context->machine_resolver, ns);
	_cleanup_free_ char *text =
		resolver_text(&resolver, context->bridge_address ?: "127.0.0.1");
	int r;

	/* Podman's network has no resolver of its own. */
	if (context->podman)
		return 0;
	r = directory_make(directory, 0755);
	if (r >= 0)
		r = file_write_atomic(path, text, strlen(text), 0644);
	if (r < 0)
		return write_failure(directory, r, failure);
	*ret_path = steal(path);
	return 0;
}

static int write_text(const char *directory, const char *name, const char *text)
{
	_cleanup_free_ char *path = xasprintf("%s/%s", directory, name);

	return file_write_atomic(path, text, strlen(text), 0644);
}

int files_write_hosts(const struct service *service, const struct container_context *context,
		      struct failure *failure)
{
	_cleanup_free_ char *name = NULL, *hosts = NULL;
	int r = 0;

	if (!container_hides_hostname(service, context))
		return 0;
	name = xasprintf("%s\n", service->hostname);
	hosts = container_hosts_text(service, context);
	r = write_text(context->files, "hostname", name);
	if (r >= 0)
		r = write_text(context->files, "hosts", hosts);
	return r < 0 ? write_failure(context->files, r, failure) : 0;
}

/* Returns where a file, or a mount point in a directory of `files`, is on the machine. */
static char *place_of(const char *directory, const struct target *target)
{
	const struct target *root = target->root ?: target;
	const char *rest = target->path + strlen(root->path) - 1;

	return xasprintf("%s/%zu%.*s", directory, root->index, (int)strlen(rest) - 1, rest);
}

/* A bind of a path that agentd cannot see is taken for a directory. */
static bool is_directory(const struct service *service, const struct target *target)
{
	const char *bind = target->file ? NULL : service->mounts[target->index].bind;
	struct stat st;

	if (target->file)
		return target->file->directory;
	return !bind || stat(bind, &st) < 0 || S_ISDIR(st.st_mode);
}

/* The umask, or an earlier attempt to create the container, may have left another mode. */
static int make_writable(const char *path)
{
	if (mkdir(path, SETTING_DIRECTORY_MODE) < 0 && errno != EEXIST)
		return -errno;
	return chmod(path, SETTING_DIRECTORY_MODE) < 0 ? -errno : 0;
}

/* The engine cannot create a mount point in a read-only directory, so a mount in one gets an empty
 * file or directory. */
static int write_target(const char *directory, const struct service *service,
			const struct target *target)
{
	static const struct setting empty;
	const struct setting *file = target->file ?: &empty;
	_cleanup_free_ char *path = place_of(directory, target), *content = NULL;
	size_t size;

	if (!target->root && (!target->file || file->secret))
		return 0;
	for (const char *p = path + strlen(directory); (p = strchr(p + 1, '/'));) {
		_cleanup_free_ char *parent = xstrndup(path, (size_t)(p - path));
		int r = make_writable(parent);

		if (r < 0)
			return r;
	}
	if (is_directory(service, target))
		return make_writable(path);
	if (file->secret) {
		content = xasprintf(TARGETS_SECRET, target->index);
		return symlink(content, path) < 0 && errno != EEXIST ? -errno : 0;
	}
	content = setting_content(file, &size);
	return content ? file_write_atomic(path, content, size, file_access_mode(service, file))
		       : -EINVAL;
}

int files_write(const struct agentd *agentd, const char *instance, const struct service *service,
		struct failure *failure)
{
	_cleanup_free_ char *directory = files_directory(agentd, instance);
	_cleanup_(targets_free) struct target_list targets = targets_of(service);
	_cleanup_(strbuf_clear) struct strbuf owners = STRBUF_INIT;
	int r = service->files.count ? directory_make(directory, 0755) : 0;

	file_access_revert(agentd, directory);
	for (size_t i = 0; i < targets.count && r >= 0; i++)
		r = write_target(directory, service, &targets.items[i]);
	/* A directory gets its mode after its entries, because the mode may exclude agentd. */
	for (size_t i = targets.count; i > 0 && r >= 0; i--) {
		const struct setting *file = targets.items[i - 1].file;
		_cleanup_free_ char *path = place_of(directory, &targets.items[i - 1]);

		if (file && file->directory && chmod(path, file_access_mode(service, file)) < 0)
			r = -errno;
		if (file && !file->secret)
			file_access_add(&owners, service, file, path + strlen(directory) + 1);
	}
	return r < 0 ? write_failure(directory, r, failure)
		     : file_access_apply(agentd, directory, &owners, failure);
}

/* Follows no symbolic link. Returns 0 or a negative errno. */
static int remove_tree(const char *path)
{
	_cleanup_(closedirp) DIR *entries = NULL;
	const struct dirent *entry;

	if (unlink(path) == 0 || errno == ENOENT || errno == ENOTDIR)
		return 0;
	if (errno != EISDIR || chmod(path, 0700) < 0)
		return -errno;
	entries = opendir(path);
	while (entries && (entry = readdir(entries))) {
		_cleanup_free_ char *below = xasprintf("%s/%s", path, entry->d_name);
		int r = streq(entry->d_name, ".") || streq(entry->d_name, "..")
				? 0
				: remove_tree(below);

		if (r < 0)
			return r;
	}
	return rmdir(path) < 0 ? -errno : 0;
}

void files_remove(const struct agentd *agentd, const char *instance)
{
	_cleanup_free_ char *directory = files_directory(agentd, instance);
	int r = 0;

	file_access_revert(agentd, directory);
	r = remove_tree(directory);
	if (r < 0)
		log_errno(LOG_WARNING, r, "cannot remove %s", directory);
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
		.cpus = agentd->engine->cpus,
		.nofile = limit_of(RLIMIT_NOFILE, NOFILE_MAX),
		.nproc = limit_of(RLIMIT_NPROC, NPROC_MAX),
	};
}
