/* Preconditions of `ployzctl dev`, checked before it starts anything. */
#include <linux/magic.h>
#include <sys/vfs.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <stdio.h>
#include <sys/file.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "ployzctl/dev/lab.h"
#include "lib/base/address.h"

/* A Unix socket path is limited to 107 bytes, and HAProxy appends a suffix while it binds. */
#define RUN_MAX 70
#define DEFAULT_RUN "/run/ployz-dev"
#define LEAF_PORT 7422
#define STORE_PORT 7423
#define PORT_TRIES 16
#define PATH_HINT " (Debian installs it in /usr/sbin)"
#define DEFAULT_ENGINE "unix:///var/run/docker.sock"

static char *absolute(const char *path)
{
	_cleanup_free_ char *here = NULL;

	if (path[0] == '/')
		return xstrdup(path);
	here = getcwd(NULL, 0);
	return xasprintf("%s/%s", here ? here : "", path);
}

static int take_lock(struct dev *dev, struct failure *failure)
{
	_cleanup_free_ char *path = xasprintf("%s/lock", dev->dir), *holder = NULL;
	bool absent = access(path, F_OK) < 0;

	dev_previous_await(path);
	dev->lock = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
	if (dev->lock < 0)
		return failure_set(failure, FAILURE_FAILED,
				   "use --dir to choose a directory that you own",
				   "cannot open %s: %s", path, strerror(errno));
	if (flock(dev->lock, LOCK_EX | LOCK_NB) < 0) {
		strv_free(steal(dev->made)); /* the other `dev` uses these directories */
		file_read(path, 64, &holder, NULL);
		return failure_set(
			failure, FAILURE_FAILED,
			"stop that process, or choose another directory with --dir",
			"cannot use directory %s: another `ployzctl dev`%s%.*s%s is using it",
			dev->dir, holder && *holder ? " (pid " : "",
			(int)strcspn(holder ? holder : "", "\n"), holder ? holder : "",
			holder && *holder ? ")" : "");
	}
	if (absent)
		strv_push(&dev->made, steal(path));
	if (ftruncate(dev->lock, 0) == 0)
		dprintf(dev->lock, "%d\n", (int)getpid());
	return 0;
}

/* Whether the path is a directory owned by this user and not a symbolic link. The check is needed
 * because the parent directory may be world-writable. */
static bool is_own(const char *directory)
{
	struct stat st;

	return lstat(directory, &st) == 0 && S_ISDIR(st.st_mode) && st.st_uid == geteuid();
}

static int make_secrets(struct dev *dev, struct failure *failure)
{
	_cleanup_free_ char *hash = hash_hex(dev->dir, strlen(dev->dir));
	int r;

	dev->secrets = xasprintf("/dev/shm/ployz-dev-%.8s", hash);
	r = directory_make(dev->secrets, 0700);
	if (r >= 0 && is_own(dev->secrets))
		return 0;
	return failure_set(failure, FAILURE_FAILED, "remove that path", "cannot use %s: %s",
			   dev->secrets, r < 0 ? strerror(-r) : "another user owns it");
}

/* Clients always use <dir>/run. If that path is too long for sockets, it becomes a symbolic link to
 * a directory with a shorter path. */
static int make_run(struct dev *dev, struct failure *failure)
{
	_cleanup_free_ char *run = xasprintf("%s/run", dev->dir),
			    *hash = hash_hex(dev->dir, strlen(dev->dir));
	int r;

	/* Each machine has a private /run, so a lab keeps its sockets in the `dev` directory. */
	if (streq(dev->dir, DEV_DIR) && !dev->config.machines)
		dev->run = xstrdup(DEFAULT_RUN);
	else if (strlen(run) <= RUN_MAX || dev->config.machines)
		dev->run = xstrdup(run);
	else
		dev->run =
			xasprintf("%s-%.8s", geteuid() == 0 ? DEFAULT_RUN : "/tmp/ployz-dev", hash);
	if (streq(dev->run, run)) /* remove a link left by a killed `dev` */
		unlink(run);
	r = directory_make(dev->run, 0755);
	if (r < 0)
		return failure_set(failure, FAILURE_FAILED, "choose another directory with --dir",
				   "cannot create %s: %s", dev->run, strerror(-r));
	if (streq(dev->run, run))
		return 0;
	if (!is_own(dev->run))
		return failure_set(failure, FAILURE_FAILED,
				   "use --dir to choose a directory with a shorter path",
				   "cannot use %s: another user owns it", dev->run);
	if (unlink(run) < 0 && errno != ENOENT)
		return failure_set(failure, FAILURE_FAILED, "remove that path",
				   "cannot replace %s with a link: %s", run, strerror(errno));
	if (symlink(dev->run, run) < 0)
		return failure_set(failure, FAILURE_FAILED, NULL, "cannot create %s: %s", run,
				   strerror(errno));
	return 0;
}

