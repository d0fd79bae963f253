/* Defines the programs that `ployzctl dev` runs, their start order and their configuration. */
#include <linux/capability.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "ployzctl/dev/dev.h"

#include "lib/model/cluster/clone.h"
#include "ployzctl/core/context.h"

#define CONFIGURATION "%s/etc/ployz.conf"
#define VOLUME_SOCKET "%s/volume.sock"
#define DEVICE "ployz-mesh" /* the WireGuard device */
#define ENGINE_STOP_USEC 20000000ull
/* By default, Go collects garbage when the heap has doubled. With a threshold of 20 %, the two
 * servers use 54 and 31 MB after 500 consecutive deploys, at the cost of 13 % more CPU time under
 * load. The systemd units set the same value. */
#define NATS_ENVIRONMENT "GOGC=20"

/* Whether agentd is permitted to change the packet filter on this machine. */
static bool may_filter(void)
{
	return geteuid() == 0 && prctl(PR_CAPBSET_READ, CAP_NET_ADMIN) == 1;
}

int dev_configure(struct dev *dev, struct failure *failure)
{
	_cleanup_free_ char *path = xasprintf(CONFIGURATION, dev->dir), *self = programs_self();
	_cleanup_(strbuf_clear) struct strbuf text = STRBUF_INIT;
	const char *dir = dev->dir;
	int r;

	strbuf_puts(&text, "# Written by `ployzctl dev` at each start: changes will be lost.\n");
	strbuf_printf(&text, "bus = nats://127.0.0.1:%d\n", (int)dev->config.bus_port);
	strbuf_printf(&text, "credentials = %s/etc/credentials\n", dir);
	strbuf_printf(&text, "run = %s\n", dev->run);
	strbuf_printf(&text, "secrets = %s\n", dev->secrets);
	/* The name of an instance, whose secrets are in the same directory, has no dot. */
	strbuf_printf(&text, "certificates = %s/.certd\n", dev->secrets);
	strbuf_printf(&text, "gateway-keys = %s/.gateway\n", dev->secrets);
	strbuf_puts(&text, "local-ca = yes\n");
	strbuf_printf(&text, "ployzctl = %s\n", self);
	strbuf_printf(&text, "log-level = %d\n", (int)dev->config.log_level);
	if (dev->config.name)
		strbuf_printf(&text, "name = %s\n", dev->config.name);
	strbuf_printf(&text, "leaf-listen = 127.0.0.1:%d\n", (int)dev->config.leaf_port);
	strbuf_printf(&text, "store-listen = 127.0.0.1:%d\n", (int)dev->config.store_port);
	strbuf_printf(&text, "bus-data = %s/state/bus\n", dir);
	strbuf_printf(&text, "store-data = %s/state/store\n", dir);
	strbuf_printf(&text, "nats-server = %s\n", dev->nats_server);
	strbuf_printf(&text, "subnet = %s\n", dev->config.subnet);
	strbuf_printf(&text, "wireguard = %s\n", dev->config.wireguard);
	strbuf_printf(&text, "engine = unix://%s\n", dev->engine);
	strbuf_printf(&text, "volume-socket = " VOLUME_SOCKET "\n", dev->run);
	if (dev->config.btrfs_pool)
		strbuf_printf(&text, "btrfs-pool = %s\n", dev->config.btrfs_pool);
	strbuf_printf(&text, "bridge = %s\n", dev->config.bridge);
	strbuf_printf(&text, "network = %s\n", dev->config.network);
	strbuf_puts(&text, may_filter() ? "temporary-filter = yes\n" : "isolation = off\n");
	strbuf_printf(&text, "gateway-http = %s\n", dev->config.gateway_http);
	if (dev->config.gateway_https)
		strbuf_printf(&text, "gateway-https = %s\n", dev->config.gateway_https);
	strbuf_printf(&text, "gateway-address = %s\n", dev->config.gateway_address);
	if (dev->config.gateway_ipv6)
		strbuf_printf(&text, "gateway-ipv6 = %s\n", dev->config.gateway_ipv6);
	for (char **at = dev->config.dns_listen; at && *at; at++)
		strbuf_printf(&text, "dns-listen = %s\n", *at);
	for (char **to = dev->config.forward; to && *to; to++)
		strbuf_printf(&text, "forward = %s\n", *to);
	r = file_write_atomic(path, text.text, text.size, 0644);
	if (r < 0)
		return failure_set(failure, FAILURE_FAILED, NULL, "cannot write %s: %s", path,
				   strerror(-r));
	return 0;
}

/* Shows the warnings and errors of nats-server, without the pid prefix. The warning about plaintext
 * passwords is hidden, because only root can read the configuration file. */
