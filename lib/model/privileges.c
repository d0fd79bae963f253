/* Checks a service's host privileges against what its namespace permits (pure). */
#include "lib/model/privileges.h"

#include <strings.h>

#include "lib/base/str.h"
#include "lib/model/path.h"

#define CAPABILITY_PREFIX "CAP_"

/* Docker's default capabilities, except NET_RAW. MKNOD does not give access to devices, because the
 * engine's device rules deny it. */
static const char *const capabilities[] = {
	"AUDIT_WRITE", "CHOWN",	  "DAC_OVERRIDE", "FOWNER",  "FSETID", "KILL",
	"MKNOD",       "SETFCAP", "SETGID",	  "SETPCAP", "SETUID", "NET_BIND_SERVICE",
	"SYS_CHROOT",
};

/* These settings affect only the container's own network or IPC namespace, and do not allocate
 * memory outside the container's limit. */
static const char *const sysctls[] = {
	"kernel.shm_rmid_forced",
	"net.core.somaxconn",
	"net.ipv4.ip_local_port_range",
	"net.ipv4.ip_local_reserved_ports",
	"net.ipv4.ip_unprivileged_port_start",
	"net.ipv4.ping_group_range",
	"net.ipv4.tcp_fin_timeout",
	"net.ipv4.tcp_keepalive_intvl",
	"net.ipv4.tcp_keepalive_probes",
	"net.ipv4.tcp_keepalive_time",
	"net.ipv4.tcp_syncookies",
};

struct privileges {
	manifest_report *report;
	void *userdata;
};

bool privileges_unlimited(const char *ns)
{
	return streq(ns, SYSTEM_NAMESPACE);
}

static const char *bare(const char *capability)
{
	size_t prefix = strlen(CAPABILITY_PREFIX);

	return strncasecmp(capability, CAPABILITY_PREFIX, prefix) == 0 ? capability + prefix
								       : capability;
}

bool privileges_contain(char *const *list, const char *name)
{
	for (; list && *list; list++)
		if (strcasecmp(bare(*list), bare(name)) == 0)
			return true;
	return false;
}

static bool capability_permitted(const char *name)
{
	for (size_t i = 0; i < ARRAY_SIZE(capabilities); i++)
		if (strcasecmp(bare(name), capabilities[i]) == 0)
			return true;
	return false;
}

static bool sysctl_permitted(const char *name)
{
	for (size_t i = 0; i < ARRAY_SIZE(sysctls); i++)
		if (streq(name, sysctls[i]))
			return true;
	return false;
}

/* The engine masks parts of /proc, /sys and /dev, and a mount there could remove the masking.
 * /dev/shm is permitted because it is private to the container. */
static bool target_permitted(const char *path)
{
	_cleanup_free_ char *normal = path_normalize(path);

	if (str_starts(normal, "/dev/"))
		return str_starts(normal, "/dev/shm/");
	return normal[1] && !str_starts(normal, "/proc/") && !str_starts(normal, "/sys/");
}

static void _printf_(3, 4) refuse(const struct privileges *p, char *path, const char *format, ...)
{
	_cleanup_free_ char *owned = path, *message = NULL;
	va_list args;

	va_start(args, format);
	message = xvasprintf(format, args);
	va_end(args);
	p->report(owned, message, p->userdata);
}

static void check_mounts(const struct privileges *p, const struct service *service)
{
	for (size_t i = 0; i < service->n_mounts; i++) {
		const struct mount *mount = &service->mounts[i];

		if (mount->bind)
			refuse(p, xasprintf("mounts[%zu].bind", i),
			       "host paths are allowed only in namespace " SYSTEM_NAMESPACE);
		if (!target_permitted(mount->target))
			refuse(p, xasprintf("mounts[%zu].target", i),
			       "mounts at %s are allowed only in namespace " SYSTEM_NAMESPACE,
			       mount->target);
	}
	for (size_t i = 0; i < service->files.count; i++)
		if (!target_permitted(service->files.items[i].key))
			refuse(p, xasprintf("files.%s", service->files.items[i].key),
			       "files at this path are allowed only in "
			       "namespace " SYSTEM_NAMESPACE);
}

/* These limits would let a process take CPU time from all other processes of the machine. */
static void check_ulimits(const struct privileges *p, const struct ulimits *limits)
{
	for (size_t i = 0; i < limits->count; i++) {
		const char *name = limits->items[i].name;

		if (streq(name, "nice") || streq(name, "rtprio"))
			refuse(p, xasprintf("resources.ulimits.%s", name),
			       "ulimit %s is allowed only in namespace " SYSTEM_NAMESPACE, name);
	}
}

void privileges_check(const char *ns, const struct service *service, manifest_report *report,
		      void *userdata)
{
	const struct privileges p = { report, userdata };

	if (privileges_unlimited(ns))
		return;
	if (service->privileged)
		refuse(&p, xstrdup("privileged"), "is allowed only in namespace " SYSTEM_NAMESPACE);
	if (service->host_network)
		refuse(&p, xstrdup("host_network"),
		       "is allowed only in namespace " SYSTEM_NAMESPACE);
	for (size_t i = 0; service->cap_add && service->cap_add[i]; i++)
		if (!capability_permitted(service->cap_add[i]))
			refuse(&p, xasprintf("cap_add[%zu]", i),
			       "capability %s is allowed only in namespace " SYSTEM_NAMESPACE,
			       service->cap_add[i]);
	for (size_t i = 0; i < service->sysctls.count; i++)
		if (!sysctl_permitted(service->sysctls.items[i].key))
			refuse(&p, xasprintf("sysctls.%s", service->sysctls.items[i].key),
			       "sysctl %s is allowed only in namespace " SYSTEM_NAMESPACE,
			       service->sysctls.items[i].key);
	check_mounts(&p, service);
	check_ulimits(&p, &service->resources.ulimits);
}
