/* Checks a service's host privileges against what its namespace permits (pure). */
#include "lib/model/manifest/privileges.h"

#include <strings.h>

#include "lib/base/str.h"
#include "lib/model/manifest/cdi.h"
#include "lib/model/manifest/path.h"

#define CAPABILITY_PREFIX "CAP_"
#define READ_ONLY ":ro"
#define ONLY_BY_POLICY \
	"allowed only in namespace " SYSTEM_NAMESPACE ", or by the namespace's policy"
#define NAME_BYTES "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-./"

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

struct checking {
	manifest_report *report; /* may be NULL */
	void *userdata;
	bool extends; /* add each missing privilege */
	bool refused;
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

static void _printf_(3, 4) refuse(struct checking *p, char *path, const char *format, ...)
{
	_cleanup_free_ char *owned = path, *message = NULL;
	va_list args;

	va_start(args, format);
	message = xvasprintf(format, args);
	va_end(args);
	p->refused = true;
	if (p->report)
		p->report(owned, message, p->userdata);
}

/* --- what no policy permits */

static bool is_name(const char *text)
{
	return *text && !text[strspn(text, NAME_BYTES)];
}

static void check_mounts(struct checking *p, const struct service *service)
{
	for (size_t i = 0; i < service->n_mounts; i++) {
		const struct mount *mount = &service->mounts[i];

		if (!mount->bind && !target_permitted(mount->target))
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
static void check_ulimits(struct checking *p, const struct ulimits *limits)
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
	struct checking p = { .report = report, .userdata = userdata };

	if (privileges_unlimited(ns))
		return;
	for (size_t i = 0; service->cap_add && service->cap_add[i]; i++)
		if (!is_name(service->cap_add[i]))
			refuse(&p, xasprintf("cap_add[%zu]", i),
			       "'%s' is not the name of a capability", service->cap_add[i]);
	for (size_t i = 0; i < service->sysctls.count; i++)
		if (!is_name(service->sysctls.items[i].key))
			refuse(&p, xasprintf("sysctls.%s", service->sysctls.items[i].key),
			       "is not the name of a sysctl");
	check_mounts(&p, service);
	check_ulimits(&p, &service->resources.ulimits);
}

/* --- what a policy permits */

/* Returns the normalized path before the first colon, or NULL if it is invalid. */
static char *path_of(const char *text)
{
	_cleanup_free_ char *path = xstrndup(text, strcspn(text, ":"));

	return streq(path, "/") || !file_path_error(path) ? path_normalize(path) : NULL;
}

/* Compares only the text. The engine follows symbolic links, which agentd cannot see. */
static bool path_listed(char *const *rules, const char *text, bool readonly)
{
	_cleanup_free_ char *path = path_of(text);

	for (; path && rules && *rules; rules++) {
		_cleanup_free_ char *top = path_of(*rules);

		if (top && str_starts(path, top) && (readonly || !strchr(*rules, ':')))
			return true;
	}
	return false;
}

static void compare_paths(struct checking *p, struct privileges *given,
			  const struct service *service)
{
	for (size_t i = 0; i < service->n_mounts; i++) {
		const struct mount *mount = &service->mounts[i];

		if (!mount->bind || path_listed(given->host_paths, mount->bind, mount->readonly))
			continue;
		refuse(p, xasprintf("mounts[%zu].bind", i),
		       "host paths are " ONLY_BY_POLICY ", which %s %s",
		       path_listed(given->host_paths, mount->bind, true)
			       ? "allows only read-only mounts of"
			       : "does not list",
		       mount->bind);
		if (p->extends)
			strv_push(&given->host_paths,
				  xasprintf("%s%s", mount->bind, mount->readonly ? READ_ONLY : ""));
	}
	for (size_t i = 0; service->devices && service->devices[i]; i++) {
		const char *device = service->devices[i];

		if (cdi_name_valid(device) ? cdi_is_permitted(given->devices, device)
					   : path_listed(given->devices, device, false))
			continue;
		refuse(p, xasprintf("devices[%zu]", i), "device %s is " ONLY_BY_POLICY, device);
		if (p->extends)
			strv_push(&given->devices,
				  xstrndup(device, (size_t)cdi_source_length(device)));
	}
}

static void compare(struct checking *p, struct privileges *given, const char *ns,
		    const struct service *service)
{
	if (privileges_unlimited(ns))
		return;
	if (service->privileged && !given->privileged) {
		refuse(p, xstrdup("privileged"), "is " ONLY_BY_POLICY);
		given->privileged = p->extends;
	}
	if (service->new_privileges && !given->new_privileges) {
		refuse(p, xstrdup("new_privileges"), "is " ONLY_BY_POLICY);
		given->new_privileges = p->extends;
	}
	if (service->host_network && !given->host_network) {
		refuse(p, xstrdup("host_network"), "is " ONLY_BY_POLICY);
		given->host_network = p->extends;
	}
	for (size_t i = 0; service->cap_add && service->cap_add[i]; i++) {
		const char *name = service->cap_add[i];

		if (capability_permitted(name) || privileges_contain(given->capabilities, name) ||
		    privileges_contain(given->capabilities, "ALL"))
			continue;
		refuse(p, xasprintf("cap_add[%zu]", i), "capability %s is " ONLY_BY_POLICY, name);
		if (p->extends)
			strv_push(&given->capabilities, xstrdup(name));
	}
	for (size_t i = 0; i < service->sysctls.count; i++) {
		const char *name = service->sysctls.items[i].key;

		if (sysctl_permitted(name) || strv_contains(given->sysctls, name))
			continue;
		refuse(p, xasprintf("sysctls.%s", name), "sysctl %s is " ONLY_BY_POLICY, name);
		if (p->extends)
			strv_push(&given->sysctls, xstrdup(name));
	}
	compare_paths(p, given, service);
}

bool privileges_missing(const struct privileges *given, const char *ns,
			const struct service *service, manifest_report *report, void *userdata)
{
	struct checking p = { .report = report, .userdata = userdata };
	struct privileges borrowed = given ? *given : (struct privileges){ 0 };

	compare(&p, &borrowed, ns, service);
	return p.refused;
}

void privileges_extend(struct privileges *given, const char *ns, const struct service *service)
{
	compare(&(struct checking){ .extends = true }, given, ns, service);
}

static bool is_host_path(const char *text)
{
	_cleanup_free_ char *path = path_of(text);

	return path && streq(strchr(text, ':') ?: READ_ONLY, READ_ONLY);
}

static bool is_device(const char *text)
{
	return cdi_name_valid(text) || !file_path_error(text);
}

int privileges_validate(const struct privileges *given, struct failure *failure)
{
	const struct {
		const char *key;
		char *const *list;
		bool (*valid)(const char *text);
		const char *what;
	} rows[] = {
		{ "host_paths", given->host_paths, is_host_path,
		  "an absolute path without `..`, such as /srv/media or /var/log:ro" },
		{ "capabilities", given->capabilities, is_name, "a name such as NET_ADMIN" },
		{ "devices", given->devices, is_device,
		  "a path such as /dev/dri, or a CDI name such as nvidia.com/gpu=all" },
		{ "sysctls", given->sysctls, is_name, "a name such as net.ipv4.ip_forward" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		for (char *const *item = rows[i].list; item && *item; item++)
			if (!rows[i].valid(*item))
				return failure_set(failure, FAILURE_INVALID, NULL,
						   "%s: '%.80s' is not %s", rows[i].key, *item,
						   rows[i].what);
	return 0;
}

const char *privileges_root(const struct privileges *given)
{
	static const char *const sockets[] = { "/run/docker.sock", "/var/run/docker.sock",
					       "/run/podman/podman.sock",
					       "/var/run/podman/podman.sock" };

	if (given->privileged)
		return "privileged containers";
	if (path_listed(given->host_paths, "/", true))
		return "the host path /";
	for (size_t i = 0; i < ARRAY_SIZE(sockets); i++)
		if (path_listed(given->host_paths, sockets[i], true))
			return "the engine's socket";
	if (privileges_contain(given->capabilities, "ALL") ||
	    privileges_contain(given->capabilities, "SYS_ADMIN") ||
	    privileges_contain(given->capabilities, "SYS_MODULE"))
		return "these capabilities";
	for (char **rule = given->host_paths; rule && *rule; rule++)
		if (!strchr(*rule, ':'))
			return "a symbolic link in a writable host directory";
	return NULL;
}