static const char *filter_nats(const char *line)
{
	const char *level = strstr(line, "] [");

	if (!level || str_starts(level, "] [INF]") || str_starts(level, "] [DBG]") ||
	    strstr(line, "Plaintext passwords"))
		return NULL;
	return level + 2;
}

/* Shows the warnings of HAProxy, except expected ones about its shutdown and server state
 * changes. */
static const char *filter_haproxy(const char *line)
{
	static const char *const usual[] = {
		" : Server p",		"has no server available",  "Exiting Master process",
		"All workers exited",	"exited with code 0",	    "exited with code 143",
		"exited with code 130", " stopped (cumulated conns"
	};

	for (size_t i = 0; i < ARRAY_SIZE(usual); i++)
		if (strstr(line, usual[i]))
			return NULL;
	return str_starts(line, "[NOTICE]") ? NULL : line;
}

/* Hides wireguard-go's banner, and its errors about invited machines that have no endpoint yet. */
static const char *filter_wireguard(const char *line)
{
	return str_starts(line, "\xe2\x94") || strstr(line, "no known endpoint") ? NULL : line;
}

/* Hides the JSON result of `meshd --join`. */
static const char *filter_join(const char *line)
{
	return line[0] == '{' ? NULL : line;
}

static const char *filter_dockerd(const char *line)
{
	return strstr(line, "level=error") || strstr(line, "level=fatal") || !strstr(line, "level=")
		       ? line
		       : NULL;
}

/* Builds a string vector that takes ownership of the given strings. */
#define argv(...) argv_of((char *[]){ __VA_ARGS__, NULL })
static char **argv_of(char **owned)
{
	char **v = NULL;

	for (; *owned; owned++)
		strv_push(&v, *owned);
	return v;
}

static char **daemon_argv(const struct dev *dev, const char *daemon)
{
	return argv(xasprintf("%s/%s", dev->programs, daemon), xstrdup("--config"),
		    xasprintf(CONFIGURATION, dev->dir), xstrdup("--state"),
		    xasprintf("%s/state/%s", dev->dir, daemon));
}

/* Stop timeout of agentd. Before exiting, agentd waits for containers that the engine is still
 * creating, because no other process tracks them. */
#define AGENTD_STOP_USEC 20000000ull

/* Whether containers may already be waiting for this daemon, because the host's engine has
 * restarted them. As on an installed machine, the daemon then does not wait for meshd. */
static bool is_awaited(const struct dev *dev, const char *name)
{
	return !dev->engine_own && dev_has_cluster(dev->dir) &&
	       (streq(name, "agentd") || streq(name, "dnsd"));
}

static void add_daemon(struct dev *dev, const char *name, const char *also)
{
	const struct supervise_child child = {
		.name = name,
		.argv = daemon_argv(dev, name),
		.ready = SUPERVISE_NOTIFY,
		.after = { is_awaited(dev, name) ? "prepare" : "meshd", "bus", "volume", also },
		.stop_usec = streq(name, "agentd") ? AGENTD_STOP_USEC : 0,
	};

	supervise_add(dev->supervise, &child);
}

/* Adds a one-shot child that runs a daemon with --prepare. For meshd, the child also requests the
 * creation of the streams; the request has no effect if an earlier `dev` already created the
 * streams in this directory. */
static void add_prepare(struct dev *dev, const char *name, const char *daemon, const char *after)
{
	struct supervise_child child = {
		.name = name,
		.argv = daemon_argv(dev, daemon),
		.ready = SUPERVISE_EXIT,
		.after = { after, "wireguard", "join" },
	};

	strv_push(&child.argv, xstrdup("--prepare"));
	if (streq(daemon, "meshd") && !dev->config.join) {
		strv_push(&child.argv, xstrdup("--init"));
		strv_push(&child.argv, xstrdup(DEV_CLUSTER));
		strv_push(&child.argv, xstrdup("--operator"));
		strv_push(&child.argv, context_user_name());
	}
	supervise_add(dev->supervise, &child);
}

static char **server_argv(const struct dev *dev, const char *name, const char *file)
{
	char **words =
		streq(name, "store") ? argv(xasprintf("%s/open-store", dev->programs)) : NULL;

	strv_push(&words, xstrdup(dev->nats_server));
	strv_push(&words, xstrdup("-c"));
	strv_push(&words, xasprintf("%s/%s", dev->run, file));
	return words;
}

/* A machine that joined a cluster has no store: --prepare writes no configuration for it. */
static void add_server(struct dev *dev, const char *name, const char *file, int port,
		       const char *after)
{
	const struct supervise_child child = {
		.name = name,
		.argv = server_argv(dev, name, file),
		.ready = SUPERVISE_TCP,
		.address = xasprintf("127.0.0.1:%d", port),
		.environment = NATS_ENVIRONMENT,
		.after = { after },
		.file = xasprintf("%s/%s", dev->run, file),
		.prepare = dev_prepare_server,
		.filter = filter_nats,
	};

	supervise_add(dev->supervise, &child);
}

