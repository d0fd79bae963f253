/* Sets up a lab: several simulated machines on this host, connected to the host by a virtual
 * switch. */
#include "ployzctl/dev/lab.h"

#include <arpa/inet.h>
#include <fcntl.h>
#include <ifaddrs.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

/* Sockets are in DIR/mN/run, and a Unix socket path is limited to 107 bytes. */
#define DIR_MAX 60
/* 10.199.0.0/16; a hash of the directory's path selects one /24 in this range. */
#define NETWORK 0x0ac70000u

/* --- preconditions */

int lab_check(const struct dev *dev, struct failure *failure)
{
	/* These directories are private to each machine. */
	static const char *const own[] = { "/run/", "/var/run/", "/dev/", "/proc/", "/sys/" };
	bool hidden = false;

	for (size_t i = 0; i < ARRAY_SIZE(own); i++)
		hidden |= str_starts(dev->dir, own[i]);
	if (geteuid() != 0)
		return failure_set(failure, FAILURE_FAILED, "repeat the command as root",
				   "cannot run %d machines: only root can create their namespaces",
				   (int)dev->config.machines);
	if (dev->config.engine && str_starts(dev->config.engine, "unix://"))
		return failure_set(failure, FAILURE_INVALID, "omit --engine, or use podman or fake",
				   "cannot use container engine %s with --machines: each machine "
				   "needs its own engine",
				   dev->config.engine);
	if (!hidden && strlen(dev->dir) <= DIR_MAX)
		return 0;
	return failure_set(failure, FAILURE_INVALID, "choose another directory with --dir",
			   "cannot use directory %s with --machines: %s", dev->dir,
			   hidden ? "each machine mounts a private file system over it"
				  : "the socket paths in it would be too long");
}

DEFINE_CLEANUP(struct ifaddrs, freeifaddrs);

static bool has_address_in(uint32_t network)
{
	_cleanup_(freeifaddrsp) struct ifaddrs *list = NULL;
	bool found = false;

	if (getifaddrs(&list) < 0)
		return false;
	for (const struct ifaddrs *at = list; at; at = at->ifa_next) {
		struct sockaddr_in in;

		if (!at->ifa_addr || at->ifa_addr->sa_family != AF_INET)
			continue;
		memcpy(&in, at->ifa_addr, sizeof(in));
		found |= (ntohl(in.sin_addr.s_addr) & 0xffffff00) == network;
	}
	return found;
}

/* The machines need the uplink only to pull images, so a failure is not fatal. */
static void open_uplink(struct lab *lab, const char *interface)
{
	_cleanup_free_ char *address = ports_address(lab->ports, LAN_HOST);
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (uplink_new(interface, address, &lab->uplink, &failure) < 0)
		dev_print(lab->dev, "%s; the machines cannot reach other networks",
			  failure.message);
}

/* The network must be the same in every run, because the machines store each other's addresses. */
static int open_network(struct lab *lab, struct failure *failure)
{
	_cleanup_free_ char *hash = hash_hex(lab->dev->dir, strlen(lab->dev->dir)),
			    *interface = NULL;
	uint32_t third = (uint32_t)strtoul(hash + strlen(hash) - 2, NULL, 16);
	uint32_t network = NETWORK | third << 8;
	int r;

	if (has_address_in(network))
		return failure_set(failure, FAILURE_FAILED, "choose another directory with --dir",
				   "cannot use network 10.199.%u.0/24 for the machines: this host "
				   "already has an address in that network",
				   third);
	lab->ports = ports_new(lab->dev->loop, network);
	interface = xasprintf("ployz-dev%u", third);
	r = ports_open(lab->ports, LAN_HOST, interface);
	if (r >= 0) {
		open_uplink(lab, interface);
		lab->ipv6 = ports_add_ipv6(lab->ports, LAN_HOST, interface) == 0;
		return 0;
	}
	return failure_set(failure, FAILURE_FAILED,
			   r == -ENOENT ? "run `modprobe tun` to load the kernel module" : NULL,
			   "cannot create network interface %s: %s", interface, strerror(-r));
}

/* --- machines */

static int make_fifo(struct lab_machine *machine)
{
	machine->token = xasprintf("%s/token", machine->dir);
	unlink(machine->token);
	return mkfifo(machine->token, 0600) < 0 ? -errno : 0;
}

static int add_machine(struct lab *lab, unsigned number, struct failure *failure)
{
	struct lab_machine *machine = &lab->machines[lab->n_machines++];
	_cleanup_free_ char *hash = hash_hex(lab->dev->dir, strlen(lab->dev->dir));
	int r;

	machine->lab = lab;
	machine->number = number;
	machine->name = xasprintf("m%u", number);
	machine->invite = xasprintf("invite%u", number);
	machine->dir = xasprintf("%s/%s", lab->dev->dir, machine->name);
	machine->group_name = xasprintf("ployz-dev-%.8s-%s", hash, machine->name);
	machine->state = LAB_OFF;
	machine->group = -1;
	machine->network = open("/dev/null", O_RDONLY | O_CLOEXEC);
	r = machine->network < 0 ? -errno : dev_make_directory(lab->dev, machine->dir);
	if (r >= 0 && number > 1)
		r = make_fifo(machine);
	return r < 0 ? failure_set(failure, FAILURE_FAILED, NULL, "cannot create %s: %s",
				   machine->dir, strerror(-r))
		     : 0;
}

