/* Reads the kernel's figures of the memory, and sets the limit of the copies' cgroup. */
#include "agentd/engine/engine.h"

#include <fcntl.h>
#include <sys/stat.h>

constexpr size_t FILE_MAX_BYTES = 1 << 16;

static char *read_in(const char *directory, const char *name)
{
	_cleanup_free_ char *path = xasprintf("%s/%s", directory, name);
	char *text = nullptr;

	return file_read(path, FILE_MAX_BYTES, &text, nullptr) < 0 ? nullptr : text;
}

static int write_in(const char *directory, const char *name, const char *text)
{
	_cleanup_free_ char *path = xasprintf("%s/%s", directory, name);
	_cleanup_close_ int fd = open(path, O_WRONLY | O_TRUNC | O_CLOEXEC);

	return fd < 0 ? -errno : fd_write(fd, text, strlen(text));
}

char *copy_group_read_proc(const char *name)
{
	return read_in(getenv("PLOYZ_PROC") ?: "/proc", name);
}

struct hierarchy {
	bool is_v1;
	char *top, *group; /* directories */
	const char *limit; /* name of that file */
};

static void hierarchy_clear(struct hierarchy *hierarchy)
{
	free(hierarchy->top);
	free(hierarchy->group);
}

static struct hierarchy hierarchy_of(const struct engine *engine, const char *root)
{
	_cleanup_free_ char *mark = xasprintf("%s/memory/memory.limit_in_bytes", root);
	const bool is_v1 = access(mark, F_OK) == 0;
	char *top = xasprintf("%s%s", root, is_v1 ? "/memory" : "");

	return (struct hierarchy){ is_v1, top,
				   xasprintf("%s%s", top,
					     copy_limit_group(engine->podman, engine->systemd)),
				   is_v1 ? "memory.limit_in_bytes" : "memory.max" };
}

struct copy_memory copy_group_measure(const struct engine *engine, const char *root)
{
	_cleanup_(hierarchy_clear) struct hierarchy at = hierarchy_of(engine, root);
	_cleanup_free_ char *meminfo = copy_group_read_proc("meminfo");
	_cleanup_free_ char *limit = read_in(at.top, at.limit);
	_cleanup_free_ char *stat = read_in(at.top, "memory.stat");
	_cleanup_free_ char *copies = read_in(at.group, "memory.stat");

	return copy_limit_judge(&(struct copy_figures){ meminfo, limit, stat, copies });
}

/* Under systemd, the unit has made the cgroup, and has given its files to agentd. */
static int write_limit(const struct hierarchy *at, int64_t bytes)
{
	_cleanup_free_ char *text = xasprintf("%" PRId64, bytes), *used = nullptr;
	int r = write_in(at->group, at->limit, text);

	if (r == -ENOENT) {
		r = mkdir(at->group, 0755) < 0 && errno != EEXIST ? -errno : 0;
		if (r == 0 && !at->is_v1)
			r = write_in(at->top, "cgroup.subtree_control", "+memory");
		if (r == 0)
			r = write_in(at->group, at->limit, text);
	}
	/* cgroup v1 refuses a limit below the usage, where v2 kills. The copies stop growing. */
	if (r == -EBUSY && at->is_v1 && (used = read_in(at->group, "memory.usage_in_bytes")))
		r = write_in(at->group, at->limit, used);
	return r == -EBUSY && used ? 0 : r;
}

/* A kernel without swap has no such file. */
static int forbid_swap(const struct hierarchy *at)
{
	const int r = write_in(at->group, at->is_v1 ? "memory.swappiness" : "memory.swap.max", "0");

	return r == -ENOENT ? 0 : r;
}

struct copy_memory copy_group_limit(const struct engine *engine, const char *root)
{
	_cleanup_(hierarchy_clear) struct hierarchy at = hierarchy_of(engine, root);
	struct copy_memory memory = copy_group_measure(engine, root);

	if (!memory.limit_bytes || strv_contains(engine->unenforced, "memory"))
		return memory;
	memory.error = write_limit(&at, memory.limit_bytes) ?: forbid_swap(&at);
	/* systemd's driver takes the name of a unit, and the other one a path. */
	if (!memory.error)
		memory.parent = copy_limit_group(engine->podman, engine->systemd) + engine->systemd;
	return memory;
}