/* Adds Podman, or an engine program that takes its socket path as the only argument. */
static void add_engine_program(struct dev *dev)
{
	const struct supervise_child child = {
		.name = "engine",
		.after = { "hardware" },
		.argv = streq(dev->config.engine, DEV_PODMAN)
				? dev_podman_command(dev)
				: argv(xstrdup(dev->engine_program), xstrdup(dev->engine)),
		.ready = SUPERVISE_UNIX,
		.address = xstrdup(dev->engine),
		.stop_usec = ENGINE_STOP_USEC,
	};

	supervise_add(dev->supervise, &child);
}

/* Adds a dockerd that keeps its files in the `dev` directory and creates no bridge or firewall
 * rules, so that it leaves nothing behind on the system. */
static void add_dockerd(struct dev *dev)
{
	_cleanup_free_ char *directory = xasprintf("%s/engine", dev->run);
	_cleanup_free_ char *pid_file = xasprintf("%s/dockerd.pid", dev->run);
	const struct supervise_child child = {
		.name = "engine",
		.argv = argv(xstrdup(dev->dockerd), xasprintf("--data-root=%s/engine", dev->dir),
			     xasprintf("--exec-root=%s/engine", dev->run),
			     xasprintf("--pidfile=%s", pid_file),
			     xasprintf("--host=unix://%s", dev->engine), xstrdup("--bridge=none"),
			     xstrdup("--iptables=false"), xstrdup("--ip6tables=false"),
			     xstrdup("--ip-forward=false"), xstrdup("--ip-masq=false")),
		/* dockerd accepts connections long before it can serve requests. */
		.ready = SUPERVISE_NOTIFY,
		.stop_usec = ENGINE_STOP_USEC,
		/* When a hung containerd is killed, it writes a stack dump to $TMPDIR. */
		.tmp = xstrdup(directory),
		/* dockerd restarts a machine's containers, which need the mesh and the resolver at
		 * once. An installed machine has the saved packet filter for this. */
		.after = { "hardware", dev_has_cluster(dev->dir) ? "dnsd" : NULL },
		.filter = filter_dockerd,
	};

	/* dockerd refuses to start if its pid file names any existing process, even a zombie. */
	unlink(pid_file);
	directory_make(directory, 0700);
	supervise_add(dev->supervise, &child);
}

/* Adds the equivalent of ployz-volume.socket. */
static void add_volume_helper(struct dev *dev)
{
	const struct supervise_child child = {
		.name = "volume",
		.argv = argv(xasprintf("%s/ployz-volume", dev->programs), xstrdup("--listen"),
			     xasprintf(VOLUME_SOCKET, dev->run), xstrdup("--state"),
			     xasprintf("%s/state/volume", dev->dir)),
		.ready = SUPERVISE_NOTIFY,
	};

	supervise_add(dev->supervise, &child);
}

static void add_gateway(struct dev *dev)
{
	const struct supervise_child child = {
		.name = "gateway",
		.argv = argv(xstrdup(dev->haproxy), xstrdup("-W"), xstrdup("-dMglobal,no-tag"),
			     xstrdup("-S"), xasprintf("%s/haproxy-master.sock", dev->run),
			     xstrdup("-f"), xasprintf("%s/haproxy.cfg", dev->run)),
		.ready = SUPERVISE_UNIX,
		.address = xasprintf("%s/haproxy.sock", dev->run),
		.after = { "table" },
		.filter = filter_haproxy,
	};

	supervise_add(dev->supervise, &child);
}

/* Adds wireguard-go if the kernel lacks WireGuard, as ployz-wireguard.service does. Returns 0 or a
 * negative errno. */
static int add_wireguard(struct dev *dev)
{
	struct supervise_child child = { .name = "wireguard",
					 .ready = SUPERVISE_UNIX,
					 .filter = filter_wireguard };
	_cleanup_(strv_freep) char **ask = daemon_argv(dev, "meshd");
	int r;

	if (streq(dev->config.wireguard, "none"))
		return 0;
	strv_push(&ask, xstrdup("--needs-userspace"));
	r = programs_run(ask);
	if (r != 0)
		return MIN2(r, 0);
	child.argv = argv(programs_find("wireguard-go"), xstrdup("-f"), xstrdup(DEVICE));
	if (!child.argv)
		return -ENOENT;
	child.address = xstrdup("/run/wireguard/" DEVICE ".sock");
	supervise_add(dev->supervise, &child);
	return 0;
}