int lab_new(struct dev *dev, struct failure *failure)
{
	struct lab *lab = xcalloc(1, sizeof(*lab));
	int r = 0;

	dev->lab = lab;
	lab->dev = dev;
	lab->hierarchy = lab->control = -1;
	lab->hierarchy = cgroup_hierarchy();
	if (lab->hierarchy < 0)
		return failure_set(failure, FAILURE_FAILED, NULL,
				   "cannot use control groups (cgroup2): %s",
				   strerror(-lab->hierarchy));
	lab->machines = xcalloc((size_t)dev->config.machines, sizeof(*lab->machines));
	for (unsigned i = 1; r >= 0 && i <= (unsigned)dev->config.machines; i++)
		r = add_machine(lab, i, failure);
	if (streq(dev->config.engine, DEV_PODMAN))
		dev_podman_note(dev);
	/* Images are built on the first machine; a deploy copies them to the others. */
	dev->engine = xasprintf("%s/run/docker.sock", lab->machines[0].dir);
	if (r >= 0)
		r = open_network(lab, failure);
	if (r < 0)
		return r;
	r = control_new(lab);
	if (r < 0)
		return failure_set(failure, FAILURE_FAILED, NULL,
				   "cannot create the control socket in %s: %s", dev->run,
				   strerror(-r));
	return 0;
}

void lab_free(struct lab *lab)
{
	if (!lab)
		return;
	control_free(lab);
	uplink_free(lab->uplink);
	ports_free(lab->ports);
	for (size_t i = 0; i < lab->n_machines; i++)
		lab_machine_clear(&lab->machines[i]);
	free(lab->machines);
	if (lab->hierarchy >= 0)
		close(lab->hierarchy);
	free(lab);
}

/* --- the lab's child processes */

static void push(char ***argv, const char *option, char *value)
{
	strv_push(argv, xstrdup(option));
	strv_push(argv, value);
}

/* Each machine inherits the options of this `dev`; options appended after them take precedence. */
static char **command(const struct lab_machine *machine)
{
	const struct dev *dev = machine->lab->dev;
	_cleanup_free_ char *address = ports_address(machine->lab->ports, machine->number);
	char **argv = NULL;

	strv_push(&argv, programs_self());
	push(&argv, "dev", xstrdup("boot"));
	push(&argv, machine->name, xasprintf("%s/run", machine->dir));
	strv_push(&argv, programs_self());
	strv_push(&argv, xstrdup("dev"));
	push(&argv, "--wireguard", xstrdup("auto"));
	push(&argv, "--gateway-http", xasprintf("%s:80", address));
	push(&argv, "--gateway-address", xstrdup(address));
	if (machine->lab->ipv6)
		push(&argv, "--gateway-ipv6",
		     ports_address_ipv6(machine->lab->ports, machine->number));
	for (char **option = dev->options; option && *option; option++)
		strv_push(&argv, xstrdup(*option));
	push(&argv, "--dns-listen", xasprintf("%s:53", address));
	push(&argv, "--machines", xstrdup("0"));
	push(&argv, "--dir", xstrdup(machine->dir));
	push(&argv, "--name", xstrdup(machine->name));
	if (dev->config.btrfs_pool)
		push(&argv, "--btrfs-pool",
		     xasprintf("%s/%s", dev->config.btrfs_pool, machine->name));
	if (machine->token) {
		push(&argv, "--join", xstrdup(machine->token));
		push(&argv, "--operator",
		     xasprintf("%s/etc/credentials/operator.conf", machine->lab->machines[0].dir));
	}
	push(&argv, "--inside", xasprintf("/proc/%d/fd/%d", (int)getpid(), machine->network));
	return argv;
}

/* For a machine that has not joined yet, adds a child that requests an invite from the first
 * machine. */
static void add_invite(struct lab *lab, const struct lab_machine *machine)
{
	struct supervise_child child = {
		.name = machine->invite,
		.ready = SUPERVISE_EXIT,
		.after = { lab->machines[0].name },
		.output = xstrdup(machine->token),
	};

	strv_push(&child.argv, programs_self());
	push(&child.argv, "--dir", xstrdup(lab->machines[0].dir));
	push(&child.argv, "machine", xstrdup("invite"));
	strv_push(&child.argv, xstrdup("--keep-store"));
	supervise_add(lab->dev->supervise, &child);
}