/* The directory of a lab's machine is created in the pool of the lab. */
static int check_pool(struct dev *dev, struct failure *failure)
{
	_cleanup_free_ char *given = steal(dev->config.btrfs_pool);
	const char *pool = dev->config.btrfs_pool = given ? absolute(given) : NULL;
	struct statfs fs;

	if (!pool)
		return 0;
	if (strpbrk(pool, "#\n"))
		return failure_set(failure, FAILURE_INVALID, "choose another one with --btrfs-pool",
				   "cannot use pool %s: its name contains a '#' or a line break",
				   pool);
	if ((dev->config.inside && mkdir(pool, 0700) < 0 && errno != EEXIST) ||
	    statfs(pool, &fs) < 0 || fs.f_type != BTRFS_SUPER_MAGIC)
		return failure_set(failure, FAILURE_INVALID, "mount it, or omit --btrfs-pool",
				   "cannot use pool %s: it is not a directory on a mounted btrfs",
				   pool);
	return 0;
}

int dev_check_dir(struct dev *dev, struct failure *failure)
{
	static const char *const parts[] = { "etc", "log", "state" };
	const char *home = getenv("HOME");
	_cleanup_free_ char *homes = xasprintf("%s/.ployz-dev", home ? home : "");
	int r;

	dev->dir = absolute(dev->config.dir ? dev->config.dir : geteuid() == 0 ? DEV_DIR : homes);
	for (size_t n = strlen(dev->dir); n > 1 && dev->dir[n - 1] == '/'; n--)
		dev->dir[n - 1] = '\0';
	if (strpbrk(dev->dir, "#\n"))
		return failure_set(
			failure, FAILURE_INVALID, "choose another directory with --dir",
			"cannot use directory %s: its name contains a '#' or a line break",
			dev->dir);
	r = check_pool(dev, failure) ?: dev->config.machines ? lab_check(dev, failure) : 0;
	if (r < 0)
		return r;
	for (size_t i = 0; i < ARRAY_SIZE(parts); i++) {
		_cleanup_free_ char *path = xasprintf("%s/%s", dev->dir, parts[i]);

		r = dev_make_directory(dev, path);
		if (r < 0)
			return failure_set(failure, FAILURE_FAILED,
					   "use --dir to choose a directory that you own",
					   "cannot create %s: %s", path, strerror(-r));
	}
	r = take_lock(dev, failure);
	if (r >= 0)
		r = make_run(dev, failure);
	if (r >= 0)
		r = dev_previous_end(dev, failure);
	return r < 0 ? r : make_secrets(dev, failure);
}

int dev_check_programs(struct dev *dev, struct failure *failure)
{
	static const char *const daemons[] = { "meshd",	       "agentd",    "leased", "placerd",
					       "dnsd",	       "routed",    "certd",  "timerd",
					       "ployz-volume", "open-store" };

	if (programs_check_daemons(failure) < 0)
		return -ENOENT;
	dev->programs = programs_directory();
	for (size_t i = 0; i < ARRAY_SIZE(daemons); i++) {
		_cleanup_free_ char *program = xasprintf("%s/%s", dev->programs, daemons[i]);

		if (access(program, X_OK) < 0)
			return failure_set(failure, FAILURE_FAILED,
					   "run `make` to build all programs, or install Ployz",
					   "cannot run daemon %s: %s", program, strerror(errno));
	}
	dev->nats_server = nats_choice_default(dev->programs);
	if (!dev->nats_server)
		return failure_set(failure, FAILURE_FAILED,
				   "install nats-server 2.10 or newer" PATH_HINT,
				   "cannot find nats-server: not installed, or not in $PATH");
	if (bus_program_check(dev->nats_server, failure) < 0)
		return -EPROTONOSUPPORT;
	dev->haproxy = programs_find("haproxy");
	if (!dev->haproxy)
		return failure_set(failure, FAILURE_FAILED,
				   "run `apt-get install haproxy`" PATH_HINT,
				   "cannot find haproxy: not installed, or not in $PATH");
	dev->dockerd = programs_find("dockerd");
	return 0;
}

