/* Sets, keeps, changes and restores a WireGuard device with 200 peers. It uses the kernel's
 * WireGuard if available, and wireguard-go otherwise.
 *
 * tests/hosts/kernel/kernel.t runs it with a kernel that has WireGuard. */
#include "meshd/meshd.h"

#include <assert.h>
#include <sched.h>
#include <signal.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include "tests/tap.h"

#define DEVICE "ployz-mesh"
#define PEERS 200
#define SOCKET "/run/wireguard/" DEVICE ".sock"
#define WAIT_MS 30000

static const char *unavailable; /* why there is no device */
static pid_t program;		/* wireguard-go; 0: the kernel has the device */
static struct wireguard_key private_key, public_key;
static struct prefix overlay;
static struct device device = { .name = DEVICE, .mode = WIREGUARD_AUTO };

/* --- a private network namespace, whose device is destroyed with it */

static void end_program(void)
{
	if (program > 0)
		kill(program, SIGTERM);
}

/* The socket's file exists before wireguard-go listens on it. */
static bool program_listens(void)
{
	const struct sockaddr_un address = { .sun_family = AF_UNIX, .sun_path = SOCKET };
	int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
	bool listens = connect(fd, (const struct sockaddr *)&address, sizeof(address)) == 0;

	close(fd);
	return listens;
}

static bool start_program(void)
{
	mkdir("/run/wireguard", 0755);
	if (unshare(CLONE_NEWNS) < 0 || mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL) < 0 ||
	    mount("tmpfs", "/run/wireguard", "tmpfs", 0, NULL) < 0)
		return false;
	program = fork();
	if (program == 0) {
		prctl(PR_SET_PDEATHSIG, SIGKILL);
		if (!freopen("/dev/null", "w", stdout) || !freopen("/dev/null", "w", stderr))
			_exit(127);
		execlp("wireguard-go", "wireguard-go", "-f", DEVICE, NULL);
		_exit(127);
	}
	atexit(end_program);
	for (int ms = 0; ms < WAIT_MS; ms += 10) {
		if (program_listens())
			return true;
		if (waitpid(program, NULL, WNOHANG) != 0)
			break;
		usleep(10000);
	}
	return false;
}

static bool prepare_network(void)
{
	if (geteuid() != 0 || unshare(CLONE_NEWNET) < 0) {
		unavailable = "only root can create a network namespace";
		return false;
	}
	if (getenv("SLOWDOWN")) {
		unavailable = "qemu-user has no generic netlink";
		return false;
	}
	if (device_needs_userspace(WIREGUARD_AUTO, DEVICE) && !start_program()) {
		unavailable = "neither the kernel has WireGuard, nor does wireguard-go run";
		return false;
	}
	return true;
}

/* --- the wanted state */

static struct mesh_peers *make_peers(size_t count)
{
	struct mesh_peers *peers = codec_new(&mesh_peers_schema);

	peers->subnet = xstrdup("10.101.0.0/24");
	for (size_t i = 0; i < count; i++) {
		struct mesh_peer *peer = array_add(peers->peers, peers->n_peers);
		const struct wireguard_key key = { { 0xaa, (unsigned char)i } };

		peer->machine = xasprintf("m%zu", i);
		peer->public_key = wireguard_key_text(&key);
		peer->subnet = xasprintf("10.101.%zu.0/24", i + 1);
		peer->endpoint = xasprintf("192.0.2.%zu:51820", i + 1);
	}
	return peers;
}

struct outcome {
	struct links links;
	struct wireguard_device actual; /* before */
	struct failure failure;
	int result;
};

static void outcome_clear(struct outcome *outcome)
{
	links_clear(&outcome->links);
	wireguard_device_clear(&outcome->actual);
	failure_clear(&outcome->failure);
}

static struct outcome apply(const struct mesh_peers *peers)
{
	_cleanup_(wireguard_device_clear) struct wireguard_device wanted = { .port = 0 };
	const struct device_wanted state = { &wanted, peers, &overlay, 0 };
	struct outcome outcome = { .result = 0 };

	mesh_device(peers, &private_key, 51820, &wanted);
	outcome.result =
		device_apply(&device, &state, &outcome.links, &outcome.actual, &outcome.failure);
	return outcome;
}

/* Returns how many peers would have to be changed, -1 on failure, or -2 if the device's own
 * settings differ. */
static long differing(const struct mesh_peers *peers)
{
	_cleanup_(wireguard_device_clear) struct wireguard_device wanted = { .port = 0 };
	_cleanup_(wireguard_device_clear) struct wireguard_device actual = { .port = 0 };
	struct wireguard_changes changes;
	long count;

	mesh_device(peers, &private_key, 51820, &wanted);
	if (!device.ops || device.ops->get(DEVICE, &actual) < 0)
		return -1;
	wireguard_compare(&wanted, &actual, &changes);
	count = changes.set_key || changes.set_port || changes.clear_mark ? -2
									  : (long)changes.n_peers;
	wireguard_changes_clear(&changes);
	return count;
}