/* Adds a child that waits until the mesh is fully connected: a ready machine can reach the store,
 * but not necessarily the other machines. */
static void add_mesh(struct lab *lab)
{
	struct supervise_child child = { .name = "mesh", .ready = SUPERVISE_EXIT };

	strv_push(&child.argv, programs_self());
	push(&child.argv, "--dir", xstrdup(lab->machines[0].dir));
	push(&child.argv, "dev", xstrdup("mesh"));
	strv_push(&child.argv, xstrdup(dev_has_cluster(lab->machines[1].dir) ? "old" : "new"));
	for (size_t i = 0; i < lab->n_machines; i++) {
		child.after[i] = lab->machines[i].name;
		strv_push(&child.argv, xstrdup(lab->machines[i].dir));
	}
	supervise_add(lab->dev->supervise, &child);
}

/* The machines join concurrently, so the store is migrated only after all have joined. */
static void add_quorum(struct lab *lab)
{
	struct supervise_child child = { .name = "quorum",
					 .ready = SUPERVISE_EXIT,
					 .after = { "mesh" } };

	strv_push(&child.argv, programs_self());
	push(&child.argv, "--dir", xstrdup(lab->machines[0].dir));
	push(&child.argv, "quorum", xstrdup("set"));
	push(&child.argv, "3", xstrdup("--force"));
	supervise_add(lab->dev->supervise, &child);
}

void lab_children(struct lab *lab)
{
	if (lab->n_machines > 1)
		add_mesh(lab);
	if (lab->n_machines >= 3 && !lab->dev->config.keep_store &&
	    !dev_has_cluster(lab->machines[2].dir))
		add_quorum(lab);
	for (size_t i = 0; i < lab->n_machines; i++) {
		struct lab_machine *machine = &lab->machines[i];
		const struct supervise_child child = {
			.name = machine->name,
			.argv = command(machine),
			.ready = SUPERVISE_NOTIFY,
			.start_once = true,
			.stop_usec = LAB_STOP_USEC,
			.fork = lab_machine_fork,
			.fork_data = machine,
		};

		supervise_add(lab->dev->supervise, &child);
		if (machine->token && !dev_has_cluster(machine->dir))
			add_invite(lab, machine);
	}
}

void lab_stop(struct lab *lab)
{
	for (size_t i = 0; i < lab->n_machines; i++)
		if (lab->machines[i].state == LAB_PAUSED)
			lab_machine_pause(&lab->machines[i], false);
}

/* --- after the start */

int lab_write_context(const struct lab *lab)
{
	_cleanup_free_ char *from = xasprintf("%s/run/operator.conf", lab->machines[0].dir);
	_cleanup_free_ char *to = xasprintf("%s/operator.conf", lab->dev->run), *text = NULL;
	size_t size;
	int r = file_read(from, 4096, &text, &size);

	return r < 0 ? r : file_write_atomic(to, text, size, 0600);
}

void lab_show_ready(const struct lab *lab)
{
	const struct dev *dev = lab->dev;
	const struct lab_machine *last = &lab->machines[lab->n_machines - 1];
	_cleanup_free_ char *ipv6 = ports_address_ipv6(lab->ports, 1);
	_cleanup_free_ char *took = duration_human(boot_now_usec() - dev->begun_usec);
	_cleanup_free_ char *ctl = streq(dev->dir, DEV_DIR)
					   ? xstrdup("ployzctl")
					   : xasprintf("ployzctl --dir %s", dev->dir);

	terminal_newline(stdout);
	terminal_line(stdout, "ready in %s: %zu machine%s", took, lab->n_machines,
		      lab->n_machines == 1 ? "" : "s");
	for (size_t i = 0; i < lab->n_machines; i++) {
		const struct lab_machine *machine = &lab->machines[i];
		_cleanup_free_ char *address = ports_address(lab->ports, machine->number);

		terminal_line(stdout, "  %-8s %-14s gateway http://%s, resolver %s, files %s",
			      machine->name, address, address, address, machine->dir);
	}
	if (lab->ipv6)
		terminal_line(stdout, "  IPv6     m1 is also at [%s], and so on", ipv6);
	terminal_line(stdout, "  status   %s status", ctl);
	terminal_line(stdout, "  image    DOCKER_HOST=unix://%s examples/image", dev->engine);
	terminal_line(stdout, "  deploy   %s deploy -f examples/hello.yaml", ctl);
	terminal_line(stdout, "  query    ployzctl --dir %s machine ls", last->dir);
	terminal_line(stdout, "  cut      %s dev cut %s", ctl, last->name);
	terminal_line(stdout, "  heal     %s dev heal", ctl);
	terminal_line(stdout, "  kill     %s dev kill %s", ctl, last->name);
	terminal_line(stdout, "  stop     ^C%s",
		      dev->config.keep ? " (--keep: containers are kept)" : "");
	terminal_newline(stdout);
	fflush(stdout);
}