/* Tries to bind the address. Returns the bound port, or a negative errno. */
static int try_bind(const char *text, int default_port, int type)
{
	struct address address;

	return address_parse_listen(text, default_port, &address) < 0
		       ? -EINVAL
		       : address_try_bind(&address, type);
}

/* Two `dev` processes that start simultaneously would find the same port free, so each reserves a
 * port or name by binding an abstract socket. The socket is closed on exit and, like ports and
 * interfaces, is scoped to the network namespace. */
bool dev_reserve(struct dev *dev, const char *kind, const char *name)
{
	_cleanup_free_ char *hash = hash_hex(name, strlen(name));
	struct sockaddr_un at = { .sun_family = AF_UNIX };
	_cleanup_close_ int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);

	snprintf(at.sun_path + 1, sizeof(at.sun_path) - 1, "ployz-dev %s %s", kind, hash);
	if (fd < 0 || bind(fd, (const struct sockaddr *)&at, sizeof(at)) < 0)
		return false;
	*array_add(dev->ports, dev->n_ports) = fd_steal(&fd);
	return true;
}

static int check_port(struct dev *dev, const char *address, int type, const char *user,
		      const char *option, struct failure *failure)
{
	_cleanup_free_ char *hint = xasprintf(
		"stop the program that listens there, or choose another address with %s", option);
	_cleanup_free_ char *option_hint = xasprintf("correct the value of %s", option);
	int r = try_bind(address, ADDRESS_PORT_REQUIRED, type);

	if (r >= 0 && !dev_reserve(dev, type == SOCK_DGRAM ? "udp" : "tcp", address))
		r = -EADDRINUSE;
	if (r >= 0)
		return 0;
	if (r == -EINVAL)
		return failure_set(failure, FAILURE_INVALID, option_hint,
				   "cannot use address '%s' for %s: expected ADDRESS:PORT", address,
				   user);
	return failure_set(failure, FAILURE_FAILED, hint, "cannot listen on %s (%s) for %s: %s",
			   address, type == SOCK_DGRAM ? "udp" : "tcp", user,
			   r == -EADDRINUSE ? "in use by another program" : strerror(-r));
}

static int check_loopback(struct dev *dev, int64_t port, const char *user, const char *option,
			  struct failure *failure)
{
	_cleanup_free_ char *address = xasprintf("127.0.0.1:%d", (int)port);

	return check_port(dev, address, SOCK_STREAM, user, option, failure);
}

/* Chooses a port for the store. Only meshd needs to know the port, so any free one will do unless
 * the user specified a port. */
static int choose_port(struct dev *dev, int64_t *port, int usual, const char *option,
		       struct failure *failure)
{
	int64_t tried = usual;
	int r = -EADDRINUSE;

	if (*port)
		return check_loopback(dev, *port, "the store", option, failure);
	for (int i = 0; i < PORT_TRIES && tried > 0 && r < 0; i++) {
		r = check_loopback(dev, tried, "the store", option, failure);
		if (r >= 0)
			*port = tried;
		else
			tried = try_bind("127.0.0.1", 0, SOCK_STREAM);
	}
	if (r >= 0)
		failure_clear(failure);
	return r;
}