static void applies(const struct mesh_peers *peers, const char *name)
{
	struct outcome outcome = apply(peers);

	if (!is_int(outcome.result, 0, name))
		tap_show("failure", outcome.failure.message);
	is_int(differing(peers), 0, "  nothing is left to change");
	outcome_clear(&outcome);
}

/* --- tests */

/* Addresses besides the overlay's and link-local ones; -1: the overlay's is missing. */
static long others(const struct links *links)
{
	long count = -1;

	for (size_t i = 0; i < links->n_addresses; i++) {
		const struct prefix *prefix = &links->addresses[i].prefix;

		count += prefix_equal(prefix, &overlay) || prefix->bytes[0] != 0xfe;
	}
	return count;
}

static void test_link(size_t peers)
{
	struct links links = { .device = NULL };

	is_int(links_read(DEVICE, &links), 0, "links, addresses and routes are read");
	ok(links.device && links.device->up && links.device->mtu == MESH_MTU,
	   "  the device is up, with its packets' size");
	is_int((long long)others(&links), 0, "  it has the overlay address alone");
	is_int((long long)links.n_routes, 2 * (long long)peers,
	       "  and routes to each machine and its containers");
	links_clear(&links);
}

static void test_others(struct mesh_peers *peers)
{
	struct wireguard_changes changes = { .peers = NULL };
	struct wireguard_change *change = array_add(changes.peers, changes.n_peers);
	struct links links = { .device = NULL };
	struct prefix address;
	struct outcome outcome;

	/* Another program adds a peer, an address and a route. */
	change->key.bytes[0] = 7;
	change->add = true;
	is_int(device.ops->set(DEVICE, &changes), 0, "another program adds a peer");
	wireguard_changes_clear(&changes);
	links_read(DEVICE, &links);
	prefix_parse("10.101.255.1/32", &address);
	is_int(link_address_add(links.device->index, &address), 0, "  an address");
	prefix_parse("10.101.255.0/24", &address);
	is_int(link_route_set(links.device->index, &(struct mesh_route){ .to = address }), 0,
	       "  and a route");
	links_clear(&links);
	is_int(differing(peers), 1, "which is seen");
	applies(peers, "and undone");
	test_link(peers->n_peers);

	/* While the other machines are unknown, no peer is removed. */
	outcome = apply(NULL);
	is_int(outcome.result, 0, "without the list of machines");
	is_int(differing(peers), 0, "  they stay");
	outcome_clear(&outcome);

	device.mode = program ? WIREGUARD_KERNEL : WIREGUARD_USERSPACE;
	outcome = apply(peers);
	ok(outcome.result < 0 &&
		   strstr(outcome.failure.message,
			  program ? "it is a userspace device" : "it is a kernel device"),
	   "a device of the other kind is refused");
	outcome_clear(&outcome);
	device.mode = WIREGUARD_AUTO;
}

static void test_kernel_link(const struct mesh_peers *peers)
{
	struct links links = { .device = NULL };

	if (program) {
		skip("a removed device is made again", "it is wireguard-go's");
		return;
	}
	links_read(DEVICE, &links);
	is_int(link_remove(links.device->index), 0, "the device is removed");
	links_clear(&links);
	applies(peers, "and made again");
	test_link(peers->n_peers);
}

static void test_device(void)
{
	struct mesh_peers *peers = make_peers(PEERS), *fewer = make_peers(PEERS - 1);

	applies(peers, "200 peers are set");
	assert(device.ops);
	printf("# the device is of the %s\n", device.ops->label);
	test_link(PEERS);
	applies(peers, "once more");
	free(peers->peers[7].subnet);
	peers->peers[7].subnet = xstrdup("10.101.254.0/24");
	is_int(differing(peers), 1, "one of them is to change");
	applies(peers, "and does");
	applies(fewer, "one is removed");
	test_link(PEERS - 1);
	applies(peers, "and added");
	test_others(peers);
	test_kernel_link(peers);
	mesh_peers_free(peers);
	mesh_peers_free(fewer);
}

int main(void)
{
	log_open("meshd-device");
	wireguard_key_make(&private_key);
	wireguard_key_public(&private_key, &public_key);
	overlay_of(&public_key, &overlay);
	if (!prepare_network()) {
		printf("1..0 # SKIP %s\n", unavailable);
		return EXIT_SUCCESS;
	}
	test_device();
	device_clear(&device);
	return tap_done();
}
