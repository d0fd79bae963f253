/* Probe: collects this machine's state from /proc and from agentd, which has access to the
 * engine. */
#include <stdio.h>
#include <sys/stat.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "lib/model/cluster/firewall.h"
#include "placerd/placerd.h"

#define PROC_FILE_MAX (16u * 1024 * 1024)
#define SOCKET_LINE_BYTES 150 /* of a line in /proc/net/tcp */

struct probing {
	LIST_ENTRY(probing) entry;
	struct placerd *placerd;
	struct bus_request *request;
	struct probe *probe;
	probe_fn fn;
	void *userdata;
};

void probe_drop(struct probing *probing)
{
	LIST_REMOVE(probing, entry);
	if (probing->request)
		bus_request_cancel(probing->request);
	probe_free(probing->probe);
	free(probing);
}

static char *read_proc(const struct placerd *placerd, const char *name)
{
	_cleanup_free_ char *path = xasprintf("%s/%s", placerd->config->proc, name);
	char *text = NULL;
	int r = file_read(path, PROC_FILE_MAX, &text, NULL);

	if (r == 0)
		return text;
	/* A kernel without IPv6 lacks the files for it. */
	if (r != -ENOENT)
		log_errno(LOG_WARNING, r, "cannot read %s", path);
	return xstrdup("");
}

static void read_kernel(const struct placerd *placerd, struct probe *probe)
{
	_cleanup_free_ char *meminfo = read_proc(placerd, "meminfo");
	_cleanup_free_ char *loadavg = read_proc(placerd, "loadavg");
	long cores = sysconf(_SC_NPROCESSORS_ONLN);
	struct utsname name;

	probe->memory = proc_meminfo(meminfo, "MemTotal");
	probe->memory_free = proc_meminfo(meminfo, "MemAvailable");
	probe->load = proc_loadavg(loadavg);
	probe->cores = cores > 0 ? cores : 1;
	if (!probe->arch && uname(&name) == 0)
		probe->arch = xstrdup(name.machine);
	probe->gateway_http = strv_copy(placerd->config->gateway_http);
	probe->gateway_https =
		gateway_https_addresses(probe->gateway_http, placerd->config->gateway_https);
	probe->passes_https =
		placerd->config->gateway_fallback_https && *placerd->config->gateway_fallback_https;
	probe->gateway_address = xstrdup(placerd->config->gateway_address);
}

/* systemd has such a link for each unit that runs. */
static void read_firewalls(struct probe *probe)
{
	struct stat st;

	if (firewall_ufw_is_enabled())
		strv_push(&probe->firewalls, xstrdup(firewall_tool_names[FIREWALL_UFW]));
	if (lstat("/run/systemd/units/invocation:firewalld.service", &st) == 0)
		strv_push(&probe->firewalls, xstrdup(firewall_tool_names[FIREWALL_FIREWALLD]));
}

/* The kernel needs milliseconds to walk its table of connections, even an empty one. It lists the
 * listening sockets first, and walks only as far as is read. */
static void read_tcp_ports(const struct placerd *placerd, const char *name, struct probe *probe)
{
	_cleanup_free_ char *path = xasprintf("%s/%s", placerd->config->proc, name);
	_cleanup_free_ char *line = NULL;
	char buffer[SOCKET_LINE_BYTES];
	_cleanup_(fclosep) FILE *file = fopen(path, "re");
	size_t room = 0;

	if (file) {
		setvbuf(file, buffer, _IOFBF, sizeof(buffer));
		while (getline(&line, &room, file) > 0 && !proc_is_connection(line))
			proc_listeners(line, PROTOCOL_TCP, probe);
	}
	/* A kernel without IPv6 has no /proc/net/tcp6. */
	if (file ? ferror(file) : errno != ENOENT)
		log_errno(LOG_WARNING, -errno, "cannot read %s", path);
}

/* Must be called after take_listed, so that ports published by containers keep their owners. */
static void read_ports(const struct placerd *placerd, struct probe *probe)
{
	_cleanup_free_ char *counts = read_proc(placerd, "net/sockstat6");
	_cleanup_free_ char *udp = read_proc(placerd, "net/udp");
	_cleanup_free_ char *udp6 = read_proc(placerd, "net/udp6");

	read_tcp_ports(placerd, "net/tcp", probe);
	if (!str_starts(counts, "TCP6: inuse 0\n"))
		read_tcp_ports(placerd, "net/tcp6", probe);
	proc_listeners(udp, PROTOCOL_UDP, probe);
	proc_listeners(udp6, PROTOCOL_UDP, probe);
}

/* Moves agentd's answer into the probe. */
static void take_listed(struct probe *probe, struct agent_listed *listed)
{
	probe->engine = listed->engine;
	probe->slow = listed->slow;
	probe->engine_version = steal(listed->engine_version);
	probe->engine_error = steal(listed->engine_error);
	probe->arch = steal(listed->arch);
	probe->btrfs = listed->btrfs;
	probe->disk = listed->disk;
	probe->disk_free = listed->disk_free;
	probe->image_disk = listed->image_disk;
	probe->image_disk_free = listed->image_disk_free;
	probe->instances = steal(listed->instances);
	probe->others = steal(listed->others);
	probe->other_addresses = listed->other_addresses;
	probe->reservations = steal(listed->reservations);
	probe->host_ports = steal(listed->host_ports);
	probe->images = steal(listed->images);
	probe->unenforced = steal(listed->unenforced);
	probe->devices = steal(listed->devices);
	probe->obstacles = steal(listed->obstacles);
	probe->n_obstacles = listed->n_obstacles;
	listed->n_obstacles = 0;
	probe->n_instances = listed->n_instances;
	probe->n_reservations = listed->n_reservations;
	probe->n_host_ports = listed->n_host_ports;
	probe->n_images = listed->n_images;
	listed->n_instances = listed->n_reservations = listed->n_host_ports = listed->n_images = 0;
}

static void on_listed(const struct failure *failure, void *answer, void *userdata)
{
	struct probing *probing = userdata;
	struct probe *probe = probing->probe;
	probe_fn fn = probing->fn;
	void *fn_userdata = probing->userdata;

	probing->request = NULL;
	probe->agentd_silent = failure;
	probe->slow = failure && failure->code == FAILURE_TIMEOUT;
	if (failure)
		probe->engine_error = xstrdup(failure->message);
	else
		take_listed(probe, answer);
	read_ports(probing->placerd, probe);
	read_kernel(probing->placerd, probe);
	read_firewalls(probe);
	probing->placerd->probes++;
	probing->probe = NULL;
	probe_drop(probing);
	fn(probe, fn_userdata);
}

struct probing *probe_make(struct placerd *placerd, const struct probe_request *request,
			   const struct deadline *deadline, probe_fn fn, void *userdata)
{
	struct probing *probing = xcalloc(1, sizeof(*probing));
	const struct agent_list list = { .images = request->images,
					 .focus = request->focus,
					 .images_of = request->images_of,
					 .image_namespaces = request->image_namespaces,
					 .sockets_of = request->sockets_of };

	probing->placerd = placerd;
	probing->fn = fn;
	probing->userdata = userdata;
	probing->probe = codec_new(&probe_schema);
	probing->probe->machine = xstrdup(placerd->config->daemon.machine);
	LIST_INSERT_HEAD(&placerd->probings, probing, entry);
	bus_ask_until(placerd->daemon->bus, SUBJECT_AGENT_LIST, placerd->config->daemon.machine,
		      &list, AGENT_USEC, deadline, on_listed, probing, &probing->request);
	return probing;
}