/* Adds the equivalent of `ployzctl join`, unless the machine has already joined. */
static void add_join(struct dev *dev)
{
	struct supervise_child child = {
		.name = "join",
		.ready = SUPERVISE_EXIT,
		.after = { "wireguard" },
		.filter = filter_join,
	};

	if (!dev->config.join || dev_has_cluster(dev->dir))
		return;
	child.argv = daemon_argv(dev, "meshd");
	strv_push(&child.argv, xstrdup("--join"));
	child.input = xstrdup(dev->config.join);
	supervise_add(dev->supervise, &child);
}

bool dev_has_cluster(const char *dir)
{
	_cleanup_free_ char *peers = xasprintf("%s/state/meshd/peers.json", dir);

	return access(peers, F_OK) == 0;
}

/* As ployz-hardware.service. The identity of a lab's machine is outside its directory, which stands
 * for its disk. */
static void add_hardware(struct dev *dev)
{
	_cleanup_free_ char *path = xasprintf("%s.hardware", dev->dir), *id = id_new();
	struct supervise_child child = { .name = "hardware",
					 .ready = SUPERVISE_EXIT,
					 .optional = true };
	const int r = access(path, F_OK) == 0 ? 0 : file_write_atomic(path, id, strlen(id), 0644);

	if (r < 0)
		dev_print(dev, "cannot write %s: %s; a copy of this machine is not detected", path,
			  strerror(-r));
	child.argv = daemon_argv(dev, "meshd");
	strv_push(&child.argv, xasprintf("--hardware=%s", path));
	supervise_add(dev->supervise, &child);
	supervise_unless(dev->supervise, xasprintf("%s/state/meshd/" CLONE_FILE, dev->dir));
}

int dev_children(struct dev *dev)
{
	int r = add_wireguard(dev);

	if (r < 0)
		return r;
	if (dev->config.inside)
		add_hardware(dev);
	if (dev->engine_program)
		add_engine_program(dev);
	else if (dev->engine_own)
		add_dockerd(dev);
	add_join(dev);
	add_prepare(dev, "prepare", "meshd", "hardware");
	add_server(dev, "store", "store/store.conf", (int)dev->config.store_port, "prepare");
	add_server(dev, "bus", "nats.conf", (int)dev->config.bus_port, "store");
	add_prepare(dev, "keys", "certd", "prepare");
	add_prepare(dev, "table", "routed", "keys");
	add_gateway(dev);
	add_volume_helper(dev);
	{
		const struct supervise_child meshd = {
			.name = "meshd",
			.argv = daemon_argv(dev, "meshd"),
			.ready = SUPERVISE_NOTIFY,
			.after = { "bus" },
		};

		supervise_add(dev->supervise, &meshd);
	}
	add_daemon(dev, "agentd", dev->engine_own ? "engine" : NULL);
	add_daemon(dev, "placerd", NULL);
	add_daemon(dev, "leased", NULL);
	add_daemon(dev, "dnsd", NULL);
	add_daemon(dev, "routed", "gateway");
	add_daemon(dev, "certd", "keys");
	add_daemon(dev, "timerd", NULL);
	return 0;
}

void dev_demo(struct dev *dev)
{
	/* Look for the examples in the source tree, then in the installed documentation. The image
	 * is built only if its build script exists. */
	static const char *const directories[] = { "examples", "/usr/share/doc/ployz/examples" };
	struct supervise_child image = { .name = "image",
					 .ready = SUPERVISE_EXIT,
					 .optional = true };
	struct supervise_child deploy = { .name = "deploy",
					  .ready = SUPERVISE_EXIT,
					  .optional = true };
	_cleanup_free_ char *engine = xasprintf("unix://%s", dev->engine);

	setenv("DOCKER_HOST", engine, 1);
	for (size_t i = 0; i < ARRAY_SIZE(directories); i++) {
		_cleanup_free_ char *manifest = xasprintf("%s/hello.yaml", directories[i]);
		_cleanup_free_ char *script = xasprintf("%s/image", directories[i]);

		if (access(manifest, R_OK) < 0)
			continue;
		if (access(script, X_OK) == 0) {
			image.argv = argv(steal(script));
			supervise_add(dev->supervise, &image);
		}
		deploy.argv = argv(xstrdup("/proc/self/exe"), xstrdup("--dir"), xstrdup(dev->dir),
				   xstrdup("deploy"), xstrdup("-f"), steal(manifest));
		deploy.after[0] = "image";
		supervise_add(dev->supervise, &deploy);
		supervise_start(dev->supervise);
		return;
	}
	dev_print(dev,
		  "cannot deploy the demo: examples/hello.yaml does not exist here; run `ployzctl "
		  "dev --demo` in the source tree");
}
