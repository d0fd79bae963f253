/* Reads from /proc about the processes of containers, which agentd cannot see. */
#include "ployz-volume/view.h"

#include <fcntl.h>

#define PROC_FILE_MAX ((size_t)1 << 20)
/* Of one table, which lists the listening sockets first. Each socket takes up to 180 bytes. */
#define TABLE_MAX_BYTES ((size_t)256 << 10)

static bool file_has(pid_t pid, const char *name, const char *wanted)
{
	_cleanup_free_ char *path = xasprintf("/proc/%d/%s", pid, name), *text = NULL;

	return file_read(path, PROC_FILE_MAX, &text, NULL) == 0 && strstr(text, wanted);
}

/* The pid may have been reused, or belong to another pid namespace. A container without a cgroup is
 * known by the file that its engine mounts as /etc/hostname. */
bool process_is_in_container(pid_t pid, const char *container)
{
	_cleanup_free_ char *docker = xasprintf("%s/hostname /etc/", container);
	_cleanup_free_ char *podman = xasprintf("%s/userdata/hostname /etc/", container);

	return file_has(pid, "cgroup", container) || file_has(pid, "mountinfo", docker) ||
	       file_has(pid, "mountinfo", podman);
}

/* A kernel without IPv6 lacks two tables, and a process that has ended lacks all. */
static int copy_table(const char *pid, const char *name, int out)
{
	_cleanup_free_ char *path = xasprintf("/proc/%s/net/%s", pid, name), *line = NULL;
	_cleanup_(fclosep) FILE *table = fopen(path, "re");
	_cleanup_(strbuf_clear) struct strbuf text = STRBUF_INIT;
	size_t room = 0;

	if (!table)
		return errno == ENOENT || errno == ESRCH ? 0 : -errno;
	strbuf_printf(&text, SOCKETS_HEADING, pid, name);
	while (text.size < TABLE_MAX_BYTES && getline(&line, &room, table) > 0)
		strbuf_puts(&text, line);
	return fd_write(out, text.text, text.size);
}

int process_list_sockets(const struct volume_job *job, int out, struct failure *failure)
{
	static const char *const tables[] = { "tcp", "tcp6", "udp", "udp6" };
	int r = 0;

	for (char **entry = job->pids; r == 0 && entry && *entry; entry++) {
		_cleanup_(strv_freep) char **words = strv_split(*entry, " ");
		int64_t pid = 0;

		if (strv_count(words) != 2 || int_parse(words[0], 2, INT_MAX, &pid) < 0 ||
		    !process_is_in_container((pid_t)pid, words[1]))
			continue;
		for (size_t i = 0; r == 0 && i < ARRAY_SIZE(tables); i++)
			r = copy_table(words[0], tables[i], out);
	}
	return r < 0 ? fail_errno(failure, -r, "list the sockets of a container") : 0;
}

/* The unit lacks CAP_SYS_PTRACE, which /proc/PID/root needs. */
int process_view(const struct volume_job *job, char ***ret, struct failure *failure)
{
	static constexpr size_t MOUNTS_MAX_BYTES = 16 << 20;
	_cleanup_free_ char *path = xasprintf("/proc/%d/mountinfo", (int)job->pid);
	_cleanup_free_ char *container = nullptr, *host = nullptr;
	_cleanup_(pairs_free) struct pairs mounts = {};
	int r = file_read(path, MOUNTS_MAX_BYTES, &container, nullptr);

	if (r == 0 && !(job->name && process_is_in_container((pid_t)job->pid, job->name)))
		r = -ESRCH;
	if (r == 0)
		r = file_read("/proc/self/mountinfo", MOUNTS_MAX_BYTES, &host, nullptr);
	if (r < 0)
		return fail_errno(failure, -r, "read the mounts of its process %d", (int)job->pid);
	for (size_t i = 0; i < job->mounts.count; i++) {
		const struct pair *mount = &job->mounts.items[i];
		_cleanup_free_ char *real = realpath(mount->value, nullptr);

		pairs_add(&mounts, mount->key, real ?: mount->value);
	}
	*ret = view_changed(container, host, &mounts);
	return 0;
}