int dev_check_ports(struct dev *dev, struct failure *failure)
{
	int r = check_loopback(dev, dev->config.bus_port, "the bus", "--bus-port PORT", failure);

	if (r >= 0)
		r = choose_port(dev, &dev->config.leaf_port, LEAF_PORT, "--leaf-port PORT",
				failure);
	if (r >= 0)
		r = choose_port(dev, &dev->config.store_port, STORE_PORT, "--store-port PORT",
				failure);
	if (r >= 0)
		r = check_port(dev, dev->config.gateway_http, SOCK_STREAM, "the gateway",
			       "--gateway-http ADDRESS:PORT", failure);
	if (r >= 0 && dev->config.gateway_https)
		r = check_port(dev, dev->config.gateway_https, SOCK_STREAM, "the gateway",
			       "--gateway-https ADDRESS:PORT", failure);
	for (char **at = dev->config.dns_listen; r >= 0 && at && *at; at++) {
		r = check_port(dev, *at, SOCK_DGRAM, "the resolver", "--dns-listen ADDRESS:PORT",
			       failure);
		if (r >= 0)
			r = check_port(dev, *at, SOCK_STREAM, "the resolver",
				       "--dns-listen ADDRESS:PORT", failure);
	}
	return r;
}

/* Selects an engine that `dev` starts itself, with its socket in the run directory. */
static void use_own_engine(struct dev *dev)
{
	free(dev->engine);
	dev->engine = xasprintf("%s/docker.sock", dev->run);
	dev->engine_own = true;
	dev_cleanup_note(dev);
}

/* Podman and the fake engine modify the network and mounts of their host, so they run only in a lab
 * machine. */
static int find_lab_engine(struct dev *dev, const char *name, struct failure *failure)
{
	bool podman = streq(name, DEV_PODMAN);

	if (!dev->config.inside)
		return failure_set(
			failure, FAILURE_INVALID, "add --machines 1",
			"cannot start container engine %s: it runs only inside a lab machine",
			name);
	dev->engine_program =
		podman ? programs_find(name) : xasprintf("%s/../tool/engine-fake", dev->programs);
	if (!dev->engine_program || access(dev->engine_program, X_OK) < 0)
		return failure_set(failure, FAILURE_FAILED,
				   podman ? "run `apt-get install podman`"
					  : "run `make all tools`, and use build/bin/ployzctl",
				   "cannot find container engine %s: not installed", name);
	use_own_engine(dev);
	return podman ? dev_podman_prepare(dev, failure) : 0;
}

/* Resolves the socket path or the program; does not contact the engine. */
static int find_engine(struct dev *dev, const char *wanted, const char *hint,
		       struct failure *failure)
{
	if (str_starts(wanted, "unix://")) {
		dev->engine = xstrdup(wanted + 7);
		return 0;
	}
	if (streq(wanted, DEV_PODMAN) || streq(wanted, DEV_FAKE))
		return find_lab_engine(dev, wanted, failure);
	dev->engine_program = strchr(wanted, '/') ? absolute(wanted) : programs_find(wanted);
	if (!dev->engine_program || access(dev->engine_program, X_OK) < 0)
		return failure_set(failure, FAILURE_INVALID, hint,
				   "cannot use container engine '%s': it is neither a program nor "
				   "an address that begins with unix://",
				   wanted);
	use_own_engine(dev);
	return 0;
}

int dev_check_engine(struct dev *dev, const char *why, struct failure *failure)
{
	static const char *const hint = "start the engine (`systemctl start docker`), or specify "
					"another one with --engine unix://PATH";
	const char *wanted = dev->config.engine ? dev->config.engine : getenv("DOCKER_HOST");

	if (!why) { /* first call: only determine the address */
		if (!wanted || !*wanted)
			wanted = DEFAULT_ENGINE;
		return find_engine(dev, wanted, hint, failure);
	}
	if (wanted && *wanted)
		return failure_set(failure, FAILURE_ENGINE, hint,
				   "cannot reach the container engine at %s: %s", wanted, why);
	if (!dev->dockerd || geteuid() != 0)
		return failure_set(
			failure, FAILURE_ENGINE, hint,
			"cannot reach a container engine at " DEFAULT_ENGINE ": %s, and %s", why,
			dev->dockerd ? "only root can start one" : "dockerd is not installed");
	if (!dev_has_cgroups())
		return failure_set(failure, FAILURE_ENGINE,
				   "run `mount -t cgroup2 none /sys/fs/cgroup`, or specify an "
				   "engine with --engine unix://PATH",
				   "cannot reach a container engine at " DEFAULT_ENGINE
				   ": %s, and dockerd cannot start: no cgroups are mounted",
				   why);
	use_own_engine(dev);
	dev_print(dev,
		  "no container engine answers at " DEFAULT_ENGINE "; starting dockerd under %s",
		  dev->dir);
	return 0;
}
